//! A Kubernetes API server with etcd, the garbage collector and the namespace controller, and optionally with Pods.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

use kube::config::{AuthInfo, KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use rcgen::KeyPair;
use serde_json::json;

use crate::kubelet::Kubelet;
use crate::pki::{Authority, Signer};
use crate::process::{Process, free_port};
use crate::{guardian, tools};

/// The name of the cluster administrator.
pub const ADMIN: &str = "admin";
/// The issuer of service account tokens.
const ISSUER: &str = "https://localhost";
/// The controllers that finish deletions.
const DELETING: &str = "garbage-collector-controller,namespace-controller";
/// The controller that issues tokens that never expire.
const TOKENS: &str = "serviceaccount-token-controller";
/// The controllers that create Pods.
const WORKLOADS: &str =
    "deployment-controller,replicaset-controller,statefulset-controller,daemonset-controller,job-controller";

/// Options for a [`Cluster`].
#[derive(Debug)]
pub struct Builder {
    users: Vec<(String, Vec<String>)>,
    flags: Vec<String>,
    controllers: bool,
    pods: bool,
    tokens: bool,
}

impl Builder {
    /// Adds a user with a token. Without groups or role bindings the user has almost no permissions.
    pub fn user(mut self, name: &str, groups: &[&str]) -> Self {
        self.users.push((name.to_owned(), groups.iter().map(|group| (*group).to_owned()).collect()));
        self
    }

    /// Adds a flag of kube-apiserver.
    pub fn flag(mut self, flag: &str) -> Self {
        self.flags.push(flag.to_owned());
        self
    }

    /// Also runs the garbage collector and the namespace controller.
    pub fn with_controllers(mut self) -> Self {
        self.controllers = true;
        self
    }

    /// As [`Self::with_controllers`]. Deployments, StatefulSets, DaemonSets and Jobs also get Pods, which
    /// [`Cluster::kubelet`] plays.
    pub fn with_pods(mut self) -> Self {
        self.pods = true;
        self.with_controllers()
    }

    /// Also runs the controller that puts tokens into the Secrets of ServiceAccounts.
    pub fn with_tokens(mut self) -> Self {
        self.tokens = true;
        self
    }

    /// Starts the processes and waits until the API server is ready. Returns `None` if a program is missing.
    ///
    /// # Panics
    /// If a process does not start. With `CI=true`, also if a program is missing.
    pub fn start(self) -> Option<Cluster> {
        let has_pods = self.pods;
        let mut cluster = Cluster::new(self)?;
        cluster.start_etcd();
        cluster.start_api();
        if cluster.has_controllers {
            cluster.start_controllers();
        }
        cluster.kubelet = has_pods.then(|| Kubelet::start(cluster.config(ADMIN)));
        Some(cluster)
    }
}

/// A Kubernetes API server. Its processes can be stopped and restarted; they keep their data and ports.
#[derive(Debug)]
pub struct Cluster {
    folder: PathBuf,
    port: u16,
    etcd_port: u16,
    controllers_port: u16,
    users: Vec<String>,
    has_controllers: bool,
    accounts: Signer,
    kubelet: Option<Kubelet>,
    /// etcd. Use [`Self::start_etcd`] to start it and wait until it is ready.
    pub etcd: Process,
    /// kube-apiserver. Use [`Self::start_api`] to start it and wait until it is ready.
    pub api: Process,
    /// kube-controller-manager with only the controllers that the [`Builder`] has asked for. Use
    /// [`Self::start_controllers`] to start it and wait until it is ready.
    pub controllers: Process,
}

impl Cluster {
    /// Returns options for a cluster with the user [`ADMIN`] and without controllers.
    pub fn builder() -> Builder {
        let admin = (ADMIN.to_owned(), vec!["system:masters".to_owned()]);
        Builder { users: vec![admin], flags: Vec::new(), controllers: false, pods: false, tokens: false }
    }

    /// Returns the cluster that all tests of this process share, with controllers. Tests must not stop it. `None` if a
    /// program is missing.
    pub fn shared() -> Option<&'static Self> {
        static SHARED: OnceLock<Option<Cluster>> = OnceLock::new();
        crate::shared(&SHARED, || Self::builder().with_controllers().start())
    }

    fn new(builder: Builder) -> Option<Self> {
        let etcd = tools::tool("etcd")?;
        let api = tools::tool("kube-apiserver")?;
        let controllers = tools::tool("kube-controller-manager")?;
        let folder = guardian::folder("cluster");
        let authority = Authority::new(&folder);
        let (port, etcd_port, peer_port, controllers_port) =
            (free_port(), free_port(), free_port(), free_port());

        let tokens: Vec<String> = builder
            .users
            .iter()
            .map(|(name, groups)| format!("{},{name},{name},\"{}\"\n", token(name), groups.join(",")))
            .collect();
        fs::write(folder.join("tokens.csv"), tokens.concat()).expect("a writable folder");
        let pair = KeyPair::generate().expect("a key");
        let accounts = Signer::new(&pair, &json!({ "alg": "ES256", "typ": "JWT" }));
        fs::write(folder.join("accounts.key"), pair.serialize_pem()).expect("a writable folder");
        fs::write(folder.join("accounts.pub"), pair.public_key_pem()).expect("a writable folder");
        for (name, _) in &builder.users {
            let text = kubeconfig(port, &authority.certificate, name);
            fs::write(folder.join(format!("{name}.kubeconfig")), text).expect("a writable folder");
        }

        let etcd_url = format!("http://127.0.0.1:{etcd_port}");
        let peer_url = format!("http://127.0.0.1:{peer_port}");
        let etcd = Process::new(&etcd, &folder.join("etcd.log")).args([
            format!("--data-dir={}", folder.join("etcd").display()),
            format!("--listen-client-urls={etcd_url}"),
            format!("--advertise-client-urls={etcd_url}"),
            format!("--listen-peer-urls={peer_url}"),
            format!("--initial-advertise-peer-urls={peer_url}"),
            format!("--initial-cluster=default={peer_url}"),
            "--unsafe-no-fsync".to_owned(),
            "--log-level=warn".to_owned(),
        ]);
        let server = authority.server();
        let file = |name: &str| folder.join(name).display().to_string();
        let api = Process::new(&api, &folder.join("kube-apiserver.log"))
            .args([
                format!("--etcd-servers={etcd_url}"),
                format!("--secure-port={port}"),
                "--bind-address=127.0.0.1".to_owned(),
                format!("--tls-cert-file={}", server.certificate.display()),
                format!("--tls-private-key-file={}", server.key.display()),
                format!("--client-ca-file={}", authority.certificate.display()),
                format!("--token-auth-file={}", file("tokens.csv")),
                format!("--service-account-issuer={ISSUER}"),
                format!("--service-account-key-file={}", file("accounts.pub")),
                format!("--service-account-signing-key-file={}", file("accounts.key")),
                "--authorization-mode=RBAC".to_owned(),
                "--service-cluster-ip-range=10.0.0.0/24".to_owned(),
                // Otherwise pods wait for service accounts that no controller creates here.
                "--disable-admission-plugins=ServiceAccount".to_owned(),
            ])
            .args(builder.flags);
        let wanted = [(builder.controllers, DELETING), (builder.pods, WORKLOADS), (builder.tokens, TOKENS)];
        let mut names: Vec<_> = wanted.iter().filter(|(is, _)| *is).map(|(_, it)| *it).collect();
        let has_controllers = !names.is_empty();
        if !has_controllers {
            // A test may start the process later.
            names.push(DELETING);
        }
        let controllers = Process::new(&controllers, &folder.join("kube-controller-manager.log")).args([
            format!("--kubeconfig={}", file("admin.kubeconfig")),
            "--leader-elect=false".to_owned(),
            "--bind-address=127.0.0.1".to_owned(),
            format!("--secure-port={controllers_port}"),
            format!("--tls-cert-file={}", server.certificate.display()),
            format!("--tls-private-key-file={}", server.key.display()),
            format!("--controllers={}", names.join(",")),
            format!("--service-account-private-key-file={}", file("accounts.key")),
            // The default limits are for large shared clusters.
            "--kube-api-qps=500".to_owned(),
            "--kube-api-burst=1000".to_owned(),
            "--concurrent-namespace-syncs=20".to_owned(),
        ]);
        Some(Self {
            folder,
            port,
            etcd_port,
            controllers_port,
            users: builder.users.into_iter().map(|(name, _)| name).collect(),
            has_controllers,
            accounts,
            kubelet: None,
            etcd,
            api,
            controllers,
        })
    }

    /// Starts etcd if it is not running, and waits until it is healthy.
    pub fn start_etcd(&self) {
        let url = format!("http://127.0.0.1:{}", self.etcd_port);
        self.etcd.start_until(|| answers(|| Some(Config::new(url.parse().expect("a URL"))), "/health"));
    }

    /// Starts kube-apiserver if it is not running, and waits until it is ready.
    pub fn start_api(&self) {
        self.api.start_until(|| answers(|| Some(self.config(ADMIN)), "/readyz"));
    }

    /// Starts kube-controller-manager if it is not running, and waits until it is healthy.
    pub fn start_controllers(&self) {
        let healthy = || {
            let mut config = self.config(ADMIN);
            config.cluster_url =
                format!("https://127.0.0.1:{}", self.controllers_port).parse().expect("a URL");
            // The health endpoint needs no authentication.
            config.auth_info = AuthInfo::default();
            Some(config)
        };
        self.controllers.start_until(|| answers(healthy, "/healthz"));
    }

    /// Returns the kubelet, which decides what Pods do.
    ///
    /// # Panics
    /// Without [`Builder::with_pods`].
    pub fn kubelet(&self) -> &Kubelet {
        self.kubelet.as_ref().expect("a cluster with Pods")
    }

    /// Returns `https://127.0.0.1:<port>`.
    pub fn url(&self) -> String {
        format!("https://127.0.0.1:{}", self.port)
    }

    /// Returns the URL of etcd.
    pub fn etcd_url(&self) -> String {
        format!("http://127.0.0.1:{}", self.etcd_port)
    }

    /// Returns the folder with logs, certificates and data.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the path of a user's kubeconfig.
    ///
    /// # Panics
    /// If the cluster was created without this user.
    pub fn kubeconfig(&self, user: &str) -> PathBuf {
        assert!(self.users.iter().any(|known| known == user), "no user {user}");
        self.folder.join(format!("{user}.kubeconfig"))
    }

    /// Returns a service account token that expires after `seconds`. The API itself issues no token for less than ten
    /// minutes.
    pub fn short_token(&self, namespace: &str, name: &str, uid: &str, now: i64, seconds: i64) -> String {
        self.accounts.sign(&json!({
            "iss": ISSUER,
            "aud": [ISSUER],
            "sub": format!("system:serviceaccount:{namespace}:{name}"),
            "iat": now,
            "nbf": now,
            "exp": now + seconds,
            "kubernetes.io": { "namespace": namespace, "serviceaccount": { "name": name, "uid": uid } },
        }))
    }

    /// Returns the kube-rs configuration for a user. Retries are disabled, so tests see every response.
    pub fn config(&self, user: &str) -> Config {
        let file = Kubeconfig::read_from(self.kubeconfig(user)).expect("a kubeconfig");
        let mut config = wait(Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()))
            .expect("a kubeconfig that is complete");
        config.default_retry = false;
        config
    }

    /// Returns a client for [`ADMIN`]. It must be used in the runtime that creates it.
    pub fn client(&self) -> Client {
        Client::try_from(self.config(ADMIN)).expect("a client")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.kubelet = None;
        self.controllers.kill();
        self.api.kill();
        self.etcd.kill();
        if !thread::panicking() {
            fs::remove_dir_all(&self.folder).ok();
        }
    }
}

