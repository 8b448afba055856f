//! After a 429, all requests to that host pause.
//!
//! A registry that accepts some work between its refusals may cause any number of pauses. If it refuses the same work
//! for [`PATIENCE`], it causes no further pauses, so that an account without quota cannot block the other accounts of the host.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::call::Call;
use super::client::RegistryClient;
use super::error::{OciError, OciErrorKind, Operation};

/// How long a registry may refuse the same work with 429 until that is a failure.
pub const PATIENCE: Duration = Duration::from_mins(5);
const SHORTEST: Duration = Duration::from_secs(1);
/// The longest pause if the registry names none.
const LONGEST_GUESS: Duration = Duration::from_secs(30);
/// The shortest time between two announcements for one host.
const ANNOUNCE_EVERY: Duration = Duration::from_secs(30);

/// A hash of the credentials, and the operation whose success shows progress.
type Work = (u64, Operation);
type Announce = dyn Fn(&str, Duration) + Send + Sync;

/// Refusals of the same work without a success between them.
#[derive(Clone, Copy)]
struct Streak {
    since: Instant,
    /// When the registry has asked for the next attempt.
    due: Instant,
    is_lasting: bool,
}

impl Streak {
    /// Returns whether a refusal at `now` continues this streak. Callers that back off leave ever longer gaps.
    fn is_current(&self, now: Instant) -> bool {
        now <= self.due + (self.due - self.since).clamp(Duration::from_mins(1), PATIENCE * 2)
    }
}

#[derive(Default)]
struct Host {
    paused_until: Option<Instant>,
    announced: Option<Instant>,
    streaks: BTreeMap<Work, Streak>,
}

/// What follows from a 429.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// The host pauses for this time, which is worth telling.
    Announced(Duration),
    /// The host pauses, as it did shortly before.
    Silent,
    /// The work has failed.
    Lasting,
}

impl Host {
    fn pause(&self, now: Instant) -> Option<Duration> {
        self.paused_until.filter(|until| now < *until).map(|until| until - now)
    }

    fn refused(&mut self, (account, operation): Work, asked: Option<Duration>, now: Instant) -> Verdict {
        // Blobs alone are no progress, because each attempt uploads them again.
        let operation = if operation == Operation::PushBlob { Operation::PushManifest } else { operation };
        let first = Streak { since: now, due: now, is_lasting: false };
        let streak = self.streaks.entry((account, operation)).or_insert(first);
        if !streak.is_current(now) {
            *streak = first;
        }
        let lasted = now - streak.since;
        streak.due = now + asked.unwrap_or(lasted.min(LONGEST_GUESS)).max(SHORTEST);
        streak.is_lasting = lasted >= PATIENCE;
        if streak.is_lasting {
            return Verdict::Lasting;
        }
        let until = streak.due.min(streak.since + PATIENCE);
        self.paused_until = self.paused_until.max(Some(until));
        if self.announced.is_some_and(|at| now < at + ANNOUNCE_EVERY) {
            return Verdict::Silent;
        }
        self.announced = Some(now);
        Verdict::Announced(until - now)
    }

    /// Returns how long to wait after a 429, or `None` if it is a failure.
    fn wait(&self, now: Instant) -> Option<Duration> {
        let has_failed = self.streaks.values().any(|streak| streak.is_lasting && streak.is_current(now));
        self.pause(now).or((!has_failed).then_some(SHORTEST))
    }

    /// Forgets old refusals. Returns whether anything is left to remember.
    fn prune(&mut self, now: Instant) -> bool {
        self.streaks.retain(|_, streak| streak.is_current(now));
        !self.streaks.is_empty()
            || self.pause(now).is_some()
            || self.announced.is_some_and(|at| now < at + ANNOUNCE_EVERY)
    }
}

/// The hosts that have answered 429 lately.
pub(super) struct Pauses {
    hosts: Mutex<BTreeMap<String, Host>>,
    announce: Box<Announce>,
}

impl Pauses {
    fn hosts(&self) -> MutexGuard<'_, BTreeMap<String, Host>> {
        self.hosts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn refused(&self, call: &Call<'_>, asked: Option<Duration>) -> Verdict {
        let (mut hosts, now) = (self.hosts(), Instant::now());
        hosts.retain(|_, host| host.prune(now));
        hosts.entry(call.endpoint.host.clone()).or_default().refused(work(call), asked, now)
    }

    fn answered(&self, call: &Call<'_>) {
        if let Some(host) = self.hosts().get_mut(&call.endpoint.host) {
            host.streaks.remove(&work(call));
        }
    }
}

fn work(call: &Call<'_>) -> Work {
    let mut hasher = DefaultHasher::new();
    call.endpoint.credentials.hash(&mut hasher);
    (hasher.finish(), call.operation)
}

impl RegistryClient {
    /// Makes this client and its clones send nothing to a host that has answered 429, for the time in `Retry-After`.
    /// Requests fail at once meanwhile, as if they had got that answer: see [`Self::wait_after`] and [`Self::patient`].
    ///
    /// `announce` gets the host and the length of a pause, at most twice a minute for each host.
    pub fn with_pauses(mut self, announce: impl Fn(&str, Duration) + Send + Sync + 'static) -> Self {
        self.pauses = Some(Arc::new(Pauses { hosts: Mutex::default(), announce: Box::new(announce) }));
        self
    }

