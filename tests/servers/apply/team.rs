//! A repository, its namespace on the management cluster, and the jobs of its pipeline.

use std::fs;
use std::path::PathBuf;
use std::rc::Rc;

use serde_json::{Value, json};
use tempfile::NamedTempFile;
use test_bed::Guarded;
use test_support::fixtures::collection;
use test_support::repository::Repository;
use test_support::test_cluster::{ServerKind, TestCluster, merge_patch, name};

use super::relay::Relay;

/// The command of the pipeline.
pub const APPLY: &str = "apply -R -f fleet --prune";
/// The exit code for an error.
pub const ERROR: i32 = 2;
/// The spec of a Target.
pub const TARGET: &str = "renderRegistryRef: {name: charts}";
/// The spec of the Component `app`.
pub const COMPONENT: &str = "scheme: oci, registry: charts.test, repository: app";
/// The spec of its ComponentVersion.
pub const VERSION: &str = "componentRef: {name: app}, tag: 1.0.0, entrypoint: {resourceName: chart, type: helm}, \
                           resources: {chart: {repository: charts.test/app, tag: 1.0.0}}";
pub const ACCOUNTS: [&str; 2] = ["solar-apply", "solar-follow"];
const RBAC: &str = "rbac.authorization.k8s.io";

/// Parses the inside of a YAML map.
pub fn yaml(text: &str) -> Value {
    serde_yaml_ng::from_str(&format!("{{{text}}}")).unwrap()
}

/// Returns an object of the controller's API group. `name` may go on with further metadata.
pub fn manifest(kind: &str, name: &str, spec: &str) -> String {
    format!(
        "apiVersion: solar.opendefense.cloud/v1alpha1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n"
    )
}

/// Returns the accounts and Roles that we ship. They name no namespace.
pub fn shipped() -> Vec<Value> {
    let text = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/pipeline/role.yaml")).unwrap();
    solar_input::documents(&text).unwrap()
}

/// A running command.
pub struct Job {
    pub process: Guarded,
    output: NamedTempFile,
    relay: Relay,
    earlier_calls: usize,
}

impl Job {
    pub fn said(&self) -> String {
        fs::read_to_string(&self.output).unwrap()
    }

    pub fn end(mut self) -> Ended {
        let has_ended = test_bed::wait_until("the job ends", || self.process.ended().is_some());
        assert!(has_ended.is_ok(), "the job does not end: {}", self.said());
        let calls = self.relay.calls().into_iter().skip(self.earlier_calls).filter(|it| it.has_written);
        let writes = calls.map(|it| {
            if it.name.is_empty() || it.name.starts_with("solar-set-") { "record".into() } else { it.name }
        });
        Ended { code: self.process.wait().code(), said: self.said(), writes: writes.collect() }
    }
}

/// The result of a command.
#[derive(Debug)]
pub struct Ended {
    pub code: Option<i32>,
    /// Its standard output and error.
    pub said: String,
    /// The name of the object in each write, or `record`.
    pub writes: Vec<String>,
}

impl Ended {
    /// Asserts the exit code, and parts of the output.
    #[track_caller]
    pub fn gives(&self, code: i32, parts: &[&str]) -> &Self {
        assert!(
            self.code == Some(code) && parts.iter().all(|it| self.said.contains(it)),
            "not {code} with {parts:?}: {self:?}"
        );
        self
    }

    #[track_caller]
    pub fn omits(&self, part: &str) -> &Self {
        assert!(!self.said.contains(part), "with {part}: {self:?}");
        self
    }

    /// Asserts a success that has written or deleted these objects, in this order, and otherwise only the record.
    #[track_caller]
    pub fn writes(&self, names: &[&str]) -> &Self {
        let mut found: Vec<_> = self.writes.iter().map(String::as_str).filter(|it| *it != "record").collect();
        found.dedup();
        assert_eq!(found, names, "{self:?}");
        self.gives(0, &[])
    }

    /// Asserts that not even the record was written.
    #[track_caller]
    pub fn writes_nothing(&self) -> &Self {
        assert!(self.writes.is_empty(), "{self:?}");
        self
    }

    #[track_caller]
    pub fn is_refused(&self, parts: &[&str]) -> &Self {
        self.gives(ERROR, parts).writes_nothing()
    }
}

pub struct Team {
    pub repository: Repository,
    pub namespace: String,
    /// One for each of the [`ACCOUNTS`].
    pub relays: [Relay; 2],
    pub cluster: Rc<TestCluster>,
}

