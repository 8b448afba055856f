//! Reads a Helm repository, and copies its charts to a Registry, so that clusters only pull from OCI registries.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};

use bytes::Bytes;
use component_model::index::{self, IndexEntry, MAX_INDEX};
use component_model::{ChartMetadata, MAX_CHART, PackagedChart};
use oci_registry::{Artifact, Digest, File, OciErrorKind, Reference, chart_layer};
use serde_json::json;
use solar_api::HelmRepository;
use solar_api::names::INDEX_DIGEST_ANNOTATION;
use solar_core::access::host;
use solar_core::charts::layout;
use solar_core::component::package::Destination;
use solar_core::component_version::{CachedComponentVersion, ChartCopy};
use solar_core::discovery::SkipReason::{InvalidChart, Unavailable};
use solar_core::discovery::{self, Skip, TagResult};
use solar_core::naming::object::ObjectName;
use solar_core::registry::{CachedRegistry, serving};
use url::Url;

use super::objects::{self, Found};
use super::source::{Repository, unavailable};
use super::{copies, package};

/// The entries of one chart, as the last download has shown them.
#[derive(Debug)]
pub(super) struct Index {
    url: Url,
    etag: Option<String>,
    entries: Vec<IndexEntry>,
}

/// A downloaded version.
struct Fetched {
    artifact: Artifact,
    metadata: ChartMetadata,
    /// The host of its archive, unless that is an OCI registry or has the index.
    other_host: Option<String>,
}

/// The chart of one Component.
pub(super) struct HelmChart<'a> {
    pub source: &'a Repository<'a>,
    pub component: &'a ObjectName,
    pub spec: &'a HelmRepository,
}

