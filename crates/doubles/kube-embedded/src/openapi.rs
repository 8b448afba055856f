//! OpenAPI v3, as far as kubectl uses it: the schemas, and the operations that support `fieldValidation`.

use serde_json::{Map, Value, json};

use crate::{
    resource::{Builtin, Resource},
    store::registry::Registry,
};

const META: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";
const OWNER: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.OwnerReference";

/// The list of all documents.
pub(crate) fn index(registry: &Registry) -> Value {
    let mut paths = Map::new();
    for (group, versions) in registry.groups() {
        for version in versions {
            let path =
                if group.is_empty() { format!("api/{version}") } else { format!("apis/{group}/{version}") };
            let url = format!("/openapi/v3/{path}");
            paths.insert(path, json!({ "serverRelativeURL": url }));
        }
    }
    json!({ "paths": paths })
}

/// The document of a group and version.
pub(crate) fn document(registry: &Registry, group: &str, version: &str) -> Option<Value> {
    let (mut paths, mut schemas) = (Map::new(), Map::new());
    for resource in registry.iter().filter(|r| *r.group == *group) {
        let Some(index) = resource.version_index(version) else {
            continue;
        };
        let schema = schema_name(resource, version);
        add_paths(&mut paths, resource, version, &schema);
        schemas.insert(schema, schema_of(resource, index, version));
    }
    if paths.is_empty() {
        return None;
    }
    schemas.insert(META.to_owned(), object_meta());
    schemas.insert(OWNER.to_owned(), owner_reference());
    Some(json!({
        "openapi": "3.0.0", "info": { "title": "kube-embedded", "version": "v1.36.0" }, "paths": paths,
        "components": { "schemas": schemas },
    }))
}

/// The name of a schema in kube-apiserver: the reversed group, the version and the kind.
fn schema_name(resource: &Resource, version: &str) -> String {
    let group = match &*resource.group {
        "" => "io.k8s.api.core".to_owned(),
        "coordination.k8s.io" => "io.k8s.api.coordination".to_owned(),
        "events.k8s.io" => "io.k8s.api.events".to_owned(),
        group => group.split('.').rev().collect::<Vec<_>>().join("."),
    };
    format!("{group}.{version}.{}", resource.kind)
}

fn gvk(resource: &Resource, version: &str) -> Value {
    json!({ "group": &*resource.group, "version": version, "kind": &*resource.kind })
}

fn add_paths(paths: &mut Map<String, Value>, resource: &Resource, version: &str, schema: &str) {
    let collection = resource.collection_path(version);
    let operation = |action: &str| {
        let parameters: Vec<Value> = ["dryRun", "fieldManager", "fieldValidation"]
            .map(|name| json!({ "name": name, "in": "query", "schema": { "type": "string", "uniqueItems": true } }))
            .into();
        let reference = json!({ "$ref": format!("#/components/schemas/{schema}") });
        json!({
            "operationId": format!("{action}{}", resource.kind), "parameters": parameters,
            "x-kubernetes-action": action, "x-kubernetes-group-version-kind": gvk(resource, version),
            "requestBody": { "content": { "application/json": { "schema": reference } } },
            "responses": { "200": { "description": "OK", "content": { "application/json": { "schema": reference } } } },
        })
    };
    let pick = |all: &[(&str, &str, &str)]| {
        let served = all.iter().filter(|(verb, _, _)| resource.verbs().contains(verb));
        Value::Object(served.map(|(_, method, action)| ((*method).to_owned(), operation(action))).collect())
    };
    let named = [
        ("get", "get", "get"),
        ("update", "put", "put"),
        ("patch", "patch", "patch"),
        ("delete", "delete", "delete"),
    ];
    if resource.verbs().contains(&"get") {
        paths.insert(format!("{collection}/{{name}}"), pick(&named));
    }
    paths.insert(collection, pick(&[("list", "get", "list"), ("create", "post", "post")]));
}

