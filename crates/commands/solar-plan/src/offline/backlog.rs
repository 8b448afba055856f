//! The changes that have waited for the end of a pause.
//!
//! The earlier files count as installed, but the Targets of a paused Release still run what they had when the pause began. So if a
//! change ends a pause, its plan starts from there.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde_json::Value;
use solar_api::{FirstInstall, ReleaseSpec};
use solar_build::{Object, check};
use solar_core::naming::object::ObjectName;

use super::edits::key;
use super::elsewhere;
use crate::folders::name_of;
use crate::manifests::{self, Manifest};
use crate::world::{Installations, World};

/// Releases whose Targets have got no change since one commit.
pub(super) struct Backlog {
    pub commit: String,
    pub releases: BTreeSet<ObjectName>,
    /// The objects of that commit. They lack a Release whose first revision still waits.
    pub objects: Vec<Object>,
}

/// The first parents of the earlier commit. A distance is a position among them.
#[derive(Default)]
pub(super) struct History {
    /// The earlier commit, its parent, and so on.
    pub commits: Vec<String>,
    /// The distances of the commits that may begin or end a pause, the nearest first.
    pub switches: Vec<usize>,
}

/// Returns the spec of each Release among the `objects`.
fn specs<'a>(objects: &'a [Object], namespace: &str) -> BTreeMap<ObjectName, &'a Value> {
    let releases = objects.iter().filter(|it| check::own_kind(&it.value) == Ok(Some("Release")));
    releases.map(|it| (name_of(it, namespace), &it.value["spec"])).collect()
}

fn is_paused(spec: Option<&Value>) -> bool {
    spec.is_some_and(|it| it["rollout"]["paused"] == true)
}

/// Returns whether the first revision passes the stages, as `Safe` asks for.
fn stages_first_install(spec: Value) -> bool {
    let spec: ReleaseSpec = serde_json::from_value(spec).unwrap_or_default();
    spec.with_defaults().rollout.as_ref().is_some_and(|it| it.first_install == Some(FirstInstall::Staged))
}

/// Returns the Releases that are paused in the `old` objects, and no longer in the `new` ones.
pub(super) fn resumed(old: &[Object], new: &[Object], namespace: &str) -> Vec<ObjectName> {
    let (old, mut new) = (specs(old, namespace), specs(new, namespace));
    new.retain(|name, spec| is_paused(old.get(name).copied()) && !is_paused(Some(spec)));
    new.into_keys().collect()
}

/// Returns the distance of the last commit before the pause that holds at distance 0. It asks about few commits, because each is built.
fn last_unpaused(switches: &[usize], mut is_paused: impl FnMut(usize) -> bool) -> Option<usize> {
    let mut paused = 0;
    let mut unpaused = switches.iter().flat_map(|it| [*it, it + 1]).find(|distance| {
        let is_found = *distance > paused && !is_paused(*distance);
        if !is_found {
            paused = *distance;
        }
        is_found
    })?;
    // The Release was added, or moved below a pause, between two switches.
    while unpaused - paused > 1 {
        let middle = paused.midpoint(unpaused);
        if is_paused(middle) { paused = middle } else { unpaused = middle }
    }
    Some(unpaused)
}

/// Returns the backlogs of the `releases`, and the Releases whose pause is older than the `history`. `build` returns the objects of
/// a commit, if it can be built.
pub(super) fn find(
    releases: Vec<ObjectName>,
    history: &History,
    namespace: &str,
    build: impl Fn(&str) -> Option<Vec<Object>>,
) -> (Vec<Backlog>, Vec<ObjectName>) {
    let mut built = BTreeMap::new();
    let (mut by_distance, mut unknown) = (BTreeMap::<_, BTreeSet<_>>::new(), Vec::new());
    for name in releases {
        // `None` for a commit that cannot be built. That was never applied, so it has not ended the pause.
        let mut spec = |distance: usize| {
            let objects = built.entry(distance).or_insert_with(|| build(history.commits.get(distance)?));
            Some(specs(objects.as_ref()?, namespace).get(&name).copied().cloned().unwrap_or_default())
        };
        let before = last_unpaused(&history.switches, |it| spec(it).is_none_or(|it| is_paused(Some(&it))));
        let installed = before.and_then(|before| {
            if !spec(before)?["rollout"].is_null() {
                return Some(before);
            }
            // A pause only stops the first revision of a Release if that is staged.
            let (first, spec) = (0..before).rev().find_map(|it| Some((it, spec(it)?)))?;
            Some(if stages_first_install(spec) { before } else { first })
        });
        match installed {
            Some(distance) => by_distance.entry(distance).or_default().extend([name]),
            None => unknown.push(name),
        }
    }
    let backlogs = by_distance.into_iter().map(|(distance, releases)| Backlog {
        commit: history.commits[distance].clone(),
        releases,
        objects: built.remove(&distance).flatten().unwrap_or_default(),
    });
    (backlogs.collect(), unknown)
}

