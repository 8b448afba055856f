//! Compares the output with that of kpt.
//!
//! The test cases are outside of the repository. Without them the tests are skipped.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use krm::yaml::{self, Node};
use krm::{
    CATALOG, Function, FunctionConfig, Options, Package, Rendering, Strategy, evaluate, render, upgrade,
};

const VECTORS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../../shared/vectors");

/// Cases with intended differences. `docs/topics/packages.md` lists them, too.
const EXCEPTIONS: &[(&str, &str)] = &[
    (
        "krm-more/kptfile/function-returning-nothing",
        "kpt deletes the whole package and succeeds; here the function fails",
    ),
    ("krm-more/apply-setters/arrays", "kpt copies the setter comment of a flow list to the next field"),
    ("krm-more/failures/unknown-image", NO_CONTAINERS),
    ("krm/pipeline/missing-fn-image", NO_CONTAINERS),
    ("krm-more/set-annotations/additional-fields", OWN_CONFIG),
    ("krm-more/set-image/additional-fields", OWN_CONFIG),
    ("krm-more/starlark/prints-and-passes", OWN_CONFIG),
    ("krm-more/starlark/runtime-error", OWN_CONFIG),
    ("krm-more/subpackages/input-order-seen-by-parent", OWN_CONFIG),
    ("krm-more/subpackages/input-order-seen-by-parent-bfs", OWN_CONFIG),
    ("krm/pipeline/fnconfig", OWN_CONFIG),
    ("krm/pipeline/fnconfig-ancestorfn-not-mutate-subpkg-config", OWN_CONFIG),
    ("krm/pipeline/fnconfig-in-subdir", OWN_CONFIG),
    ("krm/pipeline/modify-path-annotation", OWN_CONFIG),
    ("krm/functions/starlark/test-starlark-eval-fn-config", OWN_CONFIG),
];
const OWN_CONFIG: &str = "older versions of kpt also passed the configuration of a function as a resource";
const NO_CONTAINERS: &str = "there is no container with an exit code and a log";

type Arguments = &'static [(&'static str, &'static str)];

/// Functions that scripts of the cases run, with their arguments or configuration files.
const SCRIPTS: &[(&str, &str, Arguments)] = &[
    (
        "krm/functions/search-replace/search-replace-create-setters",
        "search-replace",
        &[
            ("by-path", "data.**"),
            ("by-value-regex", "(.*)nginx.com(.*)"),
            ("put-comment", "kpt-set: ${1}${host}${2}"),
        ],
    ),
    (
        "krm/functions/search-replace/test-search-replace-file-path-match",
        "search-replace",
        &[("by-value", "project-id"), ("by-file-path", "**/setters.yaml"), ("put-value", "new-project")],
    ),
    ("krm/functions/starlark/test-starlark-eval-fn-config", "starlark", &[("", "fn-config.yaml")]),
];
/// A case whose script creates a new package.
const INIT: &str = "krm/functions/set-namespace/set-namespace-kpt-package-context";

/// Returns the files below `root`, except those in `.expected`.
fn read_files(root: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut files = BTreeMap::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                if path != root.join(".expected") {
                    folders.push(path);
                }
            } else {
                let name = path.strip_prefix(root).unwrap().to_str().unwrap().to_owned();
                files.insert(name, fs::read(&path).unwrap());
            }
        }
    }
    files
}

/// Applies a git diff.
fn patch(files: &mut BTreeMap<String, Vec<u8>>, diff: &str) {
    for file in diff.split("diff --git a/").skip(1) {
        let names = file.lines().next().unwrap().split_once(" b/").unwrap();
        let path = names.0.to_owned();
        let old = files.get(&path).map(|text| String::from_utf8(text.clone()).unwrap()).unwrap_or_default();
        let old: Vec<&str> = old.split_inclusive('\n').collect();
        let mut new = String::new();
        let mut at = 0;
        for hunk in file.split("\n@@ -").skip(1) {
            let (head, body) = hunk.split_once('\n').unwrap_or((hunk, ""));
            let start: usize = head.split([',', ' ']).next().unwrap().parse().unwrap();
            let count = head
                .split(' ')
                .next()
                .unwrap()
                .split_once(',')
                .map_or(1, |(_, count)| count.parse().unwrap());
            let start = if count == 0 { start } else { start - 1 };
            new.extend(old[at..start].iter().copied());
            at = start;
            let mut lines = body.lines().peekable();
            while let Some(line) = lines.next() {
                let (sign, text) = line.split_at(line.len().min(1));
                if matches!(sign, " " | "-") {
                    assert_eq!(old[at].trim_end_matches('\n'), text, "{path}");
                    at += 1;
                }
                if matches!(sign, " " | "+") {
                    new.push_str(text);
                    if !lines.peek().is_some_and(|next| next.starts_with('\\')) {
                        new.push('\n');
                    }
                }
            }
        }
        new.extend(old[at..].iter().copied());
        if file.contains("\ndeleted file mode") {
            files.remove(&path);
        } else {
            files.remove(&path);
            files.insert(names.1.to_owned(), new.into_bytes());
        }
    }
}

