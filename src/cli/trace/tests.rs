//! Trees of objects without a cluster.

use std::path::Path;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use solar_core::object::ObjectName;

use super::kinds::{Finding, Kind, MISSING, State};
use super::objects::{Found, Objects};
use super::print::{section, text};
use super::tree::{Node, Trace};
use crate::terminal::Terminal;
use solar_explain::advice::CHECK_CONTROLLER;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// Adds an object of the namespace `fleet`. Each condition is a type, a status, a reason and a message.
fn add<K: DeserializeOwned>(to: &mut Found<K>, name: &str, spec: Value, conditions: &[[&str; 4]]) {
    let condition = |[type_, status, reason, message]: &[&str; 4]| json!({ "type": type_, "status": status, "reason": reason, "message": message, "lastTransitionTime": at(940) });
    let conditions: Vec<Value> = conditions.iter().map(condition).collect();
    let object = json!({
        "metadata": { "name": name, "namespace": "fleet" },
        "spec": spec,
        "status": { "observedGeneration": 0, "conditions": conditions },
    });
    to.objects.insert(ObjectName::new("fleet", name), serde_json::from_value(object).unwrap());
}

/// A Target `edge` with these conditions, and its Registry.
fn target(conditions: &[[&str; 4]]) -> Objects {
    let mut objects = Objects::default();
    add(&mut objects.targets, "edge", json!({ "renderRegistryRef": { "name": "charts" } }), conditions);
    add(
        &mut objects.registries,
        "charts",
        json!({ "hostname": "charts.example", "solarSecretRef": { "name": "push" } }),
        &[READY],
    );
    objects
}

/// Binds a Release, whose ComponentVersion exists, to the Target `edge`.
fn bind(objects: &mut Objects, release: &str) {
    let binding = json!({ "targetRef": { "name": "edge" }, "releaseRef": { "name": release } });
    add(
        &mut objects.release_bindings,
        &format!("edge-{release}"),
        binding,
        &[["Accepted", "True", "Accepted", ""]],
    );
    let resolved = [["ComponentVersionResolved", "True", "Resolved", ""]];
    add(&mut objects.releases, release, json!({ "componentVersionRef": { "name": "web-1" } }), &resolved);
    let version = json!({
        "componentRef": { "name": "web" },
        "tag": "1",
        "resources": {},
        "entrypoint": { "resourceName": "chart", "type": "helm" },
    });
    let available = [["Available", "Unknown", "NoDigest", "spec.digest is not set"]];
    add(&mut objects.component_versions, "web-1", version, &available);
}

/// Adds the task for the chart of a Release.
fn render(objects: &mut Objects, release: &str, tag: &str, condition: [&str; 4]) {
    let spec = json!({
        "type": "release",
        "repository": format!("fleet/fleet/release-{release}"),
        "tag": tag,
        "baseURL": "charts.example",
        "registryRef": { "name": "charts" },
        "ownerKind": "Target",
        "ownerName": "edge",
        "ownerNamespace": "fleet",
    });
    add(&mut objects.render_tasks, &format!("render-{release}-{tag}"), spec, &[condition]);
}

const READY: [&str; 4] = ["Ready", "True", "Ready", ""];
const RENDERED: [&str; 4] = ["JobSucceeded", "True", "JobSucceeded", ""];
const FAILED: [&str; 4] = ["ReleasesRendered", "False", "ReleaseFailed", "Release fleet/b: no chart"];

fn tree(objects: &Objects, shows_all: bool) -> Node {
    Trace::new(objects, shows_all).tree(Kind::Target, &ObjectName::new("fleet", "edge"))
}

fn cause(objects: &Objects) -> Option<String> {
    tree(objects, false).cause().map(Node::title)
}

