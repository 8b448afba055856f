//! The last content of the Secrets that Registries name.
//!
//! If a namespace is deleted, its Secrets disappear first. Without their last content, the tags could not be deleted, and
//! the namespace would stay. The same applies to its ReferenceGrants in other namespaces, so the namespaces that had one
//! are remembered, too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;
use oci_names::Digest;

use crate::access::hostname;
use crate::charts::layout;
use crate::naming::object::ObjectName;
use crate::registry::CachedRegistry;
use crate::relations::grant;
use crate::render_artifact::CachedRenderArtifact;
use crate::store::cache::Cache;
use crate::time::moment::Moment;

/// Maximum number of Registries whose Secrets are remembered.
const MAX_REMEMBERED: usize = 1_000;

/// The last Secret of each Registry. There is no `Debug`, so that its content reaches no log.
#[derive(Default)]
pub struct LastSecrets(BTreeMap<ObjectName, LastSecret>);

struct LastSecret {
    registry: Arc<CachedRegistry>,
    /// Only the type and the data.
    secret: Secret,
    /// The namespaces whose RenderArtifacts were allowed to use it.
    users: BTreeSet<Arc<str>>,
    read_at: Moment,
}

/// The access that an artifact still has to its tag.
pub struct LeftAccess {
    /// The Registry. If it is gone, its last state.
    pub registry: Arc<CachedRegistry>,
    /// Whether the grant is only remembered. Then the access may only be used while the artifact's namespace or CRD is
    /// being deleted.
    pub is_revoked: bool,
    /// Whether the artifact may use the current content of the Secret.
    pub may_read_secret: bool,
    /// What to use if the Secret is gone: its last content, and the Registry as it was then.
    pub last: Option<(Arc<CachedRegistry>, Secret)>,
}

impl LastSecrets {
    /// Remembers the Secret of `registry`, which an object in `namespace` uses. If there are too many, this forgets those of
    /// deleted Registries, or else the oldest.
    pub fn remember(
        &mut self,
        cache: &Cache,
        registry: &Arc<CachedRegistry>,
        secret: &Secret,
        namespace: &Arc<str>,
        now: Moment,
    ) {
        let name = &registry.meta.name;
        if self.0.len() >= MAX_REMEMBERED && !self.0.contains_key(name) {
            self.make_room(cache);
        }
        let secret = Secret { type_: secret.type_.clone(), data: secret.data.clone(), ..Secret::default() };
        let before = self.0.remove(name).filter(|last| last.registry.meta.uid == registry.meta.uid);
        let mut users = before.map(|last| last.users).unwrap_or_default();
        if grant::allowed(cache, "RenderArtifact", namespace, "Registry", &name.namespace) {
            users.insert(namespace.clone());
        }
        self.0.insert(name.clone(), LastSecret { registry: registry.clone(), secret, users, read_at: now });
    }

    fn make_room(&mut self, cache: &Cache) {
        self.0.retain(|name, last| {
            cache.registries.get(name).is_some_and(|registry| registry.meta.uid == last.registry.meta.uid)
        });
        let oldest = self.0.iter().min_by_key(|(_, last)| last.read_at).map(|(name, _)| name.clone());
        if let Some(oldest) = oldest.filter(|_| self.0.len() >= MAX_REMEMBERED) {
            self.0.remove(&oldest);
        }
    }

    /// Returns the access that an artifact still has to its tag after the hostname of its Registry was changed, or after
    /// the Registry, its Secret or the ReferenceGrant was deleted.
    ///
    /// Without a grant, the namespace must have had one. Then the artifact can only be used to delete what this controller
    /// has pushed for the same namespace, and only if that [cannot wait](LeftAccess::is_revoked). A user may have written the artifact.
    pub fn left_access(&self, cache: &Cache, artifact: &CachedRenderArtifact) -> Option<LeftAccess> {
        let (name, namespace) = (artifact.registry.as_ref()?, &artifact.meta.name.namespace);
        let today = cache.registries.get(name);
        let repository = &artifact.coordinates.repository;
        let last = self.0.get(name).filter(|last| {
            // A namespace may have the name of the path's first segment.
            let is_own = name.namespace == *namespace
                || layout::is_for_targets_in(namespace, repository)
                || hostname::is_within(repository, &last.registry.hostname.repository(namespace));
            let is_same = today.is_none_or(|today| today.meta.uid == last.registry.meta.uid);
            is_own && is_same && last.users.contains(namespace)
        });
        let is_revoked = !grant::allowed(cache, "RenderArtifact", namespace, "Registry", &name.namespace);
        if is_revoked && !artifact.meta.terminating {
            return None;
        }
        let may_read_secret = if is_revoked {
            let digest = artifact.status.get().digest;
            last.is_some() && digest.is_some_and(|digest| digest.parse::<Digest>().is_ok())
        } else {
            today.is_some()
        };
        let is_deleted = today.is_none_or(|today| today.meta.terminating);
        let registry = today.or(last.map(|last| &last.registry))?.clone();
        let last = last.filter(|_| is_deleted).map(|last| (last.registry.clone(), last.secret.clone()));
        (may_read_secret || last.is_some()).then_some(LeftAccess {
            registry,
            is_revoked,
            may_read_secret,
            last,
        })
    }
}
