//! Parser for schemas in the format of OpenAPI v3.

use std::{collections::BTreeMap, sync::Arc};

use regex::Regex;
use serde_json::Value;

use super::{
    cel,
    node::{Additional, Allowed, Limits, ListType, Schema, Type},
    structure,
};
use crate::{
    field::{FieldError, FieldErrors, Path},
    meta,
};

impl Schema {
    /// Parses the schema of a built-in kind and ignores its errors.
    pub fn builtin(schema: &Value) -> Arc<Self> {
        let mut errors = Vec::new();
        Arc::new(Self::parse(schema, &Path::ROOT, &mut errors, Position::Inside))
    }

    /// Parses the schema of a CRD and checks that it is structural.
    pub fn compile(schema: &Value, path: &Path<'_>, errors: &mut FieldErrors) -> Arc<Self> {
        let parsed = Self::parse(schema, path, errors, Position::Root);
        structure::check(schema, path, errors);
        if parsed.kind != Some(Type::Object) {
            let error = match parsed.kind {
                None => FieldError::required(path.field("type").to_string(), "must not be empty at the root"),
                Some(found) => FieldError::invalid_str(
                    path.field("type").to_string(),
                    found.as_str(),
                    "must be object at the root",
                ),
            };
            errors.push(error);
        }
        Arc::new(parsed)
    }

    fn parse(schema: &Value, path: &Path<'_>, errors: &mut FieldErrors, position: Position) -> Self {
        let flag = |name: &str| schema.get(name).and_then(Value::as_bool).unwrap_or_default();
        let preserve_unknown = flag("x-kubernetes-preserve-unknown-fields");
        let int_or_string = flag("x-kubernetes-int-or-string");
        let kind = parse_type(schema, path, errors);
        if kind.is_none() && position == Position::Inside && !int_or_string && !preserve_unknown {
            errors.push(FieldError::required(
                path.field("type").to_string(),
                "must not be empty for specified object fields",
            ));
        }
        let properties = parse_properties(schema, path, errors, position);
        let items = schema
            .get("items")
            .map(|s| Box::new(Self::parse(s, &path.field("items"), errors, position.below())));
        let additional = parse_additional(schema, path, errors, position);
        let branches =
            |name: &'static str, errors: &mut FieldErrors| parse_branches(schema, name, path, errors);
        let all_of = branches("allOf", errors);
        let any_of = branches("anyOf", errors);
        let one_of = branches("oneOf", errors);
        let not =
            schema.get("not").map(|s| Box::new(Self::parse(s, &path.field("not"), errors, Position::Branch)));
        let mut parsed = Self {
            kind,
            nullable: flag("nullable"),
            properties,
            additional,
            items,
            required: meta::owned_strings(schema.get("required")),
            allowed: Allowed::new(schema.get("enum").and_then(Value::as_array).cloned().unwrap_or_default()),
            pattern: parse_pattern(schema, path, errors),
            format: schema.get("format").and_then(Value::as_str).map(str::to_owned),
            limits: parse_limits(schema),
            preserve_unknown,
            int_or_string,
            embedded: flag("x-kubernetes-embedded-resource"),
            list_type: parse_list_type(schema),
            atomic_map: schema["x-kubernetes-map-type"] == "atomic",
            default: schema.get("default").filter(|d| !d.is_null()).cloned(),
            all_of,
            any_of,
            one_of,
            not,
            has_defaults: false,
            rules: None,
            rules_below: false,
        };
        if let Some(default) = &parsed.default
            && position != Position::Branch
        {
            parsed.check_default(default, path, errors);
        }
        let (mut defaults, mut rules) = (parsed.default.is_some(), false);
        for child in parsed.children() {
            defaults |= child.has_defaults;
            rules |= child.has_rules();
        }
        (parsed.has_defaults, parsed.rules_below) = (defaults, rules);
        parsed.rules = cel::compile(schema, path, errors);
        parsed
    }

    /// Checks a default value against the schema.
    fn check_default(&self, default: &Value, path: &Path<'_>, errors: &mut FieldErrors) {
        let (mut default, mut found) = (default.clone(), Vec::new());
        self.apply_defaults(&mut default);
        self.validate(&default, &Path::ROOT, &mut found);
        let at = path.field("default").to_string();
        errors.extend(found.into_iter().map(|mut error| {
            let inner = std::mem::take(&mut error.field);
            error.field = if inner.is_empty() { at.clone() } else { format!("{at}.{inner}") };
            error
        }));
    }
}

