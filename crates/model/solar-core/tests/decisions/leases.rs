//! Leader election: there are never two leaders.

use std::time::Duration;

use proptest::prelude::*;
use solar_core::time::lease::{Candidate, LeaseStep, LeaseTimes, SeenLease};
use solar_core::time::moment::Moment;

const TIMES: LeaseTimes = LeaseTimes {
    duration: Duration::from_secs(15),
    renew_deadline: Duration::from_secs(10),
    retry_period: Duration::from_secs(2),
};

fn at(seconds: u64) -> Moment {
    Moment::START + Duration::from_secs(seconds)
}

fn held(by: &str, version: u64) -> SeenLease {
    SeenLease {
        holder: by.into(),
        version: version.to_string(),
        duration: Duration::from_secs(15),
        clean: false,
    }
}

#[test]
fn a_missing_lease_is_created_and_a_released_one_is_taken_at_once() {
    let mut candidate = Candidate::default();
    assert_eq!(candidate.next(None, at(0), &TIMES), LeaseStep::Create);
    for clean in [false, true] {
        let given_up = SeenLease {
            holder: String::new(),
            version: "1".into(),
            duration: Duration::from_secs(15),
            clean,
        };
        assert_eq!(candidate.next(Some(given_up), at(0), &TIMES), LeaseStep::Take { clean });
    }
}

#[test]
fn a_leader_counts_as_dead_only_after_the_duration_of_its_lease() {
    let mut candidate = Candidate::default();
    assert_eq!(
        candidate.next(Some(held("a", 1)), at(100), &TIMES),
        LeaseStep::Wait(Duration::from_secs(2)),
        "whatever its age"
    );
    assert_eq!(
        candidate.next(Some(held("a", 1)), at(114), &TIMES),
        LeaseStep::Wait(Duration::from_secs(1)),
        "not later than needed"
    );
    assert_eq!(
        candidate.next(Some(held("a", 2)), at(114), &TIMES),
        LeaseStep::Wait(Duration::from_secs(2)),
        "it was renewed"
    );
    assert_eq!(candidate.next(Some(held("a", 2)), at(128), &TIMES), LeaseStep::Wait(Duration::from_secs(1)));
    assert_eq!(candidate.next(Some(held("a", 2)), at(129), &TIMES), LeaseStep::Take { clean: false });
    let mut longer = held("a", 3);
    longer.duration = Duration::from_secs(60);
    candidate.next(Some(longer.clone()), at(130), &TIMES);
    assert_eq!(
        candidate.next(Some(longer), at(189), &TIMES),
        LeaseStep::Wait(Duration::from_secs(1)),
        "its holder's time counts"
    );
}

#[test]
fn a_deleted_lease_excludes_others_for_its_duration() {
    let mut candidate = Candidate::default();
    candidate.next(Some(held("a", 1)), at(100), &TIMES);
    assert_eq!(candidate.next(None, at(101), &TIMES), LeaseStep::Wait(Duration::from_secs(2)));
    assert_eq!(candidate.next(None, at(114), &TIMES), LeaseStep::Wait(Duration::from_secs(1)));
    assert_eq!(candidate.next(None, at(115), &TIMES), LeaseStep::Create);
}

#[test]
fn a_lease_without_a_duration_has_the_default_one() {
    let mut candidate = Candidate::default();
    let silent = SeenLease { duration: Duration::ZERO, ..held("a", 1) };
    assert_eq!(
        candidate.next(Some(silent.clone()), at(100), &TIMES),
        LeaseStep::Wait(Duration::from_secs(2))
    );
    assert_eq!(candidate.next(Some(silent), at(115), &TIMES), LeaseStep::Take { clean: false });
}

#[test]
fn intervals_that_permit_two_leaders_or_no_second_renewal_are_refused() {
    assert_eq!(TIMES.check(), Ok(()));
    let refused = |times: LeaseTimes| times.check().unwrap_err();
    assert!(
        refused(LeaseTimes { renew_deadline: Duration::from_secs(15), ..TIMES })
            .contains("--lease-renew-deadline")
    );
    assert!(
        refused(LeaseTimes { retry_period: Duration::from_secs(6), ..TIMES })
            .contains("--lease-retry-period")
    );
}

proptest! {
    /// One process is stopped for any time and renews whenever it runs. The other never begins to lead before the first
    /// one's own deadline.
    #[test]
    fn a_new_leader_never_starts_before_the_deadline_of_the_previous_one(
        renewals in prop::collection::vec(0_u64..8_000, 1..20),
        looks in prop::collection::vec(1_u64..3_000, 60..80),
    ) {
        // The times of the leader's renewals in milliseconds. Each is seen at once.
        let mut sent = vec![0_u64];
        for pause in renewals {
            sent.push(sent.last().unwrap() + pause);
        }
        let mut candidate = Candidate::default();
        let mut now = 0;
        for pause in looks {
            now += pause;
            let version = sent.iter().filter(|at| **at <= now).count() as u64;
            let step = candidate.next(Some(held("a", version)), Moment::START + Duration::from_millis(now), &TIMES);
            if matches!(step, LeaseStep::Take { .. }) {
                let last = sent[usize::try_from(version).unwrap() - 1];
                let deadline = Duration::from_millis(last) + TIMES.renew_deadline;
                prop_assert!(Duration::from_millis(now) > deadline);
                break;
            }
        }
    }
}
