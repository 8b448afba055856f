//! What a Target's actor keeps between reconciles, and what follows from it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use solar_api::names::REGISTRY_REF_FINALIZER;
use solar_api::{JsonObject, TargetValues};

use super::base::acceptance::SentAcceptances;
use super::base::begun::Begun;
use super::base::cached::CachedTarget;
use super::base::grace::GracePeriods;
use super::base::installation::{Installation, Known};
use super::base::plan::{
    AssignedVersion, BindAnswer, Missing, Question, RefusedTask, TargetMemory, TargetOptions, TargetPlan,
    TargetStep,
};
use super::bookkeeping::{self, Room};
use super::decide::decide;
use super::past::history::HistoryLookUp;
use super::past::predecessors;
use super::report::status;
use super::wanted::target_values;
use crate::access::failed_check::FailedCheck;
use crate::charts::layout;
use crate::naming::hash::{self, PayloadHash};
use crate::naming::object::ObjectName;
use crate::relations::grant;
use crate::render_artifact::repointed;
use crate::render_task::CachedRenderTask;
use crate::reporting::{condition, quota};
use crate::store::cache::Cache;
use crate::store::pending::PostponedWrite;
use crate::store::table::IndexKey;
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

/// The highest bootstrap version that a look-up has found, and the circumstances under which it counts.
#[derive(Clone, Debug)]
struct History {
    address: Box<str>,
    former_names: Box<[ObjectName]>,
    highest: i64,
}

/// A look-up of earlier bootstrap versions that failed.
#[derive(Clone, Debug)]
struct FailedLookUp {
    cause: FailedCheck,
    failures: u32,
    retry_at: Moment,
    /// Registry and ReferenceGrant at the time of the failure. If they change, the next attempt is made at once.
    fingerprint: String,
}

/// A RenderTask that the API server refused.
#[derive(Clone, Debug)]
struct Refused {
    cause: String,
    since: Moment,
    retry_at: Moment,
}

/// What a Target's actor keeps between reconciles, even when one fails.
#[derive(Debug, Default)]
pub struct TargetState {
    /// [`CachedTarget::renewal`] at the last plan.
    renewal: Option<Box<str>>,
    history: Option<History>,
    /// What the cluster runs, and the lowest bootstrap version whose task supersedes that.
    known: Option<(Known, i64)>,
    failed_lookup: Option<FailedLookUp>,
    /// As in [`TargetMemory`], with the Registry that has it.
    later: Option<(i64, ObjectName)>,
    /// Kept as long as possible, so that a deleted task is created again with the same version.
    given: Option<AssignedVersion>,
    /// The last answer of each RenderArtifact, with its time.
    answers: BTreeMap<Arc<str>, (BindAnswer, Moment)>,
    refused: BTreeMap<Arc<str>, Refused>,
    recent: BTreeMap<RecentAction, Moment>,
    /// Since when releases and pull secrets of the current charts have been missing.
    missing: BTreeMap<Missing, Moment>,
    begun: Begun,
    /// As in [`TargetMemory`].
    values: BTreeMap<PayloadHash, Result<PayloadHash, String>>,
    /// As in [`TargetMemory`], with the time of the answer.
    unwatched: Option<(Result<Vec<ObjectName>, String>, Moment)>,
    /// The number of ReleaseBindings at the last reconcile before the first bootstrap chart.
    bindings: usize,
    /// The write of a status that only shows progress.
    progress: PostponedWrite,
    /// The hash of its conditions.
    progress_state: u64,
    /// The `Accepted` conditions that were sent to ReleaseBindings.
    pub acceptances: SentAcceptances,
    /// The grace periods of replaced charts.
    pub graces: GracePeriods,
}

