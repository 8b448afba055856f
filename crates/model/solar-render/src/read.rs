//! Reads from packaged charts what they install. It understands the charts of all template versions.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use solar_api::{BootstrapRelease, ChartRecord, JsonObject, PullOptions, RemovalRecord, WorkloadSettings};

use crate::package::{self, CHART_YAML};
use crate::record;

/// What a bootstrap chart installs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootstrapContent {
    /// The name in Chart.yaml.
    pub name: String,
    /// The releases by their unique names.
    pub releases: BTreeMap<String, BootstrapRelease>,
}

/// What the next bootstrap chart copies from one, besides its entries.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BootstrapRecord {
    /// The workloads that were removed on purpose. Templates before version 5 have none.
    pub removed: Vec<RemovalRecord>,
    /// The values that releases have taken from the Target, by unique name.
    pub target_values: BTreeMap<String, JsonObject>,
    /// Its writer and its cluster. Templates before version 8 record neither.
    pub record: ChartRecord,
}

/// Where a release chart installs its workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleaseContent {
    /// The component in the name of the workload's HelmRelease.
    pub component: String,
    /// The namespace; empty for that of Flux.
    pub target_namespace: String,
}

/// What a release chart hands to Helm.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct WorkloadContent {
    /// The component in the name of the workload's HelmRelease.
    pub component: String,
    /// The namespace; empty for that of Flux.
    pub target_namespace: String,
    /// The `oci://` address of the workload's chart, without a tag.
    pub repository: String,
    /// Its tag, or `@DIGEST`.
    pub tag: String,
    /// Whether its registry uses plain HTTP.
    pub insecure: bool,
    /// Files with values, of which later ones win. The values from the Target follow them.
    pub values: Vec<String>,
    /// How the workload is installed.
    pub settings: WorkloadSettings,
}

#[derive(Deserialize)]
struct Named {
    name: String,
}

