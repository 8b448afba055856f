//! A small setup shared by most tests: one Target, one release, one registry. Tests can count every request
//! and its time.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use kube_embedded::{Fault as ApiFault, FaultPlan, RequestInfo as ApiRequest};
use oci_embedded::{Access, Fault, RequestInfo};
use oci_registry::Reference;
use serde_json::{Value, json};
use solar_controller::actors::shared::app::Options;
use tokio::time::Instant;

pub use crate::object;
use crate::{REGISTRY, Simulation, options, test_servers};

/// API path of the namespace that the tests use.
pub const HERE: &str = "/apis/solar.opendefense.cloud/v1alpha1/namespaces/fleet";
/// Requests with a longer pause between them belong to different attempts.
const BETWEEN_ATTEMPTS: Duration = Duration::from_secs(3);

/// A Secret with this password for the registry.
pub fn secret(namespace: &str, name: &str, password: &str) -> Value {
    let config = json!({ "auths": { REGISTRY: { "username": "solar", "password": password } } });
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": name, "namespace": namespace },
        "type": "kubernetes.io/dockerconfigjson",
        "stringData": { ".dockerconfigjson": config.to_string() },
    })
}

/// A Registry object with the address of the test registry, which uses this Secret.
pub fn registry(namespace: &str, name: &str, secret: &str) -> Value {
    let spec = json!({
        "hostname": REGISTRY,
        "plainHTTP": true,
        "solarSecretRef": { "name": secret },
        "targetPullSecretName": "pull",
    });
    object("Registry", namespace, name, spec)
}

/// Installs everything except the Target and its binding.
pub fn install_platform(sim: &Simulation) {
    let namespace = |name| json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } });
    let chart = json!({
        "repository": "ghcr.io/charts/web",
        "tag": "1.0.0",
        "helm": { "name": "web", "version": "1.0.0" },
    });
    let objects = [
        namespace("fleet"),
        namespace("platform"),
        secret("fleet", "push", "solar-dev"),
        registry("fleet", "charts", "push"),
        object(
            "Component",
            "fleet",
            "web",
            json!({
                "scheme": "oci", "registry": "ghcr.io", "repository": "charts/web",
            }),
        ),
        object(
            "ComponentVersion",
            "fleet",
            "web-1",
            json!({
                "componentRef": { "name": "web" },
                "tag": "1.0.0",
                "resources": { "chart": chart },
                "entrypoint": { "resourceName": "chart", "type": "helm" },
            }),
        ),
        object(
            "Release",
            "fleet",
            "web",
            json!({
                "componentVersionRef": { "name": "web-1" },
                "uniqueName": "web",
                "targetNamespace": "web",
                "values": { "replicaCount": 1 },
            }),
        ),
    ];
    for object in objects {
        sim.server.install(object).unwrap();
    }
}

/// Installs a Target that renders to `registry`, and binds the release to it.
pub fn install_target(sim: &Simulation, name: &str, registry: &str) {
    let spec = json!({ "renderRegistryRef": { "name": registry } });
    sim.server.install(object("Target", "fleet", name, spec)).unwrap();
    let spec = json!({ "targetRef": { "name": name }, "releaseRef": { "name": "web" } });
    sim.server.install(object("ReleaseBinding", "fleet", &format!("{name}-web"), spec)).unwrap();
}

/// A controller whose Target `one` is ready.
pub async fn ready() -> Simulation {
    let sim = Simulation::new();
    install_platform(&sim);
    install_target(&sim, "one", "charts");
    sim.until("the Target is ready", Simulation::all_ready).await;
    sim
}

/// As [`ready`], with anonymous access to the registry; tags are checked once per `interval`.
pub async fn ready_checking_tags_every(interval: Duration) -> Simulation {
    let (server, store) = test_servers();
    let mut options = options();
    options.artifact.check_interval = Some(interval);
    let sim = Simulation::over(server, store, options);
    sim.store.set_access(Access::Open);
    install_platform(&sim);
    install_target(&sim, "one", "charts");
    sim.until("the Target is ready", Simulation::all_ready).await;
    sim
}

