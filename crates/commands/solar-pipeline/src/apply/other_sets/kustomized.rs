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
        stamp.generated_in.is_none() && (self.is_pending || self.is_stamped(stamp))
    }
}

pub(super) type Output = BTreeMap<Key, Built>;

/// Returns the objects that exactly one of the kustomizations gives. `changed` is what a set has yet to apply.
fn output(all: Vec<Kustomization>, namespace: &str, changed: &Since) -> Output {
    let (mut found, mut twins) = (Output::new(), BTreeSet::new());
    for Kustomization { folder, inputs, objects } in all {
        let is_pending = matches!(changed, Since::Files(_)) && changed.may_touch(&inputs);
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
    /// Notes the kustomization that `stamp` names, if the checkout has it.
    pub(super) fn note_kustomization(&mut self, stamp: &Stamp) {
        let parts = stamp.kustomization.iter().flat_map(|it| Path::new(it).components());
        let folder: PathBuf = parts.filter(|it| matches!(it, Component::Normal(_))).collect();
        if stamp.kustomization.is_some() && solar_build::has_kustomization(&self.checkout.top.join(&folder)) {
            let is_new = self.kustomizations.entry(stamp.set.clone()).or_default().insert(folder);
            self.outputs.retain(|set, _| !is_new || *set != stamp.set);
        }
    }

    /// Builds the kustomizations that the stamps of `set` name.
    pub(super) async fn built(&mut self, set: &str) -> Result<Rc<Output>, String> {
        if let Some(known) = self.outputs.get(set) {
            return Ok(known.clone());
        }
        let Some(folders) = self.kustomizations.get(set).cloned() else { return Ok(Rc::default()) };
        let changed = match self.standing(set).await? {
            Standing::At(commit) => self.since(&commit).await?,
            Standing::Elsewhere => return Ok(Rc::default()),
            Standing::Unknown(_) => self.recent().await?,
        };
        let mut all = Vec::new();
        for built in solar_build::kustomizations(&self.checkout.top, &folders, self.job.cancel)? {
            match built {
                Ok(built) => all.push(built),
                Err(why) => drop(self.faults.insert(set.to_owned(), why)),
            }
        }
        let output = Rc::new(output(all, set.split('/').next().unwrap_or_default(), &changed));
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
        let found = output(all, "fleet", &Since::Files(["live".to_owned()].into()));
        let found: Vec<_> = found.iter().map(|(key, it)| format!("{key} {}", it.is_pending)).collect();
        assert_eq!(found, ["Target fleet/lab false", "Target fleet/shop true"]);
    }
}
