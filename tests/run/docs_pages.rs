//! The pages in `docs/` list exactly the conditions, reasons, events, finalizers and annotations in the code.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

const PREFIX: &str = "solar.opendefense.cloud/";

fn path(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The pages in `docs/`, by file name.
fn pages() -> BTreeMap<String, String> {
    let pages = solar_controller::manual::PAGES.iter().filter(|page| page.path.starts_with("docs/"));
    pages.map(|page| (format!("{}.md", page.name), page.text.to_owned())).collect()
}

/// A constant in a source file.
#[derive(Debug)]
pub struct Constant {
    /// The module that contains it; empty at the top level.
    pub module: String,
    pub name: String,
    pub value: String,
}

/// Every string constant in a source file.
pub fn constants(file: &str) -> Vec<Constant> {
    let source = read(&path(file));
    let (mut module, mut constants) = (String::new(), Vec::new());
    for line in source.lines().map(str::trim) {
        let line = ["pub(super) ", "pub(crate) ", "pub "]
            .iter()
            .find_map(|it| line.strip_prefix(it))
            .unwrap_or(line);
        if let Some(name) = line.strip_prefix("mod ").and_then(|rest| rest.strip_suffix(" {")) {
            name.clone_into(&mut module);
        }
        let constant = line.strip_prefix("const ").and_then(|rest| rest.split_once(": &str = \""));
        if let Some((name, value)) = constant {
            let value = value.strip_suffix("\";").unwrap_or_else(|| panic!("{file}: {line}"));
            let (name, value) = (name.to_owned(), value.to_owned());
            constants.push(Constant { module: module.clone(), name, value });
        }
    }
    assert!(!constants.is_empty(), "{file} has no constants");
    assert_eq!(
        constants.len(),
        source.matches(": &str =").count(),
        "{file} has constants that this parser does not understand"
    );
    constants
}

/// The texts between backticks.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// The texts between backticks on a page, except in code blocks.
fn words(page: &str) -> BTreeSet<&str> {
    let mut is_code = false;
    let lines = page.lines().filter(|line| {
        let is_fence = line.starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    });
    lines.flat_map(quoted).collect()
}

fn cells(row: &str) -> impl Iterator<Item = &str> {
    row.trim().trim_matches('|').split('|').map(str::trim)
}

/// The texts between backticks in the column `title` of all tables on a page.
fn column<'a>(page: &'a str, title: &str) -> BTreeSet<&'a str> {
    let (mut found, mut at) = (BTreeSet::new(), None);
    let mut in_table = false;
    for line in page.lines() {
        let is_row = line.starts_with('|');
        if is_row && !in_table {
            at = cells(line).position(|cell| cell == title);
        } else if is_row && let Some(cell) = at.and_then(|at| cells(line).nth(at)) {
            found.extend(quoted(cell));
        }
        in_table = is_row;
    }
    found
}

/// Reads every `.rs` file below `folder`.
fn sources(folder: &Path, to: &mut Vec<String>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, to);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            to.push(read(&path));
        }
    }
}

/// The reasons of all events that the controller records.
fn events() -> BTreeSet<String> {
    let files = ["base/events", "report/condition_events"]
        .map(|file| format!("crates/model/solar-core/src/targets/{file}.rs"));
    let events = files.iter().flat_map(|file| constants(file));
    let mut found: BTreeSet<String> = events.map(|constant| constant.value).collect();
    found.extend(solar_api::conditions::package_revision::PROBLEMS.map(ToOwned::to_owned));
    let mut texts = Vec::new();
    sources(&path("src"), &mut texts);
    sources(&path("crates/model/solar-core/src"), &mut texts);
    for text in &texts {
        for before in ["reason: \"", " event(\"", "_EVENT: &str = \""] {
            let reasons = text.split(before).skip(1).filter_map(|rest| rest.split('"').next());
            found.extend(reasons.map(ToOwned::to_owned));
        }
    }
    found
}

#[test]
fn every_condition_has_a_page_with_all_its_reasons() {
    let pages = pages();
    let mut by_module: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for constant in constants("crates/model/solar-api/src/conditions.rs") {
        by_module.entry(constant.module).or_default().insert(constant.value);
    }
    for (module, reasons) in &by_module {
        let lacks = |page: &str| {
            let words = words(page);
            reasons.iter().filter(|reason| !words.contains(reason.as_str())).cloned().collect::<Vec<_>>()
        };
        let lacking: BTreeMap<_, _> = pages.iter().map(|(name, page)| (name, lacks(page))).collect();
        let best = lacking.iter().min_by_key(|(_, lacks)| lacks.len());
        assert!(
            lacking.values().any(Vec::is_empty),
            "{module}: no page has all reasons; the best one is {best:?}"
        );
    }
}

