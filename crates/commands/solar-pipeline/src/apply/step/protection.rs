//! Refuses a Release that would lose the protection of its stages.

use serde_json::Value;
use solar_api::ReleaseSpec;
use solar_build::defaults;
use solar_core::rollout::source;

use crate::orders;
use crate::record::Key;

fn specs(releases: [&Value; 2]) -> Option<(ReleaseSpec, ReleaseSpec)> {
    let [old, new] = releases.map(|it| serde_json::from_value(it["spec"].clone()).ok());
    old.zip(new)
}

/// Fails if the stored Release `object` would lose its stages or `Safe`, because fewer files of defaults reach its manifest `git`.
/// An emptied, deleted or moved file, or `-f -`, would otherwise remove that protection unnoticed.
pub(super) fn check_defaults(object: &Value, git: &Value) -> Result<(), String> {
    let [before, now] = [object, git].map(|it| {
        let files = it["metadata"]["annotations"][defaults::ANNOTATION].as_str();
        files.into_iter().flat_map(|it| it.split(defaults::SEPARATOR)).collect::<Vec<_>>()
    });
    let Some(file) = before.iter().find(|it| !now.contains(it)).filter(|_| now.len() < before.len()) else {
        return Ok(());
    };
    let Some(what) = specs([object, git]).and_then(|(old, new)| defaults::lost(&old, &new)) else {
        return Ok(());
    };
    Err(format!(
        "it would lose {what}, because {file} no longer applies to it: restore that file, and apply the Release from a file below \
         it. To opt out on purpose, first apply it there with `rollout: null` and `defaults: null`"
    ))
}

/// Fails if a change that the stored Release `object` holds back would reach all Targets, because `applied` lacks its stages.
pub(super) fn check_waiting(key: &Key, object: &Value, applied: &Value) -> Result<(), String> {
    let Some((old, new)) = specs([object, applied]) else { return Ok(()) };
    let [was_paused, is_paused] = [object, applied].map(|it| orders::is_paused(&orders::of(it)));
    let lost = if new.rollout.is_none() { Some("spec.rollout") } else { defaults::lost_stages(&old, &new) };
    // The status may not show a waiting change yet, so any pause counts.
    if let Some(what) = lost.filter(|_| was_paused && !is_paused) {
        return Err(format!(
            "its rollout is paused, and without {what} a waiting change would reach all Targets: keep {what} until the pause \
             has ended. To end it, set `rollout.paused: false`, or run `solar-controller rollout resume {}`",
            key.object_name()
        ));
    }
    let state = &object["status"]["rollout"];
    // A withdrawal outlasts `spec.rollout`.
    let is_withdrawn =
        state["withdrawn"].as_array().into_iter().flatten().any(|it| it["revision"] == state["revision"]);
    let is_open = state["phase"] == "Staged" && !is_withdrawn;
    if !is_open || new.rollout.is_some() || source::proof("", &old) != source::proof("", &new) {
        return Ok(());
    }
    Err(if state["stallTime"].is_null() {
        "its rollout is not complete, and without spec.rollout the waiting change would reach all Targets: keep spec.rollout until \
         it is complete, or revert that change"
    } else {
        "its rollout has stalled, and without spec.rollout the failing change would reach all Targets: revert or correct that change"
    }
    .to_owned())
}
