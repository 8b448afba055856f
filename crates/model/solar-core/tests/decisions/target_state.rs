//! What a Target's actor keeps between reconciles, and when it repeats an action.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use solar_core::access::failed_check::FailedCheck;
use solar_core::charts::coordinates::Coordinates;
use solar_core::naming::hash::PayloadHash;
use solar_core::registry::CachedRegistry;
use solar_core::render_binding::{CachedRenderBinding, Replaced};
use solar_core::render_task::CachedRenderTask;
use solar_core::store::cache::Cache;
use solar_core::targets::{
    AssignedVersion, BindAnswer, HistoryLookUp, Known, REPEAT_AFTER, RecentAction, TargetPlan, TargetState,
    TargetStep,
};
use solar_core::time::moment::Moment;

use crate::model::{Model, name};
use crate::support::{at, moment};

const BERLIN: &str = "edge/berlin";

/// The result of a look-up that could read no chart.
fn found(host: &str, highest: i64) -> HistoryLookUp {
    let known = Known { up_to: highest, installation: None, is_own: false };
    HistoryLookUp {
        address: format!("{host}/edge/bootstrap-berlin").into(),
        former_names: [].into(),
        highest,
        known,
    }
}

/// A cache in which everything of the Target is ready.
fn ready() -> (Model, Cache) {
    let mut model = Model::scene();
    model.settle();
    let cache = model.cache();
    (model, cache)
}

fn plan(state: &mut TargetState, model: &Model, cache: &Cache, now: Moment) -> TargetPlan {
    let target = cache.targets.get(&name(BERLIN)).unwrap().clone();
    let wall = at(1_000).checked_add(now.since_start()).unwrap();
    state
        .plan(cache, &target, &model.options, solar_core::targets::Room::Free, now, wall)
        .expect("no question")
}

fn binds(plan: &TargetPlan) -> BTreeSet<Arc<str>> {
    let binds = plan.steps.iter().filter_map(|step| match step {
        TargetStep::Bind(request) => Some(request.artifact.clone()),
        _ => None,
    });
    binds.collect()
}

/// Changes what the cache shows about a task.
type Change = fn(&mut Cache, &CachedRenderTask);

#[test]
fn an_action_is_repeated_after_ten_seconds_unless_the_cache_shows_its_effect() {
    let (model, ready) = ready();
    let task = ready.render_tasks.iter().next().unwrap().clone();
    let registry = name("edge/reg");
    let uid = &task.meta.uid;

    // The cache shows everything as ready. `before` undoes the effect of the action, and `after` causes it.
    let remove_task: Change = |cache, task| drop(cache.remove::<CachedRenderTask>(&task.meta.name));
    let remove_bindings: Change = |cache, task| {
        for binding in cache.bindings_between(&task.owner, task.artifact()).cloned().collect::<Vec<_>>() {
            cache.remove::<CachedRenderBinding>(&binding.meta.name);
        }
    };
    let unprotect: Change = |cache, _| {
        let mut registry = CachedRegistry::clone(cache.registries.get(&name("edge/reg")).unwrap());
        registry.meta.finalizers = Arc::default();
        cache.insert(registry);
    };
    let lose_owner: Change = |cache, task| {
        let mut task = task.clone();
        task.controller = None;
        cache.insert(task);
    };
    let replace: Change = |cache, task| {
        for binding in cache.bindings_between(&task.owner, task.artifact()).cloned().collect::<Vec<_>>() {
            let replaced = Some(Box::new(Replaced { at: at(1), last_version: 1 }));
            cache.insert(CachedRenderBinding { replaced, ..(*binding).clone() });
        }
    };
    let nothing: Change = |_, _| {};
    let artifact_of_task = task.artifact().name.clone();
    let cases: [(RecentAction, Change, Change); 8] = [
        (RecentAction::Bind(artifact_of_task.clone(), registry.clone()), remove_bindings, nothing),
        (RecentAction::Unbind(artifact_of_task.clone()), nothing, remove_bindings),
        (RecentAction::MarkReplaced(artifact_of_task), nothing, replace),
        (RecentAction::Adopt(uid.clone()), lose_owner, nothing),
        (RecentAction::Create(task.meta.name.name.clone()), remove_task, nothing),
        (RecentAction::Delete(uid.clone()), nothing, remove_task),
        (RecentAction::RequestRender(uid.clone(), "again".into()), nothing, remove_task),
        (RecentAction::Protect(registry), unprotect, nothing),
    ];
    for (action, before, after) in cases {
        let mut state = TargetState::default();
        assert!(state.requests.begin(action.clone(), moment(1)), "{action:?}");
        let mut cache = model.cache();
        before(&mut cache, &task);
        plan(&mut state, &model, &cache, moment(10));
        assert!(!state.requests.begin(action.clone(), moment(10)), "{action:?} may still take effect");
        assert_eq!(state.next_check(moment(10), |_| 0), Some(REPEAT_AFTER), "{action:?}");
        assert!(!state.is_dispensable(), "{action:?}");

        let mut late = TargetState::default();
        late.requests.begin(action.clone(), moment(1));
        plan(&mut late, &model, &cache, moment(11));
        assert!(!late.requests.is_recent(&action), "{action:?} had no effect for ten seconds");

        let mut cache = model.cache();
        after(&mut cache, &task);
        plan(&mut state, &model, &cache, moment(10));
        assert!(!state.requests.is_recent(&action), "{action:?} has taken effect");
        state.requests.begin(action.clone(), moment(10));
        state.requests.failed(&action);
        assert!(!state.requests.is_recent(&action), "{action:?} has failed");
    }
}

