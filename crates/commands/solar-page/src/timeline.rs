//! What has happened to the current revision of a Release, and what is still to come.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use maud::{Markup, html};
use solar_api::{RolloutPhase, RolloutStatus, StagePhase, StageRecord};
use solar_core::naming::object::ObjectName;
use solar_core::rollout::{self, Stages};
use solar_explain::Snapshot;
use solar_explain::phase::Phase;

use super::parts::{self, badge, text};
use super::revisions;

/// The most skips that are listed.
const SKIPS: usize = 20;

pub(super) fn of(
    snapshot: &Snapshot,
    release: &ObjectName,
    stages: &Stages,
    state: &RolloutStatus,
    now: Timestamp,
) -> Markup {
    let made = snapshot.cache.revisions.get(&rollout::name(release, &state.revision));
    let made = made.and_then(|it| Timestamp::from_second(it.created).ok().map(Time));
    // Any user who may edit the Release can write any name into `by`.
    let event = |what: &str, by: Option<&str>, time: Option<&Time>| {
        html! { span { (text(what)) @if let Some(time) = time { " " (parts::time(time.0, now)) } @if let Some(by) = by { " (claimed, not verified: by " b { (text(by)) } ")" } } }
    };
    let approvals = || stages.approvals.iter().filter(|it| it.revision == state.revision);
    let skips: Vec<_> = stages.skips.iter().filter(|it| it.revision == state.revision).collect();
    html! {
        h2 { "Timeline" }
        ol.timeline {
            li { code { (text(&state.revision)) } (revisions::role(state, &state.revision)) (event("made", None, made.as_ref())) }
            @for name in stages.names() {
                @let record = state.records.iter().find(|it| it.name == name).cloned().unwrap_or_default();
                @let approval = approvals().find(|it| it.stage == name);
                @let (phase, word) = progress(state, name, &record);
                @if state.phase == RolloutPhase::Staged || approval.is_some() {
                    li {
                        b { (text(name)) } (badge(phase, word))
                        @if let Some(it) = approval { (event("approved", it.by.as_deref(), it.time.as_ref())) }
                        @if record.start_time.is_some() { (event("started", None, record.start_time.as_ref())) }
                        @if record.pass_time.is_some() { (event("passed", None, record.pass_time.as_ref())) }
                    }
                }
            }
            @for it in skips.iter().take(SKIPS) { li { b { (text(&it.target)) } (event("skipped", it.by.as_deref(), it.time.as_ref())) } }
            @if skips.len() > SKIPS { li.soft { "And " (skips.len() - SKIPS) " more skips" } }
        }
    }
}

/// Returns how far the stage `name` has come.
fn progress(state: &RolloutStatus, name: &str, record: &StageRecord) -> (Phase, &'static str) {
    let has_failures = state.stages.iter().any(|it| it.name == name && it.failed > 0);
    let is_withdrawn = rollout::withdrawal(state, &state.revision).is_some();
    match record.phase {
        _ if state.phase != RolloutPhase::Staged => (Phase::Idle, "Over"),
        // A withdrawal resets the phase of each stage, and leaves its times.
        _ if is_withdrawn && record.start_time.is_some() => (Phase::Idle, "Taken back"),
        _ if state.awaits_approval.as_deref() == Some(name) => (Phase::Silent, "Waits for approval"),
        StagePhase::Started | StagePhase::Passed if has_failures => (Phase::Failed, "Has failures"),
        StagePhase::Passed => (Phase::Ready, "Passed"),
        StagePhase::Started => (Phase::Updating, "Running"),
        StagePhase::Waiting => (Phase::Idle, "Not started"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stage_with_failures_does_not_look_passed() {
        let stage =
            serde_json::json!({ "name": "a", "total": 1, "done": 0, "pending": 0, "failed": 1, "silent": 0 });
        let stages = vec![serde_json::from_value(stage).unwrap()];
        let state =
            RolloutStatus { stages, awaits_approval: Some("b".to_owned()), ..RolloutStatus::default() };
        for (name, phase, expected) in [
            ("a", StagePhase::Passed, "Has failures"),
            ("b", StagePhase::Waiting, "Waits for approval"),
            ("c", StagePhase::Passed, "Passed"),
            ("c", StagePhase::Started, "Running"),
            ("c", StagePhase::Waiting, "Not started"),
        ] {
            assert_eq!(progress(&state, name, &StageRecord { phase, ..StageRecord::default() }).1, expected);
        }
    }

    #[test]
    fn a_withdrawn_revision_is_taken_back_from_the_stages_that_it_has_started() {
        let state = RolloutStatus { withdrawn: vec![solar_api::Withdrawal::default()], ..Default::default() };
        for (start_time, expected) in
            [(Some(Time(Timestamp::UNIX_EPOCH)), "Taken back"), (None, "Not started")]
        {
            assert_eq!(
                progress(&state, "a", &StageRecord { start_time, ..StageRecord::default() }).1,
                expected
            );
        }
    }
}
