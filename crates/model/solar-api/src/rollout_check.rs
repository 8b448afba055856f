//! [`RolloutCheck`].

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;
use crate::shared::ObjectReference;

/// The result of a test or a review of one revision, for one stage.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "solar.opendefense.cloud",
    version = "v1alpha1",
    kind = "RolloutCheck",
    namespaced,
    derive = "PartialEq",
    shortname = "rchk",
    category = "solar",
    doc = "The result of a test or a review of one revision, for one stage. `rollout check` creates it.",
    selectable = ".spec.releaseRef.name",
    printcolumn(name = "Release", type_ = "string", json_path = ".spec.releaseRef.name"),
    printcolumn(name = "Revision", type_ = "string", json_path = ".spec.revision"),
    printcolumn(name = "Stage", type_ = "string", json_path = ".spec.stage"),
    printcolumn(name = "Check", type_ = "string", json_path = ".spec.name"),
    printcolumn(name = "Result", type_ = "string", json_path = ".spec.result"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[kube(
    validation = Rule::new("self.spec == oldSelf.spec")
        .field_path(".spec")
        .message("spec is immutable: record another result instead")
)]
#[serde(rename_all = "camelCase")]
pub struct RolloutCheckSpec {
    /// The Release. It may be in another namespace if a ReferenceGrant in this one requires the check.
    pub release_ref: ObjectReference,
    /// The revision.
    #[schemars(length(max = 10), regex(pattern = crate::forms::REVISION))]
    pub revision: String,
    /// The stage that needs the check; `all` for a Release without stages.
    #[schemars(length(min = 1, max = 63))]
    pub stage: String,
    /// Name of the check.
    #[schemars(length(min = 1, max = 63), regex(pattern = crate::forms::LABEL))]
    pub name: String,
    /// For a check of a ReferenceGrant: its `scope` in `status.openChecks` of the Release. `Passed` only counts with it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 64))]
    pub scope: String,
    /// The attempt that was tested, as in `status.rollout.attempts` of the Release. By default the one in which it was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub attempt: Option<i32>,
    /// `Passed` or `Failed`. The latest result counts.
    pub result: CheckResult,
    /// What was found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub message: Option<String>,
    /// The address of a page with details.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512), regex(pattern = crate::forms::LINK))]
    pub link: Option<String>,
    /// The user who has created it. Only the admission policy makes that more than a claim.
    #[schemars(length(min = 1, max = 512))]
    pub author: String,
}

impl RolloutCheckSpec {
    /// The stage of a Release without stages.
    pub const ALL: &str = "all";
    /// The name of the admission policy that verifies authors, and of its binding.
    pub const POLICY: &str = "solar-rollout-checks";
    /// The verb that the policy requires for the name of a check.
    pub const VERB: &str = "pass";
}

/// The result of a check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CheckResult {
    #[allow(missing_docs, reason = "a description would change the form of the schema")]
    Passed,
    #[default]
    #[allow(missing_docs, reason = "a description would change the form of the schema")]
    Failed,
}

/// A check of one revision, for one stage.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, KubeSchema)]
pub struct CheckReference {
    /// The revision.
    pub revision: String,
    /// The stage.
    pub stage: String,
    /// The namespace whose RolloutChecks count: that of the Release, or that of a ReferenceGrant.
    pub namespace: String,
    /// Name of the check.
    pub name: String,
    /// For a check of a ReferenceGrant: a hash of the revision's whole content, and of the selectors that decide which Targets
    /// the stage has.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub scope: String,
}

impl CheckReference {
    /// Returns whether both are the same check, perhaps with different scopes.
    pub fn is_like(&self, other: &Self) -> bool {
        let Self { revision, stage, namespace, name, scope: _ } = self;
        [revision, stage, namespace, name] == [&other.revision, &other.stage, &other.namespace, &other.name]
    }
}

/// A RolloutCheck, as the status of its Release repeats it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
pub struct CheckRecord {
    /// What it is about.
    pub check: CheckReference,
    /// The attempt that it names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempt: Option<i32>,
    /// `Passed` or `Failed`.
    pub result: CheckResult,
    /// Who has created it.
    pub author: String,
    /// When it was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub time: Option<Time>,
    /// The start of its message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The address of a page with details.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
}
