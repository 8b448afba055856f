use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use oci_embedded::{Behaviour, Fault, RegistryOperation};
use oci_registry::{Digest, Endpoint, PATIENCE, Reference};
use tokio::time::Instant;

use crate::support::{Front, REPOSITORY, Rig, chart};

fn refusal(seconds: u64) -> Fault {
    Fault::Status { status: 429, code: "TOOMANYREQUESTS", retry_after: Some(seconds) }
}

#[tokio::test(start_paused = true)]
async fn after_a_429_nothing_is_sent_to_that_host_and_other_hosts_go_on() {
    let rig = Rig::new(Front::Memory, Behaviour::default()).await;
    let told = Arc::new(Mutex::new(Vec::new()));
    let heard = told.clone();
    let registry = rig.registry.clone().with_pauses(move |host, pause| {
        heard.lock().unwrap().push((host.to_owned(), pause.as_secs()));
    });
    rig.store.set_faults(|info| if info.sequence == 1 { refusal(40) } else { Fault::None });
    let tag = Reference::tag("v1");
    for repository in ["one", "two"] {
        let error = registry.for_push().head(&rig.endpoint, repository, &tag).await.expect_err("a pause");
        assert_eq!(registry.wait_after(&error), Some(Duration::from_secs(40)), "{error}");
    }
    assert_eq!(rig.store.log().len(), 1);
    assert_eq!(*told.lock().unwrap(), [("registry.example".to_owned(), 40)]);

    let (began, patient) = (Instant::now(), registry.patient());
    assert_eq!(patient.head(&Endpoint::anonymous("other.example", true), "one", &tag).await, Ok(None));
    assert_eq!(began.elapsed().as_secs(), 0);
    assert_eq!(patient.head(&rig.endpoint, "one", &tag).await, Ok(None));
    assert_eq!(began.elapsed().as_secs(), 40);
}

#[tokio::test(start_paused = true)]
async fn a_patient_client_goes_on_while_the_registry_accepts_some_of_its_work() {
    let rig = Rig::new(Front::Memory, Behaviour::default()).await;
    let registry = rig.registry.patient().with_pauses(|_, _| {});
    rig.store.set_faults(|info| if info.sequence % 2 == 0 { refusal(50) } else { Fault::None });
    let began = Instant::now();
    for tag in ["v1", "v2", "v3"] {
        registry.push(&rig.endpoint, REPOSITORY, tag, &chart(tag)).await.expect("a push");
    }
    let digest = Digest::of(b"image");
    let content = || std::iter::once(Ok(Bytes::from_static(b"image")));
    registry.upload(&rig.endpoint, REPOSITORY, (&digest, 5), content).await.expect("an upload");
    let deleted = registry.delete(&rig.endpoint, REPOSITORY, &Reference::tag("v1")).await;
    assert!(deleted.expect("a deletion").accepted());
    assert!(began.elapsed() > PATIENCE * 2, "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn five_minutes_of_refused_manifests_are_a_failure_that_blocks_no_other_request() {
    let rig = Rig::new(Front::Memory, Behaviour::default()).await;
    let registry = rig.registry.patient().with_pauses(|_, _| {});
    rig.store.set_faults(|info| {
        if info.operation == RegistryOperation::PutManifest { refusal(45) } else { Fault::None }
    });
    let began = Instant::now();
    let error = registry.push(&rig.endpoint, REPOSITORY, "v1", &chart("a")).await.expect_err("a failure");
    assert!(error.to_string().contains("this has lasted 5 min or more, so raise"), "{error}");
    assert_eq!(registry.wait_after(&error), None);
    assert_eq!(registry.head(&rig.endpoint, REPOSITORY, &Reference::tag("v1")).await, Ok(None));
    assert_eq!(began.elapsed().as_secs(), 300);
}
