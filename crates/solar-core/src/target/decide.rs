//! Combines the decisions about a Target into a plan.

use std::time::Duration;

use jiff::Timestamp;

use super::base::cached::CachedTarget;
use super::base::owned::Owned;
use super::base::plan::{TargetMemory, TargetOptions, TargetPlan, TargetStep};
use super::base::view::View;
use super::charts::release_charts::{self, ReleaseCharts};
use super::next::bootstrap_chart::{self, BootstrapState, Parts};
use super::next::next_chart::{self, NextChart, Wait};
use super::next::outcome::Stages;
use super::past::record::Record;
use super::past::restores::Restores;
use super::report::conditions::{self, ReleasesRendered};
use super::report::installed::{self, Comparison};
use super::report::{cause, condition_events, signing, status};
use super::wanted::registry::{self, RenderRegistry};
use super::wanted::releases::{self, Releases};
use super::wanted::workloads;
use super::{deletion, outdated};
use crate::cache::Cache;
use crate::delivery::Delivery;
use crate::object::ObjectName;
use crate::rollout;
use crate::table::IndexKey;

/// Decides the next steps for `target`.
///
/// `target` is the object in `cache`, which may be outdated. `memory` contains what the actor has learned since. `now`
/// is wall time. Equal arguments give equal plans, and the plan is empty if nothing is left to do.
pub fn decide(
    cache: &Cache,
    target: &CachedTarget,
    memory: &TargetMemory,
    options: &TargetOptions,
    now: Timestamp,
) -> TargetPlan {
    let view = View { cache, target, memory, options, now };
    let owned = Owned::of(&view);
    if target.meta.terminating {
        return deletion::plan(&view, &owned);
    }
    plan_live(&view, &owned)
}

/// How long to collect changes, for each bound release and each RenderTask.
const DEBOUNCE_EACH: Duration = Duration::from_micros(50);
/// Shorter times are not worth a timer.
const SHORTEST_DEBOUNCE: Duration = Duration::from_millis(5);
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
    Comparison::of(view, &owned, examined.parts(), &BootstrapState::Unknown).deliveries(&target.status.get())
}

/// The results of the decisions that precede the bootstrap chart.
pub(super) struct Examined {
    pub(super) registry: RenderRegistry,
    pub(super) record: Record,
    pub(super) releases: Releases,
    pub(super) release_charts: ReleaseCharts,
    pub(super) next: NextChart,
    rendered: ReleasesRendered,
}

impl Examined {
    pub(super) fn of(view: &View<'_>, owned: &Owned) -> Self {
        let registry = registry::resolve(view);
        let usable = registry.usable.as_deref();
        let record = Record::of(view, &owned.tasks);
        let restores = Restores::of(view, &record);
        let releases = releases::collect(view, owned, &record);
        let workloads = workloads::plan(view, &record, &releases);
        let release_charts = release_charts::plan(view, owned, usable, &releases, &workloads);
        let stages = Stages {
            owned,
            record: &record,
            restores: &restores,
            releases: &releases,
            workloads: &workloads,
            charts: &release_charts,
        };
        let next = next_chart::plan(view, usable, stages);
        let rendered = conditions::releases_rendered(view, &registry, &releases, &release_charts, &next);
        Self { registry, record, releases, release_charts, next, rendered }
    }

    fn parts(&self) -> Parts<'_> {
        let Self { releases, release_charts, next, .. } = self;
        Parts { releases, release_charts, next }
    }
}

