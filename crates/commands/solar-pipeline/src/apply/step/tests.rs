use solar_api::names::{SOURCE_COMMIT_ANNOTATION, SOURCE_FILE_ANNOTATION};
use solar_build::Object;

use super::*;

fn yaml(text: &str) -> Value {
    solar_input::documents(&format!("{{{text}}}")).unwrap().remove(0)
}

fn set(name: &str) -> Set {
    Set { namespace: "fleet".into(), name: name.into() }
}

fn manifest(spec: &str) -> Manifest {
    let value = json!({ "apiVersion": "v", "kind": "Release", "metadata": { "namespace": "fleet", "name": "web" }, "spec": yaml(spec) });
    let key = Key::try_from("Release/fleet/web".to_owned()).unwrap();
    Manifest {
        key,
        resource: Default::default(),
        object: Object { file: "web.yaml".into(), value, ..Object::default() },
    }
}

/// Returns the Release after `manager` has applied the `spec`, and kubectl has sent the `patch`, in which a null removes a field.
fn stored(manager: &str, spec: &str, patch: &str) -> Value {
    let mut object = decide(&manifest(spec), None, &set("apps"), &Flags::default()).unwrap().after.unwrap();
    if manager == "kubectl" {
        object["metadata"] = manifest(spec).object.value["metadata"].take();
    }
    let (patch, mut owned) = (yaml(patch), [json!({}), json!({})]);
    let prefixed = |path: &Path| path.iter().map(|it| format!("f:{it}")).collect::<Path>();
    for path in fields::leaves(&yaml(spec)) {
        set_field(&mut owned[0], &prefixed(&path), Some(&json!({})));
    }
    for path in fields::leaves(&patch).iter().filter(|it| !it.is_empty()) {
        fields::remove(&mut owned[0], &prefixed(path));
        fields::remove(&mut object["spec"], path);
        if let Some(value) = fields::get(&patch, path).filter(|it| !it.is_null()) {
            set_field(&mut object["spec"], path, Some(value));
            set_field(&mut owned[1], &prefixed(path), Some(&json!({})));
        }
    }
    let entries = [manager, "kubectl-patch"].into_iter().zip(owned);
    object["metadata"]["managedFields"] =
        entries.map(|(name, it)| json!({ "manager": name, "fieldsV1": { "f:spec": it } })).collect();
    object
}

#[test]
fn git_only_wins_over_a_patch_if_the_manifest_has_changed() {
    // The values were `a: 1, b: 1`. The last column has the action, the overwritten fields, and those that still differ.
    for (manager, patch, git, overwrite, after, expected) in [
        (MANAGER, "", "a: 1, b: 1", true, None, "Keep||"),
        (MANAGER, "values: {a: 2, c: 2}", "a: 1, b: 1", false, None, "Keep||a c"),
        (MANAGER, "values: {a: ~}", "a: 1, b: 1", false, None, "Keep||a"),
        (MANAGER, "values: {a: 2, c: 2}", "a: 1, b: 1", true, Some("a: 1, b: 1"), "Update|a c|"),
        (MANAGER, "values: {a: 2, c: 2}", "a: 1, b: 3", false, Some("a: 1, b: 3, c: 2"), "Update|a|c"),
        (MANAGER, "values: {a: 2}", "a: 2, b: 1", false, Some("a: 2, b: 1"), "Update||"),
        (MANAGER, "values: {c: 2}", "a: ~", false, Some("a: ~, c: 2"), "Update||c"),
        ("restore", "", "a: 3", false, Some("a: 3"), "Update||"),
        ("kubectl", "", "a: 1, b: 1", false, Some("a: 1, b: 1"), "Adopt||"),
        ("kubectl", "values: {c: 2}", "a: 1", false, Some("a: 1, c: 2"), "Update||c"),
    ] {
        let (object, flags) =
            (stored(manager, "values: {a: 1, b: 1}", patch), Flags { overwrite, ..Flags::default() });
        let step =
            decide(&manifest(&format!("values: {{{git}}}")), Some(&object), &set("apps"), &flags).unwrap();
        let found = format!("{:?}|{}|{}", step.action, step.overwritten.join(" "), step.differing.join(" "));
        let values = step.after.map(|mut it| it["spec"]["values"].take());
        assert_eq!(
            (&*found.replace("spec.values.", ""), values),
            (expected, after.map(yaml)),
            "{manager} {patch} {git}"
        );
    }
}

