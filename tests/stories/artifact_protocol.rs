//! Race conditions in the protocol between Targets, jobs and artifacts. An exhaustive search on a model found
//! each of them; each test checks the rule in its comment.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kube_embedded::{Fault as ApiFault, FaultPlan, FaultRule, Verb, WatchFault};
use object_actors::HookAction;
use oci_embedded::{Access, Behaviour, Fault, RegistryOperation};
use oci_registry::{Artifact, Reference};
use serde_json::{Value, json};
use solar_controller::actors::shared::app::Options;
use solar_controller::messages::render_artifact::{ArtifactMessage, HeldTicket};
use solar_core::charts::coordinates::Coordinates;
use solar_core::naming::object::ObjectName;
use solar_core::render_artifact::{PushDecision, PushRequest, RENDER_ARTIFACT};
use solar_core::store::actor::{ActorKey, ActorKind};
use test_support::scene::{
    HERE, RELEASE, Traffic, Writes, add_sibling, assert_sibling_lives, delete_target, install_platform,
    install_target, is_ready, kill_and_start, object, pass, ready, ready_checking_tags_every, tag,
    until_all_gone, until_cleanup_fails,
};
use test_support::{REGISTRY, Simulation, on_paused_time, options, start};
use tokio::time::Instant;

/// How late a request arrives whose connection was cut: within the 30 s for which it counts as in progress.
const LATE: Duration = Duration::from_secs(20);
/// When every late request has arrived.
const LANDED: Duration = Duration::from_secs(90);

/// Options of a controller whose predecessor's requests may still arrive.
fn taking_over() -> Options {
    Options { takeover_wait: Duration::from_secs(30), ..options() }
}

/// Cuts the first `operation` on the release chart. The request arrives later.
fn cut_and_deliver_later(sim: &Simulation, operation: RegistryOperation) -> Traffic {
    let mut left = 1;
    Traffic::with_faults(sim, move |info| {
        let strikes = info.operation == operation && info.repository == RELEASE && left > 0;
        left -= usize::from(strikes);
        if strikes { Fault::CutAndLandLater(LATE) } else { Fault::None }
    })
}

async fn until_seen(sim: &Simulation, traffic: &Traffic, operation: RegistryOperation) {
    sim.until("the request is in progress", |_| {
        traffic.seen().iter().any(|seen| seen.info.operation == operation && seen.info.repository == RELEASE)
    })
    .await;
}

/// A ready Target and anonymous access, so that no request is only a challenge for credentials.
async fn open_and_ready() -> Simulation {
    let sim = ready().await;
    sim.store.set_access(Access::Open);
    sim
}

/// The push of the release chart was cut and has not arrived yet.
async fn with_late_push() -> Simulation {
    let sim = Simulation::new();
    sim.store.set_access(Access::Open);
    install_platform(&sim);
    let traffic = cut_and_deliver_later(&sim, RegistryOperation::PutManifest);
    install_target(&sim, "one", "charts");
    until_seen(&sim, &traffic, RegistryOperation::PutManifest).await;
    pass(Duration::from_millis(200)).await;
    sim
}

/// Asserts that the Target keeps its chart when all late requests have arrived.
async fn assert_chart_stays(sim: &Simulation, target: &str) {
    pass(LANDED).await;
    assert!(is_ready(sim, target), "{}", sim.describe());
    assert!(tag(sim).is_some(), "the chart that counts as pushed exists: {}", sim.describe());
}

/// Deletes the Target `one`, and asserts that no tag is left when all late requests have arrived.
async fn assert_no_orphan_is_left(sim: &Simulation) {
    delete_target(sim, "one").await;
    until_all_gone(sim).await;
    pass(LANDED).await;
    assert!(sim.tags().is_empty(), "an orphan: {:?}", sim.tags());
}

/// Rule: a write to the registry without an answer counts as in progress for 30 s, and no cleanup starts
/// before. Otherwise the PUT could arrive after a cleanup that found no tag, and leave an orphan.
#[test]
fn a_push_that_arrives_late_leaves_no_orphan_when_its_target_is_deleted() {
    on_paused_time(|| async {
        let sim = with_late_push().await;
        assert_no_orphan_is_left(&sim).await;
        sim.shut_down().await;
    });
}

