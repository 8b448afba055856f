//! Reads the settings that all network clients share: PEM files and proxy variables.

pub mod pem;
#[cfg(feature = "proxy")]
pub mod proxy;
