//! The state that all actors share: options, ports, the cache, and the addresses of other actors.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use actix::Recipient;
use actix_rt::ArbiterHandle;
use dashmap::DashMap;
use krm::FunctionRunner;
use object_actors::{Actors, Application, Kind, MetricNames, ReconcileReason, Settings, Spawner};
use oci_registry::{HttpOptions, HttpOptionsError, RegistryClient};
use solar_core::actor::{ActorKey, ActorKind};
use solar_core::component_version::availability::AvailabilityOptions;
use solar_core::last_secrets::LastSecrets;
use solar_core::moment::Moment;
use solar_core::package_revision::{PACKAGE, PACKAGE_REVISION};
use solar_core::render_artifact::{ArtifactOptions, FormerHosts};
use solar_core::target::TargetOptions;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

use super::observed::Observed;
use crate::adapters::clock::Clock;
use crate::adapters::cpu::Cpu;
use crate::adapters::kubernetes::{Api, EventSink, Payloads, SecretReads, SharedCache};
use crate::adapters::leader_only::{LeaderOnly, Writes};
use crate::adapters::leadership::Leadership;
use crate::adapters::rng;
use crate::adapters::traces;
use crate::messages::registry_actor::CheckManifest;
use crate::messages::render_pool::PoolMessage;
use crate::messages::root::CriticalPartDied;

/// The options of the controller, set once at startup.
#[derive(Clone, Debug)]
pub struct Options {
    /// The kinds of actors that run; `None` means all except those for packages, whose CRDs are optional.
    pub controllers: Option<BTreeSet<ActorKind>>,
    /// Maximum number of concurrent reconciles; 0 means no limit.
    pub max_concurrent_reconciles: usize,
    /// Maximum number of concurrent render jobs; 0 means no limit.
    pub max_concurrent_renders: usize,
    /// Time limit of a render job.
    pub render_timeout: Duration,
    /// Delay before a refused job is submitted again.
    pub render_requeue_delay: Duration,
    /// Whether the process waits until it becomes the leader.
    pub standby: bool,
    /// How long nothing is cleaned up after a start or a change of leader.
    pub takeover_wait: Duration,
    /// How long running reconciles and jobs may take to finish at shutdown.
    pub shutdown_grace: Duration,
    /// Maximum number of concurrent background tasks for each registry.
    pub max_background_tasks: usize,
    /// The keys of the labels that created objects inherit.
    pub inherit_labels: Vec<String>,
    /// Options for Targets.
    pub target: TargetOptions,
    /// Options for RenderArtifacts.
    pub artifact: ArtifactOptions,
    /// Options for availability checks of ComponentVersions.
    pub availability: AvailabilityOptions,
    /// Interval at which each Registry is checked; `None` means never.
    pub registry_check_interval: Option<Duration>,
    /// How long an actor is idle before it is passivated.
    pub passivate_after: Duration,
    /// Threads that run actors; 0 means one for each core.
    pub actor_threads: usize,
    /// Seed of all random numbers.
    pub seed: u64,
}

impl Options {
    /// Returns whether actors of `kind` run.
    pub fn runs(&self, kind: ActorKind) -> bool {
        match &self.controllers {
            Some(chosen) => chosen.contains(&kind),
            None => kind != PACKAGE_REVISION && kind != PACKAGE,
        }
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            controllers: None,
            max_concurrent_reconciles: 50,
            max_concurrent_renders: 20,
            render_timeout: Duration::from_secs(300),
            render_requeue_delay: Duration::from_secs(2),
            standby: false,
            takeover_wait: Duration::from_secs(30),
            shutdown_grace: Duration::from_secs(20),
            max_background_tasks: 20,
            inherit_labels: Vec::new(),
            target: TargetOptions {
                strict: false,
                stale_grace: Duration::from_secs(3_600),
                keep_bootstraps: 3,
                removal_delay: Duration::from_secs(120),
                watched: None,
            },
            artifact: ArtifactOptions {
                unbound_grace: Duration::from_secs(300),
                check_interval: Some(Duration::from_secs(6 * 3_600)),
            },
            availability: AvailabilityOptions {
                interval: Duration::from_secs(300),
                grace: Duration::from_secs(900),
            },
            registry_check_interval: Some(Duration::from_hours(1)),
            passivate_after: Duration::from_secs(10),
            actor_threads: 0,
            seed: 0,
        }
    }
}

/// The ports of one controller instance. They are created inside the runtime that runs the reconciles.
#[derive(Clone)]
pub struct Ports {
    /// The API server.
    pub api: Api,
    /// The OCI registries.
    pub registry: RegistryClient,
    /// The clock.
    pub clock: Clock,
    /// The thread pool for CPU-bound work.
    pub cpu: Cpu,
    /// Runs package functions that are not built in.
    pub functions: Option<Arc<dyn FunctionRunner>>,
    /// Starts and tracks tasks.
    pub spawner: Spawner,
}

