use std::time::Duration;

use backoff::Backoff;
use solar_core::time::schedule::until_next_check;

use crate::support::at;

const CHECKS: Backoff = Backoff { first: Duration::from_secs(5), longest: Duration::from_mins(5) };

#[test]
fn check_times_depend_only_on_the_start() {
    // The checks are due after 5, 15, 35, 75, 155 and 315 seconds, and then every 300 seconds.
    for (elapsed, seconds) in [
        (0, 5),
        (4, 1),
        (5, 10),
        (14, 1),
        (15, 20),
        (35, 40),
        (154, 1),
        (155, 160),
        (315, 300),
        (614, 1),
        (615, 300),
        (100_000, 215),
    ] {
        let wait = until_next_check(at(0), at(elapsed), CHECKS, 0.0);
        assert_eq!(wait, Duration::from_secs(seconds), "after {elapsed} s");
    }
    assert_eq!(
        until_next_check(at(10), at(0), CHECKS, 0.0),
        CHECKS.first,
        "a start in the future counts as now"
    );
    assert_eq!(until_next_check(at(0), at(0), CHECKS, 1.0), Duration::from_millis(6_250));
    assert!(
        until_next_check(at(0), at(9), Backoff { first: Duration::ZERO, longest: Duration::ZERO }, 0.0)
            > Duration::ZERO
    );
}
