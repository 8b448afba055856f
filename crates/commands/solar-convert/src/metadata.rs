//! Translates `commonMetadata`, with which Flux sets labels and annotations on each object, but not on its Pods.
//!
//! A plain strategic merge cannot stand for it. kustomize would also merge the entries of lists that the patch does not name, and
//! so lose one of two ports with one number, or a repeated environment variable.

use serde_json::{Value, json};

use crate::json::{is_set, put};

/// The built-in kinds whose `spec` has such lists. kustomize merges no list of a custom resource.
const WITH_LISTS: &str =
    "Service|Pod|ReplicationController|Deployment|ReplicaSet|StatefulSet|DaemonSet|Job|CronJob";

/// Returns the `transformers` of an overlay. They run after all its other fields, as Flux does.
pub(crate) fn transformers(common: &Value) -> Vec<String> {
    let fields = [("labels", "LabelTransformer"), ("annotations", "AnnotationsTransformer")];
    let transformer = |(key, kind): (&str, &str)| {
        let (all, name) = (&common[key], format!("common-{key}"));
        format!(
            "apiVersion: builtin\nkind: {kind}\nmetadata: {{name: {name}}}\n{key}: {all}\n\
             fieldSpecs: [{{path: metadata/{key}, create: true}}]\n"
        )
    };
    fields.into_iter().filter(|it| is_set(&common[it.0])).map(transformer).collect()
}

/// Returns the entries of `helm.patches` for a chart, which has no transformers.
///
/// A JSON patch cannot add a label to an object that may have none. So the merge stays, and `spec` is out of its way meanwhile.
pub(crate) fn patches(common: &Value) -> Vec<Value> {
    let mut metadata = json!({});
    for key in ["labels", "annotations"] {
        put(&mut metadata, key, common[key].clone());
    }
    if !is_set(&metadata) {
        return Vec::new();
    }
    metadata["name"] = json!("any");
    let merge = json!({ "apiVersion": "v1", "kind": "Any", "metadata": metadata });
    let rename = |from: &str, to: &str| {
        let patch = json!([{ "op": "move", "from": from, "path": to }]);
        json!({ "patch": patch.to_string(), "target": { "group": "|apps|batch", "kind": WITH_LISTS } })
    };
    vec![
        rename("/spec", "/specKeptFromMerge"),
        json!({ "patch": merge.to_string(), "target": { "name": ".*" } }),
        rename("/specKeptFromMerge", "/spec"),
    ]
}
