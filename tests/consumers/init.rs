//! `init` with kube-apiserver, Helm and a real registry.

mod hosted;

use std::cell::RefCell;
use std::fs::{self, File};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustix::process::Signal;
use serde_json::{Value, json};
use test_bed::{ADMIN, Cluster, EXAMPLE_USERS, Generation, Guarded, Registry, wait_until};

const PASSWORD: &str = "solar-dev";
const INIT: &str = "solar-controller init --registry $REGISTRY/charts --plain-http --secrets-dir ../secrets";
const IMAGE: &str = "--image example.com/solar-controller:1";
const LOGINS: &str = "--registry-config ../push.json --pull-config ../pull.json";
const GITHUB: &str = "--ci github --pipeline-image example.com/fleet-tools:1";
/// Lists everything that `init` could write, with its version.
const STATE: &str = "kubectl get namespaces,crds,secrets,serviceaccounts,roles,rolebindings,deployments,\
    validatingadmissionpolicies,validatingadmissionpolicybindings -A \
    -o custom-columns=:.kind,:.metadata.name,:.metadata.resourceVersion | grep -E 'solar|fleet|charts|signing'; \
    find . ../secrets -name .git -prune -o -printf '%p %i %s\\n' | sort";

/// Returns stand-ins for the CRDs of the Prometheus operator, and a Prometheus that selects a label.
pub(super) fn prometheus() -> [String; 2] {
    let kinds = [
        ("PrometheusRule", "prometheusrules"),
        ("ServiceMonitor", "servicemonitors"),
        ("Prometheus", "prometheuses"),
    ];
    let crds = kinds.map(|(kind, plural)| {
        let schema = json!({ "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } });
        json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": { "name": format!("{plural}.monitoring.coreos.com") },
            "spec": {
                "group": "monitoring.coreos.com", "scope": "Namespaced", "names": { "kind": kind, "plural": plural },
                "versions": [{ "name": "v1", "served": true, "storage": true, "schema": schema }],
            },
        })
    });
    let selector = json!({ "matchLabels": { "release": "stack" } });
    let server = json!({
        "apiVersion": "monitoring.coreos.com/v1", "kind": "Prometheus", "metadata": { "name": "stack", "namespace": "default" },
        "spec": {
            "ruleSelector": selector, "ruleNamespaceSelector": {},
            "serviceMonitorSelector": selector, "serviceMonitorNamespaceSelector": {},
        },
    });
    let crds = json!({ "apiVersion": "v1", "kind": "List", "items": crds });
    [
        format!("echo '{crds}' | kubectl create -f - && kubectl wait crd --all --for condition=Established"),
        format!("echo '{server}' | kubectl create -f -"),
    ]
}

/// A user with an empty cluster, a registry, and a checkout without a commit.
struct User {
    cluster: Cluster,
    registry: Registry,
    home: PathBuf,
    /// All that `init` has printed.
    printed: RefCell<String>,
}

impl User {
    fn new(registry: Registry) -> Option<Self> {
        Self::on(Cluster::builder(), registry)
    }

    fn on(cluster: test_bed::Builder, registry: Registry) -> Option<Self> {
        rustls::crypto::ring::default_provider().install_default().ok();
        let programs = [
            test_bed::tool("kubectl")?,
            test_bed::tool("helm")?,
            test_bed::tool("actionlint")?,
            env!("CARGO_BIN_EXE_solar-controller").into(),
        ];
        let (cluster, home) = (cluster.user("guest", &[]).with_tokens().start()?, test_bed::folder("init"));
        for folder in ["bin", "checkout"] {
            fs::create_dir(home.join(folder)).unwrap();
        }
        for (program, name) in programs.iter().zip(["kubectl", "helm", "actionlint", "solar-controller"]) {
            symlink(program, home.join("bin").join(name)).unwrap();
        }
        for (name, username, password) in
            [("push", "solar", PASSWORD), ("pull", "reader", PASSWORD), ("wrong", "solar", "sesame")]
        {
            let other = json!({ "username": "me", "password": "elsewhere" });
            let auths = json!({ registry.host(): { "username": username, "password": password }, "other.example.com": other });
            fs::write(home.join(format!("{name}.json")), json!({ "auths": auths }).to_string()).unwrap();
        }
        let user = Self { cluster, registry, home, printed: RefCell::default() };
        user.run("git init --quiet --initial-branch trunk && git config user.name test && git config user.email test@example.com");
        Some(user)
    }

