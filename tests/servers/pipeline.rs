//! What users see of the pipeline, the same on both API servers.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use solar_api::RenderArtifact;
use solar_controller::adapters::clock::Clock;
use solar_controller::adapters::kubernetes::Api;
use solar_core::naming::object::ObjectName;
use test_support::program::{Log, Program};
use test_support::test_cluster::{NAMESPACES, ServerKind, TestCluster, is_ready, name};

use crate::servers::idle::is_idle;

/// The kinds that users delete, in an order in which no finalizer blocks the deletion.
const USERS: [&str; 7] = [
    "profiles",
    "releasebindings",
    "registrybindings",
    "targets",
    "releases",
    "componentversions",
    "components",
];
/// The kinds that the controller creates.
const MADE: [&str; 3] = ["rendertasks", "renderbindings", "renderartifacts"];

/// A cluster with a controller that has made all Targets ready.
fn ready(kind: ServerKind, case: &str) -> Option<(TestCluster, Program)> {
    let cluster = TestCluster::new(kind, case)?;
    cluster.install_examples();
    bind_profiles(&cluster);
    let program = cluster.run("run", &[]);
    until_settled(&cluster, &program.log);
    Some((cluster, program))
}

/// Creates the bindings of the Profile first. Otherwise a Target may become ready without them, and then get a second chart.
pub fn bind_profiles(cluster: &TestCluster) {
    let is_bound = || {
        let bindings = cluster.list("releasebindings");
        bindings.iter().filter(|it| it["spec"]["releaseRef"]["name"] == "probe").count() == 2
    };
    if is_bound() {
        return;
    }
    let mut program = cluster.run("profiles", &["--controllers", "Profile"]);
    cluster.until("the Profile has bound both its Targets", Some(&program.log), is_bound);
    program.signal(test_bed::Signal::TERM);
    assert_eq!(cluster.exit_code(&mut program), Some(0));
}

/// Waits until all Targets are ready and every cleanup is done.
pub fn until_settled(cluster: &TestCluster, log: &Log) {
    cluster.until(
        "all Targets are ready, and the registry has exactly the charts of the artifacts",
        Some(log),
        || {
            bindings_are_decided(cluster)
                && cluster.all_ready()
                && replaced_charts_are_gone(cluster)
                && cluster.registry_matches_artifacts()
        },
    );
}

/// Whether the Targets have seen all their bindings. A Target can be ready before the Profile `probe` has bound it.
fn bindings_are_decided(cluster: &TestCluster) -> bool {
    let (targets, profiles) = (cluster.list("targets"), cluster.list("profiles"));
    let is_selected = |target: &&Value| target["metadata"]["labels"]["ring"] == "edge";
    let selected = targets.iter().filter(is_selected).count();
    let has_target =
        |binding: &&Value| targets.iter().any(|it| binding["spec"]["targetRef"]["name"] == name(it));
    let is_decided = |binding: &Value| {
        binding["status"]["conditions"].as_array().into_iter().flatten().any(|it| it["type"] == "Accepted")
    };
    profiles.iter().filter(|it| name(it) == "probe").all(|it| it["status"]["matchedTargets"] == selected)
        && cluster.list("releasebindings").iter().filter(has_target).all(is_decided)
}

/// Whether each Target has only one bootstrap chart. The earlier one is deleted after the Target has become ready.
fn replaced_charts_are_gone(cluster: &TestCluster) -> bool {
    cluster.tags().iter().filter(|tag| tag.contains("/bootstrap-")).count() <= cluster.list("targets").len()
}

/// Changes a value of a Release.
pub fn touch(cluster: &TestCluster, release: &str, replicas: u64) {
    let patch = json!({ "spec": { "values": { "replicaCount": replicas } } });
    cluster.patch(&cluster.fleet(&format!("releases/{release}")), &patch);
}

