//! Payloads on demand: fields that the cache leaves out are fetched when they are needed, once for each spec.

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex};

use kube::ResourceExt as _;
use solar_core::naming::object::{ObjectName, Revision};
use solar_core::store::footprint::footprint;

use super::api::Api;
use super::{ApiError, Namespaced, Problem, kind_name};
use crate::adapters::kept::Kept;

/// Maximum number of whole objects in memory.
const KEPT: NonZeroUsize = NonZeroUsize::new(512).unwrap();
/// Maximum memory of these objects, in bytes. The parsed values of one Release may take tens of MiB.
const MAX_BYTES: usize = 64 << 20;

type Key = (&'static str, ObjectName);

/// A small cache of whole objects.
pub struct Payloads {
    objects: Mutex<Kept<Key>>,
}

impl Default for Payloads {
    fn default() -> Self {
        Self { objects: Mutex::new(Kept::new(KEPT, MAX_BYTES)) }
    }
}

impl Payloads {
    /// Returns the object with the spec that `revision` names, or a newer one. Use only its spec: the other fields may
    /// be older than in the cache.
    ///
    /// The caller must compare hashes, because a newer object may have another payload.
    pub async fn get<K: Namespaced>(
        &self,
        api: &Api,
        name: &ObjectName,
        revision: &Revision,
    ) -> Result<Arc<K>, ApiError> {
        if let Some(kept) = self.kept::<K>(name, revision) {
            return Ok(kept);
        }
        let found = api.get::<K>(name).await?.map(|found| self.keep(found));
        found.ok_or_else(|| ApiError {
            verb: "get",
            kind: kind_name::<K>(),
            name: name.to_string(),
            problem: Problem::NotFound,
        })
    }

    /// Keeps an object that was part of another response.
    pub fn keep<K: Namespaced>(&self, mut object: K) -> Arc<K> {
        // They need about as much memory as the rest of the object.
        object.meta_mut().managed_fields = None;
        let name = ObjectName::new(object.namespace().unwrap_or_default(), object.name_any());
        let size = footprint(&object);
        let object = Arc::new(object);
        self.lock().put((kind_name::<K>(), name), object.clone(), size);
        object
    }

    /// Drops an object whose payload is not needed any more, or may be outdated.
    pub fn forget<K: Namespaced>(&self, name: &ObjectName) {
        self.lock().remove(&(kind_name::<K>(), name.clone()));
    }

    fn kept<K: Namespaced>(&self, name: &ObjectName, revision: &Revision) -> Option<Arc<K>> {
        let kept = self.lock().get(&(kind_name::<K>(), name.clone()))?;
        let kept = kept.downcast::<K>().ok()?;
        let same = kept.meta().uid.as_deref() == Some(&revision.uid)
            && kept.meta().generation == Some(revision.generation);
        same.then_some(kept)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Kept<Key>> {
        self.objects.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use solar_api::{PackageRevisionResources, Release};

    use super::*;

    #[test]
    fn values_count_with_their_memory_and_not_with_their_text() {
        let payloads = Payloads::default();
        // 160 kB as text, and 13 MB as maps.
        let values = serde_json::json!({ "list": vec![serde_json::json!({ "a": 0 }); 20_000] });
        for number in 0..8 {
            let mut release = Release::new(&format!("release-{number}"), Default::default());
            release.spec.values = values.as_object().cloned();
            payloads.keep(release);
        }
        let key = |number| ("Release", ObjectName::new("", format!("release-{number}")));
        assert_eq!((0..8).filter(|number| payloads.lock().get(&key(*number)).is_some()).count(), 5);
    }

    #[test]
    fn large_packages_displace_older_ones() {
        let payloads = Payloads::default();
        let name = |number: usize| ObjectName::new("fleet", format!("package-{number}"));
        let keep = |number: usize, size: usize| {
            let mut package = PackageRevisionResources::new(&name(number).name, Default::default());
            package.metadata.namespace = Some("fleet".into());
            package.metadata.uid = Some("uid".into());
            package.metadata.generation = Some(1);
            package.spec.resources.insert("a".into(), "x".repeat(size));
            payloads.keep(package);
        };
        let has = |number: usize| {
            let revision = Revision { uid: "uid".into(), generation: 1 };
            payloads.kept::<PackageRevisionResources>(&name(number), &revision).is_some()
        };
        keep(0, 10 << 20);
        for _ in 0..100 {
            // A new version replaces the old one.
            keep(1, 40 << 10);
        }
        assert!(has(0) && has(1));
        (2..8).for_each(|number| keep(number, 10 << 20));
        assert!(!has(0) && has(1) && has(7));
    }
}
