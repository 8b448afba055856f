//! The actors that a change affects, and no others.

use std::sync::Arc;

use solar_api::{self as api};
use solar_core::component::CachedComponent;
use solar_core::component_version::CachedComponentVersion;
use solar_core::naming::object::{ControllerRef, ObjectName};
use solar_core::profile::CachedProfile;
use solar_core::reference_grant::CachedGrant;
use solar_core::registry::CachedRegistry;
use solar_core::registry_binding::CachedRegistryBinding;
use solar_core::release::CachedRelease;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::render_artifact::CachedRenderArtifact;
use solar_core::render_binding::CachedRenderBinding;
use solar_core::render_task::CachedRenderTask;
use solar_core::store::cache::Cache;
use solar_core::store::triggers::{Affected, Triggers, status_owner};
use solar_core::targets::CachedTarget;

use crate::support::{
    bootstrap_task_spec, component_version, edit, grant, meta, references, registry, registry_binding,
    release, release_binding, target,
};

/// Two Targets with one release each. The releases have the same version, and the registry is in another namespace.
fn cache() -> Cache {
    let mut cache = Cache::default();
    for name in ["berlin", "hamburg"] {
        cache.insert(CachedTarget::from(&target("edge", name, "platform/charts")));
    }
    cache.insert(CachedRegistry::from(&registry("platform", "charts", "registry.example.com")));
    cache.insert(CachedComponentVersion::from(&component_version("edge", "web-1", "web")));
    for (name, bound_to) in [("web", "berlin"), ("probe", "hamburg")] {
        cache.insert(CachedRelease::from(&release("edge", name, "web-1")));
        let binding = release_binding("edge", &format!("{bound_to}-{name}"), bound_to, name);
        cache.insert(CachedReleaseBinding::from(&binding));
    }
    cache
}

fn affected<R: Triggers>(cache: &Cache, old: Option<&R>, new: Option<&R>) -> Vec<String> {
    let mut to = Affected::new();
    R::affected(cache, old, new, &mut to);
    to.iter().map(ToString::to_string).collect()
}

#[test]
fn a_binding_to_another_target_affects_both_targets_and_itself() {
    let cache = cache();
    let mut moved = release_binding("edge", "berlin-web", "hamburg", "web");
    moved.metadata.generation = Some(2);
    let old = CachedReleaseBinding::from(&release_binding("edge", "berlin-web", "berlin", "web"));
    let found = affected(&cache, Some(&old), Some(&CachedReleaseBinding::from(&moved)));
    assert_eq!(found, ["ReleaseBinding edge/berlin-web", "Target edge/berlin", "Target edge/hamburg"]);
}

#[test]
fn a_binding_to_another_release_affects_the_protection_of_both() {
    let cache = cache();
    let mut changed = release_binding("edge", "berlin-web", "berlin", "probe");
    changed.metadata.generation = Some(2);
    let old = CachedReleaseBinding::from(&release_binding("edge", "berlin-web", "berlin", "web"));
    let found = affected(&cache, Some(&old), Some(&CachedReleaseBinding::from(&changed)));
    let wanted = [
        "ReleaseBinding edge/berlin-web",
        "ReleaseProtection edge/probe",
        "ReleaseProtection edge/web",
        "Target edge/berlin",
    ];
    assert_eq!(found, wanted);
}

#[test]
fn a_release_affects_only_the_targets_that_it_is_bound_to() {
    let cache = cache();
    let old = CachedRelease::from(&release("edge", "web", "web-1"));
    let mut changed = release("edge", "web", "web-1");
    changed.metadata.generation = Some(2);
    let found = affected(&cache, Some(&old), Some(&CachedRelease::from(&changed)));
    let wanted = [
        "Release edge/web",
        "ReleaseBinding edge/berlin-web",
        "ReleaseProtection edge/web",
        "Target edge/berlin",
    ];
    assert_eq!(found, wanted);
}

