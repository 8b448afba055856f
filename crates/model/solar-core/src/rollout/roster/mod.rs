//! The deliveries of one Release, for its counts and its gates.

mod comparison;
mod edited;
mod membership;
mod named;
mod repeated;
mod results;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::{
    Gate, RevisionCount, RolloutPhase, RolloutStatus, TargetCounts, WithdrawnVersion, WorkloadCounts,
};

use self::edited::Look;
pub(crate) use self::membership::members;
use self::membership::{absence, bindings, is_member};
pub use self::results::delivery_inputs;
use super::edits::Edits;
use super::offline::Opening;
use super::pick::Ticket;
use super::reach::Reach;
use super::suspended::Suspended;
use super::takeover::Findings;
use crate::delivery::{Checks, Contact, Count, Delivery, Seen, State, WorkloadState};
use crate::naming::object::ObjectName;
use crate::reference_grant::{CachedGrant, limits};
use crate::release::CachedRelease;
use crate::rollout::members::{Members, Position};
use crate::rollout::{self, Handed, Handout, Stages};
use crate::rollout_check::Open;
use crate::store::cache::Cache;
use crate::store::journal::Bookmark;
use crate::store::table::IndexKey;
use crate::targets::CachedTarget;

/// The most revisions that the status counts.
const MAX_REVISIONS: usize = 10;

/// The Targets of a Release with their last deliveries. The Release's actor keeps it between reconciles.
///
/// A Target without a delivery is on its way, so a restart opens no gate.
#[derive(Debug, Default)]
pub struct Roster {
    /// The deliveries that are not counted yet.
    received: BTreeMap<ObjectName, Delivery>,
    entries: BTreeMap<ObjectName, Entry>,
    counts: TargetCounts,
    workloads: WorkloadCounts,
    /// The Targets that count as failed, and the Targets that fail with content other than the current content.
    failed: BTreeSet<ObjectName>,
    /// The Targets that have lost their bindings, and still had the Release in their charts.
    departed: BTreeSet<ObjectName>,
    /// The number of counted Targets with a report, and of those with a delivery, too.
    reports: (i32, i32),
    /// The number of Targets for each content, and how many of them are behind; `None` stands for Targets without a delivery.
    contents: BTreeMap<Option<Box<str>>, (i32, i32)>,
    /// The number of Targets that keep the workload of an earlier Release until the first revision passes the stages.
    successions: i32,
    /// The withdrawn versions that Targets know from earlier Releases.
    withdrawn_on_targets: Vec<WithdrawnVersion>,
    /// A stable revision from a backup that Targets have left behind.
    outdated: Option<String>,
    /// The charts that Targets have run for earlier Releases, as `NAME:VERSION`.
    replaced: BTreeSet<String>,
    /// The number of Targets that run the current content, and do not report its health.
    without_health: i32,
    handed: Arc<Handed>,
    way: Way,
    /// The Targets that an open rollout changes.
    reach: Option<Reach>,
    pub(crate) suspended: Suspended,
    pub(super) findings: Findings,
    pub(crate) edits: Edits,
    /// The stable revision that the `edits` are compared with.
    stable: String,
    /// The id of the stable content and the revision that stands for it, according to the last decision about edits.
    alias: Option<(String, String)>,
    /// The position of an override of the open revision that selects no Target, while a Target would lose one.
    pub(super) idle_override: Option<usize>,
    /// When the revision has opened, if the rollout has `maxOffline`.
    opening: Option<Opening>,
    /// The offline Targets that lack the current content, if the rollout has `maxOffline`.
    pub(super) offline: BTreeSet<ObjectName>,
    /// Whether the Release has no stable revision yet.
    is_first: bool,
    /// The Targets whose part in a batch, or whose report, has changed since the last update.
    moved: BTreeSet<ObjectName>,
    /// The Targets by stage, if the Release has valid stages.
    pub(crate) stages: Vec<Members>,
    /// By stage, the checks that the current content has not passed.
    pub(crate) open_checks: Vec<Vec<Open>>,
    basis: Basis,
    bookmark: Bookmark,
}

