//! When a Target reads its labels and its userdata for a Release with stages. At all other times it renders from the record in its entry.

use std::sync::Arc;

use solar_api::{EarlierReading, RolloutPhase, TargetValues};

use super::target_values::{Checked, Checks};
use crate::delivery::{Content, Fresh};
use crate::naming::object::ObjectName;
use crate::render_task::InstalledRelease;
use crate::rollout::reading::{Reading, Records, Unreadable};
use crate::rollout::{self, CachedRevision, CachedRollout};
use crate::targets::base::view::View;

/// What a workload gets from its Target.
pub(crate) struct Input {
    pub(crate) reading: Reading,
    /// `targetValues` of its entry.
    pub(crate) wanted: Option<TargetValues>,
    /// Whether the Target has these.
    pub(crate) checked: Checked,
    /// `heldValues` of its entry.
    pub(crate) held: Option<String>,
    /// `readings` of its entry.
    pub(crate) earlier: Vec<EarlierReading>,
    /// What it would get now, if the Release has stages.
    pub(crate) fresh: Option<Fresh>,
    /// Whether the record that it needs cannot be read.
    pub(crate) is_unreadable: bool,
}

impl Input {
    /// Reads the Target as it is, for a workload whose entry is `last`.
    pub(super) fn now(
        view: &View<'_>,
        checks: &mut Checks,
        (release, content): (&ObjectName, &Content),
        last: Option<&InstalledRelease>,
    ) -> Self {
        let wanted = content.per_cluster.as_ref().and_then(|it| it.wanted_from(release, view.target));
        let (checked, values) =
            wanted.as_ref().map_or((Checked::Usable, None), |it| checks.take(view, it, last));
        let reading = Reading { overrides: content.overrides_for(&view.target.labels), values };
        Self { reading, wanted, checked, held: None, earlier: Vec::new(), fresh: None, is_unreadable: false }
    }

    /// Returns whether a new reading would change its values.
    pub(crate) fn is_edited(&self) -> bool {
        self.fresh.as_ref().is_some_and(|it| it.is_edited)
    }

    /// Returns whether the entry `last` has the same rules and the same values from the Target.
    pub(crate) fn is_in(&self, last: &InstalledRelease) -> bool {
        let Some(wanted) = &self.wanted else { return last.taken_values().is_none() };
        !matches!(self.checked, Checked::Unusable(_))
            && self.reading.values.is_some()
            && self.reading.values == last.taken_values()
            && last.entry().target_values.is_some_and(|it| it.rules == wanted.rules)
    }

    /// Returns whether this new reading for `revision` gives other values than the `recorded` one. A missing value holds the workload,
    /// and is no edit to roll out.
    fn differs(&self, view: &View<'_>, revision: &CachedRevision, recorded: &Reading) -> bool {
        match self.checked {
            Checked::Usable => !revision.is_like(recorded, (revision, &self.reading)),
            Checked::Unusable(_) => false,
            // Only a command goes on without the userdata.
            Checked::Unknown => view.target.is_edited_for(&revision.release),
        }
    }

    /// Adds what the Release has to know, and replaces this new reading by the `recorded` one, if there is one.
    fn with(self, view: &View<'_>, revision: &CachedRevision, recorded: Option<Reading>) -> Self {
        let is_edited = recorded.as_ref().is_some_and(|it| self.differs(view, revision, it));
        let reading = recorded.unwrap_or_else(|| self.reading.clone());
        let values = self.reading.values.clone().or_else(|| reading.values.clone());
        let fresh = revision.content.per_cluster.as_ref().map(|_| Fresh {
            inputs: view.target.inputs(),
            values,
            is_edited,
        });
        let held =
            reading.values.as_deref().filter(|_| reading.values != self.reading.values).map(Into::into);
        Self { reading, held, fresh, ..self }
    }
}

/// What the next entry is made from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// The revision and the reading of the last entry.
    Kept,
    /// The picked revision, as the Target has read it before.
    Recorded,
    /// The picked revision, and the Target as it is.
    Fresh,
}

/// How the picked revision compares with that of the last entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Picked {
    Same,
    /// Only edits of Targets are between them.
    SameContent,
    /// Other content, which has no values per cluster or gives the workload what it has.
    Harmless,
    Other,
}

/// What a rollout asks of a Target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    Batch,
    /// An undo or a revert, to a revision for which the Target has a record.
    Return,
    /// The revision of the Target is withdrawn, and there is no such record.
    Leave,
    None,
}

/// `is_edited`: a new reading for the revision of the last entry would give other values.
fn decide(order: Order, picked: Picked, is_edited: bool) -> Source {
    match (order, picked) {
        (Order::Batch, Picked::Same) if !is_edited => Source::Kept,
        (Order::Batch, _) => Source::Fresh,
        (_, Picked::Same) | (Order::None, Picked::SameContent) => Source::Kept,
        (Order::Return, _) => Source::Recorded,
        // Catching up with new stable content must not bring an edit that has passed no stage.
        (Order::None, Picked::Other) if is_edited => Source::Kept,
        (Order::Leave | Order::None, _) => Source::Fresh,
    }
}

