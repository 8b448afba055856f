//! Names of the objects that this controller creates. They are contracts: a change would orphan existing objects.

use crate::charts::coordinates::Coordinates;
use crate::naming::fit::fit;
use crate::naming::hash::{hash8, is_hash8};
use crate::naming::object::ObjectName;

/// The longest name of an object.
const MAX_NAME: usize = 253;
/// The longest name of a ReleaseBinding that a Profile creates. The name also serves as a label value.
const MAX_PROFILE_BINDING: usize = 63;

/// The start of the name of every RenderArtifact that this controller creates.
pub const ARTIFACT_PREFIX: &str = "render-art-";

/// Returns the name of the RenderArtifact for a tag. `base_url` is a normalised host.
pub fn artifact(namespace: &str, base_url: &str, repository: &str, tag: &str) -> String {
    format!("{ARTIFACT_PREFIX}{}", hash8(&format!("{namespace}/{base_url}/{repository}/{tag}")))
}

/// Returns the name of the RenderArtifact for the chart at `coordinates`.
pub fn artifact_at(namespace: &str, coordinates: &Coordinates) -> String {
    artifact(namespace, &coordinates.base_url, &coordinates.repository, &coordinates.tag)
}

/// Returns the first name for the RenderBinding between an artifact and a Target. Both arguments are names.
pub fn binding(artifact: &str, target: &str) -> String {
    nth_binding(artifact, target, 0)
}

/// Returns the names for the same RenderBinding, in the order in which to try them. Short hashes collide, so another
/// object may have the first name.
pub fn bindings(artifact: &str, target: &str) -> impl Iterator<Item = String> {
    (0..).map(move |nth| nth_binding(artifact, target, nth))
}

fn nth_binding(artifact: &str, target: &str, nth: u32) -> String {
    format!("render-bind-{}", nth_hash8(format!("{artifact}/Target/{target}"), nth))
}

/// Returns the first name for the RenderTask of the chart of `release` at `coordinates`. `target` is the name of the
/// Target.
pub fn release_task(release: &ObjectName, target: &str, coordinates: &Coordinates) -> String {
    nth_release_task(release, target, coordinates, 0)
}

/// Returns the names for the same RenderTask, in the order in which to try them.
pub fn release_tasks(
    release: &ObjectName,
    target: &str,
    coordinates: &Coordinates,
) -> impl Iterator<Item = String> {
    (0..).map(move |nth| nth_release_task(release, target, coordinates, nth))
}

fn nth_release_task(release: &ObjectName, target: &str, coordinates: &Coordinates, nth: u32) -> String {
    let Coordinates { base_url, repository, tag } = coordinates;
    let hash = nth_hash8(format!("{release}-{target}-{base_url}/{repository}:{tag}"), nth);
    fit(&format!("render-rel-{}-{hash}", release.name), MAX_NAME)
}

/// Returns the name of the RenderTask for a Target's bootstrap chart.
pub fn bootstrap_task(target: &str, version: i64) -> String {
    fit(&format!("render-tgt-{target}-{version}"), MAX_NAME)
}

/// Returns the first name for the ReleaseBinding that binds `target` for a Profile.
pub fn profile_binding(profile: &str, profile_uid: &str, target: &ObjectName) -> String {
    nth_profile_binding(profile, profile_uid, target, 0)
}

/// Returns the names for the same ReleaseBinding, in the order in which to try them.
pub fn profile_bindings(
    profile: &str,
    profile_uid: &str,
    target: &ObjectName,
) -> impl Iterator<Item = String> {
    (0..).map(move |nth| nth_profile_binding(profile, profile_uid, target, nth))
}

fn nth_profile_binding(profile: &str, profile_uid: &str, target: &ObjectName, nth: u32) -> String {
    let hash = nth_hash8(format!("{profile_uid}/{target}"), nth);
    fit(&format!("{profile}-{}-{hash}", target.name), MAX_PROFILE_BINDING)
}

/// Returns a test for the names that a Profile named `profile` gives to its ReleaseBindings of `target`. It ignores the
/// hash at the end, which depends on the Profile's uid.
pub fn is_profile_binding(profile: &str, target: &ObjectName) -> impl Fn(&str) -> bool {
    let mut beginning = profile_binding(profile, "", target);
    beginning.truncate(beginning.len() - 8);
    move |name| name.strip_prefix(beginning.as_str()).is_some_and(is_hash8)
}

/// Returns whether `name` ends in a hyphen and a hash, as generated names do.
pub fn ends_in_hash(name: &str) -> bool {
    name.rsplit_once('-').is_some_and(|(_, end)| is_hash8(end))
}

/// Returns the [`hash8`] of `text`, with a number appended for every name but the first.
fn nth_hash8(text: String, nth: u32) -> String {
    if nth == 0 { hash8(&text) } else { hash8(&format!("{text}#{nth}")) }
}
