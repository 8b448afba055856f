//! The next step for one Target.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use solar_core::targets::Renewal;

/// Whether the registry has a bootstrap chart from the Target's present writer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Chart {
    #[default]
    Pushed,
    /// The controller has yet to take over the earlier chart, and to push its own.
    Pending,
    /// It cannot do that.
    Stopped,
    /// Another management cluster is in charge.
    Replaced,
    /// The Target has found a later chart than it knows.
    Outdated,
    /// No cluster has ever had a chart of this Target.
    Unneeded,
}

/// How a new chart gets to the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Route {
    #[default]
    Pulled,
    /// A person carries it to a mirror.
    Carried,
    /// The Target delivers nothing new.
    Suspended,
}

/// The last report for this Target object, with the bootstrap version that it names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Report {
    #[default]
    Missing,
    Old(i64),
    Current(i64),
    /// Reports arrive, but from the wrong cluster or from several.
    Doubtful,
}

/// What is known about a Target.
#[derive(Clone, Debug, Default)]
pub struct Facts<'a> {
    pub chart: Chart,
    pub route: Route,
    pub report: Report,
    /// The public key of its agent.
    pub key: Option<&'a str>,
    /// Whether its cluster has reported to any management cluster.
    pub had_reported: bool,
    /// The highest bootstrap version that it has assigned.
    pub assigned: i64,
    /// The version of its last pushed chart.
    pub pushed: i64,
    /// The highest version that was known when its writer was last renewed.
    pub renewed_after: i64,
    /// The pushed versions that have a RenderArtifact.
    pub known: BTreeSet<i64>,
    /// The versions in the registry that have none.
    pub orphans: BTreeSet<i64>,
    /// Whether a Target of its namespace was [outdated](Self::is_outdated) when this run began.
    pub is_restored: bool,
}

impl Facts<'_> {
    /// Returns whether the registry has a later chart than the Target knows. An idle Target may not have looked yet.
    pub fn is_outdated(&self) -> bool {
        let is_later =
            self.assigned > 0 && self.orphans.last() > Some(&self.assigned.max(self.renewed_after));
        self.chart == Chart::Outdated || is_later && self.chart != Chart::Replaced
    }
}

/// What this run has done for a Target. It takes no step twice, so a late watch cannot make it repeat one.
#[derive(Clone, Debug, Default)]
pub struct Done {
    /// The new value of the writer's annotation.
    pub writer: Option<String>,
    /// The key to which a login was encrypted.
    pub key: Option<String>,
    /// When that login expires.
    pub expires: Option<jiff::Timestamp>,
    /// The version that was written to the status.
    pub raised_to: Option<i64>,
    /// The versions whose tags were deleted.
    pub deleted: Vec<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Renews the writer, gives the agent with this key a login, or both. One write causes one chart.
    Annotate { renewal: Option<Renewal>, login_for: Option<String> },
    /// Makes the next chart higher than this version.
    Raise(i64),
    /// Deletes the tags of these versions.
    Delete(Vec<i64>),
}

/// Where a Target stands if no step is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    Stopped,
    /// Its controller has not seen the earlier charts.
    NotContinued,
    AwaitsChart,
    AwaitsReport,
    Doubtful,
    WithoutKey,
    Suspended,
    AwaitsImport,
    /// Nothing shows that its cluster has an agent.
    Unreported,
    /// It has neither a chart nor a report.
    Unused,
    Reports,
}

impl Standing {
    /// Returns whether it changes without a person.
    pub fn is_awaited(self) -> bool {
        matches!(self, Self::AwaitsChart | Self::AwaitsReport)
    }

