//! The conditions of a Target, the order of its steps, its bootstrap versions, and what it keeps and deletes.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector, OwnerReference, Time};
use serde_json::json;
use solar_api as api;
use solar_api::names::{
    COMPONENT_VERSION_REF_FINALIZER, REGISTRY_REF_FINALIZER, RENDER_REQUEST_ANNOTATION,
    REPLACED_AT_ANNOTATION, SUSPEND_ANNOTATION, TARGET_FINALIZER,
};
use solar_core::charts::layout::MAX_BOOTSTRAP_VERSION;
use solar_core::naming::names;
use solar_core::naming::object::ObjectName;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::render_task::CachedRenderTask;
use solar_core::reporting::condition::Wanted;
use solar_core::store::cache::Cache;
use solar_core::targets::{Acceptance, BindAnswer, CachedTarget, RefusedTask, TargetPlan, TargetStep};

use crate::model::{Model, condition, name, put};
use crate::support::{self, at, labels};

const BERLIN: &str = "edge/berlin";

fn ready() -> Model {
    let mut model = Model::scene();
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    model
}

/// One word for each step.
fn words(plan: &TargetPlan) -> Vec<&'static str> {
    plan.steps
        .iter()
        .map(|step| match step {
            TargetStep::AddFinalizer => "AddFinalizer",
            TargetStep::ProtectRegistry(_) => "ProtectRegistry",
            TargetStep::Bind(_) => "Bind",
            TargetStep::CreateReleaseTask(_) => "CreateReleaseTask",
            TargetStep::WriteStatus(_) => "WriteStatus",
            TargetStep::LookUpBootstrapHistory { .. } => "LookUpBootstrapHistory",
            TargetStep::CreateBootstrapTask(_) => "CreateBootstrapTask",
            TargetStep::Unbind { .. } => "Unbind",
            TargetStep::MarkReplaced { .. } => "MarkReplaced",
            TargetStep::AdoptTask { .. } => "AdoptTask",
            TargetStep::DeleteTask { .. } => "DeleteTask",
            TargetStep::RequestRender { .. } => "RequestRender",
            TargetStep::ForgetConfirmations(_) => "ForgetConfirmations",
            TargetStep::RemoveFinalizer => "RemoveFinalizer",
            TargetStep::Emit(event) => event.reason,
        })
        .collect()
}

fn terminating(meta: &mut k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta) {
    meta.deletion_timestamp = Some(Time(at(1)));
}

fn touch_values(model: &mut Model, release: &str, value: i64) {
    let release = model.releases.get_mut(&name(release)).unwrap();
    release.spec.values = Some(support::object(&json!({"replicas": value})));
    let generation = release.metadata.generation.unwrap() + 1;
    release.metadata.generation = Some(generation);
    release.metadata.resource_version = Some(format!("{generation}"));
}

// ---- From the first to the last step ----

#[test]
fn a_target_becomes_ready_step_by_step_and_then_has_nothing_left_to_do() {
    let mut model = Model::scene();
    let mut passes = Vec::new();
    loop {
        let plan = model.plan(BERLIN);
        if plan.steps.is_empty() {
            break;
        }
        passes.push(words(&plan));
        model.carry_out(BERLIN, &plan);
        if !passes.last().unwrap().contains(&"Bind") {
            model.render();
        }
    }
    let expected: [&[&str]; 6] = [
        &["AddFinalizer", "ProtectRegistry", "Bind", "Bind", "WriteStatus"],
        &["CreateReleaseTask", "CreateReleaseTask"],
        &["WriteStatus", "LookUpBootstrapHistory"],
        &["Bind"],
        &["WriteStatus", "CreateBootstrapTask"],
        &["WriteStatus", "BootstrapReady"],
    ];
    assert_eq!(passes, expected);
    let status = model.status(BERLIN);
    assert_eq!(status.bootstrap_version, 1);
    assert_eq!(status.chart_url.as_deref(), Some("oci://registry.example.com/edge/bootstrap-berlin:v0.0.1"));
    assert_eq!(status.observed_generation, 1);
    let acceptances: Vec<String> =
        ["RegistryResolved", "ReleasesResolved", "ReleasesRendered", "BootstrapReady", "Ready"]
            .map(|type_| model.verdict(BERLIN, type_))
            .into();
    assert_eq!(
        acceptances,
        ["True/Resolved", "True/NoConflicts", "True/AllRendered", "True/Ready", "True/Ready"]
    );
    assert!(status.conditions.iter().all(|c| c.observed_generation == Some(1)));
    assert_eq!(model.plan(BERLIN).wake_after, None);
}

#[test]
fn the_bootstrap_input_names_each_chart_with_tag_digest_secret_and_transport() {
    let mut model = Model::scene();
    model.registries.get_mut(&name("edge/reg")).unwrap().spec.plain_http = true;
    model.settle();
    let task = &model.tasks[&name("edge/render-tgt-berlin-1")];
    let input = &task.spec.bootstrap.as_ref().unwrap().input;
    assert_eq!(input.releases.keys().collect::<Vec<_>>(), ["db", "web"]);
    let web = &input.releases["web"];
    assert_eq!(web.repository, "registry.example.com/edge/edge/release-web");
    assert_eq!((web.insecure, web.pull_secret_name.as_deref()), (true, Some("pull")));
    assert!(model.tag_names().contains(&format!("edge/edge/release-web:{}", web.tag)));
    assert_eq!(task.spec.bootstrap.as_ref().unwrap().chart.name, "bootstrap-berlin");
    assert_eq!(task.spec.bootstrap.as_ref().unwrap().chart.version, "v0.0.1");
}

// ---- RegistryResolved ----

#[test]
fn registry_resolved_not_found_when_the_registry_does_not_exist() {
    let mut model = Model::scene();
    model.registries.clear();
    assert_eq!(model.verdict(BERLIN, "RegistryResolved"), "False/NotFound");
    assert_eq!(
        model.message(BERLIN, "RegistryResolved"),
        "Registry edge/reg does not exist: create it, or correct spec.renderRegistryRef"
    );
}

#[test]
fn registry_resolved_not_found_when_the_registry_is_terminating_without_protection() {
    let mut model = Model::scene();
    let registry = model.registries.get_mut(&name("edge/reg")).unwrap();
    terminating(&mut registry.metadata);
    assert_eq!(model.verdict(BERLIN, "RegistryResolved"), "False/NotFound");
    assert!(
        !words(&model.plan(BERLIN)).contains(&"ProtectRegistry"),
        "no new finalizer on a terminating object"
    );
    model.registries.get_mut(&name("edge/reg")).unwrap().metadata.finalizers =
        Some(vec![REGISTRY_REF_FINALIZER.into()]);
    assert_eq!(model.verdict(BERLIN, "RegistryResolved"), "True/Resolved");
}

#[test]
fn registry_resolved_not_granted_from_another_namespace_without_a_grant() {
    let mut model = Model::scene();
    put(&mut model.registries, support::registry("infra", "reg", "registry.example.com"));
    model.targets.get_mut(&name(BERLIN)).unwrap().spec.render_registry_ref.namespace = Some("infra".into());
    assert_eq!(model.verdict(BERLIN, "RegistryResolved"), "False/NotGranted");
    assert!(!words(&model.plan(BERLIN)).contains(&"ProtectRegistry"));
    put(&mut model.grants, support::grant("infra", "g", &[("Target", "edge")], &["Registry"]));
    assert_eq!(model.verdict(BERLIN, "RegistryResolved"), "True/Resolved");
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    model.grants.clear();
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/NotGranted", "revoking works with the next reconcile");
    model.pass(BERLIN);
    assert_eq!(model.tags.len(), 3, "charts stay");
}

#[test]
fn a_missing_grant_is_named_with_both_kinds_and_half_a_grant_says_what_it_lacks() {
    let mut model = Model::scene();
    put(&mut model.registries, support::registry("infra", "reg", "registry.example.com"));
    model.targets.get_mut(&name(BERLIN)).unwrap().spec.render_registry_ref.namespace = Some("infra".into());
    assert_eq!(
        model.message(BERLIN, "RegistryResolved"),
        "Namespace infra does not let Targets of namespace edge use its Registry reg: create a ReferenceGrant there from \
         Target and RenderArtifact to Registry"
    );
    put(&mut model.grants, support::grant("infra", "g", &[("Target", "edge")], &["Registry"]));
    assert_eq!(
        model.message(BERLIN, "RegistryResolved"),
        "Charts are pushed to Registry infra/reg (registry.example.com), but cannot be deleted there: add RenderArtifact \
         of namespace edge to the ReferenceGrant in namespace infra"
    );
    let both = [("Target", "edge"), ("RenderArtifact", "edge")];
    put(&mut model.grants, support::grant("infra", "g", &both, &["Registry"]));
    assert_eq!(
        model.message(BERLIN, "RegistryResolved"),
        "Charts are pushed to Registry infra/reg (registry.example.com)"
    );
}

#[test]
fn registry_resolved_not_watched_outside_the_watched_namespaces() {
    let mut model = Model::scene();
    model.options.watched = Some(vec!["edge".into()]);
    model.targets.get_mut(&name(BERLIN)).unwrap().spec.render_registry_ref.namespace = Some("infra".into());
    assert_eq!(model.verdict(BERLIN, "RegistryResolved"), "False/NotWatched");
    assert_eq!(model.plan(BERLIN).wake_after, None, "only a restart changes that");
}

#[test]
fn registry_resolved_missing_solar_secret_ref_and_still_protected() {
    let mut model = Model::scene();
    model.registries.get_mut(&name("edge/reg")).unwrap().spec.solar_secret_ref = None;
    assert_eq!(model.verdict(BERLIN, "RegistryResolved"), "False/MissingSolarSecretRef");
    assert_eq!(words(&model.plan(BERLIN)), ["AddFinalizer", "ProtectRegistry", "WriteStatus"]);
}

#[test]
fn registry_resolved_resolved() {
    assert_eq!(Model::scene().verdict(BERLIN, "RegistryResolved"), "True/Resolved");
}

#[test]
fn without_a_registry_releases_are_resolved_and_nothing_is_rendered() {
    let mut model = Model::scene();
    model.registries.clear();
    assert_eq!(model.verdict(BERLIN, "ReleasesResolved"), "True/NoConflicts");
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/Pending");
    assert_eq!(model.message(BERLIN, "ReleasesRendered"), "Waits for Registry edge/reg to be resolved");
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "False/Waiting");
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/NotFound");
    assert_eq!(words(&model.plan(BERLIN)), ["AddFinalizer", "WriteStatus"]);
}

// ---- ReleasesResolved ----

#[test]
fn releases_resolved_no_conflicts() {
    assert_eq!(Model::scene().verdict(BERLIN, "ReleasesResolved"), "True/NoConflicts");
}

#[test]
fn releases_resolved_resolved_lists_the_filtered_bindings() {
    let mut model = Model::scene();
    model.bind_release("edge", "web-old", BERLIN);
    model.releases.get_mut(&name("edge/web-old")).unwrap().spec.unique_name = Some("web".into());
    model.releases.get_mut(&name("edge/web-old")).unwrap().spec.priority = -1;
    assert_eq!(model.verdict(BERLIN, "ReleasesResolved"), "True/Resolved");
    assert_eq!(
        model.message(BERLIN, "ReleasesResolved"),
        "Filtered: ReleaseBinding edge/berlin-web-old: Release edge/web already has the unique name web"
    );
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert!(
        !model.tag_names().iter().any(|tag| tag.contains("web-old")),
        "a filtered release is not rendered"
    );
}

#[test]
fn releases_resolved_no_release_bindings() {
    let mut model = Model::scene();
    model.release_bindings.clear();
    assert_eq!(model.verdict(BERLIN, "ReleasesResolved"), "False/NoReleaseBindings");
}

#[test]
fn a_binding_of_another_namespace_is_invisible_without_a_grant() {
    let mut model = Model::scene();
    model.release_bindings.clear();
    model.bind_release("team", "web", BERLIN);
    assert_eq!(model.verdict(BERLIN, "ReleasesResolved"), "False/NoReleaseBindings");
    put(&mut model.grants, support::grant("edge", "g", &[("ReleaseBinding", "team")], &["Target"]));
    assert_eq!(model.verdict(BERLIN, "ReleasesResolved"), "True/NoConflicts");
    model.settle();
    assert!(model.tag_names().iter().any(|tag| tag.starts_with("edge/team/release-web:")));
}

#[test]
fn terminating_bindings_and_releases_count_until_they_are_gone() {
    let mut model = Model::scene();
    terminating(&mut model.release_bindings.get_mut(&name("edge/berlin-web")).unwrap().metadata);
    terminating(&mut model.releases.get_mut(&name("edge/db")).unwrap().metadata);
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(model.tags.len(), 3);
}

// ---- ReleasesRendered ----

#[test]
fn releases_rendered_no_release_bindings() {
    let mut model = Model::scene();
    model.release_bindings.clear();
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/NoReleaseBindings");
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/NoReleaseBindings");
}

#[test]
fn releases_rendered_all_release_bindings_filtered() {
    let mut model = Model::scene();
    for release in model.releases.values_mut() {
        release.spec.unique_name = Some("Not.A.Label".into());
    }
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/AllReleaseBindingsFiltered");
    assert_eq!(model.verdict(BERLIN, "ReleasesResolved"), "True/Resolved");
}

