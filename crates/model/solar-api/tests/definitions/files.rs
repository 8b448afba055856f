//! The files in `crds/` match the Rust types.

use std::collections::BTreeMap;
use std::path::Path;

fn check(folder: &str, wanted: Vec<(String, String)>) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(folder);
    let wanted: BTreeMap<String, String> = wanted.into_iter().collect();
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(&path).unwrap() {
        let entry = entry.unwrap();
        if entry.file_type().unwrap().is_file() {
            let name = entry.file_name().into_string().unwrap();
            found.insert(name, std::fs::read_to_string(entry.path()).unwrap());
        }
    }
    let names = |files: &BTreeMap<String, String>| files.keys().cloned().collect::<Vec<_>>();
    assert_eq!(names(&found), names(&wanted), "run `make crds`");
    for (name, yaml) in &wanted {
        assert!(found[name] == *yaml, "{folder}/{name} differs from the types: run `make crds`");
    }
}

#[test]
fn the_checked_in_definitions_are_those_of_the_types() {
    check("crds", solar_api::crd_files().unwrap());
    check("crds/packages", solar_api::package_crd_files().unwrap());
}
