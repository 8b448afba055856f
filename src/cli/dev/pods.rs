//! The one Pod of a simulated workload. Its health comes from the same code as that of a real one.

use std::collections::BTreeMap;

use flux_model::kubelet::{Pod, Program};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use solar_api::Health;
use solar_report::{BOOTSTRAP, Flux, HelmRelease, WorkloadKind, Workloads, report_with_health};

const NAMESPACE: &str = "simulated";
const HASH: &str = "1";
/// The HelmRelease of the workload.
const INNER: &str = "workload";

/// A Deployment with one Pod, and the agent that watches it.
#[derive(Debug)]
pub struct SimulatedWorkload {
    name: String,
    pod: Pod,
    created: Timestamp,
    releases: BTreeMap<String, HelmRelease>,
    agent: Workloads,
}

impl SimulatedWorkload {
    /// Returns a workload that Helm has just installed.
    pub fn new(name: &str, program: Program, now: Timestamp) -> Self {
        let installed = |name: &str, annotations: Value| {
            let status = json!({ "conditions": [{ "type": "Ready", "status": "True" }], "history": [{ "status": "deployed" }] });
            let object =
                json!({ "metadata": { "name": name, "annotations": annotations }, "status": status });
            (name.to_owned(), HelmRelease::from(&object))
        };
        let releases = BTreeMap::from([
            installed(BOOTSTRAP, json!({})),
            installed("release", json!({ "meta.helm.sh/release-name": BOOTSTRAP })),
            installed(
                INNER,
                json!({ "meta.helm.sh/release-name": "release", "solar.opendefense.cloud/component": name }),
            ),
        ]);
        let (pod, agent) = (Pod::new(program, now), Workloads::default());
        let mut workload = Self { name: name.to_owned(), pod, created: now, releases, agent };
        workload.agent.list_pods(BTreeMap::new(), now);
        workload.show(now);
        workload
    }

    /// Changes its Pod.
    pub fn change(&mut self, now: Timestamp, change: impl FnOnce(&mut Pod, Timestamp)) {
        self.catch_up(now);
        change(&mut self.pod, now);
        self.show(now);
    }

    /// Returns its health, and when the agent would report again by itself.
    pub fn health(&mut self, now: Timestamp) -> (Health, Option<Timestamp>) {
        self.catch_up(now);
        let flux = Flux { releases: &self.releases, sources: &BTreeMap::new() };
        let (report, until) = report_with_health(flux, &mut self.agent, now);
        let confirmation = crate::agent::patience(&report, now)
            .and_then(|left| now.checked_add(SignedDuration::try_from(left).ok()?).ok());
        let health = report.releases.into_iter().find_map(|release| release.health).unwrap_or_default();
        (health, [until, confirmation, self.pod.next_change()].into_iter().flatten().min())
    }

    fn catch_up(&mut self, now: Timestamp) {
        while let Some(at) = self.pod.step(now) {
            self.show(at);
        }
    }

    /// Shows the agent the Pod and its Deployment.
    fn show(&mut self, now: Timestamp) {
        let name = &self.name;
        let owner = json!({ "kind": "ReplicaSet", "name": format!("{name}-{HASH}"), "controller": true });
        let metadata = json!({
            "namespace": NAMESPACE, "creationTimestamp": self.created, "ownerReferences": [owner],
            "labels": { "pod-template-hash": HASH },
        });
        let pod = json!({ "metadata": metadata, "status": self.pod.status(&[("main", name)]) });
        let deployment = json!({
            "metadata": { "labels": { "helm.toolkit.fluxcd.io/name": INNER } },
            "status": { "replicas": 1, "updatedReplicas": 1, "availableReplicas": u8::from(self.pod.is_ready()) },
        });
        self.agent.set_pod(&format!("{NAMESPACE}/{name}-0"), Some((&pod).into()), now);
        self.agent.set(
            WorkloadKind::Deployment,
            &format!("{NAMESPACE}/{name}"),
            Some((&deployment).into()),
            now,
        );
    }
}
