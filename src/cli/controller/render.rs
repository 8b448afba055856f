//! `solar-controller render`: writes the chart of a RenderTask manifest to files, without a cluster.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Deserialize;
use serde_json::Value;
use solar_api::RenderTaskSpec;
use solar_core::naming::hash::sha256_hex;
use solar_render::RenderedChart;
use solar_terminal::say;

/// The accepted apiVersion.
const API_VERSION: &str = "solar.opendefense.cloud/v1alpha1";
/// The accepted kind.
const KIND: &str = "RenderTask";

/// Flags of `render`.
#[derive(Debug, Args)]
pub struct RenderArgs {
    /// The RenderTask, as YAML or JSON
    #[arg(value_name = "MANIFEST")]
    pub manifest: PathBuf,
    /// Where to write the chart: an empty or absent directory, or a file that ends in .tgz
    #[arg(short, long, value_name = "PATH")]
    pub output: PathBuf,
}

/// The used fields of a manifest.
#[derive(Deserialize)]
struct Manifest {
    spec: RenderTaskSpec,
}

/// Renders the manifest and prints a summary.
///
/// # Errors
/// Says what is wrong with the manifest or the output path.
pub fn run(args: &RenderArgs) -> Result<(), String> {
    let manifest = solar_input::text(&args.manifest)
        .map_err(|error| format!("cannot read {}: {error}", args.manifest.display()))?;
    let chart = render_manifest(&manifest, &args.output)?;
    let RenderedChart { name, version, files, tgz, .. } = &chart;
    let (path, digest) = (args.output.display(), sha256_hex(tgz));
    let (files, size) = (files.len(), tgz.len());
    say(&format!("{name} {version}: {files} files in {path}, {size} bytes when packed (sha256:{digest})"));
    if let Some(warning) = chart.size_warning() {
        say(&format!("warning: {warning}"));
    }
    Ok(())
}

/// Renders the chart of a RenderTask manifest (YAML or JSON) to `out`.
///
/// If the path ends in `.tgz`, it becomes the packed chart, otherwise a folder with the files of the chart. The folder must
/// be empty or absent, and the `.tgz` absent: existing files are never overwritten. Writing starts after rendering has
/// succeeded.
fn render_manifest(manifest: &str, out: &Path) -> Result<RenderedChart, String> {
    let chart = solar_render::render(&read_spec(manifest)?).map_err(|error| error.to_string())?;
    if out.extension().is_some_and(|extension| extension == "tgz") {
        write_new(out, &chart.tgz)?;
    } else {
        write_folder(out, &chart)?;
    }
    Ok(chart)
}

fn read_spec(manifest: &str) -> Result<RenderTaskSpec, String> {
    let mut object = read_object(manifest)?;
    solar_input::drop_nulls_except(&mut object, &["values", "userdata", "lists"]);
    let text = |key: &str| object.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
    let (api_version, kind) = (text("apiVersion"), text("kind"));
    if api_version != API_VERSION || kind != KIND {
        return Err(format!(
            "the manifest has apiVersion {api_version:?} and kind {kind:?}: expected {API_VERSION} and {KIND}"
        ));
    }
    let manifest: Manifest = serde_path_to_error::deserialize(object).map_err(|error| {
        let path = error.path().to_string();
        let field = if path == "." { "the manifest".to_owned() } else { path };
        format!("{field}: {}; correct it in the manifest", error.into_inner())
    })?;
    Ok(manifest.spec)
}

fn read_object(manifest: &str) -> Result<Value, String> {
    let mut documents = solar_input::documents(manifest)
        .map_err(|error| format!("the manifest is neither YAML nor JSON: {error}"))?;
    if documents.len() > 1 {
        return Err(
            "the manifest has more than one document: put the RenderTask into a file of its own".to_owned()
        );
    }
    Ok(documents.pop().unwrap_or_default())
}

fn write_folder(out: &Path, chart: &RenderedChart) -> Result<(), String> {
    let shown = out.display();
    if out.exists() && !out.is_dir() {
        return Err(format!("{shown} is not a folder: choose another path, or one that ends in .tgz"));
    }
    fs::create_dir_all(out).map_err(|_| not_written(out))?;
    if fs::read_dir(out).map_err(|_| not_written(out))?.next().is_some() {
        return Err(format!("{shown} is not empty: empty it, or choose another folder"));
    }
    for (path, bytes) in &chart.files {
        let path = out.join(path);
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder).map_err(|_| not_written(folder))?;
        }
        write_new(&path, bytes)?;
    }
    Ok(())
}

fn write_new(path: &Path, bytes: &[u8]) -> Result<(), String> {
    let write = || OpenOptions::new().write(true).create_new(true).open(path)?.write_all(bytes);
    write().map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => {
            format!("{} exists: delete it, or choose another path", path.display())
        }
        _ => not_written(path),
    })
}