/// Deletes everything that users created, and waits until the rest is gone, too.
pub fn delete_everything(cluster: &TestCluster, log: &Log) {
    for plural in USERS {
        cluster.delete_all(plural);
    }
    cluster.until("everything is gone", Some(log), || {
        USERS.iter().chain(&MADE).all(|plural| cluster.list(plural).is_empty())
    });
    let held = || -> Vec<Value> {
        let crds = solar_api::crds().into_iter().map(|crd| crd.spec.names.plural);
        let paths = crds.flat_map(|plural| NAMESPACES.map(|namespace| cluster.solar(namespace, &plural)));
        let lists = paths.map(|path| cluster.get(&path).unwrap());
        let objects = lists.flat_map(|list| list["items"].as_array().cloned().unwrap());
        objects.filter(|it| !it["metadata"]["finalizers"].is_null()).collect()
    };
    cluster.until("the remaining objects lose their finalizers", Some(log), || held().is_empty());
    assert_eq!(cluster.tags(), BTreeSet::new());
}

pub fn targets_become_ready_and_then_no_requests_follow(kind: ServerKind) {
    let Some((cluster, program)) = ready(kind, "silent") else { return };
    assert!(cluster.writes("run") > 0);
    cluster.until("the process is idle", Some(&program.log), || is_idle(&cluster, &program, 0));
    let (idle_since, pushes) = (Clock::machine().wall_exact(), cluster.store.log().len());
    // The time in which the process is observed.
    cluster.pause(Duration::from_secs(3));
    // The audit log may show a request late, so the time of its arrival counts.
    let mut later = cluster.requests("run");
    later.retain(|request| request.received > idle_since);
    assert!(later.is_empty(), "{later:?}");
    assert_eq!(cluster.store.log().len(), pushes);
}

pub fn changed_values_reach_only_targets_with_that_release(kind: ServerKind) {
    let Some((cluster, program)) = ready(kind, "changed") else { return };
    let (tags, artifacts) = (cluster.tags(), cluster.artifacts());
    touch(&cluster, "web-next", 5);
    cluster.until("both Targets have a new bootstrap chart", Some(&program.log), || {
        cluster.is_ready_with_version("staging", 2) && cluster.is_ready_with_version("lab", 2)
    });
    until_settled(&cluster, &program.log);
    let versions = cluster
        .list("targets")
        .into_iter()
        .map(|it| (name(&it).to_owned(), it["status"]["bootstrapVersion"].as_i64().unwrap()));
    let versions: Vec<_> = versions.collect();
    let expected = [("edge-1", 1), ("edge-2", 1), ("lab", 2), ("staging", 2)];
    assert_eq!(versions, expected.map(|(name, version)| (name.to_owned(), version)));
    cluster.until("the replaced charts are gone", Some(&program.log), || {
        cluster.tags().len() == tags.len() && cluster.registry_matches_artifacts()
    });
    // Three tags are new: one release chart and two bootstrap charts.
    assert_eq!(cluster.tags().difference(&tags).count(), 3);
    let kept = cluster.artifacts().into_iter().filter(|(tag, _)| tags.contains(tag));
    assert!(kept.into_iter().all(|(tag, digest)| artifacts[&tag] == digest), "a tag was moved");
}

pub fn deleting_everything_leaves_no_objects_and_no_tags(kind: ServerKind) {
    let Some((cluster, program)) = ready(kind, "nothing") else { return };
    assert!(!cluster.tags().is_empty());
    delete_everything(&cluster, &program.log);
}

pub fn deleting_the_crds_finishes_and_keeps_all_tags(kind: ServerKind) {
    let Some(cluster) = TestCluster::without_crds(kind, "crds") else { return };
    cluster.install_crds();
    cluster.install_examples();
    let program = cluster.run("run", &[]);
    until_settled(&cluster, &program.log);
    let tags = cluster.tags();
    let names = solar_api::crds().into_iter().filter_map(|crd| crd.metadata.name);
    let paths: Vec<_> =
        names.map(|name| format!("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{name}")).collect();
    for path in &paths {
        cluster.delete(path, "Background");
    }
    cluster.until("the CRDs are gone", Some(&program.log), || paths.iter().all(|path| cluster.is_gone(path)));
    assert_eq!(cluster.tags(), tags);
}