impl Team {
    /// Returns a team on the shared kube-apiserver, or `None` if a program is missing.
    pub fn new(case: &str) -> Option<Self> {
        Self::on(ServerKind::Real, case)
    }

    /// Returns a team on each kind of server.
    pub fn on_both(case: &str) -> impl Iterator<Item = Self> {
        [ServerKind::Real, ServerKind::Embedded].into_iter().filter_map(move |kind| Self::on(kind, case))
    }

    fn on(kind: ServerKind, case: &str) -> Option<Self> {
        Self::join(Rc::new(TestCluster::new(kind, &format!("apply-{case}"))?), "fleet")
    }

    /// Returns a team with a new namespace in `cluster`.
    pub fn join(cluster: Rc<TestCluster>, namespace: &str) -> Option<Self> {
        let (repository, namespace) = (Repository::new()?, cluster.namespace(namespace));
        repository.git(&["remote", "add", "origin", "https://git.test/team/fleet.git"]);
        // `apply` asks the remote, and this one is only a name.
        repository.write("../.gitconfig", "[protocol]\nallow = never\n[protocol \"file\"]\nallow = always\n");
        repository.write("fleet/.keep", "");
        cluster.ensure("/api/v1/namespaces", &json!({ "metadata": { "name": namespace } }));
        let relays = ACCOUNTS.map(|account| {
            let mut config: Value =
                serde_yaml_ng::from_slice(&fs::read(cluster.path("kubeconfig")).unwrap()).unwrap();
            config["users"][0]["user"]["as"] = format!("system:serviceaccount:{namespace}:{account}").into();
            let direct = repository.outside.path().join(format!("{account}-direct"));
            fs::write(&direct, config.to_string()).unwrap();
            Relay::start(&cluster, &direct, &repository.outside.path().join(account))
        });
        let team = Self { repository, namespace, relays, cluster };
        team.permit(&shipped());
        Some(team)
    }

    /// Creates roles and their bindings, and waits until they count.
    fn permit(&self, objects: &[Value]) {
        if self.cluster.embedded_server().is_some() {
            return;
        }
        for object in objects.iter().filter(|it| it["kind"] != "ServiceAccount") {
            let kind = object["kind"].as_str().unwrap().to_lowercase();
            let scope = if kind.starts_with("cluster") {
                String::new()
            } else {
                format!("namespaces/{}/", self.namespace)
            };
            self.cluster.ensure(&format!("/apis/{RBAC}/v1/{scope}{kind}s"), object);
        }
        for binding in objects.iter().filter(|it| it["roleRef"].is_object()) {
            let role =
                objects.iter().find(|it| it["rules"].is_array() && binding["roleRef"]["name"] == name(it));
            let rule = &role.unwrap()["rules"][0];
            let review = json!({ "spec": {
                "user": format!("system:serviceaccount:{}:{}", self.namespace, binding["subjects"][0]["name"].as_str().unwrap()),
                "resourceAttributes": {
                    "namespace": self.namespace, "group": rule["apiGroups"][0], "resource": rule["resources"][0],
                    "verb": rule["verbs"][0], "name": rule["resourceNames"][0],
                },
            } });
            self.cluster.until("the role counts", None, || {
                let request = http::Request::post("/apis/authorization.k8s.io/v1/subjectaccessreviews");
                self.cluster.send(request, &review).unwrap()["status"]["allowed"] == true
            });
        }
    }

    /// Gives `solar-apply` all rights for further resources, in all namespaces.
    pub fn also_permit(&self, resources: &str) {
        let name = &self.namespace;
        self.permit(&[
            yaml(&format!("kind: ClusterRole, metadata: {{name: {name}}}, rules: [{{apiGroups: ['*'], verbs: ['*'], resources: [{resources}]}}]")),
            yaml(&format!(
                "kind: ClusterRoleBinding, metadata: {{name: {name}}}, roleRef: {{kind: ClusterRole, name: {name}}}, \
                 subjects: [{{kind: ServiceAccount, name: solar-apply, namespace: {name}}}]"
            )),
        ]);
    }

    /// Writes fleet/NAME.yaml.
    pub fn write(&self, kind: &str, name: &str, spec: &str) {
        self.repository.write(&format!("fleet/{name}.yaml"), manifest(kind, name, spec));
    }

