//! The configuration in `examples/renovate`. Renovate itself is too large for the tests.

use std::path::Path;

use serde_json::Value;

#[test]
fn renovate_reads_fields_that_a_release_has_in_the_folder_of_the_example_repository() {
    let config: Value = serde_json::from_str(include_str!("../../examples/renovate/renovate.json")).unwrap();
    let manager = &config["customManagers"][0];
    for patterns in [manager, &config["helm-values"]].map(|it| &it["managerFilePatterns"]) {
        let folder = patterns[0].as_str().unwrap().strip_suffix("/**/*.yaml").unwrap();
        assert!(Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/repository").join(folder).is_dir());
    }
    let crd = solar_api::crds().into_iter().find(|it| it.spec.names.kind == "Release").unwrap();
    let schema = serde_json::to_value(&crd.spec.versions[0].schema).unwrap();
    let chart = &schema["openAPIV3Schema"]["properties"]["spec"]["properties"]["chart"]["properties"];
    let mut fields = Vec::new();
    for expression in manager["matchStrings"].as_array().unwrap() {
        let (_, result) = expression.as_str().unwrap().split_once("$[kind='Release'].spec.chart[").unwrap();
        let words = result.split('\'').step_by(2).flat_map(|it| it.split([':', ',', '(', '}']));
        fields.extend(words.filter(|it| !it.is_empty() && it.bytes().all(|it| it.is_ascii_alphabetic())));
    }
    assert!(fields.contains(&"version") && fields.iter().all(|it| chart[it].is_object()), "{fields:?}");
}
