//! The cached part of a RegistryBinding.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api as api;

use super::targets::Targets;
use crate::naming::object::{Meta, ObjectName};
use crate::store::actor::ActorKind;
use crate::store::interner::Interner;
use crate::store::packed::Packed;
use crate::store::table::{CachedObject, IndexKey};

/// The actors of RegistryBindings.
pub const REGISTRY_BINDING: ActorKind = ActorKind("RegistryBinding");

/// A RegistryBinding.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedRegistryBinding {
    /// Metadata.
    pub meta: Meta,
    /// The Targets.
    pub targets: Targets,
    /// `status.targetNamespaces` as stored.
    pub target_namespaces: Box<[Arc<str>]>,
    /// The Registry, in the binding's namespace.
    pub registry: ObjectName,
    /// Conditions as stored.
    pub conditions: Packed<Vec<Condition>>,
}

impl From<&api::RegistryBinding> for CachedRegistryBinding {
    fn from(binding: &api::RegistryBinding) -> Self {
        let meta = Meta::of(&binding.metadata);
        let namespaces = binding.status.iter().flat_map(|status| &status.target_namespaces);
        Self {
            targets: Targets::of(&binding.spec, &meta.name.namespace),
            target_namespaces: namespaces.map(|namespace| namespace.as_str().into()).collect(),
            registry: meta.name.sibling(binding.spec.registry_ref.name.as_str()),
            conditions: binding
                .status
                .as_ref()
                .map(|status| Packed::of(&status.conditions))
                .unwrap_or_default(),
            meta,
        }
    }
}

impl CachedObject for CachedRegistryBinding {
    fn conditions(&self) -> Vec<Condition> {
        self.conditions.get()
    }
    fn share(&mut self, with: &mut Interner) {
        if let Targets::Named(target) = &mut self.targets {
            with.name(target);
        }
        with.name(&mut self.registry);
    }
    fn index(&self) -> Vec<IndexKey> {
        let registry = IndexKey::Registry(self.registry.clone());
        let Some(target) = self.targets.named() else {
            let others = self.target_namespaces.iter().cloned().map(IndexKey::Selects);
            return others.chain([IndexKey::Namespace(self.meta.name.namespace.clone()), registry]).collect();
        };
        let mut keys = vec![IndexKey::Target(target.clone()), registry];
        keys.extend(IndexKey::into_another(&self.meta.name, Some(target)));
        keys
    }
}
