//! Follows an object to the cause of its problem.
//!
//! Types and reasons of conditions decide, and `status.cause`. Messages are only passed on.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::ChartState;
use solar_api::conditions::{
    STALLED, chart_available, deletion_blocked, discovered, following, installed, oci_cleanup,
    registry_resolved, releases_rendered, removing, render_task as task_reason, report_problem, summary,
};
use solar_core::render_task::{self, CachedRenderTask};
use solar_core::reporting::condition;
use solar_core::reporting::summary::observed_generation;
use solar_core::store::cache::Cache;
use solar_core::store::table::{CachedObject, IndexKey};
use solar_core::target_report::trust::Trust;
use solar_core::targets::CachedTarget;

use crate::cause::{Cause, Explanation, Object, Step};
use crate::phase::Phase;
use crate::references::{discoverers, needs, registry_bindings};
use crate::triage::Severity;

/// The reason of the event about an [`Unwritten`] status.
pub const STATUS_NOT_WRITTEN: &str = "StatusNotWritten";
/// How long a refused write counts. The controller repeats it within five minutes if it is still needed.
pub const UNWRITTEN_FOR: Duration = Duration::from_mins(6);

/// A status that the API server has refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unwritten {
    /// The version of the object that it was meant for.
    pub resource_version: Box<str>,
    /// What was refused and why, in one sentence.
    pub message: String,
}

/// What is known about the objects.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    /// The objects.
    pub cache: &'a Cache,
    /// Returns whether an object that the cache lacks is known not to exist.
    pub is_missing: &'a dyn Fn(&Object) -> bool,
    /// The refused writes of the last [`UNWRITTEN_FOR`].
    pub unwritten: &'a BTreeMap<Object, Unwritten>,
}

/// Returns why `object` is not ready, or not gone. Returns `None` if it is fine or unknown.
pub fn explain(facts: Facts<'_>, object: &Object) -> Option<Explanation> {
    if let Some(explanation) = facts.unreadable(object) {
        return Some(explanation);
    }
    let cached = facts.get(object)?;
    if let Some(explanation) = facts.unwritten_status(object).or_else(|| facts.deletion(object, cached)) {
        return Some(explanation);
    }
    if is_unprocessed(facts.cache, object) {
        let state = if cached.conditions().is_empty() { "has no status yet" } else { "has changed" };
        return Some(ends_at(
            object,
            state,
            Cause::Unprocessed,
            "The controller has not processed its last change",
        ));
    }
    match object.kind {
        "Target" => facts.target(object, facts.cache.targets.get(&object.name)?),
        "RenderTask" => facts.task(object, facts.cache.render_tasks.get(&object.name)?),
        _ => facts.other(object, cached),
    }
}

/// Returns whether the controller has not processed `object`, or its last change.
pub(crate) fn is_unprocessed(cache: &Cache, Object { kind, name }: &Object) -> bool {
    let Some(cached) = cache.table(kind).and_then(|table| table.get(name)) else { return false };
    let conditions = cached.conditions();
    let (observed, needs_status) = match *kind {
        "Target" => (cache.targets.get(name).map(|it| it.status.get().observed_generation), true),
        // Only a Component that discovers versions has a status.
        "Component" => (observed_generation(&conditions), false),
        "ComponentVersion" | "PackageRevision" | "Profile" | "Registry" | "RegistryBinding" | "Release"
        | "ReleaseBinding" => (observed_generation(&conditions), true),
        _ => return false,
    };
    needs_status && conditions.is_empty()
        || observed.is_some_and(|observed| observed < cached.meta().generation)
}

/// The state of a report from a cluster that verifies signatures, and cannot fetch its bootstrap chart.
pub(crate) const LACKS_SIGNED_CHART: &str = "was observed without its signed chart";

/// Returns an explanation that ends at `object`.
pub(crate) fn ends_at(object: &Object, state: &str, cause: Cause, message: impl Into<String>) -> Explanation {
    let step = Step { object: object.clone(), state: state.to_owned(), since: None };
    Explanation { path: vec![step], cause, message: message.into(), condition: None }
}