#[test]
fn no_page_has_an_unknown_reason() {
    let constants = constants("crates/model/solar-api/src/conditions.rs");
    let known: BTreeSet<&str> = constants.iter().map(|constant| constant.value.as_str()).collect();
    let pages = pages();
    let documented: BTreeMap<_, _> =
        pages.iter().map(|(name, page)| (name, column(page, "reason"))).collect();
    assert!(
        documented.values().flatten().count() > known.len() / 2,
        "the tables were not found: {documented:?}"
    );
    for (page, reasons) in documented {
        let unknown: Vec<_> = reasons.difference(&known).collect();
        assert!(unknown.is_empty(), "{page}: {unknown:?}");
    }
}

#[test]
fn the_pages_list_exactly_the_recorded_events() {
    let pages = pages();
    let documented: BTreeSet<String> =
        pages.values().flat_map(|page| column(page, "event")).map(ToOwned::to_owned).collect();
    assert_eq!(documented, events());
}

#[test]
fn the_pages_list_every_finalizer_annotation_and_label() {
    let pages = pages();
    let names = constants("crates/model/solar-api/src/names.rs");
    let with = |end: &str| -> BTreeSet<&str> {
        let names = names.iter().filter(|constant| constant.name.ends_with(end));
        names.map(|constant| constant.value.as_str()).collect()
    };
    let finalizers: BTreeSet<&str> =
        with("_FINALIZER").into_iter().map(|name| name.strip_prefix(PREFIX).unwrap()).collect();
    assert_eq!(column(&pages["controller.md"], "finalizer"), finalizers);
    let annotations = &(&with("_ANNOTATION") | &with("_ANNOTATION_PREFIX")) | &with("_LABEL");
    assert_eq!(finalizers.len() + annotations.len(), names.len(), "there are constants of another kind");
    let documented = words(&pages["annotations.md"]);
    let missing: Vec<_> = annotations.difference(&documented).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

/// The names that follow [`PREFIX`] in a text. Versions of the API, beginnings of names and longer paths are left out.
fn prefixed(text: &str) -> impl Iterator<Item = &str> {
    let names = text.split(PREFIX).skip(1);
    let names = names.filter_map(|rest| {
        rest.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '-' | '/')).next()
    });
    names.filter(|name| {
        !name.is_empty() && !name.starts_with("v1") && !name.ends_with('-') && !name.contains('/')
    })
}

#[test]
fn the_page_annotations_has_every_name_with_our_prefix_in_the_code() {
    let mut texts = Vec::new();
    sources(&path("src"), &mut texts);
    let layers = fs::read_dir(path("crates")).unwrap();
    for entry in layers.flat_map(|layer| fs::read_dir(layer.unwrap().path()).unwrap()) {
        sources(&entry.unwrap().path().join("src"), &mut texts);
    }
    let pages = pages();
    let used: BTreeSet<_> = texts.iter().flat_map(|text| prefixed(text)).collect();
    let documented: BTreeSet<_> = prefixed(&pages["annotations.md"]).collect();
    assert!(used.len() > 50, "{used:?}");
    let missing: Vec<_> = used.difference(&documented).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn docs_finds_every_condition_reason_event_and_kind() {
    let reasons =
        constants("crates/model/solar-api/src/conditions.rs").into_iter().map(|constant| constant.value);
    let kinds = solar_api::crds().into_iter().chain(solar_api::package_crds()).map(|crd| crd.spec.names.kind);
    for word in reasons.chain(events()).chain(kinds).collect::<BTreeSet<_>>() {
        assert!(solar_controller::manual::look_up(&word).is_ok(), "{word}");
    }
}

#[test]
fn docs_finds_the_runbook_of_every_alert() {
    let rules = read(&path("deploy/monitoring/prometheus-rule.yaml"));
    let alerts: Vec<_> = rules.split("- alert: ").skip(1).collect();
    assert!(alerts.len() > 20, "only {} alerts were found", alerts.len());
    for rule in alerts {
        let found = solar_controller::manual::look_up(rule.lines().next().unwrap()).unwrap();
        let (_, address) = found.rsplit_once("\nFrom: ").unwrap();
        assert!(rule.contains(&format!("runbook: solar-controller docs {address}")), "{address}{rule}");
    }
}
