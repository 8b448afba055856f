//! Deletes charts and tasks that the Target does not need any more.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use solar_api::RenderTaskType;

use super::base::grace;
use super::base::owned::{self, Owned};
use super::base::plan::TargetStep;
use super::base::view::View;
use super::bootstrap::chart::{BootstrapState, Parts};
use super::charts::chart::{self, ChartProgress};
use super::charts::release_charts::ReleaseCharts;
use super::past::Past;
use super::report::installed::Needed;
use super::wanted::releases::{BoundRelease, Releases, repository};
use crate::access::host;
use crate::charts::layout;
use crate::naming::object::ObjectName;
use crate::registry::CachedRegistry;
use crate::render_artifact::{CachedRenderArtifact, repointed};
use crate::render_binding::{CachedRenderBinding, Replaced};
use crate::render_task::{CachedRenderTask, InstalledRelease};
use crate::reporting::quota;
use crate::store::table::IndexKey;

/// The steps, and the time until the next ones.
#[derive(Default)]
pub(super) struct Outdated {
    pub(super) steps: Vec<TargetStep>,
    pub(super) due_in: Option<Duration>,
    /// Whether the next chart depends on the steps.
    pub(super) is_urgent: bool,
}

/// Returns the steps for outdated tasks and charts.
///
/// The last chart and its tasks stay until the new bootstrap chart is ready. Then outdated tasks are deleted. An outdated
/// chart is kept for the grace period after its replacement, because clusters check for a new bootstrap chart only now
/// and then. It is also kept as long as one of the last bootstrap versions uses it, so that a cluster can be rolled
/// back, and while the cluster reports that it needs the chart.
pub(super) fn plan(
    view: &View<'_>,
    owned: &Owned,
    past: &Past,
    registry: Option<&CachedRegistry>,
    Parts { releases, release_charts, next }: Parts<'_>,
    bootstrap_chart: &BootstrapState,
    needed: &Needed,
) -> Outdated {
    let mut wanted = Wanted::default();
    let current = bootstrap_chart
        .wanted()
        .filter(|bootstrap| matches!(bootstrap.state.progress, ChartProgress::Rendered { .. }));
    let never_installed = releases.wants_nothing() && !next.is_needed;
    if current.is_none() && !never_installed {
        let wanted = bootstrap_chart.wanted().map(|bootstrap| &*bootstrap.state.chart.task);
        let mut steps = withdraw_removals(view, past, releases, wanted);
        steps.extend(left_over(owned, past, wanted));
        for step in make_room(view, owned, releases, release_charts) {
            steps.extend((!steps.contains(&step)).then_some(step));
        }
        return Outdated { steps, due_in: None, is_urgent: true };
    }
    let charts = release_charts.charts.iter().map(|chart| &chart.state).filter(|_| current.is_some());
    for state in charts.chain(current.map(|bootstrap| &bootstrap.state)) {
        wanted.tasks.insert(state.chart.task.clone());
        wanted.artifacts.insert(state.artifact.clone());
    }
    let mut stale = Outdated::default();
    for entry in next.carried.iter().filter_map(|name| next.entries.get(name)) {
        let (_, repository) = host::split_repository(&entry.repository);
        let key = IndexKey::tag(&layout::chart_path(&repository), &entry.tag);
        for artifact in
            view.cache.render_artifacts.by(&key).filter(|it| it.meta.name.namespace == view.name().namespace)
        {
            wanted.artifacts.insert(artifact.meta.name.clone());
            // Its task knows its pull secrets, and pushes a lost chart again. A Release with `Keep` that is being deleted
            // waits for the task, until the entry says `Keep`, too.
            let release = layout::parse_release_repository(&layout::chart_path(&repository));
            let is_deleted =
                release.and_then(|it| view.cache.releases.get(&it)).is_some_and(|it| it.meta.terminating);
            let task = owned
                .task_at(&artifact.coordinates)
                .filter(|_| entry.removal.is_none() && !(entry.keep && is_deleted));
            wanted.tasks.extend(task.map(|task| task.meta.name.name.clone()));
            stale.steps.extend(registry.and_then(|registry| chart::keep(view, owned, registry, artifact)));
        }
    }
    let old = OldChart::all(view, owned, &wanted);
    let oldest = oldest_kept(view, registry, &old);
    let (mut bindings, mut bootstrap_bindings) = (Vec::new(), Vec::new());
    for chart in &old {
        let is_kept = oldest.is_some_and(|oldest| chart.replaced.last_version >= oldest)
            && chart.lies_in(registry)
            || needed.contains(|| chart.artifact?.status.get().digest);
        let left = chart.grace.filter(|_| !chart.is_unusable(registry));
        // The end of the grace period also counts for charts that are kept: then they take the place of older ones.
        stale.due_in = stale.due_in.into_iter().chain(left).min();
        let steps = if chart.version.is_some() { &mut bootstrap_bindings } else { &mut bindings };
        if is_kept || left.is_some() {
            wanted.artifacts.insert(chart.binding.artifact.clone());
            steps.extend(chart.note(view));
        } else {
            steps.push(unbind(chart.binding));
        }
    }
    // Without a bootstrap chart a task is deleted together with its chart: the Target may have been restored before its
    // ReleaseBindings.
    let stays = |task: &CachedRenderTask| {
        wanted.tasks.contains(&task.meta.name.name)
            || (never_installed && wanted.artifacts.contains(task.artifact()))
    };
    let tasks = owned.tasks.iter().filter(|task| !stays(task));
    let (last, first): (Vec<&Arc<CachedRenderTask>>, Vec<_>) =
        tasks.partition(|task| task.type_ == RenderTaskType::Bootstrap);
    // Tasks first, because a task without its binding could not push.
    for (tasks, bindings) in [(first, bindings), (last, bootstrap_bindings)] {
        stale.steps.extend(tasks.into_iter().filter_map(owned::delete_task));
        stale.steps.extend(bindings);
    }
    stale
}

