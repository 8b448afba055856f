//! A small cluster and registry that execute plans. They check invariants with every step.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, OwnerReference, Time};
use kube::Resource;
use solar_api as api;
use solar_api::names::{REGISTRY_REF_FINALIZER, RENDER_REQUEST_ANNOTATION, TARGET_FINALIZER};
use solar_core::access::host;
use solar_core::charts::coordinates::Coordinates;
use solar_core::charts::{content, layout};
use solar_core::component_version::CachedComponentVersion;
use solar_core::naming::hash::{PayloadHash, sha256_hex};
use solar_core::naming::names;
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::reference_grant::CachedGrant;
use solar_core::registry::CachedRegistry;
use solar_core::registry_binding::CachedRegistryBinding;
use solar_core::release::CachedRelease;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::render_artifact::{CachedRenderArtifact, repointed};
use solar_core::render_binding::{CachedRenderBinding, Replaced};
use solar_core::render_task::CachedRenderTask;
use solar_core::store::cache::{Cache, HasTable};
use solar_core::targets::{
    BindAnswer, BindRequest, CachedTarget, Known, NewBootstrapTask, NewReleaseTask, TargetMemory,
    TargetOptions, TargetPlan, TargetStep, bootstrap_task, decide, postponable, release_task,
};

use crate::support::{self, at};

type Objects<T> = BTreeMap<ObjectName, T>;

#[derive(Clone)]
pub struct Model {
    pub targets: Objects<api::Target>,
    pub releases: Objects<api::Release>,
    pub release_bindings: Objects<api::ReleaseBinding>,
    pub versions: Objects<api::ComponentVersion>,
    pub registries: Objects<api::Registry>,
    pub registry_bindings: Objects<api::RegistryBinding>,
    pub grants: Objects<api::ReferenceGrant>,
    pub tasks: Objects<api::RenderTask>,
    pub artifacts: Objects<api::RenderArtifact>,
    pub bindings: Objects<api::RenderBinding>,
    /// Digests by tag.
    pub tags: BTreeMap<Coordinates, String>,
    pub memory: Objects<TargetMemory>,
    pub options: TargetOptions,
    pub seconds: i64,
    pub events: Vec<String>,
    /// Whether a status that only shows progress is written last.
    pub postpones: bool,
    /// Names of Releases and Targets whose tasks fail, with the message.
    pub failing: BTreeMap<String, String>,
    /// Names of artifacts that are being cleaned up.
    pub terminating: BTreeSet<String>,
    /// The input of each bootstrap version, as long as anything of that version exists.
    given: BTreeMap<(ObjectName, i64), PayloadHash>,
    serial: u64,
    pub status_writes: usize,
    /// The state that the watches show while they lag: tasks, artifacts and bindings.
    shown: Option<Box<Shown>>,
}

type Shown = (Objects<api::RenderTask>, Objects<api::RenderArtifact>, Objects<api::RenderBinding>);

impl Default for Model {
    fn default() -> Self {
        Self {
            targets: Objects::new(),
            releases: Objects::new(),
            release_bindings: Objects::new(),
            versions: Objects::new(),
            registries: Objects::new(),
            registry_bindings: Objects::new(),
            grants: Objects::new(),
            tasks: Objects::new(),
            artifacts: Objects::new(),
            bindings: Objects::new(),
            tags: BTreeMap::new(),
            memory: Objects::new(),
            options: TargetOptions {
                strict: false,
                stale_grace: std::time::Duration::ZERO,
                keep_bootstraps: 0,
                removal_delay: std::time::Duration::ZERO,
                max_uninstalls: None,
                watched: None,
            },
            seconds: 1_000,
            events: Vec::new(),
            postpones: false,
            failing: BTreeMap::new(),
            terminating: BTreeSet::new(),
            given: BTreeMap::new(),
            serial: 0,
            status_writes: 0,
            shown: None,
        }
    }
}

pub fn name(text: &str) -> ObjectName {
    let (namespace, name) = text.split_once('/').unwrap();
    ObjectName::new(namespace, name)
}

