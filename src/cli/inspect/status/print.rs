//! Prints the summary of the fleet.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use jiff::Timestamp;
use solar_api::conditions::ready::SUSPENDED;
use solar_core::reporting::wording::counted;
use solar_explain::advice::CHECK_CONTROLLER;
use solar_explain::escape;
use solar_explain::fleet::{Group, NOT_RECONCILED, Summary};
use solar_explain::phase::Phase;
use solar_explain::releases::{Behind, Elsewhere};
use solar_terminal::program::program_name;
use solar_terminal::{Color, Terminal};

use super::findings;
use super::releases::{self, Line};

/// Returns the Releases, the findings, and a command that leads further.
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
        _ => remarks(summary),
    };
    // Writing to a String does not fail.
    if let Some(warning) = &summary.warning {
        let _ = writeln!(text, "{} {}", terminal.paint(Color::Bad, "Warning:"), escape::line(warning));
    }
    text.push_str(&findings::text(&summary.findings, terminal, now, shows_all));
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

/// Returns the number of Targets, and what the states of the workloads do not show.
fn remarks(summary: &Summary) -> String {
    let mut text = format!("Checked: {}\n", counted(summary.targets, "Target"));
    for namespace in &summary.namespaces {
        if let Some(Group { targets, oldest, .. }) = namespace.groups.iter().find(|it| it.reason == SUSPENDED)
        {
            let all = counted(*targets, "Target");
            text.extend([format!("Suspended: {all}, such as {}/{oldest}\n", namespace.name)]);
        }
    }
    if summary.without_health > 0 {
        text.extend([format!("Health is not reported for {}\n", counted(summary.without_health, "Target"))]);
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
    text
}

/// Returns the command that helps most, and what it is good for.
fn help(summary: &Summary, now: Timestamp) -> Option<(&'static str, String)> {
    let first = summary.namespaces.first().and_then(|it| Some((&it.name, it.groups.first()?)));
    let first = first.filter(|(_, group)| group.phase != Phase::Idle);
    let is_overdue = first.is_some_and(|(_, group)| group.reason == NOT_RECONCILED && group.is_overdue(now));
    if is_overdue || summary.warning.is_some() {
        return Some(("Check whether the controller is running", CHECK_CONTROLLER.to_owned()));
    }
    let (namespace, group) = first?;
    Some(("Find the cause", format!("{} trace target/{namespace}/{}", program_name(), group.oldest)))
}
