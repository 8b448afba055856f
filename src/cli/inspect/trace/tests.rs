//! Trees of objects without a cluster.

use jiff::Timestamp;
use serde_json::{Value, json};
use solar_core::naming::object::ObjectName;
use solar_explain::advice::CHECK_CONTROLLER;
use solar_explain::{Gap, Object, Query, Snapshot, Tree};
use solar_fleet::Raw;
use solar_terminal::Terminal;

use super::{KINDS, parse_kind, print};

const READY: [&str; 4] = ["Ready", "True", "Ready", ""];
const RENDERED: [&str; 4] = ["JobSucceeded", "True", "JobSucceeded", ""];
const JOB_FAILED: [&str; 4] = ["JobFailed", "True", "JobFailed", "no\nchart"];
const FAILED: [&str; 4] = ["Ready", "False", "ReleaseFailed", "Release fleet/b: no chart"];
const TAG: &str = "v0.0.1-0000000a";

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn named(kind: &'static str, name: &str) -> Object {
    Object::new(kind, &ObjectName::new("fleet", name))
}

/// The objects of the namespace `fleet`. A later one replaces an earlier one.
#[derive(Clone, Default)]
struct Objects(Vec<Value>);

impl Objects {
    /// A Target `edge` with this condition, and its Registry.
    fn target(condition: [&str; 4]) -> Self {
        let mut objects = Self::default();
        objects.add("Target", "edge", json!({ "renderRegistryRef": { "name": "charts" } }), &[condition]);
        objects.add(
            "Registry",
            "charts",
            json!({ "hostname": "charts.example", "solarSecretRef": { "name": "push" } }),
            &[READY],
        );
        objects
    }

    /// Each condition is a type, a status, a reason and a message.
    fn add(&mut self, kind: &str, name: &str, spec: Value, conditions: &[[&str; 4]]) -> &mut Value {
        let conditions = conditions.iter().map(|[type_, status, reason, message]| {
            json!({
                "type": type_, "status": status, "reason": reason, "message": message, "lastTransitionTime": at(940),
                "observedGeneration": 0,
            })
        });
        let status = json!({ "observedGeneration": 0, "conditions": conditions.collect::<Vec<_>>() });
        self.0.push(json!({ "kind": kind, "metadata": { "name": name, "namespace": "fleet" }, "spec": spec, "status": status }));
        self.0.last_mut().unwrap()
    }

    /// Lets the cause of the Target lie in another object.
    fn blame(mut self, kind: &str, name: &str) -> Self {
        self.0[0]["status"]["cause"] =
            json!({ "type": "Object", "kind": kind, "namespace": "fleet", "name": name });
        self
    }

    /// Binds a Release, whose ComponentVersion exists, to the Target `edge`.
    fn bind(mut self, release: &str) -> Self {
        let binding = json!({ "targetRef": { "name": "edge" }, "releaseRef": { "name": release } });
        self.add("ReleaseBinding", &format!("edge-{release}"), binding, &[READY]);
        self.add("Release", release, json!({ "componentVersionRef": { "name": "web-1" } }), &[READY]);
        let entrypoint = json!({ "resourceName": "chart", "type": "helm" });
        let version = json!({ "componentRef": { "name": "web" }, "tag": "1", "resources": {}, "entrypoint": entrypoint });
        self.add(
            "ComponentVersion",
            "web-1",
            version,
            &[["Available", "Unknown", "NoDigest", "no digest"], READY],
        );
        self
    }

    /// Adds the task for the chart of a Release.
    fn render(mut self, release: &str, tag: &str, condition: [&str; 4]) -> Self {
        let spec = json!({
            "type": "release", "repository": format!("fleet/fleet/release-{release}"), "tag": tag, "baseURL": "charts.example",
            "registryRef": { "name": "charts" }, "ownerKind": "Target", "ownerName": "edge", "ownerNamespace": "fleet",
        });
        self.add("RenderTask", &format!("{release}-{tag}"), spec, &[condition]);
        self
    }

    fn edit(mut self, kind: &str, patch: Value) -> Self {
        self.0.iter_mut().filter(|it| it["kind"] == kind).for_each(|it| json_patch::merge(it, &patch));
        self
    }

    fn without(mut self, kind: &str) -> Self {
        self.0.retain(|it| it["kind"] != kind);
        self
    }

