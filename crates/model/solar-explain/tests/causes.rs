//! From objects to causes.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use solar_api as api;
use solar_core::component_version::CachedComponentVersion;
use solar_core::naming::object::ObjectName;
use solar_core::registry::CachedRegistry;
use solar_core::release::CachedRelease;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::render_artifact::CachedRenderArtifact;
use solar_core::render_task::CachedRenderTask;
use solar_core::store::cache::Cache;
use solar_core::target_report::CachedReport;
use solar_core::targets::CachedTarget;
use solar_explain::{Facts, Object, Snapshot, Unwritten, advice, explain};

/// Returns an object of the namespace `fleet`. Each condition is a type, a status, a reason and a message.
fn object(kind: &str, name: &str, spec: Value, conditions: &[[&str; 4]]) -> Value {
    let conditions = conditions.iter().map(|[type_, status, reason, message]| {
        let since = "2026-01-01T12:00:00Z";
        json!({ "type": type_, "status": status, "reason": reason, "message": message, "lastTransitionTime": since })
    });
    json!({
        "kind": kind,
        "metadata": { "namespace": "fleet", "name": name, "uid": name, "resourceVersion": "7" },
        "spec": spec,
        "status": { "observedGeneration": 0, "conditions": conditions.collect::<Vec<_>>() },
    })
}

fn target(reason: &str, message: &str) -> Value {
    let spec = json!({ "renderRegistryRef": { "name": "charts" } });
    object(
        "Target",
        "edge",
        spec,
        &[["Ready", if reason == "Ready" { "True" } else { "False" }, reason, message]],
    )
}

fn unresolved(reason: &str) -> Value {
    let spec = json!({ "renderRegistryRef": { "name": "charts", "namespace": "infra" } });
    object("Target", "edge", spec, &["RegistryResolved", "Ready"].map(|type_| [type_, "False", reason, ""]))
}

fn task(name: &str, failure: Option<&str>) -> Value {
    let spec = json!({
        "type": "release", "ownerKind": "Target", "ownerNamespace": "fleet", "ownerName": "edge",
        "baseURL": "r.example.com", "repository": "web", "tag": name, "registryRef": { "name": "charts" },
    });
    object(
        "RenderTask",
        name,
        spec,
        failure.map(|message| ["JobFailed", "True", "JobFailed", message]).as_slice(),
    )
}

/// Adds `status.cause`: a type, and then a host, or a kind and a name.
fn with(mut object: Value, cause: &str) -> Value {
    object["status"]["cause"] = match *cause.split(' ').collect::<Vec<_>>() {
        [type_, kind, name] => {
            json!({ "type": type_, "kind": kind, "namespace": "fleet", "name": name, "host": "r.example.com" })
        }
        [type_, host] => json!({ "type": type_, "host": host }),
        _ => Value::Null,
    };
    object
}

fn failed(cause: &str) -> Vec<Value> {
    vec![
        with(target("ReleaseFailed", ""), "Object RenderTask failed"),
        task("a-running", None),
        task("a-outdated", Some("an old error")),
        with(task("failed", Some("push at r.example.com: check Secret fleet/charts")), cause),
    ]
}

fn cleanup(reason: &str, cause: &str) -> Vec<Value> {
    let spec = json!({
        "baseURL": "r.example.com", "repository": "web", "tag": "v1", "renderTaskRef": "task",
        "registryRef": { "name": "charts" },
    });
    let artifact = object("RenderArtifact", "old", spec, &[["OCICleanup", "False", reason, ""]]);
    vec![with(target("Pending", ""), "Object RenderArtifact old"), with(artifact, cause)]
}

fn binding() -> Value {
    let spec = json!({ "targetRef": { "name": "edge" }, "releaseRef": { "name": "web" } });
    object("ReleaseBinding", "bound", spec, &[["Ready", "Unknown", "MissingDependencies", ""]])
}

fn release(reason: &str, namespace: &str) -> Value {
    let spec = json!({ "componentVersionRef": { "name": "web-1", "namespace": namespace } });
    object("Release", "web", spec, &[["Ready", "False", reason, ""]])
}

fn deleted(mut object: Value, finalizer: &str) -> Value {
    object["metadata"]["deletionTimestamp"] = "2026-01-01T12:00:00Z".into();
    object["metadata"]["finalizers"] = json!([finalizer]);
    object
}

