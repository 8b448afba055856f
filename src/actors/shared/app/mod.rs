//! The state that all actors share: options, ports, the cache, and the addresses of other actors.

mod empty_repositories;
mod options;
mod ports;

use std::fmt::Display;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use actix::Recipient;
use actix_rt::ArbiterHandle;
use dashmap::DashMap;
use krm::FunctionRunner;
use object_actors::{Actors, Application, Kind, MetricNames, ReconcileReason, Settings, Spawner};
use oci_registry::RegistryClient;
use solar_core::access::last_secrets::LastSecrets;
use solar_core::render_artifact::FormerHosts;
use solar_core::store::actor::ActorKey;
use solar_core::store::triggers::cause_of_work;
use solar_core::time::moment::Moment;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

pub use self::options::Options;
pub use self::ports::Ports;
use super::observed::Observed;
use crate::actors::render_pool::Jobs;
use crate::actors::watch::barrier::Barriers;
use crate::actors::watch::relisting::Relisting;
use crate::adapters::clock::Clock;
use crate::adapters::cpu::Cpu;
use crate::adapters::kubernetes::{Api, EventSink, Payloads, SecretReads, SharedCache};
use crate::adapters::memory::Budget;
use crate::adapters::{rng, traces};
use crate::messages::availability::CheckManifest;
use crate::messages::render_pool::PoolMessage;
use crate::messages::root::CriticalPartDied;
use crate::messages::target::TakeRevision;

/// How often an actor checks whether the Targets are listed.
pub(in crate::actors) const UNTIL_LISTED: Duration = Duration::from_secs(1);

/// The finalizers that are being added, by uid and finalizer. Hundreds of referrers may need the same one at the same
/// time. The first one adds it, and the others wait for the result: whether it succeeded.
pub(in crate::actors) type Additions = DashMap<(Box<str>, &'static str), Arc<Mutex<Option<bool>>>>;

/// The state that all actors share.
pub struct App {
    /// The options of the controller.
    pub options: Options,
    /// The API server.
    pub api: Api,
    /// The OCI registries, for repositories that the controller pushes to.
    pub registry: RegistryClient,
    /// Like `registry`, for background tasks that can wait while a host pauses after a 429.
    pub(in crate::actors) patient_registry: RegistryClient,
    /// The OCI registries, for component descriptors. It only asks for the permission to pull, and never retries.
    pub descriptors: RegistryClient,
    /// The clock.
    pub clock: Clock,
    /// When the process started, which tells it apart from earlier ones.
    pub(in crate::actors) created: jiff::Timestamp,
    /// The thread pool for CPU-bound work.
    pub cpu: Cpu,
    /// The memory for foreign input.
    pub memory: Budget,
    /// Runs package functions that are not built in.
    pub functions: Option<Arc<dyn FunctionRunner>>,
    /// Downloads packages; `None` if no host is allowed.
    pub(in crate::actors) git: Option<git_folder::Client>,
    /// Starts and tracks tasks.
    pub spawner: Spawner,
    /// The objects that the watches have shown.
    pub cache: SharedCache,
    /// Proves that the cache is current.
    pub(in crate::actors) barriers: Barriers,
    /// The lists after a possible restore.
    pub(in crate::actors) relisting: Relisting,
    /// Fetches whole objects on demand.
    pub payloads: Payloads,
    /// Writes Kubernetes events.
    pub events: EventSink,
    /// The finalizers that are being added.
    pub(in crate::actors) additions: Additions,
    /// The latest reads of Secrets.
    pub(in crate::actors) secret_reads: SecretReads,
    /// The last Secret of each Registry.
    pub(in crate::actors) last_secrets: std::sync::Mutex<LastSecrets>,
    /// The results of comparisons with earlier hostnames of Registries.
    pub(in crate::actors) former_hosts: std::sync::Mutex<FormerHosts>,
    /// The turns of Releases at writing their counts.
    pub(in crate::actors) count_turns: std::sync::Mutex<solar_core::release::Turns>,
    /// What the audit log has about each cluster. It outlasts the memory of a Target's actor.
    pub(in crate::actors) logged: DashMap<solar_core::naming::object::ObjectName, solar_core::audit::Logged>,
    /// The bootstrap repositories of new Targets.
    pub(in crate::actors) empty_repositories: self::empty_repositories::EmptyRepositories,
    /// What the actors of discovery share.
    pub(in crate::actors) discovery: crate::actors::discovery::Shared,
    /// The actors of all objects.
    pub actors: Actors<Self>,
    /// The table of the render pool.
    jobs: std::sync::Mutex<Jobs>,
    /// The state of the registry actor, the watches and the leader election.
    pub observed: Observed,
    /// The leadership of this process. Empty while it is on standby.
    pub(in crate::actors) leadership: OnceLock<LeadershipTimes>,
    /// Why this process cannot take the Lease, and since when. `None` while it can read the Lease.
    pub shut_out: watch::Sender<Option<(String, Instant)>>,
    /// Whether Porch's API server has the files of packages. Set before any PackageRevision is reconciled.
    pub(in crate::actors) has_porch: AtomicBool,
    /// Whether `dev` is starting its examples. They are so few that a Release need not collect their deliveries for long.
    pub starts_examples: AtomicBool,
    /// Set once at start, before any object is reconciled.
    pub(in crate::actors) parts: OnceLock<Parts>,
}

/// The actors that exist only once.
pub(in crate::actors) struct Parts {
    pub pool: Recipient<PoolMessage>,
    pub descriptor_checker: Recipient<CheckManifest>,
    pub root: Recipient<CriticalPartDied>,
}

/// A period in which this process is the leader.
#[derive(Clone, Copy, Debug)]
pub struct LeadershipTimes {
    /// When it began.
    pub began: Moment,
    /// Requests of an earlier leader may take effect until then.
    pub quiet_until: Moment,
}

impl std::fmt::Debug for App {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("App").field("actors", &self.actors).finish_non_exhaustive()
    }
}

