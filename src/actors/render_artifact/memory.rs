//! The memory of a RenderArtifact's actor, and the results of its background tasks.
//!
//! [`RenderArtifactKind`] is declared here, because the other files need it. Its reconcile is in `mod.rs`.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use object_actors::Received;
use oci_registry::{UntagOutcome, UntagProgress};
use solar_api::StatusCause;
use solar_core::access::failed_check::FailedCheck;
use solar_core::naming::object::ObjectName;
use solar_core::render_artifact::{ArtifactMemory, TagCheck};
use solar_core::reporting::condition::Wanted;
use solar_core::store::actor::ActorKey;
use tokio::sync::watch;

use crate::actors::shared::error::{CleanupFailure, ReconcileError};
use crate::messages::render_artifact::{ArtifactMessage, OpenTicket};

/// Time limit of one attempt to delete a tag.
pub(super) const CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);

/// The actors of RenderArtifacts.
pub struct RenderArtifactKind;

/// Kept between reconciles.
#[derive(Debug, Default)]
pub struct Memory {
    pub(super) core: ArtifactMemory,
    /// The progress of earlier attempts to delete the tag; shared with the background task, which may be dropped.
    pub(super) progress: Arc<Mutex<UntagProgress>>,
    /// Uid of the artifact that `progress` belongs to.
    pub(super) progress_uid: Box<str>,
    /// What the job with the last ticket has written. The channel closes when the job is gone.
    pub(super) held: Option<watch::Receiver<Option<OpenTicket>>>,
    /// Bind requests that wait for a check of the tag.
    pub(super) waiting: Vec<Received<ActorKey, ArtifactMessage>>,
    /// Requests that the current reconcile could not serve.
    pub(super) unserved: Vec<Received<ActorKey, ArtifactMessage>>,
    /// The request to the barrier, while the next step is to read the bindings.
    pub(super) asked: Option<super::unbound::Asked>,
    /// The condition about the last attempt to delete the tag that is still to be written, with the artifact's uid.
    pub(super) owed_condition: Option<(Box<str>, Wanted, Option<StatusCause>)>,
}

/// The result of a background task.
#[derive(Debug)]
pub enum RegistryAnswer {
    /// The tag was checked.
    TagChecked {
        /// The artifact's uid.
        uid: Box<str>,
        /// The last ticket that had been issued when the check started.
        last_ticket: u64,
        /// The digest in the tag, or why the check failed.
        found: Result<Option<String>, FailedCheck>,
        /// For the latest known bootstrap chart of a Target, the highest version in its repository.
        later: Option<i64>,
    },
    /// The tag was checked with the credentials of a Target that wants to bind.
    TagForBind(TagCheck),
    /// The tag was not deleted, because the situation has changed since the decision.
    NotTried,
    /// The tag was not deleted, because the API server could not confirm that it is unused.
    NotConfirmed(ReconcileError),
    /// An attempt was made to delete the tag.
    CleanedUp {
        /// The artifact's uid.
        uid: Box<str>,
        /// How it ended.
        result: Result<Cleaned, CleanupFailure>,
    },
}

/// The result of a successful cleanup.
#[derive(Debug)]
pub enum Cleaned {
    /// The tag is gone, or holds something else.
    Untagged(UntagOutcome),
    /// Only the signatures are gone, because the tag was known to hold something else.
    OnlySignatures,
    /// The tag stays, because this other artifact needs it under another hostname of the same registry.
    KeptFor(ObjectName),
    /// The tag stays, because another management cluster has taken over. An artifact has the mark for that.
    Replaced,
    /// The tag stays, because this namespace or CRD is being deleted.
    Teardown(String),
}
