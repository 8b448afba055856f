//! Fault injection.

mod fault;
mod plan;
mod random;

pub use self::{
    fault::{Fault, WatchFault},
    plan::{FaultPlan, FaultRule},
    random::FaultRates,
};
