//! What `build` prints and writes.

use serde_json::{Value, json};
use solar_api::names::{SOURCE_COMMIT_ANNOTATION, SOURCE_REPOSITORY_ANNOTATION, SOURCE_SUBJECT_ANNOTATION};
use test_support::repository::Repository;

use super::Team;
use crate::cli::text;

#[test]
fn other_objects_pass_through_so_that_kubectl_reads_the_same() {
    let Some(repository) = Repository::new() else { return };
    let texts = [
        "y",
        "No",
        "on",
        "~",
        "null",
        "",
        " a",
        "a ",
        "010",
        "0o17",
        "0x1F",
        "1_000",
        "1e3",
        ".5",
        "1:30",
        "2001-01-01",
        "<<",
        "=",
        "a: b",
        "a #b",
        "- a",
        "a\n",
        "\n a\n\n",
        "a\r\nb",
        "\t",
        "---\n...",
        "\u{1b}[2J",
        "\u{85}\u{2028}\u{feff}",
        "ü😀",
        "'\"\\",
    ];
    let long = "word  ".repeat(60);
    let objects: Vec<_> = (texts.into_iter().chain([long.as_str()]).enumerate())
        .map(|(at, text)| {
            let spec = json!({ "text": text, "keys": { text: [1.5, null, {}, []] } });
            json!({ "apiVersion": "a/v1", "kind": "A", "metadata": { "name": format!("a{at}") }, "spec": spec })
        })
        .collect();
    repository.write("all.json", objects.iter().map(Value::to_string).collect::<String>());
    let printed = repository.output("solar-controller", &["build", "-f", "all.json"]);
    assert!(!printed.contains('\u{1b}'));
    repository.write("printed.yaml", printed);
    let read =
        repository.output("kubectl", &["annotate", "--local", "a=b", "-o", "json", "-f", "printed.yaml"]);
    let specs =
        serde_json::Deserializer::from_str(&read).into_iter::<Value>().map(|it| it.unwrap()["spec"].take());
    assert_eq!(specs.collect::<Vec<_>>(), objects.iter().map(|it| it["spec"].clone()).collect::<Vec<_>>());
}

#[test]
fn a_release_records_its_commit_without_credentials() {
    let Some(team) = Repository::example_releases().map(Team::with) else { return };
    team.git(&["remote", "add", "origin", "https://ci:sesame@git.example/team/fleet.git"]);
    let commit = team.commit("Say \"hello\": #1\n\nA body.");
    let recorded = || {
        let annotations = team.build().0[0]["metadata"]["annotations"].take();
        [SOURCE_COMMIT_ANNOTATION, SOURCE_SUBJECT_ANNOTATION, SOURCE_REPOSITORY_ANNOTATION]
            .map(|key| annotations[key].clone())
    };
    assert_eq!(recorded(), [&commit, "Say \"hello\": #1", "https://git.example/team/fleet.git"]);
    team.write("common.yaml", "registry: other.example");
    assert_eq!(recorded()[0], format!("{commit}-dirty"));
}

#[test]
fn a_folder_gets_one_file_for_each_object_and_loses_one_only_with_prune() {
    let Some(team) = Repository::example_releases().map(Team::with) else { return };
    let build =
        |more: &[&str]| team.build_with(&[&["-R", "-f", "fleet", "--output", "fleet/out"], more].concat());
    team.write("fleet/out/README.md", "mine");
    assert_eq!(build(&[]).0, Vec::<Value>::new());
    let files = || team.output("ls", &["-A", "fleet/out"]).replace("fleet_release_", "").replace('\n', " ");
    assert_eq!(files(), "README.md banner.yaml policies.yaml shop.yaml ");

    team.commit("Write the output");
    build(&[]);
    assert_eq!(team.git(&["status", "--porcelain"]), "", "the commit of the output has changed the output");

    team.output("rm", &["fleet/banner.yaml"]);
    assert!(
        build(&[])
            .1
            .contains("fleet/out/fleet_release_banner.yaml has an object that is no longer in the manifests")
    );
    assert_eq!(files(), "README.md banner.yaml policies.yaml shop.yaml ");
    build(&["--prune"]);
    assert_eq!(files(), "README.md policies.yaml shop.yaml ");

    team.write("fleet/out/fleet_release_shop.yaml", "mine");
    let refused = team.try_build(&["-f", "fleet", "--output", "fleet/out"]);
    assert!(text(&refused.stderr).contains("was not written by `build`"), "{refused:?}");
}

#[test]
fn the_schemas_for_editors_are_written_for_each_kind() {
    let folder = tempfile::tempdir().unwrap();
    assert!(crate::cli::run(&["crds", "--json-schema", folder.path().to_str().unwrap()]).status.success());
    let read = |name: &str| {
        serde_json::from_slice::<Value>(&std::fs::read(folder.path().join(name)).unwrap()).unwrap()
    };
    assert_eq!(read("target_v1alpha1.json")["properties"]["kind"]["const"], "Target");
    assert_eq!(read("all.json")["allOf"].as_array().unwrap().len(), solar_api::crds().len());
}
