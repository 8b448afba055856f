//! Translates `dependsOn`, and finds what would wait for a deleted application.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::application::{Application, Fate, Kind};
use crate::family::{ancestors, reach};
use crate::json::{items, put};
use crate::waiting::waits;

/// The most entries of `spec.dependsOn`.
const MAX_DEPENDENCIES: usize = 64;

/// The lists in a spec that name what it waits for.
const FIELDS: [&str; 2] = ["dependsOn", "healthChecks"];

/// Returns the indexes of the applications that each application names, for each of [`FIELDS`].
fn named(all: &[Application<'_>]) -> [Vec<Vec<usize>>; 2] {
    let index: BTreeMap<_, _> =
        all.iter().enumerate().map(|(at, it)| ((&it.home.name, it.object.key()), at)).collect();
    let of = |it: &Application<'_>, field: &str| {
        let keys =
            items(&it.object.spec[field]).iter().map(|other| it.object.referred(other, &it.object.kind));
        keys.filter_map(|key| index.get(&(&it.home.name, key)).copied()).collect()
    };
    FIELDS.map(|field| all.iter().map(|it| of(it, field)).collect())
}

/// An application that stays, and that waits for `going` ones in a `field` of its spec.
pub(crate) struct Waiter {
    pub at: usize,
    pub field: &'static str,
    pub going: Vec<usize>,
}

fn waiters(all: &[Application<'_>], named: [Vec<Vec<usize>>; 2]) -> Vec<Waiter> {
    let mut found = Vec::new();
    for (field, named) in FIELDS.into_iter().zip(named) {
        for (at, mut going) in named.into_iter().enumerate() {
            going.retain(|it| all[*it].fate.goes());
            if !all[at].fate.goes() && !going.is_empty() {
                found.push(Waiter { at, field, going });
            }
        }
    }
    found
}

/// Gives each Release the dependencies of its application, and of that application's ancestors. Returns all waiters.
pub(crate) fn translate(all: &mut [Application<'_>]) -> Vec<Waiter> {
    let [named, checked] = named(all);
    for at in 0..all.len() {
        let above = ancestors(all, at);
        // A Kustomization without a Release stands for what it has waited for.
        let awaited = reach(at, |it| {
            let mut next = Vec::new();
            if it == at {
                next.extend(above.iter().flat_map(|it| &named[*it]));
            }
            if it == at || all[it].fate != Fate::Moves {
                next.extend(&named[it]);
            }
            if it != at && all[it].kind == Kind::Kustomization && waits(&all[it].object.spec) {
                next.extend(&all[it].children);
            }
            next
        });
        let with = |fate: Fate| -> BTreeSet<_> {
            awaited.iter().filter(|it| all[**it].fate == fate).map(|it| all[*it].name.clone()).collect()
        };
        let (names, lost) = (with(Fate::Moves), with(Fate::SetAside));
        for name in lost.iter().chain(names.iter().skip(MAX_DEPENDENCIES)) {
            all[at].note(format!("It no longer waits for {name}"));
        }
        let entries: Vec<_> = names.iter().take(MAX_DEPENDENCIES).map(|it| json!({ "name": it })).collect();
        put(&mut all[at].spec, "dependsOn", entries);
    }
    waiters(all, [named, checked])
}
