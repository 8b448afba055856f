//! The cached part of a Release.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use solar_api as api;

use super::shorthand::Chart;
use crate::component_version::CachedComponentVersion;
use crate::delivery::Content;
use crate::naming::fit::fit;
use crate::naming::hash::PayloadHash;
use crate::naming::object::{Meta, ObjectName, annotation, creation_time};
use crate::render_task::{InstalledRelease, overlooks_kinds};
use crate::rollout::variants::Variants;
use crate::rollout::{CachedRollout, has_rollout, is_decided, source};
use crate::store::actor::ActorKind;
use crate::store::interner::Interner;
use crate::store::packed::Packed;
use crate::store::table::{CachedObject, IndexKey};

/// The actors of Releases.
pub const RELEASE: ActorKind = ActorKind("Release");

/// A Release.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedRelease {
    /// Metadata.
    pub meta: Meta,
    /// When it was created, in seconds since 1970.
    pub created: i64,
    /// Labels, for anti-affinity.
    pub labels: BTreeMap<String, String>,
    /// What it installs. Its ComponentVersion only counts if [`Self::version`] returns it.
    pub content: Content,
    /// `spec.chart`.
    pub chart: Option<Box<Chart>>,
    /// `spec.targetSelector`.
    pub selector: Option<Box<LabelSelector>>,
    /// `spec.uniqueName`.
    pub unique_name: Option<Box<str>>,
    /// Selects Releases that must not be installed on the same Target.
    pub anti_affinity: Option<LabelSelector>,
    /// The stages, and how far the last change has come.
    pub rollout: Option<Arc<CachedRollout>>,
    /// Whether it has stages, and its last edit has not become a revision yet.
    pub is_undecided: bool,
    /// Value of the rollout annotation.
    pub cursor_copy: Option<Box<str>>,
    /// Value of the annotation of `accept-restore`.
    pub accepted_restore: Option<Box<str>>,
    /// The revision that may remove all workloads, from its annotation.
    pub allowed_empty: Option<Box<str>>,
    /// The commit that has written it last. `None` after a patch, and for a range without stages, which keeps no revision to compare.
    pub commit: Option<Box<str>>,
    /// Whether it has the content of the commit in its annotations, if `apply` has recorded that.
    pub is_as_committed: Option<bool>,
    /// The variants that `build` has found in its folder.
    pub variants: Variants,
    /// `spec.maxUninstalls` as text.
    pub max_uninstalls: Option<Box<str>>,
    /// Priority; the highest wins.
    pub priority: i32,
    /// A hash of the labels and the fields by which a Target chooses between Releases.
    pub rank: u32,
    /// Status as stored.
    pub status: Packed<api::ReleaseStatus>,
}

fn rank(release: &api::Release) -> u32 {
    let spec = &release.spec;
    let hash =
        PayloadHash::of(&(&release.metadata.labels, &spec.unique_name, &spec.anti_affinity, spec.priority)).0;
    u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]])
}

impl CachedRelease {
    /// Returns whether its next change would wait for `rollout resume`.
    pub fn is_paused(&self) -> bool {
        self.rollout.as_ref().is_some_and(|rollout| rollout.stages.as_ref().is_ok_and(|it| it.is_paused))
    }

    /// Returns its `helm.keep`.
    pub fn kept_kinds(&self) -> &[String] {
        self.content.settings().helm.keep.as_deref().unwrap_or_default()
    }

    /// Returns whether `entry` is its workload, and would be uninstalled without regard for its `helm.keep`.
    pub(crate) fn is_overlooked_by(&self, entry: &InstalledRelease) -> bool {
        entry.release() == self.meta.name && overlooks_kinds(&entry.entry(), self.kept_kinds())
    }

    /// Returns its ComponentVersion, or `None` while `spec.chart` has no version.
    pub fn version(&self) -> Option<&ObjectName> {
        self.chart.as_ref().is_none_or(|chart| chart.is_chosen).then_some(&self.content.component_version)
    }

