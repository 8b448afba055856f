//! Evaluation of the CEL rules of a whole object.

use std::{borrow::Cow, collections::BTreeMap};

use serde_json::Value;

use cel_cost::BUDGET;

use super::{cel::Rules, node::Schema, validate::is_full};
use crate::{
    field::{FieldError, FieldErrors, Path},
    meta::type_name,
};

impl Schema {
    /// Evaluates the rules for a valid object. `old` is the stored object for an update; values that have not changed are not
    /// evaluated again. If the rules exceed the cost budget, the rest is not evaluated and the object is rejected.
    pub fn check_rules(&self, value: &Value, old: Option<&Value>, errors: &mut FieldErrors) {
        self.check_rules_within(&mut { BUDGET }, value, old, &Path::ROOT, errors);
    }

    fn check_rules_within(
        &self,
        budget: &mut u64,
        value: &Value,
        old: Option<&Value>,
        path: &Path<'_>,
        errors: &mut FieldErrors,
    ) {
        if value.is_null() || old == Some(value) || *budget == 0 || is_full(errors) {
            return;
        }
        if let Some(rules) = &self.rules {
            let input = self.rule_input(rules, value);
            let old = old.filter(|o| !o.is_null()).map(|o| self.rule_input(rules, o));
            let left = budget.checked_sub(rules.cost(&input, old.as_deref()));
            *budget = left.unwrap_or_default();
            if left.is_none() {
                let why = "validation failed due to running out of cost budget, no further validation rules will be run";
                errors.push(FieldError::invalid_str(path.to_string(), type_name(value), why));
                return;
            }
            rules.check(&input, old.as_deref(), path, errors);
        }
        if self.rules_below {
            self.check_rules_below(budget, value, old, path, errors);
        }
    }

    /// The part of a value that the rules of this node use. A field that is null counts as missing.
    fn rule_input<'a>(&self, rules: &Rules, value: &'a Value) -> Cow<'a, Value> {
        let mut input = match (&rules.fields, value) {
            (Some(fields), Value::Object(map)) => {
                fields.iter().filter_map(|f| Some((f.clone(), map.get(f)?.clone()))).collect()
            }
            _ if self.has_null_field(value) => value.clone(),
            _ => return Cow::Borrowed(value),
        };
        self.drop_null_fields(&mut input);
        Cow::Owned(input)
    }

    fn has_null_field(&self, value: &Value) -> bool {
        match value {
            Value::Object(map) => map.iter().any(|(name, child)| match self.properties.get(name) {
                Some(schema) => child.is_null() || schema.has_null_field(child),
                None => self.additional.schema().is_some_and(|schema| schema.has_null_field(child)),
            }),
            Value::Array(list) => self
                .items
                .as_ref()
                .is_some_and(|schema| list.iter().any(|child| schema.has_null_field(child))),
            _ => false,
        }
    }

    fn drop_null_fields(&self, value: &mut Value) {
        match value {
            Value::Object(map) => map.retain(|name, child| {
                let property = self.properties.get(name);
                if let Some(schema) = property.or(self.additional.schema()) {
                    schema.drop_null_fields(child);
                }
                property.is_none() || !child.is_null()
            }),
            Value::Array(list) => {
                if let Some(schema) = &self.items {
                    for child in list {
                        schema.drop_null_fields(child);
                    }
                }
            }
            _ => {}
        }
    }

    fn check_rules_below(
        &self,
        budget: &mut u64,
        value: &Value,
        old: Option<&Value>,
        path: &Path<'_>,
        errors: &mut FieldErrors,
    ) {
        match value {
            Value::Object(map) => {
                for (name, child) in map {
                    let old = old.and_then(|o| o.get(name));
                    if let Some(schema) = self.properties.get(name) {
                        schema.check_rules_within(budget, child, old, &path.field(name), errors);
                    } else if let Some(schema) = self.additional.schema() {
                        schema.check_rules_within(budget, child, old, &path.key(name), errors);
                    }
                }
            }
            Value::Array(list) => {
                let Some(schema) = &self.items else { return };
                let old_list = old.and_then(Value::as_array).into_iter().flatten();
                // In reverse, so that the first of several entries with the same key wins.
                let old_entries: BTreeMap<_, &Value> =
                    old_list.rev().filter_map(|entry| Some((self.list_key(entry)?, entry))).collect();
                for (index, child) in list.iter().enumerate() {
                    let old = self.list_key(child).and_then(|key| old_entries.get(&key).copied());
                    schema.check_rules_within(budget, child, old, &path.index(index), errors);
                }
            }
            _ => {}
        }
    }
}
