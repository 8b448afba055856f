//! Blobs as streams over real connections.

use futures::StreamExt as _;
use oci_embedded::{Access, Behaviour};
use oci_registry::{Digest, Endpoint, OciErrorKind};

use crate::support::{BOTH, REPOSITORY, Rig, basic, http_client, patient};
use crate::wire::{Wire, response};

/// A registry that confirms every blob, and answers its download with `download`.
async fn serving(download: String) -> (Wire, Endpoint) {
    let wire =
        Wire::start(move |it| if it.method == "HEAD" { response(200, "", "") } else { download.clone() })
            .await;
    let endpoint = Endpoint::anonymous(&wire.host, true);
    (wire, endpoint)
}

#[tokio::test]
async fn a_stream_of_unknown_length_delivers_no_byte_beyond_its_limit() {
    let content = "x".repeat(1 << 20);
    let (_wire, endpoint) = serving(response(200, "", &content)).await;
    let (client, digest, limit) = (http_client(patient()), Digest::of(content.as_bytes()), (1 << 20) - 1);
    let stream = client.blob_stream(&endpoint, "a", &digest, limit).await.unwrap().unwrap();
    let mut chunks: Vec<_> = stream.collect().await;
    assert_eq!(chunks.pop().unwrap().unwrap_err().kind, OciErrorKind::TooLarge { limit });
    let delivered: usize = chunks.into_iter().map(|chunk| chunk.unwrap().len()).sum();
    assert!((1..=limit).contains(&delivered), "{delivered}");
    assert_eq!(client.blob(&endpoint, "a", &digest, limit + 1).await, Ok(Some(content.into())));
}

#[tokio::test]
async fn each_failure_of_a_download_has_its_cause_and_no_url() {
    let client = http_client(patient());
    let error = |code: &str| format!(r#"{{"errors":[{{"code":"{code}"}}]}}"#);
    for (download, expected) in [
        (response(200, "", "other"), "does not match its digest"),
        (response(200, "Content-Length: 9", "blob"), "the connection broke"),
        (response(200, "Content-Length: 101", ""), "exceeds 100 bytes"),
        (response(401, "", ""), "401"),
        (response(403, "", &error("DENIED")), "403 (DENIED)"),
        (response(429, "", &error("TOOMANYREQUESTS")), "429"),
        (response(503, "", "busy"), "503"),
    ] {
        let (_wire, endpoint) = serving(download).await;
        let said = client.blob(&endpoint, "a", &Digest::of(b"blob"), 100).await.unwrap_err().to_string();
        assert!(said.contains(expected) && !said.contains("http://"), "{said}");
    }
    let (_wire, endpoint) = serving(response(404, "", &error("BLOB_UNKNOWN"))).await;
    assert_eq!(client.blob(&endpoint, "a", &Digest::of(b"blob"), 100).await, Ok(None));
}

#[tokio::test]
async fn the_storage_behind_a_redirect_gets_no_credentials() {
    let (storage, _) = serving(response(200, "", "blob")).await;
    let location = format!("Location: http://{}/blob", storage.host);
    let registry = Wire::start(move |request| match request.header("authorization") {
        "" => response(401, r#"WWW-Authenticate: Basic realm="r""#, ""),
        _ => response(307, &location, ""),
    })
    .await;
    let endpoint = Endpoint::anonymous(&registry.host, true).with_credentials(basic("open-sesame"));
    let blob = http_client(patient()).blob(&endpoint, "a", &Digest::of(b"blob"), 100).await;
    assert_eq!(blob, Ok(Some("blob".into())));
    assert!(storage.received().iter().all(|request| request.header("authorization").is_empty()));
}

#[tokio::test]
async fn a_download_uses_the_current_password() {
    let kinds: [fn(&str) -> Access; 2] = [|it| Access::basic("robot", it), |it| Access::token("robot", it)];
    for (front, access) in BOTH.into_iter().flat_map(|front| kinds.map(|kind| (front, kind))) {
        let mut rig =
            Rig::with_access(front, Behaviour::default(), access("first")).await.with_password("first");
        rig.push("tgz", &["v1"]).await;
        for password in ["first", "second"] {
            rig.store.set_access(access(password));
            rig = rig.with_password(password);
            let blob = rig.registry.blob(&rig.endpoint, REPOSITORY, &Digest::of(b"tgz"), 3).await;
            assert_eq!(blob, Ok(Some("tgz".into())), "{front:?}");
        }
    }
}
