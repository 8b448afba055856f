//! What the actor of a RenderArtifact keeps between reconciles. The events that change it are in `events.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::cleanup::{Attempts, Cleanup};
use super::requests::Owner;
use crate::access::failed_check::FailedCheck;
use crate::naming::object::ObjectName;
use crate::render_artifact::CachedRenderArtifact;
use crate::render_binding::CachedRenderBinding;
use crate::store::pending::PendingWrite;
use crate::time::moment::Moment;

/// How long a registry write without a response may still take effect. It exceeds the timeout of a push and the delay
/// that a proxy may cause. For a deletion, it begins when the controller stops waiting for the response.
pub const UNANSWERED_WRITE: Duration = Duration::from_secs(30);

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

/// What the actor knows from the API server itself, beyond the watch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Reads {
    /// Nothing. The actor reads before it allows a push.
    #[default]
    None,
    /// It has read or created the artifact. That justifies a push, but no deletion.
    Earlier,
    /// It has read the bindings in this reconcile, and has served no request since. That justifies a deletion.
    Fresh,
}

/// What the actor found at its first reconcile.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Start {
    /// There has been no reconcile.
    #[default]
    Pending,
    /// No earlier actor can be deleting the tag.
    Quiet,
    /// A terminating artifact, whose tag an earlier actor may be deleting. No job pushes before `quiet_until`.
    Terminating,
}

/// The work that an actor does in the background, one at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackgroundTask {
    /// It reads the tag.
    Check,
    /// It deletes the tag.
    Cleanup,
}

/// The writes to the tag. They outlast an artifact, because its successor has the same tag.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Writes {
    /// The ticket that is in use.
    pub(super) ticket: Option<Ticket>,
    /// The id of the last ticket.
    pub(super) last_ticket: u64,
    /// A write without a response may take effect until this time.
    pub(super) under_way_until: Option<Moment>,
    /// Requests of a previous actor may take effect until this time. Before it, no tag is deleted and no job pushes to
    /// a terminating artifact.
    pub(super) quiet_until: Moment,
    /// The uid of an artifact that this actor has created and no job has pushed to. The status does not contain this
    /// information, so it is lost when the actor restarts.
    pub(super) untouched: Option<Box<str>>,
    /// The artifact's uid, and whether its tag holds a chart that another client pushed, according to the last job that
    /// could tell. It is kept until the status says the same.
    pub(super) overwritten: Option<(Box<str>, bool)>,
}

/// The checks whether the tag exists.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Checks {
    /// Whether a check or a push has shown the tag since the last attempt to delete it.
    pub(super) is_seen: bool,
    /// The time of the next regular check. `None` until it is scheduled.
    pub(super) due: Option<Moment>,
    /// The earliest time of the next check after a failed one.
    pub(super) not_before: Option<Moment>,
    /// The time of the last check that the report of a cluster has caused.
    pub(super) doubted: Option<Moment>,
    /// Consecutive failed checks.
    pub(super) failures: u32,
    /// The digest that the last check missed. The tag may come back, and a replaced chart is not pushed again.
    pub(super) missed: Option<String>,
}

/// What is known about one artifact. It is dropped when another object takes the name.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Life {
    /// The artifact's uid, and when this actor first saw it.
    pub(super) known_since: Option<(Box<str>, Moment)>,
    /// Whether the artifact has been bound since then by an existing owner.
    pub(super) seen_bound: bool,
    /// A binding of a live Target that has not asked to unbind. No cleanup begins while it is set.
    pub(super) last_binding: Option<Arc<CachedRenderBinding>>,
    /// Until when the artifact waits for the Target of `last_binding`, after another client has deleted all bindings.
    pub(super) rebind_until: Option<Moment>,
    /// The Target that has asked to delete the last binding, before the artifact was deleted.
    pub(super) released_by: Option<Box<Owner>>,
    pub(super) checks: Checks,
    pub(super) cleanup: Cleanup,
}

/// What the actor of a RenderArtifact keeps between reconciles, even after a failed reconcile: tickets must not be lost.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ArtifactMemory {
    /// The artifact as this actor last wrote or read it, until the watch has caught up.
    pub own_artifact: Option<PendingWrite<CachedRenderArtifact>>,
    /// Bindings as this actor last wrote or read them, until the watch has caught up.
    pub own_bindings: BTreeMap<Arc<str>, PendingWrite<CachedRenderBinding>>,
    pub(super) start: Start,
    pub(super) reads: Reads,
    pub(super) task: Option<BackgroundTask>,
    pub(super) writes: Writes,
    pub(super) life: Life,
    /// Since when there has been a binding whose Target does not exist.
    pub(super) lost_since: Option<Moment>,
    /// Whether another artifact with the same repository and tag has been terminating since the last check.
    pub(super) in_doubt: bool,
    /// The uid of the artifact for which an event said that its tag is kept.
    pub(super) announced: Option<Box<str>>,
    /// The content of the tag, read with the credentials of a Target, until the requests of this reconcile are served.
    pub(super) tag_check: Option<TagCheck>,
}

