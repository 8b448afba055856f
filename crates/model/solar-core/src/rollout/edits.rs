//! Edits of Targets that change the values of a Release. They rest, and then become a revision with the stable content.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use solar_api::{RolloutStatus, TargetEdits};

use super::begin::{Action, BY_COMMAND, Request, withdraw, withdrawal};
use super::revision::CachedRevision;
use super::tally::listed;
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;

/// For how many removal delays steady edits can keep a rollout waiting.
const MAX_DELAYS: u32 = 5;

/// The edited Targets of a Release.
#[derive(Debug, Default)]
pub(crate) struct Edits {
    /// Each with a hash of its name and of the values that the stable content would give it now.
    targets: BTreeMap<ObjectName, PayloadHash>,
    /// The Target that was edited last.
    last: Option<ObjectName>,
    /// Whether that edit has no time yet.
    has_news: bool,
    /// Whether a Target was edited since a revision last covered all edits. Without that, another hash only means that Targets have
    /// left, or that an undo has gone further back.
    pub is_touched: bool,
    /// The first and the last of the edits that have followed each other within the delay.
    series: Option<(Timestamp, Timestamp)>,
    /// When they have rested, unless that is over.
    pub rest_until: Option<Timestamp>,
}

/// What a revision for edits of Targets is made from.
#[derive(Clone, Debug, PartialEq)]
pub struct EditedTargets {
    /// The revision with its content.
    pub stable: Arc<CachedRevision>,
    /// Its `spec.targetEdits`.
    pub hash: String,
    /// A sentence that names the Targets.
    pub cause: String,
    /// The Target whose commit it names.
    pub last: Option<ObjectName>,
}

impl Edits {
    /// Notes the values that an edited Target waits for, or with `None` that it waits for none.
    pub fn set(&mut self, target: &ObjectName, values: Option<(PayloadHash, Option<&str>)>) {
        let hash = |(merged, taken): (PayloadHash, _)| {
            PayloadHash::of(&(target.to_string(), merged.to_hex(), taken))
        };
        match values.map(hash) {
            Some(hash) => drop(self.targets.insert(target.clone(), hash)),
            None => drop(self.targets.remove(target)),
        }
    }

    /// Notes that `target` has just been edited, or that a new process has found it so.
    pub fn note(&mut self, target: &ObjectName) {
        (self.last, self.has_news, self.is_touched) = (Some(target.clone()), true, true);
    }

    pub fn is_empty(&self) -> bool {
        self.targets.is_empty()
    }

    /// Gives the noted edits the time `now`, and updates [`Self::rest_until`].
    pub fn settle(&mut self, now: Timestamp, delay: Duration) {
        let after = |time: Timestamp, delay: Duration| time.saturating_add(delay).unwrap_or(Timestamp::MAX);
        if std::mem::take(&mut self.has_news) {
            let first = self.series.filter(|(_, last)| after(*last, delay) > now).map_or(now, |it| it.0);
            self.series = Some((first, now));
        }
        let end = |(first, last)| after(last, delay).min(after(first, delay.saturating_mul(MAX_DELAYS)));
        self.rest_until = self.series.map(end).filter(|end| *end > now);
    }

    /// Returns a hash of all edits, if there are any. It includes the `stable` revision, so that a value that returns gets a new id.
    pub fn hash(&self, stable: &str) -> Option<String> {
        let all: Vec<u8> = self.targets.values().flat_map(|it| it.0).chain(stable.bytes()).collect();
        (!self.is_empty()).then(|| PayloadHash::of_bytes(&all).to_hex()[..16].to_owned())
    }

    /// Returns what the revision with this `hash` is made from.
    pub fn describe(&self, stable: Arc<CachedRevision>, hash: String) -> EditedTargets {
        let last =
            self.last.as_ref().filter(|it| self.targets.contains_key(it)).or(self.targets.keys().next());
        let cause = format!("The labels or the userdata of {} were edited", listed(self.targets.keys()));
        EditedTargets { stable, hash, cause, last: last.cloned() }
    }
}

