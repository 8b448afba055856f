//! Adds a resource, or replaces an existing one.

use super::resource_index::ResourceIndex;
use super::{FunctionLog, ResourceList, group_version};
use crate::resource::{INDEX, OLD_INDEX, OLD_PATH, PATH, annotation, string_map, text};
use crate::yaml::{Node, Style};

const TARGET: &str = "config.kubernetes.io/target-path";
/// Annotations of function configurations in the package.
const FUNCTION: [&str; 2] = ["config.kubernetes.io/function", "config.k8s.io/function"];

fn is_same(wanted: &Node, other: &Node) -> bool {
    let group = |node| group_version(text(node, &["apiVersion"])).0;
    let target = annotation(wanted, TARGET).unwrap_or_default();
    group(wanted) == group(other)
        && [&["kind"][..], &["metadata", "name"], &["metadata", "namespace"]]
            .into_iter()
            .all(|keys| text(wanted, keys) == text(other, keys))
        && (target.is_empty() || Some(target) == annotation(other, PATH))
}

/// Replaces the annotations of `resource` by `annotations`, sorted by key.
fn set_annotations(resource: &mut Node, mut annotations: Vec<(String, String)>) {
    annotations.sort();
    let metadata = resource.mapping_at("metadata");
    metadata.remove("annotations");
    if annotations.is_empty() {
        return;
    }
    let mut node = Node::mapping();
    for (key, value) in annotations {
        let style = if value.contains('\n') { Style::Literal } else { Style::Plain };
        node.set(&key, Node { style, ..Node::string(value) });
    }
    metadata.set("annotations", node);
}

fn upsert(items: &mut Vec<Node>, index: &mut ResourceIndex, resource: &Node) {
    let mut own = string_map(resource.at(&["metadata", "annotations"]));
    own.retain(|key, _| {
        ![TARGET, PATH, INDEX, OLD_PATH, OLD_INDEX].contains(&&**key) && !FUNCTION.contains(&&**key)
    });
    let is_function =
        |item: &Node| FUNCTION.iter().any(|key| annotation(item, key).is_some_and(|value| !value.is_empty()));
    let mut found = false;
    let wanted =
        [&["kind"][..], &["metadata", "name"], &["metadata", "namespace"]].map(|keys| text(resource, keys));
    for at in index.candidates(wanted).unwrap_or_default() {
        let item = &mut items[at];
        if is_function(item) || !is_same(resource, item) {
            continue;
        }
        let place =
            [PATH, INDEX].map(|key| (key.to_owned(), annotation(item, key).unwrap_or_default().to_owned()));
        *item = resource.clone();
        set_annotations(item, own.clone().into_iter().chain(place).collect());
        found = true;
    }
    if !found {
        let mut new = resource.clone();
        let target = annotation(resource, TARGET).filter(|target| !target.is_empty());
        let place = target.map(|target| (PATH.to_owned(), target.to_owned()));
        set_annotations(&mut new, own.into_iter().chain(place).collect());
        index.add(items.len(), &new);
        items.push(new);
    }
}

pub(super) fn run(list: &mut ResourceList) -> FunctionLog {
    let Some(config) = &list.config else {
        return Err("failed to upsert resource: there is no functionConfig".into());
    };
    let mut index = ResourceIndex::of(&list.items);
    if text(config, &["kind"]) == "List" {
        for resource in config.get("items").map(Node::items).unwrap_or_default() {
            upsert(&mut list.items, &mut index, resource);
        }
    } else {
        upsert(&mut list.items, &mut index, config);
    }
    Ok(String::new())
}
