//! When a chart is rendered, and what the status of its task shows.

use std::sync::Arc;
use std::time::Duration;

use solar_api::{self as api};
use solar_core::naming::object::{ControllerRef, ObjectName};
use solar_core::registry::SigningSecret;
use solar_core::render_artifact::CachedRenderArtifact;
use solar_core::render_task::{
    self, CachedRenderTask, Fault, JobOutcome, MAX_ATTEMPTS, Signed, TaskMemory, TaskStep, TaskView,
};
use solar_core::reporting::condition;
use solar_core::store::cache::Cache;
use solar_core::store::packed::Packed;
use solar_core::targets::CachedTarget;
use solar_core::time::moment::Moment;

use crate::support::{at, bootstrap_task_spec, meta, moment, target};

const VIEW: TaskView<'static> = TaskView {
    artifact: None,
    bound: true,
    is_busy: false,
    fingerprint: "registry there",
    signing: None,
    lost_grace: None,
};

fn seconds(seconds: u64) -> Moment {
    Moment::START + Duration::from_secs(seconds)
}

fn task(status: api::RenderTaskStatus) -> CachedRenderTask {
    let task = api::RenderTask {
        metadata: meta("edge", "render-tgt-berlin-1"),
        spec: bootstrap_task_spec(),
        status: Some(status),
    };
    CachedRenderTask::from(&task)
}

fn fresh() -> CachedRenderTask {
    task(api::RenderTaskStatus::default())
}

fn next(task: &CachedRenderTask, view: &TaskView<'_>, memory: &mut TaskMemory, now: Moment) -> TaskStep {
    render_task::next(task, view, memory, now, at(100))
}

/// The step after the job has ended with `outcome`.
fn step_after(
    outcome: JobOutcome,
    task: &CachedRenderTask,
    view: &TaskView<'_>,
    memory: &mut TaskMemory,
    now: Moment,
) -> TaskStep {
    memory.job_ended(view, outcome, now, 0.0);
    next(task, view, memory, now)
}

/// The memory of a fresh task that has submitted its job at `now`.
fn submitted_at(now: Moment) -> TaskMemory {
    let mut memory = TaskMemory::default();
    assert_eq!(next(&fresh(), &VIEW, &mut memory, now), TaskStep::Submit);
    memory.submitted(now);
    memory
}

fn written(step: TaskStep) -> api::RenderTaskStatus {
    match step {
        TaskStep::WriteStatus(status, _) => status,
        other => panic!("no status is written: {other:?}"),
    }
}

/// The task and its memory after its job has ended with this outcome.
fn after(outcome: JobOutcome) -> (CachedRenderTask, TaskMemory) {
    let mut memory = TaskMemory::default();
    let status = written(step_after(outcome, &fresh(), &VIEW, &mut memory, seconds(10)));
    (task(status), memory)
}

fn external_fault(message: &str) -> JobOutcome {
    JobOutcome::Failed { fault: Fault::External { retry_after: None }, message: message.into() }
}

#[test]
fn a_new_task_is_submitted_without_a_status_write() {
    assert_eq!(next(&fresh(), &VIEW, &mut TaskMemory::default(), seconds(0)), TaskStep::Submit);
}

#[test]
fn only_a_task_without_a_result_from_before_the_start_may_have_ended_a_process() {
    let [failed, done] = [external_fault("registry away"), succeeded()].map(|outcome| after(outcome).0);
    let mut new = fresh();
    new.seen_created = true;
    assert_eq!([fresh(), new, failed, done].map(|task| task.is_suspect()), [true, false, false, false]);
}

