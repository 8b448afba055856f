//! Limits how many reconciles run at the same time, and decides which actor is next.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use actix::prelude::SendError;
use actix::{Message, Recipient};

/// Gives an actor the permit to reconcile.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Granted(pub Permit);

/// Limits concurrent reconciles to `limit`. The kind with the shortest queue is served first, and a fifth of the limit is
/// reserved for kinds without a running reconcile. So ten thousand actors of one kind do not delay the single actor of
/// another, and the work that they trigger for other kinds is finished before they trigger more.
#[derive(Debug)]
pub(crate) struct Limiter {
    state: Mutex<State>,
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
}

#[derive(Debug)]
struct State {
    /// 0 means no limit.
    limit: usize,
    /// Reconciles in progress, by kind.
    running: BTreeMap<&'static str, usize>,
    is_closed: bool,
    /// The kinds that may reconcile.
    open: BTreeSet<&'static str>,
    queues: BTreeMap<&'static str, Queue>,
    /// How many were served since the last time that the longest queue was next.
    since_longest: u32,
}

/// The waiting actors of one kind. Actors that have reconciled since their last start are served first, so that begun work
/// ends soon.
#[derive(Debug, Default)]
struct Queue {
    begun: VecDeque<Recipient<Granted>>,
    new: VecDeque<Recipient<Granted>>,
    /// How many were served since the last new one.
    since_new: u32,
}

/// After this many permits for others, the longest queue is served, and within a kind a new actor. So nothing waits
/// forever.
const TURN_AFTER: u32 = 32;

impl Queue {
    fn len(&self) -> usize {
        self.begun.len() + self.new.len()
    }

    fn pop(&mut self) -> Option<Recipient<Granted>> {
        let is_new = !self.new.is_empty() && (self.begun.is_empty() || self.since_new >= TURN_AFTER);
        self.since_new = if is_new { 0 } else { self.since_new + 1 };
        if is_new { self.new.pop_front() } else { self.begun.pop_front() }
    }
}

impl Limiter {
    /// Creates a limiter that admits no kind yet.
    pub fn new(limit: usize) -> Arc<Self> {
        let (running, open, queues) = (BTreeMap::new(), BTreeSet::new(), BTreeMap::new());
        let state = State { limit, running, is_closed: false, open, queues, since_longest: 0 };
        Arc::new(Self { state: Mutex::new(state) })
    }

    /// Returns a permit if one is free. Otherwise the actor is queued and gets [`Granted`] later. `is_new`: it has not
    /// reconciled yet.
    pub fn enter(
        self: &Arc<Self>,
        kind: &'static str,
        is_new: bool,
        actor: impl FnOnce() -> Recipient<Granted>,
    ) -> Option<Permit> {
        let mut state = self.lock();
        // While an actor of this kind is queued, no permit is free for it: a returned permit is passed on at once.
        if state.may_start(kind) {
            return Some(Permit::new(self, &mut state, kind));
        }
        let queue = state.queues.entry(kind).or_default();
        if is_new { &mut queue.new } else { &mut queue.begun }.push_back(actor());
        None
    }

    /// Admits actors of these kinds.
    pub fn open(self: &Arc<Self>, kinds: impl IntoIterator<Item = &'static str>) {
        self.lock().open.extend(kinds);
        self.hand_out();
    }

    /// Admits no more actors. Returns the number of running reconciles.
    pub fn close(&self) -> usize {
        let mut state = self.lock();
        state.is_closed = true;
        let queued = std::mem::take(&mut state.queues);
        let running = state.running();
        drop(state);
        // A queued recipient keeps its actor alive.
        drop(queued);
        running
    }

    /// Returns the limit, and how much of it is in use.
    pub fn state(&self) -> LimiterState {
        let state = self.lock();
        let queued = state.queues.iter().map(|(kind, queue)| (*kind, queue.len())).collect();
        LimiterState { limit: state.limit, running: state.running(), queued, limited: state.limited() }
    }

    /// Returns the number of running reconciles.
    pub fn running(&self) -> usize {
        self.lock().running()
    }

    /// Returns the number of reconciles that are running, or will run without another [`Self::open`].
    pub fn busy(&self) -> usize {
        let state = self.lock();
        state.running() + state.limited()
    }

    /// Gives free permits to the next actors in the queue.
    fn hand_out(self: &Arc<Self>) {
        loop {
            let next = {
                let mut state = self.lock();
                state.next().map(|(kind, actor)| (actor, Permit::new(self, &mut state, kind)))
            };
            let Some((actor, permit)) = next else { return };
            if let Err(SendError::Full(Granted(permit)) | SendError::Closed(Granted(permit))) =
                actor.try_send(Granted(permit))
            {
                // The actor has ended. Dropping the permit here would recurse for every such actor.
                permit.return_quietly();
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn running(&self) -> usize {
        self.running.values().sum()
    }

    /// Returns the number of queued actors whose kind may reconcile.
    fn limited(&self) -> usize {
        let open = self.queues.iter().filter(|(kind, _)| self.open.contains(*kind));
        open.map(|(_, queue)| queue.len()).sum()
    }

    fn may_start(&self, kind: &str) -> bool {
        let is_idle = self.running.get(kind).is_none_or(|running| *running == 0);
        let reserved = if is_idle { 0 } else { self.limit / 5 };
        let is_free = self.limit == 0 || self.running() < self.limit - reserved;
        !self.is_closed && self.open.contains(kind) && is_free
    }

    /// Removes the next actor of a kind that may start, usually from the shortest queue.
    fn next(&mut self) -> Option<(&'static str, Recipient<Granted>)> {
        let ready = self.queues.iter().filter(|(kind, _)| self.may_start(kind));
        let ready = ready.map(|(kind, queue)| (queue.len(), *kind));
        let is_turn = self.since_longest >= TURN_AFTER;
        let (_, kind) = if is_turn { ready.max() } else { ready.min() }?;
        self.since_longest = if is_turn { 0 } else { self.since_longest + 1 };
        let queue = self.queues.get_mut(kind)?;
        let actor = queue.pop();
        if queue.len() == 0 {
            self.queues.remove(kind);
        }
        actor.map(|actor| (kind, actor))
    }

    fn ended(&mut self, kind: &'static str) {
        if let Some(running) = self.running.get_mut(kind) {
            *running -= 1;
        }
    }
}

/// The permission to run one reconcile. Dropping it lets the next actor start.
#[derive(Debug)]
pub(crate) struct Permit {
    kind: &'static str,
    /// `None` once the permit is returned.
    limiter: Option<Arc<Limiter>>,
}

impl Permit {
    fn new(limiter: &Arc<Limiter>, state: &mut State, kind: &'static str) -> Self {
        *state.running.entry(kind).or_default() += 1;
        Self { kind, limiter: Some(limiter.clone()) }
    }

    /// Returns the permit without starting the next actor.
    fn return_quietly(mut self) {
        if let Some(limiter) = self.limiter.take() {
            limiter.lock().ended(self.kind);
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        if let Some(limiter) = self.limiter.take() {
            limiter.lock().ended(self.kind);
            limiter.hand_out();
        }
    }
}
