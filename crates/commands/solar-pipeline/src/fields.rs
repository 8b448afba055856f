//! Paths of fields in an object, their hashes, and the field managers that own them. A list counts as one field, unless a path
//! goes on with the index of an item.

use serde_json::Value;
use solar_core::naming::hash::sha256_hex;

/// The keys that lead to a field.
pub type Path = Vec<String>;

/// The field manager of `apply`.
pub const MANAGER: &str = "solar-apply";

/// Returns 16 hexadecimal digits that identify `value`.
pub fn hash(value: &Value) -> String {
    let mut sorted = value.clone();
    sorted.sort_all_objects();
    sha256_hex(sorted.to_string().as_bytes())[..16].to_owned()
}

/// Returns the field at `path`.
pub fn get<'a>(object: &'a Value, path: &[impl AsRef<str>]) -> Option<&'a Value> {
    path.iter().try_fold(object, |value, key| match value {
        Value::Array(items) => items.get(key.as_ref().parse::<usize>().ok()?),
        value => value.get(key.as_ref()),
    })
}

/// Removes the field at `path`, and returns it.
pub fn remove(object: &mut Value, path: &[impl AsRef<str>]) -> Option<Value> {
    let (last, parents) = path.split_last()?;
    let parent = parents.iter().try_fold(object, |value, key| match value {
        Value::Array(items) => items.get_mut(key.as_ref().parse::<usize>().ok()?),
        value => value.get_mut(key.as_ref()),
    })?;
    match parent {
        Value::Array(items) => {
            last.as_ref().parse().ok().filter(|at| *at < items.len()).map(|at| items.remove(at))
        }
        parent => parent.as_object_mut()?.remove(last.as_ref()),
    }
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
    claims(object, path).filter_map(|(entry, _)| entry["manager"].as_str()).collect()
}

/// Returns whether only the server-side applies of [`MANAGER`] own the field, so that the next one can remove any part of it. For the
/// server, the replacements under that name are another manager.
pub(crate) fn is_only_applied(object: &Value, path: &[String]) -> bool {
    owners(object, path) == [MANAGER] && claims(object, path).all(|(entry, _)| entry["operation"] != "Update")
}

/// Returns whether the field has owners, and none of them owns single parts of it.
pub(crate) fn is_owned_whole(object: &Value, path: &[String]) -> bool {
    claims(object, path).map(|(_, parts)| is_empty_map(parts)).reduce(|a, b| a && b) == Some(true)
}

fn is_empty_map(value: &Value) -> bool {
    value.as_object().is_some_and(serde_json::Map::is_empty)
}

/// Returns each entry of `managedFields` that owns the field at `path`, with the parts that it owns.
fn claims<'a>(object: &'a Value, path: &[String]) -> impl Iterator<Item = (&'a Value, &'a Value)> {
    object["metadata"]["managedFields"].as_array().into_iter().flatten().filter_map(move |entry| {
        let (mut owned, mut value) = (&entry["fieldsV1"], Some(object));
        for (depth, key) in path.iter().enumerate() {
            let is_item = value.is_some_and(Value::is_array);
            value = value.and_then(|it| get(it, &[key]));
            let inner = if is_item { owned_item(owned, value?) } else { owned.get(format!("f:{key}")) };
            match inner {
                Some(inner) => owned = inner,
                // A selector or a reference is owned as a whole.
                None => return (is_atomic(&path[..depth]) && is_empty_map(owned)).then_some((entry, owned)),
            }
        }
        Some((entry, owned))
    })
}

/// Finds `item` in the `owned` parts of a list, which name it by its key fields, such as `k:{"name":"main"}`, or by its value.
fn owned_item<'a>(owned: &'a Value, item: &Value) -> Option<&'a Value> {
    owned.as_object()?.iter().find_map(|(name, parts)| {
        if let Some(value) = name.strip_prefix("v:") {
            return (serde_json::from_str::<Value>(value).ok()? == *item).then_some(parts);
        }
        let keys: serde_json::Map<_, _> = serde_json::from_str(name.strip_prefix("k:")?).ok()?;
        keys.iter().all(|(key, value)| item[key] == *value).then_some(parts)
    })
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
