//! `spec.defaults` of a Release.

use std::borrow::Cow;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::release::{Release, ReleaseSpec};
use crate::rollout::{FirstInstall, Gate, Rollout};

/// The soak of a first stage.
const SOAK: &str = "5m";
/// The kinds whose deletion also deletes the objects of others.
const KEPT: [&str; 2] = ["CustomResourceDefinition", "Namespace"];

/// With `Safe`, fields that are not set get careful values, and `targetNamespace` is required. Off by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Defaults {
    /// Each removal needs a confirmation, stages cover the first installation and need a Target, the first stage soaks, and
    /// CRDs and Namespaces outlive the workload.
    Safe,
}

impl ReleaseSpec {
    /// Returns the spec with the fields that `defaults` fills. Decide by the result, but never store it.
    pub fn with_defaults(&self) -> Cow<'_, Self> {
        let Some(Defaults::Safe) = self.defaults else { return Cow::Borrowed(self) };
        let mut spec = self.clone();
        spec.max_uninstalls.get_or_insert(IntOrString::Int(0));
        spec.helm.keep.get_or_insert_with(|| KEPT.map(str::to_owned).into());
        if let Some(rollout) = &mut spec.rollout {
            fill_stages(rollout);
        }
        Cow::Owned(spec)
    }
}

impl Release {
    /// Returns the Release with the fields that `spec.defaults` fills.
    pub fn with_defaults(&self) -> Cow<'_, Self> {
        match self.spec.with_defaults() {
            Cow::Borrowed(_) => Cow::Borrowed(self),
            Cow::Owned(spec) => {
                Cow::Owned(Self { metadata: self.metadata.clone(), spec, status: self.status.clone() })
            }
        }
    }
}

fn fill_stages(rollout: &mut Rollout) {
    let count = rollout.stages.len();
    let Some(first) = rollout.stages.first_mut() else { return };
    // The stage `(others)` follows a last stage with a selector.
    let is_only_one = count == 1 && first.target_selector.is_none();
    if !is_only_one && first.gate.unwrap_or(rollout.gate) == Gate::Installed {
        first.soak.get_or_insert_with(|| SOAK.to_owned());
    }
    for stage in rollout.stages.iter_mut().filter(|stage| stage.target_selector.is_some()) {
        stage.min_targets.get_or_insert(1);
    }
    rollout.first_install.get_or_insert(FirstInstall::Staged);
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn spec(mut fields: Value, more: &Value) -> ReleaseSpec {
        fields.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        serde_json::from_value(fields).unwrap()
    }

    #[test]
    fn safe_only_fills_what_is_not_set() {
        let ring = json!({ "matchLabels": { "ring": "a" } });
        let stages = |stages: Value| json!({ "rollout": { "stages": stages } });
        let staged = |stages: Value| json!({ "rollout": { "firstInstall": "Staged", "stages": stages } });
        let explicit = json!({
            "maxUninstalls": "10%", "helm": { "keep": [] },
            "rollout": { "firstInstall": "AtOnce", "stages": [{ "name": "a", "targetSelector": ring, "minTargets": 0, "soak": "1s" }] },
        });
        for (given, expected) in [
            (json!({}), json!({})),
            (stages(json!([])), stages(json!([]))),
            (stages(json!([{ "name": "a" }])), staged(json!([{ "name": "a" }]))),
            (
                stages(json!([{ "name": "a", "targetSelector": ring }])),
                staged(json!([{ "name": "a", "targetSelector": ring, "minTargets": 1, "soak": "5m" }])),
            ),
            (
                stages(
                    json!([{ "name": "a", "targetSelector": ring, "gate": "Rendered" }, { "name": "b", "targetSelector": ring }, { "name": "c" }]),
                ),
                staged(json!([
                    { "name": "a", "targetSelector": ring, "gate": "Rendered", "minTargets": 1 },
                    { "name": "b", "targetSelector": ring, "minTargets": 1 },
                    { "name": "c" },
                ])),
            ),
            (explicit.clone(), explicit),
        ] {
            let filled = json!({ "defaults": "Safe", "maxUninstalls": 0, "helm": { "keep": KEPT } });
            assert_eq!(
                *spec(json!({ "defaults": "Safe" }), &given).with_defaults(),
                spec(filled, &expected),
                "{given}"
            );
            let plain = spec(json!({}), &given);
            assert_eq!(*plain.with_defaults(), plain);
        }
    }
}