impl Application for App {
    type Key = ActorKey;

    const METRICS: MetricNames = MetricNames {
        actors: "solar_actors",
        reconciles: "solar_reconciles_total",
        reconcile_seconds: "solar_reconcile_duration_seconds",
        restarts: "solar_actor_restarts_total",
        wakes: "solar_wakes_total",
    };

    fn kind(key: &ActorKey) -> &'static str {
        key.kind.0
    }

    fn namespace(key: &ActorKey) -> Arc<str> {
        key.object.namespace.clone()
    }

    fn rng(&self, key: &ActorKey) -> fastrand::Rng {
        self.seeded_rng(&key.to_string())
    }

    fn span(key: &ActorKey, reason: ReconcileReason, parent: Option<&str>) -> tracing::Span {
        let span = tracing::info_span!(
            "reconcile",
            kind = key.kind.0,
            namespace = %key.object.namespace,
            name = %key.object.name,
            cause = reason.as_str(),
            otel.status_description = tracing::field::Empty,
        );
        traces::set_parent(&span, parent);
        span
    }

    fn trace_parent() -> Option<Arc<str>> {
        traces::current_parent()
    }

    fn reconcile_failed(error: &dyn Display) {
        traces::mark_failed(error);
    }
}

impl App {
    /// Creates the state for actors of `kinds`, which live on `arbiters`.
    pub fn new(
        options: Options,
        ports: Ports,
        events: EventSink,
        kinds: impl IntoIterator<Item = Kind<Self>>,
        arbiters: Vec<ArbiterHandle>,
    ) -> Arc<Self> {
        let leadership = OnceLock::new();
        if !options.standby {
            let _ = leadership.set(LeadershipTimes {
                began: Moment::START,
                quiet_until: Moment::START + options.takeover_wait,
            });
        }
        let settings = Settings {
            max_concurrent_reconciles: options.max_concurrent_reconciles,
            max_background_tasks: options.max_background_tasks,
            passivate_after: options.passivate_after,
        };
        let registry = ports.registry.with_pauses(|host, pause| {
            tracing::info!(
                host,
                seconds = pause.as_secs(),
                "a registry has answered 429, so its requests pause"
            );
        });
        Arc::new_cyclic(|app| Self {
            actors: Actors::new(app.clone(), kinds, settings, ports.spawner.clone(), arbiters),
            memory: Budget::new(options.input_memory),
            options,
            api: ports.api,
            registry: registry.for_push(),
            patient_registry: registry.for_push().patient(),
            descriptors: registry.without_retries(),
            created: ports.clock.wall(),
            clock: ports.clock,
            cpu: ports.cpu,
            functions: ports.functions,
            git: ports.git,
            spawner: ports.spawner,
            cache: SharedCache::default(),
            payloads: Payloads::default(),
            events,
            additions: Additions::default(),
            secret_reads: SecretReads::default(),
            last_secrets: std::sync::Mutex::default(),
            former_hosts: std::sync::Mutex::default(),
            count_turns: std::sync::Mutex::default(),
            logged: DashMap::new(),
            empty_repositories: self::empty_repositories::EmptyRepositories::default(),
            discovery: crate::actors::discovery::Shared::default(),
            jobs: std::sync::Mutex::default(),
            observed: Observed::default(),
            barriers: Barriers::default(),
            relisting: Relisting::default(),
            leadership,
            shut_out: watch::Sender::new(None),
            has_porch: AtomicBool::new(false),
            starts_examples: AtomicBool::new(false),
            parts: OnceLock::new(),
        })
    }

