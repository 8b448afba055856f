//! The deliveries of one Release, for its counts and its gates.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use solar_api::TargetCounts;
use solar_api::conditions::{accepted, target_resolved};

use super::state::{Contact, Count, Delivery, State};
use crate::cache::Cache;
use crate::condition::{self, Status};
use crate::journal::Bookmark;
use crate::object::ObjectName;
use crate::release::CachedRelease;
use crate::release_binding::CachedReleaseBinding;
use crate::rollout::Stages;
use crate::table::IndexKey;
use crate::target::CachedTarget;

/// The Targets of a Release with their last deliveries. The Release's actor keeps it between reconciles.
///
/// A Target without a delivery is on its way, so a restart opens no gate.
#[derive(Debug, Default)]
pub struct Roster {
    /// The deliveries that are not counted yet.
    received: BTreeMap<ObjectName, Delivery>,
    entries: BTreeMap<ObjectName, Entry>,
    counts: TargetCounts,
    /// The number of counted Targets with a report, and of those with a delivery, too.
    reports: (i32, i32),
    /// The Targets by stage, if the Release has valid stages.
    pub(crate) stages: Vec<Members>,
    basis: Basis,
    bookmark: Bookmark,
}

/// What all entries depend on.
#[derive(Debug, Default, PartialEq)]
struct Basis {
    /// The id of the Release's current content.
    content: Option<String>,
    stages: Option<(String, solar_api::Gate)>,
    /// Whether the controller may not read some reports.
    is_hidden: bool,
}

#[derive(Debug)]
struct Entry {
    delivery: Option<Delivery>,
    /// `None` if the Target refuses the Release.
    count: Option<Count>,
    has_report: bool,
}

/// The Targets of one stage.
#[derive(Debug, Default)]
pub(crate) struct Members {
    /// All of them, sorted.
    pub(crate) names: Vec<ObjectName>,
    /// The Targets that have not passed the gate: their states, and since when they have been behind.
    pub(crate) open: BTreeMap<ObjectName, (State, Option<Timestamp>)>,
}

impl Members {
    /// Adds or changes a Target. Without `open`, it has passed the gate.
    pub(crate) fn insert(&mut self, name: &ObjectName, open: Option<(State, Option<Timestamp>)>) {
        if let Err(at) = self.names.binary_search(name) {
            self.names.insert(at, name.clone());
        }
        match open {
            Some(open) => self.open.insert(name.clone(), open),
            None => self.open.remove(name),
        };
    }

    fn remove(&mut self, name: &ObjectName) {
        if let Ok(at) = self.names.binary_search(name) {
            self.names.remove(at);
            self.open.remove(name);
        }
    }
}

impl Roster {
    /// Keeps the delivery to `target` for the next update.
    pub fn insert(&mut self, target: ObjectName, delivery: Delivery) {
        self.received.insert(target, delivery);
    }

    /// Returns whether it has nothing that the cache lacks.
    pub fn is_empty(&self) -> bool {
        self.received.is_empty() && self.entries.values().all(|entry| entry.delivery.is_none())
    }

    /// Returns the numbers for `status.targets`; `None` if no Target has a report.
    pub fn counts(&self) -> Option<TargetCounts> {
        (self.reports.0 > 0).then_some(self.counts)
    }

    /// Returns whether Targets have reports, and each of them has sent its delivery.
    pub fn is_complete(&self) -> bool {
        self.reports.0 > 0 && self.reports.0 == self.reports.1
    }

    /// Returns whether its stages show the progress of the content with the id `wanted`.
    pub fn is_for(&self, wanted: &str) -> bool {
        self.basis.content.as_deref() == Some(wanted) && self.basis.stages.is_some()
    }

    /// Brings the counts and the stages up to date. Visits only the changed Targets, unless the content or the stages have
    /// changed.
    pub fn update(&mut self, cache: &Cache, release: &CachedRelease) {
        let (name, is_hidden) = (&release.meta.name, !cache.forbidden_reports.is_empty());
        if release.rollout.is_none() && cache.reports.is_empty() && (self.is_empty() || !is_hidden) {
            *self = Self::default();
            return;
        }
        let stages = release.rollout.as_ref().and_then(|rollout| rollout.stages.as_ref().ok());
        let basis = Basis {
            content: cache
                .component_versions
                .get(&release.content.component_version)
                .map(|it| release.content.id(it)),
            stages: stages.map(|stages| (stages.hash.clone(), stages.gate)),
            is_hidden,
        };
        if self.basis != basis {
            (self.basis, self.bookmark) = (basis, Bookmark::default());
            self.stages = stages.iter().flat_map(|it| &it.list).map(|_| Members::default()).collect();
        }
        let key = IndexKey::Release(name.clone());
        let bound = cache.release_bindings.by(&key).map(|binding| &binding.target);
        let changed = cache.journal.read(&mut self.bookmark, cache.release_bindings.count(&key));
        let mut changed = changed.unwrap_or_else(|| bound.chain(self.entries.keys()).cloned().collect());
        changed.extend(self.received.keys().cloned());
        for target in changed {
            self.update_target(cache, name, stages, target);
        }
    }

