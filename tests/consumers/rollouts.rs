//! Values per cluster and stages with the real Flux.

use serde_json::json;

use crate::consumers::story::Story;

#[test]
fn values_from_a_target_keep_their_types() {
    let Some(story) = Story::new("own-values") else { return };
    let own = json!({
        "text": "a,b.c={{ .Values.d }} \"<no value>\"\n", "digits": "007", "word": "null", "number": 1.5,
        "map": { "a.b": [1, "2", { "on": true }] },
    });
    let userdata = json!([{ "op": "add", "path": "/spec/userdata", "value": { "own": own, "none": null } }]);
    story.kubectl(&["patch", "target", "edge", "--type=json", "-p", &userdata.to_string()]);
    story.kubectl(&["label", "target", "edge", "zone=007"]);
    story.create_release("web", json!({
        "values": { "name": "web", "message": "shared", "zone": 1, "removed": 1 },
        "overrides": [{ "targetSelector": { "matchLabels": { "zone": "007" } }, "values": { "message": "overridden" } }],
        "valuesFromTarget": [
            { "from": "userdata.own", "to": "a.b" },
            { "from": "labels.zone", "to": "zone" },
            { "from": "userdata.none", "to": "removed" },
        ],
    }));
    story.bind("edge", "web");
    story.controller.start();
    story.next_chart("edge");
    let _agent = story.connect_with_agent("edge");
    story.until_installed_is("Release", "web", "UpToDate");
    let values = story.values("web");
    assert_eq!(
        json!([values["a"]["b"], values["zone"], values["message"], values["removed"]]),
        json!([own, "007", "overridden", null])
    );
    story.edit("Release", "web", json!({ "valuesFromTarget": null }));
    story.until_installed_is("Release", "web", "UpToDate");
    assert_eq!(story.values("web")["zone"], 1);
}

#[test]
fn a_broken_change_stops_at_the_canary_and_undo_repairs_it() {
    let Some(story) = Story::new("canary") else { return };
    story.create_target("prod", &[]);
    story.kubectl(&["label", "target", "edge", "ring=canary"]);
    let canary = json!({ "name": "canary", "targetSelector": { "matchLabels": { "ring": "canary" } } });
    // `prod` has no cluster.
    let rollout = json!({ "stages": [canary, { "name": "rest", "maxSilent": "100%" }] });
    story.create_release(
        "web",
        json!({ "values": { "name": "web", "message": "first" }, "rollout": rollout }),
    );
    for target in ["edge", "prod"] {
        story.bind(target, "web");
    }
    story.controller.start();
    story.next_chart("edge");
    story.next_chart("prod");
    let _agent = story.connect_with_agent("edge");
    story.until_installed_is("Target", "edge", "UpToDate");
    let prod_has = |version: u32| {
        story.kubectl(&[
            "wait",
            "target/prod",
            &format!("--for=jsonpath={{.status.bootstrapVersion}}={version}"),
        ]);
    };

    story.edit("Release", "web", json!({ "values": { "message": "second" } }));
    assert_eq!(story.rollout("status").0, Some(0));
    assert_eq!(story.values("web")["message"], "second");
    prod_has(2);
    story.edit("Release", "web", json!({ "values": { "message": "third", "broken": true } }));
    let (code, said) = story.rollout("status");
    assert!(code == Some(1) && said.contains("stage canary") && said.contains("broken on purpose"), "{said}");
    assert!(story.rollout("history").1.contains("rolling out"));
    assert_eq!(story.rollout("undo").0, Some(0));
    let (code, said) = story.rollout("status");
    assert_eq!((code, &story.values("web")["message"]), (Some(0), &json!("second")), "{said}");
    prod_has(2);
}