    /// Returns a snapshot in which no other objects exist.
    fn snapshot(&self) -> Snapshot {
        let mut snapshot = Snapshot::default();
        for object in &self.0 {
            solar_fleet::store(
                &mut snapshot,
                object["kind"].as_str().unwrap(),
                &Raw::from_json(&object.to_string()).unwrap(),
            );
        }
        let kinds = KINDS.into_iter().chain(["RenderBinding", "TargetReport"]);
        snapshot.answers.extend(kinds.map(|kind| (Query::all(kind, None), Ok(()))));
        snapshot
    }

    fn tree(&self, kind: &'static str, name: &str) -> Tree {
        self.snapshot().tree(&named(kind, name), false).unwrap()
    }

    /// Returns the object that is marked in the tree.
    fn cause(&self, kind: &'static str, name: &str) -> Option<String> {
        self.tree(kind, name).cause().map(|(_, node, _)| format!("{} {}", node.kind, node.name))
    }
}

fn text(tree: &Tree) -> String {
    print::text(
        tree,
        tree.explanation.as_ref().map(solar_explain::advice::of).as_ref(),
        Terminal::default(),
        at(1_000),
    )
}

#[test]
fn the_tree_shows_the_failed_task_and_what_helps() {
    let objects =
        Objects::target(FAILED).blame("RenderTask", "b-v0.0.10-0000000a").bind("a").bind("b").bind("c");
    let objects = objects.render("a", TAG, RENDERED).render("b", TAG, RENDERED).render(
        "b",
        "v0.0.10-0000000a",
        JOB_FAILED,
    );
    let expected = r#"
    OBJECT                                  STATUS                SINCE  MESSAGE
    Target fleet/edge                       Ready: ReleaseFailed  60s    Release fleet/b: no chart
    ├─ Registry charts                      ok                           charts.example
    ├─ ReleaseBinding edge-b                ok
    │  └─ Release b                         ok
    │     ├─ ComponentVersion web-1         Available: NoDigest
=>  │     └─ RenderTask b-v0.0.10-0000000a  JobFailed             60s    no chart
    └─ 2 more Releases are ready

Cause: RenderTask fleet/b-v0.0.10-0000000a: no chart
Correct the cause. Unless its input is wrong, the chart is tried again, or at once with the command.
  kubectl annotate rendertask b-v0.0.10-0000000a -n fleet --overwrite solar.opendefense.cloud/render-request="$(date)"
Documentation:
  solar-controller docs rendertask#failed-attempts
"#;
    assert_eq!(text(&objects.tree("Target", "edge")), expected[1..]);
}

#[test]
fn the_cause_is_the_object_that_has_to_change() {
    let target = |reason| Objects::target(["Ready", "False", reason, ""]).bind("a").bind("b");
    let failed =
        || target("ReleaseFailed").render("b", TAG, JOB_FAILED).blame("RenderTask", "b-v0.0.1-0000000a");
    let refused =
        json!({ "status": { "cause": { "type": "Secret", "namespace": "fleet", "name": "push" } } });
    let ready = || Objects::target(READY).bind("b");
    let mut staged = ready();
    let typo = json!({ "componentVersionRef": { "name": "web-2" } });
    staged.add("Release", "b", typo, &[["Ready", "False", "NotFound", ""]]);
    // The user has reverted the last change, so the first tag is used again.
    let reverted = || {
        target("Pending").render("b", TAG, ["JobScheduled", "True", "JobScheduled", ""]).render(
            "b",
            "v0.0.2-0000000b",
            JOB_FAILED,
        )
    };
    for (objects, expected) in [
        (failed(), Some("RenderTask b-v0.0.1-0000000a")),
        (failed().edit("RenderTask", refused), Some("Registry charts")),
        (target("ReleaseFailed"), Some("Target edge")),
        (target("MissingDependencies").without("Release"), Some("Release a")),
        (target("Suspended").render("b", TAG, JOB_FAILED), Some("Target edge")),
        (
            target("AllReleaseBindingsFiltered").blame("ReleaseBinding", "edge-b"),
            Some("ReleaseBinding edge-b"),
        ),
        (target("HeldBack").blame("Release", "b"), Some("Release b")),
        (Objects::target(["RegistryResolved", "False", "NotGranted", ""]), Some("Registry charts")),
        (reverted().blame("RenderTask", "b-v0.0.1-0000000a"), Some("RenderTask b-v0.0.1-0000000a")),
        (reverted(), Some("Target edge")),
        (ready().render("b", TAG, JOB_FAILED), None),
        (staged, Some("ComponentVersion web-2")),
    ] {
        assert_eq!(
            objects.cause("Target", "edge").as_deref(),
            expected,
            "{}",
            text(&objects.tree("Target", "edge"))
        );
    }
}

