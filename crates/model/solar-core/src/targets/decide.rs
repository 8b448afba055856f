//! Combines the decisions about a Target into a plan.

use std::time::Duration;

use jiff::Timestamp;
use solar_api::TargetStatus;

use super::base::cached::CachedTarget;
use super::base::owned::Owned;
use super::base::plan::{Question, TargetMemory, TargetOptions, TargetPlan, TargetStep};
use super::base::view::View;
use super::bootstrap::chart::{BootstrapState, Parts};
use super::bootstrap::{self, Decided};
use super::charts::release_charts::{self, ReleaseCharts};
use super::next::wait::Wait;
use super::past::Past;
use super::past::precaution::Precaution;
use super::report::installed::{self, Comparison};
use super::report::{
    cause, condition_events, conditions, differences, inputs, removing, replaced, signing, status,
};
use super::wanted::registry::{self, RenderRegistry};
use super::wanted::releases::{self, Releases};
use super::wanted::workloads;
use super::{deletion, outdated, withdrawal};
use crate::delivery::Delivery;
use crate::naming::object::ObjectName;
use crate::rollout;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// Decides the next steps for `target`.
///
/// `target` is the object in `cache`, which may be outdated. `memory` contains what the actor has learned since. `now`
/// is wall time. Equal arguments give equal plans, and the plan is empty if nothing is left to do.
///
/// # Errors
/// Returns the question that the actor must answer in `memory` first.
pub fn decide(
    cache: &Cache,
    target: &CachedTarget,
    memory: &TargetMemory,
    options: &TargetOptions,
    now: Timestamp,
) -> Result<TargetPlan, Question> {
    let view = View { cache, target, memory, options, now };
    let owned = Owned::of(&view);
    if target.meta.terminating {
        return Ok(deletion::plan(&view, &owned));
    }
    plan_live(&view, &owned)
}

/// How long to collect changes, for each bound release and each RenderTask.
const DEBOUNCE_EACH: Duration = Duration::from_millis(1);
/// A Target with a shorter time is quick to examine, and does not wait.
const SHORTEST_DEBOUNCE: Duration = Duration::from_millis(20);
/// The longest time for which changes are collected.
const LONGEST_DEBOUNCE: Duration = Duration::from_secs(1);

/// Returns how long to collect changes of `target` between two reconciles.
///
/// A reconcile examines every release, and rendering a release changes several objects. A delay in proportion to their
/// number keeps the total cost linear. Small Targets have no delay.
pub fn debounce(cache: &Cache, target: &ObjectName) -> Duration {
    let releases = cache.release_bindings.count(&IndexKey::Target(target.clone()));
    let tasks = cache.render_tasks.count(&IndexKey::Owner(target.clone()));
    let wait = DEBOUNCE_EACH * u32::try_from(releases + tasks).unwrap_or(u32::MAX);
    if wait < SHORTEST_DEBOUNCE { Duration::ZERO } else { wait.min(LONGEST_DEBOUNCE) }
}

/// Returns the deliveries of `target` as [`decide`] does, for a cache without an actor.
pub fn deliveries(cache: &Cache, target: &CachedTarget, now: Timestamp) -> Vec<Delivery> {
    let view =
        &View { cache, target, memory: &TargetMemory::default(), options: &TargetOptions::default(), now };
    let owned = Owned::of(view);
    let examined = Examined::of(view, &owned);
    let status = target.status.get();
    let comparison = Comparison::of(view, &owned, &examined.past, examined.parts(), &BootstrapState::Unknown);
    comparison.deliveries(&status, status::repeats_a_hold(&status))
}

/// The results of the decisions that precede the bootstrap chart.
pub(super) struct Examined {
    pub(super) registry: RenderRegistry,
    pub(super) past: Past,
    pub(super) releases: Releases,
    pub(super) release_charts: ReleaseCharts,
    pub(super) decided: Decided,
}

impl Examined {
    pub(super) fn of(view: &View<'_>, owned: &Owned) -> Self {
        let registry = registry::resolve(view);
        let usable = registry.usable.as_deref();
        let past = Past::of(view, owned);
        let releases = releases::collect(view, owned, &past);
        let workloads = workloads::plan(view, &past, &releases);
        let release_charts = release_charts::plan(view, owned, usable, &releases, &workloads);
        let decided = bootstrap::decide(view, usable, &past, &releases, &workloads, &release_charts);
        Self { registry, past, releases, release_charts, decided }
    }

