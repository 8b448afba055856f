//! The directory: at most one actor for each key. A message or change starts the actor if it does not exist or was
//! passivated. If a change has to wait for a permit, the actor only starts when it is next.
//!
//! The entry of a key is locked while a message is added to the actor's inbox, and while an idle actor removes its
//! entry. This ensures that no message goes to an actor that is about to end.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use actix::Recipient;
use actix_rt::ArbiterHandle;
use dashmap::DashMap;
use dashmap::mapref::entry::Entry;
use dashmap::mapref::one::RefMut;
use thiserror::Error;
use tokio::time::Instant;

use crate::background::{BackgroundLimits, ResourceUse};
use crate::bookkeeping::{ActorStatus, Bookkeeping};
use crate::gauge::StateGauge;
use crate::history::{History, PastReconcile};
use crate::inbox::{ReconcileReason, Snapshot};
use crate::limiter::{Cause, Flow, Granted, Limiter, LimiterState, Position, Waiter};
use crate::spawner::Spawner;
use crate::timers::{Alarm, Timers};

/// The state that all actors of a program share, such as clients and caches.
pub trait Application: Send + Sync + Sized + 'static {
    /// Identifies an object, and thereby its actor.
    type Key: Clone + Ord + Hash + Display + Debug + Send + Sync + 'static;

    /// The names of the metrics.
    const METRICS: MetricNames = MetricNames {
        actors: "actors",
        reconciles: "reconciles_total",
        reconcile_seconds: "reconcile_duration_seconds",
        restarts: "actor_restarts_total",
        wakes: "wakes_total",
    };

    /// Returns the kind of the actor of `key`.
    fn kind(key: &Self::Key) -> &'static str;

    /// Returns the namespace of `key`. The actors of one namespace get at most half of the concurrent reconciles.
    fn namespace(key: &Self::Key) -> Arc<str> {
        let _ = key;
        Arc::default()
    }

    /// Returns the random number generator for the actor of `key`. Seed it with the key to make runs reproducible.
    fn rng(&self, key: &Self::Key) -> fastrand::Rng;

    /// Returns the span in which a reconcile logs. `parent` is the last result of [`Self::trace_parent`] for this actor.
    fn span(key: &Self::Key, reason: ReconcileReason, parent: Option<&str>) -> tracing::Span {
        let _ = parent;
        tracing::info_span!("reconcile", kind = Self::kind(key), object = %key, cause = reason.as_str())
    }

    /// Identifies the current span for a distributed trace, such as in the W3C format `traceparent`. Called whenever an
    /// actor is woken or gets a message, so it must be cheap.
    fn trace_parent() -> Option<Arc<str>> {
        None
    }

    /// Called in the span of a reconcile that has failed.
    fn reconcile_failed(error: &dyn Display) {
        let _ = error;
    }
}

/// The names under which the engine records its metrics.
#[derive(Clone, Copy, Debug)]
pub struct MetricNames {
    /// Gauge of running actors, with labels `kind` and `state`.
    pub actors: &'static str,
    /// Counter of reconciles, with labels `kind` and `result`.
    pub reconciles: &'static str,
    /// Histogram of the duration of reconciles, with label `kind`.
    pub reconcile_seconds: &'static str,
    /// Counter of restarted actors, with label `kind`.
    pub restarts: &'static str,
    /// Counter of changes and timers that woke an actor, with labels `kind` and `cause`.
    pub wakes: &'static str,
}

/// Limits and delays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Maximum number of concurrent reconciles; 0 means no limit.
    pub max_concurrent_reconciles: usize,
    /// Maximum number of concurrent background tasks for each resource.
    pub max_background_tasks: usize,
    /// How long an actor is idle before it is passivated.
    pub passivate_after: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            max_concurrent_reconciles: 50,
            max_background_tasks: 20,
            passivate_after: Duration::from_secs(10),
        }
    }
}

