//! The next step of a RenderArtifact without waiting requests.

use std::sync::Arc;
use std::time::Duration;

use super::cleanup::Cleanup;
use super::earlier_versions::{earlier_version, unreported_failure};
use super::marks::{self, Mark};
use super::memory::ArtifactMemory;
use super::options::ArtifactOptions;
use super::pruning::{remember_binding, wait_for_owner};
use super::requests::pin;
use super::same_tag::{duplicate, is_deleted_elsewhere};
use super::second_writer::awaits_witnesses;
use super::view::View;
use crate::charts::oci_name;
use crate::naming::object::ObjectName;
use crate::render_artifact::CachedRenderArtifact;
use crate::render_binding::CachedRenderBinding;
use crate::reporting::condition::{self, Wanted};
use crate::store::cache::Cache;
use crate::store::pending::PendingWrite;
use crate::time::moment::Moment;
use solar_api::conditions::oci_cleanup;
use solar_api::names::RENDER_ARTIFACT_FINALIZER;

/// How long the address of a chart may wait for its digest, which is written together with it.
const ADDRESS_DELAY: Duration = Duration::from_secs(10);

/// How often the newest bootstrap chart checks whether a Target has bound an earlier one again.
const ORDER_CHECK: Duration = Duration::from_secs(30);

/// How often an artifact checks whether others have copied its mark, or have asked who is in charge. Neither wakes it.
const OTHERS_CHECK: Duration = Duration::from_secs(2);

/// Why a tag is not deleted.
pub const FOREIGN_CHART: &str = "the tag holds a chart that another client pushed";

/// A step of the actor of a RenderArtifact.
#[derive(Clone, Debug, PartialEq)]
pub enum ArtifactStep {
    /// Read artifact and bindings from the API server.
    Read,
    /// Read the deleted objects that the watch still shows, one by one. A restore of etcd may have brought them back.
    ReadDeleted,
    /// Add the finalizer `render-artifact-finalizer`.
    AddFinalizer,
    /// Set the annotation that keeps the tag.
    SetMark(Mark),
    /// Set `status.chartURL`, and the conditions that follow from the rest of the status.
    SetChartUrl(String),
    /// Record in the status whether the tag holds a chart that another client pushed.
    SetOverwritten(bool),
    /// Remove the condition `OCICleanup`, because the tag is in use.
    ClearCleanupFailure,
    /// Set the condition `OCICleanup`, because the cleanup of an earlier bootstrap version fails.
    SetCleanupFailure(Wanted),
    /// Set `spec.registryRef` to this Registry.
    Repin(ObjectName),
    /// Read the binding's owner from the API server. Delete the binding if the owner is gone or has another uid.
    CheckOwner(Arc<CachedRenderBinding>),
    /// Delete the artifact, with uid and resourceVersion as preconditions. An API read has shown no binding.
    DeleteSelf,
    /// Record one event that the tag is kept because it is bound.
    AnnounceKept,
    /// Check whether the tag exists. It may have been deleted before the artifact was bound again.
    CheckTag,
    /// Delete the tag, unless another client has overwritten it, and then the signatures.
    DeleteTag,
    /// Remove the finalizer without a request to the registry, for this reason.
    SkipTag(String),
    /// Leave the tag to this other artifact with the same tag, after an API read has confirmed that it exists.
    LeaveTagTo(ObjectName),
    /// Remove the finalizer `render-artifact-finalizer`.
    RemoveFinalizer,
    /// Wait until then, or until something changes.
    Wait(Option<Moment>),
}

