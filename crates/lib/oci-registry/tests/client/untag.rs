//! Untagging on all kinds of registries, with and without a fault at each request.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use oci_embedded::{Behaviour, DigestDelete, Fault, LogEntry, RegistryOperation, RegistryStore, TagDelete};
use oci_registry::{
    Artifact, OciError, OciErrorKind, Operation, Reference, Transport, TransportError, UntagError,
    UntagOutcome, UntagProgress, UntagRequest, untag,
};

use crate::support::{BOTH, Front, REPOSITORY, Rig};

const TAG: &str = "v1";

/// A registry with a chart at two tags, and another chart at a third tag.
struct Scene {
    rig: Rig,
    chart: Artifact,
    other: Artifact,
}

impl Scene {
    async fn new(front: Front, behaviour: Behaviour) -> Self {
        let rig = Rig::new(front, behaviour).await;
        let chart = rig.push("content", &[TAG, "sibling"]).await;
        let other = rig.push("other", &["other"]).await;
        rig.store.clear_log();
        Self { rig, chart, other }
    }

    async fn untag(&self, progress: &mut UntagProgress) -> Result<UntagOutcome, UntagError> {
        self.untag_expecting(Some(&self.chart), progress).await
    }

    async fn untag_expecting(
        &self,
        expected: Option<&Artifact>,
        progress: &mut UntagProgress,
    ) -> Result<UntagOutcome, UntagError> {
        let request = UntagRequest {
            endpoint: &self.rig.endpoint,
            repository: REPOSITORY,
            tag: TAG,
            expected: expected.map(Artifact::digest),
        };
        untag(&self.rig.registry, &request, progress).await
    }

    fn tag(&self) -> Option<String> {
        self.rig.store.resolve(REPOSITORY, &Reference::tag(TAG)).map(|digest| digest.to_string())
    }

    fn log(&self) -> Vec<LogEntry> {
        self.rig.store.log()
    }

    /// Returns the requests in short form, without the upload of the marker's blob.
    fn steps(&self) -> Vec<String> {
        let marker = Artifact::marker(REPOSITORY, TAG);
        let uploads = [RegistryOperation::StartUpload, RegistryOperation::FinishUpload];
        let log = self.log();
        let steps = log.iter().filter(|entry| !uploads.contains(&entry.operation)).map(|entry| {
            if entry.operation == RegistryOperation::Ping {
                return "GET /v2/".to_owned();
            }
            let reference = match entry.reference.as_str() {
                TAG => "tag",
                digest if digest == marker.digest().as_str() => "marker",
                digest if digest.ends_with("00000000") => "absent digest",
                _ => "something else",
            };
            let verb = match entry.operation {
                RegistryOperation::HeadManifest => "HEAD",
                RegistryOperation::PutManifest => "PUT",
                RegistryOperation::DeleteTag | RegistryOperation::DeleteDigest => "DELETE",
                _ => "other",
            };
            format!("{verb} {reference}")
        });
        steps.collect()
    }

    /// Checks that no other tag or digest was deleted.
    fn assert_other_tags_unchanged(&self, context: &str) {
        for (tag, artifact) in [("sibling", &self.chart), ("other", &self.other)] {
            let held = self.rig.store.resolve(REPOSITORY, &Reference::tag(tag));
            assert_eq!(held.as_ref(), Some(artifact.digest()), "{tag}: {context}");
        }
        let marker = Artifact::marker(REPOSITORY, TAG);
        for entry in self.log() {
            if entry.operation == RegistryOperation::DeleteDigest {
                let allowed =
                    entry.reference == marker.digest().as_str() || entry.reference.ends_with("00000000");
                assert!(allowed, "deleted {}: {context}", entry.reference);
            }
        }
    }
}

