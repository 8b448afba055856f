//! The forms that texts must have, and the sentence that answers a wrong one.
//!
//! The types give a field the `pattern` of its form. The API server answers a mismatch with the regular expression, so
//! [`explain`] turns the patterns into CEL rules with messages.

use std::collections::BTreeMap;
use std::sync::{LazyLock, OnceLock};

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    JSONSchemaProps, JSONSchemaPropsOrArray, JSONSchemaPropsOrBool, ValidationRule,
};
use regex::Regex;
use serde_json::Value;

pub(crate) const LABEL: &str = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$";
pub(crate) const NAME: &str = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";
pub(crate) const DURATION: &str = r"^[1-9][0-9]{0,4}[smhd]([0-9]{1,2}[smh])*$";
pub(crate) const FLUX_DURATION: &str = r"^([0-9]+(\.[0-9]+)?(ms|s|m|h))+$";
pub(crate) const GO_DURATION: &str = r"^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$";
pub(crate) const SHARE: &str = r"^(100|[1-9]?[0-9])%$";
pub(crate) const CHART_URL: &str = r"^(oci|https?)://[^@?#\s]+$";
pub(crate) const REPOSITORY_URL: &str = r"^https?://[^@?#\s]+$";
pub(crate) const LINK: &str = r"^https?://[!-~]+$";
pub(crate) const DATA_KEY: &str = r"^[-._a-zA-Z0-9]+$";
pub(crate) const VALUE_PATH: &str = r"^([-a-zA-Z0-9_.\\/]|\[[0-9]{1,5}\])+$";
pub(crate) const PROVIDER: &str = r"^(generic|aws|azure|gcp)?$";
pub(crate) const REVISION: &str = r"^r[0-9a-f]{9}$";
pub(crate) const DIGEST: &str = r"^sha256:[0-9a-f]{64}$";

/// Each pattern, with the words that follow "must be".
const FORMS: [(&str, &str); 14] = [
    (LABEL, "lower-case letters, digits and inner hyphens, such as web-1"),
    (NAME, "lower-case letters, digits, and inner hyphens and dots, such as web-1.eu"),
    (DURATION, "a duration above zero in whole s, m, h or d, such as 5m, 1h30m or 2d"),
    (FLUX_DURATION, "a duration in ms, s, m or h, such as 5m or 1h30m"),
    (GO_DURATION, "a duration in s, m or h, such as 30m or 24h"),
    (SHARE, "a number without quotes, or a whole percentage up to 100%, such as 5 or 10%"),
    (
        CHART_URL,
        "an address without a user or a query, such as oci://registry.example/charts/web or https://charts.example",
    ),
    (REPOSITORY_URL, "an http or https address without a user or a query, such as https://charts.example"),
    (LINK, "an http or https address in ASCII without spaces, such as https://ci.example/runs/7"),
    (DATA_KEY, "letters, digits, hyphens, underscores and dots, such as values.yaml"),
    (VALUE_PATH, "a path as for helm --set, such as auth.password or hosts[0].name"),
    (PROVIDER, "generic, or a cloud provider such as aws, azure or gcp"),
    (REVISION, "a revision as rollout history lists it, such as r3f9a01c2e"),
    (DIGEST, "sha256: and 64 lower-case hex digits"),
];

/// Programs write these kinds, and often. They keep their patterns, which cost less than rules.
const GENERATED: [&str; 3] = ["ReleaseRevision", "RenderTask", "TargetReport"];

/// How many entries of a list without `maxItems` are checked. The only such list has the stages, and the controller refuses more.
const CHECKED_ENTRIES: usize = 20;

/// Returns the sentence for `subject`, which does not match `pattern`.
fn sentence(subject: &str, pattern: &str) -> Option<String> {
    let (_, wanted) = FORMS.iter().find(|(known, _)| *known == pattern)?;
    Some(format!("{subject} must be {wanted}"))
}

fn item(list: &JSONSchemaProps) -> Option<&JSONSchemaProps> {
    match list.items.as_ref()? {
        JSONSchemaPropsOrArray::Schema(item) => Some(item),
        JSONSchemaPropsOrArray::Schemas(_) => None,
    }
}

/// Replaces each pattern in `schema`, the root schema of `kind`, with a rule that has a sentence. No valid object becomes invalid.
pub(crate) fn explain(kind: &str, schema: &mut JSONSchemaProps) {
    if !GENERATED.contains(&kind) {
        replace_patterns(kind, schema);
    }
}

/// Takes the pattern from `schema` if it has a sentence, and returns both.
fn take_pattern(subject: &str, schema: &mut JSONSchemaProps) -> Option<(String, String)> {
    let message = sentence(subject, schema.pattern.as_deref()?)?;
    Some((schema.pattern.take()?, message))
}

fn replace_patterns(subject: &str, schema: &mut JSONSchemaProps) {
    let mut rules = Vec::new();
    if let Some((pattern, message)) = take_pattern(subject, schema) {
        let or_number = if pattern == SHARE { format!("{} || ", is_number("self")) } else { String::new() };
        rules.push((format!("{or_number}self.matches(r'{pattern}')"), message));
    }
    for (name, field) in schema.properties.iter_mut().flatten() {
        replace_patterns(name, field);
    }
    if let Some(JSONSchemaPropsOrArray::Schema(entry)) = &mut schema.items {
        if schema.max_items.is_some() {
            replace_patterns(&format!("each entry of {subject}"), entry);
        } else {
            let fields = entry.properties.iter_mut().flatten();
            rules.extend(fields.filter_map(|(name, field)| rule_for_first_entries(name, field)));
        }
    }
    for (rule, message) in rules {
        let rule = ValidationRule { rule, message: Some(message), ..ValidationRule::default() };
        schema.x_kubernetes_validations.get_or_insert_default().push(rule);
    }
}

