use std::time::Duration;

use oci_embedded::{Behaviour, Fault, RegistryOperation, RegistryStore};
use oci_registry::{
    Endpoint, HttpOptions, HttpOptionsError, OciErrorKind, Operation, Reference, RegistryClient, Timeouts,
};
use tokio::task::JoinSet;

use crate::support::{BOTH, Front, REPOSITORY, Rig, chart, http_client, listen};

fn retrying(registry: &RegistryClient) -> RegistryClient {
    registry.clone().with_retries(fastrand::Rng::with_seed(7))
}

/// Injects a fault into the first `count` requests.
fn first(store: &RegistryStore, count: u64, fault: Fault) {
    let end = store.log().len() as u64 + count;
    store.set_faults(move |info| if info.sequence <= end { fault.clone() } else { Fault::None });
}

#[tokio::test]
async fn a_hanging_request_times_out() {
    let store = RegistryStore::default();
    store.set_faults(|_| Fault::Hang);
    let mut servers = JoinSet::new();
    let host = listen(&store, &mut servers).await;
    let (read, write) = (Duration::from_millis(50), Duration::from_millis(60));
    let registry = http_client(Timeouts { read, write });
    let endpoint = Endpoint::anonymous(host, true);
    let tag = Reference::tag("v1");

    let head = registry.head(&endpoint, REPOSITORY, &tag).await.expect_err("no response");
    assert_eq!(
        (head.kind.clone(), head.may_still_take_effect()),
        (OciErrorKind::TimedOut { after: read }, false)
    );
    let tags = registry.tags(&endpoint, REPOSITORY).await.expect_err("no response");
    assert_eq!(tags.kind, OciErrorKind::TimedOut { after: read });
    let delete = registry.delete(&endpoint, REPOSITORY, &tag).await.expect_err("no response");
    assert_eq!(
        (delete.kind.clone(), delete.may_still_take_effect()),
        (OciErrorKind::TimedOut { after: write }, true)
    );
    let push = registry.push(&endpoint, REPOSITORY, "v1", &chart("content")).await.expect_err("no response");
    assert_eq!((push.operation, push.may_still_take_effect()), (Operation::PushBlob, false));
}

#[tokio::test(start_paused = true)]
async fn the_default_timeouts_are_ten_and_twenty_seconds() {
    let store = RegistryStore::default();
    store.set_faults(|_| Fault::Hang);
    let (registry, endpoint) = (store.client("test"), Endpoint::anonymous("r.example", true));
    let started = tokio::time::Instant::now();
    assert!(registry.head(&endpoint, REPOSITORY, &Reference::tag("v1")).await.is_err());
    assert_eq!(started.elapsed().as_secs(), 10);
    assert!(registry.delete(&endpoint, REPOSITORY, &Reference::tag("v1")).await.is_err());
    assert_eq!(started.elapsed().as_secs(), 30);
}

#[tokio::test]
async fn only_a_manifest_push_without_a_response_may_still_take_effect() {
    for front in BOTH {
        for (fault, tagged) in [(Fault::Cut, false), (Fault::CutAfterEffect, true)] {
            for (operation, lands) in
                [(RegistryOperation::PutManifest, true), (RegistryOperation::FinishUpload, false)]
            {
                let rig = Rig::new(front, Behaviour::default()).await;
                let fault = fault.clone();
                rig.store.set_faults(
                    move |info| {
                        if info.operation == operation { fault.clone() } else { Fault::None }
                    },
                );
                let error = rig.registry.push(&rig.endpoint, REPOSITORY, "v1", &chart("content")).await;
                let error = error.expect_err("no response");
                assert!(matches!(error.kind, OciErrorKind::Disconnected { .. }), "{error:?}");
                assert_eq!(error.may_still_take_effect(), lands, "{error:?}");
                assert_eq!(rig.store.all_tags().len(), usize::from(tagged && lands));
            }
        }
    }
}

#[tokio::test]
async fn each_failure_has_its_own_error() {
    let throttled = Fault::Status { status: 429, code: "TOOMANYREQUESTS", retry_after: Some(3) };
    let table = [
        (Fault::status(403, "DENIED"), OciErrorKind::Forbidden { code: Some("DENIED".into()) }),
        (Fault::status(503, ""), OciErrorKind::Server { status: 503, retry_after: None }),
        (
            Fault::status(409, "CONFLICT"),
            OciErrorKind::Rejected { status: 409, code: Some("CONFLICT".into()) },
        ),
        (Fault::status(401, ""), OciErrorKind::Unauthorized { code: None }),
    ];
    for front in BOTH {
        let rig = Rig::new(front, Behaviour::default()).await;
        for (fault, expected) in &table {
            let fault = fault.clone();
            rig.store.set_faults(move |_| fault.clone());
            let tags = rig.registry.tags(&rig.endpoint, REPOSITORY).await;
            assert_eq!(tags.map_err(|error| error.kind).as_ref(), Err(expected));
            let push = rig.registry.push(&rig.endpoint, REPOSITORY, "v1", &chart("content")).await;
            assert_eq!(push.map_err(|error| error.kind).as_ref(), Err(expected));
        }
        let throttled = throttled.clone();
        rig.store.set_faults(move |_| throttled.clone());
        let error = rig
            .registry
            .delete(&rig.endpoint, REPOSITORY, &Reference::tag("v1"))
            .await
            .expect_err("throttled");
        assert_eq!(error.retry_after(), Some(Duration::from_secs(3)));
    }
}

