//! Messages in a chat, from `dev` through the real Prometheus and Alertmanager, with the shipped alerts and routes.

use std::fs;
use std::io::{BufRead as _, BufReader, ErrorKind, Write as _};
use std::net::TcpListener;
use std::process::Command;

use serde_json::{Value, json};
use solar_api::names::{SIMULATE_LABEL, SOURCE_COMMIT_ANNOTATION};
use tempfile::TempDir;
use test_bed::{Process, free_port, tool, wait_until};

use super::{Dev, program, text};

const API: &str = "solar.opendefense.cloud/v1alpha1";

struct Scene {
    folder: TempDir,
    registry: String,
    metrics: String,
    webhook: TcpListener,
    /// Each as `TITLE TEXT`.
    messages: Vec<String>,
}

impl Scene {
    fn dev(&self) -> Dev {
        let flags = ["--no-examples", "--metrics-announcements", "--metrics-bind-address", &self.metrics];
        Dev::start_at(&self.folder.path().join("dev"), &self.registry, &flags)
    }

    fn write(&self, name: &str, content: &str) {
        fs::write(self.folder.path().join(name), content).unwrap();
    }

    fn succeeds(&self, mut command: Command, line: &str) -> String {
        let folder = self.folder.path();
        command.env("KUBECONFIG", folder.join("dev/kubeconfig")).env("HOME", folder).current_dir(folder);
        let ran = command.args(line.split(' ')).output().unwrap();
        assert!(ran.status.success(), "{line}: {}", text(&ran.stderr));
        text(&ran.stdout)
    }

    fn kubectl(&self, line: &str) -> String {
        self.succeeds(Command::new(tool("kubectl").unwrap()), line)
    }

    fn apply(&self, objects: &[Value]) {
        self.write(
            "objects.json",
            &json!({ "apiVersion": "v1", "kind": "List", "items": objects }).to_string(),
        );
        self.kubectl("apply --validate=false -f objects.json");
    }

    fn monitoring(&self) -> [Process; 2] {
        let (alertmanager, at) = (format!("127.0.0.1:{}", free_port()), self.folder.path().display());
        let hooks = format!("http://{}", self.webhook.local_addr().unwrap());
        let routes = include_str!("../../deploy/monitoring/alertmanager.yaml");
        self.write("routes.yaml", &routes.replace("https://chat.example.com", &hooks).replace("30s", "0s"));
        let rules: Value =
            serde_saphyr::from_str(include_str!("../../deploy/monitoring/prometheus-rule.yaml")).unwrap();
        self.write("rules.json", &rules["spec"].to_string());
        let config = json!({
            "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
            "rule_files": ["rules.json"],
            "scrape_configs": [{ "job_name": "solar", "static_configs": [{ "targets": [self.metrics] }] }],
            "alerting": { "alertmanagers": [{ "static_configs": [{ "targets": [alertmanager] }] }] },
        });
        self.write("prometheus.json", &config.to_string());
        let of_alertmanager = format!(
            "--config.file={at}/routes.yaml --storage.path={at}/alerts --web.listen-address={alertmanager} --cluster.listen-address="
        );
        let of_prometheus = format!(
            "--config.file={at}/prometheus.json --storage.tsdb.path={at}/series --web.listen-address=127.0.0.1:0 --rules.alert.resend-delay=10s"
        );
        [("prometheus-alertmanager", of_alertmanager), ("prometheus", of_prometheus)].map(|(name, line)| {
            let log = self.folder.path().join(format!("{name}.log"));
            let process = Process::new(&tool(name).unwrap(), &log).args(line.split(' '));
            process.start();
            process
        })
    }

    /// Answers one request of Alertmanager, as Slack does.
    fn receive(&mut self) {
        let mut stream = match self.webhook.accept() {
            Ok((stream, _)) => stream,
            Err(error) => return assert_eq!(error.kind(), ErrorKind::WouldBlock),
        };
        stream.set_nonblocking(false).unwrap();
        let mut lines = BufReader::new(&stream).lines().map(Result::unwrap);
        let head: Vec<_> = lines.by_ref().take_while(|line| !line.is_empty()).collect();
        // The body is one line of JSON.
        let body = lines.next().unwrap();
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok").unwrap();
        if head[0].starts_with("POST /releases ") {
            let message: Value = serde_json::from_str(&body).unwrap();
            let [title, text] = ["title", "text"].map(|key| message["attachments"][0][key].as_str().unwrap());
            self.messages.push(format!("{title} {text}"));
        } else {
            assert!(!body.contains("SolarRevision"), "another receiver has got it: {body}");
        }
    }

