//! The shared part of an actor, which others can access without sending a message: its inbox, memory and snapshot.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::time::Instant;

use crate::limiter::Cause;
use crate::status_edits::ShownStatus;

/// Why an actor reconciles. Used in logs, metrics and dumps, never for the decisions of a reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReconcileReason {
    /// The object changed.
    Change,
    /// Another object changed that concerns this one. Often there is nothing to do.
    RelatedChange,
    /// The delay of an earlier [`Action::requeue`](crate::Action::requeue) or retry is over.
    Timer,
    /// Another actor sent a message.
    Message,
    /// A background task ended.
    BackgroundTask,
    /// Another client has changed the object's status.
    StatusEdit,
}

impl ReconcileReason {
    /// Updates the span whose trace an actor continues. Only a change replaces it. Otherwise the answers of a shared actor
    /// would mix up the traces of its clients.
    pub(crate) fn continue_trace(self, parent: &mut Option<Arc<str>>, current: fn() -> Option<Arc<str>>) {
        if matches!(self, Self::Change | Self::RelatedChange) || parent.is_none() {
            *parent = current().or(parent.take());
        }
    }

    /// Returns the cause of work for which the application names none.
    pub(crate) fn cause(self) -> Cause {
        matches!(self, Self::Change | Self::RelatedChange | Self::Timer).then(|| self.as_str().into())
    }

    /// Returns the label for metrics and dumps. The labels are older than the variants, and dashboards depend on them.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Change | Self::RelatedChange => "change",
            Self::Timer => "timer",
            Self::Message => "request",
            Self::BackgroundTask => "background",
            Self::StatusEdit => "edit",
        }
    }
}

/// A message in an inbox.
#[derive(Debug)]
pub struct Received<K, M> {
    /// The sender.
    pub from: K,
    /// When it arrived.
    pub at: Instant,
    /// What was sent.
    pub message: M,
}

/// The reasons and messages that an actor has not handled yet, with at most one message for each sender and topic.
#[derive(Debug)]
pub(crate) struct Inbox<K, M> {
    /// Whether a notification to the actor is in flight.
    pub is_notified: bool,
    /// Why the actor has to reconcile: the first reason since the last reconcile started.
    pub reason: Option<ReconcileReason>,
    /// The cause of the work that the next reconcile begins.
    pub cause: Cause,
    /// How many other actors of this kind the last reason has woken.
    pub others: usize,
    /// The cause of the last work that a change has begun.
    pub last_change: Cause,
    /// The span whose trace the reconciles continue: that of the last change, or else of a message. Kept for retries, timers
    /// and background tasks, until the actor is passivated.
    pub trace_parent: Option<Arc<str>>,
    // The map has room for at least eleven entries, and most inboxes hold one message. So the messages are boxed.
    messages: BTreeMap<Place, (Topic, Box<Received<K, M>>)>,
    places: BTreeMap<(K, Topic), Place>,
}

/// The place of a message: `false` for urgent ones, which come first, and its position among those.
type Place = (bool, i64);

/// See [`Reconciler::topic`](crate::Reconciler::topic).
type Topic = &'static str;

impl<K, M> Default for Inbox<K, M> {
    fn default() -> Self {
        Self {
            is_notified: false,
            reason: None,
            cause: None,
            others: 0,
            last_change: None,
            trace_parent: None,
            messages: BTreeMap::new(),
            places: BTreeMap::new(),
        }
    }
}

impl<K: Clone + Ord, M> Inbox<K, M> {
    /// Returns the number of messages.
    pub fn len(&self) -> usize {
        self.messages.len()
    }

    /// Adds a reason to reconcile. A step of begun work does not wait because of a later change.
    pub fn add_reason(&mut self, reason: ReconcileReason, cause: Cause) {
        if self.reason.is_none() || self.cause.is_some() {
            self.cause = cause;
        }
        self.reason.get_or_insert(reason);
    }

