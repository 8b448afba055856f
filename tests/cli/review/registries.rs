//! `--render` with charts from registries and Helm repositories, and with a cluster.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use serde_json::json;
use test_support::repository::{Repository, config_map, object};

use super::{Ran, chart, fleet, name, plan};
use crate::cli::folders::Team;

/// Packages the chart `app` with `version`, whose ConfigMap has that version, into `../served`.
fn package(repository: &Repository, version: &str) -> String {
    chart(repository, &config_map("web", "version: {{ .Chart.Version }}"));
    repository.output("helm", &["package", "app", "--version", version, "--destination", "../served"]);
    format!("../served/app-{version}.tgz")
}

#[test]
fn versions_and_ranges_are_looked_up_in_a_registry() {
    let Some(team) = fleet().map(Team::with) else { return };
    let prefix = format!("oci://{}/public", team.registry);
    for version in ["1.0.0", "1.2.0", "2.0.0"] {
        let login = ["--plain-http", "--username=solar", "--password=solar-dev"];
        team.output("helm", &[&["push", &package(&team, version), &prefix], &login[..]].concat());
    }
    let follow = |prefix: &str, version: &str| {
        name(&team, "web", json!({ "chart": { "url": format!("{prefix}/app"), "version": version } }));
    };
    let source = object("Registry", "source", json!({ "hostname": team.registry, "plainHTTP": true }));
    team.write("fleet/source.yaml", source);
    follow(&prefix, "1.0.0");
    team.commit("Begin");
    let rendered = || plan(&team, "--render --registry-config ../dev/registry-login.json");

    follow(&prefix, "1.x");
    plan(&team, "").is(1, &["1.x has not been looked up"]);
    rendered().is(1, &["chart app 1.0.0 becomes app 1.2.0", "+  version: \"1.2.0\""]).lacks("warning");
    plan(&team, "--render").is(2, &["its registry cannot be read"]).lacks("no object");
    follow(&prefix, "1.3.0");
    rendered().is(2, &["has no version 1.3.0. The highest is 2.0.0"]);
    follow(&format!("oci://127.0.0.1:{}/public", test_bed::free_port()), "1.0.0");
    rendered().is(2, &["its registry cannot be read"]);

    // A pull request cannot make the pipeline send its password without TLS.
    follow(&prefix, "1.0.0");
    team.replace("fleet/source.yaml", "true", "false");
    team.commit("Use TLS");
    team.replace("fleet/source.yaml", "false", "true");
    follow(&prefix, "2.0.0");
    rendered().is(2, &["401"]);
    team.output("mv", &["fleet/source.yaml", "live.yaml"]);
    team.commit("Leave the Registry to the cluster");
    follow(&prefix, "1.2.0");
    plan(&team, "--render --registry-config ../dev/registry-login.json --targets live.yaml").is(2, &["401"]);
    plan(&team, "--render --registry-config ../dev/registry-login.json --plain-http")
        .is(1, &["+  version: \"1.2.0\""]);
}

/// Serves the files in `folder`. Returns its host, and whether each request had credentials.
fn serve(folder: PathBuf) -> (String, Arc<Mutex<Vec<bool>>>) {
    let (listener, requests) =
        (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::<Mutex<Vec<bool>>>::default());
    let (host, seen) = (listener.local_addr().unwrap().to_string(), requests.clone());
    let answer = move || {
        for mut stream in listener.incoming().flatten() {
            let head: Vec<_> = BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .take_while(|it| !it.is_empty())
                .collect();
            seen.lock().unwrap().push(head.iter().any(|it| it.to_lowercase().starts_with("authorization")));
            let body = std::fs::read(folder.join(&head[0].split(' ').nth(1).unwrap()[1..])).unwrap();
            write!(stream, "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", body.len())
                .unwrap();
            stream.write_all(&body).unwrap();
        }
    };
    std::thread::Builder::new().spawn(answer).unwrap();
    (host, requests)
}

#[test]
fn the_password_of_a_helm_repository_does_not_go_to_the_host_of_its_archives() {
    let Some(repository) = fleet() else { return };
    let [(index, of_index), (archives, of_archives)] =
        [(); 2].map(|()| serve(repository.outside.path().join("served")));
    for version in ["1.0.0", "1.1.0"] {
        package(&repository, version);
    }
    repository.output("helm", &["repo", "index", "../served", "--url", &format!("http://{archives}")]);
    repository.write(
        "../login.json",
        json!({ "auths": { &index: { "username": "a", "password": "b" } } }).to_string(),
    );
    let follow = |version: &str| {
        name(
            &repository,
            "web",
            json!({ "chart": { "url": format!("http://{index}"), "name": "app", "version": version } }),
        );
    };
    follow("1.0.0");
    repository.commit("Begin");
    follow("^1");
    plan(&repository, "--render --plain-http --registry-config ../login.json")
        .is(1, &["+  version: \"1.1.0\""]);
    assert_eq!(
        [of_index, of_archives].map(|it| it.lock().unwrap().clone()),
        [vec![true], vec![false, false]]
    );
}

#[test]
fn a_plan_against_a_cluster_and_the_diff_of_two_revisions_show_objects() {
    let Some(team) = Repository::example_releases().map(Team::with) else { return };
    team.kubectl(&["label", "targets", "--all", "--overwrite", "solar.opendefense.cloud/simulate=pulling"]);
    team.kubectl(&["label", "target", "lab", "ring=canary"]);
    team.replace("fleet/defaults.yaml", "minTargets: 0, soak: 5s", "soak: 1s");
    let run = |line: &str| {
        let mut command = team.connected("solar-controller");
        Ran::of(command.args(line.split(' ')).args([
            "--render",
            "--registry-config",
            "../dev/registry-login.json",
        ]))
    };
    let deliver = || {
        team.deliver();
        let mut command = team.connected("solar-controller");
        Ran::of(command.args(["rollout", "status", "fleet/shop", "--timeout=2m"])).is(0, &[]);
    };
    deliver();
    team.replace("applications/shop/values.yaml", "1.4", "1.5");
    let parts =
        ["on 4 Targets: 1 changed", "=== Deployment shop is changed", "image: registry.example.com/shop:1.5"];
    run("plan --server-side -f fleet/shop.yaml")
        .is(1, &parts)
        .is(1, &["does not see deleted files", "--from-git"]);
    deliver();
    run("rollout diff fleet/shop").is(0, &parts).is(0, &["in stage 1, canary"]).lacks("warning");
    assert_eq!(run("rollout diff fleet/shop -o json").groups().len(), 1);
}
