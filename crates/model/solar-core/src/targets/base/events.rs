//! Events about single steps.

use std::sync::Arc;

use super::plan::TargetStep;
use crate::reporting::condition::{self, MAX_NOTE};
use crate::reporting::event::NewEvent;

const UPDATED: &str = "Updated";
pub(crate) const NAME_COLLISION: &str = "NameCollision";

pub(crate) fn updated(task: &Arc<str>) -> TargetStep {
    normal(UPDATED, &format!("Passed the Target's render request on to {task}"))
}

/// The event for a bootstrap version that is skipped because another object has a needed name.
pub(crate) fn collision(sentence: &str) -> TargetStep {
    warning(NAME_COLLISION, &format!("{sentence}; the next bootstrap version is used"))
}

fn normal(reason: &'static str, note: &str) -> TargetStep {
    event(false, reason, note)
}

pub(crate) fn warning(reason: &'static str, note: &str) -> TargetStep {
    event(true, reason, note)
}

fn event(warning: bool, reason: &'static str, note: &str) -> TargetStep {
    TargetStep::Emit(NewEvent { warning, reason, note: condition::fit_text(note, MAX_NOTE) })
}
