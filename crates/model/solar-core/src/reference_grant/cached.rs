//! The cached part of a ReferenceGrant.

use std::collections::BTreeSet;

use solar_api as api;

use crate::naming::object::Meta;
use crate::store::table::{CachedObject, IndexKey};

/// A ReferenceGrant.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedGrant {
    /// Metadata.
    pub meta: Meta,
    /// The kinds and namespaces that may refer.
    pub from: Vec<api::GrantFrom>,
    /// The kinds that may be referred to, in the namespace of the grant.
    pub to: Vec<api::GrantTo>,
    /// What Releases may do on the Targets of this namespace.
    pub limits: Option<api::GrantLimits>,
}

impl From<&api::ReferenceGrant> for CachedGrant {
    fn from(grant: &api::ReferenceGrant) -> Self {
        let api::ReferenceGrantSpec { from, to, limits } = grant.spec.clone();
        Self { meta: Meta::of(&grant.metadata), from, to, limits }
    }
}

impl CachedObject for CachedGrant {
    fn index(&self) -> Vec<IndexKey> {
        let from: BTreeSet<&str> = self.from.iter().map(|from| from.namespace.as_str()).collect();
        let here = IndexKey::Namespace(self.meta.name.namespace.clone());
        from.into_iter().map(|namespace| IndexKey::From(namespace.into())).chain([here]).collect()
    }
}

impl CachedGrant {
    /// Returns whether objects of `from_kind` in `from_namespace` may refer to objects of `to_kind` in the namespace of
    /// the grant.
    pub fn allows(&self, from_kind: &str, from_namespace: &str, to_kind: &str) -> bool {
        let from = self.from.iter().any(|from| {
            from.group == api::GROUP && from.kind == from_kind && from.namespace == from_namespace
        });
        from && self.to.iter().any(|to| to.group == api::GROUP && to.kind == to_kind)
    }
}