fn key<T: Resource<DynamicType = ()>>(object: &T) -> ObjectName {
    let meta = object.meta();
    ObjectName::new(meta.namespace.as_deref().unwrap(), meta.name.as_deref().unwrap())
}

/// Inserts `object` under its name.
pub fn put<T: Resource<DynamicType = ()>>(objects: &mut Objects<T>, object: T) {
    objects.insert(key(&object), object);
}

fn fill<O, R: HasTable + for<'a> From<&'a O>>(cache: &mut Cache, objects: &Objects<O>) {
    for object in objects.values() {
        cache.insert(R::from(object));
    }
}

impl Model {
    /// Creates the Target edge/berlin with the releases web and db, and the Registry edge/reg.
    pub fn scene() -> Self {
        let mut model = Self::default();
        let mut registry = support::registry("edge", "reg", "registry.example.com");
        registry.spec.target_pull_secret_name = Some("pull".into());
        put(&mut model.registries, registry);
        put(&mut model.targets, support::target("edge", "berlin", "reg"));
        for component in ["db", "web"] {
            model.bind_release("edge", component, "edge/berlin");
        }
        model
    }

    /// Creates a ComponentVersion, Release and ReleaseBinding named after `component` in `namespace`.
    pub fn bind_release(&mut self, namespace: &str, component: &str, target: &str) {
        put(&mut self.versions, support::component_version(namespace, component, component));
        put(&mut self.releases, support::release(namespace, component, component));
        let binding = format!("{}-{component}", name(target).name);
        put(&mut self.release_bindings, support::release_binding(namespace, &binding, target, component));
    }

    pub fn cache(&self) -> Cache {
        let mut cache = Cache::default();
        fill::<_, CachedTarget>(&mut cache, &self.targets);
        fill::<_, CachedRelease>(&mut cache, &self.releases);
        fill::<_, CachedReleaseBinding>(&mut cache, &self.release_bindings);
        fill::<_, CachedComponentVersion>(&mut cache, &self.versions);
        fill::<_, CachedRegistry>(&mut cache, &self.registries);
        fill::<_, CachedRegistryBinding>(&mut cache, &self.registry_bindings);
        fill::<_, CachedGrant>(&mut cache, &self.grants);
        let (tasks, artifacts, bindings) = match self.shown.as_deref() {
            Some((tasks, artifacts, bindings)) => (tasks, artifacts, bindings),
            None => (&self.tasks, &self.artifacts, &self.bindings),
        };
        fill::<_, CachedRenderTask>(&mut cache, tasks);
        fill::<_, CachedRenderArtifact>(&mut cache, artifacts);
        fill::<_, CachedRenderBinding>(&mut cache, bindings);
        cache
    }

    /// Stops the watches of tasks, artifacts and bindings.
    pub fn freeze(&mut self) {
        self.shown = Some(Box::new((self.tasks.clone(), self.artifacts.clone(), self.bindings.clone())));
    }

    /// Lets the watches catch up.
    pub fn thaw(&mut self) {
        self.shown = None;
    }

    pub fn plan(&self, target: &str) -> TargetPlan {
        let name = name(target);
        let cache = self.cache();
        let record = cache.targets.get(&name).expect("the Target exists").clone();
        let memory = self.memory.get(&name).cloned().unwrap_or_default();
        let plan = decide(&cache, &record, &memory, &self.options, at(self.seconds)).expect("no question");
        let writes = plan.steps.iter().filter(|step| matches!(step, TargetStep::WriteStatus(_))).count();
        assert!(writes <= 1, "at most one status write: {plan:?}");
        plan
    }

    /// Plans and executes once. Returns whether the plan had any steps.
    pub fn pass(&mut self, target: &str) -> bool {
        let mut plan = self.plan(target);
        let record = CachedTarget::from(&self.targets[&name(target)]);
        let can_wait = self.postpones && plan.steps.len() > 1;
        if let Some(write) = postponable(&record, &plan.steps).filter(|_| can_wait) {
            plan.steps.remove(write);
        }
        self.carry_out(target, &plan);
        !plan.steps.is_empty()
    }

