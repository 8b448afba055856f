//! Each field of the three CRDs has a decision.

use solar_convert::fields::{APPLICATION, Table, decision};

/// The fields of an Application in Argo CD 3.6, each list after the path of its parent. No tool of the tests has that CRD.
const ARGO_CD: [(&str, &str); 14] = [
    (
        "",
        "destination ignoreDifferences info project revisionHistoryLimit source sourceHydrator sources \
        syncPolicy",
    ),
    ("destination", "name namespace server"),
    ("ignoreDifferences", "group jqPathExpressions jsonPointers kind managedFieldsManagers name namespace"),
    ("info", "name value"),
    ("source", "chart directory helm kustomize name path plugin ref repoURL tagPrefix targetRevision"),
    ("source.directory", "disableExtensionFilter exclude include jsonnet recurse"),
    (
        "source.helm",
        "apiVersions fileParameters ignoreMissingValueFiles kubeVersion namespace parameters passCredentials \
        releaseName skipCrds skipSchemaValidation skipTests valueFiles values valuesObject version",
    ),
    (
        "source.kustomize",
        "apiVersions commonAnnotations commonAnnotationsEnvsubst commonLabels components \
        forceCommonAnnotations forceCommonLabels ignoreMissingComponents images kubeVersion \
        labelIncludeTemplates labelWithoutSelector namePrefix nameSuffix namespace patches replicas version",
    ),
    ("source.plugin", "env name parameters"),
    ("sourceHydrator", "drySource hydrateTo syncSource"),
    ("syncPolicy", "automated managedNamespaceMetadata retry syncOptions"),
    ("syncPolicy.automated", "allowEmpty enabled prune selfHeal"),
    ("syncPolicy.managedNamespaceMetadata", "annotations labels"),
    ("syncPolicy.retry", "backoff limit refresh"),
];

fn undecided(table: Table, paths: &[String]) -> Vec<&String> {
    let is_leaf = |path: &String| !paths.iter().any(|it| it.starts_with(&format!("{path}.")));
    paths.iter().filter(|it| is_leaf(it) && decision(table, it).is_none()).collect()
}

#[test]
fn each_field_of_an_application_has_a_decision() {
    let mut paths = Vec::new();
    for (parent, fields) in ARGO_CD {
        paths.extend(fields.split(' ').map(|it| format!("{parent}.{it}").trim_start_matches('.').to_owned()));
    }
    let in_list: Vec<_> =
        paths.iter().filter_map(|it| it.strip_prefix("source.")).map(|it| format!("sources.{it}")).collect();
    paths.extend(in_list);
    paths.push("source.helm.newField".to_owned());
    assert_eq!(undecided(APPLICATION, &paths), ["source.helm.newField"]);
}

#[cfg(feature = "all-tests")]
mod system {
    use serde_json::Value;
    use solar_convert::fields::{HELM_RELEASE, KUSTOMIZATION, SOURCES};

    fn collect(schema: &Value, above: &str, paths: &mut Vec<String>) {
        for (key, below) in
            schema.get("items").unwrap_or(schema)["properties"].as_object().into_iter().flatten()
        {
            paths.push(format!("{above}{key}"));
            collect(below, &format!("{above}{key}."), paths);
        }
    }

    #[test]
    fn each_field_in_the_crds_of_flux_has_a_decision() {
        let Some(files) = test_bed::crds_of_flux() else { return };
        let read = |file| solar_build::input::documents(&std::fs::read_to_string(file).unwrap()).unwrap();
        let crds: Vec<_> = files.iter().flat_map(read).collect();
        let sources = ["GitRepository", "OCIRepository", "HelmRepository", "HelmChart", "Bucket"]
            .map(|it| (it, SOURCES));
        for (kind, table) in
            [("HelmRelease", HELM_RELEASE), ("Kustomization", KUSTOMIZATION)].into_iter().chain(sources)
        {
            let crd = crds.iter().find(|it| it["spec"]["names"]["kind"] == kind).unwrap();
            let mut paths = Vec::new();
            for version in crd["spec"]["versions"].as_array().unwrap() {
                collect(&version["schema"]["openAPIV3Schema"]["properties"]["spec"], "", &mut paths);
            }
            assert!(paths.len() > 5, "{kind}");
            assert_eq!(super::undecided(table, &paths), [""; 0], "{kind}");
        }
    }
}
