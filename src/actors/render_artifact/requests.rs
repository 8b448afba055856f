//! Serves the requests to an artifact's actor in order: Bind, Unbind, MarkReplaced, OpenPush, RecordSignatures, Pushed,
//! PushFailed.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;

use futures::TryFutureExt as _;
use kube::Resource as _;
use kube::api::ObjectMeta;
use object_actors::{Context, Received};
use serde_json::{Value, json};
use solar_api::names::RENDER_ARTIFACT_FINALIZER;
use solar_api::{
    ChartSignatures, LocalReference, RenderArtifact, RenderArtifactSpec, RenderArtifactStatus, RenderBinding,
    RenderBindingSpec, Target,
};
use solar_core::charts::coordinates::Coordinates;
use solar_core::naming::object::ObjectName;
use solar_core::naming::{labels, names};
use solar_core::render_artifact::{
    self, BindDecision, BindingChange, CachedRenderArtifact, Owner, PushDecision, UnbindDecision, Written,
};
use solar_core::render_binding::{CachedRenderBinding, Replaced};
use solar_core::store::actor::ActorKey;
use solar_core::targets::BindAnswer;
use solar_core::time::retry;
use tokio::sync::oneshot;

use super::api::{delete_binding, read, repin};
use super::batch::{next_batch, write_together};
use super::check;
use super::memory::RenderArtifactKind;
use super::own::{keep_artifact, keep_binding, known, with_view, write_status};
use crate::actors::shared::error::ReconcileError;
use crate::actors::shared::references::{controlled_by, refer_to_registry};
use crate::adapters::kubernetes::{ApiError, Expect, Problem};
use crate::messages::render_artifact::{ArtifactMessage, HeldTicket, OpenTicket};
use crate::messages::target::TargetMessage;

/// Maximum number of names that are tried for one binding. The next name is tried only if other objects have all
/// earlier ones.
const MAX_NAMES: usize = 16;

/// Maximum requests in one reconcile, besides requests that waited for a check. Otherwise the reconcile would take too long
/// for thousands of Binds.
const MAX_REQUESTS: usize = 64;

/// A message with its sender.
pub(super) type Request = Received<ActorKey, ArtifactMessage>;

/// The error of a request that was not served, and the request itself if another attempt makes sense.
struct Unserved {
    error: ReconcileError,
    request: Option<Request>,
}

/// Serves the requests. A failed request does not hold up the others, unless the API server is unavailable: then all
/// wait for the next reconcile.
pub(super) async fn serve_all(ctx: &mut Context<RenderArtifactKind>) -> Result<(), ReconcileError> {
    // All requests that waited for a check are served in this reconcile, because the result of the check is not valid
    // in the next one.
    let mut left = MAX_REQUESTS + take_back_waiting(ctx);
    let (mut first_error, mut is_api_unavailable) = (None, false);
    while left > 0 && !is_api_unavailable {
        let batch = next_batch(ctx);
        if batch.is_empty() {
            break;
        }
        left = left.saturating_sub(batch.len());
        let written = write_together(ctx, &batch).await;
        for (request, written) in batch.into_iter().zip(written) {
            // Requests that are not served stay in the memory until the end, in case this reconcile is aborted.
            if is_api_unavailable && written.is_none() {
                ctx.memory().unserved.push(request);
            } else if let Err(unserved) = serve(ctx, request, written.unwrap_or(Ok(()))).await {
                ctx.memory().unserved.extend(unserved.request);
                is_api_unavailable |= unserved.error.is_api_unavailable();
                first_error.get_or_insert(unserved.error);
            }
        }
    }
    let unserved = std::mem::take(&mut ctx.memory().unserved);
    put_back(ctx, unserved);
    first_error.map_or(Ok(()), Err)
}

/// Moves the requests that waited for a check to the front. Returns how many there are.
fn take_back_waiting(ctx: &Context<RenderArtifactKind>) -> usize {
    let (waiting, unserved) = {
        let mut memory = ctx.memory();
        let waiting =
            if memory.core.task().is_some() { Vec::new() } else { std::mem::take(&mut memory.waiting) };
        (waiting, std::mem::take(&mut memory.unserved))
    };
    let count = unserved.len() + waiting.len();
    put_back(ctx, unserved);
    put_back(ctx, waiting);
    count
}

/// Puts requests back at the front, in their order.
fn put_back(ctx: &Context<RenderArtifactKind>, requests: Vec<Request>) {
    for request in requests.into_iter().rev() {
        ctx.put_back(request);
    }
}

