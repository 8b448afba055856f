//! Resources with the annotations that kpt uses.
//!
//! As in kpt, annotations contain the file of each resource. Functions can read and change them. They are removed when
//! files are written.

use std::collections::{BTreeMap, BTreeSet};

use crate::Package;
use crate::functions::value::string;
use crate::glob;
use crate::package::{KPTFILE, PathError, clean_path, join, walk_order};
use crate::yaml::{self, Document, Node, SequenceIndent, Style};

/// The path of the file, relative to its package.
pub(crate) const PATH: &str = "internal.config.kubernetes.io/path";
/// The position of the resource in its file.
pub(crate) const INDEX: &str = "internal.config.kubernetes.io/index";
/// Identifies a resource in the input and output of a function.
pub(crate) const ID: &str = "internal.config.kubernetes.io/id";
/// The package of the resource: `/` for the root, `/a/b` for a subpackage.
pub(crate) const PACKAGE: &str = "internal.config.kubernetes.io/package-path";
/// How lists in the file are indented: `compact` or `wide`.
pub(crate) const SEQUENCE_INDENT: &str = "internal.config.kubernetes.io/seqindent";
/// Old names, which functions may still use.
pub(crate) const OLD_PATH: &str = "config.kubernetes.io/path";
pub(crate) const OLD_INDEX: &str = "config.kubernetes.io/index";
pub(crate) const OLD_ID: &str = "config.k8s.io/id";
/// Contains the items of a file that is a list, because lists have no annotations.
const BARE_LIST: &str = "bareSeqNodeWrappingKey";

/// Creates a resource with a name, which gets quotes if a parser for any version of YAML could misread it.
pub(crate) fn new(api_version: &str, kind: &str, name: &str) -> Node {
    let mut resource = Node::mapping();
    resource.set("apiVersion", Node::string(api_version));
    resource.set("kind", Node::string(kind));
    resource.mapping_at("metadata").set("name", string(name));
    resource
}

/// Returns an annotation of a resource.
pub(crate) fn annotation<'n>(resource: &'n Node, key: &str) -> Option<&'n str> {
    let value = resource.at(&["metadata", "annotations", key])?;
    Some(value.text().unwrap_or_default())
}

/// Returns the path of a resource's file, or an empty string.
pub(crate) fn path(resource: &Node) -> &str {
    annotation(resource, PATH).or_else(|| annotation(resource, OLD_PATH)).unwrap_or_default()
}

/// Returns the position of a resource in its file, or an empty string.
pub(crate) fn index(resource: &Node) -> &str {
    annotation(resource, INDEX).or_else(|| annotation(resource, OLD_INDEX)).unwrap_or_default()
}

/// Returns a scalar field of a resource, or an empty string.
pub(crate) fn text<'n>(resource: &'n Node, keys: &[&str]) -> &'n str {
    resource.at(keys).and_then(Node::text).unwrap_or_default()
}

/// Returns the scalars in a mapping as strings. Other values are empty strings.
pub(crate) fn string_map(mapping: Option<&Node>) -> BTreeMap<String, String> {
    (mapping.into_iter().flat_map(Node::pairs))
        .map(|(key, value)| (key.value.clone(), value.text().unwrap_or_default().to_owned()))
        .collect()
}

/// Sets an annotation. As in kpt, an empty `annotations` moves to the end of `metadata`.
pub(crate) fn set_annotation(resource: &mut Node, key: &str, value: &str) {
    if resource.at(&["metadata", "annotations"]).is_none_or(|annotations| annotations.content.is_empty()) {
        clear_empty_annotations(resource);
    }
    let annotations = resource.mapping_at("metadata").mapping_at("annotations");
    if let Some(old) = annotations.get_mut(key) {
        let style = old.style;
        *old = Node::string(value);
        old.style = style;
    } else {
        let mut value = Node::string(value);
        value.style = Style::SingleQuoted;
        annotations.content.extend([Node::string(key), value]);
    }
}

/// Removes an annotation.
pub(crate) fn clear_annotation(resource: &mut Node, key: &str) {
    if let Some(annotations) = resource.at_mut(&["metadata", "annotations"]) {
        annotations.remove(key);
    }
}

/// Removes empty `annotations`, and then an empty `metadata`.
pub(crate) fn clear_empty_annotations(resource: &mut Node) {
    if let Some(metadata) = resource.get_mut("metadata")
        && metadata.get("annotations").is_some_and(|annotations| annotations.content.is_empty())
    {
        metadata.remove("annotations");
    }
    if resource.get("metadata").is_some_and(|metadata| metadata.content.is_empty()) {
        resource.remove("metadata");
    }
}

