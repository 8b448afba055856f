//! The condition `Available` for each finding, the times of checks, and what the actor remembers.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use proptest::prelude::*;
use solar_api::ComponentVersionStatus;
use solar_core::access::hostname::Hostname;
use solar_core::component::CachedComponent;
use solar_core::component_version::CachedComponentVersion;
use solar_core::component_version::availability::{
    AvailabilityFinding, AvailabilityOptions, AvailabilityStep, Checked, Judged, Lane, Memory, Now, Turns,
    judge, next, subject,
};
use solar_core::naming::object::ObjectName;
use solar_core::registry::CachedRegistry;
use solar_core::store::cache::Cache;
use solar_core::store::packed::Packed;
use solar_core::time::moment::Moment;
use solar_core::time::schedule::{next_time, phase};

use crate::support::{at, component_version, edit, meta, moment, registry};

const GRACE: Duration = Duration::from_secs(900);
const INTERVAL: Duration = Duration::from_secs(300);
const OPTIONS: AvailabilityOptions = AvailabilityOptions { interval: INTERVAL, grace: GRACE };
const DIGEST: &str = "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
const REFERENCE: &str = "descriptors.example/component-descriptors/acme.org/web@sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

/// A condition about [`REFERENCE`] since second 100, with the start of its grace period.
fn status(available: Option<(&str, &str)>, since: Option<i64>) -> ComponentVersionStatus {
    let condition = available.map(|(status, reason)| Condition {
        last_transition_time: Time(at(100)),
        message: "any text".to_owned(),
        observed_generation: Some(1),
        reason: reason.to_owned(),
        status: status.to_owned(),
        type_: "Available".to_owned(),
    });
    ComponentVersionStatus {
        conditions: condition.into_iter().collect(),
        descriptor_missing_since: since.map(|since| Time(at(since))),
        missing_descriptor: matches!(available, Some(PENDING | MISSING)).then(|| REFERENCE.to_owned()),
        observed_recheck: None,
        tag_digest: None,
        observed_generation: None,
    }
}

fn judged(finding: &AvailabilityFinding, now: Timestamp) -> Judged<'_> {
    Judged { finding, reference: REFERENCE, at: now, seen_missing_for: None, generation: 1 }
}

fn short(status: &ComponentVersionStatus) -> (String, String, Option<i64>) {
    let condition = &status.conditions[0];
    let since = status.descriptor_missing_since.as_ref().map(|since| since.0.as_second());
    (condition.status.clone(), condition.reason.clone(), since)
}

const AVAILABLE: (&str, &str) = ("True", "DescriptorAvailable");
const PENDING: (&str, &str) = ("Unknown", "DescriptorMissingPending");
const MISSING: (&str, &str) = ("False", "DescriptorMissing");
const UNREACHABLE: (&str, &str) = ("Unknown", "RegistryUnreachable");
const NO_DIGEST: (&str, &str) = ("Unknown", "NoDigest");
const NOT_CONFIGURED: (&str, &str) = ("Unknown", "RegistryNotConfigured");
const ALL: [Option<(&str, &str)>; 7] = [
    None,
    Some(AVAILABLE),
    Some(PENDING),
    Some(MISSING),
    Some(UNREACHABLE),
    Some(NO_DIGEST),
    Some(NOT_CONFIGURED),
];

/// The condition for each finding except 404, whatever the status was. It ends the grace period.
fn always(finding: &AvailabilityFinding, wanted: (&str, &str)) {
    for before in ALL {
        let since = (before == Some(PENDING)).then_some(0);
        let status = judge(&status(before, since), judged(finding, at(10_000)), GRACE);
        assert_eq!(short(&status), (wanted.0.into(), wanted.1.into(), None), "{before:?}");
        assert_eq!(status.missing_descriptor, None);
    }
}

#[test]
fn a_manifest_makes_the_version_available_whatever_the_status_was() {
    always(&AvailabilityFinding::Present, AVAILABLE);
}

#[test]
fn the_first_404_starts_the_grace_period() {
    for before in [None, Some(AVAILABLE), Some(UNREACHABLE), Some(NO_DIGEST), Some(NOT_CONFIGURED)] {
        let next = judge(&status(before, None), judged(&AvailabilityFinding::Absent, at(10_000)), GRACE);
        assert_eq!(short(&next), (PENDING.0.into(), PENDING.1.into(), Some(10_000)), "{before:?}");
    }
}

#[test]
fn a_404_within_the_grace_period_changes_nothing() {
    let before = status(Some(PENDING), Some(10_000));
    for now in [at(10_000), at(10_899), Timestamp::new(10_899, 999_999_999).unwrap()] {
        assert_eq!(judge(&before, judged(&AvailabilityFinding::Absent, now), GRACE), before, "{now}");
    }
}

#[test]
fn a_404_before_the_start_of_the_grace_period_starts_it_again() {
    // The clock was a year ahead at the start of the grace period, and was set back.
    let before = status(Some(PENDING), Some(31_000_000));
    let next = judge(&before, judged(&AvailabilityFinding::Absent, at(10_000)), GRACE);
    assert_eq!(short(&next), (PENDING.0.into(), PENDING.1.into(), Some(10_000)));
    assert_eq!(next.conditions[0].last_transition_time.0, at(100));
    // A rounded start is less than a second ahead, and is kept.
    let rounded = status(Some(PENDING), Some(10_000));
    let early = Timestamp::new(9_999, 500_000_000).unwrap();
    assert_eq!(judge(&rounded, judged(&AvailabilityFinding::Absent, early), GRACE), rounded);
}

#[test]
fn a_404_after_the_grace_period_makes_the_version_unavailable() {
    for now in [at(10_900), at(20_000)] {
        let next =
            judge(&status(Some(PENDING), Some(10_000)), judged(&AvailabilityFinding::Absent, now), GRACE);
        assert_eq!(short(&next), (MISSING.0.into(), MISSING.1.into(), None));
        assert_eq!(next.conditions[0].last_transition_time.0, now);
        assert!(next.conditions[0].message.contains(REFERENCE), "{next:?}");
    }
}

