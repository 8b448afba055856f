//! Stories of rollouts, as tables of decisions.

mod changes;
mod offline;
mod trials;
mod turns;
mod withdrawn;

use std::cmp::Reverse;

use jiff::Timestamp;
use serde_json::{Value, json};
use solar_api::RolloutStatus;

use super::change::Change;
use super::members::{Members, Position};
use super::untried::{Fitness, Presence};
use super::*;
use crate::delivery::{Checks, Seen, State};
use crate::naming::object::ObjectName;
use crate::rollout::Roster;

/// The stages `canary` and `rest`, with these further fields.
fn stages(mut canary: Value, mut rest: Value, mut rollout: Value) -> Stages {
    canary["name"] = "canary".into();
    canary["targetSelector"] = json!({ "matchLabels": { "ring": "canary" } });
    rest["name"] = "rest".into();
    rollout["stages"] = json!([canary, rest]);
    Stages::parse(&serde_json::from_value(rollout).unwrap()).unwrap()
}

fn plain(canary: Value, rest: Value) -> Stages {
    stages(canary, rest, json!({}))
}

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn open(stages: &Stages) -> RolloutStatus {
    let stable = json!({ "phase": "Complete", "revision": "old", "stable": "old", "release": "n/web" });
    begin(serde_json::from_value(stable).unwrap(), "new", stages, at(0))
}

/// Returns the Targets `a`, `b`, … of both stages, from a letter for each: waiting, pending, blocked, failed, silent,
/// unbound, suspended (z), not heard of (?), done, done by an old report, rendered (r), rendered with a problem (x),
/// unhealthy (h), degraded (g), unchanged (=), offline (n), waiting and silent (q), waiting and ill (i), or `-` for none. Digits after a letter are
/// the parts of its change.
/// A Target with the change of an abandoned revision reports (e), is cut off (c), or is absent (a).
fn roster(fleet: &str, now: Timestamp) -> Roster {
    let letters = fleet.split(' ').enumerate().flat_map(|(stage, word)| {
        word.char_indices()
            .filter(|(_, it)| !it.is_ascii_digit())
            .map(move |(at, it)| (stage, it, &word[at + 1..]))
    });
    let mut roster = Roster::default();
    roster.stages.resize_with(fleet.split(' ').count(), Members::default);
    let open = |state| Position::Open(state, Some(at(0)));
    for ((stage, letter, rest), name) in letters.zip('a'..) {
        let position = match letter {
            '=' => Position::Unchanged,
            'w' | 'q' | 'i' | 'e' | 'c' => Position::Waiting(0),
            'j' => Position::Waiting(now.as_second()),
            'p' => open(State::Installing),
            'b' => open(State::Blocked("why".into())),
            'f' => open(State::Failed("why".into())),
            's' => open(State::Rendered),
            'u' => Position::Unbound,
            'z' | 'a' => Position::Absent("is suspended"),
            'h' => open(State::Unhealthy("a crash".into())),
            'g' => open(State::Degraded("a node".into())),
            'n' => Position::Offline,
            '?' => Position::Unheard,
            'd' => Position::Done(Some(now)),
            'r' => Position::Done(None),
            'x' => Position::DoneAnyway,
            'o' => Position::Done(Some(at(0))),
            _ => continue,
        };
        let name = ObjectName::new("n", name.to_string());
        roster.stages[stage].set(&name, Some(position));
        let change: Change = rest.bytes().take_while(u8::is_ascii_digit).map(u64::from).collect();
        let fitness = match letter {
            'e' => Fitness::Exposed(Reverse(0), Presence::Reporting),
            'c' | 'a' => Fitness::Exposed(Reverse(0), Presence::Lost),
            'q' => Fitness::Silent,
            'i' => Fitness::Reporting,
            _ => Fitness::Healthy,
        };
        if !change.parts.is_empty() {
            roster.stages[stage].note_change(&name, change.into(), fitness);
        }
    }
    roster
}