/// How the Targets get the current content.
#[derive(Debug, Default, PartialEq)]
enum Way {
    /// The Release has no stages, or nothing is decided yet.
    #[default]
    Undecided,
    /// In stages, after this stable revision.
    Staged(String),
    AtOnce,
    Withdrawn,
}

/// What all entries depend on.
#[derive(Debug, Default, PartialEq)]
struct Basis {
    /// The id of the Release's current content.
    content: Option<String>,
    /// The hash of the stages, and for each its gate and whether it has a window.
    stages: Option<(String, Vec<(Gate, bool)>)>,
    /// Whether the Release has `spec.rollout`. Invalid stages keep its content from all Targets.
    has_rollout: bool,
    /// Whether the rollout has `maxOffline`.
    tolerates_offline: bool,
    /// Whether the controller may not read some reports.
    is_hidden: bool,
    /// The ReferenceGrants for the Release's namespace, if one of them has limits.
    grants: Vec<Arc<CachedGrant>>,
}

#[derive(Debug, Default)]
struct Entry {
    delivery: Option<Delivery>,
    /// `None` if the Target refuses the Release, or has lost its binding.
    count: Option<Count>,
    state: Option<WorkloadState>,
    has_report: bool,
    /// `None` unless the Release has stages and values per cluster.
    look: Option<Look>,
}

impl Roster {
    /// Keeps the delivery to `target` for the next update.
    pub fn insert(&mut self, target: ObjectName, delivery: Delivery) {
        rollout::blame::merge(&mut self.withdrawn_on_targets, &delivery.baseline.withdrawn);
        self.replaced.extend(delivery.baseline.replaces.clone());
        self.outdated = delivery.baseline.outdated.clone().or(self.outdated.take());
        self.received.insert(target, delivery);
    }

    /// Returns whether Targets have left the revision `stable` behind after the backup that it comes from.
    pub fn has_outdated(&self, stable: &str) -> bool {
        self.outdated.as_deref() == Some(stable)
    }

    /// Returns the charts that a succession replaces, as `NAME:VERSION`.
    pub fn replaced(&self) -> &BTreeSet<String> {
        &self.replaced
    }

    /// Returns the withdrawn versions that Targets know from earlier Releases.
    pub fn withdrawn_on_targets(&self) -> &[WithdrawnVersion] {
        &self.withdrawn_on_targets
    }

    /// Returns whether the first revision would replace a running workload.
    pub fn is_successor(&self) -> bool {
        self.successions > 0
    }

    /// Returns whether it has nothing that the cache lacks.
    pub fn is_empty(&self) -> bool {
        let has_deliveries = self.entries.values().any(|entry| entry.delivery.is_some());
        self.received.is_empty() && self.handed.targets.is_empty() && !has_deliveries
    }

    /// Returns the numbers for `status.targets`; `None` if no Target has a report.
    pub fn counts(&self) -> Option<TargetCounts> {
        (self.reports.0 > 0).then_some(self.counts)
    }

    /// Returns the numbers for `status.summary`; `None` if no Target has a report.
    pub fn workloads(&self) -> Option<WorkloadCounts> {
        (self.reports.0 > 0).then_some(self.workloads)
    }

    /// Returns the first Target that fails, with the cause.
    pub(crate) fn first_failure(&self) -> Option<(&ObjectName, &str)> {
        let target = self.failed.first()?;
        let delivery = self.entries.get(target)?.delivery.as_ref()?;
        match &delivery.state {
            State::Failed(why) => Some((target, why)),
            State::Suspended if let Some(why) = &delivery.seen.kept_failure => Some((target, why)),
            State::Obstructed(why) if delivery.seen.is_tried => Some((target, why)),
            // The message about a bootstrap chart may name the workloads of other teams.
            _ => Some((target, "The cluster cannot install its bootstrap chart")),
        }
    }

    /// Returns whether Targets have reports, and each of them has sent its delivery.
    pub fn is_complete(&self) -> bool {
        self.reports.0 > 0 && self.reports.0 == self.reports.1
    }

