//! The order of availability checks.

use std::time::Duration;

use crate::support::moment;
use proptest::prelude::*;
use solar_core::component_version::availability::{Lane, Turns};
use solar_core::naming::object::ObjectName;
use solar_core::time::moment::Moment;

fn name(text: &str) -> ObjectName {
    ObjectName::new("edge", text)
}

fn enqueue(turns: &mut Turns, host: &str, version: &str) -> Option<usize> {
    stand_in(turns, host, version, Lane::Due)
}

fn stand_in(turns: &mut Turns, host: &str, version: &str, lane: Lane) -> Option<usize> {
    turns.enqueue(&name(version), host, Moment::START, lane)
}

/// Starts as many checks as possible.
fn begun(turns: &mut Turns, now: Moment) -> Vec<String> {
    let mut begun = Vec::new();
    while let Some(host) = turns.first(now, |_, _| true) {
        begun.push(turns.begin(&host).unwrap().version.name.to_string());
    }
    begun
}

/// Starts all checks one after the other. Each ends at once.
fn served(turns: &mut Turns) -> Vec<String> {
    let mut served = Vec::new();
    while let Some(host) = turns.first(Moment::START, |_, _| true) {
        served.push(turns.begin(&host).unwrap().version.name.to_string());
        turns.ended(&host, Moment::START);
    }
    served
}

#[test]
fn checks_of_one_host_start_in_order_of_arrival() {
    let mut turns = Turns::new(4, 100);
    let places: Vec<_> =
        ["a", "b", "c"].iter().map(|version| enqueue(&mut turns, "h", version).unwrap()).collect();
    assert_eq!(places, [0, 1, 2]);
    assert_eq!(served(&mut turns), ["a", "b", "c"]);
}

#[test]
fn hosts_take_turns_and_each_version_gets_the_number_of_earlier_checks() {
    let mut turns = Turns::new(4, 100);
    let asked = [("g", "g0"), ("g", "g1"), ("g", "g2"), ("h", "h0"), ("i", "i0"), ("i", "i1")];
    for (host, version) in asked {
        enqueue(&mut turns, host, version);
    }
    // The number is computed again when all versions have arrived.
    let mut told: Vec<_> =
        asked.iter().map(|(host, version)| (enqueue(&mut turns, host, version).unwrap(), *version)).collect();
    told.sort_unstable();
    let order = ["g0", "h0", "i0", "g1", "i1", "g2"];
    assert_eq!(told, order.iter().copied().enumerate().collect::<Vec<_>>());
    assert_eq!(served(&mut turns), order);
}

#[test]
fn a_version_keeps_its_place_unless_its_host_changes() {
    let mut turns = Turns::new(4, 100);
    for version in ["a", "b", "c"] {
        enqueue(&mut turns, "h", version);
    }
    assert_eq!(enqueue(&mut turns, "h", "a"), Some(0));
    enqueue(&mut turns, "i", "d");
    enqueue(&mut turns, "i", "b");
    assert_eq!(turns.waiting(), 4);
    assert_eq!(served(&mut turns), ["a", "d", "c", "b"]);
}

#[test]
fn deleted_versions_are_skipped() {
    let mut turns = Turns::new(4, 100);
    for version in ["a", "b", "c"] {
        enqueue(&mut turns, "h", version);
    }
    let host = turns.first(Moment::START, |version, _| *version.name == *"c").unwrap();
    assert_eq!((&*turns.begin(&host).unwrap().version.name, turns.waiting()), ("c", 0));
    enqueue(&mut turns, "h", "d");
    turns.remove(&name("d"));
    assert_eq!(turns.first(Moment::START, |_, _| true), None);
}

#[test]
fn a_full_queue_does_not_affect_other_hosts() {
    let mut turns = Turns::new(4, 2);
    assert_eq!([enqueue(&mut turns, "h", "a"), enqueue(&mut turns, "h", "b")], [Some(0), Some(1)]);
    assert_eq!(enqueue(&mut turns, "h", "c"), None);
    assert_eq!(enqueue(&mut turns, "h", "a"), Some(0));
    assert!(enqueue(&mut turns, "i", "c").is_some());
}

#[test]
fn a_single_host_can_use_all_runners() {
    let mut turns = Turns::new(4, 100);
    for version in ["a", "b", "c", "d", "e"] {
        enqueue(&mut turns, "h", version);
    }
    assert_eq!(begun(&mut turns, Moment::START), ["a", "b", "c", "d"]);
    turns.ended("h", Moment::START);
    assert_eq!(begun(&mut turns, Moment::START), ["e"]);
}

