//! A plan names the configuration that no Pod tries.

use serde_json::json;
use test_support::repository::config_map;
use test_support::sops::Key;

use super::{chart, fleet, name, plan, stages};

const DEPLOYMENT: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: main, image: images.example/web:1, envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: db}}]}]}
";
const UNTRIED: &str = "ConfigMap settings changes, but the Pods of Deployment web do not restart";
const FLAGS: &str = "--render --fail-on canary";

#[test]
fn a_changed_setting_of_a_chart_is_untried_if_the_release_has_stages() {
    let Some(repository) = fleet() else { return };
    chart(&repository, &format!("{}\n---{DEPLOYMENT}", config_map("settings", "a: first")));
    name(&repository, "web", json!({ "rollout": stages(), "restartOnConfig": true }));
    name(&repository, "unstaged", json!({}));
    repository.commit("Begin");
    repository.replace("app/templates/map.yaml", "first", "second");
    plan(&repository, FLAGS)
        .is(1, &["warning: Release fleet/web on 3 Targets", UNTRIED, "a checksum of it in the chart"])
        .lacks("warning: Release fleet/unstaged");
}

#[test]
fn the_checksum_of_a_folder_is_hidden_and_covers_all_but_patches() {
    let Some(repository) = fleet() else { return };
    repository.write("app/map.yaml", config_map("settings", "a: first"));
    repository.write(
        "app/db.yaml",
        "{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {a: 'sesame-${SITE}'}}",
    );
    repository.write("app/web.yaml", DEPLOYMENT);
    let mut spec =
        json!({ "rollout": stages(), "valuesFromTarget": [{ "from": "name", "to": "variables.SITE" }] });
    name(&repository, "web", spec.clone());
    repository.commit("Begin");
    repository.replace("app/map.yaml", "first", "second");
    plan(&repository, FLAGS).is(1, &[UNTRIED, "Set spec.restartOnConfig to true"]);

    spec["restartOnConfig"] = true.into();
    name(&repository, "web", spec.clone());
    plan(&repository, FLAGS).is(0, &["config-checksum: <hidden>"]);
    repository.commit("Restart");
    repository.replace("app/db.yaml", "sesame", "other");
    plan(&repository, FLAGS).is(0, &["config-checksum: <hidden, new>"]).lacks("do not restart");
    assert_eq!(
        plan(&repository, "--render -o json").groups(),
        ["a, b, canary: change Deployment web, change Secret db"]
    );
    repository.commit("Change the password");

    spec["helm"] = json!({ "patches": [{ "patch": config_map("settings", "a: third") }] });
    name(&repository, "web", spec);
    plan(&repository, FLAGS).is(1, &[UNTRIED, "No checksum covers spec.helm.patches"]);
}

#[test]
fn only_restart_on_config_makes_pods_try_an_encrypted_secret() {
    let Some((repository, key)) = fleet().zip(Key::new()) else { return };
    let secret = |password: &str| {
        key.encrypt(&format!(
            "apiVersion: v1\nkind: Secret\nmetadata:\n  name: db\nstringData:\n  a: {password}\n"
        ))
    };
    repository.write("app/db.yaml", secret("first"));
    repository.write("app/web.yaml", DEPLOYMENT);
    name(&repository, "web", json!({ "rollout": stages(), "decryption": {} }));
    repository.commit("Begin");
    repository.replace("app/web.yaml", "web:1", "web:2");
    plan(&repository, FLAGS).is(0, &["web:2"]);
    repository.write("app/db.yaml", secret("second"));
    plan(&repository, FLAGS).is(1, &["Secret db changes", "Set spec.restartOnConfig to true"]);

    name(&repository, "web", json!({ "rollout": stages(), "restartOnConfig": true, "decryption": {} }));
    repository.commit("Restart");
    repository.write("app/db.yaml", secret("third"));
    plan(&repository, "--render --fail-on canary,danger,doubt")
        .is(0, &["Secret db-"])
        .lacks("warning")
        .lacks("delete");
}

