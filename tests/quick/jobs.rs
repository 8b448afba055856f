//! What a render job does when its task or the tag changes before the push.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kube_embedded::{Fault as ApiFault, FaultPlan, FaultRule, Verb};
use oci_embedded::{Access, Fault, RegistryOperation};
use oci_registry::{Artifact, Digest, Endpoint, Reference};
use serde_json::{Value, json};
use solar_api::names::{RENDER_REQUEST_ANNOTATION, SUSPEND_ANNOTATION};
use test_support::scene::{
    HERE, RELEASE, Traffic, failure, install_platform, install_target, is_ready, object, pass, ready,
    ready_checking_tags_every, registry, secret, succeeded, tag, task, until_failed,
};
use test_support::{REGISTRY, Simulation, on_paused_time, options};

/// Repository of the chart of a task without a Target.
const BY_HAND: &str = "fleet/by-hand/by-hand";
const TAG: &str = "v1.0.0";
/// Longer than a job needs.
const LATE: Duration = Duration::from_secs(10);

fn open_scene() -> Simulation {
    let sim = Simulation::new();
    sim.store.set_access(Access::Open);
    install_platform(&sim);
    sim
}

fn endpoint() -> Endpoint {
    Endpoint::anonymous(REGISTRY, true)
}

async fn push_as_user(sim: &Simulation, repository: &str, tag: &str, artifact: &Artifact) -> Digest {
    sim.store.client("a person").push(&endpoint(), repository, tag, artifact).await.unwrap()
}

fn other_chart() -> Artifact {
    Artifact::chart(&b"{}"[..], &b"other chart"[..], &BTreeMap::new())
}

fn digest_of(sim: &Simulation, repository: &str, tag: &str) -> Option<Digest> {
    sim.store.resolve(repository, &Reference::tag(tag))
}

/// How many requests with this operation the controller has sent to the repository.
fn count(traffic: &Traffic, operation: RegistryOperation, repository: &str) -> usize {
    let seen = traffic.seen();
    seen.iter().filter(|it| it.info.operation == operation && it.info.repository == repository).count()
}

// ---- the task changes during rendering ----

/// Before a push, the job reads the task again. That answer is delayed here, and `change` runs in the
/// meantime.
async fn change_during_rendering(change: impl AsyncFnOnce(&Simulation)) -> (Simulation, Traffic) {
    let sim = open_scene();
    let traffic = Traffic::with_faults(&sim, |_| Fault::None);
    let late = FaultRule::new(ApiFault::Delay(LATE)).actor("controller").verb(Verb::Get);
    sim.server.add_fault(late.resource("rendertasks").times(1));
    sim.server.install(task("by-hand", |_| {})).unwrap();
    sim.until("the job reads the task again", |sim| {
        sim.server
            .requests()
            .iter()
            .any(|it| it.verb == Verb::Get && &*it.resource == "rendertasks" && it.code == 0)
    })
    .await;
    assert_eq!(traffic.seen().len(), 0, "the registry has not been contacted before");
    change(&sim).await;
    pass(LATE * 6).await;
    (sim, traffic)
}

#[test]
fn a_task_deleted_during_rendering_pushes_no_chart() {
    on_paused_time(|| async {
        let (sim, traffic) = change_during_rendering(async |sim: &Simulation| {
            sim.delete(&format!("{HERE}/rendertasks/by-hand")).await;
        })
        .await;
        assert_eq!(sim.server.count("RenderTask"), 0);
        assert_eq!(traffic.seen().len(), 0, "{:?}", traffic.seen());
        sim.shut_down().await;
    });
}

