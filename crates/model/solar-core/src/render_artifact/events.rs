//! The events that the actor of a RenderArtifact reports to its memory, besides its own writes.

use std::time::Duration;

use super::CachedRenderArtifact;
use super::cleanup::{Cleanup, CleanupProblem, Delay};
use super::memory::{
    ArtifactMemory, BackgroundTask, Life, Reads, Start, TagCheck, Ticket, UNANSWERED_WRITE, Written,
};
use crate::access::failed_check::FailedCheck;
use crate::time::moment::Moment;
use crate::time::retry;

/// The shortest time between two checks for clusters that cannot fetch a chart. Thousands may share it.
const BETWEEN_DOUBTS: Duration = Duration::from_mins(1);

impl ArtifactMemory {
    /// A reconcile begins. Requests of an earlier leader may take effect until `quiet_until`.
    pub fn reconcile_begins(&mut self, quiet_until: Moment) {
        self.bindings_may_change();
        self.writes.quiet_until = self.writes.quiet_until.max(quiet_until);
    }

    /// The bindings have to be read again before anything is deleted.
    pub fn bindings_may_change(&mut self) {
        if self.reads == Reads::Fresh {
            self.reads = Reads::Earlier;
        }
    }

    /// The requests of this reconcile are served.
    pub fn requests_served(&mut self) {
        self.tag_check = None;
    }

    /// The actor has read artifact and bindings from the API server. `is_conclusive` says whether it can tell if the
    /// artifact is bound.
    pub fn read(&mut self, is_conclusive: bool) {
        self.reads = if is_conclusive { Reads::Fresh } else { Reads::Earlier };
    }

    /// The actor sees `artifact`. What it knew about another object of this name is dropped.
    pub fn notice(&mut self, artifact: Option<&CachedRenderArtifact>, now: Moment) {
        if self.start == Start::Pending {
            let is_terminating = artifact.is_some_and(|artifact| artifact.meta.terminating);
            let is_early = is_terminating && now < self.writes.quiet_until;
            self.start = if is_early { Start::Terminating } else { Start::Quiet };
        }
        let uid = artifact.map(|artifact| &artifact.meta.uid);
        if self.life.known_since.as_ref().map(|(uid, _)| uid) != uid {
            self.life = Life { known_since: uid.map(|uid| (uid.clone(), now)), ..Life::default() };
        }
        // A restore of etcd has taken its deletion back, but not that of its tag.
        if artifact.is_some_and(|it| !it.meta.terminating) && self.life.cleanup != Cleanup::default() {
            self.life.cleanup = Cleanup::default();
            self.in_doubt = true;
        }
    }

    /// The actor has created the artifact with this uid.
    pub fn created(&mut self, uid: &str, now: Moment) {
        if self.reads == Reads::None {
            self.reads = Reads::Earlier;
        }
        self.writes.untouched = (!self.write_under_way(now)).then(|| uid.into());
    }

    /// An event has said that the tag of the artifact `uid` is kept.
    pub fn announced(&mut self, uid: &str) {
        self.announced = Some(uid.into());
    }

    /// A job may push for the artifact with this uid.
    pub fn issue_ticket(&mut self, artifact_uid: Option<Box<str>>) -> Ticket {
        self.writes.last_ticket += 1;
        self.writes.ticket.insert(Ticket { id: self.writes.last_ticket, artifact_uid }).clone()
    }

    /// The job with the ticket `id` has ended. `written` is what it has written.
    ///
    /// A ticket that is not in use is ignored, because its end may be reported twice.
    pub fn close_ticket(&mut self, id: u64, written: Written) {
        let writes = &mut self.writes;
        let Some(ticket) = writes.ticket.take_if(|ticket| ticket.id == id) else { return };
        let overwritten = match written {
            Written::Nothing => None,
            Written::TagTaken => Some(true),
            // The tag was free, and may hold this controller's chart now.
            Written::Answered | Written::Unanswered(_) => Some(false),
        };
        if overwritten == Some(false) {
            writes.untouched = None;
        }
        writes.overwritten = ticket.artifact_uid.zip(overwritten).or_else(|| writes.overwritten.take());
        if let Written::Unanswered(sent) = written {
            self.write_may_land(sent + UNANSWERED_WRITE);
        }
    }

    /// A write without a response may take effect until then.
    pub fn write_may_land(&mut self, until: Moment) {
        self.writes.under_way_until = self.writes.under_way_until.max(Some(until));
    }

