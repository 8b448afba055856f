//! Builds the calls that keep a parent from pruning what leaves git.

use std::collections::{BTreeMap, BTreeSet};

use crate::application::{Application, Kind};
use crate::family::going_children;
use crate::input::{Cluster, Object};
use crate::kubectl::{batches, is_name};
use crate::scan::Sign;
use crate::script::call;
use crate::steps::Move;

/// Returns the annotation that keeps a parent of `kind` from pruning an object. An ApplicationSet has none.
fn annotation(kind: Kind) -> Option<&'static str> {
    match kind {
        Kind::Kustomization => Some("kustomize.toolkit.fluxcd.io/prune=disabled"),
        Kind::Application => Some("argocd.argoproj.io/sync-options=Prune=false,Delete=false"),
        Kind::HelmRelease => Some("helm.sh/resource-policy=keep"),
        Kind::ApplicationSet => None,
    }
}

/// The kinds whose deletion loses data that no revert brings back. They often leave git with the folder of an application.
const WITH_DATA: [(&str, &str); 4] = [
    ("", "Namespace"),
    ("", "PersistentVolume"),
    ("", "PersistentVolumeClaim"),
    ("apiextensions.k8s.io", "CustomResourceDefinition"),
];

fn resource(kind: &str) -> String {
    kind.to_lowercase() + "s"
}

/// Returns the calls that protect the objects [with data](WITH_DATA) of the parent `at`.
pub(crate) fn of_data(all: &[Application<'_>], at: usize) -> Vec<String> {
    let parent = &all[at];
    let Some(annotation) = annotation(parent.kind) else { return Vec::new() };
    // The parent may be on another cluster than its objects.
    let cluster = parent.children.first().map_or(parent.home, |it| all[*it].home);
    if parent.entries.is_empty() || !parent.has_inventory() {
        return vec![of_unlisted_data(parent, cluster, annotation)];
    }
    let entries =
        parent.entries.iter().filter(|it| WITH_DATA.contains(&(&it.group, &it.kind)) && is_name(&it.name));
    let sorted: BTreeSet<_> = entries.map(|it| ((resource(&it.kind), &*it.namespace), &*it.name)).collect();
    let calls = solar_build::grouped(sorted).into_iter().map(|((resource, namespace), names)| {
        let place = ["-n", namespace].into_iter().filter(|_| !namespace.is_empty());
        call(cluster, "protect", [annotation].into_iter().chain(place).chain([&*resource]).chain(names))
    });
    calls.collect()
}

/// Like [`of_data`], for a parent whose objects only their `cluster` knows.
fn of_unlisted_data(parent: &Application<'_>, cluster: &Cluster, annotation: &str) -> String {
    let Object { group, namespace, name, .. } = parent.object;
    if parent.kind == Kind::Application {
        let kinds = WITH_DATA.map(|it| format!("\"{}\"", it.1)).join(" ");
        return call(parent.home, "protect_listed", [annotation, &cluster.name, namespace, name, &kinds]);
    }
    let resources = WITH_DATA.map(|it| resource(it.1)).join(",");
    let labels = format!("{group}/name={name},{group}/namespace={namespace}");
    call(cluster, "protect", [annotation, &resources, "-A", "-l", &labels])
}

/// Returns whether `parent` could undo the protection of its data, unless git has it, too. Argo CD has all options in one annotation.
pub(crate) fn needs_edit(parent: &Application<'_>) -> bool {
    let has_data = parent.entries.iter().any(|it| WITH_DATA.contains(&(&it.group, &it.kind)));
    let may_have_options =
        parent.scan.as_ref().is_none_or(|it| it.has(Sign::ArgoOptions) || it.has(Sign::Incomplete));
    parent.kind == Kind::Application && has_data && may_have_options
}

/// Returns the calls that protect all children of each parent that loses a child or a source. They often share a file.
pub(crate) fn of_children(Move { all, above, sources, .. }: &Move<'_>) -> Vec<String> {
    let mut protected = BTreeMap::<_, BTreeSet<usize>>::new();
    let losing = above.iter().copied().filter(|it| !going_children(all, *it).is_empty());
    for parent in losing.chain(sources.iter().filter_map(|it| it.parent)).map(|it| &all[it]) {
        let Some(annotation) = annotation(parent.kind) else { continue };
        let is_deleted = |it: &usize| all[*it].kind == Kind::ApplicationSet && above.contains(it);
        protected.entry(annotation).or_default().extend(parent.children.iter().filter(|it| !is_deleted(it)));
    }
    let mut calls = Vec::new();
    for (annotation, children) in protected {
        for batch in batches(all, children) {
            let start = [annotation, "-n"].map(str::to_owned);
            calls.push(call(batch.home, "protect", start.into_iter().chain(batch.address())));
        }
    }
    calls
}
