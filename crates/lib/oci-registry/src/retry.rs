//! Short-term retries after transient failures.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use backoff::Backoff;

use super::client::RegistryClient;
use super::error::OciError;

const ATTEMPTS: u32 = 3;
/// If a registry asks for more than the longest delay, there is no retry.
const RETRY: Backoff = Backoff { first: Duration::from_millis(500), longest: Duration::from_secs(5) };

/// Spreads the delays between attempts.
pub(crate) struct Jitter(Mutex<fastrand::Rng>);

impl Jitter {
    pub(crate) fn new(rng: fastrand::Rng) -> Self {
        Self(Mutex::new(rng))
    }

    /// Returns the delay after `failures` failed attempts, or `None` if there should be no retry.
    fn delay(&self, failures: u32, error: &OciError) -> Option<Duration> {
        if failures >= ATTEMPTS || !error.is_transient() || error.may_still_take_effect() {
            return None;
        }
        let backoff = RETRY.full(failures - 1);
        let delay = error.retry_after().unwrap_or(backoff);
        let spread = self.0.lock().unwrap_or_else(PoisonError::into_inner).f64();
        (delay <= RETRY.longest).then(|| delay + backoff.mul_f64(spread / 2.0))
    }
}

impl RegistryClient {
    /// Makes up to three attempts if retries are enabled. A write is retried only if the failed attempt can no longer
    /// take effect.
    pub(super) async fn with_retry<T, F>(&self, mut attempt: impl FnMut() -> F) -> Result<T, OciError>
    where
        F: Future<Output = Result<T, OciError>>,
    {
        let mut failures = 0;
        loop {
            let error = match attempt().await {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            failures += 1;
            match self.jitter.as_ref().and_then(|jitter| jitter.delay(failures, &error)) {
                Some(delay) => tokio::time::sleep(delay).await,
                None => return Err(error),
            }
        }
    }
}
