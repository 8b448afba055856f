//! The restores that concern a Target. Until one is over, the Target cannot tell an unbinding from the state of the backup.
//!
//! The controller may have been stopped during the restore, so the status remembers when the Target first saw its label.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{NoticedRestore, TargetStatus};

use crate::profile::{self, CachedProfile};
use crate::render_task::InstalledRelease;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::noticed::second;
use crate::targets::base::plan::Missing;
use crate::targets::base::timers::Timers;
use crate::targets::base::view::View;
use crate::time::retry;

/// A stored time that is more than this many seconds ahead comes from a wrong clock.
const MOST_SKEW: i64 = 3_600;

/// The restores whose label is on an object: the namespace of the object, and the name of the restore.
type Found<'a> = BTreeSet<(&'a str, &'a str)>;

/// The restores in the namespaces of a Target and of its Releases.
#[derive(Debug, Default)]
pub(crate) struct Restores(Vec<NoticedRestore>);

impl Restores {
    pub(super) fn of(view: &View<'_>, status: &TargetStatus, entries: &[InstalledRelease]) -> Self {
        Self(noticed(status.restores.clone(), &found(view, entries), view.now))
    }

    /// Returns the restores that are not over.
    pub(crate) fn open(&self) -> impl Iterator<Item = &NoticedRestore> {
        self.0.iter().filter(|it| !it.over)
    }

    /// Returns whether objects in `namespace` have been restored, however long ago.
    pub(crate) fn have_reached(&self, namespace: &str) -> bool {
        self.0.iter().any(|it| it.namespace == namespace)
    }

    /// Returns the list for the next status. `is_settled`: the Target makes charts, and no removal waits.
    ///
    /// Time alone does not end a restore, because its effects may be stuck. Its [labels](super::restore_labels) must be gone.
    /// The Target must also be settled for the removal delay, so that the other actors have caught up after a start.
    pub(crate) fn next(&self, view: &View<'_>, is_settled: bool, timers: &mut Timers) -> Vec<NoticedRestore> {
        let mut all = self.0.clone();
        let mut due = Vec::new();
        for restore in all.iter_mut().filter(|it| !it.over) {
            match time_left(restore, view.options.restore_lasts, view.now) {
                // Nothing wakes the Target when another object loses its label, so it checks again later.
                Duration::ZERO if view.cache.restored().of(&restore.namespace, &restore.name).is_some() => {
                    timers.wake_after(retry::LONGEST);
                }
                Duration::ZERO => due.push(restore),
                left => timers.wake_after(left),
            }
        }
        if due.is_empty() || !is_settled {
            return all;
        }
        if has_leftover_binding(view) || lacks_binding(view) {
            // A corrected selector changes no binding, so it does not wake the Target.
            timers.wake_after(retry::LONGEST);
        } else if !timers.delays(view.clock(), Missing::EffectsOfRestore) {
            for restore in due {
                (restore.over, restore.time) = (true, time(view.now));
            }
        }
        all
    }
}

/// Returns `now` in whole seconds, as the API server stores it.
fn time(now: Timestamp) -> Option<Time> {
    Timestamp::from_second(now.as_second()).ok().map(Time)
}

/// Returns how much longer an open restore lasts at least.
pub(crate) fn time_left(restore: &NoticedRestore, lasts: Duration, now: Timestamp) -> Duration {
    let end = second(restore).saturating_add_unsigned(lasts.as_secs());
    Duration::from_secs(u64::try_from(end.saturating_sub(now.as_second())).unwrap_or_default())
}

/// Returns whether a Profile keeps a binding that it does not ask for, as when its selector matches no Target.
fn has_leftover_binding(view: &View<'_>) -> bool {
    view.cache.release_bindings.by(&IndexKey::Target(view.name().clone())).any(|binding| {
        let owner = binding.profile().and_then(|(name, _)| view.cache.profiles.get(&name));
        owner.is_some_and(|it| it.release != binding.release || !profile::selects(it, Some(view.target)))
    })
}

/// Returns whether a Profile has not created its binding yet, as when a quota refuses it.
fn lacks_binding(view: &View<'_>) -> bool {
    let bindings = view.cache.release_bindings.by(&IndexKey::Target(view.name().clone()));
    let bound: BTreeSet<_> = bindings.map(|it| &it.release).collect();
    selecting(view.cache, view.target)
        .any(|it| !bound.contains(&it.release) && view.cache.releases.get(&it.release).is_some())
}

