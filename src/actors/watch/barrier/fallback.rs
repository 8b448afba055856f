//! Reports that objects are listed because the barrier has proved nothing.

use std::sync::atomic::{AtomicBool, Ordering};

use super::KINDS;

/// The warning follows this many rounds in a row without a bookmark. A restart of the API server ends a watch early, too, but
/// then its lists fail as well.
const ROUNDS_UNTIL_WARNING: u8 = 3;

/// Why the barrier has proved nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fallback {
    /// The API server has named its version, but the second watch has ended before a bookmark with that version.
    NoBookmark,
    /// A request has failed.
    Error,
    /// The API server or the watch of the cache is too slow.
    Timeout,
    /// The objects are not all watched, they are being listed, or one of them cannot be read.
    IncompleteCache,
}

impl Fallback {
    const ALL: [Self; 4] = [Self::NoBookmark, Self::Error, Self::Timeout, Self::IncompleteCache];

    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::NoBookmark => "no_bookmark",
            Self::Error => "error",
            Self::Timeout => "timeout",
            Self::IncompleteCache => "incomplete_cache",
        }
    }

    fn counter(self, kind: &'static str) -> metrics::Counter {
        metrics::counter!("solar_barrier_fallbacks_total", "kind" => kind, "reason" => self.as_str())
    }

    /// Counts one step that lists the objects of `kind` for this reason.
    pub(crate) fn count(self, kind: &'static str) {
        self.counter(kind).increment(1);
    }

    /// Creates all series of the counter.
    pub(crate) fn start_counters() {
        for kind in KINDS {
            for reason in Self::ALL {
                reason.counter(kind).increment(0);
            }
        }
    }
}

/// How many rounds of one barrier in a row have had no bookmark.
#[derive(Clone, Copy, Default)]
pub(super) struct Streak(u8);

impl Streak {
    pub(super) fn after(self, round: Result<(), Fallback>) -> Self {
        Self(if round == Err(Fallback::NoBookmark) { self.0.saturating_add(1) } else { 0 })
    }

    fn is_lasting(self) -> bool {
        self.0 >= ROUNDS_UNTIL_WARNING
    }
}

/// The warning about missing bookmarks. All barriers of a process share it, because they have the same API server.
#[derive(Default)]
pub(super) struct Warning {
    is_logged: AtomicBool,
}

impl Warning {
    /// Logs the warning for the first `streak` that is long enough.
    pub(super) fn consider(&self, kind: &str, streak: Streak) {
        if streak.is_lasting() && !self.is_logged.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                kind,
                "watches end without a current bookmark, so cleanups list objects, which is safe but slow in a large fleet. The likely \
                 cause is an etcd older than 3.4.31, or a 3.5 older than 3.5.13: upgrade it. Otherwise look for a proxy that cuts \
                 watches. This is logged once; solar_barrier_fallbacks_total keeps counting"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Fallback::{Error, IncompleteCache, NoBookmark, Timeout};
    use super::Streak;

    #[test]
    fn only_three_rounds_in_a_row_without_a_bookmark_deserve_the_warning() {
        let missing = Err(NoBookmark);
        for (rounds, expected) in [
            (vec![Ok(()); 3], false),
            (vec![missing; 2], false),
            (vec![missing; 3], true),
            (vec![missing; 256], true),
            (vec![Err(Error), Ok(()), missing, missing, missing], true),
            // A restart, an outage and an overload.
            (vec![missing, Err(Error), Err(IncompleteCache), missing, missing], false),
            (vec![Err(Error); 9], false),
            (vec![Err(Timeout); 9], false),
            // Single cuts do not add up.
            (vec![missing, Ok(()), missing, Ok(()), missing], false),
        ] {
            let streak = rounds.iter().copied().fold(Streak::default(), Streak::after);
            assert_eq!(streak.is_lasting(), expected, "{rounds:?}");
        }
    }
}
