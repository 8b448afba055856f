//! The commands that a person runs during a story.

use clap::Parser as _;
use solar_controller::cli::{Cli, Command, confirm_removal};

/// Runs `confirm-removal`. Returns whether it has succeeded.
pub async fn confirm_removal(client: &kube::Client, arguments: &[&str]) -> bool {
    let line = [&["solar-controller", "confirm-removal"], arguments].concat();
    let Command::ConfirmRemoval(args) = Cli::try_parse_from(line).unwrap().command else { unreachable!() };
    confirm_removal::execute(&args, client, |_| ()).await.is_ok()
}
