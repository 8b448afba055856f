//! Decides from a Release whether a check is due. A checker may read nothing else.

use crate::check::results::{attempt, decisive, known};
use crate::current_condition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::{STALLED, deliverable, rolled_out};
use solar_api::{
    CheckReference, CheckResult, Release, ReleaseStatus, RolloutPhase, RolloutStatus, StagePhase, StageStatus,
};
use solar_core::delivery::reasons::{DeliverableReason, Need, VersionReason};
use solar_core::release::CachedRelease;
use solar_core::reporting::condition;
use solar_core::rollout;

use super::CheckEnding;
use crate::version::{Arrival, ChartVersion};

pub(super) const UNSEEN: &str = "The controller has not processed the last change yet";
/// The most characters in the message of a RolloutCheck.
pub(super) const MAX_MESSAGE: usize = 1024;

/// Why a check is not tested or recorded now.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Halt {
    /// That may change.
    Wait(String),
    /// The job is over.
    End(CheckEnding),
}

pub(super) fn stop<T>(why: impl Into<String>) -> Result<T, Halt> {
    Err(Halt::End(CheckEnding::Stopped(why.into())))
}

/// Returns whether `found` is `wanted`. An empty text stands for any.
fn fits(wanted: &str, found: &str) -> bool {
    wanted.is_empty() || wanted == found
}

fn is_named(wanted: &CheckReference, found: &CheckReference) -> bool {
    wanted.name == found.name
        && fits(&wanted.stage, &found.stage)
        && fits(&wanted.namespace, &found.namespace)
}

fn asks_for_check(condition: &Condition) -> bool {
    [rolled_out::AWAITING_CHECK, rolled_out::CHECK_FAILED].contains(&&*condition.reason)
}

/// Returns whether no check can follow until something is corrected. Without stages, the main condition is `Ready`, which also repeats
/// the faults of the spec.
fn is_stuck(condition: &Condition) -> bool {
    Need::of(&condition.reason).is_some_and(Need::is_stuck) || STALLED.contains(&&*condition.reason)
}

fn replaced<T>(old: &str, new: &str) -> Result<T, Halt> {
    Err(Halt::End(CheckEnding::Unfinished(format!("The Release has revision {new} now, not {old}"))))
}

/// Returns the status and its main condition, if they describe the spec, and that has `revision`, which is not withdrawn.
fn current<'a>(release: &'a Release, revision: &str) -> Result<(&'a ReleaseStatus, &'a Condition), Halt> {
    if release.metadata.deletion_timestamp.is_some() {
        return stop("it is being deleted");
    }
    let cached = CachedRelease::from(release);
    let both = release.status.as_ref().zip(current_condition(release)).filter(|_| !cached.is_undecided);
    let (status, main) = both.ok_or_else(|| Halt::Wait(UNSEEN.to_owned()))?;
    let version = VersionReason::among(&status.conditions).map(VersionReason::meaning);
    if version.is_some_and(|it| it.need.is_stuck() && !it.may_follow) {
        return stop(&*main.message);
    }
    if cached.version().is_none() && !is_stuck(main) {
        return Err(Halt::Wait(format!("The chart has no version yet. {}", main.message)));
    }
    match &status.rollout {
        Some(state) if !fits(revision, &state.revision) => replaced(revision, &state.revision),
        Some(state) if rollout::withdrawal(state, &state.revision).is_some() => stop(&*main.message),
        _ => Ok((status, main)),
    }
}

/// Returns the stages before `stage`.
fn before<'a>(state: &'a RolloutStatus, stage: &str) -> &'a [StageStatus] {
    let at = state.stages.iter().position(|it| it.name == stage);
    // Without listed stages, the only one has another name in checks.
    &state.stages[..at.unwrap_or(state.stages.len().saturating_sub(1))]
}

/// Returns whether all stages with Targets before `stage` have passed. The status also lists the checks of later stages as open.
fn has_reached(state: &RolloutStatus, stage: &str) -> bool {
    let has_passed =
        |name: &str| state.records.iter().any(|it| it.name == name && it.phase == StagePhase::Passed);
    before(state, stage).iter().all(|it| it.total == 0 || has_passed(&it.name))
}

