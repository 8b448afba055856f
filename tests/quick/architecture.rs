//! The documentation of the structure is true.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// A crate of the workspace.
struct Crate {
    /// Its folder in the repository.
    folder: String,
    /// The names of its dependencies without those of its tests, and whether each is optional.
    dependencies: Vec<(String, bool)>,
}

impl Crate {
    /// Returns the folder below `crates` that has it.
    fn layer(&self) -> Option<&str> {
        self.folder.strip_prefix("crates/")?.split('/').next()
    }
}

/// Returns the crates of the workspace by name.
fn crates() -> BTreeMap<String, Crate> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--no-deps", "--offline", "--format-version", "1"]);
    let output = cargo.current_dir(env!("CARGO_MANIFEST_DIR")).output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let read = |package: &Value| {
        let manifest = PathBuf::from(text(&package["manifest_path"]));
        let folder = manifest.parent().unwrap().strip_prefix(text(&metadata["workspace_root"])).unwrap();
        let used = package["dependencies"].as_array().unwrap().iter().filter(|it| it["kind"] != "dev");
        let dependencies = used.map(|it| (text(&it["name"]), it["optional"] == true)).collect();
        (text(&package["name"]), Crate { folder: folder.display().to_string(), dependencies })
    };
    metadata["packages"].as_array().unwrap().iter().map(read).collect()
}

/// Returns the source folders of the crates in `layer`.
fn folders_of(layer: &str) -> Vec<String> {
    let crates = crates().into_values().filter(|it| it.layer() == Some(layer));
    let folders: Vec<_> = crates.map(|it| format!("{}/src", it.folder)).collect();
    assert!(!folders.is_empty(), "crates/{layer} is empty");
    folders
}

/// Returns the other layers that a crate of `layer` may use.
fn layers_below(layer: &str) -> &'static [&'static str] {
    match layer {
        "lib" => &[],
        "model" | "doubles" => &["lib"],
        "io" | "kpt" => &["lib", "model"],
        "commands" => &["lib", "model", "io"],
        _ => panic!("crates/{layer} is no layer of docs/development/architecture.md"),
    }
}

#[test]
fn no_crate_uses_a_higher_layer() {
    let crates = crates();
    for (name, user) in &crates {
        let Some(layer) = user.layer() else {
            assert!(user.folder.is_empty() || user.folder.starts_with("tests/"), "{name} is in no layer");
            continue;
        };
        let below = layers_below(layer);
        for (dependency, is_optional) in &user.dependencies {
            let Some(used) = crates.get(dependency) else { continue };
            let is_allowed = used.layer().is_some_and(|used| {
                // The feature `dev` lets `plan` check objects without a cluster.
                used == layer
                    || below.contains(&used)
                    || (layer, used) == ("commands", "doubles") && *is_optional
            });
            assert!(is_allowed, "{} must not use {}", user.folder, used.folder);
        }
    }
    // The model does no I/O, so none of the crates that it uses has a runtime.
    let mut pure: Vec<_> = crates.values().filter(|it| it.layer() == Some("model")).collect();
    while let Some(user) = pure.pop() {
        for (dependency, _) in &user.dependencies {
            assert_ne!(dependency, "tokio", "{} is used in crates/model", user.folder);
            pure.extend(crates.get(dependency));
        }
    }
    // In the root package, only the commands use these layers.
    let outer = crates.iter().filter(|(_, it)| matches!(it.layer(), Some("commands" | "doubles")));
    let outer: Vec<_> = outer.map(|(name, _)| name.replace('-', "_") + "::").collect();
    for (file, text) in sources("src").into_iter().filter(|(file, _)| !file.starts_with("src/cli/")) {
        let code = text.lines().take_while(|line| !line.starts_with("#[cfg(") || !line.contains("test"));
        // The debug pages look like the page of `ui`.
        for line in code.filter(|line| *line != "use solar_page::STYLE;") {
            assert!(!outer.iter().any(|name| line.contains(name)), "{file}: {line}");
        }
    }
}

