//! The answers and steps of a RenderArtifact.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{OwnerReference, Time};
use solar_api::names::RENDER_ARTIFACT_FINALIZER;
use solar_api::{self as api};
use solar_core::charts::coordinates::Coordinates;
use solar_core::naming::names;
use solar_core::naming::object::ObjectName;
use solar_core::render_artifact::{
    self, ArtifactMemory, ArtifactOptions, ArtifactStep, BindDecision, BindingChange, CachedRenderArtifact,
    Owner, PushDecision, PushRequest, View, Written,
};
use solar_core::render_binding::{CachedRenderBinding, Replaced};
use solar_core::reporting::condition::{self, Wanted};
use solar_core::store::cache::Cache;
use solar_core::store::pending::PendingWrite;
use solar_core::targets::CachedTarget;
use solar_core::time::moment::Moment;

use crate::support::{at, meta, moment, target};

const HOST: &str = "registry.example.com";
const REPOSITORY: &str = "edge/edge/release-web";
const TAG: &str = "v0.0.1-0a1b2c3d";
pub const OPTIONS: ArtifactOptions = ArtifactOptions {
    unbound_grace: Duration::from_secs(300),
    check_interval: Some(Duration::from_secs(21_600)),
};

pub fn seconds(seconds: u64) -> Moment {
    Moment::START + Duration::from_secs(seconds)
}

pub fn name() -> ObjectName {
    ObjectName::new("edge", names::artifact("edge", HOST, REPOSITORY, TAG))
}

pub fn coordinates() -> Coordinates {
    Coordinates { base_url: HOST.into(), repository: REPOSITORY.into(), tag: TAG.into() }
}

pub fn registry(name: &str) -> ObjectName {
    ObjectName::new("edge", name)
}

pub fn owner(target: &str) -> Owner {
    Owner { target: ObjectName::new("edge", target), uid: format!("uid-edge-{target}").into() }
}

/// An artifact with finalizer, address and digest.
pub fn an_artifact() -> api::RenderArtifact {
    let mut metadata = meta("edge", &name().name);
    metadata.finalizers = Some(vec![RENDER_ARTIFACT_FINALIZER.into()]);
    let spec = api::RenderArtifactSpec {
        base_url: HOST.into(),
        repository: REPOSITORY.into(),
        tag: TAG.into(),
        render_task_ref: "task".into(),
        registry_ref: Some(api::ObjectReference { name: "charts".into(), namespace: None }),
    };
    let status = api::RenderArtifactStatus {
        chart_url: Some(format!("oci://{HOST}/{REPOSITORY}:{TAG}")),
        digest: Some("sha256:aa".into()),
        ..Default::default()
    };
    summarized(api::RenderArtifact { metadata, spec, status: Some(status) })
}

/// Adds the conditions that follow from the rest of the status.
pub fn summarized(mut artifact: api::RenderArtifact) -> api::RenderArtifact {
    let status = artifact.status.take().unwrap_or_default();
    artifact.status = Some(CachedRenderArtifact::from(&artifact).summarized(status, at(0)));
    artifact
}

pub fn terminating() -> api::RenderArtifact {
    let mut artifact = an_artifact();
    artifact.metadata.deletion_timestamp = Some(Time(at(1)));
    artifact
}

pub fn a_binding(target: &str, registry: &str) -> api::RenderBinding {
    let mut metadata = meta("edge", &names::binding(&name().name, target));
    metadata.owner_references = Some(vec![OwnerReference {
        kind: "Target".into(),
        name: target.into(),
        uid: format!("uid-edge-{target}"),
        controller: Some(true),
        ..Default::default()
    }]);
    let spec = api::RenderBindingSpec {
        render_artifact_ref: api::LocalReference { name: name().name.to_string() },
        owner_kind: "Target".into(),
        owner_name: target.into(),
        owner_namespace: "edge".into(),
        registry_ref: Some(api::ObjectReference { name: registry.into(), namespace: None }),
    };
    api::RenderBinding { metadata, spec }
}