    /// Returns whether its stages show the progress of the content with the id `wanted`.
    pub fn is_for(&self, wanted: &str) -> bool {
        self.basis.content.as_deref() == Some(wanted) && self.basis.stages.is_some()
    }

    /// Returns the most common revisions and the number of Targets without health, once all Targets have sent a delivery.
    pub(crate) fn summary(&self) -> Option<(Vec<RevisionCount>, Option<i32>)> {
        let count = |(id, &(targets, behind)): (&Option<Box<str>>, &(i32, i32))| {
            let pending = Some(behind).filter(|behind| *behind > 0);
            Some(RevisionCount { revision: id.as_deref()?.to_owned(), targets, pending })
        };
        let mut revisions: Vec<_> = self.contents.iter().map(count).collect::<Option<_>>()?;
        revisions.sort_by_key(|it| Reverse(it.targets));
        revisions.truncate(MAX_REVISIONS);
        Some((revisions, Some(self.without_health).filter(|count| *count > 0)))
    }

    /// Notes how the Targets get the current content, for the next update.
    pub fn follow(&mut self, state: &RolloutStatus) {
        let way = match state.phase {
            RolloutPhase::AtOnce | RolloutPhase::Complete => Way::AtOnce,
            RolloutPhase::Staged if rollout::withdrawal(state, &state.revision).is_some() => Way::Withdrawn,
            RolloutPhase::Staged => Way::Staged(state.stable.clone()),
        };
        self.outdated.take_if(|_| way == Way::AtOnce);
        self.alias = state.target_edits.as_ref().map(|it| (it.content.clone(), state.revision.clone()));
        let opening = Opening::of(state).filter(|_| matches!(way, Way::Staged(_)));
        if (&self.way, &self.opening) != (&way, &opening) {
            (self.way, self.opening, self.bookmark) = (way, opening, Bookmark::default());
        }
    }

    /// Returns the Targets that may take the new revision. It is the same allocation until they change.
    pub fn handed(&self) -> &Arc<Handed> {
        &self.handed
    }

    /// Changes the Targets that may take `revision`. Finished Targets have it in their charts, and are dropped.
    pub fn hand_out(&mut self, cache: &Cache, revision: &str, handout: &Handout) {
        let (Handout::Add(names) | Handout::Only(names)) = handout;
        let old = &self.handed;
        let keeps = matches!(handout, Handout::Add(_)) && old.revision == revision;
        let ticket = |name: &ObjectName| {
            let inputs = self.entries.get(name).and_then(|it| it.look).map(|it| it.inputs);
            Some((name.clone(), Ticket { uid: cache.targets.get(name)?.meta.uid.clone(), inputs }))
        };
        let added = names.iter().filter_map(ticket);
        if keeps && added.clone().all(|(name, ticket)| old.targets.get(&name) == Some(&ticket)) {
            return;
        }
        let is_done = |name: &ObjectName| self.stages.iter().any(|members| members.is_done(name));
        let kept = old.targets.iter().filter(|(name, _)| keeps && !is_done(name));
        let targets = kept.map(|(name, ticket)| (name.clone(), ticket.clone())).chain(added).collect();
        let new = Handed { revision: revision.to_owned(), targets };
        if new != **old {
            self.moved.extend(old.targets.keys().chain(new.targets.keys()).cloned());
            self.handed = Arc::new(new);
        }
    }

