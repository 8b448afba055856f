//! The version and the progress of the bootstrap chart.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use solar_api as api;

use super::record;
use crate::charts::payload::Excess;
use crate::charts::{content, layout};
use crate::naming::hash::PayloadHash;
use crate::naming::names;
use crate::naming::object::ObjectName;
use crate::registry::CachedRegistry;
use crate::render_task::{InstalledRelease, RemovedRelease};
use crate::targets::base::begun::Begun;
use crate::targets::base::confirm::KnownBindings;
use crate::targets::base::events;
use crate::targets::base::installation::Installation;
use crate::targets::base::owned::Owned;
use crate::targets::base::plan::{AssignedVersion, NewBootstrapTask, TargetStep};
use crate::targets::base::view::View;
use crate::targets::charts::chart::{self, Chart, ChartProgress, ChartState};
use crate::targets::charts::release_charts::{self, ReleaseCharts};
use crate::targets::charts::version::{self, Version};
use crate::targets::next::next_chart::NextChart;
use crate::targets::next::wait::Wait;
use crate::targets::past::Past;
use crate::targets::wanted::releases::Releases;
use crate::time::retry;

/// The state of the bootstrap chart.
pub(crate) enum BootstrapState {
    /// The Target needs no chart, has no Registry, or waits for its release charts.
    Unknown,
    /// The whole Target waits, for more than its charts.
    Waits(Wait),
    /// The version of the chart is unknown, or the content of the chart before it.
    VersionUnknown {
        /// The render registry.
        registry: ObjectName,
        /// The repository of the Target's bootstrap charts.
        repository: Box<str>,
        /// The version before the next chart; 0 if it is unknown.
        up_to: i64,
        /// Why the earlier versions could not be found.
        cause: Option<String>,
    },
    /// No version is left.
    NoVersionLeft {
        /// The repository of the Target's bootstrap charts.
        repository: Box<str>,
    },
    /// The userdata exceeds a limit.
    Oversized(Excess),
    /// The chart and its version are known.
    Wanted(Box<Bootstrap>),
}

/// A bootstrap chart that the Target needs.
pub(crate) struct Bootstrap {
    pub(crate) version: i64,
    pub(crate) state: ChartState,
    /// The content, if the task is to be created now.
    content: Option<Content>,
    name: String,
    description: String,
    /// Why earlier versions were skipped, one sentence each.
    skipped: Vec<String>,
    userdata: PayloadHash,
    /// Whether the chart is finished although newer input exists.
    pub(crate) is_superseded: bool,
}

/// What the task of a bootstrap chart needs.
struct Content {
    releases: BTreeMap<String, api::BootstrapRelease>,
    removed: Vec<api::RemovalRecord>,
    held: Vec<String>,
    record: Arc<api::ChartRecord>,
    dropped: Vec<ObjectName>,
    bindings: KnownBindings,
    /// What the cluster runs so far.
    earlier: Option<Installation>,
}

impl BootstrapState {
    pub(crate) fn wanted(&self) -> Option<&Bootstrap> {
        match self {
            Self::Wanted(bootstrap) => Some(bootstrap),
            Self::Unknown
            | Self::Waits(_)
            | Self::VersionUnknown { .. }
            | Self::NoVersionLeft { .. }
            | Self::Oversized(_) => None,
        }
    }

    /// Returns whether the chart that the Target needs can be pulled.
    pub(crate) fn is_pushed(&self) -> bool {
        self.wanted().is_some_and(|it| matches!(it.state.progress, ChartProgress::Rendered { .. }))
    }

    /// Returns whether the chart has failed, and is not tried again until a user changes something.
    pub(crate) fn has_failed_finally(&self) -> bool {
        match self {
            Self::NoVersionLeft { .. } | Self::Oversized(_) => true,
            Self::Wanted(bootstrap) => {
                matches!(
                    bootstrap.state.progress,
                    ChartProgress::Failed { is_final: true, .. } | ChartProgress::Collision { .. }
                )
            }
            Self::Unknown | Self::Waits(_) | Self::VersionUnknown { .. } => false,
        }
    }

    /// Returns whether the chart makes progress, and has no task yet.
    pub(crate) fn is_preparing(&self) -> bool {
        let is_unbound =
            self.wanted().is_some_and(|bootstrap| bootstrap.state.progress == ChartProgress::Preparing);
        is_unbound || matches!(self, Self::VersionUnknown { cause: None, .. })
    }

    /// Adds the chart to `begun`. Returns `None` if it is finished or stuck.
    pub(crate) fn begun(&self, begun: Begun) -> Option<Begun> {
        match self {
            Self::Unknown | Self::VersionUnknown { cause: None, .. } => Some(begun),
            Self::Wanted(bootstrap) if bootstrap.state.progress.is_in_progress() => {
                Some(Begun { userdata: Some(bootstrap.userdata), ..begun })
            }
            _ => None,
        }
    }

    /// Returns the steps that precede the status.
    pub(crate) fn binding_step(&self) -> Vec<TargetStep> {
        self.wanted().map_or_else(Vec::new, Bootstrap::prepare)
    }

