//! The next step for the actor of a ComponentVersion.

use std::time::Duration;

use jiff::Timestamp;
use solar_api::ComponentVersionStatus;
use solar_api::conditions::available as reason;

use super::subject::Subject;
use super::table::{AvailabilityFinding, Judged, Missing, judge, missing};
use super::turns::Lane;
use super::{AvailabilityOptions, Now};
use crate::component_version::CachedComponentVersion;
use crate::naming::hash::PayloadHash;
use crate::reporting::condition;
use crate::reporting::summary::Summary;
use crate::time::moment::Moment;
use crate::time::schedule::next_time;

/// Checks that became due in this period before the process began to lead are repeated. The previous leader may have
/// stopped before it finished them.
const LOOK_BACK: Duration = Duration::from_secs(30);
/// How long after its assigned start a version asks again if the check has not started.
const START_TOLERANCE: Duration = Duration::from_secs(2);
/// How long after its start a check without a result is repeated. No check takes that long.
const NO_RESULT: Duration = Duration::from_secs(20);

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checked {
    /// [`Subject::mark`] of the checked descriptor.
    pub mark: PayloadHash,
    /// Value of the recheck annotation at the start of the check.
    pub recheck: Option<Box<str>>,
    /// The finding.
    pub finding: AvailabilityFinding,
    /// The end of the check by the monotonic clock.
    pub at: Moment,
    /// The end of the check by the wall clock.
    pub wall: Timestamp,
}

/// The progress of a check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Asked {
    /// No check is needed.
    #[default]
    No,
    /// A check was requested, and has no answer yet or waits in a queue.
    Waiting {
        /// When to ask again.
        until: Moment,
        /// When the check became due.
        due: Moment,
        /// The host in whose queue the check waits.
        host: Box<str>,
        /// The lane of that queue.
        lane: Lane,
    },
    /// The check is running.
    Running {
        /// When to ask again.
        until: Moment,
    },
}

/// What the actor of a ComponentVersion keeps between reconciles. If it is lost, one check is repeated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    asked: Asked,
    /// When the last check of this process ended.
    last: Option<Moment>,
    /// [`Subject::mark`] of the last check, or of the descriptor when this process first saw the version.
    mark: Option<PayloadHash>,
    /// A result that the status does not show yet.
    checked: Option<Box<Checked>>,
    /// When the grace period for the missing descriptor ends. Jumps of the wall clock do not move it.
    grace_end: Option<Moment>,
    /// The last value of the recheck annotation that a check has answered, in case another client removes it from the
    /// status.
    answered: Option<Box<str>>,
}

impl Memory {
    /// Notes that the check is running and that its result will follow.
    pub fn started(&mut self, now: Moment) {
        self.asked = Asked::Running { until: now + NO_RESULT };
    }

    /// Notes that the check will start in about `retry_after`. The sender of this answer may restart, so the version
    /// asks again after `interval` at the latest.
    pub fn throttled(&mut self, retry_after: Duration, now: Moment, interval: Duration) {
        if let Asked::Waiting { until, .. } = &mut self.asked {
            *until = now + retry_after.min(interval) + START_TOLERANCE;
        }
    }

    /// Notes the result of a check.
    pub fn checked(&mut self, checked: Checked) {
        self.asked = Asked::No;
        self.checked = Some(Box::new(checked));
    }

    /// Notes that the status for the last result was written.
    pub fn written(&mut self) {
        self.checked = None;
    }
}

/// The next step for the actor of a ComponentVersion.
#[derive(Clone, Debug, PartialEq)]
pub enum AvailabilityStep {
    /// Wait until then.
    Wait(Option<Moment>),
    /// Request a check.
    Ask {
        /// The host to check.
        host: Box<str>,
        /// When the check became due.
        due: Moment,
        /// The priority among the checks of that host.
        lane: Lane,
    },
    /// Write this status.
    Write(Box<ComponentVersionStatus>),
}

