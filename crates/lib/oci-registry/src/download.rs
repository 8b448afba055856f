//! Downloads of blobs: the port for them, and the byte limit.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt as _, TryStreamExt as _};
use http::Method;

use super::Digest;
use super::auth::Access;
use super::call::{Call, Message};
use super::client::RegistryClient;
use super::error::{OciError, OciErrorKind, Operation};
use super::types::Endpoint;

/// The content of a blob. It ends in an error if it does not match its digest.
pub(super) type Chunks = BoxStream<'static, Result<Bytes, OciError>>;

/// The port for the content of blobs.
#[async_trait]
pub(super) trait Downloads: Send + Sync {
    /// Begins a download, in one attempt. Returns `None` if the blob does not exist.
    async fn open(
        &self,
        client: &RegistryClient,
        call: &Call<'_>,
        digest: &Digest,
    ) -> Result<Option<Chunks>, OciError>;
}

/// Reads a whole blob into memory through the transport of the client. It needs no sockets and no clock of its own.
pub(super) struct InMemory;

#[async_trait]
impl Downloads for InMemory {
    async fn open(
        &self,
        client: &RegistryClient,
        call: &Call<'_>,
        digest: &Digest,
    ) -> Result<Option<Chunks>, OciError> {
        let url = call.url(&format!("blobs/{digest}"))?;
        let response = client.attempt(call, &Message::new(Method::GET, url)).await?;
        match response.status().as_u16() {
            404 => Ok(None),
            200..=299 if digest.is_of(response.body()) => {
                Ok(Some(stream::iter([Ok(response.into_body())]).boxed()))
            }
            200..=299 => Err(call.error(wrong_digest())),
            _ => Err(call.status_error(&response)),
        }
    }
}

pub(super) fn wrong_digest() -> OciErrorKind {
    OciErrorKind::Protocol { what: "the blob does not match its digest".to_owned() }
}

/// The content of a blob, in chunks. Trust it only after the stream has ended without an error: the digest is verified
/// last. Nothing follows an error.
pub struct BlobStream {
    chunks: Chunks,
    /// How many more bytes are allowed.
    left: usize,
    too_large: OciError,
}

impl fmt::Debug for BlobStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlobStream").field("left", &self.left).finish_non_exhaustive()
    }
}

impl Stream for BlobStream {
    type Item = Result<Bytes, OciError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let last = match ready!(self.chunks.poll_next_unpin(cx)) {
            Some(Ok(chunk)) if chunk.len() <= self.left => {
                self.left -= chunk.len();
                return Poll::Ready(Some(Ok(chunk)));
            }
            Some(Ok(_)) => Some(Err(self.too_large.clone())),
            last => last,
        };
        // This also closes the connection.
        self.chunks = stream::empty().boxed();
        Poll::Ready(last)
    }
}

impl RegistryClient {
    /// Begins the download of a blob of at most `limit` bytes, in one attempt. `None` if it does not exist.
    ///
    /// The read timeout applies to each chunk, so the caller must limit the time of the whole download.
    pub async fn blob_stream(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        digest: &Digest,
        limit: usize,
    ) -> Result<Option<BlobStream>, OciError> {
        let call = Call::new(Operation::GetBlob, Access::Pull, (endpoint, repository), limit);
        let chunks = self.downloads.open(self, &call, digest).await?;
        let too_large = call.error(OciErrorKind::TooLarge { limit });
        Ok(chunks.map(|chunks| BlobStream { chunks, left: limit, too_large }))
    }

    /// Returns a blob of at most `limit` bytes and verifies its digest. `None` if it does not exist.
    pub async fn blob(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        digest: &Digest,
        limit: usize,
    ) -> Result<Option<Bytes>, OciError> {
        let call = Call::new(Operation::GetBlob, Access::Pull, (endpoint, repository), limit);
        self.with_retry(|| async {
            let Some(chunks) = self.blob_stream(endpoint, repository, digest, limit).await? else {
                return Ok(None);
            };
            let blob: BytesMut = self.with_timeout(&call, chunks.try_collect()).await?;
            Ok(Some(blob.freeze()))
        })
        .await
    }
}