/// Rule: a ticket ends with its job, even if the artifact's actor panics while it handles the job's last message. Otherwise
/// no cleanup would ever start.
#[test]
fn a_ticket_ends_with_its_job_even_if_the_actor_panics_at_the_jobs_last_message() {
    on_paused_time(|| async {
        let is_deaf = Arc::new(AtomicBool::new(false));
        let hook = {
            let is_deaf = is_deaf.clone();
            move |label: &str| {
                let asked = label.starts_with("RenderArtifact") && label.ends_with(" handles a notification");
                if asked && is_deaf.load(Ordering::SeqCst) { HookAction::Panic } else { HookAction::Go }
            }
        };
        let sim = Simulation::hooked(options(), Arc::new(hook));
        sim.store.set_access(Access::Open);
        install_platform(&sim);
        let traffic = Traffic::with_faults(&sim, |info| match info.operation {
            RegistryOperation::PutManifest => Fault::Hang,
            _ => Fault::None,
        });
        install_target(&sim, "one", "charts");
        until_seen(&sim, &traffic, RegistryOperation::PutManifest).await;
        is_deaf.store(true, Ordering::SeqCst);
        delete_target(&sim, "one").await;
        sim.until("the job has ended", |sim| sim.server.count("RenderTask") == 0).await;
        pass(Duration::from_secs(2)).await;
        is_deaf.store(false, Ordering::SeqCst);
        sim.store.clear_faults();
        let began = Instant::now();
        until_all_gone(&sim).await;
        assert!(began.elapsed() < LANDED, "{:?}", began.elapsed());
        sim.shut_down().await;
    });
}

/// The same without any message: the artifact's actor checks by itself whether a job still holds the ticket.
#[test]
fn an_abandoned_ticket_ends_without_any_message() {
    on_paused_time(|| async {
        let sim = open_and_ready().await;
        let artifact =
            sim.server.objects("RenderArtifact").find(|it| it["spec"]["repository"] == RELEASE).unwrap();
        let name = ObjectName::new("fleet", artifact["metadata"]["name"].as_str().unwrap());
        let held = HeldTicket::default();
        let (reply, answer) = tokio::sync::oneshot::channel();
        let coordinates = Coordinates {
            base_url: REGISTRY.into(),
            repository: RELEASE.into(),
            tag: tag(&sim).unwrap().into(),
        };
        let request = PushRequest { coordinates, owner: None, digest: None };
        let asked = ArtifactMessage::OpenPush { request: request.into(), held: held.clone(), reply };
        let key = ActorKey::new(RENDER_ARTIFACT, name);
        assert!(
            sim.running
                .app
                .actors
                .send(&key, ActorKey::new(ActorKind("test"), key.object.clone()), asked)
                .is_ok()
        );
        assert!(matches!(answer.await, Ok(PushDecision::Granted { .. })));
        delete_target(&sim, "one").await;
        pass(Duration::from_secs(600)).await;
        assert!(tag(&sim).is_some(), "nothing is deleted while a job may push: {}", sim.describe());
        drop(held);
        let began = Instant::now();
        until_all_gone(&sim).await;
        assert!(began.elapsed() < Duration::from_secs(65), "{:?}", began.elapsed());
        sim.shut_down().await;
    });
}

/// Rule: a DELETE without an answer counts as in progress for 30 s, too, and the finalizer stays until then.
/// Otherwise a retry could delete the tag and the artifact, another Target could push, and the first DELETE
/// would remove its chart.
#[test]
fn a_delete_that_arrives_late_does_not_remove_a_chart_pushed_in_the_meantime() {
    on_paused_time(|| async {
        let sim = open_and_ready().await;
        let traffic = cut_and_deliver_later(&sim, RegistryOperation::DeleteTag);
        delete_target(&sim, "one").await;
        until_seen(&sim, &traffic, RegistryOperation::DeleteTag).await;
        install_target(&sim, "two", "charts");
        sim.until("the second Target is ready", |sim| is_ready(sim, "two")).await;
        assert_chart_stays(&sim, "two").await;
        sim.shut_down().await;
    });
}

