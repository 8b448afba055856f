//! The condition `Removing`, and the workloads that are leaving.

use std::collections::BTreeSet;

use solar_api as api;
use solar_api::conditions::removing::{
    AWAITING_CONFIRMATION, AWAITING_DEPENDENTS, AWAITING_REPORT, INVALID_CONFIRMATION, TYPE,
};
use solar_api::names::CONFIRM_REMOVAL_ANNOTATION;

use crate::charts::layout;
use crate::naming::object::ObjectName;
use crate::render_task::{InstalledRelease, RemovedRelease};
use crate::reporting::condition::{self, Wanted};
use crate::store::table::IndexKey;
use crate::target_report::last_observation;
use crate::targets::base::cached::confirmation;
use crate::targets::base::view::View;
use crate::targets::next::next_chart::NextChart;
use crate::targets::next::removal::Removals;
use crate::targets::past::Past;

/// Returns the reason and the message of `Removing`. A confirmation ends all waits, so the message names every
/// handover: a workload is lost if one is confirmed in error.
fn describe(view: &View<'_>, removals: &Removals, newest: i64) -> Option<(&'static str, String)> {
    let target = view.name();
    let confirm = format!(
        "kubectl annotate target {} -n {} --overwrite {CONFIRM_REMOVAL_ANNOTATION}={}",
        target.name,
        target.namespace,
        confirmation(&view.target.meta.uid, newest)
    );
    let kept = format!(
        "Removed Releases have deletionPolicy Keep, so these HelmReleases must be suspended on the cluster first: {}",
        removals.handovers.join(", ")
    );
    let waits = removals
        .dependencies
        .iter()
        .map(|(name, dependents)| format!("{name} is removed after {dependents}"));
    let order = format!("The workload {}", waits.collect::<Vec<_>>().join("; "));
    let (reason, message) = match (removals.handovers.is_empty(), view.has_report()) {
        (true, _) if removals.dependencies.is_empty() => return None,
        (true, false) => (AWAITING_DEPENDENTS, order),
        (true, true) => {
            (AWAITING_DEPENDENTS, format!("{order}. To go on without a report of that: {confirm}"))
        }
        (false, true) => (
            AWAITING_REPORT,
            format!("{kept}. No report shows that yet. If you see it there yourself: {confirm}"),
        ),
        (false, false) => (
            AWAITING_CONFIRMATION,
            format!("{kept}. The Target has no report, so check that, and run: {confirm}"),
        ),
    };
    if view.target.has_wrong_confirmation {
        let wrong =
            format!("The annotation {CONFIRM_REMOVAL_ANNOTATION} has a wrong value, and confirms nothing");
        return Some((reason, format!("{wrong}. {message}")));
    }
    Some((reason, message))
}

/// Returns the unbound Releases that the charts still have, or whose removal the last report does not show.
pub(crate) fn leaving(view: &View<'_>, past: &Past) -> Vec<String> {
    let bindings = view.cache.release_bindings.by(&IndexKey::Target(view.name().clone()));
    let bound: BTreeSet<_> = bindings.filter(|it| !it.meta.terminating).map(|it| &it.release).collect();
    let entries = past.undropped().chain(past.pushed_entries().unwrap_or_default());
    let report = view.cache.reports.get(view.name()).and_then(|it| last_observation(it, view.target).ok());
    let is_unconfirmed = |removed: &&RemovedRelease| match report {
        _ if past.undropped().any(|it| *it.name == *removed.name()) => false,
        Some(report) => {
            report.version <= removed.after_version
                || report.releases.iter().any(|it| it.may_be(removed.name()) && !it.is_handed_over)
        }
        None => view.target.had_reported,
    };
    let removed = past.removed().iter().filter(is_unconfirmed).filter_map(RemovedRelease::release);
    // A chart path may have a shortened name.
    let path = |it: &ObjectName| layout::release_repository(&view.name().namespace, it);
    let in_full = |name: ObjectName| {
        let mut known = bound.iter().copied().chain(view.cache.releases.names());
        known.find(|it| it.namespace == name.namespace && path(it) == path(&name)).cloned().unwrap_or(name)
    };
    let others = entries.map(InstalledRelease::release).chain(removed).filter(|it| !bound.contains(it));
    let unbound: BTreeSet<_> = others.map(in_full).filter(|it| !bound.contains(it)).collect();
    unbound.iter().map(ToString::to_string).collect()
}

/// Sets the condition `Removing`, or removes it. A wait for `confirm-removal` comes before a wait for the cluster.
pub(crate) fn set(view: &View<'_>, past: &Past, next: &NextChart, status: &mut api::TargetStatus) {
    let unreadable = view.target.confirmations.iter().find(|(_, content)| content.is_none()).map(|(key, _)| {
        let message = format!(
            "The annotation {key} confirms nothing: remove it, and run `solar-controller confirm-removal` instead"
        );
        (INVALID_CONFIRMATION, message)
    });
    let mut unconfirmed: Vec<_> =
        next.holds.iter().filter(|it| it.cause.reason().awaits_confirmation()).collect();
    unconfirmed.sort_by_key(|held| (held.cause.reason(), &held.release));
    let unconfirmed = unconfirmed.first().map(|first| {
        let others = if unconfirmed.len() > 1 { ". status.held lists further workloads" } else { "" };
        (first.cause.reason().as_str(), format!("{}{others}", first.message))
    });
    let Some((reason, message)) =
        unreadable.or(unconfirmed).or_else(|| describe(view, &next.removals, past.version()))
    else {
        return status.conditions.retain(|condition| condition.type_ != TYPE);
    };
    let wanted = Wanted::yes(TYPE, reason, message);
    condition::set(&mut status.conditions, &wanted, view.target.meta.generation, view.now);
}