/// The servers listen only on loopback and exist only during a test, so predictable tokens are safe.
fn token(user: &str) -> String {
    format!("token-of-{user}")
}

fn kubeconfig(port: u16, authority: &Path, user: &str) -> String {
    let cluster =
        json!({ "server": format!("https://127.0.0.1:{port}"), "certificate-authority": authority });
    json!({
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "test",
        "contexts": [{ "name": "test", "context": { "cluster": "test", "user": user } }],
        "clusters": [{ "name": "test", "cluster": cluster }],
        "users": [{ "name": user, "user": { "token": token(user) } }],
    })
    .to_string()
}

/// Blocks on a future in a new thread, because the caller may be inside a runtime.
fn wait<F: Future<Output: Send> + Send>(future: F) -> F::Output {
    let run = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime").block_on(future)
    };
    thread::scope(|scope| scope.spawn(run).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Returns whether a GET returns 200 within a few seconds.
fn answers(config: impl FnOnce() -> Option<Config> + Send, path: &str) -> bool {
    wait(async {
        let Some(client) = config().and_then(|config| Client::try_from(config).ok()) else {
            return false;
        };
        let request = http::Request::get(path).body(Vec::new()).expect("a request");
        let answer = tokio::time::timeout(Duration::from_secs(5), client.request_text(request));
        matches!(answer.await, Ok(Ok(_)))
    })
}