fn conflicting(model: &mut Model) {
    for (registry, secret) in [("one", "a"), ("two", "b")] {
        let mut object = support::registry("edge", registry, "ghcr.io");
        object.spec.target_pull_secret_name = Some(secret.into());
        put(&mut model.registries, object);
        put(&mut model.registry_bindings, support::registry_binding("edge", registry, BERLIN, registry));
    }
}

#[test]
fn releases_rendered_registry_binding_conflict_renders_nothing() {
    let mut model = Model::scene();
    conflicting(&mut model);
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/RegistryBindingConflict");
    assert_eq!(
        model.message(BERLIN, "ReleasesRendered"),
        "Nothing is rendered for a host in conflict: RegistryBindings edge/one and edge/two give host ghcr.io different pull secrets (a and \
         b). Delete one of the bindings, or let their Registries name one pull secret"
    );
    assert!(!words(&model.plan(BERLIN)).contains(&"Bind"));
}

#[test]
fn releases_rendered_missing_dependencies_lists_each_object_and_renders_the_rest() {
    let mut model = Model::scene();
    model.releases.remove(&name("edge/db"));
    model.bind_release("edge", "mail", BERLIN);
    model.versions.remove(&name("edge/mail"));
    model.bind_release("edge", "chat", BERLIN);
    model.releases.get_mut(&name("edge/chat")).unwrap().spec.component_version_ref.namespace =
        Some("shared".into());
    put(&mut model.versions, support::component_version("shared", "chat", "chat"));
    model.settle();
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/MissingDependencies");
    assert_eq!(
        model.message(BERLIN, "ReleasesRendered"),
        "Missing: ComponentVersion shared/chat of Release edge/chat is not granted by a ReferenceGrant in its \
         namespace; Release edge/db of ReleaseBinding edge/berlin-db does not exist; ComponentVersion edge/mail of \
         Release edge/mail does not exist"
    );
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "True/Ready");
    assert_eq!(model.tags.len(), 2, "web is delivered meanwhile");
    put(&mut model.grants, support::grant("shared", "g", &[("Release", "edge")], &["ComponentVersion"]));
    assert!(!model.message(BERLIN, "ReleasesRendered").contains("shared/chat"));
}

#[test]
fn a_component_version_terminating_without_protection_is_missing() {
    let mut model = Model::scene();
    terminating(&mut model.versions.get_mut(&name("edge/web")).unwrap().metadata);
    assert_eq!(
        model.message(BERLIN, "ReleasesRendered"),
        "Missing: ComponentVersion edge/web of Release edge/web is being deleted"
    );
    model.versions.get_mut(&name("edge/web")).unwrap().metadata.finalizers =
        Some(vec![COMPONENT_VERSION_REF_FINALIZER.into()]);
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/Pending");
}

#[test]
fn a_registry_binding_without_its_registry_blocks_charts_that_may_need_it() {
    let mut model = Model::scene();
    model.versions.get_mut(&name("edge/db")).unwrap().spec.resources.get_mut("chart").unwrap().repository =
        "quay.io/acme/db".into();
    let mut quay = support::registry("edge", "quay", "quay.io");
    quay.spec.target_pull_secret_name = Some("quay-pull".into());
    put(&mut model.registries, quay);
    put(&mut model.registry_bindings, support::registry_binding("edge", "quay", BERLIN, "quay"));
    put(&mut model.registry_bindings, support::registry_binding("edge", "ghcr", BERLIN, "ghcr"));
    model.settle();
    assert_eq!(
        model.message(BERLIN, "ReleasesRendered"),
        "Missing: Registry edge/ghcr of RegistryBinding edge/ghcr does not exist"
    );
    assert_eq!(model.tags.len(), 2, "{:?}", model.tag_names());
    assert!(model.tag_names()[1].starts_with("edge/edge/release-db:"));
}

#[test]
fn releases_rendered_missing_registry_binding_in_strict_mode_names_host_and_resource() {
    let mut model = Model::scene();
    model.options.strict = true;
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/MissingRegistryBinding");
    assert_eq!(
        model.message(BERLIN, "ReleasesRendered"),
        "No RegistryBinding of this Target serves host ghcr.io, from which Release edge/db pulls its resource `chart`; \
         host ghcr.io, from which Release edge/web pulls its resource `chart`: create one for a Registry with that host"
    );
    put(&mut model.registries, support::registry("edge", "ghcr", "ghcr.io"));
    put(&mut model.registry_bindings, support::registry_binding("edge", "ghcr", BERLIN, "ghcr"));
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready", "a binding for anonymous pull counts");
}

#[test]
fn in_relaxed_mode_an_unmatched_host_is_pulled_anonymously() {
    let mut model = ready();
    let secret = |model: &Model| {
        let tasks = model.tasks.values().filter_map(|task| task.spec.release.as_ref());
        tasks.map(|config| config.input.resources["chart"].pull_secret_name.clone()).collect::<Vec<_>>()
    };
    assert_eq!(secret(&model), [None, None]);
    let mut ghcr = support::registry("edge", "ghcr", "GHCR.io");
    ghcr.spec.target_pull_secret_name = Some("ghcr-pull".into());
    put(&mut model.registries, ghcr);
    put(&mut model.registry_bindings, support::registry_binding("edge", "ghcr", BERLIN, "ghcr"));
    model.settle();
    assert_eq!(secret(&model), [Some("ghcr-pull".to_owned()), Some("ghcr-pull".to_owned())]);
    assert_eq!(model.status(BERLIN).bootstrap_version, 2);
}

/// A ready Target whose charts pull from ghcr.io with the Secret of a RegistryBinding in the namespace `infra`.
fn ready_with_pull_secret() -> Model {
    let mut model = Model::scene();
    let mut ghcr = support::registry("infra", "ghcr", "ghcr.io");
    ghcr.spec.target_pull_secret_name = Some("ghcr-pull".into());
    put(&mut model.registries, ghcr);
    put(&mut model.registry_bindings, support::registry_binding("infra", "ghcr", BERLIN, "ghcr"));
    put(&mut model.grants, support::grant("edge", "g", &[("RegistryBinding", "infra")], &["Target"]));
    model.settle();
    assert_eq!(pull_secrets(&model), BTreeSet::from([Some("ghcr-pull".to_owned())]));
    model
}

fn pull_secrets(model: &Model) -> BTreeSet<Option<String>> {
    let tasks = model.tasks.values().filter_map(|task| task.spec.release.as_ref());
    tasks.map(|config| config.input.resources["chart"].pull_secret_name.clone()).collect()
}

/// A renamed RegistryBinding is deleted and created again.
#[test]
fn charts_do_without_a_pull_secret_only_some_time_after_its_registry_binding_was_deleted() {
    let mut model = ready_with_pull_secret();
    model.options.removal_delay = Duration::from_secs(10);
    // Another team binds its own Registry for this host, which the Target never used.
    let mut theirs = support::registry("theirs", "ghcr", "ghcr.io");
    theirs.spec.target_pull_secret_name = Some("their-pull".into());
    put(&mut model.registries, theirs);
    put(&mut model.registry_bindings, support::registry_binding("theirs", "ghcr", BERLIN, "ghcr"));
    let binding = model.registry_bindings.remove(&name("infra/ghcr")).unwrap();
    model.pass(BERLIN);
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/MissingRegistryBinding");
    assert!(model.message(BERLIN, "ReleasesRendered").ends_with(
        "create one for a Registry with that host, or new charts will soon pull without a Secret"
    ));
    let left = model.plan(BERLIN).wake_after.unwrap();
    assert!(left > Duration::from_secs(7) && left <= Duration::from_secs(10), "{left:?}");
    let mut renamed = model.clone();
    put(&mut renamed.registry_bindings, binding);
    renamed.settle();
    assert_eq!(renamed.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(renamed.status(BERLIN).bootstrap_version, 1);
    model.seconds += 10;
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!((model.status(BERLIN).bootstrap_version, pull_secrets(&model)), (2, [None].into()));
}

#[test]
fn charts_keep_the_pull_secret_of_a_registry_binding_that_has_lost_its_grant() {
    let mut model = ready_with_pull_secret();
    let grants = std::mem::take(&mut model.grants);
    model.settle();
    model.seconds += 3_600;
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/MissingRegistryBinding");
    assert!(model.message(BERLIN, "Ready").ends_with(
        "grant RegistryBinding to Target for RegistryBinding infra/ghcr, or delete that RegistryBinding"
    ));
    assert_eq!(model.status(BERLIN).bootstrap_version, 1);
    let mut restored = model.clone();
    restored.grants = grants;
    restored.settle();
    assert_eq!(restored.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(restored.status(BERLIN).bootstrap_version, 1);
    model.registry_bindings.clear();
    model.settle();
    assert_eq!((model.status(BERLIN).bootstrap_version, pull_secrets(&model)), (2, [None].into()));
}

#[test]
fn a_registry_binding_that_never_had_a_grant_is_ignored() {
    let mut model = Model::scene();
    put(&mut model.registries, support::registry("infra", "ghcr", "ghcr.io"));
    put(&mut model.registry_bindings, support::registry_binding("infra", "ghcr", BERLIN, "ghcr"));
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
}

fn conflicting_artifact(model: &mut Model, artifact: &str) {
    let mut object = api::RenderArtifact::new(
        artifact,
        api::RenderArtifactSpec {
            base_url: "registry.example.com".into(),
            repository: "somebody/else".into(),
            tag: "v1".into(),
            render_task_ref: "t".into(),
            registry_ref: None,
        },
    );
    object.metadata = support::meta("edge", artifact);
    put(&mut model.artifacts, object);
}

fn bound_artifacts(plan: &TargetPlan) -> Vec<String> {
    let binds = plan.steps.iter().filter_map(|step| match step {
        TargetStep::Bind(order) => Some(order.artifact.to_string()),
        _ => None,
    });
    binds.collect()
}

#[test]
fn a_release_chart_gets_another_tag_if_the_name_of_its_artifact_is_taken() {
    let mut model = Model::scene();
    put(&mut model.targets, support::target("edge", "bonn", "reg"));
    put(&mut model.release_bindings, support::release_binding("edge", "bonn-db", "edge/bonn", "db"));
    let taken = bound_artifacts(&model.plan(BERLIN))[0].clone();
    conflicting_artifact(&mut model, &taken);
    let other = model.artifacts[&name(&format!("edge/{taken}"))].clone();
    model.settle();
    let tags: Vec<_> = (model.artifacts.values())
        .filter(|artifact| artifact.spec.repository.ends_with("release-db"))
        .map(|artifact| artifact.spec.tag.split_once('-').unwrap().0)
        .collect();
    assert_eq!(tags, ["v0.0.2"], "both Targets use the chart");
    assert_eq!(model.artifacts[&name(&format!("edge/{taken}"))], other);
    for target in [BERLIN, "edge/bonn"] {
        assert_eq!(model.verdict(target, "Ready"), "True/Ready");
    }
}

#[test]
fn a_taken_name_that_only_the_artifact_knows_of_is_avoided_as_well() {
    let mut model = Model::scene();
    let taken = bound_artifacts(&model.plan(BERLIN))[0].clone();
    let with = solar_core::charts::coordinates::Coordinates {
        base_url: "h".into(),
        repository: "r".into(),
        tag: "t".into(),
    };
    let answers = &mut model.memory.entry(name(BERLIN)).or_default().answers;
    answers.insert(taken.as_str().into(), BindAnswer::Collision { with });
    let bound = bound_artifacts(&model.plan(BERLIN));
    assert!(bound.len() == 2 && !bound.contains(&taken), "{bound:?}");
}

/// Hashes collide, so another Target may have a binding or task with the needed name.
#[test]
fn a_taken_name_is_skipped() {
    let mut model = Model::scene();
    put(&mut model.targets, support::target("edge", "bonn", "reg"));
    put(&mut model.release_bindings, support::release_binding("edge", "bonn-web", "edge/bonn", "web"));
    model.settle();
    // The binding and the task of bonn for the shared chart get the names of berlin's, which are deleted.
    let web = web_artifact(&model);
    let (taken, bonns) = (names::binding(&web, "berlin"), names::binding(&web, "bonn"));
    model.bindings.remove(&name(&format!("edge/{taken}"))).unwrap();
    let mut binding = model.bindings.remove(&name(&format!("edge/{bonns}"))).unwrap();
    binding.metadata.name = Some(taken.clone());
    put(&mut model.bindings, binding);
    let tasks_of = |model: &Model, target: &str| -> Vec<ObjectName> {
        let all = model.tasks.iter().filter(|(_, it)| it.spec.repository.ends_with("release-web"));
        all.filter(|(_, it)| it.spec.owner_name == target).map(|(name, _)| name.clone()).collect()
    };
    let berlins = tasks_of(&model, "berlin").remove(0);
    model.tasks.remove(&berlins);
    let mut task = model.tasks.remove(&tasks_of(&model, "bonn")[0]).unwrap();
    task.metadata.name = Some(berlins.name.to_string());
    put(&mut model.tasks, task);
    model.memory.clear();

    model.settle();
    for target in [BERLIN, "edge/bonn"] {
        assert_eq!(model.verdict(target, "Ready"), "True/Ready");
    }
    assert_eq!(model.bindings[&name(&format!("edge/{taken}"))].spec.owner_name, "bonn");
    assert_eq!(tasks_of(&model, "bonn"), std::slice::from_ref(&berlins));
    assert_eq!(tasks_of(&model, "berlin").len(), 1);
    assert!(!tasks_of(&model, "berlin").contains(&berlins));
    model.delete_target("edge/bonn");
    model.settle();
    assert!(model.artifacts.contains_key(&name(&format!("edge/{web}"))), "berlin is still bound to it");
}

#[test]
fn releases_rendered_release_failed_names_the_release_and_the_tasks_message() {
    let mut model = Model::scene();
    model.failing.insert("web".into(), "entrypoint \"x\" is not in resources".into());
    model.settle();
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/ReleaseFailed");
    assert_eq!(model.message(BERLIN, "Ready"), "Release edge/web: entrypoint \"x\" is not in resources");
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "True/Ready");
}

#[test]
fn releases_rendered_pending_says_the_same_before_and_after_the_task_exists() {
    let mut model = Model::scene();
    model.pass(BERLIN);
    let message = model.message(BERLIN, "ReleasesRendered");
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/Pending");
    assert_eq!(message, "Waits for release charts, among them that of Release edge/web");
    model.pass(BERLIN);
    assert_eq!(model.plan(BERLIN).steps, [], "nothing is written while tasks run");
    assert_eq!(model.status_writes, 1);
}

#[test]
fn releases_rendered_pending_says_why_an_earlier_chart_is_not_deleted() {
    let mut model = Model::scene();
    let artifact = bound_artifacts(&model.plan(BERLIN))[0].clone();
    model.terminating.insert(artifact.clone());
    model.pass(BERLIN);
    assert_eq!(
        model.message(BERLIN, "ReleasesRendered"),
        "Waits for an earlier chart to be deleted from the registry: the registry does not answer"
    );
    assert_eq!(model.plan(BERLIN).wake_after, Some(Duration::from_secs(7)));
    assert_eq!(bound_artifacts(&model.plan(BERLIN)), std::slice::from_ref(&artifact));
    let until = at(model.seconds + 3);
    model.memory.get_mut(&name(BERLIN)).unwrap().ask_again.insert(artifact.as_str().into(), until);
    let plan = model.plan(BERLIN);
    assert_eq!(plan.wake_after, Some(Duration::from_secs(3)));
    assert_eq!(bound_artifacts(&plan), [""; 0], "not before the time has come");
    assert_eq!(words(&plan), ["CreateReleaseTask", "WriteStatus"], "the other release goes on");
    model.seconds += 3;
    assert_eq!(bound_artifacts(&model.plan(BERLIN)), [artifact]);
}

#[test]
fn a_refused_binding_fails_the_release_and_is_retried_after_its_delay() {
    let mut model = Model::scene();
    let artifact = bound_artifacts(&model.plan(BERLIN))[0].clone();
    let cause = "create RenderBinding edge/x: forbidden: no role".to_owned();
    let refused = BindAnswer::Refused { retry_after: Duration::from_secs(30), cause };
    let memory = model.memory.entry(name(BERLIN)).or_default();
    memory.answers.insert(artifact.as_str().into(), refused);
    let until = at(model.seconds + 30);
    model.memory.get_mut(&name(BERLIN)).unwrap().ask_again.insert(artifact.as_str().into(), until);
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/ReleaseFailed");
    assert!(
        model
            .message(BERLIN, "ReleasesRendered")
            .ends_with("create RenderBinding edge/x: forbidden: no role")
    );
    let plan = model.plan(BERLIN);
    assert_eq!(plan.wake_after, Some(Duration::from_secs(30)));
    assert!(!bound_artifacts(&plan).contains(&artifact), "not before the time has come");
    model.seconds += 30;
    assert!(bound_artifacts(&model.plan(BERLIN)).contains(&artifact));
}

fn refuse(model: &mut Model, task: &str, seconds: i64) {
    let refused =
        RefusedTask { until: at(model.seconds + seconds), cause: format!("create RenderTask {task}: no") };
    model.memory.entry(name(BERLIN)).or_default().refused.insert(task.into(), refused);
}

fn created(plan: &TargetPlan) -> Vec<String> {
    let creates = plan.steps.iter().filter_map(|step| match step {
        TargetStep::CreateReleaseTask(order) => Some(order.name.to_string()),
        TargetStep::CreateBootstrapTask(order) => Some(order.name.to_string()),
        _ => None,
    });
    creates.collect()
}

#[test]
fn a_refused_task_fails_the_release_and_is_retried_after_its_delay() {
    let mut model = Model::scene();
    model.pass(BERLIN);
    let tasks = created(&model.plan(BERLIN));
    assert_eq!(tasks.len(), 2);
    refuse(&mut model, &tasks[1], 30);
    let plan = model.plan(BERLIN);
    assert_eq!(created(&plan), tasks[..1], "the other release goes on, and nothing is tried before its time");
    assert_eq!(plan.wake_after, Some(Duration::from_secs(30)));
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/ReleaseFailed");
    let said = format!("Release edge/web: create RenderTask {}: no", tasks[1]);
    assert_eq!(model.message(BERLIN, "ReleasesRendered"), said);
    model.carry_out(BERLIN, &plan);
    model.seconds += 30;
    let plan = model.plan(BERLIN);
    assert_eq!(created(&plan), tasks[1..]);
    assert_eq!(model.message(BERLIN, "ReleasesRendered"), said, "the message stays until it is created");
    model.memory.get_mut(&name(BERLIN)).unwrap().refused.clear();
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
}

#[test]
fn a_refused_bootstrap_task_is_reported_and_keeps_its_version() {
    let mut model = Model::scene();
    let plan = loop {
        let plan = model.plan(BERLIN);
        if created(&plan) == ["render-tgt-berlin-1"] {
            break plan;
        }
        model.carry_out(BERLIN, &plan);
        model.render();
    };
    let written = plan.steps.iter().find_map(|step| match step {
        TargetStep::WriteStatus(status) => Some(status.clone()),
        _ => None,
    });
    model.targets.get_mut(&name(BERLIN)).unwrap().status = written;
    let given = plan.steps.iter().find_map(|step| match step {
        TargetStep::CreateBootstrapTask(order) => Some(order.given),
        _ => None,
    });
    model.memory.get_mut(&name(BERLIN)).unwrap().given = given;
    refuse(&mut model, "render-tgt-berlin-1", 30);
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "False/Failed");
    assert_eq!(model.message(BERLIN, "BootstrapReady"), "create RenderTask render-tgt-berlin-1: no");
    assert_eq!(created(&model.plan(BERLIN)), [""; 0]);
    assert_eq!(model.plan(BERLIN).wake_after, Some(Duration::from_secs(30)));
    model.seconds += 30;
    let plan = model.plan(BERLIN);
    assert_eq!(created(&plan), ["render-tgt-berlin-1"]);
    model.carry_out(BERLIN, &plan);
    assert_eq!(model.status(BERLIN).bootstrap_version, 1);
}