/// Rule: no cleanup starts within 30 s after a failover. Otherwise a PUT of the previous controller could
/// arrive after a cleanup that found no tag.
#[test]
fn a_late_push_of_the_previous_controller_leaves_no_orphan() {
    on_paused_time(|| async {
        let mut sim = with_late_push().await;
        // The previous controller lost its lease. Its request to the registry is still on its way.
        sim.server.fence("controller");
        sim.running = start(&sim.server, &sim.store, taking_over(), "next");
        sim.store.clear_faults();
        assert_no_orphan_is_left(&sim).await;
        sim.shut_down().await;
    });
}

/// Rule: no cleanup starts within 30 s after a failover, and OpenPush for an artifact that was terminating at
/// that time is answered with Terminating. Otherwise a DELETE of the previous controller could remove the new
/// chart.
#[test]
fn a_late_delete_of_the_previous_controller_does_not_remove_a_new_chart() {
    on_paused_time(|| async {
        let mut sim = open_and_ready().await;
        let traffic = cut_and_deliver_later(&sim, RegistryOperation::DeleteTag);
        delete_target(&sim, "one").await;
        until_seen(&sim, &traffic, RegistryOperation::DeleteTag).await;
        sim.server.fence("controller");
        sim.running = start(&sim.server, &sim.store, taking_over(), "next");
        sim.store.clear_faults();
        install_target(&sim, "two", "charts");
        sim.until("the second Target is ready", |sim| is_ready(sim, "two")).await;
        assert_chart_stays(&sim, "two").await;
        sim.shut_down().await;
    });
}

/// Rule: within 30 s after a failover, OpenPush for a terminating artifact is answered with Terminating even
/// if it is bound. Otherwise a job could find the tag intact, and a DELETE of the previous controller would
/// remove it afterwards.
#[test]
fn a_terminating_artifact_is_not_pushed_again_before_late_deletes_have_arrived() {
    on_paused_time(|| async {
        let mut sim = open_and_ready().await;
        let binding = release_binding(&sim).unwrap();
        let traffic = cut_and_deliver_later(&sim, RegistryOperation::DeleteTag);
        sim.delete(&format!("{HERE}/releasebindings/one-web")).await;
        until_seen(&sim, &traffic, RegistryOperation::DeleteTag).await;
        sim.server.fence("controller");
        restore_binding(&sim, binding);
        sim.running = start(&sim.server, &sim.store, taking_over(), "next");
        sim.store.clear_faults();
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        assert!(tag(&sim).is_some(), "the chart that counts as pushed exists: {}", sim.describe());
        assert_chart_stays(&sim, "one").await;
        sim.shut_down().await;
    });
}

/// Rule: an artifact's actor grants a ticket only after it has written or read the binding itself, never from
/// the cache alone. Otherwise a job could rely on a binding and a digest that are gone, and a missing chart
/// would count as pushed.
#[test]
fn no_ticket_is_granted_from_a_lagging_cache() {
    on_paused_time(|| async {
        let mut sim = open_and_ready().await;
        sim.server.fence("controller");
        sim.store.fence("controller");
        // The task loses its result, so the next controller tries again. That attempt is delayed until
        // objects have changed that its lagging cache still shows.
        let name = release_task(&sim)["metadata"]["name"].as_str().unwrap().to_owned();
        let nothing = json!({ "status": { "conditions": null, "digest": null, "chartURL": null } });
        sim.patch("rendertasks", "fleet", &format!("{name}/status"), nothing).await;
        let late = WatchFault { delay: Some(LATE), ..WatchFault::default() };
        let slow = |fault| FaultRule::new(fault).actor("next");
        sim.server.set_faults(
            FaultPlan::new()
                .rule(slow(ApiFault::Watch(late)).verb(Verb::Watch).resource("renderartifacts"))
                .rule(slow(ApiFault::Watch(late)).verb(Verb::Watch).resource("renderbindings"))
                .rule(
                    slow(ApiFault::Delay(Duration::from_secs(3))).verb(Verb::Patch).resource("rendertasks"),
                ),
        );
        sim.running = start(&sim.server, &sim.store, options(), "next");
        pass(Duration::from_secs(1)).await;
        force_delete_release_artifact(&sim).await;
        assert_eq!(tag(&sim), None);
        // By now the job has ended, and the watches have not delivered anything yet.
        pass(Duration::from_secs(15)).await;
        let succeeded = sim.condition("RenderTask", "fleet", &name, "JobSucceeded");
        assert!(succeeded.is_none(), "a missing chart counts as pushed: {succeeded:?}");
        sim.until("the chart is pushed again", |sim| is_ready(sim, "one") && tag(sim).is_some()).await;
        assert_chart_stays(&sim, "one").await;
        sim.shut_down().await;
    });
}