/// Returns whether files with this name contain resources.
pub fn holds_resources(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    name == KPTFILE || [".yaml", ".yml", ".json"].iter().any(|ending| name.ends_with(ending))
}

/// The patterns in `.krmignore`.
struct Ignored<'t> {
    hidden: Vec<&'t str>,
    shown: Vec<&'t str>,
}

impl<'t> Ignored<'t> {
    fn read(text: &'t str) -> Self {
        let lines = || text.lines().map(|line| line.trim_matches(' ')).filter(|line| !line.starts_with('#'));
        let pattern =
            |line: &'t str| line.strip_prefix('\\').filter(|rest| rest.starts_with('#')).unwrap_or(line);
        let named = |line: &&str| !line.trim_matches('/').is_empty();
        Self {
            hidden: lines().filter(|line| !line.starts_with('!')).map(pattern).filter(named).collect(),
            shown: lines().filter_map(|line| line.strip_prefix('!')).filter(named).collect(),
        }
    }

    /// Returns whether a file or folder is ignored. Parent folders are not considered.
    fn hides(&self, path: &str, folder: bool) -> bool {
        let any = |patterns: &[&str]| patterns.iter().any(|pattern| ignore_matches(pattern, path, folder));
        any(&self.hidden) && !any(&self.shown)
    }
}

/// Returns whether a pattern matches a path. Only as many path elements are compared as the pattern has.
fn ignore_matches(pattern: &str, path: &str, folder: bool) -> bool {
    let from_root = pattern.starts_with('/');
    let name = pattern.trim_matches('/');
    let parts: Vec<&str> = path.split('/').collect();
    let Some(others) = parts.len().checked_sub(name.split('/').count()) else { return false };
    if pattern.ends_with('/') && (!folder || (from_root && others > 0)) {
        return false;
    }
    let compared = if from_root { &parts[..parts.len() - others] } else { &parts[others..] };
    let path = compared.join("/");
    // As in kpt, `\` escapes characters only in patterns with wildcards.
    if pattern.contains(['*', '?', '[']) { glob::matches(name, &path) } else { name == path }
}

/// Returns the files with resources in a package, without its subpackages.
fn own_files<'p>(
    package: &'p Package,
    folder: &str,
    subpackages: &BTreeSet<&str>,
) -> Vec<(&'p str, &'p [u8])> {
    let ignored = Ignored::read(package.text(&join(folder, ".krmignore")).unwrap_or_default());
    let skipped = if folder.is_empty() { 0 } else { folder.len() + 1 };
    let is_own = |path: &str| {
        let relative = &path[skipped..];
        !ignored.hides(relative, false)
            && relative.match_indices('/').all(|(end, _)| {
                !subpackages.contains(&path[..skipped + end]) && !ignored.hides(&relative[..end], true)
            })
    };
    let mut files: Vec<_> =
        (package.files_in(folder)).filter(|(path, _)| holds_resources(path) && is_own(path)).collect();
    files.sort_by(|(left, _), (right, _)| walk_order(left, right));
    files
}

/// Parses the resources of a package, without its subpackages.
pub(crate) fn read(
    package: &Package,
    folder: &str,
    subpackages: &BTreeSet<&str>,
) -> Result<Vec<Document>, String> {
    let mut resources = Vec::new();
    for (path, content) in own_files(package, folder, subpackages) {
        let text =
            std::str::from_utf8(content).map_err(|_| format!("{path}: the file is not valid UTF-8"))?;
        let documents = yaml::parse(text).map_err(|error| format!("{path}, {error}"))?;
        let relative = path.strip_prefix(folder).unwrap_or(path).trim_start_matches('/');
        for (index, mut document) in documents.into_iter().enumerate() {
            if document.root.is_sequence() {
                let mut wrapper = Node::mapping();
                wrapper.set(BARE_LIST, document.root);
                document.root = wrapper;
            } else if !document.root.is_mapping() {
                return Err(format!("{path}, line {}: a resource must be a mapping", document.root.line));
            }
            let index = index.to_string();
            let indent = match document.sequence_indent {
                SequenceIndent::Compact => "compact",
                SequenceIndent::Wide => "wide",
            };
            for (key, value) in [
                (OLD_INDEX, &*index),
                (OLD_PATH, relative),
                (INDEX, &*index),
                (PACKAGE, &*format!("/{folder}")),
                (PATH, relative),
                (SEQUENCE_INDENT, indent),
            ] {
                set_annotation(&mut document.root, key, value);
            }
            resources.push(document);
        }
    }
    Ok(resources)
}

/// Returns the path of a resource's file, relative to the root package.
pub(crate) fn full_path(resource: &Node) -> Result<String, PathError> {
    let package = annotation(resource, PACKAGE).unwrap_or_default().trim_matches('/');
    let path = clean_path(path(resource))?;
    if package.is_empty() { Ok(path) } else { clean_path(&join(package, &path)) }
}

