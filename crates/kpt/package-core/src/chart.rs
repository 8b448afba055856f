//! The chart of a published revision.

use solar_api::{ChartConfig, JsonObject};
use solar_core::package_revision::source::Files;
use solar_render::RenderedChart;

/// Returns the chart `name` with the resources in `files`. The name must stay between revisions, or Flux would reinstall it.
pub fn render(name: &str, number: i64, files: &Files) -> Result<RenderedChart, String> {
    solar_render::render_package(&config(name, number), resources(files)?).map_err(|error| error.to_string())
}

/// Returns the chart in its first format, which protects nothing from deletion. A revision keeps the format of its first push.
pub fn render_first_format(name: &str, number: i64, files: &Files) -> Result<RenderedChart, String> {
    solar_render::render_resources(&config(name, number), &resources(files)?)
        .map_err(|error| error.to_string())
}

/// Returns whether a chart of `files` would install nothing.
pub fn is_empty(files: &Files) -> bool {
    resources(files).is_ok_and(|it| it.is_empty())
}

/// Returns what keeps `files` from becoming a chart, or from being complete in it.
pub fn obstacles(files: &Files) -> Vec<String> {
    let missing = crate::files::package(files).map(|it| krm::missing_subpackages(&it)).unwrap_or_default();
    let missing = missing.into_iter().map(|(folder, _)| {
        format!("the subpackage {folder} has an upstream that was never downloaded: add its files with `package get`")
    });
    let refusal =
        render("draft", 1, files).err().map(|why| format!("the package cannot become a chart: {why}"));
    // Hidden in `.krmignore` or as local config, it causes no refusal.
    let is_kustomization =
        |path: &&String| matches!(path.rsplit('/').next(), Some("kustomization.yaml" | "kustomization.yml"));
    let hidden = files.keys().find(is_kustomization).filter(|_| refusal.is_none()).map(|path| {
        format!("{path} is not applied, because a package does not run kustomize: deliver this folder with `solar-controller build` instead")
    });
    refusal.into_iter().chain(hidden).chain(missing).collect()
}

fn config(name: &str, number: i64) -> ChartConfig {
    ChartConfig { name: name.to_owned(), version: format!("{number}.0.0"), ..ChartConfig::default() }
}

fn resources(files: &Files) -> Result<Vec<(String, JsonObject)>, String> {
    let package = crate::files::package(files).map_err(|error| error.to_string())?;
    let resources = krm::applied_resources(&package).map_err(|error| error.to_string())?.into_iter().map(
        |(path, json)| {
            let resource = serde_json::from_str(&json)
                .map_err(|_| format!("{path}: a resource is not valid JSON for Kubernetes"))?;
            Ok((path, resource))
        },
    );
    resources.collect()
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

    fn kept_and_others() -> Files {
        let marked = |name, mark| resource("ConfigMap", name, "") + &format!("  annotations: {{{mark}}}\n");
        let resources = [
            resource("Namespace", "web", ""),
            resource("Namespace", "other-group", "").replace("v1", "example.com/v1"),
            resource("ConfigMap", "plain", "") + "  namespace: shop\n",
            marked("keep", "cli-utils.sigs.k8s.io/on-remove: keep"),
            marked("detach", "client.lifecycle.config.k8s.io/deletion: detach"),
            marked("other-value", "cli-utils.sigs.k8s.io/on-remove: delete"),
        ];
        [("all.yaml".to_owned(), resources.join("---\n"))].into()
    }

    #[test]
    fn helm_keeps_namespaces_and_what_kpts_annotations_protect() {
        let chart = render("web", 1, &kept_and_others()).unwrap();
        let text = String::from_utf8_lossy(&chart.files["resources.yaml"]).into_owned();
        let objects =
            text.split("---\n").skip(1).map(|it| serde_json::from_str::<serde_json::Value>(it).unwrap());
        let kept = objects.filter(|it| it["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep");
        assert_eq!(
            kept.map(|it| it["metadata"]["name"].clone()).collect::<Vec<_>>(),
            ["web", "keep", "detach"]
        );
        assert_eq!(*chart.files["namespaces.json"], *br#"{"contained":["web"],"used":["","shop"]}"#);
    }

    /// ComponentVersions name these digests. Other bytes need another format, beside these.
    #[test]
    fn the_bytes_of_each_format_never_change() {
        let digests = [render_first_format, render].map(|render| {
            solar_core::naming::hash::sha256_hex(&render("web", 1, &kept_and_others()).unwrap().tgz)
        });
        assert_eq!(
            digests,
            [
                "90106ad2b90e518cc487869745103b89b628c6de1eae43a12cd8b0d344275228",
                "5e8985be2031f14136e3303ed643c149c8ff458363f007f59fdd43894cb9568d"
            ]
        );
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
        assert_eq!(obstacles(&files), [""; 0]);
        files.insert("kustomization.yaml".to_owned(), "resources: [a.yaml]\n".to_owned());
        files.get_mut(".krmignore").unwrap().push_str("\nkustomization.yaml\n");
        assert!(obstacles(&files).concat().starts_with("kustomization.yaml is not applied"));
        files.remove(".krmignore");
        assert!(render("web", 2, &files).unwrap_err().starts_with("ignored.yaml: a resource needs"));
    }
}