#[test]
fn a_hanging_host_has_only_its_share_of_the_runners() {
    let mut turns = Turns::new(4, 100);
    for number in 0..20 {
        enqueue(&mut turns, "hangs", &format!("h{number}"));
    }
    enqueue(&mut turns, "answers", "a0");
    enqueue(&mut turns, "answers", "a1");
    assert_eq!(begun(&mut turns, Moment::START), ["a0", "h0", "a1", "h1"]);
    // The hanging hosts keep two runners. The healthy host can use the others at any time.
    for second in 0..30 {
        let now = moment(second);
        turns.ended("answers", now);
        enqueue(&mut turns, "answers", &format!("b{second}"));
        assert_eq!(begun(&mut turns, now), [format!("b{second}")]);
    }
    turns.ended("answers", moment(30));
    turns.ended("answers", moment(30));
    assert_eq!(begun(&mut turns, moment(39)), ["h2"], "one runner is reserved");
    assert_eq!(begun(&mut turns, moment(40)), ["h3"], "the reservation ends after ten seconds");
}

#[test]
fn a_slow_host_with_many_versions_leaves_one_runner_to_others() {
    let mut turns = Turns::new(4, 100);
    for number in 0..20 {
        enqueue(&mut turns, "slow", &format!("s{number}"));
    }
    let small = ["a", "b", "c"];
    for host in small {
        enqueue(&mut turns, host, &format!("{host}0"));
    }
    assert_eq!(begun(&mut turns, Moment::START), ["a0", "b0", "c0", "s0"]);
    for host in small {
        turns.ended(host, Moment::START);
    }
    assert_eq!(begun(&mut turns, Moment::START), ["s1", "s2"]);
    // Each check of the small hosts finds a free runner.
    for (number, host) in (0_u64..).zip(small.iter().cycle().take(30)) {
        let now = Moment::START + Duration::from_millis(100 * number);
        let version = format!("{host}{number}");
        enqueue(&mut turns, host, &version);
        assert_eq!(begun(&mut turns, now), [version]);
        turns.ended(host, now);
    }
}

#[test]
fn two_hanging_hosts_leave_a_runner_to_a_third() {
    let mut turns = Turns::new(4, 100);
    for host in ["fine", "hangs-1", "hangs-2"] {
        for number in 0..20 {
            enqueue(&mut turns, host, &format!("{host}-{number}"));
        }
    }
    let fine = |turns: &Turns| {
        let (_, waiting, running) = turns.hosts().find(|(name, ..)| ***name == *"fine").unwrap();
        (waiting, running)
    };
    while fine(&turns).0 > 0 {
        begun(&mut turns, Moment::START);
        assert!(fine(&turns).1 > 0, "a runner is free for it");
        while fine(&turns).1 > 0 {
            turns.ended("fine", Moment::START);
        }
    }
}

#[test]
fn urgent_checks_get_every_other_turn_and_are_limited() {
    let mut turns = Turns::new(4, 1_000);
    for number in 0..10 {
        enqueue(&mut turns, "h", &format!("d{number}"));
    }
    assert_eq!(stand_in(&mut turns, "h", "s0", Lane::Soon), Some(1));
    assert_eq!(stand_in(&mut turns, "h", "d7", Lane::Soon), Some(3), "it starts earlier there");
    assert_eq!(stand_in(&mut turns, "h", "d1", Lane::Soon), Some(3), "it is not");
    assert_eq!(served(&mut turns), ["s0", "d0", "d7", "d1", "d2", "d3", "d4", "d5", "d6", "d8", "d9"]);
    for number in 0..300 {
        enqueue(&mut turns, "h", &format!("d{number:03}"));
    }
    for number in 0..300 {
        stand_in(&mut turns, "h", &format!("d{number:03}"), Lane::Soon);
    }
    let order = served(&mut turns);
    assert_eq!(order.len(), 300);
    let place = |version: &str| order.iter().position(|served| served == version).unwrap();
    for number in 0..300 {
        assert!(
            place(&format!("d{number:03}")) <= 2 * number + 100,
            "no check is delayed for long: {order:?}"
        );
    }
}

