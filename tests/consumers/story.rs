//! A story runs in its own namespace on one API server with the real Flux. A model cluster gets the same charts.

mod mirror;
mod pods;
mod reports;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use bytes::Bytes;
use flux_model::{Charts, Event, Reference, Refusal, Workload};
use http::Method;
use oci_registry::{Endpoint, HttpOptions, RegistryClient};
use serde_json::{Value, json};
use test_bed::{ADMIN, Behaviour, Cluster, Generation, Process, Registry, free_port, wait_until};
use test_support::fixtures::{self, HOST, Objects, collection};
use tokio::runtime::Runtime;

use crate::consumers::flux;
use crate::consumers::helm::{Helm, documents};

/// The template that each workload chart renders in any case. It has no namespace, as in most charts.
pub const WORKLOAD: &str = r#"{{- if .Values.broken }}{{ fail "broken on purpose" }}{{ end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Values.name | default .Release.Name }}
  labels:
    workload: "true"
data:
  release: {{ .Release.Name | quote }}
  revision: {{ .Release.Revision | quote }}
  values: {{ toJson .Values | quote }}
"#;

/// The key of the only default in the values.yaml of these charts. Its value is `true`.
pub const DEFAULT: &str = "fromChart";

/// The servers that all stories share. They stop with the test process.
struct Servers {
    cluster: Cluster,
    registry: Registry,
    kubectl: PathBuf,
    helm: Helm,
    /// `None` without helm-controller.
    flux: Option<[Process; 3]>,
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

/// Lets a process reach `registry` under the host of the fixtures: the registry answers as its own proxy.
fn with_registry(process: Process, registry: &Registry) -> Process {
    let proxy = format!("http://{}", registry.host());
    process.env("HTTP_PROXY", &proxy).env("HTTPS_PROXY", &proxy).env("NO_PROXY", "127.0.0.1")
}

impl Servers {
    fn shared() -> Option<&'static Self> {
        static SHARED: OnceLock<Option<Servers>> = OnceLock::new();
        // Each HelmRelease of an earlier template occupies a worker while it waits for its workload.
        test_bed::shared(&SHARED, || Self::start(&["--concurrent=32", "--requeue-dependency=2s"]))
    }

    fn with_default_workers() -> Option<&'static Self> {
        static SHARED: OnceLock<Option<Servers>> = OnceLock::new();
        test_bed::shared(&SHARED, || Self::start(&[]))
    }

    /// `flags` are those of helm-controller.
    fn start(flags: &[&str]) -> Option<Self> {
        let (source_controller, kubectl) = (test_bed::tool("source-controller")?, test_bed::tool("kubectl")?);
        let (helm, files) = (Helm::find()?, test_bed::crds_of_flux()?);
        let cluster = Cluster::builder().with_pods().start()?;
        let registry = Registry::builder(Generation::Three).start()?;
        runtime().block_on(async {
            let read = |file| serde_saphyr::from_str(&std::fs::read_to_string(file).unwrap()).unwrap();
            let ours = solar_api::crds().into_iter().map(|crd| serde_json::to_value(crd).unwrap());
            let client = cluster.client();
            for crd in files.iter().map(read).chain(ours) {
                flux::define(&client, &crd).await;
            }
        });
        let apps = [("app", "1.0.0"), ("app", "1.1.0"), ("other", "1.0.0"), ("operator", "1.0.0")];
        for (name, version) in apps.into_iter().chain(["1.0.0", "1.0.1", "1.1.0"].map(|it| ("gizmos", it))) {
            push_workload(&helm, &registry, name, version);
        }
        let Some(helm_controller) = test_bed::optional_tool("helm-controller") else {
            return Some(Self { cluster, registry, kubectl, helm, flux: None });
        };

        let folder = test_bed::folder("flux");
        let address = || format!("127.0.0.1:{}", free_port());
        let controller = |program: &Path, log: &str| {
            let process = Process::new(program, &folder.join(log))
                .env("KUBECONFIG", cluster.kubeconfig(ADMIN))
                .env("RUNTIME_NAMESPACE", "default")
                .env("HOME", &folder)
                .args([format!("--metrics-addr={}", address()), format!("--health-addr={}", address())]);
            with_registry(process, &registry)
        };
        let (storage, served) = (folder.join("storage"), address());
        std::fs::create_dir(&storage).unwrap();
        let flux = [
            controller(&source_controller, "source-controller.log").args([
                format!("--storage-path={}", storage.display()),
                format!("--storage-addr={served}"),
                format!("--storage-adv-addr={served}"),
            ]),
            controller(&test_bed::tool("kustomize-controller")?, "kustomize-controller.log"),
            controller(&helm_controller, "helm-controller.log").args(flags),
        ];
        flux.iter().for_each(Process::start);
        Some(Self { cluster, registry, kubectl, helm, flux: Some(flux) })
    }
}

