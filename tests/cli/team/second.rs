//! A platform team adds a second team with the objects in docs/topics/teams.md: with RBAC, the admission policy, the page in a browser,
//! Prometheus and Alertmanager.

use std::fs;
use std::io::{BufRead as _, BufReader, ErrorKind, Write as _};
use std::net::TcpListener;

use serde::Deserialize as _;
use serde_json::{Value, json};
use test_bed::{ADMIN, Generation, Process, Registry, free_port, tool, wait_until};

use super::{RELEASE, SUBMIT, Scene, lacks, objects, request};
use crate::cli::browser::Browser;
use crate::cli::issuer::Issuer;
use crate::cli::text;

fn file(path: &str) -> String {
    fs::read_to_string(format!("{}/{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Returns the objects in the manual that are meant for the management cluster.
fn manual() -> Vec<Value> {
    let page = file("docs/topics/teams.md");
    let blocks = page.split("```yaml\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    let documents =
        blocks.flat_map(serde_yaml_ng::Deserializer::from_str).map(|it| Value::deserialize(it).unwrap());
    documents
        .filter(|it| {
            it["kind"].as_str().is_some_and(|it| !["Release", "Registry", "RegistryBinding"].contains(&it))
        })
        .collect()
}

/// Returns the Targets `bakery-0` and `bakery-1` in `fleet`, of which the second is for production, and the bakery's Release.
fn fleet(registry: &str) -> Vec<Value> {
    let mut objects = objects("bakery", 2, registry);
    objects.retain(|it| it["metadata"]["name"] != "bakery-broken");
    for object in &mut objects {
        match object["kind"].as_str().unwrap() {
            "Secret" | "Registry" | "Target" => object["metadata"]["namespace"] = "fleet".into(),
            "Release" => {
                object["spec"]["targetNamespace"] = "bakery".into();
                object["spec"]["rollout"]["stages"][1] = json!({ "name": "rest" });
            }
            _ => {}
        }
        if object["metadata"]["name"] == "bakery-1" {
            object["metadata"]["labels"]["ring"] = "prod".into();
        }
    }
    objects.insert(0, json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "fleet" } }));
    objects
}

impl Scene {
    /// Waits until the check is open for another revision than `last`, and returns that.
    fn open_revision(&self, last: &str) -> String {
        let open =
            || self.release("bakery")["status"]["openChecks"][0]["revision"].as_str().map(str::to_owned);
        let waited = wait_until("a check is open", || open().is_some_and(|it| it != last));
        assert!(waited.is_ok(), "{:#}", self.release("bakery"));
        open().unwrap()
    }

    fn check(&self, user: &str, name: &str, revision: &str) -> bool {
        let line = format!(
            "rollout check bakery/bakery-app {name} --revision {revision} --stage rest --check-namespace fleet --pass"
        );
        self.run(user, &line).0 == Some(0)
    }
}

#[test]
fn production_waits_for_the_release_manager_and_she_is_told() {
    let tools = ["prometheus", "prometheus-alertmanager"].into_iter().try_for_each(|it| tool(it).map(drop));
    let Some(mut browser) = tools.and_then(|()| Browser::start()) else { return };
    let Some(registry) = Registry::builder(Generation::Three).start() else { return };
    let (issuer, _runtime) = Issuer::start(&test_bed::folder("issuer"), "ann");
    let Some(scene) = Scene::start(issuer) else { return };
    let (mut objects, mut manual) = (fleet(&registry.host()), manual());
    for subject in manual.iter_mut().filter_map(|it| it.pointer_mut("/subjects/0/name")) {
        *subject = if subject == "release-managers" { "team-of-rita" } else { "team-of-ann" }.into();
    }
    for source in manual.iter_mut().filter_map(|it| it.pointer_mut("/spec/limits/sources/0")) {
        *source = source.as_str().unwrap().replace("registry.example.com", &registry.host()).into();
    }
    objects.retain(|it| it["metadata"]["name"] != "bakery");
    let rest = objects.split_off(1);
    scene.create(&[objects, manual, rest].concat());
    let metrics = format!("127.0.0.1:{}", free_port());
    let line = format!(
        "run --leader-elect=false --metrics-per-release --metrics-bind-address={metrics} --health-bind-address=off --debug-bind-address=off"
    );
    let controller = scene.process("controller", &scene.cluster.kubeconfig(ADMIN), &line);
    controller.start();

    let first = scene.open_revision("");
    the_alert_reaches_the_release_managers_and_the_team(&scene, &metrics);
    only_the_release_manager_passes_the_check_and_only_in_her_name(&scene, &first);
    scene.reaches("bakery", "Complete");
    a_team_plans_and_sees_its_state_with_one_namespace(&scene);
    scene.kubectl(
        r#"patch release -n bakery bakery-app --type merge -p '{"spec":{"values":{"message":"second"}}}'"#,
    );
    scene.reaches("bakery", "AwaitingCheck");
    the_page_asks_the_release_manager(&scene, &mut browser, &scene.open_revision(&first));
}

fn only_the_release_manager_passes_the_check_and_only_in_her_name(scene: &Scene, revision: &str) {
    scene.kubectl("apply -k deploy/checks");
    let spec = json!({
        "releaseRef": { "name": "bakery-app", "namespace": "bakery" }, "revision": revision, "stage": "rest",
        "name": "release-manager", "result": "Passed", "author": "boss@example.com",
    });
    let metadata = json!({ "name": "forged", "namespace": "fleet" });
    let forged = json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "RolloutCheck", "metadata": metadata, "spec": spec });
    let line = format!(
        "create --dry-run=server --token={} -f '{}'",
        scene.token("rita"),
        scene.write("forged.json", &forged).display()
    );
    let is_refused =
        || text(&scene.try_kubectl(&line).stderr).contains("must be your own name, rita@example.com");
    wait_until("the policy refuses another name", is_refused).unwrap();

    assert!(!scene.check("ann", "release-manager", revision), "the team may not write in fleet");
    let mut other = forged.clone();
    (other["spec"]["name"], other["spec"]["author"]) = ("security".into(), "rita@example.com".into());
    scene.write("forged.json", &other);
    assert!(text(&scene.try_kubectl(&line).stderr).contains("pass"), "she only has the verb for one name");
    assert_eq!(scene.open_revision(""), revision);

    let line = format!("rollout check bakery/bakery-app release-manager --revision {revision} --pass");
    assert_eq!(scene.run("rita", &line).0, Some(0));
    for namespace in ["fleet", "bakery"] {
        scene.kubectl(&format!(
            "create rolebinding -n {namespace} pipeline --clusterrole=solar-checker --group=team-of-pipeline"
        ));
    }
    wait_until("the shipped role records a check", || scene.check("pipeline", "release-manager", revision))
        .unwrap();
    assert_eq!(scene.run("pipeline", "rollout pause bakery/bakery-app").0, Some(1));
    let history = || scene.run("ann", "rollout history bakery/bakery-app").1;
    wait_until("the history names her", || history().contains("rita@example.com")).unwrap();
    assert!(!history().contains("claim"), "{}", history());
    let name = scene.kubectl("get rolloutchecks -n fleet -o jsonpath={.items[0].metadata.name}");
    let edit = scene.try_kubectl(&format!(
        r#"patch rolloutcheck -n fleet {name} --type merge -p '{{"spec":{{"result":"Failed"}}}}'"#
    ));
    assert!(text(&edit.stderr).contains("spec is immutable"));
}