    fn with_logins() -> Option<Self> {
        let users = format!("{EXAMPLE_USERS}{}", EXAMPLE_USERS.replace("solar:", "reader:"));
        Self::new(Registry::builder(Generation::Three).htpasswd(&users).start()?)
    }

    /// Starts `line` in the checkout. Its output goes to the file `log`.
    fn spawn(&self, line: &str, log: &str) -> Guarded {
        let file = File::create(self.home.join(log)).unwrap();
        let path = format!("{}:{}", self.home.join("bin").display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("bash");
        command.args(["-c", line]).current_dir(self.home.join("checkout")).env_clear().env("PATH", path);
        command
            .env("HOME", &self.home)
            .env("KUBECONFIG", self.cluster.kubeconfig(ADMIN))
            .env("REGISTRY", self.registry.host());
        command.envs(["HEALTH", "METRICS", "DEBUG"].map(|it| (format!("SOLAR_{it}_BIND_ADDRESS"), "off")));
        Guarded::spawn(command.stdin(Stdio::null()).stdout(file.try_clone().unwrap()).stderr(file))
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.home.join(file)).unwrap()
    }

    fn attempt(&self, line: &str) -> (Option<i32>, String) {
        let (code, said) = (self.spawn(line, "last.log").wait().code(), self.read("last.log"));
        if line.contains(" init --registry") {
            self.printed.borrow_mut().push_str(&said);
        }
        (code, said)
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        let (code, said) = self.attempt(line);
        assert_eq!(code, Some(0), "{line}: {said}");
        said
    }

    #[track_caller]
    fn says(&self, line: &str, parts: &[&str]) {
        let said = self.run(line);
        assert!(parts.iter().all(|it| said.contains(it)), "{line}: {parts:?}: {said}");
    }

    /// Expects that `line` ends with `code`, says `part`, and changes nothing.
    #[track_caller]
    fn changes_nothing(&self, line: &str, code: i32, part: &str) {
        let before = self.run(STATE);
        let (found, said) = self.attempt(line);
        assert!(found == Some(code) && said.contains(part), "{line}: {part}: {found:?}: {said}");
        assert_eq!(self.run(STATE), before, "{line}");
    }

    fn secret(&self, name: &str, entry: &str) -> String {
        let secret: Value =
            serde_json::from_str(&self.run(&format!("kubectl get secret {name} -n fleet -o json"))).unwrap();
        String::from_utf8(STANDARD.decode(secret["data"][entry].as_str().unwrap()).unwrap()).unwrap()
    }
}

