//! Builds the tree of an object from the objects that were read.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;
use solar_api::conditions::releases_rendered;
use solar_api::{RenderTask, RenderTaskSpec, RenderTaskType, Target};
use solar_core::cache::Cache;
use solar_core::coordinates::Coordinates;
use solar_core::object::ObjectName;
use solar_core::package_revision::source;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::{layout, names, render_task};
use solar_explain::{Cause, Explanation, Object, named_artifacts};

use super::cause::{self, blamed};
use super::cluster;
use super::kinds::{self, Finding, Kind, MISSING, NOT_RECONCILED, State, Traced};
use super::objects::{Found, Objects};
use crate::adapters::kubernetes::kind_name;
use crate::terminal::grouped;

/// Maximum number of similar objects that are shown, unless all are requested.
pub(super) const MAX_SHOWN: usize = 10;

/// An object in the tree, or a line about several objects.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::cli) struct Node {
    /// Kind of the object; empty for a line about several objects.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub kind: &'static str,
    /// Namespace of the object.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// Name of the object.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// A short text, such as an address.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// How the object is, without its children.
    pub state: State,
    /// Each condition that is not as it should be.
    #[serde(rename = "conditions", skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Finding>,
    /// Whether this object is why the first one is not ready.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_cause: bool,
    /// Why the first object is not ready, if this one is the cause.
    #[serde(skip)]
    pub explanation: Option<Box<Explanation>>,
    /// Whether nobody has read this object yet.
    #[serde(skip)]
    pub is_unread: bool,
    /// The objects that it depends on or leads to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub children: Vec<Self>,
}

impl Node {
    fn new(kind: &'static str, name: &ObjectName, findings: Vec<Finding>) -> Self {
        let (namespace, name) = (name.namespace.to_string(), name.name.to_string());
        let state = findings.iter().map(|finding| finding.state).max().unwrap_or_default();
        Self { kind, namespace, name, state, findings, ..Self::default() }
    }

    /// A line about several objects.
    pub fn line(state: State, detail: impl Into<String>) -> Self {
        Self { detail: detail.into(), state, ..Self::default() }
    }

    pub fn with(mut self, children: impl IntoIterator<Item = Self>) -> Self {
        self.children.extend(children);
        self
    }

    pub fn has(&self, reason: &str) -> bool {
        self.findings.iter().any(|finding| finding.reason == reason)
    }

    /// Lets findings matter at most, or at least, as much as `state`.
    fn limited(mut self, limit: fn(State, State) -> State, state: State) -> Self {
        for finding in &mut self.findings {
            finding.state = limit(finding.state, state);
        }
        self.state = self.findings.iter().map(|finding| finding.state).max().unwrap_or_default();
        self
    }

    /// Finds the object with the worst problem: its state, and the way to it.
    fn find_cause(&self) -> Option<(State, Vec<usize>)> {
        if self.kind.is_empty() {
            return None;
        }
        // A Target may be ready although some of its bindings have no effect.
        if self.kind == "Target" && self.state == State::Ready {
            return self.find_unprocessed().map(|way| (State::Waiting, way));
        }
        let own = (self.state >= State::Waiting).then(|| (self.state, Vec::new()));
        // The explanation of a Target leads further. Below an unprocessed object, nothing matters yet.
        if self.kind == "Target" || self.has(NOT_RECONCILED) {
            return own;
        }
        let mut below: Option<(State, Vec<usize>)> = None;
        for (at, child) in self.children.iter().enumerate() {
            if let Some((state, way)) = child.find_cause()
                && below.as_ref().is_none_or(|(worst, _)| state > *worst)
            {
                below = Some((state, [at].into_iter().chain(way).collect()));
            }
        }
        below.filter(|(state, _)| *state >= self.state).or(own)
    }

    /// Finds an object whose last change the controller has not processed, and returns the way to it.
    fn find_unprocessed(&self) -> Option<Vec<usize>> {
        if self.has(NOT_RECONCILED) {
            return Some(Vec::new());
        }
        let mut children = self.children.iter().enumerate();
        children.find_map(|(at, child)| Some([at].into_iter().chain(child.find_unprocessed()?).collect()))
    }

    /// Returns the way to `object`.
    fn way_to(&self, object: &Object) -> Option<Vec<usize>> {
        if self.kind == object.kind
            && *self.namespace == *object.name.namespace
            && *self.name == *object.name.name
        {
            return Some(Vec::new());
        }
        let mut children = self.children.iter().enumerate();
        children.find_map(|(at, child)| Some([at].into_iter().chain(child.way_to(object)?).collect()))
    }

