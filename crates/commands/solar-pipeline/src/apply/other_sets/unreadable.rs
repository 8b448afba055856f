//! The commit's changes to Targets that the account may not read. It only has git, and cannot see whether their job has run.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{OtherSets, Since};
use crate::git::Tree;

impl OtherSets<'_> {
    /// Returns the commit before the changes of this run. A job with a path filter has skipped the commits up to that one.
    /// `selecting` are the files with selectors.
    async fn start(&self, own: &str, selecting: &BTreeSet<PathBuf>) -> Result<String, String> {
        let origin = self.job.origin;
        let paths: Vec<_> = if origin.read.has_generated || origin.uncommitted.is_some() {
            selecting.iter().filter_map(|it| it.to_str()).collect()
        } else {
            origin.paths.iter().map(|it| it.trim_end_matches("/**")).collect()
        };
        Ok(self.checkout.before_change(own, &paths).await?.unwrap_or_else(|| own.to_owned()))
    }

    /// Returns the inputs of the kustomizations that read one of the `files`.
    async fn beside(&self, files: &BTreeSet<&PathBuf>) -> Result<BTreeSet<PathBuf>, String> {
        let all = self.checkout.files().await?;
        if self.checkout.is_sparse().await? {
            let is_kustomized = files.iter().flat_map(|it| it.ancestors()).any(|folder| {
                all.iter().any(|it| solar_build::kustomized_folder(Path::new(it)) == Some(folder))
            });
            return Ok(all
                .iter()
                .map(PathBuf::from)
                .filter(|it| is_kustomized && solar_build::is_manifest(it))
                .collect());
        }
        let folders: Vec<_> =
            all.iter().filter_map(|it| solar_build::kustomized_folder(Path::new(it))).collect();
        let inputs = solar_build::kustomization_inputs(&self.checkout.top, &folders)?;
        Ok(inputs.into_iter().filter(|all| all.iter().any(|it| files.contains(it))).flatten().collect())
    }

    /// Names a Target that is not among the `visible` ones, and that changes together with the files of this run. If a kustomization
    /// or a template makes the Targets, it names a changed file that may go into them.
    pub async fn unseen_change(&mut self, visible: &BTreeSet<&str>) -> Result<Option<String>, String> {
        let (Some(own), Since::Files(recent)) = (self.own_commit, self.recent().await?) else {
            return Ok(None);
        };
        if recent.iter().all(|it| self.is_own(it)) {
            return Ok(None);
        }
        let mut selecting = self.checkout.files_with(&["targetSelector"], Tree::Commit).await?;
        selecting.retain(|file| recent.iter().any(|it| file == Path::new(it)));
        let start = self.start(own, &selecting).await?;
        for ((kind, name, _), steps) in self.steps(Some(&start)).await? {
            let differs = |(old, new): &(serde_json::Value, serde_json::Value)| {
                !old.is_null()
                    && (new.is_null()
                        || ["/metadata/labels", "/spec/userdata"]
                            .iter()
                            .any(|it| old.pointer(it) != new.pointer(it)))
            };
            if kind == "Target" && !visible.contains(&*name) && steps.iter().any(differs) {
                return Ok(Some(format!("Target {name}")));
            }
        }
        let written = self.written().await?;
        let unseen = written
            .manifests
            .iter()
            .filter(|((kind, name), _)| *kind == "Target" && !visible.contains(&**name));
        let files: BTreeSet<_> = unseen.flat_map(|(_, all)| all).map(|(file, _)| file).collect();
        let inputs = if files.is_empty() { BTreeSet::new() } else { self.beside(&files).await? };
        let may_be_input = |file: &PathBuf| {
            let is_prose = file.extension().is_some_and(|it| it == "md");
            inputs.contains(file) && !files.contains(file)
                || written.templates.contains("Target") && !is_prose && !selecting.contains(file)
        };
        let changed = self.checkout.changed(&start, "HEAD").await?;
        let found = changed.iter().find(|it| !self.is_own(it) && may_be_input(&PathBuf::from(it)));
        Ok(found.map(|it| format!("{it}, which may go into Targets")))
    }
}
