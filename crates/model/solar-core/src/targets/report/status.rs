//! The status of a Target.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api as api;
use solar_api::conditions::{bootstrap_ready, installed, ready};

use super::{conditions, vanished};
use crate::delivery::hold_reason::HoldReason;
use crate::delivery::reasons::Need;
use crate::render_task::CachedRenderTask;
use crate::reporting::condition::{self, Status, Wanted};
use crate::reporting::summary::Summary;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::held;
use crate::targets::base::installation::version_of;
use crate::targets::base::owned::Owned;
use crate::targets::base::plan::TargetStep;
use crate::targets::base::view::View;
use crate::targets::bootstrap::chart::{BootstrapState, Parts};
use crate::targets::charts::chart::ChartProgress;
use crate::targets::charts::version;
use crate::targets::next::next_chart::NextChart;
use crate::targets::past::Past;
use crate::targets::wanted::registry::RenderRegistry;

/// Returns the new status.
pub(crate) fn of(
    view: &View<'_>,
    owned: &Owned,
    past: &Past,
    registry: &RenderRegistry,
    Parts { releases, release_charts, next }: Parts<'_>,
    bootstrap_chart: &BootstrapState,
) -> api::TargetStatus {
    let mut status = view.target.status.get();
    let rendered = conditions::releases_rendered(view, registry, releases, release_charts, next);
    let parts = [
        registry.condition.clone(),
        releases.condition(view),
        rendered.condition.clone(),
        conditions::unread(view, next)
            .unwrap_or_else(|| conditions::bootstrap_ready(bootstrap_chart, releases, next)),
    ];
    for wanted in &parts {
        condition::set(&mut status.conditions, wanted, view.target.meta.generation, view.now);
    }
    let is_final = rendered.is_final || bootstrap_chart.has_failed_finally();
    set_ready(view, &mut status, &summary(&parts), is_final);
    status.held = held::to_status(&next.holds, &status.held);
    let wanted = bootstrap_chart.wanted();
    let given = wanted.filter(|bootstrap| bootstrap.is_given()).map(|bootstrap| bootstrap.version);
    // Until a task has the holds for a later chart, only the low version in the status shows the restore to the next process.
    let given = given.filter(|_| past.provenance.later_chart().is_none());
    // Clusters may already run the chart of a task that is not needed any more. So its version must be in the status before
    // the task is deleted.
    if let Some(newest) = given.max(version::newest_task(owned)) {
        status.bootstrap_version = version::stored(view).max(newest);
    }
    if let Some(bootstrap) = wanted.filter(|it| matches!(it.state.progress, ChartProgress::Rendered { .. })) {
        status.chart_url = Some(bootstrap.state.chart.coordinates.chart_url());
    }
    status
}

/// Returns the condition `Ready` if the Target has failed. Returns `None` while it is ready or makes progress.
pub fn failure(conditions: &[Condition]) -> Option<&Condition> {
    let is_failure = |ready: &&Condition| {
        ready.status != Status::True.as_str() && !ready::HARMLESS.contains(&ready.reason.as_str())
    };
    condition::find(conditions, ready::TYPE).filter(is_failure)
}

/// Returns whether `chartURL` has all that the Target can deliver: it is ready, apart from the Releases that it holds.
pub fn has_current_chart(status: &api::TargetStatus) -> bool {
    let Some(ready) = condition::find(&status.conditions, ready::TYPE) else { return false };
    let is_pushed = condition::find(&status.conditions, bootstrap_ready::TYPE)
        .is_some_and(|it| it.status == Status::True.as_str() || repeats_a_hold(status));
    ready.status == Status::True.as_str()
        || is_pushed
            && !status.held.is_empty()
            && ready.reason != ready::SUSPENDED
            && !bootstrap_ready::AWAIT_RECOVERY.contains(&&*ready.reason)
}

