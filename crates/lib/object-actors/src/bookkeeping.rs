//! The actors that have postponed their bookkeeping, because others were waiting to begin work.
//!
//! Each gets a *turn*: a reconcile that has room for everything. The queue only holds keys, so the actors can be passivated
//! meanwhile, and it is not stored: a reconcile finds the remaining writes by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// After this time, an actor gets its turn even if others still wait to begin work.
pub const LONGEST_POSTPONEMENT: Duration = Duration::from_mins(5);
/// How often the queues of the limiter are checked while actors wait for a turn.
const CHECK: Duration = Duration::from_millis(50);
/// The most time that work gets to finish after the last of it has begun.
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
/// The number of turns at a time.
const TURNS: usize = 8;
/// A turn that takes longer, as with a slow webhook, does not count against that number.
const SLOW_TURN: Duration = Duration::from_secs(1);

/// What actors are waiting for in the limiter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Load {
    /// Nothing.
    Low,
    /// For slots, to continue work or to do the bookkeeping that others have asked for.
    Steps,
    /// For places, to begin work.
    Work,
}

/// Returns whether an actor that has `waited` gets its turn. No actor has waited to begin work for the time `calm`.
///
/// The longer a rollout takes, the slower the servers are, and the longer its last actors need.
fn is_due(waited: Duration, calm: Duration, load: Load) -> bool {
    waited >= LONGEST_POSTPONEMENT || load == Load::Low && calm >= (waited / 10).clamp(CHECK, LONGEST_PAUSE)
}

pub(crate) struct Bookkeeping<K> {
    state: Mutex<State<K>>,
    changed: Notify,
}

struct State<K> {
    /// Since when each actor has waited.
    since: BTreeMap<K, Instant>,
    /// The same, with the longest wait first.
    queue: BTreeSet<(Instant, K)>,
    /// When each turn was given.
    turns: BTreeMap<K, Instant>,
    /// When an actor was last seen waiting to begin work.
    crowded_at: Option<Instant>,
    /// Until then, other work depends on the bookkeeping.
    needed_until: Option<Instant>,
}

impl<K> Default for Bookkeeping<K> {
    fn default() -> Self {
        let state = State {
            since: BTreeMap::new(),
            queue: BTreeSet::new(),
            turns: BTreeMap::new(),
            crowded_at: None,
            needed_until: None,
        };
        Self { state: Mutex::new(state), changed: Notify::new() }
    }
}

/// Where an actor stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ActorStatus {
    NothingPostponed,
    Waits,
    HasTurn,
}

impl<K: Clone + Ord> Bookkeeping<K> {
    pub fn standing(&self, key: &K) -> ActorStatus {
        let state = self.lock();
        if state.turns.contains_key(key) {
            ActorStatus::HasTurn
        } else if state.since.contains_key(key) {
            ActorStatus::Waits
        } else {
            ActorStatus::NothingPostponed
        }
    }

    /// Returns the number of actors that wait for a turn, or have one.
    pub fn len(&self) -> usize {
        let state = self.lock();
        state.since.len() + state.turns.len()
    }

    /// Queues the actor of `key`. If it waits already, it keeps its position.
    pub fn postpone(&self, key: &K) {
        let (mut state, now) = (self.lock(), Instant::now());
        if state.since.contains_key(key) || state.turns.contains_key(key) {
            return;
        }
        if state.queue.is_empty() {
            state.crowded_at = Some(now);
            self.changed.notify_one();
        }
        state.since.insert(key.clone(), now);
        state.queue.insert((now, key.clone()));
    }

    /// Removes the actor of `key` from the queue.
    pub fn cancel(&self, key: &K) {
        let mut state = self.lock();
        if let Some(since) = state.since.remove(key) {
            state.queue.remove(&(since, key.clone()));
        }
    }

    /// Gives all actors their turns without a pause, for some `time`.
    pub fn hurry(&self, time: Duration) {
        self.lock().needed_until = Some(Instant::now() + time);
    }

    pub fn end_turn(&self, key: &K) {
        self.lock().turns.remove(key);
        self.changed.notify_one();
    }

    /// Waits until actors get their turns, and returns them.
    pub async fn next_turns(&self, load: impl Fn() -> Load) -> Vec<K> {
        loop {
            if self.lock().queue.is_empty() {
                self.changed.notified().await;
                continue;
            }
            let turns = self.give_turns(load());
            if !turns.is_empty() {
                return turns;
            }
            let _ = tokio::time::timeout(CHECK, self.changed.notified()).await;
        }
    }

    fn give_turns(&self, load: Load) -> Vec<K> {
        let (mut state, now) = (self.lock(), Instant::now());
        if load == Load::Work {
            state.crowded_at = Some(now);
        }
        let calm = state.crowded_at.map_or(Duration::MAX, |at| now - at);
        let is_needed = state.needed_until.is_some_and(|until| now < until);
        let taken = state.turns.values().filter(|given| now - **given < SLOW_TURN).count();
        let mut turns = Vec::new();
        while taken + turns.len() < TURNS
            && state.queue.first().is_some_and(|(since, _)| is_needed || is_due(now - *since, calm, load))
            && let Some((_, key)) = state.queue.pop_first()
        {
            state.since.remove(&key);
            state.turns.insert(key.clone(), now);
            turns.push(key);
        }
        turns
    }

    fn lock(&self) -> MutexGuard<'_, State<K>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_turn_comes_after_a_pause_or_at_the_latest_time() {
        for (waited, calm, load, expected) in [
            (0, 0, Load::Low, false),
            (50, 50, Load::Low, true),
            (5_000, 499, Load::Low, false),
            (5_000, 500, Load::Low, true),
            (100_000, 1_999, Load::Low, false),
            (100_000, 2_000, Load::Low, true),
            (100_000, 9_000, Load::Steps, false),
            (299_999, 0, Load::Work, false),
            (300_000, 0, Load::Work, true),
        ] {
            let found = is_due(Duration::from_millis(waited), Duration::from_millis(calm), load);
            assert_eq!(found, expected, "{waited} {calm} {load:?}");
        }
    }
}
