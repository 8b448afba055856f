//! The commands that connect target clusters, run on them, or carry files to them.

pub mod agent;
pub mod bootstrap;
pub mod connect;
pub mod export;
pub mod import;
pub mod report;
mod trust;
mod yaml;
