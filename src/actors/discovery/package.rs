//! The actor of a Component with `spec.package`: makes a chart and a ComponentVersion of each published revision, and removes
//! them when nothing needs them. [`package::plan`] decides.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use component_model::ChartMetadata;
use object_actors::{Action, Context, Reconciler};
use oci_registry::{Artifact, Digest, Reference};
use serde_json::json;
use solar_api::conditions::discovered::TYPE;
use solar_api::names::{PACKAGE_CHART_ANNOTATION, RENDER_ARTIFACT_FINALIZER};
use solar_api::{
    Component, ComponentVersion, LocalReference, PackageRevision, PackageRevisionResources, RenderArtifact,
    RenderArtifactSpec, RenderBinding, RenderBindingSpec,
};
use solar_core::component::package::{self, Destination, PACKAGE_CHARTS, Plan, Revision};
use solar_core::component::{CachedComponent, from_git};
use solar_core::discovery::{self, Skip, SkipReason};
use solar_core::naming::hash::hash8;
use solar_core::naming::names;
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::package_revision::source::Files;
use solar_core::package_revision::{ContentMeta, content_hash};
use solar_core::render_artifact::CachedRenderArtifact;
use solar_core::reporting::condition;
use solar_core::store::actor::ActorKey;
use solar_core::store::cache::Cache;
use solar_core::time::moment::Moment;
use solar_core::time::retry;
use solar_render::RenderedChart;

use super::doubts::{refuse_emptied, refuse_renumbered};
use super::objects::{self, Found, write};
use super::source::{Repository, unavailable};
use crate::actors::shared::app::App;
use crate::actors::shared::error::ReconcileError;
use crate::actors::shared::explain::Explain;
use crate::actors::shared::input::Work;
use crate::adapters::kubernetes::{ApiError, Expect, Namespaced, Problem};
use crate::adapters::memory::{Need, Reservation};

/// The actors that make the charts of packages.
pub struct PackageChartsKind;

/// The last attempt for a revision.
#[derive(Debug)]
struct Attempt {
    /// The revision and the destination. Another attempt follows at once if they change.
    subject: (Revision, ObjectName, i64, String),
    failure: Option<Skip>,
    count: u32,
    /// When it is repeated if the revision is still missing; `None` if its files are at fault.
    retry_at: Option<Moment>,
}

/// What the actor keeps between reconciles.
#[derive(Debug, Default)]
pub struct Memory {
    attempts: BTreeMap<i64, Attempt>,
    /// Since when each object has been unused, by uid. A restart begins the time again.
    unused: BTreeMap<Box<str>, Moment>,
}

impl Reconciler for PackageChartsKind {
    const KIND: &'static str = PACKAGE_CHARTS.0;
    type App = App;
    type Message = Infallible;
    type Memory = Memory;
    type BackgroundResult = (i64, Result<(), Skip>);
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        let (app, name) = (ctx.app.clone(), ctx.key.object.clone());
        let (plan, component) = {
            let cache = app.cache.read();
            if cache.unreadable.get("Component", &name).is_some() {
                return Ok(Action::await_change());
            }
            (package::plan(&cache, &name), cache.components.get(&name).cloned())
        };
        let is_pushing = ctx.is_background_running;
        let retry_at = start_next(ctx, &plan);
        if let Some(component) = component {
            report(ctx, &component, &plan).await?;
        }
        // The cache may not show the objects of a running push yet.
        let unused_at = if is_pushing { None } else { delete_unused(ctx, &plan).await? };
        Ok(retry_at.into_iter().chain(unused_at).min().map(|due| due.duration_since(app.now())).into())
    }

    fn may_forget(_: &App, _: &ActorKey, memory: &mut Memory) -> bool {
        memory.attempts.is_empty() && memory.unused.is_empty()
    }
}

impl Explain for PackageChartsKind {
    fn next_steps(_: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        cache.components.get(name)?;
        let plan = package::plan(cache, name);
        let pushes =
            plan.missing.values().map(|it| format!("Push the chart of PackageRevision {}.", it.name));
        let unused = plan.unused_versions.iter().chain(&plan.unused_bindings);
        Some(pushes.chain(unused.map(|it| format!("Delete {} after --stale-grace.", it.name))).collect())
    }
}

