//! The requests of a Target whose effect is not visible yet, their answers, and when to repeat them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use solar_api::names::REGISTRY_REF_FINALIZER;

use super::free_if_empty;
use crate::naming::hash;
use crate::naming::object::ObjectName;
use crate::render_artifact::repointed;
use crate::render_task::CachedRenderTask;
use crate::reporting::quota;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::plan::{BindAnswer, RefusedTask, TargetMemory, TargetPlan, TargetStep};
use crate::time::moment::Moment;
use crate::time::retry;

/// How long to wait before repeating an action whose effect is not visible yet.
pub const REPEAT_AFTER: Duration = Duration::from_secs(10);
/// How long a RenderArtifact may need for each message in its inbox.
const WAIT_PER_MESSAGE: Duration = Duration::from_millis(200);
/// The longest wait for a RenderArtifact before a request is repeated.
const LONGEST_WAIT: Duration = Duration::from_mins(5);

/// An action with an effect that becomes visible later: in the cache, or as an answer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecentAction {
    /// Ask the RenderArtifact of this name to bind, with this Registry.
    Bind(Arc<str>, ObjectName),
    /// Ask the RenderArtifact of this name to unbind.
    Unbind(Arc<str>),
    /// Ask the RenderArtifact of this name to note that its chart is replaced.
    MarkReplaced(Arc<str>),
    /// Put the Target's owner reference on the RenderTask with this uid.
    Adopt(Box<str>),
    /// Create the RenderTask of this name.
    Create(Arc<str>),
    /// Delete the RenderTask with this uid.
    Delete(Box<str>),
    /// Copy this render request to the RenderTask with this uid.
    RequestRender(Box<str>, Box<str>),
    /// Add `registry-ref` to this Registry.
    Protect(ObjectName),
}

impl RecentAction {
    /// Returns the RenderArtifact to which this action sends a request.
    fn receiver(&self) -> Option<&Arc<str>> {
        match self {
            Self::Bind(artifact, _) | Self::Unbind(artifact) | Self::MarkReplaced(artifact) => Some(artifact),
            _ => None,
        }
    }
}

/// Returns when to repeat a request to an inbox with `backlog` messages. With a fixed delay, the number of reconciles would
/// grow with the square of the number of Targets that share a chart.
fn repeat_after(backlog: usize) -> Duration {
    (WAIT_PER_MESSAGE * u32::try_from(backlog).unwrap_or(u32::MAX)).clamp(REPEAT_AFTER, LONGEST_WAIT)
}

/// A RenderTask that the API server refused.
#[derive(Clone, Debug)]
struct Refused {
    cause: String,
    since: Moment,
    retry_at: Moment,
}

/// The recent requests of a Target to RenderArtifacts and to the API server.
#[derive(Debug, Default)]
pub struct Requests {
    /// The last answer of each RenderArtifact, with its time.
    answers: BTreeMap<Arc<str>, (BindAnswer, Moment)>,
    refused: BTreeMap<Arc<str>, Refused>,
    recent: BTreeMap<RecentAction, Moment>,
}

impl Requests {
    /// Notes the answer of a RenderArtifact.
    pub fn answered(&mut self, artifact: Arc<str>, answer: BindAnswer, at: Moment) {
        self.answers.insert(artifact, (answer, at));
    }

    /// Starts `action`, and returns whether it is to be taken. It is not while an earlier attempt may still take
    /// effect.
    pub fn begin(&mut self, action: RecentAction, now: Moment) -> bool {
        let is_new = !self.recent.contains_key(&action);
        if is_new {
            self.recent.insert(action, now);
        }
        is_new
    }

    /// Returns whether `action` was taken and may still take effect.
    pub fn is_recent(&self, action: &RecentAction) -> bool {
        self.recent.contains_key(action)
    }

    /// Returns whether an action may still take effect.
    pub fn awaits_effect(&self) -> bool {
        !self.recent.is_empty()
    }