    /// Asserts that the next message says `what` about the Release `name`, and names `commit`.
    fn expect(&mut self, name: &str, what: &str, commit: &str) {
        let waited = wait_until("a message arrives", || {
            self.receive();
            !self.messages.is_empty()
        });
        assert!(waited.is_ok(), "{name} {what}: {}", self.kubectl("get releases -n fleet -o yaml"));
        let message = self.messages.remove(0);
        assert!(message.starts_with(&format!("Release fleet/{name} {what}. Revision r")), "{message}");
        assert!(message.ends_with(&format!(", version 1.4.0, commit {commit}")), "{message}");
    }
}

fn object(kind: &str, name: &str, spec: Value) -> Value {
    json!({ "apiVersion": API, "kind": kind, "metadata": { "name": name, "namespace": "fleet" }, "spec": spec })
}

fn target(name: &str) -> Value {
    let mut target = object("Target", name, json!({ "renderRegistryRef": { "name": "charts" } }));
    target["metadata"]["labels"] = json!({ SIMULATE_LABEL: "running" });
    target
}

fn fleet(registry: &str) -> [Value; 6] {
    let version = json!({
        "componentRef": { "name": "web" }, "tag": "1.4.0", "entrypoint": { "type": "helm", "resourceName": "chart" },
        "resources": { "chart": { "repository": "r.example/web", "tag": "1.4.0" } },
    });
    let login = json!({ "username": "solar", "password": "solar-dev" });
    [
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "fleet" } }),
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "push", "namespace": "fleet" }, "stringData": login }),
        object(
            "Registry",
            "charts",
            json!({ "hostname": registry, "plainHTTP": true, "solarSecretRef": { "name": "push" } }),
        ),
        object("Component", "web", json!({ "scheme": "oci", "registry": "r.example", "repository": "web" })),
        object("ComponentVersion", "web-1", version),
        target("edge-1"),
    ]
}

/// Returns the Release `plain`, or `staged` with one stage that needs an approval.
fn release(name: &str, commit: &str, values: Value) -> Value {
    let spec = json!({ "componentVersionRef": { "name": "web-1" }, "uniqueName": name, "targetSelector": {}, "values": values });
    let mut release = object("Release", name, spec);
    release["metadata"]["annotations"] = json!({ SOURCE_COMMIT_ANNOTATION: commit });
    if name == "staged" {
        release["spec"]["rollout"] = json!({ "stages": [{ "name": "prod", "approval": "Manual" }] });
    }
    release
}

#[test]
fn each_milestone_of_a_revision_is_one_message_with_its_version_and_commit() {
    const STABLE: &str = "has a new stable revision";
    const FAILED: &str = "has a revision that has failed or was withdrawn";
    if ["kubectl", "prometheus", "prometheus-alertmanager"].into_iter().any(|it| tool(it).is_none()) {
        return;
    }
    let [registry, metrics] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    let webhook = TcpListener::bind("127.0.0.1:0").unwrap();
    webhook.set_nonblocking(true).unwrap();
    let mut scene =
        Scene { folder: tempfile::tempdir().unwrap(), registry, metrics, webhook, messages: Vec::new() };
    let (dev, _servers) = (scene.dev(), scene.monitoring());
    scene.apply(&fleet(&scene.registry));
    for name in ["plain", "staged"] {
        scene.apply(&[release(name, "c1", json!({}))]);
        scene.expect(name, STABLE, "c1");
    }
    scene.apply(&[release("staged", "c2", json!({ "replicas": 2 }))]);
    scene.expect("staged", "waits for the approval of stage prod", "c2");

    // Neither a restart, nor a new Target, nor a commit that changes nothing is news: the next message is another one.
    assert!(dev.interrupt());
    let _dev = scene.dev();
    scene.apply(&[target("edge-2"), release("plain", "c2", json!({}))]);
    scene.kubectl("wait release/plain -n fleet --for=jsonpath={.status.targets.installed}=2 --timeout=2m");
    scene.succeeds(program(), "rollout approve fleet/staged");
    scene.expect("staged", STABLE, "c2");
    let has_event = || {
        scene.kubectl("get events -n fleet -o json").contains("is the stable one (version 1.4.0, commit c2)")
    };
    wait_until("the event names the version and the commit", has_event).unwrap();

    let broken = || json!({ "simulatedFailure": "out of memory" });
    scene.apply(&[release("plain", "c3", broken())]);
    scene.expect("plain", FAILED, "c3");
    scene.apply(&[release("plain", "c4", json!({}))]);
    scene.expect("plain", STABLE, "c4");
    scene.apply(&[release("staged", "c5", broken())]);
    scene.expect("staged", "waits for the approval of stage prod", "c5");
    scene.succeeds(program(), "rollout approve fleet/staged");
    scene.expect("staged", FAILED, "c5");
}