    /// Returns the id of the revision that it asks for with `version`. That may be one with edits of Targets.
    pub fn wanted_id(&self, version: &CachedComponentVersion) -> String {
        let content = self.content.id(version);
        self.rollout_state().map_or(&*content, |state| state.revision_of(&content)).to_owned()
    }

    /// Returns the Release as it is once its status names `version`.
    pub fn with_version(&self, version: &ObjectName) -> Self {
        let mut release = self.clone();
        release.content.component_version = version.clone();
        if let Some(chart) = &mut release.chart {
            chart.is_chosen = true;
        }
        release
    }

    /// Returns the Release as it is once its rollout has ended. Its range still skips the withdrawn versions.
    pub(super) fn without_rollout(&self) -> Self {
        let mut release = Self { rollout: None, is_undecided: false, ..self.clone() };
        if let Some(chart) = &mut release.chart {
            chart.withdrawn = self.withdrawn_versions().to_vec();
        }
        release
    }

    /// Returns how far its last change has come, if it has stages.
    pub fn rollout_state(&self) -> Option<&api::RolloutStatus> {
        self.rollout.as_ref()?.state.as_ref()
    }

    /// Returns the records of the versions that were withdrawn from its workloads.
    pub fn withdrawn_versions(&self) -> &[api::WithdrawnVersion] {
        let of_rollout = self.rollout_state().map(|state| &state.withdrawn_versions);
        of_rollout.or(self.chart.as_ref().map(|chart| &chart.withdrawn)).map_or(&[], Vec::as_slice)
    }
}

impl From<&api::Release> for CachedRelease {
    fn from(release: &api::Release) -> Self {
        let is_as_committed = source::is_as_committed(release);
        let has_commit =
            is_as_committed != Some(false) && (has_rollout(release) || !source::has_range(&release.spec));
        let release = &*release.with_defaults();
        let meta = Meta::of(&release.metadata);
        let spec = &release.spec;
        let mut content = Content::of(spec, &meta.name.namespace);
        let chart = spec.chart.as_ref().map(|source| {
            let mut chart = Chart::new(&meta.name, source);
            let last = release.status.as_ref().and_then(|status| status.chart.as_ref());
            let chosen = last.and_then(|last| chart.chosen(last, has_rollout(release)));
            chart.is_chosen = chosen.is_some();
            chart.withdrawn = last.map(|last| last.withdrawn_versions.clone()).unwrap_or_default();
            chart.request = annotation(&release.metadata, api::names::RECONCILE_ANNOTATION);
            chart.accepted = annotation(&release.metadata, api::names::ACCEPT_CONTENT_ANNOTATION);
            // No ComponentVersion has the name of the Component.
            content.component_version = chosen.unwrap_or_else(|| chart.component.clone());
            Box::new(chart)
        });
        Self {
            created: creation_time(&release.metadata),
            labels: release.metadata.labels.clone().unwrap_or_default(),
            content,
            chart,
            selector: spec.target_selector.clone().map(Box::new),
            unique_name: spec.unique_name.as_deref().map(Into::into),
            anti_affinity: spec.anti_affinity.clone(),
            rollout: CachedRollout::of(release).map(Arc::new),
            is_undecided: has_rollout(release) && !meta.terminating && !is_decided(release),
            cursor_copy: annotation(&release.metadata, api::names::ROLLOUT_ANNOTATION),
            accepted_restore: annotation(&release.metadata, api::names::ACCEPT_RESTORE_ANNOTATION),
            allowed_empty: annotation(&release.metadata, api::names::ALLOW_EMPTY_ANNOTATION),
            commit: annotation(&release.metadata, api::names::SOURCE_COMMIT_ANNOTATION)
                .filter(|_| has_commit),
            is_as_committed,
            variants: Variants::of(&release.metadata),
            max_uninstalls: spec.max_uninstalls.as_ref().map(|limit| match limit {
                IntOrString::Int(count) => count.to_string().into(),
                IntOrString::String(text) => fit(text, 32).into(),
            }),
            priority: spec.priority,
            rank: rank(release),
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
        keys.extend(
            self.content.settings().depends_on.iter().map(|it| IndexKey::DependsOn(it.name.as_str().into())),
        );
        keys
    }
}
