//! Follows the edits of Targets through their deliveries.

use super::Roster;
use crate::component_version::CachedComponentVersion;
use crate::delivery::Delivery;
use crate::naming::object::ObjectName;
use crate::naming::selector;
use crate::release::CachedRelease;
use crate::rollout::reading::Readings;
use crate::rollout::{self, fingerprint};
use crate::store::cache::Cache;
use crate::targets::CachedTarget;

/// A Target as its Release has last judged it. A batch only lets it read these very inputs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Look {
    pub inputs: u64,
    /// A fingerprint of the values that follow from them.
    values: u64,
}

impl Roster {
    /// Returns whether every Target has sent its delivery, so that all edits are known.
    pub(crate) fn has_heard_all(&self) -> bool {
        !self.contents.contains_key(&None)
    }

    /// Returns the id of the revision that `release` asks for. The last decision may be ahead of its status.
    pub(super) fn wanted(&self, release: &CachedRelease, version: &CachedComponentVersion) -> String {
        let alias =
            self.alias.as_ref().filter(|it| release.rollout.is_some() && it.0 == release.content.id(version));
        alias.map_or_else(|| release.wanted_id(version), |it| it.1.clone())
    }

    /// Returns whether `target` is edited, and no batch lets it read that.
    pub(super) fn awaits_batch(&self, target: &CachedTarget, delivery: &Delivery) -> bool {
        delivery.is_edited() && !self.basis.content.as_ref().is_some_and(|it| self.handed.allows(it, target))
    }

    /// Returns the records of `target`, with what its delivery adds.
    pub(super) fn readings<'a>(
        cache: &'a Cache,
        release: &ObjectName,
        target: &'a CachedTarget,
        delivery: Option<&Delivery>,
    ) -> Readings<'a> {
        let recorded = Readings::of(cache, release, target);
        let Some(fresh) = delivery.and_then(|it| it.fresh.as_ref()) else { return recorded };
        Readings { values: fresh.values.clone().or(recorded.values), is_edited: fresh.is_edited, ..recorded }
    }

    /// Notes whether a Target is edited, and whether that has happened since the `last` look. Returns the next look.
    pub(super) fn note_edit(
        &mut self,
        cache: &Cache,
        release: &CachedRelease,
        target: &CachedTarget,
        delivery: Option<&Delivery>,
        last: Option<Look>,
    ) -> Option<Look> {
        let (state, fresh) = (release.rollout_state()?, delivery.and_then(|it| it.fresh.as_ref()));
        if fresh.is_none() && release.content.per_cluster.is_none() {
            return None;
        }
        let (name, taken) = (&target.meta.name, fresh.and_then(|it| it.values.as_deref()));
        let stable = rollout::find(cache, &rollout::name(&release.meta.name, &state.stable));
        if let Some((stable, delivery)) = stable.zip(delivery) {
            // A Target that has read its edit still counts, so that the hash of the edits outlasts the batches and an undo.
            let is_edited = if state.revision == state.stable {
                self.awaits_batch(target, delivery)
            } else if delivery.content.as_deref() == Some(&state.revision) {
                !Self::readings(cache, &release.meta.name, target, Some(delivery)).stays(stable, stable)
            } else {
                delivery.is_edited()
            };
            self.edits.set(name, is_edited.then(|| (stable.content.values_for(&target.labels).0, taken)));
        }
        let inputs = target.inputs();
        let look = Look {
            inputs: fresh.map_or(inputs, |it| it.inputs),
            values: fingerprint((release.content.values_for(&target.labels).0, taken)),
        };
        // The delivery for the last edit may still be on its way.
        let is_stale = look.inputs != inputs;
        let is_news = match last {
            Some(last) => (is_stale || last.inputs != look.inputs) && last.values != look.values,
            None => fresh.is_some_and(|it| it.is_edited),
        };
        if is_news {
            self.edits.note(name);
        }
        // The first delivery after a restart has to count as the first look.
        Some(look).filter(|_| delivery.is_some() && !(is_stale && last.is_some())).or(last)
    }

    /// Returns the position of an override of the open revision that selects no Target. That only matters if a Target would lose one.
    pub(super) fn find_idle_override(&self, cache: &Cache) -> Option<usize> {
        let reach = self.reach.as_ref().filter(|_| self.stages.iter().any(|it| !it.losing.is_empty()))?;
        let selects = |selector| {
            let mut targets =
                self.stages.iter().flat_map(|it| it.all.keys()).filter_map(|it| cache.targets.get(it));
            targets.any(|it| selector::matches(selector, &it.labels) == Ok(true))
        };
        reach.open().content.per_cluster.as_ref()?.selectors.iter().position(|it| !selects(it))
    }
}