/// Returns the doubt about `releases` whose pause ends, and whose backlog is not known.
pub(super) fn doubt(releases: &[ObjectName]) -> Option<String> {
    (!releases.is_empty()).then(|| {
        format!(
            "the pause of {} ends, but the plan cannot see which changes have waited: use --from-git with the commits since \
             the pause began",
            listed(releases)
        )
    })
}

fn listed<'a>(releases: impl IntoIterator<Item = &'a ObjectName>) -> String {
    solar_review::text::named(&releases.into_iter().map(ToString::to_string).collect::<Vec<_>>())
}

impl Backlog {
    /// Says why the plan shows more than the files change.
    pub fn note(&self) -> String {
        let (releases, commit) = (listed(&self.releases), solar_pipeline::git::short(&self.commit));
        format!(
            "the pause of {releases} ends, so this plan includes the changes that have waited since commit {commit}"
        )
    }

    /// Gives the Targets in `before` the workloads that they still run. `old` are the manifests of that outcome.
    pub fn rewind(
        self,
        before: &mut Installations,
        old: &[Manifest],
        namespace: &str,
        looks_up: bool,
        then: Timestamp,
    ) -> Result<(), String> {
        let past = manifests::pick(self.objects, namespace)?;
        let of_kind = |kind: &'static str| past.iter().filter(move |it| it.kind == kind);
        let mut state: BTreeMap<_, _> =
            of_kind("ComponentVersion").chain(old).map(|it| (key(it), it.clone())).collect();
        for name in &self.releases {
            let Some(present) = state.remove(&("Release", name.clone())) else { continue };
            let Some(mut release) = of_kind("Release").find(|it| it.name == *name).cloned() else {
                before.forget(name);
                continue;
            };
            // No pause stops a selector.
            release.object["spec"]["targetSelector"] = present.object["spec"]["targetSelector"].clone();
            solar_input::drop_nulls(&mut release.object);
            state.insert(key(&release), release);
        }
        let mut rewind_to = |mut manifests: Vec<Manifest>| {
            manifests.extend(elsewhere::assumed(&manifests, &manifests).manifests);
            before.rewind(&self.releases, &World::assume(&manifests, looks_up, then).1);
        };
        // A Target that has joined during the pause runs the earlier Release with its own data.
        rewind_to(state.values().cloned().collect());
        // The others also run their earlier data.
        for target in of_kind("Target") {
            state.entry(key(target)).and_modify(|it| it.clone_from(target));
        }
        rewind_to(state.into_values().collect());
        Ok(())
    }
}

impl Installations {
    /// Replaces the workloads of `releases` with those of the `past`, on each Target that has them in both.
    fn rewind(&mut self, releases: &BTreeSet<ObjectName>, past: &Self) {
        for outcome in self.targets.values_mut() {
            let Some(earlier) = past.earlier(&outcome.target) else { continue };
            for workload in outcome.wanted.iter_mut().filter(|it| releases.contains(&it.release)) {
                if let Some(running) = earlier.wanted.iter().find(|it| it.release == workload.release) {
                    workload.clone_from(running);
                }
            }
            outcome.has_waiting_edits |= !earlier.has_data_of(&outcome.target);
        }
        let revisions = past.revisions.iter().filter(|(name, _)| releases.contains(name));
        self.revisions.extend(revisions.map(|(name, it)| (name.clone(), it.clone())));
    }

    /// Removes a Release that no Target has installed.
    fn forget(&mut self, release: &ObjectName) {
        self.releases.remove(release);
        self.revisions.remove(release);
        for outcome in self.targets.values_mut() {
            outcome.wanted.retain(|it| it.release != *release);
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_search_ends_before_the_last_pause_and_builds_few_commits() {
        // The nearest commit comes first. `p` is paused.
        for (commits, switches, expected, most_builds) in [
            ("p-", &[0][..], Some(1), 1),
            ("pppppppp--", &[7], Some(8), 2),
            ("ppp-pppppppp-", &[2, 3, 11], Some(3), 2),
            ("pppppp-", &[1, 2, 5], Some(6), 5),
            ("ppp--------------", &[15], Some(3), 5),
            ("pppp", &[3], None, 2),
            ("pp", &[], None, 0),
        ] {
            let mut builds = 0;
            let found = super::last_unpaused(switches, |distance| {
                builds += 1;
                commits.as_bytes().get(distance) != Some(&b'-')
            });
            assert!(found == expected && builds <= most_builds, "{commits}: {found:?} after {builds} builds");
        }
    }
}