impl TargetState {
    /// Plans the next steps for `target`, after dropping what the cache shows by now.
    ///
    /// # Errors
    /// Returns the question that the actor must answer first.
    pub fn plan(
        &mut self,
        cache: &Cache,
        target: &CachedTarget,
        options: &TargetOptions,
        room: Room,
        now: Moment,
        wall: Timestamp,
    ) -> Result<TargetPlan, Question> {
        self.drop_outdated(cache, target, now);
        self.wait_for_further_bindings(cache, target);
        let bindings = cache.render_bindings.by(&IndexKey::Owner(target.meta.name.clone()));
        let replaced: Vec<_> = bindings.filter_map(|binding| Some(binding.replaced.as_ref()?.at)).collect();
        self.graces.observe(&replaced, options.stale_grace, now, wall);
        let mut plan = decide(cache, target, &self.input(cache, target, now, wall), options, wall)?;
        self.values.retain(|key, _| plan.checked.contains(key));
        bookkeeping::arrange(&mut plan, cache, target, &self.acceptances, room);
        if plan
            .steps
            .iter()
            .any(|step| matches!(step, TargetStep::MarkReplaced { replaced, .. } if replaced.at == wall))
        {
            self.graces.begin(options.stale_grace, now, wall);
        }
        self.postpone_progress(&mut plan, target, room, now);
        self.drop_unneeded(&plan, now);
        self.begun.clone_from(&plan.begun);
        self.missing.retain(|missing, _| plan.missing.contains(missing));
        for missing in &plan.missing {
            self.missing.entry(missing.clone()).or_insert(now);
        }
        Ok(plan)
    }

    /// Restarts the removal delay when a Target without a bootstrap chart gets another ReleaseBinding. A restore may create
    /// the bindings one by one, long after the Target.
    fn wait_for_further_bindings(&mut self, cache: &Cache, target: &CachedTarget) {
        if target.status.get().chart_url.is_some() {
            return;
        }
        let name = &target.meta.name;
        let granted = cache.release_bindings.by(&IndexKey::Target(name.clone())).filter(|binding| {
            grant::allowed(cache, "ReleaseBinding", &binding.meta.name.namespace, "Target", &name.namespace)
        });
        let bindings = granted.count();
        if bindings > self.bindings {
            self.missing.clear();
        }
        self.bindings = bindings;
    }

    /// Removes the status write if it can wait. A state that the Target leaves within a second is not worth a write. In a large
    /// rollout, each state lasts longer, and only such writes would make it last longer still.
    fn postpone_progress(&mut self, plan: &mut TargetPlan, target: &CachedTarget, room: Room, now: Moment) {
        let Some(write) = status::postponable(target, &plan.steps) else { return self.progress.end() };
        if let Some(TargetStep::WriteStatus(status)) = plan.steps.get(write) {
            // Until `Installed` is stored, its message has the current time, and would postpone the write forever.
            let own =
                status.conditions.iter().filter(|it| it.type_ != solar_api::conditions::installed::TYPE);
            let state = own.map(condition::content_hash).fold(0, u64::wrapping_add);
            if std::mem::replace(&mut self.progress_state, state) != state {
                self.progress.end();
            }
        }
        let until = self.progress.wait(now);
        if room == Room::Taken && (plan.is_preparing || plan.begun.userdata.is_some()) {
            plan.steps.remove(write);
            plan.has_postponed = true;
            return;
        }
        let Some(until) = until else { return };
        plan.steps.remove(write);
        let wait = until.duration_since(now);
        plan.wake_after = Some(plan.wake_after.map_or(wait, |after| after.min(wait)));
    }

