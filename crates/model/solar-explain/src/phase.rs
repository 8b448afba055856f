//! What an object needs, and so how much a condition matters. Commands and pages judge conditions only here.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde::Serialize;
use solar_api::conditions::{
    accepted, available, deletion_blocked, discovered, following, installed, ready, releases_resolved,
    removing, render_task, summary,
};
use solar_core::delivery::reasons::Need;

/// What an object needs, in the order in which to look at it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Phase {
    /// It needs the action of a user, or a successful retry.
    Failed,
    /// Its cluster does not report.
    Silent,
    /// Charts are being rendered or installed.
    Updating,
    /// It waits on purpose: it is suspended, has no Releases, needs an approval, or is outside its window.
    Idle,
    /// Nothing.
    #[default]
    Ready,
}

impl Phase {
    /// Returns what an object of `kind` needs because of `condition`.
    #[allow(clippy::unnested_or_patterns, reason = "each line is a row of the table")]
    pub fn of(kind: &str, condition: &Condition) -> Self {
        match (&*condition.type_, &*condition.status, &*condition.reason) {
            (removing::TYPE, "True", removing::AWAITING_CONFIRMATION) => Self::Idle,
            (removing::TYPE, "True", removing::AWAITING_DEPENDENTS | removing::AWAITING_REPORT)
            | (render_task::JOB_SCHEDULED, "True", _) => Self::Updating,
            // The controller takes any other waiting removal for a mistake.
            (removing::TYPE | deletion_blocked::TYPE | render_task::JOB_FAILED, "True", _) => Self::Failed,
            // Nothing waits for these, or the Target installs another Release instead.
            (_, "True", _)
            | (available::TYPE, _, available::NO_DIGEST | available::REGISTRY_NOT_CONFIGURED)
            | (.., summary::NOT_PUSHED | discovered::AWAITING_WEBHOOK)
            | (.., accepted::UNIQUE_NAME_TAKEN | accepted::ANTI_AFFINITY) => Self::Ready,
            // The condition `Installed` of a Release only sums up its Targets, which have conditions of their own.
            (installed::TYPE, ..) if kind == "Release" => Self::Ready,
            (.., installed::SILENT) => Self::Silent,
            (.., ready::SUSPENDED | releases_resolved::NO_RELEASE_BINDINGS | following::VERSION_SKIPPED) => {
                Self::Idle
            }
            (_, status, reason) if let Some(need) = Need::of(reason) => match need {
                Need::Window | Need::Person => Self::Idle,
                _ if status == "Unknown" => Self::Updating,
                Need::Nothing | Need::Patience => Self::Updating,
                Need::Confirmation | Need::Correction | Need::Acceptance | Need::Revert => Self::Failed,
            },
            (_, "Unknown", _) | (.., installed::INSTALLING | accepted::TARGET_NOT_RESOLVED) => Self::Updating,
            // The Release has a problem of its own.
            (.., accepted::MISSING_DEPENDENCIES) if kind == "ReleaseBinding" => Self::Updating,
            (.., reason) if ready::HARMLESS.contains(&reason) => Self::Updating,
            _ => Self::Failed,
        }
    }

    /// Returns whether something has failed.
    pub fn is_broken(self) -> bool {
        self <= Self::Silent
    }
}
