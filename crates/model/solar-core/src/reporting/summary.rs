//! The conditions `Ready`, `Reconciling` and `Stalled`.
//!
//! Programs such as `kubectl wait`, Helm, Flux and Argo CD read them without knowing the kind, by the rules of [kstatus].
//!
//! [kstatus]: https://github.com/kubernetes-sigs/cli-utils/tree/master/pkg/kstatus

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use solar_api::conditions::{
    FAILED, HARMLESS, REQUIRED, STALLED, accepted, available, chart_available, deletion_blocked, deliverable,
    discovered, following, oci_cleanup, ready, release_resolved, render_task, summary,
};

use crate::delivery::reasons::RolloutReason;
use crate::reporting::condition::{self, Status, Wanted};

/// The message of `Ready` if it follows from the other conditions.
pub const DONE: &str = "Nothing is left to do";

/// How the conditions of an object are summarized.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Whether the kind sets `Ready` itself. Otherwise `Ready` repeats the first condition that is not as it should be.
    pub has_own_ready: bool,
    /// Whether no attempt follows a failed one until a user changes something.
    pub is_final: bool,
}

impl Summary {
    /// Sets `Ready`, `Reconciling` and `Stalled` to what the other conditions say.
    pub fn apply(self, conditions: &mut Vec<Condition>, generation: i64, now: Timestamp) {
        // What Targets make of a Release often follows from another of its conditions.
        let problems = conditions.iter().filter(|it| is_problem(conditions, it));
        let mut problem = problems.min_by_key(|it| it.type_ == deliverable::TYPE).cloned();
        if !self.has_own_ready {
            problem = problem.or_else(|| awaited_verdict(conditions, generation, now));
            let is_unknown = |it: &Condition| it.status == Status::Unknown.as_str();
            let status =
                if problem.as_ref().is_some_and(is_unknown) { Status::Unknown } else { Status::False };
            let wanted = match &problem {
                Some(problem) => repeated(problem, summary::READY, status, generation, now),
                None => Wanted::yes(summary::READY, summary::READY, DONE).condition(generation, Time(now)),
            };
            condition::put(conditions, wanted);
        }
        let ready = condition::find(conditions, summary::READY);
        let problem = ready.filter(|ready| ready.status != Status::True.as_str()).cloned().or(problem);
        let is_stalled = problem.as_ref().is_some_and(|problem| self.is_stalled(&problem.reason));
        for (type_, holds) in [(summary::RECONCILING, !is_stalled), (summary::STALLED, is_stalled)] {
            match problem.as_ref().filter(|_| holds) {
                Some(problem) => {
                    condition::put(conditions, repeated(problem, type_, Status::True, generation, now));
                }
                None => conditions.retain(|condition| condition.type_ != type_),
            }
        }
    }

    /// Like [`condition::updated`], with the summary of the result.
    pub fn updated(
        self,
        stored: &[Condition],
        wanted: &[Wanted],
        generation: i64,
        now: Timestamp,
    ) -> Option<Vec<Condition>> {
        let updated = condition::updated(stored, wanted, generation, now);
        let mut conditions = updated.unwrap_or_else(|| stored.to_vec());
        self.apply(&mut conditions, generation, now);
        (!condition::same(&conditions, stored)).then_some(conditions)
    }

    fn is_stalled(self, reason: &str) -> bool {
        RolloutReason::named(reason).map_or_else(
            || STALLED.contains(&reason) || self.is_final && FAILED.contains(&reason),
            |it| it.meaning().sets_stalled,
        )
    }
}

/// Returns whether something keeps an object from becoming ready or from discovering versions, or it or its tag from being deleted.
pub fn has_problem(conditions: &[Condition]) -> bool {
    let is_harmless = |reason: &&str| ready::HARMLESS.contains(reason) || HARMLESS.contains(reason);
    let ready = condition::find(conditions, summary::READY);
    let failed = ready.filter(|ready| ready.status == Status::False.as_str());
    failed.is_some_and(|ready| !is_harmless(&&*ready.reason))
        || condition::is_true(conditions, deletion_blocked::TYPE)
        || [oci_cleanup::TYPE, chart_available::TYPE]
            .iter()
            .any(|it| condition::find(conditions, it).is_some())
        || [discovered::TYPE, following::TYPE]
            .iter()
            .any(|it| condition::find(conditions, it).is_some_and(|it| it.status == Status::False.as_str()))
}

/// Returns the generation that `Ready` describes.
pub fn observed_generation(conditions: &[Condition]) -> Option<i64> {
    condition::find(conditions, summary::READY)?.observed_generation
}

/// Returns whether `condition`, one of `all`, keeps the object from being ready.
fn is_problem(all: &[Condition], condition: &Condition) -> bool {
    match (&*condition.type_, &*condition.reason) {
        // These conditions report progress, and may remain after a success.
        (render_task::JOB_FAILED | render_task::JOB_SCHEDULED, _) => {
            !condition::is_true(all, render_task::JOB_SUCCEEDED)
        }
        // Such a ComponentVersion is not checked, and can be used.
        (available::TYPE, available::NO_DIGEST | available::REGISTRY_NOT_CONFIGURED) => false,
        (type_, _) => REQUIRED.contains(&type_) && condition.status != Status::True.as_str(),
    }
}

/// Returns what a ReleaseBinding waits for if `Accepted` is missing, or describes an earlier spec.
fn awaited_verdict(all: &[Condition], generation: i64, now: Timestamp) -> Option<Condition> {
    condition::find(all, release_resolved::TYPE)?;
    let verdict = condition::find(all, accepted::TYPE);
    let is_current = verdict.is_some_and(|verdict| verdict.observed_generation == Some(generation));
    let message = "Waits for the Target to accept the Release";
    let waits = Wanted::unknown(accepted::TYPE, summary::AWAITING_TARGET, message);
    (!is_current).then(|| waits.condition(generation, Time(now)))
}

/// Returns a condition of `type_` with the reason and message of `problem`.
fn repeated(problem: &Condition, type_: &str, status: Status, generation: i64, now: Timestamp) -> Condition {
    Condition {
        type_: type_.to_owned(),
        status: status.as_str().to_owned(),
        observed_generation: Some(generation),
        last_transition_time: Time(now),
        ..problem.clone()
    }
}