/// Decides the next step and updates `memory` with what the view shows. `cache` contains the owners of the bindings.
pub fn next(
    cache: &Cache,
    view: &View<'_>,
    memory: &mut ArtifactMemory,
    options: &ArtifactOptions,
    now: Moment,
) -> ArtifactStep {
    memory.notice(view.artifact.as_deref(), now);
    // A binding without a Target does not count: a restored backup may contain it before its owner.
    memory.life.seen_bound =
        memory.life.seen_bound || view.bindings.values().any(|binding| !cache.is_orphaned(binding));
    remember_binding(cache, view, memory);
    if !view.bindings.is_empty() {
        memory.life.released_by = None;
    }
    // This comes first, because the tag may only be deleted if no other client has pushed to it.
    if let Some(is_overwritten) = unrecorded_overwrite(view, memory) {
        return ArtifactStep::SetOverwritten(is_overwritten);
    }
    if let Some(mark) = view.artifact.as_ref().and_then(|it| marks::owed(cache, it)) {
        return ArtifactStep::SetMark(mark);
    }
    // This comes before the owners, so that a lagging watch does not delay the status.
    let address_due = match owed_address(view, memory) {
        Some((due, step)) if due <= now => return step,
        owed => owed.map(|(due, _)| due),
    };
    let lost_until = match settle_owners(view, memory, options, now) {
        ArtifactStep::Wait(until) => until,
        step => return step,
    };
    let step = match &view.artifact {
        // The actor must stay until no write is pending.
        None => ArtifactStep::Wait(memory.idle_at().filter(|at| now < *at)),
        Some(artifact) if artifact.meta.terminating => {
            terminating(cache, view, artifact, memory, options, now)
        }
        Some(artifact) => plan_live(cache, view, artifact, memory, options, now),
    };
    match step {
        // Before the artifact is deleted, its bindings are read again, because a new one may appear in between.
        ArtifactStep::DeleteSelf => memory.bindings_may_change(),
        ArtifactStep::DeleteTag => {
            // Whatever the result is, the earlier content of the tag proves nothing any more.
            memory.life.checks.is_seen = false;
            memory.tag_check = None;
        }
        _ => {}
    }
    let deletion_due = deletion_deadline(memory);
    match (step, earlier(lag_deadline(memory), lost_until)) {
        (ArtifactStep::Wait(_), Some(deadline)) if deadline <= now => ArtifactStep::Read,
        (ArtifactStep::Wait(_), _) if deletion_due.is_some_and(|due| due <= now) => ArtifactStep::ReadDeleted,
        // This comes last, so that a failing status write delays nothing else.
        (ArtifactStep::Wait(until), deadline) => {
            let until = [until, deadline, address_due, deletion_due].into_iter().flatten().min();
            outdated_failure(view, memory).unwrap_or(ArtifactStep::Wait(until))
        }
        (step, _) => step,
    }
}

/// Returns whether another client has pushed to the tag, if the status says otherwise.
fn unrecorded_overwrite(view: &View<'_>, memory: &mut ArtifactMemory) -> Option<bool> {
    let (uid, is_overwritten) = memory.writes.overwritten.take()?;
    let artifact = view.artifact.as_ref().filter(|artifact| artifact.meta.uid == uid)?;
    if artifact.is_overwritten() == is_overwritten {
        return None;
    }
    // It is kept in case the status write fails.
    memory.writes.overwritten = Some((uid, is_overwritten));
    Some(is_overwritten)
}

/// Returns the step that completes the status of a live artifact, and when to take it. A chart is
/// usually pushed within a moment, and its address is then written together with its digest.
fn owed_address(view: &View<'_>, memory: &ArtifactMemory) -> Option<(Moment, ArtifactStep)> {
    let artifact = view.artifact.as_ref().filter(|artifact| {
        !artifact.meta.terminating && artifact.meta.has_finalizer(RENDER_ARTIFACT_FINALIZER)
    })?;
    let is_pushed = artifact.status.get().digest.is_some();
    let since = memory.life.known_since.as_ref().filter(|_| !is_pushed).map(|(_, since)| *since);
    let due = since.map_or(Moment::default(), |since| since + ADDRESS_DELAY);
    (!artifact.is_reported()).then(|| (due, ArtifactStep::SetChartUrl(artifact.address())))
}

/// Returns the step that removes the condition about a failed cleanup once the tag is in use: the artifact is live,
/// or bound again.
fn outdated_failure(view: &View<'_>, memory: &ArtifactMemory) -> Option<ArtifactStep> {
    let artifact = view.artifact.as_ref()?;
    let in_use = !artifact.meta.terminating || !view.bindings.is_empty() && !memory.is_cleaning_up();
    let failed = condition::find(&artifact.status.get().conditions, oci_cleanup::TYPE).is_some();
    (in_use && failed).then_some(ArtifactStep::ClearCleanupFailure)
}

/// Checks bindings whose owner is missing in the cache or has another uid.
///
/// A binding without an owner reference belongs to a backup that is being restored. Its Target has some time to appear.
fn settle_owners(
    view: &View<'_>,
    memory: &mut ArtifactMemory,
    options: &ArtifactOptions,
    now: Moment,
) -> ArtifactStep {
    let orphaned_bindings = || view.bindings.orphaned_bindings().filter(|binding| !binding.meta.terminating);
    let Some(stray) = orphaned_bindings().max_by_key(|stray| stray.controller.is_some()) else {
        memory.lost_since = None;
        return ArtifactStep::Wait(None);
    };
    let until = *memory.lost_since.get_or_insert(now) + options.restore_grace();
    if stray.controller.is_none() && now < until {
        return ArtifactStep::Wait(Some(until));
    }
    ArtifactStep::CheckOwner(stray.clone())
}

