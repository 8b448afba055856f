//! A plan names the configuration that no Pod tries, or that Pods lose.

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
const CRON_JOB: &str = "
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: '@daily'
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: main
              image: images.example/report:1
              env: [{name: A, valueFrom: {configMapKeyRef: {name: settings, key: a}}}]
";
const UNTRIED: &str = "ConfigMap settings changes, but the Pods of Deployment web do not restart";
const FLAGS: &str = "--render --fail-on canary";
const DANGER: &str = "--render --fail-on danger";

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

#[test]
fn a_renamed_object_or_a_removed_key_is_dangerous_if_a_cron_job_still_reads_it() {
    let Some(repository) = fleet() else { return };
    let readers = "the Pods of CronJob report still use the";
    let optional = CRON_JOB.replace("key: a", "key: a, optional: true");
    let moved = CRON_JOB.replace("name: settings", "name: renamed");
    name(&repository, "web", json!({}));
    repository.write("app/map.yaml", config_map("settings", "a: first, b: second"));
    repository.write("app/job.yaml", CRON_JOB);
    repository.commit("Begin");
    for (map, data, job, expected) in [
        ("renamed", "a: first", CRON_JOB, Some(format!("settings is deleted: {readers} name settings"))),
        ("settings", "b: second", CRON_JOB, Some(format!("settings is changed: {readers} key a"))),
        ("settings", "a: first", CRON_JOB, None),
        ("renamed", "a: first", optional.as_str(), None),
        ("renamed", "a: first", moved.as_str(), None),
    ] {
        repository.write("app/map.yaml", config_map(map, data));
        repository.write("app/job.yaml", job);
        plan(&repository, DANGER).is(expected.is_some().into(), expected.as_deref().as_slice());
    }
}

#[test]
fn a_deleted_object_names_its_readers_in_all_other_releases_of_its_namespace() {
    let Some(repository) = fleet() else { return };
    name(&repository, "settings", json!({ "targetNamespace": "shop" }));
    repository.write("app/map.yaml", config_map("settings", "a: first"));
    for (release, namespace, reader) in
        [("web", "shop", DEPLOYMENT), ("report", "shop", CRON_JOB), ("far", "other", DEPLOYMENT)]
    {
        let chart = json!({ "url": format!("file://../{release}") });
        name(&repository, release, json!({ "chart": chart, "targetNamespace": namespace }));
        repository.write(&format!("{release}/reader.yaml"), reader);
    }
    repository.commit("Begin");
    let parts = [
        "ConfigMap settings is deleted: the Pods of",
        "Deployment web in Release fleet/web still use the name settings",
        "CronJob report in Release fleet/report still use the name settings",
    ];
    repository.write("app/map.yaml", config_map("renamed", "a: first"));
    plan(&repository, DANGER).is(1, &parts).lacks("in Release fleet/far");

    repository.replace("web/reader.yaml", "name: settings", "name: renamed");
    plan(&repository, DANGER).is(1, &parts[2..]).lacks(parts[1]);
    repository.replace("report/reader.yaml", "name: settings", "name: renamed");
    plan(&repository, DANGER).is(0, &[]);

    repository.commit("Rename");
    repository.git(&["rm", "-q", "fleet/settings.yaml"]);
    plan(&repository, DANGER).is(1, &["UNINSTALL", "in Release fleet/web still use the name renamed"]);
}

#[test]
fn a_release_that_is_not_rendered_only_may_read_a_deleted_object_and_no_generated_one() {
    let Some(repository) = fleet() else { return };
    let unknown = "is deleted, but no Pod is known to try the change. Release fleet/web may read it";
    repository.chart("chart", "web", "");
    repository.write("chart/templates/web.yaml", "{{ required \"a is required\" .Values.a }}");
    name(&repository, "web", json!({ "chart": { "url": "file://../chart" }, "targetNamespace": "shop" }));
    name(&repository, "settings", json!({ "rollout": stages(), "targetNamespace": "shop" }));
    let write = |map: &str| {
        repository.write("app/map.yaml", config_map(map, "a: first"));
        repository.write("app/job.yaml", CRON_JOB.replace("settings", map));
    };
    for (before, after, expected) in
        [("settings", "renamed", Some(unknown)), ("settings-g2hk5mt976", "settings-bbf4t8c5dk", None)]
    {
        write(before);
        repository.commit("Begin");
        write(after);
        plan(&repository, "--render --fail-on canary,danger")
            .is(expected.is_some().into(), expected.as_slice())
            .lacks("DANGER");
    }
}