#[tokio::test]
async fn a_web_page_is_an_error_for_every_operation() {
    let tag = Reference::tag("v1");
    for front in BOTH {
        for status in [200, 403, 404] {
            let rig = Rig::new(front, Behaviour::default()).await;
            let artifact = rig.push("content", &["v1"]).await;
            let layer = &artifact.blobs().last().expect("a layer").digest;
            rig.store.set_faults(move |_| Fault::WebPage(status));
            let Rig { registry, endpoint, .. } = &rig;
            let failures = [
                registry.head(endpoint, REPOSITORY, &tag).await.err(),
                registry.manifest(endpoint, REPOSITORY, &tag).await.err(),
                registry.tags(endpoint, REPOSITORY).await.err(),
                registry.delete(endpoint, REPOSITORY, &tag).await.err(),
                registry.push(endpoint, REPOSITORY, "v1", &chart("other")).await.err(),
            ];
            for failure in failures.map(|failure| failure.expect("an error")) {
                assert!(
                    matches!(failure.kind, OciErrorKind::NotARegistry { status: told, .. } if told == status),
                    "{failure:?}"
                );
            }
            assert!(registry.blob(endpoint, REPOSITORY, layer, 1024).await.is_err());
            assert_eq!(rig.store.resolve(REPOSITORY, &tag).as_ref(), Some(artifact.digest()));
        }
    }
}

#[tokio::test]
async fn a_404_page_means_absence_only_if_a_registry_responds() {
    for front in BOTH {
        let rig = Rig::new(front, Behaviour::default()).await;
        let artifact = rig.push("content", &["v1"]).await;
        let head = async || rig.registry.head(&rig.endpoint, REPOSITORY, &Reference::tag("v1")).await;
        // A proxy replaces the error responses of the registry.
        rig.store.set_faults(|info| match info.operation {
            RegistryOperation::Ping => Fault::None,
            _ => Fault::WebPage(404),
        });
        assert_eq!(head().await, Ok(None));
        assert_eq!(rig.registry.tags(&rig.endpoint, REPOSITORY).await, Ok(vec![]));
        // The page disappears between the requests.
        first(&rig.store, 1, Fault::WebPage(404));
        assert_eq!(head().await, Ok(Some(artifact.digest().clone())));
    }
}

#[tokio::test]
async fn a_push_that_only_a_proxy_accepted_is_an_error_and_may_still_take_effect() {
    for front in BOTH {
        let rig = Rig::new(front, Behaviour::default()).await;
        rig.store.set_faults(|info| match info.operation {
            RegistryOperation::PutManifest => Fault::status(201, ""),
            _ => Fault::None,
        });
        let error = rig.registry.push(&rig.endpoint, REPOSITORY, "v1", &chart("content")).await;
        let error = error.expect_err("the tag does not exist");
        assert_eq!(
            (error.operation, error.may_still_take_effect()),
            (Operation::PushManifest, true),
            "{error}"
        );
    }
}

