//! The CEL rules of a schema node (`x-kubernetes-validations`): compilation and evaluation.

use kube::core::cel::{
    CompilationError, CompiledSchema, ErrorKind, ValidationError, compile_schema, validate_compiled,
};
use serde_json::Value;

use crate::{
    field::{FieldError, FieldErrors, Path},
    meta::type_name,
};
use cel_cost::{Complexity, Size};

/// The reasons that a rule may use for its errors.
const REASONS: [&str; 4] =
    ["FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired"];

/// The rules of one schema node.
#[derive(Debug)]
pub(crate) struct Rules {
    compiled: CompiledSchema,
    /// The fields of `self` that the rules use; `None` if they use all of it. The evaluator gets only these, because it
    /// copies its input.
    pub fields: Option<Vec<String>>,
    /// The complexity of all rules and message expressions.
    complexity: Complexity,
}

impl Rules {
    /// The maximum cost of an evaluation.
    pub fn cost(&self, value: &Value, old: Option<&Value>) -> u64 {
        let mut size = Size::default();
        size.add(value);
        if let Some(old) = old {
            size.add(old);
        }
        self.complexity.cost(size)
    }

    /// Evaluates the rules for a value; `old` is the value that it replaces.
    pub fn check(&self, value: &Value, old: Option<&Value>, path: &Path<'_>, errors: &mut FieldErrors) {
        let result = self.complexity.with_evaluator_stack(|| validate_compiled(&self.compiled, value, old));
        let Err(failed) = result else { return };
        let mut failed = failed.into_vec();
        // The evaluator visits properties in random order.
        failed.sort_by(|a, b| a.field_path.cmp(&b.field_path));
        errors.extend(failed.iter().map(|e| to_field_error(e, value, path)));
    }
}

/// Compiles the rules of a node, without those of the nodes below it. Returns `None` if it has none.
pub(super) fn compile(schema: &Value, path: &Path<'_>, errors: &mut FieldErrors) -> Option<Box<Rules>> {
    let rules = schema.get("x-kubernetes-validations")?.as_array()?;
    if rules.is_empty() {
        return None;
    }
    let below = path.field("x-kubernetes-validations");
    let empty = |rule: &Value| rule.get("rule").and_then(Value::as_str).unwrap_or_default().trim().is_empty();
    if let Some(index) = rules.iter().position(empty) {
        let field = below.index(index).field("rule").to_string();
        errors.push(FieldError::required(field, "rule is not specified"));
        return None;
    }
    for (index, rule) in rules.iter().enumerate() {
        if let Some(reason) =
            rule.get("reason").filter(|r| !r.is_null() && !REASONS.contains(&r.as_str().unwrap_or_default()))
        {
            let field = below.index(index).field("reason").to_string();
            errors.push(FieldError::not_supported(field, reason, &REASONS.map(Value::from)));
        }
    }
    let complexity = complexity_of(rules, &below, errors)?;
    let fields = fields_of(rules);
    let own = own_part(schema, fields.as_deref());
    let compiled = complexity.with_parser_stack(|| compile_schema(&own));
    for (index, result) in compiled.validations.iter().enumerate() {
        if let Err(error) = result {
            errors.push(compilation_error(&below.index(index), error));
        }
    }
    Some(Box::new(Rules { compiled, fields, complexity }))
}

/// The complexity of all expressions. Returns `None` and adds errors if one of them exceeds the limits.
fn complexity_of(rules: &[Value], path: &Path<'_>, errors: &mut FieldErrors) -> Option<Complexity> {
    let (mut complexity, before) = (Complexity::default(), errors.len());
    for (index, rule) in rules.iter().enumerate() {
        for name in ["rule", "messageExpression"] {
            let source = rule.get(name).and_then(Value::as_str).unwrap_or_default();
            match Complexity::of(source) {
                Ok(other) => complexity.add(&other),
                Err(why) => {
                    let field = path.index(index).field(name).to_string();
                    let why = format!("compilation failed: {why}");
                    errors.push(FieldError::invalid_str(field, source, &why));
                }
            }
        }
    }
    (errors.len() == before).then_some(complexity)
}

/// The fields of `self` and `oldSelf` that rules use; `None` if they use `self` or `oldSelf` as a whole.
fn fields_of(rules: &[Value]) -> Option<Vec<String>> {
    let mut fields = Vec::new();
    for rule in rules {
        for source in ["rule", "messageExpression"] {
            collect_fields(rule.get(source).and_then(Value::as_str).unwrap_or_default(), &mut fields)?;
        }
    }
    fields.sort_unstable();
    fields.dedup();
    Some(fields)
}