pub fn cache(artifact: Option<&api::RenderArtifact>, bindings: &[api::RenderBinding]) -> Cache {
    let mut cache = Cache::default();
    if let Some(artifact) = artifact {
        cache.insert(CachedRenderArtifact::from(artifact));
    }
    for binding in bindings {
        cache.insert(CachedRenderBinding::from(binding));
        cache.insert(CachedTarget::from(&target("edge", &binding.spec.owner_name, "charts")));
    }
    cache
}

pub fn view<'w>(cache: &'w Cache, memory: &mut ArtifactMemory) -> View<'w> {
    View::of(cache, &name(), memory)
}

fn bind(cache: &Cache, owner: &Owner, registry_name: &str) -> BindDecision {
    let mut memory = ArtifactMemory::default();
    let view = view(cache, &mut memory);
    render_artifact::bind(&view, &mut memory, owner, &coordinates(), &registry(registry_name), seconds(0))
}

pub fn next(cache: &Cache, memory: &mut ArtifactMemory, now: Moment) -> ArtifactStep {
    let view = view(cache, memory);
    render_artifact::next(cache, &view, memory, &OPTIONS, now)
}

#[test]
fn bind_creates_the_binding_and_then_the_artifact() {
    let decision = bind(&cache(None, &[]), &owner("berlin"), "charts");
    let wanted = BindDecision::Proceed { binding: BindingChange::Create, create_artifact: true };
    assert_eq!(decision, wanted);
}

#[test]
fn binding_again_changes_nothing() {
    let cache = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    let wanted = BindDecision::Proceed { binding: BindingChange::None, create_artifact: false };
    assert_eq!(bind(&cache, &owner("berlin"), "charts"), wanted);
}

#[test]
fn binding_again_corrects_registry_owner_and_replacement() {
    let mut lost = a_binding("berlin", "charts");
    lost.metadata.owner_references = None;
    let mut replaced = a_binding("berlin", "charts");
    let noted = Replaced::annotations(Some(Replaced { at: at(1), last_version: 7 }));
    replaced.metadata.annotations = Some(serde_json::from_value(noted).unwrap());
    let rows = [(a_binding("berlin", "charts"), "other"), (lost, "charts"), (replaced, "charts")];
    for (binding, registry) in rows {
        let record = Arc::new(CachedRenderBinding::from(&binding));
        let cache = cache(Some(&an_artifact()), &[binding]);
        let wanted =
            BindDecision::Proceed { binding: BindingChange::Correct(record), create_artifact: false };
        assert_eq!(bind(&cache, &owner("berlin"), registry), wanted);
    }
}

/// The binding has no owner reference and no Target. Both may still be restored from a backup, so it is kept for a
/// while.
#[test]
fn a_restored_binding_waits_an_hour_for_its_target() {
    let mut lost = a_binding("berlin", "charts");
    lost.metadata.owner_references = None;
    let mut cache = cache(Some(&an_artifact()), &[lost.clone()]);
    cache.remove::<CachedTarget>(&ObjectName::new("edge", "berlin"));
    let mut memory = ArtifactMemory::default();
    let over = seconds(3_610);
    assert_eq!(next(&cache, &mut memory, seconds(10)), ArtifactStep::Wait(Some(over)));
    let record = Arc::new(CachedRenderBinding::from(&lost));
    assert_eq!(next(&cache, &mut memory, over), ArtifactStep::CheckOwner(record));
    cache.insert(CachedTarget::from(&target("edge", "berlin", "charts")));
    assert_eq!(next(&cache, &mut memory, over), ArtifactStep::Wait(None), "its Target adopts it");
    cache.remove::<CachedTarget>(&ObjectName::new("edge", "berlin"));
    assert_eq!(next(&cache, &mut memory, over), ArtifactStep::Wait(Some(seconds(7_210))));
}

#[test]
fn a_binding_of_an_earlier_owner_is_recreated_and_never_patched() {
    let cache = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    let fresh = Owner { uid: "another".into(), ..owner("berlin") };
    let decision = bind(&cache, &fresh, "other");
    assert!(
        matches!(decision, BindDecision::Proceed { binding: BindingChange::Recreate(_), .. }),
        "{decision:?}"
    );
}