#[tokio::test]
async fn errors_contain_the_message_of_the_registry() {
    for front in BOTH {
        let rig = Rig::new(front, Behaviour::default()).await;
        rig.store.set_faults(|_| Fault::status(403, "QUOTA_EXCEEDED"));
        let error = rig.registry.push(&rig.endpoint, REPOSITORY, "v1", &chart("content")).await;
        let error = error.expect_err("no room").to_string();
        assert!(error.ends_with("the registry answered 403 (QUOTA_EXCEEDED): quota exceeded"), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn reads_are_attempted_three_times_and_deletes_once() {
    let throttled = Fault::Status { status: 429, code: "TOOMANYREQUESTS", retry_after: Some(2) };
    let tag = Reference::tag("v1");
    for fault in [Fault::status(500, ""), Fault::Cut, throttled] {
        let rig = Rig::new(Front::Memory, Behaviour::default()).await;
        let registry = retrying(&rig.registry);
        first(&rig.store, 2, fault.clone());
        assert_eq!(registry.head(&rig.endpoint, REPOSITORY, &tag).await, Ok(None));
        assert_eq!(rig.store.count(RegistryOperation::HeadManifest), 3);
        first(&rig.store, 3, fault.clone());
        assert!(registry.head(&rig.endpoint, REPOSITORY, &tag).await.is_err());
        assert_eq!(rig.store.count(RegistryOperation::HeadManifest), 6);
        first(&rig.store, 1, fault.clone());
        assert!(registry.delete(&rig.endpoint, REPOSITORY, &tag).await.is_err());
        assert_eq!(rig.store.count(RegistryOperation::DeleteTag), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn retries_respect_retry_after_unless_it_is_long() {
    let rig = Rig::new(Front::Memory, Behaviour::default()).await;
    let registry = retrying(&rig.registry);
    let tag = Reference::tag("v1");
    first(&rig.store, 1, Fault::Status { status: 429, code: "", retry_after: Some(4) });
    let started = tokio::time::Instant::now();
    assert_eq!(registry.head(&rig.endpoint, REPOSITORY, &tag).await, Ok(None));
    let waited = started.elapsed();
    assert!((Duration::from_secs(4)..Duration::from_secs(5)).contains(&waited), "{waited:?}");
    first(&rig.store, 1, Fault::Status { status: 429, code: "", retry_after: Some(60) });
    let error = registry.head(&rig.endpoint, REPOSITORY, &tag).await.expect_err("the delay is too long");
    assert_eq!(error.retry_after(), Some(Duration::from_mins(1)));
    assert_eq!(started.elapsed(), waited, "there is no retry");
}

#[tokio::test(start_paused = true)]
async fn a_push_is_retried_only_if_the_failed_one_cannot_take_effect() {
    let table =
        [(Fault::status(503, ""), 2, true), (Fault::Cut, 1, false), (Fault::CutAfterEffect, 1, false)];
    for (fault, puts, pushed) in table {
        let rig = Rig::new(Front::Memory, Behaviour::default()).await;
        let registry = retrying(&rig.registry);
        let once = fault.clone();
        rig.store.set_faults(move |info| {
            let met = info.operation == RegistryOperation::PutManifest && info.nth == 1;
            if met { once.clone() } else { Fault::None }
        });
        let result = registry.push(&rig.endpoint, REPOSITORY, "v1", &chart("content")).await;
        assert_eq!(result.is_ok(), pushed, "{fault:?}");
        assert_eq!(rig.store.count(RegistryOperation::PutManifest), puts, "{fault:?}");
    }
}

#[test]
fn errors_name_an_invalid_ca_file() {
    let folder = tempfile::tempdir().expect("a folder");
    let garbage = folder.path().join("garbage.pem");
    std::fs::write(&garbage, "no certificate").expect("a file");
    let build = |path: &std::path::Path| {
        rustls::crypto::ring::default_provider().install_default().ok();
        let options = HttpOptions { ca_file: Some(path.to_owned()), ..HttpOptions::default() };
        RegistryClient::over_http(&options).err()
    };
    assert!(matches!(build(&garbage), Some(HttpOptionsError::ParseCa { path }) if path == garbage));
    std::fs::write(&garbage, "\u{feff}-----BEGIN CERTIFICATE-----\nMARh\n").expect("a file");
    let said = build(&garbage).expect("an error").to_string();
    assert!(said.ends_with("its PEM block 1 is damaged or incomplete"), "{said}");
    let missing = folder.path().join("missing.pem");
    assert!(matches!(build(&missing), Some(HttpOptionsError::ReadCa { path, .. }) if path == missing));
}

#[tokio::test]
async fn the_status_of_an_error_is_reported_although_its_body_exceeds_the_limit() {
    for front in BOTH {
        let rig = Rig::new(front, Behaviour::default()).await;
        rig.store.set_faults(|_| Fault::WebPage(503));
        let read = rig.registry.blob(&rig.endpoint, REPOSITORY, &oci_registry::Digest::impossible(), 4).await;
        let error = read.expect_err("the registry is down");
        assert_eq!(error.kind, OciErrorKind::Server { status: 503, retry_after: None });
    }
}

/// Answers each request with a page that links to a further page.
struct EndlessPages;

#[async_trait::async_trait]
impl oci_registry::Transport for EndlessPages {
    async fn send(
        &self,
        request: http::Request<bytes::Bytes>,
        _: usize,
    ) -> Result<http::Response<bytes::Bytes>, oci_registry::TransportError> {
        let next = format!("<{}0>; rel=\"next\"", request.uri());
        let field = if request.uri().path().ends_with("_catalog") { "repositories" } else { "tags" };
        Ok(http::Response::builder()
            .header("link", next)
            .body(format!(r#"{{"{field}":["x"]}}"#).into())
            .expect("a response"))
    }
}

#[tokio::test]
async fn an_endless_list_of_tags_is_reported_with_the_limit_for_pages() {
    let registry = RegistryClient::new(std::sync::Arc::new(EndlessPages), Timeouts::default());
    let listed = registry.tags(&Endpoint::anonymous("registry.example", true), REPOSITORY).await;
    let message = listed.expect_err("the list does not end").to_string();
    assert!(message.contains("the list has more than 100 pages"), "{message}");
}

#[tokio::test]
async fn an_endless_catalog_ends_with_the_limit_for_pages() {
    let registry = RegistryClient::new(std::sync::Arc::new(EndlessPages), Timeouts::default());
    let catalog = registry.catalog(&Endpoint::anonymous("registry.example", true)).await;
    let error = catalog.map_or_else(Some, |it| it.error).expect("the list does not end").to_string();
    assert!(error.contains("more than 100 pages"), "{error}");
}
