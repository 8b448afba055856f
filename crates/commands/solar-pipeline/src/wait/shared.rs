//! The result of an object that other namespaces may use. If one of them cannot be read, nothing shows the effect on its workloads.

use std::sync::Arc;

use solar_core::reference_grant::limits;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;

use super::history::{Expected, Followed};
use super::interest::may_serve;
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

/// Returns the namespaces of the Targets that have or had the pull settings of a changed object. No grant in the object's namespace
/// names them.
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

/// Returns whether the RegistryBindings of `owner` also serve the workloads of other namespaces on the Targets in `fleet`.
fn serves_others(cache: &Cache, owner: &str, fleet: &Arc<str>) -> bool {
    limits::confining(cache, "RegistryBinding", owner, fleet).is_empty()
}

/// Returns whether a Release beside `key` uses its pull settings on a Target in `fleet`. The result of that Release then confirms them.
fn is_tried(cache: &Cache, key: &Key, fleet: &Arc<str>) -> bool {
    let name = key.object_name();
    let registry = match key.own_kind() {
        Some("Registry") => Some(&name),
        _ => cache.registry_bindings.get(&name).map(|it| &it.registry),
    };
    let Some(registry) = registry.filter(|it| cache.registries.get(it).is_some()) else { return false };
    let own =
        cache.releases.names().filter(|it| it.namespace == name.namespace && may_serve(cache, registry, it));
    let mut bindings = own.flat_map(|it| cache.release_bindings.by(&IndexKey::Release(it.clone())));
    bindings.any(|it| it.target.namespace == *fleet)
}

/// Returns the namespaces whose workloads a change of `key` may `reach`. What reaches Targets also reaches the teams that use them.
fn reached(view: &View<'_>, (key, followed): (&Key, &Followed), reach: &Reach) -> Vec<Arc<str>> {
    let (cache, home) = (view.cache(), key.object_name().namespace.clone());
    let served = || {
        // A team that cannot read its Targets cannot read its limits either.
        let is_shown = |it: &Arc<str>| view.hidden.contains_key(it) && is_tried(cache, key, it);
        let all = pulling(cache, (key, followed)).into_iter();
        all.filter(|it| serves_others(cache, &home, it) && !is_shown(it)).chain([home.clone()]).collect()
    };
    let of_targets: Vec<Arc<str>> = match (reach, &*key.kind) {
        (Reach::Whole, "ComponentVersion") => return users(cache, "ComponentVersion", &home),
        (Reach::Grants(from), _) => {
            let has_bindings = cache.registry_bindings.names().any(|it| *it.namespace == **from);
            let is_shared = has_bindings && serves_others(cache, from, &home);
            [from.as_str().into()].into_iter().chain(is_shared.then(|| home.clone())).collect()
        }
        // A pruned Target keeps what it runs.
        (_, "Target") if followed.expected == Expected::Gone => Vec::new(),
        (Reach::Labels(_) | Reach::Userdata(_), _) | (Reach::Whole, "Target") => vec![home.clone()],
        (Reach::Pulls(..), _) => served(),
        (Reach::Whole, "Registry") => [users(cache, "Registry", &home), served()].concat(),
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
    let mut all = followed.effect.reach().iter().flat_map(|it| reached(view, (key, followed), it));
    let Some(unseen) = all.find(|it| view.hidden.contains_key(it)) else { return WaitState::Done };
    let remedy = if key.kind == "ReferenceGrant" {
        "it has no workloads to wait for, and later commits ignore it once no grant names it"
    } else {
        "remove it from the ReferenceGrant or RegistryBinding that names it"
    };
    let right = view.missing_right(&unseen);
    WaitState::Waiting(format!(
        "Its effect cannot be confirmed without {right}. If that namespace is gone, {remedy}"
    ))
}
