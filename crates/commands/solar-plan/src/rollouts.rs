//! What the rollouts of the edited Releases would do, beyond the changes of their workloads.

use std::collections::BTreeMap;

use solar_core::naming::object::ObjectName;
use solar_core::rollout::{self, Stages};
use solar_core::store::cache::Cache;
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
}

fn stages(outcome: &Installations, release: &ObjectName) -> Option<Stages> {
    Stages::parse(outcome.releases.get(release)?.spec.rollout.as_ref()?).ok()
}
