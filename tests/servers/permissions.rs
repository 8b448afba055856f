//! Compares the roles in deploy/ with the requests of a process.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;
use test_support::test_cluster::TestCluster;

/// Verb and resource, with a subresource such as `/status`.
type Permission = (String, String);

/// Permissions for rare cases that no test here causes.
const RARE: &[(&str, &str)] = &[
    // A version's payload that is no longer in the payload cache, or a lost race for a finalizer.
    ("get", "components"),
    ("get", "registries"),
    // A binding whose registry reference changes; a finalizer that another client removed.
    ("patch", "renderbindings"),
    // API reads before a finalizer is removed from a protected object.
    ("get", "targets"),
    ("get", "releases"),
    ("get", "componentversions"),
    ("get", "renderartifacts"),
    // A deleted binding with a finalizer of an earlier version.
    ("patch", "releasebindings"),
    ("patch", "registrybindings"),
    // Another finalizer was added at the same time.
    ("get", "releasebindings"),
    ("get", "registrybindings"),
    ("get", "profiles"),
    // A user requests another attempt.
    ("patch", "rendertasks"),
    // An admission plugin requires it for owner references that block deletion.
    ("update", "targets/finalizers"),
    ("update", "profiles/finalizers"),
    // A Registry that is deleted while it is in use.
    ("patch", "registries/status"),
    // A report that does not count.
    ("patch", "targetreports/status"),
    // A Release with a rollout.
    ("get", "releaserevisions"),
    ("create", "releaserevisions"),
    ("delete", "releaserevisions"),
    ("delete", "rolloutchecks"),
    // A restored Release adopts its revisions.
    ("patch", "releaserevisions"),
    // The test may delete the bindings of a Profile before the controller does.
    ("delete", "releasebindings"),
    // A Release with `chart` or `targetSelector`.
    ("create", "components"),
    ("delete", "components"),
    ("patch", "components/status"),
    ("create", "componentversions"),
    ("delete", "componentversions"),
    ("create", "profiles"),
    ("delete", "profiles"),
    // A repeated event.
    ("patch", "events"),
];

/// The permissions in a file of deploy/base.
fn permitted(file: &str) -> BTreeSet<Permission> {
    let list = |rule: &Value, field: &str| -> Vec<String> {
        rule[field].as_array().unwrap().iter().map(|value| value.as_str().unwrap().to_owned()).collect()
    };
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/base").join(file);
    let role: Value = serde_saphyr::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
    let mut permissions = BTreeSet::new();
    for rule in role["rules"].as_array().unwrap() {
        for resource in list(rule, "resources") {
            permissions.extend(list(rule, "verbs").into_iter().map(|verb| (verb, resource.clone())));
        }
    }
    permissions
}

/// Asserts that a process with discovery has used nothing that the role lacks.
pub fn assert_discovery(cluster: &TestCluster, who: &str) {
    let asked = cluster.requests(who).into_iter().filter(|asked| !asked.resource.is_empty());
    let asked: BTreeSet<Permission> = asked
        .map(|it| (it.verb, format!("{}/{}", it.resource, it.subresource).trim_end_matches('/').to_owned()))
        .collect();
    let extra: BTreeSet<_> = asked.difference(&permitted("cluster-role.yaml")).cloned().collect();
    assert_eq!(extra, BTreeSet::new());
}

/// Asserts that the roles contain exactly the permissions that a process has used: role.yaml those for its
/// Lease, cluster-role.yaml all others.
pub fn assert_minimal(cluster: &TestCluster, who: &str) {
    let own = cluster.namespace("platform");
    let asked = cluster.requests_with_lease(who).into_iter().filter(|asked| !asked.resource.is_empty());
    let (leases, others): (Vec<_>, Vec<_>) =
        asked.partition(|asked| asked.resource == "leases" && asked.namespace == own);
    for (file, asked) in [("role.yaml", leases), ("cluster-role.yaml", others)] {
        let permissions = asked.into_iter().map(|asked| {
            let slash = if asked.subresource.is_empty() { "" } else { "/" };
            (asked.verb, format!("{}{slash}{}", asked.resource, asked.subresource))
        });
        let asked: BTreeSet<Permission> = permissions.collect();
        let role = permitted(file);
        let missing: Vec<_> = asked.difference(&role).collect();
        assert!(missing.is_empty(), "not allowed by deploy/base/{file}: {missing:?}");
        let rare = |(verb, resource): &&Permission| RARE.contains(&(verb.as_str(), resource.as_str()));
        let unused: Vec<_> = role.difference(&asked).filter(|permission| !rare(permission)).collect();
        assert!(unused.is_empty(), "allowed by deploy/base/{file}, but never used: {unused:?}");
    }
}
