//! Leader election with a Lease: one process leads at a time.
//!
//! Clocks of different machines are never compared. A leader counts as dead if its Lease has not changed for the
//! Lease's own duration, measured from the change that this process saw last. The leader itself stops earlier, measured
//! from the start of its last successful renewal.

use std::time::Duration;

use crate::time::moment::Moment;

/// Intervals of leader election, set once at start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTimes {
    /// How long other processes wait after the last renewal before one of them takes over.
    pub duration: Duration,
    /// How long a leader continues after its last renewal; shorter than `duration`.
    pub renew_deadline: Duration,
    /// Pause between two reads, and between two renewals.
    pub retry_period: Duration,
}

impl LeaseTimes {
    /// Checks that the intervals fit together.
    ///
    /// # Errors
    /// If another process could take over before the leader stops, or if one failed renewal would end leadership.
    pub fn check(&self) -> Result<(), String> {
        let Self { duration, renew_deadline, retry_period } = self;
        if renew_deadline >= duration {
            return Err(format!(
                "--lease-renew-deadline {renew_deadline:?} must be shorter than --lease-duration {duration:?}: \
                 the holder stops before another begins"
            ));
        }
        if *retry_period * 2 > *renew_deadline {
            return Err(format!(
                "--lease-retry-period {retry_period:?} must be at most half of --lease-renew-deadline \
                 {renew_deadline:?}: one renewal may fail"
            ));
        }
        Ok(())
    }
}

/// A Lease as it was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeenLease {
    /// The leader; empty if it has released the Lease.
    pub holder: String,
    /// Resource version. A new one means that the Lease was renewed.
    pub version: String,
    /// How long the Lease excludes other processes after a renewal.
    pub duration: Duration,
    /// Whether the process that released the Lease had received a response to each of its writes.
    pub clean: bool,
}

/// The next step of a process that wants to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseStep {
    /// Create the Lease, which does not exist.
    Create,
    /// Take the Lease over, provided that it has not changed since it was read.
    Take {
        /// Whether no request of the previous leader can take effect any more.
        clean: bool,
    },
    /// Read the Lease again after this time.
    Wait(Duration),
}

/// A process that wants to lead and watches the current leader's Lease.
#[derive(Clone, Debug, Default)]
pub struct Candidate {
    seen: Option<Holder>,
}

/// The last known Lease of the current leader.
#[derive(Clone, Debug)]
struct Holder {
    version: String,
    duration: Duration,
    /// When this version was first read.
    since: Moment,
    /// When this version was last read.
    read_at: Moment,
}

impl Candidate {
    /// Decides the next step. `read` is the Lease at `now`, if it exists.
    pub fn next(&mut self, read: Option<SeenLease>, now: Moment, times: &LeaseTimes) -> LeaseStep {
        let Some(read) = read else {
            // The Lease was deleted, but its leader continues for a while.
            let left = self.seen.as_ref().map(|seen| (seen.read_at + seen.duration).duration_since(now));
            return match left.filter(|left| !left.is_zero()) {
                Some(left) => LeaseStep::Wait(left.min(times.retry_period)),
                None => LeaseStep::Create,
            };
        };
        if read.holder.is_empty() {
            return LeaseStep::Take { clean: read.clean };
        }
        let since = match &self.seen {
            Some(seen) if seen.version == read.version => seen.since,
            _ => now,
        };
        // A Lease without a duration excludes others for as long as this process's own Lease would.
        let duration = if read.duration.is_zero() { times.duration } else { read.duration };
        self.seen = Some(Holder { version: read.version, duration, since, read_at: now });
        let left = (since + duration).duration_since(now);
        if left.is_zero() {
            LeaseStep::Take { clean: false }
        } else {
            LeaseStep::Wait(left.min(times.retry_period))
        }
    }
}
