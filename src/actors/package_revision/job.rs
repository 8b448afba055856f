//! A render job: runs the functions of one PackageRevision, and writes their result.
//!
//! The steps: read the files, run the functions, read the PackageRevision again, and write the files if they have not
//! changed since they were read. The PackageRevision's status is written by its actor.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use kube::api::Patch;
use package_core::files::differ_only_in_results;
use package_core::outcome;
use solar_api::{Lifecycle, PackageRevision, PackageRevisionResources, RenderStatus};
use solar_core::package_revision::source::Files;
use solar_core::package_revision::{
    CachedPackageContent, CachedPackageRevision, ContentMeta, NUMBERED_BEFORE, PACKAGE_REVISION,
    RenderedContent, Started, content_hash, content_patch, content_patch_beside_porch, helm,
    is_numbered_before, is_rendered_already, manifest,
};
use solar_core::render_task::{Fault, JobOutcome, Origin};
use solar_core::store::actor::ActorKey;
use solar_core::store::pending::PendingWrite;
use solar_core::time::interruption;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::content::write_content_status;
use crate::actors::shared::app::App;
use crate::actors::shared::error::package_job_failed;
use crate::actors::shared::input::Work;
use crate::adapters::kept::Shared;
use crate::adapters::kubernetes::{ApiError, Problem, json_patch, persistently};
use crate::adapters::memory::{Need, Reservation};
use crate::messages::package_revision::PackageRevisionMessage;
use crate::messages::render_pool::{Admission, RenderJob, RunningJob, SlotGuard};

/// Attempts to write the files or the results of the functions while other clients change labels or annotations.
const TRIES: u32 = 4;

/// The job of one PackageRevision, as it was when its actor submitted it.
pub struct PackageJob {
    app: Arc<App>,
    submitter: ActorKey,
    revision: Arc<CachedPackageRevision>,
    started: Started,
    content_key: String,
    /// Ends the functions when their result is no longer wanted.
    unwanted: CancellationToken,
    /// The content as this job last read or wrote it.
    content: Mutex<Option<PendingWrite<CachedPackageContent>>>,
    /// The render request that Porch's API server made because of the result.
    porch_request: OnceLock<String>,
}

impl PackageJob {
    /// Creates a job that answers `request`.
    pub fn new(app: Arc<App>, revision: Arc<CachedPackageRevision>, request: &str) -> Self {
        Self {
            app,
            submitter: ActorKey::new(PACKAGE_REVISION, revision.meta.name.clone()),
            started: Started::new(&revision.object, request),
            content_key: format!("{PACKAGE_REVISION:?} {}", revision.meta.uid),
            revision,
            unwanted: CancellationToken::new(),
            content: Mutex::default(),
            porch_request: OnceLock::new(),
        }
    }

    /// Ends the functions at once if their result must not be written to `now`.
    pub fn cancel_if_stale(&self, now: &PackageRevision) {
        if self.started.is_stale(now) {
            self.unwanted.cancel();
        }
    }

    /// Sends a message to the PackageRevision's actor.
    fn tell(&self, message: PackageRevisionMessage) {
        // Sending fails only during shutdown.
        let _ = self.app.actors.send(&self.submitter, self.submitter.clone(), message);
    }

    /// Remembers the content for the actor, whose watch may be behind.
    fn see(&self, content: &PackageRevisionResources) {
        let object = Arc::new(CachedPackageContent::from(content));
        let seen = PendingWrite::Present { object, since: self.app.now() };
        *self.content.lock().unwrap_or_else(PoisonError::into_inner) = Some(seen);
    }

    /// Reads the content.
    async fn read(&self) -> Result<PackageRevisionResources, JobOutcome> {
        let name = &self.submitter.object;
        let found = self
            .app
            .api
            .get_persistently::<PackageRevisionResources>(name)
            .await
            .map_err(package_job_failed)?;
        let Some(found) = found else {
            if self.app.has_porch() {
                // The request stays open, so the job would start again at once.
                let message = "Porch's API server does not have the files yet".to_owned();
                return Err(JobOutcome::Failed { fault: Fault::External { retry_after: None }, message });
            }
            let cached =
                self.app.cache.read().package_contents.get(name).map(|cached| cached.meta.uid.clone());
            let gone = cached.map(|uid| PendingWrite::Gone { uid, since: self.app.now() });
            *self.content.lock().unwrap_or_else(PoisonError::into_inner) = gone;
            return Err(JobOutcome::Stale);
        };
        self.see(&found);
        Ok(found)
    }

    /// Renders within the memory budget, and alone if an earlier process has died during this request.
    async fn render_within_budget(&self, slot_guard: SlotGuard) -> Result<JobOutcome, JobOutcome> {
        let (revision, request) = (&self.revision.object, &*self.started.request);
        let running =
            revision.status.as_ref().and_then(|status| status.rendering_prr_resource_version.as_deref());
        let is_suspect = running == Some(request) || interruption::count(&revision.metadata, request) > 0;
        let need = if is_suspect { Need::Alone } else { Need::Little };
        let work = Work { object: &self.submitter.object, sort: "functions", subject: request, need };
        work.run::<PackageRevision, _, _>(&self.app, |reservation| {
            self.render(reservation, slot_guard.clone())
        })
        .await?
    }