fn not_written(path: &Path) -> String {
    format!("{} cannot be written", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    const MANIFEST: &str = r#"
apiVersion: solar.opendefense.cloud/v1alpha1
kind: RenderTask
metadata: {name: render-rel-podinfo, namespace: edge}
spec:
  type: release
  repository: edge/apps/release-podinfo
  tag: v0.0.1-a1b2c3d4
  baseURL: registry.example
  ownerKind: Target
  ownerName: edge-1
  ownerNamespace: edge
  release:
    chart: {name: release-podinfo, version: v0.0.1-a1b2c3d4}
    input:
      component: {name: podinfo}
      entrypoint: {resourceName: chart, type: helm}
      resources:
        chart: {repository: ghcr.io/stefanprodan/charts/podinfo, tag: "6.7.1"}
    values: {enabled: yes, mode: 010}
"#;

    fn error(manifest: &str, out: &Path) -> String {
        render_manifest(manifest, out).expect_err("a fault")
    }

    #[test]
    fn a_manifest_becomes_a_folder_or_a_package_of_the_same_files() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let (chart, package) = (folder.path().join("a/chart"), folder.path().join("chart.tgz"));
        let rendered = render_manifest(MANIFEST, &chart).expect("a chart");
        assert_eq!((&*rendered.name, &*rendered.version), ("release-podinfo", "v0.0.1-a1b2c3d4"));
        assert_eq!((rendered.files.len(), rendered.size_warning()), (10, None));
        render_manifest(MANIFEST, &package).expect("a chart");
        let bytes = fs::read(&package).expect("a package");
        assert_eq!(bytes, rendered.tgz);
        let files = solar_render::unpack(&bytes).expect("a package");
        assert_eq!(files.len(), rendered.files.len());
        for (path, bytes) in files {
            assert_eq!(fs::read(chart.join(&path)).expect("a file"), bytes, "{path}");
        }
        let values = fs::read_to_string(chart.join("values.yaml")).expect("values");
        assert!(values.contains("\"enabled\": true") && values.contains("\"mode\": 8"), "{values}");
    }

    #[test]
    fn a_json_manifest_gives_the_same_chart() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let object = read_object(MANIFEST).expect("YAML");
        let yaml = render_manifest(MANIFEST, &folder.path().join("yaml.tgz")).expect("a chart");
        let json = render_manifest(&object.to_string(), &folder.path().join("json.tgz")).expect("a chart");
        assert_eq!(yaml.tgz, json.tgz);
    }

    #[test]
    fn an_invalid_manifest_is_refused_with_the_name_of_the_field() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let out = folder.path().join("out");
        let cases = [
            (String::new(), "the manifest has apiVersion \"\" and kind \"\""),
            ("a: [".to_owned(), "the manifest is neither YAML nor JSON: "),
            ("{\"a\": ".to_owned(), "the manifest is neither YAML nor JSON: "),
            (
                format!("{MANIFEST}---\n{MANIFEST}"),
                "the manifest has more than one document: put the RenderTask into a file of its own",
            ),
            (
                MANIFEST.replace("RenderTask", "Release"),
                "the manifest has apiVersion \"solar.opendefense.cloud/v1alpha1\" and kind \"Release\": expected",
            ),
            (
                MANIFEST.replace("\nspec:", "\nspecs:"),
                "the manifest: missing field `spec`; correct it in the manifest",
            ),
            (
                MANIFEST.replace("tag: \"6.7.1\"", "tag: 6.7"),
                "spec.release.input.resources.chart.tag: invalid type: floating",
            ),
            (MANIFEST.replace("  type: release\n", "  type: other\n"), "spec.type: unknown variant `other`"),
            (MANIFEST.replace("  tag: v0.0.1-a1b2c3d4\n", ""), "spec: missing field `tag`"),
            (
                MANIFEST.replace("  type: release\n", "  type: bootstrap\n"),
                "spec.type is bootstrap but spec.bootstrap is missing",
            ),
            (
                MANIFEST.replace("resourceName: chart", "resourceName: app"),
                "the entrypoint \"app\" is not in spec.resources",
            ),
        ];
        for (manifest, expected) in cases {
            let error = error(&manifest, &out);
            assert!(error.starts_with(expected), "{error:?} does not begin with {expected:?}");
            assert!(!out.exists(), "nothing is written after {error}");
        }
    }

    #[test]
    fn nothing_is_overwritten() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let file = folder.path().join("file.txt");
        fs::write(&file, "mine").expect("a file");
        assert!(error(MANIFEST, folder.path()).ends_with("is not empty: empty it, or choose another folder"));
        assert!(
            error(MANIFEST, &file)
                .ends_with("is not a folder: choose another path, or one that ends in .tgz")
        );
        let package = folder.path().join("chart.tgz");
        fs::write(&package, "mine").expect("a file");
        assert!(error(MANIFEST, &package).ends_with("chart.tgz exists: delete it, or choose another path"));
        assert_eq!(fs::read_to_string(&package).expect("a file"), "mine");
        assert!(
            error(MANIFEST, &folder.path().join("none/chart.tgz"))
                .ends_with("none/chart.tgz cannot be written")
        );
    }
}
