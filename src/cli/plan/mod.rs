//! `solar-controller plan`: shows what manifests would change on the clusters, with the controller's own decisions.

mod changes;
mod manifests;
mod nulls;
mod print;
mod world;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use kube::Client;

use self::world::World;
use super::connect::ConnectArgs;
use super::warn;
use crate::adapters::clock::Clock;
use crate::terminal::{Output, Terminal};

/// The exit code for an error. 1 means that something would change, as for `kubectl diff`.
const FAILED: u8 = 2;

/// Flags of `plan`.
#[derive(Debug, Args)]
pub struct PlanArgs {
    /// A manifest, a folder of manifests, or - for standard input; can be repeated
    #[arg(short, long = "filename", required = true, value_name = "PATH")]
    pub files: Vec<PathBuf>,
    /// Also read the folders within a folder
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// Namespace of objects that name none; that of the context by default
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Assume `kubectl apply --server-side`, which keeps a null in values
    #[arg(long)]
    pub server_side: bool,
    /// Format of the output
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Output,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// The result of `plan`.
#[derive(Debug, PartialEq, Eq)]
pub struct Plan {
    /// The output.
    pub text: String,
    /// Whether anything would change.
    pub has_changes: bool,
    /// What may be a mistake.
    pub warnings: Vec<String>,
}

/// Prints the plan, and returns the exit code.
pub fn run(args: &PlanArgs) -> ExitCode {
    let shown = args.connect.open().and_then(|connection| {
        connection.runtime.block_on(show(args, &connection.client, &Clock::machine()))
    });
    match shown {
        Ok(Plan { text, has_changes, warnings }) => {
            for warning in warnings {
                warn(&format!("warning: {warning}"));
            }
            Terminal::print(text.trim_end());
            ExitCode::from(u8::from(has_changes))
        }
        Err(message) => {
            warn(&format!("error: {message}"));
            ExitCode::from(FAILED)
        }
    }
}

/// Compares the fleet with and without the manifests.
///
/// # Errors
/// Names the manifest or the kind that cannot be read.
pub async fn show(args: &PlanArgs, client: &Client, clock: &Clock) -> Result<Plan, String> {
    let namespace = args.namespace.as_deref().unwrap_or(client.default_namespace());
    let manifests = manifests::read(&args.files, args.recursive, namespace)?;
    let now = clock.wall();
    let mut world = World::list(client, &manifests).await?;
    let before = world.outcome(now);
    for manifest in &manifests {
        world
            .apply(manifest, args.server_side, now)
            .map_err(|why| format!("{}: {} {}: {why}", manifest.file, manifest.kind, manifest.name))?;
    }
    let after = world.outcome(now);
    let mut warnings = std::mem::take(&mut world.warnings);
    warnings.extend(manifests.iter().flat_map(|manifest| world.mistakes(manifest, &after)));
    let groups = changes::between(&before, &after);
    let text = match args.output {
        Output::Text => print::text(&groups, Terminal::of_stdout()),
        Output::Json => print::json(&groups),
    };
    Ok(Plan { text, has_changes: !groups.is_empty(), warnings })
}
