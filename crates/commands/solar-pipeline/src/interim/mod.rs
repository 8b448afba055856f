//! What a Target runs between a commit and its stage.
//!
//! The labels and the userdata of a Target change at once, but it keeps its revision until its stage. So for a while, the old
//! revision meets the new Target. `plan` and `apply` both ask here whether the result is the old or the new state.

mod halves;
#[cfg(test)]
mod tests;
mod unknown;

use std::collections::{BTreeMap, BTreeSet};

use solar_api::{self as api, FirstInstall, JsonObject, ReleaseSpec};
use solar_core::charts::values::{self, PerCluster};
use solar_core::naming::object::ObjectName;
use solar_core::naming::selector;
use solar_core::reporting::wording::listed_grouped;
use solar_core::rollout::variants::Variants;
use solar_core::rollout::{self, source};
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_core::targets::CachedTarget;
use solar_rollout::diff::{Settings, flatten};

pub use self::halves::{Moment, detours};
pub use self::unknown::{changes, fallbacks};

/// The most Targets or values that a sentence names.
const MAX_NAMED: usize = 5;

/// The content of each ReleaseRevision, by its name.
pub type Revisions = BTreeMap<ObjectName, ReleaseSpec>;

/// Returns the entry of [`Revisions`] for a revision.
pub fn content_of(revision: &api::ReleaseRevision) -> ReleaseSpec {
    revision.spec.release(ReleaseSpec::default())
}

/// A Target, with all that a Release can read of it.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    /// Its name and its labels.
    pub target: &'a CachedTarget,
    /// Its `spec.userdata`.
    pub userdata: &'a JsonObject,
}

impl Facts<'_> {
    fn is_like(&self, other: &Self) -> bool {
        let [own, other] =
            [self, other].map(|it| (&it.target.meta.name, &it.target.labels, it.target.userdata));
        own == other
    }
}

/// What a Target runs until its stage.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    /// The old state, or only what the edit of the Target asks for.
    Harmless,
    /// The new state, which then passes no stage.
    Early,
    /// The revision needs a label or userdata that the Target has lost.
    Held,
    /// These values are neither the old nor the new ones.
    Foreign(BTreeSet<String>),
    /// These values are new, and the rest of the content is old.
    Mixed(BTreeSet<String>),
    /// The Target is new to the Release, and its revision lacks the overrides for these values.
    Unprepared(BTreeSet<String>),
    /// The Target asks for a variant that only the new chart has.
    WithoutVariant,
    /// The running revision does not need the removed label or userdata, but another revision of the open rollout does.
    Unsettled,
}

/// The content of a Release or a revision.
struct Recipe<'a> {
    spec: &'a ReleaseSpec,
    per_cluster: Option<PerCluster>,
    variants: Variants,
}

impl<'a> Recipe<'a> {
    fn of(spec: &'a ReleaseSpec, variants: Variants) -> Self {
        Self { spec, per_cluster: PerCluster::of(spec), variants }
    }

    fn of_release(release: &'a api::Release) -> Self {
        Self::of(&release.spec, Variants::of(&release.metadata))
    }

    /// Returns the values, or `None` if the Target lacks a required value.
    fn merged(&self, release: &ObjectName, Facts { target, userdata }: Facts<'_>) -> Option<JsonObject> {
        let mut all = values::merged(self.spec, &target.labels);
        if let Some(wanted) = self.per_cluster.as_ref().and_then(|it| it.wanted_from(release, target)) {
            values::merge(&mut all, &values::from_target(&wanted, userdata).ok()?);
        }
        Some(all)
    }

    /// Returns the [merged](Self::merged) values by their paths.
    fn values(&self, release: &ObjectName, facts: Facts<'_>) -> Option<Settings> {
        self.merged(release, facts).map(|it| by_path(&it))
    }

    /// Returns the name of the variant that the Target asks for.
    fn variant(&self, release: &ObjectName, facts: Facts<'_>) -> Option<String> {
        Some(self.merged(release, facts)?.get("variant")?.as_str()?.to_owned())
    }

