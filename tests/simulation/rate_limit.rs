//! A registry that now and then refuses its writes, or all requests, with 429.

use std::time::Duration;

use oci_embedded::{Fault, RegistryOperation};
use tokio::time::Instant;

/// The longest `Retry-After`, in seconds.
const LONGEST_PAUSE: u64 = 30;

/// A time of refusals.
#[derive(Clone, Copy)]
struct Period {
    until: Instant,
    spares_reads: bool,
    names_pause: bool,
}

/// The rate limit of one registry.
pub struct RateLimit {
    rng: fastrand::Rng,
    period: Option<Period>,
}

impl RateLimit {
    pub fn new(seed: u64) -> Self {
        Self { rng: fastrand::Rng::with_seed(seed), period: None }
    }

    /// Returns the refusal of the next request, if it gets one.
    pub fn next(&mut self, operation: RegistryOperation) -> Option<Fault> {
        use RegistryOperation::{DeleteDigest, DeleteTag, FinishUpload, PutManifest, StartUpload};
        let now = Instant::now();
        self.period.take_if(|period| period.until <= now);
        if self.period.is_none() && self.rng.u32(0..300) == 0 {
            // Some periods outlast the controller's patience.
            let seconds = if self.rng.u32(0..8) == 0 { 400 } else { self.rng.u64(1..60) };
            let until = now + Duration::from_secs(seconds);
            self.period = Some(Period { until, spares_reads: self.rng.bool(), names_pause: self.rng.bool() });
        }
        let is_write =
            matches!(operation, StartUpload | FinishUpload | PutManifest | DeleteTag | DeleteDigest);
        let period = self.period.filter(|period| is_write || !period.spares_reads)?;
        let pause = ((period.until - now).as_secs() + 1).min(LONGEST_PAUSE);
        Some(Fault::Status {
            status: 429,
            code: "TOOMANYREQUESTS",
            retry_after: period.names_pause.then_some(pause),
        })
    }
}