    /// Returns the steps that follow the status.
    pub(crate) fn steps(&self) -> Vec<TargetStep> {
        match self {
            Self::VersionUnknown { registry, repository, up_to, .. } => {
                let (registry, repository) = (registry.clone(), repository.clone());
                vec![TargetStep::LookUpBootstrapHistory { registry, repository, up_to: *up_to }]
            }
            Self::Wanted(bootstrap) => bootstrap.create().into_iter().collect(),
            Self::Unknown | Self::Waits(_) | Self::NoVersionLeft { .. } | Self::Oversized(_) => Vec::new(),
        }
    }

    pub(crate) fn ask_again(&self) -> Option<Duration> {
        match self {
            Self::NoVersionLeft { .. } => Some(retry::AFTER_REFUSAL),
            _ => self.wanted().and_then(|bootstrap| bootstrap.state.ask_again()),
        }
    }
}

impl Bootstrap {
    /// Returns whether the version is now in use: its task exists, or is created in this reconcile.
    pub(crate) fn is_given(&self) -> bool {
        match self.state.progress {
            ChartProgress::WithoutTask
            | ChartProgress::Rendering
            | ChartProgress::Rendered { .. }
            | ChartProgress::Failed { .. } => true,
            ChartProgress::Refused { .. } => self.state.create,
            ChartProgress::Preparing
            | ChartProgress::TagBeingDeleted { .. }
            | ChartProgress::Collision { .. } => false,
        }
    }

    /// Returns the request to bind, with events about skipped versions. Once the chart is bound, its version does not
    /// change.
    fn prepare(&self) -> Vec<TargetStep> {
        // Repeated requests cause no further events.
        let is_first = !matches!(
            self.state.progress,
            ChartProgress::TagBeingDeleted { .. } | ChartProgress::Refused { .. }
        );
        let skipped = self.skipped.iter().filter(|_| is_first && self.state.bind.is_some());
        let skipped = skipped.map(|sentence| events::collision(sentence));
        let bind = self.state.bind.clone().map(TargetStep::Bind);
        bind.into_iter().chain(skipped).chain(self.state.make_room()).collect()
    }

    fn create(&self) -> Option<TargetStep> {
        let Chart { coordinates, registry, task, content } = &self.state.chart;
        let Content { releases, removed, held, record, dropped, bindings, earlier } =
            self.content.as_ref()?;
        let own = Installation {
            version: self.version,
            chart: self.name.as_str().into(),
            releases: releases.iter().map(|(name, release)| InstalledRelease::of(name, release)).collect(),
            removed: removed.iter().map(RemovedRelease::from).collect(),
            record: record.clone(),
        };
        let order = NewBootstrapTask {
            name: task.clone(),
            coordinates: coordinates.clone(),
            registry: registry.clone(),
            given: AssignedVersion { version: self.version, input: *content },
            releases: releases.clone(),
            removed: removed.clone(),
            held: held.clone(),
            record: record.clone(),
            installation: earlier.iter().cloned().fold(own, Installation::after),
            dropped: dropped.clone(),
            bindings: bindings.clone(),
            chart: release_charts::chart_config(&self.name, coordinates, self.description.clone()),
        };
        Some(TargetStep::CreateBootstrapTask(order))
    }
}

/// The earlier results of a decision, from which the chart is made.
#[derive(Clone, Copy)]
pub(crate) struct Parts<'a> {
    pub(crate) releases: &'a Releases,
    pub(crate) release_charts: &'a ReleaseCharts,
    pub(crate) next: &'a NextChart,
}

/// Determines the state of the bootstrap chart.
pub(crate) fn plan(
    view: &View<'_>,
    owned: &Owned,
    registry: Option<&CachedRegistry>,
    past: &Past,
    parts: Parts<'_>,
) -> BootstrapState {
    let wait = parts.next.wait.as_ref();
    let Some(registry) = registry.filter(|_| parts.next.is_needed && wait != Some(&Wait::Charts)) else {
        return BootstrapState::Unknown;
    };
    if let Some(excess) = view.target.excess {
        return BootstrapState::Oversized(excess);
    }
    if let Some(last) = wait.is_none().then(|| until_turn(view, owned, registry, past, parts)).flatten() {
        return last;
    }
    let NextChart { entries, removed, absent, dropped, .. } = parts.next;
    let with = |userdata| {
        let is_superseded = userdata != view.target.userdata || parts.release_charts.is_superseded();
        of_input(
            view,
            owned,
            registry,
            past,
            &Input { entries, removed, absent, dropped, userdata, is_superseded },
        )
    };
    let begun = view.memory.begun.userdata.filter(|begun| *begun != view.target.userdata).map(with);
    let begun =
        begun.filter(|begun| begun.wanted().is_some_and(|bootstrap| bootstrap.state.progress.is_begun()));
    match (begun.unwrap_or_else(|| with(view.target.userdata)), wait) {
        // The earlier charts are looked up despite such a wait, because they may have the missing entries.
        (state @ BootstrapState::VersionUnknown { .. }, Some(Wait::Bindings | Wait::LastChart(_)))
        | (state, None) => state,
        (_, Some(wait)) => BootstrapState::Waits(wait.clone()),
    }
}

