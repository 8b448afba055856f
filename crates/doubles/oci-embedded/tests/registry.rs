//! The embedded registry, over HTTP and in memory.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use oci_embedded::{Access, Behaviour, Fault, RegistryOperation, RegistryStore, serve};
use oci_registry::{Artifact, Digest, Endpoint, OciErrorKind, Reference, RegistryClient};
use reqwest::{Client, StatusCode};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

const REPOSITORY: &str = "team-a/shop/release-web";

fn chart(content: &str) -> Artifact {
    Artifact::chart("{}", content.to_owned(), &BTreeMap::new())
}

/// A registry with a client.
struct Rig {
    store: RegistryStore,
    registry: RegistryClient,
    endpoint: Endpoint,
    /// Runs until it is dropped.
    server: JoinSet<()>,
}

impl Rig {
    fn new(store: RegistryStore) -> Self {
        let (registry, endpoint) = (store.client("test"), Endpoint::anonymous("r.example", true));
        Self { store, registry, endpoint, server: JoinSet::new() }
    }

    /// Returns a registry that is also available over HTTP, at the address of `endpoint`.
    async fn with_server() -> Self {
        let mut rig = Self::new(RegistryStore::default());
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        rig.endpoint.host = listener.local_addr().expect("an address").to_string();
        let store = rig.store.clone();
        rig.server.spawn(async move {
            serve(store, listener, std::future::pending()).await.expect("no error");
        });
        rig
    }

    /// Returns a registry that keeps its content in a folder.
    fn on_disk(folder: &Path) -> Self {
        let (store, incomplete) =
            RegistryStore::open(Behaviour::default(), Access::Open, folder).expect("a valid folder");
        assert_eq!(incomplete, Vec::<PathBuf>::new());
        Self::new(store)
    }

    async fn push(&self, content: &str, tags: &[&str]) -> Artifact {
        let artifact = chart(content);
        for tag in tags {
            let pushed = self.registry.push(&self.endpoint, REPOSITORY, tag, &artifact).await;
            assert_eq!(pushed.as_ref(), Ok(artifact.digest()));
        }
        artifact
    }
}

fn client() -> Client {
    rustls::crypto::ring::default_provider().install_default().ok();
    Client::new()
}

async fn get(rig: &Rig, path: &str) -> (StatusCode, Value) {
    let response =
        client().get(format!("http://{}{path}", rig.endpoint.host)).send().await.expect("a response");
    let status = response.status();
    (status, serde_json::from_slice(&response.bytes().await.expect("a body")).unwrap_or_default())
}

#[tokio::test]
async fn repositories_and_tags_are_listed() {
    let rig = Rig::with_server().await;
    rig.push("content", &["v1", "v2"]).await;
    assert_eq!(get(&rig, "/v2/").await, (StatusCode::OK, json!({})));
    assert_eq!(get(&rig, "/v2/_catalog").await, (StatusCode::OK, json!({ "repositories": [REPOSITORY] })));
    let tags = get(&rig, &format!("/v2/{REPOSITORY}/tags/list")).await;
    assert_eq!(tags, (StatusCode::OK, json!({ "name": REPOSITORY, "tags": ["v1", "v2"] })));
    let page = get(&rig, &format!("/v2/{REPOSITORY}/tags/list?n=1&last=v1")).await;
    assert_eq!(page.1["tags"], json!(["v2"]));
}

#[tokio::test]
async fn errors_have_the_same_status_and_code_as_in_real_registries() {
    let rig = Rig::with_server().await;
    let table = [
        ("/v2/a/tags/list", 404, "NAME_UNKNOWN"),
        ("/v2/a/manifests/v1", 404, "MANIFEST_UNKNOWN"),
        (
            "/v2/a/blobs/sha256:0000000000000000000000000000000000000000000000000000000000000000",
            404,
            "BLOB_UNKNOWN",
        ),
        ("/v2/a/blobs/nonsense", 400, "DIGEST_INVALID"),
        ("/v2/a/blobs/uploads/77", 404, "BLOB_UPLOAD_UNKNOWN"),
    ];
    for (path, status, code) in table {
        let (seen, body) = get(&rig, path).await;
        assert_eq!((seen.as_u16(), body["errors"][0]["code"].as_str()), (status, Some(code)), "{path}");
    }
}

