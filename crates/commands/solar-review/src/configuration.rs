//! Finds the changes of ConfigMaps and Secrets that no Pod tries, because the Pods that read them do not restart.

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
}

impl Use<'_> {
    /// Returns whether it reads one of the `entries`, if it names `key`.
    fn reads(&self, key: &Key, entries: &BTreeSet<String>) -> bool {
        self.kind == key.kind
            && (self.entries.is_empty() || self.entries.iter().any(|it| entries.contains(*it)))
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
        found.push(Use { kind, name, entries, is_volume });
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

/// Returns whether a Pod `template` uses the Secret `name`.
pub(crate) fn names_secret(template: &Value, name: &str) -> bool {
    uses(template).iter().any(|it| it.kind == "Secret" && it.name == name)
}

fn entries(config: &Value) -> BTreeMap<&str, &Value> {
    let fields = ["binaryData", "data", "stringData"].into_iter().filter_map(|it| config[it].as_object());
    fields.flatten().map(|(key, value)| (key.as_str(), value)).collect()
}

/// A ConfigMap or a Secret whose entries change.
#[derive(Clone, Debug)]
pub(crate) struct Changed {
    pub key: Key,
    /// Where it lies on the cluster.
    pub namespace: String,
    /// The keys of the entries that differ.
    entries: BTreeSet<String>,
    after: Value,
    /// Whether Pods of its own workload read the change.
    pub is_read: bool,
}

impl Changed {
    /// Returns what changes from `old` to `new`, for a workload in `namespace`.
    pub fn all(old: &Objects, new: &Objects, namespace: &str) -> Vec<Self> {
        let of = |(key, Object { value, .. }): (&Key, &Object)| {
            let (before, after) = (entries(&old.get(key)?.value), entries(value));
            let differing = before.keys().chain(after.keys()).filter(|it| before.get(*it) != after.get(*it));
            let entries: BTreeSet<_> = differing.map(|it| (*it).to_owned()).collect();
            entries.first()?;
            let place = key.namespace_or(namespace).to_owned();
            let changed =
                Self { key: key.clone(), namespace: place, entries, after: value.clone(), is_read: false };
            Some(Self { is_read: changed.is_read_in(new, namespace), ..changed })
        };
        new.iter().filter(|(key, _)| key.is_configuration()).filter_map(of).collect()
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
        let title = self.key.title();
        (!self.is_read).then(|| format!("{title} changes, but no Pod is known to try the change. {more}"))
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
