//! The ReleaseBindings of Profiles, and the actors that a change of a Profile affects.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{
    LabelSelector, LabelSelectorRequirement, OwnerReference,
};
use proptest::prelude::*;
use solar_api as api;
use solar_api::names::{PROFILE_FINALIZER, RELEASE_REF_FINALIZER};
use solar_core::naming::names;
use solar_core::naming::object::ObjectName;
use solar_core::profile::{self, BindingStep, CachedProfile, Refusals};
use solar_core::reference_grant::CachedGrant;
use solar_core::release::CachedRelease;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::reporting::condition::{self, Wanted};
use solar_core::store::cache::Cache;
use solar_core::store::packed::Packed;
use solar_core::store::triggers::{Affected, Triggers};
use solar_core::targets::CachedTarget;

use crate::support::{at, edit, grant, labels, meta, release, release_binding, target};

/// Generation of objects without edits.
const GENERATION: i64 = 1;

fn held(mut meta: k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta, by: &str) -> api::Profile {
    meta.finalizers = Some(vec![by.into()]);
    api::Profile { metadata: meta, spec: api::ProfileSpec::default(), status: None }
}

/// The Profile `edge/canary` for Release `web` and Targets with `ring=canary`. It has its finalizer and the condition
/// `Bound`.
fn canary() -> api::Profile {
    let mut profile = held(meta("edge", "canary"), PROFILE_FINALIZER);
    profile.spec.release_ref.name = "web".into();
    profile.spec.target_selector =
        LabelSelector { match_labels: Some(labels(&[("ring", "canary")])), match_expressions: None };
    let mut conditions = Vec::new();
    condition::set(&mut conditions, &Wanted::yes("Ready", "Bound", ""), GENERATION, at(0));
    profile.status = Some(api::ProfileStatus {
        observed_generation: Some(GENERATION),
        matched_targets: 1,
        conditions,
        cause: None,
    });
    profile
}

fn invalid() -> LabelSelector {
    let expression = LabelSelectorRequirement { key: "ring".into(), operator: "Near".into(), values: None };
    LabelSelector { match_labels: None, match_expressions: Some(vec![expression]) }
}

fn a_target(namespace: &str, name: &str, ring: &str) -> CachedTarget {
    let mut target = target(namespace, name, "charts");
    target.metadata.labels = Some(labels(&[("ring", ring)]));
    CachedTarget::from(&target)
}

fn a_release(name: &str, protected: bool) -> CachedRelease {
    let mut release = release("edge", name, "web-1");
    release.metadata.finalizers = protected.then(|| vec![RELEASE_REF_FINALIZER.into()]);
    CachedRelease::from(&release)
}

fn cache() -> Cache {
    let mut cache = Cache::default();
    cache.insert(CachedProfile::from(&canary()));
    cache.insert(a_release("web", true));
    cache.insert(a_target("edge", "berlin", "canary"));
    cache
}

fn berlin() -> ObjectName {
    ObjectName::new("edge", "berlin")
}

fn name_of(target: &ObjectName) -> String {
    names::profile_binding("canary", "uid-edge-canary", target)
}

/// The binding of `target` that the Profile creates, as the API server returns it.
fn made(target: &ObjectName, release: &str) -> api::ReleaseBinding {
    let mut binding = release_binding("edge", &name_of(target), &target.to_string(), release);
    binding.metadata.owner_references = Some(vec![OwnerReference {
        kind: "Profile".into(),
        name: "canary".into(),
        uid: "uid-edge-canary".into(),
        controller: Some(true),
        ..Default::default()
    }]);
    binding
}

fn add(cache: &mut Cache, binding: &api::ReleaseBinding) {
    cache.insert(CachedReleaseBinding::from(binding));
}

/// The steps in short form.
fn orders(cache: &Cache, target: &ObjectName) -> Vec<String> {
    orders_watching(cache, target, None)
}

/// The steps in short form, with these watched namespaces.
fn orders_watching(cache: &Cache, target: &ObjectName, watched: Option<&[Arc<str>]>) -> Vec<String> {
    let short = |order: BindingStep| match order {
        BindingStep::Create { profile, name, release } => {
            format!("create {name} of {} to {release}", profile.name)
        }
        BindingStep::Correct { binding, release, .. } => {
            format!("correct {} to {release}", binding.name.name)
        }
        BindingStep::Adopt { binding, .. } => format!("adopt {}", binding.name.name),
        BindingStep::Delete { binding, .. } => format!("delete {}", binding.name.name),
    };
    profile::decide(cache, target, watched).into_iter().map(short).collect()
}

