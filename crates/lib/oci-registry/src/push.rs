//! Uploads. `tests/client/like_helm_and_oras.rs` compares their requests with those of other clients.

use http::{Method, header};
use url::Url;

use super::artifact::{Artifact, Blob, MANIFEST_MEDIA_TYPE};
use super::auth::Access;
use super::call::{Call, Message, SMALL_BODY, location};
use super::client::{RegistryClient, stated_digest};
use super::error::{OciError, Operation};
use super::types::Endpoint;
use super::{Digest, Reference};

/// The tag that [`RegistryClient::check_push`] looks for. It does not have to exist.
const CHECKED_TAG: &str = "solar-check";

impl RegistryClient {
    /// Uploads the blobs, then the manifest to `tag`, and returns [`Artifact::digest`].
    ///
    /// Only a failure of the last request can still change the tag: see [`OciError::may_still_take_effect`].
    pub async fn push(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        tag: &str,
        artifact: &Artifact,
    ) -> Result<Digest, OciError> {
        self.push_to(endpoint, repository, &Reference::tag(tag), artifact).await
    }

    /// Like [`Self::push`], without a tag. Some registries only accept signatures for a manifest that they have.
    pub async fn push_untagged(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        artifact: &Artifact,
    ) -> Result<Digest, OciError> {
        self.push_to(endpoint, repository, &Reference::Digest(artifact.digest().clone()), artifact).await
    }

    /// Gives a tag to an artifact that [`Self::push_untagged`] has uploaded.
    pub async fn set_tag(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        tag: &str,
        artifact: &Artifact,
    ) -> Result<Digest, OciError> {
        self.push_manifest(endpoint, repository, &Reference::tag(tag), &manifest_of(artifact), &[]).await
    }

    async fn push_to(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        reference: &Reference,
        artifact: &Artifact,
    ) -> Result<Digest, OciError> {
        let blobs: Vec<_> = artifact.blobs().collect();
        self.push_manifest(endpoint, repository, reference, &manifest_of(artifact), &blobs).await
    }

    /// Like [`Self::push`], for any manifest or index with the `blobs` that it refers to.
    pub async fn push_manifest(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        reference: &Reference,
        manifest: &Blob,
        blobs: &[&Blob],
    ) -> Result<Digest, OciError> {
        let call = Call::new(Operation::PushManifest, Access::Push, (endpoint, repository), SMALL_BODY);
        let url = call.manifest_url(reference)?;
        for blob in blobs {
            // A retry starts the upload from the beginning: the registry may have dropped the session.
            self.with_retry(|| self.push_blob(endpoint, repository, blob)).await?;
        }
        let message = Message::new(Method::PUT, url)
            .header(header::CONTENT_TYPE, manifest.media_type)
            .body(&manifest.bytes);
        let response = self.call(&call, &message).await?;
        if !response.status().is_success() {
            return Err(call.status_error(&response));
        }
        if stated_digest(response.headers()).as_ref() != Some(&manifest.digest) {
            self.verify_push(&call, reference, &manifest.digest).await?;
        }
        Ok(manifest.digest.clone())
    }

    /// Checks a pushed manifest. A proxy can return 2xx, but only a registry knows the digest.
    async fn verify_push(
        &self,
        call: &Call<'_>,
        reference: &Reference,
        digest: &Digest,
    ) -> Result<(), OciError> {
        // A pause that has begun meanwhile must not leave the result of the push open.
        let unpaused = Self { pauses: None, ..self.clone() };
        let found = unpaused.head(call.endpoint, call.repository, reference).await;
        let what = match found {
            Ok(Some(found)) if found == *digest => return Ok(()),
            Ok(Some(found)) => format!("the push was accepted, but the tag resolves to {found}"),
            Ok(None) => "the push was accepted, but the tag does not exist".to_owned(),
            Err(error) => format!("the push was accepted, but not confirmed: {}", error.cause()),
        };
        Err(call.protocol_error(what))
    }

    pub(super) async fn push_blob(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        blob: &Blob,
    ) -> Result<(), OciError> {
        let call = Call::new(Operation::PushBlob, Access::Push, (endpoint, repository), SMALL_BODY);
        let mut location = self.begin_upload(&call).await?;
        location.query_pairs_mut().append_pair("digest", blob.digest.as_str());
        let message = Message::new(Method::PUT, location)
            .header(header::CONTENT_TYPE, "application/octet-stream")
            .body(&blob.bytes);
        let response = self.attempt(&call, &message).await?;
        if response.status().is_success() { Ok(()) } else { Err(call.status_error(&response)) }
    }

