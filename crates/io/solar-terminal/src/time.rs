//! Prints and parses spans of time.

use std::time::Duration;

use jiff::Timestamp;

/// Returns the time since `since` with one unit, such as `5h`.
pub fn age(since: Timestamp, now: Timestamp) -> String {
    units(now.as_second().saturating_sub(since.as_second()).try_into().unwrap_or(0)).0
}

/// Like [`age`], with a second unit where it matters, such as `5h12m`, and with milliseconds below a second.
pub fn exact_age(time: Duration) -> String {
    if time.as_secs() == 0 {
        return format!("{}ms", time.as_millis());
    }
    let (first, second) = units(time.as_secs());
    first + &second
}

/// Returns the first and the second unit of an age. The second may be empty.
fn units(seconds: u64) -> (String, String) {
    let (minutes, hours, days) = (seconds / 60, seconds / 3_600, seconds / 86_400);
    let rest = |count: u64, unit: char| if count == 0 { String::new() } else { format!("{count}{unit}") };
    match seconds {
        0..120 => (format!("{seconds}s"), String::new()),
        120..600 => (format!("{minutes}m"), rest(seconds % 60, 's')),
        600..7_200 => (format!("{minutes}m"), String::new()),
        7_200..172_800 => (format!("{hours}h"), rest(minutes % 60, 'm')),
        _ => (format!("{days}d"), rest(hours % 24, 'h')),
    }
}

/// Parses a duration such as `90s`, `5m` or `1h30m`.
pub fn duration(text: &str) -> Result<Duration, String> {
    let span = solar_core::time::duration::parse(text)
        .ok_or_else(|| format!("{text:?} is not a duration: write it like 90s, 5m or 1h30m"))?;
    Duration::try_from(span).map_err(|_| format!("{text:?} is less than zero"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ages_have_one_unit() {
        let since = Timestamp::UNIX_EPOCH;
        for (seconds, expected) in
            [(-5, "0s"), (119, "119s"), (120, "2m"), (7_199, "119m"), (7_200, "2h"), (200_000, "2d")]
        {
            assert_eq!(age(since, Timestamp::from_second(seconds).unwrap()), expected);
        }
    }

    #[test]
    fn ages_have_at_most_two_units() {
        for (millis, text) in [
            (0, "0ms"),
            (40, "40ms"),
            (1_900, "1s"),
            (119_000, "119s"),
            (130_000, "2m10s"),
            (5_000_000, "83m"),
            (7_200_000, "2h"),
            (18_720_000, "5h12m"),
            (266_400_000, "3d2h"),
        ] {
            assert_eq!(exact_age(Duration::from_millis(millis)), text);
        }
    }
}
