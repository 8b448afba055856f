//! The soak of a stage: the time for which the Pods of a revision have to run without trouble.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{Gate, StagePhase};

use super::advance::{Flow, Run};
use super::members::Position;
use super::pick::position;
use super::tally::Tally;
use crate::delivery::reasons::RolloutReason;
use crate::naming::object::ObjectName;
use crate::target_report::Restarts;

/// How long connected agents have to answer at the end of a soak, before `maxSilent` excuses them.
const FOR_ANSWERS: SignedDuration = SignedDuration::from_secs(10);
/// How often restarts begin a soak again. In a large stage, some container always restarts.
const MAX_REPEATS: i32 = 2;
/// Restarts within this fraction of a soak count once, so that Targets which crash together do not use up the repeats.
const TOGETHER: i32 = 10;
/// The longest soak of a batch. A large fleet has many.
const FOR_BATCHES: SignedDuration = SignedDuration::from_mins(2);

impl<'a> Run<'a> {
    /// Returns how long the stage at `at` soaks now. Its first Targets take the soak of the first stage.
    pub(super) fn soak_of(&self, at: usize) -> Option<SignedDuration> {
        self.stages.list[if self.records[at].first.is_empty() { at } else { 0 }].soak
    }

    /// Returns how long a batch of the stage at `at` soaks before the next one.
    fn soak_of_batches(&self, at: usize) -> Option<SignedDuration> {
        let stage = &self.stages.list[at];
        let applies = stage.gate == Gate::Installed && stage.batch_interval.is_none();
        self.stages.list[0].soak.filter(|_| applies).map(|it| it.min(FOR_BATCHES))
    }

    /// Waits after a batch is done, so that a change which fails after its first healthy report does not reach the next one.
    pub(super) fn soak_batch(&mut self, at: usize) -> Flow {
        let Some(soak) = self.soak_of_batches(at) else { return Ok(()) };
        let since = self.state.soak_time.get_or_insert(Time(self.now)).0;
        let Some(end) = self.until(since, soak) else { return Ok(()) };
        let stage = self.stages.name(at);
        self.waits(
            RolloutReason::Soaking,
            &format!("soaks in stage {stage} until its next batch at {end}, unless you set batchInterval"),
        )
    }

    /// Returns the last crash in the stage at `at`.
    fn last_crash(&self, at: usize) -> Option<(&'a ObjectName, &'a Restarts)> {
        self.members[at]
            .restarts
            .iter()
            .filter(|(name, _)| !self.skipped.contains(name))
            .max_by_key(|it| it.1.last())
    }

    /// Pauses the running soak while the stage waits for a Target, for example because it lacks Pods or runs another revision.
    /// Begins it again after a crash or an outage of unknown length.
    pub(super) fn watch_soak(&mut self) {
        let paused = self.state.soak_pause_time.take();
        let current =
            position(self.stages, &self.state).filter(|at| self.records[*at].phase != StagePhase::Passed);
        let Some((at, Time(began))) = current.zip(self.state.soak_time.clone()) else { return };
        let Some(soak) = self.soak_of(at).or_else(|| self.soak_of_batches(at)) else { return };
        // After a restart of the controller, the reports still cover the time until a Target is heard of.
        let interrupts = |name: &&ObjectName| self.find(name) != Some(&Position::Unheard);
        let repeats = self.state.soak_repeats.unwrap_or_default();
        let quiet = if repeats == 0 { SignedDuration::ZERO } else { soak / TOGETHER };
        let recoveries = self.members[at].recoveries.iter().filter(|(name, _)| !self.skipped.contains(name));
        let last = self.last_crash(at).map(|(_, it)| it.last()).max(recoveries.map(|(_, at)| *at).max());
        let was_broken = last.is_some_and(|last| last.duration_since(began) > quiet);
        if self.tally(at).pending.iter().any(interrupts) {
            self.state.soak_pause_time = paused.or(Some(Time(self.now)));
        } else if was_broken && repeats < MAX_REPEATS {
            (self.state.soak_time, self.state.soak_repeats) = (Some(Time(self.now)), Some(repeats + 1));
        } else if let Some(Time(paused)) = paused {
            let began = began.saturating_add(self.now.duration_since(paused)).unwrap_or(self.now);
            self.state.soak_time = Some(Time(began.min(self.now)));
        }
    }

    /// Waits for the time of the soak. Returns the time that reports have to cover, if the soak needs any.
    fn await_soak(&mut self, at: usize) -> Flow<Option<Timestamp>> {
        let stage = &self.stages.list[at];
        let Some(soak) = self.soak_of(at).filter(|_| !self.state.expedited) else { return Ok(None) };
        let since = self.state.soak_time.get_or_insert(Time(self.now)).0;
        if let Some(end) = self.until(since, soak) {
            self.state.report_request_time = None;
            self.records[at].phase = StagePhase::Started;
            let trial = self.about_trial(at);
            let whose = if trial.is_empty() { "its" } else { "the first stage's" };
            let mut what =
                format!("{trial}soaks in stage {} until {end}, unless you shorten {whose} soak", stage.name);
            what.extend(self.last_crash(at).map(|(name, it)| format!(". On {name}, {}", it.describe())));
            return self.waits(RolloutReason::Soaking, &what);
        }
        // An earlier report says nothing about the last minutes of the soak, so the agents are asked for a new one.
        Ok((stage.gate == Gate::Installed)
            .then(|| self.state.report_request_time.get_or_insert(Time(self.now)).0))
    }

    /// Lets the first Targets of the stage at `at` soak. Each has to report at the end.
    pub(super) fn soak_first(&mut self, at: usize) -> Flow {
        let first = self.first(at);
        if !first.iter().any(|(name, _)| self.members[at].is_done(name)) {
            return Ok(());
        }
        let Some(asked) = self.await_soak(at)? else { return Ok(()) };
        let missing =
            first.iter().filter(|(_, it)| matches!(it, Position::Done(time) if *time < Some(asked)));
        self.await_reports(at, &missing.map(|it| it.0).collect::<Vec<_>>(), asked)
    }

    /// Waits for the time of the soak, and then for reports from its end.
    pub(super) fn soak(&mut self, at: usize, tally: &Tally<'_>) -> Flow {
        let stage = &self.stages.list[at];
        let Some(asked) = self.await_soak(at)? else { return Ok(()) };
        let most = stage.max_silent.of(tally.total);
        let earlier =
            self.members[at].done.iter().take_while(|(time, _)| *time < Some(asked)).map(|it| &it.1);
        let missing: Vec<_> = earlier.filter(|name| !self.skipped.contains(name)).take(most + 2).collect();
        let is_excused = missing.len() + tally.silent.len() <= most
            && (missing.len() < tally.done || self.is_proven_before(at));
        if missing.is_empty() || is_excused && self.until(asked, FOR_ANSWERS).is_none() {
            return Ok(());
        }
        self.await_reports(at, &missing, asked)
    }

    fn await_reports(&self, at: usize, missing: &[&ObjectName], asked: Timestamp) -> Flow {
        let Some(first) = missing.first() else { return Ok(()) };
        let (stage, others) = (&self.stages.list[at], if missing.len() > 1 { " and others" } else { "" });
        let what = format!(
            "has soaked in stage {}, and waits for a report from {first}{others}, which was requested at {asked}",
            stage.name
        );
        self.waits(RolloutReason::Soaking, &what)
    }
}
