//! Which registry credentials an object may use.
//!
//! The Registry and the ReferenceGrant come from the cache. The Secret is read from the API server for each attempt;
//! attempts within a second share one read.
//! Credentials are sent only to the host that the Registry names. For any other host the result is an error, and no
//! request is made.

use std::sync::{Arc, PoisonError};

use k8s_openapi::api::core::v1::Secret;
use oci_registry::{Credentials, Endpoint, OciError, OciErrorKind, Operation};
use solar_core::access::credential::{self, CredentialError};
use solar_core::charts::coordinates::Coordinates;
use solar_core::delivery::cause::Cause;
use solar_core::naming::object::ObjectName;
use solar_core::registry::CachedRegistry;
use solar_core::relations::grant;
use solar_core::render_artifact::CachedRenderArtifact;
use solar_core::store::cache::Cache;
use thiserror::Error;

use super::app::App;
use crate::adapters::kubernetes::ApiError;

/// Why a registry may not be used.
#[derive(Debug, Error)]
pub enum AccessError {
    /// `spec.registryRef` names no Registry.
    #[error("no Registry is named in spec.registryRef: name one whose hostname is {host}")]
    NoRegistry {
        /// The host.
        host: String,
    },
    /// The Registry does not exist.
    #[error("Registry {0} does not exist: create it with the hostname that the chart was pushed to")]
    RegistryNotFound(ObjectName),
    /// No ReferenceGrant allows the reference.
    #[error(
        "no ReferenceGrant in namespace {} lets {kind} objects of namespace {namespace} refer to Registry {registry}: \
         create one from {} to Registry", registry.namespace, grant::kinds_beside(kind)
    )]
    NotGranted {
        /// Kind of the referrer.
        kind: &'static str,
        /// Namespace of the referrer.
        namespace: String,
        /// The Registry.
        registry: ObjectName,
    },
    /// The grant for a Registry does not reach this repository.
    #[error(
        "the ReferenceGrant for Registry {registry} only reaches the charts of namespace {namespace}, and {repository} is \
         not among them: use a repository below {namespace}/"
    )]
    ForeignChart {
        /// Namespace of the referrer.
        namespace: String,
        /// The Registry.
        registry: ObjectName,
        /// The repository.
        repository: String,
    },
    /// The Registry names another host.
    #[error(
        "Registry {registry} has the hostname {has}, but the chart is stored on {wanted}: set the hostname back, or create \
         another Registry with the hostname {wanted} beside it. If both are one registry, an entry for {wanted} in the \
         Registry's Secret is enough"
    )]
    OtherHost {
        /// The Registry.
        registry: ObjectName,
        /// The Registry's host.
        has: String,
        /// The host that the chart is stored on.
        wanted: String,
    },
    /// The Registry's hostname is not valid.
    #[error("the hostname of Registry {registry} is not valid: {problem}")]
    InvalidHost {
        /// The Registry.
        registry: ObjectName,
        /// Why it is not valid.
        problem: String,
    },
    /// The Secret does not exist.
    #[error("Secret {0} does not exist: create it with the registry's credentials")]
    SecretNotFound(ObjectName),
    /// The name is not valid for a Secret.
    #[error(
        "no Secret can be called {:?}: correct the reference to it (lower-case letters, digits, '-' and '.')", .0.name
    )]
    SecretName(ObjectName),
    /// The Secret holds no credentials for the host.
    #[error("Secret {secret}: {error}")]
    Secret {
        /// The Secret.
        secret: ObjectName,
        /// What is wrong with the Secret.
        error: CredentialError,
    },
    /// No Registry allows a basic-auth or Opaque Secret to be used for the host.
    #[error(
        "Secret {secret} does not say which host it is for, and no Registry in its namespace with the hostname {host} \
         names it: create such a Registry, or use a Secret of type kubernetes.io/dockerconfigjson"
    )]
    UnboundSecret {
        /// The Secret.
        secret: ObjectName,
        /// The host.
        host: String,
    },
    /// The Secret in `spec.signingSecretRef` gives no keys.
    #[error(
        "the signing Secret {secret} cannot be used, because {problem}: give it one or two entries from \
         `openssl rand -hex 32`"
    )]
    SigningSecret {
        /// The Secret.
        secret: ObjectName,
        /// What is wrong with it.
        problem: String,
    },
    /// The Secret could not be read.
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl AccessError {
    /// Returns the Secret, if one is at fault.
    pub fn cause(&self) -> Option<Cause> {
        match self {
            Self::SecretNotFound(secret)
            | Self::Secret { secret, .. }
            | Self::SigningSecret { secret, .. }
            | Self::UnboundSecret { secret, .. } => {
                Some(Cause::Secret { name: secret.clone(), registry: None })
            }
            _ => None,
        }
    }
}

