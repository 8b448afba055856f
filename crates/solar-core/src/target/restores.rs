//! The restores that concern a Target. Until one is over, the Target cannot tell an unbinding from the state of the backup.
//!
//! The label of a restored object stays for good, and the controller may have been stopped during the restore. So the status
//! remembers when the Target first saw it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::NoticedRestore;

use super::installation::Record;
use super::plan::Missing;
use super::view::{Timers, View};
use crate::table::IndexKey;
use crate::{profile, retry};

/// A restore lasts for at least this many seconds.
const LASTS: i64 = 24 * 60 * 60;

/// When the last object of each restore was written, by the namespace of the objects and the name of the restore.
type Found<'a> = BTreeMap<(&'a str, &'a str), i64>;

/// The restores in the namespaces of a Target and of its Releases.
pub(super) struct Restores(Vec<NoticedRestore>);

impl Restores {
    pub(super) fn of(view: &View<'_>, record: &Record) -> Self {
        let status = view.target.status.get();
        let new_since = status.chart_url.is_none().then_some(view.target.created);
        Self(noticed(status.restores, &found(view, record), new_since, view.now.as_second()))
    }

    /// Returns the namespaces in which a restore is not over.
    pub(super) fn open(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|it| !it.over).map(|it| &*it.namespace)
    }

    /// Returns whether objects in `namespace` have been restored, however long ago.
    pub(super) fn have_reached(&self, namespace: &str) -> bool {
        self.0.iter().any(|it| it.namespace == namespace)
    }

    /// Returns the list for the next status. `is_settled`: the Target makes charts, and no removal waits.
    ///
    /// Time alone does not end a restore, because its effects may be stuck. The Target must also be settled for the removal
    /// delay, so that the other actors have caught up after a start.
    pub(super) fn next(&self, view: &View<'_>, is_settled: bool, timers: &mut Timers) -> Vec<NoticedRestore> {
        let (mut all, now) = (self.0.clone(), view.now.as_second());
        let mut due = Vec::new();
        for restore in all.iter_mut().filter(|it| !it.over) {
            match seconds_left(restore, now) {
                0 => due.push(restore),
                left => timers.wake_after(Duration::from_secs(left)),
            }
        }
        if due.is_empty() || !is_settled {
            return all;
        }
        if has_leftover_binding(view) {
            // A corrected selector changes no binding, so it does not wake the Target.
            timers.wake_after(retry::LONGEST);
        } else if !timers.delays(view, Missing::EffectsOfRestore) {
            for restore in due {
                (restore.over, restore.time) = (true, time(now));
            }
        }
        all
    }
}

fn time(second: i64) -> Option<Time> {
    Timestamp::from_second(second).ok().map(Time)
}

fn second(restore: &NoticedRestore) -> i64 {
    restore.time.as_ref().map_or(0, |time| time.0.as_second())
}

fn seconds_left(restore: &NoticedRestore, now: i64) -> u64 {
    u64::try_from(second(restore).saturating_add(LASTS).saturating_sub(now)).unwrap_or_default()
}

/// Returns whether a Profile keeps a binding that it does not ask for, as when its selector matches no Target.
fn has_leftover_binding(view: &View<'_>) -> bool {
    view.cache.release_bindings.by(&IndexKey::Target(view.name().clone())).any(|binding| {
        let owner = binding.profile().and_then(|(name, _)| view.cache.profiles.get(&name));
        owner.is_some_and(|it| it.release != binding.release || !profile::selects(it, Some(view.target)))
    })
}

/// Returns the restores in whole namespaces, because what a restore has changed may no longer lead to this Target.
fn found<'a>(view: &View<'a>, record: &Record) -> Found<'a> {
    let restored = view.cache.restored();
    if restored.is_empty() {
        return Found::new();
    }
    let bindings = view.cache.release_bindings.by(&IndexKey::Target(view.name().clone()));
    let namespaces: BTreeSet<Arc<str>> = bindings
        .map(|it| it.release.namespace.clone())
        .chain(record.entries().iter().map(|it| it.release().namespace.clone()))
        .chain([view.name().namespace.clone()])
        .collect();
    namespaces.iter().flat_map(|namespace| restored.in_namespace(namespace)).collect()
}

/// Adds the restores that are new to the `stored` ones, and opens those again that have written again. They replace those of
/// their namespace whose labels are gone, so the list stays short. `new_since`: when the Target was created, if it has no chart.
fn noticed(
    mut stored: Vec<NoticedRestore>,
    found: &Found<'_>,
    new_since: Option<i64>,
    now: i64,
) -> Vec<NoticedRestore> {
    for (&(namespace, name), &written) in found {
        let known = stored.iter().find(|it| it.namespace == namespace && it.name == name);
        if known.is_some_and(|it| !it.over || written <= second(it)) {
            continue;
        }
        stored.retain(|it| {
            it.namespace != namespace || it.name != name && found.contains_key(&(namespace, &*it.name))
        });
        stored.push(NoticedRestore {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            // The clock of the API server may be ahead.
            time: time(now.max(written)),
            over: new_since.is_some_and(|since| since > written.saturating_add(LASTS)),
        });
    }
    stored
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 900_000;

    /// The namespace, the name and the time of each restore, and whether it is over.
    type Items = &'static [(&'static str, &'static str, i64, bool)];

    fn restores(items: Items) -> Vec<NoticedRestore> {
        let restore = |&(namespace, name, second, over): &(&str, &str, i64, bool)| NoticedRestore {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            time: time(second),
            over,
        };
        items.iter().map(restore).collect()
    }

    #[test]
    fn a_restore_opens_if_its_name_or_one_of_its_objects_is_new() {
        let (a, b) = (("shop", "a"), ("shop", "b"));
        let (open, over): (Items, Items) = (&[("shop", "a", 50, false)], &[("shop", "a", 50, true)]);
        let opened: Items = &[("shop", "a", NOW, false)];
        for (stored, found, new_since, expected) in [
            (open, vec![], None, open),
            (&[], vec![(a, 10)], None, opened),
            (&[], vec![(a, NOW + 5)], None, &[("shop", "a", NOW + 5, false)]),
            (&[], vec![(a, 10)], Some(10 + LASTS), opened),
            (&[], vec![(a, 10)], Some(11 + LASTS), &[("shop", "a", NOW, true)]),
            (open, vec![(a, 51)], None, open),
            (over, vec![(a, 50)], None, over),
            (over, vec![(a, 51)], None, opened),
            (over, vec![(b, 10)], None, &[("shop", "b", NOW, false)]),
            (over, vec![(a, 10), (b, 10)], None, &[("shop", "a", 50, true), ("shop", "b", NOW, false)]),
            (open, vec![(("bank", "a"), 10)], None, &[("shop", "a", 50, false), ("bank", "a", NOW, false)]),
        ] {
            let found: Found<'_> = found.into_iter().collect();
            let first = noticed(restores(stored), &found, new_since, NOW);
            assert_eq!(first, restores(expected), "{stored:?} {found:?} {new_since:?}");
            assert_eq!(noticed(first.clone(), &found, None, NOW + 99), first, "{found:?} again");
        }
    }

    #[test]
    fn a_restore_lasts_a_day() {
        let restore = &restores(&[("shop", "a", 1_000, false)])[0];
        for (now, expected) in [(990, 86_410), (87_399, 1), (87_400, 0), (NOW, 0)] {
            assert_eq!(seconds_left(restore, now), expected, "{now}");
        }
    }
}
