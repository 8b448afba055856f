//! Helm charts in component versions.

use allowance::Allowance;
use serde_json::Value;

use crate::{Invalid, archive, document, document_within, invalid, items, text};

/// The largest local blob with a chart, in bytes.
pub const MAX_CHART: usize = 16 << 20;
/// Helm unpacks no more than this.
const MAX_UNPACKED: usize = 100 << 20;
/// The type of the layer that a release chart makes Flux select.
pub(crate) const CHART_LAYER: &str = "application/vnd.cncf.helm.chart.content.v1.tar+gzip";
/// The type that Helm used before 3.7.
const OLD_CHART_LAYER: &str = "application/tar+gzip";
const IMAGES_ANNOTATION: &str = "artifacthub.io/images";

/// What Chart.yaml says. Missing fields are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChartMetadata {
    /// The name.
    pub name: String,
    /// The version.
    pub version: String,
    /// The description.
    pub description: String,
    /// The version of the application.
    pub app_version: String,
}

impl ChartMetadata {
    /// Parses Chart.yaml, or the config blob of a chart.
    pub fn parse(bytes: &[u8]) -> Result<Self, Invalid> {
        Self::of(&document("Chart.yaml", bytes)?)
    }

    fn of(chart: &Value) -> Result<Self, Invalid> {
        let [name, version, description, app_version] =
            ["name", "version", "description", "appVersion"].map(|key| text(&chart[key]));
        if name.is_empty() || version.is_empty() {
            return invalid("Chart.yaml has no name or no version");
        }
        Ok(Self { name, version, description, app_version })
    }
}

/// A chart from a local blob, ready to be pushed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackagedChart {
    /// What Chart.yaml says.
    pub metadata: ChartMetadata,
    /// The config blob for a registry.
    pub config: Vec<u8>,
    /// The package.
    pub tgz: Vec<u8>,
}

impl PackagedChart {
    /// Reads a local blob: a packaged chart, or an archive with the OCI artifact of one.
    pub fn of_blob(blob: &[u8]) -> Result<Self, Invalid> {
        Self::of_blob_within(blob, &Allowance::default())
    }

    /// Like [`Self::of_blob`], within `allowance`.
    pub fn of_blob_within(blob: &[u8], allowance: &Allowance) -> Result<Self, Invalid> {
        let is_part = |path: &str| path.starts_with("blobs/") && !is_chart_yaml(path);
        let is_artifact = |path: &str| ["index.json", "artifact-descriptor.json"].contains(&path);
        if archive::files(blob, MAX_UNPACKED, allowance, is_artifact)?.is_empty() {
            return Self::of_package(blob, allowance);
        }
        let parts = archive::files(blob, 2 * MAX_CHART, allowance, is_part)?;
        let manifests = parts.iter().filter(|(_, bytes)| bytes.trim_ascii_start().starts_with(b"{"));
        let manifests = manifests.filter_map(|(_, bytes)| document_within("a part", bytes, allowance).ok());
        let layers = manifests.flat_map(|manifest| items(&manifest["layers"]).to_vec());
        let digest = layers
            .filter(|layer| layer["mediaType"] == CHART_LAYER || layer["mediaType"] == OLD_CHART_LAYER)
            .map(|layer| text(&layer["digest"]))
            .next();
        let package = digest.and_then(|digest| {
            let digest: oci_names::Digest = digest.parse().ok()?;
            parts.iter().find(|(_, bytes)| digest.is_of(bytes))
        });
        package.map_or_else(
            || invalid("the archive contains no Helm chart"),
            |(_, tgz)| Self::of_package(tgz, allowance),
        )
    }

    fn of_package(tgz: &[u8], allowance: &Allowance) -> Result<Self, Invalid> {
        let chart = chart_yaml(tgz, allowance)?;
        if !tgz.starts_with(&[0x1f, 0x8b]) {
            return invalid("the chart is not compressed: use `helm package`");
        }
        allowance.take(tgz.len())?;
        let chart = document_within("Chart.yaml", &chart, allowance)?;
        let metadata = ChartMetadata::of(&chart)?;
        let config = serde_json::json!({
            "apiVersion": text(&chart["apiVersion"]),
            "appVersion": metadata.app_version,
            "description": metadata.description,
            "name": metadata.name,
            "version": metadata.version,
        });
        Ok(Self { metadata, config: config.to_string().into_bytes(), tgz: tgz.to_vec() })
    }
}

/// Returns the images that a packaged chart lists in its annotation `artifacthub.io/images`, as they are written.
pub fn annotated_images(tgz: &[u8]) -> Result<Vec<String>, Invalid> {
    let chart = document("Chart.yaml", &chart_yaml(tgz, &Allowance::default())?)?;
    let annotation = text(&chart["annotations"][IMAGES_ANNOTATION]);
    if annotation.trim().is_empty() {
        return Ok(Vec::new());
    }
    match document(IMAGES_ANNOTATION, annotation.as_bytes())? {
        Value::Array(images) => Ok(images.iter().map(|it| text(&it["image"])).collect()),
        _ => invalid(format!("{IMAGES_ANNOTATION} is not a list")),
    }
}

fn chart_yaml(tgz: &[u8], allowance: &Allowance) -> Result<Vec<u8>, Invalid> {
    match archive::files(tgz, MAX_UNPACKED, allowance, is_chart_yaml)?.into_iter().next() {
        Some((_, chart)) if chart.len() <= crate::locate::MAX_CONFIG => Ok(chart),
        _ => invalid("the archive has no Chart.yaml of at most 1 MiB"),
    }
}

fn is_chart_yaml(path: &str) -> bool {
    path.split_once('/').is_some_and(|(_, inner)| inner == "Chart.yaml")
}