/// Serves one request. `written` is an error if its binding could not be written with its batch.
async fn serve(
    ctx: &mut Context<RenderArtifactKind>,
    request: Request,
    written: Result<(), ReconcileError>,
) -> Result<(), Unserved> {
    {
        let mut memory = ctx.memory();
        memory.core.bindings_may_change();
        memory.waiting.retain(|earlier| earlier.from != request.from);
        // An earlier request of the same sender would be put back behind this one, and undo it.
        let topic = request.message.topic();
        memory.unserved.retain(|earlier| earlier.from != request.from || earlier.message.topic() != topic);
    }
    match &request.message {
        ArtifactMessage::Bind { .. } => serve_bind(ctx, request, written).await,
        ArtifactMessage::Unbind { owner } => match unbind(ctx, owner).await {
            Ok(()) => {
                reply(ctx, &request.from, TargetMessage::Unbound);
                Ok(())
            }
            // The sender repeats the request.
            Err(error) if error.refusal().is_some() => Err(Unserved { error, request: None }),
            Err(error) => Err(Unserved { error, request: Some(request) }),
        },
        ArtifactMessage::MarkReplaced { owner, replaced } => {
            match ready(written).and_then(|()| mark_replaced(ctx, owner, *replaced)).await {
                // The Target repeats the request.
                Err(error) if error.refusal().is_some() => Err(Unserved { error, request: None }),
                Err(error) => Err(Unserved { error, request: Some(request) }),
                Ok(()) => Ok(()),
            }
        }
        ArtifactMessage::OpenPush { .. } => serve_open_push(ctx, request).await,
        ArtifactMessage::RecordSignatures { ticket, signatures, .. } => {
            match record_signatures(ctx, *ticket, signatures).await {
                Ok(recorded) => {
                    if let (ArtifactMessage::RecordSignatures { reply, .. }, Some(all)) =
                        (request.message, recorded)
                    {
                        // The job may have ended.
                        let _ = reply.send(all);
                    }
                    Ok(())
                }
                Err(error) => Err(Unserved { error, request: Some(request) }),
            }
        }
        ArtifactMessage::Pushed { ticket, digest, signatures, .. } => {
            match pushed(ctx, *ticket, digest, signatures.as_deref()).await {
                Ok(()) => {
                    if let ArtifactMessage::Pushed { done, .. } = request.message {
                        // The job may have ended.
                        let _ = done.send(());
                    }
                    Ok(())
                }
                Err(error) => Err(Unserved { error, request: Some(request) }),
            }
        }
        ArtifactMessage::PushFailed { ticket } => {
            close_ticket(ctx, *ticket);
            Ok(())
        }
        ArtifactMessage::Unfetched => {
            let (artifact, now) = (known(ctx), ctx.app.now());
            let mut memory = ctx.memory();
            memory.core.notice(artifact.as_deref(), now);
            memory.core.unfetched(now);
            Ok(())
        }
    }
}

async fn serve_bind(
    ctx: &mut Context<RenderArtifactKind>,
    request: Request,
    written: Result<(), ReconcileError>,
) -> Result<(), Unserved> {
    let ArtifactMessage::Bind { owner, coordinates, registry, render_task } = &request.message else {
        return Ok(());
    };
    let bound = ready(written).and_then(|()| bind(ctx, owner, coordinates, registry, render_task)).await;
    let answer = match bound {
        Ok(Some(answer)) => answer,
        Ok(None) => {
            let registry = registry.clone();
            ctx.memory().waiting.push(request);
            check::for_bind(ctx, registry);
            return Ok(());
        }
        // The namespace is being deleted, and the Target with it, so this will never be allowed.
        Err(error) if is_namespace_terminating(&error) => {
            return Err(Unserved { error, request: None });
        }
        Err(error) => match error.refusal() {
            Some(cause) => BindAnswer::Refused { retry_after: retry::AFTER_REFUSAL, cause },
            None => return Err(Unserved { error, request: Some(request) }),
        },
    };
    reply(ctx, &request.from, TargetMessage::BindAnswered { registry: registry.clone(), answer });
    Ok(())
}

async fn serve_open_push(ctx: &Context<RenderArtifactKind>, request: Request) -> Result<(), Unserved> {
    let Received { from, at, message } = request;
    let ArtifactMessage::OpenPush { request, held, reply } = message else { return Ok(()) };
    if reply.is_closed() {
        return Ok(());
    }
    match open_push(ctx, &request).await {
        Ok(answer) => {
            hand_over(ctx, &held, reply, answer);
            Ok(())
        }
        Err(error) => {
            let message = ArtifactMessage::OpenPush { request, held, reply };
            Err(Unserved { error, request: Some(Received { from, at, message }) })
        }
    }
}

