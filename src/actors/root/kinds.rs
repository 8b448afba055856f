//! All kinds of objects: each with the watch that fills the cache and the actors that reconcile the objects.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use actix::Recipient;
use futures::future::BoxFuture;
use kube::CustomResourceExt;
use object_actors::Kind;
use solar_api as api;
use solar_core::component::CachedComponent;
use solar_core::component_version::CachedComponentVersion;
use solar_core::naming::object::ObjectName;
use solar_core::package_revision::{CachedPackageContent, CachedPackageRevision, PACKAGE};
use solar_core::profile::{CachedProfile, PROFILE_BINDINGS};
use solar_core::reference_grant::CachedGrant;
use solar_core::registry::CachedRegistry;
use solar_core::registry_binding::CachedRegistryBinding;
use solar_core::relations::protection::Protected;
use solar_core::release::CachedRelease;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::render_artifact::CachedRenderArtifact;
use solar_core::render_binding::CachedRenderBinding;
use solar_core::render_task::CachedRenderTask;
use solar_core::rollout::CachedRevision;
use solar_core::rollout_check::CachedCheck;
use solar_core::store::actor::ActorKind;
use solar_core::store::cache::Cache;
use solar_core::store::table::AnyTable;
use solar_core::store::triggers::Triggers;
use solar_core::target_report::CachedReport;
use solar_core::targets::CachedTarget;

use crate::actors::binding::BindingKind;
use crate::actors::component_version::ComponentVersionKind;
use crate::actors::discovery::DiscoveryKind;
use crate::actors::discovery::package::PackageChartsKind;
use crate::actors::package::PackageKind;
use crate::actors::package_revision::PackageRevisionKind;
use crate::actors::profile::{ProfileBindingsKind, ProfileKind};
use crate::actors::protection::ProtectionKind;
use crate::actors::registry::RegistryStatusKind;
use crate::actors::release::ReleaseKind;
use crate::actors::render_artifact::RenderArtifactKind;
use crate::actors::render_task::RenderTaskKind;
use crate::actors::shared::app::{App, Options};
use crate::actors::shared::explain::Explain;
use crate::actors::target_report::TargetReportKind;
use crate::actors::targets::TargetKind;
use crate::actors::watch;
use crate::adapters::kubernetes::{Api, ApiError, Namespaced, kind_name, kind_of_plural};
use crate::messages::root::KindSynced;
use crate::messages::watch::WatchMessage;

/// The kinds needed to bring a chart from a Target to the registry. The three kinds of actors involved wait for each
/// other, so each needs all of these.
const CHARTS: &[&str] = &[
    "ComponentVersion",
    "ReferenceGrant",
    "Registry",
    "RegistryBinding",
    "Release",
    "ReleaseBinding",
    "ReleaseRevision",
    "RenderArtifact",
    "RenderBinding",
    "RenderTask",
    "RolloutCheck",
    "Target",
    "TargetReport",
];

/// The kinds that scans need.
const DISCOVERY: &[&str] = &["Component", "ComponentVersion", "Registry"];

/// Kinds for packages. They are optional, because not every cluster has their CRDs.
const PACKAGES: &[&str] = &["PackageRevision", "PackageRevisionResources"];

/// A value of `--controllers` with its help text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Controller(pub &'static str, pub &'static str);

/// The value that stands for all others.
pub const ALL: Controller = Controller("All", "All of the above");

/// The actors that remove protection finalizers, for all kinds.
const PROTECTION: Controller = Controller(
    "Protection",
    "Removes the finalizers of Registries, Releases, ComponentVersions and Components that are no longer in use",
);

/// All controllers. Each has the name of a kind of objects, except `Protection` and [`ALL`].
pub const CONTROLLERS: &[Controller] = &[
    Controller("Target", "Targets and TargetReports; only with RenderTask and RenderArtifact"),
    Controller("RenderTask", "RenderTasks; only with Target and RenderArtifact"),
    Controller("RenderArtifact", "RenderArtifacts and RenderBindings; only with Target and RenderTask"),
    Controller("ComponentVersion", "ComponentVersions"),
    Controller("Registry", "Registries: checks whether they can be used"),
    Controller("Release", "Releases; their rollouts also need Target"),
    Controller("ReleaseBinding", "ReleaseBindings"),
    Controller("RegistryBinding", "RegistryBindings"),
    Controller("Profile", "Profiles, and the ReleaseBindings that they create"),
    PROTECTION,
    Controller(
        "PackageRevision",
        "PackageRevisions of kpt packages. Only runs if it is named, because it needs the CRDs in crds/packages/",
    ),
    Controller(
        "Component",
        "Components that name a package: pushes the charts. Only runs if it is named, like PackageRevision",
    ),
    ALL,
];