#[test]
fn a_404_changes_nothing_while_the_version_is_unavailable() {
    let before = status(Some(MISSING), None);
    assert_eq!(judge(&before, judged(&AvailabilityFinding::Absent, at(90_000)), GRACE), before);
}

#[test]
fn any_other_error_means_unreachable_whatever_the_status_was() {
    always(&AvailabilityFinding::Failed("503".into()), UNREACHABLE);
}

#[test]
fn a_missing_digest_is_reported_whatever_the_status_was() {
    always(&AvailabilityFinding::NoDigest("none".into()), NO_DIGEST);
}

#[test]
fn a_missing_registry_is_reported_whatever_the_status_was() {
    always(&AvailabilityFinding::NoRegistry("none".into()), NOT_CONFIGURED);
}

#[test]
fn a_condition_about_another_reference_does_not_count() {
    let other = "descriptors.example/component-descriptors/acme.org/web@sha256:other";
    for before in [status(Some(PENDING), Some(0)), status(Some(MISSING), None)] {
        let judged = Judged { reference: other, ..judged(&AvailabilityFinding::Absent, at(50_000)) };
        let next = judge(&before, judged, GRACE);
        assert_eq!(short(&next), (PENDING.0.into(), PENDING.1.into(), Some(50_000)), "{before:?}");
    }
}

#[test]
fn a_status_that_names_no_descriptor_counts_for_its_observed_generation() {
    let named = status(Some(PENDING), Some(10_000));
    let before = ComponentVersionStatus { missing_descriptor: None, ..named.clone() };
    assert_eq!(judge(&before, judged(&AvailabilityFinding::Absent, at(10_001)), GRACE), named);
    let red = judge(&before, judged(&AvailabilityFinding::Absent, at(10_900)), GRACE);
    assert_eq!(short(&red).0, "False");
    let edited = Judged { generation: 2, ..judged(&AvailabilityFinding::Absent, at(10_900)) };
    assert_eq!(short(&judge(&before, edited, GRACE)), (PENDING.0.into(), PENDING.1.into(), Some(10_900)));
}

#[test]
fn a_pending_condition_without_a_start_begins_again() {
    let next = judge(&status(Some(PENDING), None), judged(&AvailabilityFinding::Absent, at(50_000)), GRACE);
    assert_eq!(short(&next), (PENDING.0.into(), PENDING.1.into(), Some(50_000)));
}

#[test]
fn a_new_reason_keeps_the_transition_time_and_the_grace_period_has_its_own_start() {
    let before = status(Some(UNREACHABLE), None);
    let next = judge(&before, judged(&AvailabilityFinding::Absent, at(10_000)), GRACE);
    assert_eq!(next.conditions[0].last_transition_time.0, at(100), "Unknown stays Unknown");
    assert_eq!(next.descriptor_missing_since, Some(Time(at(10_000))));
}

#[test]
fn the_start_is_rounded_up_so_that_no_fraction_of_the_grace_period_is_lost() {
    let start = Timestamp::new(10_000, 1).unwrap();
    let pending = judge(&status(None, None), judged(&AvailabilityFinding::Absent, start), GRACE);
    assert_eq!(pending.descriptor_missing_since, Some(Time(at(10_001))));
    let early = judged(&AvailabilityFinding::Absent, start.checked_add(GRACE).unwrap());
    assert_eq!(judge(&pending, early, GRACE), pending);
    assert_eq!(short(&judge(&pending, judged(&AvailabilityFinding::Absent, at(10_901)), GRACE)).0, "False");
}

#[test]
fn setting_the_wall_clock_forward_does_not_shorten_the_grace_period() {
    // The grace period started while the clock was an hour behind.
    let before = status(Some(PENDING), Some(10_000));
    let seen = |seconds| Judged {
        seen_missing_for: Some(Duration::from_secs(seconds)),
        ..judged(&AvailabilityFinding::Absent, at(13_600))
    };
    assert_eq!(judge(&before, seen(300), GRACE), before);
    assert_eq!(short(&judge(&before, seen(900), GRACE)).0, "False");
}

#[test]
fn the_observed_generation_is_that_of_the_checked_spec() {
    for (finding, before) in
        [(AvailabilityFinding::Absent, Some(PENDING)), (AvailabilityFinding::Absent, Some(MISSING))]
    {
        let before = status(before, Some(10_000));
        let judged = Judged { generation: 7, ..judged(&finding, at(10_001)) };
        let next = judge(&before, judged, GRACE);
        assert_eq!(next.conditions[0].observed_generation, Some(7));
        assert_eq!(short(&next), short(&before));
    }
}

#[test]
fn a_phase_is_fixed_by_the_uid_and_less_than_the_interval() {
    // The first sixteen digits of `printf uid-1 | sha256sum`.
    assert_eq!(phase("uid-1", INTERVAL), Duration::from_millis(0x4a49_acf8_a6bd_7277_u64 % 300_000));
    assert_eq!(phase("uid-1", Duration::ZERO), Duration::ZERO);
}

#[test]
fn check_times_of_many_objects_are_spread_evenly() {
    let mut counts = [0_u32; 10];
    for number in 0..10_000 {
        let phase = phase(&format!("uid-{number}"), INTERVAL);
        counts[usize::try_from(phase.as_secs() / 30).unwrap()] += 1;
    }
    assert!(counts.iter().all(|count| (850..1_150).contains(count)), "{counts:?}");
}

#[test]
fn check_times_are_one_interval_apart_whenever_they_are_computed() {
    let first = next_time("uid-1", at(1_000_000), INTERVAL);
    let wait = first.duration_since(at(1_000_000));
    assert!(wait > SignedDuration::ZERO && wait <= SignedDuration::from_secs(300), "{wait}");
    let just_before = first.checked_sub(Duration::from_millis(1)).unwrap();
    assert_eq!(next_time("uid-1", just_before, INTERVAL), first);
    assert_eq!(next_time("uid-1", first, INTERVAL), first.checked_add(INTERVAL).unwrap());
}