impl HelmChart<'_> {
    fn last_index(&self) -> Option<Arc<Index>> {
        let indexes = self.source.app.discovery.indexes.lock().unwrap_or_else(PoisonError::into_inner);
        indexes.get(self.component).cloned()
    }

    /// Reads the index unless it is unchanged, and returns the versions as tags.
    pub async fn tags(&self) -> Result<Vec<String>, Skip> {
        let url = Url::parse(&format!("{}/index.yaml", self.spec.url.trim_end_matches('/')))
            .map_err(|why| unavailable(format!("the address of the Helm repository is not valid: {why}")))?;
        let last = self.last_index().filter(|it| it.url == url);
        let (url, last) = (&url, &last);
        let read = self.source.within_budget("index", |source| async move {
            let etag = last.as_ref().and_then(|it| it.etag.as_deref());
            let (text, etag) = match (download(&source, url, etag, MAX_INDEX).await?, last) {
                (File::Content(text, etag), _) => (text, etag),
                (_, last) => return last.clone().ok_or_else(|| unavailable(format!("{url} has no content"))),
            };
            let chart = self.spec.chart.clone();
            let entries = source.compute(Unavailable, move |_| index::entries(&text, &chart)).await;
            let entries = entries.map_err(|skip| {
                unavailable(format!("{url} is not the index of a Helm repository: {}", skip.message))
            })?;
            Ok(Arc::new(Index { url: url.clone(), etag, entries }))
        });
        let index = read.await?;
        let tags = index.entries.iter().map(|it| it.version.replace('+', "_")).collect();
        let mut indexes = self.source.app.discovery.indexes.lock().unwrap_or_else(PoisonError::into_inner);
        indexes.insert(self.component.clone(), index);
        Ok(tags)
    }

    /// Creates the ComponentVersion for `version`, or looks after the copy of the `existing` one.
    pub async fn read(
        &self,
        version: &str,
        existing: Option<&CachedComponentVersion>,
    ) -> Result<TagResult, Skip> {
        let app = self.source.app;
        let Some(existing) = existing else {
            let (digest, found) = self.copy(version).await?;
            return objects::create_version(app, self.component, version, &digest, found)
                .await
                .map(|()| TagResult::Known);
        };
        let listed = self.listed_digest(version);
        if listed.as_ref().is_some_and(|it| discovery::takes_content(&app.cache.read(), existing, it)) {
            let (digest, found) = self.copy(version).await?;
            return objects::replace_content(app, existing, &digest, found).await;
        }
        if let Some(digest) = listed.as_ref().filter(|_| existing.index_digest.is_none()) {
            objects::note_index_digest(app, existing, digest).await?;
        }
        // Without a digest from then and now, a change cannot be seen.
        let moved = listed.filter(|it| existing.index_digest.is_some() && !existing.was_made_from(it));
        let outcome = objects::note_move(app, existing, moved.as_deref()).await?;
        self.look_after(version, existing).await.map(|()| outcome)
    }

    /// Returns the digest that the index has for `version`.
    fn listed_digest(&self, version: &str) -> Option<String> {
        let index = self.last_index()?;
        let digits =
            index.entries.iter().find(|it| it.version == version)?.digest.trim_start_matches("sha256:");
        format!("sha256:{}", digits.to_lowercase()).parse::<Digest>().ok().map(|it| it.to_string())
    }

    /// Downloads `version` and pushes a copy. Returns the digest of the copy, and the content of its ComponentVersion.
    async fn copy(&self, version: &str) -> Result<(Digest, Found), Skip> {
        let source = self.source;
        let registry = discovery::copy_target(&source.app.cache.read(), source.registry, self.spec)
            .map_err(unavailable)?;
        let to = &self.destination(registry);
        let copy = source.within_budget(version, |source| async move {
            let Fetched { artifact, metadata, other_host } = self.fetch(&source, version).await?;
            let (target, digest) = (self.push(to, &artifact).await?, artifact.digest());
            let mut found =
                Found::of_chart(&self.component.name, &target.endpoint, target.name, digest, metadata);
            found.annotations.extend(other_host.map(|host| (discovery::ARCHIVE_HOST_ANNOTATION, host)));
            found.annotations.extend(self.listed_digest(version).map(|it| (INDEX_DIGEST_ANNOTATION, it)));
            Ok((digest.clone(), found))
        });
        copy.await
    }

    /// Moves the copy of `existing` if the Targets pull from elsewhere now, and pushes a lost one again.
    async fn look_after(&self, version: &str, existing: &CachedComponentVersion) -> Result<(), Skip> {
        let (source, app) = (self.source, self.source.app);
        let (Some(copy), Some(at)) = (&existing.copy, &existing.descriptor.registry) else {
            return Ok(());
        };
        let new_target = discovery::new_copy_target(&app.cache.read(), source.registry, self.spec, existing);
        if let Some(registry) = new_target {
            return self.move_copy(existing, copy, registry).await;
        }
        let registry =
            serving(&app.cache.read(), &self.component.namespace, &at.host, &copy.repository).cloned();
        let registry = registry
            .ok_or_else(|| unavailable(format!("no Registry serves the copy at {at}: create one")))?;
        let to = &Destination { repository: copy.repository.clone(), registry };
        let holder = Repository::open(app, &to.registry, &to.repository).await?;
        let restore = source
            .within_budget(version, |source| async move { self.restore(&source, version, copy, to).await });
        copies::look_after_with(&holder, existing, copy, restore).await
    }

    fn destination(&self, registry: Arc<CachedRegistry>) -> Destination {
        let path = layout::component_repository(&self.component.namespace, &self.component.name);
        Destination { repository: registry.repository(&path), registry }
    }

    /// Copies the chart of `existing` to `registry`, from which the Targets pull now.
    async fn move_copy(
        &self,
        existing: &CachedComponentVersion,
        copy: &ChartCopy,
        registry: Arc<CachedRegistry>,
    ) -> Result<(), Skip> {
        let (app, version, to) = (self.source.app, &*existing.tag, &self.destination(registry));
        self.source
            .within_budget(version, |source| async move { self.restore(&source, version, copy, to).await })
            .await?;
        let repository = format!("{}/{}", to.registry.hostname.host, to.repository);
        let chart = json!({ "repository": repository, "insecure": to.registry.plain_http });
        let change = json!({ "spec": { "resources": { &existing.entrypoint.resource_name: chart } } });
        objects::edit(app, &existing.meta, change).await.map(drop)
    }

    async fn restore(
        &self,
        source: &Repository<'_>,
        version: &str,
        copy: &ChartCopy,
        to: &Destination,
    ) -> Result<(), Skip> {
        let artifact = self.fetch(source, version).await?.artifact;
        if *artifact.digest() != copy.digest {
            return Err(unavailable("the repository has other content for this version now"));
        }
        self.push(to, &artifact).await.map(drop)
    }

    /// Downloads the archive of `version`, and checks it against the index.
    async fn fetch(&self, source: &Repository<'_>, version: &str) -> Result<Fetched, Skip> {
        let index = self.last_index();
        let listed = index
            .as_ref()
            .and_then(|it| Some((&it.url, it.entries.iter().find(|it| it.version == version)?)));
        let (base, entry) = listed.ok_or_else(|| unavailable("the index does not list this version"))?;
        let invalid = |why: String| Skip::new(InvalidChart, why);
        let url = base.join(&entry.url).ok().filter(|it| !entry.url.is_empty() && it.has_host());
        let url = url.ok_or_else(|| invalid("the index has no valid address for its archive".to_owned()))?;
        if !["http", "https", "oci"].contains(&url.scheme()) {
            return Err(invalid(format!(
                "the index points at {}, which is neither HTTP nor OCI",
                host::shown(&url)
            )));
        }
        // An index need not have digests. The copy is pinned by its own in any case.
        let listed = Some(entry.digest.trim_start_matches("sha256:")).filter(|digits| !digits.is_empty());
        let expected = listed.map(|digits| format!("sha256:{}", digits.to_lowercase()).parse::<Digest>());
        let expected = expected
            .transpose()
            .map_err(|_| invalid("the digest in the index is not a SHA-256".to_owned()))?;

        // Each host needs a Registry, and only gets the credentials of that one.
        let is_oci = url.scheme() == "oci";
        let address = host::shown(&url);
        let tagged = address.rsplit_once(':').filter(|(_, tag)| is_oci && !tag.contains('/'));
        let (address, tag) = tagged.unwrap_or((&address, version));
        let (host, path) = host::split_repository(address);
        let path = path.to_lowercase();
        let registry = serving(&source.app.cache.read(), &self.component.namespace, &host, &path).cloned();
        let registry = registry.ok_or_else(|| {
            let namespace = &self.component.namespace;
            unavailable(format!(
                "its archive is on {host}: create a Registry with that hostname in namespace {namespace}"
            ))
        })?;
        let holder = Repository::open(source.app, &registry, &path).await?;
        let holder = Repository { reservation: source.reservation.clone(), ..holder };
        let (archive, manifest) = if is_oci {
            pull(&holder, tag).await.map(|(archive, manifest)| (archive, Some(manifest)))?
        } else if let File::Content(archive, _) = download(&holder, &url, None, MAX_CHART).await? {
            (archive, None)
        } else {
            return Err(unavailable(format!("{} has no content", host::shown(&url))));
        };
        if let Some(expected) = expected.filter(|it| !it.is_of(&archive) && Some(it) != manifest.as_ref()) {
            let found = Digest::of(&archive);
            // An upload may still be in progress, so this is tried again.
            return Err(unavailable(format!(
                "{} has the digest {found}, but the index says {expected}",
                host::shown(&url)
            )));
        }
        let PackagedChart { metadata, config, tgz } = source
            .compute(InvalidChart, move |allowance| PackagedChart::of_blob_within(&archive, allowance))
            .await?;
        let other_host = (!is_oci && *host != *source.registry.hostname.host).then_some(host);
        Ok(Fetched { artifact: Artifact::chart(config, tgz, &BTreeMap::new()), metadata, other_host })
    }

    /// Pushes a copy. A RenderArtifact deletes it when the Release no longer needs it.
    async fn push<'t>(&'t self, to: &'t Destination, artifact: &Artifact) -> Result<Repository<'t>, Skip> {
        let app = self.source.app;
        let tag = discovery::helm_copy_tag(artifact.digest());
        let target = Repository::open(app, &to.registry, &to.repository).await?;
        let record =
            package::bind(app, ("ComponentVersion", self.component, self.component), to, &tag).await?;
        target.push(&tag, artifact).await?;
        package::record_push(app, &record, artifact.digest()).await?;
        Ok(target)
    }
}

