//! What a revision changes for one Target.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::Value;
use solar_api::{JsonObject, TargetValues, ValueFromTarget};

use super::leaves::{Layers, Leaves, fingerprint};
use super::reading::{Reading, Readings, Records};
use super::revision::{self, CachedRevision};
use super::variants::Variants;
use crate::charts::values;
use crate::delivery::Seen;
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::store::cache::Cache;
use crate::target_report::Contents;
use crate::targets::CachedTarget;

/// The value that picks the variant of a chart from `build`.
const VARIANT: &str = "variant";

/// Returns whether `target` gets from the revisions of `release` with these `ids` what it has had from the first of them. An unknown
/// revision differs from all others.
pub fn are_alike(cache: &Cache, release: &ObjectName, ids: &[&str], target: &CachedTarget) -> bool {
    if ids.iter().all(|id| *id == ids[0]) {
        return true;
    }
    let found = ids.iter().map(|id| revision::find(cache, &revision::name(release, id)));
    let Some(found) = found.collect::<Option<Vec<_>>>() else { return false };
    let mut readings = Readings::of(cache, release, target);
    // The cache lacks the userdata, so only the status shows that the Target would take other values.
    if let Some(Records { has, .. }) = readings.records.as_ref().filter(|it| it.has.content.takes_values()) {
        let wanted = has.content.per_cluster.as_ref().and_then(|it| it.wanted_from(release, target));
        let entry = super::installed(cache, release, &target.meta.name);
        let is_same = entry.is_some_and(|it| it.has_values(wanted.as_ref(), target.userdata));
        readings.values.take_if(|_| !is_same && target.is_edited_for(release));
    }
    let before = readings.known(found[0]);
    found[1..].iter().all(|it| {
        let has_it = readings.records.as_ref().is_some_and(|records| records.has.id() == it.id());
        found[0].is_like(&before, (it, &if has_it { readings.known(it) } else { readings.fresh(it) }))
    })
}

impl CachedRevision {
    /// Returns whether both give a Target the same chart, settings and values, each with its reading.
    pub(crate) fn is_like(&self, own: &Reading, (other, reading): (&Self, &Reading)) -> bool {
        self.has_chart_of(other)
            && own.values == reading.values
            && self.content.is_like(&own.overrides, (&other.content, &reading.overrides))
    }

    fn rules(&self) -> Option<&[ValueFromTarget]> {
        Some(&self.content.per_cluster.as_ref()?.rules)
    }

    fn has_chart_of(&self, other: &Self) -> bool {
        let [own, other] =
            [&self.version, &other.version].map(|it| (&it.component.name, it.resources, &it.entrypoint));
        own == other
    }

    /// Returns the merged values with the overrides of `reading`, before `valuesFromTarget`.
    fn leaves_for(&self, reading: &Reading) -> Leaves {
        let merged = self.content.per_cluster.as_ref().and_then(|it| it.merged(&reading.overrides));
        merged.map_or_else(|| self.layers.base.clone(), |it| Leaves::of(&it))
    }

    /// Returns a fingerprint of the variant, if `target` or its cluster picks that.
    ///
    /// The cache has neither userdata nor the objects of clusters. For these, each `stage` is taken to have its own variant.
    fn variant_from(&self, target: &CachedTarget, stage: usize, variants: &Variants) -> Option<u64> {
        let mut references = self.content.settings().values_from.iter();
        if references.any(|it| it.target_path.as_deref() == Some(VARIANT)) {
            return Some(fingerprint(stage));
        }
        let per_cluster = self.content.per_cluster.as_ref()?;
        let rules = vec![per_cluster.rules.iter().find(|it| it.to == VARIANT)?.clone()];
        let wanted = TargetValues { rules, ..per_cluster.wanted_from(&self.release, target)? };
        if values::reads_userdata(&wanted) {
            return Some(fingerprint(stage));
        }
        let taken: Value = values::from_target(&wanted, &JsonObject::new()).ok()?.remove(VARIANT)?;
        Some(variants.resolve(fingerprint(taken)))
    }

    /// Returns a fingerprint of the name of the variant for a Target that picks none, if other Targets may pick one.
    fn default_variant(&self) -> Option<u64> {
        let is_overridden = self.layers.overrides.iter().any(|(_, it)| it.get(VARIANT).is_some());
        let is_taken = self.content.per_cluster.iter().flat_map(|it| &it.rules).any(|it| it.to == VARIANT);
        (is_overridden || is_taken).then(Variants::default_name)
    }
}