#[test]
fn a_failed_step_blocks_only_the_steps_that_need_it() {
    let mut model = Model::scene();
    let first = model.plan(BERLIN);
    model.carry_out(BERLIN, &first);
    let second = model.plan(BERLIN);
    let of = |plan: &TargetPlan, word: &str| {
        let index = words(plan).iter().position(|found| *found == word).unwrap();
        plan.steps[index].clone()
    };
    let (finalizer, protect) = (of(&first, "AddFinalizer"), of(&first, "ProtectRegistry"));
    let (bind, write) = (of(&first, "Bind"), of(&first, "WriteStatus"));
    let create = of(&second, "CreateReleaseTask");
    let unbind = TargetStep::Unbind { artifact: "a".into() };
    let delete = |name: &str| TargetStep::DeleteTask { name: name.into(), uid: "u".into() };
    let request = TargetStep::RequestRender { name: "t".into(), uid: "u".into(), request: "r".into() };
    let updated = TargetStep::RemoveFinalizer;
    let rows = [
        (&finalizer, &protect, false),
        (&finalizer, &bind, false),
        (&finalizer, &create, false),
        (&finalizer, &write, true),
        (&protect, &bind, false),
        (&protect, &create, false),
        (&protect, &write, true),
        (&bind, &bind, true),
        (&bind, &create, true),
        (&bind, &write, true),
        (&create, &create, true),
        (&create, &write, true),
        (&create, &unbind, true),
        (&request, &create, true),
        (&write, &create, false),
        (&write, &unbind, false),
        (&write, &delete("a"), false),
        (&delete("a"), &delete("b"), true),
        (&delete("a"), &bind, true),
        (&delete("a"), &write, true),
        (&delete("a"), &unbind, false),
        (&delete("a"), &updated, false),
        (&unbind, &unbind, true),
    ];
    for (failed, step, goes) in rows {
        assert_eq!(step.is_independent_of(failed), goes, "{step:?} after {failed:?} failed");
    }
}

#[test]
fn a_skipped_version_causes_one_event() {
    let mut model = Model::scene();
    let taken = solar_core::naming::names::artifact(
        "edge",
        "registry.example.com",
        "edge/bootstrap-berlin",
        "v0.0.1",
    );
    conflicting_artifact(&mut model, &taken);
    let next = solar_core::naming::names::artifact(
        "edge",
        "registry.example.com",
        "edge/bootstrap-berlin",
        "v0.0.2",
    );
    model.terminating.insert(next.clone());
    let told = |model: &Model| model.events.iter().filter(|event| event.starts_with("NameCollision")).count();
    while !bound_artifacts(&model.plan(BERLIN)).contains(&next) {
        model.pass(BERLIN);
        model.render();
    }
    for _ in 0..3 {
        let plan = model.plan(BERLIN);
        assert!(bound_artifacts(&plan).contains(&next), "asked in each reconcile: {plan:?}");
        // The actor keeps the answer.
        let answers = model.memory[&name(BERLIN)].answers.clone();
        model.carry_out(BERLIN, &plan);
        let memory = model.memory.get_mut(&name(BERLIN)).unwrap();
        for (artifact, answer) in answers {
            memory.answers.entry(artifact).or_insert(answer);
        }
    }
    assert_eq!(told(&model), 1, "{:?}", model.events);
}

#[test]
fn releases_rendered_all_rendered() {
    assert_eq!(ready().verdict(BERLIN, "ReleasesRendered"), "True/AllRendered");
}

#[test]
fn the_condition_names_the_first_cause_that_applies() {
    let mut model = Model::scene();
    model.options.strict = true;
    model.releases.remove(&name("edge/db"));
    conflicting(&mut model);
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/RegistryBindingConflict");
    model.registry_bindings.clear();
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/MissingDependencies");
    model.release_bindings.remove(&name("edge/berlin-db"));
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/MissingRegistryBinding");
    model.options.strict = false;
    model.bind_release("edge", "db", BERLIN);
    model.failing.insert("db".into(), "no".into());
    model.settle();
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/ReleaseFailed");
    model.release_bindings.clear();
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/NoReleaseBindings");
}

// ---- Rendered charts can be pulled ----

#[test]
fn a_succeeded_task_counts_once_its_artifact_has_the_same_digest() {
    let mut model = Model::scene();
    model.pass(BERLIN);
    model.pass(BERLIN);
    model.render();
    for digest in [None, Some("sha256:other".to_owned())] {
        let mut lost = model.clone();
        let artifact = lost.artifacts.values_mut().next().unwrap();
        artifact.status.as_mut().unwrap().digest = digest;
        assert_eq!(lost.verdict(BERLIN, "ReleasesRendered"), "False/Pending");
    }
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "True/AllRendered");
}

#[test]
fn a_tag_deleted_by_another_client_is_pushed_again_before_the_bootstrap() {
    let mut model = ready();
    let lost = model.artifacts.values_mut().find(|a| a.spec.repository.ends_with("release-web")).unwrap();
    lost.status.as_mut().unwrap().digest = None;
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "False/Waiting");
    model.pass(BERLIN);
    assert!(model.status(BERLIN).chart_url.is_some(), "the earlier address stays");
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(model.status(BERLIN).bootstrap_version, 1);
}

#[test]
fn nothing_is_created_for_an_unbound_artifact() {
    let mut model = Model::scene();
    let plan = model.plan(BERLIN);
    model.carry_out(BERLIN, &plan);
    model.bindings.clear();
    model.memory.clear();
    let words = words(&model.plan(BERLIN));
    assert_eq!(words, ["Bind", "Bind"]);
}

#[test]
fn a_chart_of_another_target_needs_a_binding_of_its_own() {
    let mut model = ready();
    put(&mut model.targets, support::target("edge", "bonn", "reg"));
    put(&mut model.release_bindings, support::release_binding("edge", "bonn-web", "edge/bonn", "web"));
    model.settle();
    let lost = solar_core::naming::names::binding(&web_artifact(&model), "berlin");
    model.bindings.remove(&name(&format!("edge/{lost}"))).unwrap();
    model.memory.clear();
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/Pending");
    assert_eq!(bound_artifacts(&model.plan(BERLIN)), [web_artifact(&model)]);
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
}

#[test]
fn an_answer_counts_before_the_cache_shows_the_binding() {
    let mut model = Model::scene();
    model.pass(BERLIN);
    let mut blind = model.clone();
    blind.bindings.clear();
    blind.artifacts.clear();
    let words = words(&blind.plan(BERLIN));
    assert_eq!(words.iter().filter(|word| **word == "CreateReleaseTask").count(), 2);
    assert!(!words.contains(&"Bind"));
}

// ---- BootstrapReady ----

