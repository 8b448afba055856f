//! The check before a push that no other management cluster has taken over the task's Target.

use oci_registry::Endpoint;
use solar_api::RenderTaskType;
use solar_core::charts::layout;
use solar_core::render_artifact::{Claim, Verdict};
use solar_core::render_task::{self, JobOutcome};

use super::push::Push;
use crate::actors::shared::access;
use crate::actors::shared::error::JobEnd;
use crate::actors::shared::second_writer::{self, Doubt};

/// What the check has seen of the task's own tag.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Tag {
    /// It is higher than all tags in its repository, which saves the request for it.
    Free,
    Unknown,
}

impl Push {
    /// Ends the job unless the task's Target is in charge. `endpoint` is that of the task's own repository.
    pub(super) async fn ensure_in_charge(&self, endpoint: &Endpoint) -> Result<Tag, JobEnd> {
        const STOPPED: JobEnd = JobEnd::Outcome(JobOutcome::PushDenied { retry_after: None });
        let (app, task) = (&self.job.app, &self.task);
        let claim = {
            let cache = app.cache.read();
            if render_task::is_stopped(&cache, task) {
                return Err(STOPPED);
            }
            render_task::owning_target(&cache, task)
                .and_then(|it| Claim::before_push(&cache, it, &task.coordinates))
        };
        let Some(claim) = claim else { return Ok(Tag::Unknown) };
        let (at, is_own) = (&claim.newest.coordinates, task.type_ == RenderTaskType::Bootstrap);
        // A Secret may have other credentials for each repository.
        let endpoint = if is_own {
            endpoint.clone()
        } else {
            let (namespace, registry) = (&task.meta.name.namespace, task.registry.as_ref());
            access::endpoint(app, "Target", namespace, registry, &at.base_url, &at.repository).await?
        };
        let listed = second_writer::listed(&app.registry, &endpoint, &claim).await?;
        match second_writer::verify(app, &app.registry, &endpoint, &claim, listed.as_ref()).await {
            Ok(Verdict::InCharge) => {}
            Ok(Verdict::Replaced) => return Err(STOPPED),
            Err(Doubt::Registry(error)) => return Err(error.into()),
            Err(Doubt::Api(error)) => return Err(error.into()),
            Err(doubt @ Doubt::Damaged(_)) => {
                return Err(JobEnd::External { message: doubt.to_string(), retry_after: None });
            }
        }
        let own = layout::parse_bootstrap_tag(&task.coordinates.tag).filter(|_| is_own);
        let is_free = listed.is_some_and(|it| it.last().copied() < own);
        Ok(if is_free { Tag::Free } else { Tag::Unknown })
    }
}
