//! The steps of a removal that goes ahead.
//!
//! A dependency stays until its dependents are gone. A workload with `deletionPolicy: Keep` is handed over first: Flux
//! deletes a suspended HelmRelease without uninstalling it. Each step is recorded in the release's entry, so it
//! survives restarts, restores and the deletion of the Release.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::{BootstrapRelease, Removal, RemovalStep};

use super::departure::Departure;
use super::facts::Facts;
use crate::naming::identity::Identity;
use crate::render_task::InstalledRelease;
use crate::target_report::Observation;
use crate::targets::base::plan::Missing;
use crate::targets::base::timers::Timers;

/// The names of the HelmReleases of workloads, by unique name.
type Dependents = BTreeMap<String, String>;

/// The removals of a Target that go ahead.
#[derive(Default)]
pub(crate) struct Removals {
    /// The entries of the workloads whose removal has a step left, by unique name.
    entries: BTreeMap<Arc<str>, BootstrapRelease>,
    /// The unbound dependents of each release, by its unique name. A slow cluster may run them long after the charts have
    /// dropped them, so later charts remember them.
    former: BTreeMap<String, Dependents>,
    /// The dependencies that wait, each with the unique names of its dependents.
    pub(crate) dependencies: Vec<(Arc<str>, String)>,
    /// The HelmReleases of the workloads whose handover waits.
    pub(crate) handovers: Vec<String>,
}

impl Removals {
    /// Returns the entry that the next chart still has for a workload that is going, or `None` if it drops the workload.
    pub(super) fn entry_of(&self, going: &Departure<'_>) -> Option<&BootstrapRelease> {
        self.entries.get(&going.entry.name)
    }

    /// Returns the unbound dependents of the release with this unique name.
    pub(super) fn former_dependents(&self, name: &str) -> Dependents {
        self.former.get(name).cloned().unwrap_or_default()
    }

    /// Notes what the `step` of `entry` waits for.
    fn note_wait(&mut self, entry: &InstalledRelease, step: RemovalStep, dependents: &Dependents) {
        if step == RemovalStep::Dependents {
            let names = dependents.keys().cloned().collect::<Vec<_>>().join(", ");
            self.dependencies.push((entry.name.clone(), names));
        } else {
            self.handovers.push(workload_object(entry));
        }
    }
}

/// Returns whether `report` shows one of the `dependents`. An uninstallation shows under the name of the HelmRelease.
fn shows_any(report: &Observation, dependents: &Dependents) -> bool {
    let mut names = dependents.iter().flat_map(|(unique, object)| [unique, object]);
    names.any(|name| report.releases.iter().any(|chart| chart.may_be(name)))
}

/// Returns whether a report shows that the cluster has finished the step of the release `name`.
fn is_reported(name: &str, removal: &Removal, dependents: &Dependents, report: &Observation) -> bool {
    report.version > removal.after_version
        && match removal.step {
            RemovalStep::Dependents => !shows_any(report, dependents),
            RemovalStep::HandOver => {
                report.releases.iter().any(|chart| *chart.name == *name && chart.is_handed_over)
            }
        }
}

/// Returns the step that follows `done`, or the first one. `None` drops the release.
fn step_after(done: Option<RemovalStep>, has_dependents: bool, keep: bool) -> Option<RemovalStep> {
    match done {
        None if has_dependents => Some(RemovalStep::Dependents),
        None | Some(RemovalStep::Dependents) if keep => Some(RemovalStep::HandOver),
        _ => None,
    }
}

/// Returns the next step of each removal that is `going` ahead.
pub(super) fn plan(facts: &Facts<'_>, going: &[&Departure<'_>], timers: &mut Timers) -> Removals {
    if facts.unbound().next().is_none() && !facts.past.entries().iter().any(|it| it.had_dependents) {
        return Removals::default();
    }
    let (newest, taken) = (facts.past.version(), facts.taken_names());
    // A dependent that the newest chart has dropped still counts until that chart is pushed.
    let leaving =
        going.iter().map(|it| it.entry).chain(facts.unbound().filter(|it| it.presence().is_dropped()));
    let needs: Vec<_> = leaving.map(|entry| (entry, dependencies_of(facts, entry))).collect();
    let needed: BTreeSet<&str> = needs.iter().flat_map(|(_, names)| names).map(String::as_str).collect();
    let mut removals = Removals { former: former_dependents(facts, &needs, &taken), ..Removals::default() };
    for it in going {
        let name = &it.entry.name;
        // An accepted Release with this unique name serves the dependents.
        let is_taken = taken.contains(&**name);
        let dependents = if is_taken { Dependents::new() } else { removals.former_dependents(name) };
        let is_needed = !is_taken && needed.contains(&**name);

        let last = it.entry.held(facts.target.userdata);
        // The versions of a renamed Target begin again.
        let begun = last.removal.map(|it| Removal { after_version: it.after_version.min(newest), ..it });
        let removal = match begun {
            Some(begun) if !is_done(facts, name, begun, &dependents, is_needed, timers) => {
                removals.note_wait(it.entry, begun.step, &dependents);
                Some(begun)
            }
            _ => {
                let has_dependents =
                    is_needed || facts.fleet.evidence().is_some_and(|report| shows_any(report, &dependents));
                let step = step_after(begun.map(|it| it.step), has_dependents, it.is_kept);
                step.map(|step| Removal { step, after_version: newest })
            }
        };
        if removal.is_some() {
            let entry = BootstrapRelease { keep: it.is_kept, removal, former_dependents: dependents, ..last };
            removals.entries.insert(name.clone(), entry);
        }
    }
    removals
}