    /// Returns whether there is no message, no reason to reconcile and no notification in flight.
    pub fn is_quiet(&self) -> bool {
        self.messages.is_empty() && self.reason.is_none() && !self.is_notified
    }

    /// Adds a message. It replaces an earlier message with the same sender and topic. Otherwise it goes to the end, but urgent
    /// messages come before all others.
    pub fn push(&mut self, received: Received<K, M>, topic: Topic, is_urgent: bool) {
        let last = self.places(is_urgent).next_back();
        self.insert(received, topic, (!is_urgent, last.map_or(0, |last| last + 1)));
    }

    /// Returns the positions of all messages that are urgent, or of all others.
    fn places(&self, is_urgent: bool) -> impl DoubleEndedIterator<Item = i64> {
        let all = (!is_urgent, i64::MIN)..=(!is_urgent, i64::MAX);
        self.messages.range(all).map(|((_, position), _)| *position)
    }

    /// Adds a message at `place`, or at the place of an earlier message with the same sender and topic.
    fn insert(&mut self, received: Received<K, M>, topic: Topic, place: Place) {
        let place = *self.places.entry((received.from.clone(), topic)).or_insert(place);
        self.messages.insert(place, (topic, Box::new(received)));
    }

    /// Removes and returns the first message.
    pub fn pop(&mut self) -> Option<Received<K, M>> {
        let (_, (topic, received)) = self.messages.pop_first()?;
        self.places.remove(&(received.from.clone(), topic));
        if self.messages.is_empty() {
            // An emptied map would keep its memory.
            (self.messages, self.places) = (BTreeMap::new(), BTreeMap::new());
        }
        Some(*received)
    }

    /// Puts a message back at the front, unless its sender has sent a later one. Urgent messages still come before all
    /// others.
    pub fn put_back(&mut self, received: Received<K, M>, topic: Topic, is_urgent: bool) {
        if !self.places.contains_key(&(received.from.clone(), topic)) {
            let first = self.places(is_urgent).next();
            self.insert(received, topic, (!is_urgent, first.map_or(0, |first| first - 1)));
        }
    }
}

/// The current state of an actor. Reading it needs no answer from the actor, so it also works for an actor that hangs.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// `idle`, `queued`, `running` or `background` (waiting for a background task), as in the gauge of actors.
    pub state: &'static str,
    /// When the actor entered this state, or started the current reconcile.
    pub since: Instant,
    /// The message that it is handling, and when it started.
    pub handling: Option<(&'static str, Instant)>,
    /// The resource that its background task uses.
    pub resource: Option<Arc<str>>,
    /// Messages in its inbox.
    pub messages: usize,
    /// Why the last reconcile started.
    pub last_reason: Option<ReconcileReason>,
    /// Successful reconciles.
    pub reconciles: u64,
    /// Consecutive failed reconciles.
    pub failures: u32,
    /// Why the last reconcile failed; `None` after a successful one.
    pub last_error: Option<Arc<str>>,
    /// Number of restarts.
    pub restarts: u32,
    /// Consecutive edits of the object's status by another client.
    pub status_edits: u32,
}

impl Default for Snapshot {
    /// Returns the snapshot of an actor that has just started.
    fn default() -> Self {
        Self {
            state: "idle",
            since: Instant::now(),
            handling: None,
            resource: None,
            messages: 0,
            last_reason: None,
            reconciles: 0,
            failures: 0,
            last_error: None,
            restarts: 0,
            status_edits: 0,
        }
    }
}

/// The state that an actor shares with its address and its running reconcile. Each lock is held only briefly.
#[derive(Debug)]
pub(crate) struct Cell<K, M, S> {
    inbox: Mutex<Inbox<K, M>>,
    memory: Mutex<S>,
    status: Mutex<ShownStatus>,
    snapshot: Mutex<Snapshot>,
}

