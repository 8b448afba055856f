//! `trace`, `status` and `bootstrap`, against the embedded API server.

mod on_call;
mod surroundings;

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::symlink;
use std::process::{Command, Output, Stdio};

use kube_embedded::{Fault, FaultPlan, FaultRule, Server, Verb};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_bed::Guarded;
use tokio::runtime::{Builder, Runtime};

use super::{program, text};

/// An API server with a Target `edge-1` in the namespace `fleet`.
struct Fleet {
    runtime: Runtime,
    server: Server,
    folder: TempDir,
}

impl Fleet {
    /// Starts the server with the definitions of all kinds but those in `without`.
    fn new(without: &[&str]) -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let server = Server::builder().build();
        for crd in solar_api::crds() {
            if !without.contains(&&*crd.spec.names.kind) {
                server.apply_crd(crd).unwrap();
            }
        }
        let folder = tempfile::tempdir().unwrap();
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        fs::write(folder.path().join("kubeconfig"), server.kubeconfig(&url)).unwrap();
        let serving = server.clone();
        runtime.spawn(async move { serving.serve(listener, std::future::pending()).await });
        let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "fleet" } });
        server.install(namespace).unwrap();
        let fleet = Self { runtime, server, folder };
        fleet.install_target("edge-1", "ReleaseFailed");
        let registry = json!({
            "hostname": "charts.example:5000",
            "plainHTTP": true,
            "solarSecretRef": { "name": "push" },
            "targetPullSecretName": "charts-pull",
        });
        fleet.install("Registry", "charts", registry, json!({}));
        let binding = json!({ "targetRef": { "name": "edge-1" }, "releaseRef": { "name": "web" } });
        fleet.install(
            "ReleaseBinding",
            "edge-1-web",
            binding,
            json!({ "conditions": [condition("Accepted", "Accepted")] }),
        );
        fleet
    }

    fn install(&self, kind: &str, name: &str, spec: Value, status: Value) {
        let object = json!({
            "apiVersion": "solar.opendefense.cloud/v1alpha1",
            "kind": kind,
            "metadata": { "name": name, "namespace": "fleet" },
            "spec": spec,
            "status": status,
        });
        self.server.install(object).unwrap();
    }

    fn install_target(&self, name: &str, reason: &str) {
        let status = json!({ "observedGeneration": 1, "conditions": [condition("Ready", reason)] });
        self.install("Target", name, json!({ "renderRegistryRef": { "name": "charts" } }), status);
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = program();
        command.args(arguments).args(["--kubeconfig", "kubeconfig"]).current_dir(self.folder.path());
        command
    }

    fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().unwrap()
    }

    /// Runs a command that must succeed, and returns its output.
    fn prints(&self, arguments: &[&str]) -> String {
        let ran = self.run(arguments);
        assert!(ran.status.success(), "{arguments:?}: {}", text(&ran.stderr));
        text(&ran.stdout)
    }

    /// Lets the API server refuse requests that `decide` selects.
    fn forbid(&self, rule: FaultRule) {
        self.server.set_faults(FaultPlan::new().rule(rule));
    }
}

fn condition(type_: &str, reason: &str) -> Value {
    let status = if ["Ready", "Accepted"].contains(&reason) { "True" } else { "False" };
    json!({
        "type": type_,
        "status": status,
        "reason": reason,
        "message": format!("because of {reason}"),
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    })
}

fn forbidden() -> FaultRule {
    FaultRule::new(Fault::status(403, "Forbidden", "user reader cannot do this"))
}