/// Decides for each step in turn, each after a restart. A step is a time and a fleet. The result is the reason, the stage,
/// and after a `+` the waiting Targets that get the revision.
#[track_caller]
fn go_on(stages: &Stages, mut state: RolloutStatus, steps: &[(i64, &str, &str)]) -> RolloutStatus {
    for (second, fleet, expected) in steps {
        let (now, roster) = (at(*second), roster(fleet, at(*second)));
        let decide =
            |state| advance(stages, begin(state, "new", stages, now), &roster, &mut Failures::default(), now);
        let decision = decide(state);
        state = decision.state.unwrap();
        let (Handout::Add(handed) | Handout::Only(handed)) = decision.handout;
        let is_waiting = |name: &&ObjectName| roster.stages.iter().any(|it| it.waiting.contains(*name));
        let handed: String = handed.iter().filter(is_waiting).map(|name| &*name.name).collect();
        let batch = (!handed.is_empty()).then(|| format!("+{handed}"));
        let parts = [Some(decision.condition.reason), state.stage.as_deref(), batch.as_deref()];
        let found = parts.into_iter().flatten().collect::<Vec<_>>().join(" ");
        assert_eq!(found, *expected, "{second} {fleet}: {}", decision.condition.message);
        if batch.is_none() {
            assert_eq!(decide(state.clone()).state.as_ref(), Some(&state), "a second write");
        }
    }
    state
}

#[track_caller]
fn check(stages: &Stages, steps: &[(i64, &str, &str)]) -> RolloutStatus {
    go_on(stages, open(stages), steps)
}

fn skipping(canary: Value, targets: &[&str]) -> Stages {
    let skips: Vec<_> = targets.iter().map(|target| json!({ "revision": "new", "target": target })).collect();
    stages(canary, json!({}), json!({ "skips": skips }))
}

#[test]
fn the_deadline_of_a_target_that_was_done_begins_when_it_falls_behind() {
    let stages = plain(json!({ "deadline": "10m" }), json!({ "approval": "Manual" }));
    let (mut state, mut failures) = (open(&stages), Failures::default());
    for (second, fleet, expected) in [
        (0, "w w", "Progressing"),
        (1, "d w", "AwaitingApproval"),
        (1_000, "p w", "AwaitingApproval"),
        (1_599, "p w", "AwaitingApproval"),
        (1_600, "p w", "BudgetExceeded"),
    ] {
        let decision = advance(&stages, state, &roster(fleet, at(second)), &mut failures, at(second));
        assert_eq!(decision.condition.reason, expected, "{second} {fleet}");
        state = decision.state.unwrap();
    }
}

#[test]
fn an_expedited_revision_skips_every_wait_but_no_failure_and_needs_one_canary() {
    let window = json!({ "days": ["Sun"], "from": "10:00", "to": "11:00", "timeZone": "UTC" });
    let urgent = |skips: Value| {
        let rest = json!({ "approval": "Manual", "batchSize": 1, "batchInterval": "1h", "soak": "1h", "window": window });
        stages(
            json!({ "soak": "1h" }),
            rest,
            json!({ "expedite": { "revision": "new", "reason": "why" }, "skips": skips }),
        )
    };
    let stories: [&[(i64, &str, &str)]; 4] = [
        &[
            (0, "w ww", "Progressing canary +a"),
            (1, "p ww", "Progressing canary"),
            (2, "d ww", "Progressing rest +b"),
            (3, "d dw", "Progressing rest +c"),
            (4, "d dd", "Complete"),
        ],
        &[(0, "w ww", "Progressing canary +a"), (1, "f ww", "BudgetExceeded canary")],
        &[(0, "d ww", "Progressing rest +b"), (1, "d fw", "BudgetExceeded rest")],
        &[(0, "dz ww", "Progressing rest +c"), (1, "dz dz", "Complete")],
    ];
    for steps in stories {
        check(&urgent(json!([])), steps);
    }
    check(&urgent(json!([])), &[(0, "z w", "BudgetExceeded canary")]);
    let skipped = urgent(json!([{ "revision": "new", "target": "n/a" }]));
    check(&skipped, &[(0, "z z", "BudgetExceeded rest"), (1, "z d", "Complete")]);
}

