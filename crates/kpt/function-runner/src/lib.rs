//! A client for Porch's function runner: the gRPC service `evaluator.FunctionEvaluator`, which runs the functions of kpt
//! packages that [`krm`] does not have built in.
//!
//! [`FunctionRunnerClient`] implements [`krm::FunctionRunner`]. Connections are made when a function needs them.

mod address;
mod client;
mod messages;
mod status;

pub use address::{Address, AddressError, DEFAULT_PORT};
pub use client::{DEFAULT_DEADLINE, FunctionRunnerClient, MESSAGE_LIMIT, Options, OptionsError};