fn create() -> Vec<String> {
    vec![format!("create {} of edge/canary to edge/web", name_of(&berlin()))]
}

#[test]
fn a_selected_target_is_bound_once() {
    let mut cache = cache();
    assert_eq!(orders(&cache, &berlin()), create());
    add(&mut cache, &made(&berlin(), "web"));
    assert_eq!(orders(&cache, &berlin()), Vec::<String>::new());
}

#[test]
fn a_target_that_is_not_selected_or_is_terminating_is_not_bound() {
    let mut cache = cache();
    cache.insert(a_target("edge", "berlin", "stable"));
    assert_eq!(orders(&cache, &berlin()), Vec::<String>::new());
    let mut going = a_target("edge", "berlin", "canary");
    going.meta.terminating = true;
    cache.insert(going);
    assert_eq!(orders(&cache, &berlin()), Vec::<String>::new());
    // Bound Targets stay bound until they are gone, because their charts must still be cleaned up.
    add(&mut cache, &made(&berlin(), "web"));
    assert_eq!(orders(&cache, &berlin()), Vec::<String>::new());
    cache.remove::<CachedTarget>(&berlin());
    assert_eq!(orders(&cache, &berlin()), [format!("delete {}", name_of(&berlin()))]);
}

#[test]
fn a_binding_is_deleted_when_the_label_stops_matching() {
    let mut cache = cache();
    add(&mut cache, &made(&berlin(), "web"));
    cache.insert(a_target("edge", "berlin", "stable"));
    assert_eq!(orders(&cache, &berlin()), [format!("delete {}", name_of(&berlin()))]);
}

#[test]
fn nothing_is_bound_before_profile_and_release_have_their_finalizers() {
    let mut cache = cache();
    cache.insert(a_release("web", false));
    assert_eq!(orders(&cache, &berlin()), Vec::<String>::new());
    cache.insert(a_release("web", true));
    let mut fresh = canary();
    fresh.metadata.finalizers = None;
    cache.insert(CachedProfile::from(&fresh));
    assert_eq!(orders(&cache, &berlin()), Vec::<String>::new());
}

#[test]
fn a_new_release_is_set_on_the_existing_binding_once_it_is_protected() {
    let mut cache = cache();
    add(&mut cache, &made(&berlin(), "web"));
    let mut moved = canary();
    moved.spec.release_ref.name = "shop".into();
    cache.insert(CachedProfile::from(&moved));
    assert_eq!(orders(&cache, &berlin()), Vec::<String>::new(), "there is no such Release yet");
    cache.insert(a_release("shop", false));
    assert_eq!(orders(&cache, &berlin()), Vec::<String>::new(), "it has no finalizer yet");
    cache.insert(a_release("shop", true));
    assert_eq!(orders(&cache, &berlin()), [format!("correct {} to edge/shop", name_of(&berlin()))]);
}

fn second_name_of(target: &ObjectName) -> String {
    names::profile_bindings("canary", "uid-edge-canary", target).nth(1).unwrap()
}

#[test]
fn a_binding_redirected_to_another_target_is_deleted_and_created_again() {
    let mut cache = cache();
    let hamburg = ObjectName::new("edge", "hamburg");
    cache.insert(a_target("edge", "hamburg", "stable"));
    let mut moved = made(&berlin(), "web");
    moved.spec.target_ref.name = "hamburg".into();
    add(&mut cache, &moved);
    assert_eq!(orders(&cache, &hamburg), [format!("delete {}", name_of(&berlin()))]);
    let create = format!("create {} of edge/canary to edge/web", second_name_of(&berlin()));
    assert_eq!(orders(&cache, &berlin()), [create], "with an unused name");
}

