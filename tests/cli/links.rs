//! Links and file names in the documentation lead somewhere.

use std::fs;
use std::path::{Path, PathBuf};

use solar_controller::manual;

/// Folders that hold no documentation of this repository.
const SKIPPED: [&str; 4] = ["target", ".git", "cases", "vectors"];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Adds all files below `folder` that have the `extension`.
fn find_files(folder: &Path, extension: &str, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let entry = entry.unwrap();
        let (path, name) = (entry.path(), entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            if !SKIPPED.iter().any(|skipped| name == *skipped) {
                find_files(&path, extension, files);
            }
        } else if path.extension().is_some_and(|it| it == extension) {
            files.push(path);
        }
    }
}

/// Returns the lines outside of code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut in_code = false;
    page.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        in_code ^= is_fence;
        !in_code && !is_fence
    })
}

/// Returns the anchor that GitHub gives to a heading.
fn anchor(heading: &str) -> String {
    let kept = heading.trim().chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.map(|c| if c == ' ' { '-' } else { c }).collect::<String>().to_lowercase()
}

/// Returns the targets of all links.
fn links(page: &str) -> impl Iterator<Item = &str> {
    prose(page).flat_map(|line| line.split("](").skip(1)).filter_map(|rest| rest.split(')').next())
}

/// Returns the names in backticks that look like paths in this repository.
fn named_paths(page: &str) -> impl Iterator<Item = &str> {
    let folders = ["src/", "crates/", "tests/", "docs/", "deploy/", "benches/", "examples/"];
    let quoted = prose(page).flat_map(|line| line.split('`').skip(1).step_by(2));
    quoted.filter(move |name| {
        folders.iter().any(|folder| name.starts_with(folder)) && !name.contains([' ', '*', '{'])
    })
}

/// Returns what is wrong with a link, if anything.
fn problem(from: &Path, link: &str) -> Option<String> {
    if link.contains("://") {
        return None;
    }
    let (file, fragment) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { from.to_owned() } else { from.parent().unwrap().join(file) };
    if !target.exists() {
        return Some("there is no such file".to_owned());
    }
    if fragment.is_empty() {
        return None;
    }
    let page = fs::read_to_string(target).unwrap_or_default();
    let headings = prose(&page).filter(|line| line.starts_with('#'));
    let mut anchors = headings.map(|line| anchor(line.trim_start_matches('#')));
    (!anchors.any(|anchor| anchor == fragment)).then(|| "there is no such heading".to_owned())
}

#[test]
fn every_link_and_path_in_the_documentation_leads_somewhere() {
    let mut pages = Vec::new();
    find_files(root(), "md", &mut pages);
    let (mut problems, mut checked) = (Vec::new(), 0);
    for path in &pages {
        let page = fs::read_to_string(path).unwrap();
        let name = path.strip_prefix(root()).unwrap().display();
        for link in links(&page) {
            checked += 1;
            problems.extend(problem(path, link).map(|problem| format!("{name}: {link}: {problem}")));
        }
        // The changelog also names files that have moved since, and crates have paths of their own.
        if path.starts_with(root().join("docs"))
            || path.parent() == Some(root()) && !path.ends_with("CHANGELOG.md")
        {
            let missing = named_paths(&page).filter(|named| !root().join(named).exists());
            problems.extend(missing.map(|named| format!("{name}: `{named}`: there is no such file")));
        }
    }
    assert!(checked > 50, "only {checked} links were found");
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// Returns the places in the manual that Rust code names: each string `PAGE#SECTION`, and each argument of the command `docs`.
fn manual_addresses(code: &str) -> impl Iterator<Item = &str> {
    let is_part = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '-' | '#');
    let strings =
        code.split('"').filter(move |it| it.trim_matches('#').contains('#') && it.chars().all(is_part));
    let commands = code.split("solar-controller docs ").skip(1);
    let arguments = commands.filter_map(move |rest| rest.split(|c| !is_part(c)).next());
    strings.chain(arguments).filter(|it| !it.is_empty())
}

#[test]
fn every_section_that_a_message_names_is_in_the_manual() {
    let mut files = Vec::new();
    for folder in ["src", "crates"] {
        find_files(&root().join(folder), "rs", &mut files);
    }
    let mut checked = 0;
    // Tests have wrong addresses on purpose.
    let is_test = |path: &Path| path.strip_prefix(root()).unwrap().iter().any(|part| part == "tests");
    for path in files.iter().filter(|path| !is_test(path)) {
        let source = fs::read_to_string(path).unwrap();
        let code = source.split("mod tests {").next().unwrap();
        for address in manual_addresses(code) {
            assert!(manual::read(address).is_ok(), "{}: {address}", path.display());
            checked += 1;
        }
    }
    assert!(checked > 60, "only {checked} addresses were found");
}

#[test]
fn anchors_are_those_of_github() {
    for (heading, expected) in [
        ("Registries with several hostnames", "registries-with-several-hostnames"),
        ("`Ready`: what it means", "ready-what-it-means"),
        ("What's new in v1.2?", "whats-new-in-v12"),
    ] {
        assert_eq!(anchor(heading), expected);
    }
}
