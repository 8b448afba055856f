//! Finds cycles in `spec.dependsOn`. Flux would wait forever for such Releases.

use std::collections::BTreeMap;

use solar_api::Dependency;

use super::releases::BoundRelease;
use crate::naming::object::ObjectName;

/// An accepted release.
struct Node<'a> {
    release: &'a ObjectName,
    unique_name: &'a str,
    depends_on: &'a [Dependency],
}

/// Returns cycles among `accepted` that have no Release in common. Without their Releases, no cycle is left.
pub(crate) fn cycles(accepted: &[BoundRelease]) -> Vec<Vec<ObjectName>> {
    let nodes = accepted.iter().map(|bound| Node {
        release: &bound.release.meta.name,
        unique_name: bound.unique_name(),
        depends_on: &bound.release.content.settings().depends_on,
    });
    all_cycles(nodes.filter(|node| !node.depends_on.is_empty()).collect())
}

fn all_cycles(mut nodes: Vec<Node<'_>>) -> Vec<Vec<ObjectName>> {
    let mut cycles = Vec::new();
    while let Some(found) = cycle(&nodes) {
        nodes.retain(|node| !found.contains(node.release));
        cycles.push(found);
    }
    cycles
}

/// Returns the Releases of a cycle, each of which depends on the next.
fn cycle(nodes: &[Node<'_>]) -> Option<Vec<ObjectName>> {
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
    fn every_cycle_is_found() {
        // Each word is a release, followed by its dependencies.
        for (graph, expected) in [
            ("a b", ""),
            ("abc bd cd d", ""),
            ("ab cxy b", ""),
            ("aa", "a"),
            ("ab bc cdb d", "bc"),
            ("a ba cd de ec", "cde"),
            ("ab ba cd dc e", "abcd"),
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
            let found: String = all_cycles(nodes).iter().flatten().map(|it| &*it.name).collect();
            assert_eq!(found, expected, "{graph}");
        }
    }
}