/// Returns a CRD whose description is `origin`. The chart `operator` has those of Widget and Gadget.
pub fn crd(kind: &str, origin: &str) -> Value {
    let plural = format!("{}s", kind.to_lowercase());
    let schema = json!({ "openAPIV3Schema": { "type": "object", "description": origin } });
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": { "name": format!("{plural}.charts.test") },
        "spec": {
            "group": "charts.test",
            "scope": "Namespaced",
            "names": { "kind": kind, "plural": plural },
            "versions": [{ "name": "v1", "served": true, "storage": true, "schema": schema }],
        },
    })
}

fn push_workload(helm: &Helm, registry: &Registry, name: &str, version: &str) {
    let chart = helm.folder.join(name);
    std::fs::create_dir_all(chart.join("templates")).unwrap();
    let metadata = format!("apiVersion: v2\nname: {name}\nversion: {version}\nappVersion: {version}\n");
    std::fs::write(chart.join("Chart.yaml"), metadata).unwrap();
    std::fs::write(chart.join("values.yaml"), format!("{DEFAULT}: true\n")).unwrap();
    std::fs::write(chart.join("templates/map.yaml"), WORKLOAD).unwrap();
    std::fs::write(chart.join("templates/pods.yaml"), include_str!("story/pods.yaml")).unwrap();
    std::fs::write(chart.join("templates/extras.yaml"), include_str!("story/extras.yaml")).unwrap();
    if name == "operator" {
        std::fs::create_dir(chart.join("crds")).unwrap();
        for kind in ["Widget", "Gadget"] {
            std::fs::write(chart.join(format!("crds/{kind}.yaml")), crd(kind, "chart").to_string()).unwrap();
        }
    }
    if name == "gizmos" {
        std::fs::create_dir_all(chart.join("crds")).unwrap();
        std::fs::write(chart.join("crds/gizmo.yaml"), crd("Gizmo", version).to_string()).unwrap();
    }
    helm.run(&["package", name]);
    helm.run(&[
        "push",
        &format!("{name}-{version}.tgz"),
        &format!("oci://{}/apps", registry.host()),
        "--plain-http",
    ]);
}

/// The test's access to the registry.
struct Remote {
    runtime: Runtime,
    client: RegistryClient,
    endpoint: Endpoint,
    /// What the story has told the kubelet.
    images: BTreeMap<String, Behaviour>,
}

impl Remote {
    fn chart(&self, url: &str, tag: &str) -> Option<(String, Bytes)> {
        let repository = url.strip_prefix(&format!("oci://{HOST}/"))?;
        self.runtime.block_on(fixtures::pull_chart(&self.client, &self.endpoint, repository, tag))
    }
}

impl Charts for Remote {
    fn pull(&self, url: &str, reference: &Reference) -> Option<Bytes> {
        let (digest, tgz) = self.chart(url, reference.tag.as_ref()?)?;
        (reference.digest == Some(digest)).then_some(tgz)
    }

    fn is_ready(&self, workload: &Workload) -> bool {
        pods::image(workload)
            .and_then(|image| self.images.get(&image))
            .is_none_or(|it| *it == Behaviour::Ready)
    }
}

/// The ConfigMap of a workload, or what the model predicts for it.
#[derive(Debug, PartialEq)]
struct Running {
    namespace: String,
    release: String,
    revision: String,
    values: Value,
    /// Whether it has the UID of a ConfigMap from before the last chart.
    is_kept: bool,
}

/// A namespace with a controller, its objects, and the HelmReleases of one target cluster.
pub struct Story {
    servers: &'static Servers,
    namespace: &'static str,
    remote: Remote,
    client: kube::Client,
    /// The controller for this namespace. A story starts it when its objects are in place.
    pub controller: Process,
    /// Whether the OCIRepository names each chart by its digest, and not by the range of versions.
    pub is_pinned: bool,
    model: flux_model::Cluster,
    left_behind: Vec<Workload>,
    /// The digest of the bootstrap chart that the cluster was given last.
    followed: String,
    /// The digest of the last bootstrap chart that the cluster was given or has missed.
    seen: String,
}

impl Story {
    /// Creates the namespace. Returns `None` if a program is missing.
    pub fn empty(namespace: &'static str) -> Option<Self> {
        test_bed::tool("helm-controller")?;
        Self::modelled_empty(namespace)
    }

    /// As [`Self::empty`], but without helm-controller only the model installs the charts.
    pub fn modelled_empty(namespace: &'static str) -> Option<Self> {
        Some(Self::on(Servers::shared()?, namespace))
    }

    /// As [`Self::new`], but without helm-controller only the model installs the charts.
    pub fn modelled(namespace: &'static str) -> Option<Self> {
        Self::modelled_empty(namespace).map(Self::with_target)
    }

    fn has_flux(&self) -> bool {
        self.servers.flux.is_some()
    }

    /// Returns the namespace of the workloads.
    pub fn apps(&self) -> String {
        format!("{}-apps", self.namespace)
    }