/// Why a message was not delivered. A full inbox is never the reason.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum Undelivered {
    /// [`Actors::new`] did not get the receiver's kind, or all actors have been stopped.
    #[error("no controller of this kind runs here")]
    NotRunning,
    /// Actors of this kind receive messages of another type.
    #[error("actors of this kind do not accept this type of message")]
    WrongType,
}

/// The operations on an actor whose type is not known.
pub(crate) trait Address<K>: Send + Sync {
    /// Makes the actor read its inbox.
    fn notify(&self);
    /// Gives the actor a reason to reconcile, together with so many `others`.
    fn wake(&self, reason: ReconcileReason, cause: Cause, others: usize);
    /// Returns the cause of the last work that a change has begun.
    fn last_change(&self) -> Cause;
    /// Takes the message out of `message`, an `Option` of the actor's message type. Returns whether it is of that type.
    fn receive(&self, from: K, message: &mut dyn Any) -> bool;
    /// Records the version in which the watch shows a changed status.
    fn show_status(&self, version: &str);
    /// Returns the address for its permit.
    fn recipient(&self) -> Recipient<Granted>;
    fn snapshot(&self) -> Snapshot;
}

/// The state that a passivated actor leaves to the next one of its key.
pub(crate) type Remains = Box<dyn Any + Send + Sync>;
type Start<A> = fn(
    &Actors<A>,
    Arc<A>,
    &<A as Application>::Key,
    Option<Remains>,
    Option<Queued>,
) -> Box<dyn Address<<A as Application>::Key>>;

/// A kind of actors: see `Kind::of`.
#[derive(Debug)]
pub struct Kind<A: Application> {
    pub(crate) name: &'static str,
    pub(crate) start: Start<A>,
}

/// The number of independent locks of the directory. [`Actors::for_each`] blocks messages to the actors behind one of them.
const SHARDS: usize = 128;
/// How often the memory of removed entries is released.
const SHRINK_INTERVAL: Duration = Duration::from_secs(5);

enum Place<K> {
    Running(Box<dyn Address<K>>),
    Passivated(Option<Remains>),
    Queued(Box<(Queued, Option<Remains>)>),
}

impl<K> Place<K> {
    /// Returns `None` for a passivated actor.
    fn snapshot(&self) -> Option<Snapshot> {
        match self {
            Self::Running(actor) => Some(actor.snapshot()),
            Self::Queued(queued) => Some(queued.0.snapshot()),
            Self::Passivated(_) => None,
        }
    }

    /// Takes what a new actor starts with. The caller must replace the place.
    fn take(&mut self) -> (Option<Remains>, Option<Queued>) {
        match std::mem::replace(self, Self::Passivated(None)) {
            Self::Running(_) => (None, None),
            Self::Passivated(remains) => (remains, None),
            Self::Queued(queued) => (queued.1, Some(queued.0)),
        }
    }
}

/// An actor that waits for a permit and is not started yet. At the start of a program, every object has one, and a running
/// actor needs several times as much memory.
pub(crate) struct Queued {
    pub reason: ReconcileReason,
    pub trace_parent: Option<Arc<str>>,
    pub position: Option<Position>,
    pub gauge: StateGauge,
    since: Instant,
}

impl Queued {
    pub fn snapshot(&self) -> Snapshot {
        Snapshot { state: "queued", since: self.since, ..Snapshot::default() }
    }
}

/// All actors of an application. Clones share them.
pub struct Actors<A: Application>(Arc<Inner<A>>);

struct Inner<A: Application> {
    app: Weak<A>,
    kinds: BTreeMap<&'static str, Start<A>>,
    places: DashMap<A::Key, Place<A::Key>>,
    is_stopped: AtomicBool,
    timers: Timers<A::Key>,
    limiter: Arc<Limiter>,
    bookkeeping: Bookkeeping<A::Key>,
    background: BackgroundLimits,
    history: History,
    spawner: Spawner,
    arbiters: Vec<ArbiterHandle>,
    passivate_after: Duration,
    first_fault: OnceLock<String>,
}

