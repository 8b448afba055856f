//! Which workloads the changes affect.

use std::collections::{BTreeMap, BTreeSet};

use solar_core::access::hostname;
use solar_core::delivery::Content;
use solar_core::naming::object::ObjectName;
use solar_core::naming::selector;
use solar_core::registry_binding;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_core::targets::CachedTarget;

use super::history::Subject;
use crate::effect::Reach;

/// How a change affects a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Way {
    /// The Release has other content, which passes its stages.
    Content,
    /// It may come to the Target, or leave it.
    Binding,
    /// It is not meant to change, but a removal that was held may now go ahead.
    Removal,
    /// Its charts may change, although the Release does not.
    Surroundings,
    /// Its Target is edited. With stages, that becomes a revision.
    Edit,
    /// Its charts stay the same, but may have been waiting for credentials.
    Access,
}

pub(super) type Ways = BTreeSet<Way>;

/// Returns whether a failure of the workload counts for the commit.
pub(super) fn is_affected(ways: &Ways) -> bool {
    [Way::Content, Way::Binding, Way::Surroundings].iter().any(|it| ways.contains(it))
}

/// A part of an effect, with its object.
pub(super) struct Rule<'a> {
    pub kind: &'a str,
    pub name: ObjectName,
    pub reach: &'a Reach,
    /// The former hostnames of a Registry.
    hostnames: &'a [String],
}

pub(super) fn rules(subject: &Subject) -> Vec<Rule<'_>> {
    let known = subject.objects.iter().filter(|(key, _)| key.own_kind().is_some() || key.is_core("Secret"));
    let all = known.flat_map(|(key, it)| {
        let (kind, hostnames) = (&key.kind, &it.effect.hostnames);
        it.effect.reach().iter().map(move |reach| Rule { kind, name: key.object_name(), reach, hostnames })
    });
    all.collect()
}

impl Rule<'_> {
    /// Returns the Release that it names.
    pub fn release(&self) -> Option<ObjectName> {
        match self.reach {
            Reach::Binds(release, _) => Some(self.name.sibling(&**release)),
            _ => (self.kind == "Release").then(|| self.name.clone()),
        }
    }

    /// Returns whether it can affect a workload of `target`.
    pub fn may_reach(&self, target: &CachedTarget) -> bool {
        match self.reach {
            Reach::Pulls(_, targets) => targets.include(target),
            Reach::Binds(_, targets) if self.kind == "ReleaseBinding" => targets.include(target),
            _ => self.kind != "Target" || self.name == target.meta.name,
        }
    }

    /// Returns how it affects `release` on a Target that it [may reach](Self::may_reach). Without a Target, only the ways count
    /// that do not begin at one.
    pub fn ways(&self, cache: &Cache, release: &ObjectName, target: Option<&CachedTarget>) -> &'static [Way] {
        let when = |is_so: bool, ways: &'static [Way]| if is_so { ways } else { &[] };
        let stored = || cache.releases.get(release);
        let version = || cache.component_versions.get(&stored()?.content.component_version);
        let bindings = || target.into_iter().flat_map(|it| registry_binding::of_target(cache, &it.meta.name));
        let uses = |name: &ObjectName| {
            let former = self.hostnames.iter().any(|it| pulls_from(cache, release, it));
            (name.namespace == release.namespace || bindings().any(|it| it.registry == *name))
                && cache.registries.get(name).is_some()
                && (former || may_serve(cache, name, release))
        };
        let needs = |name: &ObjectName| target.is_some_and(|it| it.registry == *name) || uses(name);
        match (self.reach, self.kind) {
            (Reach::Whole, "Release") => when(self.name == *release, &[Way::Content]),
            (Reach::Overrides(on), _) => {
                when(self.name == *release && target.is_none_or(|it| on.include(it)), &[Way::Content])
            }
            (Reach::Binds(name, on), _)
                if **name == *release.name && self.name.namespace == release.namespace =>
            {
                if target.is_none_or(|it| on.include(it)) { &[Way::Binding] } else { &[Way::Removal] }
            }
            (Reach::Whole, "ComponentVersion") => {
                when(stored().is_some_and(|it| it.content.component_version == self.name), &[Way::Content])
            }
            (Reach::Whole, "Component") => {
                when(version().is_some_and(|it| it.component == self.name), &[Way::Access])
            }
            (Reach::Whole, "Target") => when(target.is_some(), &[Way::Surroundings, Way::Removal]),
            (Reach::Whole, "Registry") => when(needs(&self.name), &[Way::Surroundings]),
            (Reach::Access, _) => when(needs(&self.name), &[Way::Access]),
            (Reach::Whole, "Secret") => when(naming(cache, &self.name).any(needs), &[Way::Access]),
            (Reach::Pulls(registry, _), _) => when(
                may_serve(cache, &self.name.sibling(&**registry), release)
                    && (target.is_some() || self.name.namespace == release.namespace),
                &[Way::Surroundings],
            ),
            (Reach::Grants(from), _) => {
                let to_version = stored().map(|it| (release, &it.content.component_version));
                // A team with limits needs a grant for the pull Secret of another namespace's Registry.
                let mut granted = cache.registries.names().filter(|it| it.namespace == self.name.namespace);
                let is_for_secret =
                    *release.namespace == **from && granted.any(|it| may_serve(cache, it, release));
                let of_target = target.into_iter().flat_map(|it| {
                    let name = &it.meta.name;
                    let pulls = bindings().filter(|it| may_serve(cache, &it.registry, release));
                    pulls.map(move |it| (&it.meta.name, name)).chain([(release, name), (name, &it.registry)])
                });
                let is_granted = |(a, b): (&ObjectName, &ObjectName)| {
                    *a.namespace == **from && b.namespace == self.name.namespace
                };
                when(
                    is_for_secret || of_target.chain(to_version).any(is_granted),
                    &[Way::Surroundings, Way::Removal],
                )
            }
            (Reach::Labels(earlier), _) => target.map_or(&[], |it| of_labels(cache, release, it, earlier)),
            (Reach::Userdata(keys), _) => {
                let is_read = |content| keys.iter().any(|key| reads(content, "userdata", key));
                when(
                    target.is_some_and(|it| contents(cache, release, it).any(is_read)),
                    &[Way::Surroundings, Way::Edit],
                )
            }
            _ => &[],
        }
    }
}

