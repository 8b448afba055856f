//! What an object waits for: its [`Explanation`], continued through actors and jobs to the render pool and the registry host.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use object_actors::Snapshot;
use serde::Serialize;
use solar_api::conditions::installed;
use solar_core::naming::object::ObjectName;
use solar_core::render_task::{CachedRenderTask, RENDER_TASK};
use solar_core::reporting::condition;
use solar_core::reporting::wording::counted;
use solar_core::store::actor::{ActorKey, ActorKind};
use solar_core::store::table::IndexKey;
use solar_core::targets::TARGET;
use solar_explain::advice::{self, Advice};
use solar_explain::{Cause, Explanation, Facts, Object, escape, explain};

use super::actors::hang;
use super::parts::Parts;
use super::times::Times;
use crate::actors::render_pool::JobState;
use crate::actors::root::kinds;
use crate::messages::render_pool::JobStep;

/// The longest chain of RenderTasks that wait for each other.
const MAX_TASKS: usize = 3;
/// The name of a link that stands for an actor. The link before it in the chain is that actor's object.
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
    /// The object, if it is one.
    #[serde(skip)]
    pub object: Option<Object>,
}

impl Link {
    /// An object.
    pub fn object(
        kind: &'static str,
        name: &ObjectName,
        state: impl Into<String>,
        since: Option<Timestamp>,
    ) -> Self {
        let object = Object::new(kind, name);
        Self { what: object.to_string(), state: state.into(), since, is_shared: false, object: Some(object) }
    }

    fn actor(state: impl Into<String>, since: Option<Timestamp>) -> Self {
        Self { what: ITS_ACTOR.to_owned(), state: state.into(), since, is_shared: false, object: None }
    }

    fn shared(what: impl Into<String>, state: impl Into<String>, since: Option<Timestamp>) -> Self {
        Self { what: what.into(), state: state.into(), since, is_shared: true, object: None }
    }

