//! Answers to the requests of Targets and jobs. Each is decided on a fresh view in the actor's single reconcile.

use std::sync::Arc;
use std::time::Duration;

use super::cleanup::CleanupProblem;
use super::memory::{ArtifactMemory, BackgroundTask, Reads, Start, Ticket};
use super::repointing::{current_registry, repointed};
use super::view::{Bindings, View};
use crate::charts::coordinates::Coordinates;
use crate::naming::object::ObjectName;
use crate::render_artifact::CachedRenderArtifact;
use crate::render_binding::{CachedRenderBinding, Replaced};
use crate::time::moment::Moment;

/// A Target that uses an artifact.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner {
    /// The Target.
    pub target: ObjectName,
    /// Its uid.
    pub uid: Box<str>,
}

/// The result of a request to bind.
#[derive(Clone, Debug, PartialEq)]
pub enum BindDecision {
    /// The name belongs to an artifact with other coordinates. Nothing is created.
    Collision {
        /// The coordinates of that artifact.
        with: Coordinates,
    },
    /// The artifact is being cleaned up. Nothing is created.
    Terminating {
        /// When the Target should ask again.
        retry_after: Duration,
        /// The current state of the cleanup.
        cause: String,
    },
    /// The registry cannot delete the tag. Read the tag with the credentials of the Target's Registry, store the
    /// [`TagCheck`](super::TagCheck), and decide again in the same reconcile. If the tag still has the artifact's
    /// digest, it can be bound again.
    CheckTagFirst,
    /// Change the binding, then create the artifact if it does not exist.
    Proceed {
        /// The change of the binding.
        binding: BindingChange,
        /// Whether to create the artifact.
        create_artifact: bool,
    },
}

/// A change of a binding.
#[derive(Clone, Debug, PartialEq)]
pub enum BindingChange {
    /// No change.
    None,
    /// Create the binding.
    Create,
    /// Delete the binding and create it again, because it belongs to an earlier owner of the same name. It is never
    /// patched: the garbage collector of older API servers deletes by uid alone.
    Recreate(Arc<CachedRenderBinding>),
    /// Patch the binding: it names another Registry, marks the chart as replaced, or has lost its owner reference.
    Correct(Arc<CachedRenderBinding>),
}

/// When a Target asks again after the answer Terminating.
const REBIND_DELAY: Duration = Duration::from_secs(5);

/// Decides a request to bind.
pub fn bind(
    view: &View<'_>,
    memory: &mut ArtifactMemory,
    owner: &Owner,
    coordinates: &Coordinates,
    registry: &ObjectName,
    now: Moment,
) -> BindDecision {
    if let Some(existing) = &view.artifact {
        if let Some(with) = other_coordinates(existing, coordinates) {
            return BindDecision::Collision { with };
        }
        // A binding that another client has just deleted still counts: no cleanup has begun since.
        let is_held = memory.life.last_binding.is_some()
            || view.bindings.values().any(|binding| !binding.meta.terminating);
        if existing.meta.terminating
            && (!is_held || memory.is_cleaning_up())
            && let Some(wait) = cleaned_up(existing, memory, registry, now)
        {
            return wait;
        }
    }
    // The binding is found by its owner. Its name contains a short hash, so another Target may have the name.
    let found = view.bindings.of_owner(&owner.target).filter(|binding| !binding.meta.terminating);
    let binding = match found.max_by_key(|binding| (belongs_to(binding, owner), has_no_owner(binding))) {
        None => BindingChange::Create,
        Some(binding) if !belongs_to(binding, owner) && !has_no_owner(binding) => {
            BindingChange::Recreate(binding.clone())
        }
        Some(binding)
            if has_no_owner(binding)
                || binding.registry.as_ref() != Some(registry)
                || binding.replaced.is_some() =>
        {
            BindingChange::Correct(binding.clone())
        }
        Some(_) => BindingChange::None,
    };
    BindDecision::Proceed { binding, create_artifact: view.artifact.is_none() }
}

