//! Replaced charts must stay in the registry for a while, because clusters only look for new versions every few minutes.
//! The last bootstrap versions must stay for rollbacks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use jiff::Timestamp;

/// The controller keeps them for an hour. It may note the replacement some time before the status shows it.
const KEPT_FOR: Duration = Duration::from_secs(3_300);

/// How long the controller needs after a user has deleted its objects. Meanwhile it is unknown which charts are in use.
const DISTURBED_FOR: Duration = Duration::from_secs(60);

/// The default of `--keep-bootstraps`.
const KEPT_VERSIONS: i64 = 3;

/// Host, repository and tag of a chart.
pub type Chart = (String, String, String);

/// A Target whose bootstrap chart is ready.
pub struct Installation {
    /// Namespace of the Target.
    pub namespace: String,
    /// Uid of the Target.
    pub uid: String,
    /// `status.chartURL`.
    pub url: String,
    /// The bootstrap chart and the release charts in it.
    pub charts: BTreeSet<Chart>,
    /// The charts among them for which the Target has no RenderBinding.
    pub unbound: BTreeSet<Chart>,
}

/// The charts that clusters use, or have used recently.
#[derive(Default)]
pub struct Keeping(Mutex<State>);

#[derive(Default)]
struct State {
    /// By uid of the Target.
    clusters: BTreeMap<String, Cluster>,
    /// The namespaces in which a user has deleted objects of the controller, and until when that matters.
    disturbed: BTreeMap<String, Timestamp>,
    /// Whether a registry has lost a chart. Incomplete versions need not be kept.
    has_lost_chart: bool,
}

#[derive(Default)]
struct Cluster {
    namespace: String,
    installed: BTreeSet<Chart>,
    /// The installed charts whose RenderBindings a user has deleted. A Target that is not ready may not bind them again,
    /// and only a binding can record their replacement.
    pruned: BTreeSet<Chart>,
    replaced: BTreeMap<Chart, Timestamp>,
    versions: Versions,
}

/// The last bootstrap versions of a Target at its current address.
#[derive(Default)]
struct Versions {
    address: String,
    current: i64,
    charts: BTreeMap<i64, BTreeSet<Chart>>,
}

impl Versions {
    fn update(&mut self, url: &str, charts: Option<&BTreeSet<Chart>>) {
        let (address, version) = url.rsplit_once(":v0.0.").unwrap_or(("", "0"));
        let version: i64 = version.parse().unwrap();
        if address == self.address && version == self.current {
            return;
        }
        // A version that no check has seen may have had another address.
        if address != self.address || version != self.current + 1 {
            self.charts.clear();
        }
        self.charts.retain(|earlier, _| version - earlier <= KEPT_VERSIONS);
        self.charts.extend(charts.map(|charts| (version, charts.clone())));
        (self.address, self.current) = (address.to_owned(), version);
    }
}

impl Keeping {
    /// Updates the charts in use. Targets that are not in `installations` are gone.
    pub fn check(&self, installations: Vec<Installation>, now: Timestamp) {
        let State { clusters, disturbed, .. } = &mut *self.0.lock().unwrap();
        let mut before = std::mem::take(clusters);
        for Installation { namespace, uid, url, charts, mut unbound } in installations {
            let Cluster { installed, pruned, mut replaced, mut versions, .. } =
                before.remove(&uid).unwrap_or_default();
            let is_undisturbed = disturbed.get(&namespace).is_none_or(|until| *until < now);
            versions.update(&url, is_undisturbed.then_some(&charts));
            if is_undisturbed {
                let kept = installed.difference(&charts).filter(|chart| !pruned.contains(*chart));
                replaced.extend(kept.map(|chart| (chart.clone(), now)));
                // A binding that disappears now was deleted by the controller, which is no excuse.
                unbound.retain(|chart| pruned.contains(chart));
            }
            replaced.retain(|chart, _| !charts.contains(chart));
            clusters
                .insert(uid, Cluster { namespace, installed: charts, pruned: unbound, replaced, versions });
        }
    }

    /// Forgets the replaced charts of a namespace, in which a user deletes objects of the controller.
    pub fn forget(&self, namespace: &str, now: Timestamp) {
        let State { clusters, disturbed, .. } = &mut *self.0.lock().unwrap();
        disturbed.insert(namespace.to_owned(), now.checked_add(DISTURBED_FOR).unwrap());
        for cluster in clusters.values_mut().filter(|cluster| cluster.namespace == namespace) {
            cluster.replaced.clear();
            cluster.versions.charts.clear();
        }
    }

    /// Notes that a registry has lost a chart.
    pub fn lose_chart(&self) {
        self.0.lock().unwrap().has_lost_chart = true;
    }

    /// Returns whether one of the last bootstrap versions of a Target uses `chart`.
    pub fn is_needed_for_rollback(&self, chart: &Chart) -> bool {
        let state = self.0.lock().unwrap();
        let mut earlier =
            state.clusters.values().flat_map(|it| it.versions.charts.range(..it.versions.current));
        !state.has_lost_chart && earlier.any(|(_, charts)| charts.contains(chart))
    }

    /// Returns when `chart` was replaced, if it must still be kept.
    pub fn is_kept(&self, chart: &Chart, now: Timestamp) -> Option<Timestamp> {
        let state = self.0.lock().unwrap();
        let replaced = state.clusters.values().filter_map(|cluster| cluster.replaced.get(chart).copied());
        replaced.max().filter(|at| now.duration_since(*at).unsigned_abs() < KEPT_FOR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn chart(version: i64) -> Chart {
        ("charts".to_owned(), "team-a/bootstrap-a".to_owned(), format!("v0.0.{version}"))
    }

    fn installed(version: i64, is_bound: bool) -> Vec<Installation> {
        vec![Installation {
            namespace: "team-a".to_owned(),
            uid: "uid".to_owned(),
            url: format!("oci://charts/team-a/bootstrap-a:v0.0.{version}"),
            charts: [chart(version)].into(),
            unbound: (!is_bound).then(|| chart(version)).into_iter().collect(),
        }]
    }

    #[test]
    fn a_replaced_chart_must_be_kept_unless_its_binding_is_missing_since_a_user_deleted_it() {
        for (what, is_bound_at_once, is_bound_later, is_kept) in [
            ("the user has deleted another object", true, true, true),
            ("the Target has bound the chart again", false, true, true),
            ("the controller has deleted the binding", true, false, true),
            ("the Target has not bound the chart again", false, false, false),
        ] {
            let keeping = Keeping::default();
            keeping.check(installed(1, true), at(0));
            keeping.forget("team-a", at(10));
            keeping.check(installed(1, is_bound_at_once), at(11));
            keeping.check(installed(1, is_bound_later), at(100));
            keeping.check(installed(2, true), at(200));
            assert_eq!(keeping.is_kept(&chart(1), at(201)), is_kept.then(|| at(200)), "{what}");
        }
    }
}