#[test]
fn an_edit_of_settings_only_writes_the_fields_that_it_changes() {
    let before = "values: {a: 1}, helm: {timeout: 1m, test: true}";
    // The edit and the patch are merged into `before`. The last column lists the overwritten fields and the remaining differences.
    for (patch, edit, after, expected) in [
        ("values: {a: 2}", "priority: 1", "values: {a: 2}, priority: 1", "|values.a"),
        ("values: {a: ~, b: 2}", "priority: 1", "values: {b: 2}, priority: 1", "|values.a values.b"),
        ("values: {a: 2}", "helm: ~", "values: {a: 2}, helm: ~", "|values.a"),
        (
            "helm: {test: false}",
            "helm: {timeout: 2m, test: true}",
            "helm: {timeout: 2m, test: false}",
            "|helm.test",
        ),
        ("helm: {timeout: 9m}", "helm: {timeout: 2m}", "helm: {timeout: 2m}", "helm.timeout|"),
        ("helm: {crds: Skip}", "helm: ~", "helm: {crds: Skip}", "|helm.crds"),
        ("helm: {timeout: 9m}", "values: {a: 3}", "values: {a: 3}", "helm.timeout|"),
        ("values: {a: 2}", "priority: 1, targetNamespace: a", "priority: 1, targetNamespace: a", "values.a|"),
    ] {
        let over = |fields: &str| {
            let mut spec = yaml(before);
            spec.as_object_mut().unwrap().extend(yaml(fields).as_object().unwrap().clone());
            let mut git = manifest("");
            solar_input::drop_nulls(&mut spec);
            git.object.value["spec"] = spec;
            git
        };
        let (object, git, after) = (stored(MANAGER, before, patch), over(edit), over(after));
        let step = decide(&git, Some(&object), &set("apps"), &Flags::default()).unwrap();
        let found = format!("{}|{}", step.overwritten.join(" "), step.differing.join(" "));
        assert_eq!(found.replace("spec.", ""), expected, "{patch} {edit}");
        assert_eq!(
            step.after.unwrap()["spec"],
            with_defaults(&git.key, &after.object.value)["spec"],
            "{patch} {edit}"
        );

        let flags = Flags { overwrite: true, ..Flags::default() };
        let after = decide(&git, Some(&object), &set("apps"), &flags).unwrap().after.unwrap();
        assert_eq!(after["spec"], with_defaults(&git.key, &git.object.value)["spec"], "{patch} {edit}");
    }
}

#[test]
fn a_freeze_keeps_a_hotfix_even_with_the_stamp_of_an_earlier_version() {
    let mut object = stored(MANAGER, "values: {a: 1}, rollout: {undoAfter: 5m}", "values: {a: 2}");
    let stamp = Stamp::of(&object).unwrap();
    for stamp in [stamp.clone(), Stamp { settings: BTreeMap::new(), ..stamp }] {
        object["metadata"]["annotations"][APPLIED_ANNOTATION] = json!(stamp).to_string().into();
        let mut git = manifest("values: {a: 1}, rollout: {undoAfter: 9m, paused: true}");
        git.object.value["metadata"]["labels"]["team"] = "shop".into();
        let step = decide(&git, Some(&object), &set("apps"), &Flags::default()).unwrap();
        let after = step.after.unwrap();
        let (spec, rollout) = (&after["spec"], &after["spec"]["rollout"]);
        assert_eq!(
            json!([
                spec["values"]["a"],
                rollout["undoAfter"],
                rollout["paused"],
                after["metadata"]["labels"]["team"]
            ]),
            json!([2, "9m", true, "shop"])
        );
        assert!(step.replaces && step.applied.is_none());
    }
}