    async fn render(
        &self,
        reservation: Reservation,
        slot_guard: SlotGuard,
    ) -> Result<JobOutcome, JobOutcome> {
        let (app, name) = (&self.app, &self.submitter.object);
        let read = self.read().await?;
        if !app.has_porch() && is_numbered_before(&read) {
            return Err(JobOutcome::Failed { fault: Fault::Input, message: NUMBERED_BEFORE.into() });
        }
        let (meta, files) = (ContentMeta::of(&read.metadata), &read.spec.resources);
        let hash = content_hash(files);
        let is_answer = meta.own().is_some_and(|own| own.complete && own.request == self.started.request);
        // The results of a failure are not about these files, so the functions run again.
        let is_rendered = !outcome::has_failed(read.status.as_ref())
            && (is_answer || is_rendered_already(&self.revision.object, &meta, &hash));
        // The conflicts of an upgrade no longer apply after an edit.
        let conflicts = meta.annotation_for(&hash).map(|it| it.conflicts.clone()).unwrap_or_default();
        let ran = if is_rendered {
            None
        } else {
            Some(self.run_functions(&conflicts, files, &reservation, slot_guard).await?)
        };
        let now = app.api.get_persistently::<PackageRevision>(name).await.map_err(package_job_failed)?;
        let Some(now) = now.filter(|now| !self.started.is_stale(now)) else {
            return Err(JobOutcome::Stale);
        };
        let mut cause = ran.as_ref().and_then(|ran| ran.cause.clone());
        let mut content = read.clone();
        if cause.is_none() || outcome::writes_failures(&now) {
            let new = ran.as_ref().map_or(files, |ran| &ran.files);
            let rendered = RenderedContent {
                request: self.started.request.clone(),
                complete: cause.is_none(),
                conflicts,
                unlisted: manifest::unlisted(&read, &meta),
                compared: manifest::is_compared(&read, &meta),
                as_installed: helm::is_as_installed(&read, &meta),
                ..RenderedContent::default()
            };
            match self.write(read.clone(), new, rendered).await {
                Ok(written) => content = written,
                Err(JobOutcome::Failed { fault: Fault::Input, message }) => cause = Some(message),
                Err(outcome) => return Err(outcome),
            }
        }
        self.see(&content);
        if !app.has_porch() {
            let results = ran.map(|ran| ran.results).or_else(|| content.status.clone()?.render_status);
            content = self.write_results(content, results, cause.as_deref()).await;
        }
        app.payloads.keep(content);
        match cause {
            Some(message) => Err(JobOutcome::Failed { fault: Fault::Input, message }),
            // The actor finds the result in the content.
            None => {
                Ok(JobOutcome::Succeeded { digest: String::new(), chart_url: String::new(), signed: None })
            }
        }
    }

    /// Replaces the files that were read by `new`, unless a user has edited or deleted them in the meantime.
    async fn write(
        &self,
        mut read: PackageRevisionResources,
        new: &Files,
        rendered: RenderedContent,
    ) -> Result<PackageRevisionResources, JobOutcome> {
        let (app, name) = (&self.app, &self.submitter.object);
        let mut tries = 1;
        loop {
            let (meta, old) = (ContentMeta::of(&read.metadata), &read.spec.resources);
            let patch = if !app.has_porch() {
                Patch::Merge(content_patch(&meta, old, new, rendered.clone()))
            } else if old == new {
                return Ok(read);
            } else {
                json_patch(content_patch_beside_porch(&meta, new))
            };
            let error = match app.api.patch::<PackageRevisionResources>(name, &patch).await {
                Ok(written) => {
                    if app.has_porch() {
                        let _ = self.porch_request.set(ContentMeta::of(&written.metadata).resource_version);
                    }
                    return Ok(written);
                }
                Err(error) => error,
            };
            if matches!(error.problem, Problem::Conflict | Problem::NotFound) {
                let now = self.read().await?;
                if !has_same_files(&now, &read) {
                    return Err(JobOutcome::Stale);
                }
                if tries < TRIES {
                    (read, tries) = (now, tries + 1);
                    continue;
                }
            }
            return Err(package_job_failed(error));
        }
    }

    /// Writes the results of the functions into the status of `content`, unless the files have changed. Returns the
    /// content afterwards.
    async fn write_results(
        &self,
        mut content: PackageRevisionResources,
        results: Option<RenderStatus>,
        cause: Option<&str>,
    ) -> PackageRevisionResources {
        let name = &self.submitter.object;
        for _ in 0..TRIES {
            let write = || write_content_status(&self.app, name, &content, results.clone(), cause);
            match persistently(write).await {
                Ok(Some(written)) => {
                    self.see(&written);
                    return written;
                }
                Ok(None) => return content,
                // A write without an answer may have changed the object, too.
                Err(ApiError { problem: Problem::Conflict | Problem::TimedOut(_), .. }) => {
                    match self.read().await {
                        Ok(now) if has_same_files(&now, &content) => content = now,
                        // Newer files get their own results.
                        _ => return content,
                    }
                }
                Err(_) => {
                    tracing::debug!(%name, "the results of the functions are not written");
                    break;
                }
            }
        }
        // The actor writes the condition.
        content
    }

