//! Hosts of registries, and the credentials for them.

pub mod cloud;
pub mod credential;
pub mod failed_check;
pub mod host;
pub mod hostname;
pub mod last_secrets;
pub mod pull_access;
pub mod pull_secret;