    /// Returns the worst state of the object and everything below it.
    fn overall(&self) -> State {
        self.children.iter().map(Self::overall).max().unwrap_or_default().max(self.state)
    }

    /// Returns whether the object needs no attention.
    fn is_fine(&self) -> bool {
        self.state == State::Ready && self.overall() < State::Waiting
    }

    /// Adds the kinds and names of all objects in the tree that were not read yet.
    pub fn unread(&self, to: &mut Vec<(&'static str, ObjectName)>) {
        if self.is_unread {
            to.push((self.kind, ObjectName::new(&*self.namespace, &*self.name)));
        }
        self.children.iter().for_each(|child| child.unread(to));
    }

    /// Returns kind, namespace and name.
    pub fn title(&self) -> String {
        format!("{} {}/{}", self.kind, self.namespace, self.name)
    }

    /// Returns what has to change, if the object is the cause.
    pub fn subject(&self) -> String {
        let shared = self.explanation.as_ref().and_then(|explanation| explanation.cause.shared());
        shared.filter(|_| !self.has(MISSING)).map_or_else(|| self.title(), |(what, _)| what)
    }

    /// Returns the first of the worst findings.
    pub fn worst(&self) -> Option<&Finding> {
        self.findings.iter().rev().max_by_key(|finding| finding.state)
    }

    /// Returns the object that is marked as the cause.
    pub fn cause(&self) -> Option<&Self> {
        if self.is_cause { Some(self) } else { self.children.iter().find_map(Self::cause) }
    }
}

impl<K: Traced> Found<K> {
    /// Returns the node of an object without children.
    pub fn node(&self, name: &ObjectName) -> Node {
        let kind = kind_name::<K>();
        if let Some(object) = self.objects.get(name) {
            let node = Node::new(kind, name, kinds::findings(object));
            return Node { detail: object.detail(), ..node };
        }
        let findings: Vec<_> = self.missing.get(name).cloned().into_iter().collect();
        Node { is_unread: findings.is_empty(), ..Node::new(kind, name, findings) }
    }

    /// Returns a line that says why objects may be missing from the tree.
    fn gap(&self) -> Option<Node> {
        let why = self.unlisted.as_deref()?;
        Some(Node::line(State::Notice, format!("{} may be missing here: {why}", K::plural(&()))))
    }
}

/// How a task relates to the state of its Target. Outdated tasks are kept until the next bootstrap chart is ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Relevance {
    /// It has failed, but not the Target because of it.
    Outdated,
    /// The Target does not mention it.
    Possible,
    /// The Target waits for it, or fails because of it.
    Awaited,
}

/// The objects that were read, with the tasks by Target and repository.
pub(super) struct Trace<'o> {
    objects: &'o Objects,
    cache: Cache,
    tasks: BTreeMap<(ObjectName, String), (Relevance, &'o ObjectName)>,
    /// The objects on the way to the causes of Targets, which are always shown.
    blamed: Vec<Object>,
    shows_all: bool,
}

impl<'o> Trace<'o> {
    /// Prepares the objects. Shows more than [`MAX_SHOWN`] similar ones only with `shows_all`.
    pub fn new(objects: &'o Objects, shows_all: bool) -> Self {
        let cache = objects.cache();
        let explained = objects.targets.objects.keys().take(MAX_SHOWN);
        let explained =
            explained.filter_map(|target| objects.explain(&cache, &Object::new("Target", target)));
        let blamed = explained.flat_map(|explanation| blamed(&cache, &explanation));
        let blamed: Vec<_> = blamed.filter(|object| object.kind != "Target").collect();
        let mut tasks: BTreeMap<_, (Relevance, &ObjectName)> = BTreeMap::new();
        for (name, task) in &objects.render_tasks.objects {
            let target = owner(name, task);
            let is_awaited = blamed.contains(&Object::new("RenderTask", name));
            let found = (
                if is_awaited {
                    Relevance::Awaited
                } else {
                    relevance(objects.targets.objects.get(&target), task)
                },
                name,
            );
            let current = tasks
                .entry((target, layout::chart_path(&task.spec.repository).into_owned()))
                .or_insert(found);
            let age = |name| age_of(&objects.render_tasks.objects[name]);
            if (found.0, age(found.1)) > (current.0, age(current.1)) {
                *current = found;
            }
        }
        Self { objects, cache, tasks, blamed, shows_all }
    }

