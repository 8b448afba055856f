//! What one actor discovers.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use oci_names::{check_repository, check_tag};
use solar_api as api;
use solar_api::conditions::discovered::{INVALID_SPEC, REGISTRY_NOT_CONFIGURED, TYPE};
use solar_api::names::{RECONCILE_ANNOTATION, WEBHOOK_HINTS_ANNOTATION};

use super::passed::{Passed, Sample};
use super::range::{self, Range};
use crate::access::hostname::is_within;
use crate::component::CachedComponent;
use crate::component_version::availability::{DESCRIPTORS, split};
use crate::naming::object::{Meta, ObjectName, annotation};
use crate::registry::{CachedRegistry, serving};
use crate::reporting::condition::Wanted;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// How often the tags of a chart are listed if its Registry has no `scanInterval`.
const CHART_INTERVAL: Duration = Duration::from_mins(10);
const SHORTEST_INTERVAL: Duration = Duration::from_secs(1);

/// The fields of a Registry for discovery.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Settings {
    interval: Option<Duration>,
    filter: api::DiscoveryFilter,
    /// The path of the webhook, without slashes at the ends.
    pub webhook_path: Option<Box<str>>,
    /// The name of the Secret with the webhook's token.
    pub webhook_secret: Option<Box<str>>,
}

impl Settings {
    /// Returns the settings in `spec`.
    pub fn of(spec: &api::RegistrySpec) -> Self {
        // The schema has checked it. jiff reads neither `1.5h30m` nor units out of order, so the parts are added.
        let interval = spec.scan_interval.as_deref().map(|text| {
            let is_number = |it: char| it.is_ascii_digit() || it == '.';
            let units = text.split(is_number).filter(|unit| !unit.is_empty());
            let parts = text.split(|it| !is_number(it)).filter(|it| !it.is_empty()).zip(units);
            let parts = parts.map(|(number, unit)| crate::time::duration::parse(&format!("{number}{unit}")));
            parts
                .fold(Duration::ZERO, |sum, part| sum.saturating_add(part.unwrap_or_default().unsigned_abs()))
        });
        Self {
            interval: interval
                .map(|interval| interval.clamp(SHORTEST_INTERVAL, Duration::from_hours(24 * 365))),
            filter: spec.discovery.clone().unwrap_or_default(),
            webhook_path: spec
                .webhook_path
                .as_deref()
                .map(|it| it.trim_matches('/'))
                .filter(|it| !it.is_empty())
                .map(Into::into),
            webhook_secret: spec.webhook_secret_ref.as_ref().map(|secret| secret.name.as_str().into()),
        }
    }
}

/// What a Registry or a Component stores for discovery, outside its spec.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    /// The annotation that requests a scan.
    pub request: Option<Box<str>>,
    /// The annotation with the webhooks from replicas on standby.
    pub hints: Option<Box<str>>,
    /// `status.discovery`.
    pub status: Option<Box<api::DiscoveryStatus>>,
}

impl State {
    /// Returns the state of an object.
    pub fn of(meta: &ObjectMeta, status: Option<&api::DiscoveryStatus>) -> Self {
        Self {
            request: annotation(meta, RECONCILE_ANNOTATION),
            hints: annotation(meta, WEBHOOK_HINTS_ANNOTATION),
            status: status.cloned().map(Box::new),
        }
    }
}

/// The Registry or Component whose actor scans.
#[derive(Clone, Debug)]
pub struct Owner {
    /// Its metadata.
    pub meta: Meta,
    /// Its conditions.
    pub conditions: Vec<Condition>,
    /// Its annotations and status.
    pub state: State,
    /// What it discovers, or the condition that says why it cannot. `None` if it asks for nothing.
    pub scope: Option<Result<Scope, Wanted>>,
    /// The versions that have a ComponentVersion, if it stands for the chart of a Release.
    pub versions: Option<Vec<String>>,
}

impl Owner {
    /// Returns the Registry `name`.
    pub fn registry(cache: &Cache, name: &ObjectName) -> Option<Self> {
        let registry = cache.registries.get(name)?;
        let (meta, state) = (registry.meta.clone(), registry.discovered.clone());
        let (conditions, scope) = (registry.conditions.get(), Scope::of_registry(registry));
        Some(Self { meta, state, conditions, scope, versions: None })
    }

    /// Returns the Component `name`.
    pub fn component(cache: &Cache, name: &ObjectName) -> Option<Self> {
        // Another actor writes the status of a Component with a package.
        let component = cache.components.get(name).filter(|component| component.package.is_none())?;
        let (meta, state) = (component.meta.clone(), component.discovered.clone());
        Some(Self {
            meta,
            state,
            conditions: component.conditions.get(),
            scope: Scope::of_component(cache, component),
            versions: component.release.as_ref().map(|_| {
                let versions = cache.component_versions.by(&IndexKey::Component(name.clone()));
                versions.map(|version| version.tag.to_string()).collect()
            }),
        })
    }
}