/// The controller recognizes the refusal for a CRD by its text, which a new version of Kubernetes could change.
pub fn a_dry_run_shows_that_a_namespace_or_a_crd_is_being_deleted(kind: ServerKind) {
    let Some(cluster) = TestCluster::without_crds(kind, "closed") else { return };
    cluster.install_crds_of(|kind| kind == "RenderArtifact");
    cluster.install_namespaces();
    let spec =
        json!({ "baseURL": "registry.example", "repository": "web", "tag": "v1", "renderTaskRef": "web" });
    let artifact = |name: &str| RenderArtifact::new(name, serde_json::from_value(spec.clone()).unwrap());
    // Its finalizer keeps the namespace and the CRD.
    let mut kept = artifact("kept");
    kept.metadata.finalizers = Some(vec!["example.com/kept".into()]);
    for namespace in NAMESPACES {
        cluster.ensure(&cluster.solar(namespace, "renderartifacts"), &json!(kept));
    }
    let api = Api::new(cluster.client.clone());
    let answers = |namespace: &str| {
        ["kept", "absent"].map(|name| {
            let at = ObjectName::new(cluster.namespace(namespace), name);
            cluster.runtime.block_on(api.is_closed_to(&at, &artifact(name))).ok()
        })
    };
    let (open, closed) = ([Some(false); 2], [Some(true); 2]);
    assert_eq!(answers("fleet"), open);
    assert!(cluster.is_gone(&cluster.fleet("renderartifacts/absent")));

    cluster.delete(&fleet_path(&cluster), "Background");
    cluster.until("the namespace is closed", None, || answers("fleet") == closed);
    assert_eq!(answers("platform"), open);

    let offers_create = || {
        let served = cluster.runtime.block_on(api.served_with::<RenderArtifact>()).unwrap();
        served
            .iter()
            .find(|it| it.name == "renderartifacts")
            .map(|it| it.verbs.contains(&"create".to_owned()))
    };
    cluster.until("discovery lists the CRD", None, || offers_create() == Some(true));
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    cluster.delete(&format!("{crds}/renderartifacts.solar.opendefense.cloud"), "Background");
    cluster.until("the CRD is closed", None, || answers("platform") == closed);
    cluster.until("discovery shows that, too", None, || offers_create() == Some(false));
}

/// The names of the objects of a kind whose controller is `owner`.
fn owned(cluster: &TestCluster, plural: &str, owner: &Value) -> Vec<String> {
    let objects = cluster.list(plural).into_iter().filter(|it| {
        it["metadata"]["ownerReferences"].as_array().is_some_and(|owners| {
            owners.iter().any(|it| it["uid"] == owner["metadata"]["uid"] && it["controller"] == true)
        })
    });
    objects.map(|it| name(&it).to_owned()).collect()
}

/// The API paths of a Target's tasks and bindings; there must be some of each.
fn paths_of_owned(cluster: &TestCluster, target: &Value) -> Vec<String> {
    let paths = |plural: &str| {
        let names = owned(cluster, plural, target);
        assert!(!names.is_empty(), "no {plural} of {target}");
        names.iter().map(|name| cluster.fleet(&format!("{plural}/{name}"))).collect::<Vec<_>>()
    };
    ["rendertasks", "renderbindings"].into_iter().flat_map(paths).collect()
}