/// What the open revision changes for some Targets, compared with the stable one.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Change {
    /// Equal changes have equal ids.
    pub(super) id: u64,
    /// A fingerprint for each value that changes, and for the variant of a new chart. Settings are the same for all Targets, so
    /// they have none. Neither have the values of a Release without overrides.
    pub(super) parts: BTreeSet<u64>,
}

/// Two further parts of a change: that it keeps the workloads of a Target, and that it keeps any object.
pub(super) const SURVIVAL: [u64; 2] = [0, 1];

impl Change {
    /// Adds the parts of [`SURVIVAL`] that a Target needs, or shows once it `is_done`. A new canary has nothing to lose, so an empty
    /// chart does not fail there. What a report cannot show counts as kept.
    pub(super) fn with_survival(&self, seen: &Seen, is_done: bool) -> Self {
        let parts = |contents| match contents {
            Contents::Workloads => &SURVIVAL[..],
            Contents::OtherObjects | Contents::NoWorkloads => &SURVIVAL[1..],
            Contents::Nothing => &[],
        };
        let shown = is_done.then(|| seen.contents.unwrap_or(Contents::Workloads));
        seen.earlier_contents.into_iter().chain(shown).flat_map(parts).chain(&self.parts).copied().collect()
    }
}

impl FromIterator<u64> for Change {
    fn from_iter<I: IntoIterator<Item = u64>>(parts: I) -> Self {
        let parts = BTreeSet::from_iter(parts);
        Self { id: fingerprint(&parts), parts }
    }
}

/// The hash of the values of a Target, and the variant that the Target picks.
type Input = (PayloadHash, Option<u64>);

/// The step from the stable revision to the open one.
#[derive(Debug)]
pub(super) struct Step {
    /// `None` in a first installation, or if it is lost.
    pub stable: Option<Arc<CachedRevision>>,
    pub open: Arc<CachedRevision>,
    /// The changes so far, by the inputs before and after.
    known: BTreeMap<(Option<Input>, Input), Arc<Change>>,
}

impl Step {
    pub fn new(stable: Option<Arc<CachedRevision>>, open: Arc<CachedRevision>) -> Self {
        Self { stable, open, known: BTreeMap::new() }
    }

    /// Returns the selectors of the overrides that the step adds, edits or removes.
    pub fn edited_overrides(&self) -> Vec<LabelSelector> {
        let none = Layers::default();
        let (before, after) = (self.stable.as_ref().map_or(&none, |it| &it.layers), &self.open.layers);
        after.overrides_beyond(before).chain(before.overrides_beyond(after)).cloned().collect()
    }

    /// Returns the change for a Target of the stage at `stage`, or `None` if both revisions give it the same.
    pub fn change(&mut self, readings: &Readings<'_>, stage: usize) -> Option<Arc<Change>> {
        let (open, fresh) = (&*self.open, readings.fresh(&self.open));
        let known = self.stable.as_deref().map(|it| readings.known(it));
        let stable = self.stable.as_deref().zip(known.as_ref());
        if stable.is_some_and(|(it, known)| it.is_like(known, (open, &fresh))) {
            return None;
        }
        let input = |(it, reading): (&CachedRevision, &Reading)| {
            (
                it.content.values_at(&reading.overrides).0,
                it.variant_from(readings.target, stage, &open.variants),
            )
        };
        let inputs = (stable.map(input), input((open, &fresh)));
        let change = self.known.entry(inputs).or_insert_with_key(|(old, new)| {
            let has_overrides =
                self.stable.as_deref().into_iter().chain([open]).any(|it| !it.layers.overrides.is_empty());
            let leaves = |it: Option<(&CachedRevision, &Reading)>| {
                it.filter(|_| has_overrides).map(|(it, reading)| it.leaves_for(reading)).unwrap_or_default()
            };
            let (before, after) = (leaves(stable), leaves(Some((open, &fresh))));
            let is_new = stable.is_none_or(|it| !it.0.has_chart_of(open)) || old.and_then(|it| it.1) != new.1;
            let written = || after.get(VARIANT).or_else(|| open.default_variant());
            let variant = new.1.or_else(|| Some(open.variants.resolve(written()?))).filter(|_| is_new);
            Arc::new(after.since(&before).chain(variant).collect())
        });
        // Under other rules, the Target only knows its new values on its turn.
        let taken = stable.filter(|it| it.0.rules() == open.rules()).and_then(|it| it.1.values.as_deref());
        let Some((old, new)) = taken.zip(fresh.values.as_deref()).filter(|(old, new)| old != new) else {
            return Some(change.clone());
        };
        let (old, new) = (Leaves::of_text(old), Leaves::of_text(new));
        Some(Arc::new(new.since(&old).chain(change.parts.iter().copied()).collect()))
    }
}