fn cache(host: Option<&str>) -> Cache {
    let mut cache = Cache::default();
    if let Some(host) = host {
        cache.insert(CachedRegistry::from(&registry("edge", "b-descriptors", host)));
        cache.insert(CachedRegistry::from(&registry("edge", "a-descriptors", host)));
    }
    let spec = solar_api::ComponentSpec {
        semver: None,
        package: None,
        helm_repository: None,
        scheme: "oci".into(),
        registry: "https://Component.example:443/".into(),
        repository: "some/where/component-descriptors/acme.org/from-component".into(),
    };
    let component = solar_api::Component { status: None, metadata: meta("edge", "web"), spec };
    cache.insert(CachedComponent::from(&component));
    cache
}

fn version(change: impl FnOnce(&mut solar_api::ComponentVersion)) -> CachedComponentVersion {
    let mut version = component_version("edge", "web-1", "web");
    version.spec.registry = Some("descriptors.example".into());
    version.spec.component_name = Some("acme.org/web".into());
    version.spec.digest = Some(DIGEST.into());
    change(&mut version);
    CachedComponentVersion::from(&version)
}

#[test]
fn the_reference_consists_of_registry_namespace_name_and_digest() {
    let cache = cache(Some("descriptors.example"));
    let of = |change: fn(&mut solar_api::ComponentVersion)| subject(&cache, &version(change)).unwrap();
    let plain = of(|_| {});
    assert_eq!(plain.reference(), REFERENCE);
    assert_eq!(plain.registry, ObjectName::new("edge", "a-descriptors"), "the first name of several");
    let spaced = of(|version| version.spec.namespace = Some(String::new()));
    assert_eq!(spaced, plain, "an empty namespace counts as absent");
    let prefixed = of(|version| version.spec.namespace = Some("acme/prod".into()));
    assert_eq!(&*prefixed.repository, "acme/prod/component-descriptors/acme.org/web");
    let decorated = of(|version| version.spec.registry = Some("oci://DESCRIPTORS.example/".into()));
    assert_eq!(decorated, plain, "hosts are normalised");
    let derived = of(|version| version.spec.component_name = None);
    assert_eq!(&*derived.repository, "component-descriptors/acme.org/from-component");
}

#[test]
fn the_descriptor_name_is_taken_from_the_repository_of_the_component() {
    let of = |repository: &str| {
        let mut cache = cache(Some("descriptors.example"));
        let spec = solar_api::ComponentSpec {
            semver: None,
            package: None,
            helm_repository: None,
            scheme: "oci".into(),
            registry: "descriptors.example".into(),
            repository: repository.into(),
        };
        cache.insert(CachedComponent::from(&solar_api::Component {
            status: None,
            metadata: meta("edge", "web"),
            spec,
        }));
        subject(&cache, &version(|version| version.spec.component_name = None)).map(|found| found.repository)
    };
    for (repository, expected) in [
        ("component-descriptors/acme.org/web", "component-descriptors/acme.org/web"),
        ("/some/component-descriptors/web/", "some/component-descriptors/web"),
        (
            "component-descriptors-old/component-descriptors/web",
            "component-descriptors-old/component-descriptors/web",
        ),
    ] {
        assert_eq!(&*of(repository).unwrap(), expected, "{repository}");
    }
    for repository in
        ["web", "component-descriptors", "some/component-descriptors/", "my-component-descriptors/web"]
    {
        assert!(
            matches!(of(repository), Err(AvailabilityFinding::Failed(why)) if why.contains("set spec.componentName"))
        );
    }
}

#[test]
fn the_prefix_of_the_component_applies_to_its_own_name_unless_the_version_has_a_namespace() {
    let cache = cache(Some("component.example"));
    for (namespace, name, expected) in [
        (None, None, "some/where/component-descriptors/acme.org/from-component"),
        (None, Some("acme.org/from-component"), "some/where/component-descriptors/acme.org/from-component"),
        (None, Some("acme.org/other"), "component-descriptors/acme.org/other"),
        (Some("own"), None, "own/component-descriptors/acme.org/from-component"),
    ] {
        let version = version(|version| {
            version.spec.registry = None;
            version.spec.namespace = namespace.map(Into::into);
            version.spec.component_name = name.map(Into::into);
        });
        assert_eq!(&*subject(&cache, &version).unwrap().repository, expected);
    }
}

#[test]
fn the_registry_with_the_longest_path_around_the_descriptor_has_its_credentials() {
    let mut cache = cache(None);
    for (name, hostname) in
        [("a", "r.example/acme"), ("b", "r.example/acme/prod"), ("c", "r.example/acme/pro")]
    {
        cache.insert(CachedRegistry::from(&registry("edge", name, hostname)));
    }
    for (named, namespace, expected) in [
        ("r.example/acme/prod", "", Some("b acme/prod/component-descriptors/acme.org/web")),
        ("r.example", "acme/prod/eu", Some("b acme/prod/eu/component-descriptors/acme.org/web")),
        ("r.example/acme", "production", Some("a acme/production/component-descriptors/acme.org/web")),
        ("r.example", "other", None),
    ] {
        let version = version(|version| {
            version.spec.registry = Some(named.into());
            version.spec.namespace = Some(namespace.into());
        });
        let found = subject(&cache, &version).map(|it| format!("{} {}", it.registry.name, it.repository));
        assert_eq!(found.as_deref().ok(), expected, "{named} {namespace}");
    }
}

