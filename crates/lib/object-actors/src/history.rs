//! The last reconciles of all actors, in one buffer of fixed size. They survive the passivation and restart of an actor.
//!
//! The buffer is divided into sets, and the hash of a key selects its set. So recording a reconcile takes one short lock
//! and a scan of a few records. A full set drops its oldest success, and failures only if it has nothing else.

use std::cmp::Reverse;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::inbox::ReconcileReason;

/// The maximum size of the buffer in bytes.
const BYTES: usize = 4 << 20;
/// The number of records in a set.
const SET: usize = 32;
/// The number of reconciles that are kept for each key.
const KEPT: usize = 16;
/// The result of a successful reconcile, as in the counter of reconciles.
pub(crate) const SUCCESS: &str = "success";

/// An earlier reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PastReconcile {
    /// Why it started.
    pub reason: ReconcileReason,
    /// When it started.
    pub started: Instant,
    /// How long it took.
    pub took: Duration,
    /// `success`, or the label of the error.
    pub result: &'static str,
    /// The number of [`count_write`](crate::count_write) calls.
    pub writes: u16,
}

impl PastReconcile {
    /// Returns whether it succeeded.
    pub fn is_success(&self) -> bool {
        self.result == SUCCESS
    }
}

/// The compact form of a [`PastReconcile`].
#[derive(Debug)]
struct Record {
    key: u64,
    result: &'static str,
    /// Time between the creation of the history and the start, in microseconds.
    started: u64,
    /// Microseconds. The maximum is about 71 minutes.
    took: u32,
    writes: u16,
    reason: ReconcileReason,
}

/// The records of all actors.
#[derive(Debug)]
pub(crate) struct History {
    began: Instant,
    /// The records of a set have no order. A set takes no memory before its first record.
    sets: Box<[Mutex<Vec<Record>>]>,
}

impl Default for History {
    fn default() -> Self {
        let sets = BYTES / SET / size_of::<Record>();
        Self { began: Instant::now(), sets: (0..sets).map(|_| Mutex::default()).collect() }
    }
}

impl History {
    /// Adds a reconcile of `key`.
    pub fn add(&self, key: &impl Hash, past: PastReconcile) {
        let key = hash(key);
        let mut set = self.set(key).lock().unwrap_or_else(PoisonError::into_inner);
        if set.capacity() == 0 {
            set.reserve_exact(SET);
        }
        let record = Record {
            key,
            result: past.result,
            started: micros(past.started.duration_since(self.began)),
            took: u32::try_from(micros(past.took)).unwrap_or(u32::MAX),
            writes: past.writes,
            reason: past.reason,
        };
        match outdated(&set, key) {
            Some(place) => set[place] = record,
            None => set.push(record),
        }
    }

    /// Returns the reconciles of `key`, the latest first.
    pub fn of(&self, key: &impl Hash) -> Vec<PastReconcile> {
        let key = hash(key);
        let set = self.set(key).lock().unwrap_or_else(PoisonError::into_inner);
        let past = set.iter().filter(|record| record.key == key).map(|record| PastReconcile {
            reason: record.reason,
            started: self.began + Duration::from_micros(record.started),
            took: Duration::from_micros(record.took.into()),
            result: record.result,
            writes: record.writes,
        });
        let mut past: Vec<_> = past.collect();
        past.sort_by_key(|past| Reverse(past.started));
        past
    }

    fn set(&self, key: u64) -> &Mutex<Vec<Record>> {
        let number = key % self.sets.len() as u64;
        &self.sets[usize::try_from(number).unwrap_or_default()]
    }
}

/// Returns the record that the next one of `key` replaces: the oldest of the key if it has enough, or else of a full set
/// the oldest success.
fn outdated(set: &[Record], key: u64) -> Option<usize> {
    let (mut own, mut oldest_own, mut oldest) = (0, None, None);
    for (place, record) in set.iter().enumerate() {
        if record.key == key {
            own += 1;
            let age = (record.started, place);
            oldest_own = Some(oldest_own.map_or(age, |oldest| age.min(oldest)));
        }
        let rank = (record.result != SUCCESS, record.started, place);
        oldest = Some(oldest.map_or(rank, |oldest| rank.min(oldest)));
    }
    if own >= KEPT {
        return oldest_own.map(|(_, place)| place);
    }
    oldest.filter(|_| set.len() >= SET).map(|(.., place)| place)
}

fn hash(key: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    hasher.finish()
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn past(history: &History, second: u64, result: &'static str) -> PastReconcile {
        PastReconcile {
            reason: ReconcileReason::Timer,
            started: history.began + Duration::from_secs(second),
            took: Duration::from_millis(3),
            result,
            writes: 2,
        }
    }

    #[test]
    fn the_last_sixteen_reconciles_of_a_key_are_kept() {
        let history = History::default();
        for second in 0..20 {
            history.add(&"edge-1", past(&history, second, SUCCESS));
            history.add(&"edge-2", past(&history, second, "conflict"));
        }
        let expected: Vec<_> = (4..20).rev().map(|second| past(&history, second, SUCCESS)).collect();
        assert_eq!(history.of(&"edge-1"), expected);
        assert_eq!(history.of(&"edge-3"), []);
    }

    #[test]
    fn a_full_buffer_keeps_failures_longer_than_successes_and_does_not_grow() {
        let history = History::default();
        history.add(&"fails", past(&history, 0, "conflict"));
        history.add(&"works", past(&history, 0, SUCCESS));
        let records = history.sets.len() * SET;
        for number in 0..4 * records {
            history.add(&number, past(&history, 1, SUCCESS));
        }
        assert_eq!(history.of(&"fails"), [past(&history, 0, "conflict")]);
        assert_eq!(history.of(&"works"), []);
        let capacity: usize = history.sets.iter().map(|set| set.lock().unwrap().capacity()).sum();
        assert!(capacity * size_of::<Record>() <= BYTES, "{capacity}");
    }
}
