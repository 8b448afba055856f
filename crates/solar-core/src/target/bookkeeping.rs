//! The writes that no cluster waits for. In a large rollout, they follow when the other Targets have their charts.
//!
//! Nothing is remembered about them: the next plan has them again, also after a restart. The event `BootstrapReady` leaves no
//! trace, so it is tied to a write that does.

use std::ops::Range;

use solar_api::RenderTaskType;
use solar_api::conditions::{bootstrap_ready, render_task};

use super::acceptance::{Acceptance, SentAcceptances};
use super::cached::CachedTarget;
use super::condition_events::{BOOTSTRAP_READY, bootstrap_ready_event};
use super::plan::{TargetPlan, TargetStep};
use crate::cache::Cache;
use crate::condition::{self, Status};
use crate::event::NewEvent;
use crate::layout;
use crate::table::IndexKey;

/// Whether there is room for bookkeeping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    /// There is.
    Free,
    /// Other Targets are waiting for the same change.
    Taken,
}

/// The write with which a postponed event is recorded.
#[derive(Debug, PartialEq)]
enum Carrier {
    /// The first `Accepted` of all ReleaseBindings.
    Verdicts,
    /// The deletion of the task with this uid, which had the chart before.
    Deletion(Box<str>),
}

/// Takes the bookkeeping out of `plan` if there is no `room`. Otherwise adds the events that were postponed with it.
pub(super) fn arrange(
    plan: &mut TargetPlan,
    cache: &Cache,
    target: &CachedTarget,
    sent: &SentAcceptances,
    room: Room,
) {
    let cleanup = std::mem::take(&mut plan.cleanup);
    // Only the first good news can wait. A Release that is not accepted needs a person.
    let can_wait = |it: &Acceptance| it.is_first && it.accepted.status == Status::True && !sent.has(it);
    if cleanup.is_empty() && !plan.acceptances.iter().any(can_wait) {
        return;
    }
    let accepted = || plan.acceptances.iter().filter(|it| it.accepted.status == Status::True);
    let has_no_verdict = accepted().next().is_some() && accepted().all(can_wait);
    let mut carried = announcements(cache, target);
    carried.retain(|(carrier, _)| match carrier {
        Carrier::Verdicts => has_no_verdict,
        Carrier::Deletion(_) => plan.steps[cleanup.clone()].iter().any(|step| carrier.is(step)),
    });
    match room {
        Room::Free => add_events(plan, target, carried),
        Room::Taken => {
            let before = plan.steps.len() + plan.acceptances.len();
            plan.acceptances.retain(|it| !can_wait(it));
            remove_cleanup(plan, cleanup);
            let is_carried = |event: &NewEvent| carried.iter().any(|(_, it)| it == event);
            plan.steps.retain(|step| !matches!(step, TargetStep::Emit(event) if is_carried(event)));
            plan.has_postponed = plan.steps.len() + plan.acceptances.len() < before;
        }
    }
}

impl Carrier {
    fn is(&self, step: &TargetStep) -> bool {
        matches!((self, step), (Self::Deletion(own), TargetStep::DeleteTask { uid, .. }) if own == uid)
    }
}

/// Returns the event for each pushed bootstrap chart that has a task, the oldest first.
fn announcements(cache: &Cache, target: &CachedTarget) -> Vec<(Carrier, NewEvent)> {
    let tasks = cache.render_tasks.by(&IndexKey::Owner(target.meta.name.clone()));
    let pushed = tasks.filter(|task| task.type_ == RenderTaskType::Bootstrap).filter_map(|task| {
        let status = task.status.get();
        let digest =
            status.digest.filter(|_| condition::is_true(&status.conditions, render_task::JOB_SUCCEEDED))?;
        Some((layout::parse_bootstrap_tag(&task.coordinates.tag)?, digest, task.meta.uid.clone()))
    });
    let mut pushed: Vec<_> = pushed.collect();
    pushed.sort();
    let mut carrier = Carrier::Verdicts;
    let announce = |(version, digest, uid): (i64, String, Box<str>)| {
        (std::mem::replace(&mut carrier, Carrier::Deletion(uid)), bootstrap_ready_event(version, &digest))
    };
    pushed.into_iter().map(announce).collect()
}

/// Removes the steps in `cleanup`, except the requests that keep the charts of held workloads.
fn remove_cleanup(plan: &mut TargetPlan, cleanup: Range<usize>) {
    let binds: Vec<_> =
        plan.steps[cleanup.clone()].iter().filter(|it| matches!(it, TargetStep::Bind(_))).cloned().collect();
    plan.steps.splice(cleanup, binds);
}

fn add_events(plan: &mut TargetPlan, target: &CachedTarget, carried: Vec<(Carrier, NewEvent)>) {
    let becomes_ready = plan
        .steps
        .iter()
        .any(|step| matches!(step, TargetStep::Emit(event) if event.reason == BOOTSTRAP_READY));
    if !becomes_ready && !condition::is_true(&target.status.get().conditions, bootstrap_ready::TYPE) {
        return;
    }
    for (carrier, event) in carried {
        if plan.steps.contains(&TargetStep::Emit(event.clone())) {
            continue;
        }
        match plan.steps.iter().position(|step| carrier.is(step)) {
            Some(at) => plan.steps.insert(at + 1, TargetStep::Emit(event)),
            None => plan.with_verdicts = Some(event),
        }
        plan.has_late_event = true;
    }
}