#[test]
fn the_prefix_is_what_precedes_the_name_in_the_repository_unless_the_namespace_is_set() {
    let cache = cache(Some("descriptors.example"));
    for (repository, namespace, wanted) in [
        ("ocm/acme.org/web", None, Some("ocm/")),
        ("/a/b/acme.org/web/", None, Some("a/b/")),
        ("acme.org/web", None, Some("")),
        ("", None, Some("")),
        ("ocm/component-descriptors/acme.org/web", None, Some("ocm/")),
        ("ocm/acme.org/web", Some("other"), Some("other/")),
        ("ocm/not-acme.org/web", None, None),
        ("ocm", None, None),
    ] {
        let version = version(|version| {
            version.spec.component_ref.name.clear();
            version.spec.repository = Some(repository.into());
            version.spec.namespace = namespace.map(Into::into);
        });
        let wanted = wanted.map(|prefix| format!("{prefix}component-descriptors/acme.org/web")).ok_or_else(|| {
            AvailabilityFinding::Failed(format!(
                "spec.repository {repository:?} does not end with the component name \"acme.org/web\": correct one of them"
            ))
        });
        assert_eq!(subject(&cache, &version).map(|it| it.repository.to_string()), wanted, "{repository}");
    }
}

#[test]
fn a_version_without_a_reference_belongs_to_the_component_that_discovery_would_create() {
    for (reference, wanted) in [("web", ("web", true)), ("", ("acme-org-web", false))] {
        let version = version(|version| version.spec.component_ref.name = reference.into());
        assert_eq!((&*version.component.name, version.needs_component), wanted);
    }
}

#[test]
fn a_registry_of_another_namespace_does_not_count() {
    let mut cache = cache(None);
    cache.insert(CachedRegistry::from(&registry("other", "r", "descriptors.example")));
    let finding = subject(&cache, &version(|_| {})).unwrap_err();
    assert_eq!(finding.label(), "not_configured", "{finding:?}");
}

#[test]
fn the_registry_falls_back_to_the_components() {
    let cache = cache(Some("component.example"));
    let found = subject(&cache, &version(|version| version.spec.registry = None)).unwrap();
    assert_eq!(&*found.host, "component.example");
}

#[test]
fn the_mark_depends_on_the_spec_of_the_registry_and_not_on_its_status() {
    let plain = cache(Some("descriptors.example"));
    let mark = |cache: &Cache| subject(cache, &version(|_| {})).unwrap().mark;
    let mut changed = registry("edge", "a-descriptors", "descriptors.example");
    changed.metadata.resource_version = Some("2".into());
    let mut told = cache(Some("descriptors.example"));
    told.insert(CachedRegistry::from(&changed));
    assert_eq!(mark(&plain), mark(&told));
    changed.metadata.generation = Some(2);
    told.insert(CachedRegistry::from(&changed));
    assert_ne!(mark(&plain), mark(&told));
}

#[test]
fn invalid_input_is_a_finding_that_names_the_fault() {
    type Change = fn(&mut solar_api::ComponentVersion);
    let rows: [(Change, &str, &str); 10] = [
        (|v| v.spec.digest = None, "no_digest", "spec.digest is not set"),
        (|v| v.spec.digest = Some(" ".into()), "no_digest", "spec.digest is not set"),
        (|v| v.spec.digest = Some("latest".into()), "no_digest", "\"latest\" is not a digest"),
        (|v| v.spec.digest = Some(DIGEST.to_uppercase()), "no_digest", "is not a digest"),
        (|v| v.spec.registry = Some("descriptors.example//path".into()), "unreachable", "the path"),
        (|v| v.spec.registry = Some("two words".into()), "unreachable", "white space"),
        (|v| v.spec.registry = Some("ftp://descriptors.example".into()), "unreachable", "contains a scheme"),
        (|v| v.spec.registry = Some("other.example".into()), "not_configured", "other.example"),
        (
            |v| {
                v.spec.component_ref.name = "gone".into();
                v.spec.component_name = None;
            },
            "unreachable",
            "Component edge/gone does not exist",
        ),
        (
            |v| {
                v.spec.component_ref.name = "gone".into();
                v.spec.registry = None;
            },
            "not_configured",
            "Component edge/gone does not exist",
        ),
    ];
    let cache = cache(Some("descriptors.example"));
    for (change, label, says) in rows {
        let finding = subject(&cache, &version(change)).unwrap_err();
        assert_eq!(finding.label(), label, "{finding:?}");
        let (AvailabilityFinding::NoDigest(why)
        | AvailabilityFinding::NoRegistry(why)
        | AvailabilityFinding::Failed(why)) = &finding
        else {
            panic!("{finding:?}")
        };
        assert!(why.contains(says), "{why}");
    }
}

/// A version with a simulated actor: its requests are answered and its status writes stored.
struct Play {
    cache: Cache,
    version: CachedComponentVersion,
    memory: Memory,
    moment: Moment,
    began: Moment,
    /// Wall time at the start of the process.
    wall: Timestamp,
    writes: usize,
    /// Whether a requested check has not ended.
    waits: bool,
}

impl Play {
    fn new(status: ComponentVersionStatus) -> Self {
        let version = version(|version| version.status = Some(status));
        Self {
            cache: cache(Some("descriptors.example")),
            version,
            memory: Memory::default(),
            moment: Moment::START,
            began: Moment::START,
            wall: at(1_000_000),
            writes: 0,
            waits: false,
        }
    }

    fn now(&self) -> Now {
        let wall = self.wall.checked_add(self.moment.since_start()).unwrap();
        Now { moment: self.moment, began: self.began, wall }
    }

    fn step(&mut self) -> AvailabilityStep {
        let subject = subject(&self.cache, &self.version);
        let now = self.now();
        next(&self.version, &subject, &mut self.memory, now, &OPTIONS)
    }

    /// Writes every due status and returns the next other step.
    fn settle(&mut self) -> AvailabilityStep {
        for _ in 0..3 {
            match self.step() {
                AvailabilityStep::Write(status) => {
                    self.version.status = Packed::of(&status);
                    self.writes += 1;
                    self.memory.written();
                }
                step => {
                    self.waits |= matches!(step, AvailabilityStep::Ask { .. });
                    return step;
                }
            }
        }
        panic!("it writes again and again: {:?}", self.version.status)
    }

