//! `wait` for objects that other namespaces use.

use std::collections::BTreeMap;
use std::time::Duration;

use kube_embedded::{Fault, FaultPlan, FaultRule};
use serde_json::{Value, json};
use solar_pipeline::wait::Which;
use test_support::fleet::broken;
use test_support::scene::pass;
use test_support::{object, on_paused_time};

use super::{TWO, moved_to, only_in, ring};
use crate::quick::wait::Pipeline;

/// The spec of a ReferenceGrant.
fn grant(from: &str, namespace: &str, to: &str) -> Value {
    let group = solar_api::GROUP;
    json!({ "from": [{ "group": group, "kind": from, "namespace": namespace }], "to": [{ "group": group, "kind": to }] })
}

/// Takes the rights of `wait` in `namespace` away.
fn hide(git: &Pipeline, namespace: &str) {
    git.sim
        .server
        .add_fault(FaultRule::new(Fault::status(403, "Forbidden", "no")).actor("wait").namespace(namespace));
}

/// The specs of a Registry for `hostname`, and of the RegistryBinding `pull` that gives it to `targets`.
fn pull_settings(hostname: &str, mut targets: Value) -> [(&'static str, &'static str, Value); 2] {
    targets["registryRef"] = json!({ "name": "apps" });
    let registry = json!({ "hostname": hostname, "targetPullSecretName": "one" });
    [("Registry", "apps", registry), ("RegistryBinding", "pull", targets)]
}

/// Grants the Targets to `bakery` with limits, and continues with that team's set. Its Release `api` is not applied yet.
fn continue_as_bakery(git: &mut Pipeline) {
    let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "bakery" } });
    let from = ["Profile", "ReleaseBinding", "RegistryBinding"]
        .map(|it| json!({ "group": solar_api::GROUP, "kind": it, "namespace": "bakery" }));
    let grant =
        json!({ "from": from, "to": [{ "group": solar_api::GROUP, "kind": "Target" }], "limits": {} });
    git.sim.server.install(namespace).unwrap();
    git.sim.server.install(object("ReferenceGrant", "fleet", "bakery", grant)).unwrap();
    (git.set.namespace, git.files) = ("bakery".into(), BTreeMap::new());
    for (kind, name) in [("Component", "web"), ("ComponentVersion", "web-1")] {
        let spec = git.sim.server.get_object(kind, "fleet", name).unwrap()["spec"].take();
        git.add(kind, name, spec);
    }
    git.release("api");
}

#[test]
fn a_changed_target_answers_for_the_workloads_of_a_team_that_cannot_be_read() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        let platform = (git.set.namespace.clone(), git.files.clone());
        continue_as_bakery(&mut git);
        git.spec("api", json!({ "overrides": [only_in("x", broken(2))] })).merge(0, "2 current").await;
        (git.set.namespace, git.files) = platform;
        hide(&git, "bakery");

        git.spec("r-1", json!({ "userdata": { "floor": 2 } }))
            .merge(0, "Targets: succeeded (1 confirmed)")
            .await;
        git.edit("r-1", &moved_to("x")).merge(1, "out of memory").await;
        git.files.remove("r-1");
        git.merge(0, "uninstalls nothing").await;
    });
}

#[test]
fn a_shared_object_is_not_confirmed_while_a_namespace_that_uses_it_is_unreadable() {
    for (from, kind, name, edit) in [
        ("Target", "Registry", "shared", json!({ "targetPullSecretName": "other" })),
        ("Release", "ComponentVersion", "web-9", json!({ "tag": "9.9.9" })),
    ] {
        on_paused_time(move || async move {
            let mut git = Pipeline::new(TWO, json!({})).await;
            let grant = grant(from, "bakery", kind);
            git.sim.server.install(object("ReferenceGrant", "fleet", "team", grant)).unwrap();
            let spec = git.sim.server.objects(kind).next().unwrap()["spec"].take();
            hide(&git, "bakery");
            git.add(kind, name, spec).merge(3, "in namespace bakery").await;
            git.spec(name, edit).merge(3, "in namespace bakery").await;
        });
    }
}