#[test]
fn the_tree_shows_the_failed_task_and_what_helps() {
    let message = "Release fleet/b: no\nchart";
    let failed = ["ReleasesRendered", "Ready"].map(|type_| [type_, "False", "ReleaseFailed", message]);
    let mut objects = target(&failed);
    for release in ["a", "b", "c"] {
        bind(&mut objects, release);
    }
    render(&mut objects, "a", "v0.0.1-0000000a", RENDERED);
    render(&mut objects, "b", "v0.0.1-0000000a", RENDERED);
    // Tags of new content are newer, whatever their names.
    render(&mut objects, "b", "v0.0.10-0000000a", ["JobFailed", "True", "JobFailed", "no\nchart"]);
    let expected = r#"
    OBJECT                                      STATUS                           SINCE  MESSAGE
    Target fleet/edge                           ReleasesRendered: ReleaseFailed  60s    Release fleet/b: no chart
    ├─ Registry charts                          ok                                      charts.example
    ├─ ReleaseBinding edge-b                    ok
    │  └─ Release b                             ok
    │     ├─ ComponentVersion web-1             Available: NoDigest
=>  │     └─ RenderTask render-b-v0.0.10-0000000a  JobFailed                        60s    no chart
    │        └─ RenderArtifact render-art-1b6b7336  ok
    └─ 2 more Releases are ready

Cause: RenderTask fleet/render-b-v0.0.10-0000000a: no chart
Try again at once after the correction:
  kubectl annotate rendertask render-b-v0.0.10-0000000a -n fleet --overwrite solar.opendefense.cloud/render-request="$(date)"
Documentation:
  solar-controller docs rendertask#failed-attempts
"#;
    // Column widths have a test of their own.
    let words = |text: &str| text.split_whitespace().map(ToOwned::to_owned).collect::<Vec<_>>();
    let printed = text(&tree(&objects, false), Terminal::default(), at(1_000));
    assert_eq!(words(&printed), words(expected), "{printed}");
}

#[test]
fn the_cause_is_the_object_that_has_to_change() {
    let mut failed = target(&[FAILED]);
    bind(&mut failed, "b");
    let with_task = |message| {
        let mut objects = failed.clone();
        objects.targets = target(&[["ReleasesRendered", "False", "ReleaseFailed", message]]).targets;
        render(&mut objects, "b", "v0.0.1-0000000a", ["JobFailed", "True", "JobFailed", message]);
        objects
    };
    let mut missing =
        target(&[["ReleasesRendered", "False", "MissingDependencies", "Missing: Release fleet/b"]]);
    bind(&mut missing, "b");
    missing.releases.objects.clear();
    missing.releases.missing.insert(ObjectName::new("fleet", "b"), Finding::new(State::Failed, MISSING, ""));
    let mut suspended = with_task("no chart");
    suspended.targets = target(&[["Ready", "False", "Suspended", "The Target is suspended"]]).targets;
    let mut ready = with_task("no chart");
    ready.targets = target(&[READY]).targets;
    let mut filtered = target(&[["ReleasesRendered", "False", "AllReleaseBindingsFiltered", "none"]]);
    bind(&mut filtered, "b");
    let binding = json!({ "targetRef": { "name": "edge" }, "releaseRef": { "name": "b" } });
    let name_taken = [["Accepted", "False", "InvalidUniqueName", "no DNS label"]];
    add(&mut filtered.release_bindings, "edge-b", binding, &name_taken);
    let mut held =
        target(&[["ReleasesRendered", "False", "HeldBack", "Release fleet/b would move the workload"]]);
    bind(&mut held, "a");
    bind(&mut held, "b");
    let no_registry = target(&[["RegistryResolved", "False", "NotGranted", "no grant"]]);
    let refused = "401: check Secret fleet/push, which Registry fleet/charts names";

    for (what, objects, expected) in [
        ("a failed task", with_task("no chart"), Some("RenderTask fleet/render-b-v0.0.1-0000000a")),
        ("refused credentials", with_task(refused), Some("Registry fleet/charts")),
        ("an object that the API server refused", failed.clone(), Some("Target fleet/edge")),
        ("a missing Release", missing, Some("Release fleet/b")),
        ("a suspended Target", suspended, Some("Target fleet/edge")),
        ("a filtered binding", filtered, Some("ReleaseBinding fleet/edge-b")),
        ("a change that is held back", held, Some("Release fleet/b")),
        ("a Registry without a grant", no_registry, Some("Registry fleet/charts")),
        ("a ready Target with an old failure", ready, None),
    ] {
        assert_eq!(cause(&objects).as_deref(), expected, "{what}");
    }
}

