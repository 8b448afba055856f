//! The actor of a Release: reports whether its ComponentVersion resolves and on how many Targets it is installed,
//! protects the version from deletion, and advances the rollout.

mod rollout;
mod shorthand;

use std::sync::Arc;
use std::time::Duration;

use object_actors::{Action, Context, Reconciler};
use solar_api::names::{COMPONENT_VERSION_REF_FINALIZER, RELEASE_FINALIZER};
use solar_api::{ComponentVersion, Release};
use solar_core::actor::ActorKey;
use solar_core::cache::Cache;
use solar_core::delivery::Roster;
use solar_core::object::ObjectName;
use solar_core::release::{self, CachedRelease, RELEASE, Resolved};
use solar_core::rollout::Failures;
use solar_core::target::TARGET;

use super::app::App;
use super::error::{ReconcileError, or_keep};
use super::explain::{Explain, status_change};
use super::finalizers::{protect, remove_own};
use super::pending_writes::{ObjectMemory, catch_up, has_caught_up, keep, observe, write_status};
use super::unreadable;
use crate::adapters::kubernetes::{Expect, Regarding};
use crate::messages::release::ReleaseMessage;

/// The actors of Releases.
pub struct ReleaseKind;

/// What the actor of a Release knows about its Targets.
#[derive(Debug, Default)]
pub struct ReleaseMemory {
    roster: Roster,
    failures: Failures,
    unused: shorthand::Unused,
}

impl Reconciler for ReleaseKind {
    const KIND: &'static str = RELEASE.0;
    type App = App;
    type Message = ReleaseMessage;
    type Memory = ObjectMemory<CachedRelease, ReleaseMemory>;
    type BackgroundResult = ();
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        while let Some(received) = ctx.next_message() {
            let ReleaseMessage::Delivery(delivery) = received.message;
            ctx.memory().core.roster.insert(received.from.object.clone(), delivery);
        }
        catch_up::<_, _, _, Release>(ctx).await?;
        if unreadable::report::<_, Release>(ctx).await? {
            return Ok(Action::await_change());
        }
        let Some(mut release) = observe(ctx) else {
            rollout::hand_out(ctx, None);
            return Ok(Action::await_change());
        };
        let app = ctx.app.clone();
        // The status is written even if a finalizer cannot be added now. The error causes a retry.
        let mut failed = Ok(());
        if release.meta.terminating {
            // Earlier versions added this finalizer. It protects nothing: bindings and Profiles use `release-ref`.
            let updated = remove_own::<Release>(&app, &release.meta, RELEASE_FINALIZER).await?;
            if let Some(updated) = updated {
                release = keep(ctx, &updated);
            }
        }
        or_keep(shorthand::keep_component(&app, &release).await, &mut failed)?;
        let release = with_chosen_version(&app, release);
        let watched = app.options.target.watched.as_deref();
        let (resolved, version) = {
            let cache = app.cache.read();
            let version = cache.component_versions.get(&release.content.component_version);
            (release::resolve(&cache, &release, watched), version.map(|version| version.meta.clone()))
        };
        if !release.meta.terminating
            && resolved == (Resolved::Found { unprotected: true })
            && let Some(version) = version
        {
            let held = protect::<ComponentVersion>(&app, &version, COMPONENT_VERSION_REF_FINALIZER).await;
            or_keep(held, &mut failed)?;
        }
        or_keep(shorthand::keep_profile(&app, &release).await, &mut failed)?;
        let (is_counted, count_again) = count_targets(ctx, &release);
        let mut memory = std::mem::take(&mut ctx.memory().core);
        let (decision, decide_again) =
            rollout::decide(&app, &release, &resolved, &mut memory, &mut failed).await;
        ctx.memory().core = memory;
        let chosen = release.content.component_version.clone();
        let mut release = rollout::copy_cursor(ctx, release, decision.as_ref()).await?;
        if release.content.component_version != chosen {
            release = Arc::new(release.with_version(&chosen));
        }
        let status = release::status(
            &app.cache.read(),
            &release,
            &resolved,
            is_counted.then_some(&ctx.memory().core.roster),
            decision.as_ref(),
            app.clock.wall(),
        );
        // A terminating Release without finalizers is already gone.
        if let Some(status) =
            status.filter(|_| !release.meta.terminating || !release.meta.finalizers.is_empty())
        {
            let expect =
                Expect { uid: &release.meta.uid, resource_version: Some(&release.meta.resource_version) };
            let stored = release.status.get();
            if let Some(written) = write_status::<_, Release, _>(ctx, expect, &stored, &status).await? {
                keep(ctx, &written);
            }
            let empty_stages = decision.as_ref().map_or(&[][..], |decision| &decision.empty_stages);
            for event in solar_core::rollout::events(&stored, &status, empty_stages) {
                app.events.emit(Regarding::new(Self::KIND, &release.meta), event);
            }
        }
        rollout::hand_out(ctx, decision.as_ref());
        rollout::delete_unused(&app, &release).await?;
        let mut unused = std::mem::take(&mut ctx.memory().core.unused);
        let deleted = shorthand::delete_unused(&app, &release, &mut unused).await;
        ctx.memory().core.unused = unused;
        let delete_again = deleted?;
        failed.map(|()| count_again.into_iter().chain(decide_again).chain(delete_again).min().into())
    }

    fn debounce(app: &App, key: &ActorKey) -> Duration {
        release::debounce(&app.cache.read(), &key.object)
    }

    fn may_forget(app: &App, key: &ActorKey, memory: &mut Self::Memory) -> bool {
        let is_gone = app.cache.read().releases.get(&key.object).is_none();
        is_gone
            || has_caught_up(app, &key.object, &mut memory.pending)
                && memory.core.roster.is_empty()
                && memory.core.unused.is_empty()
    }
}

/// Returns the Release with the version that its `spec.chart` stands for now. The next status names it.
fn with_chosen_version(app: &App, release: Arc<CachedRelease>) -> Arc<CachedRelease> {
    let chart = release.chart.as_deref().filter(|_| !release.meta.terminating);
    let chosen = chart.and_then(|chart| release::versions::choose(&app.cache.read(), &release, chart).ok());
    chosen.map(|version| Arc::new(release.with_version(&version.meta.name))).unwrap_or(release)
}

/// Updates the roster, and returns whether its counts can be written. Soon after a start, the stored numbers stay until all
/// Targets have sent their deliveries; then it also returns when to count again.
fn count_targets(ctx: &Context<ReleaseKind>, release: &CachedRelease) -> (bool, Option<Duration>) {
    if !ctx.app.options.runs(TARGET) {
        return (false, None);
    }
    let roster = &mut ctx.memory().core.roster;
    roster.update(&ctx.app.cache.read(), release);
    let warm_in = (ctx.app.began() + release::WARM_UP).duration_since(ctx.app.now());
    let is_counted = roster.is_complete() || warm_in.is_zero() || release.status.get().targets.is_none();
    (is_counted, (!is_counted).then_some(warm_in))
}

impl Explain for ReleaseKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let release = cache.releases.get(name)?;
        let resolved = release::resolve(cache, release, app.options.target.watched.as_deref());
        let status = release::status(cache, release, &resolved, None, None, app.clock.wall());
        let stored = release.status.get().conditions;
        Some(status.iter().map(|status| status_change(&stored, &status.conditions)).collect())
    }
}
