//! `solar-controller rollout`: follows and steers the staged rollout of a Release.

mod skip;
mod status;
mod undo;

use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgAction, Args, Subcommand};
use kube::api::{Api, Patch, PatchParams};
use kube::{Client, ResourceExt as _};
use serde_json::{Value, json};
use solar_api::conditions::rolled_out;
use solar_api::names::ROLLOUT_REQUEST_ANNOTATION;
use solar_api::{
    ComponentVersion, Release, ReleaseRevision, ReleaseRevisionSpec, RolloutStatus, StageApproval,
};
use solar_core::condition;
use solar_core::object::ObjectName;
use solar_core::rollout::{self, Action, CachedRollout, Request};

use super::connect::{self, ConnectArgs};
use super::say;
use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::{Namespaced, Problem, json_patch, kind_name};
use crate::terminal::{Cell, Terminal, age, duration, table};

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
    },
    /// List the revisions
    History(ReleaseArgs),
    /// Approve the stage that waits
    Approve {
        /// Which Release.
        #[command(flatten)]
        release: ReleaseArgs,
        /// Fail unless this revision is being rolled out
        #[arg(long, value_name = "REVISION")]
        revision: Option<String>,
        /// Approve this stage, even if it does not wait yet
        #[arg(long, value_name = "NAME")]
        stage: Option<String>,
    },
    /// Keep the change from further Targets
    Pause(ReleaseArgs),
    /// Continue a paused rollout, or try a withdrawn revision again
    Resume(ReleaseArgs),
    /// Let the revision go on without Targets that have failed, are silent or were lost
    Skip {
        /// Which Release.
        #[command(flatten)]
        release: ReleaseArgs,
        /// The Targets as NAMESPACE/NAME, or as NAME in the namespace of the Release
        #[arg(value_name = "TARGET", required = true)]
        targets: Vec<String>,
        /// Fail unless this revision is being rolled out
        #[arg(long, value_name = "REVISION")]
        revision: Option<String>,
    },
    /// Withdraw the revision, and set the Release back to the stable one or, after a complete rollout, to the one before
    Undo {
        /// Which Release.
        #[command(flatten)]
        release: ReleaseArgs,
        /// Set it to this revision instead
        #[arg(long, value_name = "REVISION")]
        to_revision: Option<String>,
        /// Return to an earlier stable revision on all Targets at once, without stages
        #[arg(long)]
        now: bool,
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

impl RolloutCommand {
    fn release(&self) -> &ReleaseArgs {
        match self {
            Self::Status { release, .. }
            | Self::Approve { release, .. }
            | Self::Skip { release, .. }
            | Self::Undo { release, .. }
            | Self::History(release)
            | Self::Pause(release)
            | Self::Resume(release) => release,
        }
    }
}

impl ReleaseArgs {
    fn name(&self, default: &str) -> Result<ObjectName, String> {
        let (namespace, name) = connect::reference("release", &self.release, self.namespace.as_deref())?;
        let name = ObjectName::new(namespace.unwrap_or(default), name);
        if name.is_possible() { Ok(name) } else { Err(format!("no Release can be named `{name}`")) }
    }
}

/// Runs `command`, and returns its exit code.
pub fn run(command: &RolloutCommand) -> ExitCode {
    let done = command.release().connect.open().and_then(|connection| {
        connection.runtime.block_on(execute(command, &connection.client, &Clock::machine()))
    });
    done.map_or_else(|message| super::finished(Err(message)), ExitCode::from)
}

/// Runs `command` with `client`, and returns its exit code.
///
/// # Errors
/// Says why it cannot be done.
pub async fn execute(command: &RolloutCommand, client: &Client, clock: &Clock) -> Result<u8, String> {
    execute_with(command, client, clock, say).await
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
    let name = command.release().name(client.default_namespace())?;
    let subject = Subject { release: staged(client, &name).await?, client, name };
    let text = match command {
        RolloutCommand::Status { watch, timeout, .. } => {
            return status::follow(subject, if *watch { *timeout } else { Some(Duration::ZERO) }).await;
        }
        RolloutCommand::History(_) => subject.history(clock).await?,
        RolloutCommand::Approve { revision, stage, .. } => {
            subject.approve(revision.as_deref(), stage.as_deref()).await?
        }
        RolloutCommand::Pause(_) => subject.pause().await?,
        RolloutCommand::Resume(_) => subject.resume().await?,
        RolloutCommand::Skip { targets, revision, .. } => subject.skip(targets, revision.as_deref()).await?,
        RolloutCommand::Undo { to_revision, now, .. } => subject.undo(to_revision.as_deref(), *now).await?,
    };
    print(text.trim_end());
    Ok(0)
}

async fn get<K: Namespaced>(client: &Client, name: &ObjectName) -> Result<K, String> {
    let (kind, api) = (kind_name::<K>(), Api::<K>::namespaced(client.clone(), &name.namespace));
    api.get(&name.name).await.map_err(|error| match Problem::from(error) {
        Problem::NotFound => format!("{kind} {name} does not exist"),
        problem => format!("cannot read {kind} {name}: {problem}"),
    })
}

async fn staged(client: &Client, name: &ObjectName) -> Result<Release, String> {
    let release = get::<Release>(client, name).await?;
    if release.spec.rollout.is_none() {
        let plain =
            || format!("Release {name} has no spec.rollout, so its changes reach all Targets at once");
        let hidden = super::crds::outdated_crd::<Release>(client).await;
        return Err(hidden.map_or_else(plain, |why| format!("Release {name} shows no spec.rollout. {why}")));
    }
    if release.metadata.deletion_timestamp.is_some() {
        return Err(format!(
            "Release {name} is being deleted, so its rollout has ended: its condition DeletionBlocked says what keeps it"
        ));
    }
    Ok(release)
}

/// A Release with `spec.rollout`.
struct Subject<'a> {
    client: &'a Client,
    name: ObjectName,
    release: Release,
}