/// Returns the answer while the tag is being deleted, or `None` if the cleanup cannot go on and the artifact can be bound.
fn cleaned_up(
    artifact: &CachedRenderArtifact,
    memory: &mut ArtifactMemory,
    registry: &ObjectName,
    now: Moment,
) -> Option<BindDecision> {
    let (problem, cause) = memory.attempts().and_then(|attempts| attempts.problem.clone()).unzip();
    let mut cause = cause.unwrap_or_else(|| "the old tag is being deleted".to_owned());
    let mut retry_after = REBIND_DELAY;
    match problem {
        // The new binding names a Registry. With that, the tag is checked, and pushed again if it is gone.
        Some(CleanupProblem::NoCredentials) if is_quiet(memory, now) => return None,
        Some(CleanupProblem::Refused) if artifact.status.get().digest.is_some() && is_quiet(memory, now) => {
            let tag_check = memory
                .tag_check
                .as_ref()
                .filter(|seen| seen.uid == artifact.meta.uid && seen.registry == *registry);
            match tag_check.map(|seen| &seen.found) {
                None => return Some(BindDecision::CheckTagFirst),
                Some(Ok(found)) if *found == artifact.status.get().digest => {
                    memory.tag_seen(&artifact.meta.uid);
                    return None;
                }
                Some(Ok(found)) => {
                    let found = found.as_deref().unwrap_or("nothing");
                    cause = format!("{cause}; the tag now holds {found}");
                }
                Some(Err(failed)) => {
                    cause = format!("{cause}; the tag cannot be checked: {}", failed.cause);
                    retry_after = failed.retry_after.unwrap_or(REBIND_DELAY);
                }
            }
        }
        _ => {}
    }
    Some(BindDecision::Terminating { retry_after, cause })
}

/// Returns whether nothing is deleting the tag now, and no earlier request may still do so.
fn is_quiet(memory: &ArtifactMemory, now: Moment) -> bool {
    !memory.is_cleaning_up() && !memory.write_under_way(now) && now >= memory.writes.quiet_until
}

/// Returns the bindings of `owner` that are not marked with `replaced`, or have lost their owner reference.
pub fn not_marked_replaced(
    view: &View<'_>,
    owner: &Owner,
    replaced: Replaced,
) -> Vec<Arc<CachedRenderBinding>> {
    let bindings = view.bindings.of_owner(&owner.target).filter(|binding| !binding.meta.terminating);
    let not_marked_replaced = bindings.filter(|binding| {
        has_no_owner(binding)
            || (belongs_to(binding, owner) && binding.replaced.as_deref() != Some(&replaced))
    });
    not_marked_replaced.cloned().collect()
}

/// Returns the bindings of `owner` that must name [another Registry](repointed), each with that Registry.
pub fn to_repoint(view: &View<'_>, owner: &Owner) -> Vec<(Arc<CachedRenderBinding>, ObjectName)> {
    let own = view.bindings.of_owner(&owner.target).filter(|it| belongs_to(it, owner) || has_no_owner(it));
    own.filter_map(|it| Some((it.clone(), repointed(view.bindings.cache, it)?.clone()))).collect()
}

/// The steps for a request to unbind, in this order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct UnbindDecision {
    /// The new Registry of the artifact.
    pub repin: Option<ObjectName>,
    /// The bindings to delete.
    pub delete: Vec<Arc<CachedRenderBinding>>,
}

/// Decides a request to unbind. The remaining bindings determine the artifact's Registry before the others are deleted.
///
/// Includes every binding whose spec names the Target, whatever the binding's name, because the Target may wait until
/// none is left. Bindings that another uid controls stay.
pub fn unbind(view: &View<'_>, memory: &mut ArtifactMemory, owner: &Owner, now: Moment) -> UnbindDecision {
    memory.notice(view.artifact.as_deref(), now);
    memory.life.last_binding.take_if(|binding| belongs_to(binding, owner));
    let leaving = view.bindings.of_owner(&owner.target);
    let leaving = leaving.filter(|binding| belongs_to(binding, owner) || has_no_owner(binding));
    let decision = release(view, leaving.cloned().collect());
    if !decision.delete.is_empty() {
        // The reconcile may end without another view of these bindings.
        memory.life.seen_bound = true;
        let is_live = view.artifact.as_ref().is_some_and(|it| !it.meta.terminating);
        memory.life.released_by = is_live.then(|| Box::new(owner.clone()));
    }
    decision
}

/// Decides how to delete the bindings `leaving`. The remaining bindings determine the artifact's Registry first.
///
/// If none of them names one, a leaving binding that names its Target's current Registry does. It may have been
/// [repointed] only just now.
pub fn release(view: &View<'_>, leaving: Vec<Arc<CachedRenderBinding>>) -> UnbindDecision {
    if leaving.is_empty() {
        return UnbindDecision::default();
    }
    let pinned = view.artifact.as_ref().and_then(|artifact| artifact.registry.clone());
    let goes = |binding: &CachedRenderBinding| leaving.iter().any(|it| it.meta.name == binding.meta.name);
    let is_current =
        |it: &CachedRenderBinding| current_registry(view.bindings.cache, it) == it.registry.as_ref();
    let repin = pin(&view.bindings, |binding| !goes(binding))
        .or_else(|| pin(&view.bindings, is_current))
        .filter(|wanted| view.artifact.is_some() && Some(wanted) != pinned.as_ref());
    UnbindDecision { repin, delete: leaving }
}

