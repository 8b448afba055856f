//! Applies the patches of a Release, as far as images need it.
//!
//! Where it is not certain that Flux patches an object, both forms count. So a file may have an image too many, but none too few.

use serde_json::Value;
use solar_api::{HelmPatch, ObjectSelector};

use crate::objects::group_and_version;

/// Whether a patch applies to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Applies {
    No,
    Perhaps,
    Yes,
}

/// Returns each form that the objects may have after `patches`. The error names the patch that cannot be applied.
pub fn estimate(objects: &[Value], patches: &[HelmPatch]) -> Result<Vec<Value>, String> {
    // Each object has a form for the certain patches, and one for all that may apply.
    let (mut least, mut most) = (objects.to_vec(), objects.to_vec());
    let mut between = Vec::new();
    for (number, HelmPatch { patch, target }) in patches.iter().enumerate() {
        let failed = |why: String| format!("spec.helm.patches[{number}] cannot be applied: {why}");
        for document in solar_input::documents(patch).map_err(|error| failed(error.to_string()))? {
            let target = target.clone().unwrap_or_else(|| named_by(&document));
            for (least, most) in least.iter_mut().zip(&mut most) {
                match applies(&target, least) {
                    Applies::No => continue,
                    Applies::Perhaps => between.push(most.clone()),
                    Applies::Yes => change(least, &document).map_err(failed)?,
                }
                // A patch that does not fit was not meant for this object.
                let _ = change(most, &document);
            }
        }
    }
    Ok([least, between, most].concat())
}

/// Returns the selector for the object that a strategic merge patch names.
fn named_by(patch: &Value) -> ObjectSelector {
    let text = |value: &Value| value.as_str().map(str::to_owned);
    ObjectSelector {
        kind: text(&patch["kind"]),
        name: text(&patch["metadata"]["name"]),
        ..ObjectSelector::default()
    }
}

fn applies(target: &ObjectSelector, object: &Value) -> Applies {
    let (group, version) = group_and_version(object);
    let metadata = &object["metadata"];
    let fields = [
        (&target.group, Some(group)),
        (&target.version, Some(version)),
        (&target.kind, object["kind"].as_str()),
        (&target.name, metadata["name"].as_str()),
        (&target.namespace, metadata["namespace"].as_str()),
    ];
    let matches = fields.into_iter().map(|(pattern, text)| match (pattern.as_deref(), text) {
        (None | Some(""), _) => Applies::Yes,
        (Some(pattern), Some(text)) if pattern == text => Applies::Yes,
        // Anything else may be a regular expression.
        (Some(pattern), Some(_)) if pattern.chars().all(|it| it.is_ascii_alphanumeric() || it == '-') => {
            Applies::No
        }
        _ => Applies::Perhaps,
    });
    // Only newer versions of Flux patch hooks.
    let is_hook = !metadata["annotations"]["helm.sh/hook"].is_null();
    let is_unsure = is_hook || target.label_selector.is_some() || target.annotation_selector.is_some();
    matches.chain(is_unsure.then_some(Applies::Perhaps)).min().unwrap_or(Applies::Yes)
}

fn change(object: &mut Value, patch: &Value) -> Result<(), String> {
    if patch.is_array() {
        let operations: json_patch::Patch =
            serde_json::from_value(patch.clone()).map_err(|_| "it is no JSON patch".to_owned())?;
        return json_patch::patch(object, &operations).map_err(|error| error.to_string());
    }
    let mut patch = patch.clone();
    // They only say which object is meant.
    if let Some(fields) = patch.as_object_mut() {
        fields.retain(|key, _| !["apiVersion", "kind", "metadata"].contains(&key.as_str()));
    }
    merge(object, &patch);
    Ok(())
}

/// A strategic merge. Containers, variables and volumes are all merged by their names.
fn merge(value: &mut Value, patch: &Value) {
    match (&mut *value, patch) {
        _ if patch["$patch"] == "delete" => *value = Value::Null,
        (Value::Object(fields), Value::Object(changes)) if patch["$patch"] != "replace" => {
            for (key, change) in changes {
                merge(fields.entry(key).or_insert(Value::Null), change);
            }
        }
        (Value::Array(items), Value::Array(changes)) if changes.iter().all(|it| it["name"].is_string()) => {
            for change in changes {
                match items.iter_mut().find(|item| item["name"] == change["name"]) {
                    Some(item) => merge(item, change),
                    None => items.push(change.clone()),
                }
            }
        }
        _ => *value = patch.clone(),
    }
}