#[test]
fn checks_missed_before_the_start_come_last_and_the_latest_of_them_first() {
    let mut turns = Turns::new(4, 1_000);
    for (version, age) in [("b29", 29), ("b2", 2), ("b17", 17), ("b4", 4), ("b25", 25)] {
        stand_in(&mut turns, "h", version, Lane::LookBack { age: Duration::from_secs(age) });
    }
    for number in 0..3 {
        enqueue(&mut turns, "h", &format!("d{number}"));
    }
    let again = Lane::LookBack { age: Duration::from_secs(1) };
    stand_in(&mut turns, "h", "b17", again);
    assert_eq!(stand_in(&mut turns, "h", "b29", Lane::Due), Some(3), "it is due again");
    assert_eq!(stand_in(&mut turns, "h", "b4", Lane::Soon), Some(1));
    assert_eq!(served(&mut turns), ["b4", "d0", "d1", "d2", "b29", "b2", "b17", "b25"]);
}

#[test]
fn the_order_of_missed_checks_changes_with_each_interval() {
    let interval = Duration::from_secs(300);
    let first_half = |wall: i64| {
        let wall = jiff::Timestamp::from_second(wall).unwrap();
        let mut turns = Turns::new(4, 1_000).starting_at(wall, interval);
        for number in 0..100 {
            let age = Duration::from_millis(100 * number);
            stand_in(&mut turns, "h", &format!("b{number}"), Lane::LookBack { age });
        }
        served(&mut turns)[..50].iter().cloned().collect::<std::collections::BTreeSet<_>>()
    };
    assert_eq!(first_half(0), first_half(299), "the order is the same for the whole interval");
    for interval in 0..10 {
        let both: std::collections::BTreeSet<_> =
            first_half(300 * interval).union(&first_half(300 * (interval + 1))).cloned().collect();
        assert!(both.len() >= 75, "{}", both.len());
    }
}

#[test]
fn a_paused_host_does_not_delay_others() {
    let second = Duration::from_secs;
    let interval = second(300);
    for (asked, rest) in
        [(Some(second(60)), 60), (Some(second(3_600)), 300), (Some(Duration::ZERO), 1), (None, 10)]
    {
        let mut turns = Turns::new(4, 100);
        for number in 0..6 {
            enqueue(&mut turns, "refuses", &format!("r{number}"));
        }
        assert_eq!(begun(&mut turns, moment(0)), ["r0", "r1", "r2", "r3"]);
        turns.ended("refuses", moment(0));
        turns.pause("refuses", asked, interval, moment(0));
        for _ in 0..3 {
            turns.ended("refuses", moment(0));
        }
        // Meanwhile another host uses all runners.
        for number in 0..5 {
            enqueue(&mut turns, "fine", &format!("f{number}"));
        }
        let almost = moment(rest) - Duration::from_millis(1);
        assert_eq!(begun(&mut turns, almost), ["f0", "f1", "f2", "f3"], "{asked:?}");
        assert_eq!(turns.paused_until(almost), Some(moment(rest)));
        for _ in 0..4 {
            turns.ended("fine", almost);
        }
        assert_eq!(turns.waiting(), 3, "all keep their places");
        let next = begun(&mut turns, moment(rest));
        assert!(next.contains(&"r4".to_owned()), "{next:?}");
        assert_eq!(turns.paused_until(moment(rest)), None);
    }
}

#[test]
fn after_a_pause_a_host_gets_one_check_at_a_time_until_it_responds() {
    let second = Duration::from_secs;
    let mut turns = Turns::new(4, 100);
    for number in 0..9 {
        enqueue(&mut turns, "h", &format!("r{number}"));
    }
    assert_eq!(begun(&mut turns, moment(0)).len(), 4);
    for _ in 0..4 {
        turns.ended("h", moment(1));
        turns.pause("h", Some(second(5)), second(300), moment(1));
    }
    assert_eq!(begun(&mut turns, moment(1)), [""; 0]);
    assert_eq!(begun(&mut turns, moment(6)), ["r4"]);
    turns.ended("h", moment(7));
    turns.pause("h", Some(second(5)), second(300), moment(7));
    assert_eq!(begun(&mut turns, moment(12)), ["r5"]);
    // The pause is kept when the actor restarts.
    let mut again = turns.emptied();
    enqueue(&mut again, "h", "r6");
    enqueue(&mut again, "h", "r7");
    assert_eq!(begun(&mut again, moment(11)), [""; 0]);
    assert_eq!(begun(&mut again, moment(12)), ["r6"]);
    turns.ended("h", moment(13));
    assert_eq!(begun(&mut turns, moment(13)), ["r6", "r7", "r8"]);
}