/// Answers a job. The ticket is stored before the answer is sent, so that it can be returned whenever the job ends.
fn hand_over(
    ctx: &Context<RenderArtifactKind>,
    held: &HeldTicket,
    reply: oneshot::Sender<PushDecision>,
    answer: PushDecision,
) {
    let put = |open| drop(held.send_replace(open));
    if let PushDecision::Granted { ticket, .. } = &answer {
        put(Some(OpenTicket {
            artifact: ctx.key.object.clone(),
            ticket: ticket.id,
            written: Written::Nothing,
        }));
        ctx.memory().held = Some(held.subscribe());
    }
    if let Err(PushDecision::Granted { ticket, .. }) = reply.send(answer) {
        // The job has ended, and the pool may have checked for a ticket before it was stored.
        put(None);
        ctx.memory().core.close_ticket(ticket.id, Written::Nothing);
    }
}

fn is_namespace_terminating(error: &ReconcileError) -> bool {
    matches!(error, ReconcileError::Api(ApiError { problem: Problem::NamespaceTerminating, .. }))
}

fn reply(ctx: &Context<RenderArtifactKind>, to: &ActorKey, answer: TargetMessage) {
    // A Target without an answer repeats the request.
    if let Err(undelivered) = ctx.send(to, answer) {
        tracing::debug!(%to, %undelivered, "an answer was not delivered");
    }
}

/// Serves a Bind. Returns `None` if it waits for a check of the tag.
async fn bind(
    ctx: &mut Context<RenderArtifactKind>,
    owner: &Owner,
    coordinates: &Coordinates,
    registry: &ObjectName,
    render_task: &str,
) -> Result<Option<BindAnswer>, ReconcileError> {
    let now = ctx.app.now();
    let decision =
        with_view(ctx, |view, memory| render_artifact::bind(view, memory, owner, coordinates, registry, now));
    let (binding, create_artifact) = match decision {
        BindDecision::Collision { with } => return Ok(Some(BindAnswer::Collision { with })),
        BindDecision::Terminating { retry_after, cause } => {
            return Ok(Some(BindAnswer::Terminating { retry_after, cause }));
        }
        BindDecision::CheckTagFirst => return Ok(None),
        BindDecision::Proceed { binding, create_artifact } => (binding, create_artifact),
    };
    change_binding(ctx, owner, registry, binding).await?;
    if create_artifact && let Some(with) = create(ctx, owner, coordinates, registry, render_task).await? {
        unbind(ctx, owner).await?;
        return Ok(Some(BindAnswer::Collision { with }));
    }
    Ok(Some(BindAnswer::Bound))
}

async fn change_binding(
    ctx: &Context<RenderArtifactKind>,
    owner: &Owner,
    registry: &ObjectName,
    change: BindingChange,
) -> Result<(), ReconcileError> {
    match change {
        BindingChange::None => Ok(()),
        BindingChange::Correct(old) => {
            correct(ctx, owner, &old, refer_to_registry(&ctx.key.object.namespace, registry), None).await
        }
        BindingChange::Recreate(old) => {
            delete_binding(ctx, &old).await?;
            create_binding(ctx, owner, registry).await
        }
        BindingChange::Create => create_binding(ctx, owner, registry).await,
    }
}

pub(super) async fn mark_replaced(
    ctx: &Context<RenderArtifactKind>,
    owner: &Owner,
    replaced: Replaced,
) -> Result<(), ReconcileError> {
    repoint(ctx, owner).await?;
    for binding in with_view(ctx, |view, _| render_artifact::not_marked_replaced(view, owner, replaced)) {
        correct(ctx, owner, &binding, json!({}), Some(replaced)).await?;
    }
    Ok(())
}

/// Makes the bindings of `owner` name its current Registry, if that can delete the tag.
async fn repoint(ctx: &Context<RenderArtifactKind>, owner: &Owner) -> Result<(), ReconcileError> {
    for (binding, registry) in with_view(ctx, |view, _| render_artifact::to_repoint(view, owner)) {
        patch_binding(ctx, &binding, refer_to_registry(&ctx.key.object.namespace, &registry)).await?;
    }
    Ok(())
}