/// Returns the revision and the input for a workload whose entry is `last`, and whose rollout has `picked` a revision.
pub(super) fn take(
    view: &View<'_>,
    checks: &mut Checks,
    (of, picked): (&CachedRollout, Arc<CachedRevision>),
    last: Option<&InstalledRelease>,
) -> (Arc<CachedRevision>, Input) {
    let (cache, release) = (view.cache, &picked.release);
    let next = Input::now(view, checks, (release, &picked.content), last);
    let records = last.and_then(|it| Records::of(cache, release, view.target, it));
    let (Some(last), Some(records), Some(state)) = (last, records, &of.state) else {
        let input = next.with(view, &picked, None);
        return (picked, input);
    };
    let (has, own) = (records.has, records.own.as_ref().ok());
    let apart =
        (!has.has_content_of(&picked)).then(|| Input::now(view, checks, (release, &has.content), Some(last)));
    let is_withdrawn = rollout::withdrawal(state, has.id()).is_some();
    // After a restore, the stable revision of the backup is no goal that a person has chosen.
    let returns = is_withdrawn || state.phase == RolloutPhase::AtOnce && !last.is_found();
    let left = records.left(&picked).filter(|_| returns);
    let order = match left {
        _ if picked.id() == state.revision
            && of.is_handed(cache.handed.get(release).map(AsRef::as_ref), view.target) =>
        {
            Order::Batch
        }
        Some(_) => Order::Return,
        None if is_withdrawn => Order::Leave,
        None => Order::None,
    };
    let relation = match apart {
        None if has.id() == picked.id() => Picked::Same,
        None => Picked::SameContent,
        Some(_) if picked.content.per_cluster.is_none() => Picked::Harmless,
        Some(_) if own.is_some_and(|own| has.is_like(own, (&picked, &next.reading))) => Picked::Harmless,
        Some(_) => Picked::Other,
    };
    let is_edited = own.is_none_or(|own| apart.as_ref().unwrap_or(&next).differs(view, has, own));
    let source = decide(order, relation, is_edited);
    let (revision, now, recorded) = match source {
        Source::Kept => (has.clone(), apart.unwrap_or(next), Some(records.own.clone())),
        Source::Recorded => (picked.clone(), next, left),
        Source::Fresh => (picked.clone(), next, None),
    };
    let is_unreadable = recorded == Some(Err(Unreadable));
    let mut input = Input { is_unreadable, ..now.with(view, &revision, recorded.and_then(Result::ok)) };
    if source != Source::Kept {
        input.earlier = records.for_next(cache, state, (&revision, &input.reading));
    } else if input.held.is_some() {
        // The entry stays as it is, so that an edit of a label causes no chart before its turn.
        let entry = last.held(view.target.userdata);
        (input.wanted, input.held, input.earlier) = (entry.target_values, entry.held_values, entry.readings);
    } else {
        input.earlier = records.earlier;
    }
    if source == Source::Recorded && input.checked != Checked::Unknown {
        input.checked = Checked::Usable;
    }
    (revision, input)
}

#[cfg(test)]
mod tests {
    use super::Source::{Fresh, Kept, Recorded};
    use super::*;

    #[test]
    fn only_a_batch_lets_an_edited_target_read_again() {
        // The sources without and with an edit.
        for (event, order, picked, expected) in [
            ("nothing happens", Order::None, Picked::Same, [Kept, Kept]),
            ("the edits of other Targets are stable", Order::None, Picked::SameContent, [Kept, Kept]),
            ("it has missed new content", Order::None, Picked::Other, [Fresh, Kept]),
            ("it has missed a rename", Order::None, Picked::Harmless, [Fresh, Fresh]),
            ("its turn", Order::Batch, Picked::Other, [Fresh, Fresh]),
            ("its turn for edits", Order::Batch, Picked::SameContent, [Fresh, Fresh]),
            ("another turn", Order::Batch, Picked::Same, [Kept, Fresh]),
            ("an undo of content", Order::Return, Picked::Other, [Recorded, Recorded]),
            ("an undo of edits", Order::Return, Picked::SameContent, [Recorded, Recorded]),
            ("an undo of a rename", Order::Return, Picked::Harmless, [Recorded, Recorded]),
            ("an undo to an old revision", Order::Leave, Picked::Other, [Fresh, Fresh]),
            ("an undo of a first revision", Order::Leave, Picked::Same, [Kept, Kept]),
        ] {
            assert_eq!([false, true].map(|is_edited| decide(order, picked, is_edited)), expected, "{event}");
        }
    }
}
