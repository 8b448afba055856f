//! The result of one object, and what the results on its Targets mean for a pipeline.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};
use solar_api::{DeliveryGroup, WorkloadCounts};
use solar_core::delivery::WorkloadState;
use solar_core::delivery::result::DeliveryResult;
use solar_core::reporting::wording::grouped;

use super::report::{MAX_NAMED, WaitState};

/// How a Target is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
enum Tally {
    Installed,
    Removed,
    NotConfirmed,
    NotAccepted,
    Excused,
    Waiting,
    Failed,
}

impl Tally {
    /// `is_confirmed`: another Target has installed the change. The controller only tries `new_access` with its next attempt, so a
    /// blocked Target may still recover.
    fn of(result: DeliveryResult, is_confirmed: bool, new_access: bool) -> Self {
        match result {
            DeliveryResult::Installed => Self::Installed,
            DeliveryResult::NotConfirmed => Self::NotConfirmed,
            DeliveryResult::NotAccepted => Self::NotAccepted,
            DeliveryResult::Excused => Self::Excused,
            DeliveryResult::Offline if is_confirmed => Self::NotConfirmed,
            DeliveryResult::Blocked if new_access => Self::Waiting,
            DeliveryResult::Offline | DeliveryResult::Waiting => Self::Waiting,
            DeliveryResult::Blocked | DeliveryResult::Failed => Self::Failed,
        }
    }

    fn words(self) -> &'static str {
        match self {
            Self::Installed => "confirmed",
            Self::Removed => "removed",
            Self::NotConfirmed => "not confirmed",
            Self::NotAccepted => "not accepted",
            Self::Excused => "excused",
            Self::Waiting => "waiting",
            Self::Failed => "failed",
        }
    }
}

/// The result of one object.
#[derive(Debug, Default)]
pub(super) struct Item {
    pub verdict: WaitState,
    /// Whether a cluster has installed new content that no stage has tested.
    pub is_untested: bool,
    /// The version of the chart that was judged.
    pub chart_version: Option<String>,
    /// The states that the status of its Release has. People read these in place of the counts.
    pub states: Option<WorkloadCounts>,
    pub remarks: Vec<String>,
    counts: BTreeMap<Tally, usize>,
    /// The Targets that have not confirmed the change, the worst first.
    groups: Vec<(Tally, DeliveryGroup)>,
}

impl From<WaitState> for Item {
    fn from(verdict: WaitState) -> Self {
        Self { verdict, ..Self::default() }
    }
}

fn size(count: i32) -> usize {
    usize::try_from(count).unwrap_or_default()
}

fn cause(group: &DeliveryGroup) -> String {
    format!("On Target {}: {}", group.targets.first().map_or("", String::as_str), group.message)
}

impl Item {
    /// Returns the result for a number of `installed` Targets, and the `groups` of the others.
    pub fn of(installed: i32, groups: Vec<DeliveryGroup>, new_access: bool) -> Self {
        let mut item = Self::default();
        item.counts.extend((installed > 0).then(|| (Tally::Installed, size(installed))));
        for group in groups {
            let result = DeliveryResult::of_group(&group);
            let tally = Tally::of(result, installed > 0, new_access);
            item.verdict = item.verdict.and(match tally {
                Tally::Failed if result == DeliveryResult::Failed => WaitState::Failed(cause(&group)),
                Tally::Failed => WaitState::Failing(cause(&group)),
                Tally::Waiting => WaitState::Waiting(cause(&group)),
                _ => WaitState::Done,
            });
            *item.counts.entry(tally).or_default() += size(group.count);
            item.groups.push((tally, group));
        }
        if let Some((_, first)) = item.groups.first().filter(|_| item.counts.keys().eq([&Tally::NotAccepted]))
        {
            item.verdict = WaitState::Failing(format!("It reaches no Target: {}", first.message));
        }
        item
    }

    pub fn has_installed(&self) -> bool {
        self.counts.contains_key(&Tally::Installed)
    }

