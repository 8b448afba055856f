//! When an earlier hostname of a Registry counts as closed.

use std::time::Duration;

use solar_core::render_artifact::{Comparison, FormerHosts};
use solar_core::time::moment::Moment;

#[test]
fn a_hostname_is_closed_after_an_hour_of_silence_unless_it_led_to_another_registry() {
    // One letter for every ten minutes: the initial of the result, or a space without a comparison.
    let table = [
        ("UUUUUU", false),
        ("UUUUUUU", true),
        ("UUUFUUUU", false),
        ("UUUSUUUU", false),
        ("UUU UUUU", false),
        ("FUUUUUUU", true),
        ("DFUUUUUUU", false),
        ("DSUUUUUUU", true),
    ];
    for (results, expected) in table {
        let (mut hosts, mut now, mut is_closed) = (FormerHosts::default(), Moment::START, false);
        for letter in results.chars() {
            now += Duration::from_mins(10);
            let comparison = match letter {
                'S' => Comparison::Same,
                'D' => Comparison::Different,
                'U' => Comparison::Unanswered,
                'F' => Comparison::Failed,
                _ => continue,
            };
            is_closed = hosts.record(["fleet", "old", "new"], comparison, now);
        }
        assert_eq!(is_closed, expected, "{results}");
        assert!(!hosts.record(["fleet", "other", "new"], Comparison::Unanswered, now));
    }
}