#[test]
fn a_task_recreated_during_rendering_pushes_only_the_new_chart() {
    on_paused_time(|| async {
        let (sim, traffic) = change_during_rendering(async |sim: &Simulation| {
            sim.delete(&format!("{HERE}/rendertasks/by-hand")).await;
            let again = task("by-hand", |spec| spec["release"]["values"] = json!({ "replicaCount": 9 }));
            sim.server.install(again).unwrap();
        })
        .await;
        assert!(succeeded(&sim, "by-hand"), "{}", sim.describe());
        assert_eq!(count(&traffic, RegistryOperation::PutManifest, BY_HAND), 1, "one chart only");
        let told =
            sim.server.get_object("RenderTask", "fleet", "by-hand").unwrap()["status"]["digest"].clone();
        assert_eq!(told, json!(digest_of(&sim, BY_HAND, TAG).unwrap().as_str()));
        sim.shut_down().await;
    });
}

#[test]
fn a_render_request_during_rendering_causes_no_second_push() {
    on_paused_time(|| async {
        let (sim, traffic) = change_during_rendering(async |sim: &Simulation| {
            let annotations =
                json!({ "metadata": { "annotations": { RENDER_REQUEST_ANNOTATION: "again" } } });
            sim.patch("rendertasks", "fleet", "by-hand", annotations).await;
        })
        .await;
        assert!(succeeded(&sim, "by-hand"), "{}", sim.describe());
        // If the first job had pushed its chart, the tag would be checked a second time.
        assert_eq!(count(&traffic, RegistryOperation::PutManifest, BY_HAND), 1);
        assert_eq!(count(&traffic, RegistryOperation::HeadManifest, BY_HAND), 1);
        sim.shut_down().await;
    });
}

// ---- the tag already exists ----

#[test]
fn a_tag_with_other_content_is_reported_with_both_digests_and_never_overwritten() {
    on_paused_time(|| async {
        let sim = open_scene();
        sim.server.install(task("by-hand", |_| {})).unwrap();
        sim.until("the task has succeeded", |sim| succeeded(sim, "by-hand")).await;
        let ours = digest_of(&sim, BY_HAND, TAG).unwrap();
        sim.delete(&format!("{HERE}/rendertasks/by-hand")).await;
        sim.store.remove_tag(BY_HAND, TAG);
        let other_digest = push_as_user(&sim, BY_HAND, TAG, &other_chart()).await;
        let traffic = Traffic::with_faults(&sim, |_| Fault::None);
        sim.server.install(task("by-hand", |_| {})).unwrap();
        let message = until_failed(&sim, "by-hand").await;
        for part in [other_digest.as_str(), ours.as_str(), "delete that tag"] {
            assert!(message.contains(part), "{part}: {message}");
        }
        pass(Duration::from_secs(1_200)).await;
        assert_eq!(digest_of(&sim, BY_HAND, TAG), Some(other_digest));
        assert_eq!(count(&traffic, RegistryOperation::PutManifest, BY_HAND), 0);
        // Doing what the message says fixes it.
        sim.store.remove_tag(BY_HAND, TAG);
        sim.until("the task has succeeded", |sim| succeeded(sim, "by-hand")).await;
        assert_eq!(digest_of(&sim, BY_HAND, TAG), Some(ours));
        sim.shut_down().await;
    });
}

/// An empty gzip member. Appended to an archive, it changes the bytes but not the files.
const EMPTY_MEMBER: [u8; 20] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0];

#[test]
fn an_existing_chart_with_the_same_files_but_other_bytes_is_reused() {
    on_paused_time(|| async {
        let sim = open_scene();
        sim.server.install(task("by-hand", |_| {})).unwrap();
        sim.until("the task has succeeded", |sim| succeeded(sim, "by-hand")).await;
        let handle = sim.store.client("a person");
        let manifest = handle.manifest(&endpoint(), BY_HAND, &Reference::tag(TAG)).await.unwrap().unwrap();
        let manifest: Value = serde_json::from_slice(&manifest.bytes).unwrap();
        let blob = async |what: &Value| {
            let digest = what["digest"].as_str().unwrap().parse::<Digest>().unwrap();
            handle.blob(&endpoint(), BY_HAND, &digest, 1 << 20).await.unwrap().unwrap()
        };
        let (config, layer) = (blob(&manifest["config"]).await, blob(&manifest["layers"][0]).await);
        let longer = [&layer[..], &EMPTY_MEMBER[..]].concat();
        sim.delete(&format!("{HERE}/rendertasks/by-hand")).await;
        sim.store.remove_tag(BY_HAND, TAG);
        let same = Artifact::chart(config, longer, &BTreeMap::new());
        let kept = push_as_user(&sim, BY_HAND, TAG, &same).await;
        let traffic = Traffic::with_faults(&sim, |_| Fault::None);
        sim.server.install(task("by-hand", |_| {})).unwrap();
        sim.until("the task has succeeded", |sim| succeeded(sim, "by-hand")).await;
        let told =
            sim.server.get_object("RenderTask", "fleet", "by-hand").unwrap()["status"]["digest"].clone();
        assert_eq!(told, json!(kept.as_str()));
        assert_eq!(digest_of(&sim, BY_HAND, TAG), Some(kept));
        assert_eq!(count(&traffic, RegistryOperation::PutManifest, BY_HAND), 0);
        sim.shut_down().await;
    });
}

