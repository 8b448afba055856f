//! Runs one job of a scan.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, stream};
use oci_registry::{Manifest, Reference};
use solar_core::component_version::CachedComponentVersion;
use solar_core::discovery::{self, Done, Job, Origin, Outcome, Scope, Skip, Source};
use tokio::sync::OnceCell;

use super::objects::{self, Found};
use super::ocm;
use super::source::Repository;
use crate::actors::app::App;

/// The versions that one job reads at once.
const CONCURRENCY: usize = 4;
/// Distribution announces a tag before it can be read.
const TAG_DELAY: Duration = Duration::from_millis(300);

pub(super) async fn run(app: Arc<App>, scope: Scope, job: Job) -> Done {
    let done = match &job {
        Job::Catalog => catalog(&app, &scope).await,
        Job::Tags { repository, has_deletions, .. } => tags(&app, &scope, repository, *has_deletions).await,
        Job::Versions { repository, tags } => versions(&app, &scope, repository, tags).await,
    };
    done.unwrap_or_else(Done::Failed)
}

async fn catalog(app: &App, scope: &Scope) -> Result<Done, Skip> {
    let source = Repository::open(app, &scope.registry, &scope.registry.hostname.path).await?;
    let catalog = source.client.catalog(&source.endpoint).await.map_err(|error| source.skip(&error))?;
    Ok(Done::Listed(catalog.repositories, catalog.error.map(|error| source.skip(&error))))
}

async fn tags(app: &App, scope: &Scope, repository: &str, has_deletions: bool) -> Result<Done, Skip> {
    let source = Repository::open(app, &scope.registry, repository).await?;
    let tags = source.client.tags(&source.endpoint, repository).await.map_err(|error| source.skip(&error))?;
    if has_deletions {
        let deleted = discovery::deleted(&app.cache.read(), scope, repository, &tags);
        for version in deleted {
            objects::request_check(app, &version).await?;
        }
    }
    Ok(Done::Listed(tags, None))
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
    tags: &[(String, Outcome)],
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
    fn skipped(&self, skip: Skip) -> Outcome {
        if skip.retry_after.is_some() {
            self.throttled.get_or_init(|| skip.clone());
        }
        Outcome::Skipped(skip.into())
    }

    async fn read(
        &self,
        tag: &str,
        last: &Outcome,
        existing: Option<&CachedComponentVersion>,
    ) -> Result<Outcome, Skip> {
        let Self { source, throttled, .. } = self;
        throttled.get().cloned().map_or(Ok(()), Err)?;
        if let Some(version) = existing {
            let Origin::Discovery(label) = &version.origin else { return Ok(Outcome::Known) };
            let Some(digest) = source.digest(tag).await? else { return Ok(Outcome::Unread) };
            return objects::update(source, version, label, &digest).await;
        }
        if let Outcome::Skipped(skip) = last
            && let Some(invalid) = &skip.digest
            && source.digest(tag).await?.is_some_and(|digest| digest.as_str() == invalid)
        {
            return Ok(last.clone());
        }
        let reference = Reference::tag(tag);
        let manifest = if let Some(manifest) = source.find(&reference).await? {
            manifest
        } else {
            tokio::time::sleep(TAG_DELAY).await;
            source.manifest(&reference).await?
        };
        self.create(&self.scope.version(tag), &manifest).await.map(|()| Outcome::Known).map_err(|skip| {
            objects::count("skipped");
            Skip { digest: (!skip.may_pass()).then(|| manifest.digest.to_string()), ..skip }
        })
    }

    async fn create(&self, version: &str, manifest: &Manifest) -> Result<(), Skip> {
        let Self { scope, source, component, .. } = self;
        let (found, component) = match &scope.source {
            Source::Chart { component, .. } => {
                let chart = source.chart(manifest).await?;
                (
                    Found::of_chart(&component.name, &source.endpoint, source.name, &manifest.digest, chart),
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
