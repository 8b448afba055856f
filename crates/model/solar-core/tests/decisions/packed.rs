//! Packed values behave like the values themselves.

use std::fmt::Debug;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use proptest::prelude::*;
use solar_api as api;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::store::packed::{Pack, Packed};
use solar_core::store::table::CachedObject as _;

use crate::support::at;

fn text() -> impl Strategy<Value = String> {
    prop_oneof![
        Just("True".to_owned()),
        Just("Ready".to_owned()),
        Just(String::new()),
        any::<String>(),
        "(has )?sha256:[0-9a-f]{63}[0aA+ä]{0,2}"
    ]
}

fn maybe_text() -> impl Strategy<Value = Option<String>> {
    prop::option::of(text())
}

fn time() -> impl Strategy<Value = Time> {
    // The years -9999 to 9999, which is the range of a timestamp.
    let seconds = prop_oneof![-1_000..1_000_i64, -377_705_023_201..=253_402_207_199_i64];
    (seconds, prop_oneof![Just(0), 0..1_000_000_000_i32])
        .prop_map(|(seconds, nanos)| Time(at(seconds) + jiff::SignedDuration::new(0, nanos)))
}

fn condition() -> impl Strategy<Value = Condition> {
    (text(), text(), text(), text(), any::<Option<i64>>(), time()).prop_map(
        |(type_, status, reason, message, observed_generation, last_transition_time)| Condition {
            last_transition_time,
            message,
            observed_generation,
            reason,
            status,
            type_,
        },
    )
}

fn conditions() -> impl Strategy<Value = Vec<Condition>> {
    prop::collection::vec(condition(), 0..4)
}

fn comes_back<T: Pack + PartialEq + Debug>(value: T) -> Result<(), TestCaseError> {
    prop_assert_eq!(Packed::of(&value).get(), value);
    Ok(())
}

/// Returns a binding of the Target `fleet/{target}` with this condition.
fn binding(target: &str, condition: &Condition) -> CachedReleaseBinding {
    let binding = serde_json::json!({
        "metadata": { "namespace": "fleet", "name": "binding" },
        "spec": { "targetRef": { "name": target }, "releaseRef": { "name": "web" } },
    });
    let mut binding: api::ReleaseBinding = serde_json::from_value(binding).unwrap();
    binding.status.get_or_insert_default().conditions.push(condition.clone());
    (&binding).into()
}

