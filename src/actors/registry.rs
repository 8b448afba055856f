//! The status actor of a Registry: checks now and then whether the registry can be used, and reports the result.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use object_actors::{Action, Context, Reconciler};
use oci_registry::{Endpoint, check_deletion};
use solar_api::conditions::{registry_ready, summary};
use solar_api::{Registry, RegistryStatus};
use solar_core::access::credential::CredentialError;
use solar_core::access::failed_check::FailedCheck;
use solar_core::delivery::cause::Cause;
use solar_core::naming::object::ObjectName;
use solar_core::registry::{
    self, CachedRegistry, Checked, Extent, PROBLEM_EVENT, READY_EVENT, REGISTRY, RegistryFinding,
    RegistryStep, Scope,
};
use solar_core::reporting::condition::{self, Status};
use solar_core::reporting::event::NewEvent;
use solar_core::reporting::summary::observed_generation;
use solar_core::store::actor::ActorKey;
use solar_core::store::cache::Cache;
use tokio::time::error::Elapsed;

use super::shared::access::{self, AccessError};
use super::shared::app::App;
use super::shared::error::{Consequence, Failed, ReconcileError, RegistryFailure, consequence};
use super::shared::explain::{Explain, status_change};
use super::shared::failures::log_change;
use super::shared::pending_writes::{ObjectMemory, catch_up, keep, observe, write_status};
use super::shared::{signing, unreadable};
use crate::adapters::kubernetes::{ApiError, Regarding};
use crate::messages::registry::CredentialsUsed;

/// Time limit of a whole check.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum steps of one reconcile, which has at most a status write, a check and a wait.
const MAX_STEPS: usize = 4;

/// The status actors of Registries. The [`RegistryActor`](super::availability::RegistryActor) is another actor: it
/// schedules the availability checks of ComponentVersions.
pub struct RegistryStatusKind;

/// The result of a check.
pub enum Found {
    /// The credentials are the same as before, so nothing was checked.
    SameSecret,
    /// The registry was checked.
    Registry(Box<Checked>),
}

impl Reconciler for RegistryStatusKind {
    const KIND: &'static str = REGISTRY.0;
    type App = App;
    type Message = CredentialsUsed;
    type Memory = ObjectMemory<CachedRegistry, registry::Memory>;
    type BackgroundResult = Result<Found, ApiError>;
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        catch_up::<_, _, _, Registry>(ctx).await?;
        handle_result(ctx)?;
        if unreadable::report::<_, Registry>(ctx).await? {
            return Ok(Action::await_change());
        }
        // A Secret that cannot be read does not hold up the checks.
        let next_read = follow_signing_secret(ctx).await;
        let next_check = take_steps(ctx).await?;
        Ok([next_read?, next_check].into_iter().flatten().min().into())
    }

    fn may_forget(app: &App, key: &ActorKey, _: &mut Self::Memory) -> bool {
        // No status records when the registry was checked.
        app.cache.read().registries.get(&key.object).is_none()
    }
}

impl Explain for RegistryStatusKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let registry = cache.registries.get(name)?;
        let (memory, interval) = (registry::Memory::default(), app.options.registry_check_interval);
        Some(match registry::next(cache, registry, &memory, interval, app.now(), app.clock.wall()) {
            RegistryStep::Wait(_) => Vec::new(),
            RegistryStep::Check(..) => {
                vec![
                    "Check whether the registry can be used, when --registry-check-interval is over."
                        .to_owned(),
                ]
            }
            RegistryStep::Write(conditions, _) => {
                vec![status_change(&registry.conditions.get(), &conditions)]
            }
        })
    }
}

/// Takes the steps that the core plans. Returns when the next one is due.
async fn take_steps(ctx: &mut Context<RegistryStatusKind>) -> Result<Option<Duration>, ReconcileError> {
    let interval = ctx.app.options.registry_check_interval;
    for _ in 0..MAX_STEPS {
        let Some(registry) = observe(ctx) else { return Ok(None) };
        let now = ctx.app.now();
        let step = {
            let (cache, memory) = (ctx.app.cache.read(), ctx.memory());
            registry::next(&cache, &registry, &memory.core, interval, now, ctx.app.clock.wall())
        };
        match step {
            RegistryStep::Wait(until) => return Ok(until.map(|until| until.duration_since(now))),
            RegistryStep::Check(scope, extent) => {
                ctx.memory().core.running = true;
                let host = registry.hostname.host.clone();
                ctx.run_in_background(&host, check(ctx.app.clone(), registry, scope, extent));
                return Ok(None);
            }
            RegistryStep::Write(conditions, cause) => report(ctx, &registry, conditions, cause).await?,
        }
    }
    Err(ReconcileError::Endless(MAX_STEPS))
}

