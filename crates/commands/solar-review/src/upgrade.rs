//! The dangers of an upgrade that depend on more than the two forms of one object.

use serde_json::Value;

use crate::objects::{Key, Object, Objects, Role};
use crate::{Effect, ObjectChange};

/// What an object contributes to its workload, in rising order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Weight {
    /// It is no part of the Helm release, or only holds the others.
    None,
    Object,
    ScheduledPods,
    Pods,
}

fn weight(Object { role, value }: &Object) -> Weight {
    let spec = &value["spec"];
    match value["kind"].as_str() {
        _ if matches!(role, Role::Hook | Role::Definition) => Weight::None,
        Some("Namespace") => Weight::None,
        Some("CronJob") => Weight::ScheduledPods,
        Some("Pod") => Weight::Pods,
        // Custom resources such as Argo's Rollout have the same template.
        Some(kind)
            if kind != "Job"
                && spec["template"]["spec"]["containers"].is_array()
                && spec["replicas"] != 0 =>
        {
            Weight::Pods
        }
        _ => Weight::Object,
    }
}

/// Adds `danger` to those of the change of `key`.
pub(crate) fn mark(changes: &mut [ObjectChange], key: &Key, danger: &str) {
    let is_meant = |it: &&mut ObjectChange| {
        [&it.group, &it.kind, &it.namespace, &it.name] == [&key.group, &key.kind, &key.namespace, &key.name]
    };
    for change in changes.iter_mut().filter(is_meant).filter(|it| it.action != Effect::Leave) {
        let known = change.danger.get_or_insert_with(|| danger.to_owned());
        if !known.contains(danger) {
            *known = format!("{known}. Also, {danger}");
        }
    }
}

/// Marks the `changes` through which a workload loses its last Pods, or all its objects.
pub(crate) fn mark_emptied(changes: &mut [ObjectChange], old: &Objects, new: &Objects) {
    let had = old.values().map(weight).max().unwrap_or(Weight::None);
    // A kept object does not make up for all others, but kept Pods go on running.
    let left = old
        .iter()
        .filter(|(key, it)| had > Weight::Object && it.role == Role::Kept && !new.contains_key(key));
    if new.iter().chain(left).map(|(_, it)| weight(it)).max().unwrap_or(Weight::None) >= had {
        return;
    }
    let danger = if had == Weight::Object {
        "the workload loses all its objects"
    } else {
        "the workload loses its last Pods"
    };
    old.iter().filter(|(_, it)| weight(it) == had).for_each(|(key, _)| mark(changes, key, danger));
}

/// Returns the field whose default `rollingUpdate` stays on the cluster, although its new type forbids it.
fn stuck_strategy(kind: &str, old: &Value, new: &Value) -> Option<&'static str> {
    let (field, without_rolling) = match kind {
        "Deployment" => ("strategy", "Recreate"),
        "StatefulSet" if old["spec"]["updateStrategy"]["type"].is_null() => ("updateStrategy", "OnDelete"),
        _ => return None,
    };
    let (old, new) = (&old["spec"][field], &new["spec"][field]);
    (old["type"] != without_rolling && old["rollingUpdate"].is_null() && new["type"] == without_rolling)
        .then_some(field)
}

/// Marks the `changes` of a strategy that a server-side apply cannot make.
pub(crate) fn mark_stuck_strategies(changes: &mut [ObjectChange], old: &Objects, new: &Objects) {
    for (key, after) in new.iter().filter(|(key, it)| key.group == "apps" && it.role != Role::Hook) {
        if let Some(field) = old.get(key).and_then(|it| stuck_strategy(&key.kind, &it.value, &after.value)) {
            let danger = format!(
                "a server-side apply cannot remove the default spec.{field}.rollingUpdate, so the upgrade may fail. Write that \
                 field into the object in an earlier commit"
            );
            mark(changes, key, &danger);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{difference, objects};

    /// Each word is a kind and a name, and may end in a trait.
    fn workload(words: &str) -> Objects {
        let object = |word: &str| {
            let parts: Vec<_> = word.split(':').collect();
            let mut object =
                json!({ "apiVersion": "apps/v1", "kind": parts[0], "metadata": { "name": parts[1] } });
            if parts[0] != "Service" {
                object["spec"]["template"]["spec"]["containers"] = json!([]);
            }
            match parts.get(2).copied() {
                Some("zero") => object["spec"]["replicas"] = 0.into(),
                Some("kept") => object["metadata"]["annotations"]["helm.sh/resource-policy"] = "keep".into(),
                Some("hook") => object["metadata"]["annotations"]["helm.sh/hook"] = "test".into(),
                Some("surge") => object["spec"]["strategy"]["rollingUpdate"]["maxSurge"] = 1.into(),
                Some(strategy) => object["spec"]["strategy"]["type"] = strategy.into(),
                None => {}
            }
            object
        };
        objects::collect(Vec::new(), words.split_whitespace().map(object).collect(), "own")
    }

    #[test]
    fn an_upgrade_is_dangerous_if_it_ends_the_last_pods_or_cannot_change_their_strategy() {
        for (before, after, expected) in [
            ("Deployment:a DaemonSet:b Service:c", "Service:c", "ba"),
            ("Deployment:a", "Job:b CronJob:c Pod:d:hook", "a"),
            ("Deployment:a", "Deployment:a:zero", "a"),
            ("Deployment:a", "Rollout:b", ""),
            ("Deployment:a Deployment:b", "Deployment:b", ""),
            ("Deployment:a Deployment:b:kept", "", ""),
            ("Deployment:a:zero Job:b Service:c", "Service:c", ""),
            ("CronJob:a Service:c", "Service:c", "a"),
            ("Namespace:n Service:a", "Namespace:n", "a"),
            ("Service:a Service:b:kept", "", "a"),
            ("Deployment:a", "Deployment:a:Recreate", "a"),
            ("Deployment:a:surge", "Deployment:a:Recreate", ""),
            ("Deployment:a:Recreate", "Deployment:a", ""),
        ] {
            let (old, new) = (workload(before), workload(after));
            let mut changes = difference::between(Some(&old), Some(&new), true);
            mark_emptied(&mut changes, &old, &new);
            mark_stuck_strategies(&mut changes, &old, &new);
            let marked: String =
                changes.iter().filter(|it| it.danger.is_some()).map(|it| &*it.name).collect();
            assert_eq!(marked, expected, "{before} to {after}");
        }
    }
}
