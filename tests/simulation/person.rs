//! The commands that a person runs during a story.

use clap::Parser as _;
use serde_json::{Value, json};
use solar_controller::cli::deliver::plan;
use solar_controller::cli::steer::{accept_content, accept_restore, confirm_removal, rollout};
use solar_controller::cli::{Cli, Command};
use test_support::Simulation;

/// Runs `confirm-removal`. Returns whether it has succeeded.
pub async fn confirm_removal(client: &kube::Client, arguments: &[&str]) -> bool {
    let line = [&["solar-controller", "confirm-removal"], arguments].concat();
    let Command::ConfirmRemoval(args) = Cli::try_parse_from(line).unwrap().command else { unreachable!() };
    confirm_removal::execute(&args, client, |_| ()).await.is_ok()
}

/// Runs `accept-restore` or `accept-content`. Returns what it has printed, or its error.
pub async fn accept(client: &kube::Client, arguments: &[&str]) -> Result<String, String> {
    let mut answer = String::new();
    let print = |line: &str| answer.extend([line, " "]);
    match Cli::try_parse_from([&["solar-controller"], arguments].concat()).unwrap().command {
        Command::AcceptRestore(args) => accept_restore::execute(&args, client, print).await?,
        Command::AcceptContent(args) => accept_content::execute(&args, client, print).await?,
        other => panic!("{other:?} accepts nothing"),
    }
    Ok(answer)
}

/// Runs `rollout`. Returns what it has printed, or its error.
pub async fn rollout(sim: &Simulation, arguments: &[&str]) -> Result<String, String> {
    let line = [&["solar-controller", "rollout"], arguments].concat();
    let Command::Rollout(command) = Cli::try_parse_from(line).unwrap().command else { unreachable!() };
    let mut answer = String::new();
    rollout::execute_with(&command, &sim.client, &sim.running.app.clock, |it| answer.push_str(it)).await?;
    Ok(answer)
}

/// Runs `plan` for `objects`.
pub async fn plan(sim: &Simulation, objects: &[Value]) -> plan::Plan {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({ "apiVersion": "v1", "kind": "List", "items": objects }).to_string())
        .unwrap();
    let line = ["solar-controller", "plan", "-f", file.path().to_str().unwrap()];
    let Command::Plan(args) = Cli::try_parse_from(line).unwrap().command else { unreachable!() };
    plan::show(&args, &sim.client, &sim.running.app.clock).await.unwrap()
}