#[test]
fn a_submission_without_an_answer_is_repeated() {
    let mut memory = TaskMemory::default();
    assert_eq!(next(&fresh(), &VIEW, &mut memory, seconds(0)), TaskStep::Submit);
    memory.submitted(seconds(0));
    let scheduled = task(written(next(&fresh(), &VIEW, &mut memory, seconds(2))));
    assert_eq!(next(&scheduled, &VIEW, &mut memory, seconds(29)), TaskStep::Wait(Some(seconds(30))));
    assert_eq!(next(&scheduled, &VIEW, &mut memory, seconds(30)), TaskStep::Submit);
    assert_eq!(next(&scheduled, &VIEW, &mut memory, seconds(31)), TaskStep::Wait(Some(seconds(60))));
}

#[test]
fn a_task_without_a_binding_waits_for_one() {
    let view = TaskView { bound: false, ..VIEW };
    assert_eq!(next(&fresh(), &view, &mut TaskMemory::default(), seconds(0)), TaskStep::Wait(None));
}

#[test]
fn only_a_task_without_an_owner_reference_whose_target_does_not_exist_is_lost() {
    let is_lost = |has_owner: bool, owner_kind: &str, has_target: bool| {
        let mut task = fresh();
        task.controller = has_owner.then(|| {
            Arc::new(ControllerRef { kind: "Target".into(), name: "berlin".into(), uid: "uid".into() })
        });
        task.owner_kind = owner_kind.into();
        let mut cache = Cache::default();
        if has_target {
            cache.insert(CachedTarget::from(&target("edge", "berlin", "charts")));
        }
        render_task::is_lost(&cache, &task)
    };
    assert!(is_lost(false, "Target", false));
    assert!(!is_lost(false, "Target", true), "its Target adopts it");
    assert!(!is_lost(true, "Target", false), "the garbage collector deletes it");
    assert!(!is_lost(false, "Pipeline", false), "no Target ever owned it");
}

#[test]
fn a_lost_task_waits_for_its_target_for_the_grace_period() {
    let grace = Duration::from_secs(300);
    let lost = TaskView { bound: false, lost_grace: Some(grace), ..VIEW };
    let mut memory = TaskMemory::default();
    let step = |view, memory: &mut TaskMemory, now| next(&fresh(), view, memory, seconds(now));
    assert_eq!(step(&lost, &mut memory, 10), TaskStep::Wait(Some(seconds(310))));
    assert_eq!(step(&lost, &mut memory, 309), TaskStep::Wait(Some(seconds(310))));
    assert_eq!(step(&lost, &mut memory, 310), TaskStep::CheckOwner);
    let found = TaskView { bound: false, ..VIEW };
    assert_eq!(step(&found, &mut memory, 311), TaskStep::Wait(None));
    assert_eq!(step(&lost, &mut memory, 400), TaskStep::Wait(Some(seconds(700))), "the time starts again");
}

#[test]
fn job_scheduled_is_set_only_after_two_seconds() {
    let mut memory = submitted_at(seconds(10));
    assert_eq!(next(&fresh(), &VIEW, &mut memory, seconds(11)), TaskStep::Wait(Some(seconds(12))));
    let busy = TaskView { is_busy: true, ..VIEW };
    assert_eq!(next(&fresh(), &busy, &mut memory, seconds(12)), TaskStep::Wait(Some(seconds(35))));
    let status = written(next(&fresh(), &VIEW, &mut memory, seconds(12)));
    assert!(condition::is_true(&status.conditions, "JobScheduled"));
    assert_eq!(
        next(&task(status), &VIEW, &mut memory, seconds(20)),
        TaskStep::Wait(Some(seconds(40))),
        "once"
    );
}

#[test]
fn the_status_shows_digest_and_address_of_a_pushed_chart() {
    let outcome =
        JobOutcome::Succeeded { digest: "sha256:aa".into(), chart_url: "oci://h/r:t".into(), signed: None };
    let (done, _) = after(outcome);
    assert!(condition::is_true(&done.status.get().conditions, "JobSucceeded"));
    assert_eq!(done.status.get().digest.as_deref(), Some("sha256:aa"));
    assert_eq!(done.status.get().chart_url.as_deref(), Some("oci://h/r:t"));
}

