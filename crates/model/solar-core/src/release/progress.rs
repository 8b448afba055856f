//! Which revision a Release stores, and how its rollout goes on.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use solar_api::conditions::rolled_out::{BUDGET_EXCEEDED, CHECK_FAILED, TYPE, WITHDRAWN};
use solar_api::{RolloutPhase, RolloutStatus};

use super::plan::{Memory, Situation, TargetActors};
use super::requested::name_owner;
use super::{CachedRelease, Resolved};
use crate::component_version::CachedComponentVersion;
use crate::delivery::reasons::RolloutReason;
use crate::discovery::Range;
use crate::profile;
use crate::reporting::condition::{self, Wanted};
use crate::rollout::edits::{self, Found, Goal};
use crate::rollout::undone::{self, Known};
use crate::rollout::{
    self, CachedRollout, Decision, EditedTargets, Failures, Handout, Roster, Running, Sample, Stages, blame,
};
use crate::store::cache::Cache;

/// What the actor must do before the rollout can be decided. The cache lacks the values that it takes.
#[derive(Clone, Debug, PartialEq)]
pub enum Question {
    /// Store the revision of the spec with this version.
    Store(Arc<CachedComponentVersion>),
    /// Store the revision for these edits of Targets.
    StoreEdits(EditedTargets),
    /// [Recover](rollout::recover) the revision that yields the charts of the samples, and store it.
    Recover(Arc<CachedComponentVersion>, Vec<Sample>),
}

/// The results of the [questions](Question) of one reconcile.
#[derive(Clone, Debug, Default)]
pub struct Answers {
    /// Whether the next revision was created.
    pub stored: Option<Result<(), Halt>>,
    /// The id of the recovered revision.
    pub recovered: Option<Result<String, Halt>>,
}

/// Why the rollout stays where it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Halt {
    /// This revision is not in the cache yet. No Target may be sent to a revision that it cannot see.
    Storing(String),
    /// It waits for something else; with the message.
    Waits(String),
    /// A person must correct something; with the message.
    Invalid(String),
    /// The charts that run yield no common revision; with the message.
    NoCommonRevision(String),
    /// The API server has refused a request; with the error.
    Refused(String),
}

impl Halt {
    fn condition(&self) -> Wanted {
        match self {
            Self::Storing(id) => {
                RolloutReason::Progressing.condition(format!("Revision {id} is being stored"))
            }
            Self::Waits(message) => RolloutReason::Progressing.condition(message),
            Self::Invalid(message) | Self::NoCommonRevision(message) => {
                RolloutReason::Invalid.condition(message)
            }
            Self::Refused(error) => RolloutReason::RevisionNotStored.condition(format!(
                "The revision cannot be stored; check the CRD and the role for ReleaseRevisions: {error}"
            )),
        }
    }
}

/// Why there is no next state.
enum Stop {
    Halt(Halt),
    Ask(Question),
}

impl From<Halt> for Stop {
    fn from(halt: Halt) -> Self {
        Self::Halt(halt)
    }
}

/// Returns whether a rollout that has [outlived](rollout::has_rollout) `spec.rollout` is over.
///
/// The stored state must be current, and name the spec's revision, which must not be withdrawn. Unless that revision is
/// stable, it must have reached a Target. Otherwise the correction of a typo could bring back the withdrawn content.
pub(super) fn has_ended(
    cache: &Cache,
    stored: &CachedRelease,
    release: &CachedRelease,
    resolved: &Resolved,
) -> bool {
    let Some(rollout) = release.rollout.as_deref().filter(|it| it.lacks_stages()) else { return false };
    let version = cache.component_versions.get(&release.content.component_version);
    let version = version.filter(|_| matches!(resolved, Resolved::Found { .. }));
    let Some((state, version)) = rollout.state.as_ref().zip(version) else { return false };
    !release.meta.terminating
        && stored.rollout_state() == Some(state)
        && state.revision == release.wanted_id(version)
        && rollout::withdrawal(state, &state.revision).is_none()
        && (state.phase != RolloutPhase::Staged || rollout::has_arrived(state, &state.revision))
}

