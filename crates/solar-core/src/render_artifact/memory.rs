//! What the actor of a RenderArtifact keeps between reconciles.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::backoff::FailedCheck;
use crate::moment::Moment;
use crate::object::ObjectName;
use crate::pending::PendingWrite;
use crate::render_artifact::CachedRenderArtifact;
use crate::render_binding::CachedRenderBinding;

/// How long a registry write without a response may still take effect. It exceeds the request timeout and the delay
/// that a proxy may cause.
pub const UNANSWERED_WRITE: Duration = Duration::from_secs(30);

/// The average number of charts that are checked in a second after a start.
const FIRST_CHECKS_PER_SECOND: u32 = 50;
/// The shortest period over which the checks after a start are spread.
const LEAST_SPREAD: Duration = Duration::from_secs(60);

/// Options for RenderArtifacts, set once at start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArtifactOptions {
    /// How long an artifact that has never been bound is kept.
    pub unbound_grace: Duration,
    /// The interval of checks whether the tag still exists; `None` turns them off.
    pub check_interval: Option<Duration>,
}

impl ArtifactOptions {
    /// Returns how long objects of a restored backup wait for their Target. Targets are restored last, and a large backup
    /// takes a while.
    pub fn restore_grace(&self) -> Duration {
        self.unbound_grace * 12
    }

    /// Returns how soon to check a chart that was pushed before this process saw its artifact. The API server may have
    /// been restored from a backup, and the chart may have been deleted after that backup. `count` is the number of all
    /// artifacts.
    pub fn first_check_within(&self, count: usize) -> Option<Duration> {
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        let within = (Duration::from_secs(1) / FIRST_CHECKS_PER_SECOND).saturating_mul(count);
        self.check_interval.map(|interval| within.max(LEAST_SPREAD).min(interval))
    }
}

/// Permission to push a chart. Only one job at a time has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ticket {
    /// Identifies the ticket within this actor.
    pub id: u64,
    /// The artifact's uid when the ticket was issued; `None` if there was no artifact, as for a RenderTask without a
    /// Target.
    pub artifact_uid: Option<Box<str>>,
}

/// What a job has written to the registry with its ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Written {
    /// Nothing, so the tag is unchanged.
    Nothing,
    /// Nothing, because the tag holds a chart that another client pushed.
    TagTaken,
    /// Writes that all received a response.
    Answered,
    /// A write without a response, sent at this time.
    Unanswered(Moment),
}

/// Why the last attempt to delete the tag failed. It decides the answer to a Target that wants to bind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CleanupProblem {
    /// There are no credentials for the tag: its Registry, a ReferenceGrant or a Secret is missing or wrong. The
    /// credentials of a Target that wants to bind may help.
    NoCredentials,
    /// The registry does not support deletion. The tag can be used again.
    Refused,
    /// Any other failure. The next attempt may succeed.
    Other,
}

/// The content of a tag, read with the credentials of a Target. It is valid only in the reconcile that received it,
/// because a later cleanup may change the tag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TagCheck {
    /// The uid of the artifact whose tag was read.
    pub uid: Box<str>,
    /// The Registry whose credentials were used.
    pub registry: ObjectName,
    /// The digest of the tag, `None` if there is no tag, or why it could not be read.
    pub found: Result<Option<String>, FailedCheck>,
}

/// The progress of deleting the tag.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cleanup {
    /// Failed attempts since the last success.
    pub failures: u32,
    /// The earliest time of the next attempt.
    pub retry_at: Option<Moment>,
    /// Whether the tag is gone, or belongs to another artifact. Then the finalizer can be removed.
    pub done: bool,
    /// Why the last attempt failed, in one sentence.
    pub cause: Option<String>,
    /// The kind of the last failure.
    pub problem: Option<CleanupProblem>,
    /// Registries of Targets that wanted to bind while the artifact had no valid credentials. If one of them has the
    /// tag's host, its credentials can be used.
    pub other_registries: BTreeSet<ObjectName>,
    /// What the last result depended on besides the registry. If it changes, the next attempt is made at once.
    pub fingerprint: Option<String>,
}