/// Returns the kinds on the path from the first object, and the subject.
fn explained(objects: &[Value], unwritten: &BTreeMap<Object, Unwritten>) -> String {
    let mut cache = Cache::default();
    let registry = json!({ "hostname": "r.example.com", "solarSecretRef": { "name": "charts" } });
    for object in [object("Registry", "charts", registry, &[])].iter().chain(objects) {
        macro_rules! insert {
            ($($kind:ident as $cached:ty),*) => {
                match object["kind"].as_str().unwrap() {
                    $(stringify!($kind) => {
                        cache.insert(<$cached>::from(&serde_json::from_value::<api::$kind>(object.clone()).unwrap()));
                    })*
                    kind => panic!("{kind}"),
                }
            };
        }
        insert!(
            Target as CachedTarget,
            Registry as CachedRegistry,
            Release as CachedRelease,
            ReleaseBinding as CachedReleaseBinding,
            RenderTask as CachedRenderTask,
            RenderArtifact as CachedRenderArtifact
        );
    }
    let kind = ["Target", "Registry", "ReleaseBinding"]
        .into_iter()
        .find(|kind| objects[0]["kind"] == *kind)
        .unwrap();
    let first =
        Object::new(kind, &ObjectName::new("fleet", objects[0]["metadata"]["name"].as_str().unwrap()));
    let Some(found) = explain(Facts { cache: &cache, is_missing: &|_| true, unwritten }, &first) else {
        return "fine".to_owned();
    };
    let path: Vec<_> = found.path.iter().map(|step| step.object.kind).collect();
    format!("{} {} {}", path.join(" "), if found.is_broken() { "fails:" } else { "waits:" }, found.subject())
}

#[test]
fn every_problem_is_followed_to_what_has_to_change() {
    let refused = "Secret Secret charts";
    let registry = json!({ "hostname": "r.example.com", "solarSecretRef": { "name": "charts" } });
    let login = object("Registry", "charts", registry, &[["Ready", "False", "LoginFailed", ""]]);
    let login = with(login, refused);
    let (hold, own) = ("backup.example.com/hold", "solar.opendefense.cloud/target-finalizer");
    let missing = || target("MissingDependencies", "");
    for (objects, expected) in [
        (vec![target("Ready", ""), task("failed", Some("an old error"))], "fine"),
        (vec![target("Suspended", "")], "Target waits: Target fleet/edge"),
        (
            vec![with(target("Pending", ""), "Object RenderTask a"), task("a", None), task("b", Some("old"))],
            "Target RenderTask waits: RenderTask fleet/a",
        ),
        (failed(""), "Target RenderTask fails: RenderTask fleet/failed"),
        (failed("Later r.example.com"), "Target RenderTask fails: RenderTask fleet/failed"),
        (failed("Host r.example.com"), "Target RenderTask fails: registry host r.example.com"),
        (failed(refused), "Target RenderTask fails: Secret fleet/charts"),
        (vec![with(target("Failed", ""), refused)], "Target fails: Secret fleet/charts"),
        (
            vec![target("Failed", "r.example.com: Secret fleet/charts: exceeded quota: q")],
            "Target fails: Target fleet/edge",
        ),
        (
            vec![with(
                target("MissingRegistryBinding", "host r.example.com"),
                "NoRegistryBinding Release web",
            )],
            "Target fails: RegistryBinding for r.example.com",
        ),
        (cleanup("AuthFailed", ""), "Target RenderArtifact fails: RenderArtifact fleet/old"),
        (vec![login], "Registry fails: Secret fleet/charts"),
        (cleanup("DeleteFailed", ""), "Target RenderArtifact fails: registry host r.example.com"),
        (cleanup("DeleteFailed", refused), "Target RenderArtifact fails: Secret fleet/charts"),
        (vec![with(target("Failed", ""), "Quota ResourceQuota q")], "Target fails: ResourceQuota fleet/q"),
        (vec![unresolved("NotFound")], "Target fails: Registry infra/charts"),
        (vec![unresolved("NotGranted")], "Target fails: ReferenceGrant in namespace infra"),
        (vec![missing(), binding()], "Target ReleaseBinding fails: Release fleet/web"),
        (
            vec![missing(), binding(), release("NotFound", "fleet")],
            "Target Release fails: ComponentVersion fleet/web-1",
        ),
        (
            vec![binding(), missing(), release("NotFound", "fleet")],
            "ReleaseBinding Release fails: ComponentVersion fleet/web-1",
        ),
        (
            vec![missing(), binding(), release("NotGranted", "shop")],
            "Target Release fails: ReferenceGrant in namespace shop",
        ),
        (
            vec![
                with(target("HeldBack", ""), "Object Release web"),
                binding(),
                release("Progressing", "fleet"),
            ],
            "Target Release fails: Release fleet/web",
        ),
        (
            vec![with(target("AllReleaseBindingsFiltered", ""), "Object ReleaseBinding bound"), binding()],
            "Target ReleaseBinding fails: ReleaseBinding fleet/bound",
        ),
        (vec![deleted(target("Ready", ""), own)], "Target waits: Target fleet/edge"),
        (vec![deleted(target("Ready", ""), hold)], "Target fails: finalizer backup.example.com/hold"),
        (
            vec![deleted(target("Ready", ""), own), task("a", None), deleted(task("b", None), hold)],
            "Target RenderTask fails: finalizer backup.example.com/hold",
        ),
    ] {
        assert_eq!(explained(&objects, &BTreeMap::new()), expected, "{objects:#?}");
    }
}