    fn asks(&mut self) -> bool {
        matches!(self.settle(), AvailabilityStep::Ask { .. })
    }

    /// Ends the requested check with this finding.
    fn result(&mut self, finding: AvailabilityFinding) -> AvailabilityStep {
        let subject = subject(&self.cache, &self.version).unwrap();
        let (at, wall) = (self.moment, self.now().wall);
        let recheck = self.version.recheck.clone();
        self.waits = false;
        self.memory.checked(Checked { mark: subject.mark, recheck, finding, at, wall });
        self.settle()
    }

    /// Restarts the process. Only the status is kept.
    fn restart(&mut self) {
        self.wall = self.now().wall;
        self.moment = Moment::START;
        self.began = Moment::START;
        self.memory = Memory::default();
        self.waits = false;
    }

    fn wait(&mut self, time: Duration) {
        self.moment += time;
    }

    fn observed(&self) -> Option<String> {
        self.version.status.get().observed_recheck
    }

    fn reason(&self) -> String {
        self.version.status.get().conditions.remove(0).reason
    }
}

fn until(step: &AvailabilityStep) -> Moment {
    match step {
        AvailabilityStep::Wait(Some(until)) => *until,
        step => panic!("{step:?}"),
    }
}

#[test]
fn a_new_version_is_checked_at_once_and_then_periodically() {
    let mut play = Play::new(status(None, None));
    assert!(play.asks());
    assert!(matches!(play.settle(), AvailabilityStep::Wait(Some(_))), "it asks once at a time");
    let first = until(&play.result(AvailabilityFinding::Present));
    assert_eq!((&*play.reason(), play.writes), ("DescriptorAvailable", 1));
    assert!(first <= Moment::START + INTERVAL);
    play.moment = first;
    assert!(play.asks());
    let second = until(&play.result(AvailabilityFinding::Present));
    assert_eq!(
        (second.duration_since(first), play.writes),
        (INTERVAL, 1),
        "nothing is written for a check that changes nothing"
    );
}

#[test]
fn a_missing_descriptor_is_checked_at_the_end_of_the_grace_period() {
    let mut play = Play::new(status(None, None));
    assert!(play.asks());
    let mut wait = play.result(AvailabilityFinding::Absent);
    assert_eq!(play.reason(), "DescriptorMissingPending");
    let mut last = Moment::START;
    while until(&wait) < Moment::START + GRACE {
        play.moment = until(&wait);
        assert!(play.asks());
        wait = play.result(AvailabilityFinding::Absent);
        assert_eq!(play.reason(), "DescriptorMissingPending");
        assert!(until(&wait) > last);
        last = until(&wait);
    }
    assert_eq!(
        until(&wait),
        Moment::START + GRACE,
        "not at its next time, but when the grace period is over"
    );
    play.moment = Moment::START + GRACE;
    assert!(play.asks());
    play.result(AvailabilityFinding::Absent);
    assert_eq!((&*play.reason(), play.writes), ("DescriptorMissing", 2));
}

#[test]
fn the_grace_period_survives_a_restart() {
    let mut play = Play::new(status(None, None));
    assert!(play.asks());
    play.result(AvailabilityFinding::Absent);
    play.wait(Duration::from_secs(880));
    play.restart();
    let mut wait = play.settle();
    // The check may have been due while no process was running.
    if matches!(wait, AvailabilityStep::Ask { .. }) {
        wait = play.result(AvailabilityFinding::Absent);
    }
    play.moment = until(&wait);
    assert_eq!(play.moment, moment(20));
    assert!(play.asks());
    play.result(AvailabilityFinding::Absent);
    assert_eq!(play.reason(), "DescriptorMissing");
}

#[test]
fn a_jump_of_the_clock_does_not_shorten_a_grace_period_that_an_earlier_process_began() {
    let mut play = Play::new(status(None, None));
    assert!(play.asks());
    play.result(AvailabilityFinding::Absent);
    play.wait(Duration::from_secs(100));
    play.restart();
    play.result(AvailabilityFinding::Absent);
    play.wall += Duration::from_hours(24);
    for (seconds, reason) in [(799, "DescriptorMissingPending"), (800, "DescriptorMissing")] {
        play.moment = moment(seconds);
        play.result(AvailabilityFinding::Absent);
        assert_eq!(play.reason(), reason);
    }
}

#[test]
fn each_value_of_the_recheck_annotation_causes_one_check_even_after_a_restart() {
    let mut play = Play::new(status(Some(AVAILABLE), None));
    play.version.recheck = Some("1".into());
    assert!(play.asks());
    play.restart();
    assert!(play.asks(), "the first process ended before it was answered");
    // The annotation changes during the check, which answers only the earlier value.
    let subject = subject(&play.cache, &play.version).unwrap();
    let now = play.now();
    play.version.recheck = Some("2".into());
    play.memory.checked(Checked {
        mark: subject.mark,
        recheck: Some("1".into()),
        finding: AvailabilityFinding::Present,
        at: now.moment,
        wall: now.wall,
    });
    assert!(play.asks());
    assert_eq!(play.observed().as_deref(), Some("1"));
    assert!(matches!(play.result(AvailabilityFinding::Present), AvailabilityStep::Wait(_)));
    assert_eq!(play.observed().as_deref(), Some("2"));
    play.restart();
    assert!(matches!(play.settle(), AvailabilityStep::Wait(_)));
    play.version.recheck = None;
    assert!(matches!(play.settle(), AvailabilityStep::Wait(_)), "a removed annotation requests no check");
}

#[test]
fn a_recheck_is_not_repeated_forever_if_another_client_resets_the_status() {
    let mut play = Play::new(status(Some(AVAILABLE), None));
    play.version.recheck = Some("1".into());
    assert!(play.asks());
    play.result(AvailabilityFinding::Present);
    edit(&mut play.version.status, |status| status.observed_recheck = None);
    assert!(matches!(play.settle(), AvailabilityStep::Wait(_)));
}

