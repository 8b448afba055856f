//! Checks references into other namespaces.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// Returns whether objects of `from_kind` in `from_namespace` may refer to objects of `to_kind` in `to_namespace`.
///
/// Both kinds belong to this project's API group. References within a namespace are always allowed. All others need a
/// ReferenceGrant in the namespace of the referenced object.
pub fn allowed(
    cache: &Cache,
    from_kind: &str,
    from_namespace: &Arc<str>,
    to_kind: &str,
    to_namespace: &Arc<str>,
) -> bool {
    from_namespace == to_namespace
        || cache
            .grants
            .by(&IndexKey::Namespace(to_namespace.clone()))
            .any(|grant| grant.allows(from_kind, from_namespace, to_kind))
}

/// Returns the namespaces with Targets that objects of `kind` in `namespace` may select: its own, and those with a
/// ReferenceGrant for it.
pub fn selectable(cache: &Cache, kind: &str, namespace: &Arc<str>) -> BTreeSet<Arc<str>> {
    let granting = cache.grants.by(&IndexKey::From(namespace.clone()));
    let granting = granting.filter(|grant| grant.allows(kind, namespace, "Target"));
    granting.map(|grant| grant.meta.name.namespace.clone()).chain([namespace.clone()]).collect()
}

/// Returns the namespaces whose objects of `kind` may select the Targets of `namespace`.
pub(crate) fn selecting(cache: &Cache, kind: &str, namespace: &Arc<str>) -> BTreeSet<Arc<str>> {
    let mut found = BTreeSet::from([namespace.clone()]);
    for grant in cache.grants.by(&IndexKey::Namespace(namespace.clone())) {
        let listed = grant.from.iter().map(|from| from.namespace.as_str());
        found.extend(listed.filter(|from| grant.allows(kind, from, "Target")).map(Arc::from));
    }
    found
}

/// Returns the kinds that a ReferenceGrant to Registries must list if `kind` needs one, as text for people.
///
/// RenderArtifacts delete the charts of a Target. With a grant for the Target alone, its charts would stay in the
/// registry forever.
pub fn kinds_beside(kind: &str) -> String {
    if kind == "Target" { "Target and RenderArtifact".to_owned() } else { kind.to_owned() }
}
