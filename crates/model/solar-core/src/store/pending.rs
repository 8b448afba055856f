//! Writes that the watch has not shown yet, and writes that wait for further changes.

use std::sync::Arc;
use std::time::Duration;

use crate::naming::object::Meta;
use crate::store::table::CachedObject;
use crate::time::moment::Moment;

/// The last known state of an object that an actor has written or read itself. It counts until the watch has caught up.
#[derive(Clone, Debug, PartialEq)]
pub enum PendingWrite<R> {
    /// The object exists.
    Present {
        /// The object.
        object: Arc<R>,
        /// When it was written or read.
        since: Moment,
    },
    /// The object with this uid was deleted.
    Gone {
        /// Uid of the deleted object.
        uid: Box<str>,
        /// When it was deleted, or last found missing.
        since: Moment,
    },
}

impl<R> PendingWrite<R> {
    /// Returns when an object that exists must be read again.
    pub fn write_due(&self) -> Option<Moment> {
        if let Self::Present { since, .. } = self { Some(*since + WATCH_LAG) } else { None }
    }

    /// Returns when a deleted object must be read again.
    pub fn deletion_due(&self) -> Option<Moment> {
        if let Self::Gone { since, .. } = self { Some(*since + WATCH_LAG) } else { None }
    }
}

/// Returns the newer of the watched object and the pending write. Clears the pending write once the watch has caught
/// up.
pub fn settle<R: CachedObject>(
    watched: Option<&Arc<R>>,
    pending: &mut Option<PendingWrite<R>>,
) -> Option<Arc<R>> {
    match (watched, pending.as_ref()) {
        (watched, None) => watched.cloned(),
        (None, Some(PendingWrite::Present { object: cached, .. })) => Some(cached.clone()),
        (None, Some(PendingWrite::Gone { .. })) => {
            *pending = None;
            None
        }
        (Some(watched), Some(PendingWrite::Present { object: cached, .. })) => {
            if caught_up(watched.meta(), cached.meta()) {
                *pending = None;
                Some(watched.clone())
            } else {
                Some(cached.clone())
            }
        }
        (Some(watched), Some(PendingWrite::Gone { uid, .. })) => {
            if watched.meta().uid == *uid {
                None
            } else {
                *pending = None;
                Some(watched.clone())
            }
        }
    }
}

/// How long a pending write counts before the object is read again.
pub const WATCH_LAG: Duration = Duration::from_secs(30);

/// How long a status write may wait for a change that would replace it.
const STATUS_DELAY: Duration = Duration::from_secs(1);

/// A status write that waits for a second, because the status will probably change again within a moment.
#[derive(Clone, Copy, Debug, Default)]
pub struct PostponedWrite(Option<Moment>);

/// The longest time between two checks of a delayed write.
const LONGEST_EXTENSION: Duration = Duration::from_mins(5);

impl PostponedWrite {
    /// Returns until when the write has to wait, or `None` if it is due. The time starts with the first call after
    /// [`Self::end`].
    pub fn wait(&mut self, now: Moment) -> Option<Moment> {
        let due = *self.0.get_or_insert(now) + STATUS_DELAY;
        (now < due).then_some(due)
    }

    /// Returns when to check again while the change is known to be delayed. The intervals grow quickly, because
    /// thousands of writes may wait.
    pub fn extend(&mut self, now: Moment) -> Moment {
        let waited = now.duration_since(*self.0.get_or_insert(now));
        now + waited.saturating_mul(7).clamp(STATUS_DELAY, LONGEST_EXTENSION)
    }

    /// Ends the wait, because the write has succeeded or is not needed. After a failed write, the next attempt does not wait
    /// again.
    pub fn end(&mut self) {
        self.0 = None;
    }

    /// Returns whether a write is waiting.
    pub fn is_waiting(&self) -> bool {
        self.0.is_some()
    }
}

/// Returns whether a pending write is so old that the object must be read from the API server. If the server was
/// restored from an older backup, the watch will never show the write or the deletion.
pub fn is_overdue<R: CachedObject>(
    watched: Option<&Arc<R>>,
    pending: Option<&PendingWrite<R>>,
    now: Moment,
) -> bool {
    match (watched, pending) {
        (Some(watched), Some(PendingWrite::Present { object: cached, since })) => {
            now >= *since + WATCH_LAG && !caught_up(watched.meta(), cached.meta())
        }
        (Some(watched), Some(PendingWrite::Gone { uid, since })) => {
            now >= *since + WATCH_LAG && watched.meta().uid == *uid
        }
        _ => false,
    }
}

/// Returns whether `watched` is at least as new as `pending`.
///
/// Every known API server uses numbers as resource versions. If they are not numbers, only equality counts.
fn caught_up(watched: &Meta, pending: &Meta) -> bool {
    match (watched.resource_version.parse::<u64>(), pending.resource_version.parse::<u64>()) {
        (Ok(watched), Ok(pending)) => watched >= pending,
        _ => watched.resource_version == pending.resource_version,
    }
}
