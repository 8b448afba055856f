//! The jobs of a pipeline: [`apply`] stores a commit's objects, and [`wait`] follows them onto the clusters.
//!
//! `apply` and `wait` only share what the management cluster stores: the [`record`] of a set, and a [`stamp`] on each object. So
//! they can run on different machines, and either can be repeated.

pub mod apply;
pub mod effect;
pub mod fields;
pub mod git;
mod orders;
pub mod prune;
pub mod record;
pub mod stamp;
pub mod unapplied;
pub mod wait;
