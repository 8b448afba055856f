//! The options of the controller, and their defaults.

use std::collections::BTreeSet;
use std::time::Duration;

use solar_core::component_version::COMPONENT_VERSION;
use solar_core::component_version::availability::AvailabilityOptions;
use solar_core::package_revision::{PACKAGE, PACKAGE_REVISION};
use solar_core::release::RELEASE;
use solar_core::render_artifact::ArtifactOptions;
use solar_core::store::actor::ActorKind;
use solar_core::targets::TargetOptions;

/// The options of the controller, set once at startup.
#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Options {
    /// The kinds of actors that run; `None` means all except those for packages, whose CRDs are optional.
    pub controllers: Option<BTreeSet<ActorKind>>,
    /// Whether the actors of discovery run.
    pub discovery: bool,
    /// Maximum number of concurrent reconciles; 0 means no limit.
    pub max_concurrent_reconciles: usize,
    /// Maximum number of concurrent render jobs; 0 means no limit.
    pub max_concurrent_renders: usize,
    /// The memory for foreign input, in bytes.
    pub input_memory: usize,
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
    /// Whether the metrics name each Release.
    pub metrics_per_release: bool,
    /// Whether the metrics have the recent milestones of revisions.
    pub metrics_announcements: bool,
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
            // Releases with `spec.chart` need this actor for their Components, even without discovery. It needs no further watch,
            // because the actors of ComponentVersions watch the same kinds.
            _ if kind == solar_core::discovery::COMPONENT_DISCOVERY => {
                self.discovery || self.runs(RELEASE) && self.runs(COMPONENT_VERSION)
            }
            _ if solar_core::discovery::ACTORS.contains(&kind) => self.discovery,
            Some(chosen) => chosen.contains(&kind),
            None => {
                ![PACKAGE_REVISION, PACKAGE, solar_core::component::package::PACKAGE_CHARTS].contains(&kind)
            }
        }
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            controllers: None,
            discovery: false,
            max_concurrent_reconciles: 50,
            max_concurrent_renders: 20,
            input_memory: 256 << 20,
            render_timeout: Duration::from_secs(300),
            render_requeue_delay: Duration::from_secs(2),
            standby: false,
            takeover_wait: Duration::from_secs(30),
            shutdown_grace: Duration::from_secs(20),
            max_background_tasks: 20,
            inherit_labels: Vec::new(),
            metrics_per_release: false,
            metrics_announcements: false,
            target: TargetOptions::standard(),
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
