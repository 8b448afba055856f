//! What an object waits for, followed to the end: from a Target to its RenderTask, the render pool and the registry host.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use object_actors::Snapshot;
use serde::Serialize;
use solar_api::conditions::{
    bootstrap_ready, deletion_blocked, oci_cleanup, ready, registry_resolved, releases_rendered,
    render_task as task_reason, summary,
};
use solar_core::actor::ActorKey;
use solar_core::cache::Cache;
use solar_core::condition;
use solar_core::object::ObjectName;
use solar_core::render_artifact::RENDER_ARTIFACT;
use solar_core::render_task::{self, CachedRenderTask, RENDER_TASK};
use solar_core::summary::has_problem;
use solar_core::table::IndexKey;
use solar_core::target::{CachedTarget, TARGET, awaited_artifact, concerns_task};

use super::actors::hang;
use super::advice::{self, Advice};
use super::blockers::Reference;
use super::parts::Parts;
use super::times::Times;
use crate::actors::kinds;
use crate::actors::observed::JobState;
use crate::messages::render_pool::JobStep;

/// The longest chain of RenderTasks that wait for each other.
const MAX_TASKS: usize = 3;
/// The actor of the object before it in a chain.
pub const ITS_ACTOR: &str = "its actor";
/// A reconcile of this length is worth mentioning.
const SLOW: std::time::Duration = std::time::Duration::from_secs(5);

/// One element of a chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Link {
    /// An object, such as `Target fleet/edge-1`, or a shared part, such as `render pool`.
    pub what: String,
    /// Its state, as a predicate such as "is not ready".
    pub state: String,
    /// Since when it has been in this state, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// Whether many objects may wait for it.
    #[serde(skip)]
    pub is_shared: bool,
}

impl Link {
    /// An object.
    pub fn object(kind: &str, name: &ObjectName, state: impl Into<String>, since: Option<Timestamp>) -> Self {
        Self { what: format!("{kind} {name}"), state: state.into(), since, is_shared: false }
    }

    fn actor(state: impl Into<String>, since: Option<Timestamp>) -> Self {
        Self { what: ITS_ACTOR.to_owned(), state: state.into(), since, is_shared: false }
    }

    fn shared(what: impl Into<String>, state: impl Into<String>, since: Option<Timestamp>) -> Self {
        Self { what: what.into(), state: state.into(), since, is_shared: true }
    }

    /// A registry host.
    pub fn host(parts: &Parts, host: &str) -> Self {
        let used = parts.hosts.get(host).cloned().unwrap_or_default();
        let state = match (used.jobs, used.tasks) {
            (0, 0) => "has no request in progress".to_owned(),
            (jobs, tasks) => {
                format!("is used by {}", counted(&[(jobs, "render job"), (tasks, "background task")]))
            }
        };
        Self::shared(format!("registry host {host}"), state, used.since)
    }

    /// The render pool without a free slot.
    pub fn full_pool(parts: &Parts) -> Self {
        let renders = &parts.renders;
        let state = format!("{} slots are in use, and {} jobs wait", renders.slots, renders.queued);
        Self::shared("render pool", state, None)
    }

    /// The limit of concurrent reconciles.
    pub fn limit(parts: &Parts, since: Option<Timestamp>) -> Self {
        let (slots, waiting) = (parts.reconciles.slots, parts.reconciles.limited);
        let state = format!("{slots} reconciles are in progress, and {waiting} actors wait for their turn");
        Self::shared("limit of reconciles", state, since)
    }

    /// A Secret, given as `NAMESPACE/NAME`, whose credentials do not work.
    fn secret(secret: &str) -> Self {
        Self::shared(format!("Secret {secret}"), "does not work for this registry", None)
    }

    /// A ReferenceGrant that is missing in the namespace `to`.
    pub fn grant(from: &str, to: &str) -> Self {
        let state = format!("is missing for references from {from}");
        Self::shared(format!("ReferenceGrant in namespace {to}"), state, None)
    }

    /// A missing object.
    pub fn missing(kind: &str, name: &ObjectName) -> Self {
        Self::shared(format!("{kind} {name}"), "does not exist", None)
    }
}

