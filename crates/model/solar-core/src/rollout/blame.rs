//! Which versions are withdrawn with their revisions. Only what a revision has changed is blamed for its failure.

use std::collections::BTreeSet;

use solar_api::{Blame, RolloutStatus, WithdrawnVersion};

use super::begin::{Action, Request, withdrawal};
use super::revision::{self, CachedRevision};
use crate::discovery::{self, Range};
use crate::naming::object::ObjectName;
use crate::release::CachedRelease;
use crate::rollout::Roster;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// The most versions that a Release or a bootstrap chart remembers for a workload.
pub(crate) const MAX_VERSIONS: usize = 32;

/// What another revision has in common with a withdrawn one.
#[derive(Clone, Copy, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "they are the columns of a table")]
struct Other {
    has_its_version: bool,
    has_its_settings: bool,
    /// Whether it is older, and not withdrawn.
    is_earlier: bool,
    /// Whether it is the stable one, or has passed a stage.
    is_proven: bool,
}

fn blame(others: &[Other]) -> Blame {
    // A version that the revision has not introduced stays allowed, so that reverting a value never changes the version.
    Blame {
        version: !others.iter().any(|it| it.has_its_version && (it.is_earlier || it.is_proven)),
        settings: !others.iter().any(|it| it.has_its_settings && it.is_proven),
    }
}

/// Returns the blame for the revision `id`, or `None` while it or the stable one is not stored. `replaced` are the charts
/// that a succession replaces.
fn of_revision(
    cache: &Cache,
    release: &ObjectName,
    state: &RolloutStatus,
    id: &str,
    replaced: &BTreeSet<String>,
) -> Option<Blame> {
    let failed = revision::find(cache, &revision::name(release, id))?;
    let compare = |other: &CachedRevision| {
        let id = revision::id_in(&other.meta.name.name);
        Other {
            has_its_version: other.has_version_of(failed),
            has_its_settings: other.content.has_settings_of(&failed.content),
            is_earlier: other.created <= failed.created && withdrawal(state, id).is_none(),
            is_proven: id == state.stable || state.passed.iter().any(|it| it.revision == id),
        }
    };
    let others = cache.revisions.by(&IndexKey::Release(release.clone())).map(|it| compare(it));
    let own = blame(&others.collect::<Vec<_>>());
    if !state.stable.is_empty() {
        return revision::find(cache, &revision::name(release, &state.stable)).map(|_| own);
    }
    // Of earlier Releases, only the versions are known. Without them, nothing shows what a first revision has changed.
    let chart = format!("{}:{}", failed.version.chart, failed.chosen.as_deref().unwrap_or_default());
    let has_run = !own.version || replaced.contains(&chart);
    Some(Blame { version: !replaced.is_empty() && !has_run, settings: has_run && own.settings })
}

/// Gives each new withdrawal its blame, and withdraws the versions that are to blame. The stable version is allowed again.
pub fn assign(cache: &Cache, cached: &CachedRelease, state: &mut RolloutStatus, roster: &Roster) {
    let release = &cached.meta.name;
    for at in (0..state.withdrawn.len()).rev() {
        if state.withdrawn[at].blame.is_some() {
            continue;
        }
        let id = state.withdrawn[at].revision.clone();
        state.withdrawn[at].blame = of_revision(cache, release, state, &id, roster.replaced());
        let is_blamed = state.withdrawn[at].blame.is_some_and(|blame| blame.version);
        if let Some(version) = version_of(cache, release, &id).filter(|_| is_blamed) {
            record(version, &mut state.withdrawn_versions);
        }
    }
    if !state.unproven && !state.withdrawn_versions.is_empty() && !leaves_stable_version(cache, cached, state)
    {
        resume(cache, release, &state.stable, &mut state.withdrawn_versions);
    }
}

fn record(version: WithdrawnVersion, records: &mut Vec<WithdrawnVersion>) {
    records.retain(|it| !is_same(it, &version));
    records.insert(0, version);
    records.truncate(MAX_VERSIONS);
}