#[test]
fn the_readers_of_a_change_are_also_found_in_other_workloads_of_its_namespace() {
    let Some(repository) = fleet() else { return };
    let in_shop = DEPLOYMENT.replace("{name: web}", "{name: web, namespace: shop}");
    let untried =
        "ConfigMap settings changes, but the Pods of Deployment web in Release fleet/web do not restart";
    let unknown = "no Pod is known to try the change. Release fleet/web may read it, and is not rendered";
    let other_key = DEPLOYMENT.replace(
        "envFrom: [",
        "env: [{name: B, valueFrom: {configMapKeyRef: {name: settings, key: b}}}], envFrom: [",
    );
    let other_key = other_key.replace("{configMapRef: {name: settings}}, ", "");
    repository.chart("chart", "web", "");
    repository.write("chart/templates/web.yaml", "{{ required \"a is required\" .Values.a }}");
    name(&repository, "settings", json!({ "rollout": stages(), "targetNamespace": "shop" }));
    for (folder, namespace, deployment, is_restarted, expected) in [
        ("web", "shop", DEPLOYMENT, false, Some(untried)),
        ("web", "shop", DEPLOYMENT, true, Some("or restart too early")),
        ("web", "shop", &other_key, false, None),
        ("web", "other", DEPLOYMENT, false, None),
        ("web", "other", &in_shop, false, Some("Deployment shop/web in Release fleet/web do not restart")),
        ("chart", "shop", DEPLOYMENT, false, Some(unknown)),
        ("chart", "other", DEPLOYMENT, false, None),
    ] {
        let chart = json!({ "url": format!("file://../{folder}") });
        name(
            &repository,
            "web",
            json!({ "chart": chart, "targetNamespace": namespace, "rollout": stages() }),
        );
        repository.write("web/web.yaml", deployment);
        repository.write("app/map.yaml", config_map("settings", "a: first, b: same"));
        repository.commit("Begin");
        repository.replace("app/map.yaml", "first", "second");
        if is_restarted {
            repository.replace("web/web.yaml", "web:1", "web:2");
        }
        plan(&repository, FLAGS).is(expected.is_some().into(), expected.as_slice());
    }
}

#[test]
fn a_restart_in_another_release_only_tries_a_change_if_it_waits_for_it() {
    let Some(repository) = fleet() else { return };
    name(&repository, "settings", json!({ "rollout": stages(), "targetNamespace": "shop" }));
    for (depends_on, code) in [(json!(null), 1), (json!([{ "name": "settings" }]), 0)] {
        let chart = json!({ "url": "file://../web" });
        let spec = json!({ "chart": chart, "targetNamespace": "shop", "rollout": stages(), "dependsOn": depends_on });
        name(&repository, "web", spec);
        repository.write("web/web.yaml", DEPLOYMENT);
        repository.write("app/map.yaml", config_map("settings", "a: first"));
        repository.commit("Begin");
        repository.replace("app/map.yaml", "first", "second");
        repository.replace("web/web.yaml", "web:1", "web:2");
        plan(&repository, FLAGS).is(code, &["web:2"]);
    }
}

#[test]
fn a_changed_secret_without_a_known_reader_is_untried() {
    let Some(repository) = fleet() else { return };
    let unread = "Secret db changes, but no Pod is known to try the change. A wrong password";
    let reloaded =
        DEPLOYMENT.replace("{name: web}", "{name: web, annotations: {reloader.stakater.com/auto: 'true'}}");
    name(&repository, "db", json!({ "rollout": stages(), "targetNamespace": "shop" }));
    for (namespace, deployment, expected) in [
        ("other", DEPLOYMENT, Some(unread)),
        ("shop", &DEPLOYMENT.replace("{name: db}", "{name: own}"), Some(unread)),
        ("shop", &reloaded, None),
    ] {
        name(
            &repository,
            "web",
            json!({ "chart": { "url": "file://../web" }, "targetNamespace": namespace }),
        );
        repository.write("web/web.yaml", deployment);
        repository.write(
            "app/db.yaml",
            "{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {a: first}}",
        );
        repository.commit("Begin");
        repository.replace("app/db.yaml", "first", "second");
        plan(&repository, FLAGS).is(expected.is_some().into(), expected.as_slice());
    }
}
