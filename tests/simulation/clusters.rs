//! A model cluster for each Target, and the rule: a workload is only uninstalled because a user has unbound its Release.

use std::collections::{BTreeMap, BTreeSet};

use flux_model::{Cause, Cluster, Event};
use oci_registry::Digest;
use serde_json::Value;
use solar_controller::cli::dev::cluster::StoredCharts;
use solar_core::charts::layout;
use solar_core::naming::object::ObjectName;

use crate::registries::Registries;

/// The clusters, by the repository of their bootstrap charts. A cluster outlives its Target.
#[derive(Default)]
pub struct Clusters(BTreeMap<String, Edge>);

#[derive(Default)]
struct Edge {
    cluster: Cluster,
    /// The version of the installed bootstrap chart.
    version: i64,
    /// The bootstrap charts that have been in a registry.
    seen: BTreeSet<Digest>,
    /// The uids of its Targets.
    targets: BTreeSet<String>,
    /// The repositories of the Releases that are bound, and of the Releases that were unbound at some time.
    bound: BTreeSet<String>,
    unbound: BTreeSet<String>,
}

impl Clusters {
    /// Notes which Releases are bound to which cluster.
    pub fn observe(&mut self, targets: &[Value], bindings: &[Value]) {
        let name = |object: &Value, path: &str| {
            let text = |path| object.pointer(path).and_then(Value::as_str).unwrap_or_default();
            ObjectName::new(text("/metadata/namespace"), text(path))
        };
        for target in targets {
            let edge =
                self.0.entry(layout::bootstrap_repository(&name(target, "/metadata/name"))).or_default();
            edge.targets.insert(target["metadata"]["uid"].to_string());
        }
        let mut bound: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for binding in bindings {
            let (target, release) =
                (name(binding, "/spec/targetRef/name"), name(binding, "/spec/releaseRef/name"));
            let releases = bound.entry(layout::bootstrap_repository(&target)).or_default();
            releases.insert(layout::release_repository(&target.namespace, &release));
        }
        for (repository, edge) in &mut self.0 {
            let before = std::mem::replace(&mut edge.bound, bound.remove(repository).unwrap_or_default());
            edge.unbound.extend(before.difference(&edge.bound).cloned());
        }
    }

    /// Lets each cluster install the highest bootstrap version if it is new, in whichever registry. Returns what breaks the
    /// rule.
    pub fn follow<'a>(
        &mut self,
        registries: &Registries,
        tags: impl Iterator<Item = (&'a (String, String), &'a Digest)>,
    ) -> Vec<String> {
        let mut newest: BTreeMap<&String, (i64, Option<&Digest>)> = BTreeMap::new();
        for ((repository, tag), digest) in tags {
            let (Some(version), Some(edge)) = (layout::parse_bootstrap_tag(tag), self.0.get_mut(repository))
            else {
                continue;
            };
            let found = (version, edge.seen.insert(digest.clone()).then_some(digest));
            let highest = newest.entry(repository).or_insert(found);
            *highest = found.max(*highest);
        }
        let charts = StoredCharts(registries.stores.values().collect());
        let mut broken = Vec::new();
        for (repository, (version, digest)) in newest {
            let Some(chart) = digest.and_then(|digest| charts.chart(repository, digest)) else { continue };
            let edge = self.0.get_mut(repository).unwrap();
            let events = edge.cluster.install(&chart, &charts);
            let wrong = events.iter().filter(|event| !edge.allows(event, version));
            broken.extend(
                wrong.map(|event| format!("the cluster of {repository} has {event} with version {version}")),
            );
            if !events.iter().any(|event| matches!(event, Event::Refused { .. })) {
                edge.version = version;
            }
        }
        broken
    }
}

impl Edge {
    fn allows(&self, event: &Event, version: i64) -> bool {
        // A cluster that has missed the version without a Release replaces the workload at the next binding.
        let has_missed_nothing = self.targets.len() == 1 && version == self.version + 1;
        match event {
            Event::Installed(_) | Event::Upgraded(_) | Event::Failed { .. } => true,
            Event::Uninstalled(_, Cause::IdentityChanged | Cause::NameCollision)
            | Event::LeftBehind(_)
            | Event::Refused { .. }
                if has_missed_nothing =>
            {
                false
            }
            Event::Uninstalled(workload, _) | Event::LeftBehind(workload) => {
                let repository = workload.release_chart.splitn(4, '/').nth(3).unwrap_or_default();
                // A binding may come and go between two observations.
                self.unbound.contains(repository) || !self.bound.contains(repository)
            }
            // The guard of the chart has prevented such a replacement, or the record was lost with a Target.
            Event::Refused { .. } => self.targets.len() > 1 || !self.unbound.is_empty(),
        }
    }
}

#[cfg(test)]
mod tests {
    use flux_model::{Reference, Workload};

    use super::*;

    #[test]
    fn only_an_unbound_release_may_be_uninstalled_and_only_a_missed_version_excuses_a_new_identity() {
        let workload = Workload {
            helm_release: String::new(),
            owner: String::new(),
            unique_name: String::new(),
            release_chart: "oci://host/a/a/release-web".into(),
            namespace: String::new(),
            chart: String::new(),
            url: String::new(),
            reference: Reference::default(),
            values: Value::Null.into(),
            uid: 1,
            ..Workload::default()
        };
        for (is_bound, was_unbound, cause, version, is_allowed) in [
            (true, false, Cause::Removed, 2, false),
            (true, true, Cause::Removed, 2, true),
            (false, false, Cause::Removed, 2, true),
            (false, true, Cause::IdentityChanged, 2, false),
            (true, true, Cause::IdentityChanged, 3, true),
            (true, false, Cause::IdentityChanged, 3, false),
        ] {
            let release = |is_in: bool| is_in.then(|| "a/a/release-web".to_owned()).into_iter().collect();
            let (bound, unbound) = (release(is_bound), release(was_unbound));
            let edge = Edge { version: 1, targets: ["uid".into()].into(), bound, unbound, ..Edge::default() };
            let allows = edge.allows(&Event::Uninstalled(workload.clone(), cause), version);
            assert_eq!(allows, is_allowed, "{is_bound} {was_unbound} {cause} {version}");
        }
    }
}