fn plan_live(view: &View<'_>, owned: &Owned) -> TargetPlan {
    let examined = Examined::of(view, owned);
    let Examined { registry, record, releases, release_charts, next, rendered } = &examined;
    if let Some(question) = next.question.clone().filter(|_| !view.target.suspended) {
        return TargetPlan { question: Some(question), ..TargetPlan::default() };
    }
    let (usable, parts) = (registry.usable.as_deref(), examined.parts());
    let bootstrap_chart = bootstrap_chart::plan(view, owned, usable, record, parts);
    let installed =
        installed::is_followed(view).then(|| Comparison::of(view, owned, parts, &bootstrap_chart));
    let ask_for_report = installed.as_ref().and_then(Comparison::ask_again);
    let mut status = if view.target.suspended {
        status::suspended(view, next)
    } else {
        status::of(view, owned, registry, parts, rendered, &bootstrap_chart)
    };
    status.restores.clone_from(&next.restores);
    next.removals.set(view, &next.holds, &mut status);
    signing::set_certificates(owned, registry, &mut status);
    status.report_request_time =
        rollout::report_request(view.cache, view.target).or(status.report_request_time);
    installed::set(&mut status, installed.as_ref());
    installed::warn_of_token(&mut status, view);
    let cause = cause::of(view, &status.conditions, parts, &bootstrap_chart);
    status.cause = cause.and_then(|cause| cause.to_status());
    let deliveries = installed.as_ref().map(|it| it.deliveries(&status)).unwrap_or_default();
    if view.target.suspended {
        let steps = status::write(view, &status).into_iter().collect();
        return TargetPlan { steps, deliveries, wake_after: ask_for_report, ..TargetPlan::default() };
    }
    let needed = installed.as_ref().map(Comparison::needed).unwrap_or_default();
    let outdated = outdated::plan(view, owned, usable, parts, &bootstrap_chart, &needed);

    let mut steps = Vec::new();
    if !view.target.meta.has_finalizer(solar_api::names::TARGET_FINALIZER) {
        steps.push(TargetStep::AddFinalizer);
    }
    steps.extend(registry.protect.clone().map(TargetStep::ProtectRegistry));
    steps.extend(owned.sweep());
    steps.extend(owned.adopt());
    steps.extend(owned.copy_render_request(view));
    steps.extend(release_charts.steps());
    steps.extend(bootstrap_chart.binding_step());
    steps.extend(status::write(view, &status));
    steps.extend(condition_events::of_change(view, &status, &bootstrap_chart));
    steps.extend(signing::unpinned(view, releases, &status));
    steps.extend(bootstrap_chart.steps());
    let cleanup = if outdated.is_urgent || outdated.steps.is_empty() {
        0..0
    } else {
        steps.len()..steps.len() + outdated.steps.len()
    };
    steps.extend(outdated.steps);
    if !next.used_confirmations.is_empty() {
        steps.push(TargetStep::ForgetConfirmations(next.used_confirmations.clone()));
    }
    let is_stopped = usable.is_none() || matches!(next.wait, Some(Wait::Names(_)));
    let begun = bootstrap_chart.begun(release_charts.begun(view, &next.holds)).filter(|_| !is_stopped);
    let is_superseded =
        release_charts.is_superseded() || bootstrap_chart.wanted().is_some_and(|chart| chart.is_superseded);
    let waits = [
        // The newer input is next.
        (is_superseded && begun.is_none()).then_some(Duration::ZERO),
        release_charts.ask_again(),
        bootstrap_chart.ask_again(),
        outdated.due_in,
        next.timers.due_in,
        ask_for_report,
        conditions::next_check(view, &status),
    ];
    let is_preparing = release_charts.is_rendering() || bootstrap_chart.is_preparing();
    let is_without_chart = !is_preparing && bootstrap_chart.wanted().is_none() && owned.planned().is_none();
    let signing = usable.and_then(|registry| registry.signing.as_ref()).filter(|_| is_without_chart);
    TargetPlan {
        cleanup,
        checked: next.checked.clone(),
        steps,
        needs_certificates: signing.map(|secret| secret.name.clone()),
        missing: next.timers.missing.iter().chain(&release_charts.lost_secrets).cloned().collect(),
        acceptances: releases.acceptances.clone(),
        deliveries,
        begun: begun.unwrap_or_default(),
        is_preparing,
        wake_after: earliest(waits),
        ..TargetPlan::default()
    }
}

fn earliest(waits: impl IntoIterator<Item = Option<Duration>>) -> Option<Duration> {
    waits.into_iter().flatten().min()
}
