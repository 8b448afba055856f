//! Plays the scheduler and the kubelet of one node. It writes the status of Pods, and starts no container.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use http::Method;
use kube::{Client, Config};
use serde_json::{Value, json};
use tokio::sync::oneshot;

const NODE: &str = "played";
/// The pause between two lists of all Pods.
const PAUSE: Duration = Duration::from_millis(250);

/// What the containers of an image do. The worst container decides for its Pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Behaviour {
    /// The Pod becomes ready. If it runs to completion, as in a Job or a chart's test, it succeeds.
    #[default]
    Ready,
    /// The Pod runs, but neither becomes ready nor ends until the image gets another behaviour.
    Slow,
    /// The Pod is in `CrashLoopBackOff`. If it runs to completion, it fails.
    Crashing,
}

type Images = Arc<Mutex<BTreeMap<String, Behaviour>>>;

/// The played kubelet of a [`Cluster`](crate::Cluster). It stops when it is dropped.
#[derive(Debug)]
pub struct Kubelet {
    images: Images,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Kubelet {
    pub(crate) fn start(config: Config) -> Self {
        let (images, (stop, stopped)) = (Images::default(), oneshot::channel());
        let shared = images.clone();
        let thread = thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("a runtime").block_on(async {
                let node = Node { client: Client::try_from(config).expect("a client"), images: shared };
                tokio::select! {
                    biased;
                    _ = stopped => {}
                    () = node.run() => {}
                }
            });
        });
        Self { images, running: Some((stop, thread)) }
    }

    /// Sets what `image` does from now on, also in the Pods that run. All images are [`Behaviour::Ready`] at first.
    pub fn set(&self, image: &str, behaviour: Behaviour) {
        self.images.lock().unwrap_or_else(PoisonError::into_inner).insert(image.to_owned(), behaviour);
    }
}

impl Drop for Kubelet {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            thread.join().ok();
        }
    }
}

struct Node {
    client: Client,
    images: Images,
}

impl Node {
    /// Requests fail while a test stops the API server, or when a Pod has just changed. The next round repeats them.
    async fn run(&self) {
        while self.register().await.is_err() {
            tokio::time::sleep(PAUSE).await;
        }
        loop {
            let pods = self.send(Method::GET, "pods", &Value::Null).await.unwrap_or_default();
            for pod in pods["items"].as_array().into_iter().flatten() {
                self.advance(pod).await.ok();
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Creates the Node that DaemonSets need. The API server taints every new Node as not ready.
    async fn register(&self) -> kube::Result<Value> {
        let node = json!({ "metadata": { "name": NODE, "labels": { "kubernetes.io/os": "linux" } } });
        self.send(Method::POST, "nodes", &node).await.ok();
        self.send(Method::PATCH, &format!("nodes/{NODE}"), &json!({ "spec": { "taints": null } })).await
    }

    async fn advance(&self, pod: &Value) -> kube::Result<()> {
        let metadata = &pod["metadata"];
        let [namespace, name] = ["namespace", "name"].map(|it| metadata[it].as_str().unwrap_or_default());
        let path = format!("namespaces/{namespace}/pods/{name}");
        // A StatefulSet gives a new Pod the name of the old one.
        let uid = &metadata["uid"];
        if !metadata["deletionTimestamp"].is_null() {
            let options = json!({ "gracePeriodSeconds": 0, "preconditions": { "uid": uid } });
            return self.send(Method::DELETE, &path, &options).await.map(drop);
        }
        if pod["spec"]["nodeName"].is_null() {
            let binding = json!({ "metadata": { "name": name, "uid": uid }, "target": { "name": NODE } });
            self.send(Method::POST, &format!("{path}/binding"), &binding).await?;
        }
        if let Some(status) = next_status(pod, self.behaviour(pod)) {
            let patch = json!({ "metadata": { "uid": uid }, "status": status });
            self.send(Method::PATCH, &format!("{path}/status"), &patch).await?;
        }
        Ok(())
    }

    fn behaviour(&self, pod: &Value) -> Behaviour {
        let images = self.images.lock().unwrap_or_else(PoisonError::into_inner);
        containers(pod).filter_map(|it| images.get(it["image"].as_str()?).copied()).max().unwrap_or_default()
    }

    async fn send(&self, method: Method, path: &str, body: &Value) -> kube::Result<Value> {
        let content =
            if method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
        let body = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
        let request = http::Request::builder().method(method).uri(format!("/api/v1/{path}"));
        self.client.request(request.header("content-type", content).body(body).expect("a request")).await
    }
}

fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    pod["spec"]["containers"].as_array().into_iter().flatten()
}

/// Returns the status that a Pod with this behaviour must get, or `None` if it has that status or has ended.
fn next_status(pod: &Value, behaviour: Behaviour) -> Option<Value> {
    let exit = |code: u8| json!({ "terminated": { "exitCode": code } });
    let ends = pod["spec"]["restartPolicy"] != "Always";
    let (phase, state) = match (behaviour, ends) {
        (Behaviour::Ready, true) => ("Succeeded", exit(0)),
        (Behaviour::Crashing, true) => ("Failed", exit(1)),
        (Behaviour::Crashing, false) => ("Running", json!({ "waiting": { "reason": "CrashLoopBackOff" } })),
        (Behaviour::Ready, false) | (Behaviour::Slow, _) => ("Running", json!({ "running": {} })),
    };
    let is_ready = behaviour == Behaviour::Ready && !ends;
    // The free-text field shows which behaviour the status is for.
    let (message, current) = (format!("played as {behaviour:?}"), &pod["status"]);
    if current["message"] == message || current["phase"] == "Succeeded" || current["phase"] == "Failed" {
        return None;
    }
    let (status, now) = (if is_ready { "True" } else { "False" }, format!("{:.0}", jiff::Timestamp::now()));
    let conditions = ["ContainersReady", "Ready"]
        .map(|type_| json!({ "type": type_, "status": status, "lastTransitionTime": now }));
    let of_container = |container: &Value| {
        let (name, image) = (&container["name"], &container["image"]);
        json!({ "name": name, "image": image, "imageID": "", "ready": is_ready, "restartCount": 0, "state": state })
    };
    let statuses: Vec<Value> = containers(pod).map(of_container).collect();
    Some(
        json!({ "phase": phase, "message": message, "conditions": conditions, "containerStatuses": statuses }),
    )
}
