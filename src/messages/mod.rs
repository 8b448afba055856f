//! The messages between actors: one file for each receiver.
//!
//! A message names objects by key, and the receiver reads them from the cache. Actors of objects get their messages
//! through [`object_actors::Actors::send`]. The exception is [`target::TakeRevision`], with which a Release hands a revision to
//! its Targets.

pub mod availability;
pub mod component_version;
pub mod package_revision;
pub mod profile;
pub mod registry;
pub mod release;
pub mod release_binding;
pub mod render_artifact;
pub mod render_pool;
pub mod render_task;
pub mod root;
pub mod target;
pub mod watch;