#[test]
fn each_module_in_the_folder_of_actors_is_an_actor_of_the_design() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = fs::read_to_string(root.join(DESIGN)).unwrap();
    let modules = page.split("`src/actors/").skip(1).filter_map(|path| path.split(['/', '.', '`']).next());
    let mut listed: BTreeSet<_> = modules.map(str::to_owned).collect();
    listed.extend(["mod", "shared"].map(str::to_owned));
    let entries = fs::read_dir(root.join("src/actors")).unwrap().map(|entry| entry.unwrap().path());
    let found: BTreeSet<_> = entries.map(|path| path.file_stem().unwrap().display().to_string()).collect();
    assert_eq!(found, listed, "what is no actor belongs below its owner, or in src/actors/shared");
}

/// The modules of the root package. Each may only use those before it.
const LAYERS: [&str; 10] =
    ["manual", "adapters", "agent", "messages", "actors", "telemetry", "runtime", "http", "debug", "cli"];

#[test]
fn no_module_uses_a_higher_layer() {
    for (file, text) in sources("src") {
        let Some(layer) = LAYERS.iter().position(|layer| file.starts_with(&format!("src/{layer}"))) else {
            continue;
        };
        let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
        for (line, higher) in
            code.flat_map(|line| LAYERS[layer + 1..].iter().map(move |higher| (line, higher)))
        {
            assert!(!line.contains(&format!("crate::{higher}")), "{file}: {line}");
        }
    }
}

/// The folders of the Target's decisions. Each may only use those before it, and none the files at the top.
const TARGET_LAYERS: [&str; 7] = ["base", "past", "wanted", "charts", "next", "bootstrap", "report"];

#[test]
fn no_folder_of_the_target_uses_a_higher_one() {
    for (layer, folder) in TARGET_LAYERS.iter().enumerate() {
        for (file, text) in sources(&format!("crates/model/solar-core/src/targets/{folder}")) {
            let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
            for line in code.take_while(|line| *line != "#[cfg(test)]" && !file.contains("/tests/")) {
                let sees_cache = ["store::cache", "view::View"].iter().any(|it| line.contains(it));
                assert!(!(*folder == "next" && sees_cache), "{file}: a rule only reads its `Facts`");
                // The exports at the top would hide where an item comes from.
                let mut used = line.split("crate::targets::").skip(1);
                let is_lower =
                    |path: &str| TARGET_LAYERS[..layer].iter().any(|it| path.starts_with(&format!("{it}::")));
                assert!(used.all(is_lower) && !line.contains("super::super"), "{file}: {line}");
            }
        }
    }
}

/// Editors, search tools and global git ignore files hide such folders.
#[test]
fn no_source_folder_has_the_name_of_build_output() {
    for (file, _) in ["src", "crates", "tests/cli"].into_iter().flat_map(sources) {
        assert!(!file.contains("/target/") && !file.contains("/build/"), "{file}");
    }
}

#[test]
fn commands_read_the_fleet_through_solar_fleet() {
    let files = folders_of("commands").into_iter().chain(["src/cli".to_owned()]).flat_map(|it| sources(&it));
    for (file, text) in files.filter(|(file, _)| !file.starts_with("src/cli/dev/")) {
        for call in ["watcher(", "continue_token"] {
            assert!(!text.contains(call), "{file} has `{call}`: use solar_fleet::Source");
        }
    }
}

