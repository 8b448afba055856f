//! Protects objects that others refer to: decides when a `*-ref` finalizer can be removed, and what people read until
//! then.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::deletion_blocked;
use solar_api::names;

use crate::naming::object::{Meta, ObjectName};
use crate::reference_grant::CachedGrant;
use crate::release::shorthand;
use crate::reporting::condition::{self, Wanted};
use crate::reporting::wording::and_more;
use crate::store::actor::ActorKind;
use crate::store::cache::Cache;
use crate::store::table::{AnyTable, CachedObject, IndexKey, Table};
use crate::time::moment::Moment;

/// The actors that protect Registries.
pub const REGISTRY_PROTECTION: ActorKind = ActorKind("RegistryProtection");
/// The actors that protect Releases.
pub const RELEASE_PROTECTION: ActorKind = ActorKind("ReleaseProtection");
/// The actors that protect ComponentVersions.
pub const COMPONENT_VERSION_PROTECTION: ActorKind = ActorKind("ComponentVersionProtection");
/// The actors that protect Components.
pub const COMPONENT_PROTECTION: ActorKind = ActorKind("ComponentProtection");

/// A kind whose objects are protected while others refer to them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Protected {
    /// Used by Targets, RegistryBindings and RenderArtifacts.
    Registry,
    /// Used by ReleaseBindings and Profiles, and by RenderTasks if it keeps its workload or some of its objects.
    Release,
    /// Used by Releases and ReleaseRevisions.
    ComponentVersion,
    /// Used by ComponentVersions.
    Component,
}

/// A kind that refers to a protected kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Referrer {
    /// The referring kind.
    pub kind: &'static str,
    /// The field selector that finds objects by the name they refer to.
    pub field: &'static str,
    /// Whether objects in other namespaces can refer to the protected object.
    pub cross_namespace: bool,
}

impl Protected {
    /// All protected kinds.
    pub const ALL: [Self; 4] = [Self::Registry, Self::Release, Self::ComponentVersion, Self::Component];

    /// Returns the kind of the actors that protect this kind.
    pub const fn actor_kind(self) -> ActorKind {
        match self {
            Self::Registry => REGISTRY_PROTECTION,
            Self::Release => RELEASE_PROTECTION,
            Self::ComponentVersion => COMPONENT_VERSION_PROTECTION,
            Self::Component => COMPONENT_PROTECTION,
        }
    }

