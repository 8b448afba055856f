//! Tags that are deleted although they are bound: by another client, or by a cleanup that could not know of the
//! binding. The binding may belong to another hostname of the same registry, or be restored from a backup while the tag
//! is deleted.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
use solar_api::names::REPLACED_AT_ANNOTATION;

use crate::backup::RESTORED;

/// A cleanup must respect bindings that are older than this. One attempt takes at most 30 s.
const KNOWN_AFTER: Duration = Duration::from_secs(60);
/// The time within which the controller must push a chart again that was deleted because its binding was too new.
const HEALED_AFTER: Duration = Duration::from_secs(1_200);

/// The tags that were deleted, by repository and tag.
#[derive(Default)]
pub struct Deletions(Mutex<State>);

#[derive(Default)]
struct State {
    /// Until when each may be missing.
    all: BTreeMap<(String, String), Timestamp>,
    /// Whether one of them was bound at the last check.
    has_bound: bool,
}

impl Deletions {
    /// Records a deletion that the controller notices after at most `noticed_after`.
    pub fn note(&self, lies: (String, String), now: Timestamp, noticed_after: Duration) {
        let until = now.checked_add(noticed_after + HEALED_AFTER).unwrap();
        // Another registry may have lost a tag with the same name, which takes longer to notice.
        let mut state = self.0.lock().unwrap();
        state.all.entry(lies).and_modify(|earlier| *earlier = until.max(*earlier)).or_insert(until);
    }

    /// Records that the controller has no credentials for a tag at `now`. If the tag may be missing, the time for its
    /// repair begins again. Returns whether it may be missing.
    pub fn postpone(&self, lies: &(String, String), now: Timestamp) -> bool {
        let may_be_lost = self.may_be_lost(lies, now);
        if may_be_lost {
            self.note(lies.clone(), now, Duration::ZERO);
        }
        may_be_lost
    }

    /// Returns whether the last check found a bound tag that may be missing for a while.
    pub fn excuse_any(&self) -> bool {
        std::mem::take(&mut self.0.lock().unwrap().has_bound)
    }

    /// Returns whether a bound tag may still be missing at `now`.
    pub fn may_be_lost(&self, lies: &(String, String), now: Timestamp) -> bool {
        let mut state = self.0.lock().unwrap();
        let may_be_lost = state.all.get(lies).is_some_and(|until| now < *until);
        state.has_bound |= may_be_lost;
        may_be_lost
    }
}

/// Returns whether `binding` is too new for a cleanup that deletes its tag at `now`.
pub fn is_bound_too_late(binding: &Value, now: Timestamp) -> bool {
    let created = binding["metadata"]["creationTimestamp"].as_str().unwrap_or_default();
    let created: Timestamp = created.parse().unwrap();
    now.duration_since(created).unsigned_abs() < KNOWN_AFTER
}

/// Returns whether `binding` was restored too late for a cleanup that deletes its tag at `now`, and no Target relies on it.
///
/// The controller itself never binds a tag while it deletes it. But it adopts a restored binding at any time to mark its
/// chart as replaced.
fn is_restored_too_late(binding: &Value, now: Timestamp) -> bool {
    let metadata = &binding["metadata"];
    let is_in_use =
        !metadata["ownerReferences"].is_null() && metadata["annotations"][REPLACED_AT_ANNOTATION].is_null();
    !metadata["labels"][RESTORED].is_null() && !is_in_use && is_bound_too_late(binding, now)
}

/// Returns whether a deletion at `now` may miss `binding`, whose artifact has the hostname of the request.
///
/// `has_other_cleanup`: an artifact for the tag under another hostname is being deleted. After a change of the hostname, it
/// sends its requests to the new one.
pub fn may_miss(binding: &Value, has_other_cleanup: bool, now: Timestamp) -> bool {
    is_restored_too_late(binding, now) || has_other_cleanup && is_bound_too_late(binding, now)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn tag() -> (String, String) {
        ("team-a/web".to_owned(), "v1".to_owned())
    }

    #[test]
    fn the_time_for_a_repair_begins_when_the_credentials_are_back() {
        let deletions = Deletions::default();
        deletions.note(tag(), at(0), Duration::ZERO);
        assert!(deletions.postpone(&tag(), at(1_000)));
        assert!(deletions.postpone(&tag(), at(2_000)));
        assert!(deletions.may_be_lost(&tag(), at(3_199)));
        assert!(!deletions.may_be_lost(&tag(), at(3_200)));
    }

    #[test]
    fn missing_credentials_excuse_neither_an_unknown_loss_nor_an_overdue_repair() {
        let deletions = Deletions::default();
        assert!(!deletions.postpone(&tag(), at(0)));
        assert!(!deletions.may_be_lost(&tag(), at(1)));
        deletions.note(tag(), at(0), Duration::ZERO);
        assert!(!deletions.postpone(&tag(), at(1_200)));
        assert!(!deletions.may_be_lost(&tag(), at(1_201)));
    }

    #[test]
    fn a_cleanup_may_only_miss_a_binding_that_was_just_restored_and_is_not_in_use() {
        for (what, is_restored, is_adopted, is_replaced, age, may_miss) in [
            ("restored", true, false, false, 59, true),
            ("restored and marked as replaced", true, true, true, 59, true),
            ("restored and bound again", true, true, false, 59, false),
            ("restored before the cleanup", true, false, false, 60, false),
            ("created by the controller", false, true, false, 0, false),
            ("created by the controller and marked as replaced", false, true, true, 0, false),
        ] {
            let binding = json!({ "metadata": {
                "creationTimestamp": at(0).to_string(),
                "labels": is_restored.then(|| json!({ RESTORED: "simulation" })),
                "ownerReferences": is_adopted.then(|| json!([{ "kind": "Target" }])),
                "annotations": is_replaced.then(|| json!({ REPLACED_AT_ANNOTATION: at(0).to_string() })),
            } });
            assert_eq!(is_restored_too_late(&binding, at(age)), may_miss, "{what}");
        }
    }

    #[test]
    fn a_cleanup_for_an_earlier_hostname_may_miss_a_new_binding_for_the_current_one() {
        let binding = json!({ "metadata": { "creationTimestamp": at(0).to_string() } });
        for (has_other_cleanup, age, expected) in [(true, 59, true), (true, 60, false), (false, 0, false)] {
            assert_eq!(may_miss(&binding, has_other_cleanup, at(age)), expected, "{has_other_cleanup} {age}");
        }
    }

    #[test]
    fn a_later_deletion_does_not_shorten_the_time_for_a_repair() {
        let deletions = Deletions::default();
        deletions.note(tag(), at(0), Duration::from_mins(30));
        deletions.note(tag(), at(10), Duration::ZERO);
        assert!(deletions.may_be_lost(&tag(), at(2_999)));
        assert!(!deletions.may_be_lost(&tag(), at(3_000)));
    }
}
