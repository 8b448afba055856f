//! Creates or replaces objects without a request.

use std::sync::Arc;

use serde_json::Value;

use crate::{
    inner::Inner,
    meta::{self, Json},
    ops::{Failure, Target, WriteOptions, create, update},
    request::{RequestInfo, Verb},
    resource::Builtin,
    status::ApiError,
};

/// Creates an object, or replaces it together with its status.
pub(crate) fn install(inner: &Inner, object: Json) -> Result<(), Failure> {
    let target = target_of(inner, &object)?;
    let status = object.get("status").cloned();
    let options = WriteOptions::default();
    match create::create(inner, &target, object.clone(), &options) {
        Err(Failure::Api(error)) if error.reason == "AlreadyExists" => {
            let replace = |old: Json| Ok(replacement(&target, &old, object.clone()));
            update::update(inner, &target, &options, true, &replace)?;
        }
        created => drop(created?),
    }
    if let Some(status) = status
        && target.has_status()
        && target.resource.builtin.is_none()
    {
        let set_status = |mut object: Json| {
            object.insert("status".into(), status.clone());
            Ok(object)
        };
        update::update(inner, &Target { status: true, ..target }, &options, false, &set_status)?;
    }
    Ok(())
}

fn replacement(target: &Target, old: &Json, mut new: Json) -> Json {
    let meta = meta::metadata_mut(&mut new);
    meta.insert("resourceVersion".into(), meta::text(old, "resourceVersion").into());
    // A CRD keeps the finalizer that the server added.
    let finalizers = meta::metadata(old).and_then(|m| m.get("finalizers"));
    if let (Some(Builtin::Crd), Some(finalizers)) = (target.resource.builtin, finalizers) {
        meta.entry("finalizers").or_insert_with(|| finalizers.clone());
    }
    new
}

/// The target that the kind, namespace and name of an object describe.
fn target_of(inner: &Inner, object: &Json) -> Result<Target, ApiError> {
    let text = |field: &str| object.get(field).and_then(Value::as_str).unwrap_or_default();
    let (group, version) = text("apiVersion").rsplit_once('/').unwrap_or(("", text("apiVersion")));
    let kind = text("kind");
    let resource = inner.with(|state| state.registry.by_kind(group, kind).cloned()).ok_or_else(|| {
        let message = format!("no matches for kind \"{kind}\" in version \"{}\"", text("apiVersion"));
        ApiError::new(404, "NotFound", message)
    })?;
    let index = resource.version_index(version).ok_or_else(ApiError::unknown_path)?;
    let namespace = match meta::text(object, "namespace") {
        _ if !resource.namespaced => "",
        "" => "default",
        namespace => namespace,
    };
    let info = RequestInfo {
        number: 0,
        actor: "install".into(),
        verb: Verb::Create,
        group: resource.group.clone(),
        version: version.into(),
        resource: resource.plural.clone(),
        kind: resource.kind.clone(),
        subresource: "".into(),
        namespace: namespace.into(),
        name: meta::text(object, "name").into(),
        field_selector: "".into(),
        path: "".into(),
    };
    Ok(Target {
        namespace: info.namespace.clone(),
        name: info.name.clone(),
        version: index,
        status: false,
        info: Arc::new(info),
        resource,
    })
}
