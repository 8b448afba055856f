//! Renders small packages and compares the files and results with those of kpt.
//!
//! A file in `cases/` starts with a description. Then follow the files of the package, each below its name, the expected
//! changes, and the expected results of the functions.

use std::collections::BTreeMap;
use std::path::Path;
use std::{env, fs};

use krm::{CATALOG, FunctionResult, Options, Package, render};

/// Splits a case into names and the text below them.
fn parts(text: &str) -> Vec<(&str, &str)> {
    let title = |line: &str| line.starts_with("-- ") && line.trim_end().ends_with(" --");
    let mut starts: Vec<usize> = Vec::new();
    let mut at = 0;
    for line in text.split_inclusive('\n') {
        if title(line) {
            starts.push(at);
        }
        at += line.len();
    }
    let ends = starts.iter().skip(1).copied().chain([text.len()]);
    (starts.iter().zip(ends))
        .map(|(start, end)| {
            let (title, content) = text[*start..end].split_once('\n').unwrap();
            (title.trim_start_matches("-- ").trim_end_matches(" --"), content)
        })
        .collect()
}

/// Formats the result of a function, without the registry of its image.
fn report(step: &FunctionResult) -> String {
    let state = if step.exit_code == 0 { "PASS" } else { "FAIL" };
    let mut text = format!("[{state}] {}\n", step.image.rsplit('/').next().unwrap());
    for line in step.results.iter().map(ToString::to_string).chain(step.stderr.lines().map(str::to_owned)) {
        text.extend(["  ", &line, "\n"]);
    }
    text
}

/// Returns the differences from the expected output.
fn differences(text: &str) -> String {
    let mut package = Package::new();
    let mut expected = BTreeMap::new();
    let mut steps = "";
    for (name, content) in parts(text) {
        match name.strip_prefix("expected ") {
            None => {
                package.insert(name, content).unwrap();
                expected.insert(name, Some(content));
            }
            Some("steps") => steps = content,
            Some(name) => match name.strip_prefix("removed ") {
                Some(name) => expected.insert(name, None),
                None => expected.insert(name, Some(content)),
            }
            .map_or((), drop),
        }
    }
    let observer = &mut |_: krm::Event<'_>| {};
    let options = Options {
        name: "shop",
        image_prefix: CATALOG,
        runner: None,
        attribution: true,
        keep_kptfiles: false,
        observer,
    };
    let rendering = render(package, options);
    let mut differences = String::new();
    let mut compare = |name: &str, expected: &str, actual: &str| {
        if expected != actual {
            let parts = ["--- ", name, ", expected:\n", expected, "--- ", name, ", but found:\n", actual];
            differences.extend(parts);
        }
    };
    // Every Kptfile gets a status, but only some cases check it.
    let is_about_status = text.contains("\n-- expected Kptfile --\n");
    for (path, content) in &expected {
        if *path != "Kptfile" || is_about_status || content.is_none() {
            let nothing = "(no file)\n";
            compare(path, content.unwrap_or(nothing), rendering.package.text(path).unwrap_or(nothing));
        }
    }
    for (path, content) in rendering.package.files().filter(|(path, _)| !expected.contains_key(path)) {
        compare(path, "(no file)\n", &String::from_utf8_lossy(content));
    }
    compare("steps", steps, &rendering.steps.iter().map(report).collect::<String>());
    differences
}

#[test]
fn small_packages_render_as_in_kpt() {
    let filter = env::var("CASE").unwrap_or_default();
    let mut failed = Vec::new();
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cases")).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        if !name.contains(&filter) {
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        let differences = differences(&text);
        if !differences.is_empty() {
            eprintln!("===== {name}: {}\n{differences}", text.lines().next().unwrap());
            failed.push(name);
        }
    }
    assert!(failed.is_empty(), "{failed:?}");
}
