//! Values per cluster, staged rollouts and `plan`, with simulated clusters.

mod applications;
mod environments;
mod evidence;
mod offline;
mod plan;
mod predictions;
mod pushes;
mod rebuild;
mod recovery;
mod requests;
mod review;
mod totals;
mod turns;
mod values;
mod versions;