pub fn foreground_and_background_deletion_delete_owned_objects(kind: ServerKind) {
    let Some((cluster, mut program)) = ready(kind, "owners") else { return };
    for (target, propagation) in [("edge-1", "Foreground"), ("lab", "Background")] {
        let path = cluster.fleet(&format!("targets/{target}"));
        let object = cluster.get(&path).unwrap();
        let paths = paths_of_owned(&cluster, &object);
        cluster.delete(&path, propagation);
        cluster.until("the Target is gone with everything that it owned", Some(&program.log), || {
            // Artifacts have no owner. Each is deleted with its tag when its last binding is gone.
            let tagged = || cluster.tags().iter().any(|tag| tag.contains(target));
            cluster.is_gone(&path)
                && paths.iter().all(|path| cluster.is_gone(path))
                && !tagged()
                && cluster.registry_matches_artifacts()
        });
        assert!(cluster.all_ready());
    }

    // The controller deletes these objects before it removes the Target's finalizer. Without a controller,
    // the garbage collector deletes them.
    program.signal(test_bed::Signal::TERM);
    cluster.exit_code(&mut program);
    let path = cluster.fleet("targets/staging");
    let paths = paths_of_owned(&cluster, &cluster.get(&path).unwrap());
    let tags = cluster.tags();
    cluster.patch(&path, &json!({ "metadata": { "finalizers": null } }));
    cluster.delete(&path, "Background");
    cluster.until("the garbage collector has deleted everything", None, || {
        cluster.is_gone(&path) && paths.iter().all(|path| cluster.is_gone(path))
    });
    assert_eq!(cluster.tags(), tags);
    let program = cluster.run("next", &[]);
    cluster.until("the tags are gone, too", Some(&program.log), || {
        !cluster.tags().iter().any(|tag| tag.contains("staging")) && cluster.registry_matches_artifacts()
    });
    assert!(cluster.all_ready());

    let path = cluster.fleet("profiles/probe");
    let bindings = owned(&cluster, "releasebindings", &cluster.get(&path).unwrap());
    assert_eq!(bindings.len(), 1, "the binding of edge-2");
    cluster.delete(&path, "Foreground");
    cluster.until(
        "the Profile and its binding are gone, and the Target is ready without the release",
        Some(&program.log),
        || {
            cluster.is_gone(&path)
                && cluster.is_gone(&cluster.fleet(&format!("releasebindings/{}", bindings[0])))
                && cluster.is_ready_with_version("edge-2", 2)
                && cluster.registry_matches_artifacts()
        },
    );
}

fn fleet_path(cluster: &TestCluster) -> String {
    format!("/api/v1/namespaces/{}", cluster.namespace("fleet"))
}

pub fn deleting_a_namespace_finishes_and_keeps_all_tags(kind: ServerKind) {
    let Some((cluster, program)) = ready(kind, "whole") else { return };
    let tags = cluster.tags();
    assert!(!tags.is_empty());
    cluster.delete(&fleet_path(&cluster), "Background");
    cluster.until("the namespace is gone", Some(&program.log), || cluster.is_gone(&fleet_path(&cluster)));
    assert_eq!(cluster.tags(), tags);
}

pub fn a_namespace_is_deleted_without_its_secret_after_a_restart(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "secret") else { return };
    let (fleet, platform) = (cluster.namespace("fleet"), cluster.namespace("platform"));
    // The Registry and its Secret are also in this namespace, and the Targets use them.
    for (collection, mut object) in cluster.examples() {
        cluster.ensure(&collection, &object);
        if ["Registry", "Secret"].contains(&object["kind"].as_str().unwrap()) {
            object["metadata"]["namespace"] = json!(fleet);
            cluster.ensure(&collection.replace(&platform, &fleet), &object);
        }
    }
    for target in cluster.list("targets") {
        let patch = json!({ "spec": { "renderRegistryRef": { "name": "charts", "namespace": fleet } } });
        cluster.patch(&cluster.fleet(&format!("targets/{}", name(&target))), &patch);
    }
    let mut program = cluster.run("run", &[]);
    until_settled(&cluster, &program.log);
    let tags = cluster.tags();
    assert!(cluster.list("targets").iter().all(is_ready) && !tags.is_empty());
    // This process remembers the Secret.
    program.signal(test_bed::Signal::TERM);
    cluster.exit_code(&mut program);
    cluster.delete(&format!("{}/secrets/charts-push", fleet_path(&cluster)), "Background");
    cluster.delete(&fleet_path(&cluster), "Background");
    let program = cluster.run("again", &[]);
    cluster.until("the namespace is gone", Some(&program.log), || cluster.is_gone(&fleet_path(&cluster)));
    assert_eq!(cluster.tags(), tags);
}
