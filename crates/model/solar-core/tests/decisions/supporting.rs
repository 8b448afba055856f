//! The status of Releases, and the protection of objects that others refer to.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api as api;
use solar_core::component_version::CachedComponentVersion;
use solar_core::naming::object::ObjectName;
use solar_core::profile::CachedProfile;
use solar_core::reference_grant::CachedGrant;
use solar_core::registry::CachedRegistry;
use solar_core::registry_binding::CachedRegistryBinding;
use solar_core::relations::protection::{BlockedDeletion, BlockedStep, Protected, Users};
use solar_core::release::{self, CachedRelease, Resolved};
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::render_artifact::CachedRenderArtifact;
use solar_core::reporting::condition::{self, Status};
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_core::targets::CachedTarget;
use solar_core::time::moment::Moment;

use crate::support::{
    at, component_version, grant, meta, references, registry, registry_binding, release as a_release,
    release_binding, target,
};

fn version(finalizer: bool, terminating: bool) -> CachedComponentVersion {
    let mut version = component_version("team", "web-1", "web");
    version.metadata.finalizers = finalizer.then(|| vec![api::names::COMPONENT_VERSION_REF_FINALIZER.into()]);
    let mut record = CachedComponentVersion::from(&version);
    record.meta.terminating = terminating;
    record
}

/// The resolution and status of a Release in namespace edge that refers to team/web-1.
fn resolve(
    granted: bool,
    version: Option<CachedComponentVersion>,
    unique_name: Option<&str>,
) -> (Resolved, Option<api::ReleaseStatus>) {
    let mut cache = Cache::default();
    if granted {
        let grant = grant("team", "g", &[("Release", "edge")], &["ComponentVersion"]);
        cache.insert(CachedGrant::from(&grant));
    }
    if let Some(version) = version {
        cache.insert(version);
    }
    let mut release = a_release("edge", "web", "team/web-1");
    release.spec.unique_name = unique_name.map(Into::into);
    let record = CachedRelease::from(&release);
    let resolved = release::resolve(&cache, &record, None);
    let status = release::status(&cache, &record, &resolved, None, None, at(1));
    if let Some(status) = &status {
        release.status = Some(status.clone());
        let again = release::status(&cache, &CachedRelease::from(&release), &resolved, None, None, at(2));
        assert_eq!(again, None, "nothing is written twice");
    }
    (resolved, status)
}

#[test]
fn a_release_reports_a_version_in_an_unwatched_namespace() {
    let release = CachedRelease::from(&a_release("edge", "web", "team/web-1"));
    let cache = Cache::default();
    let resolved = release::resolve(&cache, &release, Some(&["edge".into()]));
    assert_eq!(resolved, Resolved::NotWatched);
    let status = release::status(&cache, &release, &resolved, None, None, at(1)).unwrap();
    assert_eq!(status.conditions[0].reason, "NotWatched");
    assert!(status.conditions[0].message.contains("--watch-namespace"));
    assert_eq!(
        release::resolve(&cache, &release, Some(&["edge".into(), "team".into()])),
        Resolved::NotGranted
    );
}

