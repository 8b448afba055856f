//! The lines about one cluster.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;

use solar_api::ChartState;

use super::{Line, Subject};
use crate::delivery::Delivery;
use crate::delivery::origin::{Origin, Origins};
use crate::naming::identity::Identity;
use crate::naming::object::ObjectName;
use crate::render_task::InstalledRelease;
use crate::rollout;
use crate::store::cache::Cache;
use crate::target_report::{Chart, last_observation};
use crate::targets::{CachedTarget, newest_bootstrap};

const UNHEALTHY: &str = "Unhealthy";
const REMOVED: &str = "Removed";

/// What this process has logged about the workloads of one cluster. After a start that is nothing, so all are logged again.
#[derive(Debug, Default)]
pub struct Logged {
    /// Identifies the last report.
    report: u64,
    /// A fingerprint of the last line of each workload, sorted by name.
    lines: Box<[(Arc<str>, u64)]>,
}

fn fingerprint(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// Returns the state in a line. Flux may be done with a chart before its Pods are.
fn state(chart: &Chart) -> &'static str {
    match chart.state {
        ChartState::Installed if chart.is_unhealthy() => UNHEALTHY,
        state => state.as_str(),
    }
}

/// Returns the Release that the newest chart of `target` has for a workload, or has removed.
fn release_of(cache: &Cache, target: &ObjectName, workload: &str) -> Option<ObjectName> {
    let task = newest_bootstrap(cache, target)?;
    let entry = task.installs.iter().find(|it| *it.name == *workload).map(InstalledRelease::release);
    entry.or_else(|| task.removed().iter().rfind(|it| it.name() == workload)?.release())
}

impl Logged {
    /// Returns a line for each workload that has changed in the report of `target`, and notes it as logged.
    pub fn news(&mut self, cache: &Cache, target: &CachedTarget, deliveries: &[Delivery]) -> Vec<Line> {
        let name = &target.meta.name;
        let Some((stored, report)) =
            cache.reports.get(name).and_then(|it| Some((it, last_observation(it, target).ok()?)))
        else {
            return Vec::new();
        };
        let current = fingerprint((&stored.meta.uid, stored.version));
        // Without Flux, a report lacks the workloads that still run. An entry without a name hides one.
        let is_blind = report.releases.is_empty() && report.bootstrap.state.is_problem()
            || report.releases.iter().any(|it| it.name.is_empty());
        if is_blind || std::mem::replace(&mut self.report, current) == current {
            return Vec::new();
        }
        // The records of removals name the workloads that have left while no controller was running.
        let removed =
            newest_bootstrap(cache, name).into_iter().flat_map(|it| it.removed()).map(|it| it.name().into());
        let earlier =
            self.lines.iter().map(|(workload, _)| workload.clone()).chain(removed).map(|it| (it, None));
        let all: BTreeMap<Arc<str>, _> =
            earlier.chain(report.releases.iter().map(|it| (it.name.clone(), Some(it)))).collect();
        let (origins, mut news, mut lines) =
            (Origins { cache, target: name, report }, Vec::new(), Vec::new());
        for (workload, chart) in all {
            let (digest, state) = (chart.and_then(Chart::subject), chart.map_or(REMOVED, state));
            let given = chart.and_then(|it| origins.revision(it));
            let print = fingerprint((digest, state, &given));
            lines.push((workload.clone(), print));
            if self.lines.binary_search(&(workload.clone(), print)).is_ok() {
                continue;
            }
            let given = given.and_then(|it| rollout::find(cache, &it));
            let release = given.map(|it| it.release.clone()).or_else(|| release_of(cache, name, &workload));
            let delivery = deliveries.iter().find(|it| Some(&it.release) == release.as_ref());
            let Origin { revision, commit } =
                chart.map(|it| origins.of_subject(it, delivery)).unwrap_or_default();
            // A report only has the version of the installed chart.
            let reported = chart.filter(|it| it.attempted.is_none()).and_then(|it| it.version.as_deref());
            news.push(Line {
                // The clock of an agent may be wrong. A file, however, can be days old when it arrives.
                time: report.arrived_at.filter(|_| report.is_from_agent()).or(Some(report.time())),
                cluster: name.to_string(),
                release: release.map(|it| it.to_string()).unwrap_or_default(),
                workload: workload.to_string(),
                revision: revision.unwrap_or_default(),
                commit: commit.unwrap_or_default(),
                version: reported.or(given.map(|it| it.plain_version())).unwrap_or_default().to_owned(),
                digest: digest.map(|it| format!("sha256:{}", it.to_hex())).unwrap_or_default(),
                state: state.to_owned(),
                ..Line::default()
            });
        }
        self.lines = lines.into();
        news
    }
}

/// Returns a line for each confirmation among the annotations with these `keys`, which `target` is about to delete.
pub fn of_confirmations(cache: &Cache, target: &CachedTarget, keys: &[Box<str>]) -> Vec<Line> {
    let used =
        target.confirmations.iter().filter(|(key, _)| keys.contains(key)).filter_map(|(_, it)| it.as_ref());
    let lines = used.filter(|it| it.is_for(target)).filter_map(|it| {
        let (name, workload) = (&target.meta.name, Identity::parse(&it.identity)?.name);
        Some(Line {
            subject: Subject::Removal,
            cluster: name.to_string(),
            release: release_of(cache, name, workload).map(|it| it.to_string()).unwrap_or_default(),
            workload: workload.to_owned(),
            by: it.by.to_string(),
            ..Line::default()
        })
    });
    lines.collect()
}
