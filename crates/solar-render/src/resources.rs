//! A chart that installs given resources unchanged.

use std::borrow::Cow;

use solar_api::{ChartConfig, JsonObject};

use crate::chart::{self, RenderedChart};
use crate::error::RenderError;
use crate::helm_storage::Repeated;
use crate::package::ChartFiles;
use crate::values_json::to_json;

/// Helm reads the resources as a file, so it never evaluates them.
const TEMPLATE: &str = "{{ .Files.Get \"resources.yaml\" }}\n";

/// Renders a chart with `resources`, each with a name for errors. Helm installs the CRDs among them first.
pub fn render_resources(
    config: &ChartConfig,
    resources: &[(String, JsonObject)],
) -> Result<RenderedChart, RenderError> {
    let (mut crds, mut others) = (String::new(), String::new());
    for (name, resource) in resources {
        let is_crd = resource.get("kind").is_some_and(|kind| kind == "CustomResourceDefinition");
        // Helm removes this text from what templates print. In JSON it can only be inside a string.
        let json = to_json(resource, &format!("{name}: resource"))?.replace("<no value>", "\\u003cno value>");
        if is_crd { &mut crds } else { &mut others }.extend(["---\n", &json, "\n"]);
    }
    let mut files = ChartFiles::from([("templates/resources.yaml", Cow::Borrowed(TEMPLATE.as_bytes()))]);
    files.insert("resources.yaml", Cow::Owned(others.into_bytes()));
    files.extend((!crds.is_empty()).then(|| ("crds/crds.yaml", Cow::Owned(crds.into_bytes()))));
    chart::pack("chart", config, files, Repeated::default(), "split the package")
}
