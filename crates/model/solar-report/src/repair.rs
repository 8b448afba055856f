//! What the agent must do for a workload that Flux alone would not recover, or would install without its hooks.

use std::time::Duration;

use crate::objects::{HelmRelease, OciRepository};
use crate::unfinished::Unfinished;

/// One step for the HelmRelease of a workload. An equal step is only taken once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repair {
    /// Read the chart of a first installation, and set [`POST_INSTALL_ANNOTATION`](crate::POST_INSTALL_ANNOTATION) if it has
    /// such a hook.
    ReadChart {
        /// Where source-controller serves it.
        url: String,
        /// Whether the installation has failed. A chart that cannot be read is then taken to have all hooks.
        has_failed: bool,
    },
    /// Have the release chart rendered again. It then creates a deleted namespace, or repeats an installation.
    Render {
        /// The HelmRelease of the release chart.
        owner: String,
        /// How long to wait first.
        after: Duration,
        /// Identifies the failed attempt, if each attempt is repeated.
        attempt: Option<String>,
    },
}

impl Repair {
    /// Returns the step that `release` needs now. `sources` finds an OCIRepository by its name.
    pub fn of<'a>(
        release: &HelmRelease,
        sources: impl Fn(&str) -> Option<&'a OciRepository>,
    ) -> Option<Self> {
        if !release.is_workload || release.common.is_deleting {
            return None;
        }
        let source = release.source.as_deref().and_then(sources);
        let render = |after, attempt| Some(Self::Render { owner: release.owner.clone()?, after, attempt });
        match &release.unfinished {
            Some(Unfinished::OwnNamespace) => render(Duration::ZERO, None),
            Some(Unfinished::Interrupted { attempt, is_repeatable })
                if *is_repeatable || release.has_new_content(source) =>
            {
                render(Duration::ZERO, Some(attempt.clone()))
            }
            Some(_) if release.has_new_content(source) => render(Duration::ZERO, release.last_record.clone()),
            // As long a pause as the attempt may take, so that it does not occupy a worker of Flux all the time.
            Some(Unfinished::BeforeHooks(_)) => {
                render(release.timeout.unsigned_abs(), release.last_record.clone())
            }
            None if release.owner_of_lost_namespace().is_some() => render(Duration::ZERO, None),
            None if release.may_skip_hooks => Some(Self::ReadChart {
                url: source?.artifact_url.clone()?,
                has_failed: release.released.as_ref().is_some_and(|it| it.holds == Some(false)),
            }),
            Some(Unfinished::Hook(_) | Unfinished::BetweenHooks(_) | Unfinished::Interrupted { .. })
            | None => None,
        }
    }
}
