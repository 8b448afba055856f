//! The commit's changes to Targets, for an account that may not read them. It only has git, and cannot see whether their job has run.

use std::collections::BTreeSet;

use solar_core::naming::object::ObjectName;

use super::OtherSets;
use super::selection::{ByName, placed, steps_of};

impl OtherSets<'_> {
    /// Returns the commit before the changes of this run. A job with a path filter has skipped the commits up to that one.
    async fn start(&self) -> Result<Option<String>, String> {
        let (Some(own), origin) = (self.own_commit, self.job.origin) else { return Ok(None) };
        if self.checkout.contains(own, "HEAD").await? != Some(false) {
            return Ok(None);
        }
        let paths: Vec<_> = origin.paths.iter().map(|it| it.trim_end_matches("/**")).collect();
        let is_known = !origin.read.has_generated && origin.uncommitted.is_none();
        let before = if is_known { self.checkout.before_change(own, &paths).await? } else { None };
        Ok(Some(before.unwrap_or_else(|| own.to_owned())))
    }

    /// Returns the manifests of the `targets` that change together with the files of this run, before and after.
    pub async fn in_git(&self, targets: BTreeSet<&ObjectName>) -> Result<[ByName; 2], String> {
        let (steps, mut both) =
            (self.steps(self.start().await?.as_deref()).await?, [ByName::new(), ByName::new()]);
        for name in targets {
            if let Some((old, new)) =
                steps_of(&steps, "Target", name).find(|(old, new)| !old.is_null() && !new.is_null())
            {
                for (all, manifest) in both.iter_mut().zip([old, new]) {
                    all.insert(("Target", name.clone()), placed(manifest, name));
                }
            }
        }
        Ok(both)
    }

    /// Returns a file that gains one of the `words` together with the changes of this run. It skips the run's own files, and files
    /// with selectors.
    pub async fn gaining(&self, words: &[&str]) -> Result<Option<String>, String> {
        let Some(base) = self.start().await?.filter(|_| !self.job.origin.read.has_generated) else {
            return Ok(None);
        };
        let with = async |commit, words| {
            self.checkout.changed_with(&base, commit, words).await.map(BTreeSet::from_iter)
        };
        let gained = &with("HEAD", words).await? - &with(&base, words).await?;
        Ok((&gained - &with("HEAD", &["targetSelector"]).await?).into_iter().find(|it| !self.is_own(it)))
    }
}
