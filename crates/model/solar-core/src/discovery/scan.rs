//! The order of the jobs of a scan, and their results.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use fair_queue::UniqueQueue;

use super::hints::{Hint, Hints, MAX_WAITING};
use super::passed::Passed;
use super::scope::Scope;
use crate::reporting::condition::fit_text;
use crate::reporting::escape;
use crate::time::moment::Moment;
use crate::time::retry;

/// The most tags of one scope, and the most repositories.
pub(super) const MAX_VERSIONS: usize = 10_000;
/// The tags of one job. A webhook waits for at most one job.
const BATCH: usize = 16;
/// A scan stops after this many jobs in a row in which the registry has answered nothing.
const MAX_OUTAGES: u32 = 3;
/// The jobs for tags that webhooks have named, but that the registry does not list. Each waits for its tags in vain.
const MAX_UNLISTED: usize = 2;
const MAX_MESSAGE: usize = 512;

/// Why a version has no ComponentVersion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SkipReason {
    /// The tag has no usable descriptor.
    InvalidDescriptor,
    /// The version has no usable chart.
    InvalidChart,
    /// The values template cannot be rendered.
    InvalidValuesTemplate,
    /// A part is missing, or the registry or the API server refuses a request.
    Unavailable,
    /// The registry does not answer, fails, or limits the rate.
    Unreachable,
}

/// A version that has no ComponentVersion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Skip {
    /// The kind of the cause.
    pub reason: SkipReason,
    /// The cause, in one line.
    pub message: String,
    /// The digest of the tag, if the cause is in its content. The version is not read again while the tag has it.
    pub digest: Option<String>,
    /// How long the registry asks to wait.
    pub retry_after: Option<Duration>,
}

impl Skip {
    /// Returns a skip. `message` may contain foreign text.
    pub fn new(reason: SkipReason, message: impl std::fmt::Display) -> Self {
        let message = fit_text(&escape::line(&fit_text(&message.to_string(), MAX_MESSAGE)), MAX_MESSAGE);
        Self { reason, message, digest: None, retry_after: None }
    }

    /// Returns whether another attempt can succeed although the tag stays.
    pub fn may_pass(&self) -> bool {
        matches!(self.reason, SkipReason::Unavailable | SkipReason::Unreachable)
    }
}

/// The result for one tag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TagResult {
    /// It has a ComponentVersion.
    Known,
    /// It has a ComponentVersion with an earlier digest.
    Moved,
    /// It has none.
    Skipped(Box<Skip>),
    /// It is not read yet, or its ComponentVersion has outlived it.
    Unread,
}

impl TagResult {
    pub(super) fn skip(&self) -> Option<&Skip> {
        if let Self::Skipped(skip) = self { Some(skip) } else { None }
    }
}

/// A few requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Job {
    /// Lists the repositories.
    Catalog,
    /// Lists the tags of a repository.
    Tags {
        /// The repository.
        repository: String,
        /// The tags that webhooks have named. Other tags are only read if they are new. `None` reads all.
        named: Option<BTreeSet<String>>,
        /// Whether to request availability checks for the versions that may have been deleted.
        has_deletions: bool,
    },
    /// Reads tags of a repository.
    Versions {
        /// The repository.
        repository: String,
        /// The tags, each with its last outcome.
        tags: Vec<(String, TagResult)>,
    },
}

/// The result of a [`Job`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Done {
    /// The names of repositories, and why some are missing. Or the tags of a repository, and why the copy of a version
    /// outside the range is not confirmed.
    Listed(Vec<String>, Option<Skip>),
    /// The outcome for each tag, in order.
    Read(Vec<TagResult>),
    /// The job could not be done.
    Failed(Skip),
}

/// The results for one repository.
#[derive(Debug, Default)]
pub(super) struct Repository {
    /// Why its tags are unknown.
    pub(super) failure: Option<Skip>,
    pub(super) tags: BTreeMap<String, TagResult>,
}

/// How far the results of a [`Scan`] are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Results {
    /// Nothing was read yet.
    #[default]
    None,
    /// Jobs have ended since the next scan was scheduled.
    Changed,
    /// The next scan is scheduled.
    Settled,
}

/// The sorts of jobs that take turns, so that a flood of webhooks stops neither a scan nor the webhooks of real pushes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Lane {
    /// Webhooks for repositories that have versions.
    Known,
    /// Webhooks for other repositories. The latest comes first, so that it does not wait for an earlier flood.
    New,
    Unlisted,
    Scan,
}

/// What waits for its turn.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    /// The webhooks for this repository.
    Hinted(String),
    Unlisted,
    Scan,
}

