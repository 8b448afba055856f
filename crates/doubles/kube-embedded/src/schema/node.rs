//! The nodes of a parsed schema.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;
use serde_json::Value;

use super::cel::Rules;
use crate::canonical::canonical;

/// The values that an object may have besides its properties.
#[derive(Debug)]
pub(crate) enum Additional {
    /// None: unknown fields are pruned.
    None,
    /// Any value.
    Any,
    /// Values of this schema.
    Schema(Box<Schema>),
}

impl Additional {
    pub fn schema(&self) -> Option<&Schema> {
        match self {
            Self::Schema(schema) => Some(schema),
            Self::None | Self::Any => None,
        }
    }
}

/// A JSON type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Type {
    Object,
    Array,
    String,
    Integer,
    Number,
    Boolean,
}

impl Type {
    pub fn parse(name: &str) -> Option<Self> {
        Some(match name {
            "object" => Self::Object,
            "array" => Self::Array,
            "string" => Self::String,
            "integer" => Self::Integer,
            "number" => Self::Number,
            "boolean" => Self::Boolean,
            _ => return None,
        })
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Object => "object",
            Self::Array => "array",
            Self::String => "string",
            Self::Integer => "integer",
            Self::Number => "number",
            Self::Boolean => "boolean",
        }
    }
}

/// How a list identifies its entries (`x-kubernetes-list-type`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ListType {
    Atomic,
    Set,
    /// By the values of these fields.
    Map(Vec<String>),
}

/// Limits on lengths, counts and numbers.
#[derive(Debug, Default)]
pub(crate) struct Limits {
    pub min_length: Option<u64>,
    pub max_length: Option<u64>,
    pub min_items: Option<u64>,
    pub max_items: Option<u64>,
    pub min_properties: Option<u64>,
    pub max_properties: Option<u64>,
    pub minimum: Option<f64>,
    pub maximum: Option<f64>,
    pub exclusive_minimum: bool,
    pub exclusive_maximum: bool,
    pub multiple_of: Option<f64>,
}

/// The values of an `enum`. If there are none, any value is allowed.
#[derive(Debug)]
pub(crate) struct Allowed {
    pub values: Vec<Value>,
    /// The canonical texts of the values, if there are many.
    index: BTreeSet<String>,
}

impl Allowed {
    pub fn new(values: Vec<Value>) -> Self {
        // A linear search is faster for a few values.
        let many = Some(&values).filter(|values| values.len() > 16);
        let index = many.into_iter().flatten().map(canonical).collect();
        Self { values, index }
    }

    pub fn contains(&self, value: &Value) -> bool {
        if self.index.is_empty() {
            return self.values.is_empty() || self.values.contains(value);
        }
        self.index.contains(&canonical(value))
    }
}

/// A node of a structural schema.
#[derive(Debug)]
#[allow(clippy::struct_excessive_bools, reason = "each is a keyword of the schema language")]
pub(crate) struct Schema {
    pub kind: Option<Type>,
    pub nullable: bool,
    pub properties: BTreeMap<String, Schema>,
    pub additional: Additional,
    pub items: Option<Box<Schema>>,
    pub required: Vec<String>,
    pub allowed: Allowed,
    pub pattern: Option<Regex>,
    pub format: Option<String>,
    pub limits: Limits,
    pub preserve_unknown: bool,
    pub int_or_string: bool,
    pub embedded: bool,
    pub list_type: ListType,
    /// Whether a server-side apply replaces the object as a whole (`x-kubernetes-map-type`).
    pub atomic_map: bool,
    pub default: Option<Value>,
    pub all_of: Vec<Schema>,
    pub any_of: Vec<Schema>,
    pub one_of: Vec<Schema>,
    pub not: Option<Box<Schema>>,
    /// Whether this node or one below it has a default.
    pub has_defaults: bool,
    /// The CEL rules of this node.
    pub rules: Option<Box<Rules>>,
    /// Whether a node below this one has rules.
    pub rules_below: bool,
}

impl Schema {
    /// Whether this node or one below it has rules.
    pub fn has_rules(&self) -> bool {
        self.rules.is_some() || self.rules_below
    }

    /// The schema of a nested field.
    pub fn field(&self, path: &[&str]) -> Option<&Self> {
        path.iter().try_fold(self, |schema, name| schema.properties.get(*name))
    }

    pub fn children(&self) -> impl Iterator<Item = &Schema> {
        self.properties.values().chain(self.items.as_deref()).chain(self.additional.schema())
    }

    /// The schema of a field, or of the entries if the value is a list.
    pub fn child(&self, field: &str) -> Option<&Self> {
        self.items.as_deref().or_else(|| self.properties.get(field)).or(self.additional.schema())
    }

    /// The identity of an entry in a list of type `map`; `None` for other lists.
    pub fn list_key(&self, entry: &Value) -> Option<Vec<Option<String>>> {
        match &self.list_type {
            ListType::Map(keys) => Some(keys.iter().map(|key| entry.get(key).map(canonical)).collect()),
            ListType::Atomic | ListType::Set => None,
        }
    }
}