/// Checks the signing Secret, and writes its version to the status. Returns when to read it again.
async fn follow_signing_secret(
    ctx: &Context<RegistryStatusKind>,
) -> Result<Option<Duration>, ReconcileError> {
    let Some(registry) = observe(ctx) else { return Ok(None) };
    let (version, fault) = match &registry.signing {
        None => (None, None),
        Some(secret) => signing::inspect(&ctx.app, &secret.name).await?,
    };
    ctx.memory().core.signing_fault = fault;
    if version != registry.signing_secret_version {
        let status = |signing_secret_version| RegistryStatus { signing_secret_version, ..Default::default() };
        let (old, new) = (status(registry.signing_secret_version.clone()), status(version));
        let meta = &registry.meta;
        if let Some(written) = write_status::<_, Registry, _>(ctx, meta, &old, &new).await? {
            keep(ctx, &written);
        }
    }
    Ok(registry.signing.is_some().then_some(registry::SIGNING_SECRET_INTERVAL))
}

/// Processes the result of a background task.
fn handle_result(ctx: &mut Context<RegistryStatusKind>) -> Result<(), ReconcileError> {
    let (now, jitter) = (ctx.app.now(), ctx.rng.f64());
    let interval = ctx.app.options.registry_check_interval.unwrap_or_default();
    let found = ctx.found.take();
    let mut memory = ctx.memory();
    let was_running = std::mem::replace(&mut memory.core.running, ctx.is_background_running);
    while let Some(received) = ctx.next_message() {
        memory.core.used(received.message.work, now);
    }
    match found {
        None if was_running && !ctx.is_background_running => memory.core.died(now, jitter),
        None => {}
        Some(Ok(Found::SameSecret)) => memory.core.same_secret(now),
        Some(Ok(Found::Registry(checked))) => memory.core.checked(*checked, now, interval, jitter),
        // The state of the registry is as unknown as before.
        Some(Err(error)) => {
            memory.core.died(now, jitter);
            return Err(error.into());
        }
    }
    Ok(())
}

/// Writes the conditions. If `Ready` has another reason, there is an event, and a log line for a failure or a recovery.
async fn report(
    ctx: &Context<RegistryStatusKind>,
    registry: &CachedRegistry,
    conditions: Vec<Condition>,
    cause: Option<Cause>,
) -> Result<(), ReconcileError> {
    let stored = registry.conditions.get();
    let status = |conditions: &[Condition], cause| RegistryStatus {
        cause,
        observed_generation: observed_generation(conditions),
        conditions: conditions.to_vec(),
        // The other fields have their own writes.
        ..RegistryStatus::default()
    };
    let meta = &registry.meta;
    let (old, new) =
        (status(&stored, registry.cause.clone()), status(&conditions, cause.and_then(|it| it.to_status())));
    let written = write_status::<_, Registry, _>(ctx, meta, &old, &new).await?;
    if let Some(written) = written {
        keep(ctx, &written);
    }
    let before = condition::find(&stored, summary::READY);
    let Some(ready) = condition::find(&conditions, summary::READY) else { return Ok(()) };
    if before.is_some_and(|before| before.reason == ready.reason) {
        return Ok(());
    }
    let failure = |ready: &Condition| (ready.status != Status::True.as_str()).then(|| ready.reason.clone());
    let (before, now) = (before.and_then(failure), failure(ready));
    log_change(REGISTRY.0, &meta.name, before.as_deref(), now.as_deref(), &ready.message);
    let warning = now.is_some() || ready.reason == registry_ready::DELETION_UNSUPPORTED;
    let reason = if warning { PROBLEM_EVENT } else { READY_EVENT };
    let note = condition::fit_text(&ready.message, condition::MAX_NOTE);
    ctx.app.events.emit(Regarding::new(REGISTRY.0, meta), NewEvent { warning, reason, note });
    Ok(())
}

