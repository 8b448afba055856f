//! Finds the address of a component descriptor.

use std::str::FromStr as _;

use oci_names::Digest;

use crate::access::hostname::Hostname;
use crate::component::CachedComponent;
use crate::component_version::CachedComponentVersion;
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::registry::serving;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

use super::table::AvailabilityFinding;

/// The path segment that precedes the names of component descriptors.
pub(crate) const DESCRIPTORS: &str = "component-descriptors";

/// The manifest of a component descriptor, and the Registry with the credentials for its host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// Host, normalised and valid.
    pub host: Box<str>,
    /// Repository on that host.
    pub repository: Box<str>,
    /// Digest, in valid form.
    pub digest: Box<str>,
    /// The Registry, in the namespace of the ComponentVersion.
    pub registry: ObjectName,
    /// Changes with the address and with the spec of the Registry.
    pub mark: PayloadHash,
}

impl Subject {
    /// Returns host, repository and digest as one reference.
    pub fn reference(&self) -> String {
        format!("{}/{}@{}", self.host, self.repository, self.digest)
    }
}

/// Returns the descriptor to check for `version`.
///
/// # Errors
/// Returns the finding for a missing or malformed part, with a sentence that says how to correct it.
pub fn subject(cache: &Cache, version: &CachedComponentVersion) -> Result<Subject, AvailabilityFinding> {
    let descriptor = &version.descriptor;
    let Some(digest) = descriptor.digest.as_deref() else {
        return Err(AvailabilityFinding::NoDigest(
            "spec.digest is not set, so nothing can be looked for: set it to the digest of the component descriptor's \
             manifest"
                .to_owned(),
        ));
    };
    if Digest::from_str(digest).is_err() {
        return Err(AvailabilityFinding::NoDigest(format!(
            "spec.digest {digest:?} is not a digest: it must be sha256: with 64 lower-case hex digits, or sha512: with 128"
        )));
    }
    let component = cache.components.get(&version.component);
    let named = descriptor.registry.as_ref().or(component.map(|component| &component.registry));
    let Some(named) = named else {
        return Err(AvailabilityFinding::NoRegistry(format!(
            "spec.registry is not set, and Component {} does not exist: set the field or create the Component",
            version.component
        )));
    };
    if let Err(problem) = named.validate() {
        return Err(AvailabilityFinding::Failed(format!(
            "the registry of the descriptor is invalid: {problem}"
        )));
    }
    let namespace = &version.meta.name.namespace;
    let no_registry = || {
        AvailabilityFinding::NoRegistry(format!(
            "no Registry in namespace {namespace} has the hostname {named}: create one"
        ))
    };
    if cache.registries.count(&IndexKey::host(namespace, &named.host)) == 0 {
        return Err(no_registry());
    }
    let repository = match &descriptor.chart {
        Some(chart) => chart.to_string(),
        None => descriptor_repository(version, component.map(AsRef::as_ref), named)?,
    };
    let registry = serving(cache, namespace, &named.host, &repository).ok_or_else(no_registry)?;
    let mark = format!("{named} {repository} {digest} {} {}", registry.meta.uid, registry.meta.generation);
    Ok(Subject {
        host: named.host.clone(),
        repository: repository.into(),
        digest: digest.into(),
        registry: registry.meta.name.clone(),
        mark: PayloadHash::of_bytes(mark.as_bytes()),
    })
}

/// Returns the repository of the descriptor on the host of `named`.
fn descriptor_repository(
    version: &CachedComponentVersion,
    component: Option<&CachedComponent>,
    named: &Hostname,
) -> Result<String, AvailabilityFinding> {
    let descriptor = &version.descriptor;
    let name = match (descriptor.component_name.as_deref(), component) {
        (Some(name), _) => name,
        (None, None) => {
            return Err(AvailabilityFinding::Failed(format!(
                "spec.componentName is not set, and Component {} does not exist: set the field or create the Component",
                version.component
            )));
        }
        (None, Some(component)) => split(&component.repository).map(|(_, name)| name).ok_or_else(|| {
            AvailabilityFinding::Failed(format!(
                "spec.componentName is not set, and the repository {:?} of Component {} has no component name after \
                 {DESCRIPTORS}/: set spec.componentName",
                component.repository, version.component
            ))
        })?,
    };
    // The prefix of the Component says nothing about other hosts and other components.
    let inherited = component
        .filter(|component| component.registry == *named)
        .and_then(|component| split(&component.repository))
        .and_then(|(prefix, its_name)| prefix.filter(|_| its_name == name));
    let stated = descriptor.prefix(name).map_err(|repository| {
        AvailabilityFinding::Failed(format!(
            "spec.repository {repository:?} does not end with the component name {name:?}: correct one of them"
        ))
    })?;
    let repository = match stated.or(inherited).filter(|prefix| !prefix.is_empty()) {
        Some(namespace) => format!("{namespace}/{DESCRIPTORS}/{name}"),
        None => format!("{DESCRIPTORS}/{name}"),
    };
    Ok(named.repository(&repository))
}

/// Splits the repository of a component's descriptors into its prefix, if it has one, and the name of the component.
pub(crate) fn split(repository: &str) -> Option<(Option<&str>, &str)> {
    let repository = repository.trim_matches('/');
    let (prefix, name) = match repository.strip_prefix(DESCRIPTORS).and_then(|rest| rest.strip_prefix('/')) {
        Some(name) => (None, name),
        None => {
            repository.split_once("/component-descriptors/").map(|(prefix, name)| (Some(prefix), name))?
        }
    };
    Some((prefix, name.trim_matches('/'))).filter(|(_, name)| !name.is_empty())
}