    /// Brings the counts and the stages up to date. Visits only the changed Targets, unless the content or the stages have
    /// changed.
    pub fn update(&mut self, cache: &Cache, release: &CachedRelease) {
        let (name, is_hidden) = (&release.meta.name, !cache.forbidden_reports.is_empty());
        if release.rollout.is_none() && !cache.expects_reports() && (self.is_empty() || !is_hidden) {
            *self = Self::default();
            return;
        }
        let stages = release.rollout.as_ref().and_then(|rollout| rollout.stages.as_ref().ok());
        let open = release
            .rollout
            .as_ref()
            .and_then(|it| it.state.as_ref())
            .filter(|it| it.phase == RolloutPhase::Staged);
        self.is_first = open.is_some_and(|state| state.stable.is_empty());
        let mut grants: Vec<_> = cache.grants.by(&IndexKey::From(name.namespace.clone())).cloned().collect();
        if grants.iter().all(|grant| grant.limits.is_none()) {
            grants.clear();
        }
        let basis = Basis {
            grants,
            content: cache
                .component_versions
                .get(&release.content.component_version)
                .map(|it| self.wanted(release, it))
                // While the spec has no version, the failures of the open revision still count.
                .or_else(|| Some(open?.revision.clone())),
            stages: stages.map(|stages| {
                (stages.hash.clone(), stages.list.iter().map(|it| (it.gate, it.window.is_some())).collect())
            }),
            has_rollout: release.rollout.is_some(),
            tolerates_offline: stages.is_some_and(|it| it.max_offline.is_some()),
            is_hidden,
        };
        if self.basis != basis {
            (self.basis, self.bookmark) = (basis, Bookmark::default());
            self.stages = stages.iter().flat_map(|it| &it.list).map(|_| Members::default()).collect();
        }
        if let Some(state) = release.rollout_state().filter(|it| it.stable != self.stable) {
            (self.stable, self.bookmark) = (state.stable.clone(), Bookmark::default());
        }
        self.update_reach(cache, name);
        let key = IndexKey::Release(name.clone());
        let bound = cache.release_bindings.by(&key).map(|binding| &binding.target);
        let changed = cache.journal.read(&mut self.bookmark, cache.release_bindings.count(&key));
        let mut changed = changed.unwrap_or_else(|| {
            // After a restart, only their tasks show the Targets that have lost their bindings.
            for revision in cache.revisions.by(&key) {
                for task in cache.render_tasks.by(&IndexKey::Revision(revision.meta.name.clone())) {
                    self.entries.entry(task.owner.clone()).or_default();
                }
            }
            bound.chain(self.entries.keys()).cloned().collect()
        });
        changed.extend(self.received.keys().cloned().chain(std::mem::take(&mut self.moved)));
        for target in changed {
            self.update_target(cache, release, stages, target);
        }
        for target in self.reach.as_mut().map(|it| it.settle(&self.stages)).unwrap_or_default() {
            self.update_target(cache, release, stages, target);
        }
        self.idle_override = self.find_idle_override(cache);
        let both = stages.zip(self.basis.content.as_deref());
        let open = both
            .map(|(stages, revision)| rollout::open_checks(cache, release, revision, stages, &self.stages));
        self.open_checks = open.unwrap_or_default();
    }