/// The binding may be deleted before any watch shows it, and then no change wakes the Target.
#[test]
fn a_binding_that_no_watch_shows_is_requested_again_after_ten_seconds() {
    let model = Model::scene();
    let cache = model.cache();
    let mut state = TargetState::default();
    let artifact = binds(&plan(&mut state, &model, &cache, moment(0))).pop_first().unwrap();
    assert_eq!(state.next_check(moment(0), |_| 0), None);
    state.requests.answered(artifact.clone(), BindAnswer::Bound, moment(1));
    let mut is_requested = |now| binds(&plan(&mut state, &model, &cache, moment(now))).contains(&artifact);
    assert!(!is_requested(10));
    assert!(is_requested(11));
    state.requests.answered(artifact, BindAnswer::Bound, moment(11));
    assert_eq!(state.next_check(moment(11), |_| 0), Some(REPEAT_AFTER));
}

#[test]
fn an_answer_settles_the_request_that_came_before_it() {
    let model = Model::scene();
    let cache = model.cache();
    let artifact: Arc<str> =
        binds(&plan(&mut TargetState::default(), &model, &cache, moment(0))).pop_first().unwrap();
    let action = RecentAction::Bind(artifact.clone(), name("edge/reg"));
    for (asked, answered, is_recent) in [(1, 2, false), (2, 2, false), (3, 2, true)] {
        let mut state = TargetState::default();
        state.requests.begin(action.clone(), moment(asked));
        state.requests.answered(artifact.clone(), BindAnswer::Bound, moment(answered));
        plan(&mut state, &model, &cache, moment(4));
        assert_eq!(state.requests.is_recent(&action), is_recent, "asked at {asked}, answered at {answered}");
    }
    let mut state = TargetState::default();
    state.requests.begin(action.clone(), moment(1));
    state.requests.begin(RecentAction::Unbind("other".into()), moment(1));
    state.requests.undelivered(&artifact);
    assert!(
        !state.requests.is_recent(&action) && state.requests.is_recent(&RecentAction::Unbind("other".into()))
    );
}

