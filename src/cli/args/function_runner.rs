//! The flags that name a function runner.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use function_runner::{Address, FunctionRunnerClient, Options, OptionsError};
use krm::FunctionRunner;
use tokio::runtime::Handle;

use crate::cli::args::values::more_than_zero;

/// Where functions run that are not built in.
#[derive(Clone, Debug, Args)]
pub struct FunctionRunnerArgs {
    /// Porch's function runner, for functions that are not built in: HOST, HOST:PORT, or https://HOST:PORT for TLS. The port
    /// is 9445 if not given
    #[arg(long, env = "SOLAR_FUNCTION_RUNNER_ADDRESS", value_name = "ADDRESS")]
    pub function_runner_address: Option<Address>,
    /// How long one function may take in the function runner
    #[arg(
        long,
        env = "SOLAR_FUNCTION_RUNNER_TIMEOUT",
        default_value = "1m",
        value_parser = more_than_zero,
        value_name = "DURATION"
    )]
    pub function_runner_timeout: Duration,
    /// PEM file with the certificate authorities that are trusted for the function runner instead of the system's
    #[arg(long, env = "SOLAR_FUNCTION_RUNNER_CA_FILE", value_name = "FILE")]
    pub function_runner_ca_file: Option<PathBuf>,
}

impl FunctionRunnerArgs {
    /// Returns what runs the functions of a controller that is started on the current runtime.
    pub fn port(&self) -> Result<Option<Arc<dyn FunctionRunner>>, OptionsError> {
        let client = self.client(Handle::current())?;
        Ok(client.map(|client| Arc::new(client) as Arc<dyn FunctionRunner>))
    }

    /// Returns a client if an address is given. Its connections live on `runtime`.
    pub fn client(&self, runtime: Handle) -> Result<Option<FunctionRunnerClient>, OptionsError> {
        let client = self.function_runner_address.clone().map(|address| {
            let options = Options {
                address,
                deadline: self.function_runner_timeout,
                ca_file: self.function_runner_ca_file.clone(),
            };
            FunctionRunnerClient::new(options, runtime)
        });
        client.transpose()
    }
}