#[test]
fn the_status_of_a_release_shows_its_version_and_unique_name() {
    let found = |unprotected| Resolved::Found { unprotected };
    let rows = [
        (true, Some(version(false, false)), None, found(true), "True Resolved", Some("web")),
        (true, Some(version(true, false)), None, found(false), "True Resolved", Some("web")),
        (true, Some(version(true, true)), None, found(false), "True Resolved", Some("web")),
        (true, Some(version(true, false)), Some("shop"), found(false), "True Resolved", Some("shop")),
        (true, Some(version(true, false)), Some(""), found(false), "True Resolved", Some("web")),
        // A terminating object accepts no new finalizer.
        (true, Some(version(false, true)), None, Resolved::NotFound, "False NotFound", None),
        (true, None, None, Resolved::NotFound, "False NotFound", None),
        (true, None, Some("shop"), Resolved::NotFound, "False NotFound", Some("shop")),
        // Without a grant the status shows nothing of the version, not even its component.
        (false, Some(version(true, false)), None, Resolved::NotGranted, "False NotGranted", None),
        (false, None, None, Resolved::NotGranted, "False NotGranted", None),
    ];
    for (number, (granted, version, unique, wanted, said, name)) in rows.into_iter().enumerate() {
        let (resolved, status) = resolve(granted, version, unique);
        let status = status.expect("a first status is always written");
        assert_eq!(resolved, wanted, "row {number}");
        let condition = &status.conditions[0];
        assert_eq!(condition.type_, "ComponentVersionResolved");
        assert_eq!(format!("{} {}", condition.status, condition.reason), said, "row {number}");
        assert_eq!(status.effective_unique_name.as_deref(), name, "row {number}");
    }
}

#[test]
fn a_release_keeps_its_unique_name_when_the_version_is_deleted() {
    let mut release = a_release("edge", "web", "web-1");
    release.status =
        Some(api::ReleaseStatus { effective_unique_name: Some("web".into()), ..Default::default() });
    let cache = Cache::default();
    let record = CachedRelease::from(&release);
    let status =
        release::status(&cache, &record, &release::resolve(&cache, &record, None), None, None, at(1))
            .unwrap();
    assert_eq!(status.effective_unique_name.as_deref(), Some("web"));
}

fn artifact_of(registry: &str) -> CachedRenderArtifact {
    let (namespace, name) = registry.split_once('/').unwrap();
    let spec = api::RenderArtifactSpec {
        registry_ref: Some(api::ObjectReference { name: name.into(), namespace: Some(namespace.into()) }),
        ..Default::default()
    };
    let artifact = api::RenderArtifact { metadata: meta("edge", "render-art-1"), spec, status: None };
    CachedRenderArtifact::from(&artifact)
}

