//! One availability check: asks a registry whether it has the descriptor of a ComponentVersion.

use std::sync::Arc;
use std::time::Duration;

use oci_registry::{Digest, InvalidName};
use solar_core::component_version::CachedComponentVersion;
use solar_core::component_version::availability::{AvailabilityFinding, Checked, Subject, subject};
use solar_core::naming::object::ObjectName;

use crate::actors::shared::access;
use crate::actors::shared::app::App;
use crate::actors::shared::error::{Consequence, Failed, consequence};

/// Time limit of a whole check, including credentials, authentication challenges and redirects.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the cached version and the descriptor to check, if the version names one.
pub fn wanted(app: &App, version: &ObjectName) -> Option<(Arc<CachedComponentVersion>, Subject)> {
    let cache = app.cache.read();
    let cached = cache.component_versions.get(version).filter(|cached| !cached.meta.terminating)?.clone();
    let subject = subject(&cache, &cached).ok()?;
    Some((cached, subject))
}

/// The result of a check.
pub struct CheckEnd {
    /// The result for the ComponentVersion's actor.
    pub checked: Checked,
    /// Set if the registry accepts no more requests for now.
    pub refused: Option<Refused>,
}

/// A registry that has refused a request because of its rate limit.
#[derive(Clone, Copy)]
pub struct Refused {
    /// How long to wait before the next request, if the registry says so.
    pub retry_after: Option<Duration>,
}

/// Checks whether the registry has the descriptor that `version` names now; `None` if it no longer names one. Ends
/// within 10 s.
pub async fn check(app: Arc<App>, version: ObjectName) -> Option<CheckEnd> {
    let (cached, subject) = wanted(&app, &version)?;
    let answer = tokio::time::timeout(TIMEOUT, found(&app, &cached, &subject)).await;
    let answer = answer.unwrap_or_else(|_| Err(format!("no answer within {} s", TIMEOUT.as_secs()).into()));
    let (finding, refused) = match answer {
        Ok(true) => (AvailabilityFinding::Present, None),
        Ok(false) => (AvailabilityFinding::Absent, None),
        Err(Unknown { why, refused }) => (
            AvailabilityFinding::Failed(format!("{} could not be checked: {why}", subject.reference())),
            refused,
        ),
    };
    let checked = Checked {
        mark: subject.mark,
        recheck: cached.recheck.clone(),
        finding,
        at: app.now(),
        wall: app.clock.wall_exact(),
    };
    Some(CheckEnd { checked, refused })
}

/// Why a check has no result. The text contains no secrets.
struct Unknown {
    why: String,
    refused: Option<Refused>,
}

impl From<String> for Unknown {
    fn from(why: String) -> Self {
        Self { why, refused: None }
    }
}

/// Returns whether the registry has the descriptor.
async fn found(app: &App, version: &CachedComponentVersion, subject: &Subject) -> Result<bool, Unknown> {
    let digest: Digest = subject.digest.parse().map_err(|error: InvalidName| error.to_string())?;
    let registry = Some(&subject.registry);
    let namespace = &version.meta.name.namespace;
    let endpoint =
        access::endpoint(app, "ComponentVersion", namespace, registry, &subject.host, &subject.repository)
            .await
            .map_err(|error| error.to_string())?;
    let reference = digest.clone().into();
    let answer = app.descriptors.head(&endpoint, &subject.repository, &reference).await;
    match answer {
        Ok(Some(stated)) if stated == digest => Ok(true),
        Ok(Some(stated)) => Err(Unknown::from(format!(
            "the registry answered with another digest, {stated}: it, or a proxy in front of it, returns other \
             content"
        ))),
        Ok(None) => Ok(false),
        Err(error) => {
            let mut why = access::with_advice(app, error.cause(), &error, registry);
            let interval = app.options.availability.interval;
            let Consequence { retry, .. } = consequence(Failed::Descriptor { error: &error, interval });
            let refused = retry.map(|retry| Refused { retry_after: retry.not_before });
            if let Some(wait) = refused.and_then(|refused| refused.retry_after) {
                why = format!("{why}; it asks to wait for {} s", wait.as_secs());
            }
            Err(Unknown { why, refused })
        }
    }
}
