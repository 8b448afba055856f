//! All that a result is based on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_core::release::CachedRelease;
use solar_core::store::cache::Cache;
use solar_explain::{Object, Snapshot};

use super::history::Subject;
use super::objects::Details;

pub(super) struct View<'a> {
    pub snapshot: &'a Snapshot,
    pub details: &'a BTreeMap<Object, Details>,
    pub subject: &'a Subject,
    /// The namespaces that are read completely.
    pub readable: &'a BTreeSet<Arc<str>>,
    /// The namespaces that cannot be read, each with the kinds that are refused.
    pub hidden: &'a BTreeMap<Arc<str>, BTreeSet<&'static str>>,
}

impl<'a> View<'a> {
    pub fn cache(&self) -> &'a Cache {
        &self.snapshot.cache
    }

    /// Says that `what` cannot be confirmed, if one of the `namespaces` is hidden.
    pub fn unconfirmed<'n>(
        &self,
        what: &str,
        namespaces: impl IntoIterator<Item = &'n str>,
    ) -> Option<String> {
        let (namespace, kinds) = namespaces.into_iter().find_map(|it| self.hidden.get_key_value(it))?;
        let kinds: Vec<_> = kinds.iter().map(|it| solar_fleet::plural(it)).collect();
        Some(format!(
            "{what} cannot be confirmed without the right to list and watch {} in namespace {namespace}",
            kinds.join(", ")
        ))
    }

    /// Returns the id of the content in the spec of `release`, if it has a version.
    pub fn wanted(&self, release: &CachedRelease) -> Option<String> {
        Some(release.wanted_id(self.cache().component_versions.get(release.version()?)?))
    }

    /// Returns whether `condition` has had its status since before the first run.
    pub fn is_older(&self, condition: &Condition) -> bool {
        self.subject.time.is_some_and(|it| condition.last_transition_time.0.as_second() < it.as_second())
    }
}
