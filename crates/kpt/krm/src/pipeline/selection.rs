//! Selects resources for functions.

use crate::kptfile::{Function, Selector};
use crate::resource::{annotation, clear_annotation, text};
use crate::yaml::{Document, Node};

/// An annotation that identifies selected resources in the output of a function.
pub(super) const SELECTION_ID: &str = "internal.config.kubernetes.io/kpt-resource-id";

/// Returns whether a resource matches a selector.
fn selects(selector: &Selector, resource: &Node) -> bool {
    let fields = [
        (&selector.api_version, &["apiVersion"][..]),
        (&selector.kind, &["kind"]),
        (&selector.name, &["metadata", "name"]),
        (&selector.namespace, &["metadata", "namespace"]),
    ];
    let maps = [("labels", &selector.labels), ("annotations", &selector.annotations)];
    fields.into_iter().all(|(wanted, keys)| wanted.is_empty() || *wanted == text(resource, keys))
        && maps.into_iter().all(|(field, wanted)| {
            wanted.iter().all(|(key, value)| {
                resource
                    .at(&["metadata", field, key])
                    .is_some_and(|found| found.text().unwrap_or_default() == value)
            })
        })
}

/// Returns the positions of the selected resources. As in kpt, a resource is repeated for each matching selector.
pub(super) fn select(resources: &[Document], function: &Function) -> Vec<usize> {
    let is_excluded = |resource| {
        function
            .exclude
            .iter()
            .any(|selector| *selector != Selector::default() && selects(selector, resource))
    };
    (resources.iter().enumerate())
        .filter(|(_, document)| !is_excluded(&document.root))
        .flat_map(|(at, document)| {
            let count = match &*function.selectors {
                [] => 1,
                selectors => selectors.iter().filter(|selector| selects(selector, &document.root)).count(),
            };
            std::iter::repeat_n(at, count)
        })
        .collect()
}

/// Combines the output of a function with the resources that were not selected.
pub(super) fn merge(rest: Vec<Option<Document>>, output: Vec<Document>) -> Vec<Document> {
    let mut returned: Vec<Option<Document>> = rest.iter().map(|_| None).collect();
    let mut new = Vec::new();
    for document in output {
        match annotation(&document.root, SELECTION_ID) {
            None | Some("") => new.push(document),
            Some(id) => {
                if let Some(place) = id.parse::<usize>().ok().and_then(|id| returned.get_mut(id)) {
                    place.get_or_insert(document);
                }
            }
        }
    }
    let mut merged: Vec<Document> =
        rest.into_iter().zip(returned).filter_map(|(kept, returned)| kept.or(returned)).chain(new).collect();
    for document in &mut merged {
        clear_annotation(&mut document.root, SELECTION_ID);
    }
    merged
}
