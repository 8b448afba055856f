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
    short(rollout::source::wanted_commit(cache, release)?)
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
