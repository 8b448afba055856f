//! Spaces the status writes that only show progress, so that their rate does not grow with the number of Releases.
//!
//! All Releases take turns at such writes. No other write waits, and each has the newest counts.

use std::time::Duration;

use solar_api::conditions::{installed, rolled_out, summary};
use solar_api::{ReleaseStatus, RolloutPhase};

use super::Plan;
use crate::delivery::result::DeliveryResult::{self, NotConfirmed, Waiting};
use crate::delivery::result::UNDER_WAY;
use crate::time::moment::Moment;

/// The time between two turns.
const SPACING: Duration = Duration::from_millis(100);
/// How far the turns may run ahead, so that a few Releases never wait for each other.
const BURST: Duration = Duration::from_secs(1);

/// The turns of all Releases.
#[derive(Debug, Default)]
pub struct Turns {
    /// When the turns that were handed out are used up.
    end: Moment,
}

impl Turns {
    /// Returns the time of the next free turn.
    pub fn take(&mut self, now: Moment) -> Moment {
        self.end = self.end.max(now) + SPACING;
        self.end - BURST
    }

    /// Returns whether so many Releases are busy that the next one has to wait for its turn.
    pub fn are_taken(&self, now: Moment) -> bool {
        self.end + SPACING > now + BURST
    }
}

/// The turn that a Release waits for. It keeps it through other writes, so there are never more turns than Releases.
#[derive(Debug, Default)]
pub struct Turn(Option<Moment>);

impl Turn {
    /// Returns whether the Release waits for none.
    pub fn is_none(&self) -> bool {
        self.0.is_none()
    }

    /// Removes the status from `plan` if it only changes counts of `stored`, and the turn has not come. The plan then wakes
    /// the Release for its turn. `take` returns a new turn.
    pub fn pace(
        &mut self,
        plan: &mut Plan,
        stored: &ReleaseStatus,
        now: Moment,
        take: impl FnOnce() -> Moment,
    ) {
        // These steps rely on the write.
        let has_sequel =
            !plan.events.is_empty() || !plan.cleanup.is_empty() || plan.wake_after == Some(Duration::ZERO);
        let can_wait = !has_sequel && plan.status.as_ref().is_some_and(|new| only_counts(stored, new));
        if can_wait {
            self.0.get_or_insert_with(take);
        }
        self.0.take_if(|turn| *turn <= now);
        if let Some(turn) = self.0 {
            plan.status.take_if(|_| can_wait);
            plan.wake_after = plan.wake_after.into_iter().chain([turn.duration_since(now)]).min();
        }
    }
}

/// Returns whether `new` only tells how far a change has come. People steer a rollout in stages by its counts, so those never wait.
fn only_counts(stored: &ReleaseStatus, new: &ReleaseStatus) -> bool {
    new.rollout.as_ref().is_none_or(|it| it.phase != RolloutPhase::Staged) && outline(stored) == outline(new)
}

