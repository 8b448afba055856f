//! The conditions ReleasesRendered and BootstrapReady, and the time of the next check for missing objects.

use std::collections::BTreeSet;
use std::time::Duration;

use solar_api as api;
use solar_api::conditions::{bootstrap_ready, registry_resolved, releases_rendered as reason};

use crate::charts::layout::MAX_BOOTSTRAP_VERSION;
use crate::naming::hash;
use crate::naming::object::ObjectName;
use crate::reporting::condition::{self, Status, Wanted};
use crate::targets::base::held::{Effect, Held, Shown};
use crate::targets::base::view::View;
use crate::targets::bootstrap::chart::BootstrapState;
use crate::targets::charts::chart::ChartProgress;
use crate::targets::charts::release_charts::ReleaseCharts;
use crate::targets::next::next_chart::NextChart;
use crate::targets::next::wait::Wait;
use crate::targets::wanted::registry::RenderRegistry;
use crate::targets::wanted::releases::Releases;
use crate::targets::wanted::unaccepted::Treatment;
use crate::time::{retry, schedule};

/// `ReleasesRendered`.
pub(crate) struct ReleasesRendered {
    pub(crate) condition: Wanted,
    /// Whether a chart has failed, and is not tried again until a user changes something.
    pub(crate) is_final: bool,
}

/// Returns the condition for the first cause that applies.
pub(crate) fn releases_rendered(
    view: &View<'_>,
    registry: &RenderRegistry,
    releases: &Releases,
    release_charts: &ReleaseCharts,
    next: &NextChart,
) -> ReleasesRendered {
    let held = |shown: Shown| next.holds.iter().filter(move |held| held.cause.meaning().shown == shown);
    let messages = |shown| held(shown).map(|held| held.message.clone());
    let names = if let Some(Wait::Names(hold)) = &next.wait { Some(hold.to_string()) } else { None };
    let failure = |held: &Held| format!("Release {}: {}", held.release, held.message);
    let fault = unresolved(view, registry)
        .or_else(|| nothing_bound(view, releases))
        .or_else(|| conflict(releases))
        .or_else(|| listed(reason::RELEASE_FAILED, messages(Shown::Filtered)))
        .or_else(|| missing(releases, messages(Shown::Missing)))
        .or_else(|| listed(reason::HELD_BACK, names.into_iter().chain(messages(Shown::HeldBack))))
        .or_else(|| unmatched(release_charts))
        .or_else(|| listed(reason::RELEASE_FAILED, held(Shown::Failed).map(failure)))
        .or_else(|| pending(releases, release_charts))
        .or_else(|| listed(reason::PENDING, messages(Shown::Pending)));
    let condition = match fault {
        Some((reason, message)) => Wanted::no(reason::TYPE, reason, message),
        None => Wanted::yes(reason::TYPE, reason::ALL_RENDERED, "Every accepted release has its chart"),
    };
    let is_final = next.holds.iter().any(|held| held.cause.meaning().effect == Effect::Fails);
    ReleasesRendered { condition, is_final }
}