#[test]
fn a_version_affects_its_releases_and_their_targets() {
    let cache = cache();
    let old = CachedComponentVersion::from(&component_version("edge", "web-1", "web"));
    let mut changed = component_version("edge", "web-1", "web");
    changed.metadata.generation = Some(2);
    let found = affected(&cache, Some(&old), Some(&CachedComponentVersion::from(&changed)));
    let wanted = [
        "ComponentVersion edge/web-1",
        "ComponentVersionProtection edge/web-1",
        "Release edge/probe",
        "Release edge/web",
        "Target edge/berlin",
        "Target edge/hamburg",
    ];
    assert_eq!(found, wanted);
}

#[test]
fn a_registry_affects_the_targets_that_render_to_it() {
    let cache = cache();
    let found = affected(&cache, None, Some(&CachedRegistry::from(&registry("platform", "charts", "other"))));
    let wanted = [
        "Registry platform/charts",
        "RegistryProtection platform/charts",
        "Target edge/berlin",
        "Target edge/hamburg",
    ];
    assert_eq!(found, wanted);
}

#[test]
fn a_target_with_another_registry_affects_the_protection_of_both() {
    let cache = cache();
    let old = CachedTarget::from(&target("edge", "berlin", "platform/charts"));
    let mut moved = target("edge", "berlin", "platform/other");
    moved.metadata.generation = Some(2);
    let found = affected(&cache, Some(&old), Some(&CachedTarget::from(&moved)));
    let wanted = [
        // It has no other Target, so its first one changes what is checked.
        "Registry platform/other",
        "RegistryProtection platform/charts",
        "RegistryProtection platform/other",
        "Target edge/berlin",
    ];
    assert_eq!(found, wanted);
}

#[test]
fn a_target_is_not_affected_by_its_own_status_or_an_added_finalizer() {
    let cache = cache();
    let old = CachedTarget::from(&target("edge", "berlin", "platform/charts"));
    let mut written = target("edge", "berlin", "platform/charts");
    written.status = Some(api::TargetStatus { bootstrap_version: 3, ..Default::default() });
    written.metadata.finalizers = Some(vec!["solar.opendefense.cloud/target-finalizer".into()]);
    let written = CachedTarget::from(&written);
    assert_eq!(affected(&cache, Some(&old), Some(&written)), Vec::<String>::new());
    let found = affected(&cache, Some(&written), Some(&old));
    assert_eq!(found, ["Target edge/berlin"], "a removed finalizer is restored");
}

#[test]
fn a_grant_affects_exactly_the_objects_whose_references_it_allows() {
    let cache = cache();
    let fits = CachedGrant::from(&grant("platform", "g", &[("Target", "edge")], &["Registry"]));
    let wanted = ["Registry platform/charts", "Target edge/berlin", "Target edge/hamburg"];
    assert_eq!(affected(&cache, None, Some(&fits)), wanted);
    assert_eq!(affected(&cache, Some(&fits), None), wanted);
    for other in [
        grant("platform", "g", &[("Target", "elsewhere")], &["Registry"]),
        grant("elsewhere", "g", &[("Target", "edge")], &["Registry"]),
        grant("platform", "g", &[("Profile", "edge")], &["Registry"]),
    ] {
        assert_eq!(affected(&cache, None, Some(&CachedGrant::from(&other))), Vec::<String>::new());
    }
}

// ---- RenderTasks, RenderArtifacts and RenderBindings ----

const NO_ACTOR: [&str; 0] = [];

/// The bootstrap task of Target edge/berlin.
fn task() -> CachedRenderTask {
    let mut spec = bootstrap_task_spec();
    spec.registry_ref =
        Some(api::ObjectReference { name: "charts".into(), namespace: Some("platform".into()) });
    CachedRenderTask::from(&api::RenderTask { metadata: meta("edge", "task"), spec, status: None })
}

/// The artifact of [`task`].
fn artifact() -> CachedRenderArtifact {
    let spec = api::RenderArtifactSpec {
        base_url: "registry.example.com".into(),
        repository: "edge/bootstrap-berlin".into(),
        tag: "v0.0.1".into(),
        render_task_ref: "task".into(),
        registry_ref: Some(api::ObjectReference {
            name: "charts".into(),
            namespace: Some("platform".into()),
        }),
    };
    let metadata = meta("edge", &task().artifact().name);
    CachedRenderArtifact::from(&api::RenderArtifact { metadata, spec, status: None })
}

