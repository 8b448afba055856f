//! The cache of watched objects, and the actors that a change of it wakes.

pub mod actor;
pub mod cache;
pub mod footprint;
pub mod interner;
pub mod journal;
pub mod memo;
pub mod packed;
pub mod pending;
pub mod table;
pub mod triggers;
pub mod unreadable;