#[test]
fn a_fault_of_the_input_is_final_until_a_person_requests_another_attempt() {
    let (failed, mut memory) =
        after(JobOutcome::Failed { fault: Fault::Input, message: "no entrypoint".into() });
    let status = failed.status.get();
    let said = condition::find(&status.conditions, "JobFailed").unwrap();
    assert_eq!((said.status.as_str(), said.message.as_str()), ("True", "no entrypoint"));
    let elsewhere = TaskView { fingerprint: "registry moved", ..VIEW };
    assert_eq!(next(&failed, &elsewhere, &mut memory, seconds(9_000)), TaskStep::Wait(None));
    assert_eq!(next(&failed, &VIEW, &mut TaskMemory::default(), seconds(0)), TaskStep::Wait(None), "restart");

    let mut asked = failed;
    asked.render_request = Some("again".into());
    let retrying = written(next(&asked, &VIEW, &mut memory, seconds(9_000)));
    let said = condition::find(&retrying.conditions, "JobFailed").unwrap();
    assert_eq!((said.status.as_str(), said.reason.as_str()), ("False", "Retrying"));
    assert_eq!(retrying.observed_render_request.as_deref(), Some("again"));
}

#[test]
fn a_temporary_failure_is_retried_after_a_delay_or_when_the_surroundings_change() {
    let (failed, mut memory) = after(external_fault("registry away"));
    assert_eq!(next(&failed, &VIEW, &mut memory, seconds(14)), TaskStep::Wait(Some(seconds(15))));
    let mut waited = memory.clone();
    let retrying = written(next(&failed, &VIEW, &mut waited, seconds(15)));
    assert!(!condition::is_true(&retrying.conditions, "JobFailed"));
    assert_eq!(next(&task(retrying), &VIEW, &mut waited, seconds(15)), TaskStep::Submit);

    let fixed = TaskView { fingerprint: "registry there, with a secret", ..VIEW };
    assert!(matches!(next(&failed, &fixed, &mut memory, seconds(11)), TaskStep::WriteStatus(..)));
}

#[test]
fn a_render_request_ends_the_delay_after_a_temporary_failure() {
    let (mut failed, mut memory) = after(external_fault("the registry answered 401"));
    assert!(matches!(next(&failed, &VIEW, &mut memory, seconds(11)), TaskStep::Wait(Some(_))));
    failed.render_request = Some("now".into());
    let status = written(next(&failed, &VIEW, &mut memory, seconds(11)));
    assert_eq!(status.observed_render_request.as_deref(), Some("now"));
    failed.status = Packed::of(&status);
    assert_eq!(next(&failed, &VIEW, &mut memory, seconds(11)), TaskStep::Submit);
}

#[test]
fn a_taken_tag_is_checked_again_every_five_minutes_without_a_status_write() {
    let taken = || JobOutcome::Failed { fault: Fault::TagTaken, message: "the tag is taken".into() };
    let (failed, mut memory) = after(taken());
    assert_eq!(said(&failed.status.get()), ["JobFailed True TagTaken"]);
    assert_eq!(next(&failed, &VIEW, &mut memory, seconds(11)), TaskStep::Wait(Some(seconds(310))));
    assert_eq!(next(&failed, &VIEW, &mut memory, seconds(310)), TaskStep::Submit);
    assert_eq!(
        step_after(taken(), &failed, &VIEW, &mut memory, seconds(311)),
        TaskStep::Wait(Some(seconds(611)))
    );
    let recovered = written(step_after(succeeded(), &failed, &VIEW, &mut memory, seconds(612)));
    assert_eq!(said(&recovered), ["JobSucceeded True JobSucceeded"]);
}

#[test]
fn the_delay_that_the_registry_asks_for_is_respected() {
    let fault = Fault::External { retry_after: Some(Duration::from_secs(60)) };
    let (failed, mut memory) = after(JobOutcome::Failed { fault, message: "429".into() });
    assert_eq!(next(&failed, &VIEW, &mut memory, seconds(69)), TaskStep::Wait(Some(seconds(70))));
}

