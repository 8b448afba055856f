//! The flags and parsers that commands of several groups share.

pub mod connection;
pub mod function_runner;
pub(super) mod registries;
pub(super) mod values;
