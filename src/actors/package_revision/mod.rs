//! The actor of a PackageRevision: creates its first files, has them rendered, and reports the progress.
//!
//! [`next`] decides. Files are written by a `PackageJob`, and revision numbers by the actor of the package.

mod content;
mod first_files;
pub mod git;
mod job;

use std::sync::{Arc, Weak};
use std::time::Duration;

use kube::api::Patch;
use object_actors::{Action, Context, Reconciler};
use package_core::outcome::{self, KptfileFields};
use serde_json::{Value, json};
use solar_api::conditions::package_revision as condition_type;
use solar_api::names::{PACKAGE_RENDER_REQUEST_ANNOTATION, REQUESTED_CONTENT_ANNOTATION};
use solar_api::{PackageRevision, PackageRevisionResources, PackageRevisionStatus};
use solar_core::naming::object::ObjectName;
use solar_core::package_revision::status::PackageProgress;
use solar_core::package_revision::{
    CachedPackageContent, CachedPackageRevision, ContentMeta, PACKAGE_REVISION, PackageStep,
    RequestedContent, View, adoption, content_size, manifest, next, next_beside_porch, pinned,
    restored_annotation, source, workspace,
};
use solar_core::render_task::JobOutcome;
use solar_core::reporting::condition::{self, Status};
use solar_core::reporting::event::NewEvent;
use solar_core::store::actor::ActorKey;
use solar_core::store::cache::Cache;
use solar_core::store::pending::{PendingWrite, is_overdue, settle};
use solar_core::time::moment::Moment;
use solar_core::time::retry;

use self::content::ensure_content_status;
use self::git::{Download, Fetched};
use self::job::PackageJob;
use super::shared::app::App;
use super::shared::error::ReconcileError;
use super::shared::explain::{Explain, status_change};
use super::shared::failures::log_change;
use super::shared::pending_writes::{
    self, ObjectMemory, catch_up, has_caught_up, keep, observe, write_status,
};
use super::shared::unreadable;
use crate::adapters::kubernetes::{Expect, Regarding, json_patch, merge_difference};
use crate::messages::package_revision::PackageRevisionMessage;
use crate::messages::render_pool::{Admission, PoolMessage};

const CONFLICT_EVENT: &str = "UpgradeConflict";
const NUMBER_EVENT: &str = "NumberNotInManifest";

/// Maximum steps of one reconcile: from the first files to the submission of a job, or from the end of a job to the
/// next request.
const MAX_STEPS: usize = 12;
/// Delay before a source runs again because its files have disappeared. They disappear at once if the PackageRevision is
/// gone and the watch does not show it yet.
const MAKE_AGAIN: Duration = Duration::from_secs(5);

/// The actors of PackageRevisions.
pub struct PackageRevisionKind;

/// Kept between reconciles.
#[derive(Debug, Default)]
pub struct Memory {
    /// The content as a job last read or wrote it.
    content: Option<PendingWrite<CachedPackageContent>>,
    /// The PackageRevision has changed while a job was running, and the watch does not show this yet.
    is_behind: bool,
    /// Beside Porch: the request that the last rendering has answered.
    answered: Option<String>,
    /// When the source created the first files.
    made_at: Option<Moment>,
    download: Download,
    /// The downloads that have failed in a row.
    failed_downloads: u32,
    job: Option<Job>,
    /// The pool was full: submit nothing before this time.
    refused_until: Option<Moment>,
    failed: Option<Failed>,
}

/// A submitted job.
#[derive(Debug)]
struct Job {
    request: String,
    is_admitted: bool,
    /// Weak, because the job refers to the application.
    handle: Weak<PackageJob>,
}

/// How the last job failed.
#[derive(Clone, Debug)]
struct Failed {
    request: String,
    cause: String,
    /// Failures in a row.
    count: u32,
    /// When the request is tried again; `None` if the package has to change first.
    retry_at: Option<Moment>,
}

type Ctx = Context<PackageRevisionKind>;

