//! What a later revision still has of a withdrawn one. After an undo, git keeps the mistake until its commit is reverted.

use jiff::Timestamp;
use solar_api::{Blame, RolloutStatus, Withdrawal};

use super::begin::{BY_COMMAND, withdraw, withdrawal};
use super::revision::{self, CachedRevision};
use crate::naming::hash::hash8;
use crate::naming::object::ObjectName;
use crate::store::cache::Cache;

/// Identifies the chart of `revision`, wherever it is stored.
fn chart_of(revision: &CachedRevision) -> String {
    hash8(&format!("{} {}", revision.version.chart, revision.version.version_hash))
}

fn stored<'a>(cache: &'a Cache, release: &ObjectName, id: &str) -> Option<&'a CachedRevision> {
    revision::find(cache, &revision::name(release, id)).map(AsRef::as_ref)
}

/// Withdraws the charts of the revisions that a person has just undone, unless the Targets return to the same chart.
pub(crate) fn withdraw_charts(cache: &Cache, release: &ObjectName, state: &mut RolloutStatus) {
    let chart = |id: &str| stored(cache, release, id).map(chart_of);
    for undone in state.withdrawn.iter_mut().filter(|it| it.cause.as_deref() == Some(BY_COMMAND)) {
        // Only this very chart waits for `rollout resume`. Any other chart may be the fix.
        let Some(kept) = chart(undone.to.as_ref().unwrap_or(&state.stable)) else { continue };
        undone.chart =
            chart(&undone.revision).filter(|it| *it != kept && chart(&state.stable).as_ref() != Some(it));
    }
}

/// Returns the revision with which a person has withdrawn the chart of `open`.
fn origin<'a>(cache: &Cache, state: &'a RolloutStatus, open: &CachedRevision) -> Option<&'a String> {
    let found =
        state.withdrawn.iter().find(|it| it.chart.as_ref().is_some_and(|it| *it == chart_of(open)))?;
    let is_stable_again = stored(cache, &open.release, &state.stable).map(chart_of) == found.chart;
    (!is_stable_again).then(|| found.origin.as_ref().unwrap_or(&found.revision))
}

/// Returns whether `open` waits for `rollout resume` because of its chart.
pub fn has_withdrawn_chart(cache: &Cache, state: &RolloutStatus, open: &CachedRevision) -> bool {
    origin(cache, state, open).is_some()
}

/// Withdraws the open revision if it has a withdrawn chart. It has failed nowhere, so it gets no blame.
pub(crate) fn hold(cache: &Cache, release: &ObjectName, state: &mut RolloutStatus, now: Timestamp) {
    let open = stored(cache, release, &state.revision).filter(|it| withdrawal(state, it.id()).is_none());
    let Some((open, origin)) = open.and_then(|it| Some((it, origin(cache, state, it)?.clone()))) else {
        return;
    };
    withdraw(state, open.id(), None, "", now);
    if let Some(held) = state.withdrawn.iter_mut().find(|it| it.revision == open.id()) {
        (held.chart, held.origin) = (Some(chart_of(open)), Some(origin));
        (held.cause, held.blame) = (None, Some(Blame::default()));
    }
}

/// Ends the withdrawal of `revision`, and of its chart.
pub(super) fn resume(state: &mut RolloutStatus, revision: &str) {
    let chart = withdrawal(state, revision).and_then(|it| it.chart.clone());
    state.withdrawn.retain_mut(|it| {
        let has_chart = it.chart.take_if(|own| Some(&*own) == chart.as_ref()).is_some();
        it.revision != revision && !(has_chart && it.origin.is_some())
    });
}

/// Returns the predicate of a sentence about a revision that waits because of the undo of `origin`.
pub(super) fn held_for(origin: &str) -> String {
    format!(
        "still has the chart that `rollout undo` has withdrawn with revision {origin}, so no Target gets it"
    )
}

/// Returns what `open` still has of another withdrawn revision, as the predicate of a sentence.
pub fn remnant(cache: &Cache, state: &RolloutStatus, open: &CachedRevision) -> Option<String> {
    if let Some(origin) = origin(cache, state, open).filter(|it| *it != open.id()) {
        return Some(format!("{} until `rollout resume`", held_for(origin)));
    }
    let stable = stored(cache, &open.release, &state.stable)?;
    let shared = |it: &Withdrawal| {
        // An older revision also differs from the stable one in the edits that came after it.
        let undone = stored(cache, &open.release, &it.revision).filter(|it| it.created >= stable.created)?;
        let has_chart = chart_of(undone) == chart_of(open) && chart_of(open) != chart_of(stable);
        let what = match (has_chart, open.layers.shares_edit(&undone.layers, &stable.layers)) {
            (true, true) => "the chart and values",
            (true, false) => "the chart",
            (false, true) => "values",
            (false, false) => return None,
        };
        Some(format!("still has {what} of the withdrawn revision {}", it.revision))
    };
    state.withdrawn.iter().rev().filter(|it| it.revision != open.id() && it.origin.is_none()).find_map(shared)
}
