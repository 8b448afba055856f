//! An embedded OCI registry for tests and demos.
//!
//! [`serve`] provides it over HTTP. [`RegistryStore::client`] returns a client that needs no sockets, so tests can
//! pause time. Both use the same code. The registry can imitate other registries ([`Behaviour`]), require credentials
//! ([`Access`]), inject faults ([`Fault`]) and list its requests ([`RegistryStore::log`]).
//!
//! The content is kept in memory and optionally in a folder ([`RegistryStore::open`]). Its size is limited; when the
//! limit is reached, content that no tag leads to is removed.
//!
//! ```
//! use oci_embedded::RegistryStore;
//! use oci_registry::{Artifact, Endpoint, OciError, Reference};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), OciError> {
//! let store = RegistryStore::default();
//! let client = store.client("example");
//! let chart = Artifact::chart("{}", "tgz", &Default::default());
//! client.push(&Endpoint::anonymous("any.example", false), "team-a/web", "v1", &chart).await?;
//! assert_eq!(store.resolve("team-a/web", &Reference::tag("v1")).as_ref(), Some(chart.digest()));
//! # Ok(())
//! # }
//! ```

mod access;
mod behaviour;
mod content;
mod disk;
mod exchange;
mod fault;
mod log;
mod registry;
mod request;
mod response;
mod server;
mod transport;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use oci_registry::{Digest, Reference, RegistryClient, Timeouts};

pub use access::Access;
pub use behaviour::{Behaviour, DigestDelete, TagDelete};
pub use disk::RegistryStorageError;
pub use fault::{Fault, FaultHook, RequestInfo};
pub use log::{LogEntry, Presented};
pub use request::RegistryOperation;
pub use server::serve;
pub use transport::{Hosts, StoreTransport};

use exchange::LateRequest;
use log::RequestLog;
use registry::Registry;

/// Default limit for the content in bytes.
const DEFAULT_LIMIT: usize = 256 * 1024 * 1024;

/// An embedded registry. Clones share their content.
#[derive(Clone)]
pub struct RegistryStore {
    state: Arc<Mutex<State>>,
}

struct State {
    registry: Registry,
    log: RequestLog,
    arrived: BTreeMap<RegistryOperation, u64>,
    sequence: u64,
    connections: u64,
    fenced: BTreeSet<String>,
    late: Vec<LateRequest>,
    faults: Option<Box<FaultHook>>,
}

impl Default for RegistryStore {
    fn default() -> Self {
        Self::new(Behaviour::default(), Access::Open)
    }
}

impl RegistryStore {
    /// Returns an empty registry with a limit of 256 MiB.
    pub fn new(behaviour: Behaviour, access: Access) -> Self {
        Self::with_limit(behaviour, access, DEFAULT_LIMIT)
    }

    /// Returns an empty registry with a limit of `limit` bytes for blobs and manifests.
    pub fn with_limit(behaviour: Behaviour, access: Access, limit: usize) -> Self {
        let state = State {
            registry: Registry::new(behaviour, access, limit),
            log: RequestLog::default(),
            arrived: BTreeMap::new(),
            sequence: 0,
            connections: 0,
            fenced: BTreeSet::new(),
            late: Vec::new(),
            faults: None,
        };
        Self { state: Arc::new(Mutex::new(state)) }
    }

    /// Returns a registry that keeps its content in a folder, with a limit of 256 MiB. Also returns the incomplete
    /// files of a killed process, which were removed.
    ///
    /// Changes are written to the folder before the response. If writing fails, this request and all later ones return
    /// 500. Only one registry may use the folder at a time; the caller must ensure that.
    ///
    /// # Errors
    /// If a file cannot be read or written, or is damaged. Damaged files are not changed.
    pub fn open(
        behaviour: Behaviour,
        access: Access,
        folder: &Path,
    ) -> Result<(Self, Vec<PathBuf>), RegistryStorageError> {
        let store = Self::new(behaviour, access);
        let incomplete = store.lock().registry.content.open(folder)?;
        Ok((store, incomplete))
    }

    /// Waits until writing to the folder fails, and returns the cause. Without a folder it waits forever.
    pub async fn storage_failed(&self) -> String {
        let failed = self.lock().registry.content.failed();
        match failed {
            Some(failed) => failed.wait().await.clone(),
            None => std::future::pending().await,
        }
    }

    /// Returns a client without sockets, with the default timeouts. `actor` is its name in the log. All host names lead
    /// to this registry.
    pub fn client(&self, actor: impl Into<String>) -> RegistryClient {
        RegistryClient::new(Arc::new(self.transport(actor)), Timeouts::default())
    }

    /// Returns the transport of [`Self::client`].
    pub fn transport(&self, actor: impl Into<String>) -> StoreTransport {
        StoreTransport::new(self.clone(), actor.into())
    }

