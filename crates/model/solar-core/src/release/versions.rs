//! Finds the version that `spec.chart` stands for, and the versions that nothing needs. The rules are in `choice`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::conditions::component_version_resolved::{INVALID_CHART, LOOKING_UP, LOOKUP_FAILED, TYPE};
use solar_api::{RolloutPhase, RolloutStatus};

use super::CachedRelease;
use super::choice::{self, Candidate, Demand, Reputation};
use super::lookup::{self, Lookup};
use super::shorthand::{self, Chart};
use crate::component_version::CachedComponentVersion;
use crate::discovery::{self, Range};
use crate::relations::protection::Protected;
use crate::reporting::condition::Wanted;
use crate::rollout::{self, Action, CachedRevision, Request, blame};
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// Why `spec.chart` has no version.
#[derive(Clone, Debug, PartialEq)]
pub struct NoVersion {
    /// `ComponentVersionResolved`.
    pub condition: Wanted,
    /// The version that is chosen, unless the next lookup finds a higher one.
    pub likely: Option<Arc<CachedComponentVersion>>,
}

/// Returns the versions that have a ComponentVersion in the Component of `chart`.
pub(super) fn known<'a>(
    cache: &'a Cache,
    chart: &Chart,
) -> BTreeMap<&'a str, &'a Arc<CachedComponentVersion>> {
    let versions = cache.component_versions.by(&IndexKey::Component(chart.component.clone()));
    versions.map(|it| (&*it.tag, it)).collect()
}

/// Returns whether the repository of `chart` no longer lists `version`.
pub(super) fn is_gone(cache: &Cache, chart: &Chart, version: &str) -> bool {
    lookup::last_scan(cache, chart).is_some_and(|scan| scan.gone_versions.iter().any(|it| it == version))
}

/// Returns the known versions in the range of `chart` that are still listed, the best first.
pub(super) fn listed<'a>(cache: &'a Cache, chart: &Chart) -> Vec<&'a str> {
    let Ok(range) = Range::parse(&chart.source.version) else { return Vec::new() };
    range.candidates(known(cache, chart).into_keys().filter(|version| !is_gone(cache, chart, version)))
}

/// Returns the version for `chart`. `release` must be [as requested](super::as_requested).
///
/// # Errors
/// Says why there is none.
pub fn choose(
    cache: &Cache,
    release: &CachedRelease,
    chart: &Chart,
) -> Result<Arc<CachedComponentVersion>, NoVersion> {
    let no = |reason, message| NoVersion { condition: Wanted::no(TYPE, reason, message), likely: None };
    let range = chart.component_spec().and_then(|_| Range::parse(&chart.source.version));
    let range = range.map_err(|why| no(INVALID_CHART, why))?;
    let (known, history) = (known(cache, chart), History { cache, release, range: &range });
    let (versions, running) = (range.candidates(known.keys().copied()), history.running());
    let candidate = |version: &&str| Candidate {
        is_gone: is_gone(cache, chart, version),
        reputation: history.reputation(known[version]),
        runs: running.contains(&*known[version].meta.name.name),
    };
    let candidates: Vec<_> = versions.iter().map(candidate).collect();
    let likely = choice::choose(&candidates, history.demand(&versions)).map(|at| known[versions[at]].clone());

    let lookup = Lookup::of(cache, chart);
    // After an edit of the range, a known version need not be the highest match. If the lookup fails, only the highest
    // known version is certain not to be a step back.
    let is_settled = |best: &&Arc<CachedComponentVersion>| {
        let is_highest = || known.keys().all(|it| discovery::version(it) <= discovery::version(&best.tag));
        let is_certain = *best.tag == *chart.source.version
            || lookup == Lookup::Done
            || lookup != Lookup::Pending && is_highest();
        // A version in use would keep a deleted Component from being created again.
        let is_deleted = cache.components.get(&chart.component).is_some_and(|it| it.meta.terminating);
        chart.is_chosen || is_certain && !is_deleted
    };
    if let Some(best) = likely.as_ref().filter(is_settled) {
        return Ok(best.clone());
    }
    let withdrawn = versions.first().filter(|_| lookup == Lookup::Done).map(|highest| {
        format!(
            "All versions in the range are withdrawn: set spec.chart.version to {highest} to try it again"
        )
    });
    // It neither creates nor adopts its Component.
    let has_component = cache.components.get(&chart.component).is_some_and(|it| it.belongs_to(&release.meta));
    let abandoned = (release.meta.terminating && !has_component).then(|| {
        "The Release is being deleted, so no version is looked up: unbind it, and create it again".to_owned()
    });
    let why = match lookup.problem(chart).or(withdrawn).or(abandoned) {
        Some(problem) => no(LOOKUP_FAILED, problem),
        None => no(LOOKING_UP, format!("Looks up the versions of {} at {}", chart.name(), chart.source.url)),
    };
    Err(NoVersion { likely, ..why })
}