    fn drop_outdated(&mut self, cache: &Cache, target: &CachedTarget, now: Moment) {
        let tasks = cache.render_tasks.by(&IndexKey::Owner(target.meta.name.clone()));
        let tasks: TasksByUid<'_> = tasks.map(|task| (&*task.meta.uid, &**task)).collect();
        if self.history.take_if(|history| history.former_names != target.former_names).is_some() {
            self.known = None;
        }
        if self.renewal != target.renewal {
            // Another writer may have pushed charts since the last look-up.
            (self.renewal, self.history, self.known) = (target.renewal.clone(), None, None);
        }
        let given = self.given.map_or(0, |given| given.version);
        self.later.take_if(|(version, registry)| *version <= given || *registry != target.registry);
        self.unwatched.take_if(|(_, at)| now >= *at + retry::AFTER_REFUSAL);
        self.known.take_if(|(_, superseded_by)| {
            let repository = layout::bootstrap_repository(&target.meta.name);
            let own = tasks.values().filter(|task| {
                task.coordinates.chart_path() == repository
                    && predecessors::is_of_its_owner(task)
                    && task.controller.as_ref().is_none_or(|controller| controller.uid == target.meta.uid)
            });
            own.filter_map(|task| layout::parse_bootstrap_tag(&task.coordinates.tag))
                .any(|it| it >= *superseded_by)
        });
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

    /// What [`decide`] needs of the state, with moments as wall time.
    fn input(&self, cache: &Cache, target: &CachedTarget, now: Moment, wall: Timestamp) -> TargetMemory {
        let at = |moment: Moment| wall.saturating_add(moment.duration_since(now)).unwrap_or(wall);
        let past = |moment: Moment| wall.saturating_sub(now.duration_since(moment)).unwrap_or(wall);
        let ask_again = self.answers.iter().filter_map(|(artifact, (answer, since))| {
            Some((artifact.clone(), at(next_question(answer, *since)?)))
        });
        let refused = self.refused.iter().map(|(task, refused)| {
            (task.clone(), RefusedTask { until: at(refused.retry_at), cause: refused.cause.clone() })
        });
        let registry = cache.registries.get(&target.registry);
        let history = self.history.as_ref().filter(|history| {
            registry.is_some_and(|registry| {
                history.address == HistoryLookUp::address(registry, &target.meta.name)
            })
        });
        TargetMemory {
            is_preview: false,
            answers: self.answers.iter().map(|(name, (answer, _))| (name.clone(), answer.clone())).collect(),
            ask_again: ask_again.collect(),
            refused: refused.collect(),
            history: history.map(|history| history.highest),
            known: self.known.as_ref().map(|(known, _)| known.clone()),
            later: self.later.as_ref().map(|(version, _)| *version),
            history_failure: self.failed_lookup.as_ref().map(|failed| failed.cause.clone()),
            given: self.given,
            begun: self.begun.clone(),
            missing: self.missing.iter().map(|(missing, since)| (missing.clone(), past(*since))).collect(),
            grace_left: self.graces.left(now),
            values: self.values.clone(),
            unwatched: self.unwatched.as_ref().map(|(answer, _)| answer.clone()),
        }
    }

    /// Drops answers and refusals whose time has come, unless `plan` repeats the request. In that case the status keeps
    /// showing the last answer.
    fn drop_unneeded(&mut self, plan: &TargetPlan, now: Moment) {
        let (mut asked, mut created, mut looks_up) = (BTreeSet::new(), BTreeSet::new(), false);
        for step in &plan.steps {
            match step {
                TargetStep::Bind(order) => drop(asked.insert(&order.artifact)),
                TargetStep::CreateReleaseTask(order) => drop(created.insert(&order.name)),
                TargetStep::CreateBootstrapTask(order) => drop(created.insert(&order.name)),
                TargetStep::LookUpBootstrapHistory { .. } => looks_up = true,
                _ => {}
            }
        }
        self.answers.retain(|artifact, (answer, since)| {
            next_question(answer, *since).is_none_or(|at| now < at) || asked.contains(artifact)
        });
        self.refused.retain(|task, refused| now < refused.retry_at || created.contains(task));
        if !looks_up {
            self.failed_lookup = None;
        }
    }

    /// Notes whether the Target's `userdata` has the values that are `wanted`.
    pub fn read_userdata(&mut self, wanted: &[TargetValues], userdata: &JsonObject) {
        self.values.extend(target_values::check_values(wanted, userdata));
    }

    /// Notes the ReleaseBindings of the Target in namespaces that are not watched, or why they cannot be read.
    pub fn read_unwatched(&mut self, bindings: Result<Vec<ObjectName>, String>, now: Moment) {
        self.unwatched = Some((bindings, now));
    }

    /// Notes that the status was written.
    pub fn status_written(&mut self) {
        self.progress.end();
    }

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

    /// Notes that `registry` has a bootstrap chart with this `version`, which the Target does not know.
    pub fn saw_later_chart(&mut self, version: i64, registry: ObjectName) {
        self.later = Some((version, registry));
    }

    /// Returns whether this process has made a chart for the Target.
    pub fn has_assigned(&self) -> bool {
        self.given.is_some()
    }

    /// Notes the bootstrap version that is about to be created.
    pub fn assign_version(&mut self, version: AssignedVersion) {
        self.given = Some(version);
    }

    /// Notes what the cluster may run once the task of the assigned version exists. The next chart may be planned before the
    /// cache shows that task.
    pub fn expect(&mut self, installation: Installation) {
        let version = installation.version;
        if self.known.as_ref().is_none_or(|(known, _)| known.up_to < version) {
            let known = Known { up_to: version, installation: Some(Arc::new(installation)), is_own: true };
            self.known = Some((known, version));
        }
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

    /// Notes the result of a look-up of earlier bootstrap versions, if there is one. `fingerprint` describes the
    /// current Registry and ReferenceGrant. `jitter` is in 0..1.
    pub fn looked_up(
        &mut self,
        result: Option<Result<HistoryLookUp, FailedCheck>>,
        fingerprint: String,
        now: Moment,
        jitter: f64,
    ) {
        let failures = self.failed_lookup.as_ref().map_or(0, |failed| failed.failures);
        match result {
            Some(Ok(HistoryLookUp { address, former_names, highest, mut known })) => {
                // Only the first look-up of a chart can tell what a restore has lost, and when.
                let is_same_place = self.history.as_ref().is_some_and(|it| it.address == address);
                let version = |it: &Known| it.installation.as_ref().map(|it| it.version);
                if let Some((first, _)) = self
                    .known
                    .take()
                    .filter(|(it, _)| is_same_place && !it.is_own && version(it) == version(&known))
                {
                    known.installation = first.installation;
                }
                self.history = Some(History { address, former_names, highest });
                let superseded_by = known.up_to.saturating_add(1);
                self.known = Some((known, superseded_by));
                self.failed_lookup = None;
            }
            Some(Err(failed)) => {
                let retry_at = now + failed.delay(failures, retry::JOB, jitter);
                let (cause, failures) = (failed, failures.saturating_add(1));
                self.failed_lookup = Some(FailedLookUp { cause, failures, retry_at, fingerprint });
            }
            None => {
                self.failed_lookup = self.failed_lookup.take().filter(|it| it.fingerprint == fingerprint);
            }
        }
    }

    /// Returns whether a look-up of earlier bootstrap versions may start.
    pub fn may_look_up(&self, now: Moment) -> bool {
        self.failed_lookup.as_ref().is_none_or(|failed| now >= failed.retry_at)
    }

    /// Returns when to reconcile again because of recent actions or a failed look-up. `backlog` returns the number of
    /// messages in the inbox of a RenderArtifact.
    pub fn next_check(&self, now: Moment, backlog: impl Fn(&Arc<str>) -> usize) -> Option<Duration> {
        // A binding can be deleted before any watch shows it. Then only time ends the trust in the answer.
        let is_trusted = |(answer, _): &(BindAnswer, Moment)| *answer == BindAnswer::Bound;
        let distrust = self.answers.values().any(is_trusted).then_some(REPEAT_AFTER);
        let repeats = self.recent.keys().map(|action| repeat_after(action.receiver().map_or(0, &backlog)));
        // If its time has come, the look-up is running or not needed. A wait of zero would cause a busy loop.
        let lookup = self.failed_lookup.as_ref().map(|failed| failed.retry_at.duration_since(now));
        repeats.chain(distrust).chain(lookup.filter(|wait| !wait.is_zero())).min()
    }

    /// Returns whether an empty state would lead to the same steps. Frees the memory of empty maps.
    pub fn is_dispensable(&mut self) -> bool {
        // An empty map may still have room for eleven entries.
        free_if_empty(&mut self.answers);
        free_if_empty(&mut self.refused);
        free_if_empty(&mut self.recent);
        free_if_empty(&mut self.values);
        // Without its history, a Target that has no chart would ask the registry again at each wake.
        self.given.is_none() && self.history.is_none() && self.graces.is_empty() && self.is_settled()
    }

    /// Returns the assigned version if nothing else in the state matters, apart from the grace periods.
    pub fn only_version(&self) -> Option<AssignedVersion> {
        let has_predecessor = self.history.as_ref().is_some_and(|history| history.highest > 0);
        self.given.filter(|_| self.is_settled() && !has_predecessor)
    }

    fn is_settled(&self) -> bool {
        self.missing.is_empty()
            && self.values.is_empty()
            && self.begun == Begun::default()
            && self.known.as_ref().is_none_or(|(known, _)| known.installation.is_none())
            && self.failed_lookup.is_none()
            && self.later.is_none()
            && self.answers.is_empty()
            && self.refused.is_empty()
            && self.recent.is_empty()
            && !self.progress.is_waiting()
            && self.acceptances.is_dispensable()
    }
}

fn free_if_empty<K, V>(map: &mut BTreeMap<K, V>) {
    if map.is_empty() {
        *map = BTreeMap::new();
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