impl Controller {
    /// Returns its actors. Those of discovery only run with their own flag.
    pub fn actors(&self) -> BTreeSet<ActorKind> {
        if *self == ALL {
            return all_actors();
        }
        let protections = BTreeSet::from(Protected::ALL.map(Protected::actor_kind));
        if *self == PROTECTION {
            return protections;
        }
        // Without the actors of reports, a Target would not notice that its cluster is silent.
        let is_own =
            |kind: &&ObjectKind| kind.name == self.0 || (kind.name, self.0) == ("TargetReport", "Target");
        let actors = kinds().iter().filter(is_own).flat_map(|kind| &kind.actors);
        actors.map(|actors| actors.kind).filter(|actor| !protections.contains(actor)).collect()
    }
}

/// Reads a `resourceVersion`. It is `None` if the object does not exist.
pub type ReadVersion = BoxFuture<'static, Result<Option<String>, ApiError>>;

/// A kind of object.
pub struct ObjectKind {
    /// Its name.
    pub name: &'static str,
    /// Its short names in kubectl.
    pub short_names: &'static [&'static str],
    /// Starts the actor that watches it.
    pub start_watch: fn(&Arc<App>, Recipient<KindSynced>) -> Recipient<WatchMessage>,
    /// Returns its table in the cache.
    pub table: fn(&Cache) -> &dyn AnyTable,
    /// Reads the `resourceVersion` of an object from the API server.
    pub read_version: fn(Api, ObjectName) -> ReadVersion,
    /// Its actors.
    pub actors: Vec<ActorsOfKind>,
}

/// The actors that reconcile the objects of a kind.
pub struct ActorsOfKind {
    /// Their name.
    pub kind: ActorKind,
    /// Returns how the engine starts them.
    pub start: fn() -> Kind<App>,
    /// Returns what they would do next, like [`Explain::next_steps`].
    pub next_steps: fn(&App, &Cache, &ObjectName) -> Option<Vec<String>>,
    /// The kinds of objects that are watched for them, and without which they do not start.
    pub needs: &'static [&'static str],
}

/// Returns all kinds. Their watches start in this order.
pub fn kinds() -> &'static [ObjectKind] {
    &KINDS
}

static KINDS: LazyLock<Vec<ObjectKind>> = LazyLock::new(|| {
    vec![
        ObjectKind::of::<api::ReferenceGrant, CachedGrant>(),
        ObjectKind::of::<api::Registry, CachedRegistry>()
            .with::<RegistryStatusKind>(&["ReferenceGrant", "Registry", "Target"])
            .with::<DiscoveryKind<api::Registry>>(DISCOVERY)
            .with::<ProtectionKind<api::Registry>>(&[
                "ReferenceGrant",
                "Registry",
                "RegistryBinding",
                "RenderArtifact",
                "Target",
            ]),
        ObjectKind::of::<api::RegistryBinding, CachedRegistryBinding>()
            .with::<BindingKind<api::RegistryBinding>>(&[
                "ReferenceGrant",
                "Registry",
                "RegistryBinding",
                "Target",
            ]),
        ObjectKind::of::<api::Profile, CachedProfile>()
            .with::<ProfileKind>(&["Profile", "ReferenceGrant", "Release", "ReleaseBinding", "Target"])
            .with::<ProfileBindingsKind>(&[
                "Profile",
                "ReferenceGrant",
                "Release",
                "ReleaseBinding",
                "Target",
            ]),
        ObjectKind::of::<api::Component, CachedComponent>()
            .with::<DiscoveryKind<api::Component>>(DISCOVERY)
            .with::<PackageChartsKind>(&[
                "Component",
                "ComponentVersion",
                "PackageRevision",
                "PackageRevisionResources",
                "Registry",
                "Release",
                "ReleaseRevision",
                "RenderArtifact",
                "RenderBinding",
            ])
            .with::<ProtectionKind<api::Component>>(&["Component", "ComponentVersion"]),
        ObjectKind::of::<api::ComponentVersion, CachedComponentVersion>()
            .with::<ComponentVersionKind>(&["Component", "ComponentVersion", "ReferenceGrant", "Registry"])
            .with::<ProtectionKind<api::ComponentVersion>>(&[
                "ComponentVersion",
                "ReferenceGrant",
                "Release",
                "ReleaseRevision",
            ]),
        ObjectKind::of::<api::ReleaseRevision, CachedRevision>(),
        ObjectKind::of::<api::RolloutCheck, CachedCheck>(),
        ObjectKind::of::<api::Release, CachedRelease>()
            .with::<ReleaseKind>(&["ComponentVersion", "ReferenceGrant", "Release", "RolloutCheck"])
            .with::<ProtectionKind<api::Release>>(&["Profile", "Release", "ReleaseBinding"]),
        ObjectKind::of::<api::ReleaseBinding, CachedReleaseBinding>()
            .with::<BindingKind<api::ReleaseBinding>>(&[
                "ReferenceGrant",
                "Release",
                "ReleaseBinding",
                "Target",
            ]),
        ObjectKind::of::<api::RenderArtifact, CachedRenderArtifact>().with::<RenderArtifactKind>(CHARTS),
        ObjectKind::of::<api::RenderBinding, CachedRenderBinding>(),
        ObjectKind::of::<api::RenderTask, CachedRenderTask>().with::<RenderTaskKind>(CHARTS),
        ObjectKind::of::<api::Target, CachedTarget>().with::<TargetKind>(CHARTS),
        ObjectKind::of::<api::TargetReport, CachedReport>()
            .with::<TargetReportKind>(&["Target", "TargetReport"]),
        ObjectKind {
            start_watch: watch::start_package_content,
            ..ObjectKind::of::<api::PackageRevisionResources, CachedPackageContent>()
        },
        ObjectKind::of::<api::PackageRevision, CachedPackageRevision>()
            .with::<PackageRevisionKind>(PACKAGES)
            .with::<PackageKind>(PACKAGES),
    ]
});

