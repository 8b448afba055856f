//! What each Target runs of each Release: its deliveries in words.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use solar_api::Health;
use solar_api::conditions::installed::UNHEALTHY;
use solar_core::delivery::hold_reason::HoldReason;
use solar_core::delivery::origin::{Origins, label};
use solar_core::delivery::{Checks, Delivery, State, WorkloadState};
use solar_core::naming::object::ObjectName;
use solar_core::release::CachedRelease;
use solar_core::rollout;
use solar_core::rollout::source::Source;
use solar_core::store::table::IndexKey;
use solar_core::target_report::{Chart, Trouble};
use solar_core::targets::CachedTarget;

use crate::fleet::HELD;
use crate::phase::Phase;
use crate::{Object, Query, Snapshot, commits};

/// The words for an accepted workload of which the reader may see no more than that.
pub const ACCEPTED: &str = "State unknown";

/// The words for a workload whose Release asks for a version that is missing, or that the reader may not see.
const WANTED_UNKNOWN: &str = "Wanted version unknown";

/// The cells of a fleet at one time.
pub struct Grid<'s> {
    snapshot: &'s Snapshot,
    now: Timestamp,
    columns: BTreeMap<&'s ObjectName, Column>,
}

/// A Release, as far as cells need it.
struct Column {
    unique_name: Option<String>,
    /// The id of its current content.
    content: Option<String>,
    /// The chart version that it asks for, with the commit of a folder.
    version: Option<Box<str>>,
    /// The commit of its current content, if it comes from a folder.
    commit: Option<String>,
    has_stages: bool,
}

/// One Release on one Target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cell {
    /// The state of the workload; `None` if it is not bound or not accepted, or if the reader may not see it.
    pub state: Option<WorkloadState>,
    /// How much that matters.
    pub phase: Phase,
    /// The cause in a word or two. It is empty if the state says it all.
    pub cause: &'static str,
    /// The installed chart version, with the commit of a folder.
    pub version: Option<Box<str>>,
    /// The cause of a problem.
    pub message: Option<String>,
}

impl Cell {
    /// Returns the state with its cause, such as `Behind: Held`.
    pub fn label(&self) -> String {
        let state = self
            .state
            .map(|it| if it == WorkloadState::NotConfirmed { "Not confirmed" } else { it.as_str() });
        match (state, self.cause) {
            (None, cause) => cause.to_owned(),
            (Some(state), "") => state.to_owned(),
            (Some(state), cause) => format!("{state}: {cause}"),
        }
    }

    /// Returns whether it is a workload whose state the reader cannot see.
    pub fn is_unseen(&self) -> bool {
        [ACCEPTED, WANTED_UNKNOWN].contains(&self.cause)
    }
}

/// The cells of a Target, each with its Release.
#[derive(Default)]
pub struct Row(pub Box<[(ObjectName, Cell)]>);

impl Row {
    /// Returns the cell of a Release.
    pub fn get(&self, release: &ObjectName) -> Option<&Cell> {
        self.0.iter().find(|(name, _)| name == release).map(|(_, cell)| cell)
    }
}

