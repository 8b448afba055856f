//! Options for RenderArtifacts.

use std::time::Duration;

/// The average number of charts that are checked in a second after a start. Each check takes up to three requests.
const FIRST_CHECKS_PER_SECOND: u32 = 5;
/// The shortest period over which the checks after a start are spread.
const LEAST_SPREAD: Duration = Duration::from_secs(60);

/// Options for RenderArtifacts, set once at start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArtifactOptions {
    /// How long an artifact that has never been bound is kept.
    pub unbound_grace: Duration,
    /// The interval of checks whether the tag still exists; `None` turns them off.
    pub check_interval: Option<Duration>,
}

impl ArtifactOptions {
    /// Returns how long objects of a restored backup wait for their Target. Targets are restored last, and a large backup
    /// takes a while.
    pub fn restore_grace(&self) -> Duration {
        self.unbound_grace * 12
    }

    /// Returns how soon to check a chart that was pushed before this process saw its artifact. The API server may have
    /// been restored from a backup, and the chart may have been deleted after that backup. `count` is the number of all
    /// artifacts.
    pub fn first_check_within(&self, count: usize) -> Option<Duration> {
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        let within = (Duration::from_secs(1) / FIRST_CHECKS_PER_SECOND).saturating_mul(count);
        self.check_interval.map(|interval| within.max(LEAST_SPREAD).min(interval))
    }
}
