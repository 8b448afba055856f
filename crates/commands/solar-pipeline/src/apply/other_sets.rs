//! Finds the commit's changes to the Releases of other sets. Their jobs may run after the job for the Targets.

use std::collections::BTreeMap;
use std::sync::Arc;

use kube::ResourceExt as _;
use serde_json::Value;
use solar_api::names::{SET_LABEL, SOURCE_COMMIT_ANNOTATION};
use solar_api::{GROUP, Release};
use solar_core::naming::object::ObjectName;

use super::Job;
use crate::git::Tree;

/// Returns `stored` with the fields of `manifest` that read Targets. The others may only be complete after a build.
fn with_rules(stored: &Release, manifest: &Value) -> Release {
    let (mut release, spec) = (stored.clone(), &manifest["spec"]);
    if let Ok(overrides) = serde_json::from_value(spec["overrides"].clone()) {
        release.spec.overrides = overrides;
    }
    if let Ok(rules) = serde_json::from_value(spec["valuesFromTarget"].clone()) {
        release.spec.values_from_target = rules;
    }
    release
}

/// Updates the `releases` that belong to another set, if their file has changed since their recorded commit.
pub(super) async fn anticipate(
    job: &Job<'_>,
    releases: &mut BTreeMap<ObjectName, Arc<Release>>,
) -> Result<(), String> {
    let is_of_other_set = |it: &Release| {
        it.spec.rollout.is_some() && it.labels().get(SET_LABEL).is_some_and(|set| **set != *job.set.name)
    };
    let checkout = job.origin.checkout.as_ref().filter(|_| releases.values().any(|it| is_of_other_set(it)));
    let Some(checkout) = checkout else { return Ok(()) };
    let files = checkout.files_with(&["overrides", "valuesFromTarget"], Tree::Commit).await?;
    for file in files.intersection(&checkout.files_with(&[GROUP], Tree::Commit).await?) {
        let text = checkout.text(file).await?.unwrap_or_default();
        for manifest in solar_input::objects(&text).iter().flatten().filter(|it| it["kind"] == "Release") {
            let metadata = &manifest["metadata"];
            let namespace = metadata["namespace"].as_str().unwrap_or(&job.set.namespace);
            let name = ObjectName::new(namespace, metadata["name"].as_str().unwrap_or_default());
            let Some(stored) = releases.get_mut(&name).filter(|it| is_of_other_set(it)) else { continue };
            let later = with_rules(stored, manifest);
            if later.spec != stored.spec
                && let Some(base) = stored.annotations().get(SOURCE_COMMIT_ANNOTATION)
                && checkout.has_touched(base, file).await?
            {
                *stored = Arc::new(later);
            }
        }
    }
    Ok(())
}