#[test]
fn bootstrap_ready_rendering_keeps_the_earlier_chart() {
    let mut model = ready();
    touch_values(&mut model, "edge/web", 2);
    for _ in 0..20 {
        if model.verdict(BERLIN, "BootstrapReady") == "False/Rendering" {
            break;
        }
        model.pass(BERLIN);
        model.render();
    }
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "False/Rendering");
    let url = "oci://registry.example.com/edge/bootstrap-berlin:v0.0.1";
    assert_eq!(model.status(BERLIN).chart_url.as_deref(), Some(url));
    assert!(model.tag_names().contains(&"edge/bootstrap-berlin:v0.0.1".to_owned()));
}

#[test]
fn bootstrap_ready_failed_names_the_cause_and_keeps_the_earlier_chart() {
    let mut model = ready();
    touch_values(&mut model, "edge/web", 2);
    model.failing.insert("berlin".into(), "too large".into());
    // Only the new task fails.
    for _ in 0..20 {
        model.pass(BERLIN);
        let old = model.tasks.get(&name("edge/render-tgt-berlin-1")).cloned();
        model.render();
        if let Some(old) = old {
            put(&mut model.tasks, old);
        }
    }
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "False/Failed");
    assert_eq!(model.message(BERLIN, "BootstrapReady"), "Bootstrap version 2 failed: too large");
    assert_eq!(model.status(BERLIN).bootstrap_version, 2);
    assert!(model.status(BERLIN).chart_url.unwrap().ends_with("v0.0.1"));
    assert!(
        model.tasks.contains_key(&name("edge/render-tgt-berlin-1")),
        "old and new stand beside each other"
    );
}

#[test]
fn bootstrap_ready_stays_true_while_the_input_is_unchanged() {
    let mut model = ready();
    let release = model.releases.get_mut(&name("edge/web")).unwrap();
    release.metadata.generation = Some(9);
    release.spec.priority = 5;
    assert_eq!(model.plan(BERLIN).steps, [], "no new task, tag or bootstrap");
    model.targets.get_mut(&name(BERLIN)).unwrap().metadata.labels = Some(labels(&[("zone", "a")]));
    let [TargetStep::WriteStatus(new)] = &model.plan(BERLIN).steps[..] else {
        panic!("a label only costs a status")
    };
    let old = model.status(BERLIN);
    assert_ne!(new.observed_inputs, old.observed_inputs);
    assert_eq!(*new, solar_api::TargetStatus { observed_inputs: new.observed_inputs.clone(), ..old });
}

#[test]
fn userdata_is_part_of_the_bootstrap_only() {
    let mut model = ready();
    let before = model.tag_names();
    model.targets.get_mut(&name(BERLIN)).unwrap().spec.userdata =
        Some(support::object(&json!({"site": "b"})));
    model.settle();
    let changed: Vec<String> = model.tag_names().into_iter().filter(|tag| !before.contains(tag)).collect();
    assert_eq!(changed, ["edge/bootstrap-berlin:v0.0.2"]);
}

// ---- Ready and suspension ----

#[test]
fn a_suspended_target_does_nothing_and_keeps_its_other_conditions() {
    let mut model = ready();
    touch_values(&mut model, "edge/web", 2);
    let annotations = &mut model.targets.get_mut(&name(BERLIN)).unwrap().metadata.annotations;
    *annotations = Some([(SUSPEND_ANNOTATION.to_owned(), "true".to_owned())].into());
    assert_eq!(words(&model.plan(BERLIN)), ["WriteStatus"]);
    model.pass(BERLIN);
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/Suspended");
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "True/Ready");
    assert_eq!(model.plan(BERLIN).steps, []);
    model.delete_target(BERLIN);
    model.settle();
    assert!(model.targets.is_empty(), "deletion goes on");
}

#[test]
fn the_wait_of_a_target_begins_when_it_is_resumed_or_gets_its_first_release() {
    let since = |model: &Model| solar_core::targets::since(&model.status(BERLIN).conditions);
    let mut model = ready();
    touch_values(&mut model, "edge/web", 2);
    let suspend = Some([(SUSPEND_ANNOTATION.to_owned(), "true".to_owned())].into());
    for annotations in [suspend, None] {
        model.seconds += 500_000;
        let now = at(model.seconds);
        model.targets.get_mut(&name(BERLIN)).unwrap().metadata.annotations = annotations;
        model.pass(BERLIN);
        assert_eq!(since(&model), Some(now));
    }
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/Pending");

    let mut model = Model::scene();
    let bindings = std::mem::take(&mut model.release_bindings);
    model.pass(BERLIN);
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/NoReleaseBindings");
    model.seconds += 500_000;
    let now = at(model.seconds);
    model.release_bindings = bindings;
    model.pass(BERLIN);
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/Pending");
    assert_eq!(since(&model), Some(now));
}

#[test]
fn only_the_text_true_suspends() {
    for (text, suspends) in
        [("true", true), ("false", false), ("True", false), ("yes", false), ("", false), (" true", false)]
    {
        let mut model = Model::scene();
        let target = model.targets.get_mut(&name(BERLIN)).unwrap();
        target.metadata.annotations = Some([(SUSPEND_ANNOTATION.to_owned(), text.to_owned())].into());
        assert_eq!(model.verdict(BERLIN, "Ready") == "False/Suspended", suspends, "{text:?}");
    }
}

#[test]
fn conditions_of_other_clients_are_kept() {
    let mut model = Model::scene();
    let status = api::TargetStatus { conditions: vec![condition("Foreign", "mine")], ..Default::default() };
    model.targets.get_mut(&name(BERLIN)).unwrap().status = Some(status.clone());
    model.settle();
    assert_eq!(model.status(BERLIN).conditions[0], status.conditions[0]);
}

#[test]
fn a_new_generation_alone_is_written_once() {
    let mut model = ready();
    model.targets.get_mut(&name(BERLIN)).unwrap().metadata.generation = Some(2);
    assert_eq!(words(&model.plan(BERLIN)), ["WriteStatus"]);
    model.settle();
    assert_eq!(model.status(BERLIN).observed_generation, 2);
    assert!(model.status(BERLIN).conditions.iter().all(|c| c.observed_generation == Some(2)));
}

// ---- Timers ----

#[test]
fn a_timer_repeats_the_check_while_something_is_missing() {
    let mut model = Model::scene();
    model.releases.remove(&name("edge/db"));
    model.settle();
    let since = model
        .status(BERLIN)
        .conditions
        .iter()
        .find(|c| c.type_ == "ReleasesRendered")
        .unwrap()
        .last_transition_time
        .0;
    for (elapsed, at_least, at_most) in
        [(0, 5_000, 6_250), (4, 1_000, 2_250), (5, 10_000, 12_500), (615, 300_000, 375_000)]
    {
        model.seconds = since.as_second() + elapsed;
        let wait = model.plan(BERLIN).wake_after.unwrap().as_millis();
        assert!((at_least..=at_most).contains(&wait), "{wait} ms after {elapsed} s");
    }
    let mut other = Model::scene();
    other.registries.clear();
    assert!(other.plan(BERLIN).wake_after.is_some());
    assert_eq!(ready().plan(BERLIN).wake_after, None);
}

// ---- Content decides ----

#[test]
fn only_new_content_takes_the_current_generation() {
    let mut model = ready();
    let tag = |model: &Model| {
        model.tag_names().into_iter().find(|tag| tag.starts_with("edge/edge/release-web:")).unwrap()
    };
    assert!(tag(&model).starts_with("edge/edge/release-web:v0.0.1-"));
    touch_values(&mut model, "edge/web", 2);
    model.settle();
    assert!(tag(&model).starts_with("edge/edge/release-web:v0.0.2-"));
    assert_eq!(model.status(BERLIN).bootstrap_version, 2);
    assert_eq!(model.tags.len(), 3, "what is stale is gone: {:?}", model.tag_names());
}

#[test]
fn a_second_target_uses_the_existing_tag_of_the_same_content() {
    let mut model = ready();
    model.releases.get_mut(&name("edge/web")).unwrap().metadata.generation = Some(7);
    put(&mut model.targets, support::target("edge", "bonn", "reg"));
    put(&mut model.release_bindings, support::release_binding("edge", "bonn-web", "edge/bonn", "web"));
    model.settle();
    assert_eq!(model.tag_names().iter().filter(|tag| tag.contains("release-web")).count(), 1);
    let web =
        model.artifacts.values().filter(|artifact| artifact.spec.repository.ends_with("release-web")).count();
    let holders =
        model.bindings.values().filter(|b| b.spec.render_artifact_ref.name == web_artifact(&model)).count();
    assert_eq!((web, holders), (1, 2), "one artifact, two bindings");
    let tasks = model.tasks.values().filter(|task| task.spec.repository.ends_with("release-web")).count();
    assert_eq!(tasks, 2, "each Target has its own task");
}

fn web_artifact(model: &Model) -> String {
    let artifact =
        model.artifacts.values().find(|artifact| artifact.spec.repository.ends_with("release-web"));
    artifact.unwrap().metadata.name.clone().unwrap()
}

#[test]
fn of_several_existing_tags_the_bound_one_or_the_highest_is_used() {
    let mut model = Model::scene();
    model.release_bindings.remove(&name("edge/berlin-db"));
    let tag = |model: &Model| {
        let plan = model.plan(BERLIN);
        let bind = plan.steps.iter().find_map(|step| match step {
            TargetStep::Bind(order) => Some(order.coordinates.tag.to_string()),
            _ => None,
        });
        bind.unwrap()
    };
    let hash = tag(&model).split_once('-').unwrap().1.to_owned();
    for generation in [4, 12, 9] {
        let artifact = format!("other-{generation}");
        conflicting_artifact(&mut model, &artifact);
        let spec = &mut model.artifacts.get_mut(&name(&format!("edge/{artifact}"))).unwrap().spec;
        spec.repository = "edge/edge/release-web".into();
        spec.tag = format!("v0.0.{generation}-{hash}");
    }
    assert_eq!(tag(&model), format!("v0.0.12-{hash}"));
    terminating(&mut model.artifacts.get_mut(&name("edge/other-12")).unwrap().metadata);
    assert_eq!(tag(&model), format!("v0.0.9-{hash}"), "the tag of a deleted task is not used");
    model.artifacts.clear();
    model.pass(BERLIN);
    conflicting_artifact(&mut model, "other-20");
    let spec = &mut model.artifacts.get_mut(&name("edge/other-20")).unwrap().spec;
    spec.repository = "edge/edge/release-web".into();
    spec.tag = format!("v0.0.20-{hash}");
    model.settle();
    assert!(
        model.tag_names().contains(&format!("edge/edge/release-web:v0.0.1-{hash}")),
        "{:?}",
        model.tag_names()
    );
}

#[test]
fn a_registry_that_moves_to_another_host_gets_every_chart_under_the_same_tag() {
    let mut model = ready();
    let before = model.tag_names();
    model.registries.get_mut(&name("edge/reg")).unwrap().spec.hostname =
        "https://Other.example.com:443/".into();
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert!(model.tags.keys().all(|c| c.base_url.as_ref() == "other.example.com"), "{:?}", model.tags);
    let releases =
        |tags: &[String]| tags.iter().filter(|tag| tag.contains("release-")).cloned().collect::<Vec<_>>();
    assert_eq!(releases(&model.tag_names()), releases(&before));
    assert_eq!(model.status(BERLIN).bootstrap_version, 2);
}

/// The cluster follows the earlier address until an operator changes it there.
#[test]
fn an_event_says_what_to_do_when_the_bootstrap_charts_move_to_another_registry() {
    let mut model = ready();
    model.options.stale_grace = Duration::from_mins(60);
    model.registries.get_mut(&name("edge/reg")).unwrap().spec.hostname = "other.example.com".into();
    model.settle();
    touch_values(&mut model, "edge/web", 2);
    model.settle();
    let moved: Vec<&String> =
        model.events.iter().filter(|event| event.starts_with("BootstrapMoved")).collect();
    assert_eq!(moved.len(), 1, "{moved:?}");
    let replaced = model.bindings.values().find_map(|binding| {
        let is_old =
            model.artifacts[&name(&format!("edge/{}", binding.spec.render_artifact_ref.name))].spec.base_url
                == "registry.example.com";
        binding.metadata.annotations.as_ref().filter(|_| is_old)?.get(REPLACED_AT_ANNOTATION)
    });
    let replaced: jiff::Timestamp = replaced.unwrap().parse().unwrap();
    let parts = [
        "pushed to oci://other.example.com/edge/bootstrap-berlin,",
        "at oci://registry.example.com/edge/bootstrap-berlin,",
        "`solar-controller bootstrap edge/berlin`",
        &format!("until {}:", at(replaced.as_second() + 3_600)),
    ];
    for part in parts {
        assert!(moved[0].contains(part), "{part}: {moved:?}");
    }
}

#[test]
fn another_registry_with_the_same_host_corrects_the_bindings_and_renders_nothing() {
    let mut model = ready();
    let mut other = support::registry("edge", "reg2", "registry.example.com");
    other.spec.target_pull_secret_name = Some("pull".into());
    put(&mut model.registries, other);
    model.targets.get_mut(&name(BERLIN)).unwrap().spec.render_registry_ref.name = "reg2".into();
    let plan = model.plan(BERLIN);
    assert_eq!(words(&plan), ["ProtectRegistry", "Bind", "Bind", "Bind", "WriteStatus"]);
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(model.status(BERLIN).bootstrap_version, 1);
    assert!(model.bindings.values().all(|b| b.spec.registry_ref.as_ref().unwrap().name == "reg2"));
}

