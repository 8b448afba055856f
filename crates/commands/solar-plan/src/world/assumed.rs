//! A world without a cluster: its first state comes from files, and counts as installed.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::json;
use solar_core::naming::object::ObjectName;
use solar_core::profile::{self, CachedProfile, Refusals};
use solar_core::release::shorthand;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::store::table::IndexKey;

use super::{Installations, Installed, Manifest, World};

impl World {
    /// Returns a world with the objects of `manifests`, and what its Targets install. Later outcomes start from that.
    /// Also returns a doubt for each faulty manifest, which the change may correct.
    pub(crate) fn assume(
        manifests: &[Manifest],
        looks_up: bool,
        then: Timestamp,
    ) -> (Self, Installations, Vec<String>) {
        let mut world =
            Self { installed: Installed::ToBeAssumed(BTreeMap::new()), looks_up, ..Self::default() };
        let faults = manifests.chunks(1).filter_map(|one| world.apply_all(one, true, then).err());
        let doubts = faults.map(|why| format!("the earlier state may not be what runs: {why}")).collect();
        let mut outcome = world.outcome(then);
        outcome.is_assumed = true;
        if let Installed::ToBeAssumed(pasts) = std::mem::take(&mut world.installed) {
            world.installed = Installed::Assumed(pasts);
        }
        for manifest @ Manifest { kind, name, .. } in manifests {
            // The next manifest replaces all labels and annotations.
            let mut stored = crate::apply::by_kubectl(manifest, None, true, then).object;
            (stored["metadata"]["labels"], stored["metadata"]["annotations"]) = (json!({}), json!({}));
            world.replaced.insert((*kind, name.clone()), stored);
        }
        // A Profile only unbinds Targets once it has counted its bindings.
        let cache = &world.snapshot.cache;
        for (name, profile) in &mut world.objects.profiles {
            let Some(cached) = cache.profiles.get(name) else { continue };
            let status = profile::status(cache, cached, &Refusals::default(), then);
            profile.status = Some(status.unwrap_or_else(|| cached.status.get()));
            profile.metadata.creation_timestamp = Some(then.into());
            if let Some(stored) = world.replaced.get_mut(&("Profile", name.clone())) {
                stored["status"] = json!(profile.status);
            }
        }
        (world, outcome, doubts)
    }

    /// Deletes an object, and what it owns.
    pub(crate) fn delete(&mut self, kind: &str, name: &ObjectName) {
        solar_fleet::forget(&mut self.snapshot, kind, name);
        match kind {
            "Release" => {
                self.objects.releases.remove(name);
                self.delete_profile(&shorthand::profile_name(name));
            }
            "Profile" => self.delete_profile(name),
            _ => {}
        }
    }

    fn delete_profile(&mut self, name: &ObjectName) {
        let cache = &mut self.snapshot.cache;
        let bindings = cache.release_bindings.by(&IndexKey::Profile(name.clone()));
        for binding in bindings.map(|it| it.meta.name.clone()).collect::<Vec<_>>() {
            cache.remove::<CachedReleaseBinding>(&binding);
        }
        cache.remove::<CachedProfile>(name);
        self.objects.profiles.remove(name);
    }
}
