//! JSON schemas of the manifests that people write, for editors and kubeconform.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use serde_json::{Map, Value, json};

use crate::{forms, unbuilt};

const DRAFT: &str = "http://json-schema.org/draft-07/schema#";

/// Returns the file name and text of a schema for each kind, such as `release_v1alpha1.json`, and `all.json` for files
/// with several kinds. They include the fields of `build`, refuse unknown fields, and lack the CEL rules of the CRDs.
pub fn json_schema_files() -> Vec<(String, String)> {
    files(crate::DERIVED.clone(), "all.json")
}

/// Like [`json_schema_files`] for the kinds of packages, with `all-packages.json`.
pub fn package_json_schema_files() -> Vec<(String, String)> {
    files(crate::derived_package_crds(), "all-packages.json")
}

fn files(crds: Vec<CustomResourceDefinition>, name_of_all: &str) -> Vec<(String, String)> {
    let (mut files, mut cases) = (Vec::new(), Vec::new());
    for crd in crds {
        let kind = crd.spec.names.kind;
        for version in crd.spec.versions {
            let Some(mut root) = version.schema.and_then(|it| it.open_api_v3_schema) else { continue };
            if kind == "Release" {
                unbuilt::declare(&mut root);
                if let Some(url) = unbuilt::field(&mut root, &["spec", "chart", "url"]) {
                    url.pattern = Some(format!("{}|^file://.+$", forms::CHART_URL));
                    url.description
                        .get_or_insert_default()
                        .push_str(" `solar-controller build` also takes `file://FOLDER`.");
                }
            }
            let mut schema = json!(root);
            convert(&mut schema);
            // A field of a CRD has only one type.
            if let Some(variants) =
                schema.pointer_mut("/properties/spec/properties/chart/properties/variants")
            {
                variants["type"] = json!(["string", "object"]);
                variants["additionalProperties"] = json!({ "type": "string" });
            }
            let identity = json!({
                "apiVersion": { "const": format!("{}/{}", crd.spec.group, version.name) },
                "kind": { "const": kind },
            });
            for key in ["apiVersion", "kind"] {
                schema["properties"][key] = identity[key].clone();
            }
            schema["properties"]["metadata"] = json!({ "type": "object" });
            let is_kind = json!({ "properties": identity, "required": ["apiVersion", "kind"] });
            cases.push(json!({ "if": is_kind, "then": schema }));
            schema["$schema"] = DRAFT.into();
            files.push((format!("{}_{}.json", kind.to_lowercase(), version.name), format!("{schema:#}\n")));
        }
    }
    files.push((name_of_all.to_owned(), format!("{:#}\n", json!({ "$schema": DRAFT, "allOf": cases }))));
    files
}

/// Replaces the words of OpenAPI and Kubernetes with those of JSON Schema.
fn convert(schema: &mut Value) {
    let Value::Object(words) = schema else { return };
    let is_set = |words: &Map<String, Value>, word: &str| words.get(word) == Some(&Value::Bool(true));
    if is_set(words, "x-kubernetes-int-or-string") {
        words.insert("type".to_owned(), json!(["integer", "string"]));
    }
    if is_set(words, "nullable")
        && let Some(types) = words.get_mut("type")
    {
        let mut all = types.as_array().cloned().unwrap_or_else(|| vec![types.clone()]);
        all.push("null".into());
        *types = all.into();
    }
    if words.contains_key("properties") && !is_set(words, "x-kubernetes-preserve-unknown-fields") {
        words.entry("additionalProperties").or_insert(false.into());
    }
    words.retain(|word, _| {
        !word.starts_with("x-kubernetes-") && !["nullable", "format"].contains(&word.as_str())
    });
    for (word, inner) in words {
        match (word.as_str(), inner) {
            ("properties", Value::Object(fields)) => fields.values_mut().for_each(convert),
            ("items" | "additionalProperties", inner) => convert(inner),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_schema_of_a_release_has_the_fields_of_build_and_no_words_of_kubernetes() {
        let files = json_schema_files();
        let (_, text) = files.iter().find(|(name, _)| name == "release_v1alpha1.json").unwrap();
        assert!(!text.contains("x-kubernetes") && !text.contains("\"nullable\""));
        let schema: Value = serde_json::from_str(text).unwrap();
        let spec = &schema["properties"]["spec"];
        for (pointer, expected) in [
            ("/additionalProperties", json!(false)),
            ("/properties/valuesFiles/items/type", json!("string")),
            ("/properties/overrides/items/properties/valuesFiles/type", json!("array")),
            ("/properties/chart/properties/variants/type", json!(["string", "object"])),
            ("/properties/chart/properties/variableSyntax/enum", json!(["Plain", "Flux"])),
            ("/properties/chart/required", json!(["url"])),
            ("/properties/maxUninstalls/type", json!(["integer", "string", "null"])),
            ("/properties/valuesFromTarget/items/properties/format/maxLength", json!(512)),
        ] {
            assert_eq!(spec.pointer(pointer), Some(&expected), "{pointer}");
        }
        assert_eq!(spec.pointer("/properties/values/additionalProperties"), None);
        let url =
            regex::Regex::new(spec["properties"]["chart"]["properties"]["url"]["pattern"].as_str().unwrap());
        let matches = ["file://../shop", "oci://r.example/shop", "../shop"]
            .map(|it| url.as_ref().unwrap().is_match(it));
        assert_eq!(matches, [true, true, false]);
    }
}