/// What the actor of a RenderArtifact keeps between reconciles, even after one that failed: tickets must not be lost.
#[allow(
    clippy::struct_excessive_bools,
    reason = "each is a mark of its own, set and cleared for its own reason"
)]
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ArtifactMemory {
    /// The artifact as this actor last wrote or read it, until the watch has caught up.
    pub own_artifact: Option<PendingWrite<CachedRenderArtifact>>,
    /// Bindings as this actor last wrote or read them, until the watch has caught up.
    pub own_bindings: BTreeMap<Arc<str>, PendingWrite<CachedRenderBinding>>,
    /// The uid of an artifact that this actor has created and no job has pushed to. The status does not contain this
    /// information, so it is lost when the actor restarts.
    pub untouched: Option<Box<str>>,
    /// The ticket that is in use.
    pub ticket: Option<Ticket>,
    /// The artifact's uid, and whether its tag holds a chart that another client pushed, according to the last job that
    /// could tell. It is kept until the status says the same.
    pub overwritten: Option<(Box<str>, bool)>,
    /// The id of the last ticket.
    pub last_ticket: u64,
    /// A registry write without a response may take effect until this time.
    pub under_way_until: Option<Moment>,
    /// Requests of a previous actor may take effect until this time. Before it, no tag is deleted and no job pushes to
    /// a terminating artifact.
    pub quiet_until: Moment,
    /// Whether the artifact was already terminating at the first reconcile.
    pub terminating_at_start: bool,
    /// Whether the first reconcile has begun.
    pub started: bool,
    /// Whether this actor has read or written artifact and bindings itself. The watch alone does not justify a push.
    pub trusted: bool,
    /// The artifact's uid, and when this actor first saw it.
    pub known_since: Option<(Box<str>, Moment)>,
    /// Whether the artifact has been bound since then by an existing owner.
    pub seen_bound: bool,
    /// A binding of a live Target that has not asked to unbind. No cleanup begins while it is set.
    pub last_binding: Option<Arc<CachedRenderBinding>>,
    /// Until when the artifact waits for the Target of `last_binding`, after another client has deleted all bindings.
    pub rebind_until: Option<Moment>,
    /// Since when there has been a binding whose Target does not exist.
    pub lost_since: Option<Moment>,
    /// Whether the bindings were read from the API server in this reconcile, and no request has been served since.
    pub confirmed: bool,
    /// The uid of a terminating, bound artifact whose tag was checked.
    pub checked: Option<Box<str>>,
    /// When to check the tag of a live artifact, which other clients may have deleted. `None` until it is scheduled.
    pub check_at: Option<Moment>,
    /// The digest that the last check missed. The tag may come back, and a replaced chart is not pushed
    /// again.
    pub missed: Option<String>,
    /// Whether another artifact with the same repository and tag has been terminating since the last check.
    pub in_doubt: bool,
    /// The earliest time of the next check after a failed one.
    pub check_not_before: Option<Moment>,
    /// Consecutive failed checks.
    pub check_failures: u32,
    /// The uid of the artifact for which an event said that its tag is kept.
    pub announced: Option<Box<str>>,
    /// Whether a background task (a check or a cleanup) is running.
    pub background_task: bool,
    /// Whether the last background task was a cleanup.
    pub cleaning: bool,
    /// The progress of deleting the tag.
    pub cleanup: Cleanup,
    /// The content of the tag, read with the credentials of a Target. It is removed when the requests of this reconcile
    /// are served.
    pub tag_check: Option<TagCheck>,
}

impl ArtifactMemory {
    /// Creates the memory of a new actor. Requests of a previous one may take effect until `quiet_until`.
    pub fn new(quiet_until: Moment) -> Self {
        Self { quiet_until, ..Self::default() }
    }

