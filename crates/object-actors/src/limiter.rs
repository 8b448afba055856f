//! Limits how many reconciles run at the same time, and decides which actor is next.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actix::{Message, Recipient};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::inbox::Backlog;
use crate::window::Window;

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
    /// Notified when the window may hold actors back.
    held_back: Notify,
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
    /// Messages that count against the limit for long queues of new actors.
    pub backlog: usize,
    /// The number of running reconciles at which long queues of new actors wait. It follows the latency of writes, and is
    /// `None` without recent writes.
    pub window: Option<usize>,
}

struct State {
    /// 0 means no limit.
    limit: usize,
    /// Reconciles in progress, by kind.
    running: BTreeMap<&'static str, usize>,
    /// Their number by the time of their start.
    started: BTreeMap<Instant, usize>,
    backlog: Backlog,
    window: Window,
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
    /// When the last new one was served.
    last_new: Option<Instant>,
}

/// After this many permits for others, it is the turn of the next kind in the alphabet, and within a kind of a new actor.
/// So nothing waits forever.
const TURN_AFTER: u32 = 32;
/// After this time, the next new actor of a kind may begin even if the window is full.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// How often to check whether a full window has room again, if no reconcile ends.
const WINDOW_CHECK: Duration = Duration::from_millis(50);

impl Queue {
    fn len(&self) -> usize {
        self.begun.len() + self.new.len()
    }

    /// Returns the length that decides which kind is next. Begun work does not wait longer because of the new actors
    /// behind it.
    fn urgent_len(&self) -> usize {
        if self.begun.is_empty() { self.new.len() } else { self.begun.len() }
    }

    fn pop(&mut self, may_begin: bool) -> Option<Waiter> {
        let is_new = may_begin && (self.begun.is_empty() || self.since_new >= TURN_AFTER);
        self.since_new = if is_new { 0 } else { self.since_new.saturating_add(1) };
        self.last_new = is_new.then(Instant::now).or(self.last_new);
        if is_new { self.new.pop_first().map(|(_, actor)| actor) } else { self.begun.pop_front() }
    }
}

/// Returns whether the `queued` new actors of a kind wait although a permit is free.
///
/// For a long queue, the `messages` in all inboxes count against the limit. Otherwise thousands of actors would begin, only
/// to wait in the inbox of an actor that they share. A fifth of the limit stays in use, even if an inbox is slow.
fn is_held_back(limit: usize, running: usize, messages: usize, queued: usize) -> bool {
    is_long(limit, queued) && running > limit / 5 && running + messages >= limit
}

/// Returns whether the `queued` new actors of a kind wait because the server is busy. `pause` is the time since the last
/// of them began.
fn is_window_full(
    limit: usize,
    running: usize,
    window: Option<usize>,
    queued: usize,
    pause: Duration,
) -> bool {
    is_long(limit, queued) && window.is_some_and(|window| running >= window) && pause < LONGEST_PAUSE
}

/// Returns whether a queue of new actors may be slowed down. With a small limit, or none, no queue is.
fn is_long(limit: usize, queued: usize) -> bool {
    limit >= 5 && queued > limit / 5
}

impl Limiter {
    /// Creates a limiter that admits no kind yet.
    pub fn new(limit: usize) -> Arc<Self> {
        let (running, open, queues) = (BTreeMap::new(), BTreeSet::new(), BTreeMap::new());
        let state = State {
            limit,
            running,
            started: BTreeMap::new(),
            backlog: Backlog::default(),
            window: Window::new(limit),
            is_closed: false,
            open,
            queues,
            since_turn: 0,
            last_turn: "",
            last_ticket: Ticket(0),
        };
        Arc::new(Self { state: Mutex::new(state), held_back: Notify::new() })
    }

    /// Returns a permit if the actor may start. Otherwise it is queued and gets [`Granted`] later. `is_new`: it
    /// begins new work, and gets a ticket for [`Self::promote`].
    pub fn enter(
        self: &Arc<Self>,
        kind: &'static str,
        is_new: bool,
        actor: impl FnOnce() -> Recipient<Granted>,
    ) -> Result<Permit, Option<Ticket>> {
        let mut state = self.lock();
        if state.may_skip_queue(kind, is_new) {
            // New actors that are held back must get their turn, too.
            state.since_turn = state.since_turn.saturating_add(u32::from(state.limited() > 0));
            return Ok(Permit::new(self, &mut state, kind));
        }
        let actor = Waiter::Running(actor());
        if is_new {
            return Err(Some(state.push_new(kind, actor)));
        }
        state.queues.entry(kind).or_default().begun.push_back(actor);
        Err(None)
    }

