//! How a target cluster pulls from a registry.

use std::fmt;

use solar_api as api;

/// The pull secret and the other settings for a registry. At least one of them is set: a registry that needs none has no
/// `PullAccess`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PullAccess {
    /// Name of the pull secret; never empty.
    pub secret: Option<String>,
    /// The other settings; never empty.
    pub options: Option<api::PullOptions>,
}

impl PullAccess {
    /// Returns the settings of a Registry.
    pub fn of_registry(spec: &api::RegistrySpec) -> Option<Self> {
        let options = api::PullOptions {
            cert_secret_name: filled(spec.target_cert_secret_name.as_deref()),
            proxy_secret_name: filled(spec.target_proxy_secret_name.as_deref()),
            provider: filled(spec.target_provider.as_deref()).filter(|provider| provider != "generic"),
            service_account_name: filled(spec.target_service_account_name.as_deref()),
        };
        Self::new(spec.target_pull_secret_name.as_deref(), Some(&options))
    }

    /// Returns the settings of a resource in a RenderTask.
    pub fn of_resource(resource: &api::ResolvedResourceAccess) -> Option<Self> {
        Self::new(resource.pull_secret_name.as_deref(), resource.pull_options.as_ref())
    }

    fn new(secret: Option<&str>, options: Option<&api::PullOptions>) -> Option<Self> {
        let secret = filled(secret);
        let options = options.filter(|options| options.fields().next().is_some()).cloned();
        (secret.is_some() || options.is_some()).then_some(Self { secret, options })
    }
}

fn filled(text: Option<&str>) -> Option<String> {
    text.filter(|text| !text.is_empty()).map(Into::into)
}

impl fmt::Display for PullAccess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.secret.as_deref().unwrap_or("none"))?;
        let mut options = self.options.iter().flat_map(api::PullOptions::fields);
        options.try_for_each(|(name, value)| write!(f, " with {name} {value}"))
    }
}
