//! What a command asks of a plan.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;
use solar_core::access::hostname::Hostname;
use solar_registries::Registries;

use crate::Builder;

/// What to compare, and how to report it.
pub struct Request<'a> {
    /// The manifests or their folders, at least one. `-` is standard input.
    pub files: &'a [PathBuf],
    /// Whether the folders within a folder are read.
    pub recursive: bool,
    /// The namespace of objects that name none.
    pub namespace: Option<&'a str>,
    /// The earlier manifests, for a plan without a cluster.
    pub from: &'a [PathBuf],
    /// The commit with the earlier `files`, for a plan without a cluster.
    pub from_git: Option<&'a str>,
    /// The files with the objects that the manifests lack, for a plan without a cluster.
    pub targets: &'a [PathBuf],
    /// Whether the manifests will be applied on the server, which keeps each null in Helm values.
    pub server_side: bool,
    /// The format of the plan's text.
    pub output: Format,
    /// The findings that fail the plan.
    pub fail_on: &'a [FailOn],
    /// Where the charts of folders will be pushed. By default it is the prefix that existing Releases use.
    pub push: Option<&'a Hostname>,
    /// How to render workloads, if their objects are compared.
    pub rendering: Option<Rendering<'a>>,
    /// How to read folders.
    pub folders: Builder<'a>,
}

impl Request<'_> {
    /// Returns whether the earlier state comes from files.
    pub fn is_offline(&self) -> bool {
        self.from_git.is_some() || !self.from.is_empty()
    }
}

/// How to render workloads.
pub struct Rendering<'a> {
    /// The most Targets with different values that are rendered for a Release.
    pub sample: Option<NonZeroUsize>,
    /// The version of Kubernetes, if it is known.
    pub kube_version: Option<&'a str>,
    /// The APIs that clusters have beyond the usual ones.
    pub api_versions: &'a [String],
    /// Whether all registries are reached without TLS.
    pub plain_http: bool,
    /// How long one call of Helm or kustomize may take.
    pub timeout: Duration,
    /// Called on the thread that renders, because [`Registries`] has a runtime of its own.
    pub open_registries: Box<dyn Fn() -> Result<Registries, String> + Sync + 'a>,
}

/// The format of a plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Text for people
    #[default]
    Text,
    /// JSON for scripts
    Json,
    /// A comment for a pull request
    Markdown,
}

/// What a pipeline may want to stop at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum FailOn {
    /// Any workload changes, or may change
    Change,
    /// A workload is uninstalled
    Uninstall,
    /// A Target holds a Release instead of delivering it, or a Target that is not suspended gets no new chart
    Hold,
    /// A running workload changes at once, although its Release has stages, several Releases with one unique name change together, a first stage loses its last Target in the fleet, or a Release with a defaults.yaml loses its stages, Safe or a kept kind
    Bypass,
    /// Something may change that the plan cannot show
    Doubt,
    /// A change may lose data or fail, as with an immutable field, or a workload cannot be rendered. Needs --render
    Danger,
    /// Objects change in later stages but not in the first, or the first stage cannot be rendered. Needs --render
    Canary,
    /// Never exit with 1, so that only errors fail the plan
    Error,
}