    /// Queues an actor that does not run yet, unless it may start now. `start` is called when the actor is next.
    pub fn queue_unstarted(
        &self,
        kind: &'static str,
        start: impl FnOnce() -> Option<Recipient<Granted>> + Send + 'static,
    ) -> Option<Ticket> {
        let mut state = self.lock();
        let has_to_wait = !state.is_closed && !state.may_skip_queue(kind, true);
        has_to_wait.then(|| state.push_new(kind, Waiter::Unstarted(Box::new(start))))
    }

    /// Moves a new actor to the actors that continue begun work, if it is still queued.
    pub fn promote(self: &Arc<Self>, kind: &str, ticket: Ticket) {
        if let Some(queue) = self.lock().queues.get_mut(kind) {
            queue.begun.extend(queue.new.remove(&ticket));
        }
        self.hand_out();
    }

    /// Adapts the window to a reconcile that has ended. Call it before the permit is dropped.
    pub fn record(&self, took: Duration, writes: u16) {
        let mut state = self.lock();
        let now = Instant::now();
        let running = state.in_window(now);
        state.window.record(took, writes, running, now);
    }

    /// Starts actors when reconciles that hang have left the window, forever.
    pub async fn run(self: &Arc<Self>) {
        loop {
            self.held_back.notified().await;
            tokio::time::sleep(WINDOW_CHECK).await;
            self.hand_out();
        }
    }

    /// Returns the counter that all inboxes share.
    pub fn backlog(&self) -> Backlog {
        self.lock().backlog.clone()
    }