    /// Returns whether the last reconcile has begun something that the cache does not show as finished, and that the next
    /// decision would only wait for: a task without a status, a mark or a deletion.
    pub fn awaits_results(&self, cache: &Cache, target: &ObjectName) -> bool {
        let task = |name: &Arc<str>| cache.render_tasks.get(&target.sibling(name.clone()));
        let is_open = |action: &RecentAction| match action {
            RecentAction::Create(name) => task(name).is_none_or(|it| it.status.get().conditions.is_empty()),
            RecentAction::MarkReplaced(artifact) => cache
                .bindings_between(target, &target.sibling(artifact.clone()))
                .any(|it| it.replaced.is_none()),
            RecentAction::Delete(uid) => {
                cache.render_tasks.by(&IndexKey::Owner(target.clone())).any(|it| it.meta.uid == *uid)
            }
            _ => false,
        };
        // An answer leads to the next step at once.
        !self.recent.keys().any(|it| matches!(it, RecentAction::Bind(..))) && self.recent.keys().any(is_open)
    }

    /// Notes that `action` failed, so that the next reconcile repeats it.
    pub fn failed(&mut self, action: &RecentAction) {
        self.recent.remove(action);
    }

    /// Notes that a request did not reach the RenderArtifact `artifact`.
    pub fn undelivered(&mut self, artifact: &str) {
        self.recent.retain(|action, _| action.receiver().is_none_or(|asked| **asked != *artifact));
    }

    /// Notes that the RenderTask `task` was created.
    pub fn created(&mut self, task: &str) {
        self.refused.remove(task);
    }

    /// Notes that the API server refused the RenderTask `task`. Returns whether the cause is a new one.
    pub fn refused(&mut self, task: &Arc<str>, cause: &str, now: Moment) -> bool {
        let since = self.refused.get(task).map_or(now, |before| before.since);
        let mut wait = retry::AFTER_REFUSAL;
        if quota::exceeded_in(cause).is_some() {
            // Other Targets make room soon. Their attempts are spread, so that the room is used at once.
            let waited = now.duration_since(since).max(retry::UNDER_QUOTA);
            wait = wait.min(waited.mul_f64(1.0 - hash::fraction(task) / 2.0));
        }
        let refused = Refused { cause: cause.to_owned(), since, retry_at: now + wait };
        let before = self.refused.insert(task.clone(), refused);
        before.is_none_or(|before| before.cause != cause)
    }

    /// Drops the actions and answers whose effect the cache shows, or whose time is over.
    pub(super) fn drop_outdated(&mut self, cache: &Cache, target: &CachedTarget, now: Moment) {
        let tasks = cache.render_tasks.by(&IndexKey::Owner(target.meta.name.clone()));
        let tasks: TasksByUid<'_> = tasks.map(|task| (&*task.meta.uid, &**task)).collect();
        let Self { answers, recent, .. } = self;
        answers.retain(|artifact, (answer, since)| match answer {
            BindAnswer::Bound => {
                let artifact = target.meta.name.sibling(artifact.clone());
                now < *since + REPEAT_AFTER && !is_bound(cache, target, &artifact)
            }
            BindAnswer::Collision { .. } => now < *since + REPEAT_AFTER,
            BindAnswer::Terminating { .. } | BindAnswer::Refused { .. } => true,
        });
        recent.retain(|action, since| {
            let is_answered = match action {
                // Answers other than `Bound` determine when the question is repeated.
                RecentAction::Bind(artifact, _) => answers.get(artifact).is_some_and(|(_, at)| at >= since),
                _ => false,
            };
            now < *since + REPEAT_AFTER && !is_answered && !has_effect(cache, &tasks, target, action)
        });
    }

    /// Drops answers and refusals whose time has come, unless `plan` repeats the request. In that case the status keeps
    /// showing the last answer.
    pub(super) fn drop_unneeded(&mut self, plan: &TargetPlan, now: Moment) {
        let (mut asked, mut created) = (BTreeSet::new(), BTreeSet::new());
        for step in &plan.steps {
            match step {
                TargetStep::Bind(order) => drop(asked.insert(&order.artifact)),
                TargetStep::CreateReleaseTask(order) => drop(created.insert(&order.name)),
                TargetStep::CreateBootstrapTask(order) => drop(created.insert(&order.name)),
                _ => {}
            }
        }
        self.answers.retain(|artifact, (answer, since)| {
            next_question(answer, *since).is_none_or(|at| now < at) || asked.contains(artifact)
        });
        self.refused.retain(|task, refused| now < refused.retry_at || created.contains(task));
    }

