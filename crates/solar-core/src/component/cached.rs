//! The cached part of a Component.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api as api;

use crate::discovery;
use crate::hostname::Hostname;
use crate::interner::Interner;
use crate::object::Meta;
use crate::packed::Packed;
use crate::table::{CachedObject, IndexKey};

/// A Component.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedComponent {
    /// Metadata.
    pub meta: Meta,
    /// Host and path of the component's registry.
    pub registry: Hostname,
    /// Repository below that path.
    pub repository: Box<str>,
    /// The range of chart versions to discover.
    pub semver: Option<Box<str>>,
    /// The annotations and the status for discovery.
    pub discovered: discovery::State,
    /// Conditions as stored.
    pub conditions: Packed<Vec<Condition>>,
}

impl CachedComponent {
    /// Returns the repository with the path of the registry.
    pub fn repository_on_host(&self) -> String {
        self.registry.repository(self.repository.trim_matches('/'))
    }
}

impl From<&api::Component> for CachedComponent {
    fn from(component: &api::Component) -> Self {
        let status = component.status.as_ref();
        Self {
            meta: Meta::of(&component.metadata),
            registry: Hostname::parse(&component.spec.registry),
            repository: component.spec.repository.as_str().into(),
            semver: component.spec.semver.as_deref().map(Into::into),
            discovered: discovery::State::of(
                &component.metadata,
                status.and_then(|it| it.discovery.as_ref()),
            ),
            conditions: status.map(|status| Packed::of(&status.conditions)).unwrap_or_default(),
        }
    }
}

impl CachedObject for CachedComponent {
    fn conditions(&self) -> Vec<Condition> {
        self.conditions.get()
    }
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.meta.name);
    }
    fn index(&self) -> Vec<IndexKey> {
        let (namespace, host) = (&self.meta.name.namespace, &self.registry.host);
        vec![
            IndexKey::host(namespace, host),
            discovery::location_key(namespace, host, &self.repository_on_host()),
        ]
    }
}
