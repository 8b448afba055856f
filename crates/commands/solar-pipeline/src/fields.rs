//! Paths of fields in an object, their hashes, and the field managers that own them. A list counts as one field.

use std::fmt::Write as _;

use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// The keys that lead to a field.
pub type Path = Vec<String>;

/// The field manager of `apply`.
pub const MANAGER: &str = "solar-apply";

/// Returns 16 hexadecimal digits that identify `value`.
pub fn hash(value: &Value) -> String {
    let mut sorted = value.clone();
    sorted.sort_all_objects();
    Sha256::digest(sorted.to_string())[..8].iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

/// Returns the field at `path`.
pub fn get<'a>(object: &'a Value, path: &[impl AsRef<str>]) -> Option<&'a Value> {
    path.iter().try_fold(object, |value, key| value.get(key.as_ref()))
}

/// Removes the field at `path`, and returns it.
pub fn remove(object: &mut Value, path: &[impl AsRef<str>]) -> Option<Value> {
    let (last, parents) = path.split_last()?;
    parents
        .iter()
        .try_fold(object, |value, key| value.get_mut(key.as_ref()))?
        .as_object_mut()?
        .remove(last.as_ref())
}

/// Returns whether `path` is `start`, or lies below it.
pub fn is_within(path: &[String], start: &[&str]) -> bool {
    path.get(..start.len()).is_some_and(|head| head == start)
}

/// Returns the paths of the fields that have no further fields.
pub fn leaves(value: &Value) -> Vec<Path> {
    let Some(fields) = value.as_object().filter(|it| !it.is_empty()) else { return vec![Path::new()] };
    let below = fields.iter().flat_map(|(key, inner)| leaves(inner).into_iter().map(move |rest| (key, rest)));
    below.map(|(key, rest)| [vec![key.clone()], rest].concat()).collect()
}

/// Returns the field managers that own the field at `path`, or a part of it.
pub fn owners<'a>(object: &'a Value, path: &[String]) -> Vec<&'a str> {
    let owns = |entry: &&Value| {
        let mut owned = &entry["fieldsV1"];
        for (depth, key) in path.iter().enumerate() {
            match owned.get(format!("f:{key}")) {
                Some(inner) => owned = inner,
                // A selector or a reference is owned as a whole.
                None => {
                    return depth > 0
                        && is_atomic(&path[..depth])
                        && owned.as_object().is_some_and(serde_json::Map::is_empty);
                }
            }
        }
        true
    };
    let entries = object["metadata"]["managedFields"].as_array().into_iter().flatten();
    entries.filter(owns).filter_map(|it| it["manager"].as_str()).collect()
}

/// Returns whether the map at `path` has one owner for all its fields. Kubernetes and our CRDs name such maps alike.
pub(crate) fn is_atomic(path: &[String]) -> bool {
    let endings = ["Ref", "elector", "antiAffinity", "copyTo"];
    !is_free_form(path) && path.last().is_some_and(|key| endings.iter().any(|it| key.ends_with(it)))
}

/// Returns whether users choose the keys at `path`.
pub(crate) fn is_free_form(path: &[String]) -> bool {
    ["values", "userdata"].iter().any(|it| is_within(path, &["spec", it]))
}
