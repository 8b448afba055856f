//! The cached part of a ComponentVersion.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api as api;

use crate::access::hostname::{self, Hostname};
use crate::discovery::{self, ARCHIVE_HOST_ANNOTATION, Change, Origin};
use crate::naming::hash::{PayloadHash, hash8};
use crate::naming::identity;
use crate::naming::object::{Meta, ObjectName, annotation};
use crate::store::actor::ActorKind;
use crate::store::interner::Interner;
use crate::store::packed::Packed;
use crate::store::table::{CachedObject, IndexKey};

/// The actors of ComponentVersions.
pub const COMPONENT_VERSION: ActorKind = ActorKind("ComponentVersion");

/// A ComponentVersion.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedComponentVersion {
    /// Metadata.
    pub meta: Meta,
    /// The component, in the version's namespace.
    pub component: ObjectName,
    /// Whether `spec.componentRef` names it. Otherwise it does not have to exist.
    pub needs_component: bool,
    /// Version tag.
    pub tag: Box<str>,
    /// Hash of the resources.
    pub resources: PayloadHash,
    /// The [addresses](hostname::address) of all resources, each with its first resource.
    pub repositories: BTreeMap<Box<str>, Box<str>>,
    /// The resource that is installed.
    pub entrypoint: api::Entrypoint,
    /// The name of the entrypoint's chart; empty if there is no such resource.
    pub chart: Box<str>,
    /// The [address](hostname::address) of that chart; empty if there is no such resource.
    pub chart_address: Box<str>,
    /// The version of that chart, or else the tag.
    pub chart_version: Box<str>,
    /// Identifies what it installs, wherever that is stored: the version of the chart, and the tags or digests of all resources.
    pub version_hash: Box<str>,
    /// Whether that chart is named by its digest.
    pub is_pinned: bool,
    /// Address of the component descriptor.
    pub descriptor: DescriptorLocation,
    /// Its chart, if that is a copy that discovery has made.
    pub copy: Option<Box<ChartCopy>>,
    /// The host that its archive was downloaded from, unless that is the host of its Helm repository.
    pub archive_host: Option<Box<str>>,
    /// The digest that the index of its Helm repository had for it.
    pub index_digest: Option<Box<str>>,
    /// Whether it has an owner reference. A restore drops these.
    pub has_owner: bool,
    /// Value of the availability recheck annotation.
    pub recheck: Option<Box<str>>,
    /// Who has written it.
    pub origin: Origin,
    /// Status as stored.
    pub status: Packed<api::ComponentVersionStatus>,
}

/// A chart that discovery has copied from a local blob or a Helm repository, on the host of its descriptor.
#[derive(Clone, Debug, PartialEq)]
pub struct ChartCopy {
    /// Its repository on that host.
    pub repository: String,
    /// Its digest.
    pub digest: oci_names::Digest,
}

impl ChartCopy {
    fn of(chart: &api::ResourceAccess, namespace: &str) -> Option<Self> {
        let (_, repository) = crate::access::host::split_repository(&chart.repository);
        let digest = chart.tag.strip_prefix('@')?.parse().ok()?;
        (crate::charts::layout::component_namespace(&repository)? == namespace)
            .then_some(Self { repository, digest })
    }
}

/// The address of a component descriptor as the ComponentVersion specifies it. Empty fields count as absent.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DescriptorLocation {
    /// Host and path.
    pub registry: Option<Hostname>,
    /// Repository that precedes the component descriptors, without slashes at the ends.
    pub namespace: Option<Box<str>>,
    /// That prefix and the name of the component as one path.
    pub repository: Option<Box<str>>,
    /// Name after `component-descriptors/`.
    pub component_name: Option<Box<str>>,
    /// Digest of the manifest.
    pub digest: Option<Box<str>>,
    /// The repository of the entrypoint on the host, if it has that digest: a plain chart is its own descriptor.
    pub chart: Option<Box<str>>,
}

impl DescriptorLocation {
    /// Returns the prefix that the version states for the descriptors of the component `name`. It may be empty.
    ///
    /// # Errors
    /// Returns `spec.repository` if the prefix depends on it, and it does not end with `name`.
    pub fn prefix(&self, name: &str) -> Result<Option<&str>, &str> {
        fn before<'a>(path: &'a str, end: &str) -> Option<&'a str> {
            let start = path.strip_suffix(end)?;
            if start.is_empty() { Some(start) } else { start.strip_suffix('/') }
        }
        let (None, Some(repository)) = (&self.namespace, self.repository.as_deref()) else {
            return Ok(self.namespace.as_deref());
        };
        let prefix = before(repository, name).ok_or(repository)?;
        // The repository of a Component has this segment, and may have been copied.
        Ok(Some(before(prefix, super::availability::DESCRIPTORS).unwrap_or(prefix)))
    }
}

