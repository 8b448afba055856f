//! Unchanged Targets, and the Targets that go first.

use super::*;

fn soaking(rest: Value) -> Stages {
    plain(json!({ "soak": "100s" }), rest)
}

fn lenient() -> Value {
    json!({ "maxFailed": "100%", "maxSilent": "100%" })
}

/// The stages `canary`, `middle` and `(others)`.
fn three(mut middle: Value) -> Stages {
    let ring = |name: &str| json!({ "matchLabels": { "ring": name } });
    (middle["name"], middle["targetSelector"]) = ("middle".into(), ring("middle"));
    let canary = json!({ "name": "canary", "targetSelector": ring("canary"), "soak": "100s" });
    Stages::parse(&serde_json::from_value(json!({ "stages": [canary, middle] })).unwrap()).unwrap()
}

#[test]
fn gates_apply_up_to_the_last_stage_with_a_changed_target() {
    let (none, manual) = (|| json!({}), || json!({ "approval": "Manual" }));
    let closed = || json!({ "window": { "from": "1:00", "to": "2:00" }, "soak": "1h" });
    for (stages, fleet, expected) in [
        (plain(none(), manual()), "d1 ==", "Complete"),
        (plain(none(), closed()), "d1 ==", "Complete"),
        (plain(none(), manual()), "d1 =?", "AwaitingApproval canary"),
        (plain(none(), manual()), "= w1w1", "AwaitingApproval canary"),
        (plain(none(), closed()), "= w1w1", "OutsideWindow rest"),
        (plain(manual(), none()), "= w1", "AwaitingApproval"),
        (plain(closed(), none()), "= w1", "Progressing rest +b"),
        (three(manual()), "= = w1", "AwaitingApproval canary"),
        (plain(json!({ "minTargets": 2 }), none()), "=d1 =", "Complete"),
        (plain(none(), json!({ "minTargets": 1 })), "d1 -", "TooFewTargets canary"),
        (plain(json!({ "maxFailed": "25%" }), none()), "==d1f1 =", "BudgetExceeded"),
        // The Target that is done has only returned from an abandoned revision.
        (plain(lenient(), none()), "df1 =", "BudgetExceeded"),
        (plain(lenient(), none()), "ds1 =", "BudgetExceeded canary"),
        (plain(json!({ "batchSize": "50%" }), none()), "==w1w1 =", "Progressing canary +c"),
    ] {
        check(&stages, &[(0, fleet, expected)]);
    }
}

#[test]
fn each_untried_change_goes_to_one_target_that_is_as_healthy_as_possible() {
    for (fleet, first) in [
        ("d1 w1w1", "bc"),
        ("= w1w1w2w2", "b"),
        ("= w1w2", "b"),
        // The canary has only returned from an abandoned revision.
        ("d w1w2", "b"),
        ("d1 w12w13", "bc"),
        ("d1 w1w12w12w13w13", "ce"),
        ("d1 w2w23w3", "c"),
        ("d1 w23w34w24", "b"),
        ("= q1i1w1", "d"),
        ("= z1q1i1", "d"),
        ("- w1w1", "bc"),
        ("= w1e1", "c"),
        ("= w1c1", "c"),
        ("= c1e1", "c"),
    ] {
        check(&plain(json!({}), json!({})), &[(0, fleet, &format!("Progressing rest +{first}"))]);
    }
    check(&soaking(json!({ "gate": "Rendered" })), &[(0, "= w1w1", "Progressing rest +bc")]);
    check(&skipping(json!({}), &["a"]), &[(0, "s1 w1w1", "Progressing rest +b")]);
    check(&skipping(json!({}), &["a", "b"]), &[(0, "d1 w1w1w1", "Progressing rest +c")]);
}