    /// Returns whether there is nothing more to recover.
    pub fn is_recovered(self) -> bool {
        matches!(self, Self::Unreported | Self::Unused | Self::Reports)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    Take(Step),
    Stay(Standing),
}

/// Returns what comes next for a Target. `keep` earlier bootstrap versions stay in the registry.
pub fn next(facts: &Facts<'_>, done: &Done, keep: usize) -> Next {
    if let Some(step) = annotation(facts, done) {
        return Next::Take(step);
    }
    let is_suspended = facts.route == Route::Suspended;
    match (facts.chart, facts.report) {
        (Chart::Stopped, _) => Next::Stay(Standing::Stopped),
        (Chart::Pending, Report::Missing | Report::Old(_)) if is_suspended && done.writer.is_none() => {
            Next::Stay(Standing::Suspended)
        }
        (Chart::Pending | Chart::Replaced | Chart::Outdated, _) if !is_suspended || done.writer.is_some() => {
            Next::Stay(Standing::AwaitsChart)
        }
        (_, Report::Doubtful) => Next::Stay(Standing::Doubtful),
        (_, Report::Missing | Report::Old(_)) => Next::Stay(without_report(facts)),
        (_, Report::Current(reported)) => with_report(facts, done, reported, keep),
    }
}

fn annotation(facts: &Facts<'_>, done: &Done) -> Option<Step> {
    // A predecessor's charts are below all of the Target's own. A chart above one of these was pushed after a backup.
    let lost = facts.orphans.last().copied().filter(|it| facts.known.first().is_some_and(|own| it > own));
    let ahead = match facts.report {
        Report::Current(version) if version > facts.assigned => Some(version),
        // A snapshot without later charts has no other sign than that the reports have stopped.
        // But a site is often overdue, and each chart for it must be carried.
        Report::Old(version) if facts.route != Route::Carried => Some(version),
        Report::Current(_) | Report::Old(_) | Report::Missing | Report::Doubtful => None,
    };
    let (later, is_replaced) = (lost.max(ahead), facts.chart == Chart::Replaced);
    // A snapshot has the same objects as its original. Only a new writer lets the original tell that it is replaced.
    // A Target without a later chart compares, too: a pause or a suspension since the backup may be why it has none.
    let follows_restore = is_replaced || facts.is_outdated() || facts.is_restored && facts.assigned > 0;
    let renews = done.writer.is_none() && (follows_restore || later > Some(facts.renewed_after));
    let is_unheard = match facts.report {
        Report::Missing | Report::Old(_) => true,
        // This report is from before the takeover or the backup, so the agent may report elsewhere by now.
        Report::Current(version) => renews && (is_replaced || Some(version) < lost),
        Report::Doubtful => false,
    };
    // A silent agent may be locked out. Each run sends a new login, because an agent only takes one that is newer than its own.
    let login_for = facts
        .key
        .filter(|key| is_unheard && facts.route != Route::Suspended && done.key.as_deref() != Some(key));
    let highest = later.max(facts.orphans.last().copied()).unwrap_or_default().max(facts.assigned);
    (renews || login_for.is_some()).then(|| Step::Annotate {
        renewal: renews.then_some(Renewal { after: highest, follows_restore }),
        login_for: login_for.map(str::to_owned),
    })
}

fn without_report(facts: &Facts<'_>) -> Standing {
    match (facts.key, facts.route) {
        (None, _) if !facts.had_reported && facts.chart == Chart::Unneeded => Standing::Unused,
        (None, _) if !facts.had_reported && has_missed_charts(facts) => Standing::NotContinued,
        (None, _) if !facts.had_reported => Standing::Unreported,
        (None, _) => Standing::WithoutKey,
        (Some(_), Route::Suspended) => Standing::Suspended,
        (Some(_), Route::Carried) => Standing::AwaitsImport,
        (Some(_), Route::Pulled) => Standing::AwaitsReport,
    }
}

/// Returns whether the Target has begun its charts without reading the last one before them. A controller that may not list tags
/// only finds the versions that follow version 1 without a gap, and takes the time as its first version.
fn has_missed_charts(facts: &Facts<'_>) -> bool {
    /// No count of charts gets this high.
    const EARLIEST_TIME: i64 = 1_000_000_000;
    let first = facts.known.first().copied().unwrap_or(facts.pushed);
    let is_missed = |last: &i64| last + 1 < first && !facts.orphans.range(..first).copied().eq(1..=*last);
    first >= EARLIEST_TIME && facts.orphans.range(..first).next_back().is_some_and(is_missed)
}

fn with_report(facts: &Facts<'_>, done: &Done, reported: i64, keep: usize) -> Next {
    if facts.chart != Chart::Pushed {
        return Next::Stay(Standing::Reports);
    }
    // A cluster only installs the highest version, so it would ignore the Target's next charts.
    // Only now has the controller looked for the cluster's chart. An earlier raise would hide that chart, and with it the holds.
    if reported > facts.assigned && done.raised_to.is_none() {
        return Next::Take(Step::Raise(reported));
    }
    let before = done.raised_to.unwrap_or_default().max(facts.renewed_after);
    if facts.route == Route::Pulled && before > 0 && reported <= before {
        return Next::Stay(Standing::AwaitsReport);
    }
    // The controller never deletes a tag without an artifact. Once the Target is deleted, the cluster would try to go back to it.
    let earlier = facts.known.union(&facts.orphans).copied().filter(|it| *it < facts.pushed);
    let mut gone: Vec<_> = earlier.collect();
    gone.truncate(gone.len().saturating_sub(keep));
    gone.retain(|it| *it < reported && facts.orphans.contains(it) && !done.deleted.contains(it));
    if gone.is_empty() { Next::Stay(Standing::Reports) } else { Next::Take(Step::Delete(gone)) }
}
