//! Combines the labels that Releases set on their namespaces.
//!
//! Flux applies them under one field manager, so the release charts of a namespace would remove each other's labels unless
//! each has all of them.

use std::collections::BTreeMap;

use solar_api::BootstrapRelease;

use super::identities::Hold;
use super::releases::BoundRelease;
use crate::naming::identity::Identity;
use crate::naming::object::ObjectName;
use crate::render_task::InstalledRelease;

type Labels = BTreeMap<String, String>;

fn namespace_of(entry: &BootstrapRelease) -> Option<String> {
    Some(Identity::parse(entry.identity.as_deref()?)?.workload?.namespace.to_owned())
}

/// Returns a hold for each Release that contradicts another one. The value that the cluster has wins, or else the first.
/// `held` are the entries of bound Releases that are not accepted.
pub(crate) fn contradictions(
    accepted: &[BoundRelease],
    held: &[(&ObjectName, &InstalledRelease)],
    installed: &[InstalledRelease],
) -> Vec<(ObjectName, Hold)> {
    let held = held.iter().map(|(release, installed)| (*release, installed.entry()));
    let held: Vec<_> =
        held.filter_map(|(release, entry)| Some((release, namespace_of(&entry)?, entry))).collect();
    let mut setters: BTreeMap<(&str, &String), Vec<(&ObjectName, &String)>> = BTreeMap::new();
    for (release, namespace, entry) in &held {
        for (key, value) in
            entry.namespace_labels.iter().filter(|(key, _)| !entry.borrowed_labels.contains(key))
        {
            setters.entry((namespace, key)).or_default().push((release, value));
        }
    }
    for release in accepted.iter().map(|bound| &bound.release) {
        for (key, value) in &release.content.settings().helm.namespace_labels {
            setters
                .entry((&release.content.target_namespace, key))
                .or_default()
                .push((&release.meta.name, value));
        }
    }
    setters.retain(|_, setters| setters.iter().any(|(_, value)| *value != setters[0].1));
    let mut holds = Vec::new();
    for ((namespace, key), setters) in setters {
        let mut entries = installed.iter().map(InstalledRelease::entry);
        let running = entries.find_map(|entry| {
            entry
                .namespace_labels
                .get(key)
                .filter(|_| namespace_of(&entry).as_deref() == Some(namespace))
                .cloned()
        });
        let (first, winning) =
            setters.iter().find(|(_, value)| Some(*value) == running.as_ref()).unwrap_or(&setters[0]);
        for (second, _) in setters.iter().filter(|(_, value)| value != winning) {
            let (first, second) = (ObjectName::clone(first), ObjectName::clone(second));
            let (namespace, key) = (namespace.to_owned(), key.clone());
            holds.push((second.clone(), Hold::NamespaceLabel { first, second, namespace, key }));
        }
    }
    holds
}

/// Gives the `delivered` and the `held` entries of each namespace the same labels. The value of a delivered entry wins.
pub(crate) fn combine(delivered: &mut [&mut BootstrapRelease], held: &mut [&mut BootstrapRelease]) {
    for entry in &mut *held {
        for key in std::mem::take(&mut entry.borrowed_labels) {
            entry.namespace_labels.remove(&key);
        }
    }
    let mut by_namespace: BTreeMap<String, Labels> = BTreeMap::new();
    for entry in held.iter().map(|it| &**it).chain(delivered.iter().map(|it| &**it)) {
        if !entry.namespace_labels.is_empty()
            && let Some(namespace) = namespace_of(entry)
        {
            by_namespace.entry(namespace).or_default().extend(entry.namespace_labels.clone());
        }
    }
    if by_namespace.is_empty() {
        return;
    }
    let label = |entry: &mut BootstrapRelease| {
        if let Some(labels) = namespace_of(entry).and_then(|namespace| by_namespace.get(&namespace)) {
            let borrowed = labels.keys().filter(|key| !entry.namespace_labels.contains_key(*key));
            entry.borrowed_labels = borrowed.cloned().collect();
            entry.namespace_labels.clone_from(labels);
        }
    };
    for entry in &mut *delivered {
        label(entry);
    }
    // The chart of an entry without labels does not contain the Namespace.
    held.iter_mut().filter(|entry| !entry.namespace_labels.is_empty()).for_each(|entry| label(entry));
}
