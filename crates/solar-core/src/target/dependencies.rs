//! Checks `spec.dependsOn` of the releases that a Target accepts. Flux would wait forever for a missing dependency or a cycle.

use std::collections::{BTreeMap, BTreeSet};

use solar_api::Dependency;

use crate::object::ObjectName;

/// An accepted release.
pub(super) struct Node<'a> {
    pub(super) release: &'a ObjectName,
    pub(super) unique_name: &'a str,
    pub(super) depends_on: &'a [Dependency],
}

/// Returns a sentence for each dependency that is not among `nodes`.
pub(super) fn missing(nodes: &[Node<'_>]) -> Vec<String> {
    let names: BTreeSet<&str> = nodes.iter().map(|node| node.unique_name).collect();
    let edges = nodes.iter().flat_map(|node| node.depends_on.iter().map(|it| (node.release, &*it.name)));
    let sentences = edges.filter(|(_, name)| !names.contains(name)).map(|(release, name)| {
        format!(
            "Release {release} depends on {name}, but the Target has no Release with this unique name: bind one, or \
             correct spec.dependsOn"
        )
    });
    sentences.collect()
}

/// Returns the Releases of a cycle, each of which depends on the next.
pub(super) fn cycle(nodes: &[Node<'_>]) -> Option<Vec<ObjectName>> {
    let dependents = nodes.iter().filter(|node| !node.depends_on.is_empty());
    let mut unvisited: BTreeMap<&str, &Node<'_>> = dependents.map(|node| (node.unique_name, node)).collect();
    while let Some((_, start)) = unvisited.pop_first() {
        let mut path = vec![(start, start.depends_on.iter())];
        while let Some((_, edges)) = path.last_mut() {
            let Some(Dependency { name }) = edges.next() else {
                path.pop();
                continue;
            };
            if let Some(at) = path.iter().position(|(node, _)| node.unique_name == name) {
                return Some(path[at..].iter().map(|(node, _)| node.release.clone()).collect());
            }
            path.extend(unvisited.remove(&**name).map(|node| (node, node.depends_on.iter())));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_dependencies_and_cycles_are_found() {
        // Each word is a release, followed by its dependencies.
        for (graph, lacking, expected) in [
            ("a b", 0, ""),
            ("abc bd cd d", 0, ""),
            ("ab cxy b", 2, ""),
            ("aa", 0, "a"),
            ("ab bc cdb d", 0, "bc"),
            ("a ba cd de ec", 0, "cde"),
        ] {
            let dependency = |name: char| Dependency { name: name.into() };
            let parts: Vec<(&str, ObjectName, Vec<Dependency>)> = (graph.split(' ').map(|it| it.split_at(1)))
                .map(|(name, rest)| {
                    (name, ObjectName::new("fleet", name), rest.chars().map(dependency).collect())
                })
                .collect();
            let nodes: Vec<_> = parts
                .iter()
                .map(|(unique_name, release, depends_on)| Node { release, unique_name, depends_on })
                .collect();
            let found: String = cycle(&nodes).iter().flatten().map(|it| &*it.name).collect();
            assert_eq!((missing(&nodes).len(), &*found), (lacking, expected), "{graph}");
        }
    }
}
