//! Messages to the actor of a Target.

use std::sync::Arc;

use solar_core::naming::object::ObjectName;
use solar_core::rollout::Handed;
use solar_core::targets::BindAnswer;

/// The order of a Release to the Targets of its batches: take the new revision. They answer with a
/// [`Delivery`](super::release::ReleaseMessage::Delivery).
///
/// It passes no inbox, because it holds for every decision of a Target until the Release replaces it. `App::hand_out` puts it
/// into the cache, and wakes the Targets for which it is new.
#[derive(Clone, Debug)]
pub struct TakeRevision {
    /// The sender.
    pub release: ObjectName,
    /// The revision, and all Targets that may take it now. Without Targets, it withdraws the last order.
    pub handed: Arc<Handed>,
}

/// A message to the actor of a Target, from the actor of a RenderArtifact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TargetMessage {
    /// The answer to `ArtifactMessage::Bind`.
    BindAnswered {
        /// The Registry that the request named. The Target may name another one by now.
        registry: ObjectName,
        /// The answer.
        answer: BindAnswer,
    },
    /// The answer to `ArtifactMessage::Unbind`: the binding is deleted.
    Unbound,
    /// A check has found a later bootstrap chart than the Target knows, as after a restore.
    LaterChart {
        /// The Registry of the Target at that time.
        registry: ObjectName,
        /// The version of the chart.
        version: i64,
    },
}
