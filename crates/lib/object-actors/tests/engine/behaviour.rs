//! Inbox, retries, timers, limits, background tasks and passivation.

use std::sync::Arc;
use std::time::Duration;

use actix_rt::{Arbiter, System};
use object_actors::{ReconcileReason, Retry, Undelivered};

use crate::support::{
    Bank, CURRENT_SPAN, Options, Order, blue, job, millis, on_paused_time, pass, red, seconds, take_parents,
};

#[test]
fn an_inbox_holds_the_last_message_of_each_sender_and_urgent_ones_first() {
    on_paused_time(|| async {
        let bank = Bank::closed(Options::default());
        let one = red("one");
        for number in 1..=100_000 {
            bank.tell_from(job("busy"), &one, Order::Add(number));
        }
        bank.tell_from(job("calm"), &one, Order::Add(1));
        bank.tell_from(job("urgent"), &one, Order::AddFirst(5));
        bank.tell_from(job("busy"), &one, Order::Add(7));
        pass(seconds(3_600)).await;
        let snapshot = bank.actors.snapshot(&one).unwrap();
        assert_eq!((snapshot.state, snapshot.messages, snapshot.reconciles), ("queued", 3, 0));
        bank.actors.open(["Red"]);
        pass(seconds(1)).await;
        let expected = ["Red one reconciles", "Red one adds 5", "Red one adds 7", "Red one adds 1"];
        assert_eq!(bank.take_log(), expected);
    });
}

#[test]
fn a_message_for_a_kind_that_does_not_run_or_of_a_wrong_type_is_refused() {
    on_paused_time(|| async {
        let bank = Bank::open(Options::default());
        let refused = bank.actors.send(&job("one"), red("one"), Order::Add(1));
        assert_eq!(refused, Err(Undelivered::NotRunning));
        assert_eq!(bank.actors.send(&red("one"), red("two"), "text"), Err(Undelivered::WrongType));
        bank.actors.stop();
        let refused = bank.actors.send(&red("one"), red("two"), Order::Add(1));
        assert_eq!(refused, Err(Undelivered::NotRunning));
    });
}

#[test]
fn changes_during_a_reconcile_cause_one_more() {
    on_paused_time(|| async {
        let bank = Bank::open(Options::default());
        let one = red("one");
        bank.tell(&one, Order::Take(seconds(5)));
        pass(seconds(1)).await;
        for _ in 0..1_000 {
            bank.actors.wake(&one, ReconcileReason::Change);
        }
        pass(seconds(3_600)).await;
        assert_eq!(bank.take_log(), ["Red one reconciles", "Red one reconciles"]);
    });
}

#[test]
fn reconciles_continue_the_trace_of_the_last_change_until_the_actor_is_passivated() {
    on_paused_time(|| async {
        let bank = Bank::open(Options { forgets: true, ..Options::default() });
        let one = red("one");
        CURRENT_SPAN.set(Some("change"));
        bank.actors.wake(&one, ReconcileReason::Change);
        CURRENT_SPAN.set(Some("message"));
        bank.tell(&one, Order::Fail(Retry::backoff(seconds(1))));
        CURRENT_SPAN.set(None);
        pass(seconds(60)).await;
        assert!(bank.take_times("reconciles").len() > 10);
        assert_eq!(take_parents(), [Some("change".to_owned())], "retries stay in the trace");

        CURRENT_SPAN.set(Some("next change"));
        bank.actors.wake(&one, ReconcileReason::Change);
        CURRENT_SPAN.set(None);
        bank.tell(&one, Order::Add(1));
        pass(seconds(60)).await;
        CURRENT_SPAN.set(Some("message"));
        bank.tell(&one, Order::Add(1));
        pass(seconds(1)).await;
        assert_eq!(take_parents(), ["next change", "message"].map(|parent| Some(parent.to_owned())));
    });
}

