//! What a Target has read from its labels and its userdata for a revision. The entry in its bootstrap chart records that.

use std::sync::Arc;

use solar_api::{EarlierReading, JsonObject, RolloutStatus};

use super::revision::{self, CachedRevision};
use crate::naming::object::ObjectName;
use crate::render_task::InstalledRelease;
use crate::store::cache::Cache;
use crate::targets::CachedTarget;

/// What a revision has got from a Target.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// The positions of the matching overrides.
    pub overrides: Vec<usize>,
    /// The values from the Target as JSON, if the revision takes any.
    pub values: Option<Arc<str>>,
}

/// A record that does not fit its revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unreadable;

impl Reading {
    /// Returns what `target` has read for the revision `id` of `release`, if it still has a record of that.
    pub fn recorded(cache: &Cache, release: &ObjectName, target: &CachedTarget, id: &str) -> Option<Self> {
        Readings::of(cache, release, target)
            .records?
            .of_revision(revision::find(cache, &revision::name(release, id))?)
    }

    fn of_record(
        revision: &CachedRevision,
        overrides: &[i32],
        values: Option<Arc<str>>,
    ) -> Result<Self, Unreadable> {
        let content = &revision.content;
        let position = |at: &i32| usize::try_from(*at).ok().filter(|at| *at < content.override_count());
        Ok(Self {
            overrides: overrides.iter().map(position).collect::<Option<_>>().ok_or(Unreadable)?,
            values: content.takes_values().then(|| values.ok_or(Unreadable)).transpose()?,
        })
    }

    /// Returns its overrides as an entry stores them.
    pub(crate) fn positions(&self) -> Vec<i32> {
        self.overrides.iter().filter_map(|at| i32::try_from(*at).ok()).collect()
    }
}

/// The records in the entry of a workload.
pub(crate) struct Records<'a> {
    /// The revision of the entry.
    pub has: &'a Arc<CachedRevision>,
    /// What the Target has read for that.
    pub own: Result<Reading, Unreadable>,
    pub earlier: Vec<EarlierReading>,
}

impl<'a> Records<'a> {
    /// Returns the records in `installed`, if its revision is one of `release`.
    pub fn of(
        cache: &'a Cache,
        release: &ObjectName,
        target: &CachedTarget,
        installed: &InstalledRelease,
    ) -> Option<Self> {
        let id = revision::id_in(&installed.revision.as_ref()?.name);
        let has = revision::find(cache, &revision::name(release, id))?;
        if has.content.per_cluster.is_none() && !installed.has_readings() {
            return Some(Self { has, own: Ok(Reading::default()), earlier: Vec::new() });
        }
        // An earlier controller has recorded less. It read the Target for each chart, so the Target is still as it was then.
        let entry =
            Some(installed.entry()).filter(|it| it.target_values.is_some() == has.content.takes_values())?;
        let matching = || Reading { overrides: has.content.overrides_for(&target.labels), values: None };
        let overrides = entry.overrides.unwrap_or_else(|| matching().positions());
        Some(Self {
            has,
            own: Reading::of_record(has, &overrides, installed.taken_values()),
            earlier: entry.readings,
        })
    }

    /// Returns what the Target had read for `revision` before it left it.
    pub fn left(&self, revision: &CachedRevision) -> Option<Result<Reading, Unreadable>> {
        let record = self.earlier.iter().find(|it| it.revision == revision.id())?;
        let values = match record.values.as_deref() {
            Some(text) => serde_json::from_str::<JsonObject>(text).is_ok().then(|| text.into()),
            None => self.own.as_ref().ok().and_then(|it| it.values.clone()),
        };
        Some(Reading::of_record(revision, &record.overrides, values))
    }

    /// Returns what the Target runs or has run as `revision`. It runs all revisions with the same content that it has not left.
    pub fn of_revision(&self, revision: &CachedRevision) -> Option<Reading> {
        self.left(revision).or_else(|| self.has.has_content_of(revision).then(|| self.own.clone()))?.ok()
    }

    /// Returns the earlier readings for an entry that follows this one, and has the revision `next` with this `reading`.
    pub fn for_next(
        &self,
        cache: &Cache,
        state: &RolloutStatus,
        (next, reading): (&CachedRevision, &Reading),
    ) -> Vec<EarlierReading> {
        let record = |id: &String| {
            let revision = revision::find(cache, &revision::name(&next.release, id))?;
            let earlier = self.of_revision(revision).filter(|_| revision.content.per_cluster.is_some())?;
            let values = earlier.values.as_deref().filter(|_| earlier.values != reading.values);
            Some(EarlierReading {
                revision: id.clone(),
                overrides: earlier.positions(),
                values: values.map(Into::into),
            })
        };
        [&state.stable]
            .into_iter()
            .chain(&state.previous)
            .filter(|id| *id != next.id())
            .filter_map(record)
            .collect()
    }
}

/// What a Release knows about the readings of one Target.
pub(super) struct Readings<'a> {
    pub target: &'a CachedTarget,
    pub records: Option<Records<'a>>,
    /// The values that the Target would take now.
    pub values: Option<Arc<str>>,
    /// Whether an edit waits for its turn.
    pub is_edited: bool,
}

impl<'a> Readings<'a> {
    /// Returns those of a Target without an entry.
    pub fn without_entry(target: &'a CachedTarget) -> Self {
        Self { target, records: None, values: None, is_edited: false }
    }

    /// Returns those of `target`, if its values are still the recorded ones.
    pub fn of(cache: &'a Cache, release: &ObjectName, target: &'a CachedTarget) -> Self {
        let entry = super::installed(cache, release, &target.meta.name);
        let records = entry.and_then(|it| Records::of(cache, release, target, it));
        let values = records.as_ref().and_then(|it| it.own.as_ref().ok()?.values.clone());
        Self { target, records, values, is_edited: false }
    }

    /// Returns what the Target would read now for `revision`.
    pub fn fresh(&self, revision: &CachedRevision) -> Reading {
        let content = &revision.content;
        let values = self.values.clone().filter(|_| content.takes_values());
        Reading { overrides: content.overrides_for(&self.target.labels), values }
    }

    /// Returns what the Target has read for `revision`, or else what it would read now.
    pub fn known(&self, revision: &CachedRevision) -> Reading {
        self.records.as_ref().and_then(|it| it.of_revision(revision)).unwrap_or_else(|| self.fresh(revision))
    }

    /// Returns whether a new reading for `next` gives the Target the same as `earlier` has.
    pub fn stays(&self, earlier: &CachedRevision, next: &CachedRevision) -> bool {
        earlier.is_like(&self.known(earlier), (next, &self.fresh(next)))
    }
}