impl Ports {
    /// Creates the ports of a process that uses real registries and real time. The authorities in `ca_file` are trusted
    /// for registries in addition to the system's.
    ///
    /// # Errors
    /// Fails when the file cannot be used.
    pub fn of_process(
        api: Api,
        options: &Options,
        ca_file: Option<PathBuf>,
        spawner: Spawner,
    ) -> Result<Self, HttpOptionsError> {
        let registry = RegistryClient::over_http(&HttpOptions { ca_file, ..HttpOptions::default() })?;
        Ok(Self {
            api,
            registry: registry.with_retries(rng::seeded(options.seed, "registry")),
            clock: Clock::machine(),
            cpu: Cpu::Threads,
            functions: None,
            spawner,
        })
    }

    /// Returns the same ports, restricted to write only while `lead` is valid. `writes` tracks the running writes to
    /// registries.
    pub fn leader_only(self, lead: &Leadership, writes: Arc<Writes>) -> Self {
        Self {
            api: self.api.leader_only(lead.clone()),
            registry: self
                .registry
                .wrap_transport(|inner| Arc::new(LeaderOnly::new(inner, lead.clone(), writes))),
            ..self
        }
    }
}

/// The finalizers that are being added, by uid and finalizer. Hundreds of referrers may need the same one at the same
/// time. The first one adds it, and the others wait for the result: whether it succeeded.
pub(super) type Additions = DashMap<(Box<str>, &'static str), Arc<Mutex<Option<bool>>>>;

/// The state that all actors share.
pub struct App {
    /// The options of the controller.
    pub options: Options,
    /// The API server.
    pub api: Api,
    /// The OCI registries, for repositories that the controller pushes to.
    pub registry: RegistryClient,
    /// The OCI registries, for component descriptors. It only asks for the permission to pull, and never retries.
    pub descriptors: RegistryClient,
    /// The clock.
    pub clock: Clock,
    /// The thread pool for CPU-bound work.
    pub cpu: Cpu,
    /// Runs package functions that are not built in.
    pub functions: Option<Arc<dyn FunctionRunner>>,
    /// Starts and tracks tasks.
    pub spawner: Spawner,
    /// The objects that the watches have shown.
    pub cache: SharedCache,
    /// Fetches whole objects on demand.
    pub payloads: Payloads,
    /// Writes Kubernetes events.
    pub events: EventSink,
    /// The finalizers that are being added.
    pub(super) additions: Additions,
    /// The latest reads of Secrets.
    pub(super) secret_reads: SecretReads,
    /// The last Secret of each Registry.
    pub(super) last_secrets: std::sync::Mutex<LastSecrets>,
    /// The results of comparisons with earlier hostnames of Registries.
    pub(super) former_hosts: std::sync::Mutex<FormerHosts>,
    /// The actors of all objects.
    pub actors: Actors<Self>,
    /// The state of the render pool, the registry actor, the watches and the leader election.
    pub observed: Observed,
    /// The leadership of this process. Empty while it is on standby.
    pub(super) leadership: OnceLock<LeadershipTimes>,
    /// Why this process cannot take the Lease, and since when. `None` while it can read the Lease.
    pub shut_out: watch::Sender<Option<(String, Instant)>>,
    /// Whether Porch's API server has the files of packages. Set before any PackageRevision is reconciled.
    pub(super) has_porch: AtomicBool,
    /// Set once at start, before any object is reconciled.
    pub(super) parts: OnceLock<Parts>,
}

/// The actors that exist only once.
pub(super) struct Parts {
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
        Arc::new_cyclic(|app| Self {
            actors: Actors::new(app.clone(), kinds, settings, ports.spawner.clone(), arbiters),
            options,
            api: ports.api,
            registry: ports.registry.for_push(),
            descriptors: ports.registry.without_retries(),
            clock: ports.clock,
            cpu: ports.cpu,
            functions: ports.functions,
            spawner: ports.spawner,
            cache: SharedCache::default(),
            payloads: Payloads::default(),
            events,
            additions: Additions::default(),
            secret_reads: SecretReads::default(),
            last_secrets: std::sync::Mutex::default(),
            former_hosts: std::sync::Mutex::default(),
            observed: Observed::default(),
            leadership,
            shut_out: watch::Sender::new(None),
            has_porch: AtomicBool::new(false),
            parts: OnceLock::new(),
        })
    }

    /// Returns the current moment.
    pub fn now(&self) -> Moment {
        self.clock.now()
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
    pub(super) fn tell_pool(&self, message: PoolMessage) -> bool {
        self.parts.get().is_some_and(|parts| parts.pool.try_send(message).is_ok())
    }

    /// Requests a check from the registry actor. If the request is lost, the ComponentVersion's actor repeats it.
    pub(super) fn ask_for_check(&self, question: CheckManifest) {
        let _ = self.parts.get().map(|parts| parts.descriptor_checker.try_send(question));
    }

    /// Reports to the root that a part that every object depends on has died.
    pub(super) fn report_death(&self, part: &str, reason: String) {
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