impl From<&api::ComponentVersionSpec> for DescriptorLocation {
    fn from(spec: &api::ComponentVersionSpec) -> Self {
        fn filled(text: Option<&str>) -> Option<&str> {
            text.map(str::trim).filter(|text| !text.is_empty())
        }
        fn path(text: Option<&str>) -> Option<&str> {
            filled(text).map(|text| text.trim_matches('/')).filter(|text| !text.is_empty())
        }
        let digest = filled(spec.digest.as_deref());
        let chart = spec.resources.get(&spec.entrypoint.resource_name);
        let chart = chart.filter(|chart| digest.is_some() && chart.tag.strip_prefix('@') == digest);
        let (host, chart) =
            chart.map(|chart| crate::access::host::split_repository(&chart.repository)).unzip();
        Self {
            chart: chart.map(Into::into),
            registry: host.as_deref().or(filled(spec.registry.as_deref())).map(Hostname::parse),
            namespace: path(spec.namespace.as_deref()).map(Into::into),
            repository: path(spec.repository.as_deref()).map(Into::into),
            component_name: path(spec.component_name.as_deref()).map(Into::into),
            digest: digest.map(Into::into),
        }
    }
}

impl From<&api::ComponentVersion> for CachedComponentVersion {
    fn from(version: &api::ComponentVersion) -> Self {
        let meta = Meta::of(&version.metadata);
        let spec = &version.spec;
        let mut repositories = BTreeMap::new();
        for (name, resource) in &spec.resources {
            let address = hostname::address(&resource.repository);
            repositories.entry(Box::from(address)).or_insert_with(|| Box::from(name.as_str()));
        }
        let chart = spec.resources.get(&spec.entrypoint.resource_name);
        let origin = Origin::of(&version.metadata);
        let is_discovered = matches!(origin, Origin::Discovery(_));
        let copy =
            chart.filter(|_| is_discovered).and_then(|chart| ChartCopy::of(chart, &meta.name.namespace));
        let helm = chart.and_then(|chart| chart.helm.as_ref()).filter(|helm| !helm.version.is_empty());
        let is_pinned = chart.is_some_and(|chart| chart.tag.contains('@'));
        let chart_address = chart.map(|chart| hostname::address(&chart.repository)).unwrap_or_default();
        let chart = chart.map(|chart| identity::chart_name(&chart.repository, chart.helm.as_ref()));
        // A revision has no tag of its own, so that does not count.
        let tags = spec.resources.values().map(|it| &*it.tag).chain(helm.map(|it| &*it.version));
        Self {
            version_hash: hash8(&tags.collect::<Vec<_>>().join(" ")).into(),
            chart: chart.unwrap_or_default().into(),
            chart_address: chart_address.into(),
            chart_version: helm.map_or(&spec.tag, |helm| &helm.version).as_str().into(),
            is_pinned,
            component: meta.name.sibling(spec.component()),
            needs_component: !spec.component_ref.is_empty(),
            tag: spec.tag.as_str().into(),
            resources: PayloadHash::of(&spec.resources),
            repositories,
            entrypoint: spec.entrypoint.clone(),
            descriptor: DescriptorLocation::from(spec),
            archive_host: annotation(&version.metadata, ARCHIVE_HOST_ANNOTATION),
            index_digest: annotation(&version.metadata, api::names::INDEX_DIGEST_ANNOTATION),
            has_owner: version.metadata.owner_references.as_ref().is_some_and(|owners| !owners.is_empty()),
            recheck: annotation(&version.metadata, api::names::AVAILABILITY_RECHECK_ANNOTATION),
            origin,
            copy: copy.map(Box::new),
            status: version.status.as_ref().map(Packed::of).unwrap_or_default(),
            meta,
        }
    }
}

impl CachedComponentVersion {
    /// Returns whether discovery has made it from the tag, or from the entry of an index, with this `digest`.
    pub fn was_made_from(&self, digest: &str) -> bool {
        let Origin::Discovery(label) = &self.origin else { return false };
        match &self.index_digest {
            Some(own) => **own == *digest,
            None => discovery::change(self.descriptor.digest.as_deref(), label, digest) == Change::Same,
        }
    }

    /// Returns the other digest that its repository has for it now.
    pub fn moved_to(&self) -> Option<String> {
        self.status.get().tag_digest.filter(|digest| !self.was_made_from(digest))
    }

    /// Returns the RenderArtifact of its chart, if that is a copy from a Helm repository.
    pub fn copy_artifact(&self) -> Option<ObjectName> {
        let (name, copy) =
            (&self.meta.name, self.copy.as_ref().filter(|_| self.descriptor.component_name.is_none())?);
        let tag = crate::discovery::helm_copy_tag(&copy.digest);
        let host = &self.descriptor.registry.as_ref()?.host;
        Some(name.sibling(crate::naming::names::artifact(&name.namespace, host, &copy.repository, &tag)))
    }
}

impl CachedObject for CachedComponentVersion {
    fn conditions(&self) -> Vec<Condition> {
        self.status.get().conditions
    }
    fn payload(&self) -> Option<PayloadHash> {
        Some(self.resources)
    }
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.meta.name);
        with.name(&mut self.component);
    }
    fn index(&self) -> Vec<IndexKey> {
        let namespace = &self.meta.name.namespace;
        let mut keys =
            vec![IndexKey::Component(self.component.clone()), IndexKey::Namespace(namespace.clone())];
        // A version without a host of its own is found through its Component.
        keys.extend(self.descriptor.registry.iter().map(|named| IndexKey::host(namespace, &named.host)));
        keys.extend(
            crate::component::package::artifact(self)
                .or_else(|| self.copy_artifact())
                .map(IndexKey::Artifact),
        );
        keys
    }
}