#[test]
fn an_outdated_task_is_not_the_cause() {
    let failed = ["JobFailed", "True", "JobFailed", "spec.values has no key a"];
    let waits = "Waits for release charts, among them RenderTask render-b-v0.0.1-0000000a of Release fleet/b";
    let cleanup = "Waits for RenderArtifact render-art-1 to be cleaned up: the old tag is being deleted";
    for (message, expected) in [
        (waits, "RenderTask fleet/render-b-v0.0.1-0000000a"),
        (cleanup, "Target fleet/edge"),
        ("Release fleet/a: spec.values has no key a", "RenderTask fleet/render-a-v0.0.2-0000000b"),
    ] {
        let mut objects = target(&[["ReleasesRendered", "False", "Pending", message]]);
        bind(&mut objects, "a");
        bind(&mut objects, "b");
        // The user has reverted the last change of this Release, so the tag of the first one is used again.
        render(&mut objects, "a", "v0.0.1-0000000a", RENDERED);
        render(&mut objects, "a", "v0.0.2-0000000b", failed);
        let running = ["JobScheduled", "True", "JobScheduled", ""];
        render(&mut objects, "b", "v0.0.1-0000000a", if message == waits { running } else { RENDERED });
        assert_eq!(cause(&objects).as_deref(), Some(expected), "{message}");
    }
}

#[test]
fn refused_deletions_of_tags_lead_to_the_registry_and_to_the_page_that_explains_them() {
    let mut objects = target(&[READY]);
    let chart = json!({
        "baseURL": "charts.example", "repository": "web", "tag": "v1", "renderTaskRef": "task",
        "registryRef": { "name": "charts" },
    });
    let refused =
        "delete at charts.example/web: 401: check Secret fleet/push, which Registry fleet/charts names";
    add(&mut objects.render_artifacts, "art", chart, &[["OCICleanup", "False", "DeleteFailed", refused]]);
    let tree = Trace::new(&objects, false).tree(Kind::RenderArtifact, &ObjectName::new("fleet", "art"));
    let printed = text(&tree, Terminal::default(), at(1_000));
    // Nothing reads the annotation `render-request` of a RenderArtifact.
    assert!(printed.contains("\n  kubectl describe registry charts -n fleet\n"), "{printed}");
    assert!(printed.ends_with("docs renderartifact#conditions\n"), "{printed}");
}

#[test]
fn grants_are_listed_in_the_namespace_of_the_referred_object() {
    let mut objects = target(&[READY]);
    let elsewhere = |name: &str| json!({ "name": name, "namespace": "other" });
    let not_granted = |type_| [[type_, "False", "NotGranted", "create a ReferenceGrant"]];
    let release = json!({ "componentVersionRef": elsewhere("web-1") });
    add(&mut objects.releases, "web", release, &not_granted("ComponentVersionResolved"));
    let binding = json!({ "targetRef": elsewhere("edge"), "releaseRef": { "name": "web" } });
    add(&mut objects.release_bindings, "web", binding, &not_granted("TargetResolved"));
    let binding = json!({ "targetRef": elsewhere("edge"), "registryRef": { "name": "charts" } });
    add(&mut objects.registry_bindings, "charts", binding, &not_granted("TargetResolved"));
    for (kind, name) in
        [(Kind::Release, "web"), (Kind::ReleaseBinding, "web"), (Kind::RegistryBinding, "charts")]
    {
        let tree = Trace::new(&objects, false).tree(kind, &ObjectName::new("fleet", name));
        let printed = text(&tree, Terminal::default(), at(1_000));
        assert!(printed.contains("\n  kubectl get referencegrants -n other -o yaml\n"), "{printed}");
    }
}

#[test]
fn an_unprocessed_change_is_the_cause_of_a_target_that_was_ready() {
    let mut objects = target(&[READY]);
    assert_eq!(cause(&objects), None);
    objects.targets.objects.values_mut().for_each(|target| target.metadata.generation = Some(2));
    let tree = tree(&objects, false);
    assert!(tree.is_cause);
    assert!(text(&tree, Terminal::default(), at(1_000)).contains(CHECK_CONTROLLER));
}

