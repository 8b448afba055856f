//! `solar-controller ui`: the fleet in a browser.
//!
//! `solar-fleet` follows the objects with the user's own permissions, `grid` and `filter` select from them, and the other
//! modules print pages. Causes and advice come from `solar-explain`, as for `status` and `trace`.

mod catalog;
mod filter;
mod fleet;
mod grid;
mod parts;
mod release;
mod server;
mod target;

use clap::Args;

pub use self::server::document;
pub(super) use self::server::serve;
use super::connect::{self, ConnectArgs, Connection};
use super::say;
use crate::http::address::{ListenAddress, listen};

/// Flags of `ui`.
#[derive(Debug, Args)]
pub struct UiArgs {
    /// Address of the page, on this machine; port 0 picks a free one
    #[arg(long, default_value = "127.0.0.1:8084", value_parser = loopback, value_name = "HOST:PORT")]
    pub address: ListenAddress,
    /// Only the objects of this namespace; all by default
    #[arg(short, long, value_parser = connect::namespace_name, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Returns the kinds that the pages show.
pub fn kinds() -> impl Iterator<Item = &'static str> {
    ["Component", "Profile"].into_iter().chain(solar_fleet::DELIVERIES.iter().copied())
}

/// Parses an address that only this machine can reach.
pub(super) fn loopback(text: &str) -> Result<ListenAddress, String> {
    let why = "the page has no login, so it needs a loopback address, such as 127.0.0.1:8084";
    Some(text.parse()?).filter(ListenAddress::is_loopback).ok_or_else(|| why.to_owned())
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
        say(&format!("The fleet on http://{address}/\nCtrl-C ends it."));
        serve(listener, client, url, args.namespace.clone()).await;
        Ok(())
    })
}
