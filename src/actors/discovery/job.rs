//! Runs one job of a scan.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, stream};
use oci_registry::{Digest, Manifest, Reference};
use solar_core::component_version::CachedComponentVersion;
use solar_core::discovery::{self, Done, Job, Origin, Scope, Skip, SkipReason, Source, TagResult};
use tokio::sync::OnceCell;

use super::helm_repository::HelmChart;
use super::objects::{self, Found};
use super::source::Repository;
use super::{copies, ocm};
use crate::actors::shared::app::App;

/// The versions that one job reads at once.
const CONCURRENCY: usize = 4;
/// Distribution announces a tag before it can be read.
const TAG_DELAY: Duration = Duration::from_millis(300);

pub(super) async fn run(app: Arc<App>, scope: Scope, job: Job) -> Done {
    // A job that waits later may hold a share of the memory budget.
    app.registry.until_resumed(&scope.registry.hostname.host).await;
    let done = match &job {
        Job::Catalog => catalog(&app, &scope).await,
        Job::Tags { repository, named, has_deletions } => {
            tags(&app, &scope, repository, named.as_ref(), *has_deletions).await
        }
        Job::Versions { repository, tags } => versions(&app, &scope, repository, tags).await,
    };
    done.unwrap_or_else(Done::Failed)
}

async fn catalog(app: &App, scope: &Scope) -> Result<Done, Skip> {
    let source = Repository::open(app, &scope.registry, &scope.registry.hostname.path).await?;
    let list = source.within_budget("catalog", |source| async move {
        let catalog =
            source.client.catalog(&source.endpoint).await.map_err(|error| source.unlisted(&error))?;
        Ok(Done::Listed(catalog.repositories, catalog.error.map(|error| source.unlisted(&error))))
    });
    list.await
}

async fn tags(
    app: &App,
    scope: &Scope,
    repository: &str,
    named: Option<&BTreeSet<String>>,
    has_deletions: bool,
) -> Result<Done, Skip> {
    let source = Repository::open(app, &scope.registry, repository).await?;
    let tags = if let Some((component, spec)) = scope.helm_repository() {
        let chart = HelmChart { source: &source, component, spec };
        chart.tags().await?
    } else {
        let list = source.within_budget("tags", |source| async move {
            source.client.tags(&source.endpoint, repository).await.map_err(|error| source.unlisted(&error))
        });
        let tags = list.await?;
        if has_deletions {
            let deleted = discovery::deleted(&app.cache.read(), scope, repository, &tags);
            for version in deleted {
                objects::request_check(app, &version).await?;
            }
        }
        tags
    };
    let unconfirmed = look_after_earlier(scope, &source, named).await;
    Ok(Done::Listed(discovery::worth_reading(&app.cache.read(), scope, repository, tags), unconfirmed))
}

/// Looks for the copies of the versions that have left the range, or of the `named` ones. Releases may still use them.
/// Returns the first failure.
async fn look_after_earlier(
    scope: &Scope,
    source: &Repository<'_>,
    named: Option<&BTreeSet<String>>,
) -> Option<Skip> {
    let named: Option<BTreeSet<_>> = named.map(|tags| tags.iter().map(|tag| scope.version(tag)).collect());
    let wanted = |it: &String| named.as_ref().is_none_or(|named| named.contains(it)) && scope.passes_over(it);
    let versions = discovery::versions_at(&source.app.cache.read(), scope, source.name, wanted);
    let (mut first, mut unreachable) = (None, BTreeSet::<Option<&str>>::new());
    for (name, version) in &versions {
        let host = version.descriptor.registry.as_ref().map(|it| &*it.host);
        let Some(copy) = version.copy.as_ref().filter(|_| !unreachable.contains(&host)) else { continue };
        let looked = if let Some((component, spec)) = scope.helm_repository() {
            let chart = HelmChart { source, component, spec };
            chart.read(name, Some(version.as_ref())).await.map(drop)
        } else {
            copies::look_after(source, version, copy).await
        };
        let Err(skip) = looked else { continue };
        if skip.reason == SkipReason::Unreachable {
            unreachable.insert(host);
        }
        if first.is_none() {
            let message = format!("The copy of version {name} is not confirmed: {}", skip.message);
            first = Some(Skip::new(skip.reason, message));
        }
    }
    first
}

