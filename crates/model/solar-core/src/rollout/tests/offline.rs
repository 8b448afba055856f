//! `maxOffline`, and stages that may be empty.

use super::*;

fn tolerating(most: impl Into<Value>, rest: Value) -> Stages {
    stages(json!({}), rest, json!({ "maxOffline": most.into() }))
}

/// The stages that a new fleet gets, with a shorter soak.
fn usual() -> Stages {
    let rollout = json!({ "maxOffline": "50%", "undoAfter": "5m" });
    stages(json!({ "minTargets": 0, "soak": "100s" }), json!({ "batchSize": "25%" }), rollout)
}

#[test]
fn offline_targets_get_no_batch_and_are_not_waited_for() {
    check(
        &tolerating("50%", json!({ "batchSize": 1, "batchInterval": "1h" })),
        &[
            (0, "nw nnww", "Progressing canary +b"),
            (1, "nd nnww", "Progressing rest +e"),
            (3_601, "nd nndw", "Progressing rest +f"),
            (3_602, "nd nndd", "Complete"),
        ],
    );
}

#[test]
fn each_stage_has_the_budget_and_further_offline_targets_count_for_max_silent() {
    for (most, max_silent, fleet, expected) in [
        (json!("50%"), 0, "d nd", "Complete"),
        (json!("50%"), 0, "d n", "Complete"),
        (json!("50%"), 0, "d nnd", "Complete"),
        (json!("50%"), 0, "d nn", "BudgetExceeded rest"),
        (json!("50%"), 0, "d nnnw", "BudgetExceeded rest"),
        (json!("50%"), 1, "d nnnd", "Complete"),
        (json!("0%"), 0, "d nd", "BudgetExceeded rest"),
        (json!(1), 0, "dn dn", "Complete"),
        (json!(1), 0, "dnn w", "BudgetExceeded canary"),
        (json!(0), 0, "d nd", "BudgetExceeded rest"),
        (json!("100%"), 0, "d n", "Complete"),
        // Later silence and a suspension have no share in it.
        (json!("100%"), 0, "d sd", "BudgetExceeded rest"),
        (json!("100%"), 0, "d zd", "BudgetExceeded rest"),
        (json!(1), 1, "d nsd", "Complete"),
        (json!(1), 1, "d nnsd", "BudgetExceeded rest"),
    ] {
        check(&tolerating(most, json!({ "maxSilent": max_silent })), &[(0, fleet, expected)]);
    }
}

#[test]
fn the_first_stage_still_needs_a_done_target() {
    for most in ["50%", "100%"] {
        let stalled = check(&tolerating(most, json!({})), &[(0, "n1 w1w1", "BudgetExceeded canary")]);
        assert_eq!(stalled.stall.as_ref().unwrap().targets, ["n/a"]);
        let skip = json!({ "maxOffline": most, "skips": [{ "revision": "new", "target": "a" }] });
        go_on(&stages(json!({}), json!({}), skip), stalled, &[(1, "n1 w1w1", "Progressing rest +b")]);
    }
    check(&tolerating("100%", json!({})), &[(0, "- n1n1", "BudgetExceeded rest")]);
    check(&usual(), &[(0, "- n1", "BudgetExceeded rest")]);
    check(&usual(), &[(0, "n1 n1", "BudgetExceeded canary")]);
}

#[test]
fn offline_targets_that_share_an_untried_change_stop_the_rollout() {
    let stages = tolerating("100%", json!({}));
    check(&stages, &[(0, "d1 d1n1n1", "Complete")]);
    check(&stages, &[(0, "d1 d1n2", "Complete")]);
    check(&stages, &[(0, "d1 d2n2n2", "Complete")]);
    check(
        &stages,
        &[
            (0, "d1 d1n2n2", "BudgetExceeded rest"),
            (1, "d1 d1w2n2", "Progressing rest +c"),
            (2, "d1 d1d2n2", "Complete"),
        ],
    );
}

#[test]
fn a_stage_of_offline_targets_still_needs_its_approval() {
    check(&tolerating("100%", json!({ "approval": "Manual" })), &[(0, "d n", "AwaitingApproval canary")]);
}

#[test]
fn a_target_that_returns_gets_a_batch_and_its_next_silence_stalls() {
    check(
        &tolerating(1, json!({})),
        &[
            (0, "d nw", "Progressing rest +c"),
            (1, "d wd", "Progressing rest +b"),
            (2, "d sd", "BudgetExceeded rest"),
        ],
    );
}

#[test]
fn without_a_canary_one_reporting_target_goes_first_and_takes_the_soak() {
    let stories: [&[(i64, &str, &str)]; 3] = [
        &[
            (0, "- n1w1w1w1w1w1w1w1", "Progressing rest +c"),
            (1, "- n1d1w1w1w1w1w1w1", "Soaking rest"),
            (101, "- n1d1w1w1w1w1w1w1", "Progressing rest +de"),
        ],
        &[(0, "- w1", "Progressing rest +b"), (1, "- d1", "Soaking rest"), (101, "- d1", "Complete")],
        &[
            (0, "- n1w1", "Progressing rest +c"),
            (1, "- n1f1", "BudgetExceeded rest"),
            (301, "- n1f1", "Withdrawn"),
        ],
    ];
    for steps in stories {
        check(&usual(), steps);
    }
    let decision = advance(&usual(), open(&usual()), &roster("- w1", at(0)), &mut Failures::default(), at(0));
    assert!(decision.empty_stages.is_empty(), "{:?}", decision.empty_stages);
}

#[test]
fn each_revision_opens_once_and_the_first_since_the_stable_one_is_remembered() {
    let (with, without) = (tolerating(1, json!({})), plain(json!({}), json!({})));
    let renamed = json!({ "maxOffline": 1, "stages": [{ "name": "all" }] });
    let renamed = Stages::parse(&serde_json::from_value(renamed).unwrap()).unwrap();
    let mut state = open(&with);
    for (second, revision, stages, expected) in [
        (1, "new", &with, [Some(0), Some(0)]),
        (2, "new", &renamed, [Some(0), Some(0)]),
        (3, "newer", &with, [Some(3), Some(0)]),
        (4, "old", &with, [None, Some(0)]),
        (5, "newest", &with, [Some(5), Some(0)]),
        (6, "newest", &without, [None, None]),
        (7, "newest", &with, [Some(7), Some(7)]),
    ] {
        let stored = serde_json::from_str(&durable(&state)).unwrap();
        state = begin(stored, revision, stages, at(second));
        let found = [&state.open_time, &state.first_open_time].map(|it| Some(it.as_ref()?.0.as_second()));
        assert_eq!(found, expected, "{second}");
    }
    let complete = check(&with, &[(9, "d d", "Complete")]);
    assert_eq!((complete.open_time, complete.first_open_time), (None, None));
}