/// Decides how the rollout goes on. Returns `None` if there is none, or if its status stays.
pub(super) fn decide(
    cache: &Cache,
    release: &CachedRelease,
    resolved: &Resolved,
    situation: &Situation<'_>,
    memory: &mut Memory,
) -> Result<Option<Decision>, Question> {
    let Some(rollout) = release.rollout.as_deref().filter(|_| !release.meta.terminating) else {
        memory.failures = Failures::default();
        return Ok(None);
    };
    // The gates need all Targets with their tasks and reports.
    if situation.targets != TargetActors::Running {
        let stored = release.status.get().conditions;
        let is_current = condition::find(&stored, TYPE)
            .is_some_and(|it| it.observed_generation == Some(release.meta.generation));
        let halt =
            Halt::Waits("Waits for the controller of Targets, which must run in the same process".to_owned());
        return Ok((!is_current).then(|| stays(rollout.state.clone(), &halt)));
    }
    let progress = Progress {
        cache,
        release,
        rollout,
        answers: situation.answers,
        removal_delay: situation.removal_delay,
        now: situation.now,
    };
    let mut decision = match progress.advance(resolved, memory) {
        Ok(decision) => decision,
        Err(Stop::Ask(question)) => return Err(question),
        Err(Stop::Halt(halt @ Halt::Refused(_))) => stays(rollout.state.clone(), &halt),
        // The Targets are not watched meanwhile, so a soak starts again.
        Err(Stop::Halt(halt)) => {
            let next = if let Halt::Storing(id) = &halt { Some(id.clone()) } else { None };
            let unwatched = |it| RolloutStatus { soak_time: None, report_request_time: None, next, ..it };
            stays(rollout.state.clone().map(unwatched), &halt)
        }
    };
    if let Some(state) = &mut decision.state {
        blame::assign(cache, release, state, &memory.roster);
        if state.phase == RolloutPhase::Staged
            && !state.stable.is_empty()
            && !progress.is_stored(&state.stable)
        {
            let lost = format!(
                ". The stable revision {} is missing, so its Targets get no chart until their stage: set the Release back \
                 to its content, which stores it again",
                state.stable
            );
            decision.condition.message.push_str(&lost);
        }
        decision.condition.message.extend(progress.remnant(state));
        if [BUDGET_EXCEEDED, CHECK_FAILED, WITHDRAWN].contains(&decision.condition.reason) {
            decision.condition.message.extend(progress.way_without_version(state));
        }
        // A withdrawal may change the version.
        if rollout.state.as_ref().is_some_and(|before| before.withdrawn != state.withdrawn) {
            decision.wake_after = Some(Duration::ZERO);
        }
    }
    Ok(Some(decision))
}

fn stays(state: Option<RolloutStatus>, halt: &Halt) -> Decision {
    let handout = Handout::Only(Vec::new());
    Decision {
        state,
        condition: halt.condition(),
        wake_after: None,
        handout,
        empty_stages: Vec::new(),
        open_checks: Vec::new(),
    }
}

/// One decision about the rollout of a Release.
struct Progress<'a> {
    cache: &'a Cache,
    release: &'a CachedRelease,
    rollout: &'a CachedRollout,
    answers: &'a Answers,
    removal_delay: Duration,
    now: Timestamp,
}

