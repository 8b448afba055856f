//! Creates the first files of a PackageRevision from `spec.source`.

use std::sync::Arc;

use allowance::Allowance;
use object_actors::Action;
use package_core::files::{Created, Published};
use solar_api::names::RENDERED_CONTENT_ANNOTATION;
use solar_api::{PackageRevision, PackageRevisionResources};
use solar_core::naming::labels;
use solar_core::package_revision::source::{self, SourceError};
use solar_core::package_revision::status::PackageProgress;
use solar_core::package_revision::{
    CachedPackageRevision, RenderedContent, content_hash, fit_conflicts, new_content, pinned,
};
use solar_core::render_task::{Fault, JobOutcome};
use solar_core::reporting::{condition, escape};
use solar_core::time::retry;

use super::{Ctx, report, warn};
use crate::actors::package_revision::git::{self, Download, Fetched};
use crate::actors::shared::error::{ReconcileError, package_job_failed};
use crate::actors::shared::input::Work;
use crate::adapters::kubernetes::{ApiError, Problem};
use crate::adapters::memory::{Need, Reservation};

/// The event when files of a git repository are left out.
const SKIPPED_EVENT: &str = "FilesSkipped";

/// Creates the files, or reports why there are none yet. The watch will show them.
pub(super) async fn make(
    ctx: &mut Ctx,
    revision: &Arc<CachedPackageRevision>,
) -> Result<Action, ReconcileError> {
    if let Some(rest) = pinned::wait_for_files(&revision.object, ctx.app.clock.wall()) {
        let cause = format!(
            "waiting {} s for a PackageRevisionResources with edited files, before those of `spec.source` are published",
            pinned::FILES_MAY_FOLLOW.as_secs()
        );
        report(ctx, revision, &PackageProgress::AwaitingSource(cause), |_| {}).await?;
        return Ok(Action::requeue(rest));
    }
    let (now, download) = (ctx.app.now(), std::mem::take(&mut ctx.memory().core.download));
    let (problem, retry_at) = match (source::git(&revision.object), download) {
        (None, _) => (from_cluster(ctx, revision).await?, None),
        (Some(_), Download::Done(fetched)) => (from_git(ctx, revision, fetched).await?, None),
        (Some(_), Download::Failed(problem, retry_at)) if retry_at.is_none_or(|at| now < at) => {
            ctx.memory().core.download = Download::Failed(problem.clone(), retry_at);
            (Some(problem), retry_at)
        }
        (Some(git), _) => {
            if !ctx.is_background_running {
                let (uid, fetch) = (
                    revision.meta.uid.clone(),
                    git::fetch(ctx.app.clone(), ctx.key.object.clone(), git.clone()),
                );
                let resource = format!("git for {}", ctx.key.object.namespace);
                ctx.run_in_background(&resource, async move { (uid, fetch.await) });
            }
            // The cause of an earlier failure stays.
            (
                revision
                    .object
                    .status
                    .is_none()
                    .then(|| PackageProgress::AwaitingSource("downloading from git".into())),
                None,
            )
        }
    };
    let is_halted = matches!(problem, Some(PackageProgress::Retrying(_)));
    let retry_at = retry_at.or(is_halted.then(|| now + retry::JOB.longest));
    if let Some(problem) = problem {
        report(ctx, revision, &problem, |_| {}).await?;
    }
    Ok(retry_at.map(|at| at.duration_since(now)).into())
}

async fn from_git(
    ctx: &Ctx,
    revision: &Arc<CachedPackageRevision>,
    fetched: Fetched,
) -> Result<Option<PackageProgress>, ReconcileError> {
    let (Fetched { commit, files, skipped }, wanted) = (fetched, revision.clone());
    let make = move |allowance: &Allowance| {
        package_core::files::take_memory(&files, allowance)?;
        package_core::files::from_git(&wanted.object, commit.clone(), &files)
    };
    let problem = store(ctx, revision, make).await?;
    if let Some(problem) = &problem {
        let retry_at =
            matches!(problem, PackageProgress::Retrying(_)).then(|| ctx.app.now() + retry::JOB.longest);
        ctx.memory().core.download = Download::Failed(problem.clone(), retry_at);
    } else if !skipped.is_empty() {
        let note = format!(
            "Links, submodules and files that are not text are left out, {} in all: {}",
            skipped.len(),
            skipped.join(", ")
        );
        warn(ctx, revision, SKIPPED_EVENT, condition::fit_text(&escape::line(&note), condition::MAX_NOTE));
    }
    Ok(problem)
}

