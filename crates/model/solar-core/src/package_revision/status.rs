//! The conditions of a PackageRevision.

use jiff::Timestamp;
use solar_api::conditions::package_revision::{
    FAILED, PENDING, READY, RENDER_FAILED, RENDERED, TRANSIENT_RETRY,
};
use solar_api::{Lifecycle, PackageRevisionStatus};

use super::source::SourceError;
use crate::reporting::condition::{self, Wanted};
use crate::reporting::summary::Summary;

/// The progress of a PackageRevision. The texts are causes, written for users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PackageProgress {
    /// The source has provided the first content.
    Created,
    /// The functions are running.
    Rendering {
        /// The render request that is being answered.
        request: String,
    },
    /// Something outside of the package fails. It is retried.
    Retrying(String),
    /// The API server refuses a step that does not affect whether the content is rendered. It is retried.
    Blocked(String),
    /// All functions succeeded, and their result is written.
    Rendered {
        /// The render request that was answered.
        request: String,
        /// The errors that functions have reported without failing, or an empty text.
        warning: String,
    },
    /// A function failed, or the content was refused. The content has to be changed.
    RenderFailed {
        /// The render request that was answered.
        request: String,
        /// What failed.
        cause: String,
    },
    /// The source cannot provide the first content.
    SourceFailed {
        /// What to do.
        cause: String,
        /// Whether the source is only missing, and may still be created or published.
        is_missing: bool,
    },
    /// The source is being published.
    AwaitingSource(String),
    /// The user wants to propose or publish it while functions are running. Their result will be discarded.
    Busy,
    /// The user wants to propose or publish it, but that is not possible yet.
    TooEarly(String),
    /// `spec.lifecycle` has a value that is not allowed, or the files belong to another revision.
    Refused(String),
    /// There are no files.
    NoContent,
    /// It is published, but its files were deleted or replaced by others.
    LostContent,
    /// The files belong to an earlier PackageRevision of the same name, and are about to be deleted.
    Replacing,
    /// It has reached the state in `spec.lifecycle`.
    Settled,
}

impl From<SourceError> for PackageProgress {
    fn from(error: SourceError) -> Self {
        let cause = error.to_string();
        match error {
            SourceError::NotPublished { lifecycle: Lifecycle::Published, .. } => Self::AwaitingSource(cause),
            SourceError::NotFound(_) | SourceError::NotPublished { .. } => {
                Self::SourceFailed { cause, is_missing: true }
            }
            _ => Self::SourceFailed { cause, is_missing: false },
        }
    }
}

/// The message of `Rendered` while the functions are running.
const RENDERING: &str = "rendering";

/// Returns the condition `Rendered` of files without a result.
fn awaiting(cause: &str) -> Wanted {
    Wanted::unknown(RENDERED, PENDING, cause)
}

impl PackageProgress {
    /// Returns the conditions to change.
    pub fn conditions(&self) -> Vec<Wanted> {
        match self {
            Self::Created => {
                vec![Wanted::no(READY, PENDING, "awaiting render"), awaiting("awaiting render")]
            }
            Self::Rendering { .. } => vec![awaiting(RENDERING)],
            Self::Retrying(cause) => {
                vec![Wanted::no(READY, TRANSIENT_RETRY, cause), awaiting("awaiting content")]
            }
            Self::Blocked(cause) => vec![Wanted::no(READY, TRANSIENT_RETRY, cause)],
            Self::Rendered { warning, .. } => {
                vec![Wanted::yes(READY, READY, ""), Wanted::yes(RENDERED, RENDERED, warning)]
            }
            Self::RenderFailed { cause, .. } => {
                vec![Wanted::no(READY, RENDER_FAILED, cause), Wanted::no(RENDERED, RENDER_FAILED, cause)]
            }
            Self::SourceFailed { cause, .. } => {
                vec![Wanted::no(READY, FAILED, cause), Wanted::no(RENDERED, FAILED, cause)]
            }
            Self::AwaitingSource(cause) => vec![Wanted::no(READY, PENDING, cause), awaiting(cause)],
            Self::Busy => vec![Wanted::no(READY, PENDING, "render in progress")],
            Self::TooEarly(cause) => vec![Wanted::no(READY, PENDING, cause)],
            Self::Refused(cause) => vec![Wanted::no(READY, FAILED, cause)],
            Self::NoContent => vec![Wanted::no(
                READY,
                PENDING,
                "there are no files: create PackageRevisionResources of the same name, for example with \
                 `solar-controller package push`",
            )],
            Self::LostContent => vec![Wanted::no(
                READY,
                PENDING,
                "the published files were deleted or replaced: restore the PackageRevisionResources of the same name from a \
                 backup",
            )],
            Self::Replacing => vec![Wanted::no(
                READY,
                PENDING,
                "the files of a deleted PackageRevision of the same name are still there: Kubernetes deletes them soon",
            )],
            Self::Settled => vec![Wanted::yes(READY, READY, "")],
        }
    }

