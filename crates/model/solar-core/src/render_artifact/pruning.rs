//! Keeps a tag whose last binding another client has deleted, so that its Target can bind it again.

use std::time::Duration;

use super::memory::ArtifactMemory;
use super::view::View;
use crate::render_artifact::CachedRenderArtifact;
use crate::render_binding::CachedRenderBinding;
use crate::store::cache::Cache;
use crate::targets::CachedTarget;
use crate::time::moment::Moment;

/// How long a Target has to bind again. It may have to repeat its request, or render its release charts first.
const REBIND_WITHIN: Duration = Duration::from_mins(2);
/// The delay before the first check of whether the Target still exists.
const CHECK_OWNER_AFTER: Duration = Duration::from_secs(5);
/// How many bindings are searched for a live Target. Thousands of Targets may be deleted at once.
const MAX_SEARCHED: usize = 16;

/// Remembers one binding of a live Target.
pub(super) fn remember_binding(cache: &Cache, view: &View<'_>, memory: &mut ArtifactMemory) {
    let mut bindings = view.bindings.values().take(MAX_SEARCHED);
    if let Some(binding) = bindings.find(|it| !it.meta.terminating && live_owner(cache, it).is_some()) {
        memory.life.last_binding = Some(binding.clone());
        memory.life.rebind_until = None;
    }
}

/// Returns when an artifact without bindings checks its Target again, or `None` if it can be cleaned up.
///
/// Without a binding, the deletion of the Target does not wake the artifact. That deletion follows within seconds if the
/// whole namespace is deleted, so the intervals are short at first.
pub(super) fn wait_for_owner(
    cache: &Cache,
    artifact: &CachedRenderArtifact,
    memory: &mut ArtifactMemory,
    now: Moment,
) -> Option<Moment> {
    let binding = memory.life.last_binding.take()?;
    let target = live_owner(cache, &binding)?;
    // A suspended Target binds nothing, and a failing one does not bind its last bootstrap chart.
    let is_needed = || target.suspended || target.status.get().chart_url == Some(artifact.address());
    let until = match memory.life.rebind_until {
        Some(until) if now < until => until,
        Some(_) if !is_needed() => return None,
        _ => now + REBIND_WITHIN,
    };
    memory.life.last_binding = Some(binding);
    memory.life.rebind_until = Some(until);
    let waited = now.duration_since(until - REBIND_WITHIN);
    Some(until.min(now + waited.max(CHECK_OWNER_AFTER)))
}

fn live_owner<'c>(cache: &'c Cache, binding: &CachedRenderBinding) -> Option<&'c CachedTarget> {
    let target = cache.targets.get(&binding.owner)?;
    (binding.controller.as_ref()?.uid == target.meta.uid && !target.meta.terminating).then_some(target)
}
