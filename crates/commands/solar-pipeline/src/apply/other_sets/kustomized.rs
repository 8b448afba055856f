//! The objects that the kustomizations of other sets give at HEAD.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use serde_json::Value;
use solar_build::Kustomization;

use super::{OtherSets, Since, Standing};
use crate::apply::manifest;
use crate::fields::{self, MANAGER};
use crate::record::Key;
use crate::stamp::Stamp;

/// An object in the output of a kustomization.
pub(super) struct Built {
    /// The file that first defines it, from the top of the checkout.
    pub file: PathBuf,
    /// Its [normalized](manifest::normalize) manifest.
    pub manifest: Value,
    /// The folder of the kustomization.
    pub folder: PathBuf,
    /// Whether the kustomization has changed since the set's last commit.
    pub is_pending: bool,
}

impl Built {
    /// Returns whether this is the manifest that the set has applied.
    pub fn is_stamped(&self, stamp: &Stamp) -> bool {
        manifest::hash(&self.manifest) == stamp.manifest
    }

    /// Returns the manifest with the labels that other clients have given the `stored` object.
    pub fn after(&self, stored: &Value) -> Value {
        let mut next = self.manifest.clone();
        for (key, value) in stored["metadata"]["labels"].as_object().into_iter().flatten() {
            let owners = fields::owners(stored, &["metadata", "labels", key].map(str::to_owned));
            if !owners.is_empty() && !owners.contains(&MANAGER) && next["metadata"]["labels"][key].is_null() {
                next["metadata"]["labels"][key] = value.clone();
            }
        }
        next
    }

    /// Returns whether the set applies this manifest as it is. If not, a script may change the output first.
    pub fn is_next(&self, stamp: &Stamp) -> bool {
        self.is_pending || self.is_stamped(stamp)
    }
}

pub(super) type Output = BTreeMap<Key, Built>;

/// Returns the objects that exactly one of the kustomizations gives. `changed` are the files that a set has yet to apply.
fn output(all: Vec<Kustomization>, namespace: &str, changed: &[String]) -> Output {
    let (mut found, mut twins) = (Output::new(), BTreeSet::new());
    for Kustomization { folder, inputs, objects } in all {
        let is_pending = changed.iter().any(|it| inputs.contains(Path::new(it)));
        for (file, mut manifest) in objects {
            let Ok(key) = manifest::normalize(&mut manifest, namespace) else { continue };
            if found
                .insert(key.clone(), Built { file, manifest, folder: folder.clone(), is_pending })
                .is_some()
            {
                twins.insert(key);
            }
        }
    }
    found.retain(|key, _| !twins.contains(key));
    found
}

impl OtherSets<'_> {
    /// Returns the folders of HEAD that have a kustomization, within a set's `paths`. Returns `None` if the set reads a pipe, or files
    /// that the checkout lacks.
    async fn kustomizations_in(&self, paths: &BTreeSet<String>) -> Result<Option<BTreeSet<PathBuf>>, String> {
        let (top, mut folders) = (&self.checkout.top, BTreeSet::new());
        for path in paths.iter().map(|it| it.trim_end_matches("/**")) {
            if Path::new(path).is_absolute() || !top.join(path).exists() {
                return Ok(None);
            }
            let files = self.checkout.files_in(path).await?;
            if files.is_empty() {
                return Ok(None);
            }
            folders.extend(
                files
                    .iter()
                    .filter_map(|it| solar_build::kustomized_folder(Path::new(it)))
                    .map(Path::to_owned),
            );
        }
        Ok(Some(folders).filter(|_| !paths.is_empty()))
    }

    /// Returns the kustomizations in a set's `paths`. If those are unknown, it returns every kustomization that this run does not read.
    async fn search(&self, paths: &BTreeSet<String>) -> Result<BTreeSet<PathBuf>, String> {
        if let Some(folders) = self.kustomizations_in(paths).await? {
            return Ok(folders);
        }
        let all = self.kustomizations_in(&[".".to_owned()].into()).await?.unwrap_or_default();
        let read =
            self.job.origin.read.files.iter().filter_map(|it| it.strip_prefix(&self.checkout.top).ok());
        Ok(&all - &read.filter_map(solar_build::kustomized_folder).map(Path::to_owned).collect())
    }

    /// Notes the kustomization that `stamp` names, if the checkout has it.
    pub(super) fn note_kustomization(&mut self, stamp: &Stamp) {
        let parts = stamp.kustomization.iter().flat_map(|it| Path::new(it).components());
        let folder: PathBuf = parts.filter(|it| matches!(it, Component::Normal(_))).collect();
        if stamp.kustomization.is_some() && solar_build::has_kustomization(&self.checkout.top.join(&folder)) {
            let is_new = self.kustomizations.entry(stamp.set.clone()).or_default().insert(folder);
            self.outputs.retain(|set, _| !is_new || *set != stamp.set);
        }
    }

    /// Builds the kustomizations of `set`. If its stamps name none, it searches the checkout.
    pub(super) async fn built(&mut self, set: &str) -> Result<Rc<Output>, String> {
        if let Some(known) = self.outputs.get(set) {
            return Ok(known.clone());
        }
        let (base, paths) = match self.standing(set).await? {
            Standing::At(commit, paths) => (Some(commit), paths),
            Standing::Elsewhere => return Ok(Rc::default()),
            Standing::Unknown(_) => (self.own_commit.map(str::to_owned), BTreeSet::new()),
        };
        let changed = match base {
            Some(base) => self.since(&base).await?,
            None => Since::Unknown,
        };
        let folders = match self.kustomizations.get(set) {
            Some(folders) => folders.clone(),
            None => self.search(&paths).await?,
        };
        let all = solar_build::kustomizations(&self.checkout.top, &folders, self.job.cancel)?;
        let changed = if let Since::Files(files) = &changed { &files[..] } else { &[] };
        let output = Rc::new(output(all, set.split('/').next().unwrap_or_default(), changed));
        self.outputs.insert(set.to_owned(), output.clone());
        Ok(output)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_object_of_two_kustomizations_is_unknown() {
        let kustomization = |folder: &str, names: &[&str]| {
            let target =
                |name| json!({ "apiVersion": "a/v1", "kind": "Target", "metadata": { "name": name } });
            let objects = names.iter().map(|it| (PathBuf::new(), target(it))).collect();
            Kustomization { folder: folder.into(), inputs: [folder.into()].into(), objects }
        };
        let all = vec![kustomization("test", &["lab", "both"]), kustomization("live", &["both", "shop"])];
        let found = output(all, "fleet", &["live".to_owned()]);
        let found: Vec<_> = found.iter().map(|(key, it)| format!("{key} {}", it.is_pending)).collect();
        assert_eq!(found, ["Target fleet/lab false", "Target fleet/shop true"]);
    }
}