fn plan_live(
    cache: &Cache,
    view: &View<'_>,
    artifact: &CachedRenderArtifact,
    memory: &mut ArtifactMemory,
    options: &ArtifactOptions,
    now: Moment,
) -> ArtifactStep {
    if !artifact.meta.has_finalizer(RENDER_ARTIFACT_FINALIZER) {
        return ArtifactStep::AddFinalizer;
    }
    if !view.bindings.is_empty() {
        return match pin(&view.bindings, |_| true) {
            Some(wanted) if artifact.registry.as_ref() != Some(&wanted) => ArtifactStep::Repin(wanted),
            _ => check(cache, artifact, memory, options, now),
        };
    }
    if let Some(wait) = wait_for_writes(memory, now) {
        return wait;
    }
    // The version of a package or a Helm repository has lost its binding, and the source of its chart may be gone.
    if cache.component_versions.count(&crate::store::table::IndexKey::Artifact(artifact.meta.name.clone()))
        > 0
    {
        return ArtifactStep::Wait(None);
    }
    if super::copies::is_left_in_use(cache, artifact) {
        return ArtifactStep::Wait(None);
    }
    if let Some(until) = wait_for_owner(cache, artifact, memory, now) {
        return ArtifactStep::Wait(Some(until));
    }
    let since = memory.life.known_since.as_ref().map_or(now, |(_, since)| *since);
    // Some backups lack the status, and may take a while to restore the bindings.
    let is_restored = artifact.status.get().digest.is_none();
    let grace = if is_restored { options.restore_grace() } else { options.unbound_grace };
    let deadline = since + grace;
    if !memory.life.seen_bound && now < deadline {
        return ArtifactStep::Wait(Some(deadline));
    }
    if memory.is_confirmed() { ArtifactStep::DeleteSelf } else { ArtifactStep::Read }
}

/// Checks the tag periodically, and after a cleanup that may have deleted it. There is no check while a write is
/// pending, because its result would prove nothing.
fn check(
    cache: &Cache,
    artifact: &CachedRenderArtifact,
    memory: &mut ArtifactMemory,
    options: &ArtifactOptions,
    now: Moment,
) -> ArtifactStep {
    let due = next_check(cache, artifact, memory, options, now);
    if memory.task.is_some() {
        return ArtifactStep::Wait(None);
    }
    check_when_due(memory, due, now)
}

/// Returns when the chart is checked next: at once after a cleanup elsewhere that may have deleted it, or at the regular
/// time.
fn next_check(
    cache: &Cache,
    artifact: &CachedRenderArtifact,
    memory: &mut ArtifactMemory,
    options: &ArtifactOptions,
    now: Moment,
) -> Option<Moment> {
    let goes_on = is_deleted_elsewhere(cache, artifact);
    memory.in_doubt |= goes_on;
    if artifact.status.get().digest.is_none() && memory.life.checks.missed.is_none() {
        return None;
    }
    if memory.in_doubt && !goes_on {
        return Some(now);
    }
    memory.life.checks.due.filter(|_| options.check_interval.is_some())
}

fn check_when_due(memory: &ArtifactMemory, due: Option<Moment>, now: Moment) -> ArtifactStep {
    let Some(due) = due else { return ArtifactStep::Wait(None) };
    if let Some(wait) = wait_for_writes(memory, now) {
        return wait;
    }
    let earliest = memory.life.checks.not_before.unwrap_or_default().max(due);
    if now < earliest { ArtifactStep::Wait(Some(earliest)) } else { ArtifactStep::CheckTag }
}