/// Returns the archive of the chart with `tag`, and the digest of its manifest.
async fn pull(source: &Repository<'_>, tag: &str) -> Result<(Bytes, Digest), Skip> {
    let tag =
        tag.replace('+', "_").parse().map_err(|_| Skip::new(InvalidChart, "the index has an invalid tag"))?;
    let manifest = source.manifest(&Reference::Tag(tag)).await?;
    let layer =
        chart_layer(&manifest.bytes).ok_or_else(|| Skip::new(InvalidChart, "its tag is not a Helm chart"))?;
    Ok((source.blob(&layer.0, MAX_CHART, InvalidChart).await?, manifest.digest))
}

/// Downloads a file from the host of `source`, within its memory.
async fn download(
    source: &Repository<'_>,
    url: &Url,
    etag: Option<&str>,
    limit: usize,
) -> Result<File, Skip> {
    let (shown, allowance, registry) = (host::shown(url), source.allowance(), &source.registry.meta.name);
    if url.scheme() != source.endpoint.scheme() {
        let is_plain = url.scheme() == "http";
        return Err(unavailable(format!("{shown} needs plainHTTP: {is_plain} in Registry {registry}")));
    }
    let too_large = |exceeded| unavailable(format!("{shown} is too large: {exceeded}"));
    let room = allowance.left();
    match source.client.file(&source.endpoint, url, etag, limit.min(room)).await {
        Ok(File::Content(content, etag)) => {
            allowance.take(content.len()).map_err(too_large)?;
            Ok(File::Content(content, etag))
        }
        Ok(unchanged) => Ok(unchanged),
        Err(error) if matches!(error.kind, OciErrorKind::TooLarge { .. }) => {
            if room < limit {
                allowance.exceed().map_err(too_large)?;
            }
            Err(unavailable(format!("{shown} is larger than {} MiB", limit >> 20)))
        }
        Err(error) => {
            let cause = error.kind.to_string().replace("the registry", "the server");
            let message = crate::actors::shared::access::with_advice(
                source.app,
                format!("{shown}: {cause}"),
                &error,
                Some(registry),
            );
            Err(Skip { message: unavailable(message).message, ..source.skip(&error) })
        }
    }
}
