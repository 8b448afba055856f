//! The commands for operators of the controller: setting it up, running it, its CRDs, and its charts.

pub mod crds;
pub mod election;
pub mod flags;
pub mod init;
pub mod render;
pub mod run;
