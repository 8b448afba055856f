//! What keeps a whole Target from making its next chart. A hold only does that if its last entry is unknown, or if its push has failed
//! and nothing else changes.

use super::departure::Departure;
use super::entries::Entries;
use super::facts::Facts;
use super::outcome::{Bound, NextEntry};
use crate::naming::object::ObjectName;
use crate::targets::base::held::Cause;
use crate::targets::base::plan::Missing;
use crate::targets::base::timers::Timers;
use crate::targets::wanted::identities::{self, Hold};
use crate::targets::wanted::workloads;

/// Why a Target makes no chart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// Flux would uninstall workloads because of their names, or that of the bootstrap chart.
    Names(Hold),
    /// Charts are on their way.
    Charts,
    /// Further bindings may be about to be restored.
    Bindings,
    /// A Release is held, and its last entry is unknown.
    LastChart(ObjectName),
}

/// Returns the first reason that applies, in the order of [`Wait`].
pub(super) fn of_target(
    facts: &Facts<'_>,
    bound: &[Bound<'_>],
    staying: &[&Departure<'_>],
    entries: &Entries<'_>,
    timers: &mut Timers,
) -> Option<Wait> {
    // This delay also runs while the Target waits for something else.
    let awaits_bindings =
        expects_bindings(facts, bound, staying) && timers.delays(facts.clock, Missing::UnknownReleases);

    let of_bound = bound.iter().filter_map(|it| Some((it.release, it.identity()?)));
    let identities = of_bound.chain(staying.iter().map(|it| (it.release, &*it.entry.identity)));
    if let Some(hold) =
        workloads::renamed(facts.target, facts.past).or_else(|| identities::collision(identities))
    {
        return Some(Wait::Names(hold));
    }
    if bound.iter().any(|it| it.outcome == NextEntry::Await) {
        return Some(Wait::Charts);
    }
    if awaits_bindings {
        return Some(Wait::Bindings);
    }
    held_without_entry(facts, bound).or(entries.incomplete()).cloned().map(Wait::LastChart)
}

/// Returns whether a restore or a rebuild may still be creating the bindings.
fn expects_bindings(facts: &Facts<'_>, bound: &[Bound<'_>], staying: &[&Departure<'_>]) -> bool {
    let (past, provenance) = (facts.past, &facts.past.provenance);
    if past.has_chart_url() {
        return past.installation().is_none() && bound.is_empty();
    }
    let has_lost_its_tasks = past.planned_entries().is_none() && provenance.had_earlier_charts();
    let misses_bindings = !provenance.is_own() && staying.iter().any(|it| it.may_be_from_restore);
    has_lost_its_tasks || misses_bindings
}

/// Returns a held Release that the cluster may run, while no earlier chart is known. The next chart would lack it, and a cluster
/// with the guard of an earlier template would uninstall it.
fn held_without_entry<'a>(facts: &Facts<'_>, bound: &[Bound<'a>]) -> Option<&'a ObjectName> {
    let past = facts.past;
    if past.installation().is_some() {
        return None;
    }
    let may_run =
        |it: &Bound<'_>| past.has_chart_url() || it.name.is_none() && past.provenance.had_earlier_charts();
    bound.iter().find(|it| it.is_held() && may_run(it)).map(|it| it.release)
}

/// Returns why a Target that has nothing to deliver or to remove leaves its last chart alone, instead of making a copy of it.
pub(super) fn without_news(
    facts: &Facts<'_>,
    bound: &[Bound<'_>],
    staying: &[&Departure<'_>],
) -> Option<Wait> {
    if bound.iter().any(|it| matches!(it.outcome, NextEntry::Hold(Cause::NotPushed, _))) {
        // Its Registry may have moved, and a copy of the last chart is of no use there.
        return Some(Wait::Charts);
    }
    let has_only_found_workloads = !facts.past.provenance.is_own() && bound.is_empty() && !staying.is_empty();
    // The copy is how a new writer announces itself.
    (has_only_found_workloads && !facts.past.may_have_rival()).then_some(Wait::Bindings)
}