/// What webhooks have said about a repository.
#[derive(Debug, Default)]
struct Hinted {
    tags: BTreeSet<String>,
    has_deletions: bool,
}

/// The progress and the results of the scans of one scope.
#[derive(Debug, Default)]
pub struct Scan {
    mark: String,
    /// The jobs for listed tags that webhooks have named, which come first.
    urgent: VecDeque<Job>,
    hinted: BTreeMap<String, Hinted>,
    /// The jobs for named tags that are not listed. A registry may send its event before it lists the tag.
    unlisted: VecDeque<Job>,
    queue: VecDeque<Job>,
    turns: UniqueQueue<Turn, Lane>,
    running: Option<Job>,
    /// Whether a user or a flood of webhooks has asked for a full scan.
    pub(super) is_requested: bool,
    /// Whether the running full scan was requested. It then looks for deletions, too.
    has_deletions: bool,
    /// When the next full scan starts.
    due: Option<Moment>,
    paused_until: Option<Moment>,
    outages: u32,
    /// Where a scan has stopped. The next one reads this repository last, so that it cannot block the others.
    stopped_at: String,
    /// The full scans since the last one without a problem that may pass.
    attempts: u32,
    /// The number of tags in all repositories.
    tags: usize,
    pub(super) results: Results,
    pub(super) repositories: BTreeMap<String, Repository>,
    /// The tags that are not read, by repository.
    pub(super) passed: BTreeMap<String, Passed>,
    /// Why the copy of a version outside the range is not confirmed, by repository.
    pub(super) unconfirmed: BTreeMap<String, String>,
    /// Why the last full scan is incomplete.
    pub(super) failure: Option<String>,
    pub(super) is_cut: bool,
}

impl Scan {
    /// Starts again if the specs have changed. The result of a running job is then dropped.
    pub fn follow(&mut self, scope: &Scope) {
        if self.mark != scope.mark {
            let due = scope.interval.map(|_| Moment::START);
            *self =
                Self { mark: scope.mark.clone(), due, paused_until: self.paused_until, ..Self::default() };
        }
    }

    /// Queues one job for each repository in `hints`. Too many of them request a full scan instead.
    pub fn hint(&mut self, scope: &Scope, hints: Hints) {
        for hint in hints.0 {
            let Some(name) = hint.repository() else {
                self.is_requested = true;
                continue;
            };
            if !scope.has(name) {
                continue;
            }
            let has_versions = |it: &Repository| it.tags.values().any(|outcome| *outcome == TagResult::Known);
            let lane =
                if self.repositories.get(name).is_some_and(has_versions) { Lane::Known } else { Lane::New };
            let waiting = match self.hinted.get(name) {
                Some(hinted) => hinted.tags.len(),
                None if lane == Lane::Known => 0,
                None => self.hinted.len(),
            };
            if waiting >= MAX_WAITING {
                self.is_requested = true;
                continue;
            }
            let push = if lane == Lane::New { UniqueQueue::push_front } else { UniqueQueue::push_back };
            push(&mut self.turns, &[lane], Turn::Hinted(name.to_owned()));
            let hinted = self.hinted.entry(name.to_owned()).or_default();
            match hint {
                Hint::Pushed(_, tag) => drop(hinted.tags.insert(tag)),
                _ => hinted.has_deletions = true,
            }
        }
    }

    /// Returns whether the results are complete.
    pub fn is_idle(&self) -> bool {
        self.running.is_none()
            && self.urgent.is_empty()
            && self.hinted.is_empty()
            && self.unlisted.is_empty()
            && self.queue.is_empty()
    }

    /// Returns the next job, or when to ask again. `jitter` is from 0 to 1.
    pub fn next(&mut self, scope: &Scope, now: Moment, jitter: f64) -> Result<Job, Option<Moment>> {
        if self.running.is_some() {
            return Err(None);
        }
        if self.is_idle() && self.results == Results::Changed {
            self.results = Results::Settled;
            // The caller can write the status before the next scan starts.
            self.schedule(scope, now, jitter);
            return Err(if self.is_requested { Some(now) } else { self.due });
        }
        if self.queue.is_empty() && (self.is_requested || self.due.is_some_and(|due| due <= now)) {
            self.begin(scope);
        }
        if let Some(until) = self.paused_until.filter(|until| *until > now && !self.is_idle()) {
            return Err(Some(until));
        }
        self.running = self.urgent.pop_front().or_else(|| self.take_turn());
        self.running.clone().ok_or(self.due)
    }