impl<A: Application> Clone for Actors<A> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<A: Application> Debug for Actors<A> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Actors").field("known", &self.0.places.len()).finish_non_exhaustive()
    }
}

impl<A: Application> Actors<A> {
    /// Creates an empty directory for these kinds. `app` is the application that will contain it, see
    /// [`Arc::new_cyclic`].
    ///
    /// Actors run on `arbiters`, which must not be empty. Nothing is reconciled before [`Self::open`].
    pub fn new(
        app: Weak<A>,
        kinds: impl IntoIterator<Item = Kind<A>>,
        settings: Settings,
        spawner: Spawner,
        arbiters: Vec<ArbiterHandle>,
    ) -> Self {
        Self(Arc::new(Inner {
            app,
            kinds: kinds.into_iter().map(|kind| (kind.name, kind.start)).collect(),
            places: DashMap::with_shard_amount(SHARDS),
            is_stopped: AtomicBool::new(false),
            timers: Timers::default(),
            limiter: Limiter::new(settings.max_concurrent_reconciles),
            bookkeeping: Bookkeeping::default(),
            background: BackgroundLimits::new(settings.max_background_tasks),
            history: History::default(),
            spawner,
            arbiters,
            passivate_after: settings.passivate_after,
            first_fault: OnceLock::new(),
        }))
    }

    /// Wakes actors when their timers expire, or when there is room for their bookkeeping, forever. If it ends, stop the
    /// program, because nothing would be retried.
    pub async fn run_timers(self) {
        tokio::join!(biased; self.ring_alarms(), self.give_turns());
    }

    async fn give_turns(&self) {
        loop {
            for key in self.0.bookkeeping.next_turns(|| self.0.limiter.load()).await {
                self.wake_for(&key, ReconcileReason::Timer, None);
            }
        }
    }

    async fn ring_alarms(&self) {
        let mut shrunk = Instant::now();
        loop {
            for (key, alarm) in self.0.timers.next_due().await {
                match alarm {
                    Alarm::Reconcile => self.wake(&key, ReconcileReason::Timer),
                    Alarm::Passivate => self.offer_passivation(&key),
                }
            }
            if shrunk.elapsed() >= SHRINK_INTERVAL {
                // A map is only copied if half of its size is enough.
                self.0.places.shrink_to_fit();
                self.0.timers.shrink();
                shrunk = Instant::now();
            }
        }
    }

    /// Makes the actor of `key` reconcile. Several calls before the reconcile starts have the same effect as one.
    pub fn wake(&self, key: &A::Key, reason: ReconcileReason) {
        self.wake_for(key, reason, reason.cause());
    }

    /// Like [`Self::wake`], with the cause of the work. Causes take turns, so a change for one actor does not wait for
    /// another change that concerns thousands. `None` stands for a step of work that has begun already.
    pub fn wake_for(&self, key: &A::Key, reason: ReconcileReason, cause: Option<Arc<str>>) {
        self.wake_among(key, reason, cause, 0);
    }

    /// Like [`Self::wake_for`], for all actors that one change affects. An actor that already waits for another change keeps
    /// its position, unless this one is much smaller.
    pub fn wake_all<'k>(
        &self,
        keys: impl Iterator<Item = (&'k A::Key, ReconcileReason)> + Clone,
        cause: Option<&Arc<str>>,
    ) {
        let mut counts = BTreeMap::<_, usize>::new();
        keys.clone().for_each(|(key, _)| *counts.entry(A::kind(key)).or_default() += 1);
        for (key, reason) in keys {
            let others = counts.get(A::kind(key)).map_or(0, |count| count - 1);
            self.wake_among(key, reason, cause.cloned(), others);
        }
    }

