//! Deletes a tag without affecting other tags.
//!
//! Registries differ. Some delete a tag on DELETE, some reject that, some return 404 although the tag exists, and some
//! delete later. So the status of a DELETE is never trusted: a HEAD decides. The digest of the chart is never deleted,
//! because that would delete all tags with the same content.

use std::time::Duration;

use tokio::time::Instant;

use super::artifact::{Artifact, is_placeholder_manifest};
use super::auth::Access;
use super::call::{Call, SMALL_BODY};
use super::error::{OciError, OciErrorKind, Operation};
use super::signatures::StoredSignatures;
use super::types::Endpoint;
use super::{DeleteOutcome, Digest, Reference, RegistryClient};

/// How long to wait for an accepted deletion before sending another DELETE.
const DELETION_TIMEOUT: Duration = Duration::from_hours(1);

/// The tag to delete and its expected content.
#[derive(Clone, Copy, Debug)]
pub struct UntagRequest<'a> {
    /// The registry, with credentials.
    pub endpoint: &'a Endpoint,
    /// The repository.
    pub repository: &'a str,
    /// The tag.
    pub tag: &'a str,
    /// The digest that this controller pushed. If `None`, any content is deleted.
    pub expected: Option<&'a Digest>,
}

/// State that attempts on the same tag share.
///
/// The caller keeps it from the first attempt until the tag is deleted or needed again, even if it cancels an attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UntagProgress {
    delete_accepted: Option<Instant>,
    unanswered_write: Option<Instant>,
}

impl UntagProgress {
    /// Returns whether the registry accepted the deletion within the last hour. Until it takes effect, the tag is only
    /// read: a second DELETE could delete a newer push.
    pub fn delete_accepted(&self) -> bool {
        self.delete_accepted.is_some_and(|at| at.elapsed() < DELETION_TIMEOUT)
    }

    /// Returns when the latest write without a response was in progress. It may still take effect for a while. Until
    /// then, nothing may be pushed to the tag, and its name must stay reserved.
    pub fn unanswered_write(&self) -> Option<Instant> {
        self.unanswered_write
    }

    /// Runs a write and records whether it got a response, even if the future is dropped.
    async fn write<T>(&mut self, write: impl Future<Output = Result<T, OciError>>) -> Result<T, OciError> {
        let earlier = self.unanswered_write;
        let under_way = UnderWay(&mut self.unanswered_write);
        let result = write.await;
        drop(under_way);
        if !result.as_ref().is_err_and(OciError::may_still_take_effect) {
            self.unanswered_write = earlier;
        }
        result
    }
}

/// Notes when a write stops being awaited. It may have run for long, so its start says little about a late effect.
struct UnderWay<'a>(&'a mut Option<Instant>);

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        *self.0 = Some(Instant::now());
    }
}

/// The result of a successful attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UntagOutcome {
    /// The tag did not exist.
    AlreadyGone,
    /// The tag was deleted.
    Deleted,
    /// The tag has content that another client pushed. Nothing was deleted.
    Overwritten {
        /// The current digest.
        found: Digest,
        /// The digest that this controller pushed.
        expected: Digest,
    },
}

/// Why an attempt failed. Retry soon, except after [`UntagError::is_definite_refusal`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UntagError {
    /// The registry supports deletion neither by tag nor by digest.
    #[error("registry does not support deletion ({status}{}){}", suffix(" ", code.as_deref()), suffix(": ", detail.as_deref()))]
    Unsupported {
        /// Status of the response.
        status: u16,
        /// Error code of the response.
        code: Option<String>,
        /// The error message of the registry, shortened and redacted.
        detail: Option<String>,
    },
    /// The registry refused a DELETE, or the placeholder manifest, because the tag may be immutable.
    #[error("registry refuses the deletion: {source}")]
    Refused {
        /// The response.
        source: OciError,
    },
    /// The registry accepted the DELETE, but the tag still exists.
    #[error("registry accepted the deletion, but the tag is still there with {found}")]
    DeletionPending {
        /// The current digest.
        found: Digest,
    },
    /// The placeholder manifest was deleted, but the tag still exists.
    #[error("tag is still there with {found} after its manifest was deleted ({status}){}", suffix(": ", detail.as_deref()))]
    StillPresent {
        /// The current digest.
        found: Digest,
        /// Status of the DELETE.
        status: u16,
        /// The error message of the registry, shortened and redacted.
        detail: Option<String>,
    },
    /// The response to the probe is ambiguous.
    #[error("registry answered {status}{} to the deletion of an absent digest{}", suffix(" ", code.as_deref()), suffix(": ", detail.as_deref()))]
    Inconclusive {
        /// Status of the response.
        status: u16,
        /// Error code of the response.
        code: Option<String>,
        /// The error message of the registry, shortened and redacted.
        detail: Option<String>,
    },
    /// A request failed.
    #[error(transparent)]
    Failed(#[from] OciError),
}

