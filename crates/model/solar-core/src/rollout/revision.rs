//! The cached part of a ReleaseRevision. Its name follows from its content.

use std::cmp::Reverse;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use solar_api as api;

use super::begin::withdrawal;
use super::leaves::Layers;
use super::source::{MAX_SUBJECT, Source};
use super::variants::Variants;
use crate::component_version::CachedComponentVersion;
use crate::delivery::Content;
use crate::naming::fit::fit;
use crate::naming::object::{Meta, ObjectName, annotation, creation_time};
use crate::relations::protection::Protected;
use crate::release::triggers::targets_of_release;
use crate::release::{CachedRelease, RELEASE};
use crate::reporting::condition::{MAX_NOTE, fit_text};
use crate::store::cache::Cache;
use crate::store::table::{CachedObject, IndexKey};
use crate::store::triggers::{Affected, Triggers, add, has_changed, protect};

/// The most characters of the Release's name in a revision's name.
const MAX_PREFIX: usize = 240;
/// The number of revisions that are kept for `undo`, whether they are in use or not.
pub const KEPT: usize = 5;
/// The annotation that says why a Release was changed. A revision keeps the value that it was made with.
pub const CHANGE_CAUSE: &str = "kubernetes.io/change-cause";

/// A ReleaseRevision.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedRevision {
    /// Metadata.
    pub meta: Meta,
    /// When it was created, in seconds since 1970.
    pub created: i64,
    /// Whether it has an owner reference. A restore drops these.
    pub has_owner: bool,
    /// Why it was made.
    pub change_cause: Option<String>,
    /// The commit that has introduced it.
    pub commit: Option<Box<str>>,
    /// The start of that commit's subject.
    pub subject: Option<Box<str>>,
    /// What has brought it.
    pub source: Option<Source>,
    /// The range with which it was made.
    pub(super) range: Option<Box<str>>,
    /// Its Release.
    pub release: ObjectName,
    /// Its [id](Content::id_with).
    id: String,
    /// The [id](Content::id) of its content, if it rolls out edits of Targets.
    content_id: Option<String>,
    /// What the Release installed at that time.
    pub content: Content,
    pub(super) layers: Layers,
    /// The variants in its chart.
    pub variants: Variants,
    /// The version that `spec.chart` stood for.
    pub chosen: Option<Box<str>>,
    /// The ComponentVersion as it was.
    pub version: Arc<CachedComponentVersion>,
}

impl CachedRevision {
    /// Returns the revision that `release`, which has this `spec`, would store for `version`.
    pub fn planned(
        release: &CachedRelease,
        spec: &api::ReleaseSpec,
        version: Arc<CachedComponentVersion>,
    ) -> Self {
        let id = release.content.id(&version);
        Self {
            meta: Meta { name: name(&release.meta.name, &id), ..release.meta.clone() },
            created: release.created,
            has_owner: true,
            change_cause: None,
            commit: release.commit.clone(),
            subject: None,
            source: None,
            range: None,
            release: release.meta.name.clone(),
            id,
            content_id: None,
            content: release.content.clone(),
            layers: Layers::of(spec),
            variants: release.variants.clone(),
            chosen: release.chart.as_ref().map(|_| version.tag.clone()),
            version,
        }
    }

    /// Returns its [id](Content::id_with).
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the [id](Content::id) of its content. It differs from its own if it rolls out edits of Targets.
    pub fn content_id(&self) -> &str {
        self.content_id.as_ref().unwrap_or(&self.id)
    }

    /// Returns whether both differ at most in the edits of Targets.
    pub(crate) fn has_content_of(&self, other: &Self) -> bool {
        self.content_id() == other.content_id()
    }

    /// Returns whether both have the same version of the same chart, wherever it comes from.
    pub(super) fn has_version_of(&self, other: &Self) -> bool {
        (&self.version.chart, &self.version.chart_version)
            == (&other.version.chart, &other.version.chart_version)
    }
}

/// Returns the id under which a Target counts that has the revision `id` of `release`. If the stable revision has only brought edits
/// of other Targets since, that is the stable one.
pub fn counted_as<'a>(cache: &Cache, release: &'a CachedRelease, id: &'a str) -> &'a str {
    let is_left =
        |it: &&api::RolloutStatus| id != it.stable && id != it.revision && withdrawal(it, id).is_none();
    let Some(state) = release.rollout_state().filter(is_left) else { return id };
    let [own, stable] = [id, &state.stable].map(|id| find(cache, &name(&release.meta.name, id)));
    if own.zip(stable).is_some_and(|(own, stable)| own.has_content_of(stable)) { &state.stable } else { id }
}

/// Returns the [id](Content::id_with) of a revision in `namespace`.
pub fn id_of_spec(namespace: &str, spec: &api::ReleaseRevisionSpec) -> String {
    let (release, version) = objects(namespace, spec);
    let version = CachedComponentVersion::from(&version);
    Content::of(&release.spec, &namespace.into()).id_with(&version, spec.target_edits.as_deref())
}

/// Returns the start of the annotation [`CHANGE_CAUSE`].
pub fn change_cause(metadata: &ObjectMeta) -> Option<String> {
    annotation(metadata, CHANGE_CAUSE).map(|cause| fit_text(&cause, MAX_NOTE))
}

/// Returns the name of the revision `id` of `release`.
pub fn name(release: &ObjectName, id: &str) -> ObjectName {
    release.sibling(format!("{}-{id}", fit(&release.name, MAX_PREFIX)))
}

