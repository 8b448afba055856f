//! The HTTP client for requests and watches.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Request, Response};
use http_body::Body as HttpBody;
use kube::Client;
use kube::client::Body;
use tower::timeout::Timeout;
use tower::{BoxError, Service, service_fn};

use super::requests::Counted;

/// Time limit for the start of a response, including those to lists and watches. kube's watcher has no such limit:
/// without this one, a list that never arrives would leave the controller blind and silent.
const HEAD: Duration = Duration::from_secs(20);

const ONE_METADATA: &str = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1";
const METADATA_LIST: &str = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

/// Wraps the `service` of every client. It counts requests, and lets them fail if no response starts within 20 s.
pub(super) fn limited<S>(service: S) -> Counted<Timeout<S>> {
    Counted(Timeout::new(service, HEAD))
}

/// Creates a client over `service`. It counts requests, and lets them fail if no response starts within 20 s.
pub fn bounded<S, B>(service: S, default_namespace: &str) -> Client
where
    S: Service<Request<Body>, Response = Response<B>> + Send + 'static,
    S::Future: Send + 'static,
    S::Error: Into<BoxError>,
    B: HttpBody<Data = Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    Client::new(limited(service), default_namespace)
}

/// Returns the same client for lists and watches that fetch only the metadata of objects.
pub fn metadata_only(client: Client) -> Client {
    let namespace = client.default_namespace().to_owned();
    let ask = move |mut request: Request<Body>| {
        let is_watch = request.uri().query().is_some_and(|query| query.contains("watch=true"));
        let accept = if is_watch { ONE_METADATA } else { METADATA_LIST };
        request.headers_mut().insert(http::header::ACCEPT, HeaderValue::from_static(accept));
        let client = client.clone();
        async move { client.send(request).await }
    };
    Client::new(service_fn(ask), namespace)
}