/// Returns `status` without the progress of its Targets, apart from whether any is still on its way. While batches of Targets follow each
/// other, any count of that progress can pass zero again and again. Of a trouble, "none" or "some" stays, and the numbers of failed
/// and silent Targets do.
fn outline(status: &ReleaseStatus) -> ReleaseStatus {
    let (mut status, mut counts) = (status.clone(), Vec::new());
    status.conditions.retain(|it| it.type_ != installed::TYPE);
    for condition in &mut status.conditions {
        if [rolled_out::TYPE, summary::READY, summary::RECONCILING].contains(&&*condition.type_) {
            condition.message.clear();
        }
    }
    let is_complete = status.delivery.iter().flat_map(|it| &it.groups).all(|it| it.message != UNDER_WAY)
        && status
            .summary
            .as_ref()
            .and_then(|it| it.workloads)
            .is_none_or(|it| it.updating + it.not_confirmed == 0);
    if let Some(it) = &mut status.targets {
        (it.installed, it.installing, it.unknown) = (is_complete.into(), 0, 0);
    }
    if let Some(delivery) = &mut status.delivery {
        delivery.inputs.clear();
        delivery.installed = is_complete.into();
        delivery.groups.retain(|it| !matches!(DeliveryResult::of_group(it), Waiting | NotConfirmed));
        for group in &mut delivery.groups {
            group.targets.clear();
            counts.push(&mut group.count);
        }
    }
    if let Some(summary) = &mut status.summary {
        (summary.progress, summary.state) = (None, None);
        summary.not_current.clear();
        if let Some(it) = &mut summary.workloads {
            (it.current, it.updating, it.not_confirmed) = (0, 0, 0);
            counts.push(&mut it.behind);
        }
    }
    if let Some(rollout) = &mut status.rollout {
        rollout.progress = None;
        counts.extend(&mut rollout.without_health);
        counts
            .extend(rollout.stages.iter_mut().flat_map(|it| [&mut it.total, &mut it.done, &mut it.pending]));
        for it in &mut rollout.revisions {
            // Targets ask whether a revision has arrived anywhere.
            it.targets -= it.pending.unwrap_or_default();
            counts.extend([&mut it.targets].into_iter().chain(&mut it.pending));
        }
    }
    for count in counts {
        *count = count.signum();
    }
    status
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns the status of a Release on ten Targets, with these values in place of its own.
    fn status(changes: &[(&str, Value)]) -> ReleaseStatus {
        let condition = |type_: &str| json!({ "type": type_, "status": "False", "reason": "A", "message": "a", "lastTransitionTime": "1970-01-01T00:00:00Z" });
        let workloads =
            json!({ "current": 2, "updating": 7, "behind": 0, "failed": 1, "silent": 0, "notConfirmed": 0 });
        let mut status = json!({
            "observedGeneration": 1,
            "conditions": [condition("Installed"), condition("Deliverable")],
            "targets": { "installed": 2, "installing": 7, "failed": 1, "unknown": 0 },
            "delivery": { "revision": "a", "inputs": "", "installed": 2, "groups": [{ "result": "Waiting", "message": UNDER_WAY, "count": 7, "targets": [] }] },
            "summary": { "state": "Updating", "progress": "2/10", "workloads": workloads },
            "rollout": { "phase": "AtOnce", "revision": "a", "stable": "a", "revisions": [{ "revision": "a", "targets": 10, "pending": 7 }] },
        });
        for (path, value) in changes {
            *status.pointer_mut(path).unwrap() = value.clone();
        }
        serde_json::from_value(status).unwrap()
    }

    #[test]
    fn only_the_counts_between_the_first_and_the_last_can_wait() {
        for (path, value, expected) in [
            ("/targets/installed", json!(5), true),
            ("/summary/progress", json!("5/10"), true),
            ("/summary/workloads/updating", json!(1), true),
            ("/conditions/0/message", json!("b"), true),
            ("/rollout/revisions/0/pending", json!(3), true),
            ("/summary/workloads/updating", json!(0), true),
            ("/summary/workloads/notConfirmed", json!(3), true),
            ("/summary/state", json!("NotConfirmed"), true),
            ("/targets/unknown", json!(3), true),
            ("/delivery/groups/0/result", json!("NotConfirmed"), true),
            ("/delivery/groups/0/result", json!("Blocked"), false),
            ("/summary/workloads/behind", json!(1), false),
            ("/summary/workloads/failed", json!(2), false),
            ("/summary/workloads/silent", json!(1), false),
            ("/targets/installing", json!(0), true),
            ("/conditions/0/reason", json!("B"), true),
            ("/conditions/1/reason", json!("B"), false),
            ("/conditions/1/message", json!("b"), false),
            ("/observedGeneration", json!(2), false),
            ("/rollout/revision", json!("b"), false),
            ("/rollout/revisions/0/pending", json!(10), false),
        ] {
            assert_eq!(
                only_counts(&status(&[]), &status(&[(path, value.clone())])),
                expected,
                "{path}: {value}"
            );
        }
        let complete = status(&[("/summary/workloads/updating", json!(0)), ("/delivery/groups", json!([]))]);
        assert!(!only_counts(&status(&[]), &complete) && !only_counts(&complete, &status(&[])));
        let staged =
            |count: i32| status(&[("/rollout/phase", json!("Staged")), ("/targets/installed", json!(count))]);
        assert!(!only_counts(&staged(2), &staged(5)));
    }

    #[test]
    fn ten_releases_write_at_once_and_the_others_ten_in_a_second() {
        let (mut turns, start) = (Turns::default(), Moment::after_start(Duration::from_secs(60)));
        for now in [start, start + Duration::from_secs(2)] {
            assert!(!turns.are_taken(now));
            let waits: Vec<_> = (0..13).map(|_| turns.take(now).duration_since(now).as_millis()).collect();
            assert_eq!(waits, [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 100, 200, 300]);
            assert!(turns.are_taken(now));
        }
    }

    #[test]
    fn a_release_keeps_its_turn_and_only_its_counts_wait_for_it() {
        let (counts, failure) = (Some(("/targets/installed", json!(5))), Some(("/targets/failed", json!(2))));
        let (mut turn, at) = (Turn::default(), |second| Moment::after_start(Duration::from_secs(second)));
        // Each new turn is five seconds away.
        for (second, change, timer, expected) in [
            (0, &failure, None, (true, None)),
            (1, &counts, None, (false, Some(5))),
            (2, &counts, Some(1), (false, Some(1))),
            (3, &failure, None, (true, Some(3))),
            (4, &counts, Some(0), (true, Some(0))),
            (6, &counts, None, (true, None)),
            (7, &counts, None, (false, Some(5))),
            (12, &None, None, (false, None)),
        ] {
            let mut plan = Plan {
                cursor_copy: None,
                status: change.clone().map(|it| status(&[it])),
                events: Vec::new(),
                audit: Vec::new(),
                decision: None,
                cleanup: Vec::new(),
                wake_after: timer.map(Duration::from_secs),
            };
            turn.pace(&mut plan, &status(&[]), at(second), || at(second + 5));
            assert_eq!((plan.status.is_some(), plan.wake_after.map(|it| it.as_secs())), expected, "{second}");
        }
        assert!(turn.is_none());
    }
}
