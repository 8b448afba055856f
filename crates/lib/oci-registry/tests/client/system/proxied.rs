//! The client against real registries behind a proxy that injects faults.

use std::time::Duration;

use oci_registry::{
    Endpoint, OciError, OciErrorKind, Reference, RegistryClient, Timeouts, UntagError, UntagOutcome,
    UntagProgress, UntagRequest, untag,
};
use test_bed::faulty_proxy::{Fault, Plan, Proxy};
use test_bed::{Generation, Registry};

use super::distribution::{holds, untag_v1};
use crate::support::{chart, http_client, patient};

fn endpoint(proxy: &Proxy) -> Endpoint {
    Endpoint::anonymous(&proxy.host, true)
}

fn is_expected(error: &OciError, fault: Fault) -> bool {
    match fault {
        Fault::CutBefore | Fault::CutAfter => matches!(error.kind, OciErrorKind::Disconnected { .. }),
        Fault::Late => matches!(error.kind, OciErrorKind::TimedOut { .. }),
        Fault::Status(429) => error.retry_after() == Some(Duration::from_secs(1)),
        Fault::Status(sent) => matches!(error.kind, OciErrorKind::Server { status, .. } if status == sent),
    }
}

/// Clients with long and with short timeouts.
struct Clients {
    patient: RegistryClient,
    hasty: RegistryClient,
}

impl Clients {
    fn new() -> Self {
        let limit = Duration::from_millis(300);
        Self { patient: http_client(patient()), hasty: http_client(Timeouts { read: limit, write: limit }) }
    }
}

/// Pushes and untags while one request fails, retries, and checks the tags. Returns `false` if there was no such request.
async fn survives_fault(clients: &Clients, proxy: &Proxy, fault: Fault, at: usize, repository: &str) -> bool {
    let (endpoint, friend) = (endpoint(proxy), &clients.patient);
    let first = if fault == Fault::Late { &clients.hasty } else { friend };
    proxy.plan(Plan { fault: Some((at, fault)), ..Plan::default() });
    let other = chart("other");
    if let Err(error) = first.push(&endpoint, repository, "v1", &other).await {
        assert!(is_expected(&error, fault), "{fault:?} at {at}: {error:?}");
        proxy.settle().await;
        assert_eq!(friend.push(&endpoint, repository, "v1", &other).await.as_ref(), Ok(other.digest()));
    }
    // Bypasses the proxy, because these requests must not count.
    let direct = Endpoint::anonymous(proxy.target(), true);
    holds(friend, &direct, repository, "v1", &other).await;
    // The sibling has the same content and must not be deleted.
    assert_eq!(friend.push(&direct, repository, "sibling", &other).await.as_ref(), Ok(other.digest()));

    let mut progress = UntagProgress::default();
    let expected = Some(other.digest());
    let request = UntagRequest { endpoint: &endpoint, repository, tag: "v1", expected };
    match untag(first, &request, &mut progress).await {
        Ok(outcome) => assert_eq!(outcome, UntagOutcome::Deleted, "{fault:?} at {at}"),
        Err(UntagError::Failed(source)) => {
            assert!(is_expected(&source, fault), "{fault:?} at {at}: {source:?}");
            proxy.settle().await;
            let again = untag(friend, &request, &mut progress).await;
            let done = matches!(again, Ok(UntagOutcome::Deleted | UntagOutcome::AlreadyGone));
            assert!(done, "{fault:?} at {at}: {again:?}");
        }
        Err(error) => panic!("{fault:?} at {at}: {error:?}"),
    }
    let met = proxy.seen() >= at;
    let gone = friend.head(&direct, repository, &Reference::tag("v1")).await;
    assert_eq!(gone, Ok(None), "{fault:?} at {at}");
    holds(friend, &direct, repository, "sibling", &other).await;
    met
}

async fn every_request_survives(faults: &[Fault]) {
    let clients = Clients::new();
    for generation in Generation::ALL {
        let Some(server) = Registry::builder(generation).start() else { continue };
        let proxy = Proxy::start(&server).await;
        for (number, fault) in faults.iter().enumerate() {
            let mut at = 1;
            while survives_fault(&clients, &proxy, *fault, at, &format!("team/{number}-{at}")).await {
                at += 1;
            }
            // At least five requests to push and three to untag.
            assert!(at > 8, "{generation:?} {fault:?}: only {} requests", at - 1);
        }
    }
}

#[tokio::test]
async fn one_retry_is_enough_after_a_cut_connection() {
    every_request_survives(&[Fault::CutBefore, Fault::CutAfter]).await;
}

#[tokio::test]
async fn one_retry_is_enough_after_an_error_of_a_proxy() {
    every_request_survives(&[Fault::Status(429), Fault::Status(500)]).await;
}

#[tokio::test]
async fn one_retry_is_enough_after_a_request_that_takes_effect_late() {
    every_request_survives(&[Fault::Late]).await;
}

#[tokio::test]
async fn blobs_may_be_on_another_host() {
    for generation in Generation::ALL {
        let Some(server) = Registry::builder(generation).start() else { continue };
        let proxy = Proxy::start(&server).await;
        proxy.plan(Plan { blobs_at: Some(server.named_host()), ..Plan::default() });
        let (registry, endpoint) = (http_client(patient()), endpoint(&proxy));
        let artifact = chart("content");
        for tag in ["v1", "v1", "sibling"] {
            let pushed = registry.push(&endpoint, "team/web", tag, &artifact).await;
            assert_eq!(pushed.as_ref(), Ok(artifact.digest()));
            holds(&registry, &endpoint, "team/web", tag, &artifact).await;
        }
        assert_eq!(untag_v1(&registry, &endpoint, "team/web", &artifact).await, Ok(UntagOutcome::Deleted));
        holds(&registry, &endpoint, "team/web", "sibling", &artifact).await;
    }
}
