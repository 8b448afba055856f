//! Finds the applications whose files also serve a cluster that is not among the input.
//!
//! The sign of such a cluster is a Kustomization of Flux in a file that no given cluster reads.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::Value;
use solar_input::documents;

use crate::application::{Application, Kind};
use crate::checkout::Checkouts;
use crate::family::ancestors;
use crate::input::KUSTOMIZE;
use crate::json::{group, is_set, text};
use crate::provenance::declaring_files;
use crate::scan::{Reader, has_extension};
use crate::{Disk, Options};

/// Returns, by the index of each such application, the file with the other cluster's Kustomization.
pub(crate) fn readers(
    all: &[Application<'_>],
    shared: &BTreeMap<PathBuf, PathBuf>,
    options: &Options,
) -> BTreeMap<usize, String> {
    let own = |at: usize| declaring_files(all, at).into_iter().find_map(|it| shared.get(it));
    let reader = |at: usize| own(at).or_else(|| ancestors(all, at).into_iter().find_map(own));
    (0..all.len()).filter_map(|at| Some((at, options.show(reader(at)?)))).collect()
}

/// Returns the files that the Kustomizations of other clusters read, each with the file of such a Kustomization.
pub(crate) fn shared_files(
    all: &[Application<'_>],
    checkouts: &Checkouts<'_>,
    options: &Options,
) -> BTreeMap<PathBuf, PathBuf> {
    if !all.iter().any(|it| it.kind == Kind::Kustomization && !it.children.is_empty()) {
        return BTreeMap::new();
    }
    let scans = all.iter().filter_map(|it| it.scan.as_ref());
    let read: BTreeSet<_> = scans.flat_map(|it| it.declared.values().flatten()).collect();
    // No cluster reads the file of a root that was applied by hand.
    let is_root = |manifest: &Value| {
        all.iter().any(|it| {
            it.parents.iter().all(|it| all[*it].kind != Kind::Kustomization)
                && manifest["metadata"]["name"] == it.object.name
                && manifest["spec"]["path"] == it.object.spec["path"]
        })
    };
    let mut found = BTreeMap::new();
    for root in options.repositories.iter().map(|it| &it.folder).collect::<BTreeSet<_>>() {
        for (file, manifest) in kustomizations(checkouts.disk, root) {
            if read.contains(&file) || is_root(&manifest) {
                continue;
            }
            let Ok(folder) = checkouts.folder(root, text(&manifest["spec"]["path"])) else { continue };
            let scan = checkouts.scan(root, &folder, Reader::Flux, &[]);
            for shared in scan.declared.values().flatten() {
                found.entry(shared.clone()).or_insert_with(|| file.clone());
            }
        }
    }
    found
}

/// Returns the manifests of Flux's Kustomizations below `folder`, each with its file.
fn kustomizations(disk: &dyn Disk, folder: &Path) -> Vec<(PathBuf, Value)> {
    let is_wanted =
        |it: &Value| group(it) == KUSTOMIZE && it["kind"] == "Kustomization" && is_set(&it["spec"]["path"]);
    let mut found = Vec::new();
    for (name, is_folder) in disk.list(folder).unwrap_or_default() {
        let path = folder.join(&name);
        if is_folder && !name.starts_with('.') {
            found.extend(kustomizations(disk, &path));
        } else if has_extension(&name, &["yaml", "yml"])
            && let Some(content) = disk.text(&path).filter(|it| it.contains(KUSTOMIZE))
        {
            let manifests = documents(&content).unwrap_or_default();
            found.extend(manifests.into_iter().filter(is_wanted).map(|it| (path.clone(), it)));
        }
    }
    found
}