#[test]
fn targets_with_colliding_binding_names_have_separate_bindings() {
    let mut cache = cache();
    let hamburg = ObjectName::new("edge", "hamburg");
    cache.insert(a_target("edge", "hamburg", "canary"));
    let mut hamburgs = made(&hamburg, "web");
    hamburgs.metadata.name = Some(name_of(&berlin()));
    add(&mut cache, &hamburgs);
    assert_eq!(orders(&cache, &hamburg), [""; 0]);
    let create = format!("create {} of edge/canary to edge/web", second_name_of(&berlin()));
    assert_eq!(orders(&cache, &berlin()), [create]);
    let mut second = made(&berlin(), "web");
    second.metadata.name = Some(second_name_of(&berlin()));
    add(&mut cache, &second);
    for target in [berlin(), hamburg] {
        assert_eq!(orders(&cache, &target), [""; 0]);
    }
}

/// A restored backup has no owner references, and the Profile has a new uid.
#[test]
fn a_binding_without_an_owner_is_adopted_and_a_duplicate_deleted() {
    let mut cache = cache();
    let restored = names::profile_binding("canary", "uid-before-the-restore", &berlin());
    add(&mut cache, &release_binding("edge", &restored, "berlin", "web"));
    assert_eq!(orders(&cache, &berlin()), [format!("adopt {restored}")]);
    add(&mut cache, &made(&berlin(), "web"));
    assert_eq!(orders(&cache, &berlin()), [format!("delete {restored}")]);
    cache.insert(a_target("edge", "berlin", "stable"));
    assert_eq!(
        orders(&cache, &berlin()),
        [format!("adopt {restored}"), format!("delete {}", name_of(&berlin()))]
    );
}

#[test]
fn a_restored_profile_adopts_the_bindings_that_it_no_longer_wants() {
    let restored = names::profile_binding("canary", "uid-before-the-restore", &berlin());
    // Whether the Target exists, whether the Profile is being deleted, and the bindings that its status has counted.
    for (exists, terminating, counted, adopts) in [
        (true, false, 0, true),
        (true, false, 1, true),
        (true, true, 0, true),
        (true, true, 1, false),
        (false, false, 0, false),
        (false, true, 0, false),
    ] {
        let (mut cache, mut profile) = (Cache::default(), CachedProfile::from(&canary()));
        profile.meta.terminating = terminating;
        edit(&mut profile.status, |status| status.matched_targets = counted);
        cache.insert(profile.clone());
        if exists {
            cache.insert(a_target("edge", "berlin", "stable"));
        }
        add(&mut cache, &release_binding("edge", &restored, "berlin", "web"));
        let expected = Vec::from_iter(adopts.then(|| format!("adopt {restored}")));
        assert_eq!(orders(&cache, &berlin()), expected, "{exists} {terminating} {counted}");
        if terminating {
            assert_eq!(profile::has_restored(&cache, &profile), adopts, "{exists} {counted}");
        }
    }
}

#[test]
fn a_restored_profile_with_a_typo_in_its_selector_unbinds_nothing() {
    let (mut cache, mut profile) = (cache(), CachedProfile::from(&canary()));
    edit(&mut profile.status, |status| status.matched_targets = 0);
    cache.insert(profile.clone());
    cache.insert(a_target("edge", "berlin", "stable"));
    add(&mut cache, &made(&berlin(), "web"));
    assert_eq!(orders(&cache, &berlin()), [""; 0]);
    let status = profile::status(&cache, &profile, &Refusals::default(), at(1)).unwrap();
    assert_eq!(condition::find(&status.conditions, "Ready").unwrap().reason, "NoTargetSelected");
}

#[test]
fn a_deleted_profile_deletes_its_bindings() {
    let mut cache = cache();
    let mut moved = made(&berlin(), "web");
    moved.spec.target_ref.name = "hamburg".into();
    add(&mut cache, &moved);
    let mut going = CachedProfile::from(&canary());
    going.meta.terminating = true;
    cache.insert(going);
    assert_eq!(orders(&cache, &berlin()), Vec::<String>::new());
    assert_eq!(
        orders(&cache, &ObjectName::new("edge", "hamburg")),
        [format!("delete {}", name_of(&berlin()))],
        "also bindings to other Targets, and to Targets that do not exist"
    );
}