#[test]
fn a_full_pool_is_asked_again_after_its_delay() {
    let mut memory = TaskMemory::default();
    memory.refused(seconds(3));
    assert!(matches!(next(&fresh(), &VIEW, &mut memory, seconds(1)), TaskStep::Wait(Some(_))));
    assert_eq!(next(&fresh(), &VIEW, &mut memory, seconds(3)), TaskStep::Submit);
}

// ---- Results and failed writes ----

fn succeeded() -> JobOutcome {
    JobOutcome::Succeeded { digest: "sha256:aa".into(), chart_url: "oci://h/r:t".into(), signed: None }
}

fn input_fault() -> JobOutcome {
    JobOutcome::Failed { fault: Fault::Input, message: "no entrypoint".into() }
}

/// Type, status and reason of each condition, in the stored order.
/// The conditions without their summary.
fn said(status: &api::RenderTaskStatus) -> Vec<String> {
    let word = |c: &k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition| {
        format!("{} {} {}", c.type_, c.status, c.reason)
    };
    let own = status.conditions.iter().filter(|condition| condition.type_.starts_with("Job"));
    own.map(word).collect()
}

fn artifact_with(digest: Option<&str>) -> CachedRenderArtifact {
    let artifact = api::RenderArtifact {
        metadata: meta("edge", "render-art-1"),
        spec: api::RenderArtifactSpec::default(),
        status: Some(api::RenderArtifactStatus { digest: digest.map(Into::into), ..Default::default() }),
    };
    CachedRenderArtifact::from(&artifact)
}

#[test]
fn a_failed_status_write_is_repeated_and_counts_one_failure() {
    for outcome in [succeeded(), input_fault(), external_fault("registry away")] {
        let mut memory = TaskMemory::default();
        let first = step_after(outcome, &fresh(), &VIEW, &mut memory, seconds(10));
        let after_first = format!("{memory:?}");
        let second = next(&fresh(), &VIEW, &mut memory, seconds(11));
        assert_eq!(first, second);
        assert_eq!(format!("{memory:?}"), after_first);
        let done = task(written(second));
        assert!(matches!(next(&done, &VIEW, &mut memory, seconds(12)), TaskStep::Wait(_)));
        let later = next(&fresh(), &TaskView { bound: false, ..VIEW }, &mut memory, seconds(13));
        assert_eq!(later, TaskStep::Wait(None), "a result that the status has shown is forgotten");
    }
}

#[test]
fn conditions_have_the_order_that_the_status_column_needs() {
    let mut memory = submitted_at(seconds(0));
    let scheduled = written(next(&fresh(), &VIEW, &mut memory, seconds(2)));
    assert_eq!(said(&scheduled), ["JobScheduled True JobScheduled"]);

    memory = TaskMemory::default();
    let failed = written(step_after(
        external_fault("registry away"),
        &task(scheduled),
        &VIEW,
        &mut memory,
        seconds(3),
    ));
    assert_eq!(said(&failed), ["JobFailed True JobFailed", "JobScheduled True JobScheduled"]);

    let retrying = written(next(&task(failed), &VIEW, &mut memory, seconds(900)));
    assert_eq!(said(&retrying), ["JobFailed False Retrying", "JobScheduled True JobScheduled"]);

    let done = written(step_after(succeeded(), &task(retrying), &VIEW, &mut memory, seconds(901)));
    assert_eq!(said(&done), ["JobSucceeded True JobSucceeded", "JobScheduled True JobScheduled"]);
}

#[test]
fn a_failure_removes_the_results_of_an_earlier_success() {
    let (done, _) = after(succeeded());
    let mut memory = TaskMemory::default();
    let failed = written(step_after(input_fault(), &done, &VIEW, &mut memory, seconds(20)));
    assert_eq!(said(&failed), ["JobFailed True JobFailed"]);
    assert_eq!((failed.digest, failed.chart_url, failed.attempts), (None, None, Some(MAX_ATTEMPTS)));
}

