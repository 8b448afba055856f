//! Merges Kptfiles. The local version keeps its name, comments and order of fields.

use super::lists::Lists;
use super::merge::Merge;
use super::upgrader::same_meaning;
use crate::kptfile;
use crate::yaml::{Document, Node, SequenceIndent, print};

/// Fields that are merged.
const MERGED: [&[&str]; 6] = [
    &["metadata", "annotations"],
    &["metadata", "labels"],
    &["info"],
    &["pipeline"],
    &["inventory"],
    &["status"],
];
/// Fields that describe the origin of a package.
const SOURCE: [&str; 2] = ["upstream", "upstreamLock"];
/// The order of fields in a new Kptfile.
const ORDER: [&str; 9] =
    ["apiVersion", "kind", "metadata", "upstream", "upstreamLock", "info", "pipeline", "inventory", "status"];
/// Prefix of temporary names for functions.
const TEMPORARY: &str = "\0";

/// Merges the changes of upstream into the local Kptfile. Also returns the fields with conflicts.
///
/// If `with_source` is set, the origin is taken from upstream. Only the root Kptfile keeps its format.
pub(super) fn merge(
    local: Option<&str>,
    original: Option<&str>,
    updated: Option<&str>,
    is_root: bool,
    with_source: bool,
) -> Result<(String, Vec<String>), String> {
    let mut document = read(local)?;
    let (mut original, mut updated) = (read(original)?.root, read(updated)?.root);
    let versions = [&mut document.root, &mut original, &mut updated];
    if versions.iter().all(|version| functions_are_distinct(version)) {
        versions.into_iter().for_each(name_functions);
    }

    let conditions_differ = |other| !same_conditions(&document.root, other);
    let has_own_conditions = conditions_differ(&original) && conditions_differ(&updated);

    let mut merge = Merge::new(Lists::ByName);
    for path in MERGED {
        let (name, holder) = path.split_last().unwrap_or((&"", &[]));
        let local = document.root.at(path).cloned();
        merge.start_at(path);
        let value = merge.merge(local, original.at(path), updated.at(path))?;
        if value.is_some() || document.root.at(holder).is_some() {
            let holder = holder.iter().fold(&mut document.root, |node, key| node.mapping_at(key));
            put(holder, name, value);
        }
    }
    for name in SOURCE.into_iter().filter(|_| with_source) {
        if let Some(source) = updated.get(name) {
            put(&mut document.root, name, Some(source.clone()));
        }
    }
    for function in functions_mut(&mut document.root) {
        if function.get("name").is_some_and(|name| name.value.starts_with(TEMPORARY)) {
            function.remove("name");
        }
    }
    kptfile::set_types(&mut document.root);
    kptfile::remove_empty(&mut document.root);
    if !is_root {
        kptfile::set_style(&mut document.root);
        document.sequence_indent = SequenceIndent::Wide;
    }
    // The next render rewrites its status, so nothing is lost there.
    let is_lost = |field: &String| match &**field {
        "status.conditions" => has_own_conditions,
        field => !field.starts_with("status.renderStatus"),
    };
    let conflicts = merge.conflicts.into_iter().filter(is_lost).map(|field| field.replace(TEMPORARY, ""));
    Ok((print([&document]), conflicts.collect()))
}

/// Returns whether two Kptfiles have the same conditions, except for `Rendered`.
fn same_conditions(left: &Node, right: &Node) -> bool {
    let [left, right] = [left, right].map(|kptfile| {
        let mut kptfile = kptfile.clone();
        clear_render_status(&mut kptfile);
        kptfile.at(&["status", "conditions"]).cloned().unwrap_or_else(Node::null)
    });
    same_meaning(&left, &right)
}

/// Removes the status of the last rendering.
pub(super) fn without_render_status(text: &str) -> Result<String, String> {
    let mut document = read(Some(text))?;
    clear_render_status(&mut document.root);
    Ok(print([&document]))
}

