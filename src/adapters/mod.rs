//! The ports to the outside world. Each adapter is the only place that talks to its system.

pub mod clock;
pub mod cpu;
pub mod git;
pub mod kept;
pub mod kubernetes;
pub mod leader_only;
pub mod leadership;
pub mod memory;
pub mod rng;
pub mod traces;