/// The binding between the Target edge/berlin and [`artifact`].
fn binding() -> CachedRenderBinding {
    let spec = api::RenderBindingSpec {
        render_artifact_ref: api::LocalReference { name: task().artifact().name.to_string() },
        owner_kind: "Target".into(),
        owner_name: "berlin".into(),
        owner_namespace: "edge".into(),
        registry_ref: None,
    };
    CachedRenderBinding::from(&api::RenderBinding { metadata: meta("edge", "binding"), spec })
}

/// The cache with task, artifact and binding of berlin.
fn rendered() -> Cache {
    let mut cache = cache();
    cache.insert(task());
    cache.insert(artifact());
    cache.insert(binding());
    cache
}

/// The key of [`artifact`]'s actor.
fn artifact_actor() -> String {
    format!("RenderArtifact {}", artifact().meta.name)
}

/// The object after this change.
fn with<R: Clone>(record: &R, change: impl FnOnce(&mut R)) -> R {
    let mut record = record.clone();
    change(&mut record);
    record
}

fn berlin() -> Arc<ControllerRef> {
    Arc::new(ControllerRef { kind: "Target".into(), name: "berlin".into(), uid: "uid-edge-berlin".into() })
}

#[test]
fn the_status_of_a_task_affects_its_target_and_not_the_task() {
    let done =
        with(&task(), |task| edit(&mut task.status, |status| status.digest = Some("sha256:aa".into())));
    assert_eq!(affected(&rendered(), Some(&task()), Some(&done)), ["Target edge/berlin"]);
    let of_nobody = |task: &CachedRenderTask| with(task, |task| task.owner_kind = "".into());
    let found = affected(&rendered(), Some(&of_nobody(&task())), Some(&of_nobody(&done)));
    assert_eq!(found, NO_ACTOR);
}

#[test]
fn a_task_that_is_created_deleted_or_adopted_affects_itself_and_its_target() {
    let both = ["RenderTask edge/task", "Target edge/berlin"];
    let cache = rendered();
    assert_eq!(affected(&cache, None, Some(&task())), both);
    assert_eq!(affected(&cache, Some(&task()), None), both);
    let going = with(&task(), |task| task.meta.terminating = true);
    assert_eq!(affected(&cache, Some(&task()), Some(&going)), both);
    let other = with(&task(), |task| task.meta.uid = "another".into());
    assert_eq!(affected(&cache, Some(&task()), Some(&other)), both);
    let adopted = with(&task(), |task| task.controller = Some(berlin()));
    assert_eq!(affected(&cache, Some(&task()), Some(&adopted)), both);
    let asked = with(&task(), |task| task.render_request = Some("again".into()));
    assert_eq!(affected(&cache, Some(&task()), Some(&asked)), ["RenderTask edge/task"]);
}

#[test]
fn the_creation_of_a_task_is_seen_in_the_watch_and_not_in_a_list() {
    let entered = |old: Option<&CachedRenderTask>, live: bool| {
        let mut task = task();
        task.before_insert(old, live);
        task
    };
    assert!(entered(None, true).seen_created);
    assert!(!entered(None, false).seen_created);
    let listed = entered(None, false);
    assert!(!entered(Some(&listed), true).seen_created, "a later change does not make it new");
    let created = entered(None, true);
    assert!(entered(Some(&created), false).seen_created, "a later list does not make it old");
    let earlier = with(&listed, |task| task.meta.uid = "earlier".into());
    assert!(entered(Some(&earlier), true).seen_created, "another task of the name");
}

