//! Single requests to the management cluster, for objects of any kind.

use std::time::Duration;

use kube::api::{Api, ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, PostParams};
use serde_json::{Value, json};
use solar_cluster::access::describe;
use solar_cluster::throttling::LONGEST_WAIT;
use solar_cluster::{Connection, unreachable};
use solar_fleet::Problem;

/// How long one request may take.
const TIMEOUT: Duration = Duration::from_secs(25).saturating_add(LONGEST_WAIT);
/// How often, and after which pause, to ask again for something that Kubernetes has yet to do.
const LOOKS: (u32, Duration) = (240, Duration::from_millis(250));

/// The `apiVersion` and the name of a kind.
pub(crate) type Kind<'a> = (&'a str, &'a str);

pub(crate) const NAMESPACE: Kind<'_> = ("v1", "Namespace");
pub(crate) const SECRET: Kind<'_> = ("v1", "Secret");
pub(crate) const CRD: Kind<'_> = ("apiextensions.k8s.io/v1", "CustomResourceDefinition");
pub(crate) const OWN_API: &str = "solar.opendefense.cloud/v1alpha1";

/// Returns the text at `pointer`, or an empty one.
pub(crate) fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the kind, the namespace and the name of `object`.
pub(crate) fn identity(object: &Value) -> (Kind<'_>, &str, &str) {
    let kind = (text(object, "/apiVersion"), text(object, "/kind"));
    (kind, text(object, "/metadata/namespace"), text(object, "/metadata/name"))
}

/// Names an object in a message.
pub(crate) fn shown((_, kind): Kind<'_>, namespace: &str, name: &str) -> String {
    if namespace.is_empty() { format!("{kind} {name}") } else { format!("{kind} {namespace}/{name}") }
}

/// The management cluster. An empty namespace stands for none, or for all.
#[derive(Clone, Copy)]
pub(crate) struct Cluster<'a>(pub &'a Connection);

impl Cluster<'_> {
    fn api(self, (api_version, kind): Kind<'_>, namespace: &str) -> Api<DynamicObject> {
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
        let client = self.0.client.clone();
        match namespace {
            "" => Api::all_with(client, &resource),
            namespace => Api::namespaced_with(client, namespace, &resource),
        }
    }

    /// Sends a request with a time limit.
    pub async fn send<T>(self, request: impl Future<Output = Result<T, kube::Error>>) -> Result<T, Problem> {
        let answer = tokio::time::timeout(TIMEOUT, request).await.map_err(|_| Problem::TimedOut(TIMEOUT))?;
        match answer.map_err(Problem::from) {
            // This is the answer for a kind without a CRD.
            Err(Problem::Server { code: 404, .. }) => Err(Problem::NotFound),
            answer => answer,
        }
    }

    /// Describes a failed request, without any content of the response.
    pub fn failed(self, action: &str, problem: Problem) -> String {
        match problem {
            Problem::Unreachable(why) => unreachable(&self.0.url, &why),
            problem => format!("cannot {action}: {}", describe(problem)),
        }
    }

    pub async fn get(self, kind: Kind<'_>, namespace: &str, name: &str) -> Result<Option<Value>, String> {
        match self.send(self.api(kind, namespace).get(name)).await {
            Ok(object) => Ok(Some(json!(object))),
            Err(Problem::NotFound) => Ok(None),
            Err(problem) => Err(self.failed(&format!("read {}", shown(kind, namespace, name)), problem)),
        }
    }

    /// Returns whether an object with the kind and the name of `object` exists.
    pub async fn has(self, object: &Value) -> Result<bool, String> {
        let (kind, namespace, name) = identity(object);
        Ok(self.get(kind, namespace, name).await?.is_some())
    }

    /// Returns `None` if the API server does not know the kind.
    pub async fn list(
        self,
        kind: Kind<'_>,
        namespace: &str,
        selection: &ListParams,
    ) -> Result<Option<Vec<Value>>, String> {
        match self.send(self.api(kind, namespace).list(selection)).await {
            Ok(list) => Ok(Some(list.iter().map(|it| json!(it)).collect())),
            Err(Problem::NotFound) => Ok(None),
            Err(problem) => Err(self.failed(&format!("list the kind {}", kind.1), problem)),
        }
    }

    /// Creates `object`. Returns `false` if one of its name exists, which then stays as it is.
    pub async fn create(self, object: &Value) -> Result<bool, String> {
        let (kind, namespace, name) = identity(object);
        let action = format!("create {}", shown(kind, namespace, name));
        let body = serde_json::from_value(object.clone()).map_err(|_| format!("cannot {action}"))?;
        let params = PostParams { field_manager: Some("solar-init".to_owned()), ..PostParams::default() };
        match self.send(self.api(kind, namespace).create(&params, &body)).await {
            Ok(_) => Ok(true),
            Err(Problem::AlreadyExists) => Ok(false),
            Err(problem) => Err(self.failed(&action, problem)),
        }
    }

    /// Deletes the object that was read as `stored`, unless it has changed since.
    pub async fn delete(self, kind: Kind<'_>, stored: &Value) -> Result<(), String> {
        let (_, namespace, name) = identity(stored);
        let params = DeleteParams::default().preconditions(kube::api::Preconditions {
            resource_version: Some(text(stored, "/metadata/resourceVersion").to_owned()),
            uid: None,
        });
        match self.send(self.api(kind, namespace).delete(name, &params)).await {
            Ok(_) | Err(Problem::NotFound) => Ok(()),
            Err(problem) => Err(self.failed(&format!("delete {}", shown(kind, namespace, name)), problem)),
        }
    }
}

/// Repeats `look` until it finds something. Returns `None` after a minute.
pub(crate) async fn eventually<T>(
    look: impl AsyncFn() -> Result<Option<T>, String>,
) -> Result<Option<T>, String> {
    for _ in 0..LOOKS.0 {
        if let Some(found) = look().await? {
            return Ok(Some(found));
        }
        tokio::time::sleep(LOOKS.1).await;
    }
    Ok(None)
}
