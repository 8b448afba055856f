//! Everything is checked before the first write.

use test_support::fixtures::collection;
use test_support::repository::config_map;

use super::team::{TARGET, Team, manifest, yaml};

/// A spec that the API server accepts, but the controller does not.
const BROKEN: &str = "chart: {url: 'oci://charts.test/app', version: 'no range'}, targetNamespace: app";

#[test]
fn a_mistake_names_its_file_and_field_and_nothing_is_written_or_pruned() {
    for team in Team::on_both("input") {
        team.release("db", "");
        team.merge().writes(&["db"]);
        team.remove("db");
        team.write("Target", "edge", TARGET);
        let release =
            |more: &str| manifest("Release", "bad", &format!("componentVersionRef: {{name: app}}, {more}"));
        for (text, field) in [
            (release("valuez: {}"), "valuez"),
            (release("targetNamespace: [a]"), "targetNamespace"),
            (release("rollout: {gate: Never}"), "gate"),
            (release("rollout: {stages: [{name: a, soak: soon}]}"), "soak"),
            (release("values: {a: ["), "line"),
            (release(&format!("values: {{a: {}}}", "b".repeat(2_000_000))), "1.5 MiB"),
            (manifest("Target", "bad", &format!("{TARGET}, userdata: {{store: 0123}}")), "spec.userdata"),
            (manifest("Release", "bad", BROKEN), "version"),
            (manifest("Target", "Bad_Name", TARGET), "can be named"),
            ("{apiVersion: solar.example/v1, kind: Pin, metadata: {name: bad}}".to_owned(), "apiVersion"),
            (manifest("Target", "bad, labels: {canary: true}", TARGET), "canary"),
            (manifest("Target", "bad", ""), "renderRegistryRef"),
            (manifest("Target", "edge", TARGET), "fleet/edge.yaml"),
            (manifest("Targt", "bad", TARGET), "Targt"),
        ] {
            team.repository.write("fleet/bad.yaml", text);
            team.merge().is_refused(&["fleet/bad.yaml", field, "apply -f FILE"]);
        }
        team.run("apply -f fleet/edge.yaml").writes(&["edge"]);
    }
}

#[test]
fn a_broken_object_only_fails_the_commit_that_changes_it() {
    let Some(team) = Team::new("broken") else { return };
    team.write("Release", "old", BROKEN);
    team.kubectl("apply --server-side -f fleet");
    team.merge().gives(0, &["old adopted"]);
    team.release("web", "");
    team.merge().writes(&["web"]);
    team.write("Release", "old", &format!("{BROKEN}, values: {{a: 1}}"));
    team.merge().is_refused(&["fleet/old.yaml", "version"]);
}

#[test]
fn a_renamed_release_needs_its_unique_name() {
    let Some(team) = Team::new("rename") else { return };
    let (flags, spec) = (team.push_flags(), "chart: {url: 'file://../shop'}, targetNamespace: shop");
    let merge = || {
        team.repository.commit("Change");
        team.apply(&flags)
    };
    team.repository.write("shop/map.yaml", config_map("shop", "a: b"));
    team.write("Release", "shop", spec);
    merge().writes(&["shop"]);
    team.remove("shop");
    team.write("Release", "store", spec);
    merge().is_refused(&["fleet/store.yaml", "uniqueName: shop"]);
    team.write("Release", "store", &format!("{spec}, uniqueName: shop"));
    merge().writes(&["store", "shop"]);
}

#[test]
fn objects_in_a_new_namespace_are_checked_before_it_is_created_and_follow_in_order() {
    for team in Team::on_both("new") {
        team.also_permit("'*'");
        let write = |file: &str, kind, name: &str, spec| {
            team.repository.write(
                &format!("fleet/{file}.yaml"),
                manifest(kind, &format!("{name}, namespace: apply-fresh"), spec),
            );
        };
        write("a", "Release", "web", "componentVersionRef: {name: app}");
        write("b", "Target", "edge", TARGET);
        team.merge().is_refused(&["fleet/a.yaml", "namespace apply-fresh does not exist"]);
        write("c", "Registry", "charts", "hostname: charts.test, plainHTTP: maybe");
        team.repository
            .write("fleet/d.yaml", "apiVersion: v1\nkind: Namespace\nmetadata: {name: apply-fresh}\n");
        team.merge().is_refused(&["fleet/c.yaml", "plainHTTP"]);
        write("c", "Registry", "charts", "hostname: charts.test");
        team.merge().writes(&["apply-fresh", "charts", "edge", "web"]);
        team.remove("a");
        team.merge().writes(&["web"]);
        assert!(team.cluster.is_gone(&format!("{}/web", collection("Release", "apply-fresh"))));
    }
}

#[test]
fn no_secret_reaches_the_output_or_the_record() {
    let Some(team) = Team::new("secret") else { return };
    team.repository.git(&["remote", "set-url", "origin", "https://ci:hunter@git.test/team/fleet.git"]);
    let merge = |rest: &str| {
        team.repository.write(
            "fleet/login.yaml",
            format!("apiVersion: v1\nkind: Secret\nmetadata: {{name: login}}\n{rest}\n"),
        );
        let ended = team.merge();
        let public = format!(
            "{} {} {}",
            ended.said,
            team.get("ConfigMap", "solar-set-fleet"),
            team.get("Secret", "login")["metadata"]
        );
        assert!(!public.contains("hunter") && !public.contains("aHVudGVy"), "{public}");
        ended
    };
    merge("stringData: {password: hunter}").is_refused(&["fleet/login.yaml", "secrets"]);
    team.also_permit("secrets");
    merge("stringData: {password: hunter, old: hunter}").writes(&["login"]);
    team.kubectl(r#"patch secret login -p {"stringData":{"password":"hunter2"}}"#);
    merge("stringData: {password: hunter, old: hunter}").gives(0, &["warning", "data.password"]);
    merge("stringData: {password: hunter3}").gives(0, &["data.password"]);
    assert_eq!(team.get("Secret", "login")["data"], yaml("password: aHVudGVyMw=="));
    for mistake in [
        "data: {password: hunter!}",
        "stringData: {password: [hunter]}",
        "stringData: {password: \"hunter}",
        "stringData: {password: *hunter}",
        "stringdata: {password: hunter}",
        "stringData: {password: hunter}\nimmutable: maybe",
        "stringData: {.dockerconfigjson: hunter}\ntype: kubernetes.io/dockerconfigjson",
    ] {
        merge(mistake).is_refused(&["fleet/login.yaml"]);
    }
}

#[test]
fn a_forgotten_namespace_begins_no_second_set() {
    let Some(team) = Team::new("namesake") else { return };
    team.release("web", "");
    team.merge().writes(&["web"]);
    let edge = manifest("Target", &format!("edge, namespace: {}", team.namespace), TARGET);
    team.repository.write("fleet/edge.yaml", edge);
    let mut command = team.repository.command("solar-controller");
    command.args(["apply", "-f", "fleet/edge.yaml"]).env("KUBECONFIG", team.cluster.path("kubeconfig"));
    let said = String::from_utf8(command.output().unwrap().stderr).unwrap();
    assert!(said.contains(&format!("add `-n {}`", team.namespace)), "{said}");
    team.merge().writes(&["edge"]);
}

#[test]
fn the_command_for_an_urgent_fix_keeps_the_cluster() {
    let Some(team) = Team::new("urgent-context") else { return };
    team.release("web", "typo: 1");
    team.apply("--kubeconfig ../solar-apply").is_refused(&["apply -f FILE", "--kubeconfig ../solar-apply"]);
}
