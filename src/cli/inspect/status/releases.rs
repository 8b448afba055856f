//! One line for each Release: what it asks for, the states of its workloads, and what its change waits for.

use std::fmt::Write as _;

use jiff::Timestamp;
use serde::Serialize;
use solar_api::WorkloadCounts;
use solar_api::conditions::{deliverable, installed, summary};
use solar_core::delivery::WorkloadState;
use solar_core::delivery::reasons::Need;
use solar_core::release::CachedRelease;
use solar_core::reporting::condition;
use solar_core::reporting::wording::counted;
use solar_explain::grid::Grid;
use solar_explain::{Snapshot, escape};
use solar_terminal::program::program_name;
use solar_terminal::{Cell, Color, Terminal, table};

/// The most Releases that get a command for their details.
const MAX_COMMANDS: usize = 3;

/// With more Releases than this, the current Releases become one line, unless all are requested.
const MOST: usize = 10;

/// A Release, as its status describes it.
#[derive(Debug, PartialEq, Serialize)]
pub(super) struct Line {
    release: String,
    /// Its version, with its commit if that is recorded.
    wants: Option<String>,
    /// `None` without reports, or if the status is outdated.
    workloads: Option<WorkloadCounts>,
    /// Why its change goes no further, or has not arrived yet.
    reason: Option<String>,
    message: Option<String>,
    /// Whether a person decides about its open revision, and can compare that with a stable one.
    #[serde(skip)]
    needs_review: bool,
}

impl Line {
    pub fn of(grid: &Grid<'_>, release: &CachedRelease) -> Self {
        let (name, generation, status) =
            (&release.meta.name, Some(release.meta.generation), release.status.get());
        let wants = grid.wanted(name).map(str::to_owned);
        if status.observed_generation != generation || release.is_undecided {
            let (reason, message) = (
                solar_explain::fleet::NOT_RECONCILED,
                "The controller has not processed the last change yet",
            );
            return Self {
                release: name.to_string(),
                wants,
                workloads: None,
                reason: Some(reason.to_owned()),
                message: Some(message.to_owned()),
                needs_review: false,
            };
        }
        let is_counted = condition::find(&status.conditions, installed::TYPE)
            .is_some_and(|it| it.observed_generation == generation);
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
            workloads: summary.workloads.filter(|_| is_counted),
            reason: unready.map(|it| it.reason.clone()).or(summary.reason),
            message: unready.map(|it| it.message.clone()),
            needs_review: is_open && unready.is_some_and(|it| Need::of(&it.reason) == Some(Need::Person)),
        }
    }

    fn worst(&self) -> WorkloadState {
        let worst = self.workloads.and_then(|counts| WorkloadState::present(counts).next());
        worst.map_or(WorkloadState::NotConfirmed, |(state, _)| state)
    }

    /// Returns whether nothing is wrong with it, and nothing waits.
    fn is_quiet(&self) -> bool {
        self.worst() >= WorkloadState::NotConfirmed && self.reason.is_none()
    }

    /// Returns the states of its workloads.
    fn counts(&self) -> String {
        match self.workloads {
            None if self.reason.as_deref() != Some(deliverable::NOT_ACCEPTED) => {
                WorkloadState::NotConfirmed.in_words().to_owned()
            }
            counts => WorkloadState::describe(counts.unwrap_or_default()),
        }
    }

    /// Returns the command that lists the commits of its change, if that waits for a person.
    pub fn review(&self) -> Option<String> {
        let command = || format!("{} rollout diff {}", program_name(), escape::word(&self.release));
        self.needs_review.then(|| format!("What the waiting change contains: {}", command()))
    }

    /// Returns its reason with the whole message.
    pub fn sentence(&self) -> Option<String> {
        let reason = self.reason.as_deref()?;
        Some(
            self.message.as_ref().map_or_else(|| reason.to_owned(), |message| format!("{reason}: {message}")),
        )
    }
}

