//! The port for HTTP: one request and its response.

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};

/// A body in chunks.
pub type ByteStream = BoxStream<'static, Result<Bytes, TransportError>>;

/// Sends a request to the host in its URI and returns the complete response.
///
/// Implementations follow no redirects and add no credentials. They need no timeout: the client drops the future. Each
/// request carries its [`Operation`](crate::Operation) as an extension, so that wrappers can distinguish reads from
/// writes.
#[async_trait]
pub trait Transport: Send + Sync {
    /// Sends the request. `limit` is the maximum size of the response body in bytes.
    ///
    /// A longer body is an error if the status is 2xx. Otherwise it is cut off, because the status is what matters.
    async fn send(
        &self,
        request: http::Request<Bytes>,
        limit: usize,
    ) -> Result<http::Response<Bytes>, TransportError>;

    /// Like [`Self::send`], for a request with a large body. By default the body is collected in memory.
    async fn upload(
        &self,
        request: http::Request<ByteStream>,
        limit: usize,
    ) -> Result<http::Response<Bytes>, TransportError> {
        let (head, chunks) = request.into_parts();
        let body: BytesMut = chunks.try_collect().await?;
        self.send(http::Request::from_parts(head, body.freeze()), limit).await
    }

    /// Like [`Self::send`], for a response with a large body, which continues in the stream. The limit does not apply to
    /// a 2xx. By default the whole body is in the response.
    async fn download(
        &self,
        request: http::Request<Bytes>,
        _limit: usize,
    ) -> Result<(http::Response<Bytes>, ByteStream), TransportError> {
        Ok((self.send(request, usize::MAX).await?, stream::empty().boxed()))
    }
}

/// Why there is no response. The causes contain no URLs and no headers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransportError {
    /// Nothing was sent.
    Unreachable(String),
    /// The request may have been sent.
    Disconnected(String),
    /// The response body exceeds the limit.
    TooLarge,
    /// This process is no longer the leader. Requests that it sent before may still take effect.
    NotLeading,
}

/// Returns whether a write can no longer take effect later: the registry responded, or nothing was sent.
pub fn is_conclusive(result: &Result<http::Response<Bytes>, TransportError>) -> bool {
    match result {
        Ok(response) => !is_from_gateway(response.status().as_u16()),
        Err(error) => matches!(error, TransportError::Unreachable(_)),
    }
}

/// Returns whether a proxy gave up waiting (502, 504). The registry may still process the request.
pub(crate) fn is_from_gateway(status: u16) -> bool {
    matches!(status, 502 | 504)
}
