//! The actor of a restore in one namespace: tells the Targets about it, and later removes its label from the objects.

use std::convert::Infallible;
use std::time::Duration;

use object_actors::{Action, Context, ReconcileReason, Reconciler};
use solar_api as api;
use solar_core::naming::object::{ObjectName, RESTORE_LABEL};
use solar_core::reporting::condition;
use solar_core::reporting::event::NewEvent;
use solar_core::store::actor::ActorKey;
use solar_core::store::cache::Cache;
use solar_core::targets::restore_labels::{
    RESTORE, RestoreProgress, RestoreStep, awaited, interval, labelled, without_label,
};
use solar_core::targets::{RestoredKind, RestoredObject, TARGET};
use solar_core::time::moment::Moment;

use super::shared::app::App;
use super::shared::error::{ReconcileError, or_keep};
use super::shared::explain::Explain;
use crate::adapters::kubernetes::{ApiError, Expect, Problem, Regarding};

/// The most labels that one reconcile removes.
const BATCH: usize = 50;
/// The longest pause between two batches.
const PAUSE: Duration = Duration::from_secs(1);

/// The actors of restores.
pub struct RestoreKind;

/// Kept for as long as an object has the label.
#[derive(Debug)]
pub struct Memory {
    /// When the actor first saw the label.
    since: Moment,
    phase: Phase,
}

#[derive(Debug)]
enum Phase {
    /// The actor examines the Targets again at this moment.
    Waits(Moment),
    /// It removes the label from these objects. Each gets one attempt until the next look, so that a tool which keeps applying
    /// the label causes few writes.
    Removes(Vec<RestoredObject>),
}

impl Reconciler for RestoreKind {
    const KIND: &'static str = RESTORE.0;
    type App = App;
    type Message = Infallible;
    type Memory = Option<Memory>;
    type BackgroundResult = ();
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        let (app, restore) = (&ctx.app, &ctx.key.object);
        let memory = ctx.memory().take();
        if labelled(&app.cache.read(), restore).is_none() {
            return Ok(Action::await_change());
        }
        let mut memory = advance(app, restore, memory);
        let (batch, wait) = match &mut memory.phase {
            Phase::Waits(until) => (Vec::new(), until.duration_since(app.now())),
            Phase::Removes(objects) => (objects.split_off(objects.len().saturating_sub(BATCH)), PAUSE),
        };
        *ctx.memory() = Some(memory);
        let mut failed = Ok(());
        for object in &batch {
            let removed = remove_label(app, restore, object).await.map_err(ReconcileError::from);
            if let Some(cause) = removed.as_ref().err().and_then(ReconcileError::cause) {
                warn(
                    app,
                    object,
                    &format!(
                        "The restore cannot end while this object has the label {RESTORE_LABEL}: {cause}"
                    ),
                );
            }
            or_keep(removed, &mut failed)?;
        }
        failed.map(|()| Action::requeue(wait))
    }

    fn may_forget(_: &App, _: &ActorKey, memory: &mut Option<Memory>) -> bool {
        memory.is_none()
    }
}

impl Explain for RestoreKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let (kind, first) = labelled(cache, name)?.first()?;
        let remove = format!("the label {RESTORE_LABEL} from each object, such as {} {first}", kind.name());
        let progress =
            RestoreProgress::of(cache, name, Duration::ZERO, &app.options.target, app.clock.wall());
        Some(vec![match progress.step() {
            RestoreStep::Wait(left) => {
                format!("Wait up to {} min, then remove {remove}.", left.as_secs().div_ceil(60))
            }
            RestoreStep::AwaitTarget(target) => format!("{}.", awaited(&target)),
            RestoreStep::RemoveLabels => format!("Remove {remove}."),
        }])
    }
}

/// Moves on to the next phase if that is due.
fn advance(app: &App, restore: &ObjectName, memory: Option<Memory>) -> Memory {
    let (now, interval) = (app.now(), interval(&app.options.target));
    let Some(Memory { since, phase }) = memory else {
        look(app, restore, Duration::ZERO);
        return Memory { since: now, phase: Phase::Waits(now + interval) };
    };
    let phase = match phase {
        Phase::Waits(until) if now >= until => {
            // Before the look, so that the Targets know about each object on the list.
            let objects: Vec<_> =
                labelled(&app.cache.read(), restore).into_iter().flatten().cloned().collect();
            match look(app, restore, now.duration_since(since)) {
                RestoreStep::Wait(left) => Phase::Waits(now + left.min(interval)),
                RestoreStep::AwaitTarget(target) => {
                    if let Some(first) = objects.first() {
                        warn(app, first, &awaited(&target));
                    }
                    Phase::Waits(now + interval)
                }
                RestoreStep::RemoveLabels => Phase::Removes(objects),
            }
        }
        Phase::Removes(objects) if objects.is_empty() => Phase::Waits(now + interval),
        unchanged => unchanged,
    };
    Memory { since, phase }
}

/// Wakes the Targets that do not know the restore, and returns the next step.
fn look(app: &App, restore: &ObjectName, known_for: Duration) -> RestoreStep {
    let options = &app.options.target;
    let progress = RestoreProgress::of(&app.cache.read(), restore, known_for, options, app.clock.wall());
    for target in &progress.unaware {
        let key = ActorKey::new(TARGET, target.clone());
        app.actors.wake_for(&key, ReconcileReason::RelatedChange, Some(RESTORE.0.into()));
    }
    progress.step()
}

fn warn(app: &App, (kind, name): &RestoredObject, note: &str) {
    let regarding = kind.meta(&app.cache.read(), name).map(|meta| Regarding::new(kind.name(), meta));
    if let Some(regarding) = regarding {
        let note = condition::fit_text(note, condition::MAX_NOTE);
        app.events.emit(regarding, NewEvent { warning: true, reason: "RestoreNotOver", note });
    }
}

async fn remove_label(app: &App, restore: &ObjectName, object: &RestoredObject) -> Result<(), ApiError> {
    let Some((meta, change)) = without_label(&app.cache.read(), restore, object) else { return Ok(()) };
    let (kind, name) = object;
    let expect = Expect { uid: &meta.uid, resource_version: Some(&meta.resource_version) };
    let written = match kind {
        RestoredKind::Target => app.api.merge::<api::Target>(name, expect, change).await.map(drop),
        RestoredKind::Release => app.api.merge::<api::Release>(name, expect, change).await.map(drop),
        RestoredKind::ReleaseBinding => {
            app.api.merge::<api::ReleaseBinding>(name, expect, change).await.map(drop)
        }
        RestoredKind::Profile => app.api.merge::<api::Profile>(name, expect, change).await.map(drop),
        RestoredKind::ReferenceGrant => {
            app.api.merge::<api::ReferenceGrant>(name, expect, change).await.map(drop)
        }
    };
    match written {
        Err(ApiError { problem: Problem::NotFound, .. }) => Ok(()),
        other => other,
    }
}