    /// Returns a client whose requests wait for the end of a [pause](Self::with_pauses), and are repeated after a 429
    /// for up to [`PATIENCE`]. That includes a DELETE, because a refused request has no effect.
    pub fn patient(&self) -> Self {
        Self { is_patient: true, ..self.clone() }
    }

    /// Returns the rest of the pause of `host`, if it has one.
    pub fn pause_of(&self, host: &str) -> Option<Duration> {
        self.pauses.as_ref()?.hosts().get(host)?.pause(Instant::now())
    }

    /// Returns the paused hosts, each with the rest of its pause.
    pub fn paused_hosts(&self) -> BTreeMap<String, Duration> {
        let Some(pauses) = &self.pauses else { return BTreeMap::new() };
        let (hosts, now) = (pauses.hosts(), Instant::now());
        hosts.iter().filter_map(|(name, host)| Some((name.clone(), host.pause(now)?))).collect()
    }

    /// Waits until `host` has no pause.
    pub async fn until_resumed(&self, host: &str) {
        while let Some(rest) = self.pause_of(host) {
            sleep(rest).await;
        }
    }

    /// Returns how long to wait before the next attempt, if `error` is a 429 that is no failure yet.
    pub fn wait_after(&self, error: &OciError) -> Option<Duration> {
        let pauses = self.pauses.as_ref().filter(|_| error.is_throttled())?;
        pauses.hosts().get(&error.host).map_or(Some(SHORTEST), |host| host.wait(Instant::now()))
    }

    /// Calls `send` unless the host pauses, and notes the result. `send` must return a 429 as an error.
    pub(super) async fn paced<T, F>(
        &self,
        call: &Call<'_>,
        mut send: impl FnMut() -> F,
    ) -> Result<T, OciError>
    where
        F: Future<Output = Result<T, OciError>>,
    {
        let (host, began) = (&call.endpoint.host, Instant::now());
        loop {
            if self.is_patient {
                self.until_resumed(host).await;
            } else if let Some(rest) = self.pause_of(host) {
                let detail = Some("that was an earlier request, and this one was not sent".to_owned());
                return Err(OciError {
                    detail,
                    ..call.error(OciErrorKind::Throttled { retry_after: Some(rest) })
                });
            }
            let result = send().await;
            let Some(pauses) = &self.pauses else { return result };
            let error = match result {
                Err(error) if error.is_throttled() => error,
                Err(error) => return Err(error),
                Ok(value) => {
                    pauses.answered(call);
                    return Ok(value);
                }
            };
            match pauses.refused(call, error.retry_after()) {
                Verdict::Lasting => return Err(lasting(error)),
                Verdict::Announced(pause) => (pauses.announce)(host, pause),
                Verdict::Silent => {}
            }
            if !self.is_patient {
                return Err(error);
            }
            // The registry may refuse only this request.
            if began.elapsed() >= PATIENCE {
                return Err(lasting(error));
            }
        }
    }
}

/// Adds the advice to a 429. The text names no exact time, because it would change a status at each attempt.
fn lasting(error: OciError) -> OciError {
    let advice = format!(
        "this has lasted {} min or more, so raise the account's rate limit or quota at the registry",
        PATIENCE.as_secs() / 60
    );
    let detail = error.detail.as_ref().map_or_else(|| advice.clone(), |said| format!("{said}; {advice}"));
    OciError { detail: Some(detail), ..error }
}

#[cfg(test)]
mod tests {
    use super::Operation::{Head, PushBlob, PushManifest};
    use super::*;

    /// The second, the account, the operation and `Retry-After`.
    type Refusal = (u64, u64, Operation, Option<u64>);

    #[test]
    fn a_refusal_pauses_the_host_until_the_same_work_has_been_refused_for_five_minutes() {
        // After the last refusal: the pause, and the wait of its caller.
        let table: [(&str, &[Refusal], Option<u64>); 11] = [
            ("as asked", &[(0, 1, Head, Some(30))], Some(30)),
            ("never without a pause", &[(0, 1, Head, Some(0))], Some(1)),
            ("at most five minutes", &[(0, 1, Head, Some(3_600))], Some(300)),
            ("a second without a header", &[(0, 1, Head, None)], Some(1)),
            ("then as long as it has lasted", &[(0, 1, Head, None), (8, 1, Head, None)], Some(8)),
            ("but half a minute at most", &[(0, 1, Head, None), (50, 1, Head, None)], Some(30)),
            ("a late answer shortens nothing", &[(0, 1, Head, Some(60)), (1, 1, Head, Some(2))], Some(59)),
            ("a failure", &[(0, 1, PushBlob, Some(300)), (300, 1, PushManifest, Some(9))], None),
            ("another operation", &[(0, 1, PushBlob, Some(300)), (300, 1, Head, Some(9))], Some(9)),
            ("another account", &[(0, 1, Head, Some(300)), (300, 2, Head, Some(9))], Some(9)),
            ("much later", &[(0, 1, Head, Some(30)), (400, 1, Head, Some(9))], Some(9)),
        ];
        for (case, refusals, expected) in table {
            let (start, mut host) = (Instant::now(), Host::default());
            let mut now = start;
            for (second, account, operation, asked) in refusals {
                now = start + Duration::from_secs(*second);
                host.refused((*account, *operation), asked.map(Duration::from_secs), now);
            }
            let expected = expected.map(Duration::from_secs);
            assert_eq!((host.pause(now), host.wait(now)), (expected, expected), "{case}");
            assert!(!host.prune(now + Duration::from_hours(2)), "{case}: nothing is kept for ever");
        }
    }
}