/// What an object waits for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Chain {
    /// The object itself, then each thing that the one before waits for.
    pub links: Vec<Link>,
    /// Whether something failed. Otherwise the object makes progress, or waits for its turn.
    pub is_broken: bool,
    /// The cause in one sentence. Empty if nothing is wrong.
    pub cause: String,
    /// What to do.
    pub advice: Option<Advice>,
}

impl Chain {
    fn push(&mut self, link: Link) -> &mut Self {
        self.links.push(link);
        self
    }

    fn breaks(&mut self, cause: impl Into<String>, advice: Advice) {
        self.is_broken = true;
        self.cause = cause.into();
        self.advice = Some(advice);
    }
}

/// Where the state of objects and actors comes from.
pub struct Sources<'a> {
    pub cache: &'a Cache,
    pub parts: &'a Parts,
    pub times: Times,
    /// Returns the snapshot of an actor that is not passivated.
    pub actor: &'a dyn Fn(&ActorKey) -> Option<Snapshot>,
    /// Returns the state of a render job.
    pub job: &'a dyn Fn(&ActorKey) -> Option<JobState>,
}

impl Sources<'_> {
    /// Returns what the object of `key` waits for.
    pub fn chain(&self, key: &ActorKey) -> Chain {
        let mut chain = Chain::default();
        match key.kind {
            TARGET => match self.cache.targets.get(&key.object) {
                Some(target) => self.target(&mut chain, key, target),
                None => drop(chain.push(Link::object("Target", &key.object, "does not exist", None))),
            },
            RENDER_TASK => match self.cache.render_tasks.get(&key.object) {
                Some(task) => self.task(&mut chain, task, 0),
                None => drop(chain.push(Link::object("RenderTask", &key.object, "does not exist", None))),
            },
            _ => self.object(&mut chain, key),
        }
        chain
    }

    fn target(&self, chain: &mut Chain, key: &ActorKey, target: &CachedTarget) {
        let conditions = target.status.get().conditions;
        let name = &target.meta.name;
        let Some(ready) = condition::find(&conditions, ready::TYPE) else {
            chain.push(Link::object("Target", name, "has no status yet", None));
            return self.engine(chain, key);
        };
        let since = solar_core::target::since(&conditions);
        if ready.status == "True" {
            chain.push(Link::object("Target", name, "is ready", since));
            return;
        }
        chain.push(Link::object("Target", name, format!("is not ready: {}", ready.reason), since));
        if let Some(artifact) = awaited_artifact(&ready.message) {
            chain.cause.clone_from(&ready.message);
            return self.object(chain, &ActorKey::new(RENDER_ARTIFACT, name.sibling(artifact)));
        }
        match ready.reason.as_str() {
            ready::SUSPENDED | releases_rendered::NO_RELEASE_BINDINGS => {
                chain.cause.clone_from(&ready.message);
            }
            registry_resolved::NOT_FOUND
            | registry_resolved::NOT_GRANTED
            | registry_resolved::NOT_WATCHED
            | registry_resolved::INVALID_HOSTNAME
            | registry_resolved::MISSING_SOLAR_SECRET_REF => {
                chain.push(registry_link(&ready.reason, name, &target.registry));
                chain.breaks(&ready.message, advice::registry(&ready.reason, &target.registry));
            }
            releases_rendered::RELEASE_FAILED
            | releases_rendered::PENDING
            | bootstrap_ready::FAILED
            | bootstrap_ready::RENDERING
            | bootstrap_ready::WAITING => match self.unfinished_task(name, &ready.message) {
                Some(task) => self.task(chain, task, 0),
                None if !ready::HARMLESS.contains(&ready.reason.as_str()) => {
                    chain.breaks(&ready.message, advice::conditions("Target", name));
                }
                None => {
                    chain.cause.clone_from(&ready.message);
                    chain.advice = Some(advice::conditions("Target", name));
                    self.engine(chain, key);
                }
            },
            reason => {
                let missing =
                    self.missing(name).filter(|_| reason == releases_rendered::MISSING_DEPENDENCIES);
                chain.links.extend(missing);
                chain.breaks(&ready.message, advice::conditions("Target", name));
            }
        }
    }

    /// Returns the first missing object that a release of the Target needs.
    fn missing(&self, target: &ObjectName) -> Option<Link> {
        let bindings = self.cache.release_bindings.by(&IndexKey::Target(target.clone()));
        let mut missing = bindings.filter_map(|binding| {
            let Some(release) = self.cache.releases.get(&binding.release) else {
                return Some(("Release", &binding.release));
            };
            let version = &release.component_version;
            self.cache.component_versions.get(version).is_none().then_some(("ComponentVersion", version))
        });
        let (kind, name) = missing.next()?;
        Some(Link::missing(kind, name))
    }

    /// Returns the task that keeps a Target with this message from being ready: a failed one, else the oldest.
    fn unfinished_task(&self, target: &ObjectName, message: &str) -> Option<&CachedRenderTask> {
        let tasks = self
            .cache
            .render_tasks
            .by(&IndexKey::Owner(target.clone()))
            .map(|task| (task, task.status.get()));
        let unfinished = tasks.filter(|(task, status)| {
            let failure = render_task::failure(&status.conditions).map(|failure| &*failure.message);
            !condition::is_true(&status.conditions, task_reason::JOB_SUCCEEDED)
                && concerns_task(message, &task.meta.name.name, failure)
        });
        let rank = |conditions: &[_]| {
            let failure = render_task::failure(conditions);
            let since = failure.or(conditions.first()).map(|condition| condition.last_transition_time.0);
            (failure.is_none(), since.unwrap_or(Timestamp::MAX))
        };
        unfinished.min_by_key(|(_, status)| rank(&status.conditions)).map(|(task, _)| &**task)
    }

    fn task(&self, chain: &mut Chain, task: &CachedRenderTask, depth: usize) {
        let key = ActorKey::new(RENDER_TASK, task.meta.name.clone());
        let name = &task.meta.name;
        let conditions = task.status.get().conditions;
        let host = &*task.coordinates.base_url;
        if let Some(failure) = render_task::failure(&conditions) {
            let since = Some(failure.last_transition_time.0);
            chain.push(Link::object("RenderTask", name, "failed", since));
            match blamed_secret(&failure.message) {
                _ if failure.reason == task_reason::TAG_TAKEN => {
                    chain.breaks(&failure.message, advice::task(name));
                }
                Some(secret) => {
                    chain.push(Link::secret(secret)).breaks(&failure.message, advice::secret(secret));
                }
                // Errors of a registry name the host, as in `HEAD manifest at HOST/REPOSITORY`.
                None if failure.message.contains(&format!(" at {host}/")) => {
                    chain
                        .push(Link::host(self.parts, host))
                        .breaks(&failure.message, advice::host(&self.address(task)));
                }
                None => chain.breaks(&failure.message, advice::task(name)),
            }
            return;
        }
        if condition::is_true(&conditions, task_reason::JOB_SUCCEEDED) {
            chain.push(Link::object("RenderTask", name, "has pushed its chart", None));
            return;
        }
        chain.advice = Some(advice::task(name));
        match (self.job)(&key) {
            Some(JobState::Running { since, doing }) => {
                let since = Some(self.times.of(since));
                chain.push(Link::object("RenderTask", name, "is being rendered and pushed", since));
                self.running_job(chain, doing);
                if doing.is_some_and(|doing| doing.at_registry) {
                    chain.push(Link::host(self.parts, host)).advice = Some(advice::host(&self.address(task)));
                }
            }
            Some(JobState::WaitsForSlot) => {
                chain.push(Link::object("RenderTask", name, "waits for a render slot", None));
                self.full_pool(chain);
            }
            Some(JobState::WaitsForEqual(leader)) => {
                chain.push(Link::object("RenderTask", name, "waits for a chart of equal content", None));
                if let Some(leader) =
                    self.cache.render_tasks.get(&leader.object).filter(|_| depth < MAX_TASKS)
                {
                    self.task(chain, leader, depth + 1);
                }
            }
            None => {
                chain.push(Link::object("RenderTask", name, "is not submitted to the render pool", None));
                self.engine(chain, &key);
            }
        }
    }

    /// Adds the render pool, and what it does for the object before it.
    fn running_job(&self, chain: &mut Chain, doing: Option<JobStep>) {
        let step = doing.map_or("runs", |doing| doing.what);
        let since = doing.map(|doing| self.times.of(doing.since));
        chain.push(Link::shared("render pool", format!("its job {step}"), since));
    }

    /// Adds the render pool, and the host that most of its jobs wait for.
    fn full_pool(&self, chain: &mut Chain) {
        let renders = &self.parts.renders;
        chain.push(Link::full_pool(self.parts)).advice = Some(advice::render_pool());
        let busiest = self.parts.hosts.iter().max_by_key(|(_, used)| used.jobs);
        if let Some((host, _)) = busiest.filter(|(_, used)| 2 * used.jobs > renders.slots.used) {
            chain.push(Link::host(self.parts, host));
        }
    }

    /// Adds what the actor of an object waits for, if its job or its state says so.
    fn engine(&self, chain: &mut Chain, key: &ActorKey) {
        match (self.job)(key) {
            Some(JobState::Running { doing, .. }) => self.running_job(chain, doing),
            Some(JobState::WaitsForSlot) => self.full_pool(chain),
            Some(JobState::WaitsForEqual(_)) | None => {}
        }
        let Some(snapshot) = (self.actor)(key) else { return };
        let since = Some(self.times.of(snapshot.since));
        if let Some((what, began)) = hang(&self.times, &snapshot) {
            let state = format!("hangs: it has not finished {what}");
            chain.push(Link::actor(state, Some(self.times.of(began))));
            return chain.breaks(format!("The actor has not finished {what}"), advice::hang());
        }
        match snapshot.state {
            "background" => {
                let host = snapshot.resource.as_deref().unwrap_or_default();
                chain.push(Link::host(self.parts, host));
            }
            "queued" => drop(chain.push(Link::limit(self.parts, since))),
            "running" if self.times.age(snapshot.since) > SLOW => {
                chain.push(Link::actor("is reconciling", since));
            }
            _ => {}
        }
        if let Some(error) = snapshot.last_error.filter(|_| snapshot.failures > 0) {
            chain.push(Link::actor("failed and tries again", since));
            chain.breaks(&*error, advice::object(key.kind.0, &key.object));
        }
    }

    /// An object of any other kind. Its conditions say what is wrong.
    fn object(&self, chain: &mut Chain, key: &ActorKey) {
        let name = &key.object;
        let kind = kinds::of_actor(key.kind);
        let object = kind.and_then(|kind| (kind.table)(self.cache).get(name));
        let Some((kind, object)) = kind.zip(object) else {
            return self.actor(chain, key, key.kind.0);
        };
        let conditions = object.conditions();
        if let Some(failure) = condition::find(&conditions, oci_cleanup::TYPE) {
            return self.failed_cleanup(chain, name, failure);
        }
        let blocked = condition::find(&conditions, deletion_blocked::TYPE).filter(|it| it.status == "True");
        let unready = condition::find(&conditions, summary::READY).filter(|it| it.status != "True");
        let Some(found) = blocked.or(unready) else { return self.actor(chain, key, kind.name) };
        let since = Some(found.last_transition_time.0);
        if blocked.is_some() {
            chain.push(Link::object(kind.name, name, "cannot be deleted", since));
            return chain.breaks(&found.message, advice::deletion(kind.name, name));
        }
        chain.push(Link::object(kind.name, name, format!("is not ready: {}", found.reason), since));
        let keys = object.index();
        let mut references = keys.iter().filter_map(|key| Reference::of(self.cache, key));
        chain.links.extend(references.find_map(|it| it.lacks(self.cache, kind.name, &name.namespace)));
        chain.breaks(&found.message, advice::conditions(kind.name, name));
        chain.is_broken = has_problem(&conditions);
        if !chain.is_broken {
            self.engine(chain, key);
        }
    }

    /// A RenderArtifact whose tag cannot be deleted. All tags of a registry usually have the same problem.
    fn failed_cleanup(&self, chain: &mut Chain, name: &ObjectName, failure: &Condition) {
        let since = Some(failure.last_transition_time.0);
        chain.push(Link::object(RENDER_ARTIFACT.0, name, "cannot delete its tag", since));
        let artifact = self.cache.render_artifacts.get(name);
        let host = artifact.map_or("", |artifact| &*artifact.coordinates.base_url);
        match blamed_secret(&failure.message) {
            Some(secret) => {
                chain.push(Link::secret(secret)).breaks(&failure.message, advice::secret(secret));
            }
            None => chain.push(Link::host(self.parts, host)).breaks(&failure.message, advice::cleanup(name)),
        }
    }

    /// An object whose conditions report no problem.
    fn actor(&self, chain: &mut Chain, key: &ActorKey, kind: &str) {
        let since = (self.actor)(key).map(|snapshot| self.times.of(snapshot.since));
        let state = (self.actor)(key).map_or("has nothing to do", |snapshot| match snapshot.state {
            "background" => "waits for a registry",
            "queued" => "waits to reconcile",
            "running" => "reconciles",
            _ if (self.job)(key).is_some() => "waits for its job",
            _ => "is idle",
        });
        chain.push(Link::object(kind, &key.object, state, since));
        self.engine(chain, key);
    }

    /// Returns the address of the registry API that a task uses.
    fn address(&self, task: &CachedRenderTask) -> String {
        let registry = task.registry.as_ref().and_then(|registry| self.cache.registries.get(registry));
        let is_plain = registry.map_or(task.plain_http, |registry| registry.plain_http);
        format!("{}://{}/v2/", if is_plain { "http" } else { "https" }, task.coordinates.base_url)
    }
}

