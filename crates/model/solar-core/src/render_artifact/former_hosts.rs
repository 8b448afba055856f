//! Decides when an earlier hostname of a Registry counts as closed.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::time::moment::Moment;

/// How long an earlier hostname must be silent.
const CLOSED_AFTER: Duration = Duration::from_hours(1);
/// After a longer pause between two comparisons, the hostname may have worked in between.
const LONGEST_PAUSE: Duration = Duration::from_mins(15);
/// Maximum number of remembered hostname changes. Further hostnames never count as closed.
const MAX_REMEMBERED: usize = 20_000;

/// The result of comparing the current hostname of a Registry with an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// Both lead to one registry.
    Same,
    /// They lead to different registries.
    Different,
    /// The earlier hostname did not respond.
    Unanswered,
    /// The comparison failed for another reason.
    Failed,
}

#[derive(Debug)]
enum Evidence {
    Different,
    Silent { since: Moment, last: Moment },
}

/// The results of comparisons, by namespace, earlier hostname and current hostname.
#[derive(Debug, Default)]
pub struct FormerHosts(BTreeMap<[String; 3], Evidence>);

impl FormerHosts {
    /// Records a comparison, and returns whether the earlier hostname counts as closed: it has been silent for an hour,
    /// and is not known to lead to another registry.
    pub fn record(&mut self, key: [&str; 3], comparison: Comparison, now: Moment) -> bool {
        let key = key.map(str::to_owned);
        let evidence = match (comparison, self.0.remove(&key)) {
            (Comparison::Different, _)
            | (Comparison::Unanswered | Comparison::Failed, Some(Evidence::Different)) => Evidence::Different,
            (Comparison::Same | Comparison::Failed, _) => return false,
            (Comparison::Unanswered, Some(Evidence::Silent { since, last }))
                if now <= last + LONGEST_PAUSE =>
            {
                Evidence::Silent { since, last: now }
            }
            (Comparison::Unanswered, _) => Evidence::Silent { since: now, last: now },
        };
        let is_closed = matches!(evidence, Evidence::Silent { since, .. } if now >= since + CLOSED_AFTER);
        if self.0.len() < MAX_REMEMBERED {
            self.0.insert(key, evidence);
        }
        is_closed
    }
}
