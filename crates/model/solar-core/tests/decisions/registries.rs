//! Whether a Registry can be used, and when that is checked.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use solar_api as api;
use solar_core::reference_grant::CachedGrant;
use solar_core::registry::{
    CachedRegistry, Checked, Extent, Memory, RegistryFinding, RegistryStep, Scope, next,
};
use solar_core::reporting::condition::Wanted;
use solar_core::store::cache::Cache;
use solar_core::targets::CachedTarget;
use solar_core::time::moment::Moment;

use crate::support::{at, grant, registry, target};

const INTERVAL: Duration = Duration::from_hours(1);
const SECRET: u64 = 7;

fn seconds(seconds: u64) -> Moment {
    Moment::START + Duration::from_secs(seconds)
}

fn charts() -> api::Registry {
    registry("platform", "charts", "registry.example.com")
}

fn with_target() -> Cache {
    let mut cache = Cache::default();
    cache.insert(CachedTarget::from(&target("platform", "berlin", "charts")));
    cache
}

fn in_berlin() -> Scope {
    Scope::Charts("platform/bootstrap-berlin".to_owned())
}

/// A registry with its actor's memory. Each write takes effect at once.
struct Play {
    cache: Cache,
    registry: api::Registry,
    memory: Memory,
    interval: Option<Duration>,
}

impl Play {
    fn new(cache: Cache, registry: api::Registry) -> Self {
        Self { cache, registry, memory: Memory::default(), interval: Some(INTERVAL) }
    }

    fn cached(&self) -> CachedRegistry {
        CachedRegistry::from(&self.registry)
    }

    /// Returns the next step that is not a write.
    fn step(&mut self, now: u64) -> RegistryStep {
        for _ in 0..2 {
            match next(&self.cache, &self.cached(), &self.memory, self.interval, seconds(now), at(1)) {
                RegistryStep::Write(conditions, _) => {
                    self.registry.status = Some(api::RegistryStatus { conditions, ..Default::default() });
                }
                step => return step,
            }
        }
        panic!("the status is written twice")
    }

    /// Performs the check that is due `now`.
    fn check(&mut self, now: u64, finding: &RegistryFinding) {
        let RegistryStep::Check(scope, extent) = self.step(now) else { panic!("no check is due") };
        let checked = Checked::new(&self.cached(), &scope, extent, finding, SECRET);
        self.memory.checked(checked, seconds(now), INTERVAL, 0.0);
    }

    fn ready(&self) -> String {
        let conditions = self.registry.status.iter().flat_map(|status| &status.conditions);
        let ready = conditions.clone().find(|condition| condition.type_ == "Ready");
        ready.map(|ready| format!("{} {}", ready.status, ready.reason)).unwrap_or_default()
    }
}

#[test]
fn each_finding_has_its_reason_and_only_a_missing_deletion_leaves_the_registry_ready() {
    let cause = || "the cause".to_owned();
    let table = [
        (RegistryFinding::Works, "True Ready", ""),
        (RegistryFinding::NoDeletion(cause()), "True DeletionUnsupported", ""),
        (RegistryFinding::Unreachable(cause().into()), "False Unreachable", "Reconciling"),
        (RegistryFinding::NoLogin(cause()), "False LoginFailed", "Reconciling"),
        (RegistryFinding::NoPush(cause()), "False PushFailed", "Reconciling"),
        (RegistryFinding::DeletionRefused(cause()), "False DeletionFailed", "Reconciling"),
    ];
    for (finding, ready, progress) in table {
        let mut play = Play::new(with_target(), charts());
        play.check(0, &finding);
        play.step(0);
        assert_eq!(play.ready(), ready, "{finding:?}");
        let conditions = play.registry.status.unwrap().conditions;
        let others: Vec<&str> = conditions.iter().skip(1).map(|it| &*it.type_).collect();
        assert_eq!(others.join(" "), progress, "{finding:?}");
        assert_eq!(
            conditions[0].message.contains("the cause"),
            finding != RegistryFinding::Works,
            "{finding:?}"
        );
    }
}

