//! A client that writes only the results of a rollout, as fast as the servers allow.
//!
//! It copies the controller's results to a namespace that the controller does not watch: one request for each new,
//! changed or deleted object, and one for each new status. It writes no progress, and it reads and watches nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use http::{Method, Request};
use oci_registry::{Artifact, Credentials, Endpoint, HttpOptions, RegistryClient, Timeouts};
use serde_json::{Value, json};
use solar_controller::adapters::kubernetes::Cluster;
use test_support::test_cluster::{self, TestCluster};

/// The controller's default limit of concurrent reconciles.
const REQUESTS_AT_ONCE: usize = 50;
/// The controller's default limit of concurrent renders.
const PUSHES_AT_ONCE: usize = 20;
const TIMEOUT: Duration = Duration::from_secs(60);
/// The size of a bootstrap chart, in bytes.
const CHART_SIZE: usize = 4_000;
const COPIED: [&str; 9] = [
    "components",
    "componentversions",
    "releases",
    "releasebindings",
    "targets",
    "renderbindings",
    "renderartifacts",
    "rendertasks",
    "events",
];

/// A request with its path and body.
pub struct Write(pub Method, pub String, pub Value);

/// The requests that bring the copy up to date.
#[derive(Default)]
pub struct Writes {
    objects: Vec<Write>,
    /// Sent after `objects`, which may create their objects.
    statuses: Vec<Write>,
    /// Repository, tag and content of each chart.
    charts: Vec<(String, String, Artifact)>,
}

impl Writes {
    /// The number of requests to the API server.
    pub fn count(&self) -> usize {
        self.objects.len() + self.statuses.len()
    }
}

/// The client, and the state that it has copied.
pub struct SimpleClient<'c> {
    cluster: &'c TestCluster,
    api: kube::Client,
    registry: RegistryClient,
    /// The original objects at the last copy, by plural and name.
    copied: BTreeMap<(&'static str, String), Value>,
}

impl<'c> SimpleClient<'c> {
    /// Creates a client that is subject to RBAC and to API Priority and Fairness, like the controller.
    pub fn new(cluster: &'c TestCluster) -> Self {
        cluster.ensure("/api/v1/namespaces", &json!({ "metadata": { "name": cluster.namespace("copy") } }));
        rustls::crypto::ring::default_provider().install_default().ok();
        let kubeconfig = cluster.kubeconfig("simple");
        let options = HttpOptions { ca_file: None, timeouts: Timeouts { read: TIMEOUT, write: TIMEOUT } };
        let (api, registry) = cluster.runtime.block_on(async {
            let api = Cluster::find(Some(&kubeconfig), None).await.and_then(Cluster::client);
            (api.expect("a client"), RegistryClient::over_http(&options).expect("a client"))
        });
        Self { cluster, api, registry, copied: BTreeMap::new() }
    }

    /// Sends requests to the API server.
    pub async fn send_all(&self, writes: Vec<Write>) {
        let send = |Write(method, path, body)| async move {
            let type_ =
                if method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
            let request = Request::builder().method(method).uri(path).header("content-type", type_);
            let request = request.body(Value::to_string(&body).into_bytes()).expect("a request");
            self.api.request_text(request).await.expect("the API server accepts the request");
        };
        stream::iter(writes).for_each_concurrent(REQUESTS_AT_ONCE, send).await;
    }

    /// Sends `writes`, and pushes their charts meanwhile.
    pub fn write(&self, writes: Writes) {
        let login = Credentials::Basic { username: "solar".to_owned(), password: "solar-dev".to_owned() };
        let endpoint = &Endpoint::anonymous(&self.cluster.registry, true).with_credentials(login);
        let push = |(repository, tag, chart): (String, String, Artifact)| async move {
            self.registry.push(endpoint, &repository, &tag, &chart).await.expect("a push");
        };
        let pushed = stream::iter(writes.charts).for_each_concurrent(PUSHES_AT_ONCE, push);
        let sent = async {
            self.send_all(writes.objects).await;
            self.send_all(writes.statuses).await;
        };
        self.cluster.runtime.block_on(async { futures::join!(sent, pushed) });
    }

