//! Merges `valuesFiles` into `values`, as Helm merges the files of `--values`.

use std::path::Path;

use serde_json::Value;
use solar_api::JsonObject;
use solar_core::charts::values::merge;

use crate::context::Context;
use crate::parallel::lock;
use crate::sops;

pub(crate) const FILES: &str = "valuesFiles";

/// Replaces the `valuesFiles` in the `spec` of a Release and in its overrides. Returns all errors.
pub(crate) fn inline(context: &Context<'_>, folder: &Path, spec: &mut JsonObject) -> Vec<String> {
    let mut errors = Vec::new();
    if let Some(layers) = take_layers(context, folder, "spec", spec, &mut errors) {
        let mut values = JsonObject::new();
        for layer in &layers {
            merge(&mut values, layer);
        }
        spec.insert("values".to_owned(), values.into());
    }
    let Some(Value::Array(overrides)) = spec.get_mut("overrides") else { return errors };
    for (at, mut entry) in std::mem::take(overrides).into_iter().enumerate() {
        let field = format!("spec.overrides[{at}]");
        match entry.as_object_mut().and_then(|entry| take_layers(context, folder, &field, entry, &mut errors))
        {
            None => overrides.push(entry),
            Some(layers) => overrides.extend(fewest_layers(layers).into_iter().map(|values| {
                entry["values"] = values.into();
                entry.clone()
            })),
        }
    }
    errors
}

/// Removes `valuesFiles` from `owner`, and returns their values and then its own. Returns `None` if it has no files.
fn take_layers(
    context: &Context<'_>,
    folder: &Path,
    field: &str,
    owner: &mut JsonObject,
    errors: &mut Vec<String>,
) -> Option<Vec<JsonObject>> {
    let files = owner.remove(FILES).filter(|files| !files.is_null())?;
    let Ok(files) = serde_json::from_value::<Vec<String>>(files) else {
        errors.push(format!("{field}.{FILES} must be a list of paths, such as [values.yaml]"));
        return None;
    };
    let mut layers = Vec::new();
    for (at, file) in files.iter().enumerate() {
        match read(context, folder, file) {
            Ok(values) => layers.push(values),
            Err(why) => errors.push(format!("{field}.{FILES}[{at}]: {why}")),
        }
    }
    match owner.get("values") {
        Some(Value::Object(own)) => layers.push(own.clone()),
        None | Some(Value::Null) => {}
        Some(_) => errors.push(format!("{field}.values must be a map")),
    }
    Some(layers)
}

fn read(context: &Context<'_>, folder: &Path, file: &str) -> Result<JsonObject, String> {
    let path = context.root.resolve(folder, file)?;
    lock(&context.values_files).insert(path.clone());
    solar_input::text(&path)
        .and_then(|text| parse(&text))
        .map_err(|why| format!("{}: {why}", context.root.show(&path)))
}

fn parse(text: &str) -> Result<JsonObject, String> {
    sops::check_text(text.as_bytes())?;
    let mut documents = solar_input::parse(text)?;
    documents.retain(|document| !document.is_null());
    documents.iter().try_for_each(sops::check)?;
    match (documents.pop(), documents.is_empty()) {
        (None, _) => Ok(JsonObject::new()),
        (Some(Value::Object(values)), true) => Ok(values),
        (Some(_), true) => Err("it must be a map of values, such as `replicas: 2`".to_owned()),
        (Some(_), false) => {
            Err("it has several documents, which Helm 3 and Helm 4 read differently: remove the line `---`"
                .to_owned())
        }
    }
}

/// Merges `layers` as far as that gives the same result over any other values. A map that follows a null does not,
/// because it would be merged with the map that the null removes.
fn fewest_layers(layers: Vec<JsonObject>) -> Vec<JsonObject> {
    let (mut merged, mut last) = (Vec::new(), JsonObject::new());
    for layer in layers {
        if puts_map_over_other(&last, &layer) {
            merged.push(std::mem::take(&mut last));
        }
        merge(&mut last, &layer);
    }
    merged.push(last);
    merged
}

fn puts_map_over_other(base: &JsonObject, layer: &JsonObject) -> bool {
    layer.iter().any(|(key, value)| match (base.get(key), value) {
        (Some(Value::Object(base)), Value::Object(layer)) => puts_map_over_other(base, layer),
        (found, value) => found.is_some() && value.is_object(),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_values_file_is_one_map_or_nothing() {
        for (text, expected) in [
            ("", Ok(json!({}))),
            ("# only a comment\r\n", Ok(json!({}))),
            ("---\n# a\n---\na: ~\n---\n", Ok(json!({ "a": null }))),
            ("a: &x {b: 1}\r\nc: {<<: *x}\r\n", Ok(json!({ "a": { "b": 1 }, "c": { "b": 1 } }))),
            ("- a", Err("must be a map")),
            ("a: 1\n---\nb: 2", Err("several documents")),
            ("a: [", Err("neither YAML nor JSON")),
            ("a: b\nsops: {mac: x}", Err("SOPS")),
        ] {
            match (parse(text), expected) {
                (Err(said), Err(part)) => assert!(said.contains(part), "{said}"),
                (found, expected) => assert_eq!(found.ok().map(Value::from), expected.ok(), "{text}"),
            }
        }
    }

    #[test]
    fn the_files_of_an_override_stay_apart_where_a_map_follows_a_null() {
        for (layers, expected) in [
            (json!([]), json!([{}])),
            (json!([{ "a": { "x": 1 } }, { "a": { "y": 2 } }]), json!([{ "a": { "x": 1, "y": 2 } }])),
            (json!([{ "a": { "x": 1 } }, { "a": null }]), json!([{ "a": null }])),
            (json!([{ "a": null }, { "a": { "y": 2 } }]), json!([{ "a": null }, { "a": { "y": 2 } }])),
        ] {
            assert_eq!(json!(fewest_layers(serde_json::from_value(layers).unwrap())), expected);
        }
    }
}
