//! Comparison of two hostnames: they lead to one registry, or to two with the same content.

use std::collections::BTreeMap;
use std::time::Duration;

use oci_embedded::{Fault, Hosts, RegistryOperation, RegistryStore};
use oci_registry::{Endpoint, OciErrorKind, Reference, RegistryClient, SameRegistryError};

use crate::support::{REPOSITORY, chart};

const INSIDE: &str = "inside.example";
const OUTSIDE: &str = "outside.example";

/// Returns a client that reaches these registries at the two hosts.
fn client(inside: &RegistryStore, outside: &RegistryStore) -> RegistryClient {
    let stores = BTreeMap::from([(INSIDE.to_owned(), inside.clone()), (OUTSIDE.to_owned(), outside.clone())]);
    Hosts { stores, fallback: RegistryStore::default() }.client("test")
}

async fn is_same(client: &RegistryClient, repository: &str, nonce: u32) -> Result<bool, SameRegistryError> {
    let [inside, outside] = [INSIDE, OUTSIDE].map(|host| Endpoint::anonymous(host, true));
    client.is_same_registry(&inside, &outside, repository, None, &nonce.to_string()).await
}

/// Returns two registries with the same chart.
async fn mirrored() -> [RegistryStore; 2] {
    let stores = [RegistryStore::default(), RegistryStore::default()];
    for store in &stores {
        let endpoint = Endpoint::anonymous(INSIDE, true);
        store.client("mirror").push(&endpoint, REPOSITORY, "v1", &chart("content")).await.expect("a push");
    }
    stores
}

#[tokio::test(start_paused = true)]
async fn one_registry_is_distinguished_from_two_with_the_same_content() {
    let [one, other] = mirrored().await;
    assert_eq!(is_same(&client(&one, &one), REPOSITORY, 1).await, Ok(true));
    assert_eq!(is_same(&client(&one, &other), REPOSITORY, 1).await, Ok(false));
    assert_eq!(one.all_tags(), other.all_tags(), "no tag was changed");
}

#[tokio::test(start_paused = true)]
async fn results_are_shared_and_cached_for_a_minute_by_project() {
    let [one, other] = mirrored().await;
    let client = client(&one, &other);
    one.clear_log();
    let uploads = || one.count(RegistryOperation::StartUpload);
    let many = (0..20).map(|nonce| is_same(&client, REPOSITORY, nonce));
    assert!(futures::future::join_all(many).await.iter().all(|answer| *answer == Ok(false)));
    assert_eq!(uploads(), 1);
    assert_eq!(is_same(&client, "team-a/other", 20).await, Ok(false));
    assert_eq!(uploads(), 1, "the same project");
    assert_eq!(is_same(&client, "team-b/other", 21).await, Ok(false));
    assert_eq!(uploads(), 2, "another project may be routed elsewhere");
    tokio::time::advance(Duration::from_mins(1)).await;
    assert_eq!(is_same(&client, REPOSITORY, 22).await, Ok(false));
    assert_eq!(uploads(), 3);
}

#[tokio::test(start_paused = true)]
async fn both_registries_must_respond() {
    for fault in [Fault::Cut, Fault::WebPage(200), Fault::WebPage(404), Fault::status(403, "DENIED")] {
        for number in 0..2 {
            let stores = mirrored().await;
            let client = client(&stores[0], &stores[1]);
            let once = fault.clone();
            stores[number].set_faults(move |_| once.clone());
            assert!(is_same(&client, REPOSITORY, 1).await.is_err(), "{fault:?} {number}");
            stores[number].clear_faults();
            assert!(is_same(&client, REPOSITORY, 2).await.is_err(), "the failure is cached");
            tokio::time::advance(Duration::from_secs(10)).await;
            assert_eq!(is_same(&client, REPOSITORY, 3).await, Ok(false), "{fault:?} {number}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn registries_that_hide_blobs_without_a_manifest_cannot_be_compared() {
    let [one, _] = mirrored().await;
    one.set_faults(|info| match info.operation {
        RegistryOperation::GetBlob => Fault::status(404, "BLOB_UNKNOWN"),
        _ => Fault::None,
    });
    let hidden = Err(SameRegistryError::BlobNotVisible { host: INSIDE.into() });
    assert_eq!(is_same(&client(&one, &one), REPOSITORY, 1).await, hidden);
}

#[tokio::test(start_paused = true)]
async fn a_host_that_hides_an_existing_tag_cannot_be_compared() {
    let [one, other] = mirrored().await;
    let client = client(&one, &other);
    let [inside, outside] = [INSIDE, OUTSIDE].map(|host| Endpoint::anonymous(host, true));
    let ask = async |tag: &str, nonce: &str| {
        client.is_same_registry(&inside, &outside, REPOSITORY, Some(&Reference::tag(tag)), nonce).await
    };
    assert_eq!(ask("hidden", "1").await, Err(SameRegistryError::TagNotVisible { host: OUTSIDE.into() }));
    tokio::time::advance(Duration::from_secs(10)).await;
    assert_eq!(ask("v1", "2").await, Ok(false));
}

#[tokio::test(start_paused = true)]
async fn a_pull_through_cache_counts_as_the_registry_behind_it() {
    for (shared, expected) in [(true, Some(true)), (false, None)] {
        let [one, other] = mirrored().await;
        let behind = if shared { &one } else { &other };
        let client = client(&one, behind);
        one.set_faults(|info| match (info.host.as_str(), info.operation) {
            (INSIDE, RegistryOperation::StartUpload) => Fault::status(405, "UNSUPPORTED"),
            _ => Fault::None,
        });
        let answer = is_same(&client, REPOSITORY, 1).await;
        assert_eq!(answer.as_ref().ok().copied(), expected, "{answer:?}");
        if let Err(SameRegistryError::Failed(error)) = answer {
            assert!(matches!(error.kind, OciErrorKind::Rejected { status: 405, .. }), "{error}");
        }
    }
}
