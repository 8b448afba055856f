//! The soak of batches, and the batches of edited Targets.

use std::time::Duration;

use super::*;

#[test]
fn a_batch_soaks_as_long_as_the_first_stage_and_at_most_for_two_minutes() {
    for (soak, mut rest, expected) in [
        (Some("40s"), json!({}), 40),
        (Some("1h"), json!({}), 120),
        (None, json!({}), 0),
        (Some("1h"), json!({ "batchInterval": "1s" }), 0),
        (Some("1h"), json!({ "gate": "Rendered" }), 0),
    ] {
        rest["batchSize"] = 1.into();
        let stages = plain(json!({ "soak": soak }), rest);
        let state = RolloutStatus { stage: Some("rest".into()), cursor: Some("n/b".into()), ..open(&stages) };
        // The time until the batch is done does not count.
        let mut steps = vec![(0, "d pw", "Progressing rest")];
        steps.extend(
            [500, 499 + expected].map(|it| (it, "d dw", "Soaking rest")).into_iter().filter(|_| expected > 0),
        );
        steps.push((500 + expected, "d dw", "Progressing rest +c"));
        go_on(&stages, state, &steps);
    }
}

#[test]
fn an_edit_is_read_in_a_batch_of_its_stage_after_both_safeguards() {
    let approved = json!({ "approvals": [{ "revision": "new", "stage": "rest" }] });
    let (paused, none) = (json!({ "paused": true }), json!({}));
    // The canary `a` has passed, and `b` has had its batch. `rest`: edits rest; `lose`: `c` would lose an override; `idle`: an
    // override selects no Target.
    for (fleet, edited, facts, rollout, expected) in [
        ("d dw", "", "", &none, "Progressing c"),
        ("d dw", "c", "rest", &none, "Progressing "),
        ("d dw", "c", "lose", &none, "Progressing c"),
        ("d dw", "c", "idle", &none, "Progressing c"),
        ("d dw", "c", "lose idle", &none, "AwaitingApproval "),
        ("d dw", "c", "lose idle rest", &none, "Progressing "),
        ("d dw", "c", "lose idle", &approved, "Progressing c"),
        ("w ww", "abc", "", &none, "Progressing a"),
        ("p ww", "abc", "", &none, "Progressing "),
        ("d pw", "b", "", &none, "Progressing "),
        ("d fw", "bc", "", &none, "Progressing b"),
        ("w fw", "abc", "", &none, "Progressing ab"),
        ("d fw", "bc", "rest", &none, "BudgetExceeded "),
        ("d fw", "bc", "lose idle", &none, "BudgetExceeded "),
        ("d fw", "bc", "", &paused, "BudgetExceeded "),
        ("d sw", "bc", "", &none, "BudgetExceeded b"),
        ("w sw", "abc", "", &none, "Progressing a"),
    ] {
        let stages = stages(json!({}), json!({ "batchSize": 1 }), rollout.clone());
        let state = RolloutStatus { stage: Some("rest".into()), cursor: Some("n/b".into()), ..open(&stages) };
        let (mut roster, name) = (roster(fleet, at(0)), |it: char| ObjectName::new("n", it.to_string()));
        for letter in edited.chars() {
            roster.stages[usize::from(letter != 'a')].edited.insert(name(letter));
        }
        roster.stages[1].losing.extend(facts.contains("lose").then(|| name('c')));
        roster.idle_override = facts.contains("idle").then_some(0);
        if facts.contains("rest") {
            roster.edits.note(&name('c'));
            roster.edits.settle(at(0), Duration::from_mins(2));
        }
        let Decision { condition, handout, .. } =
            advance(&stages, state, &roster, &mut Failures::default(), at(0));
        let (Handout::Add(handed) | Handout::Only(handed)) = handout;
        let handed: String = handed.iter().map(|it| &*it.name).collect();
        assert_eq!(
            format!("{} {handed}", condition.reason),
            expected,
            "{fleet} {edited} {facts}: {}",
            condition.message
        );
    }
}