#[test]
fn a_task_whose_content_does_not_match_its_tag_fails_without_a_push() {
    on_paused_time(|| async {
        let sim = ready().await;
        let suspended = json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: "true" } } });
        sim.patch("targets", "fleet", "one", suspended).await;
        pass(LATE).await;
        let pushed = sim.store.all_tags();
        let mut changed =
            sim.server.objects("RenderTask").find(|it| it["spec"]["repository"] == RELEASE).unwrap();
        let name = changed["metadata"]["name"].as_str().unwrap().to_owned();
        changed["spec"]["release"]["values"] = json!({ "replicaCount": 77 });
        changed["metadata"].as_object_mut().unwrap().remove("resourceVersion");
        changed["metadata"].as_object_mut().unwrap().remove("uid");
        changed.as_object_mut().unwrap().remove("status");
        sim.delete(&format!("{HERE}/rendertasks/{name}")).await;
        sim.until("the task is gone", |sim| sim.server.get_object("RenderTask", "fleet", &name).is_none())
            .await;
        sim.server.install(changed).unwrap();
        let message = until_failed(&sim, &name).await;
        assert!(message.contains("does not belong to the content"), "{message}");
        pass(Duration::from_secs(1_200)).await;
        assert!(failure(&sim, &name).is_some(), "the error is final");
        assert_eq!(sim.store.all_tags(), pushed);
        // When the Target is no longer suspended, it creates a correct task.
        sim.patch(
            "targets",
            "fleet",
            "one",
            json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: null } } }),
        )
        .await;
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        assert_eq!(sim.store.all_tags(), pushed);
        sim.shut_down().await;
    });
}

// ---- another client moves the tag ----

#[test]
fn a_moved_tag_is_reported_with_both_digests_within_the_check_interval() {
    on_paused_time(|| async {
        let sim = ready_checking_tags_every(Duration::from_secs(3_600)).await;
        let tag = tag(&sim).unwrap();
        let ours = digest_of(&sim, RELEASE, &tag).unwrap();
        sim.store.remove_tag(RELEASE, &tag);
        let other_digest = push_as_user(&sim, RELEASE, &tag, &other_chart()).await;
        pass(Duration::from_secs(3_660)).await;
        let (status, reason, message) = sim.condition("Target", "fleet", "one", "ReleasesRendered").unwrap();
        assert_eq!((&*status, &*reason), ("False", "ReleaseFailed"), "{message}");
        assert!(message.contains(other_digest.as_str()) && message.contains(ours.as_str()), "{message}");
        pass(Duration::from_secs(7_200)).await;
        assert_eq!(
            digest_of(&sim, RELEASE, &tag).as_ref(),
            Some(&other_digest),
            "the other content is not overwritten"
        );
        assert_other_chart_outlives_the_release(&sim, &tag, other_digest).await;
        sim.shut_down().await;
    });
}

