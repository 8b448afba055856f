//! The registry of a site, and the records in it.

use std::collections::{BTreeMap, BTreeSet};

use oci_registry::{Blob, Contents, Endpoint, MANIFEST_MEDIA_TYPE, Parts, Reference, check_repository};
use serde_json::json;
use solar_core::access::hostname::{Hostname, is_within};
use solar_core::charts::layout;
use solar_core::naming::hash::sha256_hex;
use solar_registries::Registries;

use super::record::{MAX_RECORD, Record};

/// The repository with a record for each Target. No mirrored repository has this name, because those begin with a host.
const RECORDS: &str = "imports";
/// An archive without files. Some registries refuse an image without a layer.
const EMPTY_LAYER: &[u8] = &[0; 1024];

/// The versions in each repository of bootstrap charts, by its path.
pub(super) type Served = BTreeMap<String, BTreeSet<i64>>;

/// The registry of a site.
pub struct Site {
    /// Its host, and the path below which all repositories are.
    pub hostname: Hostname,
    plain_http: bool,
    pub(super) registries: Registries,
}

impl Site {
    /// Prepares `registries` for pushes to `hostname`.
    pub fn new(hostname: Hostname, plain_http: bool, mut registries: Registries) -> Self {
        registries.client = registries.client.for_push();
        Self { hostname, plain_http, registries }
    }

    /// Returns the endpoint and the repository for a path below the site's hostname.
    pub(super) fn locate(&self, path: &str) -> Result<(Endpoint, String), String> {
        let repository = self.hostname.repository(path);
        check_repository(&repository).map_err(|error| format!("{error}. Use a shorter path in --to"))?;
        Ok((self.registries.endpoint(&self.hostname.host, &repository, self.plain_http)?, repository))
    }

    /// Returns the bootstrap versions at `path`. Flux installs the highest.
    pub(super) async fn versions(&self, path: &str) -> Result<BTreeSet<i64>, String> {
        let (endpoint, repository) = self.locate(path)?;
        let tags = self
            .registries
            .client
            .tags(&endpoint, &repository)
            .await
            .map_err(|it| self.registries.explain(&it))?;
        Ok(tags.iter().filter_map(|tag| layout::parse_bootstrap_tag(tag)).collect())
    }

    /// Returns the bootstrap charts of all Targets, or `None` if the registry refuses to show its catalog.
    pub(super) async fn served(&self) -> Result<Option<Served>, String> {
        let (endpoint, _) = self.locate(RECORDS)?;
        let catalog = match self.registries.client.catalog(&endpoint).await {
            Err(error) if error.is_refusal() => return Ok(None),
            catalog => catalog.map_err(|it| self.registries.explain(&it))?,
        };
        if let Some(error) = &catalog.error {
            return Err(self.registries.explain(error));
        }
        let (prefix, mut served) = (&*self.hostname.path, BTreeMap::new());
        for repository in catalog.repositories.iter().filter(|it| is_within(it, prefix)) {
            if layout::chart_name(&layout::chart_path(repository)).starts_with("bootstrap-") {
                let path = repository[prefix.len()..].trim_start_matches('/');
                served.insert(path.to_owned(), self.versions(path).await?);
            }
        }
        served.retain(|_, versions: &mut BTreeSet<i64>| !versions.is_empty());
        Ok(Some(served))
    }

    /// Returns the records of all Targets, or `None` if the registry refuses to list them.
    /// A record that cannot be read is `Err`, with its tag.
    pub(super) async fn records(&self) -> Result<Option<Vec<Result<Record, String>>>, String> {
        let (client, (endpoint, repository)) = (&self.registries.client, self.locate(RECORDS)?);
        let tags = match client.tags(&endpoint, &repository).await {
            Err(error) if error.is_refusal() => return Ok(None),
            tags => tags.map_err(|it| self.registries.explain(&it))?,
        };
        let mut records = Vec::new();
        for tag in tags {
            let manifest = client.manifest(&endpoint, &repository, &Reference::tag(&tag)).await;
            let parts = manifest
                .map_err(|it| self.registries.explain(&it))?
                .and_then(|it| Contents::parse(&it.bytes));
            let text = match parts {
                Some(Contents { parts: Parts::Image { config, .. }, .. }) => client
                    .blob(&endpoint, &repository, &config.digest, MAX_RECORD)
                    .await
                    .map_err(|it| self.registries.explain(&it))?,
                _ => None,
            };
            records.push(text.and_then(|it| serde_json::from_slice(&it).ok()).ok_or(tag));
        }
        Ok(Some(records))
    }

    /// Stores a record as the configuration of an empty image, which every registry accepts.
    pub(super) async fn write(&self, record: &Record) -> Result<(), String> {
        let (endpoint, repository) = self.locate(RECORDS)?;
        let layer = Blob::new(EMPTY_LAYER, "application/vnd.oci.image.layer.v1.tar");
        // Quay checks that a configuration has the fields which the specification requires.
        let mut config = json!(record);
        (config["architecture"], config["os"], config["config"]) =
            ("unknown".into(), "unknown".into(), json!({}));
        config["rootfs"] = json!({ "type": "layers", "diff_ids": [layer.digest.as_str()] });
        let config = Blob::new(config.to_string(), "application/vnd.oci.image.config.v1+json");
        let described = |it: &Blob| json!({ "mediaType": it.media_type, "digest": it.digest.as_str(), "size": it.bytes.len() });
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": MANIFEST_MEDIA_TYPE,
            "config": described(&config),
            "layers": [described(&layer)],
        });
        let manifest = Blob::new(manifest.to_string(), MANIFEST_MEDIA_TYPE);
        let (tag, blobs) = (Reference::tag(sha256_hex(record.chart_path.as_bytes())), [&config, &layer]);
        let pushed =
            self.registries.client.push_manifest(&endpoint, &repository, &tag, &manifest, &blobs).await;
        pushed.map(drop).map_err(|it| self.registries.explain(&it))
    }

    pub(super) fn records_address(&self) -> String {
        format!("{}/{RECORDS}", self.hostname)
    }
}
