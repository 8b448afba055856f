//! What the status of a Release says about its checks, and which of them are deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use solar_api::{CheckRecord, CheckReference, CheckResult};

use super::{CachedCheck, Open, of_target};
use crate::delivery::hold_reason::HoldReason;
use crate::naming::object::{Meta, ObjectName};
use crate::reference_grant::limits;
use crate::release::CachedRelease;
use crate::rollout;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::CachedTarget;

/// The most results in a status from the Release's namespace, and from all others. So a team cannot push out those of a grant.
const MAX_RECORDS: usize = 32;
/// The most held Targets that are asked for their checks. Most need the same ones.
const MAX_TARGETS: usize = 100;
/// For how many revisions a Release without stages keeps the passes of each check.
const KEPT_PASSES: usize = 10;
/// The seconds for which a check may precede its revision.
const GRACE: i64 = 120;

/// Returns the checks that name `release`, the oldest first.
fn in_order<'a>(cache: &'a Cache, release: &ObjectName) -> Vec<&'a Arc<CachedCheck>> {
    let mut all: Vec<_> = cache.checks.by(&IndexKey::Release(release.clone())).collect();
    all.sort_by_key(|it| it.order());
    all
}

/// Returns the last results for `release`. Any team can write a check that names it, so only its own namespace counts, and
/// those of its Targets. After a start, only the `stored` records may show which these are.
pub fn records(cache: &Cache, release: &ObjectName, stored: &[CheckRecord]) -> Vec<CheckRecord> {
    let mut all = in_order(cache, release);
    all.retain(|check| {
        let namespace = &check.meta.name.namespace;
        let binds = || {
            cache
                .release_bindings
                .by(&IndexKey::Release(release.clone()))
                .any(|it| it.target.namespace == *namespace)
        };
        *namespace == release.namespace
            || stored.iter().any(|it| *it.check.namespace == **namespace)
            || binds()
    });
    let mut counts = [0, 0];
    let last = all.iter().rev().filter(|it| {
        let count = &mut counts[usize::from(it.meta.name.namespace == release.namespace)];
        *count += 1;
        *count <= MAX_RECORDS
    });
    let mut records: Vec<_> = last.map(|it| it.record.clone()).collect();
    records.reverse();
    records
}

/// Returns the checks for which Targets hold `release`.
pub fn open_on_targets(cache: &Cache, release: &CachedRelease, now: Timestamp) -> BTreeSet<CheckReference> {
    let name = &release.meta.name;
    let needed = |target: &Arc<CachedTarget>| {
        let (content, version, revision) = if let Some(rollout) = &release.rollout {
            let has =
                rollout::installed(cache, name, &target.meta.name).and_then(|it| it.revision.as_deref());
            let picked = rollout::find(cache, &rollout.pick(cache, name, target, has, now)?)?;
            (&picked.content, &*picked.version, Some(&**picked))
        } else {
            (&release.content, &**cache.component_versions.get(release.version()?)?, None)
        };
        let grant =
            limits::permit(cache, name, (content, Some(version)), &target.meta.name.namespace).ok()??;
        Some(of_target(release, (content, version), revision, grant, target).collect::<Vec<_>>())
    };
    let held = HoldReason::OF_CHECKS.map(|reason| IndexKey::holds(reason, name));
    let held = held.iter().flat_map(|key| cache.targets.by(key).take(MAX_TARGETS));
    let needed: BTreeSet<_> = held.filter_map(needed).flatten().collect();
    needed
        .into_iter()
        .filter_map(|check| Some(Open::of(cache, name, release.rollout_state(), check)?.check))
        .collect()
}

fn content_id(cache: &Cache, release: &CachedRelease) -> Option<String> {
    Some(release.wanted_id(cache.component_versions.get(release.version()?)?))
}

/// Returns the last revisions that have passed each check. `records` begin with the oldest. Each check counts by itself, so that a
/// team's own passes do not push out those of a grant.
fn last_passed<'a>(records: impl DoubleEndedIterator<Item = &'a CheckRecord>) -> BTreeSet<&'a String> {
    let mut by_check: BTreeMap<_, BTreeSet<&String>> = BTreeMap::new();
    for CheckRecord { check, .. } in records.rev().filter(|it| it.result == CheckResult::Passed) {
        let revisions = by_check.entry((&check.namespace, &check.name)).or_default();
        if revisions.len() < KEPT_PASSES {
            revisions.insert(&check.revision);
        }
    }
    by_check.into_values().flatten().collect()
}

/// The checks whose revisions are gone.
#[derive(Debug, Default, PartialEq)]
pub struct Cleanup {
    /// The oldest come first, so that no earlier result counts again.
    pub unused: Vec<Meta>,
    /// When a new check has waited long enough for its revision.
    pub due_in: Option<Duration>,
}

/// Returns the checks of the Release `name` that can be deleted. `deleted` are the revisions that are about to go.
pub fn cleanup(
    cache: &Cache,
    name: &ObjectName,
    release: Option<&CachedRelease>,
    deleted: &[&ObjectName],
    now: Timestamp,
) -> Cleanup {
    let (all, mut cleanup) = (in_order(cache, name), Cleanup::default());
    if all.is_empty() {
        return cleanup;
    }
    let current = release.map(|it| content_id(cache, it));
    // Without stages there are no revisions, but a rollback must not wait for the approver again.
    let passed = match release.filter(|it| it.rollout.is_none()) {
        Some(_) => last_passed(all.iter().map(|it| &it.record)),
        None => BTreeSet::new(),
    };
    for check in &all {
        let id = &check.record.check.revision;
        let revision = rollout::name(name, id);
        // Without a version, any revision may be the current one.
        let is_kept = current.as_ref().is_some_and(|current| {
            current.as_ref().is_none_or(|it| it == id) || cache.revisions.get(&revision).is_some()
        });
        let is_kept = is_kept || passed.contains(id);
        let left =
            Duration::from_secs((check.created() + GRACE - now.as_second()).try_into().unwrap_or_default());
        if deleted.contains(&&revision) || !is_kept && left.is_zero() {
            cleanup.unused.push(check.meta.clone());
        } else if !is_kept {
            cleanup.due_in.get_or_insert(left);
        }
    }
    cleanup
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_last_ten_revisions_that_have_passed_a_check_keep_their_results() {
        let record = |namespace: &str, revision: usize, result: &str| -> CheckRecord {
            let mut record = json!(CheckRecord::default());
            (record["result"], record["author"]) = (result.into(), "ann".into());
            let mut record: CheckRecord = serde_json::from_value(record).unwrap();
            (record.check.namespace, record.check.revision) = (namespace.into(), format!("{revision:02}"));
            record
        };
        let many = |namespace, revisions: std::ops::Range<usize>, result| {
            revisions.map(|it| record(namespace, it, result)).collect::<Vec<_>>()
        };
        for (records, oldest, count) in [
            (many("fleet", 0..2, "Passed"), "00", 2),
            (many("fleet", 0..12, "Passed"), "02", 10),
            ([many("fleet", 0..1, "Passed"), many("fleet", 1..20, "Failed")].concat(), "00", 1),
            ([many("fleet", 0..1, "Passed"), many("team", 1..20, "Passed")].concat(), "00", 11),
        ] {
            let kept = last_passed(records.iter());
            assert_eq!((kept.first().unwrap().as_str(), kept.len()), (oldest, count));
        }
    }
}
