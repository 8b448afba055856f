//! Each field of the three CRDs, and of the sources of Flux, has a decision.

use serde_json::Value;
use solar_convert::fields::{APPLICATION, HELM_RELEASE, KUSTOMIZATION, SOURCES, Table, decision};

fn collect(schema: &Value, above: &str, paths: &mut Vec<String>) {
    for (key, below) in schema.get("items").unwrap_or(schema)["properties"].as_object().into_iter().flatten()
    {
        paths.push(format!("{above}{key}"));
        collect(below, &format!("{above}{key}."), paths);
    }
}

/// Returns the fields in the schema of a `spec` that `table` lacks.
fn undecided(table: Table, spec: &Value) -> Vec<String> {
    let mut paths = Vec::new();
    collect(spec, "", &mut paths);
    let is_leaf = |path: &String| !paths.iter().any(|it| it.starts_with(&format!("{path}.")));
    paths.iter().filter(|it| is_leaf(it) && decision(table, it).is_none()).cloned().collect()
}

#[test]
fn a_new_field_has_no_decision() {
    let spec = serde_json::json!({ "properties": { "newField": {}, "interval": {} } });
    for table in [HELM_RELEASE, KUSTOMIZATION, SOURCES] {
        assert_eq!(undecided(table, &spec), ["newField"]);
    }
    assert_eq!(undecided(APPLICATION, &spec).len(), 2);
}

#[cfg(feature = "all-tests")]
mod system {
    use super::*;

    #[test]
    fn each_field_in_the_crds_of_flux_and_argo_cd_has_a_decision() {
        let Some(mut files) = test_bed::crds_of_flux() else { return };
        files.push(test_bed::optional_tool("application-crd.yaml").expect("`make tools` provides it"));
        let read = |file| solar_input::documents(&std::fs::read_to_string(file).unwrap()).unwrap();
        let crds: Vec<_> = files.iter().flat_map(read).collect();
        let sources = ["GitRepository", "OCIRepository", "HelmRepository", "HelmChart", "Bucket"]
            .map(|it| (it, SOURCES));
        let kinds =
            [("HelmRelease", HELM_RELEASE), ("Kustomization", KUSTOMIZATION), ("Application", APPLICATION)];
        for (kind, table) in kinds.into_iter().chain(sources) {
            let crd = crds.iter().find(|it| it["spec"]["names"]["kind"] == kind).unwrap();
            for version in crd["spec"]["versions"].as_array().unwrap() {
                let spec = &version["schema"]["openAPIV3Schema"]["properties"]["spec"];
                assert!(spec["properties"].as_object().unwrap().len() > 5, "{kind}");
                assert_eq!(undecided(table, spec), [""; 0], "{kind}");
            }
        }
    }
}