/// Returns whether `BootstrapReady` in a stored status only repeats why one workload cannot leave. The charts go on then.
///
/// This is for commands and pages, which have nothing but the status. The actor knows the state of its chart.
pub(crate) fn repeats_a_hold(status: &api::TargetStatus) -> bool {
    let condition = condition::find(&status.conditions, bootstrap_ready::TYPE);
    condition
        .is_some_and(|condition| status.held.iter().any(|it| it.message.as_ref() == Some(&condition.message)))
}

/// Sets `Ready`, and what follows from it. `is_final`: a failed chart is not tried again by itself.
fn set_ready(view: &View<'_>, status: &mut api::TargetStatus, ready: &Wanted, is_final: bool) {
    let generation = view.target.meta.generation;
    condition::set(&mut status.conditions, ready, generation, view.now);
    Summary { has_own_ready: true, is_final }.apply(&mut status.conditions, generation, view.now);
    status.observed_generation = generation;
}

/// Returns `Ready`, which repeats the first condition that is not True.
fn summary(parts: &[Wanted]) -> Wanted {
    match parts.iter().find(|part| part.status != Status::True) {
        None => Wanted::yes(ready::TYPE, ready::READY, "The bootstrap chart can be pulled"),
        Some(first) => Wanted::no(ready::TYPE, first.reason, first.message.clone()),
    }
}

/// Returns the step that writes `status`, if it differs from the stored one.
pub(crate) fn write(view: &View<'_>, status: &api::TargetStatus) -> Option<TargetStep> {
    let stored = vanished::with_additions(view.target.status.get(), status);
    // An outdated CRD drops the cause, so its absence is no difference.
    let cause = stored.cause.clone().or_else(|| status.cause.clone());
    // The replaced revisions come with the write for a new chart, and go with any later one.
    let (conditions, replaced) = (status.conditions.clone(), status.replaced.clone());
    let same = condition::same(&stored.conditions, &status.conditions)
        && api::TargetStatus { conditions, cause, replaced, ..stored } == *status;
    (!same).then(|| TargetStep::WriteStatus(status.clone()))
}

/// Returns the position of the step that writes the status, if the write can wait: the status only shows progress, and no
/// later step needs the write.
pub fn postponable(target: &CachedTarget, steps: &[TargetStep]) -> Option<usize> {
    let (at, status) = steps.iter().enumerate().find_map(|(at, step)| match step {
        TargetStep::WriteStatus(status) => Some((at, status)),
        _ => None,
    })?;
    let stored = target.status.get();
    let is_ready = |status: &api::TargetStatus| condition::is_true(&status.conditions, ready::TYPE);
    let is_progress = !is_ready(&stored)
        && !condition::is_true(&stored.conditions, installed::TYPE)
        && !is_ready(status)
        && failure(&status.conditions).is_none()
        && stored.chart_url == status.chart_url
        && stored.held == status.held
        && stored.edited == status.edited
        && stored.leaving == status.leaving
        && stored.had_reported == status.had_reported
        && stored.certificates == status.certificates;
    let mut later = steps.iter().skip(at + 1);
    let is_needed = later.any(|step| {
        !matches!(step, TargetStep::LookUpBootstrapHistory { .. } | TargetStep::CreateBootstrapTask(_))
    });
    (is_progress && !is_needed).then_some(at)
}

/// Why a Target that another management cluster has taken over changes nothing.
const REPLACED: &str = "Another management cluster is in charge of this cluster, or this one is back from a backup that is older \
                        than its last `recover`. So this Target pushes and deletes nothing. To take the fleet back, apply git, and \
                        then run `solar-controller recover` here";
/// Why an outdated Target changes nothing.
pub(crate) const OUTDATED: &str = "The registry has a later chart than this Target knows, as after a restore, so it changes nothing. \
                                   Apply git, and then run `solar-controller recover`";