#[test]
fn failures_and_recoveries_are_recorded_as_events() {
    let (failed, _) = after(external_fault("registry away"));
    let rows = [
        (fresh(), succeeded(), None),
        (fresh(), input_fault(), Some((true, "JobFailed"))),
        (fresh(), external_fault("registry away"), Some((true, "JobFailed"))),
        (failed, succeeded(), Some((false, "JobSucceeded"))),
    ];
    for (task, outcome, expected) in rows {
        let mut memory = TaskMemory::default();
        let TaskStep::WriteStatus(_, event) = step_after(outcome, &task, &VIEW, &mut memory, seconds(0))
        else {
            panic!("no status");
        };
        assert_eq!(event.map(|event| (event.warning, event.reason)), expected);
    }
}

#[test]
fn a_long_wait_for_a_slot_is_shown_as_well() {
    let mut memory = TaskMemory::default();
    assert_eq!(next(&fresh(), &VIEW, &mut memory, seconds(0)), TaskStep::Submit);
    memory.refused(seconds(30));
    assert_eq!(next(&fresh(), &VIEW, &mut memory, seconds(1)), TaskStep::Wait(Some(seconds(2))));
    let status = written(next(&fresh(), &VIEW, &mut memory, seconds(2)));
    assert_eq!(said(&status), ["JobScheduled True JobScheduled"]);
    assert_eq!(next(&task(status), &VIEW, &mut memory, seconds(3)), TaskStep::Wait(Some(seconds(30))));
}

// ---- Retries ----

#[test]
fn delays_after_temporary_failures_double_from_five_seconds_to_five_minutes() {
    let mut memory = TaskMemory::default();
    let mut task_now = fresh();
    let mut now = seconds(0);
    for wait in [5, 10, 20, 40, 80, 160, 300, 300] {
        task_now =
            task(written(step_after(external_fault("registry away"), &task_now, &VIEW, &mut memory, now)));
        let due = now + Duration::from_secs(wait);
        assert_eq!(next(&task_now, &VIEW, &mut memory, now), TaskStep::Wait(Some(due)));
        now = due;
        task_now = task(written(next(&task_now, &VIEW, &mut memory, now)));
        assert_eq!(next(&task_now, &VIEW, &mut memory, now), TaskStep::Submit);
    }
}

#[test]
fn a_change_of_the_surroundings_during_the_job_causes_another_attempt_at_once() {
    let mut memory = TaskMemory::default();
    assert_eq!(next(&fresh(), &VIEW, &mut memory, seconds(0)), TaskStep::Submit);
    let fixed = TaskView { fingerprint: "registry moved", ..VIEW };
    let failed =
        task(written(step_after(external_fault("registry away"), &fresh(), &fixed, &mut memory, seconds(1))));
    assert!(matches!(next(&failed, &fixed, &mut memory, seconds(1)), TaskStep::WriteStatus(..)));
}

#[test]
fn a_temporary_failure_is_retried_after_a_restart() {
    let (failed, _) = after(external_fault("registry away"));
    let retrying = written(next(&failed, &VIEW, &mut TaskMemory::default(), seconds(0)));
    assert_eq!(said(&retrying), ["JobFailed False Retrying"]);
    assert_eq!(retrying.conditions[0].message, "registry away", "the last error can still be read");
}

#[test]
fn a_person_can_request_another_attempt_after_the_last_one() {
    let (view, (mut given_up, mut memory)) = (VIEW, after(input_fault()));
    assert_eq!(next(&given_up, &view, &mut memory, seconds(0)), TaskStep::Wait(None));
    given_up.render_request = Some("please".into());
    let retrying = written(next(&given_up, &view, &mut memory, seconds(1)));
    assert_eq!((retrying.attempts, retrying.observed_render_request.as_deref()), (None, Some("please")));
    let mut begun = task(retrying);
    begun.render_request = Some("please".into());
    assert_eq!(next(&begun, &view, &mut memory, seconds(1)), TaskStep::Submit);
}

