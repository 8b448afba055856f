//! Prints the findings, under a heading for each severity.

use std::fmt::Write as _;

use jiff::Timestamp;
use solar_core::reporting::wording::{counted, grouped};
use solar_explain::escape;
use solar_explain::triage::{self, FleetFinding, Severity};
use solar_terminal::program::as_typed;
use solar_terminal::{Color, Terminal, age};

/// The most findings of one severity that are printed, unless all are requested.
const MOST: usize = 10;
/// The most Targets that a finding names.
const NAMED: usize = 3;

/// Returns the text for `findings`, which are in their order. Its first line counts them, so that none is overlooked.
pub(super) fn text(findings: &[FleetFinding], terminal: Terminal, now: Timestamp, shows_all: bool) -> String {
    if findings.is_empty() {
        return String::new();
    }
    let mut text = format!("Found: {}\n", triage::tally(findings));
    // Writing to a String does not fail.
    for group in findings.chunk_by(|one, other| one.severity == other.severity) {
        let severity = group[0].severity;
        let color = if severity <= Severity::Loss { Color::Bad } else { Color::Waiting };
        let _ = writeln!(text, "\n{}", terminal.paint(color, &severity.heading().to_uppercase()));
        let most = if shows_all { group.len() } else { MOST };
        for finding in group.iter().take(most) {
            let word = match severity {
                Severity::Warning if finding.needs_attention => "Warning:",
                Severity::Warning => "Note:",
                _ if finding.needs_attention => "Cause:",
                _ => "Waiting:",
            };
            let _ = writeln!(text, "{} {}", terminal.paint(color, word), escape::line(&line(finding, now)));
            if let Some(advice) = &finding.advice {
                let _ = writeln!(text, "  {}\n  {}", advice.fix, as_typed(&advice.command));
            }
        }
        if group.len() > most {
            let _ = writeln!(text, "Not shown: {} more. Add --all to see them.", grouped(group.len() - most));
        }
    }
    text
}

fn line(finding: &FleetFinding, now: Timestamp) -> String {
    let FleetFinding { subject, message, targets, .. } = finding;
    let names = targets.iter().take(NAMED).map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let place = match (targets.len(), &finding.object) {
        (0, Some(object)) if object.to_string() != *subject => format!("for {object}"),
        (0, _) => String::new(),
        (1, _) if *subject == format!("Target {names}") => String::new(),
        _ if finding.is_sampled => format!("for {names}"),
        (1, _) => format!("on {names}"),
        (..=NAMED, _) => format!("on {}: {names}", counted(targets.len(), "Target")),
        (count, _) => format!("on {}, such as {names}", counted(count, "Target")),
    };
    let reported =
        finding.reported_at.map(|time| format!(", reported {} ago", age(time, now))).unwrap_or_default();
    match (subject.is_empty(), place.is_empty()) {
        (true, _) => message.clone(),
        (false, true) => format!("{subject}: {message}"),
        (false, false) => format!("{subject} ({place}{reported}): {message}"),
    }
}