fn selecting<'a>(cache: &'a Cache, target: &'a CachedTarget) -> impl Iterator<Item = &'a Arc<CachedProfile>> {
    let profiles = profile::over(cache, &target.meta.name.namespace);
    profiles.filter(|it| !it.meta.terminating && profile::selects(it, Some(target)))
}

/// Returns the restores in whole namespaces, because what a restore has changed may no longer lead to this Target.
fn found<'a>(view: &View<'a>, entries: &[InstalledRelease]) -> Found<'a> {
    let restored = view.cache.restored();
    if restored.is_empty() {
        return Found::new();
    }
    let mut namespaces = namespaces(view.cache, view.target);
    namespaces.extend(entries.iter().map(|it| it.release().namespace.clone()));
    namespaces.iter().flat_map(|namespace| restored.in_namespace(namespace)).collect()
}

/// Returns the namespace of `target`, and those of the Releases that are bound to it, select it, or are in its charts.
pub(crate) fn namespaces(cache: &Cache, target: &CachedTarget) -> BTreeSet<Arc<str>> {
    let name = &target.meta.name;
    let bound = cache.release_bindings.by(&IndexKey::Target(name.clone())).map(|it| it.release.clone());
    let selected = selecting(cache, target).map(|it| it.release.clone());
    let tasks = cache.render_tasks.by(&IndexKey::Owner(name.clone()));
    let installed = tasks.flat_map(|task| task.installs.iter()).map(InstalledRelease::release);
    bound.chain(selected).chain(installed).chain([name.clone()]).map(|it| it.namespace.clone()).collect()
}

/// Opens each restore that is `found`, unless the `stored` ones have it open. It replaces those of its namespace whose labels are
/// gone, so the list stays short.
fn noticed(mut stored: Vec<NoticedRestore>, found: &Found<'_>, now: Timestamp) -> Vec<NoticedRestore> {
    for ahead in stored.iter_mut().filter(|it| !it.over && second(it) > now.as_second() + MOST_SKEW) {
        ahead.time = time(now);
    }
    for &(namespace, name) in found {
        if stored.iter().any(|it| it.namespace == namespace && it.name == name && !it.over) {
            continue;
        }
        stored.retain(|it| {
            it.namespace != namespace || it.name != name && found.contains(&(namespace, &*it.name))
        });
        stored.push(NoticedRestore {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            time: time(now),
            over: false,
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

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn restores(items: Items) -> Vec<NoticedRestore> {
        let restore = |&(namespace, name, second, over): &(&str, &str, i64, bool)| NoticedRestore {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            time: time(at(second)),
            over,
        };
        items.iter().map(restore).collect()
    }

    #[test]
    fn a_restore_is_open_while_an_object_has_its_label() {
        let (a, b) = (("shop", "a"), ("shop", "b"));
        let (open, over): (Items, Items) = (&[("shop", "a", 50, false)], &[("shop", "a", 50, true)]);
        let opened: Items = &[("shop", "a", NOW, false)];
        for (stored, found, expected) in [
            (open, vec![], open),
            (over, vec![], over),
            (&[("shop", "a", 2 * NOW, false)], vec![], opened),
            (&[], vec![a], opened),
            (open, vec![a], open),
            (over, vec![a], opened),
            (over, vec![b], &[("shop", "b", NOW, false)]),
            (open, vec![a, b], &[("shop", "a", 50, false), ("shop", "b", NOW, false)]),
            (open, vec![("bank", "a")], &[("shop", "a", 50, false), ("bank", "a", NOW, false)]),
        ] {
            let found: Found<'_> = found.into_iter().collect();
            let first = noticed(restores(stored), &found, at(NOW));
            assert_eq!(first, restores(expected), "{stored:?} {found:?}");
            assert_eq!(noticed(first.clone(), &found, at(NOW + 99)), first, "{found:?} again");
        }
    }

    #[test]
    fn the_time_of_a_restore_counts_from_when_it_was_noticed() {
        let restore = &restores(&[("shop", "a", 1_000, false)])[0];
        for (now, expected) in [(990, 86_410), (87_399, 1), (87_400, 0), (NOW, 0)] {
            assert_eq!(time_left(restore, Duration::from_hours(24), at(now)).as_secs(), expected, "{now}");
        }
    }
}