    fn wake_among(&self, key: &A::Key, reason: ReconcileReason, cause: Cause, others: usize) {
        Self::count_wake(key, reason);
        // No actor depends on changes of kinds that do not run here.
        let Some(mut place) = self.place(key) else { return };
        match &mut *place {
            Place::Running(actor) => return actor.wake(reason, cause, others),
            Place::Queued(queued) => {
                let Queued { trace_parent, position, .. } = &mut queued.0;
                reason.continue_trace(trace_parent, A::trace_parent);
                let flow = Self::flow(key, cause);
                *position = position.take().and_then(|at| self.0.limiter.transfer(at, &flow, others));
            }
            Place::Passivated(remains) => {
                *place = Place::Queued(Box::new((self.queue(key, reason, cause), remains.take())));
            }
        }
        drop(place);
        self.0.limiter.hand_out();
    }

    /// Returns the cause of the last work that a change has begun for the actor of `key`, unless it is passivated.
    pub fn last_change(&self, key: &A::Key) -> Option<Arc<str>> {
        match &*self.0.places.get(key)? {
            Place::Running(actor) => actor.last_change(),
            Place::Queued(_) | Place::Passivated(_) => None,
        }
    }

    /// Queues the actor of `key` without starting it.
    fn queue(&self, key: &A::Key, reason: ReconcileReason, cause: Cause) -> Queued {
        let (flow, key, actors) = (Self::flow(key, cause), key.clone(), Arc::downgrade(&self.0));
        let start = move || {
            Self(actors.upgrade()?).reach(&key, |actor| {
                // Every actor begins with a notification.
                actor.notify();
                actor.recipient()
            })
        };
        let position = self.0.limiter.enqueue(&flow, Waiter::Unstarted(Box::new(start)));
        let gauge = StateGauge::new(A::METRICS.actors, flow.kind, "queued");
        Queued { reason, trace_parent: A::trace_parent(), position, gauge, since: Instant::now() }
    }

