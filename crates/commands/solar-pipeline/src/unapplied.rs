//! Whether the commit of a checkout has been applied, for `recover`.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};
use solar_fleet::Problem;

use crate::git::{Checkout, short};
use crate::record::{CONFIG_MAP_PREFIX, DEFAULT_SET, Record, Set};

/// Fails if `folder` lies in a checkout whose commit none of the sets in `namespaces` records.
///
/// # Errors
/// Names the `apply` of each set.
pub async fn check(client: &Client, namespaces: &BTreeSet<Arc<str>>, folder: &Path) -> Result<(), String> {
    let Some(checkout) = Checkout::around(folder) else { return Ok(()) };
    let Some(commit) = checkout.resolve("HEAD").await? else { return Ok(()) };
    let mut sets = Vec::new();
    for namespace in namespaces {
        let listed =
            Api::<ConfigMap>::namespaced(client.clone(), namespace).list(&ListParams::default()).await;
        let listed = match listed.map_err(Problem::from) {
            // A user who may not read the records cannot apply either. The Targets hold what differs in any case.
            Err(Problem::Forbidden(_)) => continue,
            listed => listed
                .map_err(|problem| format!("cannot list the sets in namespace {namespace}: {problem}"))?,
        };
        for stored in listed {
            if let Some(name) = stored.name_any().strip_prefix(CONFIG_MAP_PREFIX) {
                let set = Set { namespace: namespace.to_string(), name: name.to_owned() };
                let record = Record::parse(&set, &stored)?;
                sets.push((set, record));
            }
        }
    }
    objection(&sets, &commit).map_or(Ok(()), Err)
}

/// Without any set, another tool applies the manifests.
fn objection(sets: &[(Set, Record)], commit: &str) -> Option<String> {
    let has_it = |record: &Record| {
        record.commit() == Some(commit) || record.runs.iter().any(|it| it.commit.as_deref() == Some(commit))
    };
    if sets.is_empty() || sets.iter().any(|(_, record)| has_it(record)) {
        return None;
    }
    let commands: Vec<_> = sets.iter().map(|(set, record)| format!("`{}`", command(set, record))).collect();
    Some(format!(
        "the objects come from a backup, and commit {} of this checkout is not applied, so nothing was changed. Run your pipeline, \
         or {} with its flags for the registry. Then run this again",
        short(commit),
        commands.join(" or ")
    ))
}

/// Returns the `apply` of `set`, as far as its record knows it.
fn command(set: &Set, record: &Record) -> String {
    let paths: Vec<_> = record.guard.iter().flat_map(|it| &it.paths).map(String::as_str).collect();
    let mut words = vec!["solar-controller", "apply"];
    words.extend(paths.iter().any(|it| it.ends_with("**")).then_some("-R"));
    for path in paths.iter().chain(paths.is_empty().then_some(&"FOLDER")) {
        words.extend([
            "-f",
            Some(path.trim_end_matches('*')).filter(|it| !matches!(*it, "" | "/")).unwrap_or("."),
        ]);
    }
    words.extend(["-n", &set.namespace]);
    words.extend(["--name", &set.name].into_iter().filter(|_| set.name != DEFAULT_SET));
    words.extend(record.guard.as_ref().map(|_| "--prune"));
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_commit_that_no_set_records_has_to_be_applied() {
        let set = |name: &str, record| {
            (Set { namespace: "f".into(), name: name.into() }, serde_json::from_value(record).unwrap())
        };
        let pruned = |name| set(name, json!({ "guard": { "paths": ["fleet/**"], "commit": "old" } }));
        let by_hand = || set("fleet", json!({ "runs": [{ "commit": "old" }] }));
        for (sets, commit, expected) in [
            (vec![], "new", None),
            (vec![pruned("fleet")], "old", None),
            (vec![set("team", json!({})), by_hand()], "old", None),
            (vec![pruned("fleet")], "new", Some("solar-controller apply -R -f fleet/ -n f --prune")),
            (
                vec![pruned("team")],
                "new",
                Some("solar-controller apply -R -f fleet/ -n f --name team --prune"),
            ),
            (vec![by_hand()], "new", Some("solar-controller apply -f FOLDER -n f")),
        ] {
            let said = objection(&sets, commit);
            assert_eq!(said.as_deref().and_then(|it| it.split('`').nth(1)), expected, "{sets:?} {commit}");
        }
    }
}
