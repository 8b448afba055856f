//! Authentication: challenges, tokens, and which hosts may receive credentials.

use std::fmt;
use std::num::NonZeroUsize;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lru::LruCache;
use serde::Deserialize;
use tokio::time::Instant;
use url::Url;

use super::Credentials;
use super::types::Endpoint;

/// Lifetime of a token that states none.
const DEFAULT_LIFETIME: Duration = Duration::from_mins(1);
/// Upper limit for the lifetime of a cached authorization.
const MAX_LIFETIME: Duration = Duration::from_mins(5);
/// Subtracted from the stated lifetime to allow for latency and clock skew.
const SAFETY_MARGIN: Duration = Duration::from_secs(10);
const CACHE_SIZE: NonZeroUsize = NonZeroUsize::new(1024).unwrap();

/// The permission that a request needs. With the repository, it identifies the scope of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Access {
    /// HEAD and GET.
    Pull,
    /// Uploads and PUT.
    Push,
    /// DELETE.
    Delete,
}

/// Credentials in the form of the `Authorization` header.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Authorization {
    /// Basic, with user name and password.
    Basic(String, String),
    /// A bearer token.
    Bearer(String),
}

impl Authorization {
    /// Returns the header value, marked as sensitive.
    pub(crate) fn header(&self) -> Option<http::HeaderValue> {
        let text = match self {
            Self::Basic(username, password) => {
                format!("Basic {}", STANDARD.encode(format!("{username}:{password}")))
            }
            Self::Bearer(token) => format!("Bearer {token}"),
        };
        let mut value = http::HeaderValue::from_str(&text).ok()?;
        value.set_sensitive(true);
        Some(value)
    }
}

impl fmt::Debug for Authorization {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Basic(..) => "Basic(redacted)",
            Self::Bearer(_) => "Bearer(redacted)",
        })
    }
}

/// The authentication scheme that a 401 asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Challenge {
    /// User name and password.
    Basic,
    /// A token from `realm`.
    Bearer {
        /// The token endpoint.
        realm: String,
        /// Passed on unchanged.
        service: Option<String>,
        /// Passed on unchanged.
        scope: Option<String>,
    },
}

impl Challenge {
    /// Completes the scopes as `oras` does. A challenge without a scope gets the scope that `access` needs, and a token
    /// for pushing gets both `pull` and `push`.
    pub(crate) fn for_access(mut self, repository: &str, access: Access) -> Self {
        let Self::Bearer { scope: scopes, .. } = &mut self else { return self };
        let own = |actions: &str| format!("repository:{repository}:{actions}");
        let needed = own(match access {
            Access::Pull => "pull",
            Access::Push => "pull,push",
            Access::Delete => "delete",
        });
        *scopes = match scopes.take().filter(|scopes| !scopes.is_empty()) {
            None => Some(needed).filter(|_| !repository.is_empty()),
            Some(scopes) if access == Access::Push => {
                let halves = [own("pull"), own("push")];
                let widen = |scope| if halves.iter().any(|half| half == scope) { &*needed } else { scope };
                Some(scopes.split(' ').map(widen).collect::<Vec<&str>>().join(" "))
            }
            stated => stated,
        };
        self
    }

    /// Returns the same challenge for the repository `to`, if it asks for a token for the repository `from` and nothing else.
    fn for_repository(&self, from: &str, to: &str) -> Option<Self> {
        let Self::Bearer { realm, service, scope: Some(scope) } = self else { return None };
        let actions =
            scope.strip_prefix(&format!("repository:{from}:")).filter(|actions| !actions.contains(' '))?;
        let scope = Some(format!("repository:{to}:{actions}"));
        Some(Self::Bearer { realm: realm.clone(), service: service.clone(), scope })
    }
}

/// Returns the first supported challenge of a 401. Bearer is preferred to basic.
pub(crate) fn challenge(headers: &http::HeaderMap) -> Option<Challenge> {
    let mut basic = None;
    for value in headers.get_all(http::header::WWW_AUTHENTICATE) {
        let parsed = value.to_str().ok().and_then(|text| http_auth::parse_challenges(text).ok());
        for challenge in parsed.unwrap_or_default() {
            if challenge.scheme.eq_ignore_ascii_case("bearer") {
                if let Some(bearer) = bearer_challenge(&challenge) {
                    return Some(bearer);
                }
            } else if challenge.scheme.eq_ignore_ascii_case("basic") {
                basic = Some(Challenge::Basic);
            }
        }
    }
    basic
}

