//! What each reason of a Release means. Conditions, metrics, alerts, commands and pages all read these tables, so they agree.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::{component_version_resolved, deliverable, rolled_out};

use crate::reporting::condition::Wanted;

/// What a change needs to go further. A later one matters more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// Nothing, because it has arrived.
    Nothing,
    /// Time, because it is under way.
    Patience,
    /// The window of a stage.
    Window,
    /// An approval, a check, or the end of a pause.
    Person,
    /// The confirmation of a removal. A pipeline waits for it as for a person, but `status` reports it as a failure, because the
    /// controller takes such a removal for a mistake.
    Confirmation,
    /// A correction, without which its rollout has stopped.
    Correction,
    /// A correction, without which a Target keeps what it runs.
    Acceptance,
    /// Another revision, because this one was undone.
    Revert,
}

impl Need {
    /// Returns whether waiting does not help, so that a command that follows the change fails.
    pub fn is_stuck(self) -> bool {
        self >= Self::Correction
    }

    /// Returns the greatest need among the `conditions` of a Release, with its reason.
    pub fn greatest(conditions: &[Condition]) -> Option<(Self, &'static str)> {
        let needs = [
            RolloutReason::among(conditions).map(|it| (it.meaning().need, it.as_str())),
            DeliverableReason::among(conditions).map(|it| (it.meaning().need, it.as_str())),
            VersionReason::among(conditions).map(|it| (it.meaning().need, it.as_str())),
        ];
        needs.into_iter().flatten().max_by_key(|(need, _)| *need)
    }

    /// Returns the need behind a reason of `RolledOut` or `Deliverable`. `Ready` repeats these reasons without their type.
    pub fn of(reason: &str) -> Option<Self> {
        let of_rollout = RolloutReason::named(reason).map(|it| it.meaning().need);
        of_rollout.or_else(|| Some(DeliverableReason::named(reason)?.meaning().need))
    }
}

/// A row of the table for `RolledOut`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RolloutMeaning {
    /// What the change needs.
    pub need: Need,
    /// Whether the Release gets the condition `Stalled`, which tells other tools that the controller has stopped trying.
    pub sets_stalled: bool,
    /// Whether the reason describes the revision in `status.rollout`. Otherwise the spec has not become a revision.
    pub has_revision: bool,
}

/// A row of the table for `Deliverable`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeliverableMeaning {
    /// What the change needs.
    pub need: Need,
    /// Whether a Target that should get the revision keeps it from its cluster. The rollout is then not complete, whatever its
    /// stages say.
    pub withholds_revision: bool,
}

/// A row of the table for `ComponentVersionResolved`. Without a version, `RolledOut` only says `Progressing`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionMeaning {
    /// What the change needs.
    pub need: Need,
    /// Whether the version may still come without an edit of the Release, as from a later file of the same `kubectl apply`.
    /// `rollout check` then waits, because a checker may read nothing that would confirm the fault.
    pub may_follow: bool,
}

/// Declares the reasons of a condition, each with its word in the status and its row. So no reason can lack a row.
macro_rules! reasons {
    ($name:ident of $module:ident, $meaning:ident $columns:tt; $($variant:ident $word:ident $row:tt;)*) => {
        #[doc = concat!("A reason in [`", stringify!($module), "`].")]
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            $(#[doc = concat!("See [`", stringify!($module), "::", stringify!($word), "`].")] $variant,)*
        }

        impl $name {
            /// All reasons.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the word in the status.
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $module::$word,)* }
            }

            /// Returns its row.
            pub fn meaning(self) -> $meaning {
                match self { $(Self::$variant => reasons!(@row $meaning $columns $row),)* }
            }

            /// Returns the reason with this word. A later version of the controller may write others.
            pub fn named(word: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|reason| reason.as_str() == word)
            }

            /// Returns the reason of this type among `conditions`.
            pub fn among(conditions: &[Condition]) -> Option<Self> {
                Self::named(&crate::reporting::condition::find(conditions, $module::TYPE)?.reason)
            }

            /// Returns the condition with this reason.
            pub fn condition(self, message: impl Into<String>) -> Wanted {
                let with_status = if self.meaning().need == Need::Nothing { Wanted::yes } else { Wanted::no };
                with_status($module::TYPE, self.as_str(), message.into())
            }
        }
    };
    (@row $meaning:ident ($($column:ident),*) ($($value:expr),*)) => { $meaning { $($column: $value),* } };
}