#[test]
fn the_pause_of_a_host_delays_only_its_own_start_times() {
    let (second, pace) = (Duration::from_secs, Duration::from_millis(100));
    let mut turns = Turns::new(4, 100);
    for number in 0..5 {
        enqueue(&mut turns, "refuses", &format!("r{number}"));
    }
    begun(&mut turns, moment(0));
    turns.ended("refuses", moment(0));
    turns.pause("refuses", Some(second(60)), second(300), moment(0));
    let tell = |turns: &mut Turns, host: &str, version: &str| {
        let before = enqueue(turns, host, version).unwrap();
        let estimate = Moment::START + pace * (u32::try_from(before).unwrap() + 1);
        turns.assign_start(&name(version), estimate, pace, Moment::START)
    };
    let told = [tell(&mut turns, "refuses", "r4"), tell(&mut turns, "refuses", "r5")];
    assert!(told[0] > moment(60) && told[1] > told[0] && told[1] < moment(62), "{told:?}");
    assert!(tell(&mut turns, "fine", "f0") < moment(1));
}

#[test]
fn a_version_that_finds_a_full_queue_keeps_its_old_place() {
    let mut turns = Turns::new(4, 2);
    for (host, version) in [("h", "a"), ("h", "b"), ("i", "c"), ("i", "d")] {
        enqueue(&mut turns, host, version);
    }
    assert_eq!(enqueue(&mut turns, "i", "a"), None);
    assert_eq!(turns.waiting(), 4);
    assert!(enqueue(&mut turns, "h", "a").is_some());
    assert_eq!(served(&mut turns), ["a", "c", "b", "d"]);
}

#[test]
fn a_full_queue_is_swept_but_not_repeatedly() {
    let mut turns = Turns::new(4, 3);
    for version in ["a", "b", "c"] {
        enqueue(&mut turns, "h", version);
    }
    enqueue(&mut turns, "i", "b2");
    let mut looked_at = 0;
    let mut sweep = |turns: &mut Turns, at, gone: &[&str]| {
        turns.sweep("h", moment(at), |version| {
            looked_at += 1;
            !gone.contains(&&*version.name)
        });
    };
    sweep(&mut turns, 0, &["b", "b2"]);
    assert_eq!(turns.waiting(), 3);
    assert!(enqueue(&mut turns, "h", "d").is_some());
    assert_eq!(enqueue(&mut turns, "h", "e"), None);
    sweep(&mut turns, 9, &["a"]);
    assert_eq!(enqueue(&mut turns, "h", "e"), None, "it was done a moment ago");
    sweep(&mut turns, 10, &["a"]);
    sweep(&mut turns, 30, &["c"]);
    assert_eq!(looked_at, 6, "a queue with room is not swept");
    assert!(enqueue(&mut turns, "h", "e").is_some());
    assert_eq!(served(&mut turns), ["c", "b2", "d", "e"]);
}

#[test]
fn assigned_start_times_increase_while_checks_wait() {
    let pace = Duration::from_millis(100);
    let mut turns = Turns::new(4, 100);
    let mut told = Vec::new();
    let tell = |turns: &mut Turns, host: &str, version: &str, now| {
        let before = enqueue(turns, host, version).unwrap();
        turns.assign_start(&name(version), now + pace * (u32::try_from(before).unwrap() + 1), pace, now)
    };
    for number in 0..5 {
        told.push(tell(&mut turns, "h", &format!("h{number}"), Moment::START));
    }
    for number in 0..5 {
        told.push(tell(&mut turns, "g", &format!("g{number}"), Moment::START));
        told.push(tell(&mut turns, "h", &format!("i{number}"), Moment::START));
    }
    assert!(told.windows(2).all(|pair| pair[1] >= pair[0] + pace), "{told:?}");
    assert_eq!(tell(&mut turns, "h", "h3", Moment::START), told[3], "a version keeps its start time");
    let late = told[3] + pace;
    assert!(tell(&mut turns, "h", "h3", late) > *told.last().unwrap(), "its start time has passed");
    served(&mut turns);
    let now = moment(1);
    assert_eq!(tell(&mut turns, "h", "again", now), now + pace, "no other version waits");
}

#[test]
fn hosts_take_turns_if_there_are_more_than_runners() {
    let mut turns = Turns::new(4, 100);
    for host in ["a", "b", "c", "d", "e", "f"] {
        for number in 0..2 {
            enqueue(&mut turns, host, &format!("{host}{number}"));
        }
    }
    assert_eq!(begun(&mut turns, Moment::START), ["a0", "b0", "c0", "d0"]);
    turns.ended("b", Moment::START);
    assert_eq!(begun(&mut turns, Moment::START), ["e0"]);
    turns.ended("a", Moment::START);
    turns.ended("c", Moment::START);
    assert_eq!(begun(&mut turns, Moment::START), ["f0", "a1"]);
}