/// Decides the next step for `version`. `subject` is the descriptor to check.
///
/// The caller reports status writes with [`Memory::written`], answers to requests with [`Memory::started`] and
/// [`Memory::throttled`], and results with [`Memory::checked`]. The last step is [`AvailabilityStep::Wait`].
pub fn next(
    version: &CachedComponentVersion,
    subject: &Result<Subject, AvailabilityFinding>,
    memory: &mut Memory,
    now: Now,
    options: &AvailabilityOptions,
) -> AvailabilityStep {
    let subject = match subject {
        Ok(subject) => subject,
        Err(finding) => return without_a_check(version, finding, memory, now, options),
    };
    if let Some(step) = take_in_result(version, subject, memory, options) {
        return step;
    }
    // The first reconcile after a start does not know what has changed before.
    let mark = *memory.mark.get_or_insert(subject.mark);
    let is_urgent = is_unanswered(version, memory) || is_edited(version);
    match &memory.asked {
        Asked::Running { until } if now.moment < *until => AvailabilityStep::Wait(Some(*until)),
        Asked::Waiting { until, host, lane, .. }
            if now.moment < *until && *host == subject.host && (!is_urgent || *lane == Lane::Soon) =>
        {
            AvailabilityStep::Wait(Some(*until))
        }
        Asked::Waiting { due, lane, .. } => {
            let (due, lane) = (*due, *lane);
            // After one more interval the check is due in the lifetime of this process, too.
            let looks_back = matches!(lane, Lane::LookBack { .. });
            let is_overtaken = looks_back && now.moment >= due + options.interval;
            let lane = if is_overtaken { Lane::Due } else { lane };
            ask(memory, subject, due, if is_urgent { Lane::Soon } else { lane }, now)
        }
        Asked::No | Asked::Running { .. } => {
            memory.asked = Asked::No;
            let (due, lane) = due(version, subject, mark, memory, now, options);
            if due > now.moment {
                AvailabilityStep::Wait(Some(due))
            } else {
                ask(memory, subject, due, if is_urgent { Lane::Soon } else { lane }, now)
            }
        }
    }
}

fn ask(memory: &mut Memory, subject: &Subject, due: Moment, lane: Lane, now: Now) -> AvailabilityStep {
    let host = subject.host.clone();
    memory.asked = Asked::Waiting { until: now.moment + START_TOLERANCE, due, host: host.clone(), lane };
    AvailabilityStep::Ask { host, due, lane }
}

/// The step for a version without a descriptor that could be checked.
fn without_a_check(
    version: &CachedComponentVersion,
    finding: &AvailabilityFinding,
    memory: &mut Memory,
    now: Now,
    options: &AvailabilityOptions,
) -> AvailabilityStep {
    let (AvailabilityFinding::NoDigest(why)
    | AvailabilityFinding::NoRegistry(why)
    | AvailabilityFinding::Failed(why)) = finding
    else {
        return AvailabilityStep::Wait(None);
    };
    // This mark differs from that of any descriptor, so a later one is checked at once.
    *memory = Memory { mark: Some(PayloadHash::of_bytes(why.as_bytes())), ..Memory::default() };
    let judged = Judged {
        finding,
        reference: "",
        at: now.wall,
        seen_missing_for: None,
        generation: version.meta.generation,
    };
    let status = judge(&version.status.get(), judged, options.grace);
    written_unless_same(version, status, version.recheck.as_deref(), now.wall)
        .map_or(AvailabilityStep::Wait(None), |status| AvailabilityStep::Write(Box::new(status)))
}

/// Returns the status for a result that is not written yet.
fn take_in_result(
    version: &CachedComponentVersion,
    subject: &Subject,
    memory: &mut Memory,
    options: &AvailabilityOptions,
) -> Option<AvailabilityStep> {
    let checked = memory.checked.as_deref()?.clone();
    memory.last = Some(checked.at);
    memory.mark = Some(checked.mark);
    if checked.mark != subject.mark {
        // The result belongs to another descriptor, so the current one is due.
        memory.checked = None;
        return None;
    }
    memory.answered.clone_from(&checked.recheck);
    let reference = subject.reference();
    memory.grace_end = match missing(&version.status.get(), &reference, version.meta.generation) {
        _ if checked.finding != AvailabilityFinding::Absent => None,
        None => Some(checked.at + options.grace),
        // An earlier process may have begun the period.
        Some(Missing::Since(since)) => memory.grace_end.or_else(|| {
            let passed = Duration::try_from(checked.wall.duration_since(since)).unwrap_or_default();
            Some(checked.at + options.grace.saturating_sub(passed))
        }),
        Some(Missing::GraceOver) => memory.grace_end,
    };
    let judged = Judged {
        finding: &checked.finding,
        reference: &reference,
        at: checked.wall,
        seen_missing_for: memory
            .grace_end
            .map(|end| options.grace.saturating_sub(end.duration_since(checked.at))),
        generation: version.meta.generation,
    };
    let status = judge(&version.status.get(), judged, options.grace);
    let status = written_unless_same(version, status, checked.recheck.as_deref(), checked.wall);
    if status.is_none() {
        memory.checked = None;
    }
    status.map(|status| AvailabilityStep::Write(Box::new(status)))
}

