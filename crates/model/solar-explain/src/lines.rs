//! One line for each Release: what it asks for, the states of its workloads, and what its change waits for.

use jiff::Timestamp;
use serde::Serialize;
use solar_api::WorkloadCounts;
use solar_api::conditions::{deliverable, summary};
use solar_core::delivery::WorkloadState;
use solar_core::delivery::reasons::Need;
use solar_core::naming::object::ObjectName;
use solar_core::release::CachedRelease;
use solar_core::reporting::condition;

use crate::Snapshot;
use crate::grid::Grid;

/// A Release, as its status describes it.
#[derive(Debug, PartialEq, Serialize)]
pub struct Line {
    /// Its namespace and name.
    pub release: String,
    /// Its version, with its commit if that is recorded.
    pub wants: Option<String>,
    /// `None` without reports, or if the status is outdated.
    pub workloads: Option<WorkloadCounts>,
    /// Why its change goes no further, or has not arrived yet.
    pub reason: Option<String>,
    /// The message for that reason.
    pub message: Option<String>,
    /// Whether a person decides about its open revision, and can compare that with a stable one.
    #[serde(skip)]
    pub needs_review: bool,
}

impl Line {
    /// Reads the status of `release`.
    pub fn of(grid: &Grid<'_>, release: &CachedRelease) -> Self {
        let (name, generation, status) =
            (&release.meta.name, Some(release.meta.generation), release.status.get());
        let wants = grid.wanted(name).map(str::to_owned);
        if status.observed_generation != generation || release.is_undecided {
            let (reason, message) =
                (crate::fleet::NOT_RECONCILED, "The controller has not processed the last change yet");
            return Self {
                release: name.to_string(),
                wants,
                workloads: None,
                reason: Some(reason.to_owned()),
                message: Some(message.to_owned()),
                needs_review: false,
            };
        }
        let unready = condition::find(&status.conditions, summary::READY).filter(|it| it.status != "True");
        let summary = status.summary.unwrap_or_default();
        // `Ready` repeats the first problem. A rollout that waits for a held Release only shows progress.
        let held = condition::find(&status.conditions, deliverable::TYPE)
            .filter(|it| it.reason == deliverable::HELD && summary.reason.as_ref() == Some(&it.reason));
        let unready = held.or(unready);
        let is_open =
            release.rollout_state().is_some_and(|it| !it.stable.is_empty() && it.stable != it.revision);
        Self {
            release: name.to_string(),
            wants,
            workloads: crate::published::counted(release).and_then(|it| it.workloads),
            reason: unready.map(|it| it.reason.clone()).or(summary.reason),
            message: unready.map(|it| it.message.clone()),
            needs_review: is_open && unready.is_some_and(|it| Need::of(&it.reason) == Some(Need::Person)),
        }
    }

    /// Returns the line of a deleted Release that Targets still run.
    fn of_deleted(grid: &Grid<'_>, name: &ObjectName) -> Self {
        let (cells, mut workloads) = (grid.unbound_cells(name), WorkloadCounts::default());
        cells.iter().filter_map(|it| it.state).for_each(|state| *state.in_counts(&mut workloads) += 1);
        let reason = cells.iter().min_by_key(|it| it.phase).map(|it| it.cause.to_owned());
        let (release, wants) = (name.to_string(), Some("deleted".to_owned()));
        Self { release, wants, workloads: Some(workloads), reason, message: None, needs_review: false }
    }

    /// Returns the state of its worst workload.
    pub fn worst(&self) -> WorkloadState {
        let worst = self.workloads.and_then(|counts| WorkloadState::present(counts).next());
        worst.map_or(WorkloadState::NotConfirmed, |(state, _)| state)
    }

    /// Returns whether nothing is wrong with it, and nothing waits.
    pub fn is_quiet(&self) -> bool {
        self.worst() >= WorkloadState::NotConfirmed && self.reason.is_none()
    }

    /// Returns the states of its workloads.
    pub fn counts(&self) -> String {
        match self.workloads {
            None if self.reason.as_deref() != Some(deliverable::NOT_ACCEPTED) => {
                WorkloadState::NotConfirmed.in_words().to_owned()
            }
            counts => WorkloadState::describe(counts.unwrap_or_default()),
        }
    }

    /// Returns its reason with the whole message.
    pub fn sentence(&self) -> Option<String> {
        let reason = self.reason.as_deref()?;
        Some(
            self.message.as_ref().map_or_else(|| reason.to_owned(), |message| format!("{reason}: {message}")),
        )
    }
}

/// Returns a line for each Release, the worst first.
pub fn all(snapshot: &Snapshot, now: Timestamp) -> Vec<Line> {
    let grid = Grid::new(snapshot, now);
    let mut lines: Vec<_> = snapshot.cache.releases.iter().map(|release| Line::of(&grid, release)).collect();
    lines.extend(grid.deleted().into_iter().map(|name| Line::of_deleted(&grid, name)));
    lines.sort_by_cached_key(|line| (line.is_quiet(), line.worst(), line.release.clone()));
    lines
}
