//! Schema fragments that the derive macro cannot express.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    JSONSchemaProps, JSONSchemaPropsOrArray, JSONSchemaPropsOrBool,
};
use schemars::{Schema, SchemaGenerator, json_schema};

/// Gives every 32-bit integer in `schema` its range. Before 1.36, kube-apiserver does not check the format `int32`, and
/// stores numbers that the types of this crate cannot hold.
pub(crate) fn bound_integers(schema: &mut JSONSchemaProps) {
    if schema.format.as_deref() == Some("int32") {
        schema.minimum.get_or_insert(i32::MIN.into());
        schema.maximum.get_or_insert(i32::MAX.into());
    }
    schema.properties.iter_mut().flat_map(|fields| fields.values_mut()).for_each(bound_integers);
    if let Some(JSONSchemaPropsOrArray::Schema(item)) = &mut schema.items {
        bound_integers(item);
    }
    if let Some(JSONSchemaPropsOrBool::Schema(value)) = &mut schema.additional_properties {
        bound_integers(value);
    }
}

/// An object with any content. The API server neither prunes nor validates it.
pub(crate) fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}

/// The largest number of entries in a map that CEL rules evaluate. The API server refuses rules on unbounded maps
/// because of their cost.
pub(crate) const MAX_ENTRIES: usize = 5_000;

/// A map with at most [`MAX_ENTRIES`] entries of `T`.
pub(crate) fn bounded_map<T: schemars::JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    let value = generator.subschema_for::<T>();
    json_schema!({ "type": "object", "maxProperties": MAX_ENTRIES, "additionalProperties": value })
}

/// `metav1.LabelSelector`.
pub(crate) fn label_selector(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "x-kubernetes-map-type": "atomic",
        "properties": {
            "matchLabels": {
                "description": "Labels that an object must have, with their values.",
                "type": "object",
                "additionalProperties": { "type": "string" },
            },
            "matchExpressions": {
                "description": "Requirements that must all be met.",
                "type": "array",
                "items": {
                    "type": "object",
                    "required": ["key", "operator"],
                    "properties": {
                        "key": { "description": "The label key.", "type": "string" },
                        "operator": { "description": "In, NotIn, Exists or DoesNotExist.", "type": "string" },
                        "values": {
                            "description": "The values for In and NotIn; empty for Exists and DoesNotExist.",
                            "type": "array",
                            "items": { "type": "string" },
                        },
                    },
                },
            },
        },
    })
}

/// An optional `metav1.LabelSelector`.
pub(crate) fn optional_label_selector(generator: &mut SchemaGenerator) -> Schema {
    nullable(label_selector(generator))
}

/// An optional `metav1.Time`.
pub(crate) fn optional_time(_: &mut SchemaGenerator) -> Schema {
    nullable(json_schema!({ "type": "string", "format": "date-time" }))
}

/// A list of `T` with distinct names.
pub(crate) fn named_list<T: schemars::JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    let items = generator.subschema_for::<T>();
    json_schema!({ "type": "array", "items": items, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"] })
}

/// An optional count or percentage.
pub(crate) fn optional_share(_: &mut SchemaGenerator) -> Schema {
    nullable(json_schema!({ "x-kubernetes-int-or-string": true, "pattern": crate::forms::SHARE }))
}

fn nullable(mut schema: Schema) -> Schema {
    schema.insert("nullable".to_owned(), true.into());
    schema
}

/// `metav1.Condition`, keyed by `type`.
///
/// Each condition is atomic, because its fields are always written together. Otherwise the API server would track the owner
/// of every field, which makes each write of a status cost up to twice as much.
pub(crate) fn conditions(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
        "items": {
            "type": "object",
            "x-kubernetes-map-type": "atomic",
            "required": ["lastTransitionTime", "message", "reason", "status", "type"],
            "properties": {
                "type": { "description": "Type of the condition, in CamelCase.", "type": "string" },
                "status": { "description": "True, False or Unknown.", "type": "string" },
                "reason": { "description": "Reason for the status, as one CamelCase word.", "type": "string" },
                "message": { "description": "A human-readable message.", "type": "string" },
                "lastTransitionTime": {
                    "description": "When the status last changed.",
                    "type": "string",
                    "format": "date-time",
                },
                "observedGeneration": {
                    "description": "The metadata.generation that the condition was set for.",
                    "type": "integer",
                    "format": "int64",
                },
            },
        },
    })
}
