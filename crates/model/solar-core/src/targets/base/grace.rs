//! Measures the grace periods of replaced charts with the monotonic clock.
//!
//! A RenderBinding records the wall time of the replacement, so that the period survives a restart. A process converts
//! that time once. Later jumps of the wall clock have no effect.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use crate::time::moment::Moment;

/// Returns the rest of a grace period that began `at`, by the wall clock. A beginning in the future means that the clock was
/// set back, so the whole period is left.
pub(crate) fn left_by_wall(at: Timestamp, wall: Timestamp, grace: Duration) -> Duration {
    grace.saturating_sub(Duration::try_from(wall.duration_since(at)).unwrap_or_default())
}

/// The ends of a Target's grace periods, by their recorded beginning.
#[derive(Debug, Default)]
pub struct GracePeriods(Vec<(Timestamp, Moment)>);

impl GracePeriods {
    /// Converts those of the `recorded` beginnings that are new. Forgets the periods that are over by both clocks.
    pub fn observe(&mut self, recorded: &[Timestamp], grace: Duration, now: Moment, wall: Timestamp) {
        let left = |at| left_by_wall(at, wall, grace);
        self.0.retain(|(at, end)| now < *end || recorded.contains(at) && !left(*at).is_zero());
        for at in recorded.iter().copied().filter(|at| !left(*at).is_zero()) {
            if self.0.iter().all(|(known, _)| *known != at) {
                self.0.push((at, now + left(at)));
            }
        }
        self.0.shrink_to_fit();
    }

    /// Begins a period now. The wall clock may jump before the watch shows the record.
    pub fn begin(&mut self, grace: Duration, now: Moment, wall: Timestamp) {
        self.0.retain(|(at, _)| *at != wall);
        self.0.extend((!grace.is_zero()).then(|| (wall, now + grace)));
    }

    /// Returns the rest of each period.
    pub fn left(&self, now: Moment) -> BTreeMap<Timestamp, Duration> {
        self.0.iter().map(|(at, end)| (*at, end.duration_since(now))).collect()
    }

    /// Returns whether no period is known.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