/// Returns the cause that blames the host of `error`, or the repository that a push has not found there.
pub fn failing_host(error: &OciError) -> Cause {
    let is_push = matches!(error.operation, Operation::PushBlob | Operation::PushManifest);
    match &error.kind {
        OciErrorKind::Rejected { code: Some(code), .. } if is_push && code == "NAME_UNKNOWN" => {
            Cause::NoRepository(format!("{}/{}", error.host, error.repository).into())
        }
        _ => Cause::Host { host: (*error.host).into(), is_plain: false },
    }
}

/// Returns the cause that blames the Secret of `registry`, if it names one.
pub fn refused_secret(cache: &Cache, registry: Option<&ObjectName>) -> Option<Cause> {
    let name = cache.registries.get(registry?)?.solar_secret.clone()?;
    Some(Cause::Secret { name, registry: None })
}

/// Returns the Secret of `registry` if `error` refuses its credentials, or else the host.
pub fn cause_of(app: &App, error: &OciError, registry: Option<&ObjectName>) -> Option<Cause> {
    if error.is_unauthorized() {
        refused_secret(&app.cache.read(), registry)
    } else {
        Some(failing_host(error))
    }
}

/// Returns the endpoint on `base_url` with the credentials of `registry`, for an object of `kind` in `namespace`.
pub async fn endpoint(
    app: &App,
    kind: &'static str,
    namespace: &Arc<str>,
    registry: Option<&ObjectName>,
    base_url: &str,
    repository: &str,
) -> Result<Endpoint, AccessError> {
    let registry = registry.ok_or_else(|| AccessError::NoRegistry { host: base_url.to_owned() })?;
    let cached = granted(app, kind, namespace, registry)?;
    let other_host = |wanted| AccessError::OtherHost {
        registry: registry.clone(),
        has: cached.hostname.to_string(),
        wanted,
    };
    if *cached.hostname.host != *base_url {
        return Err(other_host(base_url.to_owned()));
    }
    cached.hostname.validate().map_err(|problem| AccessError::InvalidHost {
        registry: registry.clone(),
        problem: problem.to_string(),
    })?;
    if !cached.serves(namespace, repository) {
        if registry.namespace != *namespace && cached.serves(&registry.namespace, repository) {
            let (namespace, repository) = (namespace.to_string(), repository.to_owned());
            return Err(AccessError::ForeignChart { namespace, registry: registry.clone(), repository });
        }
        return Err(other_host(format!("{base_url}/{repository}")));
    }
    let credentials = match &cached.solar_secret {
        None => Credentials::Anonymous,
        Some(secret) => {
            let found = read_secret(app, secret).await?;
            let mut last = app.last_secrets.lock().unwrap_or_else(PoisonError::into_inner);
            last.remember(&app.cache.read(), &cached, &found, app.now());
            drop(last);
            credentials_in(&found, secret, base_url, repository)?
        }
    };
    Ok(Endpoint::anonymous(base_url, cached.plain_http).with_credentials(credentials))
}

/// Returns the cached Registry, if `kind` in `namespace` may refer to it.
fn granted(
    app: &App,
    kind: &'static str,
    namespace: &Arc<str>,
    registry: &ObjectName,
) -> Result<Arc<CachedRegistry>, AccessError> {
    let cache = app.cache.read();
    if !grant::allowed(&cache, kind, namespace, "Registry", &registry.namespace) {
        return Err(AccessError::NotGranted {
            kind,
            namespace: namespace.to_string(),
            registry: registry.clone(),
        });
    }
    cache.registries.get(registry).cloned().ok_or_else(|| AccessError::RegistryNotFound(registry.clone()))
}

/// Returns the credentials for a host from a task's own `secret`.
///
/// A basic-auth or Opaque Secret names no host. It is valid only for hosts whose Registry in that namespace refers to it.
pub async fn push_secret_credentials(
    app: &App,
    secret: &ObjectName,
    base_url: &str,
    repository: &str,
) -> Result<Credentials, AccessError> {
    let named = credential::is_named_for(&app.cache.read(), secret, base_url);
    let found = read_secret(app, secret).await?;
    if !named && credential::names_no_host(&found) {
        return Err(AccessError::UnboundSecret { secret: secret.clone(), host: base_url.to_owned() });
    }
    credentials_in(&found, secret, base_url, repository)
}

