//! Which RegistryBindings belong to which Targets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use solar_api as api;

use super::cached::CachedRegistryBinding;
use crate::naming::object::ObjectName;
use crate::naming::selector;
use crate::relations::grant;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::CachedTarget;

/// The Targets of a RegistryBinding.
#[derive(Clone, Debug, PartialEq)]
pub enum Targets {
    /// The Target in `spec.targetRef`.
    Named(ObjectName),
    /// The Targets that match a valid `spec.targetSelector`.
    Selected(Box<LabelSelector>),
    /// The spec does not say which, for this reason. Any Target may be meant.
    Invalid(Box<str>),
}

impl Targets {
    pub(super) fn of(spec: &api::RegistryBindingSpec, namespace: &Arc<str>) -> Self {
        match (spec.target_ref.name.is_empty(), &spec.target_selector) {
            (false, None) => Self::Named(ObjectName::referred(&spec.target_ref, namespace)),
            (true, Some(wanted)) => match selector::validate(wanted) {
                Ok(()) => Self::Selected(Box::new(wanted.clone())),
                Err(error) => Self::Invalid(format!("spec.targetSelector.{error}").into()),
            },
            // An older CRD drops the selector.
            _ => Self::Invalid("Exactly one of spec.targetRef and spec.targetSelector must be set".into()),
        }
    }

    /// Returns the Target in `spec.targetRef`.
    pub fn named(&self) -> Option<&ObjectName> {
        match self {
            Self::Named(name) => Some(name),
            Self::Selected(_) | Self::Invalid(_) => None,
        }
    }

    /// Returns whether the Target `name` with `labels` is or may be meant. Grants are not checked.
    pub fn may_include(&self, name: &ObjectName, labels: &BTreeMap<String, String>) -> bool {
        match self {
            Self::Named(named) => named == name,
            Self::Selected(wanted) => selector::matches(wanted, labels) == Ok(true),
            Self::Invalid(_) => true,
        }
    }
}

/// Returns the RegistryBindings that name or may select `target`, by name. Some of them may lack a ReferenceGrant.
pub fn of_target<'a>(cache: &'a Cache, target: &ObjectName) -> Vec<&'a Arc<CachedRegistryBinding>> {
    let mut found: Vec<_> = cache.registry_bindings.by(&IndexKey::Target(target.clone())).collect();
    if let Some(cached) = cache.targets.get(target) {
        found.extend(
            over(cache, &target.namespace).filter(|it| it.targets.may_include(target, &cached.labels)),
        );
    }
    found.sort_by(|a, b| a.meta.name.cmp(&b.meta.name));
    found.dedup_by(|a, b| a.meta.name == b.meta.name);
    found
}

/// Returns the bindings without `spec.targetRef` that may select Targets of `namespace`, or did until it revoked their
/// ReferenceGrant. A binding can occur twice.
pub fn over<'a>(
    cache: &'a Cache,
    namespace: &Arc<str>,
) -> impl Iterator<Item = &'a Arc<CachedRegistryBinding>> + use<'a> {
    let granted = grant::selecting(cache, "RegistryBinding", namespace).into_iter().map(IndexKey::Namespace);
    granted.chain([IndexKey::Selects(namespace.clone())]).flat_map(|key| cache.registry_bindings.by(&key))
}

/// Returns the namespaces in which `binding` may select Targets, or did until they revoked their ReferenceGrant.
pub(super) fn reach(cache: &Cache, binding: &CachedRegistryBinding) -> BTreeSet<Arc<str>> {
    let mut namespaces = grant::selectable(cache, "RegistryBinding", &binding.meta.name.namespace);
    namespaces.extend(binding.target_namespaces.iter().cloned());
    namespaces
}

/// Returns the Targets of `namespace` that `binding` may select.
pub(super) fn selected<'a>(
    cache: &'a Cache,
    binding: &'a CachedRegistryBinding,
    namespace: &Arc<str>,
) -> impl Iterator<Item = &'a Arc<CachedTarget>> + use<'a> {
    let targets = cache.targets.by(&IndexKey::Namespace(namespace.clone()));
    targets.filter(|target| binding.targets.may_include(&target.meta.name, &target.labels))
}
