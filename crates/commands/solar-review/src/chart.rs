//! A chart, and what its files say about how it can be rendered without a cluster.

use std::collections::BTreeMap;

use bytes::Bytes;
use component_model::ChartMetadata;
use serde_json::Value;
use solar_render::folder::CHECKSUM_ANNOTATION;

use crate::configuration::Remedy;
use crate::objects::Key;
use crate::{Address, Side, edited, listed};

/// With a longer name and version, the length of Flux's digest decides whether they fit into a label.
const MAX_SHORT_TITLE: usize = 50;

/// The charts at their addresses.
pub type Charts = BTreeMap<Address, Result<Chart, Gap>>;

/// Why a workload has no chart, or no objects. Each variant has a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gap {
    /// A cluster could not install it either.
    Faulty(String),
    /// This run has failed.
    Broken(String),
    /// It depends on what only the cluster knows.
    Unknown(String),
}

impl Gap {
    pub(crate) fn why(&self) -> String {
        let (Self::Faulty(why) | Self::Broken(why) | Self::Unknown(why)) = self;
        why.clone()
    }
}

pub(crate) fn of<'a>(side: &Side, charts: &'a Charts) -> Result<&'a Chart, Gap> {
    let fetched =
        charts.get(&side.setup.chart).ok_or_else(|| Gap::Broken("its chart was not fetched".to_owned()))?;
    fetched.as_ref().map_err(Gap::clone)
}

/// A packaged chart.
#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Chart {
    pub(crate) package: Bytes,
    /// The package for the new side of an upgrade, if a template reads the revision.
    pub(crate) with_next_revision: Option<Bytes>,
    /// The package with the version that Flux gives it, if that could make an object invalid.
    pub(crate) with_digest: Option<Bytes>,
    /// Whether a template may ask which APIs the cluster has.
    pub(crate) probes_apis: bool,
    /// Its name and version.
    pub(crate) title: String,
    /// Whether a template reads objects of the cluster.
    pub(crate) has_lookup: bool,
    /// Whether a template reads the time.
    pub(crate) reads_clock: bool,
    /// Whether Helm would fetch something to check the values.
    pub(crate) has_remote_schema: bool,
    /// What it depends on, and only a cluster has.
    pub(crate) unseen: Vec<&'static str>,
    /// Whether it may have a folder `crds`.
    pub(crate) may_have_crds: bool,
    /// All objects that it can render, if its files [list](listed::objects) them. Then it has no random fields either.
    pub(crate) listed: Option<Vec<Key>>,
    /// What to do if its Pods do not restart with their configuration.
    pub(crate) remedy: Remedy,
    /// For a chart of `build` with variants, the file of each.
    variants: BTreeMap<String, String>,
}

