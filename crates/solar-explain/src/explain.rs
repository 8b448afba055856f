//! Follows an object to the cause of its problem.
//!
//! Types and reasons of conditions decide. Messages are only searched for the names of objects that are known to be
//! related, so their wording can change.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::{
    deletion_blocked, installed, oci_cleanup, ready, registry_resolved, releases_rendered,
    render_task as task_reason, summary,
};
use solar_core::cache::Cache;
use solar_core::object::ObjectName;
use solar_core::render_task::{self, CachedRenderTask};
use solar_core::summary::{has_problem, observed_generation};
use solar_core::table::{CachedObject, IndexKey};
use solar_core::target::CachedTarget;
use solar_core::{condition, names, quota};

use crate::cause::{Cause, Explanation, Object, Step};
use crate::references::referred;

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
    match object.kind {
        "Target" => facts.target(object, facts.cache.targets.get(&object.name)?),
        "RenderTask" => facts.task(object, facts.cache.render_tasks.get(&object.name)?),
        _ => facts.other(object, cached),
    }
}

/// Returns the RenderArtifacts that the conditions of the Target `target` name.
pub fn named_artifacts(target: &ObjectName, conditions: &[Condition]) -> Vec<Object> {
    let words = conditions.iter().flat_map(|condition| words(&condition.message));
    let names = words.filter(|word| word.starts_with(names::ARTIFACT_PREFIX));
    names.map(|name| Object::new("RenderArtifact", &target.sibling(name))).collect()
}

fn words(message: &str) -> impl Iterator<Item = &str> {
    message.split([' ', ',', ';', '(', ')']).map(|word| word.trim_end_matches([':', '.']))
}

fn names_object(message: &str, name: &ObjectName) -> bool {
    let name = name.to_string();
    words(message).any(|word| word == name)
}

/// Returns an explanation that ends at `object`.
fn ends_at(object: &Object, state: &str, cause: Cause, message: impl Into<String>) -> Explanation {
    let step = Step { object: object.clone(), state: state.to_owned(), since: None };
    Explanation { path: vec![step], cause, message: message.into(), condition: None }
}

/// Returns an explanation that ends at the `condition` of `object`. A quota in its message replaces `cause`.
fn reported(object: &Object, state: &str, cause: Cause, condition: &Condition) -> Explanation {
    let quota = quota::exceeded_in(&condition.message).map(|name| Cause::Quota(object.name.sibling(name)));
    let mut explanation = ends_at(object, state, quota.unwrap_or(cause), &*condition.message);
    explanation.path[0].since = Some(condition.last_transition_time.0);
    Explanation { condition: Some(condition.clone()), ..explanation }
}

/// Returns the condition that keeps an object from being ready. `Ready` often repeats another one.
fn unready(conditions: &[Condition]) -> Option<Condition> {
    let mut wrong = conditions.iter().filter(|it| it.status != "True" && it.type_ != summary::READY);
    match condition::find(conditions, summary::READY) {
        Some(ready) if ready.status == "True" => None,
        Some(ready) => {
            wrong.find(|it| it.reason == ready.reason && it.message == ready.message).or(Some(ready))
        }
        None => wrong.next(),
    }
    .cloned()
}

