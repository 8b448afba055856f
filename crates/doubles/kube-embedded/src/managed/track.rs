//! How applies and other writes change the ownership of fields.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    compare::{Difference, compare},
    conflict,
    entries::{self, Entry, Operation},
    last_applied,
    merge::merge,
    set::{EMPTY, FieldSet},
    shape::Shape,
};
use crate::{
    clock, convert,
    inner::Inner,
    meta::{self, Json},
    ops::{Target, Writer, admit},
    status::ApiError,
};

/// Fields of `metadata` that never have an owner.
const UNOWNED: [&str; 8] = [
    "f:name",
    "f:namespace",
    "f:uid",
    "f:resourceVersion",
    "f:generation",
    "f:creationTimestamp",
    "f:selfLink",
    "f:managedFields",
];

/// The body of a server-side apply, which fits the schema of its target.
pub(crate) struct Applied<'a> {
    target: &'a Target,
    object: Value,
    manager: &'a str,
    force: bool,
}

impl<'a> Applied<'a> {
    /// Checks a body. As in kube-apiserver, an unknown field or a wrong type is error 500, whatever `fieldValidation` says.
    pub fn new(target: &'a Target, object: Json, manager: &'a str, force: bool) -> Result<Self, ApiError> {
        if entries::raw(&object).is_some() {
            return Err(ApiError::bad_request("metadata.managedFields must be nil"));
        }
        let object = Value::Object(object);
        Shape::of(target).check(&object).map_err(|why| {
            let info = &target.info;
            let subject = format!(
                "{}/{}; {}/{}, Kind={}",
                target.namespace, target.name, info.group, info.version, info.kind
            );
            ApiError::new(500, "", format!("failed to create typed patch object ({subject}): {why}"))
        })?;
        Ok(Self { target, object, manager, force })
    }

    /// Returns the merged object with its new `managedFields`. `live` is empty if the object does not exist.
    ///
    /// # Errors
    /// 409 if the apply is not forced and changes a field of another manager.
    pub fn merge_into(&self, live: Json, now: Timestamp) -> Result<Json, ApiError> {
        let (target, shape) = (self.target, Shape::of(self.target));
        let mut others = entries::read(&live);
        let live = Value::Object(live);
        if others.is_empty() {
            let all = difference(target, &json!({}), &live).changed;
            others.push(entry(target, Operation::Update, "before-first-apply", all, now));
        }
        let mut owned = shape.fields(&self.object);
        let mut own = entry(target, Operation::Apply, self.manager, ownable(target, owned.clone()), now);
        let previous = entries::take(&mut others, &own);
        for other in &others {
            owned.add(&other.fields);
        }
        let previous_fields = previous.as_ref().map_or(&EMPTY, |previous| &previous.fields);
        let mut merged = merge(shape, &live, Some(&self.object), previous_fields, &owned);
        if merged == live {
            own.time = previous.map(|previous| previous.time).unwrap_or_default();
        }
        let difference = difference(target, &live, &merged);
        let mut contested = difference.changed.clone();
        if self.manager == last_applied::MANAGER {
            contested.subtract(&last_applied::untouched(shape, &live));
            last_applied::refresh(&mut merged, &self.object);
        }
        if !self.force {
            conflict::check(&others, &contested)?;
        }
        disown(&mut others, &difference);
        others.push(own);
        let mut merged = std::mem::take(meta::object_in(&mut merged));
        entries::write(&mut merged, others);
        Ok(merged)
    }
}

/// Sets the `managedFields` of an admitted object. Both objects have the storage version; `before` is empty for a create.
///
/// # Errors
/// 400 if the entries nest too deep to be stored.
pub(crate) fn record(
    inner: &Inner,
    target: &Target,
    writer: &Writer,
    before: &Json,
    object: &mut Json,
) -> Result<(), ApiError> {
    if entries::raw(before).is_none() && entries::raw(object).is_none() {
        return Ok(());
    }
    let stored = entries::read(before);
    match writer {
        Writer::Updater(manager) => {
            let mut all = requested(target, object).unwrap_or(stored);
            if !all.is_empty() {
                let view =
                    |it: &Json| convert::to_version(&target.resource, target.version, it.clone()).into();
                let difference = difference(target, &view(before), &view(object));
                disown(&mut all, &difference);
                let mut own = entry(target, Operation::Update, manager, difference.changed, inner.now());
                if !own.fields.is_empty() {
                    let previous = entries::take(&mut all, &own);
                    own.fields.add(&previous.map(|previous| previous.fields).unwrap_or_default());
                    all.push(own);
                }
                entries::cap(&mut all, &target.resource.api_version(target.version));
            }
            entries::write(object, all);
        }
        // Admission can undo the changes of an apply, as with `stringData`. A new time alone must not cause a write.
        Writer::Applier if entries::same_ownership(&stored, &entries::read(object)) => {
            let mut with_old_times = object.clone();
            entries::write(&mut with_old_times, stored);
            if with_old_times == *before {
                *object = with_old_times;
            }
        }
        Writer::Applier => {}
    }
    admit::check_depth(object)
}

/// Returns the entries that an update asks for, or `None` if it keeps the stored ones.
fn requested(target: &Target, object: &Json) -> Option<Vec<Entry>> {
    match entries::raw(object)?.as_slice() {
        _ if target.status => None,
        // kube-apiserver drops the empty list of a custom object while it decodes the metadata.
        [] if target.resource.builtin.is_some() => Some(Vec::new()),
        [only] if *only == json!({}) => Some(Vec::new()),
        _ => Some(entries::read(object)).filter(|entries| !entries.is_empty()),
    }
}

fn entry(target: &Target, operation: Operation, manager: &str, fields: FieldSet, now: Timestamp) -> Entry {
    Entry {
        operation,
        time: clock::seconds(now),
        manager: if manager.is_empty() { "unknown" } else { manager }.to_owned(),
        api_version: target.resource.api_version(target.version),
        subresource: if target.status { "status" } else { "" }.to_owned(),
        fields,
    }
}

fn disown(entries: &mut [Entry], difference: &Difference) {
    for entry in entries {
        entry.fields.subtract(&difference.changed);
        entry.fields.subtract(&difference.removed);
    }
}

fn difference(target: &Target, old: &Value, new: &Value) -> Difference {
    let Difference { changed, removed } = compare(Shape::of(target), Some(old), Some(new));
    Difference { changed: ownable(target, changed), removed: ownable(target, removed) }
}

/// Reduces a set to the fields that a write to the target can own.
fn ownable(target: &Target, mut fields: FieldSet) -> FieldSet {
    if target.status {
        let mut status = FieldSet::default();
        status.insert("f:status", fields.take("f:status"));
        return status;
    }
    if target.has_status() {
        fields.take("f:status");
    }
    fields.take("f:apiVersion");
    fields.take("f:kind");
    let mut metadata = fields.take("f:metadata");
    metadata.member = false;
    for step in UNOWNED {
        metadata.take(step);
    }
    fields.insert("f:metadata", metadata);
    fields
}
