//! The commits behind Releases and their revisions. People work in these, and all builds of a folder report the same version.

use solar_core::naming::object::ObjectName;
use solar_core::release::CachedRelease;
use solar_core::rollout::source::Source;
pub use solar_core::rollout::source::short_commit as short;
use solar_core::rollout::{self, CachedRevision};
use solar_core::store::cache::Cache;

/// Returns the commit that has introduced the ReleaseRevision `name`.
pub fn of_revision(cache: &Cache, name: &ObjectName) -> Option<String> {
    short(rollout::find(cache, name)?.commit.as_deref()?)
}

/// Returns the commit of `revision` with its subject, or else its version and what has brought it. The text is not escaped.
pub fn describe(revision: &CachedRevision) -> String {
    let (name, detail) = if let Some(commit) = revision.commit.as_deref().and_then(short) {
        (commit, revision.subject.as_deref().map(str::to_owned))
    } else {
        (
            format!("version {}", revision.plain_version()),
            revision.source.and_then(Source::words).map(|it| format!("({it})")),
        )
    };
    format!("{name} {}", detail.unwrap_or_default()).trim_end().to_owned()
}

/// Returns the commit of the current content of `release`, once its version was found.
pub fn wanted(cache: &Cache, release: &CachedRelease) -> Option<String> {
    let version = cache.component_versions.get(release.version()?)?;
    if release.rollout.is_some() {
        // After an undo, the Release itself still names the undone commit.
        let revision = rollout::find(cache, &rollout::name(&release.meta.name, &release.wanted_id(version)))?;
        // A hotfix keeps its revision when a commit brings the same content.
        let is_committed = revision.source == Some(Source::Patch) && release.is_as_committed == Some(true);
        short(if is_committed { &release.commit } else { &revision.commit }.as_deref()?)
    } else {
        // A commit can edit a ComponentVersion without writing its Release.
        release.chart.as_ref().and(release.commit.as_deref()).and_then(short)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_hash_is_shown_as_a_commit() {
        for (commit, expected) in [
            ("abcdef012345", Some("abcdef0")),
            ("abcdef012345-dirty", Some("abcdef0-dirty")),
            ("<b>bold</b>", None),
            ("", None),
        ] {
            assert_eq!(short(commit).as_deref(), expected, "{commit}");
        }
    }
}