impl Reconciler for PackageRevisionKind {
    const KIND: &'static str = PACKAGE_REVISION.0;
    type App = App;
    type Message = PackageRevisionMessage;
    type Memory = ObjectMemory<CachedPackageRevision, Memory>;
    /// A download from git, after the uid of its PackageRevision.
    type BackgroundResult = (Box<str>, Result<Fetched, git::Failure>);
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Ctx) -> Result<Action, ReconcileError> {
        let result = take_steps(ctx).await;
        if let Some(cause) = result.as_ref().err().and_then(ReconcileError::cause)
            && let Some(revision) = current(ctx)
        {
            let progress = match observe_content(ctx).filter(|_| !ctx.app.has_porch()) {
                Some(_) => PackageProgress::Blocked(cause),
                None => PackageProgress::Retrying(cause),
            };
            // The first error matters more.
            let _ = report(ctx, &revision, &progress, |_| {}).await;
        }
        // The error is logged, and shown on the debug pages.
        result.map_err(ReconcileError::redacted)
    }

    /// A late answer of the pool must not replace the outcome of a job.
    fn topic(message: &PackageRevisionMessage) -> &'static str {
        if matches!(message, PackageRevisionMessage::Admission(_)) { "admission" } else { "" }
    }

    fn may_forget(app: &App, key: &ActorKey, memory: &mut Self::Memory) -> bool {
        let uid = app.cache.read().package_revisions.get(&key.object).map(|cached| cached.meta.uid.clone());
        if uid.as_ref() != Some(&memory.uid) {
            return memory.core.job.is_none();
        }
        let has_caught_up = has_caught_up(app, &key.object, &mut memory.pending)
            && has_caught_up(app, &key.object, &mut memory.core.content);
        let may_make = memory.core.made_at.is_none_or(|at| app.now() >= at + MAKE_AGAIN);
        has_caught_up
            && may_make
            && !memory.core.is_behind
            && memory.core.job.is_none()
            && memory.core.refused_until.is_none()
            && memory.core.failed.is_none()
            && matches!(memory.core.download, Download::None)
            && memory.core.answered.is_none()
    }
}

impl Explain for PackageRevisionKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let cached = cache.package_revisions.get(name)?;
        let revision = &cached.object;
        let content = cache.package_contents.get(name).map(|cached| &cached.content);
        let step = if app.has_porch() {
            next_beside_porch(revision)
        } else {
            let conflict = workspace::cached_conflict(cache, cached);
            next(&View { revision, content, is_rendering: false, conflict: conflict.as_deref() })
        };
        let stored = revision.status.clone().unwrap_or_default();
        let generation = revision.metadata.generation.unwrap_or_default();
        let wanted = match &step {
            PackageStep::Report(progress) if app.has_porch() => {
                progress.update_beside_porch(&stored, generation, app.clock.wall())
            }
            PackageStep::Report(progress) => progress.update(&stored, generation, app.clock.wall()),
            _ => None,
        };
        Some(package_step(&step, &stored, wanted.as_ref()).into_iter().collect())
    }
}

