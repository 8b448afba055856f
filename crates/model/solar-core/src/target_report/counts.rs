//! Counts Targets by their condition `Installed`.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use solar_api::conditions::installed::{FAILED, INSTALLING, SILENT, TYPE, UNHEALTHY, UP_TO_DATE};
use solar_api::conditions::ready;
use solar_api::conditions::releases_resolved::NO_RELEASE_BINDINGS;

use crate::naming::object::ObjectName;
use crate::reporting::condition;
use crate::targets::{CachedTarget, Readiness};

/// Status and reason of the Targets that are not up to date, the worst first.
const BEHIND: [(&str, &str); 4] =
    [("False", FAILED), ("False", UNHEALTHY), ("Unknown", SILENT), ("False", INSTALLING)];

/// The number of Targets with a report, and the names of the outdated Targets.
#[derive(Debug, Default)]
pub struct InstallationCounts {
    up_to_date: usize,
    /// For each of [`BEHIND`]: when a report could have shown the next state, and the Target.
    behind: [BTreeSet<(Timestamp, ObjectName)>; BEHIND.len()],
}

impl InstallationCounts {
    /// Updates the counts for a Target that changed from `old` to `new`.
    pub fn change(&mut self, old: Option<&CachedTarget>, new: Option<&CachedTarget>) {
        for (target, is_added) in [(old, false), (new, true)] {
            let Some(target) = target else { continue };
            let conditions = target.status.get().conditions;
            let Some(installed) = condition::find(&conditions, TYPE) else { continue };
            if installed.reason == UP_TO_DATE {
                self.up_to_date = self.up_to_date.saturating_add_signed(if is_added { 1 } else { -1 });
            } else if let Some(at) = BEHIND.iter().position(|(_, reason)| installed.reason == *reason) {
                let since = installed.last_transition_time.0;
                let due = since.saturating_add(target.report_interval).unwrap_or(since);
                // Nothing is due while the Target is suspended, or has no Releases.
                let is_idle = [ready::SUSPENDED, NO_RELEASE_BINDINGS].contains(&Readiness::of(target).reason);
                let entry = (if is_idle { Timestamp::MAX } else { due }, target.meta.name.clone());
                if is_added {
                    self.behind[at].insert(entry);
                } else {
                    self.behind[at].remove(&entry);
                }
            }
        }
    }

    /// Returns each status and reason with its number of Targets.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &'static str, usize)> {
        let behind =
            BEHIND.into_iter().zip(&self.behind).map(|((status, reason), it)| (status, reason, it.len()));
        [("True", UP_TO_DATE, self.up_to_date)].into_iter().chain(behind)
    }

    /// Returns the Targets that are not up to date: failed ones, unhealthy ones, silent ones, then the others.
    pub fn behind(&self) -> impl Iterator<Item = &ObjectName> {
        self.behind.iter().flatten().map(|(_, name)| name)
    }

    /// Returns the longest time for which a Target has been installing, beyond its interval of reports.
    pub fn longest_delay(&self, now: Timestamp) -> Duration {
        let [.., installing] = &self.behind;
        installing.first().and_then(|(due, _)| now.duration_since(*due).try_into().ok()).unwrap_or_default()
    }
}
