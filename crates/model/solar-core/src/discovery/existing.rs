//! The objects that a repository already has. They are found by their address, whatever their names are.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use solar_api::WithdrawnVersion;
use solar_api::conditions::tag_moved;
use solar_api::names::{COMPONENT_LABEL, DIGEST_LABEL, PACKAGE_CHART_ANNOTATION};

use super::scope::{Scope, Source};
use crate::component::CachedComponent;
use crate::component_version::CachedComponentVersion;
use crate::component_version::availability::{split, subject};
use crate::reporting::condition;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// The digits of a digest that fit into a label.
const LABEL_DIGITS: usize = 63;

/// Who has written a ComponentVersion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A user.
    User,
    /// A discovery, ours or SolAr's, with these first digits of the digest.
    Discovery(Box<str>),
    /// This controller, for a package whose chart has this tag.
    Package(Box<str>),
}

impl Origin {
    /// Returns what the metadata says.
    pub fn of(meta: &ObjectMeta) -> Self {
        if let Some(tag) = crate::naming::object::annotation(meta, PACKAGE_CHART_ANNOTATION) {
            return Self::Package(tag);
        }
        let labels = meta.labels.as_ref().filter(|labels| labels.contains_key(COMPONENT_LABEL));
        labels
            .and_then(|labels| labels.get(DIGEST_LABEL))
            .map_or(Self::User, |it| Self::Discovery(it.as_str().into()))
    }
}

/// Returns the key of the Components for a repository. SolAr leaves `component-descriptors` out of it, and users do not.
pub fn location_key(namespace: &Arc<str>, host: &str, repository: &str) -> IndexKey {
    let short = match split(repository) {
        Some((Some(prefix), name)) => format!("{prefix}/{name}"),
        Some((None, name)) => name.to_owned(),
        None => repository.to_owned(),
    };
    IndexKey::repository(namespace, &format!("{host}/{short}"))
}

/// Returns the Components for `repository`, by name.
pub fn components_at<'a>(cache: &'a Cache, scope: &Scope, repository: &str) -> Vec<&'a Arc<CachedComponent>> {
    if let Source::Chart { component, .. } = &scope.source {
        return cache.components.get(component).into_iter().collect();
    }
    let key = location_key(&scope.registry.meta.name.namespace, &scope.registry.hostname.host, repository);
    cache
        .components
        .by(&key)
        .filter(|component| component.semver.is_none() && component.package.is_none())
        .collect()
}

/// Returns the ComponentVersions for `repository` whose version is `wanted`, by version.
pub fn versions_at(
    cache: &Cache,
    scope: &Scope,
    repository: &str,
    wanted: impl Fn(&String) -> bool,
) -> BTreeMap<String, Arc<CachedComponentVersion>> {
    let components = components_at(cache, scope, repository).into_iter();
    let versions =
        components.flat_map(|it| cache.component_versions.by(&IndexKey::Component(it.meta.name.clone())));
    let is_here = |version: &CachedComponentVersion| {
        subject(cache, version)
            .ok()
            .filter(|_| scope.helm_repository().is_none())
            .is_none_or(|it| it.host == scope.registry.hostname.host && *it.repository == *repository)
    };
    let versions = versions.map(|version| (scope.version(&version.tag), version.clone()));
    versions.filter(|(tag, version)| wanted(tag) && is_here(version)).collect()
}

/// Returns the `tags` without those in the range that need no ComponentVersion. If only the highest version is wanted, the
/// others are only read while they have one, or if all higher ones are withdrawn.
pub fn worth_reading(cache: &Cache, scope: &Scope, repository: &str, mut tags: Vec<String>) -> Vec<String> {
    let Source::Chart { component, is_highest_only: true, .. } = &scope.source else { return tags };
    // A Release that has left this address would only delete a new version again.
    let owner = cache.components.get(component).and_then(|it| cache.releases.get(&it.release.as_ref()?.0));
    let is_followed =
        owner.is_none_or(|it| it.chart.as_ref().is_some_and(|chart| chart.component == *component));
    let existing = versions_at(cache, scope, repository, |_| true);
    let (inside, _) = scope.select(repository, tags.iter().cloned());
    let listed: Vec<String> = inside.iter().map(|tag| scope.version(tag)).collect();
    let range = scope.range.as_ref().filter(|_| is_followed);
    let candidates = range.map(|it| it.candidates(listed.iter().map(String::as_str))).unwrap_or_default();
    let best = best_two(&candidates, owner.map_or(&[], |it| it.withdrawn_versions()));
    let is_needed = |version: &str| best.contains(&Some(version)) || existing.contains_key(version);
    let lower: BTreeSet<_> = inside.iter().filter(|tag| !is_needed(&scope.version(tag))).collect();
    tags.retain(|tag| !lower.contains(tag));
    tags
}

