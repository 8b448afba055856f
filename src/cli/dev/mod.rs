//! `solar-controller dev`, and the example objects that tests use as well.

mod backdating;
pub mod cluster;
pub mod clusters;
mod command;
pub mod component;
mod examples;
mod folder;
pub mod pods;
mod private;
mod progress;
mod versions;

pub use command::{DevArgs, measure_start, run};
pub use examples::{Example, descriptor_examples, examples, push_descriptor};
