//! The command line: one module for each command, in groups by what they are for.

pub mod args;
pub mod clusters;
pub mod controller;
pub mod deliver;
#[cfg(feature = "dev")]
pub mod dev;
mod help;
pub mod inspect;
pub mod manual;
pub mod package;
pub mod steer;

use std::fmt::Display;
use std::process::ExitCode;

use clap::{Arg, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use solar_terminal::program::program_name;
use solar_terminal::{Terminal, warn};

use self::clusters::agent::AgentArgs;
use self::clusters::agent::account::AccountArgs;
use self::clusters::agent::release::AgentReleaseArgs;
use self::clusters::bootstrap::BootstrapArgs;
use self::clusters::connect::ConnectClusterArgs;
use self::clusters::export::ExportArgs;
use self::clusters::import::ImportArgs;
use self::clusters::report::ReportArgs;
use self::controller::crds::CrdsArgs;
use self::controller::init::InitArgs;
use self::controller::recover::RecoverArgs;
use self::controller::render::RenderArgs;
use self::controller::run::RunArgs;
use self::deliver::apply::ApplyArgs;
use self::deliver::build::BuildArgs;
use self::deliver::convert::ConvertArgs;
use self::deliver::plan::PlanArgs;
use self::deliver::wait::WaitArgs;
use self::inspect::activity::ActivityArgs;
use self::inspect::debug::DebugArgs;
use self::inspect::doctor::DoctorArgs;
use self::inspect::status::StatusArgs;
use self::inspect::trace::TraceArgs;
use self::inspect::ui::UiArgs;
use self::manual::completions::CompletionsArgs;
use self::manual::docs::DocsArgs;
use self::manual::reference::ReferenceArgs;
use self::package::PackageCommand;
use self::steer::accept_content::AcceptContentArgs;
use self::steer::accept_restore::AcceptRestoreArgs;
use self::steer::confirm_removal::ConfirmRemovalArgs;
use self::steer::rollout::RolloutCommand;
use self::steer::suspend::{Order, SuspendArgs, TargetsArgs};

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
    /// Set up a new fleet: install the controller, create its Secrets and accounts, and write the first files of a git checkout
    Init(Box<InitArgs>),
    /// Run the controller against a cluster
    #[command(mut_args(with_variable), mut_args(help::for_run))]
    Run(Box<RunArgs>),
    /// Run the controller with its own Kubernetes API, OCI registry and example objects, in one process
    #[cfg(feature = "dev")]
    #[command(mut_args(with_variable), mut_args(help::for_dev))]
    Dev(Box<dev::DevArgs>),
    /// Ask a running controller which objects are stuck, what they wait for, and what to do
    Debug(DebugArgs),
    /// Show the state of each Release, and what needs attention, the worst first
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
    /// Take over the fleet on a new or restored management cluster, and list what is left. Exits with 1 if a cluster does not report
    Recover(RecoverArgs),
    /// Let Releases replace the workloads that Targets hold as `Restored`, which may downgrade them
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
    manual::completions::answer();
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
    let suspension = |args: &TargetsArgs, order: Order<'_>| {
        args.connect.run(async |it| steer::suspend::execute(args, order, it, Terminal::print).await)
    };
    let done = match cli.command {
        #[cfg(feature = "dev")]
        Command::Dev(args) => {
            let mut args = *args;
            args.controller = args.controller.with_dev_defaults();
            return checked(args.controller.check(), || dev::run(args));
        }
        Command::Run(args) => {
            let flags = args.controller.check().and_then(|()| args.election.check());
            return checked(flags, || controller::run::run(*args));
        }
        Command::Debug(args) => return checked(args.check(), || inspect::debug::run(&args)),
        Command::Status(args) => return inspect::status::run(&args).unwrap_or_else(|why| finished(Err(why))),
        Command::Activity(args) => inspect::activity::run(&args),
        Command::Doctor(args) => return inspect::doctor::run(&args).unwrap_or_else(|why| finished(Err(why))),
        Command::Trace(args) => return checked(args.reference().map(drop), || inspect::trace::run(&args)),
        Command::Ui(args) => return checked(args.check(), || inspect::ui::run(&args)),
        Command::Build(args) => return deliver::build::run(&args),
        Command::Plan(args) => return deliver::plan::run(&args),
        Command::Apply(args) => return deliver::apply::run(&args),
        Command::Wait(args) => return deliver::wait::run(&args),
        Command::Rollout(command) => return steer::rollout::run(&command),
        Command::Suspend(args) => suspension(&args.targets, Order::Suspend(args.reason.as_deref())),
        Command::Resume(args) => suspension(&args, Order::Resume),
        Command::ConfirmRemoval(args) => {
            let confirm = async |it: &_| steer::confirm_removal::execute(&args, it, Terminal::print).await;
            return checked(args.check(), || args.connect.run(confirm));
        }
        Command::AcceptContent(args) => {
            let accept = async |it: &_| steer::accept_content::execute(&args, it, Terminal::print).await;
            return checked(args.release.name("default").map(drop), || args.release.connect.run(accept));
        }
        Command::AcceptRestore(args) => {
            let accept = async |it: &_| steer::accept_restore::execute(&args, it, Terminal::print).await;
            return checked(args.names("default").map(drop), || args.connect.run(accept));
        }
        Command::Connect(args) => {
            return checked(args.target.reference().map(drop), || clusters::connect::run(&args));
        }
        Command::Convert(args) => deliver::convert::run(&args),
        Command::Bootstrap(args) => {
            return checked(args.target.reference().map(drop), || clusters::bootstrap::run(&args));
        }
        Command::AgentAccount(args) => {
            return checked(args.target.reference().map(drop), || clusters::agent::account::run(&args));
        }
        Command::AgentRelease(args) => clusters::agent::release::run(&args),
        Command::Agent(args) => {
            return checked(args.target.full_name().map(drop), || clusters::agent::run(&args));
        }
        Command::Report(args) => {
            return checked(args.target.full_name().map(drop), || clusters::report::run(&args));
        }
        Command::Export(args) => {
            return checked(args.target.reference().map(drop), || clusters::export::run(&args));
        }
        Command::Import(args) => return checked(args.site().map(drop), || clusters::import::run(&args)),
        Command::Render(args) => controller::render::run(&args),
        Command::Package(command) => package::run(command),
        Command::Init(args) => controller::init::run(&args),
        Command::Recover(args) => {
            return controller::recover::run(&args).unwrap_or_else(|why| finished(Err(why)));
        }
        Command::Crds(args) => controller::crds::run(&args),
        Command::Docs(args) => manual::docs::run(&args),
        Command::Completions(args) => manual::completions::run(&args),
        Command::Reference(args) => manual::reference::run(&args),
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
