//! The namespace of one situation, with the Release `web` on a canary and on two more Targets.

use serde_json::{Value, json};
use solar_api::names::SIMULATE_LABEL;

use crate::cli::scene::{Scene, live, namespace, object, release, target};

/// The canary.
pub const CANARY: &str = "edge";
/// The Targets of the stage `prod`.
pub const PROD: &str = "prod-1 prod-2";

/// How the Release reaches its Targets.
#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    /// In the stages `canary` and `prod`.
    Staged,
    /// All at once.
    Unstaged,
    /// All at once, and through a ReferenceGrant, because the Targets have a namespace of their own.
    Team,
}

pub struct Place<'s> {
    pub scene: &'s Scene,
    pub name: &'static str,
    pub kind: Kind,
}

/// Returns `spec.rollout` with these fields in its two stages.
pub fn stages(mut canary: Value, mut prod: Value) -> Value {
    canary["name"] = "canary".into();
    canary["targetSelector"] = json!({ "matchLabels": { "ring": "canary" } });
    prod["name"] = "prod".into();
    json!({ "stages": [canary, prod] })
}

impl Place<'_> {
    /// Returns the namespace of its Targets.
    pub fn fleet(&self) -> String {
        format!("{}{}", self.name, if self.kind == Kind::Team { "-fleet" } else { "" })
    }

    /// Returns the objects of a healthy fleet.
    pub fn objects(&self) -> Vec<Value> {
        let (name, fleet) = (self.name, self.fleet());
        let mut objects = namespace(name);
        if self.kind == Kind::Team {
            let from = ["Profile", "ReleaseBinding"]
                .map(|kind| json!({ "group": solar_api::GROUP, "kind": kind, "namespace": name }));
            let grant = json!({ "from": from, "to": [{ "group": solar_api::GROUP, "kind": "Target" }] });
            objects.extend(namespace(&fleet));
            objects.push(object("ReferenceGrant", &fleet, "team", grant));
        }
        objects.retain(|it| it["kind"] != "Target");
        objects.push(target(&fleet, CANARY, json!({ "env": "live", "ring": "canary" })));
        objects
            .extend(PROD.split(' ').map(|it| target(&fleet, it, json!({ "env": "live", "ring": "prod" }))));
        objects.push(self.release("web"));
        objects
    }

    /// Returns a Release for all its Targets.
    pub fn release(&self, name: &str) -> Value {
        let mut spec = json!({ "targetSelector": live(), "targetNamespace": "web", "maxUninstalls": "100%" });
        if self.kind == Kind::Staged {
            spec["rollout"] = stages(json!({}), json!({}));
        }
        release(self.name, name, spec)
    }

    pub fn kubectl(&self, line: &str) -> String {
        self.scene.succeeds("kubectl", &format!("-n {} {line}", self.name))
    }

    /// Merges `spec` into a Release.
    pub fn edit(&self, release: &str, spec: Value) {
        self.kubectl(&format!("patch release {release} --type merge -p '{}'", json!({ "spec": spec })));
    }

    /// Gives `web` a harmless new revision, and merges `rollout` into its `spec.rollout`.
    pub fn change(&self, rollout: Value) {
        self.edit("web", json!({ "values": { "replicas": 2 }, "rollout": rollout }));
    }

    /// Sets the `limits` of the team's grant.
    pub fn limit(&self, limits: Value) {
        let (fleet, patch) = (self.fleet(), json!({ "spec": { "limits": limits } }));
        self.scene
            .succeeds("kubectl", &format!("patch referencegrant team -n {fleet} --type merge -p '{patch}'"));
    }

    /// Lets the clusters of `targets` behave as `mode` says.
    pub fn simulate(&self, targets: &str, mode: &str) {
        self.kubectl(&format!("label target {targets} --overwrite {SIMULATE_LABEL}={mode}"));
    }

    /// Waits until the check `smoke` is due, and records that it has failed.
    pub fn fail_check(&self) {
        let (_, printed) =
            self.scene.run(&format!("rollout check {}/web smoke --timeout 2m -- false", self.name));
        assert!(printed.contains("has failed the check"), "{printed}");
    }

    /// Waits until the field at `path` in the status of each Release has `value`.
    pub fn until(&self, path: &str, value: &str) {
        self.kubectl(&format!(
            "wait releases --all '--for=jsonpath={{.status.{path}}}={value}' --timeout=2m"
        ));
    }

    /// Waits until all Targets run its Releases, and no rollout is open.
    pub fn until_current(&self) {
        self.until("summary.progress", "3/3");
        self.kubectl("wait releases --all --for=condition=Ready --timeout=2m");
    }
}
