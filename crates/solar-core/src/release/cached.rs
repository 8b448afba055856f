//! The cached part of a Release.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector};
use solar_api as api;

use crate::actor::ActorKind;
use crate::hash::PayloadHash;
use crate::interner::Interner;
use crate::object::{Meta, ObjectName};
use crate::packed::Packed;
use crate::payload::{Excess, Field};
use crate::table::{CachedObject, IndexKey};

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
    /// Priority; the highest wins.
    pub priority: i32,
    /// Status as stored.
    pub status: Packed<api::ReleaseStatus>,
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
        keys
    }
}