/// Returns the Registry for the artifact: that of the first binding by name which has one and satisfies `count`.
pub fn pin(bindings: &Bindings<'_>, count: impl Fn(&CachedRenderBinding) -> bool) -> Option<ObjectName> {
    let first = bindings.first(|binding| binding.registry.is_some() && count(binding));
    first.and_then(|binding| binding.registry.clone())
}

/// A job's request to push.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PushRequest {
    /// Address of the chart.
    pub coordinates: Coordinates,
    /// The Target that owns the RenderTask, if there is one.
    pub owner: Option<Owner>,
    /// Digest of the manifest to push.
    pub digest: Option<String>,
}

/// The answer to a request to push.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PushDecision {
    /// Read artifact and bindings from the API server first. So far only the watch has shown them.
    ReadFirst,
    /// The Target does not use the tag.
    NotBound,
    /// The tag is being deleted, or an earlier request may still delete it.
    Terminating,
    /// Another job has the ticket.
    Busy,
    /// The tag already has this digest, so nothing needs to be pushed.
    Known,
    /// The job may push. The ticket is stored in the memory.
    Granted {
        /// The ticket.
        ticket: Ticket,
        /// The known digest of the tag.
        known_digest: Option<String>,
    },
}

/// Decides a request to push, and issues a ticket if it is granted.
pub fn open_push(
    view: &View<'_>,
    memory: &mut ArtifactMemory,
    request: &PushRequest,
    now: Moment,
) -> PushDecision {
    memory.notice(view.artifact.as_deref(), now);
    let busy = memory.writes.ticket.is_some();
    if !busy && memory.reads == Reads::None {
        return PushDecision::ReadFirst;
    }
    let terminating = view.artifact.as_ref().is_some_and(|artifact| artifact.meta.terminating);
    let early = now < memory.writes.quiet_until && (terminating || memory.start == Start::Terminating);
    let under_way = terminating && memory.write_under_way(now);
    let going = terminating && (view.bindings.is_empty() || memory.is_cleaning_up());
    // A check of a live artifact's tag does not interfere, and its result is ignored after a push.
    let is_in_the_way = memory.task.is_some_and(|task| terminating || task == BackgroundTask::Cleanup);
    if early || under_way || is_in_the_way || going {
        return if busy { PushDecision::Busy } else { PushDecision::Terminating };
    }
    if !holds(view, request) {
        return PushDecision::NotBound;
    }
    if request.digest.is_some() && known_digest(view, memory) == request.digest {
        return PushDecision::Known;
    }
    if busy {
        return PushDecision::Busy;
    }
    let ticket = memory.issue_ticket(view.artifact.as_ref().map(|artifact| artifact.meta.uid.clone()));
    PushDecision::Granted { ticket, known_digest: known_digest(view, memory) }
}

/// Returns whether the job may push: its Target uses the artifact, or no Target owns its RenderTask.
fn holds(view: &View<'_>, request: &PushRequest) -> bool {
    let fits =
        view.artifact.as_ref().map(|artifact| other_coordinates(artifact, &request.coordinates).is_none());
    match &request.owner {
        None => fits.unwrap_or(true),
        Some(owner) => {
            let mut own = view.bindings.of_owner(&owner.target);
            let bound = own.any(|binding| belongs_to(binding, owner) && !binding.meta.terminating);
            bound && fits == Some(true)
        }
    }
}

/// Returns the digest in the status, unless the artifact is terminating and its tag has not been checked since.
fn known_digest(view: &View<'_>, memory: &ArtifactMemory) -> Option<String> {
    let artifact = view.artifact.as_ref()?;
    if artifact.meta.terminating && !memory.has_seen_tag(&artifact.meta.uid) {
        return None;
    }
    artifact.status.get().digest
}

/// Returns the coordinates of `artifact` if they differ from `wanted`.
fn other_coordinates(artifact: &CachedRenderArtifact, wanted: &Coordinates) -> Option<Coordinates> {
    let has = &*artifact.coordinates;
    (has != wanted).then(|| has.clone())
}

fn belongs_to(binding: &CachedRenderBinding, owner: &Owner) -> bool {
    binding.controller.as_ref().is_some_and(|controller| controller.uid == owner.uid)
}

/// Returns whether `binding` has lost its owner reference in a restored backup, so that only its spec names the Target.
fn has_no_owner(binding: &CachedRenderBinding) -> bool {
    binding.controller.is_none() && binding.owner_kind.is_target()
}
