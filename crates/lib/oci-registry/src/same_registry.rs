//! Finds out whether two hostnames lead to the same registry.
//!
//! Equal tags and digests prove nothing, because charts are deterministic and mirrors copy them. Instead, a unique blob
//! is uploaded through one host and read through the other.

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use lru::LruCache;
use tokio::time::Instant;

use super::Reference;
use super::artifact::Blob;
use super::auth::Access;
use super::call::Call;
use super::client::RegistryClient;
use super::error::{OciError, Operation};
use super::types::Endpoint;

/// How long a result is cached. It is short because a wrong "different" loses tags: a hostname may be pointed to the
/// other registry at any time, and deletions through it then hit that registry.
const RESULT_TTL: Duration = Duration::from_mins(1);
/// How long a failure is cached.
const FAILURE_TTL: Duration = Duration::from_secs(10);
/// How long a blob may take to appear on all servers of a registry.
const PROPAGATION_DELAY: Duration = Duration::from_secs(2);
const CACHE_SIZE: NonZeroUsize = NonZeroUsize::new(1024).unwrap();
/// Size limit for reading the blob back, in bytes.
const MAX_BLOB_SIZE: usize = 1024;

/// Why two hosts could not be compared.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SameRegistryError {
    /// A request failed.
    #[error(transparent)]
    Failed(#[from] OciError),
    /// The registry does not show a tag that it is known to have.
    #[error("{host} does not show an existing tag: check the permissions of the account")]
    TagNotVisible {
        /// The host.
        host: String,
    },
    /// The registry does not show blobs without a manifest, not even through the host that received them.
    #[error("{host} does not show an uploaded blob, so it cannot be compared with other hosts")]
    BlobNotVisible {
        /// The host.
        host: String,
    },
}

/// A repository as one host shows it.
type Address<'a> = (&'a Endpoint, &'a str);

/// The two hosts, each with the first segment of its repository, and whether a tag is known. Proxies may route each
/// project to another registry. Without a known tag, "different" is less certain.
type Key = ([String; 2], bool);
type Cached = Option<(Instant, Result<bool, SameRegistryError>)>;

/// Cached results. The lock of an entry makes concurrent callers wait for one comparison.
pub(crate) struct Comparisons(Mutex<LruCache<Key, Arc<tokio::sync::Mutex<Cached>>>>);

impl Comparisons {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(LruCache::new(CACHE_SIZE)))
    }

    fn of(&self, key: Key) -> Arc<tokio::sync::Mutex<Cached>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(key, Arc::default).clone()
    }
}

impl RegistryClient {
    /// Returns whether content that is written to `repository` through `written` can be read through `read`.
    ///
    /// `held` is a tag that exists in the repository when read through `read`. Some registries return 404 instead of
    /// 403; if `read` does not show the tag, its 404 for the blob proves nothing.
    ///
    /// `nonce` must be unique. It becomes part of a small blob without a manifest, which garbage collection removes.
    /// Results are cached for a minute.
    pub async fn is_same_registry(
        &self,
        written: &Endpoint,
        read: &Endpoint,
        repository: &str,
        held: Option<&Reference>,
        nonce: &str,
    ) -> Result<bool, SameRegistryError> {
        self.is_same_repository((written, repository), (read, repository), held, nonce).await
    }

    /// Like [`Self::is_same_registry`], for hosts that may show one repository below different paths.
    pub async fn is_same_repository(
        &self,
        written: (&Endpoint, &str),
        read: (&Endpoint, &str),
        held: Option<&Reference>,
        nonce: &str,
    ) -> Result<bool, SameRegistryError> {
        let key = [written, read].map(|(endpoint, repository)| {
            // A result says nothing about other repositories unless the names are equal.
            let project = repository.split('/').next().filter(|_| written.1 == read.1);
            format!("{}/{}", endpoint.host, project.unwrap_or(repository))
        });
        let cached = self.comparisons.of((key, held.is_some()));
        let mut cached = cached.lock().await;
        if let Some((at, result)) = &*cached {
            let ttl = if result.is_ok() { RESULT_TTL } else { FAILURE_TTL };
            if at.elapsed() < ttl {
                return result.clone();
            }
        }
        let result = self.compare(written, read, held, nonce).await;
        *cached = Some((Instant::now(), result.clone()));
        result
    }

    async fn compare(
        &self,
        written: Address<'_>,
        read: Address<'_>,
        held: Option<&Reference>,
        nonce: &str,
    ) -> Result<bool, SameRegistryError> {
        let refused = match self.is_visible(written, read, nonce).await {
            Err(SameRegistryError::Failed(error)) if error.is_refusal() && error.operation.is_write() => {
                error
            }
            Ok(false) => {
                if let Some(held) = held
                    && self.head(read.0, read.1, held).await?.is_none()
                {
                    return Err(SameRegistryError::TagNotVisible { host: read.0.host.clone() });
                }
                return Ok(false);
            }
            result => return result,
        };
        // A pull-through cache accepts no uploads. It shows blobs of the registry behind it, which must not lose its
        // tags.
        match self.is_visible(read, written, nonce).await {
            Ok(true) => Ok(true),
            _ => Err(refused.into()),
        }
    }

    /// Returns whether a blob that is uploaded through one host is visible through the other.
    async fn is_visible(
        &self,
        (written, repository): Address<'_>,
        (read, read_repository): Address<'_>,
        nonce: &str,
    ) -> Result<bool, SameRegistryError> {
        // First, so that nothing is uploaded if this host is unavailable.
        self.ping(&Call::new(Operation::GetBlob, Access::Pull, (read, read_repository), MAX_BLOB_SIZE))
            .await?;
        let text = format!(
            "solar-controller compares two hostnames of a registry. This blob can be deleted. {nonce}"
        );
        let blob = Blob::new(text, "application/octet-stream");
        self.with_retry(|| self.push_blob(written, repository, &blob)).await?;
        if self.blob(written, repository, &blob.digest, MAX_BLOB_SIZE).await?.is_none() {
            return Err(SameRegistryError::BlobNotVisible { host: written.host.clone() });
        }
        for wait in [Duration::ZERO, PROPAGATION_DELAY] {
            tokio::time::sleep(wait).await;
            if self.blob(read, read_repository, &blob.digest, MAX_BLOB_SIZE).await?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
