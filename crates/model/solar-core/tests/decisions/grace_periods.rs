//! Grace periods of a Target while the wall clock jumps.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::ReleaseBindingStatus;
use solar_api::names::REPLACED_AT_ANNOTATION;
use solar_core::reporting::condition::Wanted;
use solar_core::targets::{GracePeriods, TargetState, TargetStep};

use crate::model::{Model, name, put};
use crate::support::{at, moment, object, release_binding};

const GRACE: Duration = Duration::from_secs(3_600);
const DAY: i64 = 86_400;

#[test]
fn no_jump_of_the_clock_changes_when_a_replaced_chart_is_unbound() {
    let mut model = Model::scene();
    model.options.stale_grace = GRACE;
    model.settle();
    let release = model.releases.get_mut(&name("edge/web")).unwrap();
    release.spec.values = Some(object(&serde_json::json!({ "changed": true })));
    release.metadata.generation = Some(2);
    model.settle();
    let replaced = 10 * DAY;
    for annotations in model.bindings.values_mut().filter_map(|binding| binding.metadata.annotations.as_mut())
    {
        annotations.entry(REPLACED_AT_ANNOTATION.into()).and_modify(|time| *time = at(replaced).to_string());
    }
    let cache = model.cache();
    let target = cache.targets.get(&name("edge/berlin")).unwrap();
    // The age by the wall clock when the process starts, a later jump, and the seconds that the chart stays.
    for (age, jump, stays) in
        [(600, 0, 3_000), (600, DAY, 3_000), (600, -DAY, 3_000), (-DAY, 0, 3_600), (-DAY, 2 * DAY, 3_600)]
    {
        let mut state = TargetState::default();
        let mut unbinds = |seconds: u64, jump: i64| {
            let wall = at(replaced + age + jump + seconds.cast_signed());
            let plan = state.plan(
                &cache,
                target,
                &model.options,
                solar_core::targets::Room::Free,
                moment(seconds),
                wall,
            );
            plan.expect("no question").steps.iter().any(|step| matches!(step, TargetStep::Unbind { .. }))
        };
        let seen = [unbinds(0, 0), unbinds(1, jump), unbinds(stays - 1, jump), unbinds(stays, jump)];
        assert_eq!(seen, [false, false, false, true], "age {age}, jump {jump}");
    }
}

#[test]
fn a_period_counts_before_the_watch_shows_it_and_is_forgotten_when_it_is_over() {
    let mut periods = GracePeriods::default();
    periods.begin(GRACE, moment(0), at(100));
    periods.observe(&[], GRACE, moment(1), at(DAY));
    periods.observe(&[at(100)], GRACE, moment(2), at(DAY));
    assert_eq!(periods.left(moment(2)), [(at(100), Duration::from_secs(3_598))].into());
    periods.observe(&[at(100)], GRACE, moment(3_600), at(DAY));
    assert!(periods.is_empty());
}

#[test]
fn no_jump_of_the_clock_lets_a_waiting_release_skip_the_removal_delay() {
    for jump in [0, DAY, -DAY] {
        let mut model = Model::scene();
        model.settle();
        model.options.removal_delay = Duration::from_secs(120);
        let mut successor = model.releases[&name("edge/web")].clone();
        successor.metadata.name = Some("web-2".into());
        put(&mut model.releases, successor);
        // The binding was edited long ago, and is accepted now that the other one is gone.
        let now = 10 * DAY;
        let mut waits = release_binding("edge", "waits", "edge/berlin", "web-2");
        let accepted = Wanted::yes("Accepted", "Accepted", "").condition(2, Time(at(now)));
        waits.status = Some(ReleaseBindingStatus { conditions: vec![accepted], ..Default::default() });
        waits.metadata.creation_timestamp = Some(Time(at(now - 3_600)));
        waits.metadata.generation = Some(2);
        model.release_bindings.remove(&name("edge/berlin-web"));
        model.release_bindings.insert(name("edge/waits"), waits);
        let cache = model.cache();
        let (target, mut state) = (cache.targets.get(&name("edge/berlin")).unwrap(), TargetState::default());
        for (seconds, wall) in [(0, now), (1, now + jump)] {
            let plan = state.plan(
                &cache,
                target,
                &model.options,
                solar_core::targets::Room::Free,
                moment(seconds),
                at(wall),
            );
            assert!(!plan.expect("no question").missing.is_empty(), "jump {jump}, after {seconds} s");
        }
    }
}
