//! The actor of a package: numbers the published revisions, and labels the latest one.
//!
//! A single actor handles all revisions of a package, so that no two of them get the same number, and only one has the
//! label.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use kube::api::Patch;
use object_actors::{Action, Context, Reconciler};
use serde_json::json;
use solar_api::names::{HIGHEST_REVISION_ANNOTATION, LATEST_REVISION_LABEL};
use solar_api::{PackageRevision, PackageRevisionResources};
use solar_core::actor::ActorKey;
use solar_core::cache::Cache;
use solar_core::moment::Moment;
use solar_core::object::ObjectName;
use solar_core::package_revision::revisions::{LabelStep, Numbers, Sibling, highest, label_step};
use solar_core::package_revision::workspace::cached_conflict;
use solar_core::package_revision::{
    CachedPackageRevision, ContentMeta, PACKAGE, PACKAGE_REVISION, RenderedContent, content_patch, pinned,
};
use solar_core::pending::{PendingWrite, WATCH_LAG, is_overdue, settle};
use solar_core::table::IndexKey;

use super::app::App;
use super::error::{ReconcileError, or_keep};
use super::explain::Explain;
use crate::adapters::kubernetes::Expect;
use crate::messages::package_revision::PackageRevisionMessage;

/// The actors of packages.
pub struct PackageKind;

/// Kept between reconciles.
#[derive(Debug, Default)]
pub struct Memory {
    numbers: Numbers,
    /// The revision whose label was changed last, until the watch shows it.
    labelled: Option<PendingWrite<CachedPackageRevision>>,
    /// The drafts that their manifest has published, by name and uid, each with the time from which it may get its number.
    due: BTreeMap<(ObjectName, Box<str>), Moment>,
}

impl Memory {
    /// Returns the waiting drafts whose files may still follow, each with the rest of that time.
    fn delayed(
        &mut self,
        revisions: &[Arc<CachedPackageRevision>],
        siblings: &[Sibling],
        now: Moment,
    ) -> BTreeMap<ObjectName, Duration> {
        let mut earlier = std::mem::take(&mut self.due);
        for (revision, sibling) in revisions.iter().zip(siblings) {
            if sibling.is_waiting && pinned::is_published_by_manifest(&revision.object) {
                let key = (revision.meta.name.clone(), revision.meta.uid.clone());
                let due = earlier.remove(&key).unwrap_or(now + pinned::FILES_MAY_FOLLOW.unsigned_abs());
                self.due.insert(key, due);
            }
        }
        for ((name, _), _) in earlier.iter().filter(|(_, due)| now < **due) {
            self.numbers.take_back(&name.name);
        }
        let delayed = self.due.iter().filter(|(_, due)| now < **due);
        delayed.map(|((name, _), due)| (name.clone(), due.duration_since(now))).collect()
    }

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
            && memory.due.is_empty()
            && memory.numbers.forget_visible(&siblings(&app.cache.read(), &key.object).1)
    }
}

impl Explain for PackageKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let (revisions, siblings) = siblings(cache, name);
        if revisions.is_empty() || app.has_porch() {
            return None;
        }
        let publish = waiting(&revisions, &siblings).map(|name| format!("Publish PackageRevision {name}."));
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
    let delayed = ctx.memory().delayed(&revisions, &siblings, app.now());
    let quiet_until = app.quiet_until();
    let mut requeue = None;
    // A revision that cannot be published does not hold up the others.
    let mut failed = Ok(());
    let give = |name: &ObjectName| ctx.memory().numbers.give(&siblings, &name.name, app.now() >= quiet_until);
    // A delayed draft keeps its place in the order, or its older files would become the latest revision.
    let first_delayed = delayed.keys().filter_map(give).min();
    for name in waiting(&revisions, &siblings) {
        match give(name) {
            Some(number) if delayed.contains_key(name) || first_delayed.is_some_and(|it| number > it) => {}
            Some(number) => {
                let published = publish(app, name, &ctx.key.object.name, number).await;
                if let Some(cause) = published.as_ref().err().and_then(ReconcileError::cause) {
                    let revision = ActorKey::new(PACKAGE_REVISION, name.clone());
                    // If the message is lost, the next attempt sends another one.
                    let _ = ctx.send(&revision, PackageRevisionMessage::NotPublished { cause });
                }
                or_keep(published, &mut failed)?;
            }
            None => {
                requeue = Some(quiet_until.duration_since(app.now()))
                    .filter(|it| !it.is_zero())
                    .or(Some(WATCH_LAG));
            }
        }
    }
    if !delayed.is_empty() {
        // The backoff of an error can be much longer. The next attempt meets that error again.
        failed = Ok(());
    }
    let requeue = requeue.into_iter().chain(delayed.into_values()).min();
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
        let expect = Expect { uid: &revision.meta.uid, resource_version: None };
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

/// Returns the names of the revisions that wait for their number.
fn waiting<'a>(
    revisions: &'a [Arc<CachedPackageRevision>],
    siblings: &'a [Sibling],
) -> impl Iterator<Item = &'a ObjectName> {
    let both = revisions.iter().zip(siblings);
    both.filter(|(_, sibling)| sibling.is_waiting).map(|(revision, _)| &revision.meta.name)
}

/// Writes the number into the content, which is immutable from then on.
async fn publish(app: &App, name: &ObjectName, package: &str, number: i64) -> Result<(), ReconcileError> {
    let revision = app.api.get::<PackageRevision>(name).await?;
    let content = app.api.get::<PackageRevisionResources>(name).await?;
    let (Some(revision), Some(content)) = (revision, content) else { return Ok(()) };
    let meta = ContentMeta::of(&content.metadata);
    if !Sibling::new(&revision, Some(&meta)).is_waiting {
        return Ok(());
    }
    let own = meta.own().cloned().unwrap_or_default();
    let files = &content.spec.resources;
    let rendered = RenderedContent { revision: Some(number), package: package.to_owned(), ..own };
    let patch = content_patch(&meta, files, files, rendered);
    let written = app.api.patch::<PackageRevisionResources>(name, &Patch::Merge(patch)).await?;
    app.payloads.keep(written);
    Ok(())
}
