//! The actors that a change of a ReferenceGrant affects.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::naming::object::ObjectName;
use crate::profile::PROFILE_BINDINGS;
use crate::profile::triggers::waiting_profile;
use crate::reference_grant::CachedGrant;
use crate::registry::REGISTRY;
use crate::registry_binding::triggers::{binding_and_targets, selectors_of_grant};
use crate::relations::protection::Protected;
use crate::release::RELEASE;
use crate::release::triggers::targets_of_release;
use crate::release_binding::RELEASE_BINDING;
use crate::render_artifact::RENDER_ARTIFACT;
use crate::render_task::RENDER_TASK;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, Triggers, add};
use crate::targets::TARGET;

impl Triggers for CachedGrant {
    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        if let (Some(old), Some(new)) = (old, new)
            && (&old.meta.uid, &old.from, &old.to, &old.limits)
                == (&new.meta.uid, &new.from, &new.to, &new.limits)
        {
            return;
        }
        for grant in old.iter().chain(&new) {
            if grant.opens_targets() {
                // They note it in `status.observedInputs`.
                let targets = cache.targets.by(&IndexKey::Namespace(grant.meta.name.namespace.clone()));
                targets.for_each(|it| add(to, TARGET, &it.meta.name));
            }
            for from in grant.from.iter().filter(|from| from.group == solar_api::GROUP) {
                for object in grant.to.iter().filter(|object| object.group == solar_api::GROUP) {
                    granted(cache, &grant.meta.name.namespace, &from.kind, &from.namespace, &object.kind, to);
                    limited(cache, grant, &from.namespace.as_str().into(), &object.kind, to);
                }
            }
        }
    }
}

/// Adds what depends on the limits of `team`, if `grant` to `kind` may change them: its checks, or its pull Secrets.
fn limited(cache: &Cache, grant: &CachedGrant, team: &Arc<str>, kind: &str, to: &mut Affected) {
    let others = cache.grants.by(&IndexKey::From(team.clone())).map(AsRef::as_ref);
    let confining =
        others.chain([grant]).filter(|it| it.limits.is_some() && ["Target", "Registry"].contains(&kind));
    for namespace in confining.map(|it| it.meta.name.namespace.clone()).collect::<BTreeSet<_>>() {
        let bindings = cache.release_bindings.by(&IndexKey::Into(namespace));
        for binding in bindings.filter(|it| it.meta.name.namespace == *team) {
            add(to, RELEASE, &binding.release);
            add(to, TARGET, &binding.target);
        }
    }
}

/// Adds the protection of `name` if its deletion may have waited for a reference with a ReferenceGrant.
fn blocked_deletion(cache: &Cache, kind: Protected, name: &ObjectName, to: &mut Affected) {
    if kind.meta(cache, name).is_some_and(|meta| meta.terminating) {
        add(to, kind.actor_kind(), name);
    }
}

/// Adds the actors of `from_kind` objects in `from_namespace` that refer to a `to_kind` object in `namespace`.
pub(crate) fn granted(
    cache: &Cache,
    namespace: &Arc<str>,
    from_kind: &str,
    from_namespace: &str,
    to_kind: &str,
    to: &mut Affected,
) {
    let theirs = |name: &ObjectName| name.namespace.as_ref() == from_namespace;
    let into = IndexKey::Into(namespace.clone());
    match (from_kind, to_kind) {
        ("Target" | "RenderArtifact" | "RenderTask", "Registry") => {
            for target in cache.targets.by(&into).filter(|target| theirs(&target.meta.name)) {
                add(to, TARGET, &target.meta.name);
                add(to, REGISTRY, &target.registry);
                blocked_deletion(cache, Protected::Registry, &target.registry, to);
            }
            for artifact in cache.render_artifacts.by(&into).filter(|artifact| theirs(&artifact.meta.name)) {
                add(to, RENDER_ARTIFACT, &artifact.meta.name);
                if let Some(registry) = &artifact.registry {
                    blocked_deletion(cache, Protected::Registry, registry, to);
                }
            }
            for task in cache.render_tasks.by(&into).filter(|task| theirs(&task.meta.name)) {
                add(to, RENDER_TASK, &task.meta.name);
            }
        }
        ("Release", "ComponentVersion") => {
            for release in cache.releases.by(&into).filter(|release| theirs(&release.meta.name)) {
                add(to, RELEASE, &release.meta.name);
                blocked_deletion(cache, Protected::ComponentVersion, &release.content.component_version, to);
                targets_of_release(cache, &release.meta.name, to);
            }
            for revision in cache.revisions.by(&into).filter(|revision| theirs(&revision.meta.name)) {
                blocked_deletion(cache, Protected::ComponentVersion, &revision.version.meta.name, to);
                targets_of_release(cache, &revision.release, to);
            }
        }
        ("ReleaseBinding", "Target") => {
            for binding in cache.release_bindings.by(&into).filter(|binding| theirs(&binding.meta.name)) {
                add(to, RELEASE_BINDING, &binding.meta.name);
                add(to, TARGET, &binding.target);
            }
        }
        ("RegistryBinding", "Target") => {
            for binding in cache.registry_bindings.by(&into).filter(|binding| theirs(&binding.meta.name)) {
                binding_and_targets(cache, binding, to);
            }
            selectors_of_grant(cache, from_namespace, namespace, to);
        }
        ("Profile", "Target") if cache.profiles.count(&IndexKey::Namespace(from_namespace.into())) > 0 => {
            for profile in cache.profiles.by(&IndexKey::Namespace(from_namespace.into())) {
                waiting_profile(profile, to);
            }
            for target in cache.targets.by(&IndexKey::Namespace(namespace.clone())) {
                add(to, PROFILE_BINDINGS, &target.meta.name);
            }
        }
        _ => {}
    }
}