impl<'s> Grid<'s> {
    /// Prepares the Releases of `snapshot`. The cells are computed on demand.
    pub fn new(snapshot: &'s Snapshot, now: Timestamp) -> Self {
        let column = |release: &'s CachedRelease| {
            // It may be in another namespace, which is only read on demand.
            snapshot.ask(Query::one(&Object::new("ComponentVersion", &release.content.component_version)));
            let version = snapshot.cache.component_versions.get(&release.content.component_version);
            let commit = commits::wanted(&snapshot.cache, release);
            let patch = Source::Patch.words().filter(|_| release.is_as_committed == Some(false));
            Column {
                unique_name: release.status.get().effective_unique_name,
                content: version.map(|version| release.wanted_id(version)),
                version: version
                    .map(|version| label(&version.chart_version, commit.as_deref().or(patch)).into()),
                commit,
                has_stages: release.rollout.is_some(),
            }
        };
        let columns = snapshot.cache.releases.iter().map(|it| (&it.meta.name, column(it))).collect();
        Self { snapshot, now, columns }
    }

    /// Returns the chart version that a Release asks for.
    pub fn wanted(&self, release: &ObjectName) -> Option<&str> {
        self.columns.get(release)?.version.as_deref()
    }

    /// Returns the cells of a Target by Release.
    pub fn row(&self, target: &ObjectName) -> Row {
        let Some(target) = self.snapshot.cache.targets.get(target) else { return Row::default() };
        let deliveries = self.snapshot.deliveries(target, self.now);
        let mut cells: BTreeMap<_, _> =
            deliveries.iter().map(|it| (it.release.clone(), self.cell(target, it))).collect();
        for (release, reason) in unbound(target) {
            cells.entry(release.clone()).or_insert_with(|| self.unbound_cell(target, release, reason));
        }
        Row(cells.into_iter().collect())
    }

    /// Returns the Targets that have a binding for a Release, or still run it without one.
    pub fn targets_of(&self, release: &ObjectName) -> BTreeSet<&'s ObjectName> {
        let cache = &self.snapshot.cache;
        let mut targets: BTreeSet<_> =
            cache.release_bindings.by(&IndexKey::Release(release.clone())).map(|it| &it.target).collect();
        for reason in HoldReason::ALL.into_iter().filter(|it| it.need().is_some()) {
            targets.extend(cache.targets.by(&IndexKey::holds(reason, release)).map(|it| &it.meta.name));
        }
        targets.extend(cache.targets.by(&IndexKey::Release(release.clone())).map(|it| &it.meta.name));
        targets
    }

    /// Returns the deleted Releases that Targets still run.
    pub fn deleted(&self) -> BTreeSet<&'s ObjectName> {
        let names: BTreeSet<_> =
            self.snapshot.cache.targets.iter().flat_map(|it| unbound(it)).map(|(name, _)| name).collect();
        names.into_iter().filter(|it| self.snapshot.is_missing(&Object::new("Release", it))).collect()
    }

    /// Returns the cells of a Release on the Targets that hold it or are removing it. These need no deliveries.
    pub fn unbound_cells(&self, release: &ObjectName) -> Vec<Cell> {
        let cell = |target: &CachedTarget| {
            let (_, reason) = unbound(target).find(|(name, _)| *name == release)?;
            Some(self.unbound_cell(target, release, reason))
        };
        self.snapshot.cache.targets.iter().filter_map(|it| cell(it)).collect()
    }

    /// Returns the cell of a workload that `target` keeps although nothing binds it.
    fn unbound_cell(&self, target: &CachedTarget, release: &ObjectName, reason: HoldReason) -> Cell {
        let entry = rollout::installed(&self.snapshot.cache, release, &target.meta.name);
        let name = entry.map(|it| &*it.name).or_else(|| self.columns.get(release)?.unique_name.as_deref());
        let report = self.snapshot.report(target);
        let chart = report.and_then(|it| it.releases.iter().find(|chart| Some(&*chart.name) == name));
        let (phase, cause) = match reason {
            HoldReason::Leaving => (Phase::Updating, "Being removed"),
            HoldReason::RemovalDelay => (Phase::Failed, "About to be removed"),
            _ if reason.needs_confirmation() => (Phase::Idle, "Runs until its removal is confirmed"),
            _ => (Phase::Idle, "Runs unbound"),
        };
        let item = target.status.get().held.into_iter().find(|it| it.release == release.to_string());
        let version = chart.and_then(|it| self.version(target, release, it, None));
        // The counts of a Release that exists only have the Targets that it selects.
        let is_deleted = self.snapshot.is_missing(&Object::new("Release", release));
        let state = match self.snapshot.states.get(&target.meta.name).map(|it| it.phase) {
            _ if chart.and_then(problem).is_some() => WorkloadState::Failed,
            Some(Phase::Silent) => WorkloadState::Silent,
            _ if reason == HoldReason::Leaving => WorkloadState::Updating,
            _ => WorkloadState::Behind,
        };
        Cell {
            state: is_deleted.then_some(state),
            phase,
            cause,
            version,
            message: item.and_then(|it| it.message),
        }
    }

    /// Returns the version in `chart`, the entry of `release` in the report, with its commit. If that is not certain, it names the
    /// commit that the Target was given.
    fn version(
        &self,
        target: &CachedTarget,
        release: &ObjectName,
        chart: &Chart,
        delivery: Option<&Delivery>,
    ) -> Option<Box<str>> {
        let (cache, name) = (&self.snapshot.cache, &target.meta.name);
        let report = self.snapshot.report(target)?;
        let commit = Origins { cache, target: name, report }.name(chart, delivery);
        let given = || Some(format!("given {}", self.given_commit(release, delivery?)?));
        Some(label(chart.version.as_deref()?, commit.or_else(given).as_deref()).into())
    }

    /// Returns the commit in the Target's last pushed chart. No report may show yet that it runs.
    fn given_commit(&self, release: &ObjectName, delivery: &Delivery) -> Option<String> {
        let (column, content) = (self.columns.get(release)?, delivery.content.as_deref()?);
        match (delivery.is_pushed, column.content.as_deref() == Some(content)) {
            (false, _) => None,
            (true, true) => column.commit.clone(),
            (true, false) => commits::of_revision(&self.snapshot.cache, &rollout::name(release, content)),
        }
    }

    fn cell(&self, target: &CachedTarget, delivery: &Delivery) -> Cell {
        let column = self.columns.get(&delivery.release);
        let report = self.snapshot.report(target);
        let is_own = |chart: &&Chart| column.is_some_and(|it| it.unique_name.as_deref() == Some(&chart.name));
        let is_refused = matches!(delivery.state, State::Refused(_));
        let chart = report.filter(|_| !is_refused).and_then(|report| report.releases.iter().find(is_own));
        let wanted = column.and_then(|column| column.content.as_deref());
        let has_stages = column.is_some_and(|it| it.has_stages);
        let (state, phase, cause) = describe(delivery, wanted, has_stages, chart.and_then(problem));
        let message = match &delivery.state {
            State::Refused(why)
            | State::Blocked(why)
            | State::Stopped(why)
            | State::Waiting(why)
            | State::Obstructed(why) => Some(&**why),
            State::Failed(why) if chart.and_then(problem).is_none() => Some(&**why),
            _ => chart.and_then(|chart| chart.message.as_deref()),
        };
        Cell {
            state,
            phase,
            cause,
            version: chart.and_then(|it| self.version(target, &delivery.release, it, Some(delivery))),
            message: message.map(str::to_owned),
        }
    }
}

