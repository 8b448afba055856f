//! The command line: one module for each command, and what they share.

pub mod accept_content;
pub mod accept_restore;
pub mod activity;
pub mod agent;
pub mod apply;
pub mod bootstrap;
pub mod build;
mod build_push;
pub mod completions;
pub mod confirm_removal;
pub mod connect;
pub mod connection;
pub mod convert;
pub mod crds;
pub mod debug;
#[cfg(feature = "dev")]
pub mod dev;
pub mod docs;
pub mod doctor;
pub mod election;
pub mod export;
pub mod flags;
pub mod function_runner;
mod help;
pub mod import;
pub mod package;
mod package_get;
pub mod package_sync;
pub mod plan;
pub mod reference;
mod registries;
pub mod render;
pub mod report;
pub mod rollout;
pub mod run;
pub mod status;
pub mod suspend;
pub mod trace;
mod trust;
pub mod ui;
pub mod wait;

use std::fmt::Display;
use std::process::ExitCode;

use clap::{Arg, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use solar_terminal::program::{PROGRAM, as_typed, is_called, program_name};
use solar_terminal::{say, warn};

use self::accept_content::AcceptContentArgs;
use self::accept_restore::AcceptRestoreArgs;
use self::activity::ActivityArgs;
use self::agent::AgentArgs;
use self::agent::account::AccountArgs;
use self::agent::release::AgentReleaseArgs;
use self::apply::ApplyArgs;
use self::bootstrap::BootstrapArgs;
use self::build::BuildArgs;
use self::completions::CompletionsArgs;
use self::confirm_removal::ConfirmRemovalArgs;
use self::connect::ConnectClusterArgs;
use self::convert::ConvertArgs;
use self::crds::CrdsArgs;
use self::debug::DebugArgs;
use self::docs::DocsArgs;
use self::doctor::DoctorArgs;
use self::export::ExportArgs;
use self::import::ImportArgs;
use self::package::PackageCommand;
use self::plan::PlanArgs;
use self::reference::ReferenceArgs;
use self::render::RenderArgs;
use self::report::ReportArgs;
use self::rollout::RolloutCommand;
use self::run::RunArgs;
use self::status::StatusArgs;
use self::suspend::{Order, SuspendArgs, TargetsArgs};
use self::trace::TraceArgs;
use self::ui::UiArgs;
use self::wait::WaitArgs;

/// Renders bound releases into Helm charts in an OCI registry.
#[derive(Debug, Parser)]
#[command(
    name = "solar-controller",
    version,
    about = "Delivers Helm charts to a fleet of Kubernetes clusters in stages, and shows what runs where",
    arg_required_else_help = true,
    args_override_self = true
)]
pub struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the controller against a cluster
    #[command(mut_args(with_variable), mut_args(help::for_run))]
    Run(Box<RunArgs>),
    /// Run the controller with its own Kubernetes API, OCI registry and example objects, in one process
    #[cfg(feature = "dev")]
    #[command(mut_args(with_variable), mut_args(help::for_dev))]
    Dev(Box<dev::DevArgs>),
    /// Ask a running controller which objects are stuck, what they wait for, and what to do
    Debug(DebugArgs),
    /// Show how many Targets are ready, and what needs attention, the worst first
    Status(StatusArgs),
    /// List the recent changes and failures of the fleet, the newest first
    Activity(ActivityArgs),
    /// Check this installation against the production checklist. Exits with 1 if it finds a problem
    Doctor(DoctorArgs),
    /// Show everything that an object depends on, and why it is not ready
    Trace(TraceArgs),
    /// Serve a page that shows the fleet in a browser, and can steer rollouts
    Ui(UiArgs),
    /// Turn the folders that Releases name into charts and push them, merge values files, and print the manifests to apply
    Build(BuildArgs),
    /// Show what manifests would install, upgrade and uninstall. Exits with 1 if anything would change, and 2 on an error
    Plan(PlanArgs),
    /// Build, check and apply manifests, and prune those that are gone. Exits with 2 on an error
    Apply(ApplyArgs),
    /// Wait until a commit runs on its clusters. Exits with 1 if it fails, 2 on an error, and 3 if it still waits
    Wait(WaitArgs),
    /// Follow and steer the staged rollout of a Release
    #[command(subcommand)]
    Rollout(RolloutCommand),
    /// Confirm an uninstall that Targets have stopped for safety, for example because it exceeds `maxUninstalls`
    ConfirmRemoval(ConfirmRemovalArgs),
    /// Accept and roll out a chart version that was pushed again with different content
    AcceptContent(AcceptContentArgs),
    /// Let Releases that were restored from a backup replace newer workloads, which may downgrade them
    AcceptRestore(AcceptRestoreArgs),
    /// Keep all changes from Targets, even an undo
    Suspend(SuspendArgs),
    /// Let suspended Targets get changes again
    Resume(TargetsArgs),
    /// Connect a cluster that has Flux: create its Target, install the agent, and wait for its report
    Connect(Box<ConnectClusterArgs>),
    /// Write the Releases for what Flux or Argo CD runs on clusters, and print the steps that move it in
    Convert(ConvertArgs),
    /// Print the Flux objects that install the Releases of a Target on its cluster
    Bootstrap(BootstrapArgs),
    /// Create a ServiceAccount on the management cluster for a Target's agent, and print a kubeconfig for it
    AgentAccount(AccountArgs),
    /// Write and print a Release that upgrades the agents of all clusters in stages
    AgentRelease(AgentReleaseArgs),
    /// Watch Flux on a target cluster, and keep its TargetReport up to date
    Agent(AgentArgs),
    /// Print what runs on a target cluster, as a TargetReport for kubectl apply
    Report(ReportArgs),
    /// Write the charts and images of a Target to one file, for a cluster without a route to their registries
    Export(ExportArgs),
    /// Push the charts and images in a file from `export` to the registry of a disconnected site
    Import(ImportArgs),
    /// Render a RenderTask manifest to a directory or a .tgz, without a cluster
    Render(RenderArgs),
    /// Render kpt packages without containers or kpt, and move them between folders and a cluster
    #[command(subcommand)]
    Package(PackageCommand),
    /// Print the CRDs, or write them to a directory
    Crds(CrdsArgs),
    /// Print a page of the manual, look up a word in it, or list the pages
    Docs(DocsArgs),
    /// Print a script that completes commands and flags in a shell
    Completions(CompletionsArgs),
    /// Write the generated parts of the manual
    #[command(hide = true)]
    Reference(ReferenceArgs),
}