#[test]
fn bindings_are_found_by_owner_and_not_by_name() {
    // The binding of hamburg has the name that berlin's binding would have, because their hashes collide.
    let mut hamburgs = a_binding("hamburg", "charts");
    hamburgs.metadata.name = a_binding("berlin", "charts").metadata.name;
    let taken = hamburgs.metadata.name.clone().unwrap();
    let cache = cache(Some(&an_artifact()), &[hamburgs]);
    let create = BindDecision::Proceed { binding: BindingChange::Create, create_artifact: false };
    assert_eq!(bind(&cache, &owner("berlin"), "charts"), create);
    let none = BindDecision::Proceed { binding: BindingChange::None, create_artifact: false };
    assert_eq!(bind(&cache, &owner("hamburg"), "charts"), none);
    let mut memory = ArtifactMemory::default();
    let view = view(&cache, &mut memory);
    let artifact = name();
    let names: Vec<String> = names::bindings(&artifact.name, "berlin").take(2).collect();
    assert_eq!(names.iter().find(|name| !view.bindings.is_taken(name)), Some(&names[1]));
    assert!(view.bindings.is_taken(&taken));
}

#[test]
fn names_of_bindings_to_other_artifacts_are_taken() {
    let mut elsewhere = a_binding("berlin", "charts");
    elsewhere.spec.render_artifact_ref.name = "render-art-other".into();
    let taken = elsewhere.metadata.name.clone().unwrap();
    let cache = cache(Some(&an_artifact()), &[elsewhere]);
    let mut memory = ArtifactMemory::default();
    let view = view(&cache, &mut memory);
    assert!(view.bindings.is_taken(&taken) && !view.bindings.is_taken("render-bind-00000000"));
    assert!(view.bindings.is_empty());
}

#[test]
fn binding_during_a_cleanup_creates_nothing() {
    let decision = bind(&cache(Some(&terminating()), &[]), &owner("berlin"), "charts");
    let BindDecision::Terminating { retry_after, .. } = decision else { panic!("{decision:?}") };
    assert_eq!(retry_after, Duration::from_secs(5), "it asks again");
}

#[test]
fn a_terminating_artifact_that_another_target_uses_can_be_bound() {
    let cache = cache(Some(&terminating()), &[a_binding("hamburg", "charts")]);
    let wanted = BindDecision::Proceed { binding: BindingChange::Create, create_artifact: false };
    assert_eq!(bind(&cache, &owner("berlin"), "charts"), wanted);
}

#[test]
fn an_artifact_with_other_coordinates_is_a_collision() {
    let mut foreign = an_artifact();
    foreign.spec.tag = "v9".into();
    let with = Coordinates { tag: "v9".into(), ..coordinates() };
    assert_eq!(
        bind(&cache(Some(&foreign), &[]), &owner("berlin"), "charts"),
        BindDecision::Collision { with }
    );
}

#[test]
fn unbinding_sets_the_registry_of_a_remaining_binding_first() {
    let cache = cache(Some(&an_artifact()), &[a_binding("berlin", "charts"), a_binding("hamburg", "other")]);
    let mut memory = ArtifactMemory::default();
    let view = view(&cache, &mut memory);
    let decision = render_artifact::unbind(&view, &mut memory, &owner("berlin"), seconds(0));
    assert_eq!(decision.repin, Some(registry("other")));
    let owners: Vec<_> = decision.delete.iter().map(|binding| &*binding.owner.name).collect();
    assert_eq!(owners, ["berlin"]);
}

#[test]
fn unbinding_an_unbound_artifact_does_nothing() {
    let cache = cache(Some(&an_artifact()), &[]);
    let mut memory = ArtifactMemory::default();
    let view = view(&cache, &mut memory);
    let decision = render_artifact::unbind(&view, &mut memory, &owner("berlin"), seconds(0));
    assert_eq!(decision, render_artifact::UnbindDecision::default());
    assert_eq!(
        next(&cache, &mut memory, seconds(0)),
        ArtifactStep::Wait(Some(seconds(300))),
        "it was never bound"
    );
}

