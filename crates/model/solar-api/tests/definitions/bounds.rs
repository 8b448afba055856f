//! Tests every rule of the schemas in `crds/`. New rules need no new test.

use serde_json::{Map, Value, json};

use crate::changes::on_change;
use crate::forms::forms;
use crate::full::{Full, full};
use crate::rules::rules;
use crate::support::{Api, ServerKind, definition, definitions, object, refusal};

/// A place in an object.
#[derive(Clone, Debug)]
struct Place {
    /// JSON pointer from the object's root.
    pointer: String,
    /// The field as the server writes it.
    field: String,
}

impl Place {
    fn below(&self, segment: &str) -> Self {
        let pointer = format!("{}/{segment}", self.pointer);
        let field = match (segment.parse::<usize>(), self.field.is_empty()) {
            (Ok(index), _) => format!("{}[{index}]", self.field),
            (_, true) => segment.to_owned(),
            _ => format!("{}.{segment}", self.field),
        };
        Self { pointer, field }
    }
}

/// An invalid value with the expected error.
#[derive(Debug)]
struct Trial {
    place: Place,
    rule: String,
    /// Null removes the field.
    bad: Value,
    fault: String,
    /// A value that is just valid.
    good: Option<Value>,
    /// Whether the value violates no other rule of the field.
    is_alone: bool,
}

/// Returns the pattern of a field, or the rule that stands for it.
fn pattern_of(schema: &Value) -> Option<&str> {
    let mut rules = schema["x-kubernetes-validations"].as_array().into_iter().flatten();
    let in_rule =
        rules.find_map(|it| it["rule"].as_str().filter(|rule| rule.starts_with("self.matches(r'^")));
    schema["pattern"].as_str().or(in_rule)
}

/// Returns a text of this length that matches the patterns in the schemas.
fn text(length: u64, schema: &Value) -> Value {
    let length = usize::try_from(length).unwrap();
    match pattern_of(schema) {
        // A duration that is short enough for a number.
        Some(pattern) if pattern.contains("ms|s|m|h") => json!(format!("{:0>length$}", "1s")),
        Some(pattern) if pattern.contains("[smhd]") => {
            json!(format!("{}d{}", "1".repeat(1 + length % 2), "1s".repeat(length / 2 - 1)))
        }
        Some(pattern) if pattern.contains("https?") => json!(format!("{:a<length$}", "http://")),
        Some(pattern) if pattern.contains("^r[") => json!(format!("{:a<length$}", "r")),
        _ => json!("a".repeat(length)),
    }
}

