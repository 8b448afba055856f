//! The decisions of solar-controller, as plain synchronous functions.
//!
//! Nothing in this crate reads a clock, a socket or a file, and nothing waits. Observations come in as values, and the next
//! steps go out as values. The actors of the controller package observe, ask this crate, and take the steps.
//!
//! # Kinds
//!
//! Each kind has a module, such as [`release_binding`]. Its files are `cached` (what the cache keeps of an object),
//! `triggers` (the actors that a change affects) and the kind's decisions. A new kind is a new module with a line in this
//! file and a line in [`store::cache`], where kinds are registered.
//!
//! # What the kinds share
//!
//! [`delivery`] says what a Release installs on a Target, [`rollout`] takes it through the stages, and [`discovery`] scans
//! registries for versions. The other modules lie in folders by subject: [`access`], [`charts`], [`naming`], [`relations`],
//! [`reporting`], [`store`] and [`time`].

pub mod access;
pub mod audit;
pub mod charts;
pub mod component;
pub mod component_version;
pub mod delivery;
pub mod discovery;
pub mod naming;
pub mod package_revision;
pub mod profile;
pub mod reference_grant;
pub mod registry;
pub mod registry_binding;
pub mod relations;
pub mod release;
pub mod release_binding;
pub mod render_artifact;
pub mod render_binding;
pub mod render_task;
pub mod reporting;
pub mod rollout;
pub mod rollout_check;
pub mod store;
pub mod target_report;
pub mod targets;
pub mod time;
