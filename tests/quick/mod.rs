//! Stories of the controller for each of its main jobs, and checks of the repository. They run unoptimized, so keep them small.

mod architecture;
pub mod artifacts;
mod availability;
mod dev;
mod examples;
mod jobs;
mod renovate;
mod required_packages;
pub mod stages;
mod targets;
pub mod wait;