fn schema_of(resource: &Resource, index: usize, version: &str) -> Value {
    let mut schema = resource.versions.get(index).map(|v| (*v.open_api).clone()).unwrap_or_default();
    if !schema.is_object() {
        schema = json!({ "type": "object" });
    }
    schema["x-kubernetes-group-version-kind"] = json!([gvk(resource, version)]);
    if let Some(builtin) = resource.builtin {
        schema["description"] = description(builtin).into();
    }
    if let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) {
        properties.insert(
            "apiVersion".into(),
            json!({ "type": "string", "description": "The API version of this object." }),
        );
        properties.insert(
            "kind".into(),
            json!({ "type": "string", "description": "The kind of this object, in CamelCase." }),
        );
        // As in kube-apiserver, a reference with its own description is in `allOf`.
        properties.insert(
            "metadata".into(),
            json!({
                "description": "Standard metadata of an object.",
                "allOf": [{ "$ref": format!("#/components/schemas/{META}") }], "default": {},
            }),
        );
    }
    schema
}

fn description(builtin: Builtin) -> &'static str {
    match builtin {
        Builtin::Namespace => "A scope for names.",
        Builtin::Secret => "Secret data of up to 1 MiB. The values in `data` are base64-encoded.",
        Builtin::ConfigMap => "Configuration data for programs.",
        Builtin::Event | Builtin::EventV1 => "A report of something that happened to an object.",
        Builtin::Lease => "A lock that expires unless it is renewed.",
        Builtin::Crd => "A definition of a kind that the API serves.",
        Builtin::Service => "A name for a set of pods. The embedded API has no services.",
        Builtin::AccessReview => "Checks whether the current user may perform an action.",
        Builtin::RulesReview => "Lists the actions that the current user may perform in a namespace.",
        Builtin::UserReview => "Returns the current user.",
        Builtin::TokenReview => "Checks a token, and returns its user. The embedded API accepts every token.",
        Builtin::OtherAccessReview => "Checks whether a user may perform an action.",
    }
}

fn object_meta() -> Value {
    let text = |description: &str| json!({ "type": "string", "description": description });
    let time =
        |description: &str| json!({ "type": "string", "format": "date-time", "description": description });
    let map = |description: &str| {
        json!({
            "type": "object", "additionalProperties": { "type": "string", "default": "" }, "description": description,
        })
    };
    let number =
        |description: &str| json!({ "type": "integer", "format": "int64", "description": description });
    json!({
        "type": "object", "description": "Metadata of an object.",
        "properties": {
            "name": text("Unique in the namespace. Cannot be changed."),
            "generateName": text("The prefix of a name that the server generates."),
            "namespace": text("The namespace; empty for cluster-scoped kinds."),
            "labels": map("Keys and values that selectors match."),
            "annotations": map("Keys and values that tools store with an object."),
            "uid": text("Globally unique. Set by the server."),
            "resourceVersion": text("Changes with every write. Clients may only compare it for equality."),
            "generation": number("Increases with every change of the desired state."),
            "creationTimestamp": time("When the object was created."),
            "deletionTimestamp": time("When the deletion of the object was requested."),
            "deletionGracePeriodSeconds": number("How long the deletion may take."),
            "selfLink": text("Deprecated and never set."),
            "finalizers": {
                "type": "array", "items": { "type": "string", "default": "" },
                "description": "The object is removed when this list is empty.",
            },
            "ownerReferences": {
                "type": "array", "items": { "allOf": [{ "$ref": format!("#/components/schemas/{OWNER}") }] },
                "description": "The owners of this object. It is deleted when they are gone.",
            },
        },
    })
}

fn owner_reference() -> Value {
    let text = |description: &str| json!({ "type": "string", "description": description });
    let flag = |description: &str| json!({ "type": "boolean", "description": description });
    json!({
        "type": "object", "description": "An owner of an object, in the same namespace.",
        "required": ["apiVersion", "kind", "name", "uid"],
        "properties": {
            "apiVersion": text("API version of the owner."), "kind": text("Kind of the owner."),
            "name": text("Name of the owner."), "uid": text("UID of the owner."),
            "controller": flag("Whether the owner is the controller that manages this object."),
            "blockOwnerDeletion": flag("Whether a foreground deletion of the owner waits for this object."),
        },
    })
}
