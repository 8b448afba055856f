//! The condition `Installed` of a Release, and how often its Targets are counted.

use std::time::Duration;

use solar_api::conditions::installed::{FAILED, INSTALLING, SILENT, TYPE, UP_TO_DATE};
use solar_api::{TargetCounts, WorkloadCounts};

use crate::delivery::WorkloadState;
use crate::naming::object::ObjectName;
use crate::reporting::condition::Wanted;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// How long the Targets may need after a start to send their deliveries. Until then, missing ones change no count.
pub const WARM_UP: Duration = Duration::from_mins(2);

/// Returns how long to collect deliveries between two counts. A delay in proportion to the number of bindings keeps the
/// cost of a rollout linear. While the [turns are taken](super::Turns::are_taken), most counts would not be written anyway.
pub fn debounce(cache: &Cache, release: &ObjectName, are_turns_taken: bool) -> Duration {
    let is_staged = cache.releases.get(release).is_some_and(|release| release.rollout.is_some());
    if !cache.expects_reports() && cache.forbidden_reports.is_empty() && !is_staged {
        return Duration::ZERO;
    }
    let bindings = cache.release_bindings.count(&IndexKey::Release(release.clone()));
    collecting_time(bindings, is_staged, are_turns_taken)
}

fn collecting_time(bindings: usize, is_staged: bool, are_turns_taken: bool) -> Duration {
    let each = Duration::from_micros(if are_turns_taken && !is_staged { 5_000 } else { 500 });
    let wait = each * u32::try_from(bindings).unwrap_or(u32::MAX);
    // The next batch waits for this.
    wait.clamp(Duration::from_millis(500), Duration::from_secs(if is_staged { 1 } else { 5 }))
}

/// Returns the condition `Installed` of a Release. It quotes one `failure`, because a team may not be able to read reports.
pub(super) fn condition(
    counts: TargetCounts,
    workloads: WorkloadCounts,
    remark: &str,
    failure: Option<(&ObjectName, &str)>,
) -> Wanted {
    let cause = failure.map(|(target, why)| format!(". On Target {target}: {why}")).unwrap_or_default();
    let message = format!("Targets: {}{remark}{cause}", WorkloadState::describe(workloads));
    match counts {
        TargetCounts { failed: 1.., .. } => Wanted::no(TYPE, FAILED, message),
        TargetCounts { installing: 1.., .. } => Wanted::no(TYPE, INSTALLING, message),
        TargetCounts { unknown: 1.., .. } => Wanted::unknown(TYPE, SILENT, message),
        _ => Wanted::yes(TYPE, UP_TO_DATE, message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_release_without_stages_counts_less_often_while_many_are_busy() {
        for (bindings, is_staged, are_turns_taken, millis) in [
            (50, false, true, 500),
            (500, false, false, 500),
            (500, false, true, 2_500),
            (500, true, true, 500),
            (4_000, false, false, 2_000),
            (4_000, false, true, 5_000),
            (4_000, true, false, 1_000),
        ] {
            assert_eq!(collecting_time(bindings, is_staged, are_turns_taken), Duration::from_millis(millis));
        }
    }

    #[test]
    fn a_failure_is_quoted_with_its_target() {
        let (counts, target) =
            (TargetCounts { failed: 2, ..TargetCounts::default() }, ObjectName::new("fleet", "a"));
        let message = condition(
            counts,
            WorkloadCounts { failed: 2, ..WorkloadCounts::default() },
            "",
            Some((&target, "It fails")),
        )
        .message;
        assert!(message.ends_with("Targets: 2 failed. On Target fleet/a: It fails"), "{message}");
    }

    #[test]
    fn the_worst_target_decides_the_condition() {
        for (installed, installing, failed, unknown, reason) in
            [(2, 0, 0, 0, UP_TO_DATE), (2, 0, 0, 1, SILENT), (2, 1, 0, 1, INSTALLING), (2, 1, 1, 1, FAILED)]
        {
            assert_eq!(
                condition(
                    TargetCounts { installed, installing, failed, unknown },
                    WorkloadCounts::default(),
                    "",
                    None
                )
                .reason,
                reason
            );
        }
    }
}