/// What a Release has delivered and withdrawn so far.
struct History<'a> {
    cache: &'a Cache,
    release: &'a CachedRelease,
    range: &'a Range,
}

impl<'a> History<'a> {
    fn revision(&self, id: &str) -> Option<&'a Arc<CachedRevision>> {
        rollout::find(self.cache, &rollout::name(&self.release.meta.name, id))
    }

    /// Returns the last request of a person, if it is about the revision `id`.
    fn request_about(&self, id: &str) -> Option<&'a Request> {
        self.release.rollout.as_ref()?.request.as_ref().filter(|it| it.revision == id)
    }

    /// Returns the revision that replaces the stable one, while an undo goes back from the stable version.
    fn going_back(&self) -> Option<&'a Arc<CachedRevision>> {
        let request = self.release.rollout.as_ref()?.request.as_ref()?;
        let (stable, to) =
            (self.revision(&self.release.rollout_state()?.stable)?, self.revision(request.to.as_ref()?)?);
        let version = stable.chosen.as_deref()?;
        let is_withdrawn =
            blame::is_withdrawn(self.release.withdrawn_versions(), &stable.version.chart, version);
        (is_withdrawn && request.versions.iter().any(|it| it == version)).then_some(to)
    }

    /// Returns whether an undo that is under way has to pass `version`. It goes to the version that it has named, even if the range
    /// has an untried one in between.
    fn is_on_the_way_back(&self, version: &str) -> bool {
        let Some((request, state)) =
            self.release.rollout.as_ref().and_then(|it| it.request.as_ref().zip(it.state.as_ref()))
        else {
            return false;
        };
        let awaits_other_edits =
            request.action == Action::UndoVersion && request.to.as_ref() == Some(&state.stable);
        let to = request.to.as_ref().and_then(|id| self.revision(id));
        (awaits_other_edits || self.going_back().is_some())
            && to.is_some_and(|to| self.range.is_lower(&to.version.chart_version, version))
            && request.versions.iter().any(|left| self.range.is_lower(version, left))
    }

    /// Returns the names of the ComponentVersions that Targets have, or are getting.
    fn running(&self) -> BTreeSet<String> {
        let Some(state) = self.release.rollout_state() else {
            return self.release.status.get().chart.map(|last| last.component_version).into_iter().collect();
        };
        let has_begun = state.stage.is_some() || state.phase != RolloutPhase::Staged;
        let on_targets = state.revisions.iter().map(|it| &it.revision);
        let ids = on_targets.chain([&state.stable]).chain(has_begun.then_some(&state.revision));
        ids.filter_map(|id| self.revision(id))
            .chain(self.going_back())
            .map(|it| it.content.component_version.name.to_string())
            .collect()
    }

    fn reputation(&self, version: &CachedComponentVersion) -> Reputation {
        let failure = self.release.rollout_state().and_then(|state| self.failure(state, version));
        let is_withdrawn =
            blame::is_withdrawn(self.release.withdrawn_versions(), &version.chart, &version.tag);
        let is_passed_over = self.is_on_the_way_back(&version.tag);
        failure.unwrap_or(if is_withdrawn || is_passed_over {
            Reputation::Withdrawn
        } else {
            Reputation::Clean
        })
    }

    /// Returns the reputation of `version`, if the spec is a withdrawn revision with it.
    fn failure(&self, state: &RolloutStatus, version: &CachedComponentVersion) -> Option<Reputation> {
        if state.withdrawn.is_empty() {
            return None;
        }
        let content = self.release.with_version(&version.meta.name).content;
        let withdrawal = rollout::withdrawal(state, &content.id(version))?;
        // A person has since rolled these settings out with another version.
        let has_gone_on = [&state.stable, &state.revision].into_iter().any(|id| {
            rollout::withdrawal(state, id).is_none()
                && self.revision(id).is_some_and(|it| it.content.has_settings_of(&content))
        });
        let is_current = withdrawal.revision == state.revision;
        let stable = self.revision(&state.stable).map(|it| &it.version.chart_version);
        let is_outdated =
            !is_current && stable.is_some_and(|stable| self.range.is_lower(&version.tag, stable));
        if withdrawal.blame.is_none_or(|blame| blame.settings) && !has_gone_on && !is_outdated {
            return Some(Reputation::FailedWithSettings);
        }
        // A succession has no stable revision to return to, so only another version repairs its Targets.
        let needs_another = stable.is_none() && withdrawal.blame.is_some_and(|blame| blame.version);
        let request = self.request_about(&withdrawal.revision);
        let is_left = request.is_some_and(|it| matches!(it.action, Action::UndoNow | Action::UndoVersion));
        (is_current && !needs_another && !is_left).then_some(Reputation::Failed)
    }

    fn demand(&self, matches: &[&str]) -> Demand {
        let range = self.range;
        let stable = self.release.rollout_state().and_then(|it| self.revision(&it.stable));
        if matches.first().is_some_and(|best| range.names(best)) {
            Demand::Names
        } else if stable.is_some_and(|it| range.candidates([&*it.version.chart_version]).is_empty()) {
            Demand::LeavesStable
        } else {
            Demand::Open
        }
    }
}