    fn update_target(
        &mut self,
        cache: &Cache,
        release: &CachedRelease,
        stages: Option<&Stages>,
        name: ObjectName,
    ) {
        let cached = release;
        let (state, content, release) = (cached.rollout_state(), &cached.content, &cached.meta.name);
        let earlier = self.entries.remove(&name).inspect(|earlier| self.add(earlier, -1));
        self.failed.remove(&name);
        self.departed.remove(&name);
        self.suspended.remove(&name);
        self.findings.remove(&name);
        self.offline.remove(&name);
        if let Some(reach) = &mut self.reach {
            reach.remove(&name);
        }
        self.edits.set(&name, None);
        let (was_known, look) = (earlier.is_some(), earlier.as_ref().and_then(|it| it.look));
        let delivery = self.received.remove(&name).or(earlier.and_then(|earlier| earlier.delivery));
        let Some(target) = cache.targets.get(&name) else { return self.place(&name, None) };
        if bindings(cache, release, &name).next().is_none() {
            self.departed.extend(rollout::installed(cache, release, &name).map(|_| name.clone()));
            // It counts for its stage until the delay of the removal is over, because the binding may come back.
            let has_it = || {
                rollout::installed(cache, release, &name).is_some_and(|it| !it.presence().has_begun_removal())
            };
            let stages = stages.filter(|_| was_known && !target.meta.terminating && has_it());
            self.place(&name, stages.map(|stages| (stages.of(&target.labels), Position::Unbound)));
            self.compare(cache, release, target, None);
            return self.entries.extend(stages.map(|_| (name, Entry::default())));
        }
        let report = cache.reports.get(&name);
        let had_report = |delivery: &Delivery| delivery.contact != Contact::None;
        let has_report = report.is_some()
            || target.had_reported
            || self.basis.is_hidden && delivery.as_ref().is_some_and(had_report);
        let delivery = delivery.filter(|delivery| had_report(delivery) == has_report);
        let is_member = match &delivery {
            Some(delivery) => !matches!(delivery.state, State::Refused(_)) && !target.meta.terminating,
            None => is_member(cache, release, target),
        };
        let place = stages.filter(|_| is_member).map(|stages| {
            let at = stages.of(&target.labels);
            let absence = absence(target, delivery.as_ref(), &stages.list[at]);
            let is_offline = !target.suspended
                && stages.list[at].gate == Gate::Installed
                && self.opening.as_ref().is_some_and(|it| it.is_offline(cache, cached, target));
            if is_offline || absence.is_some() && self.way != Way::AtOnce || !self.stages[at].contains(&name)
            {
                self.take_back(&name);
            }
            if is_offline {
                return (at, Position::Offline);
            }
            let has = || rollout::installed(cache, release, &name)?.revision.as_deref();
            let catches_up = self.way == Way::AtOnce && stages.list[at].window_of_clusters().is_some();
            if catches_up
                && state.zip(has()).is_some_and(|(state, has)| rollout::is_late(cache, state, target, has))
            {
                return (at, Position::Absent("waits for a window"));
            }
            let position = delivery
                .as_ref()
                .and_then(|it| self.position(cache, target, it, stages.list[at].gate, absence));
            (at, position.unwrap_or(Position::Unheard))
        });
        if place.is_none() && self.is_first && !target.meta.terminating {
            // It only refuses a first revision while it may take that. Otherwise it would join its stage again, without end.
            self.stages.iter_mut().for_each(|members| members.set(&name, None));
        } else {
            self.place(&name, place);
        }
        self.compare(cache, release, target, delivery.as_ref());
        if let Some(stages) = stages.filter(|_| self.basis.tolerates_offline) {
            self.note_offline(stages, target, delivery.as_ref());
        }
        if target.suspended && is_member {
            self.note_suspension(cache, release, target, delivery.as_ref());
        }
        let wanted = self.basis.content.as_deref();
        if is_member {
            self.findings.insert(&name, delivery.as_ref(), wanted, self.way == Way::Staged(String::new()));
        }
        if let Some((stages, delivery)) = stages.zip(delivery.as_ref()).filter(|_| is_member) {
            let of_other = Seen::default();
            let is_reading = delivery.is_edited() && !self.awaits_batch(target, delivery);
            let seen =
                if delivery.content.as_deref() == wanted && !is_reading { &delivery.seen } else { &of_other };
            self.stages[stages.of(&target.labels)].note(&name, seen);
        }
        if let Some(stages) = stages.filter(|_| !self.basis.grants.is_empty())
            && let version = cache.component_versions.get(&content.component_version).map(|it| &**it)
            && let Ok(Some(grant)) = limits::permit(cache, release, (content, version), &name.namespace)
        {
            self.stages[stages.of(&target.labels)].require(&name, grant.checks_for(&target.labels));
        }
        let unheard = if has_report { Count::Installing } else { Count::Unknown };
        let count = is_member.then(|| delivery.as_ref().map_or(unheard, |it| it.count(wanted)));
        let fails_with_other =
            is_member && delivery.as_ref().is_some_and(|it| matches!(it.state, State::Failed(_)));
        self.failed.extend((count == Some(Count::Failed) || fails_with_other).then(|| name.clone()));
        let state = match &delivery {
            Some(delivery) => WorkloadState::of(delivery, wanted, self.basis.has_rollout),
            None if has_report => Some(WorkloadState::Updating),
            None => Some(WorkloadState::NotConfirmed),
        };
        let look =
            is_member.then(|| self.note_edit(cache, cached, target, delivery.as_ref(), look)).flatten();
        let entry = Entry { delivery, count, state: state.filter(|_| is_member), has_report, look };
        self.add(&entry, 1);
        self.entries.insert(name, entry);
    }

