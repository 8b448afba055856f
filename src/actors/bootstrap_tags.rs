//! Finds the versions of bootstrap charts in a registry.

use std::collections::BTreeSet;

use oci_registry::{Endpoint, OciError, Reference};
use solar_core::{layout, target};

use super::app::App;

/// The versions in a repository of bootstrap charts.
pub struct Versions {
    /// No earlier chart has a higher version.
    pub highest: i64,
    /// The versions that are known to have a tag.
    pub existing: BTreeSet<i64>,
}

/// Returns the versions among the tags of `repository`. `known` is the highest one that has a RenderArtifact.
///
/// Some accounts may pull and push, but not list tags. For them the highest version is one that no earlier chart has.
pub async fn versions(
    app: &App,
    endpoint: &Endpoint,
    repository: &str,
    known: i64,
) -> Result<Versions, OciError> {
    let asked = app.now();
    let refused = match app.registry.certain_tags(endpoint, repository).await {
        Ok(tags) => {
            // With a RenderArtifact, a push may be on its way.
            if tags.as_ref().is_some_and(Vec::is_empty) && known == 0 {
                app.empty_repositories.insert(&endpoint.host, repository, asked);
            }
            let existing: BTreeSet<i64> =
                tags.iter().flatten().filter_map(|tag| layout::parse_bootstrap_tag(tag)).collect();
            return Ok(Versions {
                highest: existing.last().map_or(known, |last| known.max(*last)),
                existing,
            });
        }
        Err(error) => error,
    };
    if !refused.is_unauthorized() {
        return Err(refused);
    }
    // With a wrong password, the registry refuses this request, too.
    let any = Reference::tag(layout::bootstrap_tag(known + 1));
    match app.registry.head(endpoint, repository, &any).await {
        Ok(_) => Ok(Versions {
            highest: target::unused_version(app.clock.wall()).max(known),
            // The newest artifact may be waiting for its chart.
            existing: [known - 1, known].into_iter().filter(|version| *version > 0).collect(),
        }),
        Err(_) => Err(refused),
    }
}