/// Takes the pattern from the field `name` in the entries of a list without `maxItems`, and returns a rule and its message.
///
/// kube-apiserver refuses a rule for all entries because of its cost, so this one looks at the first ones.
fn rule_for_first_entries(name: &str, field: &mut JSONSchemaProps) -> Option<(String, String)> {
    let value = format!("self[i].{name}");
    let (test, message) = if let Some(JSONSchemaPropsOrArray::Schema(entry)) = &mut field.items {
        let (pattern, message) = take_pattern(&format!("each entry of {name}"), entry)?;
        let word = pattern.trim_start_matches('^').trim_end_matches('$');
        // The embedded API server would overestimate the cost of a second loop.
        let are_words = format!("{value}.join(' ').matches(r'^({word}( |$))*$')");
        (format!("{are_words} && !{value}.join('').contains(' ')"), message)
    } else {
        let (pattern, message) = take_pattern(name, field)?;
        if pattern == SHARE {
            // It has no `maxLength`, so a regular expression would cost too much.
            let shares: Vec<_> = (0..=100).map(|percent| format!("'{percent}%'")).collect();
            (format!("{} || {value} in [{}]", is_number(&value), shares.join(",")), message)
        } else {
            (format!("{value}.matches(r'{pattern}')"), message)
        }
    };
    let indexes: Vec<usize> = (0..CHECKED_ENTRIES).collect();
    Some((format!("{indexes:?}.all(i, i >= self.size() || !has({value}) || {test})"), message))
}

/// Returns a CEL expression for whether an int-or-string is a number. The embedded API server lacks `type`, and
/// kube-apiserver charges little for comparing lists, but much for strings of unknown length.
fn is_number(value: &str) -> String {
    format!("[string({value})] != [{value}]")
}

/// Returns a sentence about the first text or list in `spec` that the CRD of `kind` refuses because of its form or its length. It
/// does not quote the text, which may contain a password.
pub fn malformed_text(kind: &str, spec: &Value) -> Option<String> {
    Some(format!("spec{}", fault(spec, spec_schema(kind)?)?))
}

/// Returns the schema of the spec of `kind`, as its types state it.
pub(crate) fn spec_schema(kind: &str) -> Option<&'static JSONSchemaProps> {
    let crd = crate::DERIVED.iter().find(|crd| crd.spec.names.kind == kind)?;
    field(crd.spec.versions.first()?.schema.as_ref()?.open_api_v3_schema.as_ref()?, "spec")
}

/// Returns the schema of the field `name` of an object or a map.
pub(crate) fn field<'a>(schema: &'a JSONSchemaProps, name: &str) -> Option<&'a JSONSchemaProps> {
    match &schema.additional_properties {
        Some(JSONSchemaPropsOrBool::Schema(each)) => Some(each),
        _ => schema.properties.as_ref()?.get(name),
    }
}

/// Returns the path of the first part of `value` with a wrong form or length, followed by what it must be.
pub(crate) fn fault(value: &Value, schema: &JSONSchemaProps) -> Option<String> {
    static COMPILED: LazyLock<BTreeMap<&str, OnceLock<Option<Regex>>>> =
        LazyLock::new(|| FORMS.iter().map(|(pattern, _)| (*pattern, OnceLock::new())).collect());
    let excess = |count: usize, most: Option<i64>, unit: &str| {
        let most = usize::try_from(most?).ok()?;
        (count > most).then(|| format!(" must have at most {most} {unit}"))
    };
    match value {
        Value::String(text) => excess(text.chars().count(), schema.max_length, "characters").or_else(|| {
            let pattern = schema.pattern.as_deref()?;
            let form = COMPILED.get(pattern)?.get_or_init(|| Regex::new(pattern).ok()).as_ref()?;
            if form.is_match(text) { None } else { sentence("", pattern) }
        }),
        Value::Object(fields) => fields
            .iter()
            .find_map(|(name, inner)| Some(format!(".{name}{}", fault(inner, field(schema, name)?)?))),
        Value::Array(entries) => excess(entries.len(), schema.max_items, "entries").or_else(|| {
            let mut entries = entries.iter().enumerate();
            entries.find_map(|(at, entry)| Some(format!("[{at}]{}", fault(entry, item(schema)?)?)))
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds the names of the fields below `schema` that have a pattern.
    fn unexplained(name: &str, schema: &JSONSchemaProps, found: &mut Vec<String>) {
        if schema.pattern.is_some() {
            found.push(name.to_owned());
        }
        for (name, field) in schema.properties.iter().flatten() {
            unexplained(name, field, found);
        }
        if let Some(entry) = item(schema) {
            unexplained(name, entry, found);
        }
    }

    #[test]
    fn every_pattern_that_people_meet_is_replaced_by_a_sentence() {
        let crds = crate::crds().into_iter().chain(crate::package_crds());
        for crd in crds.filter(|crd| !GENERATED.contains(&crd.spec.names.kind.as_str())) {
            let schema = crd.spec.versions[0].schema.as_ref().unwrap().open_api_v3_schema.as_ref().unwrap();
            let mut found = Vec::new();
            unexplained("", schema, &mut found);
            assert!(found.is_empty(), "{}: {found:?}", crd.spec.names.kind);
        }
    }
}
