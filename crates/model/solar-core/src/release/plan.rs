//! Decides everything that the actor of a Release does.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use solar_api::{ReleaseStatus, RolloutPhase};

use super::progress::{self, Answers, Question};
use super::steps::{self, KeptCopies, ReleaseStep};
use super::{CachedRelease, Resolved, as_requested, resolve, shorthand, status, versions};
use crate::audit;
use crate::delivery::Delivery;
use crate::naming::object::{Meta, ObjectName};
use crate::reporting::event::NewEvent;
use crate::rollout::{self, CachedRollout, Decision, Failures, Roster};
use crate::rollout_check::{self, Cleanup};
use crate::store::cache::Cache;

/// How often the charts are checked that may still need the copy of an unused version.
const CHECK_COPIES: Duration = Duration::from_mins(10);
/// How often to look whether the actors of Targets have started.
const CHECK_START: Duration = Duration::from_secs(1);

/// What the actor of a Release remembers between two reconciles.
#[derive(Debug, Default)]
pub struct Memory {
    /// What its Targets have sent.
    pub roster: Roster,
    /// When it may write its counts.
    pub turn: super::Turn,
    /// The lines of the audit log in its last plan.
    pub logged: Vec<audit::Line>,
    pub(super) failures: Failures,
    kept_copies: KeptCopies,
    /// Whether the last plan had nothing to do, and no open rollout.
    is_at_rest: bool,
}

impl Memory {
    /// Stores the delivery of `target` if it cannot lead to another plan, and returns it otherwise. A Target sends all its
    /// deliveries whenever one of its Releases changes.
    pub fn absorb(&mut self, target: &ObjectName, delivery: Delivery) -> Option<Delivery> {
        if self.is_at_rest { self.roster.insert_repeated(target, delivery) } else { Some(delivery) }
    }

    /// Returns whether it has nothing that the cache lacks.
    pub fn is_empty(&self) -> bool {
        self.roster.is_empty() && self.kept_copies.is_empty() && self.turn.is_none()
    }
}

/// The state of the actors of Targets in this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetActors {
    /// They run in another process, or not at all.
    Absent,
    /// They wait for a missing CRD.
    Starting,
    /// They work.
    Running,
}

/// What a plan depends on besides the cache.
#[derive(Clone, Copy, Debug)]
pub struct Situation<'a> {
    /// The watched namespaces; `None` means all.
    pub watched: Option<&'a [Arc<str>]>,
    /// The actors of Targets.
    pub targets: TargetActors,
    /// The rest of the [warm-up](super::WARM_UP) after a start.
    pub warm_in: Duration,
    /// How long edits of Targets rest.
    pub removal_delay: Duration,
    /// The results of earlier questions.
    pub answers: &'a Answers,
    /// The current time.
    pub now: Timestamp,
}

/// What the actor does next.
#[derive(Clone, Debug, PartialEq)]
pub struct Next {
    /// The Release with its version.
    pub release: Arc<CachedRelease>,
    /// The steps that come first. If one fails, the others and the plan still count.
    pub preparations: Vec<ReleaseStep>,
    /// The rest, or the question after which to plan again.
    pub plan: Result<Plan, Question>,
}

/// The writes that follow the preparations, in their order.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// The value for the annotation that keeps the state of the rollout in a backup without status.
    pub cursor_copy: Option<String>,
    /// The status, if it changes.
    pub status: Option<ReleaseStatus>,
    /// The events for that change.
    pub events: Vec<NewEvent>,
    /// The lines of the audit log for that change.
    pub audit: Vec<audit::Line>,
    /// Says which Targets may take the revision, once the status is stored.
    pub decision: Option<Decision>,
    /// The deletions.
    pub cleanup: Vec<ReleaseStep>,
    /// When to plan again, even if nothing changes.
    pub wake_after: Option<Duration>,
}

/// Decides what the actor of `stored` does.
pub fn plan(
    cache: &Cache,
    stored: &Arc<CachedRelease>,
    situation: &Situation<'_>,
    memory: &mut Memory,
) -> Next {
    // Deliveries say whether a first revision replaces a running workload.
    if stored.rollout_state().is_some_and(|state| state.unproven) && situation.targets != TargetActors::Absent
    {
        memory.roster.update(cache, stored);
    }
    let release =
        as_requested(cache, stored, &memory.roster, situation.now).map_or_else(|| stored.clone(), Arc::new);
    let (release, resolved) =
        match release.chart.as_ref().map(|chart| versions::choose(cache, &release, chart)) {
            Some(Err(why)) => (release, Resolved::NoVersion(why.condition)),
            chosen => {
                // A Release that is being deleted keeps its version.
                let version = chosen
                    .and_then(Result::ok)
                    .filter(|_| !release.meta.terminating || release.version().is_none());
                let release =
                    version.map(|it| Arc::new(release.with_version(&it.meta.name))).unwrap_or(release);
                let resolved = resolve(cache, &release, situation.watched);
                (release, resolved)
            }
        };
    let release = if progress::has_ended(cache, stored, &release, &resolved) {
        Arc::new(release.without_rollout())
    } else {
        release
    };
    let preparations = steps::preparations(cache, &release, &resolved);
    let plan = rest(cache, &release, &resolved, situation, memory);
    let is_rolled_out = release.rollout.is_none()
        || release.rollout_state().is_some_and(|it| it.phase == RolloutPhase::Complete);
    memory.is_at_rest = is_rolled_out
        && preparations.is_empty()
        && memory.kept_copies.is_empty()
        && plan.as_ref().is_ok_and(|it| it.status.is_none() && it.cleanup.is_empty());
    Next { release, preparations, plan }
}

