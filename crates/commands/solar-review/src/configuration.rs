//! Finds the changes of ConfigMaps and Secrets that no Pod tries, because their Pods do not restart, and the losses that stop new Pods.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::generated;
use crate::objects::{Key, Object, Objects, Role, items, random_paths};

/// The domain of the annotations of Stakater's Reloader.
const RELOADER: &str = "reloader.stakater.com";
/// The annotation with which Wave restarts a workload.
const WAVE: &str = "wave.pusher.com/update-on-config-change";

/// How the user can make the Pods restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Remedy {
    /// The chart is made of manifests, and has no checksums.
    Field,
    /// The chart has templates of its own.
    Checksum,
    /// The patches change the configuration, or drop the checksum.
    Patch,
    /// With `OnDelete`, a new template replaces no Pod.
    Strategy,
    /// The Pods name an encrypted Secret itself, and not its copy from `restartOnConfig`. Even a new Pod may read the old content.
    Copy,
    /// The Pods belong to another Release.
    Move,
}

impl Remedy {
    fn problem(self) -> &'static str {
        match self {
            Self::Copy => "may start before Flux has decrypted it",
            Self::Move => "do not restart, or restart too early",
            _ => "do not restart",
        }
    }

    fn advice(self) -> &'static str {
        match self {
            Self::Field => "Set spec.restartOnConfig to true",
            Self::Checksum => {
                "Give the Pods an annotation with a checksum of it in the chart, or change one of their annotations in this commit"
            }
            Self::Patch => {
                "No checksum covers spec.helm.patches, so also change an annotation of the Pods there"
            }
            Self::Strategy => "Set their updateStrategy to RollingUpdate",
            Self::Copy => {
                "Set spec.restartOnConfig to true, and refer to the Secret in the folder, not in spec.helm.patches"
            }
            Self::Move => "Move it into their Release, or restart them in this commit, with spec.dependsOn",
        }
    }
}

/// One reference of a Pod to a ConfigMap or a Secret.
struct Use<'a> {
    kind: &'static str,
    name: &'a str,
    /// The entries that it reads. Empty for all.
    entries: Vec<&'a str>,
    is_volume: bool,
    is_optional: bool,
}

impl Use<'_> {
    /// Returns whether it reads one of the `entries`, if it names `key`.
    fn reads(&self, key: &Key, entries: &BTreeSet<String>) -> bool {
        self.kind == key.kind
            && entries.iter().any(|it| self.entries.is_empty() || self.entries.contains(&it.as_str()))
    }
}

fn containers(spec: &Value) -> impl Iterator<Item = &Value> {
    items(&spec["containers"]).chain(items(&spec["initContainers"]))
}

/// Returns the entries that the containers in `spec` mount from `volume`, unless one of them mounts all.
fn sub_paths<'a>(spec: &'a Value, volume: Option<&Value>) -> Option<Vec<&'a str>> {
    let mounts = containers(spec).flat_map(|it| items(&it["volumeMounts"]));
    let is_key = |path: &&str| !["", "."].contains(path) && !path.starts_with("..") && !path.contains('/');
    mounts.filter(|it| it.get("name") == volume).map(|it| it["subPath"].as_str().filter(is_key)).collect()
}

/// Returns the references in a Pod `template`. The template for `restartOnConfig` follows the same fields.
fn uses(template: &Value) -> Vec<Use<'_>> {
    uses_in(&template["spec"], &template["spec"], None)
}

/// The same for a `part` of its `spec`, which may lie in a `volume`.
fn uses_in<'a>(spec: &'a Value, part: &'a Value, volume: Option<&Value>) -> Vec<Use<'a>> {
    let volume = volume.or(part.get("name"));
    let mut found: Vec<_> = items(part).flat_map(|it| uses_in(spec, it, volume)).collect();
    for (field, value) in part.as_object().into_iter().flatten() {
        let kind = match field.as_str() {
            "configMap" | "configMapRef" | "configMapKeyRef" => "ConfigMap",
            "secret" | "secretRef" | "secretKeyRef" => "Secret",
            _ => {
                found.extend(uses_in(spec, value, volume));
                continue;
            }
        };
        let is_volume = !field.ends_with("Ref");
        let mut entries: Vec<_> =
            items(&value["items"]).chain([value]).filter_map(|it| it["key"].as_str()).collect();
        if entries.is_empty() && is_volume {
            entries = sub_paths(spec, volume).unwrap_or_default();
        }
        let name = value["secretName"].as_str().or(value["name"].as_str()).unwrap_or_default();
        found.push(Use { kind, name, entries, is_volume, is_optional: value["optional"] == true });
    }
    found
}