/// Returns the invalid values for a rule of the schema at `place`. `found` is the current value.
fn trials_of(place: &Place, rule: &str, limit: &Value, schema: &Value, found: &Value) -> Vec<Trial> {
    let field = &place.field;
    let trial = |bad, fault, good| {
        let is_alone = pattern_of(schema).is_none();
        vec![Trial { place: place.clone(), rule: rule.to_owned(), bad, fault, good, is_alone }]
    };
    let number = limit.as_u64();
    let many = |count: u64| match found {
        Value::Array(items) => json!(vec![items[0].clone(); usize::try_from(count).unwrap()]),
        Value::Object(fields) => {
            // Thousands of complete entries would be too large for etcd.
            let mut one = fields.values().next().unwrap().clone();
            if let Some(entry) = one.as_object_mut() {
                for large in [
                    "helm",
                    "pullOptions",
                    "targetValues",
                    "removal",
                    "formerDependents",
                    "namespaceLabels",
                    "dependsOn",
                    "chart",
                    "found",
                    "aheadSince",
                    "takenOver",
                    "keptKinds",
                    "keepIsPending",
                    "settingsHash",
                    "overrides",
                    "readings",
                    "hasSelector",
                    "versionHash",
                    "withdrawnVersions",
                ] {
                    entry.remove(large);
                }
            }
            Value::Object((0..count).map(|n| (format!("r{n}"), one.clone())).collect::<Map<_, _>>())
        }
        other => panic!("{field}: {other} has no items"),
    };
    let invalid = format!("{field}: Invalid value");
    match (rule, number) {
        ("maxLength", Some(most)) => {
            trial(text(most + 1, schema), format!("{field}: Too long"), Some(text(most, schema)))
        }
        ("minLength", Some(1)) => trial(json!(""), invalid, Some(json!("1s"))),
        ("pattern", _) => trial(json!("!"), invalid, None),
        ("enum", _) => trial(json!("unknown"), format!("{field}: Unsupported value"), None),
        ("maxItems" | "maxProperties", Some(most)) => {
            trial(many(most + 1), format!("{field}: Too many"), Some(many(most)))
        }
        ("minItems", Some(1)) => trial(json!([]), invalid, None),
        ("minimum", _) if limit.as_f64() == Some(0.0) => trial(json!(-1), invalid, Some(json!(0))),
        ("minimum", _) if limit.as_f64() == Some(1.0) => trial(json!(0), invalid, Some(json!(1))),
        ("minimum", _) => trial(json!(-2_147_483_649_i64), invalid, Some(json!(i32::MIN))),
        ("maximum", _) => trial(json!(2_147_483_648_i64), invalid, Some(json!(i32::MAX))),
        ("required", _) => {
            let fields = limit.as_array().unwrap().iter().map(|name| name.as_str().unwrap());
            // Fields with a default are never missing.
            let fields = fields.filter(|name| schema["properties"][name].get("default").is_none());
            fields
                .flat_map(|name| {
                    let place = place.below(name);
                    let fault = format!("{}: Required value", place.field);
                    [Trial {
                        place,
                        rule: rule.to_owned(),
                        bad: Value::Null,
                        fault,
                        good: None,
                        is_alone: true,
                    }]
                })
                .collect()
        }
        // These are tested by the tables below or in full.rs: types of fields, lists with keys, and defaults.
        (
            "x-kubernetes-validations"
            | "type"
            | "format"
            | "default"
            | "nullable"
            | "description"
            | "title"
            | "x-kubernetes-int-or-string"
            | "x-kubernetes-list-type"
            | "x-kubernetes-list-map-keys"
            | "x-kubernetes-map-type"
            | "x-kubernetes-preserve-unknown-fields"
            | "properties"
            | "items"
            | "additionalProperties",
            _,
        ) => Vec::new(),
        _ => panic!("{field}: how is {rule}: {limit} to be tried?"),
    }
}

/// Returns the schema of an `entry` in which each field has the rule that `list` has for its form.
fn with_rules_of_list(entry: &Value, list: &Value) -> Value {
    let mut entry = entry.clone();
    for validation in list["x-kubernetes-validations"].as_array().into_iter().flatten() {
        let (_, test) = validation["rule"].as_str().unwrap().rsplit_once("|| self[i].").unwrap_or_default();
        if let Some((name, pattern)) = test.split_once(".matches(")
            && let Some(field) = entry["properties"].get_mut(name)
        {
            field["x-kubernetes-validations"] = json!([{ "rule": format!("self.matches({pattern}") }]);
        }
    }
    entry
}

/// Returns all trials for an object. Schema and object are traversed together.
fn trials(place: &Place, schema: &Value, found: &Value, all: &mut Vec<Trial>) {
    for (rule, limit) in schema.as_object().unwrap() {
        all.extend(trials_of(place, rule, limit, schema, found));
    }
    for (name, inner) in schema["properties"].as_object().into_iter().flatten() {
        if let Some(found) = found.get(name) {
            trials(&place.below(name), inner, found, all);
        }
    }
    if let (Some(inner), Some(item)) = (schema.get("items"), found.get(0)) {
        trials(&place.below("0"), &with_rules_of_list(inner, schema), item, all);
    }
    if let (Some(inner), Some((key, value))) = (
        schema.get("additionalProperties").filter(|inner| inner.is_object()),
        found.as_object().and_then(|fields| fields.iter().next()),
    ) {
        trials(&place.below(key), inner, value, all);
    }
}