#[test]
fn a_refused_status_is_the_cause_until_the_object_changes() {
    for (version, expected) in [("7", "Target fails: status updates of kind Target"), ("6", "fine")] {
        let refused = Unwritten { resource_version: version.into(), message: "forbidden".to_owned() };
        let unwritten = BTreeMap::from([(Object::new("Target", &ObjectName::new("fleet", "edge")), refused)]);
        assert_eq!(explained(&[target("Ready", "")], &unwritten), expected);
    }
}

#[test]
fn the_advice_for_a_silent_cluster_follows_the_problem_of_its_report() {
    for (problem, expected) in [
        (None, "Check the agent"),
        (Some("OtherTarget"), "Let the cluster pull"),
        (Some("SeveralClusters"), "Give each cluster"),
    ] {
        let conditions = [["Ready", "True", "Ready", ""], ["Installed", "Unknown", "Silent", ""]];
        let target =
            object("Target", "edge", json!({ "renderRegistryRef": { "name": "charts" } }), &conditions);
        let problem = problem.map(|reason| ["Problem", "True", reason, ""]);
        let report = object("TargetReport", "edge", json!({}), problem.as_slice());
        let mut cache = Cache::default();
        cache.insert(CachedTarget::from(&serde_json::from_value::<api::Target>(target).unwrap()));
        cache.insert(CachedReport::from(&serde_json::from_value::<api::TargetReport>(report).unwrap()));
        let facts = Facts { cache: &cache, is_missing: &|_| true, unwritten: &BTreeMap::new() };
        let found = explain(facts, &Object::new("Target", &ObjectName::new("fleet", "edge"))).unwrap();
        assert!(advice::of(&found).fix.starts_with(expected), "{found:?}");
    }
}

#[test]
fn only_a_release_that_is_held_after_a_restore_is_to_be_accepted() {
    for (reason, expected) in [
        ("Restored", "solar-controller accept-restore fleet/web"),
        ("Faulty", "kubectl describe release web -n fleet"),
    ] {
        let conditions = [["Ready", "False", "HeldBack", "It is held"]];
        let mut target =
            object("Target", "edge", json!({ "renderRegistryRef": { "name": "charts" } }), &conditions);
        target["status"]["held"] = json!([{ "release": "fleet/web", "reason": reason }]);
        let release = object("Release", "web", json!({ "componentVersionRef": { "name": "web-1" } }), &[]);
        let mut cache = Cache::default();
        cache.insert(CachedTarget::from(&serde_json::from_value::<api::Target>(target).unwrap()));
        cache.insert(CachedRelease::from(&serde_json::from_value::<api::Release>(release).unwrap()));
        let facts = Facts { cache: &cache, is_missing: &|_| false, unwritten: &BTreeMap::new() };
        let found = explain(facts, &Object::new("Target", &ObjectName::new("fleet", "edge"))).unwrap();
        assert_eq!(advice::in_cache(&cache, &found).command, expected, "{found:?}");
    }
}

