//! What each Target runs of each Release: its deliveries in words.

use std::collections::BTreeMap;

use jiff::Timestamp;
use solar_api::ChartState;
use solar_api::conditions::{accepted, installed, ready};
use solar_core::condition;
use solar_core::delivery::{Contact, Delivery, State};
use solar_core::object::ObjectName;
use solar_core::release::CachedRelease;
use solar_core::rollout::id_in;
use solar_core::table::{CachedObject as _, IndexKey};
use solar_core::target::{self, CachedTarget};
use solar_core::target_report::Chart;
use solar_explain::fleet::Phase;
use solar_explain::{Object, Query, Snapshot};

/// The cells of a fleet at one time.
pub(super) struct Grid<'s> {
    snapshot: &'s Snapshot,
    now: Timestamp,
    columns: BTreeMap<&'s ObjectName, Column<'s>>,
    /// Whether the user may not see all that the controller sees.
    is_partial: bool,
}

/// A Release, as far as cells need it.
struct Column<'s> {
    release: &'s CachedRelease,
    unique_name: Option<String>,
    /// The id of its current content.
    content: Option<String>,
    /// The chart version that it asks for.
    version: Option<&'s str>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Cell<'s> {
    pub phase: Phase,
    /// The state in a word or two.
    pub word: &'static str,
    /// The installed chart version.
    pub version: Option<&'s str>,
    /// The cause of a problem.
    pub message: Option<String>,
}

impl<'s> Grid<'s> {
    pub fn new(snapshot: &'s Snapshot, now: Timestamp) -> Self {
        let column = |release: &'s CachedRelease| {
            // It may be in another namespace, which is only read on demand.
            snapshot.ask(Query::one(&Object::new("ComponentVersion", &release.content.component_version)));
            let version = snapshot.cache.component_versions.get(&release.content.component_version);
            Column {
                release,
                unique_name: release.status.get().effective_unique_name,
                content: version.map(|version| release.content.id(version)),
                version: version.map(|version| &*version.chart_version),
            }
        };
        let has_gap = solar_fleet::DELIVERIES.iter().any(|kind| snapshot.listing(kind) != Some(&Ok(())));
        let columns = snapshot.cache.releases.iter().map(|it| (&it.meta.name, column(it))).collect();
        Self { snapshot, now, columns, is_partial: has_gap || snapshot.namespace.is_some() }
    }

    /// Returns the chart version that a Release asks for.
    pub fn wanted(&self, release: &ObjectName) -> Option<&'s str> {
        self.columns.get(release)?.version
    }

    /// Returns the cells of a Target by Release.
    pub fn row(&self, target: &ObjectName) -> BTreeMap<ObjectName, Cell<'s>> {
        let Some(target) = self.snapshot.cache.targets.get(target) else { return BTreeMap::new() };
        let deliveries = target::deliveries(&self.snapshot.cache, target, self.now);
        deliveries.iter().map(|it| (it.release.clone(), self.cell(target, it))).collect()
    }

    /// Returns the Targets that have a binding for a Release.
    pub fn targets_of(&self, release: &ObjectName) -> impl Iterator<Item = &'s ObjectName> + use<'s> {
        self.snapshot.cache.release_bindings.by(&IndexKey::Release(release.clone())).map(|it| &it.target)
    }

    fn cell(&self, target: &CachedTarget, delivery: &Delivery) -> Cell<'s> {
        let column = self.columns.get(&delivery.release);
        let report =
            self.snapshot.cache.reports.get(&target.meta.name).and_then(|it| it.of_target(target).ok());
        let is_own = |chart: &&Chart| column.is_some_and(|it| it.unique_name.as_deref() == Some(&chart.name));
        let is_refused = matches!(delivery.state, State::Refused(_));
        let chart = report.filter(|_| !is_refused).and_then(|report| report.releases.iter().find(is_own));
        let stated = column
            .filter(|_| self.is_partial && !delivery.is_pushed)
            .and_then(|it| self.stated(target, it, chart));
        let wanted = column.and_then(|column| column.content.as_deref());
        let (phase, word) = stated.unwrap_or_else(|| describe(delivery, wanted, chart.map(|it| it.state)));
        let message = match &delivery.state {
            State::Refused(why) | State::Blocked(why) if stated.is_none() => Some(&**why),
            State::Failed(why) if chart.is_none_or(|it| !it.state.is_problem()) => Some(&**why),
            _ => chart.and_then(|chart| chart.message.as_deref()),
        };
        Cell {
            phase,
            word,
            version: chart.and_then(|it| it.version.as_deref()),
            message: message.map(str::to_owned),
        }
    }

    /// Returns what the status of a ready Target says about a Release that it accepts. Without its Registry or a grant, the
    /// charts of a Target cannot be found, and its deliveries would never leave `Rendering`.
    fn stated(
        &self,
        target: &CachedTarget,
        column: &Column<'_>,
        chart: Option<&Chart>,
    ) -> Option<(Phase, &'static str)> {
        let (cache, status, release) = (&self.snapshot.cache, target.status.get(), column.release);
        let mut bindings = cache.release_bindings.by(&IndexKey::Target(target.meta.name.clone()));
        let is_accepted = bindings.any(|it| {
            it.release == release.meta.name && condition::is_true(&it.conditions(), accepted::TYPE)
        });
        let is_processed = release.status.get().observed_generation == Some(release.meta.generation);
        if !(is_accepted && is_processed && condition::is_true(&status.conditions, ready::TYPE)) {
            return None;
        }
        let tasks = cache.render_tasks.by(&IndexKey::Owner(target.meta.name.clone()));
        let installs = tasks
            .filter(|it| Some(it.coordinates.chart_url()) == status.chart_url)
            .flat_map(|it| &it.installs);
        let mut revisions = installs.filter_map(|it| Some(id_in(&it.revision.as_ref()?.name)));
        let has_content =
            release.rollout.is_none() || revisions.any(|id| Some(id) == column.content.as_deref());
        let problem = chart.map(|chart| chart.state).filter(|state| state.is_problem());
        Some(match (condition::find(&status.conditions, installed::TYPE).map(|it| &*it.reason), problem) {
            (Some(installed::SILENT), _) => (Phase::Silent, "Silent"),
            _ if !has_content => (Phase::Updating, "Behind"),
            (None, _) => (Phase::Idle, "Rendered, no report"),
            (Some(installed::UP_TO_DATE), _) => (Phase::Ready, "Installed"),
            (Some(installed::FAILED), Some(problem)) => (Phase::Failed, problem.as_str()),
            _ => (Phase::Idle, "Not confirmed"),
        })
    }
}

