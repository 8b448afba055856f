//! Reads the settings that all network clients share: PEM files and proxy variables.
//!
//! This crate is an internal part of the program, and may change in any release. The exception is each item that `oci-registry`
//! re-exports.

pub mod pem;
#[cfg(feature = "proxy")]
pub mod proxy;
