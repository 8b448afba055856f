//! Checks whether a client may read a page: the API server authenticates its token (TokenReview) and authorizes the
//! request (SubjectAccessReview), as for `/metrics` of other controllers.

use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::{HeaderMap, Method};
use http_server::StatusCode;
use k8s_openapi::api::authorization::v1::{NonResourceAttributes, SubjectAccessReviewSpec};
use kube::Client;
use lru::LruCache;
use sha2::{Digest as _, Sha256};
use solar_cluster::access::{bearer_token, describe, is_allowed, user_of};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::pages::Page;
use crate::adapters::kubernetes::Problem;
use crate::runtime::threads::in_runtime;

/// How long an allowed request is allowed without another review.
const ALLOWED_FOR: Duration = Duration::from_secs(60);
/// How long a refusal is repeated without another review. New permissions should work soon.
const REFUSED_FOR: Duration = Duration::from_secs(10);
/// How long an allowed request stays allowed while the API server does not answer. Metrics matter most at that time.
const ALLOWED_IN_OUTAGE_FOR: Duration = Duration::from_secs(15 * 60);
/// Maximum number of results in the cache.
const MAX_RESULTS: usize = 256;
/// Maximum number of concurrent reviews, so that unknown tokens cannot keep the API server busy.
const MAX_REVIEWS: usize = 4;
/// Time limit of a check. Prometheus waits for 10 s by default.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Access {
    /// The client may send this request.
    Allowed,
    /// The API server does not know the token, or it has expired.
    Unauthenticated,
    /// The user of the token lacks the permission.
    Forbidden {
        /// The user name.
        user: String,
    },
    /// The API server did not answer. The log has the cause.
    Unavailable,
}

impl Access {
    /// How long the result is valid without another review.
    fn lifetime(&self) -> Duration {
        match self {
            Self::Allowed => ALLOWED_FOR,
            Self::Unauthenticated | Self::Forbidden { .. } => REFUSED_FOR,
            Self::Unavailable => Duration::ZERO,
        }
    }
}

/// The hash of a token, verb and path. The cache contains no tokens.
type Key = [u8; 32];

/// Checks the tokens of clients with the API server. Results are cached.
pub struct AccessReviewer {
    client: Client,
    /// The runtime that the connections of the client belong to.
    runtime: Handle,
    results: Mutex<LruCache<Key, (Access, Instant)>>,
    reviews: Semaphore,
    /// Whether the last review failed. Only the first of several failures is logged.
    is_failing: AtomicBool,
}

impl AccessReviewer {
    /// Creates a reviewer that asks the API server of `client`. The client needs the permission to create TokenReviews
    /// and SubjectAccessReviews.
    pub fn new(client: Client) -> Self {
        let runtime = Handle::current();
        let most = NonZeroUsize::new(MAX_RESULTS).unwrap_or(NonZeroUsize::MIN);
        Self {
            client,
            runtime,
            results: Mutex::new(LruCache::new(most)),
            reviews: Semaphore::new(MAX_REVIEWS),
            is_failing: AtomicBool::new(false),
        }
    }

    /// Returns the response to a request that is not allowed, or `None` if the client may read the page.
    pub async fn refusal(&self, method: &Method, path: &str, headers: &HeaderMap) -> Option<Page> {
        let verb = method.as_str().to_ascii_lowercase();
        let access = match bearer_token(headers) {
            Some(token) => self.check(token, &verb, path).await,
            None => Access::Unauthenticated,
        };
        refusal(&access, &verb, path)
    }

    /// Checks whether the user of `token` has the permission for `verb`, such as `get`, on the URL `path`.
    pub async fn check(&self, token: &str, verb: &str, path: &str) -> Access {
        let key = key(token, verb, path);
        let known = self.results().get(&key).map(|(access, at)| (access.clone(), at.elapsed()));
        if let Some((access, age)) = &known
            && *age < access.lifetime()
        {
            return access.clone();
        }
        match self.limited_review(token, verb, path).await {
            Ok(access) => {
                if self.is_failing.swap(false, Ordering::Relaxed) {
                    tracing::info!("the API server checks the tokens of clients again");
                }
                self.results().put(key, (access.clone(), Instant::now()));
                access
            }
            Err(problem) => {
                if !self.is_failing.swap(true, Ordering::Relaxed) {
                    tracing::warn!(
                        problem,
                        "the API server did not check the token of a client that requests a page"
                    );
                }
                match known {
                    Some((Access::Allowed, age)) if age < ALLOWED_IN_OUTAGE_FOR => Access::Allowed,
                    _ => Access::Unavailable,
                }
            }
        }
    }

