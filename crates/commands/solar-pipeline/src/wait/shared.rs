//! The result of an object that other namespaces may use. If one of them cannot be read, nothing shows the effect on its workloads.

use std::sync::Arc;

use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;

use super::history::{Expected, Followed};
use super::report::WaitState;
use super::view::View;
use crate::effect::Reach;
use crate::record::Key;

/// Returns the namespaces that a grant allows to use the objects of `kind` in `namespace`.
fn users(cache: &Cache, kind: &str, namespace: &Arc<str>) -> Vec<Arc<str>> {
    let grants = cache.grants.by(&IndexKey::Namespace(namespace.clone()));
    let allowed =
        grants.flat_map(|grant| grant.from.iter().filter(|it| grant.allows(&it.kind, &it.namespace, kind)));
    allowed.map(|it| it.namespace.as_str().into()).collect()
}

/// Returns the namespaces of the Targets that have or had the pull settings of a changed object. Its own namespace needs no grant
/// for them.
pub(super) fn pulling(cache: &Cache, (key, followed): (&Key, &Followed)) -> Vec<Arc<str>> {
    let (all, name) = (&cache.registry_bindings, key.object_name());
    let bindings: Vec<_> = match key.own_kind() {
        Some("Registry") => all.by(&IndexKey::Registry(name)).collect(),
        Some("RegistryBinding") => all.get(&name).into_iter().collect(),
        _ => Vec::new(),
    };
    let now = bindings
        .into_iter()
        .flat_map(|it| it.target_namespaces.iter().chain(it.targets.named().map(|it| &it.namespace)));
    now.cloned().chain(followed.effect.pulling.iter().map(|it| it.as_str().into())).collect()
}

/// Returns the namespaces whose workloads a change of `key` may `reach`. What reaches Targets also reaches the teams that use them.
fn reached(cache: &Cache, (key, followed): (&Key, &Followed), reach: &Reach) -> Vec<Arc<str>> {
    let home = key.object_name().namespace.clone();
    let of_targets = match (reach, &*key.kind) {
        (Reach::Whole, "ComponentVersion") => return users(cache, "ComponentVersion", &home),
        (Reach::Grants(from), _) => vec![from.as_str().into()],
        // A pruned Target keeps what it runs.
        (_, "Target") if followed.expected == Expected::Gone => Vec::new(),
        (Reach::Labels(_) | Reach::Userdata(_), _) | (Reach::Whole, "Target") => vec![home],
        (Reach::Pulls(..), _) => [pulling(cache, (key, followed)), vec![home]].concat(),
        (Reach::Whole, "Registry") => {
            [users(cache, "Registry", &home), pulling(cache, (key, followed)), vec![home]].concat()
        }
        _ => Vec::new(),
    };
    let teams: Vec<_> = of_targets.iter().flat_map(|it| users(cache, "Target", it)).collect();
    [of_targets, teams].concat()
}

/// Judges a changed object by the unreadable namespaces that it may reach.
pub(super) fn judge(view: &View<'_>, key: &Key, followed: &Followed) -> WaitState {
    if view.hidden.is_empty() {
        return WaitState::Done;
    }
    let mut all = followed.effect.reach().iter().flat_map(|it| reached(view.cache(), (key, followed), it));
    let Some(unseen) = all.find(|it| view.hidden.contains_key(it)) else { return WaitState::Done };
    let remedy = if key.kind == "ReferenceGrant" {
        "it has no workloads to wait for, and later commits ignore it once no grant names it"
    } else {
        "remove it from its ReferenceGrant"
    };
    let right = view.missing_right(&unseen);
    WaitState::Waiting(format!(
        "Its effect cannot be confirmed without {right}. If that namespace is gone, {remedy}"
    ))
}