#[test]
fn the_digest_of_an_artifact_affects_its_targets_and_its_task() {
    let pushed = with(&artifact(), |artifact| {
        edit(&mut artifact.status, |status| status.digest = Some("sha256:aa".into()));
    });
    let found = affected(&rendered(), Some(&artifact()), Some(&pushed));
    assert_eq!(found, ["RenderTask edge/task", "Target edge/berlin"]);
    let url = artifact().address();
    let told =
        with(&artifact(), |artifact| edit(&mut artifact.status, |status| status.chart_url = Some(url)));
    assert_eq!(affected(&rendered(), Some(&artifact()), Some(&told)), NO_ACTOR);

    let mut cache = rendered();
    cache.insert(with(&binding(), |binding| binding.owner_kind = "Deployment".into()));
    let found = affected(&cache, Some(&artifact()), Some(&pushed));
    assert_eq!(found, ["RenderTask edge/task"], "the owner is not a Target");
}

#[test]
fn a_deleted_artifact_affects_itself_its_targets_its_task_and_its_registry() {
    let itself = artifact_actor();
    let found = affected(&rendered(), Some(&artifact()), None);
    let wanted =
        ["RegistryProtection platform/charts", itself.as_str(), "RenderTask edge/task", "Target edge/berlin"];
    assert_eq!(found, wanted);
    let going = with(&artifact(), |artifact| artifact.meta.terminating = true);
    let found = affected(&rendered(), Some(&artifact()), Some(&going));
    assert_eq!(found, wanted[1..], "the Registry is needed until it is gone");
}

#[test]
fn an_artifact_without_its_finalizer_or_with_another_registry_affects_itself() {
    let protected = with(&artifact(), |artifact| artifact.meta.finalizers = vec!["f".into()].into());
    let itself = artifact_actor();
    let found = affected(&rendered(), Some(&protected), Some(&artifact()));
    assert_eq!(found, [itself.as_str(), "RenderTask edge/task", "Target edge/berlin"]);
    assert_eq!(affected(&rendered(), Some(&artifact()), Some(&protected)), NO_ACTOR);

    let moved = with(&artifact(), |artifact| {
        artifact.meta.generation = 2;
        artifact.registry = Some(ObjectName::new("platform", "other"));
    });
    let found = affected(&rendered(), Some(&artifact()), Some(&moved));
    assert_eq!(found[..2], ["RegistryProtection platform/charts", "RegistryProtection platform/other"]);
    assert!(found.contains(&itself));
}

#[test]
fn a_render_binding_affects_its_artifact_its_owner_and_the_task() {
    let itself = artifact_actor();
    let wanted = [itself.as_str(), "RenderTask edge/task", "Target edge/berlin"];
    let cache = rendered();
    assert_eq!(affected(&cache, None, Some(&binding())), wanted);
    assert_eq!(affected(&cache, Some(&binding()), None), wanted);
    let repointed = with(&binding(), |binding| binding.meta.generation = 2);
    assert_eq!(affected(&cache, Some(&binding()), Some(&repointed)), wanted);
    let owned = with(&binding(), |binding| binding.controller = Some(berlin()));
    assert_eq!(affected(&cache, Some(&binding()), Some(&owned)), wanted);
    assert_eq!(affected(&cache, Some(&binding()), Some(&binding())), NO_ACTOR);
    let foreign = with(&binding(), |binding| binding.owner_kind = "Deployment".into());
    assert_eq!(affected(&cache, None, Some(&foreign)), wanted[..2]);
}

#[test]
fn a_created_or_deleted_target_affects_the_artifacts_bindings_and_lost_tasks_that_name_it() {
    let berlin = CachedTarget::from(&target("edge", "berlin", "platform/charts"));
    let itself = artifact_actor();
    let cache = rendered();
    let wanted = [
        "RegistryProtection platform/charts",
        "ReleaseBinding edge/berlin-web",
        itself.as_str(),
        "RenderTask edge/task",
        "Target edge/berlin",
    ];
    assert_eq!(affected(&cache, Some(&berlin), None), wanted);
    assert_eq!(affected(&cache, None, Some(&berlin)), wanted);
    let other = with(&berlin, |target| target.meta.uid = "another".into());
    assert_eq!(affected(&cache, Some(&berlin), Some(&other)), wanted[1..]);
}

