//! How long an actor keeps the place for its work.
//!
//! Work that is stuck must not hold up a rollout. But work that is only slow, because it is large or the servers are busy,
//! keeps its place: whatever began instead would make it slower still, until all work had begun and none ended.

use std::time::Duration;

use tokio::time::Instant;

use crate::limiter::Held;

/// How long an actor keeps its place after a sign of progress.
pub(crate) const PLACE_KEPT: Duration = Duration::from_secs(1);
/// A reconcile with fewer writes in that time waits for something slow, such as a webhook.
const BRISK_WRITES: u16 = 4;

/// The place of an actor.
pub(crate) struct Place {
    pub held: Held,
    /// When to check the progress.
    pub until: Instant,
    /// The writes of the current reconcile at the last check.
    pub writes: u16,
}

/// What has happened in [`PLACE_KEPT`], in which no reconcile of the actor has begun or ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lull {
    /// The number of its writes.
    pub writes: u16,
    /// Whether it waits for a slot, or another actor of its namespace does, whose answer it may need.
    pub has_backlog: bool,
}

impl Lull {
    pub fn is_stuck(self) -> bool {
        !self.has_backlog && self.writes < BRISK_WRITES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_is_stuck_if_it_hardly_writes_although_slots_are_free() {
        for (writes, has_backlog, expected) in
            [(0, false, true), (3, false, true), (4, false, false), (0, true, false)]
        {
            assert_eq!(Lull { writes, has_backlog }.is_stuck(), expected, "{writes} {has_backlog}");
        }
    }
}
