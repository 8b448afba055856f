//! An actor is made to panic, or is stopped, at each of its stages. Nothing that was sent to it is lost.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use object_actors::{HookAction, Spawner};

use crate::support::{Bank, Options, Order, job, millis, on_paused_time, pass, red, seconds};

/// Where the fault strikes: the label that the spawner's hook gets.
const STAGES: [&str; 6] = [
    "Red one handles a notification",
    "Red one handles its permit",
    "Red one",
    "Red one handles the end of a reconcile",
    "background task of Red one",
    "Red one handles the end of a background task",
];

/// Runs one case. Returns the sum of the account in the end, and after how many milliseconds it was complete.
fn run(stage: &'static str, verdict: HookAction, strike: usize) -> (u64, u128) {
    on_paused_time(move || async move {
        let seen = Mutex::new(0);
        let was_hit = Arc::new(AtomicBool::new(false));
        let hit = was_hit.clone();
        let hook = move |label: &str| {
            if label != stage {
                return HookAction::Go;
            }
            let mut seen = seen.lock().unwrap();
            *seen += 1;
            if *seen != strike {
                return HookAction::Go;
            }
            hit.store(true, Ordering::Relaxed);
            verdict
        };
        let mut options = Options { spawner: Spawner::hooked(Arc::new(hook)), ..Options::default() };
        // So that the account has to wait for its permit.
        options.settings.max_concurrent_reconciles = 1;
        let bank = Bank::open(options);
        bank.tell(&red("other"), Order::Take(millis(5)));
        pass(millis(1)).await;
        let one = red("one");
        bank.tell_from(job("a"), &one, Order::Add(1));
        bank.tell_from(job("b"), &one, Order::Fetch { host: "host", takes: millis(5), add: 10 });
        let began = tokio::time::Instant::now();
        bank.until("the fault strikes", |_| was_hit.load(Ordering::Relaxed)).await;
        bank.tell_from(job("c"), &one, Order::Add(100));
        bank.until("the last order is served", |bank| bank.sum(&one).is_some_and(|sum| sum >= 100)).await;
        let after = began.elapsed().as_millis();
        pass(seconds(1)).await;
        let fault = bank.actors.first_fault();
        assert_eq!(fault.is_some(), stage.starts_with("Red"), "{stage} {verdict:?}: {fault:?}");
        (bank.sum(&one).unwrap(), after)
    })
}

#[test]
fn an_actor_recovers_from_each_fault_and_loses_nothing_that_it_had_not_begun() {
    for (stage, verdict, strike, sum) in [
        // Before the reconcile takes its messages.
        (STAGES[0], HookAction::Panic, 1, 111),
        (STAGES[0], HookAction::Stop, 1, 111),
        (STAGES[1], HookAction::Panic, 1, 111),
        (STAGES[1], HookAction::Stop, 1, 111),
        (STAGES[2], HookAction::Panic, 1, 111),
        (STAGES[2], HookAction::Panic, 2, 111),
        // The background task is ordered by the reconcile's end, and is lost with it.
        (STAGES[3], HookAction::Panic, 1, 101),
        (STAGES[3], HookAction::Stop, 1, 101),
        // The task itself and its result.
        (STAGES[4], HookAction::Panic, 1, 101),
        (STAGES[4], HookAction::Panic, 2, 101),
        (STAGES[5], HookAction::Panic, 1, 101),
        (STAGES[5], HookAction::Stop, 1, 101),
    ] {
        let (found, after) = run(stage, verdict, strike);
        assert_eq!(found, sum, "{stage} {verdict:?} {strike}");
        assert!(after <= 250, "{stage} {verdict:?} {strike}: {after} ms");
    }
}

#[test]
fn there_is_never_a_second_reconcile_beside_one_whose_actor_was_stopped() {
    on_paused_time(|| async {
        let stop = Arc::new(AtomicBool::new(false));
        let stops = stop.clone();
        let hook = move |label: &str| {
            let is_due = label == "Red one handles a notification" && stops.swap(false, Ordering::Relaxed);
            if is_due { HookAction::Stop } else { HookAction::Go }
        };
        let bank = Bank::open(Options { spawner: Spawner::hooked(Arc::new(hook)), ..Options::default() });
        let one = red("one");
        bank.tell(&one, Order::Take(seconds(60)));
        pass(seconds(1)).await;
        stop.store(true, Ordering::Relaxed);
        bank.tell(&one, Order::Add(1));
        bank.until("the order is served", |bank| bank.sum(&one) == Some(1)).await;
        assert_eq!(bank.take_log(), ["Red one reconciles", "Red one reconciles", "Red one adds 1"]);
        assert_eq!(bank.actors.running(), 0, "the aborted reconcile has given its permit back");
    });
}

#[test]
fn a_task_that_is_frozen_is_never_polled_again() {
    on_paused_time(|| async {
        let freeze = |label: &str| if label == "Red one" { HookAction::Freeze } else { HookAction::Go };
        let bank = Bank::open(Options { spawner: Spawner::hooked(Arc::new(freeze)), ..Options::default() });
        bank.tell(&red("one"), Order::Add(1));
        bank.tell(&red("two"), Order::Add(2));
        pass(seconds(3_600)).await;
        assert_eq!((bank.sum(&red("one")), bank.sum(&red("two"))), (None, Some(2)));
        assert_eq!(bank.actors.running(), 1);
    });
}
