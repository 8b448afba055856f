//! Counts every request to the API server when its response arrives, including watches and lists.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::LazyLock;
use std::task::{Context, Poll};

use http::{Method, Request, Response, Uri};
use tower::Service;

/// A service that counts its requests in `solar_api_requests_total`.
#[derive(Clone, Debug)]
pub(super) struct Counted<S>(pub S);

impl<S, A, B> Service<Request<A>> for Counted<S>
where
    S: Service<Request<A>, Response = Response<B>>,
    S::Future: Send + 'static,
{
    type Response = Response<B>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<B>, S::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: Request<A>) -> Self::Future {
        let Asked { verb, kind } = Asked::of(request.method(), request.uri());
        // It counts when it is dropped, so that aborted requests are counted too.
        let mut code = scopeguard::guard(None::<String>, move |code| {
            let code = code.unwrap_or_else(|| "canceled".to_owned());
            metrics::counter!("solar_api_requests_total", "verb" => verb, "kind" => kind, "code" => code)
                .increment(1);
        });
        let answer = self.0.call(request);
        Box::pin(async move {
            let answer = answer.await;
            *code = Some(
                answer.as_ref().map_or_else(|_| "error".to_owned(), |it| it.status().as_str().to_owned()),
            );
            answer
        })
    }
}

/// The verb and kind of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Asked {
    /// Verb as in RBAC.
    verb: &'static str,
    /// Kind of the object, from a closed set.
    kind: &'static str,
}

impl Asked {
    fn of(method: &Method, uri: &Uri) -> Self {
        let resource = Resource::of(uri.path());
        let watch = uri
            .query()
            .is_some_and(|query| query.split('&').any(|pair| matches!(pair, "watch=true" | "watch=1")));
        let verb = match (method, resource.named) {
            (&Method::GET | &Method::HEAD, _) if watch => "watch",
            (&Method::GET | &Method::HEAD, false) if resource.plural.is_some() => "list",
            (&Method::GET | &Method::HEAD, _) => "get",
            (&Method::POST, _) => "create",
            (&Method::PUT, _) => "update",
            (&Method::PATCH, _) => "patch",
            (&Method::DELETE, true) => "delete",
            (&Method::DELETE, false) => "deletecollection",
            _ => "other",
        };
        Self { verb, kind: resource.plural.map_or("other", kind_of_plural) }
    }
}

/// The resource in a path.
struct Resource<'a> {
    plural: Option<&'a str>,
    named: bool,
}

impl<'a> Resource<'a> {
    /// Parses `/api/v1/...` or `/apis/<group>/<version>/...`, an optional `namespaces/<namespace>/`, the plural name,
    /// and an optional object name.
    fn of(path: &'a str) -> Self {
        let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
        let rest = match parts.as_slice() {
            ["api", _, rest @ ..] | ["apis", _, _, rest @ ..] => rest,
            _ => &[],
        };
        match rest {
            ["namespaces", _, plural, more @ ..] | [plural, more @ ..] => {
                Self { plural: Some(plural), named: !more.is_empty() }
            }
            [] => Self { plural: None, named: false },
        }
    }
}

/// The kinds with a definition, by plural name.
static DEFINED: LazyLock<BTreeMap<String, String>> = LazyLock::new(|| {
    let names = solar_api::crds().into_iter().chain(solar_api::package_crds()).map(|crd| crd.spec.names);
    names.map(|names| (names.plural, names.kind)).collect()
});

/// Returns the kind for a plural name, from the kinds that this program knows, or `other`.
pub fn kind_of_plural(plural: &str) -> &'static str {
    match plural {
        "events" => "Event",
        "leases" => "Lease",
        "secrets" => "Secret",
        "subjectaccessreviews" => "SubjectAccessReview",
        "tokenreviews" => "TokenReview",
        _ => DEFINED.get(plural).map_or("other", String::as_str),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_named_as_rbac_names_it() {
        let group = "/apis/solar.opendefense.cloud/v1alpha1";
        let cases = [
            (Method::GET, format!("{group}/targets?limit=500"), "list", "Target"),
            (Method::GET, format!("{group}/targets?watch=true&resourceVersion=7"), "watch", "Target"),
            (Method::GET, format!("{group}/namespaces/fleet/releases?"), "list", "Release"),
            (Method::GET, format!("{group}/namespaces/fleet/releases/web"), "get", "Release"),
            (Method::PATCH, format!("{group}/namespaces/fleet/targets/edge/status?"), "patch", "Target"),
            (Method::PUT, format!("{group}/namespaces/fleet/targets/edge"), "update", "Target"),
            (Method::DELETE, format!("{group}/namespaces/fleet/rendertasks/a"), "delete", "RenderTask"),
            (
                Method::DELETE,
                format!("{group}/namespaces/fleet/rendertasks"),
                "deletecollection",
                "RenderTask",
            ),
            (Method::GET, "/api/v1/namespaces/fleet/secrets/token".into(), "get", "Secret"),
            (Method::POST, "/apis/events.k8s.io/v1/namespaces/fleet/events?".into(), "create", "Event"),
            (Method::GET, "/api/v1/namespaces/fleet".into(), "get", "other"),
            (Method::GET, "/version".into(), "get", "other"),
            (Method::GET, "/apis/apps/v1/deployments".into(), "list", "other"),
        ];
        for (method, uri, verb, kind) in cases {
            assert_eq!(Asked::of(&method, &uri.parse().unwrap()), Asked { verb, kind }, "{method} {uri}");
        }
    }
}