    fn results(&self) -> MutexGuard<'_, LruCache<Key, (Access, Instant)>> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn limited_review(&self, token: &str, verb: &str, path: &str) -> Result<Access, String> {
        let review = async {
            // The semaphore is never closed.
            let _permit = self.reviews.acquire().await;
            in_runtime(&self.runtime, self.review(token, verb, path)).await
        };
        match tokio::time::timeout(TIMEOUT, review).await {
            Ok(reviewed) => reviewed.map_err(|error| describe(Problem::from(error))),
            Err(_) => Err(format!("no answer within {} s", TIMEOUT.as_secs())),
        }
    }

    async fn review(&self, token: &str, verb: &str, path: &str) -> Result<Access, kube::Error> {
        let Some(user) = user_of(&self.client, token).await? else { return Ok(Access::Unauthenticated) };
        let url = NonResourceAttributes { path: Some(path.to_owned()), verb: Some(verb.to_owned()) };
        let request = SubjectAccessReviewSpec { non_resource_attributes: Some(url), ..Default::default() };
        Ok(if is_allowed(&self.client, &user, request).await? {
            Access::Allowed
        } else {
            Access::Forbidden { user: user.username.unwrap_or_default() }
        })
    }
}

fn key(token: &str, verb: &str, path: &str) -> Key {
    // Neither a verb nor a path contains a line break.
    let hash = Sha256::new().chain_update(verb).chain_update("\n").chain_update(path);
    hash.chain_update("\n").chain_update(token).finalize().into()
}