fn unprocessed(object: &Object, conditions: &[Condition]) -> Explanation {
    let state = if conditions.is_empty() { "has no status yet" } else { "has changed" };
    ends_at(object, state, Cause::Unprocessed, "The controller has not processed its last change")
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
        objects.into_iter().find_map(|object| {
            let keys = self.get(&object).map(CachedObject::index).unwrap_or_default();
            std::iter::once(object)
                .chain(keys.iter().filter_map(referred))
                .find_map(|it| self.unreadable(&it))
        })
    }

    /// Returns the bindings of `target`, and their Releases.
    fn needed_by(self, target: &Object) -> Vec<Object> {
        let key = IndexKey::Target(target.name.clone());
        let releases =
            self.cache.release_bindings.by(&key).map(|binding| Object::new("Release", &binding.release));
        self.by("ReleaseBinding", &key)
            .into_iter()
            .chain(releases)
            .chain(self.by("RegistryBinding", &key))
            .collect()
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
            let host = Cause::Host { host: artifact.coordinates.base_url.as_ref().into(), is_plain: false };
            let cause = self.secret(artifact.registry.as_ref(), None, &failure.message).unwrap_or(host);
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
        let status = target.status.get();
        if status.conditions.is_empty() || status.observed_generation < target.meta.generation {
            return Some(unprocessed(object, &status.conditions));
        }
        let Some(ready) = &unready(&status.conditions) else {
            return self.cluster(object, &status.conditions);
        };
        let (reason, registry) = (&*ready.reason, &target.registry);
        let is_unresolved = ready.type_ == registry_resolved::TYPE;
        let cause = match reason {
            ready::SUSPENDED | releases_rendered::NO_RELEASE_BINDINGS => Cause::Idle,
            registry_resolved::NOT_GRANTED => {
                Cause::NotGranted { from: object.name.namespace.clone(), to: registry.namespace.clone() }
            }
            _ if is_unresolved => Cause::Registry { name: registry.clone(), reason: reason.to_owned() },
            _ if ready::HARMLESS.contains(&reason) => Cause::Progress,
            _ => self.registry_access(Some(registry), None, &ready.message).unwrap_or(Cause::Condition),
        };
        let mut own = reported(object, &format!("is not ready: {reason}"), cause, ready);
        own.path[0].since = solar_core::target::since(&status.conditions);
        let inputs = || std::iter::once(object.clone()).chain(self.needed_by(object));
        if let Some(unreadable) = own.is_broken().then(|| self.unreadable_among(inputs())).flatten() {
            return Some(own.then(Some(unreadable)));
        }
        if is_unresolved || matches!(own.cause, Cause::Idle | Cause::NotGranted { .. } | Cause::Quota(_)) {
            return Some(own);
        }
        let lack = || self.lack_of_releases(object, ready).filter(|_| own.cause == Cause::Condition);
        let next =
            self.awaited_chart(object, ready).or_else(|| self.blamed_object(object, ready)).or_else(lack);
        Some(own.then(next))
    }

    /// Explains why the cluster of a ready Target does not run its charts.
    fn cluster(self, target: &Object, conditions: &[Condition]) -> Option<Explanation> {
        let installed = condition::find(conditions, installed::TYPE).filter(|it| it.status != "True")?;
        let cause = match &*installed.reason {
            installed::FAILED => Cause::ClusterFails,
            installed::SILENT => Cause::ClusterSilent,
            _ => Cause::ClusterBehind,
        };
        let state = format!("is not installed: {}", installed.reason);
        let mut own = Explanation { cause, ..reported(target, &state, Cause::Condition, installed) };
        let observation = self.cache.reports.get(&target.name).and_then(|report| report.observation.as_ref());
        if let Some(observation) = observation.filter(|_| own.is_broken()) {
            let object = Object::new("TargetReport", &target.name);
            own.path.push(Step { object, state: "was observed".to_owned(), since: Some(observation.time()) });
        }
        Some(own)
    }

    /// Explains the task or the artifact that a Target waits for: a failed one, or else the oldest. The Target may have other
    /// unfinished tasks, because outdated ones are kept until the next bootstrap chart is ready.
    fn awaited_chart(self, target: &Object, ready: &Condition) -> Option<Explanation> {
        let is_awaited = |task: &&std::sync::Arc<CachedRenderTask>| {
            let conditions = task.status.get().conditions;
            words(&ready.message).any(|word| *word == *task.meta.name.name)
                || render_task::failure(&conditions)
                    .is_some_and(|failure| ready.message.contains(&failure.message))
        };
        let tasks = self.cache.render_tasks.by(&IndexKey::Owner(target.name.clone())).filter(is_awaited);
        let tasks = tasks.map(|task| Object::new("RenderTask", &task.meta.name));
        let awaited = named_artifacts(&target.name, std::slice::from_ref(ready)).into_iter().chain(tasks);
        let explained = awaited.filter_map(|object| explain(self, &object));
        explained.min_by_key(|it| (!it.is_broken(), it.path[0].since.unwrap_or(jiff::Timestamp::MAX)))
    }

    /// Returns the Release or binding that a user has to change, for the reasons that have one.
    fn blamed_object(self, target: &Object, ready: &Condition) -> Option<Explanation> {
        let key = IndexKey::Target(target.name.clone());
        let (candidates, state) = match &*ready.reason {
            releases_rendered::HELD_BACK => {
                let bindings = self.cache.release_bindings.by(&key);
                (bindings.map(|binding| Object::new("Release", &binding.release)).collect(), "is held back")
            }
            releases_rendered::REGISTRY_BINDING_CONFLICT => {
                (self.by("RegistryBinding", &key), "is in conflict")
            }
            releases_rendered::ALL_RELEASE_BINDINGS_FILTERED => {
                (self.by("ReleaseBinding", &key), "is filtered")
            }
            _ => return None,
        };
        let named = candidates.iter().find(|it| names_object(&ready.message, &it.name));
        // If all bindings are filtered, each of them is a cause.
        let any = candidates.first().filter(|it| it.kind == "ReleaseBinding");
        Some(reported(named.or(any)?, state, Cause::Condition, ready))
    }

    /// Explains the first binding or Release of `target` that lacks an object or a grant.
    fn lack_of_releases(self, target: &Object, ready: &Condition) -> Option<Explanation> {
        let needed = self.needed_by(target).into_iter();
        let lacks = needed.filter_map(|object| Some((self.lack(self.get(&object)?)?, object)));
        // A binding that never had a grant has no effect, so it comes last.
        let (cause, object) = lacks.min_by_key(|(cause, _)| !matches!(cause, Cause::Missing(_)))?;
        if !matches!(cause, Cause::Missing(_)) && ready.reason != releases_rendered::MISSING_DEPENDENCIES {
            return None;
        }
        let own = unready(&self.get(&object)?.conditions());
        Some(reported(&object, "is not ready", cause, own.as_ref().unwrap_or(ready)))
    }

    /// Returns the object or grant that a reference of `cached` lacks.
    fn lack(self, cached: &dyn CachedObject) -> Option<Cause> {
        let from = &cached.meta().name.namespace;
        let references: Vec<Object> = cached.index().iter().filter_map(referred).collect();
        let is_refused = cached.conditions().iter().any(|it| it.reason == registry_resolved::NOT_GRANTED);
        if let Some(other) = references.iter().find(|it| is_refused && it.name.namespace != *from) {
            return Some(Cause::NotGranted { from: from.clone(), to: other.name.namespace.clone() });
        }
        references.into_iter().find(|it| self.get(it).is_none() && (self.is_missing)(it)).map(Cause::Missing)
    }

    fn task(self, object: &Object, task: &CachedRenderTask) -> Option<Explanation> {
        let conditions = task.status.get().conditions;
        if let Some(failure) = render_task::failure(&conditions) {
            let cause = self.registry_access(task.registry.as_ref(), Some(task), &failure.message);
            let cause = cause.filter(|_| failure.reason != task_reason::TAG_TAKEN);
            return Some(reported(object, "failed", cause.unwrap_or(Cause::Condition), failure));
        }
        if condition::is_true(&conditions, task_reason::JOB_SUCCEEDED) {
            return None;
        }
        let mut own = ends_at(object, "is being rendered", Cause::Progress, "");
        own.path[0].since = conditions.first().map(|condition| condition.last_transition_time.0);
        // The job waits until its artifact shows the digest.
        Some(own.then(self.unwritten_status(&Object::new("RenderArtifact", task.artifact()))))
    }

    /// Returns the Secret or the host that `message` blames, among those that `registry` and `task` use.
    fn registry_access(
        self,
        registry: Option<&ObjectName>,
        task: Option<&CachedRenderTask>,
        message: &str,
    ) -> Option<Cause> {
        let secret = self.secret(registry, task.and_then(CachedRenderTask::pushes_by_secret), message);
        let registry = registry.and_then(|name| self.cache.registries.get(name));
        let address = task.map(|task| &*task.coordinates.base_url).or(registry.map(|it| &*it.hostname.host));
        let host = address?;
        let is_named = words(message).any(|word| word.split('/').next() == Some(host));
        let is_plain =
            registry.map_or(task.is_some_and(|task| task.plain_http), |registry| registry.plain_http);
        secret.or_else(|| is_named.then(|| Cause::Host { host: host.into(), is_plain }))
    }

    /// Returns the Secret of `registry`, or else `own`, if `message` blames it.
    fn secret(self, registry: Option<&ObjectName>, own: Option<&ObjectName>, message: &str) -> Option<Cause> {
        let of_registry = registry.and_then(|name| self.cache.registries.get(name)?.solar_secret.as_ref());
        // A Registry and its Secret often have the same name.
        let is_named = |secret: &&ObjectName| {
            let name = secret.to_string();
            words(message).zip(words(message).skip(1)).any(|words| words == ("Secret", &*name))
        };
        let name = of_registry.or(own).filter(is_named)?.clone();
        Some(Cause::Secret { name, registry: registry.cloned() })
    }

    /// Explains an object whose condition `Ready` says what is wrong.
    fn other(self, object: &Object, cached: &dyn CachedObject) -> Option<Explanation> {
        let conditions = cached.conditions();
        if observed_generation(&conditions).is_some_and(|observed| observed < cached.meta().generation) {
            return Some(unprocessed(object, &conditions));
        }
        let ready = &unready(&conditions)?;
        let registry = Some(&object.name).filter(|_| object.kind == "Registry");
        let cause = if has_problem(&conditions) || object.kind == "Component" {
            self.lack(cached)
                .or_else(|| self.registry_access(registry, None, &ready.message))
                .unwrap_or(Cause::Condition)
        } else {
            Cause::Progress
        };
        let own = reported(object, &format!("is not ready: {}", ready.reason), cause, ready);
        if let Some(unreadable) = self.unreadable_among([object.clone()]) {
            return Some(own.then(Some(unreadable)));
        }
        // A binding or Profile is only as ready as its Release.
        let mut references = cached.index().into_iter().filter_map(|key| referred(&key));
        let release = references.find(|it| it.kind == "Release").filter(|_| own.cause.shared().is_none());
        Some(own.then(release.and_then(|release| explain(self, &release)).filter(Explanation::is_broken)))
    }
}
