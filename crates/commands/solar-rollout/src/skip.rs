//! `rollout skip`: lets a revision go on without some Targets.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;
use solar_api::{ReleaseBinding, RenderTask, RolloutPhase, StagePhase, TargetSkip};
use solar_core::naming::object::ObjectName;
use solar_core::render_task::CachedRenderTask;
use solar_core::rollout::{self, target_name};

use super::{Edit, Subject};

impl Subject<'_> {
    pub(super) async fn skip(&self, targets: &[String], now: Timestamp) -> Result<Edit, String> {
        let (state, name) = (self.state()?, &self.name);
        if state.phase == RolloutPhase::Complete {
            return Err(format!("the rollout of Release {name} is complete, and waits for no Target"));
        }
        let mut skips = self.release.spec.rollout.clone().unwrap_or_default().skips;
        skips.retain(|skip| skip.revision == state.revision);
        let targets: Vec<_> = targets.iter().map(|target| target_name(target, &name.namespace)).collect();
        let by = super::order::user(self.client).await;
        for target in &targets {
            if skips.iter().any(|skip| target_name(&skip.target, &name.namespace) == *target) {
                continue;
            }
            let is_remembered = state.records.iter().any(|record| {
                record.failed.iter().chain(&record.targets).any(|known| *known == target.to_string())
            });
            if !is_remembered && !self.reaches(target).await? {
                return Err(format!(
                    "Target {target} is not in the rollout of Release {name}, so nothing is skipped"
                ));
            }
            skips.push(TargetSkip {
                revision: state.revision.clone(),
                target: target.to_string(),
                time: Some(Time(now)),
                by: by.clone(),
            });
        }
        let targets: Vec<_> = targets.iter().map(ToString::to_string).collect();
        let is_skipped = |target: &String| {
            skips.iter().any(|it| target_name(&it.target, &name.namespace).to_string() == *target)
        };
        let open = state.records.iter().filter(|it| it.phase != StagePhase::Passed && !it.targets.is_empty());
        let emptied = open.filter(|it| it.targets.iter().all(is_skipped));
        let warnings = emptied.map(|it| {
            format!(
                " If stage {} has no other Target, it passes without evidence and without a soak. One Target of the \
                 next stage then goes first, unless that has gate: Rendered.",
                it.name
            )
        });
        let effect = format!(
            "Revision {} goes on without {}.{}",
            state.revision,
            targets.join(", "),
            warnings.collect::<String>()
        );
        Ok(Edit::new([("/spec/rollout/skips", json!(skips))], effect))
    }

    /// Returns whether the Release is bound to `target`, or is still in its charts.
    async fn reaches(&self, target: &ObjectName) -> Result<bool, String> {
        let name = &self.name;
        if !target.is_possible() {
            return Ok(false);
        }
        let selector = format!("spec.releaseRef.name={},spec.targetRef.name={}", name.name, target.name);
        let bindings = self.list::<ReleaseBinding>(&name.namespace, &selector).await?;
        if bindings.iter().any(|it| ObjectName::referred(&it.spec.target_ref, &name.namespace) == *target) {
            return Ok(true);
        }
        let tasks =
            self.list::<RenderTask>(&target.namespace, &format!("spec.ownerName={}", target.name)).await?;
        Ok(tasks.iter().map(CachedRenderTask::from).any(|task| {
            let mut revisions = task.installs.iter().filter_map(|it| it.revision.as_deref());
            revisions.any(|revision| *revision == rollout::name(name, rollout::id_in(&revision.name)))
        }))
    }
}