#[test]
fn batches_follow_each_other_and_targets_that_are_done_take_no_place() {
    check(
        &plain(json!({}), json!({ "batchSize": "40%" })),
        &[
            (0, "ww wwdww", "Progressing canary +ab"),
            (1, "dp wwdww", "Progressing canary"),
            (2, "dd wwdww", "Progressing rest +cd"),
            (3, "dd dddww", "Progressing rest +fg"),
            (4, "dd ddddd", "Complete"),
        ],
    );
}

#[test]
fn a_soak_starts_again_after_a_failure_but_not_after_a_flap_and_ends_with_a_report_from_its_end() {
    check(
        &plain(json!({ "soak": "100s" }), json!({})),
        &[
            (0, "w w", "Progressing canary +a"),
            (500, "d w", "Soaking canary"),
            (550, "f w", "BudgetExceeded canary"),
            (600, "d w", "Soaking canary"),
            (650, "p w", "Progressing canary"),
            (699, "d w", "Soaking canary"),
            (700, "o w", "Soaking canary"),
            (9_000, "o w", "Soaking canary"),
            (9_001, "d w", "Progressing rest +b"),
            (9_002, "f d", "BudgetExceeded rest"),
        ],
    );
    let rendered = plain(json!({ "soak": "100s", "gate": "Rendered" }), json!({}));
    check(&rendered, &[(1, "o w", "Soaking canary"), (101, "o w", "Progressing rest +b")]);
}

#[test]
fn missing_pods_or_another_revision_pause_a_soak_and_a_lost_node_never_withdraws() {
    let stages = stages(json!({ "soak": "100s", "deadline": "1m" }), json!({}), json!({ "undoAfter": "1s" }));
    for (trouble, recovery) in [("g w", 9_000), ("h w", 50), ("p w", 50), ("u w", 9_000)] {
        check(
            &stages,
            &[
                (0, "d w", "Soaking canary"),
                (40, trouble, "Progressing canary"),
                (recovery - 1, trouble, "Progressing canary"),
                (recovery, "d w", "Soaking canary"),
                (recovery + 59, "d w", "Soaking canary"),
                (recovery + 60, "d w", "Progressing rest +b"),
            ],
        );
    }
    let lenient = plain(json!({ "maxFailed": 1 }), json!({}));
    check(&lenient, &[(0, "gg w", "Progressing canary"), (1, "dg w", "Progressing rest +c")]);
    check(&lenient, &[(0, "g w", "Progressing canary")]);
}

/// Decides for a canary `a` whose report shows this. Returns the reason and the message.
fn seeing(stages: &Stages, state: &mut RolloutStatus, second: i64, fleet: &str, seen: &Seen) -> String {
    let mut roster = roster(fleet, at(second));
    roster.stages[0].note(&ObjectName::new("n", "a"), seen);
    let decision = advance(stages, state.clone(), &roster, &mut Failures::default(), at(second));
    *state = decision.state.unwrap();
    format!("{} {}", decision.condition.reason, decision.condition.message)
}

#[test]
fn a_crash_begins_a_soak_again_at_most_twice_and_the_third_of_one_container_fails() {
    let stages = plain(json!({ "soak": "100s" }), json!({}));
    let until = |second| format!("until {}", at(second));
    let stories: [&[(i64, &[i64], String)]; 3] = [
        &[
            (90, &[90], until(190)),
            (180, &[90, 180], "has crashed twice (OOMKilled)".into()),
            (270, &[90, 180, 270], "n/a (maxFailed: 0): On the cluster, the container".into()),
            (369, &[90, 180, 270], "BudgetExceeded".into()),
            (370, &[90, 180, 270], until(470)),
        ],
        &[
            (50, &[50], until(150)),
            (90, &[90], until(190)),
            (180, &[180], until(190)),
            (190, &[180], "stage rest".into()),
        ],
        &[(50, &[50], until(150)), (55, &[55], until(150)), (140, &[140], until(240))],
    ];
    for story in stories {
        let mut state = check(&stages, &[(0, "d w", "Soaking canary")]);
        for (second, times, expected) in story {
            let restarts = json!({ "container": "c", "reason": "OOMKilled", "times": times });
            let restarts = serde_json::from_value(restarts).unwrap();
            let restarts = crate::target_report::Restarts::of(&restarts).map(Box::new);
            let said = seeing(
                &stages,
                &mut state,
                *second,
                "d w",
                &Seen { is_tried: true, restarts, ..Seen::default() },
            );
            assert!(said.contains(expected), "{second}: {said}");
        }
    }
}