/// The number of places with each rule. [`trials`] must reach all of them.
fn places(schema: &Value, at: &str, all: &mut Vec<String>) {
    for (rule, limit) in schema.as_object().unwrap() {
        match rule.as_str() {
            "required" => {
                for name in limit.as_array().unwrap().iter().map(|name| name.as_str().unwrap()) {
                    if schema["properties"][name].get("default").is_none() {
                        all.push(format!("{at}.{name} required"));
                    }
                }
            }
            "format" if limit == "int32" => {
                all.extend(["minimum", "maximum"].map(|rule| format!("{at} {rule}")));
            }
            "maxLength" | "minLength" | "pattern" | "enum" | "maxItems" | "minItems" | "maxProperties" => {
                all.push(format!("{at} {rule}"));
            }
            _ => {}
        }
    }
    for (name, inner) in schema["properties"].as_object().into_iter().flatten() {
        places(inner, &format!("{at}.{name}"), all);
    }
    for inner in ["items", "additionalProperties"].into_iter().filter_map(|name| schema.get(name)) {
        if inner.is_object() {
            places(inner, &format!("{at}.*"), all);
        }
    }
}

/// Returns the place of a trial with the items of lists and maps named as in [`places`].
fn place_of(trial: &Trial, schema: &Value) -> String {
    let (mut at, mut schema) = (String::new(), schema);
    for segment in trial.place.pointer.split('/').skip(1) {
        if let Some(inner) = schema["properties"].get(segment) {
            at = format!("{at}.{segment}");
            schema = inner;
        } else {
            at += ".*";
            schema = schema.get("items").or_else(|| schema.get("additionalProperties")).unwrap();
        }
    }
    format!("{at} {}", trial.rule)
}

fn root_schema(kind: &str) -> Value {
    let schema = definition(kind).spec.versions[0].schema.clone().unwrap().open_api_v3_schema.unwrap();
    let mut schema = serde_json::to_value(schema).unwrap();
    // Every object has these fields.
    let fields = schema.as_object_mut().unwrap();
    fields.remove("required");
    let properties = fields["properties"].as_object_mut().unwrap();
    properties.retain(|name, _| matches!(name.as_str(), "spec" | "status"));
    schema
}

fn put(object: &mut Value, pointer: &str, value: &Value) {
    let (parent, field) = pointer.rsplit_once('/').unwrap();
    match object.pointer_mut(parent).unwrap() {
        Value::Object(fields) if value.is_null() => drop(fields.remove(field)),
        Value::Object(fields) => drop(fields.insert(field.to_owned(), value.clone())),
        Value::Array(items) => items[field.parse::<usize>().unwrap()] = value.clone(),
        other => panic!("{pointer}: {other} has no fields"),
    }
}

/// Returns the object with a value in its spec for creation, or in its status for a patch.
async fn write(api: &Api, full: &Full, name: &str, pointer: &str, value: &Value) -> Result<Value, String> {
    let mut whole = json!({ "spec": full.spec, "status": full.status });
    put(&mut whole, pointer, value);
    if pointer.starts_with("/spec") {
        return api.create(full.plural, &object(full.kind, name, &whole["spec"])).await;
    }
    // A merge patch keeps the fields that it does not contain, so the whole status is written.
    let mut stored = api.create(full.plural, &object(full.kind, name, &full.spec)).await.unwrap();
    stored["status"] = whole["status"].clone();
    api.replace(full.plural, &format!("{name}/status"), &stored).await
}

fn every_rule_of_the_schemas_refuses_invalid_values(server: ServerKind) {
    server.run(async |api| {
        let mut tried = 0;
        for (number, full) in full().into_iter().enumerate() {
            let schema = root_schema(full.kind);
            let mut all = Vec::new();
            let whole = json!({ "spec": full.spec, "status": full.status });
            trials(&Place { pointer: String::new(), field: String::new() }, &schema, &whole, &mut all);
            for (index, trial) in all.into_iter().enumerate() {
                let (pointer, kind) = (&trial.place.pointer, full.kind);
                let name = format!("walk-{number}-{index}");
                let said = write(&api, &full, &name, pointer, &trial.bad).await;
                let said = said.expect_err(&format!("{kind} {pointer} {} refuses nothing", trial.rule));
                let fault = trial.fault.as_str();
                let alone = refusal(kind, &name, &[fault]);
                let beside = !trial.is_alone && said.contains(fault);
                // Since 1.36 the format refuses such an integer, too, with a cause that lacks the field.
                let by_format = ["minimum", "maximum"].contains(&&*trial.rule)
                    && (said == refusal(kind, &name, &[]) || said.contains(fault));
                assert!(said == alone || beside || by_format, "{kind} {pointer} {}: {said}", trial.rule);
                if let Some(good) = &trial.good {
                    let taken = write(&api, &full, &format!("{name}-fits"), pointer, good).await;
                    assert!(taken.is_ok(), "{kind} {pointer} {}: {:?}", trial.rule, taken.err());
                }
                tried += 1;
            }
        }
        assert!(tried > 200, "only {tried}");
    });
}

