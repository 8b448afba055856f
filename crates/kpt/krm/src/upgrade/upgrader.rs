//! Merges packages file by file and resource by resource.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::Conflict;
use super::identity::Identity;
use super::kptfile;
use super::lists::Lists;
use super::merge::Merge;
use crate::Package;
use crate::package::{KPTFILE, join};
use crate::resource::{self, INDEX, OLD_INDEX, OLD_PATH, PACKAGE, PATH};
use crate::results::ResourceRef;
use crate::yaml::{self, Document, Node};

/// Upgrades `local`.
pub(super) struct Upgrader<'p> {
    pub original: &'p Package,
    pub upstream: &'p Package,
    pub local: Package,
    pub conflicts: Vec<Conflict>,
}

impl Upgrader<'_> {
    pub fn merge_packages(&mut self) -> Result<(), String> {
        self.merge_folders(all_packages(&[&self.local, self.upstream, self.original]))
    }

    /// Merges the packages in `folders`, each without its subpackages.
    fn merge_folders(&mut self, folders: BTreeSet<String>) -> Result<(), String> {
        for folder in folders {
            let exists = |package: &Package| folder.is_empty() || package.is_folder(&folder);
            match (exists(self.original), exists(&self.local), exists(self.upstream)) {
                (false, true, true) => {
                    return Err(format!(
                        "the subpackage `{folder}` was added locally and upstream; rename one of them"
                    ));
                }
                (false, false, true) => {
                    for path in own_files(self.upstream, &folder) {
                        self.take(&path);
                    }
                }
                (true, true, false) if changes(self.original, &self.local, &folder)?.is_empty() => {
                    remove_folder(&mut self.local, &folder);
                }
                (true, true, true) if !self.was_upgraded_locally(&folder)? => self.merge_package(&folder)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns whether the user has changed the upstream version of a subpackage.
    fn was_upgraded_locally(&self, folder: &str) -> Result<bool, String> {
        if folder.is_empty() {
            return Ok(false);
        }
        let path = join(folder, KPTFILE);
        kptfile::has_other_upstream(self.local.text(&path), self.original.text(&path))
            .map_err(|error| format!("{path}: {error}"))
    }

    fn merge_package(&mut self, folder: &str) -> Result<(), String> {
        self.merge_kptfile(folder, !folder.is_empty())?;
        self.merge_resources(folder)?;

        // Other files are replaced, unless they have local changes. As in kpt, files with `.git` in their path are not
        // changed.
        let others = |package: &Package| {
            let is_other = |path: &String| !is_merged(path) && !path.contains(".git");
            own_files(package, folder).into_iter().filter(is_other).collect::<BTreeSet<_>>()
        };
        let (local, upstream) = (others(&self.local), others(self.upstream));
        let is_changed = |path: &str| self.local.get(path) != self.original.get(path);
        let changed: BTreeSet<&String> = local.iter().filter(|path| is_changed(path)).collect();
        let removed = local.iter().filter(|path| !changed.contains(path) && !upstream.contains(*path));
        let removed: Vec<&String> = removed.collect();
        let added: Vec<&String> = upstream.iter().filter(|path| !changed.contains(path)).collect();
        for path in removed {
            self.local.remove(path);
        }
        for path in added {
            self.take(path);
        }
        Ok(())
    }

    fn merge_kptfile(&mut self, folder: &str, with_source: bool) -> Result<(), String> {
        let path = join(folder, KPTFILE);
        let (local, original, upstream) =
            (self.local.text(&path), self.original.text(&path), self.upstream.text(&path));
        let (text, fields) = kptfile::merge(local, original, upstream, folder.is_empty(), with_source)
            .map_err(|error| format!("{path}: {error}"))?;
        let conflict = |field| Conflict { path: path.clone(), resource: None, field };
        self.conflicts.extend(fields.into_iter().map(conflict));
        self.local.put(path, text);
        Ok(())
    }

    fn merge_resources(&mut self, folder: &str) -> Result<(), String> {
        // The three versions of each resource, in the order of their first occurrence.
        let mut versions: Vec<[Option<Document>; 3]> = Vec::new();
        let mut positions: HashMap<Identity, usize> = HashMap::new();
        let mut input_files = BTreeSet::new();
        for (version, package) in [self.original, self.upstream, &self.local].into_iter().enumerate() {
            for document in read_resources(package, folder)? {
                if version == LOCAL {
                    input_files.insert(join(folder, resource::path(&document.root)));
                }
                let position = *positions.entry(Identity::of(&document.root)).or_insert_with(|| {
                    versions.push([None, None, None]);
                    versions.len() - 1
                });
                if let Some(first) = versions[position][version].replace(document) {
                    let path = join(folder, resource::path(&first.root));
                    let kind = resource::text(&first.root, &["kind"]);
                    let name = resource::text(&first.root, &["metadata", "name"]);
                    return Err(format!(
                        "{path}: there are two resources {kind} `{name}`; remove one of them"
                    ));
                }
            }
        }
        let mut merged = Vec::with_capacity(versions.len());
        for [original, upstream, local] in versions {
            merged.extend(self.merge_resource(folder, original, upstream, local)?);
        }
        let files = resource::write(merged)?;
        if let Some((path, error)) =
            files.iter().find_map(|(path, text)| Some((path, yaml::parse(text).err()?)))
        {
            // Upstream may have removed an anchor that is still needed.
            return Err(format!("{path}: the merged file is invalid: {error}"));
        }
        for path in input_files.iter().filter(|path| !files.contains_key(*path)) {
            self.local.remove(path);
        }
        for (path, text) in files {
            self.local.put(path, text);
        }
        Ok(())
    }

    fn merge_resource(
        &mut self,
        folder: &str,
        original: Option<Document>,
        upstream: Option<Document>,
        local: Option<Document>,
    ) -> Result<Option<Document>, String> {
        let (original, upstream, mut local) = match (original, upstream, local) {
            (Some(original), Some(upstream), Some(local)) => (Some(original), upstream, local),
            (None, Some(upstream), Some(local)) => (None, upstream, local),
            // Removed upstream. It is kept if it has local changes.
            (Some(original), None, Some(local)) => {
                return Ok((print_content(&original) != print_content(&local)).then_some(local));
            }
            (None, upstream, local) => return Ok(upstream.or(local)),
            // Removed locally.
            (Some(_), _, None) => return Ok(None),
        };
        let path = join(folder, resource::path(&local.root));
        let resource = ResourceRef {
            api_version: resource::text(&local.root, &["apiVersion"]).into(),
            kind: resource::text(&local.root, &["kind"]).into(),
            name: resource::text(&local.root, &["metadata", "name"]).into(),
            namespace: resource::text(&local.root, &["metadata", "namespace"]).into(),
        };
        let mut merge = Merge::new(Lists::of(&local.root));
        let root = std::mem::replace(&mut local.root, Node::null());
        let merged = merge
            .merge(Some(root), original.as_ref().map(|original| &original.root), Some(&upstream.root))
            .map_err(|error| format!("{path}: {error}"))?;
        let is_own =
            |field: &String| !field.starts_with("metadata.annotations.internal.config.kubernetes.io/");
        self.conflicts.extend(merge.conflicts.into_iter().filter(is_own).map(|field| Conflict {
            path: path.clone(),
            resource: Some(resource.clone()),
            field,
        }));
        Ok(merged.map(|root| Document { root, ..local }))
    }

    /// Replaces the package and its local subpackages. Subpackages with their own upstream are merged.
    pub fn replace(&mut self) -> Result<(), String> {
        let versions = [&self.local, self.upstream, self.original];
        let remote = &all_packages(&versions) - &local_packages(&versions)?;
        self.merge_folders(remote)?;
        self.merge_kptfile("", true)?;
        for folder in local_packages(&[&self.local, self.upstream])? {
            let upstream = own_files(self.upstream, &folder);
            for path in own_files(&self.local, &folder).into_iter().filter(|path| path != KPTFILE) {
                self.discard(&path);
            }
            if upstream.is_empty() {
                remove_folder(&mut self.local, &folder);
            }
            upstream.iter().filter(|path| *path != KPTFILE).for_each(|path| self.take(path));
        }
        Ok(())
    }

    /// Copies all upstream files, and removes files that upstream has removed.
    pub fn copy(&mut self) -> Result<(), String> {
        self.merge_kptfile("", true)?;
        let all = |package: &Package| -> Vec<String> {
            package
                .files()
                .map(|(path, _)| path.to_owned())
                .filter(|path| path != KPTFILE && !is_git(path))
                .collect()
        };
        let removed = |path: &String| self.original.contains(path) && !self.upstream.contains(path);
        let removed: Vec<String> = all(&self.local).into_iter().filter(removed).collect();
        for path in removed.iter().chain(&all(self.upstream)) {
            self.discard(path);
            self.take(path);
        }
        Ok(())
    }

    /// Removes a file, and reports a conflict if it has local changes that are not upstream.
    fn discard(&mut self, path: &str) {
        let local = self.local.remove(path);
        let is_changed = |package: &Package| local.as_deref() != package.get(path);
        if local.is_some() && is_changed(self.original) && is_changed(self.upstream) {
            self.conflicts.push(Conflict { path: path.into(), resource: None, field: String::new() });
        }
    }

    /// Copies a file from upstream if it exists there.
    fn take(&mut self, path: &str) {
        if let Some(content) = self.upstream.get(path) {
            self.local.put(path.to_owned(), content);
        }
    }

    pub fn refuse_local_changes(&self) -> Result<(), String> {
        let mut changed = Vec::new();
        for folder in local_packages(&[&self.local, self.original])? {
            changed.extend(changes(self.original, &self.local, &folder)?);
        }
        if changed.is_empty() {
            return Ok(());
        }
        Err(format!("these files were changed locally: {}; use another strategy", changed.join(", ")))
    }

    pub fn clear_render_status(&mut self) -> Result<(), String> {
        let text = kptfile::without_render_status(self.local.text(KPTFILE).unwrap_or_default())
            .map_err(|error| format!("{KPTFILE}: {error}"))?;
        self.local.put(KPTFILE.into(), text);
        Ok(())
    }
}

/// The index of the local version.
const LOCAL: usize = 2;

/// Returns whether a file is merged field by field.
pub(super) fn is_merged(path: &str) -> bool {
    resource::holds_resources(path) && path.rsplit_once('.').is_none_or(|(_, ending)| ending != "json")
}

fn is_git(path: &str) -> bool {
    path.split('/').any(|part| part == ".git")
}

/// Returns the files of a package, without its subpackages.
fn own_files(package: &Package, folder: &str) -> Vec<String> {
    let packages = package.package_folders();
    let start = if folder.is_empty() { 0 } else { folder.len() + 1 };
    let is_own = |path: &&str| {
        !is_git(path)
            && path[start..].match_indices('/').all(|(end, _)| !packages.contains(&path[..start + end]))
    };
    package.files_in(folder).map(|(path, _)| path).filter(is_own).map(str::to_owned).collect()
}

/// Returns the root and all subpackages.
fn all_packages(versions: &[&Package]) -> BTreeSet<String> {
    let folders = versions.iter().flat_map(|package| package.package_folders());
    folders.filter(|folder| !is_git(folder)).chain([""]).map(str::to_owned).collect()
}

/// Returns the root and all subpackages without an upstream package.
fn local_packages(versions: &[&Package]) -> Result<BTreeSet<String>, String> {
    let mut folders = BTreeSet::from([String::new()]);
    for package in versions {
        for folder in
            package.package_folders().into_iter().filter(|folder| !folder.is_empty() && !is_git(folder))
        {
            let path = join(folder, KPTFILE);
            let has_upstream = kptfile::has_upstream(package.text(&path).unwrap_or_default())
                .map_err(|error| format!("{path}: {error}"))?;
            if !has_upstream {
                folders.insert(folder.to_owned());
            }
        }
    }
    Ok(folders)
}

fn remove_folder(package: &mut Package, folder: &str) {
    let paths: Vec<String> = package.files_in(folder).map(|(path, _)| path.to_owned()).collect();
    for path in paths.iter().filter(|_| !folder.is_empty()) {
        package.remove(path);
    }
}

/// Returns the files of a package that differ in more than their format.
fn changes(original: &Package, local: &Package, folder: &str) -> Result<Vec<String>, String> {
    let paths: BTreeSet<String> =
        own_files(original, folder).into_iter().chain(own_files(local, folder)).collect();
    let mut changed = Vec::new();
    for path in paths {
        let is_same = match (original.get(&path), local.get(&path)) {
            (Some(before), Some(after)) => match (original.text(&path), local.text(&path)) {
                (Some(before), Some(after)) if path.ends_with(KPTFILE) => {
                    kptfile::is_same(before, after, folder.is_empty())
                        .map_err(|error| format!("{path}: {error}"))?
                }
                (Some(before), Some(after)) if is_merged(&path) => {
                    let format = |text| yaml::parse(text).map(|documents| yaml::print(&documents));
                    before == after
                        || matches!((format(before), format(after)), (Ok(before), Ok(after)) if before == after)
                }
                _ => before == after,
            },
            _ => false,
        };
        if !is_same {
            changed.push(path);
        }
    }
    Ok(changed)
}

/// Parses the resources that are merged.
fn read_resources(package: &Package, folder: &str) -> Result<Vec<Document>, String> {
    let mut files = Package::new();
    for (path, content) in package.files_in(folder) {
        if is_merged(path) && !path.ends_with(KPTFILE) || path.ends_with(".krmignore") {
            files.put(path.to_owned(), content);
        }
    }
    resource::read(&files, folder, &package.package_folders())
}

/// Formats a resource without the annotations for its file.
fn print_content(document: &Document) -> String {
    let mut document = document.clone();
    for key in [PATH, OLD_PATH, INDEX, OLD_INDEX, PACKAGE, "cnrm.cloud.google.com/blueprint"] {
        resource::clear_annotation(&mut document.root, key);
    }
    yaml::print([&document])
}

/// Returns whether two values are equal, except for formatting, comments and the order of keys.
pub(super) fn same_meaning(left: &Node, right: &Node) -> bool {
    if left.kind != right.kind || left.content.len() != right.content.len() {
        return false;
    }
    if left.is_mapping() {
        let fields: BTreeMap<&str, &Node> = right.pairs().map(|(key, value)| (&*key.value, value)).collect();
        return left
            .pairs()
            .all(|(key, value)| fields.get(&*key.value).is_some_and(|other| same_meaning(value, other)));
    }
    left.value == right.value
        && left.items().iter().zip(right.items()).all(|(left, right)| same_meaning(left, right))
}
