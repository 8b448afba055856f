//! Where the files of a run come from.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;
use solar_core::rollout::source::DIRTY;

use super::guard::Relation;
use super::manifest::COMMIT;
use crate::fields;
use crate::git::{self, Checkout};
use crate::record::Run;

/// The checkout, the commit and the paths of a run.
#[derive(Clone, Debug, Default)]
pub struct Origin {
    /// The checkout with the files.
    pub checkout: Option<Checkout>,
    /// Its HEAD.
    pub commit: Option<String>,
    /// The start of that commit's subject.
    pub subject: Option<String>,
    /// The address of the remote `origin`, without credentials.
    pub address: Option<String>,
    /// How the files differ from that commit, as a sentence.
    pub uncommitted: Option<String>,
    /// See [`Guard::repository`](crate::record::Guard::repository).
    pub repository: Option<String>,
    /// See [`Guard::paths`](crate::record::Guard::paths).
    pub paths: BTreeSet<String>,
    /// The values of `-f`, as they were given.
    pub files: Vec<PathBuf>,
    /// Whether they are read with `-R`.
    pub is_recursive: bool,
}

impl Origin {
    /// Describes the `files` of `-f`, whose checkout lies around `start`. `read` has the files and folders that the build has read.
    pub async fn of(
        start: &Path,
        files: &[PathBuf],
        is_recursive: bool,
        read: &BTreeSet<PathBuf>,
    ) -> Result<Self, String> {
        let checkout = Checkout::around(start);
        let top = checkout
            .as_ref()
            .map_or_else(|| Path::new(".").canonicalize().unwrap_or_default(), |it| it.top.clone());
        let shown = |path: &Path| match path.strip_prefix(&top).unwrap_or(path).display().to_string() {
            text if text.is_empty() => ".".to_owned(),
            text => text,
        };
        let recorded = |path: &PathBuf| {
            let depth = if is_recursive && path.is_dir() { "/**" } else { "" };
            format!("{}{depth}", shown(path.canonicalize().as_ref().unwrap_or(path)))
        };
        let paths = files.iter().map(recorded).collect();
        let plain = Self { paths, files: files.to_vec(), is_recursive, ..Self::default() };
        let Some(checkout) = checkout else { return Ok(plain) };

        // Jobs leave files such as plan.md in the checkout. Only those that the build has read count.
        let untracked = checkout.untracked().await?;
        let untracked = untracked.iter().find(|file| file.ancestors().any(|it| read.contains(it)));
        let uncommitted = match untracked.or_else(|| read.iter().find(|it| !it.starts_with(&top))) {
            Some(file) => Some(format!("{} is uncommitted", shown(file))),
            None => checkout.has_edits().await?.then(|| "the checkout has uncommitted changes".to_owned()),
        };
        let (commit, address) = (checkout.resolve("HEAD").await?, checkout.address().await?);
        let subject = match &commit {
            Some(commit) => Some(checkout.subject(commit).await?),
            None => None,
        };
        let repository = address.as_deref().and_then(git::repository);
        Ok(Self { checkout: Some(checkout), commit, subject, address, uncommitted, repository, ..plain })
    }

    /// Names the commit in the manifest of a Release, if there is one.
    pub(super) fn annotate(&self, release: &mut Value) {
        let Some(commit) = &self.commit else { return };
        let commit = format!("{commit}{}", if self.uncommitted.is_some() { DIRTY } else { "" });
        for (key, text) in
            COMMIT.into_iter().zip([Some(&commit), self.subject.as_ref(), self.address.as_ref()])
        {
            match text {
                Some(text) => release["metadata"]["annotations"][key] = text.as_str().into(),
                None => drop(fields::remove(release, &["metadata", "annotations", key])),
            }
        }
    }

    /// Returns the commit, if it has exactly these files.
    pub fn clean_commit(&self) -> Option<&str> {
        self.commit.as_deref().filter(|_| self.uncommitted.is_none())
    }

    /// Returns how many of the last `runs` have commits that HEAD [replaces](Checkout::replaces).
    pub(super) async fn replaced(&self, runs: &[Run]) -> Result<usize, String> {
        let Some((checkout, head)) = self.checkout.as_ref().zip(self.clean_commit()) else { return Ok(0) };
        for (count, run) in runs.iter().rev().enumerate() {
            match &run.commit {
                Some(commit) if checkout.replaces(head, commit).await? => {}
                _ => return Ok(count),
            }
        }
        Ok(runs.len())
    }

    /// Compares HEAD with the `recorded` commit, if both exist.
    pub(super) async fn relation(&self, recorded: Option<&str>) -> Result<Option<Relation>, String> {
        let (Some(checkout), Some(head), Some(recorded)) = (&self.checkout, &self.commit, recorded) else {
            return Ok(None);
        };
        Ok(Some(match checkout.contains(head, recorded).await? {
            Some(true) => Relation::Contains,
            Some(false) if checkout.contains(recorded, head).await? == Some(true) => Relation::Ancestor,
            _ if checkout.is_shallow().await? => Relation::Shallow,
            Some(false) => Relation::Diverged,
            None => Relation::Unknown,
        }))
    }
}
