//! How Releases of different teams meet on a Target. A Release with limits never displaces a workload of another namespace.

use super::installation::Record;
use super::releases::{BoundRelease, repository};
use super::view::View;
use crate::identity::{Identity, Workload};
use crate::reference_grant::limits;
use crate::release::CachedRelease;
use crate::resolver;

pub(super) fn is_limited(view: &View<'_>, release: &CachedRelease) -> bool {
    limits::is_limited(view.cache, &release.meta.name.namespace, &view.name().namespace)
}

/// Returns whether `other` has to give way to `one`, if only one of them can run.
pub(super) fn outranks(view: &View<'_>, one: &CachedRelease, other: &CachedRelease) -> bool {
    if one.meta.name.namespace == other.meta.name.namespace {
        return one.priority > other.priority;
    }
    let defence = if is_limited(view, other) { other.priority.min(0) } else { other.priority };
    one.priority > defence && !is_limited(view, one)
}

/// Returns whether a selector keeps both from running on this Target.
pub(super) fn exclude_each_other(view: &View<'_>, one: &CachedRelease, other: &CachedRelease) -> bool {
    (one.anti_affinity.is_some() || other.anti_affinity.is_some())
        && resolver::conflict((one, is_limited(view, one)), (other, is_limited(view, other))).is_some()
}

/// Returns the field through which `bound`, which has limits, would displace or adopt a workload of another namespace.
pub(super) fn trespass(view: &View<'_>, record: &Record, bound: &BoundRelease) -> Option<String> {
    let (name, content) = (&bound.release.meta.name, &bound.release.content);
    let mut wanted = Workload::new("", &content.target_namespace, "", &content.settings().helm);
    if content.has_chart && wanted.storage_namespace.is_empty() {
        wanted.storage_namespace = wanted.namespace;
    }
    let has_helm_release = |identity: &str| {
        Identity::parse(identity).is_some_and(|it| {
            it.release_name() == wanted.release_name
                && it.workload.is_some_and(|it| it.storage() == wanted.storage())
        })
    };
    let own = repository(view, name);
    let runs = record.entries().iter().any(|it| *it.repository == own && !it.is_dropped);
    // A cluster may still run a workload that the newest chart has dropped.
    let entries = record.entries().iter().filter(|it| !(runs && it.is_dropped));
    let mut foreign =
        entries.map(|it| (it.release(), it)).filter(|(other, _)| other.namespace != name.namespace);
    let running = foreign.find_map(|(other, entry)| {
        let rival = view.cache.releases.get(&other);
        if *entry.name == *bound.unique_name() {
            Some((other, "spec.uniqueName"))
        } else if has_helm_release(&entry.identity) {
            Some((other, "spec.helm.releaseName"))
        } else if resolver::excludes(&bound.release, rival?).is_err() {
            Some((other, "spec.antiAffinity"))
        } else {
            (!runs && resolver::excludes(rival?, &bound.release).is_err())
                .then_some((other, "metadata.labels"))
        }
    });
    let kept = || {
        let mut records = record.removed().iter().filter(|it| it.keep && has_helm_release(it.identity()));
        let other = records.find_map(|it| it.release().filter(|other| other.namespace != name.namespace))?;
        Some((other, "spec.helm.releaseName"))
    };
    let (other, field) = running.or_else(kept)?;
    Some(format!(
        "Release {name} has limits, so it cannot take the place of Release {other}, whatever its priority: change its {field}"
    ))
}
