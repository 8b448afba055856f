//! What actors wait for: registry hosts, limits, grants and missing objects.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;
use solar_core::relations::grant;
use solar_core::store::cache::Cache;
use solar_core::store::table::HasMeta;
use solar_explain::{Cause, referred};

use super::parts::Parts;
use super::waits::{Chain, Link};
use crate::actors::root::kinds::ObjectKind;

/// Something that actors wait for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Blocker {
    /// A registry host, limit, grant or object.
    pub what: String,
    /// The number of actors that wait for it.
    pub waiting: usize,
    /// Since when the first one has been waiting, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// Its state.
    pub state: String,
}

/// Counts the actors that wait for each thing.
#[derive(Debug, Default)]
pub struct Blockers(BTreeMap<String, Blocker>);

impl Blockers {
    /// Adds a Target. It also waits for everything in the middle of its chain, such as a full render pool.
    pub fn add_target(&mut self, chain: &Chain) {
        let since = chain.links.first().and_then(|link| link.since);
        for link in chain.links.iter().filter(|link| link.is_shared) {
            self.add(link, 1, since);
        }
    }

    /// Adds the actors besides Targets that wait for a registry host or a limit.
    pub fn add_parts(&mut self, parts: &Parts) {
        for (host, used) in &parts.hosts {
            self.add(&Link::host(parts, host), used.waiting() - used.targets, used.since);
        }
        self.add(&Link::full_pool(parts), parts.renders.queued, None);
        let link = Link::limit(parts, None);
        // `limited` already includes the waiting Targets, so it replaces the number that their chains have added.
        self.0.remove(&link.what);
        self.add(&link, parts.reconciles.limited, None);
    }

    /// Adds the objects of a kind that refer to missing objects.
    pub fn add_references(&mut self, cache: &Cache, kind: &ObjectKind) {
        let table = (kind.table)(cache);
        for (key, to) in table.keys().filter_map(|key| Some((key, referred(key)?))) {
            let exists = cache.table(to.kind).is_some_and(|table| table.get(&to.name).is_some())
                || cache.unreadable.get(to.kind, &to.name).is_some();
            for from in table.by(key).map(HasMeta::meta).filter(|meta| !meta.terminating) {
                let (from, namespace) = (&from.name.namespace, &to.name.namespace);
                let cause = match (grant::allowed(cache, kind.name, from, to.kind, namespace), exists) {
                    (true, true) => continue,
                    (true, false) => Cause::Missing(to.clone()),
                    (false, _) => Cause::NotGranted { from: from.clone(), to: namespace.clone() },
                };
                if let Some(link) = Link::of_cause(&cause) {
                    self.add(&link, 1, None);
                }
            }
        }
    }

    fn add(&mut self, link: &Link, count: usize, since: Option<Timestamp>) {
        if count == 0 {
            return;
        }
        let blocker = self.0.entry(link.what.clone()).or_insert_with(|| Blocker {
            what: link.what.clone(),
            waiting: 0,
            since,
            state: link.state.clone(),
        });
        blocker.waiting += count;
        blocker.since = [blocker.since, since].into_iter().flatten().min();
    }

    /// Returns them with the largest number first.
    pub fn sorted(self) -> Vec<Blocker> {
        let mut blockers: Vec<_> = self.0.into_values().collect();
        blockers.sort_by_key(|blocker| Reverse(blocker.waiting));
        blockers
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use solar_api::{Profile, Release, ReleaseBinding};
    use solar_core::naming::object::ObjectName;
    use solar_core::profile::CachedProfile;
    use solar_core::release::CachedRelease;
    use solar_core::release_binding::CachedReleaseBinding;

    use super::*;
    use crate::actors::root::kinds::kinds;
    use crate::debug::parts::{HostUse, Used};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// A Target that has been waiting for `host` since then.
    fn chain(since: i64, host: &str) -> Chain {
        let first = Link::object("Target", &ObjectName::new("fleet", "edge"), "", Some(at(since)));
        let links = vec![first, Link::host(&Parts::default(), host)];
        Chain { links, ..Chain::default() }
    }

    fn found(blockers: Blockers) -> Vec<(String, usize, Option<Timestamp>)> {
        blockers.sorted().into_iter().map(|found| (found.what, found.waiting, found.since)).collect()
    }

    #[test]
    fn every_actor_that_waits_for_a_host_or_limit_is_counted_once() {
        let mut parts = Parts::default();
        // One of the background tasks belongs to a Target, which has a chain, too.
        let used =
            HostUse { jobs: 2, tasks: 4, targets: 1, checks: 1, queued_checks: 3, since: Some(at(70)) };
        parts.hosts.insert("b.example.com".to_owned(), used);
        parts.hosts.insert("idle.example.com".to_owned(), HostUse::default());
        parts.renders.queued = 5;
        parts.reconciles.slots = Used { used: 40, limit: 50 };
        for (limited, full) in [(0, None), (7, Some(("limit of reconciles".to_owned(), 7, None)))] {
            parts.reconciles.limited = limited;
            let mut blockers = Blockers::default();
            for (since, host) in [(90, "a.example.com"), (10, "b.example.com"), (80, "b.example.com")] {
                blockers.add_target(&chain(since, host));
            }
            blockers.add_parts(&parts);
            let expected = [
                Some(("registry host b.example.com".to_owned(), 11, Some(at(10)))),
                full,
                Some(("render pool".to_owned(), 5, None)),
                Some(("registry host a.example.com".to_owned(), 1, Some(at(90)))),
            ];
            assert_eq!(found(blockers), expected.into_iter().flatten().collect::<Vec<_>>());
        }
    }

    fn object<T: serde::de::DeserializeOwned>(kind: &str, name: &str, spec: Value) -> T {
        let metadata = json!({ "namespace": "fleet", "name": name });
        let object = json!({
            "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec,
        });
        serde_json::from_value(object).unwrap()
    }

    #[test]
    fn bindings_profiles_and_releases_wait_for_missing_objects_and_grants() {
        let mut cache = Cache::default();
        for (name, release) in [("a", "web"), ("b", "missing"), ("c", "missing")] {
            let spec = json!({ "targetRef": { "name": "edge", "namespace": "infra" }, "releaseRef": { "name": release } });
            cache.insert(CachedReleaseBinding::from(&object::<ReleaseBinding>("ReleaseBinding", name, spec)));
        }
        let spec = json!({ "releaseRef": { "name": "missing" }, "targetSelector": {} });
        cache.insert(CachedProfile::from(&object::<Profile>("Profile", "a", spec)));
        let spec = json!({ "componentVersionRef": { "name": "web-1" } });
        cache.insert(CachedRelease::from(&object::<Release>("Release", "web", spec)));
        let mut blockers = Blockers::default();
        for kind in kinds() {
            blockers.add_references(&cache, kind);
        }
        let expected = [
            ("ReferenceGrant in namespace infra".to_owned(), 3, None),
            ("Release fleet/missing".to_owned(), 3, None),
            ("ComponentVersion fleet/web-1".to_owned(), 1, None),
        ];
        assert_eq!(found(blockers), expected);
    }
}
