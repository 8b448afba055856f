//! Which Releases and Targets a commit is judged by.

use std::collections::BTreeSet;
use std::sync::Arc;

use solar_core::naming::object::ObjectName;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_explain::Object;

use super::history::{Expected, Followed};
use super::report::WaitState;
use super::view::View;
use crate::record::Key;

/// What a change makes `wait` follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reach {
    Nothing,
    Itself,
    /// All Releases and Targets of the set.
    Set,
}

fn reach(key: &Key, expected: &Expected) -> Reach {
    match key.own_kind() {
        Some("Release" | "Target") if *expected != Expected::Gone => Reach::Itself,
        Some(_) => Reach::Set,
        None if key.is_core("Secret") => Reach::Set,
        None => Reach::Nothing,
    }
}

/// Returns the namespaces whose objects of the kind `user` may use the object `key`.
fn users(cache: &Cache, key: &Key, user: &str) -> Vec<Arc<str>> {
    let grants = cache.grants.by(&IndexKey::Namespace(key.namespace.as_str().into()));
    let allowed =
        grants.flat_map(|grant| grant.from.iter().filter(|it| grant.allows(user, &it.namespace, &key.kind)));
    allowed.map(|it| it.namespace.as_str().into()).collect()
}

/// Returns the namespaces of the Targets that have or had the pull settings of a changed object.
fn pulling(cache: &Cache, key: &Key, followed: &Followed) -> Vec<Arc<str>> {
    let (all, name) = (&cache.registry_bindings, key.object_name());
    let bindings: Vec<_> = match key.own_kind() {
        Some("Registry") => all.by(&IndexKey::Registry(name)).collect(),
        Some("RegistryBinding") => all.get(&name).into_iter().collect(),
        _ => return Vec::new(),
    };
    let now = bindings
        .into_iter()
        .flat_map(|it| it.target_namespaces.iter().chain(it.targets.named().map(|it| &it.namespace)));
    now.cloned().chain(followed.effect.namespaces.iter().map(|it| it.as_str().into())).collect()
}

/// Returns the namespaces that use a changed object through a ReferenceGrant.
fn sharing(cache: &Cache, key: &Key) -> Vec<Arc<str>> {
    match key.own_kind() {
        Some("Registry") => users(cache, key, "Target"),
        Some("ComponentVersion") => users(cache, key, "Release"),
        _ => Vec::new(),
    }
}

/// Returns the namespaces that a changed object reaches besides those of its set.
pub(super) fn elsewhere(cache: &Cache, (key, followed): (&Key, &Followed)) -> Vec<Arc<str>> {
    [sharing(cache, key), pulling(cache, key, followed)].concat()
}

/// Judges a changed object by the namespaces that it reaches, and that cannot be read.
pub(super) fn unseen(view: &View<'_>, key: &Key, followed: &Followed) -> WaitState {
    let mut reached = sharing(view.cache(), key);
    // A team cannot read its Targets. A Release that changes in the same commit confirms its pull settings.
    let mut changes = view.subject.objects.iter();
    if !changes.any(|(key, it)| key.kind == "Release" && reach(key, &it.expected) == Reach::Itself) {
        reached.extend(pulling(view.cache(), key, followed));
    }
    view.unconfirmed("Its effect", reached.iter().map(|it| &**it)).map_or(WaitState::Done, WaitState::Waiting)
}

/// The followed objects.
#[derive(Debug, Default)]
pub(super) struct Scope {
    pub releases: BTreeSet<ObjectName>,
    pub targets: BTreeSet<ObjectName>,
}

impl Scope {
    pub fn of(view: &View<'_>) -> Self {
        let (cache, subject, mut scope) = (view.cache(), view.subject, Self::default());
        let mut namespaces = BTreeSet::<Arc<str>>::new();
        for (key, followed) in &subject.objects {
            let name = key.object_name();
            match key.own_kind() {
                Some("Release") => drop(scope.releases.insert(name)),
                Some("Target") => drop(scope.targets.insert(name)),
                Some("Profile") => {
                    scope.releases.extend(cache.profiles.get(&name).map(|it| it.release.clone()));
                }
                Some("ReleaseBinding") => {
                    scope.releases.extend(cache.release_bindings.get(&name).map(|it| it.release.clone()));
                }
                Some("ComponentVersion") => {
                    let users = cache.releases.by(&IndexKey::ComponentVersion(name));
                    scope.releases.extend(users.map(|it| it.meta.name.clone()));
                }
                _ => {}
            }
            if reach(key, &followed.expected) == Reach::Set {
                namespaces.extend(subject.namespaces.iter().map(|it| it.as_str().into()));
                namespaces.extend(elsewhere(cache, (key, followed)));
            }
        }
        scope.releases.extend(scope.rolling_out_edits(cache));
        if !namespaces.is_empty() {
            let is_own = |name: &&ObjectName| {
                let set = view.details.get(&Object::new("Release", name)).map(|it| &it.set);
                subject.namespaces.contains(&*name.namespace) && set.is_none_or(|it| *it == subject.set)
            };
            scope.releases.extend(cache.releases.names().filter(is_own).cloned());
            scope
                .targets
                .extend(cache.targets.names().filter(|it| namespaces.contains(&it.namespace)).cloned());
        }
        scope.targets.retain(|it| view.readable.contains(&it.namespace));
        scope.releases.retain(|it| view.readable.contains(&it.namespace));
        scope
    }

    /// Returns the Releases whose stages the edits of the Targets have to pass.
    fn rolling_out_edits(&self, cache: &Cache) -> BTreeSet<ObjectName> {
        let mut found = BTreeSet::new();
        for target in self.targets.iter().filter_map(|it| cache.targets.get(it)) {
            let edited = target.status.get().edited;
            let bindings = cache.release_bindings.by(&IndexKey::Target(target.meta.name.clone()));
            for release in bindings.filter_map(|it| cache.releases.get(&it.release)) {
                let name = &release.meta.name;
                let is_open = release.rollout_state().is_some_and(|it| {
                    it.target_edits.is_some()
                        && it.revision != it.stable
                        && solar_core::rollout::withdrawal(it, &it.revision).is_none()
                });
                if !found.contains(name) && (is_open || edited.contains(&name.to_string())) {
                    found.insert(name.clone());
                }
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prune_or_another_kind_reaches_the_whole_set() {
        for (key, expected, found) in [
            ("Release/n/a", Expected::Any, Reach::Itself),
            ("Target/n/a", Expected::Any, Reach::Itself),
            ("Release/n/a", Expected::Gone, Reach::Set),
            ("Registry/n/a", Expected::Any, Reach::Set),
            ("Secret./n/a", Expected::Any, Reach::Set),
            ("ConfigMap./n/a", Expected::Gone, Reach::Nothing),
        ] {
            assert_eq!(reach(&key.to_owned().try_into().unwrap(), &expected), found, "{key} {expected:?}");
        }
    }
}
