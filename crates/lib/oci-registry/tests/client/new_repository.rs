//! Registries that refuse reads of a repository until a token with `push` has created it, as Quay does.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use oci_embedded::{Access, Behaviour, RegistryOperation};
use oci_registry::{Reference, Transport, TransportError, UntagOutcome, UntagProgress, UntagRequest, untag};

use crate::support::{Front, REPOSITORY, Rig, chart};

struct Quay {
    registry: Arc<dyn Transport>,
    has_repository: AtomicBool,
}

#[async_trait]
impl Transport for Quay {
    async fn send(
        &self,
        mut request: http::Request<Bytes>,
        limit: usize,
    ) -> Result<http::Response<Bytes>, TransportError> {
        let query = request.uri().query().unwrap_or_default();
        if query.contains("scope=") && query.contains("push") {
            self.has_repository.store(true, Ordering::Relaxed);
        }
        if !self.has_repository.load(Ordering::Relaxed) {
            // An anonymous token has no actions.
            request.headers_mut().remove(http::header::AUTHORIZATION);
        }
        self.registry.send(request, limit).await
    }
}

async fn with_actions(actions: &[&'static str]) -> Rig {
    let access = Access::Token {
        username: "robot".into(),
        password: "open-sesame".into(),
        identity_token: None,
        actions: actions.to_vec(),
        realm: None,
    };
    Rig::with_access(Front::Memory, Behaviour::default(), access).await.with_password("open-sesame")
}

async fn quay() -> Rig {
    let mut rig = with_actions(&["pull", "push", "delete"]).await;
    let wrap =
        |registry| Arc::new(Quay { registry, has_repository: AtomicBool::new(false) }) as Arc<dyn Transport>;
    rig.registry = rig.registry.clone().wrap_transport(wrap);
    rig
}

#[tokio::test]
async fn reads_before_the_first_push_find_nothing_and_share_its_token() {
    let Rig { registry, endpoint, store, .. } = &quay().await;
    let tag = Reference::tag("v1");
    assert!(registry.head(endpoint, REPOSITORY, &tag).await.expect_err("no repository").is_unauthorized());
    let tokens = store.count(RegistryOperation::Token);

    assert_eq!(registry.for_push().tags(endpoint, REPOSITORY).await, Ok(vec![]));
    assert_eq!(registry.for_push().head(endpoint, REPOSITORY, &tag).await, Ok(None));
    let artifact = chart("content");
    assert_eq!(registry.push(endpoint, REPOSITORY, "v1", &artifact).await.as_ref(), Ok(artifact.digest()));

    assert_eq!(store.count(RegistryOperation::Token), tokens + 1);
}

#[tokio::test]
async fn a_tag_in_a_repository_that_was_never_created_is_already_gone() {
    let Rig { registry, endpoint, .. } = &quay().await;
    let request = UntagRequest { endpoint, repository: REPOSITORY, tag: "v1", expected: None };
    let outcome = untag(registry, &request, &mut UntagProgress::default()).await;
    assert!(matches!(outcome, Ok(UntagOutcome::AlreadyGone)), "{outcome:?}");
}

#[tokio::test]
async fn an_account_that_may_only_pull_can_still_read_before_a_push() {
    let Rig { registry, endpoint, .. } = &with_actions(&["pull"]).await;
    assert_eq!(registry.for_push().head(endpoint, REPOSITORY, &Reference::tag("v1")).await, Ok(None));
}

#[tokio::test]
async fn the_check_fails_if_the_read_before_a_push_fails() {
    let Rig { registry, endpoint, store, .. } = &quay().await;
    assert_eq!(registry.check_push(endpoint, REPOSITORY).await, Ok(()));
    store.set_faults(|request| match request.operation {
        RegistryOperation::HeadManifest => oci_embedded::Fault::WebPage(403),
        _ => oci_embedded::Fault::None,
    });
    let error = registry.check_push(endpoint, REPOSITORY).await.expect_err("reads are refused");
    assert_eq!(error.operation, oci_registry::Operation::Head);
}

/// A proxy that does not pass requests for lists of tags on.
struct WithoutLists(Arc<dyn Transport>);

#[async_trait]
impl Transport for WithoutLists {
    async fn send(
        &self,
        request: http::Request<Bytes>,
        limit: usize,
    ) -> Result<http::Response<Bytes>, TransportError> {
        if request.uri().path().ends_with("/tags/list") {
            return Ok(http::Response::builder().status(404).body(Bytes::new()).unwrap());
        }
        self.0.send(request, limit).await
    }
}

#[tokio::test]
async fn a_repository_is_only_certainly_empty_if_the_registry_says_so() {
    let rig = with_actions(&["pull", "push"]).await;
    assert_eq!(rig.registry.certain_tags(&rig.endpoint, REPOSITORY).await.unwrap(), Some(Vec::new()));
    let client = rig.registry.clone().wrap_transport(|inner| Arc::new(WithoutLists(inner)));
    assert_eq!(client.certain_tags(&rig.endpoint, REPOSITORY).await.ok().flatten(), None);
}