#[test]
fn labels_and_annotations_of_a_target_affect_it() {
    let berlin = CachedTarget::from(&target("edge", "berlin", "platform/charts"));
    let changes: [fn(&mut CachedTarget); 4] = [
        |target| drop(target.labels.insert("tier".into(), "edge".into())),
        |target| target.suspended = true,
        |target| target.reconcile_request = Some("now".into()),
        |target| target.render_request = Some("now".into()),
    ];
    for change in changes {
        let changed = with(&berlin, change);
        assert_eq!(affected(&rendered(), Some(&berlin), Some(&changed)), ["Target edge/berlin"]);
    }
}

#[test]
fn a_registry_affects_all_its_users_and_its_status_only_its_protection() {
    let mut cache = rendered();
    let bound = registry_binding("platform", "rb", "edge/bremen", "charts");
    cache.insert(CachedRegistryBinding::from(&bound));
    let old = CachedRegistry::from(&registry("platform", "charts", "registry.example.com"));
    let moved = with(&old, |registry| registry.meta.generation = 2);
    let itself = artifact_actor();
    let wanted = [
        "Registry platform/charts",
        "RegistryBinding platform/rb",
        "RegistryProtection platform/charts",
        itself.as_str(),
        "RenderTask edge/task",
        "Target edge/berlin",
        "Target edge/bremen",
        "Target edge/hamburg",
    ];
    assert_eq!(affected(&cache, Some(&old), Some(&moved)), wanted);
    let touched = with(&old, |registry| registry.meta.resource_version = "2".into());
    assert_eq!(affected(&cache, Some(&old), Some(&touched)), ["RegistryProtection platform/charts"]);
}

#[test]
fn a_changed_registry_binding_affects_both_targets_and_both_registries() {
    let binding = |target: &str, registry: &str, generation| {
        let mut binding = registry_binding("platform", "rb", target, registry);
        binding.metadata.generation = Some(generation);
        CachedRegistryBinding::from(&binding)
    };
    let (old, new) = (binding("edge/berlin", "charts", 1), binding("edge/hamburg", "images", 2));
    let wanted = [
        "RegistryBinding platform/rb",
        "RegistryProtection platform/charts",
        "RegistryProtection platform/images",
        "Target edge/berlin",
        "Target edge/hamburg",
    ];
    assert_eq!(affected(&cache(), Some(&old), Some(&new)), wanted);
    let judged = with(&old, |binding| binding.meta.resource_version = "2".into());
    assert_eq!(affected(&cache(), Some(&old), Some(&judged)), NO_ACTOR);
}

#[test]
fn a_release_with_another_version_affects_the_protection_of_both() {
    let old = CachedRelease::from(&release("edge", "web", "web-1"));
    let mut changed = release("edge", "web", "web-2");
    changed.metadata.generation = Some(2);
    let found = affected(&cache(), Some(&old), Some(&CachedRelease::from(&changed)));
    assert_eq!(
        found[..2],
        ["ComponentVersionProtection edge/web-1", "ComponentVersionProtection edge/web-2"]
    );
}

#[test]
fn the_status_of_a_release_affects_no_actor_and_an_added_finalizer_only_its_protection() {
    let old = CachedRelease::from(&release("edge", "web", "web-1"));
    let told = with(&old, |release| {
        edit(&mut release.status, |status| status.effective_unique_name = Some("web".into()));
    });
    assert_eq!(affected(&cache(), Some(&old), Some(&told)), NO_ACTOR);
    let held = with(&old, |release| release.meta.finalizers = vec!["f".into()].into());
    assert_eq!(affected(&cache(), Some(&old), Some(&held)), ["ReleaseProtection edge/web"]);
    let labelled = with(&old, |release| drop(release.labels.insert("tier".into(), "edge".into())));
    let found = affected(&cache(), Some(&old), Some(&labelled));
    assert!(found.contains(&"Target edge/berlin".to_owned()), "anti-affinity selects by label: {found:?}");
}

