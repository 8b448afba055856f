//! The actors for Profiles. One for each Profile protects its Release and reports the Profile's status. One for each
//! selected Target creates and deletes the ReleaseBindings.

use std::collections::BTreeMap;
use std::convert::Infallible;

use object_actors::{Action, Context, Reconciler};
use serde_json::json;
use solar_api::names::{PROFILE_FINALIZER, RELEASE_REF_FINALIZER};
use solar_api::{Profile, Release, ReleaseBinding};
use solar_core::naming::labels;
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::profile::{
    self, BindingStep, CHECK_AGAIN, CachedProfile, CreatedBindings, PROFILE, PROFILE_BINDINGS, Refusals,
};
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::store::actor::ActorKey;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;

use super::shared::app::App;
use super::shared::error::{ReconcileError, or_keep};
use super::shared::explain::{Explain, status_change};
use super::shared::finalizers::{ensure, protect, remove_own};
use super::shared::pending_writes::{ObjectMemory, catch_up, current, keep, write_status};
use super::shared::references::adopt;
use super::shared::unreadable;
use super::watch::barrier;
use crate::adapters::kubernetes::{ApiError, Expect, Problem};
use crate::messages::profile::ProfileMessage;

/// The actors of Profiles.
pub struct ProfileKind;

impl Reconciler for ProfileKind {
    const KIND: &'static str = PROFILE.0;
    type App = App;
    type Message = ProfileMessage;
    /// Includes the bindings that the API server refuses.
    type Memory = ObjectMemory<CachedProfile, Refusals>;
    type BackgroundResult = ();
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        catch_up::<_, _, _, Profile>(ctx).await?;
        let profile = current(ctx);
        handle_messages(ctx);
        if unreadable::report::<_, Profile>(ctx).await? {
            return Ok(Action::await_change());
        }
        let Some(mut profile) = profile else { return Ok(Action::await_change()) };
        let app = ctx.app.clone();
        if profile.meta.terminating {
            if profile::has_restored(&app.cache.read(), &profile) {
                return Ok(Action::requeue(CHECK_AGAIN));
            }
            // The actors of the bindings delete them, and each deletion wakes this actor.
            if !has_bindings(ctx, &profile).await? {
                let updated = remove_own::<Profile>(&app, &profile.meta, PROFILE_FINALIZER).await?;
                if let Some(updated) = updated {
                    keep(ctx, &updated);
                }
            }
            return Ok(Action::await_change());
        }
        // The status is written even if the Release cannot be protected now. The error causes a retry.
        let mut failed = Ok(());
        let held = ensure::<Profile>(&app, &profile.meta, PROFILE_FINALIZER).await;
        if let Some(held) = or_keep(held, &mut failed)? {
            profile = keep(ctx, &held);
        }
        let release = app.cache.read().releases.get(&profile.release).map(|release| release.meta.clone());
        if let Some(release) = release {
            or_keep(protect::<Release>(&app, &release, RELEASE_REF_FINALIZER).await, &mut failed)?;
        }
        let meta = &profile.meta;
        let status = {
            let cache = app.cache.read();
            let refusals = &mut ctx.memory().core;
            refusals.refresh(&cache, &profile);
            profile::status(&cache, &profile, refusals, app.clock.wall())
        };
        if let Some(status) = status {
            let stored = profile.status.get();
            // Otherwise each new binding could cost a second write.
            let are_more_coming = || app.actors.limiter_state().queued.contains_key(PROFILE_BINDINGS.0);
            if profile::only_counts_more(&stored, &status) && are_more_coming() {
                return failed.map(|()| Action::requeue(CHECK_AGAIN));
            }
            let written = write_status::<_, Profile, _>(ctx, meta, &stored, &status).await?;
            if let Some(written) = written {
                keep(ctx, &written);
            }
        }
        failed.map(|()| Action::await_change())
    }

    fn may_forget(app: &App, key: &ActorKey, _: &mut Self::Memory) -> bool {
        app.cache.read().profiles.get(&key.object).is_none()
    }
}

