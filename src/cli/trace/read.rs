//! Reads the objects of a tree from the API server.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::join_all;
use kube::api::ListParams;
use kube::{Api, Client};
use solar_api::{ObjectReference, Release, ReleaseBinding, RenderBinding};
use solar_core::object::ObjectName;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::unreadable::Unreadable;

use super::kinds::{self, Finding, Kind, MISSING, State, Traced, UNREADABLE};
use super::objects::{Found, Objects};
use super::tree::{MAX_SHOWN, Trace};
use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::{Problem, Seen, Whole, kind_name};
use crate::cli::unwritten;

/// Objects per page of a list.
const PAGE: u32 = 500;
/// The longest list, in pages.
const MAX_PAGES: usize = 20;
/// Objects of one namespace that are read one by one. If there are more, one list is cheaper.
const MAX_GETS: usize = 20;

/// Why an object could not be read.
enum Refusal {
    /// There is no such object.
    Absent,
    /// The API server does not know the kind.
    Undefined,
    /// Any other cause.
    Problem(Problem),
}

impl Refusal {
    fn of(error: kube::Error) -> Self {
        if let kube::Error::Api(status) = &error
            && status.is_not_found()
        {
            // Without a CRD the path is unknown, and the response names no object.
            let names_object = status.details.as_ref().is_some_and(|details| !details.name.is_empty());
            return if names_object { Self::Absent } else { Self::Undefined };
        }
        Self::Problem(error.into())
    }

    fn explain<K: Traced>(&self) -> String {
        let kind = kind_name::<K>();
        match self {
            Self::Absent => format!("this {kind} does not exist"),
            Self::Undefined => format!("the definition of {kind} is not installed in this cluster"),
            Self::Problem(problem) => problem.to_string(),
        }
    }

    fn finding<K: Traced>(&self) -> Finding {
        match self {
            Self::Absent => Finding::new(State::Failed, MISSING, self.explain::<K>()),
            _ => Finding::unreadable(&self.explain::<K>()),
        }
    }
}

/// An object as the API server shows it. One that cannot be parsed does not hide the others in its list.
type Shown<K> = Seen<K, Whole<K>>;

impl<K: Traced> Found<K> {
    fn add(&mut self, shown: Shown<K>) {
        let name = shown.name();
        match shown.cached {
            Ok(Whole(object)) => drop(self.objects.insert(name, object)),
            Err(unreadable) => self.add_unreadable(*unreadable),
        }
    }

    fn add_unreadable(&mut self, unreadable: Unreadable) {
        let finding = Finding::new(State::Failed, UNREADABLE, unreadable.message());
        self.missing.insert(unreadable.meta.name.clone(), finding);
        self.unreadable.push(unreadable);
    }

    /// Reads the objects of this kind in `wanted`.
    async fn read(&mut self, client: &Client, wanted: &[(&str, ObjectName)]) {
        let mut by_namespace: BTreeMap<&Arc<str>, Vec<&ObjectName>> = BTreeMap::new();
        for (_, name) in wanted.iter().filter(|(kind, _)| *kind == kind_name::<K>()) {
            by_namespace.entry(&name.namespace).or_default().push(name);
        }
        for (namespace, names) in by_namespace {
            if names.len() > MAX_GETS {
                self.list_named(client, namespace, &names).await;
                continue;
            }
            let read = join_all(names.iter().map(|name| get::<K>(client, name))).await;
            for (name, read) in names.into_iter().zip(read) {
                match read {
                    Ok(shown) => self.add(shown),
                    Err(refusal) => drop(self.missing.insert(name.clone(), refusal.finding::<K>())),
                }
            }
        }
    }

    /// Reads many objects of a namespace with one list.
    async fn list_named(&mut self, client: &Client, namespace: &str, names: &[&ObjectName]) {
        let mut listed = Self::default();
        let refusal = listed.pages(Api::namespaced(client.clone(), namespace), "").await.err();
        let unlisted = refusal.map(|refusal| refusal.explain::<K>()).or(listed.unlisted);
        let missing = match unlisted {
            Some(why) => Finding::unreadable(&why),
            None => Refusal::Absent.finding::<K>(),
        };
        for name in names {
            match listed.objects.remove(*name) {
                Some(object) => drop(self.objects.insert((*name).clone(), object)),
                None => drop(self.missing.insert((*name).clone(), missing.clone())),
            }
        }
        listed.unreadable.into_iter().for_each(|it| self.add_unreadable(it));
    }