/// Returns the Releases that `target` holds or is removing. It may run them without a binding.
pub fn unbound(target: &CachedTarget) -> impl Iterator<Item = (&ObjectName, HoldReason)> {
    let held = target
        .holds
        .iter()
        .filter(|(_, reason)| reason.need().is_some())
        .map(|(name, reason)| (name, *reason));
    held.chain(target.leaving.iter().map(|it| (it, HoldReason::Leaving)))
}

/// Returns the word for the problem of a chart in a report.
fn problem(chart: &Chart) -> Option<&'static str> {
    if chart.is_unhealthy() {
        chart.trouble().map(Trouble::word)
    } else {
        chart.state.is_problem().then(|| chart.state.as_str())
    }
}

/// Returns the state of a workload against the content with the id `wanted`, how much it matters, and its cause. `problem` is the word
/// for a problem in the report.
fn describe(
    delivery: &Delivery,
    wanted: Option<&str>,
    has_stages: bool,
    problem: Option<&'static str>,
) -> (Option<WorkloadState>, Phase, &'static str) {
    use WorkloadState::{Behind, Current, Failed, NotConfirmed, Silent, Updating};
    if delivery.content.is_none() && delivery.state == State::Rendered {
        // The reader may not see the RenderTasks, which say what the Target has. Its report still shows a problem.
        return problem
            .map_or((None, Phase::Idle, ACCEPTED), |problem| (Some(Failed), Phase::Failed, problem));
    }
    let Some(state) = WorkloadState::of(delivery, wanted, has_stages) else {
        return (None, Phase::Idle, "Not accepted");
    };
    let (phase, cause) = match (state, &delivery.state) {
        (Failed, State::Obstructed(_)) => {
            (Phase::Failed, problem.filter(|_| delivery.seen.is_tried).unwrap_or("Blocked"))
        }
        (Failed, _) => (Phase::Failed, problem.filter(|it| *it != Failed.as_str()).unwrap_or_default()),
        (Silent, _) => (Phase::Silent, ""),
        (Behind, State::Blocked(_) | State::Stopped(_)) => (Phase::Failed, HELD),
        (Behind, State::Suspended) => (Phase::Idle, "Suspended"),
        (Behind, State::Waiting(_)) => (Phase::Idle, "Waiting"),
        // The reader may not see the ComponentVersion, so the workload may well be current.
        (Behind, _) if wanted.is_none() => return (None, Phase::Idle, WANTED_UNKNOWN),
        (Behind | NotConfirmed, _) => (Phase::Idle, ""),
        (Updating, State::Waiting(_)) => (Phase::Updating, "Waiting"),
        (Updating, State::Unhealthy(_)) => (Phase::Updating, problem.unwrap_or(UNHEALTHY)),
        (Updating, State::Degraded(_)) => (Phase::Updating, Health::DEGRADED),
        (Updating, _) => (Phase::Updating, ""),
        (Current, _) => match delivery.seen.checks {
            Checks::Unreported => (Phase::Ready, "health is not reported"),
            Checks::Nothing => (Phase::Ready, "nothing checked"),
            Checks::Workloads => (Phase::Ready, ""),
        },
    };
    (Some(state), phase, cause)
}