/// Takes one step after the other, until the PackageRevision has to wait.
async fn take_steps(ctx: &mut Ctx) -> Result<Action, ReconcileError> {
    catch_up::<_, _, _, PackageRevision>(ctx).await?;
    // Clears the memory if it belongs to an earlier PackageRevision of the same name.
    let is_watched = current(ctx).is_some();
    let not_published = handle_messages(ctx);
    if unreadable::report::<_, PackageRevision>(ctx).await? {
        return Ok(Action::await_change());
    }
    if is_watched && ctx.memory().core.is_behind {
        let Some(now) = ctx.app.api.get::<PackageRevision>(&ctx.key.object).await? else {
            // The watch will show the deletion. Until then, another job would run the functions in vain.
            return Ok(Action::await_change());
        };
        keep(ctx, &now);
        ctx.memory().core.is_behind = false;
    }
    for _ in 0..MAX_STEPS {
        let Some(revision) = current(ctx) else {
            withdraw(ctx);
            return Ok(Action::await_change());
        };
        if revision.meta.terminating {
            withdraw(ctx);
        }
        if let Some(job) = ctx.memory().core.job.as_ref().and_then(|job| job.handle.upgrade()) {
            job.cancel_if_stale(&revision.object);
        }
        let content = observe_content(ctx);
        let step = if ctx.app.has_porch() {
            next_beside_porch(&revision.object)
        } else {
            let conflict = workspace::cached_conflict(&ctx.app.cache.read(), &revision);
            next(&View {
                conflict: conflict.as_deref(),
                revision: &revision.object,
                content: content.as_deref().map(|cached| &cached.content),
                is_rendering: ctx.memory().core.job.as_ref().is_some_and(|job| job.is_admitted),
            })
        };
        match step {
            PackageStep::Wait => return Ok(Action::await_change()),
            // The actor of the package assigns the number.
            PackageStep::Publish => {
                if let Some(problem) = not_published {
                    report(ctx, &revision, &problem, |_| {}).await?;
                } else if let Some(cause) = pinned::cause_of_delay(&revision.object) {
                    report(ctx, &revision, &PackageProgress::TooEarly(cause), |_| {}).await?;
                }
                return Ok(Action::await_change());
            }
            PackageStep::Report(progress) => {
                report(ctx, &revision, &progress, |_| {}).await?;
                return Ok(Action::await_change());
            }
            PackageStep::MakeContent => {
                let (now, made_at) = (ctx.app.now(), ctx.memory().core.made_at);
                if let Some(due) = made_at.map(|at| at + MAKE_AGAIN).filter(|due| now < *due) {
                    return Ok(Action::requeue(due.duration_since(now)));
                }
                return first_files::make(ctx, &revision).await;
            }
            PackageStep::Pin(number) => {
                let change = json!({ "metadata": { "annotations": { solar_api::names::REVISION_NUMBER_ANNOTATION: number.to_string() } } });
                keep(
                    ctx,
                    &ctx.app.api.merge::<PackageRevision>(&ctx.key.object, expect(&revision), change).await?,
                );
            }
            PackageStep::Adopt => {
                if let Some(content) = content {
                    adopt(ctx, &revision, &content).await?;
                }
            }
            PackageStep::HandOver => hand_over(ctx).await?,
            PackageStep::RecordSource => {
                let conflicts =
                    content.as_deref().map(|cached| cached.content.conflicts()).unwrap_or_default();
                if !conflicts.is_empty() {
                    warn(ctx, &revision, CONFLICT_EVENT, conflicts.join("; "));
                }
                let made_by = revision.object.spec.source.as_ref().map(source::creation_source);
                report(ctx, &revision, &PackageProgress::Created, |status| {
                    status.creation_source = made_by.map(ToOwned::to_owned);
                })
                .await?;
            }
            PackageStep::Request(requested) => request(ctx, &revision, &requested).await?,
            PackageStep::Render { request }
                if ctx.memory().core.answered.take_if(|it| *it == request).is_some() =>
            {
                record_rendering(ctx, &revision, content.as_deref(), request).await?;
            }
            PackageStep::Render { request } => {
                if let Some(action) = render(ctx, &revision, &request).await? {
                    return Ok(action);
                }
            }
            PackageStep::RecordRendering { request } => {
                record_rendering(ctx, &revision, content.as_deref(), request).await?;
            }
            PackageStep::RecordRevision(number) => {
                let status = revision.object.status.as_ref();
                let is_described = status.is_some_and(|status| {
                    condition::find(&status.conditions, condition_type::RENDERED).is_some()
                });
                // A restored backup lacks the status. The Kptfile has most of it.
                if content.is_some() && !is_described {
                    record_rendering(ctx, &revision, content.as_deref(), String::new()).await?;
                } else {
                    record_revision(ctx, &revision, content.as_deref(), number).await?;
                }
            }
            PackageStep::FindPublished(number) => {
                if !find_published(ctx, &revision.package().name, number).await? {
                    report(ctx, &revision, &PackageProgress::LostContent, |_| {}).await?;
                    return Ok(Action::await_change());
                }
            }
        }
    }
    Err(ReconcileError::Endless(MAX_STEPS))
}