#[test]
fn a_reference_is_followed_to_the_object_that_fails() {
    let mut objects =
        Objects::target(["RegistryResolved", "False", "NotFound", ""]).bind("web").without("Registry");
    assert_eq!(objects.cause("Release", "web").unwrap(), "Registry charts");
    assert_eq!(objects.cause("ReleaseBinding", "edge-web").unwrap(), "Registry charts");

    objects.add(
        "Registry",
        "source",
        json!({ "hostname": "r.example" }),
        &[["Ready", "False", "LoginFailed", ""]],
    );
    let component = json!({ "scheme": "oci", "registry": "r.example", "repository": "web" });
    objects.add("Component", "web", component.clone(), &[["Discovered", "False", "ScanFailed", ""]]);
    assert_eq!(objects.cause("Component", "web").unwrap(), "Registry source");

    let mut objects = objects.without("Registry");
    objects.add("Component", "web", component, &[]);
    let tree = objects.tree("Component", "web");
    assert_eq!(
        (tree.root.children[0].object(), tree.explanation),
        (named("ComponentVersion", "web-1"), None)
    );
}

#[test]
fn grants_are_listed_in_the_namespace_of_the_referred_object() {
    let mut objects = Objects::target(READY);
    let elsewhere = |name: &str| json!({ "name": name, "namespace": "other" });
    let not_granted = |type_| [[type_, "False", "NotGranted", "create a ReferenceGrant"]];
    let release = json!({ "componentVersionRef": elsewhere("web-1") });
    objects.add("Release", "web", release, &not_granted("ComponentVersionResolved"));
    let binding = json!({ "targetRef": elsewhere("edge"), "releaseRef": { "name": "web" } });
    objects.add("ReleaseBinding", "web", binding, &not_granted("TargetResolved"));
    let binding = json!({ "targetRef": elsewhere("edge"), "registryRef": { "name": "charts" } });
    objects.add("RegistryBinding", "web", binding, &not_granted("TargetResolved"));
    for kind in ["Release", "ReleaseBinding", "RegistryBinding"] {
        let printed = text(&objects.tree(kind, "web"));
        assert!(printed.contains("\n  kubectl get referencegrants -n other -o yaml\n"), "{printed}");
    }
}

#[test]
fn an_unprocessed_change_of_a_ready_target_or_below_it_is_the_cause() {
    let objects = Objects::target(READY).bind("web");
    assert_eq!(objects.cause("Target", "edge"), None);
    for expected in
        ["Target edge", "Registry charts", "ReleaseBinding edge-web", "Release web", "ComponentVersion web-1"]
    {
        let changed = objects
            .clone()
            .edit(expected.split(' ').next().unwrap(), json!({ "metadata": { "generation": 2 } }));
        assert_eq!(changed.cause("Target", "edge").as_deref(), Some(expected));
        assert!(text(&changed.tree("Target", "edge")).contains(CHECK_CONTROLLER));
    }
}

#[test]
fn of_many_releases_only_those_with_a_problem_are_shown_with_their_artifacts() {
    let mut snapshot = (0..100)
        .fold(Objects::target(FAILED), |objects, number| {
            let release = format!("r{number}");
            objects.bind(&release).render(&release, TAG, if number % 33 == 7 { JOB_FAILED } else { RENDERED })
        })
        .snapshot();
    snapshot.answers.remove(&Query::all("RenderArtifact", None));
    let printed = |shows_all| text(&snapshot.tree(&named("Target", "edge"), shows_all).unwrap());
    assert!(printed(false).contains("└─ 97 more Releases are ready\n"), "{}", printed(false));
    assert_eq!(
        snapshot.take_wanted().iter().map(|query| query.kind).collect::<Vec<_>>(),
        ["RenderArtifact"; 3]
    );
    assert_eq!(printed(true).matches("ReleaseBinding edge-r").count(), 100);
}

#[test]
fn objects_that_cannot_be_read_are_not_called_missing() {
    let objects = Objects::target(READY).bind("a");
    let mut snapshot = objects.clone().without("Release").snapshot();
    snapshot.answers.insert(Query::all("Release", None), Err(Gap::Forbidden("not you".to_owned())));
    snapshot.answers.insert(Query::all("RenderTask", None), Err(Gap::Undefined));
    let printed = text(&snapshot.tree(&named("Target", "edge"), true).unwrap());
    assert!(printed.contains("Unreadable") && printed.contains("forbidden: not you"), "{printed}");
    assert!(
        printed.contains("└─ rendertasks may be missing here: the definition of RenderTask is not"),
        "{printed}"
    );

    let printed =
        text(&objects.edit("Release", json!({ "spec": { "priority": "high" } })).tree("Target", "edge"));
    assert!(printed.contains("Cause: Release fleet/a: The object cannot be read"), "{printed}");
}

