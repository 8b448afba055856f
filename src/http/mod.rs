//! The HTTP ports for health, metrics, the debug pages and webhooks: routes, TLS and authorization.

pub mod address;
pub mod authorization;
pub mod endpoints;
pub mod health;
pub(crate) mod pages;
pub mod tls;
mod webhook;