impl Explain for ProfileKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let profile = cache.profiles.get(name)?;
        let status = profile::status(cache, profile, &Refusals::default(), app.clock.wall());
        let stored = profile.status.get().conditions;
        Some(status.iter().map(|status| status_change(&stored, &status.conditions)).collect())
    }
}

/// Remembers which bindings are refused.
fn handle_messages(ctx: &Context<ProfileKind>) {
    let mut memory = ctx.memory();
    while let Some(received) = ctx.next_message() {
        let ProfileMessage::BindingResult { uid, cause } = received.message;
        if uid == memory.uid {
            memory.core.set(received.from.object, cause);
        }
    }
}

/// Returns whether `profile` still has bindings. If the watch shows none, an API read confirms it.
async fn has_bindings(ctx: &Context<ProfileKind>, profile: &CachedProfile) -> Result<bool, ReconcileError> {
    let is_own =
        |binding: &CachedReleaseBinding| binding.profile().is_some_and(|(_, uid)| *uid == *profile.meta.uid);
    let watched = IndexKey::Profile(ctx.key.object.clone());
    if ctx.app.cache.read().release_bindings.by(&watched).any(|binding| is_own(binding)) {
        return Ok(true);
    }
    // Do not filter by the current Release: there may still be bindings for an earlier one.
    let bindings = ctx.app.api.list_in::<ReleaseBinding>(&ctx.key.object.namespace).await;
    let bindings = ctx.app.api.or_default_without_crd(bindings).await?;
    let owned = bindings.iter().any(|binding| {
        let mut owners = binding.meta.owner_references.iter().flatten();
        owners.any(|owner| *owner.uid == *profile.meta.uid)
    });
    if owned {
        // The watch is behind the API server; its next event wakes this actor.
        return Err(ReconcileError::Outdated(ctx.key.object.clone()));
    }
    Ok(false)
}

/// What was last reported to each Profile: its uid, and why the API server refuses its binding for one Target.
type Told = BTreeMap<ObjectName, (Box<str>, String)>;

/// What the actor for the bindings of one Target remembers.
#[derive(Default)]
pub struct BindingsMemory {
    told: Told,
    created: CreatedBindings,
}

/// The actors that manage the ReleaseBindings of Profiles, one for each Target.
pub struct ProfileBindingsKind;

impl Reconciler for ProfileBindingsKind {
    const KIND: &'static str = PROFILE_BINDINGS.0;
    type App = App;
    type Message = Infallible;
    type Memory = BindingsMemory;
    type BackgroundResult = ();
    type Error = ReconcileError;

    /// Takes every step, even after one has failed: a refused Profile must not delay the others.
    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        let watched = ctx.app.options.target.watched.as_deref();
        // The version is read first, because the cache may advance in between.
        let shown = |namespace: &_| barrier::shown::<ReleaseBinding>(&ctx.app, namespace);
        ctx.memory().created.catch_up(shown, ctx.app.now());
        let mut steps = profile::decide(&ctx.app.cache.read(), &ctx.key.object, watched);
        let next = if steps.is_empty() { Action::await_change() } else { Action::requeue(CHECK_AGAIN) };
        steps.retain(|step| !ctx.memory().created.repeats(step));
        let mut failed = Ok(());
        let mut refused = Told::new();
        for step in steps {
            let profile = step.profile().clone();
            let done = perform(ctx, step).await;
            // Only refusals are reported. After any other error, the last report stands.
            let cause =
                done.as_ref().err().and_then(|error| error.refusal().or_else(|| told_before(ctx, &profile)));
            if let Some(cause) = cause {
                refused.entry(profile.name).or_insert((profile.uid, cause));
            }
            failed = failed.and(done);
        }
        let told = tell(ctx, &refused);
        failed.and(told)?;
        Ok(next)
    }

    fn may_forget(_: &App, _: &ActorKey, memory: &mut BindingsMemory) -> bool {
        memory.told.is_empty()
    }
}

