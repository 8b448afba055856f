//! Values per cluster, staged rollouts and `plan`, with simulated clusters.

mod fleet;
mod plan;
mod stages;
mod values;