#[test]
fn the_status_of_a_version_affects_no_actor_and_an_added_finalizer_only_its_protection() {
    let old = CachedComponentVersion::from(&component_version("edge", "web-1", "web"));
    let told = with(&old, |version| {
        version.meta.resource_version = "2".into();
        edit(&mut version.status, |status| status.observed_recheck = Some("1".into()));
    });
    assert_eq!(affected(&cache(), Some(&old), Some(&told)), NO_ACTOR);
    let held = with(&old, |version| version.meta.finalizers = vec!["f".into()].into());
    assert_eq!(affected(&cache(), Some(&old), Some(&held)), ["ComponentVersionProtection edge/web-1"]);
    let bare = affected(&cache(), Some(&held), Some(&old));
    assert!(bare.contains(&"ComponentVersion edge/web-1".to_owned()), "without its finalizer: {bare:?}");
}

#[test]
fn a_recheck_annotation_affects_only_its_version() {
    let old = CachedComponentVersion::from(&component_version("edge", "web-1", "web"));
    let asked = with(&old, |version| version.recheck = Some("1".into()));
    assert_eq!(affected(&cache(), Some(&old), Some(&asked)), ["ComponentVersion edge/web-1"]);
}

#[test]
fn a_version_of_another_component_affects_the_protection_of_both() {
    let old = CachedComponentVersion::from(&component_version("edge", "web-1", "web"));
    let moved = with(&old, |version| {
        version.meta.generation = 2;
        version.component = ObjectName::new("edge", "shop");
    });
    let found = affected(&cache(), Some(&old), Some(&moved));
    assert_eq!(found[..2], ["ComponentProtection edge/shop", "ComponentProtection edge/web"]);
}

/// The ComponentVersions among the affected actors.
fn versions(found: &[String]) -> Vec<&str> {
    found.iter().filter_map(|who| who.strip_prefix("ComponentVersion ")).collect()
}

#[test]
fn a_registry_affects_versions_with_descriptors_on_its_old_and_new_host() {
    let mut cache = Cache::default();
    let spec = |registry: &str| api::ComponentSpec { registry: registry.into(), ..Default::default() };
    for (namespace, component, host) in
        [("edge", "web", "old.example"), ("edge", "db", "third.example"), ("team", "web", "old.example")]
    {
        let component =
            api::Component { status: None, metadata: meta(namespace, component), spec: spec(host) };
        cache.insert(CachedComponent::from(&component));
    }
    for (namespace, name, component, registry) in [
        ("edge", "by-component", "web", None),
        ("edge", "named-old", "db", Some("https://OLD.example/")),
        ("edge", "named-new", "db", Some("new.example")),
        ("edge", "named-elsewhere", "web", Some("third.example")),
        ("edge", "third-by-component", "db", None),
        ("team", "other-namespace", "web", None),
    ] {
        let mut version = component_version(namespace, name, component);
        version.spec.registry = registry.map(ToOwned::to_owned);
        cache.insert(CachedComponentVersion::from(&version));
    }
    let old = CachedRegistry::from(&registry("edge", "r", "old.example"));
    let moved = with(&old, |registry| {
        registry.meta.generation = 2;
        registry.hostname.host = "new.example".into();
    });
    let here = ["edge/by-component", "edge/named-old"];
    assert_eq!(versions(&affected(&cache, None, Some(&old))), here, "it appears");
    assert_eq!(versions(&affected(&cache, Some(&old), None)), here, "it goes");
    let both = ["edge/by-component", "edge/named-new", "edge/named-old"];
    assert_eq!(versions(&affected(&cache, Some(&old), Some(&moved))), both, "it moves");
    let told = with(&old, |registry| registry.meta.resource_version = "2".into());
    assert!(versions(&affected(&cache, Some(&old), Some(&told))).is_empty(), "its status");
}