#[test]
fn a_failed_task_for_an_earlier_registry_is_replaced() {
    let mut model = Model::scene();
    model.failing.insert("web".into(), "401".into());
    model.settle();
    model.failing.clear();
    let mut other = support::registry("edge", "reg2", "registry.example.com");
    other.spec.target_pull_secret_name = Some("pull".into());
    put(&mut model.registries, other);
    model.targets.get_mut(&name(BERLIN)).unwrap().spec.render_registry_ref.name = "reg2".into();
    model.pass(BERLIN);
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
}

// ---- Bootstrap versions ----

#[test]
fn the_first_version_is_one_or_follows_earlier_versions() {
    for (tag, version) in [(None, 1), (Some("v0.0.6"), 7), (Some("v0.0.6-1a2b3c4d"), 1), (Some("latest"), 1)]
    {
        let mut model = Model::scene();
        if let Some(tag) = tag {
            let coordinates = solar_core::charts::coordinates::Coordinates {
                base_url: "registry.example.com".into(),
                repository: "edge/bootstrap-berlin".into(),
                tag: tag.into(),
            };
            model.tags.insert(coordinates, "sha256:old".into());
        }
        model.settle();
        assert_eq!(model.status(BERLIN).bootstrap_version, version, "{tag:?}");
    }
}

#[test]
fn the_version_of_an_artifact_is_never_used_for_other_content() {
    let mut model = ready();
    conflicting_artifact(&mut model, "old");
    let spec = &mut model.artifacts.get_mut(&name("edge/old")).unwrap().spec;
    spec.repository = "edge/bootstrap-berlin".into();
    spec.tag = "v0.0.41".into();
    touch_values(&mut model, "edge/web", 2);
    model.settle();
    assert_eq!(model.status(BERLIN).bootstrap_version, 42);
}

#[test]
fn a_version_whose_task_is_gone_is_not_used_again() {
    let mut model = ready();
    model.tasks.remove(&name("edge/render-tgt-berlin-1"));
    model.memory.clear();
    model.settle();
    assert_eq!(model.status(BERLIN).bootstrap_version, 2);
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert!(!model.tag_names().contains(&"edge/bootstrap-berlin:v0.0.1".to_owned()));
}

#[test]
fn a_new_version_is_not_skipped_while_the_watch_lags() {
    let mut model = ready();
    touch_values(&mut model, "edge/web", 2);
    while !model.tasks.contains_key(&name("edge/render-tgt-berlin-2")) {
        model.pass(BERLIN);
        model.render();
    }
    let mut lagging = model.clone();
    lagging.tasks.remove(&name("edge/render-tgt-berlin-2"));
    let created = |model: &Model| {
        model.plan(BERLIN).steps.into_iter().find_map(|step| match step {
            TargetStep::CreateBootstrapTask(order) => Some(order.given.version),
            _ => None,
        })
    };
    assert_eq!(created(&lagging), Some(2), "the same once more, which changes nothing");
    touch_values(&mut lagging, "edge/web", 3);
    lagging.settle();
    assert_eq!(lagging.status(BERLIN).bootstrap_version, 3, "other content gets another version");
}

#[test]
fn a_prepared_version_is_used_and_not_skipped() {
    let mut model = Model::scene();
    while !model.artifacts.values().any(|a| a.spec.repository == "edge/bootstrap-berlin") {
        model.pass(BERLIN);
        model.render();
    }
    for answered in [true, false] {
        let mut next = model.clone();
        if !answered {
            next.memory.get_mut(&name(BERLIN)).unwrap().answers.clear();
        }
        next.settle();
        assert_eq!(next.status(BERLIN).bootstrap_version, 1);
    }
}

/// Another client wrote the version into the status. It counts unless it is the last possible one or higher.
#[test]
fn an_impossible_version_in_the_status_is_ignored() {
    let last = MAX_BOOTSTRAP_VERSION;
    // The written version, the version that results, and the one after a change of the content.
    let rows = [(-7, 1, 2), (i64::MIN, 1, 2), (i64::MAX, 1, 2), (last + 1, 1, 2), (last, 1, 2), (41, 42, 43)];
    for (written, now, next) in rows {
        for restarted in [false, true] {
            let mut model = ready();
            let set = |model: &mut Model| {
                model.targets.get_mut(&name(BERLIN)).unwrap().status.as_mut().unwrap().bootstrap_version =
                    written;
                if restarted {
                    model.memory.clear();
                }
            };
            let mut changed = model.clone();
            set(&mut model);
            model.settle();
            assert_eq!(model.status(BERLIN).bootstrap_version, now, "{written} {restarted}");
            assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready", "{written} {restarted}");
            touch_values(&mut model, "edge/web", 2);
            model.settle();
            assert_eq!(model.status(BERLIN).bootstrap_version, next, "{written} {restarted}");
            let tag = format!("edge/bootstrap-berlin:v0.0.{next}");
            assert!(model.tag_names().contains(&tag), "{:?}", model.tag_names());
            // The content changes before the Target has searched for earlier versions.
            set(&mut changed);
            touch_values(&mut changed, "edge/web", 2);
            changed.settle();
            let then = if written == 41 { 42 } else { 2 };
            assert_eq!(changed.status(BERLIN).bootstrap_version, then, "{written} {restarted}");
        }
    }
}

#[test]
fn the_target_reports_that_the_last_version_is_used() {
    let mut model = ready();
    conflicting_artifact(&mut model, "old");
    let spec = &mut model.artifacts.get_mut(&name("edge/old")).unwrap().spec;
    spec.repository = "edge/bootstrap-berlin".into();
    spec.tag = format!("v0.0.{MAX_BOOTSTRAP_VERSION}");
    touch_values(&mut model, "edge/web", 2);
    model.settle();
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "False/Failed");
    let said = model.message(BERLIN, "BootstrapReady");
    let wanted =
        "Version 9007199254740991 of edge/bootstrap-berlin is used and none can follow: delete the tag";
    assert!(said.starts_with(wanted), "{said}");
    assert!(model.tag_names().contains(&"edge/bootstrap-berlin:v0.0.1".to_owned()), "the old chart stays");
    model.artifacts.remove(&name("edge/old"));
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(model.status(BERLIN).bootstrap_version, 2);
}

#[test]
fn a_bootstrap_version_with_taken_names_is_skipped_and_reported() {
    let mut model = Model::scene();
    let artifact = solar_core::naming::names::artifact(
        "edge",
        "registry.example.com",
        "edge/bootstrap-berlin",
        "v0.0.1",
    );
    conflicting_artifact(&mut model, &artifact);
    let mut task = api::RenderTask::new("render-tgt-berlin-2", support::bootstrap_task_spec());
    task.metadata = support::meta("edge", "render-tgt-berlin-2");
    task.spec.owner_name = "somebody".into();
    task.spec.tag = "v9".into();
    put(&mut model.tasks, task);
    let mut passes = 0;
    while model.status(BERLIN).bootstrap_version == 0 {
        model.pass(BERLIN);
        if passes > 1 {
            render_own(&mut model);
        }
        passes += 1;
        assert!(passes < 20);
    }
    assert_eq!(model.status(BERLIN).bootstrap_version, 3);
    assert_eq!(model.events.iter().filter(|event| event.starts_with("NameCollision")).count(), 2);
}

/// If the artifact is gone, the Target's task still shows the tag of its content.
#[test]
fn the_tag_of_an_existing_task_is_used_again_when_its_artifact_is_gone() {
    let mut model = ready();
    let before = model.tag_names();
    model.artifacts.clear();
    model.bindings.clear();
    let release = model.releases.get_mut(&name("edge/web")).unwrap();
    release.spec.priority = 7;
    release.metadata.generation = Some(9);
    release.metadata.resource_version = Some("9".into());
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(model.tag_names(), before);
}

/// Renders without the task that has no owner.
fn render_own(model: &mut Model) {
    let foreign = model.tasks.remove(&name("edge/render-tgt-berlin-2"));
    model.render();
    if let Some(foreign) = foreign {
        put(&mut model.tasks, foreign);
    }
}

// ---- Events ----

#[test]
fn each_change_causes_one_event() {
    let mut model = Model::scene();
    model.failing.insert("web".into(), "no entrypoint".into());
    model.settle();
    let count =
        |model: &Model, start: &str| model.events.iter().filter(|event| event.starts_with(start)).count();
    assert_eq!(count(&model, "RenderFailed: Release edge/web: no entrypoint"), 1);
    model.failing.clear();
    model.settle();
    assert_eq!(count(&model, "BootstrapReady: Bootstrap version 2 is ready, digest sha256:"), 1);
    conflicting(&mut model);
    model.settle();
    model.settle();
    assert_eq!(count(&model, "RegistryBindingConflict"), 1);
    assert_eq!(model.events.len(), 4, "{:?}", model.events);
}

// ---- Deleting outdated charts ----

fn minutes(model: &mut Model, minutes: i64) {
    model.seconds += 60 * minutes;
    model.settle();
}

#[test]
fn a_replaced_chart_is_kept_for_the_grace_period_and_its_task_deleted_at_once() {
    let mut model = ready();
    model.options.stale_grace = Duration::from_mins(60);
    let first = model.tag_names();
    touch_values(&mut model, "edge/web", 2);
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!((model.tags.len(), model.tasks.len()), (5, 3), "{:?}", model.tag_names());
    let left = model.plan(BERLIN).wake_after.expect("it looks again by itself");
    assert!(left <= Duration::from_mins(60) && left > Duration::from_mins(59), "{left:?}");
    // The memory does not contain it.
    model.memory.clear();
    model.seconds += i64::try_from(left.as_secs()).unwrap() - 1;
    assert_eq!(model.plan(BERLIN).steps, []);
    model.seconds += 1;
    assert_eq!(words(&model.plan(BERLIN)), ["Unbind", "Unbind"]);
    model.settle();
    assert_eq!(model.tags.len(), 3);
    assert!(model.tag_names().iter().filter(|tag| first.contains(tag)).all(|tag| tag.contains("release-db")));
    assert_eq!(model.plan(BERLIN).wake_after, None);
}

#[test]
fn the_bindings_of_replaced_and_held_charts_follow_a_renamed_registry() {
    let mut model = ready();
    model.options.keep_bootstraps = 3;
    touch_values(&mut model, "edge/web", 2);
    model.settle();
    model.versions.retain(|name, _| !name.name.starts_with("db"));
    model.settle();
    let tags = model.tag_names();
    let mut renamed = support::registry("edge", "renamed", "registry.example.com");
    renamed.spec.target_pull_secret_name = Some("pull".into());
    put(&mut model.registries, renamed);
    model.targets.get_mut(&name(BERLIN)).unwrap().spec.render_registry_ref.name = "renamed".into();
    model.settle();
    let named: BTreeSet<_> =
        model.bindings.values().map(|it| &*it.spec.registry_ref.as_ref().unwrap().name).collect();
    assert_eq!((named, model.tag_names()), (["renamed"].into(), tags));
    assert_eq!(model.plan(BERLIN).steps, []);
}

/// The grace period is one hour for each chart, even with a change every twenty minutes.
#[test]
fn each_chart_has_its_own_grace_period() {
    let mut model = ready();
    model.options.stale_grace = Duration::from_mins(60);
    for value in 2..12 {
        touch_values(&mut model, "edge/web", value);
        minutes(&mut model, 20);
        assert!(
            model.tags.len() <= 9,
            "three replaced pairs beside the current charts: {:?}",
            model.tag_names()
        );
    }
    minutes(&mut model, 60);
    assert_eq!(model.tags.len(), 3, "{:?}", model.tag_names());
}

#[test]
fn the_last_bootstrap_versions_are_kept_with_their_charts_whatever_their_age() {
    let mut model = ready();
    model.options.keep_bootstraps = 2;
    let mut charts = vec![model.tag_names()];
    for value in 2..6 {
        touch_values(&mut model, "edge/web", value);
        minutes(&mut model, 1_000);
        charts.push(model.tag_names());
        let bootstraps = model.tag_names().iter().filter(|tag| tag.contains("bootstrap")).count();
        assert_eq!(bootstraps, usize::try_from(value).unwrap().min(3), "{:?}", model.tag_names());
        assert_eq!(model.tags.len(), 2 * bootstraps + 1, "each with its web chart, and one db chart for all");
    }
    assert_eq!(model.plan(BERLIN).wake_after, None, "the grace period does not end that");
    // The values of last week are restored. Their chart exists, and counts as current again.
    touch_values(&mut model, "edge/web", 4);
    let pushed = model.tag_names();
    model.settle();
    assert_eq!(model.status(BERLIN).bootstrap_version, 6);
    let new: Vec<_> = model.tag_names().into_iter().filter(|tag| !pushed.contains(tag)).collect();
    assert_eq!(new, ["edge/bootstrap-berlin:v0.0.6"]);
    let current = model.tasks.values().find(|task| task.spec.repository.ends_with("release-web")).unwrap();
    let artifact = CachedRenderTask::from(current).artifact().clone();
    let binding = model.bindings.values().find(|it| it.spec.render_artifact_ref.name == *artifact.name);
    assert_eq!(binding.unwrap().metadata.annotations, None, "it is not replaced any more");
    // Without releases the others are kept as well.
    model.release_bindings.clear();
    model.settle();
    assert!(model.tag_names().contains(&"edge/bootstrap-berlin:v0.0.6".to_owned()));
}

