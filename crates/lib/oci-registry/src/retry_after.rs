//! The HTTP header `Retry-After` (RFC 9110, 10.2.3).

use std::time::Duration;

use http::{HeaderMap, header};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

/// The three date formats that a recipient must accept (RFC 9110, 5.6.7). Senders use only the first.
const DATES: [&str; 3] = ["%a, %d %b %Y %H:%M:%S GMT", "%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %Y"];

/// The longest delay that is respected. A registry that asks for more is misconfigured, and a longer wait would hide
/// its recovery.
const LONGEST: Duration = Duration::from_hours(1);

/// Returns the requested delay, at most [`LONGEST`]. `None` if there is none, or if it has passed.
///
/// The header contains seconds or a date. A date is compared with the `Date` header, so clock skew does not matter.
pub(crate) fn wait(headers: &HeaderMap) -> Option<Duration> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let value = text(header::RETRY_AFTER)?.trim();
    if !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit()) {
        // A number that does not fit is a long delay, too.
        return Some(value.parse().map_or(LONGEST, Duration::from_secs).min(LONGEST));
    }
    let wait = date(value)?.duration_since(date(text(header::DATE)?)?);
    Duration::try_from(wait).ok().filter(|wait| !wait.is_zero()).map(|wait| wait.min(LONGEST))
}

fn date(value: &str) -> Option<Timestamp> {
    let date = DATES.iter().find_map(|form| DateTime::strptime(form, value).ok())?;
    Some(date.to_zoned(TimeZone::UTC).ok()?.timestamp())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_and_dates_of_all_forms_are_read() {
        let now = header::HeaderValue::from_static("Sun, 06 Nov 1994 08:49:30 GMT");
        for (value, expected) in [
            ("0", Some(0)),
            ("120", Some(120)),
            (" 120 ", Some(120)),
            ("Sun, 06 Nov 1994 08:49:37 GMT", Some(7)),
            ("Sunday, 06-Nov-94 08:49:37 GMT", Some(7)),
            ("Sun Nov  6 08:49:37 1994", Some(7)),
            // No longer than an hour.
            ("3600", Some(3_600)),
            ("3601", Some(3_600)),
            ("31536000", Some(3_600)),
            ("9223372036854775807", Some(3_600)),
            ("18446744073709551616", Some(3_600)),
            ("Sun, 06 Nov 1994 09:49:30 GMT", Some(3_600)),
            ("Mon, 07 Nov 1994 08:49:30 GMT", Some(3_600)),
            ("Fri, 31 Dec 2100 23:59:59 GMT", Some(3_600)),
            // In the past, or right now.
            ("Sun, 06 Nov 1994 08:49:30 GMT", None),
            ("Sun, 06 Nov 1994 08:49:29 GMT", None),
            // Not a date, or not an HTTP date.
            ("", None),
            ("-1", None),
            ("1.5", None),
            ("soon", None),
            ("Mon, 06 Nov 1994 08:49:37 GMT", None),
            ("Sun, 06 Nov 1994 08:49:37 CET", None),
            ("Sun, 31 Feb 1995 08:49:37 GMT", None),
            ("1994-11-06T08:49:37Z", None),
        ] {
            let mut headers = HeaderMap::from_iter([(header::DATE, now.clone())]);
            headers.insert(header::RETRY_AFTER, header::HeaderValue::from_static(value));
            assert_eq!(wait(&headers), expected.map(Duration::from_secs), "{value:?}");
        }
    }

    #[test]
    fn a_date_is_ignored_without_a_date_header() {
        let date = header::HeaderValue::from_static("Fri, 31 Dec 2100 23:59:59 GMT");
        assert_eq!(wait(&HeaderMap::from_iter([(header::RETRY_AFTER, date)])), None);
    }
}