/// The part of Chart.yaml that is read.
#[derive(Deserialize)]
struct Metadata {
    name: String,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

/// Reads a bootstrap chart. Returns `None` for anything else.
pub fn read_bootstrap(tgz: &[u8]) -> Option<BootstrapContent> {
    #[derive(Deserialize)]
    struct Values {
        releases: BTreeMap<String, Release>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Release {
        url: String,
        #[serde(default)]
        insecure: bool,
        pull_secret_name: Option<String>,
        cert_secret_name: Option<String>,
        proxy_secret_name: Option<String>,
        provider: Option<String>,
        service_account_name: Option<String>,
        #[serde(rename = "settingsJSON")]
        settings: Option<String>,
        r#ref: Reference,
        identity: Option<String>,
        revision: Option<String>,
        #[serde(default)]
        assumed: bool,
    }
    #[derive(Deserialize)]
    struct Reference {
        tag: String,
        digest: String,
    }
    let (Metadata { name, .. }, values) = read::<Values>(tgz)?;
    let releases = values.releases.into_iter().map(|(name, release)| {
        let Release { cert_secret_name, proxy_secret_name, provider, service_account_name, .. } = release;
        let options = PullOptions { cert_secret_name, proxy_secret_name, provider, service_account_name };
        let mut fields: JsonObject =
            serde_json::from_str(release.settings.as_deref().unwrap_or("{}")).ok()?;
        fields.insert("repository".to_owned(), release.url.trim_start_matches("oci://").into());
        fields.insert("tag".to_owned(), release.r#ref.tag.into());
        fields.insert("digest".to_owned(), release.r#ref.digest.into());
        let release = BootstrapRelease {
            insecure: release.insecure,
            pull_secret_name: release.pull_secret_name,
            pull_options: Some(options).filter(|options| *options != PullOptions::default()),
            identity: release.identity,
            revision: release.revision,
            identity_assumed: release.assumed,
            ..serde_json::from_value(fields.into()).ok()?
        };
        Some((name, release))
    });
    Some(BootstrapContent { name, releases: releases.collect::<Option<_>>()? })
}

/// Reads the record in a bootstrap chart. Returns `None` for anything else.
pub fn read_record(tgz: &[u8]) -> Option<BootstrapRecord> {
    #[derive(Deserialize)]
    struct Values {
        releases: BTreeMap<String, Release>,
        #[serde(rename = "recordJSON")]
        record: Option<String>,
    }
    #[derive(Deserialize)]
    struct Release {
        #[serde(rename = "targetValuesJSON")]
        target_values: Option<String>,
    }
    #[derive(Deserialize)]
    struct Record {
        #[serde(default)]
        removed: Vec<RemovalRecord>,
    }
    let (metadata, values) = read::<Values>(tgz)?;
    let record = record::read(metadata.annotations)?;
    let Record { removed } = serde_json::from_str(values.record.as_deref().unwrap_or("{}")).ok()?;
    let taken =
        values.releases.into_iter().filter_map(|(name, release)| Some((name, release.target_values?)));
    let taken = taken.map(|(name, text)| Some((name, serde_json::from_str(&text).ok()?)));
    Some(BootstrapRecord { removed, record, target_values: taken.collect::<Option<_>>()? })
}

/// Returns whether `tgz` is an intact Helm chart that no version of this program has made as a bootstrap chart, such as one of SolAr.
pub fn is_of_another_program(tgz: &[u8]) -> bool {
    let Ok(files) = package::unpack(tgz) else { return false };
    let has_name = files.get(CHART_YAML).is_some_and(|it| serde_saphyr::from_slice::<Named>(it).is_ok());
    // All template versions have this value, and their templates use it.
    has_name && !files.values().any(|text| String::from_utf8_lossy(text).contains("userdataJSON"))
}

/// Reads a release chart. Returns `None` for anything else.
pub fn read_release(tgz: &[u8]) -> Option<ReleaseContent> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Values {
        component: Named,
        #[serde(default)]
        target_namespace: String,
    }
    let (_, values) = read::<Values>(tgz)?;
    Some(ReleaseContent { component: values.component.name, target_namespace: values.target_namespace })
}

/// Reads all that a release chart says about its workload. Returns `None` for anything else.
pub fn read_workload(tgz: &[u8]) -> Option<WorkloadContent> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Values {
        component: Named,
        #[serde(default)]
        target_namespace: String,
        chart: Chart,
        #[serde(rename = "valuesTemplate")]
        template: Option<String>,
        #[serde(rename = "valuesJSON")]
        json: Option<String>,
        #[serde(rename = "settingsJSON")]
        settings: Option<String>,
    }
    #[derive(Deserialize)]
    struct Chart {
        url: String,
        #[serde(default)]
        insecure: bool,
        r#ref: BTreeMap<String, String>,
    }
    let (_, Values { component, target_namespace, mut chart, template, json, settings }) = read(tgz)?;
    let pinned = chart.r#ref.get("digest").map(|digest| format!("@{digest}"));
    Some(WorkloadContent {
        component: component.name,
        target_namespace,
        repository: chart.url,
        tag: pinned.or_else(|| chart.r#ref.remove("tag"))?,
        insecure: chart.insecure,
        values: template.into_iter().chain(json).collect(),
        settings: serde_json::from_str(settings.as_deref().unwrap_or("{}")).ok()?,
    })
}

/// Returns whether a bootstrap chart or a release chart obeys the value `mirror`, as those from template version 4 on do.
pub fn accepts_mirror(tgz: &[u8]) -> bool {
    let files = package::unpack(tgz).unwrap_or_default();
    let mut templates = files.iter().filter(|(path, _)| path.starts_with("templates/"));
    templates.any(|(_, text)| String::from_utf8_lossy(text).contains(".Values.mirror"))
}

/// Returns Chart.yaml and values.yaml of a chart.
fn read<V: DeserializeOwned>(tgz: &[u8]) -> Option<(Metadata, V)> {
    let files = package::unpack(tgz).ok()?;
    let chart = serde_saphyr::from_slice(files.get(CHART_YAML)?).ok()?;
    Some((chart, serde_saphyr::from_slice(files.get("values.yaml")?).ok()?))
}