#[test]
fn push_and_deletion_are_only_checked_if_a_target_may_render_to_the_registry() {
    let scope = |cache: &Cache| Scope::of(cache, &CachedRegistry::from(&charts()));
    assert_eq!(scope(&Cache::default()), Scope::Login);
    assert_eq!(scope(&with_target()), in_berlin());
    let mut elsewhere = Cache::default();
    elsewhere.insert(CachedTarget::from(&target("edge", "hamburg", "platform/charts")));
    assert_eq!(scope(&elsewhere), Scope::Login, "the Target has no grant");
    elsewhere.insert(CachedGrant::from(&grant("platform", "g", &[("Target", "edge")], &["Registry"])));
    assert_eq!(scope(&elsewhere), Scope::Charts("edge/bootstrap-hamburg".to_owned()));
    let below = CachedRegistry::from(&registry("platform", "charts", "registry.example.com/team/charts"));
    assert_eq!(Scope::of(&elsewhere, &below), Scope::Charts("team/charts/edge/bootstrap-hamburg".to_owned()));
}

#[test]
fn a_registry_is_checked_once_an_hour_and_its_secret_is_read_every_five_minutes() {
    let mut play = Play::new(with_target(), charts());
    play.check(0, &RegistryFinding::Works);
    assert_eq!(play.step(0), RegistryStep::Wait(Some(seconds(300))));
    assert_eq!(play.step(300), RegistryStep::Check(in_berlin(), Extent::IfNewSecret(SECRET)));
    play.memory.same_secret(seconds(300));
    assert_eq!(play.step(300), RegistryStep::Wait(Some(seconds(600))));
    assert_eq!(
        play.step(3_600),
        RegistryStep::Check(in_berlin(), Extent::WithoutPush(SECRET)),
        "it worked before"
    );
    play.memory.running = true;
    assert_eq!(play.step(3_600), RegistryStep::Wait(None), "the check is running");
}

#[test]
fn failed_checks_are_repeated_after_five_seconds_to_five_minutes() {
    let mut play = Play::new(with_target(), charts());
    let mut now = 0;
    for wait in [5, 10, 20, 40, 80, 160, 300, 300] {
        play.check(now, &RegistryFinding::Unreachable("away".to_owned().into()));
        now += wait;
        assert_eq!(play.step(now - 1), RegistryStep::Wait(Some(seconds(now))));
        assert_eq!(play.step(now), RegistryStep::Check(in_berlin(), Extent::Full));
    }
    play.check(now, &RegistryFinding::Works);
    play.step(now);
    assert_eq!(play.ready(), "True Ready");
    play.check(now + 3_600, &RegistryFinding::Unreachable("away".to_owned().into()));
    assert_eq!(play.step(now + 3_600), RegistryStep::Wait(Some(seconds(now + 3_605))), "it starts over");
}

/// The registry may refuse pushes to some repositories only.
#[test]
fn refused_pushes_cause_fewer_and_fewer_checks_as_long_as_these_succeed() {
    let mut play = Play::new(with_target(), charts());
    play.check(0, &RegistryFinding::Works);
    let mut now = 0;
    for wait in [10, 20, 40, 80] {
        play.memory.used(false, seconds(now + wait - 1));
        assert!(matches!(play.step(now + wait - 1), RegistryStep::Wait(_)), "{wait}");
        now += wait;
        assert_eq!(play.step(now), RegistryStep::Check(in_berlin(), Extent::WithManifest));
        play.check(now, &RegistryFinding::Works);
    }
    play.memory.used(false, seconds(now + 160));
    play.check(now + 160, &RegistryFinding::NoDeletion("the cause".to_owned()));
    play.memory.used(false, seconds(now + 170));
    assert_eq!(
        play.step(now + 170),
        RegistryStep::Check(in_berlin(), Extent::WithManifest),
        "the result has changed"
    );
}