    /// Adds the answers and refusals to the input of a decision.
    pub(super) fn add_to(&self, memory: &mut TargetMemory, now: Moment, wall: Timestamp) {
        let at = |moment: Moment| wall.saturating_add(moment.duration_since(now)).unwrap_or(wall);
        let ask_again = self.answers.iter().filter_map(|(artifact, (answer, since))| {
            Some((artifact.clone(), at(next_question(answer, *since)?)))
        });
        let refused = self.refused.iter().map(|(task, refused)| {
            (task.clone(), RefusedTask { until: at(refused.retry_at), cause: refused.cause.clone() })
        });
        memory.answers =
            self.answers.iter().map(|(name, (answer, _))| (name.clone(), answer.clone())).collect();
        memory.ask_again = ask_again.collect();
        memory.refused = refused.collect();
    }

    /// Returns when to repeat a request. `backlog` returns the number of messages in the inbox of a RenderArtifact.
    pub(super) fn next_check(&self, backlog: impl Fn(&Arc<str>) -> usize) -> Option<Duration> {
        // A binding can be deleted before any watch shows it. Then only time ends the trust in the answer.
        let is_trusted = |(answer, _): &(BindAnswer, Moment)| *answer == BindAnswer::Bound;
        let distrust = self.answers.values().any(is_trusted).then_some(REPEAT_AFTER);
        let repeats = self.recent.keys().map(|action| repeat_after(action.receiver().map_or(0, &backlog)));
        repeats.chain(distrust).min()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.answers.is_empty() && self.refused.is_empty() && self.recent.is_empty()
    }

    /// Frees the memory of empty maps.
    pub(super) fn shrink(&mut self) {
        free_if_empty(&mut self.answers);
        free_if_empty(&mut self.refused);
        free_if_empty(&mut self.recent);
    }
}

/// Returns when to repeat the question after `answer`.
fn next_question(answer: &BindAnswer, since: Moment) -> Option<Moment> {
    match answer {
        BindAnswer::Terminating { retry_after, .. } | BindAnswer::Refused { retry_after, .. } => {
            Some(since + *retry_after)
        }
        BindAnswer::Bound | BindAnswer::Collision { .. } => None,
    }
}

/// Returns whether the cache shows the binding of `target` to `artifact`.
fn is_bound(cache: &Cache, target: &CachedTarget, artifact: &ObjectName) -> bool {
    cache.render_artifacts.get(artifact).is_some()
        && cache.bindings_between(&target.meta.name, artifact).any(|binding| {
            binding.controller.as_ref().is_some_and(|controller| controller.uid == target.meta.uid)
                && binding.registry.as_ref() == Some(&target.registry)
                && binding.replaced.is_none()
        })
}

/// The Target's tasks by uid, as the cache shows them.
type TasksByUid<'c> = BTreeMap<&'c str, &'c CachedRenderTask>;

/// Returns whether the cache shows the effect of `action`.
fn has_effect(cache: &Cache, tasks: &TasksByUid<'_>, target: &CachedTarget, action: &RecentAction) -> bool {
    let here = |name: &Arc<str>| target.meta.name.sibling(name.clone());
    match action {
        RecentAction::Bind(artifact, _) => is_bound(cache, target, &here(artifact)),
        RecentAction::Unbind(artifact) => {
            cache.bindings_between(&target.meta.name, &here(artifact)).next().is_none()
        }
        RecentAction::MarkReplaced(artifact) => {
            let artifact = here(artifact);
            let mut bindings = cache.bindings_between(&target.meta.name, &artifact);
            bindings.all(|binding| {
                binding.replaced.is_some()
                    && binding.controller.is_some()
                    && repointed(cache, binding).is_none()
            })
        }
        RecentAction::Create(task) => cache.render_tasks.get(&here(task)).is_some(),
        RecentAction::Adopt(uid) => tasks.get(&**uid).is_none_or(|task| task.controller.is_some()),
        RecentAction::RequestRender(uid, request) => {
            tasks.get(&**uid).is_none_or(|task| task.render_request.as_ref() == Some(request))
        }
        RecentAction::Delete(uid) => !tasks.contains_key(&**uid),
        RecentAction::Protect(registry) => {
            let registry = cache.registries.get(registry);
            registry.is_none_or(|registry| registry.meta.has_finalizer(REGISTRY_REF_FINALIZER))
        }
    }
}
