//! The cached part of a Registry.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api as api;

use crate::actor::ActorKind;
use crate::host;
use crate::interner::Interner;
use crate::object::{Meta, ObjectName};
use crate::packed::Packed;
use crate::pull_access::PullAccess;
use crate::table::{CachedObject, IndexKey};

/// The actors of Registries.
pub const REGISTRY: ActorKind = ActorKind("Registry");

/// A Registry.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedRegistry {
    /// Metadata.
    pub meta: Meta,
    /// Normalised host.
    pub host: Box<str>,
    /// Whether the registry uses plain HTTP.
    pub plain_http: bool,
    /// The Secret with push credentials, in the Registry's namespace.
    pub solar_secret: Option<ObjectName>,
    /// How target clusters pull.
    pub pull: Option<PullAccess>,
    /// Conditions as stored.
    pub conditions: Packed<Vec<Condition>>,
}

impl From<&api::Registry> for CachedRegistry {
    fn from(registry: &api::Registry) -> Self {
        let meta = Meta::of(&registry.metadata);
        let spec = &registry.spec;
        Self {
            host: host::normalise(&spec.hostname).into(),
            plain_http: spec.plain_http,
            solar_secret: spec
                .solar_secret_ref
                .as_ref()
                .map(|secret| meta.name.sibling(secret.name.as_str())),
            pull: PullAccess::of_registry(spec),
            conditions: registry
                .status
                .as_ref()
                .map(|status| Packed::of(&status.conditions))
                .unwrap_or_default(),
            meta,
        }
    }
}

impl CachedObject for CachedRegistry {
    fn conditions(&self) -> Vec<Condition> {
        self.conditions.get()
    }
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.meta.name);
        self.solar_secret.iter_mut().for_each(|name| with.name(name));
    }
    fn index(&self) -> Vec<IndexKey> {
        vec![
            IndexKey::host(&self.meta.name.namespace, &self.host),
            IndexKey::Namespace(self.meta.name.namespace.clone()),
        ]
    }
}