impl UntagError {
    /// Returns whether the registry will never delete the tag.
    pub fn is_definite_refusal(&self) -> bool {
        matches!(self, Self::Unsupported { .. } | Self::Refused { .. })
    }

    /// Returns the underlying registry error.
    pub fn oci_error(&self) -> Option<&OciError> {
        match self {
            Self::Refused { source } | Self::Failed(source) => Some(source),
            _ => None,
        }
    }
}

/// Makes one attempt to delete a tag. The caller limits its duration and repeats it with the same `progress` until the
/// tag is gone.
///
/// Only [`UntagOutcome::AlreadyGone`] and [`UntagOutcome::Deleted`] mean that the tag does not exist.
pub async fn untag(
    registry: &RegistryClient,
    request: &UntagRequest<'_>,
    progress: &mut UntagProgress,
) -> Result<UntagOutcome, UntagError> {
    // The tag may be in a repository that was never created, and a deletion may need to push a marker.
    let registry = &registry.for_push();
    let attempt = Attempt { registry, request, marker: Artifact::marker(request.repository, request.tag) };
    attempt.run(progress).await
}

/// Makes one attempt to delete signatures: the tag of their index, and then their manifests. `progress` is that of the
/// signed artifact's tag, and only notes writes without a response.
pub async fn delete_signatures(
    registry: &RegistryClient,
    endpoint: &Endpoint,
    repository: &str,
    signatures: &StoredSignatures,
    progress: &mut UntagProgress,
) -> Result<(), UntagError> {
    let request = UntagRequest { endpoint, repository, tag: &signatures.tag(), expected: None };
    let mut of_index = UntagProgress::default();
    // In case the future is dropped.
    let earlier = progress.unanswered_write.replace(Instant::now());
    let untagged = untag(registry, &request, &mut of_index).await;
    progress.unanswered_write = of_index.unanswered_write.or(earlier);
    untagged?;
    for digest in &signatures.manifests {
        progress.write(registry.discard(endpoint, repository, digest)).await?;
    }
    Ok(())
}

/// Checks whether the registry deletes manifests of `repository`: deletes a digest that cannot exist.
///
/// # Errors
/// The error that [`untag`] would have on a registry without tag deletion.
pub async fn check_deletion(
    registry: &RegistryClient,
    endpoint: &Endpoint,
    repository: &str,
) -> Result<(), UntagError> {
    let request = UntagRequest { endpoint, repository, tag: "", expected: None };
    let attempt = Attempt { registry, request: &request, marker: Artifact::marker(repository, "") };
    attempt.probe(&mut UntagProgress::default()).await
}

struct Attempt<'a> {
    registry: &'a RegistryClient,
    request: &'a UntagRequest<'a>,
    marker: Artifact,
}

/// What the tag resolves to.
enum TagState {
    Absent,
    Overwritten { found: Digest, expected: Digest },
    Ours(Digest),
}

