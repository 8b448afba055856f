//! Plays the scheduler and the kubelet of one node. It writes the status of Pods, and starts no container.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use flux_model::kubelet::{Pod, Program};
use http::Method;
use jiff::Timestamp;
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
    /// The Pod crashes at each start, and is restarted after growing delays. If it runs to completion, it fails.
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
                let client = Client::try_from(config).expect("a client");
                let node = Node { client, images: shared };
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
        let mut played = BTreeMap::new();
        loop {
            let pods = self.send(Method::GET, "pods", &Value::Null).await.unwrap_or_default();
            for pod in pods["items"].as_array().into_iter().flatten() {
                self.advance(pod, &mut played).await.ok();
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

    async fn advance(&self, pod: &Value, played: &mut BTreeMap<String, Played>) -> kube::Result<()> {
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
        let (behaviour, now) =
            (self.behaviour(pod), Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default());
        let played = played.entry(uid.to_string()).or_insert_with(|| Played::new(behaviour, now));
        let status = played.status(pod, behaviour, now);
        if status != played.written && !["Succeeded", "Failed"].iter().any(|it| pod["status"]["phase"] == *it)
        {
            let patch = json!({ "metadata": { "uid": uid }, "status": status });
            self.send(Method::PATCH, &format!("{path}/status"), &patch).await?;
            played.written = status;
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

/// A Pod on the node.
struct Played {
    behaviour: Behaviour,
    pod: Pod,
    /// Its status on the API server.
    written: Value,
}

impl Behaviour {
    fn program(self) -> Program {
        match self {
            Self::Ready => Program::Serves,
            Self::Slow => Program::FailsProbe,
            Self::Crashing => Program::Crashes,
        }
    }
}

impl Played {
    fn new(behaviour: Behaviour, now: Timestamp) -> Self {
        Self { behaviour, pod: Pod::new(behaviour.program(), now), written: Value::Null }
    }

    /// Returns the status that `object` has `now`.
    fn status(&mut self, object: &Value, behaviour: Behaviour, now: Timestamp) -> Value {
        while self.pod.step(now).is_some() {}
        if std::mem::replace(&mut self.behaviour, behaviour) != behaviour {
            self.pod.set(behaviour.program(), now);
        }
        let names = containers(object).filter_map(|it| it["name"].as_str().zip(it["image"].as_str()));
        let names: Vec<_> = names.collect();
        let (phase, code) = match behaviour {
            _ if object["spec"]["restartPolicy"] == "Always" => return self.pod.status(&names),
            Behaviour::Slow => return self.pod.status(&names),
            Behaviour::Ready => ("Succeeded", 0),
            Behaviour::Crashing => ("Failed", 1),
        };
        let mut status = Pod::new(Program::FailsProbe, now).status(&names);
        status["phase"] = phase.into();
        for container in status["containerStatuses"].as_array_mut().into_iter().flatten() {
            container["state"] = json!({ "terminated": { "exitCode": code } });
        }
        status
    }
}
