//! Decides which actor reconciles next.
//!
//! Every reconcile needs a slot. A reconcile that begins work, after a change or a timer, first needs a place, and the
//! actor may keep that while the work is unfinished. There are half as many places as slots, and up to three times that
//! number while work is finished quickly. Heavy work counts several times against the share of its flow. A [`FairQueue`] divides each of
//! them among the flows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actix::{Message, Recipient};
use fair_queue::{Entry, FairQueue};
use tokio::time::Instant;

use crate::bookkeeping::Load;

/// Work that is finished within this time has waited for the network rather than for a busy server. Heavy work may take
/// half as long again for each further unit of its weight.
const QUICK: Duration = Duration::from_millis(500);

/// How long the actors that wait for places hold back for a small change, which then finds the servers less busy.
const GIVE_WAY: Duration = Duration::from_secs(1);
/// They do so only once in this time, so that frequent small changes cannot slow a large one down by much.
const GIVE_WAY_EVERY: Duration = Duration::from_secs(6);

/// How far the work with a place has come.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Progress {
    /// It is in its first reconcile. Much work ends there without a request, so its time says nothing about the servers.
    Begun,
    /// It needs further reconciles.
    Continued,
    Failed,
}

/// Returns the number of places beyond the `usual` ones, after work of this `weight` has held a place for `time`.
///
/// They are lost faster than they are gained, because the work that has begun meanwhile slows down every other change.
fn extra_places(extra: usize, usual: usize, progress: Progress, weight: u16, time: Duration) -> usize {
    let is_quick = time <= QUICK * (u32::from(weight) + 1) / 2;
    match progress {
        Progress::Begun if is_quick => extra,
        Progress::Continued if is_quick => (extra + 1).min(usual.saturating_mul(2)),
        _ => extra.saturating_sub(3),
    }
}

/// Why an actor begins work. `None` stands for a step of work that has begun already.
pub(crate) type Cause = Option<Arc<str>>;

/// The actors that share a queue.
#[derive(Clone, Debug)]
pub(crate) struct Flow {
    pub namespace: Arc<str>,
    pub kind: &'static str,
    pub cause: Cause,
}

/// A level of the queues.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Group {
    Namespace(Arc<str>),
    Work(&'static str, Cause),
}

impl Flow {
    fn groups(&self) -> [Group; 2] {
        [Group::Namespace(self.namespace.clone()), Group::Work(self.kind, self.cause.clone())]
    }

    fn of(groups: &[Group]) -> Self {
        let [Group::Namespace(namespace), Group::Work(kind, cause)] = groups else {
            unreachable!("all entries have the groups of a flow")
        };
        Self { namespace: namespace.clone(), kind, cause: cause.clone() }
    }
}

/// The position of an actor that waits for a place.
#[derive(Clone, Debug)]
pub(crate) struct Position {
    cause: Arc<str>,
    number: u64,
}

impl Position {
    pub fn cause(&self) -> Arc<str> {
        self.cause.clone()
    }
}

/// Gives an actor the permit to reconcile.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Granted(pub Permit);

/// An actor in a queue.
pub(crate) enum Waiter {
    Running(Recipient<Granted>),
    /// Starts the actor when it is next. Returns `None` during shutdown.
    Unstarted(Box<dyn FnOnce() -> Option<Recipient<Granted>> + Send>),
}

impl Waiter {
    /// Sends `permit` to the actor, or returns it if the actor has ended.
    fn grant(self, permit: Permit) -> Result<(), Box<Permit>> {
        let actor = match self {
            Self::Running(actor) => Some(actor),
            Self::Unstarted(start) => start(),
        };
        let Some(actor) = actor else { return Err(permit.into()) };
        actor.try_send(Granted(permit)).map_err(|error| error.into_inner().0.into())
    }
}

