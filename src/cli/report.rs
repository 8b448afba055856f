//! `solar-controller report`: prints what runs on a cluster, as a TargetReport.

use clap::Args;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{TargetReport, TargetReportSpec};

use super::connect::{ConnectArgs, TargetArgs, explain};
use crate::adapters::clock::Clock;
use crate::agent::flux;

/// Flags of `report`.
#[derive(Debug, Args)]
pub struct ReportArgs {
    /// Which Target.
    #[command(flatten)]
    pub target: TargetArgs,
    /// Namespace on the target cluster with the objects of Flux
    #[arg(long, default_value = "flux-system", value_name = "NAME")]
    pub flux_namespace: String,
    /// The target cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Prints the report.
///
/// # Errors
/// Says why the objects of Flux cannot be read.
pub fn run(args: &ReportArgs) -> Result<(), String> {
    let name = args.target.full_name()?;
    let connection = args.connect.open()?;
    let observed_at = Some(Time(Clock::machine().wall()));
    let read = connection.runtime.block_on(flux::read(&connection.client, &args.flux_namespace));
    let spec = read.map_err(|problem| explain("the objects of Flux", &connection.url, &problem))?;
    let mut report = TargetReport::new(&name.name, TargetReportSpec { observed_at, ..spec });
    report.metadata.namespace = Some(name.namespace.to_string());
    super::say(&serde_saphyr::to_string(&report).map_err(|error| error.to_string())?);
    Ok(())
}
