//! Workloads that fail, and clusters that are silent. They count whatever else is wrong with their Targets.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use solar_api::conditions::{installed, report_problem};
use solar_core::naming::object::ObjectName;
use solar_core::reporting::condition;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_core::target_report::{Chart, TroubleKind};

use super::{FleetFinding, Severity};
use crate::fleet::State;
use crate::phase::Phase;
use crate::{Cause, Explanation, Snapshot, advice};

/// What the Targets of one finding have in common.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Key<'a> {
    /// This Release fails there.
    Release(&'a ObjectName),
    /// They cannot log in to this Registry, which has their bootstrap charts.
    Login(&'a ObjectName),
    /// Something else fails there, such as the bootstrap chart, with this message.
    Cluster(String),
    /// They are silent, and their reports have this problem, if any.
    Silent(Option<&'a str>),
}

struct Search<'a> {
    snapshot: &'a Snapshot,
    names: Names<'a>,
    now: Timestamp,
}

/// Finds the Release of a chart in a report.
struct Names<'a> {
    cache: &'a Cache,
    /// The Releases by their unique names.
    releases: BTreeMap<String, Vec<&'a ObjectName>>,
}

impl<'a> Names<'a> {
    fn of(cache: &'a Cache) -> Self {
        let mut releases: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for release in cache.releases.iter() {
            let name = release.status.get().effective_unique_name.unwrap_or_default();
            releases.entry(name).or_default().push(&release.meta.name);
        }
        Self { cache, releases }
    }

    /// Returns whether `chart` is an outage on `target`. See [`is_outage`].
    fn is_outage(&self, target: &ObjectName, chart: &Chart, is_confirmed: bool, now: Timestamp) -> bool {
        let hold = || self.cache.targets.get(target)?.hold_of(self.release_of(target, chart)?);
        let is_held = chart.state.is_problem() && hold().and_then(Severity::of_hold) == Some(Severity::Stuck);
        is_outage(chart, is_confirmed, is_held, now)
    }

    /// Returns the Release that `target` accepts or holds under the name of `chart`.
    fn release_of(&self, target: &ObjectName, chart: &Chart) -> Option<&'a ObjectName> {
        let (cache, key) = (self.cache, IndexKey::Target(target.clone()));
        let is_bound = |release: &&ObjectName| {
            cache.release_bindings.by(&key).any(|it| it.release == **release && !it.is_refused())
        };
        let is_held = |release: &&ObjectName| {
            cache.targets.get(target).is_some_and(|it| it.holds.iter().any(|(held, _)| held == *release))
        };
        let candidates = self.releases.get(&*chart.name)?.iter().copied();
        candidates.clone().find(is_bound).or_else(|| candidates.clone().find(is_held))
    }
}

/// Returns the Releases that a report shows as failing, even with earlier content than their spec has.
pub(super) fn failing_releases(cache: &Cache, now: Timestamp) -> BTreeSet<&ObjectName> {
    let (names, mut failing) = (Names::of(cache), BTreeSet::new());
    for report in cache.reports.iter() {
        let Some(target) = cache.targets.get(&report.meta.name) else { continue };
        let charts = report.of_target(target).into_iter().flat_map(|it| &it.releases);
        let troubled: Vec<_> = charts.filter(|it| is_outage(it, true, true, now)).collect();
        if troubled.is_empty() {
            continue;
        }
        let conditions = target.status.get().conditions;
        let reason = condition::find(&conditions, installed::TYPE).map_or("", |it| &*it.reason);
        let is_confirmed = [installed::FAILED, installed::UNHEALTHY].contains(&reason);
        let outages = troubled.into_iter().filter(|it| {
            reason != installed::SILENT && names.is_outage(&target.meta.name, it, is_confirmed, now)
        });
        failing.extend(outages.filter_map(|it| names.release_of(&target.meta.name, it)));
    }
    failing
}

pub(super) fn of(snapshot: &Snapshot, now: Timestamp) -> Vec<FleetFinding> {
    let search = Search { snapshot, names: Names::of(&snapshot.cache), now };
    let mut found: BTreeMap<Key<'_>, FleetFinding> = BTreeMap::new();
    for (target, state) in snapshot.shown_targets().filter(|(_, state)| state.phase != Phase::Ready) {
        for (key, chart) in search.keys(target, &state) {
            let finding = found.entry(key).or_insert_with_key(|key| search.first(key, target, &state, chart));
            finding.targets.push(target.clone());
        }
    }
    found.into_values().collect()
}