/// Returns the id in the name of a revision.
pub fn id_in(name: &str) -> &str {
    name.rsplit('-').next().unwrap_or_default()
}

/// Returns the revision with this name, unless it has another content than its name says.
pub fn find<'a>(cache: &'a Cache, revision: &ObjectName) -> Option<&'a Arc<CachedRevision>> {
    cache.revisions.get(revision).filter(|it| name(&it.release, &it.id) == *revision)
}

/// Returns the Release and the ComponentVersion that a revision in `namespace` stands for.
pub fn objects(namespace: &str, spec: &api::ReleaseRevisionSpec) -> (api::Release, api::ComponentVersion) {
    let mut release = api::Release::new(&spec.release_ref.name, spec.release(api::ReleaseSpec::default()));
    release.metadata.namespace = Some(namespace.to_owned());
    let metadata = ObjectMeta {
        name: Some(spec.component_version_ref.name.clone()),
        namespace: Some(spec.component_version_ref.namespace_or(namespace).to_owned()),
        ..ObjectMeta::default()
    };
    (release, api::ComponentVersion { metadata, spec: spec.component_version(), status: None })
}

/// Returns the revisions of `release` that can be deleted.
pub fn unused(cache: &Cache, release: &CachedRelease) -> Vec<Meta> {
    let mut all: Vec<_> = cache.revisions.by(&IndexKey::Release(release.meta.name.clone())).collect();
    all.sort_by_key(|it| Reverse(it.created));
    let kept = if release.rollout.is_some() { KEPT } else { 0 };
    let is_unused = |it: &&Arc<CachedRevision>| {
        !it.meta.terminating && (release.rollout.is_none() || !is_needed(cache, release, it))
    };
    all.into_iter().skip(kept).filter(is_unused).map(|it| it.meta.clone()).collect()
}

fn is_needed(cache: &Cache, release: &CachedRelease, revision: &CachedRevision) -> bool {
    let state = release.rollout.as_ref().and_then(|rollout| rollout.state.as_ref());
    let mut named = state.into_iter().flat_map(|it| {
        let replacements = it.withdrawn.iter().filter_map(|withdrawal| withdrawal.to.as_ref());
        // An undo across several versions withdraws those in between.
        let earlier = it.earlier.iter().filter(|_| release.chart.is_some());
        let earlier = earlier.chain(it.fallbacks.iter().map(|fallback| &fallback.revision));
        [&it.revision, &it.stable].into_iter().chain(&it.previous).chain(earlier).chain(replacements)
    });
    named.any(|id| *id == revision.id)
        || cache.render_tasks.count(&IndexKey::Revision(revision.meta.name.clone())) > 0
}

impl From<&api::ReleaseRevision> for CachedRevision {
    fn from(revision: &api::ReleaseRevision) -> Self {
        let meta = Meta::of(&revision.metadata);
        let (release, version) = objects(&meta.name.namespace, &revision.spec);
        let content = Content::of(&release.spec, &meta.name.namespace);
        let version = CachedComponentVersion::from(&version);
        Self {
            created: creation_time(&revision.metadata),
            has_owner: revision.metadata.owner_references.as_ref().is_some_and(|owners| !owners.is_empty()),
            change_cause: change_cause(&revision.metadata),
            commit: annotation(&revision.metadata, api::names::SOURCE_COMMIT_ANNOTATION),
            subject: annotation(&revision.metadata, api::names::SOURCE_SUBJECT_ANNOTATION)
                .map(|it| fit_text(&it, MAX_SUBJECT).into()),
            source: Source::of(&revision.metadata),
            range: annotation(&revision.metadata, api::names::RANGE_ANNOTATION),
            release: meta.name.sibling(revision.spec.release_ref.name.as_str()),
            id: content.id_with(&version, revision.spec.target_edits.as_deref()),
            content_id: revision.spec.target_edits.as_ref().map(|_| content.id(&version)),
            chosen: revision.spec.chart.as_ref().map(|chart| chart.version.as_str().into()),
            content,
            layers: Layers::of(&release.spec),
            variants: Variants::of(&revision.metadata),
            version: Arc::new(version),
            meta,
        }
    }
}

impl CachedObject for CachedRevision {
    fn conditions(&self) -> Vec<Condition> {
        Vec::new()
    }
    fn index(&self) -> Vec<IndexKey> {
        let mut keys = self.content.index(&self.release);
        keys.push(IndexKey::Release(self.release.clone()));
        keys
    }
}

impl Triggers for CachedRevision {
    const IS_OPTIONAL: bool = true;

    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        protect(to, Protected::ComponentVersion, old, new, |it| Some(it.version.meta.name.clone()));
        if !has_changed(old.map(|it| &it.meta), new.map(|it| &it.meta)) {
            return;
        }
        for revision in old.iter().chain(&new) {
            let name = &revision.release;
            add(to, RELEASE, name);
            crate::component::package::wake(cache, &revision.version.meta.name, to);
            if cache.releases.get(name).is_some_and(|release| is_needed(cache, release, revision)) {
                targets_of_release(cache, name, to);
            }
        }
    }
}

impl CachedRevision {
    /// Returns the version of its chart, without the hash that `build` appends, or else the name of its ComponentVersion.
    pub fn plain_version(&self) -> &str {
        let version = self.chosen.as_deref().unwrap_or(&self.version.chart_version);
        let version = if version.is_empty() { &self.version.meta.name.name } else { version };
        version.split("+content.").next().unwrap_or(version)
    }
}