/// Takes the result of the last push, and starts the next, the highest revision first. Returns when a retry is due.
fn start_next(ctx: &mut Context<PackageChartsKind>, plan: &Plan) -> Option<Moment> {
    let (now, found, jitter) = (ctx.app.now(), ctx.found.take(), ctx.rng.f64());
    let mut memory = ctx.memory();
    let Some(Ok(to)) = &plan.destination else {
        memory.attempts.clear();
        return None;
    };
    let subject = |it: &Revision| {
        (it.clone(), to.registry.meta.name.clone(), to.registry.meta.generation, to.repository.clone())
    };
    if let Some((attempt, result)) =
        found.and_then(|(number, result)| Some((memory.attempts.get_mut(&number)?, result)))
    {
        attempt.failure = result.err();
        let wait = retry::JOB
            .delay(attempt.count, jitter)
            .max(attempt.failure.as_ref().and_then(|it| it.retry_after).unwrap_or_default());
        attempt.retry_at = attempt.failure.as_ref().is_none_or(Skip::may_pass).then_some(now + wait);
    }
    memory.attempts.retain(|number, it| {
        plan.missing.get(number).is_some_and(|revision| subject(revision) == it.subject)
    });
    if ctx.is_background_running {
        return None;
    }
    let is_due =
        |number: &i64| memory.attempts.get(number).is_none_or(|it| it.retry_at.is_some_and(|at| at <= now));
    let Some((&number, revision)) = plan.missing.iter().rev().find(|(number, _)| is_due(number)) else {
        return memory.attempts.values().filter_map(|it| it.retry_at).min();
    };
    let attempt = memory.attempts.entry(number).or_insert(Attempt {
        subject: subject(revision),
        failure: None,
        count: 0,
        retry_at: None,
    });
    (attempt.count, attempt.retry_at) = (attempt.count + 1, Some(now + retry::LONGEST));
    drop(memory);
    let push = push(ctx.app.clone(), ctx.key.object.clone(), to.clone(), number, revision.name.clone());
    ctx.run_in_background(&super::resource_of(&to.registry), async move { (number, push.await) });
    None
}

async fn report(
    ctx: &Context<PackageChartsKind>,
    component: &CachedComponent,
    plan: &Plan,
) -> Result<(), ReconcileError> {
    let (app, meta, stored) = (&ctx.app, &component.meta, component.conditions.get());
    let wanted = {
        let memory = ctx.memory();
        package::condition(plan, |number| Some(&*memory.attempts.get(&number)?.failure.as_ref()?.message))
    };
    let updated =
        wanted.and_then(|wanted| condition::updated(&stored, &[wanted], meta.generation, app.clock.wall()));
    let Some(conditions) = updated else { return Ok(()) };
    let expect = Expect::unchanged(meta);
    app.api
        .merge_status::<Component>(&meta.name, expect, json!({ "conditions": conditions, "discovery": null }))
        .await?;
    super::announce::<Component>(app, meta, condition::find(&stored, TYPE), &conditions);
    Ok(())
}

/// Deletes the objects that have been unused for `--stale-grace`, because clusters may still need their charts, and a
/// backup is restored in any order. Returns when the next one is due.
async fn delete_unused(
    ctx: &Context<PackageChartsKind>,
    plan: &Plan,
) -> Result<Option<Moment>, ReconcileError> {
    let (app, now) = (&ctx.app, ctx.app.now());
    let since = {
        let mut memory = ctx.memory();
        let unused = plan.unused_versions.iter().chain(&plan.unused_bindings);
        memory.unused =
            unused.map(|it| (it.uid.clone(), memory.unused.get(&it.uid).copied().unwrap_or(now))).collect();
        memory.unused.clone()
    };
    let due = |since: &Moment| (*since + app.options.target.stale_grace).max(app.quiet_until());
    let is_due = |meta: &&Meta| due(&since[&meta.uid]) <= now;
    for meta in plan.unused_versions.iter().filter(is_due) {
        app.api.delete::<ComponentVersion>(&meta.name, Expect::unchanged(meta)).await?;
    }
    for meta in plan.unused_bindings.iter().filter(is_due) {
        // The watch may not show a new version yet.
        let (name, field) = (&ctx.key.object, "spec.componentRef.name");
        let versions = app.api.list_by::<ComponentVersion>(Some(&name.namespace), field, &name.name).await?;
        if let Some(unseen) = versions
            .iter()
            .map(|it| Meta::of(&it.metadata).name)
            .find(|it| app.cache.read().component_versions.get(it).is_none())
        {
            return Err(ReconcileError::Outdated(unseen));
        }
        app.api.delete::<RenderBinding>(&meta.name, Expect::same(&meta.uid)).await?;
    }
    Ok(since.values().map(due).filter(|due| *due > now).min())
}

