//! The actors: thin shells that pass observations to `solar-core` and carry out its decisions.
//!
//! Each module is an actor that `docs/background/design.md` lists, with its private parts below it. [`shared`] has what several of them use.

pub mod availability;
pub mod binding;
pub mod component_version;
pub mod discovery;
pub mod package;
pub mod package_revision;
pub mod profile;
pub mod protection;
pub mod registry;
pub mod release;
pub mod render_artifact;
pub mod render_pool;
pub mod render_task;
pub mod root;
pub mod shared;
pub mod target_report;
pub mod targets;
pub mod watch;