#[test]
fn bad_input_and_a_dry_run_change_nothing() {
    let Some(user) = User::with_logins() else { return };
    let guest = user.cluster.kubeconfig("guest").display().to_string();
    user.run("echo 'replica: 1' > ../values.yaml && echo short > ../short.key && ln -s checkout ../link && cp ../pull.json .");
    for (flags, part) in [
        (
            format!("{IMAGE} {LOGINS} --kubeconfig {guest}"),
            "lacks rights to set up the fleet: create, get, list validatingadmissionpolicies",
        ),
        (LOGINS.to_owned(), "name its image with --image"),
        (format!("{IMAGE} --pull-config ../pull.json"), "Pass credentials with --registry-config"),
        (format!("{IMAGE} {LOGINS} --registry-config ../wrong.json"), "the login cannot push to"),
        (format!("{IMAGE} {LOGINS} --pull-config ../wrong.json"), "the login cannot pull from"),
        (format!("{IMAGE} --registry-config ../push.json"), "Pass a pull-only login with --pull-config"),
        (format!("{IMAGE} {LOGINS} --pull-config ../push.json"), "is the login that pushes"),
        (format!("{IMAGE} {LOGINS} --pull-config pull.json"), "its secret could be committed"),
        (format!("{IMAGE} {LOGINS} --secrets-dir ../link/secrets"), "its secrets could be committed"),
        (format!("{IMAGE} {LOGINS} --signing-key ../short.key"), "too short"),
        (format!("{IMAGE} {LOGINS} --values ../values.yaml --dry-run"), "replica"),
    ] {
        user.changes_nothing(&format!("{INIT} {flags}"), 1, part);
    }
    user.changes_nothing(
        &format!("mkdir ../plain && cd ../plain && {INIT} {IMAGE} {LOGINS}"),
        1,
        "run `git init` first",
    );
    user.changes_nothing(&format!("{INIT} --registry me:sesame@example.com"), 2, "without a user");
    user.changes_nothing(
        &format!("{INIT} {IMAGE} {LOGINS} {GITHUB} --dry-run"),
        0,
        "Would create Secret fleet/signing.",
    );
    assert_eq!(user.registry.repositories(), [""; 0]);
    user.changes_nothing(&format!("{INIT} {IMAGE} {LOGINS} --values ../values.yaml"), 1, "replica");
    let printed = user.printed.borrow();
    assert!(!printed.contains("sesame") && !printed.contains(PASSWORD), "{printed}");
}

#[test]
fn a_repeated_run_finishes_the_work_and_replaces_nothing() {
    let Some(user) = User::with_logins() else { return };
    let init = format!("{INIT} {IMAGE} {LOGINS} {GITHUB}");
    for step in ["Installed the controller", "Created Secret fleet/signing"] {
        let mut killed = user.spawn(&format!("exec {init}"), "killed.log");
        wait_until(step, || user.read("killed.log").contains(step) || killed.ended().is_some()).unwrap();
        killed.signal(Signal::KILL);
        killed.wait();
        assert!(user.read("killed.log").contains("the pull login can push"), "{}", user.read("killed.log"));
    }
    let key = user.secret("signing", "first");
    // A killed Helm leaves this.
    user.run("kubectl label secret -n solar-system -l owner=helm status=pending-install --overwrite && kubectl delete deployment --all -n solar-system");
    user.says(&init, &["Installed the controller in solar-system, without alerts", "secrets/signing.key"]);
    user.says(
        "helm list -n solar-system && kubectl get deployments -n solar-system -o wide",
        &["deployed", "example.com/solar-controller:1"],
    );
    assert_eq!([user.read("secrets/signing.key"), user.secret("signing", "first")], [key.as_str(); 2]);

    let mode =
        |name: &str| fs::metadata(user.home.join("secrets").join(name)).unwrap().permissions().mode() & 0o777;
    let names =
        ["", "signing.key", "registry-config.json", "solar-apply.kubeconfig", "solar-follow.kubeconfig"];
    assert_eq!(names.map(mode), [0o700, 0o600, 0o600, 0o600, 0o600]);
    let (push, pull) =
        (user.secret("charts-push", ".dockerconfigjson"), user.secret("charts-pull", ".dockerconfigjson"));
    assert!(
        push == user.read("secrets/registry-config.json")
            && pull.contains("reader")
            && !(push + &pull).contains("elsewhere")
    );
    let token = user.secret("solar-apply-token", "token");
    let public = user.run("find . -name .git -prune -o -type f -exec cat {} +") + &user.printed.borrow();
    for secret in [PASSWORD, &STANDARD.encode(format!("solar:{PASSWORD}")), &key, &token] {
        assert!(!public.contains(secret), "a secret is in the checkout or in the output");
    }
    // A kill in the middle of a write leaves its temporary file.
    user.run("find . -name .git -prune -o -name '.tmp*' -type f -exec rm {} +");
    user.says(
        "git add . && git commit --message 'Set up' && cat .github/workflows/fleet.yaml",
        &["3 files changed", "repository.default_branch"],
    );
    let first_job = user.run(
        "solar-controller apply -R -f fleet/ -n fleet --prune --kubeconfig ../secrets/solar-apply.kubeconfig",
    );
    assert!(first_job.contains(": 2 unchanged.") && !first_job.contains("warning"), "{first_job}");
    user.run("kubectl get releases --kubeconfig ../secrets/solar-follow.kubeconfig");
    assert_eq!(
        user.attempt("kubectl auth can-i create releases --kubeconfig ../secrets/solar-follow.kubeconfig").0,
        Some(1)
    );

    user.run("echo '# Ours.' | tee -a fleet/defaults.yaml ../secrets/solar-apply.kubeconfig && git mv fleet/registry.yaml fleet/charts.yaml");
    user.changes_nothing(&init, 0, "Kept fleet/defaults.yaml");
    user.changes_nothing(INIT, 0, "Kept the controller");
    user.changes_nothing(
        &format!("{INIT} --pull-config ../wrong.json"),
        0,
        "Secret fleet/charts-pull keeps its login",
    );
    user.changes_nothing(&format!("{INIT} --registry $REGISTRY/other"), 1, "correct --registry");
    user.changes_nothing(&format!("{INIT} --signing-key ../push.json"), 1, "replaces no key");

    user.run("git mv fleet prod && git mv .github/workflows/fleet.yaml .github/workflows/deploy.yaml");
    user.changes_nothing(&init, 0, "Left out fleet/defaults.yaml");
    user.changes_nothing(&init, 0, "deploy.yaml already applies the fleet");

    user.run("kubectl delete secret signing -n fleet");
    user.changes_nothing(&init, 1, "restore the saved one with --signing-key");
    user.says(&format!("{init} --signing-key ../secrets/signing.key"), &["Created Secret fleet/signing."]);
    assert!(user.secret("signing", "first") == key);
}