/// A cluster that was rolled back to the oldest version installs the new one some minutes later.
#[test]
fn the_oldest_kept_version_stays_until_clusters_have_seen_the_new_one() {
    let mut model = ready();
    (model.options.keep_bootstraps, model.options.stale_grace) = (2, Duration::from_mins(60));
    let versions = |model: &Model| -> Vec<String> {
        let tags = model.tag_names().into_iter();
        tags.filter_map(|tag| Some(tag.split_once("bootstrap-berlin:v0.0.")?.1.to_owned())).collect()
    };
    for value in 2..5 {
        minutes(&mut model, 1_000);
        touch_values(&mut model, "edge/web", value);
        model.settle();
    }
    assert_eq!(versions(&model), ["1", "2", "3", "4"]);
    let wake_after = model.plan(BERLIN).wake_after;
    assert!(wake_after.is_some_and(|after| after <= Duration::from_mins(60)), "{wake_after:?}");
    minutes(&mut model, 61);
    assert_eq!(versions(&model), ["2", "3", "4"]);
}

/// The controller restarts after it has marked the release chart, and before it marks the bootstrap chart.
#[test]
fn a_release_chart_stays_while_a_bootstrap_chart_in_its_grace_period_uses_it() {
    let mut model = ready();
    (model.options.keep_bootstraps, model.options.stale_grace) = (3, Duration::from_mins(60));
    touch_values(&mut model, "edge/web", 2);
    let mut plan = model.plan(BERLIN);
    while !words(&plan).contains(&"MarkReplaced") {
        model.carry_out(BERLIN, &plan);
        model.render();
        plan = model.plan(BERLIN);
    }
    let first = words(&plan).iter().position(|word| *word == "MarkReplaced").unwrap();
    plan.steps.truncate(first + 1);
    model.carry_out(BERLIN, &plan);
    minutes(&mut model, 5);
    let tags = model.tag_names();
    assert_eq!(tags.len(), 5, "{tags:?}");
    for passed in [57, 60] {
        minutes(&mut model, passed);
        assert_eq!(model.tag_names(), tags);
    }
}

/// An earlier registry may be switched off, and its Registry deleted.
#[test]
fn versions_on_another_registry_are_kept_for_the_grace_period_only() {
    let mut model = ready();
    (model.options.keep_bootstraps, model.options.stale_grace) = (3, Duration::from_mins(60));
    model.registries.get_mut(&name("edge/reg")).unwrap().spec.hostname = "other.example.com".into();
    model.settle();
    assert_eq!(model.tags.len(), 6);
    minutes(&mut model, 61);
    assert!(model.tags.keys().all(|chart| *chart.base_url == *"other.example.com"), "{:?}", model.tags);
    assert_eq!(model.tags.len(), 3);
}

#[test]
fn charts_that_were_never_pushed_to_a_mistyped_host_are_released_without_a_grace_period() {
    let mut model = ready();
    (model.options.keep_bootstraps, model.options.stale_grace) = (3, Duration::from_mins(60));
    let host = |model: &mut Model, host: &str| {
        model.registries.get_mut(&name("edge/reg")).unwrap().spec.hostname = host.into();
        model.settle();
    };
    model.failing.insert("web".into(), "no such host".into());
    host(&mut model, "mistyped.example.com");
    let mistyped = |model: &Model| {
        let artifacts = model.artifacts.iter();
        let there = artifacts.filter(|(_, artifact)| artifact.spec.base_url == "mistyped.example.com");
        let pushed = there.clone().filter(|(_, it)| it.status.as_ref().is_some_and(|it| it.digest.is_some()));
        (there.count(), pushed.count())
    };
    assert_eq!(mistyped(&model), (3, 2), "the bootstrap chart holds web");
    model.failing.clear();
    // Their jobs would fail for ever.
    model.tasks.retain(|_, task| task.spec.base_url != "mistyped.example.com");
    host(&mut model, "registry.example.com");
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(mistyped(&model), (2, 2), "a chart that was pushed stays for the grace period");
}

/// An earlier version of the controller did not mark its bindings.
#[test]
fn an_outdated_binding_without_a_mark_counts_as_replaced_now() {
    let mut model = ready();
    touch_values(&mut model, "edge/web", 2);
    // The old bindings exist when the new version starts.
    model.options.stale_grace = Duration::from_mins(60);
    model.settle();
    model.bindings.values_mut().for_each(|binding| binding.metadata.annotations = None);
    minutes(&mut model, 59);
    assert_eq!(model.tags.len(), 5);
    minutes(&mut model, 61);
    assert_eq!(model.tags.len(), 3);
}

/// Another client may have written the annotation. A difference between clocks is tolerated, a year is not.
#[test]
fn a_replacement_in_the_future_has_its_whole_grace_period() {
    for (ahead, goes) in [(-60, true), (59, false), (61, false), (31_536_000, false)] {
        let mut model = ready();
        model.options.stale_grace = Duration::from_mins(1);
        touch_values(&mut model, "edge/web", 2);
        model.settle();
        let then = at(model.seconds + ahead).to_string();
        for binding in model.bindings.values_mut() {
            let annotations = binding.metadata.annotations.iter_mut();
            let since = annotations.filter_map(|noted| noted.get_mut(REPLACED_AT_ANNOTATION));
            since.for_each(|since| since.clone_from(&then));
        }
        assert_eq!(words(&model.plan(BERLIN)).contains(&"Unbind"), goes, "{ahead} s ahead");
    }
}

#[test]
fn charts_of_a_filtered_release_are_deleted_once_the_new_bootstrap_is_ready() {
    let mut model = ready();
    let selector = LabelSelector { match_labels: Some(labels(&[("app", "web")])), match_expressions: None };
    model.releases.get_mut(&name("edge/web")).unwrap().metadata.labels = Some(labels(&[("app", "web")]));
    let db = model.releases.get_mut(&name("edge/db")).unwrap();
    db.spec.anti_affinity = Some(selector);
    db.spec.priority = 1;
    model.settle();
    let tags = model.tag_names();
    assert_eq!(tags.len(), 2, "{tags:?}");
    assert!(
        tags[0].starts_with("edge/bootstrap-berlin:v0.0.2") && tags[1].starts_with("edge/edge/release-db:")
    );
}

#[test]
fn unbinding_the_last_release_creates_an_empty_bootstrap_chart() {
    let mut model = ready();
    model.release_bindings.clear();
    model.settle();
    assert_eq!(model.tag_names(), ["edge/bootstrap-berlin:v0.0.2"]);
    let input = &model.tasks[&name("edge/render-tgt-berlin-2")].spec.bootstrap.as_ref().unwrap().input;
    assert!(input.releases.is_empty());
    let status = model.status(BERLIN);
    assert_eq!(status.bootstrap_version, 2);
    assert!(status.chart_url.unwrap().ends_with("/edge/bootstrap-berlin:v0.0.2"));
    let acceptances = ["ReleasesResolved", "ReleasesRendered", "BootstrapReady", "Ready"]
        .map(|type_| model.verdict(BERLIN, type_));
    let none = "False/NoReleaseBindings";
    assert_eq!(acceptances, [none, none, "True/Ready", none]);
    model.bind_release("edge", "web", BERLIN);
    model.settle();
    assert_eq!(model.status(BERLIN).bootstrap_version, 3);
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
}

/// A renamed ReleaseBinding is deleted and created again.
/// The registry is down while a ReleaseBinding is missing. Clusters must never see the chart without the release.
#[test]
fn a_pending_chart_without_a_release_is_withdrawn_when_the_release_is_bound_again() {
    let mut model = ready();
    let binding = model.release_bindings.remove(&name("edge/berlin-web")).unwrap();
    model.failing.insert("berlin".into(), "the registry does not answer".into());
    model.settle();
    let bootstraps = |model: &Model| -> Vec<String> {
        let tasks = model.tasks.values().filter(|task| task.spec.bootstrap.is_some());
        tasks.map(|task| task.spec.tag.clone()).collect()
    };
    assert_eq!(bootstraps(&model), ["v0.0.1", "v0.0.2"]);
    put(&mut model.release_bindings, binding);
    // Its values were changed meanwhile, so its own chart has to wait as well.
    touch_values(&mut model, "edge/web", 2);
    model.failing.insert("web".into(), "the registry does not answer".into());
    model.settle();
    assert_eq!(bootstraps(&model), ["v0.0.1", "v0.0.3"]);
    let mut charts = model.tasks.values().filter_map(|task| task.spec.bootstrap.as_ref());
    assert!(charts.all(|chart| chart.input.releases.contains_key("web")));
    model.failing.clear();
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!((model.status(BERLIN).bootstrap_version, bootstraps(&model)), (4, vec!["v0.0.4".to_owned()]));
}

/// The process ends after a push, before any status shows the new version. Clusters may have found the chart.
#[test]
fn a_withdrawn_chart_that_was_pushed_is_followed_by_a_newer_one() {
    let mut model = ready();
    model.postpones = true;
    let binding = model.release_bindings.remove(&name("edge/berlin-web")).unwrap();
    let task = name("edge/render-tgt-berlin-2");
    while !model.tasks.contains_key(&task) {
        assert!(model.pass(BERLIN));
    }
    assert_eq!(model.status(BERLIN).bootstrap_version, 1);
    let coordinates = (*CachedRenderTask::from(&model.tasks[&task]).coordinates).clone();
    model.tags.insert(coordinates, "sha256:without-web".into());
    model.memory.clear();
    put(&mut model.release_bindings, binding);
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(model.status(BERLIN).bootstrap_version, 3);
}

/// The registry is down while another release has a higher priority for a moment.
#[test]
fn a_pending_chart_that_replaces_a_release_is_withdrawn_when_its_priority_is_lowered_again() {
    let mut model = ready();
    model.bind_release("edge", "new", BERLIN);
    model.releases.get_mut(&name("edge/new")).unwrap().spec.component_version_ref.name = "web".into();
    model.settle();
    let set_priority = |model: &mut Model, priority| {
        model.releases.get_mut(&name("edge/new")).unwrap().spec.priority = priority;
        model.settle();
    };
    let installs_new = |model: &Model| {
        let mut charts = model.tasks.values().filter_map(|task| task.spec.bootstrap.as_ref());
        charts.any(|chart| chart.input.releases["web"].repository.ends_with("release-new"))
    };
    model.failing.insert("berlin".into(), "the registry does not answer".into());
    set_priority(&mut model, 1);
    assert!(installs_new(&model));
    set_priority(&mut model, 0);
    assert!(!installs_new(&model));
    model.failing.clear();
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert!(!installs_new(&model));
}

#[test]
fn a_renamed_release_binding_does_not_empty_the_bootstrap_chart() {
    let mut model = ready();
    model.options.removal_delay = Duration::from_secs(10);
    let bindings = std::mem::take(&mut model.release_bindings);
    model.pass(BERLIN);
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "False/Waiting");
    let left = model.plan(BERLIN).wake_after.unwrap();
    assert!(left > Duration::from_secs(7) && left <= Duration::from_secs(10), "{left:?}");
    let mut renamed = model.clone();
    renamed.release_bindings = bindings;
    renamed.settle();
    assert_eq!(renamed.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(renamed.status(BERLIN).bootstrap_version, 1);
    model.seconds += 10;
    model.settle();
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "True/Ready");
    assert_eq!(model.status(BERLIN).bootstrap_version, 2);
}

#[test]
fn a_target_without_a_bootstrap_chart_gets_no_empty_one() {
    let mut model = Model::scene();
    while model.tags.is_empty() {
        model.pass(BERLIN);
        model.render();
    }
    model.release_bindings.clear();
    model.settle();
    assert!(model.tags.is_empty() && model.tasks.is_empty() && model.bindings.is_empty());
    assert_eq!(model.status(BERLIN).chart_url, None);
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "False/Waiting");
}

/// A typo must not uninstall a cluster.
#[test]
fn the_last_charts_are_kept_when_all_releases_are_filtered() {
    let mut model = ready();
    let (tags, url) = (model.tag_names(), model.status(BERLIN).chart_url);
    for release in model.releases.values_mut() {
        release.spec.unique_name = Some("Not.A.Label".into());
    }
    model.settle();
    assert_eq!((model.tag_names(), model.status(BERLIN).chart_url), (tags, url));
}

#[test]
fn a_lost_grant_deletes_nothing() {
    let mut model = Model::scene();
    model.release_bindings.clear();
    model.bind_release("team", "web", BERLIN);
    put(&mut model.grants, support::grant("edge", "g", &[("ReleaseBinding", "team")], &["Target"]));
    model.settle();
    let tags = model.tag_names();
    model.grants.clear();
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/NoReleaseBindings");
    let status = model.status(BERLIN);
    let said = solar_core::reporting::condition::find(&status.conditions, "Ready").unwrap();
    assert!(said.message.contains("has lost its grant"), "{}", said.message);
    assert_eq!(model.tag_names(), tags);
    assert!(status.chart_url.is_some());
    model.release_bindings.clear();
    model.settle();
    assert_eq!(model.tag_names(), ["edge/bootstrap-berlin:v0.0.2"], "now nothing is bound");
}

