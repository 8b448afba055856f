//! What a Target runs of a Release.

use std::collections::BTreeMap;

use solar_api::ChartState;
use solar_api::conditions::accepted;
use solar_core::condition;
use solar_core::object::ObjectName;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::table::{CachedObject as _, IndexKey};
use solar_core::target_report::is_shown_as_silent;
use solar_explain::Snapshot;
use solar_explain::fleet::Phase;

/// A Release, as far as cells need it.
#[derive(Clone, Debug, Default)]
pub(super) struct Column {
    unique_name: Option<String>,
    /// The chart version that it asks for.
    pub wanted: Option<Box<str>>,
}

impl Column {
    pub fn of(snapshot: &Snapshot, release: &ObjectName) -> Self {
        let Some(release) = snapshot.cache.releases.get(release) else { return Self::default() };
        Self {
            unique_name: release.status.get().effective_unique_name,
            wanted: snapshot
                .cache
                .component_versions
                .get(&release.content.component_version)
                .map(|it| it.chart_version.clone()),
        }
    }
}

/// What a cluster says about a Release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reported<'a> {
    /// The Target does not install the Release.
    Refused,
    NoReport,
    /// The report does not list it.
    Absent,
    /// The cluster cannot install its bootstrap chart, so no change arrives.
    Blocked,
    Chart(ChartState, Option<&'a str>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Cell<'a> {
    pub phase: Phase,
    /// The state in a word or two.
    pub word: &'static str,
    /// The installed chart version.
    pub version: Option<&'a str>,
    /// The cause of a problem.
    pub message: Option<String>,
}

/// Decides the state of a Release on a Target in the phase `target`.
fn judge(target: Phase, reported: Reported<'_>, wanted: Option<&str>) -> (Phase, &'static str) {
    // Flux adds a digest as build metadata.
    let plain = |version: &str| version.trim_start_matches('v').split('+').next().map(str::to_owned);
    match (reported, target) {
        (Reported::Refused, _) => (Phase::Idle, "Not accepted"),
        (_, Phase::Silent) => (Phase::Silent, "Silent"),
        (Reported::NoReport, Phase::Ready) => (Phase::Idle, "Rendered, no report"),
        (Reported::Blocked, _) | (Reported::NoReport | Reported::Absent, Phase::Failed) => {
            (Phase::Failed, "Blocked")
        }
        (Reported::NoReport | Reported::Absent, Phase::Idle) => (Phase::Idle, "Suspended"),
        (Reported::NoReport | Reported::Absent, _) => (Phase::Updating, "Pending"),
        (Reported::Chart(ChartState::Installed, Some(version)), _)
            if wanted.is_some_and(|it| plain(it) != plain(version)) =>
        {
            (Phase::Updating, "Behind")
        }
        (Reported::Chart(ChartState::Installed, _), _) if wanted.is_none() => {
            (Phase::Idle, "Wanted version unknown")
        }
        (Reported::Chart(ChartState::Installed, _), _) => (Phase::Ready, "Installed"),
        (Reported::Chart(ChartState::Installing, _), _) => (Phase::Updating, "Installing"),
        (Reported::Chart(state, _), _) => (Phase::Failed, state.as_str()),
    }
}

/// Returns the cell of a binding, or `None` if its Target is unknown.
pub(super) fn cell<'w>(
    snapshot: &'w Snapshot,
    binding: &CachedReleaseBinding,
    column: &Column,
) -> Option<Cell<'w>> {
    let (state, target) = (snapshot.state(&binding.target)?, snapshot.cache.targets.get(&binding.target)?);
    let conditions = binding.conditions();
    let refusal = condition::find(&conditions, accepted::TYPE)
        .filter(|it| it.status == "False" && it.reason != accepted::MISSING_DEPENDENCIES);
    let report = snapshot.cache.reports.get(&binding.target).and_then(|it| it.of_target(target).ok());
    let found =
        report.and_then(|it| it.releases.iter().find(|it| Some(&*it.name) == column.unique_name.as_deref()));
    let found = found.filter(|_| refusal.is_none());
    let version = found.and_then(|chart| chart.version.as_deref());
    let reported = match (refusal, report, found) {
        (Some(_), ..) => Reported::Refused,
        (_, None, _) => Reported::NoReport,
        (_, Some(report), _) if state.phase == Phase::Failed && report.bootstrap.state.is_problem() => {
            Reported::Blocked
        }
        (.., None) => Reported::Absent,
        (.., Some(chart)) => Reported::Chart(chart.state, version),
    };
    // The state of a Target that is not ready does not show a silence.
    let phase = if is_shown_as_silent(target) == Some(true) { Phase::Silent } else { state.phase };
    let (phase, word) = judge(phase, reported, column.wanted.as_deref());
    let message =
        refusal.map(|it| it.message.clone()).or_else(|| Some(found?.message.as_deref()?.to_owned()));
    Some(Cell { phase, word, version, message })
}

/// Returns the bindings of a Target by Release.
pub(super) fn bindings_of<'w>(
    snapshot: &'w Snapshot,
    target: &ObjectName,
) -> BTreeMap<&'w ObjectName, &'w CachedReleaseBinding> {
    snapshot
        .cache
        .release_bindings
        .by(&IndexKey::Target(target.clone()))
        .map(|it| (&it.release, &**it))
        .collect()
}

/// Returns the cells of a Release by Target.
pub(super) fn cells_of<'w>(
    snapshot: &'w Snapshot,
    release: &ObjectName,
) -> BTreeMap<&'w ObjectName, Cell<'w>> {
    let column = Column::of(snapshot, release);
    let bindings = snapshot.cache.release_bindings.by(&IndexKey::Release(release.clone()));
    bindings.filter_map(|binding| Some((&binding.target, cell(snapshot, binding, &column)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_report_of_the_wanted_version_counts_as_installed() {
        let installed = |version| Reported::Chart(ChartState::Installed, Some(version));
        for (target, reported, expected) in [
            (Phase::Ready, installed("2.0.0+ab12"), (Phase::Ready, "Installed")),
            (Phase::Failed, installed("v2.0.0"), (Phase::Ready, "Installed")),
            (Phase::Ready, installed("1.0.0"), (Phase::Updating, "Behind")),
            (Phase::Silent, installed("2.0.0"), (Phase::Silent, "Silent")),
            (Phase::Failed, Reported::Chart(ChartState::Edited, None), (Phase::Failed, "Edited")),
            (Phase::Ready, Reported::NoReport, (Phase::Idle, "Rendered, no report")),
            (Phase::Updating, Reported::Absent, (Phase::Updating, "Pending")),
            (Phase::Failed, Reported::Absent, (Phase::Failed, "Blocked")),
            (Phase::Failed, Reported::Blocked, (Phase::Failed, "Blocked")),
            (Phase::Silent, Reported::Refused, (Phase::Idle, "Not accepted")),
        ] {
            assert_eq!(judge(target, reported, Some("2.0.0")), expected, "{target:?} {reported:?}");
        }
        assert_eq!(judge(Phase::Ready, installed("1.0.0"), None).0, Phase::Idle);
    }
}
