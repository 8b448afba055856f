//! Decides which revisions of a Component's package need a chart, and which charts are no longer needed.
//!
//! A chart is an ordinary RenderArtifact, which a RenderBinding of the Component keeps. The binding stays as long as a
//! ComponentVersion has the chart. The version stays as long as its revision is published, or a Release or
//! one of its revisions uses it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::conditions::discovered::{
    INVALID_SPEC, NO_VERSIONS, PUSH_FAILED, REGISTRY_NOT_CONFIGURED, SCANNED, TYPE,
};
use solar_api::names::COMPONENT_VERSION_REF_FINALIZER;

use super::CachedComponent;
use crate::charts::coordinates::Coordinates;
use crate::charts::layout;
use crate::component_version::CachedComponentVersion;
use crate::discovery::Origin;
use crate::naming::names;
use crate::naming::object::{Meta, ObjectName};
use crate::registry::{CachedRegistry, serving};
use crate::relations::protection::Protected;
use crate::reporting::condition::Wanted;
use crate::store::actor::ActorKind;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, add};

/// The actors that make the charts of packages, one for each Component.
pub const PACKAGE_CHARTS: ActorKind = ActorKind("PackageCharts");

/// Returns the tag of the chart for revision `number`, whose files have `hash`. A number that is used again gets another tag.
pub fn tag(number: i64, hash: &str) -> String {
    format!("v{number}-{}", hash.get(..16).unwrap_or(hash))
}

pub(super) fn number(tag: &str) -> Option<i64> {
    tag.strip_prefix('v')?.split_once('-')?.0.parse().ok()
}

/// Where the charts of a Component go.
#[derive(Clone, Debug, PartialEq)]
pub struct Destination {
    /// The Registry, in the Component's namespace.
    pub registry: Arc<CachedRegistry>,
    /// The repository on its host.
    pub repository: String,
}

impl Destination {
    fn of(cache: &Cache, component: &CachedComponent) -> Result<Self, Wanted> {
        let (name, hostname) = (&component.meta.name, &component.registry);
        hostname.validate().map_err(|why| Wanted::no(TYPE, INVALID_SPEC, format!("spec.registry: {why}")))?;
        let registry = serving(cache, &name.namespace, &hostname.host, &hostname.path).ok_or_else(|| {
            let message = format!(
                "No Registry in namespace {} serves {hostname}: create one, or correct spec.registry",
                name.namespace
            );
            Wanted::no(TYPE, REGISTRY_NOT_CONFIGURED, message)
        })?;
        let path =
            layout::arrange(registry.layout, &layout::component_repository(&name.namespace, &name.name));
        Ok(Self { registry: registry.clone(), repository: hostname.repository(&path) })
    }

    /// Returns the address of a chart.
    pub fn coordinates(&self, tag: &str) -> Coordinates {
        Coordinates {
            base_url: (&*self.registry.hostname.host).into(),
            repository: (&*self.repository).into(),
            tag: tag.into(),
        }
    }
}

/// A published revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revision {
    /// Its PackageRevision.
    pub name: ObjectName,
    /// The tag of its chart, if the cache knows its files.
    pub tag: Option<String>,
}

/// The work for one Component.
#[derive(Debug, Default)]
pub struct Plan {
    /// Where the charts go. `None` if the Component names no package.
    pub destination: Option<Result<Destination, Wanted>>,
    /// The revisions that lack their chart or their ComponentVersion, by number.
    pub missing: BTreeMap<i64, Revision>,
    /// The revisions whose ComponentVersion has other files, each with that version.
    pub taken: BTreeMap<i64, ObjectName>,
    /// The number of revisions that are done.
    pub done: usize,
    /// The ComponentVersions that nothing needs.
    pub unused_versions: Vec<Meta>,
    /// The RenderBindings that nothing needs.
    pub unused_bindings: Vec<Meta>,
}

/// Adds the actor that keeps the chart of `version`, if that is the version of a package.
pub(crate) fn wake(cache: &Cache, version: &ObjectName, to: &mut Affected) {
    if let Some(version) =
        cache.component_versions.get(version).filter(|it| matches!(it.origin, Origin::Package(_)))
    {
        add(to, PACKAGE_CHARTS, &version.component);
    }
}

/// Returns the RenderArtifact of the version of a package.
pub(crate) fn artifact(version: &CachedComponentVersion) -> Option<ObjectName> {
    let Origin::Package(tag) = &version.origin else { return None };
    let (name, at) = (&version.meta.name, &version.descriptor);
    Some(name.sibling(names::artifact(&name.namespace, &at.registry.as_ref()?.host, at.chart.as_ref()?, tag)))
}

/// Returns the digest that a ComponentVersion of `component` has for the chart with `tag`.
pub fn known_digest(cache: &Cache, component: &ObjectName, tag: &str) -> Option<String> {
    let mut versions = cache.component_versions.by(&IndexKey::Component(component.clone()));
    let version = versions.find(|it| matches!(&it.origin, Origin::Package(own) if **own == *tag))?;
    version.descriptor.digest.as_deref().map(str::to_owned)
}