/// Returns the current PackageRevision. If it is a new one of the same name, the memory is cleared first.
fn current(ctx: &Ctx) -> Option<Arc<CachedPackageRevision>> {
    let revision = observe(ctx)?;
    if ctx.memory().uid != revision.meta.uid {
        withdraw(ctx);
        return pending_writes::current(ctx);
    }
    Some(revision)
}

/// Returns the content from the watch, or from a job while the watch is behind.
fn observe_content(ctx: &Ctx) -> Option<Arc<CachedPackageContent>> {
    let cache = ctx.app.cache.read();
    let watched = cache.package_contents.get(&ctx.key.object);
    let mut memory = ctx.memory();
    if is_overdue(watched, memory.core.content.as_ref(), ctx.app.now()) {
        memory.core.content = None;
    }
    let content = settle(watched, &mut memory.core.content);
    content.filter(|_| watched.is_some() || ctx.app.has_porch())
}

/// Returns why the revision could not be published, if there was a message about it.
fn handle_messages(ctx: &mut Ctx) -> Option<PackageProgress> {
    let now = ctx.app.now();
    let has_porch = ctx.app.has_porch();
    let jitter = ctx.rng.f64();
    let found = ctx.found.take();
    let mut memory = ctx.memory();
    if let Some((_, result)) = found.filter(|(uid, _)| *uid == memory.uid) {
        memory.core.failed_downloads = if result.is_ok() { 0 } else { memory.core.failed_downloads + 1 };
        let retry_at = now + retry::JOB.delay(memory.core.failed_downloads, jitter);
        memory.core.download = result
            .map_or_else(|it| Download::Failed(it.progress, it.may_pass.then_some(retry_at)), Download::Done);
    }
    let mut not_published = None;
    while let Some(received) = ctx.next_message() {
        match received.message {
            PackageRevisionMessage::Admission(Admission::Admitted) => {
                memory.core.refused_until = None;
                if let Some(job) = &mut memory.core.job {
                    job.is_admitted = true;
                }
            }
            PackageRevisionMessage::Admission(Admission::Full { retry_after }) => {
                memory.core.job = None;
                memory.core.refused_until = Some(now + retry_after);
            }
            PackageRevisionMessage::Admission(Admission::SlotFree) => {
                memory.core.job = None;
                memory.core.refused_until = None;
            }
            PackageRevisionMessage::JobEnded { uid, outcome, content, answered } if uid == memory.uid => {
                let request = memory.core.job.take().map(|job| job.request).unwrap_or_default();
                memory.core.content = content.or(memory.core.content.take());
                let is_success = matches!(outcome, JobOutcome::Succeeded { .. });
                memory.core.answered = Some(answered).filter(|_| is_success && has_porch);
                memory.core.is_behind = outcome == JobOutcome::Stale || memory.core.answered.is_some();
                let before = memory.core.failed.take().filter(|failed| failed.request == request);
                memory.core.failed =
                    failure(request, outcome, before.map_or(0, |failed| failed.count), now, jitter);
            }
            // Belongs to an earlier PackageRevision of this name.
            PackageRevisionMessage::JobEnded { .. } => {}
            PackageRevisionMessage::NotPublished { cause } => {
                not_published = Some(PackageProgress::Blocked(cause));
            }
            PackageRevisionMessage::Refused { cause } => {
                not_published = Some(PackageProgress::Refused(cause));
            }
        }
    }
    not_published
}

/// Decides when a failed request is tried again. `count` is the number of earlier failures in a row.
fn failure(request: String, outcome: JobOutcome, count: u32, now: Moment, jitter: f64) -> Option<Failed> {
    let JobOutcome::Failed { fault, message: cause } = outcome else { return None };
    let backoff = retry::JOB.delay(count, jitter);
    let retry_at = fault.retry_after().map(|shortest| now + backoff.max(shortest));
    Some(Failed { request, cause, count: count + 1, retry_at })
}

/// Makes the revision the owner of files that a user has created.
async fn adopt(
    ctx: &Ctx,
    revision: &CachedPackageRevision,
    content: &CachedPackageContent,
) -> Result<(), ReconcileError> {
    let patch = json_patch(adoption(&revision.object, &content.content));
    keep_content(ctx, ctx.app.api.patch(&ctx.key.object, &patch).await?);
    Ok(())
}