    async fn run_functions(
        &self,
        conflicts: &[String],
        files: &Files,
        reservation: &Reservation,
        slot_guard: SlotGuard,
    ) -> Result<Ran, JobOutcome> {
        let refused = |cause: String| Ran {
            files: files.clone(),
            results: outcome::render_status(conflicts, &[], Some(&cause)),
            cause: Some(cause),
        };
        let package = match package_core::files::package(files) {
            Ok(package) => package,
            Err(error) => return Ok(refused(error.to_string())),
        };
        let name = self.revision.object.spec.package_name.clone();
        // The job may also be aborted, or run out of time.
        let unwanted = self.unwanted.child_token();
        let _cancels = unwanted.clone().drop_guard();
        let runner = self.app.functions.clone().map(|runner| Cancellable(runner, unwanted.clone()));
        let (held, makes_charts) = (reservation.clone(), !self.app.has_porch());
        let render = move || {
            let options = krm::Options {
                name: &name,
                image_prefix: krm::CATALOG,
                runner: runner.as_ref().map(|runner| runner as _),
                attribution: true,
                keep_kptfiles: true,
                observer: &mut |_| {},
            };
            let rendering =
                krm::render_within(package, options, &|| unwanted.is_cancelled(), &held.allowance);
            let files = package_core::files::files(&rendering.package);
            let is_checked = makes_charts && rendering.error.is_none();
            let obstacles = if is_checked { package_core::chart::obstacles(&files) } else { Vec::new() };
            drop((held, slot_guard));
            (rendering.steps, rendering.error, files, obstacles)
        };
        let began = Instant::now();
        let rendering = self.app.cpu.run(render).await;
        if reservation.outgrown().is_some() {
            // The next attempt has more memory.
            return Err(JobOutcome::Stale);
        }
        metrics::histogram!("solar_render_duration_seconds", "kind" => PACKAGE_REVISION.0)
            .record(began.elapsed());
        if self.unwanted.is_cancelled() {
            return Err(JobOutcome::Stale);
        }
        let (steps, error, rendered, obstacles) = match rendering {
            Ok(rendering) => rendering,
            Err(error) => return Ok(refused(format!("rendering failed: {error}"))),
        };
        let cause = match error.as_ref().map(outcome::failure) {
            Some(JobOutcome::Failed { fault: Fault::Input, message }) => Some(message),
            Some(outcome) => return Err(outcome),
            None => None,
        };
        let mut results = outcome::render_status(conflicts, &steps, cause.as_deref());
        outcome::add_obstacles(&mut results, &obstacles);
        // Published files cannot change, so a GitOps tool can only apply them again if they have stayed as in git.
        let is_from_git = self.revision.object.spec.lifecycle == Lifecycle::Published
            && differ_only_in_results(files, &rendered);
        Ok(Ran { files: if is_from_git { files.clone() } else { rendered }, results, cause })
    }
}

/// Returns whether both are the same object with the same files. Its labels and annotations may differ.
fn has_same_files(one: &PackageRevisionResources, other: &PackageRevisionResources) -> bool {
    one.metadata.uid == other.metadata.uid && one.spec == other.spec
}

/// A function runner whose calls end with the token.
struct Cancellable(Arc<dyn krm::FunctionRunner>, CancellationToken);

impl krm::FunctionRunner for Cancellable {
    fn run(&self, request: krm::FunctionRequest<'_>) -> Result<krm::FunctionOutput, krm::FunctionError> {
        self.0.run_until(request, Box::pin(self.1.clone().cancelled_owned()))
    }
}

/// The result of the functions.
struct Ran {
    files: Files,
    results: RenderStatus,
    /// Why they failed.
    cause: Option<String>,
}

impl RenderJob for PackageJob {
    fn submitter(&self) -> &ActorKey {
        &self.submitter
    }

    fn origin(&self) -> Origin {
        Origin { cause: Arc::default(), owner: self.submitter.object.clone() }
    }

    fn content_key(&self) -> &str {
        &self.content_key
    }

    fn run(self: Arc<Self>, _: Option<Shared>, slot_guard: SlotGuard) -> RunningJob {
        Box::pin(async move {
            (self.render_within_budget(slot_guard).await.unwrap_or_else(|outcome| outcome), None)
        })
    }

    fn admission(&self, admission: Admission) {
        self.tell(PackageRevisionMessage::Admission(admission));
    }

    fn ended(&self, outcome: Option<JobOutcome>) {
        if let Some(outcome) = outcome {
            let content = self.content.lock().unwrap_or_else(PoisonError::into_inner).take();
            let uid = self.revision.meta.uid.clone();
            let answered = self.porch_request.get().unwrap_or(&self.started.request).clone();
            self.tell(PackageRevisionMessage::JobEnded { uid, outcome, content, answered });
        }
    }
}