#[tokio::test]
async fn a_manifest_needs_its_blobs_in_the_same_repository() {
    let rig = Rig::with_server().await;
    rig.push("content", &["v1"]).await;
    let put = |repository: &str, body: Vec<u8>| {
        client().put(format!("http://{}/v2/{repository}/manifests/v9", rig.endpoint.host)).body(body).send()
    };
    let artifact = chart("content");
    let wrong = put("other", artifact.manifest().to_vec()).await.expect("a response");
    assert_eq!(wrong.status(), StatusCode::BAD_REQUEST, "blobs belong to a repository");
    let garbage = put(REPOSITORY, b"not json".to_vec()).await.expect("a response");
    assert_eq!(garbage.status(), StatusCode::BAD_REQUEST);
    let here = put(REPOSITORY, artifact.manifest().to_vec()).await.expect("a response");
    assert_eq!(here.status(), StatusCode::CREATED);
}

#[tokio::test]
async fn blobs_are_uploaded_in_chunks_or_at_once_or_mounted() {
    let rig = Rig::with_server().await;
    let base = format!("http://{}/v2", rig.endpoint.host);
    let content = b"hello world";
    let digest = Digest::of(content);

    let start = client().post(format!("{base}/a/blobs/uploads/")).send().await.expect("a response");
    let upload = start.headers()["location"].to_str().expect("a location").to_owned();
    let upload = format!("http://{}{upload}", rig.endpoint.host);
    let patch = client()
        .patch(&upload)
        .header("content-range", "0-4")
        .body("hello")
        .send()
        .await
        .expect("a response");
    assert_eq!((patch.status().as_u16(), patch.headers()["range"].to_str().ok()), (202, Some("0-4")));
    let gap =
        client().patch(&upload).header("content-range", "9-10").body("ld").send().await.expect("a response");
    assert_eq!(gap.status().as_u16(), 416);
    let wrong =
        client().put(format!("{upload}?digest={}", Digest::impossible())).send().await.expect("a response");
    assert_eq!(wrong.status().as_u16(), 400);

    let whole = format!("{base}/a/blobs/uploads/?digest={digest}");
    let whole = client().post(whole).body(&content[..]).send().await.expect("a response");
    assert_eq!(whole.status().as_u16(), 201);
    let mount = format!("{base}/b/blobs/uploads/?mount={digest}&from=a");
    assert_eq!(client().post(mount).send().await.expect("a response").status().as_u16(), 201);
    for repository in ["a", "b"] {
        let head =
            client().head(format!("{base}/{repository}/blobs/{digest}")).send().await.expect("a response");
        assert_eq!(
            (head.status().as_u16(), head.headers()["content-length"].to_str().ok()),
            (200, Some("11"))
        );
    }
    let wrong = client().head(format!("{base}/c/blobs/{digest}")).send().await.expect("a response");
    assert_eq!(wrong.status().as_u16(), 404);
}

#[tokio::test(start_paused = true)]
async fn a_full_registry_removes_untagged_content_before_it_rejects_uploads() {
    let rig = Rig::new(RegistryStore::with_limit(Behaviour::default(), Access::Open, 5000));
    rig.push(&"a".repeat(3000), &["v1"]).await;
    let second = chart(&"b".repeat(3000));
    let full = rig.registry.push(&rig.endpoint, REPOSITORY, "v2", &second).await;
    assert!(full.is_err(), "there is no room for both");
    rig.store.remove_tag(REPOSITORY, "v1");
    rig.push(&"b".repeat(3000), &["v2"]).await;
    assert_eq!(rig.store.resolve(REPOSITORY, &Reference::tag("v2")).as_ref(), Some(second.digest()));
}

#[tokio::test]
async fn the_server_stops_on_shutdown() {
    let store = RegistryStore::default();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}/v2/", listener.local_addr().expect("an address"));
    let (stop, stopped) = oneshot::channel::<()>();
    let mut servers = JoinSet::new();
    servers.spawn(serve(store.clone(), listener, async {
        stopped.await.ok();
    }));
    let client = client();
    assert!(client.get(&url).send().await.is_ok());
    assert_eq!(store.connections(), 1);
    stop.send(()).expect("a running server");
    assert!(matches!(servers.join_next().await, Some(Ok(Ok(())))));
    assert!(client.get(&url).send().await.is_err());
}