/// Lets a variable set a flag, too: `SOLAR_DATA_DIR` for `--data-dir`.
fn with_variable(flag: Arg) -> Arg {
    // clap only accepts static names.
    let name: &'static str = format!("SOLAR_{}", flag.get_id().as_str().to_uppercase()).leak();
    flag.env(name)
}

/// Parses the arguments of this process. Exits if they are invalid, or ask for help or completion.
///
/// `--version` names the `commit` from which the program was built.
pub fn parse(commit: Option<&str>) -> Cli {
    completions::answer();
    let name = program_name();
    let version: &'static str = help::version(env!("CARGO_PKG_VERSION"), commit).leak();
    let matches = help::grouped(Cli::command()).bin_name(name).version(version).get_matches();
    let mut cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    if let Command::Agent(args) = &mut cli.command {
        args.version = Some(version);
    }
    cli
}

/// Runs the command of `cli`; prints an error to standard error.
pub fn run(cli: Cli) -> ExitCode {
    // The TLS provider of the whole process. Nothing else installs one.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let done = match cli.command {
        #[cfg(feature = "dev")]
        Command::Dev(args) => {
            let mut args = *args;
            args.controller = args.controller.with_dev_defaults();
            return checked(args.controller.check(), || dev::run(args));
        }
        Command::Run(args) => {
            let flags = args.controller.check().and_then(|()| args.election.check());
            return checked(flags, || run::run(*args));
        }
        Command::Debug(args) => return checked(args.check(), || debug::run(&args)),
        Command::Status(args) => return status::run(&args).unwrap_or_else(|why| finished(Err(why))),
        Command::Activity(args) => activity::run(&args),
        Command::Doctor(args) => return doctor::run(&args).unwrap_or_else(|why| finished(Err(why))),
        Command::Trace(args) => return checked(args.reference().map(drop), || trace::run(&args)),
        Command::Ui(args) => return checked(args.check(), || ui::run(&args)),
        Command::Build(args) => return build::run(&args),
        Command::Plan(args) => return plan::run(&args),
        Command::Apply(args) => return apply::run(&args),
        Command::Wait(args) => return wait::run(&args),
        Command::Rollout(command) => return rollout::run(&command),
        Command::Suspend(args) => suspend::run(&args.targets, Order::Suspend(args.reason.as_deref())),
        Command::Resume(args) => suspend::run(&args, Order::Resume),
        Command::ConfirmRemoval(args) => return checked(args.check(), || confirm_removal::run(&args)),
        Command::AcceptContent(args) => {
            return checked(args.release.name("default").map(drop), || accept_content::run(&args));
        }
        Command::AcceptRestore(args) => {
            return checked(args.names("default").map(drop), || accept_restore::run(&args));
        }
        Command::Connect(args) => {
            return checked(args.target.reference().map(drop), || connect::run(&args));
        }
        Command::Convert(args) => convert::run(&args),
        Command::Bootstrap(args) => {
            return checked(args.target.reference().map(drop), || bootstrap::run(&args));
        }
        Command::AgentAccount(args) => {
            return checked(args.target.reference().map(drop), || agent::account::run(&args));
        }
        Command::AgentRelease(args) => agent::release::run(&args),
        Command::Agent(args) => return checked(args.target.full_name().map(drop), || agent::run(&args)),
        Command::Report(args) => return checked(args.target.full_name().map(drop), || report::run(&args)),
        Command::Export(args) => return checked(args.target.reference().map(drop), || export::run(&args)),
        Command::Import(args) => return checked(args.site().map(drop), || import::run(&args)),
        Command::Render(args) => render::run(&args),
        Command::Package(command) => package::run(command),
        Command::Crds(args) => crds::run(&args),
        Command::Docs(args) => docs::run(&args),
        Command::Completions(args) => completions::run(&args),
        Command::Reference(args) => reference::run(&args),
    };
    finished(done)
}

/// Prints the error of a command, if there is one.
fn finished(done: Result<(), impl Display>) -> ExitCode {
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            warn(&format!("error: {message}"));
            ExitCode::FAILURE
        }
    }
}

/// Runs a command if its flags fit together; otherwise fails like clap does for an invalid flag.
fn checked<E: Display>(flags: Result<(), String>, run: impl FnOnce() -> Result<(), E>) -> ExitCode {
    match flags {
        Ok(()) => finished(run()),
        Err(error) => {
            warn(&format!("error: {error}"));
            ExitCode::from(2)
        }
    }
}