#[test]
fn a_binding_without_a_registry_never_removes_the_registry() {
    let mut without = a_binding("berlin", "charts");
    without.spec.registry_ref = None;
    let cache = cache(Some(&an_artifact()), &[without]);
    assert_eq!(next(&cache, &mut ArtifactMemory::default(), seconds(0)), ArtifactStep::Wait(None));
}

pub fn push(cache: &Cache, memory: &mut ArtifactMemory, owner: Option<Owner>, now: Moment) -> PushDecision {
    let view = view(cache, memory);
    render_artifact::open_push(
        &view,
        memory,
        &PushRequest { coordinates: coordinates(), owner, digest: None },
        now,
    )
}

pub fn trusting() -> ArtifactMemory {
    trusting_after(Moment::default())
}

/// The memory of an actor that has read the artifact before. Requests of an earlier one end at `quiet_until`.
pub fn trusting_after(quiet_until: Moment) -> ArtifactMemory {
    let mut memory = ArtifactMemory::new(quiet_until);
    memory.read(false);
    memory
}

/// The bindings were read from the API server in this reconcile.
pub fn confirmed() -> ArtifactMemory {
    let mut memory = ArtifactMemory::default();
    memory.read(true);
    memory
}

#[test]
fn a_push_needs_an_api_read_and_not_only_the_watch() {
    let cache = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    let mut memory = ArtifactMemory::default();
    assert_eq!(push(&cache, &mut memory, Some(owner("berlin")), seconds(0)), PushDecision::ReadFirst);
    assert_eq!(memory.ticket(), None);
}

#[test]
fn one_bound_job_at_a_time_can_push_and_gets_the_known_digest() {
    let cache = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    let mut memory = trusting();
    let PushDecision::Granted { ticket, known_digest } =
        push(&cache, &mut memory, Some(owner("berlin")), seconds(0))
    else {
        panic!("not granted");
    };
    assert_eq!(known_digest.as_deref(), Some("sha256:aa"));
    assert_eq!(push(&cache, &mut memory, Some(owner("berlin")), seconds(0)), PushDecision::Busy);
    memory.close_ticket(ticket.id, Written::Answered);
    assert!(matches!(push(&cache, &mut memory, None, seconds(0)), PushDecision::Granted { .. }));
}

#[test]
fn a_known_digest_needs_no_ticket_even_while_another_job_has_it() {
    let cache = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    let ask = |memory: &mut ArtifactMemory, who: &str, digest: &str| {
        let view = view(&cache, memory);
        let owner = Some(owner(who));
        let request = PushRequest { coordinates: coordinates(), owner, digest: Some(digest.into()) };
        render_artifact::open_push(&view, memory, &request, seconds(0))
    };
    let mut memory = trusting();
    assert_eq!(ask(&mut memory, "berlin", "sha256:aa"), PushDecision::Known);
    assert_eq!(memory.ticket(), None);
    assert_eq!(
        ask(&mut memory, "hamburg", "sha256:aa"),
        PushDecision::NotBound,
        "another Target has no binding"
    );
    assert!(matches!(ask(&mut memory, "berlin", "sha256:bb"), PushDecision::Granted { .. }));
    assert_eq!(ask(&mut memory, "berlin", "sha256:aa"), PushDecision::Known);
    assert_eq!(ask(&mut memory, "berlin", "sha256:bb"), PushDecision::Busy);
    assert_eq!(ask(&mut ArtifactMemory::default(), "berlin", "sha256:aa"), PushDecision::ReadFirst);
}

#[test]
fn a_push_is_refused_without_a_binding() {
    let cache = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    for foreign in [owner("hamburg"), Owner { uid: "old".into(), ..owner("berlin") }] {
        assert_eq!(push(&cache, &mut trusting(), Some(foreign), seconds(0)), PushDecision::NotBound);
    }
}

#[test]
fn a_push_waits_until_requests_of_an_earlier_actor_have_ended() {
    let cache = cache(Some(&terminating()), &[a_binding("berlin", "charts")]);
    let mut memory = trusting_after(seconds(30));
    let early = push(&cache, &mut memory, Some(owner("berlin")), seconds(29));
    assert_eq!(early, PushDecision::Terminating);
    let later = push(&cache, &mut memory, Some(owner("berlin")), seconds(30));
    assert!(
        matches!(later, PushDecision::Granted { known_digest: None, .. }),
        "not looked at yet: {later:?}"
    );
}