/// Returns the steps that delete the tasks that the last pushed chart has replaced, if that was postponed. They must not outlast
/// the next change: a revert would use its old task again, and a report from before the change would count for it.
/// `next` is the task of the chart that is wanted now.
fn left_over(owned: &Owned, past: &Past, next: Option<&str>) -> Vec<TargetStep> {
    let (last, pending) = (past.pushed_task(), past.pending_tasks());
    let Some(last) = last.filter(|last| Some(&*last.meta.name.name) != next) else { return Vec::new() };
    let is_earlier = |task: &&Arc<CachedRenderTask>| {
        !task.meta.terminating && pending.iter().chain([last]).all(|it| it.meta.uid != task.meta.uid)
    };
    let earlier: Vec<_> = owned.bootstraps().filter(is_earlier).collect();
    if earlier.is_empty() {
        return Vec::new();
    }
    let digests = |task: &CachedRenderTask| -> BTreeSet<String> {
        task.installs.iter().map(|it| it.entry().digest).collect()
    };
    let replaced = &earlier.iter().flat_map(|task| digests(task)).collect::<BTreeSet<_>>() - &digests(last);
    let releases = owned.tasks.iter().filter(|task| {
        task.type_ == RenderTaskType::Release
            && task.status.get().digest.is_some_and(|it| replaced.contains(&it))
    });
    releases.chain(earlier).filter_map(owned::delete_task).collect()
}