fn a_team_plans_and_sees_its_state_with_one_namespace(scene: &Scene) {
    let status = || scene.run("ann", "status -n bakery --check");
    wait_until("the Release is ready", || status().0 == Some(0) && !status().1.contains("REASON")).unwrap();
    assert!(
        status().1.contains("bakery/bakery-app") && status().1.contains("are not shown"),
        "{:?}",
        status()
    );

    let mut release = scene.release("bakery");
    let plan = |release: &Value| {
        scene.run("ann", &format!("plan -f {}", scene.write("plan.json", release).display()))
    };
    assert_eq!(plan(&release).0, Some(0));
    release["spec"]["values"]["message"] = "second".into();
    let (code, said) = plan(&release);
    assert!(
        code == Some(1) && said.contains("fleet/bakery-1") && said.contains("+ values.message"),
        "{said}"
    );
}

fn the_page_asks_the_release_manager(scene: &Scene, browser: &mut Browser, revision: &str) {
    let (_ui, address) = scene.ui("ui", "--authenticate");
    let scope = scene.release("bakery")["status"]["openChecks"][0]["scope"].as_str().unwrap().to_owned();
    let pass =
        format!("{RELEASE}/pass?revision={revision}&stage=rest&in=fleet&check=release-manager&scope={scope}");
    browser.authorize(Some(&scene.token("ann")));
    browser.open(&format!("http://{address}/"));
    browser.shows(&[
        "You may not see the Targets",
        "Releases on Targets that are not shown",
        "AwaitingCheck",
    ]);
    browser.screenshot("team-fleet");
    browser.open(&format!("http://{address}{RELEASE}"));
    browser.shows(&["waits for the check release-manager", "by rita@example.com", "1 of 1 done"]);
    browser.screenshot("team-release");
    lacks(browser, &["Pass release-manager", "Not accepted", "Missing"]);
    assert_eq!(request(&address, &format!("POST {pass}"), Some(&scene.token("ann"))).0, 403);

    browser.authorize(Some(&scene.token("rita")));
    browser.open(&format!("http://{address}{RELEASE}"));
    browser.screenshot("approver-release");
    browser.follow("a.main[href*='/pass?']");
    browser.shows(&[
        "Pass release-manager?",
        "Stage canary passed",
        "Targets that will change 1 Target: fleet/bakery-1",
    ]);
    browser.screenshot("approver-question");
    browser.follow(SUBMIT);
    assert_eq!(scene.reaches("bakery", "Complete"), revision);
}