#[test]
fn a_write_without_a_response_is_pending_for_thirty_seconds() {
    let cache = cache(Some(&terminating()), &[]);
    let mut memory = confirmed();
    memory.issue_ticket(None);
    assert_eq!(next(&cache, &mut memory, seconds(5)), ArtifactStep::Wait(None), "a ticket is open");
    memory.close_ticket(7, Written::Answered);
    assert!(memory.ticket().is_some(), "the end of another ticket does not matter");
    memory.close_ticket(1, Written::Unanswered(seconds(10)));
    assert_eq!(next(&cache, &mut memory, seconds(39)), ArtifactStep::Wait(Some(seconds(40))));
    assert_eq!(next(&cache, &mut memory, seconds(40)), ArtifactStep::DeleteTag);
}

#[test]
fn a_living_artifact_gets_finalizer_address_and_registry() {
    let bindings = [a_binding("berlin", "other")];
    let mut artifact = an_artifact();
    artifact.metadata.finalizers = None;
    let mut memory = ArtifactMemory::default();
    let mut step = |artifact: &api::RenderArtifact, now| {
        next(&cache(Some(artifact), &bindings), &mut memory, seconds(now))
    };
    assert_eq!(step(&artifact, 0), ArtifactStep::AddFinalizer);
    artifact = an_artifact();
    artifact.status = None;
    assert_eq!(
        step(&artifact, 0),
        ArtifactStep::Repin(registry("other")),
        "the address can wait for the digest"
    );
    assert_eq!(step(&artifact, 10), ArtifactStep::SetChartUrl(format!("oci://{HOST}/{REPOSITORY}:{TAG}")));
    assert_eq!(step(&an_artifact(), 10), ArtifactStep::Repin(registry("other")));
}

#[test]
fn an_artifact_that_was_never_bound_is_deleted_after_the_grace_period_and_an_api_read() {
    let mut restored = an_artifact();
    restored.status.as_mut().unwrap().digest = None;
    for (artifact, end) in [(an_artifact(), 310), (summarized(restored), 3_610)] {
        let cache = cache(Some(&artifact), &[]);
        let mut memory = ArtifactMemory::default();
        assert_eq!(next(&cache, &mut memory, seconds(10)), ArtifactStep::Wait(Some(seconds(end))));
        assert_eq!(next(&cache, &mut memory, seconds(end)), ArtifactStep::Read);
        memory.read(true);
        assert_eq!(next(&cache, &mut memory, seconds(end)), ArtifactStep::DeleteSelf);
    }
}

#[test]
fn an_artifact_that_was_bound_is_read_at_once_after_its_last_binding_is_gone() {
    let mut memory = ArtifactMemory::default();
    let bound = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    assert_eq!(next(&bound, &mut memory, seconds(1)), ArtifactStep::Wait(None));
    assert_eq!(next(&cache(Some(&an_artifact()), &[]), &mut memory, seconds(2)), ArtifactStep::Read);
}

#[test]
fn an_artifact_without_bindings_checks_its_live_target_at_growing_intervals_without_api_reads() {
    for artifact in [an_artifact(), terminating()] {
        let mut memory = ArtifactMemory::default();
        next(&cache(Some(&artifact), &[a_binding("berlin", "charts")]), &mut memory, seconds(0));
        let (without_target, mut pruned) = (cache(Some(&artifact), &[]), cache(Some(&artifact), &[]));
        pruned.insert(CachedTarget::from(&target("edge", "berlin", "charts")));
        for (now, until) in [(0, 5), (5, 10), (10, 20), (20, 40), (40, 80), (80, 120)] {
            assert_eq!(next(&pruned, &mut memory, seconds(now)), ArtifactStep::Wait(Some(seconds(until))));
            assert_eq!(next(&without_target, &mut memory.clone(), seconds(until)), ArtifactStep::Read);
        }
        assert_eq!(next(&pruned, &mut memory, seconds(120)), ArtifactStep::Read);
    }
}