/// Adds each `x` of `self.x`. Any other use of `self`, such as a call or an index, needs the whole value: `None`. The
/// search also finds `self` in string literals, which makes the evaluation slower but not wrong.
fn collect_fields(source: &str, fields: &mut Vec<String>) -> Option<()> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    for (at, _) in source.match_indices("elf") {
        let start = source[..at].rfind(|c| !is_word(c)).map_or(0, |i| i + 1);
        let rest = &source[at + 3..];
        if !matches!(&source[start..at], "s" | "oldS") || rest.starts_with(is_word) {
            continue;
        }
        let rest = rest.trim_start().strip_prefix('.')?.trim_start();
        let end = rest.find(|c| !is_word(c)).unwrap_or(rest.len());
        let (name, after) = rest.split_at(end);
        if name.is_empty() || name.starts_with("__") || after.trim_start().starts_with('(') {
            return None;
        }
        fields.push(name.to_owned());
    }
    Some(())
}

/// A schema without the rules below its root, and without the properties that its own rules do not use.
fn own_part(schema: &Value, fields: Option<&[String]>) -> Value {
    let mut own = schema.clone();
    let Value::Object(map) = &mut own else { return own };
    for (name, part) in map.iter_mut() {
        if name != "x-kubernetes-validations" {
            drop_rules(part);
        }
    }
    if let (Some(fields), Some(Value::Object(properties))) = (fields, map.get_mut("properties")) {
        properties.retain(|name, _| fields.contains(name));
    }
    own
}

fn drop_rules(part: &mut Value) {
    match part {
        Value::Object(map) => {
            map.retain(|name, rules| name != "x-kubernetes-validations" || !rules.is_array());
            map.values_mut().for_each(drop_rules);
        }
        Value::Array(list) => list.iter_mut().for_each(drop_rules),
        _ => {}
    }
}

fn compilation_error(path: &Path<'_>, error: &CompilationError) -> FieldError {
    let (field, text) = match error {
        CompilationError::Parse { rule, .. } => ("rule", rule.as_str()),
        CompilationError::MessageExpressionParse { message_expression, .. } => {
            ("messageExpression", message_expression.as_str())
        }
        _ => ("rule", ""),
    };
    FieldError::invalid_str(path.field(field).to_string(), text, &format!("compilation failed: {error}"))
}

fn to_field_error(error: &ValidationError, value: &Value, path: &Path<'_>) -> FieldError {
    let base = path.to_string();
    let below = error.field_path.as_str();
    let field = match (base.is_empty(), below.is_empty()) {
        (_, true) => base,
        (true, false) => below.trim_start_matches('.').to_owned(),
        (false, false) if below.starts_with(['.', '[']) => format!("{base}{below}"),
        (false, false) => format!("{base}.{below}"),
    };
    let message = match error.kind {
        ErrorKind::ValidationFailure => error.message.trim().to_owned(),
        _ => format!("{} evaluating rule: {}", error.message, error.rule),
    };
    match error.reason.as_deref() {
        Some("FieldValueRequired") => FieldError::required(field, &message),
        Some("FieldValueForbidden") => FieldError::forbidden(field, &message),
        _ => match (error.kind.clone(), at(value, below)) {
            (ErrorKind::ValidationFailure, Value::Object(_) | Value::Array(_)) => {
                FieldError::invalid_unshown(field, &message)
            }
            (ErrorKind::ValidationFailure, shown) => FieldError::invalid(field, shown, &message),
            // If a rule could not be evaluated, kube-apiserver shows the type instead of the value.
            (_, other) => FieldError::invalid_str(field, type_name(other), &message),
        },
    }
}

fn at<'a>(value: &'a Value, path: &str) -> &'a Value {
    let mut found = value;
    for part in path.split(['.', '[']).filter(|p| !p.is_empty()) {
        let part = part.trim_end_matches(']');
        let next = match found {
            Value::Array(list) => part.parse::<usize>().ok().and_then(|i| list.get(i)),
            other => other.get(part),
        };
        match next {
            Some(next) => found = next,
            None => return found,
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rules_get_only_the_fields_that_they_use() {
        let table = [
            ("self.a < 5", Some(vec!["a"])),
            ("!has(self.a) || self.b.c == oldSelf.d", Some(vec!["a", "b", "d"])),
            ("self.a.all(x, x == oldSelf . b)", Some(vec!["a", "b"])),
            ("true", Some(vec![])),
            ("myself.a == itself", Some(vec![])),
            ("self == oldSelf", None),
            ("self.all(x, x > 1)", None),
            ("self['a'] == 1", None),
            ("size(self) > 1", None),
            ("self.__size__ > 1", None),
            ("self.a == 1 && oldSelf != self", None),
        ];
        for (rule, expected) in table {
            let found = fields_of(&[json!({ "rule": rule })]);
            let expected = expected.map(|w| w.into_iter().map(str::to_owned).collect::<Vec<_>>());
            assert_eq!(found, expected, "{rule}");
        }
    }
}
