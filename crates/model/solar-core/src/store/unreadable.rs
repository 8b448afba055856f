//! Objects that the API server has stored, and that the controller cannot parse.
//!
//! The actor of such an object reports the cause in the condition `Ready`, and does nothing else. Objects that refer to it
//! treat it as missing. Its last readable version stays in the cache, so nothing is cleaned up as if it were deleted.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde::{Deserialize, Serialize};
use solar_api::conditions::summary;

use crate::naming::object::{Meta, ObjectName};
use crate::profile::PROFILE;
use crate::registry_binding::REGISTRY_BINDING;
use crate::release::RELEASE;
use crate::release::triggers::targets_of_release;
use crate::release_binding::RELEASE_BINDING;
use crate::reporting::condition::Wanted;
use crate::reporting::summary::Summary;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, add};
use crate::targets::TARGET;

/// What is known about an object that cannot be parsed.
#[derive(Clone, Debug, PartialEq)]
pub struct Unreadable {
    /// Metadata.
    pub meta: Meta,
    /// The field, and what is wrong with it.
    pub cause: String,
    /// Status as stored; empty if it cannot be parsed either.
    pub status: CommonStatus,
}

/// The fields that every status has.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CommonStatus {
    /// Generation of the spec that the conditions describe.
    pub observed_generation: Option<i64>,
    /// The conditions.
    pub conditions: Vec<Condition>,
}

impl Unreadable {
    /// Returns the message of the condition and of the event.
    pub fn message(&self) -> String {
        let advice = if self.meta.terminating {
            "its deletion waits until you correct it"
        } else {
            "correct or delete it"
        };
        format!("The object cannot be read, and has no effect: {}: {advice}", self.cause)
    }

    /// Returns the status that reports the cause, or `None` if it is stored already.
    pub fn wanted_status(&self, now: Timestamp) -> Option<CommonStatus> {
        let ready = Wanted::no(summary::READY, summary::UNREADABLE, self.message());
        let summary = Summary { has_own_ready: true, is_final: false };
        let conditions = summary.updated(&self.status.conditions, &[ready], self.meta.generation, now)?;
        Some(CommonStatus { observed_generation: Some(self.meta.generation), conditions })
    }
}

/// The unreadable objects of all kinds.
#[derive(Debug, Default)]
pub struct UnreadableObjects(BTreeMap<(&'static str, ObjectName), Arc<Unreadable>>);

impl UnreadableObjects {
    /// Returns the object `name` of `kind`, if it is unreadable.
    pub fn get(&self, kind: &'static str, name: &ObjectName) -> Option<&Arc<Unreadable>> {
        self.0.get(&(kind, name.clone()))
    }

    /// Returns the names of the unreadable objects of `kind`.
    pub fn names(&self, kind: &'static str) -> impl Iterator<Item = &ObjectName> {
        self.0.keys().filter(move |(it, _)| *it == kind).map(|(_, name)| name)
    }

    /// Adds or replaces an object.
    pub fn insert(&mut self, kind: &'static str, object: Unreadable) {
        self.0.insert((kind, object.meta.name.clone()), Arc::new(object));
    }

    /// Removes an object. Returns whether it was unreadable.
    pub fn remove(&mut self, kind: &'static str, name: &ObjectName) -> bool {
        self.0.remove(&(kind, name.clone())).is_some()
    }

    /// Returns the message for objects that refer to `name`, if it is unreadable. It leaves out the cause, which may quote
    /// an object of another namespace.
    pub fn sentence(&self, kind: &'static str, name: &ObjectName) -> Option<String> {
        self.get(kind, name)
            .map(|_| format!("{kind} {name} cannot be read: its condition Ready has the cause"))
    }
}

/// Adds the actors whose conditions say whether the object `name` of `kind` is readable.
pub fn referrers(cache: &Cache, kind: &str, name: &ObjectName, to: &mut Affected) {
    let key = match kind {
        "ComponentVersion" => IndexKey::ComponentVersion(name.clone()),
        "Registry" => IndexKey::Registry(name.clone()),
        "Release" => IndexKey::Release(name.clone()),
        "Target" => IndexKey::Target(name.clone()),
        _ => return,
    };
    for release in cache.releases.by(&key) {
        add(to, RELEASE, &release.meta.name);
        targets_of_release(cache, &release.meta.name, to);
    }
    for binding in cache.release_bindings.by(&key) {
        add(to, RELEASE_BINDING, &binding.meta.name);
        add(to, TARGET, &binding.target);
    }
    for binding in cache.registry_bindings.by(&key) {
        add(to, REGISTRY_BINDING, &binding.meta.name);
    }
    for profile in cache.profiles.by(&key) {
        add(to, PROFILE, &profile.meta.name);
    }
    for target in cache.targets.by(&key) {
        add(to, TARGET, &target.meta.name);
    }
}
