//! Writes the script that resumes the parents, and deletes the old objects.

use std::collections::BTreeSet;

use solar_core::reporting::escape::word;

use crate::Options;
use crate::application::{Application, Kind};
use crate::dropped::{needs_helm, until_dropped, until_unnamed};
use crate::family::{ancestors, going_children};
use crate::json::text;
use crate::kubectl::{Batch, address, batches, is_name, starting};
use crate::script::{self, Settings, array, call};
use crate::steps::{Move, runs_by_itself};

const PURPOSE: &str = "# Run this after you have pushed the edit in git. It resumes the parents, and deletes the old objects without their workloads.\n";

pub(crate) fn write(moved: &Move<'_>, settings: &Settings<'_>) -> String {
    let Move { all, going, staying, waiters, .. } = moved;
    let losing: Vec<_> = staying.iter().copied().filter(|it| !going_children(all, *it).is_empty()).collect();
    let (mut commits, mut waits, mut resumes) = (BTreeSet::new(), Vec::new(), Vec::new());
    for (at, parent) in staying.iter().map(|it| (*it, &all[*it])) {
        let above = ancestors(all, at);
        // A parent may resume the parents below it, so their sources need the edit, too.
        if above.iter().chain([&at]).any(|it| runs_by_itself(&all[*it])) {
            commits.extend(has_new_commit(all, at, settings.options));
            waits.extend(until_fetched(parent, settings.options));
        }
        // Argo CD also compares while it does not sync, and a sync would start the stopped children again.
        if parent.kind == Kind::Application && runs_by_itself(parent) && losing.contains(&at) {
            // The edit may be in the parent's own spec, which only arrives once its ancestors run.
            let calls = if above.is_empty() { &mut waits } else { &mut resumes };
            calls.push(until_dropped(all, at));
        }
        if parent.kind != Kind::ApplicationSet {
            let arguments = [starting(parent).to_string()].into_iter().chain(address(parent.object));
            resumes.push(call(parent.home, "restore", arguments));
        }
    }
    let mut seen = BTreeSet::new();
    waits.retain(|it| seen.insert(it.clone()));
    let programs = [
        ("kubectl", true),
        ("solar-controller", true),
        ("git", staying.iter().any(|it| all[*it].fetched.is_some())),
        ("helm", losing.iter().any(|it| needs_helm(&all[*it]))),
    ];
    let dropped = losing.iter().map(|it| until_dropped(all, *it));
    let deleted = batches(all, going.iter().copied());
    let functions = [
        ("check_edit", commits.into_iter().chain(waits).collect()),
        ("resume_all", resumes),
        ("check_dropped", dropped.chain(waiters.iter().map(|it| until_unnamed(all, it))).collect()),
        ("delete_all", deleted.iter().flat_map(|it| delete(it, settings.run)).collect()),
    ];
    let programs = array("programs", programs.iter().filter(|it| it.1).map(|it| it.0));
    script::write(PURPOSE, settings, &programs, include_str!("shell/after.sh"), &functions)
}

/// Returns the check that the checkout has left the commit that the parent `at` ran.
fn has_new_commit(all: &[Application<'_>], at: usize, options: &Options) -> Option<String> {
    let fetched = all[at].fetched.as_ref()?;
    // The edit may also be in the parent's own spec, which its ancestors deliver.
    let is_here = |it: &usize| all[*it].fetched.as_ref().is_some_and(|it| it.root == fetched.root);
    let is_needed = !going_children(all, at).is_empty()
        && !fetched.commit.is_empty()
        && ancestors(all, at).iter().all(is_here);
    let folder = options.show(&fetched.root);
    is_needed.then(|| format!("has_new_commit {} {}", word(&folder), word(&fetched.commit)))
}

/// Returns the call that waits until the source of `parent` has the commit of its checkout.
fn until_fetched(parent: &Application<'_>, options: &Options) -> Option<String> {
    let fetched = parent.fetched.as_ref()?;
    let start = [options.show(&fetched.root), fetched.field.to_owned()];
    Some(call(parent.home, "until_fetched", start.into_iter().chain(address(fetched.object))))
}

fn delete(batch: &Batch<'_>, run: &str) -> Vec<String> {
    let objects = batch.members.iter().map(|it| it.object);
    if batch.kind == Kind::ApplicationSet {
        // After an incomplete edit, a parent has created it again.
        return objects.map(|it| call(batch.home, "delete_set", [&it.namespace, &it.name])).collect();
    }
    // With `chartRef`, the HelmChart is the user's.
    let charts = objects
        .filter(|it| it.spec["chart"].is_object())
        .filter_map(|it| text(&it.status["helmChart"]).split_once('/'))
        .filter(|it| is_name(it.1))
        .map(|(namespace, name)| call(batch.home, "delete_chart", [namespace, name]));
    [call(batch.home, "delete", batch.stopping(run))].into_iter().chain(charts).collect()
}
