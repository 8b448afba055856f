//! A backup of the cluster. It is restored as Velero does it: without status and owner references, sometimes without
//! finalizers, with new uids and creation times, and usually without changing existing objects.

use std::collections::BTreeSet;

use kube_embedded::Server;
use serde_json::{Value, json};
use test_support::Simulation;

use crate::fleet::{OWN_KINDS, USER_KINDS, plural};

/// The label that Velero gives to what it restores. Here only RenderBindings have it, for the checks of deletions.
pub const RESTORED: &str = "velero.io/restore-name";

/// The objects that are not restored yet, in reverse order.
#[derive(Default)]
pub struct Backup(Vec<Value>);

impl Backup {
    /// Saves the custom resources in the namespaces that `covers` selects.
    pub fn take(server: &Server, rng: &mut fastrand::Rng, covers: impl Fn(&str) -> bool) -> Self {
        let kinds = USER_KINDS.iter().chain(&OWN_KINDS).map(|(kind, _)| *kind).collect();
        Self::of_kinds(server, rng, kinds, covers)
    }

    /// As [`Self::take`], for these kinds.
    pub fn of_kinds(
        server: &Server,
        rng: &mut fastrand::Rng,
        mut kinds: Vec<&str>,
        covers: impl Fn(&str) -> bool,
    ) -> Self {
        let with_finalizers = rng.bool();
        rng.shuffle(&mut kinds);
        let objects = kinds.into_iter().flat_map(|kind| server.objects(kind));
        let covered = objects.filter(|it| covers(it["metadata"]["namespace"].as_str().unwrap_or_default()));
        let mut saved: Vec<_> = covered.map(|object| saved(&object, with_finalizers)).collect();
        // Velero restores one kind after the other. Other tools restore objects in any order.
        if rng.bool() {
            rng.shuffle(&mut saved);
        }
        Self(saved)
    }

    /// Restores the next `count` objects.
    pub fn restore(&mut self, server: &Server, count: usize) {
        for object in self.0.drain(self.0.len().saturating_sub(count)..).rev() {
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            let metadata = &object["metadata"];
            let (namespace, name) = (text(&metadata["namespace"]), text(&metadata["name"]));
            if server.get_object(&text(&object["kind"]), &namespace, &name).is_none() {
                server.install(object).unwrap();
            }
        }
    }

    /// Restores the objects of users, overwriting existing ones, as `--existing-resource-policy=update` does.
    pub async fn overwrite(self, sim: &Simulation) {
        let is_of_user = |it: &Value| USER_KINDS.iter().any(|(kind, _)| it["kind"] == *kind);
        for object in self.0.into_iter().rev().filter(is_of_user) {
            let [kind, namespace, name] = ["/kind", "/metadata/namespace", "/metadata/name"]
                .map(|at| object.pointer(at).unwrap().as_str().unwrap().to_owned());
            if sim.server.get_object(&kind, &namespace, &name).is_none() {
                sim.server.install(object).unwrap();
                continue;
            }
            let path = format!(
                "/apis/{}/namespaces/{namespace}/{}/{name}",
                object["apiVersion"].as_str().unwrap(),
                plural(&kind)
            );
            let patch = ["/spec", "/metadata/labels", "/metadata/annotations"].map(
                |at| json!({ "op": "add", "path": at, "value": object.pointer(at).unwrap_or(&json!({})) }),
            );
            let request = http::Request::patch(path).header("content-type", "application/json-patch+json");
            let request = request.body(json!(patch).to_string().into_bytes()).unwrap();
            match sim.client.request::<Value>(request).await {
                Ok(_) => {}
                // Its deletion has just ended.
                Err(kube::Error::Api(status)) if status.is_not_found() => {}
                Err(error) => panic!("cannot overwrite {kind} {namespace}/{name}: {error}"),
            }
        }
    }

    /// Takes out the objects that `is_late` selects.
    pub fn split_off(&mut self, is_late: impl Fn(&Value) -> bool) -> Self {
        Self(self.0.extract_if(.., |object| is_late(object)).collect())
    }

    /// Returns the number of objects that are not restored yet.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Adds the objects of another backup, which are restored first.
    pub fn extend(&mut self, newer: Self) {
        self.0.extend(newer.0);
    }

    /// Returns the artifacts that will be restored or bound again, by namespace and name.
    pub fn artifacts(&self) -> BTreeSet<(String, String)> {
        let name = |object: &Value| {
            let name = match object["kind"].as_str()? {
                "RenderArtifact" => &object["metadata"]["name"],
                "RenderBinding" => &object["spec"]["renderArtifactRef"]["name"],
                _ => return None,
            };
            Some((object["metadata"]["namespace"].as_str()?.to_owned(), name.as_str()?.to_owned()))
        };
        self.0.iter().filter_map(name).collect()
    }
}

/// Returns the part of `object` that a backup contains.
fn saved(object: &Value, with_finalizers: bool) -> Value {
    let mut saved =
        json!({ "apiVersion": object["apiVersion"], "kind": object["kind"], "spec": object["spec"] });
    let finalizers = with_finalizers.then_some("finalizers");
    for field in ["name", "namespace", "labels", "annotations"].into_iter().chain(finalizers) {
        if !object["metadata"][field].is_null() {
            saved["metadata"][field] = object["metadata"][field].clone();
        }
    }
    if object["kind"] == "RenderBinding" {
        saved["metadata"]["labels"][RESTORED] = json!("simulation");
    }
    saved
}
