//! The cached part of a Component.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api as api;

use crate::access::hostname::Hostname;
use crate::discovery;
use crate::naming::object::{ControllerRef, Meta, ObjectName};
use crate::package_revision::package_name;
use crate::store::interner::Interner;
use crate::store::packed::Packed;
use crate::store::table::{CachedObject, IndexKey};

/// A Component.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedComponent {
    /// Metadata.
    pub meta: Meta,
    /// Host and path of the component's registry.
    pub registry: Hostname,
    /// Repository below that path.
    pub repository: Box<str>,
    /// The range of chart versions to discover.
    pub semver: Option<Box<str>>,
    /// The Helm repository with the chart.
    pub helm_repository: Option<Box<api::HelmRepository>>,
    /// The name and the uid of the Release whose `spec.chart` it stands for.
    pub release: Option<(ObjectName, Box<str>)>,
    /// The package whose revisions become charts, as [`IndexKey::Package`] names it.
    pub package: Option<ObjectName>,
    /// The annotations and the status for discovery.
    pub discovered: discovery::State,
    /// Conditions as stored.
    pub conditions: Packed<Vec<Condition>>,
}

impl CachedComponent {
    /// Returns the repository with the path of the registry.
    pub fn repository_on_host(&self) -> String {
        self.registry.repository(self.repository.trim_matches('/'))
    }

    /// Returns whether the Release `owner` has created or adopted it for its `spec.chart`.
    pub(crate) fn belongs_to(&self, owner: &Meta) -> bool {
        self.release.as_ref().is_some_and(|(_, uid)| *uid == owner.uid)
    }
}

impl From<&api::Component> for CachedComponent {
    fn from(component: &api::Component) -> Self {
        let meta = Meta::of(&component.metadata);
        let status = component.status.as_ref();
        Self {
            package: component
                .spec
                .package
                .as_ref()
                .map(|it| meta.name.sibling(package_name(&it.repository, &it.package_name))),
            helm_repository: component.spec.helm_repository.clone().map(Box::new),
            release: crate::release::shorthand::owner(&meta.name, ControllerRef::of(&component.metadata)),
            meta,
            registry: Hostname::parse(&component.spec.registry),
            repository: component.spec.repository.as_str().into(),
            semver: component.spec.semver.as_deref().map(Into::into),
            discovered: discovery::State::of(
                &component.metadata,
                status.and_then(|it| it.discovery.as_ref()),
            ),
            conditions: status.map(|status| Packed::of(&status.conditions)).unwrap_or_default(),
        }
    }
}

impl CachedObject for CachedComponent {
    fn conditions(&self) -> Vec<Condition> {
        self.conditions.get()
    }
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.meta.name);
    }
    fn index(&self) -> Vec<IndexKey> {
        let (namespace, host) = (&self.meta.name.namespace, &self.registry.host);
        let places = [
            IndexKey::host(namespace, host),
            discovery::location_key(namespace, host, &self.repository_on_host()),
        ];
        let owner = self.release.clone().map(|(release, _)| IndexKey::Release(release));
        let copier = self.helm_repository.as_ref().map(|_| IndexKey::Namespace(namespace.clone()));
        places
            .into_iter()
            .chain(self.package.clone().map(IndexKey::Package))
            .chain(owner)
            .chain(copier)
            .collect()
    }
}
