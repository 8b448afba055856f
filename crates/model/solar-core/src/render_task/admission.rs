//! Assigns render slots. Namespaces take turns, within a namespace the causes, and within a cause the owners of the tasks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use fair_queue::UniqueQueue;

use crate::naming::object::ObjectName;
use crate::store::actor::ActorKey;
use crate::time::moment::Moment;

/// How long a free slot is reserved for the task that was woken for it.
const KEPT_FOR: Duration = Duration::from_secs(1);

/// What a job is for.
#[derive(Clone, Debug)]
pub struct Origin {
    /// The change that has led to the job; empty if it is unknown.
    pub cause: Arc<str>,
    /// The object that needs the result.
    pub owner: ObjectName,
}

/// The render slots, and the tasks that wait for one.
///
/// Neither a rollout to a thousand Targets nor a Target with a thousand charts delays the only chart of another change.
#[derive(Debug, Default)]
pub struct Admissions {
    slots: usize,
    in_use: usize,
    waiting: UniqueQueue<ActorKey, Arc<str>>,
    /// The end of each reservation, by task.
    kept: BTreeMap<ActorKey, Moment>,
}

impl Admissions {
    /// Creates `slots` free slots; 0 means no limit.
    pub fn new(slots: usize) -> Self {
        Self { slots, ..Self::default() }
    }

    /// Takes a slot for `task`. Returns `false` if none is free; then the task waits for its turn.
    pub fn take(&mut self, task: &ActorKey, origin: &Origin, now: Moment) -> bool {
        self.kept.retain(|_, until| now < *until);
        let kept_for_others = self.kept.len() - usize::from(self.kept.contains_key(task));
        if self.slots == 0 || self.in_use + kept_for_others < self.slots {
            self.forget(task);
            self.in_use += 1;
            return true;
        }
        let groups = [task.object.namespace.clone(), origin.cause.clone(), origin.owner.to_string().into()];
        self.waiting.push_back(&groups, task.clone());
        false
    }

    /// Frees a slot. Returns the task to wake for it.
    pub fn give_back(&mut self, now: Moment) -> Option<ActorKey> {
        self.in_use = self.in_use.saturating_sub(1);
        let next = self.waiting.pop_front()?;
        self.kept.insert(next.clone(), now + KEPT_FOR);
        Some(next)
    }

