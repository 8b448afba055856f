//! A fair queue of keys.

use std::collections::BTreeMap;

use crate::fair::FairQueue;

/// The numbers of appended keys are above this one, and those of keys that were put in front are below it.
const MIDDLE: u64 = u64::MAX / 2;

/// A [`FairQueue`] that contains each key at most once. Within a flow, appended keys leave in the order of their arrival.
#[derive(Debug)]
pub struct UniqueQueue<K, G> {
    queue: FairQueue<G, K>,
    places: BTreeMap<K, (Vec<G>, u64)>,
    last_number: u64,
}

impl<K, G> Default for UniqueQueue<K, G> {
    fn default() -> Self {
        Self { queue: FairQueue::default(), places: BTreeMap::new(), last_number: 0 }
    }
}

impl<K: Ord + Clone, G: Ord + Clone> UniqueQueue<K, G> {
    /// Returns the number of keys.
    pub fn len(&self) -> usize {
        self.queue.len()
    }

    /// Returns whether the queue is empty.
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Appends `key` to `flow`, unless the queue has it already.
    pub fn push_back(&mut self, flow: &[G], key: K) {
        self.insert(flow, key, |count| MIDDLE + count);
    }

    /// Puts `key` in front of the others in `flow`, unless the queue has it already.
    pub fn push_front(&mut self, flow: &[G], key: K) {
        self.insert(flow, key, |count| MIDDLE - count);
    }

    fn insert(&mut self, flow: &[G], key: K, number: impl Fn(u64) -> u64) {
        if !self.places.contains_key(&key) {
            self.last_number += 1;
            let number = number(self.last_number);
            self.queue.insert(flow, number, key.clone());
            self.places.insert(key, (flow.to_vec(), number));
        }
    }

    /// Removes and returns the next key.
    pub fn pop_front(&mut self) -> Option<K> {
        let key = self.queue.pop()?.value;
        self.places.remove(&key);
        Some(key)
    }

    /// Removes `key`.
    pub fn remove(&mut self, key: &K) {
        if let Some((flow, number)) = self.places.remove(key) {
            self.queue.remove(&flow, number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_take_turns_at_each_level() {
        let mut queue = UniqueQueue::default();
        for name in ["a/x/1", "a/x/2", "a/x/3", "a/y/4", "b/z/5", "b/z/6", "c/z/7", "a/x/1"] {
            let groups: Vec<&str> = name.split('/').take(2).collect();
            queue.push_back(&groups, name);
        }
        assert_eq!(queue.len(), 7);
        queue.remove(&"c/z/7");
        queue.remove(&"c/z/7");
        let served: Vec<&str> = std::iter::from_fn(|| queue.pop_front()).collect();
        assert_eq!(served, ["a/x/1", "b/z/5", "a/y/4", "b/z/6", "a/x/2", "a/x/3"]);
        assert!(queue.is_empty() && queue.places.is_empty());
    }
}
