//! Lets the embedded API server judge the objects that change, with the rules of the CRDs.

use solar_build::Object;

/// Fails with an error for each of the `new` objects that an API server with the `old` ones would refuse.
#[cfg(feature = "dev")]
pub(super) fn check(old: &[Object], new: &[Object], namespace: &str) -> Result<Option<String>, Vec<String>> {
    use std::collections::BTreeMap;

    use serde_json::json;
    use solar_build::check;

    use crate::folders::name_of;

    let key = |object: &Object| {
        Some((check::own_kind(&object.value).ok()??.to_owned(), name_of(object, namespace)))
    };
    let earlier: BTreeMap<_, _> = old.iter().filter_map(|it| Some((key(it)?, it))).collect();
    let is_changed = |(key, object): &(_, &Object)| {
        earlier.get(key).is_none_or(|it| !super::edits::is_same(&it.value, &object.value))
    };
    let changed: Vec<_> = new.iter().filter_map(|it| Some((key(it)?, it))).filter(is_changed).collect();

    let server = kube_embedded::Server::builder().build();
    let needed = |kind: &str| changed.iter().any(|((known, _), _)| known == kind);
    for crd in solar_api::crds().into_iter().filter(|it| needed(&it.spec.names.kind)) {
        server.apply_crd(crd).map_err(|error| vec![format!("the CRDs cannot be loaded: {error}")])?;
    }
    let store = |object: &Object| {
        let (name, mut value) = (name_of(object, namespace), object.value.clone());
        solar_input::drop_nulls(&mut value);
        value["metadata"]["namespace"] = json!(*name.namespace);
        if let Some(metadata) = value["metadata"].as_object_mut() {
            metadata.retain(|key, _| key != "resourceVersion" && key != "uid");
        }
        value.as_object_mut().and_then(|fields| fields.remove("status"));
        server.install(
            json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": *name.namespace } }),
        )?;
        server.install(value)
    };
    let mut errors = Vec::new();
    for (key, object) in &changed {
        // An earlier form that is refused was never stored.
        let _ = earlier.get(key).map(|it| store(it));
        if let Err(why) =
            check_outside_spec(&object.value).and_then(|()| store(object).map_err(|it| it.message))
        {
            errors.push(format!("{}: the API server would refuse it: {why}", object.file));
        }
    }
    if errors.is_empty() { Ok(None) } else { Err(errors) }
}

/// Refuses an unknown field or a wrong type outside the spec, as a request of kubectl does.
#[cfg(feature = "dev")]
fn check_outside_spec(object: &serde_json::Value) -> Result<(), String> {
    let mut object = object.clone();
    solar_input::drop_nulls(&mut object);
    let metadata: kube::api::ObjectMeta =
        serde_path_to_error::deserialize(&object["metadata"]).map_err(|error| format!("metadata.{error}"))?;
    let known = serde_json::json!(metadata);
    let keys = |value: &serde_json::Value| {
        value.as_object().into_iter().flat_map(|it| it.keys().cloned()).collect::<Vec<_>>()
    };
    let at_top = keys(&object)
        .into_iter()
        .filter(|it| !["apiVersion", "kind", "metadata", "spec", "status"].contains(&&**it));
    let in_metadata = keys(&object["metadata"]).into_iter().filter(|it| known.get(it).is_none());
    let mut unknown = at_top.chain(in_metadata.map(|it| format!("metadata.{it}")));
    unknown.next().map_or(Ok(()), |field| Err(format!("the field {field} is unknown")))
}

/// Returns a doubt, because this build has no API server.
#[cfg(not(feature = "dev"))]
#[expect(clippy::unnecessary_wraps, reason = "the other build can fail")]
pub(super) fn check(_: &[Object], _: &[Object], _: &str) -> Result<Option<String>, Vec<String>> {
    Ok(Some(
        "the API server may refuse the objects: this build lacks the feature `dev`, which checks them"
            .to_owned(),
    ))
}
