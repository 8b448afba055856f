//! `status.summary.notCurrent`: the workloads that a Release names, so that a team need not read the Targets.

use solar_api::WorkloadStatus;

use super::{Entry, Roster};
use crate::delivery::WorkloadState;
use crate::delivery::origin::{Origins, label};
use crate::naming::object::ObjectName;
use crate::store::cache::Cache;

/// The most workloads that are named.
const MAX_NAMED: usize = 20;

/// Returns what the cluster of `target` has reported for the workload `unique_name`.
fn runs(cache: &Cache, target: &ObjectName, entry: &Entry, unique_name: &str) -> Option<String> {
    let report = cache.reports.get(target)?.of_target(cache.targets.get(target)?).ok()?;
    let chart = report.releases.iter().find(|it| *it.name == *unique_name)?;
    let commit = Origins { cache, target, report }.name(chart, entry.delivery.as_ref());
    Some(label(chart.version.as_deref()?, commit.as_deref()))
}

impl Roster {
    /// Returns the first workloads that are not current, the worst first. Without counts, none are named.
    pub(crate) fn not_current(&self, cache: &Cache, unique_name: Option<&str>) -> Vec<WorkloadStatus> {
        let entries = self.entries.iter().filter_map(|(target, entry)| Some((entry.state?, target, entry)));
        let mut others: Vec<_> = entries
            .filter(|(state, ..)| *state != WorkloadState::Current && self.workloads().is_some())
            .collect();
        others.sort_by_key(|(state, ..)| *state);
        let status = |(state, target, entry): (WorkloadState, &ObjectName, &Entry)| WorkloadStatus {
            target: target.to_string(),
            state: state.as_str().to_owned(),
            // Each step of an update would cost a write.
            runs: unique_name
                .filter(|_| state != WorkloadState::Updating)
                .and_then(|it| runs(cache, target, entry, it)),
        };
        others.into_iter().take(MAX_NAMED).map(status).collect()
    }
}
