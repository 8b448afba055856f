//! `solar-controller report`: prints what runs on a cluster, as a TargetReport.

use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;
use solar_api::{ChartState, Health, HealthState, TargetReport, TargetReportSpec};
use solar_cluster::explain;
use solar_core::charts::layout;
use solar_report::Workloads;
use solar_terminal::duration;

use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::Problem;
use crate::agent::{flux, patience};
use crate::cli::args::connection::{ConnectArgs, TargetArgs, namespace_name};

/// The pause between two looks at the cluster.
const PAUSE: Duration = Duration::from_secs(3);
/// For how many seconds after a restart the next crash is awaited.
const AFTER_RESTART: i64 = 120;

/// Flags of `report`.
#[derive(Debug, Args)]
pub struct ReportArgs {
    /// Which Target.
    #[command(flatten)]
    pub target: TargetArgs,
    /// Namespace on the target cluster with the objects of Flux
    #[arg(long, default_value = "flux-system", value_parser = namespace_name, value_name = "NAME")]
    pub flux_namespace: String,
    /// Wait until Flux has finished, and each workload is healthy or has failed
    #[arg(long)]
    pub wait: bool,
    /// Time limit for --wait. The report is printed even if the time runs out
    #[arg(long, default_value = "10m", requires = "wait", value_parser = duration, value_name = "DURATION")]
    pub timeout: Duration,
    /// The target cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Prints the report of the cluster that the kubeconfig names.
///
/// # Errors
/// Says why the objects of Flux cannot be read.
pub fn run(args: &ReportArgs) -> Result<(), String> {
    let name = args.target.full_name()?;
    let connection = args.connect.open()?;
    let read = connection.runtime.block_on(observe(&connection.client, args));
    let spec = read
        .map_err(|problem| explain("the objects of Flux and their workloads", &connection.url, &problem))?;
    if spec.without_pods {
        solar_terminal::warn(
            "warning: you may not list Pods, so the report has no causes, and misses short crashes",
        );
    }
    if spec.bootstrap_version == 0 {
        let url = &connection.url;
        solar_terminal::warn(&format!(
            "warning: the cluster {url} runs no bootstrap chart. Check that --context names the target cluster"
        ));
    }
    let own = layout::bootstrap_repository(&name);
    if let Some(url) = spec.bootstrap_url.as_deref().filter(|url| layout::chart_path(url) != own) {
        solar_terminal::warn(&format!(
            "warning: the cluster pulls {url}, so this report will not count for Target {name}. Check --context"
        ));
    }
    let mut report = TargetReport::new(&name.name, spec);
    report.metadata.namespace = Some(name.namespace.to_string());
    let mut report = json!(report);
    // `kubectl apply` would keep the fields that an agent has written, unless they are null.
    for field in ["targetUID", "reporter", "requestedAt", "bootstrapURL", "withoutPods", "unpulledImages"] {
        report["spec"][field] = report["spec"][field].take();
    }
    for field in ["since", "digest", "attemptedDigest", "message"] {
        report["spec"]["bootstrap"][field] = report["spec"]["bootstrap"][field].take();
    }
    // The kind comes last, so that neither kubectl nor `import` accepts a file that is cut off.
    report.as_object_mut().map(|fields| fields.remove("kind"));
    let text = serde_saphyr::to_string(&report).map_err(|error| error.to_string())?;
    solar_terminal::say(&format!("{}\nkind: TargetReport", text.trim_end()));
    Ok(())
}

/// Returns the report with its time. With `--wait`, it looks again until the cluster has settled.
async fn observe(client: &kube::Client, args: &ReportArgs) -> Result<TargetReportSpec, Problem> {
    let (clock, began) = (Clock::machine(), tokio::time::Instant::now());
    let (mut workloads, mut said) = (Workloads::default(), None);
    loop {
        let now = clock.wall();
        let report = flux::read(client, &args.flux_namespace, &mut workloads, now).await?;
        match unsettled(&report, now).filter(|_| args.wait) {
            Some(what) if began.elapsed() < args.timeout => {
                if said.as_ref() != Some(&what) {
                    solar_terminal::warn(&format!("Waiting for {what}"));
                }
                said = Some(what);
                tokio::time::sleep(PAUSE).await;
            }
            left => {
                if let Some(what) = left {
                    solar_terminal::warn(&format!(
                        "warning: the cluster has not settled: it waits for {what}"
                    ));
                }
                return Ok(TargetReportSpec { observed_at: Some(Time(now)), ..report });
            }
        }
    }
}

/// Describes what `--wait` still waits for, such as an installation in progress. Returns `None` once the cluster has settled.
fn unsettled(report: &TargetReportSpec, now: Timestamp) -> Option<String> {
    let is_starting = |health: &Health| health.reason.as_deref() == Some(Health::STARTING);
    let mut charts = report.bootstrap.iter().chain(&report.releases);
    let open = charts.find(|it| match it.state {
        ChartState::Installing => !it.is_handed_over,
        ChartState::Installed => it.health.as_ref().is_some_and(is_starting),
        _ => false,
    });
    let doubt = || patience(report, now).map(|_| "an unhealthy workload to recover or fail".to_owned());
    let crash = || {
        let healthy = report
            .releases
            .iter()
            .filter_map(|it| it.health.as_ref().filter(|it| it.state == HealthState::Healthy));
        let mut restarts = healthy.filter_map(|it| it.restarts.as_ref());
        let recent =
            restarts.find(|it| it.times.last().is_some_and(|last| now.as_second() - last < AFTER_RESTART))?;
        Some(format!("the restarted container {} to keep running", recent.container))
    };
    open.map(|chart| format!("the installation of {}", chart.name)).or_else(doubt).or_else(crash)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_has_settled_when_nothing_is_installed_or_in_doubt() {
        let unhealthy = |reason, second| json!({ "state": "Unhealthy", "reason": reason, "since": Timestamp::from_second(second).unwrap() });
        let restarted = |time| json!({ "state": "Healthy", "restarts": { "container": "c", "reason": "Error", "times": [time] } });
        for (state, health, expected) in [
            ("Installed", json!({ "state": "Healthy" }), None),
            ("Installed", restarted(-20), None),
            ("Installed", restarted(0), Some("the restarted container c to keep running")),
            ("Installing", json!(null), Some("the installation of web")),
            ("Failed", unhealthy("Starting", 99), None),
            ("Installed", unhealthy("Starting", 0), Some("the installation of web")),
            ("Installed", unhealthy("Failing", 71), Some("an unhealthy workload to recover or fail")),
            ("Installed", unhealthy("Failing", 70), None),
        ] {
            let report = json!({ "releases": [{ "name": "web", "state": state, "health": health }] });
            let found =
                unsettled(&serde_json::from_value(report).unwrap(), Timestamp::from_second(100).unwrap());
            assert_eq!(found.as_deref(), expected, "{state} {health}");
        }
    }
}