impl<K, M, S> Cell<K, M, S> {
    /// Creates an empty inbox. `memory` and `status` are those of an earlier actor with the same key.
    pub fn new(memory: S, status: ShownStatus) -> Self {
        Self {
            inbox: Mutex::default(),
            memory: Mutex::new(memory),
            status: Mutex::new(status),
            snapshot: Mutex::default(),
        }
    }

    pub fn inbox(&self) -> MutexGuard<'_, Inbox<K, M>> {
        lock(&self.inbox)
    }

    pub fn memory(&self) -> MutexGuard<'_, S> {
        lock(&self.memory)
    }

    /// Returns the memory if all earlier messages are handled. It never waits for a reconcile.
    pub fn idle_memory(&self) -> Option<MutexGuard<'_, S>> {
        // In this order, because a reconcile shows its state before it takes a message.
        let is_served = self.inbox().messages.is_empty();
        let is_idle = is_served && self.snapshot().state == "idle";
        is_idle.then(|| self.memory.try_lock().ok()).flatten()
    }

    pub fn status(&self) -> MutexGuard<'_, ShownStatus> {
        lock(&self.status)
    }

    pub fn snapshot(&self) -> MutexGuard<'_, Snapshot> {
        lock(&self.snapshot)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn received(from: &'static str, message: u8) -> Received<&'static str, u8> {
        Received { from, at: Instant::now(), message }
    }

    fn drain(inbox: &mut Inbox<&'static str, u8>) -> Vec<u8> {
        let taken = std::iter::from_fn(|| inbox.pop()).map(|received| received.message).collect();
        assert!(inbox.is_quiet() && inbox.places.is_empty());
        taken
    }

    #[test]
    fn a_later_message_takes_the_place_of_the_earlier_one_of_its_sender() {
        let mut inbox = Inbox::default();
        for (from, message) in [("a", 1), ("b", 2), ("c", 3), ("a", 4)] {
            inbox.push(received(from, message), "", false);
        }
        inbox.push(received("b", 5), "", true);
        inbox.push(received("urgent", 6), "", true);
        assert_eq!(inbox.len(), 4);
        assert_eq!(drain(&mut inbox), [6, 4, 5, 3]);
    }

    #[test]
    fn no_message_reaches_the_memory_ahead_of_an_earlier_one() {
        let cell = Cell::new((), ShownStatus::default());
        cell.inbox().push(received("a", 1), "", false);
        assert!(cell.idle_memory().is_none(), "a message waits");
        cell.snapshot().state = "running";
        cell.inbox().pop();
        assert!(cell.idle_memory().is_none(), "a reconcile has taken it");
        cell.snapshot().state = "idle";
        let held = cell.idle_memory();
        assert!(held.is_some() && cell.idle_memory().is_none());
    }

    #[test]
    fn a_message_is_put_back_first_unless_its_sender_has_sent_a_later_one() {
        let mut inbox = Inbox::default();
        for (from, message) in [("a", 1), ("b", 2), ("c", 3)] {
            inbox.push(received(from, message), "", false);
        }
        let (first, second) = (inbox.pop().unwrap(), inbox.pop().unwrap());
        inbox.push(received("a", 4), "", false);
        inbox.put_back(second, "", false);
        inbox.put_back(first, "", false);
        assert_eq!(drain(&mut inbox), [2, 3, 4]);
    }

    #[test]
    fn urgent_messages_keep_their_order_and_precede_those_that_are_put_back() {
        let mut inbox = Inbox::default();
        inbox.push(received("a", 1), "", false);
        inbox.push(received("b", 2), "", true);
        inbox.push(received("c", 3), "", true);
        let urgent = inbox.pop().unwrap();
        inbox.put_back(urgent, "", true);
        inbox.put_back(received("d", 4), "", false);
        inbox.push(received("e", 5), "", true);
        assert_eq!(drain(&mut inbox), [2, 3, 5, 4, 1]);
    }
}
