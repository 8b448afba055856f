//! Fingerprints of single values. They show which values two revisions share, although the cache has no values.
//!
//! They are never stored, so the hash function may change.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::Value;
use solar_api::{JsonObject, ReleaseSpec};

pub(crate) fn fingerprint(of: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(of)
}

/// The fingerprints of each path and its value, sorted. A list is one value, because Helm replaces it as a whole.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Leaves(Box<[(u64, u64)]>);

impl Leaves {
    pub fn of(values: &JsonObject) -> Self {
        let (mut leaves, mut maps) = (Vec::new(), vec![(0, values)]);
        while let Some((parent, map)) = maps.pop() {
            for (key, value) in map {
                let path = fingerprint((parent, key));
                match value {
                    Value::Object(inner) if !inner.is_empty() => maps.push((path, inner)),
                    _ => leaves.push((path, fingerprint(value))),
                }
            }
        }
        leaves.sort_unstable();
        Self(leaves.into())
    }

    /// Returns the leaves of values that are given as JSON.
    pub fn of_text(values: &str) -> Self {
        Self::of(&serde_json::from_str(values).unwrap_or_default())
    }

    /// Returns the fingerprint of the value at a key of the top level.
    pub fn get(&self, key: &str) -> Option<u64> {
        self.at(fingerprint((0_u64, key)))
    }

    fn at(&self, path: u64) -> Option<u64> {
        self.0.binary_search_by_key(&path, |it| it.0).ok().map(|at| self.0[at].1)
    }

    /// Returns a fingerprint for each value that is new or gone since `earlier`. It does not depend on the earlier value.
    pub fn since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = u64> + 'a {
        let set = self.0.iter().filter(|(path, value)| earlier.at(*path) != Some(*value));
        let gone = earlier.0.iter().filter(|(path, _)| self.at(*path).is_none());
        set.map(fingerprint).chain(gone.map(|(path, _)| fingerprint(path)))
    }
}

/// The values of a revision, as they are written.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Layers {
    pub base: Leaves,
    pub overrides: Vec<(LabelSelector, Leaves)>,
}

impl Layers {
    pub fn of(spec: &ReleaseSpec) -> Self {
        let overrides = spec.overrides.iter().map(|it| (it.target_selector.clone(), Leaves::of(&it.values)));
        Self {
            base: spec.values.as_ref().map(Leaves::of).unwrap_or_default(),
            overrides: overrides.collect(),
        }
    }

    /// Returns the selectors of the overrides that `other` lacks, or has with other values.
    pub fn overrides_beyond<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a LabelSelector> {
        self.overrides.iter().filter(|it| !other.overrides.contains(it)).map(|it| &it.0)
    }

    /// Returns whether it shares an edit of `earlier` with `other`: a value that both set or remove for the same Targets.
    pub fn shares_edit(&self, other: &Self, earlier: &Self) -> bool {
        let selectors = other.overrides.iter().chain(&earlier.overrides).map(|it| Some(&it.0));
        selectors.chain([None]).any(|selector| {
            let [own, other, earlier] = [self, other, earlier].map(|it| it.written_for(selector));
            let edits: BTreeSet<_> = other.since(&earlier).collect();
            own.since(&earlier).any(|it| edits.contains(&it))
        })
    }

    /// Returns the values of the overrides with `selector`, or else `spec.values`.
    fn written_for(&self, selector: Option<&LabelSelector>) -> Leaves {
        let Some(selector) = selector else { return self.base.clone() };
        let layers = self.overrides.iter().filter(|it| it.0 == *selector);
        let last: BTreeMap<_, _> = layers.flat_map(|(_, it)| it.0.iter().copied()).collect();
        Leaves(last.into_iter().collect())
    }
}