/// Applies `change` to the binding, sets its owner reference, and records `replaced` in it.
async fn correct(
    ctx: &Context<RenderArtifactKind>,
    owner: &Owner,
    binding: &CachedRenderBinding,
    mut change: Value,
    replaced: Option<Replaced>,
) -> Result<(), ReconcileError> {
    change["metadata"] = json!({
        "annotations": Replaced::annotations(replaced),
        "ownerReferences": [controlled_by::<Target>(&owner.target, &owner.uid)],
    });
    patch_binding(ctx, binding, change).await
}

async fn patch_binding(
    ctx: &Context<RenderArtifactKind>,
    binding: &CachedRenderBinding,
    change: Value,
) -> Result<(), ReconcileError> {
    let meta = &binding.meta;
    let patched: RenderBinding = ctx.app.api.merge(&meta.name, Expect::unchanged(meta), change).await?;
    keep_binding(ctx, &patched);
    Ok(())
}

/// Creates the binding under the first free name.
async fn create_binding(
    ctx: &Context<RenderArtifactKind>,
    owner: &Owner,
    registry: &ObjectName,
) -> Result<(), ReconcileError> {
    for name in names::bindings(&ctx.key.object.name, &owner.target.name).take(MAX_NAMES) {
        if with_view(ctx, |view, _| view.bindings.is_taken(&name)) {
            continue;
        }
        match ctx.app.api.create(&new_binding(ctx, owner, registry, name)).await {
            Ok(created) => {
                keep_binding(ctx, &created);
                return Ok(());
            }
            Err(ApiError { problem: Problem::AlreadyExists, .. }) => {
                // The watch was behind.
                read(ctx).await?;
                if with_view(ctx, |view, _| view.bindings.of_owner(&owner.target).next().is_some()) {
                    break;
                }
            }
            Err(error) => return Err(error.into()),
        }
    }
    // The request is reconsidered with what is known now.
    Err(ReconcileError::Outdated(ctx.key.object.clone()))
}

pub(super) fn new_binding(
    ctx: &Context<RenderArtifactKind>,
    owner: &Owner,
    registry: &ObjectName,
    name: String,
) -> RenderBinding {
    RenderBinding {
        metadata: ObjectMeta {
            name: Some(name),
            namespace: Some(ctx.key.object.namespace.to_string()),
            labels: inherited_labels(ctx, owner),
            owner_references: Some(vec![controlled_by::<Target>(&owner.target, &owner.uid)]),
            ..ObjectMeta::default()
        },
        spec: RenderBindingSpec {
            render_artifact_ref: LocalReference { name: ctx.key.object.name.to_string() },
            owner_kind: Target::kind(&()).into_owned(),
            owner_name: owner.target.name.to_string(),
            owner_namespace: owner.target.namespace.to_string(),
            registry_ref: Some(registry.reference_from(&ctx.key.object.namespace)),
        },
    }
}

fn inherited_labels(ctx: &Context<RenderArtifactKind>, owner: &Owner) -> Option<BTreeMap<String, String>> {
    let cache = ctx.app.cache.read();
    labels::inherited(&ctx.app.options.inherit_labels, &cache.targets.get(&owner.target)?.labels)
}

/// Creates the artifact for its first Target, `owner`. If the name belongs to an artifact with other coordinates, returns
/// those.
async fn create(
    ctx: &Context<RenderArtifactKind>,
    owner: &Owner,
    coordinates: &Coordinates,
    registry: &ObjectName,
    render_task: &str,
) -> Result<Option<Coordinates>, ReconcileError> {
    let annotations = super::second_writer::annotations(&ctx.app.cache.read(), owner, coordinates, registry);
    let artifact = RenderArtifact {
        metadata: ObjectMeta {
            annotations,
            name: Some(ctx.key.object.name.to_string()),
            namespace: Some(ctx.key.object.namespace.to_string()),
            labels: inherited_labels(ctx, owner),
            finalizers: Some(vec![RENDER_ARTIFACT_FINALIZER.to_owned()]),
            ..ObjectMeta::default()
        },
        spec: RenderArtifactSpec {
            base_url: coordinates.base_url.to_string(),
            repository: coordinates.repository.to_string(),
            tag: coordinates.tag.to_string(),
            render_task_ref: render_task.to_owned(),
            registry_ref: Some(registry.reference_from(&ctx.key.object.namespace)),
        },
        status: None,
    };
    match ctx.app.api.create(&artifact).await {
        Ok(created) => {
            keep_artifact(ctx, &created);
            let now = ctx.app.now();
            ctx.memory().core.created(created.metadata.uid.as_deref().unwrap_or_default(), now);
            Ok(None)
        }
        Err(ApiError { problem: Problem::AlreadyExists, .. }) => {
            read(ctx).await?;
            let found = known(ctx).map(|artifact| (*artifact.coordinates).clone());
            match found {
                None => Err(ReconcileError::Outdated(ctx.key.object.clone())),
                Some(found) => Ok((found != *coordinates).then_some(found)),
            }
        }
        Err(error) => Err(error.into()),
    }
}

