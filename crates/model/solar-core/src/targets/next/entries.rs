//! The entries of the next bootstrap chart: a new one for each Release that is delivered, and a copy of the last one for each workload
//! that stays.

use std::collections::BTreeMap;

use solar_api::{BootstrapRelease, RemovalStep};

use super::departure::Departure;
use super::facts::Facts;
use super::outcome::{Bound, NextEntry};
use super::removal::Removals;
use super::{kept_kinds, later};
use crate::naming::fit::fit;
use crate::naming::object::ObjectName;
use crate::render_task::InstalledRelease;
use crate::targets::wanted::namespace_labels;

/// An entry that is copied from the last chart.
struct Carried<'a> {
    release: &'a ObjectName,
    name: &'a str,
    entry: BootstrapRelease,
}

/// The entries of the next chart.
pub(super) struct Entries<'a> {
    /// The new ones, by unique name.
    delivered: BTreeMap<String, BootstrapRelease>,
    carried: Vec<Carried<'a>>,
}

impl<'a> Entries<'a> {
    /// Collects the entries of the `bound` Releases and of the `staying` workloads. A `going` workload only has one while its removal
    /// has a step left.
    pub(super) fn of(
        facts: &Facts<'_>,
        bound: &[Bound<'a>],
        staying: &[&Departure<'a>],
        going: &[&Departure<'a>],
        removals: &Removals,
    ) -> Self {
        let (mut delivered, mut carried) = (BTreeMap::new(), Vec::new());
        for it in bound {
            if let Some((name, entry)) = new_entry(facts, it, removals) {
                delivered.insert(name.to_owned(), entry);
            } else if let Some(last) = it.last {
                carried.push(Carried {
                    release: it.release,
                    name: &last.name,
                    entry: held_entry(facts, it, last),
                });
            }
        }
        for it in staying {
            let mut entry = it.entry.held(facts.target.userdata);
            if it.may_be_from_restore && !it.entry.is_found() {
                entry.found = Some(facts.fleet.new_mark(it.release));
            }
            kept_kinds::remember(facts, it.release, &mut entry);
            carried.push(Carried { release: it.release, name: &it.entry.name, entry });
        }
        for it in going {
            if let Some(entry) = removals.entry_of(it) {
                carried.push(Carried { release: it.release, name: &it.entry.name, entry: entry.clone() });
            }
        }
        Self { delivered, carried }
    }

    pub(super) fn delivers_any(&self) -> bool {
        !self.delivered.is_empty()
    }

    /// Returns a Release whose entry comes from a chart of an earlier template, and cannot be copied because its identity is unknown.
    pub(super) fn incomplete(&self) -> Option<&'a ObjectName> {
        self.carried.iter().find(|it| it.entry.identity.is_none()).map(|it| it.release)
    }

    /// Returns all entries by unique name, and the names of the copied ones. An unbound one makes room for a Release that has taken
    /// its name.
    pub(super) fn finish(mut self) -> (BTreeMap<String, BootstrapRelease>, Vec<String>) {
        let mut held: Vec<_> =
            self.carried.iter_mut().map(|it| &mut it.entry).filter(|it| it.removal.is_none()).collect();
        namespace_labels::combine(&mut self.delivered.values_mut().collect::<Vec<_>>(), &mut held);
        let (mut entries, mut names) = (self.delivered, Vec::new());
        for Carried { name, entry, .. } in self.carried {
            let mut name = name.to_owned();
            while entries.contains_key(&name) {
                name = fit(&format!("{name}-unbound"), 63);
            }
            names.push(name.clone());
            entries.insert(name, entry);
        }
        (entries, names)
    }
}

/// Returns the unique name and the entry of `bound`, if it is delivered.
fn new_entry<'a>(
    facts: &Facts<'_>,
    bound: &Bound<'a>,
    removals: &Removals,
) -> Option<(&'a str, BootstrapRelease)> {
    let (NextEntry::Deliver(digest), Some(accepted)) = (&bound.outcome, bound.accepted()) else {
        return None;
    };
    let is_affected = |last: &InstalledRelease| *last.digest != **digest || bound.is_undone(facts);
    let mut entry = BootstrapRelease {
        digest: digest.clone(),
        target_values: accepted.values.cloned(),
        former_dependents: removals.former_dependents(accepted.unique_name),
        taken_over: later::stays_taken_over(bound, digest),
        found: later::next_mark(facts, bound),
        ..facts.fleet.new_entry(bound.release, bound.last, &is_affected)?
    };
    entry.keep_is_pending = kept_kinds::is_pending(facts, bound.last, &entry);
    Some((accepted.unique_name, entry))
}

/// Returns the copy of the `last` entry for a bound Release that is not delivered.
fn held_entry(facts: &Facts<'_>, bound: &Bound<'_>, last: &InstalledRelease) -> BootstrapRelease {
    let (mut entry, live) = (last.held(facts.target.userdata), facts.fleet.release(bound.release));
    // A new limit protects a held workload, too.
    if let Some(limit) = live.and_then(|it| it.max_uninstalls).filter(|_| last.release() == *bound.release) {
        entry.max_uninstalls = Some(limit.to_owned());
    }
    entry.has_selector |= entry.max_uninstalls.is_none() && live.is_some_and(|it| it.has_selector);
    // If it is unbound before it has taken the workload over, nothing leads from the entry to its kinds.
    if last.release() != *bound.release {
        kept_kinds::remember(facts, bound.release, &mut entry);
    }
    // It is bound again, so a later unbinding has to wait for the dependents anew.
    entry.removal.take_if(|removal| removal.step == RemovalStep::Dependents);
    entry
}