    fn kind(self) -> &'static str {
        match self {
            Self::Registry => "Registry",
            Self::Release => "Release",
            Self::ComponentVersion => "ComponentVersion",
            Self::Component => "Component",
        }
    }

    /// Returns the finalizer that protects objects of this kind.
    pub fn finalizer(self) -> &'static str {
        match self {
            Self::Registry => names::REGISTRY_REF_FINALIZER,
            Self::Release => names::RELEASE_REF_FINALIZER,
            Self::ComponentVersion => names::COMPONENT_VERSION_REF_FINALIZER,
            Self::Component => names::COMPONENT_REF_FINALIZER,
        }
    }

    /// Returns the kinds that refer to this kind.
    pub fn referrers(self) -> &'static [Referrer] {
        match self {
            Self::Registry => &[
                Referrer { kind: "Target", field: "spec.renderRegistryRef.name", cross_namespace: true },
                Referrer { kind: "RegistryBinding", field: "spec.registryRef.name", cross_namespace: false },
                Referrer { kind: "RenderArtifact", field: "spec.registryRef.name", cross_namespace: true },
            ],
            Self::Release => &[
                Referrer { kind: "ReleaseBinding", field: "spec.releaseRef.name", cross_namespace: false },
                Referrer { kind: "Profile", field: "spec.releaseRef.name", cross_namespace: false },
            ],
            Self::ComponentVersion => {
                &[Referrer { kind: "Release", field: "spec.componentVersionRef.name", cross_namespace: true }]
            }
            Self::Component => &[Referrer {
                kind: "ComponentVersion",
                field: "spec.componentRef.name",
                cross_namespace: false,
            }],
        }
    }

    fn table(self, cache: &Cache) -> &dyn AnyTable {
        match self {
            Self::Registry => &cache.registries,
            Self::Release => &cache.releases,
            Self::ComponentVersion => &cache.component_versions,
            Self::Component => &cache.components,
        }
    }

    /// Returns the cached metadata of the protected object.
    pub fn meta(self, cache: &Cache, name: &ObjectName) -> Option<Meta> {
        self.table(cache).get(name).map(|cached| cached.meta().clone())
    }

    /// Returns whether a reference from an object of `kind` in `namespace` blocks the deletion of the object `name`.
    ///
    /// A reference from another namespace only does so if it is allowed by one of the `grants`, the ReferenceGrants in
    /// the namespace of the object. They are deleted together with their namespace. So a namespace can be deleted and
    /// created again although objects elsewhere refer to its objects.
    pub fn is_blocked_by<'g>(
        self,
        name: &ObjectName,
        kind: &str,
        namespace: &str,
        mut grants: impl Iterator<Item = &'g CachedGrant>,
    ) -> bool {
        let allows = |grant: &CachedGrant, kind| grant.allows(kind, namespace, self.kind());
        *name.namespace == *namespace
            // The grant for RenderArtifacts may still be missing. They report it in their conditions.
            || grants.any(|grant| allows(grant, kind) || kind == "RenderArtifact" && allows(grant, "Target"))
    }

    /// Returns whether the RenderTasks of Targets protect the object `name`, too.
    pub fn awaits_targets(self, cache: &Cache, name: &ObjectName) -> bool {
        self == Self::Release
            && cache
                .releases
                .get(name)
                .is_some_and(|it| it.content.settings().keeps_workload() || !it.kept_kinds().is_empty())
    }

    /// Returns the cached objects that refer to the object `name`, or block its deletion.
    pub fn users(self, cache: &Cache, name: &ObjectName) -> Users {
        let is_terminating = self.meta(cache, name).is_some_and(|meta| meta.terminating);
        let grants = || cache.grants.by(&IndexKey::Namespace(name.namespace.clone())).map(AsRef::as_ref);
        let counts = |kind: &str, namespace: &Arc<str>| {
            !is_terminating || self.is_blocked_by(name, kind, namespace, grants())
        };
        let mut users = Users::default();
        match self {
            Self::Registry => {
                let key = IndexKey::Registry(name.clone());
                users.add("Target", &cache.targets, &key, counts);
                users.add("RegistryBinding", &cache.registry_bindings, &key, counts);
                users.add("RenderArtifact", &cache.render_artifacts, &key, counts);
            }
            Self::Release => {
                let key = IndexKey::Release(name.clone());
                users.add("ReleaseBinding", &cache.release_bindings, &key, counts);
                users.add("Profile", &cache.profiles, &key, counts);
                if users.count == 0 && self.awaits_targets(cache, name) {
                    users.add_unaware_targets(cache, name);
                } else if is_terminating && (1..=generated(cache, name)).contains(&users.count) {
                    let named = vec!["the Targets of spec.targetSelector".to_owned()];
                    users = Users {
                        count: 1,
                        named,
                        advice: Some("if this lasts, run `solar-controller trace`"),
                    };
                }
            }
            Self::ComponentVersion => {
                let key = IndexKey::ComponentVersion(name.clone());
                users.add("Release", &cache.releases, &key, counts);
                // Revisions share the grant of their Release. No API read confirms their absence, because their CRD is
                // optional, and they contain all that their charts need.
                if !blocks_new_release(cache, name) {
                    users.add("ReleaseRevision", &cache.revisions, &key, |_, namespace| {
                        counts("Release", namespace)
                    });
                }
            }
            Self::Component => {
                let key = IndexKey::Component(name.clone());
                users.add("ComponentVersion", &cache.component_versions, &key, counts);
            }
        }
        users
    }

    /// Returns the cached conditions of the object `name`, or `None` if its kind has no status.
    pub fn conditions(self, cache: &Cache, name: &ObjectName) -> Option<Vec<Condition>> {
        let cached = self.table(cache).get(name).filter(|_| self != Self::Component);
        cached.map(CachedObject::conditions)
    }
}

/// Returns the number of objects that the controller has created for `spec.targetSelector` of `release`.
fn generated(cache: &Cache, release: &ObjectName) -> usize {
    cache.release_bindings.count(&IndexKey::Profile(shorthand::profile_name(release)))
        + usize::from(shorthand::stored_profile(cache, release).is_some())
}

/// Returns whether `version` keeps the Component of a deleted Release, whose name a new Release has taken. That one needs a
/// Component of the same name, and revisions from a backup have no owner that would delete them.
fn blocks_new_release(cache: &Cache, version: &ObjectName) -> bool {
    let component = cache.component_versions.get(version).and_then(|it| cache.components.get(&it.component));
    let owner = component.filter(|it| it.meta.terminating).and_then(|it| it.release.as_ref());
    owner.is_some_and(|(name, uid)| cache.releases.get(name).is_some_and(|it| it.meta.uid != *uid))
}

/// The objects that refer to a protected object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Users {
    /// The number of objects.
    pub count: usize,
    /// Kind and name of the first [`MAX_NAMED`] objects.
    pub named: Vec<String>,
    /// What to do, unless it is to delete them.
    pub advice: Option<&'static str>,
}

