//! Prints a plan.

use std::collections::BTreeSet;

use serde::Serialize;
use solar_core::reporting::wording::{counted, grouped};
use solar_explain::escape;
use solar_terminal::{Color, Terminal};

use super::changes::{Action, Change, Groups};

/// Numbers of workloads. A Target that is blocked as a whole counts as one.
#[derive(Serialize)]
struct Summary {
    targets: usize,
    uninstall: usize,
    keep: usize,
    blocked: usize,
    unblocked: usize,
    install: usize,
    upgrade: usize,
}

impl Summary {
    fn of(groups: &Groups) -> Self {
        let count = |action| {
            groups.iter().filter(|(it, _)| it.action == action).map(|(_, targets)| targets.len()).sum()
        };
        Self {
            targets: groups.values().flatten().collect::<BTreeSet<_>>().len(),
            uninstall: count(Action::Uninstall),
            keep: count(Action::Keep),
            blocked: count(Action::Blocked),
            unblocked: count(Action::Unblocked),
            install: count(Action::Install),
            upgrade: count(Action::Upgrade),
        }
    }
}

pub(super) fn json(groups: &Groups, doubts: &[String]) -> serde_json::Value {
    #[derive(Serialize)]
    struct Group<'a> {
        #[serde(flatten)]
        change: &'a Change,
        targets: &'a [String],
    }
    let changes: Vec<_> = groups.iter().map(|(change, targets)| Group { change, targets }).collect();
    let mut plan = serde_json::json!({ "summary": Summary::of(groups), "changes": changes });
    if !doubts.is_empty() {
        plan["doubts"] = doubts.into();
    }
    plan
}

/// Returns a paragraph for each change, with or without its settings.
pub(super) fn lines(groups: &Groups, with_settings: bool, terminal: Terminal) -> Vec<String> {
    let paint = |color, text: String| terminal.paint(color, &escape::line(&text));
    let mut lines = Vec::new();
    for (change, names) in groups {
        let Change { release, workload, .. } = change;
        let (what, on) = (format!("{workload} (Release {release})"), counted(names.len(), "Target"));
        let when = match (&change.stage, change.stage_number) {
            (Some(name), Some(number)) => format!(", in stage {number}, {name}"),
            // `--fail-on bypass` is about running workloads.
            _ if change.bypasses_stages && change.action == Action::Install => ", at once".to_owned(),
            _ if change.bypasses_stages => ", at once: this bypasses the stages".to_owned(),
            _ if change.needs_confirmation => {
                ", beyond maxUninstalls: this waits for `confirm-removal`".to_owned()
            }
            _ if change.cause.is_some() => ", with the next chart".to_owned(),
            _ => String::new(),
        };
        let cause = change.cause.as_deref().unwrap_or_default();
        lines.push(match change.action {
            Action::Blocked if !release.is_empty() => {
                paint(Color::Bad, format!("Hold Release {release} on {on}: {cause}"))
            }
            Action::Unblocked if !release.is_empty() => {
                paint(Color::Waiting, format!("Release {release} is no longer held on {on}. Before: {cause}"))
            }
            Action::Uninstall => paint(Color::Bad, format!("!!! UNINSTALL {what} from {on}{when}")),
            Action::Keep => {
                paint(Color::Waiting, format!("Keep {what} as a plain Helm release on {on}{when}"))
            }
            Action::Blocked => paint(Color::Bad, format!("No new chart for {on}: {cause}")),
            Action::Unblocked => paint(
                Color::Waiting,
                format!("Changes that were held back, including uninstalls, reach {on}. Before: {cause}"),
            ),
            Action::Install => paint(Color::Good, format!("Install {what} on {on}{when}")),
            Action::Upgrade => paint(Color::Waiting, format!("Upgrade {what} on {on}{when}")),
        });
        lines.push(paint(Color::Dim, format!("  {}", solar_review::text::named(names))));
        lines.extend(change.diff.iter().filter(|_| with_settings).flat_map(|it| it.lines("  ", terminal)));
        lines.push(String::new());
    }
    lines
}

/// Returns the numbers of the changes in one line.
pub(super) fn summary(groups: &Groups) -> String {
    let Summary { targets: affected, uninstall, keep, blocked, unblocked, install, upgrade } =
        Summary::of(groups);
    let parts = [
        (uninstall, "to UNINSTALL"),
        (keep, "to keep"),
        (install, "to install"),
        (upgrade, "to upgrade"),
        (blocked, "blocked"),
        (unblocked, "unblocked"),
    ];
    let parts = parts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!("{} {what}", grouped(*count)));
    format!("{}: {}", counted(affected, "Target"), parts.collect::<Vec<_>>().join(", "))
}
