//! The objects that decide which values a Target gets, at one moment of a commit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::Value;
use solar_api::{self as api, JsonObject};
use solar_core::naming::object::ObjectName;
use solar_core::naming::selector;
use solar_core::profile::CachedProfile;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::targets::CachedTarget;
use solar_fleet::Raw;

use crate::apply::other_sets::ByName;
use crate::effect::Edit;
use crate::interim::Facts;

#[derive(Clone, Default)]
pub(super) struct Objects {
    pub releases: BTreeMap<ObjectName, Arc<api::Release>>,
    pub targets: BTreeMap<ObjectName, Arc<(CachedTarget, JsonObject)>>,
    /// Only the Profiles and bindings that the controller has not derived from other objects.
    pub profiles: BTreeMap<ObjectName, Arc<CachedProfile>>,
    pub bindings: BTreeMap<ObjectName, Arc<CachedReleaseBinding>>,
}

impl Objects {
    /// Stores `object`, or removes it if it is `None` or cannot be read.
    pub fn set(&mut self, kind: &str, name: ObjectName, object: Option<&Raw>) {
        fn put<T>(all: &mut BTreeMap<ObjectName, Arc<T>>, name: ObjectName, value: Option<T>) {
            all.remove(&name);
            all.extend(value.map(|it| (name, Arc::new(it))));
        }
        match kind {
            "Release" => {
                let release = object.and_then(|it| it.parse::<api::Release>().ok());
                // The workloads of a Release that is being deleted no longer change.
                let release = release.filter(|it| it.metadata.deletion_timestamp.is_none());
                put(&mut self.releases, name, release.map(|it| it.with_defaults().into_owned()));
            }
            "Target" => {
                let target = object.and_then(|it| it.parse::<api::Target>().ok());
                put(
                    &mut self.targets,
                    name,
                    target.map(|it| ((&it).into(), it.spec.userdata.unwrap_or_default())),
                );
            }
            "Profile" => {
                let profile = object.and_then(|it| it.parse::<api::Profile>().ok());
                put(
                    &mut self.profiles,
                    name,
                    profile.map(|it| CachedProfile::from(&it)).filter(|it| !it.is_generated()),
                );
            }
            "ReleaseBinding" => {
                let binding = object.and_then(|it| it.parse::<api::ReleaseBinding>().ok());
                let binding = binding.map(|it| CachedReleaseBinding::from(&it));
                put(&mut self.bindings, name, binding.filter(|it| it.controller.is_none()));
            }
            _ => {}
        }
    }

    /// Returns the objects with `others` in the place of their own. Null removes one.
    pub fn with(&self, others: &ByName) -> Self {
        let mut objects = self.clone();
        for ((kind, name), object) in others {
            objects.set(
                kind,
                name.clone(),
                Raw::from_json(&object.to_string()).ok().filter(|_| !object.is_null()).as_ref(),
            );
        }
        objects
    }

    /// Returns the objects after the `edits`.
    pub fn edited(&self, edits: &[&Edit<'_>]) -> Self {
        let mut objects = self.clone();
        for Edit { key, after, .. } in edits {
            let raw = after.map(Value::to_string).and_then(|it| Raw::from_json(&it).ok());
            objects.set(&key.kind, key.object_name(), raw.as_ref());
        }
        objects
    }

    pub fn facts(&self, target: &ObjectName) -> Option<Facts<'_>> {
        self.targets.get(target).map(|it| Facts { target: &it.0, userdata: &it.1 })
    }

    /// Returns the name under which these objects have a Target, which may have been renamed since.
    pub fn name_of<'a>(&self, Facts { target, .. }: &Facts<'a>) -> Option<&'a ObjectName> {
        let mut names = [&target.meta.name].into_iter().chain(target.former_names.iter().rev());
        names.find(|it| self.targets.contains_key(*it))
    }

    /// Returns the selectors that bind the Release `name`.
    fn selectors(&self, name: &ObjectName) -> impl Iterator<Item = &LabelSelector> {
        let own = self.releases.get(name).and_then(|it| it.spec.target_selector.as_ref());
        self.profiles.values().filter(move |it| it.release == *name).map(|it| &it.selector).chain(own)
    }

    /// Returns the Targets that the Release `name` is bound to. Its selectors reach the namespaces in `scope`.
    pub fn bound(&self, name: &ObjectName, scope: &BTreeSet<Arc<str>>) -> BTreeMap<&ObjectName, Facts<'_>> {
        let selectors: Vec<_> = self.selectors(name).collect();
        let named: BTreeSet<_> =
            self.bindings.values().filter(|it| it.release == *name).map(|it| &it.target).collect();
        let all = self.targets.iter().map(|(name, it)| (name, Facts { target: &it.0, userdata: &it.1 }));
        all.filter(|(name, Facts { target, .. })| {
            named.contains(name)
                || scope.contains(&name.namespace)
                    && selectors.iter().any(|it| selector::matches(it, &target.labels) == Ok(true))
        })
        .collect()
    }
}
