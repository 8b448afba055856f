//! Events about a changed status.

use std::collections::BTreeSet;

use jiff::Timestamp;
use solar_api as api;
use solar_api::conditions::{bootstrap_ready, installed, releases_rendered};

use crate::delivery::hold_reason::HoldReason;
use crate::reporting::condition::{self, Status};
use crate::reporting::event::NewEvent;
use crate::store::table::IndexKey;
use crate::targets::base::events::warning;
use crate::targets::base::plan::TargetStep;
use crate::targets::base::view::View;
use crate::targets::bootstrap::chart::BootstrapState;
use crate::targets::charts::chart::ChartProgress;

const BOOTSTRAP_READY: &str = "BootstrapReady";
const BOOTSTRAP_MOVED: &str = "BootstrapMoved";
const HELD_BACK: &str = "HeldBack";
const INSTALL_FAILED: &str = "InstallFailed";
const REMOVAL_BEGINS: &str = "RemovalBegins";
const RELEASE_LEAVES: &str = "ReleaseLeaves";
const SILENT: &str = "Silent";
const RENDER_FAILED: &str = "RenderFailed";
const REGISTRY_BINDING_CONFLICT: &str = "RegistryBindingConflict";

/// Returns the events about conditions whose content changes, and about a new address of the bootstrap charts.
pub(crate) fn of_change(
    view: &View<'_>,
    status: &api::TargetStatus,
    bootstrap_chart: &BootstrapState,
) -> Vec<TargetStep> {
    let stored = view.target.status.get();
    let changed = |type_: &str| {
        let new = condition::find(&status.conditions, type_)?;
        let is_unchanged = condition::find(&stored.conditions, type_).is_some_and(|old| {
            old.status == new.status && old.reason == new.reason && old.message == new.message
        });
        (!is_unchanged).then_some(new)
    };
    let mut events = Vec::new();
    if let Some(rendered) = changed(releases_rendered::TYPE) {
        let reason = match rendered.reason.as_str() {
            releases_rendered::RELEASE_FAILED => Some(RENDER_FAILED),
            releases_rendered::REGISTRY_BINDING_CONFLICT => Some(REGISTRY_BINDING_CONFLICT),
            releases_rendered::HELD_BACK => Some(HELD_BACK),
            _ => None,
        };
        events.extend(reason.map(|reason| warning(reason, &rendered.message)));
    }
    if let Some(ready) = changed(bootstrap_ready::TYPE) {
        if ready.reason == bootstrap_ready::FAILED {
            events.push(warning(RENDER_FAILED, &ready.message));
        }
        events.extend(bootstrap_is_ready(bootstrap_chart).filter(|_| ready.status == Status::True.as_str()));
    }
    if let Some(new) = changed(installed::TYPE) {
        let before = condition::find(&stored.conditions, installed::TYPE).map(|old| &*old.reason);
        let reason = match (before, &*new.reason) {
            (Some(installed::FAILED), installed::FAILED)
            | (Some(installed::UNHEALTHY), installed::UNHEALTHY)
            | (None | Some(SILENT), installed::SILENT) => None,
            (_, installed::FAILED | installed::UNHEALTHY) => Some(INSTALL_FAILED),
            (_, installed::SILENT) => Some(SILENT),
            _ => None,
        };
        events.extend(reason.map(|reason| warning(reason, &new.message)));
    }
    events.extend(removal_begins(&stored, status));
    events.extend(removal_ends(view, &stored, status));
    events.extend(bootstrap_has_moved(view, &stored, status));
    events
}

/// The removal delay is the only time in which a mistake can be taken back.
fn removal_begins(stored: &api::TargetStatus, status: &api::TargetStatus) -> Option<TargetStep> {
    let delayed = |status: &api::TargetStatus| -> BTreeSet<String> {
        let items = status.held.iter().filter(|it| HoldReason::as_shown(it) == HoldReason::RemovalDelay);
        items.map(|it| it.release.clone()).collect()
    };
    let new = Vec::from_iter(&delayed(status) - &delayed(stored));
    let note = || {
        format!(
            "The removal delay has begun for these Releases, which no longer apply to the Target: {}",
            new.join(", ")
        )
    };
    (!new.is_empty()).then(|| warning(REMOVAL_BEGINS, &note()))
}

/// Returns the event for the unbound Releases whose removal has waited, and now goes ahead.
fn removal_ends(
    view: &View<'_>,
    stored: &api::TargetStatus,
    status: &api::TargetStatus,
) -> Option<TargetStep> {
    let waits = |it: &&api::HeldRelease| it.identity.is_some() && HoldReason::of(it) != HoldReason::Leaving;
    let still_waits = |release: &str| status.held.iter().filter(waits).any(|it| it.release == release);
    let is_bound = |release: &str| {
        let mut bindings = view.cache.release_bindings.by(&IndexKey::Target(view.name().clone()));
        bindings.any(|it| !it.meta.terminating && it.release.to_string() == release)
    };
    let ended = stored.held.iter().filter(waits).map(|it| &*it.release);
    let ended: Vec<_> = ended.filter(|it| !still_waits(it) && !is_bound(it)).collect();
    (!ended.is_empty())
        .then(|| warning(RELEASE_LEAVES, &format!("These Releases leave the Target: {}", ended.join(", "))))
}

/// The cluster does not notice that its bootstrap charts are pushed to another registry.
fn bootstrap_has_moved(
    view: &View<'_>,
    stored: &api::TargetStatus,
    status: &api::TargetStatus,
) -> Option<TargetStep> {
    let (old, new) = (bootstrap_address(stored)?, bootstrap_address(status)?);
    if old == new {
        return None;
    }
    let grace = view.options.stale_grace;
    let deleted_at: Timestamp = view.now.saturating_add(grace).unwrap_or(view.now);
    let kept = if grace.is_zero() {
        String::new()
    } else {
        format!(", where the last one is kept until {deleted_at}")
    };
    let note = format!(
        "Bootstrap charts are now pushed to {new}, but the cluster still looks for them at {old}{kept}: run \
         `solar-controller bootstrap {}` and apply the result on the cluster",
        view.name()
    );
    Some(warning(BOOTSTRAP_MOVED, &note))
}

/// Returns the address of the bootstrap charts without a tag.
fn bootstrap_address(status: &api::TargetStatus) -> Option<&str> {
    let url = status.chart_url.as_deref().filter(|url| url.starts_with("oci://"))?;
    url.rsplit_once(':').map(|(address, _)| address)
}

fn bootstrap_is_ready(bootstrap_chart: &BootstrapState) -> Option<TargetStep> {
    let bootstrap = bootstrap_chart.wanted()?;
    let ChartProgress::Rendered { digest } = &bootstrap.state.progress else {
        return None;
    };
    Some(TargetStep::Emit(bootstrap_ready_event(bootstrap.version, digest)))
}

pub(crate) fn bootstrap_ready_event(version: i64, digest: &str) -> NewEvent {
    let note = format!("Bootstrap version {version} is ready, digest {digest}");
    NewEvent { warning: false, reason: BOOTSTRAP_READY, note }
}
