//! The objects that another set may have yet to change, in a way that the commit does not show.
//!
//! A template or a script may make them, or their set may have missed an earlier commit.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::Value;
use solar_api::Release;
use solar_core::naming::object::ObjectName;

use super::selection::{ByName, steps_of};
use super::{OtherSets, Since, Standing};
use crate::apply::manifest;
use crate::stamp::Stamp;

/// What a run does not know about another set.
#[derive(Default)]
pub(in crate::apply) struct Doubt {
    /// The kind and the name of each object that may be about to change.
    pub objects: BTreeSet<(&'static str, ObjectName)>,
    /// Why the run cannot see whether the set's job has run.
    pub cause: Option<String>,
}

/// Returns whether `manifest` has the hash in `stamp`.
fn is_stamped(stamp: &Stamp, manifest: &Value) -> bool {
    let mut manifest = manifest.clone();
    manifest::normalize(&mut manifest, &stamp.key.namespace).is_ok()
        && manifest::hash(&manifest) == stamp.manifest
}

impl OtherSets<'_> {
    /// Returns the files and folders that a set with these `paths` reads. `None` if it reads a pipe, or files that the checkout lacks.
    async fn inputs(&self, paths: &BTreeSet<String>) -> Result<Option<BTreeSet<PathBuf>>, String> {
        let Some(folders) = self.kustomizations_in(paths).await? else { return Ok(None) };
        let mut inputs = solar_build::kustomize_inputs(&self.checkout.top, &folders)?;
        let named = paths.iter().map(|it| it.trim_end_matches("/**"));
        inputs.extend(named.map(|it| PathBuf::from(if it == "." { "" } else { it })));
        Ok(Some(inputs))
    }

    /// Returns whether the files of `set` may have changed since its last run. If they are unknown, all files count that this run does
    /// not read.
    async fn may_lag(&mut self, set: &str) -> Result<bool, String> {
        let (commit, paths) = match self.standing(set).await? {
            Standing::Elsewhere => return Ok(false),
            Standing::Unknown(_) => return Ok(true),
            Standing::At(commit, paths) => (commit, paths),
        };
        let files = match self.since(&commit).await? {
            Since::Nothing => return Ok(false),
            Since::Unknown => return Ok(true),
            Since::Files(files) => files,
        };
        Ok(match self.inputs(&paths).await? {
            Some(inputs) => {
                files.iter().flat_map(|it| Path::new(it).ancestors()).any(|it| inputs.contains(it))
            }
            None => !files.iter().all(|it| self.is_own(it)),
        })
    }

    /// Returns whether the object with `stamp` comes from this repository, but no manifest shows its next state.
    async fn lacks_manifest(
        &mut self,
        (kind, name): &(&'static str, ObjectName),
        stamp: &Stamp,
    ) -> Result<bool, String> {
        if self.built(&stamp.set).await?.get(&stamp.key).is_some_and(|it| it.is_next(stamp)) {
            return Ok(false);
        }
        let (written, steps) = (self.written().await?, self.steps_for(&stamp.set).await?);
        if !written.kinds.contains(kind) && !matches!(self.standing(&stamp.set).await?, Standing::At(..)) {
            return Ok(false);
        }
        let namesakes = written.manifests.get(&(*kind, name.name.to_string())).map_or(&[][..], Vec::as_slice);
        let mut versions =
            namesakes.iter().map(|it| &it.1).chain(steps_of(&steps, kind, name).map(|it| &it.0));
        Ok(namesakes.iter().any(|it| self.is_kustomized(&it.0)) || !versions.any(|it| is_stamped(stamp, it)))
    }

    /// Returns the doubts about the stored objects, by set. Call [`Self::releases`] first.
    pub async fn doubts(
        &mut self,
        selection: &ByName,
        releases: &BTreeMap<ObjectName, Arc<Release>>,
    ) -> Result<BTreeMap<String, Doubt>, String> {
        let (mut all, mut lagging) = (BTreeMap::<_, Doubt>::new(), BTreeMap::new());
        let selection = selection.iter().filter_map(|(key, it)| Some((key.clone(), Stamp::of(it)?)));
        let generated = self
            .generated
            .iter()
            .filter_map(|it| Some((("Release", it.clone()), self.stamp(&releases[it])?)));
        let suspects: Vec<_> = selection.filter(|(_, it)| self.is_other(it)).chain(generated).collect();
        for (key, stamp) in suspects {
            if !lagging.contains_key(&stamp.set) {
                lagging.insert(stamp.set.clone(), self.may_lag(&stamp.set).await?);
            }
            let is_open = lagging[&stamp.set]
                && match key.0 {
                    "Release" => self.base(&releases[&key.1], &stamp.set).await?.is_some(),
                    _ => self.lacks_manifest(&key, &stamp).await?,
                };
            if is_open {
                all.entry(stamp.set).or_default().objects.insert(key);
            }
        }
        for (set, doubt) in &mut all {
            if let Standing::Unknown(why) = self.standing(set).await? {
                doubt.cause = Some(why);
            }
        }
        Ok(all)
    }
}