/// The state of the limit for concurrent reconciles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LimiterState {
    /// Maximum number of concurrent reconciles; 0 means no limit.
    pub limit: usize,
    /// Reconciles in progress.
    pub running: usize,
    /// Actors that wait for a permit, by kind.
    pub queued: BTreeMap<&'static str, usize>,
    /// How many of them wait because of the limit. The others are of kinds that are not open yet.
    pub limited: usize,
    /// Always 0, because messages do not count against the limit.
    pub backlog: usize,
    /// Always `None`, because the limit does not depend on the latency of writes.
    pub window: Option<usize>,
}

/// The queues for places and slots.
pub(crate) struct Limiter {
    /// 0 means no limit.
    limit: usize,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    is_closed: bool,
    /// Whether all actors stay in their queues.
    is_paused: bool,
    /// The kinds that may reconcile.
    open: BTreeSet<&'static str>,
    /// The actors of all other kinds.
    unopened: BTreeMap<&'static str, FairQueue<Group, Waiter>>,
    places: FairQueue<Group, Waiter>,
    /// Actors with a cause hold a place while they wait here.
    slots: FairQueue<Group, Waiter>,
    /// The number of actors in all queues, by kind.
    queued: BTreeMap<&'static str, usize>,
    last_number: u64,
    /// See [`extra_places`].
    extra_places: usize,
    /// When the actors that wait for places last began to hold back.
    gave_way_at: Option<Instant>,
}

impl State {
    /// Returns the queue in which an actor of `flow` waits first.
    fn queue(&mut self, flow: &Flow) -> &mut FairQueue<Group, Waiter> {
        match flow.cause {
            _ if !self.open.contains(flow.kind) => self.unopened.entry(flow.kind).or_default(),
            Some(_) => &mut self.places,
            None => &mut self.slots,
        }
    }

    fn push(&mut self, flow: &Flow, actor: Waiter) -> Option<Position> {
        self.last_number += 1;
        let number = self.last_number;
        self.queue(flow).insert(&flow.groups(), number, actor);
        flow.cause.clone().map(|cause| Position { cause, number })
    }
}