    /// Returns a small function that rebuilds this memory, if it only contains what every bound, idle artifact needs.
    pub fn compact(&self) -> Option<impl Fn() -> Self + use<>> {
        let Self { last_ticket, quiet_until, started, trusted, seen_bound, check_at, .. } = *self;
        let (known_since, last_binding) = (self.known_since.clone(), self.last_binding.clone());
        let restore = move || Self {
            last_ticket,
            quiet_until,
            started,
            trusted,
            known_since: known_since.clone(),
            seen_bound,
            last_binding: last_binding.clone(),
            check_at,
            ..Self::default()
        };
        (restore() == *self).then_some(restore)
    }

    /// Updates what depends on the identity of `artifact`.
    pub fn notice(&mut self, artifact: Option<&CachedRenderArtifact>, now: Moment) {
        if !self.started {
            self.started = true;
            let is_terminating = artifact.is_some_and(|artifact| artifact.meta.terminating);
            self.terminating_at_start = is_terminating && now < self.quiet_until;
        }
        let uid = artifact.map(|artifact| &artifact.meta.uid);
        if self.known_since.as_ref().map(|(uid, _)| uid) != uid {
            self.known_since = uid.map(|uid| (uid.clone(), now));
            self.seen_bound = false;
            self.last_binding = None;
            self.cleanup = Cleanup::default();
            self.checked = None;
            self.check_at = None;
            self.check_not_before = None;
            self.check_failures = 0;
            self.missed = None;
        }
    }

    /// Returns whether a registry write of this process may still take effect.
    pub fn write_under_way(&self, now: Moment) -> bool {
        self.ticket.is_some() || self.under_way_until.is_some_and(|until| now < until)
    }

    /// Returns whether the tag is being deleted, or is deleted and the finalizer remains. A new binding or push would
    /// be lost.
    pub fn is_cleaning_up(&self) -> bool {
        self.cleanup.done || (self.background_task && self.cleaning)
    }

    /// Returns whether the actor can end without losing anything.
    pub fn is_idle(&self, now: Moment) -> bool {
        !self.write_under_way(now)
            && !self.background_task
            && self.lost_since.is_none()
            && (!self.terminating_at_start || now >= self.quiet_until)
    }

    /// Returns when all pending writes have certainly ended, as far as that depends on time.
    pub(super) fn idle_at(&self) -> Option<Moment> {
        self.under_way_until.max(self.terminating_at_start.then_some(self.quiet_until))
    }

    /// Notes that this actor has created the artifact with this uid.
    pub fn created(&mut self, uid: &str, now: Moment) {
        self.untouched = (!self.write_under_way(now)).then(|| uid.into());
    }

    /// Returns whether certainly no chart was pushed for `artifact`, so that there is no tag to delete.
    pub fn has_nothing_to_delete(&self, artifact: &CachedRenderArtifact) -> bool {
        self.ticket.is_none()
            && self.untouched.as_ref() == Some(&artifact.meta.uid)
            && artifact.status.get().digest.is_none()
    }

    /// Closes the ticket `id`. `written` is what its job has written.
    ///
    /// A ticket that is not in use is ignored, because its end may be reported twice.
    pub fn close_ticket(&mut self, id: u64, written: Written) {
        let Some(ticket) = self.ticket.take_if(|ticket| ticket.id == id) else { return };
        let overwritten = match written {
            Written::Nothing => None,
            Written::TagTaken => Some(true),
            // The tag was free, and may hold this controller's chart now.
            Written::Answered | Written::Unanswered(_) => Some(false),
        };
        if overwritten == Some(false) {
            self.untouched = None;
        }
        self.overwritten = ticket.artifact_uid.zip(overwritten).or_else(|| self.overwritten.take());
        if let Written::Unanswered(since) = written {
            let until = since + UNANSWERED_WRITE;
            self.under_way_until = Some(self.under_way_until.map_or(until, |earlier| earlier.max(until)));
        }
    }
}
