//! The status of a Release counts and names all its Targets. A reader who may not see some of them gets it without these.

use solar_api::ReleaseStatus;
use solar_api::conditions::{component_version_resolved, settings_valid, values_valid};
use solar_core::cache::Cache;
use solar_core::object::ObjectName;
use solar_core::packed::Packed;
use solar_core::release::CachedRelease;
use solar_core::rollout::target_name;
use solar_core::table::IndexKey;
use solar_explain::Snapshot;

/// The conditions that say nothing about Targets.
const OWN: [&str; 3] = [component_version_resolved::TYPE, values_valid::TYPE, settings_valid::TYPE];
const LEFT_OUT: &str = "The details are left out, because the Release has Targets that you may not see";

/// Returns whether the Release `name` in `all` has, or remembers, a Target that `view` does not show.
pub(crate) fn has_hidden_targets(all: &Cache, view: &Snapshot, name: &ObjectName) -> bool {
    let state = all.releases.get(name).and_then(|it| it.rollout.as_ref()?.state.as_ref());
    let records = state.into_iter().flat_map(|it| &it.records);
    let remembered = records.flat_map(|it| it.failed.iter().chain(&it.targets)).map(|it| target_name(it, ""));
    let bound = all.release_bindings.by(&IndexKey::Release(name.clone())).map(|it| it.target.clone());
    remembered.chain(bound).any(|target| !view.shows("Target", Some(&target.namespace)))
}

/// Removes the counts and names of Targets from the status of the Release `name`.
pub(crate) fn hide_targets(cache: &mut Cache, name: &ObjectName) {
    let Some(release) = cache.releases.get(name) else { return };
    let status = Packed::of(&without_targets(release.status.get()));
    cache.insert(CachedRelease { status, ..CachedRelease::clone(release) });
}

/// The reasons stay, so a failure still shows as one.
fn without_targets(status: ReleaseStatus) -> ReleaseStatus {
    let mut conditions = status.conditions;
    // `Ready` repeats the message of another condition.
    let own = conditions.iter().filter(|it| OWN.contains(&&*it.type_));
    let own: Vec<_> = own.map(|it| it.message.clone()).collect();
    for condition in conditions.iter_mut().filter(|it| !own.contains(&it.message)) {
        LEFT_OUT.clone_into(&mut condition.message);
    }
    ReleaseStatus { conditions, targets: None, rollout: None, ..status }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_messages_about_the_release_itself_stay() {
        let cases = [
            ("ValuesValid", "spec.values is no object", "spec.values is no object"),
            ("Ready", "spec.values is no object", "spec.values is no object"),
            ("RolledOut", "It fails on garage/a", LEFT_OUT),
            ("Stalled", "It fails on garage/a", LEFT_OUT),
            ("Installed", "It runs on 3 of 7 Targets", LEFT_OUT),
        ];
        let conditions = cases.map(|(type_, message, _)| {
            let time = "2026-01-01T00:00:00Z";
            json!({ "type": type_, "status": "False", "reason": type_, "message": message, "lastTransitionTime": time })
        });
        let rollout = json!({ "phase": "Staged", "revision": "new", "stable": "old", "progress": "3/7" });
        let status = serde_json::from_value(json!({ "conditions": conditions, "rollout": rollout })).unwrap();
        let status = without_targets(status);
        let found: Vec<_> = status.conditions.iter().map(|it| (&*it.reason, &*it.message)).collect();
        assert_eq!(found, cases.map(|(reason, _, message)| (reason, message)));
        assert_eq!(status.rollout, None);
    }
}