    /// Adds a message to the inbox of the actor of `to`. It replaces an earlier one with the same sender and topic.
    ///
    /// `from` can be a key without an actor, for messages that a task sends.
    ///
    /// # Errors
    /// Fails if no controller of that kind runs here.
    pub fn send<M: Send + 'static>(&self, to: &A::Key, from: A::Key, message: M) -> Result<(), Undelivered> {
        let mut message = Some(message);
        match self.reach(to, |actor| actor.receive(from, &mut message)) {
            None => Err(Undelivered::NotRunning),
            Some(false) => Err(Undelivered::WrongType),
            Some(true) => Ok(()),
        }
    }

    /// Notifies the actor of `key` that the watch shows a changed status, in `version` of the object. The actor
    /// reconciles only if another client has written it.
    pub fn show_status(&self, key: &A::Key, version: &str) {
        let _ = self.reach(key, |actor| actor.show_status(version));
    }

    /// Allows actors of these kinds to reconcile, because everything that they depend on is listed.
    pub fn open(&self, kinds: impl IntoIterator<Item = &'static str>) {
        self.0.limiter.open(kinds);
    }

    /// Lets no reconcile start while `is_paused`. Running ones end as usual, and no wake or message is lost.
    pub fn pause(&self, is_paused: bool) {
        self.0.limiter.pause(is_paused);
    }

    /// Returns whether actors of this kind may reconcile.
    pub fn is_open(&self, kind: &str) -> bool {
        self.0.limiter.is_open(kind)
    }

    /// Prevents further reconciles. Returns how many are still running.
    pub fn close(&self) -> usize {
        self.0.limiter.close()
    }

    /// Stops and removes all actors.
    pub fn stop(&self) {
        self.0.is_stopped.store(true, Ordering::Release);
        self.0.limiter.close();
        self.0.places.clear();
    }

    /// Returns the number of running reconciles.
    pub fn running(&self) -> usize {
        self.0.limiter.running()
    }

    /// Returns the number of reconciles that are running or waiting for a permit, except those of kinds that are not
    /// open yet.
    pub fn busy(&self) -> usize {
        self.0.limiter.busy()
    }

    /// Returns the keys of all actors, including passivated ones that have left a memory, in no particular order. Blocks
    /// messages only as long as it takes to copy some of the keys.
    pub fn known(&self) -> Vec<A::Key> {
        self.0.places.iter().map(|place| place.key().clone()).collect()
    }

    /// Calls `f` with every running or queued actor, in no particular order. Messages to the next few of them have to wait
    /// meanwhile, so `f` must be quick, and must not use this directory.
    pub fn for_each(&self, mut f: impl FnMut(&A::Key, Snapshot)) {
        for place in &self.0.places {
            if let Some(snapshot) = place.snapshot() {
                f(place.key(), snapshot);
            }
        }
    }

    /// Returns a snapshot of the actor of `key`, if it is running or queued.
    pub fn snapshot(&self, key: &A::Key) -> Option<Snapshot> {
        self.0.places.get(key)?.snapshot()
    }

    /// Returns whether the actor of `key` is queued only because of the limit for concurrent reconciles.
    pub fn is_limited(&self, key: &A::Key) -> bool {
        self.snapshot(key).is_some_and(|actor| actor.state == "queued")
            && self.0.limiter.is_open(A::kind(key))
    }

    /// Returns whether the actor of `key` has yet to finish a reconcile with [room](crate::Context::has_room): it is
    /// [limited](Self::is_limited), is reconciling, or has postponed its bookkeeping.
    pub fn is_behind(&self, key: &A::Key) -> bool {
        let is_busy = self.snapshot(key).is_some_and(|actor| matches!(actor.state, "queued" | "running"));
        is_busy && self.0.limiter.is_open(A::kind(key))
            || self.0.bookkeeping.standing(key) != ActorStatus::NothingPostponed
    }

    /// Says that work depends on postponed bookkeeping, so that none is postponed for long during the next `time`.
    pub fn hurry_bookkeeping(&self, time: Duration) {
        self.0.bookkeeping.hurry(time);
    }

    /// Returns the number of actors that have [postponed](crate::Action::postponed) their bookkeeping.
    pub fn postponed(&self) -> usize {
        self.0.bookkeeping.len()
    }

    /// Returns the last reconciles of `key`, the latest first: up to 16, and fewer if many actors are busy. They survive
    /// the passivation and restart of the actor.
    pub fn history(&self, key: &A::Key) -> Vec<PastReconcile> {
        self.0.history.of(key)
    }

    /// Returns the state of the limit for concurrent reconciles.
    pub fn limiter_state(&self) -> LimiterState {
        self.0.limiter.state()
    }

    /// Returns how many background tasks use `resource`.
    pub fn resource_use(&self, resource: &str) -> ResourceUse {
        self.0.background.resource_use(resource)
    }

    /// Returns the keys of all running and queued actors, sorted.
    pub fn keys(&self) -> Vec<A::Key> {
        let running = self.0.places.iter().filter(|place| !matches!(place.value(), Place::Passivated(_)));
        let mut keys: Vec<_> = running.map(|place| place.key().clone()).collect();
        keys.sort();
        keys
    }

    /// Returns when the actor of `key` reconciles again even if nothing changes.
    pub fn next_timer(&self, key: &A::Key) -> Option<Instant> {
        self.0.timers.reconcile_at(key)
    }

    /// Returns the first panic or other bug that was caught. Tests have to check this, because the actor continues
    /// after it.
    pub fn first_fault(&self) -> Option<&str> {
        self.0.first_fault.get().map(String::as_str)
    }

    /// Finds or starts the actor of `key`, and calls `with` while its entry is locked. Returns `None` if its kind does
    /// not run.
    fn reach<T>(&self, key: &A::Key, with: impl FnOnce(&dyn Address<A::Key>) -> T) -> Option<T> {
        self.started(key, &mut *self.place(key)?).map(with)
    }

    /// Locks the entry of `key`, which is created if necessary. Returns `None` if its kind does not run.
    fn place(&self, key: &A::Key) -> Option<RefMut<'_, A::Key, Place<A::Key>>> {
        let entry = self.0.places.entry(key.clone());
        let runs = self.0.kinds.contains_key(A::kind(key)) && !self.0.is_stopped.load(Ordering::Acquire);
        runs.then(|| entry.or_insert(Place::Passivated(None)))
    }

    /// Returns the actor in `place`, which is started if necessary.
    fn started<'p>(&self, key: &A::Key, place: &'p mut Place<A::Key>) -> Option<&'p dyn Address<A::Key>> {
        if let Place::Running(actor) = place {
            return Some(&**actor);
        }
        let (start, app) = (self.0.kinds.get(A::kind(key))?, self.0.app.upgrade()?);
        let (remains, queued) = place.take();
        *place = Place::Running(start(self, app, key, remains, queued));
        self.started(key, place)
    }

    /// Asks the actor of `key` whether it can be passivated. If not, it is asked again later.
    fn offer_passivation(&self, key: &A::Key) {
        if let Some(place) = self.0.places.get(key)
            && let Place::Running(actor) = place.value()
        {
            self.postpone_passivation(key);
            actor.notify();
        }
    }

    /// Schedules the next check whether the actor of `key` can be passivated.
    pub(crate) fn postpone_passivation(&self, key: &A::Key) {
        self.check_idle_at(key, Instant::now() + self.0.passivate_after);
    }

    /// Notifies the actor of `key` at this time, so that it checks whether it is idle.
    pub(crate) fn check_idle_at(&self, key: &A::Key, at: Instant) {
        self.0.timers.set(key, Alarm::Passivate, Some(at));
    }

    pub(crate) fn flow(key: &A::Key, cause: Cause) -> Flow {
        Flow { namespace: A::namespace(key), kind: A::kind(key), cause }
    }

    /// Removes the entry of `key`. `leave` is called while the entry is locked. If it returns `None`, the actor stays.
    /// `Some(None)` leaves no state to the next actor of this key.
    pub(crate) fn passivate(&self, key: &A::Key, leave: impl FnOnce() -> Option<Option<Remains>>) {
        let Entry::Occupied(mut occupied) = self.0.places.entry(key.clone()) else { return };
        let Some(remains) = leave() else { return };
        // This must happen under the lock, because the next actor of this key sets the timer again.
        self.0.timers.set(key, Alarm::Passivate, None);
        // Dropping its address ends the actor.
        drop(match remains {
            None => occupied.remove(),
            remains => occupied.insert(Place::Passivated(remains)),
        });
    }

    pub(crate) fn set_timer(&self, key: &A::Key, at: Option<Instant>) {
        self.0.timers.set(key, Alarm::Reconcile, at);
    }

    pub(crate) fn count_wake(key: &A::Key, reason: ReconcileReason) {
        metrics::counter!(A::METRICS.wakes, "kind" => A::kind(key), "cause" => reason.as_str()).increment(1);
    }

    pub(crate) fn note_fault(&self, key: &A::Key, fault: &dyn Display) {
        // Later faults may be consequences of the first.
        let _ = self.0.first_fault.set(format!("{key}: {fault}"));
    }

    pub(crate) fn limiter(&self) -> &Arc<Limiter> {
        &self.0.limiter
    }

    pub(crate) fn bookkeeping(&self) -> &Bookkeeping<A::Key> {
        &self.0.bookkeeping
    }

    pub(crate) fn background(&self) -> &BackgroundLimits {
        &self.0.background
    }

    pub(crate) fn record(&self, key: &A::Key, past: PastReconcile) {
        self.0.history.add(key, past);
    }

    pub(crate) fn spawner(&self) -> &Spawner {
        &self.0.spawner
    }

    pub(crate) fn passivate_after(&self) -> Duration {
        self.0.passivate_after
    }

    /// Returns the arbiter for the actor of `key`, which is always the same one.
    pub(crate) fn arbiter(&self, key: &A::Key) -> &ArbiterHandle {
        // This hasher yields the same values in every run.
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let number = hasher.finish() % self.0.arbiters.len() as u64;
        &self.0.arbiters[usize::try_from(number).unwrap_or_default()]
    }
}
