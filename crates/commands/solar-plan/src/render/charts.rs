//! Looks up versions, and fetches charts from OCI registries and Helm repositories.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use component_model::MAX_CHART;
use component_model::index::{self, IndexEntry, MAX_INDEX};
use futures::{StreamExt as _, stream};
use oci_registry::{Digest, Endpoint, File, OciError, OciErrorKind, Reference};
use solar_build::{Object, Package, grouped};
use solar_core::access::host::{self, shown};
use solar_core::discovery::Range;
use solar_registries::{Registries, TRANSFERS, lacks_tls};
use solar_review::{Address, Chart, Charts, Gap};
use url::Url;

/// The charts that this run has built, by their versions, which name their contents.
#[derive(Default)]
pub(crate) struct Built(BTreeMap<String, Arc<Package>>);

impl Built {
    pub fn of<'a>(objects: impl IntoIterator<Item = &'a Object>) -> Self {
        let packages = objects.into_iter().filter_map(|it| Some(&it.chart.as_ref()?.package));
        Self(packages.map(|it| (it.version.clone(), it.clone())).collect())
    }
}

/// How charts are reached.
pub(crate) struct Access<'a> {
    pub built: &'a Built,
    /// The hosts without TLS according to the earlier state. Only these get credentials without TLS, because anyone may
    /// have written the change.
    pub trusted: BTreeSet<String>,
    /// The hosts without TLS according to the new state.
    pub plain: BTreeSet<String>,
}

/// The versions of a chart.
enum Listing {
    Tags(Vec<String>),
    /// The address of the index, and its entries.
    Index(Url, Vec<IndexEntry>),
}

struct Fetcher<'a> {
    registries: &'a Registries,
    access: &'a Access<'a>,
    is_all_plain: bool,
}

/// Returns the charts at `addresses`.
pub(super) async fn fetch(
    registries: &Registries,
    access: &Access<'_>,
    is_all_plain: bool,
    addresses: BTreeSet<&Address>,
) -> Charts {
    let by_repository = grouped(addresses.into_iter().map(|address| match address {
        Address::Range { url, name, .. } => ((url, name.as_ref()), address),
        Address::Artifact { repository: text, .. } | Address::Unknown(text) => ((text, None), address),
    }));
    let fetcher = &Fetcher { registries, access, is_all_plain };
    let of_repository = async |addresses: Vec<&Address>| {
        let (mut listing, mut charts) = (None, Vec::new());
        for address in addresses {
            charts.push((address.clone(), fetcher.chart(address, &mut listing).await));
        }
        charts
    };
    stream::iter(by_repository.into_values())
        .map(of_repository)
        .buffered(TRANSFERS)
        .flat_map(stream::iter)
        .collect()
        .await
}

/// Returns the best of the `listed` versions of `chart`.
fn best<'a, T>(
    chart: &str,
    range: &str,
    listed: &'a [T],
    version: impl Fn(&T) -> &String,
) -> Result<&'a T, Gap> {
    let highest = |range: &str| {
        let versions = listed.iter().map(|it| version(it).as_str());
        let best = *Range::parse(range).ok()?.candidates(versions).first()?;
        listed.iter().find(|it| version(it) == best)
    };
    highest(range).ok_or_else(|| {
        let hint = match highest("*") {
            Some(it) => format!("The highest is {}", version(it)),
            None => "Check its address".to_owned(),
        };
        Gap::Faulty(format!("{chart} has no version {range}. {hint}"))
    })
}

