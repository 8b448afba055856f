//! The public interface of the server.

use std::{
    fmt,
    path::{Path, PathBuf},
    sync::Arc,
};

use jiff::Timestamp;
use serde_json::Value;

use crate::{
    clock::{Clock, SystemClock},
    disk::{self, StorageError, Torn},
    faults::{FaultPlan, FaultRule},
    http::{self, EmbeddedService},
    inner::{Inner, lock},
    install::install,
    log::{RequestLog, RequestRecord},
    ops::Failure,
    request::{RequestInfo, Verb},
    resource::Resource,
    status::ApiError,
    store::{
        State,
        object::{Key, Object},
        table::{Cut, Table},
    },
};

/// An in-memory Kubernetes API server.
///
/// It needs no thread, task or socket until [`Server::serve`]. Clones are cheap and share everything. The content is
/// lost when the last clone, client and watch is dropped, unless [`Builder::open`] created the server.
#[derive(Clone)]
pub struct Server {
    inner: Arc<Inner>,
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

/// Settings of a [`Server`].
pub struct Builder {
    clock: Arc<dyn Clock>,
    seed: u64,
    faults: FaultPlan,
    log_capacity: usize,
    watch_window: usize,
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("seed", &self.seed)
            .field("watch_window", &self.watch_window)
            .finish_non_exhaustive()
    }
}

impl Default for Builder {
    fn default() -> Self {
        Self {
            clock: Arc::new(SystemClock),
            seed: 0,
            faults: FaultPlan::new(),
            log_capacity: 10_000,
            watch_window: 4_096,
        }
    }
}

impl Builder {
    /// The source of wall-clock time. Default: the machine's clock.
    pub fn clock(mut self, clock: Arc<dyn Clock>) -> Self {
        self.clock = clock;
        self
    }

    /// The seed of uids and generated names. Default: 0. Equal seeds and equal requests give equal responses.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = seed;
        self
    }

    /// The faults to inject. Default: none.
    pub fn faults(mut self, faults: FaultPlan) -> Self {
        self.faults = faults;
        self
    }

    /// The number of requests that the log keeps. Default: 10,000. The counters include all requests.
    pub fn request_log_capacity(mut self, requests: usize) -> Self {
        self.log_capacity = requests;
        self
    }

    /// The number of changes per kind that watches and paged lists can go back. Default: 4,096, but at most 64 MiB of
    /// objects per kind. Requests for older resource versions get error 410.
    pub fn watch_window(mut self, changes: usize) -> Self {
        self.watch_window = changes.max(1);
        self
    }

    /// Creates a server with the namespaces `default` and `kube-system`.
    pub fn build(self) -> Server {
        let state = State::new(self.seed, self.watch_window);
        let server = self.with_state(state);
        for name in ["default", "kube-system"] {
            let namespace = serde_json::json!({
                "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name },
            });
            // A new server accepts any namespace; if not, the first request would fail.
            let _ = server.install(namespace);
        }
        server
    }

    /// Opens the file `path`, or creates it, and keeps all objects in it.
    ///
    /// Each write is in the file before its response is sent. If the process is killed, only writes without a response
    /// can be lost. After a power failure more can be missing, because the server does not wait for the disk.
    ///
    /// Resource versions continue after a restart, and uids are never reused, whatever the seed. Watches and pages from
    /// before the restart get error 410. If a write to the file fails, this request and all later ones get error 500,
    /// and all watches break. The file is rewritten when it is opened, and when most of it is outdated.
    ///
    /// The caller must ensure that only one server uses the file.
    ///
    /// # Errors
    /// When the file cannot be read or written, or when it is damaged. A damaged file stays unchanged. An incomplete
    /// record at its end is not an error: it is cut off and reported in [`Opened::torn`].
    pub fn open(self, path: impl AsRef<Path>) -> Result<Opened, StorageError> {
        let path = path.as_ref();
        let unfinished = Some(disk::unfinished(path)).filter(|new| new.exists());
        let (server, fresh, torn) = match disk::load(path, self.seed, self.watch_window)? {
            Some(loaded) => (self.with_state(loaded.state), false, loaded.torn),
            None => (self.build(), true, None),
        };
        server.inner.with(|state| state.start_journal(path))?;
        Ok(Opened { server, fresh, torn, unfinished })
    }

    fn with_state(self, state: State) -> Server {
        let log = RequestLog::new(self.log_capacity);
        Server { inner: Arc::new(Inner::new(state, self.clock, self.faults, log)) }
    }
}

