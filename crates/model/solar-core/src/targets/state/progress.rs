//! Postpones the write of a status that only shows progress.

use crate::reporting::condition;
use crate::store::pending::PostponedWrite;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::plan::{TargetPlan, TargetStep};
use crate::targets::bookkeeping::Room;
use crate::targets::report::status;
use crate::time::moment::Moment;

/// The status write that waits.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub write: PostponedWrite,
    /// The hash of its conditions.
    state: u64,
}

impl Progress {
    /// Removes the status write if it can wait. A state that the Target leaves within a second is not worth a write. In a large
    /// rollout, each state lasts longer, and only such writes would make it last longer still.
    pub fn postpone(&mut self, plan: &mut TargetPlan, target: &CachedTarget, room: Room, now: Moment) {
        let Some(write) = status::postponable(target, &plan.steps) else { return self.write.end() };
        if let Some(TargetStep::WriteStatus(status)) = plan.steps.get(write) {
            // Until `Installed` is stored, its message has the current time, and would postpone the write forever.
            let own =
                status.conditions.iter().filter(|it| it.type_ != solar_api::conditions::installed::TYPE);
            let state = own.map(condition::content_hash).fold(0, u64::wrapping_add);
            if std::mem::replace(&mut self.state, state) != state {
                self.write.end();
            }
        }
        let until = self.write.wait(now);
        if room == Room::Taken && (plan.is_preparing || plan.begun.userdata.is_some()) {
            plan.steps.remove(write);
            plan.has_postponed = true;
            return;
        }
        let Some(until) = until else { return };
        plan.steps.remove(write);
        let wait = until.duration_since(now);
        plan.wake_after = Some(plan.wake_after.map_or(wait, |after| after.min(wait)));
    }
}
