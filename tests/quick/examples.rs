//! The examples fit together, because a new user applies all of them to one `dev`.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

fn objects() -> Vec<Value> {
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples");
    let files =
        [examples.join("repository/fleet"), examples].into_iter().flat_map(|it| fs::read_dir(it).unwrap());
    let texts = files
        .map(|it| it.unwrap().path())
        .filter(|it| it.is_file())
        .map(|it| fs::read_to_string(it).unwrap());
    texts.flat_map(|text| serde_saphyr::from_multiple::<Value>(&text).unwrap()).collect()
}

#[test]
fn no_two_examples_define_the_same_object() {
    let name =
        |it: &Value| format!("{} {} {}", it["kind"], it["metadata"]["namespace"], it["metadata"]["name"]);
    let mut names: Vec<_> = objects().iter().map(name).collect();
    names.sort();
    assert!(names.len() > 40, "{names:?}");
    assert_eq!(names.windows(2).find(|pair| pair[0] == pair[1]), None);
}

#[test]
fn every_target_has_the_site_that_the_example_repository_reads() {
    for target in objects().iter().filter(|it| it["kind"] == "Target") {
        assert!(target["spec"]["userdata"]["site"].is_string(), "{}", target["metadata"]["name"]);
    }
}

/// The kinds of External Secrets are only checked for their references.
#[test]
fn each_recipe_for_a_cloud_leads_from_a_generator_to_a_valid_registry() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/registries");
    let recipes = [
        ("acr.yaml", "ACRAccessToken", "azure"),
        ("artifact-registry.yaml", "GCRAccessToken", "gcp"),
        ("ecr.yaml", "ECRAuthorizationToken", "aws"),
    ];
    assert_eq!(
        fs::read_dir(&folder).unwrap().count(),
        2 * recipes.len(),
        "each has a script for the pipeline"
    );
    for (file, kind, provider) in recipes {
        let objects: Vec<Value> =
            serde_saphyr::from_multiple(&fs::read_to_string(folder.join(file)).unwrap()).unwrap();
        let [account, generator, secret, registry, binding] = &objects[..] else { panic!("{file}") };
        assert!(objects.iter().all(|it| it["metadata"]["namespace"] == "fleet"), "{file}");
        for (kind, object) in [("Registry", registry), ("RegistryBinding", binding)] {
            assert_eq!(object["kind"], kind, "{file}");
            solar_build::check::name_and_fields(kind, object, "fleet").unwrap();
        }
        let reference = |object: &Value| json!({ "name": object["metadata"]["name"] });
        let login = generator["spec"]["auth"].as_object().unwrap().values().next().unwrap();
        assert_eq!(login["serviceAccountRef"], reference(account), "{file}");
        let source = json!({ "apiVersion": generator["apiVersion"], "kind": kind, "name": generator["metadata"]["name"] });
        assert_eq!(generator["kind"], kind, "{file}");
        assert_eq!(secret["spec"]["dataFrom"][0]["sourceRef"]["generatorRef"], source, "{file}");
        assert_eq!(registry["spec"]["solarSecretRef"], secret["spec"]["target"], "{file}");
        assert_eq!(binding["spec"]["registryRef"], reference(registry), "{file}");
        assert_eq!(registry["spec"]["signingSecretRef"]["name"], "signing", "{file}");
        assert_eq!(registry["spec"]["targetProvider"], provider, "{file}");
        assert!(registry["spec"]["targetPullSecretName"].is_null(), "{file}: Flux would ignore the provider");
    }
}
