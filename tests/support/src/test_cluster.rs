//! A test cluster (embedded or real API server, and a registry) and the controller processes that use it.
//! Each test has its own namespaces.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http::Request;
use jiff::Timestamp;
use kube::Client;
use kube_embedded::Server;
use object_actors::{Spawner, TaskHandle};
use oci_embedded::{Access, Behaviour, RegistryOperation, RegistryStore};
use serde_json::{Value, json};
use solar_controller::cli::dev::{Example, descriptor_examples, examples, push_descriptor};
use test_bed::{ADMIN, Builder, Cluster};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::time::Instant;

use crate::program::{self, Log, Program};

/// How long to wait for a condition. Only a broken program needs that long.
pub const PATIENCE: Duration = Duration::from_secs(120);
/// The duration of a process's Lease, unless the test sets another one. No test waits long enough for it to expire.
pub const LEASE_SECONDS: i64 = 600;
/// The group of the controller's users on the real API server. It has all permissions, but unlike the
/// administrators it is subject to API Priority and Fairness.
pub const GROUP: &str = "solar:controllers";
/// Among the arguments of `run`, it stands for the default of `--watch-namespace`. Only for an API server that no other test uses.
pub const ALL_NAMESPACES: &str = "(all namespaces)";
/// The namespaces of the examples.
pub const NAMESPACES: [&str; 2] = ["fleet", "platform"];

/// Which API server a test runs against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerKind {
    /// kube-embedded over HTTP.
    Embedded,
    /// etcd, kube-apiserver, and the garbage collection and namespace controllers.
    Real,
}

/// A real API server with an audit log.
pub struct AuditedApiServer {
    /// Its processes.
    pub processes: Cluster,
    audit: PathBuf,
}

impl AuditedApiServer {
    /// Starts the processes. Returns `None` if a binary is missing.
    pub fn start(builder: Builder) -> Option<Arc<Self>> {
        let folder = test_bed::folder("audit");
        let (policy, audit) = (folder.join("policy.json"), folder.join("audit.log"));
        let text = json!({
            "apiVersion": "audit.k8s.io/v1",
            "kind": "Policy",
            "omitStages": ["RequestReceived", "ResponseStarted"],
            "rules": [{ "level": "Metadata" }],
        });
        std::fs::write(&policy, text.to_string()).unwrap();
        // A rotation of the log would hide requests.
        let builder = builder.with_controllers().flag("--audit-log-maxsize=10000");
        let builder = builder.flag(&format!("--audit-policy-file={}", policy.display()));
        let processes = builder.flag(&format!("--audit-log-path={}", audit.display())).start()?;
        Some(Arc::new(Self { processes, audit }))
    }

    /// The audit events of this user, in order.
    fn audited(&self, user: &str) -> Vec<Value> {
        let text = std::fs::read_to_string(&self.audit).unwrap_or_default();
        let lines = text.lines().filter(|line| line.contains(user));
        // The last line may be incomplete.
        let events = lines.filter_map(|line| serde_json::from_str::<Value>(line).ok());
        events.filter(|event| event["impersonatedUser"]["username"] == user).collect()
    }

    /// The API server that all tests share, unless they stop it.
    fn shared() -> Option<Arc<Self>> {
        static SHARED: OnceLock<Option<Arc<AuditedApiServer>>> = OnceLock::new();
        test_bed::shared(&SHARED, || Self::start(Cluster::builder())).cloned()
    }
}

enum Api {
    Embedded(Server),
    Real(Arc<AuditedApiServer>),
}

/// A request to the API server.
#[derive(Clone, Debug)]
pub struct ApiRequest {
    /// For example `create`.
    pub verb: String,
    /// Plural name; empty for paths that are not a resource.
    pub resource: String,
    /// For example `status`; may be empty.
    pub subresource: String,
    /// May be empty.
    pub namespace: String,
    /// When the server received the request.
    pub received: Timestamp,
    /// When the server answered. The embedded one does so at once.
    pub answered: Timestamp,
}