#[test]
fn no_cleanup_starts_while_requests_of_an_earlier_actor_may_take_effect() {
    let cache = cache(Some(&terminating()), &[]);
    let mut memory = confirmed();
    memory.reconcile_begins(seconds(30));
    memory.read(true);
    assert_eq!(next(&cache, &mut memory, seconds(29)), ArtifactStep::Wait(Some(seconds(30))));
    assert_eq!(next(&cache, &mut memory, seconds(30)), ArtifactStep::DeleteTag);
}

#[test]
fn a_bound_terminating_artifact_keeps_and_checks_its_tag_and_announces_it_once() {
    let cache = cache(Some(&terminating()), &[a_binding("berlin", "charts")]);
    let mut memory = ArtifactMemory::default();
    assert_eq!(next(&cache, &mut memory, seconds(0)), ArtifactStep::Read, "the API read decides");
    memory.read(true);
    assert_eq!(next(&cache, &mut memory, seconds(0)), ArtifactStep::AnnounceKept);
    let uid = terminating().metadata.uid.unwrap();
    memory.announced(&uid);
    assert_eq!(next(&cache, &mut memory, seconds(0)), ArtifactStep::CheckTag);
    memory.tag_seen(&uid);
    assert_eq!(next(&cache, &mut memory, seconds(0)), ArtifactStep::Wait(None));
}

#[test]
fn the_condition_about_a_failed_cleanup_is_removed_once_the_tag_is_in_use() {
    let failed = |mut artifact: api::RenderArtifact| {
        let wanted = Wanted::no("OCICleanup", "DeleteFailed", "why");
        condition::set(&mut artifact.status.as_mut().unwrap().conditions, &wanted, 1, at(0));
        artifact
    };
    let bound = [a_binding("berlin", "charts")];
    let step =
        |artifact: api::RenderArtifact, bindings: &[api::RenderBinding], change: fn(&mut ArtifactMemory)| {
            let mut memory = confirmed();
            change(&mut memory);
            next(&cache(Some(&failed(artifact)), bindings), &mut memory, seconds(0))
        };
    let forget = ArtifactStep::ClearCleanupFailure;
    assert_eq!(step(an_artifact(), &bound, |_| {}), forget, "it lives");
    assert_eq!(step(an_artifact(), &[], |_| {}), forget, "it is live, and there was no cleanup");
    let seen = |memory: &mut ArtifactMemory| {
        let uid = CachedRenderArtifact::from(&terminating()).meta.uid;
        memory.notice(Some(&CachedRenderArtifact::from(&terminating())), seconds(0));
        memory.announced(&uid);
        memory.tag_seen(&uid);
    };
    assert_eq!(step(terminating(), &bound, |_| {}), ArtifactStep::AnnounceKept, "nothing waits for it");
    assert_eq!(step(terminating(), &bound, seen), forget, "it is bound again");
    assert_eq!(
        step(terminating(), &[], |_| {}),
        ArtifactStep::DeleteTag,
        "the condition stays until the tag is deleted"
    );
    let cleaning = |memory: &mut ArtifactMemory| memory.cleanup_began(String::new());
    assert_eq!(
        step(terminating(), &bound, cleaning),
        ArtifactStep::Wait(None),
        "a new binding comes too late"
    );
}