fn written_unless_same(
    version: &CachedComponentVersion,
    mut status: ComponentVersionStatus,
    recheck: Option<&str>,
    now: Timestamp,
) -> Option<ComponentVersionStatus> {
    let generation = version.meta.generation;
    let now = Timestamp::from_second(now.as_second()).unwrap_or(now);
    Summary::default().apply(&mut status.conditions, generation, now);
    status.observed_generation = Some(generation);
    if let Some(recheck) = recheck {
        status.observed_recheck = Some(recheck.to_owned());
    }
    let before = version.status.get();
    let same = condition::same(&status.conditions, &before.conditions)
        && status.descriptor_missing_since == before.descriptor_missing_since
        && status.missing_descriptor == before.missing_descriptor
        && status.observed_recheck == before.observed_recheck;
    (!same).then_some(status)
}

/// Returns whether the recheck annotation has a value that no check has answered.
fn is_unanswered(version: &CachedComponentVersion, memory: &Memory) -> bool {
    version.recheck.as_deref().is_some_and(|value| {
        Some(value) != version.status.get().observed_recheck.as_deref()
            && Some(value) != memory.answered.as_deref()
    })
}

/// Returns whether the condition describes an earlier spec.
fn is_edited(version: &CachedComponentVersion) -> bool {
    condition::find(&version.status.get().conditions, reason::TYPE)
        .is_some_and(|available| available.observed_generation != Some(version.meta.generation))
}

/// Returns when the next check is due, and its lane.
fn due(
    version: &CachedComponentVersion,
    subject: &Subject,
    mark: PayloadHash,
    memory: &Memory,
    now: Now,
    options: &AvailabilityOptions,
) -> (Moment, Lane) {
    let status = version.status.get();
    let is_known = condition::find(&status.conditions, reason::TYPE).is_some_and(|available| {
        available.observed_generation == Some(version.meta.generation)
            && ![reason::NO_DIGEST, reason::REGISTRY_NOT_CONFIGURED].contains(&&*available.reason)
    });
    if is_unanswered(version, memory) || !is_known || mark != subject.mark {
        return (now.moment, Lane::Due);
    }
    // Converts the time of the last check to the current wall clock, which may have been changed since.
    let ago = memory
        .last
        .map_or(now.moment.duration_since(now.began) + LOOK_BACK, |last| now.moment.duration_since(last));
    let last = now.wall.checked_sub(ago).unwrap_or(Timestamp::MIN);
    let regular = next_time(&version.meta.uid, last, options.interval);
    let began = now.wall.checked_sub(now.moment.duration_since(now.began)).unwrap_or(Timestamp::MIN);
    let lane = |time: Timestamp| match Duration::try_from(began.duration_since(time)) {
        Ok(age) if memory.last.is_none() && !age.is_zero() => Lane::LookBack { age },
        _ => Lane::Due,
    };
    let (regular, lane_of_regular) = (moment_of(regular, now), lane(regular));
    match missing(&status, &subject.reference(), version.meta.generation) {
        Some(Missing::Since(since)) => {
            let grace_end = since.checked_add(options.grace).unwrap_or(Timestamp::MAX);
            let lane_of_grace_end = lane(grace_end);
            let seen = memory.grace_end.unwrap_or(Moment::START);
            let grace_end = moment_of(grace_end, now).max(seen);
            if grace_end < regular && memory.last.is_none_or(|last| grace_end > last) {
                (grace_end, lane_of_grace_end)
            } else {
                (regular, lane_of_regular)
            }
        }
        _ => (regular, lane_of_regular),
    }
}

/// Converts wall time to monotonic time, by the current wall clock. Times before the start of the process become the
/// start.
fn moment_of(time: Timestamp, now: Now) -> Moment {
    match Duration::try_from(time.duration_since(now.wall)) {
        Ok(ahead) => now.moment + ahead,
        Err(_) => now.moment - time.duration_since(now.wall).unsigned_abs(),
    }
}
