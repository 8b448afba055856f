//! The commit that each Release asks for, and how many Targets run it, for JSON.

use serde::Serialize;
use solar_core::release::CachedRelease;
use solar_explain::{Snapshot, commits};

/// A Release with a recorded commit.
#[derive(Debug, PartialEq, Serialize)]
pub(super) struct Committed {
    release: String,
    commit: String,
    /// The Targets that report this commit as installed; `None` without reports, or if the status is outdated.
    installed: Option<i32>,
    targets: Option<i32>,
}

/// Returns the Releases whose commit is known, the unfinished ones first.
pub(super) fn all(snapshot: &Snapshot) -> Vec<Committed> {
    let cache = &snapshot.cache;
    let of = |release: &CachedRelease| {
        let (commit, status) = (commits::wanted(cache, release)?, release.status.get());
        let is_current = status.observed_generation == Some(release.meta.generation) && !release.is_undecided;
        let counts = status.targets.filter(|_| is_current);
        Some(Committed {
            release: release.meta.name.to_string(),
            commit,
            installed: counts.map(|it| it.installed),
            targets: counts.map(|it| it.installed + it.installing + it.failed + it.unknown),
        })
    };
    let mut found: Vec<_> = cache.releases.iter().filter_map(|it| of(it)).collect();
    found.sort_by_cached_key(|it| (it.installed == it.targets, it.release.clone()));
    found
}
