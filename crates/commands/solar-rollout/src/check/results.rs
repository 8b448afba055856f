//! Records the result of a test or a review as a RolloutCheck.

use std::collections::BTreeSet;

use jiff::Timestamp;
use kube::Client;
use kube::api::{Api, PostParams};
use solar_api::{CheckRecord, CheckReference, CheckResult, ReleaseStatus, RolloutCheck, RolloutCheckSpec};
use solar_core::naming::fit::fit;
use solar_core::naming::object::ObjectName;
use solar_core::rollout::attempts;
use solar_fleet::Problem;

use crate::order;

/// Returns the checks that `status` knows: the open ones, and those with a result. Each has its latest scope.
pub fn known(status: &ReleaseStatus) -> BTreeSet<&CheckReference> {
    let mut known = BTreeSet::<&CheckReference>::new();
    for check in status.open_checks.iter().chain(status.checks.iter().rev().map(|it| &it.check)) {
        if !known.iter().any(|it| it.is_like(check)) {
            known.insert(check);
        }
    }
    known
}

/// Returns the current attempt of the revision of `check`.
pub fn attempt(status: &ReleaseStatus, check: &CheckReference) -> i32 {
    attempts::number(status.rollout.as_ref(), &check.revision)
}

/// Returns the results in `status` that still count, one for each check, the oldest first.
pub fn decisive(status: &ReleaseStatus) -> impl DoubleEndedIterator<Item = &CheckRecord> {
    status.checks.iter().filter(|record| {
        let alike = status.checks.iter().filter(|it| it.check.is_like(&record.check));
        attempts::decisive(status.rollout.as_ref(), alike).is_some_and(|it| std::ptr::eq(it, *record))
    })
}

/// Returns whether `record`, which is in `status`, has lost its effect through a new attempt.
pub fn is_outdated(status: &ReleaseStatus, record: &CheckRecord) -> bool {
    attempts::is_earlier(status.rollout.as_ref(), record) && !decisive(status).any(|it| it == record)
}

/// Returns the spec for a result of `check` in this `attempt`, without its author.
pub fn spec(
    release: &ObjectName,
    check: &CheckReference,
    attempt: i32,
    result: CheckResult,
) -> RolloutCheckSpec {
    let CheckReference { revision, stage, name, scope, .. } = check.clone();
    RolloutCheckSpec {
        release_ref: release.reference(),
        revision,
        stage,
        name,
        scope,
        attempt: Some(attempt),
        result,
        ..RolloutCheckSpec::default()
    }
}

/// Returns what is true once the result is recorded.
pub fn effect(check: &CheckReference, result: CheckResult) -> String {
    let verb = if result == CheckResult::Passed { "passed" } else { "failed" };
    format!("Revision {} has {verb} the check {} for stage {}.", check.revision, check.name, check.stage)
}

/// Creates a RolloutCheck with the user of `client` as its author.
pub async fn record(
    client: &Client,
    namespace: &str,
    spec: RolloutCheckSpec,
    now: Timestamp,
) -> Result<(), Problem> {
    let author = order::user(client).await.unwrap_or_else(|| "unknown".to_owned());
    // A restore creates objects in the order of their names, so the latest result stays the latest.
    let start = format!(
        "{}-{}-{}-",
        fit(&spec.release_ref.name, 16).replace('.', "-"),
        spec.revision,
        now.as_millisecond()
    );
    let mut check = RolloutCheck::new("", RolloutCheckSpec { author, ..spec });
    (check.metadata.name, check.metadata.generate_name) = (None, Some(start));
    let params = PostParams { field_manager: Some("solar-rollout".to_owned()), ..PostParams::default() };
    match Api::namespaced(client.clone(), namespace).create(&params, &check).await {
        // Without the CRD, the response has no reason.
        Err(kube::Error::Api(status)) if status.code == 404 => Err(Problem::NotFound),
        created => created.map(drop).map_err(Problem::from),
    }
}

/// Says why a result was not recorded.
pub fn refusal(check: &CheckReference, problem: &Problem) -> String {
    let why = match problem {
        Problem::NotFound => {
            "that namespace or the CRD of RolloutChecks does not exist: apply the CRDs of this version"
                .to_owned()
        }
        problem => problem.to_string(),
    };
    format!("cannot record the check {} in namespace {}: {why}", check.name, check.namespace)
}