fn release_task(sim: &Simulation) -> Value {
    sim.server.objects("RenderTask").find(|task| task["spec"]["repository"] == RELEASE).unwrap()
}

fn release_artifact(sim: &Simulation) -> Value {
    sim.server.objects("RenderArtifact").find(|artifact| artifact["spec"]["repository"] == RELEASE).unwrap()
}

/// The binding of the release chart's artifact.
fn release_binding(sim: &Simulation) -> Option<Value> {
    let artifact = release_artifact(sim)["metadata"]["name"].clone();
    sim.server
        .objects("RenderBinding")
        .find(|binding| binding["spec"]["renderArtifactRef"]["name"] == artifact)
}

/// A user deletes the artifact, its binding and its tag.
async fn force_delete_release_artifact(sim: &Simulation) {
    let text = |value: &Value| value["metadata"]["name"].as_str().unwrap().to_owned();
    let artifact = text(&release_artifact(sim));
    let binding = text(&release_binding(sim).unwrap());
    sim.delete(&format!("{HERE}/renderbindings/{binding}")).await;
    sim.patch("renderartifacts", "fleet", &artifact, json!({ "metadata": { "finalizers": null } })).await;
    sim.delete(&format!("{HERE}/renderartifacts/{artifact}")).await;
    sim.store.remove_tag(RELEASE, &tag(sim).unwrap());
}

/// Rule: a binding with another owner uid is deleted and created again, never patched. Otherwise the garbage
/// collector of an older API server, which deletes by uid alone, would delete the new owner's binding, and
/// with it the tag.
#[test]
fn a_binding_of_a_previous_target_is_recreated_and_survives_a_slow_garbage_collector() {
    on_paused_time(|| async {
        let mut sim = open_and_ready().await;
        let old = release_binding(&sim).unwrap();
        let (name, uid) = (old["metadata"]["name"].clone(), old["metadata"]["uid"].clone());
        let artifact_uid = release_artifact(&sim)["metadata"]["uid"].clone();
        sim.server.fence("controller");
        sim.store.fence("controller");
        // The garbage collector of this server is fast, but ignores objects whose owner has an unknown kind.
        let mut owner = old["metadata"]["ownerReferences"][0].clone();
        owner["apiVersion"] = json!("slow.example/v1");
        let slow = json!({ "metadata": { "ownerReferences": [owner] } });
        sim.patch("renderbindings", "fleet", name.as_str().unwrap(), slow).await;
        let nothing = json!({ "metadata": { "finalizers": null } });
        sim.patch("targets", "fleet", "one", nothing).await;
        sim.delete(&format!("{HERE}/targets/one")).await;
        let spec = json!({ "renderRegistryRef": { "name": "charts" } });
        sim.server.install(object("Target", "fleet", "one", spec)).unwrap();
        // The Target's Bind arrives before the controller notices that the old binding belongs to another
        // Target.
        let rule = FaultRule::new(ApiFault::internal()).actor("next").verb(Verb::Get).resource("targets");
        sim.server.add_fault(rule.times(1));
        sim.running = start(&sim.server, &sim.store, options(), "next");
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;

        let bound = release_binding(&sim).unwrap();
        assert_ne!(bound["metadata"]["uid"], uid, "created again");
        collect(&sim, name.as_str().unwrap(), &uid).await;
        pass(LANDED).await;
        assert_eq!(release_binding(&sim), Some(bound), "the garbage collector deleted nothing");
        assert_eq!(
            release_artifact(&sim)["metadata"]["uid"],
            artifact_uid,
            "the artifact was bound all the time"
        );
        assert_eq!(sim.store.count(RegistryOperation::DeleteTag), 0);
        sim.shut_down().await;
    });
}

