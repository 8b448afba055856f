//! The conditions of ReleaseBindings and RegistryBindings.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;
use solar_api::names::{REGISTRY_REF_FINALIZER, RELEASE_REF_FINALIZER};
use solar_core::reference_grant::CachedGrant;
use solar_core::registry::CachedRegistry;
use solar_core::registry_binding::CachedRegistryBinding;
use solar_core::release::CachedRelease;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::reporting::binding::may_wait_for_target;
use solar_core::reporting::condition::{self, Wanted};
use solar_core::store::cache::Cache;
use solar_core::store::pending::PostponedWrite;
use solar_core::targets::CachedTarget;

use crate::artifacts::seconds;
use crate::support::{
    at, grant, labels, registry, registry_binding, release, release_binding, selecting_binding, target,
};

/// Summarises `wanted`, and checks that setting it again changes nothing.
fn said(wanted: &[Wanted]) -> Vec<String> {
    let conditions = condition::updated(&[], wanted, 1, at(1)).expect("the first is always new");
    assert_eq!(condition::updated(&conditions, wanted, 1, at(2)), None);
    assert!(conditions.iter().all(|condition| condition.observed_generation == Some(1)));
    conditions
        .iter()
        .map(|condition| format!("{} {} {}", condition.type_, condition.status, condition.reason))
        .collect()
}

const FOUND: &str = "TargetResolved True Resolved";

#[test]
fn a_release_binding_says_whether_target_and_release_resolve() {
    let mut cache = Cache::default();
    let here = CachedReleaseBinding::from(&release_binding("edge", "b", "berlin", "web"));
    let says = |cache: &Cache| said(&solar_core::release_binding::conditions(cache, &here, None, None));
    let lost = "ReleaseResolved False NotFound";
    let unheard = "Accepted Unknown TargetNotResolved";
    assert_eq!(says(&cache), ["TargetResolved False NotFound", lost, unheard]);
    cache.insert(CachedTarget::from(&target("edge", "berlin", "charts")));
    assert_eq!(says(&cache), [FOUND, lost]);
    cache.insert(CachedRelease::from(&release("edge", "web", "web-1")));
    assert_eq!(says(&cache), [FOUND, "ReleaseResolved True Resolved"]);
    let verdict = Wanted::no("Accepted", "UniqueNameTaken", "another release has the name");
    let told = solar_core::release_binding::conditions(&cache, &here, None, Some(verdict));
    assert_eq!(said(&told), [FOUND, "ReleaseResolved True Resolved", "Accepted False UniqueNameTaken"]);
    let mut going = CachedRelease::from(&release("edge", "web", "web-1"));
    going.meta.terminating = true;
    cache.insert(going.clone());
    assert_eq!(says(&cache), [FOUND, lost], "it accepts no new finalizer");
    going.meta.finalizers = vec![RELEASE_REF_FINALIZER.into()].into();
    cache.insert(going);
    assert_eq!(says(&cache), [FOUND, "ReleaseResolved True Resolved"], "it counts until it is gone");
}

#[test]
fn a_registry_binding_says_whether_target_and_registry_resolve() {
    let mut cache = Cache::default();
    let here = CachedRegistryBinding::from(&registry_binding("edge", "b", "berlin", "images"));
    let says = |cache: &Cache| said(&solar_core::registry_binding::conditions(cache, &here, None));
    let lost = "RegistryResolved False NotFound";
    assert_eq!(says(&cache), ["TargetResolved False NotFound", lost]);
    cache.insert(CachedTarget::from(&target("edge", "berlin", "charts")));
    let mut images = registry("edge", "images", "ghcr.io");
    cache.insert(CachedRegistry::from(&images));
    assert_eq!(says(&cache), [FOUND, "RegistryResolved True Resolved"]);
    let message =
        |cache: &Cache| solar_core::registry_binding::conditions(cache, &here, None)[1].message.clone();
    assert!(message(&cache).contains("anonymously"), "{}", message(&cache));
    images.spec.target_pull_secret_name = Some("pull-ghcr".into());
    cache.insert(CachedRegistry::from(&images));
    assert!(message(&cache).contains("pull-ghcr"), "{}", message(&cache));
    let mut going = CachedRegistry::from(&images);
    going.meta.terminating = true;
    cache.insert(going.clone());
    assert_eq!(says(&cache), [FOUND, lost], "it accepts no new finalizer");
    going.meta.finalizers = vec![REGISTRY_REF_FINALIZER.into()].into();
    cache.insert(going);
    assert_eq!(says(&cache), [FOUND, "RegistryResolved True Resolved"]);
}