#[test]
fn the_command_for_a_rollout_follows_from_its_status() {
    for (reason, withdrawn, is_as_committed, expected) in [
        ("AwaitingApproval", "r0", Some(true), "approve fleet/web --revision r1"),
        ("OutsideWindow", "r0", None, "status fleet/web"),
        ("Paused", "r0", None, "resume fleet/web"),
        ("Paused", "r0", Some(true), "status fleet/web"),
        ("Paused", "r1", None, "status fleet/web"),
    ] {
        let spec = json!({ "componentVersionRef": { "name": "web-1" }, "rollout": {} });
        let mut release = object(
            "Release",
            "web",
            spec,
            &["RolledOut", "Ready"].map(|it| [it, "False", reason, "It waits"]),
        );
        release["status"]["rollout"] = json!({ "phase": "Staged", "revision": "r1", "stable": "r0", "releaseUID": "web", "withdrawn": [{ "revision": withdrawn }] });
        let mut cache = Cache::default();
        let mut release = CachedRelease::from(&serde_json::from_value::<api::Release>(release).unwrap());
        release.is_as_committed = is_as_committed;
        cache.insert(release);
        let facts = Facts { cache: &cache, is_missing: &|_| false, unwritten: &BTreeMap::new() };
        let found = explain(facts, &Object::new("Release", &ObjectName::new("fleet", "web"))).unwrap();
        assert_eq!(advice::in_cache(&cache, &found).command, format!("solar-controller rollout {expected}"));
    }
}

#[test]
fn a_cluster_that_verifies_and_cannot_fetch_its_bootstrap_chart_gets_advice_on_signatures() {
    for (verifies, state, expected) in [
        (true, "FetchFailed", "If Flux refuses the signature"),
        (false, "FetchFailed", "Correct the Release"),
        (true, "Failed", "Correct the Release"),
    ] {
        let conditions = [["Ready", "True", "Ready", ""], ["Installed", "False", "Failed", ""]];
        let target =
            object("Target", "edge", json!({ "renderRegistryRef": { "name": "charts" } }), &conditions);
        let bootstrap = json!({ "name": "bootstrap", "state": state });
        let spec =
            json!({ "observedAt": "2026-01-01T12:00:00Z", "verifies": verifies, "bootstrap": bootstrap });
        let report = object("TargetReport", "edge", spec, &[]);
        let mut cache = Cache::default();
        cache.insert(CachedTarget::from(&serde_json::from_value::<api::Target>(target).unwrap()));
        cache.insert(CachedReport::from(&serde_json::from_value::<api::TargetReport>(report).unwrap()));
        let facts = Facts { cache: &cache, is_missing: &|_| true, unwritten: &BTreeMap::new() };
        let found = explain(facts, &Object::new("Target", &ObjectName::new("fleet", "edge"))).unwrap();
        assert!(advice::of(&found).fix.starts_with(expected), "{found:?}");
    }
}

#[test]
fn the_lost_copy_of_a_version_in_use_is_an_obstacle() {
    let mut snapshot = Snapshot::default();
    let ready = ["Ready", "True", "Ready", ""];
    for name in ["web-1", "unused"] {
        let spec = json!({
            "componentRef": { "name": "web" },
            "tag": "1",
            "resources": { "chart": { "repository": "r.example/web", "tag": "1.0.0" } },
            "entrypoint": { "type": "helm", "resourceName": "chart" },
        });
        let version =
            object("ComponentVersion", name, spec, &[ready, ["ChartAvailable", "False", "CopyLost", ""]]);
        let version: api::ComponentVersion = serde_json::from_value(version).unwrap();
        snapshot.cache.insert(CachedComponentVersion::from(&version));
    }
    let release = object("Release", "web", json!({ "componentVersionRef": { "name": "web-1" } }), &[ready]);
    snapshot.cache.insert(CachedRelease::from(&serde_json::from_value::<api::Release>(release).unwrap()));
    let subjects: Vec<_> = snapshot.obstacles().iter().map(solar_explain::Explanation::subject).collect();
    assert_eq!(subjects, ["ComponentVersion fleet/web-1"]);
}

#[test]
fn targets_with_another_revision_are_behind_once_the_rollout_is_complete() {
    for (phase, other, expected) in
        [("Complete", "r0", vec![2]), ("Complete", "r1", vec![]), ("Staged", "r0", vec![])]
    {
        let spec = json!({ "componentVersionRef": { "name": "web-1" }, "rollout": {} });
        let mut release = object("Release", "web", spec, &[]);
        let revisions = json!([{ "revision": "r1", "targets": 5 }, { "revision": other, "targets": 2 }]);
        release["status"]["rollout"] =
            json!({ "phase": phase, "revision": "r1", "stable": "r1", "revisions": revisions });
        let mut cache = Cache::default();
        cache.insert(CachedRelease::from(&serde_json::from_value::<api::Release>(release).unwrap()));
        let counts: Vec<_> = solar_explain::releases::behind(&cache).iter().map(|it| it.targets).collect();
        assert_eq!(counts, expected, "{phase} {other}");
    }
}