/// Deletes a binding by its uid, as a garbage collector does.
async fn collect(sim: &Simulation, binding: &str, uid: &Value) {
    let body = json!({ "preconditions": { "uid": uid } });
    let request = http::Request::delete(format!("{HERE}/renderbindings/{binding}"))
        .header("content-type", "application/json")
        .body(serde_json::to_vec(&body).unwrap())
        .unwrap();
    // The caller expects this to be rejected.
    let _ = sim.client.request::<Value>(request).await;
}

/// Rule: the binding is created first, then the artifact, then the tag is pushed. Cleanup runs in the
/// opposite order. Otherwise a crash in between could leave a tag that no object knows of.
#[test]
fn the_objects_for_a_tag_are_created_before_its_push_and_deleted_in_reverse_order() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.store.set_access(Access::Open);
        install_platform(&sim);
        let made = Writes::of(&sim);
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        let name = |it: &Value| it["metadata"]["name"].as_str().unwrap().to_owned();
        let binding = format!("renderbindings/{}", name(&release_binding(&sim).unwrap()));
        let artifact = format!("renderartifacts/{}", name(&release_artifact(&sim)));
        let task = format!("rendertasks/{}", name(&release_task(&sim)));
        let wanted = [
            "patch targets/one",
            &format!("create {binding}"),
            &format!("create {artifact}"),
            &format!("create {task}"),
            &format!("{} {RELEASE}", RegistryOperation::PutManifest),
            "create rendertasks/render-tgt-one-1",
            &format!("{} fleet/bootstrap-one", RegistryOperation::PutManifest),
        ];
        assert_eq!(made.in_order(&wanted), wanted);

        pass(LANDED).await;
        let gone = Writes::of(&sim);
        sim.delete(&format!("{HERE}/targets/one")).await;
        until_all_gone(&sim).await;
        let wanted = [
            &*format!("delete {task}"),
            &format!("delete {binding}"),
            &format!("delete {artifact}"),
            &format!("{} {RELEASE}", RegistryOperation::DeleteTag),
            &format!("patch {artifact}"),
        ];
        assert_eq!(gone.in_order(&wanted), wanted);
        let wanted = [&*format!("delete {task}"), &format!("delete {binding}"), "patch targets/one"];
        assert_eq!(gone.in_order(&wanted), wanted, "the Target stays until it has no task and no binding");
        sim.shut_down().await;
    });
}

/// Rule: Unbind first changes the artifact to the Registry of a remaining binding, then deletes the old
/// binding. Otherwise a crash in between could leave an artifact that refers to a Registry about to be
/// deleted.
#[test]
fn an_artifact_switches_to_the_registry_of_a_remaining_binding_before_the_old_binding_is_deleted() {
    on_paused_time(|| async {
        let sim = ready().await;
        sim.server.install(test_support::scene::registry("fleet", "charts-2", "push")).unwrap();
        install_target(&sim, "two", "charts-2");
        sim.until("both are ready", Simulation::all_ready).await;
        pass(LANDED).await;
        let artifact = release_artifact(&sim);
        let pinned = |sim: &Simulation| release_artifact(sim)["spec"]["registryRef"]["name"].clone();
        let bindings: Vec<Value> = (sim.server.objects("RenderBinding"))
            .filter(|it| it["spec"]["renderArtifactRef"]["name"] == artifact["metadata"]["name"])
            .collect();
        let [first, second] = &bindings[..] else { panic!("{bindings:?}") };
        let (leaves, stays) = if first["spec"]["registryRef"]["name"] == pinned(&sim) {
            (first, second)
        } else {
            (second, first)
        };
        let writes = Writes::of(&sim);
        delete_target(&sim, leaves["spec"]["ownerName"].as_str().unwrap()).await;
        sim.until("the binding is deleted", |sim| {
            sim.server
                .get_object("RenderBinding", "fleet", leaves["metadata"]["name"].as_str().unwrap())
                .is_none()
        })
        .await;
        assert_eq!(pinned(&sim), stays["spec"]["registryRef"]["name"]);
        let wanted = [
            &*format!("patch renderartifacts/{}", artifact["metadata"]["name"].as_str().unwrap()),
            &format!("delete renderbindings/{}", leaves["metadata"]["name"].as_str().unwrap()),
        ];
        assert_eq!(writes.in_order(&wanted), wanted);
        sim.shut_down().await;
    });
}

