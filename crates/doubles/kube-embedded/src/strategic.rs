//! Strategic merge patches for the built-in kinds.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::{
    canonical::canonical,
    meta::{self, Json},
    status::ApiError,
};

/// The lists of built-in kinds that are merged, with their merge keys. An empty key stands for the whole entry.
const MERGED: [(&str, &str); 4] =
    [("ownerReferences", "uid"), ("finalizers", ""), ("conditions", "type"), ("secrets", "name")];

const ORDER: &str = "$setElementOrder/";
const REMOVE: &str = "$deleteFromPrimitiveList/";

/// Applies a patch with its directives (`$patch`, `$retainKeys`, `$deleteFromPrimitiveList`, `$setElementOrder`).
pub(crate) fn merge(target: &mut Json, patch: &Value) -> Result<(), ApiError> {
    let Value::Object(patch) = patch else {
        return Ok(());
    };
    match patch.get("$patch").and_then(Value::as_str) {
        Some("replace") => {
            *target = patch
                .iter()
                .filter(|(name, _)| *name != "$patch")
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect();
            return Ok(());
        }
        Some("delete") => {
            target.clear();
            return Ok(());
        }
        Some("merge") | None => {}
        Some(other) => {
            return Err(ApiError::bad_request(format!("unknown patch type found: {other}")));
        }
    }
    if let Some(Value::Array(keep)) = patch.get("$retainKeys") {
        target.retain(|name, _| keep.iter().any(|k| k.as_str() == Some(name)));
    }
    for (name, change) in patch {
        if let Some(list) = name.strip_prefix(REMOVE) {
            remove_entries(target, list, change);
        } else if !name.starts_with('$') {
            merge_field(target, name, change)?;
        }
    }
    for (name, order) in patch {
        if let (Some(list), Value::Array(order)) = (name.strip_prefix(ORDER), order) {
            sort_entries(target, list, order);
        }
    }
    Ok(())
}

fn merge_key(list: &str) -> Option<&'static str> {
    MERGED.iter().find(|(name, _)| *name == list).map(|(_, key)| *key)
}

fn merge_field(target: &mut Json, name: &str, change: &Value) -> Result<(), ApiError> {
    match (change, merge_key(name)) {
        (Value::Null, _) => {
            target.remove(name);
        }
        (Value::Object(_), _) => {
            merge(meta::object_in(target.entry(name.to_owned()).or_insert(Value::Null)), change)?;
        }
        (Value::Array(changes), Some(key)) => {
            let slot = target.entry(name.to_owned()).or_insert_with(|| Value::Array(Vec::new()));
            if let Value::Array(entries) = slot {
                merge_list(entries, changes, key)?;
            }
        }
        (other, _) => {
            target.insert(name.to_owned(), other.clone());
        }
    }
    Ok(())
}

/// The merge key of a list entry; `None` if it is missing.
fn identity(entry: &Value, key: &str) -> Option<String> {
    if key.is_empty() { Some(canonical(entry)) } else { entry.get(key).map(canonical) }
}

fn merge_list(entries: &mut Vec<Value>, changes: &[Value], key: &str) -> Result<(), ApiError> {
    if changes.iter().any(|c| directive(c) == Some("replace")) {
        *entries = changes.iter().filter(|c| directive(c).is_none()).cloned().collect();
        return Ok(());
    }
    let mut places = BTreeMap::new();
    for (index, entry) in entries.iter().enumerate() {
        identity(entry, key).map(|id| places.entry(id).or_insert(index));
    }
    let (mut new, mut removed) = (Vec::new(), BTreeSet::new());
    for change in changes {
        let id = identity(change, key);
        let found = id.as_ref().and_then(|id| places.get(id));
        match (directive(change), found) {
            (Some("delete"), _) => removed.extend(id),
            (_, Some(index)) => {
                if let Some(Value::Object(entry)) = entries.get_mut(*index) {
                    merge(entry, change)?;
                }
            }
            (_, None) => new.push(change.clone()),
        }
    }
    if !removed.is_empty() {
        entries.retain(|entry| identity(entry, key).is_none_or(|id| !removed.contains(&id)));
    }
    // As in kube-apiserver, new entries come first.
    entries.splice(0..0, new);
    Ok(())
}

fn directive(change: &Value) -> Option<&str> {
    change.get("$patch").and_then(Value::as_str)
}

fn remove_entries(target: &mut Json, list: &str, removed: &Value) {
    let (Some(Value::Array(entries)), Value::Array(removed)) = (target.get_mut(list), removed) else {
        return;
    };
    let removed: BTreeSet<String> = removed.iter().map(canonical).collect();
    entries.retain(|entry| !removed.contains(&canonical(entry)));
    if entries.is_empty() {
        target.remove(list);
    }
}

fn sort_entries(target: &mut Json, list: &str, order: &[Value]) {
    let Some(key) = merge_key(list) else { return };
    if let Some(Value::Array(entries)) = target.get_mut(list) {
        let mut places = BTreeMap::new();
        for (index, entry) in order.iter().enumerate() {
            // In lists with a merge key, the entries of the order are objects with only that key.
            identity(entry, key).map(|id| places.entry(id).or_insert(index));
        }
        let place = |entry: &Value| places.get(&identity(entry, key)?).copied();
        entries.sort_by_cached_key(|entry| place(entry).unwrap_or(usize::MAX));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn directives_have_their_documented_effect() {
        let start = json!({ "metadata": { "finalizers": ["a", "b"], "labels": { "x": "1" } }, "data": { "k": "v", "l": "w" } });
        let table = [
            (
                json!({ "data": { "k": null } }),
                json!({ "metadata": start["metadata"], "data": { "l": "w" } }),
            ),
            (
                json!({ "data": { "$patch": "replace", "n": "m" } }),
                json!({ "metadata": start["metadata"], "data": { "n": "m" } }),
            ),
            (
                json!({ "metadata": { "finalizers": ["c"], "$setElementOrder/finalizers": ["c", "a", "b"] } }),
                json!({ "metadata": { "finalizers": ["c", "a", "b"], "labels": { "x": "1" } }, "data": start["data"] }),
            ),
            (
                json!({ "metadata": { "$deleteFromPrimitiveList/finalizers": ["a"] } }),
                json!({ "metadata": { "finalizers": ["b"], "labels": { "x": "1" } }, "data": start["data"] }),
            ),
            (
                json!({ "data": { "$retainKeys": ["l"], "l": "z" } }),
                json!({ "metadata": start["metadata"], "data": { "l": "z" } }),
            ),
        ];
        for (patch, expected) in table {
            let mut object = start.as_object().unwrap().clone();
            merge(&mut object, &patch).unwrap();
            assert_eq!(Value::Object(object), expected, "{patch}");
        }
    }
}
