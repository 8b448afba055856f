//! The clusters, servers and programs that the reader of the tutorial has before its first command.

use std::convert::Infallible;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use serde_json::{Value, json};
use solar_controller::http::tls::{Certificate, CertificateFiles};
use test_bed::{ADMIN, Authority, Cluster, Generation, Guarded, Identity, Process, Registry, free_port};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use super::{PROGRAMS, Running, model};
use crate::consumers::flux;

/// The users of the registry. Both have the password `PASSWORD`.
const USERS: &str = "USER:$2y$05$abcdefghijklmnopqrstuuaVslPbz6udAQBKm5cfxXVM.psWYmgby\n\
                     READER:$2y$05$abcdefghijklmnopqrstuuaVslPbz6udAQBKm5cfxXVM.psWYmgby\n";
pub const FLUX_NAMESPACE: &str = "flux-system";
const AGENT: &str = "solar-agent";
const PROGRAM: &str = env!("CARGO_BIN_EXE_solar-controller");

/// A target cluster.
pub struct Edge {
    /// The name of its context, and of its Target.
    pub name: &'static str,
    pub cluster: Cluster,
}

pub struct Stage {
    pub management: Cluster,
    pub edges: [Edge; 2],
    /// The certificate of the CA of the registry and the Helm repository.
    pub authority: PathBuf,
    /// The reader's home and working directory.
    pub folder: PathBuf,
    /// Runs the Helm repository, and the connections to all servers.
    pub runtime: Runtime,
    pub registry: Registry,
    /// The host of the Helm repository.
    repository: String,
    /// source-controller and helm-controller, unless the latter is missing.
    flux: Option<[PathBuf; 2]>,
}

/// Waits until it is time to look at a cluster again. Returns `false` once the sender of `stopped` is dropped.
pub fn goes_on(stopped: &Receiver<()>) -> bool {
    stopped.recv_timeout(Duration::from_millis(200)) == Err(RecvTimeoutError::Timeout)
}

impl Stage {
    /// Returns `None` if a program is missing.
    pub fn start() -> Option<Self> {
        rustls::crypto::ring::default_provider().install_default().ok();
        let programs = [test_bed::tool("kubectl")?, test_bed::tool("helm")?, PROGRAM.into()];
        let (source_controller, crds) = (test_bed::tool("source-controller")?, test_bed::crds_of_flux()?);
        let folder = test_bed::folder("tutorial");
        fs::create_dir(folder.join("bin")).unwrap();
        for (program, name) in programs.iter().zip(PROGRAMS) {
            std::os::unix::fs::symlink(program, folder.join("bin").join(name)).unwrap();
        }
        let authority = Authority::new(&folder);
        let identity = authority.server();
        let registry = Registry::builder(Generation::Three).tls(&identity, None).htpasswd(USERS).start()?;
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let (management, [first, second]) = thread::scope(|scope| {
            let (runtime, crds) = (&runtime, &crds);
            let edges =
                ["edge-1", "edge-2"].map(|name| scope.spawn(move || Edge::start(name, crds, runtime)));
            (Cluster::builder().with_tokens().start(), edges.map(|it| it.join().unwrap()))
        });
        let stage = Self {
            management: management?,
            edges: [first?, second?],
            authority: authority.certificate,
            repository: serve(&runtime, folder.join("public"), identity),
            folder,
            runtime,
            registry,
            flux: test_bed::optional_tool("helm-controller").map(|it| [source_controller, it]),
        };
        stage.write_kubeconfig();
        stage.succeeds(
            "helm create podinfo && helm package podinfo --version 6.7.1 -d public/podinfo && \
             helm repo index public/podinfo --url https://stefanprodan.github.io/podinfo",
            "podinfo.log",
        );
        Some(stage)
    }

