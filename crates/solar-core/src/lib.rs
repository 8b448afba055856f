//! The decisions of solar-controller, as plain synchronous functions.
//!
//! Nothing in this crate reads a clock, a socket or a file, and nothing waits. Observations come in as values, and the next
//! steps go out as values. The actors of the controller package observe, ask this crate, and take the steps.
//!
//! This crate is an internal part of the program, and may change in any release.
//!
//! # Kinds
//!
//! Each kind has a module, such as [`release_binding`]. Its files are `cached` (what the cache keeps of an object),
//! `triggers` (the actors that a change affects) and the kind's decisions. A new kind is a new module with a line in this
//! file and a line in [`cache`], where kinds are registered.
//!
//! # What the kinds share
//!
//! | module | provides |
//! | --- | --- |
//! | [`cache`], [`table`], [`pending`] | the cache of watched objects, with indexes, and writes that the watch has not shown yet |
//! | [`triggers`], [`actor`] | the actors that a change affects |
//! | [`delivery`], [`values`], [`settings`] | what a Release installs on a Target |
//! | [`protection`] | finalizers that protect objects while others refer to them |
//! | [`object`], [`names`], [`labels`], [`hash`], [`fit`] | names and metadata of objects |
//! | [`unreadable`], [`payload`] | objects that cannot be parsed, and values that are too large for a chart |
//! | [`footprint`], [`interruption`] | the memory of parsed values, and work that was running when the process died |
//! | [`coordinates`], [`layout`], [`content`], [`host`], [`hostname`], [`oci_name`] | addresses and contents of charts |
//! | [`grant`], [`pull_secret`], [`selector`], [`resolver`] | references between namespaces, and the releases of a Target |
//! | [`condition`], [`summary`], [`binding`], [`event`], [`quota`], [`escape`] | conditions, events and foreign text |
//! | [`credential`], [`last_secrets`] | registry credentials in Secrets |
//! | [`moment`], [`backoff`], [`schedule`] | time, retries and periodic checks |
//! | [`discovery`] | scans of registries for versions of components and charts |
//! | [`journal`] | the Targets that have changed lately |
//! | [`lease`] | leader election |
//! | [`packed`], [`interner`] | compact storage for the cache |

pub mod actor;
pub mod backoff;
pub mod binding;
pub mod cache;
pub mod component;
pub mod component_version;
pub mod condition;
pub mod content;
pub mod coordinates;
pub mod credential;
pub mod delivery;
pub mod discovery;
pub mod duration;
pub mod escape;
pub mod event;
pub mod fit;
pub mod footprint;
pub mod grant;
pub mod hash;
pub mod host;
pub mod hostname;
pub mod identity;
pub mod interner;
pub mod interruption;
pub mod journal;
pub mod labels;
pub mod last_secrets;
pub mod layout;
pub mod lease;
pub mod moment;
pub mod names;
pub mod object;
pub mod oci_name;
pub mod package_revision;
pub mod packed;
pub mod payload;
pub mod pending;
pub mod profile;
pub mod protection;
pub mod pull_access;
pub mod pull_secret;
pub mod quota;
pub mod reference_grant;
pub mod registry;
pub mod registry_binding;
pub mod release;
pub mod release_binding;
pub mod render_artifact;
pub mod render_binding;
pub mod render_task;
pub mod resolver;
pub mod retry;
pub mod rollout;
pub mod schedule;
pub mod selector;
pub mod settings;
pub mod share;
pub mod summary;
pub mod table;
pub mod target;
pub mod target_report;
pub mod triggers;
pub mod unreadable;
pub mod values;
