//! The server as a tower service, for clients in the same process.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use tower::{BoxError, Service};

use super::{
    body::ResponseBody,
    handle::{Thread, handle},
};
use crate::inner::Inner;

/// The maximum size of a request body, as in kube-apiserver.
const MAX_BODY: usize = 3 * 1024 * 1024;

/// A [`tower::Service`] that serves the requests of one actor.
#[derive(Debug, Clone)]
pub struct EmbeddedService {
    inner: Arc<Inner>,
    actor: Arc<str>,
}

impl EmbeddedService {
    pub(crate) fn new(inner: Arc<Inner>, actor: &str) -> Self {
        Self { inner, actor: actor.into() }
    }
}

impl<B> Service<Request<B>> for EmbeddedService
where
    B: hyper::body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    type Response = Response<ResponseBody>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        Box::pin(respond(self.inner.clone(), self.actor.clone(), request, Thread::Current))
    }
}

/// Reads the body of a request and serves it.
pub(super) async fn respond<B>(
    inner: Arc<Inner>,
    actor: Arc<str>,
    request: Request<B>,
    thread: Thread,
) -> Result<Response<ResponseBody>, BoxError>
where
    B: hyper::body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    let (parts, body) = request.into_parts();
    let body = match Limited::new(body, MAX_BODY).collect().await {
        Ok(body) => Some(body.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => None,
        Err(error) => return Err(error),
    };
    Ok(handle(inner, actor, Request::from_parts(parts, body), thread).await?)
}