/// Removes error messages, which are more detailed than those of kpt.
fn without_failure_texts(text: &str) -> serde_json::Value {
    fn clean(value: &mut serde_json::Value) {
        match value {
            serde_json::Value::Object(fields) => {
                for key in ["errorSummary", "executionError"] {
                    fields.remove(key);
                }
                if fields.get("type").is_some_and(|kind| kind == "Rendered") {
                    fields.remove("message");
                }
                fields.values_mut().for_each(clean);
                // kpt omits empty fields.
                let is_empty = |value: &serde_json::Value| {
                    *value == serde_json::json!([]) || *value == serde_json::json!({})
                };
                fields.retain(|_, value| !is_empty(value));
            }
            serde_json::Value::Array(items) => items.iter_mut().for_each(clean),
            _ => {}
        }
    }
    let documents = yaml::parse(text).unwrap();
    let json = yaml::print_json(&documents[0].root).unwrap();
    let mut value = serde_json::from_str(&json).unwrap();
    clean(&mut value);
    value
}

struct Case {
    name: String,
    folder: PathBuf,
    config: Node,
}

impl Case {
    fn open(root: &Path, folder: PathBuf) -> Self {
        let config = fs::read_to_string(folder.join(".expected/config.yaml")).unwrap_or_default();
        let config = yaml::parse(&config).unwrap().pop().map_or_else(Node::mapping, |document| document.root);
        let name = folder.strip_prefix(root).unwrap().to_str().unwrap().to_owned();
        Self { name, folder, config }
    }

    fn text(&self, key: &str) -> &str {
        self.config.get(key).and_then(Node::text).unwrap_or_default()
    }

    /// Returns the function of a case without a pipeline.
    fn function(&self) -> Function {
        if let Some((_, image, arguments)) = SCRIPTS.iter().find(|(name, ..)| *name == self.name) {
            let config = match arguments {
                [("", path)] => FunctionConfig::Path((*path).into()),
                _ => FunctionConfig::Map(
                    arguments.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect(),
                ),
            };
            return Function { image: (*image).into(), config, ..Function::default() };
        }
        let arguments = self.config.get("args").into_iter().flat_map(Node::pairs);
        Function {
            image: self.text("image").into(),
            config: match self.text("fnConfig").strip_prefix("../") {
                Some(path) => FunctionConfig::Path(path.into()),
                None => FunctionConfig::Map(
                    arguments.map(|(key, value)| (key.value.clone(), value.value.clone())).collect(),
                ),
            },
            ..Function::default()
        }
    }

    /// Returns the differences from kpt.
    fn differences(&self) -> Vec<String> {
        let input = read_files(&self.folder);
        let mut expected = input.clone();
        let diff = fs::read_to_string(self.folder.join(".expected/diff.patch")).unwrap_or_default();
        patch(&mut expected, &diff);
        let is_function =
            self.text("testType") == "eval" || SCRIPTS.iter().any(|(name, ..)| *name == self.name);
        let mut package = Package::new();
        for (path, content) in input {
            package.insert(&path, content).unwrap();
        }
        if self.name == INIT {
            krm::init(&mut package, &krm::PackageInfo::default());
            package.remove("README.md");
        }
        let options = Options {
            name: "package",
            image_prefix: CATALOG,
            runner: None,
            // The tests of the catalog disable it.
            attribution: !self.name.starts_with("krm/functions/"),
            keep_kptfiles: false,
            observer: &mut |_| {},
        };
        let rendering =
            if is_function { evaluate(package, &self.function(), options) } else { render(package, options) };
        let Rendering { package, error, .. } = &rendering;
        let mut differences = Vec::new();
        let exit_code = i32::from(error.is_some()).to_string();
        let expected_code = match self.text("exitCode") {
            "" => "0",
            code => code,
        };
        if exit_code != expected_code {
            differences.push(format!("exit code {exit_code} instead of {expected_code}: {error:?}"));
        }
        differences.extend(compare(package, &expected, self.name.starts_with("krm/functions/")));
        if let Ok(expected) = fs::read_to_string(self.folder.join(".expected/results.yaml")) {
            let actual = rendering.results();
            if actual.trim_end() != expected.trim_end() {
                differences.push(format!("--- results, with kpt:\n{expected}--- here:\n{actual}"));
            }
        }
        differences
    }
}

/// Returns the differences from the files of kpt. Error messages in the Kptfile may differ.
fn compare(package: &Package, expected: &BTreeMap<String, Vec<u8>>, is_old_kptfile: bool) -> Vec<String> {
    let actual: BTreeMap<String, Vec<u8>> =
        package.files().map(|(path, content)| (path.to_owned(), content.to_owned())).collect();
    let paths: BTreeSet<&String> = actual.keys().chain(expected.keys()).collect();
    let mut differences = Vec::new();
    for path in paths {
        let show = |files: &BTreeMap<String, Vec<u8>>| {
            files.get(path).map_or("(no file)".into(), |text| String::from_utf8_lossy(text).into_owned())
        };
        let (actual, expected) = (show(&actual), show(expected));
        let is_same = actual == expected
            || (path == "Kptfile"
                && (is_old_kptfile
                    || (![&actual, &expected].contains(&&"(no file)".to_owned())
                        && without_failure_texts(&actual) == without_failure_texts(&expected))));
        if !is_same {
            differences.push(format!("--- {path}, with kpt:\n{expected}--- here:\n{actual}"));
        }
    }
    differences
}

