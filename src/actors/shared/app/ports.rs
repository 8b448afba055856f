//! The ports: everything of the outside world that tests and the simulation replace.

use std::path::PathBuf;
use std::sync::Arc;

use krm::FunctionRunner;
use object_actors::Spawner;
use oci_registry::{HttpOptions, HttpOptionsError, RegistryClient};

use super::Options;
use crate::adapters::clock::Clock;
use crate::adapters::cpu::Cpu;
use crate::adapters::kubernetes::Api;
use crate::adapters::leader_only::{LeaderOnly, Writes};
use crate::adapters::leadership::Leadership;
use crate::adapters::rng;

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
    /// Downloads packages; `None` if no host is allowed.
    pub git: Option<git_folder::Client>,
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
            git: None,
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
