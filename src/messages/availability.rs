//! Messages to the registry actor, which schedules availability checks.

use actix::Message;
use solar_core::component_version::availability::Lane;
use solar_core::naming::object::ObjectName;
use solar_core::time::moment::Moment;

/// Requests a check of a ComponentVersion's descriptor. The answers are two [`ComponentVersionMessage`]s: one
/// immediately, and one when the check has ended. Repeating the request while the check is queued or running has no
/// effect.
///
/// [`ComponentVersionMessage`]: super::component_version::ComponentVersionMessage
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct CheckManifest {
    /// The version. The check uses the descriptor that the version names when the check starts.
    pub version: ObjectName,
    /// The registry host.
    pub host: Box<str>,
    /// When the check became due.
    pub due: Moment,
    /// The version's lane in the queue of the host. A repeated request can only move it forward.
    pub lane: Lane,
}

/// Starts no more checks and aborts the running ones.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct StopChecking;