    /// Returns the new status, or `None` if it has not changed. Messages that are too long for the API server are
    /// truncated.
    pub fn update(
        &self,
        stored: &PackageRevisionStatus,
        generation: i64,
        now: Timestamp,
    ) -> Option<PackageRevisionStatus> {
        let mut wanted = self.conditions();
        let ready = condition::find(&stored.conditions, READY);
        // The functions only run if nothing else is missing, so these reasons are outdated. The error of their last run
        // stays until they end.
        if matches!(self, Self::Rendering { .. })
            && ready.is_some_and(|ready| [PENDING, FAILED].contains(&&*ready.reason))
        {
            wanted.push(Wanted::no(READY, PENDING, "awaiting render"));
        }
        let mut status = self.change(stored, &wanted, generation, now);
        let is_final = !matches!(self, Self::SourceFailed { is_missing: true, .. });
        Summary { has_own_ready: true, is_final }.apply(&mut status.conditions, generation, now);
        status.observed_generation = Some(generation);
        (status != *stored).then_some(status)
    }

    /// Like [`Self::update`], but only changes what the renderer of Porch's controller would change. Porch writes the
    /// rest, including `Ready`, so `Rendered` has the cause of a retry.
    pub fn update_beside_porch(
        &self,
        stored: &PackageRevisionStatus,
        generation: i64,
        now: Timestamp,
    ) -> Option<PackageRevisionStatus> {
        let is_retry = condition::find(&stored.conditions, RENDERED)
            .is_some_and(|rendered| rendered.reason == TRANSIENT_RETRY);
        let conditions = match self {
            Self::Retrying(cause) => vec![Wanted::unknown(RENDERED, TRANSIENT_RETRY, cause)],
            // The cause stays until the retry has ended.
            Self::Rendering { .. } if is_retry => Vec::new(),
            _ => self.conditions().into_iter().filter(|condition| condition.type_ == RENDERED).collect(),
        };
        let status = self.change(stored, &conditions, generation, now);
        (status != *stored).then_some(status)
    }

    fn change(
        &self,
        stored: &PackageRevisionStatus,
        wanted: &[Wanted],
        generation: i64,
        now: Timestamp,
    ) -> PackageRevisionStatus {
        let request = |request: &String| Some(request.clone()).filter(|request| !request.is_empty());
        let mut status = stored.clone();
        let mut wanted = wanted.to_vec();
        match self {
            Self::Rendering { request: running } => {
                status.rendering_prr_resource_version = request(running);
            }
            Self::Busy => {}
            Self::Rendered { request: answered, .. } | Self::RenderFailed { request: answered, .. } => {
                status.rendering_prr_resource_version = None;
                status.observed_prr_resource_version = request(answered);
            }
            _ => {
                status.rendering_prr_resource_version = None;
                let rendered = condition::find(&stored.conditions, RENDERED);
                let is_outdated = rendered.is_some_and(|rendered| rendered.message == RENDERING);
                if is_outdated && wanted.iter().all(|condition| condition.type_ != RENDERED) {
                    wanted.push(awaiting("awaiting render"));
                }
            }
        }
        if let Some(conditions) = condition::updated(&stored.conditions, &wanted, generation, now) {
            status.conditions = conditions;
        }
        status
    }
}
