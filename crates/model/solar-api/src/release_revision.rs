//! [`ReleaseRevision`].

use std::collections::BTreeMap;

use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::chart::ChartSource;
use crate::component_version::{ComponentVersionSpec, Entrypoint, ResourceAccess};
use crate::defaults::Defaults;
use crate::release::ReleaseSpec;
use crate::schema;
use crate::shared::{JsonObject, LocalReference, ObjectReference};
use crate::values::{Override, ValueFromTarget};
use crate::workload::WorkloadSettings;

/// Everything that determines the charts of a Release at one time.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "solar.opendefense.cloud",
    version = "v1alpha1",
    kind = "ReleaseRevision",
    namespaced,
    derive = "PartialEq",
    shortname = "rrev",
    category = "solar",
    doc = "Everything that determines the charts of a Release at one time. The controller creates it.",
    selectable = ".spec.releaseRef.name",
    printcolumn(name = "Release", type_ = "string", json_path = ".spec.releaseRef.name"),
    printcolumn(name = "ComponentVersion", type_ = "string", json_path = ".spec.componentVersionRef.name"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[kube(
    validation = Rule::new("self.spec == oldSelf.spec")
        .field_path(".spec")
        .message("spec is immutable: edit the Release instead")
)]
#[serde(rename_all = "camelCase")]
pub struct ReleaseRevisionSpec {
    /// The Release, in this namespace.
    pub release_ref: LocalReference,
    /// As in the Release. Another namespace needs the same ReferenceGrant.
    pub component_version_ref: ObjectReference,
    /// As in the Release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub defaults: Option<Defaults>,
    /// As in the Release, with the exact version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chart: Option<ChartSource>,
    /// As in the Release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_namespace: Option<String>,
    /// As in the Release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::any_object")]
    pub values: Option<JsonObject>,
    /// As in the Release.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overrides: Vec<Override>,
    /// As in the Release.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values_from_target: Vec<ValueFromTarget>,
    /// As in the Release.
    #[serde(flatten)]
    pub settings: WorkloadSettings,
    /// The Component of the ComponentVersion.
    pub component_ref: LocalReference,
    /// As in the ComponentVersion.
    #[schemars(schema_with = "schema::bounded_map::<ResourceAccess>")]
    pub resources: BTreeMap<String, ResourceAccess>,
    /// As in the ComponentVersion.
    pub entrypoint: Entrypoint,
    /// A hash of the edits of Targets that it rolls out. The other fields are then those of the revision that was stable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_edits: Option<String>,
}

impl ReleaseRevisionSpec {
    /// Returns the revision of the Release `name` with these specs.
    pub fn of(name: &str, release: &ReleaseSpec, version: &ComponentVersionSpec) -> Self {
        Self {
            release_ref: LocalReference { name: name.to_owned() },
            component_version_ref: release.component_version_ref.clone(),
            defaults: release.defaults,
            chart: release.chart.clone().map(|chart| ChartSource { version: version.tag.clone(), ..chart }),
            target_namespace: release.target_namespace.clone(),
            values: release.values.clone(),
            overrides: release.overrides.clone(),
            values_from_target: release.values_from_target.clone(),
            settings: WorkloadSettings { helm: release.helm.clone(), ..release.settings() },
            component_ref: LocalReference { name: version.component() },
            resources: version.resources.clone(),
            entrypoint: version.entrypoint.clone(),
            target_edits: None,
        }
    }

    /// Returns `release` with the fields of this revision.
    pub fn release(&self, release: ReleaseSpec) -> ReleaseSpec {
        ReleaseSpec {
            component_version_ref: self.component_version_ref.clone(),
            defaults: self.defaults,
            chart: self.chart.clone(),
            target_namespace: self.target_namespace.clone(),
            values: self.values.clone(),
            overrides: self.overrides.clone(),
            values_from_target: self.values_from_target.clone(),
            ..release.with_settings(self.settings.clone())
        }
    }

    /// Returns the fields of the ComponentVersion that matter for charts.
    pub fn component_version(&self) -> ComponentVersionSpec {
        ComponentVersionSpec {
            component_ref: self.component_ref.clone(),
            resources: self.resources.clone(),
            entrypoint: self.entrypoint.clone(),
            ..ComponentVersionSpec::default()
        }
    }
}