    /// Returns the tree of an object, with the cause marked.
    pub fn tree(&self, kind: Kind, name: &ObjectName) -> Node {
        let mut tree = match kind {
            Kind::Target => self.target(name),
            Kind::Profile => self.profile(name),
            Kind::Release => self.release(name).with(self.bindings()),
            Kind::ReleaseBinding => self.binding(name),
            Kind::Registry => self.registry(name),
            Kind::RegistryBinding => self.registry_binding(name).with(self.target_of(name)),
            Kind::Component => self.component(name),
            Kind::ComponentVersion => self.component_version(name),
            Kind::RenderTask => self.render_task(name),
            Kind::RenderArtifact => self.render_artifact(name),
            Kind::PackageRevision => self.package_revision(name),
        };
        self.mark_cause(&mut tree, &Object::new(kind.as_str(), name));
        tree
    }

    /// Marks the cause of `root`, or else that of the worst problem below it.
    fn mark_cause(&self, tree: &mut Node, root: &Object) {
        let explain = |object: &Object| self.objects.explain(&self.cache, object);
        // Below a Registry are the objects that depend on it.
        let is_final = |own: &Explanation| match own.cause {
            Cause::Condition | Cause::Progress | Cause::Unprocessed | Cause::InUse => {
                root.kind == "Registry" && tree.state >= State::Waiting
            }
            _ => true,
        };
        let way = if explain(root).is_some_and(|own| is_final(&own)) {
            Some(Vec::new())
        } else {
            // A Notice matters only if somebody asks for the object.
            tree.find_cause().map(|(_, way)| way).or_else(|| (tree.state >= State::Notice).then(Vec::new))
        };
        let Some(way) = way else { return };
        let node = way.iter().fold(&*tree, |node, at| &node.children[*at]);
        let explanation = explain(&Object::new(node.kind, &name_of_node(node)));
        let blamed = explanation.iter().flat_map(|explanation| blamed(&self.cache, explanation));
        let way = blamed.into_iter().find_map(|object| tree.way_to(&object)).unwrap_or(way);
        cause::mark(tree, &way, explanation);
    }

    /// Returns a Target of which only the first finding matters, because it is not the subject.
    fn other_target(&self, name: &ObjectName) -> Node {
        let mut node = self.objects.targets.node(name);
        node.findings.truncate(1);
        node
    }

    fn target(&self, name: &ObjectName) -> Node {
        let objects = self.objects;
        let node = objects.targets.node(name);
        let Some(target) = objects.targets.objects.get(name) else { return node };
        let registry = ObjectName::referred(&target.spec.render_registry_ref, &name.namespace);
        let registry = objects.registries.node(&registry);
        let registry_bindings = objects.registry_bindings.objects.keys().filter_map(|binding| {
            let node = self.registry_binding(binding);
            let is_blamed = self.blamed.contains(&Object::new(node.kind, binding));
            (node.state > State::Notice || is_blamed).then_some(node)
        });
        // If all bindings are filtered, they are the cause.
        let is_empty = node.has(releases_rendered::ALL_RELEASE_BINDINGS_FILTERED);
        let least = if is_empty { State::Failed } else { State::Ready };
        let releases = self.shown(&objects.release_bindings, "Release", |binding, object| {
            let release = self.release(&CachedReleaseBinding::from(object).release);
            let task = self.task(name, &layout::release_repository(&name.namespace, &name_of_node(&release)));
            objects.release_bindings.node(binding).limited(Ord::max, least).with([release.with(task)])
        });
        let bootstrap = self.task(name, &layout::bootstrap_repository(name));
        let gaps = [objects.render_tasks.gap(), objects.registry_bindings.gap()];
        let registry_bindings: Vec<Node> = registry_bindings.collect();
        // Old charts are only shown if the Target waits for them.
        let awaited = named_artifacts(name, target.conditions());
        let awaited = awaited.iter().map(|artifact| objects.render_artifacts.node(&artifact.name));
        let awaited: Vec<Node> = awaited.filter(|node| !node.has(MISSING)).collect();
        node.with([registry])
            .with(registry_bindings)
            .with(releases)
            .with(bootstrap)
            .with(awaited)
            .with(cluster::report(objects, name, None, self.shows_all))
            .with(gaps.into_iter().flatten())
    }

    fn profile(&self, name: &ObjectName) -> Node {
        let node = self.objects.profiles.node(name);
        let Some(profile) = self.objects.profiles.objects.get(name) else { return node };
        node.with([self.release(&name.sibling(&*profile.spec.release_ref.name))]).with(self.bindings())
    }