async fn unbind(ctx: &Context<RenderArtifactKind>, owner: &Owner) -> Result<(), ReconcileError> {
    repoint(ctx, owner).await?;
    let now = ctx.app.now();
    let decision = with_view(ctx, |view, memory| render_artifact::unbind(view, memory, owner, now));
    remove_bindings(ctx, decision).await
}

pub(super) async fn remove_bindings(
    ctx: &Context<RenderArtifactKind>,
    decision: UnbindDecision,
) -> Result<(), ReconcileError> {
    if let Some(registry) = decision.repin {
        repin(ctx, &registry).await?;
    }
    for binding in &decision.delete {
        delete_binding(ctx, binding).await?;
    }
    Ok(())
}

async fn open_push(
    ctx: &Context<RenderArtifactKind>,
    request: &render_artifact::PushRequest,
) -> Result<PushDecision, ReconcileError> {
    let decide = || {
        let now = ctx.app.now();
        with_view(ctx, |view, memory| render_artifact::open_push(view, memory, request, now))
    };
    let mut decision = decide();
    if decision == PushDecision::ReadFirst {
        read(ctx).await?;
        decision = decide();
    }
    Ok(decision)
}

/// Returns the artifact that the open ticket was issued for, unless it was replaced.
fn artifact_of(ctx: &Context<RenderArtifactKind>, ticket: u64) -> Option<Arc<CachedRenderArtifact>> {
    let open = ctx.memory().core.ticket().cloned().filter(|open| open.id == ticket)?;
    known(ctx).filter(|artifact| Some(&artifact.meta.uid) == open.artifact_uid.as_ref())
}

/// Adds `signatures` to the status, and returns all that it has. Returns `None` if the ticket is not valid.
async fn record_signatures(
    ctx: &Context<RenderArtifactKind>,
    ticket: u64,
    signatures: &[ChartSignatures],
) -> Result<Option<Vec<ChartSignatures>>, ReconcileError> {
    let Some(artifact) = artifact_of(ctx, ticket) else { return Ok(None) };
    let mut wanted = RenderArtifactStatus { chart_url: Some(artifact.address()), ..artifact.status.get() };
    for signatures in signatures {
        if !wanted.signatures.contains(signatures) {
            wanted.signatures.push(signatures.clone());
        }
    }
    write_status(ctx, &artifact, &wanted).await?;
    Ok(Some(wanted.signatures))
}

/// Writes the digest into the status of the artifact that the ticket was issued for, and of no other.
async fn pushed(
    ctx: &Context<RenderArtifactKind>,
    ticket: u64,
    digest: &str,
    signatures: Option<&ChartSignatures>,
) -> Result<(), ReconcileError> {
    if let Some(artifact) = artifact_of(ctx, ticket) {
        let mut wanted = RenderArtifactStatus {
            digest: Some(digest.to_owned()),
            chart_url: Some(artifact.address()),
            ..artifact.status.get()
        };
        if let Some(signatures) = signatures {
            wanted.signatures = vec![signatures.clone()];
        }
        write_status(ctx, &artifact, &wanted).await?;
        let mut memory = ctx.memory();
        // The tag is in use again, so the progress of an earlier cleanup is obsolete.
        memory.progress = Arc::default();
        if artifact.meta.terminating {
            memory.core.tag_seen(&artifact.meta.uid);
        }
    }
    ctx.memory().core.close_ticket(ticket, Written::Answered);
    Ok(())
}

/// Closes the ticket `id`, whose job has ended without a successful push.
pub(super) fn close_ticket(ctx: &Context<RenderArtifactKind>, id: u64) {
    let now = ctx.app.now();
    let mut memory = ctx.memory();
    let written = match memory.held.as_ref().and_then(|held| held.borrow().as_ref().map(|open| open.written))
    {
        // The last write may be more recent than noted, because of a quick retry.
        None | Some(Written::Unanswered(_)) => Written::Unanswered(now),
        Some(written) => written,
    };
    memory.core.close_ticket(id, written);
}
