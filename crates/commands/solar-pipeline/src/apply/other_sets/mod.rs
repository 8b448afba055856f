//! Finds what the commit changes in other sets, and their jobs have yet to apply. The jobs of one commit run in any order, and each
//! of them may fail.

mod content;
mod doubts;
mod kustomized;
mod releases;
mod selection;
mod template;
mod together;
mod unreadable;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use solar_core::naming::object::ObjectName;

pub(super) use self::doubts::Doubts;
use self::kustomized::Output;
pub(super) use self::selection::ByName;
use self::selection::{Steps, Written};
pub(super) use self::together::Unseen;
pub(super) use self::unreadable::Visible;
use super::Job;
use super::ledger::Ledger;
use super::manifest::Manifest;
use crate::git::{Checkout, short};
use crate::record::{Key, Progress, Record, Run, Set};
use crate::stamp::Stamp;

/// What the record of another set says.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Standing {
    /// The set has applied this commit, which the checkout has.
    At(String),
    /// The set comes from another repository.
    Elsewhere,
    /// The record does not help, for this reason.
    Unknown(String),
}

/// What HEAD has changed since a commit.
#[derive(Clone)]
enum Since {
    /// That commit is HEAD, or has overtaken it.
    Nothing,
    /// These files, from the top of the checkout.
    Files(Rc<[String]>),
    /// The checkout lacks that commit.
    Unknown,
}

impl Since {
    /// Returns whether a change may concern the `paths`, which are files or folders. A changed file may be a submodule.
    fn may_touch(&self, paths: &BTreeSet<PathBuf>) -> bool {
        let concerns = |file: &Path| {
            file.ancestors().any(|it| paths.contains(it))
                || paths.range(file.to_owned()..).next().is_some_and(|it| it.starts_with(file))
        };
        match self {
            Self::Nothing => false,
            Self::Files(files) => files.iter().any(|it| concerns(Path::new(it))),
            Self::Unknown => !paths.is_empty(),
        }
    }
}

/// Returns the last commit that the set has applied as a whole.
fn last_applied(record: &Record) -> Option<&str> {
    let is_whole = |it: &&Run| it.progress == Progress::Finished && (it.prunes || !record.is_by_hand(it));
    record.runs.iter().rfind(is_whole)?.commit.as_deref()
}

fn is_prose(file: &Path) -> bool {
    file.extension().is_some_and(|it| it == "md")
}

/// The other sets, as one run sees them from its checkout.
pub(super) struct OtherSets<'a> {
    job: &'a Job<'a>,
    checkout: &'a Checkout,
    /// The last commit of the run's own set.
    own_commit: Option<&'a str>,
    /// The kind and the name of each object of the run.
    own: BTreeSet<(&'a str, &'a str)>,
    keys: BTreeSet<&'a Key>,
    standings: BTreeMap<String, Standing>,
    /// By commit.
    changes: BTreeMap<String, Since>,
    /// By set.
    steps: BTreeMap<String, Rc<Steps>>,
    /// By set.
    outputs: BTreeMap<String, Rc<Output>>,
    /// The folders that the stamps of each set name.
    kustomizations: BTreeMap<String, BTreeSet<PathBuf>>,
    /// The files that a kustomization reads, by its folder.
    inputs: BTreeMap<PathBuf, BTreeSet<PathBuf>>,
    /// Why a kustomization cannot be built, by set.
    faults: BTreeMap<String, String>,
    written: Option<Rc<Written>>,
    /// The Releases whose next state cannot be read from the commit.
    generated: BTreeSet<ObjectName>,
    /// The sets whose changes were found.
    pub awaited: BTreeSet<String>,
}

impl<'a> OtherSets<'a> {
    /// Returns `None` without a commit.
    pub fn new(job: &'a Job<'a>, record: &'a Record, manifests: &'a [Manifest]) -> Option<Self> {
        Some(Self {
            job,
            checkout: job.origin.checkout.as_ref().filter(|_| job.origin.commit.is_some())?,
            own_commit: last_applied(record).or(record.last_commit()),
            own: manifests.iter().map(|it| (&*it.key.kind, &*it.key.name)).collect(),
            keys: manifests.iter().map(|it| &it.key).collect(),
            standings: BTreeMap::new(),
            changes: BTreeMap::new(),
            steps: BTreeMap::new(),
            outputs: BTreeMap::new(),
            kustomizations: BTreeMap::new(),
            inputs: BTreeMap::new(),
            faults: BTreeMap::new(),
            written: None,
            generated: BTreeSet::new(),
            awaited: BTreeSet::new(),
        })
    }