#[test]
fn a_component_affects_its_protection_and_its_versions() {
    let spec = api::ComponentSpec { registry: "r.io".into(), repository: "web".into(), ..Default::default() };
    let component =
        CachedComponent::from(&api::Component { status: None, metadata: meta("edge", "web"), spec });
    let wanted = ["ComponentProtection edge/web", "ComponentVersion edge/web-1"];
    assert_eq!(affected(&cache(), None, Some(&component)), wanted);
    assert_eq!(affected(&cache(), Some(&component), None), wanted);
    let held = with(&component, |component| component.meta.finalizers = vec!["f".into()].into());
    assert_eq!(affected(&cache(), Some(&component), Some(&held)), ["ComponentProtection edge/web"]);
}

#[test]
fn each_pair_of_kinds_in_a_grant_affects_the_matching_references() {
    let mut cache = rendered();
    cache.insert(CachedComponentVersion::from(&component_version("team", "db-1", "db")));
    cache.insert(CachedRelease::from(&release("edge", "db", "team/db-1")));
    let binding = release_binding("edge", "berlin-db", "berlin", "db");
    cache.insert(CachedReleaseBinding::from(&binding));
    let binding = release_binding("team", "hamburg-db", "edge/hamburg", "db");
    cache.insert(CachedReleaseBinding::from(&binding));
    let binding = registry_binding("platform", "rb", "edge/berlin", "charts");
    cache.insert(CachedRegistryBinding::from(&binding));
    let artifact = artifact_actor();
    let registry = "Registry platform/charts";
    let users =
        [registry, artifact.as_str(), "RenderTask edge/task", "Target edge/berlin", "Target edge/hamburg"];
    let rows: [(&str, &str, &str, &str, &[&str]); 7] = [
        ("platform", "Target", "edge", "Registry", &users),
        ("platform", "RenderArtifact", "edge", "Registry", &users),
        ("platform", "RenderTask", "edge", "Registry", &users),
        ("team", "Release", "edge", "ComponentVersion", &["Release edge/db", "Target edge/berlin"]),
        (
            "edge",
            "ReleaseBinding",
            "team",
            "Target",
            &["ReleaseBinding team/hamburg-db", "Target edge/berlin", "Target edge/hamburg"],
        ),
        (
            "edge",
            "RegistryBinding",
            "platform",
            "Target",
            &["RegistryBinding platform/rb", "Target edge/berlin", "Target edge/hamburg"],
        ),
        ("edge", "RegistryBinding", "team", "Registry", &[]),
    ];
    // A revision uses the grant of its Release, and a check needs none.
    let without_grant = ["ReleaseRevision", "RolloutCheck"];
    for field in
        references().iter().filter(|field| field.cross_namespace && !without_grant.contains(&&*field.from))
    {
        let mut pairs = rows.iter().filter(|(.., wanted)| !wanted.is_empty()).map(|row| (row.1, row.3));
        assert!(pairs.any(|pair| pair == (&field.from, &field.to)), "{field:?} has no row");
    }
    for (namespace, from, from_namespace, to, wanted) in rows {
        let grant = CachedGrant::from(&grant(namespace, "g", &[(from, from_namespace)], &[to]));
        assert_eq!(affected(&cache, None, Some(&grant)), wanted, "{from} to {to}");
        let nothing = with(&grant, |grant| grant.to.clear());
        assert_eq!(affected(&cache, Some(&grant), Some(&nothing)), wanted, "{from} to {to} revoked");
        let touched = with(&grant, |grant| grant.meta.resource_version = "2".into());
        assert_eq!(
            affected(&cache, Some(&grant), Some(&touched)),
            NO_ACTOR,
            "nothing was granted or revoked"
        );
        let foreign = with(&grant, |grant| grant.from[0].group = "example.com".into());
        assert_eq!(affected(&cache, None, Some(&foreign)), NO_ACTOR);
    }
}