/// Returns how far the content with the id `wanted` has come. `reported` only chooses the word for a failure.
fn describe(
    delivery: &Delivery,
    wanted: Option<&str>,
    reported: Option<ChartState>,
) -> (Phase, &'static str) {
    match (delivery.towards(wanted), reported.filter(|state| state.is_problem())) {
        (State::Refused(_), _) => (Phase::Idle, "Not accepted"),
        (State::Suspended, _) => (Phase::Idle, "Suspended"),
        (State::Failed(_), Some(problem)) => (Phase::Failed, problem.as_str()),
        (State::Failed(_) | State::Blocked(_), _) => (Phase::Failed, "Blocked"),
        (State::Installed, _) => (Phase::Ready, "Installed"),
        (State::Unhealthy(_), _) => (Phase::Updating, "Unhealthy"),
        (State::Installing, _) => (Phase::Updating, "Installing"),
        (State::Rendered, _) => (Phase::Idle, "Rendered, no report"),
        (State::Rendering, _) if !matches!(delivery.contact, Contact::Lost(_)) => match wanted {
            None => (Phase::Idle, "Wanted version unknown"),
            Some(_) if delivery.is_pushed => (Phase::Updating, "Behind"),
            Some(_) => (Phase::Updating, "Pending"),
        },
        (State::Rendering | State::Silent(_), _) => (Phase::Silent, "Silent"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_wanted_content_counts_as_installed() {
        let why = || "why".into();
        for (state, is_pushed, wanted, reported, expected) in [
            (State::Installed, true, Some("new"), None, (Phase::Ready, "Installed")),
            (State::Installed, true, Some("newer"), None, (Phase::Updating, "Behind")),
            (State::Installed, true, None, None, (Phase::Idle, "Wanted version unknown")),
            (State::Rendering, false, Some("new"), None, (Phase::Updating, "Pending")),
            (State::Failed(why()), true, Some("new"), Some(ChartState::Edited), (Phase::Failed, "Edited")),
            (
                State::Failed(why()),
                true,
                Some("new"),
                Some(ChartState::Installed),
                (Phase::Failed, "Blocked"),
            ),
            (State::Refused(why()), false, Some("newer"), None, (Phase::Idle, "Not accepted")),
        ] {
            let (release, content) = (ObjectName::new("fleet", "web"), Some("new".into()));
            let delivery = Delivery {
                release,
                content,
                state,
                is_pushed,
                since: None,
                contact: Contact::Live,
                has_health: true,
                report: None,
            };
            assert_eq!(describe(&delivery, wanted, reported), expected, "{delivery:?}");
        }
    }
}
