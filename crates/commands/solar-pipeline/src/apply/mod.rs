//! Stores the objects of a commit on the management cluster, as the members of a set.
//!
//! A run reads, decides and checks everything without a lock. It then writes its changes into the record, which fails if another run
//! has begun meanwhile, and only after that the objects. So `wait` and the next run know of each write, wherever this one stops.

mod api;
mod difference;
mod forecast;
mod guard;
mod history;
mod ledger;
mod manifest;
mod moves;
mod order;
mod origin;
mod pruning;
mod spare;
mod step;
mod survey;
mod work;
mod write;

use std::collections::BTreeMap;

use clap::Args;
use jiff::Timestamp;
use kube::Client;
use serde_json::json;
use solar_build::Object;
use solar_fleet::Problem;
use tokio_util::sync::CancellationToken;

use self::api::Discovery;
pub use self::forecast::{Forecast, forecast};
use self::guard::GuardDecision;
use self::ledger::{Ledger, locked};
use self::manifest::Manifest;
pub use self::moves::{Move, cut_off};
pub use self::origin::Origin;
use self::survey::Survey;
use self::work::Work;
use crate::fields;
use crate::git::short;
use crate::record::{Change, Place, Progress, Record, Run, Set};

/// The most errors that are worth reading at once.
pub const MAX_ERRORS: usize = 20;
/// How often a run starts again because another one has begun first.
const ATTEMPTS: usize = 10;

/// What a run may do.
#[derive(Clone, Debug, Default, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Flags {
    /// Delete the objects that this set has applied before, and that the files now lack
    #[arg(long)]
    pub prune: bool,
    /// Take back all changes that were made outside git
    #[arg(long)]
    pub overwrite: bool,
    /// Check everything and print what would happen, but push and write nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Move objects that belong to another set into this one
    #[arg(long)]
    pub take_over: bool,
    /// Apply uncommitted files to a set that comes from a commit
    #[arg(long)]
    pub allow_dirty: bool,
    /// Apply a commit that does not contain the set's last one
    #[arg(long)]
    pub allow_other_history: bool,
    /// Prune although the repository or the paths have changed
    #[arg(long, requires = "prune")]
    pub allow_other_source: bool,
    /// Prune although the files have no object
    #[arg(long, requires = "prune")]
    pub allow_empty: bool,
    /// Change the address of the charts of connected clusters, each of which then needs `connect`
    #[arg(long)]
    pub allow_move: bool,
    /// Whether the set's namespace only comes from the context.
    #[arg(skip)]
    pub is_namespace_implied: bool,
}

/// A line of output. It may contain foreign text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Line {
    /// What has happened.
    Result(String),
    /// What the run waits for.
    Note(String),
    /// What may be a mistake.
    Warning(String),
}

/// Pushes the charts of objects.
pub type Push<'a> = dyn Fn(&[Object]) -> Result<(), String> + 'a;

/// One call of `apply`.
pub struct Job<'a> {
    /// The management cluster.
    pub client: &'a Client,
    /// Its namespace is also that of objects that name none.
    pub set: &'a Set,
    /// What it may do.
    pub flags: &'a Flags,
    /// Where the objects come from.
    pub origin: &'a Origin,
    /// Called after all checks, and before the first write.
    pub push: &'a Push<'a>,
    /// Prints a line.
    pub say: &'a dyn Fn(Line),
    /// Stops the run, which then gives up its lock.
    pub cancel: &'a CancellationToken,
    /// The time for the record.
    pub now: Timestamp,
}

/// How a run has succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApplySuccess {
    /// The record has it under this number.
    Applied(u64),
    /// The set has a later commit, so nothing was written.
    Superseded,
    /// It was a dry run.
    Checked,
}

/// Why a run has failed. The texts may contain foreign text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Some files have mistakes. Nothing was written.
    Invalid(Vec<String>),
    /// The run cannot begin. Nothing was written.
    Refused(Vec<String>),
    /// It has stopped, maybe after some writes.
    Stopped(String),
}

impl From<String> for Failure {
    fn from(why: String) -> Self {
        Self::Refused(vec![why])
    }
}

/// Applies `objects`. Their errors only count if the commit is not superseded, because an old job may no longer fit the cluster.
pub async fn store(
    job: &Job<'_>,
    objects: Result<Vec<Object>, Vec<String>>,
) -> Result<ApplySuccess, Failure> {
    for _ in 0..ATTEMPTS {
        if let Some(outcome) = Box::pin(job.attempt(objects.clone())).await? {
            return Ok(outcome);
        }
    }
    Err(format!("other runs keep applying set {}: repeat this one when they have ended", job.set).into())
}

