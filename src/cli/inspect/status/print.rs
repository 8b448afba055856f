//! Prints the summary of the fleet.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use jiff::Timestamp;
use solar_core::reporting::wording::{counted, grouped};
use solar_explain::advice::CHECK_CONTROLLER;
use solar_explain::escape;
use solar_explain::fleet::{Group, HELD, NOT_RECONCILED, Namespace, Summary};
use solar_explain::phase::Phase;
use solar_explain::releases::{Behind, Elsewhere};
use solar_terminal::program::program_name;
use solar_terminal::progress::bar;
use solar_terminal::{Cell, Color, Terminal, age, table};

use super::findings;
use super::releases::{self, Line};

/// Maximum number of ready namespaces that are listed, unless all are requested.
const MAX_READY: usize = 10;
/// Width of the progress bar.
const BAR: u64 = 30;

/// Returns the Releases, the numbers and the findings, and below them a table of the Targets and a command.
pub(super) fn text(
    summary: &Summary,
    releases: &[Line],
    terminal: Terminal,
    now: Timestamp,
    shows_all: bool,
) -> String {
    let mut text = releases::text(releases, terminal, shows_all);
    text += &match summary.targets {
        0 if summary.unchecked.contains_key("Target") => "You may not list the Targets here.\n".to_owned(),
        0 if !summary.elsewhere.is_empty() => String::new(),
        0 => "There are no Targets here. Check --namespace and --context, or add a cluster with `connect`.\n"
            .to_owned(),
        _ => numbers(summary, terminal),
    };
    // Writing to a String does not fail.
    if let Some(warning) = &summary.warning {
        let _ = writeln!(text, "{} {}", terminal.paint(Color::Bad, "Warning:"), escape::line(warning));
    }
    text.push_str(&findings::text(&summary.findings, terminal, now, shows_all));
    if summary.targets > 0 {
        text.push_str(&groups(summary, terminal, now, shows_all));
    }
    text.push_str(&elsewhere(&summary.elsewhere));
    for Behind { release, revision, targets } in &summary.behind {
        let (word, on) = (terminal.paint(Color::Waiting, "Behind:"), counted(*targets, "Target"));
        let sentence = format!("revision {revision} of Release {release} has not reached {on}");
        let command = format!("{} rollout status {}", program_name(), escape::word(release));
        let _ = writeln!(text, "\n{word} {}\n  {command}", escape::line(&sentence));
    }
    if let Some(why) = summary.unchecked.values().next() {
        let kinds: Vec<_> = summary.unchecked.keys().copied().collect();
        let _ = writeln!(text, "\nNot checked: {} ({})", kinds.join(", "), escape::line(why));
    }
    if let Some((purpose, command)) = help(summary, now) {
        let _ = write!(text, "\n{purpose}:\n  {command}\n");
    }
    text
}

/// Returns a line about the Releases whose Targets are not shown, if there are any.
fn elsewhere(releases: &[Elsewhere]) -> String {
    let namespaces: BTreeSet<_> = releases.iter().flat_map(|it| &it.namespaces).map(String::as_str).collect();
    if namespaces.is_empty() {
        return String::new();
    }
    let names = escape::line(&Vec::from_iter(namespaces).join(", "));
    format!("\nThe Targets in {names} are not shown, so only the statuses of the Releases count for them.\n")
}

/// Returns the numbers of Targets.
fn numbers(summary: &Summary, terminal: Terminal) -> String {
    let mut text = verdict(summary, terminal) + "\n";
    if summary.installed > 0 {
        let others = match summary.ready - summary.installed {
            0 => String::new(),
            others => format!(", {} not confirmed", grouped(others)),
        };
        // A Target that is behind has also installed all that it was given.
        let installed = grouped(summary.installed);
        text.extend([format!("Of the ready ones: {installed} installed what they were given{others}\n")]);
    }
    if summary.without_health > 0 {
        text.extend([format!(
            "Health is not reported for {}\n",
            counted(summary.without_health, "installed Target")
        )]);
    }
    if let Some(count) = summary.without_pods {
        text.extend([format!(
            "Pods are not checked for {}: run `connect` again\n",
            counted(count, "Target")
        )]);
    }
    if let Some(first) = summary.partly_checked.first() {
        let all = counted(summary.partly_checked.len(), "workload");
        text.extend([format!("Not fully checked: {all}, such as {first}\n")]);
    }
    if let Some(first) = summary.drifted.first() {
        let all = counted(summary.drifted.len(), "workload");
        text.extend([format!("Drifted: {all}, such as {first}. `trace` shows what others have changed\n")]);
    }
    if summary.updating > 0 {
        text.push_str(&progress(summary));
    }
    text
}

/// Returns the table of the Targets by namespace and reason.
fn groups(summary: &Summary, terminal: Terminal, now: Timestamp, shows_all: bool) -> String {
    let mut text = "\n".to_owned();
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
    let groups = summary.namespaces.iter().flat_map(|it| &it.groups);
    let held: usize = groups.filter(|it| it.reason == HELD).map(|it| it.targets).sum();
    let idle = targets - ready - updating - failed - silent - held;
    let parts = [
        (*failed, "failed", Color::Bad),
        (*silent, "silent", Color::Bad),
        (*updating, "updating", Color::Waiting),
        (held, "with a held Release", Color::Waiting),
        (idle, "suspended or without Releases", Color::Dim),
        (*ready, "ready", Color::Good),
    ];
    let parts = parts.iter().filter(|(count, ..)| *count > 0);
    let parts =
        parts.map(|(count, what, color)| terminal.paint(*color, &format!("{} {what}", grouped(*count))));
    format!("{}: {}", counted(*targets, "Target"), parts.collect::<Vec<_>>().join(", "))
}

/// Returns a bar that shows how many Targets have their new chart.
fn progress(summary: &Summary) -> String {
    let total = summary.ready + summary.updating;
    let percent = summary.ready * 100 / total;
    format!("[{}] {percent} % of the Targets are ready\n", bar(summary.ready as u64, total as u64, BAR))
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
        let since = group.since.map(|since| age(since, now)).unwrap_or_default();
        let [name, ready] = std::mem::take(&mut start);
        let reason = Cell::colored(&*group.reason, group.phase.into());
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