/// Returns whether the stages before `stage` were all empty or skipped. A check of the first stage is meant to run before any Target.
fn is_untried(state: &RolloutStatus, stage: &str) -> bool {
    let was_skipped = |stage: &StageStatus| {
        stage.done == 0
            && stage.changed() > 0
            && state.records.iter().any(|it| it.name == stage.name && it.unproven)
    };
    let earlier = before(state, stage);
    !earlier.is_empty() && earlier.iter().all(|it| it.total == 0 || was_skipped(it))
}

/// Returns whether `stage` is the first in which the revision changes a Target. Its check still counts: the earlier stages run what the
/// revision gives them, and one Target tries the change before all others.
fn is_first_to_change(state: &RolloutStatus, stage: &str) -> bool {
    let earlier = before(state, stage);
    !earlier.is_empty() && earlier.iter().all(|it| it.done == 0)
}

/// Returns whether anything suggests that the Release has the `wanted` check, so that its name is no typo.
fn exists(release: &Release, status: &ReleaseStatus, wanted: &CheckReference) -> bool {
    let mut stages = release.spec.rollout.iter().flat_map(|it| &it.stages);
    stages.any(|it| fits(&wanted.stage, &it.name) && it.checks.contains(&wanted.name))
        || known(status).iter().any(|it| is_named(wanted, it))
        || !fits(&wanted.namespace, release.metadata.namespace.as_deref().unwrap_or_default())
}

/// A check in one attempt of its revision.
#[derive(Debug)]
pub(super) struct Turn {
    pub check: CheckReference,
    pub attempt: i32,
    /// Whether the change has reached no Target, because it leaves the earlier stages as they are.
    precedes_change: bool,
}

impl Turn {
    /// Returns the `message` of its test, with what that test cannot have seen.
    pub fn describe(&self, message: &str) -> String {
        let remark = if self.precedes_change {
            "The change only begins in this stage, so the test has not seen it. "
        } else {
            ""
        };
        remark.chars().chain(message.chars()).take(MAX_MESSAGE).collect()
    }
}

/// Succeeds once the Release has the `wanted` version of its chart. What has become of an earlier version does not matter.
pub(super) fn has_version(release: &Release, wanted: &ChartVersion) -> Result<(), Halt> {
    let none = ReleaseStatus::default();
    let range = release.spec.chart.as_ref().map(|it| &*it.version);
    match wanted.arrival(range, release.status.as_ref().unwrap_or(&none)) {
        Arrival::Chosen => Ok(()),
        Arrival::Awaited(why) => Err(Halt::Wait(why)),
        Arrival::Overtaken(why) => Err(Halt::End(CheckEnding::Unfinished(why))),
        Arrival::Excluded(why) => stop(why),
    }
}

