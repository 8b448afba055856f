//! Which Targets an open rollout leaves out, because it does not change them.

use std::collections::BTreeSet;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

use super::change::{Change, Step};
use super::members::Members;
use super::reading::Readings;
use super::revision::CachedRevision;
use crate::naming::object::ObjectName;
use crate::naming::selector;

/// The Targets that the open revision changes.
#[derive(Debug)]
pub(super) struct Reach {
    step: Step,
    /// The overrides that the revision edits, each with the Targets that it selects.
    overrides: Vec<(LabelSelector, BTreeSet<ObjectName>)>,
    /// The Targets that already have what both revisions give them.
    alike: BTreeSet<ObjectName>,
    /// The stages in which these count as unchanged.
    lenient: BTreeSet<usize>,
}

/// What a rollout means for one Target.
#[derive(Debug)]
pub(super) enum Effect {
    /// The open revision gives it something else than the stable one.
    Changed(Arc<Change>),
    /// Both give it the same, but it passes the gate of its stage.
    Watched,
    /// It does not count.
    Unchanged,
}

impl Reach {
    pub fn new(step: Step) -> Self {
        let overrides = step.edited_overrides().into_iter().map(|it| (it, BTreeSet::new())).collect();
        Self { step, overrides, alike: BTreeSet::new(), lenient: BTreeSet::new() }
    }

    /// Returns whether it is about the revisions of `step`.
    pub fn is_for(&self, step: &Step) -> bool {
        let [own, other] = [&self.step, step].map(|it| (it.stable.as_ref().map(|it| it.id()), it.open.id()));
        own == other
    }

    pub fn stable(&self) -> Option<Arc<CachedRevision>> {
        self.step.stable.clone()
    }

    pub fn open(&self) -> &CachedRevision {
        &self.step.open
    }

    /// Returns whether the revision that a Target `keeps` gives it something else than the stable one.
    pub fn is_exposed(&self, readings: &Readings<'_>, keeps: &CachedRevision) -> bool {
        let stable = self.step.stable.as_ref();
        stable.is_none_or(|it| !it.is_like(&readings.known(it), (keeps, &readings.known(keeps))))
    }

    pub fn remove(&mut self, name: &ObjectName) {
        self.alike.remove(name);
        for (_, selected) in &mut self.overrides {
            selected.remove(name);
        }
    }

    /// Adds a Target of the stage at `stage`. It `keeps` a revision until its batch, if that revision is known.
    pub fn insert(
        &mut self,
        readings: &Readings<'_>,
        stage: usize,
        keeps: Option<&CachedRevision>,
    ) -> Effect {
        let (target, name) = (readings.target, &readings.target.meta.name);
        for (selector, selected) in &mut self.overrides {
            selected.extend((selector::matches(selector, &target.labels) == Ok(true)).then(|| name.clone()));
        }
        if let Some(change) = self.step.change(readings, stage) {
            return Effect::Changed(change);
        }
        // Only a batch brings the open revision. So a Target that returns from an abandoned one stays watched, also after a restart.
        let open = &self.step.open;
        if !keeps.is_some_and(|it| it.id() != open.id() && readings.stays(it, open)) {
            // A Target that has missed the stable revision has no record to compare its edit with.
            let is_late = readings.is_edited && keeps.is_some_and(|it| it.id() != open.id());
            return if is_late { Effect::Changed(Arc::new(Change::from_iter([]))) } else { Effect::Watched };
        }
        self.alike.insert(name.clone());
        if self.lenient.contains(&stage) { Effect::Unchanged } else { Effect::Watched }
    }

    /// Decides in which `stages` Targets can be unchanged. Returns the Targets to insert again.
    ///
    /// An edit that reaches no Target yet would later arrive without any gate. The check of a grant is asked for each revision.
    pub fn settle(&mut self, stages: &[Members]) -> BTreeSet<ObjectName> {
        let reaches_targets =
            stages.iter().any(Members::has_changes) && self.overrides.iter().all(|(_, it)| !it.is_empty());
        let lenient =
            (0..stages.len()).filter(|at| reaches_targets && stages[*at].checks.is_empty()).collect();
        if std::mem::replace(&mut self.lenient, lenient) == self.lenient {
            BTreeSet::new()
        } else {
            self.alike.clone()
        }
    }
}
