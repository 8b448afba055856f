//! Builds charts.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Display;

use serde::Serialize;
use solar_api::ChartConfig;

use crate::check;
use crate::data_file::DataFile;
use crate::error::RenderError;
use crate::helm_storage::{self, Repeated};
use crate::limits::{LARGE_TGZ, MAX_CHART, MAX_FILE};
use crate::package::{self, CHART_YAML, ChartFiles};
use crate::record::Annotations;

/// A Helm chart, as files and as a package.
///
/// Equal inputs give equal bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenderedChart {
    /// The name in Chart.yaml.
    pub name: String,
    /// The version in Chart.yaml.
    pub version: String,
    /// The files by their path in the chart.
    pub files: ChartFiles,
    /// The packaged chart, as `helm package` creates it. In an OCI registry it is the layer, with the media type
    /// `application/vnd.cncf.helm.chart.content.v1.tar+gzip`.
    pub tgz: Vec<u8>,
    /// The content of Chart.yaml as JSON. In an OCI registry it is the config, with the media type
    /// `application/vnd.cncf.helm.config.v1+json`.
    pub config: Vec<u8>,
    /// The annotations for the OCI manifest: title, version, optionally description, and those of Chart.yaml. There is no timestamp.
    pub annotations: BTreeMap<String, String>,
}

impl RenderedChart {
    /// Returns a warning if the chart is so large that Helm may fail to install it.
    pub fn size_warning(&self) -> Option<String> {
        let size = self.tgz.len();
        let warning = || {
            format!(
                "the chart has {size} bytes: above {LARGE_TGZ} bytes, Helm may fail to install it, because it stores the \
                 chart and its values in one Secret"
            )
        };
        (size > LARGE_TGZ).then(warning)
    }

    /// Returns whether a packaged chart has the same files as this one. Order, compression and file modes do not
    /// matter.
    pub fn has_content_of(&self, tgz: &[u8]) -> bool {
        package::unpack(tgz).is_ok_and(|files| {
            files.len() == self.files.len()
                && files
                    .iter()
                    .zip(&self.files)
                    .all(|(theirs, ours)| theirs.0 == ours.0 && theirs.1[..] == ours.1[..])
        })
    }
}

/// Checks `config` and builds a chart from constant `templates` and the content of values.yaml.
///
/// `field` is the path of `config` in the RenderTask. `notes` are the annotations of Chart.yaml.
pub(crate) fn build(
    field: &str,
    config: &ChartConfig,
    notes: &Annotations,
    templates: &[(&'static str, &'static str)],
    values: Vec<u8>,
    repeated: Repeated<'_>,
) -> Result<RenderedChart, RenderError> {
    let mut files: ChartFiles =
        templates.iter().map(|(path, text)| (*path, Cow::Borrowed(text.as_bytes()))).collect();
    files.insert("values.yaml", Cow::Owned(values));
    pack(field, config, notes, files, repeated, SMALLER)
}

/// Checks `config` and packs a chart with `files`. `advice` says what to do if it is too large.
pub(crate) fn pack(
    field: &str,
    config: &ChartConfig,
    notes: &Annotations,
    mut files: ChartFiles,
    repeated: Repeated<'_>,
    advice: &str,
) -> Result<RenderedChart, RenderError> {
    check::chart_name(&format!("{field}.name"), &config.name)?;
    check::chart_version(&format!("{field}.version"), &config.version)?;
    files.insert(CHART_YAML, Cow::Owned(chart_yaml(config, notes)));
    check_sizes(&files, advice)?;
    let tgz = package::pack(&config.name, &files)
        .map_err(|error| RenderError(format!("{field}.name cannot be packed: {error}")))?;
    helm_storage::check(&files, tgz.len(), repeated, advice)?;
    Ok(RenderedChart {
        name: config.name.clone(),
        version: config.version.clone(),
        files,
        tgz,
        config: config_json(config, notes),
        annotations: annotations(config, notes),
    })
}

const SMALLER: &str = "make the values, the values template or the userdata smaller";

pub(crate) fn check_sizes(
    files: &BTreeMap<impl Display, impl AsRef<[u8]>>,
    advice: &str,
) -> Result<(), RenderError> {
    if let Some((file, bytes)) = files.iter().find(|(_, bytes)| bytes.as_ref().len() > MAX_FILE) {
        let size = bytes.as_ref().len();
        return Err(RenderError(format!(
            "the chart's {file} has {size} bytes, more than the {MAX_FILE} that Helm and Flux read: {advice}"
        )));
    }
    let size: usize = files.values().map(|bytes| bytes.as_ref().len()).sum();
    if size > MAX_CHART {
        return Err(RenderError(format!(
            "the chart has {size} bytes, more than the {MAX_CHART} that Flux reads: {advice}"
        )));
    }
    Ok(())
}

fn chart_yaml(config: &ChartConfig, notes: &Annotations) -> Vec<u8> {
    let mut file = DataFile::new();
    file.word("apiVersion", "v2");
    file.text("name", &config.name);
    file.text_if_any("description", &config.description);
    file.word("type", "application");
    file.text("version", &config.version);
    file.text_if_any("appVersion", &config.app_version);
    if !notes.is_empty() {
        file.section("annotations", |file| notes.iter().for_each(|(key, text)| file.text(key, text)));
    }
    file.finish()
}

/// The fields of Chart.yaml, in the order that Helm uses.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Metadata<'a> {
    name: &'a str,
    version: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    description: &'a str,
    api_version: &'static str,
    #[serde(skip_serializing_if = "str::is_empty")]
    app_version: &'a str,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    annotations: &'a Annotations,
    #[serde(rename = "type")]
    type_: &'static str,
}

fn config_json(config: &ChartConfig, notes: &Annotations) -> Vec<u8> {
    let metadata = Metadata {
        name: &config.name,
        version: &config.version,
        description: &config.description,
        api_version: "v2",
        app_version: &config.app_version,
        annotations: notes,
        type_: "application",
    };
    serde_json::to_vec(&metadata).unwrap_or_default()
}

fn annotations(config: &ChartConfig, notes: &Annotations) -> BTreeMap<String, String> {
    [("title", &config.name), ("version", &config.version), ("description", &config.description)]
        .into_iter()
        .filter(|(_, text)| !text.is_empty())
        .map(|(key, text)| (format!("org.opencontainers.image.{key}"), text.clone()))
        .chain(notes.iter().map(|(key, text)| ((*key).to_owned(), text.clone())))
        .collect()
}
