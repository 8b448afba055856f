//! Compares a manifest with its stored object, and tells what git has changed from what somebody has patched.

use std::collections::BTreeSet;

use serde_json::Value;
use solar_api::names::LAST_APPLIED_ANNOTATION;

use super::manifest::without_notes;
use crate::fields::{self, MANAGER, Path};
use crate::record::Key;
use crate::stamp::Stamp;

/// The field managers of `kubectl apply`. Until an object has a stamp, their fields come from git.
pub(super) const PREDECESSORS: [&str; 2] = ["kubectl", CLIENT_SIDE];
const CLIENT_SIDE: &str = "kubectl-client-side-apply";
/// The manager of the fields that an object had before the server tracked their owners.
const UNTRACKED: &str = "before-first-apply";

/// The fields in which an object differs from its manifest.
#[derive(Default)]
pub(super) struct Difference {
    /// The manifest has another value for them.
    pub changed: Vec<Path>,
    /// Git had them, and has them no longer.
    pub removed: Vec<Path>,
    /// Only a patch has them.
    pub added: Vec<Path>,
}

/// A stored object, and where its fields come from.
pub(super) struct Stored<'a> {
    key: &'a Key,
    object: &'a Value,
    /// The fields of the spec that differ from its stamp, if it has one.
    edited: Option<BTreeSet<String>>,
    /// The manifest of a client-side `kubectl apply`, if it has no stamp.
    last_applied: Value,
}

impl<'a> Stored<'a> {
    pub fn new(key: &'a Key, object: &'a Value, stamp: Option<&Stamp>) -> Self {
        let last =
            object["metadata"]["annotations"][LAST_APPLIED_ANNOTATION].as_str().filter(|_| stamp.is_none());
        let last_applied = serde_json::from_str(last.unwrap_or_default()).unwrap_or_default();
        Self { key, object, edited: stamp.map(|it| it.edited(object)), last_applied }
    }

    fn is_in_own_spec(&self, path: &[String]) -> bool {
        self.key.own_kind().is_some() && fields::is_within(path, &["spec"])
    }

    /// Returns whether the stamp proves that nobody has edited the field. That also works after a restore has lost the owners.
    fn is_untouched(&self, path: &[String]) -> bool {
        self.is_in_own_spec(path)
            && self.edited.as_ref().zip(path.get(1)).is_some_and(|(all, it)| !all.contains(it))
    }

    fn speaks_for_git(&self, manager: &str) -> bool {
        manager == MANAGER || self.edited.is_none() && PREDECESSORS.contains(&manager)
    }

    /// Returns whether git has set the field, or a part of it.
    pub fn is_from_git(&self, path: &[String]) -> bool {
        self.is_untouched(path)
            || fields::get(&self.last_applied, path)
                .is_some_and(|it| it.is_object() || Some(it) == fields::get(self.object, path))
            || fields::owners(self.object, path).iter().any(|it| self.speaks_for_git(it))
    }

    /// Returns whether somebody else has set the field, or a part of it.
    pub fn is_patched(&self, path: &[String]) -> bool {
        let owners = fields::owners(self.object, path);
        let is_ours = |it: &str| self.speaks_for_git(it) || it == UNTRACKED && owners.contains(&MANAGER);
        !self.is_untouched(path) && !owners.iter().all(|it| is_ours(it))
    }

    /// Returns whether a [changed](Difference::changed) field of an unchanged manifest was edited. For other kinds than ours, the
    /// server may only have written `wanted` in its own way, such as `500m` for `0.5`, or left out an empty value.
    pub fn has_drifted(&self, path: &[String], wanted: &Value) -> bool {
        self.key.own_kind().is_some()
            || self.is_patched(path)
            || fields::get(self.object, path).is_none() && !fields::get(wanted, path).is_none_or(is_empty)
    }

