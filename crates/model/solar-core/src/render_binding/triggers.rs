//! The actors that a change of a RenderBinding affects.

use crate::component::package::PACKAGE_CHARTS;
use crate::naming::object::OwnerKind;
use crate::render_artifact::RENDER_ARTIFACT;
use crate::render_binding::CachedRenderBinding;
use crate::render_task::RENDER_TASK;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, Triggers, add, has_changed};
use crate::targets::TARGET;

impl CachedRenderBinding {
    /// Adds the actor of the owner.
    pub(crate) fn wake_owner(&self, to: &mut Affected) {
        match self.owner_kind {
            OwnerKind::Target => add(to, TARGET, &self.owner),
            OwnerKind::Component => add(to, PACKAGE_CHARTS, &self.owner),
            OwnerKind::Other => {}
        }
    }
}

impl Triggers for CachedRenderBinding {
    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        let metas = (old.map(|b| &b.meta), new.map(|b| &b.meta));
        // Owner and replacement decide how long the artifact is kept, but are not part of the spec.
        let held = |binding: &Self| (binding.controller.clone(), binding.replaced.clone());
        if !has_changed(metas.0, metas.1) && old.map(held) == new.map(held) {
            return;
        }
        for binding in old.iter().chain(&new) {
            add(to, RENDER_ARTIFACT, &binding.artifact);
            binding.wake_owner(to);
            // Whether a task may push depends only on the binding of its own Target. A Target may have thousands of
            // tasks, and thousands of Targets may share an artifact, so the shorter list is scanned.
            let keys = [IndexKey::Owner(binding.owner.clone()), IndexKey::Artifact(binding.artifact.clone())];
            let shorter = keys.iter().min_by_key(|key| cache.render_tasks.count(key));
            let tasks = shorter.into_iter().flat_map(|key| cache.render_tasks.by(key));
            for task in
                tasks.filter(|task| task.owner == binding.owner && *task.artifact() == binding.artifact)
            {
                add(to, RENDER_TASK, &task.meta.name);
            }
        }
    }
}