#[test]
fn a_person_can_request_to_render_an_existing_chart_once_more() {
    let there = artifact_with(Some("sha256:aa"));
    let view = TaskView { artifact: Some(&there), ..VIEW };
    let (mut done, _) = after(succeeded());
    done.render_request = Some("check".into());
    let mut memory = TaskMemory::default();
    let noted = written(next(&done, &view, &mut memory, seconds(60)));
    assert_eq!(noted.observed_render_request.as_deref(), Some("check"));
    assert_eq!(said(&noted), ["JobSucceeded True JobSucceeded"]);
    let mut noted = task(noted);
    noted.render_request = Some("check".into());
    assert_eq!(next(&noted, &view, &mut memory, seconds(60)), TaskStep::Submit);
    assert_eq!(step_after(succeeded(), &noted, &view, &mut memory, seconds(61)), TaskStep::Wait(None));
}

// ---- Existing and missing charts ----

#[test]
fn a_chart_is_rendered_again_if_its_artifact_has_no_or_another_digest() {
    let (done, _) = after(succeeded());
    for (digest, wanted) in [
        (Some("sha256:aa"), TaskStep::Wait(None)),
        (Some("sha256:bb"), TaskStep::Submit),
        (None, TaskStep::Submit),
    ] {
        let artifact = artifact_with(digest);
        let view = TaskView { artifact: Some(&artifact), ..VIEW };
        assert_eq!(next(&done, &view, &mut TaskMemory::default(), seconds(60)), wanted, "{digest:?}");
    }
}

#[test]
fn a_chart_is_signed_again_if_the_secret_has_another_version() {
    let artifact = artifact_with(Some("sha256:aa"));
    for (signed_with, current, wanted) in [
        (None, None, TaskStep::Wait(None)),
        (None, Some("signing@1"), TaskStep::Submit),
        (Some("signing@1"), Some("signing@1"), TaskStep::Wait(None)),
        (Some("signing@1"), Some("signing@2"), TaskStep::Submit),
        (Some("signing@1"), None, TaskStep::Wait(None)),
    ] {
        let signed = signed_with.map(|with| Box::new(Signed { with: with.into(), certificates: [].into() }));
        let (done, _) = after(JobOutcome::Succeeded {
            digest: "sha256:aa".into(),
            chart_url: "oci://h/r:t".into(),
            signed,
        });
        let secret =
            current.map(|it| SigningSecret { name: ObjectName::new("edge", "signing"), version: it.into() });
        let view = TaskView { artifact: Some(&artifact), signing: secret.as_ref(), ..VIEW };
        let step = next(&done, &view, &mut TaskMemory::default(), seconds(60));
        assert_eq!(step, wanted, "{signed_with:?} {current:?}");
    }
}

#[test]
fn only_the_bootstrap_charts_of_targets_are_signed() {
    let mut cache = Cache::default();
    let spec = api::RegistrySpec {
        signing_secret_ref: Some(api::LocalReference { name: "signing".into() }),
        ..Default::default()
    };
    let registry = api::Registry { metadata: meta("edge", "charts"), spec, status: None };
    cache.insert(solar_core::registry::CachedRegistry::from(&registry));
    for (type_, owner, registry, is_signed) in [
        (api::RenderTaskType::Bootstrap, Some("Target"), "charts", true),
        (api::RenderTaskType::Bootstrap, Some("Target"), "other", false),
        (api::RenderTaskType::Bootstrap, Some("Job"), "charts", false),
        (api::RenderTaskType::Bootstrap, None, "charts", false),
        (api::RenderTaskType::Release, Some("Target"), "charts", false),
    ] {
        let mut task = fresh();
        task.type_ = type_;
        task.registry = Some(ObjectName::new("edge", registry));
        task.controller = owner.map(|kind| {
            Arc::new(ControllerRef { kind: kind.into(), name: "berlin".into(), uid: "1".into() })
        });
        let secret = render_task::signing_secret(&cache, &task);
        assert_eq!(secret.is_some(), is_signed, "{type_:?} {owner:?} {registry}");
    }
}

