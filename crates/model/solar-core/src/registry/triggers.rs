//! The actors that a change of a Registry affects.

use crate::component::package::PACKAGE_CHARTS;
use crate::component_version::triggers::versions_on_host;
use crate::discovery::{COMPONENT_DISCOVERY, REGISTRY_DISCOVERY, Settings};
use crate::registry::{CachedRegistry, REGISTRY};
use crate::registry_binding::triggers::binding_and_targets;
use crate::relations::protection::REGISTRY_PROTECTION;
use crate::render_artifact::RENDER_ARTIFACT;
use crate::render_task::RENDER_TASK;
use crate::store::actor::ActorKind;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, Triggers, add, has_changed};
use crate::targets::TARGET;

impl Triggers for CachedRegistry {
    const STATUS_OWNER: Option<ActorKind> = Some(REGISTRY);

    fn has_same_status(&self, other: &Self) -> bool {
        self.conditions == other.conditions && self.signing_secret_version == other.signing_secret_version
    }

    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        let Some(name) = old.or(new).map(|registry| registry.meta.name.clone()) else { return };
        add(to, REGISTRY_PROTECTION, &name);
        if old
            .into_iter()
            .chain(new)
            .any(|it| it.discovery != Settings::default() || it.discovered.status.is_some())
        {
            add(to, REGISTRY_DISCOVERY, &name);
        }
        let signs_alike = old.map(|r| &r.signing) == new.map(|r| &r.signing);
        if signs_alike && !has_changed(old.map(|r| &r.meta), new.map(|r| &r.meta)) {
            return;
        }
        add(to, REGISTRY, &name);
        for registry in old.iter().chain(&new) {
            let namespace = &registry.meta.name.namespace;
            versions_on_host(cache, namespace, &registry.hostname.host, to);
            let key = IndexKey::host(namespace, &registry.hostname.host);
            for component in cache.components.by(&key).filter(|component| component.semver.is_some()) {
                add(to, COMPONENT_DISCOVERY, &component.meta.name);
            }
            for component in cache.components.by(&key).filter(|component| component.package.is_some()) {
                add(to, PACKAGE_CHARTS, &component.meta.name);
            }
            for task in cache.render_tasks.by(&key) {
                add(to, RENDER_TASK, &task.meta.name);
            }
            for artifact in cache.render_artifacts.by(&key) {
                add(to, RENDER_ARTIFACT, &artifact.meta.name);
            }
        }
        let key = IndexKey::Registry(name);
        for target in cache.targets.by(&key) {
            add(to, TARGET, &target.meta.name);
        }
        for binding in cache.registry_bindings.by(&key) {
            binding_and_targets(cache, binding, to);
        }
        for artifact in cache.render_artifacts.by(&key) {
            add(to, RENDER_ARTIFACT, &artifact.meta.name);
        }
        for task in cache.render_tasks.by(&key) {
            add(to, RENDER_TASK, &task.meta.name);
        }
    }
}