/// Returns the steps that delete replaced release tasks early, while a quota refuses a task. Otherwise all Targets could
/// take half of what they need, and none would finish. The charts of these tasks stay.
fn make_room(view: &View<'_>, owned: &Owned, releases: &Releases, charts: &ReleaseCharts) -> Vec<TargetStep> {
    if !view.memory.refused.values().any(|refused| quota::exceeded_in(&refused.cause).is_some()) {
        return Vec::new();
    }
    // Only its task says which pull secrets the last chart of a Release has, so each bound Release keeps one.
    let bound = releases.still_bound(view);
    let begun = charts.charts.iter().map(|chart| &chart.state).filter(|state| state.progress.is_begun());
    let begun: BTreeMap<_, _> = begun.map(|it| (it.chart.coordinates.chart_path(), &it.chart.task)).collect();
    let is_replaced = |task: &&Arc<CachedRenderTask>| match begun.get(&task.coordinates.chart_path()) {
        Some(successor) => **successor != task.meta.name.name,
        None => task.type_ == RenderTaskType::Release && !bound.contains(&*task.coordinates.chart_path()),
    };
    owned.tasks.iter().filter(is_replaced).filter_map(owned::delete_task).collect()
}

/// Returns the steps that delete pending bootstrap tasks whose charts would uninstall a release that is accepted again.
///
/// They may have waited for the registry since the release was unbound, or since another one had a higher priority. If one
/// of them were pushed before the next chart, clusters would uninstall the release for a moment. `next` is the task of that
/// chart.
fn withdraw_removals(
    view: &View<'_>,
    past: &Past,
    releases: &Releases,
    next: Option<&str>,
) -> Vec<TargetStep> {
    let pending: Vec<_> =
        past.pending_tasks().iter().filter(|task| Some(&*task.meta.name.name) != next).collect();
    let Some(last) = past.pushed_task().filter(|_| !pending.is_empty()) else { return Vec::new() };
    let names: BTreeSet<&str> = releases.accepted.iter().map(BoundRelease::unique_name).collect();
    let accepted: BTreeSet<String> =
        releases.accepted.iter().map(|bound| repository(view, &bound.release.meta.name)).collect();
    let bound = releases.still_bound(view);
    let stays =
        |release: &&InstalledRelease| names.contains(&*release.name) || bound.contains(&*release.repository);
    let wanted: Vec<&InstalledRelease> = last.installs.iter().filter(stays).collect();
    let removes_any = |task: &CachedRenderTask| {
        let names: BTreeSet<&str> = task.installs.iter().map(|release| &*release.name).collect();
        let repositories: BTreeSet<&str> = task.installs.iter().map(|release| &*release.repository).collect();
        // A Release may have a new unique name. Only if it is not accepted itself, another one may take over its name.
        let keeps = |release: &&InstalledRelease| {
            repositories.contains(&*release.repository)
                || names.contains(&*release.name) && !accepted.contains(&*release.repository)
        };
        !wanted.iter().all(keeps)
    };
    pending.into_iter().filter(|task| removes_any(task)).filter_map(owned::delete_task).collect()
}

/// The names of tasks and artifacts to keep.
#[derive(Default)]
struct Wanted {
    tasks: BTreeSet<Arc<str>>,
    artifacts: BTreeSet<ObjectName>,
}

/// A chart that the Target is bound to and does not need any more.
struct OldChart<'a> {
    binding: &'a Arc<CachedRenderBinding>,
    artifact: Option<&'a Arc<CachedRenderArtifact>>,
    /// The version of a bootstrap chart.
    version: Option<i64>,
    replaced: Replaced,
    /// The rest of its grace period, or `None` if it is over.
    grace: Option<Duration>,
}

