//! Decides the next step of a PackageRevision.

use solar_api::conditions::package_revision as condition_type;
use solar_api::names::{PACKAGE_RENDER_REQUEST_ANNOTATION, REVISION_NUMBER_ANNOTATION};
use solar_api::{Lifecycle, PackageRevision, PackageRevisionStatus};

use super::cached::package_key;
use super::content::{ContentMeta, NUMBERED_BEFORE, Owners, RequestedContent};
use super::pinned;
use super::status::PackageProgress;
use crate::reporting::condition::{self, Status};

/// The observed state of a PackageRevision.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// The object.
    pub revision: &'a PackageRevision,
    /// Its content, if it exists.
    pub content: Option<&'a ContentMeta>,
    /// Whether a rendering runs in this process.
    pub is_rendering: bool,
    /// Why it must not be rendered or published beside the other revisions of its package.
    pub conflict: Option<&'a str>,
}

/// The next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PackageStep {
    /// Wait for a change.
    Wait,
    /// Report the progress, and wait.
    Report(PackageProgress),
    /// Write this number into the annotation, because the revision comes from git.
    Pin(i64),
    /// Create the first content from `spec.source`.
    MakeContent,
    /// Become the owner of the content, so that it is deleted together with the revision.
    Adopt,
    /// Make the apply of a manifest the only owner of its files, so that it can remove them.
    HandOver,
    /// Write `status.creationSource`, because the source has provided the content.
    RecordSource,
    /// Request a rendering, because the content was edited.
    Request(RequestedContent),
    /// Render the content.
    Render {
        /// The request to answer. Empty for the first content beside Porch.
        request: String,
    },
    /// Write the status of a rendering that has already written its result.
    RecordRendering {
        /// The request that was answered.
        request: String,
    },
    /// Give the content a revision number.
    Publish,
    /// Write the revision number of the content to `status.revision`.
    RecordRevision(i64),
    /// The revision has this number, but its files do not say so. If they are the published ones, write their annotation
    /// again. Otherwise, report that those were deleted.
    FindPublished(i64),
}

/// Decides what a PackageRevision needs next.
pub fn next(view: &View<'_>) -> PackageStep {
    let View { revision, content, .. } = *view;
    let status = revision.status.as_ref();
    if revision.metadata.deletion_timestamp.is_some() {
        return PackageStep::Wait;
    }
    match content.map(|content| &content.owners) {
        Some(Owners::None | Owners::Others) => return PackageStep::Adopt,
        Some(Owners::PackageRevision(uid)) if revision.metadata.uid.as_ref() != Some(uid) => {
            return PackageStep::Report(PackageProgress::Replacing);
        }
        _ => {}
    }
    let published = published_number(revision, content);
    match (published, status.and_then(|status| status.revision)) {
        (Some(number), recorded) if recorded != Some(number) => return PackageStep::RecordRevision(number),
        (_, Some(number)) => return published_step(revision.spec.lifecycle, content, number),
        _ => {}
    }
    if let Some(number) = restored_number(revision, content) {
        return PackageStep::FindPublished(number);
    }
    if content.is_some_and(|content| content.published_as().is_some()) {
        return PackageStep::Report(PackageProgress::Refused(NUMBERED_BEFORE.into()));
    }
    if let Some(conflict) = view.conflict {
        return PackageStep::Report(PackageProgress::Refused(conflict.into()));
    }
    if revision.spec.lifecycle == Lifecycle::DeletionProposed {
        return PackageStep::Report(PackageProgress::Refused(
            "the revision is not published, so it can be deleted without a proposal: delete it, or set \
             `spec.lifecycle` to Draft"
                .into(),
        ));
    }
    if let Some(number) = pinned::to_pin(revision) {
        return PackageStep::Pin(number);
    }
    let is_created = status.is_some_and(|status| status.creation_source.is_some());
    match (content, &revision.spec.source) {
        (None, Some(_)) if !is_created => {
            refusal_to_make(revision).map_or(PackageStep::MakeContent, PackageStep::Report)
        }
        (None, _) => PackageStep::Report(PackageProgress::NoContent),
        (Some(_), Some(_)) if !is_created => PackageStep::RecordSource,
        (Some(content), _) if content.has_shared_files => PackageStep::HandOver,
        (Some(content), _) => unpublished_step(view, content),
    }
}