/// Returns the checks to delete for a Release that does not exist, and when to look again.
pub fn leftovers(
    cache: &Cache,
    name: &ObjectName,
    situation: &Situation<'_>,
) -> (Vec<Meta>, Option<Duration>) {
    // Another controller may be in charge of it.
    if situation.watched.is_some_and(|watched| !watched.contains(&name.namespace)) {
        return (Vec::new(), None);
    }
    let Cleanup { unused, due_in } = rollout_check::cleanup(cache, name, None, &[], situation.now);
    (unused, due_in)
}

fn rest(
    cache: &Cache,
    release: &CachedRelease,
    resolved: &Resolved,
    situation: &Situation<'_>,
    memory: &mut Memory,
) -> Result<Plan, Question> {
    let counts = count_targets(cache, release, situation, &mut memory.roster);
    let decision = progress::decide(cache, release, resolved, situation, memory)?;

    let roster = (counts == Counts::Current).then_some(&memory.roster);
    // A terminating Release without finalizers is already gone.
    let status = status(cache, release, resolved, roster, decision.as_ref(), situation.now)
        .filter(|_| !release.meta.terminating || !release.meta.finalizers.is_empty());
    let empty_stages = decision.as_ref().map_or(&[][..], |decision| &decision.empty_stages);
    let events = status
        .iter()
        .flat_map(|new| {
            let old = release.status.get();
            let troubles = super::events::of_troubles(&old.conditions, &new.conditions);
            troubles.into_iter().chain(rollout::events(release.rollout.as_deref(), &old, new, empty_stages))
        })
        .collect();
    let audit =
        status.iter().flat_map(|new| audit::of_release(cache, release, &release.status.get(), new)).collect();

    // Only their tasks show what the Targets still need.
    let (cleanup, checks_due_in) = match situation.targets {
        TargetActors::Running => {
            let steps = steps::cleanup(cache, release, &mut memory.kept_copies);
            steps::with_checks(cache, release, steps, situation.now)
        }
        TargetActors::Absent | TargetActors::Starting => (Vec::new(), None),
    };
    let needs_targets =
        release.rollout.is_some() || shorthand::components(cache, &release.meta.name).next().is_some();
    let may_end_next =
        status.is_some() && release.rollout.as_deref().is_some_and(CachedRollout::lacks_stages);
    let timers = [
        (counts == Counts::WarmingUp).then_some(situation.warm_in),
        (situation.targets == TargetActors::Starting && needs_targets).then_some(CHECK_START),
        (!memory.kept_copies.is_empty()).then_some(CHECK_COPIES),
        decision.as_ref().and_then(|decision| decision.wake_after),
        checks_due_in,
        may_end_next.then_some(Duration::ZERO),
    ];
    let (cursor_copy, wake_after) =
        (cursor_copy(release, decision.as_ref()), timers.into_iter().flatten().min());
    Ok(Plan { cursor_copy, status, events, audit, decision, cleanup, wake_after })
}

/// Whether the roster's numbers can be written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Counts {
    Current,
    /// Soon after a start, the stored numbers stay until all Targets have sent their deliveries.
    WarmingUp,
    Unknown,
}

fn count_targets(
    cache: &Cache,
    release: &CachedRelease,
    situation: &Situation<'_>,
    roster: &mut Roster,
) -> Counts {
    if situation.targets == TargetActors::Absent {
        return Counts::Unknown;
    }
    roster.update(cache, release);
    if roster.is_complete() || situation.warm_in.is_zero() || release.status.get().targets.is_none() {
        Counts::Current
    } else {
        Counts::WarmingUp
    }
}

fn cursor_copy(release: &CachedRelease, decision: Option<&Decision>) -> Option<String> {
    match decision {
        Some(decision) => decision.state.as_ref().map(rollout::durable),
        None if release.rollout.is_none() && !release.meta.terminating => None,
        None => release.cursor_copy.as_deref().map(str::to_owned),
    }
}
