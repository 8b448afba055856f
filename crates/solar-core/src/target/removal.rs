//! Unbound releases that the next bootstrap chart cannot simply drop.
//!
//! A dependency stays until its dependents are gone. A workload with `deletionPolicy: Keep` is handed over first: Flux
//! deletes a suspended HelmRelease without uninstalling it. Each step is recorded in the release's entry, so it
//! survives restarts, restores and the deletion of the Release.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use solar_api::conditions::removing::{AWAITING_CONFIRMATION, AWAITING_DEPENDENTS, AWAITING_REPORT, TYPE};
use solar_api::names::CONFIRM_REMOVAL_ANNOTATION;
use solar_api::{self as api, BootstrapRelease, Removal, RemovalStep};

use super::installation::Record;
use super::installed::has_hidden_report;
use super::owned::Owned;
use super::plan::Missing;
use super::releases::{BoundRelease, Releases};
use super::view::View;
use super::workloads::Workloads;
use crate::condition::{self, Wanted};
use crate::fit::fit;
use crate::identity::Identity;
use crate::layout;
use crate::render_task::InstalledRelease;
use crate::target_report::{Observation, last_observation};

/// The unbound releases of a Target.
#[derive(Default)]
pub(super) struct Removals {
    /// The entries that the next chart keeps, by unique name.
    pub(super) staying: BTreeMap<String, BootstrapRelease>,
    /// Whether the next chart drops a release after its last step.
    pub(super) drops: bool,
    /// The dependents whose absence is timed, because no report can show it.
    pub(super) missing: Vec<Missing>,
    /// When the first of these times is over.
    pub(super) due_in: Option<Duration>,
    /// The reason and a sentence for each step that a chart has begun.
    waits: Vec<(&'static str, String)>,
}

/// What is known about the cluster.
#[derive(Clone, Copy, Debug)]
enum Evidence<'a> {
    /// The Target has a report; `None` if it is empty or cannot be read.
    Report(Option<&'a Observation>),
    /// The cluster sends no reports.
    NoReports,
}

/// Returns whether a report shows that the cluster has finished the step of the release `name`.
fn is_reported(name: &str, removal: &Removal, report: &Observation) -> bool {
    let mut charts = report.releases.iter();
    let is_dependent =
        |name: &str| removal.dependents.iter().any(|(unique, object)| name == unique || name == object);
    report.version > removal.after_version
        && match removal.step {
            RemovalStep::Dependents => !charts.any(|chart| is_dependent(&chart.name)),
            _ => charts.any(|chart| *chart.name == *name && chart.is_handed_over),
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

pub(super) fn plan(
    view: &View<'_>,
    owned: &Owned,
    record: &Record,
    releases: &Releases,
    workloads: &Workloads,
) -> Removals {
    let mut removals = Removals::default();
    let Some(installation) = record.installation.as_ref().filter(|_| !workloads.abandoned.is_empty()) else {
        return removals;
    };
    let evidence = match view.cache.reports.get(view.name()) {
        Some(report) => Evidence::Report(last_observation(report, view.target).ok()),
        None if has_hidden_report(view) => Evidence::Report(None),
        None => Evidence::NoReports,
    };
    // These include the last pushed chart, so a dependent counts until a chart without it can be pulled.
    let unbound: Vec<_> = workloads.abandoned.iter().map(|release| (release, release.entry())).collect();
    let mut dependents = BTreeMap::<&str, BTreeMap<String, String>>::new();
    for (release, entry) in &unbound {
        for name in &entry.depends_on {
            dependents.entry(name).or_default().insert(release.name.to_string(), workload_object(release));
        }
    }
    let newest: BTreeSet<_> =
        record.or(owned.planned()).unwrap_or_default().iter().map(|it| &it.repository).collect();
    let taken: BTreeSet<&str> = releases.accepted.iter().map(BoundRelease::unique_name).collect();
    for (release, entry) in unbound.iter().filter(|(release, _)| newest.contains(&release.repository)) {
        // A bound Release with this unique name serves the dependents.
        let is_taken = taken.contains(&*release.name);
        let dependents = dependents.remove(&*release.name).filter(|_| !is_taken).unwrap_or_default();
        let keep = entry.keep || says_keep(view, release);
        let open = entry.removal.as_ref().filter(|removal| {
            let step = Step { view, release, removal, evidence, newest: installation.version };
            step.is_open(!dependents.is_empty(), &mut removals)
        });
        let removal = open.cloned().or_else(|| {
            let step = step_after(entry.removal.as_ref().map(|it| it.step), !dependents.is_empty(), keep)?;
            Some(Removal { step, after_version: installation.version, dependents })
        });
        let Some(step) = removal.as_ref().map(|it| it.step) else {
            removals.drops |= release.is_unbound;
            continue;
        };
        // A suspended workload needs no values, and the Target may no longer have them.
        let target_values = entry.target_values.clone().filter(|_| step == RemovalStep::Dependents);
        let name =
            if is_taken { fit(&format!("{}-unbound", release.name), 63) } else { release.name.to_string() };
        removals.staying.insert(name, BootstrapRelease { keep, removal, target_values, ..entry.clone() });
    }
    removals
}

/// Returns whether the spec of the Release says `Keep`, even if no chart of this Target does.
fn says_keep(view: &View<'_>, installed: &InstalledRelease) -> bool {
    let release = layout::parse_release_repository(&installed.repository);
    let release = release.and_then(|name| view.cache.releases.get(&name));
    release.is_some_and(|release| release.content.settings().keeps_workload())
}

fn workload_object(release: &InstalledRelease) -> String {
    Identity::parse(&release.identity).map(|identity| identity.workload_object()).unwrap_or_default()
}

/// A step that a bootstrap chart has begun.
struct Step<'a> {
    view: &'a View<'a>,
    release: &'a InstalledRelease,
    removal: &'a Removal,
    evidence: Evidence<'a>,
    /// The newest bootstrap version.
    newest: i64,
}

impl Step<'_> {
    /// Returns whether the step goes on, and notes in `removals` what it waits for. `has_dependents`: a chart still
    /// contains one.
    fn is_open(&self, has_dependents: bool, removals: &mut Removals) -> bool {
        let Self { view, release, removal, evidence, newest } = *self;
        let is_confirmed =
            view.target.confirmed_version.is_some_and(|it| removal.after_version < it && it <= newest);
        let is_done = match (evidence, removal.step) {
            (_, RemovalStep::Dependents) if has_dependents => false,
            _ if is_confirmed => true,
            (Evidence::Report(report), _) => report.is_some_and(|it| is_reported(&release.name, removal, it)),
            (Evidence::NoReports, RemovalStep::Dependents) => {
                let missing = Missing::Dependents(release.name.clone());
                let left = view.options.removal_delay.saturating_sub(view.missing_for(&missing));
                removals.missing.push(missing);
                removals.due_in = removals.due_in.into_iter().chain((!left.is_zero()).then_some(left)).min();
                left.is_zero()
            }
            (Evidence::NoReports, _) => false,
        };
        removals.waits.extend((!is_done).then(|| self.describe()));
        !is_done
    }

    fn describe(&self) -> (&'static str, String) {
        let (name, target) = (&self.release.name, self.view.name());
        let confirm = format!(
            "kubectl annotate target {} -n {} --overwrite {CONFIRM_REMOVAL_ANNOTATION}={}",
            target.name, target.namespace, self.newest
        );
        let suspended =
            format!("the HelmRelease {} is suspended on the cluster", workload_object(self.release));
        let dependents = self.removal.dependents.keys().cloned().collect::<Vec<_>>().join(", ");
        match (self.removal.step, self.evidence) {
            (RemovalStep::Dependents, Evidence::NoReports) => {
                (AWAITING_DEPENDENTS, format!("The unbound release {name} is removed after {dependents}"))
            }
            (RemovalStep::Dependents, Evidence::Report(_)) => (
                AWAITING_DEPENDENTS,
                format!(
                    "The unbound release {name} stays until a report shows the removal of {dependents}. To go on \
                     without that report: {confirm}"
                ),
            ),
            (_, Evidence::Report(_)) => (
                AWAITING_REPORT,
                format!(
                    "The unbound release {name} has deletionPolicy Keep, and stays until a report shows that \
                     {suspended}. If you see that there yourself: {confirm}"
                ),
            ),
            (_, Evidence::NoReports) => (
                AWAITING_CONFIRMATION,
                format!(
                    "The unbound release {name} has deletionPolicy Keep, and the Target has no report. Confirm that \
                     {suspended}: {confirm}"
                ),
            ),
        }
    }
}

impl Removals {
    /// Sets the condition `Removing`, or removes it. A wait for a person comes first.
    pub(super) fn set(&self, view: &View<'_>, status: &mut api::TargetStatus) {
        let Some((reason, sentence)) = self.waits.iter().min_by_key(|it| it.0 != AWAITING_CONFIRMATION)
        else {
            return status.conditions.retain(|condition| condition.type_ != TYPE);
        };
        let message = match self.waits.len() {
            1 => sentence.clone(),
            count => format!("{count} unbound releases wait. {sentence}"),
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
            let found = is_reported("db", &Removal { step, after_version: 3, dependents }, &report);
            assert_eq!(found, expected, "{step:?} {version} {name}");
        }
    }
}
