//! Messages to the actor of a Target.

use solar_core::naming::object::ObjectName;
use solar_core::targets::BindAnswer;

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