reasons! {
    RolloutReason of rolled_out, RolloutMeaning (need, sets_stalled, has_revision);
    Complete          COMPLETE            (Need::Nothing,    false, true);
    Progressing       PROGRESSING         (Need::Patience,   false, true);
    Soaking           SOAKING             (Need::Patience,   false, true);
    AwaitingApproval  AWAITING_APPROVAL   (Need::Person,     false, true);
    Paused            PAUSED              (Need::Person,     false, true);
    BudgetExceeded    BUDGET_EXCEEDED     (Need::Correction, true,  true);
    Invalid           INVALID             (Need::Correction, true,  false);
    // The controller keeps trying, because the correction is an edit of another object, such as a CRD or a role.
    RevisionNotStored REVISION_NOT_STORED (Need::Correction, false, false);
    OutsideWindow     OUTSIDE_WINDOW      (Need::Window,     false, true);
    TooFewTargets     TOO_FEW_TARGETS     (Need::Correction, true,  true);
    Withdrawn         WITHDRAWN           (Need::Revert,     true,  true);
    AwaitingCheck     AWAITING_CHECK      (Need::Person,     false, true);
    CheckFailed       CHECK_FAILED        (Need::Correction, true,  true);
}

reasons! {
    DeliverableReason of deliverable, DeliverableMeaning (need, withholds_revision);
    Held               HELD                (Need::Acceptance,   true);
    RemovalUnconfirmed REMOVAL_UNCONFIRMED (Need::Confirmation, false);
    Waiting            WAITING             (Need::Patience,     false);
    NotAccepted        NOT_ACCEPTED        (Need::Acceptance,   false);
    AwaitingCheck      AWAITING_CHECK      (Need::Person,       true);
    CheckFailed        CHECK_FAILED        (Need::Correction,   true);
}

reasons! {
    VersionReason of component_version_resolved, VersionMeaning (need, may_follow);
    Resolved     RESOLVED      (Need::Nothing,    false);
    LookingUp    LOOKING_UP    (Need::Patience,   true);
    LookupFailed LOOKUP_FAILED (Need::Correction, true);
    NotFound     NOT_FOUND     (Need::Correction, true);
    NotGranted   NOT_GRANTED   (Need::Correction, true);
    NotWatched   NOT_WATCHED   (Need::Correction, false);
    InvalidChart INVALID_CHART (Need::Correction, false);
}

#[cfg(test)]
mod tests {
    use solar_api::conditions::{HARMLESS, STALLED};

    use super::*;

    #[test]
    fn the_public_lists_of_reasons_agree_with_the_table() {
        let words: Vec<_> = RolloutReason::ALL.iter().map(|it| it.as_str()).collect();
        assert_eq!(words, rolled_out::REASONS);
        for reason in RolloutReason::ALL {
            let (word, meaning) = (reason.as_str(), reason.meaning());
            assert_eq!(STALLED.contains(&word), meaning.sets_stalled, "{word}");
            assert_eq!(
                HARMLESS.contains(&word),
                (Need::Patience..=Need::Person).contains(&meaning.need),
                "{word}"
            );
        }
    }

    #[test]
    fn a_word_of_both_conditions_has_one_need() {
        for reason in DeliverableReason::ALL {
            assert_eq!(Need::of(reason.as_str()), Some(reason.meaning().need), "{reason:?}");
        }
    }
}
