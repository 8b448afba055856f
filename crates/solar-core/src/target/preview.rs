//! What a Target would install, according to the same stages as [`decide`](super::decide).

use std::sync::Arc;

use jiff::Timestamp;
use solar_api::conditions::releases_rendered::{ALL_RENDERED, NO_RELEASE_BINDINGS, PENDING};

use super::cached::CachedTarget;
use super::confirm;
use super::decide::Examined;
use super::owned::Owned;
use super::plan::{TargetMemory, TargetOptions};
use super::view::View;
use crate::cache::Cache;
use crate::component_version::CachedComponentVersion;
use crate::release::CachedRelease;

/// What a Target would install.
#[derive(Clone, Debug, Default)]
pub struct Preview {
    /// The accepted Releases.
    pub releases: Vec<Accepted>,
    /// Why its last bootstrap chart would stay instead.
    pub obstacle: Option<String>,
    /// Whether another Target replaces it, so that it never uninstalls anything.
    pub is_replaced: bool,
}

/// A Release that a Target accepts.
#[derive(Clone, Debug)]
pub struct Accepted {
    /// The name of the workload.
    pub unique_name: String,
    /// The Release.
    pub release: Arc<CachedRelease>,
    /// Its ComponentVersion.
    pub version: Arc<CachedComponentVersion>,
}

/// Returns what `target` installs once all delays are over.
pub fn preview(cache: &Cache, target: &CachedTarget, options: &TargetOptions, now: Timestamp) -> Preview {
    let memory = TargetMemory::default();
    let view = &View { cache, target, memory: &memory, options, now };
    let owned = Owned::of(view);
    let Examined { registry, releases, rendered, .. } = Examined::of(view, &owned);
    let rendered = rendered.condition;
    let obstacle = match rendered.reason {
        _ if target.suspended => Some("The Target is suspended".to_owned()),
        _ if registry.usable.is_none() => Some(registry.condition.message),
        ALL_RENDERED | PENDING => target.excess.map(crate::payload::Excess::message),
        NO_RELEASE_BINDINGS if releases.ungranted.is_empty() => None,
        _ => Some(rendered.message),
    };
    let replaced = confirm::replaced(cache, view.name());
    let charts = owned.planned().unwrap_or_default().iter().map(|it| &*it.repository);
    let still_bound =
        replaced.clone().or_else(|| confirm::to_missing_target(cache, view.name(), charts, |_| true));
    let obstacle =
        obstacle.or(still_bound.filter(|_| !releases.removed.is_empty()).map(|why| why.to_string()));
    let accepted = releases.accepted.iter().map(|bound| Accepted {
        unique_name: bound.unique_name().to_owned(),
        release: bound.release.clone(),
        version: bound.version.clone(),
    });
    Preview { releases: accepted.collect(), obstacle, is_replaced: replaced.is_some() }
}
