//! Compares deploy/pipeline/role.yaml with the requests of the jobs.

use std::collections::BTreeSet;

use serde_json::Value;
use test_support::test_cluster::name;

use super::team::{ACCOUNTS, APPLY, COMPONENT, TARGET, Team, VERSION, manifest, shipped};

/// The kinds that a repository can have, each with a spec.
const KINDS: [(&str, &str); 9] = [
    ("Component", COMPONENT),
    ("ComponentVersion", VERSION),
    ("Profile", "releaseRef: {name: app}, targetSelector: {}"),
    (
        "ReferenceGrant",
        "from: [{group: solar.opendefense.cloud, kind: Target, namespace: a}], to: [{group: solar.opendefense.cloud, kind: Registry}]",
    ),
    ("Registry", "hostname: charts.test"),
    ("RegistryBinding", "registryRef: {name: app}, targetRef: {name: app}"),
    ("Release", "componentVersionRef: {name: app}"),
    ("ReleaseBinding", "releaseRef: {name: app}, targetRef: {name: app}"),
    ("Target", TARGET),
];

/// The resources that the accounts may read for `plan` and `status`.
const FOR_VIEWS: [&str; 6] = [
    "releaserevisions",
    "renderartifacts",
    "renderbindings",
    "rendertasks",
    "rolloutchecks",
    "targetreports",
];

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns the rights of an account, each as `VERB RESOURCE`.
fn granted(account: &str) -> BTreeSet<String> {
    let (all, mut rights) = (shipped(), BTreeSet::new());
    for binding in all.iter().filter(|it| items(&it["subjects"]).any(|it| it["name"] == account)) {
        for rule in
            all.iter().filter(|it| binding["roleRef"]["name"] == name(it)).flat_map(|it| items(&it["rules"]))
        {
            for resource in items(&rule["resources"]).filter_map(Value::as_str) {
                rights.extend(
                    items(&rule["verbs"]).filter_map(Value::as_str).map(|verb| format!("{verb} {resource}")),
                );
            }
        }
    }
    rights
}

#[test]
fn each_account_has_exactly_the_rights_that_its_job_uses() {
    let Some(team) = Team::new("rights") else { return };
    for (metadata, result) in
        [("app, labels: {a: b}", "9 created"), ("app", "9 changed"), ("next", "9 pruned")]
    {
        team.repository
            .write("fleet/all.yaml", KINDS.map(|(kind, spec)| manifest(kind, metadata, spec)).join("---\n"));
        team.merge().gives(0, &[result]).omits("warning");
    }
    let lines = [format!("{APPLY} --wait"), "wait".to_owned()];
    for ((account, relay), line) in ACCOUNTS.iter().zip(&team.relays).zip(lines) {
        let used = || -> BTreeSet<_> {
            let calls = relay.calls().into_iter().filter(|it| !it.resource.is_empty());
            calls.flat_map(|it| it.verbs.iter().map(move |verb| format!("{verb} {}", it.resource))).collect()
        };
        // No controller runs, so the job waits.
        let (granted, mut job) = (granted(account), team.start(&format!("{line} --timeout 100s")));
        let needed: BTreeSet<_> =
            granted.iter().filter(|it| !FOR_VIEWS.iter().any(|view| it.ends_with(view))).cloned().collect();
        team.cluster.until("the job has used all rights, or has ended", None, || {
            used().is_superset(&needed) || job.process.ended().is_some()
        });
        let (unused, missing) = (&needed - &used(), &used() - &granted);
        assert!(
            unused.is_empty() && missing.is_empty(),
            "{account} never uses {unused:?}, and lacks {missing:?}: {}",
            job.said()
        );
    }
}