#[test]
fn failures_are_retried_as_their_error_says_and_keep_the_message() {
    let times = |retry| {
        on_paused_time(move || async move {
            let bank = Bank::open(Options::default());
            bank.tell(&red("one"), Order::Fail(retry));
            pass(seconds(8)).await;
            let times = bank.take_times("reconciles");
            bank.tell(&red("one"), Order::Add(3));
            pass(seconds(60)).await;
            assert_eq!(bank.sum(&red("one")), Some(3), "a later message replaces the one that fails");
            assert_eq!(bank.actors.snapshot(&red("one")).map(|snapshot| snapshot.failures), None);
            // The pauses between the attempts, rounded up to 50 ms to undo the jitter.
            times.windows(2).map(|pair| (pair[1] - pair[0]).div_ceil(50) * 50).collect::<Vec<_>>()
        })
    };
    let waits = times(Retry::soon(seconds(300)));
    assert_eq!(waits[..5], [50, 100, 150, 200, 250], "soon, then with backoff: {waits:?}");
    assert!(waits[5] > 2_000, "{waits:?}");
    let waits = times(Retry::backoff(millis(800)));
    assert!(waits[0] <= 200 && waits[2] > 500 && waits[8] <= 800, "{waits:?}");
    let waits = times(Retry::backoff(seconds(300)).not_before(Some(seconds(3))));
    assert_eq!(waits, [3_000, 3_000]);
}

#[test]
fn a_delay_without_end_is_shortened_to_a_day() {
    on_paused_time(|| async {
        let bank = Bank::open(Options::default());
        for wait in [seconds(1 << 63), Duration::MAX] {
            bank.tell(&red("one"), Order::Fail(Retry::backoff(seconds(300)).not_before(Some(wait))));
            pass(seconds(23 * 3_600)).await;
            assert_eq!(bank.take_log(), ["Red one reconciles"], "{wait:?}");
            pass(seconds(2 * 3_600)).await;
            assert_eq!(bank.take_log(), ["Red one reconciles"], "{wait:?}");
            assert_eq!(bank.actors.first_fault(), None, "{wait:?}");
        }
    });
}

#[test]
fn a_panic_loses_the_message_that_caused_it_and_no_other() {
    on_paused_time(|| async {
        let bank = Bank::open(Options::default());
        bank.tell_from(job("a"), &red("one"), Order::Add(1));
        bank.tell_from(job("b"), &red("one"), Order::Panic);
        bank.tell_from(job("c"), &red("one"), Order::Add(2));
        pass(seconds(1)).await;
        assert_eq!(bank.sum(&red("one")), Some(3));
        let fault = "Red one: the reconcile panicked: it was told to panic";
        assert_eq!(bank.actors.first_fault(), Some(fault));
    });
}

#[test]
fn reconciles_are_limited_and_kinds_take_turns() {
    on_paused_time(|| async {
        let mut options = Options::default();
        options.settings.max_concurrent_reconciles = 4;
        let bank = Bank::closed(options);
        for number in 0..6 {
            bank.tell(&red(number), Order::Take(seconds(10)));
        }
        bank.tell(&blue("last"), Order::Take(seconds(10)));
        pass(seconds(1)).await;
        let state = bank.actors.limiter_state();
        assert_eq!((state.running, state.queued.values().sum::<usize>(), state.limited), (0, 7, 0));
        bank.actors.open(["Red"]);
        pass(seconds(1)).await;
        let state = bank.actors.limiter_state();
        assert_eq!((state.running, state.queued.values().sum::<usize>(), state.limited), (2, 5, 4));
        assert_eq!(bank.actors.busy(), 6);
        bank.actors.open(["Blue"]);
        pass(seconds(60)).await;
        let log = bank.take_log();
        assert_eq!(log.len(), 7);
        assert_eq!(log[2], "Blue last reconciles", "before the four others: {log:?}");
        assert_eq!((bank.actors.running(), bank.actors.busy()), (0, 0));
    });
}

#[test]
fn no_reconcile_starts_after_the_end_has_begun() {
    on_paused_time(|| async {
        let mut options = Options::default();
        options.settings.max_concurrent_reconciles = 1;
        let bank = Bank::open(options);
        bank.tell(&red("runs"), Order::Take(seconds(10)));
        pass(seconds(1)).await;
        bank.tell(&red("waits"), Order::Add(1));
        pass(seconds(1)).await;
        assert_eq!(bank.actors.close(), 1);
        bank.tell(&red("late"), Order::Add(1));
        pass(seconds(60)).await;
        assert_eq!(bank.actors.close(), 0);
        assert_eq!(bank.take_log(), ["Red runs reconciles"]);
        bank.actors.stop();
        assert_eq!(bank.actors.keys(), []);
        pass(seconds(1)).await;
        assert_eq!(Arc::strong_count(&bank.app), 1, "no actor is left");
    });
}