    fn on(servers: &'static Servers, namespace: &'static str) -> Self {
        rustls::crypto::ring::default_provider().install_default().ok();
        let runtime = runtime();
        let client = runtime.block_on(async { servers.cluster.client() });
        let remote = Remote {
            runtime,
            client: RegistryClient::over_http(&HttpOptions::default()).unwrap(),
            endpoint: Endpoint::anonymous(servers.registry.host(), true),
            images: BTreeMap::new(),
        };
        let log = test_bed::folder(namespace).join("solar-controller.log");
        let controller = Process::new(Path::new(env!("CARGO_BIN_EXE_solar-controller")), &log).args([
            "run",
            &format!("--kubeconfig={}", servers.cluster.kubeconfig(ADMIN).display()),
            &format!("--watch-namespace={namespace}"),
            "--leader-elect=false",
            "--discovery",
            "--webhook-bind-address=off",
            "--health-bind-address=off",
            "--metrics-bind-address=off",
            "--debug-bind-address=off",
            "--takeover-wait=0s",
            "--removal-delay=0s",
            "--keep-bootstraps=10",
        ]);
        let story = Self {
            servers,
            namespace,
            remote,
            client,
            controller: with_registry(controller, &servers.registry),
            is_pinned: true,
            model: flux_model::Cluster::in_namespace(namespace),
            left_behind: Vec::new(),
            followed: String::new(),
            seen: String::new(),
        };
        story.send(Method::POST, "/api/v1/namespaces", &json!({ "metadata": { "name": namespace } }));
        story
    }

    /// As [`Self::empty`], with the Registry `charts`, the ComponentVersion `app` and the Target `edge`.
    pub fn new(namespace: &'static str) -> Option<Self> {
        Self::empty(namespace).map(Self::with_target)
    }

    /// As [`Self::new`], on a cluster whose helm-controller has its default of four workers.
    pub fn with_default_workers(namespace: &'static str) -> Option<Self> {
        test_bed::tool("helm-controller")?;
        Some(Self::on(Servers::with_default_workers()?, namespace).with_target())
    }

    /// As [`Self::new`], on a cluster whose helm-controller no other story needs.
    pub fn with_own_flux(namespace: &'static str) -> Option<Self> {
        static OWN: OnceLock<Option<Servers>> = OnceLock::new();
        test_bed::tool("helm-controller")?;
        let servers = test_bed::shared(&OWN, || Servers::start(&["--requeue-dependency=2s"]))?;
        Some(Self::on(servers, namespace).with_target())
    }

    /// Ends helm-controller as a lost node does, runs `meanwhile`, and starts it again.
    pub fn crash_helm_controller(&mut self, meanwhile: impl FnOnce(&mut Self)) {
        let [.., helm_controller] = self.servers.flux.as_ref().unwrap();
        helm_controller.kill();
        meanwhile(self);
        helm_controller.start();
    }

    fn with_target(self) -> Self {
        let (namespace, story) = (self.namespace, self);
        let config = json!({ "auths": { HOST: { "username": "solar", "password": "unchecked" } } });
        let secret = json!({
            "metadata": { "name": "push" },
            "type": "kubernetes.io/dockerconfigjson",
            "stringData": { ".dockerconfigjson": config.to_string() },
        });
        story.send(Method::POST, &collection("Secret", namespace), &secret);
        let registry = json!({ "hostname": HOST, "plainHTTP": true, "solarSecretRef": { "name": "push" } });
        story.create("Registry", "charts", registry);
        story.create(
            "Component",
            "app",
            json!({ "scheme": "oci", "registry": HOST, "repository": "apps/app" }),
        );
        story.create_version("app", "app", "1.0.0");
        story.create_target("edge", &[]);
        story
    }

    /// Creates a ComponentVersion of the Component `app`.
    pub fn create_version(&self, name: &str, chart: &str, tag: &str) {
        let chart = json!({
            "repository": format!("{HOST}/apps/{chart}"),
            "tag": tag,
            "insecure": true,
            "helm": { "name": chart, "version": tag },
        });
        let version = json!({
            "componentRef": { "name": "app" },
            "tag": tag,
            "resources": { "chart": chart },
            "entrypoint": { "resourceName": "chart", "type": "helm" },
        });
        self.create("ComponentVersion", name, version);
    }

    /// Runs `push` as a user of the registry.
    pub fn publish<T>(&self, push: impl AsyncFnOnce(&test_support::components::Publisher) -> T) -> T {
        let Remote { runtime, client, endpoint, .. } = &self.remote;
        runtime.block_on(push(&test_support::components::Publisher {
            client: client.clone(),
            endpoint: endpoint.clone(),
        }))
    }

    /// Pushes the charts of a folder in `tests/fixtures`.
    pub fn push_fixtures(&self, folder: &str) {
        let Remote { runtime, client, endpoint, .. } = &self.remote;
        runtime.block_on(fixtures::push_charts(folder, client, endpoint));
    }

    /// Creates the objects of the folder in `tests/fixtures` that is named like the namespace.
    pub fn create_fixtures(&self) {
        self.remote.runtime.block_on(fixtures::create_objects(self.namespace, &self.client, Objects::Stored));
    }