    /// Writes a Release of the ComponentVersion `app`, with `more` in its spec.
    pub fn release(&self, name: &str, more: &str) {
        self.write(
            "Release",
            name,
            &format!("componentVersionRef: {{name: app}}, uniqueName: {name}, {more}"),
        );
    }

    pub fn remove(&self, name: &str) {
        fs::remove_file(self.repository.root.join(format!("fleet/{name}.yaml"))).unwrap();
    }

    /// Returns the kubeconfig of an account.
    fn login(&self, account: &str) -> PathBuf {
        self.repository.outside.path().join(account)
    }

    /// Starts the program: `apply` and `wait` with their accounts, and other commands as an administrator.
    pub fn start(&self, line: &str) -> Job {
        let login = match line.split(' ').next() {
            Some("apply") => self.login(ACCOUNTS[0]),
            Some("wait") => self.login(ACCOUNTS[1]),
            _ => self.cluster.path("kubeconfig"),
        };
        let (mut command, output) =
            (self.repository.command("solar-controller"), NamedTempFile::new().unwrap());
        command.args(line.split_whitespace()).args(["-n", &self.namespace]).env("KUBECONFIG", login);
        command.stdout(output.as_file().try_clone().unwrap()).stderr(output.as_file().try_clone().unwrap());
        let relay = self.relays[0].clone();
        Job { earlier_calls: relay.calls().len(), process: Guarded::spawn(&mut command), output, relay }
    }

    pub fn run(&self, line: &str) -> Ended {
        self.start(line).end()
    }

    /// Runs [`APPLY`] with further flags.
    pub fn apply(&self, flags: &str) -> Ended {
        self.run(&format!("{APPLY} {flags}"))
    }

    /// Commits all files, and runs [`APPLY`].
    pub fn merge(&self) -> Ended {
        self.repository.commit("Change");
        self.apply("")
    }

    /// Waits for a condition while `job` runs.
    pub fn during(&self, job: &mut Job, what: &str, is_reached: impl Fn(&Job) -> bool) {
        self.cluster.until(what, None, || {
            assert!(job.process.ended().is_none(), "the job has ended before {what}: {}", job.said());
            is_reached(job)
        });
    }

    /// Runs kubectl as an administrator.
    pub fn kubectl(&self, line: &str) {
        let mut command = self.repository.command("kubectl");
        command.env("KUBECONFIG", self.cluster.path("kubeconfig")).env("KUBECTL_APPLYSET", "true");
        let ran = command.args(line.split_whitespace()).args(["-n", &self.namespace]).output().unwrap();
        assert!(ran.status.success(), "kubectl {line}: {}", String::from_utf8_lossy(&ran.stderr));
    }

    pub fn path(&self, kind: &str, name: &str) -> String {
        format!("{}/{name}", collection(kind, &self.namespace))
    }

    /// Returns a stored object, or null.
    pub fn get(&self, kind: &str, name: &str) -> Value {
        self.cluster.get(&self.path(kind, name)).unwrap_or_default()
    }

    pub fn spec(&self, release: &str) -> Value {
        self.get("Release", release)["spec"].take()
    }

    /// Returns the names of the stored Releases.
    pub fn releases(&self) -> Vec<String> {
        let list = self.cluster.get(&collection("Release", &self.namespace)).unwrap();
        list["items"].as_array().unwrap().iter().map(|it| name(it).to_owned()).collect()
    }

    /// Creates an object as an administrator.
    pub fn create(&self, kind: &str, name: &str, spec: &str) {
        let object = serde_yaml_ng::from_str(&manifest(kind, name, spec)).unwrap();
        self.cluster.ensure(&collection(kind, &self.namespace), &object);
    }

    /// Sends the request of `kubectl patch --type=merge`.
    pub fn patch(&self, release: &str, patch: &str) {
        let path = format!("{}?fieldManager=kubectl-patch", self.path("Release", release));
        self.cluster.send(merge_patch(&path), &yaml(patch)).unwrap();
    }

    /// Returns the login for the cluster's registry, as Docker stores it.
    pub fn registry_login(&self) -> String {
        json!({ "auths": { &self.cluster.registry: { "auth": "c29sYXI6c29sYXItZGV2" } } }).to_string()
    }

    /// Returns the flags with which `apply` pushes the charts of folders.
    pub fn push_flags(&self) -> String {
        self.repository.write("../login.json", self.registry_login());
        format!("--push oci://{}/apps --plain-http --registry-config ../login.json", self.cluster.registry)
    }
}
