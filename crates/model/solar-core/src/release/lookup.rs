//! The result of the last lookup of `spec.chart`, which the Release's Component has in its status.

use solar_api::DiscoveryStatus;
use solar_api::conditions::discovered;

use super::shorthand::Chart;
use crate::discovery;
use crate::reporting::condition;
use crate::store::cache::Cache;

/// The result of the last lookup for the current fields of a chart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// None has ended yet.
    Pending,
    /// The best matches have their ComponentVersions.
    Done,
    /// A match is listed, and has no ComponentVersion.
    Unusable {
        /// The highest such version.
        version: String,
        /// Why it was skipped.
        cause: String,
    },
    /// No listed version is in the range.
    NoMatch {
        /// A sentence about the tags that are listed.
        other_tags: Option<String>,
    },
    /// The versions could not be listed; with the cause.
    Failed(String),
}

impl Lookup {
    /// Returns the lookup of `chart`.
    pub fn of(cache: &Cache, chart: &Chart) -> Self {
        let component = cache.components.get(&chart.component);
        if component.is_some_and(|it| it.meta.terminating) {
            let name = &chart.component;
            return Self::Failed(format!(
                "Component {name} is being deleted, and is created again once its versions are gone"
            ));
        }
        let component = component.filter(|it| it.semver.as_deref() == Some(&chart.source.version));
        let Some(component) = component else { return Self::Pending };
        let conditions = component.conditions.get();
        let found = condition::find(&conditions, discovered::TYPE);
        let Some(found) = found.filter(|it| it.observed_generation == Some(component.meta.generation)) else {
            return Self::Pending;
        };
        let status = component.discovered.status.as_deref();
        let skipped = status.into_iter().flat_map(|it| &it.skipped_versions);
        let skipped = skipped.map(|it| (it.tag.replace('_', "+"), &it.message));
        match (&*found.reason, skipped.max_by_key(|(version, _)| discovery::version(version))) {
            (discovered::SCANNED, None) => Self::Done,
            (discovered::SCANNED, Some((version, cause))) => Self::Unusable { version, cause: cause.clone() },
            (discovered::NO_VERSIONS, _) => {
                Self::NoMatch { other_tags: status.and_then(|it| it.other_tags.clone()) }
            }
            _ => Self::Failed(found.message.clone()),
        }
    }

    /// Returns what has gone wrong, in the terms of `spec.chart`.
    pub(super) fn problem(&self, chart: &Chart) -> Option<String> {
        match self {
            Self::Pending | Self::Done => None,
            Self::Unusable { version, cause } => Some(format!("Version {version} cannot be used: {cause}")),
            Self::NoMatch { other_tags } => Some(format!(
                "The chart {} at {} is missing, or has no version {}: check spec.chart{}",
                chart.name(),
                chart.source.url,
                chart.source.version,
                other_tags.as_ref().map(|sentence| format!(". {sentence}")).unwrap_or_default()
            )),
            Self::Failed(cause) => Some(cause.clone()),
        }
    }
}

/// Returns what the last scan of `chart` has found.
pub(super) fn last_scan<'a>(cache: &'a Cache, chart: &Chart) -> Option<&'a DiscoveryStatus> {
    cache.components.get(&chart.component)?.discovered.status.as_deref()
}
