//! What the rollouts of the edited Releases would do, beyond the changes of their workloads.

use std::collections::{BTreeMap, BTreeSet};

use solar_core::naming::object::ObjectName;
use solar_core::rollout::{self, CachedRevision, Stages};
use solar_core::store::cache::Cache;
use solar_core::targets::CachedTarget;
use solar_explain::escape;
use solar_review::text::named;

use super::FailOn;
use super::changes::Action;
use super::report::Report;
use super::world::Installations;

/// Adds its notes and warnings to a `report` that has its groups.
pub(super) fn describe(cache: &Cache, before: &Installations, after: &Installations, report: &mut Report) {
    let mut environments = BTreeMap::<_, Vec<String>>::new();
    for (name, open) in &after.revisions {
        let Some(earlier) = before.revisions.get(name).filter(|it| it.id() != open.id()) else { continue };
        let text = name.to_string();
        if let Some(upgrade) =
            report.groups.keys().find(|it| it.action == Action::Upgrade && it.release == text)
        {
            environments.entry(&upgrade.workload).or_default().push(text);
        }
        let state = before.releases.get(name).and_then(|it| it.status.as_ref()?.rollout.as_ref());
        let remnant = state.and_then(|state| rollout::remnant(cache, state, open));
        report.warnings.extend(remnant.map(|it| format!("Release {name} {it}")));
        if state.is_some_and(|state| rollout::has_withdrawn_chart(cache, state, open)) {
            report.likely.push(FailOn::Hold);
            continue;
        }

        let Some(stages) = stages(after, name) else { continue };
        let stable =
            state.and_then(|it| rollout::find(cache, &rollout::name(name, &it.stable))).unwrap_or(earlier);
        let targets = after.targets.values().filter(|it| it.wanted.iter().any(|it| it.release == *name));
        let targets: Vec<_> = targets.map(|it| &*it.target).collect();
        let joining =
            targets.iter().filter(|it| before.earlier(it).is_none_or(|old| !old.bound.contains(name)));
        let early = joining.filter(|it| is_unprepared(stable, open, it)).map(|it| it.meta.name.to_string());
        let early: Vec<_> = early.collect();
        if !early.is_empty() && state.is_none_or(|it| !it.stable.is_empty()) {
            report.warnings.push(format!(
                "a new Target gets the stable revision first, so Release {name} starts on {} without its new overrides or \
                 variants. To avoid that, roll them out in an earlier commit",
                named(&early)
            ));
        }
        // A label that is renamed on the Targets and in an override changes the content, but no workload.
        if report.groups.keys().all(|it| it.release != name.to_string()) {
            continue;
        }
        for (stage, first) in rollout::forecast(&stages, Some(stable.clone()), open.clone(), &targets) {
            let first = named(&first.iter().map(ToString::to_string).collect::<Vec<_>>());
            report.notes.push(format!(
                "Release {name} has a change for stage {stage} that no earlier stage tries, so it goes to {first} first"
            ));
        }
    }
    for (workload, releases) in environments.into_iter().filter(|(_, it)| it.len() > 1) {
        report.likely.push(FailOn::Bypass);
        report.warnings.push(format!(
            "the Releases {} all upgrade {workload} at once, so none tries the change for the others: change one in each commit",
            named(&releases)
        ));
    }
    describe_lost_canaries(before, after, report);
}

/// Returns whether an override or a variant may give `target` something in `open` that `stable` lacks.
fn is_unprepared(stable: &CachedRevision, open: &CachedRevision, target: &CachedTarget) -> bool {
    let [old, new] = [stable, open].map(|it| it.content.values_for(&target.labels).0);
    new != old && new != open.content.values || stable.variants != open.variants
}

/// Adds a bypass for each first stage that selects a Target of the fleet `before`, and none `after`.
fn describe_lost_canaries(before: &Installations, after: &Installations, report: &mut Report) {
    let mut lost = BTreeMap::<_, Vec<_>>::new();
    for name in after.releases.keys() {
        let Some((old, new)) = stages(before, name).zip(stages(after, name)) else { continue };
        let bound = after.targets.values().filter(|it| it.bound.contains(name));
        let namespaces: BTreeSet<_> = bound.map(|it| &it.target.meta.name.namespace).collect();
        let has_canary = |stages: &Stages, outcome: &Installations| {
            let fleet = outcome.targets.values().filter(|it| !it.is_replaced).map(|it| &*it.target);
            stages.has_canary(
                fleet.filter(|it| namespaces.contains(&it.meta.name.namespace)).map(|it| &it.labels),
            )
        };
        if has_canary(&new, after) == Some(false) && has_canary(&old, before) == Some(true) {
            lost.entry(new.name(0).to_owned()).or_default().push(name.to_string());
        }
    }
    for (stage, releases) in lost {
        report.likely.push(FailOn::Bypass);
        report.warnings.push(escape::line(&format!(
            "stage {stage} no longer selects any Target of the fleet, so no canary tries the changes of {}: correct the \
             labels of the Targets, or the selector of the stage",
            named(&releases)
        )));
    }
}

fn stages(outcome: &Installations, release: &ObjectName) -> Option<Stages> {
    Stages::parse(outcome.releases.get(release)?.spec.rollout.as_ref()?).ok()
}