#[test]
fn an_open_registry_and_the_crds_of_kubectl_need_no_further_step() {
    let Some(user) = Registry::builder(Generation::Three).without_deletion().start().and_then(User::new)
    else {
        return;
    };
    user.run("solar-controller crds | kubectl apply --server-side -f - && echo 'test: {script: [make]}' > .gitlab-ci.yml");
    for line in prometheus() {
        user.run(&line);
    }
    user.says(
        &format!("solar-controller init --registry $REGISTRY --plain-http {IMAGE} -n team --ci gitlab --pipeline-image example.com/tools:1"),
        &["cannot delete", "with its alerts", ".gitlab-ci.yml stays as it is", "/.config/solar-controller/127.0.0.1_"],
    );
    user.says("kubectl get crd targets.solar.opendefense.cloud --show-labels", &["managed-by=Helm"]);
    user.says(
        "kubectl get prometheusrules,servicemonitors -A -l release=stack -o name",
        &["prometheusrule", "servicemonitor"],
    );

    let _controller = user.spawn("exec solar-controller run --leader-elect=false", "controller.log");
    let target = json!({
        "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Target", "metadata": { "name": "edge" },
        "spec": { "renderRegistryRef": { "name": "charts" } },
    });
    user.run(&format!("echo '{target}' | kubectl create -n team -f -"));
    user.run("kubectl wait target/edge -n team --for=jsonpath='{.status.certificates}' --timeout 100s");
    user.run("kubectl delete registrybinding charts -n team && sed -i 's/plainHTTP: true/&\\n  layout: flat/' fleet/registry.yaml");
    user.run("solar-controller init --registry $REGISTRY --plain-http -n team");
    let stored = user.run("kubectl get registry/charts registrybinding/charts -n team -o yaml");
    assert!(
        !stored.contains("layout: flat"),
        "an edit has reached the cluster without the pipeline: {stored}"
    );
    user.says("kubectl get registry charts -n team -o yaml", &["plainHTTP: true", "name: signing"]);
    user.run("kubectl wait registry/charts -n team --for=condition=Ready --timeout 100s");
}