    fn update_target(
        &mut self,
        cache: &Cache,
        release: &ObjectName,
        stages: Option<&Stages>,
        name: ObjectName,
    ) {
        let earlier = self.entries.remove(&name).inspect(|earlier| self.add(earlier, -1));
        let delivery = self.received.remove(&name).or(earlier.and_then(|earlier| earlier.delivery));
        let target = cache.targets.get(&name).filter(|_| bindings(cache, release, &name).next().is_some());
        let Some(target) = target else {
            return self.stages.iter_mut().for_each(|members| members.remove(&name));
        };
        let report = cache.reports.get(&name);
        let had_report = |delivery: &Delivery| delivery.contact != Contact::None;
        let has_report =
            report.is_some() || self.basis.is_hidden && delivery.as_ref().is_some_and(had_report);
        let delivery = delivery.filter(|delivery| had_report(delivery) == has_report);
        let is_member = match &delivery {
            Some(delivery) => !matches!(delivery.state, State::Refused(_)) && !target.meta.terminating,
            None => is_member(cache, release, target),
        };
        let wanted = self.basis.content.as_deref();
        let stage = stages.filter(|_| is_member).map(|stages| (stages.of(&target.labels), stages.gate));
        for (at, members) in self.stages.iter_mut().enumerate() {
            let Some((_, gate)) = stage.filter(|(own, _)| *own == at) else {
                members.remove(&name);
                continue;
            };
            let open = delivery.as_ref().zip(wanted).map_or(Some(State::Rendering), |(delivery, wanted)| {
                // The Target has not seen its newest report yet, which may show a failure.
                let is_stale =
                    gate == solar_api::Gate::Installed && delivery.report != report.map(|it| it.version);
                delivery.before(gate, wanted).or(is_stale.then_some(State::Installing))
            });
            members.insert(&name, open.map(|state| (state, delivery.as_ref().and_then(|it| it.since))));
        }
        let unheard = if has_report { Count::Installing } else { Count::Unknown };
        let count = is_member.then(|| delivery.as_ref().map_or(unheard, |it| it.count(wanted)));
        let entry = Entry { delivery, count, has_report };
        self.add(&entry, 1);
        self.entries.insert(name, entry);
    }

    fn add(&mut self, entry: &Entry, sign: i32) {
        *match entry.count {
            None => return,
            Some(Count::Installed) => &mut self.counts.installed,
            Some(Count::Installing) => &mut self.counts.installing,
            Some(Count::Failed) => &mut self.counts.failed,
            Some(Count::Unknown) => &mut self.counts.unknown,
        } += sign;
        self.reports.0 += sign * i32::from(entry.has_report);
        self.reports.1 += sign * i32::from(entry.has_report && entry.delivery.is_some());
    }
}

/// Returns the bindings between `release` and `target`.
fn bindings<'a>(
    cache: &'a Cache,
    release: &'a ObjectName,
    target: &ObjectName,
) -> impl Iterator<Item = &'a CachedReleaseBinding> + use<'a> {
    let bindings = cache.release_bindings.by(&IndexKey::Target(target.clone()));
    bindings.map(AsRef::as_ref).filter(move |binding| binding.release == *release)
}

/// Returns whether `target` accepts `release` or still has it, according to the stored conditions and tasks. A typo that
/// makes Targets refuse the Release must not empty their stages.
fn is_member(cache: &Cache, release: &ObjectName, target: &CachedTarget) -> bool {
    let name = &target.meta.name;
    let is_refused = |binding: &CachedReleaseBinding| {
        let conditions = binding.shared_conditions.get();
        let mut found = [accepted::TYPE, target_resolved::TYPE]
            .into_iter()
            .filter_map(|it| condition::find(&conditions, it));
        found.any(|it| it.status == Status::False.as_str())
    };
    let has_it = || {
        let path = crate::layout::release_repository(&name.namespace, release);
        crate::target::newest_bootstrap(cache, name)
            .is_some_and(|task| task.installs.iter().any(|it| *it.repository == path))
    };
    !target.meta.terminating && bindings(cache, release, name).any(|binding| !is_refused(binding) || has_it())
}

/// Returns all Targets that accept `release` or still have it, by name.
pub(crate) fn members<'a>(cache: &'a Cache, release: &ObjectName) -> Vec<&'a Arc<CachedTarget>> {
    let bindings = cache.release_bindings.by(&IndexKey::Release(release.clone()));
    let names: BTreeSet<_> = bindings.map(|binding| &binding.target).collect();
    let targets = names.into_iter().filter_map(|name| cache.targets.get(name));
    targets.filter(|target| is_member(cache, release, target)).collect()
}
