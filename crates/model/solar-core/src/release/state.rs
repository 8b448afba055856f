//! The state of a Release in one word, for metrics and alerts that name it.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::{installed, summary};

use crate::delivery::reasons::Need;
use crate::reporting::condition;

/// What a Release needs from its team.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReleaseState {
    /// Nothing.
    Ready,
    /// Patience.
    Progressing,
    /// An approval, a check, a confirmation, or the end of a pause.
    WaitsForPerson,
    /// A correction, without which its change goes no further.
    Stalled,
    /// Another revision.
    Withdrawn,
    /// A correction, without which a Target keeps what it runs.
    Held,
    /// A look at a cluster on which it fails.
    Failing,
}

impl ReleaseState {
    /// Returns the state of a Release with these conditions.
    pub fn of(conditions: &[Condition]) -> Self {
        let installation = condition::find(conditions, installed::TYPE).map_or("", |it| &*it.reason);
        match Need::greatest(conditions).map_or(Need::Nothing, |(need, _)| need) {
            Need::Revert => Self::Withdrawn,
            Need::Acceptance => Self::Held,
            Need::Correction => Self::Stalled,
            _ if condition::is_true(conditions, summary::STALLED) => Self::Stalled,
            Need::Person | Need::Confirmation => Self::WaitsForPerson,
            _ if installation == installed::FAILED => Self::Failing,
            _ if condition::is_true(conditions, summary::READY) && installation != installed::INSTALLING => {
                Self::Ready
            }
            Need::Nothing | Need::Patience | Need::Window => Self::Progressing,
        }
    }

    /// Returns the value of the label `state`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ready => "Ready",
            Self::Progressing => "Progressing",
            Self::WaitsForPerson => "WaitsForPerson",
            Self::Stalled => "Stalled",
            Self::Withdrawn => "Withdrawn",
            Self::Held => "Held",
            Self::Failing => "Failing",
        }
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::ReleaseState::{Failing, Held, Progressing, Ready, Stalled, WaitsForPerson, Withdrawn};
    use super::*;
    use crate::reporting::condition::Wanted;
    use crate::reporting::summary::Summary;

    #[test]
    fn the_most_urgent_need_is_the_state() {
        for (problems, expected) in [
            (&[][..], Ready),
            (&[("RolledOut", "Soaking")], Progressing),
            (&[("RolledOut", "Progressing"), ("ComponentVersionResolved", "LookingUp")], Progressing),
            (&[("RolledOut", "Progressing"), ("ComponentVersionResolved", "NotFound")], Stalled),
            (&[("Installed", "Installing")], Progressing),
            (&[("Installed", "Failed")], Failing),
            (&[("RolledOut", "AwaitingApproval")], WaitsForPerson),
            (&[("RolledOut", "AwaitingCheck")], WaitsForPerson),
            (&[("RolledOut", "Progressing"), ("Deliverable", "AwaitingCheck")], WaitsForPerson),
            (&[("RolledOut", "Progressing"), ("Deliverable", "CheckFailed")], Stalled),
            (&[("RolledOut", "BudgetExceeded"), ("Installed", "Failed")], Stalled),
            (&[("RolledOut", "BudgetExceeded"), ("Deliverable", "Held")], Held),
            (&[("RolledOut", "Withdrawn"), ("Deliverable", "Held")], Withdrawn),
        ] {
            let (mut conditions, now) = (Vec::new(), Timestamp::UNIX_EPOCH);
            for (type_, reason) in problems {
                condition::set(&mut conditions, &Wanted::no(type_, reason, "why"), 1, now);
            }
            Summary::default().apply(&mut conditions, 1, now);
            assert_eq!(ReleaseState::of(&conditions), expected, "{problems:?}");
        }
    }
}