    /// Plans, executes and renders until no Target needs anything.
    pub fn settle(&mut self) {
        self.thaw();
        for _ in 0..60 {
            let mut busy = false;
            for target in self.targets.keys().cloned().collect::<Vec<_>>() {
                busy |= self.pass(&target.to_string());
            }
            let before = (self.tasks.clone(), self.artifacts.clone());
            self.render();
            if !busy && before == (self.tasks.clone(), self.artifacts.clone()) {
                self.seconds += 1;
                for target in self.targets.keys() {
                    assert_eq!(self.plan(&target.to_string()).steps, [], "{target} has nothing left to do");
                }
                return;
            }
        }
        let plans: Vec<_> = self.targets.keys().map(|target| self.plan(&target.to_string())).collect();
        panic!("no end: {plans:#?}");
    }

    pub fn carry_out(&mut self, target: &str, plan: &TargetPlan) {
        let target = name(target);
        if self.shown.is_none() {
            // The watches have caught up, so earlier answers are dropped.
            self.memory.entry(target.clone()).or_default().answers.clear();
        }
        let missing = &mut self.memory.entry(target.clone()).or_default().missing;
        missing.retain(|name, _| plan.missing.contains(name));
        for name in &plan.missing {
            missing.entry(name.clone()).or_insert_with(|| at(self.seconds));
        }
        for step in &plan.steps {
            self.step(&target, step);
        }
        self.seconds += 1;
    }

    fn step(&mut self, target: &ObjectName, step: &TargetStep) {
        match step {
            TargetStep::AddFinalizer => add_finalizer(self.meta(target), TARGET_FINALIZER),
            TargetStep::ProtectRegistry(registry) => {
                add_finalizer(
                    &mut self.registries.get_mut(registry).unwrap().metadata,
                    REGISTRY_REF_FINALIZER,
                );
            }
            TargetStep::Bind(order) => self.bind(target, order),
            TargetStep::CreateReleaseTask(order) => self.create_release_task(target, order),
            TargetStep::WriteStatus(status) => self.write_status(target, status),
            TargetStep::LookUpBootstrapHistory { repository, up_to, .. } => {
                self.look_up(target, repository, *up_to);
            }
            TargetStep::CreateBootstrapTask(order) => self.create_bootstrap_task(target, order),
            TargetStep::Unbind { artifact } => self.unbind(target, artifact),
            TargetStep::RequestRender { name, request, .. } => {
                let task = self.tasks.get_mut(&target.sibling(name.clone()));
                assert!(task.is_some() || self.shown.is_some(), "the task exists");
                if let Some(task) = task {
                    let annotations = task.metadata.annotations.get_or_insert_default();
                    annotations.insert(RENDER_REQUEST_ANNOTATION.to_owned(), request.to_string());
                }
            }
            TargetStep::MarkReplaced { artifact, replaced } => {
                self.mark_replaced(target, artifact, *replaced);
            }
            TargetStep::AdoptTask { name, uid } => {
                let owners = self.owned_meta(target, name).owner_references;
                let task = self.tasks.get_mut(&target.sibling(name.clone()));
                let task = task.filter(|task| task.metadata.uid.as_deref() == Some(uid.as_ref()));
                assert!(task.is_some() || self.shown.is_some(), "the task exists");
                if let Some(task) = task {
                    task.metadata.owner_references = owners;
                }
            }
            TargetStep::DeleteTask { name, uid } => {
                let name = target.sibling(name.clone());
                let there =
                    self.tasks.get(&name).is_some_and(|t| t.metadata.uid.as_deref() == Some(uid.as_ref()));
                assert!(there || self.shown.is_some(), "the task exists");
                if there {
                    self.tasks.remove(&name);
                }
            }
            TargetStep::ForgetConfirmations(keys) => {
                let annotations = self.meta(target).annotations.get_or_insert_default();
                annotations.retain(|key, _| !keys.iter().any(|used| **used == **key));
            }
            TargetStep::RemoveFinalizer => {
                let uid = self.uid(target);
                let left = self.bindings.values().any(|b| owned(&b.metadata, &uid));
                if self.shown.is_some() && (left || self.tasks.values().any(|t| owned(&t.metadata, &uid))) {
                    return; // The read by API found some.
                }
                assert!(!self.tasks.values().any(|task| owned(&task.metadata, &uid)), "tasks are left");
                assert!(
                    !self.bindings.values().any(|binding| owned(&binding.metadata, &uid)),
                    "bindings are left"
                );
                self.targets.remove(target);
            }
            TargetStep::Emit(event) => self.events.push(format!("{}: {}", event.reason, event.note)),
        }
    }