impl ApiRequest {
    fn is_write(&self) -> bool {
        !["get", "list", "watch"].contains(&self.verb.as_str())
    }
}

/// A cluster and a registry for one test.
pub struct TestCluster {
    api: Api,
    /// A client with all permissions.
    pub client: Client,
    /// The registry.
    pub store: RegistryStore,
    /// The registry's host.
    pub registry: String,
    /// Contains kubeconfigs and logs.
    pub folder: tempfile::TempDir,
    case: String,
    // Fields are dropped in this order: the tasks must end before their runtime.
    serving: Vec<TaskHandle<std::io::Result<()>>>,
    /// Runs all async code of the test.
    pub runtime: Runtime,
}

impl TestCluster {
    /// A cluster with all CRDs and with namespaces that start with `case`. Returns `None` if a binary is
    /// missing.
    pub fn new(kind: ServerKind, case: &str) -> Option<Self> {
        // kube-apiserver validates a CRD before it notices that it exists, which takes seconds for all of them.
        static INSTALLED: OnceLock<()> = OnceLock::new();
        let cluster = match kind {
            ServerKind::Embedded => Self::embedded(case),
            ServerKind::Real => Self::over(AuditedApiServer::shared()?, case),
        };
        match kind {
            ServerKind::Embedded => cluster.install_crds(),
            ServerKind::Real => *INSTALLED.get_or_init(|| cluster.install_crds()),
        }
        Some(cluster)
    }

    /// A separate cluster without CRDs. Returns `None` if a binary is missing.
    pub fn without_crds(kind: ServerKind, case: &str) -> Option<Self> {
        Self::without_crds_on(kind, case, Cluster::builder())
    }

    /// As [`Self::without_crds`], with the settings in `builder` for the real API server.
    pub fn without_crds_on(kind: ServerKind, case: &str, builder: Builder) -> Option<Self> {
        Some(match kind {
            ServerKind::Embedded => Self::embedded(case),
            ServerKind::Real => Self::over(AuditedApiServer::start(builder)?, case),
        })
    }

    fn embedded(case: &str) -> Self {
        let server = Server::builder().request_log_capacity(500_000).build();
        let runtime = runtime();
        let client = runtime.block_on(async { server.client("test") });
        let mut cluster = Self::build(Api::Embedded(server.clone()), client, case, runtime);
        let listener = cluster.runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        std::fs::write(cluster.path("kubeconfig"), server.kubeconfig(&url)).unwrap();
        let serving = {
            let _inside = cluster.runtime.enter();
            let serving = async move { server.serve(listener, std::future::pending()).await };
            Spawner::default().spawn("api", serving)
        };
        cluster.serving.push(serving);
        cluster
    }