    fn write_kubeconfig(&self) {
        let edges = self.edges.iter().map(|edge| (edge.name, &edge.cluster));
        let (mut clusters, mut users, mut contexts) = (Vec::new(), Vec::new(), Vec::new());
        for (name, cluster) in edges.chain([("management", &self.management)]) {
            let own = kubeconfig(cluster);
            clusters.push(json!({ "name": name, "cluster": own["clusters"][0]["cluster"] }));
            users.push(json!({ "name": name, "user": own["users"][0]["user"] }));
            contexts.push(json!({ "name": name, "context": { "cluster": name, "user": name } }));
        }
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "management",
            "clusters": clusters, "users": users, "contexts": contexts,
        });
        self.save("kubeconfig", &config.to_string());
    }

    fn with_own_hosts(&self, text: &str) -> String {
        text.replace("registry.example.com", &self.registry.host())
            .replace("stefanprodan.github.io", &self.repository)
    }

    /// Writes a file in the reader's folder, and returns its path.
    pub fn save(&self, name: &str, content: &str) -> PathBuf {
        let file = self.folder.join(name);
        fs::write(&file, self.with_own_hosts(content)).unwrap();
        file
    }

    /// Starts `line` in the reader's shell. Its output goes to the file `log`.
    pub fn spawn(&self, line: &str, log: &str) -> Running {
        let output = self.folder.join(log);
        let file = File::create(&output).unwrap();
        let path = format!("{}:{}", self.folder.join("bin").display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("bash");
        command.args(["-o", "pipefail", "-c", &self.with_own_hosts(line)]).current_dir(&self.folder);
        command.env_clear().env("PATH", path).env("HOME", &self.folder);
        command.env("KUBECONFIG", self.folder.join("kubeconfig"));
        command.env("SSL_CERT_FILE", &self.authority).env("SOLAR_REGISTRY_CA_FILE", &self.authority);
        // The default ports of `run` may be in use.
        command.envs(["HEALTH", "METRICS", "DEBUG"].map(|it| (format!("SOLAR_{it}_BIND_ADDRESS"), "off")));
        command.stdin(Stdio::null()).stdout(file.try_clone().unwrap()).stderr(file);
        Running { child: Guarded::spawn(&mut command), output }
    }

    /// As [`Self::spawn`], for a line that must succeed.
    pub fn succeeds(&self, line: &str, log: &str) {
        let mut running = self.spawn(line, log);
        assert!(running.child.wait().success(), "{line}: {}", running.printed());
    }

    /// Runs Flux on `edge`, and the agent once `connect` has deployed it, until the sender of `stopped` is dropped.
    pub fn play(&self, edge: &Edge, stopped: &Receiver<()>) {
        let client = self.runtime.block_on(async { edge.cluster.client() });
        let deployments = Api::<Deployment>::namespaced(client.clone(), FLUX_NAMESPACE);
        let deployment = loop {
            if !goes_on(stopped) {
                return;
            }
            if let Some(deployment) = self.runtime.block_on(deployments.get_opt(AGENT)).unwrap() {
                break deployment;
            }
        };
        let Some(programs) = &self.flux else { return model::play(self, edge, &client, stopped) };
        let [source_controller, helm_controller] = self.flux(edge, programs);
        let arguments = deployment.spec.template.spec.unwrap().containers.remove(0).args.unwrap();
        let agent = self.agent(edge, &client, &arguments, &edge.cluster.folder().join("agent.log"));
        let processes = [source_controller, helm_controller, agent];
        processes.iter().for_each(Process::start);
        while goes_on(stopped) {
            for process in &processes {
                assert!(process.is_running(), "{}", process.log());
            }
        }
    }

    /// Returns the processes of source-controller and helm-controller for `edge`, which have not started yet.
    pub fn flux(&self, edge: &Edge, [source_controller, helm_controller]: &[PathBuf; 2]) -> [Process; 2] {
        let folder = edge.cluster.folder();
        let address = || format!("127.0.0.1:{}", free_port());
        let controller = |program: &Path, log: &str| {
            Process::new(program, &folder.join(log))
                .env("KUBECONFIG", edge.cluster.kubeconfig(ADMIN))
                .env("RUNTIME_NAMESPACE", FLUX_NAMESPACE)
                .env("HOME", folder)
                .env("SSL_CERT_FILE", &self.authority)
                .args([format!("--metrics-addr={}", address()), format!("--health-addr={}", address())])
        };
        let (storage, served) = (folder.join("storage"), address());
        fs::create_dir(&storage).unwrap();
        let source_controller = controller(source_controller, "source-controller.log").args([
            format!("--storage-path={}", storage.display()),
            format!("--storage-addr={served}"),
            format!("--storage-adv-addr={served}"),
        ]);
        [source_controller, controller(helm_controller, "helm-controller.log")]
    }

    /// Returns a process with the arguments, the Secret and the ServiceAccount of the agent's Pod.
    pub fn agent(&self, edge: &Edge, client: &kube::Client, arguments: &[String], log: &Path) -> Process {
        let secrets = Api::<Secret>::namespaced(client.clone(), FLUX_NAMESPACE);
        let secret = self.runtime.block_on(secrets.get(AGENT)).unwrap().data.unwrap();
        let (mounted, own) = (log.with_extension("mounted.kubeconfig"), log.with_extension("pod.kubeconfig"));
        fs::write(&mounted, &secret["kubeconfig"].0).unwrap();
        let path = format!("/api/v1/namespaces/{FLUX_NAMESPACE}/serviceaccounts/{AGENT}/token");
        let token = self.runtime.block_on(flux::post(client, &path, &json!({ "spec": {} }))).unwrap();
        let mut config = kubeconfig(&edge.cluster);
        config["users"][0]["user"] = json!({ "token": token["status"]["token"] });
        fs::write(&own, config.to_string()).unwrap();
        let arguments =
            arguments.iter().map(|it| it.replace("/etc/solar-agent/kubeconfig", mounted.to_str().unwrap()));
        Process::new(Path::new(PROGRAM), log).args(arguments).env("KUBECONFIG", own)
    }
}