    /// Removes `task` from the queue, with its reservation.
    pub fn forget(&mut self, task: &ActorKey) {
        self.kept.remove(task);
        self.waiting.remove(task);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::actor::ActorKind;

    fn task(namespace: &str, name: &str) -> ActorKey {
        ActorKey::new(ActorKind("RenderTask"), ObjectName::new(namespace, name))
    }

    /// Takes a slot for a task of the only Target in its namespace.
    fn take(pool: &mut Admissions, task: &ActorKey, now: Moment) -> bool {
        pool.take(task, &origin("", "target"), now)
    }

    fn origin(cause: &str, owner: &str) -> Origin {
        Origin { cause: cause.into(), owner: ObjectName::new("a", owner) }
    }

    #[test]
    fn a_change_for_one_target_waits_for_one_chart_of_a_rollout_only() {
        let (mut pool, now) = (Admissions::new(1), Moment::START);
        for name in (0..100).map(|number| format!("edge-{number:02}")) {
            pool.take(&task("a", &name), &origin("rollout", &name), now);
        }
        pool.take(&task("a", "solo"), &origin("urgent", "solo"), now);
        let woken = [(); 2].map(|()| pool.give_back(now));
        assert_eq!(woken, ["edge-01", "solo"].map(|name| Some(task("a", name))));
    }

    #[test]
    fn a_free_slot_is_reserved_for_one_second_for_the_first_task() {
        let mut pool = Admissions::new(1);
        let t = |seconds| Moment::START + Duration::from_secs(seconds);
        assert!(take(&mut pool, &task("a", "1"), t(0)));
        assert!(!take(&mut pool, &task("a", "2"), t(0)));
        assert!(!take(&mut pool, &task("a", "3"), t(0)));
        assert_eq!(pool.give_back(t(1)), Some(task("a", "2")));
        assert!(!take(&mut pool, &task("a", "3"), t(1)), "the slot is kept for 2");
        assert!(take(&mut pool, &task("a", "2"), t(1)));
        assert_eq!(pool.give_back(t(2)), Some(task("a", "3")));
        assert!(take(&mut pool, &task("a", "4"), t(3)), "3 did not come within a second");
    }

    #[test]
    fn a_task_keeps_its_place_when_it_asks_again_and_loses_it_when_it_leaves() {
        let mut pool = Admissions::new(1);
        let now = Moment::START;
        for name in ["1", "2", "3", "4", "2"] {
            take(&mut pool, &task("a", name), now);
        }
        assert_eq!(pool.waiting.len(), 3);
        pool.forget(&task("a", "3"));
        take(&mut pool, &task("a", "3"), now);
        let mut woken = Vec::new();
        while let Some(next) = pool.give_back(now) {
            assert!(take(&mut pool, &next, now), "its slot is kept");
            woken.push(next.object.name.to_string());
        }
        assert_eq!((woken, pool.waiting.len()), (vec!["2".into(), "4".into(), "3".into()], 0));
    }

    #[test]
    fn namespaces_take_turns() {
        let mut pool = Admissions::new(1);
        let now = Moment::START;
        assert!(take(&mut pool, &task("a", "1"), now));
        for name in ["2", "3"] {
            assert!(!take(&mut pool, &task("a", name), now));
        }
        assert!(!take(&mut pool, &task("b", "1"), now));
        assert_eq!(pool.give_back(now), Some(task("a", "2")));
        assert!(take(&mut pool, &task("a", "2"), now));
        assert_eq!(pool.give_back(now), Some(task("b", "1")));
    }

    #[test]
    fn a_task_that_comes_too_late_for_its_slot_queues_again() {
        let mut pool = Admissions::new(1);
        let t = |seconds| Moment::START + Duration::from_secs(seconds);
        assert!(take(&mut pool, &task("a", "1"), t(0)));
        assert!(!take(&mut pool, &task("a", "2"), t(0)));
        assert_eq!(pool.give_back(t(1)), Some(task("a", "2")));
        assert!(take(&mut pool, &task("a", "3"), t(2)), "2 did not come within a second");
        assert!(!take(&mut pool, &task("a", "2"), t(2)));
        assert_eq!(pool.waiting.len(), 1);
        assert_eq!(pool.give_back(t(3)), Some(task("a", "2")));
    }

    #[test]
    fn a_namespace_without_waiting_tasks_gets_no_turn() {
        let mut pool = Admissions::new(1);
        let now = Moment::START;
        assert!(take(&mut pool, &task("a", "1"), now));
        for waits in [task("b", "1"), task("c", "1")] {
            assert!(!take(&mut pool, &waits, now));
        }
        pool.forget(&task("b", "1"));
        assert_eq!(pool.give_back(now), Some(task("c", "1")));
    }

    #[test]
    fn without_a_limit_every_task_gets_a_slot() {
        let mut pool = Admissions::new(0);
        assert!((0..100).all(|n| take(&mut pool, &task("a", &n.to_string()), Moment::START)));
    }

    #[test]
    fn a_target_with_one_chart_waits_for_one_chart_of_another_target_only() {
        let mut pool = Admissions::new(1);
        let now = Moment::START;
        let (large, small) = (origin("", "large"), origin("", "small"));
        for number in 0..100 {
            pool.take(&task("a", &format!("large-{number:02}")), &large, now);
        }
        let mut woken = Vec::new();
        for turn in 0..8 {
            if turn == 3 {
                pool.take(&task("a", "small-0"), &small, now);
                pool.take(&task("a", "small-1"), &small, now);
            }
            let next = pool.give_back(now).unwrap();
            assert!(pool.take(&next, &large, now), "its slot is kept");
            woken.push(next.object.name.to_string());
        }
        let expected =
            ["large-01", "large-02", "large-03", "small-0", "large-04", "small-1", "large-05", "large-06"];
        assert_eq!(woken, expected);
    }
}
