//! The next steps of a Target in words, for the debug pages.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_core::naming::object::ObjectName;
use solar_core::store::cache::Cache;
use solar_core::targets::{self, TargetMemory, TargetStep};

use super::TargetKind;
use crate::actors::shared::app::App;
use crate::actors::shared::explain::{Explain, status_change};

impl Explain for TargetKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let target = cache.targets.get(name)?;
        let memory = TargetMemory::default();
        // Only the actor can answer a question, so no step is known until then.
        let plan = targets::decide(cache, target, &memory, &app.options.target, app.clock.wall())
            .unwrap_or_default();
        let stored = target.status.get().conditions;
        Some(plan.steps.iter().map(|step| target_step(step, &stored)).collect())
    }
}

fn target_step(step: &TargetStep, stored: &[Condition]) -> String {
    match step {
        TargetStep::AddFinalizer => "Add the finalizer.".to_owned(),
        TargetStep::ProtectRegistry(registry) => format!("Protect Registry {registry} with a finalizer."),
        TargetStep::Bind(request) => {
            format!("Ask RenderArtifact {} to bind {}.", request.artifact, request.coordinates)
        }
        TargetStep::CreateReleaseTask(task) => {
            format!("Create RenderTask {} for Release {}.", task.name, task.release)
        }
        TargetStep::CreateBootstrapTask(task) => {
            format!(
                "Create RenderTask {} for version {} of the bootstrap chart.",
                task.name, task.given.version
            )
        }
        TargetStep::WriteStatus(status) => status_change(stored, &status.conditions),
        TargetStep::LookUpBootstrapHistory { registry, repository, .. } => {
            format!("Read the earlier bootstrap charts of {repository} in Registry {registry}.")
        }
        TargetStep::Unbind { artifact } => format!("Ask RenderArtifact {artifact} to unbind."),
        TargetStep::RequestRender { name, .. } => format!("Copy the render request to RenderTask {name}."),
        TargetStep::MarkReplaced { artifact, .. } => {
            format!("Ask RenderArtifact {artifact} to mark the chart as replaced.")
        }
        TargetStep::AdoptTask { name, .. } => format!("Restore the owner reference of RenderTask {name}."),
        TargetStep::DeleteTask { name, .. } => format!("Delete RenderTask {name}."),
        TargetStep::ForgetConfirmations(keys) => format!("Remove the annotations {}.", keys.join(", ")),
        TargetStep::RemoveFinalizer => "Remove the finalizer.".to_owned(),
        TargetStep::Emit(event) => format!("Record the event {}: {}", event.reason, event.note),
    }
}
