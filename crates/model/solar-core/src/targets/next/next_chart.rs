//! The order of the rules, and their result: the content of the next bootstrap chart.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::{BootstrapRelease, RemovalRecord};

use super::departure::{self, Departure};
use super::entries::Entries;
use super::facts::Facts;
use super::outcome::{self, Bound, NextEntry};
use super::removal::{self, Removals};
use super::wait::{self, Wait};
use super::{exclusion, holds, later, neighbours, records, successors};
use crate::naming::object::ObjectName;
use crate::targets::base::held::Held;
use crate::targets::base::timers::Timers;

/// The next bootstrap chart.
pub(crate) struct NextChart {
    /// The entries by unique name.
    pub(crate) entries: BTreeMap<String, BootstrapRelease>,
    /// The unique names of the entries that are copied from the last chart.
    pub(crate) carried: Vec<String>,
    /// The Releases of the last entries that stay, each with the Release whose hold keeps it.
    pub(crate) kept: Vec<(ObjectName, ObjectName)>,
    /// The records of removals.
    pub(crate) removed: Vec<RemovalRecord>,
    /// The unique names of the Releases that are held without an entry.
    pub(crate) absent: Vec<String>,
    /// The items of `status.held`.
    pub(crate) holds: Vec<Held>,
    /// The Releases that it drops without a confirmation.
    pub(crate) dropped: Vec<ObjectName>,
    /// The workloads that wait for the removal delay, each with whether it is kept.
    pub(crate) delayed: Vec<(Arc<str>, bool)>,
    pub(crate) removals: Removals,
    /// Why the chart is not made yet.
    pub(crate) wait: Option<Wait>,
    /// Whether the Target needs a chart at all.
    pub(crate) is_needed: bool,
    /// Whether the actor must read the bindings in namespaces that are not watched, before this decision counts.
    pub(crate) needs_unwatched: bool,
    /// The keys of the annotations of `confirm-removal` that are used up.
    pub(crate) used_confirmations: Vec<Box<str>>,
}

impl NextChart {
    /// Returns whether the Target needs no chart, and no release chart is about to change that.
    pub(crate) fn is_idle(&self) -> bool {
        !self.is_needed && self.wait != Some(Wait::Charts)
    }
}

/// Decides for each workload. A rule only ever adds holds, and the first hold of a workload is what the status shows.
fn apply_rules<'a>(facts: &Facts<'a>, timers: &mut Timers) -> (Vec<Bound<'a>>, Vec<Departure<'a>>) {
    // 1. Each bound Release by itself: its chart, its values and its checks.
    let mut bound = outcome::of_each(facts, timers);
    // 2. A Release changes nothing that the Target has found. It may lose an outdated entry, and all later rules ask whether it has one.
    later::hold_differing(facts, &mut bound, timers);
    // 3. A Release that takes over an unbound workload waits for the removal delay.
    successors::delay(facts, &mut bound, timers);
    // 4. The holds so far spread to dependents. This precedes the departures, because a held Release keeps its old dependencies, and
    //    nothing gives way to it.
    neighbours::spread_holds(facts, &mut bound);
    // 5. Each workload that is unbound or gives way: does it stay, or go?
    let mut departures = departure::of_each(facts, &bound, timers);
    // 6. A new workload waits for a rival that stays. This follows the departures, or else a winner would be held for its loser, and
    //    the loser would stay for its held winner.
    exclusion::hold_rivals(facts, &mut bound, &departures);
    // 7. These holds spread, too.
    neighbours::spread_holds(facts, &mut bound);
    // 8. If one of them has hit a winner, its losers stay after all. Otherwise the cluster would run neither.
    departure::await_winners(facts, &bound, &mut departures);
    (bound, departures)
}

/// Returns the next chart, and adds its waits to `timers`.
pub(crate) fn plan(facts: &Facts<'_>, timers: &mut Timers) -> NextChart {
    let (bound, departures) = apply_rules(facts, timers);
    let (staying, going): (Vec<_>, Vec<_>) = departures.iter().partition(|it| it.hold.is_some());

    // 9. A workload that goes may have to wait for its dependents, or be handed over. It is dropped once it has no step left.
    let removals = removal::plan(facts, &going, timers);
    let dropped: Vec<_> = going.iter().filter(|it| removals.entry_of(it).is_none()).collect();

    let identities: BTreeSet<&str> = bound.iter().filter_map(Bound::identity).collect();
    let known = identities.iter().copied().chain(departures.iter().map(|it| &*it.entry.identity)).collect();
    let mut new_records: Vec<_> =
        dropped.iter().map(|it| records::of_entry(facts, it.entry, it.is_kept)).collect();
    new_records.extend(records::of_refusals(facts, &known));

    let entries = Entries::of(facts, &bound, &staying, &going, &removals);
    let has_news = entries.delivers_any() || !going.is_empty() || !new_records.is_empty();
    let wait = match wait::of_target(facts, &bound, &staying, &entries, timers) {
        None if !has_news => wait::without_news(facts, &bound, &staying),
        wait => wait,
    };
    let (entries, carried) = entries.finish();
    NextChart {
        is_needed: !entries.is_empty() || !new_records.is_empty() || needs_empty_chart(facts, &bound),
        needs_unwatched: departures.iter().any(|it| it.needs_unwatched),
        absent: absent(&bound, &entries),
        entries,
        carried,
        kept: kept(&bound, &staying),
        removed: records::next(facts, new_records),
        holds: holds::list(facts, &bound, &departures, timers),
        dropped: dropped.iter().filter(|it| !it.is_confirmed()).map(|it| it.release.clone()).collect(),
        delayed: holds::delayed(&bound, &staying),
        removals,
        wait,
        used_confirmations: records::used_confirmations(facts, &identities),
    }
}

/// Returns whether a Target without any workload has a chart all the same. A cluster may already follow it, or needs a chart to be
/// connected while it waits for its first stage. A Target that waits for the holds of others must also look for earlier charts, which
/// may have these workloads, and it only does that on its way to a chart. A Target that has found charts announces itself.
fn needs_empty_chart(facts: &Facts<'_>, bound: &[Bound<'_>]) -> bool {
    let has_own_records = facts.past.provenance.is_own() && !facts.past.removed().is_empty();
    let only_awaits_stages = !bound.is_empty() && bound.iter().all(|it| it.outcome == NextEntry::NotReached);
    let awaits_others = || bound.iter().any(|it| facts.fleet.is_held_elsewhere_after_restore(it.release));
    facts.past.has_chart_url()
        || facts.past.may_have_rival()
        || has_own_records
        || only_awaits_stages
        || awaits_others()
}

fn absent(bound: &[Bound<'_>], entries: &BTreeMap<String, BootstrapRelease>) -> Vec<String> {
    let names = bound.iter().filter(|it| it.is_held() && it.last.is_none()).filter_map(|it| it.name);
    names.filter(|name| !entries.contains_key(*name)).map(str::to_owned).collect()
}

fn kept(bound: &[Bound<'_>], staying: &[&Departure<'_>]) -> Vec<(ObjectName, ObjectName)> {
    let held = bound
        .iter()
        .filter(|it| it.is_held())
        .filter_map(|it| Some((it.last?.release(), it.release.clone())));
    held.chain(staying.iter().map(|it| (it.release.clone(), it.release.clone()))).collect()
}
