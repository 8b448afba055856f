//! Turns the result of a check into the condition `Available`.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::ComponentVersionStatus;
use solar_api::conditions::available as reason;

use crate::reporting::condition::{self, Status, Wanted};

/// The result of a check, or why no check was possible. Texts are sentences for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AvailabilityFinding {
    /// The manifest exists.
    Present,
    /// The registry responded with 404.
    Absent,
    /// The check failed, so it is unknown whether the manifest exists.
    Failed(String),
    /// The ComponentVersion has no digest.
    NoDigest(String),
    /// No Registry has the descriptor's host.
    NoRegistry(String),
}

impl AvailabilityFinding {
    /// Returns the finding as a metric label.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Present => "available",
            Self::Absent => "missing",
            Self::Failed(_) => "unreachable",
            Self::NoDigest(_) => "no_digest",
            Self::NoRegistry(_) => "not_configured",
        }
    }
}

/// A finding with its context.
#[derive(Clone, Copy, Debug)]
pub struct Judged<'a> {
    /// The finding.
    pub finding: &'a AvailabilityFinding,
    /// Host, repository and digest; empty if no check was possible.
    pub reference: &'a str,
    /// Time of the finding, with fractions of a second.
    pub at: Timestamp,
    /// How long the descriptor has been missing by the monotonic clock, if this process saw it disappear.
    pub seen_missing_for: Option<Duration>,
    /// Generation of the ComponentVersion.
    pub generation: i64,
}

/// Returns the status after `judged`.
///
/// A condition about another reference does not count: the grace period starts again. The condition becomes False only
/// if the descriptor is missing again after `grace`, with no other finding in between. If the wall clock was changed
/// meanwhile, the monotonic clock must have shown the whole grace period as well.
pub fn judge(status: &ComponentVersionStatus, judged: Judged<'_>, grace: Duration) -> ComponentVersionStatus {
    let Judged { finding, reference, at, .. } = judged;
    let missing_descriptor = matches!(finding, AvailabilityFinding::Absent).then(|| reference.to_owned());
    let mut next = ComponentVersionStatus { missing_descriptor, ..status.clone() };
    let (wanted, since) = match finding {
        AvailabilityFinding::Present => (
            Wanted::yes(
                reason::TYPE,
                reason::DESCRIPTOR_AVAILABLE,
                format!("{reference} is in the registry"),
            ),
            None,
        ),
        AvailabilityFinding::Failed(why) => {
            (Wanted::unknown(reason::TYPE, reason::REGISTRY_UNREACHABLE, why), None)
        }
        AvailabilityFinding::NoDigest(why) => (Wanted::unknown(reason::TYPE, reason::NO_DIGEST, why), None),
        AvailabilityFinding::NoRegistry(why) => {
            (Wanted::unknown(reason::TYPE, reason::REGISTRY_NOT_CONFIGURED, why), None)
        }
        AvailabilityFinding::Absent => match missing(status, reference, judged.generation) {
            None => begun(reference, at, grace),
            // The wall clock was set back since the grace period began, so its true beginning is unknown.
            Some(Missing::Since(since)) if since > full_second(at) => begun(reference, at, grace),
            Some(Missing::GraceOver) => {
                // Only the observed generation changes.
                observe(&mut next, judged.generation);
                return next;
            }
            Some(Missing::Since(since)) => {
                let by_wall = Duration::try_from(at.duration_since(since)).unwrap_or(Duration::ZERO);
                if judged.seen_missing_for.map_or(by_wall, |seen| seen.min(by_wall)) < grace {
                    observe(&mut next, judged.generation);
                    return next;
                }
                (missing_for_good(reference, since, grace), None)
            }
        },
    };
    let now = Timestamp::from_second(at.as_second()).unwrap_or(at);
    condition::set(&mut next.conditions, &wanted, judged.generation, now);
    next.descriptor_missing_since = since.map(Time);
    next
}

/// What the status says about a missing descriptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Missing {
    /// The grace period began at this time.
    Since(Timestamp),
    /// The grace period is over.
    GraceOver,
}

/// Returns what `status` says about a missing `reference`. `generation` is that of the ComponentVersion.
///
/// A status that names no descriptor comes from another client or an earlier release. It counts for the generation that it was written for.
pub(super) fn missing(status: &ComponentVersionStatus, reference: &str, generation: i64) -> Option<Missing> {
    let available = condition::find(&status.conditions, reason::TYPE)?;
    let is_of_this = match &status.missing_descriptor {
        Some(descriptor) => descriptor == reference,
        None => available.observed_generation == Some(generation),
    };
    if !is_of_this {
        return None;
    }
    if available.status == Status::False.as_str() {
        return Some(Missing::GraceOver);
    }
    let since = status.descriptor_missing_since.as_ref()?;
    let is_pending = available.status == Status::Unknown.as_str()
        && available.reason == reason::DESCRIPTOR_MISSING_PENDING;
    is_pending.then_some(Missing::Since(since.0))
}

/// The condition at the beginning of the grace period.
fn begun(reference: &str, at: Timestamp, grace: Duration) -> (Wanted, Option<Timestamp>) {
    let since = full_second(at);
    (pending(reference, since, grace), Some(since))
}

fn observe(status: &mut ComponentVersionStatus, generation: i64) {
    let available = status.conditions.iter_mut().find(|condition| condition.type_ == reason::TYPE);
    if let Some(available) = available {
        available.observed_generation = Some(generation);
    }
}

fn pending(reference: &str, since: Timestamp, grace: Duration) -> Wanted {
    let message = format!(
        "{reference} has been missing from the registry since {since}: Available becomes False if it is still missing after {}",
        written(grace)
    );
    Wanted::unknown(reason::TYPE, reason::DESCRIPTOR_MISSING_PENDING, message)
}

fn missing_for_good(reference: &str, since: Timestamp, grace: Duration) -> Wanted {
    let message = format!(
        "{reference} has been missing from the registry since {since}, longer than the grace period of {}: push it again, or delete \
         this version",
        written(grace)
    );
    Wanted::no(reason::TYPE, reason::DESCRIPTOR_MISSING, message)
}

fn written(duration: Duration) -> String {
    SignedDuration::try_from(duration)
        .map_or_else(|_| format!("{duration:?}"), |signed| format!("{signed:#}"))
}

/// Rounds `at` up to a full second. Stored times have no fractions, and rounding down would shorten the grace period.
fn full_second(at: Timestamp) -> Timestamp {
    let second = at.as_second() + i64::from(at.subsec_nanosecond() > 0);
    Timestamp::from_second(second).unwrap_or(at)
}