#[test]
fn trace_names_the_missing_release_in_text_and_json() {
    let fleet = Fleet::new(&[]);
    for arguments in [
        &["trace", "target/fleet/edge-1"][..],
        &["trace", "TGT", "edge-1", "-n", "fleet"],
        &["trace", "targets/edge-1", "--namespace", "fleet"],
    ] {
        let printed = fleet.prints(arguments);
        let cause = "\nCause: Release fleet/web does not exist: create it, or correct the reference in ReleaseBinding \
                     fleet/edge-1-web\n";
        assert!(printed.contains(cause), "{printed}");
        assert!(!printed.contains('\x1b'), "there are colours: {printed}");
    }
    let printed: Value =
        serde_json::from_str(&fleet.prints(&["trace", "target/fleet/edge-1", "-o", "json"])).unwrap();
    assert_eq!(printed["cause"]["name"], "web");
    assert_eq!(printed["tree"]["conditions"][0]["reason"], "ReleaseFailed");
}

#[test]
fn trace_shows_what_it_can_without_a_permission_or_definition() {
    let fleet = Fleet::new(&["RenderTask"]);
    let undefined =
        "rendertasks may be missing here: the definition of RenderTask is not installed in this cluster";
    assert!(fleet.prints(&["trace", "target/fleet/edge-1"]).contains(undefined));

    fleet.forbid(forbidden().verb(Verb::Get).resource("releases"));
    let printed = fleet.prints(&["trace", "target/fleet/edge-1"]);
    assert!(printed.contains("Unreadable") && printed.contains("user reader cannot do this"), "{printed}");

    // The first list is that of all namespaces.
    fleet.forbid(forbidden().verb(Verb::List).resource("releasebindings").times(1));
    let printed = fleet.prints(&["trace", "target/fleet/edge-1"]);
    assert!(printed.contains("ReleaseBinding edge-1-web"), "{printed}");
    assert!(
        printed.contains("releasebindings may be missing here: in other namespaces: forbidden: "),
        "{printed}"
    );
}

#[test]
fn commands_wait_out_a_429_unless_it_asks_for_more_than_a_minute() {
    let fleet = Fleet::new(&[]);
    for arguments in [&["status"][..], &["trace", "target/fleet/edge-1"], &["bootstrap", "fleet/edge-1"]] {
        let usual = fleet.run(arguments);
        fleet.forbid(FaultRule::new(Fault::too_many_requests(1)).resource("targets").times(1));
        let throttled = fleet.run(arguments);
        assert_eq!(
            (throttled.status, text(&throttled.stderr)),
            (usual.status, text(&usual.stderr)),
            "{arguments:?}"
        );
    }
    fleet.forbid(FaultRule::new(Fault::too_many_requests(61)).resource("targets"));
    let said = text(&fleet.run(&["trace", "target/fleet/edge-1"]).stderr);
    assert!(said.contains("throttled by the API server"), "{said}");
}

#[test]
fn bad_input_gives_one_clear_sentence() {
    let fleet = Fleet::new(&["Profile"]);
    fleet.forbid(forbidden().resource("targets").name("edge-1"));
    for (arguments, code, says) in [
        (&["trace", "pod/fleet/a"][..], 2, "`pod` cannot be traced: use one of target, "),
        (&["trace", "target"], 2, "name one object, such as target/fleet/edge-1"),
        (&["trace", "target/a/b", "-n", "c"], 2, "the object is in namespace `a`, but --namespace is `c`"),
        (&["trace", "target/fleet/No"], 2, "no target can be named `fleet/No`"),
        (
            &["trace", "target/fleet/no"],
            1,
            "Target fleet/no does not exist: correct the name, --namespace or --context",
        ),
        (&["trace", "target/fleet/edge-1"], 1, "cannot read Target fleet/edge-1: forbidden: user reader"),
        (&["trace", "profile/fleet/a"], 1, "the definition of Profile is not installed in this cluster"),
        (&["trace", "target/fleet/a", "--context", "no"], 1, "the kubeconfig cannot be used"),
        (&["status", "-n", "A/b"], 1, "no namespace can have this name"),
        (&["status", "--check", "--watch"], 2, "cannot be used with"),
        (&["status", "--context", "no"], 1, "the kubeconfig cannot be used"),
        (&["report", "fleet/a", "--context", "no"], 1, "context: no; check --context"),
        (&["report", "fleet/a", "--flux-namespace", "A/b"], 2, "no namespace can have this name"),
        (&["agent-account", "fleet/no", "--duration", "30d"], 1, "Target fleet/no does not exist"),
        (&["bootstrap", "fleet/a", "--agent", "--agent-image", ""], 2, "a value is required"),
        (&["bootstrap", "fleet/no"], 1, "Target fleet/no does not exist in the cluster http://127.0.0.1:"),
        (&["bootstrap", "fleet/no", "--interval", "soon"], 2, "write it like 30s, 5m or 1h"),
        (
            &["bootstrap", "fleet/a", "-n", "other"],
            2,
            "the object is in namespace `fleet`, but --namespace is `other`",
        ),
    ] {
        let ran = fleet.run(arguments);
        let said = text(&ran.stderr);
        assert_eq!(ran.status.code(), Some(code), "{arguments:?}: {said}");
        assert!(said.contains(says), "{arguments:?}: {said}");
        assert!(code == 2 || said.lines().count() == 1, "{arguments:?}: {said}");
        assert!(ran.stdout.is_empty(), "{arguments:?}");
    }
    fleet.forbid(forbidden().verb(Verb::List).resource("targets"));
    let said = text(&fleet.run(&["status"]).stderr);
    assert!(said.contains("you may not list the Targets of all namespaces: user reader"), "{said}");
}

