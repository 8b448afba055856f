//! Refuses a prune that the commit has not meant.

use serde_json::Value;

use super::Job;
use super::manifest::Manifest;
use super::survey::{Leftover, Survey};
use crate::orders;

/// Returns an error for each member whose file was only overlooked, or whose new name would end a pause or a withdrawal.
pub(super) fn mistakes(job: &Job<'_>, manifests: &[Manifest], survey: &Survey) -> Vec<String> {
    let lacking = || survey.leftovers.iter().chain(&survey.spared);
    let folders = job.origin.files.iter().filter(|_| lacking().next().is_some());
    let overlooked: Vec<_> =
        folders.flat_map(|it| solar_build::overlooked(it, job.origin.is_recursive)).collect();
    let releases: Vec<_> = manifests
        .iter()
        .filter(|it| it.key.own_kind() == Some("Release") && !survey.stored.contains_key(&it.key))
        .collect();
    let mut errors = Vec::new();
    for Leftover { key, object, .. } in lacking() {
        let is_it = |it: &Value| {
            let namespace = it["metadata"]["namespace"].as_str().unwrap_or(&job.set.namespace);
            it["kind"] == *key.kind
                && it["metadata"]["name"] == *key.name
                && (key.namespace.is_empty() || key.namespace == namespace)
        };
        errors.extend(overlooked.iter().find(|it| is_it(&it.value)).map(|it| {
            format!(
                "{}: {key} would be pruned, because this file is not read: a subfolder needs -R, and the name must end in .yaml, \
                 .yml or .json. To prune it, delete the file. If it has moved to another set, apply that set with --take-over",
                it.file
            )
        }));
        for heir in releases.iter().filter(|_| key.own_kind() == Some("Release")) {
            errors.extend(lost_stop(object, &heir.object.value).map(|state| {
                heir.error(format!(
                    "it replaces {key}, whose rollout is {state}, and would deliver that change. Keep the old name until that is \
                     corrected, or first run `solar-controller rollout resume {}`",
                    key.object_name()
                ))
            }));
        }
    }
    errors
}

/// Returns what stops the Release `old`, if `new` takes over its workload without that.
fn lost_stop(old: &Value, new: &Value) -> Option<&'static str> {
    let chart = |it: &Value| {
        ["/chart/url", "/chart/name", "/componentVersionRef"].map(|path| it["spec"].pointer(path).cloned())
    };
    let is_heir = match new["spec"].get("uniqueName") {
        Some(name) => [&old["spec"]["uniqueName"], &old["status"]["effectiveUniqueName"]].contains(&name),
        None => chart(old) == chart(new),
    };
    let state = &old["status"]["rollout"];
    if !is_heir {
        None
    } else if state["withdrawn"]
        .as_array()
        .into_iter()
        .flatten()
        .any(|it| it["revision"] == state["revision"])
    {
        Some("withdrawn")
    } else {
        (orders::is_paused(&orders::of(old)) && !orders::is_paused(&orders::of(new))).then_some("paused")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_new_name_must_not_end_a_pause_or_a_withdrawal() {
        for (paused, withdrawn, new, expected) in [
            (false, "r1", json!({ "uniqueName": "web" }), None),
            (false, "r2", json!({ "uniqueName": "web" }), Some("withdrawn")),
            (true, "r1", json!({ "chart": { "url": "a" } }), Some("paused")),
            (true, "r1", json!({ "uniqueName": "web", "rollout": { "paused": true } }), None),
            (true, "r2", json!({ "uniqueName": "api", "chart": { "url": "a" } }), None),
            (true, "r2", json!({ "chart": { "url": "b" } }), None),
        ] {
            let old = json!({
                "spec": { "chart": { "url": "a" }, "rollout": { "paused": paused } },
                "status": { "effectiveUniqueName": "web", "rollout": { "revision": "r2", "withdrawn": [{ "revision": withdrawn }] } },
            });
            assert_eq!(super::lost_stop(&old, &json!({ "spec": new })), expected, "{old} {new}");
        }
    }
}
