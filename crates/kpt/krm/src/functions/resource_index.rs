//! Finds resources by kind, name or namespace without reading all of them.

use std::collections::{BTreeSet, HashMap};

use crate::resource::text;
use crate::yaml::Node;

/// The positions of resources for each kind, name and namespace.
#[derive(Default)]
pub(super) struct ResourceIndex([HashMap<String, BTreeSet<usize>>; 3]);

impl ResourceIndex {
    pub fn of(resources: &[Node]) -> Self {
        let mut index = Self::default();
        for (at, resource) in resources.iter().enumerate() {
            index.add(at, resource);
        }
        index
    }

    /// Adds a new or changed resource. Its earlier entries stay.
    pub fn add(&mut self, at: usize, resource: &Node) {
        let namespace = match text(resource, &["metadata", "namespace"]) {
            "" => "default",
            namespace => namespace,
        };
        let keys = [text(resource, &["kind"]), text(resource, &["metadata", "name"]), namespace];
        for (positions, key) in self.0.iter_mut().zip(keys) {
            positions.entry(key.to_owned()).or_default().insert(at);
        }
    }

    /// Returns the sorted positions of the resources that may have this kind, name and namespace.
    ///
    /// Empty strings match everything. Returns `None` if all three are empty.
    pub fn candidates(&self, wanted: [&str; 3]) -> Option<Vec<usize>> {
        let sets = self.0.iter().zip(wanted).filter(|(_, key)| !key.is_empty());
        let smallest =
            sets.map(|(positions, key)| positions.get(key)).min_by_key(|set| set.map(BTreeSet::len))?;
        Some(smallest.into_iter().flatten().copied().collect())
    }
}