    /// Sends a request as the administrator. It must succeed.
    pub fn send(&self, method: Method, path: &str, body: &Value) -> Value {
        self.remote.runtime.block_on(fixtures::send(&self.client, method, path, body))
    }

    /// Lists a collection.
    pub fn items(&self, path: &str) -> Vec<Value> {
        serde_json::from_value(self.send(Method::GET, path, &Value::Null)["items"].take()).unwrap()
    }

    fn list(&self, kind: &str) -> Vec<Value> {
        self.items(&collection(kind, self.namespace))
    }

    fn path(&self, kind: &str, name: &str) -> String {
        format!("{}/{name}", collection(kind, self.namespace))
    }

    /// Returns an object of the namespace.
    pub fn get(&self, kind: &str, name: &str) -> Value {
        self.send(Method::GET, &self.path(kind, name), &Value::Null)
    }

    /// Runs `kubectl apply` for an object.
    pub fn apply(&self, object: &Value) {
        let file = self.servers.helm.folder.join(format!("{}.json", self.namespace));
        std::fs::write(&file, object.to_string()).unwrap();
        self.kubectl(&["apply", "-f", file.to_str().unwrap()]);
    }

    /// Creates an object of the controller's API group.
    pub fn create(&self, kind: &str, name: &str, spec: Value) {
        let version = "solar.opendefense.cloud/v1alpha1";
        let object =
            json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name }, "spec": spec });
        self.send(Method::POST, &collection(kind, self.namespace), &object);
    }

    /// Creates a Target.
    pub fn create_target(&self, name: &str, former_names: &[&str]) {
        self.create(
            "Target",
            name,
            json!({ "renderRegistryRef": { "name": "charts" }, "formerNames": former_names }),
        );
    }

    /// Creates a Release in the namespace [`Self::apps`], by default of `app`. `spec` has its other fields.
    pub fn create_release(&self, name: &str, mut spec: Value) {
        spec.as_object_mut().unwrap().entry("componentVersionRef").or_insert(json!({ "name": "app" }));
        spec["targetNamespace"] = self.apps().into();
        self.create("Release", name, spec);
    }

    /// Creates the ReleaseBinding `TARGET-RELEASE`.
    pub fn bind(&self, target: &str, release: &str) {
        let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": release } });
        self.create("ReleaseBinding", &format!("{target}-{release}"), spec);
    }

    /// Merges `spec` into an object.
    pub fn edit(&self, kind: &str, name: &str, spec: Value) {
        self.send(Method::PATCH, &self.path(kind, name), &json!({ "spec": spec }));
    }

    /// Replaces the values of a Release. A merge patch could not set a null or an empty map.
    pub fn set_values(&self, release: &str, values: Value) {
        let patch = json!([{ "op": "replace", "path": "/spec/values", "value": values }]).to_string();
        self.kubectl(&["patch", "release", release, "--type=json", "-p", &patch]);
    }

    /// Deletes an object, and waits until it is gone.
    pub fn delete(&self, kind: &str, name: &str) {
        self.send(Method::DELETE, &self.path(kind, name), &Value::Null);
        self.until(&format!("{kind} {name} is gone"), || {
            self.list(kind).iter().all(|it| it["metadata"]["name"] != name)
        });
    }

    /// Waits until no object of this kind is left.
    pub fn until_none(&self, kind: &str) {
        self.until(&format!("no {kind} is left"), || self.list(kind).is_empty());
    }

    /// Runs a kubectl command in the namespace. It must succeed.
    pub fn kubectl(&self, arguments: &[&str]) {
        let mut command = Command::new(&self.servers.kubectl);
        command
            .env("KUBECONFIG", self.servers.cluster.kubeconfig(ADMIN))
            .env("HOME", self.servers.cluster.folder());
        let output = command.args(["-n", self.namespace]).args(arguments).output().unwrap();
        assert!(output.status.success(), "kubectl {arguments:?}: {output:?}");
    }

    /// Runs a helm command in the namespace. It must succeed.
    pub fn helm(&self, arguments: &[&str]) {
        let kubeconfig = format!("--kubeconfig={}", self.servers.cluster.kubeconfig(ADMIN).display());
        self.servers.helm.run(&[&[&*kubeconfig, "-n", self.namespace], arguments].concat());
    }

    /// Waits; a failure shows the conditions of all objects.
    pub fn until(&self, what: &str, reached: impl FnMut() -> bool) {
        let Err(mut text) = wait_until(what, reached) else { return };
        for kind in ["Target", "TargetReport", "Release", "OCIRepository", "HelmRelease"] {
            for object in self.list(kind) {
                write!(text, "\n{kind} {}: {}", object["metadata"]["name"], object["status"]["conditions"])
                    .unwrap();
            }
        }
        let running = self.servers.flux.iter().flatten().map(Process::is_running);
        panic!("{text}\nFlux runs: {:?}", running.collect::<Vec<_>>());
    }

    /// Waits until `target` is ready with another chart than the cluster has. Returns its URL with the tag.
    pub fn next_chart(&self, target: &str) -> String {
        let mut chart = String::new();
        self.until(&format!("the Target {target} has a new chart"), || {
            let target = self.get("Target", target);
            target["status"]["chartURL"].as_str().unwrap_or_default().clone_into(&mut chart);
            // A Target that is created again can use a tag again.
            let digest = chart.rsplit_once(':').and_then(|(url, tag)| self.remote.chart(url, tag));
            is_ready(&target) && digest.is_some_and(|(digest, _)| digest != self.seen)
        });
        chart
    }

    /// Installs the next chart of `target` as [`Self::install`] does.
    pub fn follow(&mut self, target: &str) -> Vec<String> {
        let chart = self.next_chart(target);
        self.install(&chart)
    }

    /// Lets the cluster go on with the current chart of `target`, and continues as [`Self::install`].
    pub fn resume(&mut self, target: &str) -> Vec<String> {
        self.install(&text(&self.get("Target", target)["status"]["chartURL"]))
    }

    /// Lets the cluster miss a chart, so that [`Self::next_chart`] waits for a later one.
    pub fn skip(&mut self, chart: &str) {
        let (url, tag) = chart.rsplit_once(':').unwrap();
        self.seen = self.remote.chart(url, tag).unwrap().0;
    }

    /// Gives a bootstrap chart to Flux and to the model, waits for Flux, and asserts that both have the same workloads.
    /// A workload that keeps its image must keep its Pods. Returns the events of the model.
    pub fn install(&mut self, chart: &str) -> Vec<String> {
        let (uids, pods) = (self.workload_uids(), self.pod_uids());
        let model_uids: Vec<_> = self.predicted().map(|(_, it)| it.uid).collect();
        let remains: Vec<_> = self.remains().map(|(release, _)| release.to_owned()).collect();
        let events = self.hand_over(chart);
        if !self.has_flux() {
            return events.iter().map(Event::to_string).collect();
        }
        self.until_flux_rests(chart);

        let real = self.config_maps().into_iter().map(|map| Running {
            namespace: text(&map["metadata"]["namespace"]),
            release: text(&map["data"]["release"]),
            revision: text(&map["data"]["revision"]),
            values: serde_json::from_str(&text(&map["data"]["values"])).unwrap(),
            is_kept: uids.contains(&text(&map["metadata"]["uid"])),
        });
        let predicted = self.predicted().map(|(release, workload)| Running {
            namespace: workload.namespace.clone(),
            release: release.to_owned(),
            revision: workload.revision.to_string(),
            values: with_default(&workload.values),
            is_kept: model_uids.contains(&workload.uid) || remains.iter().any(|it| it == release),
        });
        assert_eq!(sorted(real), sorted(predicted), "Flux (left) and the model (right) differ after {chart}");
        for (workload, now) in self.pod_uids() {
            let is_same = pods.get(&workload).is_none_or(|before| *before == now);
            assert!(is_same && !now.is_empty(), "{workload:?} has lost its Pods with {chart}");
        }

        assert_eq!(self.refusal().map(|message| understood(&message)), self.model.refusal().map(essence));
        events.iter().map(Event::to_string).collect()
    }

    /// Waits until Flux has installed or refused `chart`, or can only wait for Pods that are not ready.
    fn until_flux_rests(&self, chart: &str) {
        let slow = self.model.workloads().filter(|it| !self.remote.is_ready(it));
        let slow: Vec<String> = slow.filter_map(pods::image).collect();
        if slow.is_empty() {
            let what = format!("Flux has installed or refused {chart}");
            return self.until(&what, || self.is_settled() || self.refusal().is_some());
        }
        self.until(&format!("there are Pods with {slow:?}"), || {
            let pods = self.pods();
            slow.iter().all(|image| pods.iter().any(|pod| pod["spec"]["containers"][0]["image"] == *image))
        });
        self.until_reports_agree();
    }

    /// Gives a bootstrap chart to Flux and to the model, and waits until Flux has deleted each workload that the model
    /// uninstalls. What runs afterwards depends on a race. Returns the events of the model.
    pub fn install_until_deleted(&mut self, chart: &str) -> Vec<String> {
        let before = self.config_maps();
        let events = self.hand_over(chart);
        for event in &events {
            let Event::Uninstalled(workload, _) = event else { continue };
            let map = before.iter().find(|map| map["data"]["release"] == *workload.helm_release).unwrap();
            let uid = text(&map["metadata"]["uid"]);
            self.until(&format!("Flux has {event}"), || !self.workload_uids().contains(&uid));
        }
        events.iter().map(Event::to_string).collect()
    }

    /// Creates the objects that `bootstrap` prints for `target`, with `chart` instead of its newest one. Then continues as
    /// [`Self::install`].
    pub fn connect(&mut self, target: &str, chart: &str) -> Vec<String> {
        self.apply_bootstrap(target, &json!({ "suspend": true }));
        self.install(chart)
    }

    /// Creates the objects that `bootstrap` prints for `target`. `source` is merged into the spec of the OCIRepository.
    pub fn apply_bootstrap(&self, target: &str, source: &Value) {
        let mut command = test_support::program::program();
        command.args([
            "bootstrap",
            &format!("{}/{target}", self.namespace),
            "--flux-namespace",
            self.namespace,
        ]);
        let printed =
            command.arg("--kubeconfig").arg(self.servers.cluster.kubeconfig(ADMIN)).output().unwrap();
        assert!(printed.status.success(), "{printed:?}");
        for mut object in documents(&String::from_utf8(printed.stdout).unwrap()) {
            let kind = text(&object["kind"]);
            if kind == "OCIRepository" {
                json_patch::merge(&mut object["spec"], source);
            }
            self.send(Method::POST, &collection(&kind, self.namespace), &object);
        }
    }

    /// Applies all that `bootstrap --agent` prints, and starts the agent with the printed arguments and accounts.
    pub fn connect_with_agent(&self, target: &str) -> Process {
        self.connect_with_flags(target, &[])
    }

    /// As [`Self::connect_with_agent`], with more flags of `bootstrap`.
    pub fn connect_with_flags(&self, target: &str, flags: &[&str]) -> Process {
        let folder = test_bed::folder("agent");
        let save = |name: &str, text: &str| {
            std::fs::write(folder.join(name), text).unwrap();
            folder.join(name).display().to_string()
        };
        let manifests = self.solar(&[&["bootstrap", target, "--agent"], flags].concat());
        self.kubectl(&["apply", "-f", &save("bootstrap.yaml", &manifests)]);
        self.kubectl(&[
            "apply",
            "-f",
            &save("secret.yaml", &self.solar(&["agent-account", target, "--secret"])),
        ]);
        let secret: k8s_openapi::api::core::v1::Secret = serde_json::from_value(self.send(
            Method::GET,
            &format!("/api/v1/namespaces/{}/secrets/solar-agent", self.namespace),
            &Value::Null,
        ))
        .unwrap();
        let management = String::from_utf8(secret.data.unwrap()["kubeconfig"].0.clone()).unwrap();
        // There are no nodes, so this process stands in for the pod.
        let path = format!("/api/v1/namespaces/{}/serviceaccounts/solar-agent/token", self.namespace);
        let mut of_pod: Value = serde_saphyr::from_str(&management).unwrap();
        of_pod["users"][0]["user"]["token"] =
            self.send(Method::POST, &path, &json!({ "spec": {} }))["status"]["token"].take();
        let deployment = documents(&manifests).into_iter().find(|it| it["kind"] == "Deployment").unwrap();
        let management = save("kubeconfig", &management);
        let arguments =
            deployment["spec"]["template"]["spec"]["containers"][0]["args"].as_array().unwrap().iter();
        let arguments = arguments.map(|it| text(it).replace("/etc/solar-agent/kubeconfig", &management));
        let agent =
            Process::new(Path::new(env!("CARGO_BIN_EXE_solar-controller")), &folder.join("agent.log"));
        let agent = agent.args(arguments).env("KUBECONFIG", save("pod", &of_pod.to_string()));
        agent.start();
        agent
    }

    /// Runs a command of the program for the namespace, and returns its output.
    pub fn solar(&self, arguments: &[&str]) -> String {
        let mut command = test_support::program::program();
        command.args(arguments).args(["-n", self.namespace, "--flux-namespace", self.namespace]);
        let printed =
            command.arg("--kubeconfig").arg(self.servers.cluster.kubeconfig(ADMIN)).output().unwrap();
        assert!(printed.status.success(), "{}", String::from_utf8_lossy(&printed.stderr));
        String::from_utf8(printed.stdout).unwrap()
    }

    /// Runs a line of a pipeline in `repository`, with access to the cluster and the registry. Returns its exit code and output.
    pub fn pipeline(
        &self,
        repository: &test_support::repository::Repository,
        line: &str,
    ) -> (Option<i32>, String) {
        let mut command = repository.command("bash");
        command
            .args(["-o", "pipefail", "-c", line])
            .env("KUBECONFIG", self.servers.cluster.kubeconfig(ADMIN));
        command
            .env("HTTP_PROXY", format!("http://{}", self.servers.registry.host()))
            .env("NO_PROXY", "127.0.0.1");
        let ran = command.output().unwrap();
        (ran.status.code(), String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap())
    }

    /// Runs a command from the message of a refusal. It must succeed.
    pub fn obey(&self, program: &str) {
        let message = self.refusal().unwrap();
        let line = message.rsplit_once(&format!("{program} ")).unwrap().1.split('`').next().unwrap();
        let arguments = shlex::split(line).unwrap();
        if program == "kubectl" {
            return self.kubectl(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
        }
        let mut command = test_support::program::program();
        let ran = command
            .args(arguments)
            .arg("--kubeconfig")
            .arg(self.servers.cluster.kubeconfig(ADMIN))
            .output()
            .unwrap();
        assert!(ran.status.success(), "{ran:?}");
    }

    /// Runs `rollout ACTION` for the Release `web`, and returns its exit code and output.
    pub fn rollout(&self, action: &str) -> (Option<i32>, String) {
        let mut command = test_support::program::program();
        command
            .args(["rollout", action, "web", "-n", self.namespace])
            .args((action == "status").then_some("--timeout=3m"));
        let ran = command.arg("--kubeconfig").arg(self.servers.cluster.kubeconfig(ADMIN)).output().unwrap();
        (ran.status.code(), String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap())
    }

    /// Waits until the condition `Installed` of an object has this reason for its current spec. Returns the message.
    pub fn until_installed_is(&self, kind: &str, name: &str, reason: &str) -> String {
        self.until_condition(kind, name, "Installed", reason)
    }

    /// Waits until a condition of an object has this reason for its current spec. Returns the message.
    pub fn until_condition(&self, kind: &str, name: &str, type_: &str, reason: &str) -> String {
        let mut message = String::new();
        self.until(&format!("{type_} of {kind} {name} is {reason}"), || {
            let object = self.get(kind, name);
            let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
            let Some(found) = conditions.find(|it| it["type"] == type_) else { return false };
            message = text(&found["message"]);
            found["reason"] == reason && found["observedGeneration"] == object["metadata"]["generation"]
        });
        message
    }

    /// Waits until `count` workloads have the value `message`.
    pub fn until_running(&self, count: usize, message: &str) {
        self.until(&format!("{count} workloads have the message {message}"), || {
            let values = self.config_maps().into_iter().map(|map| text(&map["data"]["values"]));
            values.filter(|values| values.contains(&format!(r#""message":"{message}""#))).count() == count
        });
    }

    /// Waits until at least `count` HelmReleases are ready.
    #[allow(clippy::disallowed_methods, reason = "the sleep is the pause between two polls")]
    pub fn until_ready_helm_releases(&self, count: usize) {
        self.until(&format!("{count} HelmReleases are ready"), || {
            // More frequent lists of this size would slow Flux down.
            std::thread::sleep(std::time::Duration::from_secs(1));
            self.list("HelmRelease").into_iter().filter(is_ready).count() >= count
        });
    }

    /// Waits until `count` HelmReleases report that their chart has failed.
    pub fn until_broken(&self, count: usize) {
        self.until(&format!("{count} workloads are broken"), || {
            let conditions =
                self.list("HelmRelease").into_iter().map(|it| it["status"]["conditions"].to_string());
            conditions.filter(|conditions| conditions.contains("broken on purpose")).count() == count
        });
    }

    fn hand_over(&mut self, chart: &str) -> Vec<Event> {
        let (url, tag) = chart.rsplit_once(':').unwrap();
        let (digest, tgz) = self.remote.chart(url, tag).unwrap_or_else(|| panic!("{chart} does not exist"));
        let reference = if self.is_pinned {
            json!({ "semver": null, "semverFilter": null, "digest": digest })
        } else {
            // To Flux, the registry then has no other tag.
            json!({ "semver": ">=0.0.1", "semverFilter": format!("^{tag}$"), "digest": null })
        };
        self.edit("OCIRepository", "bootstrap", json!({ "suspend": false, "url": url, "ref": reference }));
        self.model.pin(self.is_pinned);
        (self.seen, self.followed) = (digest.clone(), digest);
        let events = self.model.install(&tgz, &self.remote);
        self.left_behind.extend(events.iter().filter_map(|event| match event {
            Event::LeftBehind(workload) => Some(workload.clone()),
            _ => None,
        }));
        events
    }

    /// Returns the workloads whose objects exist according to the model, with the names of their Helm releases.
    fn predicted(&self) -> impl Iterator<Item = (&str, &Workload)> {
        let running = self.model.helm_releases().map(|(name, workload)| (&*name.release_name, workload));
        let left_behind = self.left_behind.iter().map(|workload| (&*workload.helm_release, workload));
        running.chain(left_behind).chain(self.remains())
    }

    /// Returns the uninstalled workloads whose ConfigMap has stayed according to the model.
    pub fn remains(&self) -> impl Iterator<Item = (&str, &Workload)> {
        let remains = self.model.remains().filter(|(_, it)| it.keeps("ConfigMap"));
        remains.map(|(name, workload)| (&*name.release_name, workload))
    }

    /// Returns the version of the chart `gizmos` whose CRD the cluster has, and asserts that Flux and the model agree on it.
    pub fn gizmo_version(&self) -> String {
        let predicted =
            self.model.workloads().find(|it| it.chart == "gizmos").and_then(|it| it.crds.tag.clone());
        if self.has_flux() {
            let path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/gizmos.charts.test";
            let real = self.send(Method::GET, path, &Value::Null);
            let description = &real["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["description"];
            assert_eq!(
                description.as_str(),
                predicted.as_deref(),
                "Flux (left) and the model (right) differ"
            );
        }
        predicted.unwrap()
    }

    /// Returns whether every HelmRelease has installed the current chart of its OCIRepository.
    fn is_settled(&self) -> bool {
        // In this order, an OCIRepository is at least as new as the chart that contains it.
        let (releases, repositories) = (self.list("HelmRelease"), self.list("OCIRepository"));
        // A workload that was kept without a hand-over waits for its release chart for good.
        let has_owner = |release: &&Value| {
            let owner = &release["metadata"]["annotations"]["meta.helm.sh/release-name"];
            release["metadata"]["annotations"]["helm.sh/resource-policy"] != "keep"
                || releases.iter().any(|it| it["metadata"]["name"] == *owner)
        };
        releases.iter().filter(has_owner).all(|release| {
            let source =
                repositories.iter().find(|it| it["metadata"]["name"] == release["spec"]["chartRef"]["name"]);
            let digest = release["status"]["history"][0]["ociDigest"].as_str().unwrap_or("none");
            is_ready(release)
                && source.is_some_and(|it| {
                    is_ready(it) && text(&it["status"]["artifact"]["revision"]).ends_with(digest)
                })
        })
    }

    /// Returns the message with which the guard has refused the current chart.
    pub fn refusal(&self) -> Option<String> {
        let status = self.get("HelmRelease", "bootstrap")["status"].take();
        if status["lastAttemptedRevisionDigest"] != *self.followed {
            return None;
        }
        let version = status["lastAttemptedRevision"].as_str()?;
        let messages = status["conditions"].as_array()?.iter().filter_map(|it| it["message"].as_str());
        let mut current = messages.filter(|message| message.contains(version));
        current
            .find_map(|message| Some(message.split_once("Nothing was changed")?.1.lines().next()?.to_owned()))
    }

    fn config_maps(&self) -> Vec<Value> {
        let mut maps = self.items("/api/v1/configmaps?labelSelector=workload%3Dtrue");
        // Plain Helm does not add the label.
        maps.retain(|map| {
            map["metadata"]["labels"]["helm.toolkit.fluxcd.io/namespace"] == self.namespace
                || map["metadata"]["namespace"] == self.apps()
        });
        maps
    }

    fn workload_uids(&self) -> BTreeSet<String> {
        self.config_maps().iter().map(|map| text(&map["metadata"]["uid"])).collect()
    }

    /// Returns kind, name and UID of all objects that the charts have created.
    pub fn objects(&self) -> BTreeSet<String> {
        let own = ["HelmRelease", "OCIRepository", "ConfigMap"].map(|kind| (kind, self.list(kind)));
        let all = own.into_iter().chain([("ConfigMap", self.config_maps())]);
        let line = |kind, object: Value| {
            format!("{kind} {} {}", object["metadata"]["name"], object["metadata"]["uid"])
        };
        all.flat_map(|(kind, objects)| objects.into_iter().map(move |object| line(kind, object))).collect()
    }

    /// Returns the values with which Helm has rendered the ConfigMap `name`.
    pub fn values(&self, name: &str) -> Value {
        let map = self.config_maps().into_iter().find(|map| map["metadata"]["name"] == name).unwrap();
        serde_json::from_str(&text(&map["data"]["values"])).unwrap()
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Returns whether an object is Ready in its current generation, and is not being deleted.
fn is_ready(object: &Value) -> bool {
    let (metadata, status) = (&object["metadata"], &object["status"]);
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    metadata["deletionTimestamp"].is_null()
        && status["observedGeneration"] == metadata["generation"]
        && conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
}

/// Adds the default of the workload's chart as Helm does: a null removes it.
fn with_default(values: &Value) -> Value {
    let mut values = values.as_object().unwrap().clone();
    if values.entry(DEFAULT).or_insert(true.into()).is_null() {
        values.remove(DEFAULT);
    }
    values.into()
}

fn sorted(workloads: impl Iterator<Item = Running>) -> Vec<Running> {
    let mut workloads: Vec<_> = workloads.collect();
    workloads.sort_by(|a, b| (&a.namespace, &a.release).cmp(&(&b.namespace, &b.release)));
    workloads
}

/// Returns the identities in the command of the guard, by unique name.
/// Returns the kind of a refusal, and what its message names.
fn understood(message: &str) -> (&'static str, BTreeSet<String>) {
    let words: Vec<&str> = message.split([' ', '`']).collect();
    let after = |key: &str| words.windows(2).filter(|it| it[0] == key).map(|it| it[1].to_owned()).collect();
    if message.contains("under other names") {
        let stated = words.iter().filter_map(|word| word.strip_prefix("identity.solar.opendefense.cloud/"));
        ("other names", stated.map(str::to_owned).collect())
    } else if let Some((_, rest)) = message.split_once("the cluster runs version ") {
        ("lower version", rest.split('.').take(1).map(str::to_owned).collect())
    } else {
        ("no record", after("--identity"))
    }
}

/// As [`understood`], for a refusal of the model.
fn essence(refusal: &Refusal) -> (&'static str, BTreeSet<String>) {
    match refusal {
        Refusal::OtherNames(running) => {
            ("other names", running.iter().map(|(name, it)| format!("{name}={it}")).collect())
        }
        Refusal::LowerVersion(running) => ("lower version", [running.to_string()].into()),
        Refusal::NoRecord(missing) => ("no record", missing.values().cloned().collect()),
    }
}
