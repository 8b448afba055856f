//! Field management: which manager owns which field, and how a server-side apply merges.
//!
//! Only objects with `metadata.managedFields` are tracked, so other writes pay nothing. The first apply adds them.

mod compare;
mod conflict;
mod entries;
mod last_applied;
mod merge;
mod set;
mod shape;
mod track;

pub(crate) use self::track::{Applied, record};