/// Returns whether a chart in a report is an outage. `is_confirmed` says whether the Target's condition `Installed` shows one.
///
/// That condition only looks at the current charts. The crash of an earlier one still counts. Its failed installation is over,
/// unless the Target holds the change that would replace it (`is_held`).
fn is_outage(chart: &Chart, is_confirmed: bool, is_held: bool, now: Timestamp) -> bool {
    let has_crashed = chart.trouble().is_some_and(|it| it.kind == TroubleKind::Failing && it.has_lasted(now));
    has_crashed
        || match chart.trouble().filter(|_| chart.is_unhealthy()) {
            Some(trouble) => is_confirmed && trouble.kind != TroubleKind::Starting,
            None => (is_confirmed || is_held) && chart.state.is_problem(),
        }
}

impl<'a> Search<'a> {
    /// Returns each outage of a Target, with the chart that shows it.
    fn keys(&self, target: &ObjectName, state: &State) -> Vec<(Key<'a>, Option<&'a Chart>)> {
        let cache = &self.snapshot.cache;
        let report = cache.reports.get(target);
        if state.phase == Phase::Silent {
            let problem = report.and_then(|it| condition::find(&it.status.conditions, report_problem::TYPE));
            return vec![(Key::Silent(problem.map(|it| &*it.reason)), None)];
        }
        let observation = cache.targets.get(target).and_then(|it| self.snapshot.report(it));
        let charts = observation.into_iter().flat_map(|it| &it.releases);
        let key = |chart: &'a Chart| match self.names.release_of(target, chart) {
            Some(release) => (Key::Release(release), Some(chart)),
            None => {
                (Key::Cluster(chart.describe_problem(&format!("The workload {}", chart.name))), Some(chart))
            }
        };
        let mut keys: Vec<_> = charts
            .filter(|it| self.names.is_outage(target, it, state.is_outage(), self.now))
            .map(key)
            .collect();
        match observation.map(|it| &it.bootstrap) {
            _ if !state.is_outage() => {}
            Some(chart) if chart.lacks_login => {
                keys.extend(cache.targets.get(target).map(|it| (Key::Login(&it.registry), None)));
            }
            _ if keys.is_empty() => keys.push((Key::Cluster(state.message.clone()), None)),
            Some(chart) if chart.state.is_problem() => {
                keys.push((Key::Cluster(chart.describe_problem("The bootstrap chart")), None));
            }
            _ => {}
        }
        keys
    }

    /// Returns the finding as its first Target shows it.
    fn first(
        &self,
        key: &Key<'_>,
        target: &ObjectName,
        state: &State,
        chart: Option<&Chart>,
    ) -> FleetFinding {
        let explanation = self.snapshot.explain_cluster(target).filter(Explanation::is_broken);
        let of_target = |message: &str| {
            FleetFinding::new(Severity::Outage, format!("Target {target}"), message.to_owned())
        };
        let finding = match (key, chart) {
            (Key::Release(release), Some(chart)) => {
                FleetFinding::of_release(Severity::Outage, release, chart.describe_problem("It"))
            }
            // The state only has the start of the message.
            (Key::Cluster(message), _) if *message != state.message => of_target(message),
            _ => of_target(explanation.as_ref().map_or(&state.message, |it| &it.message)),
        };
        let cache = &self.snapshot.cache;
        // A missing RegistryBinding explains a refusal better.
        let is_unbound =
            explanation.as_ref().is_some_and(|it| matches!(it.cause, Cause::NoRegistryBinding { .. }));
        let own = match (key, chart) {
            (Key::Login(_), _) => Some(advice::login::bootstrap(cache, target)),
            (_, Some(chart)) if chart.lacks_login && !is_unbound => {
                Some(advice::login::release(cache, target, chart))
            }
            (_, Some(chart)) if chart.is_unhealthy() => Some(advice::unhealthy(target)),
            _ => None,
        };
        FleetFinding {
            reported_at: explanation.as_ref().and_then(Explanation::reported_at),
            advice: own.or_else(|| explanation.as_ref().map(advice::of)),
            ..finding
        }
    }
}