impl Limiter {
    /// Creates a limiter that admits no kind yet.
    pub fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self { limit, state: Mutex::default() })
    }

    fn slots(&self) -> usize {
        if self.limit == 0 { usize::MAX } else { self.limit }
    }

    fn usual_places(&self) -> usize {
        self.slots().div_ceil(2)
    }

    /// Returns a permit if an actor of `flow` does not have to wait.
    pub fn try_enter(self: &Arc<Self>, flow: &Flow) -> Option<Permit> {
        let (mut state, groups) = (self.lock(), flow.groups());
        if state.is_closed
            || state.is_paused
            || !state.open.contains(flow.kind)
            || !state.slots.try_take(&groups, self.slots())
        {
            return None;
        }
        let places = self.usual_places() + state.extra_places;
        if flow.cause.is_some() && !state.places.try_take(&groups, places) {
            state.slots.release(&groups);
            return None;
        }
        Some(self.permit(flow.clone()))
    }

    /// Queues an actor, which gets [`Granted`] later. Call [`Self::hand_out`] afterwards.
    pub fn enqueue(&self, flow: &Flow, actor: Waiter) -> Option<Position> {
        let mut state = self.lock();
        if state.is_closed {
            return None;
        }
        *state.queued.entry(flow.kind).or_default() += 1;
        state.push(flow, actor)
    }

    /// Moves an actor that waits for a place to `flow`, if it would be next much sooner there. The cause of `flow` wakes so
    /// many `others` of its kind. Returns its position. Call [`Self::hand_out`] afterwards.
    pub fn transfer(&self, position: Position, flow: &Flow, others: usize) -> Option<Position> {
        let old = Flow { cause: Some(position.cause.clone()), ..flow.clone() };
        let mut state = self.lock();
        let queue = state.queue(&old);
        // If any shorter queue were enough, two causes could move an actor back and forth forever.
        // Without the `others`, each further large change would split the queue, and a small one would wait for all parts.
        let ahead = queue.len_of(&flow.groups()).max(others);
        if flow.cause.is_some() && ahead.saturating_mul(2) >= queue.len_of(&old.groups()) {
            return Some(position);
        }
        let actor = queue.remove(&old.groups(), position.number)?;
        state.push(flow, actor)
    }

    /// Admits actors of these kinds, all at the same moment.
    pub fn open(self: &Arc<Self>, kinds: impl IntoIterator<Item = &'static str>) {
        // The iterator may use the limiter.
        let kinds: Vec<_> = kinds.into_iter().collect();
        let mut state = self.lock();
        for kind in kinds {
            state.open.insert(kind);
            let mut waiting = state.unopened.remove(kind).unwrap_or_default();
            while let Some(Entry { flow, number, value }) = waiting.pop() {
                state.queue(&Flow::of(&flow)).insert(&flow, number, value);
            }
        }
        drop(state);
        self.hand_out();
    }

    /// Keeps all actors in their queues, or lets them go on.
    pub fn pause(self: &Arc<Self>, is_paused: bool) {
        self.lock().is_paused = is_paused;
        self.hand_out();
    }

    /// Returns whether actors of this kind are admitted.
    pub fn is_open(&self, kind: &str) -> bool {
        self.lock().open.contains(kind)
    }

    /// Admits no more actors. Returns the number of running reconciles.
    pub fn close(&self) -> usize {
        let mut state = self.lock();
        state.is_closed = true;
        state.queued.clear();
        // A queued recipient keeps its actor alive. It is dropped after the lock.
        let unopened = std::mem::take(&mut state.unopened);
        let queued: Vec<_> =
            std::iter::from_fn(|| state.places.pop().or_else(|| state.slots.pop())).collect();
        let running = state.slots.held();
        drop(state);
        drop((unopened, queued));
        running
    }

    /// Returns the limit, and how much of it is in use.
    pub fn state(&self) -> LimiterState {
        let state = self.lock();
        LimiterState {
            limit: self.limit,
            running: state.slots.held(),
            queued: state.queued.clone().into_iter().filter(|(_, count)| *count > 0).collect(),
            limited: state.places.len() + state.slots.len(),
            ..LimiterState::default()
        }
    }

    /// Returns the number of running reconciles.
    pub fn running(&self) -> usize {
        self.lock().slots.held()
    }

    /// Returns the number of reconciles that are running, or will run without another [`Self::open`].
    pub fn busy(&self) -> usize {
        let state = self.lock();
        state.slots.held() + state.places.len() + state.slots.len()
    }

    /// Returns what actors are waiting for.
    pub fn load(&self) -> Load {
        let state = self.lock();
        match (state.places.is_empty(), state.slots.is_empty()) {
            (false, _) => Load::Work,
            (true, false) => Load::Steps,
            (true, true) => Load::Low,
        }
    }

    /// Returns whether actors of `flow` are waiting to begin work.
    pub fn is_crowded(&self, flow: &Flow) -> bool {
        self.lock().places.len_of(&flow.groups()) > 0
    }

    /// Returns whether actors in the namespace of `flow` are waiting for slots.
    pub fn has_backlog(&self, flow: &Flow) -> bool {
        self.lock().slots.len_of(&flow.groups()[..1]) > 0
    }

    /// Lets fewer of the waiting actors begin for a moment, because the work of a small change is under way.
    pub fn give_way(&self) {
        let mut state = self.lock();
        if !state.places.is_empty() && state.gave_way_at.is_none_or(|at| at.elapsed() >= GIVE_WAY_EVERY) {
            state.gave_way_at = Some(Instant::now());
        }
    }

    /// Gives free places and slots to the next actors. It may start actors, so the directory must not be locked.
    pub fn hand_out(self: &Arc<Self>) {
        loop {
            let mut state = self.lock();
            if state.is_paused {
                return;
            }
            let places = match state.gave_way_at {
                Some(at) if at.elapsed() < GIVE_WAY => self.usual_places().div_ceil(3),
                _ => self.usual_places() + state.extra_places,
            };
            while let Some(Entry { flow, number, value }) = state.places.take_next(places) {
                state.slots.insert(&flow, number, value);
            }
            let Some(next) = state.slots.take_next(self.slots()) else { return };
            let flow = Flow::of(&next.flow);
            state.queued.entry(flow.kind).and_modify(|count| *count -= 1);
            drop(state);
            if let Err(mut permit) = next.value.grant(self.permit(flow)) {
                // The actor has ended. Dropping the permit here would recurse for every such actor.
                permit.slot.release();
                permit.place.as_mut().map(Held::release);
            }
        }
    }

    /// Creates the permit for a slot that `flow` has taken, and for its place.
    fn permit(self: &Arc<Self>, flow: Flow) -> Permit {
        let since = Instant::now();
        let (progress, limiter) = (Progress::Begun, Some(self));
        let held = |queue, flow| Held { flow, queue, since, progress, weight: 1, limiter: limiter.cloned() };
        let place = flow.cause.is_some().then(|| held(Queue::Places, flow.clone()));
        Permit { slot: held(Queue::Slots, flow), place }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The permission to run one reconcile.
pub(crate) struct Permit {
    pub slot: Held,
    /// The place, if the reconcile begins work.
    pub place: Option<Held>,
}

#[derive(Clone, Copy)]
enum Queue {
    Places,
    Slots,
}

/// A place or a slot. Dropping it lets the next actor start, which locks the directory.
pub(crate) struct Held {
    pub flow: Flow,
    /// Only matters for a place.
    pub progress: Progress,
    /// The highest weight that the work with a place has had.
    weight: u16,
    since: Instant,
    queue: Queue,
    /// `None` once it is released.
    limiter: Option<Arc<Limiter>>,
}

impl Held {
    /// Notes the `weight` of the work with this place. The next work of its flow is expected to be as heavy.
    pub fn weigh(&mut self, weight: u16) {
        self.weight = self.weight.max(weight);
        if let Some(limiter) = &self.limiter {
            limiter.lock().places.weigh(&self.flow.groups(), self.weight.into());
        }
    }

    /// Releases it without starting the next actor. Returns the limiter the first time.
    fn release(&mut self) -> Option<Arc<Limiter>> {
        let limiter = self.limiter.take()?;
        let mut state = limiter.lock();
        match self.queue {
            Queue::Slots => state.slots.release(&self.flow.groups()),
            Queue::Places => {
                state.places.release(&self.flow.groups());
                // The servers may be busy by the time of the next change.
                let is_idle = state.places.held() == 0 && state.places.is_empty();
                let (usual, time) = (limiter.usual_places(), self.since.elapsed());
                let extra = extra_places(state.extra_places, usual, self.progress, self.weight, time);
                state.extra_places = if is_idle { 0 } else { extra };
            }
        }
        drop(state);
        Some(limiter)
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        if let Some(limiter) = self.release() {
            limiter.hand_out();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quick_work_gains_a_place_and_slow_or_failed_work_loses_three() {
        use Progress::{Begun, Continued, Failed};
        for (extra, progress, weight, milliseconds, expected) in [
            (0, Continued, 1, 500, 1),
            (50, Continued, 1, 10, 50),
            (50, Continued, 1, 501, 47),
            (2, Continued, 1, 1_000, 0),
            (10, Continued, 7, 2_000, 11),
            (10, Continued, 7, 2_001, 7),
            (10, Begun, 1, 1, 10),
            (10, Begun, 1, 1_000, 7),
            (10, Failed, 1, 1, 7),
        ] {
            let time = Duration::from_millis(milliseconds);
            let found = extra_places(extra, 25, progress, weight, time);
            assert_eq!(found, expected, "{extra} {progress:?} {weight} {time:?}");
        }
    }
}
