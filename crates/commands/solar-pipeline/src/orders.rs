//! The fields of `spec.rollout` that both git and the `rollout` commands write.

use serde_json::{Map, Value};

use crate::fields;

/// Their names.
const FIELDS: [&str; 4] = ["approvals", "expedite", "paused", "skips"];

/// The values of those fields that are set.
pub(crate) type Orders = Map<String, Value>;

/// Returns whether the field at `path` is an order, or a part of one.
pub(crate) fn is_order(path: &[String]) -> bool {
    FIELDS.iter().any(|it| fields::is_within(path, &["spec", "rollout", it]))
}

/// Returns the orders in a Release.
pub(crate) fn of(release: &Value) -> Orders {
    FIELDS
        .iter()
        .filter_map(|&it| Some((it.to_owned(), release["spec"]["rollout"].get(it)?.clone())))
        .collect()
}

/// Replaces the orders of a Release, if it has `spec.rollout`.
pub(crate) fn set(release: &mut Value, orders: Orders) {
    for field in FIELDS {
        fields::remove(release, &["spec", "rollout", field]);
    }
    if let Some(rollout) = release.pointer_mut("/spec/rollout").and_then(Value::as_object_mut) {
        rollout.extend(orders);
    }
}

/// Returns whether the orders include a pause.
pub(crate) fn is_paused(orders: &Orders) -> bool {
    orders.get("paused") == Some(&Value::Bool(true))
}

/// Returns whether a command has paused the stored `release`, to which git has `last` given these orders.
pub(crate) fn is_paused_by_command(release: &Value, last: &Orders) -> bool {
    let is_marked = release["metadata"]["annotations"][solar_rollout::PAUSED_ANNOTATION].is_string();
    is_paused(&of(release)) && (is_marked || !is_paused(last))
}

/// Returns the orders after git has gone from `last` to `wanted`. What a command has `stored` stays, unless git changes that field.
pub(crate) fn merge(last: &Orders, wanted: &Orders, stored: &Orders) -> Orders {
    let merged = |field: &str| {
        let [last, wanted, stored] = [last, wanted, stored].map(|it| it.get(field));
        if wanted.or(stored).is_some_and(Value::is_array) {
            let [last, mut all, stored] =
                [last, wanted, stored].map(|it| it.and_then(Value::as_array).cloned().unwrap_or_default());
            let by_commands: Vec<_> =
                stored.into_iter().filter(|it| !last.contains(it) && !all.contains(it)).collect();
            all.extend(by_commands);
            return (wanted.is_some() || !all.is_empty()).then(|| all.into());
        }
        // A freeze in git also holds for the change after the one that was resumed.
        let git_decides = last != wanted || wanted == Some(&Value::Bool(true));
        if git_decides { wanted } else { stored.or(wanted) }.cloned()
    };
    FIELDS.iter().filter_map(|&it| Some((it.to_owned(), merged(it)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_of_a_command_stays_until_git_changes_its_field() {
        // The last and the new value in git, the stored one, and the result.
        for (field, row) in [
            ("paused", "- - true true"),
            ("paused", "false false true true"),
            ("paused", "- false true false"),
            ("paused", "true - true -"),
            ("paused", "true true false true"),
            ("approvals", "- - [1] [1]"),
            ("approvals", "[1] [3] [1,2] [3,2]"),
            ("approvals", "[1] - [1] -"),
            ("skips", "- [1] [1] [1]"),
            ("expedite", "1 1 2 2"),
            ("expedite", "1 3 2 3"),
        ] {
            let orders =
                |text| serde_json::from_str(text).into_iter().map(|it| (field.to_owned(), it)).collect();
            let all: Vec<Orders> = row.split(' ').map(orders).collect();
            assert_eq!(merge(&all[0], &all[1], &all[2]), all[3], "{field}: {row}");
        }
    }
}
