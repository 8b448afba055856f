//! Reads and checks the objects of a workload.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;
use solar_api::HealthCheck;

use crate::context::Context;
use crate::parallel::lock;
use crate::{helm, ignore, kustomize, output, release, sops, sources};

/// Argo CD skips a file with this text.
const SKIP_MARK: &str = "+argocd:skip-file-rendering";
pub(crate) const READABLE_SECRET: &str = "is in the chart, and everyone who can pull that can read it: encrypt it with SOPS, or use an ExternalSecret";

/// Objects, each with the name of its file.
pub(crate) type Found = Vec<(String, Value)>;

/// Returns the objects in a folder of plain manifests, and the errors of single files.
pub(crate) fn in_folder(
    context: &Context<'_>,
    folder: &Path,
    ignored: &ignore::Lists,
) -> Result<(Found, Vec<String>), Vec<String>> {
    let (mut found, mut errors) = (Vec::new(), Vec::new());
    let mut files = context.root.files(folder, false)?;
    files.retain(|it| {
        !it.name.ends_with(ignore::FLEET_YAML) && !lock(&context.values_files).contains(&it.real)
    });
    ignore::apply(context, folder, ignored, &mut files, sources::is_manifest)?;
    let has_overlays =
        files.iter().any(|it| it.name.starts_with("overlays") && sources::is_manifest(&it.name));
    if has_overlays && folder.join(ignore::FLEET_YAML).is_file() {
        context.warn(format!(
            "{} is installed on all clusters, unlike in Fleet: move it out of the folder, and use spec.chart.variants",
            context.root.show(&folder.join("overlays"))
        ));
    }
    for file in files {
        let (shown, name) =
            (context.root.show(&folder.join(&file.name)), file.name.file_name().unwrap_or_default());
        if name == helm::CHART_YAML || kustomize::FILES.iter().any(|it| name == *it) {
            return Err(vec![format!(
                "{shown} lies in a folder of plain manifests, where it would not be built: name its own folder, use \
                 variants, or add a kustomization that lists it"
            )]);
        }
        if sources::is_misspelt(&file.name) {
            context.warn(format!("{shown} {}", sources::MISSPELT));
        } else if file.name.extension().is_some_and(|it| it == "jsonnet") {
            context.warn(format!("{shown} is left out, because Jsonnet is not run: commit its output"));
        }
        if !sources::is_manifest(&file.name) {
            continue;
        }
        let text = solar_input::text(&file.real).and_then(|text| {
            if text.contains(SKIP_MARK) {
                context
                    .warn(format!("{shown} has {SKIP_MARK}, which has no effect: move it out of the folder"));
            }
            if output::is_own(&text) {
                return Err(
                    "`build` has written it for the management cluster: name another folder with --output"
                        .to_owned(),
                );
            }
            Ok(text)
        });
        match text.and_then(|text| solar_input::written_objects(&text)) {
            // A Release may lie in the folder that it names, as fleet.yaml does.
            Ok(objects) if objects.iter().any(release::needs_build) => {}
            Ok(objects) if objects.iter().any(crate::defaults::has_kind) => {}
            Ok(objects) => {
                context.note_use(&file.real);
                found.extend(objects.into_iter().map(|object| (shown.clone(), object)));
            }
            Err(why) => errors.push(format!("{shown}: {why}")),
        }
    }
    Ok((found, errors))
}

/// Returns the text of `value`, or an empty one.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the API group of a manifest.
pub fn group(manifest: &Value) -> &str {
    text(&manifest["apiVersion"]).split_once('/').map_or("", |it| it.0)
}

/// Returns the kind and the name of `object`.
pub(crate) fn title(object: &Value) -> String {
    format!("{} {}", text(&object["kind"]), text(&object["metadata"]["name"]))
}

/// Refuses an object that Helm cannot install.
pub(crate) fn check(object: &Value) -> Result<(), String> {
    if text(&object["apiVersion"]).is_empty() || text(&object["kind"]).is_empty() {
        return Err(
            "a document has no apiVersion or no kind: move the file out of the folder if it is no manifest"
                .to_owned(),
        );
    }
    if text(&object["metadata"]["name"]).is_empty() {
        return Err(format!(
            "a {} has no metadata.name as text, by which Helm could track it",
            text(&object["kind"])
        ));
    }
    Ok(())
}

/// Returns an error for each object with the name of an earlier one, which it would overwrite. `namespace` is that of objects
/// that name none.
pub(crate) fn duplicates<'a>(
    objects: impl Iterator<Item = (&'a str, &'a Value)>,
    namespace: &str,
) -> Vec<String> {
    let (mut first_files, mut errors) = (BTreeMap::new(), Vec::new());
    for (file, object) in objects {
        let (kind, name) = (text(&object["kind"]), text(&object["metadata"]["name"]));
        let namespace = match (kind, text(&object["metadata"]["namespace"])) {
            ("CustomResourceDefinition" | "Namespace", _) | (_, "") => namespace,
            (_, own) => own,
        };
        if !name.is_empty()
            && let Some(first) = first_files.insert((group(object), kind, namespace, name), file)
        {
            errors.push(format!("{file}: {kind} {name} is also in {first}: remove or rename one of them"));
        }
    }
    errors
}

pub(crate) fn is_external_secret(object: &Value) -> bool {
    [group(object), text(&object["kind"])] == HealthCheck::EXTERNAL_SECRET
}

/// Returns whether `object` is a Secret with something to read.
pub(crate) fn is_filled_secret(object: &Value) -> bool {
    object["kind"] == "Secret" && object["apiVersion"] == "v1" && sops::entries(object).next().is_some()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn two_objects_have_one_name_if_a_cluster_would_take_them_for_the_same() {
        let object = |words: &str| {
            let [version, kind, namespace] = words.split(' ').collect::<Vec<_>>()[..] else { panic!() };
            json!({ "apiVersion": version, "kind": kind, "metadata": { "name": "a", "namespace": namespace } })
        };
        for (one, other, is_same) in [
            ("v1 Service shop", "v1 Service ", true),
            ("v1 Service other", "v1 Service ", false),
            ("a/v1 Thing ", "a/v2 Thing ", true),
            ("a/v1 Thing ", "b/v1 Thing ", false),
            ("a/v1 CustomResourceDefinition x", "a/v1 CustomResourceDefinition y", true),
        ] {
            let errors =
                duplicates([("1.yaml", &object(one)), ("2.yaml", &object(other))].into_iter(), "shop");
            assert_eq!(errors.len(), usize::from(is_same), "{one}, {other}");
        }
    }
}
