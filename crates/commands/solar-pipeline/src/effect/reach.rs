//! How far an edit reaches, by the kind of its object.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use solar_api::names;
use solar_core::naming::selector;
use solar_core::targets::CachedTarget;

use super::{Edit, union};
use crate::orders;
use crate::stamp::Stamp;

/// The fields of a Registry that no cluster sees.
const ONLY_FOR_ACCESS: [&str; 6] =
    ["discovery", "flavor", "scanInterval", "solarSecretRef", "webhookPath", "webhookSecretRef"];

/// Some Targets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Targets {
    /// The Target with this namespace and name.
    Named(String, String),
    Matching(LabelSelector),
    /// Those that match exactly one of two selectors.
    Between(LabelSelector, LabelSelector),
}

impl Targets {
    /// An invalid selector selects nothing.
    pub fn include(&self, target: &CachedTarget) -> bool {
        let (own, matches) = (&target.meta.name, |it| selector::matches(it, &target.labels) == Ok(true));
        match self {
            Self::Named(namespace, name) => *own.name == **name && *own.namespace == **namespace,
            Self::Matching(selector) => matches(selector),
            Self::Between(old, new) => matches(old) != matches(new),
        }
    }
}

/// A part of an effect. Releases and Registries are in the namespace of the changed object.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Reach {
    /// All workloads that use the object.
    Whole,
    /// No workload.
    Nothing,
    /// The Release has other values for these Targets.
    Overrides(Targets),
    /// This Release comes to these Targets, or leaves them.
    Binds(String, Targets),
    /// These Targets gain or lose the pull settings of this Registry.
    Pulls(String, Targets),
    /// These labels of the Target have changed, from these values.
    Labels(BTreeMap<String, Option<String>>),
    /// These keys at the top of the Target's userdata have changed.
    Userdata(Vec<String>),
    /// The grant has changed for this namespace.
    Grants(String),
    /// Only the controller's access to the Registry has changed.
    Access,
}

