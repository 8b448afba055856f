//! Reads from one repository of a Registry within the memory budget, and turns failures into skips.

use allowance::{Allowance, Exceeded};
use bytes::Bytes;
use component_model::{ChartMetadata, Invalid, locate};
use oci_registry::{
    Artifact, Digest, Endpoint, LIST_LIMIT, Manifest, OciError, OciErrorKind, Reference, RegistryClient,
};
use solar_api::Registry;
use solar_core::discovery::{Skip, SkipReason};
use solar_core::registry::CachedRegistry;

use crate::actors::shared::access;
use crate::actors::shared::app::App;
use crate::actors::shared::input::Work;
use crate::adapters::memory::{Need, Reservation};

/// The most parts of a local blob.
const MAX_CHUNKS: usize = 16;
/// The most manifests of an index that are read in search of a chart.
const MAX_CANDIDATES: usize = 8;
/// The memory for each byte of a download, whose buffer grows by doubling.
const DOWNLOAD_COPIES: usize = 3;
/// The memory for each byte of a list of tags or repositories.
const LIST_COPIES: usize = 9;

/// A repository with the credentials for it.
#[derive(Clone)]
pub(super) struct Repository<'a> {
    pub app: &'a App,
    pub client: RegistryClient,
    pub endpoint: Endpoint,
    pub name: &'a str,
    pub registry: &'a CachedRegistry,
    /// The memory of the work that reads it. Without that, only digests and the controller's own manifests may be read.
    pub reservation: Option<Reservation>,
}

/// Returns a function that makes a skip of invalid content.
pub(super) fn because(reason: SkipReason) -> impl Fn(Invalid) -> Skip {
    move |why| Skip::new(reason, why)
}

pub(super) fn unavailable(why: impl std::fmt::Display) -> Skip {
    Skip::new(SkipReason::Unavailable, why)
}

fn too_large(reason: SkipReason, what: &str) -> impl Fn(Exceeded) -> Skip {
    move |exceeded| Skip::new(reason, format!("{what} is too large: {exceeded}"))
}

impl<'a> Repository<'a> {
    pub async fn open(app: &'a App, registry: &'a CachedRegistry, name: &'a str) -> Result<Self, Skip> {
        let (own, host) = (&registry.meta.name, &registry.hostname.host);
        let endpoint = access::endpoint(app, "Registry", &own.namespace, Some(own), host, name)
            .await
            .map_err(unavailable)?;
        let client = app.descriptors.patient().with_retries(app.seeded_rng(name));
        Ok(Self { app, client, endpoint, name, registry, reservation: None })
    }

    /// Runs `attempt` for the part `subject` of the repository. Namespaces take turns at the memory, and so do their hosts.
    pub async fn within_budget<T, F: Future<Output = Result<T, Skip>>>(
        &self,
        subject: &str,
        attempt: impl Fn(Self) -> F,
    ) -> Result<T, Skip> {
        let subject = format!("{} {subject}", self.name);
        let work = Work {
            object: &self.registry.meta.name,
            sort: &self.endpoint.host,
            subject: &subject,
            need: Need::Unknown,
        };
        let within = |reservation: Reservation| {
            let client = self.client.with_list_limit(reservation.allowance.left() / LIST_COPIES);
            attempt(Self { client, reservation: Some(reservation), ..self.clone() })
        };
        // Removing the note changes no tag, so the version must remain eligible for a retry.
        work.run::<Registry, _, _>(self.app, within).await.map_err(|halted| unavailable(halted.message))?
    }

    pub fn allowance(&self) -> Allowance {
        self.reservation.as_ref().map(|it| it.allowance.clone()).unwrap_or_default()
    }

