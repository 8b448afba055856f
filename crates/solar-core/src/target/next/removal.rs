//! The steps of a removal that goes ahead, and the condition `Removing`.
//!
//! A dependency stays until its dependents are gone. A workload with `deletionPolicy: Keep` is handed over first: Flux
//! deletes a suspended HelmRelease without uninstalling it. Each step is recorded in the release's entry, so it
//! survives restarts, restores and the deletion of the Release.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::conditions::removing::{
    AWAITING_CONFIRMATION, AWAITING_DEPENDENTS, AWAITING_REPORT, INVALID_CONFIRMATION, TYPE,
};
use solar_api::names::CONFIRM_REMOVAL_ANNOTATION;
use solar_api::{self as api, BootstrapRelease, Removal, RemovalStep};

use super::departure::Departure;
use super::inheritance::has_inherited_removal;
use super::outcome::Stages;
use crate::condition::{self, Wanted};
use crate::identity::Identity;
use crate::object::ObjectName;
use crate::reference_grant::limits;
use crate::render_task::InstalledRelease;
use crate::target::base::cached::confirmation;
use crate::target::base::held::Held;
use crate::target::base::plan::Missing;
use crate::target::base::view::{Timers, View};
use crate::target::wanted::releases::BoundRelease;
use crate::target_report::{Observation, last_observation};

/// The names of the HelmReleases of workloads, by unique name.
type Dependents = BTreeMap<String, String>;

/// The removals of a Target that go ahead.
#[derive(Default)]
pub(crate) struct Removals {
    /// The entries that the next chart keeps, by unique name.
    pub(crate) staying: BTreeMap<Arc<str>, BootstrapRelease>,
    /// The unbound dependents of each release, by its unique name. A slow cluster may run them long after the charts have
    /// dropped them, so later charts remember them.
    former: BTreeMap<String, Dependents>,
    /// The dependencies that wait, each with the unique names of its dependents.
    dependencies: Vec<(Arc<str>, String)>,
    /// The HelmReleases of the workloads whose handover waits.
    handovers: Vec<String>,
    /// Whether the Target has a report.
    has_report: bool,
    /// The newest bootstrap version.
    newest: i64,
}

/// Returns whether `report` shows one of the `dependents`. An uninstallation shows under the name of the HelmRelease.
fn shows_any(report: &Observation, dependents: &Dependents) -> bool {
    let is_dependent =
        |name: &str| dependents.iter().any(|(unique, object)| name == unique || name == object);
    report.releases.iter().any(|chart| is_dependent(&chart.name))
}