/// Checks the registry.
async fn check(
    app: Arc<App>,
    registry: Arc<CachedRegistry>,
    scope: Scope,
    extent: Extent,
) -> Result<Found, ApiError> {
    let name = &registry.meta.name;
    let (namespace, repository) = (&name.namespace, scope.repository(&registry));
    let endpoint =
        access::endpoint(&app, "Registry", namespace, Some(name), &registry.hostname.host, repository).await;
    let (secret, (finding, blamed)) = match endpoint {
        Err(AccessError::Api(error)) => return Err(error),
        Err(AccessError::Secret { error: CredentialError::NoEntry { .. }, .. }) if scope == Scope::Login => {
            (0, (RegistryFinding::NoEntry, None))
        }
        Err(error) => (0, failed(&app, &registry, &error.into())),
        Ok(endpoint) => {
            let mut hasher = DefaultHasher::new();
            endpoint.hash(&mut hasher);
            let secret = hasher.finish();
            if extent == Extent::IfNewSecret(secret) {
                return Ok(Found::SameSecret);
            }
            let extent = match extent {
                Extent::WithoutPush(earlier) if earlier != secret => Extent::Full,
                extent => extent,
            };
            let finding = match try_out_between_pauses(&app, &endpoint, &scope, extent).await {
                Ok(Ok(())) => (RegistryFinding::Works, None),
                Ok(Err(failure)) => failed(&app, &registry, &failure),
                Err(_) => {
                    let silence = format!("no answer within {} s", TIMEOUT.as_secs());
                    let host = Cause::Host { host: (*registry.hostname.host).into(), is_plain: false };
                    (RegistryFinding::Unreachable(silence.into()), Some(host))
                }
            };
            (secret, finding)
        }
    };
    let mut checked = Checked::new(&registry, &scope, extent, &finding, secret);
    checked.blamed = blamed;
    Ok(Found::Registry(Box::new(checked)))
}

/// Repeats [`try_out`] until it ends without a 429, or until that is a failure. Each attempt has a time limit.
async fn try_out_between_pauses(
    app: &App,
    endpoint: &Endpoint,
    scope: &Scope,
    extent: Extent,
) -> Result<Result<(), RegistryFailure>, Elapsed> {
    loop {
        let result = tokio::time::timeout(TIMEOUT, try_out(app, endpoint, scope, extent)).await?;
        let error = result.as_ref().err().and_then(RegistryFailure::oci_error);
        match error.and_then(|error| app.registry.wait_after(error)) {
            Some(wait) => tokio::time::sleep(wait).await,
            None => return Ok(result),
        }
    }
}

/// Logs in. If the scope includes charts, also tries to push, as far as `extent` says, and to delete.
async fn try_out(
    app: &App,
    endpoint: &Endpoint,
    scope: &Scope,
    extent: Extent,
) -> Result<(), RegistryFailure> {
    app.registry.check_login(endpoint).await.map_err(RegistryFailure::Login)?;
    let Scope::Charts(repository) = scope else { return Ok(()) };
    let pushed = match extent {
        Extent::WithoutPush(_) => Ok(()),
        Extent::Full | Extent::IfNewSecret(_) => app.registry.check_push(endpoint, repository).await,
        Extent::WithManifest => app.registry.check_whole_push(endpoint, repository).await,
    };
    pushed.map_err(RegistryFailure::Push)?;
    check_deletion(&app.registry, endpoint, repository).await.map_err(RegistryFailure::Deletion)
}

/// Returns what a failure says about the Registry, and the host or Secret that is at fault.
fn failed(
    app: &App,
    registry: &CachedRegistry,
    failure: &RegistryFailure,
) -> (RegistryFinding, Option<Cause>) {
    let name = Some(&registry.meta.name);
    let (cause, blamed) = match (failure, failure.oci_error()) {
        (_, Some(error)) => {
            (access::with_advice(app, error.cause(), error, name), access::cause_of(app, error, name))
        }
        (RegistryFailure::Access(error), _) => (failure.to_string(), error.cause()),
        _ => (failure.to_string(), None),
    };
    let Consequence { reason, retry, .. } = consequence(Failed::Registry(failure));
    let finding = match reason {
        Some(registry_ready::DELETION_UNSUPPORTED) => RegistryFinding::NoDeletion(cause),
        Some(registry_ready::LOGIN_FAILED) => RegistryFinding::NoLogin(cause),
        Some(registry_ready::PUSH_FAILED) => RegistryFinding::NoPush(cause),
        Some(registry_ready::DELETION_FAILED) => RegistryFinding::DeletionRefused(cause),
        _ => RegistryFinding::Unreachable(FailedCheck {
            retry_after: retry.and_then(|it| it.not_before),
            ..cause.into()
        }),
    };
    (finding, blamed)
}
