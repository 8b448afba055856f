use serde_json::{Value, json};

use super::*;

fn yaml(text: &str) -> Value {
    solar_input::documents(&format!("{{{text}}}")).unwrap().remove(0)
}

fn spec(text: &str) -> ReleaseSpec {
    let mut spec = yaml("componentVersionRef: {name: v1}, values: {db: test}, rollout: {}");
    spec.as_object_mut().unwrap().append(yaml(text).as_object_mut().unwrap());
    serde_json::from_value(spec).unwrap()
}

/// The text is both the labels and the userdata.
fn target(text: &str) -> (CachedTarget, JsonObject) {
    let metadata = json!({ "namespace": "n", "name": "prod", "labels": yaml(text) });
    let spec = json!({ "renderRegistryRef": { "name": "charts" }, "userdata": yaml(text) });
    let target: api::Target = serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).unwrap();
    ((&target).into(), target.spec.userdata.unwrap_or_default())
}

fn facts((target, userdata): &(CachedTarget, JsonObject)) -> Facts<'_> {
    Facts { target, userdata }
}

fn selects(label: &str) -> String {
    format!("overrides: [{{targetSelector: {{matchLabels: {{{label}: live}}}}, values: {{db: orders}}}}]")
}

#[test]
fn the_running_revision_with_the_new_target_must_give_the_old_or_the_new_state() {
    let (a, b, shared) = (&*selects("a"), &*selects("b"), &*selects("peer"));
    let peer = target("peer: live");
    let reads = |from: &str, optional: bool| {
        format!("valuesFromTarget: [{{from: {from}, to: db, optional: {optional}}}]")
    };
    let (data, label) = (&*reads("userdata.a", false), &*reads("labels.a", true));
    let bumped = |spec: &str| format!("{spec}, componentVersionRef: {{name: v2}}");
    let scaled = |spec: &str| format!("{spec}, values: {{db: test, size: 2}}");
    // The running, the stored and the wanted spec, and the Target before and after.
    for (running, stored, wanted, before, after, expected) in [
        (a, a, b, Some("a: live"), "b: live", "Foreign db"),
        (a, a, b, Some("a: live"), "a: live, b: live", "Harmless"),
        (a, a, b, Some("a: test"), "b: test", "Harmless"),
        (a, a, b, Some("b: live"), "a: live", "Foreign db"),
        (a, b, b, Some("a: live, b: live"), "b: live", "Foreign db"),
        (b, b, b, Some("a: live, b: live"), "b: live", "Harmless"),
        (a, a, "", Some("a: live"), "", "Early"),
        (a, a, &bumped(a), Some("a: live"), "a: live, c: x", "Harmless"),
        (a, a, &bumped(a), Some("a: live"), "", "Mixed db"),
        (data, data, &scaled(data), Some("a: x"), "a: z", "Mixed db"),
        (data, &scaled(data), &scaled(data), Some("a: x"), "a: z", "Harmless"),
        (data, data, &reads("userdata.b", false), Some("a: x"), "b: x", "Held"),
        (data, data, &scaled(data), Some("a: x"), "b: x", "Harmless"),
        (data, data, &scaled(data), Some(""), "a: x", "Harmless"),
        (label, label, &reads("labels.b", true), Some("a: x"), "b: x", "Foreign db"),
        (a, a, b, None, "b: live", "Unprepared db"),
        (a, a, b, None, "a: live", "Unprepared db"),
        (a, a, b, None, "a: live, b: live", "Harmless"),
        (a, a, &bumped(&scaled(a)), None, "a: live", "Harmless"),
        (a, b, b, None, "b: live", "Unprepared db"),
        (a, b, b, None, "a: live", "Harmless"),
        (a, shared, shared, None, "peer: live", "Harmless"),
        (a, a, shared, None, "peer: live", "Unprepared db"),
    ] {
        let (name, specs) = (ObjectName::new("n", "web"), [running, stored, wanted].map(spec));
        let (old, new) = (before.map(target), target(after));
        let step = Step::new(&name, &specs[1], Recipe::of(&specs[2], Variants::default()), vec![&peer.0]);
        let state =
            step.decide(&Recipe::of(&specs[0], Variants::default()), old.as_ref().map(facts), facts(&new));
        let found = format!("{state:?}").replace("({\"values.", " ").replace("\"})", "");
        assert_eq!(found, expected, "{running} to {wanted}, {before:?} to {after}");
    }
}

#[test]
fn a_target_must_not_ask_for_a_variant_before_that_has_reached_it() {
    let with = |variants: &str| {
        let mut release =
            api::Release::new("web", spec("valuesFromTarget: [{from: labels.env, to: variant}]"));
        let listed: BTreeMap<_, _> = variants.split(' ').zip(0..).collect();
        release.metadata.annotations =
            Some([(api::names::SOURCE_VARIANTS_ANNOTATION.to_owned(), json!(listed).to_string())].into());
        release
    };
    for (running, wanted, before, after, is_danger) in [
        ("default a", "default a b", None, "env: b", true),
        ("default a", "default a b", Some("env: a"), "env: b", true),
        ("a", "a b", Some("env: a"), "env: b", true),
        ("a", "a b", None, "env: b", false),
        ("default a", "default a b", Some("env: b"), "env: b, zone: x", false),
        ("default a", "default a b", None, "env: a", false),
        ("default a", "default a b", None, "env: c", false),
        ("default a b", "default a b", Some("env: a"), "env: b", false),
    ] {
        let (name, releases) = (ObjectName::new("n", "web"), [running, wanted].map(with));
        let (old, new) = (before.map(target), target(after));
        let step = Step::new(&name, &releases[0].spec, Recipe::of_release(&releases[1]), Vec::new());
        let state = step.decide(&Recipe::of_release(&releases[0]), old.as_ref().map(facts), facts(&new));
        let expected = if is_danger { State::WithoutVariant } else { State::Harmless };
        assert_eq!(state, expected, "{running} to {wanted}, {before:?} to {after}");
    }
}

#[test]
fn only_a_change_that_waits_for_its_stage_is_a_danger() {
    let (name, plain) = (ObjectName::new("n", "web"), ", rollout: null");
    let (old, new) = (target("a: live"), target("b: live"));
    // The numbers of dangers and warnings.
    for (stored, wanted, stable, expected) in [
        ("", "", "a", (1, 0)),
        ("", "", "b", (0, 0)),
        (plain, plain, "", (0, 1)),
        (plain, "", "", (0, 1)),
        (plain, ", rollout: {firstInstall: Staged}", "", (1, 0)),
    ] {
        let mut release = api::Release::new("web", spec(&(selects("a") + stored)));
        let mut revisions = Revisions::new();
        if !stable.is_empty() {
            let state = api::RolloutStatus { stable: "r1".into(), ..Default::default() };
            release.status = Some(api::ReleaseStatus { rollout: Some(state), ..Default::default() });
            revisions.insert(rollout::name(&name, "r1"), spec(&selects(stable)));
        }
        let mut found = Findings::default();
        found.examine(
            (&Cache::default(), &revisions),
            (&name, &release, &api::Release::new("web", spec(&(selects("b") + wanted)))),
            [(Some(facts(&old)), facts(&new))].into_iter(),
        );
        assert_eq!((found.dangers.len(), found.warnings.len()), expected, "{stored} {wanted} {stable}");
        assert!(!format!("{found:?}").contains("orders"), "{found:?}");
    }
}
