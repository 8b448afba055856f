//! Finds the CRDs that are older than this version.
//!
//! The API server hides the fields that a CRD lacks, and erases them at the next write of an object. The schemas come from
//! its OpenAPI document, which every account may read. So the check also works with the roles of an older version.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::header::{ACCEPT, ETAG, IF_NONE_MATCH};
use http::{HeaderValue, StatusCode};
use kube::Client;
use kube::client::Body;
use tokio::time::Instant;

/// How long a check is recent. It is only repeated on demand, so an idle controller sends no requests.
const MAX_AGE: Duration = Duration::from_secs(1);
/// Time limit of a check.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A sentence for each kind with an outdated CRD.
type Outdated = BTreeMap<&'static str, String>;

/// Which check may answer a question.
#[derive(Clone, Copy)]
pub(super) enum Check {
    /// One that has ended within [`MAX_AGE`].
    Recent,
    /// One that begins after the question.
    New,
}

/// What is known about the CRDs that the API server serves.
pub struct Schemas {
    client: Client,
    /// It stays locked during a check, so that concurrent callers share one request.
    last: tokio::sync::Mutex<LastCheck>,
    outdated: Mutex<Outdated>,
}

#[derive(Default)]
struct LastCheck {
    /// When it began and ended.
    times: Option<(Instant, Instant)>,
    etag: Option<HeaderValue>,
    is_forbidden: bool,
}

impl Schemas {
    pub(super) fn new(client: Client) -> Self {
        Self { client, last: tokio::sync::Mutex::default(), outdated: Mutex::default() }
    }

    /// Names the first of `kinds` whose CRD is outdated.
    ///
    /// If the schemas cannot be read, the last result stays. At first, no CRD counts as outdated.
    pub(super) async fn objection(&self, kinds: &[&str], check: Check) -> Option<String> {
        self.refresh(check).await;
        let outdated = self.outdated();
        kinds.iter().find_map(|kind| outdated.get(kind).cloned())
    }

    /// Returns the number of outdated CRDs at the last check.
    pub fn count_outdated(&self) -> usize {
        self.outdated().len()
    }

    fn outdated(&self) -> MutexGuard<'_, Outdated> {
        self.outdated.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn refresh(&self, check: Check) {
        let asked = Instant::now();
        let mut last = self.last.lock().await;
        let counts = last.times.is_some_and(|(began, ended)| match check {
            Check::Recent => ended + MAX_AGE > asked,
            Check::New => began > asked,
        });
        if counts {
            return;
        }
        let began = Instant::now();
        // Boxed, because every request to the API server would otherwise reserve room for it.
        if let Ok(Some(found)) = tokio::time::timeout(TIMEOUT, Box::pin(self.read(&mut last))).await {
            let known = std::mem::replace(&mut *self.outdated(), found.clone());
            for (kind, problem) in found.iter().filter(|(kind, _)| !known.contains_key(*kind)) {
                tracing::error!(kind, problem, "objects of this kind are neither written nor delivered");
            }
            for kind in known.keys().filter(|kind| !found.contains_key(*kind)) {
                tracing::info!(kind, "the CRD is no longer outdated");
            }
        }
        last.times = Some((began, Instant::now()));
    }

    /// Returns `None` if the document has not changed, or cannot be read.
    async fn read(&self, last: &mut LastCheck) -> Option<Outdated> {
        let path = format!("/openapi/v3/apis/{}/{}", solar_api::GROUP, solar_api::VERSION);
        let mut request = http::Request::get(path).header(ACCEPT, "application/json");
        if let Some(etag) = &last.etag {
            request = request.header(IF_NONE_MATCH, etag);
        }
        let (head, body) = self.client.send(request.body(Body::empty()).ok()?).await.ok()?.into_parts();
        let body = body.collect_bytes().await.ok()?;
        if head.status == StatusCode::FORBIDDEN && !std::mem::replace(&mut last.is_forbidden, true) {
            tracing::warn!("outdated CRDs are not noticed: allow this account to get /openapi/*");
        }
        if head.status != StatusCode::OK {
            return None;
        }
        let document = serde_json::from_slice(&body).ok()?;
        last.etag = head.headers.get(ETAG).cloned();
        Some(solar_fleet::outdated_in_openapi(&document))
    }
}
