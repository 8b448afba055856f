//! Takes the result of a background task: a [check](super::check) of the tag, or its [cleanup](super::cleanup). These
//! tasks use a registry, so they run outside of reconciles.

use object_actors::Context;
use solar_core::render_artifact::{BackgroundTask, Delay};

use super::check::{tag_checked, tell_of_later_bootstrap};
use super::cleanup::{cleaned_up, note_unanswered};
use super::memory::{RegistryAnswer, RenderArtifactKind};
use super::own::known;
use crate::actors::shared::error::ReconcileError;

/// Processes the result of a background task.
pub(super) async fn handle_result(ctx: &mut Context<RenderArtifactKind>) -> Result<(), ReconcileError> {
    let Some(finding) = ctx.found.take() else {
        let task = ctx.memory().core.task();
        if task.is_some() && !ctx.is_background_running {
            let (now, jitter) = (ctx.app.now(), ctx.rng.f64());
            let mut memory = ctx.memory();
            memory.core.task_died(now, jitter);
            if task == Some(BackgroundTask::Check) {
                // The senders repeat their requests.
                memory.waiting.clear();
            }
        }
        return Ok(());
    };
    ctx.memory().core.task_ended();
    let artifact = known(ctx);
    match finding {
        RegistryAnswer::TagChecked { uid, last_ticket, found, later } => {
            let Some(artifact) = artifact.filter(|artifact| artifact.meta.uid == uid) else { return Ok(()) };
            if let Some(highest) = later {
                tell_of_later_bootstrap(ctx, &artifact, highest);
            }
            // A push may have changed the tag since the check.
            let is_outdated = ctx.memory().core.last_ticket() != last_ticket;
            if is_outdated && !artifact.meta.terminating {
                return Ok(());
            }
            tag_checked(ctx, &artifact, found).await
        }
        RegistryAnswer::TagForBind(tag_check) => {
            let jitter = ctx.rng.f64();
            ctx.memory().core.checked_for_bind(tag_check, jitter);
            Ok(())
        }
        // This reconcile reads the objects again before it decides.
        RegistryAnswer::NotTried => Ok(()),
        RegistryAnswer::NotConfirmed(error) => {
            let (now, jitter) = (ctx.app.now(), ctx.rng.f64());
            ctx.memory().core.cleanup_postponed(Delay::usual(jitter), now);
            Err(error)
        }
        RegistryAnswer::CleanedUp { uid, result } => {
            // This concerns the tag, so it applies even if the artifact was replaced.
            note_unanswered(ctx);
            if let Some(artifact) = artifact.filter(|artifact| artifact.meta.uid == uid) {
                cleaned_up(ctx, &artifact, result);
            }
            Ok(())
        }
    }
}