fn terminating(
    cache: &Cache,
    view: &View<'_>,
    artifact: &CachedRenderArtifact,
    memory: &mut ArtifactMemory,
    options: &ArtifactOptions,
    now: Moment,
) -> ArtifactStep {
    if !artifact.meta.has_finalizer(RENDER_ARTIFACT_FINALIZER) {
        return ArtifactStep::Wait(None);
    }
    if view.bindings.is_empty() && marks::unaware(cache, artifact).next().is_some() {
        return ArtifactStep::Wait(Some(now + OTHERS_CHECK));
    }
    if memory.life.cleanup == Cleanup::Done {
        // A deletion without a response may still take effect. It must not hit a tag that is pushed for a new artifact.
        return wait_for_writes(memory, now).unwrap_or(ArtifactStep::RemoveFinalizer);
    }
    if memory.task.is_some() {
        return ArtifactStep::Wait(None);
    }
    // Waiting is safe without an API read.
    if view.bindings.is_empty()
        && let Some(until) = wait_for_owner(cache, artifact, memory, now)
    {
        return ArtifactStep::Wait(Some(until));
    }
    if !memory.is_confirmed() {
        return ArtifactStep::Read;
    }
    if !view.bindings.is_empty() {
        return kept(cache, view, artifact, memory, options, now);
    }
    memory.announced = None;
    if let Some(wait) = wait_for_writes(memory, now) {
        return wait;
    }
    if let Some(fault) = oci_name::impossible(
        &artifact.coordinates.base_url,
        &artifact.coordinates.repository,
        &artifact.coordinates.tag,
    ) {
        return ArtifactStep::SkipTag(format!("no registry can have such a tag: {fault}"));
    }
    if let Some(what) = artifact.foreign_content() {
        return ArtifactStep::SkipTag(format!("the tag holds {what}"));
    }
    if let Some(why) = marks::kept_by_mark(cache, artifact) {
        return ArtifactStep::SkipTag(why);
    }
    if artifact.is_overwritten() && artifact.status.get().signatures.is_empty() {
        return ArtifactStep::SkipTag(FOREIGN_CHART.to_owned());
    }
    if let Some(duplicate) = duplicate(cache, artifact) {
        return ArtifactStep::LeaveTagTo(duplicate);
    }
    if let Some(earlier) = earlier_version(cache, artifact) {
        let wait = ArtifactStep::Wait(Some(now + ORDER_CHECK));
        return unreported_failure(artifact, earlier).map_or(wait, ArtifactStep::SetCleanupFailure);
    }
    match earlier_of_waits(memory, now) {
        Some(until) => ArtifactStep::Wait(Some(until)),
        None if awaits_witnesses(cache, artifact) => ArtifactStep::Wait(Some(now + OTHERS_CHECK)),
        None => ArtifactStep::DeleteTag,
    }
}

/// The step for a terminating artifact that is bound. Tag and finalizer stay.
fn kept(
    cache: &Cache,
    view: &View<'_>,
    artifact: &CachedRenderArtifact,
    memory: &mut ArtifactMemory,
    options: &ArtifactOptions,
    now: Moment,
) -> ArtifactStep {
    let uid = Some(&artifact.meta.uid);
    if memory.announced.as_ref() != uid {
        return ArtifactStep::AnnounceKept;
    }
    // The check, and a later cleanup, need valid credentials.
    if let Some(wanted) =
        pin(&view.bindings, |_| true).filter(|wanted| artifact.registry.as_ref() != Some(wanted))
    {
        return ArtifactStep::Repin(wanted);
    }
    let is_checked = memory.life.checks.is_seen;
    let regular = next_check(cache, artifact, memory, options, now);
    let due = if is_checked { regular } else { Some(memory.writes.quiet_until) };
    check_when_due(memory, due, now)
}

/// Returns the wait while a ticket is in use or a write is pending. Nothing is deleted before.
fn wait_for_writes(memory: &ArtifactMemory, now: Moment) -> Option<ArtifactStep> {
    if memory.writes.ticket.is_some() {
        return Some(ArtifactStep::Wait(None));
    }
    memory.writes.under_way_until.filter(|until| now < *until).map(|until| ArtifactStep::Wait(Some(until)))
}

fn earlier_of_waits(memory: &ArtifactMemory, now: Moment) -> Option<Moment> {
    let earliest = memory
        .attempts()
        .and_then(|attempts| attempts.retry_at)
        .unwrap_or_default()
        .max(memory.writes.quiet_until);
    (now < earliest).then_some(earliest)
}

/// Returns when the oldest pending write must be read again.
fn lag_deadline(memory: &ArtifactMemory) -> Option<Moment> {
    let artifact = memory.own_artifact.as_ref().and_then(PendingWrite::write_due);
    earlier(artifact, memory.own_bindings.values().filter_map(PendingWrite::write_due).min())
}

/// The same for the oldest deletion.
fn deletion_deadline(memory: &ArtifactMemory) -> Option<Moment> {
    let artifact = memory.own_artifact.as_ref().and_then(PendingWrite::deletion_due);
    earlier(artifact, memory.own_bindings.values().filter_map(PendingWrite::deletion_due).min())
}

fn earlier(a: Option<Moment>, b: Option<Moment>) -> Option<Moment> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.min(b)),
        (a, b) => a.or(b),
    }
}
