//! The state of a whole Target in one word: that of its worst workload.

use std::collections::BTreeMap;
use std::ops::Deref;

use solar_api::RolloutPhase;
use solar_api::conditions::installed::INSTALLING;
use solar_api::conditions::releases_resolved::NO_RELEASE_BINDINGS;
use solar_core::delivery::WorkloadState;
use solar_core::naming::object::ObjectName;
use solar_core::release::CachedRelease;
use solar_core::rollout;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;

use crate::fleet::State;
use crate::grid::{Cell, Row};
use crate::phase::Phase;
use crate::{DELIVERIES, Snapshot};

/// The state of a Target, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// That of its worst workload. A Target that fails or updates by itself is at least that.
    Worst(WorkloadState),
    /// Its cluster runs its charts. A workload that the reader may not see can still be behind.
    Ready,
    /// It accepts no Release.
    NoReleases,
}

impl Standing {
    /// Returns all of them, in their order.
    pub fn all() -> impl Iterator<Item = Self> {
        WorkloadState::ALL.map(Self::Worst).into_iter().chain([Self::Ready, Self::NoReleases])
    }

    /// Returns the standing of a Target with this `state` and these `cells`.
    pub fn of(snapshot: &Snapshot, state: &State, cells: &Row) -> Self {
        let cells = || cells.0.iter().map(|(_, cell)| cell);
        let has_unseen = cells().any(Cell::is_unseen);
        // A Target that holds a workload stays `Installing`, although nothing is under way.
        let has_cause = !has_unseen && cells().any(|it| it.state != Some(WorkloadState::Current));
        let own = match state.phase {
            Phase::Updating if state.reason == INSTALLING && has_cause => Some(WorkloadState::Behind),
            Phase::Failed => Some(WorkloadState::Failed),
            Phase::Silent => Some(WorkloadState::Silent),
            Phase::Updating => Some(WorkloadState::Updating),
            Phase::Ready if state.is_unconfirmed() => Some(WorkloadState::NotConfirmed),
            Phase::Ready => Some(WorkloadState::Current),
            Phase::Idle => None,
        };
        match cells().filter_map(|cell| cell.state).chain(own).min() {
            Some(WorkloadState::Current) if has_unseen || !sees_all(snapshot) => Self::Ready,
            Some(worst) => Self::Worst(worst),
            None if has_unseen || !sees_all(snapshot) && state.reason != NO_RELEASE_BINDINGS => Self::Ready,
            None => Self::NoReleases,
        }
    }

    /// Returns its words in a sentence.
    pub fn in_words(self) -> &'static str {
        match self {
            Self::Worst(state) => state.in_words(),
            Self::Ready => "ready",
            Self::NoReleases => "without Releases",
        }
    }

    /// Returns how much it matters.
    pub fn phase(self) -> Phase {
        match self {
            Self::Worst(WorkloadState::Failed) => Phase::Failed,
            Self::Worst(WorkloadState::Silent) => Phase::Silent,
            Self::Worst(WorkloadState::Updating) => Phase::Updating,
            Self::Worst(WorkloadState::Behind | WorkloadState::NotConfirmed) | Self::NoReleases => {
                Phase::Idle
            }
            Self::Worst(WorkloadState::Current) | Self::Ready => Phase::Ready,
        }
    }
}

/// Returns whether `snapshot` has all workloads of all Targets.
pub fn sees_all(snapshot: &Snapshot) -> bool {
    snapshot.namespace.is_none()
        && snapshot.scope.is_none()
        && DELIVERIES.iter().all(|kind| snapshot.listing(kind) == Some(&Ok(())))
}

/// Finds the standings of many Targets. The cells of a Target take long to compute, so it only computes them where they matter.
pub struct Standings<'s> {
    snapshot: &'s Snapshot,
    /// The Releases that ask for something that a ready Target may lack.
    changes: BTreeMap<&'s ObjectName, Change<'s>>,
}

/// A change of a Release that has not reached all its Targets.
enum Change<'s> {
    /// This revision goes through the stages, so a ready Target with another one is behind.
    Staged(&'s str),
    /// It goes to all Targets at once. Their conditions stay as they are until they take it up.
    AtOnce,
}

impl<'s> Change<'s> {
    fn of(cache: &Cache, release: &'s CachedRelease) -> Option<Self> {
        let (status, state) = (release.status.get(), release.rollout_state());
        let wanted =
            cache.component_versions.get(&release.content.component_version).map(|it| release.wanted_id(it));
        if status.observed_generation != Some(release.meta.generation)
            || wanted.is_none()
            || state.is_some_and(|it| Some(&it.revision) != wanted.as_ref())
        {
            return Some(Self::AtOnce);
        }
        let is_updating = status.summary.and_then(|it| it.workloads).is_some_and(|it| it.updating > 0);
        match state {
            Some(state) if state.phase == RolloutPhase::Staged => Some(Self::Staged(&state.revision)),
            _ => {
                let has_others = status
                    .rollout
                    .is_some_and(|it| it.revisions.iter().any(|other| other.revision != it.revision));
                (is_updating || has_others).then_some(Self::AtOnce)
            }
        }
    }
}

impl<'s> Standings<'s> {
    /// Prepares the Releases of `snapshot`.
    pub fn new(snapshot: &'s Snapshot) -> Self {
        let cache = &snapshot.cache;
        let changes = cache.releases.iter().filter_map(|it| Some((&it.meta.name, Change::of(cache, it)?)));
        Self { snapshot, changes: changes.collect() }
    }

    /// Returns what [`Standing::of`] does. `cells` returns the cells of `target`.
    pub fn get<R: Deref<Target = Row>>(
        &self,
        target: &ObjectName,
        state: &State,
        cells: impl FnOnce() -> R,
    ) -> Standing {
        let without_cells = || Standing::of(self.snapshot, state, &Row::default());
        match (state.phase == Phase::Ready).then(|| self.is_behind(target)).flatten() {
            Some(true) => Standing::Worst(WorkloadState::Behind),
            Some(false) => without_cells(),
            None if state.phase == Phase::Failed => without_cells(),
            None => Standing::of(self.snapshot, state, &cells()),
        }
    }

    /// Returns whether a ready Target is behind, or `None` if only its cells can tell.
    fn is_behind(&self, target: &ObjectName) -> Option<bool> {
        let (cache, mut is_behind) = (&self.snapshot.cache, false);
        if self.changes.is_empty() {
            return Some(false);
        }
        for binding in cache.release_bindings.by(&IndexKey::Target(target.clone())) {
            match self.changes.get(&binding.release) {
                None => {}
                Some(Change::AtOnce) => return None,
                Some(Change::Staged(open)) => {
                    let revision = rollout::installed(cache, &binding.release, target)?.revision.as_ref()?;
                    is_behind |= rollout::id_in(&revision.name) != *open;
                }
            }
        }
        Some(is_behind)
    }
}
