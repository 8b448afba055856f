//! Everything that the engine promises, on one thread with paused time.

mod behaviour;
mod scheduling;
mod supervision;
mod support;
