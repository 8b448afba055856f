//! The queue, and the rule for slots.

use std::collections::BTreeMap;
use std::ops::Bound;

/// Entries that wait for a slot, by flow. Within a flow, the entry with the lowest number is next.
///
/// A group only gets another slot while it holds fewer than remain free, and the same rule divides its share among the
/// groups within it. So an outer group holds at most half of the slots, and a group within that at most a third.
#[derive(Debug)]
pub struct FairQueue<G, V> {
    entries: BTreeMap<u64, V>,
    groups: BTreeMap<G, Self>,
    /// The number of entries, including those of all groups.
    len: usize,
    /// The number of slots in use, including those of all groups.
    held: usize,
    /// How often each of these slots counts against the share of this group.
    weight: usize,
    /// The group that had the last turn.
    last: Option<G>,
}

/// An entry that has left the queue.
#[derive(Debug, PartialEq, Eq)]
pub struct Entry<G, V> {
    /// Its groups, from the outermost to the innermost.
    pub flow: Vec<G>,
    /// Its number.
    pub number: u64,
    /// Its value.
    pub value: V,
}

impl<G, V> Default for FairQueue<G, V> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), groups: BTreeMap::new(), len: 0, held: 0, weight: 1, last: None }
    }
}

impl<G: Ord + Clone, V> FairQueue<G, V> {
    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the number of entries in `flow`.
    pub fn len_of(&self, flow: &[G]) -> usize {
        flow.iter().try_fold(self, |group, name| group.groups.get(name)).map_or(0, Self::len)
    }

    /// Returns the number of slots in use.
    pub fn held(&self) -> usize {
        self.held
    }

    /// Adds an entry. No other entry of the flow may have this number.
    pub fn insert(&mut self, flow: &[G], number: u64, value: V) {
        self.len += 1;
        match flow.split_first() {
            None => drop(self.entries.insert(number, value)),
            Some((name, rest)) => self.groups.entry(name.clone()).or_default().insert(rest, number, value),
        }
    }

    /// Removes an entry. Returns `None` if it has left the queue.
    pub fn remove(&mut self, flow: &[G], number: u64) -> Option<V> {
        let value = match flow.split_first() {
            None => self.entries.remove(&number),
            Some((name, rest)) => self.in_group(name, |group| group.remove(rest, number))?,
        }?;
        self.len -= 1;
        Some(value)
    }

    /// Removes the next entry, without regard to slots.
    pub fn pop(&mut self) -> Option<Entry<G, V>> {
        self.next(usize::MAX, 0)
    }

    /// Removes the next entry whose flow may take one of `slots`, and takes it. Free it with [`Self::release`].
    pub fn take_next(&mut self, slots: usize) -> Option<Entry<G, V>> {
        self.next(slots, 1)
    }

    /// Takes one of `slots` for `flow`, unless the flow has its share or entries that wait.
    pub fn try_take(&mut self, flow: &[G], slots: usize) -> bool {
        let groups = flow.iter().scan(&*self, |group, name| {
            *group = group.groups.get(name)?;
            Some(group.load())
        });
        let may_take = slots > self.held + groups.sum::<usize>() && self.len_of(flow) == 0;
        if may_take {
            self.hold(flow);
        }
        may_take
    }

    /// Frees a slot of `flow`.
    pub fn release(&mut self, flow: &[G]) {
        self.held = self.held.saturating_sub(1);
        if let Some((name, rest)) = flow.split_first() {
            self.in_group(name, |group| group.release(rest));
        }
    }

    /// Lets each slot of `flow` count `weight` times against its own share, until it neither holds nor awaits one. Other
    /// flows do not get less for it.
    pub fn weigh(&mut self, flow: &[G], weight: usize) {
        match flow.split_first() {
            None => self.weight = weight.max(1),
            Some((name, rest)) => drop(self.in_group(name, |group| group.weigh(rest, weight))),
        }
    }

    fn load(&self) -> usize {
        self.held.saturating_mul(self.weight)
    }

    fn hold(&mut self, flow: &[G]) {
        self.held += 1;
        if let Some((name, rest)) = flow.split_first() {
            self.groups.entry(name.clone()).or_default().hold(rest);
        }
    }

    /// Returns whether an entry can leave if `free` slots remain to this group.
    ///
    /// Groups that are skipped hold a slot, so there are never more of them than slots.
    fn has_next(&self, free: usize) -> bool {
        let free = free.saturating_sub(self.load());
        let has_entry = || !self.entries.is_empty() || self.groups.values().any(|group| group.has_next(free));
        free > 0 && self.len > 0 && has_entry()
    }

