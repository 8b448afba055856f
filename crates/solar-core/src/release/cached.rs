//! The cached part of a Release.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use solar_api as api;

use super::shorthand::Chart;
use crate::actor::ActorKind;
use crate::delivery::Content;
use crate::fit::fit;
use crate::hash::PayloadHash;
use crate::interner::Interner;
use crate::object::{Meta, ObjectName, annotation};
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
    /// `spec.chart`. Until a version is chosen, `content` has the name of its Component instead.
    pub chart: Option<Box<Chart>>,
    /// `spec.targetSelector`.
    pub selector: Option<Box<LabelSelector>>,
    /// `spec.uniqueName`.
    pub unique_name: Option<Box<str>>,
    /// Selects Releases that must not be installed on the same Target.
    pub anti_affinity: Option<LabelSelector>,
    /// The stages, and how far the last change has come.
    pub rollout: Option<Arc<CachedRollout>>,
    /// Value of the rollout annotation.
    pub cursor_copy: Option<Box<str>>,
    /// `spec.maxUninstalls` as text.
    pub max_uninstalls: Option<Box<str>>,
    /// Priority; the highest wins.
    pub priority: i32,
    /// Status as stored.
    pub status: Packed<api::ReleaseStatus>,
}

impl CachedRelease {
    /// Returns the Release as it is once its status names `version`.
    pub fn with_version(&self, version: &ObjectName) -> Self {
        Self {
            content: Content { component_version: version.clone(), ..self.content.clone() },
            ..self.clone()
        }
    }
}

impl From<&api::Release> for CachedRelease {
    fn from(release: &api::Release) -> Self {
        let meta = Meta::of(&release.metadata);
        let spec = &release.spec;
        let chart = spec.chart.as_ref().map(|source| Box::new(Chart::new(&meta.name, source)));
        let mut content = Content::of(spec, &meta.name.namespace);
        if let Some(chart) = &chart {
            content.component_version =
                chart.chosen(release.status.as_ref()).unwrap_or_else(|| chart.component.clone());
        }
        Self {
            labels: release.metadata.labels.clone().unwrap_or_default(),
            content,
            chart,
            selector: spec.target_selector.clone().map(Box::new),
            unique_name: spec.unique_name.as_deref().map(Into::into),
            anti_affinity: spec.anti_affinity.clone(),
            rollout: CachedRollout::of(release).map(Arc::new),
            cursor_copy: annotation(&release.metadata, api::names::ROLLOUT_ANNOTATION),
            max_uninstalls: spec.max_uninstalls.as_ref().map(|limit| match limit {
                IntOrString::Int(count) => count.to_string().into(),
                IntOrString::String(text) => fit(text, 32).into(),
            }),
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
        keys.extend(self.chart.as_ref().map(|chart| IndexKey::Component(chart.component.clone())));
        keys.extend(self.rollout.as_ref().map(|_| IndexKey::Staged));
        keys
    }
}