/// Returns the first of the `candidates`, and the first that is not `withdrawn`. A scan gives both a ComponentVersion.
pub fn best_two<'a>(candidates: &[&'a str], withdrawn: &[WithdrawnVersion]) -> [Option<&'a str>; 2] {
    // The name of the chart is unknown until a version is read.
    let is_allowed = |version: &&&str| !withdrawn.iter().any(|it| it.version == **version && !it.resumed);
    [candidates.first().copied(), candidates.iter().find(is_allowed).copied()]
}

/// Returns the versions that may have been deleted, and are not known to be missing: their tag is gone, or has moved.
pub fn deleted(
    cache: &Cache,
    scope: &Scope,
    repository: &str,
    tags: &[String],
) -> Vec<Arc<CachedComponentVersion>> {
    let listed: BTreeSet<_> = tags.iter().map(|tag| scope.version(tag)).collect();
    let is_doubtful = |(tag, version): &(String, Arc<CachedComponentVersion>)| {
        let conditions = version.status.get().conditions;
        let reason =
            condition::find(&conditions, solar_api::conditions::available::TYPE).map(|it| &*it.reason);
        version.descriptor.digest.is_some()
            && !reason.is_some_and(|reason| {
                reason.starts_with(solar_api::conditions::available::DESCRIPTOR_MISSING)
            })
            && (!listed.contains(tag) || condition::is_true(&conditions, tag_moved::TYPE))
    };
    versions_at(cache, scope, repository, |_| true)
        .into_iter()
        .filter(is_doubtful)
        .map(|(_, version)| version)
        .collect()
}

/// Returns whether the Release of `version` has accepted the content with this `digest`, which the version lacks.
pub fn takes_content(cache: &Cache, version: &CachedComponentVersion, digest: &str) -> bool {
    let owner =
        cache.components.get(&version.component).and_then(|it| cache.releases.get(&it.release.as_ref()?.0));
    let chart = owner.and_then(|it| it.chart.as_ref()).filter(|chart| chart.component == version.component);
    chart.is_some_and(|it| it.awaited_content(version) == Some(digest))
}

/// What the digest of a tag means for its discovered ComponentVersion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// The version has this digest.
    Same,
    /// SolAr has written the version, which lacks the fields for the availability check.
    Complete,
    /// The version was made from another digest, and keeps it.
    Moved,
}

/// Decides from `spec.digest`, the digits in the label, and the digest that the tag has now.
pub fn change(stored: Option<&str>, label: &str, now: &str) -> Change {
    let digits = now.split_once(':').map_or(now, |(_, digits)| digits);
    match stored {
        Some(stored) if stored == now => Change::Same,
        // The tag is an index, and the version has the digest of the chart in it.
        Some(_) if digits.get(..LABEL_DIGITS) == Some(label) => Change::Same,
        None if digits.starts_with(label) => Change::Complete,
        _ => Change::Moved,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_only_completed_with_the_digest_that_it_was_made_from() {
        for (stored, label, expected) in [
            (Some("sha256:abc"), "ab", Change::Same),
            (Some("sha256:def"), "ab", Change::Moved),
            (None, "", Change::Complete),
            (None, "ab", Change::Complete),
            (None, "de", Change::Moved),
        ] {
            assert_eq!(change(stored, label, "sha256:abc"), expected, "{stored:?} {label}");
        }
    }
}