#[test]
fn an_unprocessed_change_of_any_object_below_a_ready_target_is_the_cause() {
    /// Changes all objects of a kind after the controller has processed them.
    macro_rules! change {
        ($kind:ident) => {
            |objects: &mut Objects| {
                for object in objects.$kind.objects.values_mut() {
                    object.metadata.generation = Some(2);
                    object.status.as_mut().unwrap().observed_generation = Some(1);
                }
            }
        };
    }
    type Change = fn(&mut Objects);
    let cases: [(Change, &str); 4] = [
        (change!(registries), "Registry fleet/charts"),
        (change!(release_bindings), "ReleaseBinding fleet/edge-web"),
        (change!(releases), "Release fleet/web"),
        (change!(component_versions), "ComponentVersion fleet/web-1"),
    ];
    for (change, expected) in cases {
        let mut objects = target(&[READY]);
        bind(&mut objects, "web");
        assert_eq!(cause(&objects), None);
        change(&mut objects);
        assert_eq!(cause(&objects).as_deref(), Some(expected));
    }
}

#[test]
fn of_a_thousand_releases_only_those_with_a_problem_are_shown_and_read() {
    let mut objects = target(&[FAILED]);
    for number in 0..1_000 {
        let release = format!("r{number}");
        bind(&mut objects, &release);
        let failed = ["JobFailed", "True", "JobFailed", "no chart"];
        render(&mut objects, &release, "v0.0.1-0000000a", if number % 333 == 7 { failed } else { RENDERED });
    }
    objects.releases.objects.clear();
    let lines = |tree: &Node| text(tree, Terminal::default(), at(1_000));
    let short = tree(&objects, false);
    assert!(lines(&short).contains("└─ 997 more Releases are ready\n"), "{}", lines(&short));
    let mut unread = Vec::new();
    short.unread(&mut unread);
    let releases = unread.iter().filter(|(kind, _)| *kind == "Release").map(|(_, name)| name.to_string());
    assert_eq!(releases.collect::<Vec<_>>(), ["fleet/r340", "fleet/r673", "fleet/r7"]);
    assert_eq!(lines(&tree(&objects, true)).matches("ReleaseBinding edge-r").count(), 1_000);
}

#[test]
fn the_tree_of_a_component_shows_its_versions() {
    let mut objects = target(&[READY]);
    bind(&mut objects, "a");
    let spec = json!({ "scheme": "oci", "registry": "r.example", "repository": "web" });
    add(&mut objects.components, "web", spec, &[]);
    let tree = Trace::new(&objects, false).tree(Kind::Component, &ObjectName::new("fleet", "web"));
    let versions: Vec<_> = tree.children.iter().map(Node::title).collect();
    assert_eq!(versions, ["ComponentVersion fleet/web-1"]);
    assert_eq!(tree.cause(), None);
}

#[test]
fn objects_that_cannot_be_read_are_named_in_the_tree() {
    let mut objects = target(&[READY]);
    bind(&mut objects, "a");
    objects.releases.objects.clear();
    let unreadable = Finding::unreadable("forbidden: not you");
    objects.releases.missing.insert(ObjectName::new("fleet", "a"), unreadable);
    objects.render_tasks.unlisted = Some("the definition of RenderTask is not installed".to_owned());
    let printed = text(&tree(&objects, false), Terminal::default(), at(1_000));
    assert!(printed.contains("Unreadable") && printed.contains("forbidden: not you"), "{printed}");
    let gap = "└─ rendertasks may be missing here: the definition of RenderTask is not installed\n";
    assert!(printed.contains(gap), "{printed}");
}

#[test]
fn kinds_have_the_names_that_kubectl_accepts() {
    for (name, expected) in [
        ("target", Kind::Target),
        ("Targets", Kind::Target),
        ("tgt", Kind::Target),
        ("targets.solar.opendefense.cloud", Kind::Target),
        ("CV", Kind::ComponentVersion),
        ("registries", Kind::Registry),
        ("rpkg", Kind::PackageRevision),
    ] {
        assert_eq!(Kind::parse(name), Ok(expected), "{name}");
    }
    assert!(Kind::parse("pod").unwrap_err().starts_with("`pod` cannot be traced: use one of target, "));
}

#[test]
fn a_blocked_deletion_links_to_the_page_about_protection() {
    let mut objects = target(&[READY]);
    for registry in objects.registries.objects.values_mut() {
        registry.metadata.deletion_timestamp = Some(Time(at(900)));
    }
    let tree = Trace::new(&objects, false).tree(Kind::Registry, &ObjectName::new("fleet", "charts"));
    let printed = text(&tree, Terminal::default(), at(1_000));
    assert!(printed.ends_with("docs protection\n"), "{printed}");
}

