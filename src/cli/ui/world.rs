//! The objects that the pages show, and the watches that keep them up to date. Values and Secrets are never stored.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::pin::pin;
use std::sync::{PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use futures::future::join_all;
use futures::{FutureExt as _, StreamExt as _};
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client};
use solar_api as api;
use solar_core::cache::{Cache, HasTable};
use solar_core::component::CachedComponent;
use solar_core::component_version::CachedComponentVersion;
use solar_core::condition;
use solar_core::object::ObjectName;
use solar_core::registry::CachedRegistry;
use solar_core::registry_binding::CachedRegistryBinding;
use solar_core::release::CachedRelease;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::render_artifact::CachedRenderArtifact;
use solar_core::render_task::CachedRenderTask;
use solar_core::rollout::CachedRevision;
use solar_core::table::IndexKey;
use solar_core::target::CachedTarget;
use solar_core::target_report::CachedReport;
use solar_core::unreadable::Unreadable;
use solar_explain::advice::CHECK_CONTROLLER;
use solar_explain::fleet::{Fleet, State};
use solar_explain::{Explanation, Facts, Object, Unwritten};

use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::{Namespaced, Problem, Seen, kind_name};
use crate::cli::{connect, status, unwritten};

/// Objects per page of a list.
const PAGE: u32 = 500;
/// How often the Lease and the events are read.
const DETAILS_INTERVAL: Duration = Duration::from_secs(10);
/// How long the API server may take to say its version.
const PATIENCE: Duration = Duration::from_secs(5);
/// The longest wait before a list is tried again.
const MAX_RETRY: Duration = Duration::from_secs(8);

/// How far the objects of a kind are known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Listing {
    Loading,
    Current,
    /// They are missing or outdated, for this cause.
    Failed(String),
}

#[derive(Default)]
pub(super) struct World {
    /// Finished RenderTasks and pushed RenderArtifacts are left out, unless an artifact is being deleted.
    pub cache: Cache,
    states: Fleet,
    /// The chart version of each release in a report, in the report's order.
    pub installed: BTreeMap<ObjectName, Box<[Option<Box<str>>]>>,
    /// The chart version of each ComponentVersion.
    pub offered: BTreeMap<ObjectName, Box<str>>,
    pub listings: BTreeMap<&'static str, Listing>,
    unwritten: BTreeMap<Object, Unwritten>,
    /// The states that replace those of Targets with an `unwritten` status.
    refused: Fleet,
    /// Says that no controller is working, or that the API server does not respond.
    pub warning: Option<String>,
    /// The only namespace that is followed.
    pub namespace: Option<String>,
    /// The number of changes so far.
    pub changes: u64,
}

impl World {
    pub fn has_listed(&self, kind: &str) -> bool {
        self.listings.get(kind) == Some(&Listing::Current)
    }

    /// Returns the Targets with their states, as `status` counts them.
    pub fn targets(&self) -> impl Iterator<Item = (&ObjectName, &State)> {
        self.states.iter().map(|(name, state)| (name, self.refused.get(name).unwrap_or(state)))
    }

    pub fn state(&self, target: &ObjectName) -> Option<&State> {
        self.refused.get(target).or_else(|| self.states.get(target))
    }

    /// Returns a number that changes with a Target, its report, its bindings and their Releases.
    pub fn version_of(&self, target: &ObjectName) -> u64 {
        let (cache, mut hasher) = (&self.cache, DefaultHasher::new());
        cache.targets.get(target).map(|it| &it.meta.resource_version).hash(&mut hasher);
        cache.reports.get(target).map(|it| &it.meta.resource_version).hash(&mut hasher);
        for binding in cache.release_bindings.by(&IndexKey::Target(target.clone())) {
            (
                &binding.meta.resource_version,
                cache.releases.get(&binding.release).map(|it| &it.meta.resource_version),
            )
                .hash(&mut hasher);
        }
        hasher.finish()
    }

    pub fn explain(&self, kind: &'static str, name: &ObjectName) -> Option<Explanation> {
        let is_missing = |object: &Object| {
            self.has_listed(object.kind)
                && self.namespace.as_ref().is_none_or(|it| **it == *object.name.namespace)
        };
        let facts = Facts { cache: &self.cache, is_missing: &is_missing, unwritten: &self.unwritten };
        solar_explain::explain(facts, &Object::new(kind, name))
    }

