//! The commands for operators of the controller: running it, its CRDs, and its charts.

pub mod crds;
pub mod election;
pub mod flags;
pub mod render;
pub mod run;