#[test]
fn a_package_with_500_resources_renders_as_in_kpt() {
    let folder = Path::new(VECTORS).join("krm-500");
    if !folder.is_dir() {
        eprintln!("skipped: there is no {}", folder.display());
        return;
    }
    let mut package = Package::new();
    for (path, content) in read_files(&folder.join("package")) {
        package.insert(&path, content).unwrap();
    }
    let observer = &mut |_: krm::Event<'_>| {};
    let options = Options {
        name: "package",
        image_prefix: CATALOG,
        runner: None,
        attribution: true,
        keep_kptfiles: false,
        observer,
    };
    let rendering = render(package, options);
    assert!(rendering.error.is_none(), "{:?}", rendering.error);
    let differences = compare(&rendering.package, &read_files(&folder.join("expected")), false);
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

fn find_cases(root: &Path) -> Vec<Case> {
    let mut cases = Vec::new();
    let mut folders = vec![root.join("krm"), root.join("krm-more")];
    while let Some(folder) = folders.pop() {
        if folder.join(".expected").is_dir() {
            cases.push(Case::open(root, folder));
            continue;
        }
        folders.extend(
            fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_dir()),
        );
    }
    cases.sort_by(|left, right| left.name.cmp(&right.name));
    cases
}

#[test]
fn packages_render_as_in_kpt() {
    let root = Path::new(VECTORS);
    if !root.is_dir() {
        eprintln!("skipped: there are no cases in {VECTORS}");
        return;
    }
    let filter = std::env::var("CASE").unwrap_or_default();
    let cases = find_cases(root);
    let mut failed = 0;
    for case in cases.iter().filter(|case| case.name.contains(&filter)) {
        let differences = case.differences();
        let exception = EXCEPTIONS.iter().find(|(name, _)| *name == case.name);
        match exception {
            Some((_, reason)) => {
                assert!(!differences.is_empty(), "{} is not an exception any more: {reason}", case.name);
            }
            None if differences.is_empty() => {}
            None => {
                failed += 1;
                eprintln!("===== {}\n{}", case.name, differences.join("\n"));
            }
        }
    }
    assert_eq!(failed, 0, "of {} cases differ from kpt", cases.len());
}

#[test]
fn make_test_lists_a_test_as_skipped_if_its_cases_are_missing() {
    let listed = |folder: &[&str]| {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/tools/vectors.sh");
        let output = std::process::Command::new("bash").arg(script).args(folder).output().unwrap();
        String::from_utf8(output.stdout).unwrap().contains("Skipped packages_render_as_in_kpt:")
    };
    assert!(listed(&[env!("CARGO_MANIFEST_DIR")]));
    assert_eq!(listed(&[]), !Path::new(VECTORS).join("krm").is_dir());
}

fn read_package(folder: &Path) -> Package {
    let mut package = Package::new();
    for (path, content) in read_files(folder) {
        package.insert(&path, content).unwrap();
    }
    package
}

#[test]
fn packages_are_upgraded_as_in_kpt() {
    let root = Path::new(VECTORS).join("krm-upgrade");
    if !root.is_dir() {
        eprintln!("skipped: there is no {}", root.display());
        return;
    }
    let filter = std::env::var("CASE").unwrap_or_default();
    let mut cases: Vec<PathBuf> = fs::read_dir(&root).unwrap().map(|entry| entry.unwrap().path()).collect();
    cases.retain(|case| case.is_dir() && case.to_str().unwrap().contains(&filter));
    cases.sort();
    let mut failed = 0;
    for (case, strategy) in cases.iter().flat_map(|case| Strategy::ALL.map(|strategy| (case, strategy))) {
        let [original, upstream, local] =
            ["original", "upstream", "local"].map(|name| read_package(&case.join(name)));
        let expected = case.join("expected").join(strategy.name());
        let must_fail = case.join(format!("expected/{strategy}.error")).is_file();
        let differences = match upgrade(&original, &upstream, local, strategy) {
            Err(_) if must_fail => continue,
            Err(error) => vec![format!("it failed: {error}")],
            Ok(_) if must_fail => vec!["it succeeded".into()],
            Ok(upgrade) => compare(&upgrade.package, &read_files(&expected), false),
        };
        if !differences.is_empty() {
            failed += 1;
            eprintln!("===== {} {strategy}\n{}", case.display(), differences.join("\n"));
        }
    }
    assert_eq!(failed, 0, "of {} upgrades differ from kpt", cases.len() * Strategy::ALL.len());
}