    /// Returns the Release with its ComponentVersion.
    fn release(&self, name: &ObjectName) -> Node {
        let node = self.objects.releases.node(name);
        let Some(release) = self.objects.releases.objects.get(name) else { return node };
        let version = ObjectName::referred(&release.spec.component_version_ref, &name.namespace);
        // No Target waits for the descriptor.
        let version = self.objects.component_versions.node(&version);
        let matters = version.has(MISSING) || version.has(NOT_RECONCILED);
        node.with([if matters { version } else { version.limited(Ord::min, State::Notice) }])
    }

    /// Returns all ReleaseBindings with their Targets.
    fn bindings(&self) -> Vec<Node> {
        self.shown(&self.objects.release_bindings, "ReleaseBinding", |binding, object| {
            let bound = CachedReleaseBinding::from(object);
            self.objects.release_bindings.node(binding).with([self.bound_target(&bound)])
        })
    }

    /// Returns the Target with the chart of one of its Releases.
    fn bound_target(&self, bound: &CachedReleaseBinding) -> Node {
        let repository = layout::release_repository(&bound.target.namespace, &bound.release);
        let report = cluster::report(self.objects, &bound.target, Some(&bound.release), self.shows_all);
        self.other_target(&bound.target).with(self.task(&bound.target, &repository)).with(report)
    }

    fn binding(&self, name: &ObjectName) -> Node {
        let node = self.objects.release_bindings.node(name);
        let Some(binding) = self.objects.release_bindings.objects.get(name) else { return node };
        let bound = CachedReleaseBinding::from(binding);
        node.with([self.release(&bound.release), self.bound_target(&bound)])
    }

    fn registry_binding(&self, name: &ObjectName) -> Node {
        let node = self.objects.registry_bindings.node(name);
        let Some(binding) = self.objects.registry_bindings.objects.get(name) else { return node };
        node.with([self.objects.registries.node(&name.sibling(&*binding.spec.registry_ref.name))])
    }

    /// Returns the Target of a RegistryBinding, which works whether the Target is ready or not.
    fn target_of(&self, binding: &ObjectName) -> Option<Node> {
        let reference = &self.objects.registry_bindings.objects.get(binding)?.spec.target_ref;
        let target = self.other_target(&ObjectName::referred(reference, &binding.namespace));
        Some(target.limited(Ord::min, State::Notice))
    }

    fn registry(&self, name: &ObjectName) -> Node {
        let objects = self.objects;
        let targets = self.shown(&objects.targets, "Target", |target, _| self.other_target(target));
        let artifacts = self.shown(&objects.render_artifacts, "RenderArtifact", |artifact, _| {
            objects.render_artifacts.node(artifact)
        });
        let bindings = self.shown(&objects.registry_bindings, "RegistryBinding", |binding, _| {
            objects.registry_bindings.node(binding)
        });
        objects.registries.node(name).with(targets).with(bindings).with(artifacts)
    }

    fn component(&self, name: &ObjectName) -> Node {
        let versions = &self.objects.component_versions;
        let versions = self.shown(versions, "ComponentVersion", |version, _| versions.node(version));
        self.objects.components.node(name).with(versions)
    }

    fn component_version(&self, name: &ObjectName) -> Node {
        let objects = self.objects;
        let node = objects.component_versions.node(name);
        let Some(version) = objects.component_versions.objects.get(name) else { return node };
        let component = objects.components.node(&name.sibling(&*version.spec.component_ref.name));
        let releases = self.shown(&objects.releases, "Release", |release, _| objects.releases.node(release));
        node.with([component]).with(releases)
    }

    /// Returns the current task of a Target for a chart path.
    fn task(&self, target: &ObjectName, repository: &str) -> Option<Node> {
        let (relevance, task) = self.tasks.get(&(target.clone(), repository.to_owned()))?;
        let node = self.chart(task);
        Some(if *relevance == Relevance::Outdated { node.limited(Ord::min, State::Notice) } else { node })
    }

    /// Returns a RenderTask with its tag.
    fn chart(&self, name: &ObjectName) -> Node {
        let node = self.objects.render_tasks.node(name);
        let Some(task) = self.objects.render_tasks.objects.get(name) else { return node };
        let RenderTaskSpec { base_url, repository, tag, .. } = &task.spec;
        let artifact =
            name.sibling(names::artifact_at(&name.namespace, &Coordinates::new(base_url, repository, tag)));
        // It does not exist before the task starts, or if the task has no Target.
        let artifact = Some(self.objects.render_artifacts.node(&artifact)).filter(|node| !node.has(MISSING));
        node.with(artifact)
    }