/// Makes the chart and the ComponentVersion of one revision, within the memory budget.
async fn push(
    app: Arc<App>,
    component: ObjectName,
    to: Destination,
    number: i64,
    revision: ObjectName,
) -> Result<(), Skip> {
    let work =
        Work { object: &revision, sort: &to.registry.hostname.host, subject: "chart", need: Need::Unknown };
    let attempt = |reservation| push_within(&app, (&component, &revision), &to, number, reservation);
    work.run::<PackageRevision, _, _>(&app, attempt).await.map_err(|halted| unavailable(halted.message))?
}

/// Each step may be repeated.
async fn push_within(
    app: &App,
    (component, revision): (&ObjectName, &ObjectName),
    to: &Destination,
    number: i64,
    reservation: Reservation,
) -> Result<(), Skip> {
    let content = write(app, app.api.get::<PackageRevisionResources>(revision)).await?;
    let content =
        content.filter(|it| app.has_porch() || ContentMeta::of(&it.metadata).published_as() == Some(number));
    let files =
        content.ok_or_else(|| unavailable("its published files are missing: restore them"))?.spec.resources;
    let invalid = |why: String| Skip::new(SkipReason::InvalidChart, why);
    let hash = move || {
        let fits = package_core::files::take_memory(&files, &reservation.allowance);
        fits.map(|()| (package::tag(number, &content_hash(&files)), files))
    };
    let hashed = app.cpu.run(hash).await.map_err(|panicked| invalid(panicked.to_string()))?;
    let (tag, files) = hashed.map_err(|error| invalid(error.to_string()))?;

    let target = Repository::open(app, &to.registry, &to.repository).await?;
    let head = || async {
        app.patient_registry
            .head(&target.endpoint, target.name, &Reference::tag(&tag))
            .await
            .map_err(|error| target.skip(&error))
    };
    let held = head().await?;
    let known = package::known_digest(&app.cache.read(), component, &tag);
    let known = known.or_else(|| held.as_ref().map(Digest::to_string));
    let files = Arc::new(files);
    if known.is_none() && from_git::is_from_git(&app.cache.read(), revision) {
        refuse_renumbered(app, &target, to, (component, &tag)).await?;
        refuse_emptied(app, component, number, files.clone()).await?;
    }
    let name = discovery::names::sanitize(&component.name, 63);
    let rendered = app.cpu.run(move || render(&name, number, &files, known.as_deref())).await;
    let (artifact, metadata) =
        rendered.unwrap_or_else(|panicked| Err(panicked.to_string())).map_err(invalid)?;
    let refuse_other = |found: Option<Digest>| match found {
        Some(other) if other != *artifact.digest() => Err(unavailable(format!(
            "{} holds another chart, which is never overwritten: delete the tag",
            to.coordinates(&tag)
        ))),
        _ => Ok(()),
    };
    // Before the RenderArtifact exists, because it would delete the other chart in the end.
    refuse_other(held)?;
    let record = bind(app, ("Component", component, revision), to, &tag).await?;
    refuse_other(head().await?)?;
    // Even if the tag has this chart, because the registry may have lost its layer.
    target.push(&tag, &artifact).await?;
    record_push(app, &record, artifact.digest()).await?;

    let found = Found::of_chart(&component.name, &target.endpoint, target.name, artifact.digest(), metadata);
    let found = Found { annotations: vec![(PACKAGE_CHART_ANNOTATION, tag.clone())], ..found };
    objects::create_version(app, component, &format!("v{number}"), artifact.digest(), found).await
}

