//! The fields in which two versions of an object differ.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{set::FieldSet, shape::Shape};

#[derive(Default)]
pub(super) struct Difference {
    /// The fields that are new or have another value.
    pub changed: FieldSet,
    pub removed: FieldSet,
}

/// Compares two values. `None` stands for a missing one.
pub(super) fn compare(shape: Shape<'_>, old: Option<&Value>, new: Option<&Value>) -> Difference {
    if old == new {
        return Difference::default();
    }
    let (before, after) = (old.and_then(|it| shape.parts(it)), new.and_then(|it| shape.parts(it)));
    let is_replaced = match (&before, &after) {
        (Some(_), Some(_)) => false,
        // Between a null and a value with parts, only the parts change.
        (Some(parts), None) | (None, Some(parts)) => {
            parts.is_empty() || ![old, new].contains(&Some(&Value::Null))
        }
        (None, None) => true,
    };
    let mut changed = FieldSet::new(new.is_some() && is_replaced);
    let mut removed = FieldSet::new(new.is_none());
    let mut pairs = BTreeMap::new();
    for part in before.into_iter().flatten() {
        pairs.insert(part.step, (part.shape, Some(part.value), None));
    }
    for part in after.into_iter().flatten() {
        pairs.entry(part.step).or_insert((part.shape, None, None)).2 = Some(part.value);
    }
    for (step, (shape, old, new)) in pairs {
        let below = compare(shape, old, new);
        changed.insert(&step, below.changed);
        removed.insert(&step, below.removed);
    }
    Difference { changed, removed }
}
