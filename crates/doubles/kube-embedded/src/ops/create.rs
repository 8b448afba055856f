//! The create operation.

use std::sync::Arc;

use super::{Failure, OperationResult, Received, Target, WriteOptions, admit};
use crate::{
    clock, crd,
    field::FieldError,
    inner::Inner,
    managed,
    meta::{self, Json},
    resource::{Builtin, Resource},
    status::ApiError,
    store::{
        State,
        object::{Key, Object},
    },
};

/// How many random names are tried for a `generateName`.
const NAME_ATTEMPTS: usize = 8;
pub(crate) fn create(
    inner: &Inner,
    target: &Target,
    body: Json,
    options: &WriteOptions,
) -> Result<OperationResult, Failure> {
    let resource = &target.resource;
    let Received { mut object, warnings } = admit::receive(target, body, options)?;
    let name = meta::text(&object, "name").to_owned();
    if !meta::text(&object, "resourceVersion").is_empty() {
        return Err(
            ApiError::new(500, "", "resourceVersion should not be set on objects to be created").into()
        );
    }
    inner.with(|state| state.check_namespace(resource, &target.namespace, &name))?;
    prepare(inner, target, &mut object);
    let prefix = meta::text(&object, "generateName").to_owned();
    let drawn = name.is_empty() && !prefix.is_empty();
    if drawn {
        let suffix = inner.with(State::new_suffix);
        set_name(&mut object, &prefix, &suffix);
    }
    let definition = check(target, &mut object)?;
    managed::record(inner, target, &options.writer, &Json::new(), &mut object)?;
    if !options.dry_run {
        admit::check_size(&object)?;
    }
    let stored = inner.with(|state| {
        for _ in 0..NAME_ATTEMPTS {
            match commit(inner, state, target, &mut object, options) {
                Err(Failure::Api(error)) if drawn && error.reason == "AlreadyExists" => {
                    let suffix = state.new_suffix();
                    set_name(&mut object, &prefix, &suffix);
                }
                Ok(stored) => {
                    if let Some(definition) = definition
                        && !options.dry_run
                    {
                        state.define(definition);
                    }
                    return Ok(stored);
                }
                other => return other,
            }
        }
        Err(ApiError::already_exists(resource.subject(), meta::text(&object, "name")).into())
    })?;
    Ok(OperationResult::one(201, stored, warnings))
}

/// Validates an object; returns the resource that it defines if it is a CRD.
fn check(target: &Target, object: &mut Json) -> Result<Option<Resource>, ApiError> {
    let mut errors: Vec<FieldError> = Vec::new();
    admit::check_metadata(&target.resource, object, &mut errors);
    let definition = if target.resource.builtin == Some(Builtin::Crd) {
        crd::establish(object, None, &mut errors)
    } else {
        admit::check_content(target, object, None, &mut errors);
        None
    };
    if errors.is_empty() {
        return Ok(definition);
    }
    let name = meta::text(object, "name");
    Err(ApiError::invalid(target.resource.subject(), name, &errors))
}

fn prepare(inner: &Inner, target: &Target, object: &mut Json) {
    let resource = &target.resource;
    if target.has_status() {
        object.remove("status");
    }
    let uid = inner.with(State::new_uid);
    let meta = meta::metadata_mut(object);
    for field in ["deletionTimestamp", "deletionGracePeriodSeconds", "selfLink", "generation"] {
        meta.remove(field);
    }
    meta.insert("uid".into(), uid.into());
    meta.insert("creationTimestamp".into(), clock::seconds(inner.now()).into());
    if resource.has_generation() {
        meta.insert("generation".into(), 1.into());
    }
    admit::set_builtin_defaults(resource, object, true, inner.now());
}

fn set_name(object: &mut Json, prefix: &str, suffix: &str) {
    // As in kube-apiserver, generated names have at most 63 characters.
    let name = format!("{}{suffix}", &prefix[..prefix.floor_char_boundary(58)]);
    meta::metadata_mut(object).insert("name".into(), name.into());
}

fn commit(
    inner: &Inner,
    state: &mut State,
    target: &Target,
    object: &mut Json,
    options: &WriteOptions,
) -> Result<Arc<Object>, Failure> {
    let resource = &target.resource;
    let name = meta::text(object, "name");
    if state.fenced.contains(&target.info.actor) {
        return Err(Failure::Fenced);
    }
    state.check_namespace(resource, &target.namespace, name)?;
    if state.is_terminating(resource) {
        let why = "create not allowed while custom resource definition is terminating";
        return Err(ApiError::forbidden(resource.subject(), name, why).into());
    }
    let key = Key::new(&target.namespace, name);
    if state.get(resource.table, &key).is_some() {
        return Err(ApiError::already_exists(resource.subject(), name).into());
    }
    if options.dry_run {
        return Ok(Arc::new(Object::unstored(resource, std::mem::take(object))));
    }
    let stored = state.put(resource, std::mem::take(object));
    state.run_controllers(inner.now());
    Ok(stored)
}
