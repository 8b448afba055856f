//! Prints the summary of the fleet.

use std::fmt::Write as _;

use jiff::Timestamp;
use solar_explain::advice::CHECK_CONTROLLER;
use solar_explain::escape;
use solar_explain::fleet::{Group, NOT_RECONCILED, Namespace, Phase, SampledCause, Summary};

use crate::cli::program_name;
use crate::terminal::{Cell, Color, Terminal, age, grouped, table};

/// Maximum number of ready namespaces that are listed, unless all are requested.
const MAX_READY: usize = 10;
/// Width of the progress bar.
const BAR: usize = 30;

/// Returns the summary as a table, with the causes and a command below it.
pub(super) fn text(summary: &Summary, terminal: Terminal, now: Timestamp, shows_all: bool) -> String {
    if summary.targets == 0 {
        return "There are no Targets here.\n".to_owned();
    }
    let mut text = verdict(summary, terminal) + "\n";
    if summary.installed > 0 {
        let others = match summary.ready - summary.installed {
            0 => String::new(),
            others => format!(", {} without a report", grouped(others)),
        };
        text.extend([format!("Of the ready ones: {} installed{others}\n", grouped(summary.installed))]);
    }
    if summary.updating > 0 {
        text.push_str(&progress(summary));
    }
    text.push('\n');
    let mut rows =
        vec![["NAMESPACE", "READY", "REASON", "TARGETS", "SINCE", "OLDEST", "MESSAGE"].map(Cell::from)];
    let (good, bad): (Vec<_>, Vec<_>) = summary.namespaces.iter().partition(|it| it.groups.is_empty());
    let most = if shows_all || good.len() <= MAX_READY { good.len() } else { 0 };
    for namespace in bad.iter().chain(&good[..most]) {
        add_rows(namespace, now, &mut rows);
    }
    if rows.len() > 1 {
        text.push_str(&table(&rows, terminal));
    }
    if good.len() > most {
        let more = if bad.is_empty() { "" } else { "more " };
        // Writing to a String does not fail.
        let _ = writeln!(text, "All Targets of {} {more}namespaces are ready.", grouped(good.len()));
    }
    for (at, SampledCause { subject, message, example, reported_at }) in summary.causes.iter().enumerate() {
        let reported =
            reported_at.map(|time| format!(", reported {} ago", age(time, now))).unwrap_or_default();
        let (gap, word) = (if at == 0 { "\n" } else { "" }, terminal.paint(Color::Bad, "Cause:"));
        let _ = writeln!(
            text,
            "{gap}{word} {}",
            escape::line(&format!("{subject} (for {example}{reported}): {message}"))
        );
    }
    if let Some(warning) = &summary.warning {
        let _ = writeln!(text, "\n{} {warning}", terminal.paint(Color::Bad, "Warning:"));
    }
    if let Some((purpose, command)) = help(summary, now) {
        let _ = write!(text, "\n{purpose}:\n  {command}\n");
    }
    text
}

/// Returns the command that helps most, and what it is good for.
fn help(summary: &Summary, now: Timestamp) -> Option<(&'static str, String)> {
    let first = first_problem(summary);
    let is_overdue = first.is_some_and(|(_, group)| group.reason == NOT_RECONCILED && group.is_overdue(now));
    if is_overdue || summary.warning.is_some() {
        return Some(("Check whether the controller is running", CHECK_CONTROLLER.to_owned()));
    }
    let (namespace, group) = first?;
    Some(("Find the cause", format!("{} trace target/{namespace}/{}", program_name(), group.oldest)))
}

fn verdict(summary: &Summary, terminal: Terminal) -> String {
    let Summary { targets, ready, updating, failed, silent, .. } = summary;
    let idle = targets - ready - updating - failed - silent;
    let parts = [
        (*failed, "failed", Color::Bad),
        (*silent, "silent", Color::Bad),
        (*updating, "updating", Color::Waiting),
        (idle, "suspended or without Releases", Color::Dim),
        (*ready, "ready", Color::Good),
    ];
    let parts = parts.iter().filter(|(count, ..)| *count > 0);
    let parts =
        parts.map(|(count, what, color)| terminal.paint(*color, &format!("{} {what}", grouped(*count))));
    let plural = if *targets == 1 { "" } else { "s" };
    format!("{} Target{plural}: {}", grouped(*targets), parts.collect::<Vec<_>>().join(", "))
}

/// Returns a bar that shows how many Targets have their new chart.
fn progress(summary: &Summary) -> String {
    let total = summary.ready + summary.updating;
    let done = summary.ready * BAR / total;
    let percent = summary.ready * 100 / total;
    format!("[{}{}] {percent} %\n", "#".repeat(done), "-".repeat(BAR - done))
}

/// Returns the first group that needs attention, with its namespace.
fn first_problem(summary: &Summary) -> Option<(&str, &Group)> {
    let namespace = summary.namespaces.first()?;
    let group = namespace.groups.first().filter(|group| group.phase != Phase::Idle)?;
    Some((&namespace.name, group))
}

fn add_rows(namespace: &Namespace, now: Timestamp, rows: &mut Vec<[Cell; 7]>) {
    let ready = format!("{}/{}", grouped(namespace.ready), grouped(namespace.targets));
    let mut start = [Cell::from(&*namespace.name), ready.into()];
    for group in &namespace.groups {
        let color = match group.phase {
            Phase::Failed | Phase::Silent => Color::Bad,
            Phase::Updating => Color::Waiting,
            Phase::Idle | Phase::Ready => Color::Dim,
        };
        let since = group.since.map(|since| age(since, now)).unwrap_or_default();
        let [name, ready] = std::mem::take(&mut start);
        let reason = Cell::colored(&*group.reason, color);
        let targets = grouped(group.targets);
        rows.push([
            name,
            ready,
            reason,
            targets.into(),
            since.into(),
            (&*group.oldest).into(),
            (&*group.message).into(),
        ]);
    }
    if namespace.groups.is_empty() {
        let [name, ready] = start;
        rows.push([name, ready, "".into(), "".into(), "".into(), "".into(), "".into()]);
    }
}
