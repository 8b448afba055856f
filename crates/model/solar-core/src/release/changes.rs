//! When a Release was last changed. A Target that runs more than a restored Release knows only lets a later change through.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{LastChange, ReleaseChanges};

use super::CachedRelease;
use crate::naming::hash::{PayloadHash, hash8};
use crate::store::cache::Cache;

/// What is known about a Release whose status records no changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unrecorded {
    /// No controller has seen it before, as after a rebuild from git.
    New,
    /// It comes from a backup or from an earlier controller, and was edited since.
    Edited,
    Unchanged,
}

/// The hashes of the parts. Each is `None` while it is unknown.
struct Parts {
    content: String,
    version: Option<String>,
    acceptance: Option<String>,
}

/// When a Release was created and its parts were last changed, in seconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    /// `None` if it comes from a backup, or was accepted since.
    pub(crate) creation: Option<i64>,
    pub(crate) content: Option<i64>,
    pub(crate) version: Option<i64>,
    pub(crate) acceptance: Option<i64>,
}

impl Changes {
    /// Returns whether a person has edited or accepted the Release at `time` or later.
    pub(crate) fn is_decided_since(self, time: i64) -> bool {
        self.content.max(self.acceptance) >= Some(time)
    }
}

impl From<ReleaseChanges> for Changes {
    fn from(ReleaseChanges { content, version, acceptance }: ReleaseChanges) -> Self {
        let time = |it: &LastChange, initial: bool| {
            it.time.as_ref().filter(|_| it.initial == initial).map(|time| time.0.as_second())
        };
        Self {
            creation: time(&acceptance, true),
            content: time(&content, false),
            version: time(&version, false),
            acceptance: time(&acceptance, false),
        }
    }
}

/// Returns `status.changes`, including the changes that the status still lacks.
pub(crate) fn of(cache: &Cache, release: &CachedRelease, now: Timestamp) -> ReleaseChanges {
    let (status, content) = (release.status.get(), &release.content);
    let source = match &release.chart {
        Some(chart) => format!("{} {}", chart.component, chart.source.version),
        None => content.component_version.to_string(),
    };
    let settings =
        [content.per_cluster.as_ref().map(|it| it.hash), content.settings.as_ref().map(|it| it.hash)];
    let written = (
        source,
        &content.target_namespace,
        content.values.to_hex(),
        settings.map(|it| it.map(PayloadHash::to_hex)),
    );
    let version = release.version().and_then(|name| cache.component_versions.get(name));
    let parts = Parts {
        content: PayloadHash::of(&written).to_hex()[..8].to_owned(),
        // A version that a range has chosen by itself says nothing about what a person wants.
        version: match &release.chart {
            // Counting an acceptance before its content is there would release the earlier content, which may be that of a backup.
            Some(chart) if version.is_some_and(|it| chart.awaited_content(it).is_some()) => None,
            Some(chart) => Some(hash8(&format!("{} {:?}", chart.source.version, chart.accepted_content()))),
            None => version.map(|it| it.version_hash.to_string()),
        },
        acceptance: release.accepted_restore.as_deref().map(hash8),
    };
    let is_restored =
        release.meta.restored.is_some() || release.rollout.as_ref().is_some_and(|it| it.is_restored);
    // The API server fills in -1.
    let unrecorded = match status.observed_generation.filter(|seen| *seen > 0) {
        None if !is_restored => Unrecorded::New,
        seen if release.meta.generation > seen.unwrap_or(1) => Unrecorded::Edited,
        _ => Unrecorded::Unchanged,
    };
    next(status.changes.ok_or(unrecorded), parts, now)
}

fn next(stored: Result<ReleaseChanges, Unrecorded>, parts: Parts, now: Timestamp) -> ReleaseChanges {
    let now = Some(Time(Timestamp::from_second(now.as_second()).unwrap_or(now)));
    let stored = match stored {
        Ok(stored) => stored,
        Err(unrecorded) => {
            let first = |hash: Option<String>, is_change: bool| LastChange {
                hash: hash.unwrap_or_default(),
                initial: is_change && unrecorded == Unrecorded::New,
                time: now.clone().filter(|_| is_change),
            };
            return ReleaseChanges {
                content: first(Some(parts.content), unrecorded != Unrecorded::Unchanged),
                version: first(parts.version, false),
                acceptance: first(parts.acceptance, unrecorded == Unrecorded::New),
            };
        }
    };
    let follow = |last: LastChange, hash: Option<String>| match hash {
        Some(hash) if hash != last.hash => LastChange { hash, initial: false, time: now.clone() },
        _ => last,
    };
    ReleaseChanges {
        content: follow(stored.content, Some(parts.content)),
        // The ComponentVersion may be restored after its Release.
        version: if stored.version.hash.is_empty() {
            LastChange { hash: parts.version.unwrap_or_default(), ..LastChange::default() }
        } else {
            follow(stored.version, parts.version)
        },
        acceptance: follow(stored.acceptance, parts.acceptance),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a letter for each part, or `-` for an unknown one.
    fn parts(letters: &str) -> Parts {
        let part = |at: usize| Some(letters[at..=at].to_owned()).filter(|it| it != "-");
        Parts { content: part(0).unwrap(), version: part(1), acceptance: part(2) }
    }

    #[test]
    fn only_what_a_controller_has_seen_change_gets_a_time() {
        use Unrecorded::{Edited, New, Unchanged};
        for (unrecorded, states, expected) in [
            (New, "aa-", [Some(0), None, None, None]),
            // A manifest may still have the annotation of an earlier acceptance.
            (New, "aaa aaa", [Some(0), None, None, None]),
            (New, "aa- ba-", [Some(0), Some(1), None, None]),
            (New, "aa- aaa", [None, None, None, Some(1)]),
            (Edited, "aa-", [None, Some(0), None, None]),
            (Unchanged, "aaa aaa", [None, None, None, None]),
            (Unchanged, "a-- aa-", [None, None, None, None]),
            (Unchanged, "aa- ba- ba-", [None, Some(1), None, None]),
            (Unchanged, "aa- b-- bb-", [None, Some(1), Some(2), None]),
            (Unchanged, "aa- a-- aa-", [None, None, None, None]),
            (Unchanged, "aa- aaa aa-", [None, None, None, Some(1)]),
            (Unchanged, "aaa aa- aaa", [None, None, None, None]),
        ] {
            let mut stored = Err(unrecorded);
            for (letters, second) in states.split(' ').zip(0..) {
                stored = Ok(next(stored, parts(letters), Timestamp::from_second(second).unwrap()));
            }
            let Changes { creation, content, version, acceptance } = stored.unwrap().into();
            assert_eq!([creation, content, version, acceptance], expected, "{unrecorded:?} {states}");
        }
    }
}
