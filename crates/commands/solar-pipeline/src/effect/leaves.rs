//! Short hashes of single fields, which show a revert by hand although other fields have changed since.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use solar_api::names::SET_LABEL;

use crate::fields;

/// How many changed fields stand for an edit.
const SAMPLE: usize = 3;

/// The hashes of values by those of their paths. A field that is not set has an empty hash, or no entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Leaves(BTreeMap<String, String>);

impl Leaves {
    /// Returns the labels of `object`, and the fields of its spec.
    pub fn of(object: &Value) -> Self {
        let mut bare = json!({ "spec": object["spec"], "labels": object["metadata"]["labels"] });
        fields::remove(&mut bare, &["labels", SET_LABEL]);
        let short = |value: &Value| fields::hash(value)[..6].to_owned();
        let leaf = |path: fields::Path| {
            let value = fields::get(&bare, &path).filter(|it| !it.is_object() && path.len() > 1)?;
            Some((short(&json!(path)), short(value)))
        };
        Self(fields::leaves(&bare).into_iter().filter_map(leaf).collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn get(&self, path: &str) -> &str {
        self.0.get(path).map_or("", String::as_str)
    }

    /// Returns its values for a few of the fields that differ in `later`.
    pub fn changed_in(&self, later: &Self) -> Self {
        let paths: BTreeSet<_> = self.0.keys().chain(later.0.keys()).collect();
        let changed = paths.into_iter().filter(|it| self.get(it) != later.get(it));
        Self(changed.take(SAMPLE).map(|it| (it.clone(), self.get(it).to_owned())).collect())
    }

    /// Returns whether it has fields, and `now` has the same values for all of them.
    pub fn are_back_in(&self, now: &Self) -> bool {
        !self.is_empty() && self.0.iter().all(|(path, value)| now.get(path) == value)
    }
}