impl Progress<'_> {
    fn is_stored(&self, id: &str) -> bool {
        rollout::find(self.cache, &rollout::name(&self.release.meta.name, id)).is_some()
    }

    /// Returns a sentence about what the open revision still has of a withdrawn one, unless it waits for that very reason.
    fn remnant(&self, state: &RolloutStatus) -> Option<String> {
        let is_held = rollout::withdrawal(state, &state.revision).is_some_and(|it| it.chart.is_some());
        if is_held || state.phase != RolloutPhase::Staged || state.next.is_some() {
            return None;
        }
        let open = rollout::find(self.cache, &rollout::name(&self.release.meta.name, &state.revision))?;
        rollout::remnant(self.cache, state, open).map(|it| format!(". Revision {} {it}", state.revision))
    }

    /// Returns a sentence with the command that rolls out the other edits of the open revision, if that also has a higher version.
    fn way_without_version(&self, state: &RolloutStatus) -> Option<String> {
        let name = &self.release.meta.name;
        let find = |id: &str| rollout::find(self.cache, &rollout::name(name, id));
        let (open, stable) = (find(&state.revision)?, find(&state.stable)?);
        let (version, earlier) = (open.chosen.as_deref()?, stable.chosen.as_deref()?);
        let range = Range::parse(&self.release.chart.as_ref()?.source.version).ok()?;
        let helps = range.candidates([version, earlier]) == [version, earlier]
            && open.version.component == stable.version.component
            && !open.content.has_settings_of(&stable.content);
        helps.then(|| {
            format!(
                ". To roll out the other edits without version {version}, run `solar-controller rollout undo {name} \
                 --version-only --revision {}`",
                state.revision
            )
        })
    }

    fn advance(&self, resolved: &Resolved, memory: &mut Memory) -> Result<Decision, Stop> {
        let Self { cache, release, now, .. } = *self;
        let stages = self.rollout.stages.as_ref().map_err(|why| Halt::Invalid(why.clone()))?;
        if let Some(fault) = release.content.fault() {
            return Err(Halt::Invalid(fault).into());
        }
        let version = cache.component_versions.get(&release.content.component_version);
        let Some(version) = version.filter(|_| matches!(resolved, Resolved::Found { .. })) else {
            return Ok(self.without_version(stages, resolved, memory)?);
        };
        let content = release.content.id(version);
        memory.roster.edits.settle(now, self.removal_delay);
        let hash = self.rollout.state.as_ref().and_then(|state| memory.roster.edits.hash(&state.stable));
        let found = match hash.as_deref() {
            _ if !memory.roster.has_heard_all() => Found::Unknown,
            None => Found::None,
            Some(_) if memory.roster.edits.rest_until.is_some() => Found::Resting,
            Some(hash) if memory.roster.edits.is_touched => Found::Rested(hash),
            Some(hash) => Found::Old(hash),
        };
        let (wanted, question) = self.wanted(&content, version, found, &memory.roster);
        if !self.is_stored(&wanted) {
            self.answers.stored.clone().ok_or(Stop::Ask(question))??;
            return Err(Halt::Storing(wanted).into());
        }
        let state =
            self.rollout.state.clone().map_or_else(|| self.first_state(stages, version, &wanted), Ok)?;
        let mut state = rollout::begin(state, &wanted, stages, now);
        if wanted != content {
            edits::record(&mut state, content, found, self.rollout.request.as_ref(), now);
        }
        // Only a stored state covers edits, because this decision may have to be repeated.
        let is_covering = self.rollout.state.as_ref().is_some_and(|stored| {
            let is_open =
                state.phase == RolloutPhase::Staged && rollout::withdrawal(&state, &wanted).is_none();
            stored.revision == wanted && (is_open || stored.target_edits.is_some() && wanted != state.stable)
        });
        if found == Found::None || is_covering && matches!(found, Found::Rested(_)) {
            memory.roster.edits.is_touched = false;
        }
        rollout::remnants::hold(cache, &release.meta.name, &mut state, now);
        let is_unstarted = state.stable.is_empty() && state.stage.is_none();
        if let Some(profile) = is_unstarted.then(|| profile::unfinished(cache, &release.meta.name)).flatten()
        {
            let is_own = *profile == super::shorthand::profile_name(&release.meta.name);
            let selector =
                if is_own { "spec.targetSelector".to_owned() } else { format!("Profile {profile}") };
            return Err(Halt::Waits(format!("Waits for {selector} to find its Targets")).into());
        }
        Ok(self.pass_gates(stages, state, memory))
    }

    /// Returns the id of the revision for the spec's `content` and the edits that were `found`, and the question that stores it.
    fn wanted(
        &self,
        content: &str,
        version: &Arc<CachedComponentVersion>,
        found: Found<'_>,
        roster: &Roster,
    ) -> (String, Question) {
        let of_spec = |id: &str| (id.to_owned(), Question::Store(version.clone()));
        let Some(state) = &self.rollout.state else { return of_spec(content) };
        let find = |id: &str| rollout::find(self.cache, &rollout::name(&self.release.meta.name, id));
        let Some(stable) = find(&state.stable).filter(|it| it.content_id() == content) else {
            return of_spec(content);
        };
        match edits::goal(state, content, found) {
            Goal::Current if self.is_stored(&state.revision) => of_spec(&state.revision),
            Goal::Current | Goal::Stable => of_spec(&state.stable),
            Goal::New(hash) => {
                let id = stable.content.id_with(&stable.version, Some(hash));
                (id, Question::StoreEdits(roster.edits.describe(stable.clone(), hash.to_owned())))
            }
        }
    }

    /// Lets edits that no open rollout takes along wake the Release, and keeps it from looking complete while they rest.
    fn await_edits(&self, roster: &Roster, decision: &mut Decision) {
        let Some(state) = &mut decision.state else { return };
        let is_complete = state.phase == RolloutPhase::Complete;
        state.edits_rest = roster.edits.rest_until.is_some() && !(is_complete && roster.edits.is_empty());
        if roster.edits.is_empty() && !state.edits_rest {
            return;
        }
        let has_moved = self
            .rollout
            .state
            .as_ref()
            .is_some_and(|it| (&it.revision, &it.stable) != (&state.revision, &state.stable));
        let rest = roster.edits.rest_until.map(|end| end.duration_since(self.now).unsigned_abs());
        let due = [decision.wake_after, rest, has_moved.then_some(Duration::ZERO)];
        decision.wake_after = due.into_iter().flatten().min();
        if is_complete && rest.is_some() {
            decision.condition = RolloutReason::Progressing.condition(
                "Targets were edited. That becomes a revision once none was edited for the removal delay",
            );
        }
    }

    fn pass_gates(&self, stages: &Stages, state: RolloutStatus, memory: &mut Memory) -> Decision {
        memory.roster.follow(&state);
        memory.roster.update(self.cache, self.release);
        memory.roster.edits.settle(self.now, self.removal_delay);
        let mut decision = rollout::advance(stages, state, &memory.roster, &mut memory.failures, self.now);
        self.await_edits(&memory.roster, &mut decision);
        let (name, roster) = (&self.release.meta.name, &memory.roster);
        let known =
            |id: &str| Known::of(rollout::find(self.cache, &rollout::name(name, id)).map(AsRef::as_ref));
        let told = |state| undone::message(state, stages, roster.workloads(), known);
        if let Some(message) = decision.state.as_ref().and_then(told) {
            decision.condition.message = message + &roster.suspended.remark();
        }
        decision
    }

    /// The open revision goes no further, but it still stalls and is withdrawn if it fails.
    fn without_version(
        &self,
        stages: &Stages,
        resolved: &Resolved,
        memory: &mut Memory,
    ) -> Result<Decision, Halt> {
        let why = match resolved {
            Resolved::NoVersion(why) => why.message.clone(),
            _ => format!(
                "Waits for ComponentVersion {}: create or grant it, or correct spec.componentVersionRef",
                self.release.content.component_version
            ),
        };
        let is_open =
            |it: &RolloutStatus| it.phase == RolloutPhase::Staged && memory.roster.is_for(&it.revision);
        let decision =
            self.rollout.state.clone().filter(is_open).map(|state| self.pass_gates(stages, state, memory));
        decision
            .filter(|it| [BUDGET_EXCEEDED, CHECK_FAILED, WITHDRAWN].contains(&it.condition.reason))
            .ok_or(Halt::Waits(why))
    }

    /// Returns the state of a Release that has none. Its stable revision is what the Targets run.
    fn first_state(
        &self,
        stages: &Stages,
        version: &Arc<CachedComponentVersion>,
        wanted: &str,
    ) -> Result<RolloutStatus, Stop> {
        let (stable, unproven) = match rollout::running(self.cache, self.release, wanted) {
            Running::Revision(id) => (id, false),
            Running::Charts(none) if none.is_empty() && stages.stages_first_install => (String::new(), false),
            Running::Charts(none) if none.is_empty() => (wanted.to_owned(), true),
            Running::Charts(samples) => match self.answers.recovered.clone() {
                None => return Err(Stop::Ask(Question::Recover(version.clone(), samples))),
                // Each Target keeps what it runs until the rollout reaches it.
                Some(Err(Halt::NoCommonRevision(_)))
                    if stages.stages_first_install || samples.iter().any(|it| it.had_stages) =>
                {
                    (String::new(), false)
                }
                Some(Err(halt)) => return Err(halt.into()),
                Some(Ok(id)) if self.is_stored(&id) => (id, false),
                Some(Ok(id)) => return Err(Halt::Storing(id).into()),
            },
        };
        let mut state = RolloutStatus {
            phase: RolloutPhase::AtOnce,
            revision: stable.clone(),
            stable,
            unproven,
            withdrawn_versions: self.release.withdrawn_versions().to_vec(),
            // It was meant for another rollout.
            last_request: self.rollout.request.as_ref().map(|request| request.id.clone()),
            accepted_content: self
                .release
                .chart
                .as_ref()
                .and_then(|it| it.accepted.as_deref())
                .map(str::to_owned),
            ..RolloutStatus::default()
        };
        name_owner(&mut state, self.release);
        Ok(state)
    }
}