/// Returns the color of a state.
pub(super) fn color(state: WorkloadState) -> Color {
    match state {
        WorkloadState::Failed | WorkloadState::Silent => Color::Bad,
        WorkloadState::Updating | WorkloadState::Behind => Color::Waiting,
        WorkloadState::NotConfirmed => Color::Dim,
        WorkloadState::Current => Color::Good,
    }
}

/// Returns a line for each Release, the worst first.
pub(super) fn all(snapshot: &Snapshot, now: Timestamp) -> Vec<Line> {
    let grid = Grid::new(snapshot, now);
    let mut lines: Vec<_> = snapshot.cache.releases.iter().map(|release| Line::of(&grid, release)).collect();
    lines.sort_by_cached_key(|line| (line.is_quiet(), line.worst(), line.release.clone()));
    lines
}

/// Returns a table, and an empty line below it. It is empty if there are no Releases.
pub(super) fn text(lines: &[Line], terminal: Terminal, shows_all: bool) -> String {
    let is_folded = |line: &&Line| !shows_all && lines.len() > MOST && line.is_quiet();
    let (folded, shown): (Vec<_>, Vec<_>) = lines.iter().partition(is_folded);
    let row = |line: &&Line| {
        let (wants, reason) =
            (line.wants.as_deref().unwrap_or("unknown"), line.reason.as_deref().unwrap_or_default());
        [
            Cell::from(&*line.release),
            wants.into(),
            Cell::colored(line.counts(), color(line.worst())),
            reason.into(),
        ]
    };
    let rows: Vec<_> = [["RELEASE", "WANTS", "TARGETS", "REASON"].map(Cell::from)]
        .into_iter()
        .chain(shown.iter().map(row))
        .collect();
    let mut text = if shown.is_empty() { String::new() } else { table(&rows, terminal) };
    // Writing to a String does not fail.
    for state in [WorkloadState::NotConfirmed, WorkloadState::Current] {
        let count = folded.iter().filter(|line| line.worst() == state).count();
        if count > 0 {
            let _ =
                writeln!(text, "{}: {}. Add --all to see them.", counted(count, "Release"), state.in_words());
        }
    }
    for line in lines.iter().filter(|line| !line.is_quiet()).take(MAX_COMMANDS) {
        let name = escape::word(&format!("release/{}", line.release));
        let _ = writeln!(text, "What runs where: {} status {name}", program_name());
    }
    text.extend(lines.iter().find_map(Line::review).map(|it| it + "\n"));
    if text.is_empty() { text } else { text + "\n" }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(name: &str, [current, behind]: [i32; 2], reason: Option<&str>) -> Line {
        let workloads = Some(WorkloadCounts { current, behind, ..WorkloadCounts::default() });
        let (release, wants) = (format!("fleet/{name}"), Some("1.0.0 (8edd166)".to_owned()));
        let needs_review = reason == Some("AwaitingApproval");
        Line { release, wants, workloads, reason: reason.map(str::to_owned), message: None, needs_review }
    }

    #[test]
    fn current_releases_are_folded_in_a_large_fleet_unless_they_are_paused() {
        let mut lines =
            vec![line("web", [1, 3], Some("AwaitingApproval")), line("db", [4, 0], Some("Paused"))];
        lines.extend((0..9).map(|at| line(&format!("app-{at}"), [4, 0], None)));
        let expected = "\
RELEASE    WANTS            TARGETS              REASON
fleet/web  1.0.0 (8edd166)  1 current, 3 behind  AwaitingApproval
fleet/db   1.0.0 (8edd166)  4 current            Paused
9 Releases: current. Add --all to see them.
What runs where: solar-controller status release/fleet/web
What runs where: solar-controller status release/fleet/db
What the waiting change contains: solar-controller rollout diff fleet/web

";
        assert_eq!(text(&lines, Terminal::default(), false), expected);
        assert_eq!(text(&lines, Terminal::default(), true).matches("fleet/app-").count(), 9);
        assert_eq!(text(&lines[..10], Terminal::default(), false).matches("fleet/app-").count(), 8);
        assert_eq!(text(&[], Terminal::default(), false), "");
    }
}