/// Returns the current endpoint of the Registry that `artifact` refers to, and its endpoint under the host of the tag, which
/// may be an earlier hostname. If the Registry was deleted together with its Secret, the last content of that Secret counts.
///
/// Requests to an earlier hostname are allowed only if the Secret has an entry for it.
pub async fn left_endpoints(app: &App, artifact: &CachedRenderArtifact) -> Option<[Endpoint; 2]> {
    let today =
        granted(app, "RenderArtifact", &artifact.meta.name.namespace, artifact.registry.as_ref()?).ok();
    let last = {
        let secrets = app.last_secrets.lock().unwrap_or_else(PoisonError::into_inner);
        secrets.left_for(&app.cache.read(), artifact)
    };
    let name = today.as_ref().or(last.as_ref().map(|(registry, _)| registry))?.solar_secret.clone()?;
    let (registry, found) = match read_secret(app, &name).await {
        Ok(found) => (today?, found),
        Err(AccessError::SecretNotFound(_)) => last?,
        Err(_) => return None,
    };
    let secret = registry.solar_secret.as_ref()?;
    let Coordinates { base_url, repository, .. } = &*artifact.coordinates;
    let is_for_one_host = credential::names_no_host(&found);
    if registry.hostname.validate().is_err()
        || !registry.serves(&artifact.meta.name.namespace, repository)
        || (is_for_one_host && *registry.hostname.host != **base_url)
    {
        return None;
    }
    let endpoint = |host: &str| {
        let credentials = credentials_in(&found, secret, host, repository).ok()?;
        Some(Endpoint::anonymous(host, registry.plain_http).with_credentials(credentials))
    };
    Some([endpoint(&registry.hostname.host)?, endpoint(base_url)?])
}

/// Returns a Secret that is at most a second old.
pub async fn read_secret(app: &App, secret: &ObjectName) -> Result<Secret, AccessError> {
    if !secret.is_possible() {
        return Err(AccessError::SecretName(secret.clone()));
    }
    let found = app.secret_reads.get(&app.api, secret, app.now()).await?;
    found.ok_or_else(|| AccessError::SecretNotFound(secret.clone()))
}

fn credentials_in(
    found: &Secret,
    secret: &ObjectName,
    base_url: &str,
    repository: &str,
) -> Result<Credentials, AccessError> {
    credential::of_secret(found, base_url, repository)
        .map_err(|error| AccessError::Secret { secret: secret.clone(), error })
}

/// Returns advice for a registry that answered 401 or 403 to the credentials of `registry`, or of the task's own
/// `secret`.
pub fn credentials_advice(
    cache: &Cache,
    registry: Option<&ObjectName>,
    secret: Option<&ObjectName>,
) -> String {
    match (registry, secret) {
        (Some(name), _) => {
            match cache.registries.get(name).and_then(|registry| registry.solar_secret.as_ref()) {
                Some(secret) => format!("check Secret {secret}, which Registry {name} names"),
                None => format!("name a Secret with credentials in spec.solarSecretRef of Registry {name}"),
            }
        }
        (None, Some(secret)) => format!("check Secret {secret}"),
        (None, None) => "name a Registry in spec.registryRef or a Secret in spec.pushSecretRef".to_owned(),
    }
}

/// Adds advice to a `message` about `error` if the registry has refused the credentials of `registry`.
pub fn with_advice(app: &App, message: String, error: &OciError, registry: Option<&ObjectName>) -> String {
    if !error.is_unauthorized() {
        return message;
    }
    format!("{message}; {}", credentials_advice(&app.cache.read(), registry, None))
}

/// Returns a fingerprint of the current Registry, grant and host. When it changes, another attempt makes sense.
pub fn fingerprint(cache: &Cache, kind: &str, namespace: &Arc<str>, registry: Option<&ObjectName>) -> String {
    let Some(registry) = registry else { return String::new() };
    let granted = grant::allowed(cache, kind, namespace, "Registry", &registry.namespace);
    match cache.registries.get(registry) {
        None => format!("{registry} absent {granted}"),
        Some(cached) => format!(
            "{registry} {} {} {} {:?} {granted}",
            cached.meta.uid, cached.hostname, cached.plain_http, cached.solar_secret
        ),
    }
}