/// The chart of the Target must neither count as another client's nor stay in the registry for good.
#[test]
fn a_changed_copy_of_a_release_task_does_not_affect_the_chart_of_its_target() {
    on_paused_time(|| async {
        let sim = ready().await;
        pass(LATE).await;
        let artifact = || sim.server.objects("RenderArtifact").find(|it| it["spec"]["repository"] == RELEASE);
        let before = artifact();
        let mut copy =
            sim.server.objects("RenderTask").find(|it| it["spec"]["repository"] == RELEASE).unwrap();
        copy["metadata"] = json!({ "name": "copy", "namespace": "fleet" });
        copy.as_object_mut().unwrap().remove("status");
        copy["spec"]["release"]["values"] = json!({ "replicaCount": 77 });
        for field in ["ownerKind", "ownerName", "ownerNamespace"] {
            copy["spec"][field] = json!("");
        }
        sim.server.install(copy).unwrap();
        let message = until_failed(&sim, "copy").await;
        assert!(message.contains("pushed by another client"), "{message}");
        pass(LATE).await;
        assert_eq!(artifact(), before);
        test_support::scene::delete_target(&sim, "one").await;
        sim.until("the artifacts are gone", |sim| sim.server.count("RenderArtifact") == 0).await;
        assert_eq!(tag(&sim), None);
        sim.shut_down().await;
    });
}

/// Changes the Release, as the message about a moved tag advises, and waits until the artifact of the tag is gone.
async fn assert_other_chart_outlives_the_release(sim: &Simulation, tag: &str, other: Digest) {
    sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": 9 } } })).await;
    sim.until("the Target is ready, and nothing refers to the tag", |sim| {
        is_ready(sim, "one") && sim.server.objects("RenderArtifact").all(|it| it["spec"]["tag"] != tag)
    })
    .await;
    assert_eq!(digest_of(sim, RELEASE, tag), Some(other), "the chart of the other client stays");
    let said = sim.server.objects("Event").find(|it| it["reason"] == "OCICleanupFailed").unwrap();
    assert!(said["message"].as_str().unwrap().contains("another client pushed"), "{said}");
}

#[test]
fn a_tag_moved_while_the_controller_was_down_is_reported_and_not_overwritten() {
    on_paused_time(|| async {
        let (sim, tag, other_digest) = with_tag_moved_while_the_controller_was_down(0).await;
        pass(Duration::from_secs(1_200)).await;
        assert_eq!(digest_of(&sim, RELEASE, &tag).as_ref(), Some(&other_digest));
        assert_other_chart_outlives_the_release(&sim, &tag, other_digest).await;
        sim.shut_down().await;
    });
}

#[test]
fn the_chart_of_another_client_stays_even_if_the_first_status_writes_about_it_fail() {
    on_paused_time(|| async {
        let (sim, tag, other_digest) = with_tag_moved_while_the_controller_was_down(2).await;
        assert_other_chart_outlives_the_release(&sim, &tag, other_digest).await;
        sim.shut_down().await;
    });
}

/// Another client has deleted its chart, and the answer to the next push is lost.
#[test]
fn a_chart_that_replaces_one_of_another_client_is_deleted_with_its_target() {
    on_paused_time(|| async {
        let (sim, tag, _) = with_tag_moved_while_the_controller_was_down(0).await;
        sim.store.remove_tag(RELEASE, &tag);
        let traffic = Traffic::with_faults(&sim, |info| {
            let is_push = info.operation == RegistryOperation::PutManifest && info.repository == RELEASE;
            if is_push { Fault::CutAndLandLater(LATE) } else { Fault::None }
        });
        sim.until("the chart is pushed", |_| count(&traffic, RegistryOperation::PutManifest, RELEASE) > 0)
            .await;
        test_support::scene::delete_target(&sim, "one").await;
        sim.until("the artifacts are gone", |sim| sim.server.count("RenderArtifact") == 0).await;
        pass(LATE * 6).await;
        assert!(sim.tags().is_empty(), "an orphan: {:?}", sim.tags());
        sim.shut_down().await;
    });
}