/// Formats resources as files. Paths are relative to the root package.
pub(crate) fn write(resources: Vec<Document>) -> Result<BTreeMap<String, String>, String> {
    let mut files: BTreeMap<String, Vec<(Option<i64>, Document)>> = BTreeMap::new();
    for mut resource in resources {
        let root = &mut resource.root;
        let path = full_path(root).map_err(|error| error.to_string())?;
        let index = match index(root) {
            "" => None,
            index => Some(
                index
                    .parse()
                    .map_err(|_| format!("{path}: the index `{index}` of a resource is not an integer"))?,
            ),
        };
        resource.sequence_indent = match annotation(root, SEQUENCE_INDENT) {
            Some("wide") => SequenceIndent::Wide,
            _ => SequenceIndent::Compact,
        };
        for key in [INDEX, OLD_INDEX, SEQUENCE_INDENT, PACKAGE, PATH, OLD_PATH] {
            clear_annotation(root, key);
        }
        clear_empty_annotations(root);
        if let Some(list) = root.remove(BARE_LIST) {
            *root = list;
        }
        files.entry(path).or_default().push((index, resource));
    }
    let mut printed = BTreeMap::new();
    for (path, mut resources) in files {
        // Resources without an index come last.
        let mut next = resources.iter().filter_map(|(index, _)| *index).max().unwrap_or(0).max(0);
        for (index, _) in &mut resources {
            if index.is_none() {
                *index = Some(next);
                next += 1;
            }
        }
        resources.sort_by_key(|(index, _)| *index);
        let text = match &*resources {
            [(_, only)] if path.rsplit_once('.').is_some_and(|(_, ending)| ending == "json") => {
                yaml::print_json(&only.root).map_err(|error| format!("{path}: {error}"))?
            }
            _ => yaml::print(resources.iter().map(|(_, resource)| resource)),
        };
        printed.insert(path, text);
    }
    Ok(printed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(files: &[(&str, &str)]) -> Package {
        let mut package = Package::new();
        for (path, text) in files {
            package.insert(path, *text).unwrap();
        }
        package
    }

    #[test]
    fn krmignore_excludes_files_and_folders() {
        for (ignore, hidden) in [
            ("*.skip.yaml", &["a.skip.yaml", "x/b.skip.yaml"][..]),
            ("x", &["x/b.skip.yaml", "x/c.yaml", "x/y/d.yaml"]),
            ("x/", &["x/b.skip.yaml", "x/c.yaml", "x/y/d.yaml"]),
            ("c.yaml/", &[]),
            ("x/*\n!x/c.yaml", &["x/b.skip.yaml", "x/y/d.yaml"]),
            ("/c.yaml", &[]),
            (r"\c.yaml", &[]),
            (r"\c.yam?", &["x/c.yaml"]),
            ("# a comment\n\n  y  ", &["x/y/d.yaml"]),
        ] {
            let names = ["a.skip.yaml", "x/b.skip.yaml", "x/c.yaml", "x/y/d.yaml"];
            let mut package = package(&names.map(|name| (name, "")));
            package.insert(".krmignore", ignore).unwrap();
            let seen: Vec<&str> = own_files(&package, "", &package.package_folders())
                .into_iter()
                .map(|(path, _)| path)
                .collect();
            let expected: Vec<&str> = names.into_iter().filter(|name| !hidden.contains(name)).collect();
            assert_eq!(seen, expected, "{ignore:?}");
        }
    }

    #[test]
    fn resources_of_subpackages_are_excluded() {
        let package = package(&[
            ("Kptfile", ""),
            ("a.yaml", ""),
            ("sub/Kptfile", ""),
            ("sub/b.yaml", ""),
            ("t.md", ""),
        ]);
        let paths = |folder| {
            own_files(&package, folder, &package.package_folders())
                .into_iter()
                .map(|(path, _)| path)
                .collect::<Vec<_>>()
        };
        assert_eq!(paths(""), ["Kptfile", "a.yaml"]);
        assert_eq!(paths("sub"), ["sub/Kptfile", "sub/b.yaml"]);
    }

    #[test]
    fn reading_and_writing_preserves_files() {
        let text = "kind: A\nmetadata:\n  name: a\nlist:\n  - 1\n---\nkind: B\nmetadata:\n  name: b\n";
        let resources = read(&package(&[("a.yaml", text)]), "", &BTreeSet::new()).unwrap();
        assert_eq!(path(&resources[1].root), "a.yaml");
        assert_eq!(index(&resources[1].root), "1");
        assert_eq!(write(resources).unwrap(), BTreeMap::from([("a.yaml".into(), text.into())]));
    }
}