/// Creates the files from other PackageRevisions, or from nothing. Returns the problem if the source cannot provide them.
async fn from_cluster(
    ctx: &Ctx,
    revision: &Arc<CachedPackageRevision>,
) -> Result<Option<PackageProgress>, ReconcileError> {
    let app = &ctx.app;
    let found = {
        let cache = app.cache.read();
        let find = |name: &str| cache.package_revisions.get(&ctx.key.object.sibling(name));
        let checked = source::check(&revision.object, |name| find(name).map(|found| &found.object));
        let names = revision.object.spec.source.as_ref().map(source::names).unwrap_or_default();
        checked.map(|()| {
            let names = names.into_iter().filter_map(find);
            let with_content = names.map(|found| {
                let content = cache.package_contents.get(&found.meta.name);
                // The published files may have been replaced.
                let content = content.filter(|content| content.content.published_as().is_some());
                (found.clone(), content.map(|content| content.meta.revision()))
            });
            with_content.collect::<Vec<_>>()
        })
    };
    let found = match found {
        Ok(found) => found,
        Err(problem) => return Ok(Some(problem.into())),
    };
    let mut sources = Vec::new();
    for (source, content) in found {
        let name = &source.meta.name;
        let Some(content) = content else {
            return Ok(Some(SourceError::NoFiles(name.name.to_string()).into()));
        };
        let files = app.payloads.get::<PackageRevisionResources>(&app.api, name, &content).await?;
        sources.push((source, files));
    }
    let wanted = revision.clone();
    let make = move |allowance: &Allowance| {
        let sources: Vec<_> = sources
            .iter()
            .map(|(source, content)| Published { revision: &source.object, files: &content.spec.resources })
            .collect();
        sources.iter().try_for_each(|source| package_core::files::take_memory(source.files, allowance))?;
        package_core::files::make(&wanted.object, &sources)
    };
    store(ctx, revision, make).await
}

/// Runs `make`, and stores its files.
async fn store(
    ctx: &Ctx,
    revision: &CachedPackageRevision,
    make: impl Fn(&Allowance) -> Result<Created, SourceError> + Send + Sync + 'static,
) -> Result<Option<PackageProgress>, ReconcileError> {
    let app = &ctx.app;
    let make = Arc::new(make);
    let attempt = |reservation: Reservation| {
        let make = make.clone();
        app.cpu.run(move || (make(&reservation.allowance), reservation).0)
    };
    let work = Work { object: &ctx.key.object, sort: "functions", subject: "source", need: Need::Unknown };
    let made = match work.run::<PackageRevision, _, _>(app, attempt).await {
        Ok(made) => made.unwrap_or_else(|error| Err(SourceError::Refused(error.to_string()))),
        Err(halted) => return Ok(Some(PackageProgress::Retrying(halted.message))),
    };
    let created = match made {
        Ok(created) => created,
        Err(problem) => return Ok(Some(problem.into())),
    };
    let conflicts: Vec<_> = created.conflicts.iter().map(ToString::to_string).collect();
    let rendered = RenderedContent {
        name: ctx.key.object.name.to_string(),
        hash: content_hash(&created.files),
        conflicts: fit_conflicts(&conflicts),
        ..RenderedContent::default()
    };
    let mut content = new_content(&revision.object, created.files);
    let annotation = serde_json::to_string(&rendered).unwrap_or_default();
    content.metadata.annotations = Some([(RENDERED_CONTENT_ANNOTATION.to_owned(), annotation)].into());
    let own = revision.object.metadata.labels.as_ref();
    if let Some(inherited) = own.and_then(|own| labels::inherited(&app.options.inherit_labels, own)) {
        content.metadata.labels.get_or_insert_default().extend(inherited);
    }
    match app.api.create(&content).await {
        Ok(_) => ctx.memory().core.made_at = Some(app.now()),
        // The content was created in the meantime, or the watch is behind.
        Err(ApiError { problem: Problem::AlreadyExists, .. }) => return Ok(None),
        Err(error) => {
            return match package_job_failed(error.clone()) {
                JobOutcome::Failed { fault: Fault::Input, message: cause } => {
                    Ok(Some(PackageProgress::SourceFailed { cause, is_missing: false }))
                }
                _ => Err(error.into()),
            };
        }
    }
    Ok(None)
}
