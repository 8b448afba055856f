//! Prints the commands that hand the applications over.
//!
//! No parent may prune an application, and an old object is only deleted once no parent would create it again.
//! So a late, incomplete or excessive edit in git uninstalls no application on the given clusters, and loses no data.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use solar_core::reporting::escape::word;

use crate::application::{Application, Fate, Kind};
use crate::checkout::relative;
use crate::dropped::{until_dropped, until_unnamed};
use crate::family::{ancestors, going_children, reach};
use crate::json::{is_set, text};
use crate::kubectl::{Batch, arguments, batches, patch, until};
use crate::order::Waiter;
use crate::output::{File, one_line};
use crate::progress::STOPPED;
use crate::{LABEL, Options, argo, guards, order, protection, slug};

fn command(line: &str) -> String {
    format!("  $ {}", one_line(line))
}

fn advice(line: &str) -> String {
    format!("  - {}", one_line(line))
}

/// Returns the steps, or what they need first, or an empty text if nothing moves. `releases` are the new names.
pub(crate) fn write(
    all: &[Application<'_>],
    releases: &[String],
    files: &[File],
    options: &Options,
) -> String {
    let going: BTreeSet<_> = (0..all.len()).filter(|it| all[*it].fate.goes()).collect();
    if going.is_empty() {
        return String::new();
    }
    let missing: Vec<_> = guards::missing(all, options).iter().map(|it| advice(it) + "\n").collect();
    if !missing.is_empty() {
        return "There are no steps yet, so do not apply the Releases. Settle this, and run `convert` again:\n"
            .to_owned() + &missing.concat();
    }
    let above: BTreeSet<_> = going.iter().flat_map(|it| ancestors(all, *it)).collect();
    let mut staying: Vec<_> = above.difference(&going).copied().collect();
    staying.sort_by_key(|it| ancestors(all, *it).len());
    let namespace = word(&options.namespace);
    // With a shared set, `apply --prune` of one output would delete the Releases of another.
    let output = relative(&options.directory, &options.output);
    let folder = format!("-R -f {} -n {namespace} --name {}", word(&output), slug(&output, 40));
    let push = word(options.push.as_deref().unwrap_or("oci://REGISTRY/PATH"));
    let targets: BTreeSet<_> = all.iter().filter(|it| it.fate == Fate::Moves).map(|it| &it.target).collect();
    let labels = targets.iter().map(|it| {
        command(&format!("kubectl label targets.solar.opendefense.cloud {it} -n {namespace} {LABEL}={it}"))
    });
    let stopping = |chosen: Vec<usize>| -> Vec<String> {
        batches(all, chosen).iter().map(|it| stop(all, it, &above)).collect()
    };
    let deleted = batches(all, going.iter().copied().filter(|it| all[*it].kind != Kind::ApplicationSet));
    let waiters = order::waiters(all);
    let steps = [
        (
            "Check that no Release has one of the new names. If one is listed, run `convert` again, also with the clusters that run it",
            guards::names_are_free(releases, options).iter().map(|it| command(it)).collect(),
        ),
        (
            "Check that no Registry or RegistryBinding has one of the new names or hosts. Remove each listed one from the file, let the remaining bindings name your own Registries, and delete the file if it is empty then",
            guards::registries_are_free(files, options).iter().map(|it| command(it)).collect(),
        ),
        ("Label the Targets, which `connect` has created", labels.collect()),
        (
            "Check that the Releases build, and read the warnings. Let no pipeline apply them yet",
            vec![command(&format!("solar-controller apply {folder} --push {push} --dry-run"))],
        ),
        (
            "Check that no application or parent has changed since it was read. If a command fails, pull git, and run `convert` again",
            guards::nothing_has_changed(all, going.union(&above).copied())
                .iter()
                .map(|it| command(it))
                .collect(),
        ),
        (
            "Stop the parents, and keep them from ever pruning these applications and objects with data",
            [
                stopping(above.iter().copied().collect()),
                staying.iter().flat_map(|it| protection::of_data(all, *it)).map(|it| command(&it)).collect(),
                protection::of_children(all, &above).iter().map(|it| command(it)).collect(),
            ]
            .concat(),
        ),
        (
            "Stop the applications. Their workloads keep running",
            stopping(going.difference(&above).copied().collect()),
        ),
        (
            "Let the Releases take over",
            vec![command(&format!("solar-controller apply {folder} --push {push} --wait"))],
        ),
        (
            "Edit git for the named clusters only, and push. Any other cluster uninstalls what it loses. Keep all other objects, and each folder that a parent, a Release or an overlay names, if need be with a .gitkeep",
            edits(all, &staying, &waiters),
        ),
        (
            "Resume the parents, after that push",
            staying.iter().flat_map(|it| resume(all, *it, &above, options)).collect(),
        ),
        (
            "Delete the old objects, which deletes nothing else. If a command fails, correct the edit or the object that it names, and repeat it",
            deleted.iter().map(|it| delete(all, it, &waiters)).collect(),
        ),
    ];
    let mut text = "Take these steps in order, and stop if a command fails.\n".to_owned();
    for (number, (title, lines)) in steps.iter().filter(|it| !it.1.is_empty()).enumerate() {
        text.extend([format!("\n{}. {title}:\n", number + 1), lines.join("\n"), "\n".to_owned()]);
    }
    text
}

fn stop(all: &[Application<'_>], batch: &Batch, above: &BTreeSet<usize>) -> String {
    if batch.kind != Kind::ApplicationSet {
        return command(&batch.stop());
    }
    // Nothing suspends an ApplicationSet. The same command stops its children, so that a second run notices the deletion.
    let arguments = &batch.arguments;
    let mut parts = vec![
        format!(
            "(echo --- && kubectl get {arguments} --ignore-not-found -o yaml) >> {}.saved",
            slug(arguments, 63)
        ),
        batch.delete(),
    ];
    let children = batch.members.iter().flat_map(|it| &all[*it].children).copied();
    let stopped = children.filter(|it| all[*it].fate.goes() || above.contains(it));
    parts.extend(batches(all, stopped).iter().map(Batch::stop));
    command(&parts.join(" && "))
}

/// Returns the edits in git that must come before the `staying` parents are resumed.
fn edits(all: &[Application<'_>], staying: &[usize], waiters: &[Waiter]) -> Vec<String> {
    let gone = |among: &mut dyn Iterator<Item = &usize>| {
        among
            .filter(|it| all[**it].fate.goes())
            .map(|it| all[*it].object.title())
            .collect::<Vec<_>>()
            .join(", ")
    };
    let mut edits = BTreeMap::<String, BTreeSet<&str>>::new();
    for parent in staying.iter().map(|it| &all[*it]) {
        let (children, spec) = (gone(&mut parent.children.iter()), &parent.object.spec);
        let path = [&spec["path"], &spec["source"]["path"]]
            .into_iter()
            .find(|it| is_set(it))
            .map(|it| format!(" in {}", text(it)));
        if !children.is_empty() {
            let edit =
                format!("From {}{}, remove {children}", parent.object.title(), path.unwrap_or_default());
            edits.entry(edit).or_default().insert(&parent.home.name);
        }
    }
    for parent in staying.iter().map(|it| &all[*it]) {
        if let Some(edit) = protection::edit_in_git(parent) {
            edits.entry(edit).or_default().insert(&parent.home.name);
        }
    }
    for root in all.iter().filter(|it| it.fate.goes() && it.parents.is_empty()) {
        let edit = format!("From any script or pipeline that applies it, remove {}", root.object.title());
        edits.entry(edit).or_default().insert(&root.home.name);
    }
    for Waiter { at, field, going } in waiters {
        let edit = format!("From {field} of {}, remove {}", all[*at].object.title(), gone(&mut going.iter()));
        edits.entry(edit).or_default().insert(&all[*at].home.name);
    }
    edits
        .into_iter()
        .map(|(edit, clusters)| advice(&format!("{edit} ({})", Vec::from_iter(clusters).join(", "))))
        .collect()
}

/// Returns the lines that give the parent `at` its state from before the steps.
fn resume(all: &[Application<'_>], at: usize, above: &BTreeSet<usize>, options: &Options) -> Vec<String> {
    let parent = &all[at];
    let (object, context, title) = (parent.object, &parent.home.name, parent.object.title());
    let own = arguments(parent.home, &[object]);
    let mut content = json!({ "metadata": { "annotations": { STOPPED: null } } });
    content["spec"] = match (parent.kind, argo::automated(&object.spec)) {
        (Kind::ApplicationSet, _) => {
            return vec![advice(&format!(
                "Apply the edited {title} on {context} again, unless a parent does"
            ))];
        }
        (Kind::Application, Some(automated)) => json!({ "syncPolicy": { "automated": automated } }),
        (Kind::HelmRelease | Kind::Kustomization, _) if object.spec["suspend"] != true => {
            json!({ "suspend": null })
        }
        _ => {
            let line = format!("{title} on {context} did not run by itself. Let it apply your edit once");
            return vec![command(&patch(&own, &content)), advice(&line)];
        }
    };
    // A parent may resume the parents below it, so their sources need the edit, too.
    let mut waiting = reach(at, |it| all[it].children.iter().copied().collect());
    waiting.retain(|it| above.contains(it) && !all[*it].fate.goes());
    let waits: BTreeSet<_> =
        waiting.iter().chain([&at]).flat_map(|it| until_fetched(all, *it, options)).collect();
    // The reverse order puts each `test`, which fails at once, before the waits.
    let mut parts: Vec<_> = waits.into_iter().rev().collect();
    // Argo CD also compares while it does not sync, and a sync would start the stopped children again.
    let children = going_children(all, at);
    if parent.kind == Kind::Application && !children.is_empty() {
        parts.push(until_dropped(all, at, &children));
    }
    parts.push(patch(&own, &content));
    let hint = || advice(&format!("Wait until the source of {title} on {context} has your edit. Then:"));
    parent.fetched.is_none().then(hint).into_iter().chain([command(&parts.join(" && "))]).collect()
}

/// Returns the commands that wait until the source of the parent `at` has the commit of its checkout.
fn until_fetched(all: &[Application<'_>], at: usize, options: &Options) -> Vec<String> {
    let Some(fetched) = &all[at].fetched else { return Vec::new() };
    let commit =
        format!("\"$(git -C {} rev-parse HEAD)\"", word(&relative(&options.directory, &fetched.root)));
    let source = arguments(all[at].home, &[fetched.object]);
    // The revision begins with a branch or a tag, which the edit may have changed.
    let test = format!(
        "head={commit} && kubectl get {source} -o jsonpath={{{}}} | grep -F \"$head\"",
        fetched.field
    );
    let complaint = format!(
        "{} lacks the commit of your checkout, or cannot read it. Push or pull. If it is pinned, move that pin on the cluster",
        fetched.object.title()
    );
    // The edit may also be in the parent's own spec, which its ancestors deliver.
    let is_here = |it: &usize| all[*it].fetched.as_ref().is_some_and(|it| it.root == fetched.root);
    let needs_commit = !going_children(all, at).is_empty()
        && !fetched.commit.is_empty()
        && ancestors(all, at).iter().all(is_here);
    let is_new = needs_commit.then(|| {
        let complaint =
            "Commit and push the edit first. If it is not in this repository, push an empty commit";
        format!("(test {commit} != {} || ! echo '{complaint}' >&2)", word(&fetched.commit))
    });
    is_new.into_iter().chain([until(&test, 15, &complaint)]).collect()
}

/// Returns the line that deletes `batch`, once no parent that stays would create it again, directly or not, and nothing
/// waits for it.
fn delete(all: &[Application<'_>], batch: &Batch, waiters: &[Waiter]) -> String {
    let mut dropped = BTreeMap::<usize, BTreeSet<usize>>::new();
    let line = batch.members.iter().flat_map(|it| ancestors(all, *it).into_iter().chain([*it]));
    for child in line.filter(|it| all[*it].fate.goes()) {
        for parent in all[child].parents.iter().filter(|it| !all[**it].fate.goes()) {
            dropped.entry(*parent).or_default().insert(child);
        }
    }
    let mut parts = Vec::new();
    for (parent, children) in dropped {
        parts.push(until_dropped(all, parent, &children));
        // After an incomplete edit, the parent has created an ApplicationSet again.
        let sets = batches(all, children.into_iter().filter(|it| all[*it].kind == Kind::ApplicationSet));
        parts.extend(sets.iter().map(Batch::delete));
    }
    let waiting = waiters.iter().filter(|it| it.going.iter().any(|it| batch.members.contains(it)));
    parts.extend(waiting.map(|it| until_unnamed(all, it)));
    parts.push(batch.delete());
    command(&parts.join(" && "))
}