fn refusal(access: &Access, verb: &str, path: &str) -> Option<Page> {
    let (status, text) = match access {
        Access::Allowed => return None,
        Access::Unauthenticated => (
            StatusCode::UNAUTHORIZED,
            "send a valid token of this cluster in the header `Authorization: Bearer TOKEN`\n".to_owned(),
        ),
        Access::Forbidden { user } => (
            StatusCode::FORBIDDEN,
            format!("{user} needs a ClusterRole with the verb {verb} for the nonResourceURL {path}\n"),
        ),
        Access::Unavailable => (
            StatusCode::SERVICE_UNAVAILABLE,
            "the API server did not check the token; the log of the controller has the cause\n".to_owned(),
        ),
    };
    Some(Page::text(status, text))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::Arc;
    use std::sync::atomic::AtomicUsize;

    use http::{Request, Response};
    use http_body_util::BodyExt as _;
    use kube::client::Body;
    use serde_json::{Value, json};
    use tower::service_fn;

    use super::*;

    /// An API server that knows the tokens `reader` and `unprivileged`. It counts requests, and can fail.
    #[derive(Default)]
    struct Reviews {
        requests: AtomicUsize,
        fails: AtomicBool,
    }

    impl Reviews {
        fn answer(&self, review: &Value) -> (u16, Value) {
            self.requests.fetch_add(1, Ordering::Relaxed);
            if self.fails.load(Ordering::Relaxed) {
                let message = "tokenreviews is forbidden";
                let status =
                    json!({ "kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 403 });
                return (403, merged(status, json!({ "message": message, "reason": "Forbidden" })));
            }
            let spec = &review["spec"];
            let status = if let Some(token) = spec["token"].as_str() {
                let is_known = ["reader", "unprivileged"].contains(&token);
                json!({ "authenticated": is_known, "user": { "username": token, "groups": ["all"] } })
            } else {
                assert_eq!(spec["groups"], json!(["all"]));
                let asked = (&spec["user"], &spec["nonResourceAttributes"]);
                json!({ "allowed": asked == (&json!("reader"), &json!({ "path": "/metrics", "verb": "get" })) })
            };
            (201, merged(review.clone(), json!({ "status": status })))
        }

        fn client(self: &Arc<Self>) -> Client {
            let reviews = self.clone();
            let service = service_fn(move |request: Request<Body>| {
                let reviews = reviews.clone();
                async move {
                    let body = request.into_body().collect().await.unwrap().to_bytes();
                    let (code, answer) = reviews.answer(&serde_json::from_slice(&body).unwrap());
                    let answer =
                        Response::builder().status(code).body(Body::from(answer.to_string().into_bytes()));
                    Ok::<_, Infallible>(answer.unwrap())
                }
            });
            Client::new(service, "default")
        }

        fn count(&self) -> usize {
            self.requests.load(Ordering::Relaxed)
        }
    }

    fn merged(mut object: Value, fields: Value) -> Value {
        for (name, value) in fields.as_object().unwrap() {
            object[name] = value.clone();
        }
        object
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_known_user_with_the_permission_is_allowed() {
        let reviewer = AccessReviewer::new(Arc::<Reviews>::default().client());
        let unprivileged = Access::Forbidden { user: "unprivileged".to_owned() };
        let reader = Access::Forbidden { user: "reader".to_owned() };
        for (token, verb, path, expected) in [
            ("reader", "get", "/metrics", Access::Allowed),
            ("reader", "post", "/metrics", reader.clone()),
            ("reader", "get", "/debug/actors", reader),
            ("unprivileged", "get", "/metrics", unprivileged),
            ("nobody", "get", "/metrics", Access::Unauthenticated),
        ] {
            assert_eq!(reviewer.check(token, verb, path).await, expected, "{token} {verb} {path}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn results_are_cached_for_a_short_time() {
        let reviews = Arc::<Reviews>::default();
        let reviewer = AccessReviewer::new(reviews.client());
        // The time since the first check, and the number of requests until then.
        for (token, seconds, requests) in
            [("reader", 59, 2), ("reader", 2, 4), ("nobody", 9, 5), ("nobody", 2, 6)]
        {
            reviewer.check(token, "get", "/metrics").await;
            tokio::time::advance(Duration::from_secs(seconds)).await;
            reviewer.check(token, "get", "/metrics").await;
            assert_eq!(reviews.count(), requests, "{token} after {seconds} s");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_of_the_api_server_does_not_lock_out_known_clients() {
        let reviews = Arc::<Reviews>::default();
        let reviewer = AccessReviewer::new(reviews.client());
        assert_eq!(reviewer.check("reader", "get", "/metrics").await, Access::Allowed);
        reviews.fails.store(true, Ordering::Relaxed);
        for (seconds, expected) in
            [(0, Access::Allowed), (14 * 60, Access::Allowed), (61, Access::Unavailable)]
        {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            assert_eq!(reviewer.check("reader", "get", "/metrics").await, expected);
        }
        assert_eq!(reviewer.check("unprivileged", "get", "/metrics").await, Access::Unavailable);
    }

    #[tokio::test(start_paused = true)]
    async fn the_cache_is_bounded() {
        let reviewer = AccessReviewer::new(Arc::<Reviews>::default().client());
        for number in 0..MAX_RESULTS + 10 {
            reviewer.check(&number.to_string(), "get", "/metrics").await;
        }
        assert_eq!(reviewer.results().len(), MAX_RESULTS);
    }

    #[test]
    fn a_refusal_says_what_is_missing() {
        let forbidden = Access::Forbidden { user: "fred".to_owned() };
        for (access, code, text) in [
            (Access::Unauthenticated, 401, "Authorization: Bearer TOKEN"),
            (forbidden, 403, "fred needs a ClusterRole with the verb get for the nonResourceURL /metrics"),
            (Access::Unavailable, 503, "the API server did not check the token"),
        ] {
            let page = refusal(&access, "get", "/metrics").unwrap();
            assert_eq!(page.status.as_u16(), code);
            assert!(page.text.contains(text), "{}", page.text);
        }
        assert_eq!(refusal(&Access::Allowed, "get", "/metrics"), None);
    }
}
