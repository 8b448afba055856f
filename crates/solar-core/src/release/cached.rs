//! The cached part of a Release.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector};
use solar_api as api;

use crate::actor::ActorKind;
use crate::delivery::Content;
use crate::hash::PayloadHash;
use crate::interner::Interner;
use crate::object::{Meta, annotation};
use crate::packed::Packed;
use crate::rollout::CachedRollout;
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
    /// What it installs.
    pub content: Content,
    /// `spec.uniqueName`.
    pub unique_name: Option<Box<str>>,
    /// Selects Releases that must not be installed on the same Target.
    pub anti_affinity: Option<LabelSelector>,
    /// The stages, and how far the last change has come.
    pub rollout: Option<Arc<CachedRollout>>,
    /// Value of the rollout annotation.
    pub cursor_copy: Option<Box<str>>,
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
            content: Content::of(spec, &meta.name.namespace),
            unique_name: spec.unique_name.as_deref().map(Into::into),
            anti_affinity: spec.anti_affinity.clone(),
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
        Some(self.content.values)
    }
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.meta.name);
        with.name(&mut self.content.component_version);
    }
    fn index(&self) -> Vec<IndexKey> {
        let mut keys = self.content.index(&self.meta.name);
        keys.extend(self.rollout.as_ref().map(|_| IndexKey::Staged));
        keys
    }
}
