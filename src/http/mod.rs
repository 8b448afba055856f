//! The HTTP ports for health, metrics and the debug pages: routes, TLS and authorization.

pub mod address;
pub mod authorization;
pub mod debug;
pub mod endpoints;
pub mod health;
pub(crate) mod pages;
pub mod tls;