/// Returns whether a report shows that the cluster has finished the step of the release `name`.
fn is_reported(name: &str, removal: &Removal, dependents: &Dependents, report: &Observation) -> bool {
    report.version > removal.after_version
        && match removal.step {
            RemovalStep::Dependents => !shows_any(report, dependents),
            _ => report.releases.iter().any(|chart| *chart.name == *name && chart.is_handed_over),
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

/// Returns the next step of each removal that is `going` ahead. `unbound` also has the entries that stay or are dropped.
pub(crate) fn plan(
    view: &View<'_>,
    Stages { record, releases, .. }: Stages<'_>,
    going: &[&Departure<'_>],
    unbound: &[&InstalledRelease],
    timers: &mut Timers,
) -> Removals {
    let Some(installation) = &record.installation else { return Removals::default() };
    let report = view.cache.reports.get(view.name());
    let mut removals = Removals {
        has_report: report.is_some() || view.has_hidden_report(),
        newest: installation.version,
        ..Removals::default()
    };
    if unbound.is_empty() && !installation.releases.iter().any(|it| it.had_dependents) {
        return removals;
    }
    let report = report.and_then(|report| last_observation(report, view.target).ok());
    // These include the last pushed chart, so a dependent counts until a chart without it can be pulled.
    let leaving = going.iter().map(|it| it.entry).chain(unbound.iter().copied().filter(|it| it.is_dropped));
    let leaving: Vec<_> = leaving.map(|release| (release, release.held(view.target.userdata))).collect();
    let taken: BTreeSet<&str> = releases.accepted.iter().map(BoundRelease::unique_name).collect();
    let needs: Vec<_> = leaving
        .iter()
        .map(|(release, entry)| (*release, kept_by(view, &installation.releases, release, entry)))
        .collect();
    removals.former = former_dependents(&installation.releases, &needs, &taken);
    let needed: BTreeSet<&str> = needs.iter().flat_map(|(_, names)| names).copied().collect();
    for (departure, (release, entry)) in going.iter().zip(&leaving) {
        // A bound Release with this unique name serves the dependents.
        let is_taken = taken.contains(&*release.name);
        let dependents = if is_taken { Dependents::new() } else { removals.former_dependents(&release.name) };
        let is_needed = !is_taken && needed.contains(&*release.name);
        // The versions of a renamed Target begin again.
        let begun = entry
            .removal
            .as_ref()
            .map(|it| Removal { after_version: it.after_version.min(installation.version), ..*it });
        let inherited = has_inherited_removal(record, release);
        let mut next =
            BootstrapRelease { keep: departure.is_kept, removal: begun, inherited, ..entry.clone() };
        let step = begun.map(|removal| Step { view, release, removal, dependents: &dependents, report });
        if step.is_none_or(|step| step.is_done(is_needed, &mut removals, timers)) {
            let has_dependents = is_needed || report.is_some_and(|report| shows_any(report, &dependents));
            let step = step_after(begun.map(|it| it.step), has_dependents, next.keep);
            next.removal = step.map(|step| Removal { step, after_version: installation.version });
        }
        if next.removal.is_some() {
            removals
                .staying
                .insert(release.name.clone(), BootstrapRelease { former_dependents: dependents, ..next });
        }
    }
    removals
}

/// Returns the dependencies in the `entry` of `release` that must wait for its removal.
fn kept_by<'a>(
    view: &View<'_>,
    installed: &[InstalledRelease],
    release: &InstalledRelease,
    entry: &'a BootstrapRelease,
) -> Vec<&'a str> {
    let may_keep = |name: &&str| {
        let dependency = installed.iter().find(|it| *it.name == **name);
        dependency.is_none_or(|it| {
            limits::may_keep(view.cache, &release.release(), &it.release(), &view.name().namespace)
        })
    };
    entry.depends_on.iter().map(String::as_str).filter(may_keep).collect()
}

/// Returns the unbound dependents of each release, whether the charts still contain them or only remember them.
/// `taken` are the unique names that are bound.
fn former_dependents(
    installed: &[InstalledRelease],
    unbound: &[(&InstalledRelease, Vec<&str>)],
    taken: &BTreeSet<&str>,
) -> BTreeMap<String, Dependents> {
    let remembered = installed.iter().filter(|it| it.had_dependents);
    let mut former: BTreeMap<_, _> =
        remembered.map(|it| (it.name.to_string(), it.entry().former_dependents)).collect();
    for (release, dependencies) in unbound {
        for name in dependencies {
            former
                .entry((*name).to_owned())
                .or_default()
                .insert(release.name.to_string(), workload_object(release));
        }
    }
    for dependents in former.values_mut() {
        dependents.retain(|name, _| !taken.contains(&**name));
    }
    former
}

/// Returns whether the spec of the Release says `Keep`, even if no chart of this Target does.
pub(crate) fn says_keep(view: &View<'_>, release: &ObjectName) -> bool {
    view.cache.releases.get(release).is_some_and(|release| release.content.settings().keeps_workload())
}

fn workload_object(release: &InstalledRelease) -> String {
    Identity::parse(&release.identity).map(|identity| identity.workload_object()).unwrap_or_default()
}

/// A step that a bootstrap chart has begun.
struct Step<'a> {
    view: &'a View<'a>,
    release: &'a InstalledRelease,
    removal: Removal,
    dependents: &'a Dependents,
    /// The last report of the cluster, if one counts.
    report: Option<&'a Observation>,
}

