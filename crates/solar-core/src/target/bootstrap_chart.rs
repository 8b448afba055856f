//! The bootstrap chart.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use solar_api as api;

use super::begun::Begun;
use super::chart::{self, Chart, ChartProgress, ChartState};
use super::events;
use super::installation::{Installation, Record};
use super::owned::Owned;
use super::plan::{AssignedVersion, Missing, NewBootstrapTask, TargetStep};
use super::release_charts::{self, ReleaseChart, ReleaseCharts};
use super::releases::Releases;
use super::removal::Removals;
use super::version::{self, Version};
use super::view::View;
use super::workloads::Workloads;
use crate::content;
use crate::hash::PayloadHash;
use crate::layout;
use crate::names;
use crate::object::ObjectName;
use crate::payload::Excess;
use crate::registry::CachedRegistry;
use crate::render_task::InstalledRelease;
use crate::retry;

/// A removed release waits at most this many removal delays, even if others are removed meanwhile.
const MAX_DELAYS: u32 = 5;

/// The state of the bootstrap chart.
pub(super) enum BootstrapState {
    /// Earlier stages are not complete.
    Unknown,
    /// The next chart would uninstall releases, which may only be missing for a moment.
    Removes {
        /// The releases; empty if no release is left.
        releases: Vec<Missing>,
        /// The unique names of the releases whose workloads stay.
        kept: Vec<String>,
        /// When to create the chart.
        after: Duration,
    },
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
pub(super) struct Bootstrap {
    pub(super) version: i64,
    pub(super) state: ChartState,
    pub(super) releases: BTreeMap<String, api::BootstrapRelease>,
    name: String,
    description: String,
    /// What the cluster runs so far.
    earlier: Option<Installation>,
    /// Why earlier versions were skipped, one sentence each.
    skipped: Vec<String>,
    /// Whether the chart uninstalls releases.
    uninstalls: bool,
    userdata: PayloadHash,
    /// Whether the chart is finished although newer input exists.
    pub(super) is_superseded: bool,
}

impl BootstrapState {
    pub(super) fn wanted(&self) -> Option<&Bootstrap> {
        match self {
            Self::Wanted(bootstrap) => Some(bootstrap),
            Self::Unknown
            | Self::Removes { .. }
            | Self::VersionUnknown { .. }
            | Self::NoVersionLeft { .. }
            | Self::Oversized(_) => None,
        }
    }

    /// Returns whether the chart has failed, and is not tried again until a user changes something.
    pub(super) fn has_failed_finally(&self) -> bool {
        match self {
            Self::NoVersionLeft { .. } | Self::Oversized(_) => true,
            Self::Wanted(bootstrap) => {
                matches!(
                    bootstrap.state.progress,
                    ChartProgress::Failed { is_final: true, .. } | ChartProgress::Collision { .. }
                )
            }
            Self::Unknown | Self::Removes { .. } | Self::VersionUnknown { .. } => false,
        }
    }

    /// Returns whether the chart makes progress, and has no task yet.
    pub(super) fn is_preparing(&self) -> bool {
        let is_unbound =
            self.wanted().is_some_and(|bootstrap| bootstrap.state.progress == ChartProgress::Preparing);
        is_unbound || matches!(self, Self::VersionUnknown { cause: None, .. })
    }

    /// Adds the chart to `begun`. Returns `None` if it is finished or stuck.
    pub(super) fn begun(&self, begun: Begun) -> Option<Begun> {
        match self {
            Self::Unknown | Self::VersionUnknown { cause: None, .. } => Some(begun),
            Self::Wanted(bootstrap) if bootstrap.state.progress.is_in_progress() => {
                Some(Begun { userdata: Some(bootstrap.userdata), ..begun })
            }
            _ => None,
        }
    }

    /// Returns the steps that precede the status.
    pub(super) fn binding_step(&self) -> Vec<TargetStep> {
        self.wanted().map_or_else(Vec::new, Bootstrap::prepare)
    }

