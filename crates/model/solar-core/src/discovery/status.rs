//! The status that the results of a scan yield.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use solar_api::conditions::discovered::{
    AWAITING_WEBHOOK, NO_VERSIONS, SCAN_FAILED, SCANNED, TOO_MANY_VERSIONS, TYPE,
};
use solar_api::{DiscoveryStatus, SkippedVersion};

use super::passed::Sample;
use super::scan::{MAX_VERSIONS, Results, Scan, TagResult};
use super::scope::{Owner, Scope};
use crate::reporting::condition::{self, Wanted};

/// The event when `Discovered` becomes False.
pub const PROBLEM_EVENT: &str = "DiscoveryFailed";
/// The shortest time after which an unchanged result gets a new time.
const RENEWAL: Duration = Duration::from_hours(1);
const MAX_LISTED: usize = 20;

/// Returns the conditions and `status.discovery` of `owner`, if they change.
pub fn status(
    owner: &Owner,
    scan: &Scan,
    now: Timestamp,
) -> Option<(Vec<Condition>, Option<DiscoveryStatus>)> {
    let stored = owner.state.status.as_deref();
    let (wanted, result) = match &owner.scope {
        None => (None, None),
        Some(Err(problem)) => (Some(problem.clone()), None),
        Some(Ok(_)) if !scan.is_idle() => return None,
        Some(Ok(scope)) if scan.results != Results::None => {
            let result = count(owner, scope, scan, now);
            (Some(verdict(scope, scan, &result)), Some(result))
        }
        Some(Ok(scope)) if scope.interval.is_some() => return None,
        // The results of the previous process stay.
        Some(Ok(_))
            if condition::find(&owner.conditions, TYPE)
                .is_some_and(|it| it.observed_generation == Some(owner.meta.generation)) =>
        {
            return None;
        }
        Some(Ok(_)) => (Some(Wanted::yes(TYPE, AWAITING_WEBHOOK, "Waits for webhooks")), None),
    };
    let mut conditions = owner.conditions.clone();
    match wanted {
        Some(wanted) => condition::set(&mut conditions, &wanted, owner.meta.generation, now),
        None => conditions.retain(|condition| condition.type_ != TYPE),
    }
    (!condition::same(&conditions, &owner.conditions) || result.as_ref() != stored)
        .then_some((conditions, result))
}

/// Returns the versions of `owner` in the range that the repository no longer lists, or `None` if the listing has failed.
fn gone(owner: &Owner, scope: &Scope, scan: &Scan) -> Option<Vec<String>> {
    let tags = scan.repositories.values().flat_map(|it| it.tags.keys());
    let is_gone = |version: &&String| {
        !scope.passes_over(version) && !tags.clone().any(|it| scope.version(it) == **version)
    };
    let is_listed = scan.failure.is_none() && scan.repositories.values().all(|it| it.failure.is_none());
    is_listed.then(|| owner.versions.iter().flatten().filter(is_gone).take(MAX_LISTED).cloned().collect())
}

/// Returns a sentence about the tags that were not read, after a full stop. It is empty if there are none.
fn passed_over(scan: &Scan) -> String {
    Sample::sentence("Outside the range", scan.passed.values().map(|it| &it.outside))
        + &Sample::sentence("Not versions", scan.passed.values().map(|it| &it.others))
}

fn count(owner: &Owner, scope: &Scope, scan: &Scan, now: Timestamp) -> DiscoveryStatus {
    let stored = owner.state.status.as_deref();
    let request = owner.state.request.as_deref().filter(|_| owner.versions.is_some());
    let other_tags = (owner.versions.is_some() && scan.repositories.is_empty()).then(|| passed_over(scan));
    let number = |count: usize| i32::try_from(count).unwrap_or(i32::MAX);
    let tags = |wanted: TagResult| {
        number(scan.repositories.values().flat_map(|it| it.tags.values()).filter(|it| **it == wanted).count())
    };
    let listed = scan.skips().take(MAX_LISTED).map(|(repository, tag, skip)| SkippedVersion {
        repository: repository.to_owned(),
        tag: tag.to_owned(),
        reason: format!("{:?}", skip.reason),
        message: skip.message.clone(),
    });
    let mut result = DiscoveryStatus {
        last_scan_time: stored.and_then(|stored| stored.last_scan_time.clone()),
        repositories: number(scan.repositories.len()),
        versions: tags(TagResult::Known) + tags(TagResult::Moved),
        moved: tags(TagResult::Moved),
        skipped: number(scan.skips().count()),
        skipped_versions: listed.collect(),
        gone_versions: gone(owner, scope, scan)
            .or_else(|| Some(stored?.gone_versions.clone()))
            .unwrap_or_default(),
        other_tags: other_tags.and_then(|it| Some(it.strip_prefix(". ")?.to_owned())),
        last_request: match request {
            Some(_) if scan.is_requested => stored.and_then(|stored| stored.last_request.clone()),
            request => request.map(|request| condition::fit_text(request, condition::MAX_NOTE)),
        },
    };
    let renewal = RENEWAL.max(scope.interval.unwrap_or_default() * 2);
    let is_recent = |time: &Time| now.duration_since(time.0).unsigned_abs() <= renewal;
    if Some(&result) != stored || !result.last_scan_time.as_ref().is_some_and(is_recent) {
        result.last_scan_time = Some(Time(now));
    }
    result
}

fn verdict(scope: &Scope, scan: &Scan, result: &DiscoveryStatus) -> Wanted {
    let failures: Option<Vec<_>> = scan.repositories.values().map(|it| it.failure.as_ref()).collect();
    let nothing_listed = failures.and_then(|all| Some(all.first()?.message.clone()));
    if let Some(failure) = scan.failure.clone().or(nothing_listed) {
        return Wanted::no(TYPE, SCAN_FAILED, failure);
    }
    if scan.is_cut {
        let message = format!(
            "More than {MAX_VERSIONS} versions match, and the others are left out: narrow the names or the range"
        );
        return Wanted::no(TYPE, TOO_MANY_VERSIONS, message);
    }
    let is_empty = result.repositories == 0;
    let passed = passed_over(scan);
    if is_empty && scope.source != super::Source::Descriptors {
        return Wanted::no(
            TYPE,
            NO_VERSIONS,
            format!(
                "The repository is missing, or has no tag in the range: check spec.repository and spec.semver{passed}"
            ),
        );
    }
    let settings = &scope.registry.discovery;
    let is_off = scope.source == super::Source::Descriptors
        && settings.webhook_path.is_some()
        && settings.webhook_secret.is_none();
    let first =
        result.skipped_versions.first().map(|it| format!(". {} {}: {}", it.repository, it.tag, it.message));
    let first = first
        .or_else(|| is_empty.then(|| ". No component matches spec.hostname and spec.discovery".to_owned()));
    let unconfirmed =
        scan.unconfirmed.iter().next().map(|(repository, why)| format!(". {repository}: {why}"));
    let message = format!(
        "Versions: {} found, {} skipped{}{}{}{passed}",
        result.versions,
        result.skipped,
        if is_off { ". The webhook is off without spec.webhookSecretRef" } else { "" },
        first.unwrap_or_default(),
        unconfirmed.unwrap_or_default()
    );
    Wanted::yes(TYPE, SCANNED, message)
}