/// Returns the template of an object that replaces its Pods when that changes, such as a Deployment or Argo's Rollout.
pub(crate) fn pod_template<'a>(key: &Key, Object { role, value }: &'a Object) -> Option<&'a Value> {
    let (spec, kind) = (&value["spec"], key.kind.as_str());
    let keeps_pods = kind.ends_with("Job") || ["ReplicaSet", "ReplicationController"].contains(&kind);
    let has_pods = !spec["selector"].is_null() && spec["template"]["spec"]["containers"].is_array();
    (has_pods && !keeps_pods && *role != Role::Hook).then(|| &spec["template"])
}

/// Returns the references of any `object` that starts Pods, also of a Job or a CronJob, or that is a Pod.
fn all_uses(object: &Value) -> Vec<Use<'_>> {
    let places = [&object["spec"]["jobTemplate"]["spec"]["template"], &object["spec"]["template"], object];
    places.into_iter().filter(|it| it["spec"]["containers"].is_array()).flat_map(uses).collect()
}

/// Returns whether a Pod `template` uses the Secret `name`.
pub(crate) fn names_secret(template: &Value, name: &str) -> bool {
    uses(template).iter().any(|it| it.kind == "Secret" && it.name == name)
}

fn entries(config: &Value) -> BTreeMap<&str, &Value> {
    let fields = ["binaryData", "data", "stringData"].into_iter().filter_map(|it| config[it].as_object());
    fields.flatten().map(|(key, value)| (key.as_str(), value)).collect()
}

/// A ConfigMap or a Secret whose entries change, or that is deleted.
#[derive(Clone, Debug)]
pub(crate) struct Changed {
    pub key: Key,
    /// Where it lies on the cluster.
    pub namespace: String,
    /// The keys of the entries that differ. Empty if it is deleted, or replaced by one with another hash.
    pub entries: BTreeSet<String>,
    /// What Pods can no longer refer to: the name of an object, or that name with the key of an entry.
    pub lost: Vec<(String, Option<String>)>,
    after: Value,
    /// Whether Pods of its own workload read the change. Those of a generated name are assumed to follow it.
    pub is_read: bool,
}

impl Changed {
    /// Returns what changes from `old` to `new`, for a workload in `namespace`.
    pub fn all(old: &Objects, new: &Objects, namespace: &str) -> Vec<Self> {
        let predecessors = generated::predecessors(old, new);
        let of = |(earlier, Object { role, value }): (&Key, &Object)| {
            let key = predecessors.iter().find(|(_, it)| **it == earlier).map_or(earlier, |(key, _)| *key);
            let next = new.get(key).map_or(value, |it| &it.value);
            let (before, after) = (entries(value), entries(next));
            let is_deleted = *role == Role::Ordinary && !new.contains_key(earlier);
            let mut lost = Vec::from_iter(is_deleted.then(|| (earlier.name.clone(), None)));
            let removed = before.keys().filter(|it| !after.contains_key(*it));
            lost.extend(removed.map(|it| (key.name.clone(), Some((*it).to_owned()))));
            let differing = before.keys().chain(after.keys()).filter(|it| before.get(*it) != after.get(*it));
            let entries: BTreeSet<_> =
                differing.filter(|_| key == earlier).map(|it| (*it).to_owned()).collect();
            if entries.is_empty() && lost.is_empty() {
                return None;
            }
            let is_read = entries.is_empty() && generated::stem(&key.name).is_some();
            let (place, after) = (key.namespace_or(namespace).to_owned(), next.clone());
            let changed = Self { key: key.clone(), namespace: place, entries, lost, after, is_read };
            Some(Self { is_read: is_read || changed.is_read_in(new, namespace), ..changed })
        };
        old.iter().filter(|(key, _)| key.is_configuration()).filter_map(of).collect()
    }