    fn take_turn(&mut self) -> Option<Job> {
        self.turns.push_back(&[Lane::Unlisted], Turn::Unlisted);
        self.turns.push_back(&[Lane::Scan], Turn::Scan);
        loop {
            let job = match self.turns.pop_front()? {
                Turn::Hinted(repository) => {
                    self.hinted.remove(&repository).map(|Hinted { tags, has_deletions }| Job::Tags {
                        repository,
                        named: Some(tags),
                        has_deletions,
                    })
                }
                Turn::Unlisted => self.unlisted.pop_front(),
                Turn::Scan => self.queue.pop_front(),
            };
            if job.is_some() {
                return job;
            }
        }
    }

    fn schedule(&mut self, scope: &Scope, now: Moment, jitter: f64) {
        let may_pass = self.failure.is_some() || self.skips().any(|(.., skip)| skip.may_pass());
        if !may_pass {
            self.attempts = 0;
        }
        let retry = may_pass.then(|| retry::SCAN.delay(self.attempts + 1, jitter));
        let delays = scope.interval.into_iter().chain(retry);
        self.due = delays.map(|delay| now + delay).chain(self.due).min();
    }

    fn begin(&mut self, scope: &Scope) {
        self.has_deletions =
            std::mem::take(&mut self.is_requested) || self.has_deletions && self.failure.is_some();
        (self.due, self.failure, self.is_cut, self.outages) = (None, None, false, 0);
        self.attempts = self.attempts.saturating_add(1);
        // Without an interval, a retry only reads the repositories that webhooks have named.
        let is_retry = scope.interval.is_none() && !self.has_deletions;
        match is_retry.then(|| self.repositories.keys().cloned().collect()).or_else(|| scope.named()) {
            Some(repositories) => self.list(scope, repositories, true),
            None => self.queue.push_back(Job::Catalog),
        }
    }

    fn list(&mut self, scope: &Scope, repositories: Vec<String>, is_complete: bool) {
        let names: BTreeSet<_> = repositories.into_iter().filter(|it| scope.has(it)).collect();
        self.is_cut |= names.len() > MAX_VERSIONS;
        self.repositories.retain(|name, _| !is_complete || names.contains(name));
        self.passed.retain(|name, _| !is_complete || names.contains(name));
        self.unconfirmed.retain(|name, _| !is_complete || names.contains(name));
        self.tags = self.repositories.values().map(|it| it.tags.len()).sum();
        let job = |repository: String| {
            // The job that has failed may have been for a deletion.
            let has_failed = self.repositories.get(&repository).is_some_and(|it| it.failure.is_some());
            Job::Tags { repository, named: None, has_deletions: self.has_deletions || has_failed }
        };
        let (last, first): (Vec<_>, Vec<_>) =
            names.into_iter().take(MAX_VERSIONS).partition(|it| *it <= self.stopped_at);
        self.queue = first.into_iter().chain(last).map(job).collect();
        self.results = Results::Changed;
    }

    /// Takes the result of the running job.
    pub fn end(&mut self, scope: &Scope, done: Done, now: Moment) {
        let Some(job) = self.running.take() else { return };
        self.results = Results::Changed;
        self.count_outage(&job, &done, now);
        match (job, done) {
            (Job::Catalog, Done::Listed(names, failure)) => {
                self.list(scope, names, failure.is_none());
                self.failure = failure.map(|skip| format!("The catalog is incomplete: {}", skip.message));
            }
            (Job::Catalog, Done::Failed(skip)) => {
                self.failure = Some(format!(
                    "{}. If the registry has no catalog, set spec.discovery.components",
                    skip.message
                ));
            }
            (Job::Tags { repository, named, .. }, Done::Listed(tags, unconfirmed)) => {
                if let Some(skip) = unconfirmed {
                    self.unconfirmed.insert(repository.clone(), skip.message);
                } else if named.is_none() {
                    // The job for a webhook only looks for the copies of the named versions.
                    self.unconfirmed.remove(&repository);
                }
                self.queue_tags(scope, repository, tags, named);
            }
            (Job::Tags { repository, .. }, Done::Failed(skip)) => {
                if self.repositories.len() < MAX_VERSIONS || self.repositories.contains_key(&repository) {
                    self.repositories.entry(repository).or_default().failure = Some(skip);
                }
            }
            (Job::Versions { repository, tags }, Done::Read(outcomes)) => {
                self.record(&repository, tags, outcomes);
            }
            (Job::Versions { repository, tags }, Done::Failed(skip)) => {
                self.record(&repository, tags, std::iter::repeat(TagResult::Skipped(skip.into())));
            }
            (Job::Catalog | Job::Tags { .. }, Done::Read(_)) | (Job::Versions { .. }, Done::Listed(..)) => {}
        }
    }

