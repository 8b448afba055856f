//! Which objects a tree shows below an object of each kind.

use solar_api::conditions::installed;
use solar_api::{ChartState, RenderTaskType};
use solar_core::charts::layout;
use solar_core::naming::object::ObjectName;
use solar_core::reference_grant::effect;
use solar_core::render_task::{self, CachedRenderTask};
use solar_core::reporting::condition;
use solar_core::reporting::wording::{counted, grouped};
use solar_core::store::table::IndexKey;
use solar_core::target_report::{Chart, Health, Trouble};
use solar_core::targets;

use crate::finding::{detail, findings};
use crate::phase::Phase;
use crate::references::{needs, registry_bindings};
use crate::{Gap, Node, Object, ObjectFinding, Query, Snapshot};

/// The most similar objects that are shown, unless all are requested.
const MAX_SHOWN: usize = 10;

/// Builds nodes. It asks the snapshot for everything that it shows, so that the caller can read what is lacking.
pub(crate) struct Branches<'s> {
    pub snapshot: &'s Snapshot,
    /// The objects on the way to the cause of the root, which are always shown.
    pub way: Vec<Object>,
    pub shows_all: bool,
}

/// Where the objects that refer to another one can be.
#[derive(Clone, Copy, PartialEq)]
enum Scope {
    Namespace,
    Everywhere,
}

/// A list of the objects of one kind that refer to another one.
struct Referrers {
    objects: Vec<Object>,
    /// The line that says why objects may be missing.
    gap: Option<Node>,
}