/// Returns why the source must not provide the files of a revision without any.
fn refusal_to_make(revision: &PackageRevision) -> Option<PackageProgress> {
    match (revision.spec.lifecycle, pinned::number(revision)) {
        // Its files may have been edited, and may still be on their way.
        (Lifecycle::Published, _) if pinned::has_history(revision) => Some(PackageProgress::Refused(
            "the revision was published elsewhere, and its source may give other files: restore its PackageRevisionResources, or set \
             `spec.lifecycle` to Draft"
                .to_owned(),
        )),
        (Lifecycle::Published, Some(_)) => pinned::awaits_edits(revision).map(PackageProgress::TooEarly),
        (Lifecycle::Published, None) => Some(lacks_number()),
        _ => None,
    }
}

fn lacks_number() -> PackageProgress {
    PackageProgress::Refused(format!(
        "a new revision needs its number to be published at once: set the annotation {REVISION_NUMBER_ANNOTATION}, or set \
         `spec.lifecycle` to Draft"
    ))
}

/// Decides whether a PackageRevision needs a rendering in a cluster where Porch's API server has the files. Porch
/// creates and publishes the packages, and makes the render requests.
pub fn next_beside_porch(revision: &PackageRevision) -> PackageStep {
    let is_draft =
        revision.spec.lifecycle == Lifecycle::Draft && revision.metadata.deletion_timestamp.is_none();
    let request = due(revision).filter(|_| is_draft);
    request.map_or(PackageStep::Wait, |request| PackageStep::Render { request })
}

/// Returns the number under which the files were published. `None` for those of a deleted revision of the same name,
/// which another owner has kept.
pub(super) fn published_number(revision: &PackageRevision, content: Option<&ContentMeta>) -> Option<i64> {
    // The user may have set the lifecycle back before the number was recorded.
    let has_rendered =
        revision.status.as_ref().is_some_and(|status| status.observed_prr_resource_version.is_some());
    let is_own = |content: &&ContentMeta| content.is_of(&package_key(&revision.spec));
    content.filter(|_| has_rendered || was_published(revision)).filter(is_own)?.published_as()
}

/// Returns the number of a revision that was restored from a backup, which does not include its status. A draft may have
/// edited files with the annotation of published ones.
pub(super) fn restored_number(revision: &PackageRevision, content: Option<&ContentMeta>) -> Option<i64> {
    let is_own = |content: &&ContentMeta| content.is_of(&package_key(&revision.spec));
    content.filter(|_| was_published(revision)).filter(is_own)?.maybe_published_as()
}

fn was_published(revision: &PackageRevision) -> bool {
    matches!(revision.spec.lifecycle, Lifecycle::Published | Lifecycle::DeletionProposed)
}

/// Returns the next step of a revision with this number.
fn published_step(lifecycle: Lifecycle, content: Option<&ContentMeta>, number: i64) -> PackageStep {
    if matches!(lifecycle, Lifecycle::Draft | Lifecycle::Proposed) {
        return PackageStep::Report(PackageProgress::Refused(
            "a published revision does not change any more: set `spec.lifecycle` back to Published, and create \
             another PackageRevision with `spec.source.copyFrom`"
                .into(),
        ));
    }
    match content {
        None => PackageStep::Report(PackageProgress::LostContent),
        Some(content) if content.published_as().is_none() => PackageStep::FindPublished(number),
        Some(_) => PackageStep::Report(PackageProgress::Settled),
    }
}

