//! Tables for the rules. A row is a [scene](scene) in a few words, and what the next chart does then.
//!
//! | in a result | meaning |
//! | --- | --- |
//! | `new:db` | the workload gets a new entry |
//! | `last:db` | its last entry is copied. `+found`, `+taken`, `+pending` and a step of its removal, such as `+HandOver@3`, may follow |
//! | `gone:db` | it is dropped with a record |
//! | `db:Delay` | an item of `status.held`, with its cause |
//! | `wait:Charts` | the whole Target waits |

mod bound;
mod chart;
mod fleet;
mod later;
mod leaving;
mod restores;
mod scene;

use std::fmt::Write as _;

use self::scene::{NOW, Scene};
use super::next_chart::NextChart;
use crate::targets::base::timers::Timers;

fn decisions(next: &NextChart, _: &Timers) -> String {
    let mut words = Vec::new();
    for (name, entry) in &next.entries {
        let mut word = format!("{}:{name}", if next.carried.contains(name) { "last" } else { "new" });
        if crate::render_task::InstalledRelease::of(name, entry).is_found() {
            word += "+found";
        }
        if entry.taken_over {
            word += "+taken";
        }
        if entry.keep_is_pending {
            word += "+pending";
        }
        if let Some(removal) = entry.removal {
            write!(word, "+{:?}@{}", removal.step, removal.after_version).unwrap();
        }
        words.push(word);
    }
    let new_records =
        next.removed.iter().filter(|it| it.time.as_ref().is_none_or(|time| time.0.as_second() == NOW));
    words.extend(new_records.map(|it| format!("gone:{}", it.name)));
    words.extend(next.holds.iter().map(|it| format!("{}:{:?}", it.release.name, it.cause)));
    words.extend(next.wait.iter().map(|it| format!("wait:{it:?}").split('(').next().unwrap().to_owned()));
    words.join(" ")
}

/// Checks that `show` says what each row expects.
#[track_caller]
fn check_with(show: impl Fn(&NextChart, &Timers) -> String, rows: &[(&str, &str)]) {
    let mut wrong = String::new();
    for (words, expected) in rows {
        let (next, timers) = Scene::read(words).decide();
        let found = show(&next, &timers);
        if found != *expected {
            write!(wrong, "\n{words}\n    gives {found:?}\n  and not {expected:?}").unwrap();
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[track_caller]
fn check(rows: &[(&str, &str)]) {
    check_with(decisions, rows);
}