#[test]
fn a_host_that_hangs_delays_only_its_own_background_tasks() {
    on_paused_time(|| async {
        let mut options = Options::default();
        options.settings.max_background_tasks = 1;
        let bank = Bank::open(options);
        let fetch = |host, takes| Order::Fetch { host, takes, add: 1 };
        bank.tell(&red("first"), fetch("hangs", seconds(100)));
        pass(seconds(1)).await;
        bank.tell(&red("second"), fetch("hangs", seconds(1)));
        bank.tell(&red("third"), fetch("answers", seconds(1)));
        pass(seconds(50)).await;
        assert_eq!(bank.sum(&red("third")), Some(1));
        let snapshot = bank.actors.snapshot(&red("second")).unwrap();
        assert_eq!((snapshot.state, snapshot.resource.as_deref()), ("background", Some("hangs")));
        // A reconcile does not wait for the background task of its own object.
        bank.tell(&red("second"), Order::Add(10));
        pass(seconds(1)).await;
        assert_eq!(bank.sum(&red("second")), Some(10));
        pass(seconds(51)).await;
        assert_eq!((bank.sum(&red("first")), bank.sum(&red("second"))), (Some(1), Some(11)));
    });
}

#[test]
fn an_idle_actor_ends_and_the_next_one_has_its_memory_and_timer() {
    on_paused_time(|| async {
        let bank = Bank::open(Options::default());
        let one = red("one");
        bank.tell_from(job("a"), &one, Order::Add(1));
        bank.tell_from(job("b"), &one, Order::Requeue(seconds(100)));
        pass(seconds(9)).await;
        assert_eq!(bank.actors.keys(), std::slice::from_ref(&one));
        pass(seconds(3)).await;
        assert_eq!(bank.actors.keys(), []);
        assert_eq!(bank.actors.known(), std::slice::from_ref(&one));
        assert!(bank.actors.snapshot(&one).is_none());
        assert!(bank.actors.next_timer(&one).is_some());
        bank.take_log();
        pass(seconds(89)).await;
        assert_eq!(bank.take_log(), ["Red one reconciles"], "its timer has started it");
        pass(seconds(60)).await;
        bank.tell(&one, Order::Add(10));
        pass(seconds(1)).await;
        assert_eq!(bank.sum(&one), Some(11));
    });
}

#[test]
fn the_history_of_an_object_survives_its_actors() {
    on_paused_time(|| async {
        let bank = Bank::open(Options { forgets: true, ..Options::default() });
        let one = red("one");
        bank.tell_from(job("a"), &one, Order::Add(1));
        bank.tell_from(job("b"), &one, Order::Add(2));
        bank.tell_from(job("c"), &one, Order::Take(seconds(3)));
        pass(seconds(60)).await;
        bank.tell(&one, Order::Panic);
        pass(seconds(60)).await;
        bank.tell(&one, Order::Fail(Retry::backoff(seconds(300)).not_before(Some(seconds(100)))));
        pass(seconds(1)).await;
        let past = bank.actors.history(&one);
        let results: Vec<_> =
            past.iter().map(|past| (past.result, past.writes, past.took.as_secs())).collect();
        // The panic is followed by a retry.
        assert_eq!(results, [("told", 0, 0), ("success", 0, 0), ("died", 0, 0), ("success", 2, 3)]);
        assert_eq!(past[3].reason, ReconcileReason::Message);
        assert_eq!(bank.actors.history(&blue("one")), []);
    });
}

#[test]
fn an_actor_whose_memory_may_be_forgotten_leaves_nothing() {
    on_paused_time(|| async {
        let bank = Bank::open(Options { forgets: true, ..Options::default() });
        bank.tell(&red("one"), Order::Add(1));
        pass(seconds(12)).await;
        assert_eq!(bank.actors.known(), []);
        bank.tell(&red("one"), Order::Add(10));
        pass(seconds(1)).await;
        assert_eq!(bank.sum(&red("one")), Some(10));
    });
}

