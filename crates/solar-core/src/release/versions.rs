//! Chooses the version that `spec.chart` stands for, and finds the versions that nothing needs.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use solar_api::RolloutStatus;
use solar_api::conditions::component_version_resolved::{INVALID_CHART, LOOKING_UP, LOOKUP_FAILED, TYPE};
use solar_api::conditions::discovered;

use super::CachedRelease;
use super::shorthand::{self, Chart};
use crate::cache::Cache;
use crate::component_version::CachedComponentVersion;
use crate::condition::{self, Wanted};
use crate::discovery::{self, Range};
use crate::object::ObjectName;
use crate::protection::Protected;
use crate::rollout;
use crate::table::IndexKey;

/// Returns the versions of `chart` that its range allows, the best first.
pub fn matching<'a>(cache: &'a Cache, chart: &Chart) -> Vec<&'a Arc<CachedComponentVersion>> {
    let Ok(range) = Range::parse(&chart.source.version) else { return Vec::new() };
    let versions = cache.component_versions.by(&IndexKey::Component(chart.component.clone()));
    let versions: BTreeMap<&str, _> = versions.map(|it| (&*it.tag, it)).collect();
    range.candidates(versions.keys().copied()).into_iter().map(|tag| versions[tag]).collect()
}

/// Returns the state of the rollout after its last request. An undo edits the spec, too, and both must count together.
fn requested_state(release: &CachedRelease) -> Option<RolloutStatus> {
    let rollout = release.rollout.as_ref()?;
    let mut state = rollout.state.clone()?;
    if let Some(request) = &rollout.request {
        request.apply(&mut state, Timestamp::UNIX_EPOCH);
    }
    Some(state)
}

/// Returns the ComponentVersions that were withdrawn together with a revision of `release`.
fn withdrawn(cache: &Cache, release: &ObjectName, state: &RolloutStatus) -> Vec<ObjectName> {
    let version_of = |id: &String| {
        rollout::find(cache, &rollout::name(release, id)).map(|it| it.content.component_version.clone())
    };
    let stable = version_of(&state.stable);
    let versions = state.withdrawn.iter().filter_map(|it| version_of(&it.revision));
    versions.filter(|version| Some(version) != stable.as_ref()).collect()
}

/// Returns the highest version in the range that is not withdrawn, or the condition that says why there is none.
///
/// While the withdrawn revision is the current one, its version stays, so that the Release shows the failure.
pub fn choose(
    cache: &Cache,
    release: &CachedRelease,
    chart: &Chart,
) -> Result<Arc<CachedComponentVersion>, Wanted> {
    chart.component_spec().map_err(|why| Wanted::no(TYPE, INVALID_CHART, why))?;
    let (versions, state) = (matching(cache, chart), requested_state(release));
    let withdrawn =
        state.as_ref().map(|state| withdrawn(cache, &release.meta.name, state)).unwrap_or_default();
    let current = state.as_ref().map(|state| &state.revision);
    let is_offered = |version: &&&Arc<CachedComponentVersion>| {
        !withdrawn.contains(&version.meta.name)
            || Some(&release.with_version(&version.meta.name).content.id(version)) == current
    };
    let best = versions.iter().find(is_offered).or(versions.first()).copied();
    // After an edit of the range, a known version need not be the highest match. Without a lookup, none is a step back.
    let is_settled = |best: &&Arc<CachedComponentVersion>| {
        let mut known = cache.component_versions.by(&IndexKey::Component(chart.component.clone()));
        let is_newest = known.all(|it| discovery::version(&it.tag) <= discovery::version(&best.tag));
        release.content.component_version != chart.component
            || *best.tag == *chart.source.version
            || lookup(cache, chart).is_some_and(|result| result.is_ok() || is_newest)
    };
    best.filter(is_settled).cloned().ok_or_else(|| match problem(cache, chart) {
        Some(problem) => Wanted::no(TYPE, LOOKUP_FAILED, problem),
        None => Wanted::no(
            TYPE,
            LOOKING_UP,
            format!(
                "Waits for Component {}, which the controller creates to look up {}",
                chart.component, chart.source.url
            ),
        ),
    })
}

/// Returns the result of the last lookup for the current fields of `chart`: `Ok`, or its problem.
fn lookup(cache: &Cache, chart: &Chart) -> Option<Result<(), String>> {
    let component = cache.components.get(&chart.component)?;
    let found = condition::find(&component.conditions.get(), discovered::TYPE)?.clone();
    let is_current = found.observed_generation == Some(component.meta.generation)
        && component.semver.as_deref() == Some(&chart.source.version);
    let skipped = component.discovered.status.as_ref().and_then(|it| it.skipped_versions.first());
    is_current.then(|| match (&*found.reason, skipped) {
        (discovered::SCANNED, None) => Ok(()),
        (discovered::SCANNED, Some(skip)) => {
            Err(format!("Version {} cannot be used: {}", skip.tag, skip.message))
        }
        (discovered::NO_VERSIONS, _) => Err(format!(
            "The chart {} at {} is missing, or has no version {}: check spec.chart{}",
            chart.name(),
            chart.source.url,
            chart.source.version,
            found.message.split_once("spec.semver").map_or("", |(_, others)| others)
        )),
        _ => Err(found.message.clone()),
    })
}

/// Returns why the last lookup of `chart` has failed.
pub(super) fn problem(cache: &Cache, chart: &Chart) -> Option<String> {
    lookup(cache, chart)?.err()
}

/// Returns the versions in the Components of `release` that no Release and no revision uses. The highest match stays,
/// because the next scan would create it again.
pub fn unused(cache: &Cache, release: &CachedRelease) -> Vec<Arc<CachedComponentVersion>> {
    // Until a new address or range has a version, a correction may return to the one that runs.
    if release.chart.as_ref().is_some_and(|chart| chart.component == release.content.component_version) {
        return Vec::new();
    }
    let highest = release.chart.as_ref().and_then(|chart| Some(&matching(cache, chart).first()?.meta.name));
    let components = shorthand::components(cache, &release.meta.name);
    let versions =
        components.flat_map(|it| cache.component_versions.by(&IndexKey::Component(it.meta.name.clone())));
    let is_unused = |version: &&Arc<CachedComponentVersion>| {
        let name = &version.meta.name;
        !version.meta.terminating
            && Some(name) != highest
            && *name != release.content.component_version
            && Protected::ComponentVersion.users(cache, name).count == 0
    };
    versions.filter(is_unused).cloned().collect()
}
