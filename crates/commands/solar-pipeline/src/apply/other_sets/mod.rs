//! Finds what the commit changes in other sets, and their jobs have yet to apply. The jobs of one commit run in any order, and each
//! of them may fail.

mod releases;
mod selection;

use std::collections::{BTreeMap, BTreeSet};

pub(super) use self::selection::ByName;
use super::Job;
use super::ledger::Ledger;
use super::manifest::Manifest;
use crate::git::Checkout;
use crate::record::{Progress, Record, Set};
use crate::stamp::Stamp;

/// The other sets, as one run sees them from its checkout.
pub(super) struct OtherSets<'a> {
    job: &'a Job<'a>,
    checkout: &'a Checkout,
    /// The last commit of the run's own set.
    own_commit: Option<&'a str>,
    /// The kind and the name of each object of the run.
    own: BTreeSet<(&'a str, &'a str)>,
    /// The last commit of each other set, if that is known.
    commits: BTreeMap<String, Option<String>>,
    /// The sets whose changes were found.
    pub awaited: BTreeSet<String>,
}

impl<'a> OtherSets<'a> {
    /// Returns `None` without a commit.
    pub fn new(job: &'a Job<'a>, record: &'a Record, manifests: &'a [Manifest]) -> Option<Self> {
        Some(Self {
            job,
            checkout: job.origin.checkout.as_ref().filter(|_| job.origin.commit.is_some())?,
            own_commit: record.last_commit(),
            own: manifests.iter().map(|it| (&*it.key.kind, &*it.key.name)).collect(),
            commits: BTreeMap::new(),
            awaited: BTreeSet::new(),
        })
    }

    fn is_other(&self, stamp: &Stamp) -> bool {
        !stamp.is_spared && stamp.set != self.job.set.to_string()
    }

    /// Returns the commit that `set` has applied last, if the account may read its record, and the checkout has that commit.
    async fn commit_of(&mut self, set: &str) -> Result<Option<String>, String> {
        if let Some(known) = self.commits.get(set) {
            return Ok(known.clone());
        }
        let (namespace, name) = set.split_once('/').unwrap_or_default();
        let ledger =
            Ledger::read(self.job.client, &Set { namespace: namespace.into(), name: name.into() }).await;
        let last = ledger.ok().and_then(|Ledger { record, .. }| {
            record
                .runs
                .iter()
                .rfind(|it| it.progress == Progress::Finished && !record.is_by_hand(it))?
                .commit
                .clone()
        });
        let commit = match last {
            Some(commit) => self.checkout.resolve(&commit).await?,
            None => None,
        };
        self.commits.insert(set.to_owned(), commit.clone());
        Ok(commit)
    }
}
