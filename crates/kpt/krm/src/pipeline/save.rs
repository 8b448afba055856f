//! Writes resources to the files of a package.

use std::collections::BTreeSet;

use crate::Package;
use crate::resource::{self, annotation, set_annotation, text};
use crate::yaml::{Document, Node};

/// Writes the resources and removes the files of `removable` that contain none any more.
///
/// `input_files` are the files that the resources came from. Other files of the package are never overwritten.
pub(super) fn save(
    package: &mut Package,
    mut resources: Vec<Document>,
    input_files: &BTreeSet<String>,
    removable: &BTreeSet<String>,
    attribution: bool,
) -> Result<(), String> {
    for document in resources.iter_mut().filter(|_| attribution) {
        attribute(&mut document.root);
    }
    let files = resource::write(resources)?;
    let taken = files.keys().find(|path| {
        package.is_folder(path)
            || path.match_indices('/').any(|(end, _)| {
                let folder = &path[..end];
                files.contains_key(folder) || (package.contains(folder) && !removable.contains(folder))
            })
    });
    if let Some(path) = taken {
        return Err(format!("`{path}` would be both a file and a folder"));
    }
    let loses_content = |path: &str, new: &str| {
        package.get(path).is_some_and(|old| !old.trim_ascii().is_empty() && old != new.as_bytes())
    };
    if let Some((path, _)) =
        files.iter().find(|(path, new)| !input_files.contains(*path) && loses_content(path, new))
    {
        return Err(format!(
            "a resource would overwrite `{path}`, which is ignored or has no resources. Give the resource another path"
        ));
    }
    for path in removable.iter().filter(|path| !files.contains_key(*path)) {
        package.remove(path);
    }
    for (path, text) in files {
        package.put(path, text);
    }
    Ok(())
}

/// Adds kpt's usage annotation to resources of Google's Config Connector.
fn attribute(resource: &mut Node) {
    const ATTRIBUTION: &str = "cnrm.cloud.google.com/blueprint";
    let has_metadata = resource.get("metadata").is_some_and(|metadata| !metadata.content.is_empty());
    if !has_metadata || !text(resource, &["apiVersion"]).contains(".cnrm.") {
        return;
    }
    let current = annotation(resource, ATTRIBUTION).unwrap_or_default();
    let parts = current.split(',').map(|part| {
        if !part.contains("krm") {
            return part.to_owned();
        }
        let tools = ["pkg", "fn", "live"].into_iter().filter(|tool| *tool == "fn" || part.contains(tool));
        ["krm"].into_iter().chain(tools).collect::<Vec<_>>().join("-")
    });
    let new = match current {
        "" => "krm-fn".to_owned(),
        _ if !current.contains("krm-") => format!("{current},krm-fn"),
        _ => parts.collect::<Vec<_>>().join(","),
    };
    set_annotation(resource, ATTRIBUTION, &new);
}