    /// Returns the paths in the overrides for `target` whose selectors `other` does not have, and none of the `peers` matches.
    fn only_selected(&self, other: &Self, target: &CachedTarget, peers: &[&CachedTarget]) -> Settings {
        let mut settings = Settings::new();
        for api::Override { target_selector, values, .. } in &self.spec.overrides {
            let selects = |it: &CachedTarget| selector::matches(target_selector, &it.labels) == Ok(true);
            if selects(target)
                && other.spec.overrides.iter().all(|it| it.target_selector != *target_selector)
                && !peers.iter().any(|it| selects(it))
            {
                flatten("values.", values, &mut settings);
            }
        }
        settings
    }
}

/// Identifies the content of `spec`. A revision also names the ComponentVersion of its chart, which does not count.
fn identity(spec: &ReleaseSpec) -> String {
    let mut spec = spec.clone();
    if spec.chart.is_some() {
        spec.component_version_ref = api::ObjectReference::default();
    }
    source::proof("", &spec)
}

fn without_values(spec: &ReleaseSpec) -> ReleaseSpec {
    ReleaseSpec { values: None, overrides: Vec::new(), values_from_target: Vec::new(), ..spec.clone() }
}

fn by_path(values: &JsonObject) -> Settings {
    let mut settings = Settings::new();
    flatten("values.", values, &mut settings);
    settings
}

fn differing(one: &Settings, other: &Settings) -> BTreeSet<String> {
    one.keys().chain(other.keys()).filter(|it| one.get(*it) != other.get(*it)).cloned().collect()
}

/// How much of a Release's content a commit changes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    Nothing,
    Values,
    /// The version or a setting.
    More,
}

/// What a commit does to a Release.
struct Step<'a> {
    name: &'a ObjectName,
    wanted: Recipe<'a>,
    extent: Extent,
    /// The Targets that were bound before.
    peers: Vec<&'a CachedTarget>,
}

impl<'a> Step<'a> {
    fn new(
        name: &'a ObjectName,
        stored: &ReleaseSpec,
        wanted: Recipe<'a>,
        peers: Vec<&'a CachedTarget>,
    ) -> Self {
        let extent = if identity(stored) == identity(wanted.spec) {
            Extent::Nothing
        } else if identity(&without_values(stored)) == identity(&without_values(wanted.spec)) {
            Extent::Values
        } else {
            Extent::More
        };
        Self { name, wanted, extent, peers }
    }

    /// Returns whether the Target begins to ask for a variant that has yet to reach it.
    fn lacks_variant(&self, running: &Recipe<'_>, before: Option<Facts<'_>>, after: Facts<'_>) -> bool {
        let Some(name) = running.variant(self.name, after) else { return false };
        running.variants.has(&name) == Some(false)
            && self.wanted.variants.has(&name) == Some(true)
            && match before {
                Some(before) => running.variant(self.name, before) != Some(name),
                // Otherwise Helm installs nothing until the stage.
                None => running.variants.has("default") == Some(true),
            }
    }

