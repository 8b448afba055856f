//! `solar-controller rollout`: follows and steers the staged rollout of a Release.

mod status;

use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgAction, Args, Subcommand};
use kube::api::{Api, ListParams, Patch, PatchParams};
use kube::{Client, ResourceExt as _};
use serde_json::{Value, json};
use solar_api::conditions::rolled_out;
use solar_api::{
    ComponentVersion, Release, ReleaseRevision, ReleaseRevisionSpec, RolloutStatus, StageApproval,
};
use solar_core::object::ObjectName;
use solar_core::{condition, rollout};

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
    /// Continue a paused rollout
    Resume(ReleaseArgs),
    /// Set the Release back to the stable revision or, after a complete rollout, to the one before
    Undo {
        /// Which Release.
        #[command(flatten)]
        release: ReleaseArgs,
        /// Set it to this revision instead
        #[arg(long, value_name = "REVISION")]
        to_revision: Option<String>,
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
        RolloutCommand::Pause(_) => subject.pause(true).await?,
        RolloutCommand::Resume(_) => subject.pause(false).await?,
        RolloutCommand::Undo { to_revision, .. } => subject.undo(to_revision.as_deref()).await?,
    };
    say(text.trim_end());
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
        return Err(format!("Release {name} has no spec.rollout, so its changes reach all Targets at once"));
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
        let (name, spec) = (&self.name, &self.release.spec);
        let version = ObjectName::referred(&spec.component_version_ref, &name.namespace);
        let (Ok(version), Ok(state)) = (get::<ComponentVersion>(self.client, &version).await, self.state())
        else {
            return false;
        };
        rollout::id_of_spec(&name.namespace, &ReleaseRevisionSpec::of(&name.name, spec, &version.spec))
            != state.revision
    }

    /// Sets a field, unless the spec has changed since it was read.
    async fn set(&self, path: &str, value: Value) -> Result<(), String> {
        let patch: Patch<Value> = json_patch(json!([
            { "op": "test", "path": "/metadata/generation", "value": self.release.metadata.generation },
            { "op": "add", "path": path, "value": value },
        ]));
        let api = Api::<Release>::namespaced(self.client.clone(), &self.name.namespace);
        let params =
            PatchParams { field_manager: Some("solar-rollout".to_owned()), ..PatchParams::default() };
        let patched = api.patch(&self.name.name, &params, &patch).await;
        patched
            .map(drop)
            .map_err(|error| format!("cannot change Release {}: {}", self.name, Problem::from(error)))
    }

    async fn pause(&self, is_paused: bool) -> Result<String, String> {
        self.set("/spec/rollout/paused", is_paused.into()).await?;
        Ok(format!(
            "The rollout of Release {} is {}.",
            self.name,
            if is_paused { "paused" } else { "resumed" }
        ))
    }

    async fn approve(&self, expected: Option<&str>, stage: Option<&str>) -> Result<String, String> {
        let RolloutStatus { revision, awaits_approval, .. } = self.state()?;
        if let Some(expected) = expected.filter(|expected| expected != revision) {
            return Err(format!("Release {} rolls out revision {revision}, not {expected}", self.name));
        }
        let stage = stage.or(awaits_approval.as_deref());
        let stage =
            stage.ok_or("no stage waits for an approval: name one with --stage to approve it in advance")?;
        let mut spec = self.release.spec.rollout.clone().unwrap_or_default();
        if spec.stages.iter().all(|known| known.name != stage) {
            return Err(format!("Release {} has no stage {stage}", self.name));
        }
        spec.approvals.retain(|approval| approval.revision == *revision && approval.stage != stage);
        spec.approvals.push(StageApproval { revision: revision.clone(), stage: stage.to_owned() });
        self.set("/spec/rollout/approvals", json!(spec.approvals)).await?;
        Ok(format!(
            "Revision {revision} may enter stage {stage}{}.",
            if spec.paused { " once the rollout is resumed" } else { "" }
        ))
    }

    async fn undo(&self, to: Option<&str>) -> Result<String, String> {
        let (state, name) = (self.state()?, &self.name);
        let is_complete = self.condition().is_some_and(|it| it.status == "True");
        let earlier = if is_complete { state.previous.as_deref() } else { Some(&*state.stable) };
        let id = to.or(earlier).ok_or_else(|| format!("Release {name} has no earlier revision"))?;
        let stored = rollout::name(name, id);
        if !stored.is_possible() {
            return Err(format!("no revision can be named `{id}`"));
        }
        let revision = get::<ReleaseRevision>(self.client, &stored).await;
        let revision = revision.map_err(|why| format!("{why}; `rollout history` lists the revisions"))?.spec;
        let spec = revision.release(self.release.spec.clone());
        let version = ObjectName::referred(&spec.component_version_ref, &name.namespace);
        let current = get::<ComponentVersion>(self.client, &version).await?;
        if rollout::id_of_spec(&name.namespace, &ReleaseRevisionSpec::of(&name.name, &spec, &current.spec))
            != id
        {
            return Err(format!(
                "ComponentVersion {version} was edited since revision {id}: set it back to what ReleaseRevision {stored} contains"
            ));
        }
        if spec == self.release.spec {
            return Ok(format!("Release {name} already has revision {id}."));
        }
        self.set("/spec", json!(spec)).await?;
        let how =
            if id == state.stable { "All Targets return at once" } else { "It goes through the stages" };
        Ok(format!("Release {name} is set to revision {id}. {how}."))
    }

    async fn history(&self, clock: &Clock) -> Result<String, String> {
        let api = Api::<ReleaseRevision>::namespaced(self.client.clone(), &self.name.namespace);
        let listed = api
            .list(&ListParams::default().fields(&format!("spec.releaseRef.name={}", self.name.name)))
            .await;
        let mut revisions =
            listed.map_err(|error| format!("cannot list ReleaseRevisions: {}", Problem::from(error)))?.items;
        revisions.sort_by_key(kube::ResourceExt::creation_timestamp);
        let state = self.state()?;
        let mut rows = vec![["REVISION", "ROLE", "COMPONENTVERSION", "AGE"].map(Cell::from)];
        for revision in &revisions {
            let id = rollout::id_in(revision.metadata.name.as_deref().unwrap_or_default());
            let roles = [
                (Some(&state.stable), "stable"),
                (Some(&state.revision), "rolling out"),
                (state.previous.as_ref(), "previous"),
            ];
            let role =
                roles.into_iter().find(|(of, _)| of.is_some_and(|of| of == id)).map_or("", |(_, role)| role);
            let age = revision.creation_timestamp().map(|time| age(time.0, clock.wall())).unwrap_or_default();
            rows.push([id, role, &revision.spec.component_version_ref.name, &age].map(Cell::from));
        }
        Ok(table(&rows, Terminal { has_colors: false, ..Terminal::of_stdout() }))
    }
}
