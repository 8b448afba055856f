//! Messages to the root actor.

use std::collections::BTreeSet;

use actix::Message;

/// A watch has listed every object of its kind, or has found that its CRD is missing.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct KindSynced {
    /// The kind.
    pub kind: &'static str,
    /// Whether its CRD is missing. The watch reports again after its first list.
    pub lacks_crd: bool,
}

/// A part that every object depends on has died. The process exits with this reason.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct CriticalPartDied {
    /// Which part.
    pub part: String,
    /// Why.
    pub reason: String,
}

/// Starts the watches.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct Begin;

/// This process is the leader from now on: reconciles may start.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct Lead {
    /// No request of an earlier leader can still take effect, so there is no need to wait.
    pub clean: bool,
}

/// Starts the shutdown: no new work is accepted, and running work may finish.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct ShutDown;

/// Asks for the state of startup or shutdown.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "State")]
pub struct GetState;

/// The state of startup or shutdown.
#[derive(Clone, Debug, PartialEq, Eq, actix::MessageResponse)]
pub enum State {
    /// These kinds are not listed yet. Actors that need none of them are already running.
    Syncing(BTreeSet<&'static str>),
    /// Every kind is listed, and another process is the leader.
    Standby,
    /// All actors are running.
    Running,
    /// The shutdown is in progress: no new work is accepted.
    Stopping,
    /// The shutdown is complete.
    Stopped,
    /// A critical part has died: the process should exit.
    Failed(String),
}
