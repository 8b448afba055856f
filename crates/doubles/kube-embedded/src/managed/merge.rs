//! Merges an applied value into the live one.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{
    set::FieldSet,
    shape::{Part, Role, Shape},
};

/// Merges `applied` into `live`, and removes the fields that are in `previous` but not in `owned`.
///
/// `previous` has the fields of the manager's last apply. `owned` has those of all managers after this apply.
pub(super) fn merge(
    shape: Shape<'_>,
    live: &Value,
    applied: Option<&Value>,
    previous: &FieldSet,
    owned: &FieldSet,
) -> Value {
    let whole = || applied.unwrap_or(live).clone();
    let Some(old) = shape.parts(live) else { return whole() };
    // A null does not remove the parts that other managers own.
    let new = match applied.filter(|value| !value.is_null()) {
        None => Some(Vec::new()),
        Some(value) => shape.parts(value).filter(|_| value.is_array() == live.is_array()),
    };
    let Some(new) = new else { return whole() };
    let (in_old, in_new) = (index(&old), index(&new));
    let mut merged = Vec::new();
    for part in interleave(&old, &new, &in_old, &in_new) {
        let step = part.step.as_str();
        let (previous, owned) = (previous.child(step), owned.child(step));
        // Owning something below a property keeps the property. An entry needs an owner of its own.
        let is_in = |set: &FieldSet| set.member || (part.shape.role == Role::Property && !set.is_empty());
        let value = match (in_old.get(step), in_new.get(step)) {
            (_, None) if is_in(previous) && !is_in(owned) => continue,
            (_, None) => merge(part.shape, part.value, None, previous, owned),
            (Some(live), Some(_)) => merge(part.shape, live, Some(part.value), previous, owned),
            (None, Some(_)) => part.value.clone(),
        };
        merged.push((step.strip_prefix("f:").unwrap_or_default(), value));
    }
    // kube-apiserver leaves a null where it removes the last part, even if the applied value is `{}`.
    if merged.is_empty() && (!old.is_empty() || applied.is_some_and(Value::is_null)) {
        Value::Null
    } else if live.is_array() {
        merged.into_iter().map(|(_, item)| item).collect()
    } else {
        merged.into_iter().collect()
    }
}

type Index<'a> = BTreeMap<&'a str, &'a Value>;

fn index<'a>(parts: &'a [Part<'a>]) -> Index<'a> {
    parts.iter().map(|part| (part.step.as_str(), part.value)).collect()
}

/// Orders the parts as kube-apiserver does: the applied ones in their new order, and the others where they were.
fn interleave<'a>(
    old: &'a [Part<'a>],
    new: &'a [Part<'a>],
    in_old: &Index<'_>,
    in_new: &Index<'_>,
) -> Vec<&'a Part<'a>> {
    let mut runs = new.split_inclusive(|part| in_old.contains_key(part.step.as_str())).peekable();
    let mut order = Vec::new();
    for part in old {
        if !in_new.contains_key(part.step.as_str()) {
            order.push(part);
        } else if let Some(run) = runs.next_if(|run| run.last().is_some_and(|last| last.step == part.step)) {
            order.extend(run);
        }
    }
    order.extend(runs.flatten());
    order
}
