//! The writes to other objects that a Release needs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use solar_api as api;

use super::{CachedRelease, Resolved, shorthand, versions};
use crate::component_version::CachedComponentVersion;
use crate::discovery::Origin;
use crate::naming::object::{Meta, ObjectName};
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::{rollout, rollout_check};

/// A write of the actor of a Release. What it creates belongs to the Release.
#[derive(Clone, Debug, PartialEq)]
pub enum ReleaseStep {
    /// Create the Component for `spec.chart`.
    CreateComponent(Box<api::Component>),
    /// Give the Component this spec, and the Release as its owner.
    CorrectComponent(Meta, Box<api::ComponentSpec>),
    /// Pass the annotation `reconcile` on to the Component, which starts a lookup.
    RequestLookup(Meta, Box<str>),
    /// Give a restored ComponentVersion of that Component the Release as its owner.
    AdoptVersion(Meta),
    /// The same for a ReleaseRevision.
    AdoptRevision(Meta),
    /// Add the finalizer that protects the ComponentVersion.
    ProtectVersion(Meta),
    /// Create the Profile for `spec.targetSelector`.
    CreateProfile(Box<api::Profile>),
    /// Give the Profile this spec.
    CorrectProfile(Meta, Box<api::ProfileSpec>),
    /// Delete the Profile with its bindings.
    DeleteProfile(Meta),
    /// Delete a ReleaseRevision.
    DeleteRevision(Meta),
    /// Delete a RolloutCheck.
    DeleteCheck(Meta),
    /// Delete the RenderBinding that keeps the copy of a chart.
    ReleaseCopy(Meta),
    /// Delete a ComponentVersion.
    DeleteVersion(Meta),
    /// Delete the Component of an earlier address.
    DeleteComponent(Meta),
}

/// For the uid of each unused version, the charts that the Release had when it became unused. A restart lists them again.
pub(super) type KeptCopies = BTreeMap<Box<str>, BTreeSet<ObjectName>>;

/// Returns the steps that precede the status.
pub(super) fn preparations(cache: &Cache, release: &CachedRelease, resolved: &Resolved) -> Vec<ReleaseStep> {
    let is_unprotected = !release.meta.terminating && *resolved == Resolved::Found { unprotected: true };
    let version = cache.component_versions.get(&release.content.component_version).filter(|_| is_unprotected);
    let protection = version.map(|version| ReleaseStep::ProtectVersion(version.meta.clone()));
    let steps = [component(cache, release), protection, profile(cache, release)];
    steps.into_iter().flatten().chain(adoptions(cache, release)).collect()
}

/// Returns the steps for the versions and revisions from a backup. Without an owner, they would outlive the Release.
fn adoptions(cache: &Cache, release: &CachedRelease) -> Vec<ReleaseStep> {
    if release.meta.terminating {
        return Vec::new();
    }
    let name = &release.meta.name;
    let components = shorthand::components(cache, name).filter(|it| it.belongs_to(&release.meta));
    let versions = components
        .flat_map(|it| cache.component_versions.by(&IndexKey::Component(it.meta.name.clone())))
        .filter(|it| !it.has_owner && !it.meta.terminating && matches!(it.origin, Origin::Discovery(_)))
        .map(|it| ReleaseStep::AdoptVersion(it.meta.clone()));
    let revisions = cache.revisions.by(&IndexKey::Release(name.clone()));
    let revisions = revisions
        .filter(|it| !it.has_owner && !it.meta.terminating)
        .map(|it| ReleaseStep::AdoptRevision(it.meta.clone()));
    versions.chain(revisions).collect()
}

/// A Release that is being deleted runs until it is unbound. So it still follows its range, but creates and adopts nothing.
fn component(cache: &Cache, release: &CachedRelease) -> Option<ReleaseStep> {
    let chart = release.chart.as_deref()?;
    // The condition of the Release names a wrong field.
    let spec = chart.component_spec().ok()?;
    let Some(stored) = cache.components.get(&chart.component) else {
        let component = api::Component::new(&chart.component.name, spec);
        return (!release.meta.terminating).then(|| ReleaseStep::CreateComponent(Box::new(component)));
    };
    let is_owned = stored.belongs_to(&release.meta);
    let is_same = stored.semver.as_deref() == spec.semver.as_deref()
        && stored.helm_repository.as_deref() == spec.helm_repository.as_ref();
    if stored.meta.terminating || release.meta.terminating && !is_owned {
        None
    } else if is_owned && is_same {
        let request = chart.request.clone().filter(|_| chart.request != stored.discovered.request)?;
        Some(ReleaseStep::RequestLookup(stored.meta.clone(), request))
    } else {
        Some(ReleaseStep::CorrectComponent(stored.meta.clone(), Box::new(spec)))
    }
}

