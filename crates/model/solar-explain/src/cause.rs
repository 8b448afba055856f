//! The result of an explanation.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::{report_problem, rolled_out};
use solar_api::{RolloutStatus, Stall};
pub use solar_core::delivery::cause::{Cause, Object};
use solar_core::store::cache::Cache;

use crate::phase::Phase;

/// An object on the way to a cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The object.
    pub object: Object,
    /// Its state, as a predicate such as "is not ready".
    pub state: String,
    /// Since when it has been in this state, if known.
    pub since: Option<Timestamp>,
}

/// Why an object is not ready.
#[derive(Clone, Debug, PartialEq)]
pub struct Explanation {
    /// The object itself, then each object that the one before waits for. Never empty.
    pub path: Vec<Step>,
    /// The cause.
    pub cause: Cause,
    /// The cause in one sentence. It may contain foreign text.
    pub message: String,
    /// The condition that reports the cause, if there is one.
    pub condition: Option<Condition>,
}

impl Explanation {
    /// Returns the last object of the path.
    pub fn object(&self) -> &Object {
        &self.path[self.path.len() - 1].object
    }

    /// Returns what has to change: a shared cause, or else the last object. Equal causes have equal subjects.
    pub fn subject(&self) -> String {
        self.cause.shared().map_or_else(|| self.object().to_string(), |(what, _)| what)
    }

    /// Returns it with the objects that the user wrote in the place of those that the controller has created for them.
    pub fn as_written(&self, cache: &Cache) -> Self {
        let mut written = self.clone();
        // These two can only be ended on the object itself.
        if !matches!(self.cause, Cause::Finalizer(_) | Cause::StatusNotWritten(_)) {
            let is_created = |it: &Step| ["RenderTask", "RenderArtifact"].contains(&it.object.kind);
            written.path.truncate(self.path.iter().position(is_created).unwrap_or(usize::MAX).max(1));
            for Step { object, .. } in written.path.iter_mut().filter(|it| it.object.kind == "ReleaseBinding")
            {
                *object =
                    cache.release_bindings.get(&object.name).map_or(object.clone(), |it| it.as_written());
            }
        }
        written
    }

    /// Returns the cause in a line, which is the same for all objects with this cause. It may contain foreign text.
    pub fn title(&self) -> String {
        let last = &self.path[self.path.len() - 1];
        match (self.cause.shared(), &self.cause, last.object.kind) {
            (Some((what, state)), ..) => format!("{what} {state}"),
            (_, Cause::ClusterSilent, _) => {
                match self.condition.as_ref().filter(|it| it.type_ == report_problem::TYPE) {
                    Some(problem) => format!("The report does not count: {}", problem.reason),
                    None => "The cluster does not report".to_owned(),
                }
            }
            // The words of Flux or of the renderer tell these apart.
            (_, Cause::ClusterFails, _) | (.., "RenderTask") if self.is_broken() => self.message.clone(),
            // These objects belong to one Target.
            (
                ..,
                kind @ ("Target" | "ReleaseBinding" | "RegistryBinding" | "RenderTask" | "RenderArtifact"),
            ) => {
                format!("The {kind} {}", last.state)
            }
            _ => format!("{} {}", last.object, last.state),
        }
    }

    /// Returns whether something has failed. Otherwise the object makes progress, or is meant to be idle.
    pub fn is_broken(&self) -> bool {
        self.phase().is_broken()
    }

    /// Returns how much the cause matters.
    pub fn phase(&self) -> Phase {
        match self.cause {
            Cause::Idle => Phase::Idle,
            Cause::Unprocessed | Cause::Progress | Cause::ClusterBehind => Phase::Updating,
            Cause::ClusterSilent => Phase::Silent,
            _ => Phase::Failed,
        }
    }

    /// Returns the revision and its stall, if the cause is a stalled rollout of a Release in `cache`.
    pub(crate) fn stall<'a>(&self, cache: &'a Cache) -> Option<(&'a RolloutStatus, &'a Stall)> {
        let stalls = [rolled_out::BUDGET_EXCEEDED, rolled_out::TOO_FEW_TARGETS];
        self.condition.as_ref().filter(|it| it.type_ == rolled_out::TYPE && stalls.contains(&&*it.reason))?;
        let state = cache.releases.get(&self.object().name)?.rollout_state()?;
        Some((state, state.stall.as_ref()?))
    }

    /// Returns the time of the report that shows the cause, if one does.
    pub fn reported_at(&self) -> Option<Timestamp> {
        self.path.iter().find(|step| step.object.kind == "TargetReport")?.since
    }
}
