//! What several actors use. Nothing here is an actor.

pub mod access;
pub mod app;
pub(super) mod audit;
pub(super) mod bootstrap_history;
mod bootstrap_tags;
pub mod error;
pub mod explain;
pub mod failures;
pub mod finalizers;
pub(super) mod input;
pub mod observed;
pub mod pending_writes;
pub mod references;
pub(super) mod second_writer;
pub(super) mod signing;
pub(super) mod unreadable;