#[cfg(test)]
mod tests {
    use solar_core::delivery::{Contact, Seen};

    use super::*;

    #[test]
    fn only_the_wanted_content_counts_as_installed() {
        let why = || "why".into();
        for (state, is_pushed, wanted, reported, expected) in [
            (State::Installed, true, Some("new"), None, (Phase::Ready, "Current")),
            (State::Installed, true, Some("newer"), None, (Phase::Idle, "Behind")),
            (State::Installed, true, None, None, (Phase::Idle, "Wanted version unknown")),
            (State::Rendering, false, Some("new"), None, (Phase::Updating, "Updating")),
            (State::Failed(why()), true, Some("new"), Some("Edited"), (Phase::Failed, "Failed: Edited")),
            (State::Failed(why()), true, Some("new"), None, (Phase::Failed, "Failed")),
            (
                State::Unhealthy(why()),
                true,
                Some("new"),
                Some(UNHEALTHY),
                (Phase::Updating, "Updating: Unhealthy"),
            ),
            (State::Failed(why()), true, Some("new"), Some(UNHEALTHY), (Phase::Failed, "Failed: Unhealthy")),
            (State::Stopped(why()), false, Some("newer"), None, (Phase::Failed, "Behind: Held")),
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
                baseline: Default::default(),
                fresh: None,
                rank: 0,
                has_health: true,
                seen: Seen { checks: Checks::Workloads, ..Seen::default() },
                report: None,
            };
            let (state, phase, cause) = describe(&delivery, wanted, true, reported);
            let label = Cell { state, phase, cause, version: None, message: None }.label();
            assert_eq!((phase, &*label), expected, "{delivery:?}");
        }
    }
}
