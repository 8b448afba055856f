//! The actor of a package: numbers the published revisions, and labels the latest one.
//!
//! A single actor handles all revisions of a package, so that no two of them get the same number, and only one has the
//! label.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use kube::api::Patch;
use object_actors::{Action, Context, Reconciler};
use serde_json::json;
use solar_api::names::{HIGHEST_REVISION_ANNOTATION, LATEST_REVISION_LABEL};
use solar_api::{PackageRevision, PackageRevisionResources};
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::package_revision::queue::Queue;
use solar_core::package_revision::revisions::{LabelStep, Numbers, Sibling, highest, label_step};
use solar_core::package_revision::workspace::cached_conflict;
use solar_core::package_revision::{
    CachedPackageRevision, ContentMeta, PACKAGE, PACKAGE_REVISION, RenderedContent, content_patch, helm,
    manifest, pinned,
};
use solar_core::reporting::event::NewEvent;
use solar_core::store::actor::ActorKey;
use solar_core::store::cache::Cache;
use solar_core::store::pending::{PendingWrite, WATCH_LAG, is_overdue, settle};
use solar_core::store::table::IndexKey;

use super::shared::app::App;
use super::shared::error::{ReconcileError, or_keep};
use super::shared::explain::Explain;
use crate::adapters::kubernetes::{Expect, Regarding};
use crate::messages::package_revision::PackageRevisionMessage;

/// When a refused revision is tried again, in case its actor could not report the cause.
const AFTER_REFUSAL: Duration = Duration::from_mins(1);

/// The actors of packages.
pub struct PackageKind;

/// Kept between reconciles.
#[derive(Debug, Default)]
pub struct Memory {
    numbers: Numbers,
    /// The revision whose label was changed last, until the watch shows it.
    labelled: Option<PendingWrite<CachedPackageRevision>>,
    /// The revisions that wait for their number, by name, uid and confirmation.
    queue: Queue<(ObjectName, Box<str>, Option<Box<str>>)>,
}

impl Memory {
    /// Returns whether the watch does not show the last change of a label yet.
    fn awaits_label(&mut self, app: &App) -> bool {
        let Some(PendingWrite::Present { object, .. }) = &self.labelled else { return false };
        let cache = app.cache.read();
        let watched = cache.package_revisions.get(&object.meta.name);
        if watched.is_none() || is_overdue(watched, self.labelled.as_ref(), app.now()) {
            self.labelled = None;
        }
        settle(watched, &mut self.labelled);
        self.labelled.is_some()
    }
}

impl Reconciler for PackageKind {
    const KIND: &'static str = PACKAGE.0;
    type App = App;
    type Message = Infallible;
    type Memory = Memory;
    type BackgroundResult = ();
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        if ctx.app.has_porch() {
            return Ok(Action::await_change());
        }
        // The error is logged, and shown on the debug pages.
        number_and_label(ctx).await.map_err(ReconcileError::redacted)
    }

    fn may_forget(app: &App, key: &ActorKey, memory: &mut Memory) -> bool {
        !memory.awaits_label(app)
            && memory.queue.is_empty()
            && memory.numbers.forget_visible(&siblings(&app.cache.read(), &key.object).1)
    }
}

impl Explain for PackageKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let (revisions, siblings) = siblings(cache, name);
        if revisions.is_empty() || app.has_porch() {
            return None;
        }
        let publish =
            waiting(&revisions, &siblings).map(|it| format!("Publish PackageRevision {}.", it.meta.name));
        let label = label_step(&siblings).map(|step| match step {
            LabelStep::Remove(name) => format!("Remove the label of the latest revision from {name}."),
            LabelStep::Add(name) => format!("Add the label of the latest revision to {name}."),
            LabelStep::Annotate(name) => {
                format!("Write the highest revision number to the annotation of {name}.")
            }
        });
        Some(publish.chain(label).collect())
    }
}

