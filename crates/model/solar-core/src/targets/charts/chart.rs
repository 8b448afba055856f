//! The progress of one chart: whether the Target is bound to its artifact, and whether its task has pushed it.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use solar_api::RenderTaskType;
use solar_api::conditions::render_task as reason;

use crate::charts::coordinates::Coordinates;
use crate::charts::layout;
use crate::naming::hash::PayloadHash;
use crate::naming::names;
use crate::naming::object::ObjectName;
use crate::registry::CachedRegistry;
use crate::render_artifact::{CachedRenderArtifact, repointed};
use crate::render_task::{self, CachedRenderTask};
use crate::targets::base::owned::{self, Owned};
use crate::targets::base::plan::{BindAnswer, BindRequest, TargetStep};
use crate::targets::base::view::View;
use crate::time::retry;

/// A chart that the Target needs.
#[derive(Clone)]
pub(crate) struct Chart {
    pub(crate) coordinates: Coordinates,
    /// The render registry.
    pub(crate) registry: ObjectName,
    /// Name of the RenderTask.
    pub(crate) task: Arc<str>,
    /// Content hash.
    pub(crate) content: PayloadHash,
}

impl Chart {
    /// Returns the RenderArtifact for the chart's tag.
    pub(crate) fn artifact(&self, view: &View<'_>) -> ObjectName {
        let namespace = &view.name().namespace;
        view.name().sibling(names::artifact_at(namespace, &self.coordinates))
    }
}

/// The progress of a chart.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ChartProgress {
    /// Its artifact is not bound yet, or an old task must be deleted first.
    Preparing,
    /// Its artifact is bound, and there is no task.
    WithoutTask,
    /// Its task has no result yet, or the tag must be checked again.
    Rendering,
    /// Its tag is being deleted.
    TagBeingDeleted {
        /// When to ask again.
        retry_after: Duration,
        /// The current state of the cleanup.
        cause: String,
    },
    /// The API server refuses the binding or the task. A person has to fix the cause.
    Refused {
        /// When to ask again.
        retry_after: Duration,
        /// What is wrong, in one sentence.
        message: String,
    },
    /// The chart can be pulled.
    Rendered {
        /// Digest of its manifest.
        digest: String,
    },
    /// Its task failed, or its input exceeds a limit.
    Failed {
        /// The cause.
        message: String,
        /// Whether no attempt follows until a user changes something.
        is_final: bool,
    },
    /// Another object has a name that the chart needs. Another version or generation avoids it.
    Collision {
        /// Names both objects, in one sentence.
        message: String,
    },
}

impl ChartProgress {
    /// Returns whether the chart will be pushed without waiting for anything that may take long.
    pub(crate) fn is_in_progress(&self) -> bool {
        matches!(self, Self::Preparing | Self::WithoutTask | Self::Rendering)
    }

    /// Returns whether the chart has a task that has not failed.
    pub(crate) fn is_begun(&self) -> bool {
        matches!(self, Self::Rendering | Self::Rendered { .. })
    }
}

/// A chart with its progress and the next steps.
pub(crate) struct ChartState {
    pub(crate) chart: Chart,
    pub(crate) artifact: ObjectName,
    pub(crate) progress: ChartProgress,
    /// The request to bind.
    pub(crate) bind: Option<BindRequest>,
    /// Whether to create the task now.
    pub(crate) create: bool,
    /// An outdated task of this Target that must be deleted first.
    pub(crate) discard: Option<Arc<CachedRenderTask>>,
}

impl ChartState {
    /// Returns the steps that precede the task: binding, and deleting an outdated task.
    pub(crate) fn steps(&self) -> impl Iterator<Item = TargetStep> {
        let bind = self.bind.clone().map(TargetStep::Bind);
        bind.into_iter().chain(self.make_room())
    }

    /// Returns the steps that delete an outdated task.
    pub(crate) fn make_room(&self) -> impl Iterator<Item = TargetStep> {
        self.discard.iter().filter_map(owned::delete_task)
    }

    pub(crate) fn ask_again(&self) -> Option<Duration> {
        match &self.progress {
            ChartProgress::TagBeingDeleted { retry_after, .. }
            | ChartProgress::Refused { retry_after, .. } => Some(*retry_after),
            _ => None,
        }
    }
}