/// Returns an explanation that ends at the `condition` of `object`.
fn reported(object: &Object, state: &str, cause: Cause, condition: &Condition) -> Explanation {
    let mut explanation = ends_at(object, state, cause, &*condition.message);
    explanation.path[0].since = Some(condition.last_transition_time.0);
    Explanation { condition: Some(condition.clone()), ..explanation }
}

/// Returns the condition that keeps an object from being ready. `Ready` often repeats another one.
fn unready(conditions: &[Condition]) -> Option<&Condition> {
    let mut wrong = conditions.iter().filter(|it| it.status != "True" && it.type_ != summary::READY);
    match condition::find(conditions, summary::READY) {
        // A Registry is ready for charts although its scans fail, a version although its copy is lost, and a Release although
        // it gets no updates.
        Some(ready) if ready.status == "True" => wrong.find(|it| {
            [discovered::TYPE, chart_available::TYPE, following::TYPE].contains(&&*it.type_)
                && it.status == "False"
        }),
        Some(ready) => wrong.find(|it| it.reason == ready.reason).or(Some(ready)),
        None => wrong.find(|it| it.type_ != installed::TYPE),
    }
}

/// Returns the cause that says no more than `phase`.
fn plain(phase: Phase) -> Cause {
    match phase {
        Phase::Failed | Phase::Silent => Cause::Condition,
        Phase::Idle => Cause::Idle,
        Phase::Updating | Phase::Ready => Cause::Progress,
    }
}

impl Explanation {
    /// Continues the path with `next`, if there is one.
    fn then(self, next: Option<Self>) -> Self {
        match next {
            Some(next) => Self { path: [self.path, next.path].concat(), ..next },
            None => self,
        }
    }
}