#[test]
fn a_release_that_has_lost_its_grant_stays_installed_until_its_binding_is_deleted() {
    let mut model = Model::scene();
    model.bind_release("team", "mail", BERLIN);
    put(&mut model.grants, support::grant("edge", "g", &[("ReleaseBinding", "team")], &["Target"]));
    model.settle();
    let tags = model.tag_names();
    model.grants.clear();
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/MissingDependencies");
    assert_eq!((model.status(BERLIN).bootstrap_version, model.tag_names()), (1, tags));
    model.release_bindings.remove(&name("team/berlin-mail"));
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(model.tags.len(), 3, "{:?}", model.tag_names());
}

#[test]
fn a_lost_grant_of_a_release_that_was_never_installed_does_not_matter() {
    let mut model = ready();
    let grant = support::grant("edge", "g", &[("ReleaseBinding", "team")], &["Target"]);
    put(&mut model.grants, grant);
    model.bind_release("team", "mail", BERLIN);
    while !model.tasks.keys().any(|task| task.name.contains("mail")) {
        model.pass(BERLIN);
    }
    model.grants.clear();
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
}

/// The time while something else is wrong does not count.
#[test]
fn the_delay_of_an_uninstallation_begins_when_everything_else_is_well() {
    let mut model = Model::scene();
    model.bind_release("team", "mail", BERLIN);
    let grant = support::grant("edge", "g", &[("ReleaseBinding", "team")], &["Target"]);
    put(&mut model.grants, grant);
    model.settle();
    model.options.removal_delay = Duration::from_secs(10);
    model.grants.clear();
    model.settle();
    model.seconds += 60;
    model.pass(BERLIN);
    model.release_bindings.remove(&name("team/berlin-mail"));
    model.pass(BERLIN);
    model.pass(BERLIN);
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "False/Waiting");
    assert_eq!(model.status(BERLIN).bootstrap_version, 1);
}

/// The namespace of the Registry and the ReleaseBindings was deleted, and is restored later.
#[test]
fn the_delay_of_an_uninstallation_begins_when_the_registry_is_back() {
    let mut model = ready();
    model.options.removal_delay = Duration::from_secs(10);
    let registries = std::mem::take(&mut model.registries);
    let bindings = std::mem::take(&mut model.release_bindings);
    model.settle();
    model.seconds += 60;
    model.settle();
    model.registries = registries;
    model.pass(BERLIN);
    model.pass(BERLIN);
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "False/Waiting");
    model.release_bindings = bindings;
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(model.status(BERLIN).bootstrap_version, 1);
}

#[test]
fn an_empty_bootstrap_chart_does_not_wait_for_the_registry_of_a_registry_binding() {
    let mut model = ready();
    model.options.removal_delay = Duration::from_secs(10);
    put(&mut model.registry_bindings, support::registry_binding("edge", "ghcr", BERLIN, "missing"));
    model.release_bindings.clear();
    model.pass(BERLIN);
    model.seconds += 10;
    model.settle();
    assert_eq!(model.tag_names(), ["edge/bootstrap-berlin:v0.0.2"]);
}

#[test]
fn an_installed_release_is_not_uninstalled_because_it_becomes_invalid() {
    let selector = |operator: &str| {
        let requirement = json!({ "key": "tier", "operator": operator, "values": null });
        Some(serde_json::from_value(json!({ "matchExpressions": [requirement] })).unwrap())
    };
    let name_of = |name: &str| (Some(name.to_owned()), None);
    // The last two are valid, but would uninstall a release of equal priority.
    for (unique_name, anti_affinity) in
        [name_of("Not.A.Label"), (None, selector("in")), name_of("db"), (None, selector("DoesNotExist"))]
    {
        let mut model = ready();
        let tags = model.tag_names();
        let release = &mut model.releases.get_mut(&name("edge/web")).unwrap().spec;
        let before = release.clone();
        (release.unique_name, release.anti_affinity) = (unique_name, anti_affinity);
        model.settle();
        assert_eq!(model.verdict(BERLIN, "Ready"), "False/ReleaseFailed");
        assert_eq!((model.status(BERLIN).bootstrap_version, model.tag_names()), (1, tags));
        model.releases.get_mut(&name("edge/web")).unwrap().spec = before;
        model.settle();
        assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    }
}

/// A renamed or relabelled object is often deleted and created again.
#[test]
fn a_running_release_of_higher_priority_does_not_take_the_unique_name_of_another_running_one() {
    let mut model = ready();
    let tags = model.tag_names();
    let release = &mut model.releases.get_mut(&name("edge/web")).unwrap().spec;
    (release.unique_name, release.priority) = (Some("db".into()), 1);
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/HeldBack");
    assert!(model.message(BERLIN, "Ready").starts_with("Release edge/db now shares the unique name db"));
    assert_eq!(model.tag_names(), tags);
}

/// Its second binding is filtered as a duplicate of the first one.
#[test]
fn a_release_that_is_bound_twice_gives_way_as_well() {
    let mut model = ready();
    put(&mut model.release_bindings, support::release_binding("edge", "second", BERLIN, "db"));
    model.settle();
    let release = &mut model.releases.get_mut(&name("edge/web")).unwrap().spec;
    (release.anti_affinity, release.priority) = (Some(LabelSelector::default()), 1);
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready", "{}", model.message(BERLIN, "Ready"));
    assert_eq!((model.status(BERLIN).bootstrap_version, model.tags.len()), (2, 2), "{:?}", model.tag_names());
}

/// The release with the higher priority is excluded by a third one.
#[test]
fn an_installed_release_gives_way_only_to_one_that_is_installed() {
    let mut model = ready();
    model.bind_release("edge", "new", BERLIN);
    let new = &mut model.releases.get_mut(&name("edge/new")).unwrap().spec;
    (new.unique_name, new.priority) = (Some("db".into()), 1);
    let web = model.releases.get_mut(&name("edge/web")).unwrap();
    web.spec.priority = 2;
    web.spec.anti_affinity =
        Some(LabelSelector { match_labels: Some(labels(&[("new", "yes")])), ..Default::default() });
    model.releases.get_mut(&name("edge/new")).unwrap().metadata.labels = Some(labels(&[("new", "yes")]));
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/ReleaseFailed");
    assert_eq!(model.status(BERLIN).bootstrap_version, 1);
}

#[test]
fn one_of_several_releases_is_uninstalled_only_after_a_delay() {
    let mut model = ready();
    model.options.removal_delay = Duration::from_secs(10);
    let binding = model.release_bindings.remove(&name("edge/berlin-web")).unwrap();
    model.pass(BERLIN);
    model.pass(BERLIN);
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "False/Waiting");
    let mut restored = model.clone();
    put(&mut restored.release_bindings, binding);
    restored.settle();
    assert_eq!(restored.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(restored.status(BERLIN).bootstrap_version, 1);
    model.seconds += 10;
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(model.status(BERLIN).bootstrap_version, 2);
}

#[test]
fn a_release_that_takes_over_a_unique_name_is_installed_without_a_delay() {
    let mut model = ready();
    model.options.removal_delay = Duration::from_secs(3_600);
    let mut release = model.releases[&name("edge/web")].clone();
    release.metadata.name = Some("web-2".into());
    release.spec.values = serde_json::from_value(json!({ "replicas": 2 })).unwrap();
    put(&mut model.releases, release);
    model.release_bindings.remove(&name("edge/berlin-web"));
    put(&mut model.release_bindings, support::release_binding("edge", "berlin-web-2", BERLIN, "web-2"));
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(model.status(BERLIN).bootstrap_version, 2);
}

/// A Profile that switches its Release changes `releaseRef` of its bindings.
#[test]
fn a_binding_that_names_another_release_replaces_the_installed_one_without_a_delay() {
    let mut model = ready();
    let accepted = Wanted::yes("Accepted", "Accepted", "").condition(1, Time(at(model.seconds)));
    model.seconds += 60;
    model.options.removal_delay = Duration::from_secs(10);
    let mut release = model.releases[&name("edge/web")].clone();
    release.metadata.name = Some("web-2".into());
    put(&mut model.releases, release);
    let binding = model.release_bindings.get_mut(&name("edge/berlin-web")).unwrap();
    binding.spec.release_ref.name = "web-2".into();
    binding.metadata.generation = Some(2);
    binding.status = Some(api::ReleaseBindingStatus { conditions: vec![accepted], ..Default::default() });
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(model.status(BERLIN).bootstrap_version, 2);
}

/// Two teams bind the same component, and the first one renames its binding.
#[test]
fn a_waiting_release_of_the_same_name_does_not_replace_one_whose_binding_is_renamed() {
    let mut model = ready();
    model.options.removal_delay = Duration::from_secs(10);
    let mut other = model.releases[&name("edge/web")].clone();
    other.metadata.name = Some("web-2".into());
    put(&mut model.releases, other);
    let mut waits = support::release_binding("edge", "a-waits", BERLIN, "web-2");
    // It was accepted once, while a ComponentVersion was missing.
    let accepted = Wanted::yes("Accepted", "Accepted", "").condition(1, Time(at(0)));
    waits.status = Some(api::ReleaseBindingStatus { conditions: vec![accepted], ..Default::default() });
    put(&mut model.release_bindings, waits);
    model.settle();
    assert_eq!(model.status(BERLIN).bootstrap_version, 1);
    let mut binding = model.release_bindings.remove(&name("edge/berlin-web")).unwrap();
    for _ in 0..4 {
        model.pass(BERLIN);
        model.render();
    }
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "False/Waiting");
    let mut renamed = model.clone();
    binding.metadata.name = Some("renamed".into());
    binding.metadata.creation_timestamp = Some(Time(at(renamed.seconds)));
    put(&mut renamed.release_bindings, binding);
    renamed.settle();
    assert_eq!(renamed.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(renamed.status(BERLIN).bootstrap_version, 1);
    model.seconds += 10;
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert_eq!(model.status(BERLIN).bootstrap_version, 2);
}

#[test]
fn a_binding_that_never_had_a_grant_is_ignored() {
    let mut model = ready();
    model.release_bindings.clear();
    model.bind_release("team", "mail", BERLIN);
    model.settle();
    assert_eq!(model.tag_names(), ["edge/bootstrap-berlin:v0.0.2"]);
}

#[test]
fn a_release_deleted_while_it_is_bound_keeps_its_chart() {
    let mut model = ready();
    let tags = model.tag_names();
    model.releases.remove(&name("edge/web"));
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/MissingDependencies");
    assert_eq!(model.tag_names(), tags);
}

// ---- Deletion, shared charts and successors ----

#[test]
fn deleting_a_target_removes_tasks_then_bindings_then_the_finalizer() {
    let mut model = ready();
    model.delete_target(BERLIN);
    let plan = model.plan(BERLIN);
    let expected = ["DeleteTask", "DeleteTask", "DeleteTask", "Unbind", "Unbind", "Unbind"];
    assert_eq!(words(&plan), expected);
    model.carry_out(BERLIN, &plan);
    assert_eq!(words(&model.plan(BERLIN)), ["RemoveFinalizer"]);
    model.settle();
    assert!(model.targets.is_empty() && model.tags.is_empty() && model.artifacts.is_empty());
}

#[test]
fn a_deleted_target_waits_for_tasks_that_are_still_there() {
    let mut model = ready();
    model.delete_target(BERLIN);
    for task in model.tasks.values_mut() {
        terminating(&mut task.metadata);
    }
    model.bindings.clear();
    assert_eq!(model.plan(BERLIN).steps, []);
}

#[test]
fn a_target_without_dependents_is_deleted_at_once() {
    let mut model = Model::scene();
    model.targets.get_mut(&name(BERLIN)).unwrap().metadata.finalizers = Some(vec![TARGET_FINALIZER.into()]);
    model.delete_target(BERLIN);
    assert_eq!(words(&model.plan(BERLIN)), ["RemoveFinalizer"]);
    model.targets.get_mut(&name(BERLIN)).unwrap().metadata.finalizers = Some(vec!["other/finalizer".into()]);
    assert_eq!(model.plan(BERLIN).steps, []);
}

#[test]
fn a_shared_chart_is_deleted_with_the_last_target_that_uses_it() {
    let mut model = ready();
    put(&mut model.targets, support::target("edge", "bonn", "reg"));
    for release in ["web", "db"] {
        let binding = support::release_binding("edge", &format!("bonn-{release}"), "edge/bonn", release);
        put(&mut model.release_bindings, binding);
    }
    model.settle();
    assert_eq!(model.tags.len(), 4);
    model.delete_target(BERLIN);
    model.settle();
    assert_eq!(model.tags.len(), 3, "{:?}", model.tag_names());
    assert_eq!(model.verdict("edge/bonn", "Ready"), "True/Ready");
    model.delete_target("edge/bonn");
    model.settle();
    assert!(model.tags.is_empty());
}

#[test]
fn a_recreated_target_adopts_nothing_of_its_predecessor() {
    let mut model = ready();
    let mut again = support::target("edge", "berlin", "reg");
    again.metadata.uid = Some("uid-second".into());
    put(&mut model.targets, again);
    model.memory.clear();
    let plan = model.plan(BERLIN);
    assert_eq!(words(&plan).iter().filter(|word| **word == "DeleteTask").count(), 3);
    assert_eq!(
        words(&plan).iter().filter(|word| **word == "Bind").count(),
        2,
        "held by another uid is not held"
    );
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "False/Waiting");
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert!(model.bindings.values().filter(|b| !b.spec.render_artifact_ref.name.is_empty()).count() >= 3);
    assert!(
        model.tasks.values().all(|t| t.metadata.owner_references.as_ref().unwrap()[0].uid == "uid-second")
    );
    assert_eq!(model.status(BERLIN).bootstrap_version, 2, "the old chart's version is not used again");
}

