//! Keeps a revision that fails at one site from travelling to the next one unnoticed.

use kube::api::ListParams;
use kube::{Api, ResourceExt as _};
use solar_api::{BootstrapRelease, ChartState, HealthState, RenderTask, ReportedChart, TargetReport};
use solar_core::object::ObjectName;
use solar_core::target_report::Chart;

use super::delivery::{self, Delivery, Workload};
use super::doubts::Doubts;
use crate::adapters::kubernetes::Problem;
use crate::cli::connect::{Connection, explain};

/// Reports per page.
const PAGE: u32 = 200;
/// For each workload, the most failing Targets whose revision is looked up.
const MAX_LOOKUPS: usize = 20;

/// A release that fails on another Target.
struct Failure {
    target: ObjectName,
    chart: ReportedChart,
}

/// Raises a doubt for each workload whose chart or revision fails on another Target.
pub(super) async fn look_elsewhere(connection: &Connection, delivery: &Delivery, doubts: &Doubts) {
    let client = || connection.client.clone();
    let failures = match list(&Api::all(client()), delivery).await {
        Err(_) => list(&Api::namespaced(client(), &delivery.target.namespace), delivery).await,
        listed => listed,
    };
    let failures = match failures {
        Ok(failures) => failures,
        Err(Problem::NotFound) => return,
        Err(problem) => {
            let why = explain("TargetReports", &connection.url, &problem);
            return doubts
                .raise(&format!("it is not known whether these revisions fail at other sites: {why}"));
        }
    };
    for workload in delivery.workloads.iter().filter(|it| it.entry.removal.is_none()) {
        if let Some(Failure { target, chart }) = find(connection, workload, &failures).await {
            doubts.raise(&format!(
                "the file has a revision of {} that fails on Target {target}: {}. Correct or undo it first",
                workload.owner(),
                Chart::message_of(chart).unwrap_or("its report has no cause")
            ));
        }
    }
}

async fn list(api: &Api<TargetReport>, delivery: &Delivery) -> Result<Vec<Failure>, Problem> {
    let (mut failures, mut params) = (Vec::new(), ListParams::default().limit(PAGE));
    loop {
        let page = api.list(&params).await?;
        for report in page.items {
            let target = ObjectName::new(report.namespace().unwrap_or_default(), report.name_any());
            let charts = report.spec.releases.into_iter().filter(|it| target != delivery.target && fails(it));
            let charts =
                charts.filter(|chart| delivery.workloads.iter().any(|it| it.unique_name == chart.name));
            failures.extend(charts.map(|chart| Failure { target: target.clone(), chart }));
        }
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => params = params.continue_token(&token),
            None => return Ok(failures),
        }
    }
}

async fn find<'a>(
    connection: &Connection,
    workload: &Workload,
    failures: &'a [Failure],
) -> Option<&'a Failure> {
    let failures = || failures.iter().filter(|it| it.chart.name == workload.unique_name);
    let same_chart = failures().find(|it| subject(&it.chart) == Some(&workload.entry.digest));
    if same_chart.is_some() || workload.entry.revision.is_none() {
        return same_chart;
    }
    // Targets with other overrides, or in other namespaces, have other charts for one revision.
    for failure in failures().take(MAX_LOOKUPS) {
        let tasks = delivery::tasks(connection, &failure.target).await.unwrap_or_default();
        let mut failing = entries(&tasks).filter(|it| Some(&it.digest) == subject(&failure.chart));
        if failing.any(|it| it.revision == workload.entry.revision) {
            return Some(failure);
        }
    }
    None
}

fn entries(tasks: &[RenderTask]) -> impl Iterator<Item = &BootstrapRelease> {
    tasks.iter().filter_map(|task| task.spec.bootstrap.as_ref()).flat_map(|it| it.input.releases.values())
}

/// Returns the digest of the release chart that the state is about.
fn subject(chart: &ReportedChart) -> Option<&String> {
    chart.attempted_digest.as_ref().or(chart.digest.as_ref())
}

/// Returns whether the release itself is at fault, and not a start, a node, or the site's registry.
fn fails(chart: &ReportedChart) -> bool {
    let trouble = chart.health.as_ref().filter(|it| it.state != HealthState::Healthy);
    chart.state == ChartState::Failed
        || trouble.is_some_and(|it| it.reason.as_deref().is_none_or(|it| it == "Failing"))
}