#[test]
fn a_chart_without_an_artifact_is_rendered_again_only_for_a_target() {
    let (mut done, _) = after(succeeded());
    assert_eq!(next(&done, &VIEW, &mut TaskMemory::default(), seconds(60)), TaskStep::Wait(None));
    done.controller = Some(Arc::new(ControllerRef {
        kind: "Target".into(),
        name: "berlin".into(),
        uid: "uid-edge-berlin".into(),
    }));
    assert_eq!(next(&done, &VIEW, &mut TaskMemory::default(), seconds(60)), TaskStep::Submit);
}

#[test]
fn a_new_digest_counts_for_five_seconds_before_the_watch_shows_it() {
    let (done, mut memory) = after(succeeded());
    let lagging = artifact_with(None);
    let view = TaskView { artifact: Some(&lagging), ..VIEW };
    assert_eq!(next(&done, &view, &mut memory, seconds(14)), TaskStep::Wait(Some(seconds(15))));
    assert_eq!(next(&done, &view, &mut memory, seconds(15)), TaskStep::Submit);
}

// ---- Blocked pushes and outdated charts ----

#[test]
fn an_unbound_task_waits_for_a_change_but_not_forever() {
    let unbound = TaskView { bound: false, ..VIEW };
    let other = artifact_with(None);
    let changed = TaskView { artifact: Some(&other), ..VIEW };
    let held = || {
        let mut memory = TaskMemory::default();
        assert_eq!(next(&fresh(), &VIEW, &mut memory, seconds(0)), TaskStep::Submit);
        assert_eq!(
            step_after(
                JobOutcome::PushDenied { retry_after: None },
                &fresh(),
                &VIEW,
                &mut memory,
                seconds(1)
            ),
            TaskStep::Wait(Some(seconds(31)))
        );
        memory
    };
    assert_eq!(next(&fresh(), &changed, &mut held(), seconds(2)), TaskStep::Submit, "another artifact");
    let mut rebound = held();
    assert_eq!(next(&fresh(), &unbound, &mut rebound, seconds(2)), TaskStep::Wait(None));
    assert_eq!(next(&fresh(), &VIEW, &mut rebound, seconds(3)), TaskStep::Submit, "bound again");
    assert_eq!(next(&fresh(), &VIEW, &mut held(), seconds(31)), TaskStep::Submit, "the change was missed");
}

#[test]
fn a_change_during_the_job_ends_the_wait_for_a_change() {
    let mut memory = TaskMemory::default();
    assert_eq!(next(&fresh(), &VIEW, &mut memory, seconds(0)), TaskStep::Submit);
    let came = artifact_with(None);
    let changed = TaskView { artifact: Some(&came), ..VIEW };
    assert_eq!(
        step_after(JobOutcome::PushDenied { retry_after: None }, &fresh(), &changed, &mut memory, seconds(1)),
        TaskStep::Submit
    );
}

#[test]
fn a_task_with_a_busy_artifact_asks_again_after_the_given_delay() {
    let mut memory = TaskMemory::default();
    assert_eq!(
        step_after(
            JobOutcome::PushDenied { retry_after: Some(Duration::from_secs(1)) },
            &fresh(),
            &VIEW,
            &mut memory,
            seconds(10)
        ),
        TaskStep::Wait(Some(seconds(11)))
    );
    assert_eq!(next(&fresh(), &VIEW, &mut memory, seconds(11)), TaskStep::Submit);
}