/// Returns the next step of a revision that has content, but no revision number.
fn unpublished_step(view: &View<'_>, content: &ContentMeta) -> PackageStep {
    let revision = view.revision;
    let is_rendered = is_rendered(revision, content);
    if may_render(revision, content) {
        if needs_request(revision, content) {
            return PackageStep::Request(RequestedContent::new(content));
        }
        return match due(revision) {
            None if is_rendered => PackageStep::Report(PackageProgress::Settled),
            None => match failure(revision) {
                Some(cause) => PackageStep::Report(PackageProgress::RenderFailed {
                    request: request_of(revision).into(),
                    cause: cause.into(),
                }),
                None => request_again(revision, content),
            },
            Some(request) if answers(content, &request) => record(view, request),
            Some(request) => PackageStep::Render { request },
        };
    }
    // The lifecycle has changed after the result was written, but before the status was.
    if let Some(request) = due(revision).filter(|request| answers(content, request)) {
        return record(view, request);
    }
    if view.is_rendering {
        return PackageStep::Report(PackageProgress::Busy);
    }
    if !is_rendered {
        let is_new = request_of(revision).is_empty() && content.rendered.is_none();
        if is_new && revision.spec.lifecycle == Lifecycle::Published && pinned::number(revision).is_none() {
            return PackageStep::Report(lacks_number());
        }
        let is_answered = due(revision).is_none() && !needs_request(revision, content);
        return PackageStep::Report(match failure(revision).filter(|_| is_answered) {
            Some(cause) => PackageProgress::Refused(format!(
                "the files cannot be rendered: set `spec.lifecycle` to Draft and correct them; the error is: {cause}"
            )),
            None => PackageProgress::TooEarly(
                "the files are not rendered yet: set `spec.lifecycle` to Draft until Rendered is True".into(),
            ),
        });
    }
    let unmet = unmet_gates(revision);
    if !unmet.is_empty() {
        let reason = format!("these readiness gates are not True yet: {}", unmet.join(", "));
        return PackageStep::Report(PackageProgress::TooEarly(reason));
    }
    if revision.spec.lifecycle == Lifecycle::Published {
        PackageStep::Publish
    } else {
        PackageStep::Report(PackageProgress::Settled)
    }
}

/// Returns the next step after the result of a rendering was written. Its job may still be writing the messages of the
/// functions.
fn record(view: &View<'_>, request: String) -> PackageStep {
    if view.is_rendering { PackageStep::Wait } else { PackageStep::RecordRendering { request } }
}

/// Returns the next step of files without a result, although their request was answered. A client has saved them
/// without the annotations, or the watch does not show the result yet.
fn request_again(revision: &PackageRevision, content: &ContentMeta) -> PackageStep {
    let requested = RequestedContent::new(content);
    if requested.request == request_of(revision) {
        PackageStep::Wait
    } else {
        PackageStep::Request(requested)
    }
}

/// Returns whether the content may be rendered: it is a draft, or the first content of a revision created as Proposed or
/// Published.
fn may_render(revision: &PackageRevision, content: &ContentMeta) -> bool {
    let is_new = |status: &PackageRevisionStatus| {
        status.creation_source.is_some() && status.observed_prr_resource_version.is_none()
    };
    match revision.spec.lifecycle {
        Lifecycle::Draft => true,
        Lifecycle::Proposed => {
            // The files of a failure may have replaced the first ones.
            let is_unedited = content.generation == 1 || content.is_unedited_since(1);
            is_unedited && is_pending(revision) && revision.status.as_ref().is_some_and(is_new)
        }
        Lifecycle::Published => {
            let was_rendered =
                revision.status.as_ref().is_some_and(|it| it.observed_prr_resource_version.is_some());
            pinned::number(revision).is_some() && !was_rendered
        }
        Lifecycle::DeletionProposed => false,
    }
}

/// Returns whether the status reports a pending or running rendering. After a crash, none may be running.
fn is_pending(revision: &PackageRevision) -> bool {
    revision.status.as_ref().is_some_and(|status| {
        match condition::find(&status.conditions, condition_type::RENDERED) {
            Some(rendered) => rendered.status == Status::Unknown.as_str(),
            None => status.creation_source.is_some(),
        }
    })
}