    /// Returns the writes for everything that has changed since the last call.
    pub fn changes(&mut self) -> Writes {
        let owners = self.list("copy", "targets");
        let owners = owners.iter().map(|it| (test_cluster::name(it), &it["metadata"]["uid"])).collect();
        let mut writes = Writes::default();
        let mut earlier = std::mem::take(&mut self.copied);
        for plural in COPIED {
            for object in self.list("fleet", plural) {
                let key = (plural, test_cluster::name(&object).to_owned());
                let collection = self.collection("copy", plural);
                let path = format!("{collection}/{}", key.1);
                let old = earlier.remove(&key);
                match &old {
                    None => writes.objects.push(Write(Method::POST, collection, self.copy(&object, &owners))),
                    Some(old) if metadata(old) != metadata(&object) => {
                        let patch = json!({ "metadata": metadata(&object) });
                        writes.objects.push(Write(Method::PATCH, path.clone(), patch));
                    }
                    Some(_) => {}
                }
                if old.is_none() && plural == "renderartifacts" {
                    writes.charts.push(chart_like(&object["spec"]));
                }
                let status = &object["status"];
                let is_written = status["conditions"].as_array().is_some_and(|all| !all.is_empty());
                if is_written && old.is_none_or(|old| old["status"] != *status) {
                    let patch = json!({ "status": status });
                    writes.statuses.push(Write(Method::PATCH, format!("{path}/status"), patch));
                }
                self.copied.insert(key, object);
            }
        }
        for (plural, name) in earlier.into_keys() {
            let path = format!("{}/{name}", self.collection("copy", plural));
            writes.objects.push(Write(Method::DELETE, path, json!({})));
        }
        writes
    }

    fn collection(&self, namespace: &str, plural: &str) -> String {
        match plural {
            "events" => {
                format!("/apis/events.k8s.io/v1/namespaces/{}/events", self.cluster.namespace(namespace))
            }
            _ => self.cluster.solar(namespace, plural),
        }
    }

    fn list(&self, namespace: &str, plural: &str) -> Vec<Value> {
        let mut list = self.cluster.get(&self.collection(namespace, plural)).expect("a list");
        serde_json::from_value(list["items"].take()).expect("items")
    }

    /// Returns a new object like `object`. `owners` has the uids of the copied Targets: Kubernetes would delete objects
    /// with other owners.
    fn copy(&self, object: &Value, owners: &BTreeMap<&str, &Value>) -> Value {
        let mut copy = object.clone();
        copy.as_object_mut().expect("an object").remove("status");
        copy["metadata"] = metadata(object);
        if let Some(owner) = object.pointer("/metadata/ownerReferences/0") {
            let mut owner = owner.clone();
            owner["uid"] = owners[owner["name"].as_str().expect("a name")].clone();
            copy["metadata"]["ownerReferences"] = json!([owner]);
        }
        if let Some(regarding) = copy.get_mut("regarding") {
            regarding["namespace"] = self.cluster.namespace("copy").into();
        }
        copy
    }
}

/// Returns the name of an object, and the metadata that the controller changes.
fn metadata(object: &Value) -> Value {
    let fields = ["name", "finalizers", "annotations"].into_iter();
    fields.filter_map(|field| Some((field, object["metadata"].get(field)?.clone()))).collect()
}

/// Returns a chart for the RenderArtifact with this spec. Its content is unique, so the registry has to store it.
fn chart_like(spec: &Value) -> (String, String, Artifact) {
    let text = |field: &str| spec[field].as_str().expect("a string").to_owned();
    let (repository, tag) = (format!("copy/{}", text("repository")), text("tag"));
    let config = json!({ "name": repository, "version": tag }).to_string();
    let layer: Vec<u8> = config.bytes().cycle().take(CHART_SIZE).collect();
    (repository, tag, Artifact::chart(config, layer, &BTreeMap::new()))
}
