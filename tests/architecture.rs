//! The files of a folder must not import each other in a circle.
//!
//! `mod` and `pub use` lines are not imports. A path leads to the file that defines its item, even if a `mod.rs`
//! re-exports it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Each entry lists folders of one crate whose files together must be free of import cycles.
const FOLDERS: &[&[&str]] = &[
    &["crates/kube-embedded/src"],
    &["crates/object-actors/src"],
    &["crates/solar-core/src"],
    &["src/actors", "src/adapters", "src/messages"],
];

#[test]
fn no_file_imports_itself_through_others() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    for folders in FOLDERS {
        let source = folders[0].split_inclusive("src").next().unwrap();
        let sources = read_sources(&root.join(source));
        assert!(sources.len() > 1, "{source} has no sources");
        let folders: Vec<PathBuf> =
            folders.iter().map(|folder| Path::new(folder).strip_prefix(source).unwrap().into()).collect();
        let mut imports = imports(&sources);
        let is_checked = |file: &String| folders.iter().any(|folder| Path::new(file).starts_with(folder));
        imports.retain(|file, _| is_checked(file));
        if let Some(cycle) = cycle(&imports) {
            panic!("files of {source} import each other in a circle:\n  {}", cycle.join("\n  imports "));
        }
    }
}

#[test]
fn cycles_are_found_through_every_form_of_import() {
    let lib = ("lib.rs", "mod a; mod b; mod c;");
    let item = "pub struct Item;";
    let cases: &[(&[(&str, &str)], &str)] = &[
        (&[lib, ("a.rs", "use crate::b::X;"), ("b.rs", "use crate::c;"), ("c.rs", item)], ""),
        (&[lib, ("a.rs", "use crate::b::X;"), ("b.rs", "use crate::a;"), ("c.rs", item)], "a.rs b.rs a.rs"),
        (
            &[lib, ("a.rs", "use super::{b, c};"), ("b.rs", item), ("c.rs", "fn f(_: crate::a::X) {}")],
            "a.rs c.rs a.rs",
        ),
        // Comments, strings and re-exports are not imports.
        (
            &[
                lib,
                ("a.rs", "use crate::b;"),
                ("b.rs", "/* crate::a::X */ // crate::a::X\nconst T: &str = \"crate::a::X\";"),
                ("c.rs", item),
            ],
            "",
        ),
        (&[("lib.rs", "mod a; mod b; pub use a::X;"), ("a.rs", "use crate::b::Y;"), ("b.rs", item)], ""),
        // A path leads to the file that defines the item, even if another module re-exports it, by name or with `*`.
        (
            &[
                ("lib.rs", "mod a; mod b; pub use a::X;"),
                ("a.rs", "use crate::b::Y;"),
                ("b.rs", "use crate::X;"),
            ],
            "a.rs b.rs a.rs",
        ),
        (
            &[
                ("lib.rs", "mod a; mod b; pub use a::*;"),
                ("a.rs", "use crate::b::Y; pub struct X;"),
                ("b.rs", "use crate::X;"),
            ],
            "a.rs b.rs a.rs",
        ),
        // Inside an inline module `super` is the file itself.
        (
            &[("lib.rs", "mod a; fn f() { a::g() }"), ("a.rs", "pub fn g() {} mod tests { use super::g; }")],
            "",
        ),
        (
            &[("lib.rs", "mod a; fn f() { a::g() }"), ("a.rs", "pub fn g() { super::f() }")],
            "a.rs lib.rs a.rs",
        ),
        (
            &[
                ("lib.rs", "mod k;"),
                ("k/mod.rs", "mod x; mod y;"),
                ("k/x.rs", "use super::y::Y;"),
                ("k/y.rs", "use self::super::x;"),
            ],
            "k/x.rs k/y.rs k/x.rs",
        ),
    ];
    for (files, expected) in cases {
        let sources =
            files.iter().map(|(path, text)| (module_of(Path::new(path)), ((*path).to_owned(), tokens(text))));
        let found = cycle(&imports(&sources.collect())).unwrap_or_default().join(" ");
        assert_eq!(found, *expected, "{files:?}");
    }
}

