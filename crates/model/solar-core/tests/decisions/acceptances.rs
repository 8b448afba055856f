//! The condition `Accepted` that a Target sends to its ReleaseBindings.

use std::time::Duration;

use solar_core::naming::object::ObjectName;
use solar_core::reporting::condition::Wanted;
use solar_core::targets::{Acceptance, SentAcceptances};
use solar_core::time::moment::Moment;

fn verdict(binding: &str, hash: u64) -> Acceptance {
    let accepted = Wanted::yes("Accepted", "Accepted", "");
    Acceptance {
        binding: ObjectName::new("edge", binding),
        accepted,
        refused: None,
        hash,
        is_current: false,
        is_first: true,
        created: 0,
    }
}

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_condition_is_sent_again_with_backoff_and_a_new_one_at_once() {
    let mut told = SentAcceptances::default();
    let mut times = Vec::new();
    let mut now = Moment::START + SECOND;
    let acceptances = [verdict("a", 1)];
    for _ in 0..4 {
        let (due, next) = told.due(&acceptances, now, 0.0);
        assert_eq!(due.len(), 1);
        assert_eq!(due[0].1, times.is_empty(), "only the first is new");
        assert_eq!(told.due(&acceptances, now, 0.0), (vec![], next), "not before its time");
        times.push(now);
        now = next.unwrap();
    }
    let waits: Vec<Duration> = times.windows(2).map(|pair| pair[1].duration_since(pair[0])).collect();
    assert!(waits.is_sorted() && waits[0] <= SECOND && waits[2] >= 3 * waits[0], "{waits:?}");
    assert!(!told.is_dispensable());
    let acceptances = [verdict("a", 2), verdict("b", 1)];
    let (due, _) = told.due(&acceptances, now, 0.0);
    assert!(due.len() == 2 && due.iter().all(|(_, is_new)| *is_new), "{due:?}");
    assert!(told.is_dispensable(), "neither had to be told twice");
    assert_eq!(told.due(&[], now, 0.0), (vec![], None));
}

#[test]
fn a_condition_is_sent_again_while_the_cache_may_not_show_that_another_one_was_sent_last() {
    let mut told = SentAcceptances::default();
    let now = Moment::START + SECOND;
    let current = |hash| [Acceptance { is_current: true, ..verdict("a", hash) }];
    assert_eq!(told.due(&current(1), now, 0.0), (vec![], None), "the binding has it");
    assert_eq!(told.due(&[verdict("a", 2)], now, 0.0).0.len(), 1);
    assert_eq!(told.due(&current(1), now, 0.0).0.len(), 1, "the binding is about to get the other condition");
    assert_eq!(told.due(&current(1), now, 0.0), (vec![], None));
}
