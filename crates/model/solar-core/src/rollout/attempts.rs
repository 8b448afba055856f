//! A result of a check belongs to one attempt to roll out its revision. The end of a withdrawal begins the next one.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{Attempt, CheckRecord, CheckResult, RolloutStatus, Withdrawal};

use super::begin::{was_stable, withdrawal};

/// The most revisions whose attempts are remembered. Far fewer are stored, and results are deleted with their revision.
const MAX_ATTEMPTS: usize = 32;

/// Returns the current attempt of `revision`, unless that is its first.
fn find<'a>(state: Option<&'a RolloutStatus>, revision: &str) -> Option<&'a Attempt> {
    state?.attempts.iter().find(|it| it.revision == revision)
}

/// Returns the number of the current attempt of `revision`. A Release without a rollout only has first attempts.
pub fn number(state: Option<&RolloutStatus>, revision: &str) -> i32 {
    find(state, revision).map_or(1, |it| it.number)
}

/// Begins an attempt for each revision that was withdrawn `before`, and no longer is.
pub(super) fn begin(state: &mut RolloutStatus, before: &[Withdrawal], now: Timestamp) {
    for ended in before.iter().rev() {
        let revision = &ended.revision;
        if withdrawal(state, revision).is_some() {
            continue;
        }
        let kept_passes = find(Some(state), revision).is_some_and(|it| it.keeps_passes);
        let attempt = Attempt {
            revision: revision.clone(),
            number: number(Some(state), revision).saturating_add(1),
            start_time: Some(Time(now)),
            keeps_passes: kept_passes || ended.was_stable || was_stable(state, revision),
        };
        state.attempts.retain(|it| it.revision != *revision);
        state.attempts.insert(0, attempt);
    }
    state.attempts.truncate(MAX_ATTEMPTS);
}

/// Returns whether `record` is from an earlier attempt of its revision.
///
/// A later attempt is no earlier one. Otherwise a team could escape the failure of a grant's check by editing the state of its rollout.
pub fn is_earlier(state: Option<&RolloutStatus>, record: &CheckRecord) -> bool {
    let second = |time: &Option<Time>| time.as_ref().map(|it| it.0.as_second());
    find(state, &record.check.revision).is_some_and(|current| match record.attempt {
        Some(number) => number < current.number,
        // Earlier releases name no attempt.
        None => second(&record.time) <= second(&current.start_time),
    })
}

/// Returns the result that counts among the `results` of one check, which begin with the oldest.
pub fn decisive<'a>(
    state: Option<&RolloutStatus>,
    results: impl IntoIterator<Item = &'a CheckRecord>,
) -> Option<&'a CheckRecord> {
    let is_pass = |it: &&CheckRecord| it.result == CheckResult::Passed;
    results.into_iter().fold(None, |before: Option<&CheckRecord>, record| {
        if !is_earlier(state, record) {
            Some(record)
        } else if is_pass(&record) {
            let is_kept = find(state, &record.check.revision).is_some_and(|it| it.keeps_passes);
            before.or(is_kept.then_some(record))
        } else {
            // Any failure takes back the pass before it, so that no edit of the attempts can revive that.
            before.filter(|it| !is_pass(it))
        }
    })
}

#[cfg(test)]
mod tests {
    use solar_api::CheckReference;

    use super::*;
    use crate::rollout::{Action, Request};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// Returns the state after `requests`, each `ACTION:REVISION[:TO]`, in second 10. `new` is open, `b` is stable, and `a` was before.
    fn after(requests: &str) -> RolloutStatus {
        let (revision, stable, previous) = ("new".to_owned(), "b".to_owned(), Some("a".to_owned()));
        let mut state = RolloutStatus { revision, stable, previous, ..RolloutStatus::default() };
        for (id, request) in requests.split_whitespace().enumerate() {
            let mut parts = request.split(':').map(str::to_owned);
            let action: Action = serde_json::from_value(parts.next().into()).unwrap();
            let (id, revision, to) = (id.to_string(), parts.next().unwrap(), parts.next());
            let request = Request { id, revision, action, to, versions: Vec::new() };
            // The controller sees each request again and again.
            request.apply(&mut state, at(10));
            request.apply(&mut state, at(11));
        }
        state
    }

    #[test]
    fn only_the_end_of_a_withdrawal_begins_an_attempt() {
        for (requests, expected) in [
            ("Undo:new", ""),
            ("Resume:new", ""),
            ("Undo:new Resume:other", ""),
            ("Undo:new Resume:new", "new 2 false"),
            ("Undo:new Resume:new Resume:new", "new 2 false"),
            ("Undo:new Resume:new Undo:new Resume:new", "new 3 false"),
            ("Undo:a Resume:a", "a 2 true"),
            ("UndoNow:b:a Resume:b", "b 2 true"),
            ("UndoNow:b:a Resume:b Undo:b Resume:b", "b 3 true"),
            ("UndoNow:new:a Resume:new Resume:b", "b 2 true, new 2 false"),
        ] {
            let attempts = after(requests).attempts.into_iter();
            let found: Vec<_> =
                attempts.map(|it| format!("{} {} {}", it.revision, it.number, it.keeps_passes)).collect();
            assert_eq!(found.join(", "), expected, "{requests}");
        }
    }

    #[test]
    fn a_result_counts_in_its_attempt_and_a_stable_revision_keeps_its_passes() {
        let (again, stable_again) = ("Undo:new Resume:new", "UndoNow:b:a Resume:b");
        // A result is `P` or `F`, with `#ATTEMPT`, or with `@SECOND` if it names none.
        for (requests, revision, results, expected) in [
            ("", "new", "F#1 P#1", "P#1"),
            ("", "new", "P@1", "P@1"),
            ("", "new", "P#1 F#2", "F#2"),
            (again, "new", "F#1", ""),
            (again, "new", "P#1", ""),
            (again, "new", "F#1 P#2", "P#2"),
            (again, "new", "F#2 P#1", "F#2"),
            (again, "new", "P#2 F#1", ""),
            (again, "new", "P@9 P@10", ""),
            (again, "new", "F@9 P@11", "P@11"),
            (again, "other", "P#1", "P#1"),
            (stable_again, "b", "P#1", "P#1"),
            (stable_again, "b", "P@9", "P@9"),
            (stable_again, "b", "P#1 F#1", ""),
            (stable_again, "b", "F#1 P#1", "P#1"),
            (stable_again, "b", "F#2 P#1", "F#2"),
            (stable_again, "b", "P#1 F#2", "F#2"),
        ] {
            let record = |word: &str| CheckRecord {
                check: CheckReference { revision: revision.to_owned(), ..CheckReference::default() },
                result: if word.starts_with('P') { CheckResult::Passed } else { CheckResult::Failed },
                attempt: word.split_once('#').map(|it| it.1.parse().unwrap()),
                time: Some(Time(at(word.split_once('@').map_or(99, |it| it.1.parse().unwrap())))),
                author: word.to_owned(),
                ..CheckRecord::default()
            };
            let records: Vec<_> = results.split(' ').map(record).collect();
            let found = decisive(Some(&after(requests)), &records).map_or("", |it| &it.author);
            assert_eq!(found, expected, "{requests}: {results}");
        }
    }
}