#[test]
fn an_invalid_selector_creates_and_deletes_no_bindings() {
    let mut cache = cache();
    let mut broken = canary();
    broken.metadata.generation = Some(GENERATION + 1);
    broken.spec.target_selector = invalid();
    cache.insert(CachedProfile::from(&broken));
    assert_eq!(orders(&cache, &berlin()), Vec::<String>::new());
    add(&mut cache, &made(&berlin(), "web"));
    assert_eq!(orders(&cache, &berlin()), Vec::<String>::new());
}

#[test]
fn bindings_of_other_owners_stay_unchanged() {
    let mut cache = cache();
    add(&mut cache, &release_binding("edge", "by-hand", "berlin", "web"));
    assert_eq!(orders(&cache, &berlin()), create());
    // A new Profile of the same name ignores the bindings of the earlier one, which the garbage collector deletes.
    let mut earlier = made(&berlin(), "web");
    earlier.metadata.owner_references.as_mut().unwrap()[0].uid = "earlier".into();
    add(&mut cache, &earlier);
    assert_eq!(
        orders(&cache, &berlin()),
        [format!("create {} of edge/canary to edge/web", second_name_of(&berlin()))]
    );
}

#[test]
fn targets_of_another_namespace_are_selected_with_a_grant() {
    let mut cache = cache();
    let there = ObjectName::new("far", "oslo");
    cache.insert(a_target("far", "oslo", "canary"));
    assert_eq!(orders(&cache, &there), Vec::<String>::new());
    let other = grant("far", "g", &[("Profile", "elsewhere"), ("Target", "edge")], &["Target"]);
    cache.insert(CachedGrant::from(&other));
    assert_eq!(orders(&cache, &there), Vec::<String>::new());
    cache.insert(CachedGrant::from(&grant("far", "g", &[("Profile", "edge")], &["Target"])));
    assert_eq!(orders(&cache, &there), [format!("create {} of edge/canary to edge/web", name_of(&there))]);
    add(&mut cache, &made(&there, "web"));
    assert_eq!(orders(&cache, &there), Vec::<String>::new());
    cache.remove::<CachedGrant>(&ObjectName::new("far", "g"));
    assert_eq!(orders(&cache, &there), [""; 0], "a grant that is withdrawn by mistake uninstalls nothing");
    cache.remove::<CachedTarget>(&there);
    assert_eq!(orders(&cache, &there), [format!("delete {}", name_of(&there))]);
}

#[test]
fn a_target_in_an_unwatched_namespace_stays_bound_until_the_profile_is_deleted() {
    let mut cache = cache();
    let there = ObjectName::new("far", "oslo");
    add(&mut cache, &made(&there, "web"));
    let deleted = [format!("delete {}", name_of(&there))];
    let edge: &[Arc<str>] = &["edge".into()];
    assert_eq!(
        orders_watching(&cache, &there, Some(edge)),
        [""; 0],
        "it is unknown whether the Target exists"
    );
    assert_eq!(orders_watching(&cache, &there, Some(&["edge".into(), "far".into()])), deleted);
    let mut going = CachedProfile::from(&canary());
    going.meta.terminating = true;
    cache.insert(going);
    assert_eq!(orders_watching(&cache, &there, Some(edge)), deleted);
}

#[test]
fn an_edited_selector_unbinds_targets_only_while_it_selects_another_one() {
    let mut cache = cache();
    add(&mut cache, &made(&berlin(), "web"));
    let mut edited = canary();
    edited.metadata.generation = Some(GENERATION + 1);
    edited.spec.target_selector.match_labels = Some(labels(&[("ring", "canaries")]));
    let mut edited = CachedProfile::from(&edited);
    let mut reconcile = |cache: &mut Cache| {
        if let Some(status) = profile::status(cache, &edited, &Refusals::default(), at(1)) {
            edited.status = Packed::of(&status);
        }
        cache.insert(edited.clone());
        condition::find(&edited.status.get().conditions, "Ready").unwrap().reason.clone()
    };
    for _ in 0..2 {
        assert_eq!(reconcile(&mut cache), "NoTargetSelected");
        assert_eq!(orders(&cache, &berlin()), [""; 0]);
    }
    cache.insert(a_target("edge", "oslo", "canaries"));
    assert_eq!(reconcile(&mut cache), "Bound");
    assert_eq!(orders(&cache, &berlin()), [format!("delete {}", name_of(&berlin()))]);
}