#[test]
fn an_outdated_chart_is_rendered_again_at_once_and_then_with_backoff() {
    let mut memory = TaskMemory::default();
    let mut stale = |now: Moment| step_after(JobOutcome::Stale, &fresh(), &VIEW, &mut memory, now);
    assert_eq!(stale(seconds(10)), TaskStep::Submit);
    let millis = |millis| TaskStep::Wait(Some(seconds(10) + Duration::from_millis(millis)));
    assert_eq!(stale(seconds(10)), millis(100));
    assert_eq!(stale(seconds(10)), millis(200));
    assert_eq!(
        step_after(
            JobOutcome::PushDenied { retry_after: Some(Duration::from_secs(0)) },
            &fresh(),
            &VIEW,
            &mut memory,
            seconds(20)
        ),
        TaskStep::Submit
    );
    let step = step_after(JobOutcome::Stale, &fresh(), &VIEW, &mut memory, seconds(20));
    assert_eq!(step, TaskStep::Submit, "another result resets the backoff");
}

// ---- Dropping the memory ----

#[test]
fn the_memory_of_a_finished_task_can_be_dropped() {
    for outcome in [succeeded(), input_fault()] {
        let (done, mut memory) = after(outcome);
        assert!(
            !memory.is_dispensable(&done, seconds(10)),
            "what it came to is not known to be written: {memory:?}"
        );
        let steps = next(&done, &VIEW, &mut memory, seconds(20));
        assert!(memory.is_dispensable(&done, seconds(20)), "{memory:?}");
        assert_eq!(next(&done, &VIEW, &mut TaskMemory::default(), seconds(20)), steps, "{memory:?}");
    }
    let (done, mut memory) = after(succeeded());
    next(&done, &VIEW, &mut memory, seconds(14));
    assert!(!memory.is_dispensable(&done, seconds(14)), "the watch may not show the digest yet");
}

fn ended(memory: &mut TaskMemory, outcome: JobOutcome) {
    memory.job_ended(&VIEW, outcome, moment(1), 0.0);
}

/// Each part of the memory, and how to set it.
type Need = (&'static str, fn(&mut TaskMemory));

#[test]
fn the_memory_is_needed_before_and_during_an_attempt() {
    let (done, _) = after(succeeded());
    let now = seconds(100);
    let (waiting, retries) = after(external_fault("registry away"));
    assert!(!retries.is_dispensable(&waiting, now), "a wait after a failure");
    let needed: [Need; 9] = [
        ("submitted", |memory| memory.submitted(moment(1))),
        ("result", |memory| ended(memory, input_fault())),
        ("outdated", |memory| ended(memory, JobOutcome::Stale)),
        ("denied", |memory| ended(memory, JobOutcome::PushDenied { retry_after: None })),
        ("refused", |memory| memory.refused(moment(101))),
        ("waiting", |memory| drop(next(&fresh(), &VIEW, memory, moment(1)))),
        ("failures", |memory| {
            let (failed, after_failure) = after(external_fault("registry away"));
            *memory = after_failure;
            written(next(&failed, &VIEW, memory, moment(90)));
        }),
        ("requested", |memory| {
            let (mut done, _) = after(succeeded());
            done.render_request = Some("again".into());
            written(next(&done, &VIEW, memory, moment(1)));
        }),
        ("lost", |memory| {
            next(
                &fresh(),
                &TaskView { lost_grace: Some(Duration::from_secs(300)), ..VIEW },
                memory,
                moment(1),
            );
        }),
    ];
    for (what, set) in needed {
        let mut memory = TaskMemory::default();
        assert!(memory.is_dispensable(&done, now));
        set(&mut memory);
        assert!(!memory.is_dispensable(&done, now), "{what}");
    }
}

#[test]
fn a_terminating_task_needs_nothing() {
    let mut going = fresh();
    going.meta.terminating = true;
    let mut memory = TaskMemory::default();
    assert_eq!(step_after(succeeded(), &going, &VIEW, &mut memory, seconds(0)), TaskStep::Wait(None));
}
