//! The cached part of a RenderBinding.

use std::sync::Arc;

use solar_api as api;

use super::replaced::Replaced;
use crate::naming::object::{ControllerRef, Meta, ObjectName, OwnerKind};
use crate::store::interner::Interner;
use crate::store::table::{CachedObject, IndexKey};

/// A RenderBinding.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedRenderBinding {
    /// Metadata.
    pub meta: Meta,
    /// The controller among the owner references.
    pub controller: Option<Arc<ControllerRef>>,
    /// The artifact, in the binding's namespace.
    pub artifact: ObjectName,
    /// Kind of the owner, from the spec.
    pub owner_kind: OwnerKind,
    /// The owner, from the spec.
    pub owner: ObjectName,
    /// The Registry that the owner resolves.
    pub registry: Option<ObjectName>,
    /// Whether the owner has replaced the chart, and since when. Boxed, because most charts are current.
    pub replaced: Option<Box<Replaced>>,
}

impl From<&api::RenderBinding> for CachedRenderBinding {
    fn from(binding: &api::RenderBinding) -> Self {
        let meta = Meta::of(&binding.metadata);
        let spec = &binding.spec;
        let namespace = &meta.name.namespace;
        Self {
            controller: ControllerRef::of(&binding.metadata).map(Arc::new),
            artifact: meta.name.sibling(spec.render_artifact_ref.name.as_str()),
            owner_kind: spec.owner_kind.as_str().into(),
            owner: ObjectName::new(spec.owner_namespace.as_str(), spec.owner_name.as_str()),
            registry: spec.registry_ref.as_ref().map(|reference| ObjectName::referred(reference, namespace)),
            replaced: Replaced::of(&binding.metadata).map(Box::new),
            meta,
        }
    }
}

impl CachedObject for CachedRenderBinding {
    fn share(&mut self, with: &mut Interner) {
        self.controller.iter_mut().for_each(|controller| with.controller(controller));
        with.name(&mut self.artifact);
        with.name(&mut self.owner);
        self.registry.iter_mut().for_each(|name| with.name(name));
    }
    fn index(&self) -> Vec<IndexKey> {
        let owner =
            if self.owner_kind == OwnerKind::Component { IndexKey::Component } else { IndexKey::Owner };
        vec![IndexKey::Artifact(self.artifact.clone()), owner(self.owner.clone())]
    }
}
