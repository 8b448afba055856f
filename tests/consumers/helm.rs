//! Helm pulls, lints, shows and renders the pushed charts, and a real API server accepts the rendered
//! objects.

use std::path::{Path, PathBuf};
use std::process::Command;

use oci_registry::{Artifact, Endpoint, HttpOptions, RegistryClient};
use serde_json::{Value, json};
use solar_render::{RenderedChart, render_bootstrap, render_release};
use test_bed::charts;
use test_bed::{Generation, Registry};

use crate::consumers::flux;

/// One chart of every kind, with a name.
fn kinds() -> Vec<(&'static str, RenderedChart)> {
    let mut bare = charts::release();
    "release-bare".clone_into(&mut bare.chart.name);
    bare.target_namespace = String::new();
    bare.values.clear();
    let resource = charts::entrypoint(&mut bare);
    resource.helm = None;
    resource.pull_secret_name = None;
    resource.tag = format!("@sha256:{}", "00ff".repeat(16));
    resource.insecure = true;
    let mut nasty = charts::release();
    "release-nasty".clone_into(&mut nasty.chart.name);
    nasty.values = charts::NASTY.iter().map(|text| ((*text).to_owned(), Value::from(*text))).collect();
    let mut empty = charts::bootstrap();
    "bootstrap-empty".clone_into(&mut empty.chart.name);
    empty.input.releases.clear();
    vec![
        ("release", render_release(&charts::release()).unwrap()),
        ("release-bare", render_release(&bare).unwrap()),
        ("release-nasty", render_release(&nasty).unwrap()),
        ("bootstrap", render_bootstrap(&charts::bootstrap()).unwrap()),
        ("bootstrap-empty", render_bootstrap(&empty).unwrap()),
    ]
}

/// The helm program with its own folder.
pub struct Helm {
    program: PathBuf,
    /// Its working directory.
    pub folder: PathBuf,
}

impl Helm {
    /// Returns `None` if the binary is missing.
    pub fn find() -> Option<Self> {
        Some(Self { program: test_bed::tool("helm")?, folder: test_bed::folder("helm") })
    }

    /// Runs a command that must succeed, and returns its output.
    pub fn run(&self, arguments: &[&str]) -> String {
        self.try_run(arguments).unwrap_or_else(|printed| panic!("helm {arguments:?}: {printed}"))
    }

    /// Runs a command. Returns its output, or everything that it printed if it fails.
    pub fn try_run(&self, arguments: &[&str]) -> Result<String, String> {
        let mut command = Command::new(&self.program);
        for variable in ["HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME"] {
            command.env(variable, self.folder.join(variable));
        }
        let output = command.args(arguments).current_dir(&self.folder).output().unwrap();
        let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        if output.status.success() { Ok(out.into_owned()) } else { Err(format!("{out}{err}")) }
    }
}

/// Pushes a chart as the controller does; returns its URL for helm.
async fn push(registry: &Registry, chart: &RenderedChart) -> String {
    rustls::crypto::ring::default_provider().install_default().ok();
    let client = RegistryClient::over_http(&HttpOptions::default()).unwrap();
    let artifact = Artifact::chart(chart.config.clone(), chart.tgz.clone(), &chart.annotations);
    let repository = format!("fleet/{}", chart.name);
    let endpoint = Endpoint::anonymous(registry.host(), true);
    let pushed = client.push(&endpoint, &repository, &chart.version, &artifact).await;
    assert_eq!(pushed.as_ref(), Ok(artifact.digest()));
    format!("oci://{}/{repository}", registry.host())
}

/// The objects in a YAML stream.
pub fn documents(text: &str) -> Vec<Value> {
    let documents: Vec<Value> = serde_saphyr::from_multiple(text).unwrap();
    documents.into_iter().filter(|document| !document.is_null()).collect()
}

