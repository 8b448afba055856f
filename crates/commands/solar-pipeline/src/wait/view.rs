//! All that a result is based on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use solar_core::naming::object::ObjectName;
use solar_core::release::CachedRelease;
use solar_core::store::cache::Cache;
use solar_explain::{Cause, Object, Snapshot};

use super::history::Subject;
use super::objects::Details;

pub(super) struct View<'a> {
    pub snapshot: &'a Snapshot,
    pub details: &'a BTreeMap<Object, Details>,
    pub subject: &'a Subject,
    /// The namespaces that cannot be read, each with the kinds that are refused.
    pub hidden: &'a BTreeMap<Arc<str>, BTreeSet<&'static str>>,
    pub now: Timestamp,
}

impl<'a> View<'a> {
    pub fn cache(&self) -> &'a Cache {
        &self.snapshot.cache
    }

    /// Returns a namespace that the delivery of `release` to `target` depends on, and that cannot be read.
    pub fn hides(&self, release: &ObjectName, target: &ObjectName) -> Option<&'a Arc<str>> {
        let registry = self.cache().targets.get(target).map(|it| &it.registry);
        let version = self.cache().releases.get(release).map(|it| &it.content.component_version);
        let mut needed = [target, release].into_iter().chain(registry).chain(version);
        needed.find_map(|it| Some(self.hidden.get_key_value(&it.namespace)?.0))
    }

    /// Names the right that is missing in a hidden namespace.
    pub fn missing_right(&self, namespace: &str) -> String {
        let kinds: Vec<_> =
            self.hidden.get(namespace).into_iter().flatten().map(|it| solar_fleet::plural(it)).collect();
        format!("the right to list and watch {} in namespace {namespace}", kinds.join(", "))
    }

    pub fn is_unprocessed(&self, kind: &'static str, name: &ObjectName) -> bool {
        self.snapshot
            .explain(&Object::new(kind, name))
            .is_some_and(|it| it.cause == Cause::Unprocessed && it.path.len() == 1)
    }

    /// Returns the id of the content in the spec of `release`, if it has a version.
    pub fn wanted(&self, release: &CachedRelease) -> Option<String> {
        Some(release.wanted_id(self.cache().component_versions.get(release.version()?)?))
    }

    /// Returns when the change of `release` began.
    pub fn began(&self, release: &ObjectName) -> Timestamp {
        let edited = || {
            let release = self.cache().releases.get(release)?;
            let time = release.status.get().changes.and_then(|it| it.content.time.max(it.version.time));
            time.map(|it| it.0).or_else(|| Timestamp::from_second(release.created).ok())
        };
        self.subject.time.or_else(edited).unwrap_or_default()
    }
}
