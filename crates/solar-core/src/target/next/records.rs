//! The records of removals in the next bootstrap chart. A cluster refuses to lose a workload without one.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::RemovalRecord;

use super::inheritance::has_inherited_removal;
use crate::identity::Identity;
use crate::render_task::{InstalledRelease, RemovedRelease};
use crate::target::base::confirmation::Confirmation;
use crate::target::base::owned::Owned;
use crate::target::base::view::View;
use crate::target::past::record::Record;

/// The number of records that a chart keeps without a further reason.
const KEPT: usize = 200;

/// Returns whether one of `records` is the answer to `confirmation`.
fn answers(records: &[RemovedRelease], confirmation: &Confirmation) -> bool {
    records
        .iter()
        .any(|it| *it.identity() == *confirmation.identity && it.after_version >= confirmation.version)
}

/// Returns the record for an entry that the next chart drops.
pub(crate) fn of_entry(
    view: &View<'_>,
    record: &Record,
    entry: &InstalledRelease,
    keep: bool,
) -> RemovalRecord {
    let confirmed = view.target.confirmed().find(|it| *it.identity == *entry.identity);
    let second = jiff::Timestamp::from_second(view.now.as_second()).unwrap_or(view.now);
    RemovalRecord {
        name: entry.name.to_string(),
        release: Some(entry.release().to_string()),
        identity: entry.identity.to_string(),
        after_version: record.version().max(confirmed.map_or(0, |it| it.version)),
        time: Some(Time(second)),
        confirmed: confirmed.is_some(),
        inherited: has_inherited_removal(record, entry),
        keep,
    }
}

/// Returns the records for confirmed workloads that only the cluster knows. `known` are the identities of all others.
pub(crate) fn of_refusals(view: &View<'_>, record: &Record, known: &BTreeSet<&str>) -> Vec<RemovalRecord> {
    let open =
        view.target.confirmed().filter(|it| !known.contains(&*it.identity) && !answers(record.removed(), it));
    let records = open.map(|confirmed| RemovalRecord {
        name: Identity::parse(&confirmed.identity).map(|it| it.name.to_owned()).unwrap_or_default(),
        identity: confirmed.identity.to_string(),
        after_version: record.version().max(confirmed.version),
        confirmed: true,
        ..RemovalRecord::default()
    });
    records.collect()
}

/// Returns the records of the next chart. They only change together with a removal.
pub(crate) fn next(view: &View<'_>, record: &Record, new: Vec<RemovalRecord>) -> Vec<RemovalRecord> {
    let report = view.cache.reports.get(view.name()).and_then(|report| report.observation.as_ref());
    let is_needed = |it: &RemovedRelease| {
        it.keep
            || it.counts_at(view.now.as_second())
            || report.is_some_and(|report| report.releases.iter().any(|chart| *chart.name == *it.name()))
    };
    merged(record.removed(), new, is_needed)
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
pub(crate) fn used_confirmations(view: &View<'_>, owned: &Owned, bound: &BTreeSet<&str>) -> Vec<Box<str>> {
    let is_used = |confirmation: &Confirmation| {
        !confirmation.is_for(view.target)
            || bound.contains(&*confirmation.identity)
            || owned.pushed_and_pending().0.is_some_and(|task| {
                let has_entry = task.installs.iter().any(|entry| *entry.identity == *confirmation.identity);
                !has_entry && answers(task.removed(), confirmation)
            })
    };
    let used = view.target.confirmations.iter().filter(|(_, it)| it.as_ref().is_some_and(is_used));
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
