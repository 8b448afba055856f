//! Reads the keys of a Target, and converts the record of signatures in the status of a RenderArtifact.

use k8s_openapi::api::core::v1::Secret;
use oci_registry::StoredSignatures;
use solar_api::ChartSignatures;
use solar_core::naming::object::ObjectName;
use solar_render::TargetKeys;

use super::access::{self, AccessError};
use super::app::App;
use crate::adapters::kubernetes::ApiError;

/// Returns the keys of `target`. The caller has checked that it may use the Registry that names `secret`.
pub async fn keys(app: &App, secret: &ObjectName, target: &ObjectName) -> Result<TargetKeys, AccessError> {
    derive_keys(&read(app, secret).await?, secret, target)
}

/// Returns the version of `secret` for the status of its Registry, and why it cannot sign.
pub async fn inspect(app: &App, secret: &ObjectName) -> Result<(Option<String>, Option<String>), ApiError> {
    match read(app, secret).await {
        Ok(found) => {
            // The faults of a Secret are the same for every Target, so any name will do.
            let fault = derive_keys(&found, secret, secret).err().map(|error| error.to_string());
            Ok((found.metadata.resource_version, fault))
        }
        Err(AccessError::Api(error)) => Err(error),
        Err(error) => Ok((Some("absent".to_owned()), Some(error.to_string()))),
    }
}

async fn read(app: &App, secret: &ObjectName) -> Result<Secret, AccessError> {
    match access::read_secret(app, secret).await {
        Err(AccessError::SecretNotFound(_)) => Err(unusable(secret, "it does not exist".to_owned())),
        found => found,
    }
}

fn derive_keys(found: &Secret, secret: &ObjectName, target: &ObjectName) -> Result<TargetKeys, AccessError> {
    let entries = found.data.iter().flatten().map(|(name, value)| (name.as_str(), value.0.as_slice()));
    TargetKeys::derive(entries, &target.namespace, &target.name)
        .map_err(|error| unusable(secret, error.to_string()))
}

fn unusable(secret: &ObjectName, problem: String) -> AccessError {
    AccessError::SigningSecret { secret: secret.clone(), problem }
}

/// Returns whether `registry` signs bootstrap charts. That covers release charts, too, through their digests.
pub fn is_on_for(app: &App, registry: Option<&ObjectName>) -> bool {
    let cache = app.cache.read();
    registry.and_then(|name| cache.registries.get(name)).is_some_and(|registry| registry.signing.is_some())
}

/// Returns `stored` for the status.
pub fn to_status(stored: &StoredSignatures) -> ChartSignatures {
    let manifests = stored.manifests.iter().map(|digest| digest.as_str().to_owned()).collect();
    ChartSignatures { chart: stored.subject.as_str().to_owned(), manifests }
}

/// Returns the signatures in a status, skipping entries with an invalid digest.
pub fn from_status(recorded: &[ChartSignatures]) -> Vec<StoredSignatures> {
    let parse = |recorded: &ChartSignatures| {
        let manifests = recorded.manifests.iter().map(|digest| digest.parse().ok()).collect::<Option<_>>()?;
        Some(StoredSignatures { subject: recorded.chart.parse().ok()?, manifests })
    };
    recorded.iter().filter_map(parse).collect()
}