/// What the repositories of a scope contain.
#[derive(Clone, Debug, PartialEq)]
pub enum Source {
    /// The descriptors of OCM components.
    Descriptors,
    /// The plain Helm chart of a Component.
    Chart {
        /// The Component.
        component: ObjectName,
        /// The chart's repository on the host.
        repository: String,
        /// The Helm repository, if the chart is not in an OCI registry.
        index: Option<Box<api::HelmRepository>>,
        /// Whether only the highest version gets a ComponentVersion.
        is_highest_only: bool,
    },
}

/// The prefix and the name of an OCM component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Location<'a> {
    /// The path before `component-descriptors`.
    pub prefix: Option<&'a str>,
    /// The name of the component.
    pub name: &'a str,
}

impl<'a> Location<'a> {
    /// Returns `None` if `repository` has no descriptors.
    pub fn of(repository: &'a str) -> Option<Self> {
        split(repository).map(|(prefix, name)| Self { prefix, name })
    }

    /// Returns `spec.repository` of its Component, as SolAr writes it.
    pub fn component_repository(self) -> String {
        self.prefix.map_or_else(|| self.name.to_owned(), |prefix| format!("{prefix}/{}", self.name))
    }
}

/// What one actor discovers.
#[derive(Clone, Debug, PartialEq)]
pub struct Scope {
    /// The Registry that is read.
    pub registry: Arc<CachedRegistry>,
    /// What its repositories contain.
    pub source: Source,
    /// The time between scans; `None` if only webhooks cause them.
    pub interval: Option<Duration>,
    pub(super) range: Option<Range>,
    /// Changes with the specs.
    pub(super) mark: String,
}

fn invalid(field: &str, why: impl std::fmt::Display) -> Wanted {
    Wanted::no(TYPE, INVALID_SPEC, format!("{field}: {why}"))
}

impl Scope {
    pub(super) fn of_registry(registry: &Arc<CachedRegistry>) -> Option<Result<Self, Wanted>> {
        let Settings { interval, filter, webhook_path, webhook_secret } = &registry.discovery;
        let build = || {
            if interval.is_none() && (webhook_path.is_none() || webhook_secret.is_none()) {
                return Err(invalid(
                    "Nothing starts a scan",
                    "set spec.scanInterval, or spec.webhookPath with spec.webhookSecretRef",
                ));
            }
            let range = filter
                .semver
                .as_deref()
                .map(Range::parse)
                .transpose()
                .map_err(|why| invalid("spec.discovery.semver", why))?;
            filter
                .components
                .iter()
                .try_for_each(|name| check_repository(name))
                .map_err(|why| invalid("spec.discovery.components", why))?;
            let mark = format!("{} {}", registry.meta.uid, registry.meta.generation);
            Ok(Self {
                registry: registry.clone(),
                source: Source::Descriptors,
                interval: *interval,
                range,
                mark,
            })
        };
        (registry.discovery != Settings::default()).then(build)
    }

    pub(super) fn of_component(cache: &Cache, component: &CachedComponent) -> Option<Result<Self, Wanted>> {
        let Meta { name, uid, generation, .. } = &component.meta;
        let build = |range| {
            let range = Range::parse(range).map_err(|why| invalid("spec.semver", why))?;
            component.registry.validate().map_err(|why| invalid("spec.registry", why))?;
            let (host, index) = (&component.registry.host, component.helm_repository.clone());
            let repository = if let Some(index) = &index {
                let (named, path) = crate::access::host::split_repository(&index.url);
                if named != **host {
                    return Err(invalid("spec.helmRepository.url", "its host is not spec.registry"));
                }
                path.to_lowercase()
            } else {
                let repository = component.repository_on_host();
                check_repository(&repository).map_err(|why| invalid("spec.repository", why))?;
                repository
            };
            let is_highest_only = index.is_some() || component.release.is_some();
            let registry = serving(cache, &name.namespace, host, &repository).ok_or_else(|| {
                let message = format!("No Registry in namespace {} serves {host}/{repository}: create one with the hostname {host}", name.namespace);
                Wanted::no(TYPE, REGISTRY_NOT_CONFIGURED, message)
            })?;
            // Both decide which versions a scan reads or copies.
            let owner = component.release.as_ref().and_then(|(release, _)| cache.releases.get(release));
            let withdrawn = owner.map_or(&[][..], |release| release.withdrawn_versions());
            let copies = index.as_ref().and_then(|index| super::copy_target(cache, registry, index).ok());
            let copies = copies.map(|it| it.hostname.to_string());
            let (own, edits) = (&registry.meta.uid, registry.meta.generation);
            Ok(Self {
                mark: format!("{uid} {generation} {own} {edits} {withdrawn:?} {copies:?}"),
                interval: Some(registry.discovery.interval.unwrap_or(CHART_INTERVAL)),
                registry: registry.clone(),
                source: Source::Chart { component: name.clone(), repository, index, is_highest_only },
                range: Some(range),
            })
        };
        component.semver.as_deref().map(build)
    }

