//! The state of the registry actor, the watches and the leader election. They record it while they
//! work, so that the debug pages send no messages and also work if one of them hangs. Each lock is held only briefly.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use solar_core::naming::object::ObjectName;
use solar_explain::{Object, UNWRITTEN_FOR, Unwritten};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::actors::availability::bucket::{BURST, TokenBucket};
use crate::adapters::kubernetes::Holder;

/// Maximum number of refused statuses that are kept.
const MAX_UNWRITTEN: usize = 1_000;

/// The observable state of the registry actor, the watches and the leader election.
#[derive(Default)]
pub struct Observed {
    checks: Mutex<Checks>,
    watches: Mutex<BTreeMap<WatchName, WatchState>>,
    /// The statuses that the API server has refused, with the time of the last attempt.
    unwritten: Mutex<BTreeMap<Object, (Unwritten, Instant)>>,
    /// Who holds the Lease. Empty without leader election.
    pub lease: OnceLock<watch::Receiver<Option<Holder>>>,
}

impl Observed {
    /// Returns the availability checks.
    pub fn checks(&self) -> MutexGuard<'_, Checks> {
        lock(&self.checks)
    }

    /// Returns the watches.
    pub fn watches(&self) -> MutexGuard<'_, BTreeMap<WatchName, WatchState>> {
        lock(&self.watches)
    }

    /// Returns how long the watches of each kind have been interrupted. The longest interruption of all namespaces counts.
    pub fn interruptions(&self, now: Instant) -> BTreeMap<&'static str, Duration> {
        let mut longest = BTreeMap::new();
        for ((kind, _), watch) in &*self.watches() {
            let lasted = watch.interruption(now).map(|interruption| interruption.last - interruption.since);
            let known: &mut Duration = longest.entry(*kind).or_default();
            *known = (*known).max(lasted.unwrap_or_default());
        }
        longest
    }

    /// Records that this process has written `version` of an object.
    pub fn wrote(&self, kind: &'static str, namespace: &Arc<str>, version: &str) {
        let mut watches = self.watches();
        for scope in [None, Some(namespace.clone())] {
            if let Some(watch) = watches.get_mut(&(kind, scope)) {
                watch.wrote(version);
            }
        }
    }

    /// Records that the API server has refused the status of `object`.
    pub fn status_refused(&self, object: Object, refused: Unwritten) {
        let mut unwritten = lock(&self.unwritten);
        if unwritten.len() >= MAX_UNWRITTEN {
            unwritten.retain(|_, (_, at)| at.elapsed() < UNWRITTEN_FOR);
        }
        if unwritten.len() < MAX_UNWRITTEN || unwritten.contains_key(&object) {
            unwritten.insert(object, (refused, Instant::now()));
        }
    }

    /// Returns the statuses that the API server has refused recently.
    pub fn unwritten(&self) -> BTreeMap<Object, Unwritten> {
        let mut unwritten = lock(&self.unwritten);
        unwritten.retain(|_, (_, at)| at.elapsed() < UNWRITTEN_FOR);
        unwritten.iter().map(|(object, (refused, _))| (object.clone(), refused.clone())).collect()
    }

    /// Changes the state of a watch.
    pub fn watch(&self, name: &WatchName, change: impl FnOnce(&mut WatchState)) {
        let mut watches = self.watches();
        match watches.get_mut(name) {
            Some(state) => change(state),
            None => change(watches.entry(name.clone()).or_default()),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The state of the availability checks.
#[derive(Clone, Debug, Default)]
pub struct Checks {
    /// The tokens left after one was last taken, and the time of that.
    pub tokens: (u32, Duration),
    /// Queued ComponentVersions.
    pub queued: usize,
    /// Running checks: ComponentVersion, host and start.
    pub running: Vec<(ObjectName, Arc<str>, Instant)>,
    /// Host, queued and running checks, for at most 100 hosts.
    pub hosts: Vec<(Arc<str>, usize, usize)>,
    /// How often the registry actor was restarted.
    pub restarts: u32,
}

impl Checks {
    /// Returns the number of free tokens at the time `now`.
    pub fn tokens_at(&self, now: Duration) -> u32 {
        // Without any check the bucket is full.
        if self.tokens == Default::default() { BURST } else { TokenBucket::tokens_at(self.tokens, now) }
    }
}

/// The longest time between two failed attempts to continue a watch: a delay of 30 s, a request of 20 s, and some reserve.
const LONGEST_ATTEMPT: Duration = Duration::from_secs(55);

/// How long a measured delay counts.
const DELAY_COUNTS: Duration = Duration::from_secs(60);

/// The kind of a watch, and its namespace unless it follows all.
pub type WatchName = (&'static str, Option<Arc<str>>);

/// The state of a watch.
#[derive(Clone, Debug, Default)]
pub struct WatchState {
    /// Whether the kind has been listed completely.
    pub listed: bool,
    /// When the last list ended or the last change arrived.
    pub last_event: Option<Instant>,
    /// Changes since the start.
    pub events: u64,
    /// Interruptions since the start.
    pub errors: u64,
    /// The last interruption, until a list ends or a change arrives. [`Self::interruption`] returns it while it lasts.
    last_interruption: Option<Interruption>,
    /// Restarts after a fault in the controller.
    pub restarts: u32,
    /// The newest version that the watch has shown.
    shown: u64,
    /// The version and the time of an own write that the watch has not shown yet.
    awaited: Option<(u64, Instant)>,
    /// How late the watch showed an own write, and when.
    last_delay: Option<(Duration, Instant)>,
}

/// Failed attempts to list or watch, without a success between them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interruption {
    /// The last error.
    pub error: String,
    /// When the first attempt failed.
    pub since: Instant,
    /// When the last attempt failed.
    pub last: Instant,
}

impl Interruption {
    /// Returns whether the watch has not continued by `now`. kube does not report that a watch continues, but the next
    /// attempt would have failed by then.
    fn lasts(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.last) <= LONGEST_ATTEMPT
    }
}

impl WatchState {
    /// Records that a change has arrived, with the version of the object.
    pub fn changed(&mut self, version: &str) {
        self.works();
        self.shows(version);
    }

    fn works(&mut self) {
        self.last_event = Some(Instant::now());
        self.events += 1;
        self.last_interruption = None;
    }

    /// Records that all objects are listed.
    pub fn listed(&mut self) {
        self.listed_instead_of_watch();
        self.works();
    }

    /// Records a list after a watch that could not be opened. That may fail again, so its interruption is not over.
    pub fn listed_instead_of_watch(&mut self) {
        self.listed = true;
        // The object of an awaited write may have been deleted before the list.
        self.awaited = None;
    }

    /// Records that this process has written `version` of an object.
    pub fn wrote(&mut self, version: &str) {
        // The watch may have shown it before the response to the write arrived.
        let version = number(version).filter(|version| *version > self.shown);
        self.awaited = self.awaited.or(version.map(|version| (version, Instant::now())));
    }

    /// Records that a list or the watch shows `version` of an object.
    pub fn shows(&mut self, version: &str) {
        self.shown = self.shown.max(number(version).unwrap_or_default());
        if let Some((_, since)) = self.awaited.take_if(|(version, _)| *version <= self.shown) {
            self.last_delay = Some((since.elapsed(), Instant::now()));
        }
    }

    /// Returns the delay with which the watch shows the controller's own writes, and the time of the delayed write. It takes the
    /// longer of two delays: of a write shown in the last minute, and of a write that is still awaited at `now`.
    pub fn delay(&self, now: Instant) -> Option<(Duration, Instant)> {
        let age = |since: Instant| now.saturating_duration_since(since);
        let last = self.last_delay.filter(|(_, at)| age(*at) < DELAY_COUNTS);
        let last = last.map(|(delay, at)| (delay, at - delay));
        last.max(self.awaited.map(|(_, since)| (age(since), since)))
    }

    /// Records a failed attempt. `has_worked` means that the watch continued before it failed, as behind a proxy that cuts
    /// idle connections. Then an earlier interruption is over.
    pub fn interrupted(&mut self, error: String, has_worked: bool) {
        self.errors += 1;
        let last = Instant::now();
        let earlier = self.interruption(last).filter(|_| !has_worked);
        let since = earlier.map_or(last, |earlier| earlier.since);
        self.last_interruption = Some(Interruption { error, since, last });
        // The interruption explains the delay.
        self.awaited = None;
    }

    /// Returns the interruption that lasts at `now`.
    pub fn interruption(&self, now: Instant) -> Option<&Interruption> {
        self.last_interruption.as_ref().filter(|interruption| interruption.lasts(now))
    }
}

/// Returns a resource version as a number, as all known API servers use them.
fn number(version: &str) -> Option<u64> {
    version.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_interruption_ends_when_no_further_attempt_fails() {
        let start = Instant::now();
        let mut watch = WatchState::default();
        // Seconds since the last step, what happens then, and the start of the interruption that lasts.
        for (seconds, happens, expected) in [
            (0, "", None),
            (10, "refused", Some(10)),
            // The API server hangs: the longest delay and the time limit of the request.
            (50, "refused", Some(10)),
            (50, "", Some(10)),
            (6, "", None),
            // The watch continued without an event, and is interrupted again.
            (4, "refused", Some(120)),
            // A proxy cuts idle connections.
            (30, "cut", Some(150)),
            (30, "cut", Some(180)),
            (10, "refused", Some(180)),
        ] {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            if !happens.is_empty() {
                watch.interrupted(happens.to_owned(), happens == "cut");
            }
            let since = watch.interruption(Instant::now()).map(|found| (found.since - start).as_secs());
            assert_eq!(since, expected, "at {:?}", start.elapsed());
        }
        watch.works();
        assert_eq!(watch.interruption(Instant::now()), None);
        assert_eq!(watch.errors, 6);
    }

    #[tokio::test(start_paused = true)]
    async fn the_longest_interruption_of_all_namespaces_counts() {
        let observed = Observed::default();
        let fail = |kind, namespace: &str| {
            let name = (kind, Some(namespace.into()));
            observed.watch(&name, |watch| watch.interrupted("refused".to_owned(), false));
        };
        observed.watch(&("Target", Some("works".into())), WatchState::listed);
        observed.watch(&("Release", None), WatchState::listed);
        for _ in 0..3 {
            fail("Target", "fails");
            tokio::time::advance(Duration::from_secs(20)).await;
        }
        fail("Target", "failed-once");
        let found = observed.interruptions(Instant::now());
        assert_eq!(found, [("Release", Duration::ZERO), ("Target", Duration::from_secs(40))].into());
    }

    #[tokio::test(start_paused = true)]
    async fn the_delay_of_a_watch_is_measured_with_own_writes() {
        let mut watch = WatchState::default();
        // Seconds since the last step, what happens then, and the delay in seconds.
        for (seconds, happens, expected) in [
            (0, "shows 7", 0),
            // The response to this write arrives late.
            (9, "wrote 7", 0),
            (9, "wrote 8", 0),
            (20, "wrote 9", 20),
            (5, "shows 6", 25),
            (5, "shows 8", 30),
            (50, "", 30),
            (20, "", 0),
            (0, "wrote 10", 0),
            (15, "listed", 0),
            (15, "", 0),
        ] {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            match happens.split_once(' ') {
                Some(("wrote", version)) => watch.wrote(version),
                Some((_, version)) => watch.shows(version),
                None if happens == "listed" => watch.listed(),
                None => {}
            }
            let delay = watch.delay(Instant::now()).map_or(0, |(delay, _)| delay.as_secs());
            assert_eq!(delay, expected, "{seconds} s later: {happens}");
        }
    }
}