/// What is known about the edits of all Targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found<'a> {
    /// A Target has not been heard of, as after a restart.
    Unknown,
    None,
    Resting,
    /// With their [hash](Edits::hash).
    Rested(&'a str),
    /// The same, if no Target [was edited](Edits::is_touched) since a revision covered them.
    Old(&'a str),
}

/// The revision that a Release asks for while its spec has the stable content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Goal<'a> {
    Stable,
    /// The open or withdrawn revision for edits.
    Current,
    /// A new revision for the edits with this hash.
    New(&'a str),
}

/// Returns the goal of a Release whose spec has the stable `content`.
pub(crate) fn goal<'a>(state: &RolloutStatus, content: &str, found: Found<'a>) -> Goal<'a> {
    let current =
        state.target_edits.as_ref().filter(|it| it.content == content && state.revision != state.stable);
    match (current, found) {
        // Other content is withdrawn first, so that the edits begin with the stable revision on all Targets.
        (None, Found::Rested(hash) | Found::Old(hash)) if state.revision == state.stable => Goal::New(hash),
        (None, _) | (_, Found::None) => Goal::Stable,
        (Some(current), Found::Rested(hash))
            if hash != current.hash && withdrawal(state, &state.revision).is_some() =>
        {
            Goal::New(hash)
        }
        // An open rollout takes edits along, so that they cannot starve it.
        (Some(_), _) => Goal::Current,
    }
}

/// Records the edits in the `state` of a revision that has begun, and has this `content`. `request` is the last one of a person.
pub(crate) fn record(
    state: &mut RolloutStatus,
    content: String,
    found: Found<'_>,
    request: Option<&Request>,
    now: Timestamp,
) {
    let is_new = state.target_edits.is_none();
    let edits = state.target_edits.get_or_insert(TargetEdits { content, hash: String::new() });
    if let Found::Rested(hash) | Found::Old(hash) = found {
        hash.clone_into(&mut edits.hash);
    }
    // The undone revision had taken these edits along, so they must not return by themselves.
    let was_undone = request.is_some_and(|it| {
        matches!(it.action, Action::Undo | Action::UndoNow)
            && it.to.as_ref() == Some(&state.stable)
            && withdrawal(state, &it.revision).is_some()
    });
    if is_new && was_undone && state.revision != state.stable && matches!(found, Found::Old(_)) {
        withdraw(state, &state.revision.clone(), None, BY_COMMAND, now);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn edits_make_a_revision_once_they_have_rested_and_no_rollout_is_open() {
        use Goal::{Current, New, Stable};
        let found =
            [Found::Unknown, Found::None, Found::Resting, Found::Rested("same"), Found::Rested("other")];
        for (event, revision, content, is_withdrawn, expected) in [
            ("complete", "stable", None, false, [Stable, Stable, Stable, New("same"), New("other")]),
            (
                "earlier edits are complete",
                "stable",
                Some("c"),
                false,
                [Stable, Stable, Stable, New("same"), New("other")],
            ),
            ("open", "edits", Some("c"), false, [Current, Stable, Current, Current, Current]),
            ("withdrawn", "edits", Some("c"), true, [Current, Stable, Current, Current, New("other")]),
            ("other content was reverted", "next", None, false, [Stable; 5]),
            ("an undo has gone back to other content", "edits", Some("later"), true, [Stable; 5]),
        ] {
            let state = json!({
                "phase": "Staged", "revision": revision, "stable": "stable",
                "targetEdits": content.map(|it| json!({ "content": it, "hash": "same" })),
                "withdrawn": Vec::from_iter(is_withdrawn.then(|| json!({ "revision": revision }))),
            });
            let state = serde_json::from_value(state).unwrap();
            assert_eq!(found.map(|it| goal(&state, "c", it)), expected, "{event}");
            let of_old = if expected[0] == Current { Current } else { expected[4] };
            assert_eq!(goal(&state, "c", Found::Old("other")), of_old, "{event}");
        }
    }

    #[test]
    fn edits_rest_for_one_delay_after_the_last_and_at_most_for_five() {
        for (times, now, expected) in [
            (&[][..], 0, None),
            (&[0], 9, Some(10)),
            (&[0], 10, None),
            (&[0, 9], 10, Some(19)),
            (&[0, 9, 18, 27, 36, 45], 45, Some(50)),
            (&[0, 9, 18, 27, 36, 45, 54], 54, None),
            (&[0, 9, 18, 27, 36, 45, 54, 64], 64, Some(74)),
        ] {
            let (mut edits, delay) = (Edits::default(), Duration::from_secs(10));
            let at = |second| Timestamp::from_second(second).unwrap();
            for time in times {
                edits.note(&ObjectName::new("n", "a"));
                edits.settle(at(*time), delay);
            }
            edits.settle(at(now), delay);
            assert_eq!(edits.rest_until, expected.map(at), "{times:?} {now}");
        }
    }
}
