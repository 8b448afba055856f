//! Writes the script that stops the old tool, and lets the Releases take over.

use std::collections::BTreeSet;

use solar_build::grouped;
use solar_core::naming::hash::hash8;

use crate::application::{Application, Fate, Kind};
use crate::input::Object;
use crate::kubectl::{Batch, batches, starting};
use crate::script::{self, Settings, array, call, variable};
use crate::steps::Move;
use crate::{LABEL, drift, guards, protection, slug};

const PURPOSE: &str = "# Run this before the edit in git. It stops the old tool, and lets the Releases take over. Until they do, --undo takes it back.\n";

/// `unchanged` has the checks of [`guards::nothing_has_changed`].
pub(crate) fn write(moved: &Move<'_>, settings: &Settings<'_>, unchanged: Vec<String>) -> String {
    let Move { all, going, above, staying, .. } = moved;
    let targets: BTreeSet<_> = all.iter().filter(|it| it.fate == Fate::Moves).map(|it| &it.target).collect();
    let files = drift::guards(all, settings.options);
    let own = [
        array(
            "programs",
            ["kubectl", "solar-controller"].into_iter().chain((!files.is_empty()).then_some("git")),
        ),
        array("targets", targets),
        variable("label", LABEL),
        variable("push", settings.options.push.as_deref().unwrap_or_default()),
    ];
    let stopping = |chosen: Vec<usize>| -> Vec<_> {
        batches(all, chosen).iter().flat_map(|it| stop(moved, it, settings.run)).collect()
    };
    let stops = [
        stopping(above.iter().copied().collect()),
        staying.iter().flat_map(|it| protection::of_data(all, *it)).collect(),
        protection::of_children(moved),
        stopping(going.difference(above).copied().collect()),
    ];
    let mut seen = BTreeSet::new();
    let stops = stops.iter().flatten().filter(|it| seen.insert(*it)).cloned().collect();
    let restores = batches(all, going.union(above).copied()).iter().rev().flat_map(restore).collect();
    let functions = [
        ("check_unchanged", unchanged),
        ("check_files", files),
        ("check_flux", guards::flux_is_fit(all)),
        ("stop_all", stops),
        ("restore_all", restores),
    ];
    script::write(PURPOSE, settings, &own.concat(), include_str!("shell/before.sh"), &functions)
}

fn stop(moved: &Move<'_>, batch: &Batch<'_>, run: &str) -> Vec<String> {
    if batch.kind != Kind::ApplicationSet {
        return vec![call(batch.home, "merge", batch.stopping(run))];
    }
    let mut calls = Vec::new();
    for set in &batch.members {
        calls.push(call(batch.home, "stop_set", [&set.object.namespace, &set.object.name, &saved(set)]));
        // Only its stopped children tell a second run of `convert` about the deletion.
        let stopped = set.children.iter().filter(|it| moved.going.contains(it) || moved.above.contains(it));
        calls.extend(batches(moved.all, stopped.copied()).iter().flat_map(|it| stop(moved, it, run)));
    }
    calls
}

/// Returns the name of the file with the copy of `set`.
fn saved(set: &Application<'_>) -> String {
    let Object { namespace, name, .. } = set.object;
    format!("{}-{}.yaml", slug(name, 63), hash8(&format!("{}/{namespace}/{name}", set.home.name)))
}

fn restore(batch: &Batch<'_>) -> Vec<String> {
    let (home, alike) = (batch.home, grouped(batch.members.iter().map(|it| (starting(it).to_string(), *it))));
    let mut calls = Vec::new();
    for (patch, members) in alike {
        if batch.kind == Kind::ApplicationSet {
            calls.extend(members.iter().map(|it| {
                call(home, "restore_set", [&patch, &it.object.namespace, &it.object.name, &saved(it)])
            }));
        } else {
            let address = Batch { home, kind: batch.kind, members }.address();
            calls.push(call(home, "restore", [vec![patch], address].concat()));
        }
    }
    calls
}