/// Determines the progress of `chart`.
pub(crate) fn examine(view: &View<'_>, owned: &Owned, chart: Chart) -> ChartState {
    // A task knows the name, which contains a hash.
    let known = owned.task_at(&chart.coordinates).map(|task| task.artifact().clone());
    let artifact = known.unwrap_or_else(|| chart.artifact(view));
    let bind_state = bind_state(view, owned, &chart, &artifact);
    let bind = bind_state.asks().then(|| BindRequest {
        artifact: artifact.name.clone(),
        coordinates: chart.coordinates.clone(),
        registry: chart.registry.clone(),
        render_task: chart.task.clone(),
    });
    let (progress, discard) = match bind_state {
        BindState::Collision(with) => (artifact_collision(&artifact, &chart, &with), None),
        BindState::Later { progress, .. } => (progress, None),
        BindState::Bound | BindState::Repoint => with_task(view, &chart, &artifact, true),
        BindState::Unbound => with_task(view, &chart, &artifact, false),
    };
    let (progress, create) = match progress {
        ChartProgress::WithoutTask => refused(view, &chart).unwrap_or((ChartProgress::WithoutTask, true)),
        progress => (progress, false),
    };
    ChartState { chart, artifact, progress, bind, create, discard }
}

/// Returns the request to bind the `artifact` of a held entry, if the Target is not bound to it. That is so after a
/// restore or a rename, or if the chart was replaced meanwhile. The request also corrects a binding that names an earlier
/// Registry.
pub(crate) fn keep(
    view: &View<'_>,
    owned: &Owned,
    registry: &CachedRegistry,
    artifact: &CachedRenderArtifact,
) -> Option<TargetStep> {
    let name = &artifact.meta.name;
    let is_bound =
        owned.binding_to(name).is_some_and(|it| it.replaced.is_none() && repointed(view.cache, it).is_none());
    let is_answered = view.memory.answers.contains_key(&name.name);
    if is_bound || is_answered || artifact.meta.terminating || !registry.pushes_to(&artifact.coordinates) {
        return None;
    }
    let coordinates = Coordinates::clone(&artifact.coordinates);
    let release = layout::parse_release_repository(&coordinates.chart_path())?;
    let existing = owned.task_at(&coordinates).map(|task| task.meta.name.name.clone());
    let render_task = existing
        .or_else(|| names::release_tasks(&release, &view.name().name, &coordinates).next().map(Into::into))?;
    let registry = registry.meta.name.clone();
    Some(TargetStep::Bind(BindRequest { artifact: name.name.clone(), coordinates, registry, render_task }))
}

/// Returns the state of a chart whose values cannot be used. It gets no task.
pub(crate) fn invalid(view: &View<'_>, chart: Chart, message: String) -> ChartState {
    let progress = ChartProgress::Failed { message, is_final: true };
    ChartState { artifact: chart.artifact(view), chart, progress, bind: None, create: false, discard: None }
}

/// Returns the progress of a chart whose task the API server has refused, and whether to try again now.
fn refused(view: &View<'_>, chart: &Chart) -> Option<(ChartProgress, bool)> {
    let refused = view.memory.refused.get(&chart.task)?;
    let left = left_until(view, refused.until);
    let retry_after = left.unwrap_or(retry::AFTER_REFUSAL);
    Some((ChartProgress::Refused { retry_after, message: refused.cause.clone() }, left.is_none()))
}

/// The progress if the artifact with the needed name has other coordinates, `with`.
fn artifact_collision(artifact: &ObjectName, chart: &Chart, with: &Coordinates) -> ChartProgress {
    let at = &chart.coordinates;
    ChartProgress::Collision {
        message: format!("RenderArtifact {artifact} is needed for {at} but belongs to {with}"),
    }
}

/// The progress if the tag of a bootstrap chart already has other content. It may have been pushed after the backup from
/// which the API server was restored.
fn tag_collision(chart: &Chart) -> ChartProgress {
    ChartProgress::Collision { message: format!("{} already contains another chart", chart.coordinates) }
}

/// The progress if another owner has a task with the needed name.
fn task_collision(task: &ObjectName, chart: &Chart) -> ChartProgress {
    let at = &chart.coordinates;
    ChartProgress::Collision {
        message: format!("RenderTask {task} is needed for {at} but belongs to another owner"),
    }
}

/// Whether the Target is bound to an artifact.
enum BindState {
    /// It is.
    Bound,
    /// It is, but its binding names another Registry.
    Repoint,
    /// It is not.
    Unbound,
    /// It cannot be bound yet, and asks again later.
    Later { ask: bool, progress: ChartProgress },
    /// It cannot be bound, because the artifact has other coordinates.
    Collision(Coordinates),
}

impl BindState {
    fn asks(&self) -> bool {
        matches!(self, Self::Repoint | Self::Unbound | Self::Later { ask: true, .. })
    }
}