/// Returns whether two Kptfiles are equal, except for the origin of their package.
///
/// If `ignore_rendering` is set, names and the status of the last rendering are ignored, too.
pub(super) fn is_same(left: &str, right: &str, ignore_rendering: bool) -> Result<bool, String> {
    let mut versions = [read(Some(left))?.root, read(Some(right))?.root];
    for version in &mut versions {
        for name in SOURCE {
            version.remove(name);
        }
        if ignore_rendering {
            clear_render_status(version);
            version.mapping_at("metadata").remove("name");
        }
    }
    Ok(same_meaning(&versions[0], &versions[1]))
}

/// Returns whether a package has an upstream package.
pub(super) fn has_upstream(text: &str) -> Result<bool, String> {
    Ok(read(Some(text))?.root.get("upstream").is_some_and(|upstream| !upstream.is_null()))
}

/// Returns whether `original` has an upstream package, and `local` has another repository, directory or ref.
pub(super) fn has_other_upstream(local: Option<&str>, original: Option<&str>) -> Result<bool, String> {
    let (local, original) = (read(local)?.root, read(original)?.root);
    let path = ["upstream", "git"];
    Ok(original
        .at(&path)
        .is_some_and(|original| !local.at(&path).is_some_and(|local| same_meaning(local, original))))
}

/// Parses a Kptfile. `None` gives an empty mapping.
pub(super) fn read(text: Option<&str>) -> Result<Document, String> {
    let Some(text) = text else {
        return Ok(Document { sequence_indent: SequenceIndent::Wide, ..Node::mapping().into() });
    };
    let mut document = kptfile::read(text)?;
    kptfile::set_types(&mut document.root);
    Ok(document)
}

fn clear_render_status(kptfile: &mut Node) {
    let Some(status) = kptfile.get_mut("status") else { return };
    status.remove("renderStatus");
    if let Some(conditions) = status.get_mut("conditions") {
        conditions
            .content
            .retain(|condition| condition.get("type").is_none_or(|kind| kind.value != "Rendered"));
        if conditions.content.is_empty() {
            status.remove("conditions");
        }
    }
    if status.content.is_empty() {
        kptfile.remove("status");
    }
}

/// Sets a field in the standard order, or removes it.
pub(super) fn put(mapping: &mut Node, name: &str, value: Option<Node>) {
    let Some(value) = value else {
        mapping.remove(name);
        return;
    };
    if let Some(field) = mapping.get_mut(name) {
        *field = value;
        return;
    }
    let rank = |name: &str| ORDER.iter().position(|other| *other == name).unwrap_or(ORDER.len());
    let next = mapping.pairs().position(|(key, _)| rank(&key.value) > rank(name));
    let at = next.map_or(mapping.content.len(), |pair| pair * 2);
    mapping.content.splice(at..at, [Node::string(name), value]);
}

fn function_lists(kptfile: &Node) -> impl Iterator<Item = &[Node]> {
    ["mutators", "validators"].into_iter().filter_map(|name| Some(kptfile.at(&["pipeline", name])?.items()))
}

fn functions_mut(kptfile: &mut Node) -> impl Iterator<Item = &mut Node> {
    let steps = kptfile.get_mut("pipeline").map(Node::pairs_mut).into_iter().flatten();
    steps
        .filter(|(key, _)| matches!(&*key.value, "mutators" | "validators"))
        .flat_map(|(_, list)| list.items_mut())
}

/// Returns what a function runs: its command, or its image without the tag.
fn program(function: &Node) -> &str {
    let text = |key| function.get(key).and_then(Node::text).filter(|text| !text.is_empty());
    text("exec").unwrap_or_else(|| text("image").unwrap_or_default().split(':').next().unwrap_or_default())
}

/// Returns whether no function has a name and none runs twice. Then the program identifies a function.
fn functions_are_distinct(kptfile: &Node) -> bool {
    function_lists(kptfile).all(|functions| {
        let mut seen = std::collections::HashSet::new();
        functions.iter().all(|function| {
            function.get("name").is_none_or(|name| name.value.is_empty()) && seen.insert(program(function))
        })
    })
}

fn name_functions(kptfile: &mut Node) {
    for function in functions_mut(kptfile) {
        let name = format!("{TEMPORARY}{}", program(function));
        function.set("name", Node::string(name));
    }
}