#[test]
fn a_tag_is_kept_if_another_artifact_refers_to_it() {
    let duplicate = |base_url: &str, tag: &str, terminating: bool| {
        let mut duplicate = an_artifact();
        duplicate.metadata.name = Some("duplicate".into());
        duplicate.spec.base_url = base_url.into();
        duplicate.spec.tag = tag.into();
        duplicate.metadata.deletion_timestamp = terminating.then(|| Time(at(1)));
        CachedRenderArtifact::from(&duplicate)
    };
    let step = |duplicate: CachedRenderArtifact, bound: bool| {
        let mut cache = cache(Some(&terminating()), &[]);
        cache.insert(duplicate);
        if bound {
            let mut binding = a_binding("berlin", "charts");
            binding.spec.render_artifact_ref.name = "duplicate".into();
            cache.insert(CachedRenderBinding::from(&binding));
        }
        next(&cache, &mut confirmed(), seconds(0))
    };
    let yields = ArtifactStep::LeaveTagTo(registry("duplicate"));
    assert_eq!(step(duplicate("OCI://Registry.Example.com:443/", TAG, false), false), yields);
    assert_eq!(step(duplicate(HOST, TAG, true), true), yields, "it is bound");
    assert_eq!(step(duplicate(HOST, TAG, true), false), ArtifactStep::DeleteTag, "it is deleted too");
    assert_eq!(step(duplicate(HOST, "other", false), false), ArtifactStep::DeleteTag);
    assert_eq!(step(duplicate("other.example.com", TAG, false), false), ArtifactStep::DeleteTag);
}

#[test]
fn the_finalizer_is_removed_only_after_the_tag_is_deleted() {
    let cache = cache(Some(&terminating()), &[]);
    let mut memory = confirmed();
    assert_eq!(next(&cache, &mut memory, seconds(0)), ArtifactStep::DeleteTag);
    memory.cleanup_began(String::new());
    assert_eq!(next(&cache, &mut memory, seconds(0)), ArtifactStep::Wait(None), "a ticket is in use");
    memory.task_ended();
    memory.cleanup_ended();
    assert_eq!(next(&cache, &mut memory, seconds(0)), ArtifactStep::RemoveFinalizer);
}

#[test]
fn the_owner_of_an_orphaned_binding_is_read_from_the_api_server() {
    let binding = a_binding("berlin", "charts");
    let record = std::sync::Arc::new(CachedRenderBinding::from(&binding));
    let mut unknown = cache(Some(&an_artifact()), std::slice::from_ref(&binding));
    unknown.remove::<CachedTarget>(&ObjectName::new("edge", "berlin"));
    let step = next(&unknown, &mut ArtifactMemory::default(), seconds(0));
    assert_eq!(step, ArtifactStep::CheckOwner(record));
}

#[test]
fn a_pending_write_counts_until_the_watch_is_newer() {
    let mut memory = ArtifactMemory::default();
    let written = |version: &str| {
        let mut artifact = an_artifact();
        artifact.metadata.resource_version = Some(version.into());
        CachedRenderArtifact::from(&artifact)
    };
    let own = std::sync::Arc::new(written("7"));
    memory.own_artifact = Some(PendingWrite::Present { object: own.clone(), since: seconds(0) });
    let mut cache = Cache::default();
    cache.insert(written("6"));
    assert_eq!(view(&cache, &mut memory).artifact, Some(own));
    cache.insert(written("8"));
    assert_eq!(&*view(&cache, &mut memory).artifact.unwrap().meta.resource_version, "8");
    assert!(memory.own_artifact.is_none(), "the watch has caught up");

    let uid = an_artifact().metadata.uid.unwrap().into_boxed_str();
    memory.own_artifact = Some(PendingWrite::Gone { uid, since: seconds(0) });
    assert_eq!(
        view(&cache, &mut memory).artifact,
        None,
        "a pending deletion counts until the watch shows it"
    );
}

#[test]
fn a_memory_is_compacted_only_if_nothing_is_lost() {
    let mut bound = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    let mut idle = trusting_after(moment(30));
    next(&bound, &mut idle, moment(1));
    let ticket = idle.issue_ticket(None);
    idle.close_ticket(ticket.id, Written::Nothing);
    idle.schedule_check(Some(moment(900)));
    let (mut writing, mut in_doubt) = (idle.clone(), idle.clone());
    writing.write_may_land(moment(40));
    let mut other = terminating();
    other.metadata.name = Some("render-art-other".into());
    other.spec.base_url = "outside.example.com".into();
    bound.insert(CachedRenderArtifact::from(&other));
    next(&bound, &mut in_doubt, moment(2));
    for (memory, expected) in [(idle.clone(), Some(idle)), (writing, None), (in_doubt, None)] {
        assert_eq!(memory.compact().map(|restore| restore()), expected);
    }
}
