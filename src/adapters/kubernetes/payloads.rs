//! Payloads on demand: fields that the cache leaves out are fetched when they are needed, once for each spec.

use std::any::Any;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex};

use kube::ResourceExt as _;
use lru::LruCache;
use solar_core::naming::object::{ObjectName, Revision};
use solar_core::store::footprint::footprint;

use super::api::Api;
use super::{ApiError, Namespaced, Problem, kind_name};

/// Maximum number of whole objects in memory.
const KEPT: usize = 512;
/// Maximum memory of these objects, in bytes. The parsed values of one Release may take tens of MiB.
const MAX_BYTES: usize = 64 << 20;

type Key = (&'static str, ObjectName);

/// A small cache of whole objects.
pub struct Payloads {
    objects: Mutex<Kept>,
}

struct Kept {
    /// The objects, with their memory in bytes.
    objects: LruCache<Key, (Arc<dyn Any + Send + Sync>, usize)>,
    /// The memory of all objects.
    bytes: usize,
}

impl Kept {
    fn put(&mut self, key: Key, object: Arc<dyn Any + Send + Sync>, size: usize) {
        self.bytes += size;
        if let Some((_, (_, old))) = self.objects.push(key, (object, size)) {
            self.bytes -= old;
        }
        while self.bytes > MAX_BYTES {
            let Some((_, (_, old))) = self.objects.pop_lru() else { break };
            self.bytes -= old;
        }
    }
}

impl Default for Payloads {
    fn default() -> Self {
        let objects = LruCache::new(NonZeroUsize::new(KEPT).unwrap_or(NonZeroUsize::MIN));
        Self { objects: Mutex::new(Kept { objects, bytes: 0 }) }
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
        let mut kept = self.lock();
        if let Some((_, size)) = kept.objects.pop(&(kind_name::<K>(), name.clone())) {
            kept.bytes -= size;
        }
    }

    fn kept<K: Namespaced>(&self, name: &ObjectName, revision: &Revision) -> Option<Arc<K>> {
        let (kept, _) = self.lock().objects.get(&(kind_name::<K>(), name.clone()))?.clone();
        let kept = kept.downcast::<K>().ok()?;
        let same = kept.meta().uid.as_deref() == Some(&revision.uid)
            && kept.meta().generation == Some(revision.generation);
        same.then_some(kept)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Kept> {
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
        assert_eq!(payloads.lock().objects.len(), 5);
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
        assert!(payloads.lock().bytes <= MAX_BYTES);
    }
}