    /// A cluster without CRDs, on a running API server.
    pub fn over(api_server: Arc<AuditedApiServer>, case: &str) -> Self {
        let runtime = runtime();
        let client = runtime.block_on(async { api_server.processes.client() });
        let cluster = Self::build(Api::Real(api_server.clone()), client, case, runtime);
        std::fs::copy(api_server.processes.kubeconfig(ADMIN), cluster.path("kubeconfig")).unwrap();
        let role = json!({ "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin" });
        let group = json!({ "apiGroup": "rbac.authorization.k8s.io", "kind": "Group", "name": GROUP });
        let binding = json!({
            "apiVersion": "rbac.authorization.k8s.io/v1",
            "kind": "ClusterRoleBinding",
            "metadata": { "name": "controllers" },
            "roleRef": role,
            "subjects": [group],
        });
        cluster.ensure("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &binding);
        cluster
    }

    fn build(api: Api, client: Client, case: &str, runtime: Runtime) -> Self {
        solar_controller::telemetry::init("off");
        let store = RegistryStore::new(Behaviour::default(), Access::basic("solar", "solar-dev"));
        let charts = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let registry = charts.local_addr().unwrap().to_string();
        let serving = {
            let _inside = runtime.enter();
            let store = store.clone();
            Spawner::default().spawn("registry", async move {
                oci_embedded::serve(store, charts, std::future::pending()).await
            })
        };
        let folder = tempfile::tempdir_in(test_bed::folder("test_cluster")).unwrap();
        let case = case.to_owned();
        Self { api, client, store, registry, folder, case, serving: vec![serving], runtime }
    }

    /// Path of a file in the test's folder.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The real API server. Panics for the embedded one.
    pub fn api_server(&self) -> &AuditedApiServer {
        match &self.api {
            Api::Real(api_server) => api_server,
            Api::Embedded(_) => panic!("this test is for the real API server"),
        }
    }

    /// The embedded API server, if this cluster has one.
    pub fn embedded_server(&self) -> Option<&Server> {
        match &self.api {
            Api::Embedded(server) => Some(server),
            Api::Real(_) => None,
        }
    }

    /// Installs the CRDs and waits until they are served.
    pub fn install_crds(&self) {
        self.install_crds_of(|_| true);
    }

    /// As [`Self::install_crds`], for some kinds only.
    pub fn install_crds_of(&self, wanted: impl Fn(&str) -> bool) {
        for crd in solar_api::crds().into_iter().filter(|crd| wanted(&crd.spec.names.kind)) {
            self.install_crd(&json!(crd));
        }
    }

    /// As [`Self::install_crds`], for one definition.
    pub fn install_crd(&self, crd: &Value) {
        self.ensure("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd);
        let plural = crd["spec"]["names"]["plural"].as_str().unwrap();
        let path = format!("/apis/solar.opendefense.cloud/v1alpha1/{plural}");
        // The server answers 404 at first, then rejects requests for a moment.
        self.until("the kind is served", None, || self.get(&path).is_some());
    }

    /// The test's own name for the namespace `fleet` or `platform` of the examples.
    pub fn namespace(&self, name: &str) -> String {
        format!("{}-{name}", self.case)
    }

    /// API path of objects in the namespace `fleet`.
    pub fn fleet(&self, rest: &str) -> String {
        self.solar("fleet", rest)
    }

    /// API path of objects in `namespace`.
    pub fn solar(&self, namespace: &str, rest: &str) -> String {
        format!("/apis/solar.opendefense.cloud/v1alpha1/namespaces/{}/{rest}", self.namespace(namespace))
    }

    /// Sends a request. An error has the status code and message; code 0 means that there was no answer.
    pub fn send(&self, request: http::request::Builder, body: &Value) -> Result<Value, (u16, String)> {
        let body = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
        let request = request.body(body).unwrap();
        let answer = async { tokio::time::timeout(PATIENCE, self.client.request::<Value>(request)).await };
        match self.runtime.block_on(answer) {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(kube::Error::Api(status))) => Err((status.code, status.message)),
            Ok(Err(error)) => Err((0, error.to_string())),
            Err(late) => Err((0, late.to_string())),
        }
    }

    /// The object at `path`, if it can be read.
    pub fn get(&self, path: &str) -> Option<Value> {
        self.send(Request::get(path), &Value::Null).ok()
    }

    /// Whether the server answers 404 for `path`.
    pub fn is_gone(&self, path: &str) -> bool {
        self.send(Request::get(path), &Value::Null).is_err_and(|(code, _)| code == 404)
    }

    /// All objects of a kind in the namespace `fleet`.
    pub fn list(&self, plural: &str) -> Vec<Value> {
        let list = self.get(&self.fleet(plural)).unwrap_or_default();
        list["items"].as_array().cloned().unwrap_or_default()
    }

    /// Creates an object unless it exists.
    pub fn ensure(&self, collection: &str, object: &Value) {
        let request = Request::post(collection).header("content-type", "application/json");
        match self.send(request, object) {
            Ok(_) | Err((409, _)) => {}
            Err(refused) => panic!("POST {collection}: {refused:?}"),
        }
    }

    /// Merges `patch` into the object at `path`.
    pub fn patch(&self, path: &str, patch: &Value) {
        self.send(merge_patch(path), patch).unwrap_or_else(|refused| panic!("PATCH {path}: {refused:?}"));
    }

    /// Deletes the object at `path`; it may already be gone.
    pub fn delete(&self, path: &str, propagation: &str) {
        let request = Request::delete(path).header("content-type", "application/json");
        match self.send(request, &json!({ "propagationPolicy": propagation })) {
            Ok(_) | Err((404, _)) => {}
            Err(refused) => panic!("DELETE {path}: {refused:?}"),
        }
    }

    /// Deletes all objects of a kind in the namespace `fleet`, one by one.
    pub fn delete_all(&self, plural: &str) {
        for object in self.list(plural) {
            self.delete(&self.fleet(&format!("{plural}/{}", name(&object))), "Background");
        }
    }

    /// The number of objects of a kind in both namespaces.
    pub fn count(&self, plural: &str) -> usize {
        let lists = NAMESPACES.map(|namespace| self.get(&self.solar(namespace, plural)).unwrap_or_default());
        lists.iter().filter_map(|list| Some(list["items"].as_array()?.len())).sum()
    }

    /// The examples with this test's namespaces and registry, each with its collection path.
    pub fn examples(&self) -> Vec<(String, Value)> {
        self.placed(examples(&self.registry).unwrap())
    }

    fn placed(&self, examples: Vec<Example>) -> Vec<(String, Value)> {
        let renamed = |value: &Value| {
            let mut text = value.to_string();
            for namespace in NAMESPACES {
                text =
                    text.replace(&format!("\"{namespace}\""), &format!("\"{}\"", self.namespace(namespace)));
            }
            serde_json::from_str::<Value>(&text).unwrap()
        };
        examples
            .into_iter()
            .map(|example| {
                let object = renamed(&serde_json::to_value(&example.object).unwrap());
                let version = object["apiVersion"].as_str().unwrap();
                let root = if version == "v1" { "api" } else { "apis" };
                let scope = object["metadata"]["namespace"].as_str();
                let scope = scope.map(|namespace| format!("namespaces/{namespace}/")).unwrap_or_default();
                (format!("/{root}/{version}/{scope}{}", example.resource.plural), object)
            })
            .collect()
    }

    /// Creates the examples.
    pub fn install_examples(&self) {
        self.install_examples_of(|_| true);
    }

    /// As [`Self::install_examples`], for some kinds only.
    pub fn install_examples_of(&self, wanted: impl Fn(&str) -> bool) {
        let examples = self.examples().into_iter();
        for (collection, object) in examples.filter(|(_, object)| wanted(object["kind"].as_str().unwrap())) {
            self.ensure(&collection, &object);
        }
    }

    /// Creates the ComponentVersion `described-1.0.0`, and its descriptor in the registry.
    pub fn install_descriptor(&self) {
        self.runtime.block_on(push_descriptor(&self.store.client("examples"), &self.registry)).unwrap();
        for (collection, object) in self.placed(descriptor_examples(&self.registry).unwrap()) {
            self.ensure(&collection, &object);
        }
    }

    /// Creates only the namespaces.
    pub fn install_namespaces(&self) {
        for namespace in NAMESPACES {
            let metadata = json!({ "name": self.namespace(namespace) });
            self.ensure("/api/v1/namespaces", &json!({ "metadata": metadata }));
        }
    }

    /// Status, reason and message of a condition of an object in the namespace `fleet`.
    pub fn condition(&self, path: &str, type_: &str) -> Option<[String; 3]> {
        let object = self.get(&self.fleet(path))?;
        let conditions = object["status"]["conditions"].as_array()?.clone();
        let condition = conditions.into_iter().find(|condition| condition["type"] == type_)?;
        let text = |field: &str| condition[field].as_str().unwrap_or_default().to_owned();
        Some([text("status"), text("reason"), text("message")])
    }

    /// Whether there are Targets and all of them are ready.
    pub fn all_ready(&self) -> bool {
        let targets = self.list("targets");
        !targets.is_empty() && targets.iter().all(is_ready)
    }

    /// Whether a Target is ready with at least this version of its bootstrap chart.
    pub fn is_ready_with_version(&self, target: &str, version: i64) -> bool {
        self.get(&self.fleet(&format!("targets/{target}")))
            .is_some_and(|it| is_ready(&it) && it["status"]["bootstrapVersion"].as_i64() >= Some(version))
    }

    /// `repository:tag` and digest of every chart in the registry, without descriptors, which the controller
    /// does not manage.
    fn charts(&self) -> BTreeMap<String, String> {
        let tags = self.store.all_tags().into_iter();
        let charts = tags.filter(|((repository, _), _)| !repository.contains("component-descriptors/"));
        charts
            .map(|((repository, tag), digest)| (format!("{repository}:{tag}"), digest.to_string()))
            .collect()
    }

    /// `repository:tag` of every chart in the registry.
    pub fn tags(&self) -> BTreeSet<String> {
        self.charts().into_keys().collect()
    }

    /// `repository:tag` and digest of every artifact whose status has a digest.
    pub fn artifacts(&self) -> BTreeMap<String, String> {
        let artifacts = self.list("renderartifacts").into_iter();
        artifacts
            .filter_map(|it| {
                let (spec, digest) = (&it["spec"], it["status"]["digest"].as_str()?);
                Some((
                    format!("{}:{}", spec["repository"].as_str()?, spec["tag"].as_str()?),
                    digest.to_owned(),
                ))
            })
            .collect()
    }

    /// Whether the charts in the registry are exactly those of the artifacts.
    pub fn registry_matches_artifacts(&self) -> bool {
        let charts = self.charts();
        charts == self.artifacts() && charts.len() == self.list("renderartifacts").len()
    }

    /// Write requests to the registry, by any process.
    pub fn registry_writes(&self) -> usize {
        let changes = |operation| {
            matches!(
                operation,
                RegistryOperation::StartUpload
                    | RegistryOperation::PatchUpload
                    | RegistryOperation::FinishUpload
                    | RegistryOperation::PutManifest
                    | RegistryOperation::DeleteTag
                    | RegistryOperation::DeleteDigest
            )
        };
        self.store.log().iter().filter(|it| changes(it.operation)).count()
    }

    /// The user name of a controller process.
    pub fn user(&self, process: &str) -> String {
        format!("{}:{process}", self.case)
    }

    /// The requests of a process to the API server, except those for its Lease.
    pub fn requests(&self, process: &str) -> Vec<ApiRequest> {
        self.requests_with_lease(process).into_iter().filter(|request| request.resource != "leases").collect()
    }

    /// As [`Self::requests`], including the Lease. The real API server logs a watch when it ends.
    pub fn requests_with_lease(&self, process: &str) -> Vec<ApiRequest> {
        let user = self.user(process);
        match &self.api {
            Api::Embedded(server) => {
                let requests = server.requests().into_iter().filter(|it| *it.actor == *user);
                requests
                    .map(|it| ApiRequest {
                        verb: it.verb.to_string(),
                        resource: it.resource.to_string(),
                        subresource: it.subresource.to_string(),
                        namespace: it.namespace.to_string(),
                        received: it.received,
                        answered: it.received,
                    })
                    .collect()
            }
            Api::Real(api_server) => api_server
                .audited(&user)
                .iter()
                .map(|event| ApiRequest {
                    verb: text(&event["verb"]),
                    resource: text(&event["objectRef"]["resource"]),
                    subresource: text(&event["objectRef"]["subresource"]),
                    namespace: text(&event["objectRef"]["namespace"]),
                    received: text(&event["requestReceivedTimestamp"]).parse().unwrap(),
                    answered: text(&event["stageTimestamp"]).parse().unwrap(),
                })
                .collect(),
        }
    }

    /// The number of write requests of a process, except those for its Lease.
    pub fn writes(&self, process: &str) -> usize {
        self.requests(process).iter().filter(|request| request.is_write()).count()
    }

    /// When a process sent its last write request, except those for its Lease.
    pub fn last_write(&self, process: &str) -> Option<Timestamp> {
        self.requests(process)
            .iter()
            .filter(|request| request.is_write())
            .map(|request| request.received)
            .max()
    }

    /// The number of writes that a process sent after its last read of the Lease, or `None` if it never read
    /// it. The process must have had no write in progress during that read.
    pub fn writes_after_losing_the_lease(&self, process: &str) -> Option<usize> {
        let request = self.requests_with_lease(process);
        let looked = request.iter().rfind(|request| request.resource == "leases" && request.verb == "get")?;
        Some(
            request.iter().filter(|request| request.is_write() && request.received > looked.answered).count(),
        )
    }

    /// Waits until `level` holds.
    pub fn until(&self, what: &str, log: Option<&Log>, mut level: impl FnMut() -> bool) {
        let began = Instant::now();
        while !level() {
            let log = || log.map(Log::text).unwrap_or_default();
            if let Api::Real(api_server) = &self.api {
                let controllers = &api_server.processes.controllers;
                assert!(controllers.is_running(), "kube-controller-manager has ended: {}", controllers.log());
            }
            assert!(
                began.elapsed() < PATIENCE,
                "timed out waiting until {what}\n{}\n{}",
                log(),
                self.describe()
            );
            self.pause(test_bed::poll_interval(began.elapsed()));
        }
    }

    /// Waits in real time.
    pub fn pause(&self, time: Duration) {
        self.runtime.block_on(async { tokio::time::sleep(time).await });
    }

    /// Names, finalizers and conditions of all objects, for failure messages.
    fn describe(&self) -> String {
        let mut lines = vec![format!("tags: {:?}", self.tags())];
        for crd in solar_api::crds() {
            for it in self.list(&crd.spec.names.plural) {
                let meta = &it["metadata"];
                let conditions = it["status"]["conditions"].as_array().cloned().unwrap_or_default();
                let conditions = conditions
                    .iter()
                    .map(|it| format!("{}={} {}: {}", it["type"], it["status"], it["reason"], it["message"]));
                lines.push(format!(
                    "{} {}: {} {} {}",
                    crd.spec.names.kind,
                    meta["name"],
                    meta["deletionTimestamp"],
                    meta["finalizers"],
                    conditions.collect::<Vec<_>>().join("; ")
                ));
            }
        }
        lines.join("\n")
    }

    /// Writes a kubeconfig for a process, with its own user name.
    pub fn kubeconfig(&self, process: &str) -> PathBuf {
        let text = std::fs::read_to_string(self.path("kubeconfig")).unwrap();
        let user = self.user(process);
        let text = match &self.api {
            Api::Embedded(_) => text.replace("user: {}", &format!("user: {{as: \"{user}\"}}")),
            Api::Real(_) => {
                let mut config: Value = serde_json::from_str(&text).unwrap();
                config["users"][0]["user"]["as"] = json!(user);
                config["users"][0]["user"]["as-groups"] = json!([GROUP]);
                config.to_string()
            }
        };
        let path = self.path(&format!("kubeconfig-{process}"));
        std::fs::write(&path, text).unwrap();
        path
    }

    /// Starts a controller process and waits until it has logged its start.
    pub fn run(&self, process: &str, more: &[&str]) -> Program {
        self.run_with(&self.kubeconfig(process), more)
    }

    /// As [`Self::run`], with this kubeconfig.
    pub fn run_with(&self, kubeconfig: &Path, more: &[&str]) -> Program {
        self.run_command(program::program(), kubeconfig, more)
    }

    /// As [`Self::run_with`], with a log filter as in `SOLAR_LOG`.
    pub fn run_with_log_filter(&self, wanted: &str, kubeconfig: &Path, more: &[&str]) -> Program {
        let mut command = program::program();
        command.env("SOLAR_LOG", wanted);
        self.run_command(command, kubeconfig, more)
    }

    /// As [`Self::run_with`], with this program.
    pub fn run_command(&self, mut command: Command, kubeconfig: &Path, more: &[&str]) -> Program {
        command.arg("run").arg("--kubeconfig").arg(kubeconfig);
        command.args(["--health-bind-address", "127.0.0.1:0", "--metrics-bind-address", "127.0.0.1:0"]);
        command.args(["--debug-bind-address", "127.0.0.1:0"]);
        command.args(["--log-format", "json", "--takeover-wait", "0s"]);
        // A chart whose Target is deleted at once may never be seen bound. No test here restores a backup, so
        // the grace period can be short.
        command.args(["--unbound-grace", "5s"]);
        // No cluster uses the replaced charts, so they can be deleted at once.
        command.args(["--stale-grace", "0s", "--keep-bootstraps", "0", "--removal-delay", "0s"]);
        // Tests compare the writes to the registry.
        command.args(["--registry-check-interval", "0s"]);
        if !more.contains(&"--watch-namespace") && !more.contains(&ALL_NAMESPACES) {
            let namespaces = NAMESPACES.map(|name| self.namespace(name)).join(",");
            command.args(["--watch-namespace", &namespaces]);
        }
        command.args(["--leader-election-namespace", &self.namespace("platform")]);
        command.args(["--lease-duration", &format!("{LEASE_SECONDS}s")]);
        command.args(["--lease-renew-deadline", &format!("{}s", LEASE_SECONDS / 2)]);
        command.args(more.iter().filter(|it| **it != ALL_NAMESPACES));
        let mut program = Program::start(command, self.folder.path());
        let log = program.log.clone();
        self.until("the program has started", Some(&log), || log.started_line().is_some());
        let line = log.started_line().unwrap();
        let address = |field: &str| line[field].as_str().unwrap().to_owned();
        (program.health, program.metrics) = (address("health"), address("metrics"));
        program
    }

    /// Waits until the process has ended, and returns its exit code.
    pub fn exit_code(&self, program: &mut Program) -> Option<i32> {
        let log = program.log.clone();
        let mut ended = None;
        self.until("the program has ended", Some(&log), || {
            ended = program.ended();
            ended.is_some()
        });
        ended.and_then(|status| status.code())
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // Keep the logs of a failed test.
            self.folder.disable_cleanup(true);
            return;
        }
        for entry in std::fs::read_dir(self.folder.path()).unwrap() {
            let path = entry.unwrap().path();
            if path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"log-")) {
                program::assert_no_secrets(&std::fs::read_to_string(&path).unwrap());
            }
        }
    }
}

/// A merge patch request for `path`.
pub fn merge_patch(path: &str) -> http::request::Builder {
    Request::patch(path).header("content-type", "application/merge-patch+json")
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap()
}

/// The name of an object.
pub fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap()
}

/// Whether a Target is ready for its current generation.
pub fn is_ready(target: &Value) -> bool {
    let conditions = target["status"]["conditions"].as_array().cloned().unwrap_or_default();
    let ready = conditions.iter().find(|condition| condition["type"] == "Ready");
    ready.is_some_and(|it| {
        it["status"] == "True" && it["observedGeneration"] == target["metadata"]["generation"]
    })
}