#[test]
fn a_hotfix_that_stays_is_no_correction_of_an_unfinished_rollout() {
    let mut object = stored(MANAGER, "values: {a: 1}, rollout: {gate: Rendered}", "values: {a: 2}");
    object["status"]["rollout"] = yaml("revision: r2, phase: Staged");
    let refusal = decide(&manifest("values: {a: 1}"), Some(&object), &set("apps"), &Flags::default());
    assert!(refusal.err().unwrap().starts_with("its rollout is not complete"));
}

#[test]
fn a_pause_is_no_difference_and_outlasts_an_edit_and_an_adoption() {
    let (spec, flags) =
        ("rollout: {paused: false, gate: Rendered}", Flags { overwrite: true, ..Flags::default() });
    for manager in [MANAGER, "kubectl"] {
        let object = stored(manager, spec, "rollout: {paused: true}");
        for git in [spec, &format!("{spec}, values: {{a: 1}}")] {
            let step = decide(&manifest(git), Some(&object), &set("apps"), &flags).unwrap();
            assert_eq!(step.applied.as_ref().unwrap_or(&object)["spec"]["rollout"]["paused"], true);
            assert_eq!([step.overwritten, step.differing].concat(), [""; 0]);
        }
    }
    let object = stored(MANAGER, "rollout: {gate: Rendered}", "rollout: {paused: true}");
    let refusal = decide(&manifest(""), Some(&object), &set("apps"), &Flags::default()).err().unwrap();
    assert!(refusal.contains("rollout resume fleet/web"), "{refusal}");
}

#[test]
fn a_new_commit_file_or_set_keeps_a_hotfix() {
    let (object, mut git) = (stored(MANAGER, "values: {a: 1}", "values: {a: 2}"), manifest("values: {a: 1}"));
    assert_eq!(Stamp::of(&object).unwrap().drift(&object), ["spec.values.a"]);
    git.object.value["metadata"]["annotations"][SOURCE_COMMIT_ANNOTATION] = "later".into();
    assert_eq!(decide(&git, Some(&object), &set("apps"), &Flags::default()).unwrap().after, None);

    git.object.value["metadata"]["annotations"][SOURCE_FILE_ANNOTATION] = "moved.yaml".into();
    assert!(
        decide(&git, Some(&object), &set("other"), &Flags::default()).err().unwrap().contains("--take-over")
    );
    let flags = Flags { take_over: true, ..Flags::default() };
    let after = decide(&git, Some(&object), &set("other"), &flags).unwrap().after.unwrap();
    assert_eq!((&after["spec"], &*Stamp::of(&after).unwrap().set), (&object["spec"], "fleet/other"));
    assert_eq!(after["metadata"]["annotations"][SOURCE_FILE_ANNOTATION], "moved.yaml");
}

/// Returns a Target as `apply` reads it in `commit`.
fn target(commit: Option<&str>, labels: &str, spec: &str) -> Manifest {
    let mut value = yaml(&format!(
        "apiVersion: solar.opendefense.cloud/v1alpha1, kind: Target, metadata: {{namespace: fleet, name: edge, labels: {{{labels}}}}}, \
         spec: {{renderRegistryRef: {{name: charts}}, {spec}}}"
    ));
    crate::apply::Origin { commit: commit.map(str::to_owned), ..Default::default() }.annotate(&mut value);
    Manifest {
        key: Key::try_from("Target/fleet/edge".to_owned()).unwrap(),
        resource: Default::default(),
        object: Object { file: "edge.yaml".into(), value, ..Object::default() },
    }
}