#[test]
fn every_link_to_the_documentation_leads_to_a_heading() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs");
    let types = [
        "RegistryResolved",
        "ReleasesResolved",
        "ReleasesRendered",
        "BootstrapReady",
        "TargetResolved",
        "ReleaseResolved",
        "Accepted",
        "ComponentVersionResolved",
        "Available",
        "OCICleanup",
        "JobFailed",
        "Ready",
        "",
    ];
    for kind in Kind::ALL {
        for (type_, reason) in types.iter().flat_map(|type_| [(type_, "NotGranted"), (type_, "Other")]) {
            let mut finding = Finding::new(State::Failed, reason, "");
            finding.type_ = (*type_).to_owned();
            let link = section(kind.as_str(), &finding);
            let (page, fragment) = link.split_once('#').unwrap_or((link, ""));
            let page =
                std::fs::read_to_string(docs.join(format!("{page}.md"))).unwrap_or_else(|_| panic!("{link}"));
            let anchor = |heading: &str| {
                let kept = heading.trim_start_matches('#').trim().replace(['`', ','], "");
                kept.replace(' ', "-").to_lowercase()
            };
            let is_there = page.lines().any(|line| line.starts_with('#') && anchor(line) == fragment);
            assert!(fragment.is_empty() || is_there, "{link}");
        }
    }
}

#[test]
fn a_failure_of_earlier_files_is_not_the_cause_of_a_package_that_is_not_ready() {
    let spec = json!({
        "packageName": "web",
        "workspaceName": "v1",
        "repository": "blueprints",
        "lifecycle": "Published",
    });
    let conditions = [
        ["Rendered", "False", "RenderFailed", "set-label failed"],
        ["Ready", "False", "Pending", "the files are not rendered yet: set spec.lifecycle to Draft"],
    ];
    let mut objects = Objects::default();
    add(&mut objects.package_revisions, "web", spec, &conditions);
    let name = ObjectName::new("fleet", "web");
    let tree = Trace::new(&objects, false).tree(Kind::PackageRevision, &name);
    assert_eq!(tree.cause().and_then(Node::worst).unwrap().reason, "Pending");
}

#[test]
fn the_source_of_a_package_matters_until_it_has_files() {
    let spec = json!({
        "packageName": "shop",
        "workspaceName": "v1",
        "repository": "deployments",
        "lifecycle": "Draft",
        "source": { "cloneFrom": { "upstreamRef": { "name": "web" } } },
    });
    let name = ObjectName::new("fleet", "shop");
    let mut objects = Objects::default();
    let missing = Finding::new(State::Failed, MISSING, "");
    objects.package_revisions.missing.insert(ObjectName::new("fleet", "web"), missing);
    let failed = ["Ready", "False", "Failed", "PackageRevision `web` not found"];
    add(&mut objects.package_revisions, "shop", spec.clone(), &[failed]);
    let tree = Trace::new(&objects, false).tree(Kind::PackageRevision, &name);
    let cause = tree.cause().unwrap();
    assert_eq!(cause.title(), "PackageRevision fleet/web");
    let expected = "does not exist: create it, or delete PackageRevision fleet/shop and create it again with the right \
                    source";
    assert_eq!(cause.findings[0].message, expected);

    add(&mut objects.package_revisions, "shop", spec, &[READY]);
    let revision = objects.package_revisions.objects.get_mut(&name).unwrap();
    revision.status.as_mut().unwrap().creation_source = Some("clone".to_owned());
    let tree = Trace::new(&objects, false).tree(Kind::PackageRevision, &name);
    assert_eq!((tree.cause(), tree.children.len()), (None, 0));
}

#[test]
fn errors_of_functions_that_succeed_are_shown() {
    let spec = json!({ "packageName": "web", "workspaceName": "v1", "repository": "blueprints" });
    let warning = "set-namespace reports an error, but has not failed: `namespace` is missing";
    let mut objects = Objects::default();
    add(&mut objects.package_revisions, "web", spec, &[READY, ["Rendered", "True", "Rendered", warning]]);
    let tree = Trace::new(&objects, false).tree(Kind::PackageRevision, &ObjectName::new("fleet", "web"));
    let printed = text(&tree, Terminal::default(), at(1_000));
    assert!(printed.contains(warning), "{printed}");
}