/// A Release without a version claims its Targets, too, so that they keep its workload.
fn profile(cache: &Cache, release: &CachedRelease) -> Option<ReleaseStep> {
    let wanted = shorthand::profile(release).filter(|_| !release.meta.terminating);
    match (wanted, shorthand::stored_profile(cache, &release.meta.name)) {
        (wanted, None) => wanted.map(|wanted| ReleaseStep::CreateProfile(Box::new(wanted))),
        (_, Some(stored)) if stored.meta.terminating => None,
        (Some(wanted), Some(stored)) => (wanted.spec.target_selector != stored.selector)
            .then(|| ReleaseStep::CorrectProfile(stored.meta.clone(), Box::new(wanted.spec))),
        (None, Some(stored)) => Some(ReleaseStep::DeleteProfile(stored.meta.clone())),
    }
}

/// Returns the steps that delete the revisions, versions, copies and Components that nothing needs.
pub(super) fn cleanup(cache: &Cache, release: &CachedRelease, kept: &mut KeptCopies) -> Vec<ReleaseStep> {
    let version = cache.component_versions.get(&release.content.component_version);
    let wanted = version.filter(|_| release.rollout.is_some()).map(|version| release.wanted_id(version));
    let revisions = rollout::unused(cache, release).into_iter();
    let revisions = revisions.filter(|it| Some(rollout::id_in(&it.name.name)) != wanted.as_deref());
    let mut steps: Vec<_> = revisions.map(ReleaseStep::DeleteRevision).collect();

    let unused = versions::unused(cache, release);
    kept.retain(|uid, _| unused.iter().any(|it| it.meta.uid == *uid));
    steps.extend(unused.iter().flat_map(|version| delete_version(cache, release, version, kept)));

    let former = shorthand::components(cache, &release.meta.name).map(|it| &it.meta).filter(|it| {
        release.chart.as_ref().is_none_or(|chart| chart.component != it.name)
            && !it.terminating
            && cache.component_versions.count(&IndexKey::Component(it.name.clone())) == 0
    });
    steps.extend(former.cloned().map(ReleaseStep::DeleteComponent));
    steps
}

/// Adds the deletion of the checks whose revisions are gone, or go with `steps`. Also returns when the next one is due.
pub(super) fn with_checks(
    cache: &Cache,
    release: &CachedRelease,
    steps: Vec<ReleaseStep>,
    now: Timestamp,
) -> (Vec<ReleaseStep>, Option<Duration>) {
    let deleted = steps
        .iter()
        .filter_map(|step| if let ReleaseStep::DeleteRevision(it) = step { Some(&it.name) } else { None });
    let checks =
        rollout_check::cleanup(cache, &release.meta.name, Some(release), &deleted.collect::<Vec<_>>(), now);
    (
        steps.into_iter().chain(checks.unused.into_iter().map(ReleaseStep::DeleteCheck)).collect(),
        checks.due_in,
    )
}

/// A copy stays as long as a release chart may name it. Such a chart stays while a kept bootstrap chart or a report needs it.
fn delete_version(
    cache: &Cache,
    release: &CachedRelease,
    version: &CachedComponentVersion,
    kept: &mut KeptCopies,
) -> Vec<ReleaseStep> {
    let mut steps = Vec::new();
    // The charts of a held Release would keep a deleted Component for ever, so its version goes first, and the copy stays.
    let is_in_the_way = cache.components.get(&version.component).is_some_and(|it| it.meta.terminating);
    if let Some(copy) = version.copy_artifact().filter(|_| !is_in_the_way) {
        let charts = cache.render_artifacts.by(&IndexKey::Release(release.meta.name.clone()));
        let charts = kept
            .entry(version.meta.uid.clone())
            .or_insert_with(|| charts.map(|it| it.meta.name.clone()).collect());
        charts.retain(|chart| cache.render_artifacts.get(chart).is_some());
        if !charts.is_empty() {
            return steps;
        }
        let bindings = cache.render_bindings.by(&IndexKey::Artifact(copy));
        steps.extend(bindings.map(|binding| ReleaseStep::ReleaseCopy(binding.meta.clone())));
    }
    steps.push(ReleaseStep::DeleteVersion(version.meta.clone()));
    steps
}
