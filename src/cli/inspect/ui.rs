//! `solar-controller ui`: the fleet in a browser.

use clap::Args;
use solar_cluster::Connection;
use solar_page::{Audience, Readers, serve};
use solar_terminal::say;

use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::Cluster;
use crate::cli::args::connection::{self, ConnectArgs};
use crate::http::address::{ListenAddress, listen};
use crate::runtime::signals::Signals;

/// Flags of `ui`.
#[derive(Debug, Args)]
pub struct UiArgs {
    /// Address to listen on; port 0 picks a free one. It must be a loopback address unless --authenticate is given
    #[arg(long, default_value = "127.0.0.1:8084", value_name = "HOST:PORT")]
    pub address: ListenAddress,
    /// Require each user's bearer token for the management cluster. Users see the objects that they may list, including Helm values,
    /// and steer rollouts with their own permissions
    #[arg(long)]
    pub authenticate: bool,
    /// Show Helm values, and let every user of this machine steer rollouts with your kubeconfig
    #[arg(long)]
    pub allow_actions: bool,
    /// Only the objects of this namespace; all by default
    #[arg(short, long, value_parser = connection::namespace_name, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

const NEEDS_LOOPBACK: &str = "the page has no login, so it needs a loopback address, such as 127.0.0.1:8084";

/// Parses an address that only this machine can reach.
#[cfg(feature = "dev")]
pub(in crate::cli) fn loopback(text: &str) -> Result<ListenAddress, String> {
    Some(text.parse()?).filter(ListenAddress::is_loopback).ok_or_else(|| NEEDS_LOOPBACK.to_owned())
}

impl UiArgs {
    /// Checks that a page without a login stays on this machine.
    pub(in crate::cli) fn check(&self) -> Result<(), String> {
        if self.authenticate || self.address.is_loopback() {
            return Ok(());
        }
        Err(format!("--address {}: {NEEDS_LOOPBACK}. To share it, add --authenticate", self.address))
    }

    async fn audience(&self, client: &kube::Client) -> Result<Audience, String> {
        if !self.authenticate {
            return Ok(if self.allow_actions { Audience::Operator } else { Audience::Viewer });
        }
        let cluster =
            Cluster::find(self.connect.kubeconfig.as_deref(), self.connect.context.as_deref()).await;
        let anonymous =
            cluster.and_then(|it| connection::client(it.anonymous())).map_err(|error| error.to_string())?;
        Ok(Audience::Team(Box::new(Readers::new(client.clone(), anonymous))))
    }
}

/// Serves the page until the process is ended.
///
/// # Errors
/// If the kubeconfig or the address cannot be used.
pub fn run(args: &UiArgs) -> Result<(), String> {
    let Connection { runtime, client, url, .. } = args.connect.open()?;
    runtime.block_on(async {
        let listener = listen("--address", &args.address).await?;
        let address = listener.local_addr().map_err(|error| error.to_string())?;
        let audience = args.audience(&client).await?;
        // The first process of a container is not killed by a signal that it does not handle.
        let signals =
            args.authenticate.then(Signals::listen).transpose().map_err(|error| error.to_string())?;
        say(&format!("The fleet on http://{address}/\nCtrl-C ends it."));
        let served =
            serve(listener, client, url, args.namespace.clone(), audience, crate::manual::html::read, || {
                Clock::machine().wall()
            });
        match signals {
            Some(mut signals) => tokio::select! { biased; _ = signals.next() => {}, () = served => {} },
            None => served.await,
        }
        Ok(())
    })
}
