//! Whether a report counts.

use std::fmt;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use solar_api::TargetReportStatus;
use solar_api::conditions::{installed, report_problem, token_expiring};

use super::cached::{CachedReport, Chart, Observation};
use super::token::Validity;
use crate::charts::layout;
use crate::reporting::condition::{self, Wanted};
use crate::targets::CachedTarget;

/// How often a cluster reports, unless its Target says otherwise.
pub const DEFAULT_INTERVAL: Duration = Duration::from_mins(5);
/// A cluster is silent after this many intervals without a report.
const MISSED_REPORTS: u32 = 3;
/// How far a clock may be ahead without a remark.
const TOLERATED_SKEW: SignedDuration = SignedDuration::from_mins(1);

const USED_TO_REPORT: &str = "The cluster used to report, but the Target has no report: run `solar-controller recover` if this \
    management cluster is new or restored, or send a new report. If the cluster should no longer report, run \
    `solar-controller agent-account --revoke` for its Target";
const OTHER_TARGET: &str = "The cluster in the report pulls the bootstrap charts of another Target, so the report does \
    not count: check the context of the reporter, or apply the output of `solar-controller bootstrap` there";
const SEVERAL_CLUSTERS: &str = "Two clusters report for this Target, so no report counts: stop the agent of the clone, or \
    give it a Target of its own";

/// Returns the duration in `spec.reportInterval`.
pub fn interval(text: Option<&str>) -> Duration {
    text.and_then(crate::time::duration::parse)
        .filter(SignedDuration::is_positive)
        .map_or(DEFAULT_INTERVAL, SignedDuration::unsigned_abs)
}

/// Why nothing is known about a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Silence {
    /// The controller may not read reports.
    Forbidden,
    /// The report is empty.
    NeverReported,
    /// The report is missing or empty, although the cluster has reported before, maybe to another management cluster.
    UsedToReport,
    /// The report is about an earlier Target.
    EarlierTarget,
    /// The report is about the cluster of another Target.
    OtherTarget,
    /// Two clusters report in turn.
    SeveralClusters,
    /// The report has replaced a newer one, whose content was lost with a restart.
    Outdated,
    /// The last report has this time.
    Since(Timestamp),
}

impl Silence {
    /// Returns whether the cluster has stopped to report. Otherwise it has never begun, or its reports do not count.
    pub fn has_stopped(self) -> bool {
        matches!(self, Self::Since(_) | Self::UsedToReport)
    }
}

impl fmt::Display for Silence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Forbidden => f.write_str("The controller may not list TargetReports: correct its role"),
            Self::NeverReported => f.write_str("The cluster has not reported yet: start its agent"),
            Self::UsedToReport => f.write_str(USED_TO_REPORT),
            Self::EarlierTarget => {
                f.write_str("The last report is about an earlier Target with this name: send a new report. If the report is new, correct the clock of the cluster, which is behind")
            }
            Self::OtherTarget => f.write_str(OTHER_TARGET),
            Self::SeveralClusters => f.write_str(SEVERAL_CLUSTERS),
            Self::Outdated => f.write_str("An older report has replaced a newer one: send a new one"),
            Self::Since(time) => write!(
                f,
                "The cluster has not reported since {time}: check its agent, or set spec.reportInterval if it reports less often"
            ),
        }
    }
}

impl CachedReport {
    /// Returns the validity of its agent's token, if the renewal is overdue.
    pub fn expiring_token(&self, now: Timestamp) -> Option<Validity> {
        self.token.filter(|token| token.is_expiring(now))
    }

    /// Returns the last observation of the cluster of `target`, however old it is.
    pub fn of_target(&self, target: &CachedTarget) -> Result<&Observation, Silence> {
        let empty = if target.had_reported { Silence::UsedToReport } else { Silence::NeverReported };
        let observation = self.observation.as_ref().ok_or(empty)?;
        let is_own = match &observation.target_uid {
            Some(uid) => *uid == target.meta.uid,
            // A disconnected cluster does not know the uid.
            None => observation.time().as_second() >= target.created,
        };
        let follows = observation.follows.as_deref();
        match follows.is_none_or(|it| it == layout::bootstrap_repository(&target.meta.name)) {
            _ if !is_own => Err(Silence::EarlierTarget),
            true => Ok(observation),
            false => Err(Silence::OtherTarget),
        }
    }
}

/// Returns the last observation of the cluster of `target`, unless it is in doubt for another reason than its age.
pub fn last_observation<'r>(
    report: &'r CachedReport,
    target: &CachedTarget,
) -> Result<&'r Observation, Silence> {
    let observation = report.of_target(target)?;
    let time = observation.time();
    let is_recent = |at| time.duration_since(at).unsigned_abs() < target.report_interval * MISSED_REPORTS;
    if report.contested_at.is_some_and(is_recent) {
        return Err(Silence::SeveralClusters);
    }
    if target.report_time.is_some_and(|newest| time < newest) {
        return Err(Silence::Outdated);
    }
    Ok(observation)
}

