//! How Releases of different teams meet on a Target. A Release with limits never displaces a workload of another namespace.

use super::releases::{BoundRelease, repository};
use super::resolver;
use super::unaccepted::Names;
use crate::delivery::hold_reason::HoldReason;
use crate::naming::identity::{Identity, Workload};
use crate::naming::object::ObjectName;
use crate::profile::{self, BindingStep};
use crate::reference_grant::limits;
use crate::relations::grant::allowed;
use crate::release::CachedRelease;
use crate::store::table::IndexKey;
use crate::targets::base::view::View;
use crate::targets::past::Past;

/// The only field of a revision through which a Release can take the place of another.
pub(crate) const HELM_RELEASE: &str = "spec.helm.releaseName";

pub(crate) fn is_limited(view: &View<'_>, release: &CachedRelease) -> bool {
    limits::is_limited(view.cache, &release.meta.name.namespace, &view.name().namespace)
}

/// Returns whether `other` has to give way to `one`, if only one of them can run.
pub(crate) fn outranks(view: &View<'_>, one: &CachedRelease, other: &CachedRelease) -> bool {
    if one.meta.name.namespace == other.meta.name.namespace {
        return one.priority > other.priority;
    }
    let defence = if is_limited(view, other) { other.priority.min(0) } else { other.priority };
    one.priority > defence && !is_limited(view, one)
}

/// Returns whether a selector keeps both from running on this Target.
pub(crate) fn exclude_each_other(view: &View<'_>, one: &CachedRelease, other: &CachedRelease) -> bool {
    (one.anti_affinity.is_some() || other.anti_affinity.is_some())
        && resolver::conflict((one, is_limited(view, one)), (other, is_limited(view, other))).is_some()
}

/// Returns whether the Release `other` has to give way to `one` because of a selector.
pub(crate) fn displaces(view: &View<'_>, one: &ObjectName, other: &ObjectName) -> bool {
    let both = view.cache.releases.get(one).zip(view.cache.releases.get(other));
    both.is_some_and(|(one, other)| exclude_each_other(view, one, other) && outranks(view, one, other))
}

/// Returns the field through which `bound`, which has limits, would displace or adopt a workload of another namespace, and a
/// sentence about it.
pub(crate) fn trespass(view: &View<'_>, past: &Past, bound: &BoundRelease) -> Option<(&'static str, String)> {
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
    let runs = past.undropped().any(|it| *it.repository == own);
    // A cluster may still run a workload that the newest chart has dropped.
    let entries = past.entries().iter().filter(|it| !(runs && it.presence().is_dropped()));
    let mut foreign =
        entries.map(|it| (it.release(), it)).filter(|(other, _)| other.namespace != name.namespace);
    let running = foreign.find_map(|(other, entry)| {
        let rival = view.cache.releases.get(&other);
        if *entry.name == *bound.unique_name() {
            Some((other, "spec.uniqueName"))
        } else if has_helm_release(&entry.identity) {
            Some((other, HELM_RELEASE))
        } else if resolver::excludes(&bound.release, rival?).is_err() {
            Some((other, "spec.antiAffinity"))
        } else {
            (!runs && exclude_each_other(view, rival?, &bound.release)).then_some((other, "metadata.labels"))
        }
    });
    let kept = || {
        let mut records = past.removed().iter().filter(|it| it.keep && has_helm_release(it.identity()));
        let other = records.find_map(|it| it.release().filter(|other| other.namespace != name.namespace))?;
        Some((other, HELM_RELEASE))
    };
    let (other, field) =
        running.or_else(kept).or_else(|| if runs { None } else { earlier_claim(view, bound) })?;
    let why = format!(
        "Release {name} has limits, so it cannot take the place of Release {other}, whatever its priority: change its {field}"
    );
    Some((field, why))
}

/// Returns a Release of another namespace that has the first claim to the place of `bound`, although it does not run here yet.
/// On a new Target, the order in which the bindings appear must not decide that.
fn earlier_claim(view: &View<'_>, bound: &BoundRelease) -> Option<(ObjectName, &'static str)> {
    let (cache, own) = (view.cache, &*bound.release);
    // A Release that has lost the name on the existing Targets must not win it on a new one.
    let rank = |release: &CachedRelease| {
        let mut refusing = cache.targets.by(&IndexKey::holds(HoldReason::NotAccepted, &release.meta.name));
        (is_limited(view, release), refusing.any(|target| target.meta.name != *view.name()))
    };
    let steps = profile::decide(cache, view.name(), view.options.watched.as_deref());
    let coming = steps
        .iter()
        .filter_map(|it| if let BindingStep::Create { release, .. } = it { Some(release) } else { None });
    let bindings = cache.release_bindings.by(&IndexKey::Target(view.name().clone()));
    let names = bindings.filter(|it| !it.meta.terminating).map(|it| &it.release).chain(coming);
    let fleet = &view.name().namespace;
    let foreign = names.filter(|it| {
        it.namespace != own.meta.name.namespace
            && allowed(cache, "ReleaseBinding", &it.namespace, "Target", fleet)
    });
    foreign.filter_map(|name| cache.releases.get(name)).find_map(|other| {
        let field = if Names::of(view, other).is(bound.unique_name()) {
            "spec.uniqueName"
        } else {
            resolver::excludes(own, other).err().map(|_| "spec.antiAffinity")?
        };
        (rank(other) < rank(own)).then(|| (other.meta.name.clone(), field))
    })
}
