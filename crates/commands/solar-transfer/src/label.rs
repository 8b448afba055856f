//! What a file says about itself. Files of earlier releases have no annotations, so all that matters comes from the artifacts.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use oci_registry::image_layout::{Entry, Inventory};
use oci_registry::{signatures_tag, signers};
use serde::{Deserialize, Serialize};
use solar_core::charts::layout;

const TARGET: &str = "solar.opendefense.cloud/target";
const ADDRESS: &str = "solar.opendefense.cloud/address";
const VERSION: &str = "solar.opendefense.cloud/bootstrap-version";
const CERTIFICATES: &str = "solar.opendefense.cloud/certificates";
const MIRROR: &str = "solar.opendefense.cloud/mirror";
const NEEDED_BY: &str = "solar.opendefense.cloud/needed-by";
const CREATED: &str = "org.opencontainers.image.created";

/// Why a file has an artifact.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Reason {
    /// The release chart with this digest needs it.
    Chart(String),
    /// The workload with this unique name needs it.
    Workload(String),
    /// That workload outlives its Release.
    Kept(String),
    /// A flag of `export` names it.
    Flag,
}

/// Whose file it is, and which.
#[derive(Clone, Debug)]
pub(crate) struct Label {
    /// `NAMESPACE/NAME` of the Target.
    pub target: String,
    pub bootstrap: Entry,
    pub version: i64,
    /// The SHA-256 of each certificate that has signed the bootstrap chart.
    pub certificates: BTreeSet<String>,
    /// The hostname of the site's Registry, if the Target names one.
    pub mirror: Option<String>,
    pub created: Option<Timestamp>,
    /// By the digests of the artifacts. The bootstrap chart has none, and neither have the files of earlier releases.
    pub needed_by: BTreeMap<String, BTreeSet<Reason>>,
}

impl Label {
    /// Returns `None` if the last artifact is no bootstrap chart.
    pub fn of(inventory: &Inventory) -> Option<Self> {
        let (bootstrap, others) = inventory.entries().split_last()?;
        let annotation = |key: &str| inventory.annotations().get(key).cloned();
        let tag = signatures_tag(&bootstrap.manifest);
        let signatures = others.iter().filter(|it| it.path() == bootstrap.path() && it.tag() == tag);
        Some(Self {
            target: annotation(TARGET).unwrap_or_else(|| Self::target_of(&bootstrap.address.repository)),
            bootstrap: bootstrap.clone(),
            version: layout::parse_bootstrap_tag(&bootstrap.tag())?,
            certificates: signatures
                .flat_map(|it| signers(&inventory.manifest(&it.manifest).bytes))
                .collect(),
            mirror: annotation(MIRROR),
            needed_by: annotation(NEEDED_BY)
                .and_then(|it| serde_json::from_str(&it).ok())
                .unwrap_or_default(),
            created: annotation(CREATED).and_then(|time| time.parse().ok()),
        })
    }

    /// Returns `NAMESPACE/NAME` of the Target whose bootstrap charts are in `repository`. A very long name is shortened.
    pub fn target_of(repository: &str) -> String {
        layout::chart_path(repository).replacen("/bootstrap-", "/", 1)
    }

    /// Returns the chart path of the bootstrap chart, which stands for the Target at any address.
    pub fn chart_path(&self) -> String {
        layout::chart_path(&self.bootstrap.address.repository).into_owned()
    }

    /// Returns the repository of the bootstrap chart at home.
    pub fn address(&self) -> String {
        format!("{}/{}", self.bootstrap.address.host, self.bootstrap.address.repository)
    }

    /// Returns the annotations for `index.json`.
    pub fn annotations(&self) -> BTreeMap<String, String> {
        let certificates = self.certificates.iter().cloned().collect::<Vec<_>>().join(" ");
        let annotations = [
            (TARGET, Some(self.target.clone())),
            (ADDRESS, Some(self.address())),
            (VERSION, Some(self.version.to_string())),
            (CERTIFICATES, Some(certificates)),
            (MIRROR, self.mirror.clone()),
            (NEEDED_BY, Some(serde_json::json!(self.needed_by).to_string())),
            (CREATED, self.created.map(|time| time.to_string())),
        ];
        annotations.into_iter().filter_map(|(key, text)| Some((key.to_owned(), text?))).collect()
    }
}
