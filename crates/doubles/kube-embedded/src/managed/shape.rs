//! How a schema splits a value into parts that different managers can own.

use std::{
    collections::BTreeSet,
    sync::{Arc, LazyLock},
};

use serde_json::Value;

use super::set::{FieldSet, item_step, show};
use crate::{
    meta::{self, Json},
    ops::{Target, admit},
    schema::{Additional, ListType, Schema, Type},
};

/// The schema of `metadata`, with the rules for merging its lists.
static METADATA: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    let mut schema = admit::metadata_schema();
    schema["properties"]["finalizers"]["x-kubernetes-list-type"] = "set".into();
    let owners = &mut schema["properties"]["ownerReferences"];
    owners["x-kubernetes-list-type"] = "map".into();
    owners["x-kubernetes-list-map-keys"] = vec!["uid"].into();
    owners["items"]["x-kubernetes-map-type"] = "atomic".into();
    Schema::builtin(&schema)
});

/// The schema at one position in an object.
#[derive(Clone, Copy)]
pub(super) struct Shape<'a> {
    /// `None` inside a free-form value, where maps are granular and lists are atomic.
    schema: Option<&'a Schema>,
    pub role: Role,
}

/// How a value relates to its parent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Root,
    /// A field that the schema names.
    Property,
    /// An entry of a map, or an item of a list.
    Entry,
    /// A field that the schema does not allow.
    Unknown,
}

/// A field of an object, or an item of a list.
pub(super) struct Part<'a> {
    pub step: String,
    pub shape: Shape<'a>,
    pub value: &'a Value,
}

impl<'a> Shape<'a> {
    pub fn of(target: &'a Target) -> Self {
        Self { schema: target.version().map(|version| &*version.schema), role: Role::Root }
    }

    fn field(self, name: &str) -> Self {
        let Some(parent) = self.schema else { return Self { schema: None, role: Role::Entry } };
        let whole = self.role == Role::Root || parent.embedded;
        let (schema, role) = match (name, parent.properties.get(name), &parent.additional) {
            ("metadata", ..) if whole => (Some(&**METADATA), Role::Property),
            ("apiVersion" | "kind", ..) if whole => (None, Role::Property),
            (_, Some(schema), _) => (Some(schema), Role::Property),
            (_, None, Additional::None) if !parent.preserve_unknown && !parent.properties.is_empty() => {
                (None, Role::Unknown)
            }
            (_, None, additional) => (additional.schema(), Role::Entry),
        };
        Self { schema, role }
    }

    fn item(self) -> Self {
        Self { schema: self.schema.and_then(|schema| schema.items.as_deref()), role: Role::Entry }
    }

    /// Returns the step to an item. Returns `None` if the list is atomic, or if the item has none of its keys.
    fn step_to(self, item: &Value) -> Option<String> {
        match &self.schema?.list_type {
            ListType::Atomic => None,
            ListType::Set => Some(item_step("v", item.clone())),
            ListType::Map(names) => {
                let key =
                    |name: &str| item.get(name).or_else(|| self.item().field(name).schema?.default.as_ref());
                let keys: Json = names.iter().filter_map(|it| Some((it.clone(), key(it)?.clone()))).collect();
                (!keys.is_empty()).then(|| item_step("k", keys.into()))
            }
        }
    }

    fn is_granular_list(self) -> bool {
        self.schema.is_some_and(|schema| schema.list_type != ListType::Atomic)
    }

    /// Returns the parts of a value, or `None` if it is owned and replaced as a whole.
    pub fn parts(self, value: &'a Value) -> Option<Vec<Part<'a>>> {
        match value {
            Value::Object(map) if self.role == Role::Root || !self.schema.is_some_and(|it| it.atomic_map) => {
                let part = |(name, value): (&String, _)| Part {
                    step: format!("f:{name}"),
                    shape: self.field(name),
                    value,
                };
                Some(map.iter().map(part).collect())
            }
            Value::Array(list) if self.is_granular_list() => list
                .iter()
                .map(|value| Some(Part { step: self.step_to(value)?, shape: self.item(), value }))
                .collect(),
            _ => None,
        }
    }

    /// Returns the fields that a manager owns by applying this value.
    pub fn fields(self, value: &'a Value) -> FieldSet {
        let Some(parts) = self.parts(value) else { return FieldSet::new(true) };
        let mut set = FieldSet::new(self.role == Role::Entry || (value.is_object() && parts.is_empty()));
        for part in parts {
            set.insert(&part.step, part.shape.fields(part.value));
        }
        set
    }

    /// Checks that a value can be merged. The error has the path of the first problem.
    pub fn check(self, value: &Value) -> Result<(), String> {
        if self.role == Role::Unknown {
            return Err(": field not declared in schema".to_owned());
        }
        let Some(schema) = self.schema.filter(|_| !value.is_null()) else { return Ok(()) };
        let (fits, expected) = match schema.kind {
            None => (true, ""),
            Some(Type::Object) => (value.is_object(), "map"),
            Some(Type::Array) => (value.is_array(), "list"),
            Some(Type::String) => (value.is_string(), "string"),
            Some(Type::Integer | Type::Number) => (value.is_number(), "numeric (int or float)"),
            Some(Type::Boolean) => (value.is_boolean(), "boolean"),
        };
        if !fits {
            return Err(format!(": expected {expected}, got {}", meta::type_name(value)));
        }
        for (name, child) in value.as_object().into_iter().flatten() {
            self.field(name).check(child).map_err(|why| format!(".{name}{why}"))?;
        }
        let mut seen = BTreeSet::new();
        for (index, item) in value.as_array().into_iter().flatten().enumerate() {
            let step = match self.step_to(item) {
                Some(step) => show(&step),
                None if self.is_granular_list() => {
                    return Err(format!(
                        ": element {index}: associative list with keys has an element that omits all key fields"
                    ));
                }
                None => format!("[{index}]"),
            };
            self.item().check(item).map_err(|why| format!("{step}{why}"))?;
            if let Some(step) = seen.replace(step) {
                return Err(format!(": duplicate entries for key {step}"));
            }
        }
        Ok(())
    }
}
