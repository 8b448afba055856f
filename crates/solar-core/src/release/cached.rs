//! The cached part of a Release.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector};
use solar_api as api;

use crate::actor::ActorKind;
use crate::hash::PayloadHash;
use crate::interner::Interner;
use crate::object::{Meta, ObjectName, annotation};
use crate::packed::Packed;
use crate::payload::{Excess, Field};
use crate::rollout::CachedRollout;
use crate::table::{CachedObject, IndexKey};
use crate::values::PerCluster;

/// The actors of Releases.
pub const RELEASE: ActorKind = ActorKind("Release");

/// A Release.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedRelease {
    /// Metadata.
    pub meta: Meta,
    /// Labels, for anti-affinity.
    pub labels: BTreeMap<String, String>,
    /// The ComponentVersion to install.
    pub component_version: ObjectName,
    /// Namespace on the target cluster; empty if none is specified.
    pub target_namespace: Box<str>,
    /// `spec.uniqueName`.
    pub unique_name: Option<Box<str>>,
    /// Selects Releases that must not be installed on the same Target.
    pub anti_affinity: Option<LabelSelector>,
    /// Hash of the values.
    pub values: PayloadHash,
    /// The limit that the values exceed.
    pub excess: Option<Excess>,
    /// The overrides and the values from Targets.
    pub per_cluster: Option<Arc<PerCluster>>,
    /// The stages, and how far the last change has come.
    pub rollout: Option<Arc<CachedRollout>>,
    /// Value of the rollout annotation.
    pub cursor_copy: Option<Box<str>>,
    /// Priority; the highest wins.
    pub priority: i32,
    /// Status as stored.
    pub status: Packed<api::ReleaseStatus>,
}

impl CachedRelease {
    /// Returns why no Target can get a chart of it.
    pub fn fault(&self) -> Option<String> {
        self.excess.map(Excess::message).or_else(|| self.per_cluster.as_ref()?.fault.clone())
    }

    /// Returns the hash of the values for a Target with these labels, and why they cannot be used.
    pub fn values_for(&self, labels: &BTreeMap<String, String>) -> (PayloadHash, Option<String>) {
        let fault = self.fault();
        let overridden =
            self.per_cluster.as_ref().filter(|_| fault.is_none()).and_then(|it| it.overridden(labels));
        overridden.map_or((self.values, fault), |(values, excess)| (values, excess.map(Excess::message)))
    }

    /// Returns whether it has `valuesFromTarget`.
    pub fn takes_values(&self) -> bool {
        self.per_cluster.as_ref().is_some_and(|it| !it.rules.is_empty())
    }
}

impl From<&api::Release> for CachedRelease {
    fn from(release: &api::Release) -> Self {
        let meta = Meta::of(&release.metadata);
        let spec = &release.spec;
        Self {
            labels: release.metadata.labels.clone().unwrap_or_default(),
            component_version: ObjectName::referred(&spec.component_version_ref, &meta.name.namespace),
            target_namespace: spec.target_namespace.as_deref().unwrap_or_default().into(),
            unique_name: spec.unique_name.as_deref().map(Into::into),
            anti_affinity: spec.anti_affinity.clone(),
            values: PayloadHash::of_object(spec.values.as_ref()),
            excess: Excess::of(Field::Values, spec.values.as_ref()),
            per_cluster: PerCluster::of(spec).map(Arc::new),
            rollout: CachedRollout::of(release).map(Arc::new),
            cursor_copy: annotation(&release.metadata, api::names::ROLLOUT_ANNOTATION),
            priority: spec.priority,
            status: release.status.as_ref().map(Packed::of).unwrap_or_default(),
            meta,
        }
    }
}

impl CachedObject for CachedRelease {
    fn conditions(&self) -> Vec<Condition> {
        self.status.get().conditions
    }
    fn payload(&self) -> Option<PayloadHash> {
        Some(self.values)
    }
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.meta.name);
        with.name(&mut self.component_version);
    }
    fn index(&self) -> Vec<IndexKey> {
        let mut keys = vec![IndexKey::ComponentVersion(self.component_version.clone())];
        keys.extend(IndexKey::into_another(&self.meta.name, Some(&self.component_version)));
        keys.extend(self.rollout.as_ref().map(|_| IndexKey::Staged));
        keys
    }
}
