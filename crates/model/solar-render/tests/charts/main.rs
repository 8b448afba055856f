//! The rendered charts.

mod errors;
mod golden;
mod properties;

#[cfg(feature = "all-tests")]
mod system {
    mod helm;
}