/// Gives `version` the chart with `digest`.
async fn take_content(
    source: &Repository<'_>,
    version: &CachedComponentVersion,
    digest: &Digest,
) -> Result<TagResult, Skip> {
    let (of_chart, chart) = source.chart(&source.manifest(&digest.clone().into()).await?).await?;
    let found = Found::of_chart(&version.component.name, &source.endpoint, source.name, &of_chart, chart);
    objects::replace_content(source.app, version, digest, found).await
}

/// Reads the tags of one repository.
struct Reader<'a> {
    scope: &'a Scope,
    source: Repository<'a>,
    /// The name of the Component, once a version needs it.
    component: OnceCell<String>,
    /// Set when the registry asks for a pause. The rest of the job then sends nothing.
    throttled: OnceLock<Skip>,
}

async fn versions(
    app: &App,
    scope: &Scope,
    repository: &str,
    tags: &[(String, TagResult)],
) -> Result<Done, Skip> {
    let source = Repository::open(app, &scope.registry, repository).await?;
    let reader = Reader { scope, source, component: OnceCell::new(), throttled: OnceLock::new() };
    let names: Vec<_> = tags.iter().map(|(tag, _)| scope.version(tag)).collect();
    let existing = discovery::versions_at(&app.cache.read(), scope, repository, |it| names.contains(it));
    let mut reads = Vec::new();
    for ((tag, last), version) in tags.iter().zip(&names) {
        let read = reader.read(tag, last, existing.get(version).map(AsRef::as_ref));
        reads.push(read.map(|read| read.unwrap_or_else(|skip| reader.skipped(skip))).boxed());
    }
    Ok(Done::Read(stream::iter(reads).buffered(CONCURRENCY).collect().await))
}

impl Reader<'_> {
    fn skipped(&self, skip: Skip) -> TagResult {
        if skip.retry_after.is_some() {
            self.throttled.get_or_init(|| skip.clone());
        }
        TagResult::Skipped(skip.into())
    }

    async fn read(
        &self,
        tag: &str,
        last: &TagResult,
        existing: Option<&CachedComponentVersion>,
    ) -> Result<TagResult, Skip> {
        let Self { source, throttled, .. } = self;
        throttled.get().cloned().map_or(Ok(()), Err)?;
        if let Some((component, spec)) = self.scope.helm_repository() {
            return HelmChart { source, component, spec }.read(&self.scope.version(tag), existing).await;
        }
        if let Some(version) = existing {
            let Origin::Discovery(label) = &version.origin else { return Ok(TagResult::Known) };
            if let Some(copy) = &version.copy {
                copies::look_after(source, version, copy).await?;
            }
            let Some(digest) = source.digest(tag).await? else { return Ok(TagResult::Unread) };
            if discovery::takes_content(&source.app.cache.read(), version, digest.as_str()) {
                let digest = &digest;
                return source
                    .within_budget(tag, |source| async move { take_content(&source, version, digest).await })
                    .await;
            }
            return objects::update(source, version, label, &digest).await;
        }
        if let TagResult::Skipped(skip) = last
            && let Some(invalid) = &skip.digest
            && source.digest(tag).await?.is_some_and(|digest| digest.as_str() == invalid)
        {
            return Ok(last.clone());
        }
        let created =
            source.within_budget(tag, |source| async move { self.discover(&source, tag).await }).await;
        created.map(|()| TagResult::Known).inspect_err(|_| objects::count("skipped"))
    }

    async fn discover(&self, source: &Repository<'_>, tag: &str) -> Result<(), Skip> {
        let reference = Reference::tag(tag);
        let manifest = if let Some(manifest) = source.find(&reference).await? {
            manifest
        } else {
            tokio::time::sleep(TAG_DELAY).await;
            source.manifest(&reference).await?
        };
        let created = self.create(source, &self.scope.version(tag), &manifest).await;
        created
            .map_err(|skip| Skip { digest: (!skip.may_pass()).then(|| manifest.digest.to_string()), ..skip })
    }

    async fn create(&self, source: &Repository<'_>, version: &str, manifest: &Manifest) -> Result<(), Skip> {
        let Self { scope, component, .. } = self;
        let (found, component) = match &scope.source {
            Source::Chart { component, .. } => {
                let (digest, chart) = source.chart(manifest).await?;
                (
                    Found::of_chart(&component.name, &source.endpoint, source.name, &digest, chart),
                    &*component.name,
                )
            }
            Source::Descriptors => {
                let found = ocm::read(scope, source, version, manifest).await?;
                (found, component.get_or_try_init(|| objects::component(scope, source)).await?.as_str())
            }
        };
        let component = scope.registry.meta.name.sibling(component);
        objects::create_version(source.app, &component, version, &manifest.digest, found).await
    }
}