/// Returns whether the version of `release` has a repository at `hostname`.
fn pulls_from(cache: &Cache, release: &ObjectName, hostname: &str) -> bool {
    let release = cache.releases.get(release);
    let version = release.and_then(|it| cache.component_versions.get(&it.content.component_version));
    version.is_some_and(|it| it.repositories.keys().any(|it| hostname::is_within(it, hostname)))
}

/// Returns whether `registry` may hold a repository of `release`. A Registry that is pruned with its binding no longer tells its host.
pub(super) fn may_serve(cache: &Cache, registry: &ObjectName, release: &ObjectName) -> bool {
    let hostname = cache.registries.get(registry).map(|it| it.hostname.to_string());
    pulls_from(cache, release, &hostname.unwrap_or_default())
}

/// Returns the Registries that name `secret`.
pub(super) fn naming<'a>(cache: &'a Cache, secret: &'a ObjectName) -> impl Iterator<Item = &'a ObjectName> {
    let all = cache.registries.iter();
    all.filter(move |it| {
        it.solar_secret.iter().chain(it.signing.as_ref().map(|it| &it.name)).any(|it| it == secret)
    })
    .map(|it| &it.meta.name)
}

/// Returns the content in the spec of `release`, and that of the revision which `target` has.
fn contents<'a>(
    cache: &'a Cache,
    release: &ObjectName,
    target: &CachedTarget,
) -> impl Iterator<Item = &'a Content> + use<'a> {
    let entry = solar_core::rollout::installed(cache, release, &target.meta.name);
    let revision = entry.and_then(|it| cache.revisions.get(it.revision.as_deref()?));
    cache.releases.get(release).map(|it| &it.content).into_iter().chain(revision.map(|it| &it.content))
}

/// Returns whether `valuesFromTarget` may read `key` of the Target's `labels` or `userdata`.
fn reads(content: &Content, part: &str, key: &str) -> bool {
    let rules = content.per_cluster.iter().flat_map(|it| &it.rules);
    let mut sources = rules.flat_map(|it| it.format.as_ref().unwrap_or(&it.from).split(['{', '}']));
    sources.any(|source| {
        let plain = source.replace('\\', "");
        let rest = plain.strip_prefix(&format!("{part}.{key}"));
        source == part || rest.is_some_and(|it| it.is_empty() || it.starts_with(['.', '[']))
    })
}

fn of_labels(
    cache: &Cache,
    release: &ObjectName,
    target: &CachedTarget,
    earlier: &BTreeMap<String, Option<String>>,
) -> &'static [Way] {
    let (now, mut old) = (&target.labels, target.labels.clone());
    old.retain(|key, _| !earlier.contains_key(key));
    old.extend(earlier.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?))));
    let mut profiles = cache.profiles.by(&IndexKey::Release(release.clone()));
    if profiles.any(|it| selector::matches(&it.selector, &old) != selector::matches(&it.selector, now)) {
        return &[Way::Binding];
    }
    let differs = |it: &Content| {
        it.values_for(&old) != it.values_for(now) || earlier.keys().any(|key| reads(it, "labels", key))
    };
    let name = &target.meta.name;
    let mut pulls =
        registry_binding::over(cache, &name.namespace).filter(|it| may_serve(cache, &it.registry, release));
    if contents(cache, release, target).any(differs) {
        return &[Way::Surroundings, Way::Edit];
    }
    let is_changed = pulls.any(|it| it.targets.may_include(name, &old) != it.targets.may_include(name, now));
    if is_changed { &[Way::Surroundings] } else { &[] }
}
