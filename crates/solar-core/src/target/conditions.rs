//! The conditions ReleasesRendered and BootstrapReady, and the time of the next check for missing objects.

use std::time::Duration;

use solar_api as api;
use solar_api::conditions::{bootstrap_ready, registry_resolved, releases_rendered as reason};

use super::bootstrap_chart::BootstrapState;
use super::chart::ChartProgress;
use super::plan::Missing;
use super::registry::RenderRegistry;
use super::release_charts::{ReleaseChart, ReleaseCharts};
use super::releases::Releases;
use super::view::View;
use super::workloads::Workloads;
use crate::backoff;
use crate::condition::{self, Status, Wanted};
use crate::hash;
use crate::layout::MAX_BOOTSTRAP_VERSION;
use crate::pull_secret::Ineffective;
use crate::retry;

/// `ReleasesRendered`.
pub(super) struct ReleasesRendered {
    pub(super) condition: Wanted,
    /// Whether a chart has failed, and is not tried again until a user changes something.
    pub(super) is_final: bool,
}

impl ReleasesRendered {
    pub(super) fn all_rendered(&self) -> bool {
        self.condition.status == Status::True
    }
}

/// Returns the condition for the first cause that applies.
pub(super) fn releases_rendered(
    view: &View<'_>,
    registry: &RenderRegistry,
    releases: &Releases,
    workloads: &Workloads,
    release_charts: &ReleaseCharts,
) -> ReleasesRendered {
    let fault = unresolved(view, registry)
        .or_else(|| nothing_bound(releases))
        .or_else(|| conflict(releases))
        .or_else(|| listed(reason::RELEASE_FAILED, releases.invalid.values().cloned()))
        .or_else(|| missing(releases))
        .or_else(|| listed(reason::HELD_BACK, workloads.holds.iter().map(ToString::to_string)))
        .or_else(|| unmatched(release_charts))
        .or_else(|| failed(release_charts))
        .or_else(|| pending(release_charts));
    let condition = match fault {
        Some((reason, message)) => Wanted::no(reason::TYPE, reason, message),
        None => Wanted::yes(reason::TYPE, reason::ALL_RENDERED, "Every accepted release has its chart"),
    };
    let is_final =
        |chart: &ReleaseChart| matches!(chart.state.progress, ChartProgress::Failed { is_final: true, .. });
    let is_final = !releases.invalid.is_empty() || release_charts.charts.iter().any(is_final);
    ReleasesRendered { condition, is_final }
}