#[test]
fn long_names_and_messages_leave_room_for_the_status_at_120_columns() {
    let mut objects = Objects::target(READY).bind(&"a".repeat(150));
    objects.add(
        "Target",
        "edge",
        json!({ "renderRegistryRef": { "name": "charts" } }),
        &[READY, ["Installed", "False", "Failed", "x"]],
    );
    let chart = json!({ "name": "web", "state": "Failed", "message": "long ".repeat(60) });
    objects.add("TargetReport", "edge", json!({ "observedAt": at(990), "releases": [chart] }), &[]);
    let tree = objects.tree("Target", "edge");
    let printed = print::text(
        &tree,
        tree.explanation.as_ref().map(solar_explain::advice::of).as_ref(),
        Terminal { width: Some(120), ..Terminal::default() },
        at(1_000),
    );
    let rows: Vec<_> = printed.lines().take_while(|line| !line.is_empty()).collect();
    assert!(rows.iter().all(|row| row.chars().count() <= 120), "{printed}");
    assert!(rows[0].ends_with("MESSAGE") && rows[1].contains("Installed: Failed"), "{printed}");
}

#[test]
fn kinds_have_the_names_that_kubectl_accepts() {
    for (name, expected) in [
        ("target", "Target"),
        ("Targets", "Target"),
        ("tgt", "Target"),
        ("targets.solar.opendefense.cloud", "Target"),
        ("CV", "ComponentVersion"),
        ("registries", "Registry"),
        ("rpkg", "PackageRevision"),
    ] {
        assert_eq!(parse_kind(name), Ok(expected), "{name}");
    }
    assert!(parse_kind("pod").unwrap_err().starts_with("`pod` cannot be traced: use one of target, "));
}

#[test]
fn a_blocked_deletion_links_to_the_page_about_finalizers() {
    let mut objects = Objects::target(READY);
    let conditions = [READY, ["DeletionBlocked", "True", "InUse", "Target fleet/edge uses it"]];
    objects.add("Registry", "charts", json!({ "hostname": "r.example" }), &conditions)["metadata"]["deletionTimestamp"] =
        json!(at(900));
    let printed = text(&objects.tree("Registry", "charts"));
    assert!(printed.contains("Deleting") && printed.ends_with("docs controller#finalizers\n"), "{printed}");
}

fn package(conditions: &[[&str; 4]]) -> Objects {
    let mut objects = Objects::default();
    let spec = json!({ "packageName": "shop", "workspaceName": "v1", "repository": "deployments" });
    objects.add("PackageRevision", "shop", spec, conditions);
    objects
}

#[test]
fn a_failure_of_earlier_files_is_not_the_cause_of_a_package_that_is_not_ready() {
    let objects = package(&[
        ["Rendered", "False", "RenderFailed", "failed"],
        ["Ready", "False", "Pending", "not rendered yet"],
    ]);
    assert_eq!(objects.tree("PackageRevision", "shop").cause().unwrap().2.message, "not rendered yet");
}

#[test]
fn the_source_of_a_package_matters_until_it_has_files() {
    let source = || json!({ "spec": { "source": { "cloneFrom": { "upstreamRef": { "name": "web" } } } } });
    let waiting = package(&[["Ready", "False", "Failed", "not found"]]).edit("PackageRevision", source());
    let expected = "Cause: PackageRevision fleet/web does not exist: create it, or delete PackageRevision fleet/shop and";
    assert!(text(&waiting.tree("PackageRevision", "shop")).contains(expected));

    let cloned = package(&[READY]).edit("PackageRevision", source());
    let tree = cloned
        .edit("PackageRevision", json!({ "status": { "creationSource": "clone" } }))
        .tree("PackageRevision", "shop");
    assert_eq!((tree.explanation, tree.root.children.len()), (None, 0));
}

#[test]
fn errors_of_functions_that_succeed_are_shown() {
    let warning = "set-namespace reports an error, but has not failed: `namespace` is missing";
    let printed =
        text(&package(&[READY, ["Rendered", "True", "Rendered", warning]]).tree("PackageRevision", "shop"));
    assert!(printed.contains(warning), "{printed}");
}