#[test]
fn the_complete_objects_cover_every_rule_of_the_schemas() {
    for crd in definitions() {
        let kind = &crd.spec.names.kind;
        let schema = root_schema(kind);
        let mut reached = Vec::new();
        for full in full().into_iter().filter(|full| full.kind == kind) {
            let whole = json!({ "spec": full.spec, "status": full.status });
            let mut all = Vec::new();
            trials(&Place { pointer: String::new(), field: String::new() }, &schema, &whole, &mut all);
            reached.extend(all.iter().map(|trial| place_of(trial, &schema)));
        }
        let mut wanted = Vec::new();
        places(&schema, "", &mut wanted);
        // These only guide editors. No stored object can have them, as `rules` shows.
        wanted.retain(|it| {
            !it.starts_with(".spec.chart.ignoreFiles") && !it.starts_with(".spec.chart.variableSyntax")
        });
        let missed: Vec<_> = wanted.iter().filter(|place| !reached.contains(place)).collect();
        assert!(missed.is_empty(), "{kind}: {missed:?}");
    }
}

/// Returns field and message of every CEL rule.
fn validations(schema: &Value, field: &str, all: &mut Vec<(String, String)>) {
    for rule in schema["x-kubernetes-validations"].as_array().into_iter().flatten() {
        let field = format!("{field}{}", rule["fieldPath"].as_str().unwrap_or_default());
        all.push((field.trim_start_matches('.').to_owned(), rule["message"].as_str().unwrap().to_owned()));
    }
    for (name, inner) in schema["properties"].as_object().into_iter().flatten() {
        let field = if field.is_empty() { name.clone() } else { format!("{field}.{name}") };
        validations(inner, &field, all);
    }
    for inner in ["items", "additionalProperties"].into_iter().filter_map(|name| schema.get(name)) {
        validations(inner, &format!("{field}.*"), all);
    }
}

#[test]
fn every_cel_rule_has_a_case_in_the_tables_of_refusals() {
    let rows = rules().into_iter().map(|(kind, _, _, _, fault)| (kind, fault));
    let changes = on_change().into_iter().map(|(kind, _, _, fault)| (kind, fault.to_owned()));
    let charts = crate::rules::refused_charts().map(|(_, fault)| ("Release", fault));
    let rows: Vec<(&str, String)> = rows.chain(changes).chain(charts).collect();
    let (forms, mut count) = (forms(), 0);
    for crd in definitions() {
        let kind = crd.spec.names.kind.as_str();
        let mut all = Vec::new();
        validations(&root_schema(kind), "", &mut all);
        // One case stands for all fields with the same form.
        all.retain(|(_, message)| !forms.iter().any(|(.., wanted)| message.ends_with(*wanted)));
        for (field, message) in all {
            let begin = format!("{field}: Invalid value: ");
            let mut own = rows.iter().filter(|(of, _)| *of == kind);
            let has = own.any(|(_, fault)| fault.starts_with(&begin) && fault.ends_with(&message));
            assert!(has, "{kind} {field}: no row tries: {message}");
            count += 1;
        }
    }
    assert_eq!(count, 34);
}

#[cfg(feature = "all-tests")]
mod simulated {
    #[test]
    fn every_rule_of_the_schemas_refuses_invalid_values() {
        super::every_rule_of_the_schemas_refuses_invalid_values(super::ServerKind::Embedded);
    }
}

#[cfg(feature = "all-tests")]
mod system {
    #[test]
    fn every_rule_of_the_schemas_refuses_invalid_values() {
        super::every_rule_of_the_schemas_refuses_invalid_values(super::ServerKind::Real);
    }
}
