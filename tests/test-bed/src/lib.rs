//! Runs tests against real software: etcd, kube-apiserver, kube-controller-manager, container registries and
//! command-line programs. A played [`Kubelet`] lets workloads have Pods.
//!
//! `make tools` builds the programs (see `tests/tools`). Tests are skipped if a program is missing; `make test-all` lists
//! them at the end. With `CI=true` they fail instead. A test starts like this:
//!
//! ```no_run
//! # fn test() {
//! let Some(cluster) = test_bed::Cluster::shared() else { return };
//! # }
//! ```
//!
//! Every [`Process`] and [`Guarded`] ends with the test process, even if that is killed. If a test panics, the folder
//! with the logs is kept and its path is printed.
//!
//! All functions block. Async tests that must make progress meanwhile should call them from another thread.

#![allow(clippy::disallowed_methods, reason = "nothing here is simulated: real processes, threads and time")]

#[allow(missing_docs, reason = "only tests use these items")]
pub mod charts;
mod cluster;
pub mod faulty_proxy;
#[allow(missing_docs, reason = "only tests use these items")]
pub mod function_server;
pub mod git;
mod guardian;
mod kubelet;
mod pki;
mod process;
mod registry;
pub mod token_server;
mod tools;

pub use cluster::{ADMIN, Builder, Cluster};
pub use guardian::folder;
pub use kubelet::{Behaviour, Kubelet};
pub use pki::{Authority, Identity, Signer};
pub use process::{DEADLINE, Guarded, Process, free_port, poll_interval, signal, wait_until};
pub use registry::{EXAMPLE_USERS, Generation, Registry, RegistryBuilder};
pub use rustix::process::Signal;
pub use tools::{PROGRAMS, crds_of_flux, optional_tool, shared, tool};