    /// Admits actors of these kinds.
    pub fn open(self: &Arc<Self>, kinds: impl IntoIterator<Item = &'static str>) {
        {
            let mut state = self.lock();
            state.open.extend(kinds);
            // Otherwise a long queue would fill the whole limit before the first write has ended.
            state.window.apply(Instant::now());
        }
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
        LimiterState {
            limit: state.limit,
            running: state.running(),
            queued,
            limited: state.limited(),
            backlog: state.backlog.get(),
            window: state.window.size(Instant::now()),
        }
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
            let mut state = self.lock();
            let now = Instant::now();
            let Some((kind, actor)) = state.next(now) else {
                if state.limited() > 0 && state.window.size(now).is_some() {
                    self.held_back.notify_one();
                }
                return;
            };
            let permit = Permit::new(self, &mut state, kind);
            drop(state);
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

    /// Returns the number of running reconciles that count for the window.
    fn in_window(&self, now: Instant) -> usize {
        let newest = self.started.iter().rev().take(self.limit);
        newest.take_while(|(at, _)| now - **at < self.window.max_age()).map(|(_, count)| count).sum()
    }

    /// Returns the number of queued actors whose kind may reconcile.
    fn limited(&self) -> usize {
        let open = self.queues.iter().filter(|(kind, _)| self.open.contains(*kind));
        open.map(|(_, queue)| queue.len()).sum()
    }

    fn is_idle(&self, kind: &str) -> bool {
        self.running.get(kind).is_none_or(|running| *running == 0)
    }

    fn may_start(&self, kind: &str) -> bool {
        let reserved = if self.is_idle(kind) { 0 } else { self.limit / 5 };
        let is_free = self.limit == 0 || self.running() < self.limit - reserved;
        !self.is_closed && self.open.contains(kind) && is_free
    }

    /// Returns whether an arriving actor gets a permit at once. Only new actors can be queued while a permit is free.
    fn may_skip_queue(&self, kind: &str, is_new: bool) -> bool {
        let would_overtake = is_new && self.queues.get(kind).is_some_and(|queue| !queue.new.is_empty());
        self.may_start(kind) && !would_overtake
    }

    /// Removes the next actor of a kind that may start, usually from the shortest queue.
    fn next(&mut self, now: Instant) -> Option<(&'static str, Waiter)> {
        let is_turn = self.since_turn >= TURN_AFTER;
        let (limit, running, messages) = (self.limit, self.running(), self.backlog.get());
        let (in_window, window) = (self.in_window(now), self.window.size(now));
        let may_begin = |kind: &str, queue: &Queue| {
            let (queued, pause) = (queue.new.len(), queue.last_new.map_or(LONGEST_PAUSE, |at| now - at));
            // Turns do not open the window: one new actor may cause more reconciles than there are between two turns.
            let waits = is_window_full(limit, in_window, window, queued, pause)
                || !is_turn && is_held_back(limit, running, messages, queued);
            queued > 0 && (self.is_idle(kind) || !waits)
        };
        let ready = self.queues.iter().filter(|(kind, queue)| {
            self.may_start(kind) && (!queue.begun.is_empty() || may_begin(kind, queue))
        });
        let (&kind, queue) = if is_turn {
            ready.min_by_key(|(kind, _)| **kind <= self.last_turn)
        } else {
            ready.min_by_key(|(_, queue)| queue.urgent_len())
        }?;
        let may_begin = may_begin(kind, queue);
        (self.since_turn, self.last_turn) =
            if is_turn { (0, kind) } else { (self.since_turn + 1, self.last_turn) };
        let queue = self.queues.get_mut(kind)?;
        let actor = queue.pop(may_begin);
        if queue.len() == 0 {
            self.queues.remove(kind);
        }
        actor.map(|actor| (kind, actor))
    }

    fn ended(&mut self, permit: &Permit) {
        if let Some(running) = self.running.get_mut(permit.kind) {
            *running -= 1;
        }
        if let Some(others @ 1..) = self.started.remove(&permit.started).map(|count| count - 1) {
            self.started.insert(permit.started, others);
        }
    }
}

/// The permission to run one reconcile. Dropping it lets the next actor start, which locks the directory.
pub(crate) struct Permit {
    kind: &'static str,
    started: Instant,
    /// `None` once the permit is returned.
    limiter: Option<Arc<Limiter>>,
}

impl Permit {
    fn new(limiter: &Arc<Limiter>, state: &mut State, kind: &'static str) -> Self {
        *state.running.entry(kind).or_default() += 1;
        let started = Instant::now();
        *state.started.entry(started).or_default() += 1;
        Self { kind, started, limiter: Some(limiter.clone()) }
    }

    /// Returns the permit without starting the next actor.
    fn return_quietly(mut self) {
        if let Some(limiter) = self.limiter.take() {
            limiter.lock().ended(&self);
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        if let Some(limiter) = self.limiter.take() {
            limiter.lock().ended(self);
            limiter.hand_out();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_window_only_holds_back_a_long_queue_and_only_for_a_second() {
        for (case, limit, running, window, queued, pause, expected) in [
            ("the window is full", 50, 6, Some(6), 11, 999, true),
            ("there is room", 50, 5, Some(6), 11, 0, false),
            ("no recent writes", 50, 39, None, 1_000, 0, false),
            ("a short queue", 50, 39, Some(4), 10, 0, false),
            ("the queue has waited", 50, 39, Some(4), 1_000, 1_000, false),
            ("no limit", 0, 100, Some(4), 1_000, 0, false),
        ] {
            let is_full = is_window_full(limit, running, window, queued, Duration::from_millis(pause));
            assert_eq!(is_full, expected, "{case}");
        }
    }

    #[test]
    fn messages_only_hold_back_a_long_queue_while_enough_reconciles_run() {
        for (case, limit, running, messages, queued, expected) in [
            ("messages fill the limit", 50, 11, 39, 11, true),
            ("there is room", 50, 11, 38, 11, false),
            ("no messages", 50, 49, 0, 1_000, false),
            ("a short queue", 50, 30, 1_000, 10, false),
            ("few reconciles", 50, 10, 1_000, 1_000, false),
            ("a small limit", 4, 3, 1_000, 1_000, false),
            ("no limit", 0, 100, 1_000, 1_000, false),
        ] {
            assert_eq!(is_held_back(limit, running, messages, queued), expected, "{case}");
        }
    }
}
