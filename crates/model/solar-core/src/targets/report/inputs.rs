//! `status.observedInputs`. No generation of a Target shows whether it has processed its labels, or the objects around it.

use std::collections::BTreeMap;
use std::sync::Arc;

use solar_api::TargetStatus;

use crate::naming::hash::PayloadHash;
use crate::naming::object::Meta;
use crate::profile::{self, BindingStep};
use crate::registry_binding;
use crate::relations::grant;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::view::View;

/// Returns a hash of the inputs of `target` for each namespace. A reader compares the namespaces that it may read.
///
/// Unless the Target `had_reported`, its Releases without stages do not follow it. Their content then counts, too.
pub fn inputs(cache: &Cache, target: &CachedTarget, had_reported: bool) -> BTreeMap<String, String> {
    let name = &target.meta.name;
    let mut parts = BTreeMap::<&Arc<str>, Vec<String>>::new();
    parts
        .insert(&name.namespace, vec![PayloadHash::of(&(&target.labels, target.userdata.to_hex())).to_hex()]);

    let pulls = registry_binding::of_target(cache, name);
    let registries = pulls.iter().map(|it| &it.registry).chain([&target.registry]);
    let mut objects: Vec<&Meta> = registries.filter_map(|it| Some(&cache.registries.get(it)?.meta)).collect();
    objects.extend(pulls.iter().map(|it| &it.meta));
    let grants = cache.grants.by(&IndexKey::Namespace(name.namespace.clone()));
    objects.extend(grants.filter(|it| it.opens_targets()).map(|it| &it.meta));
    if !grant::allowed(cache, "Target", &name.namespace, "Registry", &target.registry.namespace) {
        parts.entry(&target.registry.namespace).or_default().push("not granted".to_owned());
    }
    for meta in objects {
        parts.entry(&meta.name.namespace).or_default().push(format!("{} {}", meta.uid, meta.generation));
    }

    for binding in
        cache.release_bindings.by(&IndexKey::Target(name.clone())).filter(|it| !it.meta.terminating)
    {
        let part = parts.entry(&binding.meta.name.namespace).or_default();
        part.push(binding.release.name.to_string());
        let release = cache.releases.get(&binding.release).filter(|it| !had_reported && it.rollout.is_none());
        if let Some(content) = release.map(|it| &it.content) {
            let version = cache.component_versions.get(&content.component_version);
            let version = version.filter(|it| it.meta.name.namespace == binding.release.namespace);
            part.push(content.hash_for(&target.labels, version.map(|it| it.meta.generation)).to_hex());
        }
    }
    let hash =
        |part: Vec<String>| format!("{:.16}", PayloadHash::of_bytes(part.join("\n").as_bytes()).to_hex());
    parts.into_iter().map(|(namespace, part)| (namespace.to_string(), hash(part))).collect()
}

/// Notes the inputs in `status`. A suspended Target processes none, and labels are only processed once their bindings have followed.
pub(crate) fn set(view: &View<'_>, status: &mut TargetStatus) {
    if view.target.suspended && !status.observed_inputs.is_empty() {
        return;
    }
    let now = inputs(view.cache, view.target, status.had_reported);
    let is_rebinding = || {
        profile::decide(view.cache, view.name(), None)
            .iter()
            .any(|it| !matches!(it, BindingStep::Adopt { .. }))
    };
    if now != status.observed_inputs && !is_rebinding() {
        status.observed_inputs = now;
    }
}