/// Rule: for a terminating artifact that is bound, the tag is checked before the recorded digest counts.
/// Otherwise a chart whose tag was deleted, but not its finalizer, would count as pushed when it is bound
/// again.
#[test]
fn a_terminating_artifact_that_is_bound_again_is_pushed_again_even_if_its_status_has_a_digest() {
    on_paused_time(|| async {
        let mut sim = open_and_ready().await;
        let binding = release_binding(&sim).unwrap();
        // The tag is deleted, and the process crashes before it removes the finalizer.
        let rule = FaultRule::new(ApiFault::internal()).actor("controller").verb(Verb::Patch);
        sim.server.add_fault(rule.resource("renderartifacts").subresource(""));
        sim.delete(&format!("{HERE}/releasebindings/one-web")).await;
        sim.until("the tag is gone", |sim| tag(sim).is_none()).await;
        let left = release_artifact(&sim);
        assert!(left["metadata"]["deletionTimestamp"].is_string() && left["status"]["digest"].is_string());
        sim.server.fence("controller");
        restore_binding(&sim, binding);
        kill_and_start(&mut sim, "controller", "next", options());
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        assert_chart_stays(&sim, "one").await;
        sim.shut_down().await;
    });
}

/// Restores the binding from a backup, and binds the release to the Target again.
fn restore_binding(sim: &Simulation, mut binding: Value) {
    for field in ["uid", "resourceVersion", "creationTimestamp"] {
        binding["metadata"].as_object_mut().unwrap().remove(field);
    }
    sim.server.install(binding).unwrap();
    let spec = json!({ "targetRef": { "name": "one" }, "releaseRef": { "name": "web" } });
    sim.server.install(object("ReleaseBinding", "fleet", "one-web", spec)).unwrap();
}

/// Rule: after a registry has accepted a DELETE and while the tag still exists, the controller only sends
/// HEAD requests. Otherwise a second DELETE would be accepted, too, and could remove a chart that was pushed
/// after the first took effect.
#[test]
fn a_registry_that_deletes_asynchronously_gets_one_delete_request() {
    on_paused_time(|| async {
        let sim = open_and_ready().await;
        sim.store.set_behaviour(Behaviour::deletes_later(u32::MAX));
        add_sibling(&sim);
        delete_target(&sim, "one").await;
        let (reason, message) = until_cleanup_fails(&sim).await;
        assert_eq!(reason, "DeletionPending");
        assert!(message.contains("accepted the deletion, but the tag is still there"), "{message}");
        install_target(&sim, "two", "charts");
        pass(Duration::from_secs(10)).await;
        assert!(is_ready(&sim, "two"), "the Target uses another tag");
        let pushes = sim.store.count(RegistryOperation::PutManifest);
        pass(Duration::from_secs(3_500)).await;
        assert_eq!(
            sim.store.count(RegistryOperation::DeleteTag),
            2,
            "one for the release chart, one for the bootstrap chart"
        );
        sim.store.settle();
        sim.until("the old artifacts are gone", |sim| sim.server.count("RenderArtifact") == 2).await;
        assert_chart_stays(&sim, "two").await;
        assert_eq!(sim.store.count(RegistryOperation::PutManifest), pushes, "it keeps that tag");
        assert_sibling_lives(&sim, "deletes later");
        sim.shut_down().await;
    });
}