impl Step<'_> {
    /// Returns whether the step is over. Otherwise notes in `removals` what it waits for. `is_needed`: a chart still contains
    /// a dependent.
    fn is_done(&self, is_needed: bool, removals: &mut Removals, timers: &mut Timers) -> bool {
        let Self { view, release, removal, dependents, report } = *self;
        let is_confirmed = view
            .target
            .confirmed_version
            .is_some_and(|it| removal.after_version < it && it <= removals.newest);
        let is_done = match removal.step {
            RemovalStep::Dependents if is_needed => false,
            _ if is_confirmed => true,
            RemovalStep::Dependents if !removals.has_report => {
                !timers.delays(view, Missing::Dependents(release.name.clone()))
            }
            _ => report.is_some_and(|report| is_reported(&release.name, &removal, dependents, report)),
        };
        match removal.step {
            _ if is_done => {}
            RemovalStep::Dependents => {
                let names = dependents.keys().cloned().collect::<Vec<_>>().join(", ");
                removals.dependencies.push((release.name.clone(), names));
            }
            _ => removals.handovers.push(workload_object(release)),
        }
        is_done
    }
}

impl Removals {
    /// Returns the unbound dependents of the release with this unique name.
    pub(crate) fn former_dependents(&self, name: &str) -> Dependents {
        self.former.get(name).cloned().unwrap_or_default()
    }

    /// Returns the reason and the message of `Removing`. A confirmation ends all waits, so the message names every
    /// handover: a workload is lost if one is confirmed in error.
    fn describe(&self, view: &View<'_>) -> Option<(&'static str, String)> {
        let target = view.name();
        let confirm = format!(
            "kubectl annotate target {} -n {} --overwrite {CONFIRM_REMOVAL_ANNOTATION}={}",
            target.name,
            target.namespace,
            confirmation(&view.target.meta.uid, self.newest)
        );
        let kept = format!(
            "Unbound releases have deletionPolicy Keep, so these HelmReleases must be suspended on the cluster first: {}",
            self.handovers.join(", ")
        );
        let waits = self
            .dependencies
            .iter()
            .map(|(name, dependents)| format!("{name} is removed after {dependents}"));
        let order = format!("The unbound release {}", waits.collect::<Vec<_>>().join("; "));
        let (reason, message) = match (self.handovers.is_empty(), self.has_report) {
            (true, _) if self.dependencies.is_empty() => return None,
            (true, false) => (AWAITING_DEPENDENTS, order),
            (true, true) => {
                (AWAITING_DEPENDENTS, format!("{order}. To go on without a report of that: {confirm}"))
            }
            (false, true) => (
                AWAITING_REPORT,
                format!("{kept}. No report shows that yet. If you see it there yourself: {confirm}"),
            ),
            (false, false) => (
                AWAITING_CONFIRMATION,
                format!("{kept}. The Target has no report, so check that, and run: {confirm}"),
            ),
        };
        if view.target.has_wrong_confirmation {
            let wrong = format!(
                "The annotation {CONFIRM_REMOVAL_ANNOTATION} has a wrong value, and confirms nothing"
            );
            return Some((reason, format!("{wrong}. {message}")));
        }
        Some((reason, message))
    }

    /// Sets the condition `Removing`, or removes it. A wait for `confirm-removal` comes before a wait for the cluster.
    pub(crate) fn set(&self, view: &View<'_>, holds: &[Held], status: &mut api::TargetStatus) {
        let unreadable = view.target.confirmations.iter().find(|(_, content)| content.is_none()).map(|(key, _)| {
            let message = format!(
                "The annotation {key} confirms nothing: remove it, and run `solar-controller confirm-removal` instead"
            );
            (INVALID_CONFIRMATION, message)
        });
        let mut unconfirmed: Vec<_> =
            holds.iter().filter(|it| it.cause.reason().awaits_confirmation()).collect();
        unconfirmed.sort_by_key(|held| (held.cause.reason(), &held.release));
        let unconfirmed = unconfirmed.first().map(|first| {
            let others = if unconfirmed.len() > 1 { ". status.held lists further workloads" } else { "" };
            (first.cause.reason().as_str(), format!("{}{others}", first.message))
        });
        let Some((reason, message)) = unreadable.or(unconfirmed).or_else(|| self.describe(view)) else {
            return status.conditions.retain(|condition| condition.type_ != TYPE);
        };
        let wanted = Wanted::yes(TYPE, reason, message);
        condition::set(&mut status.conditions, &wanted, view.target.meta.generation, view.now);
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