/// Returns the tag of the release chart, which the Target has reported as moved, and its digest. The first status writes
/// to RenderArtifacts fail.
async fn with_tag_moved_while_the_controller_was_down(failing_writes: u64) -> (Simulation, String, Digest) {
    let mut sim = ready().await;
    sim.store.set_access(Access::Open);
    let tag = tag(&sim).unwrap();
    let ours = digest_of(&sim, RELEASE, &tag).unwrap();
    sim.server.fence("controller");
    sim.store.fence("controller");
    let artifact =
        sim.server.objects("RenderArtifact").find(|it| it["spec"]["repository"] == RELEASE).unwrap();
    let name = artifact["metadata"]["name"].as_str().unwrap();
    sim.delete(&format!("{HERE}/renderartifacts/{name}")).await;
    sim.store.remove_tag(RELEASE, &tag);
    let other_digest = push_as_user(&sim, RELEASE, &tag, &other_chart()).await;
    let rule = FaultRule::new(ApiFault::internal()).actor("next").verb(Verb::Patch);
    sim.server.add_fault(rule.resource("renderartifacts").subresource("status").times(failing_writes));
    test_support::scene::kill_and_start(&mut sim, "controller", "next", options());
    sim.until("the Target reports it", |sim| {
        let said = sim.condition("Target", "fleet", "one", "ReleasesRendered");
        said.is_some_and(|(_, reason, message)| {
            reason == "ReleaseFailed"
                && message.contains(other_digest.as_str())
                && message.contains(ours.as_str())
        })
    })
    .await;
    (sim, tag, other_digest)
}

// ---- the artifact is recreated ----

/// A push for a deleted artifact proves nothing for a new artifact with the same name.
#[test]
fn the_tag_is_checked_again_if_the_artifact_was_recreated_during_the_push() {
    on_paused_time(|| async {
        let sim = open_scene();
        let mut left = 1;
        let traffic = Traffic::with_faults(&sim, move |info| {
            let strikes =
                info.operation == RegistryOperation::PutManifest && info.repository == RELEASE && left > 0;
            left -= usize::from(strikes);
            if strikes { Fault::Latency(LATE) } else { Fault::None }
        });
        install_target(&sim, "one", "charts");
        sim.until("the push is in progress", |_| {
            count(&traffic, RegistryOperation::PutManifest, RELEASE) == 1
        })
        .await;
        let artifact = || sim.server.objects("RenderArtifact").find(|it| it["spec"]["repository"] == RELEASE);
        let before = artifact().unwrap();
        let name = before["metadata"]["name"].as_str().unwrap();
        sim.patch("renderartifacts", "fleet", name, json!({ "metadata": { "finalizers": null } })).await;
        sim.delete(&format!("{HERE}/renderartifacts/{name}")).await;
        sim.until("the artifact is recreated", |_| {
            artifact().is_some_and(|now| now["metadata"]["uid"] != before["metadata"]["uid"])
        })
        .await;
        let looks = || {
            let operations = [RegistryOperation::HeadManifest, RegistryOperation::GetManifest];
            operations.map(|operation| count(&traffic, operation, RELEASE)).iter().sum::<usize>()
        };
        let before = looks();
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        assert!(looks() > before, "the tag was checked for the new artifact");
        assert_eq!(count(&traffic, RegistryOperation::PutManifest, RELEASE), 1, "the chart exists already");
        sim.shut_down().await;
    });
}

// ---- a task without a Target ----