impl<'a> OldChart<'a> {
    fn all(view: &View<'a>, owned: &'a Owned, wanted: &Wanted) -> Vec<Self> {
        let bootstraps = layout::bootstrap_repository(view.name());
        let stale = owned
            .bindings
            .iter()
            .filter(|it| !it.meta.terminating && !wanted.artifacts.contains(&it.artifact));
        let mut charts: Vec<Self> = stale
            .map(|binding| {
                let artifact = view.cache.render_artifacts.get(&binding.artifact);
                let lies_at = artifact.map(|artifact| &artifact.coordinates);
                let version = lies_at
                    .filter(|lies_at| lies_at.chart_path() == bootstraps)
                    .and_then(|lies_at| layout::parse_bootstrap_tag(&lies_at.tag));
                let replaced = binding
                    .replaced
                    .as_deref()
                    .copied()
                    .unwrap_or(Replaced { at: view.now, last_version: 0 });
                let grace = match binding.replaced {
                    Some(_) => remaining_grace(view, replaced),
                    None => Some(view.options.stale_grace).filter(|grace| !grace.is_zero()),
                };
                Self { binding, artifact, version, replaced, grace }
            })
            .collect();
        // No cluster has used a bootstrap version whose chart was never pushed.
        let was_used = |chart: &Self| chart.binding.replaced.is_some() || chart.is_pushed();
        let previous = charts.iter().filter(|chart| was_used(chart)).filter_map(|chart| chart.version).max();
        for chart in charts.iter_mut().filter(|chart| chart.binding.replaced.is_none() && chart.is_pushed()) {
            chart.replaced.last_version = chart.version.or(previous).unwrap_or_default();
        }
        charts
    }

    /// Returns whether clusters may have used the chart. A restored backup lacks the status, and the owner references of
    /// bindings.
    fn is_pushed(&self) -> bool {
        self.binding.controller.is_none() || self.artifact.is_some_and(|artifact| artifact.digest.is_some())
    }

    /// Returns whether the chart is where `registry` would push it. True if the render registry is unknown.
    fn lies_in(&self, registry: Option<&CachedRegistry>) -> bool {
        registry.is_none_or(|registry| self.artifact.is_some_and(|it| registry.pushes_to(&it.coordinates)))
    }

    /// Returns whether no cluster can have used the chart: it was never pushed, and `registry` now has another address.
    /// The earlier one may have been a typo.
    fn is_unusable(&self, registry: Option<&CachedRegistry>) -> bool {
        self.artifact.is_some()
            && self.binding.replaced.is_none()
            && !self.is_pushed()
            && !self.lies_in(registry)
    }

    /// Returns the step that marks the binding with the replacement, restores its owner reference, and updates its Registry.
    fn note(&self, view: &View<'_>) -> Option<TargetStep> {
        let is_noted = self.binding.replaced.is_some()
            && self.binding.controller.is_some()
            && repointed(view.cache, self.binding).is_none();
        let (artifact, replaced) = (self.binding.artifact.name.clone(), self.replaced);
        (!is_noted).then_some(TargetStep::MarkReplaced { artifact, replaced })
    }
}

/// Returns the oldest bootstrap version whose charts are kept: the versions in their grace period, and the last ones before
/// them. Versions in other registries do not count, because those may be switched off.
///
/// Versions in their grace period do not take the places of earlier ones: a cluster that was rolled back needs its old
/// version until it has installed the new one.
fn oldest_kept(view: &View<'_>, registry: Option<&CachedRegistry>, old: &[OldChart<'_>]) -> Option<i64> {
    let used = old.iter().filter(|chart| chart.lies_in(registry) && chart.replaced.last_version > 0);
    let versions = used.filter_map(|chart| Some((chart.version?, chart.grace)));
    let (recent, mut earlier): (Vec<_>, Vec<_>) = versions.partition(|(_, grace)| grace.is_some());
    earlier.sort_unstable_by_key(|(version, _)| Reverse(*version));
    earlier.truncate(view.options.keep_bootstraps);
    earlier.into_iter().chain(recent).map(|(version, _)| version).min()
}

/// Returns the rest of the grace period, or `None` if it is over.
fn remaining_grace(view: &View<'_>, replaced: Replaced) -> Option<Duration> {
    let measured = view.memory.grace_left.get(&replaced.at).copied();
    let left =
        measured.unwrap_or_else(|| grace::left_by_wall(replaced.at, view.now, view.options.stale_grace));
    Some(left).filter(|left| !left.is_zero())
}

pub(super) fn unbind(binding: &Arc<CachedRenderBinding>) -> TargetStep {
    TargetStep::Unbind { artifact: binding.artifact.name.clone() }
}
