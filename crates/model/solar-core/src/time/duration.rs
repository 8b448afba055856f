//! Durations as users write them.

use jiff::{SignedDuration, Span, SpanRelativeTo};

/// Parses a duration such as `90s`, `1h30m` or `2d`. A day has 24 hours.
pub fn parse(text: &str) -> Option<SignedDuration> {
    let with_days = || text.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok();
    text.parse().ok().or_else(with_days)
}
