//! The flags of `connect`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use solar_terminal::duration;

use super::settings::Setting;
use crate::cli::args::connection::{ConnectArgs, TargetArgs, namespace_name};
use crate::cli::args::values::label;
use crate::cli::clusters::agent::access::AccessArgs;
use crate::cli::clusters::agent::options::AgentOptions;
use crate::cli::clusters::bootstrap;

/// Flags of `connect`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("cluster").required(true).multiple(true))]
pub struct ConnectClusterArgs {
    /// Which Target.
    #[command(flatten)]
    pub target: TargetArgs,
    /// Context of the cluster to connect
    #[arg(long, group = "cluster", value_name = "NAME")]
    pub cluster_context: Option<String>,
    /// Kubeconfig of the cluster to connect; by default the same file as for --kubeconfig
    #[arg(long, group = "cluster", value_name = "FILE")]
    pub cluster_kubeconfig: Option<PathBuf>,
    /// Label to set on the Target; can be repeated
    #[arg(long, value_parser = label, value_name = "KEY=VALUE")]
    pub label: Vec<(String, String)>,
    /// Folder in your repository for the Target's manifest, NAME.yaml. A file that you have edited is never replaced
    #[arg(long, value_name = "DIR")]
    pub output: Option<PathBuf>,
    /// Image for the agent; by default that of the controller's Deployment. It has no effect once a Release delivers the agent
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new(), value_name = "IMAGE")]
    pub agent_image: Option<String>,
    /// Registry object to which a new Target's charts are pushed. Optional if only one Registry in the namespace has push credentials
    #[arg(long, value_name = "NAME")]
    pub registry: Option<String>,
    /// Pull Secret to copy from the Target's namespace, even if the cluster has one; can be repeated. The copy is named after
    /// `targetPullSecretName` of the matching Registry. A pull Secret that the cluster lacks is copied without this flag
    #[arg(long, value_name = "NAME")]
    pub pull_secret: Vec<String>,
    /// Namespace of Flux on the cluster; by default that of its agent, or else flux-system
    #[arg(long, value_parser = namespace_name, value_name = "NAME")]
    pub flux_namespace: Option<String>,
    /// How often Flux polls the registry for a new bootstrap chart; 1m by default
    #[arg(long, value_parser = bootstrap::interval, value_name = "DURATION")]
    pub interval: Option<String>,
    /// ServiceAccount in Flux's namespace that Flux impersonates to install all charts. Required if Flux runs with
    /// --default-service-account
    #[arg(long, value_parser = bootstrap::account_name, value_name = "NAME")]
    pub service_account: Option<String>,
    /// Give the agent no permission to patch Flux objects. A change then waits until Flux polls the registry
    #[arg(long)]
    pub read_only: bool,
    /// Where the agent runs, and what else it may read.
    #[command(flatten)]
    pub agent_options: AgentOptions,
    /// How the agent reaches the management cluster.
    #[command(flatten)]
    pub access: AccessArgs,
    /// Settings to return to their defaults, named like their flags and separated by commas. The Target and its cluster keep all others
    /// that you do not pass
    #[arg(long, value_enum, value_delimiter = ',', value_name = "SETTING")]
    pub reset: Vec<Setting>,
    /// How long to wait for the cluster's report, and for Flux to pull
    #[arg(long, default_value = "5m", value_parser = duration, value_name = "DURATION")]
    pub timeout: Duration,
    /// Print the objects for both clusters, without the content of Secrets, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// The management cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}
