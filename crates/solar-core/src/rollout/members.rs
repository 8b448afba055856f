//! How far each Target has come with a revision. Only the digest of that revision's chart counts.

use std::sync::Arc;

use jiff::Timestamp;
use solar_api::conditions::render_task::JOB_SUCCEEDED;
use solar_api::conditions::{installed, ready};
use solar_api::{Gate, RenderTaskType};

use super::stages::Stages;
use crate::cache::Cache;
use crate::hash::PayloadHash;
use crate::object::ObjectName;
use crate::release::is_refused;
use crate::render_task::CachedRenderTask;
use crate::table::IndexKey;
use crate::target::{self, CachedTarget};
use crate::target_report::{self, Progress};
use crate::{condition, layout};

/// How far a Target has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It has passed the gate.
    Done,
    /// It is on its way, according to its conditions since then.
    Pending(Option<Timestamp>),
    /// It gets no new chart, for this cause. That may be left from an earlier revision for a moment.
    Blocked(String),
    /// The revision fails on its cluster, for this cause.
    Failed(String),
    /// Nothing can be learned from it, for this cause.
    Silent(&'static str),
}

/// A Target of a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its name.
    pub name: ObjectName,
    /// The position of its stage.
    pub stage: usize,
    /// How far it has come, or would be if the cursor had passed it.
    pub standing: Standing,
}

/// Returns the Targets that accept `release` or still have it, by name. A typo that makes them refuse it must not empty
/// their stages.
pub(super) fn targets<'a>(cache: &'a Cache, release: &ObjectName) -> Vec<&'a Arc<CachedTarget>> {
    let has_it = |target: &ObjectName| {
        let path = layout::release_repository(&target.namespace, release);
        bootstraps(cache, target)
            .first()
            .is_some_and(|task| task.installs.iter().any(|it| *it.repository == path))
    };
    let bindings = cache.release_bindings.by(&IndexKey::Release(release.clone()));
    let bindings = bindings.filter(|it| !is_refused(it) || has_it(&it.target));
    let mut targets: Vec<_> = bindings.filter_map(|binding| cache.targets.get(&binding.target)).collect();
    targets.retain(|target| !target.meta.terminating);
    targets.sort_unstable_by(|a, b| a.meta.name.cmp(&b.meta.name));
    targets.dedup_by(|a, b| a.meta.name == b.meta.name);
    targets
}

/// Returns the tasks of the bootstrap charts of `target`, the newest first.
pub(super) fn bootstraps<'a>(cache: &'a Cache, target: &ObjectName) -> Vec<&'a Arc<CachedRenderTask>> {
    let tasks = cache.render_tasks.by(&IndexKey::Owner(target.clone()));
    let mut tasks: Vec<_> = tasks.filter(|task| task.type_ == RenderTaskType::Bootstrap).collect();
    tasks.sort_by_key(|task| std::cmp::Reverse(layout::parse_bootstrap_tag(&task.coordinates.tag)));
    tasks
}

/// Returns the Targets of `release` by name, with their progress towards the revision `id`.
pub fn members(
    cache: &Cache,
    release: &ObjectName,
    stages: &Stages,
    id: &str,
    now: Timestamp,
) -> Vec<Member> {
    let revision = super::name(release, id);
    let member = |target: &Arc<CachedTarget>| Member {
        name: target.meta.name.clone(),
        stage: stages.of(&target.labels),
        standing: standing(cache, target, &revision, stages.gate, now),
    };
    targets(cache, release).into_iter().map(member).collect()
}

fn standing(
    cache: &Cache,
    target: &CachedTarget,
    revision: &ObjectName,
    gate: Gate,
    now: Timestamp,
) -> Standing {
    let name = &target.meta.name;
    let pushed = bootstraps(cache, name).into_iter().find_map(|task| {
        let status = task.status.get();
        condition::is_true(&status.conditions, JOB_SUCCEEDED).then_some((task, status.digest))
    });
    let rendered = pushed.as_ref().and_then(|(task, bootstrap)| {
        let (entry, installed) = task
            .installs
            .iter()
            .find_map(|entry| Some((entry, entry.revision.as_deref().filter(|it| it.name == *revision)?)))?;
        Some((&entry.name, installed, PayloadHash::of_digest(bootstrap.as_deref()?)))
    });
    let conditions = || target.status.get().conditions;
    if rendered.is_none() {
        if target.suspended {
            return Standing::Silent("is suspended");
        }
        if let Some(failure) = target::failure(&conditions()) {
            return Standing::Blocked(failure.message.clone());
        }
    }
    let pending = || {
        let conditions = conditions();
        let mut open =
            [installed::TYPE, ready::TYPE].into_iter().filter_map(|it| condition::find(&conditions, it));
        Standing::Pending(open.find(|it| it.status != "True").map(|it| it.last_transition_time.0))
    };
    if gate == Gate::Rendered {
        return rendered.map_or_else(pending, |_| Standing::Done);
    }
    let Some(report) = cache.reports.get(name) else { return Standing::Silent("has no TargetReport") };
    let is_silent = target_report::standing(report, target, now).is_err();
    let pending = || if is_silent { Standing::Silent("is silent") } else { pending() };
    // A failure still counts after the cluster has fallen silent, because it may be the cause.
    let (Ok(report), Some((unique_name, installed, bootstrap))) = (report.of_target(target), rendered) else {
        return pending();
    };
    let chart = report.releases.iter().find(|chart| chart.name == *unique_name);
    let has_bootstrap = report.bootstrap.installed == bootstrap;
    let digest = |chart: &target_report::Chart| {
        chart.comparable(installed.digest, installed.takes_values, has_bootstrap)
    };
    match chart.map(|chart| (chart, chart.progress(digest(chart)))) {
        Some((_, Progress::Installed)) if !is_silent => Standing::Done,
        Some((chart, Progress::Failed)) => Standing::Failed(chart.describe_problem("It")),
        _ if report.is_blocked(bootstrap) => {
            Standing::Failed(report.bootstrap.describe_problem("The bootstrap chart"))
        }
        _ => pending(),
    }
}
