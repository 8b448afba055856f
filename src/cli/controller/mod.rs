//! The commands for operators of the controller: setting it up, running it, recovering its fleet, its CRDs, and its charts.

pub mod crds;
pub mod election;
pub mod flags;
pub mod init;
pub mod recover;
pub mod render;
pub mod run;
