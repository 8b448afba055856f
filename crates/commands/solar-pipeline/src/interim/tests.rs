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

/// Returns a Release from a spec, and the names of its variants.
fn with_variants((text, variants): (&str, &str)) -> api::Release {
    let mut release = api::Release::new("web", spec(text));
    let listed: BTreeMap<_, _> = variants.split_whitespace().zip(0..).collect();
    let annotation = (api::names::SOURCE_VARIANTS_ANNOTATION.to_owned(), json!(listed).to_string());
    release.metadata.annotations = (!listed.is_empty()).then(|| [annotation].into());
    release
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

fn staged(label: &str) -> String {
    format!("rollout: {{stages: [{{name: first, targetSelector: {{matchLabels: {{{label}: live}}}}}}]}}")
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
        (&bumped(data), data, &bumped(data), Some("a: x"), "a: z", "Harmless"),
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
    let with = |variants| with_variants(("valuesFromTarget: [{from: labels.env, to: variant}]", variants));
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

#[test]
fn half_a_commit_must_leave_each_value_old_or_new() {
    let (a, b) = (&*selects("a"), &*selects("b"));
    let (moved, scaled) = ("values: {db: orders}", &*format!("{a}, values: {{db: test, size: 2}}"));
    let (asks, unbound, retired) = ("valuesFromTarget: [{from: labels.a, to: variant}]", "-", "--");
    let [by_a, by_b] = ["a", "b"].map(staged);
    let [few, more, renamed] = ["x", "x w", "w"].map(|it| format!("{asks} | default {it}"));
    // The Release with its variants, and the Target: before the commit, after this job, and after the other one.
    for (releases, targets, expected) in [
        ([a, b, b], ["a: live", "a: live", "b: live"], "db"),
        ([a, a, b], ["a: live", "b: live", "b: live"], "db"),
        ([a, b, b], ["a: live", "a: live", "a: live, b: live"], "db"),
        ([a, a, b], ["a: live", "a: live, b: live", "a: live, b: live"], ""),
        ([a, a, moved], ["a: live", "", ""], "db"),
        ([a, moved, moved], ["a: live", "a: live", ""], ""),
        ([a, a, scaled], ["", "a: live", "a: live"], ""),
        ([a, a, scaled], [unbound, "a: live", "a: live"], ""),
        ([a, a, b], [unbound, "b: live", "b: live"], "db"),
        ([b, b, b], [unbound, "", "b: live"], "db"),
        ([a, a, a], ["", unbound, ""], "Removed"),
        ([a, a, a], [unbound, "", unbound], "Installed"),
        ([a, a, a], ["", "", unbound], ""),
        ([a, a, a], [unbound, unbound, ""], ""),
        ([a, a, a], ["", unbound, retired], "Removed"),
        ([a, a, a], [unbound, "", retired], ""),
        ([a, "", ""], ["a: live", "a: live", retired], "db"),
        ([a, scaled, scaled], ["a: live", "a: live", retired], ""),
        ([a, a, a], ["a: live", "", unbound], "db"),
        ([a, a, &format!("{a}, targetNamespace: b")], ["", "a: live", "a: live"], "Early db"),
        ([a, a, &format!("{a}, targetNamespace: b")], ["", "b: live", "b: live"], ""),
        ([&by_a, &by_b, &by_b], ["a: live", "a: live", "b: live"], "Stage"),
        ([&by_a, &by_b, &by_b], ["b: live", "b: live", "b: live, c: x"], ""),
        ([&by_a, &by_a, &by_a], ["a: live", "b: live", "b: live"], ""),
        ([&by_a, &by_a, &by_a], ["", "", "a: live"], ""),
        ([&few, &few, &more], ["a: x", "a: w", "a: w"], "variant"),
        ([&few, &few, &more], [unbound, "a: w", "a: w"], "variant"),
        ([&few, &few, &more], [unbound, "a: z", "a: z"], ""),
        ([&few, &more, &more], ["a: x", "a: x", "a: w"], ""),
        ([&few, &renamed, &renamed], ["a: x", "a: x", "a: w"], "variant"),
    ] {
        let all = releases.map(|it| with_variants(it.split_once(" | ").unwrap_or((it, ""))));
        let (recipes, bound) = (
            all.each_ref().map(Recipe::of_release),
            targets.map(|it| (!it.starts_with(unbound)).then(|| target(it))),
        );
        let pairs = [0, 1, 2].map(|at| Some((&recipes[at], facts(bound[at].as_ref()?))));
        let found = halves::detour(&ObjectName::new("n", "web"), pairs, targets[2] == retired)
            .map(|it| format!("{it:?}"));
        let found =
            found.unwrap_or_default().replace("({\"values.", " ").replace("\"})", "").replace("Values ", "");
        assert_eq!(found, expected, "{releases:?} {targets:?}");
    }
}

#[test]
fn a_label_stays_while_the_open_rollout_may_bring_a_revision_that_needs_it() {
    // The labels that the running, the other and the wanted revision select, and those of the Target before and after.
    for (keys, before, after, expected) in [
        (["b", "a", "b"], "a: live, b: live", "b: live", State::Unsettled),
        (["b", "b", "b"], "a: live, b: live", "b: live", State::Harmless),
        (["a", "b", "a"], "a: live", "a: live, b: live", State::Harmless),
        (["a", "b", "b"], "a: live, b: live", "", State::Harmless),
    ] {
        let (name, specs) = (ObjectName::new("n", "web"), keys.map(|it| spec(&selects(it))));
        let [running, other, wanted] = specs.each_ref().map(|it| Recipe::of(it, Variants::default()));
        let (step, old, new) =
            (Step::new(&name, &specs[2], wanted, Vec::new()), target(before), target(after));
        let state = step.decide_all(&running, &[other], Some(facts(&old)), facts(&new));
        assert_eq!(state, expected, "{keys:?}, {before} to {after}");
    }
}

#[test]
fn a_deleted_release_keeps_its_values_until_it_is_uninstalled() {
    let selected = format!("{}, targetSelector: {{matchLabels: {{a: live}}}}", selects("a"));
    for (text, after, is_danger) in [
        (&*selects("a"), "", true),
        (&selects("a"), "a: live, b: x", false),
        (&selected, "", false),
        ("valuesFromTarget: [{from: labels.a, to: db}]", "", false),
        ("valuesFromTarget: [{from: labels.a, to: db, optional: true}]", "", true),
    ] {
        let (old, new, mut found) = (target("a: live"), target(after), Findings::default());
        let deleted = (&ObjectName::new("n", "web"), &api::Release::new("web", spec(text)));
        found.examine_deletion(deleted, [(facts(&old), facts(&new))].into_iter());
        assert_eq!(found.dangers.len(), usize::from(is_danger), "{text}, {after}");
    }
}

#[test]
fn only_what_all_targets_share_may_change_while_the_other_half_is_unknown() {
    let (a, b, unbound) = (&*selects("a"), &*selects("b"), "-");
    let reads = |key: &str| format!("valuesFromTarget: [{{from: userdata.{key}, to: db}}]");
    let (reads_a, reads_b) = (&*reads("a"), &*reads("b"));
    let shared = |values: &str| format!("{a}, values: {{{values}}}");
    let variants =
        |name: &str| format!("valuesFromTarget: [{{from: userdata.a, to: variant}}] | default {name}");
    // The Release and the Target before and after the edit.
    for (releases, targets, expected) in [
        ([a, a], [unbound, ""], "Installed"),
        ([a, a], ["", unbound], "Removed"),
        ([a, a], [unbound, unbound], ""),
        ([a, a], ["", "a: live"], "db"),
        ([a, a], ["a: live", "b: live"], "db"),
        ([a, a], ["a: live", "a: live, b: live"], ""),
        ([a, b], ["a: live", "a: live"], "db"),
        ([a, b], ["a: live, b: live", "a: live, b: live"], ""),
        ([a, "values: {db: orders}"], ["a: live", "a: live"], ""),
        ([a, &a.replace("orders", "archive")], ["a: live", "a: live"], "db"),
        (["", a], ["", ""], ""),
        (["values: {db: orders}", a], ["", ""], "db"),
        ([&shared("db: orders"), &shared("db: test")], ["", ""], "db"),
        ([&shared("dbs: orders"), &shared("dbs: test")], ["", ""], ""),
        ([reads_a, reads_a], ["a: x", "a: z"], "db"),
        ([reads_a, reads_a], ["a: x", "b: x"], ""),
        ([reads_a, reads_a], ["b: x", "a: x"], "db"),
        ([reads_a, reads_b], ["a: x, b: z", "a: x, b: z"], "db"),
        ([&variants("x"), &variants("z")], ["a: x", "a: x"], "variant"),
        ([&staged("a"), &staged("a")], ["a: live", ""], "Stage"),
        ([&staged("a"), &staged("b")], ["a: live", "a: live"], "Stage"),
    ] {
        let all = releases.map(|it| with_variants(it.split_once(" | ").unwrap_or((it, ""))));
        let (recipes, bound) =
            (all.each_ref().map(Recipe::of_release), targets.map(|it| (it != unbound).then(|| target(it))));
        let pairs = [0, 1].map(|at| Some((&recipes[at], facts(bound[at].as_ref()?))));
        let found = unknown::change(&ObjectName::new("n", "web"), pairs).map(|it| format!("{it:?}"));
        let found = found.unwrap_or_default().replace("Changed({\"values.", "").replace("\"})", "");
        assert_eq!(found, expected, "{releases:?} {targets:?}");
    }
}
