//! The custom resources of the API group `solar.opendefense.cloud`, version `v1alpha1`, and those of Porch for kpt packages.
//!
//! Field names, condition types, reasons, finalizers and annotations are contracts, because clients and manifests of
//! SolAr rely on them. This crate contains only types and their schemas. It has no client and makes no decisions.
//!
//! Each kind has a module. [`crds`] returns the CustomResourceDefinitions in a fixed order.

#![allow(clippy::duplicated_attributes, reason = "columns of one definition share their types")]

mod chart;
mod chart_record;
mod component;
mod component_version;
mod defaults;
mod delivery_status;
mod discovery;
mod forms;
mod json_schema;
mod opaque;
mod package_revision;
mod package_revision_resources;
mod profile;
mod reference_grant;
mod registry;
mod registry_binding;
mod release;
mod release_binding;
mod release_revision;
mod render_artifact;
mod render_binding;
mod render_task;
mod rollout;
mod rollout_check;
mod rollout_status;
mod schema;
mod shared;
mod target;
mod target_report;
mod unbuilt;
mod values;
mod workload;
mod yaml;

pub mod conditions;
pub mod names;

pub use chart::{ChartSource, ChartStatus, HelmRepository, WithdrawnVersion};
pub use chart_record::ChartRecord;
pub use component::{Component, ComponentPackage, ComponentSpec, ComponentStatus};
pub use component_version::{
    ComponentVersion, ComponentVersionSpec, ComponentVersionStatus, Entrypoint, EntrypointType, HelmResource,
    ResourceAccess, component_object_name,
};
pub use defaults::Defaults;
pub use delivery_status::{DeliveryGroup, DeliveryStatus};
pub use discovery::{DiscoveryFilter, DiscoveryStatus, SkippedVersion};
pub use forms::malformed_text;
pub use json_schema::{json_schema_files, package_json_schema_files};
pub use package_revision::{
    GitLock, GitPackage, Lifecycle, PackageCondition, PackageInit, PackageLocator, PackageMetadata,
    PackageRevision, PackageRevisionSpec, PackageRevisionStatus, PackageSource, PackageUpgrade,
    ReadinessGate, UpgradeStrategy, UpstreamPackage, UpstreamType,
};
pub use package_revision_resources::{
    FunctionMessage, FunctionResult, FunctionResults, PackageRevisionResources, PackageRevisionResourcesSpec,
    PackageRevisionResourcesStatus, RenderStatus, ResourceIdentifier, ResultField, ResultFile,
};
pub use profile::{Profile, ProfileSpec, ProfileStatus};
pub use reference_grant::{GrantCheck, GrantFrom, GrantLimits, GrantTo, ReferenceGrant, ReferenceGrantSpec};
pub use registry::{Registry, RegistrySpec, RegistryStatus, RepositoryLayout};
pub use registry_binding::{RegistryBinding, RegistryBindingSpec, RegistryBindingStatus};
pub use release::{
    LastChange, Release, ReleaseChanges, ReleaseSpec, ReleaseStatus, ReleaseSummary, TargetCounts,
    WorkloadCounts, WorkloadStatus,
};
pub use release_binding::{ReleaseBinding, ReleaseBindingSpec, ReleaseBindingStatus};
pub use release_revision::{ReleaseRevision, ReleaseRevisionSpec};
pub use render_artifact::{ChartSignatures, RenderArtifact, RenderArtifactSpec, RenderArtifactStatus};
pub use render_binding::{RenderBinding, RenderBindingSpec};
pub use render_task::{
    BootstrapConfig, BootstrapInput, BootstrapRelease, ChartConfig, EarlierReading, PullOptions,
    ReleaseConfig, ReleaseInput, Removal, RemovalRecord, RemovalStep, RenderTask, RenderTaskSpec,
    RenderTaskStatus, RenderTaskType, ResolvedResourceAccess,
};
pub use rollout::{
    Approval, Expedite, FirstInstall, Gate, Rollout, Stage, StageApproval, TargetSkip, Window,
};
pub use rollout_check::{CheckRecord, CheckReference, CheckResult, RolloutCheck, RolloutCheckSpec};
pub use rollout_status::{
    Attempt, Blame, ExpediteRecord, Fallback, FirstTarget, PassedStages, RevisionCount, RolloutPhase,
    RolloutStatus, StagePass, StagePhase, StageRecord, StageStatus, Stall, SuspendedTarget, TargetEdits,
    Withdrawal,
};
pub use shared::{JsonObject, LocalReference, ObjectReference, StatusCause};
pub use target::{ConnectSettings, HeldRelease, ReplacedRevision, Target, TargetSpec, TargetStatus};
pub use target_report::{
    ChartState, Health, HealthState, ReportedChart, Restarts, StoppedRelease, TargetReport, TargetReportSpec,
    TargetReportStatus,
};
pub use values::{Override, TargetValues, ValueFromTarget};
pub use workload::{
    CrdPolicy, Decryption, DeletionPolicy, Dependency, DriftDetection, DriftMode, HealthCheck, HelmPatch,
    HelmSettings, IgnoreRule, ObjectSelector, ValuesKind, ValuesReference, WorkloadSettings,
};
pub use yaml::{crd_files, package_crd_files};