    fn next(&mut self, free: usize, takes: usize) -> Option<Entry<G, V>> {
        let free = free.checked_sub(self.load()).filter(|free| *free > 0 && self.len > 0)?;
        let entry = if let Some((number, value)) = self.entries.pop_first() {
            Entry { flow: Vec::new(), number, value }
        } else {
            let later = self
                .last
                .iter()
                .flat_map(|last| self.groups.range((Bound::Excluded(last), Bound::Unbounded)));
            let name = later.chain(&self.groups).find(|(_, group)| group.has_next(free))?.0.clone();
            let mut entry = self.in_group(&name, |group| group.next(free, takes))??;
            entry.flow.insert(0, name.clone());
            self.last = Some(name);
            entry
        };
        self.len -= 1;
        self.held += takes;
        Some(entry)
    }

    /// Calls `change` with the group `name`, and removes the group if it is unused afterwards.
    fn in_group<T>(&mut self, name: &G, change: impl FnOnce(&mut Self) -> T) -> Option<T> {
        let group = self.groups.get_mut(name)?;
        let result = change(group);
        if group.len == 0 && group.held == 0 {
            self.groups.remove(name);
        }
        Some(result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a queue with ten entries for each flow, such as `a/x`.
    fn filled(flows: &[&'static str]) -> FairQueue<&'static str, &'static str> {
        let mut queue = FairQueue::default();
        for flow in flows {
            for number in 0..10 {
                queue.insert(&flow.split('/').collect::<Vec<_>>(), number, *flow);
            }
        }
        queue
    }

    #[test]
    fn a_group_only_gets_a_slot_while_it_holds_fewer_than_remain_free() {
        for (slots, flows, expected) in [
            (12, &["a/x"][..], &[4][..]),
            (12, &["a/x", "a/y"], &[3, 2]),
            (12, &["a/x", "b/x"], &[3, 3]),
            (3, &["a/x", "b/x", "c/x", "d/x"], &[1, 1, 1, 0]),
            (2, &["a/x", "a/y"], &[1, 0]),
            (1, &["a/x"], &[1]),
            (usize::MAX, &["a/x"], &[10]),
        ] {
            let mut queue = filled(flows);
            let taken: Vec<_> =
                std::iter::from_fn(|| queue.take_next(slots)).map(|entry| entry.value).collect();
            let counts: Vec<_> =
                flows.iter().map(|flow| taken.iter().filter(|it| *it == flow).count()).collect();
            assert_eq!((&*counts, queue.held()), (expected, taken.len()), "{slots} slots for {flows:?}");
        }
    }

    #[test]
    fn a_new_flow_gets_a_slot_at_once_beside_one_that_has_its_share() {
        let mut queue = filled(&["a/x"]);
        while queue.take_next(12).is_some() {}
        queue.release(&["a", "x"]);
        assert!(!queue.try_take(&["a", "x"], 12), "it would overtake the entries of its flow");
        assert_eq!(queue.take_next(12).map(|entry| (entry.flow, entry.number)), Some((vec!["a", "x"], 4)));
        let taken = |queue: &mut FairQueue<_, _>, flow| (0..9).filter(|_| queue.try_take(flow, 12)).count();
        assert_eq!(taken(&mut queue, &["a", "y"]), 2);
        assert_eq!(taken(&mut queue, &["b", "x"]), 2);
    }

    #[test]
    fn a_heavy_flow_gets_fewer_slots_and_leaves_more_to_others() {
        for (weight, expected) in [(0, [9, 3]), (1, [9, 3]), (4, [5, 5]), (7, [3, 7]), (1_000, [1, 8])] {
            let mut queue = filled(&["a/x"]);
            queue.weigh(&["a", "x"], weight);
            let heavy = std::iter::from_fn(|| queue.take_next(25)).count();
            let other = (0..25).filter(|_| queue.try_take(&["a", "y"], 25)).count();
            assert_eq!([heavy, other], expected, "weight {weight}");
        }
    }

    #[test]
    fn unused_groups_need_no_memory() {
        let mut queue = filled(&["a/x"]);
        assert!(queue.try_take(&["b", "y"], 12));
        queue.release(&["b", "y"]);
        assert_eq!([3, 3].map(|number| queue.remove(&["a", "x"], number)), [Some("a/x"), None]);
        assert_eq!((queue.len_of(&["a", "x"]), queue.len_of(&["b"])), (9, 0));
        while let Some(entry) = queue.take_next(12) {
            queue.release(&entry.flow);
        }
        assert!(queue.is_empty() && queue.held() == 0 && queue.groups.is_empty());
    }
}
