//! Takes over a fleet on a new or restored management cluster, with the rights of the user.
//!
//! | file | contains |
//! | --- | --- |
//! | `decide` | the next step for one Target, as a pure function |
//! | `facts` | what that function learns from the objects |
//! | `watch` | the objects, as they change |
//! | `run` | the loop that takes the steps |
//! | `write`, `tags` | the steps on the API server, and in the registry |
//! | `downgrade` | the check before a version is raised |
//! | `marks` | the last step of taking a fleet back |
//! | `summary`, `held` | the steps that were taken, and the remaining ones |
//!
//! Each step follows from stored objects. So a run can be killed at any time, and the next one goes on.

mod decide;
mod downgrade;
mod facts;
mod held;
mod marks;
mod run;
mod summary;
mod tags;
mod watch;
mod write;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use oci_registry::{Endpoint, OciError, RegistryClient};
use solar_api::ConnectSettings;
use solar_core::naming::object::ObjectName;

pub use self::run::run;
pub use self::summary::Summary;

/// How many Targets are worked on at once.
const AT_ONCE: usize = 16;

/// What the user asks for.
#[derive(Clone, Debug)]
pub struct Options {
    /// The only namespace whose Targets are recovered.
    pub namespace: Option<String>,
    /// Whether to change nothing, and wait for nothing.
    pub is_dry_run: bool,
    /// How long to wait for charts and reports after the last step.
    pub timeout: Duration,
    /// How many earlier bootstrap versions stay. By default as many as the controller keeps.
    pub keep_bootstraps: Option<usize>,
}

/// The outside world, apart from the API server.
pub trait Ports {
    /// Returns the time.
    fn now(&self) -> Timestamp;

    /// Fails if the user's checkout has a commit that no set in `namespaces` records. The error names the `apply`.
    fn check_applied(&self, namespaces: &BTreeSet<Arc<str>>) -> impl Future<Output = Result<(), String>>;

    /// Fails if no agent would accept a login for the management cluster, at the address that a Target may have `stated`.
    fn check_login(&self, stated: &ConnectSettings) -> Result<(), String>;

    /// Creates the account of the agent of `target`, and returns a new login that is encrypted to `key`, and when that expires.
    fn login(
        &self,
        target: &ObjectName,
        stated: &ConnectSettings,
        key: &str,
    ) -> impl Future<Output = Result<(String, Timestamp), String>>;

    /// Returns the client for registries.
    fn registries(&self) -> &RegistryClient;

    /// Returns the endpoint for a repository, with the user's credentials.
    fn endpoint(&self, host: &str, repository: &str, plain_http: bool) -> Result<Endpoint, String>;

    /// Describes a failed request to a registry.
    fn explain(&self, error: &OciError) -> String;

    /// Prints a line at once.
    fn say(&self, line: &str);

    /// Shows that the work called `verb` has ended for `done` of `total` Targets.
    fn progress(&self, verb: &'static str, done: usize, total: usize);
}
