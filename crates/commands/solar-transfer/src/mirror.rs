//! `spec.mirrorRef` and `bootstrap --mirror`: lets a cluster pull all charts from the registry of its site.

use oci_registry::image_layout::mirror_path;
use serde_json::json;
use solar_api::{PullOptions, Registry, Target};
use solar_cluster::{Connection, get};
use solar_core::access::host;
use solar_core::naming::object::ObjectName;
use solar_core::registry::CachedRegistry;

/// The Registry of a site.
pub struct Mirror(pub CachedRegistry);

impl Mirror {
    /// Reads the Registry `named`, or else that in `spec.mirrorRef`.
    pub async fn read(
        connection: &Connection,
        target_name: &ObjectName,
        target: &Target,
        named: Option<ObjectName>,
    ) -> Result<Option<Self>, String> {
        let name = match (named, &target.spec.mirror_ref) {
            (Some(name), _) => name,
            (None, Some(mirror)) => ObjectName::referred(mirror, &target_name.namespace),
            (None, None) => return Ok(None),
        };
        let registry = CachedRegistry::from(&get::<Registry>(connection, &name).await?);
        registry
            .hostname
            .validate()
            .map_err(|error| format!("Registry {name} cannot be a mirror: {error}"))?;
        Ok(Some(Self(registry)))
    }

    fn base(&self) -> String {
        let CachedRegistry { hostname, plain_http, .. } = &self.0;
        let url = format!("oci://{}/{}", host::for_flux(&hostname.host, *plain_http), hostname.path);
        url.trim_end_matches('/').to_owned()
    }

    /// Returns the URL of the copy of a repository in `origin`.
    pub fn url(&self, origin: &CachedRegistry, repository: &str) -> String {
        let host = host::for_flux(&origin.hostname.host, origin.plain_http);
        format!("{}/{}", self.base(), mirror_path(&host, repository))
    }

    /// Returns the field `values` of the HelmRelease `bootstrap`, as YAML.
    pub fn values(&self) -> String {
        let mut mirror = json!({ "url": self.base(), "insecure": self.0.plain_http });
        if let Some(pull) = &self.0.pull {
            let secret = pull.secret.as_deref().map(|name| ("pullSecretName", name));
            for (field, text) in pull.options.iter().flat_map(PullOptions::fields).chain(secret) {
                mirror[field] = text.into();
            }
        }
        format!("  values:\n    mirror: {mirror}\n")
    }
}
