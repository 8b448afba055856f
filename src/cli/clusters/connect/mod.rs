//! `solar-controller connect`: gives a cluster with Flux a Target, its bootstrap objects, pull Secrets and an agent.
//!
//! All checks come before the first write, and each write can be repeated.

mod args;
mod checks;
mod cluster;
mod delivered;
mod plan;
mod pull_secrets;
mod settings;
mod stated;
mod target_file;
mod wait;
mod write;

use std::time::Duration;

use kube::api::Api;
use solar_cluster::{Connection, explain};
use solar_core::naming::identity::FLUX_NAMESPACE;
use solar_core::naming::object::ObjectName;
use solar_explain::escape;
use solar_terminal::{warn, warning};

pub use self::args::ConnectClusterArgs;
use self::cluster::TargetCluster;
use self::plan::Known;
use super::agent::account::Account;
use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::{Cluster, Namespaced, kind_name};
use crate::cli::args::connection::{self, namespace_name};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Prints progress. Standard output is left to the objects of `--dry-run`.
fn note(text: &str) {
    warn(&escape::line(text));
}

/// Connects the cluster.
///
/// # Errors
/// Names the check or the write that has failed, why no report has arrived, or why the cluster cannot pull.
pub fn run(args: &ConnectClusterArgs) -> Result<(), String> {
    let management = args.connect.open()?;
    let name = args.target.name(&management.namespace)?;
    let account = Account::of(&management, &name)?;
    management.runtime.block_on(Box::pin(async {
        let file = args.cluster_kubeconfig.as_deref().or(args.connect.kubeconfig.as_deref());
        let found = Cluster::find(file, args.cluster_context.as_deref()).await;
        let opened = found.and_then(|found| Ok((found.url().to_string(), connection::client(found)?)));
        let (url, client) = opened.map_err(|error| {
            error
                .to_string()
                .replace("--context", "--cluster-context")
                .replace("--kubeconfig", "--cluster-kubeconfig")
        })?;
        let bindings = cluster::role_bindings(&client, &url).await?;
        let known = Known::read(&management, &name, args).await?;
        let usual = known.settings().flux_namespace.map(|it| namespace_name(&it)).transpose();
        let usual = usual.map_err(|why| format!("spec.connect.fluxNamespace of the Target: {why}"))?;
        let found = || settings::flux_namespace(&bindings, usual.as_deref().unwrap_or(FLUX_NAMESPACE));
        let namespace = args.flux_namespace.clone().map_or_else(found, Ok)?;
        let cluster = TargetCluster { client, url, namespace: &namespace };
        let job =
            Job { args, name: &name, management: &management, cluster, account, clock: Clock::machine() };
        let plan = Box::pin(job.plan(&bindings, known)).await?;
        if args.dry_run { job.print(&plan) } else { Box::pin(job.carry_out(plan)).await }
    }))
}

/// One run of `connect`.
struct Job<'a> {
    args: &'a ConnectClusterArgs,
    name: &'a ObjectName,
    management: &'a Connection,
    cluster: TargetCluster<'a>,
    account: Account<'a>,
    clock: Clock,
}

impl Job<'_> {
    fn api<K: Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.management.client.clone(), &self.name.namespace)
    }

    /// Returns the object on the management cluster that is named like the Target.
    async fn find<K: Namespaced>(&self) -> Result<Option<K>, String> {
        find(self.management, self.name).await
    }
}

async fn find<K: Namespaced>(management: &Connection, name: &ObjectName) -> Result<Option<K>, String> {
    let found = Api::namespaced(management.client.clone(), &name.namespace).get_opt(&name.name).await;
    found.map_err(|error| explain(&format!("{} {name}", kind_name::<K>()), &management.url, &error.into()))
}
