//! Who has sent an HTTP request, and what the API server lets them do. `ui` and the ports of the controller share this.

use std::net::IpAddr;

use http::header::{self, AUTHORIZATION};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, Request};
use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec, UserInfo};
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec, SubjectAccessReview,
    SubjectAccessReviewSpec,
};
use kube::api::PostParams;
use kube::client::Body;
use kube::{Api, Client};
use solar_fleet::Problem;
use tower::service_fn;

/// Returns the user of `token`, or `None` if the API server does not accept it.
pub async fn user_of(client: &Client, token: &str) -> Result<Option<UserInfo>, kube::Error> {
    let spec = TokenReviewSpec { token: token.to_owned(), ..TokenReviewSpec::default() };
    let review = TokenReview { spec, ..TokenReview::default() };
    let status =
        Api::all(client.clone()).create(&PostParams::default(), &review).await?.status.unwrap_or_default();
    Ok(status.user.filter(|_| status.authenticated == Some(true)))
}

/// Returns whether `user` may do what the attributes of `request` say.
pub async fn is_allowed(
    client: &Client,
    user: &UserInfo,
    request: SubjectAccessReviewSpec,
) -> Result<bool, kube::Error> {
    let UserInfo { username, groups, uid, extra } = user.clone();
    let spec = SubjectAccessReviewSpec { user: username, groups, uid, extra, ..request };
    let review = SubjectAccessReview { spec, ..Default::default() };
    let reviewed = Api::all(client.clone()).create(&PostParams::default(), &review).await?;
    Ok(reviewed.status.is_some_and(|status| status.allowed))
}

/// Returns whether the user of `client` may do `action`.
pub async fn may(client: &Client, action: ResourceAttributes) -> Result<bool, kube::Error> {
    let spec = SelfSubjectAccessReviewSpec { resource_attributes: Some(action), ..Default::default() };
    let review = SelfSubjectAccessReview { spec, ..Default::default() };
    let reviewed = Api::all(client.clone()).create(&PostParams::default(), &review).await?;
    Ok(reviewed.status.is_some_and(|status| status.allowed))
}

/// Describes a failed review. A response that cannot be parsed may contain the token.
pub fn describe(problem: Problem) -> String {
    match problem {
        Problem::Unreadable(_) => "the response cannot be parsed".to_owned(),
        other => other.to_string(),
    }
}

/// Returns the token of an `Authorization: Bearer` header.
pub fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    Some(token.trim()).filter(|token| scheme.eq_ignore_ascii_case("bearer") && !token.is_empty())
}

/// Returns a client that sends `token` through `anonymous`, a client without credentials. Returns `None` if no header can
/// have the token.
pub fn with_token(anonymous: Client, token: &str) -> Option<Client> {
    let mut authorization = HeaderValue::from_str(&format!("Bearer {token}")).ok()?;
    authorization.set_sensitive(true);
    let namespace = anonymous.default_namespace().to_owned();
    let send = move |mut request: Request<Body>| {
        request.headers_mut().insert(AUTHORIZATION, authorization.clone());
        let client = anonymous.clone();
        async move { client.send(request).await }
    };
    Some(Client::new(service_fn(send), namespace))
}

/// Returns whether a request was sent to an IP address or to localhost. A website could otherwise let its own name point
/// to a loopback address, and read the pages in the browser of a user.
pub fn names_this_machine(headers: &HeaderMap) -> bool {
    let Some(host) = headers.get(header::HOST) else { return true };
    let host = host.to_str().ok().and_then(|host| host.parse::<Authority>().ok());
    host.is_some_and(|host| {
        let name = host.host().trim_matches(['[', ']']);
        name == "localhost" || name.parse::<IpAddr>().is_ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_comes_from_the_authorization_header() {
        for (header, expected) in [
            ("Bearer abc", Some("abc")),
            ("bearer  abc ", Some("abc")),
            ("Bearer ", None),
            ("Bearer", None),
            ("Basic abc", None),
        ] {
            let headers = HeaderMap::from_iter([(AUTHORIZATION, header.parse().unwrap())]);
            assert_eq!(bearer_token(&headers), expected, "{header}");
        }
        assert_eq!(bearer_token(&HeaderMap::new()), None);
    }

    #[test]
    fn a_website_cannot_read_the_pages_through_its_own_name() {
        for (host, expected) in [
            ("localhost:8082", true),
            ("127.0.0.1:8082", true),
            ("[::1]:8082", true),
            ("10.0.0.7", true),
            ("evil.example.com:8082", false),
            ("localhost.example.com", false),
            ("", false),
        ] {
            let headers = HeaderMap::from_iter([(header::HOST, host.parse().unwrap())]);
            assert_eq!(names_this_machine(&headers), expected, "{host}");
        }
        assert!(names_this_machine(&HeaderMap::new()));
    }
}
