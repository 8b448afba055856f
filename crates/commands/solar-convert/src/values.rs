//! Splits the values of several clusters into what all share and the rest.

use serde_json::{Map, Value};
use solar_core::charts::values::merge;

/// Returns the entries that are equal in `all` maps.
pub(crate) fn shared(all: &[&Value]) -> Value {
    let mut found = Map::new();
    for (key, first) in all.first().and_then(|it| it.as_object()).into_iter().flatten() {
        let Some(values) = all.iter().map(|it| it.get(key)).collect::<Option<Vec<_>>>() else { continue };
        if values.iter().all(|it| *it == first) {
            found.insert(key.clone(), first.clone());
        } else if values.iter().all(|it| it.is_object()) {
            found.extend(Some(shared(&values)).filter(crate::json::is_set).map(|it| (key.clone(), it)));
        }
    }
    found.into()
}

/// Returns what must be merged over `shared` to get `own`.
pub(crate) fn rest(own: &Value, shared: &Value) -> Value {
    let entry = |(key, value): (&String, &Value)| match shared.get(key) {
        Some(known) if known == value => None,
        Some(known) => Some((key.clone(), rest(value, known))),
        None => Some((key.clone(), value.clone())),
    };
    own.as_object().into_iter().flatten().filter_map(entry).collect()
}

/// Merges the map `more` into the map `values`. Anything else adds nothing.
pub(crate) fn add(values: &mut Value, more: Value) {
    if let (Value::Object(values), Value::Object(more)) = (values, more) {
        merge(values, &more);
    }
}

/// Removes from `values` all that `other` sets.
pub(crate) fn remove(values: &mut Value, other: &Value) {
    let Some(entries) = values.as_object_mut() else { return };
    entries.retain(|key, value| match other.get(key) {
        Some(inner) if inner.is_object() && value.is_object() => {
            remove(value, inner);
            crate::json::is_set(value)
        }
        found => found.is_none(),
    });
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn nulls_lists_and_empty_maps_stay_with_the_cluster_that_has_them() {
        let first = json!({ "a": { "same": null, "own": 1 }, "list": [1, 2], "map": {}, "gone": null });
        let second = json!({ "a": { "same": null }, "list": [1], "map": { "b": 1 } });
        let common = shared(&[&first, &second]);
        assert_eq!(common, json!({ "a": { "same": null } }));
        assert_eq!(
            rest(&first, &common),
            json!({ "a": { "own": 1 }, "list": [1, 2], "map": {}, "gone": null })
        );
        assert_eq!(rest(&second, &common), json!({ "list": [1], "map": { "b": 1 } }));
    }
}