fn said(cache: &Cache) -> (i64, String, String) {
    let mut stored = (**cache.profiles.get(&ObjectName::new("edge", "canary")).unwrap()).clone();
    stored.status = Packed::default();
    let status = profile::status(cache, &stored, &Refusals::default(), at(1))
        .expect("a first status is always written");
    stored.status = Packed::of(&status);
    assert_eq!(
        profile::status(cache, &stored, &Refusals::default(), at(2)),
        None,
        "nothing is written twice"
    );
    let ready = &status.conditions[0];
    assert_eq!(ready.type_, "Ready");
    (status.matched_targets, format!("{} {}", ready.status, ready.reason), ready.message.clone())
}

#[test]
fn the_status_shows_the_number_of_bound_targets_and_why_others_are_not() {
    let mut cache = cache();
    assert_eq!((said(&cache).0, said(&cache).1.as_str()), (0, "True Bound"));
    add(&mut cache, &made(&berlin(), "web"));
    assert_eq!((said(&cache).0, said(&cache).1.as_str()), (1, "True Bound"));
    cache.remove::<CachedRelease>(&ObjectName::new("edge", "web"));
    let (bound, reason, message) = said(&cache);
    assert_eq!((bound, reason.as_str()), (1, "False ReleaseNotFound"));
    assert!(message.contains("Release edge/web does not exist"), "{message}");
    let mut broken = canary();
    broken.spec.target_selector = invalid();
    cache.insert(CachedProfile::from(&broken));
    let (_, reason, message) = said(&cache);
    assert_eq!(reason, "False InvalidSelector");
    assert!(
        message.starts_with("spec.targetSelector.matchExpressions[0] has the operator \"Near\""),
        "{message}"
    );
}

#[test]
fn the_status_reports_refused_bindings_until_they_exist() {
    let mut cache = cache();
    let mut play = Play::new(&cache);
    assert_eq!(play.say(&cache), "True Bound: The selected Targets are bound to Release edge/web");
    play.set("a", Some("a"));
    assert_eq!(play.say(&cache), "False BindingRefused: a");
    play.set("b", Some("b"));
    assert_eq!(play.say(&cache), "False BindingRefused: a; one more Target is affected");
    play.set("c", Some("c"));
    assert_eq!(play.say(&cache), "False BindingRefused: a; 2 more Targets are affected");
    for target in ["a", "b", "c"] {
        play.set(target, None);
    }
    assert!(play.say(&cache).starts_with("True Bound"), "none of them is selected");
    // The condition stays until the watch shows the binding.
    play.set("berlin", Some("berlin"));
    assert_eq!(play.say(&cache), "False BindingRefused: berlin");
    play.set("berlin", None);
    assert_eq!(play.say(&cache), "False BindingRefused: berlin");
    add(&mut cache, &made(&berlin(), "web"));
    assert!(play.say(&cache).starts_with("True Bound"));
    // A Target that waits for its binding does not count as refused.
    cache.remove::<CachedReleaseBinding>(&ObjectName::new("edge", name_of(&berlin())));
    assert!(play.say(&cache).starts_with("True Bound"));
}

/// A Profile whose process may restart.
struct Play {
    record: CachedProfile,
    refusals: Refusals,
}

impl Play {
    fn new(cache: &Cache) -> Self {
        let record = (**cache.profiles.get(&ObjectName::new("edge", "canary")).unwrap()).clone();
        Self { record, refusals: Refusals::default() }
    }

    fn set(&mut self, target: &str, cause: Option<&str>) {
        self.refusals.set(ObjectName::new("edge", target), cause.map(Into::into));
    }

    fn restart(&mut self) {
        self.refusals = Refusals::default();
    }

    /// Returns the status that is written, if any.
    fn pass(&mut self, cache: &Cache) -> Option<api::ProfileStatus> {
        self.refusals.refresh(cache, &self.record);
        profile::status(cache, &self.record, &self.refusals, at(1))
    }

    /// Returns the resulting condition.
    fn say(&mut self, cache: &Cache) -> String {
        let status = self.pass(cache).unwrap_or_else(|| self.record.status.get());
        self.record.status = Packed::of(&status);
        let ready = condition::find(&status.conditions, "Ready").unwrap();
        format!("{} {}: {}", ready.status, ready.reason, ready.message)
    }
}