/// Makes the apply of a manifest the only owner of its files.
async fn hand_over(ctx: &Ctx) -> Result<(), ReconcileError> {
    let (api, name) = (&ctx.app.api, &ctx.key.object);
    let Some(mut content) = api.get::<PackageRevisionResources>(name).await? else { return Ok(()) };
    if let Some(entries) = manifest::handed_over(&content.metadata) {
        let version = &content.metadata.resource_version;
        let patch = json!({ "metadata": { "resourceVersion": version, "managedFields": entries } });
        content = api.patch(name, &Patch::Merge(patch)).await?;
    }
    keep_content(ctx, content);
    Ok(())
}

/// Writes the annotation of published files again if another client has removed it, or restored the files from a backup.
/// Returns whether the published files exist.
async fn find_published(ctx: &Ctx, package: &str, number: i64) -> Result<bool, ReconcileError> {
    let (api, name) = (&ctx.app.api, &ctx.key.object);
    let Some(mut content) = api.get::<PackageRevisionResources>(name).await? else { return Ok(false) };
    // Otherwise, only the watch is behind.
    if ContentMeta::of(&content.metadata).published_as().is_none() {
        let Some(patch) = restored_annotation(&content, package, number) else { return Ok(false) };
        content = api.patch(name, &Patch::Merge(patch)).await?;
    }
    let cached = CachedPackageContent::from(&content);
    keep_content(ctx, content);
    ensure_content_status(&ctx.app, name, &cached, None).await?;
    Ok(true)
}

/// Remembers the content as the API server returned it, because the watch may be behind.
fn keep_content(ctx: &Ctx, content: PackageRevisionResources) {
    let object = Arc::new(CachedPackageContent::from(&content));
    ctx.app.payloads.keep(content);
    ctx.memory().core.content = Some(PendingWrite::Present { object, since: ctx.app.now() });
}

/// Has the content rendered. Returns `None` if the next step can follow immediately.
async fn render(
    ctx: &Ctx,
    revision: &Arc<CachedPackageRevision>,
    request: &str,
) -> Result<Option<Action>, ReconcileError> {
    let now = ctx.app.now();
    let running = ctx.memory().core.job.as_ref().map(|job| (job.request.clone(), job.is_admitted));
    if let Some((request, is_admitted)) = running {
        if is_admitted {
            report(ctx, revision, &PackageProgress::Rendering { request }, |_| {}).await?;
        }
        return Ok(Some(Action::await_change()));
    }
    let failed = ctx.memory().core.failed.clone().filter(|failed| failed.request == request);
    match failed {
        Some(Failed { cause, retry_at: None, .. }) => {
            if let Some(content) = observe_content(ctx).filter(|_| !ctx.app.has_porch()) {
                ensure_content_status(&ctx.app, &ctx.key.object, &content, Some(&cause)).await?;
            }
            let progress = PackageProgress::RenderFailed { request: request.to_owned(), cause };
            report(ctx, revision, &progress, |_| {}).await?;
            ctx.memory().core.failed = None;
            return Ok(None);
        }
        Some(Failed { cause, retry_at: Some(retry_at), .. }) if now < retry_at => {
            report(ctx, revision, &PackageProgress::Retrying(cause), |_| {}).await?;
            return Ok(Some(Action::requeue(retry_at.duration_since(now))));
        }
        _ => {}
    }
    let refused_until = ctx.memory().core.refused_until.filter(|until| now < *until);
    if let Some(until) = refused_until {
        report(ctx, revision, &PackageProgress::Created, |_| {}).await?;
        return Ok(Some(Action::requeue(until.duration_since(now))));
    }
    let job = Arc::new(PackageJob::new(ctx.app.clone(), revision.clone(), request));
    let handle = Arc::downgrade(&job);
    let is_sent = ctx.app.tell_pool(PoolMessage::Submit(job));
    let mut memory = ctx.memory();
    if is_sent {
        memory.core.refused_until = None;
        memory.core.job = Some(Job { request: request.to_owned(), is_admitted: false, handle });
        return Ok(Some(Action::await_change()));
    }
    Ok(Some(Action::requeue(retry::POOL_MAILBOX_FULL)))
}