#[test]
fn a_kubeconfig_that_cannot_be_used_is_reported_without_its_secrets() {
    let folder = tempfile::tempdir().unwrap();
    let with_command = |script: &str| {
        let exec = json!({
            "apiVersion": "client.authentication.k8s.io/v1",
            "command": "sh",
            "args": ["-c", script],
            "interactiveMode": "Never",
        });
        let config = json!({
            "current-context": "a",
            "clusters": [{ "name": "a", "cluster": { "server": "https://127.0.0.1:1" } }],
            "contexts": [{ "name": "a", "context": { "cluster": "a", "user": "a" } }],
            "users": [{ "name": "a", "user": { "exec": exec } }],
        });
        config.to_string()
    };
    for (config, says) in [
        (
            "users:\n- name: a\n  user:\n    token: hidden\n   wrong: [\n".to_owned(),
            "line 5 is not valid; name another",
        ),
        ("users: hidden".to_owned(), "line 1 is not valid"),
        (
            with_command("echo hidden; echo log in first >&2; exit 3"),
            "failed with exit status: 3: log in first",
        ),
        (with_command("echo 'hidden: ['"), "printed no credential"),
    ] {
        fs::write(folder.path().join("kubeconfig"), config).unwrap();
        let ran =
            program().args(["status", "--kubeconfig", "kubeconfig"]).current_dir(folder.path()).output();
        let ran = ran.unwrap();
        let said = text(&ran.stderr);
        assert_eq!(ran.status.code(), Some(1), "{said}");
        assert!(said.contains(says) && said.lines().count() == 1 && !said.contains("hidden"), "{said}");
    }
}

#[test]
fn an_api_server_that_is_gone_is_reported_with_its_address() {
    let fleet = Fleet::new(&[]);
    let port = test_bed::free_port();
    let kubeconfig = fleet.server.kubeconfig(&format!("http://127.0.0.1:{port}"));
    fs::write(fleet.folder.path().join("kubeconfig"), kubeconfig).unwrap();
    for arguments in [&["trace", "target/fleet/edge-1"][..], &["status"], &["bootstrap", "fleet/edge-1"]] {
        let ran = fleet.run(arguments);
        let said = text(&ran.stderr);
        assert_eq!(ran.status.code(), Some(1), "{said}");
        assert!(said.contains(&format!("http://127.0.0.1:{port}")) && said.contains("refused"), "{said}");
    }
}