/// A RenderTask without an owning Target. `change` edits its spec.
pub fn task(name: &str, change: impl FnOnce(&mut Value)) -> Value {
    let mut spec = json!({
        "type": "release",
        "release": {
            "chart": { "name": "by-hand", "version": "v1.0.0" },
            "input": {
                "component": { "name": "web" },
                "resources": { "chart": {
                    "repository": "ghcr.io/charts/web",
                    "tag": "1.0.0",
                    "helm": { "name": "web", "version": "1.0.0" },
                } },
                "entrypoint": { "resourceName": "chart", "type": "helm" },
            },
            "targetNamespace": "web",
            "values": {},
        },
        "repository": format!("fleet/{name}/by-hand"),
        "tag": "v1.0.0",
        "baseURL": REGISTRY,
        "registryRef": { "name": "charts" },
        "ownerKind": "",
        "ownerName": "",
        "ownerNamespace": "",
    });
    change(&mut spec);
    object("RenderTask", "fleet", name, spec)
}

/// The message of `JobFailed`, if it is True.
pub fn failure(sim: &Simulation, task: &str) -> Option<String> {
    let condition = sim.condition("RenderTask", "fleet", task, "JobFailed");
    condition.filter(|(status, ..)| status == "True").map(|(.., message)| message)
}

/// Whether the task reports that its chart is pushed.
pub fn succeeded(sim: &Simulation, task: &str) -> bool {
    sim.condition("RenderTask", "fleet", task, "JobSucceeded").is_some_and(|(status, ..)| status == "True")
}

/// Waits until the task has failed, and returns the message.
pub async fn until_failed(sim: &Simulation, task: &str) -> String {
    sim.until("the task has failed", |sim| failure(sim, task).is_some()).await;
    failure(sim, task).unwrap()
}

/// Lets virtual time pass.
pub async fn pass(time: Duration) {
    tokio::time::sleep(time).await;
}

/// One registry request.
#[derive(Clone, Debug)]
pub struct Seen {
    pub at: Instant,
    pub info: RequestInfo,
}

/// Records the registry requests from now on.
#[derive(Clone)]
pub struct Traffic(Arc<Mutex<Vec<Seen>>>);

impl Traffic {
    /// Records each registry request; `fault` returns the fault to inject. Replaces an earlier hook.
    pub fn with_faults(
        sim: &Simulation,
        mut fault: impl FnMut(&RequestInfo) -> Fault + Send + 'static,
    ) -> Self {
        let seen: Arc<Mutex<Vec<Seen>>> = Arc::default();
        let kept = seen.clone();
        sim.store.set_faults(move |info| {
            kept.lock().unwrap().push(Seen { at: Instant::now(), info: info.clone() });
            fault(info)
        });
        Self(seen)
    }

    pub fn seen(&self) -> Vec<Seen> {
        self.0.lock().unwrap().clone()
    }

    /// The requests, grouped by attempt.
    pub fn attempts(&self) -> Vec<Vec<Seen>> {
        let mut attempts: Vec<Vec<Seen>> = Vec::new();
        for seen in self.seen() {
            match attempts.last_mut() {
                Some(attempt) if attempt.last().is_some_and(|last| seen.at - last.at < BETWEEN_ATTEMPTS) => {
                    attempt.push(seen);
                }
                _ => attempts.push(vec![seen]),
            }
        }
        attempts
    }

    /// The pauses between the end of an attempt and the start of the next.
    pub fn pauses(&self) -> Vec<Duration> {
        let attempts = self.attempts();
        attempts.windows(2).map(|pair| pair[1][0].at - pair[0].last().unwrap().at).collect()
    }
}

/// Records the controller's writes to the API server and to the registry, in order.
#[derive(Clone, Default)]
pub struct Writes(Arc<Mutex<Vec<String>>>);

impl Writes {
    /// Records writes from now on.
    pub fn of(sim: &Simulation) -> Self {
        let writes = Self::default();
        let (of_api, of_registry) = (writes.clone(), writes.clone());
        sim.server.set_faults(FaultPlan::new().decide(move |request| {
            if &*request.actor == "controller" && request.verb.is_write() {
                let ApiRequest { verb, resource, subresource, name, .. } = request;
                of_api.note(format!("{verb} {resource}/{name} {subresource}"));
            }
            ApiFault::None
        }));
        sim.store.set_faults(move |request| {
            of_registry.note(format!("{} {}", request.operation, request.repository));
            Fault::None
        });
        writes
    }