impl Job<'_> {
    async fn unless_cancelled<T>(&self, work: impl Future<Output = T>) -> Result<T, String> {
        self.cancel.run_until_cancelled(work).await.ok_or_else(|| "interrupted".to_owned())
    }

    /// Returns `None` if another run has begun first.
    async fn attempt(
        &self,
        objects: Result<Vec<Object>, Vec<String>>,
    ) -> Result<Option<ApplySuccess>, Failure> {
        let mut ledger = self.unless_cancelled(Ledger::when_free(self)).await??;
        let before = ledger.record.clone();
        let relation = self.unless_cancelled(Box::pin(order::relation(self, &before))).await??;
        match guard::decide(self.set, before.guard.as_ref(), self.origin, relation, self.flags) {
            GuardDecision::Apply => {}
            GuardDecision::Refused(refusals) => return Err(Failure::Refused(refusals)),
            GuardDecision::Superseded => {
                let later = short(before.commit().unwrap_or_default());
                (self.say)(Line::Result(format!(
                    "Set {} already has the later commit {later}, so nothing is written.",
                    self.set
                )));
                return Ok(Some(ApplySuccess::Superseded));
            }
        }
        let (manifests, survey) =
            self.unless_cancelled(self.read(objects.map_err(Failure::Invalid)?, &before)).await??;
        self.unless_cancelled(ledger.check_namesakes(self, &manifests)).await??;
        let work = self
            .unless_cancelled(Work::checked(self, &manifests, &survey))
            .await?
            .map_err(Failure::Invalid)?;
        let changes = self.unless_cancelled(Box::pin(work.changes(&before))).await??;
        let (begun, number) = self.begun(before.clone(), &manifests, changes).await?;
        let mut finished = Record { lock: None, ..begun.clone() };
        finished.runs.last_mut().into_iter().for_each(|it| it.progress = Progress::Finished);
        if self.flags.prune {
            finished.places.clone_from(&survey.places);
        }
        let first = if work.is_empty() { &finished } else { &begun };
        work.warn(&before);
        if self.flags.dry_run {
            work.rehearse();
            (self.say)(Line::Result(format!(
                "This was a dry run, so nothing was written: {}.",
                work.summary()
            )));
            return Ok(Some(ApplySuccess::Checked));
        }

        let charts = manifests.iter().filter(|it| it.object.chart.is_some());
        (self.push)(&charts.map(|it| it.object.clone()).collect::<Vec<_>>())?;
        self.unless_cancelled(work.create_home()).await??;
        match ledger.save(first).await {
            Ok(()) => {}
            Err(Problem::Conflict | Problem::AlreadyExists) => return Ok(None),
            Err(problem) if work.creates_home() => return Err(Failure::Stopped(ledger.failure(&problem))),
            Err(problem) => return Err(ledger.failure(&problem).into()),
        }
        let writes = Box::pin(async {
            work.carry_out().await?;
            spare::mark(self, &survey.spared).await
        });
        let done = ledger.hold(self.unless_cancelled(writes)).await.flatten().flatten();
        let last = if done.is_ok() { finished } else { Record { lock: None, ..ledger.record.clone() } };
        let unlocked = ledger.save(&last).await.map_err(|problem| ledger.failure(&problem));
        done.and(unlocked).map_err(Failure::Stopped)?;
        let what = self
            .origin
            .clean_commit()
            .map_or_else(|| "the files".to_owned(), |it| format!("commit {}", short(it)));
        (self.say)(Line::Result(format!("Applied {what} to set {}: {}.", self.set, work.summary())));
        Ok(Some(ApplySuccess::Applied(number)))
    }

    async fn read(&self, objects: Vec<Object>, record: &Record) -> Result<(Vec<Manifest>, Survey), Failure> {
        // With `--prune`, a forgotten `-R` would delete the whole set.
        if objects.is_empty() && !self.flags.allow_empty {
            let or = if self.flags.prune {
                ". To let --prune delete the whole set, add --allow-empty"
            } else {
                ""
            };
            return Err(format!(
                "the files contain no object; -R also reads the folders within a folder{or}"
            )
            .into());
        }
        let mut discovery = Discovery::default();
        let manifests = manifest::all(self.client, &mut discovery, objects, &self.set.namespace).await;
        let mut manifests = manifests.map_err(Failure::Invalid)?;
        let mut survey = Survey::read(self, &mut discovery, &manifests, record).await?;
        Box::pin(spare::set_aside(self, &manifests, record, &mut survey)).await?;
        for Manifest { key, object, .. } in &mut manifests {
            if let Some(url) = survey.stored.get(key).and_then(|it| it["spec"]["chart"]["url"].as_str()) {
                object.keep_address(url);
            }
            if matches!(key.own_kind(), Some("Release" | "Target")) {
                self.origin.annotate(&mut object.value);
            }
        }
        Ok((manifests, survey))
    }

    /// Returns the record for the time in which this run writes, and the run's number.
    async fn begun(
        &self,
        mut record: Record,
        manifests: &[Manifest],
        changes: Vec<Change>,
    ) -> Result<(Record, u64), String> {
        let Origin { checkout, commit, uncommitted, repository, paths, .. } = self.origin;
        let files: BTreeMap<_, _> =
            manifests.iter().map(|it| (&it.key, history::public(&it.key, it.hash()))).collect();
        let base = record.commit().map(str::to_owned);
        let run = Run {
            time: self.now,
            commit: commit.clone(),
            is_dirty: uncommitted.is_some(),
            uncommitted: uncommitted.clone(),
            prunes: self.flags.prune,
            base: base.clone(),
            files: fields::hash(&json!(files)),
            changes,
            ..Run::default()
        };
        let replaced = self.origin.replaced(&record.runs).await?;
        let number = history::add(&mut record, run, &files, replaced);
        record.places.extend(manifests.iter().map(|it| Place::of(&it.key)));
        // Only a run with `--prune` moves the guard, so that one `apply` by hand never blocks the pipeline.
        if self.flags.prune {
            let guard = record.guard.get_or_insert_default();
            (guard.repository, guard.paths) = (repository.clone(), paths.clone());
            if let Some((checkout, commit)) = checkout.as_ref().zip(self.origin.clean_commit())
                && base.as_deref() != Some(commit)
            {
                (guard.commit, guard.branches) = (Some(commit.to_owned()), order::branches(checkout).await?);
            }
        }
        history::trim(&mut record)?;
        Ok((locked(record), number))
    }
}
