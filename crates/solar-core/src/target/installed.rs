//! What the report of a cluster means for its Target and the Target's Releases.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api as api;
use solar_api::conditions::installed::{INSTALLING, SILENT, TYPE};
use solar_api::conditions::render_task::JOB_SUCCEEDED;

use super::bootstrap_chart::BootstrapState;
use super::chart::Stage;
use super::owned::Owned;
use super::release_charts::ReleaseCharts;
use super::releases::Releases;
use super::view::View;
use crate::condition::{self, Wanted};
use crate::hash::PayloadHash;
use crate::object::ObjectName;
use crate::release::Verdict;
use crate::retry;
use crate::target_report::{
    self, CachedReport, Expected, ExpectedRelease, Observation, Progress, Silence, standing,
};

/// The report of a Target, beside its current charts.
pub(super) struct Installed<'a> {
    view: View<'a>,
    report: Option<&'a CachedReport>,
    observation: Result<&'a Observation, Silence>,
    expected: Expected<'a>,
}

impl<'a> Installed<'a> {
    /// Returns `None` if the Target has no report.
    pub(super) fn of(
        view: &View<'a>,
        owned: &Owned,
        releases: &'a Releases,
        charts: &ReleaseCharts,
        bootstrap: &BootstrapState,
    ) -> Option<Self> {
        let report = view.cache.reports.get(view.name()).map(AsRef::as_ref);
        let observation = match report {
            Some(report) => standing(report, view.target, view.now).map(|(observation, _)| observation),
            None if has_hidden_report(view) => Err(Silence::Forbidden),
            None => return None,
        };
        let digest = |stage: &Stage, is_superseded: bool| match stage {
            Stage::Rendered { digest } if !is_superseded => PayloadHash::of_digest(digest),
            _ => None,
        };
        let current =
            bootstrap.wanted().and_then(|it| Some((it.version, digest(&it.state.stage, it.is_superseded)?)));
        let accepted = releases.accepted.iter().map(|bound| {
            (
                bound.unique_name(),
                ExpectedRelease {
                    name: &bound.release.meta.name,
                    digest: None,
                    since: None,
                    takes_values: bound.release.content.takes_values(),
                },
            )
        });
        let has_chart = current.is_some() || view.target.status.get().chart_url.is_some();
        let mut expected = Expected { has_chart, bootstrap: current, releases: accepted.collect() };
        for chart in &charts.charts {
            if let Some(release) = expected.releases.get_mut(chart.bound.unique_name()) {
                release.digest = digest(&chart.state.stage, chart.is_superseded);
                let task = owned.task_at(&chart.state.chart.coordinates).map(|task| task.status.get());
                let pushed = task.as_ref().and_then(|task| condition::find(&task.conditions, JOB_SUCCEEDED));
                release.since = pushed.map(|pushed| pushed.last_transition_time.0);
            }
        }
        Some(Self { view: *view, report, observation, expected })
    }

    /// Returns the state of each accepted Release.
    pub(super) fn verdicts(&self, releases: &Releases) -> Vec<(ObjectName, Verdict)> {
        let progress =
            self.observation.map(|observation| self.expected.progress(observation)).unwrap_or_default();
        let verdicts = releases.accepted.iter().map(|bound| {
            let progress = progress.get(bound.unique_name()).copied().unwrap_or(Progress::Unknown);
            (bound.release.meta.name.clone(), Verdict::new(&bound.release, &bound.version, progress))
        });
        verdicts.collect()
    }

    /// Returns when to check again whether reports can be read. No event announces that for a Target without one.
    pub(super) fn ask_again(&self) -> Option<Duration> {
        self.report.is_none().then_some(retry::LONGEST)
    }

    /// Returns which of the Target's old charts the cluster may still need.
    pub(super) fn needed(&self) -> Needed {
        let Some(report) = self.report.filter(|_| self.observation != Err(Silence::Outdated)) else {
            return Needed::All;
        };
        let Ok(observation) = report.of_target(self.view.target) else { return Needed::default() };
        let mut digests: BTreeSet<_> = observation.digests().collect();
        // The cluster pulls the current charts from the current registry, so their copies in an earlier one can go.
        if self.expected.bootstrap.is_some_and(|(_, digest)| observation.bootstrap.installed == Some(digest))
        {
            for digest in self.expected.releases.values().filter_map(|release| release.digest) {
                digests.remove(&digest);
            }
        }
        Needed::Digests(digests)
    }
}

/// Returns whether the Target had a report, and the controller may not see whether it still has.
pub(super) fn has_hidden_report(view: &View<'_>) -> bool {
    let is_own =
        |scope: &Option<_>| scope.as_ref().is_none_or(|namespace| *namespace == view.name().namespace);
    view.cache.forbidden_reports.iter().any(is_own)
        && target_report::is_shown_as_silent(view.target).is_some()
}

/// Sets the condition `Installed`, or removes it if there is no report.
pub(super) fn set(status: &mut api::TargetStatus, installed: Option<&Installed<'_>>) {
    let Some(Installed { view, observation, expected, .. }) = installed else {
        status.conditions.retain(|condition| condition.type_ != TYPE);
        status.report_time = None;
        return;
    };
    let stored = condition::find(&status.conditions, TYPE).cloned();
    let behind = stored.as_ref().filter(|stored| stored.reason == INSTALLING);
    let wanted = match observation {
        Ok(observation) => {
            expected.judge(observation, behind.map_or(view.now, |it| it.last_transition_time.0))
        }
        Err(silence) => Wanted::unknown(TYPE, SILENT, silence.to_string()),
    };
    if let Ok(observation) = observation
        && stored.as_ref().is_none_or(|stored| stored.message != wanted.message)
    {
        status.report_time = Some(Time(observation.time()));
    }
    condition::set(&mut status.conditions, &wanted, view.target.meta.generation, view.now);
    // The time of a failure must not count as time for installing its correction.
    if stored.is_some_and(|stored| stored.reason != wanted.reason) {
        let own = status.conditions.iter_mut().filter(|condition| condition.type_ == TYPE);
        own.for_each(|condition| condition.last_transition_time = Time(view.now));
    }
}

/// The old charts of a Target that its cluster may still need.
pub(super) enum Needed {
    /// The newest report cannot be read, or was lost.
    All,
    /// The charts that the report names.
    Digests(BTreeSet<PayloadHash>),
}

impl Default for Needed {
    fn default() -> Self {
        Self::Digests(BTreeSet::new())
    }
}

impl Needed {
    /// Returns whether the chart with the digest that `digest` returns is needed.
    pub(super) fn contains(&self, digest: impl FnOnce() -> Option<String>) -> bool {
        match self {
            Self::All => true,
            Self::Digests(digests) if digests.is_empty() => false,
            Self::Digests(digests) => digest()
                .and_then(|digest| PayloadHash::of_digest(&digest))
                .is_some_and(|it| digests.contains(&it)),
        }
    }
}