#[test]
fn refused_bindings_cause_no_status_write_after_a_restart() {
    let mut cache = cache();
    let refused = ["berlin", "oslo", "rome"];
    let mut play = Play::new(&cache);
    for name in refused {
        cache.insert(a_target("edge", name, "canary"));
        play.set(name, Some(name));
    }
    let said = "False BindingRefused: berlin; 2 more Targets are affected";
    assert_eq!(play.say(&cache), said);
    // The order of the reports and of the first search does not matter.
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        for early in 0..=3 {
            play.restart();
            for (at, number) in order.into_iter().enumerate() {
                if at >= early {
                    assert_eq!(play.pass(&cache), None, "{order:?} {at}");
                }
                play.set(refused[number], Some(refused[number]));
            }
            assert_eq!(play.pass(&cache), None, "{order:?}");
        }
    }
    // Meanwhile one Target was bound and another is not selected any more. Neither causes a report.
    play.restart();
    assert_eq!(play.pass(&cache), None);
    add(&mut cache, &made(&ObjectName::new("edge", "oslo"), "web"));
    play.set("rome", Some("rome"));
    assert_eq!(play.say(&cache), said, "the cause for berlin is still missing");
    cache.insert(a_target("edge", "berlin", "stable"));
    assert_eq!(play.say(&cache), "False BindingRefused: rome");
    // The last Target is gone as well.
    play.restart();
    assert_eq!(play.say(&cache), "False BindingRefused: rome");
    let mut going = a_target("edge", "rome", "canary");
    going.meta.terminating = true;
    cache.insert(going);
    assert!(play.say(&cache).starts_with("True Bound"), "a terminating Target gets no binding");
}

#[test]
fn a_target_that_is_not_selected_any_more_wakes_a_profile_with_refused_bindings() {
    let mut cache = cache();
    let mut play = Play::new(&cache);
    play.set("berlin", Some("berlin"));
    play.say(&cache);
    let grant = CachedGrant::from(&grant("far", "g", &[("Profile", "edge")], &["Target"]));
    let (stable, canary) = (a_target("edge", "berlin", "stable"), a_target("edge", "berlin", "canary"));
    assert_eq!(affected(&cache, Some(&canary), Some(&stable)), ["ProfileBindings edge/berlin"]);
    assert_eq!(affected(&cache, Some(&grant), None), Vec::<String>::new());
    cache.insert(play.record.clone());
    let both = ["Profile edge/canary", "ProfileBindings edge/berlin"];
    assert_eq!(affected(&cache, Some(&canary), Some(&stable)), both);
    assert_eq!(affected(&cache, Some(&canary), None), both);
    assert_eq!(affected(&cache, Some(&grant), None), both[..1]);
}

fn affected<R: Triggers>(cache: &Cache, old: Option<&R>, new: Option<&R>) -> Vec<String> {
    let mut to = Affected::new();
    R::affected(cache, old, new, &mut to);
    to.iter().map(ToString::to_string).filter(|key| key.starts_with("Profile")).collect()
}

#[test]
fn a_label_affects_the_bindings_of_its_target_only_if_a_profile_selects_by_it() {
    let mut cache = cache();
    for number in 0..100 {
        cache.insert(a_target("edge", &format!("t{number}"), "canary"));
    }
    let (stable, canary) = (a_target("edge", "berlin", "stable"), a_target("edge", "berlin", "canary"));
    assert_eq!(affected(&cache, Some(&stable), Some(&canary)), ["ProfileBindings edge/berlin"]);
    let mut other = canary.clone();
    other.labels.insert("zone".into(), "a".into());
    assert_eq!(affected(&cache, Some(&canary), Some(&other)), Vec::<String>::new());
    assert_eq!(affected(&cache, None, Some(&stable)), Vec::<String>::new());
    assert_eq!(affected(&cache, None, Some(&canary)), ["ProfileBindings edge/berlin"]);
    assert_eq!(affected(&cache, Some(&canary), None), ["ProfileBindings edge/berlin"]);
}

