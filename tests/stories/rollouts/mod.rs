//! Values per cluster, staged rollouts and `plan`, with simulated clusters.

mod applications;
mod environments;
mod evidence;
mod plan;
mod predictions;
mod recovery;
mod values;
mod versions;
