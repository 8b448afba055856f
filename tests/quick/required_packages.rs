//! The packages that this project must be built on.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const REQUIRED: [&str; 10] =
    ["actix", "kube", "tokio", "oci-client", "sha2", "serde", "dashmap", "governor", "tracing", "metrics"];

/// Returns the packages of the program, without features and tests, as far as `options` select them.
fn tree(options: &[&str]) -> String {
    cargo_tree(&[&["--edges", "normal", "--no-default-features"], options].concat())
}

fn cargo_tree(options: &[&str]) -> String {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--prefix", "none", "--locked", "--offline"])
        .args(options)
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("cargo writes UTF-8")
}

/// Returns whether a file below `path` contains `text` outside of comments and before its tests.
fn uses(path: &Path, text: &str) -> bool {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().any(|entry| uses(&entry.unwrap().path(), text));
    }
    let source = fs::read_to_string(path).unwrap_or_default();
    let mut code = source.lines().take_while(|line| *line != "#[cfg(test)]");
    code.any(|line| !line.trim_start().starts_with("//") && line.contains(text))
}

#[test]
fn code_of_the_program_uses_each_required_package() {
    let root = env!("CARGO_MANIFEST_DIR");
    // Only the crates of this project are shown with a folder.
    let all = tree(&["--package", "solar-controller"]);
    let own: BTreeMap<&str, &str> = all
        .lines()
        .filter_map(|line| Some((line.split(' ').next()?, line[line.find(root)?..].split(')').next()?)))
        .collect();
    let packages = own.keys().flat_map(|name| ["--package", name]);
    let direct = tree(&packages.chain(["--depth", "1", "--no-dedupe"]).collect::<Vec<_>>());
    // One paragraph for each crate, which begins with its name.
    let folder_of = |paragraph: &str| Path::new(own[paragraph.split(' ').next().unwrap()]).join("src");
    let crates: Vec<(&str, PathBuf)> = direct
        .split(
            "

",
        )
        .map(|it| (it, folder_of(it)))
        .collect();
    for package in REQUIRED {
        let is_package = |line: &str| line.split(' ').next() == Some(package);
        let mut dependents = crates.iter().filter(|(dependencies, _)| dependencies.lines().any(is_package));
        let path = format!("{}::", package.replace('-', "_"));
        assert!(dependents.any(|(_, folder)| uses(folder, &path)), "no crate of the program uses {package}");
    }
}

#[test]
fn tls_needs_neither_openssl_nor_aws_lc() {
    let packages = tree(&["--package", "solar-controller"]);
    for banned in ["openssl-sys ", "aws-lc-sys "] {
        assert!(!packages.lines().any(|line| line.starts_with(banned)), "{banned}");
    }
}

/// A dependency with other features is compiled again, and so are all of its users.
#[test]
fn the_quick_tests_need_no_other_features_than_the_program() {
    let features = |edges: &str| {
        let lines = cargo_tree(&["--edges", edges, "--format", "{p}|{f}|"]);
        let pairs = lines.lines().filter_map(|line| line.rsplit_once('|')?.0.split_once('|'));
        pairs.map(|(package, features)| (package.to_owned(), features.to_owned())).collect::<BTreeSet<_>>()
    };
    let (program, tests) = (features("normal,build"), features("normal,build,dev"));
    let changed: Vec<_> = program.difference(&tests).collect();
    assert!(program.len() > 100 && changed.is_empty(), "a dev-dependency adds features to {changed:?}");
}
