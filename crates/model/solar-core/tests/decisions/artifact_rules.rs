//! The rules that keep a RenderArtifact from losing a tag, each with the case that would break it.

use std::sync::Arc;
use std::time::Duration;

use solar_api as api;
use solar_core::access::failed_check::FailedCheck;
use solar_core::charts::coordinates::Coordinates;
use solar_core::naming::object::ObjectName;
use solar_core::reference_grant::CachedGrant;
use solar_core::registry::CachedRegistry;
use solar_core::render_artifact::{
    self, ArtifactMemory, ArtifactOptions, ArtifactStep, BindDecision, BindingChange, CachedRenderArtifact,
    CleanupProblem, Delay, Owner, PushDecision, TagCheck, Written,
};
use solar_core::render_binding::CachedRenderBinding;
use solar_core::store::cache::Cache;
use solar_core::store::pending::{PendingWrite, is_overdue, settle};
use solar_core::targets::CachedTarget;

use crate::artifacts::{
    OPTIONS, a_binding, an_artifact, cache, confirmed, coordinates, next, owner, push, registry, seconds,
    summarized, terminating, trusting, trusting_after, view,
};
use crate::support::{self, at, edit, target};

fn bind_with(cache: &Cache, memory: &mut ArtifactMemory, owner: &Owner) -> BindDecision {
    let view = view(cache, memory);
    render_artifact::bind(&view, memory, owner, &coordinates(), &registry("charts"), seconds(60))
}

fn uid() -> Option<Box<str>> {
    an_artifact().metadata.uid.map(Into::into)
}

/// The bindings were read, and an event has said that the tag is kept.
fn announced() -> ArtifactMemory {
    let mut memory = confirmed();
    memory.announced(&uid().unwrap());
    memory
}

fn uncontrolled(target: &str) -> api::RenderBinding {
    let mut binding = a_binding(target, "charts");
    binding.metadata.owner_references = None;
    binding
}

fn going(target: &str) -> api::RenderBinding {
    let mut binding = a_binding(target, "charts");
    binding.metadata.deletion_timestamp = terminating().metadata.deletion_timestamp;
    binding
}

// ---- Bind ----

#[test]
fn a_terminating_binding_is_replaced_by_a_new_one() {
    let cache = cache(Some(&an_artifact()), &[going("berlin")]);
    let wanted = BindDecision::Proceed { binding: BindingChange::Create, create_artifact: false };
    assert_eq!(bind_with(&cache, &mut ArtifactMemory::default(), &owner("berlin")), wanted);
}

#[test]
fn an_artifact_is_created_for_an_existing_binding() {
    let cache = cache(None, &[a_binding("berlin", "charts")]);
    let wanted = BindDecision::Proceed { binding: BindingChange::None, create_artifact: true };
    assert_eq!(bind_with(&cache, &mut ArtifactMemory::default(), &owner("berlin")), wanted);
}

#[test]
fn every_different_coordinate_is_a_collision() {
    let change: [fn(&mut Coordinates); 3] =
        [|c| c.base_url = "other".into(), |c| c.repository = "other".into(), |c| c.tag = "other".into()];
    for change in change {
        let mut wanted = coordinates();
        change(&mut wanted);
        let cache = cache(Some(&an_artifact()), &[]);
        let mut memory = ArtifactMemory::default();
        let view = view(&cache, &mut memory);
        let decision = render_artifact::bind(
            &view,
            &mut memory,
            &owner("berlin"),
            &wanted,
            &registry("charts"),
            seconds(0),
        );
        assert_eq!(decision, BindDecision::Collision { with: coordinates() });
    }
}

#[test]
fn the_answer_terminating_says_what_the_cleanup_waits_for() {
    let cache = cache(Some(&terminating()), &[]);
    let mut memory = ArtifactMemory::default();
    memory.cleanup_failed(
        CleanupProblem::Other,
        "Registry edge/charts does not exist".into(),
        Delay::usual(0.0),
        seconds(0),
    );
    let BindDecision::Terminating { cause, .. } = bind_with(&cache, &mut memory, &owner("berlin")) else {
        panic!("not told to wait");
    };
    assert_eq!(cause, "Registry edge/charts does not exist");
}

#[test]
fn a_binding_that_another_client_creates_during_a_cleanup_permits_no_bind_and_no_push() {
    let unbound = cache(Some(&terminating()), &[]);
    let mut memory = confirmed();
    assert_eq!(next(&unbound, &mut memory, seconds(0)), ArtifactStep::DeleteTag);
    memory.cleanup_began(String::new());
    let bound = cache(Some(&terminating()), &[a_binding("hamburg", "charts")]);
    for done in [false, true] {
        if done {
            memory.task_ended();
            memory.cleanup_ended();
        }
        let decision = bind_with(&bound, &mut memory, &owner("berlin"));
        assert!(matches!(decision, BindDecision::Terminating { .. }), "done {done}: {decision:?}");
        let decision = push(&bound, &mut memory, Some(owner("hamburg")), seconds(60));
        assert_eq!(decision, PushDecision::Terminating, "done {done}");
    }
}

#[test]
fn further_owners_can_bind_while_a_kept_tag_is_checked() {
    let cache = cache(Some(&terminating()), &[a_binding("hamburg", "charts")]);
    let mut memory = announced();
    assert_eq!(next(&cache, &mut memory, seconds(0)), ArtifactStep::CheckTag);
    memory.check_began();
    let decision = bind_with(&cache, &mut memory, &owner("berlin"));
    assert!(matches!(decision, BindDecision::Proceed { .. }), "{decision:?}");
}

// ---- Registries without deletion, and tags without credentials ----

/// A memory whose last attempt to delete the tag failed in this way.
fn failed(problem: CleanupProblem) -> ArtifactMemory {
    let mut memory = confirmed();
    memory.notice(Some(&CachedRenderArtifact::from(&terminating())), seconds(0));
    memory.cleanup_failed(
        problem,
        "registry does not support deletion".into(),
        Delay::usual(0.0),
        seconds(0),
    );
    memory
}

/// A check of the tag with these credentials.
fn tag_check(registry_name: &str, found: Result<Option<&str>, &str>) -> TagCheck {
    let found = found.map(|found| found.map(str::to_owned));
    let found = found.map_err(|cause| FailedCheck {
        cause: cause.to_owned(),
        blamed: None,
        retry_after: Some(Duration::from_secs(42)),
    });
    TagCheck { uid: uid().unwrap(), registry: registry(registry_name), found }
}

fn told(decision: BindDecision) -> String {
    match decision {
        BindDecision::Terminating { cause, .. } => cause,
        decision => panic!("not told to wait: {decision:?}"),
    }
}

#[test]
fn a_tag_that_cannot_be_deleted_is_bound_again_if_it_has_the_known_digest() {
    let cache = cache(Some(&terminating()), &[]);
    let mut memory = failed(CleanupProblem::Refused);
    assert_eq!(bind_with(&cache, &mut memory, &owner("berlin")), BindDecision::CheckTagFirst);
    memory.checked_for_bind(tag_check("charts", Ok(Some("sha256:aa"))), 0.0);
    let wanted = BindDecision::Proceed { binding: BindingChange::Create, create_artifact: false };
    assert_eq!(bind_with(&cache, &mut memory, &owner("berlin")), wanted);
}

#[test]
fn a_tag_with_other_content_or_that_cannot_be_read_is_not_bound() {
    let cache = cache(Some(&terminating()), &[]);
    let rows = [
        (Ok(Some("sha256:bb")), "the tag now holds sha256:bb", 5),
        (Ok(None), "the tag now holds nothing", 5),
        (Err("the registry answered 503"), "the tag cannot be checked: the registry answered 503", 42),
    ];
    for (found, said, wait) in rows {
        let mut memory = failed(CleanupProblem::Refused);
        memory.checked_for_bind(tag_check("charts", found), 0.0);
        let cause = format!("registry does not support deletion; {said}");
        let wanted = BindDecision::Terminating { retry_after: Duration::from_secs(wait), cause };
        assert_eq!(bind_with(&cache, &mut memory, &owner("berlin")), wanted);
    }
}