    fn parts(&self) -> Parts<'_> {
        Parts { releases: &self.releases, release_charts: &self.release_charts, next: &self.decided.next }
    }
}

/// Returns the whole new status.
fn next_status(
    view: &View<'_>,
    owned: &Owned,
    examined: &Examined,
    bootstrap_chart: &BootstrapState,
    announcement: Option<&BootstrapState>,
    installed: Option<&Comparison<'_>>,
) -> TargetStatus {
    let Examined { registry, past, decided: Decided { next, .. }, .. } = examined;
    let mut status = if past.awaits_recovery() {
        status::awaiting_recovery(view, past)
    } else if view.target.suspended {
        status::suspended(view, past, next, announcement)
    } else {
        status::of(view, owned, past, registry, examined.parts(), bootstrap_chart)
    };
    let edited = examined.releases.accepted.iter().filter(|it| it.awaits_turn(view, past));
    status.edited = edited.map(|it| it.release.meta.name.to_string()).collect();
    status.edited.sort();
    differences::set(past, examined.parts(), &mut status);
    bootstrap::record::show(view, past, &mut status);
    removing::set(view, past, next, &mut status);
    status.leaving = removing::leaving(view, past);
    status.replaced = replaced::of(view, owned, past);
    signing::set_certificates(past, registry, &mut status);
    status.report_request_time =
        rollout::report_request(view.cache, view.target).or(status.report_request_time);
    installed::set(&mut status, installed);
    if let Some(installed) = installed {
        installed.record_contents(&mut status);
    }
    installed::warn_of_token(&mut status, view);
    inputs::set(view, &mut status);
    let cause = cause::of(view, &status.conditions, examined.parts(), bootstrap_chart);
    status.cause = cause.and_then(|cause| cause.to_status());
    status
}

/// Returns the steps up to the creation of the next charts, in the order in which they depend on each other.
fn steps_forward(
    view: &View<'_>,
    owned: &Owned,
    examined: &Examined,
    bootstrap_chart: &BootstrapState,
    status: &TargetStatus,
) -> Vec<TargetStep> {
    let mut steps = protections(view, &examined.registry);
    steps.extend(owned.sweep());
    steps.extend(owned.adopt());
    steps.extend(owned.copy_render_request(view));
    steps.extend(examined.release_charts.steps());
    steps.extend(bootstrap_chart.binding_step());
    steps.extend(status::write(view, status));
    steps.extend(condition_events::of_change(view, status, bootstrap_chart));
    steps.extend(signing::unpinned(view, &examined.releases, status));
    steps.extend(bootstrap_chart.steps());
    steps
}

/// Returns the steps that precede anything that the Target creates.
fn protections(view: &View<'_>, registry: &RenderRegistry) -> Vec<TargetStep> {
    let is_open = !view.target.meta.has_finalizer(solar_api::names::TARGET_FINALIZER);
    let own = is_open.then_some(TargetStep::AddFinalizer);
    own.into_iter().chain(registry.protect.clone().map(TargetStep::ProtectRegistry)).collect()
}

/// Returns the steps of a suspended Target that may have to announce itself with `chart`.
fn steps_to_announce(
    view: &View<'_>,
    registry: &RenderRegistry,
    chart: &BootstrapState,
    status: &TargetStatus,
) -> Vec<TargetStep> {
    let mut steps = if chart.wanted().is_some() { protections(view, registry) } else { Vec::new() };
    steps.extend(chart.binding_step());
    steps.extend(status::write(view, status));
    steps.extend(chart.steps());
    steps
}

