//! Reads packaged charts, and computes names and values as their templates do.

use std::collections::BTreeMap;
use std::io::Read as _;

use flate2::read::GzDecoder;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};
use sha2::{Digest as _, Sha256};

use crate::Reference;

/// The name of the top HelmRelease.
pub(crate) const BOOTSTRAP: &str = "bootstrap";

/// The name of a chart, and its values.yaml.
#[derive(Debug)]
pub(crate) struct Chart<V> {
    pub(crate) name: String,
    /// The number in the version of a bootstrap chart.
    pub(crate) version: Option<u64>,
    /// The last word of the description, which names the Target of a bootstrap chart.
    pub(crate) target: String,
    pub(crate) values: V,
}

#[derive(Deserialize)]
struct Metadata {
    name: String,
    #[serde(default)]
    version: String,
    #[serde(default)]
    description: String,
}

/// The values.yaml of a bootstrap chart.
#[derive(Debug, Deserialize)]
pub(crate) struct BootstrapValues {
    pub(crate) releases: BTreeMap<String, Entry>,
    #[serde(default, rename = "userdataJSON")]
    pub(crate) userdata: String,
    /// Null before template 5.
    #[serde(default, rename = "recordJSON", deserialize_with = "json_text")]
    pub(crate) record: Value,
}

/// A release in a bootstrap chart. Templates 1 and 2 only have its source.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Entry {
    pub(crate) url: String,
    #[serde(rename = "ref")]
    pub(crate) reference: Reference,
    pub(crate) name: Option<String>,
    pub(crate) identity: Option<String>,
    #[serde(default)]
    pub(crate) assumed: bool,
    #[serde(default, rename = "targetValuesJSON")]
    pub(crate) target_values: String,
    #[serde(default, rename = "settingsJSON", deserialize_with = "json_text")]
    pub(crate) settings: Value,
}

impl Entry {
    /// Returns the unique names of its dependencies.
    pub(crate) fn depends_on(&self) -> impl Iterator<Item = &str> {
        self.settings["dependsOn"].as_array().into_iter().flatten().filter_map(Value::as_str)
    }

    /// Returns whether it suspends the HelmRelease of its workload.
    pub(crate) fn hands_over(&self) -> bool {
        self.settings["removal"]["step"] == "HandOver"
    }
}

fn json_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
    serde_json::from_str(&String::deserialize(deserializer)?).map_err(D::Error::custom)
}

/// The values.yaml of a release chart.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ReleaseValues {
    pub(crate) component: Named,
    pub(crate) chart: Source,
    pub(crate) target_namespace: Option<String>,
    #[serde(default)]
    values_template: String,
    #[serde(default, rename = "valuesJSON")]
    values: String,
    #[serde(default, rename = "settingsJSON", deserialize_with = "json_text")]
    pub(crate) settings: Value,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Named {
    pub(crate) name: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Source {
    pub(crate) url: String,
    #[serde(rename = "ref")]
    pub(crate) reference: Reference,
    #[serde(default, rename = "pullSecretName")]
    pub(crate) pull_secret: Option<String>,
}

impl<V: DeserializeOwned> Chart<V> {
    /// Returns `None` if `tgz` is not a chart with such values.
    pub(crate) fn read(tgz: &[u8]) -> Option<Self> {
        let (mut metadata, mut values) = (String::new(), String::new());
        for entry in tar::Archive::new(GzDecoder::new(tgz)).entries().ok()? {
            let mut entry = entry.ok()?;
            let text = match entry.path_bytes().splitn(2, |byte| *byte == b'/').nth(1) {
                Some(b"Chart.yaml") => &mut metadata,
                Some(b"values.yaml") => &mut values,
                _ => continue,
            };
            entry.read_to_string(text).ok()?;
        }
        let Metadata { name, version, description } = serde_saphyr::from_str(&metadata).ok()?;
        let version = version.strip_prefix("v0.0.").and_then(|number| number.parse().ok());
        let target = description.rsplit(' ').next().unwrap_or_default().to_owned();
        Some(Self { name, version, target, values: serde_saphyr::from_str(&values).ok()? })
    }
}

impl ReleaseValues {
    /// Returns the values of the workload, or `None` if a part of them is not a map.
    pub(crate) fn effective(&self, target_values: &str) -> Option<Value> {
        let mut values = Map::new();
        if !self.values_template.is_empty() {
            let template: Option<Map<String, Value>> = serde_saphyr::from_str(&self.values_template).ok()?;
            values = template.unwrap_or_default();
        }
        for json in [&self.values, target_values].into_iter().filter(|json| !json.is_empty()) {
            merge(&mut values, serde_json::from_str(json).ok()?);
        }
        Some(values.into())
    }
}

/// Merges as Flux does: maps key by key, and everything else by replacement. A null is kept.
fn merge(base: &mut Map<String, Value>, other: Map<String, Value>) {
    for (key, value) in other {
        match (base.entry(key).or_insert(Value::Null), value) {
            (Value::Object(base), Value::Object(other)) => merge(base, other),
            (base, value) => *base = value,
        }
    }
}

/// Returns the name that the template `solar.name` gives to an object of the Helm release `release`.
pub(crate) fn object_name(release: &str, part: &str) -> String {
    let full = format!("{release}-{part}");
    if full.len() <= 53 {
        return full;
    }
    let hash = Sha256::digest(&full).iter().take(5).fold(0_u64, |hash, byte| (hash << 8) | u64::from(*byte));
    format!("{}-{hash:010x}", full[..full.floor_char_boundary(42)].trim_matches(['-', '.']))
}

/// Returns the name of the middle HelmRelease for an entry of a bootstrap chart.
pub(crate) fn middle_name(unique_name: &str, entry: &Entry) -> String {
    object_name(BOOTSTRAP, entry.name.as_deref().unwrap_or(unique_name))
}