    /// A registry host.
    pub fn host(parts: &Parts, host: &str) -> Self {
        let used = parts.hosts.get(host).cloned().unwrap_or_default();
        let (jobs, tasks) = (counted(used.jobs, "render job"), counted(used.tasks, "background task"));
        let state = match (used.jobs, used.tasks) {
            (0, 0) => "has no request in progress".to_owned(),
            (_, 0) => format!("is used by {jobs}"),
            (0, _) => format!("is used by {tasks}"),
            _ => format!("is used by {jobs} and {tasks}"),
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

    /// A cause, if many objects can share it.
    pub fn of_cause(cause: &Cause) -> Option<Self> {
        let object = match cause {
            Cause::Missing(object) => Some(object.clone()),
            Cause::Registry { name, .. } => Some(Object::new("Registry", name)),
            _ => None,
        };
        cause.shared().map(|(what, state)| Self { object, ..Self::shared(what, state, None) })
    }

    /// Returns whether it is an object of `kind`.
    pub fn is(&self, kind: &str) -> bool {
        self.object.as_ref().is_some_and(|object| object.kind == kind)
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
    /// The [title](Explanation::title) of the cause, by which chains are grouped.
    #[serde(skip)]
    pub title: String,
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

/// Returns the condition of a Release that names a failed workload. Such a Release can still be ready.
fn failure(conditions: &[Condition]) -> Option<Condition> {
    condition::find(conditions, installed::TYPE).filter(|it| it.reason == installed::FAILED).cloned()
}

fn list_workloads(release: &ObjectName) -> Advice {
    let command = format!("solar-controller status {}", escape::word(&format!("release/{release}")));
    Advice::new("Find the clusters on which it fails.", command, "troubleshoot#a-release-fails-on-a-cluster")
}

/// Where the state of objects and actors comes from.
pub struct Sources<'a> {
    pub facts: Facts<'a>,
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
        let kind = kinds::of_actor(key.kind).map_or(key.kind.0, |kind| kind.name);
        let object = Object::new(kind, &key.object);
        let cached = self.facts.cache.table(kind).and_then(|table| table.get(&key.object));
        let mut ends = |state| chain.links.push(Link::object(kind, &key.object, state, None));
        match (explain(self.facts, &object), key.kind) {
            (Some(explanation), _) => self.follow(&mut chain, key, explanation),
            (None, TARGET | RENDER_TASK) if cached.is_none() => ends("does not exist"),
            (None, TARGET) => {
                let since = cached.and_then(|target| solar_core::targets::since(&target.conditions()));
                chain.push(Link::object(kind, &key.object, "is ready", since));
            }
            (None, RENDER_TASK) => ends("has pushed its chart"),
            (None, _) => {
                match cached.filter(|_| kind == "Release").and_then(|it| failure(&it.conditions())) {
                    Some(failure) => {
                        let since = Some(failure.last_transition_time.0);
                        chain.push(Link::object(kind, &key.object, "has failed workloads", since));
                        match self.failing_cluster(&key.object) {
                            Some(explanation) => {
                                self.follow(&mut chain, key, explanation);
                                // Another Release may fail on that cluster, too.
                                chain.cause = failure.message;
                            }
                            None => chain.breaks(failure.message, list_workloads(&key.object)),
                        }
                    }
                    None => self.actor(&mut chain, key, kind),
                }
            }
        }
        chain
    }

    /// Returns the explanation of the first Target of `release` whose cluster reports a failure, as `trace` finds it.
    fn failing_cluster(&self, release: &ObjectName) -> Option<Explanation> {
        let bindings = self.facts.cache.release_bindings.by(&IndexKey::Release(release.clone()));
        let mut explained = bindings.filter_map(|it| explain(self.facts, &Object::new("Target", &it.target)));
        explained.find(|it| it.cause == Cause::ClusterFails)
    }

    /// Adds the objects of `explanation`, and then its cause, or what the controller does for the last of them.
    fn follow(&self, chain: &mut Chain, key: &ActorKey, explanation: Explanation) {
        let Explanation { path, cause, message, .. } = &explanation;
        let links = path
            .iter()
            .map(|step| Link::object(step.object.kind, &step.object.name, &*step.state, step.since));
        chain.links.extend(links);
        chain.is_broken = explanation.is_broken();
        chain.cause.clone_from(message);
        chain.advice = Some(advice::in_cache(self.facts.cache, &explanation));
        chain.title = explanation.title();
        let Object { kind, name } = explanation.object();
        match cause {
            Cause::Host { host, .. } => drop(chain.push(Link::host(self.parts, host))),
            Cause::Progress | Cause::Unprocessed => match self.facts.cache.render_tasks.get(name) {
                Some(task) if *kind == RENDER_TASK.0 && !task.meta.terminating => {
                    chain.links.pop();
                    self.task(chain, task, 0);
                }
                _ if path.len() == 1 => self.engine(chain, key),
                _ => self.engine(chain, &ActorKey::new(ActorKind(kind), name.clone())),
            },
            cause => chain.links.extend(Link::of_cause(cause)),
        }
    }

    /// Adds a task that makes progress, with what its job waits for.
    fn task(&self, chain: &mut Chain, task: &CachedRenderTask, depth: usize) {
        let (cache, name) = (self.facts.cache, &task.meta.name);
        let key = ActorKey::new(RENDER_TASK, name.clone());
        match (self.job)(&key) {
            Some(JobState::Running { since, doing }) => {
                let since = Some(self.times.of(since));
                chain.push(Link::object("RenderTask", name, "is being rendered and pushed", since));
                self.running_job(chain, doing);
                if doing.is_some_and(|doing| doing.at_registry) {
                    let host = &*task.coordinates.base_url;
                    let registry = task.registry.as_ref().and_then(|registry| cache.registries.get(registry));
                    let is_plain = registry.map_or(task.plain_http, |registry| registry.plain_http);
                    chain.push(Link::host(self.parts, host)).advice = Some(advice::host(host, is_plain));
                }
            }
            Some(JobState::WaitsForSlot) => {
                chain.push(Link::object("RenderTask", name, "waits for a render slot", None));
                self.full_pool(chain);
            }
            Some(JobState::WaitsForEqual(leader)) => {
                chain.push(Link::object("RenderTask", name, "waits for a chart of equal content", None));
                if let Some(leader) = cache.render_tasks.get(&leader.object).filter(|_| depth < MAX_TASKS) {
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

    /// Adds an object whose conditions report no problem to `chain`, with what its actor is doing.
    fn actor(&self, chain: &mut Chain, key: &ActorKey, kind: &'static str) {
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
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use serde_json::{Value, json};
    use solar_api as api;
    use solar_api::conditions::{bootstrap_ready, releases_rendered};
    use solar_core::package_revision::{CachedPackageRevision, PACKAGE, PACKAGE_REVISION};
    use solar_core::registry::{CachedRegistry, REGISTRY};
    use solar_core::relations::protection::REGISTRY_PROTECTION;
    use solar_core::release_binding::{CachedReleaseBinding, RELEASE_BINDING};
    use solar_core::render_artifact::CachedRenderArtifact;
    use solar_core::store::cache::Cache;
    use solar_core::targets::CachedTarget;
    use tokio::time::Instant;

    use super::*;
    use crate::debug::parts::{HostUse, Used};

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
            "status": { "observedGeneration": 0, "conditions": conditions.collect::<Vec<_>>() },
        })
    }

    fn target(reason: &str, awaited: &str) -> CachedTarget {
        let status = if reason == "Ready" { "True" } else { "False" };
        let spec = json!({ "renderRegistryRef": { "name": "charts", "namespace": "infra" } });
        let mut target = object("Target", "edge", spec, &[("Ready", status, reason, "")]);
        if let Some((kind, name)) = awaited.split_once(' ') {
            target["status"]["cause"] =
                json!({ "type": "Object", "kind": kind, "namespace": "fleet", "name": name });
        }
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
            facts: Facts { cache, is_missing: &|_| true, unwritten: &BTreeMap::new() },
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
            cache.insert(target(releases_rendered::PENDING, "RenderTask task"));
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
        let (artifact, host) = ("RenderArtifact fleet/render-art-1", "registry host r.example.com");
        for (conditions, expected, is_broken) in [
            (vec![pushed, cleanup(unsupported)], [artifact, host], true),
            (vec![pushed], [artifact, host], false),
        ] {
            let mut cache = Cache::default();
            cache.insert(target(releases_rendered::PENDING, "RenderArtifact render-art-1"));
            let spec = json!({
                "baseURL": "r.example.com", "repository": "web", "tag": "v1", "renderTaskRef": "task",
            });
            let mut artifact = object("RenderArtifact", "render-art-1", spec, &conditions);
            artifact["metadata"]["deletionTimestamp"] = SINCE.into();
            let artifact: api::RenderArtifact = serde_json::from_value(artifact).unwrap();
            cache.insert(CachedRenderArtifact::from(&artifact));
            let (links, chain) = follow(&cache, None, Some(waits.clone()));
            assert_eq!((links, chain.is_broken), (strings(&expected), is_broken), "{conditions:?}");
            assert!(!chain.cause.is_empty());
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
            facts: Facts { cache: &cache, is_missing: &|_| true, unwritten: &BTreeMap::new() },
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
                    facts: Facts { cache: &cache, is_missing: &|_| true, unwritten: &BTreeMap::new() },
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
            cache.insert(target(bootstrap_ready::RENDERING, ""));
            let (links, chain) = follow(&cache, None, Some(snapshot.clone()));
            assert_eq!(
                (links.as_slice(), chain.is_broken),
                (&strings(expected)[..], is_broken),
                "{snapshot:?}"
            );
        }
    }
}
