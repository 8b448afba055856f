//! An API server with the definitions, and a valid object of each kind.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube_embedded::Server;
use serde_json::{Value, json};
use tokio::sync::OnceCell;

/// The definitions of all kinds.
pub fn definitions() -> Vec<CustomResourceDefinition> {
    DEFINITIONS.clone()
}

static DEFINITIONS: LazyLock<Vec<CustomResourceDefinition>> =
    LazyLock::new(|| [solar_api::crds(), solar_api::package_crds()].concat());

/// The definition with this kind or plural.
pub fn definition(name: &str) -> &'static CustomResourceDefinition {
    let has_name =
        |crd: &&CustomResourceDefinition| crd.spec.names.kind == name || crd.spec.names.plural == name;
    DEFINITIONS.iter().find(has_name).unwrap()
}

/// Group and version of a kind, such as `solar.opendefense.cloud/v1alpha1`.
fn api_version(name: &str) -> String {
    let spec = &definition(name).spec;
    format!("{}/{}", spec.group, spec.versions[0].name)
}

/// A namespace on a server with the definitions.
pub struct Api {
    client: kube::Client,
    namespace: String,
}

impl Api {
    async fn new(server: &str, client: kube::Client) -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let namespace = format!("{server}-{}", COUNT.fetch_add(1, Ordering::Relaxed));
        let api = Self { client, namespace };
        let object = json!({ "metadata": { "name": api.namespace } });
        api.send(post("/api/v1/namespaces", &object)).await.unwrap();
        api
    }

    /// Uses an embedded server.
    async fn embedded() -> (Server, Self) {
        let server = Server::builder().build();
        for crd in definitions() {
            server.apply_crd(crd).unwrap();
        }
        let client = server.client("default");
        (server, Self::new("embedded", client).await)
    }

    /// Uses a real server, if there is one.
    async fn real() -> Option<Self> {
        static DEFINED: OnceCell<()> = OnceCell::const_new();
        let client = test_bed::Cluster::shared()?.client();
        DEFINED.get_or_init(|| define(&client)).await;
        Some(Self::new("real", client).await)
    }

    fn collection(&self, plural: &str) -> String {
        format!("/apis/{}/namespaces/{}/{plural}", api_version(plural), self.namespace)
    }

    /// Creates an object. Returns the stored object or the server's error.
    pub async fn create(&self, plural: &str, object: &Value) -> Result<Value, String> {
        self.send(post(&self.collection(plural), object)).await
    }

    /// Applies a merge patch. Returns the stored object or the server's error.
    pub async fn patch(&self, plural: &str, name: &str, patch: &Value) -> Result<Value, String> {
        let request = http::Request::patch(format!("{}/{name}", self.collection(plural)))
            .header("content-type", "application/merge-patch+json")
            .body(serde_json::to_vec(patch).unwrap())
            .unwrap();
        self.send(request).await
    }

    /// Merges `status` into the status. Returns the stored object or the server's error.
    pub async fn patch_status(&self, plural: &str, name: &str, status: &Value) -> Result<Value, String> {
        self.patch(plural, &format!("{name}/status"), &json!({ "status": status })).await
    }

    /// Replaces an object by `object`. Returns the stored object or the server's error.
    pub async fn replace(&self, plural: &str, name: &str, object: &Value) -> Result<Value, String> {
        let request = http::Request::put(format!("{}/{name}", self.collection(plural)))
            .header("content-type", "application/json")
            .body(serde_json::to_vec(object).unwrap())
            .unwrap();
        self.send(request).await
    }

    /// Returns a list, as a table if `accept` requests one, or the server's error.
    pub async fn list(&self, plural: &str, query: &str, accept: &str) -> Result<Value, String> {
        let request = http::Request::get(format!("{}?{query}", self.collection(plural)))
            .header("accept", accept)
            .body(Vec::new())
            .unwrap();
        self.send(request).await
    }

    async fn send(&self, request: http::Request<Vec<u8>>) -> Result<Value, String> {
        match self.client.request::<Value>(request).await {
            Ok(object) => Ok(object),
            Err(kube::Error::Api(status)) => Err(error_of(&status)),
            Err(error) => panic!("{error}"),
        }
    }
}