    /// Returns whether a Target is excused, waits or fails.
    pub fn has_exceptions(&self) -> bool {
        self.counts.keys().any(|it| *it >= Tally::Excused)
    }

    /// Returns the result of a pruned Release that `had` so many Targets. Those outside the `groups` have removed it.
    pub fn of_removal(had: usize, groups: Vec<DeliveryGroup>, new_access: bool) -> Self {
        let removed = had.saturating_sub(groups.iter().map(|it| size(it.count)).sum());
        let mut item = Self::of(i32::try_from(removed).unwrap_or(i32::MAX), groups, new_access);
        let count = item.counts.remove(&Tally::Installed);
        item.counts.extend(count.map(|it| (Tally::Removed, it)));
        item
    }

    pub fn lines(&self, object: &str) -> Vec<String> {
        let mut counts: Vec<_> =
            self.counts.iter().map(|(it, count)| format!("{} {}", grouped(*count), it.words())).collect();
        if let Some(states) = self.states.filter(|it| *it != WorkloadCounts::default()) {
            counts = vec![WorkloadState::describe(states)];
        }
        if counts.is_empty() && self.verdict == WaitState::Done {
            counts.push("no Target is affected".to_owned());
        }
        let counts = if counts.is_empty() { String::new() } else { format!(" ({})", counts.join(", ")) };
        let mut lines = vec![format!("{object}: {}{counts}", self.verdict.outcome().1)];
        let message =
            self.verdict.message().filter(|why| self.groups.iter().all(|(_, it)| cause(it) != *why));
        lines.extend(message.map(|it| format!("  {it}")));
        for (tally, group @ DeliveryGroup { message, count, targets, .. }) in &self.groups {
            let named = &targets[..targets.len().min(MAX_NAMED)];
            let rest = size(*count).saturating_sub(named.len());
            let rest = if rest > 0 { format!(" and {} more", grouped(rest)) } else { String::new() };
            let word = match DeliveryResult::of_group(group) {
                DeliveryResult::Offline => WorkloadState::Silent.in_words(),
                // The states of its Release may count it as behind.
                DeliveryResult::Blocked if self.states.is_some() => "blocked",
                _ => tally.words(),
            };
            lines.push(format!("  {word} on {}{rest}: {message}", named.join(", ")));
        }
        lines.extend(self.remarks.iter().map(|it| format!("  {it}")));
        lines
    }

    pub fn json(&self, object: &str) -> Value {
        let groups = self
            .groups
            .iter()
            .map(|(tally, it)| json!({ "state": tally, "message": it.message, "names": it.targets }));
        let mut item = json!({
            "object": object,
            "result": self.verdict.outcome().1,
            "message": self.verdict.message(),
            "counts": self.counts,
            "targets": groups.collect::<Vec<_>>(),
        });
        if let Some(version) = &self.chart_version {
            item["chartVersion"] = json!(version);
        }
        item
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_target_decides_unless_it_was_already_silent() {
        for (installed, results, new_access, expected) in [
            (1, &["NotAccepted", "Excused"][..], false, "Done"),
            (0, &["NotConfirmed"], false, "Done"),
            (0, &["NotAccepted"], false, "Failing"),
            (1, &["Offline"], false, "Done"),
            (0, &["Offline", "NotConfirmed"], false, "Waiting"),
            (1, &["Waiting"], false, "Waiting"),
            (1, &["OfALaterVersion"], false, "Waiting"),
            (1, &["Blocked", "Waiting"], false, "Failing"),
            (1, &["Blocked"], true, "Waiting"),
            (1, &["Failed", "Blocked"], true, "Failed"),
        ] {
            let group =
                |it: &&str| DeliveryGroup { result: (*it).to_owned(), count: 1, ..DeliveryGroup::default() };
            let found = Item::of(installed, results.iter().map(group).collect(), new_access).verdict;
            assert!(format!("{found:?}").starts_with(expected), "{installed} {results:?}: {found:?}");
        }
    }
}
