//! Why a Target leaves a workload as it is, and how its status says so.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api as api;

use crate::delivery::State;
use crate::delivery::hold_reason::HoldReason;
use crate::naming::object::ObjectName;
use crate::reporting::condition::{MAX_NOTE, fit_text};

/// The number of held Releases whose messages the status has room for.
const MAX_MESSAGES: usize = 20;
/// The end of a delay is computed from two clocks, and stored in seconds. So a smaller difference is none.
const SAME_TIME: SignedDuration = SignedDuration::from_secs(2);

/// Why a workload is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// It is filtered, and has never run here.
    NotAccepted,
    /// It runs, and is filtered without a rival of a higher priority.
    NoLongerAccepted,
    /// An object or a grant that it needs is missing.
    Missing,
    /// No Release has the name of a dependency that it has just got.
    UnknownDependency,
    /// Another dependency is not bound.
    NoDependency,
    /// The Target lacks a value, although the Release asks for nothing new.
    NoValue,
    /// Flux cannot make its change in place.
    HeldBack,
    /// It contradicts other Releases, or the Target.
    Contradicts,
    /// Its cluster runs other content than the Release has after a restore or a rebuild.
    Restored,
    /// No ReferenceGrant has limits that allow it.
    OutsideLimits,
    /// A check of its ReferenceGrant has no result.
    Unchecked,
    /// Such a check has failed.
    CheckFailed,
    /// Its registry has no RegistryBinding, or contradicting ones.
    NoPullSettings,
    /// Its values or settings yield no chart.
    Faulty,
    /// Its chart cannot be pushed.
    NotPushed,
    /// It waits for a dependency, a rival or a cleanup.
    Waits,
    /// It takes over the workload of an unbound Release, and the removal delay is not over.
    Succeeds,
    /// It would leave, but a workload that stays depends on it, or the Release to which it gives way is held.
    Needed,
    /// It is unbound, and a binding with an unknown unique name may be meant for it.
    MaybeBound,
    /// It is unbound, and its binding has moved out of sight.
    StillBound,
    /// It is unbound, because another Target replaces this one.
    Replaced,
    /// It is unbound or gives way, and this Target has not seen a person do that: a restore may be the cause.
    UnbindingNotSeen,
    /// It would be uninstalled before `helm.keep` is known to protect its objects.
    KeepNotApplied,
    /// It is unbound, and the removal delay is not over.
    Delay,
    /// It gives way to another Release, and waits for the removal delay or for another loser of that Release.
    GivesWay,
    /// It is unbound or gives way, the removal delay is not over, and `maxUninstalls` allows no removal without a confirmation.
    ConfirmationDelay,
    /// Too many Targets would uninstall it.
    TooManyUninstalls,
    /// Its `maxUninstalls` is wrong.
    WrongLimit,
    /// Its removal goes ahead, and counts against `maxUninstalls`.
    Leaving,
}

/// All that follows from a [`Cause`] outside the rule that has found it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Meaning {
    pub(crate) reason: HoldReason,
    pub(crate) effect: Effect,
    pub(crate) shown: Shown,
    pub(crate) blame: Blame,
}

/// What a hold does to its workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Nothing, because the Target has no such workload and will get none.
    None,
    /// The workload stays as it is, and nothing is tried again until a user edits something.
    Fails,
    /// It stays until an object or a permission appears. A rollout stops at this Target, even if it has not accepted the Release.
    Lacks,
    /// It stays until something else changes.
    Holds,
    /// It leaves when the removal delay is over.
    Delays,
    /// It leaves with the next chart.
    LetsGo,
}

/// Which condition of the Target repeats the message of a hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shown {
    /// None does.
    Nowhere,
    /// `ReleasesRendered` with `ReleaseFailed`, before all other holds.
    Filtered,
    /// `ReleasesRendered` with `MissingDependencies`.
    Missing,
    /// `ReleasesRendered` with `HeldBack`.
    HeldBack,
    /// `ReleasesRendered` with `ReleaseFailed`.
    Failed,
    /// `ReleasesRendered` with `Pending`.
    Pending,
    /// `BootstrapReady` with `Failed`, although the charts go on.
    CannotLeave,
}

/// Where `status.cause` sends a reader of that condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Blame {
    /// To no other object.
    Nobody,
    /// To the ReleaseBinding.
    Binding,
    /// To the Release.
    Release,
    /// To the RenderTask of the release chart, or to the Release if there is none.
    Chart,
}

