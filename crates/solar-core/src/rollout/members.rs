//! How far each Target has come with a revision. Only the digest of that revision's chart counts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use solar_api::conditions::render_task::JOB_SUCCEEDED;
use solar_api::conditions::{installed, ready};
use solar_api::{Gate, RenderTaskType};

use super::stages::Stages;
use crate::cache::Cache;
use crate::hash::PayloadHash;
use crate::journal::Bookmark;
use crate::object::ObjectName;
use crate::release::{bindings, changed_targets, is_refused};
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

/// The Targets of one stage.
#[derive(Debug, Default)]
pub(super) struct Members {
    /// All of them, sorted.
    pub(super) names: Vec<ObjectName>,
    /// How far the unfinished Targets have come, or would have if the cursor had passed them.
    pub(super) open: BTreeMap<ObjectName, Standing>,
}

impl Members {
    /// Sets the standing of a Target; `None` removes it from the stage.
    pub(super) fn set(&mut self, name: &ObjectName, standing: Option<Standing>) {
        match (self.names.binary_search(name), &standing) {
            (Err(at), Some(_)) => self.names.insert(at, name.clone()),
            (Ok(at), None) => drop(self.names.remove(at)),
            _ => {}
        }
        match standing.filter(|standing| *standing != Standing::Done) {
            Some(standing) => self.open.insert(name.clone(), standing),
            None => self.open.remove(name),
        };
    }
}

/// The Targets of an open rollout by stage. The Release's actor keeps it between reconciles.
#[derive(Debug, Default)]
pub struct Roster {
    pub(super) stages: Vec<Members>,
    /// The revision, the hash of the stages, and the gate for which it was made.
    basis: (String, String, Gate),
    bookmark: Bookmark,
}

impl Roster {
    /// Returns whether it has no stages, as outside a rollout.
    pub fn is_empty(&self) -> bool {
        self.stages.is_empty()
    }

    /// Updates the progress towards the revision `id`. Visits only the changed Targets, unless the revision or the stages
    /// have changed. A Target that falls silent changes, too: its status says so.
    pub fn update(&mut self, cache: &Cache, release: &ObjectName, stages: &Stages, id: &str, now: Timestamp) {
        let basis = (id.to_owned(), stages.hash.clone(), stages.gate);
        if self.basis != basis {
            let stages = stages.list.iter().map(|_| Members::default()).collect();
            *self = Self { stages, basis, bookmark: Bookmark::default() };
        }
        let revision = super::name(release, id);
        let known = self.stages.iter().flat_map(|members| &members.names);
        for name in changed_targets(cache, release, &mut self.bookmark, known) {
            let target = member(cache, release, &name);
            let own = target.map(|target| stages.of(&target.labels));
            for (at, members) in self.stages.iter_mut().enumerate() {
                let target = target.filter(|_| own == Some(at));
                members.set(&name, target.map(|target| standing(cache, target, &revision, stages.gate, now)));
            }
        }
    }
}

/// Returns the Target `name` if it accepts `release` or still has it. A typo that makes Targets refuse the Release must
/// not empty their stages.
fn member<'a>(cache: &'a Cache, release: &ObjectName, name: &ObjectName) -> Option<&'a Arc<CachedTarget>> {
    let has_it = || {
        let path = layout::release_repository(&name.namespace, release);
        bootstraps(cache, name)
            .first()
            .is_some_and(|task| task.installs.iter().any(|it| *it.repository == path))
    };
    let is_bound = bindings(cache, release, name).any(|binding| !is_refused(binding) || has_it());
    cache.targets.get(name).filter(|target| is_bound && !target.meta.terminating)
}

/// Returns all Targets of the rollouts of `release`, by name.
pub(super) fn targets<'a>(cache: &'a Cache, release: &ObjectName) -> Vec<&'a Arc<CachedTarget>> {
    let bindings = cache.release_bindings.by(&IndexKey::Release(release.clone()));
    let names: BTreeSet<_> = bindings.map(|binding| &binding.target).collect();
    names.into_iter().filter_map(|name| member(cache, release, name)).collect()
}

/// Returns the tasks of the bootstrap charts of `target`, the newest first.
pub(super) fn bootstraps<'a>(cache: &'a Cache, target: &ObjectName) -> Vec<&'a Arc<CachedRenderTask>> {
    let tasks = cache.render_tasks.by(&IndexKey::Owner(target.clone()));
    let mut tasks: Vec<_> = tasks.filter(|task| task.type_ == RenderTaskType::Bootstrap).collect();
    tasks.sort_by_key(|task| std::cmp::Reverse(layout::parse_bootstrap_tag(&task.coordinates.tag)));
    tasks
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
