//! What a commit writes, and what becomes of changes outside git.

use serde_json::{Value, json};
use test_support::fixtures::collection;
use test_support::repository::config_map;

use super::team::{TARGET, Team, yaml};

#[test]
fn a_commit_to_one_folder_writes_only_its_release_and_the_record() {
    for team in Team::on_both("one") {
        let flags = team.push_flags();
        for name in ["db", "web"] {
            team.repository.write(&format!("{name}/map.yaml"), config_map(name, "text: old"));
            team.write(
                "Release",
                name,
                &format!("chart: {{url: 'file://../{name}'}}, targetNamespace: apps"),
            );
        }
        team.write("Target", "edge", TARGET);
        team.merge().is_refused(&["--push"]);
        team.apply(&format!("{flags} --dry-run")).gives(0, &["web created"]).writes_nothing();
        assert_eq!(team.cluster.registry_writes(), 0);
        team.apply(&flags).gives(0, &["3 created"]);
        let before = team.spec("web");

        team.repository.replace("web/map.yaml", "old", "new");
        let commit = team.repository.commit("Change one");
        team.apply(&flags).writes(&["web"]).omits("warning");
        assert_ne!(team.spec("web")["chart"], before["chart"]);
        assert_eq!(team.cluster.tags().len(), 3);
        assert!(team.get("ConfigMap", "solar-set-fleet").to_string().contains(&commit));
        team.apply(&flags).gives(0, &["3 unchanged"]).writes_nothing();
    }
}

#[test]
fn a_changed_release_names_its_commit_until_it_is_patched() {
    for team in Team::on_both("commit-notes") {
        let named = |name| {
            let release: solar_api::Release = serde_json::from_value(team.get("Release", name)).unwrap();
            solar_core::release::CachedRelease::from(&release).commit.map(String::from)
        };
        let spec = "targetNamespace: apps, defaults: Safe, helm: {timeout: 1m}, overrides: [{targetSelector: {matchLabels: {a: b}}, values: {b: 1}}]";
        team.release("web", &format!("{spec}, values: {{a: 1, gone: null, half: 0.5, whole: 1.0}}"));
        team.release("db", "");
        let first = team.repository.commit("Add both");
        let next = format!("wait --commit {first:.7} -n {}\n", team.namespace);
        team.apply("").gives(0, &["2 created", &next]);
        assert_eq!(named("web").as_ref(), Some(&first));

        team.release("web", &format!("{spec}, values: {{a: 2}}"));
        let second = team.repository.commit(&"ü".repeat(300));
        team.apply("").writes(&["web"]);
        assert_eq!([named("db"), named("web")], [Some(first), Some(second.clone())]);
        let annotations = team.get("Release", "web")["metadata"]["annotations"].take();
        assert_eq!(annotations[solar_api::names::SOURCE_SUBJECT_ANNOTATION], "ü".repeat(200));

        team.patch("web", "spec: {values: {a: 3}}");
        assert_eq!(named("web"), None);
        team.apply("--overwrite").writes(&["web"]);
        assert_eq!(named("web"), Some(second));
    }
}

#[test]
fn an_unrelated_commit_keeps_a_hotfix_and_warns_until_overwrite() {
    for team in Team::on_both("hotfix") {
        team.release("web", "values: {image: a, debug: true}");
        team.merge().writes(&["web"]);
        team.patch("web", "spec: {values: {image: fix, debug: null}}");
        team.release("db", "");
        team.merge()
            .writes(&["db"])
            .gives(0, &["warning", "/web", "values.image", "values.debug", "--overwrite"]);
        assert_eq!(team.spec("web")["values"], yaml("image: fix"));

        team.apply("--overwrite").writes(&["web"]);
        assert_eq!(team.spec("web")["values"], yaml("image: a, debug: true"));
        team.apply("--overwrite").writes(&[]).omits("warning");
    }
}

#[test]
fn an_edit_of_the_defaults_keeps_a_hotfix_until_the_folder_changes() {
    for team in Team::on_both("defaults") {
        let flags = team.push_flags();
        let merge = |defaults: &str| {
            team.repository.defaults("fleet", &yaml(defaults));
            team.repository.commit("Change");
            team.apply(&flags)
        };
        let workload = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\n\
                        spec: {template: {spec: {containers: [{name: web, envFrom: [{configMapRef: {name: web}}]}]}}}";
        team.repository.write("web/workload.yaml", workload);
        team.repository.write("web/map.yaml", config_map("web", "text: old"));
        let spec = "chart: {url: 'file://../web'}, targetNamespace: apps, values: {variables: {TAG: a}}";
        team.write("Release", "web", spec);
        merge("helm: {timeout: 1m, test: true}").writes(&["web"]);
        team.patch("web", "spec: {values: {variables: {TAG: fix}}, helm: {timeout: 9m}}");

        let first = team.spec("web")["chart"].take();
        for more in ["", "restartOnConfig: true"] {
            merge(&format!("helm: {{timeout: 1m, keep: [Secret]}}, {more}"))
                .writes(&["web"])
                .gives(0, &["differs from git", "spec.helm.timeout", "spec.values.variables.TAG"])
                .omits("overwritten");
            let spec = team.spec("web");
            assert_eq!(spec["helm"], yaml("timeout: 9m, keep: [Secret]"));
            assert_eq!(spec["values"], yaml("variables: {TAG: fix}"));
            assert_eq!(spec["chart"] == first, more.is_empty());
        }

        team.repository.replace("web/map.yaml", "old", "new");
        merge("helm: {timeout: 1m}, restartOnConfig: true").gives(0, &["TAG was changed"]).omits("differs");
        assert_eq!(team.spec("web")["helm"], yaml("timeout: 1m"));
        assert_eq!(team.spec("web")["values"], yaml("variables: {TAG: a}"));
    }
}

