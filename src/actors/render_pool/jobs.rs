//! The jobs of the render pool. Only the pool changes them. Debug pages and health checks read them without a message.

use std::collections::BTreeMap;
use std::sync::Arc;

use solar_core::store::actor::ActorKey;
use tokio::time::Instant;

use crate::messages::render_pool::{JobStep, RenderJob};

/// The jobs that run or wait.
#[derive(Default)]
pub struct Jobs {
    /// Running jobs with their start, by submitter.
    pub running: BTreeMap<ActorKey, (Arc<dyn RenderJob>, Instant)>,
    /// Refused jobs that wait for a slot.
    pub refused: BTreeMap<ActorKey, Arc<dyn RenderJob>>,
    /// The content key of each job that waits for a running job of equal content.
    pub waits_for: BTreeMap<ActorKey, String>,
    /// The submitter of the running job that others join, by content key.
    pub leaders: BTreeMap<String, ActorKey>,
}

/// The state of a submitted job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobState {
    /// It runs.
    Running {
        /// When it started.
        since: Instant,
        /// What it is doing.
        doing: Option<JobStep>,
    },
    /// Every slot is taken.
    WaitsForSlot,
    /// It waits for the job of this submitter, which renders equal content.
    WaitsForEqual(ActorKey),
}

impl Jobs {
    /// Returns the state of the job of `submitter`.
    pub fn state(&self, submitter: &ActorKey) -> Option<JobState> {
        if let Some((job, since)) = self.running.get(submitter) {
            return Some(JobState::Running { since: *since, doing: job.doing() });
        }
        if let Some(leader) = self.waits_for.get(submitter).and_then(|content| self.leaders.get(content)) {
            return Some(JobState::WaitsForEqual(leader.clone()));
        }
        self.refused.contains_key(submitter).then_some(JobState::WaitsForSlot)
    }
}
