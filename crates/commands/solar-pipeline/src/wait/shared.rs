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

/// Returns the other namespaces whose workloads a change of `key` may `reach`.
fn reached(cache: &Cache, (key, followed): (&Key, &Followed), reach: &Reach) -> Vec<Arc<str>> {
    let (home, is_pruned) = (&key.object_name().namespace, followed.expected == Expected::Gone);
    match (reach, &*key.kind) {
        (Reach::Grants(from), _) => vec![from.as_str().into()],
        // A pruned Target keeps what it runs.
        (_, "Target") if is_pruned => Vec::new(),
        (Reach::Labels(_) | Reach::Userdata(_) | Reach::Pulls(..), _) | (Reach::Whole, "Target") => {
            users(cache, "Target", home)
        }
        (Reach::Whole, "Registry") => {
            let owners = users(cache, "Registry", home);
            let teams = owners.iter().chain([home]).flat_map(|it| users(cache, "Target", it));
            teams.chain(owners.iter().cloned()).collect()
        }
        // No workload runs a new version yet.
        (Reach::Whole, "ComponentVersion") if is_pruned || !followed.earlier.is_empty() => {
            users(cache, "ComponentVersion", home)
        }
        _ => Vec::new(),
    }
}

/// Judges a changed object by the unreadable namespaces that it may reach.
pub(super) fn judge(view: &View<'_>, key: &Key, followed: &Followed) -> WaitState {
    if view.hidden.is_empty() {
        return WaitState::Done;
    }
    let mut all = followed.effect.reach().iter().flat_map(|it| reached(view.cache(), (key, followed), it));
    let Some(unseen) = all.find(|it| view.hidden.contains_key(it)) else { return WaitState::Done };
    let or = if key.kind == "ReferenceGrant" {
        ""
    } else {
        ". If that namespace is gone, remove it from its ReferenceGrant"
    };
    WaitState::Waiting(format!("Its effect cannot be confirmed without {}{or}", view.missing_right(&unseen)))
}
