//! `status.summary`: a Release in a few words.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::{rolled_out, summary};
use solar_api::{ReleaseSummary, WorkloadCounts};

use crate::delivery::WorkloadState;
use crate::delivery::hold_reason::HoldReason;
use crate::delivery::reasons::Need;
use crate::reporting::condition;

/// Returns the summary, or `None` if it would say nothing. No part of it looks healthy while a workload fails.
pub(super) fn of(
    conditions: &[Condition],
    workloads: Option<WorkloadCounts>,
    is_paused: bool,
    hold: Option<HoldReason>,
) -> Option<ReleaseSummary> {
    let unready = condition::find(conditions, summary::READY).filter(|it| it.status != "True");
    let reason = unready.map(|it| &*it.reason).map(|reason| match Need::greatest(conditions) {
        // `Ready` repeats the first problem, which may only be progress.
        Some((need, greater)) if Need::of(reason) == Some(Need::Patience) && need > Need::Patience => greater,
        _ => reason,
    });
    let reason = reason.or(is_paused.then_some(rolled_out::PAUSED));
    let states = || workloads.into_iter().flat_map(WorkloadState::present);
    let total: usize = states().map(|(_, count)| count).sum();
    let summary = ReleaseSummary {
        state: states().next().map(|(worst, _)| worst.as_str().to_owned()),
        progress: workloads.map(|counts| format!("{}/{total}", counts.current)),
        workloads,
        reason: reason.map(str::to_owned),
        hold: hold.map(|it| it.as_str().to_owned()),
        ..ReleaseSummary::default()
    };
    (summary != ReleaseSummary::default()).then_some(summary)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::reporting::condition::Wanted;

    #[test]
    fn it_has_the_worst_workload_and_what_the_change_waits_for() {
        let counts =
            |current, behind, failed| Some(WorkloadCounts { current, behind, failed, ..Default::default() });
        for (reason, workloads, is_paused, expected) in [
            (None, None, false, ""),
            (None, counts(2, 0, 0), false, "Current 2/2"),
            (None, counts(2, 0, 0), true, "Current 2/2 Paused"),
            (None, counts(0, 0, 3), false, "Failed 0/3"),
            (Some("Withdrawn"), counts(0, 2, 0), true, "Behind 0/2 Withdrawn"),
            (Some("BudgetExceeded"), counts(1, 2, 1), false, "Failed 1/4 BudgetExceeded"),
            (Some("NotFound"), None, false, "NotFound"),
        ] {
            let ready = reason.map_or(Wanted::yes("Ready", "Ready", ""), |it| Wanted::no("Ready", it, ""));
            let mut conditions = Vec::new();
            condition::set(&mut conditions, &ready, 1, Timestamp::UNIX_EPOCH);
            let found = of(&conditions, workloads, is_paused, None).unwrap_or_default();
            let words: Vec<_> = [found.state, found.progress, found.reason].into_iter().flatten().collect();
            assert_eq!(words.join(" "), expected);
        }
    }

    #[test]
    fn progress_hides_no_greater_need() {
        let mut conditions = Vec::new();
        for (type_, reason) in
            [("RolledOut", "Progressing"), ("Ready", "Progressing"), ("Deliverable", "AwaitingCheck")]
        {
            condition::set(&mut conditions, &Wanted::no(type_, reason, ""), 1, Timestamp::UNIX_EPOCH);
        }
        assert_eq!(of(&conditions, None, false, None).unwrap().reason.as_deref(), Some("AwaitingCheck"));
    }
}
