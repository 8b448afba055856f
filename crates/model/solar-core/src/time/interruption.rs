//! Work that was running when the process died.
//!
//! Work that runs alone has a note on its object meanwhile, with the number of its attempts and the start of the process.
//! A note of an earlier process means that they all ended without a result. A kill for another reason looks the same, so
//! the later attempts are spread over hours.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use solar_api::names::INTERRUPTED_ANNOTATION_PREFIX;

use crate::naming::hash::hash8;
use crate::naming::object::annotation;

/// The attempts that begin at once.
const AT_ONCE: u32 = 3;
/// All attempts.
const MOST: u32 = 8;
/// How long the process must have led before the next attempt. It doubles for each further one.
const FIRST_PAUSE: Duration = Duration::from_mins(5);

/// Returns the annotation with the note about `subject`, which tells the pieces of work on one object apart.
pub fn key(subject: &str) -> String {
    format!("{INTERRUPTED_ANNOTATION_PREFIX}{}", hash8(subject))
}

/// Returns how many attempts at `subject` have begun, and have no result.
pub fn count(meta: &ObjectMeta, subject: &str) -> u32 {
    if meta.annotations.is_none() {
        return 0;
    }
    annotation(meta, &key(subject)).and_then(|note| note.split(' ').next()?.parse().ok()).unwrap_or_default()
}

/// Returns how many attempts at `subject` ended because their process died. An attempt that `process` itself has noted
/// was only cancelled.
pub fn deaths(meta: &ObjectMeta, subject: &str, process: &str) -> u32 {
    let is_own = annotation(meta, &key(subject)).is_some_and(|note| note.ends_with(process));
    count(meta, subject).saturating_sub(is_own.into())
}

/// Returns the change of the annotations before an attempt of `process`. It removes the notes of cancelled work.
pub fn noted(meta: &ObjectMeta, subject: &str, process: &str) -> BTreeMap<String, Option<String>> {
    let notes = meta.annotations.iter().flatten();
    let cancelled =
        notes.filter(|(key, note)| key.starts_with(INTERRUPTED_ANNOTATION_PREFIX) && note.ends_with(process));
    let mut change: BTreeMap<_, _> = cancelled.map(|(key, _)| (key.clone(), None)).collect();
    change.insert(key(subject), Some(format!("{} {process}", deaths(meta, subject, process) + 1)));
    change
}

/// Why work does not begin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Halted {
    /// The cause and the remedy.
    pub message: String,
    /// When to ask again; `None` if a person has to act.
    pub retry_after: Option<Duration>,
}

/// Decides whether `subject` is tried after `count` attempts without a result, in a process that has led for `uptime`.
/// `object` has the note.
pub fn may_try(count: u32, uptime: Duration, object: &str, subject: &str) -> Result<(), Halted> {
    let Some(late) = count.checked_sub(AT_ONCE) else { return Ok(()) };
    let pause = (count < MOST).then(|| FIRST_PAUSE * (1 << late));
    let next = match pause {
        Some(pause) if uptime >= pause => return Ok(()),
        Some(pause) => {
            format!("The next one begins when the controller has run for {} minutes", pause.as_secs() / 60)
        }
        None => "No other follows".to_owned(),
    };
    let message = format!(
        "{count} attempts ended without a result, perhaps with the process. {next}: check the controller's logs and memory, \
         then change the input, or remove the annotation {} from {object}",
        key(subject)
    );
    Err(Halted { message, retry_after: pause.map(|pause| pause.saturating_sub(uptime)) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_notes_of_earlier_processes_count_and_stay() {
        for (before, after) in [
            (vec![], vec![("a", Some("1 now"))]),
            (vec![("a", "2 then"), ("b", "1 then")], vec![("a", Some("3 now"))]),
            (vec![("a", "2 now"), ("b", "1 now")], vec![("a", Some("2 now")), ("b", None)]),
        ] {
            let notes = before.iter().map(|(subject, note)| (key(subject), (*note).to_owned()));
            let meta = ObjectMeta { annotations: Some(notes.collect()), ..ObjectMeta::default() };
            let after = after.into_iter().map(|(subject, note)| (key(subject), note.map(str::to_owned)));
            assert_eq!(noted(&meta, "a", "now"), after.collect(), "{before:?}");
        }
    }

    #[test]
    fn three_attempts_begin_at_once_five_more_after_growing_pauses_and_then_none() {
        for (count, minutes, expected) in [
            (2, 0, Ok(())),
            (3, 1, Err(Some(4))),
            (3, 5, Ok(())),
            (4, 5, Err(Some(5))),
            (7, 80, Ok(())),
            (8, 9_999, Err(None)),
            (u32::MAX, 0, Err(None)),
        ] {
            let verdict = may_try(count, Duration::from_mins(minutes), "RenderTask a/b", "");
            assert_eq!(
                verdict.map_err(|it| it.retry_after.map(|it| it.as_secs() / 60)),
                expected,
                "{count} {minutes}"
            );
        }
    }
}
