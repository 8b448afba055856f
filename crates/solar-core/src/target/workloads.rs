//! Applies [`identities`] to the releases of a Target.

use std::collections::{BTreeMap, BTreeSet};

use super::dependencies;
use super::identities::{self, Assigned, Claim, Hold, Running};
use super::installation::Record;
use super::owned::Owned;
use super::releases::{BoundRelease, Releases, nodes, repository};
use super::view::View;
use crate::identity::Workload;
use crate::layout;
use crate::object::ObjectName;
use crate::render_task::InstalledRelease;
use crate::resolver::FilterReason;

/// The workloads of a Target.
pub(super) struct Workloads {
    /// The accepted releases that Flux can install or upgrade in place, in the order of the resolver.
    pub(super) assigned: Vec<(BoundRelease, Assigned)>,
    /// The changes that are held back. While there are any, the last bootstrap chart stays.
    pub(super) holds: Vec<Hold>,
    /// The installed releases that no accepted release continues.
    pub(super) abandoned: Vec<InstalledRelease>,
    /// The labels that the accepted releases set, by namespace.
    pub(super) namespace_labels: BTreeMap<String, BTreeMap<String, String>>,
}

pub(super) fn plan(view: &View<'_>, owned: &Owned, record: &Record, releases: &Releases) -> Workloads {
    let repositories: Vec<String> =
        releases.accepted.iter().map(|bound| repository(view, &bound.release.meta.name)).collect();
    let claims = releases.accepted.iter().zip(&repositories).map(|(bound, repository)| Claim {
        release: &bound.release.meta.name,
        unique_name: bound.unique_name(),
        repository,
        has_chart: bound.release.content.has_chart,
        workload: Workload::new(
            if bound.release.content.has_chart { bound.unique_name() } else { &bound.version.component.name },
            &bound.release.content.target_namespace,
            &bound.version.chart,
            &bound.release.content.settings().helm,
        ),
    });
    let running = Running {
        releases: record.installation.as_ref().map(|installation| &*installation.releases),
        has_uninstalled: has_uninstalled(view, owned, record),
        stated: &view.target.stated_identities,
    };
    let identities = identities::assign(running, &claims.collect::<Vec<_>>());

    let mut workloads = Workloads {
        assigned: Vec::new(),
        holds: renamed(view, record).into_iter().collect(),
        abandoned: identities.abandoned.iter().copied().cloned().collect(),
        namespace_labels: BTreeMap::new(),
    };
    for (bound, result) in releases.accepted.iter().zip(identities.assigned) {
        match result {
            Ok(assigned) => workloads.assigned.push((bound.clone(), assigned)),
            Err(hold) => workloads.holds.push(hold),
        }
    }
    let abandoned = identities.abandoned.iter().map(|release| &*release.repository);
    workloads.holds.extend(displaced(view, releases, &abandoned.collect()));
    workloads.holds.extend(dependencies::cycle(&nodes(&releases.accepted)).map(Hold::Cycle));
    workloads.label_namespaces(&releases.accepted);
    workloads
}

impl Workloads {
    /// Combines the labels for each namespace. Flux applies them under one field manager, so the release charts of a
    /// namespace would otherwise remove each other's labels.
    fn label_namespaces(&mut self, accepted: &[BoundRelease]) {
        let mut setters = BTreeMap::new();
        for release in accepted.iter().map(|bound| &bound.release) {
            let (name, namespace) = (&release.meta.name, &*release.content.target_namespace);
            for (key, value) in &release.content.settings().helm.namespace_labels {
                let first = *setters.entry((namespace, key)).or_insert(name);
                let labels = self.namespace_labels.entry(namespace.to_owned()).or_default();
                if labels.entry(key.clone()).or_insert_with(|| value.clone()) != value {
                    self.holds.push(Hold::NamespaceLabel {
                        first: first.clone(),
                        second: name.clone(),
                        namespace: namespace.to_owned(),
                        key: key.clone(),
                    });
                }
            }
        }
    }
}

/// Returns whether the Target still keeps a replaced chart of a Release that is not installed any more.
fn has_uninstalled(view: &View<'_>, owned: &Owned, record: &Record) -> bool {
    let replaced = owned.bindings.iter().filter(|binding| binding.replaced.is_some());
    let artifacts = replaced.filter_map(|binding| view.cache.render_artifacts.get(&binding.artifact));
    let charts = artifacts
        .map(|artifact| &artifact.coordinates)
        .filter(|it| layout::parse_release_tag(&it.tag).is_some());
    let mut gone: BTreeSet<_> = charts.map(|chart| chart.chart_path()).collect();
    for release in record.installation.iter().flat_map(|installation| &installation.releases) {
        gone.remove(&*release.repository);
    }
    !gone.is_empty()
}

/// Returns the hold for a bootstrap chart that would get another name.
fn renamed(view: &View<'_>, record: &Record) -> Option<Hold> {
    let (running, wanted) = (&record.installation.as_ref()?.chart, view.target.bootstrap_name());
    (**running != *wanted).then(|| Hold::BootstrapName { running: running.to_string(), wanted })
}

/// Returns a hold for each Release that loses its unique name, and whose workload the winner does not continue. `abandoned`
/// are the repositories of such workloads.
fn displaced(view: &View<'_>, releases: &Releases, abandoned: &BTreeSet<&str>) -> Vec<Hold> {
    let losers = releases.filtered.iter().filter_map(|filtered| {
        let FilterReason::Duplicate { unique_name, winner, .. } = &filtered.reason else { return None };
        let release = &view.cache.release_bindings.get(&filtered.binding)?.release;
        let is_displaced = release != winner && abandoned.contains(&*repository(view, release));
        is_displaced.then_some((release, unique_name))
    });
    let hold = |(release, unique_name): (&ObjectName, &String)| Hold::Displaced {
        release: release.clone(),
        unique_name: unique_name.clone(),
    };
    losers.collect::<BTreeMap<_, _>>().into_iter().map(hold).collect()
}