    /// Checks whether `repository` accepts charts, with the first requests of a real push: looks for a tag, begins an
    /// upload and cancels it.
    ///
    /// No blob remains in the registry. distribution keeps a small file with the state of the upload.
    pub async fn check_push(&self, endpoint: &Endpoint, repository: &str) -> Result<(), OciError> {
        self.for_push().head(endpoint, repository, &Reference::tag(CHECKED_TAG)).await?;
        let call = Call::new(Operation::PushBlob, Access::Push, (endpoint, repository), SMALL_BODY);
        let location = self.with_retry(|| self.begin_upload(&call)).await?;
        // A registry that cannot cancel an upload drops it after a while.
        let _ = self.attempt(&call, &Message::new(Method::DELETE, location)).await;
        Ok(())
    }

    /// Checks whether `repository` accepts the blobs and the manifest of a chart: pushes a placeholder without a tag, and
    /// deletes it.
    ///
    /// A blob of two bytes remains, and the placeholder if the registry does not delete it. Both are always the same.
    pub async fn check_whole_push(&self, endpoint: &Endpoint, repository: &str) -> Result<(), OciError> {
        self.for_push().head(endpoint, repository, &Reference::tag(CHECKED_TAG)).await?;
        let placeholder = Artifact::marker(repository, CHECKED_TAG);
        let digest = Reference::Digest(placeholder.digest().clone());
        self.push_to(endpoint, repository, &digest, &placeholder).await?;
        // Deletion has its own check.
        let _ = self.delete(endpoint, repository, &digest).await;
        Ok(())
    }

    /// Begins an upload, and returns the URL for its content.
    pub(super) async fn begin_upload(&self, call: &Call<'_>) -> Result<Url, OciError> {
        let start = call.url("blobs/uploads/")?;
        // The HTTP client would leave out the length of an empty body. Some load balancers answer that with 411.
        let message = Message::new(Method::POST, start.clone()).header(header::CONTENT_LENGTH, "0");
        let response = self.attempt(call, &message).await?;
        if !response.status().is_success() {
            return Err(call.status_error(&response));
        }
        let location = location(&start, response.headers())
            .ok_or_else(|| call.protocol_error("the response to an upload has no location"))?;
        keep_tls(call, &start, location)
    }
}

fn manifest_of(artifact: &Artifact) -> Blob {
    Blob {
        bytes: artifact.manifest().clone(),
        digest: artifact.digest().clone(),
        media_type: MANIFEST_MEDIA_TYPE,
    }
}

/// Keeps an upload on TLS. A registry behind a TLS-terminating proxy often returns locations with `http`.
fn keep_tls(call: &Call<'_>, start: &Url, location: Url) -> Result<Url, OciError> {
    if start.scheme() != "https" || location.scheme() == "https" {
        return Ok(location);
    }
    if location.host() != start.host() {
        return Err(call.protocol_error("the upload is redirected to another host without TLS"));
    }
    let mut here = start.clone();
    here.set_path(location.path());
    here.set_query(location.query());
    Ok(here)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upload_stays_on_tls() {
        let endpoint = Endpoint::anonymous("r.example:8443", false);
        let call = Call {
            operation: Operation::PushBlob,
            access: Access::Push,
            endpoint: &endpoint,
            repository: "a",
            limit: 0,
        };
        let start = call.url("blobs/uploads/").expect("a URL");
        let table = [
            ("/v2/a/blobs/uploads/1?s=x", Some("https://r.example:8443/v2/a/blobs/uploads/1?s=x")),
            (
                "http://r.example/v2/a/blobs/uploads/1?s=x",
                Some("https://r.example:8443/v2/a/blobs/uploads/1?s=x"),
            ),
            ("https://store.example/1", Some("https://store.example/1")),
            ("http://store.example/1", None),
        ];
        for (named, expected) in table {
            let location = start.join(named).expect("a URL");
            let secured = keep_tls(&call, &start, location).map(String::from);
            assert_eq!(secured.as_deref().ok(), expected, "{named}");
        }
    }
}
