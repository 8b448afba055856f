//! Finds the pull secret that a target cluster needs for a repository. The other settings of [`PullAccess`] follow
//! the same rules.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use solar_api as api;

use crate::access::hostname::is_within;
use crate::access::pull_access::PullAccess;
use crate::naming::object::ObjectName;
use crate::reference_grant::{CachedGrant, limits};
use crate::registry::CachedRegistry;
use crate::registry_binding::{self, Targets};
use crate::relations::grant;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// The pull secrets that a Target's RegistryBindings define.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PullSecrets {
    /// Pull secret by hostname, which may have a path; `None` for anonymous pulls. A hostname in conflict has its first
    /// secret here.
    pub by_host: BTreeMap<Box<str>, Option<PullAccess>>,
    /// Conflicts by host. There is one for each binding that disagrees with the first.
    pub conflicts: Vec<Conflict>,
    /// Bindings whose Registry does not exist, by name. Their hosts are unknown.
    pub missing: Vec<MissingRegistry>,
    /// The bindings that have no effect because of a mistake, by hostname and pull secret.
    pub ineffective: BTreeMap<(Box<str>, Option<PullAccess>), Ineffective>,
    /// By hostname, why a team with limits pulls from there without the settings of its Registry.
    pub withheld: BTreeMap<Box<str>, String>,
}

/// A RegistryBinding that has no effect because of a mistake. Charts that use its pull secret keep it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ineffective {
    /// It has no ReferenceGrant.
    NotGranted(ObjectName),
    /// Its selector is invalid.
    InvalidSelector(ObjectName),
}

impl PullSecrets {
    /// Returns the pull secret of the longest hostname that contains the repository at `address`, or `None` if no
    /// RegistryBinding serves it.
    pub fn of(&self, address: &str) -> Option<&Option<PullAccess>> {
        self.serving(address).map(|(_, access)| access)
    }

    fn serving(&self, address: &str) -> Option<(&str, &Option<PullAccess>)> {
        let parents = address.rmatch_indices('/').map(|(at, _)| &address[..at]);
        let found = std::iter::once(address).chain(parents).find_map(|it| self.by_host.get_key_value(it));
        found.map(|(hostname, access)| (&**hostname, access))
    }

    /// Returns why the repository at `address` is pulled without the settings of its Registry.
    pub fn withheld_for(&self, address: &str) -> Option<&str> {
        self.withheld.get(self.serving(address)?.0).map(String::as_str)
    }

    /// Returns a conflict about the hostname that serves the repository at `address`.
    pub fn conflict_for(&self, address: &str) -> Option<&Conflict> {
        let (hostname, _) = self.serving(address)?;
        self.conflicts.iter().find(|conflict| *conflict.host == *hostname)
    }

    /// Returns an ineffective RegistryBinding that would give `pull` to the repository at `address`.
    pub fn ineffective_for(&self, address: &str, pull: &PullAccess) -> Option<&Ineffective> {
        let mut bindings = self.ineffective.iter();
        let found =
            bindings.find(|((hostname, its), _)| is_within(address, hostname) && its.as_ref() == Some(pull));
        found.map(|(_, binding)| binding)
    }
}

/// Two RegistryBindings that define different pull secrets for one hostname.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// Normalised hostname.
    pub host: Box<str>,
    /// The first binding with its pull secret.
    pub first: (ObjectName, Option<PullAccess>),
    /// The other binding with its pull secret.
    pub second: (ObjectName, Option<PullAccess>),
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "RegistryBindings {} and {} give host {} different pull secrets ({} and {})",
            self.first.0,
            self.second.0,
            self.host,
            described(self.first.1.as_ref()),
            described(self.second.1.as_ref()),
        )
    }
}

fn described(access: Option<&PullAccess>) -> String {
    access.map_or_else(|| "none".to_owned(), ToString::to_string)
}

/// A RegistryBinding whose Registry does not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingRegistry {
    /// The binding.
    pub binding: ObjectName,
    /// The missing Registry.
    pub registry: ObjectName,
}

impl fmt::Display for MissingRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Registry {} of RegistryBinding {} does not exist", self.registry, self.binding)
    }
}

