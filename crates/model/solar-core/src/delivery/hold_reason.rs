//! The reasons for which a Target holds a workload, as its status names them.

use std::fmt;

use solar_api as api;

use super::reasons::{DeliverableReason, Need};

/// `status.held[].reason`: what other actors and commands need to know of a cause.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HoldReason {
    /// The content of the Release is at fault. Only this reason makes a delivery [`State::Blocked`](super::State::Blocked).
    Faulty,
    /// Something else is wrong, so the delivery is [`State::Stopped`](super::State::Stopped). The word in the status is `Blocked`.
    Stopped,
    /// It differs from the workload that the Target has found.
    Restored,
    /// A check of its ReferenceGrant has failed.
    CheckFailed,
    /// More Targets would uninstall it than `maxUninstalls` allows.
    TooManyUninstalls,
    /// A restore may have unbound or displaced it.
    UnbindingNotSeen,
    /// A binding that cannot be followed may be meant for it.
    MaybeBound,
    /// No report shows that `helm.keep` protects its objects.
    KeepNotApplied,
    /// A check of its ReferenceGrant has no result.
    AwaitingCheck,
    /// It waits for another Release.
    Waiting,
    /// It is unbound, and the removal delay is not over.
    RemovalDelay,
    /// The removal delay is not over, and the workload will then stay until a person confirms its removal.
    ConfirmationDelay,
    /// It is filtered, and has never run there.
    NotAccepted,
    /// Its removal goes ahead, or it gives way.
    Leaving,
}

/// Prints the word in the status, so that debug dumps agree with the objects.
impl fmt::Debug for HoldReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl HoldReason {
    /// All reasons, the most urgent first.
    pub const ALL: [Self; 14] = [
        Self::Faulty,
        Self::Stopped,
        Self::Restored,
        Self::CheckFailed,
        Self::TooManyUninstalls,
        Self::UnbindingNotSeen,
        Self::MaybeBound,
        Self::KeepNotApplied,
        Self::AwaitingCheck,
        Self::Waiting,
        Self::RemovalDelay,
        Self::ConfirmationDelay,
        Self::NotAccepted,
        Self::Leaving,
    ];

    /// The reasons that a RolloutCheck ends.
    pub const OF_CHECKS: [Self; 2] = [Self::CheckFailed, Self::AwaitingCheck];

    /// Returns the word in the status.
    pub fn as_str(self) -> &'static str {
        use api::conditions::{deliverable, removing};
        match self {
            Self::Faulty => "Faulty",
            Self::Stopped => "Blocked",
            Self::Restored => "Restored",
            Self::TooManyUninstalls => removing::TOO_MANY_UNINSTALLS,
            Self::UnbindingNotSeen => removing::UNBINDING_NOT_SEEN,
            Self::MaybeBound => removing::MAYBE_BOUND,
            Self::KeepNotApplied => removing::KEEP_NOT_APPLIED,
            Self::CheckFailed => deliverable::CHECK_FAILED,
            Self::AwaitingCheck => deliverable::AWAITING_CHECK,
            Self::Waiting => "Waiting",
            Self::RemovalDelay => "RemovalDelay",
            Self::ConfirmationDelay => "ConfirmationDelay",
            Self::NotAccepted => "NotAccepted",
            Self::Leaving => "Leaving",
        }
    }

    /// Returns the reason of an item in the status. An unknown reason counts as `Stopped`.
    pub fn of(held: &api::HeldRelease) -> Self {
        Self::ALL.into_iter().find(|reason| reason.as_str() == held.reason).unwrap_or(Self::Stopped)
    }

    /// Like [`Self::of`], but each workload counts as `RemovalDelay` during that delay, whatever follows it.
    pub fn as_shown(held: &api::HeldRelease) -> Self {
        if held.until.is_some() { Self::RemovalDelay } else { Self::of(held) }
    }

    /// Returns the reason of `Deliverable` for a Release with this hold, unless the hold keeps nothing from it. What the hold means
    /// follows from the [row](DeliverableReason::meaning) of that reason.
    pub fn on_release(self) -> Option<DeliverableReason> {
        Some(match self {
            Self::Faulty | Self::Stopped | Self::Restored => DeliverableReason::Held,
            Self::TooManyUninstalls | Self::UnbindingNotSeen | Self::KeepNotApplied | Self::MaybeBound => {
                DeliverableReason::RemovalUnconfirmed
            }
            Self::AwaitingCheck => DeliverableReason::AwaitingCheck,
            Self::CheckFailed => DeliverableReason::CheckFailed,
            Self::Waiting | Self::RemovalDelay | Self::ConfirmationDelay => DeliverableReason::Waiting,
            Self::NotAccepted => DeliverableReason::NotAccepted,
            Self::Leaving => return None,
        })
    }

    /// Returns what a workload with this hold needs, or `None` if the Target has no such workload, or is removing it.
    pub fn need(self) -> Option<Need> {
        self.on_release().filter(|it| *it != DeliverableReason::NotAccepted).map(|it| it.meaning().need)
    }

    /// Returns whether `confirm-removal` ends the wait.
    pub fn awaits_confirmation(self) -> bool {
        self.need() == Some(Need::Confirmation)
    }

    /// Returns whether the workload only leaves with a confirmation, now or after the removal delay.
    pub fn needs_confirmation(self) -> bool {
        self == Self::ConfirmationDelay || self.awaits_confirmation()
    }
}