    /// Returns the steps that follow the status.
    pub(super) fn steps(&self) -> Vec<TargetStep> {
        match self {
            Self::VersionUnknown { registry, repository, up_to, .. } => {
                let (registry, repository) = (registry.clone(), repository.clone());
                vec![TargetStep::LookUpBootstrapHistory { registry, repository, up_to: *up_to }]
            }
            Self::Wanted(bootstrap) if bootstrap.state.create => vec![bootstrap.create()],
            Self::Unknown
            | Self::Removes { .. }
            | Self::NoVersionLeft { .. }
            | Self::Oversized(_)
            | Self::Wanted(_) => Vec::new(),
        }
    }

    pub(super) fn ask_again(&self) -> Option<Duration> {
        match self {
            Self::Removes { after, .. } => Some(*after),
            Self::NoVersionLeft { .. } => Some(retry::AFTER_REFUSAL),
            _ => self.wanted().and_then(|bootstrap| bootstrap.state.ask_again()),
        }
    }
}

impl Bootstrap {
    /// Returns whether the version is now in use: its task exists, or is created in this reconcile.
    pub(super) fn is_given(&self) -> bool {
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

    fn create(&self) -> TargetStep {
        let Chart { coordinates, registry, task, content } = &self.state.chart;
        let releases = self.releases.iter().map(|(name, release)| InstalledRelease::of(name, release));
        let own = Installation {
            version: self.version,
            chart: self.name.as_str().into(),
            releases: releases.collect(),
        };
        let order = NewBootstrapTask {
            name: task.clone(),
            coordinates: coordinates.clone(),
            registry: registry.clone(),
            given: AssignedVersion { version: self.version, input: *content },
            releases: self.releases.clone(),
            installation: Arc::new(self.earlier.iter().cloned().fold(own, Installation::after)),
            uninstalls: self.uninstalls,
            chart: release_charts::chart_config(&self.name, coordinates, self.description.clone()),
        };
        TargetStep::CreateBootstrapTask(order)
    }
}

/// The results of the earlier stages, from which the chart is made.
#[derive(Clone, Copy)]
pub(super) struct Parts<'a> {
    pub(super) releases: &'a Releases,
    pub(super) workloads: &'a Workloads,
    pub(super) release_charts: &'a ReleaseCharts,
    pub(super) removals: &'a Removals,
}

/// Determines the state of the bootstrap chart. It is needed once all release charts can be pulled, or after the last
/// release was unbound.
pub(super) fn plan(
    view: &View<'_>,
    owned: &Owned,
    registry: Option<&CachedRegistry>,
    record: &Record,
    parts: Parts<'_>,
    all_rendered: bool,
) -> BootstrapState {
    let releases = parts.releases;
    let was_emptied = releases.was_emptied(view);
    let Some(registry) = registry.filter(|_| all_rendered || was_emptied) else {
        return BootstrapState::Unknown;
    };
    if let Some(excess) = view.target.excess {
        return BootstrapState::Oversized(excess);
    }
    if let Some(after) = removal_in(view, &releases.removed) {
        let kept: Vec<_> =
            parts.removals.staying.iter().filter(|(_, it)| it.keep).map(|it| it.0.clone()).collect();
        let releases = if was_emptied && kept.is_empty() { Vec::new() } else { releases.removed.clone() };
        return BootstrapState::Removes { releases, kept, after };
    }
    let with = |userdata| with_userdata(view, owned, registry, record, parts, userdata);
    let begun = view.memory.begun.userdata.filter(|begun| *begun != view.target.userdata).map(with);
    let begun =
        begun.filter(|begun| begun.wanted().is_some_and(|bootstrap| bootstrap.state.progress.is_begun()));
    begun.unwrap_or_else(|| with(view.target.userdata))
}

/// Determines the state of the chart with this userdata.
fn with_userdata(
    view: &View<'_>,
    owned: &Owned,
    registry: &CachedRegistry,
    record: &Record,
    parts: Parts<'_>,
    userdata: PayloadHash,
) -> BootstrapState {
    let uninstalls = !parts.releases.removed.is_empty() || parts.removals.drops;
    let releases = input(view, registry, parts);
    // The two names only differ for an empty chart, because the change is held back otherwise.
    let name =
        record.installation.as_ref().map_or_else(|| view.target.bootstrap_name(), |it| it.chart.to_string());
    let input = content::bootstrap_input(&name, &releases, userdata);
    let repository = layout::bootstrap_repository(view.name());
    let unknown = |up_to| BootstrapState::VersionUnknown {
        registry: registry.meta.name.clone(),
        repository: registry.repository(&repository).into(),
        up_to,
        cause: view.memory.history_failure.as_ref().map(|failed| failed.cause.clone()),
    };
    let version = match version::of_input(view, owned, registry, &repository, input) {
        Version::Is(version) => version,
        Version::Unknown => return unknown(0),
        Version::NoneLeft => {
            return BootstrapState::NoVersionLeft { repository: registry.repository(&repository).into() };
        }
    };
    let mut skipped = Vec::new();
    let (version, state) = free_version(view, owned, registry, &repository, input, version, &mut skipped);
    if !record.precedes(version) && view.memory.given != Some(AssignedVersion { version, input }) {
        return unknown(version - 1);
    }
    BootstrapState::Wanted(Box::new(Bootstrap {
        version,
        releases,
        name,
        // The guard in the chart takes the name of the Target from the end of this text.
        description: format!("Releases of Target {}", view.name()),
        earlier: record.installation.as_ref().filter(|_| state.create).cloned(),
        state,
        skipped,
        uninstalls,
        userdata,
        is_superseded: userdata != view.target.userdata || parts.release_charts.is_superseded(),
    }))
}

/// Returns how long to wait before the releases `removed` are uninstalled, or `None` if the time is over for all of them. If
/// releases are removed again and again, the first one does not wait forever.
fn removal_in(view: &View<'_>, removed: &[Missing]) -> Option<Duration> {
    let delay = view.options.removal_delay;
    let waits = removed.iter().map(|release| view.missing_for(release));
    let (shortest, longest) = (waits.clone().min()?, waits.max()?);
    let left = delay.checked_sub(shortest).filter(|left| !left.is_zero())?;
    (longest < delay * MAX_DELAYS).then_some(left)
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

fn input(
    view: &View<'_>,
    registry: &CachedRegistry,
    Parts { workloads, release_charts, removals, releases: _ }: Parts<'_>,
) -> BTreeMap<String, api::BootstrapRelease> {
    let rendered = release_charts.charts.iter().filter_map(|chart| match &chart.state.progress {
        ChartProgress::Rendered { digest } => Some((chart, digest)),
        _ => None,
    });
    let pull = registry.pull.as_ref();
    let entry = |chart: &ReleaseChart, digest: &str| {
        let (coordinates, release) = (&chart.state.chart.coordinates, &chart.bound.release);
        let settings = release.content.settings();
        let labels = workloads.namespace_labels.get(&*release.content.target_namespace);
        api::BootstrapRelease {
            repository: format!("{}/{}", coordinates.base_url, coordinates.repository),
            insecure: registry.plain_http,
            tag: coordinates.tag.to_string(),
            helm: None,
            pull_secret_name: pull.and_then(|pull| pull.secret.clone()),
            pull_options: pull.and_then(|pull| pull.options.clone()),
            digest: digest.to_owned(),
            identity: Some(chart.assigned.identity.clone()),
            identity_assumed: chart.assigned.is_assumed,
            revision: chart.bound.revision.as_ref().map(|revision| revision.meta.name.to_string()),
            depends_on: settings.depends_on.iter().map(|it| it.name.clone()).collect(),
            namespace_labels: labels.cloned().unwrap_or_default(),
            former_dependents: removals.former_dependents(chart.bound.unique_name()),
            keep: settings.keeps_workload(),
            removal: None,
            target_values: release
                .content
                .per_cluster
                .as_ref()
                .and_then(|it| it.wanted_from(&release.meta.name, view.target)),
        }
    };
    let bound = rendered.map(|(chart, digest)| (chart.bound.unique_name().to_owned(), entry(chart, digest)));
    bound.chain(removals.staying.clone()).collect()
}
