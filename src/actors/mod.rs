//! The actors: thin shells that pass observations to `solar-core` and carry out its decisions. `kinds.rs` lists all
//! kinds of objects that have actors.

pub mod access;
pub mod app;
pub mod availability_check;
pub mod binding;
mod bootstrap_history;
mod bootstrap_tags;
mod chart_job;
pub mod component_version;
pub mod discovery;
pub mod error;
pub mod explain;
pub mod failures;
pub mod finalizers;
mod input;
pub mod kinds;
pub mod observed;
pub mod package;
mod package_content;
pub mod package_git;
mod package_job;
pub mod package_revision;
pub mod pending_writes;
pub mod profile;
pub mod protection;
pub mod references;
pub mod registry;
pub mod registry_actor;
pub mod release;
pub mod render_artifact;
pub mod render_pool;
pub mod render_task;
pub mod root;
pub mod target;
pub mod target_report;
mod unreadable;
pub mod watch;