fn post(path: &str, object: &Value) -> http::Request<Vec<u8>> {
    http::Request::post(path)
        .header("content-type", "application/json")
        .body(serde_json::to_vec(object).unwrap())
        .unwrap()
}

/// Applies the definitions and waits until the server serves their kinds.
async fn define(client: &kube::Client) {
    let crds = kube::Api::all(client.clone());
    for crd in definitions() {
        crds.create(&Default::default(), &crd).await.unwrap();
    }
    let served = async {
        for crd in definitions() {
            let plural = &crd.spec.names.plural;
            let path = format!("/apis/{}/namespaces/default/{plural}", api_version(plural));
            // The server first responds with 404, and then refuses requests for a moment.
            while client.request_text(http::Request::get(&path).body(Vec::new()).unwrap()).await.is_err() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    };
    tokio::time::timeout(test_bed::DEADLINE, served).await.expect("every kind is served");
}

/// Runs a test that changes definitions on its own embedded server.
pub fn on_embedded(test: impl AsyncFn(Server, Api)) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let (server, api) = Api::embedded().await;
        test(server, api).await;
    });
}

/// The API server of a test.
#[derive(Clone, Copy)]
pub enum ServerKind {
    Embedded,
    Real,
}

impl ServerKind {
    /// Runs a test on this server, if it exists.
    pub fn run(self, test: impl AsyncFn(Api)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let api = match self {
                Self::Embedded => Some(Api::embedded().await.1),
                Self::Real => Api::real().await,
            };
            if let Some(api) = api {
                test(api).await;
            }
        });
    }
}