proptest! {
    #[test]
    fn a_cached_binding_keeps_any_message(
        condition in condition(),
        target in "(a| |\\{\\}){0,2}",
        message in "(fleet/|fleet/a| |\\{\\}){0,6}",
    ) {
        let condition = Condition { message, ..condition };
        prop_assert_eq!(binding(&target, &condition).conditions(), [condition]);
    }

    #[test]
    fn bindings_of_different_targets_can_share_their_conditions(condition in condition()) {
        let [berlin, paris] = ["berlin", "paris"].map(|target| {
            binding(target, &Condition { message: format!("Target fleet/{target} was found"), ..condition.clone() })
        });
        prop_assert_eq!(berlin.shared_conditions, paris.shared_conditions);
    }

    #[test]
    fn packed_values_can_be_unpacked(
        conditions in conditions(),
        texts in [maybe_text(), maybe_text(), maybe_text()],
        numbers in any::<(i64, i64, Option<i32>)>(),
        time in prop::option::of(time()),
    ) {
        let [a, b, c] = texts;
        let cause = c.clone().map(|type_| api::StatusCause { type_, name: a.clone(), host: b.clone(), ..Default::default() });
        comes_back(api::TargetStatus {
            cause: cause.clone(),
            held: a.iter().map(|it| api::HeldRelease { release: it.clone(), reason: "Faulty".into(), message: b.clone(), identity: c.clone(), until: time.clone(), running: b.clone(), wanted: c.clone() }).collect(),
            leaving: a.iter().cloned().collect(),
            observed_inputs: b.clone().zip(c.clone()).into_iter().collect(),
            edited: vec!["fleet/web".to_owned()],
            replaced: a.iter().map(|it| api::ReplacedRevision { revision: it.clone(), digest: String::new(), version: numbers.0 }).collect(),
            with_workloads: a.iter().cloned().collect(),
            with_objects: b.iter().cloned().collect(),
            writer: a.clone(),
            agent_key: c.clone(),
            had_reported: b.is_some(),
            bootstrap_version: numbers.0,
            certificates: a.clone().zip(b.clone()).into_iter().collect(),
            chart_url: a.clone(),
            observed_generation: numbers.1,
            report_time: time.clone(),
            report_request_time: time.clone(),
            conditions: conditions.clone(),
        })?;
        comes_back(api::ReleaseStatus {
rollout: Some(api::RolloutStatus { phase: api::RolloutPhase::AtOnce, stages: vec![api::StageStatus::default()], ..Default::default() }),
            targets: numbers.2.map(|failed| api::TargetCounts { installed: 1, installing: 2, failed, unknown: 4 }),
            summary: numbers.2.map(|failed| api::ReleaseSummary { state: a.clone(), progress: b.clone(), workloads: Some(api::WorkloadCounts { failed, behind: 3, ..Default::default() }), reason: None, hold: a.clone(), commit: c.clone(), not_current: vec![api::WorkloadStatus { runs: b.clone(), ..Default::default() }] }),
            approvals: vec![api::StageApproval { by: a.clone(), time: time.clone(), ..Default::default() }],
            passes: a.iter().map(|it| api::StagePass { revision: it.clone(), stage: "prod".to_owned(), time: time.clone() }).collect(),
            delivery: a.clone().map(|revision| api::DeliveryStatus { revision, installed: 3, groups: vec![api::DeliveryGroup::default()], ..Default::default() }),
            observed_generation: None,
            conditions: conditions.clone(),
            effective_unique_name: a.clone(),
            chart: a.clone().map(|version| api::ChartStatus { version, ..Default::default() }),
            render_task_ref: b.clone(),
            open_checks: a.iter().map(|name| api::CheckReference { name: name.clone(), ..Default::default() }).collect(),
            checks: vec![api::CheckRecord { result: api::CheckResult::Passed, link: b.clone(), ..Default::default() }, api::CheckRecord::default()],
            suspended: a.iter().map(|it| api::SuspendedTarget { target: it.clone(), revision: b.clone(), behind: true }).collect(),
            announced: b.iter().cloned().collect(),
            changes: a.clone().map(|hash| api::ReleaseChanges { version: api::LastChange { hash, initial: b.is_some(), time: time.clone() }, ..Default::default() }),
        })?;
        comes_back(api::ComponentVersionStatus {
            observed_generation: Some(numbers.0),
            conditions: conditions.clone(),
            descriptor_missing_since: time,
            missing_descriptor: a.clone(),
            observed_recheck: a.clone(),
            tag_digest: b.clone(),
        })?;
        comes_back(api::ProfileStatus {
            cause: cause.clone(),
            observed_generation: Some(numbers.1),
            matched_targets: numbers.0,
            conditions: conditions.clone(),
        })?;
        comes_back(api::RenderTaskStatus {
            cause: cause.clone(),
            observed_generation: Some(numbers.1),
            conditions: conditions.clone(),
            chart_url: a.clone(),
            digest: b.clone(),
            attempts: numbers.2,
            signed_with: b.clone(),
            certificates: b.clone().zip(c.clone()).into_iter().collect(),
            observed_render_request: c,
        })?;
        comes_back(api::RenderArtifactStatus {
            cause: cause.clone(),
            observed_generation: Some(numbers.0),
            signatures: a.iter().map(|chart| api::ChartSignatures { chart: chart.clone(), manifests: b.iter().cloned().collect() }).collect(),
            chart_url: a,
            digest: b,
            conditions: conditions.clone(),
        })?;
        comes_back(conditions)?;
    }

    /// Values that are often equal or almost equal.
    #[test]
    fn packed_values_are_equal_when_the_values_are(
        values in prop::collection::vec(prop::collection::vec(("a?", "b?", 0..2_i64, 0..2_i64), 0..3), 2),
    ) {
        let all: Vec<Vec<Condition>> = values.into_iter().map(|list| {
            list.into_iter().map(|(reason, message, generation, second)| Condition {
                last_transition_time: Time(at(second)),
                message,
                observed_generation: (generation > 0).then_some(generation),
                reason,
                status: "True".into(),
                type_: "Ready".into(),
            }).collect()
        }).collect();
        prop_assert_eq!(Packed::of(&all[0]) == Packed::of(&all[1]), all[0] == all[1]);
    }
}

#[test]
fn numbers_take_only_the_bytes_that_they_need() {
    for number in [0, 1, -1, 63, 64, -64, -65, 8_191, 8_192, i64::MAX, i64::MIN] {
        assert_eq!(Packed::of(&number).get(), number);
    }
    let length = |number: i64| {
        let mut bytes = Vec::new();
        number.write(&mut bytes);
        bytes.len()
    };
    assert_eq!([0, -64, 64, 8_192, i64::MAX, i64::MIN].map(length), [1, 1, 2, 3, 10, 10]);
}

#[test]
fn truncated_bytes_are_no_value() {
    let condition = Condition {
        last_transition_time: Time(at(7)),
        message: "found".into(),
        observed_generation: Some(3),
        reason: "Other".into(),
        status: "True".into(),
        type_: "Ready".into(),
    };
    let mut bytes = Vec::new();
    vec![condition].write(&mut bytes);
    for end in 0..bytes.len() {
        assert_eq!(Vec::<Condition>::read(&mut &bytes[..end]), None, "{end} bytes");
    }
}