#[test]
fn a_target_names_the_last_commit_that_has_changed_its_labels_or_its_userdata() {
    let step = |git: &Manifest, stored: Option<&Value>| {
        decide(git, stored, &set("apps"), &Flags::default()).unwrap()
    };
    let stored = step(&target(Some("a"), "env: live", "userdata: {size: 1}"), None).after.unwrap();
    assert_eq!(step(&target(Some("b"), "env: live", "userdata: {size: 1}"), Some(&stored)).after, None);
    for (commit, labels, spec, expected) in [
        (Some("b"), "env: test", "userdata: {size: 1}", Some("b")),
        (Some("b"), "env: live", "userdata: {size: 2}", Some("b")),
        (Some("b"), "env: live", "", Some("b")),
        (Some("b"), "env: live", "userdata: {size: 1}, reportInterval: 1h", Some("a")),
        (None, "env: live", "userdata: {size: 1}, reportInterval: 1h", Some("a")),
        (None, "env: test", "userdata: {size: 1}", None),
    ] {
        let Step { after, applied, .. } = step(&target(commit, labels, spec), Some(&stored));
        let written = serde_json::from_value(after.clone().unwrap()).unwrap();
        let proof = expected.map(|it| source::proof_of_target(it, &written));
        for object in [after.unwrap(), applied.unwrap()] {
            let found = [SOURCE_COMMIT_ANNOTATION, SOURCE_CONTENT_ANNOTATION]
                .map(|key| object["metadata"]["annotations"][key].as_str());
            assert_eq!(found, [expected, proof.as_deref()], "{commit:?} {labels} {spec}");
        }
    }
}

#[test]
fn a_stamp_with_the_fields_of_an_earlier_version_still_counts() {
    let mut object = stored(MANAGER, "values: {a: 1}", "");
    let mut stamp = json!(Stamp::of(&object).unwrap());
    (stamp["kustomization"], stamp["generatedIn"]) = (json!("fleet"), json!("git.test/fleet"));
    object["metadata"]["annotations"][APPLIED_ANNOTATION] = stamp.to_string().into();
    let step = decide(&manifest("values: {a: 1}"), Some(&object), &set("apps"), &Flags::default()).unwrap();
    assert_eq!(step.action, Action::Keep);
}

#[test]
fn a_copy_under_another_name_has_no_stamp() {
    let mut object = stored(MANAGER, "", "");
    object["metadata"]["name"] = "copy".into();
    assert_eq!(Stamp::of(&object), None);
}

#[test]
fn an_unfinished_change_only_loses_its_stages_together_with_a_correction() {
    let mut object = stored(MANAGER, "values: {a: 1}, rollout: {gate: Rendered}", "");
    for (status, git, expected) in [
        ("phase: Staged, stallTime: t", "values: {a: 1}", Some("has stalled")),
        ("phase: Staged, stallTime: t", "values: {a: 1}, priority: 1", Some("has stalled")),
        ("phase: Staged, stallTime: t", "values: {a: 2}", None),
        ("phase: Staged", "values: {a: 1}", Some("is not complete")),
        ("phase: Staged", "values: {a: 1}, rollout: {}", None),
        ("phase: Staged, withdrawn: [{revision: r2}]", "values: {a: 1}", None),
        ("phase: Complete", "values: {a: 1}", None),
    ] {
        object["status"]["rollout"] = yaml(&format!("revision: r2, {status}"));
        let refusal = decide(&manifest(git), Some(&object), &set("apps"), &Flags::default()).err();
        let cause = refusal.as_deref().and_then(|it| it.strip_prefix("its rollout ")?.split(',').next());
        assert_eq!(cause, expected, "{status} {git}");
    }
}

#[test]
fn no_commit_ends_a_pause_together_with_the_stages() {
    let stages = "stages: [{name: a, targetSelector: {matchLabels: {ring: a}}}]";
    for (patch, git, expected) in [
        ("", "", Some("spec.rollout")),
        ("", "values: {a: 2}", Some("spec.rollout")),
        ("", "rollout: {undoAfter: 5m}", Some("its stages")),
        ("", "rollout: {paused: false, stages: [{name: all}]}", Some("its canary")),
        ("", "rollout: {paused: true}", None),
        ("", &format!("rollout: {{{stages}}}"), None),
        ("", &format!("rollout: {{paused: false, {stages}}}"), None),
        ("rollout: {paused: false}", "", None),
    ] {
        let object = stored(MANAGER, &format!("rollout: {{paused: true, {stages}}}"), patch);
        let refusal = decide(&manifest(git), Some(&object), &set("apps"), &Flags::default()).err();
        let lost = refusal.as_deref().and_then(|it| it.split_once("without ")?.1.split(" a waiting").next());
        assert_eq!(lost, expected, "{patch} {git}");
    }
}