fn deletable() -> [(&'static str, Behaviour); 5] {
    [
        ("untags", Behaviour::default()),
        ("400 DIGEST_INVALID", Behaviour::distribution_2()),
        ("400 UNSUPPORTED", Behaviour::harbor()),
        ("405 UNSUPPORTED", Behaviour::refuses_tags_with_405()),
        ("404 while alive", Behaviour::returns_404_for_existing_tags()),
    ]
}

#[tokio::test]
async fn deletion_by_tag_takes_three_requests() {
    for front in BOTH {
        let scene = Scene::new(front, Behaviour::default()).await;
        assert_eq!(scene.untag(&mut UntagProgress::default()).await, Ok(UntagOutcome::Deleted));
        assert_eq!(scene.steps(), ["HEAD tag", "DELETE tag", "HEAD tag"]);
        assert_eq!(scene.tag(), None);
        scene.assert_other_tags_unchanged("untags");
    }
}

#[tokio::test]
async fn without_deletion_by_tag_the_tag_is_moved_to_a_marker_manifest_first() {
    for front in BOTH {
        for (name, behaviour) in &deletable()[1..] {
            let scene = Scene::new(front, behaviour.clone()).await;
            assert_eq!(scene.untag(&mut UntagProgress::default()).await, Ok(UntagOutcome::Deleted), "{name}");
            let expected = [
                "HEAD tag",
                "DELETE tag",
                "HEAD tag",
                "DELETE absent digest",
                "PUT tag",
                "DELETE marker",
                "HEAD tag",
            ];
            assert_eq!(scene.steps(), expected, "{name}");
            assert_eq!(scene.tag(), None);
            scene.assert_other_tags_unchanged(name);
        }
    }
}

#[tokio::test]
async fn an_absent_tag_is_given_up_only_if_the_registry_responds() {
    for front in BOTH {
        for (name, behaviour) in deletable() {
            let scene = Scene::new(front, behaviour).await;
            scene.rig.store.remove_tag(REPOSITORY, TAG);
            let outcome = scene.untag(&mut UntagProgress::default()).await;
            assert_eq!(outcome, Ok(UntagOutcome::AlreadyGone), "{name}");
            assert_eq!(scene.steps(), ["HEAD tag", "GET /v2/"]);
        }
    }
}

#[tokio::test]
async fn a_tag_that_another_client_has_overwritten_is_kept() {
    for front in BOTH {
        for (name, behaviour) in deletable() {
            let scene = Scene::new(front, behaviour).await;
            let foreign = scene.rig.push("foreign", &[TAG]).await;
            scene.rig.store.clear_log();
            let outcome = scene.untag(&mut UntagProgress::default()).await;
            let (found, expected) = (foreign.digest().clone(), scene.chart.digest().clone());
            assert_eq!(outcome, Ok(UntagOutcome::Overwritten { found, expected }), "{name}");
            let deletes = scene.steps().into_iter().filter(|step| step.starts_with("DELETE")).count();
            assert_eq!((deletes, scene.tag()), (0, Some(foreign.digest().to_string())));
        }
    }
}

#[tokio::test]
async fn without_an_expected_digest_any_content_is_deleted() {
    for front in BOTH {
        for (name, behaviour) in deletable() {
            let scene = Scene::new(front, behaviour).await;
            let outcome = scene.untag_expecting(None, &mut UntagProgress::default()).await;
            assert_eq!(outcome, Ok(UntagOutcome::Deleted), "{name}");
            scene.assert_other_tags_unchanged(name);
        }
    }
}

#[tokio::test]
async fn missing_support_for_deletion_is_detected_before_the_push() {
    let probe_says = |status, code| Behaviour {
        tag_delete: TagDelete::Refused(400, "DIGEST_INVALID"),
        digest_delete: DigestDelete::Refused(status, code),
        ..Behaviour::default()
    };
    let table = [
        (Behaviour::deletion_off(), 405, Some("UNSUPPORTED")),
        (probe_says(405, ""), 405, None),
        (probe_says(400, "UNSUPPORTED"), 400, Some("UNSUPPORTED")),
        (probe_says(403, "DENIED"), 403, Some("DENIED")),
        (probe_says(403, "UNSUPPORTED"), 403, Some("UNSUPPORTED")),
    ];
    for front in BOTH {
        for (behaviour, status, code) in &table {
            let scene = Scene::new(front, behaviour.clone()).await;
            let error = scene.untag(&mut UntagProgress::default()).await.expect_err("no deletion");
            let (code, detail) = (code.map(str::to_owned), code.map(str::to_lowercase));
            assert_eq!(error, UntagError::Unsupported { status: *status, code, detail });
            assert!(error.to_string().starts_with("registry does not support deletion"), "{error}");
            assert!(error.is_definite_refusal());
            assert_eq!(scene.steps(), ["HEAD tag", "DELETE tag", "HEAD tag", "DELETE absent digest"]);
            assert_eq!(scene.tag().as_deref(), Some(scene.chart.digest().as_str()));
        }
    }
}

#[tokio::test]
async fn an_ambiguous_response_to_the_probe_ends_the_attempt_before_the_push() {
    for front in BOTH {
        for (status, code) in [(400, "DIGEST_INVALID"), (412, "PRECONDITION"), (409, "CONFLICT")] {
            let behaviour = Behaviour::deletion_refused(status, code);
            let scene = Scene::new(front, behaviour).await;
            let error = scene.untag(&mut UntagProgress::default()).await.expect_err("an ambiguous response");
            let detail = Some(code.to_lowercase().replace('_', " "));
            assert_eq!(error, UntagError::Inconclusive { status, code: Some(code.to_owned()), detail });
            assert!(!error.is_definite_refusal());
            assert_eq!(scene.tag().as_deref(), Some(scene.chart.digest().as_str()));
        }
    }
}

#[tokio::test]
async fn after_an_accepted_deletion_the_tag_is_only_read() {
    for front in BOTH {
        let scene = Scene::new(front, Behaviour::deletes_later(5)).await;
        let mut progress = UntagProgress::default();
        let found = scene.chart.digest().clone();
        for _ in 0..3 {
            let waiting = scene.untag(&mut progress).await;
            assert_eq!(waiting, Err(UntagError::DeletionPending { found: found.clone() }));
            assert!(progress.delete_accepted());
        }
        scene.rig.store.settle();
        assert_eq!(scene.untag(&mut progress).await, Ok(UntagOutcome::AlreadyGone));
        assert_eq!(scene.steps(), ["HEAD tag", "DELETE tag", "HEAD tag", "HEAD tag", "HEAD tag", "HEAD tag"]);
        scene.assert_other_tags_unchanged("deletes later");
    }
}

#[tokio::test]
async fn the_next_run_deletes_the_marker_manifest_of_an_interrupted_one() {
    for front in BOTH {
        for (name, behaviour) in &deletable()[1..] {
            let scene = Scene::new(front, behaviour.clone()).await;
            scene.rig.store.set_faults(|info| {
                let real = info.operation == RegistryOperation::DeleteDigest
                    && !info.reference.ends_with("00000000");
                if real { Fault::Cut } else { Fault::None }
            });
            let error = scene.untag(&mut UntagProgress::default()).await.expect_err("interrupted");
            assert!(
                matches!(&error, UntagError::Failed(source) if source.operation == Operation::Delete),
                "{name}: {error:?}"
            );
            assert_eq!(scene.tag().as_deref(), Some(Artifact::marker(REPOSITORY, TAG).digest().as_str()));
            scene.rig.store.clear_faults();
            // The next process has no progress.
            assert_eq!(scene.untag(&mut UntagProgress::default()).await, Ok(UntagOutcome::Deleted), "{name}");
            assert_eq!(scene.tag(), None);
            scene.assert_other_tags_unchanged(name);
        }
    }
}

#[tokio::test]
async fn marker_manifests_of_other_versions_are_recognised() {
    for front in BOTH {
        let scene = Scene::new(front, Behaviour::distribution_2()).await;
        let foreign_marker = Artifact::marker(REPOSITORY, "made differently");
        let pushed = scene.rig.registry.push(&scene.rig.endpoint, REPOSITORY, TAG, &foreign_marker).await;
        assert!(pushed.is_ok());
        scene.rig.store.clear_log();
        assert_eq!(scene.untag(&mut UntagProgress::default()).await, Ok(UntagOutcome::Deleted));
        scene.assert_other_tags_unchanged("other marker");
    }
}

#[tokio::test]
async fn a_tag_that_still_exists_after_the_last_step_is_an_error() {
    for front in BOTH {
        let scene = Scene::new(front, Behaviour::distribution_2()).await;
        // The registry denies that it has the marker.
        scene.rig.store.set_faults(|info| {
            let real =
                info.operation == RegistryOperation::DeleteDigest && !info.reference.ends_with("00000000");
            if real { Fault::status(404, "IGNORED") } else { Fault::None }
        });
        let error = scene.untag(&mut UntagProgress::default()).await.expect_err("still there");
        let found = Artifact::marker(REPOSITORY, TAG).digest().clone();
        assert_eq!(error, UntagError::StillPresent { found, status: 404, detail: Some("ignored".into()) });
    }
}

#[tokio::test]
async fn every_success_status_counts_as_an_accepted_deletion_of_the_tag_or_the_marker() {
    let cases = [
        (Behaviour::default(), RegistryOperation::DeleteTag),
        (Behaviour::distribution_2(), RegistryOperation::DeleteDigest),
    ];
    for (behaviour, late) in cases {
        for status in [200, 202, 204] {
            let scene = Scene::new(Front::Memory, behaviour.clone()).await;
            scene.rig.store.set_faults(move |info| {
                let is_late = info.operation == late && !info.reference.ends_with("00000000");
                if is_late { Fault::status(status, "") } else { Fault::None }
            });
            let mut progress = UntagProgress::default();
            for _ in 0..2 {
                let waiting = scene.untag(&mut progress).await;
                assert!(matches!(waiting, Err(UntagError::DeletionPending { .. })), "{status}: {waiting:?}");
            }
            assert_eq!(scene.rig.store.count(RegistryOperation::DeleteTag), 1, "{late}: {status}");
        }
    }
}

/// Moves the tag back to the chart immediately after the push of the marker.
struct Meddled(Arc<dyn Transport>, RegistryStore);

#[async_trait]
impl Transport for Meddled {
    async fn send(
        &self,
        request: http::Request<Bytes>,
        limit: usize,
    ) -> Result<http::Response<Bytes>, TransportError> {
        let is_push = request.extensions().get() == Some(&Operation::PushManifest);
        let answer = self.0.send(request, limit).await;
        if is_push {
            assert!(self.1.copy_tag(REPOSITORY, "sibling", TAG));
        }
        answer
    }
}

#[tokio::test]
async fn the_marker_is_deleted_by_its_computed_digest_even_if_the_tag_was_moved() {
    for front in BOTH {
        let mut scene = Scene::new(front, Behaviour::distribution_2()).await;
        let store = scene.rig.store.clone();
        scene.rig.registry =
            scene.rig.registry.clone().wrap_transport(|inner| Arc::new(Meddled(inner, store)));
        let error = scene.untag(&mut UntagProgress::default()).await.expect_err("the tag still exists");
        assert!(matches!(error, UntagError::StillPresent { .. }), "{error:?}");
        scene.assert_other_tags_unchanged("moved back");
    }
}

/// Returns the faults to inject into the first attempt.
fn faults(front: Front) -> Vec<Fault> {
    let mut faults = vec![
        Fault::status(401, "UNAUTHORIZED"),
        Fault::status(403, "DENIED"),
        Fault::Status { status: 429, code: "TOOMANYREQUESTS", retry_after: Some(1) },
        Fault::status(500, "UNKNOWN"),
        Fault::status(503, ""),
        Fault::WebPage(200),
        Fault::Cut,
        Fault::CutAfterEffect,
    ];
    // Without sockets, time is paused and timeouts take no real time.
    if front == Front::Memory {
        faults.extend([Fault::Hang, Fault::HangAfterEffect, Fault::CutAndLandLater(Duration::from_secs(25))]);
    }
    faults
}

fn is_write(operation: RegistryOperation) -> bool {
    matches!(
        operation,
        RegistryOperation::DeleteTag | RegistryOperation::DeleteDigest | RegistryOperation::PutManifest
    )
}

fn is_delete(operation: RegistryOperation) -> bool {
    matches!(operation, RegistryOperation::DeleteTag | RegistryOperation::DeleteDigest)
}

/// Injects a fault into request `at` of the first attempt. Returns `None` if there is no such request.
async fn attempt_with_fault(
    front: Front,
    behaviour: &Behaviour,
    fault: &Fault,
    at: u64,
) -> Option<(Scene, LogEntry, UntagProgress)> {
    let scene = Scene::new(front, behaviour.clone()).await;
    let once = fault.clone();
    let mut seen = 0;
    scene.rig.store.set_faults(move |_| {
        seen += 1;
        if seen == at { once.clone() } else { Fault::None }
    });
    let mut progress = UntagProgress::default();
    let result = scene.untag(&mut progress).await;
    scene.rig.store.clear_faults();
    let met = scene.log().get(usize::try_from(at).expect("small") - 1).cloned()?;
    let context = format!("{front:?} {behaviour:?} {fault:?} at {at} ({})", met.operation);
    check_attempt(&result, fault, &met, &progress, &context);
    scene.assert_other_tags_unchanged(&context);
    Some((scene, met, progress))
}

fn check_attempt(
    result: &Result<UntagOutcome, UntagError>,
    fault: &Fault,
    met: &LogEntry,
    progress: &UntagProgress,
    context: &str,
) {
    let Err(error) = result else { panic!("{context}: {result:?}") };
    let unanswered = !matches!(fault, Fault::Status { .. }) && is_write(met.operation);
    assert_eq!(
        error.oci_error().is_some_and(OciError::may_still_take_effect),
        unanswered,
        "{context}: {error}"
    );
    assert_eq!(progress.unanswered_write().is_some(), unanswered, "{context}");
    let refused = matches!(fault, Fault::Status { status: 401 | 403, .. }) && is_write(met.operation);
    assert_eq!(error.is_definite_refusal(), refused, "{context}: {error:?}");
}

async fn survives_faults(front: Front) {
    let mut disturbed_requests = 0;
    for (name, behaviour) in deletable() {
        for fault in faults(front) {
            for at in 1.. {
                let Some((scene, met, mut progress)) =
                    attempt_with_fault(front, &behaviour, &fault, at).await
                else {
                    break;
                };
                disturbed_requests += 1;
                if front == Front::Memory {
                    tokio::time::sleep(Duration::from_secs(30)).await;
                }
                let context = format!("{name} {fault:?} at {at} ({})", met.operation);
                let outcome = scene.untag(&mut progress).await;
                assert!(
                    matches!(outcome, Ok(UntagOutcome::Deleted | UntagOutcome::AlreadyGone)),
                    "{context}: {outcome:?}"
                );
                assert_eq!(scene.tag(), None, "{context}");
                scene.assert_other_tags_unchanged(&context);
            }
        }
    }
    // Three requests with deletion by tag, otherwise nine, including two for the blob.
    assert_eq!(disturbed_requests, faults(front).len() * (3 + 4 * 9));
}

#[tokio::test(start_paused = true)]
async fn untagging_survives_every_fault_at_every_request_in_memory() {
    survives_faults(Front::Memory).await;
}

#[tokio::test]
async fn untagging_survives_every_fault_at_every_request_over_http() {
    survives_faults(Front::Http).await;
}

#[tokio::test(start_paused = true)]
async fn an_accepted_deletion_without_effect_is_repeated_after_an_hour() {
    let scene = Scene::new(Front::Memory, Behaviour::deletes_later(100)).await;
    let mut progress = UntagProgress::default();
    let deletions = || scene.rig.store.count(RegistryOperation::DeleteTag);
    for (wait, expected) in [(0, 1), (59, 1), (2, 2), (1, 2)] {
        tokio::time::advance(Duration::from_mins(wait)).await;
        assert!(matches!(scene.untag(&mut progress).await, Err(UntagError::DeletionPending { .. })));
        assert_eq!(deletions(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn after_an_accepted_deletion_no_fault_causes_another_one() {
    for fault in faults(Front::Memory) {
        for at in 1..=3 {
            let behaviour = Behaviour::deletes_later(100);
            let Some((scene, _, mut progress)) =
                attempt_with_fault(Front::Memory, &behaviour, &fault, at).await
            else {
                panic!("three requests")
            };
            let accepted = |scene: &Scene| {
                let log = scene.log();
                log.iter().filter(|entry| is_delete(entry.operation) && entry.status == Some(202)).count()
            };
            for _ in 0..3 {
                assert!(scene.untag(&mut progress).await.is_err());
                assert_eq!(accepted(&scene), 1, "{fault:?} at {at}");
            }
            scene.rig.store.settle();
            assert_eq!(scene.untag(&mut progress).await, Ok(UntagOutcome::AlreadyGone));
            assert_eq!(scene.rig.store.count(RegistryOperation::PutManifest), 0, "never replaced");
        }
    }
}

#[tokio::test]
async fn a_cancelled_attempt_records_its_unfinished_write() {
    for front in BOTH {
        let operations = [(RegistryOperation::HeadManifest, false), (RegistryOperation::DeleteTag, true)];
        for (operation, unanswered) in operations {
            let scene = Scene::new(front, Behaviour::default()).await;
            scene.rig.store.set_faults(
                move |info| {
                    if info.operation == operation { Fault::Hang } else { Fault::None }
                },
            );
            let mut progress = UntagProgress::default();
            let reached = async {
                while scene.rig.store.count(operation) == 0 {
                    tokio::task::yield_now().await;
                }
            };
            tokio::select! {
                biased;
                result = scene.untag(&mut progress) => panic!("it hangs: {result:?}"),
                () = reached => {}
            }
            assert_eq!(progress.unanswered_write().is_some(), unanswered, "{operation}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn errors_name_the_failed_request() {
    let scene = Scene::new(Front::Memory, Behaviour::distribution_2()).await;
    scene.rig.store.set_faults(|info| match info.operation {
        RegistryOperation::PutManifest => Fault::status(503, ""),
        _ => Fault::None,
    });
    let error = scene.untag(&mut UntagProgress::default()).await.expect_err("a failing push");
    let UntagError::Failed(source) = &error else { panic!("{error:?}") };
    assert_eq!(
        (source.operation, &source.kind),
        (Operation::PushManifest, &OciErrorKind::Server { status: 503, retry_after: None })
    );
    assert_eq!(
        error.to_string(),
        "push of the manifest at registry.example/team-a/shop/release-web: the registry answered 503"
    );
}

/// Harbor's tag immutability refuses both the deletion and another manifest.
#[tokio::test]
async fn an_immutable_tag_is_a_definite_refusal_and_stays() {
    for front in BOTH {
        let scene = Scene::new(front, Behaviour::distribution_2()).await;
        scene.rig.store.set_faults(|info| match info.operation {
            RegistryOperation::PutManifest => Fault::status(412, "PRECONDITION"),
            _ => Fault::None,
        });
        let error = scene.untag(&mut UntagProgress::default()).await.expect_err("an immutable tag");
        assert!(error.is_definite_refusal() && error.to_string().contains("412"), "{error:?}");
        assert_eq!(scene.tag().as_deref(), Some(scene.chart.digest().as_str()));
    }
}