/// Rule: pushing a chart again invalidates an accepted DELETE. Otherwise the controller would wait for a
/// deletion that has already happened, and the new chart would stay forever.
#[test]
fn pushing_a_chart_again_invalidates_an_accepted_deletion() {
    on_paused_time(|| async {
        let sim = open_and_ready().await;
        let binding = release_binding(&sim).unwrap();
        sim.store.set_behaviour(Behaviour::deletes_later(u32::MAX));
        sim.delete(&format!("{HERE}/releasebindings/one-web")).await;
        let (_, message) = until_cleanup_fails(&sim).await;
        assert!(message.contains("accepted the deletion, but the tag is still there"), "{message}");
        sim.store.settle();
        assert_eq!(tag(&sim), None);
        restore_binding(&sim, binding);
        sim.until("the chart is pushed again", |sim| is_ready(sim, "one") && tag(sim).is_some()).await;
        pass(LANDED).await;
        let artifact = release_artifact(&sim);
        assert!(artifact["metadata"]["deletionTimestamp"].is_string(), "the same artifact: {artifact}");
        sim.store.set_behaviour(Behaviour::default());
        // The empty bootstrap chart that was pushed in between is deleted only now.
        sim.store.settle();
        sim.until("only the charts in use are left", |sim| sim.server.count("RenderArtifact") == 2).await;
        let deletes = sim.store.count(RegistryOperation::DeleteTag);
        delete_target(&sim, "one").await;
        until_all_gone(&sim).await;
        assert_eq!(sim.store.count(RegistryOperation::DeleteTag), deletes + 2, "both charts");
        sim.shut_down().await;
    });
}

/// Rule: only the digest of the computed placeholder manifest is ever deleted, never the digest that a HEAD of the
/// tag returns. Otherwise, if a user moves the tag in between, every tag with that content would be lost.
#[test]
fn only_the_marker_manifest_is_deleted_by_digest_even_if_the_tag_was_moved() {
    on_paused_time(|| async {
        let sim = open_and_ready().await;
        sim.store.set_behaviour(Behaviour::distribution_2());
        add_sibling(&sim);
        let chart = tag(&sim).unwrap();
        let marker = Artifact::marker(RELEASE, &chart);
        // Requests after the push of the marker are slow, so that a user can move the tag in the meantime.
        let mut pushed = false;
        sim.store.set_faults(move |info| {
            let follows = std::mem::take(&mut pushed);
            pushed = info.operation == RegistryOperation::PutManifest && info.repository == RELEASE;
            if follows { Fault::Latency(Duration::from_secs(2)) } else { Fault::None }
        });
        delete_target(&sim, "one").await;
        let held = |sim: &Simulation| sim.store.resolve(RELEASE, &Reference::tag(&*chart));
        sim.until("the marker is pushed", |sim| held(sim).as_ref() == Some(marker.digest())).await;
        assert!(sim.store.copy_tag(RELEASE, "sibling", &chart), "a user moves the tag back");
        until_all_gone(&sim).await;
        assert_sibling_lives(&sim, "moved");
        sim.shut_down().await;
    });
}

#[test]
fn a_deleted_tag_is_pushed_again_within_the_check_interval() {
    on_paused_time(|| async {
        let sim = ready_checking_tags_every(Duration::from_secs(3_600)).await;
        let name = tag(&sim).unwrap();
        let digest = |sim: &Simulation| sim.store.resolve(RELEASE, &Reference::tag(name.clone()));
        let pushed = digest(&sim).unwrap();
        pass(Duration::from_secs(7_200)).await;
        let checks = |sim: &Simulation| {
            let manifests = sim.store.count(RegistryOperation::GetManifest);
            assert_eq!(
                sim.store.count(RegistryOperation::HeadBlob),
                manifests,
                "and whether its layer exists"
            );
            manifests
        };
        let before = checks(&sim);
        pass(Duration::from_secs(36_000)).await;
        assert_eq!(checks(&sim) - before, 20, "two tags are checked ten times in ten hours");

        sim.store.remove_tag(RELEASE, &name);
        pass(Duration::from_secs(3_660)).await;
        assert_eq!(digest(&sim), Some(pushed), "{}", sim.describe());
        sim.until("the Target is ready", Simulation::all_ready).await;

        // A garbage collection during the push deletes the layer and keeps the tag.
        let lost = sim.store.lose_blobs();
        pass(Duration::from_secs(3_660)).await;
        sim.until("the Target is ready", Simulation::all_ready).await;
        assert_eq!(sim.store.lose_blobs(), lost, "every layer is pushed again");
        sim.shut_down().await;
    });
}