impl Attempt<'_> {
    async fn run(&self, progress: &mut UntagProgress) -> Result<UntagOutcome, UntagError> {
        let UntagRequest { endpoint, repository, .. } = *self.request;
        let found = match self.check().await? {
            TagState::Absent if progress.delete_accepted() => return Ok(UntagOutcome::AlreadyGone),
            TagState::Absent => {
                // The tag is given up for good, so `/v2/` must respond like a registry.
                let call = Call::new(Operation::Head, Access::Pull, (endpoint, repository), SMALL_BODY);
                self.registry.ping(&call).await?;
                return Ok(UntagOutcome::AlreadyGone);
            }
            TagState::Overwritten { found, expected } => {
                return Ok(UntagOutcome::Overwritten { found, expected });
            }
            TagState::Ours(found) => found,
        };
        if progress.delete_accepted() {
            return Err(UntagError::DeletionPending { found });
        }
        let tag = Reference::tag(self.request.tag);
        let answer = self.delete(&tag, progress).await?;
        progress.delete_accepted = answer.accepted().then(Instant::now);
        match self.check().await? {
            TagState::Absent => Ok(UntagOutcome::Deleted),
            TagState::Overwritten { found, expected } => Ok(UntagOutcome::Overwritten { found, expected }),
            TagState::Ours(found) if progress.delete_accepted() => Err(UntagError::DeletionPending { found }),
            TagState::Ours(_) => {
                self.probe(progress).await?;
                self.replace_and_delete(progress).await
            }
        }
    }

    /// Deletes a digest that cannot exist. This shows whether the registry deletes by digest, before the tag is
    /// overwritten.
    async fn probe(&self, progress: &mut UntagProgress) -> Result<(), UntagError> {
        let absent = Reference::Digest(Digest::impossible());
        let DeleteOutcome { status, code, detail } = match self.delete(&absent, progress).await {
            Err(UntagError::Refused { source }) => return Err(Self::refused_probe(source)),
            answer => answer?,
        };
        match (status, says_unsupported(code.as_deref())) {
            (404, _) => Ok(()),
            (405, _) | (400, true) => Err(UntagError::Unsupported { status, code, detail }),
            _ => Err(UntagError::Inconclusive { status, code, detail }),
        }
    }

    fn refused_probe(source: OciError) -> UntagError {
        match &source.kind {
            OciErrorKind::Forbidden { code } if says_unsupported(code.as_deref()) => {
                UntagError::Unsupported { status: 403, code: code.clone(), detail: source.detail }
            }
            _ => UntagError::Refused { source },
        }
    }

    /// Moves the tag to the placeholder manifest and deletes that by digest. The digest is computed, never taken from a
    /// response: the tag may have been moved meanwhile.
    async fn replace_and_delete(&self, progress: &mut UntagProgress) -> Result<UntagOutcome, UntagError> {
        let UntagRequest { endpoint, repository, tag, .. } = *self.request;
        let pushed = progress.write(self.registry.push(endpoint, repository, tag, &self.marker)).await;
        pushed.map_err(|source| {
            if source.operation == Operation::PushManifest && source.is_refusal() {
                UntagError::Refused { source }
            } else {
                UntagError::Failed(source)
            }
        })?;
        let marker = Reference::Digest(self.marker.digest().clone());
        let answer = self.delete(&marker, progress).await?;
        match self.check().await? {
            TagState::Absent => Ok(UntagOutcome::Deleted),
            TagState::Overwritten { found, expected } => Ok(UntagOutcome::Overwritten { found, expected }),
            TagState::Ours(found) if answer.accepted() && found == *self.marker.digest() => {
                progress.delete_accepted = Some(Instant::now());
                Err(UntagError::DeletionPending { found })
            }
            TagState::Ours(found) => {
                Err(UntagError::StillPresent { found, status: answer.status, detail: answer.detail })
            }
        }
    }

    async fn check(&self) -> Result<TagState, UntagError> {
        let UntagRequest { endpoint, repository, tag, expected } = *self.request;
        let tag = Reference::tag(tag);
        let Some(found) = self.registry.head(endpoint, repository, &tag).await? else {
            return Ok(TagState::Absent);
        };
        let Some(expected) = expected else {
            return Ok(TagState::Ours(found));
        };
        if found == *expected || found == *self.marker.digest() {
            return Ok(TagState::Ours(found));
        }
        // Another version of this program may create a placeholder manifest with other bytes, but the same annotation.
        let manifest = self.registry.manifest(endpoint, repository, &tag).await?;
        Ok(match manifest {
            None => TagState::Absent,
            Some(manifest) if is_placeholder_manifest(&manifest.bytes) => TagState::Ours(manifest.digest),
            Some(_) => TagState::Overwritten { found, expected: expected.clone() },
        })
    }

    async fn delete(
        &self,
        reference: &Reference,
        progress: &mut UntagProgress,
    ) -> Result<DeleteOutcome, UntagError> {
        let UntagRequest { endpoint, repository, .. } = *self.request;
        progress.write(self.registry.delete(endpoint, repository, reference)).await.map_err(|source| {
            if source.is_unauthorized() { UntagError::Refused { source } } else { UntagError::Failed(source) }
        })
    }
}

fn says_unsupported(code: Option<&str>) -> bool {
    matches!(code, Some("UNSUPPORTED" | "DENIED"))
}

fn suffix(separator: &str, text: Option<&str>) -> String {
    text.map(|text| format!("{separator}{text}")).unwrap_or_default()
}