#[test]
fn a_recheck_is_answered_even_without_a_descriptor() {
    let mut play = Play::new(status(None, None));
    play.version.descriptor.digest = None;
    play.version.recheck = Some("1".into());
    assert_eq!(play.settle(), AvailabilityStep::Wait(None));
    assert_eq!((&*play.reason(), play.observed().as_deref()), ("NoDigest", Some("1")));
}

#[test]
fn a_created_changed_or_deleted_registry_causes_a_check_at_once() {
    let mut play = Play::new(status(None, None));
    play.cache = cache(None);
    assert_eq!(play.settle(), AvailabilityStep::Wait(None));
    assert_eq!(play.reason(), "RegistryNotConfigured");
    play.cache = cache(Some("descriptors.example"));
    assert!(play.asks(), "it appeared");
    assert!(matches!(play.result(AvailabilityFinding::Failed("no".into())), AvailabilityStep::Wait(_)));
    // A version that was not checked since the start reacts to changes as well.
    play.restart();
    if play.asks() {
        play.result(AvailabilityFinding::Failed("no".into()));
    }
    let mut changed = registry("edge", "a-descriptors", "descriptors.example");
    changed.metadata.generation = Some(2);
    play.cache.insert(CachedRegistry::from(&changed));
    assert!(play.asks(), "it changed");
    play.result(AvailabilityFinding::Present);
    play.cache = cache(None);
    assert_eq!(play.settle(), AvailabilityStep::Wait(None));
    assert_eq!(play.reason(), "RegistryNotConfigured");
}

#[test]
fn a_result_for_an_earlier_descriptor_is_ignored() {
    let mut play = Play::new(status(None, None));
    assert!(play.asks());
    let before = subject(&play.cache, &play.version).unwrap();
    play.version.descriptor.namespace = Some("moved".into());
    play.version.meta.generation = 2;
    let now = play.now();
    play.memory.checked(Checked {
        mark: before.mark,
        recheck: None,
        finding: AvailabilityFinding::Present,
        at: now.moment,
        wall: now.wall,
    });
    assert!(play.asks());
    assert_eq!(play.writes, 0);
}

#[test]
fn a_changed_spec_is_checked_at_once() {
    let mut play = Play::new(status(Some(AVAILABLE), None));
    if play.asks() {
        play.result(AvailabilityFinding::Present);
    }
    play.version.meta.generation = 2;
    assert!(play.asks());
    play.result(AvailabilityFinding::Present);
    assert_eq!(play.version.status.get().conditions[0].observed_generation, Some(2));
    assert!(matches!(play.settle(), AvailabilityStep::Wait(_)));
}

#[test]
fn a_version_asks_again_if_its_check_does_not_start_or_has_no_result() {
    let mut play = Play::new(status(None, None));
    assert!(play.asks());
    play.memory.throttled(Duration::from_secs(100), play.moment, INTERVAL);
    assert_eq!(until(&play.settle()), moment(102));
    play.moment = moment(102);
    assert!(
        matches!(play.settle(), AvailabilityStep::Ask { due, .. } if due == Moment::START),
        "due since the first time"
    );
    play.memory.started(play.moment);
    assert_eq!(until(&play.settle()), moment(122));
    play.moment = moment(122);
    assert!(play.asks());
}

/// The request or its answer was lost.
#[test]
fn a_version_without_an_answer_asks_again_after_two_seconds() {
    let mut play = Play::new(status(None, None));
    assert!(play.asks());
    assert_eq!(until(&play.settle()), moment(2));
    play.moment = moment(2);
    assert!(play.asks());
}

#[test]
fn a_version_waits_for_one_interval_at_most() {
    let mut play = Play::new(status(None, None));
    assert!(play.asks());
    play.memory.throttled(Duration::from_secs(100_000), play.moment, INTERVAL);
    assert_eq!(until(&play.settle()), moment(2) + INTERVAL);
}

#[test]
fn a_waiting_version_asks_for_a_better_place_once_after_an_edit() {
    let lane = |step: AvailabilityStep| match step {
        AvailabilityStep::Ask { lane, .. } => Some(lane),
        _ => None,
    };
    let mut play = Play::new(status(None, None));
    assert_eq!(lane(play.settle()), Some(Lane::Due), "a new version has no outdated condition");
    play.memory.throttled(Duration::from_secs(100), play.moment, INTERVAL);
    play.version.recheck = Some("1".into());
    assert_eq!(lane(play.settle()), Some(Lane::Soon));
    assert_eq!(lane(play.settle()), None);
    play.result(AvailabilityFinding::Present);
    play.version.meta.generation = 2;
    assert_eq!(lane(play.settle()), Some(Lane::Soon));
}

#[test]
fn checks_missed_before_the_start_come_last_until_they_are_due_again() {
    let mut play = Play::new(status(Some(AVAILABLE), None));
    let due = next_time(&play.version.meta.uid, at(1_000_000), INTERVAL);
    play.wall = due.checked_add(Duration::from_secs(5)).unwrap();
    assert!(
        matches!(play.settle(), AvailabilityStep::Ask { lane: Lane::LookBack { age }, .. } if age == Duration::from_secs(5))
    );
    play.memory.throttled(Duration::from_secs(100_000), play.moment, INTERVAL);
    play.moment = until(&play.settle());
    assert!(matches!(play.settle(), AvailabilityStep::Ask { lane: Lane::Due, .. }));
}

#[test]
fn an_edited_version_asks_again_only_for_another_host() {
    let mut play = Play::new(status(None, None));
    assert!(play.asks());
    play.memory.throttled(Duration::from_secs(100), play.moment, INTERVAL);
    play.version.descriptor.namespace = Some("moved".into());
    play.version.meta.generation = 2;
    assert!(matches!(play.settle(), AvailabilityStep::Wait(_)), "it keeps its place");
    play.cache.insert(CachedRegistry::from(&registry("edge", "c", "other.example")));
    play.version.descriptor.registry = Some(Hostname::parse("other.example"));
    assert!(matches!(play.settle(), AvailabilityStep::Ask { host, .. } if *host == *"other.example"));
}