#[test]
fn an_artifact_is_asked_again_when_its_answer_says_so() {
    let model = Model::scene();
    let cache = model.cache();
    let all = binds(&plan(&mut TargetState::default(), &model, &cache, moment(0)));
    let artifact = all.first().unwrap();
    let (retry_after, cause) = (Duration::from_secs(20), "the tag is being deleted".to_owned());
    let with = Coordinates::new("a", "b", "c");
    // The answer at second 1, and the seconds at which the question is repeated or not.
    let cases: [(BindAnswer, &[u64], &[u64]); 4] = [
        (BindAnswer::Bound, &[11], &[1, 10]),
        (BindAnswer::Collision { with }, &[11], &[1, 10]),
        (BindAnswer::Terminating { retry_after, cause: cause.clone() }, &[21, 100], &[1, 20]),
        (BindAnswer::Refused { retry_after, cause }, &[21, 100], &[1, 20]),
    ];
    for (answer, asked, quiet) in cases {
        for (seconds, is_asked) in asked.iter().map(|at| (at, true)).chain(quiet.iter().map(|at| (at, false)))
        {
            let mut state = TargetState::default();
            state.requests.answered(artifact.clone(), answer.clone(), moment(1));
            let plan = plan(&mut state, &model, &cache, moment(*seconds));
            assert_eq!(binds(&plan).contains(artifact), is_asked, "{answer:?} at {seconds}");
        }
    }
}

#[test]
fn a_refused_task_is_tried_again_after_thirty_seconds() {
    let mut model = Model::scene();
    while !model.plan(BERLIN).steps.iter().any(|step| matches!(step, TargetStep::CreateReleaseTask(_))) {
        model.pass(BERLIN);
    }
    let cache = model.cache();
    let creates = |plan: &TargetPlan| {
        let tasks = plan.steps.iter().filter_map(|step| match step {
            TargetStep::CreateReleaseTask(task) => Some(task.name.clone()),
            _ => None,
        });
        tasks.collect::<Vec<_>>()
    };
    let mut state = TargetState::default();
    let tasks = creates(&plan(&mut state, &model, &cache, moment(0)));
    assert_eq!(tasks.len(), 2);
    assert!(state.requests.refused(&tasks[0], "quota", moment(0)), "it is the first refusal");
    assert!(!state.requests.refused(&tasks[0], "quota", moment(1)), "the cause is the same");
    assert!(state.requests.refused(&tasks[0], "webhook", moment(2)));
    assert_eq!(creates(&plan(&mut state, &model, &cache, moment(31))), tasks[1..]);
    assert_eq!(creates(&plan(&mut state, &model, &cache, moment(32))), tasks);
    state.requests.created(&tasks[0]);
    model.settle();
    plan(&mut state, &model, &model.cache(), moment(100));
    assert!(state.is_dispensable(), "{state:?}");
}

#[test]
fn a_failed_look_up_is_repeated_ever_later_and_at_once_in_other_surroundings() {
    let mut state = TargetState::default();
    let fail = |state: &mut TargetState, now| {
        state.versions.looked_up(Some(Err("no route".to_owned().into())), "a".into(), now, 0.0);
    };
    let mut now = moment(0);
    for wait in [5, 10, 20, 40, 80, 160, 300, 300] {
        fail(&mut state, now);
        assert_eq!(state.next_check(now, |_| 0), Some(Duration::from_secs(wait)));
        assert!(!state.versions.may_look_up(now + Duration::from_secs(wait - 1)));
        now += Duration::from_secs(wait);
        assert!(state.versions.may_look_up(now));
        assert_eq!(state.next_check(now, |_| 0), None, "a wait of zero would be a busy loop");
    }
    state.versions.looked_up(None, "a".into(), now, 0.0);
    assert!(!state.is_dispensable(), "the number of failures counts");
    fail(&mut state, now);
    state.versions.looked_up(None, "b".into(), now, 0.0);
    assert!(state.versions.may_look_up(now) && state.is_dispensable());
    let throttled =
        FailedCheck { cause: "429".into(), blamed: None, retry_after: Some(Duration::from_secs(600)) };
    state.versions.looked_up(Some(Err(throttled)), "a".into(), now, 0.0);
    assert_eq!(state.next_check(now, |_| 0), Some(Duration::from_secs(600)), "the registry asked for it");
}

#[test]
fn the_history_counts_for_the_registry_where_it_was_found_only() {
    let mut model = Model::scene();
    let is_asked = |plan: &TargetPlan| {
        plan.steps.iter().any(|step| matches!(step, TargetStep::LookUpBootstrapHistory { .. }))
    };
    while !is_asked(&model.plan(BERLIN)) {
        model.pass(BERLIN);
        model.render();
    }
    let cache = model.cache();
    for (host, expected) in [("registry.example.com", false), ("other.example.com", true)] {
        let mut state = TargetState::default();
        let look_up = found(host, 7);
        state.versions.looked_up(Some(Ok(look_up)), String::new(), moment(0), 0.0);
        assert_eq!(is_asked(&plan(&mut state, &model, &cache, moment(1))), expected, "{host}");
    }
}

