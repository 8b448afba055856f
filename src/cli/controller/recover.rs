//! `solar-controller recover`: takes over the fleet on a new or restored management cluster.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use oci_registry::{Endpoint, OciError, RegistryClient};
use solar_api::{ConnectSettings, Target};
use solar_cluster::Connection;
use solar_core::naming::object::ObjectName;
use solar_explain::escape;
use solar_recover::{Options, Ports};
use solar_registries::{Registries, Threads};
use solar_terminal::program::as_typed;
use solar_terminal::progress::Progress;
use solar_terminal::signals::Signals;
use solar_terminal::{duration, say};

use crate::adapters::clock::Clock;
use crate::cli::args::connection::{ConnectArgs, namespace_name};
use crate::cli::args::registries::RegistryArgs;
use crate::cli::clusters::agent::access::{self, ServerArgs};
use crate::cli::clusters::agent::account::Account;

/// Flags of `recover`.
#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// Only the Targets in this namespace; all by default
    #[arg(short, long, value_parser = namespace_name, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Print the steps that are due now and the held Releases, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Where the agents find the management cluster.
    #[command(flatten)]
    pub endpoint: ServerArgs,
    /// How long to wait for charts and reports after the last step
    #[arg(long, default_value = "10m", value_parser = duration, value_name = "DURATION")]
    pub timeout: Duration,
    /// Number of earlier bootstrap versions of a Target whose tags stay; by default as in the controller's Deployment, or else 3
    #[arg(long, value_name = "NUMBER")]
    pub keep_bootstraps: Option<usize>,
    /// How to reach the registry.
    #[command(flatten)]
    pub registries: RegistryArgs,
    /// The management cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// The user's logins and terminal.
struct User<'a> {
    connection: &'a Connection,
    registries: &'a Registries,
    /// The management cluster as in the user's kubeconfig, and the flags that change that.
    address: kube::config::Cluster,
    endpoint: &'a ServerArgs,
    /// The sentences about addresses that were printed.
    said: RefCell<BTreeSet<String>>,
    clock: Clock,
    /// The line on the terminal, with its verb and its total.
    progress: RefCell<Option<((&'static str, usize), Progress)>>,
}

impl User<'_> {
    /// Returns the address for the agent of a Target. The flags win over what that has `stated`.
    fn address(&self, stated: &ConnectSettings) -> Result<kube::config::Cluster, String> {
        let own = self.address.clone();
        self.endpoint.applied_to(if self.endpoint.moves(stated) {
            own
        } else {
            access::as_stated(own, stated)?
        })
    }

    fn clear_progress(&self) {
        if let Some((_, line)) = self.progress.take() {
            line.finish();
        }
    }
}

impl Ports for User<'_> {
    fn now(&self) -> Timestamp {
        self.clock.wall_exact()
    }

    async fn check_applied(&self, namespaces: &BTreeSet<Arc<str>>) -> Result<(), String> {
        solar_pipeline::unapplied::check(&self.connection.client, namespaces, Path::new(".")).await
    }

    fn check_login(&self, stated: &ConnectSettings) -> Result<(), String> {
        let address = self.address(stated)?;
        solar_cluster::login::check(&address)?;
        let server = address.server.unwrap_or_default();
        let sentence = match &stated.server {
            None => {
                format!("New logins lead to {server}. If the agents need another address, pass --server.")
            }
            Some(old) if self.endpoint.moves(stated) => format!(
                "New logins lead to {server}, also where spec.connect.server is {old}. Change that in git, or `connect` returns to it."
            ),
            Some(_) => format!(
                "New logins lead to {server} where spec.connect says so, with its serverCA if it has one. --server and --server-ca name others."
            ),
        };
        if self.said.borrow_mut().insert(sentence.clone()) {
            self.say(&sentence);
        }
        Ok(())
    }

    async fn login(
        &self,
        target: &ObjectName,
        stated: &ConnectSettings,
        key: &str,
    ) -> Result<(String, Timestamp), String> {
        Account::of(self.connection, target)?.sealed_login(&self.address(stated)?, key).await
    }

    fn registries(&self) -> &RegistryClient {
        &self.registries.client
    }

    fn endpoint(&self, host: &str, repository: &str, plain_http: bool) -> Result<Endpoint, String> {
        self.registries.endpoint(host, repository, plain_http)
    }

    fn explain(&self, error: &OciError) -> String {
        self.registries.explain(error)
    }

    fn say(&self, line: &str) {
        self.clear_progress();
        say(&escape::line(line));
    }

    fn progress(&self, verb: &'static str, done: usize, total: usize) {
        if self.progress.borrow().as_ref().is_some_and(|(shown, _)| *shown != (verb, total)) {
            self.clear_progress();
        }
        let start = || ((verb, total), Progress::counting(verb, total));
        self.progress.borrow_mut().get_or_insert_with(start).1.count(done);
    }
}

/// Recovers the fleet, prints what is left, and returns the exit code.
///
/// # Errors
/// Says why the fleet cannot be read.
pub fn run(args: &RecoverArgs) -> Result<ExitCode, String> {
    let (connection, registries) = (args.connect.open()?, args.registries.open(Threads::One)?);
    let options = Options {
        namespace: args.namespace.clone(),
        is_dry_run: args.dry_run,
        timeout: args.timeout,
        keep_bootstraps: args.keep_bootstraps,
    };
    let summary = connection.runtime.block_on(Box::pin(async {
        let user = User {
            connection: &connection,
            registries: &registries,
            address: args.connect.address().await?,
            endpoint: &args.endpoint,
            said: RefCell::default(),
            clock: Clock::machine(),
            progress: RefCell::new(None),
        };
        user.address(&ConnectSettings::default())?;
        // An outdated CRD hides the keys of the agents.
        if let Some(why) = solar_cluster::outdated_crd::<Target>(&connection.client).await {
            return Err(why);
        }
        let mut signals = Signals::listen().map_err(|error| format!("cannot start: {error}"))?;
        let stopped = tokio_util::sync::CancellationToken::new();
        let listen = async {
            signals.next().await;
            stopped.cancel();
            signals.exit_at_next().await;
        };
        let summary = tokio::select! {
            biased;
            () = listen => Err("interrupted".to_owned()),
            summary = solar_recover::run(&connection.client, &user, &options, stopped.cancelled()) => summary,
        };
        user.clear_progress();
        summary
    }))?;
    // Without these flags, `connect` would take the agent back to the address in its Target.
    let flags = args.endpoint.words();
    for line in &summary.lines {
        let rest = if line.starts_with("    solar-controller connect ") { flags.as_str() } else { "" };
        say(&line
            .strip_prefix("    ")
            .map_or_else(|| line.clone(), |it| format!("    {}{rest}", as_typed(it))));
    }
    Ok(if summary.is_success { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