#[test]
fn restarts_every_minute_still_check_each_version_once_per_interval() {
    const MINUTES: u32 = 60;
    const MANY: usize = 300;
    // No process runs for ten seconds of each minute.
    let mut checks = vec![Vec::new(); MANY];
    for (number, times) in checks.iter_mut().enumerate() {
        let mut play = Play::new(status(Some(AVAILABLE), None));
        play.version.meta.uid = format!("uid-{number}").into();
        for minute in 0..MINUTES {
            play.restart();
            play.wall = at(1_000_000 + i64::from(minute) * 60 + 10);
            loop {
                if play.asks() {
                    times.push(u64::from(minute) * 60 + play.moment.since_start().as_secs());
                    play.result(AvailabilityFinding::Present);
                }
                let wait = until(&play.settle());
                if wait >= moment(50) {
                    break;
                }
                play.moment = wait;
            }
        }
    }
    let all = checks.iter().map(Vec::len).sum::<usize>();
    for (number, times) in checks.iter().enumerate() {
        for begin in (0..3_300).step_by(60) {
            let within = times.iter().filter(|time| (begin..begin + 320).contains(*time)).count();
            assert!(within >= 1, "uid-{number} is forgotten from {begin} s on: {times:?}");
        }
    }
    // Each version is checked twelve times an hour, and some once more by the next process.
    assert!(all < MANY * 12 * 17 / 10, "{all}");
}

#[test]
fn a_restart_with_ten_thousand_versions_checks_few_at_once_and_all_within_an_interval() {
    begin_with_ten_thousand(Moment::START);
}

#[test]
fn a_new_leader_after_an_hour_of_standby_checks_few_versions_at_once() {
    begin_with_ten_thousand(moment(3_600));
}

/// A process that begins to lead at `began`.
fn begin_with_ten_thousand(began: Moment) {
    let (mut at_once, mut later) = (0, [0_u32; 10]);
    for number in 0..10_000 {
        let mut play = Play::new(status(Some(AVAILABLE), None));
        play.version.meta.uid = format!("uid-{number}").into();
        (play.moment, play.began) = (began, began);
        match play.settle() {
            AvailabilityStep::Ask { due, .. } => {
                assert!(began.duration_since(due) <= Duration::from_secs(30), "{due:?}");
                at_once += 1;
            }
            step => {
                let until = until(&step).duration_since(began);
                assert!(until <= INTERVAL, "{until:?}");
                later[usize::try_from(until.as_secs() / 30).unwrap().min(9)] += 1;
            }
        }
    }
    // A tenth of the versions became due in the half minute before the start.
    assert!((900..1_100).contains(&at_once), "{at_once}");
    assert!(later[..9].iter().all(|count| (850..1_150).contains(count)), "{later:?}");
}

/// The Registries have two hosts, one of which is a suffix of the other.
fn both() -> Cache {
    let mut cache = cache(Some("descriptors.example"));
    cache.insert(CachedRegistry::from(&registry("edge", "my", "my.descriptors.example")));
    cache
}

/// The result of frequent restarts.
#[derive(Debug)]
struct Loop {
    /// The longest time without a check of the same version.
    longest: Duration,
    /// How many of a thousand such times exceed an interval and the lifetime of a process.
    long: usize,
    /// The longest delay of a check that became due during the lifetime of a process.
    lag: Duration,
}

/// Runs `LIVES` processes for 50 seconds each, with 10 seconds between them. Each can start 20 checks at once and then
/// 10 per second, which makes 520 per minute.
fn restart_loop(many: u32) -> Loop {
    const LIVES: u32 = 20;
    let host = "descriptors.example";
    let mut plays: Vec<Play> = (0..many)
        .map(|number| {
            let mut play = Play::new(status(Some(AVAILABLE), None));
            play.version.meta.uid = format!("uid-{number}").into();
            play.version.meta.name = ObjectName::new("edge", format!("v-{number}"));
            play
        })
        .collect();
    let of: BTreeMap<ObjectName, usize> =
        plays.iter().enumerate().map(|(number, play)| (play.version.meta.name.clone(), number)).collect();
    let mut last = vec![Duration::ZERO; plays.len()];
    let (mut gaps, mut lag) = (Vec::new(), Duration::ZERO);
    for life in 0..LIVES {
        let wall = at(1_000_000 + i64::from(life) * 60);
        let mut turns = Turns::new(4, 10_000).starting_at(wall, INTERVAL);
        let mut asks: BTreeMap<Moment, Vec<usize>> =
            [(Moment::START, (0..plays.len()).collect())].into_iter().collect();
        let mut looked_back = std::collections::BTreeSet::new();
        for play in &mut plays {
            play.restart();
            play.wall = wall;
        }
        for tick in 0..500_u32 {
            let now = Moment::START + Duration::from_millis(100) * tick;
            let later = asks.split_off(&(now + Duration::from_nanos(1)));
            for number in std::mem::replace(&mut asks, later).into_values().flatten() {
                let play = &mut plays[number];
                play.moment = now;
                let mut step = play.settle();
                if let AvailabilityStep::Ask { due, lane, .. } = step {
                    turns.enqueue(&play.version.meta.name, host, due, lane).unwrap();
                    if matches!(lane, Lane::LookBack { .. }) {
                        looked_back.insert(number);
                    }
                    play.memory.throttled(Duration::from_secs(1_000), now, INTERVAL);
                    step = play.settle();
                }
                asks.entry(until(&step)).or_default().push(number);
            }
            for _ in 0..if tick == 0 { 20 } else { 1 } {
                let Some(first) = turns.first(now, |_, _| true) else { break };
                let turn = turns.begin(&first).unwrap();
                turns.ended(&first, now);
                let number = of[&turn.version];
                if !looked_back.contains(&number) {
                    lag = lag.max(now.duration_since(turn.due));
                }
                let play = &mut plays[number];
                play.moment = now;
                let step = play.result(AvailabilityFinding::Present);
                asks.entry(until(&step)).or_default().push(number);
                let real = Duration::from_secs(60) * life + now.since_start();
                gaps.push(real.saturating_sub(last[number]));
                last[number] = real;
            }
        }
    }
    let end = Duration::from_secs(60) * LIVES;
    gaps.extend(last.iter().map(|last| end.saturating_sub(*last)));
    let longest = gaps.iter().copied().max().unwrap_or_default();
    let long = gaps.iter().filter(|gap| **gap > INTERVAL + Duration::from_secs(60)).count();
    Loop { longest, long: long * 1_000 / gaps.len(), lag }
}

