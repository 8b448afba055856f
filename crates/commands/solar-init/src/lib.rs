//! `init`: sets up the management cluster and a checkout, so that the first commit is signed, staged and undone if it fails.
//!
//! [`Setup::check`] reads and checks everything, and [`Setup::carry_out`] then creates the missing parts. No step replaces a key, a
//! Secret or a file of the checkout, so a repeated run finishes an interrupted one.

mod accounts;
mod checkout;
mod cloud;
mod cluster;
mod controller;
mod files;
mod fleet_registry;
mod helm;
mod image;
mod key;
mod logins;
mod pods;
mod policy;
mod private;
mod registry;
mod remaining;
mod rights;
mod setup;
mod upgrade;

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use jiff::Timestamp;
use solar_cluster::Connection;
use solar_core::access::hostname::Hostname;
use solar_registries::Registries;

pub use self::image::Image;
pub use self::setup::Setup;

/// A CI system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Ci {
    /// GitHub Actions
    Github,
    /// GitLab CI
    Gitlab,
}

/// The files of this project that `init` installs or copies.
#[derive(Clone, Copy, Debug)]
pub struct Carried {
    /// The path and the text of each file of the Helm chart, without the CRDs.
    pub chart: &'static [(&'static str, &'static str)],
    /// The pipeline's accounts, for the namespace `fleet`.
    pub accounts: &'static str,
    /// The workflow for GitHub.
    pub github: &'static str,
    /// The workflow for GitLab.
    pub gitlab: &'static str,
    /// For Amazon, Google and Azure, the recipes that renew the push login of the controller and of the pipeline.
    pub recipes: [[&'static str; 2]; 3],
}

/// One call of `init`.
pub struct Job<'a> {
    /// The management cluster.
    pub connection: &'a Connection,
    /// How the pipeline reaches it.
    pub address: kube::config::Cluster,
    /// The flags that have changed that address, for a shell. Each follows a space.
    pub server_flags: String,
    /// Returns a client for the text of a kubeconfig.
    pub open: fn(&str) -> Result<kube::Client, String>,
    /// The flag `--kubeconfig`, for Helm.
    pub kubeconfig: Option<&'a Path>,
    /// The flag `--context`, for Helm.
    pub context: Option<&'a str>,
    /// The namespace of the fleet.
    pub namespace: &'a str,
    /// Where the charts go.
    pub registry: &'a Hostname,
    /// Whether that registry has no TLS.
    pub plain_http: bool,
    /// Whether the user has named a CA for it.
    pub has_private_ca: bool,
    /// The logins for pushing.
    pub push: &'a Registries,
    /// Their file, if the user has named one.
    pub push_file: Option<&'a Path>,
    /// The logins for the clusters, if the user has named a file.
    pub pull: Option<&'a Registries>,
    /// That file.
    pub pull_file: Option<&'a Path>,
    /// The image of the controller, if the user has named one.
    pub image: Option<&'a Image>,
    /// The image that was published with this program. It only serves a new installation.
    pub published_image: Option<Image>,
    /// Files with further Helm values.
    pub values: &'a [PathBuf],
    /// The CI system, and the image for its jobs.
    pub ci: Option<(Ci, &'a Image)>,
    /// A saved signing key.
    pub signing_key: Option<&'a Path>,
    /// The folder for the CI's secrets and the copy of the key.
    pub secrets_dir: Option<&'a Path>,
    /// Whether nothing may change.
    pub is_dry_run: bool,
    /// The files of this project.
    pub carried: Carried,
    /// The time, for the controller's Lease.
    pub now: Timestamp,
}

impl Job<'_> {
    /// Returns the address of the management cluster for the pipeline, without a password.
    fn server(&self) -> String {
        self.address.server.as_deref().map(solar_process::without_credentials).unwrap_or_default()
    }

    /// Prints that `what` was done, or would be. `verb` has the forms for both.
    fn report(&self, [done, would]: [&str; 2], what: impl std::fmt::Display) {
        say(&if self.is_dry_run { format!("Would {would} {what}.") } else { format!("{done} {what}.") });
    }
}

const CREATE: [&str; 2] = ["Created", "create"];

/// Prints a line, which may contain foreign text.
fn say(line: &str) {
    solar_terminal::say(&solar_explain::escape::line(line));
}