impl Fetcher<'_> {
    /// `listing` keeps the versions of the repository for its next address.
    async fn chart(
        &self,
        address: &Address,
        listing: &mut Option<Result<Listing, Gap>>,
    ) -> Result<Chart, Gap> {
        let package = match address {
            Address::Unknown(why) => return Err(Gap::Unknown(why.clone())),
            Address::Artifact { version, .. } | Address::Range { range: version, .. }
                if let Some(package) = self.access.built.0.get(version) =>
            {
                Bytes::copy_from_slice(&package.tgz)
            }
            Address::Artifact { repository, tag, is_insecure, .. } => {
                self.pull(repository, tag, *is_insecure).await?
            }
            Address::Range { url, name, range } => {
                let listed = match listing {
                    Some(listed) => listed,
                    None => listing.insert(self.list(url, name.as_deref()).await),
                };
                match listed.as_ref().map_err(Gap::clone)? {
                    Listing::Tags(versions) => {
                        self.pull(url, best(url, range, versions, |it| it)?, false).await?
                    }
                    Listing::Index(base, entries) => {
                        let chart = format!("{} in {}", name.as_deref().unwrap_or_default(), shown(base));
                        self.archive(base, best(&chart, range, entries, |it| &it.version)?).await?
                    }
                }
            }
        };
        Chart::new(package).map_err(|why| Gap::Broken(format!("its chart cannot be read: {why}")))
    }

    /// Returns the endpoint for a repository, with the credentials for that very host.
    fn endpoint(&self, host: &str, path: &str, is_plain: bool) -> Result<Endpoint, Gap> {
        if is_plain && !self.is_all_plain && !self.access.trusted.contains(host) {
            return Ok(Endpoint::anonymous(host, true));
        }
        self.registries.endpoint(host, path, is_plain).map_err(Gap::Broken)
    }

    fn registry(&self, repository: &str, is_insecure: bool) -> Result<(Endpoint, String), Gap> {
        let (host, path) = host::split_repository(repository);
        let is_listed = self.access.plain.contains(&host) || self.access.trusted.contains(&host);
        Ok((self.endpoint(&host, &path, is_insecure || is_listed || self.is_all_plain)?, path))
    }

    fn unreadable(&self, error: &OciError) -> Gap {
        Gap::Broken(if lacks_tls(error) {
            format!("its registry cannot be read: {error}. If it has no TLS, add --plain-http")
        } else {
            format!("its registry cannot be read: {}", self.registries.explain(error))
        })
    }

    async fn list(&self, url: &str, name: Option<&str>) -> Result<Listing, Gap> {
        let Some(name) = name else {
            let (endpoint, path) = self.registry(url, false)?;
            let tags =
                self.registries.client.tags(&endpoint, &path).await.map_err(|it| self.unreadable(&it))?;
            return Ok(Listing::Tags(tags.iter().map(|tag| tag.replace('_', "+")).collect()));
        };
        let url = format!("{}/index.yaml", url.trim_end_matches('/').trim_end_matches("/index.yaml"));
        let url =
            Url::parse(&url).map_err(|why| Gap::Faulty(format!("spec.chart.url is not valid: {why}")))?;
        let entries = index::entries(&self.download(&url, MAX_INDEX).await?, name);
        let entries = entries.map_err(|why| {
            Gap::Broken(format!("{} is not the index of a Helm repository: {}", shown(&url), why.0))
        })?;
        Ok(Listing::Index(url, entries))
    }

    async fn download(&self, url: &Url, limit: usize) -> Result<Bytes, Gap> {
        let (host, path) = host::split_repository(&url[url::Position::BeforeHost..url::Position::AfterPath]);
        let endpoint = self.endpoint(&host, &path, url.scheme() == "http")?;
        match self.registries.client.file(&endpoint, url, None, limit).await {
            Ok(File::Content(content, _)) => Ok(content),
            Ok(_) => Err(Gap::Broken(format!("{} has no content", shown(url)))),
            Err(OciError { kind: OciErrorKind::Rejected { status: 404, .. }, .. }) => {
                Err(Gap::Faulty(format!("{} does not exist", shown(url))))
            }
            Err(error) => Err(self.unreadable(&error)),
        }
    }

    /// Fetches the archive of an `entry` in the index at `base`.
    async fn archive(&self, base: &Url, entry: &IndexEntry) -> Result<Bytes, Gap> {
        let url = base.join(&entry.url).ok().filter(|it| !entry.url.is_empty() && it.has_host());
        let url = url.filter(|it| ["http", "https", "oci"].contains(&it.scheme())).ok_or_else(|| {
            Gap::Faulty(format!("{} has no valid address for version {}", shown(base), entry.version))
        })?;
        if url.scheme() == "oci" {
            let address = shown(&url);
            let tagged = address.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'));
            let (repository, tag) = tagged.unwrap_or((&address, &entry.version));
            return self.pull(repository, tag, false).await;
        }
        let archive = self.download(&url, MAX_CHART).await?;
        let stated = entry.digest.trim_start_matches("sha256:").to_lowercase();
        if !stated.is_empty() && Digest::of(&archive).as_str() != format!("sha256:{stated}") {
            return Err(Gap::Faulty(format!("{} has another digest than its index says", shown(&url))));
        }
        Ok(archive)
    }

    /// Fetches a chart from an OCI registry. `tag` may end in `@DIGEST`.
    async fn pull(&self, repository: &str, tag: &str, is_insecure: bool) -> Result<Bytes, Gap> {
        let (endpoint, path) = self.registry(repository, is_insecure)?;
        let missing = |what: &str| Gap::Faulty(format!("{}/{path} has no {what} {tag}", endpoint.host));
        let reference = match tag.split_once('@') {
            Some((_, digest)) => digest.parse().ok().map(Reference::Digest),
            None => tag.replace('+', "_").parse().ok().map(Reference::Tag),
        };
        let (client, reference) = (&self.registries.client, reference.ok_or_else(|| missing("version"))?);
        let manifest =
            client.manifest(&endpoint, &path, &reference).await.map_err(|it| self.unreadable(&it))?;
        let manifest = manifest.ok_or_else(|| missing("version"))?;
        let (layer, _) =
            oci_registry::chart_layer(&manifest.bytes).ok_or_else(|| missing("Helm chart at"))?;
        let package =
            client.blob(&endpoint, &path, &layer, MAX_CHART).await.map_err(|it| self.unreadable(&it))?;
        package.ok_or_else(|| missing("content for"))
    }
}
