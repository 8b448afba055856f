//! A fleet in `dev` that tests break, and look at through commands, pages and metrics.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use solar_api::names::SIMULATE_LABEL;
use tempfile::TempDir;
use test_bed::{free_port, tool, wait_until};

use super::ui::{address, request};
use super::{Dev, program, text};

/// A running `dev`, in which each case has a namespace.
pub struct Scene {
    dev: Dev,
    folder: TempDir,
    metrics: String,
}

pub fn object(kind: &str, namespace: &str, name: &str, spec: Value) -> Value {
    let metadata = json!({ "name": name, "namespace": namespace });
    json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })
}

pub fn target(namespace: &str, name: &str, mut labels: Value) -> Value {
    let registry = json!({ "name": "charts", "namespace": "platform" });
    let mut target = object("Target", namespace, name, json!({ "renderRegistryRef": registry }));
    labels[SIMULATE_LABEL] = "running".into();
    target["metadata"]["labels"] = labels;
    target
}

pub fn release(namespace: &str, name: &str, mut spec: Value) -> Value {
    spec["uniqueName"] = name.into();
    if spec["componentVersionRef"].is_null() {
        spec["componentVersionRef"] = json!({ "name": "web-1" });
    }
    object("Release", namespace, name, spec)
}

/// Returns a namespace that may use the Registry of `dev`, with a ComponentVersion and the Target `edge`.
pub fn namespace(name: &str) -> Vec<Value> {
    let kind = |kind| json!({ "group": solar_api::GROUP, "kind": kind, "namespace": name });
    let to = json!([{ "group": solar_api::GROUP, "kind": "Registry" }]);
    let version = json!({
        "componentRef": { "name": "web" }, "tag": "1", "entrypoint": { "type": "helm", "resourceName": "chart" },
        "resources": { "chart": { "repository": "r.example/web", "tag": "1.0.0" } },
    });
    vec![
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } }),
        object(
            "ReferenceGrant",
            "platform",
            name,
            json!({ "from": [kind("Target"), kind("RenderArtifact")], "to": to }),
        ),
        object(
            "Component",
            name,
            "web",
            json!({ "scheme": "oci", "registry": "r.example", "repository": "web" }),
        ),
        object("ComponentVersion", name, "web-1", version),
        target(name, "edge", json!({ "env": "live" })),
    ]
}

pub fn live() -> Value {
    json!({ "matchLabels": { "env": "live" } })
}

impl Scene {
    /// Starts `dev` with `flags`, or returns `None` without kubectl.
    pub fn start(flags: &[&str]) -> Option<Self> {
        tool("kubectl")?;
        let (folder, metrics) = (tempfile::tempdir().unwrap(), format!("127.0.0.1:{}", free_port()));
        let flags = [&["--metrics-per-release", "--metrics-bind-address", &metrics], flags].concat();
        Some(Self { dev: Dev::start(folder.path(), &flags), folder, metrics })
    }

    /// Starts `dev` so that it appends its audit log to `controller.log` in `folder`.
    pub fn with_audit_log(folder: TempDir) -> Self {
        let log = fs::File::options().create(true).append(true).open(folder.path().join("controller.log"));
        let mut command = program();
        command.env("SOLAR_LOG", "solar_controller::audit=info").stderr(log.unwrap());
        let dev = Dev::spawn(
            command,
            folder.path(),
            "127.0.0.1:0",
            &["--log-format=json", "--removal-delay=1s"],
            "Ctrl-C",
        );
        Self { dev, folder, metrics: String::new() }
    }

    /// Returns the log of [`Self::with_audit_log`].
    pub fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("controller.log")).unwrap()
    }

    /// Returns the exit code, and standard output followed by standard error.
    fn output(&self, mut command: Command, line: &str) -> (Option<i32>, String) {
        let folder = self.folder.path();
        command.env("KUBECONFIG", folder.join("kubeconfig")).env("HOME", folder).current_dir(folder);
        let ran = command.args(shlex::split(line).unwrap()).output().unwrap();
        (ran.status.code(), text(&ran.stdout) + &text(&ran.stderr))
    }

    /// Runs a command of `solar-controller`, and returns its exit code and all that it prints.
    pub fn run(&self, line: &str) -> (Option<i32>, String) {
        self.output(program(), line)
    }

    /// Runs another program, and returns all that it prints.
    pub fn succeeds(&self, program: &str, line: &str) -> String {
        let (code, printed) = self.output(Command::new(tool(program).unwrap()), line);
        assert_eq!(code, Some(0), "{line}: {printed}");
        printed
    }

    fn write(&self, name: &str, content: &Value) {
        fs::write(self.folder.path().join(name), content.to_string()).unwrap();
    }

    pub fn apply(&self, objects: &[Value]) {
        self.write("objects.json", &json!({ "apiVersion": "v1", "kind": "List", "items": objects }));
        self.succeeds("kubectl", "apply --validate=false -f objects.json");
    }

    /// Returns the address of the web page.
    pub fn page_address(&self) -> &str {
        self.dev.printed.iter().find_map(|line| address(line)).unwrap()
    }

    /// Returns the response of the web page.
    pub fn page(&self, path: &str) -> String {
        request(self.page_address(), &format!("GET {path}"), self.page_address())
    }

    /// Returns the address of the debug pages.
    pub fn debug_address(&self) -> &str {
        self.dev.printed.iter().find_map(|line| line.strip_prefix("Debug pages on ")).unwrap()
    }

    pub fn metrics(&self) -> String {
        request(&self.metrics, "GET /metrics", &self.metrics)
    }

    /// Checks that `query` finds the alerts with the `expected` labels, if `metrics` stay as they are for 40 minutes.
    pub fn alerts(&self, metrics: &str, query: &str, expected: &[String]) -> Result<(), String> {
        let rules: Value =
            serde_saphyr::from_str(include_str!("../../deploy/monitoring/prometheus-rule.yaml")).unwrap();
        self.write("rules.json", &rules["spec"]);
        let samples =
            metrics.lines().filter(|it| it.starts_with("solar_")).filter_map(|it| it.rsplit_once(' '));
        let series: Vec<_> = samples
            .map(|(series, value)| json!({ "series": series, "values": format!("{value}x40") }))
            .collect();
        let expected: Vec<_> = expected.iter().map(|it| json!({ "labels": it, "value": 1 })).collect();
        let check = json!({ "expr": query, "eval_time": "40m", "exp_samples": expected });
        let test = json!({ "interval": "1m", "input_series": series, "promql_expr_test": [check] });
        self.write("test.json", &json!({ "rule_files": ["rules.json"], "tests": [test] }));
        let (code, printed) = self.output(Command::new(tool("promtool").unwrap()), "test rules test.json");
        if code == Some(0) { Ok(()) } else { Err(printed) }
    }
}

/// Returns the first text that `is_right`.
pub fn until(what: &str, read: impl Fn() -> String, is_right: impl Fn(&str) -> bool) -> String {
    let mut last = String::new();
    let waited = wait_until(what, || {
        last = read();
        is_right(&last)
    });
    assert!(waited.is_ok(), "{what}: {last}");
    last
}
