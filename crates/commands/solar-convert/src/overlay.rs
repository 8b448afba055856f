//! The kustomization that stands for what the old tool has added to a folder.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::application::{Application, Content};
use crate::checkout::{Checkouts, inside, relative};
use crate::json::{is_set, items, put, text};
use crate::scan::{Entry, Scan, Sign};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Overlay {
    resources: Vec<PathBuf>,
    components: Vec<PathBuf>,
    /// Its other fields.
    fields: Value,
}

impl Overlay {
    /// Returns the kustomization, for a file in `folder`.
    pub fn document(&self, folder: &Path) -> Value {
        let mut document = self.fields.clone();
        document["apiVersion"] = json!("kustomize.config.k8s.io/v1beta1");
        document["kind"] = json!("Kustomization");
        for (key, paths) in [("resources", &self.resources), ("components", &self.components)] {
            put(&mut document, key, paths.iter().map(|it| relative(folder, it)).collect::<Vec<_>>());
        }
        document
    }
}

/// Returns the folders in the field `components` of `settings`.
pub(crate) fn components(
    application: &mut Application<'_>,
    checkouts: &Checkouts<'_>,
    (root, folder): (&Path, &Path),
    settings: &Value,
) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let is_optional = settings["ignoreMissingComponents"] == true;
    for path in items(&settings["components"]).iter().map(text) {
        match application.or_aside(inside(root, folder, path)) {
            Some(component) if checkouts.disk.list(&component).is_some() => found.push(component),
            Some(it) => checkouts.lacks(application, &it, &format!("component {path}"), is_optional),
            None => {}
        }
    }
    found
}

/// Sets the content to `folder` with the kustomize `fields` and `components`. Without any, no overlay is needed.
/// The overlay lists no file whose objects are all removed, so that the user can delete it.
pub(crate) fn set_content(
    application: &mut Application<'_>,
    folder: &Path,
    scan: &Scan,
    fields: Value,
    components: Vec<PathBuf>,
    is_removed: impl Fn(&Entry) -> bool,
) {
    application.folder = Some(folder.to_owned());
    for file in &scan.undecryptable {
        application.set_aside(format!(
            "A Release cannot decrypt {file}, because it is a patch, in `envs`, or for a ConfigMap. Encrypt a whole Secret instead"
        ));
    }
    if scan.has(Sign::InflatesCharts) {
        application.set_aside("Its kustomization has helmCharts. Give each chart a Release of its own");
    }
    let is_plain = scan.kustomization.is_null();
    if !is_set(&fields) && components.is_empty() && !scan.has(Sign::OtherFiles) {
        application.content = Some(Content::Manifests(folder.to_owned()));
        return;
    }
    for field in clashes(&scan.kustomization, &fields, !components.is_empty()) {
        application.set_aside(format!(
            "Its settings meet the field `{field}` of the folder's kustomization, which an overlay applies in another order. \
             Move the settings into that kustomization"
        ));
    }
    if is_plain {
        application.release_notes.push("Its overlay lists the files of the folder. Add each new file there");
    }
    let needed = scan
        .resources
        .iter()
        .filter(|it| it.1.is_empty() || !scan.entries[it.1.clone()].iter().all(&is_removed));
    let resources = if is_plain { needed.map(|it| it.0.clone()).collect() } else { vec![folder.to_owned()] };
    application.content = Some(Content::Overlay(Overlay { resources, components, fields }));
}

/// Returns the fields of the kustomization `own` that give other objects below an overlay with `added`.
/// The old tools edit `own` instead.
fn clashes(own: &Value, added: &Value, has_components: bool) -> Vec<&'static str> {
    let patches = added["patches"].to_string().to_lowercase();
    let patches_touch = |word: &str| is_set(&added["patches"]) && patches.contains(word);
    // A JSON patch that names a whole map would drop what the kustomization has put into it.
    let replaces = |map: &str| patches.split(map).skip(1).any(|rest| !rest.starts_with('/'));
    let only_tag = |it: &Value| is_set(&it["newTag"]) && !is_set(&it["newName"]) && !is_set(&it["digest"]);
    let images_meet = items(&own["images"]).iter().any(|old| {
        let meets = |new: &Value| {
            new["name"] == old["newName"] || new["name"] == old["name"] && !(only_tag(old) && only_tag(new))
        };
        items(&added["images"]).iter().any(meets)
    });
    let renames = ["namespace", "namePrefix", "nameSuffix", "images"].iter().any(|it| is_set(&added[it]));
    let rules = [
        ("namespace", has_components && !is_set(&added["namespace"])),
        ("namePrefix", has_components || is_set(&added["namePrefix"])),
        ("nameSuffix", has_components || is_set(&added["nameSuffix"])),
        ("images", has_components || images_meet || patches_touch("image")),
        ("replicas", has_components || patches_touch("replicas")),
        ("labels", has_components || replaces("/labels")),
        ("commonLabels", has_components || replaces("/labels")),
        ("commonAnnotations", has_components || replaces("/annotations")),
        ("patches", has_components),
        ("patchesStrategicMerge", has_components),
        ("patchesJson6902", has_components),
        ("transformers", has_components || renames),
        ("configurations", renames),
        ("replacements", has_components || renames || patches_touch("")),
        ("vars", has_components || renames),
    ];
    rules.into_iter().filter(|(field, meets)| *meets && is_set(&own[field])).map(|it| it.0).collect()
}

/// Returns the patches of a Kustomization or a post-renderer of Flux, also those in the fields of older versions.
pub(crate) fn flux_patches(owner: &Value) -> Vec<Value> {
    let merges = items(&owner["patchesStrategicMerge"]).iter().map(|it| json!({ "patch": it.to_string() }));
    let operations = items(&owner["patchesJson6902"]).iter();
    let operations = operations.map(|it| json!({ "patch": it["patch"].to_string(), "target": it["target"] }));
    merges.chain(items(&owner["patches"]).iter().cloned()).chain(operations).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overlay_clashes_where_the_order_of_kustomize_matters() {
        let tag = |tag: &str| json!({ "images": [{ "name": "web", "newTag": tag }] });
        let common = || json!({ "commonAnnotations": { "a": "b" } });
        let add = |path: &str| json!({ "patches": [{ "patch": format!("- op: add\n  path: {path}\n") }] });
        for (own, added, has_components, expected) in [
            (common(), add("/metadata/annotations"), false, "commonAnnotations"),
            (common(), add("/metadata/annotations/c"), false, ""),
            (json!({ "namespace": "a" }), json!({ "namespace": "b" }), true, ""),
            (json!({ "namespace": "a" }), json!({}), true, "namespace"),
            (json!({ "namePrefix": "a" }), json!({ "namePrefix": "b" }), false, "namePrefix"),
            (json!({ "namePrefix": "a" }), json!({ "nameSuffix": "b" }), false, ""),
            (tag("1"), tag("2"), false, ""),
            (json!({ "images": [{ "name": "web", "newName": "other" }] }), tag("2"), false, "images"),
            (tag("1"), json!({ "patches": [{ "patch": "image: web:2" }] }), false, "images"),
            (json!({ "replacements": [{}] }), json!({ "namespace": "b" }), false, "replacements"),
        ] {
            assert_eq!(clashes(&own, &added, has_components).concat(), expected, "{own} {added}");
        }
    }
}
