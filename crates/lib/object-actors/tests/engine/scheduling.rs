//! Which actor is next. The bank has 50 slots and 25 places.

use object_actors::ReconcileReason;

use crate::support::{Bank, Key, Options, Order, blue, millis, on_paused_time, pass, red, seconds};

fn change(bank: &Bank, cause: &str, keys: impl IntoIterator<Item = Key>) {
    for key in keys {
        bank.actors.wake_for(&key, ReconcileReason::Change, Some(cause.into()));
    }
}

/// Returns 100 accounts whose names end in `does`.
fn many(namespace: &'static str, does: &'static str) -> impl Iterator<Item = Key> {
    (0..100).map(move |number| red(format!("{namespace}/{number:02}-{does}")))
}

async fn reconciles(bank: &Bank) -> Vec<String> {
    pass(millis(10)).await;
    bank.take_log()
}

#[test]
fn a_change_for_many_is_begun_for_a_few_at_a_time() {
    on_paused_time(|| async {
        let bank = Bank::open(Options::default());
        change(&bank, "rollout", many("a", "waits"));
        assert_eq!(reconciles(&bank).await.len(), 9, "a third of the places");
        bank.tell(&red("a/00-waits"), Order::Finish);
        assert_eq!(reconciles(&bank).await, ["Red a/00-waits reconciles", "Red a/09-waits reconciles"]);
        pass(millis(900)).await;
        bank.tell(&red("a/01-waits"), Order::Add(1));
        bank.actors.wake_for(&red("a/02-waits"), ReconcileReason::RelatedChange, None);
        pass(millis(10)).await;
        assert_eq!(bank.take_times("reconciles").len(), 2);
        pass(millis(200)).await;
        assert_eq!(bank.take_log().len(), 7, "two accounts have just continued, and keep their places");
        pass(seconds(20)).await;
        assert_eq!(bank.take_log().len(), 83, "the others lose it after a second");
    });
}

#[test]
fn a_change_is_begun_for_more_at_a_time_only_while_they_finish_quickly() {
    on_paused_time(|| async {
        let bank = Bank::open(Options::default());
        let mut keys = (0..300).map(|number| red(format!("a/{number:03}-waits")));
        change(&bank, "rollout", keys.clone());
        let mut begun = reconciles(&bank).await.len();
        let mut at_a_time = Vec::new();
        for milliseconds in [100, 100, 100, 100, 100, 600, 600] {
            pass(millis(milliseconds)).await;
            keys.by_ref().take(begun).for_each(|key| bank.tell(&key, Order::Finish));
            begun = reconciles(&bank).await.len() - begun;
            at_a_time.push(begun);
        }
        assert_eq!(at_a_time, [12, 16, 21, 25, 25, 9, 9]);
    });
}

#[test]
fn another_cause_kind_or_namespace_does_not_wait_for_reconciles_that_hang() {
    on_paused_time(|| async {
        let bank = Bank::open(Options::default());
        change(&bank, "rollout", many("a", "hangs"));
        for key in many("a", "also-hangs") {
            bank.tell(&key, Order::Take(seconds(1)));
        }
        assert_eq!(reconciles(&bank).await.len(), 20);
        change(&bank, "urgent", [red("a/solo")]);
        change(&bank, "rollout", [blue("a/solo"), red("b/solo"), red("a/last")]);
        let mut log = reconciles(&bank).await;
        log.sort();
        assert_eq!(log, ["Blue a/solo reconciles", "Red a/solo reconciles", "Red b/solo reconciles"]);
    });
}

#[test]
fn no_namespace_holds_more_than_half_of_the_slots() {
    on_paused_time(|| async {
        let bank = Bank::open(Options::default());
        for key in many("a", "hangs") {
            change(&bank, &key.1, [key.clone()]);
            bank.tell(&blue(&key.1), Order::Take(seconds(1)));
            bank.tell(&red(format!("{}-and-hangs", key.1)), Order::Take(seconds(1)));
        }
        pass(millis(500)).await;
        assert!((20..=25).contains(&bank.actors.running()), "{}", bank.actors.running());
        bank.take_log();
        change(&bank, "rollout", many("b", "works"));
        assert_eq!(reconciles(&bank).await.len(), 100);
    });
}

