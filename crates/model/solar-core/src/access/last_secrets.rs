//! The last content of the Secrets that Registries name.
//!
//! A Registry and its Secret are usually deleted together. The Registry waits for its tags, but the Secret goes at once.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;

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
    read_at: Moment,
}

impl LastSecrets {
    /// Remembers the Secret of `registry`. If there are too many, this forgets those of deleted Registries, or else the
    /// oldest.
    pub fn remember(&mut self, cache: &Cache, registry: &Arc<CachedRegistry>, secret: &Secret, now: Moment) {
        let name = &registry.meta.name;
        if self.0.len() >= MAX_REMEMBERED && !self.0.contains_key(name) {
            self.make_room(cache);
        }
        let secret = Secret { type_: secret.type_.clone(), data: secret.data.clone(), ..Secret::default() };
        self.0.insert(name.clone(), LastSecret { registry: registry.clone(), secret, read_at: now });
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

    /// Returns the last Secret of the deleted Registry of `artifact`, and the Registry as it was then.
    ///
    /// A user may have written the artifact. So one in another namespace needs a grant, and only reaches its own charts.
    pub fn left_for(
        &self,
        cache: &Cache,
        artifact: &CachedRenderArtifact,
    ) -> Option<(Arc<CachedRegistry>, Secret)> {
        let (name, namespace) = (artifact.registry.as_ref()?, &artifact.meta.name.namespace);
        let (last, repository) = (self.0.get(name)?, &artifact.coordinates.repository);
        // A namespace may have the name of the path's first segment.
        let is_own = name.namespace == *namespace
            || layout::is_for_targets_in(namespace, repository)
            || hostname::is_within(repository, &last.registry.hostname.repository(namespace));
        let today = cache.registries.get(name);
        let is_deleted = today.is_none_or(|it| it.meta.terminating && it.meta.uid == last.registry.meta.uid);
        let is_granted = grant::allowed(cache, "RenderArtifact", namespace, "Registry", &name.namespace);
        (is_own && is_deleted && is_granted).then(|| (last.registry.clone(), last.secret.clone()))
    }
}
