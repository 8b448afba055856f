//! When a Release was last changed. That includes its acceptance, which ends the holds after a restore.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{LastChange, ReleaseChanges};

use super::CachedRelease;
use crate::naming::hash::{PayloadHash, hash8};
use crate::store::cache::Cache;

/// The hashes of the parts. Each is `None` while it is unknown.
struct Parts {
    content: String,
    version: Option<String>,
    acceptance: Option<String>,
}

/// Returns the acceptance that `release` has now, for the mark of an entry that a Target finds.
pub(crate) fn acceptance(release: &CachedRelease) -> Option<String> {
    let recorded = || release.status.get().changes.map(|it| it.acceptance.hash).filter(|it| !it.is_empty());
    release.accepted_restore.as_deref().map(hash8).or_else(recorded)
}

/// Returns the acceptance that Targets act on. The status records it together with the [new start](has_new_acceptance) of the
/// stages. An annotation that came with the Release was meant for an earlier hold.
pub(crate) fn counted_acceptance(release: &CachedRelease) -> Option<String> {
    let recorded = release.status.get().changes?.acceptance;
    acceptance(release).filter(|it| *it == recorded.hash && recorded.time.is_some() && !recorded.initial)
}

/// Returns whether a person has accepted `release` since its status was written.
pub(super) fn has_new_acceptance(release: &CachedRelease) -> bool {
    let is_new = |value| release.status.get().changes.is_some_and(|it| it.acceptance.hash != hash8(value));
    release.accepted_restore.as_deref().is_some_and(is_new)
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
        // A version that a range has chosen by itself is no edit.
        version: match &release.chart {
            // `accept-content` only counts once its content is there.
            Some(chart) if version.is_some_and(|it| chart.awaited_content(it).is_some()) => None,
            Some(chart) => Some(hash8(&format!("{} {:?}", chart.source.version, chart.accepted_content()))),
            None => version.map(|it| it.version_hash.to_string()),
        },
        acceptance: release.accepted_restore.as_deref().map(hash8),
    };
    // The API server fills in -1.
    let is_new = status.observed_generation.is_none_or(|seen| seen <= 0);
    next(status.changes, is_new, parts, now)
}

/// `is_new`: no controller has seen the Release before.
fn next(stored: Option<ReleaseChanges>, is_new: bool, parts: Parts, now: Timestamp) -> ReleaseChanges {
    let now = Some(Time(Timestamp::from_second(now.as_second()).unwrap_or(now)));
    let Some(stored) = stored else {
        let first = |hash: Option<String>, initial: bool| LastChange {
            hash: hash.unwrap_or_default(),
            initial,
            time: now.clone().filter(|_| initial),
        };
        return ReleaseChanges {
            content: first(Some(parts.content), is_new),
            version: first(parts.version, false),
            acceptance: first(parts.acceptance, is_new),
        };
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
        for (is_new, states, expected) in [
            // A manifest may still have the annotation of an earlier acceptance.
            (true, "aaa aaa", [None, None, None]),
            (true, "aa- ba-", [Some(1), None, None]),
            (true, "aa- aaa", [None, None, Some(1)]),
            (false, "aaa aaa", [None, None, None]),
            (false, "a-- aa-", [None, None, None]),
            (false, "aa- ba- ba-", [Some(1), None, None]),
            (false, "aa- b-- bb-", [Some(1), Some(2), None]),
            (false, "aa- a-- aa-", [None, None, None]),
            (false, "aa- aaa aa-", [None, None, Some(1)]),
            (false, "aaa aa- aaa", [None, None, None]),
        ] {
            let mut stored = None;
            for (letters, second) in states.split(' ').zip(0..) {
                stored = Some(next(stored, is_new, parts(letters), Timestamp::from_second(second).unwrap()));
            }
            let ReleaseChanges { content, version, acceptance } = stored.unwrap();
            let second = |it: LastChange| it.time.filter(|_| !it.initial).map(|time| time.0.as_second());
            assert_eq!([content, version, acceptance].map(second), expected, "{is_new} {states}");
        }
    }
}
