//! The actors that a change of a Component affects.

use crate::component::CachedComponent;
use crate::component::package::PACKAGE_CHARTS;
use crate::component_version::COMPONENT_VERSION;
use crate::discovery::COMPONENT_DISCOVERY;
use crate::relations::protection::COMPONENT_PROTECTION;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, Triggers, add, has_changed};

impl Triggers for CachedComponent {
    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        let Some(name) = old.or(new).map(|component| component.meta.name.clone()) else { return };
        add(to, COMPONENT_PROTECTION, &name);
        crate::release::shorthand::wake(cache, &name, to);
        if old.into_iter().chain(new).any(|it| it.semver.is_some() || it.discovered.status.is_some()) {
            add(to, COMPONENT_DISCOVERY, &name);
        }
        if old.into_iter().chain(new).any(|it| it.package.is_some()) {
            add(to, PACKAGE_CHARTS, &name);
        }
        if has_changed(old.map(|c| &c.meta), new.map(|c| &c.meta)) {
            for component in old.into_iter().chain(new).filter(|it| it.helm_repository.is_some()) {
                for registry in
                    cache.registries.by(&IndexKey::host(&name.namespace, &component.registry.host))
                {
                    add(to, crate::registry::REGISTRY, &registry.meta.name);
                }
            }
            for version in cache.component_versions.by(&IndexKey::Component(name)) {
                add(to, COMPONENT_VERSION, &version.meta.name);
            }
        }
    }
}