impl Explain for ProfileBindingsKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        cache.targets.get(name)?;
        let steps = profile::decide(cache, name, app.options.target.watched.as_deref());
        Some(steps.iter().map(binding_step).collect())
    }
}

/// Returns the reason that was last reported to `profile`.
fn told_before(ctx: &Context<ProfileBindingsKind>, profile: &Meta) -> Option<String> {
    let memory = ctx.memory();
    let (uid, cause) = memory.told.get(&profile.name)?;
    (*uid == profile.uid).then(|| cause.clone())
}

/// Reports to Profiles which bindings are refused, where that has changed.
fn tell(ctx: &Context<ProfileBindingsKind>, refused: &Told) -> Result<(), ReconcileError> {
    let before = ctx.memory().told.clone();
    let over = before.iter().filter(|(profile, _)| !refused.contains_key(*profile));
    let over = over.map(|(profile, (uid, _))| (profile, uid, None));
    let news = refused.iter().filter(|(profile, told)| before.get(*profile) != Some(*told));
    let news = news.map(|(profile, (uid, cause))| (profile, uid, Some(cause.clone())));
    for (profile, uid, cause) in over.chain(news) {
        let to = ActorKey::new(PROFILE, profile.clone());
        let message = ProfileMessage::BindingResult { uid: uid.clone(), cause: cause.clone() };
        ctx.send(&to, message).map_err(|undelivered| ReconcileError::Undelivered { to, undelivered })?;
        match cause {
            Some(cause) => ctx.memory().told.insert(profile.clone(), (uid.clone(), cause)),
            None => ctx.memory().told.remove(profile),
        };
    }
    Ok(())
}

async fn perform(ctx: &Context<ProfileBindingsKind>, step: BindingStep) -> Result<(), ReconcileError> {
    let (app, target) = (&*ctx.app, &ctx.key.object);
    match step {
        BindingStep::Create { profile, name, release } => {
            let mut binding = profile::binding(&profile, name, target, &release);
            let owner = app.cache.read().profiles.get(&profile.name).cloned();
            binding.metadata.labels =
                owner.and_then(|owner| labels::inherited(&app.options.inherit_labels, &owner.labels));
            let created = match app.api.create(&binding).await {
                Err(ApiError { problem: Problem::AlreadyExists, .. }) => {
                    return Err(ReconcileError::Outdated(target.clone()));
                }
                created => Meta::of(&created?.metadata),
            };
            ctx.memory().created.note(created.name, &created.resource_version, app.now());
        }
        BindingStep::Adopt { profile, binding } => {
            let (binding, owner) = ((&binding.name, &*binding.uid), (&profile.name, &*profile.uid));
            adopt::<ReleaseBinding, Profile>(app, binding, owner).await?;
        }
        BindingStep::Correct { binding, release, .. } => {
            let change = json!({ "spec": { "releaseRef": { "name": &*release.name } } });
            app.api.merge::<ReleaseBinding>(&binding.name, Expect::unchanged(&binding), change).await?;
        }
        BindingStep::Delete { binding, .. } => {
            app.api.delete::<ReleaseBinding>(&binding.name, Expect::same(&binding.uid)).await?;
        }
    }
    Ok(())
}

fn binding_step(step: &BindingStep) -> String {
    let profile = &step.profile().name;
    match step {
        BindingStep::Create { release, .. } => format!("Bind Release {release} for Profile {profile}."),
        BindingStep::Adopt { binding, .. } => {
            format!("Restore the owner reference of ReleaseBinding {} to Profile {profile}.", binding.name)
        }
        BindingStep::Correct { binding, release, .. } => {
            format!("Set the Release of ReleaseBinding {} to {release}.", binding.name)
        }
        BindingStep::Delete { binding, .. } => {
            format!("Delete ReleaseBinding {}, which Profile {profile} no longer needs.", binding.name)
        }
    }
}
