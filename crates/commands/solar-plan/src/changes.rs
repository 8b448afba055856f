//! The difference between two outcomes, with Targets grouped by what happens to them.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde::Serialize;
use serde_json::Value;
use solar_api::FirstInstall;
use solar_core::naming::object::ObjectName;
use solar_core::rollout::{self, CachedRollout, Stages};
use solar_core::targets::CachedTarget;
use solar_rollout::diff::{Difference, Settings, differences};

use super::defaults::is_paused;
use super::workloads::Workload;
use super::world::{Installations, TargetOutcome};

/// What happens to a workload, in the order in which it is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Action {
    Uninstall,
    /// The workload stays as a plain Helm release.
    Keep,
    /// The Target holds a Release, or keeps its whole last chart.
    Blocked,
    /// The changes that were held back reach the Target.
    Unblocked,
    Install,
    Upgrade,
}

/// What happens to one workload of a Target.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Change {
    pub action: Action,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub release: String,
    /// Counted from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stage_number: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stage: Option<String>,
    /// Whether the Release has stages that this change does not pass through.
    pub bypasses_stages: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub workload: String,
    /// Why the Target is or was blocked. A removal with a cause waits until the Target is unblocked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// Whether a removal exceeds `maxUninstalls`, and waits for `confirm-removal`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub needs_confirmation: bool,
    /// Whether the Target is blocked on purpose.
    #[serde(skip)]
    pub is_suspended: bool,
    pub diff: Vec<Difference>,
}

/// The Targets by their changes.
pub(super) type Groups = BTreeMap<Change, Vec<String>>;

impl Change {
    fn new(action: Action, of: Option<&Workload>, cause: Option<&String>) -> Self {
        Self {
            action,
            release: of.map(|it| it.release.to_string()).unwrap_or_default(),
            workload: of.map(|it| it.unique_name.clone()).unwrap_or_default(),
            stage_number: None,
            stage: None,
            bypasses_stages: false,
            cause: cause.cloned(),
            needs_confirmation: false,
            is_suspended: false,
            diff: Vec::new(),
        }
    }

    /// Returns the beginning or the end of a hold.
    fn of_hold(action: Action, release: &ObjectName, cause: &String) -> Self {
        Self { release: release.to_string(), ..Self::new(action, None, Some(cause)) }
    }
}

/// Returns what changes from `before` to `after`.
pub(super) fn between(before: &Installations, after: &Installations) -> Groups {
    let mut groups = Groups::new();
    let mut comparison = Comparison { before, after, diffs: BTreeMap::new(), stages: BTreeMap::new() };
    for (name, new) in &after.targets {
        for change in comparison.of_target(before.earlier(&new.target), new) {
            groups.entry(change).or_default().push(name.to_string());
        }
    }
    let heirs = after.targets.values().flat_map(|it| &it.target.former_names);
    let continued: BTreeSet<_> = after.targets.keys().chain(heirs).collect();
    for name in before.targets.keys().filter(|it| !continued.contains(it)) {
        let cause =
            "The Target is deleted. Its workloads keep running, and get no further changes".to_owned();
        groups.entry(Change::new(Action::Blocked, None, Some(&cause))).or_default().push(name.to_string());
    }
    with_limits(groups, before, after)
}

/// Marks the removals that exceed `maxUninstalls`.
fn with_limits(groups: Groups, before: &Installations, after: &Installations) -> Groups {
    let mut losing: BTreeMap<String, usize> = BTreeMap::new();
    for (change, targets) in groups.iter().filter(|(change, _)| change.action == Action::Uninstall) {
        *losing.entry(change.release.clone()).or_default() += targets.len();
    }
    let exceeds = |release: &str| {
        let name = rollout::target_name(release, "");
        let had_it = before.targets.values().filter(|target| target.bound.contains(&name)).count();
        let limit = after.targets.values().find_map(|target| target.limits.get(&name));
        limit.is_some_and(|limit| losing[release] > limit.of(had_it))
    };
    let marked = groups.into_iter().map(|(change, targets)| {
        let needs_confirmation = change.action == Action::Uninstall && exceeds(&change.release);
        (Change { needs_confirmation, ..change }, targets)
    });
    marked.collect()
}

