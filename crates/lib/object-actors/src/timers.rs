//! One queue for the timers of all actors. A timer survives a restart or passivation of its actor.

use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// The longest timer. An actor that wants to wait longer is woken once more than necessary.
pub(crate) const FARTHEST: Duration = Duration::from_secs(24 * 3600);

/// The purpose of a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Alarm {
    /// The actor reconciles again.
    Reconcile,
    /// The actor may have been idle for long enough to lose its place, or to be passivated.
    Passivate,
}

/// At most one timer per purpose for each actor.
#[derive(Debug)]
pub(crate) struct Timers<K> {
    due: Mutex<Due<K>>,
    changed: Notify,
}

#[derive(Debug)]
struct Due<K> {
    order: BTreeSet<(Instant, K, Alarm)>,
    // Used only for lookups by key, so its order does not matter.
    times: HashMap<K, [Option<Instant>; 2]>,
}

impl<K: Clone + Ord + Hash> Default for Timers<K> {
    fn default() -> Self {
        let due = Due { order: BTreeSet::new(), times: HashMap::new() };
        Self { due: Mutex::new(due), changed: Notify::new() }
    }
}

impl<K: Clone + Ord + Hash> Timers<K> {
    /// Sets the timer of `key`, or removes it.
    pub fn set(&self, key: &K, alarm: Alarm, at: Option<Instant>) {
        let at = at.map(|at| at.min(Instant::now() + FARTHEST));
        if self.lock().set(key, alarm, at) {
            self.changed.notify_one();
        }
    }

    /// Returns when `key` reconciles again.
    pub fn reconcile_at(&self, key: &K) -> Option<Instant> {
        self.lock().times.get(key)?[Alarm::Reconcile as usize]
    }

    /// Waits until timers expire, and removes them.
    pub async fn next_due(&self) -> Vec<(K, Alarm)> {
        loop {
            let changed = self.changed.notified();
            let first = self.lock().order.first().map(|(at, ..)| *at);
            match first {
                None => changed.await,
                Some(at) => {
                    tokio::select! {
                        biased;
                        () = tokio::time::sleep_until(at) => {}
                        () = changed => {}
                    }
                }
            }
            let due = self.lock().take_due(Instant::now());
            if !due.is_empty() {
                return due;
            }
        }
    }

    /// Releases the memory of removed timers.
    pub fn shrink(&self) {
        self.lock().times.shrink_to_fit();
    }

    fn lock(&self) -> MutexGuard<'_, Due<K>> {
        self.due.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Clone + Ord + Hash> Due<K> {
    /// Sets or removes a timer. Returns whether it is now the first to expire.
    fn set(&mut self, key: &K, alarm: Alarm, at: Option<Instant>) -> bool {
        let times = self.times.entry(key.clone()).or_default();
        let before = std::mem::replace(&mut times[alarm as usize], at);
        if *times == [None, None] {
            self.times.remove(key);
        }
        if let Some(before) = before {
            self.order.remove(&(before, key.clone(), alarm));
        }
        let Some(at) = at else { return false };
        let entry = (at, key.clone(), alarm);
        let is_first = self.order.first().is_none_or(|first| entry < *first);
        self.order.insert(entry);
        is_first
    }

    fn take_due(&mut self, now: Instant) -> Vec<(K, Alarm)> {
        let mut taken = Vec::new();
        while let Some((_, key, alarm)) = self.order.first().filter(|(at, ..)| *at <= now).cloned() {
            self.set(&key, alarm, None);
            taken.push((key, alarm));
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn timers_fire_in_order_and_a_later_call_replaces_the_earlier_one() {
        let timers = Timers::default();
        let began = Instant::now();
        let at = |seconds| Some(began + Duration::from_secs(seconds));
        timers.set(&"late", Alarm::Reconcile, at(9));
        timers.set(&"moved", Alarm::Reconcile, at(1));
        timers.set(&"moved", Alarm::Reconcile, at(5));
        timers.set(&"moved", Alarm::Passivate, at(5));
        timers.set(&"removed", Alarm::Reconcile, at(2));
        timers.set(&"removed", Alarm::Reconcile, None);
        assert_eq!(timers.reconcile_at(&"moved"), at(5));
        assert_eq!(timers.next_due().await, [("moved", Alarm::Reconcile), ("moved", Alarm::Passivate)]);
        assert_eq!(began.elapsed(), Duration::from_secs(5));
        assert_eq!(timers.next_due().await, [("late", Alarm::Reconcile)]);
        assert!(timers.lock().times.is_empty() && timers.lock().order.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_timer_that_is_set_meanwhile_is_not_missed() {
        let timers = Timers::default();
        timers.set(&"late", Alarm::Reconcile, Some(Instant::now() + Duration::from_secs(60)));
        let set = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            timers.set(&"early", Alarm::Reconcile, Some(Instant::now()));
        };
        let (due, ()) = tokio::join!(timers.next_due(), set);
        assert_eq!(due, [("early", Alarm::Reconcile)]);
    }
}