    /// Returns the jobs of the render pool.
    pub fn jobs(&self) -> std::sync::MutexGuard<'_, Jobs> {
        self.jobs.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// Returns the current moment.
    pub fn now(&self) -> Moment {
        self.clock.now()
    }

    /// Delivers the `order` of a Release to its Targets.
    pub fn hand_out(&self, order: &TakeRevision) {
        let affected = self.cache.hand_out(&order.release, &order.handed);
        let cause = cause_of_work("Release", &order.release, affected.len(), false);
        self.actors
            .wake_all(affected.iter().map(|key| (key, ReconcileReason::RelatedChange)), cause.as_ref());
    }

    /// Returns whether Porch's API server has the files of packages. Then this controller only renders them, and Porch
    /// does the rest.
    pub fn has_porch(&self) -> bool {
        self.has_porch.load(Ordering::Relaxed)
    }

    /// Returns whether this process is the leader. Otherwise it is on standby.
    pub fn leads(&self) -> bool {
        self.leadership.get().is_some()
    }

    /// Returns when this process became the leader, or the start of the process while it is on standby.
    pub fn began(&self) -> Moment {
        self.leadership.get().map_or(Moment::START, |leadership| leadership.began)
    }

    /// Returns until when requests of an earlier leader may still take effect.
    pub fn quiet_until(&self) -> Moment {
        self.leadership.get().map_or(Moment::START, |leadership| leadership.quiet_until)
    }

    /// Sends a message to the render pool. Returns whether it was delivered; if not, try again later.
    pub(in crate::actors) fn tell_pool(&self, message: PoolMessage) -> bool {
        self.parts.get().is_some_and(|parts| parts.pool.try_send(message).is_ok())
    }

    /// Requests a check from the registry actor. If the request is lost, the ComponentVersion's actor repeats it.
    pub(in crate::actors) fn ask_for_check(&self, question: CheckManifest) {
        let _ = self.parts.get().map(|parts| parts.descriptor_checker.try_send(question));
    }

    /// Reports to the root that a part that every object depends on has died.
    pub(in crate::actors) fn report_death(&self, part: &str, reason: String) {
        tracing::error!(part, reason, "a critical part died");
        if let Some(parts) = self.parts.get()
            && parts.root.try_send(CriticalPartDied { part: part.to_owned(), reason }).is_err()
        {
            tracing::error!("the root could not be notified");
        }
    }

    /// Returns a random number generator that yields the same numbers for `who` in every run with the same seed.
    pub fn seeded_rng(&self, who: &str) -> fastrand::Rng {
        rng::seeded(self.options.seed, who)
    }
}