#[test]
fn an_actor_with_something_to_do_is_not_passivated_and_no_message_is_lost_around_the_end() {
    on_paused_time(|| async {
        let bank = Bank::open(Options::default());
        let fetch = Order::Fetch { host: "host", takes: seconds(60), add: 1 };
        bank.tell(&red("fetches"), fetch);
        bank.tell(&red("runs"), Order::Take(seconds(60)));
        pass(seconds(50)).await;
        assert_eq!(bank.actors.keys(), [red("fetches"), red("runs")]);
        // One message at each millisecond around the time when the actor ends.
        let one = red("one");
        let mut sum = 0;
        for distance in 9_980..10_020 {
            sum += 1;
            bank.tell(&one, Order::Add(1));
            pass(millis(distance)).await;
            assert_eq!(bank.sum(&one), Some(sum), "{distance}");
        }
    });
}

#[test]
fn changes_are_collected_between_reconciles() {
    on_paused_time(|| async {
        let bank = Bank::open(Options { debounce: seconds(5), ..Options::default() });
        for _ in 0..100 {
            bank.actors.wake(&red("one"), ReconcileReason::Change);
            pass(millis(100)).await;
        }
        assert_eq!(bank.take_times("reconciles"), [0, 5_000]);
    });
}

#[test]
fn own_status_writes_wake_nobody_and_edits_of_others_do_at_a_slowing_pace() {
    on_paused_time(|| async {
        let bank = Bank::open(Options::default());
        let one = red("one");
        bank.tell(&one, Order::WriteStatus("1"));
        pass(millis(10)).await;
        assert_eq!(bank.take_times("reconciles"), [0]);
        bank.actors.show_status(&one, "1");
        pass(seconds(1)).await;
        assert_eq!(bank.take_log(), [""; 0]);
        for version in 2..102 {
            bank.actors.show_status(&one, &version.to_string());
            pass(millis(100)).await;
        }
        let times = bank.take_times("reconciles");
        assert!((4..=5).contains(&times.len()), "{times:?}");
    });
}

/// In real time, on several threads: actors end as soon as they are idle, while others keep sending to them.
#[test]
#[allow(clippy::disallowed_methods, reason = "the senders race with the actors")]
fn no_message_is_lost_between_an_actor_that_ends_and_the_next_one() {
    const SENDERS: u64 = 4;
    const MESSAGES: u64 = 5_000;
    let runtime = Arc::new(tokio::runtime::Runtime::new().unwrap());
    let system = {
        let runtime = runtime.clone();
        System::with_tokio_rt(move || runtime)
    };
    let threads: Vec<_> = (0..2)
        .map(|_| {
            let runtime = runtime.clone();
            Arbiter::with_tokio_rt(move || runtime)
        })
        .collect();
    system.block_on(async {
        let arbiters = threads.iter().map(Arbiter::handle).collect();
        let mut options = Options { arbiters, ..Options::default() };
        options.settings.passivate_after = millis(0);
        let bank = Bank::open(options);
        let keys = [red("one"), blue("two")];
        let senders = (0..SENDERS).map(|sender| {
            let (app, keys) = (bank.app.clone(), keys.clone());
            std::thread::spawn(move || {
                for number in 0..MESSAGES {
                    for key in &keys {
                        app.tell_from(job(format_args!("{sender} {number}")), key, Order::Add(1));
                    }
                }
            })
        });
        for sender in senders.collect::<Vec<_>>() {
            sender.join().unwrap();
        }
        for key in &keys {
            bank.until("all is counted", |bank| bank.sum(key) == Some(SENDERS * MESSAGES)).await;
        }
        bank.until("the actors end", |bank| bank.actors.keys().is_empty()).await;
    });
}

