//! Messages to the actor of a RenderArtifact.

use std::sync::Arc;

use solar_api::ChartSignatures;
use solar_core::charts::coordinates::Coordinates;
use solar_core::naming::object::ObjectName;
use solar_core::render_artifact::{Owner, PushDecision, PushRequest, Written};
use solar_core::render_binding::Replaced;
use tokio::sync::oneshot;

/// A message to the actor of a RenderArtifact, from actors of Targets and reports, jobs and the render pool.
///
/// Keep it small: the inbox of a shared chart may hold one for every Target.
#[derive(Debug)]
pub enum ArtifactMessage {
    /// A Target wants to use the artifact. Answered by [`BindAnswered`](super::target::TargetMessage::BindAnswered).
    Bind {
        /// The Target.
        owner: Owner,
        /// Where the chart is stored.
        coordinates: Arc<Coordinates>,
        /// The Registry that the Target refers to.
        registry: ObjectName,
        /// The RenderTask that will push the chart.
        render_task: Arc<str>,
    },
    /// A Target no longer uses the artifact. Answered by
    /// [`TargetMessage::Unbound`](super::target::TargetMessage::Unbound).
    Unbind {
        /// The Target.
        owner: Owner,
    },
    /// A Target no longer needs the artifact, but keeps it for a while. There is no answer: the watch shows the change.
    MarkReplaced {
        /// The Target.
        owner: Owner,
        /// What the Target's binding records about the replacement.
        replaced: Replaced,
    },
    /// A job requests a push ticket.
    OpenPush {
        /// The chart and the RenderTask.
        request: Box<PushRequest>,
        /// Where a granted ticket is stored.
        held: HeldTicket,
        /// Receives the answer, unless the job has ended.
        reply: oneshot::Sender<PushDecision>,
    },
    /// A job is about to push signatures.
    RecordSignatures {
        /// The ticket's id.
        ticket: u64,
        /// What to add to the status.
        signatures: Vec<ChartSignatures>,
        /// Receives all signatures in the status, once it is written.
        reply: oneshot::Sender<Vec<ChartSignatures>>,
    },
    /// The tag holds the chart with this digest.
    Pushed {
        /// The ticket's id.
        ticket: u64,
        /// Digest of the manifest that the tag holds.
        digest: String,
        /// Its signatures, if the job has signed it. It has deleted all others.
        signatures: Option<Box<ChartSignatures>>,
        /// Notified once the digest is in the status.
        done: oneshot::Sender<()>,
    },
    /// The job has ended without a successful push. Its [`HeldTicket`] says what it has written.
    PushFailed {
        /// The ticket's id.
        ticket: u64,
    },
    /// A cluster reports that it cannot fetch the chart. There is no answer.
    Unfetched,
}

impl ArtifactMessage {
    /// Returns its topic in the inbox. The next request for a ticket must not replace the message that closes the last.
    pub fn topic(&self) -> &'static str {
        if matches!(self, Self::Pushed { .. } | Self::PushFailed { .. }) { "ticket" } else { "" }
    }
}

/// The open ticket of a job. The artifact's actor subscribes to it, to learn what the job has written, and when the job
/// is gone.
pub type HeldTicket = tokio::sync::watch::Sender<Option<OpenTicket>>;

/// A ticket that has not been returned.
#[derive(Clone, Debug)]
pub struct OpenTicket {
    /// The artifact.
    pub artifact: ObjectName,
    /// The ticket's id.
    pub ticket: u64,
    /// What was written to the registry under it so far.
    pub written: Written,
}