    /// Returns whether another set has the object, and this run does not take it over.
    fn is_other(&self, Stamp { set, key, is_spared, .. }: &Stamp) -> bool {
        !is_spared && *set != self.job.set.to_string() && !self.keys.contains(key)
    }

    /// Returns whether the build of this run depends on `file`, which is a path from the top.
    fn is_own(&self, file: &str) -> bool {
        let path = self.checkout.top.join(file);
        self.job.origin.read.depend_on(&path, path.symlink_metadata().is_err())
    }

    async fn standing(&mut self, set: &str) -> Result<Standing, String> {
        if let Some(known) = self.standings.get(set) {
            return Ok(known.clone());
        }
        let (namespace, name) = set.split_once('/').unwrap_or_default();
        let other = Set { namespace: namespace.into(), name: name.into() };
        let standing = match Ledger::peek(self.job.client, &other).await? {
            Ok(record) => self.standing_in(&record).await?,
            Err(why) => Standing::Unknown(why),
        };
        self.standings.insert(set.to_owned(), standing.clone());
        Ok(standing)
    }

    /// Returns further sentences for a refusal, if this run cannot build the files of `set`, or see whether its job has run.
    pub fn caveat(&self, set: &str) -> String {
        let fault =
            self.faults.get(set).map(|why| format!(". This job cannot build its kustomization: {why}"));
        let blindness = match self.standings.get(set) {
            Some(Standing::Unknown(why)) => {
                format!(". If the job of set {set} has run, this job cannot see that, because {why}")
            }
            _ => String::new(),
        };
        fault.unwrap_or_default() + &blindness
    }

    async fn standing_in(&self, record: &Record) -> Result<Standing, String> {
        let Some(commit) = last_applied(record) else {
            return Ok(Standing::Unknown("its record names no commit".to_owned()));
        };
        let repository = record.guard.as_ref().and_then(|it| it.repository.as_ref());
        Ok(match self.checkout.resolve(commit).await? {
            Some(commit) => Standing::At(commit),
            None if repository.is_some_and(|it| Some(it) != self.job.origin.repository.as_ref()) => {
                Standing::Elsewhere
            }
            None => Standing::Unknown(format!("this checkout lacks its last commit, {}", short(commit))),
        })
    }

    async fn since(&mut self, commit: &str) -> Result<Since, String> {
        if let Some(known) = self.changes.get(commit) {
            return Ok(known.clone());
        }
        let is_later = async |commit: &str| -> Result<bool, String> {
            let checkout = self.checkout;
            Ok(checkout.contains(commit, "HEAD").await? == Some(true)
                && checkout.contains("HEAD", commit).await? == Some(false))
        };
        // If this run goes back, as after a reset of the branch, the other sets must go back, too.
        let is_abandoned = match self.own_commit {
            Some(own) => is_later(own).await? && is_later(commit).await?,
            None => false,
        };
        let since = match self.checkout.contains(commit, "HEAD").await? {
            Some(true) if !is_abandoned => Since::Nothing,
            Some(_) => Since::Files(self.checkout.changed(commit, "HEAD").await?.into()),
            None => Since::Unknown,
        };
        self.changes.insert(commit.to_owned(), since.clone());
        Ok(since)
    }

    /// Like [`Self::since`], for the last commit of the run's own set.
    async fn recent(&mut self) -> Result<Since, String> {
        match self.own_commit {
            Some(commit) => self.since(commit).await,
            None => Ok(Since::Unknown),
        }
    }

    /// Returns whether a kustomization around `file` lists it. That is a path from the top.
    fn is_kustomized(&mut self, file: &Path) -> Result<bool, String> {
        let top = &self.checkout.top;
        for folder in file.ancestors().skip(1).filter(|it| solar_build::has_kustomization(&top.join(it))) {
            if !self.inputs.contains_key(folder) {
                self.inputs
                    .insert(folder.to_owned(), solar_build::kustomization_inputs(top, &[folder])?.remove(0));
            }
            if self.inputs[folder].contains(file) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
