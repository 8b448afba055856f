//! Prints the table of the Releases.

use std::fmt::Write as _;

use solar_core::delivery::WorkloadState;
use solar_core::reporting::wording::counted;
use solar_explain::escape;
pub(super) use solar_explain::lines::{Line, all};
use solar_terminal::program::program_name;
use solar_terminal::{Cell, Color, Terminal, table};

/// The most Releases that get a command for their details.
const MAX_COMMANDS: usize = 3;

/// With more Releases than this, the current Releases become one line, unless all are requested.
const MOST: usize = 10;

/// Returns the command that lists the commits of the change of a Release, if that waits for a person.
pub(super) fn review(line: &Line) -> Option<String> {
    let command = || format!("{} rollout diff {}", program_name(), escape::word(&line.release));
    line.needs_review.then(|| format!("What the waiting change contains: {}", command()))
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
    text.extend(lines.iter().find_map(review).map(|it| it + "\n"));
    if text.is_empty() { text } else { text + "\n" }
}

#[cfg(test)]
mod tests {
    use solar_api::WorkloadCounts;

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