/// A server that keeps its objects on disk.
#[derive(Debug)]
pub struct Opened {
    /// The server.
    pub server: Server,
    /// Whether the file is new.
    pub fresh: bool,
    /// An incomplete record that was cut off the end of the file. Report it to the user.
    pub torn: Option<Torn>,
    /// A temporary file that was removed: a killed process had not finished rewriting the log. Its content is also in
    /// the log, unless the log was deleted.
    pub unfinished: Option<PathBuf>,
}

/// Why [`Server::install`] rejected an object.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{code} {reason}: {message}")]
pub struct InstallError {
    /// The HTTP code that a request would get.
    pub code: u16,
    /// `reason` of the `Status`.
    pub reason: String,
    /// `message` of the `Status`.
    pub message: String,
}

impl From<ApiError> for InstallError {
    fn from(error: ApiError) -> Self {
        Self { code: error.code, reason: error.reason, message: error.message }
    }
}

impl From<Failure> for InstallError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Api(error) => (*error).into(),
            Failure::Fenced => ApiError::new(403, "Forbidden", "the actor is fenced").into(),
        }
    }
}

impl Server {
    /// Settings for a new server.
    pub fn builder() -> Builder {
        Builder::default()
    }

    /// A client with the actor name `client`. Must be called in a tokio runtime, where the client starts a worker task.
    pub fn client(&self, default_namespace: &str) -> kube::Client {
        self.client_for("client", default_namespace)
    }

    /// A client with an actor name, by which faults, the request log and [`Self::fence`] distinguish clients.
    pub fn client_for(&self, actor: &str, default_namespace: &str) -> kube::Client {
        kube::Client::new(self.service_for(actor), default_namespace)
    }

    /// The server as a [`tower::Service`], for clients with additional layers.
    pub fn service(&self) -> EmbeddedService {
        self.service_for("client")
    }

    /// Like [`Self::service`], with an actor name.
    pub fn service_for(&self, actor: &str) -> EmbeddedService {
        EmbeddedService::new(self.inner.clone(), actor)
    }

    /// Serves HTTP/1.1 until `shutdown` completes. Then it closes all connections and the port.
    ///
    /// The header `x-actor` sets the actor name of a request; the default is `http`. Operations run on tokio's blocking
    /// threads, so that a slow one does not delay the others. When the process has no free file descriptor for a
    /// connection, the server tries again.
    ///
    /// # Errors
    /// Currently none.
    pub async fn serve(
        &self,
        listener: tokio::net::TcpListener,
        shutdown: impl Future<Output = ()> + Send,
    ) -> std::io::Result<()> {
        http::serve(self.inner.clone(), listener, shutdown).await;
        Ok(())
    }