/// Returns the check to test now. Empty fields of `wanted` stand for any.
pub(super) fn due(release: &Release, wanted: &CheckReference) -> Result<Turn, Halt> {
    let (status, main) = current(release, &wanted.revision)?;
    let state = status.rollout.as_ref();
    let staged = state.filter(|it| it.phase == RolloutPhase::Staged);
    let hold = condition::find(&status.conditions, deliverable::TYPE)
        .filter(|it| DeliverableReason::named(&it.reason).is_some_and(|it| it.meaning().withholds_revision));
    let is_asked = asks_for_check(main) || hold.is_some_and(asks_for_check);

    let is_own =
        |it: &CheckReference| is_named(wanted, it) && state.is_none_or(|state| state.revision == it.revision);
    let is_empty =
        |stage: &str| staged.iter().flat_map(|it| &it.stages).any(|it| it.name == stage && it.total == 0);
    let open: Vec<_> = status.open_checks.iter().filter(|it| is_own(it) && !is_empty(&it.stage)).collect();
    let reached = open
        .iter()
        .copied()
        .filter(|it| is_asked && staged.is_none_or(|state| has_reached(state, &it.stage)));
    let has_failed = |check: &CheckReference| {
        decisive(status).any(|it| it.check == *check && it.result == CheckResult::Failed)
    };
    match &reached.collect::<Vec<_>>()[..] {
        [] => {}
        [only] if !fits(&wanted.revision, &only.revision) => {
            return replaced(&wanted.revision, &only.revision);
        }
        [only] if !fits(&wanted.scope, &only.scope) => {
            return stop("the stages were edited, so --scope is outdated");
        }
        // Otherwise the job of each later commit would test it again, until it passes by luck.
        [only] if wanted.revision.is_empty() && has_failed(only) => {
            let CheckReference { name, revision, .. } = only;
            return stop(format!(
                "revision {revision} has failed the check {name}: to test it again, add --revision {revision}"
            ));
        }
        [only] if staged.is_some_and(|it| is_untried(it, &only.stage)) => {
            let CheckReference { revision, stage, .. } = only;
            return stop(format!(
                "no Target runs revision {revision}, because the stages before {stage} are empty or were skipped. So a test would \
                 judge the earlier revision. To go on without a test, record the result with --revision {revision} --pass"
            ));
        }
        [only] => {
            let precedes_change = staged.is_some_and(|it| is_first_to_change(it, &only.stage));
            return Ok(Turn { check: (*only).clone(), attempt: attempt(status, only), precedes_change });
        }
        several => {
            let flags: Vec<_> = several
                .iter()
                .map(|it| format!("--stage {} --check-namespace {}", it.stage, it.namespace))
                .collect();
            return stop(format!("choose one of: {}", flags.join("; ")));
        }
    }

    let cause = hold.filter(|_| main.status == "True").unwrap_or(main);
    if is_stuck(cause) {
        return stop(&*cause.message);
    }
    let awaited =
        if cause.status == "True" { "The change has not reached all Targets yet" } else { &cause.message };
    let wait = || Err(Halt::Wait(awaited.to_owned()));
    // Without stages, the Targets ask for checks a moment after the Release has seen its edit.
    let is_over =
        cause.status == "True" && (state.is_some() || status.targets.is_none_or(|it| it.installing == 0));
    let (name, last) = (&wanted.name, decisive(status).rfind(|it| state.is_some() && is_own(&it.check)));
    let not_needed = |why| Err(Halt::End(CheckEnding::NotNeeded(why)));
    match last.map(|it| (&it.check.revision, it.result)) {
        _ if !open.is_empty() => wait(),
        Some((revision, CheckResult::Passed)) => {
            not_needed(format!("Revision {revision} has already passed the check {name}"))
        }
        Some((revision, _)) if is_over => {
            stop(format!("revision {revision} has failed the check {name}, and no stage asks for it again"))
        }
        _ if (is_over || is_asked) && !exists(release, status, wanted) => stop(format!(
            "it has no check {name}: correct the name or --stage. For the check of a ReferenceGrant, add --check-namespace"
        )),
        _ if is_over => not_needed(format!("No change waits for the check {name}")),
        _ => wait(),
    }
}