impl ObjectKind {
    /// Creates the entry for objects `K`, of which the cache keeps `R`.
    fn of<K, R>() -> Self
    where
        K: Namespaced + CustomResourceExt,
        R: Triggers + for<'a> From<&'a K>,
    {
        Self {
            name: kind_name::<K>(),
            short_names: K::shortnames(),
            start_watch: watch::start::<K, R>,
            table: |cache| R::table(cache),
            read_version: |api, name| {
                Box::pin(async move {
                    let found = api.get::<K>(&name).await?;
                    Ok(found.and_then(|found| found.meta().resource_version.clone()))
                })
            },
            actors: Vec::new(),
        }
    }

    /// Adds actors that cannot work without the kinds in `needs`.
    fn with<R: Explain>(mut self, needs: &'static [&'static str]) -> Self {
        let kind = ActorKind(R::KIND);
        self.actors.push(ActorsOfKind { kind, start: Kind::of::<R>, next_steps: R::next_steps, needs });
        self
    }
}

/// Finds a kind by any name that kubectl accepts, in any case.
pub fn named(name: &str) -> Option<&'static ObjectKind> {
    let name = name.to_lowercase();
    kinds().iter().find(|kind| {
        kind.name.eq_ignore_ascii_case(&name)
            || kind.name == kind_of_plural(&name)
            || kind.short_names.contains(&&*name)
    })
}

/// Returns every kind of actors.
pub fn all_actors() -> BTreeSet<ActorKind> {
    kinds().iter().flat_map(|kind| &kind.actors).map(|actors| actors.kind).collect()
}

/// Returns the actors that `options` select.
pub fn chosen_actors(options: &Options) -> Vec<&'static ActorsOfKind> {
    kinds().iter().flat_map(|kind| &kind.actors).filter(|actors| options.runs(actors.kind)).collect()
}

/// Returns the kind of the objects after which the actors of a kind are named.
pub fn of_actor(actor: ActorKind) -> Option<&'static ObjectKind> {
    let name = if actor == PROFILE_BINDINGS { "Target" } else { actor.0 };
    let is_named = |kind: &&ObjectKind| kind.name == name || kind.actors.iter().any(|it| it.kind.0 == name);
    // Packages are not objects.
    kinds().iter().find(is_named).filter(|_| actor != PACKAGE)
}

/// Returns whether each object of their kind has one of these actors. A Target's actor for its Profile bindings only exists while
/// there is work. That of a package is shared by many objects.
pub fn is_of_every_object(actor: ActorKind) -> bool {
    ![PROFILE_BINDINGS, PACKAGE].contains(&actor)
}

/// Returns the entry of these actors.
pub fn actors_of_kind(kind: ActorKind) -> Option<&'static ActorsOfKind> {
    kinds().iter().flat_map(|kind| &kind.actors).find(|actors| actors.kind == kind)
}

/// Returns the kinds of objects without which an actor of `kind` does not start.
pub fn needs(kind: ActorKind) -> &'static [&'static str] {
    actors_of_kind(kind).map_or(&[], |actors| actors.needs)
}

/// Returns whether actors with these `needs` wait for the first list of a watched `kind`.
///
/// A decision may read any kind, and would treat its unlisted objects as deleted. A kind without a CRD has no objects.
/// Packages are exempt, because another API server may serve them.
pub fn waits_for(needs: &[&str], kind: &str, lacks_crd: bool) -> bool {
    let may_read = !PACKAGES.contains(&kind) && needs != PACKAGES;
    needs.contains(&kind) || may_read && !lacks_crd
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actors_wait_for_every_kind_that_may_have_objects_for_them() {
        for (needs, kind, lacks_crd, expected) in [
            (CHARTS, "Target", false, true),
            (CHARTS, "Target", true, true),
            (CHARTS, "Profile", false, true),
            (CHARTS, "Profile", true, false),
            (CHARTS, "PackageRevision", false, false),
            (PACKAGES, "PackageRevision", true, true),
            (PACKAGES, "Target", false, false),
        ] {
            assert_eq!(waits_for(needs, kind, lacks_crd), expected, "{needs:?} {kind} {lacks_crd}");
        }
    }
}
