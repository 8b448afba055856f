//! The cached part of a Component.

use solar_api as api;

use crate::hostname::Hostname;
use crate::interner::Interner;
use crate::object::Meta;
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
}

impl From<&api::Component> for CachedComponent {
    fn from(component: &api::Component) -> Self {
        Self {
            meta: Meta::of(&component.metadata),
            registry: Hostname::parse(&component.spec.registry),
            repository: component.spec.repository.as_str().into(),
        }
    }
}

impl CachedObject for CachedComponent {
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.meta.name);
    }
    fn index(&self) -> Vec<IndexKey> {
        vec![IndexKey::host(&self.meta.name.namespace, &self.registry.host)]
    }
}
