//! Reads the objects of a management cluster into a [`Snapshot`](solar_explain::Snapshot), with the user's own permissions.
//!
//! A [`Source`] lists whole kinds, watches them, or fetches only what a question needs. Values, userdata and Secrets are never
//! stored. The controller shares the parser and the errors of this crate.

pub mod activity;
mod authors;
mod error;
mod health;
mod kinds;
mod namespaced;
mod seen;
mod source;
mod updates;
mod views;
mod watches;

pub use authors::Authors;
pub use error::{ApiError, NotLeading, Problem, cause, chain, root_cause};
pub use health::{LEASE, outdated_crds, outdated_in_openapi, wrong_clock};
pub use kinds::{forget, plural, set_entry, store};
pub use namespaced::{Namespaced, kind_name};
pub use seen::{Raw, Seen, Whole};
pub use solar_explain::DELIVERIES;
pub use source::{Source, dynamic_api, list_pages};
pub use updates::{Update, patient_updates};
pub use watches::Watches;
