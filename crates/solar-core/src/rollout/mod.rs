//! Staged rollouts. The actor of a Release stores revisions and moves a cursor; the actor of a Target picks its revision.
//!
//! | file | contains |
//! | --- | --- |
//! | `revision` | the cached ReleaseRevisions, their names, and which ones to delete |
//! | `stages` | `spec.rollout`, checked and parsed |
//! | `cursor` | the Targets that a stored status allows a revision |
//! | `advance` | the next status |
//! | `first` | the first stable revision, from the charts that already run |
//! | `events` | events about a changed status |

mod advance;
mod cursor;
mod events;
mod first;
mod revision;
mod stages;

pub use advance::{Decision, advance, begin};
pub use cursor::{CachedRollout, durable};
pub(crate) use cursor::{wake_passed, wake_rollouts_of};
pub use events::events;
pub use first::{Running, Sample, recover, running};
pub use revision::{CachedRevision, find, id_in, id_of_spec, name, objects, unused};
pub use stages::Stages;
