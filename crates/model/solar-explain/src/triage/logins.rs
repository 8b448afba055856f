//! Finds the agents that ignore a login, and the accounts and reports that a deleted Target has left.

use solar_core::target_report::{CachedReport, Observation, agent_account};

use super::{FleetFinding, Severity};
use crate::{Object, Snapshot, advice};

pub(super) fn of(snapshot: &Snapshot) -> Vec<FleetFinding> {
    let cache = &snapshot.cache;
    let sees_targets = snapshot.listing("Target") == Some(&Ok(()));
    let left = cache.reports.iter().filter(|report| {
        let name = &report.meta.name;
        sees_targets
            && snapshot.shows("Target", Some(&name.namespace))
            && cache.targets.get(name).is_none()
            && cache.unreadable.get("Target", name).is_none()
    });
    left.map(|it| left_behind(it)).chain(ignored(snapshot)).collect()
}

fn left_behind(report: &CachedReport) -> FleetFinding {
    let name = &report.meta.name;
    // A carried report needs no account.
    let has_account =
        report.token.is_some() || report.observation.as_ref().is_none_or(Observation::is_from_agent);
    let account =
        has_account.then(|| format!(", and so may the account {} with its tokens", agent_account(name)));
    let message = format!("Target {name} is gone, but its report remains{}", account.unwrap_or_default());
    let advice = advice::left_behind(name);
    let object = Object::new("TargetReport", name);
    let finding = FleetFinding::new(Severity::Warning, object.to_string(), message);
    FleetFinding { object: Some(object), advice: Some(advice), needs_attention: false, ..finding }
}

/// Returns one finding for all agents that ignore a login, with the cause of the first.
fn ignored(snapshot: &Snapshot) -> Option<FleetFinding> {
    let cache = &snapshot.cache;
    let mut all = snapshot.targets().filter_map(|(name, _)| {
        let report = snapshot.report(cache.targets.get(name)?)?;
        Some((name, report.ignored_login.as_deref()?))
    });
    let (first, why) = all.next()?;
    let message = format!("The agent ignores it, and keeps its present login: {why}");
    Some(FleetFinding {
        targets: [first].into_iter().chain(all.map(|(name, _)| name)).cloned().collect(),
        advice: Some(advice::ignored_login()),
        ..FleetFinding::new(Severity::Warning, "The login in the bootstrap chart".to_owned(), message)
    })
}