impl Cause {
    /// The one table of causes. It has no default, so a new cause does not compile without its row.
    #[rustfmt::skip]
    #[expect(clippy::match_same_arms, reason = "each cause has a row of its own")]
    pub(crate) fn meaning(self) -> Meaning {
        use HoldReason as Reason;
        let (reason, effect, shown, blame) = match self {
            Self::NotAccepted       => (Reason::NotAccepted,       Effect::None,   Shown::Nowhere,     Blame::Nobody),
            Self::NoLongerAccepted  => (Reason::Stopped,           Effect::Fails,  Shown::Filtered,    Blame::Binding),
            Self::Missing           => (Reason::Stopped,           Effect::Lacks,  Shown::Missing,     Blame::Nobody),
            Self::UnknownDependency => (Reason::Faulty,            Effect::Holds,  Shown::Missing,     Blame::Nobody),
            Self::NoDependency      => (Reason::Waiting,           Effect::Holds,  Shown::Missing,     Blame::Nobody),
            Self::NoValue           => (Reason::Stopped,           Effect::Fails,  Shown::Failed,      Blame::Nobody),
            Self::HeldBack          => (Reason::Faulty,            Effect::Holds,  Shown::HeldBack,    Blame::Release),
            Self::Contradicts       => (Reason::Stopped,           Effect::Holds,  Shown::HeldBack,    Blame::Release),
            Self::Restored          => (Reason::Restored,          Effect::Holds,  Shown::HeldBack,    Blame::Release),
            Self::OutsideLimits     => (Reason::Stopped,           Effect::Lacks,  Shown::HeldBack,    Blame::Release),
            Self::Unchecked         => (Reason::AwaitingCheck,     Effect::Holds,  Shown::Pending,     Blame::Nobody),
            Self::CheckFailed       => (Reason::CheckFailed,       Effect::Holds,  Shown::HeldBack,    Blame::Nobody),
            Self::NoPullSettings    => (Reason::Stopped,           Effect::Holds,  Shown::Nowhere,     Blame::Nobody),
            Self::Faulty            => (Reason::Faulty,            Effect::Fails,  Shown::Failed,      Blame::Chart),
            Self::NotPushed         => (Reason::Stopped,           Effect::Holds,  Shown::Failed,      Blame::Chart),
            Self::Waits             => (Reason::Waiting,           Effect::Holds,  Shown::Pending,     Blame::Nobody),
            Self::Succeeds          => (Reason::Waiting,           Effect::Holds,  Shown::Nowhere,     Blame::Nobody),
            Self::Needed            => (Reason::Waiting,           Effect::Holds,  Shown::Nowhere,     Blame::Nobody),
            Self::MaybeBound        => (Reason::MaybeBound,        Effect::Holds,  Shown::Nowhere,     Blame::Nobody),
            Self::StillBound        => (Reason::MaybeBound,        Effect::Holds,  Shown::CannotLeave, Blame::Nobody),
            Self::Replaced          => (Reason::Waiting,           Effect::Holds,  Shown::CannotLeave, Blame::Nobody),
            Self::UnbindingNotSeen  => (Reason::UnbindingNotSeen,  Effect::Holds,  Shown::Nowhere,     Blame::Nobody),
            Self::KeepNotApplied    => (Reason::KeepNotApplied,    Effect::Holds,  Shown::Nowhere,     Blame::Nobody),
            Self::Delay             => (Reason::RemovalDelay,      Effect::Delays, Shown::Nowhere,     Blame::Nobody),
            Self::GivesWay          => (Reason::Leaving,           Effect::Delays, Shown::Nowhere,     Blame::Nobody),
            Self::ConfirmationDelay => (Reason::ConfirmationDelay, Effect::Delays, Shown::Nowhere,     Blame::Nobody),
            Self::TooManyUninstalls => (Reason::TooManyUninstalls, Effect::Holds,  Shown::Nowhere,     Blame::Nobody),
            Self::WrongLimit        => (Reason::Stopped,           Effect::Holds,  Shown::CannotLeave, Blame::Nobody),
            Self::Leaving           => (Reason::Leaving,           Effect::LetsGo, Shown::Nowhere,     Blame::Nobody),
        };
        Meaning { reason, effect, shown, blame }
    }

    pub(crate) fn reason(self) -> HoldReason {
        self.meaning().reason
    }
}

impl Effect {
    /// Returns whether the workload leaves as soon as time has passed.
    pub(crate) fn is_leaving(self) -> bool {
        match self {
            Self::Delays | Self::LetsGo => true,
            Self::None | Self::Fails | Self::Lacks | Self::Holds => false,
        }
    }

    /// Returns whether the next chart differs from what is bound, so that the Target is not up to date.
    pub(crate) fn keeps_behind(self) -> bool {
        match self {
            Self::Fails | Self::Lacks | Self::Holds | Self::Delays => true,
            Self::None | Self::LetsGo => false,
        }
    }
}

/// A Release whose workload keeps its last entry, or stays without one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) release: ObjectName,
    pub(crate) cause: Cause,
    /// The cause and the remedy.
    pub(crate) message: String,
    /// The identity of a workload that waits to be removed.
    pub(crate) identity: Option<Arc<str>>,
    /// When its removal delay is over.
    pub(crate) until: Option<Timestamp>,
}

/// Returns `status.held`, the most urgent first.
pub(crate) fn to_status(holds: &[Held], stored: &[api::HeldRelease]) -> Vec<api::HeldRelease> {
    let as_stored = |until: Timestamp| {
        let same = stored
            .iter()
            .filter_map(|it| it.until.clone())
            .find(|it| it.0.duration_since(until).abs() <= SAME_TIME);
        same.unwrap_or_else(|| Time(Timestamp::from_second(until.as_second()).unwrap_or(until)))
    };
    let mut holds: Vec<&Held> = holds.iter().collect();
    holds.sort_by_key(|held| (held.cause.reason(), &held.release));
    let item = |(at, held): (usize, &Held)| api::HeldRelease {
        release: held.release.to_string(),
        reason: held.cause.reason().as_str().to_owned(),
        message: (at < MAX_MESSAGES).then(|| fit_text(&held.message, MAX_NOTE)),
        identity: held.identity.as_deref().map(str::to_owned),
        until: held.until.map(as_stored),
        ..api::HeldRelease::default()
    };
    holds.into_iter().enumerate().map(item).collect()
}

/// Returns the state of the delivery that an item in the status stands for.
pub(crate) fn state_of(held: &api::HeldRelease) -> State {
    let message = message_of(held).into();
    match HoldReason::of(held) {
        HoldReason::Faulty => State::Blocked(message),
        HoldReason::Stopped | HoldReason::Restored | HoldReason::CheckFailed => State::Stopped(message),
        _ => State::Waiting(message),
    }
}

/// Returns the message of an item in the status, or else its reason.
pub fn message_of(held: &api::HeldRelease) -> String {
    held.message.clone().unwrap_or_else(|| format!("{}; see the conditions of the Target", held.reason))
}
