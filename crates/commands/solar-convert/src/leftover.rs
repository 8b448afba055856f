//! Decides what becomes of the sources of Flux. After the move, a version in the file of one must not look as if it counted.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::application::{Application, Fate, Kind};
use crate::input::{Cluster, Object, SOURCE};
use crate::json::items;
use crate::kustomization::DELIVERED_SOURCES;

/// What the edit in git does with a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Remove,
    /// Its parent goes, but an object that stays needs it.
    Relocate,
}

pub(crate) struct Source<'a> {
    pub home: &'a Cluster,
    pub object: &'a Object,
    /// The index of the application that creates it.
    pub parent: Option<usize>,
    pub action: Action,
}

/// Returns the sources that the edit concerns. Clusters that are not among the input read the `shared` files, and the
/// applications in `readers`.
pub(crate) fn sources<'a>(
    clusters: &[&'a Cluster],
    all: &[Application<'a>],
    shared: &BTreeMap<PathBuf, PathBuf>,
    readers: &BTreeMap<usize, String>,
) -> Vec<Source<'a>> {
    let objects = || clusters.iter().flat_map(|home| home.objects().map(move |it| (*home, it)));
    // Clusters often share the file of a source, so one that is needed anywhere is needed everywhere.
    let (mut needed, mut replaced, mut parents) = (BTreeSet::new(), BTreeSet::new(), BTreeMap::new());
    for (at, it) in all.iter().enumerate() {
        if it.fate.goes() { &mut replaced } else { &mut needed }.extend(used(it.home, it.object));
        for entry in it.entries.iter().filter(|entry| entry.group == SOURCE && it.destination == it.home.name)
        {
            let namespace = if it.has_inventory() { &*entry.namespace } else { "" };
            parents.insert([&*it.home.name, &*entry.kind, namespace, &*entry.name], at);
        }
    }
    // A HelmChart only counts through the HelmRelease that uses it.
    let others =
        objects().filter(|(_, it)| Kind::of(&it.group, &it.kind).is_none() && it.kind != "HelmChart");
    needed.extend(others.flat_map(|(home, it)| used(home, it)));
    let with_parent = |(home, object): (&'a Cluster, &'a Object)| {
        let [kind, namespace, name] = object.key();
        let parent = [namespace, ""].iter().find_map(|it| parents.get(&[&*home.name, kind, *it, name]));
        (home, object, parent.copied())
    };
    let sources: Vec<_> = objects().filter(|it| it.1.group == SOURCE).map(with_parent).collect();
    // One file may declare a source for several namespaces.
    let places = |object: &'a Object, parent: Option<usize>| {
        let files = parent.into_iter().flat_map(|at| all[at].files_of(object));
        files.map(|file| (&object.kind, &object.name, file)).collect::<Vec<_>>()
    };
    let kept: BTreeSet<_> =
        sources.iter().filter(|it| needed.contains(&it.1.key())).flat_map(|it| places(it.1, it.2)).collect();
    let decide = |(home, object, parent): (&'a Cluster, &'a Object, Option<usize>)| {
        let key @ [kind, ..] = object.key();
        let is_needed = needed.contains(&key) || places(object, parent).iter().any(|it| kept.contains(it));
        let is_foreign = parent.is_some_and(|at| {
            all[at].fate == Fate::IsOurs
                || readers.contains_key(&at)
                || all[at].files_of(object).any(|it| shared.contains_key(it))
        });
        let is_orphaned = parent.is_some_and(|at| match all[at].fate {
            Fate::Moves => !all[at].children.is_empty() && !DELIVERED_SOURCES.contains(&kind),
            fate => fate == Fate::Retires,
        });
        let action = match (is_needed, is_orphaned) {
            _ if is_foreign => None,
            (true, _) => is_orphaned.then_some(Action::Relocate),
            (false, _) => (is_orphaned || replaced.contains(&key)).then_some(Action::Remove),
        };
        Some(Source { home, object, parent, action: action? })
    };
    sources.into_iter().filter_map(decide).collect()
}

/// Returns the [keys](Object::key) of the sources that `object` names, also through a HelmChart.
pub(crate) fn used<'a>(home: &'a Cluster, object: &'a Object) -> Vec<[&'a str; 3]> {
    let spec = &object.spec;
    let references = [&spec["chartRef"], &spec["chart"]["spec"]["sourceRef"], &spec["sourceRef"]]
        .into_iter()
        .chain(["sources", "healthChecks"].iter().flat_map(|it| items(&spec[*it])))
        .chain(items(&spec["include"]).iter().map(|it| &it["repository"]));
    let mut found = Vec::new();
    for it in references.filter(|it| it["name"].is_string()) {
        let key @ [kind, namespace, name] = object.referred(it, "GitRepository");
        found.push(key);
        if kind == "HelmChart" && object.kind != kind {
            found.extend(home.get(kind, namespace, name).into_iter().flat_map(|it| used(home, it)));
        }
    }
    found
}
