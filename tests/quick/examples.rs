//! The examples fit together, because a new user applies all of them to one `dev`.

use std::fs;
use std::path::Path;

use serde_json::Value;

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