    /// Marks the Targets whose status the controller cannot write. Their next change removes the mark.
    fn set_unwritten(&mut self, unwritten: BTreeMap<Object, Unwritten>) {
        self.refused.clear();
        for (object, refused) in unwritten.iter().filter(|(object, _)| object.kind == "Target") {
            if self
                .cache
                .targets
                .get(&object.name)
                .is_some_and(|it| it.meta.resource_version == refused.resource_version)
            {
                self.refused.insert(object.name.clone(), State::unwritten(refused));
            }
        }
        self.unwritten = unwritten;
    }
}

/// The cached form `R` of an object, and what else the pages need of it.
#[derive(Clone, Debug)]
struct With<R, X>(R, X);

impl From<&api::Target> for With<CachedTarget, State> {
    fn from(target: &api::Target) -> Self {
        Self(target.into(), target.into())
    }
}

impl From<&api::TargetReport> for With<CachedReport, Box<[Option<Box<str>>]>> {
    fn from(report: &api::TargetReport) -> Self {
        Self(
            report.into(),
            report.spec.releases.iter().map(|it| it.chart_version.as_deref().map(Into::into)).collect(),
        )
    }
}

impl From<&api::ComponentVersion> for With<CachedComponentVersion, Box<str>> {
    fn from(version: &api::ComponentVersion) -> Self {
        let spec = &version.spec;
        let helm = spec.resources.get(&spec.entrypoint.resource_name).and_then(|it| it.helm.as_ref());
        Self(
            version.into(),
            helm.map(|it| &it.version).filter(|it| !it.is_empty()).unwrap_or(&spec.tag).as_str().into(),
        )
    }
}

/// Stores an object, or removes it.
type Store<R> = fn(&mut World, &ObjectName, Option<R>);

fn plain<R: HasTable>(world: &mut World, name: &ObjectName, object: Option<R>) {
    match object {
        Some(object) => world.cache.insert(object),
        None => world.cache.remove::<R>(name),
    };
}

fn with<R: HasTable, X>(
    world: &mut World,
    name: &ObjectName,
    object: Option<With<R, X>>,
    map: fn(&mut World) -> &mut BTreeMap<ObjectName, X>,
) {
    let (cached, more) = object.map(|With(cached, more)| (cached, more)).unzip();
    plain(world, name, cached);
    match more {
        Some(more) => map(world).insert(name.clone(), more),
        None => map(world).remove(name),
    };
}

/// A cluster, and what is known about it.
pub(super) struct Source {
    pub client: Client,
    /// Address of the API server.
    pub url: String,
    pub clock: Clock,
    world: RwLock<World>,
}

impl Source {
    pub fn new(client: Client, url: String, namespace: Option<String>) -> Self {
        Self {
            client,
            url,
            clock: Clock::machine(),
            world: RwLock::new(World { namespace, ..World::default() }),
        }
    }

