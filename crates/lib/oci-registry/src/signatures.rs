//! Stores the Notation signatures of an artifact.
//!
//! Each signature is a manifest with the artifact as its `subject`, which registries with the referrers API list by
//! themselves. For all others, an index at the tag `sha256-HEX` lists them. It is always written.

use serde_json::{Value, json};

use super::artifact::{Artifact, Blob, MANIFEST_MEDIA_TYPE};
use super::contents::{Contents, Parts};
use super::error::OciError;
use super::image_layout::{INDEX_MEDIA_TYPE, hex};
use super::types::Endpoint;
use super::{Digest, Reference, RegistryClient};

const SIGNATURE_TYPE: &str = "application/vnd.cncf.notary.signature";
const ENVELOPE_TYPE: &str = "application/jose+json";
const THUMBPRINTS: &str = "io.cncf.notary.x509chain.thumbprint#S256";

/// The most entries of a stored index that are examined.
const MAX_LISTED: usize = 8;

/// The signatures of one artifact, ready to push.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signatures {
    subject: Digest,
    config: Blob,
    /// Each manifest with its envelope.
    manifests: Vec<(Blob, Blob)>,
    index: Blob,
}

/// Where signatures are in a repository. This is enough to check or delete them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredSignatures {
    /// The signed manifest.
    pub subject: Digest,
    /// The index, and then the signatures. Some registries do not delete a manifest that an index lists.
    pub manifests: Vec<Digest>,
}

impl StoredSignatures {
    /// Returns the tag of the index.
    pub fn tag(&self) -> String {
        signatures_tag(&self.subject)
    }
}

/// Returns the tag of the index that lists the signatures of `subject`.
pub fn signatures_tag(subject: &Digest) -> String {
    subject.as_str().replace(':', "-")
}

/// Returns the thumbprints of the certificates that the index at a [`signatures_tag`] names.
pub fn signers(index: &[u8]) -> Vec<String> {
    let index: Value = serde_json::from_slice(index).unwrap_or_default();
    let entries = index["manifests"].as_array().into_iter().flatten();
    let lists = entries.filter_map(|entry| entry["annotations"][THUMBPRINTS].as_str());
    lists.flat_map(|list| serde_json::from_str::<Vec<String>>(list).unwrap_or_default()).collect()
}

fn descriptor(blob: &Blob) -> Value {
    json!({ "digest": blob.digest.as_str(), "mediaType": blob.media_type, "size": blob.bytes.len() })
}

impl Signatures {
    /// Returns the signatures of `subject`, given the JWS of each and its certificate in DER.
    pub fn new(subject: &Artifact, envelopes: impl IntoIterator<Item = (Vec<u8>, Vec<u8>)>) -> Self {
        let config = Blob::new("{}", SIGNATURE_TYPE);
        let signed = Blob::new(subject.manifest().clone(), MANIFEST_MEDIA_TYPE);
        let (mut manifests, mut entries) = (Vec::new(), Vec::new());
        for (jws, certificate) in envelopes {
            let envelope = Blob::new(jws, ENVELOPE_TYPE);
            let thumbprint = hex(&Digest::of(&certificate)).to_owned();
            let annotations = json!({ THUMBPRINTS: json!([thumbprint]).to_string() });
            let manifest = json!({
                "annotations": annotations,
                "artifactType": SIGNATURE_TYPE,
                "config": descriptor(&config),
                "layers": [descriptor(&envelope)],
                "mediaType": MANIFEST_MEDIA_TYPE,
                "schemaVersion": 2,
                "subject": descriptor(&signed),
            });
            let manifest = Blob::new(manifest.to_string(), MANIFEST_MEDIA_TYPE);
            let mut entry = descriptor(&manifest);
            entry["annotations"] = annotations;
            entry["artifactType"] = SIGNATURE_TYPE.into();
            entries.push(entry);
            manifests.push((manifest, envelope));
        }
        let index = json!({ "manifests": entries, "mediaType": INDEX_MEDIA_TYPE, "schemaVersion": 2 });
        let index = Blob::new(index.to_string(), INDEX_MEDIA_TYPE);
        Self { subject: signed.digest, config, manifests, index }
    }

