//! Reads the objects of a management cluster into a [`Snapshot`](solar_explain::Snapshot), with the user's own permissions.
//!
//! A [`Source`] lists whole kinds, watches them, or fetches only what a question needs. Values, userdata and Secrets are never
//! stored. The controller shares the parser and the errors of this crate.

pub mod activity;
mod authors;
mod deliveries;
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
pub use deliveries::deliveries;
pub use error::{ApiError, NotLeading, Problem, cause, chain};
pub use health::{LEASE, outdated_crds, outdated_in_openapi, wrong_clock};
pub use kinds::{DELIVERIES, forget, plural, store};
pub use namespaced::{Namespaced, kind_name};
pub use seen::{Raw, Seen, Whole};
pub use source::Source;
pub use updates::{Update, patient_updates};
pub use watches::Watches;
