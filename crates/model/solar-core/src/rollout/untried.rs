//! Which changes no Target has tried, and which Targets try them first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use solar_api::Gate;
use solar_api::conditions::installed;

use super::change::{Change, SURVIVAL, Step};
use super::reading::Readings;
use super::revision::CachedRevision;
use super::stages::Stages;
use crate::delivery::{Contact, Delivery, State};
use crate::naming::object::ObjectName;
use crate::reporting::condition;
use crate::store::cache::Cache;
use crate::target_report::standing;
use crate::targets::CachedTarget;

/// The most Targets that go first together. The status has their names.
const MAX_FIRST: usize = 20;

/// How well a Target is suited to go first, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fitness {
    /// The Target already runs a change that never became stable. The number is the creation time of that change's revision. Such a
    /// Target goes first, because each further edit would otherwise take the mistake to another healthy Target.
    Exposed(Reverse<i64>, Presence),
    Healthy,
    Reporting,
    Silent,
}

/// Whether an exposed Target can show anything now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Presence {
    Reporting,
    /// It has fallen silent since, or is suspended. The change may be the reason.
    Lost,
}

impl Fitness {
    pub(super) fn of(delivery: Option<&Delivery>) -> Self {
        match delivery.map(|it| (it.contact, &it.state)) {
            Some((Contact::Live, State::Installed)) => Self::Healthy,
            Some((Contact::Live, _)) => Self::Reporting,
            _ => Self::Silent,
        }
    }

    /// Returns the fitness of `target`, to which the abandoned `revision` has given a change.
    pub(super) fn exposed(self, cache: &Cache, target: &CachedTarget, revision: &CachedRevision) -> Self {
        let report = cache.reports.get(&target.meta.name).zip(Timestamp::from_second(revision.created).ok());
        let presence = match self {
            Self::Silent if report.is_none_or(|(it, then)| standing(it, target, then).is_err()) => {
                return self;
            }
            _ if self == Self::Silent || target.suspended => Presence::Lost,
            _ => Presence::Reporting,
        };
        Self::Exposed(Reverse(revision.created), presence)
    }

    /// Estimates it from the status of `target`.
    fn of_status(target: &CachedTarget) -> Self {
        match condition::find(&target.status.get().conditions, installed::TYPE).map(|it| &*it.reason) {
            Some(installed::UP_TO_DATE) => Self::Healthy,
            Some(installed::SILENT) | None => Self::Silent,
            Some(_) => Self::Reporting,
        }
    }
}

/// A Target that waits for its batch.
pub(super) type Candidate<'a> = (&'a ObjectName, &'a Change, Fitness);

/// What has to go to one Target first.
pub(super) struct Untried {
    /// Whether no changed Target is done.
    is_everything: bool,
    /// The parts of changes that several Targets get, and that no done Target has.
    parts: BTreeSet<u64>,
}

impl Untried {
    /// `all` are the changes of the rollout, each with its number of Targets. The changes in `tried` have a Target that is done.
    /// `is_proven`: such a Target has existed.
    pub fn of<'a>(
        all: impl Iterator<Item = (&'a Change, usize)>,
        tried: &[&Change],
        is_proven: bool,
    ) -> Self {
        let mut counts = BTreeMap::<u64, usize>::new();
        for (change, targets) in all {
            for part in &change.parts {
                *counts.entry(*part).or_default() += targets;
            }
        }
        for part in tried.iter().flat_map(|it| &it.parts) {
            counts.remove(part);
        }
        // Only a Target that is done and empty casts doubt on the survival of the others.
        counts.retain(|part, targets| *targets > 1 && !(tried.is_empty() && SURVIVAL.contains(part)));
        Self { is_everything: tried.is_empty() && !is_proven, parts: counts.into_keys().collect() }
    }

    pub fn includes(&self, change: &Change) -> bool {
        self.is_everything || !self.parts.is_disjoint(&change.parts)
    }

    /// Returns the candidates that go first. No two of them share an untried part, so some parts may be left for another round.
    pub fn choose<'a>(&self, candidates: impl Iterator<Item = Candidate<'a>>) -> Vec<Candidate<'a>> {
        let mut chosen: Vec<_> = candidates.filter(|it| self.includes(it.1)).collect();
        chosen.sort_by_cached_key(|&(name, change, fitness)| {
            (fitness, Reverse(self.parts.intersection(&change.parts).count()), name)
        });
        let mut taken = BTreeSet::new();
        chosen.retain(|(_, change, _)| {
            let is_free = taken.is_disjoint(&change.parts);
            if is_free {
                taken.extend(self.parts.intersection(&change.parts));
            }
            is_free
        });
        chosen.truncate(if self.is_everything { 1 } else { MAX_FIRST });
        chosen
    }
}

/// Returns the stages in which some `targets` would get `open` before the others, with these Targets. It assumes that all succeed.
pub fn forecast<'a>(
    stages: &'a Stages,
    stable: Option<Arc<CachedRevision>>,
    open: Arc<CachedRevision>,
    targets: &[&CachedTarget],
) -> Vec<(&'a str, Vec<ObjectName>)> {
    let (mut step, mut by_stage) = (Step::new(stable, open), BTreeMap::<usize, Vec<_>>::new());
    for target in targets {
        let at = stages.of(&target.labels);
        let change = step.change(&Readings::without_entry(target), at).filter(|_| !target.suspended);
        by_stage
            .entry(at)
            .or_default()
            .extend(change.map(|it| (&target.meta.name, it, Fitness::of_status(target))));
    }
    let (mut tried, mut found) = (Vec::new(), Vec::new());
    for (earlier, (at, members)) in by_stage.iter().enumerate() {
        let candidates = || members.iter().map(|(name, change, fitness)| (*name, &**change, *fitness));
        let round = || {
            let all = by_stage.values().flatten().map(|it| (&*it.1, 1));
            let chosen = Untried::of(all, &tried, false).choose(candidates());
            tried.extend(chosen.iter().map(|it| it.1));
            (!chosen.is_empty()).then_some(chosen)
        };
        let is_later = earlier > 0 || stages.replaces_canary(*at);
        if is_later && stages.list[*at].gate == Gate::Installed && members.len() > 1 {
            let first: Vec<_> = std::iter::from_fn(round).flatten().map(|it| it.0.clone()).collect();
            found.extend((!first.is_empty()).then(|| (stages.name(*at), first)));
        }
        tried.extend(candidates().map(|it| it.1));
    }
    found
}