/// Returns the last pushed chart while an edit of the userdata waits for its turn, if no workload would get anything new from the next.
fn until_turn(
    view: &View<'_>,
    owned: &Owned,
    registry: &CachedRegistry,
    past: &Past,
    Parts { releases, release_charts, next }: Parts<'_>,
) -> Option<BootstrapState> {
    if !releases.accepted.iter().any(|it| it.awaits_turn(view, past)) {
        return None;
    }
    let installs = &past.pushed_task()?.installs;
    let userdata =
        installs.iter().find_map(InstalledRelease::userdata).filter(|it| *it != view.target.userdata)?;
    let last = |name: &str| installs.iter().find(|it| *it.name == *name);
    if !releases.accepted.iter().all(|it| last(it.unique_name()).is_some_and(|last| it.input.is_in(last))) {
        return None;
    }
    // The next chart would hold these very values, which the last one takes from its own userdata.
    let mut entries = next.entries.clone();
    for (name, entry) in &mut entries {
        entry.held_values = last(name)?.entry().held_values;
    }
    let NextChart { removed, absent, dropped, .. } = next;
    let input = Input {
        entries: &entries,
        removed,
        absent,
        dropped,
        userdata,
        is_superseded: release_charts.is_superseded(),
    };
    Some(of_input(view, owned, registry, past, &input)).filter(BootstrapState::is_pushed)
}

/// What a chart is made of. The first four fields are those of [`NextChart`].
pub(super) struct Input<'a> {
    pub(super) entries: &'a BTreeMap<String, api::BootstrapRelease>,
    pub(super) removed: &'a [api::RemovalRecord],
    pub(super) absent: &'a [String],
    pub(super) dropped: &'a [ObjectName],
    pub(super) userdata: PayloadHash,
    pub(super) is_superseded: bool,
}

/// Determines the state of the chart with this input.
pub(super) fn of_input(
    view: &View<'_>,
    owned: &Owned,
    registry: &CachedRegistry,
    past: &Past,
    &Input { entries, removed, absent, dropped, userdata, is_superseded }: &Input<'_>,
) -> BootstrapState {
    let name = view.target.bootstrap_name();
    let record = record::of(view, past);
    let input = content::bootstrap_input(&name, entries, removed, &record, userdata);
    let repository = layout::bootstrap_repository(view.name());
    let unknown = |up_to| BootstrapState::VersionUnknown {
        registry: registry.meta.name.clone(),
        repository: registry.repository(&repository).into(),
        up_to,
        cause: view.memory.history_failure.as_ref().map(|failed| failed.cause.clone()),
    };
    let version = match version::of_input(view, owned, &past.provenance, registry, &repository, input) {
        Version::Is(version) => version,
        Version::Unknown => return unknown(0),
        Version::NoneLeft => {
            return BootstrapState::NoVersionLeft { repository: registry.repository(&repository).into() };
        }
    };
    let mut skipped = Vec::new();
    let (version, state) = free_version(view, owned, registry, &repository, input, version, &mut skipped);
    let may_be_outdated = state.create && past.provenance.must_read_registry();
    let is_given = view.memory.given == Some(AssignedVersion { version, input });
    if (may_be_outdated || !past.precedes(version)) && !is_given {
        return unknown(version - 1);
    }
    BootstrapState::Wanted(Box::new(Bootstrap {
        version,
        content: state.create.then(|| Content {
            releases: entries.clone(),
            removed: removed.to_vec(),
            held: absent.to_vec(),
            record: Arc::new(record),
            dropped: dropped.to_vec(),
            bindings: KnownBindings::of(view.cache, &view.target.meta.name),
            earlier: past.installation().cloned(),
        }),
        name,
        // The guard in the chart takes the name of the Target from the end of this text.
        description: format!("Releases of Target {}", view.name()),
        state,
        skipped,
        userdata,
        is_superseded,
    }))
}

/// Returns the chart of `version`, or of the next version whose names are not taken.
fn free_version(
    view: &View<'_>,
    owned: &Owned,
    registry: &CachedRegistry,
    repository: &str,
    input: PayloadHash,
    mut version: i64,
    skipped: &mut Vec<String>,
) -> (i64, ChartState) {
    loop {
        let coordinates = registry.coordinates(repository, &layout::bootstrap_tag(version));
        let task: Arc<str> = names::bootstrap_task(&view.name().name, version).into();
        let chart = Chart { coordinates, registry: registry.meta.name.clone(), task, content: input };
        let state = chart::examine(view, owned, chart);
        match &state.progress {
            ChartProgress::Collision { message, .. } if version < layout::MAX_BOOTSTRAP_VERSION => {
                skipped.push(message.clone());
            }
            _ => return (version, state),
        }
        version += 1;
    }
}