#[test]
fn a_profile_affects_itself_and_all_targets_that_it_selects_or_binds() {
    let mut cache = cache();
    cache.insert(a_target("far", "oslo", "canary"));
    cache.insert(a_target("unrelated", "rome", "canary"));
    cache.insert(CachedGrant::from(&grant("far", "g", &[("Profile", "edge")], &["Target"])));
    add(&mut cache, &made(&ObjectName::new("left", "kyiv"), "web"));
    let all = [
        "Profile edge/canary",
        "ProfileBindings edge/berlin",
        "ProfileBindings far/oslo",
        "ProfileBindings left/kyiv",
    ];
    let old = CachedProfile::from(&canary());
    let mut new = old.clone();
    edit(&mut new.status, |status| status.matched_targets = 7);
    assert_eq!(affected(&cache, Some(&old), Some(&new)), Vec::<String>::new(), "its own status");
    new.meta.generation = 2;
    assert_eq!(affected(&cache, Some(&old), Some(&new)), all);
    let mut fresh = old.clone();
    fresh.meta.finalizers = vec![].into();
    assert_eq!(affected(&cache, Some(&fresh), Some(&old)), all, "now bindings can be created");
    let unheld = a_release("web", false);
    assert_eq!(
        affected(&cache, Some(&unheld), Some(&a_release("web", true))),
        all,
        "its Release has the finalizer"
    );
    assert_eq!(
        affected(&cache, Some(&a_release("other", false)), Some(&a_release("other", true))),
        Vec::<String>::new()
    );
    let grant = CachedGrant::from(&grant("far", "g", &[("Profile", "edge")], &["Target"]));
    assert_eq!(affected(&cache, Some(&grant), None), ["ProfileBindings far/oslo"]);
}

#[test]
fn a_changed_or_deleted_binding_is_restored() {
    let cache = cache();
    let binding = CachedReleaseBinding::from(&made(&berlin(), "web"));
    let both = ["Profile edge/canary", "ProfileBindings edge/berlin"];
    assert_eq!(affected(&cache, None, Some(&binding)), both, "the selection may have changed since");
    assert_eq!(affected(&cache, Some(&binding), None), both);
    let mut changed = binding.clone();
    changed.meta.generation = 2;
    assert_eq!(affected(&cache, Some(&binding), Some(&changed)), both);
    let mut stripped = made(&berlin(), "web");
    stripped.metadata.owner_references = None;
    let stripped = CachedReleaseBinding::from(&stripped);
    assert_eq!(affected(&cache, Some(&binding), Some(&stripped)), both, "it lost its owner");
    let mut written = binding.clone();
    written.meta.resource_version = "2".into();
    assert_eq!(affected(&cache, Some(&binding), Some(&written)), Vec::<String>::new());
}

proptest! {
    /// For any state of the cache: after all steps are taken there are no more, and bindings of other owners are
    /// unchanged.
    #[test]
    fn taking_all_steps_leaves_no_further_steps(
        ring in prop::sample::select(vec!["canary", "stable"]),
        exists: bool,
        held: bool,
        terminating: bool,
        bound in prop::sample::select(vec![None, Some("web"), Some("other")]),
    ) {
        let mut cache = cache();
        cache.insert(a_target("edge", "berlin", ring));
        if !exists {
            cache.remove::<CachedTarget>(&berlin());
        }
        cache.insert(a_release("web", held));
        let mut profile = CachedProfile::from(&canary());
        profile.meta.terminating = terminating;
        cache.insert(profile);
        add(&mut cache, &release_binding("edge", "by-hand", "berlin", "web"));
        if let Some(release) = bound {
            add(&mut cache, &made(&berlin(), release));
        }
        for order in profile::decide(&cache, &berlin(), None) {
            match order {
                BindingStep::Create { release, .. } => add(&mut cache, &made(&berlin(), &release.name)),
                BindingStep::Correct { release, binding, .. } => {
                    prop_assert!(&*binding.name.name != "by-hand");
                    add(&mut cache, &made(&berlin(), &release.name));
                }
                BindingStep::Delete { binding, .. } => {
                    prop_assert!(&*binding.name.name != "by-hand");
                    cache.remove::<CachedReleaseBinding>(&binding.name);
                }
                BindingStep::Adopt { .. } => prop_assert!(false, "nothing has lost its owner"),
            }
        }
        prop_assert_eq!(profile::decide(&cache, &berlin(), None), vec![]);
    }
}
