//! From the objects of Flux on a cluster to the content of a TargetReport. The commands `report` and `agent` share it.
//!
//! A cluster has three levels of HelmReleases, each with an OCIRepository: `bootstrap`, one for each release chart (the
//! middle), and one for each workload (the inner). A release is installed if both of its levels are Ready with the chart
//! of their source, and the inner one belongs to the release chart that the middle one has deployed.
//!
//! Flux does not look at a workload again once Helm has finished. So its health comes from [`Workloads`].

mod advice;
mod awaited;
mod container;
mod cron;
mod decryption;
mod expression;
mod health;
mod hooks;
mod level;
mod node;
mod objects;
mod pod;
mod pods;
mod repair;
mod report;
mod resources;
mod skipped_hooks;
mod trouble;
mod unfinished;
mod verdict;
mod workload;

pub use health::Workloads;
pub use hooks::InstallHooks;
pub use node::Node;
pub use objects::{BOOTSTRAP, HelmRelease, OciRepository, POST_INSTALL_ANNOTATION, REQUESTED_AT_ANNOTATION};
pub use pod::Pod;
pub use repair::Repair;
pub use report::{Flux, report, report_with_health, without_flux};
pub use resources::{Checks, Evaluator, Resource, ResourceReading, Rule};
pub use skipped_hooks::FirstInstallations;
pub use workload::{FLUX_NAMESPACE_LABEL, Workload, WorkloadKind};