    fn note(&self, write: String) {
        self.0.lock().unwrap().push(write.trim_end().to_owned());
    }

    /// Returns `these` in the order of their first occurrence; leaves out writes that did not happen.
    pub fn in_order<'a>(&self, these: &[&'a str]) -> Vec<&'a str> {
        let all = self.0.lock().unwrap();
        let place = |write: &str| all.iter().position(|it| it == write);
        let mut found: Vec<_> = these.iter().filter_map(|it| Some((place(it)?, *it))).collect();
        found.sort_unstable();
        found.into_iter().map(|(_, it)| it).collect()
    }
}

/// Kills the controller `old`, so that none of its requests has an effect any more, and starts another one.
pub fn kill_and_start(sim: &mut Simulation, old: &str, new: &str, options: Options) {
    sim.server.fence(old);
    sim.store.fence(old);
    sim.running = crate::start(&sim.server, &sim.store, options, new);
}

/// Repository of the release chart.
pub const RELEASE: &str = "fleet/fleet/release-web";

/// The release chart's tag.
pub fn tag(sim: &Simulation) -> Option<String> {
    let tags = sim.store.all_tags();
    tags.keys()
        .find(|(repository, tag)| repository == RELEASE && tag != "sibling")
        .map(|(_, tag)| tag.clone())
}

/// Adds a second tag to the release chart's manifest, as a user might do.
pub fn add_sibling(sim: &Simulation) {
    assert!(sim.store.copy_tag(RELEASE, &tag(sim).unwrap(), "sibling"));
}

/// Asserts that the user's second tag still exists.
pub fn assert_sibling_lives(sim: &Simulation, context: &str) {
    assert!(
        sim.store.resolve(RELEASE, &Reference::tag("sibling")).is_some(),
        "the second tag exists: {context}"
    );
}

/// Deletes a Target with its ReleaseBinding.
pub async fn delete_target(sim: &Simulation, name: &str) {
    // In the other order, the Target might get an empty bootstrap chart in between.
    sim.delete(&format!("{HERE}/targets/{name}")).await;
    sim.delete(&format!("{HERE}/releasebindings/{name}-web")).await;
}

/// Waits until the namespace `name` has been deleted.
pub async fn until_namespace_is_gone(sim: &Simulation, name: &str) {
    let is_gone = |sim: &Simulation| sim.server.get_object("Namespace", "", name).is_none();
    sim.until("the namespace is gone", is_gone).await;
}

/// Waits until only the user's second tag is left.
pub async fn until_all_gone(sim: &Simulation) {
    sim.until("artifacts and tags are gone", |sim| {
        let ours = ["Target", "RenderTask", "RenderArtifact", "RenderBinding"];
        ours.iter().all(|kind| sim.server.count(kind) == 0)
            && sim.tags().iter().all(|tag| tag.ends_with(":sibling"))
    })
    .await;
}

/// Reason and message of `OCICleanup` on an artifact of the release chart, while the condition is False.
pub fn cleanup_failure(sim: &Simulation) -> Option<(String, String)> {
    let artifacts = sim.server.objects("RenderArtifact").filter(|it| it["spec"]["repository"] == RELEASE);
    let names: Vec<_> =
        artifacts.filter_map(|it| Some(it["metadata"]["name"].as_str()?.to_owned())).collect();
    names.iter().find_map(|name| {
        let (status, reason, message) = sim.condition("RenderArtifact", "fleet", name, "OCICleanup")?;
        (status == "False").then_some((reason, message))
    })
}

/// Waits until `OCICleanup` is False, and returns its reason and message.
pub async fn until_cleanup_fails(sim: &Simulation) -> (String, String) {
    sim.until("the cleanup fails", |sim| cleanup_failure(sim).is_some()).await;
    cleanup_failure(sim).unwrap()
}

/// Whether the Target is Ready.
pub fn is_ready(sim: &Simulation, target: &str) -> bool {
    sim.condition("Target", "fleet", target, "Ready").is_some_and(|(status, ..)| status == "True")
}
