//! Carries the charts and images of a Target to a site that has no route to their registries.
//!
//! [`export`] writes them to a file, [`import`] pushes that to the site's registry, and a [`Mirror`] lets the cluster pull from
//! there.

pub mod certificates;
pub mod export;
mod file;
pub mod import;
mod label;
mod mirror;

pub use self::mirror::Mirror;
