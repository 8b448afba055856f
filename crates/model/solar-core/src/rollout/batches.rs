//! The batches in which the Targets of a stage get the revision.

use std::fmt::Write as _;

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::advance::{Flow, Run};
use super::members::Position;
use super::pick::{is_up_to, position};
use crate::delivery::reasons::RolloutReason;
use crate::naming::object::ObjectName;

impl<'a> Run<'a> {
    /// Returns the Targets that need a batch, by name. An absent Target takes a place once.
    pub(super) fn queue(&self, at: usize) -> impl Iterator<Item = &'a ObjectName> {
        let members = &self.members[at];
        members.waiting.iter().filter(move |name| {
            let is_absent = members.open.contains(*name);
            !(self.batch.contains(name) || is_absent && self.is_behind_cursor(at, name))
        })
    }

    /// Waits for the interval or the soak of the last batch of the stage at `at`, and for its window.
    fn await_schedule(&mut self, at: usize) -> Flow {
        let stage = &self.stages.list[at];
        let is_current = position(self.stages, &self.state) == Some(at);
        let members = &self.members[at];
        let has_begun = self.state.cursor.is_some()
            || !members.done.is_empty()
            || members.unfinished().any(|(_, it)| matches!(it, Position::Open(..)));
        let is_first = is_current && !has_begun;
        let began = self.batch_time();
        if let Some(end) = stage.batch_interval.filter(|_| !is_first).and_then(|it| self.until(began, it)) {
            let what = format!(
                "starts the next batch of stage {} at {end}, unless you shorten batchInterval",
                stage.name
            );
            return self.waits(RolloutReason::Progressing, &what);
        }
        if is_current && !is_first {
            self.soak_batch(at)?;
        }
        self.await_window(at)
    }

    /// Waits for the window of the stage at `at`.
    pub(super) fn await_window(&mut self, at: usize) -> Flow {
        let stage = &self.stages.list[at];
        if let Some(opens) =
            stage.window.as_ref().and_then(|it| it.opens(self.now)).filter(|_| !self.state.expedited)
        {
            self.until(opens, SignedDuration::ZERO);
            let what =
                format!("waits for the window of stage {} until {opens}, unless you change it", stage.name);
            return self.waits(RolloutReason::OutsideWindow, &what);
        }
        Ok(())
    }

    /// Starts batches until one is on its way, or the stage has no waiting Target. Only this hands out the revision.
    pub(super) fn batches(&mut self, at: usize) -> Flow {
        let stage = &self.stages.list[at];
        let is_current = position(self.stages, &self.state) == Some(at);
        loop {
            let pending = if is_current { self.check_silence(at)? } else { self.tally(at) }.pending;
            if !pending.is_empty() {
                let awaited = self.awaited(&pending.iter().copied().collect::<Vec<_>>());
                let mut what = format!("{}waits in stage {} for {awaited}", self.about_trial(at), stage.name);
                if let Some(name) = pending.iter().find(|name| self.find(name) == Some(&Position::Unbound)) {
                    let _ = write!(what, ". The Release no longer applies to {name}, but is still there");
                }
                return self.waits(RolloutReason::Progressing, &what);
            }
            let is_trial_served = self.first_in_queue(at).is_empty();
            if is_trial_served {
                self.soak_first(at)?;
            }
            if self.queue(at).next().is_none() {
                self.replace_trial(at, Vec::new());
                return Ok(());
            }
            // A Target that joins the stage may bring a check with it.
            self.await_checks(at)?;
            self.await_rest()?;
            if self.loss(at).is_some() {
                self.check_approval(at)?;
            }
            if !self.state.expedited {
                self.await_schedule(at)?;
            }
            if is_trial_served {
                self.begin_trial(at)?;
            }
            self.start_batch(at, is_current);
        }
    }

    /// Gives the revision to the next Targets. Those that go first are out of order, so they do not move the cursor.
    fn start_batch(&mut self, at: usize, is_current: bool) {
        let size = self.stages.list[at].batch.of(self.members[at].counted()).max(1);
        let mut batch = self.first_in_queue(at);
        batch.truncate(size);
        if batch.is_empty() {
            batch.extend(self.queue(at).take(size));
            if let Some(last) =
                batch.last().filter(|it| is_current && !is_up_to(it, self.state.cursor.as_ref()))
            {
                self.state.previous_cursor = self.state.cursor.replace(last.to_string());
            }
        }
        if is_current {
            self.reopen(at);
        }
        self.state.batch_time = Some(Time(self.now));
        self.batch.extend(batch.into_iter().filter(|name| !self.members[at].open.contains(name)));
    }
}