#[test]
fn frequent_restarts_omit_no_version_if_there_are_enough_checks() {
    for (many, more) in [(1_000, 10), (2_000, 50)] {
        let found = restart_loop(many);
        assert!(found.longest < INTERVAL + Duration::from_secs(more), "{many}: {found:?}");
        assert!(found.lag < Duration::from_secs(1), "{many}: {found:?}");
    }
}

/// With 2,500 versions, as many checks become due per minute as a process can start. Some minutes have more by chance.
/// Each version is omitted once at most before it is checked.
#[test]
fn frequent_restarts_omit_no_version_twice_if_checks_are_scarce() {
    let found = restart_loop(2_500);
    assert!(found.longest < 2 * INTERVAL + Duration::from_secs(10), "{found:?}");
    assert!(found.long <= 20, "{found:?}");
    assert!(
        found.lag < Duration::from_secs(3),
        "checks that become due during this process are not delayed: {found:?}"
    );
}

#[derive(Clone, Debug)]
enum Event {
    Wait(u64),
    Result(u8),
    Restart,
    Jump(i64),
    Edit,
    Host(bool),
    Registry(bool),
    Recheck(u8),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => (0..700_u64).prop_map(Event::Wait),
        6 => (0..10_u8).prop_map(Event::Result),
        1 => Just(Event::Restart),
        1 => (-4_000..0_i64).prop_map(Event::Jump),
        1 => Just(Event::Edit),
        1 => any::<bool>().prop_map(Event::Host),
        1 => any::<bool>().prop_map(Event::Registry),
        1 => (0..3_u8).prop_map(Event::Recheck),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3_000))]

    /// For any sequence of events: only missing descriptors make a version unavailable, and only after a whole grace
    /// period of real time without another finding. A found descriptor makes it available. The transition time changes
    /// only with the status. Writes and requests end.
    #[test]
    fn a_version_is_unavailable_only_after_a_grace_period_with_nothing_but_404(events in prop::collection::vec(event(), 1..80)) {
        let mut play = Play::new(status(None, None));
        play.cache = both();
        // Real time, which does not depend on the wall clock.
        let mut real = Duration::ZERO;
        // The descriptor that has been missing without interruption, and since when.
        let mut unbroken: Option<(String, Duration)> = None;
        for event in events {
            let before = play.version.status.clone();
            match event {
                Event::Wait(seconds) => {
                    play.wait(Duration::from_secs(seconds));
                    real += Duration::from_secs(seconds);
                }
                Event::Restart => play.restart(),
                Event::Jump(seconds) => {
                    play.wall = play.wall.checked_add(SignedDuration::from_secs(seconds)).unwrap();
                }
                Event::Edit => {
                    let moved = play.version.descriptor.namespace.is_none();
                    play.version.descriptor.namespace = moved.then(|| "moved".into());
                    play.version.meta.generation += 1;
                }
                Event::Host(longer) => {
                    let host = if longer { "my.descriptors.example" } else { "descriptors.example" };
                    if play.version.descriptor.registry != Some(Hostname::parse(host)) {
                        play.version.descriptor.registry = Some(Hostname::parse(host));
                        play.version.meta.generation += 1;
                    }
                }
                Event::Registry(there) => {
                    play.cache = if there { both() } else { cache(None) };
                    if !there {
                        unbroken = None;
                    }
                }
                Event::Recheck(value) => play.version.recheck = Some(value.to_string().into()),
                Event::Result(number) => {
                    play.settle();
                    if !play.waits || subject(&play.cache, &play.version).is_err() {
                        continue;
                    }
                    let finding = match number {
                        0 => AvailabilityFinding::Present,
                        1 => AvailabilityFinding::Failed("503".into()),
                        _ => AvailabilityFinding::Absent,
                    };
                    unbroken = match finding {
                        AvailabilityFinding::Absent => {
                            let reference = subject(&play.cache, &play.version).unwrap().reference();
                            Some(unbroken.filter(|(of, _)| *of == reference).unwrap_or((reference, real)))
                        }
                        _ => None,
                    };
                    play.result(finding.clone());
                    if finding == AvailabilityFinding::Present {
                        prop_assert_eq!(play.reason(), "DescriptorAvailable");
                    }
                    if let Some(value) = &play.version.recheck {
                        let observed = play.observed();
                        prop_assert_eq!(observed.as_deref(), Some(&**value));
                    }
                }
            }
            play.settle();
            if matches!(play.settle(), AvailabilityStep::Ask { .. }) {
                prop_assert!(false, "it asks twice at the same time");
            }
            let after = play.version.status.get();
            let Some(condition) = after.conditions.first() else { continue };
            if condition.status == "False" {
                let missing = unbroken.as_ref().map(|(_, since)| real.saturating_sub(*since));
                prop_assert!(missing.is_some_and(|missing| missing >= GRACE), "red after {:?}", missing);
            }
            prop_assert_eq!(after.descriptor_missing_since.is_some(), condition.reason == "DescriptorMissingPending");
            if let Some(before) = before.get().conditions.first() {
                let moved = before.last_transition_time != condition.last_transition_time;
                prop_assert!(!moved || before.status != condition.status, "{:?} {:?}", before, condition);
            }
        }
    }
}