#[test]
fn only_the_targets_of_a_release_count_for_its_unchecked_pods() {
    let mut snapshot = Snapshot::default();
    let bound: api::ReleaseBinding = serde_json::from_value(binding()).unwrap();
    snapshot.cache.insert(CachedReleaseBinding::from(&bound));
    for name in ["edge", "unbound"] {
        let spec = json!({ "observedAt": "2026-01-01T12:00:00Z", "withoutPods": true });
        let report: api::TargetReport =
            serde_json::from_value(object("TargetReport", name, spec, &[])).unwrap();
        snapshot.cache.insert(CachedReport::from(&report));
    }
    for (release, expected) in [("web", 1), ("other", 0)] {
        assert_eq!(snapshot.without_pods_for(&ObjectName::new("fleet", release)), expected, "{release}");
    }
}

#[test]
fn the_reports_of_a_release_need_no_bindings_of_other_releases() {
    let snapshot = Snapshot::default();
    assert_eq!(snapshot.without_pods_for(&ObjectName::new("fleet", "web")), 0);
    let wanted: Vec<_> = snapshot.take_wanted().into_iter().map(|it| (it.kind, it.fields)).collect();
    assert_eq!(wanted, [("ReleaseBinding", "spec.releaseRef.name=web".to_owned())]);
}

#[test]
fn what_a_reporter_cannot_check_is_named_for_its_own_release() {
    let mut snapshot = Snapshot::default();
    let bound: api::ReleaseBinding = serde_json::from_value(binding()).unwrap();
    snapshot.cache.insert(CachedReleaseBinding::from(&bound));
    let chart = |name| json!({ "name": name, "state": "Installed", "health": { "state": "Healthy", "unchecked": "Engine" } });
    let spec = json!({ "observedAt": "2026-01-01T12:00:00Z", "releases": [chart("app"), chart("other")] });
    let report: api::TargetReport =
        serde_json::from_value(object("TargetReport", "edge", spec, &[])).unwrap();
    snapshot.cache.insert(CachedReport::from(&report));
    let own = snapshot.unchecked_for(&ObjectName::new("fleet", "web"), Some("app"));
    assert_eq!((own, snapshot.unchecked().len()), (vec!["app on fleet/edge: Engine".to_owned()], 2));
}

#[test]
fn a_suspension_is_a_finding_if_it_keeps_a_change_away_or_has_no_effect() {
    for (annotation, behind, expected) in [
        ("true", false, None),
        ("false", false, None),
        ("true", true, Some("solar-controller resume fleet/edge")),
        ("True", false, Some("solar-controller suspend fleet/edge")),
    ] {
        let (mut snapshot, mut edge) = (Snapshot::default(), target("Ready", ""));
        edge["metadata"]["annotations"] = json!({ api::names::SUSPEND_ANNOTATION: annotation });
        let mut web = object("Release", "web", json!({ "componentVersionRef": { "name": "web" } }), &[]);
        web["status"]["suspended"] = json!([{ "target": "fleet/edge", "behind": behind }]);
        snapshot.cache.insert(CachedTarget::from(&serde_json::from_value::<api::Target>(edge).unwrap()));
        snapshot.cache.insert(CachedRelease::from(&serde_json::from_value::<api::Release>(web).unwrap()));
        let findings = solar_explain::triage::findings(&snapshot, &[], false, jiff::Timestamp::UNIX_EPOCH);
        let advice = findings.into_iter().find(|it| !it.targets.is_empty()).and_then(|it| it.advice);
        assert_eq!(advice.map(|it| it.command).as_deref(), expected, "{annotation}");
    }
}

#[test]
fn only_a_selector_with_nothing_but_empty_labels_gets_a_warning() {
    for (selector, expected) in [
        (json!({ "matchLabels": {} }), 1),
        (json!({}), 0),
        (json!({ "matchLabels": { "gpu": "" } }), 0),
        (json!({ "matchLabels": {}, "matchExpressions": [{ "key": "gpu", "operator": "Exists" }] }), 0),
    ] {
        let spec = json!({ "componentVersionRef": { "name": "web" }, "targetSelector": selector });
        let release: api::Release = serde_json::from_value(object("Release", "web", spec, &[])).unwrap();
        let mut snapshot = Snapshot::default();
        snapshot.cache.insert(CachedRelease::from(&release));
        let found = solar_explain::triage::findings(&snapshot, &[], false, jiff::Timestamp::UNIX_EPOCH);
        assert_eq!(
            found.iter().filter(|it| it.message.contains("empty matchLabels")).count(),
            expected,
            "{selector}"
        );
    }
}
