//! Uploads and downloads of blobs of any size, in constant memory. They only time out when nothing moves.

use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use http::{Method, Request, Response, StatusCode, header};
use sha2::{Digest as _, Sha256};

use super::Digest;
use super::auth::Access;
use super::call::{Call, Message, SMALL_BODY};
use super::client::RegistryClient;
use super::download::wrong_digest;
use super::error::{OciError, OciErrorKind, Operation};
use super::session::transport_failure;
use super::transport::{ByteStream, Transport, TransportError};
use super::types::Endpoint;

/// Why a blob was not transferred.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    /// The caller's side has failed to read or write the content.
    #[error(transparent)]
    Local(io::Error),
    /// A request has failed.
    #[error(transparent)]
    Registry(#[from] OciError),
}

/// The body of an exchange that is not held in memory.
pub(super) enum Streamed {
    /// Returns the body of the request, each time that it is sent.
    Request(Box<dyn Fn() -> ByteStream + Send + Sync>),
    /// Receives the rest of the last response's body.
    Response(Arc<Mutex<Option<ByteStream>>>),
}

impl Streamed {
    pub(super) async fn send(
        &self,
        transport: &dyn Transport,
        request: Request<Bytes>,
        limit: usize,
    ) -> Result<Response<Bytes>, TransportError> {
        match self {
            Self::Request(open) => transport.upload(request.map(|_| open()), limit).await,
            Self::Response(slot) => {
                let (response, rest) = transport.download(request, limit).await?;
                put(slot, rest);
                Ok(response)
            }
        }
    }
}

/// What has become of the content of an upload.
#[derive(Default)]
struct Reading {
    has_moved: AtomicBool,
    failure: Mutex<Option<io::Error>>,
}

impl RegistryClient {
    /// Returns whether the registry confirms that it has a blob. Unlike [`Self::has_blob`], it assumes nothing.
    pub async fn confirms_blob(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        digest: &Digest,
    ) -> Result<bool, OciError> {
        Ok(self.head_blob(endpoint, repository, digest).await? == Some(true))
    }

    /// Uploads a blob of `size` bytes. `open` returns its content from the start, for each attempt.
    ///
    /// The content is read on the runtime's threads. An error in it ends the upload, and is not retried.
    pub async fn upload<C>(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        (digest, size): (&Digest, u64),
        open: impl Fn() -> C + Clone + Send + Sync + 'static,
    ) -> Result<(), TransferError>
    where
        C: Iterator<Item = io::Result<Bytes>> + Send + 'static,
    {
        let call = Call::new(Operation::PushBlob, Access::Push, (endpoint, repository), SMALL_BODY);
        let attempt = || async {
            let mut location = self.begin_upload(&call).await?;
            location.query_pairs_mut().append_pair("digest", digest.as_str());
            let mut message =
                Message::new(Method::PUT, location).header(header::CONTENT_TYPE, "application/octet-stream");
            message.headers.insert(header::CONTENT_LENGTH, size.into());
            let reading = Arc::new(Reading::default());
            let (open, shared) = (open.clone(), reading.clone());
            message.streamed = Some(Streamed::Request(Box::new(move || watched(open(), shared.clone()))));

            let sent = self.paced(&call, || self.send_while_moving(&call, &message, &reading)).await;
            match (take(&reading.failure), sent) {
                (Some(failure), _) => Ok(Err(failure)),
                (None, Ok(response)) if response.status().is_success() => Ok(Ok(())),
                (None, Ok(response)) => Err(call.status_error(&response)),
                (None, Err(error)) => Err(error),
            }
        };
        self.with_retry(attempt).await?.map_err(TransferError::Local)
    }

    async fn send_while_moving(
        &self,
        call: &Call<'_>,
        message: &Message,
        reading: &Reading,
    ) -> Result<Response<Bytes>, OciError> {
        let after = self.timeouts.write;
        let mut sending = pin!(self.send_authorized(call, message));
        loop {
            match tokio::time::timeout(after, &mut sending).await {
                Ok(Ok(response)) if response.status() == StatusCode::TOO_MANY_REQUESTS => {
                    return Err(call.status_error(&response));
                }
                Ok(sent) => return sent,
                Err(_) if reading.has_moved.swap(false, Ordering::Relaxed) => {}
                Err(_) => return Err(call.error(OciErrorKind::TimedOut { after })),
            }
        }
    }

    /// Downloads a blob of `size` bytes with a SHA-256 digest. `write` gets each chunk with its offset, which starts at 0
    /// again in a retry. Trust the content only after success.
    pub async fn download(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        (digest, size): (&Digest, u64),
        write: impl Fn(u64, &[u8]) -> io::Result<()>,
    ) -> Result<(), TransferError> {
        let call = Call::new(Operation::GetBlob, Access::Pull, (endpoint, repository), SMALL_BODY);
        let attempt = || async {
            let mut chunks = self.open_download(&call, digest).await?;
            let (mut hash, mut offset) = (Sha256::new(), 0);
            while let Some(chunk) = self.with_timeout(&call, async { Ok(chunks.next().await) }).await? {
                let chunk = chunk.map_err(|error| call.error(transport_failure(error, call.limit)))?;
                if chunk.len() as u64 > size - offset {
                    return Err(call.protocol_error(format!("the blob has more than {size} bytes")));
                }
                hash.update(&chunk);
                if let Err(error) = write(offset, &chunk) {
                    return Ok(Err(error));
                }
                offset += chunk.len() as u64;
            }
            if offset == size && is_digest_of(digest, hash) {
                Ok(Ok(()))
            } else {
                Err(call.error(wrong_digest()))
            }
        };
        self.with_retry(attempt).await?.map_err(TransferError::Local)
    }

    async fn open_download(&self, call: &Call<'_>, digest: &Digest) -> Result<ByteStream, OciError> {
        let rest = Arc::new(Mutex::new(None));
        let mut message = Message::new(Method::GET, call.url(&format!("blobs/{digest}"))?);
        message.streamed = Some(Streamed::Response(rest.clone()));
        let response = self.attempt(call, &message).await?;
        if !response.status().is_success() {
            return Err(call.status_error(&response));
        }
        Ok(stream::iter([Ok(response.into_body())]).chain(stream::iter(take(&rest)).flatten()).boxed())
    }
}

/// Returns `content` as the body of a request, and tells `reading` about it.
fn watched(
    content: impl Iterator<Item = io::Result<Bytes>> + Send + 'static,
    reading: Arc<Reading>,
) -> ByteStream {
    let chunks = content.map(move |chunk| {
        reading.has_moved.store(true, Ordering::Relaxed);
        chunk.map_err(|error| {
            put(&reading.failure, error);
            TransportError::Disconnected("the content cannot be read".to_owned())
        })
    });
    stream::iter(chunks).boxed()
}

/// Returns whether the content that `hash` has seen has `digest`.
pub(super) fn is_digest_of(digest: &Digest, hash: Sha256) -> bool {
    let hex = hash.finalize().into_iter().map(|byte| format!("{byte:02x}"));
    digest.as_str().strip_prefix("sha256:") == Some(&hex.collect::<Vec<_>>().concat())
}

fn put<T>(slot: &Mutex<Option<T>>, value: T) {
    *slot.lock().unwrap_or_else(PoisonError::into_inner) = Some(value);
}

fn take<T>(slot: &Mutex<Option<T>>) -> Option<T> {
    slot.lock().unwrap_or_else(PoisonError::into_inner).take()
}
