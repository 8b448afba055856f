//! Finds the versions of bootstrap charts in a registry.

use std::collections::BTreeSet;

use oci_registry::{Endpoint, OciError, Reference};
use solar_core::charts::layout;
use solar_core::targets;

use super::app::App;

/// The most tags that are tried one by one, if they cannot be listed.
const MAX_PROBES: i64 = 100;

/// The versions in a repository of bootstrap charts.
pub struct Versions {
    /// No earlier chart has a higher version.
    pub highest: i64,
    /// The versions that are known to have a tag.
    pub existing: BTreeSet<i64>,
}

/// Returns the versions among the tags of `repository`. `known` is the highest version that has a RenderArtifact.
///
/// Some accounts may pull and push, but not list tags. For them, `highest` is a version that no earlier chart has used.
pub async fn versions(
    app: &App,
    endpoint: &Endpoint,
    repository: &str,
    known: i64,
) -> Result<Versions, OciError> {
    let asked = app.now();
    let refused = match app.patient_registry.certain_tags(endpoint, repository).await {
        Ok(tags) => {
            // The repository only counts as empty if no RenderArtifact exists for it. Otherwise a push may already be on its way.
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
    // A refusal is no error, because many registries also refuse to list a repository that does not exist yet.
    if !refused.is_unauthorized() {
        return Err(refused);
    }
    // The chart of the newest RenderArtifact may not be pushed yet, so the version before it counts, too.
    let mut existing: BTreeSet<i64> = [known - 1, known].into_iter().filter(|version| *version > 0).collect();
    // After a restore from a backup, the registry has charts above `known`, so their tags are tried one by one. If the list was
    // refused because of a wrong password, the registry refuses these requests, too.
    for version in known + 1..=known + MAX_PROBES {
        match app
            .patient_registry
            .head(endpoint, repository, &Reference::tag(layout::bootstrap_tag(version)))
            .await
        {
            Ok(Some(_)) => existing.insert(version),
            Ok(None) => break,
            Err(_) => return Err(refused),
        };
    }
    Ok(Versions { highest: targets::unused_version(app.clock.wall()).max(known), existing })
}
