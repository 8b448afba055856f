//! Revisions that come from git. The order in which their objects arrive must decide neither their files nor their numbers, by which
//! Releases name their versions.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use solar_api::conditions::package_revision::READY;
use solar_api::names::{PACKAGE_RENDER_REQUEST_ANNOTATION, REVISION_NUMBER_ANNOTATION, UNEDITED_ANNOTATION};
use solar_api::{Lifecycle, PackageRevision};

use super::manifest::{self, is_applied};
use crate::naming::object::annotation;
use crate::reporting::condition;

/// How long the controller waits for a revision's files before it publishes its current files. GitOps tools apply a
/// PackageRevision just before its PackageRevisionResources, and published files cannot be replaced.
pub const FILES_MAY_FOLLOW: SignedDuration = SignedDuration::from_secs(15);

fn positive(text: &str) -> Option<i64> {
    text.trim().parse::<u32>().ok().filter(|it| *it > 0).map(i64::from)
}

/// Returns the number in the annotation of a revision that is Published.
pub fn number(revision: &PackageRevision) -> Option<i64> {
    let is_published = revision.spec.lifecycle == Lifecycle::Published;
    positive(&annotation(&revision.metadata, REVISION_NUMBER_ANNOTATION).filter(|_| is_published)?)
}

/// Returns whether a controller has rendered the revision. A copy from a backup only shows that by its annotation.
pub(super) fn has_history(revision: &PackageRevision) -> bool {
    annotation(&revision.metadata, PACKAGE_RENDER_REQUEST_ANNOTATION).is_some()
        || revision
            .status
            .as_ref()
            .is_some_and(|it| it.creation_source.is_some() || it.observed_prr_resource_version.is_some())
}

/// Returns whether a change of its manifest has published a draft. The same commit may have edited the files, so the draft must
/// wait for [`FILES_MAY_FOLLOW`].
pub fn is_published_by_manifest(revision: &PackageRevision) -> bool {
    revision.spec.lifecycle == Lifecycle::Published
        && manifest::was_draft(revision)
        && manifest::publishes(revision)
}

/// Returns the message for a draft that [waits](is_published_by_manifest), unless `Ready` has one for this generation, which may be
/// about a failed publication.
pub fn cause_of_delay(revision: &PackageRevision) -> Option<String> {
    let ready = revision.status.as_ref().and_then(|it| condition::find(&it.conditions, READY));
    let is_told = ready.is_some_and(|it| it.observed_generation == revision.metadata.generation);
    (is_published_by_manifest(revision) && !is_told).then(|| {
        let seconds = FILES_MAY_FOLLOW.as_secs();
        format!("the revision gets its number after {seconds} s, unless the same commit also edits its files")
    })
}

fn number_of_workspace(revision: &PackageRevision) -> Option<i64> {
    positive(revision.spec.workspace_name.strip_prefix('v')?)
}

/// Returns the number that a revision from git gets from its workspace name, such as `v2`, unless it has the annotation.
pub(super) fn to_pin(revision: &PackageRevision) -> Option<i64> {
    let is_due = revision.spec.lifecycle == Lifecycle::Published
        && !has_history(revision)
        && annotation(&revision.metadata, REVISION_NUMBER_ANNOTATION).is_none();
    number_of_workspace(revision).filter(|_| is_due)
}

/// Returns the number that a new cluster would give a draft from its workspace name, once its manifest publishes it.
pub(super) fn expected(revision: &PackageRevision) -> Option<i64> {
    let is_due = revision.spec.lifecycle == Lifecycle::Published && number(revision).is_none();
    number_of_workspace(revision).filter(|_| is_due && manifest::publishes(revision))
}

/// Returns what the manifest of a draft lacks, if it was published as `given`, and a new cluster would not give it that number.
pub fn missing_in_manifest(revision: &PackageRevision, given: i64) -> Option<String> {
    (is_applied(revision) && number(revision).or_else(|| number_of_workspace(revision)) != Some(given)).then(|| {
        format!(
            "a new management cluster would not give this revision the number {given}: set the annotation \
             {REVISION_NUMBER_ANNOTATION} to \"{given}\" in its manifest"
        )
    })
}

/// Returns whether a person has confirmed that `spec.source` gives the final files.
pub(super) fn is_declared_unedited(revision: &PackageRevision) -> bool {
    let name = revision.metadata.name.as_deref().unwrap_or_default();
    // With the name as the value, a copy of the manifest confirms nothing.
    annotation(&revision.metadata, UNEDITED_ANNOTATION).is_some_and(|it| &*it == name)
}

/// Returns why a revision that is created as Published must not take the files of its source. Edited files may still arrive, and
/// published files cannot be replaced. An `init` that is not applied needs no confirmation, because it does not come from git.
pub(super) fn awaits_edits(revision: &PackageRevision) -> Option<String> {
    let name = revision.metadata.name.as_deref().unwrap_or_default();
    let is_init = revision.spec.source.as_ref().is_some_and(|it| it.init.is_some());
    ((!is_init || is_applied(revision)) && !is_declared_unedited(revision)).then(|| {
        format!(
            "the revision waits for its PackageRevisionResources, because `spec.source` would give the files without your edits: \
             apply it. If you have no edits, add the annotation {UNEDITED_ANNOTATION}={name} to the revision's manifest"
        )
    })
}

/// Returns how much longer a revision without files waits for its own ones, if it does.
pub fn wait_for_files(revision: &PackageRevision, now: Timestamp) -> Option<Duration> {
    let age = now.duration_since(revision.metadata.creation_timestamp.as_ref()?.0);
    // A clock that is far behind must not prolong the wait without end.
    let is_new = revision.spec.lifecycle == Lifecycle::Published && age.abs() < FILES_MAY_FOLLOW;
    is_new.then(|| (FILES_MAY_FOLLOW - age).unsigned_abs())
}

/// Returns why `revision` cannot get its number: one of its `siblings` has it, or has asked for it earlier.
pub(super) fn conflict<'a>(
    revision: &PackageRevision,
    siblings: impl Iterator<Item = &'a PackageRevision>,
) -> Option<String> {
    let wanted = number(revision)?;
    let recorded = |it: &PackageRevision| it.status.as_ref().and_then(|status| status.revision);
    let rank = |it: &PackageRevision| {
        (recorded(it).is_none(), it.metadata.creation_timestamp.clone(), it.metadata.name.clone())
    };
    let rivals = siblings.filter(|it| recorded(it).or_else(|| number(it)) == Some(wanted));
    let (_, _, holder) =
        rivals.map(rank).min().filter(|it| it.2 != revision.metadata.name && *it < rank(revision))?;
    Some(format!(
        "PackageRevision `{}` of this package has the number {wanted}: correct the annotation {REVISION_NUMBER_ANNOTATION}",
        holder.unwrap_or_default()
    ))
}