/// Returns the observation that counts, and for how much longer.
pub fn standing<'r>(
    report: &'r CachedReport,
    target: &CachedTarget,
    now: Timestamp,
) -> Result<(&'r Observation, Duration), Silence> {
    let observation = last_observation(report, target)?;
    let time = observation.time();
    let age = Duration::try_from(now.duration_since(time)).unwrap_or_default();
    let left = (target.report_interval * MISSED_REPORTS).checked_sub(age).filter(|left| !left.is_zero());
    Ok((observation, left.ok_or(Silence::Since(time))?))
}

/// Returns whether the stored condition `Installed` says that the cluster is silent, or `None` if there is none.
pub fn is_shown_as_silent(target: &CachedTarget) -> Option<bool> {
    condition::find(&target.status.get().conditions, installed::TYPE).map(|it| it.reason == installed::SILENT)
}

/// The next steps for a report.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// Whether the Target has to notice that its cluster has fallen silent or returned, or that its token expires.
    pub wakes_target: bool,
    /// The status of the report, if it changes.
    pub status: Option<TargetReportStatus>,
    /// When the cluster is silent unless another report arrives.
    pub silent_in: Option<Duration>,
}

/// Decides the next steps for `report`, whose Target is `target`.
pub fn plan(report: &CachedReport, target: Option<&CachedTarget>, now: Timestamp) -> Plan {
    let silent_in = target.and_then(|target| Some(standing(report, target, now).ok()?.1));
    let shown = target.filter(|target| !target.meta.terminating).and_then(is_shown_as_silent);
    let is_warning_outdated =
        target.filter(|it| !it.meta.terminating && !it.suspended).is_some_and(|target| {
            let conditions = target.status.get().conditions;
            let shown = condition::find(&conditions, token_expiring::TYPE).map(|it| it.message.clone());
            shown != report.expiring_token(now).map(Validity::warning)
        });
    let mut conditions = report.status.conditions.clone();
    match problem(report, target, now) {
        // Without a generation, which each heartbeat increases.
        Some(problem) => {
            condition::put(
                &mut conditions,
                Condition { observed_generation: None, ..problem.condition(0, Time(now)) },
            );
        }
        None => conditions.retain(|condition| condition.type_ != report_problem::TYPE),
    }
    let is_changed =
        !condition::same(&conditions, &report.status.conditions) || report.stopped != report.status.stopped;
    let status = || TargetReportStatus { conditions, stopped: report.stopped.clone() };
    Plan {
        wakes_target: shown == Some(silent_in.is_some()) || is_warning_outdated,
        status: (is_changed && !report.meta.terminating).then(status),
        silent_in,
    }
}

/// Returns the condition `Problem` of a report. Its message has no time, so that heartbeats cause no write.
fn problem(report: &CachedReport, target: Option<&CachedTarget>, now: Timestamp) -> Option<Wanted> {
    let is_ahead = |it: &Observation| it.observed_at.duration_since(it.time()) > TOLERATED_SKEW;
    let silence = target.map(|target| standing(report, target, now).err());
    let (reason, message) = match silence {
        None => (
            report_problem::TARGET_NOT_FOUND,
            "No Target has this namespace and name, so the report has no effect",
        ),
        Some(Some(Silence::EarlierTarget)) => (
            report_problem::EARLIER_TARGET,
            "The report is older than its Target or has another targetUID, so it does not count: send a new report. If the report is new, correct the clock of the cluster, which is behind",
        ),
        Some(Some(Silence::OtherTarget)) => (report_problem::OTHER_TARGET, OTHER_TARGET),
        Some(Some(Silence::SeveralClusters)) => (report_problem::SEVERAL_CLUSTERS, SEVERAL_CLUSTERS),
        Some(silence) if report.is_outdated || silence == Some(Silence::Outdated) => (
            report_problem::OUTDATED,
            "The report is older than the previous one, so it does not count: send a new one",
        ),
        Some(_)
            if let Some(Chart { name, message, .. }) =
                report.observation.as_ref().and_then(Observation::invalid) =>
        {
            let why = message.as_ref().map(|it| format!(": {it}")).unwrap_or_default();
            let message =
                format!("The entry \"{name}\" is invalid{why}. Only the others count: correct the reporter");
            return Some(Wanted::yes(report_problem::TYPE, report_problem::INVALID_ENTRY, message));
        }
        Some(_) if report.observation.as_ref().is_some_and(is_ahead) => (
            report_problem::CLOCK_AHEAD,
            "spec.observedAt is in the future, so the report counts from its arrival: correct the reporter's clock",
        ),
        Some(_) if report.is_oversized => (
            report_problem::OVERSIZED,
            "More than 50 releases have a message. The report counts, but burdens the API server: leave out the others",
        ),
        Some(_) => return None,
    };
    Some(Wanted::yes(report_problem::TYPE, reason, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interval_has_units_up_to_days() {
        for (text, seconds) in [
            (None, 300),
            (Some("30s"), 30),
            (Some("1h30m"), 5_400),
            (Some("5m0s"), 300),
            (Some("7d"), 604_800),
            (Some("x"), 300),
        ] {
            assert_eq!(interval(text).as_secs(), seconds, "{text:?}");
        }
    }
}