    /// A kubeconfig for a server at `url`, such as `http://127.0.0.1:7443`.
    pub fn kubeconfig(&self, url: &str) -> String {
        format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: embedded\nclusters:\n- name: embedded\n  cluster:\n    \
             server: {}\ncontexts:\n- name: embedded\n  context:\n    cluster: embedded\n    namespace: default\n    \
             user: embedded\nusers:\n- name: embedded\n  user: {{}}\n",
            Value::from(url)
        )
    }

    /// Replaces the plan of faults.
    pub fn set_faults(&self, faults: FaultPlan) {
        *lock(&self.inner.faults) = faults;
    }

    /// Appends a rule to the plan of faults.
    pub fn add_fault(&self, rule: FaultRule) {
        lock(&self.inner.faults).push(rule);
    }

    /// Refuses all requests of an actor from now on, including those in progress, and breaks its watches.
    pub fn fence(&self, actor: &str) {
        self.inner.with(|state| {
            state.fenced.insert(actor.into());
            state.cut(Cut::Broken, &|info| *info.actor == *actor);
        });
    }

    /// Breaks the connections of all open watches that `pick` selects. Returns their number.
    pub fn cut_watches(&self, pick: impl Fn(&RequestInfo) -> bool) -> usize {
        self.inner.with(|state| state.cut(Cut::Broken, &pick))
    }

    /// Ends all open watches that `pick` selects with an error event 410. Returns their number.
    pub fn expire_watches(&self, pick: impl Fn(&RequestInfo) -> bool) -> usize {
        self.inner.with(|state| state.cut(Cut::Gone, &pick))
    }

    /// Drops the history: older resource versions and continue tokens get error 410.
    pub fn compact(&self) {
        self.inner.with(|state| {
            let revision = state.revision;
            state.tables.values_mut().for_each(|t| t.compact(revision));
        });
    }

    /// Serves the oldest request that [`Fault::Hold`](crate::Fault::Hold) stopped; returns `false` if there is none.
    /// The client gets the response if it still waits.
    pub fn release_held(&self) -> bool {
        let held = lock(&self.inner.held).pop_front();
        held.map(|serve| serve(&self.inner)).is_some()
    }

    /// The number of held requests.
    pub fn held(&self) -> usize {
        lock(&self.inner.held).len()
    }

    /// The latest requests, in order of arrival.
    pub fn requests(&self) -> Vec<RequestRecord> {
        lock(&self.inner.log).records()
    }

    /// The number of requests with a verb for a resource, by its plural name. An empty name counts the requests for
    /// other paths and for unknown resources.
    pub fn count_requests(&self, verb: Verb, resource: &str) -> u64 {
        lock(&self.inner.log).count(verb, resource)
    }

    /// The time on the server's clock.
    pub fn now(&self) -> Timestamp {
        self.inner.now()
    }

    /// The number of all requests.
    pub fn request_count(&self) -> u64 {
        lock(&self.inner.log).total()
    }

    /// Clears the request log and its counters.
    pub fn reset_requests(&self) {
        lock(&self.inner.log).reset();
    }

    /// Waits until a write to disk fails, and returns the reason. From then on, every request gets error 500. Never
    /// completes for a server without a file.
    pub async fn storage_failed(&self) -> String {
        self.inner.storage_failure.wait().await.clone()
    }

    /// The latest resource version.
    pub fn resource_version(&self) -> u64 {
        self.inner.with(|state| state.revision)
    }

    /// Creates a CRD or replaces its spec.
    pub fn apply_crd(&self, crd: impl serde::Serialize) -> Result<(), InstallError> {
        let crd = serde_json::to_value(crd).map_err(|e| ApiError::bad_request(e.to_string()))?;
        self.install(crd)
    }

    /// Creates an object, or replaces it together with its status. This is not a request: it meets no faults and is not
    /// logged.
    pub fn install(&self, object: impl Into<Value>) -> Result<(), InstallError> {
        let Value::Object(object) = object.into() else {
            return Err(ApiError::bad_request("not an object").into());
        };
        install(&self.inner, object)?;
        match self.inner.storage_failure.get() {
            Some(why) => Err(ApiError::new(500, "InternalError", why).into()),
            None => Ok(()),
        }
    }

    /// A stored object in its storage version. `namespace` is empty for cluster-scoped kinds.
    ///
    /// `kind` is a kind or plural name, such as `Widget` or `widgets`. If several groups have it, append the group:
    /// `Widget.example.com`. Otherwise the first group in alphabetical order is used. The same applies to
    /// [`Self::objects`] and [`Self::count`].
    pub fn get_object(&self, kind: &str, namespace: &str, name: &str) -> Option<Value> {
        let key = Key::new(namespace, name);
        let object = self.inner.with(|state| find(state, kind)?.get(&key).cloned())?;
        Some(Value::Object(object.parse()))
    }

    /// The stored objects of a kind (or plural name), ordered by namespace and name.
    pub fn objects(&self, kind: &str) -> impl Iterator<Item = Value> + use<> {
        let objects: Vec<Arc<Object>> =
            self.inner.with(|state| find(state, kind).into_iter().flat_map(|t| t.iter().cloned()).collect());
        objects.into_iter().map(|o| Value::Object(o.parse()))
    }

    /// The resource versions of [`Self::objects`]. It parses none of them.
    pub fn resource_versions(&self, kind: &str) -> Vec<u64> {
        self.inner
            .with(|state| find(state, kind).into_iter().flat_map(|t| t.iter().map(|o| o.revision)).collect())
    }

    /// All stored objects, ordered by group, plural name, namespace and name.
    pub fn snapshot(&self) -> Vec<Value> {
        let objects: Vec<Arc<Object>> = self.inner.with(|state| {
            let mut tables: Vec<_> = state.tables.values().collect();
            tables.sort_by_key(|t| (t.resource.group.clone(), t.resource.plural.clone()));
            tables.iter().flat_map(|t| t.iter().cloned()).collect()
        });
        objects.iter().map(|o| Value::Object(o.parse())).collect()
    }

    /// The number of stored objects of a kind (or plural name).
    pub fn count(&self, kind: &str) -> usize {
        self.inner.with(|state| find(state, kind).map_or(0, Table::len))
    }
}

/// The table of a kind or plural name, optionally followed by a dot and the group.
fn find<'a>(state: &'a State, kind: &str) -> Option<&'a Table> {
    let is = |resource: &&Arc<Resource>| {
        [&resource.kind, &resource.plural].into_iter().any(|name| {
            let group = kind.strip_prefix(&**name);
            group.is_some_and(|group| group.is_empty() || group.strip_prefix('.') == Some(&*resource.group))
        })
    };
    state.tables.get(&state.registry.iter().find(is)?.table)
}