#[test]
fn successful_pushes_cause_no_check_if_only_deletion_fails() {
    let mut play = Play::new(with_target(), charts());
    for now in [0, 5, 15, 35] {
        play.check(now, &RegistryFinding::DeletionRefused("the cause".to_owned()));
    }
    play.memory.used(true, seconds(60));
    assert_eq!(play.step(60), RegistryStep::Wait(Some(seconds(75))));
    assert_eq!(play.step(75), RegistryStep::Check(in_berlin(), Extent::WithoutPush(SECRET)));
}

#[test]
fn a_check_without_a_result_is_repeated_with_delays() {
    let mut play = Play::new(with_target(), charts());
    for (now, due) in [(0, 5), (5, 15), (15, 35)] {
        assert_eq!(play.step(now), RegistryStep::Check(in_berlin(), Extent::Full));
        play.memory.died(seconds(now), 0.0);
        assert_eq!(play.step(now), RegistryStep::Wait(Some(seconds(due))));
    }
}

#[test]
fn a_changed_spec_another_object_and_the_first_target_lead_to_a_check_at_once() {
    let changes: [fn(&mut Play); 3] = [
        |play| play.registry.metadata.generation = Some(2),
        |play| play.registry.metadata.uid = Some("another".to_owned()),
        |play| play.cache = with_target(),
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut play = Play::new(Cache::default(), charts());
        play.check(0, &RegistryFinding::Works);
        assert!(matches!(play.step(1), RegistryStep::Wait(Some(_))), "{number}");
        change(&mut play);
        assert!(matches!(play.step(1), RegistryStep::Check(_, Extent::Full)), "{number}");
    }
}

#[test]
fn nothing_is_checked_if_the_spec_is_wrong_there_is_no_login_or_the_checks_are_off() {
    let mut invalid = charts();
    invalid.spec.hostname = "not a host".to_owned();
    let mut without_secret = charts();
    without_secret.spec.solar_secret_ref = None;
    let table = [
        (with_target(), invalid, Some(INTERVAL), "False InvalidHostname"),
        (with_target(), without_secret.clone(), Some(INTERVAL), "False MissingSolarSecretRef"),
        (Cache::default(), without_secret, Some(INTERVAL), "True NotChecked"),
        (with_target(), charts(), None, "True NotChecked"),
    ];
    for (cache, registry, interval, ready) in table {
        let mut play = Play::new(cache, registry);
        play.interval = interval;
        assert_eq!(play.step(0), RegistryStep::Wait(None), "{ready}");
        assert_eq!(play.ready(), ready);
    }
}

#[test]
fn a_registry_that_is_being_deleted_keeps_its_conditions() {
    let mut play = Play::new(with_target(), charts());
    play.registry.metadata.deletion_timestamp = Some(Time(at(1)));
    let blocked: Condition = Wanted::yes("DeletionBlocked", "InUse", "").condition(1, Time(at(1)));
    play.registry.status = Some(api::RegistryStatus { conditions: vec![blocked], ..Default::default() });
    assert_eq!(play.step(0), RegistryStep::Wait(None));
    assert_eq!(play.ready(), "");
}

#[test]
fn a_registry_is_not_ready_while_its_signing_secret_cannot_be_used() {
    let mut signing = charts();
    signing.spec.signing_secret_ref = serde_json::from_value(serde_json::json!({ "name": "keys" })).unwrap();
    let mut play = Play::new(with_target(), signing);
    play.check(0, &RegistryFinding::Works);
    for (interval, fault, ready) in [
        (Some(INTERVAL), Some("it does not exist"), "False PushFailed"),
        (Some(INTERVAL), None, "True Ready"),
        (None, Some("it does not exist"), "False PushFailed"),
        (None, None, "True NotChecked"),
    ] {
        play.interval = interval;
        play.memory.signing_fault = fault.map(str::to_owned);
        play.step(1);
        assert_eq!(play.ready(), ready, "{interval:?} {fault:?}");
    }
}