/// Returns the value of the annotation that requests a rendering, or an empty text.
fn request_of(revision: &PackageRevision) -> &str {
    let annotations = revision.metadata.annotations.as_ref();
    annotations.and_then(|all| all.get(PACKAGE_RENDER_REQUEST_ANNOTATION)).map_or("", String::as_str)
}

/// Returns whether the content has no render request yet, because it is new, edited or copied from another object.
fn needs_request(revision: &PackageRevision, content: &ContentMeta) -> bool {
    let requested = RequestedContent::of(&revision.metadata);
    !requested.is_some_and(|requested| requested.covers(content))
        && (content.own().is_none() || request_of(revision).is_empty() && !is_rendered(revision, content))
}

/// Returns why the last rendering failed, even if `Ready` reports something else by now.
fn failure(revision: &PackageRevision) -> Option<&str> {
    let conditions = revision.status.as_ref().map(|status| &*status.conditions).unwrap_or_default();
    let rendered = condition::find(conditions, condition_type::RENDERED)?;
    (rendered.status == Status::False.as_str()).then_some(&*rendered.message)
}

/// Returns the render request that is not answered yet.
fn due(revision: &PackageRevision) -> Option<String> {
    let request = request_of(revision);
    let observed =
        revision.status.as_ref().and_then(|status| status.observed_prr_resource_version.as_deref());
    let is_new = !request.is_empty() && observed != Some(request);
    (is_new || is_pending(revision)).then(|| request.to_owned())
}

/// Returns whether the files are the result of this request.
fn answers(content: &ContentMeta, request: &str) -> bool {
    content.own().is_some_and(|own| own.complete && own.request == request)
}

/// Returns whether exactly these files are the result of the last rendering, and no other one is requested.
fn is_rendered(revision: &PackageRevision, content: &ContentMeta) -> bool {
    let is_true =
        |status: &PackageRevisionStatus| condition::is_true(&status.conditions, condition_type::RENDERED);
    due(revision).is_none()
        && content.own().is_some_and(|own| own.complete)
        && revision.status.as_ref().is_some_and(is_true)
}

/// Returns whether the files with this hash need no rendering, because a client has saved or restored the output of
/// this controller. Explicit requests by users are always rendered.
pub fn is_rendered_already(revision: &PackageRevision, content: &ContentMeta, hash: &str) -> bool {
    let requested = RequestedContent::of(&revision.metadata);
    requested.is_some_and(|requested| requested.request == request_of(revision))
        && content.rendered.as_ref().is_some_and(|rendered| rendered.complete && rendered.hash == hash)
}

/// Returns the readiness gates of the rendered files whose condition is not True.
fn unmet_gates(revision: &PackageRevision) -> Vec<&str> {
    let Some(status) = &revision.status else { return Vec::new() };
    let is_met = |gate: &str| {
        status.package_conditions.iter().any(|found| found.type_ == gate && found.status == "True")
    };
    // A client that replaces the spec may have removed the gates there. An earlier version of this program has recorded
    // them only there.
    let recorded = &status.readiness_gates;
    let gates = if recorded.is_empty() { &revision.spec.readiness_gates } else { recorded };
    let gates = gates.iter().map(|gate| gate.condition_type.as_str());
    gates.filter(|gate| !is_met(gate)).collect()
}

/// The state of a PackageRevision when its rendering started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Started {
    /// The `uid` of the PackageRevision.
    pub uid: String,
    /// The render request.
    pub request: String,
    /// `spec.lifecycle`.
    pub lifecycle: Lifecycle,
}

impl Started {
    /// Records the start of a rendering of `revision` that answers `request`.
    pub fn new(revision: &PackageRevision, request: &str) -> Self {
        Self {
            uid: revision.metadata.uid.clone().unwrap_or_default(),
            request: request.to_owned(),
            lifecycle: revision.spec.lifecycle,
        }
    }

    /// Returns whether the result must not be written: `now`, the current PackageRevision from the API server, is
    /// another object, has a newer request or another lifecycle.
    pub fn is_stale(&self, now: &PackageRevision) -> bool {
        now.metadata.deletion_timestamp.is_some() || Self::new(now, request_of(now)) != *self
    }
}