    fn meta(&mut self, target: &ObjectName) -> &mut ObjectMeta {
        &mut self.targets.get_mut(target).unwrap().metadata
    }

    fn uid(&self, target: &ObjectName) -> String {
        self.targets[target].metadata.uid.clone().unwrap()
    }

    fn owned_meta(&mut self, target: &ObjectName, name: &str) -> ObjectMeta {
        self.serial += 1;
        ObjectMeta {
            uid: Some(format!("made-{}", self.serial)),
            owner_references: Some(vec![OwnerReference {
                api_version: "solar.opendefense.cloud/v1alpha1".into(),
                kind: "Target".into(),
                name: target.name.to_string(),
                uid: self.uid(target),
                controller: Some(true),
                block_owner_deletion: None,
            }]),
            ..support::meta(&target.namespace, name)
        }
    }

    fn bind(&mut self, target: &ObjectName, order: &BindRequest) {
        let artifact = target.sibling(order.artifact.clone());
        let answer = self.answer(&artifact, order);
        if answer == BindAnswer::Bound {
            let uid = self.uid(target);
            let old = self.bindings.values().find(|binding| {
                binding.spec.render_artifact_ref.name == *order.artifact
                    && (owned(&binding.metadata, &uid) || is_lost(binding, target))
            });
            let old = old.map(|binding| binding.metadata.name.clone().unwrap());
            let is_free = |name: &String| !self.bindings.contains_key(&target.sibling(name.as_str()));
            let binding =
                old.or_else(|| names::bindings(&order.artifact, &target.name).find(is_free)).unwrap();
            let spec = api::RenderBindingSpec {
                render_artifact_ref: api::LocalReference { name: order.artifact.to_string() },
                owner_kind: "Target".into(),
                owner_name: target.name.to_string(),
                owner_namespace: target.namespace.to_string(),
                registry_ref: Some(order.registry.reference()),
            };
            let metadata = self.owned_meta(target, &binding);
            put(&mut self.bindings, api::RenderBinding { metadata, spec });
            let spec = api::RenderArtifactSpec {
                base_url: order.coordinates.base_url.to_string(),
                repository: order.coordinates.repository.to_string(),
                tag: order.coordinates.tag.to_string(),
                render_task_ref: order.render_task.to_string(),
                registry_ref: Some(order.registry.reference()),
            };
            let metadata = support::meta(&target.namespace, &order.artifact);
            self.artifacts.entry(artifact).or_insert(api::RenderArtifact { metadata, spec, status: None });
        }
        self.memory.entry(target.clone()).or_default().answers.insert(order.artifact.clone(), answer);
    }

    fn answer(&self, artifact: &ObjectName, order: &BindRequest) -> BindAnswer {
        let existing =
            self.artifacts.get(artifact).map(|a| (*CachedRenderArtifact::from(a).coordinates).clone());
        match existing {
            Some(with) if with != order.coordinates => BindAnswer::Collision { with },
            _ if self.terminating.contains(artifact.name.as_ref()) => BindAnswer::Terminating {
                retry_after: std::time::Duration::from_secs(7),
                cause: "the registry does not answer".into(),
            },
            _ => BindAnswer::Bound,
        }
    }