/// Renders the chart of a revision, in the first format if that has the `known` digest. Another digest would upgrade its workloads.
fn render(
    name: &str,
    number: i64,
    files: &Files,
    known: Option<&str>,
) -> Result<(Artifact, ChartMetadata), String> {
    let pack = |chart: RenderedChart| {
        let metadata = ChartMetadata { name: chart.name, version: chart.version, ..ChartMetadata::default() };
        (Artifact::chart(chart.config, chart.tgz, &chart.annotations), metadata)
    };
    if let Some(known) = known
        && let Ok(first) = package_core::chart::render_first_format(name, number, files).map(pack)
        && first.0.digest().as_str() == known
    {
        return Ok(first);
    }
    package_core::chart::render(name, number, files).map(pack)
}

/// Creates `object` as `name`. Returns `None` if that exists.
async fn ensure<K: Namespaced>(app: &App, name: &ObjectName, mut object: K) -> Result<Option<K>, ApiError> {
    (object.meta_mut().namespace, object.meta_mut().name) =
        (Some(name.namespace.to_string()), Some(name.name.to_string()));
    match app.api.create(&object).await {
        Err(ApiError { problem: Problem::AlreadyExists, .. }) => Ok(None),
        created => created.map(Some),
    }
}

/// Creates the RenderBinding and then the RenderArtifact, so that no push can leave a tag behind. Returns the artifact.
pub(super) async fn bind(
    app: &App,
    (owner_kind, component, revision): (&str, &ObjectName, &ObjectName),
    to: &Destination,
    tag: &str,
) -> Result<CachedRenderArtifact, Skip> {
    let coordinates = to.coordinates(tag);
    let name = component.sibling(names::artifact_at(&component.namespace, &coordinates));
    let registry_ref = Some(to.registry.meta.name.reference_from(&component.namespace));
    let mut binding = RenderBinding::new(
        "",
        RenderBindingSpec {
            render_artifact_ref: LocalReference { name: name.name.to_string() },
            owner_kind: owner_kind.to_owned(),
            owner_name: component.name.to_string(),
            owner_namespace: component.namespace.to_string(),
            registry_ref: registry_ref.clone(),
        },
    );
    binding.metadata.owner_references = objects::owners(app, component);
    let mut artifact = RenderArtifact::new(
        "",
        RenderArtifactSpec {
            base_url: coordinates.base_url.to_string(),
            repository: to.repository.clone(),
            tag: tag.to_owned(),
            render_task_ref: revision.name.to_string(),
            registry_ref,
        },
    );
    artifact.metadata.finalizers = Some(vec![RENDER_ARTIFACT_FINALIZER.to_owned()]);
    let stored = write(app, async {
        ensure(app, &component.sibling(format!("{}-{}", name.name, hash8(&component.name))), binding).await?;
        match ensure(app, &name, artifact).await? {
            None => app.api.get(&name).await,
            created => Ok(created),
        }
    });
    match stored.await?.as_ref().map(CachedRenderArtifact::from) {
        Some(stored) if *stored.coordinates == coordinates => Ok(stored),
        _ => Err(unavailable(format!("RenderArtifact {name} is being deleted, or belongs to another chart"))),
    }
}

/// Writes the `digest` of a pushed chart to its RenderArtifact.
pub(super) async fn record_push(
    app: &App,
    record: &CachedRenderArtifact,
    digest: &Digest,
) -> Result<(), Skip> {
    let stored = record.status.get();
    let status = solar_api::RenderArtifactStatus {
        digest: Some(digest.to_string()),
        chart_url: Some(record.address()),
        ..stored.clone()
    };
    let (status, expect) = (record.summarized(status, app.clock.wall()), Expect::same(&record.meta.uid));
    write(app, app.api.write_status::<RenderArtifact, _>(&record.meta.name, expect, &stored, &status))
        .await
        .map(drop)
}
