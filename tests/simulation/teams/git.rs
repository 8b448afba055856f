//! A GitOps tool: it applies what is in git in any order, and prunes what it has applied before.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use test_support::Simulation;
use tokio::time::Instant;

use crate::fleet::{USER_KINDS, plural};

/// The label of the objects that it has applied.
const APPLIED: &str = "from-git";

/// The kind, the namespace and the name of an object.
type Key = [String; 3];

fn key(object: &Value) -> Key {
    ["/kind", "/metadata/namespace", "/metadata/name"]
        .map(|at| object.pointer(at).unwrap().as_str().unwrap().to_owned())
}

/// Returns whether neither git nor an owner will delete `object`.
pub fn is_orphan(object: &Value) -> bool {
    object["metadata"]["labels"][APPLIED].is_null() && object["metadata"]["ownerReferences"].is_null()
}

pub fn path([kind, namespace, name]: &Key) -> String {
    format!("/apis/solar.opendefense.cloud/v1alpha1/namespaces/{namespace}/{}/{name}", plural(kind))
}

#[derive(Default)]
pub struct Git {
    files: BTreeMap<Key, Value>,
    /// Whether every change has been sent, and whether none can be left.
    is_applied: bool,
    is_synced: bool,
    /// It does nothing before this time.
    paused_until: Option<Instant>,
    /// It applies no object with this name or namespace before this time.
    late: Option<(&'static str, Instant)>,
}

impl Git {
    /// Replaces all files.
    pub fn commit(&mut self, objects: Vec<Value>) {
        let labelled = objects.into_iter().map(|mut object| {
            object["metadata"]["labels"][APPLIED] = "true".into();
            if object["kind"] == "Release" {
                let chart = object["metadata"]["name"].as_str().unwrap().split('-').next().map(str::to_owned);
                object["metadata"]["labels"]["chart"] = json!(chart);
            }
            (key(&object), object)
        });
        self.files = labelled.collect();
        self.doubt();
    }

    /// Makes it compare the management cluster with git again.
    pub fn doubt(&mut self) {
        (self.is_applied, self.is_synced) = (false, false);
    }

    /// Makes it apply the file of a Release again, which reverts what a person has edited.
    pub async fn revert(&mut self, sim: &Simulation, namespace: &str, name: &str) {
        sim.patch(
            "releases",
            namespace,
            name,
            json!({ "metadata": { "annotations": { APPLIED: "edited" } } }),
        )
        .await;
        self.doubt();
    }

    pub fn pause(&mut self, seconds: u64) {
        self.paused_until = Some(Instant::now() + Duration::from_secs(seconds));
    }

    /// Keeps back the objects that have this `name`, or lie in that namespace.
    pub fn delay(&mut self, name: &'static str, seconds: u64) {
        self.late = Some((name, Instant::now() + Duration::from_secs(seconds)));
    }

    /// Returns whether the management cluster has what is in git.
    pub fn is_applied(&self) -> bool {
        self.is_applied
    }

    /// Makes at most `budget` changes.
    pub async fn sync(&mut self, sim: &Simulation, rng: &mut fastrand::Rng, budget: usize) {
        if self.is_synced || self.paused_until.is_some_and(|until| Instant::now() < until) {
            return;
        }
        let live = USER_KINDS.iter().flat_map(|(kind, _)| sim.server.objects(kind));
        let live: BTreeMap<Key, Value> =
            live.filter(|it| it["metadata"]["labels"][APPLIED] == "true").map(|it| (key(&it), it)).collect();
        let is_deleted = |object: &Value| !object["metadata"]["deletionTimestamp"].is_null();
        let is_stale = |key: &Key, file: &Value| {
            live.get(key).is_none_or(|it| it["metadata"]["annotations"][APPLIED] != fingerprint(file))
        };
        let applied =
            self.files.iter().filter(|(key, file)| is_stale(key, file)).map(|(key, file)| (key, Some(file)));
        let pruned = live.iter().filter(|(key, it)| !self.files.contains_key(*key) && !is_deleted(it));
        let mut changes: Vec<_> = applied.chain(pruned.map(|(key, _)| (key, None))).collect();
        // An object that is being deleted can only be created again once it is gone.
        let awaits_deletion = live.iter().any(|(key, it)| self.files.contains_key(key) && is_deleted(it));
        let all = changes.len();
        if let Some((late, _)) = self.late.filter(|(_, until)| Instant::now() < *until) {
            changes.retain(|([_, namespace, name], _)| namespace != late && name != late);
        }
        self.is_applied = changes.len() == all && all <= budget;
        rng.shuffle(&mut changes);
        for (key, file) in changes.into_iter().take(budget) {
            match file {
                Some(file) => apply(sim, key, file, live.get(key)).await,
                None => sim.delete(&path(key)).await,
            }
        }
        self.is_synced = self.is_applied && !awaits_deletion;
    }
}

fn fingerprint(file: &Value) -> String {
    solar_core::naming::hash::hash8(&file.to_string())
}

/// Creates the object, or replaces the spec of the `live` one.
async fn apply(sim: &Simulation, key: &Key, file: &Value, live: Option<&Value>) {
    let annotations = json!({ APPLIED: fingerprint(file) });
    let request = if live.is_some() {
        let patch = json!([
            { "op": "replace", "path": "/spec", "value": file["spec"] },
            { "op": "add", "path": format!("/metadata/annotations/{APPLIED}"), "value": annotations[APPLIED] },
        ]);
        http::Request::patch(path(key)).header("content-type", "application/json-patch+json").body(patch)
    } else {
        let mut object = file.clone();
        object["metadata"]["annotations"] = annotations;
        let path = path(key);
        http::Request::post(path.rsplit_once('/').unwrap().0)
            .header("content-type", "application/json")
            .body(object)
    };
    match sim.client.request::<Value>(request.unwrap().map(|body| body.to_string().into_bytes())).await {
        Ok(_) => {}
        // Its deletion has just ended.
        Err(kube::Error::Api(status)) if status.is_not_found() => Box::pin(apply(sim, key, file, None)).await,
        Err(error) => panic!("cannot apply {key:?}: {error}"),
    }
}