    /// Lists the objects that match `fields` and `keep`, in all namespaces or at least in `home`.
    async fn list(
        &mut self,
        client: &Client,
        scope: Scope<'_>,
        fields: String,
        keep: impl Fn(&ObjectName, &K) -> bool,
    ) {
        let Scope { home, everywhere } = scope;
        let mut listed = Self::default();
        let mut ended = Ok(());
        if everywhere {
            ended = listed.pages(Api::all(client.clone()), &fields).await;
        }
        let is_forbidden = matches!(ended, Err(Refusal::Problem(Problem::Forbidden(_))));
        if !everywhere || is_forbidden {
            let within = listed.pages(Api::namespaced(client.clone(), home), &fields).await;
            let others =
                ended.err().map(|refusal| format!("in other namespaces: {}", refusal.explain::<K>()));
            listed.unlisted = others.or(listed.unlisted);
            ended = within;
        }
        if let Err(refusal) = ended {
            listed.unlisted = Some(refusal.explain::<K>());
        }
        let skipped = listed
            .unreadable
            .first()
            .map(|it| format!("{} {}: {}", kind_name::<K>(), it.meta.name, it.message()));
        self.unlisted = self.unlisted.take().or(listed.unlisted).or(skipped);
        self.objects.extend(listed.objects.into_iter().filter(|(name, object)| keep(name, object)));
    }

    async fn pages(&mut self, api: Api<Shown<K>>, fields: &str) -> Result<(), Refusal> {
        let mut params = ListParams::default().limit(PAGE).fields(fields);
        for _ in 0..MAX_PAGES {
            let page = api.list(&params).await.map_err(Refusal::of)?;
            page.items.into_iter().for_each(|shown| self.add(shown));
            match page.metadata.continue_.filter(|token| !token.is_empty()) {
                Some(token) => params = params.continue_token(&token),
                None => return Ok(()),
            }
        }
        self.unlisted = Some(format!("only the first {} were read", self.objects.len()));
        Ok(())
    }
}

/// Returns whether the object is not ready.
fn is_waiting<K: Traced>(object: &K) -> bool {
    kinds::findings(object).iter().any(|finding| finding.state >= State::Waiting)
}

/// Where to list: in the namespace `home`, or everywhere, if that is permitted.
#[derive(Clone, Copy)]
struct Scope<'n> {
    home: &'n str,
    everywhere: bool,
}

async fn get<K: Traced>(client: &Client, name: &ObjectName) -> Result<Shown<K>, Refusal> {
    // A reference may contain any text. In a path it could lead to another object.
    if !name.is_possible() {
        return Err(Refusal::Absent);
    }
    let api: Api<Shown<K>> = Api::namespaced(client.clone(), &name.namespace);
    api.get(&name.name).await.map_err(Refusal::of)
}

/// Reads everything that the tree of an object shows.
///
/// # Errors
/// Says why the object itself cannot be read.
pub(super) async fn read(
    client: &Client,
    kind: Kind,
    name: &ObjectName,
    shows_all: bool,
    clock: &Clock,
) -> Result<Objects, String> {
    let mut objects = Objects::default();
    // These futures are large.
    Box::pin(objects.read(client, &[(kind.as_str(), name.clone())])).await;
    let root = Trace::new(&objects, shows_all).tree(kind, name);
    if let Some(finding) = root.findings.into_iter().find(|it| [MISSING, UNREADABLE].contains(&&*it.reason)) {
        let title = format!("{} {name}", kind.as_str());
        return Err(match &*finding.reason {
            MISSING => format!("{title} does not exist: correct the name, --namespace or --context"),
            _ if finding.state == State::Failed => format!("{title}: {}", finding.message),
            _ => format!("cannot read {title}: {}", finding.message),
        });
    }
    Box::pin(objects.list(client, kind, name)).await;
    objects.unwritten = unwritten::read(client, Some(&name.namespace), clock).await;
    loop {
        // The tree decides what else is needed.
        let mut unread = Vec::new();
        Trace::new(&objects, shows_all).tree(kind, name).unread(&mut unread);
        if unread.is_empty() {
            return Ok(objects);
        }
        Box::pin(objects.read(client, &unread)).await;
    }
}