#[test]
fn status_with_check_fails_while_something_needs_attention() {
    let fleet = Fleet::new(&[]);
    let ran = fleet.run(&["status", "--check"]);
    assert_eq!(ran.status.code(), Some(1));
    assert!(
        text(&ran.stdout).starts_with("Checked: 1 Target\nFound: 1 stuck change\n") && ran.stderr.is_empty(),
        "{ran:?}"
    );
    fleet.install_target("edge-1", "Ready");
    assert_eq!(fleet.prints(&["status", "--check"]), "Checked: 1 Target\n");
}

#[test]
fn status_ignores_an_old_lease_once_a_controller_runs_without_an_election() {
    let fleet = Fleet::new(&[]);
    fleet.install_target("edge-1", "Ready");
    let lease = json!({
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": { "name": "solar-controller", "namespace": "fleet" },
        "spec": { "holderIdentity": "killed", "renewTime": "2020-01-01T00:00:00.000000Z" },
    });
    fleet.server.install(lease).unwrap();
    let ran = fleet.run(&["status", "--check"]);
    assert!(!ran.status.success() && text(&ran.stdout).contains("no controller is working"), "{ran:?}");

    // The controller cannot list everything, so it writes no status that would show that it works.
    fleet.forbid(forbidden().resource("renderartifacts"));
    let line = "run --leader-elect=false --leader-election-namespace=fleet \
                --health-bind-address=off --metrics-bind-address=off --debug-bind-address=off";
    let mut run = fleet.command(&line.split(' ').collect::<Vec<_>>());
    let _child = Guarded::spawn(run.stderr(Stdio::null()));
    test_bed::wait_until("the check passes", || fleet.run(&["status", "--check"]).status.success()).unwrap();
    assert_eq!(fleet.server.count_requests(Verb::Update, "leases"), 1);
}

#[test]
fn status_reads_a_large_fleet_in_pages() {
    let fleet = Fleet::new(&[]);
    (0..1_100).for_each(|number| fleet.install_target(&format!("t{number}"), "Ready"));
    fleet.server.reset_requests();
    let printed = fleet.prints(&["status"]);
    assert!(printed.starts_with("Checked: 1,101 Targets\nFound: 1 stuck change\n"), "{printed}");
    assert!(printed.contains("solar-controller trace target/fleet/edge-1"), "{printed}");
    assert_eq!(fleet.server.count_requests(Verb::List, "targets"), 3);
    assert_eq!(fleet.server.count_requests(Verb::List, "leases"), 1);
    assert!(printed.contains("\nCause: Release fleet/web (for fleet/edge-1): "), "{printed}");
    assert_eq!(fleet.server.count_requests(Verb::Get, "targets"), 1, "one Target of each group is explained");
    assert_eq!(fleet.server.count_requests(Verb::List, "renderartifacts"), 0);
    let printed: Value =
        serde_json::from_str(&fleet.prints(&["status", "-n", "fleet", "-o", "json"])).unwrap();
    assert_eq!(printed["namespaces"][0]["notReady"][0]["reason"], "ReleaseFailed");
}