use std::sync::LazyLock;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSON, JSONSchemaProps,
};
use kube::CustomResourceExt as _;

/// The API group of every kind but those for packages.
pub const GROUP: &str = "solar.opendefense.cloud";
/// The one served version of [`GROUP`].
pub const VERSION: &str = "v1alpha1";

/// Returns the CustomResourceDefinitions of all kinds, sorted by name.
///
/// The folder `crds/` of the repository contains the same documents as YAML.
pub fn crds() -> Vec<CustomResourceDefinition> {
    let mut crds = DERIVED.clone();
    crds.sort_by(|a, b| a.metadata.name.cmp(&b.metadata.name));
    crds.iter_mut().for_each(complete);
    crds
}

/// The CRDs as the derive macro writes them. Deriving them takes much longer than copying them.
static DERIVED: LazyLock<Vec<CustomResourceDefinition>> = LazyLock::new(|| {
    vec![
        Component::crd(),
        ComponentVersion::crd(),
        Profile::crd(),
        ReferenceGrant::crd(),
        Registry::crd(),
        RegistryBinding::crd(),
        Release::crd(),
        ReleaseBinding::crd(),
        ReleaseRevision::crd(),
        RenderArtifact::crd(),
        RenderBinding::crd(),
        RenderTask::crd(),
        RolloutCheck::crd(),
        Target::crd(),
        TargetReport::crd(),
    ]
});

/// Adds what all kinds need, and the derive macro does not write.
fn complete(crd: &mut CustomResourceDefinition) {
    let schemas = crd.spec.versions.iter_mut().filter_map(|version| version.schema.as_mut());
    for schema in schemas.filter_map(|schema| schema.open_api_v3_schema.as_mut()) {
        mark_unobserved(schema);
        opaque::hide_entries(&crd.spec.names.kind, schema);
        schema::bound_integers(schema);
        forms::explain(&crd.spec.names.kind, schema);
        if crd.spec.names.kind == "Release" {
            unbuilt::declare(schema);
            unbuilt::refuse(schema);
        }
    }
}

/// Gives new objects a status that no controller has observed. Otherwise `kubectl wait` and Helm could take an object
/// for ready before the controller has seen it.
fn mark_unobserved(schema: &mut JSONSchemaProps) {
    let has_generation = |status: &&mut JSONSchemaProps| {
        status.properties.iter().any(|it| it.contains_key("observedGeneration"))
    };
    if let Some(status) =
        schema.properties.as_mut().and_then(|it| it.get_mut("status")).filter(has_generation)
    {
        status.default = Some(JSON(serde_json::json!({ "observedGeneration": -1 })));
    }
}

/// The definitions of the kinds for packages, sorted by name.
///
/// They are optional, and must not be installed where Porch serves these kinds.
pub fn package_crds() -> Vec<CustomResourceDefinition> {
    let mut crds = derived_package_crds();
    crds.iter_mut().for_each(complete);
    crds
}

fn derived_package_crds() -> Vec<CustomResourceDefinition> {
    vec![PackageRevisionResources::crd(), PackageRevision::crd()]
}