    /// Compares the object with the manifest `wanted`, which has its defaults.
    pub fn compare(&self, wanted: &Value) -> Difference {
        let mut difference = Difference { removed: self.dropped_ties(wanted), ..Difference::default() };
        let [wanted, stored] = [wanted, self.object].map(|object| {
            let mut bare = without_notes(object);
            fields::remove(&mut bare, &["apiVersion"]);
            if let Some(metadata) = bare["metadata"].as_object_mut() {
                metadata.retain(|key, _| key == "labels" || key == "annotations");
            }
            bare
        });
        self.compare_at(&[], &wanted, Some(&stored), &mut difference);
        difference
    }

    /// Returns the finalizers and owner references that only git has set, and `wanted` lacks. The last comes first, so that a removal
    /// moves no other. Our own finalizers stay, because a restore with kubectl also sets these.
    fn dropped_ties(&self, wanted: &Value) -> Vec<Path> {
        let mut dropped = Vec::new();
        for field in ["finalizers", "ownerReferences"] {
            let [wanted, stored] = [wanted, self.object]
                .map(|it| it["metadata"][field].as_array().map_or(&[][..], Vec::as_slice));
            for (index, item) in stored.iter().enumerate().rev() {
                let path = ["metadata", field, &index.to_string()].map(str::to_owned).to_vec();
                let is_kept =
                    wanted.iter().any(|it| it.get("uid").unwrap_or(it) == item.get("uid").unwrap_or(item))
                        || item.as_str().is_some_and(|it| it.contains(solar_api::GROUP));
                let owners = fields::owners(self.object, &path);
                if !is_kept && !owners.is_empty() && owners.iter().all(|it| self.speaks_for_git(it)) {
                    dropped.push(path);
                }
            }
        }
        dropped
    }

    fn compare_at(&self, path: &[String], wanted: &Value, stored: Option<&Value>, found: &mut Difference) {
        match (wanted, stored) {
            _ if Some(wanted) == stored => {}
            (Value::Object(wanted), Some(Value::Object(stored))) if !fields::is_atomic(path) => {
                for (key, value) in wanted {
                    self.compare_at(&below(path, key), value, stored.get(key), found);
                }
                for (key, value) in stored.iter().filter(|(key, _)| !wanted.contains_key(*key)) {
                    self.classify(below(path, key), value, found);
                }
            }
            (_, Some(stored)) if self.key.own_kind().is_none() && has_only_more_fields(stored, wanted) => {
                self.classify_further(path, (wanted, stored), false, found);
            }
            _ if self.is_only_rewritten(path, wanted, stored) => {}
            _ => found.changed.push(path.to_vec()),
        }
    }

    /// Returns whether kubectl has applied `wanted`, and the server has only written it in its own way.
    fn is_only_rewritten(&self, path: &[String], wanted: &Value, stored: Option<&Value>) -> bool {
        self.key.own_kind().is_none()
            && fields::get(&self.last_applied, path) == Some(wanted)
            && has_all_fields(stored.unwrap_or(&Value::Null), wanted)
            && !self.is_patched(path)
    }

    /// Returns whether the server has filled the field in. A client-side apply also owns such fields, so only its manifest tells.
    fn is_default(&self, path: &[String]) -> bool {
        // The manifest of a Secret may have these entries in `stringData`.
        let is_data = self.key.is_core("Secret") && fields::is_within(path, &["data"]);
        let owners = fields::owners(self.object, path);
        !self.is_in_own_spec(path)
            && !is_data
            && self.object["metadata"]["managedFields"].is_array()
            && fields::get(&self.last_applied, path).is_none_or(Value::is_null)
            && owners.iter().all(|it| *it == CLIENT_SIDE && self.last_applied.is_object())
    }

