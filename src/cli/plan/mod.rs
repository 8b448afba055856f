//! `solar-controller plan`: shows what manifests would change on the clusters, with the controller's own decisions.

mod apply;
mod changes;
mod folders;
mod manifests;
mod own;
mod print;
mod shorthand;
mod workloads;
mod world;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use kube::Client;
use solar_build::Sources;
use solar_core::hostname::Hostname;
use solar_explain::Notice;

use self::folders::Prepared;
use self::manifests::Manifest;
use self::world::World;
use super::build::{self, FolderArgs};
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
    /// The --push of `build`; by default that of the stored Releases. Nothing is pushed
    #[arg(long, value_name = "PREFIX", value_parser = build::Prefix)]
    pub push: Option<Hostname>,
    /// How to read folders.
    #[command(flatten)]
    pub folders: FolderArgs,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// The result of `plan`.
#[derive(Debug, PartialEq, Eq)]
pub struct Plan {
    /// The output.
    pub text: String,
    /// Whether anything would change, or may.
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
    let sources = Sources::list(&args.files, args.recursive)?;
    let Prepared { objects, warnings, doubts } = if sources.need_build() {
        folders::build(args, &sources, client, namespace).await?
    } else {
        Prepared { objects: sources.objects()?, ..Prepared::default() }
    };
    drop(sources);
    let plan = compare(args, client, &manifests::of(objects, namespace)?, doubts, clock).await?;
    Ok(Plan { warnings: [warnings, plan.warnings].concat(), ..plan })
}

async fn compare(
    args: &PlanArgs,
    client: &Client,
    manifests: &[Manifest],
    mut doubts: Vec<String>,
    clock: &Clock,
) -> Result<Plan, String> {
    let now = clock.wall();
    let (world, crds) =
        tokio::join!(biased; World::list(client, manifests), solar_fleet::outdated_crds(client));
    let mut world = match world {
        Ok(world) => world,
        Err(why) if why.is_forbidden => return own::show(args, client, manifests, &why.message, now).await,
        Err(why) => return Err(why.message),
    };
    let outdated = |Notice { subject, message, advice }| {
        format!("{subject}: {message}, so this plan may not come true. Run: {}", advice.command)
    };
    let mut warnings: Vec<_> = crds.into_iter().map(outdated).chain(world.unreadable()).collect();
    let (before, weak_before) = (world.outcome(now), world.weak_grants());
    for manifest @ Manifest { file, kind, name, .. } in manifests {
        let applied = world.apply(manifest, args.server_side, now);
        warnings.extend(applied.map_err(|why| format!("{file}: {kind} {name}: {why}"))?.iter().map(|path| {
            format!("{kind} {name}: client-side `kubectl apply` drops the null at {path}: apply and plan with --server-side")
        }));
    }
    let after = world.outcome(now);
    warnings.extend(manifests.iter().flat_map(|manifest| world.mistakes(manifest, &after)));
    warnings.extend(world.weak_grants().into_iter().filter(|it| !weak_before.contains(it)));
    warnings.extend(after.open_rollouts(&before, manifests));
    let groups = changes::between(&before, &after);
    doubts.extend(manifests.iter().filter_map(|manifest| world.doubt(manifest)));
    let text = match args.output {
        Output::Text if groups.is_empty() && !doubts.is_empty() => {
            "Workloads may change: see the warnings.".to_owned()
        }
        Output::Text => print::text(&groups, Terminal::of_stdout()),
        Output::Json => print::json(&groups, &doubts),
    };
    let has_changes = !(groups.is_empty() && doubts.is_empty());
    Ok(Plan { text, has_changes, warnings: [warnings, doubts].concat() })
}