    fn create_release_task(&mut self, target: &ObjectName, order: &NewReleaseTask) {
        let release = self.releases[&order.release].clone();
        let version = self.versions[&order.component_version].clone();
        assert_eq!(Meta::of(&release.metadata).revision(), order.release_revision);
        assert_eq!(Meta::of(&version.metadata).revision(), order.component_version_revision);
        let record = CachedTarget::from(&self.targets[target]);
        let spec =
            release_task(&record, order, &release, &version, false).expect("the tag stands for the content");
        self.create_task(target, &order.name, spec);
    }

    fn create_bootstrap_task(&mut self, target: &ObjectName, order: &NewBootstrapTask) {
        self.memory.entry(target.clone()).or_default().given = Some(order.given);
        let before = self.given.insert((target.clone(), order.given.version), order.given.input);
        assert!(
            before.is_none_or(|input| input == order.given.input),
            "version {} again",
            order.given.version
        );
        let userdata = self.targets[target].spec.userdata.clone().unwrap_or_default();
        let record = CachedTarget::from(&self.targets[target]);
        let spec = bootstrap_task(&record, order, userdata, false).unwrap();
        assert_eq!(content::of_task(&spec), order.given.input);
        self.create_task(target, &order.name, spec);
    }

    fn create_task(&mut self, target: &ObjectName, task: &str, spec: api::RenderTaskSpec) {
        let metadata = self.owned_meta(target, task);
        let task = api::RenderTask { metadata, spec, status: None };
        assert!(self.held(&task) || self.shown.is_some(), "bound before its task is created");
        // An existing task of that name is kept.
        self.tasks.entry(key(&task)).or_insert(task);
    }

    fn artifact_of(task: &api::RenderTask) -> ObjectName {
        CachedRenderTask::from(task).artifact().clone()
    }

    /// Returns whether the Target of `task` is bound to its artifact. A task without an owner waits for its Target.
    fn held(&self, task: &api::RenderTask) -> bool {
        let Some(uid) = task.metadata.owner_references.iter().flatten().map(|owner| &owner.uid).next() else {
            return false;
        };
        let artifact = Self::artifact_of(task);
        self.artifacts.contains_key(&artifact)
            && self
                .bindings
                .values()
                .any(|b| b.spec.render_artifact_ref.name == artifact.name.as_ref() && owned(&b.metadata, uid))
    }

    fn write_status(&mut self, target: &ObjectName, status: &api::TargetStatus) {
        let stored = &mut self.targets.get_mut(target).unwrap().status;
        assert_ne!(stored.as_ref(), Some(status), "a write without a difference");
        *stored = Some(status.clone());
        self.status_writes += 1;
        if self.shown.is_none() && reason_of(status, "BootstrapReady") == "True/Ready" {
            let url = status.chart_url.as_deref().unwrap();
            self.assert_pullable(url);
            let is_newer = |tag: &&Coordinates| {
                url.starts_with(&format!("oci://{}/{}:", tag.base_url, tag.repository))
                    && layout::parse_bootstrap_tag(&tag.tag) > Some(status.bootstrap_version)
            };
            assert_eq!(
                self.tags.keys().find(is_newer),
                None,
                "clusters install the newest version, not {url}"
            );
        }
    }

    /// Checks that every chart in the status was pushed after its artifact was created.
    fn assert_pullable(&self, url: &str) {
        let bootstrap =
            self.tasks.values().find(|task| CachedRenderTask::from(*task).coordinates.chart_url() == url);
        let bootstrap = bootstrap.expect("the bootstrap's task exists");
        let digest =
            |task: &api::RenderTask| self.tags.get(&*CachedRenderTask::from(task).coordinates).cloned();
        assert!(digest(bootstrap).is_some() && self.held(bootstrap), "{url} can be pulled");
        for release in bootstrap.spec.bootstrap.as_ref().unwrap().input.releases.values() {
            let (base_url, repository) = host::split_repository(&release.repository);
            let coordinates = Coordinates {
                base_url: base_url.into(),
                repository: repository.into(),
                tag: release.tag.as_str().into(),
            };
            assert_eq!(self.tags.get(&coordinates), Some(&release.digest), "{coordinates} can be pulled");
        }
    }