/// The number of referring objects that a message names.
pub const MAX_NAMED: usize = 5;

impl Users {
    /// Adds the objects under `key` from the namespaces that `counts` accepts. If there is at least one, `count` also
    /// includes the objects from all other namespaces, so that thousands of objects need not be examined each time.
    fn add<R: CachedObject>(
        &mut self,
        kind: &str,
        table: &Table<R>,
        key: &IndexKey,
        counts: impl Fn(&str, &Arc<str>) -> bool,
    ) {
        let mut users = table.by(key).filter(|cached| counts(kind, &cached.meta().name.namespace)).peekable();
        if users.peek().is_none() {
            return;
        }
        self.count += table.count(key);
        let room = MAX_NAMED - self.named.len();
        self.named.extend(users.take(room).map(|cached| {
            // A RenderArtifact stays until its tag is deleted. Its conditions say what it waits for.
            let state = if cached.meta().terminating { " (being deleted)" } else { "" };
            format!("{kind} {}{state}", cached.meta().name)
        }));
    }

    /// Adds the Targets whose charts may not say yet what the Release `name` keeps. They must still find it.
    fn add_unaware_targets(&mut self, cache: &Cache, name: &ObjectName) {
        let Some(release) = cache.releases.get(name) else { return };
        let artifacts = cache.render_artifacts.by(&IndexKey::Release(name.clone()));
        // With `deletionPolicy: Keep`, a Target replaces its task once its chart has the policy.
        let keeps_workload = release.content.settings().keeps_workload();
        for task in artifacts.flat_map(|it| cache.render_tasks.by(&IndexKey::Artifact(it.meta.name.clone())))
        {
            let of_target = cache.render_tasks.by(&IndexKey::Owner(task.owner.clone()));
            if keeps_workload
                || of_target.flat_map(|it| &it.installs).any(|entry| release.is_overlooked_by(entry))
            {
                self.count += 1;
                if self.named.len() < MAX_NAMED {
                    self.named.push(format!("Target {}", task.owner));
                }
            }
        }
        self.advice = Some(if keeps_workload {
            "the Target must see deletionPolicy Keep, so resume that Target, or fix its problem"
        } else {
            "the Target must see helm.keep, so resume it, or fix its problem"
        });
    }
}

impl fmt::Display for Users {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&and_more(&self.named, self.count))
    }
}

/// A shorter wait is not reported, because a deleted namespace deletes its objects in any order.
const BLOCKED_AFTER: Duration = Duration::from_secs(5);
/// How long a message stays although the referring objects have changed. Thousands of them may be deleted one after the
/// other.
const MESSAGE_STAYS: Duration = Duration::from_secs(30);

/// The state of a deletion that waits for referring objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockedDeletion {
    /// When the deletion began to wait.
    since: Option<Moment>,
    /// The last message, with its time.
    said: Option<(Moment, String)>,
}

/// The next step for a deletion that waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BlockedStep {
    /// Wait until then, or until something changes.
    Wait(Option<Moment>),
    /// Set this condition.
    SetCondition {
        /// `DeletionBlocked`.
        condition: Wanted,
        /// Whether this is the first message, so that an event is due.
        is_new: bool,
    },
}

impl BlockedDeletion {
    /// Returns whether there is no waiting deletion.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Decides what the conditions say about a deletion that waits for `users`. `stored` are the object's conditions.
    pub fn next(&self, users: &Users, stored: &[Condition], now: Moment) -> BlockedStep {
        let advice = users.advice.unwrap_or("delete these objects, or let them refer to another one");
        let message = format!("The deletion waits for {users}: {advice}");
        let stored = condition::find(stored, deletion_blocked::TYPE).map(|stored| stored.message.as_str());
        let said = stored.or(self.said.as_ref().map(|(_, said)| said.as_str()));
        if users.count == 0 || said == Some(&message) {
            return BlockedStep::Wait(None);
        }
        let earliest = match &self.said {
            Some((at, _)) => *at + MESSAGE_STAYS,
            None => self.since.unwrap_or(now) + BLOCKED_AFTER,
        };
        if now < earliest {
            return BlockedStep::Wait(Some(earliest));
        }
        let condition = Wanted::yes(deletion_blocked::TYPE, deletion_blocked::IN_USE, message);
        BlockedStep::SetCondition { condition, is_new: said.is_none() }
    }

    /// Notes that the deletion waits.
    pub fn waits(&mut self, now: Moment) {
        self.since.get_or_insert(now);
    }

    /// Notes that `condition` was set.
    pub fn said(&mut self, condition: &Wanted, now: Moment) {
        self.said = Some((now, condition.message.clone()));
    }
}