#[test]
fn a_tag_check_counts_for_one_registry_and_one_artifact_only() {
    let cache = cache(Some(&terminating()), &[]);
    let mut memory = failed(CleanupProblem::Refused);
    memory.checked_for_bind(tag_check("other", Ok(Some("sha256:aa"))), 0.0);
    assert_eq!(bind_with(&cache, &mut memory, &owner("berlin")), BindDecision::CheckTagFirst);
    memory.checked_for_bind(
        TagCheck { uid: "an earlier one".into(), ..tag_check("charts", Ok(Some("sha256:aa"))) },
        0.0,
    );
    assert_eq!(bind_with(&cache, &mut memory, &owner("berlin")), BindDecision::CheckTagFirst);
}

#[test]
fn a_tag_cannot_stay_while_its_cleanup_may_still_succeed() {
    let cache = cache(Some(&terminating()), &[]);
    for problem in [None, Some(CleanupProblem::Other)] {
        let mut memory = problem.map_or_else(confirmed, failed);
        memory.checked_for_bind(tag_check("charts", Ok(Some("sha256:aa"))), 0.0);
        told(bind_with(&cache, &mut memory, &owner("berlin")));
    }
}

/// A name, the artifact, and a change of the memory.
type Obstacle = (&'static str, api::RenderArtifact, fn(&mut ArtifactMemory));

#[test]
fn a_tag_cannot_stay_during_a_write_or_a_cleanup_or_without_a_digest() {
    let mut without_digest = terminating();
    without_digest.status.as_mut().unwrap().digest = None;
    let rows: [Obstacle; 5] = [
        ("no digest", without_digest, |_| {}),
        ("earlier incarnation", terminating(), |memory| memory.reconcile_begins(seconds(61))),
        ("unanswered write", terminating(), |memory| memory.write_may_land(seconds(61))),
        ("cleanup", terminating(), |memory| memory.cleanup_began(String::new())),
        ("finalizer", terminating(), |memory| memory.cleanup_ended()),
    ];
    for (row, artifact, change) in rows {
        let mut memory = failed(CleanupProblem::Refused);
        memory.checked_for_bind(tag_check("charts", Ok(Some("sha256:aa"))), 0.0);
        change(&mut memory);
        let decision = bind_with(&cache(Some(&artifact), &[]), &mut memory, &owner("berlin"));
        assert!(matches!(decision, BindDecision::Terminating { .. }), "{row}: {decision:?}");
    }
}

#[test]
fn a_new_cleanup_invalidates_the_tag_check() {
    let unbound = cache(Some(&terminating()), &[]);
    let mut memory = failed(CleanupProblem::Refused);
    memory.checked_for_bind(tag_check("charts", Ok(Some("sha256:aa"))), 0.0);
    assert_eq!(next(&unbound, &mut memory, seconds(60)), ArtifactStep::DeleteTag);
    assert_eq!(bind_with(&unbound, &mut memory, &owner("berlin")), BindDecision::CheckTagFirst);
}

#[test]
fn an_artifact_without_credentials_can_be_bound_again_once_nothing_may_delete_its_tag() {
    let mut without_digest = terminating();
    without_digest.status.as_mut().unwrap().digest = None;
    let rows: [(Obstacle, bool); 6] = [
        (("quiet", terminating(), |_| {}), true),
        (("no digest", without_digest, |_| {}), true),
        (("earlier incarnation", terminating(), |memory| memory.reconcile_begins(seconds(61))), false),
        (("unanswered write", terminating(), |memory| memory.write_may_land(seconds(61))), false),
        (("cleanup", terminating(), |memory| memory.cleanup_began(String::new())), false),
        (("finalizer", terminating(), |memory| memory.cleanup_ended()), false),
    ];
    for ((row, artifact, change), is_bound) in rows {
        let mut memory = failed(CleanupProblem::NoCredentials);
        change(&mut memory);
        let decision = bind_with(&cache(Some(&artifact), &[]), &mut memory, &owner("berlin"));
        let bound = BindDecision::Proceed { binding: BindingChange::Create, create_artifact: false };
        assert_eq!(decision == bound, is_bound, "{row}: {decision:?}");
    }
}

#[test]
fn other_registries_only_stand_in_for_a_granted_one_whose_hostname_has_changed() {
    /// The namespace and the hostname of the artifact's Registry, whether there is a grant, and the result.
    type Row<'a> = (Option<&'a str>, Option<&'a str>, bool, &'a [&'a str]);
    let coordinates = coordinates();
    let host = &*coordinates.base_url;
    let beside = ["edge/admin", "platform/admin"];
    let rows: [Row<'_>; 8] = [
        (Some("edge"), Some(host), false, &[]),
        (Some("edge"), Some("moved.example"), false, &beside[..1]),
        (Some("edge"), None, false, &[]),
        (None, None, true, &[]),
        (Some("platform"), Some(host), true, &[]),
        (Some("platform"), Some(host), false, &[]),
        (Some("platform"), Some("moved.example"), true, &beside),
        (Some("platform"), Some("moved.example"), false, &[]),
    ];
    for (home, hostname, is_granted, wanted) in rows {
        let mut cache = Cache::default();
        let mut anonymous = support::registry("edge", "anonymous", host);
        anonymous.spec.solar_secret_ref = None;
        let admins = ["edge", "platform", "other"].map(|it| support::registry(it, "admin", host));
        let own = home.zip(hostname).map(|(home, hostname)| support::registry(home, "charts", hostname));
        for registry in admins.into_iter().chain([anonymous]).chain(own) {
            cache.insert(CachedRegistry::from(&registry));
        }
        if is_granted {
            let grant = support::grant("platform", "edge", &[("RenderArtifact", "edge")], &["Registry"]);
            cache.insert(CachedGrant::from(&grant));
        }
        let mut artifact = terminating();
        artifact.spec.registry_ref =
            home.map(|home| api::ObjectReference { name: "charts".into(), namespace: Some(home.into()) });
        let found = render_artifact::stand_ins(&cache, &CachedRenderArtifact::from(&artifact));
        let found: Vec<_> = found.iter().map(ToString::to_string).collect();
        assert_eq!(found, wanted, "{home:?} {hostname:?} {is_granted}");
    }
}

#[test]
fn only_the_registries_with_the_longest_path_to_the_tag_stand_in() {
    let rows: [(&[&str], &[&str]); 5] = [
        (&["/admin"], &[]),
        (&["/te", "/team/other"], &[]),
        (&["", "/admin"], &[""]),
        (&["", "/team", "/admin/longer"], &["/team"]),
        (&["/team/charts", "/team"], &["/team/charts"]),
    ];
    let mut artifact = terminating();
    artifact.spec.repository = format!("team/charts/{}", artifact.spec.repository);
    for (paths, wanted) in rows {
        let mut cache = Cache::default();
        cache.insert(CachedRegistry::from(&support::registry("edge", "charts", "moved.example")));
        let name = |path: &str| format!("at{}", path.replace('/', "-"));
        for path in paths {
            let hostname = format!("{}{path}", artifact.spec.base_url);
            cache.insert(CachedRegistry::from(&support::registry("edge", &name(path), &hostname)));
        }
        let found = render_artifact::stand_ins(&cache, &CachedRenderArtifact::from(&artifact));
        assert_eq!(found, wanted.iter().map(|path| registry(&name(path))).collect(), "{paths:?}");
    }
}

// ---- Unbind and the choice of the Registry ----

/// Returns a cache in which the Target of `binding` has changed to the Registry `platform/new`.
fn after_a_change(binding: &api::RenderBinding, new: &api::Registry, granted: &[(&str, &str)]) -> Cache {
    let mut cache = cache(Some(&an_artifact()), std::slice::from_ref(binding));
    let mut berlin = target("edge", "berlin", "new");
    berlin.spec.render_registry_ref.namespace = Some("platform".into());
    cache.insert(CachedTarget::from(&berlin));
    cache.insert(CachedRegistry::from(new));
    cache.insert(CachedGrant::from(&support::grant("platform", "edge", granted, &["Registry"])));
    cache
}

const BOTH_KINDS: [(&str, &str); 2] = [("Target", "edge"), ("RenderArtifact", "edge")];

fn new_registry() -> api::Registry {
    support::registry("platform", "new", &coordinates().base_url)
}

fn name_the_new_registry(binding: &mut api::RenderBinding) {
    binding.spec.registry_ref =
        Some(api::ObjectReference { name: "new".into(), namespace: Some("platform".into()) });
}

#[test]
fn a_binding_follows_its_target_to_a_registry_that_can_delete_the_chart() {
    type Change = fn(&mut api::RenderBinding, &mut api::Registry);
    let rows: [(&str, Change, &[_], bool); 11] = [
        ("renamed", |_, _| {}, &BOTH_KINDS, true),
        (
            "imported",
            |it, _| (it.metadata.owner_references, it.spec.registry_ref) = (None, None),
            &BOTH_KINDS,
            true,
        ),
        ("no difference", |it, _| name_the_new_registry(it), &BOTH_KINDS, false),
        ("another host", |_, it| it.spec.hostname = "other.example".into(), &BOTH_KINDS, false),
        ("another path", |_, it| it.spec.hostname += "/admin", &BOTH_KINDS, false),
        ("no account", |_, it| it.spec.solar_secret_ref = None, &BOTH_KINDS, false),
        (
            "being deleted",
            |_, it| it.metadata.deletion_timestamp = terminating().metadata.deletion_timestamp,
            &BOTH_KINDS,
            false,
        ),
        ("only granted to Targets", |_, _| {}, &BOTH_KINDS[..1], false),
        ("only granted to artifacts", |_, _| {}, &BOTH_KINDS[1..], false),
        ("of a person", |it, _| it.spec.owner_kind = "Manual".into(), &BOTH_KINDS, false),
        (
            "of an earlier Target",
            |it, _| it.metadata.owner_references.as_mut().unwrap()[0].uid = "old".into(),
            &BOTH_KINDS,
            false,
        ),
    ];
    for (row, change, granted, follows) in rows {
        let (mut binding, mut new) = (a_binding("berlin", "charts"), new_registry());
        change(&mut binding, &mut new);
        let cache = after_a_change(&binding, &new, granted);
        let found =
            render_artifact::to_repoint(&view(&cache, &mut ArtifactMemory::default()), &owner("berlin"));
        let found: Vec<_> = found.into_iter().map(|(_, registry)| registry).collect();
        assert_eq!(found, Vec::from_iter(follows.then(|| ObjectName::new("platform", "new"))), "{row}");
    }
}

#[test]
fn the_last_binding_leaves_the_current_registry_of_its_target_to_the_artifact() {
    let mut binding = a_binding("berlin", "charts");
    name_the_new_registry(&mut binding);
    let decision = unbind_from(&after_a_change(&binding, &new_registry(), &BOTH_KINDS), &owner("berlin"));
    assert_eq!(decision.repin, Some(ObjectName::new("platform", "new")));
}

fn unbind_from(cache: &Cache, owner: &Owner) -> render_artifact::UnbindDecision {
    let mut memory = ArtifactMemory::default();
    let view = view(cache, &mut memory);
    render_artifact::unbind(&view, &mut memory, owner, seconds(0))
}

#[test]
fn unbinding_an_earlier_owner_keeps_the_binding_of_the_current_one() {
    let cache = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    let old = Owner { uid: "uid-of-an-earlier-berlin".into(), ..owner("berlin") };
    assert_eq!(unbind_from(&cache, &old), render_artifact::UnbindDecision::default());
}

/// If Unbind is the first request of an actor, no other observation shows that the artifact was bound.
#[test]
fn an_artifact_counts_as_bound_before_after_its_binding_is_deleted() {
    let bound = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    let mut memory = confirmed();
    let seen = view(&bound, &mut memory);
    render_artifact::unbind(&seen, &mut memory, &owner("berlin"), seconds(1));
    let unbound = cache(Some(&an_artifact()), &[]);
    assert_eq!(next(&unbound, &mut memory, seconds(2)), ArtifactStep::DeleteSelf, "no grace");
}

#[test]
fn unbinding_deletes_a_binding_without_a_controller() {
    let cache = cache(Some(&an_artifact()), &[uncontrolled("berlin")]);
    let decision = unbind_from(&cache, &owner("berlin"));
    assert_eq!(decision.delete, [Arc::new(CachedRenderBinding::from(&uncontrolled("berlin")))]);
}

#[test]
fn unbinding_keeps_the_registry_if_the_remaining_bindings_name_no_other() {
    let mut silent = a_binding("hamburg", "charts");
    silent.spec.registry_ref = None;
    for survivors in [vec![], vec![a_binding("hamburg", "charts")], vec![silent]] {
        let bindings = [vec![a_binding("berlin", "other")], survivors].concat();
        let cache = cache(Some(&an_artifact()), &bindings);
        let decision = unbind_from(&cache, &owner("berlin"));
        assert_eq!(decision.repin, None);
        assert_eq!(decision.delete.len(), 1);
    }
}

/// A binding that was created by hand may have any name, and is deleted by that name.
#[test]
fn a_remaining_binding_determines_the_registry_before_another_is_deleted() {
    let mut odd = a_binding("berlin", "charts");
    odd.metadata.name = Some("odd".into());
    let cache = cache(Some(&an_artifact()), &[odd.clone(), a_binding("hamburg", "other")]);
    let odd = Arc::new(CachedRenderBinding::from(&odd));
    let view = view(&cache, &mut ArtifactMemory::default());
    for decision in
        [unbind_from(&cache, &owner("berlin")), render_artifact::release(&view, vec![odd.clone()])]
    {
        assert_eq!((decision.repin, decision.delete), (Some(registry("other")), vec![odd.clone()]));
    }
}

/// A deleted Target waits until it has no bindings.
#[test]
fn unbinding_deletes_all_bindings_of_the_target_and_no_others() {
    let named = |mut binding: api::RenderBinding, name: &str| {
        binding.metadata.name = Some(name.into());
        binding
    };
    let mut persons = uncontrolled("berlin");
    persons.spec.owner_kind = "Person".into();
    let mut earlier = a_binding("berlin", "charts");
    earlier.metadata.owner_references.as_mut().unwrap()[0].uid = "uid-of-an-earlier-berlin".into();
    let bindings = [
        a_binding("berlin", "charts"),
        named(a_binding("berlin", "charts"), "copy"),
        named(uncontrolled("berlin"), "copy-without-an-owner"),
        named(persons, "of-a-person"),
        named(earlier, "of-an-earlier-one"),
        a_binding("hamburg", "charts"),
        named(uncontrolled("hamburg"), "copy-of-hamburg"),
    ];
    let decision = unbind_from(&cache(Some(&an_artifact()), &bindings), &owner("berlin"));
    let mut gone: Vec<_> = decision.delete.iter().map(|binding| binding.meta.name.name.to_string()).collect();
    gone.sort();
    let computed = bindings[0].metadata.name.clone().unwrap();
    let mut wanted = vec![computed, "copy".to_owned(), "copy-without-an-owner".to_owned()];
    wanted.sort();
    assert_eq!(gone, wanted);
}

/// Name of a binding, and of its Registry.
type Named<'a> = (&'a str, Option<&'a str>);

#[test]
fn the_first_binding_by_name_with_a_registry_determines_it() {
    let binding = |name: &str, registry: Option<&str>| {
        let mut binding = a_binding("berlin", "charts");
        binding.metadata.name = Some(name.into());
        binding.spec.registry_ref =
            registry.map(|name| api::ObjectReference { name: name.into(), namespace: None });
        binding
    };
    let rows: [(&[Named<'_>], Option<&str>); 4] = [
        (&[("b", Some("two")), ("a", Some("one"))], Some("one")),
        (&[("a", None), ("c", Some("three")), ("b", Some("two"))], Some("two")),
        (&[("a", None)], None),
        (&[], None),
    ];
    for (bindings, wanted) in rows {
        let bindings: Vec<_> = bindings.iter().map(|(name, registry)| binding(name, *registry)).collect();
        // It does not matter how many of them are pending writes.
        for own in 0..=bindings.len() {
            let (own, watched) = bindings.split_at(own);
            let mut memory = ArtifactMemory::default();
            for binding in own {
                let record = Arc::new(CachedRenderBinding::from(binding));
                let key = record.meta.name.name.clone();
                memory.own_bindings.insert(key, PendingWrite::Present { object: record, since: seconds(0) });
            }
            let cache = cache(None, watched);
            let view = view(&cache, &mut memory);
            assert_eq!(render_artifact::pin(&view.bindings, |_| true), wanted.map(registry));
            assert_eq!(view.bindings.is_empty(), bindings.is_empty());
        }
    }
}

// ---- OpenPush ----

#[test]
fn a_push_needs_an_artifact_with_the_same_coordinates() {
    let mut other = an_artifact();
    other.spec.tag = "v9".into();
    for artifact in [None, Some(&other)] {
        let cache = cache(artifact, &[a_binding("berlin", "charts")]);
        let decision = push(&cache, &mut trusting(), Some(owner("berlin")), seconds(60));
        assert_eq!(decision, PushDecision::NotBound);
    }
    let cache = cache(Some(&other), &[]);
    assert_eq!(push(&cache, &mut trusting(), None, seconds(60)), PushDecision::NotBound);
}

#[test]
fn a_terminating_binding_permits_no_push() {
    let cache = cache(Some(&an_artifact()), &[going("berlin")]);
    let decision = push(&cache, &mut trusting(), Some(owner("berlin")), seconds(60));
    assert_eq!(decision, PushDecision::NotBound);
}

#[test]
fn a_task_without_a_target_can_push_unless_the_tag_is_cleaned_up() {
    let ticket = |artifact: Option<&api::RenderArtifact>| match push(
        &cache(artifact, &[]),
        &mut trusting(),
        None,
        seconds(60),
    ) {
        PushDecision::Granted { ticket, .. } => Some(ticket.artifact_uid),
        _ => None,
    };
    assert_eq!(ticket(None), Some(None));
    assert_eq!(ticket(Some(&an_artifact())), Some(uid()));
    assert_eq!(ticket(Some(&terminating())), None);
}

#[test]
fn an_artifact_that_was_terminating_at_the_start_blocks_pushes_until_the_wait_is_over() {
    let mut memory = ArtifactMemory::new(seconds(30));
    let seen = push(&cache(Some(&terminating()), &[]), &mut memory, None, seconds(1));
    assert_eq!(seen, PushDecision::ReadFirst);
    memory.read(false);
    let gone = cache(None, &[]);
    assert_eq!(push(&gone, &mut memory, None, seconds(29)), PushDecision::Terminating);
    assert!(!memory.is_idle(seconds(29)), "without this rule the push starts too early");
    assert!(matches!(push(&gone, &mut memory, None, seconds(30)), PushDecision::Granted { .. }));
}

#[test]
fn an_artifact_deleted_during_the_initial_wait_blocks_pushes_until_the_wait_is_over() {
    let bound = [a_binding("berlin", "charts")];
    let mut memory = trusting_after(seconds(30));
    next(&cache(Some(&an_artifact()), &bound), &mut memory, seconds(1));
    let cache = cache(Some(&terminating()), &bound);
    let early = push(&cache, &mut memory, Some(owner("berlin")), seconds(29));
    assert_eq!(early, PushDecision::Terminating);
    let later = push(&cache, &mut memory, Some(owner("berlin")), seconds(30));
    assert!(matches!(later, PushDecision::Granted { .. }), "{later:?}");
}

#[test]
fn no_job_pushes_while_a_kept_tag_is_checked() {
    let cache = cache(Some(&terminating()), &[a_binding("berlin", "charts")]);
    let mut memory = announced();
    assert_eq!(next(&cache, &mut memory, seconds(0)), ArtifactStep::CheckTag);
    memory.check_began();
    let decision = push(&cache, &mut memory, Some(owner("berlin")), seconds(60));
    assert_eq!(decision, PushDecision::Terminating);
}

#[test]
fn after_a_failed_cleanup_a_bound_tag_is_checked_again() {
    let mut memory = announced();
    next(&cache(Some(&terminating()), &[]), &mut memory, seconds(0));
    memory.tag_seen(&uid().unwrap());
    assert_eq!(next(&cache(Some(&terminating()), &[]), &mut memory, seconds(1)), ArtifactStep::DeleteTag);
    let bound = cache(Some(&terminating()), &[a_binding("berlin", "charts")]);
    let decision = push(&bound, &mut memory, Some(owner("berlin")), seconds(60));
    assert!(matches!(decision, PushDecision::Granted { known_digest: None, .. }), "{decision:?}");
}

#[test]
fn an_artifact_that_was_not_terminating_at_the_start_accepts_pushes_at_once() {
    let cache = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    let mut memory = trusting_after(seconds(30));
    let decision = push(&cache, &mut memory, Some(owner("berlin")), seconds(1));
    assert!(matches!(decision, PushDecision::Granted { .. }), "{decision:?}");
}

#[test]
fn a_write_without_a_response_blocks_pushes_to_terminating_artifacts_only() {
    for (artifact, granted_at) in [(an_artifact(), 11), (terminating(), 40)] {
        let cache = cache(Some(&artifact), &[a_binding("berlin", "charts")]);
        let mut memory = trusting();
        memory.issue_ticket(uid());
        memory.close_ticket(1, Written::Unanswered(seconds(10)));
        let granted = |now| {
            let mut memory = memory.clone();
            let decision = push(&cache, &mut memory, Some(owner("berlin")), seconds(now));
            matches!(decision, PushDecision::Granted { .. })
        };
        assert!(granted(granted_at), "at {granted_at} s");
        assert_eq!(granted(39), granted_at <= 39);
    }
}

#[test]
fn the_digest_of_a_terminating_artifact_counts_only_after_a_check() {
    let cache = cache(Some(&terminating()), &[a_binding("berlin", "charts")]);
    for (looked, wanted) in [
        (None, None),
        (Some("uid of an earlier artifact".into()), None),
        (uid(), Some("sha256:aa".to_owned())),
    ] {
        let mut memory = trusting();
        // The uid must be known, because observations of an earlier artifact are dropped.
        next(&cache, &mut memory, seconds(0));
        if let Some(uid) = looked {
            memory.tag_seen(&uid);
        }
        let decision = push(&cache, &mut memory, Some(owner("berlin")), seconds(60));
        let PushDecision::Granted { known_digest, .. } = decision else { panic!("{decision:?}") };
        assert_eq!(known_digest, wanted);
    }
}

#[test]
fn a_later_write_without_a_response_never_shortens_the_wait() {
    let mut memory = ArtifactMemory::default();
    memory.write_may_land(seconds(50));
    memory.issue_ticket(None);
    memory.close_ticket(1, Written::Unanswered(seconds(10)));
    assert!(memory.write_under_way(seconds(49)) && !memory.write_under_way(seconds(50)));
}

// ---- Pruning ----

#[test]
fn an_artifact_waits_for_a_live_target_whose_binding_another_client_has_deleted() {
    type Change = fn(&mut CachedTarget);
    let names_chart: Change =
        |it| edit(&mut it.status, |status| status.chart_url = an_artifact().status.unwrap().chart_url);
    // The Target, whether it has asked to unbind, and the next checks as planned at 10, 129 and 130 seconds.
    let rows: [(&str, Change, bool, &[Option<u64>]); 6] = [
        ("live", |_| {}, false, &[Some(15), Some(130), None]),
        ("suspended", |it| it.suspended = true, false, &[Some(15), Some(130), Some(135)]),
        ("chart in its status", names_chart, false, &[Some(15), Some(130), Some(135)]),
        ("unbound", |_| {}, true, &[None]),
        ("terminating", |it| it.meta.terminating = true, false, &[None]),
        ("created again", |it| it.meta.uid = "other".into(), false, &[None]),
    ];
    for (case, change, unbinds, waits) in rows {
        for (artifact, deletion) in
            [(an_artifact(), ArtifactStep::DeleteSelf), (terminating(), ArtifactStep::DeleteTag)]
        {
            let bound = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
            let mut memory = confirmed();
            next(&bound, &mut memory, seconds(0));
            if unbinds {
                let seen = view(&bound, &mut memory);
                render_artifact::unbind(&seen, &mut memory, &owner("berlin"), seconds(1));
            }
            let mut berlin = CachedTarget::from(&target("edge", "berlin", "charts"));
            change(&mut berlin);
            let mut pruned = cache(Some(&artifact), &[]);
            pruned.insert(berlin);
            for (now, until) in [10, 129, 130].into_iter().zip(waits) {
                let wanted = until.map_or(deletion.clone(), |until| ArtifactStep::Wait(Some(seconds(until))));
                assert_eq!(next(&pruned, &mut memory, seconds(now)), wanted, "{case} at {now}");
                let decision = bind_with(&pruned, &mut memory, &owner("berlin"));
                let is_refused = matches!(decision, BindDecision::Terminating { .. });
                assert_eq!(is_refused, wanted == ArtifactStep::DeleteTag, "{case} at {now}");
            }
        }
    }
}

// ---- Steps ----

#[test]
fn bindings_are_read_again_between_deleting_the_artifact_and_deleting_the_tag() {
    let mut memory = ArtifactMemory::default();
    let live = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    next(&live, &mut memory, seconds(0));
    memory.read(true);
    assert_eq!(next(&cache(Some(&an_artifact()), &[]), &mut memory, seconds(0)), ArtifactStep::DeleteSelf);
    assert_eq!(next(&cache(Some(&terminating()), &[]), &mut memory, seconds(0)), ArtifactStep::Read);
}

#[test]
fn a_ticket_or_pending_write_blocks_deletion_check_and_cleanup() {
    let bound = [a_binding("berlin", "charts")];
    let rows = [
        (an_artifact(), &[][..], ArtifactStep::DeleteSelf),
        (terminating(), &[][..], ArtifactStep::DeleteTag),
        (terminating(), &bound[..], ArtifactStep::CheckTag),
    ];
    for (artifact, bindings, wanted) in rows {
        let cache = cache(Some(&artifact), bindings);
        let mut memory = announced();
        let before = self::cache(Some(&artifact), &bound);
        let seen = view(&before, &mut memory);
        render_artifact::unbind(&seen, &mut memory, &owner("berlin"), seconds(0));
        let mut open = memory.clone();
        open.issue_ticket(uid());
        assert_eq!(next(&cache, &mut open, seconds(60)), ArtifactStep::Wait(None), "before {wanted:?}");
        let mut sent = memory.clone();
        sent.write_may_land(seconds(61));
        let until = ArtifactStep::Wait(Some(seconds(61)));
        assert_eq!(next(&cache, &mut sent, seconds(60)), until, "before {wanted:?}");
        assert_eq!(next(&cache, &mut memory, seconds(60)), wanted);
    }
}

#[test]
fn the_finalizer_stays_while_a_deletion_without_a_response_may_take_effect() {
    let cache = cache(Some(&terminating()), &[]);
    let mut memory = confirmed();
    next(&cache, &mut memory, seconds(0));
    memory.task_ended();
    memory.cleanup_ended();
    memory.write_may_land(seconds(30));
    assert_eq!(next(&cache, &mut memory, seconds(29)), ArtifactStep::Wait(Some(seconds(30))));
    assert_eq!(next(&cache, &mut memory, seconds(30)), ArtifactStep::RemoveFinalizer);
}

#[test]
fn a_failed_cleanup_is_retried_after_its_delay() {
    let cache = cache(Some(&terminating()), &[]);
    let mut memory = confirmed();
    next(&cache, &mut memory, seconds(0));
    memory.cleanup_postponed(Delay::usual(0.0), seconds(8));
    assert_eq!(next(&cache, &mut memory, seconds(8)), ArtifactStep::Wait(Some(seconds(9))));
    assert_eq!(next(&cache, &mut memory, seconds(9)), ArtifactStep::DeleteTag);
}

#[test]
fn a_failed_check_is_retried_after_its_delay() {
    let cache = cache(Some(&terminating()), &[a_binding("berlin", "charts")]);
    let mut memory = announced();
    next(&cache, &mut memory, seconds(0));
    memory.check_failed(&FailedCheck::default(), seconds(8), 0.0);
    assert_eq!(next(&cache, &mut memory, seconds(8)), ArtifactStep::Wait(Some(seconds(9))));
    assert_eq!(next(&cache, &mut memory, seconds(9)), ArtifactStep::CheckTag);
}

#[test]
fn a_kept_tag_is_checked_only_after_the_initial_wait() {
    let cache = cache(Some(&terminating()), &[a_binding("berlin", "charts")]);
    let mut memory = announced();
    memory.reconcile_begins(seconds(30));
    memory.read(true);
    assert_eq!(next(&cache, &mut memory, seconds(29)), ArtifactStep::Wait(Some(seconds(30))));
    assert_eq!(next(&cache, &mut memory, seconds(30)), ArtifactStep::CheckTag);
}

#[test]
fn a_kept_tag_gets_the_registry_of_a_binding_before_it_is_checked() {
    let cache = cache(Some(&terminating()), &[a_binding("berlin", "other")]);
    let mut memory = announced();
    assert_eq!(next(&cache, &mut memory, seconds(60)), ArtifactStep::Repin(registry("other")));
}

#[test]
fn the_address_is_written_although_an_owner_is_missing_in_the_cache() {
    let mut fresh = an_artifact();
    fresh.status = None;
    let mut cache = cache(Some(&fresh), &[a_binding("berlin", "charts")]);
    cache.remove::<CachedTarget>(&ObjectName::new("edge", "berlin"));
    let mut memory = ArtifactMemory::default();
    next(&cache, &mut memory, seconds(0));
    let step = next(&cache, &mut memory, seconds(10));
    assert!(matches!(step, ArtifactStep::SetChartUrl(_)), "{step:?}");
}

#[test]
fn each_kept_tag_is_announced_once() {
    let bound = cache(Some(&terminating()), &[a_binding("berlin", "charts")]);
    let mut memory = confirmed();
    next(&bound, &mut memory, seconds(0));
    memory.announced(&uid().unwrap());
    memory.tag_seen(&uid().unwrap());
    assert_eq!(next(&bound, &mut memory, seconds(1)), ArtifactStep::Wait(None));
    assert_eq!(next(&cache(Some(&terminating()), &[]), &mut memory, seconds(2)), ArtifactStep::DeleteTag);
    assert_eq!(next(&bound, &mut memory, seconds(3)), ArtifactStep::AnnounceKept, "another stay");
}

#[test]
fn a_new_artifact_of_the_same_name_starts_without_earlier_observations() {
    let mut memory = confirmed();
    next(&cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]), &mut memory, seconds(0));
    memory.cleanup_ended();
    memory.tag_seen(&uid().unwrap());
    memory.check_failed(&FailedCheck::default(), seconds(900), 0.0);
    let mut other = an_artifact();
    other.metadata.uid = Some("another".into());
    let step = next(&cache(Some(&other), &[]), &mut memory, seconds(100));
    assert_eq!(step, ArtifactStep::Wait(Some(seconds(400))), "it waits for its own grace period");
    assert!(!memory.is_cleaning_up() && !memory.has_seen_tag("another") && !memory.is_check_scheduled());
}

#[test]
fn a_terminating_artifact_without_the_finalizer_needs_nothing() {
    let mut artifact = terminating();
    artifact.metadata.finalizers = Some(vec!["example.com/other".into()]);
    assert_eq!(next(&cache(Some(&artifact), &[]), &mut confirmed(), seconds(60)), ArtifactStep::Wait(None));
}

#[test]
fn a_binding_is_orphaned_if_its_target_is_missing_or_has_another_uid() {
    let mut foreign_kind = a_binding("berlin", "charts");
    foreign_kind.spec.owner_kind = "Deployment".into();
    let mut old = a_binding("berlin", "charts");
    old.metadata.owner_references.as_mut().unwrap()[0].uid = "uid-of-an-earlier-berlin".into();
    let rows = [
        (a_binding("berlin", "charts"), true, false),
        (a_binding("berlin", "charts"), false, true),
        (old, true, true),
        (uncontrolled("berlin"), true, false),
        (foreign_kind, false, false),
        (going("berlin"), false, false),
    ];
    for (number, (binding, owner_known, stray)) in rows.into_iter().enumerate() {
        let record = Arc::new(CachedRenderBinding::from(&binding));
        let mut cache = cache(Some(&an_artifact()), &[binding]);
        if !owner_known {
            cache.remove::<CachedTarget>(&ObjectName::new("edge", "berlin"));
        }
        let wanted = if stray { ArtifactStep::CheckOwner(record) } else { ArtifactStep::Wait(None) };
        assert_eq!(next(&cache, &mut ArtifactMemory::default(), seconds(0)), wanted, "row {number}");
    }
}

#[test]
fn an_orphaned_binding_is_checked_although_its_artifact_is_gone() {
    let mut cache = cache(None, &[a_binding("berlin", "charts")]);
    cache.remove::<CachedTarget>(&ObjectName::new("edge", "berlin"));
    let step = next(&cache, &mut ArtifactMemory::default(), seconds(0));
    assert!(matches!(step, ArtifactStep::CheckOwner(_)), "{step:?}");
}

// ---- Pending writes ----

fn version(uid: &str, version: &str) -> Arc<CachedRenderArtifact> {
    let mut artifact = an_artifact();
    artifact.metadata.uid = Some(uid.into());
    artifact.metadata.resource_version = Some(version.into());
    Arc::new(CachedRenderArtifact::from(&artifact))
}

/// Uid and version of an object, if there is one.
type Known<'a> = Option<(&'a str, &'a str)>;

#[test]
fn the_newer_of_cache_and_pending_write_counts() {
    let present = |uid: &str, rv: &str| PendingWrite::Present { object: version(uid, rv), since: seconds(0) };
    let gone = |uid: &str| PendingWrite::Gone { uid: uid.into(), since: seconds(0) };
    // Cached uid and version; pending write; the result; whether the write is still pending.
    let rows: [(Known<'_>, Option<PendingWrite<CachedRenderArtifact>>, Known<'_>, bool); 12] = [
        (Some(("a", "5")), None, Some(("a", "5")), false),
        (None, None, None, false),
        (None, Some(present("a", "5")), Some(("a", "5")), true),
        (Some(("a", "4")), Some(present("a", "5")), Some(("a", "5")), true),
        (Some(("a", "5")), Some(present("a", "5")), Some(("a", "5")), false),
        (Some(("a", "6")), Some(present("a", "5")), Some(("a", "6")), false),
        (Some(("a", "9")), Some(present("a", "10")), Some(("a", "10")), true),
        (Some(("b", "6")), Some(present("a", "5")), Some(("b", "6")), false),
        (Some(("a", "5")), Some(gone("a")), None, true),
        (Some(("b", "6")), Some(gone("a")), Some(("b", "6")), false),
        (None, Some(gone("a")), None, false),
        // Versions that are not numbers count only if they are equal.
        (Some(("a", "x9")), Some(present("a", "x5")), Some(("a", "x5")), true),
    ];
    for (number, (watched, mut own, wanted, remembered)) in rows.into_iter().enumerate() {
        let watched = watched.map(|(uid, rv)| version(uid, rv));
        let found = settle(watched.as_ref(), &mut own);
        assert_eq!(found, wanted.map(|(uid, rv)| version(uid, rv)), "row {number}");
        assert_eq!(own.is_some(), remembered, "row {number}");
    }
}

#[test]
fn a_write_that_the_watch_does_not_show_for_thirty_seconds_is_overdue() {
    let own = |rv: &str| Some(PendingWrite::Present { object: version("a", rv), since: seconds(10) });
    let gone = |uid: &str| Some(PendingWrite::Gone { uid: uid.into(), since: seconds(10) });
    for (watched, own, now, overdue) in [
        (Some("4"), own("5"), 39, false),
        (Some("4"), own("5"), 40, true),
        // A restored API server starts with lower versions.
        (Some("4"), own("500"), 4_000, true),
        (Some("5"), own("5"), 4_000, false),
        (Some("6"), own("5"), 4_000, false),
        (None, own("5"), 4_000, false),
        // It also has the objects that were deleted since.
        (Some("4"), gone("a"), 39, false),
        (Some("4"), gone("a"), 40, true),
        (Some("4"), gone("b"), 4_000, false),
        (Some("4"), None, 4_000, false),
    ] {
        let record = watched.map(|rv| version("a", rv));
        let asked = is_overdue(record.as_ref(), own.as_ref(), seconds(now));
        assert_eq!(asked, overdue, "{watched:?} {own:?} {now}");
    }
}

#[test]
fn an_overdue_write_makes_the_artifact_read_the_api_server() {
    let record = Arc::new(CachedRenderArtifact::from(&an_artifact()));
    let cache = cache(None, &[]);
    let own_artifact = Some(PendingWrite::Present { object: record, since: seconds(10) });
    let mut memory = ArtifactMemory::default();
    memory.own_artifact = own_artifact;
    // The artifact was never bound, so the grace period would end later.
    assert_eq!(next(&cache, &mut memory, seconds(11)), ArtifactStep::Wait(Some(seconds(40))));
    assert_eq!(next(&cache, &mut memory, seconds(40)), ArtifactStep::Read);
}

#[test]
fn a_deleted_artifact_that_the_watch_still_shows_is_read_again() {
    let artifact = an_artifact();
    let cache = cache(Some(&artifact), &[]);
    let mut memory = ArtifactMemory::default();
    let uid = CachedRenderArtifact::from(&artifact).meta.uid;
    memory.own_artifact = Some(PendingWrite::Gone { uid, since: seconds(10) });
    assert_eq!(next(&cache, &mut memory, seconds(11)), ArtifactStep::Wait(Some(seconds(40))));
    assert_eq!(next(&cache, &mut memory, seconds(40)), ArtifactStep::ReadDeleted);
}

#[test]
fn pending_writes_add_bindings_to_the_view_and_hide_deleted_ones() {
    let cache = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    let mut memory = ArtifactMemory::default();
    let hamburg = Arc::new(CachedRenderBinding::from(&a_binding("hamburg", "charts")));
    let berlin = CachedRenderBinding::from(&a_binding("berlin", "charts"));
    memory.own_bindings.insert(
        hamburg.meta.name.name.clone(),
        PendingWrite::Present { object: hamburg.clone(), since: seconds(0) },
    );
    memory.own_bindings.insert(
        berlin.meta.name.name.clone(),
        PendingWrite::Gone { uid: berlin.meta.uid.clone(), since: seconds(0) },
    );
    let bindings = view(&cache, &mut memory).bindings;
    assert_eq!(bindings.values().cloned().collect::<Vec<_>>(), [hamburg]);
}

#[test]
fn a_pushed_tag_is_checked_periodically_but_not_during_a_write() {
    let cache = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    let mut memory = ArtifactMemory::default();
    let step = |memory: &mut ArtifactMemory, at: u64| next(&cache, memory, seconds(at));
    assert_eq!(step(&mut memory, 0), ArtifactStep::Wait(None), "its time is not set yet");
    memory.schedule_check(Some(seconds(100)));
    assert_eq!(step(&mut memory, 99), ArtifactStep::Wait(Some(seconds(100))));
    memory.issue_ticket(None);
    assert_eq!(step(&mut memory, 100), ArtifactStep::Wait(None), "it is being pushed");
    memory.close_ticket(1, Written::Unanswered(seconds(100)));
    assert_eq!(
        step(&mut memory, 101),
        ArtifactStep::Wait(Some(seconds(130))),
        "a push may still take effect"
    );
    assert_eq!(step(&mut memory, 130), ArtifactStep::CheckTag);
    memory.check_began();
    assert_eq!(step(&mut memory, 131), ArtifactStep::Wait(None), "the check is running");
    memory.task_ended();
    memory.check_failed(
        &FailedCheck { retry_after: Some(Duration::from_secs(9)), ..FailedCheck::default() },
        seconds(131),
        0.0,
    );
    assert_eq!(step(&mut memory, 131), ArtifactStep::Wait(Some(seconds(140))), "the last check failed");
    assert_eq!(step(&mut memory, 140), ArtifactStep::CheckTag);
}

/// A user deletes the artifact, and a Target still needs its chart.
#[test]
fn the_tag_of_a_terminating_artifact_is_checked_periodically_while_it_is_bound() {
    let cache = cache(Some(&terminating()), &[a_binding("berlin", "charts")]);
    let mut memory = announced();
    assert_eq!(next(&cache, &mut memory, seconds(0)), ArtifactStep::CheckTag, "the first check");
    memory.tag_seen(&uid().unwrap());
    memory.schedule_check(Some(seconds(100)));
    assert_eq!(next(&cache, &mut memory, seconds(99)), ArtifactStep::Wait(Some(seconds(100))));
    assert_eq!(next(&cache, &mut memory, seconds(100)), ArtifactStep::CheckTag);
}

/// Both hosts may belong to one registry.
#[test]
fn a_bound_tag_is_checked_after_a_cleanup_on_another_host() {
    for artifact in [an_artifact(), terminating()] {
        let mut cache = cache(Some(&artifact), &[a_binding("berlin", "charts")]);
        let mut memory = announced();
        next(&cache, &mut memory, seconds(0));
        memory.tag_seen(&uid().unwrap());
        assert_eq!(next(&cache, &mut memory, seconds(0)), ArtifactStep::Wait(None));
        let mut other = terminating();
        other.metadata.name = Some("render-art-other".into());
        other.spec.base_url = "outside.example.com".into();
        let other = CachedRenderArtifact::from(&other);
        cache.insert(other.clone());
        assert_eq!(next(&cache, &mut memory, seconds(1)), ArtifactStep::Wait(None), "it goes on");
        cache.remove::<CachedRenderArtifact>(&other.meta.name);
        assert_eq!(next(&cache, &mut memory, seconds(2)), ArtifactStep::CheckTag);
    }
}

#[test]
fn after_a_start_five_charts_are_checked_in_a_second() {
    for (count, within) in [(0, 60), (300, 60), (3_000, 600), (usize::MAX, 21_600)] {
        assert_eq!(OPTIONS.first_check_within(count), Some(Duration::from_secs(within)), "{count}");
    }
    let off = ArtifactOptions { check_interval: None, ..OPTIONS };
    assert_eq!(off.first_check_within(10), None);
}

#[test]
fn a_chart_that_another_client_pushed_is_not_deleted() {
    let mut artifact = terminating();
    artifact.status = Some(CachedRenderArtifact::from(&artifact).without_chart(true, at(1)));
    // Each later status write computes the conditions again.
    let artifact = summarized(artifact);
    let unbound = cache(Some(&artifact), &[]);
    let step = next(&unbound, &mut confirmed(), seconds(0));
    assert!(matches!(&step, ArtifactStep::SkipTag(why) if why.contains("another client")), "{step:?}");
    let mut pushed = artifact;
    pushed.status.as_mut().unwrap().digest = Some("sha256:aa".into());
    let unbound = cache(Some(&summarized(pushed)), &[]);
    assert_eq!(next(&unbound, &mut confirmed(), seconds(0)), ArtifactStep::DeleteTag, "it is ours again");
}

/// The status write may fail, or the next job may push and lose the answer.
#[test]
fn the_end_of_a_ticket_decides_whether_the_chart_counts_as_one_of_another_client() {
    let status = |is_overwritten| {
        let mut artifact = terminating();
        artifact.status = Some(CachedRenderArtifact::from(&artifact).without_chart(is_overwritten, at(1)));
        summarized(artifact)
    };
    for (was_overwritten, written, change) in [
        (false, Written::TagTaken, Some(true)),
        (false, Written::Answered, None),
        (false, Written::Unanswered(seconds(0)), None),
        (false, Written::Nothing, None),
        (true, Written::TagTaken, None),
        (true, Written::Answered, Some(false)),
        (true, Written::Unanswered(seconds(0)), Some(false)),
        (true, Written::Nothing, None),
    ] {
        let context = format!("{was_overwritten} {written:?}");
        let mut memory = confirmed();
        memory.issue_ticket(uid());
        memory.close_ticket(1, written);
        let before = cache(Some(&status(was_overwritten)), &[]);
        if let Some(is_overwritten) = change {
            for _ in 0..2 {
                let step = next(&before, &mut memory, seconds(60));
                assert_eq!(step, ArtifactStep::SetOverwritten(is_overwritten), "{context}");
            }
        }
        let is_overwritten = change.unwrap_or(was_overwritten);
        let step = next(&cache(Some(&status(is_overwritten)), &[]), &mut memory, seconds(60));
        assert_eq!(matches!(step, ArtifactStep::SkipTag(_)), is_overwritten, "{context}: {step:?}");
        assert_eq!(step == ArtifactStep::DeleteTag, !is_overwritten, "{context}: {step:?}");
        let step = next(&cache(Some(&status(!is_overwritten)), &[]), &mut memory, seconds(60));
        assert!(
            !matches!(step, ArtifactStep::SetOverwritten(_)),
            "{context}: a later check of the tag counts"
        );
    }
}

#[test]
fn the_end_of_a_ticket_says_nothing_about_the_tag_of_another_artifact() {
    let mut memory = confirmed();
    memory.issue_ticket(Some("replaced".into()));
    memory.close_ticket(1, Written::TagTaken);
    assert_eq!(next(&cache(Some(&terminating()), &[]), &mut memory, seconds(0)), ArtifactStep::DeleteTag);
}

#[test]
fn there_are_no_checks_without_a_digest_or_without_an_interval() {
    let mut unpushed = an_artifact();
    unpushed.status.as_mut().unwrap().digest = None;
    let unpushed = summarized(unpushed);
    let mut memory = ArtifactMemory::default();
    memory.notice(Some(&CachedRenderArtifact::from(&unpushed)), seconds(0));
    memory.schedule_check(Some(seconds(0)));
    let unpushed = cache(Some(&unpushed), &[a_binding("berlin", "charts")]);
    assert_eq!(next(&unpushed, &mut memory, seconds(10)), ArtifactStep::Wait(None), "its tasks check it");
    memory.check_succeeded(&uid().unwrap(), Some("sha256:aa".into()));
    assert_eq!(next(&unpushed, &mut memory, seconds(10)), ArtifactStep::CheckTag, "it was lost");
    let pushed = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    let off = ArtifactOptions { check_interval: None, ..OPTIONS };
    let view = view(&pushed, &mut memory);
    assert_eq!(
        render_artifact::next(&pushed, &view, &mut memory, &off, seconds(10)),
        ArtifactStep::Wait(None)
    );
}

#[test]
fn a_digest_is_cleared_when_its_tag_is_lost_and_restored_when_the_same_chart_is_back() {
    let (ours, theirs) = (Some("sha256:aa"), Some("sha256:bb"));
    for (stored, found, missed, digest, is_overwritten) in [
        (ours, ours, None, ours, false),
        (ours, None, None, None, false),
        (ours, theirs, None, None, true),
        (None, None, ours, None, false),
        (None, ours, ours, ours, false),
        (None, theirs, ours, None, false),
        (None, ours, None, None, false),
    ] {
        let mut artifact = an_artifact();
        artifact.status.as_mut().unwrap().digest = stored.map(str::to_owned);
        let mut artifact = summarized(artifact);
        artifact.status = Some(CachedRenderArtifact::from(&artifact).after_check(found, missed, at(1)));
        let after = CachedRenderArtifact::from(&summarized(artifact));
        let result = (after.status.get().digest, after.is_overwritten());
        assert_eq!(result, (digest.map(str::to_owned), is_overwritten), "{stored:?} {found:?} {missed:?}");
    }
}

// ---- Artifacts without a push ----

/// No status shows whether a push has started. Only the actor that created the artifact and saw all jobs end knows it.
#[test]
fn only_the_actor_that_created_the_artifact_knows_that_nothing_was_pushed() {
    let mut unpushed = an_artifact();
    unpushed.status.as_mut().unwrap().digest = None;
    let unpushed = CachedRenderArtifact::from(&unpushed);
    let uid = &unpushed.meta.uid;
    let job = |memory: &mut ArtifactMemory, written: Option<Written>| {
        let ticket = memory.issue_ticket(Some(uid.clone()));
        if let Some(written) = written {
            memory.close_ticket(ticket.id, written);
        }
    };
    let made = || {
        let mut memory = ArtifactMemory::default();
        memory.created(uid, seconds(10));
        memory
    };
    assert!(made().has_nothing_to_delete(&unpushed));
    assert!(!ArtifactMemory::default().has_nothing_to_delete(&unpushed), "an earlier actor created it");
    for (written, certain) in [
        (Some(Written::Nothing), true),
        (Some(Written::Answered), false),
        (Some(Written::Unanswered(seconds(11))), false),
        (None, false),
    ] {
        let mut memory = made();
        job(&mut memory, written);
        assert_eq!(memory.has_nothing_to_delete(&unpushed), certain, "{written:?}");
        job(&mut memory, Some(Written::Nothing));
        let again = certain || written.is_none();
        assert_eq!(
            memory.has_nothing_to_delete(&unpushed),
            again,
            "{written:?}, then a job that wrote nothing"
        );
    }
    // A job without a Target may write before the artifact exists.
    for written in [None, Some(Written::Unanswered(seconds(5)))] {
        let mut memory = ArtifactMemory::default();
        job(&mut memory, written);
        memory.created(uid, seconds(10));
        job(&mut memory, Some(Written::Nothing));
        assert!(!memory.has_nothing_to_delete(&unpushed), "{written:?}");
    }
    let mut other = unpushed.clone();
    other.meta.uid = "another".into();
    assert!(!made().has_nothing_to_delete(&other), "another artifact of the name");
    let pushed = CachedRenderArtifact::from(&an_artifact());
    assert!(!made().has_nothing_to_delete(&pushed), "its status says otherwise");
}

// ---- Restored backups ----

/// Objects are restored one by one. A binding may appear before its Target and be deleted, but the tag is kept.
#[test]
fn a_binding_without_its_target_does_not_end_the_grace_period() {
    let mut lonely = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    lonely.remove::<CachedTarget>(&owner("berlin").target);
    let mut memory = ArtifactMemory::default();
    let step = next(&lonely, &mut memory, seconds(10));
    assert!(matches!(step, ArtifactStep::CheckOwner(_)), "{step:?}");
    let bare = cache(Some(&an_artifact()), &[]);
    assert_eq!(next(&bare, &mut memory, seconds(20)), ArtifactStep::Wait(Some(seconds(310))));
    let bound = cache(Some(&an_artifact()), &[a_binding("berlin", "charts")]);
    assert_eq!(next(&bound, &mut memory, seconds(30)), ArtifactStep::Wait(None));
    assert_eq!(next(&bare, &mut memory, seconds(40)), ArtifactStep::Read, "now it counts as bound before");
}

// ---- Coordinates that no registry can hold ----

type Change = fn(&mut api::RenderArtifact);

#[test]
fn an_unbound_artifact_with_impossible_coordinates_loses_its_finalizer_without_a_cleanup() {
    let rows: [(&str, Change, &str); 7] = [
        ("upper case", |it| it.spec.repository = "Edge/web".into(), "repository \"Edge/web\""),
        ("no repository", |it| it.spec.repository = String::new(), "repository \"\""),
        ("a long repository", |it| it.spec.repository = "r".repeat(256), "repository"),
        ("no tag", |it| it.spec.tag = String::new(), "tag \"\""),
        ("a tag with a slash", |it| it.spec.tag = "../x".into(), "tag \"../x\""),
        ("no host", |it| it.spec.base_url = String::new(), "the hostname is empty"),
        (
            "a host with an invalid path",
            |it| it.spec.base_url = "charts.example//team".into(),
            "contains a path",
        ),
    ];
    for (row, change, said) in rows {
        let mut artifact = terminating();
        change(&mut artifact);
        let bound = cache(Some(&artifact), &[a_binding("berlin", "charts")]);
        let step = next(&bound, &mut confirmed(), seconds(0));
        assert_eq!(step, ArtifactStep::AnnounceKept, "{row}: it is bound");
        let unbound = cache(Some(&artifact), &[]);
        let step = next(&unbound, &mut ArtifactMemory::default(), seconds(0));
        assert_eq!(step, ArtifactStep::Read, "{row}: the API decides");
        let step = next(&unbound, &mut confirmed(), seconds(0));
        assert!(matches!(&step, ArtifactStep::SkipTag(fault) if fault.contains(said)), "{row}: {step:?}");
        artifact.metadata.deletion_timestamp = None;
        let live = cache(Some(&artifact), &[a_binding("berlin", "charts")]);
        let step = next(&live, &mut confirmed(), seconds(0));
        assert!(!matches!(step, ArtifactStep::SkipTag(_)), "{row}: it lives");
    }
}

#[test]
fn names_that_no_object_can_have_are_recognised() {
    for name in ["a", "a-1.b", "push", "0", &"a".repeat(253)] {
        assert!(ObjectName::new("fleet", name).is_possible(), "{name}");
    }
    let long = "a".repeat(254);
    for name in [
        "", ".", "..", "a/b", "a?b", "a#b", "a%2fb", "A", "a_b", "-a", "a-", "a..b", "a b", "a\n", "ä", &long,
    ] {
        assert!(!ObjectName::new("fleet", name).is_possible(), "{name}");
        assert!(!ObjectName::new(name, "push").is_possible(), "{name}");
    }
}