#[test]
fn a_queued_actor_only_starts_when_it_is_next_and_then_has_its_memory() {
    on_paused_time(|| async {
        let mut options = Options::default();
        options.settings.max_concurrent_reconciles = 1;
        let bank = Bank::open(options);
        bank.tell(&red(0), Order::Add(7));
        pass(seconds(30)).await;
        bank.tell(&blue("slow"), Order::Take(seconds(60)));
        pass(seconds(1)).await;
        bank.take_log();
        // Each running actor holds a reference.
        let references = Arc::strong_count(&bank.app);
        for number in [0, 1, 0, 2] {
            bank.actors.wake(&red(number), ReconcileReason::Change);
        }
        pass(seconds(30)).await;
        assert_eq!(Arc::strong_count(&bank.app), references);
        let shown = bank.actors.snapshot(&red(0)).unwrap();
        assert_eq!((shown.state, shown.since.elapsed()), ("queued", seconds(30)));
        assert_eq!((bank.actors.keys().len(), bank.actors.busy()), (4, 4));
        pass(seconds(30)).await;
        assert_eq!(bank.take_log(), ["Red 0 reconciles", "Red 1 reconciles", "Red 2 reconciles"]);
        assert_eq!(bank.sum(&red(0)), Some(7));
        assert_eq!(bank.actors.history(&red(1))[0].reason, ReconcileReason::Change);
    });
}

#[test]
fn actors_that_find_nothing_to_do_make_room_while_thousands_wait() {
    on_paused_time(|| async {
        let bank = Bank::closed(Options { never_yields: true, ..Options::default() });
        bank.tell(&red("saves"), Order::Add(7));
        bank.tell(&red("soon"), Order::Requeue(seconds(5)));
        pass(seconds(1)).await;
        for number in 0..3_000 {
            bank.actors.wake(&red(number), ReconcileReason::Change);
        }
        bank.actors.open(["Red"]);
        pass(seconds(1)).await;
        assert_eq!(bank.take_times("reconciles").len(), 3_002);
        let running = bank.actors.keys();
        assert!(running.len() < 1_100 && running.contains(&red("soon")), "{}", running.len());
        bank.tell(&red("saves"), Order::Add(1));
        pass(seconds(1)).await;
        assert_eq!(bank.sum(&red("saves")), Some(8));
    });
}

#[test]
fn endless_begun_work_of_one_kind_does_not_starve_another_kind() {
    on_paused_time(|| async {
        let mut options = Options::default();
        options.settings.max_concurrent_reconciles = 1;
        let bank = Bank::open(options);
        bank.tell(&red(0), Order::Take(seconds(1)));
        pass(millis(500)).await;
        for key in (2..100).map(red).chain((0..10).map(blue)) {
            bank.actors.wake(&key, ReconcileReason::Change);
        }
        for number in 1..70 {
            bank.tell(&red(number % 2), Order::Take(seconds(1)));
            pass(seconds(1)).await;
        }
        assert_eq!((bank.sum(&blue(9)), bank.sum(&red(11))), (Some(0), Some(0)));
    });
}

#[test]
fn a_pause_keeps_wakes_and_messages_until_it_ends() {
    on_paused_time(|| async {
        let bank = Bank::open(Options::default());
        let keys = [blue("woken"), blue("told")];
        bank.actors.pause(true);
        bank.actors.wake(&keys[0], ReconcileReason::Change);
        bank.tell(&keys[1], Order::Take(seconds(1)));
        let have_run = || keys.each_ref().map(|key| !bank.actors.history(key).is_empty());
        pass(seconds(60)).await;
        assert_eq!(have_run(), [false; 2]);
        bank.actors.pause(false);
        pass(seconds(2)).await;
        assert_eq!(have_run(), [true; 2]);
    });
}

#[test]
fn only_a_queued_actor_of_an_open_kind_is_limited() {
    on_paused_time(|| async {
        let mut options = Options::default();
        options.settings.max_concurrent_reconciles = 1;
        let bank = Bank::closed(options);
        bank.actors.open(["Blue"]);
        bank.tell(&blue("running"), Order::Take(seconds(60)));
        pass(seconds(1)).await;
        bank.actors.wake(&blue("queued"), ReconcileReason::Change);
        bank.actors.wake(&red("closed"), ReconcileReason::Change);
        let keys = [blue("running"), blue("queued"), red("closed"), blue("unknown")];
        assert_eq!(keys.map(|key| bank.actors.is_limited(&key)), [false, true, false, false]);
    });
}