/// Returns the keys whose values differ between two maps.
fn changed<'a>(old: &'a Value, new: &'a Value) -> BTreeSet<&'a str> {
    let keys = [old, new].into_iter().filter_map(Value::as_object).flat_map(serde_json::Map::keys);
    keys.map(String::as_str).filter(|it| old.get(it) != new.get(it) && *it != names::SET_LABEL).collect()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn selector_in(spec: &Value) -> Option<LabelSelector> {
    LabelSelector::deserialize(spec.get("targetSelector")?).ok()
}

pub(super) fn of(edit: &Edit<'_>) -> Vec<Reach> {
    // The difference only describes the commit if the stored object is that of the commit before, without a hotfix.
    let is_from_git = |it: &&Value| Stamp::of(it).is_some_and(|stamp| stamp.edited(it).is_empty());
    let both = edit.before.filter(is_from_git).zip(edit.after);
    let found = match (edit.key.own_kind(), both) {
        (Some("Release"), _) => of_release(edit, both),
        (Some("Profile" | "ReleaseBinding"), _) => of_binding(edit, "releaseRef", Reach::Binds),
        (Some("RegistryBinding"), _) => of_binding(edit, "registryRef", Reach::Pulls),
        (Some("ReferenceGrant"), _) => of_grant(edit),
        (Some("Target"), Some((old, new))) => of_target(old, new),
        (Some("Registry"), Some((old, new))) => {
            let fields = changed(&old["spec"], &new["spec"]);
            Vec::from_iter(
                (old != new && fields.iter().all(|it| ONLY_FOR_ACCESS.contains(it))).then_some(Reach::Access),
            )
        }
        _ => Vec::new(),
    };
    if found.is_empty() { vec![Reach::Whole] } else { found }
}

fn of_release(edit: &Edit<'_>, both: Option<(&Value, &Value)>) -> Vec<Reach> {
    if let Some((old, new)) = both.filter(|(old, new)| only_freezes_or_thaws(old, new)) {
        let is_released = !orders::is_paused(&orders::of(new)) && may_have_open_rollout(old);
        return vec![if is_released { Reach::Whole } else { Reach::Nothing }];
    }
    let binds = |targets| Reach::Binds(edit.key.name.clone(), targets);
    let [old, new] = [edit.before, edit.after].map(|it| selector_in(&it?["spec"]));
    let moved = match (old, new) {
        (old, _) if edit.after.is_none() => return vec![binds(Targets::Matching(old.unwrap_or_default()))],
        (old, new) if old == new || edit.before.is_none() => None,
        (Some(old), Some(new)) => Some(Targets::Between(old, new)),
        (old, new) => old.or(new).map(Targets::Matching),
    };
    let is_narrow = |(old, new): &(&Value, &Value)| {
        changed(&old["spec"], &new["spec"]).iter().all(|it| ["overrides", "targetSelector"].contains(it))
            && changed(&old["metadata"]["labels"], &new["metadata"]["labels"]).is_empty()
    };
    let mut found = match both.filter(is_narrow) {
        Some((old, new)) => of_overrides(items(&old["spec"]["overrides"]), items(&new["spec"]["overrides"])),
        None => vec![Reach::Whole],
    };
    found.extend(moved.map(binds));
    found
}

/// Returns whether git has changed `paused` of a Release, and nothing else.
fn only_freezes_or_thaws(old: &Value, new: &Value) -> bool {
    let [before, after] = [old, new].map(|it| Stamp::of(it).and_then(|mut it| it.orders.remove("paused")));
    let (old_spec, new_spec) = (&old["spec"], &new["spec"]);
    before != after
        && changed(old_spec, new_spec).iter().all(|it| *it == "rollout")
        && changed(&old_spec["rollout"], &new_spec["rollout"]).iter().all(|it| *it == "paused")
        && changed(&old["metadata"]["labels"], &new["metadata"]["labels"]).is_empty()
}

/// Returns `false` if the status of `release` is current, and its revision is complete or withdrawn.
fn may_have_open_rollout(release: &Value) -> bool {
    let (status, state) = (&release["status"], &release["status"]["rollout"]);
    let is_over = state["phase"] == "Complete"
        || items(&state["withdrawn"]).iter().any(|it| it["revision"] == state["revision"]);
    !is_over || status["observedGeneration"] != release["metadata"]["generation"]
}

fn of_overrides(old: &[Value], new: &[Value]) -> Vec<Reach> {
    let is_kept = |it: &&Value| old.contains(it) && new.contains(it);
    let is_reordered = old.iter().filter(is_kept).ne(new.iter().filter(is_kept));
    let selectors = old.iter().chain(new).filter(|it| is_reordered || !is_kept(it)).map(selector_in);
    selectors.fold(Vec::new(), |all, it| {
        union(&all, &[Reach::Overrides(Targets::Matching(it.unwrap_or_default()))])
    })
}

fn of_binding(edit: &Edit<'_>, reference: &str, reach: fn(String, Targets) -> Reach) -> Vec<Reach> {
    let side = |object: &Value| {
        let (spec, target) = (&object["spec"], &object["spec"]["targetRef"]);
        let namespace =
            target["namespace"].as_str().filter(|it| !it.is_empty()).unwrap_or(&edit.key.namespace);
        let targets = match target["name"].as_str() {
            Some(name) => Targets::Named(namespace.to_owned(), name.to_owned()),
            None => Targets::Matching(selector_in(spec).unwrap_or_default()),
        };
        (text(&spec[reference]["name"]), targets)
    };
    match (edit.before.map(side), edit.after.map(side)) {
        (Some((name, Targets::Matching(old))), Some((same, Targets::Matching(new))))
            if name == same && old != new =>
        {
            vec![reach(name, Targets::Between(old, new))]
        }
        (old, new) => {
            union(old.as_slice(), new.as_slice()).into_iter().map(|(name, on)| reach(name, on)).collect()
        }
    }
}

fn of_grant(edit: &Edit<'_>) -> Vec<Reach> {
    let [old, new] = [edit.before, edit.after].map(|it| &it.unwrap_or(&Value::Null)["spec"]);
    let is_narrow = changed(old, new).into_iter().eq(["from"]);
    let (old, new) = (items(&old["from"]), items(&new["from"]));
    let entries = old.iter().chain(new).filter(|it| !(is_narrow && old.contains(it) && new.contains(it)));
    entries.map(|it| text(&it["namespace"])).collect::<BTreeSet<_>>().into_iter().map(Reach::Grants).collect()
}

fn of_target(old: &Value, new: &Value) -> Vec<Reach> {
    let in_both = |part: &str, field: &str| changed(&old[part][field], &new[part][field]);
    let is_suspended = |it: &Value| it["metadata"]["annotations"][names::SUSPEND_ANNOTATION] == "true";
    let is_whole = old == new
        || is_suspended(old) && !is_suspended(new)
        || in_both("metadata", "annotations")
            .iter()
            .any(|it| it.starts_with(names::IDENTITY_ANNOTATION_PREFIX))
        || changed(&old["spec"], &new["spec"]).iter().any(|it| !["userdata", "reportInterval"].contains(it));
    let earlier = |key: &str| (key.to_owned(), old["metadata"]["labels"].get(key).map(text));
    let labels: BTreeMap<_, _> = in_both("metadata", "labels").into_iter().map(earlier).collect();
    let userdata: Vec<_> = in_both("spec", "userdata").into_iter().map(str::to_owned).collect();
    let mut found = Vec::from_iter(is_whole.then_some(Reach::Whole));
    found.extend((!labels.is_empty()).then_some(Reach::Labels(labels)));
    found.extend((!userdata.is_empty()).then_some(Reach::Userdata(userdata)));
    // Without any difference, the commit may catch up with a label that was set by hand.
    let is_other = old["spec"] != new["spec"]
        || in_both("metadata", "annotations").iter().any(|it| *it != names::APPLIED_ANNOTATION);
    found.extend((found.is_empty() && is_other).then_some(Reach::Nothing));
    found
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use solar_core::naming::object::ObjectName;

    use super::*;
    use crate::effect::Effect;
    use crate::record::Key;

    #[test]
    fn an_edit_reaches_no_further_than_its_fields() {
        let ring = |it: &str| json!({ "targetSelector": { "matchLabels": { "ring": it } } });
        let overrides =
            |all: &[&str]| json!({ "overrides": all.iter().map(|it| ring(it)).collect::<Vec<_>>() });
        let from = |all: &[&str]| json!({ "from": all.iter().map(|it| json!({ "namespace": it })).collect::<Vec<_>>() });
        let to = |it: &str| json!({ "targetRef": { "name": it }, "releaseRef": { "name": "web" } });
        for (kind, old, new, expected) in [
            ("Release", ring("a"), ring("a"), "whole"),
            ("Release", json!(null), ring("a"), "whole"),
            ("Release", ring("a"), json!(null), "binds x matching a"),
            ("Release", ring("a"), ring("b"), "binds x between a b"),
            ("Release", ring("a"), json!({ "priority": 1 }), "whole binds x matching a"),
            ("Release", overrides(&["a"]), overrides(&["b", "a"]), "overrides matching b"),
            (
                "Release",
                overrides(&["a", "b"]),
                overrides(&["b", "a"]),
                "overrides matching a overrides matching b",
            ),
            ("ReleaseBinding", to("a"), to("b"), "binds web named n a binds web named n b"),
            ("RegistryBinding", ring("a"), ring("b"), "pulls between a b"),
            ("ReferenceGrant", from(&["a"]), from(&["a", "b"]), "grants b"),
            ("Registry", json!({}), json!({ "scanInterval": "1h" }), "access"),
            ("Registry", json!({}), json!({ "hostname": "a" }), "whole"),
            ("Target", json!({}), json!({ "userdata": { "site": 1 } }), "userdata site"),
            ("Target", json!({}), json!({ "reportInterval": "1h" }), "nothing"),
            ("Target", json!({}), json!({ "formerNames": ["a"] }), "whole"),
        ] {
            let key = &Key::own(kind, &ObjectName::new("n", "x"));
            let [before, after] = [old, new].map(|spec| {
                let hashes = crate::stamp::hashes(key, &json!({ "spec": spec }));
                let stamp = json!({ "set": "", "key": key, "manifest": "", "spec": hashes }).to_string();
                let metadata = json!({ "namespace": "n", "name": "x", "annotations": { names::APPLIED_ANNOTATION: stamp } });
                spec.is_object().then(|| json!({ "metadata": metadata, "spec": spec }))
            });
            let stored = json!(of(&Edit { key, before: before.as_ref(), after: after.as_ref() })).to_string();
            let words = stored
                .split(|it: char| !it.is_alphabetic())
                .filter(|it| !["", "matchLabels", "ring"].contains(it));
            assert_eq!(words.collect::<Vec<_>>().join(" "), expected, "{kind} {after:?}");
        }
    }

    #[test]
    fn a_freeze_reaches_nothing_and_a_thaw_only_the_rollout_that_it_releases() {
        let key = &Key::own("Release", &ObjectName::new("n", "x"));
        // Whether git pauses, and whether the stored Release is paused.
        let release = |[in_git, paused]: [bool; 2], priority: u8, phase: &str| {
            let spec = json!({ "priority": priority, "rollout": { "paused": paused } });
            let hashes = crate::stamp::hashes(key, &json!({ "spec": spec }));
            let orders = if in_git { json!({ "paused": true }) } else { json!({}) };
            let stamp = json!({ "set": "", "key": key, "manifest": "", "spec": hashes, "orders": orders });
            let annotations = json!({ names::APPLIED_ANNOTATION: stamp.to_string() });
            json!({
                "metadata": { "namespace": "n", "name": "x", "generation": 2, "annotations": annotations },
                "spec": spec,
                "status": { "observedGeneration": if phase == "stale" { 1 } else { 2 }, "rollout": { "phase": phase.replace("stale", "Complete") } },
            })
        };
        let (open, frozen, by_command) = ([false, false], [true, true], [false, true]);
        for (old, new, priority, phase, expected) in [
            (open, frozen, 0, "Staged", Reach::Nothing),
            (by_command, frozen, 0, "Staged", Reach::Nothing),
            (open, frozen, 1, "Complete", Reach::Whole),
            (frozen, open, 0, "Staged", Reach::Whole),
            (frozen, open, 0, "Complete", Reach::Nothing),
            (frozen, open, 0, "stale", Reach::Whole),
            (frozen, by_command, 0, "Staged", Reach::Nothing),
        ] {
            let (before, after) = (release(old, 0, phase), release(new, priority, phase));
            let found = of(&Edit { key, before: Some(&before), after: Some(&after) });
            assert_eq!(found, [expected], "{old:?} {new:?} {priority} {phase}");
        }
    }

    #[test]
    fn the_effect_of_a_secret_has_nothing_of_it() {
        let key = &Key::try_from("Secret./n/x".to_owned()).unwrap();
        let [old, new] =
            ["a", "b"].map(|it| json!({ "metadata": { "labels": { "x": it } }, "data": { "x": it } }));
        assert_eq!(json!(Effect::of(&Edit { key, before: Some(&old), after: Some(&new) })), json!({}));
    }
}
