//! The commits that count as one change for an account that cannot see which of them the other jobs have applied.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{OtherSets, is_prose};
use crate::git::{Tree, short};

/// Some commits of the branch.
pub(super) struct Span {
    /// The commit before them.
    pub start: String,
    /// The last of them, unless that is HEAD.
    pub end: Option<String>,
}

/// The changes that arrive together with those of this run.
pub(super) struct Together {
    /// `None` if the checkout lacks the start, so that any file may have changed.
    pub span: Option<Span>,
    /// The changed files that this run does not read.
    files: Vec<PathBuf>,
    /// The files from which a script probably makes the objects of this run.
    probably_own: BTreeSet<PathBuf>,
}

/// A change that may concern objects that the account cannot read.
pub(in crate::apply) struct Unseen {
    /// The start of a sentence that names the commits. It ends with the verb.
    pub commits: String,
    /// Names the object or the file.
    pub what: String,
}

impl Together {
    pub fn unseen(&self, what: String) -> Unseen {
        let commits = match &self.span {
            Some(Span { end: Some(end), .. }) => format!("commit {} changes", short(end)),
            Some(Span { start, .. }) => format!("the commits since {} change", short(start)),
            None => "this checkout lacks earlier commits, so HEAD may change".to_owned(),
        };
        Unseen { commits, what }
    }

    /// Names a changed file among the `inputs` of the `kinds`, which are files or folders. A `template` may read any file.
    pub fn find(
        &self,
        kinds: &str,
        inputs: &BTreeSet<PathBuf>,
        template: Option<&PathBuf>,
    ) -> Option<Unseen> {
        let (file, way) = match self.files.iter().find(|it| it.ancestors().any(|it| inputs.contains(it))) {
            Some(file) => (file, String::new()),
            None => (
                self.files.iter().find(|it| !self.probably_own.contains(*it))?,
                format!(" through {}", template?.display()),
            ),
        };
        Some(self.unseen(format!("{}, which may go into {kinds}{way}", file.display())))
    }
}

impl OtherSets<'_> {
    /// Returns whether a script may feed this run, so that any file may have gone into its objects.
    fn is_fed(&self) -> bool {
        self.job.origin.read.has_generated || self.job.origin.uncommitted.is_some()
    }

    /// Returns the set's last commit, `own`. If a path filter has skipped the job since then, it returns the commit before the push.
    async fn start_after(&self, own: &str) -> Result<Option<String>, String> {
        let checkout = self.checkout;
        if let Some(before) = checkout.before_push().await?.filter(|_| !self.is_fed())
            && checkout.contains(&before, own).await? == Some(true)
            && !checkout.changed(own, &before).await?.iter().any(|it| self.is_own(it))
        {
            return Ok(Some(before));
        }
        checkout.resolve(own).await
    }

    /// Returns the push that has last changed the files of a set without a record, so that an unrelated push hides no refusal. If
    /// the CI system does not name that push, its commit stands for it.
    async fn first_span(&self) -> Result<Option<Span>, String> {
        let checkout = self.checkout;
        let paths = self.job.origin.paths.iter().map(|it| it.trim_end_matches("/**"));
        let paths: Vec<_> = paths.filter(|it| Path::new(it).is_relative()).collect();
        let head = self.job.origin.commit.clone().unwrap_or_default();
        let last = checkout.last_change(&paths).await?.unwrap_or_else(|| head.clone());
        Ok(match (checkout.resolve(&format!("{last}^")).await?, checkout.before_push().await?) {
            (_, Some(start)) if checkout.contains(&start, &last).await? == Some(false) => {
                Some(Span { start, end: None })
            }
            (Some(start), _) => Some(Span { start, end: (last != head).then_some(last) }),
            (None, _) if checkout.is_shallow().await? => None,
            // Nothing runs before the first commit of a repository.
            (None, _) => Some(Span { start: head, end: None }),
        })
    }

    async fn span(&self) -> Result<Option<Span>, String> {
        match self.own_commit {
            Some(own) => Ok(self.start_after(own).await?.map(|start| Span { start, end: None })),
            None => self.first_span().await,
        }
    }

    /// Returns `None` if only the files of this run have changed. If a script feeds this run, its files are those with the `word`.
    pub(super) async fn together(&self, word: &str) -> Result<Option<Together>, String> {
        let checkout = self.checkout;
        let mut span = self.span().await?;
        if span.is_none()
            && checkout.is_shallow().await?
            && let Some(remote) = checkout.remote().await?
            && checkout.fetch(&remote, &BTreeSet::new(), true).await.is_ok()
        {
            span = self.span().await?;
        }
        let changed = match &span {
            Some(Span { start, end }) => checkout.changed(start, end.as_deref().unwrap_or("HEAD")).await?,
            None => checkout.files("HEAD").await?,
        };
        let others = changed.into_iter().filter(|it| !self.is_own(it) && !is_prose(Path::new(it)));
        let files: Vec<_> = others.map(PathBuf::from).collect();
        if files.is_empty() {
            return Ok(None);
        }
        let probably_own =
            if self.is_fed() { checkout.files_with(&[word], Tree::Commit).await? } else { BTreeSet::new() };
        Ok(Some(Together { span, files, probably_own }))
    }
}