impl Subject<'_> {
    fn state(&self) -> Result<&RolloutStatus, String> {
        let state = self.release.status.as_ref().and_then(|status| status.rollout.as_ref());
        state.ok_or_else(|| format!("Release {} has no revision yet: `rollout status` says why", self.name))
    }

    /// Returns the condition `RolledOut`, if it describes the current spec.
    fn condition(&self) -> Option<&k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition> {
        let found = condition::find(&self.release.status.as_ref()?.conditions, rolled_out::TYPE);
        found.filter(|found| found.observed_generation == self.release.metadata.generation)
    }

    /// Returns whether the ComponentVersion has an edit that the status lacks. It does not change the Release's generation.
    async fn has_unseen_edit(&self) -> bool {
        self.wanted().await.is_some_and(|id| self.state().is_ok_and(|state| state.revision != id))
    }

    /// Returns the revision of the spec, if its ComponentVersion can be read.
    async fn wanted(&self) -> Option<String> {
        let name = &self.name;
        let version = solar_core::release::CachedRelease::from(&self.release).content.component_version;
        let spec = &solar_api::ReleaseSpec {
            component_version_ref: version.reference_from(&name.namespace),
            ..self.release.spec.clone()
        };
        let version = get::<ComponentVersion>(self.client, &version).await.ok()?;
        Some(rollout::id_of_spec(&name.namespace, &ReleaseRevisionSpec::of(&name.name, spec, &version.spec)))
    }

    /// Returns whether the controller has yet to handle an undo or a resume. These need not change the generation either.
    fn has_unseen_request(&self) -> bool {
        let request = CachedRollout::of(&self.release).and_then(|it| it.request);
        request.is_some_and(|it| self.state().is_ok_and(|state| state.last_request != Some(it.id)))
    }

    /// Sets fields, unless the spec has changed since it was read.
    async fn set(&self, fields: impl IntoIterator<Item = (&str, Value)>) -> Result<(), String> {
        let test = json!({ "op": "test", "path": "/metadata/generation", "value": self.release.metadata.generation });
        let edits =
            fields.into_iter().map(|(path, value)| json!({ "op": "add", "path": path, "value": value }));
        let patch: Patch<Value> = json_patch([test].into_iter().chain(edits).collect());
        let api = Api::<Release>::namespaced(self.client.clone(), &self.name.namespace);
        let params =
            PatchParams { field_manager: Some("solar-rollout".to_owned()), ..PatchParams::default() };
        let patched = api.patch(&self.name.name, &params, &patch).await;
        patched
            .map(drop)
            .map_err(|error| format!("cannot change Release {}: {}", self.name, Problem::from(error)))
    }

    /// Returns the field that asks the controller for `action`. It is an annotation, so no manager of the spec removes it.
    fn request(&self, action: Action, revision: &str, to: Option<&str>) -> (&'static str, Value) {
        let id = self.release.resource_version().unwrap_or_default();
        let request =
            json!(Request { id, revision: revision.to_owned(), action, to: to.map(Into::into) }).to_string();
        match self.release.metadata.annotations {
            Some(_) => ("/metadata/annotations/solar.opendefense.cloud~1rollout-request", request.into()),
            None => ("/metadata/annotations", json!({ ROLLOUT_REQUEST_ANNOTATION: request })),
        }
    }

    /// Returns the status, unless it has another revision than `expected`.
    fn expected(&self, expected: Option<&str>) -> Result<&RolloutStatus, String> {
        let state = self.state()?;
        match expected.filter(|expected| *expected != state.revision) {
            Some(expected) => {
                Err(format!("Release {} rolls out revision {}, not {expected}", self.name, state.revision))
            }
            None => Ok(state),
        }
    }

    async fn pause(&self) -> Result<String, String> {
        self.set([("/spec/rollout/paused", true.into())]).await?;
        Ok(format!("The rollout of Release {} is paused.", self.name))
    }

    async fn resume(&self) -> Result<String, String> {
        let wanted = self.wanted().await;
        let withdrawn = self
            .state()
            .ok()
            .and_then(|state| rollout::withdrawal(state, wanted.as_ref().unwrap_or(&state.revision)));
        if withdrawn.is_none() && self.release.spec.rollout.as_ref().is_some_and(|it| !it.paused) {
            return Ok(format!("The rollout of Release {} is not paused.", self.name));
        }
        let request = withdrawn.map(|it| self.request(Action::Resume, &it.revision, None));
        self.set([("/spec/rollout/paused", false.into())].into_iter().chain(request)).await?;
        let again = withdrawn
            .map(|it| format!(" The withdrawn revision {} starts again at the first stage.", it.revision));
        Ok(format!("The rollout of Release {} is resumed.{}", self.name, again.unwrap_or_default()))
    }

    async fn approve(&self, expected: Option<&str>, stage: Option<&str>) -> Result<String, String> {
        let RolloutStatus { revision, awaits_approval, .. } = self.expected(expected)?;
        let stage = stage.or(awaits_approval.as_deref());
        let stage =
            stage.ok_or("no stage waits for an approval: name one with --stage to approve it in advance")?;
        let mut spec = self.release.spec.rollout.clone().unwrap_or_default();
        if spec.stages.iter().all(|known| known.name != stage) {
            return Err(format!("Release {} has no stage {stage}", self.name));
        }
        spec.approvals.retain(|approval| approval.revision == *revision && approval.stage != stage);
        spec.approvals.push(StageApproval { revision: revision.clone(), stage: stage.to_owned() });
        self.set([("/spec/rollout/approvals", json!(spec.approvals))]).await?;
        Ok(format!(
            "Revision {revision} may enter stage {stage}{}.",
            if spec.paused { " once the rollout is resumed" } else { "" }
        ))
    }

    async fn history(&self, clock: &Clock) -> Result<String, String> {
        let selector = format!("spec.releaseRef.name={}", self.name.name);
        let mut revisions = self.list::<ReleaseRevision>(&self.name.namespace, &selector).await?;
        revisions.sort_by_key(kube::ResourceExt::creation_timestamp);
        let state = self.state()?;
        let mut rows = vec![["REVISION", "ROLE", "COMPONENTVERSION", "AGE", "TARGETS"].map(Cell::from)];
        for revision in &revisions {
            let id = rollout::id_in(revision.metadata.name.as_deref().unwrap_or_default());
            let roles = [
                (Some(&state.stable), "stable"),
                (rollout::withdrawal(state, id).map(|it| &it.revision), "withdrawn"),
                (Some(&state.revision), "rolling out"),
                (state.previous.as_ref(), "previous"),
            ];
            let role =
                roles.into_iter().find(|(of, _)| of.is_some_and(|of| of == id)).map_or("", |(_, role)| role);
            let age = revision.creation_timestamp().map(|time| age(time.0, clock.wall())).unwrap_or_default();
            let targets =
                state.revisions.iter().find(|it| it.revision == id).map_or(0, |it| it.targets).to_string();
            rows.push([id, role, &revision.spec.component_version_ref.name, &age, &targets].map(Cell::from));
        }
        Ok(table(&rows, Terminal { has_colors: false, ..Terminal::of_stdout() }))
    }
}
