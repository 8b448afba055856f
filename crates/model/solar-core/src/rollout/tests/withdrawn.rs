//! Revisions that still have a withdrawn chart or value.

use super::super::begin::{complete, withdraw};
use super::changes::revision;
use super::*;
use crate::store::cache::Cache;

/// Follows the `steps`: revisions, `done`, `fails` for `undoAfter`, and the commands `undo`, `now` and `resume`. The first revision is
/// stable. Returns whether the last one is withdrawn, and what it still has.
fn story(steps: &str) -> (bool, String) {
    let (mut cache, name) = (Cache::default(), ObjectName::new("n", "web"));
    let (stages, mut open) = (plain(json!({}), json!({})), revision(steps.split(", ").next().unwrap()));
    let mut state =
        RolloutStatus { revision: open.id().into(), stable: open.id().into(), ..RolloutStatus::default() };
    for (id, step) in steps.split(", ").enumerate() {
        let request = |action, to| Request {
            id: id.to_string(),
            revision: open.id().into(),
            action,
            to,
            versions: Vec::new(),
        };
        match step {
            "done" => complete(&mut state, false, at(0)),
            "fails" => withdraw(&mut state, open.id(), None, "why", at(0)),
            "resume" => request(Action::Resume, None).apply(&mut state, at(0)),
            "undo" | "now" => {
                let action = if step == "now" { Action::UndoNow } else { Action::Undo };
                request(action, state.previous.clone()).apply(&mut state, at(0));
                remnants::withdraw_charts(&cache, &name, &mut state);
            }
            words => open = revision(words),
        }
        cache.insert(CachedRevision::clone(&open));
        state = begin(state, open.id(), &stages, at(0));
        remnants::hold(&cache, &name, &mut state, at(0));
    }
    (withdrawal(&state, open.id()).is_some(), remnant(&cache, &state, &open).unwrap_or_default())
}

#[test]
fn a_chart_that_a_person_has_withdrawn_waits_and_other_remnants_are_named() {
    let undone = format!("has withdrawn with revision {}", revision("@2").id());
    for (steps, waits, said) in [
        ("@1, @2, undo, @2 a=1", true, &*undone),
        ("@1, @2, done, now, @2 a=1, @2 a=2", true, &undone),
        ("@1, @2, fails, undo, @2 a=1", true, &undone),
        ("@1, @2, undo, @3, done, @2 a=1", true, &undone),
        ("@1, @2, undo, @2 a=1, @3 a=1", false, ""),
        ("@1, @2, undo, resume, @2 a=1", false, ""),
        ("@1, @2, undo, @2 a=1, @2 a=2, resume, @2 a=1", false, "has the chart of"),
        ("@1, @2, fails, @2 a=1", false, "has the chart of"),
        ("@1, a=1, undo, a=2", false, ""),
        ("@1, a=1, undo, a=1 b=1", false, "has values of"),
        ("a=1 b=1, b=1, fails, b=2", false, "has values of"),
        ("b=1, b=1 canary:a=1, fails, b=1 canary:a=1 eu:b=2", false, "has values of"),
        ("b=1, b=1 canary:a=1, fails, b=1 eu:a=1", false, ""),
    ] {
        let (is_withdrawn, found) = story(steps);
        assert_eq!((is_withdrawn, found.is_empty()), (waits, said.is_empty()), "{steps}: {found}");
        assert!(found.contains(said), "{steps}: {found}");
    }
}
