//! Repositories and tags of charts.
//!
//! ```text
//! <hostname>/<target namespace>/<release namespace>/release-<release name>:v0.0.<generation>-<hash>
//! <hostname>/<target namespace>/bootstrap-<target name>:v0.0.<bootstrapVersion>
//! ```
//!
//! The part between the hostname and the tag is the *chart path*. It says whose charts a repository has, whatever the
//! path and the layout of the Registry are. So decisions compare chart paths, and only requests use repositories.

use std::borrow::Cow;

use solar_api::RepositoryLayout;

use crate::naming::fit::fit;
use crate::naming::hash::{ContentHash, hash8, is_hash8};
use crate::naming::object::ObjectName;

/// The longest repository path.
const MAX_REPOSITORY: usize = 255;
/// The longest chart name, and so the longest last segment of a repository.
const MAX_CHART_NAME: usize = 250;
/// The highest version of a bootstrap chart. Larger integers lose precision in some JSON parsers. This controller
/// assigns no larger and no negative version.
pub const MAX_BOOTSTRAP_VERSION: i64 = (1 << 53) - 1;
/// Replaces the slashes of a chart path in the flat layout. No name of a Kubernetes object contains it.
const FLAT_SEPARATOR: &str = "_";
/// The first segment of the repositories for Components.
const COMPONENTS: &str = "solar.components";
/// The beginning of every tag.
const TAG_PREFIX: &str = "v0.0.";

/// Returns the chart path of `release` for Targets in `target_namespace`.
pub fn release_repository(target_namespace: &str, release: &ObjectName) -> String {
    under(&[target_namespace, "/", &release.namespace, "/"], &["release-", &release.name])
}

/// Returns the Release with the chart path `repository`, or `None` if it is not that of a Release. If the name was
/// shortened, the result is not the name of the Release.
pub fn parse_release_repository(repository: &str) -> Option<ObjectName> {
    let (path, release) = repository.rsplit_once("/release-")?;
    let (_, namespace) = path.split_once('/')?;
    Some(ObjectName::new(namespace, release))
}

/// Returns the bootstrap version that a status has `stored`. Values that this controller never assigns count as 0.
pub(crate) fn assigned_version(stored: i64) -> i64 {
    if (0..MAX_BOOTSTRAP_VERSION).contains(&stored) { stored } else { 0 }
}

/// Returns the chart path of the bootstrap charts of `target`.
pub fn bootstrap_repository(target: &ObjectName) -> String {
    under(&[&target.namespace, "/"], &["bootstrap-", &target.name])
}

/// Returns the name below the hostname of a Registry for `chart_path`. [`chart_path`] reverses it.
pub fn arrange(layout: RepositoryLayout, chart_path: &str) -> String {
    match layout {
        RepositoryLayout::Nested => chart_path.to_owned(),
        RepositoryLayout::Flat => format!("{chart_path}/{}", hash8(chart_path)).replace('/', FLAT_SEPARATOR),
    }
}

/// Returns the path for the charts that the controller keeps for a Component in `namespace`. No Target can push to it:
/// the first segment is no name of a namespace, and the last has neither of their prefixes.
pub fn component_repository(namespace: &str, component: &str) -> String {
    under(&[COMPONENTS, "/", namespace, "/"], &["chart-", component])
}

/// Returns the namespace of a [`component_repository`], below any path and in any layout.
pub fn component_namespace(repository: &str) -> Option<String> {
    parse_component_repository(repository).map(|(namespace, _)| namespace)
}

/// The same for the name of its Component.
pub fn component_name(repository: &str) -> Option<String> {
    parse_component_repository(repository).map(|(_, name)| name)
}

fn parse_component_repository(repository: &str) -> Option<(String, String)> {
    let path = chart_path(repository);
    let mut segments = path.rsplit('/');
    let (name, namespace) = (segments.next()?.strip_prefix("chart-")?, segments.next()?);
    (segments.next()? == COMPONENTS).then(|| (namespace.to_owned(), name.to_owned()))
}

