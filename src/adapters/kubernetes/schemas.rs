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

/// The result of a request for the OpenAPI document.
enum Reading {
    Found(Outdated),
    /// The document is unchanged or not offered, or the API server is unreachable, so that no other request works either.
    NothingNew,
    /// The API server has failed to send the document, for this reason.
    Failed(String),
}

/// Which check may answer a question.
#[derive(Clone, Copy)]
pub(super) enum Check {
    /// A check that ended within [`MAX_AGE`].
    Recent,
    /// A check that begins after the question.
    New,
}

/// What is known about the CRDs that the API server serves.
pub struct Schemas {
    client: Client,
    /// It stays locked during a check, so that concurrent callers share one request.
    last: tokio::sync::Mutex<LastCheck>,
    /// Until when the last result is recent. Callers that this is enough for do not wait for a running check.
    recent_until: Mutex<Option<Instant>>,
    outdated: Mutex<Outdated>,
}

#[derive(Default)]
struct LastCheck {
    /// When it began and ended.
    times: Option<(Instant, Instant)>,
    etag: Option<HeaderValue>,
    is_forbidden: bool,
    was_read: bool,
    /// Why the last check failed, if the document has never been read.
    failure: Option<String>,
}

impl Schemas {
    pub(super) fn new(client: Client) -> Self {
        Self {
            client,
            last: tokio::sync::Mutex::default(),
            recent_until: Mutex::default(),
            outdated: Mutex::default(),
        }
    }

    /// Names the first of `kinds` whose CRD is outdated.
    ///
    /// If a check fails, the last result stays. Without one, the failure is the objection.
    pub(super) async fn objection(&self, kinds: &[&str], check: Check) -> Option<String> {
        if let Some(failure) = self.refresh(check).await {
            return Some(format!(
                "the CRDs cannot be checked, because the request for /openapi/v3 {failure}"
            ));
        }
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

    /// Repeats the check if necessary. Returns why nothing is known.
    async fn refresh(&self, check: Check) -> Option<String> {
        let asked = Instant::now();
        let recent_until = || self.recent_until.lock().unwrap_or_else(PoisonError::into_inner);
        if matches!(check, Check::Recent) && *recent_until() > Some(asked) {
            return None;
        }
        let mut last = self.last.lock().await;
        let counts = last.times.is_some_and(|(began, ended)| match check {
            Check::Recent => ended + MAX_AGE > asked,
            Check::New => began > asked,
        });
        if counts {
            return last.failure.clone();
        }
        let began = Instant::now();
        // Boxed, because every request to the API server would otherwise reserve room for it.
        let reading = tokio::time::timeout(TIMEOUT, Box::pin(self.read(&mut last))).await;
        last.failure = None;
        match reading.unwrap_or_else(|_| Reading::Failed("timed out".to_owned())) {
            Reading::Found(found) => {
                last.was_read = true;
                self.record(found);
            }
            Reading::Failed(why) if !last.was_read => last.failure = Some(why),
            Reading::Failed(_) | Reading::NothingNew => {}
        }
        last.times = Some((began, Instant::now()));
        *recent_until() = last.failure.is_none().then(|| Instant::now() + MAX_AGE);
        last.failure.clone()
    }

    /// Stores the result of a check, and logs what has changed.
    fn record(&self, found: Outdated) {
        let known = std::mem::replace(&mut *self.outdated(), found.clone());
        for (kind, problem) in found.iter().filter(|(kind, _)| !known.contains_key(*kind)) {
            tracing::error!(kind, problem, "objects of this kind are neither written nor delivered");
        }
        for kind in known.keys().filter(|kind| !found.contains_key(*kind)) {
            tracing::info!(kind, "the CRD is no longer outdated");
        }
    }

    async fn read(&self, last: &mut LastCheck) -> Reading {
        let path = format!("/openapi/v3/apis/{}/{}", solar_api::GROUP, solar_api::VERSION);
        let mut request = http::Request::get(path).header(ACCEPT, "application/json");
        if let Some(etag) = &last.etag {
            request = request.header(IF_NONE_MATCH, etag);
        }
        let request = request.body(Body::empty()).expect("the path and the headers are valid");
        let Ok(response) = self.client.send(request).await else { return Reading::NothingNew };
        let (head, body) = response.into_parts();
        let body = body.collect_bytes().await.unwrap_or_default();
        if head.status == StatusCode::FORBIDDEN && !std::mem::replace(&mut last.is_forbidden, true) {
            tracing::warn!("outdated CRDs are not noticed: allow this account to get /openapi/*");
        }
        if head.status.is_server_error() || head.status == StatusCode::TOO_MANY_REQUESTS {
            return Reading::Failed(format!("failed with {}", head.status));
        }
        if head.status != StatusCode::OK {
            return Reading::NothingNew;
        }
        let Ok(document) = serde_json::from_slice(&body) else {
            return Reading::Failed("returned no valid document".to_owned());
        };
        last.etag = head.headers.get(ETAG).cloned();
        Reading::Found(solar_fleet::outdated_in_openapi(&document))
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_failed_check_is_an_objection_until_the_document_has_been_read() {
        for (responses, expected) in [
            (&[(503, "")][..], Some("failed with 503 Service Unavailable")),
            (&[(200, "<html>")], Some("returned no valid document")),
            (&[(429, ""), (200, "{}")], None),
            (&[(200, "{}"), (503, "")], None),
            (&[(503, ""), (403, "")], None),
            (&[(404, "")], None),
        ] {
            let mut left = responses.iter();
            let respond = move |_| {
                let (status, body) = left.next().unwrap();
                let response = http::Response::builder().status(*status);
                std::future::ready(Ok::<_, Infallible>(response.body(Body::from(Vec::from(*body))).unwrap()))
            };
            let schemas = Schemas::new(Client::new(tower::service_fn(respond), "default"));
            let mut objection = None;
            for _ in responses {
                tokio::time::advance(MAX_AGE).await;
                objection = schemas.objection(&["Release"], Check::Recent).await;
            }
            let why = objection.as_deref().map(|it| it.split_once("/openapi/v3 ").unwrap().1);
            assert_eq!(why, expected, "{responses:?}");
        }
    }
}