type Fault = Option<(&'static str, String)>;

fn unresolved(view: &View<'_>, registry: &RenderRegistry) -> Fault {
    let waits = || format!("Waits for Registry {} to be resolved", view.target.registry);
    registry.usable.is_none().then(|| (reason::PENDING, waits()))
}

fn nothing_bound(view: &View<'_>, releases: &Releases) -> Fault {
    if releases.bindings == 0 {
        return Some((reason::NO_RELEASE_BINDINGS, releases.none_bound().to_owned()));
    }
    let message = || format!("No Release can be accepted: {}", releases.refusals(view));
    releases.all_filtered().then(|| (reason::ALL_RELEASE_BINDINGS_FILTERED, message()))
}

fn conflict(releases: &Releases) -> Fault {
    let conflicts = &releases.secrets.conflicts;
    let message = || {
        format!(
            "Nothing is rendered for a host in conflict: {}. Delete one of the bindings, or let their Registries name one pull secret",
            joined(conflicts)
        )
    };
    (!conflicts.is_empty()).then(|| (reason::REGISTRY_BINDING_CONFLICT, message()))
}

fn missing(releases: &Releases, of_releases: impl Iterator<Item = String>) -> Fault {
    let sentences = of_releases.chain(releases.secrets.missing.iter().map(ToString::to_string));
    listed(reason::MISSING_DEPENDENCIES, sentences)
        .map(|(reason, sentences)| (reason, format!("Missing: {sentences}")))
}

fn unmatched(charts: &ReleaseCharts) -> Fault {
    (!charts.unmatched.is_empty())
        .then(|| (reason::MISSING_REGISTRY_BINDING, charts.describe(&charts.unmatched)))
}

/// Names only the last chart that is not ready. A message with all of them would cause a status write for each chart.
fn pending(releases: &Releases, release_charts: &ReleaseCharts) -> Fault {
    let cleaned = release_charts.charts.iter().find_map(|chart| match &chart.state.progress {
        ChartProgress::TagBeingDeleted { cause, .. } => Some(tag_being_deleted(cause)),
        _ => None,
    });
    let awaited = || {
        let awaited = release_charts
            .charts
            .iter()
            .rfind(|chart| !matches!(chart.state.progress, ChartProgress::Rendered { .. }))?;
        Some(format!(
            "Waits for release charts, among them that of Release {}",
            awaited.bound.release.meta.name
        ))
    };
    let undecided = || {
        let awaited = releases.unaccepted.iter().find(|it| matches!(it.standing, Treatment::Awaited))?;
        Some(format!(
            "Waits until the version of Release {} is known: if this lasts, see the conditions of that Release",
            awaited.release
        ))
    };
    cleaned.or_else(awaited).or_else(undecided).map(|message| (reason::PENDING, message))
}

fn tag_being_deleted(cause: &str) -> String {
    format!("Waits for an earlier chart to be deleted from the registry: {cause}")
}

/// Joins the sentences. Several Releases may share one.
fn listed(reason: &'static str, sentences: impl Iterator<Item = String>) -> Fault {
    let mut seen = BTreeSet::new();
    let sentences: Vec<String> = sentences.filter(|sentence| seen.insert(sentence.clone())).collect();
    (!sentences.is_empty()).then(|| (reason, sentences.join("; ")))
}

fn joined<T: ToString>(items: &[T]) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

/// `BootstrapReady`. A chart that still has an unbound workload is not the last word.
pub(crate) fn bootstrap_ready(
    bootstrap_chart: &BootstrapState,
    releases: &Releases,
    next: &NextChart,
) -> Wanted {
    use bootstrap_ready::{FAILED, TYPE, WAITING};
    let of_chart = state_of_chart(bootstrap_chart);
    if of_chart.status != Status::True {
        return of_chart;
    }
    if let Some(held) = next.holds.iter().find(|held| held.cause.meaning().shown == Shown::CannotLeave) {
        return Wanted::no(TYPE, FAILED, held.message.clone());
    }
    let (kept, others): (Vec<_>, Vec<_>) = next.delayed.iter().partition(|(_, is_kept)| *is_kept);
    let action = match (kept.is_empty(), others.len()) {
        (true, 0) => return of_chart,
        (true, all) if releases.bindings == 0 && all == next.entries.len() => "is empty".to_owned(),
        _ => {
            let actions =
                [("uninstalls", others), ("hands over", kept)].into_iter().filter(|it| !it.1.is_empty());
            let actions = actions.map(|(verb, names)| {
                format!("{verb} {}", names.iter().map(|(name, _)| &**name).collect::<Vec<_>>().join(", "))
            });
            actions.collect::<Vec<_>>().join(" and ")
        }
    };
    Wanted::no(TYPE, WAITING, format!("The next bootstrap chart {action}, once the removal may go ahead"))
}

/// `BootstrapReady` of a Target that needs no chart, if it could not look for earlier ones. That is no failure, since it has nothing to deliver.
pub(crate) fn unread(view: &View<'_>, next: &NextChart) -> Option<Wanted> {
    let cause = &view.memory.history_failure.as_ref().filter(|_| next.is_idle())?.cause;
    let message = format!("Needs no chart yet, but could not look for those of an earlier Target: {cause}");
    Some(Wanted::no(bootstrap_ready::TYPE, bootstrap_ready::WAITING, message))
}

/// Returns why a Target gets no chart while the last entry of `release` is unknown.
pub(crate) fn unknown_entry(release: &ObjectName) -> String {
    format!(
        "Release {release} is held, and no earlier chart says how it runs, so no chart can keep it: correct the Release, or \
         take it off the Target"
    )
}

pub(super) fn state_of_chart(bootstrap_chart: &BootstrapState) -> Wanted {
    use bootstrap_ready::{FAILED, READY, RENDERING, TYPE, WAITING};
    let preparing = || Wanted::no(TYPE, RENDERING, "The next bootstrap chart is being prepared");
    let bootstrap = match bootstrap_chart {
        BootstrapState::Unknown | BootstrapState::Waits(Wait::Charts | Wait::Names(_)) => {
            return Wanted::no(
                TYPE,
                WAITING,
                "Waits for the charts of its Releases: if this lasts, see the condition ReleasesRendered",
            );
        }
        BootstrapState::Waits(Wait::Bindings) => {
            let message =
                "Waits for further Releases: a cluster may still run those of an earlier Target of this name";
            return Wanted::no(TYPE, WAITING, message);
        }
        BootstrapState::Waits(Wait::LastChart(release)) => {
            return Wanted::no(TYPE, FAILED, unknown_entry(release));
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
    let (chart, version) = (&bootstrap.state.chart, bootstrap.version);
    match &bootstrap.state.progress {
        ChartProgress::Preparing => preparing(),
        ChartProgress::Rendered { .. } if bootstrap.is_superseded => preparing(),
        ChartProgress::WithoutTask | ChartProgress::Rendering => {
            Wanted::no(TYPE, RENDERING, format!("Bootstrap version {version} is being rendered"))
        }
        ChartProgress::TagBeingDeleted { cause, .. } => Wanted::no(TYPE, RENDERING, tag_being_deleted(cause)),
        ChartProgress::Rendered { digest } => Wanted::yes(
            TYPE,
            READY,
            format!("{} can be pulled, digest {digest}", chart.coordinates.chart_url()),
        ),
        ChartProgress::Failed { message, .. } => {
            Wanted::no(TYPE, FAILED, format!("Bootstrap version {version} failed: {message}"))
        }
        ChartProgress::Refused { message, .. } | ChartProgress::Collision { message } => {
            Wanted::no(TYPE, FAILED, message.clone())
        }
    }
}

/// Returns when to check for a missing object again, in case the watch has missed it.
pub(crate) fn next_check(view: &View<'_>, status: &api::TargetStatus) -> Option<Duration> {
    let find = |type_| condition::find(&status.conditions, type_);
    let registry = find(registry_resolved::TYPE).filter(|registry| {
        // The watched namespaces change only with a restart.
        registry.status != Status::True.as_str() && registry.reason != registry_resolved::NOT_WATCHED
    });
    let releases = || find(reason::TYPE).filter(|rendered| rendered.reason == reason::MISSING_DEPENDENCIES);
    let since = registry.or_else(releases)?.last_transition_time.0;
    // Targets do not all check at the same time.
    let spread = hash::fraction(&view.target.meta.uid);
    Some(schedule::until_next_check(since, view.now, retry::MISSING, spread))
}