/// The chart is known to exist, so nothing has to be pushed. The task still needs permission to use the
/// Registry.
#[test]
fn a_task_without_a_grant_for_its_registry_fails_even_if_its_chart_exists() {
    on_paused_time(|| async {
        let sim = ready().await;
        sim.server.install(secret("platform", "push", "solar-dev")).unwrap();
        sim.server.install(registry("platform", "charts", "push")).unwrap();
        let of_release = |it: &Value| it["spec"]["repository"] == RELEASE;
        let mut copy = sim.server.objects("RenderTask").find(of_release).unwrap();
        copy["metadata"] = json!({ "name": "copy", "namespace": "fleet" });
        copy.as_object_mut().unwrap().remove("status");
        copy["spec"]["registryRef"] = json!({ "name": "charts", "namespace": "platform" });
        for field in ["ownerKind", "ownerName", "ownerNamespace"] {
            copy["spec"][field] = json!("");
        }
        let requests = sim.store.log().len();
        sim.server.install(copy).unwrap();
        let said = until_failed(&sim, "copy").await;
        let wanted = "no ReferenceGrant in namespace platform lets RenderTask objects of namespace fleet refer to \
                      Registry platform/charts: create one from RenderTask to Registry";
        assert_eq!(said, wanted);
        pass(Duration::from_secs(600)).await;
        assert!(!succeeded(&sim, "copy"), "{}", sim.describe());
        let group = "solar.opendefense.cloud";
        let spec = json!({
            "from": [{ "group": group, "kind": "RenderTask", "namespace": "fleet" }],
            "to": [{ "group": group, "kind": "Registry" }],
        });
        sim.server.install(object("ReferenceGrant", "platform", "tasks", spec)).unwrap();
        let granted = tokio::time::Instant::now();
        sim.until("it succeeds", |sim| succeeded(sim, "copy")).await;
        assert!(granted.elapsed() <= Duration::from_secs(3), "{:?}", granted.elapsed());
        assert_eq!(sim.store.log().len(), requests, "nothing is requested twice");
        sim.shut_down().await;
    });
}

// ---- a conflicting task of another owner ----

#[test]
fn a_target_does_not_touch_another_owners_task_and_uses_the_next_free_name() {
    on_paused_time(|| async {
        let first = ready().await;
        let of_release = |sim: &Simulation| {
            let task = sim.server.objects("RenderTask").find(|it| it["spec"]["repository"] == RELEASE);
            task.unwrap()["metadata"]["name"].as_str().unwrap().to_owned()
        };
        let name = of_release(&first);
        first.shut_down().await;
        let sim = open_scene();
        sim.server.install(task(&name, |spec| spec["tag"] = json!("v2.0.0"))).unwrap();
        sim.until("it succeeds", |sim| succeeded(sim, &name)).await;
        let other = sim.server.get_object("RenderTask", "fleet", &name).unwrap();
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        let own = of_release(&sim);
        assert!(own != name && own.starts_with("render-rel-web-"), "{own}");
        test_support::scene::delete_target(&sim, "one").await;
        sim.until("the Target's own tasks are gone", |sim| sim.server.count("RenderTask") == 1).await;
        assert_eq!(sim.server.get_object("RenderTask", "fleet", &name).unwrap(), other);
        sim.shut_down().await;
    });
}

// ---- deleting an artifact ----

/// An artifact is deleted only in the state in which no binding was left. Any write in between is noticed.
#[test]
fn an_artifact_that_changes_while_it_is_being_deleted_is_checked_again_first() {
    on_paused_time(|| async {
        let sim = ready().await;
        let artifact =
            sim.server.objects("RenderArtifact").find(|it| it["spec"]["repository"] == RELEASE).unwrap();
        let name: Arc<str> = artifact["metadata"]["name"].as_str().unwrap().into();
        let late = FaultRule::new(ApiFault::Delay(LATE)).actor("controller").verb(Verb::Delete);
        sim.server.set_faults(FaultPlan::new().rule(late.resource("renderartifacts").name(&name).times(1)));
        test_support::scene::delete_target(&sim, "one").await;
        let deletes = |sim: &Simulation| -> Vec<u16> {
            let requests = sim.server.requests();
            let deletes = requests.iter().filter(|it| {
                it.verb == Verb::Delete && &*it.resource == "renderartifacts" && it.name == name
            });
            deletes.map(|it| it.code).collect()
        };
        sim.until("its deletion is in progress", |sim| deletes(sim).len() == 1).await;
        sim.patch("renderartifacts", "fleet", &name, json!({ "metadata": { "annotations": { "a": "b" } } }))
            .await;
        sim.until("a second request deletes it", |sim| deletes(sim).len() == 2).await;
        test_support::scene::until_all_gone(&sim).await;
        assert_eq!(deletes(&sim), [409, 200]);
        sim.shut_down().await;
    });
}