    fn look_up(&mut self, target: &ObjectName, repository: &str, up_to: i64) {
        let of_target = self.artifacts.iter().filter(|(name, _)| name.namespace == target.namespace);
        let artifacts =
            of_target.filter(|(_, a)| a.spec.repository == repository).map(|(_, a)| a.spec.tag.clone());
        let tags =
            self.tags.keys().filter(|c| c.repository.as_ref() == repository).map(|c| c.tag.to_string());
        let versions = artifacts.chain(tags).filter_map(|tag| layout::parse_bootstrap_tag(&tag));
        let highest = versions.max().unwrap_or_default();
        let memory = self.memory.entry(target.clone()).or_default();
        memory.history = Some(highest);
        // The charts of this model have no content.
        memory.known = Some(Known {
            up_to: if up_to == 0 { highest } else { up_to },
            installation: None,
            is_own: false,
        });
    }

    fn mark_replaced(&mut self, target: &ObjectName, artifact: &str, replaced: Replaced) {
        let owners = self.owned_meta(target, "").owner_references;
        let uid = self.uid(target);
        let cache = self.cache();
        let held = self.bindings.values_mut().filter(|binding| {
            binding.spec.render_artifact_ref.name == artifact
                && (owned(&binding.metadata, &uid) || is_lost(binding, target))
        });
        for binding in held {
            let noted = Replaced::annotations(Some(replaced));
            let noted: BTreeMap<String, String> = serde_json::from_value(noted).unwrap();
            let before = binding.clone();
            if let Some(registry) = repointed(&cache, &CachedRenderBinding::from(&before)) {
                binding.spec.registry_ref = Some(registry.reference_from(&target.namespace));
            }
            binding.metadata.annotations = Some(noted);
            binding.metadata.owner_references.clone_from(&owners);
            assert_ne!(*binding, before, "a write without a difference");
        }
    }

    fn unbind(&mut self, target: &ObjectName, artifact: &str) {
        let uid = self.uid(target);
        self.bindings.retain(|_, binding| {
            binding.spec.render_artifact_ref.name != artifact
                || !(owned(&binding.metadata, &uid) || is_lost(binding, target))
        });
        self.collect();
    }

    /// Deletes artifacts and tags without bindings.
    pub fn collect(&mut self) {
        let bound: BTreeSet<&str> =
            self.bindings.values().map(|b| b.spec.render_artifact_ref.name.as_str()).collect();
        let gone: Vec<ObjectName> = self
            .artifacts
            .keys()
            .filter(|artifact| !bound.contains(artifact.name.as_ref()))
            .cloned()
            .collect();
        for artifact in gone {
            let record = CachedRenderArtifact::from(&self.artifacts.remove(&artifact).unwrap());
            self.tags.remove(&*record.coordinates);
        }
    }

    /// Completes every task.
    pub fn render(&mut self) {
        let tasks: Vec<ObjectName> = self.tasks.keys().cloned().collect();
        for task in tasks {
            if self.held(&self.tasks[&task]) {
                self.run(&task);
            }
        }
    }

    fn run(&mut self, name: &ObjectName) {
        let task = self.tasks[name].clone();
        let of = task.spec.repository.rsplit('/').next().unwrap();
        let subject = of.strip_prefix("release-").or(of.strip_prefix("bootstrap-")).unwrap();
        let mut status = api::RenderTaskStatus::default();
        let is_done = task.status.as_ref().is_some_and(|status| status.digest.is_some());
        if let Some(message) = self.failing.get(subject).filter(|_| !is_done) {
            status.conditions = vec![condition("JobFailed", message)];
        } else {
            let digest = format!(
                "sha256:{}",
                sha256_hex(format!("{}{:?}", task.spec.tag, content::of_task(&task.spec)).as_bytes())
            );
            let coordinates = (*CachedRenderTask::from(&task).coordinates).clone();
            let there = self.tags.entry(coordinates).or_insert_with(|| digest.clone());
            assert_eq!(*there, digest, "one tag never gets two contents");
            let artifact = self.artifacts.get_mut(&Self::artifact_of(&task)).unwrap();
            artifact.status.get_or_insert_default().digest = Some(digest.clone());
            status.conditions = vec![condition("JobSucceeded", "pushed")];
            status.digest = Some(digest);
        }
        self.tasks.get_mut(name).unwrap().status = Some(status);
    }

