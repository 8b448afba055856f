//! The actors that a change of a RenderArtifact affects.

use super::{earlier_versions, marks};
use crate::relations::protection::Protected;
use crate::render_artifact::{self, CachedRenderArtifact, RENDER_ARTIFACT};
use crate::render_task::RENDER_TASK;
use crate::store::actor::ActorKind;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, Triggers, add, has_changed, protect};
use crate::targets::TARGET;

impl Triggers for CachedRenderArtifact {
    const STATUS_OWNER: Option<ActorKind> = Some(RENDER_ARTIFACT);

    fn has_same_status(&self, other: &Self) -> bool {
        self.status == other.status
    }

    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        let Some(name) = old.or(new).map(|artifact| artifact.meta.name.clone()) else { return };
        let has_changed = has_changed(old.map(|artifact| &artifact.meta), new.map(|artifact| &artifact.meta));
        if has_changed {
            add(to, RENDER_ARTIFACT, &name);
            // Both may refer to the same tag.
            for artifact in old.iter().chain(&new) {
                for other in render_artifact::others(cache, artifact) {
                    add(to, RENDER_ARTIFACT, &other.meta.name);
                }
            }
        }
        // The newest bootstrap chart is deleted last, and reports why an earlier one is not.
        let is_news = |old: &&Self| new.is_none_or(|new| new.meta.terminating && new.status != old.status);
        let versions = old.filter(is_news).map(|old| earlier_versions::versions(cache, old));
        for (_, other) in versions
            .into_iter()
            .flatten()
            .filter(|(_, other)| other.meta.terminating && other.meta.name != name)
        {
            add(to, RENDER_ARTIFACT, &other.meta.name);
        }
        if let (Some(deleted), None) = (old, new) {
            super::copies::wake(cache, deleted, to);
        }
        if old.and_then(|it| it.mark.as_ref()) != new.and_then(|it| it.mark.as_ref()) {
            wake_for_mark(cache, old, new, to);
        }
        let digest = |artifact: &Self| artifact.status.get().digest;
        if has_changed || old.and_then(digest) != new.and_then(digest) {
            for binding in cache.render_bindings.by(&IndexKey::Artifact(name.clone())) {
                binding.wake_owner(to);
            }
            for task in cache.render_tasks.by(&IndexKey::Artifact(name)) {
                add(to, RENDER_TASK, &task.meta.name);
            }
        }
        protect(to, Protected::Registry, old, new, |artifact| artifact.registry.clone());
    }
}

/// Adds the artifact, the artifacts that have to copy its mark, and the Target that a finding stops, with its tasks.
fn wake_for_mark(
    cache: &Cache,
    old: Option<&CachedRenderArtifact>,
    new: Option<&CachedRenderArtifact>,
    to: &mut Affected,
) {
    if let Some(new) = new {
        add(to, RENDER_ARTIFACT, &new.meta.name);
        marks::unaware(cache, new).for_each(|it| add(to, RENDER_ARTIFACT, &it.meta.name));
    }
    for target in old.into_iter().chain(new).filter_map(marks::own_target) {
        add(to, TARGET, &target);
        for task in cache.render_tasks.by(&IndexKey::Owner(target)) {
            add(to, RENDER_TASK, &task.meta.name);
        }
    }
}
