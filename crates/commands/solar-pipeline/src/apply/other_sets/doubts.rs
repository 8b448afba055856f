//! The objects that another set may have yet to change, in a way that the commit does not show.
//!
//! A template or a script may make them, or their set may have missed an earlier commit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;
use solar_api::Release;
use solar_core::naming::object::ObjectName;

use super::releases::source_commit;
use super::selection::{ByName, steps_of};
use super::{OtherSets, Since, Standing};
use crate::apply::manifest;
use crate::stamp::Stamp;

/// The kind and the name of each object that may be about to change, by set.
pub(in crate::apply) type Doubts = BTreeMap<String, BTreeSet<(&'static str, ObjectName)>>;

/// Returns whether `manifest` has the hash in `stamp`.
fn is_stamped(stamp: &Stamp, manifest: &Value) -> bool {
    let mut manifest = manifest.clone();
    manifest::normalize(&mut manifest, &stamp.key.namespace).is_ok()
        && manifest::hash(&manifest) == stamp.manifest
}

impl OtherSets<'_> {
    /// Returns whether the object with `stamp` comes from this repository, but no manifest shows its next state.
    async fn lacks_manifest(
        &mut self,
        (kind, name): &(&'static str, ObjectName),
        stamp: &Stamp,
    ) -> Result<bool, String> {
        if self.built(&stamp.set).await?.get(&stamp.key).is_some_and(|it| it.is_next(stamp)) {
            return Ok(false);
        }
        // Two checkouts without a remote may be unrelated, and never match here.
        let is_generated_here =
            stamp.generated_in.is_some() && stamp.generated_in == self.job.origin.repository;
        if is_generated_here || self.faults.contains_key(&stamp.set) {
            return Ok(true);
        }
        let (written, steps) = (self.written().await?, self.steps_for(&stamp.set).await?);
        let namesakes = written.manifests.get(&(*kind, name.name.to_string())).map_or(&[][..], Vec::as_slice);
        // The stamp names no repository if an older version of `apply` has written it, or a job without a checkout.
        let is_here = !namesakes.is_empty() || written.templates.contains_key(kind);
        if !is_here && !matches!(self.standing(&stamp.set).await?, Standing::At(..)) {
            return Ok(false);
        }
        for (file, _) in namesakes {
            if self.is_kustomized(file)? {
                return Ok(true);
            }
        }
        let mut versions =
            namesakes.iter().map(|it| &it.1).chain(steps_of(&steps, kind, name).map(|it| &it.0));
        Ok(!versions.any(|it| is_stamped(stamp, it)))
    }

    /// Returns the doubts about the stored objects, by set. Call [`Self::releases`] first.
    pub async fn doubts(
        &mut self,
        selection: &ByName,
        releases: &BTreeMap<ObjectName, Arc<Release>>,
    ) -> Result<Doubts, String> {
        let mut all = Doubts::new();
        let selection = selection.iter().filter_map(|(key, it)| Some((key.clone(), Stamp::of(it)?)));
        let generated = self
            .generated
            .iter()
            .filter_map(|it| Some((("Release", it.clone()), self.stamp(&releases[it])?)));
        let suspects: Vec<_> = selection.filter(|(_, it)| self.is_other(it)).chain(generated).collect();
        for (key, stamp) in suspects {
            let last = match (self.standing(&stamp.set).await?, key.0) {
                (Standing::Elsewhere, _) => continue,
                (Standing::At(commit), _) => Some(commit),
                (Standing::Unknown(_), "Release") => source_commit(&releases[&key.1]).map(str::to_owned),
                (Standing::Unknown(_), _) => None,
            };
            // A script may read any file, also those of this run.
            let lags = match last {
                Some(commit) => match self.since(&commit).await? {
                    Since::Nothing => false,
                    Since::Files(files) => !files.is_empty(),
                    Since::Unknown => true,
                },
                None => true,
            };
            if lags && (key.0 == "Release" || self.lacks_manifest(&key, &stamp).await?) {
                all.entry(stamp.set).or_default().insert(key);
            }
        }
        Ok(all)
    }
}