/// Returns the chart path of a repository below any path and in any layout. A repository that no Target would push to
/// is returned unchanged.
pub fn chart_path(repository: &str) -> Cow<'_, str> {
    parse_chart_path(repository).unwrap_or(Cow::Borrowed(repository))
}

/// Returns whether Targets in `namespace` push to `repository`, with some path and layout.
pub fn is_for_targets_in(namespace: &str, repository: &str) -> bool {
    parse_chart_path(repository).is_some_and(|path| path.split('/').next() == Some(namespace))
}

/// Returns the namespace whose Targets or Components push to `repository`, with some path and layout.
pub fn namespace_of(repository: &str) -> Option<String> {
    component_namespace(repository)
        .or_else(|| Some(parse_chart_path(repository)?.split('/').next()?.to_owned()))
}

fn parse_chart_path(repository: &str) -> Option<Cow<'_, str>> {
    let last = chart_name(repository);
    if let Some((flat, hash)) = last.rsplit_once(FLAT_SEPARATOR).filter(|(_, hash)| is_hash8(hash)) {
        let path = flat.replace(FLAT_SEPARATOR, "/");
        return (hash8(&path) == hash).then_some(Cow::Owned(path));
    }
    let namespaces = match last.split_once('-')?.0 {
        "release" => 2,
        "bootstrap" => 1,
        _ => return None,
    };
    let path_ends = repository.rmatch_indices('/').nth(namespaces);
    Some(Cow::Borrowed(path_ends.map_or(repository, |(at, _)| &repository[at + 1..])))
}

fn under(prefix: &[&str], segment: &[&str]) -> String {
    let [start, rest] = [prefix, segment].map(|parts| parts.iter().map(|it| it.len()).sum::<usize>());
    let limit = MAX_REPOSITORY.saturating_sub(start).min(MAX_CHART_NAME);
    let mut path = String::with_capacity(start + rest);
    path.extend(prefix.iter().chain(segment).copied());
    if rest > limit {
        let shortened = fit(&path[start..], limit);
        path.replace_range(start.., &shortened);
    }
    path
}

/// Returns the last segment of a chart path. It is the name of the charts, unless they replace charts with another name.
pub fn chart_name(repository: &str) -> &str {
    repository.rsplit('/').next().unwrap_or(repository)
}

/// Returns the tag of a release chart. `generation` is the Release's generation at which the content was first
/// rendered.
pub fn release_tag(generation: i64, content: &ContentHash) -> String {
    format!("{TAG_PREFIX}{generation}-{content}")
}

/// Parses generation and content hash of a release chart's tag. Returns `None` for any other tag.
pub fn parse_release_tag(tag: &str) -> Option<(i64, ContentHash)> {
    let (generation, hash) = tag.strip_prefix(TAG_PREFIX)?.split_once('-')?;
    Some((parse_number(generation)?, ContentHash::parse(hash)?))
}

/// Returns the tag of a bootstrap chart.
pub fn bootstrap_tag(version: i64) -> String {
    format!("{TAG_PREFIX}{version}")
}

/// Parses the version in a bootstrap chart's tag. Returns `None` for any other tag.
pub fn parse_bootstrap_tag(tag: &str) -> Option<i64> {
    parse_number(tag.strip_prefix(TAG_PREFIX)?).filter(|version| *version <= MAX_BOOTSTRAP_VERSION)
}

/// Returns the `oci://` address of a chart. `host` is normalised.
pub fn chart_url(host: &str, repository: &str, tag: &str) -> String {
    format!("oci://{host}/{repository}:{tag}")
}

/// Parses a number as tags contain it: without a sign or a leading zero.
fn parse_number(text: &str) -> Option<i64> {
    text.parse().ok().filter(|_| text == "0" || !text.starts_with(['0', '+', '-']))
}
