//! `solar-controller rollout`: follows and steers the staged rollout of a Release.

mod check;
mod diff;
mod history;
mod list;
mod status;

use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgAction, Args, Subcommand};
use kube::Client;
use solar_core::naming::object::ObjectName;
use solar_rollout::{Edit, Order, Subject};
use solar_terminal::{Output, Terminal, duration};

use self::check::CheckArgs;
use crate::adapters::clock::Clock;
use crate::cli::args::connection::{self, ConnectArgs};
use crate::cli::deliver::plan::RenderArgs;

/// What to do with a rollout.
#[derive(Debug, Subcommand)]
pub enum RolloutCommand {
    /// Follow the rollout. Exits with 0 when it is complete, 1 when it has stalled, and 3 if it is still running
    Status {
        /// Which Release.
        #[command(flatten)]
        release: ReleaseArgs,
        /// Wait until the rollout is complete or has stalled
        #[arg(short, long, default_value_t = true, action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
        watch: bool,
        /// Stop waiting after this time
        #[arg(long, value_parser = duration, value_name = "DURATION")]
        timeout: Option<Duration>,
        /// Format of the output
        #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
        output: Output,
    },
    /// List the rollouts that are not complete
    List {
        /// Only the Releases of this namespace; all by default
        #[arg(short, long, value_parser = connection::namespace_name, value_name = "NAME")]
        namespace: Option<String>,
        /// Format of the output
        #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
        output: Output,
        /// Which cluster.
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// List the revisions of a Release
    History {
        /// Which Release.
        #[command(flatten)]
        release: ReleaseArgs,
        /// Format of the output
        #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
        output: Output,
    },
    /// Print what changes from one revision to another
    Diff {
        /// Which Release.
        #[command(flatten)]
        release: ReleaseArgs,
        /// The old revision, or its commit; by default the stable one. If TO is the stable one, the default is the previous stable revision
        #[arg(value_name = "FROM")]
        from: Option<String>,
        /// The new revision, or its commit; by default the Release's current one, even if its rollout is not complete
        #[arg(value_name = "TO")]
        to: Option<String>,
        /// Whether and how to render.
        #[command(flatten)]
        rendering: RenderArgs,
        /// How long one call of Helm or kustomize may take
        #[arg(long, default_value = "2m", value_parser = duration, value_name = "DURATION")]
        timeout: Duration,
        /// Format of the output
        #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
        output: Output,
    },
    /// Let the current revision enter the stage that is waiting for manual approval
    Approve {
        /// Which rollout.
        #[command(flatten)]
        rollout: RolloutArgs,
        /// Approve this stage, even if the rollout has not reached it yet
        #[arg(long, value_name = "NAME")]
        stage: Option<String>,
    },
    /// Record the result of a check that a stage or a ReferenceGrant asks for. With a command or a query, wait for its turn and test it
    Check(Box<CheckArgs>),
    /// Pause the rollout: Targets that have the new revision keep it, and no others get it
    Pause(RolloutArgs),
    /// Continue a paused rollout, or roll out an undone revision again
    Resume(RolloutArgs),
    /// Stop waiting for the named Targets, which may have failed, stopped reporting or left their stage. They still get the revision
    Skip {
        /// Which rollout.
        #[command(flatten)]
        rollout: RolloutArgs,
        /// The Targets as NAMESPACE/NAME, or as NAME in the namespace of the Release
        #[arg(value_name = "TARGET", required = true)]
        targets: Vec<String>,
    },
    /// Roll back to the last stable revision or, if the rollout is complete, to the previous stable revision
    Undo {
        /// Which rollout.
        #[command(flatten)]
        rollout: RolloutArgs,
        /// Roll back to this revision or commit instead; `rollout history` lists the revisions
        #[arg(long, value_name = "REVISION")]
        to_revision: Option<String>,
        /// Roll back all Targets at once. Without this flag, the undo of a complete rollout goes through the stages. Only works for a
        /// revision that has been stable
        #[arg(long)]
        now: bool,
        /// Undo only the new chart version that the version range has picked. The other edits are rolled out with the stable chart
        /// version
        #[arg(long, conflicts_with_all = ["to_revision", "now"])]
        version_only: bool,
    },
    /// Let an urgent revision skip soaks, windows, batch intervals, approvals and silent Targets. Failures and RolloutChecks still
    /// stop it
    #[command(mut_arg("revision", |flag| flag.required(true)))]
    Expedite {
        /// Which rollout.
        #[command(flatten)]
        rollout: RolloutArgs,
        /// Why the revision is urgent, in at most 256 characters. It is recorded in the Release
        #[arg(long, value_name = "TEXT")]
        reason: String,
    },
}

/// Which Release.
#[derive(Debug, Args)]
pub struct ReleaseArgs {
    /// The Release as NAMESPACE/NAME, or as NAME with --namespace
    #[arg(value_name = "RELEASE")]
    pub release: String,
    /// Namespace of the Release, if RELEASE does not contain it; that of the context by default
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Which rollout.
#[derive(Debug, Args)]
pub struct RolloutArgs {
    /// Which Release.
    #[command(flatten)]
    pub release: ReleaseArgs,
    /// Change nothing and fail, unless this is the Release's current revision, or its commit
    #[arg(long, value_name = "REVISION")]
    pub revision: Option<String>,
}

impl RolloutCommand {
    fn connect(&self) -> &ConnectArgs {
        match self {
            Self::List { connect, .. } => connect,
            Self::Check(check) => &check.release.connect,
            Self::Status { release, .. } | Self::History { release, .. } | Self::Diff { release, .. } => {
                &release.connect
            }
            Self::Approve { rollout, .. }
            | Self::Skip { rollout, .. }
            | Self::Undo { rollout, .. }
            | Self::Expedite { rollout, .. }
            | Self::Pause(rollout)
            | Self::Resume(rollout) => &rollout.release.connect,
        }
    }
}

impl ReleaseArgs {
    pub(in crate::cli) fn name(&self, default: &str) -> Result<ObjectName, String> {
        connection::release_name(&self.release, self.namespace.as_deref(), default)
    }
}

/// Runs `command`, and returns its exit code.
pub fn run(command: &RolloutCommand) -> ExitCode {
    let done = command.connect().run(async |client| execute(command, client, &Clock::machine()).await);
    done.map_or_else(|message| crate::cli::finished(Err(message)), ExitCode::from)
}

/// Runs `command` with `client`, and returns its exit code.
///
/// # Errors
/// Says why it cannot be done.
pub async fn execute(command: &RolloutCommand, client: &Client, clock: &Clock) -> Result<u8, String> {
    execute_with(command, client, clock, Terminal::print).await
}

/// As [`execute`], but gives the answer to `print`. Only `status` prints by itself.
///
/// # Errors
/// Says why it cannot be done.
pub async fn execute_with(
    command: &RolloutCommand,
    client: &Client,
    clock: &Clock,
    print: impl FnOnce(&str),
) -> Result<u8, String> {
    Box::pin(answer(command, client, clock, print)).await
}

async fn answer(
    command: &RolloutCommand,
    client: &Client,
    clock: &Clock,
    print: impl FnOnce(&str),
) -> Result<u8, String> {
    let subject =
        async |release: &ReleaseArgs| Subject::read(client, release.name(client.default_namespace())?).await;
    let give = async |rollout: &RolloutArgs, mut order: Order| {
        let subject = subject(&rollout.release).await?;
        let expected = subject.revision_in(rollout.revision.as_deref()).await?;
        if let Order::Undo { to: Some(to), .. } = &mut order {
            *to = subject.revision(to).await?;
        }
        let edit = subject.prepare(&order, expected.as_deref(), clock.wall()).await?;
        subject.apply(&edit).await.map_err(|problem| subject.refusal(&problem))?;
        Ok::<_, String>(effect(&edit))
    };
    let text = match command {
        RolloutCommand::Status { release, watch, timeout, output } => {
            let timeout = if *watch { *timeout } else { Some(Duration::ZERO) };
            return status::follow(subject(release).await?, timeout, *output).await;
        }
        RolloutCommand::List { namespace, output, .. } => {
            list::open(client, namespace.as_deref(), *output).await?
        }
        RolloutCommand::History { release, output } => {
            history::text(&subject(release).await?, clock.wall(), *output).await?
        }
        RolloutCommand::Diff { release, from, to, rendering, timeout, output } => {
            let ids = [from.as_deref(), to.as_deref()];
            let (text, errors) =
                diff::text(&subject(release).await?, ids, (rendering, *timeout), *output, clock.wall())
                    .await?;
            print(text.trim_end());
            return if errors.is_empty() { Ok(0) } else { Err(errors.join("\nerror: ")) };
        }
        RolloutCommand::Approve { rollout, stage } => {
            give(rollout, Order::Approve { stage: stage.clone() }).await?
        }
        RolloutCommand::Check(args) => {
            let (text, code) = check::run(args, client, clock).await?;
            print(&text);
            return Ok(code);
        }
        RolloutCommand::Pause(rollout) => give(rollout, Order::Pause).await?,
        RolloutCommand::Resume(rollout) => give(rollout, Order::Resume).await?,
        RolloutCommand::Skip { rollout, targets } => {
            give(rollout, Order::Skip { targets: targets.clone() }).await?
        }
        RolloutCommand::Expedite { rollout, reason } => {
            give(rollout, Order::Expedite { reason: reason.clone() }).await?
        }
        RolloutCommand::Undo { rollout, version_only: true, .. } => give(rollout, Order::UndoVersion).await?,
        RolloutCommand::Undo { rollout, to_revision, now, .. } => {
            give(rollout, Order::Undo { to: to_revision.clone(), now: *now }).await?
        }
    };
    print(text.trim_end());
    Ok(0)
}

/// Returns the commits that `edit` lets through, what is true afterwards, and each setting that it takes back.
fn effect(edit: &Edit) -> String {
    let mut lines = edit.commits.text();
    lines.push(solar_explain::escape::lines(&edit.effect));
    if !edit.taken_back.is_empty() {
        lines.push("This is taken back:".to_owned());
        lines.extend(edit.taken_back.iter().flat_map(|it| it.lines("  ", Terminal::of_stdout())));
    }
    lines.join("\n")
}

/// Returns the output of `-o json`.
fn as_json(value: &impl serde::Serialize) -> String {
    solar_explain::escape::lines(&format!("{:#}", serde_json::json!(value)))
}