/// Has `web` on two Targets, and continues with a set in `platform` that has the Registry of its chart.
async fn with_registry_in_platform() -> Pipeline {
    let mut git = Pipeline::new(TWO, json!({})).await;
    (git.set.namespace, git.files) = ("platform".into(), BTreeMap::new());
    let registry = json!({ "hostname": "ghcr.io", "targetPullSecretName": "one" });
    git.add("Registry", "ghcr", registry).merge(0, "No workload is affected").await;
    git
}

#[test]
fn pull_settings_are_followed_into_the_namespace_of_their_targets() {
    for targets in [json!({ "targetRef": { "name": "c-1", "namespace": "fleet" } }), ring("c")] {
        on_paused_time(|| async {
            let mut git = with_registry_in_platform().await;
            for (from, team) in [("RegistryBinding", "platform"), ("Profile", "bakery")] {
                git.sim
                    .server
                    .install(object("ReferenceGrant", "fleet", team, grant(from, team, "Target")))
                    .unwrap();
            }
            git.add("RegistryBinding", "pull", targets)
                .spec("pull", json!({ "registryRef": { "name": "ghcr" } }));
            let mut runs = vec![git.merge(0, "Targets: succeeded (2 confirmed)").await];
            let other = json!({ "targetPullSecretName": "two" });
            runs.push(git.spec("ghcr", other).merge(0, "Targets: succeeded (2 confirmed)").await);
            let expect_doubts = async |git: &Pipeline, runs: &[Which]| {
                hide(git, "fleet");
                for run in runs {
                    git.expect(run, 3, "in namespace fleet").await;
                }
                git.sim.server.set_faults(FaultPlan::new());
            };
            expect_doubts(&git, &runs).await;

            git.files.remove("pull");
            let run = git.apply().await;
            pass(Duration::from_mins(10)).await;
            git.expect(&run, 0, "Targets: succeeded (2 confirmed)").await;
            expect_doubts(&git, &[run]).await;
        });
    }
}

#[test]
fn a_grant_or_a_label_that_brings_pull_settings_from_another_namespace_is_followed() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        for (kind, name, spec) in pull_settings("ghcr.io", ring("c")) {
            git.sim.server.install(object(kind, "platform", name, spec)).unwrap();
        }
        git.add("ReferenceGrant", "pull", grant("RegistryBinding", "platform", "Target"));
        git.merge(0, "Targets: succeeded (2 confirmed)").await;
        git.edit("r-1", &moved_to("c")).merge(0, "Targets: succeeded (1 confirmed)").await;
    });
}

#[test]
fn a_change_of_another_kind_follows_the_whole_set() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        git.spec("web", broken(2)).merge(1, "out of memory").await;
        pass(Duration::from_secs(5)).await;
        for (kind, name, spec) in pull_settings("quay.example", ring("c")) {
            git.sim.server.install(object(kind, "platform", name, spec)).unwrap();
        }
        git.add("ReferenceGrant", "pull", grant("RegistryBinding", "platform", "Target"));
        git.merge(1, "began before this commit").await;
    });
}

#[test]
fn a_team_confirms_its_own_pull_settings_without_reading_other_namespaces() {
    for (unreadable, code, said) in [("fleet", 3, "in namespace fleet"), ("garage", 0, "2 current")] {
        on_paused_time(move || async move {
            let mut git = Pipeline::new(TWO, json!({})).await;
            let other = object("ReferenceGrant", "fleet", "garage", grant("Profile", "garage", "Target"));
            git.sim.server.install(other).unwrap();
            hide(&git, unreadable);
            continue_as_bakery(&mut git);
            for (kind, name, spec) in pull_settings("ghcr.io", json!({ "targetSelector": {} })) {
                git.add(kind, name, spec);
            }
            git.merge(0, "bakery/api: succeeded").await;
            // The status of an unchanged Release may be older than the commit.
            git.spec("apps", json!({ "targetPullSecretName": "two" })).merge(code, said).await;
        });
    }
}