fn bind_state(view: &View<'_>, owned: &Owned, chart: &Chart, artifact: &ObjectName) -> BindState {
    let existing = view.cache.render_artifacts.get(artifact);
    if let Some(with) =
        existing.map(|artifact| &*artifact.coordinates).filter(|has| **has != chart.coordinates)
    {
        return BindState::Collision(with.clone());
    }
    // A binding that marks the chart as replaced must be corrected first. Otherwise the chart would be deleted too
    // early.
    let binding = owned.binding_to(artifact).filter(|it| existing.is_some() && it.replaced.is_none());
    match (binding, view.memory.answers.get(&artifact.name)) {
        (Some(binding), _) if binding.registry.as_ref() == Some(&chart.registry) => BindState::Bound,
        (_, Some(BindAnswer::Bound)) => BindState::Bound,
        (_, Some(BindAnswer::Terminating { retry_after, cause })) => {
            let (ask, retry_after) = ask_again(view, artifact, *retry_after);
            BindState::Later {
                ask,
                progress: ChartProgress::TagBeingDeleted { retry_after, cause: cause.clone() },
            }
        }
        (_, Some(BindAnswer::Refused { retry_after, cause })) => {
            let (ask, retry_after) = ask_again(view, artifact, *retry_after);
            BindState::Later { ask, progress: ChartProgress::Refused { retry_after, message: cause.clone() } }
        }
        (Some(_), _) => BindState::Repoint,
        (None, None) => BindState::Unbound,
        (None, Some(BindAnswer::Collision { with })) => BindState::Collision(with.clone()),
    }
}

/// Returns whether to ask the artifact's actor now, and otherwise the remaining wait.
fn ask_again(view: &View<'_>, artifact: &ObjectName, retry_after: Duration) -> (bool, Duration) {
    let left = view.memory.ask_again.get(&artifact.name).and_then(|at| left_until(view, *at));
    (left.is_none(), left.unwrap_or(retry_after))
}

/// Returns the time until `at`, or `None` if it has passed.
fn left_until(view: &View<'_>, at: Timestamp) -> Option<Duration> {
    Duration::try_from(at.duration_since(view.now)).ok().filter(|left| !left.is_zero())
}

/// Returns the progress of a chart according to its task, and an outdated task that must be deleted first.
fn with_task(
    view: &View<'_>,
    chart: &Chart,
    artifact: &ObjectName,
    bound: bool,
) -> (ChartProgress, Option<Arc<CachedRenderTask>>) {
    let name = view.name().sibling(chart.task.clone());
    let Some(task) = view.cache.render_tasks.get(&name) else {
        return (if bound { ChartProgress::WithoutTask } else { ChartProgress::Preparing }, None);
    };
    if owned::is_orphan(view, task) || (owned::is_own_task(view, task) && task.meta.terminating) {
        return (ChartProgress::Preparing, None);
    }
    if !owned::is_own_task(view, task) {
        return (task_collision(&name, chart), None);
    }
    let artifact = view.cache.render_artifacts.get(artifact);
    let same = *task.coordinates == chart.coordinates && task.content == chart.content;
    match pushed(task, artifact.map(AsRef::as_ref)) {
        Some(digest) if same && bound => (ChartProgress::Rendered { digest }, None),
        Some(_) if same => (ChartProgress::Preparing, None),
        None if same && task.registry.as_ref() == Some(&chart.registry) => {
            (running(task, chart, bound), None)
        }
        // The spec of a task is immutable, so the outdated task is replaced.
        _ => (ChartProgress::Preparing, Some(task.clone())),
    }
}

/// Returns the digest of the chart if it can be pulled: the task has pushed it, and the artifact's status shows the
/// same digest.
fn pushed(task: &CachedRenderTask, artifact: Option<&CachedRenderArtifact>) -> Option<String> {
    let digest = task.pushed_digest.as_deref()?;
    (artifact?.digest.as_deref() == Some(digest)).then(|| digest.to_owned())
}

fn running(task: &CachedRenderTask, chart: &Chart, bound: bool) -> ChartProgress {
    let status = task.status.get();
    // The last error counts during retries, so that the Target's conditions do not change with every attempt.
    match render_task::failure(&status.conditions) {
        // A bootstrap chart can use the next version. The tag of a release chart belongs to its content.
        Some(failed) if failed.reason == reason::TAG_TAKEN && task.type_ == RenderTaskType::Bootstrap => {
            tag_collision(chart)
        }
        Some(failed) => ChartProgress::Failed {
            message: failed.message.clone(),
            is_final: render_task::has_failed_finally(&status),
        },
        None if bound => ChartProgress::Rendering,
        None => ChartProgress::Preparing,
    }
}