#[test]
fn an_outage_that_no_report_has_shown_begins_a_soak_again() {
    let stages = plain(json!({ "soak": "100s" }), json!({}));
    for (recovery, expected) in [(10, "stage rest"), (90, "soaks in stage canary")] {
        let mut state = check(&stages, &[(10, "d w", "Soaking canary")]);
        let seen = Seen { is_tried: true, recovered_at: Some(at(recovery)), ..Seen::default() };
        let said = seeing(&stages, &mut state, 110, "d w", &seen);
        assert!(said.contains(expected), "{said}");
    }
}

#[test]
fn the_cause_is_named_at_once_and_a_crashing_canary_is_not_offered_for_a_skip() {
    let (stages, seen) = (plain(json!({}), json!({})), Seen { is_tried: true, ..Seen::default() });
    for (fleet, cause, offers_skip) in [
        ("h w", "n/a: a crash", false),
        ("f w", "n/a (maxFailed: 0): why. Correct", false),
        ("fd w", "n/a (maxFailed: 0): why. Correct", true),
        ("g w", "n/a: a node", true),
    ] {
        let said = seeing(&stages, &mut open(&stages), 1, fleet, &seen);
        assert!(said.contains(cause) && said.contains("rollout skip") == offers_skip, "{fleet}: {said}");
    }
}

#[test]
fn the_status_names_the_reason_of_a_stall_and_the_targets_to_skip_until_it_ends() {
    let stages = plain(json!({ "maxSilent": 0, "minTargets": 1 }), json!({}));
    let mut state = open(&stages);
    for (fleet, expected) in [
        ("- w", Some("canary Missing ")),
        ("p w", None),
        ("- -w", Some("canary Missing n/a")),
        ("ds w", Some("canary Silent n/b")),
        ("fp w", Some("canary Failed ")),
        ("fd w", Some("canary Failed n/a")),
        ("dd w", None),
    ] {
        let said = seeing(&stages, &mut state, 1, fleet, &Seen { is_tried: true, ..Seen::default() });
        let stall =
            state.stall.as_ref().map(|it| format!("{} {} {}", it.stage, it.reason, it.targets.join(" ")));
        assert_eq!(stall.as_deref(), expected, "{fleet}: {said}");
    }
}

#[test]
fn a_missed_deadline_only_withdraws_a_revision_that_the_cluster_has_tried() {
    let stages = stages(json!({ "deadline": "1m" }), json!({}), json!({ "undoAfter": "1m" }));
    for (is_tried, expected) in [(true, "Withdrawn"), (false, "BudgetExceeded")] {
        let (mut state, seen) = (open(&stages), Seen { is_tried, ..Seen::default() });
        let said = [0, 60, 120].map(|second| seeing(&stages, &mut state, second, "p w", &seen));
        assert!(said[1].starts_with("BudgetExceeded") && said[2].starts_with(expected), "{said:?}");
    }
}

#[test]
fn a_stage_that_passes_without_health_says_so() {
    let stages = plain(json!({}), json!({}));
    for (checks, expected) in
        [(Checks::Unreported, Some(1)), (Checks::Nothing, None), (Checks::Workloads, None)]
    {
        let mut state = open(&stages);
        seeing(&stages, &mut state, 1, "d w", &Seen { is_tried: true, checks, ..Seen::default() });
        assert_eq!(state.records[0].without_health, expected);
    }
}

#[test]
fn stalls_add_up_to_undo_after() {
    check(
        &stages(json!({ "soak": "1h" }), json!({}), json!({ "undoAfter": "1m" })),
        &[
            (0, "f w", "BudgetExceeded"),
            (40, "d w", "Soaking canary"),
            (50, "f w", "BudgetExceeded canary"),
            // The controller was down.
            (900, "d w", "Soaking canary"),
            (1_000, "f w", "BudgetExceeded canary"),
            (1_019, "f w", "BudgetExceeded canary"),
            (1_020, "f w", "Withdrawn"),
        ],
    );
}