#[test]
fn a_selector_counts_the_targets_of_its_own_and_of_granting_namespaces() {
    let mut cache = Cache::default();
    for (namespace, name, ring) in
        [("edge", "a", "1"), ("edge", "b", "2"), ("far", "c", "1"), ("closed", "d", "1")]
    {
        let mut target = target(namespace, name, "charts");
        target.metadata.labels = Some(labels(&[("ring", ring)]));
        cache.insert(CachedTarget::from(&target));
    }
    cache.insert(CachedGrant::from(&grant("far", "g", &[("RegistryBinding", "edge")], &["Target"])));
    cache.insert(CachedGrant::from(&grant("closed", "g", &[("Profile", "edge")], &["Target"])));
    let ring = |ring: &str| json!({ "matchLabels": { "ring": ring } });
    let invalid = json!({ "matchExpressions": [{ "key": "ring", "operator": "In" }] });
    // The selector and the stored namespaces; the reason, the start of the message and the new namespaces.
    for (selector, stored, reason, message, namespaces) in [
        (json!({}), "", "Resolved", "3 Targets match", "far"),
        (ring("1"), "", "Resolved", "2 Targets match", "far"),
        (ring("2"), "far", "Resolved", "1 Target matches", ""),
        (ring("3"), "closed", "Resolved", "0 Targets match", ""),
        (ring("1"), "closed", "NotGranted", "Namespace closed no longer", "closed far"),
        (invalid, "closed", "InvalidSelector", "spec.targetSelector.matchExpressions[0] has", "closed far"),
        (json!(null), "", "InvalidSelector", "Exactly one of", "far"),
    ] {
        let mut binding = CachedRegistryBinding::from(&selecting_binding("edge", "b", selector));
        binding.target_namespaces = stored.split_whitespace().map(Arc::from).collect();
        let found = &solar_core::registry_binding::conditions(&cache, &binding, None)[0];
        assert!(found.reason == reason && found.message.starts_with(message), "{message}: {found:?}");
        assert_eq!(solar_core::registry_binding::target_namespaces(&cache, &binding).join(" "), namespaces);
    }
}

#[test]
fn a_binding_into_another_namespace_needs_a_grant_for_its_kind() {
    let mut cache = Cache::default();
    cache.insert(CachedTarget::from(&target("far", "oslo", "charts")));
    let release = CachedReleaseBinding::from(&release_binding("edge", "b", "far/oslo", "web"));
    let registry = CachedRegistryBinding::from(&registry_binding("edge", "b", "far/oslo", "images"));
    let says = |cache: &Cache| {
        let release = said(&solar_core::release_binding::conditions(cache, &release, None, None))[0].clone();
        [release, said(&solar_core::registry_binding::conditions(cache, &registry, None))[0].clone()]
    };
    let refused = "TargetResolved False NotGranted";
    assert_eq!(says(&cache), [refused, refused]);
    cache.insert(CachedGrant::from(&grant("far", "g", &[("ReleaseBinding", "edge")], &["Target"])));
    assert_eq!(says(&cache), [FOUND, refused]);
    cache.insert(CachedGrant::from(&grant("far", "g", &[("RegistryBinding", "edge")], &["Target"])));
    assert_eq!(says(&cache), [refused, FOUND]);
    let watched: [Arc<str>; 1] = ["edge".into()];
    let unwatched = solar_core::release_binding::conditions(&cache, &release, Some(&watched), None);
    assert_eq!(said(&unwatched)[0], "TargetResolved False NotWatched");
    assert!(unwatched[0].message.contains("--watch-namespace"));
}

#[test]
fn an_extended_wait_for_a_verdict_grows_and_does_not_restart_the_normal_wait() {
    let mut write = PostponedWrite::default();
    for (now, until) in [(10, 11), (11, 18), (18, 74), (74, 374), (374, 674)] {
        assert_eq!(write.extend(seconds(now)), seconds(until));
    }
    assert_eq!(write.wait(seconds(375)), None);
    write.end();
    assert_eq!(write.extend(seconds(400)), seconds(401));
}

#[test]
fn only_a_binding_without_problems_waits_for_a_queued_target_that_will_send_a_verdict() {
    let (yes, no) =
        (Wanted::yes("ReleaseResolved", "Resolved", ""), Wanted::no("ReleaseResolved", "NotFound", ""));
    for (case, stored, wanted, suspended, terminating, expected) in [
        ("new", None, &yes, false, false, true),
        ("still resolved", Some(&yes), &yes, false, false, true),
        ("a problem starts", None, &no, false, false, false),
        ("a problem ends", Some(&no), &yes, false, false, false),
        ("suspended", None, &yes, true, false, false),
        ("terminating", None, &yes, false, true, false),
    ] {
        let mut berlin = CachedTarget::from(&target("edge", "berlin", "charts"));
        (berlin.suspended, berlin.meta.terminating) = (suspended, terminating);
        let (name, mut cache) = (berlin.meta.name.clone(), Cache::default());
        cache.insert(berlin);
        let stored = stored.map(|stored| stored.condition(1, Time(at(0))));
        let waits = may_wait_for_target(&cache, &name, stored.as_slice(), std::slice::from_ref(wanted));
        assert_eq!(waits, expected, "{case}");
    }
}
