//! Limits how many reconciles run at the same time, and decides which actor is next.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use actix::{Message, Recipient};

/// Gives an actor the permit to reconcile.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Granted(pub Permit);

/// An entry of a queue.
enum Waiter {
    Running(Recipient<Granted>),
    /// Starts the actor when it is next. Returns `None` during shutdown.
    Unstarted(Box<dyn FnOnce() -> Option<Recipient<Granted>> + Send>),
}

impl Waiter {
    /// Sends `permit` to the actor, or returns it if the actor has ended.
    fn grant(self, permit: Permit) -> Result<(), Permit> {
        let actor = match self {
            Self::Running(actor) => Some(actor),
            Self::Unstarted(start) => start(),
        };
        let Some(actor) = actor else { return Err(permit) };
        actor.try_send(Granted(permit)).map_err(|error| error.into_inner().0)
    }
}

/// Limits concurrent reconciles to `limit`. The kind with the shortest queue is usually next, and a fifth of the limit is
/// reserved for kinds without a running reconcile. So ten thousand actors of one kind do not delay the single actor of
/// another, and the work that they trigger for other kinds is finished before they trigger more.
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

struct State {
    /// 0 means no limit.
    limit: usize,
    /// Reconciles in progress, by kind.
    running: BTreeMap<&'static str, usize>,
    is_closed: bool,
    /// The kinds that may reconcile.
    open: BTreeSet<&'static str>,
    queues: BTreeMap<&'static str, Queue>,
    /// How many were served since the last turn.
    since_turn: u32,
    /// The kind that had the last turn.
    last_turn: &'static str,
    /// The last ticket that was issued.
    last_ticket: Ticket,
}

/// The place of a new actor in its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket(u64);

/// The waiting actors of one kind. Actors that continue begun work are served first, so that it ends soon.
#[derive(Default)]
struct Queue {
    begun: VecDeque<Waiter>,
    new: BTreeMap<Ticket, Waiter>,
    /// How many were served since the last new one.
    since_new: u32,
}

/// After this many permits for others, it is the turn of the next kind in the alphabet, and within a kind of a new actor.
/// So nothing waits forever.
const TURN_AFTER: u32 = 32;

impl Queue {
    fn len(&self) -> usize {
        self.begun.len() + self.new.len()
    }

    /// Returns the length that decides which kind is next. Begun work does not wait longer because of the new actors
    /// behind it.
    fn urgent_len(&self) -> usize {
        if self.begun.is_empty() { self.new.len() } else { self.begun.len() }
    }

    fn pop(&mut self) -> Option<Waiter> {
        let is_new = !self.new.is_empty() && (self.begun.is_empty() || self.since_new >= TURN_AFTER);
        self.since_new = if is_new { 0 } else { self.since_new + 1 };
        if is_new { self.new.pop_first().map(|(_, actor)| actor) } else { self.begun.pop_front() }
    }
}

impl Limiter {
    /// Creates a limiter that admits no kind yet.
    pub fn new(limit: usize) -> Arc<Self> {
        let (running, open, queues) = (BTreeMap::new(), BTreeSet::new(), BTreeMap::new());
        let state = State {
            limit,
            running,
            is_closed: false,
            open,
            queues,
            since_turn: 0,
            last_turn: "",
            last_ticket: Ticket(0),
        };
        Arc::new(Self { state: Mutex::new(state) })
    }

    /// Returns a permit if one is free. Otherwise the actor is queued and gets [`Granted`] later. `is_new`: it
    /// begins new work, and gets a ticket for [`Self::promote`].
    pub fn enter(
        self: &Arc<Self>,
        kind: &'static str,
        is_new: bool,
        actor: impl FnOnce() -> Recipient<Granted>,
    ) -> Result<Permit, Option<Ticket>> {
        let mut state = self.lock();
        // While an actor of this kind is queued, no permit is free for it: a returned permit is passed on at once.
        if state.may_start(kind) {
            return Ok(Permit::new(self, &mut state, kind));
        }
        let actor = Waiter::Running(actor());
        if is_new {
            return Err(Some(state.push_new(kind, actor)));
        }
        state.queues.entry(kind).or_default().begun.push_back(actor);
        Err(None)
    }

    /// Queues an actor that does not run yet, unless a permit is free. `start` is called when the actor is next.
    pub fn queue_unstarted(
        &self,
        kind: &'static str,
        start: impl FnOnce() -> Option<Recipient<Granted>> + Send + 'static,
    ) -> Option<Ticket> {
        let mut state = self.lock();
        let has_to_wait = !state.is_closed && !state.may_start(kind);
        has_to_wait.then(|| state.push_new(kind, Waiter::Unstarted(Box::new(start))))
    }

    /// Moves a new actor to the actors that continue begun work, if it is still queued.
    pub fn promote(&self, kind: &str, ticket: Ticket) {
        if let Some(queue) = self.lock().queues.get_mut(kind) {
            queue.begun.extend(queue.new.remove(&ticket));
        }
    }

    /// Admits actors of these kinds.
    pub fn open(self: &Arc<Self>, kinds: impl IntoIterator<Item = &'static str>) {
        self.lock().open.extend(kinds);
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
            if let Err(permit) = actor.grant(permit) {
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
    fn push_new(&mut self, kind: &'static str, actor: Waiter) -> Ticket {
        self.last_ticket.0 += 1;
        self.queues.entry(kind).or_default().new.insert(self.last_ticket, actor);
        self.last_ticket
    }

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
    fn next(&mut self) -> Option<(&'static str, Waiter)> {
        let ready = self.queues.iter().filter(|(kind, _)| self.may_start(kind));
        let is_turn = self.since_turn >= TURN_AFTER;
        let (&kind, _) = if is_turn {
            ready.min_by_key(|(kind, _)| **kind <= self.last_turn)
        } else {
            ready.min_by_key(|(_, queue)| queue.urgent_len())
        }?;
        (self.since_turn, self.last_turn) =
            if is_turn { (0, kind) } else { (self.since_turn + 1, self.last_turn) };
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

/// The permission to run one reconcile. Dropping it lets the next actor start, which locks the directory.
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
