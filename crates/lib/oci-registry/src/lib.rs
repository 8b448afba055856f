//! A client for OCI registries that pushes charts and deletes single tags.
//!
//! [`RegistryClient`] has one method for each operation. It authenticates, follows redirects, and limits the time and
//! the size of every response. Errors contain no secrets. [`untag()`] deletes one tag without affecting others, even on
//! registries that can only delete by digest.
//!
//! [`RegistryClient::upload`] and [`RegistryClient::download`] stream blobs of any size, and [`image_layout`] keeps
//! artifacts in a file.
//!
//! Requests go through a [`Transport`]. Tests and wrappers provide their own. [`RegistryClient::over_http`] uses real
//! connections, and downloads the content of blobs with the crate `oci-client`.
//!
//! ```no_run
//! use oci_registry::{Artifact, Endpoint, HttpOptions, OciError, Reference, RegistryClient};
//!
//! # async fn example(config: Vec<u8>, tgz: Vec<u8>) -> Result<(), Box<dyn std::error::Error>> {
//! let client = RegistryClient::over_http(&HttpOptions::default())?;
//! let registry = Endpoint::anonymous("localhost:5000", true);
//! let chart = Artifact::chart(config, tgz, &Default::default());
//! let digest = client.push(&registry, "team-a/web", "v1", &chart).await?;
//! assert_eq!(client.head(&registry, "team-a/web", &Reference::tag("v1")).await?, Some(digest));
//! # Ok(())
//! # }
//! ```

mod address;
mod artifact;
mod auth;
mod call;
mod client;
mod contents;
mod download;
mod error;
mod file;
mod http_download;
mod http_transport;
pub mod image_layout;
mod pauses;
mod push;
mod redact;
mod referrers;
mod response;
mod retry;
mod retry_after;
mod same_registry;
mod session;
mod signatures;
mod tags;
mod transfer;
mod transport;
mod types;
mod untag;

pub use address::Address;
pub use artifact::{
    Artifact, Blob, CHART_CONFIG_MEDIA_TYPE, CHART_LAYER_MEDIA_TYPE, MANIFEST_MEDIA_TYPE, MARKER_ANNOTATION,
    chart_layer, is_placeholder_manifest, manifest_bytes,
};
pub use client::{LIST_LIMIT, MANIFEST_LIMIT, RegistryClient};
pub use contents::{Contents, Descriptor, Parts};
pub use download::BlobStream;
pub use error::{OciError, OciErrorKind, Operation};
pub use file::File;
pub use http_transport::{HttpOptions, HttpOptionsError};
pub use oci_names::{Credentials, Digest, InvalidName, Reference, check_repository, check_tag};
pub use pauses::PATIENCE;
pub use same_registry::SameRegistryError;
pub use session::Timeouts;
pub use signatures::{Signatures, StoredSignatures, signatures_tag, signers};
pub use tags::Catalog;
pub use transfer::TransferError;
pub use transport::{ByteStream, Transport, TransportError, is_conclusive};
pub use types::{DeleteOutcome, Endpoint, Manifest};
pub use untag::{
    UntagError, UntagOutcome, UntagProgress, UntagRequest, check_deletion, delete_signatures, untag,
};
