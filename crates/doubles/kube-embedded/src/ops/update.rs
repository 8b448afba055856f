//! The update and patch operations.

use std::{collections::BTreeSet, sync::Arc};

use serde_json::Value;

use super::{Failure, OperationResult, Received, Target, WriteOptions, admit};
use crate::{
    convert, crd,
    field::{FieldError, FieldErrors},
    inner::Inner,
    managed,
    meta::{self, Json},
    resource::{Builtin, NAMESPACES, Resource},
    status::ApiError,
    store::{
        State,
        object::{Key, Object},
    },
};

/// Fields of `metadata` that only the server sets.
const SERVER_FIELDS: [&str; 6] =
    ["uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "generation", "selfLink"];

/// Makes the new object from the old one, both in the version of the request.
pub(crate) type Modify<'a> = &'a dyn Fn(Json) -> Result<Json, ApiError>;

/// Replaces an object by the result of `modify`. `replace` is set for a PUT, which may need a resource version.
pub(crate) fn update(
    inner: &Inner,
    target: &Target,
    options: &WriteOptions,
    replace: bool,
    modify: Modify<'_>,
) -> Result<OperationResult, Failure> {
    let resource = &target.resource;
    let key = Key::new(&target.namespace, &target.name);
    loop {
        let old = inner
            .with(|state| state.get(resource.table, &key).cloned())
            .ok_or_else(|| ApiError::not_found(resource.subject(), &target.name))?;
        let mut change = Change::prepare(inner, target, options, replace, &old, modify)?;
        if let Some(stored) = inner.with(|state| commit(inner, state, target, &old, &mut change, options))? {
            return Ok(OperationResult::one(200, stored, change.warnings));
        }
        // Another write came first: repeat the change on its result.
    }
}

struct Change {
    object: Json,
    same: bool,
    definition: Option<Resource>,
    warnings: Vec<String>,
}

impl Change {
    fn prepare(
        inner: &Inner,
        target: &Target,
        options: &WriteOptions,
        replace: bool,
        old: &Object,
        modify: Modify<'_>,
    ) -> Result<Self, ApiError> {
        let resource = &target.resource;
        let mut before = old.parse();
        let modified = modify(convert::to_version(resource, target.version, before.clone()))?;
        let mut errors = Vec::new();
        if !replace {
            check_name(target, &modified)?;
        }
        let Received { mut object, warnings } = admit::receive(target, modified, options)?;
        check_preconditions(target, &object, old, replace)?;
        keep_system_fields(&mut object, &before, &mut errors);
        if target.status {
            let received = std::mem::replace(&mut object, before.clone());
            copy_field("status", Some(&received), &mut object);
            copy_field("managedFields", meta::metadata(&received), meta::metadata_mut(&mut object));
        } else if target.has_status() {
            copy_field("status", Some(&before), &mut object);
        }
        if let (NAMESPACES, Some(spec)) = (resource.table, before.get("spec")) {
            object.insert("spec".into(), spec.clone());
        }
        admit::set_builtin_defaults(resource, &mut object, false, inner.now());
        admit::check_metadata(resource, &object, &mut errors);
        check_new_finalizers(&object, &before, &mut errors);
        let definition = if resource.builtin == Some(Builtin::Crd) && !target.status {
            crd::establish(&mut object, Some(&before), &mut errors)
        } else {
            meta::with_value(&mut before, |before| {
                admit::check_content(target, &mut object, Some(before), &mut errors);
            });
            None
        };
        if !errors.is_empty() {
            return Err(ApiError::invalid(resource.subject(), &target.name, &errors));
        }
        bump_generation(target, &mut object, &before);
        let version = meta::text(&before, "resourceVersion").to_owned();
        meta::metadata_mut(&mut object).insert("resourceVersion".into(), version.into());
        managed::record(inner, target, &options.writer, &before, &mut object)?;
        if !options.dry_run {
            admit::check_size(&object)?;
        }
        Ok(Self { same: object == before, object, definition, warnings })
    }
}

/// Checks that an object has the name in the URL of its request.
pub(crate) fn check_name(target: &Target, object: &Json) -> Result<(), ApiError> {
    let name = meta::text(object, "name");
    if *name == *target.name {
        return Ok(());
    }
    Err(ApiError::bad_request(format!(
        "the name of the object ({name}) does not match the name on the URL ({})",
        target.name
    )))
}

/// Prepares the object of a PUT or an apply that creates it. A uid cannot match, and the resource version is ignored.
pub(crate) fn prepare_creation(target: &Target, mut object: Json) -> Result<Json, ApiError> {
    let uid = meta::text(&object, "uid");
    if !uid.is_empty() {
        return Err(other_uid(target, uid, ""));
    }
    meta::metadata_mut(&mut object).remove("resourceVersion");
    Ok(object)
}

fn other_uid(target: &Target, expected: &str, found: &str) -> ApiError {
    let why = format!("Precondition failed: UID in precondition: {expected}, UID in object meta: {found}");
    ApiError::conflict(target.resource.subject(), &target.name, &why)
}

fn check_preconditions(target: &Target, object: &Json, old: &Object, replace: bool) -> Result<(), ApiError> {
    let subject = target.resource.subject();
    let uid = meta::text(object, "uid");
    if !uid.is_empty() && *uid != *old.uid && !replace {
        let error = FieldError::invalid_str("metadata.uid", uid, "field is immutable");
        return Err(ApiError::invalid(subject, &target.name, &[error]));
    }
    if !uid.is_empty() && *uid != *old.uid {
        return Err(other_uid(target, uid, &old.uid));
    }
    let version = meta::text(object, "resourceVersion");
    if version.is_empty() && replace && !target.resource.allows_unconditional_update() {
        let error = FieldError::invalid(
            "metadata.resourceVersion",
            &Value::from(0),
            "must be specified for an update",
        );
        return Err(ApiError::invalid(subject, &target.name, &[error]));
    }
    if !version.is_empty() && version != old.revision.to_string() {
        return Err(ApiError::modified(subject, &target.name));
    }
    Ok(())
}

fn keep_system_fields(object: &mut Json, before: &Json, errors: &mut FieldErrors) {
    let name = meta::text(object, "name");
    if name != meta::text(before, "name") {
        errors.push(FieldError::invalid_str("metadata.name", name, "field is immutable"));
    }
    for field in ["deletionTimestamp", "deletionGracePeriodSeconds"] {
        let value = |object| meta::metadata(object).and_then(|m| m.get(field));
        if let Some(new) = value(object).filter(|new| Some(*new) != value(before)) {
            errors.push(FieldError::invalid(format!("metadata.{field}"), new, "field is immutable"));
        }
    }
    let new = meta::metadata_mut(object);
    for field in SERVER_FIELDS {
        copy_field(field, meta::metadata(before), new);
    }
    drop_empty_metadata(object);
}

/// Removes the empty maps and lists of `metadata`.
pub(super) fn drop_empty_metadata(object: &mut Json) {
    let new = meta::metadata_mut(object);
    for field in ["labels", "annotations", "finalizers", "ownerReferences"] {
        let empty = match new.get(field) {
            Some(Value::Object(map)) => map.is_empty(),
            Some(Value::Array(list)) => list.is_empty(),
            _ => false,
        };
        if empty {
            new.remove(field);
        }
    }
}

/// Sets a field to its value in another object, or removes it if the other object does not have it.
fn copy_field(field: &str, from: Option<&Json>, to: &mut Json) {
    match from.and_then(|from| from.get(field)) {
        Some(value) => to.insert(field.to_owned(), value.clone()),
        None => to.remove(field),
    };
}

fn check_new_finalizers(object: &Json, before: &Json, errors: &mut FieldErrors) {
    if !meta::is_deleting(before) {
        return;
    }
    let old: BTreeSet<&str> = meta::finalizers(before).into_iter().collect();
    let mut new: Vec<&str> = meta::finalizers(object).into_iter().filter(|f| !old.contains(f)).collect();
    if new.is_empty() {
        return;
    }
    new.sort_unstable();
    let quoted: Vec<String> = new.iter().map(|f| Value::from(*f).to_string()).collect();
    errors.push(FieldError::forbidden(
        "metadata.finalizers",
        &format!(
            "no new finalizers can be added if the object is being deleted, found new finalizers []string{{{}}}",
            quoted.join(", ")
        ),
    ));
}

fn bump_generation(target: &Target, object: &mut Json, before: &Json) {
    if !target.resource.has_generation() || target.status {
        return;
    }
    let counts = |name: &str| name != "metadata" && !(name == "status" && target.has_status());
    let content = |o: &Json| o.keys().filter(|name| counts(name)).count();
    let same =
        object.iter().filter(|(name, _)| counts(name)).all(|(name, value)| before.get(name) == Some(value));
    if !same || content(object) != content(before) {
        let next = meta::generation(before) + 1;
        meta::metadata_mut(object).insert("generation".into(), next.into());
    }
}

/// Stores the change. Returns `None` if the object has changed since `old` was read.
fn commit(
    inner: &Inner,
    state: &mut State,
    target: &Target,
    old: &Arc<Object>,
    change: &mut Change,
    options: &WriteOptions,
) -> Result<Option<Arc<Object>>, Failure> {
    let resource = &target.resource;
    if state.fenced.contains(&target.info.actor) {
        return Err(Failure::Fenced);
    }
    let current = state.get(resource.table, &old.key);
    if !current.is_some_and(|c| Arc::ptr_eq(c, old)) {
        return Ok(None);
    }
    let removed = old.deleting && meta::finalizers(&change.object).is_empty() && resource.table != NAMESPACES;
    if change.same && !removed {
        return Ok(Some(old.clone()));
    }
    if options.dry_run {
        return Ok(Some(Arc::new(Object::new(resource, std::mem::take(&mut change.object), old.revision))));
    }
    let object = std::mem::take(&mut change.object);
    let stored = if removed {
        state.remove(resource.table, &old.key);
        Arc::new(Object::new(resource, object, state.revision))
    } else {
        let stored = state.put(resource, object);
        if let Some(definition) = &change.definition {
            state.define(definition.clone());
        }
        stored
    };
    state.run_controllers(inner.now());
    Ok(Some(stored))
}