/// Publishes the revisions that wait for their number, and takes the next step of the label.
async fn number_and_label(ctx: &Context<PackageKind>) -> Result<Action, ReconcileError> {
    let app = &ctx.app;
    // Before the cache is read, because the watch may show the label at any time.
    let awaits_label = ctx.memory().awaits_label(app);
    let (revisions, siblings) = siblings(&app.cache.read(), &ctx.key.object);
    ctx.memory().numbers.reserve(&siblings);
    let line = waiting(&revisions, &siblings).map(|it| {
        // The commit with a confirmation may edit the files, too, so it begins the delay again.
        let key = (it.meta.name.clone(), it.meta.uid.clone(), helm::confirmation(&it.object));
        (key, pinned::is_published_by_manifest(&it.object))
    });
    let turn = ctx.memory().queue.advance(line, app.now());
    let mut requeue = turn.rest_after;
    // A revision that cannot be published does not hold up the others.
    let mut failed = Ok(());
    for (name, ..) in &turn.due {
        let published = publish(ctx, name, &siblings).await;
        if let Some(cause) = published.as_ref().err().and_then(ReconcileError::cause) {
            tell(ctx, name, PackageRevisionMessage::NotPublished { cause });
        }
        or_keep(published.map(|again| requeue = requeue.into_iter().chain(again).min()), &mut failed)?;
    }
    // The backoff of an error can be much longer than the delay of a draft.
    if turn.rest_after.is_some()
        && let Err(error) = std::mem::replace(&mut failed, Ok(()))
    {
        tracing::warn!(error = %error.redacted(), "a revision is not published, and will be tried again");
    }
    if awaits_label {
        // After the API server was restored from a backup, the watch may never show the label.
        return failed.map(|()| Action::requeue(requeue.unwrap_or(WATCH_LAG).min(WATCH_LAG)));
    }
    let (name, value) = match label_step(&siblings) {
        Some(LabelStep::Remove(name) | LabelStep::Annotate(name)) => (name, None),
        Some(LabelStep::Add(name)) => (name, Some("true")),
        None => return failed.map(|()| requeue.into()),
    };
    if let Some(revision) = revisions.iter().find(|revision| *revision.meta.name.name == *name) {
        let highest = format!("{}/v{}", ctx.key.object.name, highest(&siblings));
        let change = json!({ "metadata": {
            "labels": { LATEST_REVISION_LABEL: value },
            "annotations": { HIGHEST_REVISION_ANNOTATION: highest },
        } });
        let expect = Expect::same(&revision.meta.uid);
        let written = app.api.merge::<PackageRevision>(&revision.meta.name, expect, change).await?;
        let object = Arc::new(CachedPackageRevision::from(&written));
        ctx.memory().labelled = Some(PendingWrite::Present { object, since: app.now() });
    }
    // The watch shows the label and triggers the next step.
    failed.map(|()| requeue.into())
}

/// Returns all revisions of a package, and what matters about each of them.
fn siblings(cache: &Cache, package: &ObjectName) -> (Vec<Arc<CachedPackageRevision>>, Vec<Sibling>) {
    let revisions = cache.package_revisions.by(&IndexKey::Package(package.clone()));
    let both = revisions.map(|revision| {
        let content = cache.package_contents.get(&revision.meta.name).map(|cached| &cached.content);
        let mut sibling = Sibling::new(&revision.object, content);
        sibling.is_waiting = sibling.is_waiting && cached_conflict(cache, revision).is_none();
        (revision.clone(), sibling)
    });
    both.unzip()
}

/// Returns the revisions that wait for their number.
fn waiting<'a>(
    revisions: &'a [Arc<CachedPackageRevision>],
    siblings: &'a [Sibling],
) -> impl Iterator<Item = &'a Arc<CachedPackageRevision>> {
    let both = revisions.iter().zip(siblings);
    both.filter(|(_, sibling)| sibling.is_waiting).map(|(revision, _)| revision)
}

/// Sends a message to the actor of a revision. If it is lost, the next attempt sends another one.
fn tell(ctx: &Context<PackageKind>, name: &ObjectName, message: PackageRevisionMessage) {
    let _ = ctx.send(&ActorKey::new(PACKAGE_REVISION, name.clone()), message);
}

/// Writes a number into the content, which is immutable from then on. Returns when to try again, if that is not possible yet.
async fn publish(
    ctx: &Context<PackageKind>,
    name: &ObjectName,
    siblings: &[Sibling],
) -> Result<Option<Duration>, ReconcileError> {
    let (app, package) = (&ctx.app, &*ctx.key.object.name);
    let revision = app.api.get::<PackageRevision>(name).await?;
    let content = app.api.get::<PackageRevisionResources>(name).await?;
    let (Some(revision), Some(content)) = (revision, content) else { return Ok(None) };
    let meta = ContentMeta::of(&content.metadata);
    let live = Sibling::new(&revision, Some(&meta));
    if let Some(number) = live.revision {
        ctx.memory().numbers.note(&name.name, number);
    }
    if !live.is_waiting {
        return Ok(None);
    }
    if let Some(cause) = manifest::objection(&revision, &content) {
        tell(ctx, name, PackageRevisionMessage::Refused { cause });
        return Ok(Some(AFTER_REFUSAL));
    }
    let until_settled = app.quiet_until().duration_since(app.now());
    let Some(number) = ctx.memory().numbers.give(siblings, &name.name, until_settled.is_zero()) else {
        return Ok(Some(if until_settled.is_zero() { WATCH_LAG } else { until_settled }));
    };
    let own = meta.own().cloned().unwrap_or_default();
    let files = &content.spec.resources;
    let rendered = RenderedContent { revision: Some(number), package: package.to_owned(), ..own };
    let patch = content_patch(&meta, files, files, rendered);
    let written = app.api.patch::<PackageRevisionResources>(name, &Patch::Merge(patch)).await?;
    app.payloads.keep(written);
    if let Some(note) = manifest::warning(&revision, &content) {
        let event = NewEvent { warning: true, reason: "FilesNotInManifest", note: note.to_owned() };
        app.events.emit(Regarding::new(PACKAGE_REVISION.0, &Meta::of(&revision.metadata)), event);
    }
    Ok(None)
}