#[tokio::test(start_paused = true)]
async fn content_on_disk_survives_a_restart() {
    let folder = tempfile::tempdir().expect("a folder");
    let first = Rig::on_disk(folder.path());
    let chart = first.push("first", &["v1", "v2"]).await;
    let other = first.push("second", &["v3", "v4"]).await;
    first.store.remove_tag(REPOSITORY, "v1");
    let gone = first.registry.delete(&first.endpoint, REPOSITORY, &other.digest().clone().into()).await;
    assert!(gone.is_ok());
    let tags = first.store.all_tags();
    assert_eq!(tags.len(), 1, "{tags:?}");
    drop(first);

    let second = Rig::on_disk(folder.path());
    assert_eq!(second.store.all_tags(), tags);
    let by_tag = Reference::tag("v2");
    assert_eq!(second.store.resolve(REPOSITORY, &by_tag).as_ref(), Some(chart.digest()));
    let manifest = second.store.manifest(REPOSITORY, &by_tag).expect("the manifest");
    assert_eq!(Digest::of(&manifest), *chart.digest());
    // The blobs were kept, too.
    second.push("first", &["v5"]).await;
    let file = |digest: &Digest| folder.path().join("blobs").join(digest.as_str().replace(':', "/"));
    assert!(file(chart.digest()).exists());
    assert!(!file(other.digest()).exists(), "deleted content is removed from disk");
}

#[tokio::test(start_paused = true)]
async fn all_requests_fail_after_a_write_to_disk_failed() {
    let folder = tempfile::tempdir().expect("a folder");
    let rig = Rig::on_disk(folder.path());
    rig.push("first", &["v1"]).await;
    folder.close().expect("the folder is removed");
    let refused = rig.registry.push(&rig.endpoint, REPOSITORY, "v2", &chart("second")).await;
    assert!(refused.is_err());
    assert!(rig.registry.tags(&rig.endpoint, REPOSITORY).await.is_err(), "reads must fail, too");
}

#[tokio::test(start_paused = true)]
async fn requests_of_a_fenced_client_have_no_effect_and_no_response() {
    let endpoint = Endpoint::anonymous("r.example", true);
    let tag = Reference::tag("v1");
    // The fence comes before the request, or during its latency.
    for fenced_first in [true, false] {
        let rig = Rig::new(RegistryStore::default());
        rig.push("content", &["v1"]).await;
        let old = rig.store.client("old");
        rig.store.set_faults(|info| match info.actor.as_str() {
            "old" => Fault::Latency(Duration::from_secs(1)),
            _ => Fault::None,
        });
        if fenced_first {
            rig.store.fence("old");
        }
        let fencing = async {
            tokio::time::sleep(Duration::from_millis(500)).await;
            rig.store.fence("old");
        };
        let (deleted, ()) = tokio::join!(old.delete(&endpoint, REPOSITORY, &tag), fencing);
        assert!(matches!(deleted.map_err(|error| error.kind), Err(OciErrorKind::TimedOut { .. })));
        assert_eq!(rig.store.all_tags().len(), 1);
        let new = rig.store.client("new");
        assert!(
            matches!(new.head(&endpoint, REPOSITORY, &tag).await, Ok(Some(_))),
            "other clients are not affected"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_cut_request_takes_effect_later_unless_its_client_is_fenced() {
    for fenced in [false, true] {
        let rig = Rig::new(RegistryStore::default());
        rig.push("content", &["v1"]).await;
        rig.store.set_faults(|_| Fault::CutAndLandLater(Duration::from_secs(20)));
        let deleted = rig.registry.delete(&rig.endpoint, REPOSITORY, &Reference::tag("v1")).await;
        assert!(deleted.expect_err("no response").may_still_take_effect());
        tokio::time::advance(Duration::from_secs(19)).await;
        assert_eq!(rig.store.all_tags().len(), 1, "not yet");
        if fenced {
            rig.store.fence("test");
        }
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(rig.store.all_tags().len(), usize::from(fenced));
    }
}

#[tokio::test(start_paused = true)]
async fn the_fault_hook_receives_the_properties_of_requests() {
    let rig = Rig::new(RegistryStore::default());
    let seen = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&seen);
    rig.store.set_faults(move |info| {
        log.lock().expect("a lock").push((
            info.sequence,
            info.nth,
            info.actor.clone(),
            info.operation,
            info.reference.clone(),
        ));
        Fault::None
    });
    for tag in ["v1", "v2"] {
        assert_eq!(rig.registry.head(&rig.endpoint, REPOSITORY, &Reference::tag(tag)).await, Ok(None));
    }
    let head = RegistryOperation::HeadManifest;
    let expected =
        [(1, 1, "test".to_owned(), head, "v1".to_owned()), (2, 2, "test".to_owned(), head, "v2".to_owned())];
    assert_eq!(*seen.lock().expect("a lock"), expected);
}