fn withdraw(ctx: &Ctx) {
    let mut memory = ctx.memory();
    if (memory.core.job.is_some() || memory.core.refused_until.is_some())
        && ctx.app.tell_pool(PoolMessage::Withdraw(ctx.key.clone()))
    {
        memory.core.job = None;
        memory.core.refused_until = None;
    }
}

/// Requests that the content is rendered.
async fn request(
    ctx: &Ctx,
    revision: &CachedPackageRevision,
    requested: &RequestedContent,
) -> Result<(), ReconcileError> {
    let content = serde_json::to_string(requested).unwrap_or_default();
    let annotations = json!({
        PACKAGE_RENDER_REQUEST_ANNOTATION: requested.request,
        REQUESTED_CONTENT_ANNOTATION: content,
    });
    let change = json!({ "metadata": { "annotations": annotations } });
    let written = ctx.app.api.merge::<PackageRevision>(&ctx.key.object, expect(revision), change).await?;
    keep(ctx, &written);
    Ok(())
}

/// Writes the status of a finished rendering, including the results from the Kptfile.
async fn record_rendering(
    ctx: &Ctx,
    revision: &Arc<CachedPackageRevision>,
    content: Option<&CachedPackageContent>,
    request: String,
) -> Result<(), ReconcileError> {
    let app = &ctx.app;
    let Some(content) = content else { return Ok(()) };
    let name = &ctx.key.object;
    if !app.has_porch() {
        ensure_content_status(app, name, content, None).await?;
    }
    let read = app.payloads.get::<PackageRevisionResources>(&app.api, name, &content.meta.revision()).await?;
    let parse = move || {
        let files = &read.spec.resources;
        let results = read.status.as_ref().and_then(|status| status.render_status.as_ref());
        (KptfileFields::read(files).unwrap_or_default(), content_size(files), outcome::warning(results))
    };
    let (fields, size, warning) = app.cpu.run(parse).await.unwrap_or_default();
    let mut spec = revision.object.spec.clone();
    spec.readiness_gates.clone_from(&fields.readiness_gates);
    spec.package_metadata = Some(fields.metadata).filter(|metadata| *metadata != Default::default());
    let value = |spec| serde_json::to_value(spec).unwrap_or(Value::Null);
    let mut revision = revision.clone();
    if let Some(change) = merge_difference(&value(&revision.object.spec), &value(&spec)) {
        let change = json!({ "spec": change });
        let written = app.api.merge::<PackageRevision>(name, expect(&revision), change).await?;
        revision = keep(ctx, &written);
    }
    report(ctx, &revision, &PackageProgress::Rendered { request, warning }, |status| {
        // The definition of Porch does not have this field.
        if !app.has_porch() {
            status.readiness_gates = fields.readiness_gates;
        }
        status.package_conditions = fields.conditions;
        status.upstream_lock = fields.upstream_lock;
        status.resources_size_bytes = i64::try_from(size).ok();
    })
    .await
}

async fn record_revision(
    ctx: &Ctx,
    revision: &CachedPackageRevision,
    content: Option<&CachedPackageContent>,
    number: i64,
) -> Result<(), ReconcileError> {
    if let Some(content) = content {
        ensure_content_status(&ctx.app, &ctx.key.object, content, None).await?;
    }
    let now = ctx.app.clock.wall();
    report(ctx, revision, &PackageProgress::Settled, |status| {
        status.revision = Some(number);
        status.published_at.get_or_insert(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(now));
        status.published_by = revision.lifecycle_manager.as_deref().map(Into::into);
    })
    .await?;
    let note = format!("published as revision {number}");
    let event = NewEvent { warning: false, reason: "Published", note };
    ctx.app.events.emit(Regarding::new(PACKAGE_REVISION.0, &revision.meta), event);
    if let Some(note) = pinned::missing_in_manifest(&revision.object, number) {
        warn(ctx, revision, NUMBER_EVENT, note);
    }
    Ok(())
}