/// Runs the shipped alerts and the example for routing, without their delays.
fn the_alert_reaches_the_release_managers_and_the_team(scene: &Scene, metrics: &str) {
    let receiver = TcpListener::bind("127.0.0.1:0").unwrap();
    receiver.set_nonblocking(true).unwrap();
    let (folder, alertmanager) = (scene.cluster.folder(), format!("127.0.0.1:{}", free_port()));
    let hooks = format!("http://{}", receiver.local_addr().unwrap());
    let routes = file("deploy/monitoring/alertmanager.yaml")
        .replace("https://chat.example.com", &hooks)
        .replace("30s", "0s");
    fs::write(folder.join("routes.yaml"), routes).unwrap();
    let rules: Value = serde_yaml_ng::from_str(
        &file("deploy/monitoring/prometheus-rule.yaml").replace("for: 1m\n", "for: 0s\n"),
    )
    .unwrap();
    let config = json!({
        "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
        "rule_files": [scene.write("rules.json", &rules["spec"])],
        "scrape_configs": [{ "job_name": "solar", "static_configs": [{ "targets": [metrics] }] }],
        "alerting": { "alertmanagers": [{ "static_configs": [{ "targets": [alertmanager] }] }] },
    });
    let start = |name: &str, line: String| {
        let process =
            Process::new(&tool(name).unwrap(), &folder.join(format!("{name}.log"))).args(line.split(' '));
        process.start();
        process
    };
    let at = folder.display();
    let _servers = [
        start(
            "prometheus-alertmanager",
            format!(
                "--config.file={at}/routes.yaml --storage.path={at}/alerts --web.listen-address={alertmanager} --cluster.listen-address="
            ),
        ),
        start(
            "prometheus",
            format!(
                "--config.file={} --storage.tsdb.path={at}/series --web.listen-address=127.0.0.1:0 --rules.alert.resend-delay=1s",
                scene.write("prometheus.json", &config).display()
            ),
        ),
    ];
    let mut received = String::new();
    let waited = wait_until("both receivers have the alert", || {
        match receiver.accept() {
            Ok((mut stream, _)) => {
                stream.set_nonblocking(false).unwrap();
                // The body is one line of JSON.
                let mut lines = BufReader::new(&stream).lines().map(Result::unwrap);
                received.extend(lines.by_ref().take_while(|line| !line.is_empty()));
                received.extend(lines.next());
                stream
                    .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
                    .unwrap();
            }
            Err(error) => assert_eq!(error.kind(), ErrorKind::WouldBlock),
        }
        ["POST /release-managers", "POST /bakery"].iter().all(|it| received.contains(it))
    });
    assert!(waited.is_ok(), "{received}");
    for part in
        ["Release bakery/bakery-app waits for a person", "http://127.0.0.1:8084/releases/bakery/bakery-app"]
    {
        assert!(received.contains(part), "{received}");
    }
}
