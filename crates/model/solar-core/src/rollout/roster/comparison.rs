//! Compares what each Target has with the stable and the open revision.

use solar_api::Gate;

use super::{Roster, Way};
use crate::delivery::{Contact, Delivery, State};
use crate::naming::object::ObjectName;
use crate::rollout::change::Step;
use crate::rollout::members::Position;
use crate::rollout::reach::{Effect, Reach};
use crate::rollout::untried::Fitness;
use crate::rollout::{self, Stages};
use crate::store::cache::Cache;
use crate::store::journal::Bookmark;
use crate::target_report::Silence;
use crate::targets::CachedTarget;

impl Roster {
    /// Begins to compare the Targets again if the stable or the open revision is another one.
    pub(super) fn update_reach(&mut self, cache: &Cache, release: &ObjectName) {
        let find = |id: &str| rollout::find(cache, &rollout::name(release, id)).cloned();
        let step = match (&self.way, &self.basis.content) {
            (Way::Staged(stable), Some(open)) => find(open).map(|open| Step::new(find(stable), open)),
            _ => None,
        };
        let is_same = match (&self.reach, &step) {
            (Some(reach), Some(step)) => reach.is_for(step),
            (reach, step) => reach.is_none() && step.is_none(),
        };
        if !is_same {
            (self.reach, self.bookmark) = (step.map(Reach::new), Bookmark::default());
        }
    }

    /// Notes what the open revision changes for a Target that was just placed.
    pub(super) fn compare(
        &mut self,
        cache: &Cache,
        release: &ObjectName,
        target: &CachedTarget,
        delivery: Option<&Delivery>,
    ) {
        let name = &target.meta.name;
        let is_edited = delivery.is_some_and(|it| self.awaits_batch(target, it));
        let stage = self.stages.iter_mut().enumerate().find(|(_, it)| it.contains(name));
        let Some((reach, (at, members))) = self.reach.as_mut().zip(stage) else { return };
        let has_batch = members.is_done(name)
            || matches!(members.all.get(name), Some(Position::Open(..)))
            || self.basis.content.as_ref().is_some_and(|it| self.handed.allows(it, target));
        let readings = Self::readings(cache, release, target, delivery);
        let entry = rollout::installed(cache, release, name).filter(|it| !it.presence().has_begun_removal());
        let has = entry.and_then(|it| rollout::find(cache, it.revision.as_ref()?));
        // An absent Target that has only missed stable revisions has tried nothing, and catches up without this rollout.
        let is_absent = target.suspended
            || matches!(members.all.get(name), Some(Position::Absent(_) | Position::Offline));
        let state = cache.releases.get(release).and_then(|it| it.rollout_state());
        let due = reach.stable().filter(|stable| {
            let was_stable = |id: &str| state.is_some_and(|state| rollout::was_stable(state, id));
            is_absent
                && !is_edited
                && has.is_some_and(|it| it.created < stable.created || was_stable(it.id()))
        });
        let keeps = due.as_ref().or(has.filter(|_| !has_batch));
        let fitness = Fitness::of(delivery);
        let abandoned = keeps.filter(|it| reach.is_exposed(&readings, it));
        let fitness = abandoned.map_or(fitness, |it| fitness.exposed(cache, target, it));
        match reach.insert(&readings, at, keeps.map(AsRef::as_ref)) {
            Effect::Changed(change) => {
                let change = delivery
                    .map(|it| change.with_survival(&it.seen, members.is_done(name)).into())
                    .unwrap_or(change);
                members.note_change(name, change, fitness);
            }
            Effect::Unchanged => return members.set(name, Some(Position::Unchanged)),
            Effect::Watched => {}
        }
        members.edited.extend(is_edited.then(|| name.clone()));
        let had =
            readings.records.as_ref().and_then(|it| it.own.as_ref().ok()).map_or(0, |it| it.overrides.len());
        members.losing.extend((readings.fresh(reach.open()).overrides.len() < had).then(|| name.clone()));
    }

    /// Notes whether a Target that was just compared is offline, and lacks the current content.
    pub(super) fn note_offline(
        &mut self,
        stages: &Stages,
        target: &CachedTarget,
        delivery: Option<&Delivery>,
    ) {
        let (name, at) = (&target.meta.name, stages.of(&target.labels));
        let is_unreached = |it: &Delivery| {
            (it.contact.has_stopped() || it.contact == Contact::Lost(Silence::NeverReported))
                && !(it.seen.is_tried && it.content.as_deref() == self.basis.content.as_deref())
        };
        let is_offline = match self.stages[at].all.get(name) {
            Some(Position::Offline) => true,
            // It has got the stable revision, and its cluster has yet to fetch that.
            Some(Position::Open(..)) if self.way == Way::AtOnce && !target.suspended => {
                stages.list[at].gate == Gate::Installed && delivery.is_some_and(is_unreached)
            }
            _ => false,
        };
        self.offline.extend(is_offline.then(|| name.clone()));
    }

    /// Notes whether a suspended Target lacks a change. Its delivery only shows that once the change is meant for it.
    pub(super) fn note_suspension(
        &mut self,
        cache: &Cache,
        release: &ObjectName,
        target: &CachedTarget,
        delivery: Option<&Delivery>,
    ) {
        let entry = rollout::installed(cache, release, &target.meta.name);
        let has = entry.and_then(|it| Some(rollout::id_in(&it.revision.as_ref()?.name)));
        let is_kept_back = delivery.is_some_and(|it| it.state == State::Suspended);
        let is_behind = match has.zip(self.basis.content.as_deref()) {
            Some((has, wanted)) if self.way == Way::Withdrawn => has == wanted || is_kept_back,
            Some((has, wanted)) => !rollout::are_alike(cache, release, &[has, wanted], target),
            None => is_kept_back || entry.is_none(),
        };
        self.suspended.insert(&target.meta.name, has, is_behind);
    }
}
