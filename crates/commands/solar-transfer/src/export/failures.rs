//! Keeps a revision that fails at one site from travelling to the next one unnoticed.

use solar_api::{BootstrapRelease, ChartState, RenderTask};
use solar_cluster::Connection;
use solar_core::naming::hash::PayloadHash;
use solar_core::naming::object::ObjectName;
use solar_core::target_report::{Chart, TroubleKind};
use solar_explain::Gap;
use solar_fleet::Source;

use super::delivery::{self, Delivery, Workload};
use super::doubts::Doubts;

const KIND: &str = "TargetReport";
/// For each workload, the most failing Targets whose revision is looked up.
const MAX_LOOKUPS: usize = 20;

/// A release that fails on another Target.
struct Failure {
    target: ObjectName,
    chart: Chart,
}

/// Raises a doubt for each workload whose chart or revision fails on another Target.
pub(super) async fn look_elsewhere(connection: &Connection, delivery: &Delivery, doubts: &Doubts) {
    let own = &delivery.target;
    let failures = match list(connection, None, own).await {
        Err(Gap::Forbidden(_)) => list(connection, Some(&own.namespace), own).await,
        listed => listed,
    };
    let failures = match failures {
        Ok(failures) => failures,
        Err(Gap::Undefined) => return,
        Err(gap) => {
            let why = gap.describe(KIND);
            return doubts
                .raise(&format!("it is not known whether these revisions fail at other sites: {why}"));
        }
    };
    for workload in delivery.workloads.iter().filter(|it| it.entry.removal.is_none()) {
        if let Some(Failure { target, chart }) = find(connection, workload, &failures, doubts).await {
            doubts.raise(&format!(
                "the file has a revision of {} that fails on Target {target}: {}. Correct or undo it first",
                workload.owner(),
                chart.message.as_deref().unwrap_or("its report has no cause")
            ));
        }
    }
}

/// Returns the failures in `namespace`, or in all, except those of the `own` Target.
async fn list(
    connection: &Connection,
    namespace: Option<&str>,
    own: &ObjectName,
) -> Result<Vec<Failure>, Gap> {
    let source = Source::new(connection.client.clone(), namespace);
    source.list(&[KIND], |_, _| ()).await;
    let snapshot = source.into_snapshot();
    if let Some(Err(gap)) = snapshot.listing(KIND) {
        return Err(gap.clone());
    }
    let mut failures = Vec::new();
    for report in snapshot.cache.reports.iter().filter(|it| it.meta.name != *own) {
        let charts = report.observation.iter().flat_map(|it| &it.releases).filter(|it| fails(it));
        failures
            .extend(charts.map(|chart| Failure { target: report.meta.name.clone(), chart: chart.clone() }));
    }
    Ok(failures)
}

async fn find<'a>(
    connection: &Connection,
    workload: &Workload,
    failures: &'a [Failure],
    doubts: &Doubts,
) -> Option<&'a Failure> {
    let is_about = |chart: &Chart, entry: &BootstrapRelease| {
        chart.subject().is_some_and(|digest| Some(digest) == PayloadHash::of_digest(&entry.digest))
    };
    let failures = || failures.iter().filter(|it| *it.chart.name == workload.unique_name);
    let same_chart = failures().find(|it| is_about(&it.chart, &workload.entry));
    if same_chart.is_some() || workload.entry.revision.is_none() {
        return same_chart;
    }
    // Targets with other overrides, or in other namespaces, have other charts for one revision.
    for failure in failures().take(MAX_LOOKUPS) {
        let tasks = delivery::tasks(connection, &failure.target).await.unwrap_or_else(|why| {
            let (owner, target) = (workload.owner(), &failure.target);
            doubts.raise(&format!("{owner} fails on Target {target}, perhaps with this revision: {why}"));
            Vec::new()
        });
        if entries(&tasks).any(|it| is_about(&failure.chart, it) && it.revision == workload.entry.revision) {
            return Some(failure);
        }
    }
    None
}

fn entries(tasks: &[RenderTask]) -> impl Iterator<Item = &BootstrapRelease> {
    tasks.iter().filter_map(|task| task.spec.bootstrap.as_ref()).flat_map(|it| it.input.releases.values())
}

/// Returns whether the release itself is at fault, and not a start, a node, or the site's registry.
fn fails(chart: &Chart) -> bool {
    chart.state == ChartState::Failed || chart.trouble().is_some_and(|it| it.kind == TroubleKind::Failing)
}
