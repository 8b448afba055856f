//! The decisions of solar-controller, as plain synchronous functions.
//!
//! Nothing in this crate reads a clock, a socket or a file, and nothing waits. Observations come in as values, and the next
//! steps go out as values. The actors of the controller package observe, ask this crate, and take the steps.
//!
//! This crate is an internal part of the program, and may change in any release. The exception is each type that a library crate
//! exposes, such as `Delivery` through `solar_fleet::deliveries`: it keeps its public items, and may gain fields and variants.
//!
//! # Kinds
//!
//! Each kind has a module, such as [`release_binding`]. Its files are `cached` (what the cache keeps of an object),
//! `triggers` (the actors that a change affects) and the kind's decisions. A new kind is a new module with a line in this
//! file and a line in [`cache`], where kinds are registered.
//!
//! # What the kinds share
//!
//! [`delivery`] says what a Release installs on a Target, [`rollout`] takes it through the stages, and [`discovery`] scans
//! registries for versions. The other modules lie in folders by subject, and are named without them.
//!
//! | folder | subject | modules |
//! | --- | --- | --- |
//! | `access` | hosts of registries, and the credentials for them | [`credential`], [`host`], [`hostname`], [`last_secrets`], [`pull_access`], [`pull_secret`] |
//! | `charts` | the addresses and the content of charts | [`content`], [`coordinates`], [`layout`], [`oci_name`], [`payload`], [`settings`], [`values`] |
//! | `naming` | names, labels and hashes of objects and workloads | [`fit`], [`hash`], [`identity`], [`labels`], [`names`], [`object`], [`selector`] |
//! | `relations` | what objects may do to each other: references, protection, rivalry and shares of a fleet | [`grant`], [`protection`], [`resolver`], [`share`] |
//! | `reporting` | conditions, events and foreign text | [`binding`], [`condition`], [`escape`], [`event`], [`quota`], [`summary`] |
//! | `store` | the cache of watched objects, and the actors that a change of it wakes | [`actor`], [`cache`], [`footprint`], [`interner`], [`journal`], [`memo`], [`packed`], [`pending`], [`table`], [`triggers`], [`unreadable`] |
//! | `time` | time, retries, periodic checks and leader election | [`backoff`], [`duration`], [`interruption`], [`lease`], [`moment`], [`retry`], [`schedule`] |

mod access;
mod charts;
mod naming;
mod relations;
mod reporting;
mod store;
mod time;

pub mod component;
pub mod component_version;
pub mod delivery;
pub mod discovery;
pub mod package_revision;
pub mod profile;
pub mod reference_grant;
pub mod registry;
pub mod registry_binding;
pub mod release;
pub mod release_binding;
pub mod render_artifact;
pub mod render_binding;
pub mod render_task;
pub mod rollout;
pub mod rollout_check;
pub mod target_report;
pub mod targets;

pub use access::{credential, host, hostname, last_secrets, pull_access, pull_secret};
pub use charts::{content, coordinates, layout, oci_name, payload, settings, values};
pub use naming::{fit, hash, identity, labels, names, object, selector};
pub use relations::{grant, protection, resolver, share};
pub use reporting::{binding, condition, escape, event, quota, summary};
pub use store::{
    actor, cache, footprint, interner, journal, memo, packed, pending, table, triggers, unreadable,
};
// Modules have the name of their kind, but editors and search tools hide a folder called `target`.
pub use targets as target;
pub use time::{backoff, duration, interruption, lease, moment, retry, schedule};
