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

/// The backlog may have nothing to do with the work, so it only explains this many seconds in a row.
const LONGEST_LULL: u8 = 10;

/// The place of an actor.
pub(crate) struct Place {
    pub held: Held,
    /// When to check the progress.
    pub until: Instant,
    /// The writes of the current reconcile at the last check.
    pub writes: u16,
    /// The number of checks since the last sign of progress.
    pub lulls: u8,
}

/// What has happened in [`PLACE_KEPT`], in which no reconcile of the actor has begun or ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lull {
    /// The number of its writes.
    pub writes: u16,
    /// Whether it waits for a slot.
    pub is_queued: bool,
    /// Whether another actor of its namespace does, whose answer it may need.
    pub has_backlog: bool,
    /// See [`Place::lulls`].
    pub earlier: u8,
}

impl Lull {
    /// Returns the next value of [`Place::lulls`], or `None` if the work is stuck.
    pub fn count(self) -> Option<u8> {
        // If the servers are so busy that actors wait for slots, every write is slow.
        let enough = if self.has_backlog { 1 } else { BRISK_WRITES };
        if self.is_queued || self.writes >= enough {
            return Some(0);
        }
        (self.has_backlog && self.earlier < LONGEST_LULL).then(|| self.earlier + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_is_stuck_if_it_hardly_writes_although_slots_are_free() {
        for (writes, is_queued, has_backlog, earlier, expected) in [
            (3, false, false, 0, None),
            (4, false, false, 10, Some(0)),
            (0, true, true, 10, Some(0)),
            (1, false, true, 10, Some(0)),
            (0, false, true, 9, Some(10)),
            (0, false, true, 10, None),
        ] {
            let lull = Lull { writes, is_queued, has_backlog, earlier };
            assert_eq!(lull.count(), expected, "{lull:?}");
        }
    }
}