fn bearer_challenge(challenge: &http_auth::ChallengeRef<'_>) -> Option<Challenge> {
    let param = |wanted: &str| {
        let found = challenge.params.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted));
        found.map(|(_, value)| value.to_unescaped())
    };
    Some(Challenge::Bearer { realm: param("realm")?, service: param("service"), scope: param("scope") })
}

/// Returns whether credentials for the registry may be sent to `realm`.
///
/// A registry with TLS may name any realm with TLS. Without TLS, the response may be forged: only realms with TLS and
/// the registry's own host are trusted. Credentials never move from TLS to plain HTTP.
pub(crate) fn is_trusted_realm(registry: &Url, realm: &Url) -> bool {
    match (registry.scheme(), realm.scheme()) {
        (_, "https") => true,
        ("http", "http") => registry.host_str() == realm.host_str(),
        _ => false,
    }
}

/// Builds the request for a token. `None` if the credentials do not fit into a header.
pub(crate) fn token_request(
    realm: &Url,
    service: Option<&str>,
    scope: Option<&str>,
    credentials: &Credentials,
) -> Option<http::Request<bytes::Bytes>> {
    let service = service.map(|service| ("service", service));
    if let Credentials::IdentityToken { token } = credentials {
        let mut form = url::form_urlencoded::Serializer::new(String::new());
        form.append_pair("grant_type", "refresh_token").append_pair("client_id", "solar-controller");
        form.extend_pairs(service)
            .extend_pairs(scope.map(|scope| ("scope", scope)))
            .append_pair("refresh_token", token);
        return http::Request::post(realm.as_str())
            .header(http::header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(form.finish().into())
            .ok();
    }
    let mut realm = realm.clone();
    // A query has one parameter for each scope, unlike a form.
    let scopes = scope.into_iter().flat_map(str::split_whitespace).map(|scope| ("scope", scope));
    realm.query_pairs_mut().extend_pairs(service).extend_pairs(scopes);
    let mut request = http::Request::get(realm.as_str()).body(bytes::Bytes::new()).ok()?;
    if let Credentials::Basic { username, password } = credentials {
        let header = Authorization::Basic(username.clone(), password.clone()).header()?;
        request.headers_mut().insert(http::header::AUTHORIZATION, header);
    }
    Some(request)
}

/// Returns the token in the response of a token endpoint, and how long to cache it.
pub(crate) fn parse_token(body: &[u8]) -> Option<(String, Duration)> {
    #[derive(Deserialize)]
    struct Answer {
        token: Option<String>,
        access_token: Option<String>,
        expires_in: Option<u64>,
    }
    let answer: Answer = serde_json::from_slice(body).ok()?;
    let token = answer.token.or(answer.access_token).filter(|token| !token.is_empty())?;
    let stated = answer.expires_in.map_or(DEFAULT_LIFETIME, Duration::from_secs);
    Some((token, stated.saturating_sub(SAFETY_MARGIN).min(MAX_LIFETIME)))
}

/// The endpoint with its credentials, and what the authorization is for. A token is for one repository and access. User
/// name and password are for the whole registry, so the key has neither.
type Key = (Endpoint, Option<(String, Access)>);

/// A challenge that was answered successfully.
struct KnownChallenge {
    challenge: Challenge,
    repository: String,
    until: Instant,
}

/// Caches authorizations that worked. So a registry that has asked for user name and password gets them at once with
/// later requests, even for other repositories. Challenges are cached too, so that a new token needs no 401.
pub(crate) struct AuthorizationCache {
    entries: Mutex<LruCache<Key, (Authorization, Instant)>>,
    challenges: Mutex<LruCache<(Endpoint, Access), KnownChallenge>>,
}

impl AuthorizationCache {
    pub(crate) fn new() -> Self {
        Self {
            entries: Mutex::new(LruCache::new(CACHE_SIZE)),
            challenges: Mutex::new(LruCache::new(CACHE_SIZE)),
        }
    }

    /// Returns the challenge that the registry will probably send for this repository.
    pub(crate) fn expected_challenge(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        access: Access,
    ) -> Option<Challenge> {
        let mut challenges = self.challenges.lock().unwrap_or_else(PoisonError::into_inner);
        let known = challenges.get(&(endpoint.clone(), access))?;
        let applies = known.until > Instant::now() && !repository.is_empty();
        known.challenge.for_repository(&known.repository, repository).filter(|_| applies)
    }

    pub(crate) fn put_challenge(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        access: Access,
        challenge: Challenge,
    ) {
        let known = KnownChallenge {
            challenge,
            repository: repository.to_owned(),
            until: Instant::now() + MAX_LIFETIME,
        };
        self.challenges.lock().unwrap_or_else(PoisonError::into_inner).put((endpoint.clone(), access), known);
    }

    pub(crate) fn get(&self, endpoint: &Endpoint, repository: &str, access: Access) -> Option<Authorization> {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        keys(endpoint, repository, access).into_iter().find_map(|key| {
            let (authorization, until) = entries.get(&key)?;
            (*until > now).then(|| authorization.clone())
        })
    }

    pub(crate) fn put(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        access: Access,
        authorization: Authorization,
        lifetime: Duration,
    ) {
        let until = Instant::now() + lifetime.min(MAX_LIFETIME);
        let [one, whole] = keys(endpoint, repository, access);
        let key = if matches!(authorization, Authorization::Basic(..)) { whole } else { one };
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        entries.put(key, (authorization, until));
    }

    pub(crate) fn forget(&self, endpoint: &Endpoint, repository: &str, access: Access) {
        self.challenges.lock().unwrap_or_else(PoisonError::into_inner).pop(&(endpoint.clone(), access));
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        for key in keys(endpoint, repository, access) {
            entries.pop(&key);
        }
    }
}

/// Returns the key for one repository and access, and the one for the whole registry.
fn keys(endpoint: &Endpoint, repository: &str, access: Access) -> [Key; 2] {
    [(endpoint.clone(), Some((repository.to_owned(), access))), (endpoint.clone(), None)]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(values: &[&'static str]) -> http::HeaderMap {
        let values = values
            .iter()
            .map(|value| (http::header::WWW_AUTHENTICATE, http::HeaderValue::from_static(value)));
        values.collect()
    }

    #[test]
    fn challenges_are_read_as_registries_send_them() {
        let bearer = Challenge::Bearer {
            realm: "https://auth.example/token".into(),
            service: Some("svc".into()),
            scope: Some("repository:a/b:pull,push".into()),
        };
        let header =
            r#"Bearer realm="https://auth.example/token",service="svc",scope="repository:a/b:pull,push""#;
        assert_eq!(challenge(&headers(&[header])), Some(bearer.clone()));
        assert_eq!(challenge(&headers(&["Basic realm=\"r\"", header])), Some(bearer));
        assert_eq!(challenge(&headers(&["Basic realm=\"r\""])), Some(Challenge::Basic));
        assert_eq!(challenge(&headers(&["Bearer service=\"no realm\""])), None);
        assert_eq!(challenge(&headers(&["", "%%%"])), None);
        assert_eq!(challenge(&headers(&[])), None);
    }

    #[test]
    fn a_realm_without_tls_is_trusted_only_on_the_host_of_a_registry_without_tls()
    -> Result<(), url::ParseError> {
        let table = [
            ("https://r.example", "https://auth.example/token", true),
            ("https://r.example", "http://r.example/token", false),
            ("https://r.example", "http://auth.example/token", false),
            ("http://r.example:5000", "http://r.example:5001/token", true),
            ("http://r.example:5000", "https://auth.example/token", true),
            ("http://r.example:5000", "http://auth.example/token", false),
            ("http://r.example:5000", "ftp://r.example:5000/token", false),
        ];
        for (registry, realm, expected) in table {
            let allowed = is_trusted_realm(&Url::parse(registry)?, &Url::parse(realm)?);
            assert_eq!(allowed, expected, "{registry} -> {realm}");
        }
        Ok(())
    }

    #[test]
    fn only_a_scope_for_exactly_one_repository_is_used_for_another() {
        let bearer =
            |scope: &str| Challenge::Bearer { realm: "r".into(), service: None, scope: Some(scope.into()) };
        for (scope, expected) in [
            ("repository:a:pull,push", Some("repository:b:pull,push")),
            ("repository:a/c:pull", None),
            ("repository:mirror/a:pull", None),
            ("repository:a:push repository:c:pull", None),
            ("aws", None),
        ] {
            assert_eq!(bearer(scope).for_repository("a", "b"), expected.map(bearer), "{scope}");
        }
        assert_eq!(Challenge::Basic.for_repository("a", "b"), None);
    }

    #[test]
    fn token_lifetimes_are_short_and_have_a_margin() {
        let lifetime = |body: &str| parse_token(body.as_bytes()).map(|(_, lifetime)| lifetime.as_secs());
        assert_eq!(lifetime(r#"{"token":"t","expires_in":60}"#), Some(50));
        assert_eq!(lifetime(r#"{"access_token":"t"}"#), Some(50));
        assert_eq!(lifetime(r#"{"token":"t","expires_in":86400}"#), Some(300));
        assert_eq!(lifetime(r#"{"token":"t","expires_in":5}"#), Some(0));
        assert_eq!(lifetime(r#"{"token":""}"#), None);
        assert_eq!(lifetime("not json"), None);
    }
}
