//! The resources of a package that belong on a cluster.

use std::collections::BTreeSet;

use crate::package::{KPTFILE, clean_path, join};
use crate::resource::{self, annotation, clear_annotation, clear_empty_annotations, text};
use crate::yaml::{Kind, Node};
use crate::{Invalid, Kptfile, Package, yaml};

const LOCAL_CONFIG: &str = "config.kubernetes.io/local-config";

/// Returns the resources of a package and its subpackages as JSON, each with the path of its file.
///
/// Like `kpt live apply`, it leaves out Kptfiles, the inventory, local config, and the files that configure functions.
pub fn applied_resources(package: &Package) -> Result<Vec<(String, String)>, Invalid> {
    let folders = package.package_folders();
    let mut resources = Vec::new();
    for folder in [""].into_iter().chain(folders.iter().copied().filter(|folder| !folder.is_empty())) {
        let kptfile = package.text(&join(folder, KPTFILE)).map(Kptfile::parse).transpose()?;
        let configs =
            kptfile.iter().flat_map(Kptfile::config_files).filter_map(|(_, path)| clean_path(path).ok());
        let configs: BTreeSet<_> = configs.collect();
        let documents = resource::read(package, folder, &folders)?.into_iter();
        for (path, mut root) in documents.flat_map(|document| items(document.root)) {
            let is_local =
                annotation(&root, LOCAL_CONFIG).map_or(configs.contains(&path), |value| value != "false");
            let is_kpts = text(&root, &["apiVersion"]).starts_with("kpt.dev/")
                && ["Kptfile", "ResourceGroup"].contains(&text(&root, &["kind"]));
            if is_local || is_kpts {
                continue;
            }
            let path = join(folder, &path);
            let is_incomplete = [&["apiVersion"][..], &["kind"], &["metadata", "name"]]
                .iter()
                .any(|keys| text(&root, keys).is_empty());
            let is_named_so = path.rsplit('/').next().is_some_and(|file| file.starts_with("kustomization."));
            if is_incomplete && is_named_so
                || text(&root, &["apiVersion"]).starts_with("kustomize.config.k8s.io/")
            {
                return Err(format!(
                    "{path}: a package does not run kustomize, so clusters would get other objects than it builds; deliver this \
                     folder with `solar-controller build` instead"
                )
                .into());
            }
            if is_incomplete {
                return Err(format!("{path}: a resource needs apiVersion, kind and metadata.name; list other files in .krmignore").into());
            }
            for key in [
                resource::PATH,
                resource::INDEX,
                resource::PACKAGE,
                resource::SEQUENCE_INDENT,
                resource::OLD_PATH,
                resource::OLD_INDEX,
            ] {
                clear_annotation(&mut root, key);
            }
            clear_empty_annotations(&mut root);
            make_keys_text(&mut root);
            let json = yaml::print_json(&root).map_err(|error| format!("{path}: {error}"))?;
            resources.push((path, json));
        }
    }
    Ok(resources)
}

/// Returns a resource, or the items of a List, with the path of the file.
fn items(root: Node) -> Vec<(String, Node)> {
    let path = resource::path(&root).to_owned();
    let is_list =
        text(&root, &["kind"]) == "List" && annotation(&root, LOCAL_CONFIG).is_none_or(|it| it == "false");
    let items = root.get("items").filter(|_| is_list).map(|items| items.content.clone());
    items.unwrap_or_else(|| vec![root]).into_iter().map(|item| (path.clone(), item)).collect()
}

/// kubectl accepts keys such as `80`, which JSON does not have.
fn make_keys_text(node: &mut Node) {
    let has_keys = node.kind == Kind::Mapping;
    for (at, inner) in node.content.iter_mut().enumerate() {
        if has_keys && at % 2 == 0 && ["!!int", "!!float", "!!bool"].contains(&&*inner.tag) {
            inner.tag = "!!str".into();
        }
        make_keys_text(inner);
    }
}
