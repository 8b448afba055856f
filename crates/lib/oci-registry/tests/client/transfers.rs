//! Uploads and downloads of blobs in chunks.

use std::io;
use std::sync::Mutex;

use bytes::Bytes;
use oci_embedded::{Access, Behaviour, Fault, RegistryOperation};
use oci_registry::{Digest, Endpoint, TransferError};

use crate::support::{BOTH, Front, REPOSITORY, Rig, http_client, patient};
use crate::wire::{Wire, response};

#[tokio::test]
async fn a_blob_goes_up_and_comes_down_in_chunks_despite_an_outage() {
    let chunks = || ["one ", "two ", "three"].into_iter().map(|chunk| Ok(Bytes::from(chunk)));
    let digest = Digest::of(b"one two three");
    for front in BOTH {
        let access = Access::token("robot", "sesame");
        let rig = Rig::with_access(front, Behaviour::default(), access).await.with_password("sesame");
        let client = rig.registry.clone().with_retries(fastrand::Rng::with_seed(1));
        rig.store.set_faults(|request| match (request.operation, request.nth) {
            (RegistryOperation::FinishUpload, 1) => Fault::status(503, "UNAVAILABLE"),
            _ => Fault::None,
        });
        assert_eq!(client.confirms_blob(&rig.endpoint, REPOSITORY, &digest).await, Ok(false));
        client.upload(&rig.endpoint, REPOSITORY, (&digest, 13), chunks).await.unwrap();
        assert_eq!(client.confirms_blob(&rig.endpoint, REPOSITORY, &digest).await, Ok(true));

        let content = Mutex::new(Vec::new());
        let write = |offset: u64, chunk: &[u8]| {
            let mut content = content.lock().unwrap();
            assert_eq!(offset, content.len() as u64);
            content.extend_from_slice(chunk);
            Ok(())
        };
        client.download(&rig.endpoint, REPOSITORY, (&digest, 13), write).await.unwrap();
        assert_eq!(*content.lock().unwrap(), b"one two three", "{front:?}");
    }
}

#[tokio::test]
async fn content_that_fails_ends_its_upload_without_a_retry() {
    let chunks = || [Ok(Bytes::from("one ")), Err(io::Error::other("bad sector"))].into_iter();
    let digest = Digest::of(b"one two");
    for front in BOTH {
        let rig = Rig::new(front, Behaviour::default()).await;
        let client = rig.registry.clone().with_retries(fastrand::Rng::with_seed(1));
        let error = client.upload(&rig.endpoint, REPOSITORY, (&digest, 7), chunks).await.unwrap_err();
        assert!(
            matches!(&error, TransferError::Local(cause) if cause.to_string() == "bad sector"),
            "{error}"
        );
        assert_eq!(rig.store.count(RegistryOperation::StartUpload), 1);
        assert_eq!(rig.store.blob(REPOSITORY, &digest), None);
    }
}

#[tokio::test]
async fn a_download_fails_unless_it_has_the_stated_digest_and_size() {
    let client = http_client(patient());
    for (answer, size, expected) in [
        (response(200, "", "blub"), 4, "does not match its digest"),
        (response(200, "", "blob"), 5, "does not match its digest"),
        (response(200, "", "blob"), 3, "more than 3 bytes"),
        (response(200, "Content-Length: 9", "blob"), 9, "the connection broke"),
        (response(404, "", r#"{"errors":[{"code":"BLOB_UNKNOWN"}]}"#), 4, "404 (BLOB_UNKNOWN)"),
    ] {
        let wire = Wire::start(move |_| answer.clone()).await;
        let (endpoint, digest) = (Endpoint::anonymous(&wire.host, true), Digest::of(b"blob"));
        let said =
            client.download(&endpoint, "a", (&digest, size), |_, _| Ok(())).await.unwrap_err().to_string();
        assert!(said.contains(expected), "{said}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_transfer_that_stands_still_times_out() {
    let rig = Rig::new(Front::Memory, Behaviour::default()).await;
    rig.store.set_faults(|request| match request.operation {
        RegistryOperation::FinishUpload | RegistryOperation::GetBlob => Fault::Hang,
        _ => Fault::None,
    });
    let (digest, chunks) = (Digest::of(b"one"), || std::iter::once(Ok(Bytes::from("one"))));
    let upload = rig.registry.upload(&rig.endpoint, REPOSITORY, (&digest, 3), chunks).await;
    let download = rig.registry.download(&rig.endpoint, REPOSITORY, (&digest, 3), |_, _| Ok(())).await;
    for error in [upload, download].map(Result::unwrap_err) {
        assert!(error.to_string().contains("no answer within"), "{error}");
    }
}