// ---- Restored backups ----

#[test]
fn objects_of_a_restored_backup_are_adopted_and_not_created_again() {
    let mut model = ready();
    (model.options.keep_bootstraps, model.options.stale_grace) = (3, Duration::from_mins(60));
    touch_values(&mut model, "edge/web", 2);
    model.settle();
    let (tags, tasks) = (model.tags.clone(), model.tasks.keys().cloned().collect::<Vec<_>>());
    model.restore();
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    let added: Vec<_> = model.tags.keys().filter(|it| !tags.contains_key(it)).map(|it| &*it.tag).collect();
    assert_eq!(added, ["v0.0.3"], "the new writer announces itself");
    assert_eq!(model.tags.len(), tags.len() + 1, "including the versions for a rollback");
    let tags = model.tags.clone();
    let created = model.tasks.iter().filter(|(name, _)| !tasks.contains(name));
    assert_eq!(created.map(|(_, task)| &*task.spec.tag).collect::<Vec<_>>(), ["v0.0.3"]);
    assert_eq!(model.status(BERLIN).bootstrap_version, 3);
    let owned =
        |owners: &Option<Vec<OwnerReference>>| owners.as_ref().is_some_and(|owners| owners.len() == 1);
    assert!(model.tasks.values().all(|task| owned(&task.metadata.owner_references)));
    assert!(model.bindings.values().all(|binding| owned(&binding.metadata.owner_references)));
    minutes(&mut model, 61);
    assert_eq!(model.tags, tags, "version 1 is still one of the last three");
    model.delete_target(BERLIN);
    model.settle();
    assert!(model.targets.is_empty() && model.tags.is_empty());
}

/// Clusters still use the old hostname.
#[test]
fn restored_charts_on_an_earlier_host_are_kept_for_the_grace_period() {
    let mut model = ready();
    model.options.stale_grace = Duration::from_mins(60);
    model.restore();
    model.registries.get_mut(&name("edge/reg")).unwrap().spec.hostname = "other.example.com".into();
    model.settle();
    assert_eq!((model.verdict(BERLIN, "Ready").as_str(), model.tags.len()), ("True/Ready", 6));
    minutes(&mut model, 61);
    assert_eq!(model.tags.len(), 3);
}

#[test]
fn a_target_restored_before_its_release_bindings_keeps_its_charts() {
    let mut model = ready();
    model.options.stale_grace = Duration::from_mins(60);
    let tags = model.tags.clone();
    model.restore();
    let bindings = std::mem::take(&mut model.release_bindings);
    minutes(&mut model, 30);
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/NoReleaseBindings");
    assert_eq!(model.tags.len(), tags.len() + 1, "the new writer announces itself");
    let announced = model.tasks[&name("edge/render-tgt-berlin-2")].spec.bootstrap.as_ref().unwrap();
    assert_eq!(announced.input.releases.keys().collect::<Vec<_>>(), ["db", "web"]);
    model.release_bindings = bindings;
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "True/Ready");
    assert!(tags.iter().all(|(tag, digest)| model.tags.get(tag) == Some(digest)));
}

#[test]
fn a_task_with_changed_content_is_replaced() {
    let mut model = ready();
    let task = model.tasks.values_mut().find(|task| task.spec.release.is_some()).unwrap();
    task.spec.release.as_mut().unwrap().values = support::object(&json!({"renamed": 1}));
    assert!(words(&model.plan(BERLIN)).contains(&"DeleteTask"));
    assert_eq!(model.verdict(BERLIN, "ReleasesRendered"), "False/Pending");
}

#[test]
fn names_at_their_limits_work() {
    let mut model = Model::default();
    let long = "a".repeat(253);
    put(&mut model.registries, support::registry("edge", &long, "[2001:DB8::1]:5000"));
    put(&mut model.targets, support::target("edge", &long, &long));
    let target = format!("edge/{long}");
    put(&mut model.versions, support::component_version("edge", &long, "web"));
    put(&mut model.releases, support::release("edge", &long, &long));
    put(&mut model.release_bindings, support::release_binding("edge", &long, &target, &long));
    model.settle();
    assert_eq!(model.verdict(&target, "Ready"), "True/Ready");
    assert!(model.tasks.keys().all(|task| task.name.len() <= 253));
    assert!(
        model.tags.keys().all(|c| c.repository.len() <= 255 && c.base_url.as_ref() == "[2001:db8::1]:5000")
    );
}

// ---- Render requests ----

#[test]
fn a_render_request_is_copied_to_each_task_once() {
    let mut model = ready();
    let annotations =
        std::collections::BTreeMap::from([(RENDER_REQUEST_ANNOTATION.to_owned(), "again".to_owned())]);
    model.targets.get_mut(&name(BERLIN)).unwrap().metadata.annotations = Some(annotations);
    let plan = model.plan(BERLIN);
    let handed = ["RequestRender", "Updated"];
    assert_eq!(words(&plan), [handed, handed, handed].concat(), "two releases and the bootstrap");
    model.carry_out(BERLIN, &plan);
    assert_eq!(words(&model.plan(BERLIN)), [""; 0]);
}

// ---- Retries and large numbers ----

#[test]
fn the_target_keeps_the_cause_of_a_failure_during_retries() {
    let mut model = Model::scene();
    model.failing.insert("web".into(), "the registry answers 503".into());
    model.settle();
    let failed = (model.verdict(BERLIN, "Ready"), model.message(BERLIN, "Ready"));
    assert_eq!(failed, ("False/ReleaseFailed".into(), "Release edge/web: the registry answers 503".into()));
    let writes = model.status_writes;
    for task in model.tasks.values_mut() {
        let conditions = task.status.iter_mut().flat_map(|status| &mut status.conditions);
        for condition in conditions.filter(|condition| condition.type_ == "JobFailed") {
            condition.status = "False".into();
            condition.reason = "Retrying".into();
        }
    }
    assert!(model.plan(BERLIN).steps.is_empty(), "{:?}", model.plan(BERLIN).steps);
    assert_eq!(model.status_writes, writes);
}

#[test]
fn changes_of_large_targets_are_collected_in_proportion_to_their_releases() {
    for (releases, milliseconds) in [(0, 0), (3, 0), (19, 0), (20, 20), (100, 100), (30_000, 1_000)] {
        let mut cache = Cache::default();
        for number in 0..releases {
            let binding = support::release_binding("edge", &format!("b{number}"), "berlin", "web");
            cache.insert(CachedReleaseBinding::from(&binding));
        }
        let wait = solar_core::targets::debounce(&cache, &name(BERLIN));
        assert_eq!(wait, Duration::from_millis(milliseconds), "{releases} releases");
    }
}

#[test]
fn the_number_of_targets_by_readiness_follows_every_change() {
    let counts = |cache: &Cache| -> Vec<String> {
        let counts = cache.readiness().iter().filter(|(_, count)| *count > 0);
        counts
            .map(|(readiness, count)| format!("{} {} {count}", readiness.status, readiness.reason))
            .collect()
    };
    let put = |cache: &mut Cache, name: &str, ready: Option<(&str, &str)>| {
        let mut target = support::target("edge", name, "reg");
        target.status = ready.map(|(status, reason)| {
            let condition =
                Condition { status: status.into(), reason: reason.into(), ..condition("Ready", "") };
            api::TargetStatus { conditions: vec![condition], ..Default::default() }
        });
        cache.insert(CachedTarget::from(&target));
    };
    let mut cache = Cache::default();
    put(&mut cache, "a", None);
    put(&mut cache, "b", None);
    assert_eq!(counts(&cache), ["Unknown New 2"]);
    put(&mut cache, "a", Some(("True", "Ready")));
    put(&mut cache, "b", Some(("False", "ReleaseFailed")));
    put(&mut cache, "c", Some(("False", "SomethingOfSomebodyElse")));
    assert_eq!(counts(&cache), ["False Other 1", "False ReleaseFailed 1", "True Ready 1"]);
    put(&mut cache, "b", Some(("True", "Ready")));
    cache.remove::<CachedTarget>(&name("edge/c"));
    assert_eq!(counts(&cache), ["True Ready 2"]);
    let zeros = cache.readiness().iter().filter(|(_, count)| *count == 0).count();
    assert_eq!(zeros, 3, "a readiness without Targets is reported as 0");
}

#[test]
fn targets_that_are_not_ready_are_listed_the_longest_waiting_first() {
    let put = |cache: &mut Cache, name: &str, status: &str, reason: &str, since: i64| {
        let condition = Condition {
            status: status.into(),
            reason: reason.into(),
            last_transition_time: Time(support::at(since)),
            ..condition("Ready", "")
        };
        let mut target = support::target("edge", name, "reg");
        target.status = Some(api::TargetStatus { conditions: vec![condition], ..Default::default() });
        cache.insert(CachedTarget::from(&target));
    };
    let unready = |cache: &Cache| -> Vec<String> {
        cache.readiness().unready().map(|name| name.name.to_string()).collect()
    };
    let waits = |cache: &Cache| -> Vec<_> {
        let waits = cache.readiness().longest_waits(support::at(100));
        waits.map(|(reason, wait)| (reason, wait.as_secs())).collect()
    };
    let mut cache = Cache::default();
    cache.insert(CachedTarget::from(&support::target("edge", "new", "reg")));
    put(&mut cache, "late", "False", "Pending", 90);
    put(&mut cache, "later", "False", "Pending", 95);
    put(&mut cache, "early", "False", "ReleaseFailed", 10);
    put(&mut cache, "suspended", "False", "Suspended", 5);
    put(&mut cache, "empty", "False", "NoReleaseBindings", 5);
    put(&mut cache, "ready", "True", "Ready", 5);
    assert_eq!(unready(&cache), ["early", "late", "later", "new"]);
    assert_eq!(waits(&cache), [("Pending", 10), ("ReleaseFailed", 90)]);
    put(&mut cache, "early", "True", "Ready", 95);
    cache.remove::<CachedTarget>(&name("edge/late"));
    assert_eq!(unready(&cache), ["later", "new"]);
    assert_eq!(waits(&cache), [("Pending", 5), ("ReleaseFailed", 0)]);
}

#[test]
fn each_release_binding_gets_its_accepted_condition_once() {
    let mut model = ready();
    let acceptances = model.plan(BERLIN).acceptances;
    assert!(!acceptances.is_empty());
    let is_new = |verdict: &Acceptance| verdict.accepted.reason == "Accepted" && !verdict.is_current;
    assert!(acceptances.iter().all(is_new), "{acceptances:?}");
    for verdict in acceptances {
        let binding = model.release_bindings.get_mut(&verdict.binding).unwrap();
        let generation = binding.metadata.generation.unwrap();
        let condition = verdict.accepted.condition(generation, Time(at(5)));
        binding.status =
            Some(api::ReleaseBindingStatus { conditions: vec![condition], ..Default::default() });
    }
    assert!(model.plan(BERLIN).acceptances.iter().all(|verdict| verdict.is_current));
}

#[test]
fn a_workload_that_cannot_leave_stops_no_other_even_if_the_status_has_no_room_for_its_message() {
    let mut model = ready();
    model.releases.get_mut(&name("edge/db")).unwrap().spec.max_uninstalls =
        serde_json::from_value(json!("many")).unwrap();
    model.release_bindings.remove(&name("edge/berlin-db"));
    for held in (0..20).map(|number| format!("app-{number}")) {
        model.bind_release("edge", &held, BERLIN);
        model.versions.remove(&name(&format!("edge/{held}")));
        model.releases.get_mut(&name(&format!("edge/{held}"))).unwrap().spec.unique_name = Some(held.clone());
    }
    model.settle();
    assert_eq!(model.verdict(BERLIN, "BootstrapReady"), "False/Failed");
    assert_eq!(model.status(BERLIN).held[20].message, None);

    // A Target only has deliveries if it has a report, or a Release with stages.
    let mut cache = model.cache();
    let mut report = api::TargetReport::new("berlin", api::TargetReportSpec::default());
    report.metadata = support::meta("edge", "berlin");
    cache.insert(solar_core::target_report::CachedReport::from(&report));
    let (target, memory) = (cache.targets.get(&name(BERLIN)).unwrap(), &model.memory[&name(BERLIN)]);
    let plan = solar_core::targets::decide(&cache, target, memory, &model.options, at(model.seconds))
        .expect("no question");
    let web = plan.deliveries.iter().find(|it| it.release == name("edge/web")).unwrap();
    assert!(!matches!(web.state, solar_core::delivery::State::Stopped(_)), "{:?}", web.state);
}

#[test]
fn the_cause_of_a_release_outside_the_limits_of_its_grant_lies_in_that_release() {
    let mut model = ready();
    let mut grant = support::grant("edge", "g", &[("ReleaseBinding", "team")], &["Target"]);
    grant.spec.limits =
        Some(api::GrantLimits { namespaces: Some(vec!["shop".into()]), ..Default::default() });
    put(&mut model.grants, grant);
    model.bind_release("team", "shop", BERLIN);
    model.settle();
    assert_eq!(model.verdict(BERLIN, "Ready"), "False/HeldBack");
    let cause = json!(model.status(BERLIN).cause).to_string();
    assert!(cause.contains("Release") && cause.contains("shop"), "{cause}");
}
