//! Connects a command to registries.

use std::path::PathBuf;

use clap::Args;
use solar_registries::{Registries, Threads};
use solar_terminal::warn;

use crate::adapters::rng;

/// How to reach registries.
#[derive(Clone, Debug, Args)]
pub struct RegistryArgs {
    /// Credentials for registries in the format of Docker, with credential helpers; by default config.json in $DOCKER_CONFIG or ~/.docker
    #[arg(long, value_name = "FILE")]
    pub registry_config: Option<PathBuf>,
    /// PEM file with a certificate authority to trust for registries, in addition to those of the system
    #[arg(long, value_name = "FILE")]
    pub registry_ca_file: Option<PathBuf>,
}

impl RegistryArgs {
    /// Reads the files. Sends no request yet.
    pub(in crate::cli) fn open(&self, threads: Threads) -> Result<Registries, String> {
        let jitter = rng::seeded(std::process::id().into(), "transfers");
        let (config, ca_file) = (self.registry_config.as_deref(), self.registry_ca_file.as_deref());
        let mut registries = Registries::open(config, ca_file, threads, jitter)?;
        registries.client = registries.client.patient().with_pauses(|host, pause| {
            warn(&format!("{host} has answered 429 (too many requests): waiting {} s", pause.as_secs()));
        });
        Ok(registries)
    }
}