impl Chart {
    /// Reads a package. The error says why it is no chart.
    pub fn new(package: Bytes) -> Result<Self, String> {
        let files = solar_render::unpack(&package).map_err(|error| error.to_string())?;
        let metadata = files.get("Chart.yaml").ok_or("it has no Chart.yaml")?;
        let ChartMetadata { name, version, .. } = ChartMetadata::parse(metadata).map_err(|why| why.0)?;
        let templates = files.iter().filter(|(path, _)| edited::is_template(path));
        let templates: Vec<_> = templates.map(|(_, text)| String::from_utf8_lossy(text)).collect();
        let calls = |function: &str| templates.iter().any(|text| calls(text, function));
        let json = |bytes: &Vec<u8>| serde_json::from_slice::<Value>(bytes).unwrap_or_default();
        let mut schemas = files.iter().filter(|(path, _)| path.ends_with("values.schema.json"));
        let folder = files.get("folder.json").map(json).filter(|it| it["hasVariants"] == true);
        let has_remote_schema = schemas.any(|(_, text)| refers_elsewhere(&json(text)));
        let unseen = [
            (calls("lookup"), "what its chart reads from the cluster with `lookup`"),
            (
                calls("lookup") && (calls("IsUpgrade") || calls("IsInstall")),
                "what its chart only does in an upgrade",
            ),
            (calls("APIVersions"), "which kinds the cluster has, beyond --api-versions"),
        ];
        let title = format!("{name} {version}");
        let mut versions =
            templates.iter().flat_map(|it| actions(it)).filter(|it| it.contains(".Chart.Version"));
        let minds_digest = versions.any(|it| !it.contains("replace \"+\"") || title.len() > MAX_SHORT_TITLE);
        let flux_version = edited::version_with_digest(&version);
        let has_packed_subchart = files.keys().any(|path| path.rsplit('.').next() == Some("tgz"));
        let remedy = if !files.contains_key("folder.json") {
            Remedy::Checksum
        } else if templates.iter().any(|it| it.contains(CHECKSUM_ANNOTATION)) {
            Remedy::Patch
        } else {
            Remedy::Field
        };
        Ok(Self {
            title,
            with_next_revision: calls("Revision").then(|| edited::with_next_revision(&files)).flatten(),
            with_digest: minds_digest.then(|| edited::with_version(&files, &flux_version)).flatten(),
            probes_apis: calls("APIVersions") || has_packed_subchart,
            unseen: unseen.into_iter().filter(|(applies, _)| *applies).map(|(_, what)| what).collect(),
            has_lookup: calls("lookup"),
            reads_clock: calls("now"),
            has_remote_schema,
            may_have_crds: has_packed_subchart
                || files.keys().any(|path| path.split('/').any(|it| it == "crds")),
            remedy,
            listed: listed::objects(&files),
            variants: folder
                .and_then(|mut it| serde_json::from_value(it["variants"].take()).ok())
                .unwrap_or_default(),
            package,
        })
    }

    /// Returns whether the value `variant` is set, and picks none of the chart's variants.
    pub(crate) fn lacks_variant(&self, value: &Value) -> bool {
        let name = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let is_served = self.variants.contains_key(&name) || self.variants.contains_key("default");
        !self.variants.is_empty() && !value.is_null() && !is_served
    }
}

/// Returns the actions of `template`, without its comments.
fn actions(template: &str) -> impl Iterator<Item = &str> {
    let actions = template.split("{{").skip(1).filter_map(|rest| rest.split("}}").next());
    actions.filter(|action| !action.trim_start_matches(['-', ' ']).starts_with("/*"))
}

/// Returns whether an action of `template` has the word `function`.
fn calls(template: &str, function: &str) -> bool {
    actions(template).any(|action| {
        action.split(|it: char| !it.is_alphanumeric() && it != '_').any(|word| word == function)
    })
}

/// Returns whether `schema` refers to another document, other than one of the standards, which Helm contains.
fn refers_elsewhere(schema: &Value) -> bool {
    match schema {
        Value::Object(fields) => fields.iter().any(|(key, value)| match (key.as_str(), value.as_str()) {
            ("$ref" | "$dynamicRef" | "$recursiveRef", Some(address)) => !address.starts_with('#'),
            ("$schema", Some(address)) => {
                !address.split_once("://").is_some_and(|(_, rest)| rest.starts_with("json-schema.org/"))
            }
            _ => refers_elsewhere(value),
        }),
        Value::Array(items) => items.iter().any(refers_elsewhere),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_word_in_an_action_is_a_call() {
        for (template, expected) in [
            ("a: {{ now | date }}", true),
            ("a: {{ (now).Unix }}", true),
            ("# from now on {{ .Values.a }} now", false),
            ("{{- /* for now */}}", false),
            ("{{ .Values.known }}", false),
        ] {
            assert_eq!(calls(template, "now"), expected, "{template}");
        }
    }

    #[test]
    fn a_schema_is_only_checked_if_helm_needs_no_other_document() {
        for (schema, expected) in [
            (json!({ "$schema": "http://json-schema.org/draft-07/schema#", "a": { "$ref": "#/b" } }), false),
            (json!({ "properties": { "$ref": { "type": "string" } } }), false),
            (json!({ "allOf": [{ "$ref": "https://schemas.example/a.json" }] }), true),
            (json!({ "$ref": "file:///etc/a.json" }), true),
            (json!({ "$schema": "https://json-schema.org.example/a" }), true),
        ] {
            assert_eq!(refers_elsewhere(&schema), expected, "{schema}");
        }
    }
}