/// Returns namespace and name of the Secret that an error about credentials names.
fn blamed_secret(error: &str) -> Option<&str> {
    let mut words = error.split([' ', ':', ',']);
    words.find(|word| *word == "Secret");
    words.next().filter(|name| name.contains('/'))
}

/// Lists the numbers that are not zero, such as "1 render job and 3 background tasks".
fn counted(numbers: &[(usize, &str)]) -> String {
    let present = numbers.iter().filter(|(number, _)| *number > 0);
    let texts =
        present.map(|(number, what)| format!("{number} {what}{}", if *number == 1 { "" } else { "s" }));
    texts.collect::<Vec<_>>().join(" and ")
}

/// Returns the missing object behind a condition `RegistryResolved` that is not True.
fn registry_link(reason: &str, target: &ObjectName, registry: &ObjectName) -> Link {
    if reason == registry_resolved::NOT_GRANTED {
        return Link::grant(&target.namespace, &registry.namespace);
    }
    let state = match reason {
        registry_resolved::NOT_FOUND => "does not exist",
        registry_resolved::NOT_WATCHED => "is in a namespace that is not watched",
        registry_resolved::INVALID_HOSTNAME => "has an invalid hostname",
        _ => "names no Secret for pushing",
    };
    Link::shared(format!("Registry {registry}"), state, None)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use serde_json::{Value, json};
    use solar_api as api;
    use solar_core::package_revision::{CachedPackageRevision, PACKAGE, PACKAGE_REVISION};
    use solar_core::protection::REGISTRY_PROTECTION;
    use solar_core::registry::{CachedRegistry, REGISTRY};
    use solar_core::release::CachedRelease;
    use solar_core::release_binding::{CachedReleaseBinding, RELEASE_BINDING};
    use solar_core::render_artifact::CachedRenderArtifact;
    use tokio::time::Instant;

    use super::*;
    use crate::telemetry::debug::parts::{HostUse, Used};

    const SINCE: &str = "2026-01-01T12:00:00Z";

    fn object(kind: &str, name: &str, spec: Value, conditions: &[(&str, &str, &str, &str)]) -> Value {
        let conditions = conditions.iter().map(|(type_, status, reason, message)| {
            json!({
                "type": type_, "status": status, "reason": reason, "message": message, "lastTransitionTime": SINCE,
            })
        });
        json!({
            "apiVersion": "solar.opendefense.cloud/v1alpha1",
            "kind": kind,
            "metadata": { "namespace": "fleet", "name": name, "uid": name },
            "spec": spec,
            "status": { "conditions": conditions.collect::<Vec<_>>() },
        })
    }

    fn target(reason: &str, message: &str) -> CachedTarget {
        let status = if reason == "Ready" { "True" } else { "False" };
        let spec = json!({ "renderRegistryRef": { "name": "charts", "namespace": "infra" } });
        let target = object("Target", "edge", spec, &[("Ready", status, reason, message)]);
        CachedTarget::from(&serde_json::from_value::<api::Target>(target).unwrap())
    }

    fn task(name: &str, conditions: &[(&str, &str, &str, &str)]) -> CachedRenderTask {
        let spec = json!({
            "type": "release", "ownerKind": "Target", "ownerNamespace": "fleet", "ownerName": "edge",
            "baseURL": "r.example.com", "repository": "web", "tag": name,
        });
        let task = object("RenderTask", name, spec, conditions);
        CachedRenderTask::from(&serde_json::from_value::<api::RenderTask>(task).unwrap())
    }

    /// The links of the Target's chain, without "Target fleet/edge".
    fn follow(cache: &Cache, job: Option<JobState>, actor: Option<Snapshot>) -> (Vec<String>, Chain) {
        let mut parts = Parts::default();
        parts.renders.slots = Used { used: 20, limit: 20 };
        parts.renders.queued = 9;
        parts.hosts =
            BTreeMap::from([("r.example.com".to_owned(), HostUse { jobs: 18, ..HostUse::default() })]);
        let sources = Sources {
            cache,
            parts: &parts,
            times: Times { wall: SINCE.parse().unwrap(), now: Instant::now() },
            actor: &|_| actor.clone(),
            job: &|key| job.clone().filter(|_| *key.object.name == *"task"),
        };
        let chain = sources.chain(&ActorKey::new(TARGET, ObjectName::new("fleet", "edge")));
        (chain.links[1..].iter().map(|link| link.what.clone()).collect(), chain)
    }

    #[test]
    fn a_target_is_followed_to_the_registry_host() {
        let doing =
            |at_registry| Some(JobStep { what: "pushes the chart", at_registry, since: Instant::now() });
        let running = |at_registry| JobState::Running { since: Instant::now(), doing: doing(at_registry) };
        let leader = ActorKey::new(RENDER_TASK, ObjectName::new("fleet", "leader"));
        for (job, expected) in [
            (running(true), &["RenderTask fleet/task", "render pool", "registry host r.example.com"][..]),
            (running(false), &["RenderTask fleet/task", "render pool"]),
            // The pool is full because of this host.
            (
                JobState::WaitsForSlot,
                &["RenderTask fleet/task", "render pool", "registry host r.example.com"],
            ),
            (JobState::WaitsForEqual(leader), &["RenderTask fleet/task", "RenderTask fleet/leader"]),
        ] {
            let mut cache = Cache::default();
            let message = "Waits for release charts, among them RenderTask task of Release fleet/web";
            cache.insert(target(releases_rendered::PENDING, message));
            cache.insert(task("task", &[]));
            // The user has corrected the values of this one.
            cache.insert(task("outdated", &[("JobFailed", "True", "JobFailed", "spec.values has no key a")]));
            let mut leader = task("leader", &[]);
            leader.owner = ObjectName::new("fleet", "another");
            cache.insert(leader);
            let (links, chain) = follow(&cache, Some(job.clone()), None);
            assert_eq!(links, expected, "{job:?}");
            assert!(!chain.is_broken, "{job:?}");
        }
    }

    #[test]
    fn a_target_is_followed_to_the_registry_that_does_not_delete_an_old_tag() {
        let cleanup = |message| ("OCICleanup", "False", "DeleteFailed", message);
        let pushed = ("Ready", "True", "Pushed", "");
        let waits = times("background", Some("r.example.com"));
        let unsupported = "registry does not support deletion (405)";
        let refused =
            "registry refuses the deletion: delete at r.example.com/web: 401: check Secret infra/push";
        let (artifact, host) = ("RenderArtifact fleet/render-art-1", "registry host r.example.com");
        for (conditions, expected, is_broken) in [
            (vec![pushed, cleanup(unsupported)], [artifact, host], true),
            (vec![pushed, cleanup(refused)], [artifact, "Secret infra/push"], true),
            (vec![pushed], [artifact, host], false),
        ] {
            let message =
                "Waits for RenderArtifact render-art-1 to be cleaned up: the old tag is being deleted";
            let mut cache = Cache::default();
            cache.insert(target(releases_rendered::PENDING, message));
            let spec = json!({
                "baseURL": "r.example.com", "repository": "web", "tag": "v1", "renderTaskRef": "task",
            });
            let artifact = object("RenderArtifact", "render-art-1", spec, &conditions);
            let artifact: api::RenderArtifact = serde_json::from_value(artifact).unwrap();
            cache.insert(CachedRenderArtifact::from(&artifact));
            let (links, chain) = follow(&cache, None, Some(waits.clone()));
            assert_eq!((links, chain.is_broken), (strings(&expected), is_broken), "{conditions:?}");
            assert!(!chain.cause.is_empty());
        }
    }

    #[test]
    fn a_failed_task_is_the_cause_before_a_running_one() {
        let failed = |message| [("JobFailed", "True", "JobFailed", message)];
        let host = "registry host r.example.com";
        for (message, expected) in [
            ("push at r.example.com/web: connection refused", &["RenderTask fleet/failed", host][..]),
            ("spec.values has no key a", &["RenderTask fleet/failed"]),
            (
                "Secret infra/push: it has no entry for r.example.com",
                &["RenderTask fleet/failed", "Secret infra/push"],
            ),
            (
                "push at r.example.com/web: the registry answered 401: check Secret infra/push",
                &["RenderTask fleet/failed", "Secret infra/push"],
            ),
        ] {
            let mut cache = Cache::default();
            let failure = format!("Release fleet/web: {message}");
            cache.insert(target(releases_rendered::RELEASE_FAILED, &failure));
            cache.insert(task("a-running", &[]));
            cache.insert(task("done", &[("JobSucceeded", "True", "JobSucceeded", "")]));
            cache.insert(task("failed", &failed(message)));
            let (links, chain) = follow(&cache, None, None);
            assert_eq!(links, expected);
            assert_eq!((chain.is_broken, chain.cause.as_str()), (true, message));
        }
    }

    #[test]
    fn missing_objects_and_grants_are_named() {
        let missing = releases_rendered::MISSING_DEPENDENCIES;
        for (reason, expected) in [
            ("Ready", &[][..]),
            ("Suspended", &[]),
            ("NotFound", &["Registry infra/charts"]),
            ("NotGranted", &["ReferenceGrant in namespace infra"]),
            ("NameCollision", &[]),
            (missing, &["ComponentVersion fleet/web-1"]),
        ] {
            let mut cache = Cache::default();
            cache.insert(target(reason, "the message"));
            let bound = json!({ "targetRef": { "name": "edge" }, "releaseRef": { "name": "web" } });
            let bound: api::ReleaseBinding =
                serde_json::from_value(object("ReleaseBinding", "web", bound, &[])).unwrap();
            cache.insert(CachedReleaseBinding::from(&bound));
            let release = json!({ "componentVersionRef": { "name": "web-1" } });
            let release: api::Release =
                serde_json::from_value(object("Release", "web", release, &[])).unwrap();
            cache.insert(CachedRelease::from(&release));
            let (links, chain) = follow(&cache, None, None);
            assert_eq!(links, expected, "{reason}");
            assert_eq!(chain.is_broken, !["Ready", "Suspended"].contains(&reason), "{reason}");
        }
    }

    #[test]
    fn other_objects_show_their_conditions_and_what_is_missing() {
        let mut cache = Cache::default();
        let bound = json!({ "targetRef": { "name": "edge" }, "releaseRef": { "name": "web" } });
        let unready = [("Ready", "False", "NotFound", "the message")];
        let bound = object("ReleaseBinding", "bound", bound, &unready);
        cache.insert(CachedReleaseBinding::from(
            &serde_json::from_value::<api::ReleaseBinding>(bound).unwrap(),
        ));
        cache.insert(target("Ready", ""));
        let registry = |name, conditions: &[_]| {
            let registry = object("Registry", name, json!({ "hostname": "r.example.com" }), conditions);
            CachedRegistry::from(&serde_json::from_value::<api::Registry>(registry).unwrap())
        };
        cache.insert(registry("refused", &[("Ready", "False", "LoginFailed", "the message")]));
        let used = ("DeletionBlocked", "True", "InUse", "the message");
        cache.insert(registry("used", &[("Ready", "True", "Ready", ""), used]));
        cache.insert(registry("new", &[("Ready", "Unknown", "Other", "the message")]));
        cache.insert(registry("fine", &[("Ready", "True", "Ready", "")]));
        let sources = Sources {
            cache: &cache,
            parts: &Parts::default(),
            times: Times { wall: SINCE.parse().unwrap(), now: Instant::now() },
            actor: &|_| None,
            job: &|_| None,
        };
        for (actor, name, expected, is_broken) in [
            (
                RELEASE_BINDING,
                "bound",
                &["ReleaseBinding fleet/bound is not ready: NotFound", "Release fleet/web does not exist"][..],
                true,
            ),
            (REGISTRY, "refused", &["Registry fleet/refused is not ready: LoginFailed"], true),
            (REGISTRY_PROTECTION, "used", &["Registry fleet/used cannot be deleted"], true),
            (REGISTRY, "new", &["Registry fleet/new is not ready: Other"], false),
            (REGISTRY, "fine", &["Registry fleet/fine has nothing to do"], false),
            (PACKAGE, "shop/web", &["Package fleet/shop/web has nothing to do"], false),
        ] {
            let chain = sources.chain(&ActorKey::new(actor, ObjectName::new("fleet", name)));
            let links = chain.links.iter().map(|link| format!("{} {}", link.what, link.state));
            assert_eq!((links.collect::<Vec<_>>(), chain.is_broken), (strings(expected), is_broken));
            assert!(!is_broken || chain.cause == "the message", "{name}");
        }
    }

    #[test]
    fn a_package_revision_is_followed_to_its_job() {
        let spec = json!({ "packageName": "web", "repository": "shop", "workspaceName": "v1" });
        let key = ActorKey::new(PACKAGE_REVISION, ObjectName::new("fleet", "web"));
        let pool = "render pool 0 (no limit) slots are in use, and 0 jobs wait";
        for (ready, first) in [
            (("Ready", "True", "Ready", ""), "PackageRevision fleet/web waits for its job"),
            (("Ready", "False", "Pending", ""), "PackageRevision fleet/web is not ready: Pending"),
        ] {
            for (job, second) in [
                (JobState::Running { since: Instant::now(), doing: None }, "render pool its job runs"),
                (JobState::WaitsForSlot, pool),
            ] {
                let mut revision = object("PackageRevision", "web", spec.clone(), &[ready]);
                revision["apiVersion"] = "porch.kpt.dev/v1alpha2".into();
                let revision: api::PackageRevision = serde_json::from_value(revision).unwrap();
                let mut cache = Cache::default();
                cache.insert(CachedPackageRevision::from(&revision));
                let sources = Sources {
                    cache: &cache,
                    parts: &Parts::default(),
                    times: Times { wall: SINCE.parse().unwrap(), now: Instant::now() },
                    actor: &|_| Some(times("idle", None)),
                    job: &|_| Some(job.clone()),
                };
                let links = sources.chain(&key).links;
                let links = links.iter().map(|link| format!("{} {}", link.what, link.state));
                assert_eq!(links.collect::<Vec<_>>(), [first, second]);
            }
        }
    }

    fn strings(texts: &[&str]) -> Vec<String> {
        texts.iter().map(ToString::to_string).collect()
    }

    fn times(state: &'static str, resource: Option<&str>) -> Snapshot {
        Snapshot { state, resource: resource.map(Into::into), ..Snapshot::default() }
    }

    #[test]
    fn without_a_task_the_actor_tells_what_it_waits_for() {
        let old = Instant::now();
        let hangs = Snapshot {
            handling: old.checked_sub(Duration::from_secs(9)).map(|since| ("a notification", since)),
            ..times("running", None)
        };
        let fails = Snapshot { failures: 4, last_error: Some("503".into()), ..times("idle", None) };
        for (snapshot, expected, is_broken) in [
            (times("background", Some("r.example.com")), &["registry host r.example.com"][..], false),
            (times("queued", None), &["limit of reconciles"], false),
            (times("idle", None), &[], false),
            (hangs, &["its actor"], true),
            (fails, &["its actor"], true),
        ] {
            let mut cache = Cache::default();
            cache.insert(target(bootstrap_ready::RENDERING, "The next bootstrap chart is being prepared"));
            let (links, chain) = follow(&cache, None, Some(snapshot.clone()));
            assert_eq!(
                (links.as_slice(), chain.is_broken),
                (&strings(expected)[..], is_broken),
                "{snapshot:?}"
            );
        }
    }
}