/// Returns the status of a Target that is replaced or outdated.
pub(crate) fn awaiting_recovery(view: &View<'_>, past: &Past) -> api::TargetStatus {
    let mut status = view.target.status.get();
    let (reason, message) = if past.is_replaced {
        (bootstrap_ready::REPLACED, REPLACED)
    } else {
        (bootstrap_ready::OUTDATED, OUTDATED)
    };
    let stopped = |type_| Wanted::no(type_, reason, message);
    condition::set(
        &mut status.conditions,
        &stopped(bootstrap_ready::TYPE),
        view.target.meta.generation,
        view.now,
    );
    set_ready(view, &mut status, &stopped(ready::TYPE), true);
    status
}

/// Returns the status of a suspended Target. Of its conditions, only `Ready` changes. `announcement` is the chart with which it
/// announces a new writer or a revocation.
pub(crate) fn suspended(
    view: &View<'_>,
    past: &Past,
    next: &NextChart,
    announcement: Option<&BootstrapState>,
) -> api::TargetStatus {
    let mut status = view.target.status.get();
    status.conditions.retain(|it| {
        it.type_ != bootstrap_ready::TYPE || !bootstrap_ready::AWAIT_RECOVERY.contains(&&*it.reason)
    });
    let is_news = |task: &&Arc<CachedRenderTask>| {
        task.bootstrap
            .as_ref()
            .is_some_and(|it| it.record.writer != status.writer || it.record.revoked_at.is_some())
            && task.is_written_by(view.target)
    };
    if let Some(announced) = past.pushed_task().filter(is_news) {
        status.bootstrap_version = version::stored(view).max(version_of(announced).unwrap_or_default());
        status.chart_url = Some(announced.coordinates.chart_url());
    }
    let failure =
        announcement.map(conditions::state_of_chart).filter(|it| it.reason == bootstrap_ready::FAILED);
    let failure = failure.map(|it| format!(". It cannot record a takeover or a revocation: {}", it.message));
    // The workloads that it will lose count against their limits on other Targets, and a fault stays a fault.
    status.held = held::to_status(&next.holds, &status.held);
    status
        .held
        .retain(|held| held.identity.is_some() || HoldReason::of(held).need() == Some(Need::Acceptance));
    let reason =
        view.target.suspend_reason.as_ref().map(|it| format!(". The reason given: {it}")).unwrap_or_default();
    let message = format!(
        "The Target is suspended: run `solar-controller resume {}`, or remove the annotation {}{reason}{}",
        view.name(),
        api::names::SUSPEND_ANNOTATION,
        failure.unwrap_or_default()
    );
    set_ready(view, &mut status, &Wanted::no(ready::TYPE, ready::SUSPENDED, message), false);
    status
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chart_is_current_if_only_held_releases_keep_its_target_from_being_ready() {
        let (pushed, waits) = (Wanted::yes(bootstrap_ready::TYPE, "Ready", ""), |why| {
            Wanted::no(bootstrap_ready::TYPE, "Waiting", why)
        });
        for (reason, bootstrap, holds, expected) in [
            (ready::READY, pushed.clone(), false, true),
            ("MissingDependencies", pushed.clone(), true, true),
            ("MissingDependencies", pushed.clone(), false, false),
            (ready::SUSPENDED, pushed, true, false),
            ("MissingDependencies", waits("for charts"), true, false),
            ("Failed", waits("held"), true, true),
        ] {
            let mut status = api::TargetStatus::default();
            let own = if reason == ready::READY { Wanted::yes } else { Wanted::no };
            for wanted in [own(ready::TYPE, reason, ""), bootstrap] {
                condition::set(&mut status.conditions, &wanted, 1, jiff::Timestamp::UNIX_EPOCH);
            }
            status.held.extend(
                holds.then(|| api::HeldRelease { message: Some("held".into()), ..Default::default() }),
            );
            assert_eq!(has_current_chart(&status), expected, "{status:?}");
        }
    }
}
