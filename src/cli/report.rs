//! `solar-controller report`: prints what runs on a cluster, as a TargetReport.

use clap::Args;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;
use solar_api::{TargetReport, TargetReportSpec};
use solar_core::layout;

use super::connect::{ConnectArgs, TargetArgs, explain, namespace_name};
use crate::adapters::clock::Clock;
use crate::agent::flux;

/// Flags of `report`.
#[derive(Debug, Args)]
pub struct ReportArgs {
    /// Which Target.
    #[command(flatten)]
    pub target: TargetArgs,
    /// Namespace on the target cluster with the objects of Flux
    #[arg(long, default_value = "flux-system", value_parser = namespace_name, value_name = "NAME")]
    pub flux_namespace: String,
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
    let now = Clock::machine().wall();
    let observed_at = Some(Time(now));
    let read = connection.runtime.block_on(flux::read(&connection.client, &args.flux_namespace, now));
    let spec = read
        .map_err(|problem| explain("the objects of Flux and their workloads", &connection.url, &problem))?;
    if spec.bootstrap_version == 0 {
        let url = &connection.url;
        super::warn(&format!(
            "warning: the cluster {url} runs no bootstrap chart. Check that --context names the target cluster"
        ));
    }
    let own = layout::bootstrap_repository(&name);
    if let Some(url) = spec.bootstrap_url.as_deref().filter(|url| layout::chart_path(url) != own) {
        super::warn(&format!(
            "warning: the cluster pulls {url}, so this report will not count for Target {name}. Check --context"
        ));
    }
    let mut report = TargetReport::new(&name.name, TargetReportSpec { observed_at, ..spec });
    report.metadata.namespace = Some(name.namespace.to_string());
    let mut report = json!(report);
    // `kubectl apply` would keep the fields that an agent has written, unless they are null.
    for field in ["targetUID", "reporter", "requestedAt", "bootstrapURL"] {
        report["spec"][field] = report["spec"][field].take();
    }
    for field in ["since", "digest", "attemptedDigest", "message"] {
        report["spec"]["bootstrap"][field] = report["spec"]["bootstrap"][field].take();
    }
    super::say(&serde_saphyr::to_string(&report).map_err(|error| error.to_string())?);
    Ok(())
}