proptest! {
    /// No check starves: each starts before the ones that joined the queue later, and all of them start.
    #[test]
    fn each_check_starts_once_and_in_the_order_of_its_queue(asked in prop::collection::vec((0..5_u8, 0..40_u8), 1..120)) {
        let mut turns = Turns::new(4, 1_000);
        let mut queues: Vec<(u8, u8)> = Vec::new();
        for (host, version) in asked {
            let version_name = format!("v{version}");
            if queues.contains(&(host, version)) {
                enqueue(&mut turns, &host.to_string(), &version_name);
                continue;
            }
            queues.retain(|(_, other)| *other != version);
            queues.push((host, version));
            enqueue(&mut turns, &host.to_string(), &version_name);
        }
        prop_assert_eq!(turns.waiting(), queues.len());
        let order = served(&mut turns);
        prop_assert_eq!(order.len(), queues.len());
        for host in 0..5 {
            let of_host: Vec<_> = queues.iter().filter(|(at, _)| *at == host).map(|(_, v)| format!("v{v}")).collect();
            let served: Vec<_> = order.iter().filter(|version| of_host.contains(version)).cloned().collect();
            prop_assert_eq!(served, of_host);
        }
    }

    /// For any sequence of events: at most four checks run; paused hosts get none; a host that is not paused waits only
    /// if all runners are busy; all checks start in the end.
    #[test]
    fn paused_hosts_get_no_checks_and_delay_no_others(happens in prop::collection::vec(happening(), 1..150)) {
        let interval = Duration::from_secs(300);
        let mut turns = Turns::new(4, 1_000);
        let mut now = Moment::START;
        let mut rests = [Moment::START; 3];
        let mut waiting = std::collections::BTreeSet::new();
        let number = |host: &str| host.parse::<usize>().unwrap();
        let drain = Happening::Later(300);
        let end = (0..3).cycle().map(Happening::Answers).take(30).chain([drain]);
        let end: Vec<_> = end.cycle().take(31 * 60).collect();
        for happening in happens.into_iter().chain(end) {
            match happening {
                Happening::Asks(host, version) => {
                    enqueue(&mut turns, &host.to_string(), &format!("{host}-{version}"));
                    waiting.insert(format!("{host}-{version}"));
                }
                Happening::Later(seconds) => now += Duration::from_secs(seconds),
                Happening::Answers(host) => turns.ended(&host.to_string(), now),
                Happening::Refuses(host, seconds) => {
                    let host = host.to_string();
                    if turns.hosts().any(|(name, _, running)| **name == *host && running > 0) {
                        turns.ended(&host, now);
                        turns.pause(&host, Some(Duration::from_secs(seconds)), interval, now);
                        let rest = Duration::from_secs(seconds.clamp(1, 300));
                        rests[number(&host)] = rests[number(&host)].max(now + rest);
                    }
                }
            }
            while let Some(host) = turns.first(now, |_, _| true) {
                prop_assert!(now >= rests[number(&host)], "{} is left alone", host);
                let turn = turns.begin(&host).unwrap();
                prop_assert!(waiting.remove(&*turn.version.name), "once only");
            }
            let running: usize = turns.hosts().map(|(.., running)| running).sum();
            prop_assert!(running <= 4);
            for (host, waiting, its) in turns.hosts() {
                let waits = waiting > 0 && its == 0 && now >= rests[number(host)];
                prop_assert!(!waits || running == 4, "{} waits for nothing", host);
            }
        }
        prop_assert_eq!((turns.waiting(), waiting.len()), (0, 0));
    }
}

#[derive(Clone, Debug)]
enum Happening {
    Asks(u8, u8),
    Answers(u8),
    Refuses(u8, u64),
    Later(u64),
}

fn happening() -> impl Strategy<Value = Happening> {
    prop_oneof![
        5 => (0..3_u8, 0..30_u8).prop_map(|(host, version)| Happening::Asks(host, version)),
        3 => (0..3_u8).prop_map(Happening::Answers),
        1 => (0..3_u8, 0..400_u64).prop_map(|(host, seconds)| Happening::Refuses(host, seconds)),
        1 => (0..60_u64).prop_map(Happening::Later),
    ]
}
