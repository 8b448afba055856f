//! The permissions that `init` needs, which it asks for before it writes anything.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;
use k8s_openapi::api::authorization::v1::ResourceAttributes;
use serde_json::Value;
use solar_cluster::access::may;

use crate::cluster::Cluster;
use crate::helm;

const RBAC: &str = "rbac.authorization.k8s.io";
const ADMISSION: &str = "admissionregistration.k8s.io";
const POLICIES: [&str; 2] = ["validatingadmissionpolicies", "validatingadmissionpolicybindings"];
/// The most resources that a message names.
const MAX_NAMED: usize = 8;

/// One verb on one resource. An empty namespace stands for the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Right {
    namespace: String,
    group: String,
    resource: String,
    verb: String,
}

fn rights(namespace: &str, group: &str, resources: &[&str], verbs: &[&str]) -> Vec<Right> {
    let right = |resource: &str, verb: &str| Right {
        namespace: namespace.to_owned(),
        group: group.to_owned(),
        resource: resource.to_owned(),
        verb: verb.to_owned(),
    };
    resources.iter().flat_map(|resource| verbs.iter().map(move |verb| right(resource, verb))).collect()
}

/// Returns the rights for the fleet's `namespace`. They include those of the Roles in `accounts`: Kubernetes only lets a user grant
/// their own rights.
pub(crate) fn for_fleet(namespace: &str, accounts: &[Value]) -> Vec<Right> {
    fn texts(list: &Value) -> Vec<&str> {
        list.as_array().into_iter().flatten().filter_map(Value::as_str).collect()
    }
    let mut all = [
        rights("", "apps", &["deployments"], &["list"]),
        rights("", "apiextensions.k8s.io", &["customresourcedefinitions"], &["get"]),
        rights("", ADMISSION, &POLICIES, &["get", "list", "create"]),
        rights(namespace, "", &["namespaces"], &["get"]),
        rights(namespace, "", &["secrets", "serviceaccounts"], &["get", "create"]),
        rights(namespace, RBAC, &["roles", "rolebindings"], &["get", "create"]),
    ]
    .concat();
    for rule in accounts.iter().filter_map(|it| it["rules"].as_array()).flatten() {
        for group in texts(&rule["apiGroups"]) {
            all.extend(rights(namespace, group, &texts(&rule["resources"]), &texts(&rule["verbs"])));
        }
    }
    all
}

/// Returns the right to create a namespace.
pub(crate) fn for_namespace() -> Vec<Right> {
    rights("", "", &["namespaces"], &["create"])
}

/// Returns the rights that Helm needs for the chart.
pub(crate) fn for_installation() -> Vec<Right> {
    [
        for_namespace(),
        rights("", "apiextensions.k8s.io", &["customresourcedefinitions"], &["create", "patch"]),
        rights("", ADMISSION, &POLICIES, &["create"]),
        rights("", RBAC, &["clusterroles"], &["create", "escalate", "bind"]),
        rights("", RBAC, &["clusterrolebindings"], &["create"]),
        rights(helm::NAMESPACE, RBAC, &["roles", "rolebindings"], &["create"]),
        rights(helm::NAMESPACE, "", &["secrets"], &["list", "create", "update", "delete"]),
        rights(helm::NAMESPACE, "", &["serviceaccounts", "services"], &["create"]),
        rights(helm::NAMESPACE, "apps", &["deployments"], &["create"]),
        rights(helm::NAMESPACE, "policy", &["poddisruptionbudgets"], &["create"]),
    ]
    .concat()
}

/// Fails with the rights that the user lacks. They are needed `to` do something.
pub(crate) async fn check(cluster: Cluster<'_>, needed: Vec<Right>, to: &str) -> Result<(), String> {
    // One request is enough for an administrator.
    if is_allowed(cluster, &rights("", "*", &["*"], &["*"])[0]).await? {
        return Ok(());
    }
    let needed = BTreeSet::from_iter(needed);
    let answers = try_join_all(needed.iter().map(|it| is_allowed(cluster, it))).await?;
    let missing: Vec<_> = needed.iter().zip(answers).filter(|(_, is)| !is).map(|(it, _)| it).collect();
    if missing.is_empty() {
        return Ok(());
    }
    Err(format!(
        "your account lacks rights to {to}: {}. Use an administrator's context of {}",
        list(&missing),
        cluster.0.url
    ))
}

async fn is_allowed(cluster: Cluster<'_>, right: &Right) -> Result<bool, String> {
    let Right { namespace, group, resource, verb } = right.clone();
    let attributes = ResourceAttributes {
        namespace: Some(namespace),
        group: Some(group),
        resource: Some(resource),
        verb: Some(verb),
        ..ResourceAttributes::default()
    };
    let answer = cluster.send(may(&cluster.0.client, attributes)).await;
    answer.map_err(|problem| cluster.failed("check your rights", problem))
}

fn list(missing: &[&Right]) -> String {
    let mut verbs = BTreeMap::<_, Vec<_>>::new();
    for Right { namespace, group, resource, verb } in missing {
        verbs.entry((namespace, group, resource)).or_default().push(verb.as_str());
    }
    let named = verbs.iter().take(MAX_NAMED).map(|((namespace, _, resource), verbs)| {
        let place = if namespace.is_empty() { String::new() } else { format!(" in {namespace}") };
        format!("{} {resource}{place}", verbs.join(", "))
    });
    let more = (verbs.len() > MAX_NAMED).then(|| format!("and {} more", verbs.len() - MAX_NAMED));
    named.chain(more).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_user_needs_each_right_that_the_accounts_get() {
        let role = serde_json::json!({ "rules": [{ "apiGroups": ["g"], "resources": ["as", "bs"], "verbs": ["get", "watch"] }] });
        let all = for_fleet("team", &[role]);
        let own: Vec<_> = all.iter().filter(|it| it.group == "g" || it.resource == "deployments").collect();
        assert_eq!(list(&own), "list deployments; get, watch as in team; get, watch bs in team");
        assert!(list(&for_installation().iter().collect::<Vec<_>>()).ends_with("; and 5 more"));
    }
}