impl Objects {
    /// Reads these objects.
    async fn read(&mut self, client: &Client, wanted: &[(&'static str, ObjectName)]) {
        tokio::join!(
            self.targets.read(client, wanted),
            self.reports.read(client, wanted),
            self.profiles.read(client, wanted),
            self.releases.read(client, wanted),
            self.release_bindings.read(client, wanted),
            self.registries.read(client, wanted),
            self.registry_bindings.read(client, wanted),
            self.components.read(client, wanted),
            self.component_versions.read(client, wanted),
            self.render_tasks.read(client, wanted),
            self.render_artifacts.read(client, wanted),
            self.package_revisions.read(client, wanted),
        );
    }

    /// Lists the objects that refer to the first one.
    async fn list(&mut self, client: &Client, kind: Kind, name: &ObjectName) {
        let home = Scope { home: &name.namespace, everywhere: false };
        let everywhere = Scope { everywhere: true, ..home };
        let field = |path: &str| format!("spec.{path}={}", name.name);
        let refers = |reference: &ObjectReference, from: &ObjectName| {
            ObjectName::referred(reference, &from.namespace) == *name
        };
        match kind {
            Kind::Target => {
                let by_target = field("targetRef.name");
                tokio::join!(
                    self.release_bindings.list(client, everywhere, by_target.clone(), |from, binding| {
                        refers(&binding.spec.target_ref, from)
                    }),
                    self.registry_bindings.list(client, everywhere, by_target.clone(), |from, binding| {
                        refers(&binding.spec.target_ref, from)
                    }),
                    self.render_tasks.list(client, home, field("ownerName"), |_, _| true),
                );
                if self.targets.objects.get(name).is_some_and(|it| it.metadata.deletion_timestamp.is_some()) {
                    self.render_bindings.list(client, home, field("ownerName"), |_, _| true).await;
                }
            }
            Kind::Profile => {
                let Some(profile) = self.profiles.objects.get(name) else { return };
                let by_release = format!("spec.releaseRef.name={}", profile.spec.release_ref.name);
                let uid = profile.metadata.uid.as_deref().unwrap_or_default();
                let is_own = |_: &ObjectName, binding: &ReleaseBinding| {
                    binding.metadata.owner_references.iter().flatten().any(|owner| owner.uid == uid)
                };
                self.release_bindings.list(client, home, by_release, is_own).await;
                self.read_bound(client).await;
            }
            Kind::Release => {
                self.release_bindings.list(client, home, field("releaseRef.name"), |_, _| true).await;
                self.read_bound(client).await;
            }
            Kind::ReleaseBinding => self.read_bound(client).await,
            Kind::Registry => {
                tokio::join!(
                    self.targets.list(client, everywhere, field("renderRegistryRef.name"), |from, target| {
                        refers(&target.spec.render_registry_ref, from)
                    }),
                    self.registry_bindings.list(client, home, field("registryRef.name"), |_, _| true),
                    // There can be very many, so only those with a problem are kept.
                    self.render_artifacts.list(client, everywhere, field("registryRef.name"), |from, it| {
                        it.spec.registry_ref.as_ref().is_some_and(|registry| refers(registry, from))
                            && is_waiting(it)
                    }),
                );
            }
            Kind::Component => {
                self.component_versions.list(client, home, field("componentRef.name"), |_, _| true).await;
            }
            Kind::ComponentVersion => {
                let by_version = field("componentVersionRef.name");
                let is_user =
                    |from: &ObjectName, release: &Release| refers(&release.spec.component_version_ref, from);
                self.releases.list(client, everywhere, by_version, is_user).await;
            }
            Kind::RenderArtifact => {
                let mut bindings = Found::<RenderBinding>::default();
                bindings.list(client, home, field("renderArtifactRef.name"), |_, _| true).await;
                let owners = bindings.objects.values().map(|binding| &binding.spec);
                let owners = owners.map(|it| ObjectName::new(&*it.owner_namespace, &*it.owner_name));
                let owners: Vec<_> = owners.map(|owner| (Kind::Target.as_str(), owner)).collect();
                self.targets.read(client, &owners).await;
            }
            Kind::RegistryBinding | Kind::RenderTask | Kind::PackageRevision => {}
        }
    }

    /// Reads the Targets of all ReleaseBindings, and the tasks of those that are not ready.
    async fn read_bound(&mut self, client: &Client) {
        let bindings = self.release_bindings.objects.values();
        let targets: BTreeSet<ObjectName> =
            bindings.map(|binding| CachedReleaseBinding::from(binding).target).collect();
        let targets: Vec<_> = targets.into_iter().map(|target| (Kind::Target.as_str(), target)).collect();
        self.targets.read(client, &targets).await;
        let waiting = self.targets.objects.iter().filter(|(_, target)| is_waiting(*target));
        let tasks = waiting.take(MAX_SHOWN).map(|(target, _)| async {
            let mut tasks = Found::default();
            let by_owner = format!("spec.ownerName={}", target.name);
            let home = Scope { home: &target.namespace, everywhere: false };
            tasks.list(client, home, by_owner, |_, _| true).await;
            tasks
        });
        for tasks in join_all(tasks).await {
            self.render_tasks.objects.extend(tasks.objects);
            self.render_tasks.unlisted = self.render_tasks.unlisted.take().or(tasks.unlisted);
        }
    }
}
