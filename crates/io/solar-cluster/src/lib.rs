//! Sends single requests to an API server, and explains why one has failed. `solar-fleet` reads whole kinds.

pub mod access;
pub mod account;
pub mod login;
pub mod throttling;

use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Value, json};
use solar_core::naming::object::ObjectName;
use solar_fleet::{Namespaced, Problem, kind_name};
use tokio::runtime::Runtime;

/// A cluster, with a runtime for requests to it.
pub struct Connection {
    /// Runs the requests.
    pub runtime: Runtime,
    /// Has the credentials of the user.
    pub client: Client,
    /// The namespace of the context.
    pub namespace: String,
    /// Address of the API server.
    pub url: String,
}

/// Reads the object `name`, which must exist.
pub async fn get<K: Namespaced>(connection: &Connection, name: &ObjectName) -> Result<K, String> {
    let kind = kind_name::<K>();
    let api: Api<K> = Api::namespaced(connection.client.clone(), &name.namespace);
    let found = if name.is_possible() { api.get_opt(&name.name).await } else { Ok(None) };
    let found = found.map_err(|error| explain(&format!("{kind} {name}"), &connection.url, &error.into()))?;
    found.ok_or_else(|| format!("{kind} {name} does not exist in the cluster {}", connection.url))
}

/// Like [`get`], for an object that the user has named. If it does not exist, the error ends with `remark`.
pub async fn get_named<K: Namespaced>(client: &Client, name: &ObjectName, remark: &str) -> Result<K, String> {
    let (kind, api) = (kind_name::<K>(), Api::<K>::namespaced(client.clone(), &name.namespace));
    api.get(&name.name).await.map_err(|error| match Problem::from(error) {
        Problem::NotFound => format!("{kind} {name} does not exist{remark}"),
        problem => format!("cannot read {kind} {name}: {problem}"),
    })
}

/// Merges `annotations` into the object `name`, unless that was replaced by one with another `uid`.
pub async fn annotate<K: Namespaced>(
    client: &Client,
    name: &ObjectName,
    uid: Option<&str>,
    annotations: Value,
) -> Result<(), Problem> {
    let patch = Patch::Merge(json!({ "metadata": { "uid": uid, "annotations": annotations } }));
    let api = Api::<K>::namespaced(client.clone(), &name.namespace);
    api.patch(&name.name, &PatchParams::default(), &patch).await.map(drop).map_err(Problem::from)
}

/// Explains why `what` could not be read from the API server at `url`.
pub fn explain(what: &str, url: &str, problem: &Problem) -> String {
    match problem {
        Problem::Unreachable(why) => unreachable(url, why),
        Problem::TimedOut(_) => format!("the API server {url} does not respond: {problem}"),
        problem => format!("cannot read {what}: {problem}"),
    }
}

/// Says that the API server at `url` cannot be reached.
pub fn unreachable(url: &str, why: &str) -> String {
    format!("the API server {url} cannot be reached: {why}; check the cluster, --kubeconfig and --context")
}

/// Says what to do if the CRD of `K` is outdated, so that the API server hides fields of its objects.
pub async fn outdated_crd<K: kube::Resource<DynamicType = ()>>(client: &kube::Client) -> Option<String> {
    let subject = format!("CRD {}.{}", K::plural(&()), K::group(&()));
    let notices = solar_fleet::outdated_crds(client).await;
    let notice = notices.into_iter().find(|notice| notice.subject == subject)?;
    Some(format!("{subject}: {}. Apply the CRDs of this version", notice.message))
}

/// Returns a JSON patch with these operations.
pub fn json_patch(operations: Value) -> Patch<Value> {
    match serde_json::from_value(operations) {
        Ok(patch) => Patch::Json(patch),
        // This cannot happen, because all operations are literals. The server would refuse an empty patch.
        Err(_) => Patch::Json(json_patch::Patch(Vec::new())),
    }
}