    pub fn world(&self) -> RwLockReadGuard<'_, World> {
        self.world.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, change: impl FnOnce(&mut World)) {
        let mut world = self.world.write().unwrap_or_else(PoisonError::into_inner);
        world.changes += 1;
        change(&mut world);
    }

    /// Keeps the world up to date, forever.
    pub async fn follow(&self) {
        join_all([
            self.watch::<api::Target, _>(|world, name, it: Option<With<CachedTarget, _>>| {
                world.refused.remove(name);
                with(world, name, it, |it| &mut it.states);
            })
            .boxed(),
            self.watch::<api::TargetReport, _>(|world, name, it: Option<With<CachedReport, _>>| {
                with(world, name, it, |it| &mut it.installed);
            })
            .boxed(),
            self.watch::<api::ComponentVersion, _>(
                |world, name, it: Option<With<CachedComponentVersion, _>>| {
                    with(world, name, it, |it| &mut it.offered);
                },
            )
            .boxed(),
            self.watch::<api::Component, _>(plain::<CachedComponent>).boxed(),
            self.watch::<api::Release, _>(plain::<CachedRelease>).boxed(),
            self.watch::<api::ReleaseRevision, _>(plain::<CachedRevision>).boxed(),
            self.watch::<api::ReleaseBinding, _>(plain::<CachedReleaseBinding>).boxed(),
            self.watch::<api::Registry, _>(plain::<CachedRegistry>).boxed(),
            self.watch::<api::RegistryBinding, _>(plain::<CachedRegistryBinding>).boxed(),
            self.watch::<api::RenderTask, CachedRenderTask>(|world, name, it| {
                plain(world, name, it.filter(is_unfinished));
            })
            .boxed(),
            self.watch::<api::RenderArtifact, CachedRenderArtifact>(|world, name, it| {
                plain(world, name, it.filter(|it| it.meta.terminating || it.status.get().digest.is_none()));
            })
            .boxed(),
            self.read_details().boxed(),
        ])
        .await;
    }

    async fn read_details(&self) {
        let Self { client, clock, .. } = self;
        let namespace = self.world().namespace.clone();
        loop {
            let (warning, unwritten) = tokio::join!(
                status::read_lease(client, clock),
                unwritten::read(client, namespace.as_deref(), clock)
            );
            // The watches only notice after minutes that packets are dropped.
            let is_silent = tokio::time::timeout(PATIENCE, client.apiserver_version()).await.is_err();
            self.change(|world| {
                world.warning = if is_silent {
                    Some(format!("the API server {} does not respond, so this page is out of date", self.url))
                } else {
                    warning.map(|warning| format!("{warning}. Check it with: {CHECK_CONTROLLER}"))
                };
                world.set_unwritten(unwritten);
            });
            tokio::time::sleep(DETAILS_INTERVAL).await;
        }
    }

    /// Lists again after each failure, because only the end of a list shows that the objects are current.
    async fn watch<K: Namespaced, R>(&self, store: Store<R>)
    where
        R: for<'a> From<&'a K> + Clone + Debug + Send + Sync + 'static,
    {
        let (kind, namespace) = (kind_name::<K>(), self.world().namespace.clone());
        let api: Api<Seen<K, R>> = match &namespace {
            Some(namespace) => Api::namespaced(self.client.clone(), namespace),
            None => Api::all(self.client.clone()),
        };
        let put = |world: &mut World, name: &ObjectName, object: Option<Result<R, Box<Unreadable>>>| {
            world.cache.unreadable.remove(kind, name);
            if let Some(Err(unreadable)) = object {
                store(world, name, None);
                world.states.extend((kind == "Target").then(|| (name.clone(), State::from(&*unreadable))));
                world.cache.unreadable.insert(kind, *unreadable);
            } else {
                store(world, name, object.and_then(Result::ok));
            }
        };
        let known = |world: &World| -> BTreeSet<ObjectName> {
            let names = world.cache.table(kind).into_iter().flat_map(|table| table.names());
            names.chain(world.cache.unreadable.names(kind)).cloned().collect()
        };
        self.change(|world| drop(world.listings.insert(kind, Listing::Loading)));
        let mut retry = Duration::from_secs(1);
        loop {
            let mut events = pin!(watcher::watcher(api.clone(), watcher::Config::default().page_size(PAGE)));
            let mut unseen = BTreeSet::new();
            let problem = loop {
                match events.next().await {
                    Some(Ok(Event::Init)) => unseen = known(&self.world()),
                    Some(Ok(Event::InitApply(object) | Event::Apply(object))) => {
                        let name = object.name();
                        unseen.remove(&name);
                        self.change(|world| put(world, &name, Some(object.cached)));
                    }
                    Some(Ok(Event::Delete(object))) => self.change(|world| put(world, &object.name(), None)),
                    Some(Ok(Event::InitDone)) => self.change(|world| {
                        for name in std::mem::take(&mut unseen) {
                            put(world, &name, None);
                        }
                        world.listings.insert(kind, Listing::Current);
                        retry = Duration::from_secs(1);
                    }),
                    // The watcher lists again by itself.
                    Some(Err(watcher::Error::WatchError(status))) if status.code == 410 => {}
                    Some(Err(error)) => break status::problem(error),
                    None => return,
                }
                // A long list must not delay the pages.
                tokio::task::coop::consume_budget().await;
            };
            self.change(|world| {
                if matches!(problem, Problem::NotFound | Problem::Forbidden(_)) {
                    for name in known(world) {
                        put(world, &name, None);
                    }
                }
                world.listings.insert(kind, Listing::Failed(self.describe(&problem, namespace.is_some())));
            });
            tokio::time::sleep(retry).await;
            retry = MAX_RETRY.min(retry * 2);
        }
    }

    /// Returns a text without the kind, so that kinds with the same problem share a note.
    fn describe(&self, problem: &Problem, has_namespace: bool) -> String {
        match problem {
            Problem::NotFound => "the CRD is not installed: apply crds/, or correct --context".to_owned(),
            Problem::Forbidden(_) if has_namespace => {
                "you may not list and watch them in this namespace".to_owned()
            }
            Problem::Forbidden(_) => {
                "you may not list and watch them in all namespaces: choose one with --namespace".to_owned()
            }
            problem => {
                connect::explain("them", &self.url, problem)
                    + ". After a change of the kubeconfig, start this command again"
            }
        }
    }
}

fn is_unfinished(task: &CachedRenderTask) -> bool {
    !condition::is_true(&task.status.get().conditions, api::conditions::render_task::JOB_SUCCEEDED)
}