/// A protected object, and an object that refers to it.
type Case = (Protected, ObjectName, fn(&mut Cache), &'static str);

#[test]
fn every_referring_kind_protects_exactly_the_objects_that_it_names() {
    let registry = ObjectName::new("edge", "charts");
    let cases: [Case; 7] = [
        (
            Protected::Registry,
            registry.clone(),
            |cache| drop(cache.insert(CachedTarget::from(&target("west", "berlin", "edge/charts")))),
            "Target west/berlin",
        ),
        (
            Protected::Registry,
            registry.clone(),
            |cache| {
                let binding = registry_binding("edge", "rb", "berlin", "charts");
                cache.insert(CachedRegistryBinding::from(&binding));
            },
            "RegistryBinding edge/rb",
        ),
        (
            Protected::Registry,
            registry,
            |cache| drop(cache.insert(artifact_of("edge/charts"))),
            "RenderArtifact edge/render-art-1",
        ),
        (
            Protected::Release,
            ObjectName::new("edge", "web"),
            |cache| {
                let binding = release_binding("edge", "b", "berlin", "web");
                cache.insert(CachedReleaseBinding::from(&binding));
            },
            "ReleaseBinding edge/b",
        ),
        (
            Protected::Release,
            ObjectName::new("edge", "web"),
            |cache| {
                let spec = api::ProfileSpec {
                    release_ref: api::LocalReference { name: "web".into() },
                    ..Default::default()
                };
                let profile = api::Profile { metadata: meta("edge", "all"), spec, status: None };
                cache.insert(CachedProfile::from(&profile));
            },
            "Profile edge/all",
        ),
        (
            Protected::ComponentVersion,
            ObjectName::new("team", "web-1"),
            |cache| drop(cache.insert(CachedRelease::from(&a_release("edge", "web", "team/web-1")))),
            "Release edge/web",
        ),
        (
            Protected::Component,
            ObjectName::new("team", "web"),
            |cache| drop(cache.insert(version(true, false))),
            "ComponentVersion team/web-1",
        ),
    ];
    for kind in Protected::ALL {
        for referrer in kind.referrers() {
            let is_tested = |(to, .., from): &Case| *to == kind && from.starts_with(referrer.kind);
            assert!(cases.iter().any(is_tested), "{kind:?} {referrer:?}");
        }
    }
    for (kind, name, put, wanted) in cases {
        let mut cache = Cache::default();
        assert_eq!(kind.users(&cache, &name).count, 0, "{kind:?}");
        put(&mut cache);
        assert_eq!(kind.users(&cache, &name), Users { count: 1, named: vec![wanted.into()], advice: None });
        for other in [name.sibling("other"), ObjectName::new("other", name.name.clone())] {
            assert_eq!(kind.users(&cache, &other).count, 0, "{kind:?} {other}");
        }
    }
}

#[test]
fn a_terminating_referrer_still_protects() {
    let mut cache = Cache::default();
    let mut artifact = artifact_of("edge/charts");
    artifact.meta.terminating = true;
    cache.insert(artifact);
    assert_eq!(Protected::Registry.users(&cache, &ObjectName::new("edge", "charts")).count, 1);
}

#[test]
fn references_from_other_namespaces_block_a_deletion_only_with_a_grant() {
    let mut cache = Cache::default();
    let (name, mut charts) = (ObjectName::new("edge", "charts"), registry("edge", "charts", "host"));
    cache.insert(CachedRegistry::from(&charts));
    let mut theirs = target("team", "one", "charts");
    theirs.spec.render_registry_ref.namespace = Some("edge".into());
    cache.insert(CachedTarget::from(&theirs));
    let count = |cache: &Cache| Protected::Registry.users(cache, &name).count;
    assert_eq!(count(&cache), 1);
    charts.metadata.deletion_timestamp = Some(Time(at(1)));
    cache.insert(CachedRegistry::from(&charts));
    assert_eq!(count(&cache), 0);
    cache.insert(CachedGrant::from(&grant("edge", "g", &[("Target", "team")], &["Registry"])));
    assert_eq!(count(&cache), 1);
}

#[test]
fn the_message_names_the_first_users_and_counts_all() {
    let mut cache = Cache::default();
    for number in 0..7 {
        let mut target = target("edge", &format!("t{number}"), "charts");
        target.metadata.deletion_timestamp = (number == 1).then(|| Time(at(1)));
        cache.insert(CachedTarget::from(&target));
    }
    cache.insert(CachedRegistryBinding::from(&registry_binding("edge", "rb", "t0", "charts")));
    let users = Protected::Registry.users(&cache, &ObjectName::new("edge", "charts"));
    assert_eq!(
        users.to_string(),
        "Target edge/t0, Target edge/t1 (being deleted), Target edge/t2, Target edge/t3, Target edge/t4 and 3 more"
    );
}

#[test]
fn a_blocked_deletion_is_reported_after_a_delay_and_when_its_users_change() {
    let users = |names: &[&str]| Users {
        advice: None,
        count: names.len(),
        named: names.iter().map(|name| format!("Release edge/{name}")).collect(),
    };
    let seconds = Duration::from_secs;
    let two = users(&["a", "b"]);
    let mut blocked = BlockedDeletion::default();
    blocked.waits(Moment::START + seconds(10));
    assert_eq!(
        blocked.next(&two, &[], Moment::START + seconds(10)),
        BlockedStep::Wait(Some(Moment::START + seconds(15))),
        "it may go at once"
    );
    let BlockedStep::SetCondition { condition, is_new: true } =
        blocked.next(&two, &[], Moment::START + seconds(15))
    else {
        panic!("there must be a message");
    };
    assert_eq!(
        (condition.type_, condition.status, condition.reason),
        ("DeletionBlocked", Status::True, "InUse")
    );
    assert_eq!(
        condition.message,
        "The deletion waits for Release edge/a, Release edge/b: delete these objects, or let them refer to \
         another one"
    );
    blocked.said(&condition, Moment::START + seconds(15));
    let mut stored = Vec::new();
    condition::set(&mut stored, &condition, 1, at(15));
    for conditions in [&stored[..], &[]] {
        assert_eq!(
            blocked.next(&two, conditions, Moment::START + seconds(16)),
            BlockedStep::Wait(None),
            "it was told"
        );
        let one = users(&["b"]);
        assert_eq!(
            blocked.next(&one, conditions, Moment::START + seconds(16)),
            BlockedStep::Wait(Some(Moment::START + seconds(45)))
        );
        let again = blocked.next(&one, conditions, Moment::START + seconds(45));
        assert!(matches!(again, BlockedStep::SetCondition { is_new: false, .. }), "{again:?}");
        assert_eq!(
            blocked.next(&users(&[]), conditions, Moment::START + seconds(99)),
            BlockedStep::Wait(None)
        );
    }
    let mut after_a_restart = BlockedDeletion::default();
    after_a_restart.waits(Moment::START + seconds(0));
    assert_eq!(
        after_a_restart.next(&two, &stored, Moment::START + seconds(60)),
        BlockedStep::Wait(None),
        "the status says it"
    );
}

/// An object could be deleted while it is in use if a field that refers to it were forgotten.
#[test]
fn each_protected_kind_has_a_finalizer_and_knows_all_fields_that_refer_to_it() {
    for (kind, finalizer) in [
        (Protected::Registry, "solar.opendefense.cloud/registry-ref"),
        (Protected::Release, "solar.opendefense.cloud/release-ref"),
        (Protected::ComponentVersion, "solar.opendefense.cloud/componentversion-ref"),
        (Protected::Component, "solar.opendefense.cloud/component-ref"),
    ] {
        assert_eq!(kind.finalizer(), finalizer);
        // A Target protects the Registry of its tasks.
        let fields = references().into_iter().filter(|field| field.from != "RenderTask");
        // A revision is deleted with its Release, and protects its ComponentVersion through the cache alone.
        let fields = fields.filter(|field| field.from != "ReleaseRevision");
        // A check is a statement about a Release, and does not need it.
        let fields = fields.filter(|field| field.from != "RolloutCheck");
        let fields = fields.filter(|field| field.to == format!("{kind:?}"));
        let fields = fields.map(|it| (it.from, format!("spec.{}.name", it.field), it.cross_namespace));
        let referrers = kind.referrers().iter();
        let referrers = referrers.map(|it| (it.kind.to_owned(), it.field.to_owned(), it.cross_namespace));
        assert_eq!(referrers.collect::<BTreeSet<_>>(), fields.collect(), "{kind:?}");
    }
}

#[test]
fn a_table_finds_an_object_by_its_current_keys_only() {
    let mut cache = Cache::default();
    let key = |name: &str| IndexKey::Registry(ObjectName::new("edge", name));
    let found = |cache: &Cache, name: &str| cache.targets.by(&key(name)).count();
    cache.insert(CachedTarget::from(&target("edge", "berlin", "one")));
    cache.insert(CachedTarget::from(&target("edge", "hamburg", "one")));
    assert_eq!((cache.targets.len(), found(&cache, "one"), found(&cache, "two")), (2, 2, 0));
    let old = cache.insert(CachedTarget::from(&target("edge", "berlin", "two"))).unwrap();
    assert_eq!(&*old.registry.name, "one");
    assert_eq!((cache.targets.len(), found(&cache, "one"), found(&cache, "two")), (2, 1, 1));
    cache.remove::<CachedTarget>(&ObjectName::new("edge", "berlin"));
    cache.remove::<CachedTarget>(&ObjectName::new("edge", "hamburg"));
    assert!(cache.targets.is_empty());
    assert_eq!((found(&cache, "one"), found(&cache, "two")), (0, 0));
}