#[test]
fn a_new_release_needs_a_rollout_unless_it_comes_from_apply_or_build() {
    let Some(user) = Registry::builder(Generation::Three).start().and_then(User::new) else { return };
    let init = format!("{INIT} {IMAGE}");
    let write = |name: &str, annotations: Value, rollout: Value| {
        let mut release = json!({
            "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Release",
            "metadata": { "name": name, "annotations": annotations },
            "spec": { "chart": { "url": "oci://registry.example.com/web", "version": "1.0.0" } },
        });
        if !rollout.is_null() {
            release["spec"]["rollout"] = rollout;
        }
        fs::write(user.home.join(format!("{name}.json")), release.to_string()).unwrap();
    };
    write("bare", json!({}), Value::Null);
    write("noted", json!({ "example.com/applied": "yes" }), Value::Null);
    write("built", json!({ "solar.opendefense.cloud/source-commit": "c0ffee" }), Value::Null);
    write("staged", json!({}), json!({ "stages": [{ "name": "all" }] }));
    let create = |name: &str, namespace: &str| {
        format!("kubectl create -f ../{name}.json -n {namespace} --dry-run=server")
    };
    let remedy = |namespace: &str| {
        format!("kubectl delete validatingadmissionpolicybinding solar-new-releases-{namespace}")
    };
    // The API server loads policies and bindings in the background.
    let until_refused = |namespace: &str| {
        wait_until("a refusal", || user.attempt(&create("bare", namespace)).1.contains(&remedy(namespace)))
            .unwrap();
    };

    user.run(&init);
    until_refused("fleet");
    for line in [create("noted", "fleet"), "kubectl apply --server-side -f ../bare.json -n fleet".to_owned()]
    {
        let (code, said) = user.attempt(&line);
        assert!(code == Some(1) && said.contains("Use `solar-controller apply`"), "{line}: {said}");
    }
    for (name, namespace) in [("built", "fleet"), ("staged", "fleet"), ("bare", "default")] {
        user.run(&create(name, namespace));
    }

    // Outside a checkout, `apply` knows no commit. It checks the Release of the new namespace in `fleet`.
    let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "shop" } });
    fs::write(user.home.join("namespace.json"), namespace.to_string()).unwrap();
    let mut elsewhere: Value = serde_json::from_str(&user.read("bare.json")).unwrap();
    elsewhere["metadata"]["namespace"] = "shop".into();
    fs::write(user.home.join("elsewhere.json"), elsewhere.to_string()).unwrap();
    user.run("cd .. && solar-controller apply -f noted.json -f namespace.json -f elsewhere.json -n fleet --name other");
    user.run("kubectl annotate release noted -n fleet solar.opendefense.cloud/applied-");

    // A second fleet has its own policy. Its name would be a number in YAML.
    user.run(&format!(
        "git init --quiet ../second && cd ../second && {init} -n 2 --secrets-dir ../secrets-2"
    ));
    until_refused("2");
    user.run(&remedy("fleet"));
    wait_until("the policy is off", || user.attempt(&create("bare", "fleet")).0 == Some(0)).unwrap();
    until_refused("2");

    user.run("kubectl delete validatingadmissionpolicy solar-new-releases-fleet");
    user.changes_nothing(
        &format!("{init} --dry-run"),
        0,
        "Would create ValidatingAdmissionPolicyBinding solar-new-releases-fleet.",
    );
    user.says(&init, &["Created ValidatingAdmissionPolicy solar-new-releases-fleet."]);
    until_refused("fleet");
}