    /// Runs `work` where it does not block actors.
    pub async fn compute<T: Send + 'static>(
        &self,
        reason: SkipReason,
        work: impl FnOnce(&Allowance) -> Result<T, Invalid> + Send + 'static,
    ) -> Result<T, Skip> {
        let (allowance, reservation) = (self.allowance(), self.reservation.clone());
        let computed = self.app.cpu.run(move || (work(&allowance), reservation).0).await;
        computed.map_err(|panicked| Skip::new(reason, panicked))?.map_err(because(reason))
    }

    pub fn skip(&self, error: &OciError) -> Skip {
        let reason = if error.is_transient() { SkipReason::Unreachable } else { SkipReason::Unavailable };
        let message = access::with_advice(self.app, error.to_string(), error, Some(&self.registry.meta.name));
        Skip { retry_after: error.retry_after(), ..Skip::new(reason, message) }
    }

    /// Pushes `artifact` to `tag`.
    pub async fn push(&self, tag: &str, artifact: &Artifact) -> Result<Digest, Skip> {
        let pushed = self.app.patient_registry.push(&self.endpoint, self.name, tag, artifact).await;
        pushed.map_err(|error| self.skip(&error))
    }

    /// Like [`Self::skip`], for a list of tags or repositories.
    pub fn unlisted(&self, error: &OciError) -> Skip {
        let room = self.allowance().left() / LIST_COPIES;
        if room < LIST_LIMIT
            && error.kind == (OciErrorKind::TooLarge { limit: room })
            && let Err(exceeded) = self.allowance().exceed()
        {
            return too_large(SkipReason::Unavailable, "the list")(exceeded);
        }
        self.skip(error)
    }

    pub async fn digest(&self, tag: &str) -> Result<Option<Digest>, Skip> {
        self.client
            .head(&self.endpoint, self.name, &Reference::tag(tag))
            .await
            .map_err(|error| self.skip(&error))
    }

    pub async fn find(&self, reference: &Reference) -> Result<Option<Manifest>, Skip> {
        let manifest = self
            .client
            .manifest(&self.endpoint, self.name, reference)
            .await
            .map_err(|error| self.skip(&error))?;
        let memory = manifest.as_ref().map_or(0, |it| component_model::memory_for(&it.bytes));
        self.allowance().take(memory).map_err(too_large(SkipReason::InvalidDescriptor, "the manifest"))?;
        Ok(manifest)
    }

    pub async fn manifest(&self, reference: &Reference) -> Result<Manifest, Skip> {
        self.find(reference).await?.ok_or_else(|| self.missing(reference.as_str()))
    }

    /// Returns a blob. If it exceeds `limit`, the version is skipped for `reason`.
    pub async fn blob(&self, digest: &Digest, limit: usize, reason: SkipReason) -> Result<Bytes, Skip> {
        let allowance = self.allowance();
        let room = allowance.left() / DOWNLOAD_COPIES;
        let blob = match self.client.blob(&self.endpoint, self.name, digest, limit.min(room)).await {
            Ok(blob) => blob.ok_or_else(|| self.missing(digest.as_str()))?,
            Err(OciError { kind: OciErrorKind::TooLarge { .. }, .. }) => {
                if room < limit {
                    allowance.exceed().map_err(too_large(reason, "a blob"))?;
                }
                return Err(Skip::new(
                    reason,
                    format!("the blob {digest} is larger than {} KiB", limit >> 10),
                ));
            }
            Err(error) => return Err(self.skip(&error)),
        };
        allowance.take(2 * blob.len()).map_err(too_large(reason, "a blob"))?;
        Ok(blob)
    }

    /// Returns a config blob, and takes the memory to parse it.
    pub async fn config(&self, digest: &Digest, reason: SkipReason) -> Result<Bytes, Skip> {
        let config = self.blob(digest, locate::MAX_CONFIG, reason).await?;
        self.allowance()
            .take(component_model::memory_for(&config))
            .map_err(too_large(reason, "the config"))?;
        Ok(config)
    }

    /// Returns the joined `chunks` of a local blob.
    pub async fn local_blob(
        &self,
        chunks: &[Digest],
        limit: usize,
        reason: SkipReason,
    ) -> Result<Vec<u8>, Skip> {
        if chunks.len() > MAX_CHUNKS {
            return Err(Skip::new(reason, format!("a local blob has more than {MAX_CHUNKS} parts")));
        }
        let mut blob = Vec::new();
        for chunk in chunks {
            blob.extend_from_slice(&self.blob(chunk, limit - blob.len(), reason).await?);
        }
        Ok(blob)
    }

    fn missing(&self, part: &str) -> Skip {
        unavailable(format!("{}/{} does not have {part}: push it", self.endpoint.host, self.name))
    }

    /// Returns the digest of the chart that `manifest` is or lists, and what it says about itself. Its package is not
    /// downloaded.
    pub async fn chart(&self, manifest: &Manifest) -> Result<(Digest, ChartMetadata), Skip> {
        let invalid = because(SkipReason::InvalidChart);
        let (digest, config) = match locate::charts_in_index(&manifest.bytes) {
            None => (manifest.digest.clone(), locate::chart_config(&manifest.bytes).map_err(&invalid)?),
            Some(candidates) => self.only_chart(candidates).await?,
        };
        let metadata = ChartMetadata::parse(&self.config(&config, SkipReason::InvalidChart).await?);
        Ok((digest, metadata.map_err(invalid)?))
    }

    /// Returns the manifest and the config of the only chart among `candidates`.
    async fn only_chart(&self, candidates: Vec<Digest>) -> Result<(Digest, Digest), Skip> {
        let refuse = |what: String| {
            Skip::new(
                SkipReason::InvalidChart,
                format!("the tag is an index with {what}, and needs exactly one chart"),
            )
        };
        if candidates.len() > MAX_CANDIDATES {
            return Err(refuse(format!("more than {MAX_CANDIDATES} artifacts that are not images")));
        }
        let mut charts = Vec::new();
        for digest in candidates {
            let manifest = self.manifest(&digest.clone().into()).await?;
            charts.extend(locate::chart_config(&manifest.bytes).ok().map(|config| (digest, config)));
        }
        let [only] = charts
            .try_into()
            .map_err(|all: Vec<_>| refuse(format!("{} charts that Flux can fetch", all.len())))?;
        Ok(only)
    }
}