pub(super) fn published(cache: &Cache, package: &ObjectName) -> BTreeMap<i64, Revision> {
    let revisions =
        cache.package_revisions.by(&IndexKey::Package(package.clone())).filter(|it| !it.meta.terminating);
    let numbered = revisions.filter_map(|revision| {
        let (name, number) = (&revision.meta.name, revision.object.status.as_ref()?.revision?);
        let content = cache
            .package_contents
            .get(name)
            .map(|it| &it.content)
            .filter(|it| it.published_as() == Some(number));
        Some((
            number,
            Revision {
                name: name.clone(),
                tag: content.and_then(|it| Some(tag(number, &it.rendered.as_ref()?.hash))),
            },
        ))
    });
    numbered.collect()
}

/// Returns the work for the Component `name`, which may be gone.
pub fn plan(cache: &Cache, name: &ObjectName) -> Plan {
    let component = cache.components.get(name).filter(|it| !it.meta.terminating && it.package.is_some());
    let destination = component.map(|component| Destination::of(cache, component));
    let mut plan = Plan {
        missing: component
            .and_then(|it| it.package.as_ref())
            .map(|it| published(cache, it))
            .unwrap_or_default(),
        ..Plan::default()
    };
    let key = IndexKey::Component(name.clone());
    let bindings: Vec<_> =
        cache.render_bindings.by(&key).filter(|it| it.meta.name.namespace == name.namespace).collect();
    let bound: BTreeSet<_> = bindings.iter().map(|binding| &binding.artifact).collect();
    let mut needed = BTreeSet::new();
    for version in cache.component_versions.by(&key) {
        let Origin::Package(tag) = &version.origin else { continue };
        let (Some(number), Some(artifact)) = (number(tag), artifact(version)) else { continue };
        let wanted = plan.missing.get(&number);
        if wanted.is_some_and(|wanted| wanted.tag.as_ref().is_none_or(|wanted| **wanted == **tag)) {
            let is_pushed =
                cache.render_artifacts.get(&artifact).is_some_and(|it| it.status.get().digest.is_some());
            // A chart in an earlier registry is not pushed again.
            let is_here = |at: &Destination| {
                *names::artifact_at(&name.namespace, &at.coordinates(tag)) == *artifact.name
            };
            if is_pushed && bound.contains(&artifact) || !matches!(&destination, Some(Ok(at)) if is_here(at))
            {
                plan.missing.remove(&number);
                plan.done += 1;
            }
        } else {
            plan.taken.extend(plan.missing.remove(&number).map(|_| (number, version.meta.name.clone())));
            let is_used = version.meta.has_finalizer(COMPONENT_VERSION_REF_FINALIZER)
                || Protected::ComponentVersion.users(cache, &version.meta.name).count > 0;
            plan.unused_versions
                .extend((!is_used && !version.meta.terminating).then(|| version.meta.clone()));
        }
        needed.insert(artifact);
    }
    let is_awaited = |artifact: &ObjectName| match cache.render_artifacts.get(artifact) {
        Some(artifact) => {
            number(&artifact.coordinates.tag).is_some_and(|number| plan.missing.contains_key(&number))
        }
        None => !plan.missing.is_empty(),
    };
    let unused = bindings
        .iter()
        .filter(|it| !it.meta.terminating && !needed.contains(&it.artifact) && !is_awaited(&it.artifact));
    Plan { unused_bindings: unused.map(|binding| binding.meta.clone()).collect(), destination, ..plan }
}

/// Returns the condition `Discovered`, or `None` while a chart is on its way. `failure` returns why a revision has failed.
pub fn condition<'a>(plan: &Plan, failure: impl Fn(i64) -> Option<&'a str>) -> Option<Wanted> {
    if let Err(problem) = plan.destination.as_ref()? {
        return Some(problem.clone());
    }
    let failed = plan
        .missing
        .iter()
        .rev()
        .find_map(|(number, it)| Some(format!("PackageRevision {}: {}", it.name, failure(*number)?)));
    let taken = plan.taken.iter().next_back().map(|(number, version)| {
        format!("ComponentVersion {version} has other files than revision {number}: publish another revision, or stop using that version")
    });
    match failed.or(taken) {
        Some(message) => Some(Wanted::no(TYPE, PUSH_FAILED, message)),
        None if !plan.missing.is_empty() => None,
        None if plan.done == 0 => Some(Wanted::no(
            TYPE,
            NO_VERSIONS,
            "The package has no published revision in this namespace: publish one, or correct spec.package",
        )),
        None => Some(Wanted::yes(TYPE, SCANNED, format!("Versions: {} found, 0 skipped", plan.done))),
    }
}