/// "Add a kind" in docs/architecture.md lists every file that is named after ReleaseBinding, every source file that names
/// all kinds, and every manifest that names ReleaseBinding.
#[test]
fn the_list_of_files_for_a_new_kind_is_complete() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = fs::read_to_string(root.join("docs/architecture.md")).unwrap();
    let listed = listed_files(page.split_once("## Add a kind").unwrap().1.split("\n## ").next().unwrap());
    for path in &listed {
        assert!(root.join(path).exists(), "{path} is listed and does not exist");
    }
    let kinds: Vec<String> = solar_api::crds().into_iter().map(|crd| crd.spec.names.kind).collect();
    let mut needed = BTreeSet::new();
    for source in ["src", "crates/solar-api/src", "crates/solar-core/src"] {
        for (module, (file, tokens)) in read_sources(&root.join(source)) {
            let names_kind =
                |kind: &String| tokens.iter().any(|token| token.trim_start_matches("Cached") == kind);
            if module.last().is_some_and(|name| name == "release_binding")
                || kinds.iter().filter(|kind| *kind != "ReferenceGrant").all(names_kind)
            {
                needed.insert(format!("{source}/{}", file.trim_end_matches("/mod.rs")));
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
    assert!(missing.is_empty(), "docs/architecture.md does not list {missing:?}");
    assert!(needed.len() >= 6, "{needed:?}");
}

#[test]
fn the_crate_page_names_every_actor() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let [page, kinds] =
        ["src/lib.rs", "src/actors/kinds.rs"].map(|file| fs::read_to_string(root.join(file)).unwrap());
    let reconcilers = kinds.split(".with::<").skip(1).map(|rest| rest.split(['<', '>']).next().unwrap());
    let missing: BTreeSet<_> = reconcilers.filter(|name| !page.contains(&format!("::{name})"))).collect();
    assert!(missing.is_empty(), "the table in src/lib.rs lacks {missing:?}");
}

/// The files and folders before the colons of a Markdown list.
fn listed_files(text: &str) -> BTreeSet<&str> {
    let items = text.lines().filter_map(|line| line.strip_prefix("- ")?.split_once(": "));
    items
        .flat_map(|(paths, _)| paths.split('`').skip(1).step_by(2))
        .map(|path| path.trim_end_matches('/'))
        .collect()
}

/// Files by their module path: each with its name and its tokens.
type Sources = BTreeMap<Vec<String>, (String, Vec<String>)>;

fn read_sources(source: &Path) -> Sources {
    let (mut sources, mut folders) = (Sources::new(), vec![source.to_owned()]);
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let file = path.strip_prefix(source).unwrap();
                let text = fs::read_to_string(&path).unwrap();
                sources.insert(module_of(file), (file.display().to_string(), tokens(&text)));
            }
        }
    }
    sources
}

/// `a/mod.rs` and `a.rs` are the module `a`; `lib.rs` is the root.
fn module_of(file: &Path) -> Vec<String> {
    let path = file.with_extension("");
    let mut module: Vec<String> = path.iter().map(|part| part.to_string_lossy().into_owned()).collect();
    if matches!(module.last().map(String::as_str), Some("mod" | "lib")) {
        module.pop();
    }
    module
}

/// Names, `::` and single characters. Comments and strings are left out.
fn tokens(text: &str) -> Vec<String> {
    let mut tokens = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let length = if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if rest.starts_with("/*") {
            rest.find("*/").map_or(rest.len(), |end| end + 2)
        } else if first == '"' {
            text_length(rest)
        } else if rest.starts_with("r#\"") {
            rest.find("\"#").map_or(rest.len(), |end| end + 2)
        } else if let Some(length) = sign_length(rest) {
            length
        } else {
            let is_part = |c: char| c.is_alphanumeric() || c == '_';
            let length = match rest.find(|c| !is_part(c)).unwrap_or(rest.len()) {
                0 if rest.starts_with("::") => 2,
                0 => first.len_utf8(),
                name => name,
            };
            if !first.is_whitespace() {
                tokens.push(rest[..length].to_owned());
            }
            length
        };
        rest = &rest[length..];
    }
    tokens
}