    /// Returns where a Target is on its way through `gate`.
    fn position(
        &self,
        cache: &Cache,
        target: &CachedTarget,
        delivery: &Delivery,
        gate: Gate,
        absence: Option<&'static str>,
    ) -> Option<Position> {
        let (wanted, name) = (self.basis.content.as_deref()?, &target.meta.name);
        let in_chart = || {
            Some(rollout::id_in(&rollout::installed(cache, &delivery.release, name)?.revision.as_ref()?.name))
        };
        let has_it = delivery.content.as_deref().or_else(in_chart) == Some(wanted);
        let (waits, is_staged) =
            (absence.map_or(Position::Waiting(target.created), Position::Absent), self.way != Way::AtOnce);
        let lacks_it = !has_it || absence.is_some() && delivery.is_edited();
        if is_staged && lacks_it && !self.handed.allows(wanted, target) {
            return Some(waits);
        }
        let report = cache.reports.get(name);
        // The Target has not seen its newest report yet, which may show a failure.
        let is_stale = delivery.report != report.map(|it| it.version);
        Some(match delivery.before(gate, wanted) {
            // It has yet to read its edit.
            _ if is_staged && has_it && delivery.is_edited() && !self.awaits_batch(target, delivery) => {
                Position::Open(State::Rendering, None)
            }
            Some(state) => Position::Open(state, delivery.since),
            None if is_stale => Position::Open(State::Installing, None),
            None if is_staged && self.awaits_batch(target, delivery) => waits,
            None if matches!(
                delivery.state,
                State::Obstructed(_) | State::Unhealthy(_) | State::Degraded(_)
            ) =>
            {
                Position::DoneAnyway
            }
            None => {
                let evidence = report.filter(|_| delivery.state == State::Installed);
                Position::Done(evidence.and_then(|it| Some(it.observation.as_ref()?.covers())))
            }
        })
    }

    /// Makes a Target that has not taken the revision yet wait for another batch.
    fn take_back(&mut self, name: &ObjectName) {
        if self.handed.targets.contains_key(name) {
            Arc::make_mut(&mut self.handed).targets.remove(name);
        }
    }

    /// Puts a Target into one stage, or into none. A batch of another stage no longer counts for it.
    fn place(&mut self, name: &ObjectName, mut place: Option<(usize, Position)>) {
        if place.as_ref().is_none_or(|(at, _)| !self.stages[*at].contains(name)) {
            self.take_back(name);
        }
        for (at, members) in self.stages.iter_mut().enumerate() {
            members.set(name, place.take_if(|(own, _)| *own == at).map(|(_, position)| position));
        }
    }

    fn add(&mut self, entry: &Entry, sign: i32) {
        *match entry.count {
            None => return,
            Some(Count::Installed) => &mut self.counts.installed,
            Some(Count::Installing) => &mut self.counts.installing,
            Some(Count::Failed) => &mut self.counts.failed,
            Some(Count::Unknown) => &mut self.counts.unknown,
        } += sign;
        if let Some(state) = entry.state {
            *state.in_counts(&mut self.workloads) += sign;
        }
        if let Some(content) = entry.delivery.as_ref().map_or(Some(None), |it| it.content.clone().map(Some)) {
            let (count, behind) = self.contents.remove(&content).unwrap_or_default();
            let behind = behind + sign * i32::from(entry.delivery.as_ref().is_some_and(Delivery::is_behind));
            self.contents.extend((count + sign > 0).then_some((content, (count + sign, behind))));
        }
        self.successions +=
            sign * i32::from(entry.delivery.as_ref().is_some_and(|it| it.baseline.awaits_stages));
        let lacks_health = entry.count == Some(Count::Installed)
            && entry.delivery.as_ref().is_some_and(|it| it.seen.checks == Checks::Unreported);
        self.without_health += sign * i32::from(lacks_health);
        self.reports.0 += sign * i32::from(entry.has_report);
        self.reports.1 += sign * i32::from(entry.has_report && entry.delivery.is_some());
    }
}