impl<'a> Facts<'a> {
    fn get(self, object: &Object) -> Option<&'a dyn CachedObject> {
        self.cache.table(object.kind)?.get(&object.name)
    }

    /// Returns the objects of `kind` with this key.
    fn by(self, kind: &'static str, key: &IndexKey) -> Vec<Object> {
        let found = self.cache.table(kind).into_iter().flat_map(|table| table.by(key));
        found.map(|cached| Object::new(kind, &cached.meta().name)).collect()
    }

    fn unreadable(self, object: &Object) -> Option<Explanation> {
        let unreadable = self.cache.unreadable.get(object.kind, &object.name)?;
        Some(ends_at(object, "cannot be read", Cause::Condition, unreadable.message()))
    }

    /// Explains the first of `objects`, and of the objects that they refer to, that cannot be parsed.
    fn unreadable_among(self, objects: impl IntoIterator<Item = Object>) -> Option<Explanation> {
        let with_needs = |object: Object| [vec![object.clone()], needs(self.cache, &object)].concat();
        objects.into_iter().flat_map(with_needs).find_map(|it| self.unreadable(&it))
    }

    /// Returns the stored cause of `object`, with what its Registry says about it.
    fn stored(self, object: &Object) -> Option<Cause> {
        let registry = || {
            let mut objects = needs(self.cache, object).into_iter().chain([object.clone()]);
            objects.find(|it| it.kind == "Registry").map(|it| it.name)
        };
        Some(match Cause::from_status(&self.get(object)?.cause()?)? {
            Cause::Secret { name, .. } => Cause::Secret { name, registry: registry() },
            Cause::Host { host, .. } => {
                let of_task = || Some(self.cache.render_tasks.get(&object.name)?.plain_http);
                let is_plain = registry().and_then(|name| Some(self.cache.registries.get(&name)?.plain_http));
                Cause::Host { host, is_plain: is_plain.or_else(of_task).unwrap_or_default() }
            }
            cause => cause,
        })
    }

    /// Returns the bindings of `target`, and their Releases.
    fn needed_by(self, target: &Object) -> Vec<Object> {
        let key = IndexKey::Target(target.name.clone());
        let releases =
            self.cache.release_bindings.by(&key).map(|binding| Object::new("Release", &binding.release));
        let pulls = registry_bindings(self.cache, &target.name);
        self.by("ReleaseBinding", &key).into_iter().chain(releases).chain(pulls).collect()
    }

    fn unwritten_status(self, object: &Object) -> Option<Explanation> {
        let version = &self.get(object)?.meta().resource_version;
        let unwritten = self.unwritten.get(object).filter(|it| it.resource_version == *version)?;
        Some(ends_at(
            object,
            "has an outdated status",
            Cause::StatusNotWritten(object.kind),
            &*unwritten.message,
        ))
    }

    /// Returns why an object that is being deleted is not gone.
    fn deletion(self, object: &Object, cached: &dyn CachedObject) -> Option<Explanation> {
        let (meta, conditions) = (cached.meta(), cached.conditions());
        if let Some(failure) = condition::find(&conditions, oci_cleanup::TYPE) {
            let artifact = self.cache.render_artifacts.get(&object.name)?;
            let host =
                || Cause::Host { host: artifact.coordinates.base_url.as_ref().into(), is_plain: false };
            let by_reason =
                || if failure.reason == oci_cleanup::AUTH_FAILED { Cause::Condition } else { host() };
            let cause = self.stored(object).unwrap_or_else(by_reason);
            return Some(reported(object, "cannot delete its tag", cause, failure));
        }
        if let Some(blocked) =
            condition::find(&conditions, deletion_blocked::TYPE).filter(|it| it.status == "True")
        {
            return Some(reported(object, "cannot be deleted", Cause::InUse, blocked));
        }
        if let Some(finalizer) = meta.held_by() {
            let message = format!(
                "{object} is being deleted, but another program has not removed its finalizer {finalizer}"
            );
            return Some(ends_at(object, "cannot be deleted", Cause::Finalizer(finalizer.into()), message));
        }
        if !meta.terminating {
            return None;
        }
        let key = IndexKey::Owner(object.name.clone());
        let owned = ["RenderTask", "RenderBinding"].into_iter().filter(|_| object.kind == "Target");
        let mut held =
            owned.flat_map(|kind| self.by(kind, &key)).filter_map(|it| self.deletion(&it, self.get(&it)?));
        let deleting = ends_at(object, "is being deleted", Cause::Progress, "It is being deleted");
        Some(deleting.then(held.find(Explanation::is_broken)))
    }

    fn target(self, object: &Object, target: &CachedTarget) -> Option<Explanation> {
        let conditions = target.conditions();
        let removal = condition::find(&conditions, removing::TYPE);
        let removal =
            removal.map(|it| reported(object, "removes a Release", plain(Phase::of(object.kind, it)), it));
        let Some(ready) = unready(&conditions) else {
            // The cluster is only behind because the workload stays.
            let cluster = self.cluster(object, &conditions);
            let is_stopped = removal.as_ref().is_some_and(Explanation::is_broken);
            return cluster.filter(|cluster| cluster.is_broken() || !is_stopped).or(removal);
        };
        if ready.reason == releases_rendered::NO_RELEASE_BINDINGS && removal.is_some() {
            return removal;
        }
        let (reason, registry) = (&*ready.reason, &target.registry);
        let (cause, next) = match (&*ready.type_, reason, self.stored(object)) {
            (_, registry_resolved::NOT_GRANTED, _) => (
                Cause::NotGranted { from: object.name.namespace.clone(), to: registry.namespace.clone() },
                None,
            ),
            (registry_resolved::TYPE, ..) => {
                (Cause::Registry { name: registry.clone(), reason: reason.to_owned() }, None)
            }
            (.., Some(Cause::LiesIn(next))) => {
                (plain(Phase::of(object.kind, ready)), self.behind(&next, ready))
            }
            (.., Some(cause)) => (cause, None),
            (.., None) => match plain(Phase::of(object.kind, ready)) {
                Cause::Condition => (
                    Cause::Condition,
                    self.lack_of_releases(object, ready).or_else(|| self.held_back(target, ready)),
                ),
                cause => (cause, None),
            },
        };
        let mut own = reported(object, &format!("is not ready: {reason}"), cause, ready);
        own.path[0].since = solar_core::targets::since(&conditions);
        if !own.is_broken() {
            return Some(own.then(next));
        }
        let unreadable = self.unreadable_among(std::iter::once(object.clone()).chain(self.needed_by(object)));
        Some(own.then(unreadable.or(next.filter(Explanation::is_broken))))
    }

    /// Explains why the cluster of a Target does not run its charts.
    pub(crate) fn cluster(self, target: &Object, conditions: &[Condition]) -> Option<Explanation> {
        let installed = condition::find(conditions, installed::TYPE).filter(|it| it.status != "True")?;
        let cause = match &*installed.reason {
            // Otherwise the stored cause is that of `Ready`.
            installed::FAILED if unready(conditions).is_none() => {
                self.stored(target).unwrap_or(Cause::ClusterFails)
            }
            installed::FAILED | installed::UNHEALTHY => Cause::ClusterFails,
            installed::SILENT => Cause::ClusterSilent,
            _ => Cause::ClusterBehind,
        };
        let state = format!("is not installed: {}", installed.reason);
        let mut own = reported(target, &state, cause, installed);
        let report = self.cache.reports.get(&target.name);
        // A report that does not count says why.
        let problem = report.and_then(|it| condition::find(&it.status.conditions, report_problem::TYPE));
        let counts = [report_problem::CLOCK_AHEAD, report_problem::INVALID_ENTRY, report_problem::OVERSIZED];
        let problem = problem.filter(|it| !counts.contains(&&*it.reason));
        if let Some(problem) = problem.filter(|_| own.cause == Cause::ClusterSilent) {
            own.condition = Some(problem.clone());
        }
        let observation = report.and_then(|report| report.observation.as_ref());
        if let Some(observation) = observation.filter(|_| own.is_broken()) {
            let may_refuse = observation.bootstrap.state == ChartState::FetchFailed
                && matches!(observation.trust, Trust::Keys(_));
            let state = if may_refuse { LACKS_SIGNED_CHART } else { "was observed" };
            let object = Object::new("TargetReport", &target.name);
            own.path.push(Step { object, state: state.to_owned(), since: Some(observation.time()) });
        }
        Some(own)
    }

    /// Explains the object in which the cause of a Target's condition `ready` lies.
    fn behind(self, object: &Object, ready: &Condition) -> Option<Explanation> {
        let state = match (object.kind, &*ready.reason) {
            _ if self.get(object).is_none() && (self.is_missing)(object) => return None,
            ("RenderTask" | "RenderArtifact", _) => return explain(self, object),
            // Releases and bindings do not know what a Target makes of them.
            (_, releases_rendered::HELD_BACK) => "is held back",
            (_, releases_rendered::REGISTRY_BINDING_CONFLICT) => "is in conflict",
            ("ReleaseBinding", _) => "is filtered",
            _ => "cannot be rendered",
        };
        Some(reported(object, state, plain(Phase::of("Target", ready)), ready))
    }

    /// Explains the first Release that `target` holds back, because only that can be corrected.
    fn held_back(self, target: &CachedTarget, ready: &Condition) -> Option<Explanation> {
        let mut holds = target.holds.iter().filter(|_| ready.reason == releases_rendered::HELD_BACK);
        let (release, _) = holds.find(|(_, reason)| Severity::of_hold(*reason) == Some(Severity::Stuck))?;
        self.behind(&Object::new("Release", release), ready)
    }

    /// Explains the first binding or Release of `target` that lacks an object or a grant.
    fn lack_of_releases(self, target: &Object, ready: &Condition) -> Option<Explanation> {
        let needed = self.needed_by(target).into_iter();
        let lacks = needed.filter_map(|object| Some((self.lack(&object)?, object)));
        // A binding that never had a grant has no effect, so it comes last.
        let (cause, object) = lacks.min_by_key(|(cause, _)| !matches!(cause, Cause::Missing(_)))?;
        if !matches!(cause, Cause::Missing(_)) && ready.reason != releases_rendered::MISSING_DEPENDENCIES {
            return None;
        }
        let conditions = self.get(&object)?.conditions();
        let scan = self.failed_discovery(&cause);
        Some(reported(&object, "is not ready", cause, unready(&conditions).unwrap_or(ready)).then(scan))
    }

    /// Explains the Component that should have discovered a missing ComponentVersion.
    fn failed_discovery(self, cause: &Cause) -> Option<Explanation> {
        let Cause::Missing(version) = cause else { return None };
        let fails = |it: &Object| {
            let conditions = self.get(it).map(CachedObject::conditions);
            conditions.is_some_and(|all| {
                condition::find(&all, discovered::TYPE).is_some_and(|it| it.status == "False")
            })
        };
        // Asking whether an object is missing also has it read.
        let mut components = discoverers(version).into_iter().filter(|it| !(self.is_missing)(it));
        explain(self, &components.find(fails)?)
    }

    /// Returns the object or grant that a reference of `object` lacks.
    fn lack(self, object: &Object) -> Option<Cause> {
        let (cached, from, references) =
            (self.get(object)?, &object.name.namespace, needs(self.cache, object));
        let is_refused = cached.conditions().iter().any(|it| it.reason == registry_resolved::NOT_GRANTED);
        if let Some(other) = references.iter().find(|it| is_refused && it.name.namespace != *from) {
            return Some(Cause::NotGranted { from: from.clone(), to: other.name.namespace.clone() });
        }
        let is_unknown = |it: &Object| self.get(it).is_none() && self.unreadable(it).is_none();
        references.into_iter().find(|it| is_unknown(it) && (self.is_missing)(it)).map(Cause::Missing)
    }

    fn task(self, object: &Object, task: &CachedRenderTask) -> Option<Explanation> {
        let conditions = task.status.get().conditions;
        if let Some(failure) = render_task::failure(&conditions) {
            return Some(reported(
                object,
                "failed",
                self.stored(object).unwrap_or(Cause::Condition),
                failure,
            ));
        }
        if condition::is_true(&conditions, task_reason::JOB_SUCCEEDED) {
            return None;
        }
        let mut own = ends_at(object, "is being rendered", Cause::Progress, "");
        own.path[0].since = conditions.first().map(|condition| condition.last_transition_time.0);
        // The job waits until its artifact shows the digest.
        Some(own.then(self.unwritten_status(&Object::new("RenderArtifact", task.artifact()))))
    }

    /// Explains an object whose condition `Ready` says what is wrong.
    fn other(self, object: &Object, cached: &dyn CachedObject) -> Option<Explanation> {
        let conditions = cached.conditions();
        let ready = unready(&conditions)?;
        let cause = match plain(Phase::of(object.kind, ready)) {
            Cause::Condition if [discovered::TYPE, following::TYPE].contains(&&*ready.type_) => {
                Cause::Condition
            }
            Cause::Condition => self.lack(object).or_else(|| self.stored(object)).unwrap_or(Cause::Condition),
            cause => cause,
        };
        let own = reported(object, &format!("is not ready: {}", ready.reason), cause, ready);
        if let Some(unreadable) = self.unreadable_among([object.clone()]) {
            return Some(own.then(Some(unreadable)));
        }
        if let Some(scan) = self.failed_discovery(&own.cause) {
            return Some(own.then(Some(scan)));
        }
        if own.cause.shared().is_some() || STALLED.contains(&&*ready.reason) {
            return Some(own);
        }
        // A binding or Profile is only as ready as its Release, and a Component as its Registry.
        let next = if object.kind == "Component" { "Registry" } else { "Release" };
        let next = needs(self.cache, object).into_iter().find(|it| it.kind == next);
        Some(own.then(next.and_then(|it| explain(self, &it)).filter(Explanation::is_broken)))
    }
}
