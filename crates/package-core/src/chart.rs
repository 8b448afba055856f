//! The chart of a published revision.

use solar_api::ChartConfig;
use solar_core::package_revision::source::Files;
use solar_render::RenderedChart;

/// Returns the chart `name` with the resources in `files`. The name must stay between revisions, or Flux would reinstall it.
pub fn render(name: &str, number: i64, files: &Files) -> Result<RenderedChart, String> {
    let package = crate::files::package(files).map_err(|error| error.to_string())?;
    let resources = krm::applied_resources(&package).map_err(|error| error.to_string())?.into_iter().map(
        |(path, json)| {
            let resource = serde_json::from_str(&json)
                .map_err(|_| format!("{path}: a resource is not valid JSON for Kubernetes"))?;
            Ok((path, resource))
        },
    );
    let resources = resources.collect::<Result<Vec<_>, String>>()?;
    let config =
        ChartConfig { name: name.to_owned(), version: format!("{number}.0.0"), ..ChartConfig::default() };
    solar_render::render_resources(&config, &resources).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resource(kind: &str, name: &str, local: &str) -> String {
        let annotations = if local.is_empty() {
            String::new()
        } else {
            format!("  annotations: {{config.kubernetes.io/local-config: '{local}'}}\n")
        };
        format!("apiVersion: v1\nkind: {kind}\nmetadata:\n  name: {name}\n{annotations}")
    }

    #[test]
    fn only_the_resources_for_clusters_are_in_the_chart_and_crds_are_apart() {
        let kptfile = "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: a\n";
        let step = |file: &str| format!("  - {{image: no-op, configPath: {file}}}\n");
        let files = [
            (
                "Kptfile",
                format!("{kptfile}pipeline:\n  mutators:\n{}{}", step("config.yaml"), step("both.yaml")),
            ),
            (".krmignore", "ignored.yaml\n".to_owned()),
            ("ignored.yaml", "no: resource\n".to_owned()),
            ("README.md", "text".to_owned()),
            ("config.yaml", resource("ConfigMap", "out", "")),
            ("both.yaml", resource("ConfigMap", "in-1", "false")),
            (
                "local.yaml",
                resource("ConfigMap", "out", "true")
                    + "---\n"
                    + &resource("CustomResourceDefinition", "in-2", ""),
            ),
            ("inventory.yaml", resource("ResourceGroup", "out", "").replace("v1", "kpt.dev/v1alpha1")),
            (
                "list.yaml",
                resource("List", "out", "")
                    + "items:\n- {apiVersion: v1, kind: A, metadata: {name: a}, data: {80: in-4}}\n\
                - {apiVersion: v1, kind: A, metadata: {name: out, annotations: {config.kubernetes.io/local-config: 'true'}}}\n",
            ),
            ("sub/Kptfile", kptfile.to_owned()),
            ("sub/config.yaml", resource("ConfigMap", "in-3", "") + "data: {a: '{{ <no value> }}'}\n"),
        ];
        let mut files: Files = files.into_iter().map(|(path, text)| (path.to_owned(), text)).collect();
        let chart = render("web", 2, &files).unwrap();
        let [others, crds] = ["resources.yaml", "crds/crds.yaml"]
            .map(|path| String::from_utf8_lossy(&chart.files[path]).into_owned());
        assert_eq!(
            (others.matches("---\n").count(), crds.matches("in-2").count(), &*chart.version),
            (3, 1, "2.0.0"),
            "{others}"
        );
        assert!(
            ["in-1", "in-3", r#""80": "in-4""#, r"{{ \u003cno value> }}"]
                .iter()
                .all(|it| others.contains(it))
                && !others.contains("internal."),
            "{others}"
        );
        files.remove(".krmignore");
        assert!(render("web", 2, &files).unwrap_err().starts_with("ignored.yaml: a resource needs"));
    }
}
