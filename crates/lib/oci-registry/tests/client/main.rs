//! The client against the embedded registry, over HTTP and in memory, and against real registries.

mod auth;
mod downloads;
mod faults;
mod image_layout;
mod like_helm_and_oras;
mod new_repository;
mod pauses;
mod port;
mod same_registry;
mod support;
mod transfers;
mod untag;
mod wire;

#[cfg(feature = "all-tests")]
mod system {
    mod distribution;
    mod proxied;
}
