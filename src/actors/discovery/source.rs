//! Reads from one repository of a Registry, and turns failures into skips.

use bytes::Bytes;
use component_model::{ChartMetadata, Invalid, locate};
use oci_registry::{Digest, Endpoint, Manifest, OciError, Reference, RegistryClient};
use solar_core::discovery::{Skip, SkipReason};
use solar_core::object::ObjectName;
use solar_core::registry::CachedRegistry;

use crate::actors::access;
use crate::actors::app::App;

/// A repository with the credentials for it.
pub(super) struct Repository<'a> {
    pub app: &'a App,
    pub client: RegistryClient,
    pub endpoint: Endpoint,
    pub name: &'a str,
    registry: ObjectName,
}

/// Returns a function that makes a skip of invalid content.
pub(super) fn because(reason: SkipReason) -> impl Fn(Invalid) -> Skip {
    move |why| Skip::new(reason, why)
}

pub(super) fn unavailable(why: impl std::fmt::Display) -> Skip {
    Skip::new(SkipReason::Unavailable, why)
}

impl<'a> Repository<'a> {
    pub async fn open(app: &'a App, registry: &CachedRegistry, name: &'a str) -> Result<Self, Skip> {
        let (own, host) = (&registry.meta.name, &registry.hostname.host);
        let endpoint = access::endpoint(app, "Registry", &own.namespace, Some(own), host, name)
            .await
            .map_err(unavailable)?;
        let client = app.descriptors.clone().with_retries(app.seeded_rng(name));
        Ok(Self { app, client, endpoint, name, registry: own.clone() })
    }

    pub fn skip(&self, error: &OciError) -> Skip {
        let reason = if error.is_transient() { SkipReason::Unreachable } else { SkipReason::Unavailable };
        let message = access::with_advice(self.app, error.to_string(), error, Some(&self.registry));
        Skip { retry_after: error.retry_after(), ..Skip::new(reason, message) }
    }

    pub async fn digest(&self, tag: &str) -> Result<Option<Digest>, Skip> {
        self.client
            .head(&self.endpoint, self.name, &Reference::tag(tag))
            .await
            .map_err(|error| self.skip(&error))
    }

    pub async fn find(&self, reference: &Reference) -> Result<Option<Manifest>, Skip> {
        self.client.manifest(&self.endpoint, self.name, reference).await.map_err(|error| self.skip(&error))
    }

    pub async fn manifest(&self, reference: &Reference) -> Result<Manifest, Skip> {
        self.find(reference).await?.ok_or_else(|| self.missing(reference.as_str()))
    }

    /// Returns a blob. If it exceeds `limit`, the version is skipped for `reason`.
    pub async fn blob(&self, digest: &Digest, limit: usize, reason: SkipReason) -> Result<Bytes, Skip> {
        match self.client.blob(&self.endpoint, self.name, digest, limit).await {
            Ok(blob) => blob.ok_or_else(|| self.missing(digest.as_str())),
            Err(OciError { kind: oci_registry::OciErrorKind::TooLarge { .. }, .. }) => {
                Err(Skip::new(reason, format!("the blob {digest} is larger than {} KiB", limit >> 10)))
            }
            Err(error) => Err(self.skip(&error)),
        }
    }

    fn missing(&self, part: &str) -> Skip {
        unavailable(format!("{}/{} does not have {part}: push it", self.endpoint.host, self.name))
    }

    /// Returns what the chart with `manifest` says about itself. Its package is not downloaded.
    pub async fn chart(&self, manifest: &Manifest) -> Result<ChartMetadata, Skip> {
        let invalid = because(SkipReason::InvalidChart);
        let config = locate::chart_config(&manifest.bytes).map_err(&invalid)?;
        ChartMetadata::parse(&self.blob(&config, locate::MAX_CONFIG, SkipReason::InvalidChart).await?)
            .map_err(invalid)
    }
}
