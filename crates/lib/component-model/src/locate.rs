//! Leads from the manifest of a tag to the layer with the component descriptor, or to the config of a chart.

use oci_names::Digest;
use serde_json::Value;

use crate::chart::CHART_LAYER;
use crate::{Invalid, document, invalid, items, text};

/// The largest config blob, in bytes.
pub const MAX_CONFIG: usize = 1 << 20;
const CHART_CONFIG: &str = "application/vnd.cncf.helm.config.v1+json";

/// The next part on the way to a descriptor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// The manifest in an index.
    Manifest(Digest),
    /// The config blob, for [`layer`].
    Config(Digest),
}

fn digest(part: &Value) -> Result<Digest, Invalid> {
    text(&part["digest"]).parse().or_else(|_| invalid("a part has no valid digest"))
}

/// Returns the part that a manifest or an index leads to.
pub fn next(manifest: &[u8]) -> Result<Next, Invalid> {
    let manifest = document("the manifest", manifest)?;
    if let Some(all) = manifest["manifests"].as_array() {
        let marked: Vec<_> =
            all.iter().filter(|it| it["annotations"]["software.ocm.descriptor"] == "true").collect();
        return match (&*marked, all.first()) {
            (&[only], _) | ([], Some(only)) => digest(only).map(Next::Manifest),
            ([], None) => invalid("the index is empty"),
            _ => invalid("the index has several component descriptors"),
        };
    }
    // OCM's own type, and the two of its predecessor.
    let kind = text(&manifest["config"]["mediaType"]);
    if !kind.contains(".component.config.") && !kind.contains("component-descriptor-metadata.config.") {
        return invalid(format!("the tag is not an OCM component version: its config has the type {kind:?}"));
    }
    digest(&manifest["config"]).map(Next::Config)
}

/// Returns the layer that a config blob names.
pub fn layer(config: &[u8]) -> Result<Digest, Invalid> {
    digest(&document("the config", config)?["componentDescriptorLayer"])
        .or_else(|_| invalid("the config names no componentDescriptorLayer"))
}

/// Returns the manifests in an index that may be Helm charts, or `None` if `manifest` is no index.
pub fn charts_in_index(manifest: &[u8]) -> Option<Vec<Digest>> {
    let index = document("the manifest", manifest).ok()?;
    let may_be_chart = |entry: &&Value| match entry["artifactType"].as_str() {
        Some(kind) => kind == CHART_CONFIG,
        // Images and their attestations have one.
        None => entry["platform"].is_null(),
    };
    Some(
        index["manifests"].as_array()?.iter().filter(may_be_chart).filter_map(|it| digest(it).ok()).collect(),
    )
}

/// Returns the config blob of a Helm chart, for [`ChartMetadata::parse`](crate::ChartMetadata::parse).
pub fn chart_config(manifest: &[u8]) -> Result<Digest, Invalid> {
    let manifest = document("the manifest", manifest)?;
    let kind = text(&manifest["config"]["mediaType"]);
    let layers = items(&manifest["layers"]);
    if kind != CHART_CONFIG || layers.is_empty() {
        return invalid(format!("the artifact is not a Helm chart: its config has the type {kind:?}"));
    }
    if !layers.iter().any(|layer| layer["mediaType"] == CHART_LAYER) {
        let kind = text(&layers[0]["mediaType"]);
        return invalid(format!(
            "the chart's layer has the type {kind:?}, which clusters cannot fetch: push it again with Helm 3.7 or later"
        ));
    }
    digest(&manifest["config"])
}