#[test]
fn the_first_target_takes_the_soak_of_the_first_stage_across_restarts() {
    check(
        &soaking(json!({ "soak": "10s", "maxSilent": "100%" })),
        &[
            (0, "= w1w1w1", "Progressing rest +b"),
            (1, "= w1w1w1", "Progressing rest +b"),
            (2, "= p1w1w1", "Progressing rest"),
            (10, "= d1w1w1", "Soaking rest"),
            (50, "= ?1?1?1", "Progressing rest"),
            (109, "= d1w1w1", "Soaking rest"),
            (110, "= o1w1w1", "Soaking rest"),
            (500, "= o1w1w1", "Soaking rest"),
            (501, "= d1w1w1", "Progressing rest +cd"),
            (502, "= d1d1d1", "Soaking rest"),
            (512, "= d1d1d1", "Complete"),
        ],
    );
    check(
        &soaking(json!({})),
        &[(0, "= w1", "Progressing rest +b"), (1, "= d1", "Soaking rest"), (101, "= d1", "Complete")],
    );
    check(
        &three(json!({})),
        &[
            (0, "= w1 w1w1", "Progressing middle +b"),
            (1, "= d1 ?1?1", "Soaking middle"),
            (101, "= d1 w1w1", "Progressing (others) +cd"),
        ],
    );
}

#[test]
fn first_targets_keep_to_the_size_and_the_interval_of_batches() {
    check(
        &plain(json!({}), json!({ "batchSize": 1, "batchInterval": "10s" })),
        &[
            (0, "d1 w2w2w3w3", "Progressing rest +b"),
            (9, "d1 d2w2w3w3", "Progressing rest"),
            (10, "d1 d2w2w3w3", "Progressing rest +d"),
            (20, "d1 d2w2d3w3", "Progressing rest +c"),
        ],
    );
}

#[test]
fn no_budget_excuses_a_first_target_unless_it_was_silent_before() {
    let stages = plain(json!({}), lenient());
    let began = check(&stages, &[(0, "d1 w2w2w2d1", "Progressing rest +b")]);
    for (first, expected) in [
        ("f2", "BudgetExceeded rest"),
        ("s2", "BudgetExceeded rest"),
        ("g2", "Progressing rest"),
        ("z2", "Progressing rest +c"),
        ("-", "Progressing rest +c"),
    ] {
        go_on(&stages, began.clone(), &[(1, &format!("d1 {first}w2w2d1"), expected)]);
    }
    let failed = go_on(
        &stages,
        began,
        &[(1, "d1 f2w2w2", "BudgetExceeded rest"), (2, "d1 -w2w2", "BudgetExceeded rest")],
    );
    go_on(&skipping(json!({}), &["b"]), failed, &[(3, "d1 f2w2w2", "Progressing rest +c")]);
    check(&stages, &[(0, "= q1q1q1", "Progressing rest +b"), (1, "= s1q1w1", "Progressing rest +d")]);
}

#[test]
fn a_target_that_has_an_untried_change_without_a_trial_proves_nothing_before_its_soak() {
    let stages = soaking(lenient());
    for (fleet, expected) in [
        ("= w1d1w1", "Soaking rest"),
        ("= w1f1w1", "BudgetExceeded rest"),
        ("= w1s1w1", "BudgetExceeded rest"),
    ] {
        check(&stages, &[(0, fleet, expected)]);
    }
    check(&stages, &[(0, "= w1w1w1", "Progressing rest +b"), (1, "=d1 w1w1", "Progressing rest +c")]);
}

#[test]
fn a_second_edit_does_not_replace_a_first_target_that_was_lost() {
    let stages = plain(json!({}), lenient());
    check(&stages, &[(0, "= c1w1w1", "Progressing rest +b"), (1, "= s1w1w1", "BudgetExceeded rest")]);
    let stalled = check(&stages, &[(0, "= a1w1w1", "BudgetExceeded rest")]);
    go_on(&stages, stalled.clone(), &[(1, "= e1w1w1", "Progressing rest +b")]);
    go_on(&skipping(json!({}), &["b"]), stalled, &[(1, "= a1w1w1", "Progressing rest +c")]);
}

#[test]
fn an_expedited_revision_only_skips_the_soak_of_a_first_target() {
    let urgent = json!({ "expedite": { "revision": "new", "reason": "why" } });
    check(
        &stages(json!({ "soak": "1h" }), lenient(), urgent),
        &[
            (0, "= w1w1w1", "Progressing rest +b"),
            (1, "= s1w1w1", "BudgetExceeded rest"),
            (2, "= d1w1w1", "Progressing rest +cd"),
        ],
    );
}