/// Returns the versions in the Components of `release` that no Release and no revision uses. The best matches stay,
/// because the next scan would create them again.
pub(super) fn unused(cache: &Cache, release: &CachedRelease) -> Vec<Arc<CachedComponentVersion>> {
    // Until a new address or range has a version, a correction may return to the running version. The first stable revision
    // needs that version, too.
    let awaits_revision = release.rollout.is_some() && release.rollout_state().is_none();
    let chosen = release.version().filter(|_| !awaits_revision);
    let own = release.chart.as_ref().and_then(|chart| cache.components.get(&chart.component));
    // Versions from a backup have no owner, and would keep the Component of an earlier Release with this name for ever.
    let obstacle = own.filter(|it| it.meta.terminating && release.version().is_none());
    let components =
        shorthand::components(cache, &release.meta.name).filter(|_| chosen.is_some()).chain(obstacle);
    let versions =
        components.flat_map(|it| cache.component_versions.by(&IndexKey::Component(it.meta.name.clone())));
    let listed = release
        .chart
        .as_ref()
        .filter(|_| chosen.is_some())
        .map(|chart| listed(cache, chart))
        .unwrap_or_default();
    let best = discovery::best_two(&listed, release.withdrawn_versions());
    let is_unused = |version: &&Arc<CachedComponentVersion>| {
        let is_followed = release.chart.as_ref().is_some_and(|chart| chart.component == version.component);
        let is_kept = Some(&version.meta.name) == chosen || is_followed && best.contains(&Some(&version.tag));
        !version.meta.terminating
            && !is_kept
            && Protected::ComponentVersion.users(cache, &version.meta.name).count == 0
    };
    versions.filter(is_unused).cloned().collect()
}
