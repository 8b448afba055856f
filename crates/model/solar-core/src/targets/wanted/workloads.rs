//! Pairs the accepted releases of a Target with the workloads that they continue, and finds what Flux could not apply.

use std::collections::{BTreeMap, BTreeSet};

use super::identities::{self, Assigned, Claim, Hold, Running};
use super::releases::{BoundRelease, Releases, repository};
use super::resolver::FilterReason;
use super::unaccepted::Treatment;
use super::{dependencies, namespace_labels};
use crate::naming::identity::Workload;
use crate::naming::object::ObjectName;
use crate::render_task::Presence;
use crate::rollout;
use crate::store::table::IndexKey;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::view::View;
use crate::targets::past::Past;

/// How many charts of a Release are asked for its Targets, and how many Targets of each.
const SAMPLED_CHARTS: usize = 32;
const SAMPLED_TASKS: usize = 3;

/// The workloads of a Target.
pub(crate) struct Workloads {
    /// The accepted releases that Flux can install or upgrade in place, in the order of the resolver.
    pub(crate) assigned: Vec<(BoundRelease, Assigned)>,
    /// The accepted releases that are held back.
    pub(crate) held_back: BTreeMap<ObjectName, Hold>,
    /// For each accepted release, the position of the entry that it continues.
    pub(crate) continued: Vec<Option<usize>>,
}

pub(crate) fn plan(view: &View<'_>, past: &Past, releases: &Releases) -> Workloads {
    let accepted = &releases.accepted;
    let repositories: Vec<String> =
        accepted.iter().map(|bound| repository(view, &bound.release.meta.name)).collect();
    let claims = accepted.iter().zip(&repositories).map(|(bound, repository)| Claim {
        release: &bound.release.meta.name,
        unique_name: bound.unique_name(),
        repository,
        has_chart: bound.release.content.has_chart,
        workload: Workload::new(
            if bound.release.content.has_chart { bound.unique_name() } else { &bound.version.component.name },
            &bound.release.content.target_namespace,
            &bound.version.chart,
            &bound.release.content.settings().helm,
        ),
    });
    let reserved = releases.unaccepted.iter().filter(|it| !matches!(it.standing, Treatment::GivesWay(_)));
    let reserved: Vec<&str> = reserved.map(|it| &*it.repository).collect();
    let running = Running {
        releases: past.entries(),
        reserved: &reserved,
        removed: past.removed(),
        stated: &view.target.stated_identities,
    };
    let claims: Vec<_> = claims.collect();
    let identities::Identities { assigned, continued } = identities::assign(running, &claims);

    let mut held_back = displaced(past, releases, &continued);
    for (claim, _) in claims.iter().zip(&continued).filter(|(_, continued)| continued.is_none()) {
        // To unbind and bind again is the way to move a workload, one cluster after the other.
        let was_removed = || past.removed().iter().any(|it| it.name() == claim.unique_name);
        let hold = identities::held_elsewhere(claim, on_other_targets(view, claim.release));
        held_back.extend(hold.filter(|_| !was_removed()).map(|hold| (claim.release.clone(), hold)));
    }
    for cycle in dependencies::cycles(accepted) {
        held_back.extend(cycle.iter().map(|release| (release.clone(), Hold::Cycle(cycle.clone()))));
    }
    let held = releases.unaccepted.iter().filter(|it| !matches!(it.standing, Treatment::GivesWay(_)));
    let held = held.filter_map(|it| Some((&it.release, past.entry_at(&it.repository)?)));
    held_back.extend(namespace_labels::contradictions(accepted, &held.collect::<Vec<_>>(), past.entries()));
    let mut workloads = Workloads { assigned: Vec::new(), held_back, continued };
    for (bound, result) in accepted.iter().zip(assigned) {
        let release = &bound.release.meta.name;
        match result {
            Ok(_) if workloads.held_back.contains_key(release) => {}
            Ok(assigned) => workloads.assigned.push((bound.clone(), assigned)),
            Err(hold) => drop(workloads.held_back.insert(release.clone(), hold)),
        }
    }
    workloads
}

/// Returns the identities with which some other Targets run `release`. Each of its charts names a few, so the fleet is not scanned.
fn on_other_targets<'a>(view: &View<'a>, release: &ObjectName) -> Vec<&'a str> {
    let cache = view.cache;
    let charts = cache.render_artifacts.by(&IndexKey::Release(release.clone())).take(SAMPLED_CHARTS);
    let tasks = charts.flat_map(|chart| {
        cache.render_tasks.by(&IndexKey::Artifact(chart.meta.name.clone())).take(SAMPLED_TASKS)
    });
    let is_bound = |target: &ObjectName| {
        cache.release_bindings.by(&IndexKey::Target(target.clone())).any(|it| it.release == *release)
    };
    let identity = |target: &ObjectName| {
        let entry = rollout::installed(cache, release, target)?;
        (entry.presence() == Presence::Running && is_bound(target)).then_some(&*entry.identity)
    };
    tasks.map(|task| &task.owner).filter(|target| *target != view.name()).filter_map(identity).collect()
}

/// Returns the hold for a bootstrap chart that would get another name.
pub(crate) fn renamed(target: &CachedTarget, past: &Past) -> Option<Hold> {
    let (running, wanted) = (&past.installation()?.chart, target.bootstrap_name());
    (**running != *wanted).then(|| Hold::BootstrapName { running: running.to_string(), wanted })
}

/// Returns a hold for each Release that has won the unique name of a running one, but continues another workload.
fn displaced(past: &Past, releases: &Releases, continued: &[Option<usize>]) -> BTreeMap<ObjectName, Hold> {
    if releases.filtered.is_empty() {
        return BTreeMap::new();
    }
    let continued: BTreeSet<usize> = continued.iter().flatten().copied().collect();
    let left = past
        .entries()
        .iter()
        .zip(0..)
        .filter(|(it, at)| !it.presence().is_dropped() && !continued.contains(at));
    let left: BTreeSet<&str> = left.map(|(entry, _)| &*entry.repository).collect();
    let losers = releases.unaccepted.iter().filter(|it| matches!(it.standing, Treatment::GivesWay(_)));
    let holds = losers.filter(|loser| left.contains(&*loser.repository)).filter_map(|loser| {
        let filtered = releases.filtered.iter().find(|filtered| filtered.binding == loser.binding)?;
        let FilterReason::Duplicate { unique_name, winner, .. } = &filtered.reason else { return None };
        let release = loser.release.clone();
        Some((winner.clone(), Hold::Displaced { release, unique_name: unique_name.clone() }))
    });
    holds.collect()
}
