use solar_core::access::pull_secret::{MissingRegistry, resolve};
use solar_core::naming::object::ObjectName;
use solar_core::reference_grant::CachedGrant;
use solar_core::registry::CachedRegistry;
use solar_core::registry_binding::CachedRegistryBinding;
use solar_core::store::cache::Cache;

use crate::support;

fn registry(cache: &mut Cache, namespace: &str, name: &str, host: &str, secret: &str) {
    let mut registry = support::registry(namespace, name, host);
    registry.spec.target_pull_secret_name = Some(secret.into());
    cache.insert(CachedRegistry::from(&registry));
}

fn bind(cache: &mut Cache, namespace: &str, name: &str, registry: &str) {
    let binding = support::registry_binding(namespace, name, "edge/berlin", registry);
    cache.insert(CachedRegistryBinding::from(&binding));
}

fn berlin() -> ObjectName {
    ObjectName::new("edge", "berlin")
}

#[test]
fn each_bound_host_has_one_pull_secret_or_none() {
    let mut cache = Cache::default();
    registry(&mut cache, "edge", "one", "GHCR.io:443", "pull");
    registry(&mut cache, "edge", "two", "quay.io", "");
    bind(&mut cache, "edge", "b1", "one");
    bind(&mut cache, "edge", "b2", "two");
    let secrets = resolve(&cache, &berlin());
    let by_host: Vec<_> = secrets
        .by_host
        .iter()
        .map(|(host, pull)| (host.as_ref(), pull.as_ref().and_then(|it| it.secret.as_deref())))
        .collect();
    assert_eq!(by_host, [("ghcr.io", Some("pull")), ("quay.io", None)]);
    assert!(secrets.conflicts.is_empty() && secrets.missing.is_empty());
}

#[test]
fn two_pull_secrets_for_one_host_are_a_conflict_that_names_both_bindings() {
    for (first, second, sentence) in [
        (
            "pull",
            "other",
            "RegistryBindings edge/b1 and edge/b2 give host ghcr.io different pull secrets (pull and other)",
        ),
        (
            "pull",
            "",
            "RegistryBindings edge/b1 and edge/b2 give host ghcr.io different pull secrets (pull and none)",
        ),
    ] {
        let mut cache = Cache::default();
        registry(&mut cache, "edge", "one", "ghcr.io", first);
        registry(&mut cache, "edge", "two", "https://ghcr.io/", second);
        bind(&mut cache, "edge", "b1", "one");
        bind(&mut cache, "edge", "b2", "two");
        let conflicts: Vec<String> =
            resolve(&cache, &berlin()).conflicts.iter().map(ToString::to_string).collect();
        assert_eq!(conflicts, [sentence]);
    }
}

#[test]
fn a_selector_conflicts_with_a_reference_only_on_the_targets_that_it_selects() {
    for (selector, conflicts) in
        [(serde_json::json!({}), 1), (serde_json::json!({ "matchLabels": { "a": "b" } }), 0)]
    {
        let mut cache = Cache::default();
        cache.insert(solar_core::targets::CachedTarget::from(&support::target("edge", "berlin", "charts")));
        registry(&mut cache, "edge", "ghcr", "ghcr.io", "pull");
        registry(&mut cache, "edge", "two", "ghcr.io", "other");
        bind(&mut cache, "edge", "named", "two");
        cache.insert(CachedRegistryBinding::from(&support::selecting_binding("edge", "all", selector)));
        assert_eq!(resolve(&cache, &berlin()).conflicts.len(), conflicts);
    }
}

#[test]
fn two_bindings_with_the_same_pull_secret_agree() {
    let mut cache = Cache::default();
    registry(&mut cache, "edge", "one", "ghcr.io", "pull");
    bind(&mut cache, "edge", "b1", "one");
    bind(&mut cache, "edge", "b2", "one");
    assert!(resolve(&cache, &berlin()).conflicts.is_empty());
}

#[test]
fn a_binding_of_another_namespace_needs_a_grant_and_uses_the_registry_there() {
    let mut cache = Cache::default();
    registry(&mut cache, "infra", "one", "ghcr.io", "infra-pull");
    registry(&mut cache, "edge", "one", "quay.io", "edge-pull");
    bind(&mut cache, "infra", "b1", "one");
    assert!(resolve(&cache, &berlin()).by_host.is_empty());
    let grant = support::grant("edge", "g", &[("RegistryBinding", "infra")], &["Target"]);
    cache.insert(CachedGrant::from(&grant));
    let secrets = resolve(&cache, &berlin());
    assert_eq!(secrets.by_host.keys().map(AsRef::as_ref).collect::<Vec<&str>>(), ["ghcr.io"]);
}

#[test]
fn a_nonexistent_registry_is_missing_and_not_anonymous() {
    let mut cache = Cache::default();
    bind(&mut cache, "edge", "b1", "gone");
    let missing =
        MissingRegistry { binding: ObjectName::new("edge", "b1"), registry: ObjectName::new("edge", "gone") };
    assert_eq!(resolve(&cache, &berlin()).missing, std::slice::from_ref(&missing));
    let mut terminating = support::registry("edge", "gone", "ghcr.io");
    terminating.metadata.deletion_timestamp =
        Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(support::at(1)));
    cache.insert(CachedRegistry::from(&terminating));
    assert_eq!(resolve(&cache, &berlin()).missing, [missing]);
    terminating.metadata.finalizers = Some(vec![solar_api::names::REGISTRY_REF_FINALIZER.into()]);
    cache.insert(CachedRegistry::from(&terminating));
    assert!(resolve(&cache, &berlin()).missing.is_empty(), "a protected Registry still counts");
}

#[test]
fn bindings_that_differ_in_another_setting_are_a_conflict_that_names_it() {
    let mut cache = Cache::default();
    registry(&mut cache, "edge", "one", "ghcr.io", "pull");
    let mut two = support::registry("edge", "two", "ghcr.io");
    two.spec.target_pull_secret_name = Some("pull".into());
    two.spec.target_provider = Some("generic".into());
    two.spec.target_proxy_secret_name = Some(String::new());
    cache.insert(CachedRegistry::from(&two));
    bind(&mut cache, "edge", "b1", "one");
    bind(&mut cache, "edge", "b2", "two");
    assert_eq!(resolve(&cache, &berlin()).conflicts, [], "defaults are no difference");

    two.spec.target_cert_secret_name = Some("ca".into());
    cache.insert(CachedRegistry::from(&two));
    let conflict = resolve(&cache, &berlin()).conflicts[0].to_string();
    assert!(conflict.ends_with("(pull and pull with certSecretName ca)"), "{conflict}");
}

#[test]
fn the_longest_match_of_whole_segments_wins() {
    let mut cache = Cache::default();
    for (name, hostname) in
        [("host", "ghcr.io"), ("team", "ghcr.io/team"), ("web", "ghcr.io/team/web"), ("q", "quay.io/a")]
    {
        registry(&mut cache, "edge", name, hostname, name);
        bind(&mut cache, "edge", name, name);
    }
    let secrets = resolve(&cache, &berlin());
    assert!(secrets.conflicts.is_empty());
    for (address, expected) in [
        ("ghcr.io/team/web", Some("web")),
        ("ghcr.io/team/web/chart", Some("web")),
        ("ghcr.io/team/website", Some("team")),
        ("ghcr.io/teams/web", Some("host")),
        ("quay.io/ab/web", None),
    ] {
        assert_eq!(
            secrets.of(address).and_then(|pull| pull.as_ref()?.secret.as_deref()),
            expected,
            "{address}"
        );
    }
}