#[test]
fn a_second_cause_or_a_message_takes_an_actor_out_of_a_long_queue() {
    for is_running in [false, true] {
        on_paused_time(move || async move {
            let bank = Bank::open(Options::default());
            let [urgent, told, same] = ["urgent", "told", "same"].map(|name| red(format!("a/{name}")));
            if is_running {
                change(&bank, "earlier", [urgent.clone(), told.clone(), same.clone()]);
                assert_eq!(reconciles(&bank).await.len(), 3);
            }
            change(&bank, "rollout", many("a", "hangs").chain([urgent.clone(), told.clone(), same.clone()]));
            assert_eq!(reconciles(&bank).await.len(), 9);
            change(&bank, "rollout", [same]);
            change(&bank, "fix", [urgent.clone()]);
            assert_eq!(reconciles(&bank).await, ["Red a/urgent reconciles"]);
            assert_eq!(bank.actors.last_change(&urgent).as_deref(), Some("fix"));
            bank.tell(&told, Order::Finish);
            assert_eq!(reconciles(&bank).await, ["Red a/told reconciles"]);
        });
    }
}

#[test]
fn a_reconcile_that_hangs_loses_its_place_but_not_its_slot() {
    on_paused_time(|| async {
        let bank = Bank::open(Options::default());
        change(&bank, "rollout", many("a", "hangs").take(9).chain(many("a", "works")));
        assert_eq!(reconciles(&bank).await.len(), 9);
        pass(seconds(1)).await;
        assert_eq!((bank.take_log().len(), bank.actors.running()), (100, 9));
    });
}

#[test]
fn a_long_reconcile_keeps_its_place_unless_its_writes_are_slow() {
    for (does, expected) in [("writes-every-100", 9), ("writes-every-900", 109)] {
        on_paused_time(move || async move {
            let bank = Bank::open(Options::default());
            change(&bank, "rollout", many("a", does).take(9).chain(many("a", "works")));
            pass(seconds(5)).await;
            assert_eq!(bank.take_log().len(), expected, "{does}");
        });
    }
}

#[test]
fn work_keeps_its_place_while_steps_in_its_namespace_wait_for_slots() {
    for (namespace, is_kept) in [("a", true), ("b", false)] {
        on_paused_time(move || async move {
            let bank = Bank::open(Options::default());
            change(&bank, "rollout", many("a", "waits"));
            for number in 0..100 {
                bank.tell(&blue(format!("{namespace}/{number}")), Order::Take(seconds(2)));
            }
            pass(seconds(5)).await;
            let begun = bank.take_log().iter().filter(|line| line.starts_with("Red")).count();
            assert_eq!(begun == 9, is_kept, "{begun} beside steps in {namespace}");
        });
    }
}

#[test]
fn heavy_work_is_begun_for_fewer_at_a_time() {
    on_paused_time(|| async {
        let bank = Bank::open(Options::default());
        change(&bank, "rollout", many("a", "heavy-waits"));
        assert_eq!(reconciles(&bank).await.len(), 9, "their weight is not known yet");
        many("a", "heavy-waits").take(9).for_each(|key| bank.tell(&key, Order::Finish));
        assert_eq!(reconciles(&bank).await.len() - 9, 4);
    });
}

#[test]
fn a_fix_does_not_wait_for_each_of_many_large_changes() {
    on_paused_time(|| async {
        let (bank, keys) = (Bank::open(Options::default()), many("a", "hangs").collect::<Vec<_>>());
        for cause in (0..20).map(|number| format!("change {number}").into()) {
            bank.actors.wake_all(keys.iter().map(|key| (key, ReconcileReason::Change)), Some(&cause));
        }
        assert_eq!(reconciles(&bank).await.len(), 9, "they are one rollout");
        bank.actors
            .wake_all(keys[98..].iter().map(|key| (key, ReconcileReason::Change)), Some(&"fix".into()));
        assert_eq!(reconciles(&bank).await.len(), 2);
    });
}

#[test]
fn an_actor_that_awaits_results_collects_changes_for_longer() {
    for (name, debounce, expected) in
        [("a/works", 100, 100), ("a/expects", 100, 400), ("a/expects", 300, 800)]
    {
        on_paused_time(move || async move {
            let bank = Bank::open(Options { debounce: millis(debounce), ..Options::default() });
            change(&bank, "first", [red(name)]);
            assert_eq!(reconciles(&bank).await.len(), 1);
            change(&bank, "second", [red(name)]);
            pass(millis(expected - 30)).await;
            assert_eq!(reconciles(&bank).await.len(), 0, "{name}");
            pass(millis(20)).await;
            assert_eq!(reconciles(&bank).await.len(), 1, "{name}");
        });
    }
}