#[test]
fn a_changed_status_wakes_only_the_actor_that_writes_it() {
    fn keeper<R: Triggers + Clone>(record: &R, change: impl FnOnce(&mut R)) -> Option<String> {
        status_owner(Some(record), &with(record, change)).map(|keeper| keeper.to_string())
    }
    let condition = || k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition {
        last_transition_time: k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(crate::support::at(0)),
        message: String::new(),
        observed_generation: None,
        reason: "Odd".into(),
        status: "True".into(),
        type_: "Odd".into(),
    };
    let berlin = CachedTarget::from(&target("edge", "berlin", "platform/charts"));
    let web = CachedRelease::from(&release("edge", "web", "web-1"));
    let release_bound = CachedReleaseBinding::from(&release_binding("edge", "b", "berlin", "web"));
    let registry_bound = CachedRegistryBinding::from(&registry_binding("edge", "b", "berlin", "charts"));
    let mut all = api::Profile {
        metadata: meta("edge", "all"),
        ..api::Profile::new("all", api::ProfileSpec::default())
    };
    all.spec.release_ref.name = "web".into();
    let all = CachedProfile::from(&all);
    let found = [
        keeper(&berlin, |target| edit(&mut target.status, |status| status.conditions.push(condition()))),
        keeper(&web, |release| edit(&mut release.status, |status| status.conditions.push(condition()))),
        keeper(&release_bound, |binding| {
            edit(&mut binding.shared_conditions, |conditions| conditions.push(condition()));
        }),
        keeper(&registry_bound, |binding| {
            edit(&mut binding.conditions, |conditions| conditions.push(condition()));
        }),
        keeper(&all, |profile| edit(&mut profile.status, |status| status.matched_targets = 7)),
        keeper(&task(), |task| edit(&mut task.status, |status| status.attempts = Some(7))),
        keeper(&artifact(), |artifact| {
            edit(&mut artifact.status, |status| status.chart_url = Some("oci://elsewhere".into()));
        }),
    ];
    let wanted = [
        "Target edge/berlin",
        "Release edge/web",
        "ReleaseBinding edge/b",
        "RegistryBinding edge/b",
        "Profile edge/all",
        "RenderTask edge/task",
        &artifact_actor(),
    ];
    assert_eq!(found, wanted.map(|keeper| Some(keeper.to_owned())));

    assert_eq!(keeper(&berlin, |target| target.meta.generation = 7), None, "no status");
    let another = keeper(&berlin, |target| {
        target.meta.uid = "another".into();
        edit(&mut target.status, |status| status.bootstrap_version = 7);
    });
    assert_eq!(another, None, "another object of the name");
    assert_eq!(status_owner(None, &berlin), None, "a new object");
    let version = CachedComponentVersion::from(&component_version("edge", "web-1", "web"));
    let edited = keeper(&version, |version| {
        edit(&mut version.status, |status| status.observed_recheck = Some("1".into()));
    });
    assert_eq!(edited, None, "an edit does not repeat the finding");
}

#[test]
fn a_registry_affects_tasks_that_push_to_its_host_with_their_own_secret() {
    let mut cache = Cache::default();
    for (namespace, name, secret, registry) in [
        ("edge", "by-secret", Some("own"), None),
        ("edge", "by-registry", Some("own"), Some("other")),
        ("edge", "by-nothing", None, None),
        ("elsewhere", "by-secret", Some("own"), None),
    ] {
        let mut spec = bootstrap_task_spec();
        spec.push_secret_ref = secret.map(|name| api::LocalReference { name: name.into() });
        spec.registry_ref = registry.map(|name| api::ObjectReference { name: name.into(), namespace: None });
        let task = api::RenderTask { metadata: meta(namespace, name), spec, status: None };
        cache.insert(CachedRenderTask::from(&task));
    }
    let at = |host: &str, generation: i64| {
        let mut registry = registry("edge", "charts", host);
        registry.metadata.generation = Some(generation);
        CachedRegistry::from(&registry)
    };
    let (here, away) = (at("Registry.Example.com:443", 1), at("other.example", 2));
    let wanted = ["Registry edge/charts", "RegistryProtection edge/charts", "RenderTask edge/by-secret"];
    for (old, new) in
        [(None, Some(&here)), (Some(&here), None), (Some(&here), Some(&away)), (Some(&away), Some(&here))]
    {
        assert_eq!(affected(&cache, old, new), wanted);
    }
    assert_eq!(affected(&cache, None, Some(&away)), wanted[..2]);
}
