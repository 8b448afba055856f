//! The commits behind Releases from folders. All builds of a folder report the same version, so people are shown these.

use solar_core::naming::object::ObjectName;
use solar_core::release::CachedRelease;
use solar_core::store::cache::Cache;
use solar_core::{discovery, rollout};

fn is_build(version: &str) -> bool {
    discovery::version(version).is_some_and(|it| discovery::names_content(&it))
}

/// Returns the abbreviated `commit`, if it is a hash and `version` comes from a folder.
fn short(version: &str, commit: &str) -> Option<String> {
    let (hash, suffix) = commit.strip_suffix("-dirty").map_or((commit, ""), |hash| (hash, "-dirty"));
    let is_valid = is_build(version) && hash.bytes().all(|it| it.is_ascii_hexdigit());
    hash.get(..7).filter(|_| is_valid).map(|start| format!("{start}{suffix}"))
}

/// Returns the commit that has introduced the ReleaseRevision `name`.
pub fn of_revision(cache: &Cache, name: &ObjectName) -> Option<String> {
    let revision = rollout::find(cache, name)?;
    short(revision.chosen.as_deref()?, revision.commit.as_deref()?)
}

/// Returns the commit of the current content of `release`, once its chart was found.
pub fn wanted(cache: &Cache, release: &CachedRelease) -> Option<String> {
    let asked = &release.chart.as_ref()?.source.version;
    let version = cache.component_versions.get(release.version()?)?;
    if release.rollout.is_some() {
        // After an undo, the Release itself still names the undone commit.
        of_revision(cache, &rollout::name(&release.meta.name, &release.content.id(version)))
    } else {
        short(asked, release.commit.as_deref()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_hash_of_a_folders_commit_is_shown() {
        let build = "1.0.0+content.0123456789abcdef";
        for (version, commit, expected) in [
            (build, "abcdef012345", Some("abcdef0")),
            (build, "abcdef012345-dirty", Some("abcdef0-dirty")),
            (build, "<b>bold</b>", None),
            (build, "", None),
            ("6.7.1", "abcdef012345", None),
        ] {
            assert_eq!(short(version, commit).as_deref(), expected, "{version} {commit}");
        }
    }
}
