//! The part of a tree that is on the cluster of a Target.

use solar_api::conditions::installed;
use solar_api::{ChartState, ReportedChart};
use solar_core::condition;
use solar_core::object::ObjectName;

use super::kinds::{MISSING, State, Traced as _};
use super::objects::Objects;
use super::tree::{MAX_SHOWN, Node};
use crate::terminal::grouped;

/// Returns the report of `target` with its charts: only that of `release`, or else all. Returns `None` if the Target
/// has no report.
pub(super) fn report(
    objects: &Objects,
    target: &ObjectName,
    release: Option<&ObjectName>,
    shows_all: bool,
) -> Option<Node> {
    condition::find(objects.targets.objects.get(target)?.conditions(), installed::TYPE)?;
    let node = Some(objects.reports.node(target)).filter(|node| !node.has(MISSING))?;
    let Some(report) = objects.reports.objects.get(target) else { return Some(node) };
    let unique_name =
        |name| objects.releases.objects.get(name)?.status.as_ref()?.effective_unique_name.as_deref();
    let releases = report
        .spec
        .releases
        .iter()
        .filter(|it| release.is_none_or(|name| unique_name(name) == Some(&it.name)));
    let bootstrap = report.spec.bootstrap.iter().filter(|it| it.state != ChartState::Installed);
    let mut lines: Vec<_> =
        bootstrap.chain(releases).map(|chart| Node::line(State::Ready, describe(chart))).collect();
    if !shows_all && lines.len() > MAX_SHOWN {
        let rest = lines.split_off(MAX_SHOWN).len();
        lines.push(Node::line(State::Ready, format!("{} more", grouped(rest))));
    }
    Some(node.with(lines))
}

/// Returns a line such as `web: Installed, chart 6.7.1`.
fn describe(chart: &ReportedChart) -> String {
    let has = if chart.state == ChartState::Installed { "" } else { "installed " };
    let versions = chart.chart_version.iter().map(|version| format!(", {has}chart {version}"));
    let versions: String =
        versions.chain(chart.app_version.iter().map(|version| format!(", app {version}"))).collect();
    let why = chart.message.as_ref().map(|message| format!(": {message}")).unwrap_or_default();
    format!("{}: {}{versions}{why}", chart.name, chart.state.as_str())
}
