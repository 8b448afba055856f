//! Adds a run to the record.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use crate::record::{Change, Key, MAX_RUNS, Progress, Record, Run};

/// The most bytes of a record. A ConfigMap holds 1 MiB.
const MAX_SIZE: usize = 900 << 10;

/// Returns the hash of a manifest for the record. More people may read that than a Secret, and a hash lets them guess a password.
pub(super) fn public(key: &Key, hash: String) -> String {
    if key.is_core("Secret") { String::new() } else { hash }
}

/// Returns the last change of an object, and its run.
pub(super) fn last_change<'a>(record: &'a Record, key: &Key) -> Option<(&'a Run, &'a Change)> {
    record.runs.iter().rev().find_map(|run| Some((run, run.changes.iter().find(|it| it.key == *key)?)))
}

/// Makes `run` the last one, and returns its number. `files` has the [`public`] hash of each manifest.
///
/// An object that a stopped run or a run by hand has written is unchanged by now. The new run takes that change over, because nobody
/// would follow it otherwise. The same goes for the last `replaced` runs, whose commits were amended, squashed or repeated.
/// So trying again cannot turn a failure into a success.
pub(super) fn add(record: &mut Record, mut run: Run, files: &BTreeMap<&Key, String>, replaced: usize) -> u64 {
    let own = std::mem::take(&mut run.changes);
    run.number = record.runs.last().map_or(1, |it| it.number + 1);
    let is_repeated = |it: &mut Run| {
        (&it.commit, it.is_dirty, &it.files, it.prunes) == (&run.commit, run.is_dirty, &run.files, run.prunes)
    };
    let earlier = if let Some(first) = record.runs.pop_if(is_repeated) {
        run = Run { progress: run.progress, ..first };
        std::mem::take(&mut run.changes)
    } else {
        let is_by_hand =
            |it: &Run| record.guard.is_some() && run.prunes && !it.prunes || it.is_dirty && !run.is_dirty;
        let lasting = &record.runs[..record.runs.len() - replaced];
        let settled = lasting.iter().rposition(|it| it.progress == Progress::Finished && !is_by_hand(it));
        let open = record.runs[settled.map_or(0, |at| at + 1)..].iter().flat_map(|it| &it.changes);
        let is_wanted =
            |it: &Change| it.after.as_ref() == files.get(&it.key) && (run.prunes || it.after.is_some());
        let open = joined(open.cloned()).into_iter();
        open.filter(|it| is_wanted(it) || own.iter().any(|own| own.key == it.key)).collect()
    };
    run.changes = joined(earlier.into_iter().chain(own));
    let number = run.number;
    record.runs.push(run);
    number
}

/// Returns one change for each object.
fn joined(changes: impl Iterator<Item = Change>) -> Vec<Change> {
    let mut all = BTreeMap::new();
    for change in changes {
        match all.entry(change.key.clone()) {
            Entry::Vacant(place) => drop(place.insert(change)),
            Entry::Occupied(mut first) => {
                // The later change may take the first one back, which is no revert of the joined one.
                if first.get().after != change.after {
                    first.get_mut().effect.earlier = Default::default();
                }
                first.get_mut().after = change.after;
                first.get_mut().effect.extend(change.effect);
            }
        }
    }
    all.into_values().collect()
}

/// Drops the oldest runs until the record is within its limits.
pub(super) fn trim(record: &mut Record) -> Result<(), String> {
    while record.runs.len() > MAX_RUNS || serde_json::to_vec(record).is_ok_and(|it| it.len() > MAX_SIZE) {
        if let [only] = &record.runs[..] {
            return Err(format!(
                "the record of {} changed objects exceeds {} KiB: split the commit, or split the files into sets with --name",
                only.changes.len(),
                MAX_SIZE >> 10
            ));
        }
        record.runs.remove(0);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The words are the commit, properties, and changes such as `a=1`.
    fn run(words: &str) -> Run {
        let change = |(name, after): (&str, &str)| Change {
            key: format!("Release/fleet/{name}").try_into().unwrap(),
            before: None,
            after: (!after.is_empty()).then(|| after.to_owned()),
            effect: Default::default(),
        };
        Run {
            number: 1,
            commit: words.split(' ').next().map(Into::into),
            is_dirty: words.contains("dirty"),
            prunes: !words.contains("hand"),
            progress: if words.contains("killed") { Progress::Begun } else { Progress::Finished },
            changes: words.split(' ').filter_map(|it| it.split_once('=')).map(change).collect(),
            ..Run::default()
        }
    }

    #[test]
    fn a_run_takes_over_the_changes_that_were_stored_for_it_in_advance() {
        let files = run("a=1 b=1").changes;
        let files = files.iter().map(|it| (&it.key, it.after.clone().unwrap())).collect();
        for (earlier, new, number, expected) in [
            ("X a=1", "Y b=1", 2, "b=1"),
            ("X a=1 c=", "X", 1, "a=1 c="),
            ("X killed a=1 b=1", "X b=1", 1, "a=1 b=1"),
            ("X killed a=1 b=2 c=", "Y", 2, "a=1 c="),
            ("X killed c=", "X hand", 2, ""),
            ("X killed a=1,Y hand", "Z", 2, "a=1"),
            ("X killed a=1,Y", "Z", 2, ""),
            ("X hand a=1", "Y", 2, "a=1"),
            ("X hand a=1", "Y hand", 2, ""),
            ("X hand dirty a=1", "Y hand", 2, "a=1"),
            ("X replaced a=1 c=", "Y", 2, "a=1 c="),
            ("X replaced a=1,Y replaced b=2", "Z b=1", 2, "a=1 b=1"),
            ("X a=1,Y replaced b=1", "Z", 2, "b=1"),
            ("X killed a=1,Y replaced", "Z", 2, "a=1"),
        ] {
            let runs = earlier.split(',').map(run).collect();
            let mut record = Record { runs, guard: Some(Default::default()), ..Record::default() };
            let replaced = earlier.matches("replaced").count();
            let found = (add(&mut record, run(new), &files, replaced), record.runs.pop().unwrap().changes);
            assert_eq!(found, (number, run(expected).changes), "{earlier} then {new}");
        }
    }

    #[test]
    fn the_oldest_runs_make_room_but_never_the_last() {
        for (count, kibibytes, kept) in [(51, 0, Some(50)), (3, 400, Some(2)), (2, 900, None)] {
            let runs = (1..=count).map(|number| Run {
                number,
                files: "a".repeat(kibibytes << 10),
                ..Run::default()
            });
            let mut record = Record { runs: runs.collect(), ..Record::default() };
            assert_eq!(trim(&mut record).ok().map(|()| record.runs.len()), kept);
            assert_eq!(record.runs.pop().unwrap().number, count);
        }
    }
}
