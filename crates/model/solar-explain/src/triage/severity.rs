//! How much a finding matters.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use serde::Serialize;
use solar_api::conditions::{chart_available, installed};
use solar_core::delivery::hold_reason::HoldReason;
use solar_core::release::{CachedRelease, ReleaseState};
use solar_core::reporting::condition;
use solar_core::reporting::wording::counted;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;

use crate::phase::Phase;

/// The severities, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Severity {
    /// A workload fails, or a cluster is silent.
    Outage,
    /// A workload is about to be removed, or a chart in use is gone.
    Loss,
    /// A change goes no further until something is corrected.
    Stuck,
    /// A change waits for a person, a window or another Release.
    Waiting,
    /// Something is valid, but probably not meant.
    Warning,
}

impl Severity {
    /// All of them, the worst first.
    pub const ALL: [Self; 5] = [Self::Outage, Self::Loss, Self::Stuck, Self::Waiting, Self::Warning];

    /// Returns its word in JSON and in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Outage => "outage",
            Self::Loss => "loss",
            Self::Stuck => "stuck",
            Self::Waiting => "waiting",
            Self::Warning => "warning",
        }
    }

    /// Returns the heading of its findings.
    pub fn heading(self) -> &'static str {
        match self {
            Self::Outage => "Outages",
            Self::Loss => "About to lose something",
            Self::Stuck => "Stuck changes",
            Self::Waiting => "Waiting changes",
            Self::Warning => "Warnings",
        }
    }

    /// Returns the phase whose color it has.
    pub fn phase(self) -> Phase {
        match self {
            Self::Outage | Self::Loss => Phase::Failed,
            Self::Stuck => Phase::Updating,
            Self::Waiting | Self::Warning => Phase::Idle,
        }
    }

    pub(super) fn counted(self, count: usize) -> String {
        let noun = match self {
            Self::Outage => "outage",
            Self::Loss => "risk",
            Self::Stuck => "stuck change",
            Self::Waiting => "waiting change",
            Self::Warning => "warning",
        };
        counted(count, noun) + if self == Self::Loss { " of loss" } else { "" }
    }

    /// Returns the severity of a hold. There is none if the Release gives way, runs elsewhere, or has been removed.
    pub(crate) fn of_hold(reason: HoldReason) -> Option<Self> {
        Some(match reason.need()? {
            _ if reason == HoldReason::RemovalDelay => Self::Loss,
            need if need.is_stuck() => Self::Stuck,
            _ => Self::Waiting,
        })
    }

    /// Returns each Release with all its severities, for its alerts.
    pub fn of_releases(cache: &Cache, now: Timestamp) -> Vec<(Arc<CachedRelease>, BTreeSet<Self>)> {
        let failing = super::outages::failing_releases(cache, now);
        let doubtful = super::warnings::releases(cache);
        let with_severities = |release: &Arc<CachedRelease>| {
            let mut severities = Self::of_statuses(cache, release);
            severities.extend(failing.contains(&release.meta.name).then_some(Self::Outage));
            severities.extend(doubtful.contains(&release.meta.name).then_some(Self::Warning));
            (release.clone(), severities)
        };
        cache.releases.iter().map(with_severities).collect()
    }

    fn of_statuses(cache: &Cache, release: &CachedRelease) -> BTreeSet<Self> {
        let conditions = release.status.get().conditions;
        let is_held =
            |reason: &HoldReason| cache.targets.count(&IndexKey::holds(*reason, &release.meta.name)) > 0;
        let of_holds = HoldReason::ALL.into_iter().filter(is_held).filter_map(Self::of_hold);
        let fails =
            condition::find(&conditions, installed::TYPE).is_some_and(|it| it.reason == installed::FAILED);
        let of_state = match ReleaseState::of(&conditions) {
            ReleaseState::Stalled | ReleaseState::Withdrawn | ReleaseState::Held => Some(Self::Stuck),
            ReleaseState::WaitsForPerson => Some(Self::Waiting),
            ReleaseState::Ready | ReleaseState::Progressing | ReleaseState::Failing => None,
        };
        let (name, leaving) = (&release.meta.name, HoldReason::Leaving);
        let mut leaves = cache.targets.by(&IndexKey::holds(leaving, name));
        let gives_way = leaves.any(|it| super::holds::shown_reason(it, name, leaving) != leaving);
        let version = release.version().and_then(|it| cache.component_versions.get(it));
        let lacks_chart = version
            .is_some_and(|it| condition::find(&it.status.get().conditions, chart_available::TYPE).is_some());
        of_holds
            .chain((gives_way || lacks_chart).then_some(Self::Loss))
            .chain(fails.then_some(Self::Outage))
            .chain(of_state)
            .collect()
    }
}