    /// Restores everything from a backup like Velero: with new uids, and without owner references, finalizers and
    /// status. The registry stays unchanged.
    pub fn restore(&mut self) {
        fn strip<T: Resource<DynamicType = ()>>(objects: &mut Objects<T>, serial: &mut u64) {
            for object in objects.values_mut() {
                *serial += 1;
                let meta = object.meta_mut();
                (meta.owner_references, meta.finalizers, meta.deletion_timestamp) = (None, None, None);
                meta.uid = Some(format!("restored-{serial}"));
            }
        }
        self.thaw();
        self.memory.clear();
        let serial = &mut self.serial;
        strip(&mut self.targets, serial);
        strip(&mut self.releases, serial);
        strip(&mut self.release_bindings, serial);
        strip(&mut self.registries, serial);
        strip(&mut self.tasks, serial);
        strip(&mut self.artifacts, serial);
        strip(&mut self.bindings, serial);
        self.targets.values_mut().for_each(|target| target.status = None);
        self.tasks.values_mut().for_each(|task| task.status = None);
        self.artifacts.values_mut().for_each(|artifact| artifact.status = None);
    }

    /// Requests the deletion of a Target.
    pub fn delete_target(&mut self, target: &str) {
        let seconds = self.seconds;
        let meta = self.meta(&name(target));
        meta.deletion_timestamp = Some(Time(at(seconds)));
        meta.generation = Some(meta.generation.unwrap() + 1);
    }

    pub fn status(&self, target: &str) -> api::TargetStatus {
        self.targets[&name(target)].status.clone().unwrap_or_default()
    }

    /// Returns `<status>/<reason>` of a condition in the planned or stored status.
    pub fn verdict(&self, target: &str, type_: &str) -> String {
        reason_of(&self.next_status(target), type_)
    }

    pub fn message(&self, target: &str, type_: &str) -> String {
        let status = self.next_status(target);
        status.conditions.into_iter().find(|c| c.type_ == type_).expect("the condition is set").message
    }

    fn next_status(&self, target: &str) -> api::TargetStatus {
        let written = self.plan(target).steps.into_iter().find_map(|step| match step {
            TargetStep::WriteStatus(status) => Some(status),
            _ => None,
        });
        written.unwrap_or_else(|| self.status(target))
    }

    /// Returns repositories and tags, sorted.
    pub fn tag_names(&self) -> Vec<String> {
        self.tags.keys().map(|c| format!("{}:{}", c.repository, c.tag)).collect()
    }
}

pub fn reason_of(status: &api::TargetStatus, type_: &str) -> String {
    let found = status.conditions.iter().find(|condition| condition.type_ == type_);
    found
        .map_or_else(|| "absent".to_owned(), |condition| format!("{}/{}", condition.status, condition.reason))
}

pub fn condition(type_: &str, message: &str) -> Condition {
    Condition {
        last_transition_time: Time(at(0)),
        message: message.into(),
        observed_generation: Some(1),
        reason: type_.into(),
        status: "True".into(),
        type_: type_.into(),
    }
}

/// Returns whether `binding` belongs to the Target only according to its spec.
fn is_lost(binding: &api::RenderBinding, target: &ObjectName) -> bool {
    binding.metadata.owner_references.is_none() && binding.spec.owner_name == *target.name
}

fn owned(meta: &ObjectMeta, uid: &str) -> bool {
    meta.owner_references.iter().flatten().any(|owner| owner.uid == uid)
}

fn add_finalizer(meta: &mut ObjectMeta, finalizer: &str) {
    let finalizers = meta.finalizers.get_or_insert_default();
    assert!(!finalizers.iter().any(|held| held == finalizer), "{finalizer} is there");
    finalizers.push(finalizer.to_owned());
}