    /// Pauses for as long as the registry asks, and gives up the scan if it stays unreachable.
    fn count_outage(&mut self, job: &Job, done: &Done, now: Moment) {
        let skips: Vec<_> = match done {
            Done::Listed(_, skip) => vec![skip.as_ref().filter(|_| *job == Job::Catalog)],
            Done::Read(outcomes) => outcomes.iter().map(TagResult::skip).collect(),
            Done::Failed(skip) => vec![Some(skip)],
        };
        let wait = skips.iter().flatten().filter_map(|skip| skip.retry_after).max();
        self.paused_until = wait.map(|wait| now + wait.min(retry::SCAN.longest));
        let is_out = skips.iter().all(|skip| skip.is_some_and(|skip| skip.reason == SkipReason::Unreachable));
        self.outages = if is_out { self.outages + 1 } else { 0 };
        if let Some(Some(skip)) =
            skips.first().filter(|_| self.outages >= MAX_OUTAGES && !self.queue.is_empty())
        {
            self.failure = Some(format!("The scan has stopped: {}", skip.message));
            self.queue.clear();
            if let Job::Tags { repository, .. } | Job::Versions { repository, .. } = job {
                self.stopped_at.clone_from(repository);
            }
        }
    }

    fn queue_tags(
        &mut self,
        scope: &Scope,
        name: String,
        tags: Vec<String>,
        named: Option<BTreeSet<String>>,
    ) {
        let mut earlier = self.repositories.remove(&name).unwrap_or_default().tags;
        self.tags -= earlier.len();
        let listed: BTreeSet<_> = tags.into_iter().collect();
        let (mut unlisted, _) =
            scope.select(&name, named.iter().flat_map(|it| it.difference(&listed)).cloned());
        unlisted.truncate(BATCH);
        let (mut tags, passed) = scope.select(&name, listed);
        self.passed.remove(&name);
        if passed != Passed::default() && self.passed.len() < MAX_VERSIONS {
            self.passed.insert(name.clone(), passed);
        }
        let room = MAX_VERSIONS - self.tags;
        self.is_cut |= tags.len() > room;
        tags.extend(unlisted.iter().cloned());
        tags.truncate(room);
        self.tags += tags.len();
        let (mut urgent, mut awaited, mut others) = (Vec::new(), Vec::new(), Vec::new());
        let mut kept = BTreeMap::new();
        for tag in tags {
            let last = earlier.remove(&tag);
            let wanted = match &named {
                Some(_) if unlisted.contains(&tag) => Some(&mut awaited),
                Some(named) if named.contains(&tag) => Some(&mut urgent),
                Some(_) if last.is_some() => None,
                _ => Some(&mut others),
            };
            let last = last.unwrap_or(TagResult::Unread);
            if let Some(wanted) = wanted {
                wanted.push((tag.clone(), last.clone()));
            }
            kept.insert(tag, last);
        }
        let job =
            |tags: &[(String, TagResult)]| Job::Versions { repository: name.clone(), tags: tags.to_vec() };
        for (tags, queue) in
            [(urgent, &mut self.urgent), (awaited, &mut self.unlisted), (others, &mut self.queue)]
        {
            tags.chunks(BATCH).rev().for_each(|tags| queue.push_front(job(tags)));
        }
        self.unlisted.truncate(MAX_UNLISTED);
        if !kept.is_empty() {
            self.repositories.insert(name, Repository { failure: None, tags: kept });
        }
    }

    fn record(
        &mut self,
        name: &str,
        tags: Vec<(String, TagResult)>,
        outcomes: impl IntoIterator<Item = TagResult>,
    ) {
        let Some(repository) = self.repositories.get_mut(name) else { return };
        for ((tag, _), outcome) in tags.into_iter().zip(outcomes) {
            repository.tags.entry(tag).and_modify(|earlier| *earlier = outcome);
        }
    }

    /// Returns the repository, the tag and the cause of each skip.
    pub(super) fn skips(&self) -> impl Iterator<Item = (&str, &str, &Skip)> {
        self.repositories.iter().flat_map(|(name, it)| {
            let tags = it.tags.iter().filter_map(|(tag, outcome)| Some((&**tag, outcome.skip()?)));
            it.failure.iter().map(|skip| ("", skip)).chain(tags).map(move |(tag, skip)| (&**name, tag, skip))
        })
    }
}
