//! The kinds that commands read, and how a snapshot stores each.

use std::collections::BTreeMap;

use kube::core::ApiResource;
use solar_api as api;
use solar_core::naming::object::ObjectName;
use solar_core::store::cache::HasTable;
use solar_core::{
    component, component_version, package_revision, profile, reference_grant, registry, registry_binding,
    release, release_binding, render_artifact, render_binding, render_task, rollout, rollout_check,
    target_report, targets,
};
use solar_explain::fleet::{Shown, State};
use solar_explain::{Link, Object, Snapshot};

use crate::health::status_written_at;
use crate::{Namespaced, Raw};

pub(crate) struct Kind {
    pub name: &'static str,
    pub resource: ApiResource,
    /// Stores the object with this name, or removes it.
    pub put: fn(&mut Snapshot, &ObjectName, Option<&Raw>),
}

impl Kind {
    /// # Panics
    /// If the program has no such kind.
    pub fn named(name: &str) -> Self {
        match name {
            "Component" => Self::of::<api::Component, component::CachedComponent>(),
            "ComponentVersion" => {
                Self::of::<api::ComponentVersion, component_version::CachedComponentVersion>()
            }
            "PackageRevision" => Self::of::<api::PackageRevision, package_revision::CachedPackageRevision>(),
            "Profile" => Self::of::<api::Profile, profile::CachedProfile>(),
            "ReferenceGrant" => Self::of::<api::ReferenceGrant, reference_grant::CachedGrant>(),
            "Registry" => Self::of::<api::Registry, registry::CachedRegistry>(),
            "RegistryBinding" => Self::of::<api::RegistryBinding, registry_binding::CachedRegistryBinding>(),
            "Release" => Self::of::<api::Release, release::CachedRelease>(),
            "ReleaseBinding" => Self::of::<api::ReleaseBinding, release_binding::CachedReleaseBinding>(),
            "ReleaseRevision" => Self::of::<api::ReleaseRevision, rollout::CachedRevision>(),
            "RenderArtifact" => Self::of::<api::RenderArtifact, render_artifact::CachedRenderArtifact>(),
            "RenderBinding" => Self::of::<api::RenderBinding, render_binding::CachedRenderBinding>(),
            "RenderTask" => Self::of::<api::RenderTask, render_task::CachedRenderTask>(),
            "RolloutCheck" => Self::of::<api::RolloutCheck, rollout_check::CachedCheck>(),
            "Target" => Self { put: put_target, ..Self::of::<api::Target, targets::CachedTarget>() },
            "TargetReport" => {
                Self { put: put_report, ..Self::of::<api::TargetReport, target_report::CachedReport>() }
            }
            _ => panic!("commands do not read the kind {name}"),
        }
    }

    fn of<K: Namespaced, R: HasTable + for<'a> From<&'a K>>() -> Self {
        let put = |to: &mut Snapshot, name: &ObjectName, raw: Option<&Raw>| {
            put(to, name, raw, |it: &K| R::from(it));
        };
        Self { name: R::KIND, resource: ApiResource::erase::<K>(&()), put }
    }
}

/// Returns the name of `kind` in addresses and roles, such as `releases`.
pub fn plural(kind: &str) -> String {
    Kind::named(kind).resource.plural
}

/// Stores an object of `kind`, such as `Release`.
pub fn store(snapshot: &mut Snapshot, kind: &str, object: &Raw) {
    (Kind::named(kind).put)(snapshot, &object.name(), Some(object));
}

/// Removes the object `name` of `kind`.
pub fn forget(snapshot: &mut Snapshot, kind: &str, name: &ObjectName) {
    (Kind::named(kind).put)(snapshot, name, None);
}

/// Replaces all that is known about the object `name`. Returns the object if it can be parsed.
fn put<K: Namespaced, R: HasTable>(
    to: &mut Snapshot,
    name: &ObjectName,
    raw: Option<&Raw>,
    cached: impl Fn(&K) -> R,
) -> Option<K> {
    let deleted = raw.and_then(|raw| raw.meta.deletion_timestamp.as_ref());
    set_entry(&mut to.deleted, Object::new(R::KIND, name), deleted.map(|since| since.0));
    to.cache.unreadable.remove(R::KIND, name);
    let parsed = raw.map(Raw::parse::<K>);
    let object = parsed.and_then(|it| it.map_err(|why| to.cache.unreadable.insert(R::KIND, *why)).ok());
    let written = object.as_ref().and_then(|it| status_written_at(kube::Resource::meta(it)));
    to.status_written_at = to.status_written_at.max(written);
    if ["Target", "Release"].contains(&R::KIND) {
        let annotations = object.as_ref().and_then(|it| kube::Resource::meta(it).annotations.as_ref());
        let links = annotations.map(Link::all).filter(|it| !it.is_empty());
        set_entry(&mut to.links, Object::new(R::KIND, name), links);
    }
    match &object {
        Some(object) => to.cache.insert(cached(object)),
        None => to.cache.remove::<R>(name),
    };
    object
}

fn put_target(to: &mut Snapshot, name: &ObjectName, raw: Option<&Raw>) {
    let target = put(to, name, raw, |it: &api::Target| targets::CachedTarget::from(it));
    let unreadable = || to.cache.unreadable.get("Target", name).map(|it| State::from(&**it));
    let state = target.as_ref().map(State::from).or_else(unreadable);
    let status = target.and_then(|it| it.status);
    let shown = state.as_ref().zip(status).and_then(|(state, status)| Shown::of(state, &status));
    set_entry(&mut to.shown, name.clone(), shown);
    set_entry(&mut to.states, name.clone(), state);
}

/// Keeps all messages. The controller only needs those of a few problems.
fn put_report(to: &mut Snapshot, name: &ObjectName, raw: Option<&Raw>) {
    put(to, name, raw, |report: &api::TargetReport| {
        let mut cached = target_report::CachedReport::from(report);
        let charts = cached.observation.iter_mut().flat_map(|observation| &mut observation.releases);
        for (chart, reported) in charts.zip(&report.spec.releases) {
            let message = || target_report::Chart::message_of(reported).map(target_report::Chart::shown);
            chart.message = chart.message.take().or_else(message);
        }
        cached
    });
}

/// Stores `value` under `key`, or removes the entry if there is none.
pub fn set_entry<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}