#[test]
fn a_budget_excuses_missing_reports_after_a_moment_but_never_all_of_them() {
    let stages = plain(json!({ "soak": "100s", "maxSilent": "100%", "maxFailed": "100%" }), json!({}));
    let soaked = check(&stages, &[(1, "dd w", "Soaking canary"), (101, "od w", "Soaking canary")]);
    go_on(&stages, soaked, &[(111, "oo w", "Soaking canary"), (112, "od w", "Progressing rest +c")]);
    for fleet in ["ss w", "ff w", "fs w", "zz w"] {
        let began = check(&stages, &[(0, "ww w", "Progressing canary +ab")]);
        go_on(&stages, began, &[(1, fleet, "BudgetExceeded canary")]);
    }
}

#[test]
fn silent_and_failed_targets_have_budgets_of_their_own() {
    check(
        &plain(json!({}), json!({ "batchSize": 1, "maxSilent": 1, "maxFailed": "25%" })),
        &[
            (0, "z wwww", "BudgetExceeded canary"),
            (1, "d zwww", "Progressing rest +c"),
            (2, "s zfww", "Progressing rest +d"),
            (3, "d zffw", "BudgetExceeded rest"),
            (4, "d zfdz", "BudgetExceeded rest"),
            (5, "d zfdd", "Complete"),
        ],
    );
}

#[test]
fn a_deadline_counts_for_each_batch_and_an_old_failure_not_at_once() {
    check(
        &plain(json!({}), json!({ "batchSize": 1, "deadline": "1m", "maxFailed": 1 })),
        &[
            (0, "b www", "Progressing canary"),
            (10, "b www", "BudgetExceeded canary"),
            (100, "d www", "Progressing rest +b"),
            (159, "d pww", "Progressing rest"),
            (160, "d pww", "Progressing rest +c"),
            (161, "d pdw", "Progressing rest +d"),
            (221, "d pd?", "Progressing rest"),
            (221, "d pdp", "BudgetExceeded rest"),
        ],
    );
}

#[test]
fn a_stage_that_had_targets_is_never_skipped() {
    let canary = json!({ "soak": "1h", "minTargets": 1 });
    let stages = plain(canary.clone(), json!({}));
    let lost = check(&stages, &[(0, "d- w", "Soaking canary"), (1, "u- w", "Progressing canary")]);
    let lost = go_on(&plain(json!({}), json!({})), lost, &[(2, "-- w", "TooFewTargets canary")]);
    go_on(&stages, lost.clone(), &[(3, "-w w", "Progressing canary +b")]);
    go_on(&skipping(canary, &["n/a"]), lost, &[(3, "-- w", "Progressing rest +c")]);
    check(&stages, &[(0, "- w", "TooFewTargets")]);

    let manual = plain(json!({}), json!({ "approval": "Manual" }));
    let waits = (0, "d w", "AwaitingApproval canary");
    check(&manual, &[waits, (1, "? ?", "AwaitingApproval canary"), (2, "dw w", "Progressing canary +b")]);
    check(&manual, &[waits, (1, "- w", "AwaitingApproval canary"), (2, "d -", "TooFewTargets canary")]);
}

#[test]
fn a_stage_that_never_had_targets_is_skipped_until_it_gets_one() {
    let stages = plain(json!({ "approval": "Manual" }), json!({}));
    let decision = advance(&stages, open(&stages), &roster("- w", at(0)), &mut Failures::default(), at(0));
    assert_eq!(decision.empty_stages, ["canary"]);
    check(&stages, &[(0, "- w", "Progressing rest +b"), (1, "w d", "AwaitingApproval rest")]);
}

#[test]
fn a_revision_that_has_had_no_target_is_stable_but_not_proven() {
    let stages = plain(json!({}), json!({}));
    assert!(check(&stages, &[(0, "- -", "Complete")]).unproven);
    assert!(!check(&stages, &[(0, "- d", "Complete")]).unproven);
}

#[test]
fn a_rollout_looks_for_the_end_of_a_removal_in_any_stage() {
    let stages = plain(json!({}), json!({}));
    for (fleet, wake_after) in [("f w", None), ("f u", Some(10)), ("fu w", Some(10)), ("u w", Some(10))] {
        let decision =
            advance(&stages, open(&stages), &roster(fleet, at(1)), &mut Failures::default(), at(1));
        assert_eq!(decision.wake_after.map(|it| it.as_secs()), wake_after, "{fleet}");
    }
}