/// Collects the pull secrets for `target` from the RegistryBindings of its namespace and of namespaces with a
/// ReferenceGrant.
///
/// A Registry that is being deleted without protection counts as missing.
pub fn resolve(cache: &Cache, target: &ObjectName) -> PullSecrets {
    resolve_for(cache, target, None)
}

/// Returns why the Releases of `team`, which has limits, do not get the pull settings of `registry`. `grants` confine its
/// RegistryBinding.
fn withholding(
    cache: &Cache,
    team: &str,
    registry: &CachedRegistry,
    grants: &[&Arc<CachedGrant>],
) -> Option<String> {
    let (name, pull) = (&registry.meta.name, registry.pull.as_ref()?);
    if *name.namespace != *team {
        let mut grants = cache.grants.by(&IndexKey::Namespace(name.namespace.clone()));
        let may_use = grants.any(|it| it.allows("Release", team, "Registry"));
        return (!may_use).then(|| {
            format!("Namespace {team} has limits, and gets no pull Secret of Registry {name}: grant Release to Registry for it")
        });
    }
    // A team's own Registry could name the Secret of another team, and have it sent to any host.
    let options = pull.options.iter().flat_map(api::PullOptions::fields).map(|(_, value)| value);
    let named: Vec<_> = pull.secret.as_deref().into_iter().chain(options).collect();
    let mut prefixes =
        grants.iter().map(|it| it.limits.as_ref().and_then(|it| it.values_from_prefix.as_deref()));
    let prefix = prefixes.clone().next().flatten()?;
    (!prefixes.any(|prefix| named.iter().all(|it| it.starts_with(prefix.unwrap_or_default())))).then(|| {
        format!(
            "The pull settings of Registry {name} are not used, because their names must begin with {prefix}"
        )
    })
}

/// As [`resolve`], for the Releases of a `team` with limits. A RegistryBinding with limits only serves its own team.
pub fn resolve_for(cache: &Cache, target: &ObjectName, team: Option<&str>) -> PullSecrets {
    let mut secrets = PullSecrets::default();
    let mut first: BTreeMap<Box<str>, ObjectName> = BTreeMap::new();
    for binding in registry_binding::of_target(cache, target) {
        let name = &binding.meta.name;
        let confining = limits::confining(cache, "RegistryBinding", &name.namespace, &target.namespace);
        if !confining.is_empty() && team != Some(&name.namespace) {
            continue;
        }
        let registry = cache.registries.get(&binding.registry);
        let mistake =
            if grant::allowed(cache, "RegistryBinding", &name.namespace, "Target", &target.namespace) {
                matches!(binding.targets, Targets::Invalid(_))
                    .then(|| Ineffective::InvalidSelector(name.clone()))
            } else {
                Some(Ineffective::NotGranted(name.clone()))
            };
        if let Some(mistake) = mistake {
            let key = registry.map(|registry| (registry.hostname.to_string().into(), registry.pull.clone()));
            secrets.ineffective.extend(key.map(|key| (key, mistake)));
            continue;
        }
        let Some(registry) =
            registry.filter(|r| r.meta.can_be_depended_on(api::names::REGISTRY_REF_FINALIZER))
        else {
            secrets
                .missing
                .push(MissingRegistry { binding: name.clone(), registry: binding.registry.clone() });
            continue;
        };
        let answer = registry.pull.clone();
        let hostname: Box<str> = registry.hostname.to_string().into();
        if let Some(why) = team.and_then(|team| withholding(cache, team, registry, &confining)) {
            secrets.withheld.insert(hostname, why);
            continue;
        }
        match secrets.by_host.get(&hostname) {
            None => {
                secrets.by_host.insert(hostname.clone(), answer);
                first.insert(hostname, name.clone());
            }
            Some(earlier) if *earlier == answer => {}
            Some(earlier) => secrets.conflicts.push(Conflict {
                host: hostname.clone(),
                first: (first[&hostname].clone(), earlier.clone()),
                second: (name.clone(), answer),
            }),
        }
    }
    secrets.withheld.retain(|hostname, _| !secrets.by_host.contains_key(hostname));
    secrets.by_host.extend(secrets.withheld.keys().map(|hostname| (hostname.clone(), None)));
    secrets.conflicts.sort_by(|a, b| (&a.host, &a.second.0).cmp(&(&b.host, &b.second.0)));
    secrets
}