impl Branches<'_> {
    /// Returns the node of an object without children.
    pub fn node(&self, object: &Object) -> Node {
        let (namespace, name) = (object.name.namespace.to_string(), object.name.name.to_string());
        let mut node = Node {
            kind: object.kind,
            namespace,
            name,
            detail: detail(&self.snapshot.cache, object),
            ..Node::default()
        };
        node.edit(|own| *own = findings(self.snapshot, object));
        node
    }

    /// Adds the children of the root.
    pub fn of(&self, root: Node) -> Node {
        let (object, cache) = (root.object(), &self.snapshot.cache);
        let name = &object.name;
        let plain = |referrers: Referrers, what| self.shown(referrers, what, |it| self.brief(it));
        // The last reference of a binding is what it binds, and comes first.
        let needed = needs(cache, &object).into_iter().rev().map(|it| match it.kind {
            "Release" => self.release(&it),
            // A RegistryBinding works whether its Target is ready or not.
            "Target" if object.kind == "RegistryBinding" => self.brief(&it).aside(),
            "Target" => self.brief(&it),
            _ => self.node(&it),
        });
        let mut root = match object.kind {
            "Target" => self.target(root),
            "Release" => {
                let mut release = self.release(&object);
                let bindings: Vec<_> =
                    self.bindings(name, &IndexKey::Release(name.clone())).into_iter().collect();
                // Bindings that cannot be read have a line, too.
                if let Some(cached) = cache.releases.get(name).filter(|_| bindings.is_empty()) {
                    let why = cached.selector.as_ref().and_then(|_| self.closed_targets(name));
                    release.edit(|it| it.push(not_bound(why.as_deref().unwrap_or(crate::triage::UNBOUND))));
                }
                release.with(bindings)
            }
            "Profile" => {
                let bindings = cache
                    .profiles
                    .get(name)
                    .map(|it| self.bindings(&it.release, &IndexKey::Profile(name.clone())));
                let why =
                    bindings.as_ref().filter(|it| it.is_empty()).and_then(|_| self.closed_targets(name));
                let mut profile = root.with(needed).with(bindings.into_iter().flatten());
                profile.edit(|it| it.extend(why.as_deref().map(not_bound)));
                profile
            }
            "Registry" => {
                let key = IndexKey::Registry(name.clone());
                let mut artifacts =
                    self.referrers("RenderArtifact", "registryRef.name", name, &key, Scope::Everywhere);
                artifacts.objects.retain(|artifact| self.node(artifact).phase() < Phase::Ready);
                root.with(plain(
                    self.referrers("Target", "renderRegistryRef.name", name, &key, Scope::Everywhere),
                    "Target",
                ))
                .with(plain(
                    self.referrers("RegistryBinding", "registryRef.name", name, &key, Scope::Namespace),
                    "RegistryBinding",
                ))
                .with(plain(artifacts, "RenderArtifact"))
            }
            "Component" => {
                self.snapshot.ask(Query::all("Registry", Some(name.namespace.clone())));
                // A version without the reference may belong to it, too.
                let without_reference = Query::all("ComponentVersion", Some(name.namespace.clone()));
                self.snapshot
                    .ask(Query { fields: "spec.componentRef.name=".to_owned(), ..without_reference });
                let key = IndexKey::Component(name.clone());
                let versions =
                    self.referrers("ComponentVersion", "componentRef.name", name, &key, Scope::Namespace);
                root.with(needed).with(plain(versions, "ComponentVersion"))
            }
            "ComponentVersion" => {
                let version = cache.component_versions.get(name).filter(|it| it.needs_component);
                let component = version.map(|it| Object::new("Component", &it.component));
                let key = IndexKey::ComponentVersion(name.clone());
                let releases =
                    self.referrers("Release", "componentVersionRef.name", name, &key, Scope::Everywhere);
                root.with(component.map(|it| self.node(&it))).with(plain(releases, "Release"))
            }
            "RenderTask" => {
                let task = cache.render_tasks.get(name).filter(|task| task.owner_kind.is_target());
                root.with(needed).with(task.map(|task| self.brief(&Object::new("Target", &task.owner))))
            }
            "RenderArtifact" => {
                let key = IndexKey::Artifact(name.clone());
                let bindings =
                    self.referrers("RenderBinding", "renderArtifactRef.name", name, &key, Scope::Namespace);
                let owners = cache.render_bindings.by(&key).filter(|it| it.owner_kind.is_target());
                let objects = owners.map(|binding| Object::new("Target", &binding.owner)).collect();
                root.with(needed).with(plain(Referrers { objects, ..bindings }, "Target"))
            }
            _ => root.with(needed),
        };
        let release =
            needs(cache, &object).into_iter().chain([object.clone()]).find(|it| it.kind == "Release");
        self.add_charts(&mut root, release.as_ref().map(|release| &release.name));
        root
    }

    /// Returns which grant keeps the selector of `owner` from Targets, if the reader may list the grants.
    fn closed_targets(&self, owner: &ObjectName) -> Option<String> {
        self.snapshot.ask(Query::all("ReferenceGrant", None));
        effect::for_selectors(&self.snapshot.cache, &owner.namespace)
    }

    /// Returns the node of an object that is not the subject. Of a Target, only the first finding matters.
    fn brief(&self, object: &Object) -> Node {
        let mut node = self.node(object);
        if object.kind == "Target" {
            node.edit(|findings| findings.truncate(1));
        }
        node
    }

    fn target(&self, root: Node) -> Node {
        let (cache, name) = (&self.snapshot.cache, &root.object().name);
        let (bound, owned) = (IndexKey::Target(name.clone()), IndexKey::Owner(name.clone()));
        let tasks = self.referrers("RenderTask", "ownerName", name, &owned, Scope::Namespace);
        if self.snapshot.deleted.contains_key(&root.object()) {
            self.referrers("RenderBinding", "ownerName", name, &owned, Scope::Namespace);
        }
        // While the Target is ready, it does not wait for its Registry.
        let registry = cache.targets.get(name).map(|it| self.node(&Object::new("Registry", &it.registry)));
        let registry = registry.map(|node| if self.way.is_empty() { node.aside() } else { node });
        // Bindings with a selector have no name in `targetRef`.
        let gaps = [name, &name.sibling("")]
            .map(|to| self.referrers("RegistryBinding", "targetRef.name", to, &bound, Scope::Everywhere).gap);
        let pulls =
            Referrers { objects: registry_bindings(cache, name), gap: gaps.into_iter().flatten().next() };
        let with_registry = |binding: &Object| {
            let registry = needs(cache, binding).into_iter().filter(|it| it.kind == "Registry");
            self.node(binding).with(registry.map(|it| self.node(&it).aside()))
        };
        let bindings = self.referrers("ReleaseBinding", "targetRef.name", name, &bound, Scope::Everywhere);
        let releases = self.shown(bindings, "Release", |binding| {
            let release = needs(cache, binding).into_iter().filter(|it| it.kind == "Release");
            let task = |release: &Object| {
                self.task(name, &layout::release_repository(&name.namespace, &release.name))
            };
            self.node(binding).with(release.map(|it| self.release(&it).with(task(&it))))
        });
        root.with(registry)
            .with(pulls.objects.iter().map(with_registry).filter(|node| !self.is_fine(node)))
            .with(releases)
            .with(self.task(name, &layout::bootstrap_repository(name)))
            .with(self.report(name, None))
            .with(tasks.gap)
            .with(pulls.gap)
    }

    /// Returns a Release with its ComponentVersion. No Target waits for the descriptor.
    fn release(&self, release: &Object) -> Node {
        self.node(release).with(needs(&self.snapshot.cache, release).iter().map(|it| self.node(it).aside()))
    }

    /// Returns the ReleaseBindings of `release` that have `key`, with their Targets.
    fn bindings(&self, release: &ObjectName, key: &IndexKey) -> Vec<Node> {
        let bindings = self.referrers("ReleaseBinding", "releaseRef.name", release, key, Scope::Namespace);
        self.shown(bindings, "ReleaseBinding", |binding| {
            let targets = needs(&self.snapshot.cache, binding).into_iter().filter(|it| it.kind == "Target");
            self.node(binding).with(targets.map(|target| self.brief(&target)))
        })
    }

    /// Adds the artifact below each task, and below each Target what it has of `release`. These are many objects, so they are
    /// only read for the nodes that are shown.
    fn add_charts(&self, node: &mut Node, release: Option<&ObjectName>) {
        let name = &node.object().name;
        if let ("Target", Some(release)) = (node.kind, release) {
            if node.phase() < Phase::Ready {
                self.referrers(
                    "RenderTask",
                    "ownerName",
                    name,
                    &IndexKey::Owner(name.clone()),
                    Scope::Namespace,
                );
                node.children.extend(self.task(name, &layout::release_repository(&name.namespace, release)));
            }
            node.children.extend(self.report(name, Some(release)));
        }
        node.children.iter_mut().for_each(|child| self.add_charts(child, release));
        let binding =
            self.snapshot.cache.release_bindings.get(name).filter(|_| node.kind == "ReleaseBinding");
        let workload = binding.and_then(|it| crate::published::line(&self.snapshot.cache, it));
        node.children.splice(..0, workload.map(|it| line("ready", it)));
        if let Some(task) = self.snapshot.cache.render_tasks.get(name).filter(|_| node.kind == "RenderTask") {
            // It does not exist before the task starts, or if the task has no Target.
            let artifact = self.node(&Object::new("RenderArtifact", task.artifact()));
            node.children.splice(..0, Some(artifact).filter(|it| !it.has(ObjectFinding::MISSING)));
        }
    }

    /// Returns the current task of a Target for a chart path. Outdated tasks are kept until the next bootstrap chart is ready.
    fn task(&self, target: &ObjectName, path: &str) -> Option<Node> {
        let cache = &self.snapshot.cache;
        let object = |task: &CachedRenderTask| Object::new("RenderTask", &task.meta.name);
        let has_failed = cache
            .targets
            .get(target)
            .is_some_and(|it| targets::failure(&it.status.get().conditions).is_some());
        let is_outdated = |task: &CachedRenderTask| {
            !has_failed && render_task::failure(&task.status.get().conditions).is_some()
        };
        let generation = |task: &CachedRenderTask| match task.type_ {
            RenderTaskType::Release => {
                layout::parse_release_tag(&task.coordinates.tag).map(|(generation, _)| generation)
            }
            RenderTaskType::Bootstrap => layout::parse_bootstrap_tag(&task.coordinates.tag),
        };
        let tasks = cache
            .render_tasks
            .by(&IndexKey::Owner(target.clone()))
            .filter(|it| it.coordinates.chart_path() == path);
        let task =
            tasks.max_by_key(|it| (self.way.contains(&object(it)), !is_outdated(it), generation(it)))?;
        let node = self.node(&object(task));
        Some(if is_outdated(task) { node.aside() } else { node })
    }

    /// Returns the report of `target` with its charts: only that of `release`, or else all.
    fn report(&self, target: &ObjectName, release: Option<&ObjectName>) -> Option<Node> {
        let cache = &self.snapshot.cache;
        condition::find(&cache.targets.get(target)?.status.get().conditions, installed::TYPE)?;
        let node = Some(self.node(&Object::new("TargetReport", target)))
            .filter(|it| !it.has(ObjectFinding::MISSING))?;
        let Some(report) = cache.reports.get(target).and_then(|it| it.observation.as_ref()) else {
            return Some(node);
        };
        let unique_name = release.map(|name| cache.releases.get(name)?.status.get().effective_unique_name);
        let mut releases: Vec<_> = report
            .releases
            .iter()
            .filter(|it| unique_name.as_ref().is_none_or(|name| name.as_deref() == Some(&it.name)))
            .collect();
        // Only the first ones may be shown.
        releases.sort_by_key(|it| !it.state.is_problem() && !it.is_unhealthy());
        let bootstrap = Some(&report.bootstrap).filter(|it| it.state != ChartState::Installed);
        let mut lines: Vec<_> =
            bootstrap.into_iter().chain(releases).map(|chart| line("ready", describe(chart))).collect();
        if !self.shows_all && lines.len() > MAX_SHOWN {
            let rest = lines.split_off(MAX_SHOWN).len();
            lines.push(line("ready", format!("{} more", grouped(rest))));
        }
        Some(node.with(lines))
    }

    /// Returns the objects of `kind` with `key`, whose field `spec.FIELD` has the name of `to`.
    fn referrers(
        &self,
        kind: &'static str,
        field: &str,
        to: &ObjectName,
        key: &IndexKey,
        scope: Scope,
    ) -> Referrers {
        let cache = &self.snapshot.cache;
        let ask = |namespace| {
            let query = Query { fields: format!("spec.{field}={}", to.name), ..Query::all(kind, namespace) };
            self.snapshot.ask(query).and_then(|answer| answer.as_ref().err())
        };
        let at_home = || ask(Some(to.namespace.clone())).map(|gap| gap.describe(kind));
        let why = match (scope == Scope::Everywhere).then(|| ask(None)) {
            None => at_home(),
            Some(Some(gap @ Gap::Forbidden(_))) => {
                at_home().or(Some(format!("in other namespaces: {}", gap.describe(kind))))
            }
            Some(gap) => gap.map(|gap| gap.describe(kind)),
        };
        let unreadable = || {
            let name = cache.unreadable.names(kind).next()?;
            Some(format!("{kind} {name}: {}", cache.unreadable.get(kind, name)?.message()))
        };
        let gap = |why| line("notice", format!("{}s may be missing here: {why}", kind.to_lowercase()));
        let found = cache.table(kind).into_iter().flat_map(|table| table.by(key));
        Referrers {
            objects: found.map(|it| Object::new(kind, &it.meta().name)).collect(),
            gap: why.or_else(unreadable).map(gap),
        }
    }

    /// Returns the nodes of many similar objects. If there are too many, or some of them are not ready, the ready ones
    /// become one line.
    fn shown(&self, referrers: Referrers, what: &str, node: impl Fn(&Object) -> Node) -> Vec<Node> {
        let mut nodes: Vec<_> = referrers.objects.iter().map(node).collect();
        let bad = nodes.iter().filter(|node| !self.is_fine(node)).count();
        if !self.shows_all && (bad > 0 || nodes.len() > MAX_SHOWN) {
            nodes.sort_by_cached_key(|node| (self.is_fine(node), !self.leads_to_cause(node), overall(node)));
            let rest = nodes.split_off(bad.min(MAX_SHOWN)).len();
            nodes.extend((rest > 0).then(|| others(bad - nodes.len(), rest, what, nodes.is_empty())));
        }
        nodes.extend(referrers.gap);
        nodes
    }

    fn leads_to_cause(&self, node: &Node) -> bool {
        self.way.iter().any(|it| it.kind != "Registry" && node.is(it))
            || node.children.iter().any(|it| self.leads_to_cause(it))
    }

    /// Returns whether a node needs no attention.
    fn is_fine(&self, node: &Node) -> bool {
        node.state == "ready" && overall(node) == Phase::Ready && !self.leads_to_cause(node)
    }
}