#[test]
fn a_release_only_loses_the_protection_of_its_defaults_while_their_file_applies() {
    let (staged, both) = ("rollout: {stages: [{name: a}]}", "defaults: Safe, rollout: {stages: [{name: a}]}");
    let marked = |spec: &str, files: &str| {
        let mut git = manifest(spec);
        if !files.is_empty() {
            git.object.value["metadata"]["annotations"][defaults::ANNOTATION] = files.into();
        }
        git
    };
    let (outer, inner, nested) = ("defaults.yaml", "team/defaults.yaml", "defaults.yaml, team/defaults.yaml");
    for (before, after, lost) in [
        ((both, outer), ("", ""), Some("lose its stages and `Safe`, because defaults.yaml")),
        ((both, outer), (staged, ""), Some("lose `Safe`,")),
        ((both, outer), ("defaults: Safe, rollout: {undoAfter: 5m}", ""), Some("lose its stages,")),
        ((both, nested), (staged, inner), Some("lose `Safe`, because defaults.yaml")),
        ((both, nested), (staged, outer), Some("lose `Safe`, because team/defaults.yaml")),
        ((both, nested), (both, outer), None),
        ((both, outer), (both, ""), None),
        ((both, outer), ("", outer), None),
        ((both, outer), ("", nested), None),
        ((both, ""), ("", ""), None),
        (("priority: 1", outer), ("", ""), None),
    ] {
        let apply =
            |(spec, files), object| decide(&marked(spec, files), object, &set("apps"), &Flags::default());
        let object = apply(before, None).unwrap().after.unwrap();
        match (apply(after, Some(&object)), lost) {
            (Err(why), Some(lost)) => assert!(why.contains(lost), "{why}"),
            (found, _) => assert_eq!(found.err().as_deref(), lost, "{before:?} {after:?}"),
        }
    }
}

#[test]
fn a_thaw_keeps_the_pause_of_a_command() {
    // Each word is a commit with this value of `paused`, or a command. `mark` is a pause during a pause.
    for (events, is_paused) in [
        ("true -", false),
        ("pause true -", true),
        ("pause true true -", true),
        ("true mark -", true),
        ("true mark resume true -", false),
        ("pause true - resume true -", false),
        ("pause true false", false),
        ("true mark false true -", false),
        ("true false pause -", true),
    ] {
        let mut object = stored(MANAGER, "rollout: {gate: Rendered}", "");
        for (number, event) in events.split(' ').enumerate() {
            if let "pause" | "resume" | "mark" = event {
                object["spec"]["rollout"]["paused"] = (event != "resume").into();
                if event == "mark" {
                    object["metadata"]["annotations"][solar_rollout::PAUSED_ANNOTATION] = "true".into();
                }
                continue;
            }
            let paused = if event == "-" { String::new() } else { format!(", paused: {event}") };
            let git = manifest(&format!("priority: {number}, rollout: {{gate: Rendered{paused}}}"));
            object = decide(&git, Some(&object), &set("apps"), &Flags::default()).unwrap().after.unwrap();
        }
        assert_eq!(object["spec"]["rollout"]["paused"], is_paused, "{events}");
    }
}

#[test]
fn a_field_that_returns_to_its_default_is_replaced() {
    for (before, after, replaces) in [
        ("paused: true, undoAfter: 5m", "undoAfter: 5m", true),
        ("gate: Rendered, undoAfter: 5m", "undoAfter: 5m", true),
        ("paused: true", "paused: false", false),
        ("undoAfter: 5m", "undoAfter: 9m", false),
    ] {
        let object = stored(MANAGER, &format!("rollout: {{{before}}}"), "");
        let git = manifest(&format!("rollout: {{{after}}}"));
        let step = decide(&git, Some(&object), &set("apps"), &Flags::default()).unwrap();
        assert_eq!(step.replaces, replaces, "{before} to {after}");
    }
}