/// Returns the unique names of the workloads that must wait for the removal of `dependent`.
fn dependencies_of(facts: &Facts<'_>, dependent: &InstalledRelease) -> Vec<String> {
    let mut names = dependent.entry().depends_on;
    names.retain(|name| {
        let dependency = facts.past.entries().iter().find(|it| *it.name == **name);
        dependency.is_none_or(|it| facts.fleet.may_keep(&dependent.release(), &it.release()))
    });
    names
}

/// Returns the unbound dependents of each release, whether the charts still contain them or only remember them. `needs` has each
/// leaving workload with its dependencies, and `taken` are the unique names that are bound.
fn former_dependents(
    facts: &Facts<'_>,
    needs: &[(&InstalledRelease, Vec<String>)],
    taken: &BTreeSet<&str>,
) -> BTreeMap<String, Dependents> {
    let remembered = facts.past.entries().iter().filter(|it| it.had_dependents);
    let mut former: BTreeMap<_, _> =
        remembered.map(|it| (it.name.to_string(), it.entry().former_dependents)).collect();
    for (dependent, dependencies) in needs {
        for name in dependencies {
            former
                .entry(name.clone())
                .or_default()
                .insert(dependent.name.to_string(), workload_object(dependent));
        }
    }
    for dependents in former.values_mut() {
        dependents.retain(|name, _| !taken.contains(&**name));
    }
    former
}

fn workload_object(release: &InstalledRelease) -> String {
    Identity::parse(&release.identity).map(|identity| identity.workload_object()).unwrap_or_default()
}

/// Returns whether the step that a chart has `begun` for the workload `name` is over. `is_needed`: a chart still has a dependent.
fn is_done(
    facts: &Facts<'_>,
    name: &Arc<str>,
    begun: Removal,
    dependents: &Dependents,
    is_needed: bool,
    timers: &mut Timers,
) -> bool {
    // A person has seen a version on the cluster that has the step.
    let is_confirmed = facts
        .target
        .confirmed_version
        .is_some_and(|it| begun.after_version < it && it <= facts.past.version());
    match begun.step {
        RemovalStep::Dependents if is_needed => false,
        _ if is_confirmed => true,
        RemovalStep::Dependents if !facts.fleet.has_report() => {
            !timers.delays(facts.clock, Missing::Dependents(name.clone()))
        }
        _ => facts.fleet.evidence().is_some_and(|report| is_reported(name, &begun, dependents, report)),
    }
}

#[cfg(test)]
mod tests {
    use RemovalStep::{Dependents, HandOver};
    use serde_json::json;

    use super::*;

    #[test]
    fn dependents_go_first_and_a_kept_workload_is_handed_over_last() {
        for (done, has_dependents, keep, expected) in [
            (None, false, false, None),
            (None, true, true, Some(Dependents)),
            (None, false, true, Some(HandOver)),
            (Some(Dependents), false, true, Some(HandOver)),
            (Some(Dependents), false, false, None),
            (Some(HandOver), true, true, None),
        ] {
            assert_eq!(step_after(done, has_dependents, keep), expected, "{done:?} {has_dependents} {keep}");
        }
    }

    #[test]
    fn only_a_report_of_a_later_version_that_shows_the_result_ends_a_step() {
        for (step, version, name, is_handed_over, expected) in [
            (Dependents, 4, "other", false, true),
            (Dependents, 3, "other", false, false),
            (Dependents, 4, "shop", false, false),
            (Dependents, 4, "bootstrap-shop-app", false, false),
            (HandOver, 4, "db", true, true),
            (HandOver, 3, "db", true, false),
            (HandOver, 4, "db", false, false),
            (HandOver, 4, "other", true, false),
        ] {
            let dependents = [("shop".to_owned(), "bootstrap-shop-app".to_owned())].into();
            let report = json!({
                "observedAt": "2026-01-01T00:00:00Z",
                "bootstrapVersion": version,
                "releases": [{ "name": name, "state": "Installing", "isHandedOver": is_handed_over }],
            });
            let report = Observation::of(&serde_json::from_value(report).unwrap()).unwrap();
            let found = is_reported("db", &Removal { step, after_version: 3 }, &dependents, &report);
            assert_eq!(found, expected, "{step:?} {version} {name}");
        }
    }
}