    /// Like [`Self::decide`], for a Target that may get one of the `others` before the commit's revision: with its batch, or by an undo.
    fn decide_all(
        &self,
        running: &Recipe<'_>,
        others: &[Recipe<'_>],
        before: Option<Facts<'_>>,
        after: Facts<'_>,
    ) -> State {
        let state = self.decide(running, before, after);
        let is_broken = |it| matches!(self.decide(it, before, after), State::Foreign(_) | State::Held);
        let has_no_effect = |before| running.merged(self.name, before) == running.merged(self.name, after);
        if state == State::Harmless && others.iter().any(is_broken) && before.is_some_and(has_no_effect) {
            return State::Unsettled;
        }
        state
    }

    /// Decides for a Target that has the revision `running`, or gets it if it had no state `before`.
    fn decide(&self, running: &Recipe<'_>, before: Option<Facts<'_>>, after: Facts<'_>) -> State {
        // A Target that cannot have the new state is held anyway.
        let Some(new) = self.wanted.values(self.name, after) else { return State::Harmless };
        if self.lacks_variant(running, before, after) {
            return State::WithoutVariant;
        }
        let interim = running.values(self.name, after);
        let Some(before) = before else {
            let Some(interim) = interim else { return State::Harmless };
            let meant = if self.extent == Extent::Nothing {
                // The Target may wait for an earlier commit together with its peers, but must not lack an override of its own.
                self.wanted.only_selected(running, after.target, &self.peers)
            } else {
                let mut both = self.wanted.only_selected(running, after.target, &[]);
                both.extend(running.only_selected(&self.wanted, after.target, &[]));
                both
            };
            let mut paths = differing(&interim, &new);
            paths.retain(|it| meant.contains_key(it));
            return if paths.is_empty() { State::Harmless } else { State::Unprepared(paths) };
        };
        let old = running.values(self.name, before);
        if old == interim {
            return State::Harmless;
        }
        let Some(interim) = interim else { return State::Held };
        // The commit ends a hold.
        let Some(old) = old else { return State::Harmless };
        let (changed, unfinished) = (differing(&old, &interim), differing(&interim, &new));
        match self.extent {
            _ if !changed.is_disjoint(&unfinished) => State::Foreign(&changed & &unfinished),
            Extent::Nothing => State::Harmless,
            _ if identity(running.spec) == identity(self.wanted.spec) => State::Harmless,
            Extent::Values if unfinished.is_empty() => State::Early,
            Extent::Values | Extent::More => State::Mixed(changed),
        }
    }
}

/// What a commit does to Targets before their stage. The sentences name no value, which may be secret.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The Targets that run neither the old nor the new state.
    pub dangers: Vec<String>,
    /// The Targets that run the new state at once.
    pub bypasses: Vec<String>,
    /// The Targets that may get a wrong value while the commit is being applied, because the Release has no stages.
    pub warnings: Vec<String>,
}