    /// Notes the further fields of a list or a reference that otherwise matches its manifest. `is_whole` says that it lies in a field
    /// whose parts have no owners of their own, and which each apply therefore replaces.
    fn classify_further(
        &self,
        path: &[String],
        values: (&Value, &Value),
        is_whole: bool,
        found: &mut Difference,
    ) {
        let is_whole = is_whole || fields::is_owned_whole(self.object, path);
        match values {
            (wanted, stored) if wanted == stored => {}
            (Value::Array(wanted), Value::Array(stored)) => {
                for (index, items) in wanted.iter().zip(stored).enumerate() {
                    self.classify_further(&below(path, &index.to_string()), items, is_whole, found);
                }
            }
            (Value::Object(wanted), Value::Object(stored)) => {
                for (key, value) in stored {
                    let path = below(path, key);
                    match wanted.get(key) {
                        Some(wanted) => self.classify_further(&path, (wanted, value), is_whole, found),
                        None if !is_whole => self.classify(path, value, found),
                        None if !value.is_null() && fields::get(&self.last_applied, &path).is_some() => {
                            found.removed.push(path);
                        }
                        None => {}
                    }
                }
            }
            _ => {}
        }
    }

    /// Notes a stored field that the manifest lacks, unless it is a default or a controller's.
    fn classify(&self, path: Path, value: &Value, found: &mut Difference) {
        if self.is_default(&path) {
            return;
        }
        if self.is_from_git(&path) {
            // Half of a typed field, such as `rollout`, would have no meaning. Helm's settings do not depend on each other.
            let is_divisible =
                !self.is_in_own_spec(&path) || fields::is_free_form(&path) || path == ["spec", "helm"];
            // Defaults go with their parent, because a probe that only has these is invalid.
            let is_foreign = |leaf: Path| !self.is_from_git(&leaf) && !self.is_default(&leaf);
            let is_shared =
                || fields::leaves(value).iter().any(|leaf| is_foreign([&path[..], leaf].concat()));
            match value.as_object().filter(|_| is_divisible && is_shared()) {
                Some(inner) => inner.iter().for_each(|(key, it)| self.classify(below(&path, key), it, found)),
                None => found.removed.push(path),
            }
            return;
        }
        // An annotation such as `suspend` is meant to be set by hand. The creator also owns the server's defaults.
        let is_by_hand = !fields::is_within(&path, &["metadata", "annotations"])
            && fields::owners(self.object, &path)
                .iter()
                .any(|it| it.starts_with("kubectl") && *it != "kubectl-create");
        if self.is_in_own_spec(&path) || is_by_hand {
            found.added.push(path);
        }
    }
}

fn below(path: &[String], key: &str) -> Path {
    [path, &[key.to_owned()]].concat()
}

/// Returns whether `stored` is `wanted` with further fields, which may be defaults.
fn has_only_more_fields(stored: &Value, wanted: &Value) -> bool {
    match (stored, wanted) {
        (Value::Object(_), Value::Object(wanted)) => {
            wanted.iter().all(|(key, it)| has_only_more_fields(&stored[key], it))
        }
        (Value::Array(stored), Value::Array(wanted)) => {
            stored.len() == wanted.len()
                && stored.iter().zip(wanted).all(|(stored, it)| has_only_more_fields(stored, it))
        }
        _ => stored == wanted,
    }
}

/// Returns whether `stored` has each field and each item of `wanted` that is not empty, with any value.
fn has_all_fields(stored: &Value, wanted: &Value) -> bool {
    match (stored, wanted) {
        (_, Value::Object(wanted)) => wanted.iter().all(|(key, it)| has_all_fields(&stored[key], it)),
        (Value::Array(stored), Value::Array(wanted)) => {
            stored.len() == wanted.len()
                && stored.iter().zip(wanted).all(|(stored, it)| has_all_fields(stored, it))
        }
        _ => !stored.is_null() || is_empty(wanted),
    }
}

/// Returns whether the server leaves `value` out of an object of a built-in kind.
fn is_empty(value: &Value) -> bool {
    ["{}", "[]", "\"\"", "0", "false"].contains(&&*value.to_string())
}