#[tokio::test]
async fn helm_pulls_lints_shows_and_renders_pushed_charts() {
    let Some(helm) = Helm::find() else { return };
    for generation in Generation::ALL {
        let Some(registry) = Registry::builder(generation).start() else { continue };
        for (kind, chart) in kinds() {
            let url = push(&registry, &chart).await;
            let remote = [&*url, "--version", &chart.version, "--plain-http"];
            let with = |before: &[&'static str]| helm.run(&[before, &remote[..]].concat());

            with(&["pull"]);
            let pulled = helm.folder.join(format!("{}-{}.tgz", chart.name, chart.version));
            assert_eq!(std::fs::read(&pulled).unwrap(), chart.tgz, "{kind}");
            let file = text(&pulled);
            helm.run(&["lint", "--strict", file]);

            let shown: Value = serde_saphyr::from_str(&with(&["show", "chart"])).unwrap();
            let pushed: Value = serde_json::from_slice(&chart.config).unwrap();
            assert_eq!(shown, pushed, "{kind}: the config of the manifest is the chart's metadata");
            let values = with(&["show", "values"]);
            let written = charts::file(&chart, "values.yaml");
            assert_eq!(values.trim_end(), written.trim_end(), "{kind}");

            let rendered = documents(&with(&["template", "edge"]));
            assert_eq!(rendered, documents(&helm.run(&["template", "edge", file])), "{kind}");
            std::fs::remove_file(pulled).unwrap();
        }
    }
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// The path where objects of this kind are created.
fn collection(object: &Value, namespace: &str) -> String {
    let version = object["apiVersion"].as_str().unwrap();
    let (root, plural) = match object["kind"].as_str().unwrap() {
        "ConfigMap" => ("api", "configmaps"),
        "HelmRelease" => ("apis", "helmreleases"),
        "OCIRepository" => ("apis", "ocirepositories"),
        kind => panic!("charts have no {kind}"),
    };
    format!("/{root}/{version}/namespaces/{namespace}/{plural}?fieldValidation=Strict")
}

#[tokio::test]
async fn an_api_server_with_the_crds_of_flux_accepts_every_rendered_object() {
    let (Some(helm), Some(client)) = (Helm::find(), flux::cluster().await) else { return };
    let mut accepted = 0;
    for (namespace, chart) in kinds() {
        let metadata = json!({ "metadata": { "name": namespace } });
        flux::post(&client, "/api/v1/namespaces", &metadata).await.unwrap();
        let file = helm.folder.join(format!("{namespace}.tgz"));
        std::fs::write(&file, &chart.tgz).unwrap();
        // As rendered for older versions of Flux, and for the version whose CRDs are installed.
        let render = |release: &str, apis: &[&str]| {
            let arguments = ["template", release, text(&file), "--namespace", namespace];
            documents(&helm.run(&[&arguments[..], apis].concat()))
        };
        let older = render("edge", &[]);
        let newer = render("newer", &["--api-versions", "source.toolkit.fluxcd.io/v1/ExternalArtifact"]);
        for object in older.into_iter().chain(newer) {
            let path = collection(&object, namespace);
            let stored = flux::post(&client, &path, &object).await;
            let stored = stored.unwrap_or_else(|rejected| panic!("{namespace}: {rejected}\n{object}"));
            assert_eq!(stored["metadata"]["name"], object["metadata"]["name"]);
            accepted += 1;

            let mut misspelt = object;
            misspelt["metadata"]["name"] = json!("misspelt");
            misspelt["sepc"] = json!({});
            let rejected = flux::post(&client, &path, &misspelt).await.expect_err("an unknown field");
            assert!(rejected.contains("unknown field \"sepc\""), "{rejected}");
        }
    }
    // A release has three objects; a bootstrap chart has two per release.
    assert_eq!(accepted, 2 * (3 + 3 + 3 + 4));
}

#[test]
fn ranges_and_versions_mean_what_they_mean_to_helm() {
    use solar_core::discovery::{Range, version};
    let Some(helm) = Helm::find() else { return };
    let operators = ["", "=", "!=", ">", "<", ">=", "=>", "<=", "=<", "~", "~> ", "^"];
    let bases = "* x-0 0 0.0 0.0.0 0.0.3 0.2 0.2.3 1 1.x 1.X-0 v1.2 1.2.* 1.2-0 1.x.3 1.2.3 01.02.3 1.2.3-rc.1 1.2.3+b";
    let mut ranges: Vec<_> =
        bases.split(' ').flat_map(|base| operators.map(|operator| format!("{operator}{base}"))).collect();
    ranges.extend(
        ["1 - 1.2", "0.2-0 - 1.2.3 || 2", ">=1.0-0, !=1.2", "> 0.2 <= 1.x", ">=0.0.0-0 <1.2.3 ~1.2"]
            .map(String::from),
    );
    let versions = "0.0.0 0.0.3 0.0.4 0.1.0 0.2.0-a 0.2.3 0.2.9 0.3.0 1 1.0.0-0 v1.2 1.2.0-0 1.2.3-rc.1 1.2.3-rc.2 1.2.3 1.2.3+c 1.02.4 1.3.0-a 2.0.0";
    let versions: Vec<_> = versions.split(' ').collect();
    let chart = helm.folder.join("ranges");
    std::fs::create_dir_all(chart.join("templates")).unwrap();
    std::fs::write(chart.join("Chart.yaml"), "{apiVersion: v2, name: ranges, version: 1.0.0}").unwrap();
    std::fs::write(chart.join("values.yaml"), json!({ "ranges": ranges, "versions": versions }).to_string())
        .unwrap();
    let template = "a: |{{ range $r := .Values.ranges }}\n  {{ $r }}:{{ range $.Values.versions }}{{ if semverCompare $r . }} {{ . }}{{ end }}{{ end }};{{ end }}";
    std::fs::write(chart.join("templates/a.yaml"), template).unwrap();
    let printed = helm.run(&["template", chart.to_str().unwrap()]);
    let theirs: Vec<_> = printed.lines().filter_map(|line| line.strip_prefix("  ")).collect();
    assert_eq!(theirs.len(), ranges.len());
    for (text, theirs) in ranges.iter().zip(theirs) {
        let range = Range::parse(text).unwrap();
        // Helm ignores build metadata. Here it only equals itself, which a table in `range.rs` tests.
        if ["1.2.3+b", "=1.2.3+b", "!=1.2.3+b"].contains(&text.as_str()) {
            continue;
        }
        let within = versions.iter().filter(|it| range.contains(&version(it).unwrap()));
        assert_eq!(format!("{text}:{};", within.flat_map(|it| [" ", it]).collect::<String>()), theirs);
    }
}