/// "Add a kind" in docs/development/architecture.md lists every file that is named after ReleaseBinding, every source file that names
/// all kinds, and every manifest that names ReleaseBinding.
#[test]
fn the_list_of_files_for_a_new_kind_is_complete() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = fs::read_to_string(root.join("docs/development/architecture.md")).unwrap();
    let listed = listed_files(page.split_once("## Add a kind").unwrap().1.split("\n## ").next().unwrap());
    for path in &listed {
        assert!(root.join(path).exists(), "{path} is listed and does not exist");
    }
    let kinds: Vec<String> = solar_api::crds().into_iter().map(|crd| crd.spec.names.kind).collect();
    let mut needed = BTreeSet::new();
    let commands = folders_of("commands");
    for source in ["src", "crates/model/solar-api/src", "crates/model/solar-core/src"]
        .into_iter()
        .chain(commands.iter().map(String::as_str))
    {
        for (file, text) in sources(source) {
            let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
            let code: String = code.flat_map(|line| line.split('"').step_by(2).chain([" "])).collect();
            let words: BTreeSet<_> = code
                .split(|c: char| !c.is_alphanumeric())
                .map(|word| word.trim_start_matches("Cached"))
                .collect();
            let file = file.trim_end_matches("/mod.rs");
            if file.trim_end_matches(".rs").ends_with("/release_binding")
                || kinds.iter().all(|kind| kind == "ReferenceGrant" || words.contains(&**kind))
            {
                needed.insert(file.to_owned());
            }
        }
    }
    for folder in ["deploy/base", "deploy/helm/solar-controller/templates"] {
        for file in fs::read_dir(root.join(folder)).unwrap().map(Result::unwrap) {
            if fs::read_to_string(file.path()).unwrap().to_lowercase().contains("releasebinding") {
                needed.insert(format!("{folder}/{}", file.file_name().display()));
            }
        }
    }
    let missing: Vec<_> = needed.iter().filter(|file| !listed.contains(file.as_str())).collect();
    assert!(missing.is_empty(), "docs/development/architecture.md does not list {missing:?}");
    assert!(needed.len() >= 6, "{needed:?}");
}

const DESIGN: &str = "docs/background/design.md";

#[test]
fn the_design_page_names_every_actor() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let [page, kinds] =
        [DESIGN, "src/actors/root/kinds.rs"].map(|file| fs::read_to_string(root.join(file)).unwrap());
    let reconcilers = kinds.split(".with::<").skip(1).map(|rest| rest.split(['<', '>']).next().unwrap());
    let missing: BTreeSet<_> = reconcilers.filter(|name| !page.contains(&format!("`{name}` in "))).collect();
    assert!(missing.is_empty(), "the table in {DESIGN} lacks {missing:?}");
}

#[test]
fn the_code_that_the_design_page_names_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = fs::read_to_string(root.join(DESIGN)).unwrap();
    let prose: String = page.split("```").step_by(2).collect();
    let is_path = |name: &&str| ["src/", "crates/", "tests/"].iter().any(|it| name.starts_with(it));
    let paths: BTreeSet<_> = prose.split('`').skip(1).step_by(2).filter(is_path).collect();
    let missing: Vec<_> = paths.iter().filter(|path| !root.join(path).exists()).collect();
    assert!(missing.is_empty() && paths.len() > 20, "{missing:?} of {paths:?}");
}

/// The files and folders before the colons of a Markdown list.
fn listed_files(text: &str) -> BTreeSet<&str> {
    let items = text.lines().filter_map(|line| line.strip_prefix("- ")?.split_once(": "));
    items
        .flat_map(|(paths, _)| paths.split('`').skip(1).step_by(2))
        .map(|path| path.trim_end_matches('/'))
        .collect()
}

/// Returns the Rust files below `folder`, by their path in the repository.
fn sources(folder: &str) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)).unwrap().map(Result::unwrap)
    {
        let path = format!("{folder}/{}", entry.file_name().display());
        if entry.path().is_dir() {
            found.extend(sources(&path));
        } else if entry.path().extension().is_some_and(|extension| extension == "rs") {
            found.insert(path, fs::read_to_string(entry.path()).unwrap());
        }
    }
    found
}

/// Each program is compiled and linked on its own.
#[test]
fn a_crate_has_one_program_for_its_integration_tests() {
    let mut programs: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for file in sources("crates").into_keys() {
        if let [_, _, name, "tests", program] | [_, _, name, "tests", program, "main.rs"] =
            file.split('/').collect::<Vec<_>>()[..]
        {
            programs.entry(name.to_owned()).or_default().push(program.to_owned());
        }
    }
    assert!(programs.len() > 10 && programs.values().all(|it| it.len() == 1), "{programs:?}");
}
