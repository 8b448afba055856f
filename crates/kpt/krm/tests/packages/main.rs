//! Rendering and upgrading packages.

mod bad_input;
mod cancellation;
mod cases;
mod upgrade;
mod versions;
mod yaml;

#[cfg(feature = "all-tests")]
mod system {
    mod vectors;
}