    /// A push or a check has shown the tag of the artifact `uid`.
    pub fn tag_seen(&mut self, uid: &str) {
        self.life.checks.is_seen |= self.knows(uid);
    }

    /// The next regular check is due then.
    pub fn schedule_check(&mut self, due: Option<Moment>) {
        self.life.checks.due = due;
    }

    /// A cluster cannot fetch the chart, so the next check is brought forward.
    pub fn unfetched(&mut self, now: Moment) {
        let checks = &mut self.life.checks;
        let next = match checks.doubted {
            Some(planned) if planned >= now => planned,
            last => last.map_or(now, |last| now.max(last + BETWEEN_DOUBTS)),
        };
        (checks.doubted, checks.due) = (Some(next), Some(checks.due.map_or(next, |due| due.min(next))));
    }

    /// A check of the tag begins.
    pub fn check_began(&mut self) {
        self.task = Some(BackgroundTask::Check);
    }

    /// An attempt to delete the tag begins. `fingerprint` is what its result depends on besides the registry.
    pub fn cleanup_began(&mut self, fingerprint: String) {
        self.task = Some(BackgroundTask::Cleanup);
        if let Cleanup::Open(attempts) = &mut self.life.cleanup {
            attempts.fingerprint = Some(fingerprint);
        }
    }

    /// The background task has delivered its result.
    pub fn task_ended(&mut self) {
        self.task = None;
    }

    /// The background task has ended without a result. What it wrote may still take effect.
    pub fn task_died(&mut self, now: Moment, jitter: f64) {
        match self.task.take() {
            Some(BackgroundTask::Cleanup) => {
                self.write_may_land(now + UNANSWERED_WRITE);
                let cause = "the attempt was cut short".to_owned();
                self.cleanup_failed(CleanupProblem::Other, cause, Delay::usual(jitter), now);
            }
            Some(BackgroundTask::Check) => {
                self.check_failed(&FailedCheck::default(), now, jitter);
            }
            None => {}
        }
    }

    /// The result of a check is in the status of the artifact `uid`. `missed` is the digest that it did not find.
    pub fn check_succeeded(&mut self, uid: &str, missed: Option<String>) {
        self.tag_seen(uid);
        self.in_doubt = false;
        self.life.checks.failures = 0;
        self.life.checks.missed = missed;
    }

    /// A check has failed. Returns how many have failed in a row.
    pub fn check_failed(&mut self, failed: &FailedCheck, now: Moment, jitter: f64) -> u32 {
        let checks = &mut self.life.checks;
        checks.not_before = Some(now + failed.delay(checks.failures, retry::TAG, jitter));
        // The tag of an artifact in use is checked again soon, not only at the next regular time.
        checks.due = Some(now);
        checks.failures += 1;
        checks.failures
    }

    /// The tag was checked for a Target that wants to bind.
    pub fn checked_for_bind(&mut self, mut tag_check: TagCheck, jitter: f64) {
        let failures = &mut self.life.checks.failures;
        match &mut tag_check.found {
            Ok(_) => *failures = 0,
            Err(failed) => {
                failed.retry_after = Some(failed.delay(*failures, retry::TAG_FOR_BIND, jitter));
                *failures += 1;
            }
        }
        self.tag_check = Some(tag_check);
    }

    /// An attempt to delete the tag could not be made. The problem of an earlier attempt is kept.
    pub fn cleanup_postponed(&mut self, delay: Delay, now: Moment) {
        if let Cleanup::Open(attempts) = &mut self.life.cleanup {
            attempts.postpone(delay, now);
        }
    }

    /// An attempt to delete the tag has failed.
    pub fn cleanup_failed(&mut self, problem: CleanupProblem, cause: String, delay: Delay, now: Moment) {
        if problem != CleanupProblem::NoCredentials {
            // The attempt may have written to the tag.
            self.writes.untouched = None;
        }
        if let Cleanup::Open(attempts) = &mut self.life.cleanup {
            attempts.postpone(delay, now);
            attempts.problem = Some((problem, cause));
        }
    }

    /// Ends the delay after a failed attempt if `fingerprint` differs from that of the attempt.
    pub fn retry_if_changed(&mut self, fingerprint: impl FnOnce() -> String) {
        if let Cleanup::Open(attempts) = &mut self.life.cleanup
            && attempts.retry_at.is_some()
            && attempts.fingerprint != Some(fingerprint())
        {
            attempts.retry_at = None;
        }
    }

    /// The tag is gone, or belongs to another artifact.
    pub fn cleanup_ended(&mut self) {
        self.life.cleanup = Cleanup::Done;
    }
}
