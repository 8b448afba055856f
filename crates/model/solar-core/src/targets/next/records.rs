//! The records of removals in the next bootstrap chart. A cluster refuses to lose a workload without one.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::RemovalRecord;

use super::facts::Facts;
use crate::naming::identity::Identity;
use crate::render_task::{InstalledRelease, RemovedRelease};
use crate::targets::base::confirmation::Confirmation;

/// The number of records that a chart keeps without a further reason.
const KEPT: usize = 200;

/// Returns whether one of `records` is the answer to `confirmation`.
fn answers(records: &[RemovedRelease], confirmation: &Confirmation) -> bool {
    records
        .iter()
        .any(|it| *it.identity() == *confirmation.identity && it.after_version >= confirmation.version)
}

/// Returns the record for an entry that the next chart drops.
pub(super) fn of_entry(facts: &Facts<'_>, entry: &InstalledRelease, keep: bool) -> RemovalRecord {
    let (confirmed, now) = (facts.target.confirmation_of(&entry.identity), facts.clock.now);
    let second = jiff::Timestamp::from_second(now.as_second()).unwrap_or(now);
    RemovalRecord {
        name: entry.name.to_string(),
        release: Some(entry.release().to_string()),
        identity: entry.identity.to_string(),
        after_version: facts.past.version().max(confirmed.map_or(0, |it| it.version)),
        time: Some(Time(second)),
        confirmed: confirmed.is_some(),
        keep,
        ..RemovalRecord::default()
    }
}

/// Returns the records for confirmed workloads that only the cluster knows. `known` are the identities of all others.
pub(super) fn of_refusals(facts: &Facts<'_>, known: &BTreeSet<&str>) -> Vec<RemovalRecord> {
    let open = facts
        .target
        .confirmed()
        .filter(|it| !known.contains(&*it.identity) && !answers(facts.past.removed(), it));
    let records = open.map(|confirmed| RemovalRecord {
        name: Identity::parse(&confirmed.identity).map(|it| it.name.to_owned()).unwrap_or_default(),
        identity: confirmed.identity.to_string(),
        after_version: facts.past.version().max(confirmed.version),
        confirmed: true,
        ..RemovalRecord::default()
    });
    records.collect()
}

/// Returns the records of the next chart. They only change together with a removal.
pub(super) fn next(facts: &Facts<'_>, new: Vec<RemovalRecord>) -> Vec<RemovalRecord> {
    let is_needed = |it: &RemovedRelease| {
        it.keep || it.counts_at(facts.clock.now.as_second()) || facts.fleet.reports(it.name())
    };
    merged(facts.past.removed(), new, is_needed)
}

fn merged(
    earlier: &[RemovedRelease],
    new: Vec<RemovalRecord>,
    is_needed: impl Fn(&RemovedRelease) -> bool,
) -> Vec<RemovalRecord> {
    let replaced: BTreeSet<&str> = new.iter().map(|record| &*record.identity).collect();
    let earlier: Vec<_> = earlier.iter().filter(|record| !replaced.contains(record.identity())).collect();
    let surplus = if new.is_empty() { 0 } else { (earlier.len() + new.len()).saturating_sub(KEPT) };
    let kept = earlier.into_iter().enumerate().filter(|(at, record)| *at >= surplus || is_needed(record));
    let kept: Vec<RemovalRecord> = kept.map(|(_, record)| record.into()).collect();
    [kept, new].concat()
}

/// Returns the keys of the confirmations that are used up: a pushed chart has their record, the workload is among the
/// `bound` identities again, or they were meant for another Target object.
pub(super) fn used_confirmations(facts: &Facts<'_>, bound: &BTreeSet<&str>) -> Vec<Box<str>> {
    let is_carried_out = |confirmation: &Confirmation| {
        let Some(pushed) = facts.past.pushed_task() else { return false };
        let has_entry = pushed.installs.iter().any(|entry| *entry.identity == *confirmation.identity);
        !has_entry && answers(pushed.removed(), confirmation)
    };
    let is_used =
        |it: &Confirmation| !it.is_for(facts.target) || bound.contains(&*it.identity) || is_carried_out(it);
    let used = facts.target.confirmations.iter().filter(|(_, it)| it.as_ref().is_some_and(is_used));
    used.map(|(key, _)| key.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(number: usize) -> RemovalRecord {
        RemovalRecord {
            name: number.to_string(),
            identity: format!("{number}/chart"),
            ..RemovalRecord::default()
        }
    }

    #[test]
    fn a_removal_drops_the_oldest_records_beyond_200_unless_they_are_needed() {
        // The number of earlier records, the new ones, and the number and the first two of the result. 3 is needed.
        for (earlier, new, count, first) in [
            (2, 2..3, 3, ["0", "1"]),
            (3, 0..1, 3, ["1", "2"]),
            (200, 200..201, 200, ["1", "2"]),
            (200, 200..210, 201, ["3", "10"]),
            (250, 0..0, 250, ["0", "1"]),
            (5, 5..305, 301, ["3", "5"]),
        ] {
            let earlier: Vec<_> = (0..earlier).map(|it| RemovedRelease::from(&record(it))).collect();
            let found = merged(&earlier, new.clone().map(record).collect(), |it| it.name() == "3");
            assert_eq!((found.len(), [&*found[0].name, &*found[1].name]), (count, first), "{new:?}");
        }
    }
}