/// The position of a node in its schema. Branches of `allOf`, `anyOf`, `oneOf` and `not` need no type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Position {
    Root,
    Inside,
    Branch,
}

impl Position {
    fn below(self) -> Self {
        match self {
            Self::Branch => Self::Branch,
            _ => Self::Inside,
        }
    }
}

fn parse_type(schema: &Value, path: &Path<'_>, errors: &mut FieldErrors) -> Option<Type> {
    let name = schema.get("type").and_then(Value::as_str).filter(|n| !n.is_empty())?;
    let kind = Type::parse(name);
    if kind.is_none() {
        let supported = ["array", "boolean", "integer", "number", "object", "string"].map(Value::from);
        errors.push(FieldError::not_supported(path.field("type").to_string(), &name.into(), &supported));
    }
    kind
}

fn parse_properties(
    schema: &Value,
    path: &Path<'_>,
    errors: &mut FieldErrors,
    position: Position,
) -> BTreeMap<String, Schema> {
    let below = path.field("properties");
    schema
        .get("properties")
        .and_then(Value::as_object)
        .into_iter()
        .flatten()
        .map(|(name, s)| {
            // All objects have these fields with the same schema, so a CRD may omit it.
            let fixed =
                position == Position::Root && matches!(name.as_str(), "metadata" | "apiVersion" | "kind");
            let position = if fixed { Position::Branch } else { position.below() };
            (name.clone(), Schema::parse(s, &below.key(name), errors, position))
        })
        .collect()
}

fn parse_additional(
    schema: &Value,
    path: &Path<'_>,
    errors: &mut FieldErrors,
    position: Position,
) -> Additional {
    match schema.get("additionalProperties") {
        Some(Value::Bool(true)) => Additional::Any,
        Some(s @ Value::Object(_)) => {
            let below = path.field("additionalProperties");
            Additional::Schema(Box::new(Schema::parse(s, &below, errors, position.below())))
        }
        _ => Additional::None,
    }
}

fn parse_branches(
    schema: &Value,
    name: &'static str,
    path: &Path<'_>,
    errors: &mut FieldErrors,
) -> Vec<Schema> {
    let below = path.field(name);
    schema
        .get(name)
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
        .enumerate()
        .map(|(i, s)| Schema::parse(s, &below.index(i), errors, Position::Branch))
        .collect()
}

fn parse_pattern(schema: &Value, path: &Path<'_>, errors: &mut FieldErrors) -> Option<Regex> {
    let pattern = schema.get("pattern").and_then(Value::as_str).filter(|p| !p.is_empty())?;
    match Regex::new(pattern) {
        Ok(regex) => Some(regex),
        Err(error) => {
            let detail = format!("must be a valid regular expression, but isn't: {error}");
            errors.push(FieldError::invalid_str(path.field("pattern").to_string(), pattern, &detail));
            None
        }
    }
}

fn parse_limits(schema: &Value) -> Limits {
    let count = |name: &str| schema.get(name).and_then(Value::as_u64);
    let number = |name: &str| schema.get(name).and_then(Value::as_f64);
    let flag = |name: &str| schema.get(name).and_then(Value::as_bool).unwrap_or_default();
    Limits {
        min_length: count("minLength"),
        max_length: count("maxLength"),
        min_items: count("minItems"),
        max_items: count("maxItems"),
        min_properties: count("minProperties"),
        max_properties: count("maxProperties"),
        minimum: number("minimum"),
        maximum: number("maximum"),
        exclusive_minimum: flag("exclusiveMinimum"),
        exclusive_maximum: flag("exclusiveMaximum"),
        multiple_of: number("multipleOf"),
    }
}

fn parse_list_type(schema: &Value) -> ListType {
    match schema.get("x-kubernetes-list-type").and_then(Value::as_str) {
        Some("set") => ListType::Set,
        Some("map") => ListType::Map(meta::owned_strings(schema.get("x-kubernetes-list-map-keys"))),
        _ => ListType::Atomic,
    }
}
