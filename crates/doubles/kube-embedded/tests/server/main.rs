//! The embedded API server, as its clients see it.

mod behaviour;
mod common;
mod crds;
mod disk;
mod faults;
mod limits;
mod reads;
mod writes;

#[cfg(feature = "all-tests")]
mod system {
    mod kubectl;
}