impl Findings {
    /// Examines the step of the Release `name` from `stored` to `wanted`, which both have their defaults. `targets` are bound
    /// afterwards, and have their earlier facts if they were bound before. `cache` says which revision each of them runs.
    pub fn examine<'a>(
        &mut self,
        (cache, revisions): (&Cache, &Revisions),
        (name, stored, release): (&ObjectName, &api::Release, &api::Release),
        targets: impl Iterator<Item = (Option<Facts<'a>>, Facts<'a>)>,
    ) {
        let targets: Vec<_> = targets.collect();
        let peers = targets.iter().filter_map(|(old, _)| old.map(|it| it.target)).collect();
        let mut targets =
            targets.into_iter().filter(|(old, new)| !old.is_some_and(|it| it.is_like(new))).peekable();
        if targets.peek().is_none() {
            return;
        }
        let wanted = &release.spec;
        let is_staged = wanted.rollout.as_ref().is_some_and(|it| {
            stored.spec.rollout.is_some() || it.first_install == Some(FirstInstall::Staged)
        });
        let state = stored.status.as_ref().and_then(|it| it.rollout.as_ref());
        let stable = state.map(|it| rollout::name(name, &it.stable));
        let (step, mut recipes) =
            (Step::new(name, &stored.spec, Recipe::of_release(release), peers), BTreeMap::new());
        // A return to the stable revision reaches all Targets at once.
        let stable_spec = stable.as_ref().and_then(|it| revisions.get(it));
        if step.extent != Extent::Nothing && stable_spec.is_some_and(|it| identity(it) == identity(wanted)) {
            return;
        }
        let others: Vec<_> = (stable_spec.map(|it| Recipe::of(it, Variants::default())).into_iter())
            .chain([Recipe::of_release(stored)])
            .collect();
        let mut found = BTreeMap::<_, Vec<_>>::new();
        for (before, after) in targets {
            let installed = before.and_then(|it| rollout::installed(cache, name, &it.target.meta.name));
            // A Target whose charts lack a bound Release has chosen a rival.
            let has_charts = before.is_some_and(|it| {
                cache.render_tasks.count(&IndexKey::Owner(it.target.meta.name.clone())) > 0
            });
            if installed.is_none() && (has_charts || state.is_some_and(|it| it.stable.is_empty())) {
                continue;
            }
            let revision = installed.and_then(|it| it.revision.as_deref()).or(stable.as_ref());
            let running = recipes.entry(revision).or_insert_with(|| {
                let Some((name, spec)) = revision.and_then(|it| revisions.get_key_value(it)) else {
                    return Recipe::of_release(stored);
                };
                Recipe::of(spec, cache.revisions.get(name).map(|it| it.variants.clone()).unwrap_or_default())
            });
            found
                .entry(step.decide_all(running, &others, before, after))
                .or_default()
                .push(&after.target.meta.name);
        }
        for (state, targets) in found {
            self.add(name, &state, &listed_grouped(&targets, MAX_NAMED), is_staged);
        }
    }

    /// Examines the deletion of the Release `name`, whose `targets` have their facts before and after the commit. They change first, and
    /// then keep that workload for a while.
    pub fn examine_deletion<'a>(
        &mut self,
        (name, stored): (&ObjectName, &api::Release),
        targets: impl Iterator<Item = (Facts<'a>, Facts<'a>)>,
    ) {
        let (recipe, selector) = (Recipe::of_release(stored), stored.spec.target_selector.as_ref());
        let selects = |it: Facts<'_>| selector.map(|own| selector::matches(own, &it.target.labels));
        let (mut names, mut paths) = (Vec::new(), BTreeSet::new());
        for (before, after) in
            targets.filter(|(old, new)| !old.is_like(new) && selects(*old) == selects(*new))
        {
            if let Some((old, new)) = recipe.values(name, before).zip(recipe.values(name, after))
                && old != new
            {
                names.push(&after.target.meta.name);
                paths.extend(differing(&old, &new));
            }
        }
        if !names.is_empty() {
            self.dangers.push(format!(
                "Release {name} is deleted, but until its workload is uninstalled, {} would run it with another {}. Use two commits: \
                 first delete the Release, and then change the Targets",
                listed_grouped(&names, MAX_NAMED),
                listed_grouped(&Vec::from_iter(&paths), MAX_NAMED)
            ));
        }
    }

    fn add(&mut self, release: &ObjectName, state: &State, targets: &str, is_staged: bool) {
        const IN_ORDER: &str = "Use two commits: first change the Release, and keep the old labels, userdata or overrides beside the \
                                new ones. Remove the old ones when its rollout is complete";
        let named = |paths: &BTreeSet<String>| listed_grouped(&Vec::from_iter(paths), MAX_NAMED);
        let (result, advice) = match state {
            State::Foreign(paths) if !is_staged => {
                return self.warnings.push(format!(
                    "the Targets are written before Release {release}, so for a moment {targets} may get neither the old nor \
                     the new {}. {IN_ORDER}",
                    named(paths)
                ));
            }
            _ if !is_staged => return,
            State::Harmless => return,
            State::Early => {
                return self.bypasses.push(format!(
                    "new labels or userdata give {targets} the new values of Release {release} at once: this bypasses the stages"
                ));
            }
            State::Unsettled => {
                return self.dangers.push(format!(
                    "Release {release} could get into neither its old nor its new state on {targets}. Its rollout is open, and may \
                     still bring a revision that needs the old labels or userdata. {IN_ORDER}"
                ));
            }
            State::Held => ("needs a label or userdata that is gone, so it is held".to_owned(), IN_ORDER),
            State::Foreign(paths) => {
                (format!("gives neither the old nor the new {}", named(paths)), IN_ORDER)
            }
            State::Mixed(paths) => (
                format!("gets the new {} without the rest of the change", named(paths)),
                "Use two commits: first change the Release, and change the Targets when its rollout is complete",
            ),
            State::Unprepared(paths) => (
                format!("lacks the new overrides for {}", named(paths)),
                "Use two commits: first change the overrides, and add or select the Targets when that rollout is complete",
            ),
            State::WithoutVariant => (
                "lacks the variant that the Target asks for".to_owned(),
                "Use two commits: first add the variant, and add or change the Targets when that rollout is complete",
            ),
        };
        self.dangers.push(format!(
            "Release {release} would be in neither its old nor its new state on {targets}. A Target changes at once, but has \
             the earlier revision until its stage, and that revision {result}. {advice}"
        ));
    }
}