#[test]
fn a_failure_stays_until_its_target_is_healthy_or_skipped() {
    let stages = plain(json!({}), json!({}));
    let failed =
        check(&stages, &[(0, "wd w", "Progressing canary +a"), (1, "fd w", "BudgetExceeded canary")]);
    for fleet in ["-d w", "zd w", "sd w", "?d w", "pd w", "ud w", "jd w", "rd w"] {
        let stalled = go_on(&stages, failed.clone(), &[(2, fleet, "BudgetExceeded canary")]);
        go_on(&stages, stalled, &[(3, "dd w", "Progressing rest +c")]);
    }
    go_on(&stages, failed.clone(), &[(2, "wd w", "BudgetExceeded canary +a")]);
    let rendered = plain(json!({ "gate": "Rendered" }), json!({}));
    go_on(
        &rendered,
        failed.clone(),
        &[(2, "xd w", "BudgetExceeded canary"), (3, "rd w", "Progressing rest +c")],
    );
    go_on(&skipping(json!({}), &["b"]), failed.clone(), &[(2, "-d w", "BudgetExceeded canary")]);
    go_on(&skipping(json!({}), &["a"]), failed.clone(), &[(2, "-d w", "Progressing rest +c")]);

    let renamed = json!({ "stages": [{ "name": "x", "targetSelector": { "matchLabels": { "x": "y" } } }] });
    let renamed = Stages::parse(&serde_json::from_value(renamed).unwrap()).unwrap();
    go_on(&renamed, failed, &[(2, "-d w", "BudgetExceeded")]);
    let began = check(&stages, &[(0, "w w", "Progressing canary +a")]);
    go_on(&renamed, began, &[(1, "- w", "TooFewTargets")]);
}

#[test]
fn a_target_that_joins_waits_for_a_batch_in_any_stage() {
    let rest = json!({ "batchSize": 1 });
    let stages = plain(json!({}), rest.clone());
    let began = check(&stages, &[(0, "d- -ww", "Progressing rest +d"), (1, "d- wpw", "Progressing rest")]);
    go_on(
        &stages,
        began.clone(),
        &[(2, "dw wfw", "BudgetExceeded rest"), (3, "dw wsw", "BudgetExceeded rest")],
    );
    go_on(
        &self::stages(json!({}), rest, json!({ "paused": true })),
        began.clone(),
        &[(2, "dw wdw", "Paused rest")],
    );
    go_on(&stages, began, &[(2, "dw wdw", "Progressing rest +c"), (3, "dw ddd", "Progressing rest +b")]);
}

#[test]
fn batches_wait_for_their_interval_and_their_window() {
    check(
        &plain(
            json!({}),
            json!({ "batchSize": 1, "batchInterval": "40m", "window": { "from": "1:00", "to": "2:00" } }),
        ),
        &[
            (0, "d www", "OutsideWindow rest"),
            (3_600, "d www", "Progressing rest +b"),
            (5_999, "d dww", "Progressing rest"),
            (6_000, "d dww", "Progressing rest +c"),
            (8_400, "d ddw", "OutsideWindow rest"),
            (90_000, "d ddw", "Progressing rest +d"),
        ],
    );
}

#[test]
fn an_approval_counts_for_its_revision_and_stage_and_a_pause_passes_nobody() {
    let manual = |rollout| stages(json!({}), json!({ "approval": "Manual" }), rollout);
    let approved =
        |revision, stage| manual(json!({ "approvals": [{ "revision": revision, "stage": stage }] }));
    check(&approved("old", "rest"), &[(0, "d w", "AwaitingApproval canary")]);
    check(&approved("new", "canary"), &[(0, "d w", "AwaitingApproval canary")]);
    check(&approved("new", "rest"), &[(0, "d w", "Progressing rest +b")]);
    check(&manual(json!({ "paused": true })), &[(0, "w w", "Paused")]);
}