/// Returns whether the undo of a complete rollout is about to begin, or is under way. The range must not return to the stable version
/// meanwhile.
fn leaves_stable_version(cache: &Cache, release: &CachedRelease, state: &RolloutStatus) -> bool {
    let version = |id: &str| version_of(cache, &release.meta.name, id).map(|it| it.version);
    let Some(stable) = version(&state.stable) else { return false };
    let range = release.chart.as_ref().and_then(|chart| Range::parse(&chart.source.version).ok());
    let request = release.rollout.as_ref().and_then(|it| it.request.as_ref());
    let is_requested = request.is_some_and(|it| it.versions.contains(&stable));
    let goes_down =
        version(&state.revision).is_some_and(|open| discovery::version(&open) < discovery::version(&stable));
    range.is_some_and(|range| !range.names(&stable)) && (is_requested || goes_down)
}

/// Withdraws or allows the versions that a new `request` is about.
pub fn follow(cache: &Cache, release: &ObjectName, request: &Request, records: &mut Vec<WithdrawnVersion>) {
    let wanted = if request.action == Action::Resume { Some(&request.revision) } else { request.to.as_ref() };
    let Some(wanted) = wanted.and_then(|id| version_of(cache, release, id)) else { return };
    records.iter_mut().filter(|it| is_same(it, &wanted)).for_each(|it| it.resumed = true);
    for version in &request.versions {
        record(WithdrawnVersion { version: version.clone(), ..wanted.clone() }, records);
    }
}

/// Allows the version of the revision `id` again. Its record stays, so that no bootstrap chart brings the withdrawal back.
fn resume(cache: &Cache, release: &ObjectName, id: &str, records: &mut [WithdrawnVersion]) {
    if let Some(version) = version_of(cache, release, id) {
        records.iter_mut().filter(|it| is_same(it, &version)).for_each(|it| it.resumed = true);
    }
}

/// Adds the `others` that `records` lack, as far as there is room.
pub fn merge<'a>(
    records: &mut Vec<WithdrawnVersion>,
    others: impl IntoIterator<Item = &'a WithdrawnVersion>,
) {
    for other in others {
        if records.len() < MAX_VERSIONS && !records.iter().any(|it| is_same(it, other)) {
            records.push(other.clone());
        }
    }
}

/// Returns whether `records` forbid this version of `chart`.
pub fn is_withdrawn(records: &[WithdrawnVersion], chart: &str, version: &str) -> bool {
    records.iter().any(|it| it.chart == chart && it.version == version && !it.resumed)
}

fn is_same(one: &WithdrawnVersion, other: &WithdrawnVersion) -> bool {
    (&one.chart, &one.version) == (&other.chart, &other.version)
}

/// Returns the record for the version of a revision with `spec.chart`.
fn version_of(cache: &Cache, release: &ObjectName, id: &str) -> Option<WithdrawnVersion> {
    let revision = revision::find(cache, &revision::name(release, id))?;
    let (chart, version) = (revision.version.chart.to_string(), revision.chosen.as_deref()?.to_owned());
    Some(WithdrawnVersion { chart, version, resumed: false })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_revision_has_changed_is_blamed() {
        // A word for each other revision: it has the version, has the settings, is earlier, is proven.
        for (others, version, settings) in [
            ("sep", true, false),
            ("vep", false, true),
            ("ep", true, true),
            ("sep vse", false, false),
            ("ep ve", false, true),
            ("sep v", true, false),
            ("ep se", true, true),
            ("vp", false, true),
        ] {
            let other = |word: &str| Other {
                has_its_version: word.contains('v'),
                has_its_settings: word.contains('s'),
                is_earlier: word.contains('e'),
                is_proven: word.contains('p'),
            };
            let found = blame(&others.split(' ').map(other).collect::<Vec<_>>());
            assert_eq!(found, Blame { version, settings }, "{others}");
        }
    }

    #[test]
    fn a_resumed_version_is_not_withdrawn_again_by_an_old_record() {
        let record = |version: &str, resumed| WithdrawnVersion {
            chart: "web".into(),
            version: version.into(),
            resumed,
        };
        let mut records = vec![record("1.1.0", true)];
        merge(&mut records, &[record("1.1.0", false), record("1.2.0", false)]);
        let asked = [("web", "1.1.0"), ("web", "1.2.0"), ("db", "1.2.0")];
        assert_eq!(
            asked.map(|(chart, version)| is_withdrawn(&records, chart, version)),
            [false, true, false]
        );
    }
}