#[test]
fn a_restart_begins_no_trial_but_an_untried_change_in_a_passed_stage_does() {
    check(
        &plain(json!({}), json!({ "window": { "from": "1:00", "to": "2:00" } })),
        &[
            (0, "d1 w1w1", "OutsideWindow rest"),
            (3_600, "?1 w1w1", "Progressing rest"),
            (3_601, "d1 w1w1", "Progressing rest +bc"),
        ],
    );
    check(
        &three(json!({})),
        &[(0, "= == w1", "Progressing (others) +d"), (1, "= w2w2 d1", "Progressing middle +b")],
    );
}

#[test]
fn a_rollout_from_a_controller_without_trials_completes_and_repeats_no_stage() {
    let stored = |stages: &Stages, stage: &str, cursor: &str, [canary, rest]: [&str; 2]| {
        let state = json!({
            "phase": "Staged", "revision": "new", "stable": "old", "release": "n/web", "stagesHash": stages.hash,
            "stage": stage, "cursor": cursor, "batchTime": "1970-01-01T00:00:00Z",
            "soakTime": (stage == "canary").then_some("1970-01-01T00:00:00Z"),
            "records": [
                { "name": "canary", "phase": canary, "targets": ["n/a"] },
                { "name": "rest", "phase": rest, "targets": ["n/b"] },
            ],
        });
        serde_json::from_value::<RolloutStatus>(state).unwrap()
    };
    let (stages, manual) = (soaking(json!({})), soaking(json!({ "approval": "Manual" })));
    go_on(
        &stages,
        stored(&stages, "canary", "n/a", ["Started", "Waiting"]),
        &[
            (99, "d1 w1w1", "Soaking canary"),
            (100, "d1 w1w1", "Progressing rest +bc"),
            (101, "d1 d1d1", "Complete"),
        ],
    );
    // That controller has also given the revision to a canary that it does not change.
    go_on(
        &stages,
        stored(&stages, "canary", "n/a", ["Passed", "Waiting"]),
        &[
            (200, "d w1w1w1", "Progressing rest +b"),
            (201, "d d1w1w1", "Soaking rest"),
            (301, "d d1w1w1", "Progressing rest +cd"),
            (302, "d d1d1d1", "Complete"),
        ],
    );
    go_on(
        &manual,
        stored(&manual, "rest", "n/b", ["Passed", "Started"]),
        &[
            (200, "d d1w1w1", "Soaking rest"),
            (300, "d d1w1w1", "Progressing rest +cd"),
            (201, "d d1d1d1", "Complete"),
        ],
    );
    go_on(&manual, stored(&manual, "canary", "n/a", ["Passed", "Waiting"]), &[(200, "d1 ==", "Complete")]);
}

#[test]
fn a_stage_without_a_changed_target_proves_nothing() {
    let stages = plain(json!({}), json!({ "approval": "Manual" }));
    for (fleet, expected) in [("d1 w1", 1), ("= w1", 0), ("d w1", 0), ("d w", 1)] {
        let state = check(&stages, &[(0, fleet, "AwaitingApproval canary")]);
        assert_eq!(begin(state, "next", &stages, at(1)).passed.len(), expected, "{fleet}");
    }
}

#[test]
fn many_edits_for_one_stage_keep_what_the_other_ran_before() {
    let stages = plain(json!({}), json!({}));
    let roll_out = |state, id: &str, fleet| {
        let state = begin(state, id, &stages, at(0));
        advance(&stages, state, &roster(fleet, at(0)), &mut Failures::default(), at(0)).state.unwrap()
    };
    let shared = roll_out(open(&stages), "new", "d1 d1");
    assert_eq!(shared.fallbacks, []);
    let edited = (1..=9).fold(shared, |state, id| roll_out(state, &id.to_string(), "d1 ="));
    assert_eq!(edited.earlier, ["7", "6", "5", "4", "old"]);
    assert_eq!(roll_out(edited, "last", "d1 d1").earlier, ["8", "7", "6", "5"]);
}

#[test]
fn a_message_only_offers_the_commands_that_can_help() {
    let (stages, seen) = (plain(json!({}), json!({})), Seen::default());
    for (revision, fleet, undo, skip) in
        [("new", "p w", false, false), ("new", "fd w", true, true), ("old", "fd d", false, true)]
    {
        let said = seeing(&stages, &mut begin(open(&stages), revision, &stages, at(0)), 1, fleet, &seen);
        assert_eq!((said.contains("rollout undo"), said.contains("rollout skip")), (undo, skip), "{said}");
    }
}