/// The length of a literal like `'x'`; `None` for a lifetime and everything else.
fn sign_length(text: &str) -> Option<usize> {
    let sign = text.strip_prefix('\'')?;
    if sign.starts_with('\\') {
        return sign[2..].find('\'').map(|end| end + 4);
    }
    let length = sign.chars().next()?.len_utf8();
    sign[length..].starts_with('\'').then_some(length + 2)
}

fn text_length(text: &str) -> usize {
    let mut is_escaped = false;
    let end = text.char_indices().skip(1).find(|(_, c)| {
        let ends = *c == '"' && !is_escaped;
        is_escaped = *c == '\\' && !is_escaped;
        ends
    });
    end.map_or(text.len(), |(end, _)| end + 1)
}

/// The paths that a file names: those of `pub use`, and all others, each from the root of the crate.
#[derive(Default)]
struct Paths {
    exports: Vec<(Vec<String>, String)>,
    imports: Vec<Vec<String>>,
}

fn paths(module: &[String], tokens: &[String]) -> Paths {
    let mut paths = Paths::default();
    // Modules inside the file, each with the depth of its braces.
    let (mut inline, mut depth) = (Vec::<(String, usize)>::new(), 0);
    let mut children = BTreeSet::new();
    let mut at = 0;
    while at < tokens.len() {
        let token = tokens[at].as_str();
        let next = |ahead: usize| tokens.get(at + ahead).map_or("", String::as_str);
        let here = || module.iter().chain(inline.iter().map(|(name, _)| name)).cloned().collect::<Vec<_>>();
        match token {
            "{" => depth += 1,
            "}" => {
                depth -= 1;
                inline.retain(|(_, opened)| *opened <= depth);
            }
            "mod" if next(2) == "{" => {
                inline.push((next(1).to_owned(), depth + 1));
                at += 1;
            }
            "mod" if next(2) == ";" => {
                children.insert(next(1).to_owned());
                at += 1;
            }
            "use" if next(1) != "<" => {
                let is_export = at > 0 && (tokens[at - 1] == "pub" || tokens[at - 1] == ")");
                let end = at + tokens[at..].iter().position(|token| token == ";").unwrap();
                for (path, name) in leaves(&tokens[at + 1..end]) {
                    let path = absolute(&here(), path);
                    if is_export { paths.exports.push((path, name)) } else { paths.imports.push(path) }
                }
                at = end;
            }
            _ if next(1) == "::" && (at == 0 || tokens[at - 1] != "::") => {
                let is_path = ["crate", "self", "super"].contains(&token) || children.contains(token);
                let mut path = vec![token.to_owned()];
                while next(2 * path.len() - 1) == "::" {
                    path.push(next(2 * path.len()).to_owned());
                }
                if is_path {
                    paths.imports.push(absolute(&here(), path));
                }
            }
            _ => {}
        }
        at += 1;
    }
    paths
}

/// The paths of a `use` tree, each with the name that it gets.
fn leaves(tree: &[String]) -> Vec<(Vec<String>, String)> {
    let (mut found, mut outer, mut path) = (Vec::new(), Vec::new(), Vec::<String>::new());
    let mut alias = None;
    let mut tokens = tree.iter().map(String::as_str).chain([","]);
    while let Some(token) = tokens.next() {
        match token {
            "::" => {}
            "as" => alias = tokens.next().map(ToOwned::to_owned),
            "{" => outer.push(path.clone()),
            "," | "}" => {
                if path.len() > outer.last().map_or(0, Vec::len) {
                    if path.last().is_some_and(|last| last == "self") && path.len() > 1 {
                        path.pop();
                    }
                    let name = alias.take().unwrap_or_else(|| path.last().unwrap().clone());
                    found.push((path.clone(), name));
                }
                if token == "}" {
                    outer.pop();
                }
                path = outer.last().cloned().unwrap_or_default();
            }
            name => path.push(name.to_owned()),
        }
    }
    found
}