    /// Returns where they are after a push.
    pub fn stored(&self) -> StoredSignatures {
        let manifests = [&self.index].into_iter().chain(self.manifests.iter().map(|(manifest, _)| manifest));
        let manifests = manifests.map(|manifest| manifest.digest.clone()).collect();
        StoredSignatures { subject: self.subject.clone(), manifests }
    }
}

impl RegistryClient {
    /// Uploads the signatures, and then their index, which replaces an earlier one. Some registries require that the subject exists.
    pub async fn push_signatures(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        signatures: &Signatures,
    ) -> Result<(), OciError> {
        let mut config = Some(&signatures.config);
        for (manifest, envelope) in &signatures.manifests {
            let blobs: Vec<_> = config.take().into_iter().chain([envelope]).collect();
            let reference = Reference::Digest(manifest.digest.clone());
            self.push_manifest(endpoint, repository, &reference, manifest, &blobs).await?;
        }
        let tag = Reference::tag(signatures_tag(&signatures.subject));
        self.push_manifest(endpoint, repository, &tag, &signatures.index, &[]).await.map(drop)
    }

    /// Returns whether the index is at its tag, and each signature exists with its envelope.
    pub async fn has_signatures(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        stored: &StoredSignatures,
    ) -> Result<bool, OciError> {
        let Some((index, signatures)) = stored.manifests.split_first() else { return Ok(false) };
        if self.head(endpoint, repository, &Reference::tag(stored.tag())).await?.as_ref() != Some(index) {
            return Ok(false);
        }
        for digest in signatures {
            let manifest = self.manifest(endpoint, repository, &Reference::Digest(digest.clone())).await?;
            let parts = manifest.and_then(|manifest| Contents::parse(&manifest.bytes)).map(|it| it.parts);
            let Some(Parts::Image { layers, .. }) = parts else { return Ok(false) };
            for layer in layers {
                if !self.has_blob(endpoint, repository, &layer.digest).await? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Returns the signatures of `subject` that its index lists.
    ///
    /// Any client may have written the index. So the result is `None` unless each entry is such a signature.
    pub async fn listed_signatures(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        subject: &Digest,
    ) -> Result<Option<StoredSignatures>, OciError> {
        let tag = Reference::tag(signatures_tag(subject));
        let Some(index) = self.manifest(endpoint, repository, &tag).await? else { return Ok(None) };
        let entries = match Contents::parse(&index.bytes).map(|contents| contents.parts) {
            Some(Parts::Index(entries)) if (1..=MAX_LISTED).contains(&entries.len()) => entries,
            _ => return Ok(None),
        };
        let mut manifests = vec![index.digest];
        for entry in entries {
            let found = self.manifest(endpoint, repository, &Reference::Digest(entry.digest.clone())).await?;
            if found.is_some_and(|found| !is_signature_of(&found.bytes, subject)) {
                return Ok(None);
            }
            manifests.push(entry.digest);
        }
        Ok(Some(StoredSignatures { subject: subject.clone(), manifests }))
    }

    /// Deletes a manifest without a tag. If the registry refuses, the manifest is left to its garbage collection.
    pub async fn discard(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        digest: &Digest,
    ) -> Result<(), OciError> {
        self.try_discard(endpoint, repository, digest).await.map(drop)
    }

    /// Deletes a manifest like [`Self::discard`], and returns the cause if the registry refuses.
    pub async fn try_discard(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        digest: &Digest,
    ) -> Result<Option<String>, OciError> {
        match self.delete(endpoint, repository, &Reference::Digest(digest.clone())).await {
            Ok(answer) if answer.accepted() || answer.status == 404 => Ok(None),
            Ok(answer) => Ok(Some(format!("the registry answered {}", answer.status))),
            Err(error) if error.is_unauthorized() => Ok(Some(error.to_string())),
            Err(error) => Err(error),
        }
    }
}

fn is_signature_of(manifest: &[u8], subject: &Digest) -> bool {
    serde_json::from_slice::<Value>(manifest).is_ok_and(|manifest| {
        manifest["config"]["mediaType"] == SIGNATURE_TYPE && manifest["subject"]["digest"] == subject.as_str()
    })
}