    /// Returns the repositories that the specs name, or `None` if the catalog has to list them.
    pub(super) fn named(&self) -> Option<Vec<String>> {
        let Source::Chart { repository, .. } = &self.source else {
            let names = &self.registry.discovery.filter.components;
            let whole = |name: &String| {
                if split(name).is_some() { name.clone() } else { format!("{DESCRIPTORS}/{name}") }
            };
            return (!names.is_empty())
                .then(|| names.iter().map(|name| self.registry.hostname.repository(&whole(name))).collect());
        };
        Some(vec![repository.clone()])
    }

    /// Returns whether `repository` is scanned. The name may come from a catalog or a webhook.
    pub fn has(&self, repository: &str) -> bool {
        let api::DiscoveryFilter { include, exclude, .. } = &self.registry.discovery.filter;
        let is_selected = |Location { name, .. }| {
            let is_in = |patterns: &[String]| patterns.iter().any(|pattern| matches(pattern, name));
            (include.is_empty() || is_in(include)) && !is_in(exclude)
        };
        (check_repository(repository).is_ok() || self.helm_repository().is_some())
            && is_within(repository, &self.registry.hostname.path)
            && self.named().is_none_or(|named| named.iter().any(|it| it == repository))
            && (self.source != Source::Descriptors || Location::of(repository).is_some_and(is_selected))
    }

    /// Returns the Component and its Helm repository, if the chart is in one.
    pub fn helm_repository(&self) -> Option<(&ObjectName, &api::HelmRepository)> {
        let Source::Chart { component, index, .. } = &self.source else { return None };
        Some((component, index.as_deref()?))
    }

    /// Returns the version that `tag` stands for. A tag cannot contain `+`, and OCM and Helm replace it differently.
    pub fn version(&self, tag: &str) -> String {
        match self.source {
            Source::Descriptors => tag
                .rsplit_once(".build-")
                .map_or_else(|| tag.to_owned(), |(version, build)| format!("{version}+{build}")),
            Source::Chart { .. } => tag.replace('_', "+"),
        }
    }

    /// Returns whether `version` is outside the range, so that scans do not read it.
    pub fn passes_over(&self, version: &str) -> bool {
        self.range.as_ref().zip(range::version(version)).is_some_and(|(range, it)| !range.contains(&it))
    }

    /// Returns the tags of `repository` that are versions in the range, the highest first, and the others.
    pub(super) fn select(
        &self,
        repository: &str,
        tags: impl IntoIterator<Item = String>,
    ) -> (Vec<String>, Passed) {
        let (mut versions, mut others) = (Vec::new(), Vec::new());
        for tag in tags {
            match check_tag(&tag).ok().and_then(|()| range::version(&self.version(&tag))) {
                Some(version) => versions.push((version, tag)),
                None => others.push(tag),
            }
        }
        versions.sort_unstable_by(|one, other| other.cmp(one));
        let (inside, outside): (Vec<_>, Vec<_>) = versions
            .into_iter()
            .partition(|(it, _)| self.range.as_ref().is_none_or(|range| range.contains(it)));
        let named =
            |tag| if self.source == Source::Descriptors { format!("{repository}:{tag}") } else { tag };
        let passed = Passed {
            outside: Sample::of(outside.into_iter().map(|(_, tag)| named(tag))),
            others: Sample::of(others.into_iter().map(named)),
        };
        (inside.into_iter().map(|(_, tag)| tag).collect(), passed)
    }
}

/// Returns whether `name` matches `pattern`, in which `*` stands for any text.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == name };
    let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = name.strip_prefix(start).and_then(|name| name.strip_suffix(end));
    inner
        .and_then(|inner| middle.split('*').try_fold(inner, |left, part| Some(left.split_once(part)?.1)))
        .is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_text() {
        for (pattern, expected) in [
            ("*", true),
            ("a.org/*", true),
            ("*/b/*", true),
            ("a*b*c", true),
            ("a.org", false),
            ("*b", false),
            ("a*c*c", false),
        ] {
            assert_eq!(matches(pattern, "a.org/b/c"), expected, "{pattern}");
        }
    }

    #[test]
    fn the_interval_is_any_go_duration_from_a_second_on() {
        for (text, seconds) in [("30m", 1_800), ("1.5h30m", 7_200), ("1s1h", 3_601), ("5µs", 1)] {
            let spec = api::RegistrySpec { scan_interval: Some(text.to_owned()), ..Default::default() };
            assert_eq!(Settings::of(&spec).interval, Some(Duration::from_secs(seconds)), "{text}");
        }
    }
}
