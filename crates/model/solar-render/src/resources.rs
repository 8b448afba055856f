//! A chart that installs given resources.

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde_json::json;
use solar_api::{ChartConfig, JsonObject};

use crate::chart::{self, RenderedChart};
use crate::error::RenderError;
use crate::helm_storage::Repeated;
use crate::package::ChartFiles;
use crate::record::Annotations;
use crate::values_json::to_json;

/// Helm reads the resources as a file, so it never evaluates them.
const TEMPLATE: &str = "{{ .Files.Get \"resources.yaml\" }}\n";
const NAMESPACES: &str = include_str!("../templates/package/namespaces.yaml");
/// The annotations with which kpt never deletes an object.
const AGAINST_DELETION: [(&str, &str); 2] =
    [("cli-utils.sigs.k8s.io/on-remove", "keep"), ("client.lifecycle.config.k8s.io/deletion", "detach")];

/// Renders a chart with `resources`, each with a name for errors. Helm installs the CRDs among them first.
///
/// The bytes must never change, because a lost chart is pushed again for Releases that name its digest.
pub fn render_resources(
    config: &ChartConfig,
    resources: &[(String, JsonObject)],
) -> Result<RenderedChart, RenderError> {
    pack(config, resources, ChartFiles::new())
}

/// Like [`render_resources`], but Helm never deletes Namespaces, or objects with kpt's annotations against deletion.
pub fn render_package(
    config: &ChartConfig,
    mut resources: Vec<(String, JsonObject)>,
) -> Result<RenderedChart, RenderError> {
    let (mut contained, mut used) = (BTreeSet::new(), BTreeSet::new());
    for (name, resource) in &mut resources {
        protect(name, resource)?;
        let Some(metadata) = resource.get("metadata").filter(|it| it.is_object()) else { continue };
        let (names, key) =
            if is_namespace(resource) { (&mut contained, "name") } else { (&mut used, "namespace") };
        names.insert(metadata[key].as_str().unwrap_or_default().to_owned());
    }
    let namespaces = json!({ "contained": contained, "used": used }).to_string();
    let files = ChartFiles::from([
        ("namespaces.json", Cow::Owned(namespaces.into_bytes())),
        ("templates/namespaces.yaml", Cow::Borrowed(NAMESPACES.as_bytes())),
    ]);
    pack(config, &resources, files)
}

fn is_namespace(resource: &JsonObject) -> bool {
    let has = |key, text: &str| resource.get(key).is_some_and(|it| it == text);
    has("apiVersion", "v1") && has("kind", "Namespace")
}

pub(crate) fn is_crd(resource: &JsonObject) -> bool {
    resource.get("kind").is_some_and(|kind| kind == "CustomResourceDefinition")
}

/// Tells Helm never to delete `resource`, if it is a Namespace or has kpt's annotations against deletion.
pub(crate) fn protect(name: &str, resource: &mut JsonObject) -> Result<(), RenderError> {
    let is_namespace = is_namespace(resource);
    let Some(metadata) = resource.get_mut("metadata").filter(|it| it.is_object()) else { return Ok(()) };
    if is_namespace || AGAINST_DELETION.iter().any(|(key, value)| metadata["annotations"][key] == *value) {
        let annotations = &mut metadata["annotations"];
        if !annotations.is_object() && !annotations.is_null() {
            return Err(RenderError(format!("{name}: metadata.annotations must be a map")));
        }
        annotations["helm.sh/resource-policy"] = "keep".into();
    }
    Ok(())
}

/// Returns `resource` as a document that a template can print.
pub(crate) fn document(name: &str, resource: &JsonObject) -> Result<String, RenderError> {
    // Helm removes this text from what templates print. In JSON it can only be inside a string.
    let json = to_json(resource, &format!("{name}: resource"))?.replace("<no value>", "\\u003cno value>");
    Ok(format!("---\n{json}\n"))
}

fn pack(
    config: &ChartConfig,
    resources: &[(String, JsonObject)],
    mut files: ChartFiles,
) -> Result<RenderedChart, RenderError> {
    let (mut crds, mut others) = (String::new(), String::new());
    for (name, resource) in resources {
        if is_crd(resource) { &mut crds } else { &mut others }.push_str(&document(name, resource)?);
    }
    files.insert("templates/resources.yaml", Cow::Borrowed(TEMPLATE.as_bytes()));
    files.insert("resources.yaml", Cow::Owned(others.into_bytes()));
    files.extend((!crds.is_empty()).then(|| ("crds/crds.yaml", Cow::Owned(crds.into_bytes()))));
    chart::pack("chart", config, &Annotations::new(), files, Repeated::default(), "split the package")
}