#[test]
fn status_lists_the_changes_that_wait_for_a_person_and_what_it_cannot_check() {
    let fleet = Fleet::new(&[]);
    let waits = ["RolledOut", "Ready"].map(|type_| condition(type_, "AwaitingApproval"));
    let release = json!({ "componentVersionRef": { "name": "web-1" }, "rollout": {} });
    fleet.install("Release", "web", release, json!({ "conditions": waits }));
    for (name, reason) in [("night", "OutsideWindow"), ("lost", "TooFewTargets"), ("undone", "Withdrawn")] {
        let release = json!({ "componentVersionRef": { "name": "web-1" }, "rollout": {} });
        let conditions = ["RolledOut", "Ready"].map(|type_| condition(type_, reason));
        fleet.install("Release", name, release, json!({ "conditions": conditions }));
    }
    let resources = json!({ "chart": { "repository": "r.example/web", "tag": "1.0.0" } });
    let entrypoint = json!({ "type": "helm", "resourceName": "chart" });
    let version = json!({ "componentRef": { "name": "web" }, "tag": "1", "resources": resources, "entrypoint": entrypoint });
    fleet.install("ComponentVersion", "web-1", version, json!({}));
    let mut removing = condition("Removing", "AwaitingConfirmation");
    removing["status"] = "True".into();
    let status = json!({ "observedGeneration": 1, "conditions": [condition("Ready", "Ready"), removing] });
    fleet.install("Target", "edge-1", json!({ "renderRegistryRef": { "name": "charts" } }), status);
    fleet.forbid(forbidden().resource("profiles"));
    let printed = fleet.prints(&["status"]);
    for said in [
        "\nWaiting: Release fleet/web: because of AwaitingApproval\n",
        // This status names no revision, and an approval without one would pass whatever is open.
        "\n  solar-controller rollout status fleet/web\n",
        "\nWaiting: Release fleet/night: because of OutsideWindow\n  Wait for the window",
        "\nCause: Release fleet/lost: because of TooFewTargets\n  Add a Target",
        "\nCause: Release fleet/undone: because of Withdrawn\n  Correct or revert",
        "\nWaiting: Target fleet/edge-1: because of AwaitingConfirmation\n",
        "\nNot checked: Profile (forbidden: user reader",
    ] {
        assert!(printed.contains(said), "{said}: {printed}");
    }
}

#[test]
fn watching_shows_each_change() {
    let fleet = Fleet::new(&[]);
    for (arguments, before, after) in [
        (&["status", "--watch", "-o", "json"][..], r#""failed": 1"#, r#""failed": 0"#),
        (
            &["trace", "target/fleet/edge-1", "--watch"],
            "Target fleet/edge-1  ReleaseFailed",
            "Target fleet/edge-1  ok",
        ),
    ] {
        fleet.install_target("edge-1", "ReleaseFailed");
        let mut child = Guarded::spawn(fleet.command(arguments).stdout(Stdio::piped()));
        let lines = BufReader::new(child.stdout().unwrap()).lines().map_while(Result::ok);
        let mut lines = lines.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        // The test ends when the line arrives. A program that hangs is ended by the time limit of the tests.
        let mut until = |expected: &str| {
            let expected = expected.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(
                lines.any(|line| line.replace("Ready: ", "").contains(&expected)),
                "{arguments:?}: {expected}"
            );
        };
        until(before);
        fleet.install_target("edge-1", "Ready");
        until(after);
    }
}

#[test]
fn the_bundle_has_all_flags_of_a_controller_without_the_lease() {
    let fleet = Fleet::new(&[]);
    let address = format!("127.0.0.1:{}", test_bed::free_port());
    let ports =
        ["--health-bind-address", "off", "--metrics-bind-address", "off", "--debug-bind-address", &address];
    let mut run = fleet.command(&[&["run", "--leader-election-name", "another"], &ports[..]].concat());
    let _child = Guarded::spawn(run.stderr(Stdio::null()));
    let mut bundle = String::new();
    test_bed::wait_until("the debug pages are served", || {
        bundle = text(&fleet.run(&["debug", "--bundle", "--address", &address]).stdout);
        !bundle.is_empty()
    })
    .unwrap();
    for flag in ["kubeconfig: Some(", "leader_election_name: \"another\"", "max_concurrent_renders: "] {
        assert!(bundle.contains(flag), "{flag}: {bundle}");
    }
}

#[test]
fn bootstrap_prints_flux_objects_without_any_secret() {
    let fleet = Fleet::new(&[]);
    let secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": "charts-pull", "namespace": "fleet" },
        "stringData": { "password": "hidden" },
    });
    fleet.server.install(secret).unwrap();
    let ran = fleet.run(&["bootstrap", "fleet/edge-1"]);
    let (printed, said) = (text(&ran.stdout), text(&ran.stderr));
    assert!(
        said.contains(
            "Target fleet/edge-1 has no bootstrap chart in charts.example:5000 yet: because of ReleaseFailed"
        ),
        "{said}"
    );
    let objects: Vec<Value> = serde_saphyr::from_multiple(&printed).unwrap();
    let [repository, release] = &objects[..] else { panic!("{printed}") };
    let expected = json!({
        "interval": "1m",
        "url": "oci://charts.example:5000/fleet/bootstrap-edge-1",
        "insecure": true,
        "secretRef": { "name": "charts-pull" },
        "layerSelector": {
            "mediaType": "application/vnd.cncf.helm.chart.content.v1.tar+gzip",
            "operation": "copy",
        },
        "ref": { "semver": ">=0.0.1" },
    });
    assert_eq!(repository["spec"], expected);
    assert_eq!(release["spec"]["chartRef"], json!({ "kind": "OCIRepository", "name": "bootstrap" }));
    assert!(printed.contains("#     name: charts-pull\n") && !printed.contains("hidden"), "{printed}");
    assert_eq!(fleet.server.count_requests(Verb::Get, "secrets"), 0);
}

