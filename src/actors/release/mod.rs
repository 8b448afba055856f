//! The actor of a Release. It carries out what [`release::plan`] decides.

mod revisions;
mod steps;

use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use object_actors::{Action, Context, ReconcileReason, Reconciler};
use serde_json::json;
use solar_api::names::{RELEASE_FINALIZER, ROLLOUT_ANNOTATION};
use solar_api::{Release, RolloutCheck, RolloutPhase};
use solar_core::naming::object::ObjectName;
use solar_core::release::{
    self, Answers, CachedRelease, Memory, Next, Plan, RELEASE, Situation, TargetActors,
};
use solar_core::rollout::{Decision, Handout};
use solar_core::store::actor::ActorKey;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_core::targets::TARGET;

use super::shared::app::App;
use super::shared::audit;
use super::shared::error::{ReconcileError, or_keep};
use super::shared::explain::{Explain, status_change};
use super::shared::finalizers::remove_own;
use super::shared::pending_writes::{
    ObjectMemory, catch_up, forget_after_relisting, has_caught_up, keep, observe, write_status,
};
use super::shared::unreadable;
use crate::adapters::kubernetes::{Expect, Regarding};
use crate::messages::release::ReleaseMessage;
use crate::messages::target::TakeRevision;

/// The actors of Releases.
pub struct ReleaseKind;

impl Reconciler for ReleaseKind {
    const KIND: &'static str = RELEASE.0;
    type App = App;
    type Message = ReleaseMessage;
    type Memory = ObjectMemory<CachedRelease, Memory>;
    type BackgroundResult = ();
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        if forget_after_relisting(ctx) {
            ask_targets_again(ctx);
        }
        while let Some(received) = ctx.next_message() {
            let ReleaseMessage::Delivery(delivery) = received.message;
            ctx.memory().core.roster.insert(received.from.object.clone(), delivery);
        }
        catch_up::<_, _, _, Release>(ctx).await?;
        if unreadable::report::<_, Release>(ctx).await? {
            return Ok(Action::await_change());
        }
        let Some(mut stored) = observe(ctx) else {
            hand_out(ctx, None);
            let (app, answers) = (&ctx.app, Answers::default());
            let (checks, due_in) =
                release::leftovers(&app.cache.read(), &ctx.key.object, &situation(app, &answers));
            for check in checks {
                steps::delete::<RolloutCheck>(app, &check).await?;
            }
            return Ok(due_in.into());
        };
        let app = ctx.app.clone();
        if stored.meta.terminating {
            // Earlier versions added this finalizer. It protects nothing: bindings and Profiles use `release-ref`.
            if let Some(updated) = remove_own::<Release>(&app, &stored.meta, RELEASE_FINALIZER).await? {
                stored = keep(ctx, &updated);
            }
        }
        // The status is written even if another write fails. The error causes a retry.
        let mut failed = Ok(());
        let mut plan = prepare(ctx, &stored, &mut failed).await?;
        pace(ctx, &stored, &mut plan);
        record(ctx, stored.clone(), &plan).await?;
        hand_out(ctx, plan.decision.as_ref());
        for step in plan.cleanup {
            steps::carry_out(&app, &stored, step).await?;
        }
        failed.map(|()| plan.wake_after.into())
    }

    fn absorb(memory: &mut Self::Memory, from: &ActorKey, message: ReleaseMessage) -> Option<ReleaseMessage> {
        let ReleaseMessage::Delivery(delivery) = message;
        memory.core.absorb(&from.object, delivery).map(ReleaseMessage::Delivery)
    }

    fn debounce(app: &App, key: &ActorKey) -> Duration {
        let are_taken = app.count_turns.lock().unwrap_or_else(PoisonError::into_inner).are_taken(app.now());
        let usual = release::debounce(&app.cache.read(), &key.object, are_taken);
        if app.starts_examples.load(Ordering::Relaxed) { usual / 10 } else { usual }
    }

    fn may_forget(app: &App, key: &ActorKey, memory: &mut Self::Memory) -> bool {
        let is_gone = app.cache.read().releases.get(&key.object).is_none();
        is_gone || has_caught_up(app, &key.object, &mut memory.pending) && memory.core.is_empty()
    }
}

/// Makes an open rollout wait for new deliveries, as after a start. A restore may have taken back its pause, and only the Targets can
/// find that out.
fn ask_targets_again(ctx: &Context<ReleaseKind>) {
    let targets: Vec<_> = {
        let (cache, name) = (ctx.app.cache.read(), &ctx.key.object);
        let state = cache.releases.get(name).and_then(|it| it.rollout_state());
        if state.is_none_or(|it| it.phase != RolloutPhase::Staged) {
            return;
        }
        let bindings = cache.release_bindings.by(&IndexKey::Release(name.clone()));
        bindings.map(|it| ActorKey::new(TARGET, it.target.clone())).collect()
    };
    ctx.memory().core = Memory::default();
    ctx.app
        .actors
        .wake_all(targets.iter().map(|it| (it, ReconcileReason::RelatedChange)), Some(&"list".into()));
}