/// Converts `path`, as written in the module `here`, to a path from the root of the crate. If it begins with another
/// crate or an imported name, the result does not exist.
fn absolute(here: &[String], path: Vec<String>) -> Vec<String> {
    let mut absolute = here.to_vec();
    for (at, part) in path.into_iter().enumerate() {
        match part.as_str() {
            "crate" if at == 0 => absolute.clear(),
            "self" => {}
            "super" => drop(absolute.pop()),
            _ => absolute.push(part),
        }
    }
    absolute
}

/// The files that each file imports from.
fn imports(sources: &Sources) -> BTreeMap<String, BTreeSet<String>> {
    let paths: BTreeMap<&Vec<String>, Paths> =
        sources.iter().map(|(module, (_, tokens))| (module, paths(module, tokens))).collect();
    let imports = sources.iter().map(|(module, (file, _))| {
        let found = paths[module].imports.iter().filter_map(|path| defined_in(sources, &paths, path, 0));
        (file.clone(), found.filter(|found| found != file).collect())
    });
    imports.collect()
}

/// The file that defines what `path` leads to.
fn defined_in(
    sources: &Sources,
    paths: &BTreeMap<&Vec<String>, Paths>,
    path: &[String],
    steps: usize,
) -> Option<String> {
    let length = (0..=path.len()).rev().find(|length| sources.contains_key(&path[..*length]))?;
    let (module, rest) = path.split_at(length);
    let file = || sources.get(module).map(|(file, _)| file.clone());
    let Some(name) = rest.first().filter(|_| steps < 8) else { return file() };
    let exports = &paths[&module.to_vec()].exports;
    let follow = |to: &[String]| {
        let path: Vec<String> = to.iter().chain(&rest[1..]).cloned().collect();
        defined_in(sources, paths, &path, steps + 1)
    };
    if let Some((to, _)) = exports.iter().find(|(_, exported)| exported == name) {
        return follow(to);
    }
    let globs = exports.iter().filter(|(_, exported)| exported == "*").map(|(to, _)| &to[..to.len() - 1]);
    let defines = |module: &&[String]| {
        let tokens = sources.get(*module).map(|(_, tokens)| tokens.as_slice()).unwrap_or_default();
        let words = ["fn", "struct", "enum", "trait", "type", "const", "static", "mod"];
        tokens.windows(2).any(|pair| words.contains(&pair[0].as_str()) && pair[1] == *name)
    };
    match globs.into_iter().find(defines) {
        Some(module) => follow(&[module, std::slice::from_ref(name)].concat()),
        None => file(),
    }
}

/// The first file by name from which imports lead back to it, with the files on the shortest way.
fn cycle(imports: &BTreeMap<String, BTreeSet<String>>) -> Option<Vec<String>> {
    imports.keys().find_map(|start| {
        let mut ways = vec![vec![start.clone()]];
        let mut seen = BTreeSet::new();
        while !ways.is_empty() {
            let mut longer = Vec::new();
            for way in ways {
                for next in imports.get(way.last()?).into_iter().flatten() {
                    let way: Vec<String> = way.iter().chain([next]).cloned().collect();
                    if next == start {
                        return Some(way);
                    }
                    if seen.insert(next) {
                        longer.push(way);
                    }
                }
            }
            ways = longer;
        }
        None
    })
}

#[test]
fn both_names_of_an_actor_are_the_same_type() {
    use std::any::type_name;

    use solar_controller::actors::{descriptor_checker, registry};

    assert!(
        type_name::<descriptor_checker::DescriptorChecker>().ends_with("::registry_actor::RegistryActor")
    );
    assert!(type_name::<registry::RegistryKind>().ends_with("::registry::RegistryStatusKind"));
}