/// Succeeds if a result still describes `tested`. After another edit, the test may have seen either revision.
pub(super) fn still_counts(release: &Release, turn: &Turn) -> Result<(), Halt> {
    let tested = &turn.check;
    let (status, _) = current(release, &tested.revision)?;
    if attempt(status, tested) != turn.attempt {
        let why = "The revision was withdrawn and resumed during the test";
        return Err(Halt::End(CheckEnding::Unfinished(why.to_owned())));
    }
    // Another job may have passed it meanwhile, which a failure takes back.
    if status.open_checks.contains(tested) || status.rollout.is_some() && known(status).contains(tested) {
        Ok(())
    } else {
        Err(Halt::End(CheckEnding::Unfinished(
            "The Release or its stages have changed during the test".to_owned(),
        )))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn check(stage: &str) -> Value {
        json!({ "name": "smoke", "revision": "r2", "stage": stage, "namespace": "fleet" })
    }

    /// Returns a Release whose stages `eu` and `us` follow `canary`, and need `smoke`. The first word is its reason.
    fn release(words: &str) -> Release {
        let condition = |type_: &str, reason: &str| {
            json!({
                "type": type_, "status": if reason == "Complete" { "True" } else { "False" }, "reason": reason, "message": reason,
                "observedGeneration": 2, "lastTransitionTime": "2026-01-01T00:00:00Z",
            })
        };
        let mut words = words.split(' ');
        let reason = words.next().unwrap();
        let stages = ["canary", "eu", "us"].map(|name| solar_api::StageStatus {
            name: name.into(),
            total: 1,
            ..Default::default()
        });
        let mut it = json!({
            "metadata": { "namespace": "fleet", "name": "web", "generation": 2 },
            "spec": { "componentVersionRef": { "name": "web" }, "rollout": { "stages": [{ "name": "eu", "checks": ["smoke"] }] } },
            "status": {
                "conditions": [condition("RolledOut", reason), condition("Ready", reason)], "openChecks": [], "checks": [],
                "rollout": {
                    "phase": if reason == "Complete" { reason } else { "Staged" }, "revision": "r2", "stable": "r1",
                    "stages": stages, "records": [],
                },
            },
        });
        let push = |list: &mut Value, item| list.as_array_mut().unwrap().push(item);
        for word in words {
            let status = &mut it["status"];
            match word.split_once('=').unwrap_or((word, "")) {
                ("open", stage) => push(&mut status["openChecks"], check(stage)),
                ("done", stage) => {
                    push(&mut status["rollout"]["records"], json!({ "name": stage, "phase": "Passed" }));
                }
                ("result", result) => push(
                    &mut status["checks"],
                    json!({ "check": check("eu"), "attempt": 1, "result": result, "author": "ci" }),
                ),
                ("hold", reason) => push(&mut status["conditions"], condition("Deliverable", reason)),
                (field @ ("revision" | "next"), id) => status["rollout"][field] = id.into(),
                ("no-eu", _) => status["rollout"]["stages"][1]["total"] = 0.into(),
                ("no-canary", _) => status["rollout"]["stages"][0]["total"] = 0.into(),
                ("skipped", _) => status["rollout"]["records"][0]["unproven"] = true.into(),
                ("returned", _) => status["rollout"]["stages"][0]["done"] = 1.into(),
                ("unchanged", _) => status["rollout"]["stages"][0]["unchanged"] = 1.into(),
                ("widened", _) => status["openChecks"][0]["scope"] = "wider".into(),
                ("withdrawn", _) => status["rollout"]["withdrawn"] = json!([{ "revision": "r2" }]),
                ("resumed", keeps) => {
                    status["rollout"]["attempts"] =
                        json!([{ "revision": "r2", "number": 2, "keepsPasses": keeps == "stable" }]);
                }
                ("installing", _) => {
                    status["targets"] = json!({ "installed": 0, "installing": 1, "failed": 0, "unknown": 0 });
                }
                ("edited", _) => it["metadata"]["generation"] = 3.into(),
                ("unstaged", _) => {
                    (it["spec"]["rollout"], it["status"]["rollout"]) = (Value::Null, Value::Null);
                }
                _ => panic!("{word}"),
            }
        }
        serde_json::from_value(it).unwrap()
    }

    #[test]
    fn a_check_is_due_once_the_stages_before_its_own_have_passed() {
        for (words, wanted, expected) in [
            ("Soaking open=eu open=us", "smoke", "Wait"),
            ("AwaitingCheck open=eu open=us", "smoke", "Wait"),
            ("AwaitingCheck done=canary open=eu open=us", "smoke", "Ok(\"eu"),
            ("AwaitingCheck done=canary open=eu open=us", "smoke us", "Wait"),
            ("AwaitingCheck done=canary open=eu open=us no-eu", "smoke", "Ok(\"us"),
            ("AwaitingCheck done=canary open=eu edited", "smoke", "not processed"),
            ("AwaitingCheck done=canary open=eu", "smok", "no check smok"),
            ("AwaitingCheck done=canary open=eu", "smoke eu r1", "Unfinished"),
            ("AwaitingCheck open=eu no-canary", "smoke", "no Target runs revision r2"),
            ("AwaitingCheck done=canary skipped open=eu", "smoke", "no Target runs revision r2"),
            ("AwaitingCheck done=canary skipped returned open=eu", "smoke", "Ok(\"eu"),
            ("AwaitingCheck done=canary skipped unchanged open=eu", "smoke", "Ok(\"eu"),
            ("AwaitingCheck done=canary skipped done=eu open=us", "smoke", "Ok(\"us"),
            ("AwaitingCheck open=canary", "smoke", "Ok(\"canary"),
            ("Paused done=canary open=eu", "smoke", "Wait"),
            ("CheckFailed done=canary open=eu result=Failed", "smoke", "add --revision r2"),
            ("CheckFailed done=canary open=eu result=Failed", "smoke eu r2", "Ok(\"eu"),
            ("CheckFailed open=eu result=Failed", "smoke", "Stopped"),
            ("AwaitingCheck done=canary open=eu result=Failed resumed", "smoke", "Ok(\"eu"),
            ("Progressing result=Passed resumed", "smoke", "Wait"),
            ("Progressing result=Passed resumed=stable", "smoke", "already passed"),
            ("Complete result=Failed resumed", "smoke", "NotNeeded"),
            ("BudgetExceeded done=canary open=eu", "smoke", "Stopped"),
            ("RevisionNotStored done=canary open=eu", "smoke", "Stopped"),
            ("Progressing done=canary result=Passed", "smoke", "already passed"),
            ("Progressing done=canary result=Passed open=us", "smoke", "Wait"),
            ("Paused withdrawn result=Passed", "smoke", "Stopped"),
            ("Complete", "smoke", "NotNeeded"),
            ("Complete", "smok", "no check smok"),
            ("Complete edited", "smoke", "not processed"),
            ("Complete next=r3", "smoke", "not processed"),
            ("Complete result=Failed", "smoke", "has failed"),
            ("Complete hold=Held", "smoke", "Stopped"),
            ("Complete hold=AwaitingCheck open=us", "smoke", "Ok(\"us"),
            ("Complete hold=AwaitingCheck open=eu open=us", "smoke", "choose one"),
            ("AwaitingCheck open=all unstaged", "smoke", "Ok(\"all"),
            ("Complete result=Passed installing unstaged", "smoke", "has not reached all Targets"),
            ("NotAccepted unstaged", "smoke", "Stopped"),
            ("RemovalUnconfirmed unstaged", "smoke", "Wait"),
            ("Complete result=Passed unstaged", "smoke", "NotNeeded"),
        ] {
            let mut parts = wanted.split(' ').map(str::to_owned);
            let mut next = || parts.next().unwrap_or_default();
            let check =
                CheckReference { name: next(), stage: next(), revision: next(), ..Default::default() };
            let found = format!("{:?}", due(&release(words), &check).map(|it| it.check.stage));
            assert!(found.contains(expected), "{words}, {wanted}: {found}");
        }
    }

    #[test]
    fn a_test_is_known_to_miss_a_change_that_no_earlier_target_has() {
        for (words, expected) in [
            ("AwaitingCheck done=canary returned open=eu", false),
            ("AwaitingCheck done=canary unchanged open=eu", true),
            ("AwaitingCheck open=canary", false),
            ("AwaitingCheck open=all unstaged", false),
        ] {
            let check = CheckReference { name: "smoke".into(), ..Default::default() };
            let message = due(&release(words), &check).unwrap().describe(&"x".repeat(MAX_MESSAGE));
            assert_eq!((message.contains("has not seen"), message.len()), (expected, MAX_MESSAGE), "{words}");
        }
    }

    #[test]
    fn a_result_only_counts_while_its_revision_and_scope_stay() {
        for (words, expected) in [
            ("Paused open=eu", "Ok"),
            ("Progressing result=Passed", "Ok"),
            ("AwaitingCheck open=eu edited", "Wait"),
            ("Progressing revision=r3 result=Failed", "Unfinished"),
            ("AwaitingCheck open=eu widened result=Failed", "Unfinished"),
            ("AwaitingCheck result=Failed unstaged", "Unfinished"),
            ("Withdrawn withdrawn", "Stopped"),
            ("AwaitingCheck open=eu resumed", "withdrawn and resumed"),
        ] {
            let check = serde_json::from_value(check("eu")).unwrap();
            let turn = Turn { check, attempt: 1, precedes_change: false };
            let found = format!("{:?}", still_counts(&release(words), &turn));
            assert!(found.contains(expected), "{words}: {found}");
        }
    }
}
