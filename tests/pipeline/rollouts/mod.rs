//! Values per cluster, staged rollouts and `plan`, with simulated clusters.

mod applications;
mod evidence;
pub mod fleet;
mod plan;
mod predictions;
mod recovery;
mod stages;
mod values;
mod versions;