    /// Ignores all requests of a client from now on, including those in progress. They have no effect and no response.
    pub fn fence(&self, actor: &str) {
        self.lock().fenced.insert(actor.to_owned());
    }

    /// Sets the hook that chooses the fault of each request.
    pub fn set_faults(&self, hook: impl FnMut(&RequestInfo) -> Fault + Send + 'static) {
        self.lock().faults = Some(Box::new(hook));
    }

    /// Removes the hook of [`Self::set_faults`].
    pub fn clear_faults(&self) {
        self.lock().faults = None;
    }

    /// Changes the behaviour of the registry.
    pub fn set_behaviour(&self, behaviour: Behaviour) {
        self.lock().registry.behaviour = behaviour;
    }

    /// Changes the access control and revokes all tokens.
    pub fn set_access(&self, access: Access) {
        let mut state = self.lock();
        state.registry.access = access;
        state.registry.tokens.revoke_all();
    }

    /// Serves the referrers API from now on. Without this, the registry answers 404 like distribution.
    pub fn enable_referrers(&self) {
        self.lock().registry.has_referrers = true;
    }

    /// Performs all deletions that were accepted.
    pub fn settle(&self) {
        self.lock().registry.settle();
    }

    /// Removes a tag without a request.
    pub fn remove_tag(&self, repository: &str, tag: &str) {
        self.lock().registry.content.untag(repository, tag);
    }

    /// Removes all blobs without a request, as a broken garbage collection does, and returns their number. The manifests
    /// stay.
    pub fn lose_blobs(&self) -> usize {
        self.lock().registry.content.lose_blobs()
    }

    /// Copies a tag without a request. Returns `false` if the tag does not exist.
    pub fn copy_tag(&self, repository: &str, from: &str, to: &str) -> bool {
        let mut state = self.lock();
        let held = state.registry.content.repository(repository);
        let manifest =
            held.and_then(|held| held.resolve(&Reference::tag(from))).map(|(_, manifest)| manifest.clone());
        manifest.is_some_and(|manifest| {
            state.registry.content.put_manifest(repository, Some(to), manifest).is_ok()
        })
    }

    /// Returns the digest that a tag or digest resolves to.
    pub fn resolve(&self, repository: &str, reference: &Reference) -> Option<Digest> {
        let state = self.lock();
        let found = state.registry.content.repository(repository)?.resolve(reference);
        found.map(|(digest, _)| digest.clone())
    }

    /// Returns the bytes of a manifest.
    pub fn manifest(&self, repository: &str, reference: &Reference) -> Option<Bytes> {
        let state = self.lock();
        let found = state.registry.content.repository(repository)?.resolve(reference);
        found.map(|(_, manifest)| manifest.bytes.clone())
    }

    /// Returns each manifest that has a subject, with or without a tag: its repository, its digest and its subject.
    pub fn referrers(&self) -> Vec<(String, Digest, Digest)> {
        let state = self.lock();
        let content = &state.registry.content;
        let repositories = content.names().filter_map(|name| Some((name, content.repository(name)?)));
        let referrers = repositories.flat_map(|(name, held)| {
            held.referrers().map(move |(digest, _, subject)| (name.clone(), digest.clone(), subject))
        });
        referrers.collect()
    }

    /// Returns the bytes of a blob.
    pub fn blob(&self, repository: &str, digest: &Digest) -> Option<Bytes> {
        self.lock().registry.content.repository(repository)?.blobs.get(digest).cloned()
    }

    /// Returns all tags as (repository, tag) with their digests.
    pub fn all_tags(&self) -> BTreeMap<(String, String), Digest> {
        let state = self.lock();
        let content = &state.registry.content;
        let repositories = content.names().filter_map(|name| Some((name, content.repository(name)?)));
        let tags = repositories.flat_map(|(name, held)| {
            held.tags.iter().map(move |(tag, digest)| ((name.clone(), tag.clone()), digest.clone()))
        });
        tags.collect()
    }

    /// Returns the latest requests, oldest first.
    pub fn log(&self) -> Vec<LogEntry> {
        self.lock().log.entries()
    }

    /// Returns the number of requests by operation and status. The status is `None` if there was no response.
    pub fn counts(&self) -> BTreeMap<(RegistryOperation, Option<u16>), u64> {
        self.lock().log.counts()
    }

    /// Returns the number of requests of one operation.
    pub fn count(&self, operation: RegistryOperation) -> u64 {
        self.lock()
            .log
            .counts()
            .iter()
            .filter(|((counted, _), _)| *counted == operation)
            .map(|(_, n)| n)
            .sum()
    }

    /// Clears the log and the counts.
    pub fn clear_log(&self) {
        self.lock().log.clear();
    }

    /// Returns how many HTTP connections were accepted.
    pub fn connections(&self) -> u64 {
        self.lock().connections
    }

    /// Locks the state, after applying late requests that are due.
    fn lock(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.apply_late_requests();
        state
    }
}