/// Defines two tests for each of these functions, one for each [`ServerKind`].
macro_rules! on_both_servers {
    ($($case:ident,)*) => {
        mod embedded {
            $(#[test] fn $case() { super::$case(super::ServerKind::Embedded); })*
        }
        #[cfg(feature = "all-tests")]
        mod system {
            $(#[test] fn $case() { super::$case(super::ServerKind::Real); })*
        }
    };
}
pub(crate) use on_both_servers;

/// Kind, plural, and the spec of a valid object.
pub fn good() -> Vec<(&'static str, &'static str, Value)> {
    let resource = json!({
        "repository": "ghcr.io/a/b",
        "tag": "1.0.0",
        "helm": { "name": "b", "version": "1.0.0" },
    });
    let release = json!({
        "chart": { "name": "release-r", "version": "v0.0.1-0a1b2c3d" },
        "input": {
            "component": { "name": "c" },
            "resources": { "chart": resource },
            "entrypoint": { "resourceName": "chart", "type": "helm" },
        },
    });
    vec![
        ("Component", "components", json!({ "scheme": "oci", "registry": "ghcr.io", "repository": "a/b" })),
        (
            "ComponentVersion",
            "componentversions",
            json!({
                "componentRef": { "name": "c" },
                "tag": "1.0.0",
                "resources": { "chart": resource },
                "entrypoint": { "resourceName": "chart", "type": "helm" },
            }),
        ),
        ("Registry", "registries", json!({ "hostname": "registry.example" })),
        (
            "RegistryBinding",
            "registrybindings",
            json!({ "targetRef": { "name": "t" }, "registryRef": { "name": "r" } }),
        ),
        ("Release", "releases", json!({ "componentVersionRef": { "name": "cv" } })),
        (
            "ReleaseBinding",
            "releasebindings",
            json!({ "targetRef": { "name": "t" }, "releaseRef": { "name": "r" } }),
        ),
        ("Profile", "profiles", json!({ "releaseRef": { "name": "r" }, "targetSelector": {} })),
        (
            "ReferenceGrant",
            "referencegrants",
            json!({
                "from": [{ "group": "solar.opendefense.cloud", "kind": "Target", "namespace": "other" }],
                "to": [{ "group": "solar.opendefense.cloud", "kind": "Registry" }],
            }),
        ),
        ("Target", "targets", json!({ "renderRegistryRef": { "name": "r" } })),
        (
            "RenderTask",
            "rendertasks",
            json!({
                "type": "release",
                "release": release,
                "repository": "ns/ns/release-r",
                "tag": "v0.0.1-0a1b2c3d",
                "baseURL": "registry.example",
                "ownerKind": "Target",
                "ownerName": "t",
                "ownerNamespace": "default",
            }),
        ),
        (
            "RenderArtifact",
            "renderartifacts",
            json!({ "baseURL": "registry.example", "repository": "a/b", "tag": "v0.0.1", "renderTaskRef": "rt" }),
        ),
        (
            "ReleaseRevision",
            "releaserevisions",
            json!({
                "releaseRef": { "name": "web" },
                "componentVersionRef": { "name": "web-1" },
                "componentRef": { "name": "web" },
                "resources": {},
                "entrypoint": { "resourceName": "chart", "type": "helm" },
            }),
        ),
        (
            "RolloutCheck",
            "rolloutchecks",
            json!({
                "releaseRef": { "name": "web" },
                "revision": "r0a1b2c3d4",
                "stage": "all",
                "name": "smoke",
                "result": "Passed",
                "author": "tester",
            }),
        ),
        (
            "RenderBinding",
            "renderbindings",
            json!({
                "renderArtifactRef": { "name": "ra" },
                "ownerKind": "Target",
                "ownerName": "t",
                "ownerNamespace": "default",
            }),
        ),
        (
            "PackageRevision",
            "packagerevisions",
            json!({ "packageName": "web", "repository": "shop", "workspaceName": "v1" }),
        ),
        (
            "PackageRevisionResources",
            "packagerevisionresources",
            json!({ "packageName": "web", "resources": { "Kptfile": "a: b" } }),
        ),
    ]
}

pub fn object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({
        "apiVersion": api_version(kind),
        "kind": kind,
        "metadata": { "name": name },
        "spec": spec,
    })
}

/// Returns plural and spec of the valid object of `kind`.
pub fn good_of(kind: &str) -> (&'static str, Value) {
    let found = good().into_iter().find(|(name, ..)| *name == kind).unwrap();
    (found.1, found.2)
}

/// Returns the error of [`Api`] for an object with these faults.
pub fn refusal(kind: &str, name: &str, faults: &[&str]) -> String {
    let faults: Vec<String> = faults.iter().map(|fault| gist(fault)).collect();
    format!("{kind} {name} is invalid: {}", faults.join(", "))
}

/// Reduces a fault to its field, its type, and the message of our rule. The other words depend on the server's version.
pub fn gist(fault: &str) -> String {
    static MESSAGES: LazyLock<Vec<String>> = LazyLock::new(|| messages(&json!(*DEFINITIONS)));
    let own = MESSAGES.iter().filter(|message| fault.ends_with(*message)).max_by_key(|message| message.len());
    fault.split(": ").take(2).chain(own.map(String::as_str)).collect::<Vec<_>>().join(": ")
}

/// Returns the messages of all rules in `schema`.
fn messages(schema: &Value) -> Vec<String> {
    match schema {
        Value::Array(items) => items.iter().flat_map(messages).collect(),
        Value::Object(fields) => match schema["message"].as_str() {
            Some(message) => vec![message.to_owned()],
            None => fields.values().flat_map(messages).collect(),
        },
        _ => Vec::new(),
    }
}

/// Returns the [`refusal`] of an invalid object, or else the status code.
fn error_of(status: &kube::core::Status) -> String {
    let Some(details) = status.details.as_ref().filter(|_| status.is_invalid()) else {
        return status.code.to_string();
    };
    // A cause without a field only says that rules were skipped because of the others.
    let causes = details.causes.iter().filter(|cause| cause.field != "<nil>");
    let faults: Vec<String> = causes.map(|cause| format!("{}: {}", cause.field, cause.message)).collect();
    refusal(&details.kind, &details.name, &faults.iter().map(String::as_str).collect::<Vec<_>>())
}

/// Sets `value` at `pointer` in the spec. Null removes the field.
pub fn with(mut spec: Value, pointer: &str, value: &Value) -> Value {
    let (parent, field) = pointer.rsplit_once('/').unwrap();
    let parent = spec.pointer_mut(parent).unwrap().as_object_mut().unwrap();
    if value.is_null() {
        parent.remove(field);
    } else {
        parent.insert(field.to_owned(), value.clone());
    }
    spec
}