fn plan_live(view: &View<'_>, owned: &Owned) -> Result<TargetPlan, Question> {
    let examined = Examined::of(view, owned);
    let Examined { registry, past, releases, release_charts, decided } = &examined;
    let Decided { next, timers, question, checked, .. } = decided;
    let stands_still = view.target.suspended || past.awaits_recovery();
    // A Release has to learn of the edits of a suspended Target, too.
    if let Some(question) = question
        && (!stands_still || matches!(question, Question::Userdata(_)))
    {
        return Err(question.clone());
    }
    let (usable, parts) = (registry.usable.as_deref(), examined.parts());
    let bootstrap_chart = bootstrap::chart::plan(view, owned, usable, past, parts);
    let installed =
        installed::is_followed(view).then(|| Comparison::of(view, owned, past, parts, &bootstrap_chart));
    let ask_for_report = installed.as_ref().and_then(Comparison::ask_again);
    let announcement = usable
        .filter(|_| view.target.suspended && !past.awaits_recovery())
        .and_then(|registry| bootstrap::announcement::plan(view, owned, registry, past, &next.absent));
    let mut status =
        next_status(view, owned, &examined, &bootstrap_chart, announcement.as_ref(), installed.as_ref());
    let mut deliveries =
        installed.as_ref().map(|it| it.deliveries(&status, bootstrap_chart.is_pushed())).unwrap_or_default();
    let withdrawn = withdrawal::plan(view, owned, past, &mut status);
    if stands_still || !withdrawn.is_empty() {
        let announcement = announcement.filter(|_| withdrawn.is_empty());
        let wake_after =
            earliest([ask_for_report, announcement.as_ref().and_then(BootstrapState::ask_again)]);
        let mut steps = match &announcement {
            Some(chart) => steps_to_announce(view, registry, chart, &status),
            None => status::write(view, &status).into_iter().chain(withdrawn).collect(),
        };
        if let Some(precaution) =
            usable.filter(|_| past.is_outdated).and_then(|it| Precaution::of(view, past, it, false))
        {
            precaution.apply(view, &mut steps, &mut deliveries);
        }
        return Ok(TargetPlan {
            checked: checked.clone(),
            steps,
            deliveries,
            wake_after,
            ..TargetPlan::default()
        });
    }

    let mut steps = steps_forward(view, owned, &examined, &bootstrap_chart, &status);
    if let Some(precaution) = usable.and_then(|registry| Precaution::of(view, past, registry, next.is_idle()))
    {
        precaution.apply(view, &mut steps, &mut deliveries);
    }
    let needed = installed.as_ref().map(Comparison::needed).unwrap_or_default();
    let outdated = outdated::plan(view, owned, past, usable, parts, &bootstrap_chart, &needed);
    let can_postpone = !outdated.is_urgent && !outdated.steps.is_empty();
    let cleanup = if can_postpone { steps.len()..steps.len() + outdated.steps.len() } else { 0..0 };
    steps.extend(outdated.steps);
    if !next.used_confirmations.is_empty() {
        steps.push(TargetStep::ForgetConfirmations(next.used_confirmations.clone()));
    }

    let is_stopped = usable.is_none() || matches!(next.wait, Some(Wait::Names(_)));
    let begun = bootstrap_chart.begun(release_charts.begun(view, &next.holds)).filter(|_| !is_stopped);
    let is_superseded =
        release_charts.is_superseded() || bootstrap_chart.wanted().is_some_and(|chart| chart.is_superseded);
    let waits = [
        // The charts of older input are finished, so the newer input is taken at once.
        (is_superseded && begun.is_none()).then_some(Duration::ZERO),
        release_charts.ask_again(),
        bootstrap_chart.ask_again(),
        outdated.due_in,
        timers.due_in,
        ask_for_report,
        conditions::next_check(view, &status),
    ];
    let is_preparing = release_charts.is_rendering() || bootstrap_chart.is_preparing();
    let is_without_chart =
        !is_preparing && bootstrap_chart.wanted().is_none() && past.planned_entries().is_none();
    let signing = usable.and_then(|registry| registry.signing.as_ref()).filter(|_| is_without_chart);
    Ok(TargetPlan {
        cleanup,
        checked: checked.clone(),
        steps,
        needs_certificates: signing.map(|secret| secret.name.clone()),
        missing: timers.missing.iter().chain(&release_charts.lost_secrets).cloned().collect(),
        acceptances: releases.acceptances.clone(),
        deliveries,
        begun: begun.unwrap_or_default(),
        is_preparing,
        wake_after: earliest(waits),
        ..TargetPlan::default()
    })
}

fn earliest(waits: impl IntoIterator<Item = Option<Duration>>) -> Option<Duration> {
    waits.into_iter().flatten().min()
}
