//! Whether one workload has too few Pods, given how many it has recently had.

use jiff::{SignedDuration, Timestamp};

use crate::workload::Pods;

/// A workload flaps if it becomes unhealthy again within this time.
const RELAPSE: SignedDuration = SignedDuration::from_mins(1);
/// How long a flapping workload must be healthy before that counts. So no soak ends in a good moment of a crash loop.
const PROBATION: SignedDuration = SignedDuration::from_secs(10);

pub(crate) fn after(time: Timestamp, wait: SignedDuration) -> Timestamp {
    time.saturating_add(wait).unwrap_or(time)
}

/// The recent past of a workload.
#[derive(Debug, Default)]
pub(crate) struct Trouble {
    scale_up: Option<ScaleUp>,
    outage: Option<Outage>,
}

/// A scale-up whose Pods are still missing.
#[derive(Clone, Copy, Debug)]
struct ScaleUp {
    from: u32,
    at: Timestamp,
}

/// The last time without enough Pods.
#[derive(Clone, Copy, Debug)]
struct Outage {
    /// Its last numbers.
    pods: Pods,
    since: Timestamp,
    ended: Option<Timestamp>,
    is_relapse: bool,
}

impl Outage {
    /// Returns from when on it no longer counts.
    fn end(self) -> Option<Timestamp> {
        self.ended.map(|ended| if self.is_relapse { after(ended, PROBATION) } else { ended })
    }

    fn lasts(self, now: Timestamp) -> bool {
        self.end().is_none_or(|end| now < end)
    }

    fn is_recent(self, now: Timestamp) -> bool {
        self.ended.is_none_or(|ended| now < after(ended, RELAPSE))
    }
}

/// Whether a workload has too few Pods.
#[derive(Debug)]
pub(crate) struct Shortage {
    /// Since when it has been unhealthy, and with which numbers.
    pub unhealthy: Option<(Timestamp, Pods)>,
    /// When that changes without an event.
    pub until: Option<Timestamp>,
}

impl Trouble {
    /// Notes that a workload which had the Pods `before` has had `pods` since `now`.
    pub fn note(&mut self, before: Option<Pods>, pods: Pods, now: Timestamp) {
        if pods.are_healthy() {
            self.scale_up = None;
        } else if let Some(before) = before.filter(|it| it.wanted < pods.wanted && it.are_healthy()) {
            // Scaling a crashed workload to zero and back is a restart, and proves nothing.
            let is_restart = before.wanted == 0 && self.outage.is_some_and(|it| it.is_recent(now));
            self.scale_up = (!is_restart).then_some(ScaleUp { from: before.wanted, at: now });
        }
        // The new Pods of a scale-up need time to start, so the earlier number is the measure.
        let is_excused = self.scale_up.is_some_and(|it| pods.are_half_of(it.from));
        self.outage = match self.outage {
            last if pods.are_healthy() || is_excused => {
                last.map(|it| Outage { ended: it.ended.or(Some(now)), ..it })
            }
            Some(last) if last.lasts(now) => Some(Outage { pods, ended: None, ..last }),
            last => {
                let is_relapse = last.is_some_and(|it| it.is_recent(now));
                Some(Outage { pods, since: now, ended: None, is_relapse })
            }
        };
    }

    /// Returns whether it can no longer affect a verdict.
    pub fn is_over(&self, now: Timestamp) -> bool {
        self.scale_up.is_none() && !self.outage.is_some_and(|it| it.is_recent(now))
    }

    /// Judges a workload that has `pods`. The Pods of a scale-up get the time `timeout`.
    pub fn verdict(&self, pods: Pods, timeout: SignedDuration, now: Timestamp) -> Shortage {
        if let Some(outage) = self.outage.filter(|it| it.lasts(now)) {
            return Shortage { unhealthy: Some((outage.since, outage.pods)), until: outage.end() };
        }
        match self.scale_up.map(|it| after(it.at, timeout)) {
            Some(due) if due <= now => Shortage { unhealthy: Some((due, pods)), until: None },
            until => Shortage { unhealthy: None, until },
        }
    }
}