/// Returns the worst phase of an object and everything below it.
fn overall(node: &Node) -> Phase {
    node.children.iter().map(overall).fold(node.phase(), Phase::min)
}

fn not_bound(why: &str) -> ObjectFinding {
    ObjectFinding::new(Phase::Ready, "NotBound", why)
}

fn line(state: &'static str, detail: String) -> Node {
    Node { detail, state, ..Node::default() }
}

/// Returns the line for `count` objects that are not shown, of which `bad` are not ready.
fn others(bad: usize, count: usize, what: &str, is_all: bool) -> Node {
    let more = if is_all { "" } else { "more " };
    let are = if count == 1 { "is" } else { "are" };
    let counted = counted(count, &format!("{more}{what}"));
    match bad {
        0 => line("ready", format!("{counted} {are} ready")),
        _ => line("waiting", format!("{counted}, {} of them not ready", grouped(bad))),
    }
}

/// Returns a line such as `web: Installed, chart 6.7.1`.
fn describe(chart: &Chart) -> String {
    let has = if chart.state == ChartState::Installed { "" } else { "installed " };
    let version = chart.version.iter().map(|version| format!(", {has}chart {version}"));
    let app = chart.app_version.iter().map(|version| format!(", app {version}"));
    let rest: String =
        version.chain(app).chain(chart.message.iter().map(|message| format!(": {message}"))).collect();
    let crashes = chart.restarts.iter().map(|it| format!("; {}", it.describe()));
    let unchecked = chart.unchecked.iter().map(|it| format!("; not checked: {it}"));
    let rest = rest + &crashes.chain(unchecked).collect::<String>();
    match chart.health {
        _ if chart.is_unhealthy() => {
            format!("{}: {}{rest}", chart.name, chart.trouble().map_or("", Trouble::word))
        }
        _ if chart.has_drifted && chart.state == ChartState::Installed => {
            format!("{}: Drifted{rest}", chart.name)
        }
        Health::NothingChecked => format!("{}: Installed{rest}; nothing checked", chart.name),
        Health::Unreported if chart.state == ChartState::Installed => {
            format!("{}: Installed{rest}; health is not reported", chart.name)
        }
        _ => format!("{}: {}{rest}", chart.name, chart.state.as_str()),
    }
}
