//! The writes that no cluster waits for. In a large rollout, they follow when the other Targets have their charts.
//!
//! Nothing is remembered about them: the next plan has them again, also after a restart. The event `BootstrapReady` leaves no
//! trace, so it is tied to a write that does.

use std::ops::Range;

use solar_api::RenderTaskType;

use super::base::acceptance::{Acceptance, SentAcceptances};
use super::base::cached::CachedTarget;
use super::base::plan::{TargetPlan, TargetStep};
use super::report::condition_events::bootstrap_ready_event;
use crate::charts::layout;
use crate::reporting::condition::Status;
use crate::reporting::event::NewEvent;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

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
    /// The first `Accepted` of all ReleaseBindings, if they existed when the chart was pushed, in seconds since 1970.
    Verdicts { pushed: i64 },
    /// The deletion of the task with this uid, which had the chart before.
    Deletion(Box<str>),
}

/// Takes the bookkeeping out of `plan` if there is no `room`. Adds the postponed events whose writes are made now.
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
    let deletes = plan.steps.iter().any(|step| matches!(step, TargetStep::DeleteTask { .. }));
    if cleanup.is_empty() && !deletes && !plan.acceptances.iter().any(can_wait) {
        return;
    }
    let accepted = || plan.acceptances.iter().filter(|it| it.accepted.status == Status::True);
    let has_no_verdict = accepted().all(can_wait);
    let mut carried = announcements(cache, target);
    carried.retain(|(carrier, _)| match carrier {
        Carrier::Verdicts { pushed } => has_no_verdict && accepted().any(|it| it.created <= *pushed),
        Carrier::Deletion(_) => plan.steps.iter().any(|step| carrier.is(step)),
    });
    if room == Room::Taken {
        let before = plan.steps.len() + plan.acceptances.len();
        plan.acceptances.retain(|it| !can_wait(it));
        remove_cleanup(plan, cleanup);
        let is_postponed =
            |(carrier, _): &mut (Carrier, NewEvent)| !plan.steps.iter().any(|step| carrier.is(step));
        let postponed: Vec<_> =
            carried.extract_if(.., is_postponed).map(|(_, it)| TargetStep::Emit(it)).collect();
        plan.steps.retain(|step| !postponed.contains(step));
        plan.has_postponed = plan.steps.len() + plan.acceptances.len() < before;
    }
    add_events(plan, carried);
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
        let (digest, at) = (task.pushed_digest.clone()?, task.pushed_at?);
        Some((layout::parse_bootstrap_tag(&task.coordinates.tag)?, digest, at, task.meta.uid.clone()))
    });
    let mut pushed: Vec<_> = pushed.collect();
    pushed.sort();
    let (mut events, mut before) = (Vec::new(), None);
    for (version, digest, at, uid) in pushed {
        let carrier =
            before.replace(uid).map_or(Carrier::Verdicts { pushed: at.as_second() }, Carrier::Deletion);
        events.push((carrier, bootstrap_ready_event(version, &digest)));
    }
    events
}

/// Removes the steps in `cleanup`, except the requests that keep the charts of held workloads.
fn remove_cleanup(plan: &mut TargetPlan, cleanup: Range<usize>) {
    let binds: Vec<_> =
        plan.steps[cleanup.clone()].iter().filter(|it| matches!(it, TargetStep::Bind(_))).cloned().collect();
    plan.steps.splice(cleanup, binds);
}

fn add_events(plan: &mut TargetPlan, carried: Vec<(Carrier, NewEvent)>) {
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