    /// Returns a danger for each loss that Pods among the `objects` of a workload in `namespace` need. `of_release` follows their names.
    pub fn dangers(&self, objects: &Objects, namespace: &str, of_release: &str) -> Vec<(Key, String)> {
        let near = objects.iter().filter(|(key, _)| key.namespace_or(namespace) == self.namespace);
        let danger = |(name, entry): &(String, Option<String>)| {
            let is_meant = |kind: &str, named: &str| kind == self.key.kind && named == name.as_str();
            let is_provided = entry.is_none() && near.clone().any(|(key, _)| is_meant(&key.kind, &key.name));
            let needs = |it: &Use<'_>| {
                let names_entry = entry.as_deref().is_none_or(|entry| it.entries.contains(&entry));
                is_meant(it.kind, it.name) && names_entry && !it.is_optional
            };
            let readers = near.clone().filter(|(_, it)| all_uses(&it.value).iter().any(needs));
            let owners = readers.map(|(key, _)| key.title()).collect::<Vec<_>>().join(" and ");
            let what = entry.as_ref().map_or_else(|| format!("name {name}"), |it| format!("key {it}"));
            let why =
                format!("the Pods of {owners}{of_release} still use the {what}, so new ones may not start");
            (!owners.is_empty() && !is_provided).then(|| (self.key.clone(), why))
        };
        self.lost.iter().filter_map(danger).collect()
    }

    /// Returns whether Pods among the `objects` of a workload in `namespace` read the change.
    pub fn is_read_in(&self, objects: &Objects, namespace: &str) -> bool {
        let near = objects.iter().filter(|(key, _)| key.namespace_or(namespace) == self.namespace);
        let used = near.filter_map(|(key, it)| pod_template(key, it)).flat_map(uses);
        // The name of a copy from `restartOnConfig` has one or two hashes.
        used.filter(|it| it.reads(&self.key, &self.entries))
            .flat_map(|it| std::iter::successors(Some(it.name), |name| generated::stem(name)))
            .any(|name| name == self.key.name)
    }

    /// Returns a sentence that ends with `more`, unless Pods of its own workload read the change.
    pub fn unread(&self, more: &str) -> Option<String> {
        let (title, verb) =
            (self.key.title(), if self.entries.is_empty() { "is deleted" } else { "changes" });
        (!self.is_read).then(|| format!("{title} {verb}, but no Pod is known to try the change. {more}"))
    }
}

/// Returns whether an operator restarts the Pods of `owner` after a change of `config`, or a sidecar has them read it again.
fn is_reloaded(owner: &Value, used: &Use<'_>, config: &Value) -> bool {
    let (template, kind) = (&owner["spec"]["template"], used.kind.to_lowercase());
    let of_config = |name: &str| config["metadata"]["annotations"][format!("{RELOADER}/{name}")] == "true";
    let is_annotated = [owner, template].into_iter().map(|it| &it["metadata"]["annotations"]).any(|all| {
        let is_on = |key: String| all[key] == "true";
        let mut listed = all[format!("{kind}.{RELOADER}/reload")].as_str().unwrap_or_default().split(',');
        // Reloader also takes regular expressions, which are assumed to match.
        let by_reloader = listed.any(|it| it.trim() == used.name || it.contains(['*', '+', '[', '|']))
            || is_on(format!("{RELOADER}/auto"))
            || is_on(format!("{kind}.{RELOADER}/auto"))
            || is_on(format!("{RELOADER}/search")) && of_config("match");
        by_reloader && !of_config("ignore") || all[WAVE] == "true"
    });
    let mut names = containers(&template["spec"]).filter_map(|it| it["name"].as_str());
    is_annotated || used.is_volume && names.any(|it| it.contains("reload"))
}

