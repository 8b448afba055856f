//! Finds the changes of ConfigMaps and Secrets that no Pod tries, because the Pods that read them do not restart.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::difference::title;
use crate::objects::{Key, Object, Objects, Role, random_paths};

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
}

impl Remedy {
    fn problem(self) -> &'static str {
        if self == Self::Copy { "may start before Flux has decrypted it" } else { "do not restart" }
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
    /// Returns whether it names `key`, in a Pod of `owner`.
    fn names(&self, key: &Key, owner: &Key) -> bool {
        key.group.is_empty()
            && key.kind == self.kind
            && key.name == self.name
            && key.namespace == owner.namespace
    }
}

/// Returns the references in a part of a Pod's spec. The template for `restartOnConfig` follows the same fields.
fn uses(value: &Value) -> Vec<Use<'_>> {
    let Some(fields) = value.as_object() else {
        return value.as_array().into_iter().flatten().flat_map(uses).collect();
    };
    let mut found = Vec::new();
    for (field, value) in fields {
        let kind = match field.as_str() {
            "configMap" | "configMapRef" | "configMapKeyRef" => "ConfigMap",
            "secret" | "secretRef" | "secretKeyRef" => "Secret",
            _ => {
                found.extend(uses(value));
                continue;
            }
        };
        let items = value["items"].as_array().into_iter().flatten().chain([value]);
        found.push(Use {
            kind,
            name: value["secretName"].as_str().or(value["name"].as_str()).unwrap_or_default(),
            entries: items.filter_map(|it| it["key"].as_str()).collect(),
            is_volume: !field.ends_with("Ref"),
        });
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

/// Returns whether a Pod template among `objects` uses the Secret with this `namespace` and `name`.
pub(crate) fn uses_secret(objects: &Objects, namespace: &str, name: &str) -> bool {
    let owners = objects.iter().filter(|(key, _)| key.namespace == namespace);
    owners.filter_map(|(key, object)| pod_template(key, object)).any(|it| names_secret(it, name))
}

/// Returns whether a Pod `template` uses the Secret `name`.
pub(crate) fn names_secret(template: &Value, name: &str) -> bool {
    uses(&template["spec"]).iter().any(|it| it.kind == "Secret" && it.name == name)
}

fn entries(config: &Value) -> BTreeMap<&str, &Value> {
    let fields = ["binaryData", "data", "stringData"].into_iter().filter_map(|it| config[it].as_object());
    fields.flatten().map(|(key, value)| (key.as_str(), value)).collect()
}

/// Returns whether an entry differs that `used` reads.
fn differs(used: &Use<'_>, old: &Value, new: &Value) -> bool {
    let (old, new) = (entries(old), entries(new));
    if used.entries.is_empty() {
        old != new
    } else {
        used.entries.iter().any(|it| old.get(it) != new.get(it))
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
    let containers =
        ["containers", "initContainers"].into_iter().filter_map(|it| template["spec"][it].as_array());
    let mut names = containers.flatten().filter_map(|it| it["name"].as_str());
    is_annotated || used.is_volume && names.any(|it| it.contains("reload"))
}

/// Returns a sentence for each ConfigMap and Secret that changes from `old` to `new`, while Pods may keep its old content.
pub(crate) fn untried(old: &Objects, new: &Objects, remedy: Remedy) -> BTreeSet<String> {
    let changed = new.iter().filter_map(|(key, after)| Some((key, &old.get(key)?.value, &after.value)));
    let changed: Vec<_> = changed.filter(|(_, before, after)| before != after).collect();
    let mut owners: BTreeMap<(&Key, Remedy), BTreeSet<String>> = BTreeMap::new();
    for (owner, object) in new {
        let Some(template) = pod_template(owner, object) else { continue };
        // A random field gets another value with each upgrade.
        let stays = old.get(owner).and_then(|it| pod_template(owner, it)) == Some(template)
            && random_paths(template, "").is_empty();
        let is_manual = object.value["spec"]["updateStrategy"]["type"] == "OnDelete";
        if object.value["spec"]["replicas"] == 0 {
            continue;
        }
        for used in uses(&template["spec"]) {
            for (key, before, after) in changed.iter().filter(|(key, ..)| used.names(key, owner)) {
                let remedy = match (is_manual && old.contains_key(owner), after["sops"].is_object(), stays) {
                    (true, ..) => Remedy::Strategy,
                    (_, true, _) => Remedy::Copy,
                    (.., true) => remedy,
                    _ => continue,
                };
                if differs(&used, before, after) && !is_reloaded(&object.value, &used, after) {
                    let owner = title(&owner.kind, &owner.namespace, &owner.name);
                    owners.entry((key, remedy)).or_default().insert(owner);
                }
            }
        }
    }
    let sentence = |((key, remedy), owners): ((&Key, Remedy), BTreeSet<String>)| {
        format!(
            "{} changes, but the Pods of {} {}, so a mistake in it would pass all stages. {}",
            title(&key.kind, &key.namespace, &key.name),
            Vec::from_iter(owners).join(" and "),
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

    fn kinds(old: &Objects, new: &Objects) -> String {
        untried(old, new, Remedy::Field)
            .iter()
            .filter_map(|it| it.split(' ').next())
            .collect::<Vec<_>>()
            .join(" ")
    }

    #[test]
    fn a_change_is_untried_if_a_pod_reads_the_entry() {
        let env = |source: Value| json!({ "containers": [{ "env": [{ "valueFrom": source }] }] });
        let volume = |volume: Value| json!({ "volumes": [volume] });
        let named = json!({ "name": "c" });
        for (spec, expected) in [
            (json!({}), ""),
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
        let found = untried(&workload("1", &both), &workload("2", &restarted), Remedy::Field);
        assert_eq!(found.iter().filter(|it| it.ends_with("to RollingUpdate")).count(), 2, "{found:?}");
    }
}
