//! Where the files of a run come from.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;
use solar_build::Reads;
use solar_core::rollout::source::DIRTY;

use super::manifest::COMMIT;
use crate::fields;
use crate::git::{self, Checkout, Edit};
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
    /// A file that the build depends on, and that differs from that commit.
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
    /// Describes the `files` of `-f`, whose checkout lies around `start`. `read` comes from their build.
    pub async fn of(
        start: &Path,
        files: &[PathBuf],
        is_recursive: bool,
        read: &Reads,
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

        // Jobs leave files such as plan.md in the checkout, and other code shares the repository.
        let counts = |Edit { path, committed }: &Edit| {
            read.depend_on(path, path.symlink_metadata().is_err())
                || read.has_generated && committed.is_some()
        };
        let outside = read.files.iter().find(|it| !it.starts_with(&top));
        let uncommitted = checkout.find_edit(&counts).await?.as_ref().or(outside).map(|it| shown(it));
        let (commit, address) = (checkout.resolve("HEAD").await?, checkout.address().await?);
        let subject = match &commit {
            Some(commit) => Some(checkout.subject(commit).await?),
            None => None,
        };
        let repository = address.as_deref().and_then(git::repository);
        Ok(Self { checkout: Some(checkout), commit, subject, address, uncommitted, repository, ..plain })
    }

    /// Names the commit in the manifest of a Release or a Target, if there is one.
    pub(super) fn annotate(&self, object: &mut Value) {
        let Some(commit) = &self.commit else { return };
        let commit = format!("{commit}{}", if self.uncommitted.is_some() { DIRTY } else { "" });
        for (key, text) in
            COMMIT.into_iter().zip([Some(&commit), self.subject.as_ref(), self.address.as_ref()])
        {
            match text {
                Some(text) => object["metadata"]["annotations"][key] = text.as_str().into(),
                None => drop(fields::remove(object, &["metadata", "annotations", key])),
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
}
