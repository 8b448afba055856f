//! The cached part of a Registry.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api as api;

use super::signing::SigningSecret;
use crate::access::hostname::{self, Hostname};
use crate::access::pull_access::PullAccess;
use crate::charts::coordinates::Coordinates;
use crate::charts::layout;
use crate::discovery;
use crate::naming::object::{Meta, ObjectName};
use crate::store::actor::ActorKind;
use crate::store::cache::Cache;
use crate::store::interner::Interner;
use crate::store::packed::Packed;
use crate::store::table::{CachedObject, IndexKey};

/// The actors of Registries.
pub const REGISTRY: ActorKind = ActorKind("Registry");

/// A Registry.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedRegistry {
    /// Metadata.
    pub meta: Meta,
    /// Host and path.
    pub hostname: Hostname,
    /// How the repositories of charts are named.
    pub layout: api::RepositoryLayout,
    /// Whether the registry uses plain HTTP.
    pub plain_http: bool,
    /// The Secret with push credentials, in the Registry's namespace.
    pub solar_secret: Option<ObjectName>,
    /// The Secret that signs bootstrap charts.
    pub signing: Option<SigningSecret>,
    /// The version of that Secret as stored.
    pub signing_secret_version: Option<String>,
    /// How target clusters pull.
    pub pull: Option<PullAccess>,
    /// Conditions as stored.
    pub conditions: Packed<Vec<Condition>>,
    /// The cause as stored.
    pub cause: Option<api::StatusCause>,
    /// What discovery reads.
    pub discovery: discovery::Settings,
    /// The annotations and the status for discovery.
    pub discovered: discovery::State,
}

/// Returns the Registry in `namespace` for `repository` on `host`. The longest path wins, and the first name among equals.
pub fn serving<'a>(
    cache: &'a Cache,
    namespace: &Arc<str>,
    host: &str,
    repository: &str,
) -> Option<&'a Arc<CachedRegistry>> {
    let on_host = cache.registries.by(&IndexKey::host(namespace, host));
    on_host
        .filter(|it| hostname::is_within(repository, &it.hostname.path))
        .min_by_key(|it| Reverse(it.hostname.path.len()))
}

/// Returns the pull Secret of each Registry in `namespace` that names one, by its hostname.
pub fn pull_secrets(cache: &Cache, namespace: &Arc<str>) -> BTreeMap<String, String> {
    let registries = cache.registries.by(&IndexKey::Namespace(namespace.clone()));
    registries.filter_map(|it| Some((it.hostname.to_string(), it.pull.as_ref()?.secret.clone()?))).collect()
}

impl CachedRegistry {
    /// Returns the repository on the host for a [chart path](layout).
    pub fn repository(&self, chart_path: &str) -> String {
        self.hostname.repository(&layout::arrange(self.layout, chart_path))
    }

    /// Returns the address to which a chart is pushed.
    pub fn coordinates(&self, chart_path: &str, tag: &str) -> Coordinates {
        Coordinates {
            base_url: (&*self.hostname.host).into(),
            repository: self.repository(chart_path).into(),
            tag: tag.into(),
        }
    }

    /// Returns whether the current hostname and layout lead to `coordinates`.
    pub fn pushes_to(&self, coordinates: &Coordinates) -> bool {
        *coordinates.base_url == *self.hostname.host
            && *coordinates.repository == *self.repository(&coordinates.chart_path())
    }

    /// Returns whether objects in `namespace` may use the credentials for `repository`. They may for their own charts, which
    /// may have been pushed before the path was changed. The Registry's namespace has its whole path. Any other one only has
    /// the folder with its name, without the charts of others.
    pub fn serves(&self, namespace: &str, repository: &str) -> bool {
        let owner = layout::namespace_of(repository);
        if *self.meta.name.namespace == *namespace {
            return hostname::is_within(repository, &self.hostname.path)
                || layout::is_for_targets_in(namespace, repository);
        }
        owner.map_or_else(
            || hostname::is_within(repository, &self.hostname.repository(namespace)),
            |it| it == namespace,
        )
    }
}

impl From<&api::Registry> for CachedRegistry {
    fn from(registry: &api::Registry) -> Self {
        let meta = Meta::of(&registry.metadata);
        let spec = &registry.spec;
        let signing_secret_version =
            registry.status.as_ref().and_then(|it| it.signing_secret_version.clone());
        let signing = spec.signing_secret_ref.as_ref().map(|secret| SigningSecret {
            name: meta.name.sibling(secret.name.as_str()),
            version: format!("{}@{}", secret.name, signing_secret_version.as_deref().unwrap_or_default()),
        });
        Self {
            signing,
            signing_secret_version,
            hostname: Hostname::parse(&spec.hostname),
            layout: spec.layout,
            plain_http: spec.plain_http,
            solar_secret: spec
                .solar_secret_ref
                .as_ref()
                .map(|secret| meta.name.sibling(secret.name.as_str())),
            pull: PullAccess::of_registry(spec),
            conditions: registry
                .status
                .as_ref()
                .map(|status| Packed::of(&status.conditions))
                .unwrap_or_default(),
            cause: registry.status.as_ref().and_then(|status| status.cause.clone()),
            discovery: discovery::Settings::of(spec),
            discovered: discovery::State::of(
                &registry.metadata,
                registry.status.as_ref().and_then(|it| it.discovery.as_ref()),
            ),
            meta,
        }
    }
}

impl CachedObject for CachedRegistry {
    fn conditions(&self) -> Vec<Condition> {
        self.conditions.get()
    }
    fn cause(&self) -> Option<api::StatusCause> {
        self.cause.clone()
    }
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.meta.name);
        self.solar_secret.iter_mut().for_each(|name| with.name(name));
    }
    fn index(&self) -> Vec<IndexKey> {
        vec![
            IndexKey::host(&self.meta.name.namespace, &self.hostname.host),
            IndexKey::Namespace(self.meta.name.namespace.clone()),
        ]
    }
}