#[test]
fn a_withdrawn_revision_only_starts_again_on_request() {
    let stages = stages(json!({}), json!({}), json!({ "undoAfter": "1m" }));
    let withdrawn = check(
        &stages,
        &[
            (0, "w w", "Progressing canary +a"),
            (1, "f w", "BudgetExceeded canary"),
            (61, "? w", "BudgetExceeded canary"),
            (61, "f w", "Withdrawn"),
            (62, "w w", "Withdrawn"),
        ],
    );
    let resume = Request {
        id: "1".into(),
        revision: "new".into(),
        action: Action::Resume,
        to: None,
        versions: Vec::new(),
    };
    let mut at_once = withdrawn.clone();
    resume.apply(&mut at_once, at(63));
    go_on(&stages, at_once, &[(63, "- w", "TooFewTargets")]);
    let mut again = go_on(&stages, begin(withdrawn, "other", &stages, at(70)), &[(71, "w w", "Paused")]);
    resume.apply(&mut again, at(72));
    let resumed = go_on(&stages, again, &[(72, "w w", "Progressing canary +a")]);
    go_on(&stages, begin(resumed, "old", &stages, at(73)), &[(74, "w w", "Paused")]);
}

#[test]
fn a_request_withdraws_no_stable_revision_unless_an_earlier_one_takes_its_place() {
    for (revision, action, to, stable, withdrawn) in [
        ("c", Action::Undo, "b", "c", json!([])),
        ("d", Action::Undo, "c", "c", json!([["d", null]])),
        ("d", Action::Undo, "x", "c", json!([["d", "x"]])),
        ("c", Action::UndoNow, "a", "a", json!([["c", null], ["b", null]])),
        ("d", Action::UndoNow, "b", "b", json!([["d", null], ["c", null]])),
        ("c", Action::UndoNow, "x", "c", json!([])),
    ] {
        let state = json!({ "phase": "Staged", "revision": revision, "stable": "c", "previous": "b", "earlier": ["a"] });
        let mut state: RolloutStatus = serde_json::from_value(state).unwrap();
        let request = Request {
            id: "1".into(),
            revision: revision.into(),
            action,
            to: Some(to.into()),
            versions: Vec::new(),
        };
        request.apply(&mut state, at(0));
        let found: Vec<_> = state.withdrawn.iter().map(|it| (&it.revision, &it.to)).collect();
        assert_eq!((&*state.stable, json!(found)), (stable, withdrawn), "{request:?}");
        let once = state.clone();
        request.apply(&mut state, at(1));
        assert_eq!(state, once);
    }
}

#[test]
fn the_status_of_an_earlier_version_continues_where_it_was() {
    let stages = plain(json!({ "soak": "1h" }), json!({ "approval": "Manual", "batchSize": 1 }));
    let stored = RolloutStatus { stage: Some("rest".into()), cursor: Some("n/b".into()), ..open(&stages) };
    go_on(
        &stages,
        stored.clone(),
        &[(0, "? ??", "Progressing rest"), (1, "o dw", "Soaking rest"), (121, "o dw", "Progressing rest +c")],
    );
    go_on(&stages, stored, &[(0, "d --", "TooFewTargets rest")]);
}

#[test]
fn the_status_stays_small_and_keeps_the_failures_that_no_target_shows() {
    let stages = plain(json!({}), json!({}));
    let name = |number: usize| ObjectName::new("n".repeat(63), format!("{number:0253}"));
    let (mut roster, mut failures) = (roster("- -", at(0)), Failures::default());
    for number in 0..10_000 {
        let why = "x".repeat(1_100).into();
        roster.stages[number % 2].set(&name(number), Some(Position::Open(State::Failed(why), None)));
    }
    let state = advance(&stages, open(&stages), &roster, &mut failures, at(0)).state.unwrap();
    roster.stages[1].set(&name(9_999), None);
    let decision = advance(&stages, state, &roster, &mut failures, at(1));
    let state = decision.state.unwrap();
    assert!(state.records[1].failed.contains(&name(9_999).to_string()));
    // `Ready` and `Stalled` repeat the message.
    let size = json!(state).to_string().len() + 3 * decision.condition.message.len();
    assert!(size < 24 * 1_024, "{size}");
}