type Fault = Option<(&'static str, String)>;

fn unresolved(view: &View<'_>, registry: &RenderRegistry) -> Fault {
    let waits = || format!("Waits for Registry {} to be resolved", view.target.registry);
    registry.usable.is_none().then(|| (reason::PENDING, waits()))
}

fn nothing_bound(releases: &Releases) -> Fault {
    if releases.bindings == 0 {
        return Some((reason::NO_RELEASE_BINDINGS, releases.none_bound().to_owned()));
    }
    let message = || format!("No bound release can be accepted: {}", joined(&releases.filtered));
    releases.all_filtered().then(|| (reason::ALL_RELEASE_BINDINGS_FILTERED, message()))
}

fn conflict(releases: &Releases) -> Fault {
    let conflicts = &releases.secrets.conflicts;
    let message = || {
        format!(
            "Nothing is rendered: {}. Delete one of the bindings, or let their Registries name one pull secret",
            joined(conflicts)
        )
    };
    (!conflicts.is_empty()).then(|| (reason::REGISTRY_BINDING_CONFLICT, message()))
}

fn missing(releases: &Releases) -> Fault {
    let message = || format!("Missing: {}", releases.missing.join("; "));
    (!releases.missing.is_empty()).then(|| (reason::MISSING_DEPENDENCIES, message()))
}

fn unmatched(release_charts: &ReleaseCharts) -> Fault {
    let sentence = |unmatched: &super::release_charts::Unmatched| {
        format!("host {} of resource {} of Release {}", unmatched.host, unmatched.resource, unmatched.release)
    };
    let sentences: Vec<String> = release_charts.unmatched.iter().map(sentence).collect();
    let advice = match release_charts.unmatched.iter().find_map(|unmatched| unmatched.ineffective.as_ref()) {
        Some(Ineffective::InvalidSelector(binding)) => {
            format!(
                "correct spec.targetSelector of RegistryBinding {binding}, or delete that RegistryBinding"
            )
        }
        Some(Ineffective::NotGranted(binding)) => format!(
            "grant RegistryBinding to Target for RegistryBinding {binding}, or delete that RegistryBinding"
        ),
        None if release_charts.lost_secrets.is_empty() => "bind a Registry with that host".to_owned(),
        None => "bind a Registry with that host, or new charts will soon pull without a Secret".to_owned(),
    };
    let message = || format!("No RegistryBinding of this Target serves {}: {advice}", sentences.join("; "));
    (!sentences.is_empty()).then(|| (reason::MISSING_REGISTRY_BINDING, message()))
}

fn failed(release_charts: &ReleaseCharts) -> Fault {
    let failures = release_charts.charts.iter().filter_map(|chart| match &chart.state.progress {
        ChartProgress::Failed { message, .. } | ChartProgress::Refused { message, .. } => {
            Some(format!("Release {}: {message}", release(chart)))
        }
        _ => None,
    });
    listed(reason::RELEASE_FAILED, failures)
}

/// Names only the last chart that is not ready. A message with all of them would cause a status write for each chart.
fn pending(release_charts: &ReleaseCharts) -> Fault {
    let cleaned = release_charts.charts.iter().find_map(|chart| match &chart.state.progress {
        ChartProgress::TagBeingDeleted { cause, .. } => {
            Some(tag_being_deleted(&chart.state.artifact.name, cause))
        }
        _ => None,
    });
    let awaited = || {
        let awaited = release_charts
            .charts
            .iter()
            .rfind(|chart| !matches!(chart.state.progress, ChartProgress::Rendered { .. }))?;
        let task = &awaited.state.chart.task;
        Some(format!(
            "Waits for release charts, among them RenderTask {task} of Release {}",
            release(awaited)
        ))
    };
    cleaned.or_else(awaited).map(|message| (reason::PENDING, message))
}

fn tag_being_deleted(artifact: &str, cause: &str) -> String {
    format!("Waits for RenderArtifact {artifact} to be cleaned up: {cause}")
}

fn release(chart: &ReleaseChart) -> &crate::object::ObjectName {
    &chart.bound.release.meta.name
}

fn listed(reason: &'static str, sentences: impl Iterator<Item = String>) -> Fault {
    let sentences: Vec<String> = sentences.collect();
    (!sentences.is_empty()).then(|| (reason, sentences.join("; ")))
}

fn joined<T: ToString>(items: &[T]) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

/// `BootstrapReady`.
pub(super) fn bootstrap_ready(bootstrap_chart: &BootstrapState) -> Wanted {
    use bootstrap_ready::{FAILED, READY, RENDERING, TYPE, WAITING};
    let preparing = || Wanted::no(TYPE, RENDERING, "The next bootstrap chart is being prepared");
    let bootstrap = match bootstrap_chart {
        BootstrapState::Unknown => {
            return Wanted::no(TYPE, WAITING, "Waits for the releases to be resolved and rendered");
        }
        BootstrapState::Removes { releases, kept, .. } => {
            let names = releases.iter().filter_map(|missing| match missing {
                Missing::Release(name) => Some(&**name),
                Missing::Dependents(_) | Missing::UnknownReleases | Missing::PullSecret(_) => None,
            });
            let message = match &releases[..] {
                [] => "The next bootstrap chart is empty, unless a ReleaseBinding follows soon".to_owned(),
                [Missing::UnknownReleases] => {
                    "Waits for further ReleaseBindings: a cluster may still run releases of \
                    an earlier Target of this name"
                        .to_owned()
                }
                _ => {
                    let (kept, others): (Vec<_>, Vec<_>) =
                        names.partition(|name| kept.iter().any(|it| it == name));
                    let actions = [("uninstalls", others), ("hands over", kept)]
                        .into_iter()
                        .filter(|it| !it.1.is_empty());
                    let actions: Vec<_> =
                        actions.map(|(verb, names)| format!("{verb} {}", names.join(", "))).collect();
                    format!(
                        "The next bootstrap chart {}, unless a ReleaseBinding follows soon",
                        actions.join(" and ")
                    )
                }
            };
            return Wanted::no(TYPE, WAITING, message);
        }
        BootstrapState::VersionUnknown { cause: None, .. } => return preparing(),
        BootstrapState::VersionUnknown { cause: Some(cause), .. } => {
            let message = format!("The earlier bootstrap charts could not be listed or read: {cause}");
            return Wanted::no(TYPE, FAILED, message);
        }
        BootstrapState::Oversized(excess) => return Wanted::no(TYPE, FAILED, excess.message()),
        BootstrapState::NoVersionLeft { repository } => {
            let message = format!(
                "Version {MAX_BOOTSTRAP_VERSION} of {repository} is used and none can follow: delete the tag, the \
                 RenderArtifact and the RenderTask of that version"
            );
            return Wanted::no(TYPE, FAILED, message);
        }
        BootstrapState::Wanted(bootstrap) => bootstrap,
    };
    let chart = &bootstrap.state.chart;
    match &bootstrap.state.progress {
        ChartProgress::Preparing => preparing(),
        ChartProgress::Rendered { .. } if bootstrap.is_superseded => preparing(),
        ChartProgress::WithoutTask | ChartProgress::Rendering => {
            Wanted::no(TYPE, RENDERING, format!("Waits for RenderTask {}", chart.task))
        }
        ChartProgress::TagBeingDeleted { cause, .. } => {
            Wanted::no(TYPE, RENDERING, tag_being_deleted(&bootstrap.state.artifact.name, cause))
        }
        ChartProgress::Rendered { digest } => Wanted::yes(
            TYPE,
            READY,
            format!("{} can be pulled, digest {digest}", chart.coordinates.chart_url()),
        ),
        ChartProgress::Failed { message, .. } => {
            Wanted::no(TYPE, FAILED, format!("RenderTask {} failed: {message}", chart.task))
        }
        ChartProgress::Refused { message, .. } | ChartProgress::Collision { message } => {
            Wanted::no(TYPE, FAILED, message.clone())
        }
    }
}

/// Returns when to check for a missing object again, in case the watch has missed it.
pub(super) fn next_check(view: &View<'_>, status: &api::TargetStatus) -> Option<Duration> {
    let find = |type_| condition::find(&status.conditions, type_);
    let registry = find(registry_resolved::TYPE).filter(|registry| {
        // The watched namespaces change only with a restart.
        registry.status != Status::True.as_str() && registry.reason != registry_resolved::NOT_WATCHED
    });
    let releases = || find(reason::TYPE).filter(|rendered| rendered.reason == reason::MISSING_DEPENDENCIES);
    let since = registry.or_else(releases)?.last_transition_time.0;
    // Targets do not all check at the same time.
    let spread = hash::fraction(&view.target.meta.uid);
    Some(backoff::until_next_check(since, view.now, retry::MISSING.first, retry::MISSING.longest, spread))
}