    fn render_task(&self, name: &ObjectName) -> Node {
        let node = self.chart(name);
        let Some(task) = self.objects.render_tasks.objects.get(name) else { return node };
        let registry = task.spec.registry_ref.as_ref().map(|it| ObjectName::referred(it, &name.namespace));
        let target = (task.spec.owner_kind == "Target").then(|| self.other_target(&owner(name, task)));
        node.with(registry.map(|registry| self.objects.registries.node(&registry))).with(target)
    }

    fn render_artifact(&self, name: &ObjectName) -> Node {
        let objects = self.objects;
        let node = objects.render_artifacts.node(name);
        let Some(artifact) = objects.render_artifacts.objects.get(name) else { return node };
        let registry =
            artifact.spec.registry_ref.as_ref().map(|it| ObjectName::referred(it, &name.namespace));
        let targets = self.shown(&objects.targets, "Target", |target, _| self.other_target(target));
        node.with(registry.map(|registry| objects.registries.node(&registry))).with(targets)
    }

    fn package_revision(&self, name: &ObjectName) -> Node {
        let revisions = &self.objects.package_revisions;
        // A revision does not need its source any more once it has files.
        let revision = revisions.objects.get(name).filter(|revision| source::is_waiting(revision));
        let sources = revision.and_then(|revision| revision.spec.source.as_ref()).map(source::names);
        let sources = sources.into_iter().flatten().map(|source| revisions.node(&name.sibling(source)));
        revisions.node(name).with(sources)
    }

    /// Returns the nodes of many similar objects. If there are too many, or some of them are not ready, the ready ones
    /// become one line.
    fn shown<K: Traced>(
        &self,
        found: &Found<K>,
        what: &str,
        node: impl Fn(&ObjectName, &K) -> Node,
    ) -> Vec<Node> {
        let mut nodes: Vec<Node> = found.objects.iter().map(|(name, object)| node(name, object)).collect();
        let is_blamed =
            |node: &Node| self.blamed.iter().any(|it| it.kind != "Registry" && node.way_to(it).is_some());
        let is_fine = |node: &Node| node.is_fine() && !is_blamed(node);
        let bad = nodes.iter().filter(|node| !is_fine(node)).count();
        let mut more = None;
        if !self.shows_all && (bad > 0 || nodes.len() > MAX_SHOWN) {
            nodes.sort_by_cached_key(|node| (is_fine(node), !is_blamed(node), Reverse(node.overall())));
            let rest = nodes.split_off(bad.min(MAX_SHOWN));
            more = (!rest.is_empty()).then(|| summary(bad - nodes.len(), rest.len(), what, nodes.is_empty()));
        }
        nodes.into_iter().chain(more).chain(found.gap()).collect()
    }
}

/// Summarises `count` objects that are not shown, of which `bad` are not ready.
fn summary(bad: usize, count: usize, what: &str, is_all: bool) -> Node {
    let more = if is_all { "" } else { "more " };
    let (plural, are) = if count == 1 { ("", "is") } else { ("s", "are") };
    let counted = format!("{} {more}{what}{plural}", grouped(count));
    match bad {
        0 => Node::line(State::Ready, format!("{counted} {are} ready")),
        _ => Node::line(State::Waiting, format!("{counted}, {} of them not ready", grouped(bad))),
    }
}

fn name_of_node(node: &Node) -> ObjectName {
    ObjectName::new(&*node.namespace, &*node.name)
}

/// Returns the object that needs the chart of a task.
fn owner(name: &ObjectName, task: &RenderTask) -> ObjectName {
    let namespace = &*task.spec.owner_namespace;
    let namespace = if namespace.is_empty() { name.namespace.clone() } else { Arc::from(namespace) };
    ObjectName::new(namespace, &*task.spec.owner_name)
}

/// Returns how `task` relates to the state of its Target, if that was read.
fn relevance(target: Option<&Target>, task: &RenderTask) -> Relevance {
    let Some((target, failure)) = target.zip(render_task::failure(task.conditions())) else {
        return Relevance::Possible;
    };
    let is_quoted = target.conditions().iter().any(|condition| condition.message.contains(&failure.message));
    if is_quoted { Relevance::Awaited } else { Relevance::Outdated }
}

/// Orders the tasks for one repository. New content of a Release has a higher generation in its tag.
fn age_of(task: &RenderTask) -> impl Ord + use<> {
    let generation = match task.spec.type_ {
        RenderTaskType::Release => {
            layout::parse_release_tag(&task.spec.tag).map(|(generation, _)| generation)
        }
        RenderTaskType::Bootstrap => layout::parse_bootstrap_tag(&task.spec.tag),
    };
    (generation, task.metadata.creation_timestamp.as_ref().map(|time| time.0))
}