#[test]
fn bootstrap_follows_the_path_and_the_layout_of_the_registry() {
    let fleet = Fleet::new(&[]);
    for (layout, start) in
        [("nested", "team/charts/fleet/bootstrap-nested\""), ("flat", "team/charts/fleet_bootstrap-flat_")]
    {
        let registry = json!({ "hostname": "charts.example/team/charts", "layout": layout, "targetPullSecretName": "pull" });
        fleet.install("Registry", layout, registry, json!({}));
        fleet.install("Target", layout, json!({ "renderRegistryRef": { "name": layout } }), json!({}));
        let printed = text(&fleet.run(&["bootstrap", &format!("fleet/{layout}")]).stdout);
        assert!(printed.contains(&format!("\n  url: \"oci://charts.example/{start}")), "{printed}");
        assert!(printed.contains("a user that can pull from charts.example/team/charts:"), "{printed}");
    }
}

#[test]
fn bootstrap_never_combines_the_address_and_the_secret_of_different_registries() {
    let fleet = Fleet::new(&[]);
    for (host, repository, warns) in [
        ("charts.example:5000", "oci://charts.example:5000/fleet/bootstrap-moved", false),
        // The Registry has changed, and the next chart is not pushed yet.
        ("old.example", "oci://charts.example:5000/fleet/bootstrap-moved", true),
    ] {
        let status = json!({
            "observedGeneration": 1,
            "conditions": [condition("Ready", "Ready")],
            "chartURL": format!("oci://{host}/fleet/bootstrap-moved:v0.0.3"),
        });
        fleet.install("Target", "moved", json!({ "renderRegistryRef": { "name": "charts" } }), status);
        let ran = fleet.run(&["bootstrap", "fleet/moved"]);
        let printed = text(&ran.stdout);
        assert!(printed.contains(&format!("\n  url: \"{repository}\"\n")), "{printed}");
        let warning = "Target fleet/moved has no bootstrap chart in charts.example:5000 yet: its last change";
        assert_eq!(text(&ran.stderr).contains(warning), warns, "{host}");
    }
}

#[test]
fn the_program_is_a_plugin_of_kubectl_under_another_name() {
    let fleet = Fleet::new(&[]);
    let plugin = fleet.folder.path().join("kubectl-solar");
    symlink(env!("CARGO_BIN_EXE_solar-controller"), &plugin).unwrap();
    let run = |arguments: &[&str]| {
        Command::new(&plugin).args(arguments).current_dir(fleet.folder.path()).output().unwrap()
    };
    let help = text(&run(&["trace", "--help"]).stdout);
    assert!(help.contains("Usage: kubectl solar trace "), "{help}");
    let status = text(&run(&["status", "--kubeconfig", "kubeconfig"]).stdout);
    assert!(status.contains("  kubectl solar trace target/fleet/edge-1"), "{status}");
}