fn situation<'a>(app: &'a App, answers: &'a Answers) -> Situation<'a> {
    let targets = match (app.options.runs(TARGET), app.actors.is_open(TARGET.0)) {
        (_, true) => TargetActors::Running,
        (true, false) => TargetActors::Starting,
        (false, false) => TargetActors::Absent,
    };
    Situation {
        watched: app.options.target.watched.as_deref(),
        targets,
        warm_in: (app.began() + release::WARM_UP).duration_since(app.now()),
        removal_delay: app.options.target.removal_delay,
        answers,
        now: app.clock.wall(),
    }
}

/// Carries out the preparations, and answers questions until there is a plan. Each question is only asked once.
async fn prepare(
    ctx: &Context<ReleaseKind>,
    stored: &Arc<CachedRelease>,
    failed: &mut Result<(), ReconcileError>,
) -> Result<Plan, ReconcileError> {
    let (app, mut answers) = (&ctx.app, Answers::default());
    let decide = |answers: &Answers| {
        release::plan(&app.cache.read(), stored, &situation(app, answers), &mut ctx.memory().core)
    };
    let Next { mut release, preparations, mut plan } = decide(&answers);
    for step in preparations {
        or_keep(steps::carry_out(app, stored, step).await, failed)?;
    }
    loop {
        match plan {
            Ok(plan) => return Ok(plan),
            Err(question) => revisions::answer(app, &release, question, &mut answers, failed).await,
        }
        Next { release, plan, .. } = decide(&answers);
    }
}

/// Leaves a status that only changes counts for the Release's turn.
fn pace(ctx: &Context<ReleaseKind>, stored: &CachedRelease, plan: &mut Plan) {
    let now = ctx.app.now();
    let take = || ctx.app.count_turns.lock().unwrap_or_else(PoisonError::into_inner).take(now);
    ctx.memory().core.turn.pace(plan, &stored.status.get(), now, take);
}

/// Writes the audit log, the annotation with the state of the rollout, the status, and the events.
async fn record(
    ctx: &Context<ReleaseKind>,
    mut release: Arc<CachedRelease>,
    plan: &Plan,
) -> Result<(), ReconcileError> {
    let app = &ctx.app;
    // A write that has failed is planned again, with the same lines.
    let logged = std::mem::replace(&mut ctx.memory().core.logged, plan.audit.clone());
    audit::log(app, plan.audit.iter().filter(|it| !logged.contains(it)));
    if plan.cursor_copy.as_deref() != release.cursor_copy.as_deref() {
        let change = json!({ "metadata": { "annotations": { ROLLOUT_ANNOTATION: plan.cursor_copy } } });
        let meta = &release.meta;
        release = keep(ctx, &app.api.merge::<Release>(&meta.name, Expect::unchanged(meta), change).await?);
    }
    let Some(status) = &plan.status else { return Ok(()) };
    if let Some(written) =
        write_status::<_, Release, _>(ctx, &release.meta, &release.status.get(), status).await?
    {
        keep(ctx, &written);
    }
    ctx.memory().core.logged.clear();
    for event in &plan.events {
        app.events.emit(Regarding::new(ReleaseKind::KIND, &release.meta), event.clone());
    }
    Ok(())
}

/// Lets Targets take the revision as `decision` says. Its status must be stored, so that a restart finds the batch.
fn hand_out(ctx: &Context<ReleaseKind>, decision: Option<&Decision>) {
    let (app, name) = (&ctx.app, &ctx.key.object);
    let handed = {
        let (cache, roster) = (app.cache.read(), &mut ctx.memory().core.roster);
        match decision.and_then(|decision| Some((decision.state.as_ref()?, &decision.handout))) {
            Some((state, handout)) => roster.hand_out(&cache, &state.revision, handout),
            None => roster.hand_out(&cache, "", &Handout::Only(Vec::new())),
        }
        roster.handed().clone()
    };
    app.hand_out(&TakeRevision { release: name.clone(), handed });
}

impl Explain for ReleaseKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let (release, answers) = (cache.releases.get(name)?, Answers::default());
        // Only the actor knows the deliveries, so the rollout is left out.
        let situation = Situation { targets: TargetActors::Absent, ..situation(app, &answers) };
        let Next { preparations, plan, .. } =
            release::plan(cache, release, &situation, &mut Memory::default());
        let change = plan.ok().and_then(|plan| plan.status);
        let change = change.map(|status| status_change(&release.status.get().conditions, &status.conditions));
        Some(preparations.iter().map(steps::describe).chain(change).collect())
    }
}
