//! The order in which the revisions of one package get their numbers.

use std::collections::BTreeMap;
use std::time::Duration;

use super::pinned::FILES_MAY_FOLLOW;
use crate::time::moment::Moment;

/// The revisions that wait for their number, each with the time at which it began to wait.
///
/// None overtakes a [delayed](super::pinned::is_published_by_manifest) one, whose older files would then become the latest revision.
#[derive(Clone, Debug)]
pub struct Queue<K>(BTreeMap<K, Moment>);

impl<K> Default for Queue<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

/// What to do about a [`Queue`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Turn<K> {
    /// The revisions to publish now, in this order.
    pub due: Vec<K>,
    /// The time until the next one is due.
    pub rest_after: Option<Duration>,
}

impl<K: Ord + Clone> Queue<K> {
    /// Takes all revisions that are `waiting` now, each with whether it is delayed.
    pub fn advance(&mut self, waiting: impl Iterator<Item = (K, bool)>, now: Moment) -> Turn<K> {
        let since = |key: &K| self.0.get(key).copied().unwrap_or(now);
        let mut line: Vec<_> = waiting.map(|(key, is_delayed)| (since(&key), key, is_delayed)).collect();
        // After a restart, all have arrived at once.
        line.sort_by_key(|(since, key, is_delayed)| (*since, !is_delayed, key.clone()));
        self.0 = line.iter().map(|(since, key, _)| (key.clone(), *since)).collect();
        let mut due = Vec::new();
        for (since, key, is_delayed) in line {
            let end = since + FILES_MAY_FOLLOW.unsigned_abs();
            if is_delayed && now < end {
                return Turn { due, rest_after: Some(end.duration_since(now)) };
            }
            due.push(key);
        }
        Turn { due, rest_after: None }
    }

    /// Returns whether no revision has waited at the last turn.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revisions_are_due_in_the_order_of_their_arrival_and_none_overtakes_a_delayed_one() {
        // Each step has a second, the waiting revisions, the due revisions, and the wait. Capitals are delayed.
        type Step = (u64, &'static str, &'static str, Option<u64>);
        let stories: [&[Step]; 5] = [
            &[(0, "ba", "ab", None)],
            &[(0, "1B", "", Some(15)), (15, "1B", "B1", None)],
            &[(0, "B", "", Some(15)), (5, "aB", "", Some(10)), (15, "aB", "Ba", None)],
            &[
                (0, "a", "a", None),
                (1, "aB", "a", Some(15)),
                (9, "BC", "", Some(7)),
                (16, "BC", "B", Some(8)),
            ],
            &[(0, "A", "", Some(15)), (10, "b", "b", None), (12, "A", "", Some(15))],
        ];
        for story in stories {
            let mut queue = Queue::default();
            for (second, waiting, due, rest_after) in story {
                let now = Moment::default() + Duration::from_secs(*second);
                let turn = queue.advance(waiting.chars().map(|it| (it, it.is_uppercase())), now);
                let expected =
                    Turn { due: due.chars().collect(), rest_after: rest_after.map(Duration::from_secs) };
                assert_eq!(turn, expected, "{story:?} at {second}");
            }
        }
    }
}
