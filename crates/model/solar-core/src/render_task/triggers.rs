//! The actors that a change of a RenderTask affects.

use crate::charts::layout;
use crate::relations::protection::RELEASE_PROTECTION;
use crate::release::RELEASE;
use crate::render_task::{CachedRenderTask, RENDER_TASK};
use crate::store::actor::ActorKind;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, Triggers, add, has_changed};
use crate::targets::TARGET;

impl Triggers for CachedRenderTask {
    const STATUS_OWNER: Option<ActorKind> = Some(RENDER_TASK);

    fn has_same_status(&self, other: &Self) -> bool {
        self.status == other.status
    }

    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        let metas = (old.map(|t| &t.meta), new.map(|t| &t.meta));
        let has_changed =
            has_changed(metas.0, metas.1) || old.map(|t| &t.controller) != new.map(|t| &t.controller);
        let asked = old.map(|t| &t.render_request) != new.map(|t| &t.render_request);
        if let (Some(gone), None) = (old, new)
            && let Some(release) = layout::parse_release_repository(&gone.coordinates.chart_path())
            && cache.releases.get(&release).is_some_and(|it| it.content.settings().keeps_workload())
        {
            add(to, RELEASE_PROTECTION, &release);
        }
        for entry in old.filter(|_| new.is_none()).iter().flat_map(|gone| &gone.installs) {
            let release = entry.release();
            // The Release may delete a revision that no task has any more.
            let revision = entry.revision.as_deref().cloned().map(IndexKey::Revision);
            if revision.is_some_and(|it| cache.render_tasks.count(&it) == 0) {
                add(to, RELEASE, &release);
            }
            let is_unbound = cache.release_bindings.count(&IndexKey::Release(release.clone())) == 0;
            if is_unbound && cache.releases.get(&release).is_some_and(|it| it.is_overlooked_by(entry)) {
                add(to, RELEASE_PROTECTION, &release);
            }
        }
        for task in old.iter().chain(&new) {
            if has_changed || asked {
                add(to, RENDER_TASK, &task.meta.name);
            }
            let is_news = has_changed || old.map(|t| &t.status) != new.map(|t| &t.status);
            if task.owner_kind.is_target() && is_news {
                add(to, TARGET, &task.owner);
            }
        }
    }

    fn before_insert(&mut self, old: Option<&Self>, live: bool) {
        self.seen_created = match old {
            Some(old) if old.meta.uid == self.meta.uid => old.seen_created,
            _ => live,
        };
    }
}
