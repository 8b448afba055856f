//! Checks an installation against the production checklist. `doctor` runs all checks, and `plan` those of the objects that it changes.

pub mod agents;
mod alerts;
pub mod checks;
mod monitoring;
pub mod objects;
mod offline;
pub mod pulls;
pub mod read;
mod suspensions;