struct Comparison<'a> {
    before: &'a Installations,
    after: &'a Installations,
    /// The differences between shared settings, by their addresses.
    diffs: BTreeMap<(Option<*const Settings>, *const Settings), Vec<Difference>>,
    /// The stages of each Release afterwards.
    stages: BTreeMap<ObjectName, Option<Stages>>,
}

impl Comparison<'_> {
    fn of_target(&mut self, old: Option<&TargetOutcome>, new: &TargetOutcome) -> Vec<Change> {
        let (wanted, earlier) =
            (old.map_or(&[][..], |it| &it.wanted), old.and_then(|it| it.obstacle.as_ref()));
        let running = old.map_or_else(Vec::new, TargetOutcome::running);
        // Targets that are not edited stay in one group, although each has values of its own.
        let is_edited = old.is_some_and(|old| old.has_waiting_edits || !old.has_data_of(&new.target));
        let Some(cause) = &new.obstacle else {
            let mut changes = self.of_workloads(&running, new, is_edited);
            changes.extend(self.of_holds(old, new, is_edited));
            changes.extend(earlier.map(|_| Change::new(Action::Unblocked, None, earlier)));
            return changes;
        };
        // A Release that is still bound stays, whatever is wrong with it. A Target that is replaced gets no next chart.
        let is_unbound = |it: &&Workload| {
            !new.is_replaced
                && old.is_some_and(|old| old.bound.contains(&it.release))
                && !new.bound.contains(&it.release)
                && !new.wanted.iter().any(|other| other.unique_name == it.unique_name)
        };
        let mut changes: Vec<_> =
            running.iter().copied().filter(is_unbound).map(|it| self.removal(it, Some(cause))).collect();
        if earlier != Some(cause)
            || !changes.is_empty()
            || !self.of_workloads(&wanted.iter().collect::<Vec<_>>(), new, is_edited).is_empty()
        {
            let is_suspended = new.target.suspended;
            changes.push(Change { is_suspended, ..Change::new(Action::Blocked, None, Some(cause)) });
        }
        changes
    }

    /// Returns the holds that end or begin, or that keep a new change from the Target.
    fn of_holds(&mut self, old: Option<&TargetOutcome>, new: &TargetOutcome, is_edited: bool) -> Vec<Change> {
        let ended = old.iter().flat_map(|it| &it.held).filter(|(release, _)| !new.held.contains_key(release));
        let mut changes: Vec<_> =
            ended.map(|(release, cause)| Change::of_hold(Action::Unblocked, release, cause)).collect();
        for (release, cause) in &new.held {
            let [before, after] =
                [old, Some(new)].map(|it| it?.wanted.iter().find(|it| it.release == *release));
            let is_changed = after.is_some_and(|after| !self.diff(before, after, is_edited).is_empty());
            if is_changed || old.and_then(|it| it.held.get(release)) != Some(cause) {
                changes.push(Change::of_hold(Action::Blocked, release, cause));
            }
        }
        changes
    }

    fn of_workloads(&mut self, old: &[&Workload], new: &TargetOutcome, is_edited: bool) -> Vec<Change> {
        let is_free =
            |release: &ObjectName| !new.held.contains_key(release) && !new.staying.contains(release);
        let mut left: Vec<&Workload> = old.iter().copied().filter(|it| is_free(&it.release)).collect();
        let stays = |old: &Workload| new.wanted.iter().any(|it| it.release == old.release);
        let mut changes = Vec::new();
        for workload in new.wanted.iter().filter(|it| !new.held.contains_key(&it.release)) {
            let same = left.iter().position(|it| it.release == workload.release);
            let replaced = || left.iter().position(|it| it.unique_name == workload.unique_name && !stays(it));
            let earlier = same.or_else(replaced).map(|at| left.remove(at));
            changes.extend(self.of_workload(earlier, workload, &new.target, is_edited));
        }
        changes.extend(left.into_iter().map(|gone| self.removal(gone, None)));
        changes
    }

    fn removal(&self, gone: &Workload, cause: Option<&String>) -> Change {
        let live = self.after.releases.get(&gone.release);
        let is_kept = gone.is_kept || live.is_some_and(|it| it.spec.settings().keeps_workload());
        Change::new(if is_kept { Action::Keep } else { Action::Uninstall }, Some(gone), cause)
    }

    fn of_workload(
        &mut self,
        old: Option<&Workload>,
        new: &Workload,
        target: &CachedTarget,
        is_edited: bool,
    ) -> Option<Change> {
        let (name, release) = (&new.release, &self.after.releases[&new.release]);
        let mut diff = self.diff(old, new, is_edited);
        let had_stages = self.before.releases.get(name).is_some_and(|it| it.spec.rollout.is_some());
        let is_staged = if diff.is_empty() {
            diff.push(self.awaited(name, target)?);
            true
        } else {
            let stable = release.status.as_ref().and_then(|status| Some(&status.rollout.as_ref()?.stable));
            let is_first = stable.map_or_else(
                || {
                    let is_installed = self.before.is_assumed && self.before.releases.contains_key(name);
                    let first_install = release.spec.rollout.as_ref().and_then(|it| it.first_install);
                    !is_installed && first_install == Some(FirstInstall::Staged)
                },
                String::is_empty,
            );
            // An edit of a Target is a revision, too, although the Release keeps its content.
            let is_revised = |old: &Workload| {
                is_edited && had_stages
                    || old.revision != new.revision
                        && self.after.stable.get(name).or(stable) != Some(&new.revision)
            };
            is_first || old.is_some_and(|old| old.release == *name && is_revised(old))
        };
        let has_stages = had_stages || release.spec.rollout.is_some();
        let state = release.status.as_ref().and_then(|status| status.rollout.as_ref());
        let is_stable = self.after.stable.get(name) == Some(&new.revision);
        let is_withdrawn =
            !is_stable && state.is_some_and(|state| rollout::withdrawal(state, &new.revision).is_some());
        // The stable revision has passed the stages already.
        let returns =
            is_stable && old.is_some_and(|old| old.release == *name && old.revision != new.revision);
        // A new Target gets the stable revision, so no change passes the pause with it.
        let joins_pause = old.is_none() && is_paused(release) && had_stages;
        let stages = self
            .stages
            .entry(name.clone())
            .or_insert_with(|| Stages::parse(release.spec.rollout.as_ref()?).ok());
        let stage = stages.as_ref().filter(|_| is_staged).map(|stages| (stages.of(&target.labels), stages));
        Some(Change {
            stage_number: stage.map(|(at, _)| at + 1),
            stage: stage.map(|(at, stages)| stages.name(at).to_owned()),
            bypasses_stages: has_stages && stage.is_none() && !is_withdrawn && !returns && !joins_pause,
            diff,
            ..Change::new(if old.is_some() { Action::Upgrade } else { Action::Install }, Some(new), None)
        })
    }

    /// Returns the revision that a Target waits for, if the manifests edit the `spec.rollout` that holds it back.
    fn awaited(&self, name: &ObjectName, target: &CachedTarget) -> Option<Difference> {
        let old = self.before.releases.get(name);
        let running =
            CachedRollout::of(old.filter(|old| old.spec.rollout != self.after.releases[name].spec.rollout)?)?;
        let state = running.state.as_ref()?;
        let has = &self.before.targets.get(&target.meta.name)?.revisions;
        let waits = state.phase == solar_api::RolloutPhase::Staged
            && rollout::withdrawal(state, &state.revision).is_none()
            && !has.iter().any(|it| **it == rollout::name(name, &state.revision));
        let [before, after] = [&state.stable, &state.revision].map(|id| Some(Value::from(&**id).to_string()));
        waits.then(|| Difference { path: "revision".to_owned(), before, after })
    }

    fn diff(&mut self, old: Option<&Workload>, new: &Workload, is_edited: bool) -> Vec<Difference> {
        let key = (old.map(|it| Rc::as_ptr(&it.shared)), Rc::as_ptr(&new.shared));
        let mut diff = self
            .diffs
            .entry(key)
            .or_insert_with(|| differences(old.map(|it| &*it.shared), &new.shared))
            .clone();
        let own = if old.is_some_and(|old| old.own == new.own) {
            Vec::new()
        } else {
            differences(old.map(Workload::own_settings).as_ref(), &new.own_settings())
        };
        // Another name for the same resources changes no chart.
        if own.is_empty() && diff.iter().all(|it| it.path == "componentVersion") {
            return Vec::new();
        }
        let sources = differences(old.map(|it| &*it.sources), &new.sources);
        let is_explained =
            !is_edited && (!sources.is_empty() || diff.iter().any(|it| it.path.starts_with("values.")));
        diff.extend(if is_explained { sources } else { own });
        diff
    }
}