impl ArtifactMemory {
    /// Creates the memory of a new actor. Requests of a previous one may take effect until `quiet_until`.
    pub fn new(quiet_until: Moment) -> Self {
        Self { writes: Writes { quiet_until, ..Writes::default() }, ..Self::default() }
    }

    /// Returns a small function that rebuilds this memory, if it only contains what every bound, idle artifact needs.
    pub fn compact(&self) -> Option<impl Fn() -> Self + use<>> {
        let Self { start, reads, writes: Writes { last_ticket, quiet_until, .. }, .. } = *self;
        let Life { seen_bound, checks: Checks { due, is_seen, .. }, .. } = self.life;
        let (known_since, last_binding) = (self.life.known_since.clone(), self.life.last_binding.clone());
        let restore = move || Self {
            start,
            reads,
            writes: Writes { last_ticket, quiet_until, ..Writes::default() },
            life: Life {
                known_since: known_since.clone(),
                seen_bound,
                last_binding: last_binding.clone(),
                checks: Checks { is_seen, due, ..Checks::default() },
                ..Life::default()
            },
            ..Self::default()
        };
        (restore() == *self).then_some(restore)
    }

    /// Returns the ticket that is in use.
    pub fn ticket(&self) -> Option<&Ticket> {
        self.writes.ticket.as_ref()
    }

    /// Returns the id of the last ticket.
    pub fn last_ticket(&self) -> u64 {
        self.writes.last_ticket
    }

    /// Returns the background task that is running.
    pub fn task(&self) -> Option<BackgroundTask> {
        self.task
    }

    /// Returns whether the bindings were read from the API server in this reconcile, and no request was served since.
    pub fn is_confirmed(&self) -> bool {
        self.reads == Reads::Fresh
    }

    /// Returns whether a check or a push has shown the tag of the artifact `uid` since the last attempt to delete it.
    pub fn has_seen_tag(&self, uid: &str) -> bool {
        self.knows(uid) && self.life.checks.is_seen
    }

    pub(super) fn knows(&self, uid: &str) -> bool {
        self.life.known_since.as_ref().is_some_and(|(known, _)| **known == *uid)
    }

    /// Returns whether the next regular check has a time.
    pub fn is_check_scheduled(&self) -> bool {
        self.life.checks.due.is_some()
    }

    /// Returns the digest that the last check missed.
    pub fn missed(&self) -> Option<&str> {
        self.life.checks.missed.as_deref()
    }

    pub(super) fn attempts(&self) -> Option<&Attempts> {
        match &self.life.cleanup {
            Cleanup::Open(attempts) => Some(attempts),
            Cleanup::Done => None,
        }
    }

    /// Returns whether a registry write of this process may still take effect.
    pub fn write_under_way(&self, now: Moment) -> bool {
        self.writes.ticket.is_some() || self.writes.under_way_until.is_some_and(|until| now < until)
    }

    /// Returns whether the tag is being deleted, or is deleted and the finalizer remains. A new binding or push would
    /// be lost.
    pub fn is_cleaning_up(&self) -> bool {
        self.life.cleanup == Cleanup::Done || self.task == Some(BackgroundTask::Cleanup)
    }

    /// Returns whether the actor can end without losing anything.
    pub fn is_idle(&self, now: Moment) -> bool {
        self.writes.ticket.is_none()
            && self.task.is_none()
            && self.lost_since.is_none()
            && self.idle_at().is_none_or(|at| now >= at)
    }

    /// Returns when all pending writes have certainly ended, as far as that depends on time.
    pub(super) fn idle_at(&self) -> Option<Moment> {
        self.writes.under_way_until.max((self.start == Start::Terminating).then_some(self.writes.quiet_until))
    }

    /// Returns whether certainly no chart was pushed for `artifact`, so that there is no tag to delete.
    pub fn has_nothing_to_delete(&self, artifact: &CachedRenderArtifact) -> bool {
        self.writes.ticket.is_none()
            && self.writes.untouched.as_ref() == Some(&artifact.meta.uid)
            && artifact.status.get().digest.is_none()
    }
}