/// Returns a sentence for each of the `changed` objects whose old content the Pods of a workload in `namespace` may keep.
///
/// That workload has the objects `new`, and `old` before an upgrade. `of_release` follows their names.
pub(crate) fn untried(
    changed: &[Changed],
    (old, new): (Option<&Objects>, &Objects),
    namespace: &str,
    (of_release, remedy): (&str, Remedy),
) -> BTreeSet<String> {
    let mut owners: BTreeMap<(&Key, Remedy), BTreeSet<String>> = BTreeMap::new();
    for (owner, object) in new.iter().filter(|(_, it)| it.value["spec"]["replicas"] != 0) {
        let Some(template) = pod_template(owner, object) else { continue };
        // A random field gets another value with each upgrade.
        let stays = old.is_none_or(|old| {
            old.get(owner).and_then(|it| pod_template(owner, it)) == Some(template)
                && random_paths(template).is_empty()
        });
        let is_manual = object.value["spec"]["updateStrategy"]["type"] == "OnDelete"
            && old.is_none_or(|old| old.contains_key(owner));
        for used in uses(template) {
            let place = (used.name, owner.namespace_or(namespace));
            for Changed { key, entries, after, .. } in
                changed.iter().filter(|it| (&*it.key.name, &*it.namespace) == place)
            {
                let remedy = match (is_manual, after["sops"].is_object() && remedy != Remedy::Move, stays) {
                    (true, ..) => Remedy::Strategy,
                    (_, true, _) => Remedy::Copy,
                    (.., true) => remedy,
                    _ => continue,
                };
                if used.reads(key, entries) && !is_reloaded(&object.value, &used, after) {
                    owners.entry((key, remedy)).or_default().insert(owner.title());
                }
            }
        }
    }
    let sentence = |((key, remedy), owners): ((&Key, Remedy), BTreeSet<String>)| {
        format!(
            "{} changes, but the Pods of {}{} {}, so a mistake in it would pass all stages. {}",
            key.title(),
            Vec::from_iter(owners).join(" and "),
            of_release,
            remedy.problem(),
            remedy.advice()
        )
    };
    owners.into_iter().map(sentence).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::objects::{RANDOM, collect};

    /// Returns a ConfigMap and a Secret whose entry `a` is `text`, and a Deployment with `more` merged into it.
    fn workload(text: &str, more: &Value) -> Objects {
        let config = |kind: &str| json!({ "apiVersion": "v1", "kind": kind, "metadata": { "name": "c" }, "data": { "a": text, "b": "same" } });
        let spec = json!({ "selector": {}, "template": { "spec": { "containers": [] } } });
        let mut owner = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "web" }, "spec": spec });
        json_patch::merge(&mut owner, more);
        collect(Vec::new(), vec![config("ConfigMap"), config("Secret"), owner], "own")
    }

    fn pod(spec: &Value) -> Value {
        json!({ "spec": { "template": { "spec": spec } } })
    }

    fn untried(old: &Objects, new: &Objects) -> BTreeSet<String> {
        super::untried(&Changed::all(old, new, "own"), (Some(old), new), "own", ("", Remedy::Field))
    }

    fn kinds(old: &Objects, new: &Objects) -> String {
        untried(old, new).iter().filter_map(|it| it.split(' ').next()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_change_is_untried_if_a_pod_reads_the_entry() {
        let env = |source: Value| json!({ "containers": [{ "env": [{ "valueFrom": source }] }] });
        let volume = |volume: Value| json!({ "volumes": [volume] });
        let named = json!({ "name": "c" });
        let mounted = |paths: &[&str]| {
            let mounts: Vec<_> = paths.iter().map(|it| json!({ "name": "v", "subPath": it })).collect();
            json!({ "containers": [{ "volumeMounts": mounts }], "volumes": [{ "name": "v", "configMap": named }] })
        };
        for (spec, expected) in [
            (json!({}), ""),
            (mounted(&["b"]), ""),
            (mounted(&["b", "a"]), "ConfigMap"),
            (mounted(&["b", ""]), "ConfigMap"),
            (mounted(&["..data"]), "ConfigMap"),
            (json!({ "imagePullSecrets": [named] }), ""),
            (json!({ "containers": [{ "envFrom": [{ "configMapRef": named }] }] }), "ConfigMap"),
            (json!({ "initContainers": [{ "envFrom": [{ "secretRef": named }] }] }), "Secret"),
            (env(json!({ "secretKeyRef": { "name": "c", "key": "a" } })), "Secret"),
            (env(json!({ "configMapKeyRef": { "name": "c", "key": "b" } })), ""),
            (volume(json!({ "secret": { "secretName": "c" } })), "Secret"),
            (volume(json!({ "configMap": { "name": "other" } })), ""),
            (volume(json!({ "configMap": { "name": "c", "items": [{ "key": "b" }] } })), ""),
            (
                volume(json!({ "projected": { "sources": [{ "configMap": named }, { "secret": named }] } })),
                "ConfigMap Secret",
            ),
            (
                json!({ "containers": [{ "name": "config-reloader" }], "volumes": [{ "configMap": named }] }),
                "",
            ),
            (
                json!({ "containers": [{ "name": "config-reloader", "envFrom": [{ "secretRef": named }] }] }),
                "Secret",
            ),
        ] {
            let [old, new] = ["1", "2"].map(|text| workload(text, &pod(&spec)));
            assert_eq!((kinds(&old, &new).as_str(), kinds(&old, &old).as_str()), (expected, ""), "{spec}");
        }
    }

    /// Returns the object `owner`, and a ConfigMap for each word, which is its name and its keys. The key `kept` keeps it.
    fn beside(owner: &Value, words: &str) -> Objects {
        let config = |word: &str| {
            let (name, keys) = word.split_once(':').unwrap();
            let data: BTreeMap<_, _> = keys.split(',').map(|key| (key, "text")).collect();
            let policy = if keys == "kept" { "keep" } else { "" };
            let metadata = json!({ "name": name, "annotations": { "helm.sh/resource-policy": policy } });
            json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data })
        };
        collect(Vec::new(), words.split_whitespace().map(config).chain([owner.clone()]).collect(), "own")
    }

    fn dangers(owner: &Value, before: &str, after: &str) -> Vec<String> {
        let new = beside(owner, after);
        let changed = Changed::all(&beside(owner, before), &new, "own");
        changed.iter().flat_map(|it| it.dangers(&new, "own", "")).map(|(_, why)| why).collect()
    }

    #[test]
    fn a_loss_is_dangerous_if_a_pod_requires_the_name_or_the_key() {
        let all = |name: &str| json!({ "configMapRef": { "name": name } });
        let one = |name: &str| json!({ "configMapKeyRef": { "name": name, "key": "a" } });
        let listed = json!({ "configMap": { "name": "c", "items": [{ "key": "a" }] } });
        for (reference, before, after, expected) in [
            (all("c"), "c:a", "", Some("name c")),
            (all("c"), "c:a", "d:a", Some("name c")),
            (all("d"), "c:a", "d:a", None),
            (all("c"), "c:kept", "", None),
            (all("c"), "c:a,b", "c:b", None),
            (all("c"), "", "", None),
            (one("c"), "c:a", "", Some("name c")),
            (one("c"), "c:a,b", "c:b", Some("key a")),
            (one("c"), "c:a,b", "c:a", None),
            (listed, "c:a,b", "c:b", Some("key a")),
            (json!({ "secretRef": { "name": "c" } }), "c:a", "", None),
            (json!({ "configMapRef": { "name": "c", "optional": true } }), "c:a", "", None),
            (json!({ "configMapRef": { "name": "c", "optional": false } }), "c:a", "", Some("name c")),
            (json!({ "configMapKeyRef": { "name": "c", "key": "a", "optional": true } }), "c:a", "c:b", None),
            (one("c-222222"), "c-111111:a", "c-222222:a", None),
            (one("c-111111"), "c-111111:a", "c-222222:a", Some("name c-111111")),
            (one("c-222222"), "c-111111:a", "c-222222:b", Some("key a")),
        ] {
            let spec = json!({ "containers": [reference] });
            let owner = json!({ "kind": "Pod", "metadata": { "name": "p" }, "spec": spec });
            let sentence =
                |it: &str| format!("the Pods of Pod p still use the {it}, so new ones may not start");
            let expected = Vec::from_iter(expected.map(sentence));
            assert_eq!(dangers(&owner, before, after), expected, "{reference}: {before} to {after}");
        }
    }

    #[test]
    fn all_that_starts_pods_in_the_namespace_can_miss_an_object() {
        let spec = json!({ "containers": [{ "envFrom": [{ "configMapRef": { "name": "c" } }] }] });
        for (kind, namespace, mut owner, expected) in [
            ("Deployment", "own", pod(&spec), 1),
            ("Deployment", "other", pod(&spec), 0),
            ("Job", "own", pod(&spec), 1),
            ("CronJob", "own", json!({ "spec": { "jobTemplate": pod(&spec) } }), 1),
            ("Other", "own", json!({ "spec": { "configMapRef": { "name": "c" } } }), 0),
        ] {
            owner["kind"] = kind.into();
            owner["metadata"] = json!({ "name": "p", "namespace": namespace });
            assert_eq!(dangers(&owner, "c:a", "").len(), expected, "{kind} in {namespace}");
            let old = beside(&owner, "c:a");
            let changed = Changed::all(&old, &Objects::new(), "own");
            assert!(changed[0].dangers(&old, "own", "").is_empty(), "{kind} brings its own");
        }
    }

    #[test]
    fn a_change_is_read_through_a_copy_that_has_the_entry() {
        for (name, key, expected) in [
            ("c", "a", true),
            ("c-0123456789ab", "a", true),
            ("c-01234567-0123456789ab", "a", true),
            ("c-01234567-0123456789ab", "b", false),
            ("c-other", "a", false),
        ] {
            let spec = pod(
                &json!({ "containers": [{ "env": [{ "secretKeyRef": { "name": name, "key": key } }] }] }),
            );
            let [old, new] = ["1", "2"].map(|text| workload(text, &spec));
            let changed = Changed::all(&old, &new, "own");
            assert_eq!([changed[0].is_read, changed[1].is_read], [false, expected], "{name} {key}");
        }
    }

    #[test]
    fn only_pods_that_keep_running_with_the_old_setting_count() {
        let both = pod(
            &json!({ "volumes": [{ "configMap": { "name": "c" } }, { "secret": { "secretName": "c" } }] }),
        );
        let annotated = |key: &str, value: &str| json!({ "metadata": { "annotations": { key: value } } });
        let in_template = |more: Value| json!({ "spec": { "template": more } });
        for (more, expected) in [
            (json!({ "kind": "Rollout" }), "ConfigMap Secret"),
            (json!({ "kind": "Job" }), ""),
            (json!({ "metadata": { "namespace": "own" } }), "ConfigMap Secret"),
            (json!({ "metadata": { "namespace": "other" } }), ""),
            (json!({ "spec": { "replicas": 0 } }), ""),
            (annotated("helm.sh/hook", "test"), ""),
            (in_template(annotated("restart", RANDOM)), ""),
            (annotated("reloader.stakater.com/auto", "true"), ""),
            (annotated("reloader.stakater.com/auto", "false"), "ConfigMap Secret"),
            (annotated("reloader.stakater.com/search", "true"), "ConfigMap Secret"),
            (in_template(annotated("secret.reloader.stakater.com/auto", "true")), "ConfigMap"),
            (annotated("configmap.reloader.stakater.com/reload", "b, c"), "Secret"),
            (annotated("configmap.reloader.stakater.com/reload", "b"), "ConfigMap Secret"),
            (annotated(WAVE, "true"), ""),
        ] {
            let mut owner = both.clone();
            json_patch::merge(&mut owner, &more);
            assert_eq!(kinds(&workload("1", &owner), &workload("2", &owner)), expected, "{more}");
        }
        let mut restarted = both.clone();
        json_patch::merge(&mut restarted, &in_template(annotated("checksum", "2")));
        assert_eq!(kinds(&workload("1", &both), &workload("2", &restarted)), "");
        restarted["spec"]["updateStrategy"]["type"] = "OnDelete".into();
        let found = untried(&workload("1", &both), &workload("2", &restarted));
        assert_eq!(found.iter().filter(|it| it.ends_with("to RollingUpdate")).count(), 2, "{found:?}");
    }
}
