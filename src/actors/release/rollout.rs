//! The part of a Release's actor that stores revisions and advances the rollout.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use object_actors::{Context, ReconcileReason};
use serde_json::json;
use solar_api::conditions::rolled_out::{
    BUDGET_EXCEEDED, INVALID, PROGRESSING, REVISION_NOT_STORED, TYPE, WITHDRAWN,
};
use solar_api::names::ROLLOUT_ANNOTATION;
use solar_api::{
    ComponentVersion, Release, ReleaseRevision, ReleaseRevisionSpec, RenderTask, RolloutPhase, RolloutStatus,
};
use solar_core::component_version::CachedComponentVersion;
use solar_core::condition::{self, Wanted};
use solar_core::profile;
use solar_core::release::{CachedRelease, Resolved};
use solar_core::rollout::{self, CachedRollout, Decision, Failures, Handout, Running, Stages};
use solar_core::target::TARGET;

use super::{ReleaseKind, ReleaseMemory};
use crate::actors::app::{App, UNTIL_LISTED};
use crate::actors::error::ReconcileError;
use crate::actors::pending_writes::keep;
use crate::actors::references::owned_by;
use crate::adapters::kubernetes::{ApiError, Expect, Problem};
use crate::adapters::memory::{Need, Reservation};

/// Why the cursor stays where it is.
enum Halt {
    Waits(&'static str, String),
    Failed(ReconcileError),
}

impl From<ApiError> for Halt {
    fn from(error: ApiError) -> Self {
        Self::Failed(error.into())
    }
}

/// Decides how the rollout goes on. Returns `None` if there is none, or if its status stays. An error goes to `failed`.
pub(super) async fn decide(
    app: &App,
    release: &CachedRelease,
    resolved: &Resolved,
    memory: &mut ReleaseMemory,
    failed: &mut Result<(), ReconcileError>,
) -> (Option<Decision>, Option<Duration>) {
    let Some(rollout) = release.rollout.as_deref().filter(|_| !release.meta.terminating) else {
        memory.failures = Failures::default();
        return (None, None);
    };
    let now = app.clock.wall();
    let mut state = rollout.state.clone();
    if let Some(state) = &mut state {
        if rollout.is_restored {
            state.restore_time = Some(Time(now));
        }
        name_owner(state, release);
        // An undo also works while the spec is invalid.
        if let Some(request) = &rollout.request {
            request.apply(state, now);
        }
    }
    let stays = |reason, message| Decision {
        state: state.clone(),
        condition: Wanted::no(TYPE, reason, message),
        wake_after: None,
        handout: Handout::Only(Vec::new()),
        empty_stages: Vec::new(),
    };
    // The gates need all Targets with their tasks and reports.
    if !app.actors.is_open(TARGET.0) {
        let stored = release.status.get().conditions;
        let is_current = condition::find(&stored, TYPE)
            .is_some_and(|it| it.observed_generation == Some(release.meta.generation));
        let message = "Waits for the controller of Targets, which must run in the same process".to_owned();
        return (
            (!is_current).then(|| stays(PROGRESSING, message)),
            app.options.runs(TARGET).then_some(UNTIL_LISTED),
        );
    }
    let decision = match advance(app, release, rollout, resolved, memory, state.clone()).await {
        Ok(decision) => decision,
        // The Targets are not watched meanwhile, so a soak starts again.
        Err(Halt::Waits(reason, message)) => Decision {
            state: state.clone().map(|it| RolloutStatus { soak_time: None, report_request_time: None, ..it }),
            ..stays(reason, message)
        },
        Err(Halt::Failed(error)) => {
            let error = error.redacted();
            let message = format!(
                "The revision cannot be stored; check the CRD and the role for ReleaseRevisions: {error}"
            );
            *failed = Err(error);
            stays(REVISION_NOT_STORED, message)
        }
    };
    let mut decision = decision;
    if let Some(state) = &decision.state
        && state.phase == RolloutPhase::Staged
        && !state.stable.is_empty()
        && !is_stored(app, release, &state.stable)
    {
        let lost = format!(
            ". The stable revision {} is missing, so its Targets get no chart until their stage: set the Release back to its content, which stores it again",
            state.stable
        );
        decision.condition.message.push_str(&lost);
    }
    let wake_after = decision.wake_after;
    (Some(decision), wake_after)
}

fn name_owner(state: &mut RolloutStatus, release: &CachedRelease) {
    (state.release, state.release_uid) =
        (Some(release.meta.name.to_string()), Some(release.meta.uid.to_string()));
}

/// Lets Targets take the revision as `decision` says. Its status must be stored, so that a restart finds the batch.
pub(super) fn hand_out(ctx: &Context<ReleaseKind>, decision: Option<&Decision>) {
    let (app, name) = (&ctx.app, &ctx.key.object);
    let handed = {
        let (cache, roster) = (app.cache.read(), &mut ctx.memory().core.roster);
        match decision.and_then(|decision| Some((decision.state.as_ref()?, &decision.handout))) {
            Some((state, handout)) => roster.hand_out(&cache, &state.revision, handout),
            None => roster.hand_out(&cache, "", &Handout::Only(Vec::new())),
        }
        roster.handed().clone()
    };
    let affected = app.cache.hand_out(name, &handed);
    let cause = solar_core::triggers::cause_of_work("Release", name, affected.len());
    for key in &affected {
        app.actors.wake_for(key, ReconcileReason::RelatedChange, cause.clone());
    }
}

async fn advance(
    app: &App,
    release: &CachedRelease,
    rollout: &CachedRollout,
    resolved: &Resolved,
    ReleaseMemory { roster, failures, .. }: &mut ReleaseMemory,
    state: Option<RolloutStatus>,
) -> Result<Decision, Halt> {
    let stages = rollout.stages.as_ref().map_err(|why| Halt::Waits(INVALID, why.clone()))?;
    if let Some(fault) = release.content.fault() {
        return Err(Halt::Waits(INVALID, fault));
    }
    let version = app.cache.read().component_versions.get(&release.content.component_version).cloned();
    let Some(version) = version.filter(|_| matches!(resolved, Resolved::Found { .. })) else {
        let why = match resolved {
            Resolved::NoVersion(why) => why.message.clone(),
            _ => format!(
                "Waits for ComponentVersion {}: create or grant it, or correct spec.componentVersionRef",
                release.content.component_version
            ),
        };
        // The open revision goes no further, but it still stalls and is withdrawn if it fails.
        let open = state.filter(|it| it.phase == RolloutPhase::Staged && roster.is_for(&it.revision));
        let decision = open.map(|state| {
            roster.set_phase(state.phase);
            roster.update(&app.cache.read(), release);
            rollout::advance(stages, state, roster, failures, app.clock.wall())
        });
        let has_failed = |it: &Decision| [BUDGET_EXCEEDED, WITHDRAWN].contains(&it.condition.reason);
        return decision.filter(has_failed).ok_or(Halt::Waits(PROGRESSING, why));
    };
    let wanted = release.content.id(&version);
    if !is_stored(app, release, &wanted) {
        let _reservation = reserve(app, release).await?;
        store(app, release, live(app, release, &version).await?, rollout.change_cause.clone()).await?;
    }
    let state = if let Some(state) = state {
        state
    } else {
        let stable = first_stable(app, release, (&version, &wanted), stages).await?;
        let mut state = RolloutStatus {
            phase: RolloutPhase::AtOnce,
            revision: stable.clone(),
            stable,
            // It was meant for another rollout.
            last_request: rollout.request.as_ref().map(|request| request.id.clone()),
            ..RolloutStatus::default()
        };
        name_owner(&mut state, release);
        state
    };
    // The watch wakes this actor. No Target may be sent to a revision that it cannot see.
    if !is_stored(app, release, &wanted) {
        return Err(awaited(&wanted));
    }
    let now = app.clock.wall();
    let state = rollout::begin(state, &wanted, stages, now);
    let is_unstarted = state.stable.is_empty() && state.stage.is_none();
    if let Some(profile) =
        is_unstarted.then(|| profile::unfinished(&app.cache.read(), &release.meta.name).cloned()).flatten()
    {
        return Err(Halt::Waits(PROGRESSING, format!("Waits for Profile {profile} to bind its Targets")));
    }
    roster.set_phase(state.phase);
    roster.update(&app.cache.read(), release);
    // The ComponentVersion may have changed meanwhile, which wakes this actor.
    if !roster.is_for(&wanted) {
        return Err(awaited(&wanted));
    }
    Ok(rollout::advance(stages, state, roster, failures, now))
}

fn awaited(id: &str) -> Halt {
    Halt::Waits(PROGRESSING, format!("Revision {id} is being stored"))
}

fn is_stored(app: &App, release: &CachedRelease, id: &str) -> bool {
    rollout::find(&app.cache.read(), &rollout::name(&release.meta.name, id)).is_some()
}

/// Waits for the memory that the values of `release` take.
async fn reserve(app: &App, release: &CachedRelease) -> Result<Reservation, Halt> {
    let memory = release.content.memory;
    app.memory
        .admit(memory)
        .map_err(|exceeded| Halt::Waits(INVALID, format!("The Release is too large: {exceeded}")))?;
    Ok(app.memory.reserve(&[release.meta.name.namespace.clone(), "values".into()], Need::Bytes(memory)).await)
}

/// Returns the revision of the current specs.
async fn live(
    app: &App,
    release: &CachedRelease,
    version: &CachedComponentVersion,
) -> Result<ReleaseRevisionSpec, Halt> {
    let (name, payloads) = (&release.meta.name, &app.payloads);
    let whole = payloads.get::<Release>(&app.api, name, &release.meta.revision()).await?;
    let whole_version =
        payloads.get::<ComponentVersion>(&app.api, &version.meta.name, &version.meta.revision()).await?;
    let (mut spec, wanted) =
        (ReleaseRevisionSpec::of(&name.name, &whole.spec, &whole_version.spec), release.content.id(version));
    if spec.chart.is_some() {
        spec.component_version_ref = version.meta.name.reference_from(&name.namespace);
    }
    // Otherwise one of them has changed again, which wakes this actor.
    if rollout::id_of_spec(&name.namespace, &spec) == wanted { Ok(spec) } else { Err(awaited(&wanted)) }
}

async fn store(
    app: &App,
    release: &CachedRelease,
    spec: ReleaseRevisionSpec,
    change_cause: Option<String>,
) -> Result<(), Halt> {
    let name = rollout::name(&release.meta.name, &rollout::id_of_spec(&release.meta.name.namespace, &spec));
    if app.cache.read().revisions.get(&name).is_some() {
        let message = format!("ReleaseRevision {name} has another content than its name says: delete it");
        return if is_stored(app, release, rollout::id_in(&name.name)) {
            Ok(())
        } else {
            Err(Halt::Waits(INVALID, message))
        };
    }
    let mut revision = ReleaseRevision::new(&name.name, spec);
    let owner = owned_by::<Release>(&release.meta.name, &release.meta.uid);
    revision.metadata.namespace = Some(name.namespace.to_string());
    revision.metadata.owner_references = Some(vec![owner]);
    revision.metadata.annotations =
        change_cause.map(|cause| [(rollout::CHANGE_CAUSE.to_owned(), cause)].into());
    match app.api.create(&revision).await {
        Ok(created) => drop(app.payloads.keep(created)),
        Err(ApiError { problem: Problem::AlreadyExists, .. }) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

/// Returns the revision that the Targets run, and stores it if necessary. It is empty for a staged first installation.
async fn first_stable(
    app: &App,
    release: &CachedRelease,
    (version, wanted): (&CachedComponentVersion, &str),
    stages: &Stages,
) -> Result<String, Halt> {
    let running = rollout::running(&app.cache.read(), release, wanted);
    let samples = match running {
        Running::Revision(id) => return Ok(id),
        Running::Charts(samples) if samples.is_empty() && stages.stages_first_install => {
            return Ok(String::new());
        }
        Running::Charts(samples) => samples,
    };
    let _reservation = reserve(app, release).await?;
    let mut tasks = Vec::new();
    for sample in &samples {
        let [own, bootstrap] = [&sample.release, &sample.bootstrap];
        let own = app.payloads.get::<RenderTask>(&app.api, &own.name, &own.revision()).await?;
        let bootstrap =
            app.payloads.get::<RenderTask>(&app.api, &bootstrap.name, &bootstrap.revision()).await?;
        tasks.push((sample.wanted, own, bootstrap));
    }
    let specs: Vec<_> =
        tasks.iter().map(|(wanted, own, bootstrap)| (*wanted, &own.spec, &bootstrap.spec)).collect();
    let live = live(app, release, version).await?;
    let recovered = rollout::recover(&app.cache.read(), release, live, &specs);
    let spec = match recovered {
        Ok(spec) => spec,
        // Each Target keeps what it runs until the rollout reaches it.
        Err(_) if stages.stages_first_install => return Ok(String::new()),
        Err(why) => return Err(Halt::Waits(INVALID, why)),
    };
    let id = rollout::id_of_spec(&release.meta.name.namespace, &spec);
    if id != wanted {
        store(app, release, spec, None).await?;
    }
    if is_stored(app, release, &id) { Ok(id) } else { Err(awaited(&id)) }
}

/// Copies the cursor to an annotation, which a backup without status keeps. Returns the Release afterwards.
pub(super) async fn copy_cursor(
    ctx: &Context<ReleaseKind>,
    release: Arc<CachedRelease>,
    decision: Option<&Decision>,
) -> Result<Arc<CachedRelease>, ReconcileError> {
    let wanted = match (&release.rollout, decision) {
        (None, _) => None,
        (Some(_), Some(decision)) => decision.state.as_ref().map(rollout::durable),
        (Some(_), None) => return Ok(release),
    };
    if wanted.as_deref() == release.cursor_copy.as_deref() || release.meta.terminating {
        return Ok(release);
    }
    let expect = Expect { uid: &release.meta.uid, resource_version: Some(&release.meta.resource_version) };
    let change = json!({ "metadata": { "annotations": { ROLLOUT_ANNOTATION: wanted } } });
    Ok(keep(ctx, &ctx.app.api.merge::<Release>(&release.meta.name, expect, change).await?))
}

/// Deletes the revisions that nothing needs, except the current spec's revision.
pub(super) async fn delete_unused(app: &App, release: &CachedRelease) -> Result<(), ReconcileError> {
    if !app.actors.is_open(TARGET.0) {
        return Ok(());
    }
    let (unused, wanted) = {
        let cache = app.cache.read();
        let version = cache
            .component_versions
            .get(&release.content.component_version)
            .filter(|_| release.rollout.is_some());
        (rollout::unused(&cache, release), version.map(|version| release.content.id(version)))
    };
    for revision in unused.iter().filter(|it| Some(rollout::id_in(&it.name.name)) != wanted.as_deref()) {
        let expect = Expect { uid: &revision.uid, resource_version: None };
        app.api.delete::<ReleaseRevision>(&revision.name, expect).await?;
    }
    Ok(())
}