impl Edge {
    /// Starts a cluster with the namespace of Flux, and the CRDs in `files`.
    pub fn start(name: &'static str, files: &[PathBuf], runtime: &Runtime) -> Option<Self> {
        let cluster = Cluster::builder().with_pods().start()?;
        runtime.block_on(async {
            let client = cluster.client();
            let read = |file| serde_saphyr::from_str(&fs::read_to_string(file).unwrap()).unwrap();
            let crds: Vec<Value> = files.iter().map(read).collect();
            futures::future::join_all(crds.iter().map(|crd| flux::define(&client, crd))).await;
            let namespace = json!({ "metadata": { "name": FLUX_NAMESPACE } });
            flux::post(&client, "/api/v1/namespaces", &namespace).await.unwrap();
        });
        Some(Self { name, cluster })
    }
}

fn kubeconfig(cluster: &Cluster) -> Value {
    serde_json::from_slice(&fs::read(cluster.kubeconfig(ADMIN)).unwrap()).unwrap()
}

/// Serves the files in `folder` over HTTPS until `runtime` is dropped. Returns the host.
fn serve(runtime: &Runtime, folder: PathBuf, Identity { certificate, key }: Identity) -> String {
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let host = listener.local_addr().unwrap().to_string();
    let answer = move |request: http_server::Request| {
        let file = fs::read(folder.join(request.uri().path().trim_start_matches('/')));
        let response = http::Response::builder().status(if file.is_ok() { 200 } else { 404 });
        let response = response.body(Full::new(Bytes::from(file.unwrap_or_default()))).unwrap();
        std::future::ready(Ok::<_, Infallible>(response))
    };
    runtime.spawn(async move {
        let tls = Certificate::load(CertificateFiles { certificate, key }).unwrap().acceptor();
        let (limits, never) = (http_server::Limits::default(), std::future::pending());
        http_server::serve_wrapped(listener, limits, |it| tls.accept(it), || answer.clone(), never).await;
    });
    host
}