#[test]
fn a_status_that_only_shows_progress_is_written_after_a_second() {
    let mut model = Model::scene();
    let millis = |millis| Moment::after_start(Duration::from_millis(millis));
    let mut state = TargetState::default();
    let writes = |plan: &TargetPlan| plan.steps.iter().any(|step| matches!(step, TargetStep::WriteStatus(_)));
    let first = plan(&mut state, &model, &model.cache(), millis(0));
    assert!(!writes(&first) && !binds(&first).is_empty(), "the other steps do not wait: {first:?}");
    assert_eq!(first.wake_after, Some(Duration::from_secs(1)));
    let second = plan(&mut state, &model, &model.cache(), millis(600));
    assert_eq!((writes(&second), second.wake_after), (false, Some(Duration::from_millis(400))));
    assert!(!state.is_dispensable());
    assert!(writes(&plan(&mut state, &model, &model.cache(), millis(1_000))));

    // Failures do not wait.
    model.registries.clear();
    assert!(writes(&plan(&mut TargetState::default(), &model, &model.cache(), millis(0))));
}

#[test]
fn a_ready_chart_is_written_at_once_and_its_version_with_it() {
    let mut model = Model::scene();
    let mut written = Vec::new();
    loop {
        // The model writes each status at once. The state decides what of it could have waited.
        let whole = model.plan(BERLIN);
        if whole.steps.is_empty() {
            break;
        }
        let mut state = TargetState::default();
        let look_up = found("registry.example.com", 0);
        state.versions.looked_up(Some(Ok(look_up)), String::new(), moment(0), 0.0);
        let reduced = plan(&mut state, &model, &model.cache(), moment(0));
        let status = reduced.steps.iter().find_map(|step| match step {
            TargetStep::WriteStatus(status) => Some((status.bootstrap_version, status.chart_url.is_some())),
            _ => None,
        });
        written.extend(status);
        model.carry_out(BERLIN, &whole);
        model.render();
    }
    assert_eq!(written, [(1, true)]);
}

#[test]
fn a_request_behind_many_others_is_repeated_later() {
    let bind = |artifact: &str| RecentAction::Bind(artifact.into(), name("edge/reg"));
    // The recent actions, the messages for the artifact `shared`, and the seconds until the next check.
    for (actions, messages, seconds) in [
        (vec![bind("shared")], 50, 10),
        (vec![bind("shared")], 500, 100),
        (vec![RecentAction::Unbind("shared".into())], 500, 100),
        (vec![RecentAction::MarkReplaced("shared".into())], usize::MAX, 300),
        (vec![bind("shared"), bind("own")], 500, 10),
        (vec![bind("shared"), RecentAction::Create("task".into())], 500, 10),
    ] {
        let mut state = TargetState::default();
        for action in &actions {
            state.requests.begin(action.clone(), moment(0));
        }
        let wait = state.next_check(moment(0), |artifact| if **artifact == *"shared" { messages } else { 0 });
        assert_eq!(wait, Some(Duration::from_secs(seconds)), "{actions:?} behind {messages}");
    }
}

#[test]
fn a_state_is_reduced_to_its_version_only_if_nothing_is_pending() {
    let version = AssignedVersion { version: 3, input: PayloadHash::of_bytes(b"input") };
    let mut state = TargetState::default();
    assert_eq!(state.only_version(), None);
    state.versions.assign_version(version);
    for (highest, expected) in [(2, None), (0, Some(version))] {
        state.versions.looked_up(Some(Ok(found("host", highest))), String::new(), moment(0), 0.0);
        assert_eq!(state.only_version(), expected, "a predecessor had {highest} versions");
    }
    state.requests.refused(&"task".into(), "quota", moment(0));
    assert_eq!(state.only_version(), None);
}