#[test]
fn a_changed_manifest_wins_over_a_patch_but_keeps_what_only_the_patch_has() {
    for team in Team::on_both("patch") {
        team.release("web", "values: {image: a, replicas: 1, size: 1}");
        team.merge().writes(&["web"]);
        team.patch("web", "spec: {values: {image: fix, replicas: 9, extra: 1}}");
        team.release("web", "values: {image: b, replicas: 1, size: 2}");
        let parts = [
            "values.image was changed",
            "values.replicas was changed",
            "differs from git in spec.values.extra",
        ];
        team.merge().gives(0, &parts).omits("values.size");
        assert_eq!(team.spec("web")["values"], yaml("image: b, replicas: 1, size: 2, extra: 1"));

        team.apply("--overwrite").gives(0, &["values.extra"]);
        assert_eq!(team.spec("web")["values"], yaml("image: b, replicas: 1, size: 2"));

        // Git adopts a hotfix, and later drops it.
        team.patch("web", "spec: {values: {extra: 2}}");
        for values in ["image: b, extra: 2", "image: b"] {
            team.release("web", &format!("values: {{{values}}}"));
            team.merge().writes(&["web"]).omits("warning").omits("overwritten");
            assert_eq!(team.spec("web")["values"], yaml(values));
        }
    }
}

#[test]
fn each_edit_gives_in_one_step_the_spec_that_a_new_release_would_have() {
    let canary = "{name: canary, targetSelector: {matchLabels: {ring: a}}, soak: 1m}";
    for team in Team::on_both("shapes") {
        let edits = [
            "targetSelector: {matchLabels: {ring: a, site: b}}, values: {a: {b: 1, c: 2}, list: [1, 2]}",
            "targetSelector: {matchLabels: {ring: a}}, values: {a: {b: 1}, list: [1]}",
            "targetSelector: {}, values: {a: {}, list: []}",
            "targetSelector: {}, values: {a: null, list: [null], d: {e: null}}",
            "values: {a: {b: 1}, d: {e: 1}, float: 0.5, text: 'no'}",
            "values: {a: null, d: 1}",
            "values: {}",
            &format!("rollout: {{gate: Rendered, stages: [{canary}, {{name: rest}}]}}"),
            "rollout: {stages: [{name: rest}]}",
            "values: null",
        ];
        for (generation, edit) in (1..).zip(edits) {
            team.release("web", edit);
            team.merge().writes(&["web"]).omits("warning").omits("overwritten");
            let twin = format!("twin-{generation}");
            team.create(
                "Release",
                &twin,
                &format!("componentVersionRef: {{name: app}}, uniqueName: web, {edit}"),
            );
            assert_eq!(team.spec("web"), team.spec(&twin), "{edit}");
            assert_eq!(team.get("Release", "web")["metadata"]["generation"], generation, "{edit}");
            team.apply("--overwrite").writes(&[]).omits("warning");
        }
    }
}

#[test]
fn the_same_commit_repairs_a_restored_backup() {
    let Some(team) = Team::new("backup") else { return };
    team.release("web", "values: {image: a, old: 1}");
    team.release("db", "");
    team.merge().gives(0, &[]);
    let mut backup = [("Release", "web"), ("Release", "db"), ("ConfigMap", "solar-set-fleet")]
        .map(|(kind, name)| (kind, name, team.get(kind, name)));
    team.release("web", "values: {image: b}");
    team.remove("db");
    team.merge().writes(&["web", "db"]);

    // Without and with the record.
    for count in [2, 3] {
        for (kind, name, object) in &mut backup[..count] {
            let old = object["metadata"].take();
            object["metadata"] =
                json!({ "name": name, "labels": old["labels"], "annotations": old["annotations"] });
            team.cluster.delete(&team.path(kind, name), "Background");
            team.cluster.ensure(&collection(kind, &team.namespace), object);
        }
        team.apply("").writes(&["web", "db"]).omits("warning");
        assert_eq!((&team.spec("web")["values"], team.spec("db")), (&yaml("image: b"), Value::Null));
    }
}