fn warn(ctx: &Ctx, revision: &CachedPackageRevision, reason: &'static str, note: String) {
    let event = NewEvent { warning: true, reason, note };
    ctx.app.events.emit(Regarding::new(PACKAGE_REVISION.0, &revision.meta), event);
}

fn expect(revision: &CachedPackageRevision) -> Expect<'_> {
    Expect::unchanged(&revision.meta)
}

/// Writes the status if it has changed. The first failure of a kind also gets a log line and an event.
async fn report(
    ctx: &Ctx,
    revision: &CachedPackageRevision,
    progress: &PackageProgress,
    change: impl FnOnce(&mut PackageRevisionStatus),
) -> Result<(), ReconcileError> {
    let stored = revision.object.status.clone().unwrap_or_default();
    let (generation, now) = (revision.meta.generation, ctx.app.clock.wall());
    let updated = if ctx.app.has_porch() {
        progress.update_beside_porch(&stored, generation, now)
    } else {
        progress.update(&stored, generation, now)
    };
    let mut status = updated.unwrap_or_else(|| stored.clone());
    change(&mut status);
    let written = write_status::<_, PackageRevision, _>(ctx, &revision.meta, &stored, &status).await?;
    let Some(written) = written else { return Ok(()) };
    keep(ctx, &written);
    // Beside Porch, `Ready` belongs to Porch.
    let type_ = if ctx.app.has_porch() { condition_type::RENDERED } else { condition_type::READY };
    let (before, now) = (problem(&stored, type_), problem(&status, type_));
    let message = now.map_or("", |(_, message)| message);
    let (before, now) = (before.map(|(reason, _)| reason), now.map(|(reason, _)| reason));
    // The message may quote files of the package, which do not belong into logs.
    log_change(PACKAGE_REVISION.0, &ctx.key.object, before, now, "see its conditions");
    if before != now
        && let Some(reason) = condition_type::PROBLEMS.into_iter().find(|reason| now == Some(reason))
    {
        warn(ctx, revision, reason, message.to_owned());
    }
    Ok(())
}

/// Returns reason and message of a condition if there is a problem, not just work in progress.
fn problem<'s>(status: &'s PackageRevisionStatus, type_: &str) -> Option<(&'s str, &'s str)> {
    let found = condition::find(&status.conditions, type_)?;
    let is_wrong = found.status != Status::True.as_str() && found.reason != condition_type::PENDING;
    is_wrong.then_some((&found.reason, &found.message))
}

/// Describes a step of a PackageRevision. `wanted` is the status that it writes, if it changes.
fn package_step(
    step: &PackageStep,
    stored: &PackageRevisionStatus,
    wanted: Option<&PackageRevisionStatus>,
) -> Option<String> {
    Some(match step {
        PackageStep::Wait => return None,
        PackageStep::Report(_) => {
            // The messages may quote files of the package.
            let [stored, wanted] = [stored, wanted?].map(|it| condition::without_messages(&it.conditions));
            status_change(&stored, &wanted)
        }
        PackageStep::MakeContent => "Create the first files from spec.source.".to_owned(),
        PackageStep::Adopt => "Become the owner of the files.".to_owned(),
        PackageStep::HandOver => "Leave the files of the manifest to its apply.".to_owned(),
        PackageStep::RecordSource => "Write status.creationSource.".to_owned(),
        PackageStep::Request(_) => "Request a rendering, because the files have changed.".to_owned(),
        PackageStep::Render { .. } => "Submit a job to the render pool.".to_owned(),
        PackageStep::RecordRendering { .. } => "Write the result of the rendering to the status.".to_owned(),
        PackageStep::Publish => "Get a revision number from the actor of the package.".to_owned(),
        PackageStep::RecordRevision(number) => format!("Write revision {number} to the status."),
        PackageStep::Pin(number) => format!("Note that the revision gets the number {number}."),
        PackageStep::FindPublished(number) => {
            format!("Check whether the files are those of revision {number}.")
        }
    })
}
